//! Finds the days whose call log seems to be missing: numbers were cleared for calls, but no call of those hours is reported.

use std::collections::BTreeMap;

use dnc_clock::{DAY_MS, HOUR_MS};
use foldhash::HashMap;

use crate::record_gaps::RecordGap;

/// Fewer checks in a day are tests, or calls that were not placed.
const MIN_CHECKS: u64 = 10;
/// While a period is running, a weekly log is not missing yet.
const LOG_DELAY_MS: u64 = 8 * DAY_MS;

/// By the hour since 1970.
#[derive(Default)]
pub struct UnreportedCalls(HashMap<u64, Hour>);

#[derive(Clone, Copy, Default)]
struct Hour {
    checks: u64,
    last_check_ms: u64,
    is_reported: bool,
}

impl UnreportedCalls {
    /// Counts CLEAR checks of single numbers that have a call ID.
    pub fn add_checks(&mut self, at_ms: u64, count: u64) {
        let hour = self.0.entry(at_ms / HOUR_MS).or_default();
        (hour.checks, hour.last_check_ms) = (hour.checks + count, hour.last_check_ms.max(at_ms));
    }

    pub fn add_row(&mut self, at_ms: u64) {
        self.0.entry(at_ms / HOUR_MS).or_default().is_reported = true;
    }

    /// One gap for each UTC day, so that a review applies in every period.
    pub fn gaps(self, period_end_ms: u64, now_ms: u64) -> impl Iterator<Item = RecordGap> {
        let mut days = BTreeMap::<u64, (u64, u64)>::new();
        for hour in self.0.into_values().filter(|hour| !hour.is_reported) {
            let (checks, last_ms) = days.entry(hour.last_check_ms / DAY_MS).or_default();
            (*checks, *last_ms) = (*checks + hour.checks, hour.last_check_ms.max(*last_ms));
        }
        days.into_values().filter(|(checks, _)| *checks >= MIN_CHECKS).map(move |(checks, last_ms)| {
            RecordGap::unreported_calls(checks, last_ms, period_end_ms.min(last_ms + LOG_DELAY_MS) < now_ms)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record_gaps::MissingRecords;

    #[test]
    fn checks_without_a_reported_call_are_a_gap_once_their_log_is_due() {
        let day = |days: u64| (100 + days) * DAY_MS;
        for (name, checks, call_hour, [end, now], expected) in [
            ("reported", 40, 9, [5, 6], None),
            ("a few tests", 9, 15, [5, 6], None),
            ("the period has ended", 40, 15, [5, 6], Some(true)),
            ("a weekly log", 40, 15, [20, 6], Some(false)),
            ("an overdue log", 40, 15, [20, 9], Some(true)),
        ] {
            let mut calls = UnreportedCalls::default();
            calls.add_checks(day(0) + 9 * HOUR_MS, checks);
            calls.add_row(day(0) + call_hour * HOUR_MS);
            let found = calls.gaps(day(end), day(now)).next().map(|gap| gap.missing);
            assert_eq!(found, expected.map(|is_due| MissingRecords::Calls { is_due }), "{name}");
        }
    }
}
