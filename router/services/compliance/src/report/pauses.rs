//! Finds the weeks without a reported call. A scrub does not show which leads were called, so an interrupted routine is
//! the only sign of a forgotten call log. Days are UTC days, so that a review applies in every period.

use std::ops::RangeInclusive;

use dnc_clock::DAY_MS;

use super::unreported::LOG_DELAY_MS;
use crate::record_gaps::RecordGap;

/// A week, less the day that evening calls reach into. Thanksgiving with its Wednesday has 5 days.
const MIN_PAUSE_DAYS: u64 = 6;
/// Calling is a routine if this many days of the week before the pause have calls.
const MIN_ROUTINE_DAYS: usize = 3;

/// `call_days` are the starts of all days that have a call, in order. `has_gate` means that the calls' checks would show
/// a missing log.
pub fn find(call_days: &[u64], has_gate: bool, times: &RangeInclusive<u64>, now_ms: u64) -> Vec<RecordGap> {
    let overdue_ms = now_ms.saturating_sub(LOG_DELAY_MS);
    let due_ms = if *times.end() < now_ms { *times.end() + 1 } else { overdue_ms };
    let pause = |(index, &last_day): (usize, &u64)| {
        let (start_ms, next_day) = (last_day + DAY_MS, call_days.get(index + 1).copied());
        let (min_end_ms, end_ms) = (start_ms + MIN_PAUSE_DAYS * DAY_MS, next_day.unwrap_or(now_ms));
        let routine_days = call_days[..=index].iter().rev().take_while(|day| **day + 7 * DAY_MS >= start_ms).count();
        let is_in_period = start_ms <= *times.end() && *times.start() < end_ms;
        // The log of the next period's first week is not due with this period.
        let is_due = start_ms < due_ms && (next_day.is_some() || min_end_ms <= due_ms.max(overdue_ms));
        (is_in_period && min_end_ms <= end_ms && routine_days >= MIN_ROUTINE_DAYS)
            .then(|| RecordGap::pause(start_ms, next_day, end_ms.min(due_ms), is_due && !has_gate))
    };
    call_days.iter().enumerate().filter_map(pause).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record_gaps::MissingRecords;

    #[test]
    fn a_week_without_calls_is_a_gap_if_calling_was_a_routine() {
        // One character for each day. The period is days 7 to 20.
        for (name, days, today, expected) in [
            ("every week", "xxxxx..xxxxx..xxxxx..", 22, 0),
            ("Thanksgiving", "xxxxx..xx.....xxxxx..", 22, 0),
            ("the first log is missing", "xxxxx.........xxxxx..", 22, 1),
            ("the last log is missing", "xxxxx..xxxxx.........", 22, 1),
            ("it is not due yet", "xxxxx..xxxxx.......", 19, 0),
            ("a daily office", "xxxxxxxx......xxxxxxx", 22, 1),
            ("one day a week", "x......x......x......", 22, 0),
            ("the next period's log is not due", "xxxxx..xxxxx..xxxxx..", 27, 0),
            ("a pause before the period", "x......xxxxx..xxxxx..", 22, 0),
            ("a pause after the period", "xxxxxxxxxxxxxxxxxxxxx.......xxx", 40, 0),
        ] {
            let start = |day: usize| (100 + day as u64) * DAY_MS;
            let days = Vec::from_iter(days.match_indices('x').map(|(day, _)| start(day)));
            let missing = MissingRecords::Calls { count: 1, is_log_missing: true };
            let missing_logs = |has_gate| {
                let gaps = find(&days, has_gate, &(start(7)..=start(21) - 1), start(today));
                gaps.iter().filter(|gap| gap.missing == missing).count()
            };
            assert_eq!([false, true].map(missing_logs), [expected, 0], "{name}");
        }
    }
}
