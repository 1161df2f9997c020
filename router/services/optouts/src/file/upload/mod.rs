//! Applies an uploaded opt-out, removal or exemption file. The whole file is validated first, then written in batches.

mod exemptions;
mod opt_outs;

use std::io::{Read, Seek};
use std::time::Duration;

use anyhow::Context;
use dnc_api::upload::{UploadedFile, column_mappings, split_items};
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_proto::v1::{UploadColumn, UploadLine, UploadResult};
use dnc_retry::RetryPolicy;
use tokio::time::{Instant, sleep};

use super::{MAX_REPORTED_LINES, RejectTable};
use crate::suppress::{BulkItemOutcome, BulkWriteResult, Error};

const MAX_BATCH_ROWS: usize = 5_000;
/// How long a batch is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_POLICY: RetryPolicy = RetryPolicy::jittered(Duration::from_millis(100), Duration::from_secs(2));
const MAX_REJECT_BYTES: usize = 1 << 20;

/// Content that a blocking thread can read twice.
pub trait SeekableContent: Read + Seek + Send + 'static {}

impl<R: Read + Seek + Send + 'static> SeekableContent for R {}

fn file_error(error: anyhow::Error) -> Error {
    let file_reason = error.downcast_ref::<dnc_files::ListFileError>().map(Diagnose::reason);
    let reason = file_reason.or_else(|| error.downcast_ref::<Diagnostic>().map(Diagnose::reason));
    Error::InvalidFile(reason.unwrap_or_else(|| reason!("file_unreadable")).message(format!("{error:#}")))
}

async fn read_blocking<T: Send + 'static>(
    work: impl FnOnce() -> anyhow::Result<T> + Send + 'static,
) -> Result<T, Error> {
    tokio::task::spawn_blocking(work).await.context("reading failed unexpectedly").flatten().map_err(file_error)
}

/// Returns an error's message without the claim that nothing was changed, because earlier steps may have written data.
fn failure_reason(error: Error) -> String {
    match error {
        Error::NotApplied { reason, .. } | Error::ImportStopped { reason, .. } => reason,
        Error::NotReady => "this router has not loaded the catalog yet".into(),
        Error::InvalidItems(item_errors) => format!("a batch has {} invalid items", item_errors.len()),
        Error::OutcomeUnknown { .. } | Error::Unconfirmed => {
            "a batch was not confirmed in time and may have been applied".into()
        }
        other => other.to_string(),
    }
}

/// Retries a batch until every item is acknowledged or rejected, or [`RETRY_TIMEOUT`] passes. `applied` counts the
/// items of earlier batches.
async fn send_with_retries<F>(applied: u64, send: impl Fn() -> F) -> Result<BulkWriteResult, Error>
where
    F: Future<Output = Result<BulkWriteResult, Error>>,
{
    let (deadline, mut backoff) = (Instant::now() + RETRY_TIMEOUT, RETRY_POLICY.backoff());
    // The highest acknowledged count of any attempt. `None` until an attempt may have written something.
    let mut written = None;
    loop {
        let result = match send().await {
            Ok(result) => result,
            Err(error) if applied == 0 && written.is_none() => return Err(error),
            Err(error) => {
                return Err(Error::ImportStopped {
                    reason: failure_reason(error),
                    imported: applied + written.unwrap_or(0),
                });
            }
        };
        if result
            .items
            .iter()
            .any(|item| matches!(item.outcome, BulkItemOutcome::Acknowledged | BulkItemOutcome::Unknown))
        {
            written = written.max(Some(result.acknowledged()));
        }
        let pending = result
            .items
            .iter()
            .filter(|item| matches!(item.outcome, BulkItemOutcome::NotApplied(_) | BulkItemOutcome::Unknown))
            .count();
        if pending == 0 {
            return Ok(result);
        }
        if Instant::now() >= deadline {
            let reason = format!("{pending} numbers were not confirmed in time, and the rest of the file was not sent");
            return Err(Error::ImportStopped { reason, imported: applied + written.unwrap_or(0) });
        }
        sleep(backoff.next_delay()).await;
    }
}

/// The result of an upload while it is being applied.
struct UploadReport {
    result: UploadResult,
    rejects: RejectTable,
}

impl UploadReport {
    fn new(
        columns: Vec<(String, String)>,
        notes: Vec<Diagnostic>,
        invalid: Vec<(u64, Diagnostic)>,
        rejects: RejectTable,
    ) -> Self {
        let columns = columns.into_iter().map(|(name, meaning)| UploadColumn { name, meaning }).collect();
        let result = UploadResult { columns, diagnostics: notes, rejected: rejects.rows, ..UploadResult::default() };
        let mut report = Self { result, rejects };
        invalid.iter().for_each(|(line, error)| report.add_line_error(*line, error));
        report
    }

    fn add_line_error(&mut self, line: u64, error: &Diagnostic) {
        if self.result.lines.len() < MAX_REPORTED_LINES {
            self.result.lines.push(UploadLine { line, error: error.to_string(), diagnostic: Some(error.clone()) });
        }
    }

    fn finish(self) -> UploadResult {
        let Self { mut result, mut rejects } = self;
        result.diagnostics.extend(
            rejects
                .is_truncated
                .then(|| reason!("rejects_truncated").message("only the first 1 MiB of rejected rows is returned")),
        );
        result.notes = dnc_diagnostic::messages(&result.diagnostics);
        result.rejects = String::from_utf8_lossy(&rejects.take()).into_owned();
        result
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;

    use dnc_core::ids::RequestId;

    use super::*;
    use crate::suppress::BulkItemResult;

    fn not_applied() -> Error {
        Error::NotApplied { reason: "no leader".into(), request_id: RequestId(1) }
    }

    #[tokio::test]
    async fn first_batch_error_is_returned_unchanged() {
        let error = send_with_retries(0, || ready(Err(not_applied()))).await.unwrap_err();
        assert!(matches!(error, Error::NotApplied { .. }), "{error}");
    }

    #[tokio::test]
    async fn a_failure_of_a_later_batch_reports_how_much_was_applied() {
        for failure in [not_applied, || Error::NotReady, || Error::InvalidItems(Vec::new()), || Error::UnknownRegistry]
        {
            let message = send_with_retries(5_000, || ready(Err(failure()))).await.unwrap_err().to_string();
            assert!(message.contains("5000 entries were imported") && !message.contains("nothing was"), "{message}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_retry_counts_what_the_earlier_attempt_wrote() {
        let item =
            |outcome| BulkItemResult { outcome, id: None, number: None, removed: 0, kept: 0, exemptions_ended: 0 };
        let items = vec![item(BulkItemOutcome::Acknowledged), item(BulkItemOutcome::Unknown)];
        let first = RefCell::new(Some(BulkWriteResult { request_id: RequestId(1), items, notes: Default::default() }));
        let error = send_with_retries(0, || ready(first.take().ok_or_else(not_applied))).await.unwrap_err();
        assert!(matches!(error, Error::ImportStopped { imported: 1, .. }), "{error}");
    }
}
