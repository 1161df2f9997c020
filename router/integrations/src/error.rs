//! The error type of the dialer adapters (HTTP, SIP and Redis), and the metric and log for their failures.
//!
//! A client of these protocols often sees only "do not call", so the metric and the log are where an operator finds the
//! cause.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use dnc_core::base::failure::{Failure, FailureKind};
use dnc_pipeline::Api;
use dnc_wire::DialOutcome;
use dnc_wire::dialed::DialError;
use parking_lot::Mutex;

/// How often the same kind of failure is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
const KINDS: [FailureKind; 6] = [
    FailureKind::Unauthenticated,
    FailureKind::Forbidden,
    FailureKind::Invalid,
    FailureKind::NotFound,
    FailureKind::Exhausted,
    FailureKind::Unavailable,
];

/// The reason that a request got no verdict or was not stored. The message never contains a phone number.
#[derive(Clone, Debug)]
pub struct AdapterError {
    pub kind: FailureKind,
    pub message: String,
    pub retry_after: Option<Duration>,
    /// The outcome to report if the failed request was a check.
    pub outcome: DialOutcome,
}

/// Counts failures, and logs each pair of API and reason at most once per `LOG_INTERVAL`.
#[derive(Default)]
pub struct FailureLog(Mutex<HashMap<(&'static str, &'static str), Instant>>);

// === impl AdapterError ===

impl AdapterError {
    pub fn new(kind: FailureKind, message: impl Into<String>) -> Self {
        let is_temporary = matches!(
            kind,
            FailureKind::Exhausted | FailureKind::Unavailable | FailureKind::Aborted | FailureKind::Internal
        );
        let outcome = if is_temporary { DialOutcome::Unknown } else { DialOutcome::Error };
        Self { kind, message: message.into(), retry_after: None, outcome }
    }

    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(FailureKind::Invalid, message)
    }

    pub fn not_a_number(error: DialError) -> Self {
        Self { outcome: DialOutcome::Invalid, ..Self::invalid(format!("not a valid number: {error}")) }
    }
}

impl<F: Failure> From<F> for AdapterError {
    fn from(error: F) -> Self {
        Self { retry_after: error.retry_after(), ..Self::new(error.kind(), error.to_string()) }
    }
}

// === impl FailureLog ===

impl FailureLog {
    /// Starts an API's counters at zero, so that their first increase is visible.
    pub fn initialize(api: Api) {
        KINDS.into_iter().for_each(|kind| count_failures(api, label(kind), 0));
    }

    pub fn record(&self, api: Api, error: &AdapterError) {
        self.record_as(api, label(error.kind), || error.message.clone());
    }

    pub fn record_as(&self, api: Api, reason: &'static str, detail: impl FnOnce() -> String) {
        count_failures(api, reason, 1);
        let (now, key, mut last_logged) = (Instant::now(), (api.as_str(), reason), self.0.lock());
        if last_logged.get(&key).is_none_or(|last| now.duration_since(*last) >= LOG_INTERVAL) {
            last_logged.insert(key, now);
            drop(last_logged);
            tracing::warn!(api = api.as_str(), why = reason, "rejected a request (logged once a minute): {}", detail());
        }
    }
}

fn count_failures(api: Api, reason: &'static str, requests: u64) {
    metrics::counter!("dnc_integration_failures_total", "api" => api.as_str(), "why" => reason).increment(requests);
}

fn label(kind: FailureKind) -> &'static str {
    match kind {
        FailureKind::Unauthenticated => "unauthenticated",
        FailureKind::Forbidden => "forbidden",
        FailureKind::Invalid | FailureKind::Precondition | FailureKind::Exists => "invalid",
        FailureKind::NotFound => "not_found",
        FailureKind::Exhausted => "overloaded",
        FailureKind::Unavailable | FailureKind::Aborted | FailureKind::Internal => "unavailable",
    }
}
