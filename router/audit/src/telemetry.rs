//! What is counted of the audit log.

use metrics::{counter, gauge};

/// What has become of so many of this router's records: `replicated`, `dropped`, or `unconfirmed`.
pub fn records(outcome: &'static str, count: u64) {
    counter!("dnc_audit_records_total", "outcome" => outcome).increment(count);
}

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

/// Says what it means, for the exporter.
pub fn describe() {
    metrics::describe_counter!(
        "dnc_audit_records_total",
        "audit records that this router replicated, dropped, or could not confirm for a strict check"
    );
    metrics::describe_gauge!(
        "dnc_audit_archived_timestamp_seconds",
        "Unix time at which all pending audit records were last archived"
    );
    metrics::describe_counter!("dnc_audit_gaps_total", "gaps that this router recorded in the audit log");
    metrics::describe_gauge!("dnc_audit_witness_signs", "whether the witness co-signed the last checkpoint sent to it");
}
