//! What is counted of the audit log.

use metrics::{counter, gauge};

/// All that waited at this time is in the archive, milliseconds since 1970.
pub fn archived(ms: u64) {
    gauge!("dnc_audit_archived_timestamp_seconds").set(ms as f64 / 1_000.0);
}

/// So many gaps were written into the log.
pub fn gaps(count: u64) {
    counter!("dnc_audit_gaps_total").increment(count);
}

/// Whether a witness has signed when it was asked last.
pub fn witness(name: &str, has_signed: bool) {
    gauge!("dnc_audit_witness_signs", "witness" => name.to_owned()).set(f64::from(u8::from(has_signed)));
}
