//! Reports a predecessor: an earlier cluster that this one replaces. No number is CLEAR until the predecessor's data is
//! restored.

use dnc_core::catalog::{Change, PredecessorClue};
use dnc_core::release::TENANT_ISOLATION;
use dnc_planted::Bug;

use crate::SharedCluster;
use crate::commit::{self, ChangeError};

/// Makes this cluster wait for a restore of cluster `other`, unless the catalog already knows that ID. Returns false if
/// the feature level is too low.
pub async fn report(cluster: &SharedCluster, other: u128, clue: PredecessorClue) -> Result<bool, ChangeError> {
    if cluster.snapshot().catalog.knows_cluster(other) || dnc_planted::is(Bug::PredecessorIgnored) {
        return Ok(true);
    }
    if !cluster.reaches_level(TENANT_ISOLATION).await {
        return Ok(false);
    }
    tracing::warn!(
        other = format!("{other:032x}"),
        ?clue,
        "this cluster replaces another one; unlisted numbers are UNKNOWN until `dnc backup restore LOCATION --latest --with-keys` or `dnc \
         backup start-fresh`"
    );
    commit::propose_and_confirm(cluster, &Change::AwaitRestore { cluster: other, clue }, commit::deadline()).await?;
    Ok(true)
}
