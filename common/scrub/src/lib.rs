//! Scrubbing: checks the numbers in a lead file (a table of people to call), and splits its rows into a clean file and
//! a blocked file, with a receipt.
//!
//! The command line and the router run this same code. They differ only in their [`Checker`] and in what they do with
//! the [`ScrubResults`].
//!
//! ```text
//! dnc_files::leads -> batcher -> checker (retries) -> row_writer -> sorter (decision, format) -> output, receipt
//! ```
//!
//! Memory use does not depend on the file's size: only a few batches are in flight. The exception is the
//! [`CleanNumbers`], which a later [`Scrub::recheck`] needs.

mod addresses;
mod batcher;
mod checker;
mod clean_numbers;
mod decision;
mod explain;
mod format;
mod html;
mod output;
mod preview;
mod receipt;
mod recheck;
mod record;
mod results;
mod row_writer;
mod sorter;
mod workbook;

use std::fs::File;
use std::io::{self, Seek};
use std::path::Path;
use std::sync::Arc;

use dnc_core::base::failure::Failure;
use dnc_diagnostic::Diagnose;
use dnc_files::{Cancelable, ListFileError, SinkError};
use jiff::Timestamp;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use self::batcher::RowBatcher;
pub use self::checker::{CheckError, CheckReason, Checker};
pub use self::clean_numbers::{CleanNumbers, MAX_CLEAN_NUMBERS};
pub use self::explain::BlockCause;
pub use self::preview::{Preview, TablePreview, preview};
pub use self::receipt::{BlockedRows, FileDigest, ListUsed, Receipt, RowCounts, TableSummary};
pub use self::recheck::RecheckVerdict;
pub use self::results::ScrubResults;
use self::sorter::{SortedRows, Sorter};

/// What to do with a row that has a number that is not CLEAR.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ScrubMode {
    /// Write it to the blocked file.
    #[default]
    Split,
    /// Keep it in the clean file with those cells emptied, if it also has a CLEAR number.
    BlankBlocked,
    /// Write all rows to one file, with added verdict columns.
    Annotate,
}

#[derive(Clone, Debug, Default)]
pub struct Scrub {
    /// The scrub's ID, from [`new_id`]. It is the `call_id` of all its checks in the audit log.
    pub id: String,
    /// The input's file name.
    pub file_name: String,
    /// How to read the input.
    pub read_options: dnc_files::Options,
    /// Which output files to write.
    pub mode: ScrubMode,
    /// Do not escape formulas.
    pub verbatim: bool,
    /// The person or system that scrubs.
    pub checked_by: String,
    /// The brand that the calls are for; may be empty.
    pub brand: String,
    /// The campaign that the calls belong to; may be empty.
    pub campaign: String,
    /// How the calls will be made, for the consent policy.
    pub call: dnc_proto::v1::CallOptions,
    /// Adds the time zones and the weekly calling window of each phone column.
    pub with_hours: bool,
    /// Adds a column with the policy warnings of each row that may be called.
    pub with_warnings: bool,
    /// Collects [`ScrubResults::clean_numbers`].
    pub keeps_clean_numbers: bool,
    /// The limit on the text of all result rows together.
    pub max_output_bytes: u64,
    /// The limit on sheets with phone numbers. Each keeps 2 result files open until the scrub ends.
    pub max_tables: usize,
}

