//! Watches whether the clusters that this one replaces still serve, or have logged changes that are missing here.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_core::catalog::Catalog;
use dnc_diagnostic::{Diagnose, Diagnostic};
use tokio::time::{Instant, sleep};

use crate::change_log::{ChangeLog, Checkpoint, Head};
use crate::store::BackupStore;
use crate::{Backups, Error, ReplacedCluster};

const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A predecessor counts as serving for this long after its log last advanced.
const SERVING_TIMEOUT: Duration = Duration::from_secs(30);

/// The last checkpoint seen of each predecessor, and when it was seen to advance.
type Sightings = BTreeMap<u128, (Checkpoint, Option<Instant>)>;

/// How many changes `head`, of cluster `id`, has beyond those that were restored here.
fn missing_changes(catalog: &Catalog, id: u128, head: &Head) -> u64 {
    let merged = catalog.predecessors.merged_changes.get(&id).filter(|_| catalog.restoring.is_none());
    merged.map_or(0, |merged| head.checkpoint.change_count().saturating_sub(*merged))
}

impl Backups {
    /// Keeps the marks in this router's location, and `replaced` in [`Self::status`], up to date. Never returns.
    pub(crate) async fn watch_replaced_clusters(&self) {
        let mut sightings = Sightings::new();
        loop {
            self.wait_until(|catalog| !catalog.predecessors.kinds.is_empty()).await;
            // The change log's writer reports an unreachable location.
            if let Ok(replaced) = self.observe_replaced(&mut sightings).await {
                self.status.lock().replaced = replaced;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn observe_replaced(&self, sightings: &mut Sightings) -> Result<BTreeMap<u128, ReplacedCluster>, Error> {
        let (snapshot, mut replaced) = (self.cluster.snapshot(), BTreeMap::new());
        let store = BackupStore::open(&self.options.place, &self.list_options.sync).await?;
        for id in snapshot.catalog.watched_predecessors() {
            // A cluster that an earlier successor replaced has that one's mark.
            let head = match snapshot.catalog.predecessors.kinds.get(&id) {
                Some(kind) => self.sync_mark(&self.options.place, id, *kind, /* needs_log */ true).await?,
                None => ChangeLog::of_cluster(&store, id).head().await?,
            };
            let Some(head) = head else { continue };
            let (last, advanced_at) = sightings.entry(id).or_insert_with(|| (head.checkpoint.clone(), None));
            if std::mem::replace(last, head.checkpoint.clone()) != head.checkpoint {
                *advanced_at = Some(Instant::now());
            }
            let is_serving = !head.is_replaced && advanced_at.is_some_and(|at| at.elapsed() < SERVING_TIMEOUT);
            let missing_changes = missing_changes(&self.cluster.snapshot().catalog, id, &head);
            let marks = ChangeLog::of_cluster(&store, id).marks().await?;
            let is_reinstated = !marks.is_empty() && marks.iter().all(|(_, mark)| mark.is_lifted);
            replaced.insert(id, ReplacedCluster { is_serving, is_reinstated, missing_changes });
        }
        Ok(replaced)
    }

    /// Each predecessor whose log in `store` is known to have changes that are missing here, and their number.
    pub(super) async fn missing_changes_in(&self, store: &BackupStore) -> Vec<(u128, u64)> {
        let (snapshot, mut missing) = (self.cluster.snapshot(), Vec::new());
        for id in snapshot.catalog.watched_predecessors() {
            if let Ok(Some(head)) = ChangeLog::of_cluster(store, id).head().await {
                missing.push((id, missing_changes(&snapshot.catalog, id, &head)));
            }
        }
        missing.retain(|(_, changes)| *changes > 0);
        missing
    }

    /// A note for each predecessor, other than the `restored` one, with changes that are missing here. Looks in the given
    /// location and in this router's own.
    pub(crate) async fn describe_missing_changes(
        &self,
        (store, location): (&BackupStore, &str),
        restored: u128,
    ) -> Vec<Diagnostic> {
        let mut missing: BTreeMap<u128, u64> = self.missing_changes_in(store).await.into_iter().collect();
        if let Some(own) = self.open_other(location).await {
            missing.extend(self.missing_changes_in(&own).await);
        }
        missing.remove(&restored);
        let errors = missing.into_iter().map(|(cluster, changes)| Error::ChangesNotRestored { cluster, changes });
        errors.map(|error| error.reason().message(error.to_string())).collect()
    }
}
