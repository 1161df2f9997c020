//! Uploads a file in batches of a few thousand numbers.
//!
//! An interrupted upload is safe to retry: each batch is a request whose ID is derived from the ID of the upload.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_client::{Client, Error};
use dnc_diagnostic::Diagnose;
use dnc_files::{Options, Purpose};
use dnc_optouts::file::FieldMapper;
use dnc_optouts::file::opt_outs::{NumberRow, ScanReport};
use dnc_proto::v1::SuppressionResult;
use futures::{Stream, StreamExt, stream};
use indicatif::ProgressBar;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::Code;
use uuid::Uuid;

use super::batch_size::BatchSize;
use super::lines::{self, LineReader};
use super::tally::{BulkOperation, UploadTally, is_retryable};
use super::{EXIT_PARTIAL, preview};
use crate::args::ClientArgs;
use crate::rejects::RejectFile;
use crate::{bar, connect, output, rejects, shutdown, user_error};

/// How long a batch is retried until each of its numbers has a final outcome. After a batch runs out of time, the next
/// ones get less, so that a shard that is down for hours does not hold up the numbers of all other shards.
pub const BATCH_RETRY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for the batches in flight after a shutdown signal.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
pub struct UploadArgs {
    /// Skip invalid lines instead of rejecting the whole file.
    #[arg(long)]
    pub partial: bool,
    /// Write the failed lines to this file, with the reason in the last column, so that you can fix and resend them.
    #[arg(long, value_name = "FILE")]
    rejects: Option<PathBuf>,
    /// Resume an earlier run on the same file, using the request ID that it printed at the start. Nothing is applied
    /// twice.
    #[arg(long, value_name = "UUID")]
    request_id: Option<Uuid>,
    /// Phone number columns, by name or position, separated by commas. Every row is read, whatever other columns say.
    #[arg(long = "phone-column", visible_alias = "csv-column", value_name = "NAME")]
    phone_column: Option<String>,
    /// Calling code for numbers that have none, such as 44.
    #[arg(long, value_name = "CODE", default_value_t = 1)]
    default_country: u16,
    /// Show what each column means and count the numbers, without changing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub client_args: ClientArgs,
}

/// The lines to send in one request, and the unparsable lines that were read with them.
struct Batch {
    id: Uuid,
    lines: Vec<NumberRow>,
    invalid: Vec<NumberRow>,
}

/// The response to a batch, or `None` if the request was abandoned at shutdown.
type BatchResponse = Option<Result<Vec<SuppressionResult>, Error>>;

struct UploadState<'a> {
    tally: UploadTally,
    rejects: RejectFile,
    bar: &'a ProgressBar,
    /// Whether a batch was invalid, so that a retry would fail again.
    is_rejected: bool,
}

// === impl UploadArgs ===

impl UploadArgs {
    /// Returns the options for parsing the file.
    pub fn options(&self, purpose: Purpose) -> Options {
        Options {
            purpose,
            csv_column: self.phone_column.clone(),
            default_country: self.default_country,
            ..Options::default()
        }
    }

    /// Uploads a file. `derive_id` computes a request ID that is the same on every run, or returns `None` to use a
    /// random one.
    pub async fn run(
        &self,
        operation: BulkOperation,
        file: &Path,
        options: &Options,
        mut fields: Option<FieldMapper>,
        derive_id: impl FnOnce(ScanReport) -> Result<Option<Uuid>>,
        send: impl AsyncFn(&Client, Option<&FieldMapper>, &[NumberRow], String) -> Result<Vec<SuppressionResult>, Error>,
    ) -> Result<ExitCode> {
        if let Some(path) = &self.rejects {
            rejects::prepare(path, &[file.to_owned()])?;
        }
        if self.dry_run {
            let report = lines::validate(file, options, fields.as_mut(), self.partial, self.rejects.clone())?;
            preview::print(self.client_args.output, &report)?;
            return Ok(ExitCode::from(if report.invalid == 0 { 0 } else { EXIT_PARTIAL }));
        }
        let is_regular_file =
            std::fs::metadata(file).with_context(|| format!("cannot read {}", file.display()))?.is_file();
        let report = match is_regular_file {
            // With --partial, the rejected lines are written while the file is sent.
            true => Some(lines::validate(
                file,
                options,
                fields.as_mut(),
                self.partial,
                self.rejects.clone().filter(|_| !self.partial),
            )?),
            false if self.partial => None,
            false => anyhow::bail!(
                "{} is not a regular file and cannot be validated first: save it to a file, or pass --partial",
                file.display()
            ),
        };
        let numbers = report.as_ref().map(|report| report.numbers);
        let derived_id = report.filter(|_| self.request_id.is_none()).map_or(Ok(None), derive_id)?;
        let upload_id = self.request_id.or(derived_id).unwrap_or_else(Uuid::now_v7);
        let resume_hint = match derived_id {
            Some(_) => "run the same command again".to_owned(),
            None => format!("run the command again with --request-id {upload_id}"),
        };
        output::note(format_args!("request id {upload_id}; if interrupted, {resume_hint} (nothing is applied twice)"));

        let stop = shutdown::on_signals()?;
        let bar = bar::numbers(numbers);
        let mut state = UploadState {
            tally: UploadTally::default(),
            rejects: RejectFile::new(self.rejects.clone()),
            bar: &bar,
            is_rejected: false,
        };
        let default_client = connect(&self.client_args)?;
        let long_retry_client = default_client.clone().with_patience(BATCH_RETRY_TIMEOUT);
        let retries_exhausted = AtomicBool::new(false);
        let stop_sending = stop.child_token();
        let mut lines = LineReader::open(file, options)?;
        let responses = batches(&mut lines, upload_id, &stop_sending).map(|batch| async {
            let batch = batch?;
            let client = if retries_exhausted.load(Ordering::Relaxed) { &default_client } else { &long_retry_client };
            let response = match batch.lines.is_empty() {
                true => Some(Ok(Vec::new())),
                false => {
                    with_drain_timeout(&stop, send(client, fields.as_ref(), &batch.lines, batch.id.to_string())).await
                }
            };
            retries_exhausted
                .store(matches!(&response, Some(Ok(results)) if results.iter().any(is_retryable)), Ordering::Relaxed);
            anyhow::Ok((batch, response))
        });
        let record = |response: Result<_>| response.and_then(|(batch, response)| state.record_batch(batch, response));
        // With an ID derived from the file, a batch has either many rows or long ones. Concurrent batches could exceed
        // the write deadline.
        let concurrency = if derived_id.is_some() { 1 } else { BatchSize::from_upload_id(upload_id).concurrency() };
        let result = send_batches(responses, concurrency, &stop_sending, record).await;
        bar.finish_and_clear();
        state.rejects.finish()?;
        state.tally.print(operation, self.client_args.output, upload_id, numbers)?;
        result.map_err(|error| match state.is_rejected {
            true => error.context("the upload was rejected; fix the file, or pass --partial to skip the invalid rows"),
            false => error.context(format!("the upload did not finish; {resume_hint}")),
        })?;
        if stop.is_cancelled() {
            output::note(format_args!("stopped; request id {upload_id}; to resume, {resume_hint}"));
        }
        Ok(ExitCode::from(if state.tally.is_complete() && !stop.is_cancelled() { 0 } else { EXIT_PARTIAL }))
    }
}

