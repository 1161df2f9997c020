//! Converts and formats times in Unix milliseconds. Reads no clock.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::Offset;

/// Converts Unix milliseconds to a timestamp. Returns `None` if `ms` is out of range.
pub(crate) fn checked_timestamp(ms: u64) -> Option<Timestamp> {
    i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok())
}

/// Converts Unix milliseconds to a timestamp, saturating at the maximum.
pub fn timestamp_at(ms: u64) -> Timestamp {
    checked_timestamp(ms).unwrap_or(Timestamp::MAX)
}

/// The UTC date of a time in Unix milliseconds, saturating at the maximum.
pub fn utc_date(ms: u64) -> Date {
    Offset::UTC.to_datetime(timestamp_at(ms)).date()
}

/// Formats Unix milliseconds as RFC 3339. Returns an empty string if `ms` is out of range.
pub fn format_rfc3339(ms: u64) -> String {
    checked_timestamp(ms).map(|timestamp| timestamp.to_string()).unwrap_or_default()
}

/// Formats Unix milliseconds for people, to the second. Returns `-` if `ms` is out of range.
pub fn format_time(ms: u64) -> String {
    checked_timestamp(ms).map_or_else(|| "-".into(), |time| time.strftime("%Y-%m-%d %H:%M:%SZ").to_string())
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;
    use crate::DAY_MS;

    #[test]
    fn utc_date_changes_at_midnight_and_saturates() {
        assert_eq!([DAY_MS - 1, DAY_MS].map(utc_date), [date(1970, 1, 1), date(1970, 1, 2)]);
        assert_eq!(utc_date(u64::MAX).year(), 9999);
    }

    #[test]
    fn time_out_of_range_is_formatted_as_missing() {
        assert_eq!([1_500, u64::MAX].map(format_rfc3339), ["1970-01-01T00:00:01.5Z", ""]);
        assert_eq!([1_500, u64::MAX].map(format_time), ["1970-01-01 00:00:01Z", "-"]);
    }
}
