//! Imports a dialer's call log, for the command line and for uploads. Valid rows are recorded, and invalid ones are
//! returned. Importing a file again does not count any call twice.

use std::collections::BTreeMap;
use std::io::{Read, Seek};

use dnc_audit::filter;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_files::{
    Cells, ColumnMapping, Dates, ListFileError, Options, RejectTable, phone_number, table_with_local_times,
};
use dnc_proto::v1::{MadeCall, ReportCallsRequest, ReportCallsResponse, UploadColumn, UploadLine, UploadResult};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use tokio::sync::mpsc;

use super::ReportedCall;
use super::columns::{self, Columns};
use super::times::{CallTimeError, TimeParser};
use super::verdict::UndeterminedCause;
use crate::Error;

/// Calls per request. Even with all fields at their limits, a request stays below gRPC's 4 MiB.
const BATCH_SIZE: usize = 1_800;
/// Limits the invalid lines that the result lists individually.
const MAX_LISTED_ERRORS: usize = 20;
/// Limits the distinct dates that are sampled to infer the order of day and month.
const MAX_DATE_SAMPLES: usize = 1_000;

/// A call log, and how to read it.
pub struct CallLog<R> {
    /// The file name, for messages.
    pub name: String,
    /// The file's contents, which are read twice.
    pub content: R,
    /// The default country and the parser's limits.
    pub read_options: Options,
    /// The time zone of local times; may be empty.
    pub time_zone: String,
    /// Explicit assignments of columns to fields.
    pub mappings: Vec<ColumnMapping>,
    /// `FIELD=VALUE` for rows that have no value of their own.
    pub defaults: Vec<String>,
    /// Whether to read the file without recording it.
    pub dry_run: bool,
    /// The size limit for the rejected rows in the result.
    pub max_reject_bytes: usize,
}

/// Turns rows into calls.
struct RowReader {
    columns: Columns,
    times: TimeParser,
    read_options: Options,
    defaults: MadeCall,
    now_ms: u64,
    /// The times of the earliest and the latest valid call.
    span: Option<(Timestamp, Timestamp)>,
    inbound: u64,
    ambiguous_times: u64,
    /// By field, the number of cells that were truncated or dropped.
    truncated: BTreeMap<&'static str, u64>,
}

