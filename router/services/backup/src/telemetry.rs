//! Backup metrics.

use metrics::{counter, gauge};

/// Counts a finished create, verify or restore operation by outcome.
pub fn record_operation(op: &'static str, succeeded: bool) {
    let outcome = if succeeded { "done" } else { "failed" };
    counter!("dnc_backups_total", "op" => op, "outcome" => outcome).increment(1);
}

/// Sets when the next scheduled backup is due, in Unix milliseconds. A time in the past means that it is overdue.
pub fn set_backup_due(ms: u64) {
    gauge!("dnc_backup_due_timestamp_seconds").set(ms as f64 / 1_000.0);
}

/// Sets the age of the oldest change that the backup location may lack. `None` while no change log is expected. The age
/// is infinite if the backup cannot be restored at all.
pub fn set_backup_lag(ms: Option<u64>, is_unrestorable: bool) {
    let seconds = if is_unrestorable { f64::INFINITY } else { ms.map_or(f64::NAN, |ms| ms as f64 / 1_000.0) };
    gauge!("dnc_backup_lag_seconds").set(seconds);
}

/// Sets how many predecessors and successors may have opt-outs that this cluster lacks while it serves.
pub fn set_replacement_conflicts(clusters: usize) {
    gauge!("dnc_replacement_conflicts").set(clusters as f64);
}
