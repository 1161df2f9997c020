//! Writes the audit record of a check. A tenant with strict recording gets UNKNOWN unless the record is replicated in
//! time.

use dnc_core::audit::RecordingMode;
use dnc_core::verdict::Evaluation;
use dnc_read::route::Evaluations;
use tokio::time::Instant;

use crate::{AuditBacklog, AuditSink, CheckRecord, telemetry};

/// Waits while the audit log is congested. Returns `false` if a bulk check must be rejected, because it cannot be recorded.
pub async fn admit(recorder: Option<&dyn AuditSink>, mode: RecordingMode, is_bulk: bool, deadline: Instant) -> bool {
    let recorder = recorder.filter(|_| mode != RecordingMode::Off);
    let is_strict = mode == RecordingMode::Strict;
    // A strict check needs most of its time for replication.
    let until =
        if is_strict { deadline - deadline.saturating_duration_since(Instant::now()) * 3 / 4 } else { deadline };
    let Some(delay) = recorder.and_then(|recorder| recorder.backpressure(is_bulk, until)) else { return true };
    match delay.await {
        AuditBacklog::Passed => true,
        AuditBacklog::Long => !(is_bulk && is_strict),
        AuditBacklog::TooLong => !is_bulk,
    }
}

/// Records checks according to the tenant's `mode`. Returns replacement results if the real ones must be withheld.
///
/// `recorder` is `None` while no audit log is open.
pub async fn record(
    recorder: Option<&dyn AuditSink>,
    mode: RecordingMode,
    checks: CheckRecord<'_>,
    deadline: Instant,
) -> Option<Evaluations> {
    let recorder = recorder.filter(|_| mode != RecordingMode::Off);
    let recorded = recorder.map(|recorder| (recorder, recorder.record_checks(&checks)));
    if mode != RecordingMode::Strict {
        return None;
    }
    if let Some((recorder, receipt)) = recorded
        && recorder.wait_until_replicated(receipt, deadline).await
    {
        return None;
    }
    telemetry::count_audit_records("unconfirmed", checks.numbers.len() as u64);
    let unknown = Evaluations::uniform(Evaluation::unavailable(), checks.numbers.len());
    // The first record may still be replicated. This one follows it, and has the result that the client received.
    if let Some(recorder) = recorder {
        recorder.record_checks(&CheckRecord { evaluations: &unknown, ..checks });
    }
    Some(unknown)
}