/// Why a scrub has no results.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    /// The input is not a readable lead file.
    #[error(transparent)]
    #[failure(kind = dnc_files::failure_kind(&_0.reason().code), reason_of = _0)]
    Input(ListFileError),
    /// The input cannot be scrubbed as it is, for example because it has no phone numbers or has columns from an
    /// earlier scrub. Also used for I/O errors while parsing it.
    ///
    /// Reference: The file cannot be scrubbed as it is, for example because it has no phone numbers or has the columns
    /// of an earlier scrub.
    #[error("{0}")]
    #[failure(kind = Invalid, code = "file_unsuitable")]
    UnsupportedInput(String),
    /// Reference: The scrub results would exceed the limit in bytes; split the file, or use the `dnc` command.
    #[error(
        "the results would be larger than the limit of {0} bytes for this upload; split the file, or use the dnc \
         command, which writes them locally"
    )]
    #[failure(kind = Invalid, code = "results_too_large", params(limit = _0))]
    OutputTooLarge(u64),
    /// The numbers could not be checked.
    ///
    /// Reference: The scrub could not check the numbers, and the message says why.
    #[error("cannot check the numbers: {0}")]
    #[failure(kind = _0.kind, code = "check_failed", retry_after = _0.retry_after)]
    Check(CheckError),
    /// The results could not be written.
    #[error("cannot write the results: {0}")]
    #[failure(kind = Unavailable, code = "spool_failed")]
    Output(io::Error),
    /// Reference: The operation was interrupted before it finished, usually because the client disconnected; run it
    /// again.
    #[error("the scrub was interrupted; run it again")]
    #[failure(kind = Unavailable, code = "canceled")]
    Canceled,
}

fn check_table_count(count: usize, max: usize) -> Result<(), Error> {
    let message =
        || format!("the file has more than {max} sheets with phone numbers; split it, or use the dnc command");
    if count > max { Err(Error::UnsupportedInput(message())) } else { Ok(()) }
}

pub fn new_id() -> String {
    format!("scrub-{}", uuid::Uuid::now_v7())
}

impl Scrub {
    /// How the file is read. A cell of a spreadsheet can have 32,767 characters, so rows may be longer than in a list.
    fn effective_read_options(&self) -> dnc_files::Options {
        dnc_files::Options { max_line_bytes: 128 << 10, ..self.read_options.clone() }
    }

    /// Scrubs `input` into temporary files in `directory`. `progress` gets the bytes read.
    ///
    /// This blocks: call it on a blocking thread of a Tokio runtime.
    pub fn run(
        &self,
        mut input: File,
        directory: &Path,
        checker: Arc<dyn Checker>,
        cancel: &CancellationToken,
        progress: &mut dyn FnMut(u64),
    ) -> Result<ScrubResults, Error> {
        let started_at = Timestamp::now();
        let (mut batcher, tasks) = RowBatcher::new(checker);
        let (reader, options) = (Cancelable::new(&input, || cancel.is_cancelled()), self.effective_read_options());
        let (runtime, stop) = (Handle::current(), cancel.child_token());
        let (notes, SortedRows { files, tally, clean_numbers }) = std::thread::scope(|scope| {
            let writer = scope.spawn(|| row_writer::write_all(Sorter::new(self, directory), tasks, &runtime, &stop));
            let notes = dnc_files::leads(&self.file_name, reader, &options, &mut batcher, progress)
                .map_err(|error| if cancel.is_cancelled() { Error::Canceled } else { error.into() })
                .and_then(|notes| batcher.finish().map(|()| notes))
                .inspect_err(|_| stop.cancel());
            drop(batcher);
            // The one that fails first cancels the other.
            match (notes, writer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))) {
                (Ok(notes), Ok(written)) => Ok((notes, written)),
                (Ok(_) | Err(Error::Canceled), Err(error)) | (Err(error), _) => Err(error),
            }
        })?;
        input.rewind()?;
        let mut results = ScrubResults::new(directory, files, (&self.file_name, input), |digest, outputs| {
            tally.into_receipt(self, started_at, digest, outputs, notes)
        })?;
        results.clean_numbers = clean_numbers;
        Ok(results)
    }
}

impl From<CheckError> for Error {
    fn from(error: CheckError) -> Self {
        Self::Check(error)
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::InvalidData => {
                Self::UnsupportedInput(format!("a cell does not fit in the results: {error}"))
            }
            _ => Self::Output(error),
        }
    }
}

impl From<ListFileError> for Error {
    fn from(error: ListFileError) -> Self {
        let downcast = |error: SinkError| error.downcast::<Self>().map_err(ListFileError::Sink);
        match error {
            ListFileError::Sink(error) => downcast(error).map_or_else(Self::Input, |error| *error),
            ListFileError::Read { file, source } => Self::UnsupportedInput(format!("cannot read {file}: {source}")),
            error => Self::Input(error),
        }
    }
}
