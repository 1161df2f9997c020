//! Connects the upload engine of `dnc_imports` to the routers and to the terminal.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow};
use dnc_client::{Client, Error};
use dnc_diagnostic::Diagnostic;
use dnc_history::{CompletedJob, record_completed};
use dnc_imports::upload::{Batch, Destination, UploadTally};
use dnc_proto::v1::{self, WriteOutcome};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use indicatif::ProgressBar;
use tokio_util::sync::CancellationToken;
use tonic::Code;

use crate::{advice, output, user_error};

/// How long a batch is retried until each of its numbers has a final outcome. After a batch runs out of time, the next
/// ones get less, so that a shard that is down for hours does not hold up the numbers of all other shards.
pub const BATCH_RETRY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for the batches in flight after a shutdown signal.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Carries a command's error through the upload engine.
#[derive(Debug, thiserror::Error)]
#[error("{0:#}")]
struct CommandError(anyhow::Error);

pub struct Routers {
    /// `None` in a dry run without a cluster.
    client: Option<Client>,
    stop: CancellationToken,
    retries_exhausted: AtomicBool,
    pub bar: std::sync::OnceLock<ProgressBar>,
}

impl Routers {
    pub fn new(client: Option<Client>, stop: CancellationToken) -> Self {
        Self { client, stop, retries_exhausted: AtomicBool::new(false), bar: Default::default() }
    }

    fn client(&self) -> dnc_imports::Result<&Client> {
        self.client.as_ref().ok_or_else(|| to_engine_error(anyhow!("no router responded")))
    }

    async fn send(&self, batch: Batch) -> dnc_imports::Result<v1::BulkSuppressionsResponse> {
        let mut client = self.client()?.clone();
        if !self.retries_exhausted.load(Ordering::Relaxed) {
            client = client.with_patience(BATCH_RETRY_TIMEOUT);
        }
        let convert = |response: v1::BulkExemptionsResponse| {
            let result = |v1::ExemptionResult { outcome, error, diagnostic, kept, .. }| v1::SuppressionResult {
                outcome,
                error,
                diagnostic,
                kept,
                ..Default::default()
            };
            v1::BulkSuppressionsResponse {
                results: response.results.into_iter().map(result).collect(),
                ..Default::default()
            }
        };
        let response = match batch {
            Batch::Add(request) => client.bulk_add_suppressions(request).await,
            Batch::Remove(request) => client.bulk_remove_suppressions(request).await,
            Batch::Grant(request) => client.bulk_grant_exemptions(request).await.map(convert),
            Batch::Revoke(request) => {
                return client.bulk_revoke_exemptions(request).await.map(convert).map_err(client_error);
            }
        };
        let response = response.map_err(client_error)?;
        let is_open =
            |result: &v1::SuppressionResult| matches!(result.outcome(), WriteOutcome::NotDone | WriteOutcome::Unknown);
        self.retries_exhausted.store(response.results.iter().any(is_open), Ordering::Relaxed);
        self.bar.get().inspect(|bar| bar.inc(response.results.len() as u64));
        Ok(response)
    }
}

