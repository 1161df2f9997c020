//! Parses and validates the filters of audit searches and exports.

use std::ops::RangeInclusive;

use dnc_clock::utc_date;
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::number::PhoneNumber;
use dnc_proof::entry::RecordKind;
use dnc_proto::v1;
use dnc_read::response::invalid_number;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;

use crate::archive::ScanScope;
use crate::convert::{self, millis};

const VERDICTS: [&str; 3] = ["CLEAR", "LISTED", "UNKNOWN"];

/// The conditions that a record must match. `None` matches any value.
#[derive(Clone, Debug)]
pub struct Filter {
    pub number: Option<u64>,
    /// In Unix milliseconds.
    pub times: RangeInclusive<u64>,
    pub call_id: Option<String>,
    pub verdict: Option<&'static str>,
    pub kind: Option<RecordKind>,
}

/// Parses the phone number in a request field.
pub fn parse_number(field: &'static str, text: &str) -> Result<u64, InvalidField> {
    PhoneNumber::parse(text)
        .map(PhoneNumber::to_u64)
        .map_err(|error| InvalidField::new(field, invalid_number(error).message))
}

/// Parses a date, which must be exactly YYYY-MM-DD.
pub fn parse_date(field: &'static str, text: &str) -> Result<Date, InvalidField> {
    let day = text.parse().ok().filter(|day: &Date| day.to_string() == text);
    day.ok_or_else(|| InvalidField::new(field, "must be a date in YYYY-MM-DD format"))
}

/// Parses an IANA time zone name.
pub fn parse_time_zone(field: &'static str, name: &str) -> Result<TimeZone, InvalidField> {
    TimeZone::get(name).map_err(|_| InvalidField::new(field, "must be a time zone such as America/Chicago or UTC"))
}

/// Parses two times or dates into a range of Unix milliseconds. An empty string leaves that end unbounded.
pub fn parse_time_range(from: &str, until: &str, zone: &TimeZone) -> Result<RangeInclusive<u64>, InvalidField> {
    let from = non_empty(from).map(|text| parse_span("from", text, zone)).transpose()?.map_or(0, |span| span.0);
    let until =
        non_empty(until).map(|text| parse_span("until", text, zone)).transpose()?.map_or(u64::MAX, |span| span.1);
    if until < from { Err(InvalidField::new("until", "must not be before `from`")) } else { Ok(from..=until) }
}

/// The first and the last millisecond of a time or a day.
fn parse_span(field: &'static str, text: &str, zone: &TimeZone) -> Result<(u64, u64), InvalidField> {
    let midnight = |day: Date| zone.to_timestamp(day.into()).map_or_else(|_| convert::midnight_ms(day), millis);
    match (text.parse::<Timestamp>(), parse_date(field, text)) {
        // A time in whole seconds means all of that second.
        (Ok(at), _) => Ok((millis(at), millis(at) + if text.contains(['.', ',']) { 0 } else { 999 })),
        (_, Ok(day)) => Ok((midnight(day), day.tomorrow().map_or(u64::MAX, midnight).saturating_sub(1))),
        _ => Err(InvalidField::new(
            field,
            "must be a date such as 2026-12-21, or a time such as 2026-12-21T14:30:00-05:00",
        )),
    }
}

fn non_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

// === impl Filter ===

impl Filter {
    /// Validates the filter of a request.
    pub fn from_proto(request: &v1::AuditFilter) -> Result<Filter, InvalidField> {
        InvalidField::check_len("call_id", &request.call_id, MAX_ID_BYTES)?;
        let times = parse_time_range(&request.from, &request.until, &TimeZone::UTC)?;
        let verdict = |text: &str| {
            let name = VERDICTS.into_iter().find(|name| *name == text || name.to_lowercase() == text);
            name.ok_or_else(|| InvalidField::new("verdict", "must be CLEAR, LISTED or UNKNOWN"))
        };
        let kind =
            |text: &str| text.parse::<RecordKind>().map_err(|error| InvalidField::new("kind", error.to_string()));
        Ok(Filter {
            number: non_empty(&request.phone_number).map(|text| parse_number("phone_number", text)).transpose()?,
            times,
            call_id: non_empty(&request.call_id).map(String::from),
            verdict: non_empty(&request.verdict).map(verdict).transpose()?,
            kind: non_empty(&request.kind).map(kind).transpose()?,
        })
    }

    /// Selects the blocks in an archive directory that can contain matching records.
    pub fn scope(&self, dir: &str) -> ScanScope {
        let last = millis(Timestamp::MAX);
        let days = utc_date((*self.times.start()).min(last))..=utc_date((*self.times.end()).min(last));
        let kind = self.kind.or(self.verdict.map(|_| RecordKind::Checks));
        ScanScope { number: self.number, ..ScanScope::new(dir, days, kind) }
    }
}
