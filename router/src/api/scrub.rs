//! Scrubs of uploaded lead files, for REST and gRPC. The upload and the results are temporary files in the spool directory.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::shares::{Account, Permit};
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_pipeline::{CallDetails, RequestContext};
use dnc_proto::v1;
use dnc_scrub::{CheckError, Checker, Mode, Preview, Results, Scrub};
use futures::future::BoxFuture;
use futures::{FutureExt, Stream, StreamExt};
use prost::bytes::Bytes;
use tokio::io::AsyncWriteExt;

use super::grpc::packed;
use super::operations::{Call, Result};
use super::state::State;

/// The most text that an uploaded workbook may keep in the router's memory.
const MAX_WORKBOOK_BYTES: u64 = 64 << 20;

/// Why an upload was not accepted.
#[derive(Debug, thiserror::Error)]
pub enum UploadError {
    #[error("too many scrubs are in progress on this router (max_scrubs); retry shortly")]
    Busy(Duration),
    #[error("the file is larger than {0} bytes (max_scrub_bytes); use `dnc scrub`, which does not upload it")]
    TooLarge(u64),
    #[error("the upload was interrupted; send the file again")]
    Interrupted,
    #[error("cannot store the upload: {0}")]
    Spool(#[from] io::Error),
}

/// A lead file that has arrived completely.
pub struct Upload {
    state: State,
    scrub: Scrub,
    context: RequestContext,
    file: File,
    slot: Permit,
}

/// Results, which occupy their scrub's slot until they are dropped.
pub struct Finished<T> {
    pub output: T,
    pub slot: Permit,
}

struct PipelineChecker(RequestContext);

impl Upload {
    /// Validates the header, takes a slot, and stores the file.
    pub async fn receive(
        call: &Call,
        header: v1::ScrubHeader,
        chunks: impl Stream<Item = Result<Bytes>> + Unpin,
    ) -> Result<Self> {
        let mut scrub = settings(header, call.options.max_scrub_bytes)?;
        let Scrub { id, checked_by, brand, campaign, .. } = scrub.clone();
        let context = call.ticket.context(CallDetails { call_id: id, checked_by, brand, campaign })?;
        scrub.checked_by = match (scrub.checked_by.as_str(), context.audit_ids().key) {
            (name, "") | ("", name) => name.into(),
            (name, key) => format!("{name} ({key})"),
        };
        let slot = call.scrub_slots.take(Account::Tenant(call.tenant()?), 1, &call.cluster.known().catalog);
        let slot = slot.map_err(|why| UploadError::Busy(why.retry_after))?;
        let file = spool(call, chunks).await?;
        Ok(Self { state: call.state.clone(), scrub, context, file, slot })
    }

    /// How the file would be read.
    pub async fn preview(self) -> Result<Preview> {
        let Self { scrub, file, slot, .. } = self;
        blocking(move || {
            let _slot = slot;
            dnc_scrub::preview(&scrub, file)
        })
        .await
    }

    /// Scrubs the file. `pack` runs on the same blocking thread. Dropping the future cancels the scrub.
    pub async fn scrub<T: Send + 'static>(
        self,
        mut progress: impl FnMut(u64) + Send + 'static,
        pack: fn(Results, &std::path::Path) -> io::Result<T>,
    ) -> Result<Finished<T>> {
        let Self { state, scrub, context, file, slot } = self;
        let (cancel, directory) = (state.stop.child_token(), state.options.spool_dir.clone());
        let _cancel_on_drop = cancel.clone().drop_guard();
        blocking(move || {
            let results = scrub.run(file, &directory, Arc::new(PipelineChecker(context)), &cancel, &mut progress)?;
            let rows = results.receipt.rows;
            tracing::info!(scrub_id = scrub.id, rows = rows.total, blocked = rows.blocked, "scrub finished");
            Ok(Finished { output: pack(results, &directory)?, slot })
        })
        .await
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> std::result::Result<T, dnc_scrub::Error> + Send + 'static,
) -> Result<T> {
    let outcome = tokio::task::spawn_blocking(work).await;
    Ok(outcome.unwrap_or_else(|_| Err(io::Error::other("the scrub failed unexpectedly").into()))?)
}

fn settings(header: v1::ScrubHeader, max_bytes: u64) -> std::result::Result<Scrub, Invalid> {
    let v1::ScrubHeader { file_name, csv_column, checked_by, brand, campaign, verbatim, .. } = header;
    Invalid::limit("file_name", &file_name, 255)?;
    Invalid::limit("csv_column", &csv_column, 256)?;
    let mode = match (header.blank_blocked, header.annotate) {
        (true, true) => return Err(Invalid::new("blank_blocked", "cannot be combined with annotate")),
        (true, false) => Mode::BlankBlocked,
        (false, true) => Mode::Annotate,
        (false, false) => Mode::Split,
    };
    let default_country = u16::try_from(header.default_country.max(1)).ok().filter(|code| *code <= 999);
    let reading = dnc_files::Options {
        csv_column: Some(csv_column).filter(|columns| !columns.is_empty()),
        default_country: default_country.ok_or_else(|| Invalid::new("default_country", "must be at most 999"))?,
        max_bytes,
        max_workbook_bytes: MAX_WORKBOOK_BYTES,
        ..dnc_files::Options::default()
    };
    let file_name = if file_name.is_empty() { "upload".into() } else { file_name };
    Ok(Scrub { id: dnc_scrub::new_id(), file_name, reading, mode, verbatim, checked_by, brand, campaign })
}

async fn spool(call: &Call, mut chunks: impl Stream<Item = Result<Bytes>> + Unpin) -> Result<File> {
    let (max, idle) = (call.options.max_scrub_bytes, Duration::from_secs(call.options.import.idle_s));
    let mut file =
        tokio::fs::File::from_std(tempfile::tempfile_in(&call.options.spool_dir).map_err(UploadError::Spool)?);
    let mut bytes = 0;
    while let Some(chunk) = tokio::time::timeout(idle, chunks.next()).await.map_err(|_| UploadError::Interrupted)? {
        let chunk = chunk?;
        bytes += chunk.len() as u64;
        if bytes > max {
            return Err(UploadError::TooLarge(max).into());
        }
        file.write_all(&chunk).await.map_err(UploadError::Spool)?;
    }
    file.flush().await.map_err(UploadError::Spool)?;
    Ok(file.into_std().await)
}

impl Checker for PipelineChecker {
    fn check(&self, numbers: Vec<u64>) -> BoxFuture<'_, std::result::Result<v1::PackedCheckResponse, CheckError>> {
        async move {
            match self.0.check_scrubbed(&numbers).await {
                Ok(result) => Ok(packed::response(&self.0, numbers.len(), &result)),
                Err(why) => {
                    Err(CheckError { kind: why.kind(), message: why.to_string(), retry_after: why.retry_after() })
                }
            }
        }
        .boxed()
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
