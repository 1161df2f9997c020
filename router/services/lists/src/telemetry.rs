//! Metrics of list imports and syncs.

use dnc_core::registry::SyncOutcome;
use metrics::{counter, gauge};

/// Counts a finished import and the numbers that it parsed.
pub fn record_import(outcome: &'static str, numbers: u64) {
    counter!("dnc_imports_total", "outcome" => outcome).increment(1);
    counter!("dnc_import_numbers_total").increment(numbers);
}

/// Counts a finished sync.
pub fn record_sync(outcome: &'static str) {
    counter!("dnc_syncs_total", "outcome" => outcome).increment(1);
}

/// Counts an HTTP 429 response from a list's source.
pub fn record_source_rate_limited() {
    counter!("dnc_source_rate_limited_total").increment(1);
}

/// Sets the age of a registry's oldest list, and the days until it expires.
pub fn set_list_age(registry: &str, days: f64, expires_in_days: f64) {
    gauge!("dnc_registry_list_age_days", "registry" => registry.to_owned()).set(days);
    gauge!("dnc_registry_stale_in_days", "registry" => registry.to_owned()).set(expires_in_days);
}

/// Starts the metrics that alerts use at zero, so that their first increase is visible.
pub fn initialize() {
    for outcome in [SyncOutcome::Done, SyncOutcome::Skipped, SyncOutcome::Failed, SyncOutcome::Held] {
        counter!("dnc_syncs_total", "outcome" => outcome.as_str()).absolute(0);
    }
    counter!("dnc_source_rate_limited_total").absolute(0);
}
