//! Reports a predecessor: an earlier cluster that this one replaces. No number is CLEAR until the predecessor's data is
//! restored.

use dnc_core::base::release::{LEVEL_5, LEVEL_6};
use dnc_core::catalog::{Change, PredecessorEvidence};
use dnc_planted::Bug;

use crate::SharedCluster;
use crate::commit::{self, ChangeError};

/// Makes this cluster wait for a restore of cluster `other`, unless the catalog already knows that ID. `clue` is how it
/// was detected. Returns false below feature level 5, which added this state. Chaos test builds can skip the report as
/// a deliberate ("planted") bug.
pub async fn report(cluster: &SharedCluster, other: u128, clue: PredecessorEvidence) -> Result<bool, ChangeError> {
    if cluster.snapshot().catalog.knows_cluster(other) || dnc_planted::is_bug_enabled(Bug::PredecessorIgnored) {
        return Ok(true);
    }
    if !cluster.wait_for_level(LEVEL_5).await {
        return Ok(false);
    }
    // The cluster must wait even if its level cannot record the real evidence.
    let is_recordable = clue != PredecessorEvidence::BackupLocation || cluster.wait_for_level(LEVEL_6).await;
    let clue = if is_recordable { clue } else { PredecessorEvidence::ExpectedId };
    tracing::warn!(
        other = format!("{other:032x}"),
        ?clue,
        "this cluster replaces another one; unlisted numbers are UNKNOWN until `dnc backup restore LOCATION --latest --with-keys` or `dnc \
         backup start-fresh`"
    );
    commit::propose_and_confirm(cluster, &Change::AwaitRestore { cluster: other, clue }, commit::deadline()).await?;
    Ok(true)
}
