//! What is counted of opt-outs, exemptions and rules.

use metrics::{counter, gauge};

/// What is done with suppressions, as metrics name it.
const SUPPRESSION_OPS: [&str; 5] = ["add", "remove", "verify", "import", "erase"];

/// An opt-out was added or removed, or was to be.
pub fn suppression(op: &'static str, outcome: &'static str) {
    counter!("dnc_suppressions_total", "op" => op, "outcome" => outcome).increment(1);
}

/// An exemption was granted or revoked, or was to be.
pub fn exemptions(op: &'static str, done: bool, count: u64) {
    let outcome = if done { "done" } else { "failed" };
    counter!("dnc_exemptions_total", "op" => op, "outcome" => outcome).increment(count);
}

/// So many rules of a type are in force on this router.
pub fn rules(kind: &'static str, count: u32) {
    gauge!("dnc_rules", "type" => kind).set(count);
}

/// Starts the metrics that alerts use at zero, so that their first increase is visible.
pub fn initialize() {
    for op in SUPPRESSION_OPS {
        counter!("dnc_suppressions_total", "op" => op, "outcome" => "done").absolute(0);
    }
}
