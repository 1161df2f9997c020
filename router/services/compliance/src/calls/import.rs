//! Imports a dialer's call log, for the command line and for uploads. Valid rows are recorded, and invalid ones are
//! returned. Importing a file again does not count any call twice.

use std::collections::BTreeMap;
use std::io::{Read, Seek};

use dnc_api::upload::UploadedFile;
use dnc_core::failure::MAX_ID_BYTES;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_files::{Field, LineError, ListFileError, ReadAs, Record, RejectTable, TimeParser};
use dnc_optouts::file::upload::describe;
use dnc_optouts::history::CompletedJob;
use dnc_proto::v1::{self, MadeCall, ReportCallsRequest, ReportCallsResponse, UploadColumn, UploadLine, UploadResult};
use jiff::Timestamp;

use tokio::sync::mpsc;

use super::ReportedCall;
use super::fields;
use super::verdict::UndeterminedCause;
use crate::Error;

/// Calls per request. Even with all fields at their limits, a request stays below gRPC's 4 MiB.
const BATCH_SIZE: usize = 1_800;
/// Limits the invalid lines that the result lists individually.
const MAX_LISTED_ERRORS: usize = 20;

/// A call log, and how to read it.
pub struct CallLog<R> {
    pub file: UploadedFile<R>,
    /// `FIELD=VALUE` for rows that have no value of their own.
    pub defaults: Vec<String>,
    /// Whether to read the file without recording it.
    pub dry_run: bool,
    /// The size limit for the rejected rows in the result.
    pub max_reject_bytes: usize,
}

/// Turns rows into calls.
#[derive(Default)]
struct RowReader {
    times: TimeParser,

    defaults: MadeCall,
    now_ms: u64,
    /// The times of the earliest and the latest valid call.
    span: Option<(Timestamp, Timestamp)>,
    inbound: u64,
    ambiguous_times: u64,
    /// By field, the number of cells that were truncated or dropped.
    truncated: BTreeMap<Field, u64>,
}

impl<R: Read + Seek + Send + 'static> CallLog<R> {
    /// Reads the file, and passes its calls to `send` in batches. Also returns the history record, except in a dry run.
    pub async fn import<E, F>(
        self,
        send: impl Fn(ReportCallsRequest) -> F,
    ) -> Result<(UploadResult, Option<CompletedJob>), E>
    where
        E: From<Error>,
        F: Future<Output = Result<ReportCallsResponse, E>>,
    {
        let (sender, mut batches) = mpsc::channel(1);
        let reader = tokio::task::spawn_blocking(move || self.read(&sender));
        let mut total = ReportCallsResponse::default();
        while let Some(calls) = batches.recv().await {
            let response = send(ReportCallsRequest { calls }).await?;
            (total.recorded, total.listed) = (total.recorded + response.recorded, total.listed + response.listed);
            response
                .undetermined
                .into_iter()
                .for_each(|(cause, count)| *total.undetermined.entry(cause).or_default() += count);
        }
        let (mut result, start) = reader.await.map_err(|error| Error::Audit(error.into()))??;
        result.applied = total.recorded;
        result.diagnostics.extend((total.listed > 0).then(|| {
            reason!("calls_to_listed_numbers", count = total.listed)
                .message(format!("calls to a number that was LISTED at the time: {}", total.listed))
        }));
        for (cause, count) in total.undetermined {
            let reason = UndeterminedCause::parse(&cause).map_or(cause.as_str(), |parsed| parsed.explanation());
            result.diagnostics.push(
                reason!("calls_undetermined", count, doubt = cause)
                    .message(format!("calls that cannot be determined, because {reason}: {count}")),
            );
        }
        let counts = [("applied", result.applied), ("rejected", result.rejected), ("listed", total.listed)];
        let counts = counts.map(|(name, count)| v1::ImportCount { name: name.into(), count }).into();
        let job = start.map(|start| (start, v1::FinishImportRecordRequest { counts, ..Default::default() }));
        Ok((UploadResult { notes: dnc_diagnostic::messages(&result.diagnostics), ..result }, job))
    }

    fn read(
        mut self,
        batches: &mpsc::Sender<Vec<MadeCall>>,
    ) -> Result<(UploadResult, Option<v1::StartImportRecordRequest>), Error> {
        let (mut reader, table) = self.scan()?;
        // The result lists all columns, so the summary need not name the called number's.
        let diagnostics = ReadAs { columns: Vec::new(), ..table.clone() }.diagnostics();
        let mut result =
            UploadResult { diagnostics, layout_name: table.layout.name.clone(), ..UploadResult::default() };
        let (mut rejects, mut batch) = (RejectTable::new(self.max_reject_bytes), Vec::new());
        let dry_run = self.dry_run;
        let send = |batch: Vec<MadeCall>| _ = (!dry_run && !batch.is_empty()).then(|| batches.blocking_send(batch));
        self.for_each_record(&mut |record| {
            if batches.is_closed() {
                return;
            }
            match reader.parse(&record) {
                Ok(call) => {
                    result.valid += 1;
                    batch.push(call);
                }
                Err(error) => {
                    let line = record.line;
                    rejects.add(record.named_cells(), &format!("line {line}: {error}"));
                    result.lines.extend((result.lines.len() < MAX_LISTED_ERRORS).then_some(UploadLine {
                        line,
                        error: error.to_string(),
                        diagnostic: Some(error),
                    }));
                }
            }
            if batch.len() == BATCH_SIZE {
                send(std::mem::take(&mut batch));
            }
        })?;
        send(batch);
        result.diagnostics.extend(reader.notes());
        result.diagnostics.extend(
            (rejects.is_truncated && self.max_reject_bytes > 0)
                .then(|| reason!("rejects_truncated").message("only the first rejected rows are returned")),
        );
        result.diagnostics.extend(
            (result.valid == 0).then(|| reason!("nothing_applied").message("the file has no valid outbound calls")),
        );
        let start = (!dry_run).then(|| describe(&mut self.file, &table.layout)).transpose().unwrap_or_else(|error| {
            let message = format!("this import is not in the history: {error}");
            result.diagnostics.push(reason!("import_not_recorded").message(message));
            None
        });
        let result = UploadResult {
            columns: table
                .layout
                .meanings()
                .into_iter()
                .map(|(name, meaning)| UploadColumn { name, meaning })
                .collect(),
            rejected: rejects.rows,
            rejects: String::from_utf8_lossy(&rejects.take()).into_owned(),
            ..result
        };
        Ok((result, start))
    }

    /// The first pass: infers the date format. A corrupt file fails here, before anything is recorded.
    fn scan(&mut self) -> Result<(RowReader, ReadAs), Error> {
        let (mut defaults, mut times, mut samples) = (MadeCall::default(), None, BTreeMap::new());
        self.defaults
            .iter()
            .try_for_each(|setting| fields::set_default(&mut defaults, setting))
            .map_err(Error::File)?;
        let mut table = self.for_each_record(&mut |record| {
            let time = record.call_time();
            times.get_or_insert_with(|| record.layout.time_parser()).observe(&time);
            // Times with and without a zone differ in length.
            samples.entry(time.len().min(MAX_ID_BYTES)).or_insert(time);
        })?;
        let mut times = times.unwrap_or_default();
        if table.layout.default_country == 1 && times.prefer_month_first() {
            table.warnings.push(reason!("month_first").message("dates are read with the month first, as in the US"));
        }
        if samples.values().any(|time| times.instant(time) == Err(LineError::TimeZoneMissing)) {
            return Err(Error::File(LineError::TimeZoneMissing.diagnostic()));
        }
        Ok((
            RowReader { times, defaults, now_ms: dnc_clock::now_ms(), inbound: table.inbound, ..RowReader::default() },
            table,
        ))
    }

    fn for_each_record(&mut self, on_record: &mut dyn FnMut(Record)) -> Result<ReadAs, Error> {
        let UploadedFile { name, content, read_options } = &mut self.file;
        let mut on_record = |record| {
            on_record(record);
            Ok(())
        };
        match dnc_files::records(name, content, read_options, &mut on_record) {
            Ok(mut tables) => Ok(tables.remove(0)),
            Err(ListFileError::Read { file, source }) => {
                Err(Error::File(reason!("file_unreadable", file).message(format!("cannot read {file}: {source}"))))
            }
            Err(error) => Err(Error::File(error.diagnostic())),
        }
    }
}

