//! Exports audit records as CSV (for spreadsheets) or Parquet. Both formats have the same columns.

mod parquet;

use std::str::FromStr;

use dnc_cluster::shares::Account;
use dnc_core::base::failure::InvalidField;
use dnc_diagnostic::Diagnostic;
use dnc_files::spreadsheet::harmless;
use dnc_proto::v1;
use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::sync::mpsc;
use tokio::time::Instant;

use self::parquet::ParquetWriter;
use crate::archive::{BlockScan, Omissions};
use crate::convert::json;
use crate::filter::Filter;
use crate::search::{CATCH_UP_TIMEOUT, matching_records};
use crate::{Audit, Error, JOB_TIMEOUT, ReadAccess};

/// Far below the message size limit of gRPC clients.
const MAX_CHUNK_BYTES: usize = 1 << 20;
const MAX_BUFFERED_ROWS: usize = 1 << 14;

/// A column's type, with the function that extracts its value from a record.
#[derive(Clone, Copy)]
enum Column {
    Text(fn(&v1::AuditRecord) -> String),
    /// Client-supplied text, which is escaped in CSV so that spreadsheets do not run it as a formula.
    ClientText(fn(&v1::AuditRecord) -> &str),
    Count(fn(&v1::AuditRecord) -> u64),
    Time,
}

const COLUMNS: [(&str, Column); 18] = [
    ("id", Column::Text(|record| record.id.clone())),
    ("at", Column::Time),
    ("event", Column::Text(|record| record.event.clone())),
    ("phone_number", Column::Text(|record| record.phone_number.clone())),
    ("verdict", Column::Text(|record| record.verdict.clone())),
    ("unknown_cause", Column::Text(|record| record.unknown_cause.clone())),
    ("reasons", Column::Text(|record| record.reasons.join(" "))),
    ("evidence", Column::Text(|record| json(&record.evidence))),
    ("call_id", Column::ClientText(|record| &record.call_id)),
    ("checked_by", Column::ClientText(|record| &record.checked_by)),
    ("brand", Column::ClientText(|record| &record.brand)),
    ("campaign", Column::ClientText(|record| &record.campaign)),
    ("key", Column::ClientText(|record| &record.key)),
    ("router", Column::Text(|record| record.router.clone())),
    ("api", Column::Text(|record| record.api.clone())),
    ("latency_us", Column::Count(|record| record.latency_us.into())),
    ("revision", Column::Count(|record| record.revision)),
    ("details", Column::Text(|record| json(&record.details))),
];

/// A file that is streamed to a client.
pub struct Export {
    /// One note for each reason why records may be missing.
    pub omissions: Vec<Diagnostic>,
    /// The file's contents. The file is complete only if the stream ends without an error.
    pub chunks: BoxStream<'static, Result<Vec<u8>, Error>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditExportFormat {
    /// RFC 4180, with a header row.
    Csv,
    /// Compressed with Snappy.
    Parquet,
}

/// A file being written.
enum Writer {
    Csv { has_header: bool },
    Parquet(Box<ParquetWriter>),
}

// === impl AuditExportFormat ===

impl AuditExportFormat {
    /// The value for the `Content-Type` header.
    pub fn media_type(self) -> &'static str {
        match self {
            AuditExportFormat::Csv => "text/csv; charset=utf-8",
            AuditExportFormat::Parquet => "application/vnd.apache.parquet",
        }
    }
}

impl FromStr for AuditExportFormat {
    type Err = InvalidField;

    fn from_str(name: &str) -> Result<AuditExportFormat, InvalidField> {
        match name {
            "" | "csv" => Ok(AuditExportFormat::Csv),
            "parquet" => Ok(AuditExportFormat::Parquet),
            _ => Err(InvalidField::new("format", "must be csv or parquet")),
        }
    }
}

// === impl Audit ===

