//! Schedules for list downloads: a 5-field cron expression in a time zone. Callers pass in the current time.
//!
//! A time that daylight saving time skips runs right after the gap, and a time that occurs twice runs once.

use croner::Cron;
use croner::parser::{CronParser, Seconds, Year};
use dnc_core::registry::{self, RegistryKind};
use jiff::Timestamp;
use jiff::tz::TimeZone;

const MAX_CRON_BYTES: usize = 128;
const MAX_TIME_ZONE_BYTES: usize = 64;

/// The time zone of the national registry, and of states that are not listed below.
const EASTERN: &str = "America/New_York";

/// The states that have their own Do-Not-Call lists, with the time zones of their capitals.
const STATE_TIME_ZONES: [(&str, &str); 12] = [
    ("CO", "America/Denver"),
    ("FL", EASTERN),
    ("IN", "America/Indiana/Indianapolis"),
    ("LA", "America/Chicago"),
    ("MA", EASTERN),
    ("MO", "America/Chicago"),
    ("MS", "America/Chicago"),
    ("OK", "America/Chicago"),
    ("PA", EASTERN),
    ("TN", "America/Chicago"),
    ("TX", "America/Chicago"),
    ("WY", "America/Denver"),
];

/// A validated cron schedule with its time zone.
#[derive(Clone, Debug)]
pub struct Schedule {
    cron: Cron,
    zone: TimeZone,
}

/// Why a schedule is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScheduleError {
    /// Not a valid 5-field cron expression.
    #[error("a schedule must have 5 cron fields: minute, hour, day of month, month, day of week")]
    InvalidCron,
    #[error("unknown time zone: use an IANA name, such as America/New_York")]
    UnknownTimeZone,
    /// The expression never matches, such as February 30.
    #[error("this schedule never runs")]
    NeverRuns,
}

// === impl Schedule ===

impl Schedule {
    /// Parses a cron expression and an IANA time zone name.
    pub fn parse(cron: &str, time_zone: &str) -> Result<Schedule, ScheduleError> {
        if cron.len() > MAX_CRON_BYTES || cron.split_ascii_whitespace().count() != 5 {
            return Err(ScheduleError::InvalidCron);
        }
        let parser = CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed).build();
        let cron = parser.parse(cron).map_err(|_| ScheduleError::InvalidCron)?;
        if time_zone.is_empty() || time_zone.len() > MAX_TIME_ZONE_BYTES {
            return Err(ScheduleError::UnknownTimeZone);
        }
        let zone = TimeZone::get(time_zone).map_err(|_| ScheduleError::UnknownTimeZone)?;
        let schedule = Schedule { cron, zone };
        // A search from the epoch reaches every possible date, including February 29.
        schedule.next_after(0).map(|_| schedule).ok_or(ScheduleError::NeverRuns)
    }

    /// Parses the schedule stored in a registry's settings.
    pub fn from_stored(schedule: &registry::Schedule) -> Result<Schedule, ScheduleError> {
        Schedule::parse(&schedule.cron, &schedule.time_zone)
    }

    /// Returns the first occurrence strictly after `ms`. Both are in Unix milliseconds.
    pub fn next_after(&self, ms: u64) -> Option<u64> {
        let after = Timestamp::from_millisecond(i64::try_from(ms).ok()?).ok()?.to_zoned(self.zone.clone());
        let next = self.cron.find_next_occurrence(&after, /* inclusive */ false).ok()?;
        u64::try_from(next.timestamp().as_millisecond()).ok().filter(|next| *next > ms)
    }
}

