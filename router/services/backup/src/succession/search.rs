//! Detects at startup whether this cluster replaces a lost one (its predecessor), and lets an operator start fresh
//! without the predecessor's data.

use std::ops::ControlFlow;
use std::time::Duration;

use dnc_cluster::{can_serve, commit, predecessor};
use dnc_core::catalog::{Catalog, Change, Fence, PredecessorEvidence};
use dnc_proto::v1;
use dnc_retry::{RetryPolicy, retry_until_done};
use futures::future::BoxFuture;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::neighbors;
use crate::store::BackupStore;
use crate::{Backups, Error, SearchObstacle};

/// The time limit for reading which cluster owns the audit archive. After it, a cluster that is in use continues, and
/// the archiver reports the owner later.
const READ_OWNER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a new cluster waits for the archive before it logs a warning.
const WARNING_DELAY: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Whether the cluster has no sign of use, no restore and no known predecessor.
fn is_new(catalog: &Catalog) -> bool {
    is_unused(catalog) && catalog.predecessors.is_empty() && catalog.audit.log.is_none()
}

/// Whether the cluster could still be restored. Until a list is loaded, no number is CLEAR.
pub(super) fn is_unused(catalog: &Catalog) -> bool {
    catalog.non_empty_reason().is_none() && catalog.restored.is_none() && catalog.restoring.is_none()
}

impl Backups {
    /// Makes the cluster await a restore if the audit archive belongs to another cluster. An unused cluster also awaits
    /// one if its ID is not `expected`, or if the backup location has a cluster that has stopped.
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
            // In a cluster that is in use, a wrong ID is a mistake in this router's settings, and fences only this router.
            let expected = expected.filter(|_| is_unused(&self.cluster.snapshot().catalog));
            let (archive_checked, setting_checked) = (CancellationToken::new(), CancellationToken::new());
            tokio::join!(
                async {
                    let owner = self.find_owner(archive_owner).await;
                    self.report_predecessor(owner, PredecessorEvidence::Archive, &archive_checked).await
                },
                self.report_predecessor(expected, PredecessorEvidence::ExpectedId, &setting_checked),
                async {
                    // The catalog keeps the first evidence for a cluster, and sharing a location is the weakest.
                    let (lost, (), ()) = tokio::join!(
                        self.find_lost_neighbors(),
                        archive_checked.cancelled(),
                        setting_checked.cancelled()
                    );
                    for other in lost {
                        let settled = CancellationToken::new();
                        self.report_predecessor(Some(other), PredecessorEvidence::BackupLocation, &settled).await;
                    }
                    let cache = self.cluster.cache();
                    cache.wait_for_snapshot(|snapshot| snapshot.local.fence != Some(Fence::Starting)).await;
                    cache.update_local(|local| local.is_searching = false);
                    finished.cancel();
                }
            );
        })
    }

    /// Looks in the backup location for clusters that this one may replace, for as long as this one is unused.
    async fn find_lost_neighbors(&self) -> Vec<u128> {
        let find = || async {
            let store = BackupStore::open(&self.options.place, &self.list_options.sync).await?;
            neighbors::find_lost(&store, self.own_id()?).await
        };
        let attempt = || async {
            if !self.status().is_configured || !is_unused(&self.cluster.snapshot().catalog) {
                return ControlFlow::Break(Vec::new());
            }
            let error = match find().await {
                Ok(lost) => return ControlFlow::Break(lost),
                // The cluster is safe already, and its restore may come from another location.
                Err(_) if self.cluster.snapshot().catalog.awaits_restore() => return ControlFlow::Break(Vec::new()),
                Err(error) => error,
            };
            if self.status.lock().search_obstacle.replace(SearchObstacle::Location(error.to_string())).is_none() {
                tracing::warn!(
                    why = %error,
                    "router is not ready: this cluster is empty, and must read its backup location to tell whether it replaces another one"
                );
            }
            ControlFlow::Continue(())
        };
        let lost = retry_until_done(RetryPolicy::fixed(RETRY_INTERVAL), attempt).await;
        self.status.lock().search_obstacle.take_if(|obstacle| matches!(obstacle, SearchObstacle::Location(_)));
        lost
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
                self.status.lock().search_obstacle = Some(SearchObstacle::Archive);
                self.wait_until(|catalog| !is_new(catalog)).await;
            }
        };
        let owner = tokio::select! {
            owner = archive_owner => owner,
            () = in_use => None,
        };
        self.status.lock().search_obstacle.take_if(|obstacle| matches!(obstacle, SearchObstacle::Archive));
        owner
    }

    /// Retries until the catalog has recorded the predecessor, then cancels `settled`. Cancels it early if the cluster
    /// is in use at a feature level that cannot record one, so that its upgrade can finish.
    async fn report_predecessor(&self, other_id: Option<u128>, clue: PredecessorEvidence, settled: &CancellationToken) {
        let attempt = || async {
            let unknown_id = other_id.filter(|other_id| !self.cluster.snapshot().catalog.knows_cluster(*other_id));
            let Some(other_id) = unknown_id else { return ControlFlow::Break(()) };
            self.wait_until(can_serve).await;
            match predecessor::report(&self.cluster, other_id, clue).await {
                Ok(true) => return ControlFlow::Break(()),
                Ok(false) if !is_new(&self.cluster.snapshot().catalog) => settled.cancel(),
                Ok(false) | Err(_) => {}
            }
            ControlFlow::Continue(())
        };
        retry_until_done(RetryPolicy::fixed(RETRY_INTERVAL), attempt).await;
        settled.cancel();
    }

    /// Stops waiting for a restore, and abandons the predecessors' data. That includes the cluster that this router is
    /// fenced for expecting.
    pub async fn start_fresh(&self) -> Result<v1::StartedFresh, Error> {
        if let Some(Fence::UnexpectedCluster { expected }) = self.cluster.snapshot().fence {
            predecessor::report(&self.cluster, expected, PredecessorEvidence::ExpectedId).await?;
        }
        let (_, mut snapshot) = commit::propose(&self.cluster, &Change::Read, commit::deadline()).await?;
        let cluster_ids: Vec<String> =
            snapshot.catalog.predecessors.awaited.keys().map(|id| format!("{id:032x}")).collect();
        if !cluster_ids.is_empty() {
            (_, snapshot) = commit::propose_and_confirm(&self.cluster, &Change::StartFresh, commit::deadline()).await?;
            tracing::warn!(?cluster_ids, "started fresh; the opt-outs of these clusters do not apply here");
        }
        self.refresh_fence().await;
        Ok(v1::StartedFresh { cluster_ids, revision: snapshot.catalog.view_revision })
    }
}
