//! The values of `--from` and `--until`: a date, a time, or how long ago. The router rejects any other text.

use std::convert::Infallible;

use jiff::civil::Date;
use jiff::{Span, SpanRelativeTo, Timestamp};

/// For requests that take dates and times.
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
    let age = age.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    now.checked_sub(age.abs()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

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
