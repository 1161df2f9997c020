//! Which records somebody asks for.

use std::ops::RangeInclusive;

use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::number::PhoneNumber;
use dnc_proof::entry::Kind;
use dnc_proto::v1;
use dnc_read::answer::invalid_number;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;

use crate::archive::Scope;
use crate::words::{self, day, millis};

const VERDICTS: [&str; 3] = ["CLEAR", "LISTED", "UNKNOWN"];

/// Which records.
#[derive(Clone, Debug)]
pub struct Filter {
    pub number: Option<u64>,
    /// Milliseconds since 1970.
    pub times: RangeInclusive<u64>,
    pub call_id: Option<String>,
    pub verdict: Option<&'static str>,
    pub kind: Option<Kind>,
}

/// A phone number in a field.
pub fn number(field: &'static str, text: &str) -> Result<u64, Invalid> {
    PhoneNumber::parse(text).map(PhoneNumber::to_u64).map_err(|why| Invalid::new(field, invalid_number(why).message))
}

/// A day in a field, as YYYY-MM-DD and in no other form.
pub fn date(field: &'static str, text: &str) -> Result<Date, Invalid> {
    let day = text.parse().ok().filter(|day: &Date| day.to_string() == text);
    day.ok_or_else(|| Invalid::new(field, "must be a date in YYYY-MM-DD format"))
}

/// A time zone in a field, by its IANA name.
pub fn time_zone(field: &'static str, name: &str) -> Result<TimeZone, Invalid> {
    TimeZone::get(name).map_err(|_| Invalid::new(field, "must be a time zone such as America/Chicago or UTC"))
}

/// The milliseconds from one time or day to another. Either may be empty.
pub fn times(from: &str, until: &str, zone: &TimeZone) -> Result<RangeInclusive<u64>, Invalid> {
    let from = given(from).map(|text| span("from", text, zone)).transpose()?.map_or(0, |span| span.0);
    let until = given(until).map(|text| span("until", text, zone)).transpose()?.map_or(u64::MAX, |span| span.1);
    if until < from { Err(Invalid::new("until", "must not be before `from`")) } else { Ok(from..=until) }
}

/// The first and the last millisecond of a time or a day.
fn span(field: &'static str, text: &str, zone: &TimeZone) -> Result<(u64, u64), Invalid> {
    let midnight = |day: Date| zone.to_timestamp(day.into()).map_or_else(|_| words::midnight(day), millis);
    match (text.parse::<Timestamp>(), date(field, text)) {
        // A time in whole seconds means all of that second.
        (Ok(at), _) => Ok((millis(at), millis(at) + if text.contains(['.', ',']) { 0 } else { 999 })),
        (_, Ok(day)) => Ok((midnight(day), day.tomorrow().map_or(u64::MAX, midnight).saturating_sub(1))),
        _ => Err(Invalid::new(field, "must be a date such as 2026-12-21, or a time such as 2026-12-21T14:30:00-05:00")),
    }
}

fn given(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

// === impl Filter ===

impl Filter {
    /// Reads a request.
    pub fn read(asked: &v1::AuditFilter) -> Result<Filter, Invalid> {
        Invalid::limit("call_id", &asked.call_id, MAX_ID_BYTES)?;
        let times = times(&asked.from, &asked.until, &TimeZone::UTC)?;
        let verdict = |text: &str| {
            let known = VERDICTS.into_iter().find(|known| *known == text || known.to_lowercase() == text);
            known.ok_or_else(|| Invalid::new("verdict", "must be CLEAR, LISTED or UNKNOWN"))
        };
        let kind = |text: &str| text.parse::<Kind>().map_err(|why| Invalid::new("kind", why.to_string()));
        Ok(Filter {
            number: given(&asked.phone_number).map(|text| number("phone_number", text)).transpose()?,
            times,
            call_id: given(&asked.call_id).map(String::from),
            verdict: given(&asked.verdict).map(verdict).transpose()?,
            kind: given(&asked.kind).map(kind).transpose()?,
        })
    }

    /// The blocks of a folder that can hold such records.
    pub fn scope(&self, folder: &str) -> Scope {
        let last = millis(Timestamp::MAX);
        let days = day((*self.times.start()).min(last))..=day((*self.times.end()).min(last));
        let kind = self.kind.or(self.verdict.map(|_| Kind::Checks));
        Scope { number: self.number, ..Scope::days(folder, days, kind) }
    }
}
