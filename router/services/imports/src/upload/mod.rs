//! Applies an opt-out, removal or exemption file, for the command line and for the router. The whole file is validated
//! first, then written in batches to a [`Destination`].

mod exemptions;
mod opt_outs;
mod reassigned;
mod refusals;
mod tally;

use std::io::{Read, Seek};

use dnc_api::upload::UploadedFile;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::Layout;
use dnc_proto::v1;
use futures::future::BoxFuture;
use sha2::{Digest, Sha256};
use tokio_util::sync::CancellationToken;

pub use self::opt_outs::{BatchPlan, Operation, OptOutFile};
pub use self::tally::{FailedLine, UploadTally};
use crate::error::{Error, Result};

/// The limit on a layout's JSON, when it is saved or recorded.
pub const MAX_LAYOUT_BYTES: usize = 32 << 10;

#[derive(Clone)]
pub enum Batch {
    Add(v1::BulkAddSuppressionsRequest),
    Remove(v1::BulkRemoveSuppressionsRequest),
    Grant(v1::BulkGrantExemptionsRequest),
    Revoke(v1::BulkRevokeExemptionsRequest),
}

/// A tenant's data, reached through a client or inside a router.
pub trait Destination: Sync {
    /// Writes a batch, with retries. The results of exemptions have the same form as those of opt-outs.
    fn write(&self, batch: Batch) -> BoxFuture<'_, Result<v1::BulkSuppressionsResponse>>;
    /// Whether a batch whose write failed with this error may have been applied.
    fn may_have_applied(&self, error: &Error) -> bool;
    /// Returns what a batch would change.
    fn preview(&self, batch: Batch) -> BoxFuture<'_, Result<v1::BulkEffect>>;
    fn record_refusals(&self, request: v1::RecordRefusalsRequest) -> BoxFuture<'_, Result<v1::RecordRefusalsResponse>>;
    /// Records the count of an exemption file's unread notes.
    fn record_notes(&self, request: v1::ReportCallLogRequest) -> BoxFuture<'_, Result<v1::ReportCallsResponse>>;
    fn record_reassigned(
        &self,
        request: v1::RecordReassignedRequest,
    ) -> BoxFuture<'_, Result<v1::RecordReassignedResponse>>;

    fn search_exemptions(
        &self,
        request: v1::SearchExemptionsRequest,
    ) -> BoxFuture<'_, Result<v1::SearchExemptionsResponse>>;
    fn start_record(
        &self,
        request: v1::StartImportRecordRequest,
    ) -> BoxFuture<'_, Result<v1::StartImportRecordResponse>>;
    fn finish_record(&self, request: v1::FinishImportRecordRequest) -> BoxFuture<'_, Result<()>>;
}

/// One upload. After a failure, its tally says how far it got.
pub struct Upload<'a> {
    destination: &'a dyn Destination,
    /// Once it is canceled, no further batch starts.
    stop: CancellationToken,
    pub tally: UploadTally,
}

/// Content that a blocking thread can read more than once.
pub trait SeekableContent: Read + Seek + Send + 'static {}

impl<R: Read + Seek + Send + 'static> SeekableContent for R {}

pub(crate) async fn read_blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// Describes a file and its layout for the import history.
pub fn describe(
    file: &mut UploadedFile<impl SeekableContent>,
    layout: &Layout,
) -> std::io::Result<v1::StartImportRecordRequest> {
    let (mut hash, mut buffer) = (Sha256::new(), vec![0; 256 << 10]);
    file.content.rewind()?;
    while let length @ 1.. = file.content.read(&mut buffer)? {
        hash.update(&buffer[..length]);
    }
    Ok(v1::StartImportRecordRequest {
        kind: dnc_api::layouts::kind_name(layout.kind).into(),
        file_name: file.name.clone(),
        sha256: hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect(),
        layout_name: layout.name.clone(),
        layout: serde_json::to_string(layout).ok().filter(|json| json.len() <= MAX_LAYOUT_BYTES).unwrap_or_default(),
        ..Default::default()
    })
}