/// Returns the default sync schedule: daily at 03:00 local time for state lists, and at 02:00 Eastern for all others.
pub fn default_for(kind: RegistryKind, jurisdiction: &str) -> registry::Schedule {
    let state = jurisdiction.strip_prefix("US-").unwrap_or(jurisdiction);
    let (hour, zone) = match kind {
        RegistryKind::State => {
            let entry = STATE_TIME_ZONES.iter().find(|(code, _)| code.eq_ignore_ascii_case(state));
            (3, entry.map_or(EASTERN, |(_, zone)| zone))
        }
        _ => (2, EASTERN),
    };
    registry::Schedule { cron: format!("0 {hour} * * *"), time_zone: zone.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(text: &str) -> u64 {
        text.parse::<Timestamp>().expect("valid timestamp").as_millisecond().try_into().expect("after 1970")
    }

    fn next(schedule: &Schedule, after: &str) -> String {
        let next = schedule.next_after(ms(after)).expect("next occurrence");
        Timestamp::from_millisecond(next.try_into().expect("fits in i64")).expect("valid timestamp").to_string()
    }

    #[test]
    fn next_run_is_strictly_later_and_uses_the_time_zone() {
        let federal = Schedule::from_stored(&default_for(RegistryKind::Federal, "US")).expect("valid schedule");
        assert_eq!(next(&federal, "2026-01-10T06:59:59.999Z"), "2026-01-10T07:00:00Z");
        assert_eq!(next(&federal, "2026-01-10T07:00:00Z"), "2026-01-11T07:00:00Z");
        assert_eq!(next(&federal, "2026-07-10T07:00:00Z"), "2026-07-11T06:00:00Z");
    }

    #[test]
    fn time_skipped_by_dst_runs_after_the_gap() {
        // On March 8, 2026, clocks in New York jump from 2:00 to 3:00, which is 7:00 UTC.
        let federal = Schedule::parse("0 2 * * *", EASTERN).expect("valid schedule");
        assert_eq!(next(&federal, "2026-03-08T00:00:00Z"), "2026-03-08T07:00:00Z");
        assert_eq!(next(&federal, "2026-03-08T07:00:00Z"), "2026-03-09T06:00:00Z");
    }

    #[test]
    fn time_duplicated_by_dst_runs_once() {
        // On November 1, 2026, clocks in New York go from 2:00 back to 1:00, so 1:30 is both 5:30 and 6:30 UTC.
        let schedule = Schedule::parse("30 1 * * *", EASTERN).expect("valid schedule");
        let first = next(&schedule, "2026-11-01T00:00:00Z");
        assert_eq!(first, "2026-11-01T05:30:00Z");
        assert_eq!(next(&schedule, &first), "2026-11-02T06:30:00Z");
    }

    #[test]
    fn state_schedules_default_to_local_time() {
        for (jurisdiction, zone) in
            [("CO", "America/Denver"), ("US-TX", "America/Chicago"), ("wy", "America/Denver"), ("CA", EASTERN)]
        {
            let schedule = default_for(RegistryKind::State, jurisdiction);
            assert_eq!((schedule.cron.as_str(), schedule.time_zone.as_str()), ("0 3 * * *", zone), "{jurisdiction}");
        }
        for (_, zone) in STATE_TIME_ZONES {
            assert!(Schedule::parse("0 3 * * *", zone).is_ok(), "{zone}");
        }
    }

    #[test]
    fn invalid_schedules_are_rejected() {
        for (cron, zone, expected) in [
            ("", EASTERN, ScheduleError::InvalidCron),
            ("0 2 * *", EASTERN, ScheduleError::InvalidCron),
            ("0 0 2 * * *", EASTERN, ScheduleError::InvalidCron),
            ("@daily", EASTERN, ScheduleError::InvalidCron),
            ("60 2 * * *", EASTERN, ScheduleError::InvalidCron),
            ("0 2 * * *", "", ScheduleError::UnknownTimeZone),
            ("0 2 * * *", "Mars/Olympus", ScheduleError::UnknownTimeZone),
            ("0 2 30 2 *", EASTERN, ScheduleError::NeverRuns),
        ] {
            assert_eq!(Schedule::parse(cron, zone).expect_err(cron), expected, "{cron} {zone}");
        }
        assert!(Schedule::parse("0 2 29 2 *", EASTERN).is_ok());
    }
}
