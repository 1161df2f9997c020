//! The calling window of one day.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::failure::InvalidField;

const DAY_MINUTES: u16 = 24 * 60;

/// A half-open range of local time, in minutes since midnight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Window {
    pub(super) start: u16,
    pub(super) end: u16,
}

impl Window {
    /// No calls.
    pub const CLOSED: Self = Self { start: 0, end: 0 };
    pub(super) const ALL_DAY: Self = Self { start: 0, end: DAY_MINUTES };

    /// Parses `closed`, or a range such as `09:00-20:30` or `9-20`. Errors are reported against `field`.
    pub fn parse(field: &'static str, text: &str) -> Result<Self, InvalidField> {
        let minutes = |time: &str| {
            let (hour, minute) = time.trim().split_once(':').unwrap_or((time.trim(), "0"));
            let (hour, minute) =
                (u16::from(hour.parse::<u8>().ok()?), minute.parse::<u16>().ok().filter(|minute| *minute < 60)?);
            Some(hour * 60 + minute).filter(|time| *time <= DAY_MINUTES)
        };
        if text.trim().eq_ignore_ascii_case("closed") {
            return Ok(Self::CLOSED);
        }
        let window =
            text.split_once('-').and_then(|(start, end)| Some(Self { start: minutes(start)?, end: minutes(end)? }));
        window.filter(|window| window.start < window.end).ok_or_else(|| {
            InvalidField::new(
                field,
                "must be `closed`, or a range within one day on the 24-hour clock, such as 09:00-20:00",
            )
        })
    }

    /// Returns the overlap of two windows, or [`Self::CLOSED`] if there is none.
    pub fn intersection(self, other: Self) -> Self {
        let (start, end) = (self.start.max(other.start), self.end.min(other.end));
        if start < end { Self { start, end } } else { Self::CLOSED }
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::CLOSED => f.write_str("closed"),
            Self { start, end } => write!(f, "{:02}:{:02}-{:02}:{:02}", start / 60, start % 60, end / 60, end % 60),
        }
    }
}
