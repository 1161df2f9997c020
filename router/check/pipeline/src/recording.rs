//! Writes the audit record of a check. A tenant with strict recording gets UNKNOWN unless the record is replicated in
//! time.

use dnc_core::audit::RecordingMode;
use dnc_core::verdict::Evaluation;
use dnc_read::route::Evaluations;
use tokio::time::Instant;

use crate::{AuditSink, CheckRecord, telemetry};

/// Records checks according to the tenant's `mode`. Returns replacement results if the real ones must be withheld.
///
/// `recorder` is `None` while no audit log is open.
pub async fn record(
    recorder: Option<&dyn AuditSink>,
    mode: RecordingMode,
    checks: CheckRecord<'_>,
    is_bulk: bool,
    deadline: Instant,
) -> Option<Evaluations> {
    let recorder = recorder.filter(|_| mode != RecordingMode::Off);
    if let Some(delay) = recorder.and_then(|recorder| recorder.backpressure(is_bulk, deadline)) {
        delay.await;
    }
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
