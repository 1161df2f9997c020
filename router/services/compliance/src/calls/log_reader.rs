//! Turns the rows of a call log into calls, or into the records of rows that were rejected or skipped.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Seek};

use dnc_api::upload::UploadedFile;
use dnc_audit::convert::{midnight_ms, millis};
use dnc_clock::{DAY_MS, format_rfc3339};
use dnc_core::base::failure::MAX_ID_BYTES;
use dnc_core::base::ids::RequestId;
use dnc_core::number::PhoneNumber;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_files::{
    Field, FileDates, LineError, ListFileError, REJECT_COLUMNS, ReadAs, Record, SkipReason, TimeParser, plain_name,
};
use dnc_proto::v1::{CallLogProgress, DatedRequest, MadeCall, UnreadCallRow};
use jiff::Timestamp;

use super::replacement::CallSample;
use super::{MAX_AGE_MS, MAX_CLOCK_SKEW_MS, ReportedCall, RowKind, address, fields};
use crate::Error;

/// A call's line lets it fix a rejected row. Beyond the rows of a spreadsheet, that is not worth the space.
const MAX_STORED_LINE: u64 = 1 << 20;
/// A row without a time may be the first or the last call of its log.
const SPAN_MARGIN_MS: u64 = 3_600_000;
/// The most unknown dispositions that one import asks about.
const MAX_UNKNOWN: usize = 30;
const MAX_OWN_LINES: usize = 10_000;

#[derive(Default)]
pub struct RowReader {
    times: TimeParser,
    defaults: MadeCall,
    /// See [`super::details::DEFAULT_FIELDS`].
    pub default_fields: String,
    now_ms: u64,
    is_sheet: bool,
    /// Whether all times have 0 seconds, as after a spreadsheet has dropped them.
    has_whole_minutes: bool,
    pub rows: u64,
    /// The count of rows that say not to call again.
    pub requests: u64,
    /// The line and the time of the first row that has one.
    pub first_time: Option<(u64, Timestamp)>,
    /// The times of the earliest and the latest valid call.
    pub span: Option<(Timestamp, Timestamp)>,
    pub sample: CallSample,
    /// The sample of the import that this log replaces, without the calls that this log has too.
    pub unmatched: CallSample,
    unread_notes: u32,
    first_note: Option<Timestamp>,
    /// The first unknown dispositions, each with its first line.
    unknown_dispositions: Vec<(String, u64)>,
    /// The calling numbers of the outbound calls.
    own_lines: BTreeSet<PhoneNumber>,
    inbound: u64,
    ambiguous_times: u64,
    times_without_seconds: u64,
    unclear_addresses: u64,
    /// By field, the number of cells that were truncated or dropped.
    truncated: BTreeMap<Field, u64>,
}