impl<'a> Upload<'a> {
    pub fn new(destination: &'a dyn Destination, stop: CancellationToken, max_reject_bytes: usize) -> Self {
        Self { destination, stop, tally: UploadTally::new(max_reject_bytes) }
    }

    /// Starts the history record, or the preview of a dry run. A history that is unavailable does not hold up an opt-out.
    async fn start(&mut self, request: v1::StartImportRecordRequest, is_dry_run: bool) {
        self.tally.layout_name.clone_from(&request.layout_name);
        if is_dry_run {
            self.tally.effect = Some(v1::BulkEffect::default());
            return;
        }
        match self.stop.run_until_cancelled(self.destination.start_record(request)).await.transpose() {
            Ok(response) => {
                let response = response.unwrap_or_default();
                self.tally.import_id = response.import_id;
                self.tally.notes.extend(response.diagnostics);
            }
            Err(error) => self.tally.notes.push(not_recorded("is not in the history, so it cannot be undone", &error)),
        }
    }

    /// Adds the effect of a batch to that of a dry run.
    async fn preview(&mut self, batch: Batch) {
        let Some(total) = self.tally.effect.take() else { return };
        match self.destination.preview(batch).await {
            Ok(effect) => {
                self.tally.effect = Some(v1::BulkEffect {
                    applied: total.applied + effect.applied,
                    unchanged: total.unchanged + effect.unchanged,
                    superseded: total.superseded + effect.superseded,
                    rejected: total.rejected + effect.rejected,
                    exemptions_ended: total.exemptions_ended + effect.exemptions_ended,
                    opt_outs_removed: total.opt_outs_removed + effect.opt_outs_removed,
                    ..effect
                })
            }
            // Reference: A part of the file's effect could not be determined, and the message says which.
            Err(error) => self.tally.notes.push(
                reason!("effect_unknown")
                    .warning(format!("the effect of this file is unknown: {}", error.full_message())),
            ),
        }
    }

    /// Adds the closing warnings, and completes the history record unless something is left to resume.
    async fn finish(&mut self, is_removal: bool) {
        let tally = &mut self.tally;
        if tally.exemptions_ended > 0 {
            let count = tally.exemptions_ended;
            let message = format!("exemptions that these opt-outs ended: {}", dnc_core::base::digits::thousands(count));
            // Reference: The imported opt-outs ended some exemptions.
            tally.notes.push(reason!("exemptions_ended", count).info(message));
        }
        if let count @ 1.. = tally.recent {
            let lines: Vec<String> = tally.recent_lines.iter().map(u64::to_string).collect();
            let more = if count > lines.len() as u64 { ", and more" } else { "" };
            // Reference: An undated file removed opt-outs from the last 30 days; undo it if the file is older than they are.
            tally.notes.push(reason!("recent_opt_outs_removed", count, lines).warning(format!(
                "opt-outs from the last 30 days that this undated file removed: {count} (line {}{more}); undo it if the file is older than they are",
                lines.join(", ")
            )));
        }
        if self.stop.is_cancelled() || tally.not_applied + tally.unknown + tally.extra > 0 {
            return;
        }
        if tally.removed + tally.refusals == 0 && (is_removal || tally.acknowledged == 0) {
            tally.notes.push(reason!("nothing_applied").warning("this file changed nothing"));
        }
        let request = v1::FinishImportRecordRequest {
            import_id: tally.import_id.clone(),
            counts: tally.counts(),
            receipt: String::new(),
        };
        if !tally.import_id.is_empty()
            && let Err(error) = self.destination.finish_record(request).await
        {
            tally.notes.push(not_recorded("is complete, but the history shows it as unfinished", &error));
        }
    }
}

fn not_recorded(consequence: &str, error: &Error) -> Diagnostic {
    reason!("import_not_recorded").warning(format!("this import {consequence}: {}", error.full_message()))
}
