//! The times of a call log: with an offset, local, or since 1970.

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

/// Why a text is not the time of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadTime {
    #[error("the file has local times; specify the dialer's time zone")]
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
        if let Some(time) = self.with_abbreviation(text) {
            return time.map(|time| (time, false));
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

    /// A time with the abbreviation of a zone. Twilio's console exports `08:00:00 PST 2026-11-18`.
    fn with_abbreviation(&self, text: &str) -> Option<Result<Timestamp, BadTime>> {
        let (name, hours) = ZONES.into_iter().find(|(name, _)| text.contains(name))?;
        let (before, after) = text.split_once(name)?;
        match self.dates.date_time(format!("{after} {before}").trim()) {
            Ok((time, false)) => Some(Offset::constant(hours).to_timestamp(time).map_err(|_| BadTime::Form)),
            Err(LineError::DayOrMonth) => Some(Err(BadTime::DayOrMonth)),
            _ => None,
        }
    }
}

/// Seconds, milliseconds or microseconds since 1970, told apart by their length.
fn since_1970(text: &str) -> Option<Timestamp> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = format!("{whole}{fraction:0<3}");
    let is_time = matches!(whole.len(), 10 | 13 | 16) && digits.bytes().all(|byte| byte.is_ascii_digit());
    Timestamp::from_millisecond(digits.get(..13).filter(|_| is_time)?.parse().ok()?).ok()
}

impl Diagnose for BadTime {
    fn reason(&self) -> Reason {
        match self {
            Self::NoZone => reason!("time_zone_missing"),
            Self::DayOrMonth => reason!("ambiguous_date"),
            Self::Skipped | Self::Form => reason!("invalid_date"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_abbreviation_overrides_the_time_zone_of_the_file() {
        let times = Times { dates: Dates::of(std::iter::empty::<&[u8]>()), zone: Some(TimeZone::UTC) };
        for text in [
            "08:00:00 PST 2026-11-18",
            "2026-11-18 11:00:00 EST",
            "11/18/2026 10:00 AM CST",
            "16:00:00 UTC 2026-11-18",
            "Wed, 18 Nov 2026 09:00:00 MST",
        ] {
            assert_eq!(times.read(text).map(|(time, _)| time.to_string()), Ok("2026-11-18T16:00:00Z".into()), "{text}");
        }
    }
}
