//! Parses the times in a call log: with a UTC offset, in local time, or as Unix time.

use dnc_diagnostic::{Diagnose, Reason, reason};
use dnc_files::{Dates, LineError};
use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

/// The abbreviations that RFC 2822 defines for US time zones, and UTC, with their offsets in hours.
const ZONES: [(&str, i8); 9] = [
    (" EDT", -4),
    (" EST", -5),
    (" CDT", -5),
    (" CST", -6),
    (" MDT", -6),
    (" MST", -7),
    (" PDT", -7),
    (" PST", -8),
    (" UTC", 0),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallTimeError {
    #[error("the file has local times; specify the dialer's time zone")]
    NoZone,
    #[error("ambiguous day and month: use YYYY-MM-DD")]
    AmbiguousDate,
    #[error("this local time does not exist, because clocks were set ahead; check the time zone")]
    Nonexistent,
    #[error("not a date with a time of day, such as 2026-12-21 14:30:00, or seconds since 1970")]
    Malformed,
}

/// Parses times with one file's date format and time zone.
pub struct TimeParser {
    pub dates: Dates,
    pub zone: Option<TimeZone>,
}

impl TimeParser {
    /// Returns the time, and whether it is ambiguous because clocks were set back. An ambiguous time resolves to the
    /// earlier instant.
    pub fn parse(&self, text: &str) -> Result<(Timestamp, bool), CallTimeError> {
        if let Some(time) = parse_unix_time(text) {
            return Ok((time, false));
        }
        if let Some(time) = self.parse_with_abbreviation(text) {
            return time.map(|time| (time, false));
        }
        let (time, is_utc) = match self.dates.date_time(text) {
            Ok(parsed) => parsed,
            Err(LineError::DayOrMonth) => return Err(CallTimeError::AmbiguousDate),
            Err(_) => {
                return jiff::fmt::rfc2822::parse(text)
                    .map(|zoned| (zoned.timestamp(), false))
                    .map_err(|_| CallTimeError::Malformed);
            }
        };
        let zone = if is_utc { &TimeZone::UTC } else { self.zone.as_ref().ok_or(CallTimeError::NoZone)? };
        let time = zone.to_ambiguous_timestamp(time);
        let is_ambiguous = match time.offset() {
            AmbiguousOffset::Gap { .. } => return Err(CallTimeError::Nonexistent),
            offset => matches!(offset, AmbiguousOffset::Fold { .. }),
        };
        Ok((time.earlier().map_err(|_| CallTimeError::Malformed)?, is_ambiguous))
    }

    /// Parses a time with a zone abbreviation. Twilio's console exports `08:00:00 PST 2026-11-18`.
    fn parse_with_abbreviation(&self, text: &str) -> Option<Result<Timestamp, CallTimeError>> {
        let (name, hours) = ZONES.into_iter().find(|(name, _)| text.contains(name))?;
        let (before, after) = text.split_once(name)?;
        match self.dates.date_time(format!("{after} {before}").trim()) {
            Ok((time, false)) => Some(Offset::constant(hours).to_timestamp(time).map_err(|_| CallTimeError::Malformed)),
            Err(LineError::DayOrMonth) => Some(Err(CallTimeError::AmbiguousDate)),
            _ => None,
        }
    }
}

/// Parses Unix time in seconds, milliseconds or microseconds, distinguished by the number of digits.
fn parse_unix_time(text: &str) -> Option<Timestamp> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = format!("{whole}{fraction:0<3}");
    let is_time = matches!(whole.len(), 10 | 13 | 16) && digits.bytes().all(|byte| byte.is_ascii_digit());
    Timestamp::from_millisecond(digits.get(..13).filter(|_| is_time)?.parse().ok()?).ok()
}

impl Diagnose for CallTimeError {
    fn reason(&self) -> Reason {
        match self {
            Self::NoZone => reason!("time_zone_missing"),
            Self::AmbiguousDate => reason!("ambiguous_date"),
            Self::Nonexistent | Self::Malformed => reason!("invalid_date"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_abbreviation_overrides_the_time_zone_of_the_file() {
        let parser = TimeParser { dates: Dates::of(std::iter::empty::<&[u8]>()), zone: Some(TimeZone::UTC) };
        for text in [
            "08:00:00 PST 2026-11-18",
            "2026-11-18 11:00:00 EST",
            "11/18/2026 10:00 AM CST",
            "16:00:00 UTC 2026-11-18",
            "Wed, 18 Nov 2026 09:00:00 MST",
        ] {
            assert_eq!(
                parser.parse(text).map(|(time, _)| time.to_string()),
                Ok("2026-11-18T16:00:00Z".into()),
                "{text}"
            );
        }
    }
}
