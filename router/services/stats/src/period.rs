//! The date range of a report.

use jiff::civil::Date;

use dnc_core::base::failure::InvalidField;

/// The maximum length of a report's period.
pub const MAX_DAYS: i32 = 400;

/// A non-empty, inclusive range of UTC days.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    first: Date,
    last: Date,
}

// === impl Period ===

impl Period {
    /// Parses two YYYY-MM-DD dates, both inclusive.
    pub fn parse(start_date: &str, end_date: &str) -> Result<Period, InvalidField> {
        let (first, last) = (parse_date("start_date", start_date)?, parse_date("end_date", end_date)?);
        if last < first {
            return Err(InvalidField::new("end_date", "must not be before start_date"));
        }
        let period = Period { first, last };
        if period.day_count() > MAX_DAYS {
            return Err(InvalidField::new("end_date", format!("a report can cover at most {MAX_DAYS} days")));
        }
        Ok(period)
    }

    /// Returns the period that consists of one day.
    pub fn day(day: Date) -> Period {
        Period { first: day, last: day }
    }

    /// The first UTC day, inclusive.
    pub fn first(self) -> Date {
        self.first
    }

    /// The last UTC day, inclusive.
    pub fn last(self) -> Date {
        self.last
    }

    /// The number of days, including both ends.
    pub fn day_count(self) -> i32 {
        self.last.since(self.first).map_or(i32::MAX, |span| span.get_days().saturating_add(1))
    }

    /// Iterates over the days in order.
    pub fn days(self) -> impl Iterator<Item = Date> {
        std::iter::successors(Some(self.first), |day| day.tomorrow().ok()).take_while(move |day| *day <= self.last)
    }

    /// Whether a time in Unix milliseconds falls within the period.
    pub fn contains_ms(self, ms: u64) -> bool {
        (self.first..=self.last).contains(&dnc_clock::utc_date(ms))
    }
}

fn parse_date(field: &'static str, text: &str) -> Result<Date, InvalidField> {
    if text.is_empty() {
        return Err(InvalidField::new(field, "is required: a date as YYYY-MM-DD"));
    }
    let is_plain_date = text.len() == 10 && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
    text.parse().ok().filter(|_| is_plain_date).ok_or_else(|| InvalidField::new(field, "must be a date as YYYY-MM-DD"))
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    #[test]
    fn a_period_includes_both_its_ends() {
        let period = Period::parse("2026-10-31", "2026-11-02").expect("a period");
        assert_eq!(period.day_count(), 3);
        let days: Vec<Date> = period.days().collect();
        assert_eq!(days, [date(2026, 10, 31), date(2026, 11, 1), date(2026, 11, 2)]);
        assert_eq!(Period::day(date(2026, 11, 1)).days().count(), 1);
        let millis = |text: &str| {
            u64::try_from(text.parse::<jiff::Timestamp>().expect("a time").as_millisecond()).expect("a time after 1970")
        };
        assert!(period.contains_ms(millis("2026-10-31T00:00:00Z")));
        assert!(period.contains_ms(millis("2026-11-02T23:59:59Z")));
        assert!(!period.contains_ms(millis("2026-11-03T00:00:00Z")));
        assert!(!period.contains_ms(millis("2026-10-30T23:59:59Z")));
    }

    #[test]
    fn invalid_period_error_names_the_field() {
        for (start, end, field) in [
            ("", "2026-11-02", "start_date"),
            ("2026-11-02", "", "end_date"),
            ("2026-13-01", "2026-11-02", "start_date"),
            ("2026-11-02", "yesterday", "end_date"),
            ("2026-11-02", "2026-11-02T00:00:00Z", "end_date"),
            ("20261102", "2026-11-02", "start_date"),
            ("2026-11-02", "2026-11-01", "end_date"),
            ("2025-01-01", "2026-11-01", "end_date"),
        ] {
            assert_eq!(
                Period::parse(start, end).expect_err("the period should be invalid").field,
                field,
                "{start} {end}"
            );
        }
        assert_eq!(
            Period::parse("2025-01-01", "2026-02-04").expect("the maximum length is valid").day_count(),
            MAX_DAYS
        );
    }
}
