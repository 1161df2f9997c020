//! Applies an uploaded opt-out, removal or exemption file. The whole file is validated first, and then written in batches.

mod exemptions;
mod opt_outs;

use std::io::{Read, Seek};
use std::time::Duration;

use anyhow::Context;
use dnc_core::failure::Invalid;
use dnc_files::Options;
use dnc_proto::v1::{UploadColumn, UploadLine, UploadResult};
use dnc_retry::RetryPolicy;
use tokio::time::{Instant, sleep};

use super::{ColumnMapping, NAMED, RejectTable};
use crate::suppress::{BulkAnswer, Error, Outcome};

/// The most rows in a batch.
const BATCH: usize = 5_000;
/// How long a batch is retried.
const PATIENCE: Duration = Duration::from_secs(60);
const RETRIES: RetryPolicy = RetryPolicy::jittered(Duration::from_millis(100), Duration::from_secs(2));
const MAX_REJECT_BYTES: usize = 1 << 20;
/// Command-line flags that messages name, and the fields that an upload has for them.
const FIELDS: [(&str, &str); 9] = [
    ("csv_column (--csv-column)", "csv_column"),
    ("--csv-column", "csv_column"),
    ("--ignore-column", "ignore_column"),
    ("--column", "the parameter column"),
    ("--partial", "partial=true"),
    ("--ground", "the parameter ground"),
    ("--replace", "replace=true"),
    ("--force", "force=true"),
    ("run the same command with --withdrawals-only", "send it again with withdrawals_only=true"),
];

/// A file that has arrived completely.
pub struct UploadedFile<R> {
    /// Its name, for messages.
    pub name: String,
    /// Its bytes.
    pub content: R,
    /// Its default country and limits.
    pub reading: Options,
}

/// Content that a blocking thread can read twice.
pub trait Content: Read + Seek + Send + 'static {}

impl<R: Read + Seek + Send + 'static> Content for R {}

fn with_field_names(text: &str) -> String {
    FIELDS.iter().fold(text.to_owned(), |text, (flag, field)| text.replace(flag, field))
}

fn bad_file(why: anyhow::Error) -> Error {
    Error::File(with_field_names(&format!("{why:#}")))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> anyhow::Result<T> + Send + 'static) -> Result<T, Error> {
    tokio::task::spawn_blocking(work).await.context("reading failed unexpectedly").flatten().map_err(bad_file)
}

fn items_of(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').filter(|item| !item.trim().is_empty())
}

fn mappings(list: &str) -> Result<Vec<ColumnMapping>, Invalid> {
    items_of(list).map(|item| item.parse().map_err(|why| Invalid::new("column", format!("{why}")))).collect()
}

/// Sends a batch until each item is acknowledged or refused. `done` counts the items of earlier batches.
async fn settled<F>(done: u64, send: impl Fn() -> F) -> Result<BulkAnswer, Error>
where
    F: Future<Output = Result<BulkAnswer, Error>>,
{
    let (deadline, mut backoff) = (Instant::now() + PATIENCE, RETRIES.backoff());
    loop {
        let answer = send().await?;
        let open =
            answer.items.iter().filter(|item| matches!(item.outcome, Outcome::NotDone(_) | Outcome::Unknown)).count();
        if open == 0 {
            return Ok(answer);
        }
        if Instant::now() >= deadline {
            let why = format!("{open} numbers were not confirmed in time, and the rest of the file was not sent");
            return Err(Error::Stopped { why, done: done + answer.acknowledged() });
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
        notes: Vec<String>,
        invalid: Vec<(u64, String)>,
        rejects: RejectTable,
    ) -> Self {
        let columns = columns.into_iter().map(|(name, meaning)| UploadColumn { name, meaning }).collect();
        let result = UploadResult { columns, notes, rejected: rejects.rows, ..UploadResult::default() };
        let mut report = Self { result, rejects };
        invalid.iter().for_each(|(line, why)| report.name(*line, why));
        report
    }

    fn name(&mut self, line: u64, why: &str) {
        if self.result.lines.len() < NAMED {
            self.result.lines.push(UploadLine { line, error: with_field_names(why) });
        }
    }

    fn finish(self) -> UploadResult {
        let Self { mut result, mut rejects } = self;
        result
            .notes
            .extend(rejects.is_truncated.then(|| "only the first 1 MiB of rejected rows is returned".to_owned()));
        result.notes.iter_mut().for_each(|note| *note = with_field_names(note));
        result.rejects = String::from_utf8_lossy(&rejects.take()).into_owned();
        result
    }
}
