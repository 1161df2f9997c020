//! The times of a call log: with an offset, local, or since 1970.

use dnc_files::{Dates, LineError};
use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, TimeZone};

/// Why a text is not the time of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadTime {
    #[error("the file has local times; pass the dialer's time zone, such as --time-zone America/Chicago")]
    NoZone,
    #[error("ambiguous day and month: use YYYY-MM-DD")]
    DayOrMonth,
    #[error("this local time does not exist, because clocks were set ahead; check the time zone")]
    Skipped,
    #[error("not a date with a time of day, such as 2026-12-21 14:30:00, or seconds since 1970")]
    Form,
}

/// Reads the times of one file.
pub struct Times {
    pub dates: Dates,
    pub zone: Option<TimeZone>,
}

impl Times {
    /// A time, and whether it occurred twice because clocks were set back. Then it is the first.
    pub fn read(&self, text: &str) -> Result<(Timestamp, bool), BadTime> {
        if let Some(time) = since_1970(text) {
            return Ok((time, false));
        }
        let (time, is_utc) = match self.dates.date_time(text) {
            Ok(read) => read,
            Err(LineError::DayOrMonth) => return Err(BadTime::DayOrMonth),
            Err(_) => {
                return jiff::fmt::rfc2822::parse(text).map(|it| (it.timestamp(), false)).map_err(|_| BadTime::Form);
            }
        };
        let zone = if is_utc { &TimeZone::UTC } else { self.zone.as_ref().ok_or(BadTime::NoZone)? };
        let time = zone.to_ambiguous_timestamp(time);
        let is_repeated = match time.offset() {
            AmbiguousOffset::Gap { .. } => return Err(BadTime::Skipped),
            offset => matches!(offset, AmbiguousOffset::Fold { .. }),
        };
        Ok((time.earlier().map_err(|_| BadTime::Form)?, is_repeated))
    }
}

/// Seconds, milliseconds or microseconds since 1970, told apart by their length.
fn since_1970(text: &str) -> Option<Timestamp> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = format!("{whole}{fraction:0<3}");
    let is_time = matches!(whole.len(), 10 | 13 | 16) && digits.bytes().all(|byte| byte.is_ascii_digit());
    Timestamp::from_millisecond(digits.get(..13).filter(|_| is_time)?.parse().ok()?).ok()
}
