//! The metrics of the audit log.

use metrics::{counter, gauge};

/// Records that everything queued up to this time (Unix milliseconds) is archived.
pub fn set_archived_time(ms: u64) {
    gauge!("dnc_audit_archived_timestamp_seconds").set(ms as f64 / 1_000.0);
}

/// Counts gaps that were written to the log.
pub fn count_gaps(count: u64) {
    counter!("dnc_audit_gaps_total").increment(count);
}

/// Records whether a witness signed the last checkpoint sent to it.
pub fn set_witness_status(name: &str, has_signed: bool) {
    gauge!("dnc_audit_witness_signs", "witness" => name.to_owned()).set(f64::from(u8::from(has_signed)));
}