impl Destination for Routers {
    fn write(&self, batch: Batch) -> BoxFuture<'_, dnc_imports::Result<v1::BulkSuppressionsResponse>> {
        let drained = self.stop.cancelled().then(|()| tokio::time::sleep(DRAIN_TIMEOUT));
        Box::pin(async {
            tokio::select! {
                response = self.send(batch) => response,
                // Items without a result count as unknown.
                () = drained => Ok(Default::default()),
            }
        })
    }

    fn may_have_applied(&self, error: &dnc_imports::Error) -> bool {
        let dnc_imports::Error::Destination(error) = error else { return false };
        error
            .downcast_ref()
            .is_some_and(|CommandError(error)| matches!(error.downcast_ref(), Some(Error::Unknown { .. })))
    }

    fn preview(&self, batch: Batch) -> BoxFuture<'_, dnc_imports::Result<v1::BulkEffect>> {
        Box::pin(async {
            let effect = match batch {
                Batch::Add(request) => self.client()?.preview_suppressions(request).await,
                Batch::Remove(request) => self.client()?.preview_removals(request).await,
                Batch::Grant(request) => self.client()?.preview_exemptions(request).await,
                Batch::Revoke(_) => return Err(dnc_imports::Error::NoPreview),
            };
            effect.map_err(client_error)
        })
    }

    fn record_refusals(
        &self,
        request: v1::RecordRefusalsRequest,
    ) -> BoxFuture<'_, dnc_imports::Result<v1::RecordRefusalsResponse>> {
        Box::pin(async { self.client()?.record_refusals(request).map_err(client_error).await })
    }

    fn record_notes(
        &self,
        request: v1::ReportCallLogRequest,
    ) -> BoxFuture<'_, dnc_imports::Result<v1::ReportCallsResponse>> {
        Box::pin(async {
            match or_default_if_unimplemented(self.client()?.report_call_log(request).await) {
                // A router of release 0.4 takes only call logs, and its report knows no notes of consents.
                Err(error) if error.diagnostic().is_some_and(|cause| cause.code == "import_not_running") => {
                    Ok(Default::default())
                }
                result => result.map_err(client_error),
            }
        })
    }

    fn record_reassigned(
        &self,
        request: v1::RecordReassignedRequest,
    ) -> BoxFuture<'_, dnc_imports::Result<v1::RecordReassignedResponse>> {
        Box::pin(async { self.client()?.record_reassigned(request).map_err(client_error).await })
    }

    fn search_exemptions(
        &self,
        request: v1::SearchExemptionsRequest,
    ) -> BoxFuture<'_, dnc_imports::Result<v1::SearchExemptionsResponse>> {
        Box::pin(async { self.client()?.search_exemptions(request).map_err(client_error).await })
    }

    fn start_record(
        &self,
        request: v1::StartImportRecordRequest,
    ) -> BoxFuture<'_, dnc_imports::Result<v1::StartImportRecordResponse>> {
        Box::pin(async {
            or_default_if_unimplemented(self.client()?.start_import_record(request).await).map_err(client_error)
        })
    }

    fn finish_record(&self, request: v1::FinishImportRecordRequest) -> BoxFuture<'_, dnc_imports::Result<()>> {
        Box::pin(async { self.client()?.finish_import_record(request).await.map(drop).map_err(client_error) })
    }
}

fn client_error(error: Error) -> dnc_imports::Error {
    to_engine_error(user_error(error))
}

/// Wraps a command's error for the upload engine. [`from_engine_error`] unwraps it.
pub fn to_engine_error(error: anyhow::Error) -> dnc_imports::Error {
    dnc_imports::Error::destination(CommandError(error))
}

/// Converts an error of the upload engine so that its cause keeps its type, which selects the advice and hints.
pub fn from_engine_error(error: dnc_imports::Error) -> anyhow::Error {
    match error {
        dnc_imports::Error::Step { context, source } => from_engine_error(*source).context(context),
        dnc_imports::Error::Unreadable(cause) => cause.into(),
        dnc_imports::Error::Rejected(cause) => cause.into(),
        dnc_imports::Error::Destination(cause) => {
            cause.downcast::<CommandError>().map_or_else(anyhow::Error::from_boxed, |own| own.0)
        }
        other => other.into(),
    }
}

/// Adds a completed job to the history, or returns a warning.
pub async fn record(client: &Client, (start, result): CompletedJob) -> v1::StartImportRecordResponse {
    let finish = |import_id| client.finish_import_record(v1::FinishImportRecordRequest { import_id, ..result });
    record_completed(client.start_import_record(start).map(or_default_if_unimplemented), finish).await
}

/// Treats a router of an earlier release, which lacks the operation, as one that has nothing to return.
pub fn or_default_if_unimplemented<T: Default>(result: Result<T, Error>) -> Result<T, Error> {
    match result {
        Err(error) if error.status().is_some_and(|status| status.code() == Code::Unimplemented) => Ok(T::default()),
        result => result,
    }
}

/// Prints how a file was read, and warnings.
pub fn print_notes(notes: &[Diagnostic]) {
    for note in notes {
        match note.code.as_str() {
            "file_layout" => output::note(format_args!("read as: {note}")),
            _ => output::note(advice::note(note)),
        }
    }
}

pub fn print_undo_hint(tally: &UploadTally) {
    if !tally.import_id.is_empty() && tally.acknowledged + tally.removed + tally.refusals > 0 {
        output::note(format_args!("to undo this import: dnc imports undo {} --reason TEXT", tally.import_id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RouterRejection;

    #[test]
    fn a_rejection_keeps_its_type_and_message_through_the_upload_engine() {
        let source = Box::new(client_error(tonic::Status::invalid_argument("bad row").into()));
        let error = from_engine_error(dnc_imports::Error::Step { context: "failed to withdraw", source });
        assert!(matches!(error.downcast_ref(), Some(RouterRejection { code: Code::InvalidArgument, .. })));
        assert_eq!(advice::error(&error), "failed to withdraw: bad row");
    }

    #[test]
    fn an_error_of_the_file_still_gets_its_advice() {
        let error = from_engine_error(dnc_files::ListFileError::ChangeTime { file: "a".into() }.into());
        assert!(advice::error(&error).contains("--list-date"));
    }
}
