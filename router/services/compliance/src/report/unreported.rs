//! Finds the days whose call log seems to be missing: numbers were cleared for single calls, which no log has.

use std::collections::BTreeMap;

use dnc_clock::DAY_MS;

use crate::record_gaps::RecordGap;

/// Up to this many checks a day are tests, and up to this share are calls that were not placed.
const MAX_ROUTINE_CHECKS: u64 = 3;
const MAX_ROUTINE_PERCENT: u64 = 10;
/// While a period is running, a weekly log is not missing yet.
pub const LOG_DELAY_MS: u64 = 8 * DAY_MS;

/// By UTC day, so that a review applies in every period.
#[derive(Default)]
pub struct UnreportedCalls(BTreeMap<u64, Day>);

#[derive(Default)]
struct Day {
    checks: u64,
    unreported: u64,
    last_unreported_ms: u64,
}

impl UnreportedCalls {
    /// Counts a CLEAR check of one number with a call ID.
    pub fn add_check(&mut self, at_ms: u64) {
        self.0.entry(at_ms / DAY_MS).or_default().checks += 1;
    }

    /// Notes that such a check has no call.
    pub fn add_unreported(&mut self, at_ms: u64) {
        let day = self.0.entry(at_ms / DAY_MS).or_default();
        (day.unreported, day.last_unreported_ms) = (day.unreported + 1, day.last_unreported_ms.max(at_ms));
    }

    /// Whether so many of the calls were cleared one by one that their checks would show a missing log.
    pub fn covers(&self, calls: u64) -> bool {
        let reported = self.0.values().map(|day| day.checks.saturating_sub(day.unreported)).sum::<u64>();
        reported * 100 >= calls * (100 - MAX_ROUTINE_PERCENT)
    }

    pub fn total(&self) -> u64 {
        self.0.values().map(|day| day.unreported).sum()
    }

    pub fn gaps(self, period_end_ms: u64, now_ms: u64) -> impl Iterator<Item = RecordGap> {
        self.0.into_values().filter(|day| day.unreported > 0).map(
            move |Day { checks, unreported, last_unreported_ms }| {
                let is_routine = unreported <= MAX_ROUTINE_CHECKS || unreported * 100 <= checks * MAX_ROUTINE_PERCENT;
                let is_due = period_end_ms.min(last_unreported_ms + LOG_DELAY_MS) < now_ms;
                RecordGap::unreported_calls(unreported, last_unreported_ms, is_due && !is_routine)
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record_gaps::MissingRecords;

    #[test]
    fn checks_without_a_call_show_a_missing_log_once_it_is_due() {
        let day = |days: u64| (100 + days) * DAY_MS;
        for (name, [checks, count], [end, now], is_log_missing) in [
            ("a few tests", [3, 3], [5, 6], false),
            ("skipped leads", [100, 10], [5, 6], false),
            ("one of two dialers", [100, 11], [5, 6], true),
            ("a small office", [4, 4], [5, 6], true),
            ("a weekly log", [40, 40], [20, 6], false),
            ("an overdue log", [40, 40], [20, 9], true),
        ] {
            let mut calls = UnreportedCalls::default();
            (0..checks).for_each(|_| calls.add_check(day(0)));
            (0..count).for_each(|_| calls.add_unreported(day(0)));
            let found = Vec::from_iter(calls.gaps(day(end), day(now)).map(|gap| gap.missing));
            assert_eq!(found, [MissingRecords::Calls { count, is_log_missing }], "{name}");
        }
    }
}
