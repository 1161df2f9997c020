//! Imports a dialer's call log, for the command line and for uploads. Valid rows are recorded, and the others are returned.
//! Importing a file again counts no call twice.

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

use super::Call;
use super::columns::{self, Columns};
use super::times::{BadTime, Times};
use super::verdict::Doubt;
use crate::Error;

/// Calls in a request. With all fields at their limits, that stays below gRPC's 4 MiB.
const BATCH: usize = 1_800;
/// How many invalid lines are named.
const NAMED: usize = 20;
/// The most distinct dates that are examined to infer the order of day and month.
const MAX_DATES: usize = 1_000;

/// A call log, and how to read it.
pub struct CallLog<R> {
    /// Its name, for messages.
    pub name: String,
    /// Its bytes, which are read twice.
    pub content: R,
    /// Its default country and limits.
    pub reading: Options,
    /// The time zone of local times; may be empty.
    pub time_zone: String,
    /// Columns that are read as a field of another name.
    pub mappings: Vec<ColumnMapping>,
    /// `FIELD=VALUE` for rows that have no value of their own.
    pub defaults: Vec<String>,
    /// Whether to read the file without recording it.
    pub dry_run: bool,
    /// The most bytes of rejected rows that are returned.
    pub max_reject_bytes: usize,
}

/// Turns rows into calls.
struct RowReader {
    columns: Columns,
    times: Times,
    reading: Options,
    usual: MadeCall,
    now_ms: u64,
    /// The times of the earliest and the latest valid call.
    span: Option<(Timestamp, Timestamp)>,
    inbound: u64,
    repeated_times: u64,
    /// By field, the count of cells that were not stored whole.
    unread: BTreeMap<&'static str, u64>,
}

