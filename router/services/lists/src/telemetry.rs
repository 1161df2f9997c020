//! What is counted of imports and syncs.

use dnc_core::registry::Outcome;
use metrics::{counter, gauge};

/// An import ended; `numbers` is how many it read.
pub fn import(outcome: &'static str, numbers: u64) {
    counter!("dnc_imports_total", "outcome" => outcome).increment(1);
    counter!("dnc_import_numbers_total").increment(numbers);
}

/// A sync ended.
pub fn sync(outcome: &'static str) {
    counter!("dnc_syncs_total", "outcome" => outcome).increment(1);
}

/// Where lists come from, somebody said that too much was asked.
pub fn source_rate_limited() {
    counter!("dnc_source_rate_limited_total").increment(1);
}

/// A registry's oldest list is so many days old, and can be answered from for so many more.
pub fn list_age(registry: &str, days: f64, stale_in: f64) {
    gauge!("dnc_registry_list_age_days", "registry" => registry.to_owned()).set(days);
    gauge!("dnc_registry_stale_in_days", "registry" => registry.to_owned()).set(stale_in);
}

/// Starts the metrics that alerts use at zero, so that their first increase is visible.
pub fn initialize() {
    for outcome in [Outcome::Done, Outcome::Skipped, Outcome::Failed, Outcome::Held] {
        counter!("dnc_syncs_total", "outcome" => outcome.as_str()).absolute(0);
    }
    counter!("dnc_source_rate_limited_total").absolute(0);
}