impl RowReader {
    fn parse(&mut self, record: &Record) -> Result<MadeCall, Diagnostic> {
        let number = match (record.numbers.first(), record.error) {
            (Some(number), None) => number,
            (
                _,
                Some(
                    error @ (LineError::Columns | LineError::OpenQuote | LineError::CutOff | LineError::CarriageReturn),
                ),
            ) => return Err(error.diagnostic()),
            _ => return Err(reason!("invalid_number").message("the called number is missing or invalid")),
        };
        let (time, is_ambiguous) = self.times.instant(&record.call_time()).map_err(|error| error.diagnostic())?;
        let mut call =
            MadeCall { phone_number: number.to_string(), called_at: time.to_string(), ..self.defaults.clone() };
        for (column, cell) in record.values() {
            if !fields::set_field(&mut call, column.field, cell) {
                *self.truncated.entry(column.field).or_default() += 1;
            }
        }
        ReportedCall::parse(call.clone(), self.now_ms).map_err(|error| error.diagnostic())?;
        self.span = Some(self.span.map_or((time, time), |(first, last)| (first.min(time), last.max(time))));
        self.ambiguous_times += u64::from(is_ambiguous);
        Ok(call)
    }

    fn notes(&self) -> Vec<Diagnostic> {
        let counts = [
            (
                self.inbound,
                reason!("calls_skipped", count = self.inbound).message("inbound and internal calls skipped"),
            ),
            (
                self.ambiguous_times,
                reason!("ambiguous_times", count = self.ambiguous_times)
                    .message("times in the hour that repeats when clocks are set back, read as the first"),
            ),
        ];
        let truncated = self.truncated.iter().map(|(field, count)| {
            let field = field.name();
            (
                *count,
                reason!("values_shortened", count, field)
                    .message(format!("{field} values that are too long or not understood, so shortened or omitted")),
            )
        });
        let span = self.span.map(|(first, last)| {
            reason!("call_period", first = first.to_string(), last = last.to_string())
                .message(format!("the calls are from {first} to {last}"))
        });
        counts
            .into_iter()
            .chain(truncated)
            .filter(|(count, _)| *count > 0)
            .map(|(count, note)| note.reason().message(format!("{note}: {count}")))
            .chain(span)
            .collect()
    }
}