impl Audit {
    /// Starts streaming the records that match a filter.
    pub async fn export(
        &self,
        access: ReadAccess,
        request: v1::AuditFilter,
        format: AuditExportFormat,
    ) -> Result<Export, Error> {
        let (filter, dir) = (Filter::from_proto(&request)?, self.archive_dir(access, request.cluster)?);
        let slot = self.acquire_slot(Account::Tenant(access.tenant))?;
        let (log, behind) = self.prepare_read(&dir, "export", Instant::now() + CATCH_UP_TIMEOUT).await?;
        // Most unarchived records are from today.
        if behind && *filter.times.end() >= crate::convert::midnight_ms(dnc_clock::today()) {
            return Err(Error::Behind);
        }
        let scan = self.scan(&log, filter.scope(&dir)).await?;
        let omissions = Omissions { behind, ..scan.omissions().clone() }.notes();
        let ((sender, mut receiver), audit) = (mpsc::channel(2), self.clone());
        tokio::spawn(async move {
            if let Err(error) = audit.run_job(slot, JOB_TIMEOUT, write_export(scan, filter, format, &sender)).await {
                let _ = sender.send(Err(error)).await;
            }
        });
        Ok(Export { omissions, chunks: futures::stream::poll_fn(move |context| receiver.poll_recv(context)).boxed() })
    }
}

async fn write_export(
    mut scan: BlockScan,
    filter: Filter,
    format: AuditExportFormat,
    sender: &mpsc::Sender<Result<Vec<u8>, Error>>,
) -> Result<(), Error> {
    let send = async |bytes: Vec<u8>| {
        for chunk in bytes.chunks(MAX_CHUNK_BYTES) {
            sender.send(Ok(chunk.to_vec())).await.map_err(|_| Error::Stopping)?;
        }
        Ok::<_, Error>(())
    };
    let (mut writer, mut rows) = (Writer::new(format)?, Vec::new());
    while let Some((name, block)) = scan.next().await? {
        if sender.is_closed() {
            return Ok(());
        }
        let (Some(block), filter) = (block, filter.clone()) else { continue };
        let task = tokio::task::spawn_blocking(move || {
            let mut bytes = Vec::new();
            for (_, record) in matching_records(&name, &block, &filter, 0) {
                rows.push(record);
                if rows.len() == MAX_BUFFERED_ROWS {
                    bytes.extend(writer.write(&std::mem::take(&mut rows))?);
                }
            }
            Ok::<_, Error>((writer, rows, bytes))
        });
        let bytes;
        (writer, rows, bytes) = task.await??;
        send(bytes).await?;
    }
    send(tokio::task::spawn_blocking(move || writer.finish(&rows)).await??).await
}

// === impl Writer ===

impl Writer {
    fn new(format: AuditExportFormat) -> Result<Writer, Error> {
        Ok(match format {
            AuditExportFormat::Csv => Writer::Csv { has_header: false },
            AuditExportFormat::Parquet => Writer::Parquet(Box::new(ParquetWriter::new()?)),
        })
    }

    /// Encodes rows, and returns the bytes that are ready to send.
    fn write(&mut self, rows: &[v1::AuditRecord]) -> Result<Vec<u8>, Error> {
        match self {
            Writer::Csv { has_header } => Ok(encode_csv(rows, !std::mem::replace(has_header, true))),
            Writer::Parquet(file) => file.write(rows),
        }
    }

    fn finish(mut self, rows: &[v1::AuditRecord]) -> Result<Vec<u8>, Error> {
        let mut bytes = self.write(rows)?;
        if let Writer::Parquet(file) = self {
            bytes.extend(file.finish()?);
        }
        Ok(bytes)
    }
}

fn encode_csv(rows: &[v1::AuditRecord], with_header: bool) -> Vec<u8> {
    let mut file = csv::Writer::from_writer(Vec::new());
    let cells = |record| {
        COLUMNS.map(|(_, column)| match column {
            Column::Text(get) => get(record),
            Column::ClientText(get) => harmless(get(record)).into_owned(),
            Column::Count(get) => get(record).to_string(),
            Column::Time => record.at.clone(),
        })
    };
    let header = with_header.then(|| COLUMNS.map(|(name, _)| name.to_owned()));
    let written = header.into_iter().chain(rows.iter().map(cells)).try_for_each(|row| file.write_record(row));
    written.ok().and_then(|()| file.into_inner().ok()).expect("writing to a Vec cannot fail")
}
