//! Detects at startup whether this cluster replaces a lost one (its predecessor), and lets an operator start fresh
//! without the predecessor's data.

use std::time::Duration;

use dnc_cluster::{can_serve, commit, predecessor};
use dnc_core::catalog::{Catalog, Change, PredecessorEvidence};
use dnc_proto::v1;
use futures::future::BoxFuture;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Backups, Error};

/// The time limit for reading which cluster owns the audit archive. After it, a cluster that is in use continues, and
/// the archiver reports the owner later.
const READ_OWNER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a new cluster waits for the archive before it logs a warning.
const WARNING_DELAY: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Whether the cluster has no sign of use, no restore and no known predecessor.
fn is_new(catalog: &Catalog) -> bool {
    let has_history = catalog.restored.is_some() || catalog.restoring.is_some() || !catalog.predecessors.is_empty();
    catalog.non_empty_reason().is_none() && catalog.audit.log.is_none() && !has_history
}

impl Backups {
    /// Makes the cluster await a restore if its ID differs from `expected` or from the audit archive's owner.
    ///
    /// Cancels `finished` once the cluster has the result, or if the cluster is in use and the result is unavailable.
    /// Until then the router loads no list, so no number is CLEAR.
    pub fn look_for_predecessor<'a>(
        &'a self,
        expected: Option<u128>,
        archive_owner: BoxFuture<'a, Option<u128>>,
        finished: CancellationToken,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.wait_until(|catalog| catalog.bootstrap.is_some()).await;
            let (archive_checked, setting_checked) = (CancellationToken::new(), CancellationToken::new());
            tokio::join!(
                async {
                    self.report_predecessor(
                        self.find_owner(archive_owner).await,
                        PredecessorEvidence::Archive,
                        &archive_checked,
                    )
                    .await
                },
                self.report_predecessor(expected, PredecessorEvidence::ExpectedId, &setting_checked),
                async {
                    tokio::join!(archive_checked.cancelled(), setting_checked.cancelled());
                    finished.cancel();
                }
            );
        })
    }

    /// Waits for the archive's owner for as long as the cluster is new.
    async fn find_owner(&self, archive_owner: BoxFuture<'_, Option<u128>>) -> Option<u128> {
        let in_use = async {
            sleep(READ_OWNER_TIMEOUT).await;
            self.wait_until(can_serve).await;
            if self.cluster.wait_for(WARNING_DELAY, |catalog| !is_new(catalog)).await.is_err() {
                tracing::warn!(
                    "router is not ready: this cluster is empty, and must open its audit archive to tell whether it replaces another one"
                );
                self.status.lock().is_predecessor_unknown = true;
                self.wait_until(|catalog| !is_new(catalog)).await;
            }
        };
        let owner = tokio::select! {
            owner = archive_owner => owner,
            () = in_use => None,
        };
        self.status.lock().is_predecessor_unknown = false;
        owner
    }

    /// Retries until the catalog has recorded the predecessor, then cancels `settled`. Cancels it early if the cluster
    /// is in use at a feature level that cannot record one, so that its upgrade can finish.
    async fn report_predecessor(&self, other_id: Option<u128>, clue: PredecessorEvidence, settled: &CancellationToken) {
        while let Some(other_id) = other_id.filter(|other_id| !self.cluster.snapshot().catalog.knows_cluster(*other_id))
        {
            self.wait_until(can_serve).await;
            match predecessor::report(&self.cluster, other_id, clue).await {
                Ok(true) => break,
                Ok(false) if !is_new(&self.cluster.snapshot().catalog) => settled.cancel(),
                Ok(false) | Err(_) => {}
            }
            sleep(RETRY_INTERVAL).await;
        }
        settled.cancel();
    }

    /// Stops waiting for a restore, and abandons the predecessors' data.
    pub async fn start_fresh(&self) -> Result<v1::StartedFresh, Error> {
        let (_, mut snapshot) = commit::propose(&self.cluster, &Change::Read, commit::deadline()).await?;
        let cluster_ids: Vec<String> =
            snapshot.catalog.predecessors.awaited.keys().map(|id| format!("{id:032x}")).collect();
        if !cluster_ids.is_empty() {
            (_, snapshot) = commit::propose_and_confirm(&self.cluster, &Change::StartFresh, commit::deadline()).await?;
            tracing::warn!(?cluster_ids, "started fresh; the opt-outs of these clusters do not apply here");
        }
        Ok(v1::StartedFresh { cluster_ids, revision: snapshot.catalog.view_revision })
    }

    async fn wait_until(&self, condition: fn(&Catalog) -> bool) {
        while self.cluster.wait_for(super::OPERATION_TIMEOUT, condition).await.is_err() {}
    }
}