impl<R: Read + Seek + Send + 'static> CallLog<R> {
    /// Reads the file, and passes its calls to `send` in batches.
    pub async fn import<E, F>(self, send: impl Fn(ReportCallsRequest) -> F) -> Result<UploadResult, E>
    where
        E: From<Error>,
        F: Future<Output = Result<ReportCallsResponse, E>>,
    {
        let (sender, mut batches) = mpsc::channel(1);
        let reading = tokio::task::spawn_blocking(move || self.read(&sender));
        let mut sum = ReportCallsResponse::default();
        while let Some(calls) = batches.recv().await {
            let response = send(ReportCallsRequest { calls }).await?;
            (sum.recorded, sum.listed) = (sum.recorded + response.recorded, sum.listed + response.listed);
            response
                .undetermined
                .into_iter()
                .for_each(|(cause, count)| *sum.undetermined.entry(cause).or_default() += count);
        }
        let mut result = reading.await.map_err(|why| Error::Audit(why.into()))??;
        result.applied = sum.recorded;
        result.diagnostics.extend((sum.listed > 0).then(|| {
            reason!("calls_to_listed_numbers", count = sum.listed)
                .message(format!("calls to a number that was LISTED at the time: {}", sum.listed))
        }));
        for (cause, count) in sum.undetermined {
            let why = Doubt::parse(&cause).map_or(cause.as_str(), |doubt| doubt.explanation());
            result.diagnostics.push(
                reason!("calls_undetermined", count, doubt = cause)
                    .message(format!("calls that cannot be determined, because {why}: {count}")),
            );
        }
        Ok(UploadResult { notes: dnc_diagnostic::messages(&result.diagnostics), ..result })
    }

    fn read(mut self, batches: &mpsc::Sender<Vec<MadeCall>>) -> Result<UploadResult, Error> {
        let (mut reader, notes) = self.layout()?;
        let mut result = UploadResult { diagnostics: notes, ..UploadResult::default() };
        let (mut rejects, mut batch, mut is_header) =
            (RejectTable::new(self.max_reject_bytes), Vec::new(), reader.columns.has_header);
        let dry_run = self.dry_run;
        let send = |batch: Vec<MadeCall>| _ = (!dry_run && !batch.is_empty()).then(|| batches.blocking_send(batch));
        self.rows(&mut |line, cells| {
            if std::mem::take(&mut is_header) || batches.is_closed() {
                return;
            }
            match cells.as_ref().map_err(Diagnose::diagnostic).and_then(|cells| reader.call(cells)) {
                Ok(call) => {
                    result.valid += u64::from(call.is_some());
                    batch.extend(call);
                }
                Err(error) => {
                    let (cells, names) = (cells.unwrap_or_default(), reader.columns.names.iter().enumerate());
                    let cells = names.map(|(at, name)| (name.as_str(), cells.get(at).map_or("", String::as_str)));
                    rejects.add(cells, &format!("line {line}: {error}"));
                    result.lines.extend((result.lines.len() < NAMED).then_some(UploadLine {
                        line,
                        error: error.to_string(),
                        diagnostic: Some(error),
                    }));
                }
            }
            if batch.len() == BATCH {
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

    /// The first pass: finds the columns, and how dates are written. A file that is damaged fails here, before anything is recorded.
    fn layout(&mut self) -> Result<(RowReader, Vec<Diagnostic>), Error> {
        let zone = Some(&self.time_zone).filter(|name| !name.is_empty());
        let zone: Option<TimeZone> = zone.map(|name| filter::time_zone("time_zone", name)).transpose()?;
        let mut usual = MadeCall::default();
        self.defaults.iter().try_for_each(|setting| columns::set_default(&mut usual, setting)).map_err(Error::File)?;
        let (mappings, mut columns, mut samples) = (self.mappings.clone(), None, BTreeMap::new());
        let mut notes = self.rows(&mut |_, cells| {
            let first = || cells.as_ref().map_err(Diagnose::diagnostic).and_then(|first| Columns::of(first, &mappings));
            if let (Ok(columns), Ok(cells)) = (columns.get_or_insert_with(first), &cells)
                && samples.len() < MAX_DATES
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
        let mut times = Times { dates: Dates::of(samples.values().map(String::as_bytes)), zone };
        let fails = |times: &Times, why| samples.values().any(|text| times.read(text) == Err(why));
        if self.reading.default_country == 1 && fails(&times, BadTime::DayOrMonth) && times.dates.prefer_month_first() {
            notes.push(reason!("month_first").message("dates are read with the month first, as in the US"));
        }
        if fails(&times, BadTime::NoZone) {
            return Err(Error::File(BadTime::NoZone.diagnostic()));
        }
        let (reading, now_ms, unread) = (self.reading.clone(), dnc_clock::now_ms(), BTreeMap::new());
        Ok((
            RowReader { columns, times, reading, usual, now_ms, span: None, inbound: 0, repeated_times: 0, unread },
            notes,
        ))
    }

    fn rows(&mut self, each: &mut dyn FnMut(u64, Cells)) -> Result<Vec<Diagnostic>, Error> {
        self.content.rewind().map_err(|_| {
            Error::File(reason!("file_unreadable").message("a call log is read twice, so it cannot be a pipe"))
        })?;
        table_with_local_times(&self.name, &mut self.content, &self.reading, each)
            .map(dnc_files::reading_notes)
            .map_err(|why| match why {
                ListFileError::Read { file, source } => {
                    Error::File(reason!("file_unreadable", file).message(format!("cannot read {file}: {source}")))
                }
                why => Error::File(why.diagnostic()),
            })
    }
}

impl RowReader {
    /// The call of a row; `None` for an inbound one.
    fn call(&mut self, cells: &[String]) -> Result<Option<MadeCall>, Diagnostic> {
        let direction = self.columns.cell("direction", cells).to_lowercase();
        if direction == "in" || ["inbound", "incoming", "internal"].iter().any(|word| direction.contains(word)) {
            self.inbound += 1;
            return Ok(None);
        }
        let number = phone_number(self.columns.cell("phone_number", cells), &self.reading);
        let number =
            number.ok_or_else(|| reason!("invalid_number").message("the called number is missing or invalid"))?;
        let (time, is_repeated) = self.times.read(&self.columns.time(cells)).map_err(|why| why.diagnostic())?;
        let mut call = MadeCall { phone_number: number.to_string(), called_at: time.to_string(), ..self.usual.clone() };
        let filled = self.columns.fields.iter().zip(cells).filter(|(_, cell)| !cell.is_empty());
        for (field, cell) in filled.filter_map(|(field, cell)| Some(((*field)?, cell))) {
            if !columns::set(&mut call, field, cell) {
                *self.unread.entry(field).or_default() += 1;
            }
        }
        Call::parse(call.clone(), self.now_ms).map_err(|why| why.diagnostic())?;
        self.span = Some(self.span.map_or((time, time), |(first, last)| (first.min(time), last.max(time))));
        self.repeated_times += u64::from(is_repeated);
        Ok(Some(call))
    }

    fn notes(&self) -> Vec<Diagnostic> {
        let counts = [
            (
                self.inbound,
                reason!("calls_skipped", count = self.inbound).message("inbound and internal calls skipped"),
            ),
            (
                self.repeated_times,
                reason!("ambiguous_times", count = self.repeated_times)
                    .message("times in the hour that repeats when clocks are set back, read as the first"),
            ),
        ];
        let unread = self.unread.iter().map(|(field, count)| {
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
            .chain(unread)
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| what.reason().message(format!("{what}: {count}")))
            .chain(span)
            .collect()
    }
}
