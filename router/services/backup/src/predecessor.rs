//! A new cluster that takes the place of a lost one: finding that out at startup, and the decision to do without its data.

use std::time::Duration;

use dnc_cluster::{can_answer, decide, predecessor};
use dnc_core::catalog::{Catalog, Change, Clue};
use dnc_proto::v1;
use futures::future::BoxFuture;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Backups, Error};

/// The time to find the archive's owner. After it, a cluster in use goes on, and the archiver reports the owner later.
const READ_OWNER: Duration = Duration::from_secs(2);
/// The time after which a new cluster says what it waits for.
const PATIENCE: Duration = Duration::from_secs(10);
/// The time between attempts.
const RETRY: Duration = Duration::from_secs(1);

/// Whether nothing shows yet that the cluster is in use, or what it replaces.
fn is_new(catalog: &Catalog) -> bool {
    let has_past = catalog.restored.is_some() || catalog.restoring.is_some() || !catalog.predecessors.is_empty();
    catalog.not_empty().is_none() && catalog.audit.log.is_none() && !has_past
}

impl Backups {
    /// Makes the cluster await a restore if it is not the expected one, or not the archive's owner. Cancels `looked` when the cluster
    /// knows, or when it is in use and cannot know. Until then the router loads no list, so no number is CLEAR.
    pub fn look_for_predecessor<'a>(
        &'a self,
        expected: Option<u128>,
        archive_owner: BoxFuture<'a, Option<u128>>,
        looked: CancellationToken,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.wait_until(|catalog| catalog.founding.is_some()).await;
            let (by_archive, by_setting) = (CancellationToken::new(), CancellationToken::new());
            tokio::join!(
                async { self.report(self.find_owner(archive_owner).await, Clue::Archive, &by_archive).await },
                self.report(expected, Clue::ExpectedId, &by_setting),
                async {
                    tokio::join!(by_archive.cancelled(), by_setting.cancelled());
                    looked.cancel();
                }
            );
        })
    }

    /// Waits for the archive's owner for as long as the cluster is new.
    async fn find_owner(&self, archive_owner: BoxFuture<'_, Option<u128>>) -> Option<u128> {
        let in_use = async {
            sleep(READ_OWNER).await;
            self.wait_until(can_answer).await;
            if self.cluster.wait_for(PATIENCE, |catalog| !is_new(catalog)).await.is_err() {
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

    /// Reports a predecessor until the cluster knows it. Cancels `settled` then, or before if the cluster is in use at a feature level
    /// that cannot record one: its upgrade must be able to finish.
    async fn report(&self, other: Option<u128>, clue: Clue, settled: &CancellationToken) {
        while let Some(other) = other.filter(|other| !self.cluster.known().catalog.knows_cluster(*other)) {
            self.wait_until(can_answer).await;
            match predecessor::report(&self.cluster, other, clue).await {
                Ok(true) => break,
                Ok(false) if !is_new(&self.cluster.known().catalog) => settled.cancel(),
                Ok(false) | Err(_) => {}
            }
            sleep(RETRY).await;
        }
        settled.cancel();
    }

    /// Gives up the data of the clusters whose restore is awaited.
    pub async fn start_fresh(&self) -> Result<v1::StartedFresh, Error> {
        let (_, mut known) = decide::propose(&self.cluster, &Change::Read, decide::deadline()).await?;
        let cluster_ids: Vec<String> =
            known.catalog.predecessors.awaited.keys().map(|id| format!("{id:032x}")).collect();
        if !cluster_ids.is_empty() {
            (_, known) = decide::decide(&self.cluster, &Change::StartFresh, decide::deadline()).await?;
            tracing::warn!(?cluster_ids, "started fresh; the opt-outs of these clusters do not apply here");
        }
        Ok(v1::StartedFresh { cluster_ids, revision: known.catalog.view_revision })
    }

    async fn wait_until(&self, condition: fn(&Catalog) -> bool) {
        while self.cluster.wait_for(super::LIMIT, condition).await.is_err() {}
    }
}
