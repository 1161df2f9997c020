//! Why a request got no verdict or was not stored.
//!
//! A client of these protocols often sees only "do not call", so the metric and the log are where an operator finds the cause.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use dnc_core::failure::{Failure, Kind};
use dnc_pipeline::Api;
use dnc_wire::Outcome;
use dnc_wire::dialed::DialError;
use parking_lot::Mutex;

/// How often the same kind of failure is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
const KINDS: [Kind; 6] =
    [Kind::Unauthenticated, Kind::Forbidden, Kind::Invalid, Kind::NotFound, Kind::Exhausted, Kind::Unavailable];

/// A failure of any service. Its message never contains a phone number.
#[derive(Clone, Debug)]
pub struct Refusal {
    pub kind: Kind,
    pub message: String,
    pub retry_after: Option<Duration>,
    /// The word for it, if it is the result of a check.
    pub outcome: Outcome,
}

/// Counts failures, and logs a sample of them.
#[derive(Default)]
pub struct FailureLog(Mutex<HashMap<(&'static str, &'static str), Instant>>);

// === impl Refusal ===

impl Refusal {
    pub fn new(kind: Kind, message: impl Into<String>) -> Self {
        let is_temporary = matches!(kind, Kind::Exhausted | Kind::Unavailable | Kind::Aborted | Kind::Internal);
        let outcome = if is_temporary { Outcome::Unknown } else { Outcome::Error };
        Self { kind, message: message.into(), retry_after: None, outcome }
    }

    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(Kind::Invalid, message)
    }

    pub fn not_a_number(why: DialError) -> Self {
        Self { outcome: Outcome::Invalid, ..Self::invalid(format!("not a valid number: {why}")) }
    }
}

impl<F: Failure> From<F> for Refusal {
    fn from(why: F) -> Self {
        Self { retry_after: why.retry_after(), ..Self::new(why.kind(), why.to_string()) }
    }
}

// === impl FailureLog ===

impl FailureLog {
    /// Starts an API's counters at zero, so that their first increase is visible.
    pub fn initialize(api: Api) {
        KINDS.into_iter().for_each(|kind| count(api, label(kind), 0));
    }

    pub fn record(&self, api: Api, refusal: &Refusal) {
        self.record_as(api, label(refusal.kind), || refusal.message.clone());
    }

    pub fn record_as(&self, api: Api, why: &'static str, detail: impl FnOnce() -> String) {
        count(api, why, 1);
        let (now, key, mut logged) = (Instant::now(), (api.as_str(), why), self.0.lock());
        if logged.get(&key).is_none_or(|last| now.duration_since(*last) >= LOG_INTERVAL) {
            logged.insert(key, now);
            drop(logged);
            tracing::warn!(api = api.as_str(), why, "rejected a request (logged once a minute): {}", detail());
        }
    }
}

fn count(api: Api, why: &'static str, requests: u64) {
    metrics::counter!("dnc_integration_failures_total", "api" => api.as_str(), "why" => why).increment(requests);
}

fn label(kind: Kind) -> &'static str {
    match kind {
        Kind::Unauthenticated => "unauthenticated",
        Kind::Forbidden => "forbidden",
        Kind::Invalid | Kind::Precondition | Kind::Exists => "invalid",
        Kind::NotFound => "not_found",
        Kind::Exhausted => "overloaded",
        Kind::Unavailable | Kind::Aborted | Kind::Internal => "unavailable",
    }
}
