//! Check statistics per day and tenant, for reports.
//!
//! Routers count in memory and flush to the shards every few seconds, so reports survive router restarts.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::verdict::{Cause, Evaluation, Verdict};

/// Counters of one day and one tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Phone numbers checked.
    pub checks: u64,
    pub clear: u64,
    pub listed: u64,
    /// UNKNOWN verdicts, by cause.
    pub unknown: BTreeMap<String, u64>,
    /// Checked numbers by verdict reason. A number counts once for each of its reasons.
    pub reasons: BTreeMap<String, u64>,
    /// Numbers whose listing was overridden by an exemption.
    pub exempted: u64,
    /// Inputs that were not valid phone numbers.
    pub errors: u64,
    /// The total duration of all check requests, in microseconds.
    pub micros: u64,
    /// Requests: single checks, bulk requests and stream batches.
    pub requests: u64,
    /// Opt-outs added.
    pub suppressions_added: u64,
    /// Opt-outs removed.
    pub suppressions_removed: u64,
    /// Decisions of the gate (the allow/deny endpoint), keyed by the name of the [`crate::verdict::gate::GateOutcome`]. Also has
    /// a counter for each registry whose gradual rollout allowed a call.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub gate: BTreeMap<String, u64>,
    /// The [`HourlyCounter`]s by hour of the UTC day. Set from feature level 5.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hours: BTreeMap<String, u64>,
}

/// A counter that is also kept by hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HourlyCounter {
    Clear,
    Listed,
    Unknown,
    /// Added opt-outs.
    OptOuts,
}

impl HourlyCounter {
    /// The maximum number of keys in [`Counts::hours`].
    pub const MAX_KEYS: usize = 24 * 4;

    fn key(self, hour: i8) -> String {
        let name = match self {
            Self::Clear => "clear",
            Self::Listed => "listed",
            Self::Unknown => "unknown",
            Self::OptOuts => "opt_outs",
        };
        format!("{hour:02}:{name}")
    }
}

// === impl Counts ===

impl Counts {
    /// Counts `numbers` checks that all had this evaluation.
    pub fn record_evaluation(&mut self, evaluation: &Evaluation, numbers: u64) {
        self.checks += numbers;
        match evaluation.verdict {
            Verdict::Clear => self.clear += numbers,
            Verdict::Listed => self.listed += numbers,
            Verdict::Unknown(cause) => increment(&mut self.unknown, Cause::as_str(cause), numbers),
        }
        for reason in &evaluation.reasons {
            increment(&mut self.reasons, reason.as_str(), numbers);
        }
        let is_exempt = evaluation.exemption.is_some() && evaluation.verdict != Verdict::Listed;
        self.exempted += if is_exempt { numbers } else { 0 };
    }

    /// Records that all of these counts are from one hour of the day, 0 to 23.
    pub fn set_hour(&mut self, hour: i8) {
        let counters = [
            (HourlyCounter::Clear, self.clear),
            (HourlyCounter::Listed, self.listed),
            (HourlyCounter::Unknown, self.unknown.values().sum()),
            (HourlyCounter::OptOuts, self.suppressions_added),
        ];
        let nonzero = counters.into_iter().filter(|(_, count)| *count > 0);
        self.hours = nonzero.map(|(counter, count)| (counter.key(hour), count)).collect();
    }

    /// A counter's value for one hour of the day.
    pub fn in_hour(&self, hour: i8, counter: HourlyCounter) -> u64 {
        self.hours.get(&counter.key(hour)).copied().unwrap_or_default()
    }

    pub fn add(&mut self, other: &Counts) {
        self.combine(other, |own, other| own + other);
    }

    /// Sets each counter to the maximum of its two values. Given two snapshots of the same counters, this yields the
    /// later one.
    pub fn merge_max(&mut self, other: &Counts) {
        self.combine(other, u64::max);
    }

    /// Replaces each counter with the result of `merge` for its two values.
    fn combine(&mut self, other: &Counts, merge: impl Fn(u64, u64) -> u64) {
        let merge_map = |own: &mut BTreeMap<String, u64>, other: &BTreeMap<String, u64>| {
            for (key, count) in other {
                match own.get_mut(key) {
                    Some(own) => *own = merge(*own, *count),
                    None => _ = own.insert(key.clone(), *count),
                }
            }
        };
        let Counts {
            checks,
            clear,
            listed,
            unknown,
            reasons,
            exempted,
            errors,
            micros,
            requests,
            suppressions_added,
            suppressions_removed,
            gate,
            hours,
        } = other;
        self.checks = merge(self.checks, *checks);
        self.clear = merge(self.clear, *clear);
        self.listed = merge(self.listed, *listed);
        self.exempted = merge(self.exempted, *exempted);
        self.errors = merge(self.errors, *errors);
        self.micros = merge(self.micros, *micros);
        self.requests = merge(self.requests, *requests);
        self.suppressions_added = merge(self.suppressions_added, *suppressions_added);
        self.suppressions_removed = merge(self.suppressions_removed, *suppressions_removed);
        merge_map(&mut self.unknown, unknown);
        merge_map(&mut self.reasons, reasons);
        merge_map(&mut self.gate, gate);
        merge_map(&mut self.hours, hours);
    }

    pub fn is_empty(&self) -> bool {
        *self == Counts::default()
    }
}

fn increment(counters: &mut BTreeMap<String, u64>, key: &str, amount: u64) {
    match counters.get_mut(key) {
        Some(count) => *count += amount,
        None => {
            counters.insert(key.to_owned(), amount);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_hour_keeps_its_own_sum() {
        let mut day = Counts::default();
        for (hour, clear) in [(9, 2), (9, 3), (14, 7)] {
            let mut counts = Counts { clear, suppressions_added: 1, ..Counts::default() };
            counts.set_hour(hour);
            day.add(&counts);
        }
        assert_eq!([9, 10, 14].map(|hour| day.in_hour(hour, HourlyCounter::Clear)), [5, 0, 7]);
        assert_eq!((day.in_hour(9, HourlyCounter::OptOuts), day.in_hour(9, HourlyCounter::Listed)), (2, 0));
    }

    #[test]
    fn add_sums_counters() {
        let first = Counts { checks: 2, clear: 1, reasons: BTreeMap::from([("a".into(), 1)]), ..Counts::default() };
        let second = Counts {
            checks: 3,
            micros: 7,
            reasons: BTreeMap::from([("a".into(), 1), ("b".into(), 2)]),
            ..Counts::default()
        };
        let mut sum = Counts::default();
        assert!(sum.is_empty());
        sum.add(&first);
        sum.add(&second);
        assert_eq!((sum.checks, sum.clear, sum.micros), (5, 1, 7));
        assert_eq!(sum.reasons, BTreeMap::from([("a".into(), 2), ("b".into(), 2)]));
    }
}