/// Splits the lines into batches, until the file ends or `stop_sending` is canceled.
fn batches<'a>(
    lines: &'a mut LineReader,
    upload_id: Uuid,
    stop_sending: &'a CancellationToken,
) -> impl Stream<Item = Result<Batch>> + 'a {
    stream::unfold((lines, 0), move |(lines, index)| async move {
        let chunk =
            stop_sending.run_until_cancelled(lines.next_batch(BatchSize::from_upload_id(upload_id).items())).await?;
        let batch = match chunk {
            Ok(chunk) if chunk.is_empty() => return None,
            Ok(chunk) => {
                let (lines, invalid) = chunk.into_iter().partition(|line| line.number.is_ok());
                Ok(Batch { id: batch_id(upload_id, index), lines, invalid })
            }
            Err(error) => Err(error),
        };
        Some((batch, (lines, index + 1)))
    })
}

/// Derives a batch's request ID, which is the same when the upload is retried.
fn batch_id(upload_id: Uuid, index: u32) -> Uuid {
    // The low bits of a UUID are random in any version, so they are safe to change.
    Uuid::from_u128(upload_id.as_u128() ^ u128::from(index))
}

/// Awaits `request`. Returns `None` if it is still pending [`DRAIN_TIMEOUT`] after `stop` is canceled.
pub async fn with_drain_timeout<T>(stop: &CancellationToken, request: impl Future<Output = T>) -> Option<T> {
    let drain_deadline = async {
        stop.cancelled().await;
        sleep(DRAIN_TIMEOUT).await;
    };
    tokio::select! {
        response = request => Some(response),
        () = drain_deadline => None,
    }
}

/// Runs up to `concurrency` requests at a time, and passes their results to `record` in order.
///
/// If `record` fails, cancels `stop_sending` so that no more batches start, waits for those in flight, and returns the
/// first error.
pub async fn send_batches<T>(
    requests: impl Stream<Item: Future<Output = T>>,
    concurrency: usize,
    stop_sending: &CancellationToken,
    mut record: impl FnMut(T) -> Result<()>,
) -> Result<()> {
    let mut responses = std::pin::pin!(requests.buffered(concurrency));
    let mut outcome = Ok(());
    while let Some(response) = responses.next().await {
        let result = record(response);
        if result.is_err() {
            stop_sending.cancel();
        }
        outcome = outcome.and(result);
    }
    outcome
}

// === impl UploadState ===

impl UploadState<'_> {
    fn record_batch(&mut self, batch: Batch, response: BatchResponse) -> Result<()> {
        for line in &batch.invalid {
            let error = line.number.err().map_or_else(String::new, |error| crate::advice::render(&error.diagnostic()));
            self.tally.record_invalid(line, error, &mut self.rejects)?;
        }
        match response {
            Some(Ok(results)) => {
                for (line, result) in batch.lines.iter().zip(results) {
                    self.tally.record(line, result, &mut self.rejects)?;
                }
                self.bar.set_position(self.tally.acknowledged);
                Ok(())
            }
            Some(Err(error)) => {
                if matches!(error, Error::Unknown { .. }) {
                    self.tally.record_no_response(batch.lines.len());
                }
                let is_invalid = error.status().is_some_and(|status| status.code() == Code::InvalidArgument);
                self.is_rejected |= is_invalid;
                let first_line = batch.lines.first().filter(|_| is_invalid).map(|line| line.line);
                let error = user_error(error);
                // The router identifies an invalid item by its index in the request, not by its line.
                Err(match first_line {
                    Some(line) => error.context(format!("in the batch that starts at line {line}")),
                    None => error,
                })
            }
            None => {
                self.tally.record_no_response(batch.lines.len());
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_ids_are_distinct_and_deterministic() {
        let upload_id = Uuid::now_v7();
        assert_eq!(batch_id(upload_id, 0), upload_id);
        assert_ne!(batch_id(upload_id, 1), batch_id(upload_id, 2));
        assert_eq!(batch_id(upload_id, 3).get_version_num(), 7);
    }
}
