//! Records the result of each import in its registry's history in the catalog. Imports share that history, and its
//! record type, with syncs (downloads).

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_core::base::ids::{RegistryId, VersionId};
use dnc_core::catalog::Change;
use dnc_core::registry::{SyncOutcome, SyncRecord, SyncTrigger};
use dnc_proto::v1;
use tracing::warn;

use super::error::Error;

/// Recording is best effort: a timeout does not affect the import.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_MESSAGE_CHARS: usize = 500;

/// Identifies an import or activation in the history.
#[derive(Clone, Copy, Debug)]
pub struct Job {
    pub id: u128,
    /// How the job was started.
    pub trigger: SyncTrigger,
    /// The start time, in Unix milliseconds.
    pub started_ms: u64,
}

/// Builds the history record for an import's result.
pub fn import_record(job: Job, outcome: &Result<v1::ImportResult, Error>) -> SyncRecord {
    match outcome {
        Ok(result) => SyncRecord {
            version: Some(VersionId(result.version)),
            added: result.added,
            removed: result.dropped,
            unchanged: result.unchanged,
            ..job.into_record(SyncOutcome::Done, &forced_message(result))
        },
        // The version is active, so the import succeeded. The message reports the failed propagation.
        Err(error @ Error::NotPropagated { version, .. }) => {
            SyncRecord { version: Some(*version), ..job.into_record(SyncOutcome::Done, &error.to_string()) }
        }
        Err(error @ Error::Held { .. }) => job.into_record(SyncOutcome::Held, &error.to_string()),
        Err(error) => job.into_record(SyncOutcome::Failed, &error.to_string()),
    }
}

/// Lists the safety checks that `force` overrode. Empty if the import was not forced.
pub fn forced_message(result: &v1::ImportResult) -> String {
    if !result.forced {
        return String::new();
    }
    let messages: Vec<&str> = result.objections.iter().map(|failure| failure.message.as_str()).collect();
    format!("forced: {}", messages.join("; "))
}

/// Appends a record to the registry's history. A failure is only logged.
pub async fn append(cluster: &SharedCluster, registry: RegistryId, record: SyncRecord) {
    let change = Change::EndSync { registry, record, next_ms: None };
    if let Err(error) = cluster.propose(&change, PROPOSE_TIMEOUT).await {
        warn!(%registry, %error, "failed to record import result");
    }
}

// === impl Job ===

impl Job {
    /// Builds the job's record, with the current time as its completion time.
    pub fn into_record(self, outcome: SyncOutcome, message: &str) -> SyncRecord {
        SyncRecord {
            sync: self.id,
            trigger: self.trigger,
            started_ms: self.started_ms,
            completed_ms: now_ms(),
            outcome,
            version: None,
            added: 0,
            removed: 0,
            unchanged: 0,
            message: message.chars().take(MAX_MESSAGE_CHARS).collect(),
        }
    }
}
