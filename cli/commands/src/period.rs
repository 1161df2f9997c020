//! Durations, and the values of `--from` and `--until`: a date, a time, or how long ago.

use std::convert::Infallible;
use std::str::FromStr;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};

/// A day of a period that consists of whole days.
#[derive(Clone, Copy)]
pub enum Day {
    Date(Date),
    Containing(Timestamp),
}

impl FromStr for Day {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // `1m` is a minute, although it looks like a month.
        let ago = || time_before(dnc_clock::timestamp(), text).filter(|_| !text.ends_with('m')).map(Self::Containing);
        text.parse()
            .map(Self::Date)
            .ok()
            .or_else(ago)
            .ok_or("expected a date as YYYY-MM-DD, or how long ago, such as 7d")
    }
}

impl Day {
    pub fn in_zone(self, zone: &TimeZone) -> Date {
        match self {
            Self::Date(date) => date,
            Self::Containing(time) => zone.to_datetime(time).date(),
        }
    }
}

/// Parses a duration such as `90d` into seconds.
pub fn parse_duration(text: &str) -> Result<u64, &'static str> {
    duration(text)
        .and_then(|found| found.as_secs().try_into().ok())
        .ok_or("expected a duration, such as 90d, 12h or 30m")
}

/// For requests that take dates and times. The router rejects any other text.
pub fn parse_time_or_age(text: &str) -> Result<String, Infallible> {
    Ok(time_before(dnc_clock::timestamp(), text).map_or_else(|| text.into(), |time| time.to_string()))
}

/// For requests that take only times. A date starts at midnight UTC.
pub fn start_time(text: String) -> String {
    to_time(text, "00:00:00")
}

pub fn end_time(text: String) -> String {
    to_time(text, "23:59:59.999")
}

fn to_time(text: String, time_of_day: &str) -> String {
    // `Date` would also parse the start of a time.
    match Date::strptime("%F", &text) {
        Ok(date) => format!("{date}T{time_of_day}Z"),
        Err(_) => time_before(dnc_clock::timestamp(), &text).map_or(text, |time| time.to_string()),
    }
}

fn time_before(now: Timestamp, age: &str) -> Option<Timestamp> {
    now.checked_sub(duration(age)?.abs()).ok()
}

fn duration(text: &str) -> Option<SignedDuration> {
    text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_durations_in_days_and_hours() {
        assert_eq!(["90d", "12h", "0s"].map(parse_duration), [Ok(7_776_000), Ok(43_200), Ok(0)]);
        assert!(parse_duration("soon").is_err() && parse_duration("-1h").is_err());
    }

    #[test]
    fn a_day_is_a_date_or_an_age_in_the_time_zone_of_its_period() {
        let chicago = TimeZone::get("America/Chicago").unwrap();
        let date = |day: Day| day.in_zone(&chicago).to_string();
        assert_eq!(date("2026-12-21".parse().unwrap()), "2026-12-21");
        assert_eq!(date(Day::Containing("2026-12-21T03:00:00Z".parse().unwrap())), "2026-12-20");
        assert!(matches!("7d".parse(), Ok(Day::Containing(_))) && "1m".parse::<Day>().is_err());
    }

    #[test]
    fn a_date_covers_its_day_and_an_age_counts_back() {
        assert_eq!(start_time("2026-12-21".into()), "2026-12-21T00:00:00Z");
        assert_eq!(end_time("2026-12-21".into()), "2026-12-21T23:59:59.999Z");
        for text in ["", "2026-12-21T14:30:00-05:00", "yesterday"] {
            assert_eq!(end_time(text.into()), text);
        }
        let before = |age| time_before("2026-12-21T12:00:00Z".parse().unwrap(), age).map(|time| time.to_string());
        assert_eq!(before("7d").unwrap(), "2026-12-14T12:00:00Z");
        assert_eq!((before("1h30m").unwrap(), before("2026-12-21")), ("2026-12-21T10:30:00Z".into(), None));
    }
}
