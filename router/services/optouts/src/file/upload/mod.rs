//! Applies an uploaded opt-out, removal or exemption file. The whole file is validated first, and then written in batches.

mod exemptions;
mod opt_outs;

use std::io::{Read, Seek};
use std::time::Duration;

use anyhow::Context;
use dnc_api::upload::{UploadedFile, items_of, mappings};
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_proto::v1::{UploadColumn, UploadLine, UploadResult};
use dnc_retry::RetryPolicy;
use tokio::time::{Instant, sleep};

use super::{NAMED, RejectTable};
use crate::suppress::{BulkAnswer, Error, Outcome};

/// The most rows in a batch.
const BATCH: usize = 5_000;
/// How long a batch is retried.
const PATIENCE: Duration = Duration::from_secs(60);
const RETRIES: RetryPolicy = RetryPolicy::jittered(Duration::from_millis(100), Duration::from_secs(2));
const MAX_REJECT_BYTES: usize = 1 << 20;

/// Content that a blocking thread can read twice.
pub trait Content: Read + Seek + Send + 'static {}

impl<R: Read + Seek + Send + 'static> Content for R {}

fn bad_file(why: anyhow::Error) -> Error {
    let of_file = why.downcast_ref::<dnc_files::ListFileError>().map(Diagnose::reason);
    let reason = of_file.or_else(|| why.downcast_ref::<Diagnostic>().map(Diagnose::reason));
    Error::File(reason.unwrap_or_else(|| reason!("file_unreadable")).message(format!("{why:#}")))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> anyhow::Result<T> + Send + 'static) -> Result<T, Error> {
    tokio::task::spawn_blocking(work).await.context("reading failed unexpectedly").flatten().map_err(bad_file)
}

/// Why a step failed, without the claim that nothing was changed, which does not hold for earlier steps.
fn cause(error: Error) -> String {
    match error {
        Error::NotDone { why, .. } | Error::Stopped { why, .. } => why,
        Error::NotReady => "this router has not loaded the catalog yet".into(),
        Error::Malformed(faults) => format!("a batch has {} invalid items", faults.len()),
        Error::Unknown { .. } | Error::Unconfirmed => {
            "a batch was not confirmed in time and may have been applied".into()
        }
        other => other.to_string(),
    }
}

/// Sends a batch until each item is acknowledged or refused. `done` counts the items of earlier batches.
async fn settled<F>(done: u64, send: impl Fn() -> F) -> Result<BulkAnswer, Error>
where
    F: Future<Output = Result<BulkAnswer, Error>>,
{
    let (deadline, mut backoff) = (Instant::now() + PATIENCE, RETRIES.backoff());
    // The most items that an attempt has acknowledged, once an attempt may have written something.
    let mut written = None;
    loop {
        let answer = match send().await {
            Ok(answer) => answer,
            Err(error) if done == 0 && written.is_none() => return Err(error),
            Err(error) => return Err(Error::Stopped { why: cause(error), done: done + written.unwrap_or(0) }),
        };
        if answer.items.iter().any(|item| matches!(item.outcome, Outcome::Acknowledged | Outcome::Unknown)) {
            written = written.max(Some(answer.acknowledged()));
        }
        let open =
            answer.items.iter().filter(|item| matches!(item.outcome, Outcome::NotDone(_) | Outcome::Unknown)).count();
        if open == 0 {
            return Ok(answer);
        }
        if Instant::now() >= deadline {
            let why = format!("{open} numbers were not confirmed in time, and the rest of the file was not sent");
            return Err(Error::Stopped { why, done: done + written.unwrap_or(0) });
        }
        sleep(backoff.next_delay()).await;
    }
}

/// The result of an upload while it is being applied.
struct Report {
    result: UploadResult,
    rejects: RejectTable,
}

impl Report {
    fn new(
        columns: Vec<(String, String)>,
        notes: Vec<Diagnostic>,
        invalid: Vec<(u64, Diagnostic)>,
        rejects: RejectTable,
    ) -> Self {
        let columns = columns.into_iter().map(|(name, meaning)| UploadColumn { name, meaning }).collect();
        let result = UploadResult { columns, diagnostics: notes, rejected: rejects.rows, ..UploadResult::default() };
        let mut report = Self { result, rejects };
        invalid.iter().for_each(|(line, why)| report.name(*line, why));
        report
    }

    fn name(&mut self, line: u64, why: &Diagnostic) {
        if self.result.lines.len() < NAMED {
            self.result.lines.push(UploadLine { line, error: why.to_string(), diagnostic: Some(why.clone()) });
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
    use crate::suppress::BulkItem;

    fn not_done() -> Error {
        Error::NotDone { why: "no leader".into(), request_id: RequestId(1) }
    }

    #[tokio::test]
    async fn a_failure_of_the_first_batch_is_passed_on() {
        let error = settled(0, || ready(Err(not_done()))).await.unwrap_err();
        assert!(matches!(error, Error::NotDone { .. }), "{error}");
    }

    #[tokio::test]
    async fn a_failure_of_a_later_batch_reports_how_much_was_applied() {
        for failure in [not_done, || Error::NotReady, || Error::Malformed(Vec::new()), || Error::UnknownRegistry] {
            let message = settled(5_000, || ready(Err(failure()))).await.unwrap_err().to_string();
            assert!(message.contains("5000 entries were imported") && !message.contains("nothing was"), "{message}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_retry_counts_what_the_earlier_attempt_wrote() {
        let item = |outcome| BulkItem { outcome, id: None, number: None, removed: 0, kept: 0, exemptions_ended: 0 };
        let items = vec![item(Outcome::Acknowledged), item(Outcome::Unknown)];
        let first = RefCell::new(Some(BulkAnswer { request: RequestId(1), items, notes: Default::default() }));
        let error = settled(0, || ready(first.take().ok_or_else(not_done))).await.unwrap_err();
        assert!(matches!(error, Error::Stopped { done: 1, .. }), "{error}");
    }
}
