//! The check pipeline's metrics. Labels have low cardinality: never a phone number, a client or an ID.

use std::time::Duration;

use dnc_core::verdict::{Cause, Verdict};
use metrics::{counter, histogram};

use crate::Api;

/// Counts checks by verdict, so that each metric is updated once per lookup.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    clear: u64,
    listed: u64,
    not_covered: u64,
    stale: u64,
    unavailable: u64,
    restored: u64,
    outside_hours: u64,
    no_consent: u64,
    state_rules: u64,
    attempt_limit: u64,
    invalid: u64,
}

// === impl Tally ===

impl Tally {
    /// Adds `numbers` checks with this verdict. `None` means invalid phone numbers.
    pub fn add(&mut self, verdict: Option<Verdict>, numbers: u64) {
        *match verdict {
            Some(Verdict::Clear) => &mut self.clear,
            Some(Verdict::Listed) => &mut self.listed,
            Some(Verdict::Unknown(Cause::NotCovered)) => &mut self.not_covered,
            Some(Verdict::Unknown(Cause::Stale)) => &mut self.stale,
            Some(Verdict::Unknown(Cause::Unavailable)) => &mut self.unavailable,
            Some(Verdict::Unknown(Cause::Restored)) => &mut self.restored,
            Some(Verdict::Unknown(Cause::OutsideHours)) => &mut self.outside_hours,
            Some(Verdict::Unknown(Cause::NoConsent)) => &mut self.no_consent,
            Some(Verdict::Unknown(Cause::StateRules)) => &mut self.state_rules,
            Some(Verdict::Unknown(Cause::AttemptLimit)) => &mut self.attempt_limit,
            None => &mut self.invalid,
        } += numbers;
    }

    /// The counts with their metric labels.
    fn by_verdict(&self) -> [(&'static str, u64); 11] {
        [
            ("clear", self.clear),
            ("listed", self.listed),
            ("unknown_not_covered", self.not_covered),
            ("unknown_stale", self.stale),
            ("unknown_unavailable", self.unavailable),
            ("unknown_restored", self.restored),
            // Not `unknown_`: the lists were checked, and nothing is wrong with the cluster.
            ("outside_hours", self.outside_hours),
            ("no_consent", self.no_consent),
            ("state_rules", self.state_rules),
            ("attempt_limit", self.attempt_limit),
            ("invalid", self.invalid),
        ]
    }

    /// Adds the counts to the metrics, and records `elapsed` once for each request.
    pub fn publish(self, api: Api, elapsed: Duration, requests: u64) {
        let api = api.as_str();
        for (verdict, count) in self.by_verdict() {
            if count > 0 {
                counter!("dnc_checks_total", "verdict" => verdict, "api" => api).increment(count);
            }
        }
        histogram!("dnc_check_duration_seconds", "api" => api)
            .record_many(elapsed.as_secs_f64(), usize::try_from(requests).unwrap_or(usize::MAX));
    }
}

/// Counts a call at the allow/deny endpoint (the gate). The label `passage` is its decision.
pub(crate) fn count_gate_call(decision: &'static str) {
    metrics::counter!("dnc_gate_calls_total", "passage" => decision).increment(1);
}

pub(crate) fn record_bulk_size(size: usize) {
    // Sizes are far below 2^53, so the conversion is exact.
    histogram!("dnc_bulk_size").record(size as f64);
}

/// Counts a request that failed authentication or authorization. It is served anyway unless `is_enforced`.
pub(crate) fn count_unauthorized(reason: &'static str, is_enforced: bool) {
    let outcome = if is_enforced { "refused" } else { "observed" };
    counter!("dnc_unauthorized_calls_total", "why" => reason, "outcome" => outcome).increment(1);
}

/// Starts the counters that alerts use at 0. Otherwise their first increase would not be visible.
pub fn initialize() {
    [Api::Grpc, Api::Stream, Api::Rest].into_iter().for_each(initialize_api);
    ["replicated", "dropped", "unconfirmed"].into_iter().for_each(|outcome| count_audit_records(outcome, 0));
    for label in ["request", "share", "memory", "connection", "anonymous"] {
        counter!("dnc_router_refused_total", "what" => label).absolute(0);
    }
}

/// Starts the check counters of one API at 0.
pub fn initialize_api(api: Api) {
    for (verdict, _) in Tally::default().by_verdict() {
        counter!("dnc_checks_total", "verdict" => verdict, "api" => api.as_str()).increment(0);
    }
}

/// Counts this router's audit records by outcome: `replicated`, `dropped` or `unconfirmed`.
pub fn count_audit_records(outcome: &'static str, count: u64) {
    counter!("dnc_audit_records_total", "outcome" => outcome).increment(count);
}
