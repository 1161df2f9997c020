//! Records as a file: CSV for spreadsheets, Parquet for everything else. Both have the same columns.

mod parquet;

use std::str::FromStr;

use dnc_cluster::shares::Account;
use dnc_core::failure::Invalid;
use dnc_diagnostic::Diagnostic;
use dnc_files::spreadsheet::harmless;
use dnc_proto::v1;
use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::sync::mpsc;
use tokio::time::Instant;

use self::parquet::Parquet;
use crate::archive::{Omissions, Walk};
use crate::filter::Filter;
use crate::search::{CATCH_UP, matching};
use crate::words::json;
use crate::{Audit, Error, LONG, Reader};

/// Bytes in a piece: far below what gRPC's clients take.
const PIECE: usize = 1 << 20;
/// Records that are held as rows at a time.
const ROWS: usize = 1 << 14;

/// What a column holds of a record.
#[derive(Clone, Copy)]
enum Column {
    Text(fn(&v1::AuditRecord) -> String),
    /// Text that callers chose.
    Said(fn(&v1::AuditRecord) -> &str),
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
    ("call_id", Column::Said(|record| &record.call_id)),
    ("checked_by", Column::Said(|record| &record.checked_by)),
    ("brand", Column::Said(|record| &record.brand)),
    ("campaign", Column::Said(|record| &record.campaign)),
    ("key", Column::Said(|record| &record.key)),
    ("router", Column::Text(|record| record.router.clone())),
    ("api", Column::Text(|record| record.api.clone())),
    ("latency_us", Column::Count(|record| record.latency_us.into())),
    ("revision", Column::Count(|record| record.revision)),
    ("details", Column::Text(|record| json(&record.details))),
];

/// A file on its way to a client.
pub struct Export {
    /// One note for each reason that it may lack records.
    pub omissions: Vec<Diagnostic>,
    /// Its bytes. It is complete only if they end without an error.
    pub pieces: BoxStream<'static, Result<Vec<u8>, Error>>,
}

/// The format of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// With a header, by RFC 4180.
    Csv,
    /// Compressed with Snappy.
    Parquet,
}

/// A file being written.
enum Writer {
    Csv { has_header: bool },
    Parquet(Box<Parquet>),
}

// === impl Format ===

impl Format {
    /// What HTTP calls it.
    pub fn media_type(self) -> &'static str {
        match self {
            Format::Csv => "text/csv; charset=utf-8",
            Format::Parquet => "application/vnd.apache.parquet",
        }
    }
}

impl FromStr for Format {
    type Err = Invalid;

    fn from_str(word: &str) -> Result<Format, Invalid> {
        match word {
            "" | "csv" => Ok(Format::Csv),
            "parquet" => Ok(Format::Parquet),
            _ => Err(Invalid::new("format", "must be csv or parquet")),
        }
    }
}

// === impl Audit ===

impl Audit {
    /// A file with records.
    pub async fn export(&self, reader: Reader, given: v1::AuditFilter, format: Format) -> Result<Export, Error> {
        let (filter, folder) = (Filter::read(&given)?, self.folder(reader, given.cluster)?);
        let slot = self.slot(Account::Tenant(reader.tenant))?;
        let (log, behind) = self.read(&folder, "export", Instant::now() + CATCH_UP).await?;
        // Most records that wait are of today.
        if behind && *filter.times.end() >= crate::words::midnight(dnc_clock::today()) {
            return Err(Error::Behind);
        }
        let walk = self.walk(&log, filter.scope(&folder)).await?;
        let omissions = Omissions { behind, ..walk.omissions().clone() }.notes();
        let ((pieces, mut taken), audit) = (mpsc::channel(2), self.clone());
        tokio::spawn(async move {
            if let Err(why) = audit.bounded(slot, LONG, write(walk, filter, format, &pieces)).await {
                let _ = pieces.send(Err(why)).await;
            }
        });
        Ok(Export { omissions, pieces: futures::stream::poll_fn(move |context| taken.poll_recv(context)).boxed() })
    }
}

async fn write(
    mut walk: Walk,
    filter: Filter,
    format: Format,
    pieces: &mpsc::Sender<Result<Vec<u8>, Error>>,
) -> Result<(), Error> {
    let send = async |bytes: Vec<u8>| {
        for piece in bytes.chunks(PIECE) {
            pieces.send(Ok(piece.to_vec())).await.map_err(|_| Error::Stopping)?;
        }
        Ok::<_, Error>(())
    };
    let (mut writer, mut rows) = (Writer::new(format)?, Vec::new());
    while let Some((name, block)) = walk.next().await? {
        if pieces.is_closed() {
            return Ok(());
        }
        let (Some(block), filter) = (block, filter.clone()) else { continue };
        let writing = tokio::task::spawn_blocking(move || {
            let mut bytes = Vec::new();
            for (_, record) in matching(&name, &block, &filter, 0) {
                rows.push(record);
                if rows.len() == ROWS {
                    bytes.extend(writer.write(&std::mem::take(&mut rows))?);
                }
            }
            Ok::<_, Error>((writer, rows, bytes))
        });
        let bytes;
        (writer, rows, bytes) = writing.await??;
        send(bytes).await?;
    }
    send(tokio::task::spawn_blocking(move || writer.finish(&rows)).await??).await
}

// === impl Writer ===

impl Writer {
    fn new(format: Format) -> Result<Writer, Error> {
        Ok(match format {
            Format::Csv => Writer::Csv { has_header: false },
            Format::Parquet => Writer::Parquet(Box::new(Parquet::new()?)),
        })
    }

    /// Takes rows; the bytes that can be sent by now.
    fn write(&mut self, rows: &[v1::AuditRecord]) -> Result<Vec<u8>, Error> {
        match self {
            Writer::Csv { has_header } => Ok(csv(rows, !std::mem::replace(has_header, true))),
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

fn csv(rows: &[v1::AuditRecord], with_header: bool) -> Vec<u8> {
    let mut file = csv::Writer::from_writer(Vec::new());
    let cells = |record| {
        COLUMNS.map(|(_, column)| match column {
            Column::Text(of) => of(record),
            Column::Said(of) => harmless(of(record)).into_owned(),
            Column::Count(of) => of(record).to_string(),
            Column::Time => record.at.clone(),
        })
    };
    let header = with_header.then(|| COLUMNS.map(|(name, _)| name.to_owned()));
    let written = header.into_iter().chain(rows.iter().map(cells)).try_for_each(|row| file.write_record(row));
    written.ok().and_then(|()| file.into_inner().ok()).expect("memory takes all")
}