impl<R: Read + Seek + Send + 'static> CallLog<R> {
    /// Reads the file, and passes its calls to `send` in batches.
    pub async fn import<E, F>(self, send: impl Fn(ReportCallsRequest) -> F) -> Result<UploadResult, E>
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
        let mut result = reader.await.map_err(|error| Error::Audit(error.into()))??;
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
        Ok(UploadResult { notes: dnc_diagnostic::messages(&result.diagnostics), ..result })
    }

    fn read(mut self, batches: &mpsc::Sender<Vec<MadeCall>>) -> Result<UploadResult, Error> {
        let (mut reader, notes) = self.detect_layout()?;
        let mut result = UploadResult { diagnostics: notes, ..UploadResult::default() };
        let (mut rejects, mut batch, mut is_header) =
            (RejectTable::new(self.max_reject_bytes), Vec::new(), reader.columns.has_header);
        let dry_run = self.dry_run;
        let send = |batch: Vec<MadeCall>| _ = (!dry_run && !batch.is_empty()).then(|| batches.blocking_send(batch));
        self.for_each_row(&mut |line, cells| {
            if std::mem::take(&mut is_header) || batches.is_closed() {
                return;
            }
            match cells.as_ref().map_err(Diagnose::diagnostic).and_then(|cells| reader.parse_row(cells)) {
                Ok(call) => {
                    result.valid += u64::from(call.is_some());
                    batch.extend(call);
                }
                Err(error) => {
                    let (cells, names) = (cells.unwrap_or_default(), reader.columns.names.iter().enumerate());
                    let cells = names.map(|(index, name)| (name.as_str(), cells.get(index).map_or("", String::as_str)));
                    rejects.add(cells, &format!("line {line}: {error}"));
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
        let column = |(name, field): (String, Option<&str>)| UploadColumn {
            name,
            meaning: field.filter(|field| *field != "ignore").unwrap_or("not used").into(),
        };
        Ok(UploadResult {
            columns: reader.columns.names.into_iter().zip(reader.columns.fields).map(column).collect(),
            rejected: rejects.rows,
            rejects: String::from_utf8_lossy(&rejects.take()).into_owned(),
            ..result
        })
    }

    /// The first pass: detects the columns and the date format. A corrupt file fails here, before anything is recorded.
    fn detect_layout(&mut self) -> Result<(RowReader, Vec<Diagnostic>), Error> {
        let zone = Some(&self.time_zone).filter(|name| !name.is_empty());
        let zone: Option<TimeZone> = zone.map(|name| filter::parse_time_zone("time_zone", name)).transpose()?;
        let mut defaults = MadeCall::default();
        self.defaults
            .iter()
            .try_for_each(|setting| columns::set_default(&mut defaults, setting))
            .map_err(Error::File)?;
        let (mappings, mut columns, mut samples) = (self.mappings.clone(), None, BTreeMap::new());
        let mut notes = self.for_each_row(&mut |_, cells| {
            let first =
                || cells.as_ref().map_err(Diagnose::diagnostic).and_then(|first| Columns::detect(first, &mappings));
            if let (Ok(columns), Ok(cells)) = (columns.get_or_insert_with(first), &cells)
                && samples.len() < MAX_DATE_SAMPLES
            {
                let time = columns.time(cells);
                let date = time
                    .split_once(':')
                    .map(|(date, _)| date.trim_end_matches(|c: char| c.is_ascii_digit()).to_owned());
                samples.entry(date).or_insert(time);
            }
        })?;
        let columns =
            columns.unwrap_or_else(|| Err(reason!("file_empty").message("the file is empty"))).map_err(Error::File)?;
        let mut times = TimeParser { dates: Dates::of(samples.values().map(String::as_bytes)), zone };
        let fails_with = |times: &TimeParser, error| samples.values().any(|text| times.parse(text) == Err(error));
        if self.read_options.default_country == 1
            && fails_with(&times, CallTimeError::AmbiguousDate)
            && times.dates.prefer_month_first()
        {
            notes.push(reason!("month_first").message("dates are read with the month first, as in the US"));
        }
        if fails_with(&times, CallTimeError::NoZone) {
            return Err(Error::File(CallTimeError::NoZone.diagnostic()));
        }
        let (read_options, now_ms, truncated) = (self.read_options.clone(), dnc_clock::now_ms(), BTreeMap::new());
        Ok((
            RowReader {
                columns,
                times,
                read_options,
                defaults,
                now_ms,
                span: None,
                inbound: 0,
                ambiguous_times: 0,
                truncated,
            },
            notes,
        ))
    }

    fn for_each_row(&mut self, on_row: &mut dyn FnMut(u64, Cells)) -> Result<Vec<Diagnostic>, Error> {
        self.content.rewind().map_err(|_| {
            Error::File(reason!("file_unreadable").message("a call log is read twice, so it cannot be a pipe"))
        })?;
        table_with_local_times(&self.name, &mut self.content, &self.read_options, on_row)
            .map(dnc_files::reading_notes)
            .map_err(|error| match error {
                ListFileError::Read { file, source } => {
                    Error::File(reason!("file_unreadable", file).message(format!("cannot read {file}: {source}")))
                }
                error => Error::File(error.diagnostic()),
            })
    }
}

impl RowReader {
    /// Converts a row to a call. Returns `None` for an inbound or internal call.
    fn parse_row(&mut self, cells: &[String]) -> Result<Option<MadeCall>, Diagnostic> {
        let direction = self.columns.cell("direction", cells).to_lowercase();
        if direction == "in" || ["inbound", "incoming", "internal"].iter().any(|word| direction.contains(word)) {
            self.inbound += 1;
            return Ok(None);
        }
        let number = phone_number(self.columns.cell("phone_number", cells), &self.read_options);
        let number =
            number.ok_or_else(|| reason!("invalid_number").message("the called number is missing or invalid"))?;
        let (time, is_ambiguous) = self.times.parse(&self.columns.time(cells)).map_err(|error| error.diagnostic())?;
        let mut call =
            MadeCall { phone_number: number.to_string(), called_at: time.to_string(), ..self.defaults.clone() };
        let filled = self.columns.fields.iter().zip(cells).filter(|(_, cell)| !cell.is_empty());
        for (field, cell) in filled.filter_map(|(field, cell)| Some(((*field)?, cell))) {
            if !columns::set_field(&mut call, field, cell) {
                *self.truncated.entry(field).or_default() += 1;
            }
        }
        ReportedCall::parse(call.clone(), self.now_ms).map_err(|error| error.diagnostic())?;
        self.span = Some(self.span.map_or((time, time), |(first, last)| (first.min(time), last.max(time))));
        self.ambiguous_times += u64::from(is_ambiguous);
        Ok(Some(call))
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
