//! Reports a cluster whose place this one takes, so that no number is CLEAR until its data is restored.

use dnc_core::catalog::{Change, Clue};
use dnc_core::release::TENANT_ISOLATION;
use dnc_planted::Bug;

use crate::SharedCluster;
use crate::decide::{self, ChangeError};

/// Makes the cluster await the restore of another one, unless it knows that one. Returns false if the feature level is too low.
pub async fn report(cluster: &SharedCluster, other: u128, clue: Clue) -> Result<bool, ChangeError> {
    if cluster.known().catalog.knows_cluster(other) || dnc_planted::is(Bug::PredecessorIgnored) {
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
    decide::decide(cluster, &Change::AwaitRestore { cluster: other, clue }, decide::deadline()).await?;
    Ok(true)
}
