//! Uploaded lead, opt-out and exemption files, for REST and gRPC. Each is a temporary file in the spool directory.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::time::Duration;

use dnc_audit::CallLog;
use dnc_cluster::shares::{Account, Permit};
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_core::ids::TenantId;
use dnc_optouts::file::upload::{UploadedFile, items_of, mappings};
use dnc_proto::v1;
use futures::{Stream, StreamExt};
use prost::bytes::Bytes;
use tokio::io::{AsyncSeekExt, AsyncWriteExt};
use tokio::time::{Instant, timeout_at};

use super::operations::{Call, Result};

/// The most text that an uploaded workbook may keep in the router's memory.
const MAX_WORKBOOK_BYTES: u64 = 64 << 20;

/// The time for a whole file to arrive, so that a slow client cannot keep its slot.
const MAX_TIME: Duration = Duration::from_secs(3_600);

/// Why an upload was not accepted.
#[derive(Debug, thiserror::Error)]
pub enum UploadError {
    #[error("too many uploads are in progress on this router (max_uploads); retry shortly")]
    Busy(Duration),
    #[error("the file is larger than {0} bytes (max_upload_bytes); use the dnc command, which reads it locally")]
    TooLarge(u64),
    #[error("the upload was interrupted or too slow; send the file again")]
    Interrupted,
    #[error("cannot store the upload: {0}")]
    Spool(#[from] io::Error),
}

/// A file that has arrived completely. It occupies a slot until it is dropped.
pub struct Spooled {
    pub file: File,
    pub slot: Permit,
}

/// The name of a file in messages, and how it is read.
pub fn settings(
    file_name: String,
    default_country: u32,
    max_bytes: u64,
) -> std::result::Result<(String, dnc_files::Options), Invalid> {
    Invalid::limit("file_name", &file_name, 255)?;
    let default_country = u16::try_from(default_country.max(1)).ok().filter(|code| *code <= 999);
    let reading = dnc_files::Options {
        default_country: default_country.ok_or_else(|| Invalid::new("default_country", "must be at most 999"))?,
        max_bytes,
        max_workbook_bytes: MAX_WORKBOOK_BYTES,
        ..dnc_files::Options::default()
    };
    Ok((if file_name.is_empty() { "upload".into() } else { file_name }, reading))
}

/// Takes one of the tenant's slots, and stores the file.
pub async fn spool(call: &Call, mut chunks: impl Stream<Item = Result<Bytes>> + Unpin) -> Result<Spooled> {
    let slot = call.upload_slots.take(Account::Tenant(call.tenant()?), 1, &call.cluster.known().catalog);
    let slot = slot.map_err(|why| UploadError::Busy(why.retry_after))?;
    let (max, idle) = (call.options.max_upload_bytes, Duration::from_secs(call.options.import.idle_s));
    let mut file =
        tokio::fs::File::from_std(tempfile::tempfile_in(&call.options.spool_dir).map_err(UploadError::Spool)?);
    let (mut bytes, deadline) = (0, Instant::now() + MAX_TIME);
    while let Some(chunk) =
        timeout_at(deadline.min(Instant::now() + idle), chunks.next()).await.map_err(|_| UploadError::Interrupted)?
    {
        let chunk = chunk?;
        bytes += chunk.len() as u64;
        if bytes > max {
            return Err(UploadError::TooLarge(max).into());
        }
        file.write_all(&chunk).await.map_err(UploadError::Spool)?;
    }
    file.flush().await.map_err(UploadError::Spool)?;
    file.rewind().await.map_err(UploadError::Spool)?;
    Ok(Spooled { file: file.into_std().await, slot })
}

/// Stores an opt-out file, an exemption file or a call log.
pub async fn receive(
    call: &Call,
    file_name: &str,
    default_country: u32,
    chunks: impl Stream<Item = Result<Bytes>> + Unpin,
) -> Result<UploadedFile<Spooled>> {
    let (name, reading) = settings(file_name.into(), default_country, call.options.max_upload_bytes)?;
    Ok(UploadedFile { name, content: spool(call, chunks).await?, reading })
}

/// Records the calls of a call log.
pub async fn record_calls(
    call: &Call,
    tenant: TenantId,
    header: v1::UploadCallsHeader,
    file: UploadedFile<Spooled>,
) -> Result<v1::UploadResult> {
    let log = CallLog {
        name: file.name,
        content: file.content,
        reading: file.reading,
        time_zone: header.time_zone,
        mappings: mappings(&header.column)?,
        defaults: items_of(&header.set).map(String::from).collect(),
        dry_run: header.dry_run,
        max_reject_bytes: 1 << 20,
    };
    let result = log.import(|calls| call.audit.report_calls(tenant, calls, call.options.write_deadline())).await;
    Ok(result.map_err(|error| match error {
        dnc_audit::Error::File(why) => dnc_audit::Error::File(
            why.replace("--time-zone ", "time_zone=")
                .replace("--column", "the parameter column")
                .replace("--set", "the parameter set"),
        ),
        other => other,
    })?)
}

impl Read for Spooled {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

impl Seek for Spooled {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }
}

impl Failure for UploadError {
    fn kind(&self) -> Kind {
        match self {
            Self::Busy(_) => Kind::Exhausted,
            Self::TooLarge(_) | Self::Interrupted => Kind::Invalid,
            Self::Spool(_) => Kind::Unavailable,
        }
    }

    fn retry_after(&self) -> Option<Duration> {
        if let Self::Busy(wait) = self { Some(*wait) } else { None }
    }
}
