//! The metrics of backups.

use metrics::{counter, gauge};

/// A backup was made, verified or restored, or was to be.
pub fn backup(op: &'static str, done: bool) {
    let outcome = if done { "done" } else { "failed" };
    counter!("dnc_backups_total", "op" => op, "outcome" => outcome).increment(1);
}

/// The next backup by schedule is due at this time, milliseconds since 1970; if that has passed, there is none since.
pub fn backup_due(ms: u64) {
    gauge!("dnc_backup_due_timestamp_seconds").set(ms as f64 / 1_000.0);
}

/// The age of the oldest change that the backup location may lack; `None` while no change log is expected.
pub fn backup_lag(ms: Option<u64>) {
    gauge!("dnc_backup_lag_seconds").set(ms.map_or(f64::NAN, |ms| ms as f64 / 1_000.0));
}
