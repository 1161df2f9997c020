//! Writes the audit record of a check. A tenant with strict recording gets UNKNOWN unless the record is replicated in
//! time.

use dnc_core::catalog::audit::RecordingMode;
use dnc_core::verdict::Evaluation;
use dnc_read::route::Evaluations;
use tokio::time::Instant;

use crate::{AuditSink, CheckRecord, telemetry};

/// A bulk check was not recorded, because the audit log has no capacity for it.
pub struct Congestion;

/// Records checks according to the tenant's `mode`, after waiting while the audit log is congested. Returns replacement
/// results if the real ones must be withheld.
///
/// `recorder` is `None` while no audit log is open.
pub async fn record(
    recorder: Option<&dyn AuditSink>,
    mode: RecordingMode,
    checks: CheckRecord<'_>,
    is_bulk: bool,
    deadline: Instant,
) -> Result<Option<Evaluations>, Congestion> {
    let (recorder, is_strict) = (recorder.filter(|_| mode != RecordingMode::Off), mode == RecordingMode::Strict);
    if let Some(recorder) = recorder {
        // A strict check needs most of its time for replication.
        let until =
            if is_strict { deadline - deadline.saturating_duration_since(Instant::now()) * 3 / 4 } else { deadline };
        if let Some(delay) = recorder.backpressure(checks.scope.tenant, is_bulk, until)
            && !delay.await
            && is_bulk
            && is_strict
        {
            return Err(Congestion);
        }
        let receipt = if is_bulk {
            recorder.try_record_bulk(&checks).ok_or(Congestion)?
        } else {
            recorder.record_checks(&checks)
        };
        if is_strict && recorder.wait_until_replicated(receipt, deadline).await {
            return Ok(None);
        }
    }
    if !is_strict {
        return Ok(None);
    }
    telemetry::count_audit_records("unconfirmed", checks.numbers.len() as u64);
    let unknown = Evaluations::uniform(Evaluation::unavailable(), checks.numbers.len());
    // The first record may still be replicated. This one follows it, and has the result that the client received.
    if let Some(recorder) = recorder {
        recorder.record_checks(&CheckRecord { evaluations: &unknown, ..checks });
    }
    Ok(Some(unknown))
}
