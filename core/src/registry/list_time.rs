//! The time through which a list is current. A change at or before that time is either in the list already or has since
//! been reverted.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};
use serde::{Deserialize, Serialize};

/// How far a list publisher's local time can be behind or ahead of UTC.
const MAX_BEHIND_UTC: SignedDuration = SignedDuration::from_hours(12);
const MAX_AHEAD_OF_UTC: SignedDuration = SignedDuration::from_hours(14);

/// A timestamp in a list, either in UTC or in the publisher's unknown time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ListTime {
    at: DateTime,
    /// If `false`, `at` is in the publisher's local time, like the list date.
    utc: bool,
}

// === impl ListTime ===

impl ListTime {
    /// Creates a timestamp in UTC or, if `utc` is `false`, in an unspecified time zone.
    pub fn new(at: DateTime, utc: bool) -> Self {
        Self { at, utc }
    }

    /// Returns the start of `date` in the publisher's time zone.
    pub fn start_of(date: Date) -> Self {
        Self { at: date.to_datetime(Time::midnight()), utc: false }
    }

    /// Returns the end of `date` in the publisher's time zone.
    pub fn end_of(date: Date) -> Self {
        Self { at: date.to_datetime(Time::MAX), utc: false }
    }

    /// Returns whether `self` is later than `other` for every possible time zone of the publisher.
    pub fn is_after(self, other: Self) -> bool {
        let shifted = |at: DateTime, offset: SignedDuration| at.saturating_add(offset);
        match (self.utc, other.utc) {
            (true, false) => self.at > shifted(other.at, MAX_BEHIND_UTC),
            (false, true) => shifted(self.at, -MAX_AHEAD_OF_UTC) > other.at,
            _ => self.at > other.at,
        }
    }

    /// Returns `other` if it is definitely later, and `self` otherwise.
    pub fn or_later(self, other: Self) -> Self {
        if other.is_after(self) { other } else { self }
    }

    /// Returns the date in the publisher's time zone, or the earliest possible one if that is ambiguous.
    pub fn date(self) -> Date {
        let at = if self.utc { self.at.saturating_sub(MAX_BEHIND_UTC) } else { self.at };
        at.date()
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    #[test]
    fn is_after_requires_later_in_every_time_zone() {
        let list = ListTime::end_of(date(2026, 11, 9));
        let next_day = |hour, utc| ListTime::new(date(2026, 11, 10).at(hour, 0, 0, 0), utc);
        assert!(next_day(0, false).is_after(list));
        assert!(!next_day(11, true).is_after(list), "in Hawaii it may be the day of the list");
        assert!(next_day(13, true).is_after(list));
        assert!(!next_day(13, false).is_after(next_day(1, true)), "in Kiribati it may be the day before");
        assert!(next_day(16, false).is_after(next_day(1, true)));
        assert!(!list.is_after(list) && !ListTime::start_of(date(2026, 11, 9)).is_after(list));
    }

    #[test]
    fn or_later_picks_later_time_and_date_is_earliest_possible() {
        let (list, same_day) =
            (ListTime::end_of(date(2026, 11, 9)), ListTime::new(date(2026, 11, 9).at(8, 0, 0, 0), false));
        assert_eq!((same_day.or_later(list), list.or_later(same_day)), (list, list));
        assert_eq!(list.date(), date(2026, 11, 9));
        assert_eq!(ListTime::new(date(2026, 11, 10).at(3, 0, 0, 0), /* utc */ true).date(), date(2026, 11, 9));
    }
}
