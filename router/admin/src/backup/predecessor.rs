//! A new cluster that takes the place of a lost one: finding that out at startup, and the decision to do without its data.

use std::time::Duration;

use dnc_cluster::{can_answer, decide, predecessor};
use dnc_core::catalog::{Catalog, Change, Clue};
use dnc_proto::v1;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{Backups, Error};

/// The time to read the archive's owner. If it takes longer, the archiver reports it later.
const READ_OWNER: Duration = Duration::from_secs(2);
/// The time between attempts.
const RETRY: Duration = Duration::from_secs(1);

impl Backups {
    /// Makes the cluster await a restore if it is not the expected one, or not the archive's owner. Cancels `looked` when the cluster
    /// knows, or when it is too old to know.
    pub async fn look_for_predecessor(
        &self,
        expected: Option<u128>,
        archive_owner: impl Future<Output = Option<u128>>,
        looked: CancellationToken,
    ) {
        self.wait_until(|catalog| catalog.founding.is_some()).await;
        let owner = timeout(READ_OWNER, archive_owner).await.ok().flatten();
        let mut found: Vec<_> = [(owner, Clue::Archive), (expected, Clue::ExpectedId)]
            .into_iter()
            .filter_map(|(id, clue)| Some((id?, clue)))
            .collect();
        loop {
            found.retain(|(id, _)| !self.cluster.known().catalog.knows_cluster(*id));
            if found.is_empty() {
                return looked.cancel();
            }
            self.wait_until(can_answer).await;
            let mut reported = Vec::new();
            for (id, clue) in &found {
                reported.push(predecessor::report(&self.cluster, *id, *clue).await);
            }
            if reported.iter().all(Result::is_ok) {
                looked.cancel();
            }
            sleep(RETRY).await;
        }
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
