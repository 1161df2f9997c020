//! Metrics for opt-outs, exemptions and rules.

use metrics::{counter, gauge};

/// The values of the `op` label of `dnc_suppressions_total`.
const SUPPRESSION_OPS: [&str; 5] = ["add", "remove", "verify", "import", "erase"];

/// Counts one opt-out operation by its outcome.
pub fn count_suppression(op: &'static str, outcome: &'static str) {
    counter!("dnc_suppressions_total", "op" => op, "outcome" => outcome).increment(1);
}

/// Counts attempted grants or revocations of exemptions.
pub fn count_exemptions(op: &'static str, succeeded: bool, count: u64) {
    let outcome = if succeeded { "done" } else { "failed" };
    counter!("dnc_exemptions_total", "op" => op, "outcome" => outcome).increment(count);
}

/// Sets the number of rules of one type that are active on this router.
pub fn set_rule_count(kind: &'static str, count: u32) {
    gauge!("dnc_rules", "type" => kind).set(count);
}

/// Starts the metrics that alerts use at zero, so that their first increase is visible.
pub fn initialize() {
    for op in SUPPRESSION_OPS {
        counter!("dnc_suppressions_total", "op" => op, "outcome" => "done").absolute(0);
    }
}