pub fn for_each_record(
    file: &mut UploadedFile<impl Read + Seek>,
    on_record: &mut dyn FnMut(Record),
) -> Result<ReadAs, Error> {
    let UploadedFile { name, content, read_options } = file;
    read_options.returns_skipped_calls = true;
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

/// Where a row first appeared.
pub struct RowOrigin {
    /// Empty unless the row is from a reject file that names its import.
    pub import: String,
    pub line: u32,
}

impl RowOrigin {
    pub fn of(record: &Record) -> Self {
        let added = record.named_cells().skip(record.cells.len().saturating_sub(REJECT_COLUMNS.len()));
        let [import, line, reason] =
            REJECT_COLUMNS.map(|name| added.clone().find(|(column, _)| *column == name).map_or("", |(_, cell)| cell));
        // The reject files of release 0.4 and earlier have the line only in their reason.
        let line = line.parse().ok().or_else(|| reason.strip_prefix("line ")?.split(':').next()?.parse().ok());
        let import = line.and_then(|_| import.parse::<RequestId>().ok());
        Self { import: import.map(|id| id.to_string()).unwrap_or_default(), line: line.unwrap_or(record.line as u32) }
    }
}

/// A row's cells, without those that a reject file adds.
pub fn own_cells(record: &Record) -> impl Iterator<Item = (&str, &str)> + Clone {
    record.named_cells().filter(|(name, _)| !REJECT_COLUMNS.contains(name))
}

/// The same for a row and its copy in a reject file. It has only 16 bits, so that it reveals no phone number.
fn checksum(record: &Record) -> u32 {
    let text = Vec::from_iter(own_cells(record).flat_map(|(_, cell)| cell.bytes()).filter(u8::is_ascii_alphanumeric));
    u32::from(xxhash_rust::xxh3::xxh3_64(&text) as u16)
}

/// Whether a disposition may be one of a dialer's fixed values, and not a note or a phone number.
fn is_code(text: &str) -> bool {
    text.len() <= 48 && text.bytes().filter(u8::is_ascii_digit).count() <= 4
}

impl RowReader {
    /// The first pass: infers the format of the times. A corrupt file fails here, before anything is recorded.
    pub fn scan(file: &mut UploadedFile<impl Read + Seek>, settings: &[String]) -> Result<(RowReader, ReadAs), Error> {
        let (mut defaults, mut dates, mut samples) = (MadeCall::default(), FileDates::default(), BTreeMap::new());
        let set = settings.iter().map(|setting| fields::set_default(&mut defaults, setting).map(|field| field.name()));
        let default_fields = Vec::from_iter(set.collect::<Result<BTreeSet<_>, _>>().map_err(Error::File)?).join(", ");
        let (mut has_seconds, mut minutes, mut rows, mut requests) = (false, BTreeSet::new(), 0, 0);
        let mut own_lines = BTreeSet::new();
        let mut table = for_each_record(file, &mut |record| {
            let time = record.call_time();
            rows += 1;
            if record.skipped.is_none() && own_lines.len() < MAX_OWN_LINES {
                own_lines.extend(PhoneNumber::parse(record.get(Field::CallingNumber)));
            }
            requests += u64::from(!record.remarks.stop_columns.is_empty());
            dates.observe(&record);
            if let Some(seconds) =
                time.find(':').and_then(|colon| time.get(colon + 3..)?.strip_prefix(':')).filter(|_| !has_seconds)
            {
                has_seconds = !seconds.starts_with("00") || seconds.starts_with("00.");
                minutes.extend((minutes.len() < 3).then(|| time.clone()));
            }
            // Times with and without a zone differ in length.
            samples.entry(time.len().min(MAX_ID_BYTES)).or_insert((record.line, time));
        })?;
        let (times, warning) = dates.settle(&table.layout);
        table.warnings.extend(warning);
        if samples.values().any(|(_, time)| times.instant(time) == Err(LineError::TimeZoneMissing)) {
            return Err(Error::File(LineError::TimeZoneMissing.diagnostic()));
        }
        let first = samples.values().filter_map(|(line, time)| Some((line, times.instant(time).ok()?.0))).min();
        let reader = RowReader {
            first_time: first.map(|(line, time)| (*line, time)),
            has_whole_minutes: !has_seconds && minutes.len() >= if table.is_sheet { 1 } else { 3 },
            is_sheet: table.is_sheet,
            inbound: table.inbound,
            now_ms: dnc_clock::now_ms(),
            times,
            defaults,
            default_fields,
            rows,
            requests,
            own_lines,
            ..RowReader::default()
        };
        Ok((reader, table))
    }

    fn instant(&self, text: &str) -> Result<(Timestamp, bool), LineError> {
        // A workbook stores a bare date as its midnight.
        if self.is_sheet && text.ends_with("T00:00:00") {
            Err(LineError::TimeOfDayMissing)
        } else {
            self.times.instant(text)
        }
    }

    /// Why a row is skipped. A request that names nobody is rejected instead, so that the report counts it.
    pub fn skipped_as(record: &Record) -> Option<RowKind> {
        match record.skipped? {
            SkipReason::Filtered => Some(RowKind::Filtered),
            SkipReason::Inbound if !record.remarks.stop_columns.is_empty() && record.likely_number().is_none() => None,
            SkipReason::Inbound => Some(RowKind::Inbound),
        }
    }

    /// Returns the call of a row that is not skipped, and its origin. A line that is not to be stored is 0.
    pub fn parse(&mut self, record: &Record) -> Result<(MadeCall, RowOrigin), Diagnostic> {
        let number = match (record.numbers.first(), record.error) {
            _ if record.skipped.is_some() => {
                // Reference: An inbound call asks not to be called, but the caller's number is missing or invalid.
                return Err(reason!("request_without_number").message(
                    "this inbound call asks not to be called, but the caller's number is missing or invalid",
                ));
            }
            (Some(number), None) => number,
            (
                _,
                Some(
                    error @ (LineError::Columns
                    | LineError::OpenQuote
                    | LineError::CutOff
                    | LineError::CarriageReturn
                    | LineError::DirectionConflict
                    | LineError::NotCall),
                ),
            ) => return Err(error.diagnostic()),
            _ => return Err(reason!("invalid_number").message("the called number is missing or invalid")),
        };
        let text = record.call_time();
        let (time, is_ambiguous) = self.instant(&text).map_err(|error| error.diagnostic())?;
        let lacks_seconds =
            millis(time).is_multiple_of(60_000) && (self.has_whole_minutes || !self.times.has_seconds(&text));
        let called_at = if lacks_seconds { time.strftime("%FT%RZ").to_string() } else { time.to_string() };
        let mut call = MadeCall { phone_number: number.to_string(), called_at, ..self.defaults.clone() };
        self.unclear_addresses += u64::from(!address::set_address(&mut call, record, *number, time));
        (call.other_text, call.not_dialed) = (record.other_text(), record.is_not_dialed());
        for (column, cell) in record.values().filter(|(column, _)| !column.field.is_address()) {
            if !fields::set_field(&mut call, column.field, cell) {
                *self.truncated.entry(column.field).or_default() += 1;
            }
        }
        fields::apply_automation(&mut call, record.remarks.automation);
        // Notes stay out of the audit log, so only their meaning is kept.
        let meanings = [
            (
                "wrong number",
                record.remarks.wrong_number_column.filter(|_| !dnc_files::is_wrong_number(&call.disposition)),
            ),
            ("do not call", self.stop_column(record).filter(|_| !dnc_files::is_stop_disposition(&call.disposition))),
        ];
        for (meaning, column) in meanings.into_iter().filter_map(|(meaning, column)| Some((meaning, column?))) {
            let text = format!("{meaning}, read from the column {}; {}", record.layout.label(column), call.disposition);
            fields::set_field(&mut call, Field::Disposition, text.trim_end_matches("; "));
        }
        ReportedCall::parse(call.clone(), self.now_ms).map_err(|error| error.diagnostic())?;
        self.span = Some(self.span.map_or((time, time), |(first, last)| (first.min(time), last.max(time))));
        self.sample.add(*number, time);
        self.unmatched.remove(*number, time);
        self.ambiguous_times += u64::from(is_ambiguous);
        self.times_without_seconds += u64::from(lacks_seconds);
        let origin = RowOrigin::of(record);
        let line = if lacks_seconds || record.line <= MAX_STORED_LINE { origin.line } else { 0 };
        Ok((call, RowOrigin { line, ..origin }))
    }

    /// A column without a date that says not to call again. Its request counts as made during the call.
    fn stop_column(&self, record: &Record) -> Option<usize> {
        record.remarks.stop_columns.iter().copied().find(|&index| self.times.earliest(&record.cells[index]).is_err())
    }

    /// The numbers that a skipped or rejected row is about, the likeliest first. On an inbound call, a column such as
    /// `Phone` has the customer for some dialers and the company for others. So a request counts for both ends of the call,
    /// except one that the log shows to be the company's.
    fn parties(&self, record: &Record) -> Vec<PhoneNumber> {
        let is_request = record.skipped == Some(SkipReason::Inbound) && !record.remarks.stop_columns.is_empty();
        let caller = PhoneNumber::parse(record.get(Field::CallingNumber)).ok().filter(|_| is_request);
        let both = dnc_diagnostic::distinct(record.likely_number().into_iter().chain(caller));
        let others = Vec::from_iter(both.iter().copied().filter(|number| !self.own_lines.contains(number)));
        if others.is_empty() { both } else { others }
    }

    /// The requests that the row's call or unread row does not carry.
    pub fn dated_requests(&self, record: &Record) -> Vec<DatedRequest> {
        if record.remarks.stop_columns.is_empty() {
            return Vec::new();
        }
        let (parties, date) = (self.parties(record), self.request_date(record));
        let in_call = self.stop_column(record).and_then(|_| self.times.earliest(&record.call_time()).ok());
        let request = |(index, number): (usize, &PhoneNumber)| {
            let requested = date.or(in_call.filter(|_| index > 0))?;
            Some(DatedRequest { phone_number: number.to_string(), requested_at: requested.to_string() })
        };
        parties.iter().enumerate().filter_map(request).collect()
    }

    /// The earliest request in columns such as `Opt Out Date`. The bare date of the call itself may be before the call,
    /// unless the call's disposition has the request too.
    fn request_date(&self, record: &Record) -> Option<Timestamp> {
        let is_in_call = |cell: &str| {
            self.instant(cell).is_err()
                && self.times.day(cell) == self.times.day(&record.call_time())
                && dnc_files::is_stop_disposition(record.get(Field::Disposition))
        };
        let cells = record.remarks.stop_columns.iter().map(|&index| &record.cells[index]);
        cells.filter(|cell| !is_in_call(cell)).filter_map(|cell| self.times.earliest(cell).ok()).min()
    }

    pub fn count_note(&mut self, record: &Record) {
        let unknown = record.remarks.unknown_disposition.map(|index| record.cells[index].trim());
        if let Some(value) = unknown.filter(|value| is_code(value) && self.unknown_dispositions.len() < MAX_UNKNOWN)
            && self.unknown_dispositions.iter().all(|(known, _)| plain_name(known) != plain_name(value))
        {
            self.unknown_dispositions.push((value.into(), record.line));
        }
        // A skipped row has no disposition to keep a wrong number in.
        if record.remarks.has_unread_note || (record.skipped.is_some() && record.remarks.wrong_number_column.is_some())
        {
            let time = self.times.earliest(&record.call_time()).unwrap_or_default();
            self.first_note = Some(self.first_note.map_or(time, |first| first.min(time)));
            self.unread_notes = self.unread_notes.saturating_add(1);
        }
    }

    /// Describes the log after its last row.
    pub fn progress(&self) -> CallLogProgress {
        let first_note_at = self.first_note.map(|time| time.to_string()).unwrap_or_default();
        CallLogProgress {
            finished: true,
            unread_notes: self.unread_notes,
            first_note_at,
            marks_notes: true,
            ..Default::default()
        }
    }

    /// Its times are empty if not even its date can be read.
    pub fn unread_row(&self, record: &Record, kind: RowKind, reason: &str) -> UnreadCallRow {
        let (text, call_id) = (record.call_time(), record.get(Field::CallId));
        let day = || {
            [&text, text.split([' ', 'T']).next()?, record.get(Field::Date)]
                .into_iter()
                .find_map(|text| self.times.day(text).ok())
        };
        // A local day ends up to 12 hours after the same day in UTC.
        let times = self
            .instant(&text)
            .ok()
            .map(|(time, _)| [millis(time); 2])
            .or_else(|| day().map(midnight_ms).map(|ms| [ms, ms + DAY_MS * 3 / 2]));
        // Dialers write a zero time for a call that was not answered.
        let oldest_ms = if kind == RowKind::Rejected { self.now_ms - MAX_AGE_MS } else { 2 * DAY_MS };
        let times =
            times.filter(|times| times[0] >= oldest_ms).and_then(|times| match times[0].saturating_sub(self.now_ms) {
                ..=MAX_CLOCK_SKEW_MS => Some(times),
                // The time zone is probably wrong.
                ahead_ms => (ahead_ms < DAY_MS).then(|| [times[0] - DAY_MS, times[0]]),
            });
        let [earliest, latest] = times.map(|times| times.map(format_rfc3339)).unwrap_or_default();
        let RowOrigin { import, line } = RowOrigin::of(record);
        UnreadCallRow {
            kind: kind.as_str().into(),
            line,
            rejected_import: import,
            phone_number: self.parties(record).first().map(PhoneNumber::to_string).unwrap_or_default(),
            call_id: call_id[..call_id.floor_char_boundary(MAX_ID_BYTES)].into(),
            earliest,
            latest,
            reason: reason.into(),
            checksum: checksum(record),
            do_not_call: self.stop_column(record).is_some(),
        }
    }

    /// Gives a row without a date the days of the log's calls, or all days if those are not known.
    pub fn with_any_time(&self, row: UnreadCallRow, is_log_complete: bool) -> UnreadCallRow {
        let days = self
            .span
            .filter(|_| is_log_complete)
            .map(|(first, last)| [millis(first) - SPAN_MARGIN_MS, millis(last) + SPAN_MARGIN_MS]);
        let [first, last] = days.unwrap_or([self.now_ms - MAX_AGE_MS, self.now_ms]).map(|ms| ms / DAY_MS * DAY_MS);
        UnreadCallRow { earliest: format_rfc3339(first), latest: format_rfc3339(last + DAY_MS - 1), ..row }
    }

    pub fn notes(&self) -> Vec<Diagnostic> {
        let counts = [
            (
                self.unclear_addresses,
                // Reference: The location of some calls is unreadable or differs between columns, so their calling
                // hours are not known.
                reason!("call_addresses_unclear", count = self.unclear_addresses).warning(
                    "calls whose location is not understood, or differs between columns, so that their calling hours are not known",
                ),
            ),
            (
                self.unread_notes.into(),
                // Reference: Some rows have a note or an unknown result, which a person must read for requests not to
                // be called.
                reason!("call_notes_unread", count = self.unread_notes).warning(
                    "rows with a note or an unknown result, which a person must read for requests not to be called, before a report can show the internal DNC list as honored",
                ),
            ),
            (
                self.inbound,
                // Reference: Inbound and internal calls were skipped.
                reason!("calls_skipped", count = self.inbound).info("inbound and internal calls skipped"),
            ),
            (
                self.ambiguous_times,
                // Reference: Some times are in the hour that repeats when clocks are set back, and are read as the
                // first one.
                reason!("ambiguous_times", count = self.ambiguous_times)
                    .info("times in the hour that repeats when clocks are set back, read as the first"),
            ),
            (
                self.times_without_seconds,
                // Reference: Some times have no seconds, so their order with a check or opt-out in the same minute is
                // not known.
                reason!("times_without_seconds", count = self.times_without_seconds).info(
                    "times without seconds, whose order with a check or opt-out in the same minute is not known",
                ),
            ),
        ];
        let truncated = self.truncated.iter().map(|(field, count)| {
            let problem = match field {
                Field::Technology => "not manual, autodialer, prerecorded or ai_voice, so that it counts as unknown",
                Field::Purpose => "neither marketing nor informational, so that it counts as unknown",
                Field::Channel => "neither voice nor text, so that it counts as unknown",
                _ => "too long or not understood, so shortened or omitted",
            };
            let field = field.name();
            // Reference: Some values were too long or not understood, so they are shortened, omitted or treated as
            // unknown.
            (*count, reason!("values_shortened", count, field).info(format!("{field} values that are {problem}")))
        });
        let span = self.span.map(|(first, last)| {
            // Reference: This note gives the period from the first call in the log to the last.
            reason!("call_period", first = first.to_string(), last = last.to_string())
                .info(format!("the calls are from {first} to {last}"))
        });
        let unknown = (!self.unknown_dispositions.is_empty()).then(|| {
            let values = Vec::from_iter(self.unknown_dispositions.iter().map(|(value, _)| value));
            let lines = self.unknown_dispositions.iter().map(|(value, line)| format!("{value:?} (line {line})"));
            // Reference: Some dispositions are not known; say once what each one means.
            reason!("dispositions_unknown", values).warning(format!(
                "do these dispositions mean that the person asked not to be called? {}",
                Vec::from_iter(lines).join(", ")
            ))
        });
        counts
            .into_iter()
            .chain(truncated)
            .filter(|(count, _)| *count > 0)
            .map(|(count, note)| Diagnostic { message: format!("{note}: {count}"), ..note })
            .chain(unknown)
            .chain(span)
            .collect()
    }
}
