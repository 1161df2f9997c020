//! The record of a check, and what a strict tenant is told without one.

use dnc_core::audit::Recording;
use dnc_core::verdict::Judgement;
use dnc_read::route::Judgements;
use tokio::time::Instant;

use crate::{AuditSink, CheckRecord, telemetry};

/// Records checks as their tenant's policy says. If they must not be answered as they were judged, what is answered instead.
///
/// `recorder` is none while no log is open.
pub async fn record(
    recorder: Option<&dyn AuditSink>,
    how: Recording,
    checked: CheckRecord<'_>,
    deadline: Instant,
) -> Option<Judgements> {
    let recorded =
        recorder.filter(|_| how != Recording::Off).map(|recorder| (recorder, recorder.record_checks(&checked)));
    if how != Recording::Strict {
        return None;
    }
    if let Some((recorder, receipt)) = recorded
        && recorder.is_replicated(receipt, deadline).await
    {
        return None;
    }
    telemetry::audit_records("unconfirmed", checked.numbers.len() as u64);
    let unknown = Judgements::all(Judgement::unavailable(), checked.numbers.len());
    // The first record may still get there. This one comes after it, and says what the caller was told.
    if let Some(recorder) = recorder {
        recorder.record_checks(&CheckRecord { judgements: &unknown, ..checked });
    }
    Some(unknown)
}
