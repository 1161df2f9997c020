//! Converts the times in records.

use dnc_proof::facts::RecordOutcome;
use jiff::Timestamp;
use jiff::civil::Date;

/// Converts a timestamp to Unix milliseconds. Returns 0 for times before 1970.
pub fn millis(at: Timestamp) -> u64 {
    u64::try_from(at.as_millisecond()).unwrap_or(0)
}

/// Parses a record's detail as a time in Unix milliseconds. Returns `None` if it is missing or invalid.
pub fn detail_ms(outcome: &RecordOutcome, detail: &str) -> Option<u64> {
    outcome.detail(detail).parse().ok().map(millis)
}

/// Returns the start of a UTC day in Unix milliseconds.
pub fn midnight_ms(day: Date) -> u64 {
    jiff::tz::Offset::UTC.to_timestamp(day.into()).map_or(if day.year() < 0 { 0 } else { u64::MAX }, millis)
}
