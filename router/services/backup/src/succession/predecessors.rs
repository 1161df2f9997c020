//! Watches whether the clusters that this one replaces still serve, or have logged changes that are missing here.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_core::catalog::{Catalog, RestoreKind};
use dnc_diagnostic::{Diagnose, Diagnostic};
use dnc_retry::Periodic;
use tokio::time::Instant;

use crate::change_log::{ChangeLog, Checkpoint, Head};
use crate::store::BackupStore;
use crate::{Backups, Error, ReplacedCluster};

const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A predecessor counts as serving for this long after its log last advanced.
const SERVING_TIMEOUT: Duration = Duration::from_secs(30);

/// In a bucket, a predecessor that has been silent for this long gets a full look only this often. In between, only its
/// head is read.
const SILENT_INTERVAL: Duration = Duration::from_secs(900);

type Sightings = BTreeMap<u128, Sighting>;

/// What was last seen of a predecessor.
struct Sighting {
    checkpoint: Checkpoint,
    advanced_at: Option<Instant>,
    looked_at: Instant,
}

impl Sighting {
    fn is_silent(&self) -> bool {
        let age = Duration::from_millis(dnc_clock::now_ms().saturating_sub(self.checkpoint.through_ms));
        age > SILENT_INTERVAL && self.advanced_at.is_none_or(|at| at.elapsed() > SILENT_INTERVAL)
    }
}

/// How many changes `head`, of cluster `id`, has beyond those that were restored here.
fn missing_changes(catalog: &Catalog, id: u128, head: &Head) -> u64 {
    let merged = catalog.predecessors.merged_changes.get(&id).filter(|_| catalog.restoring.is_none());
    merged.map_or(0, |merged| head.checkpoint.change_count().saturating_sub(*merged))
}

impl Backups {
    /// Keeps the marks in this router's location, and `replaced` in [`Self::status`], up to date. Never returns.
    pub(crate) async fn watch_replaced_clusters(&self) {
        let round = |mut sightings: Sightings| async move {
            self.wait_until(|catalog| !catalog.predecessors.kinds.is_empty()).await;
            let mut replaced = BTreeMap::new();
            for id in self.cluster.snapshot().catalog.watched_predecessors() {
                let observed = self.observe_replaced(id, &mut sightings).await.unwrap_or_else(|_| {
                    let last = self.status.lock().replaced.get(&id).copied().unwrap_or_default();
                    Some(ReplacedCluster { is_unreadable: true, ..last })
                });
                replaced.extend(observed.map(|cluster| (id, cluster)));
            }
            self.status.lock().replaced = replaced;
            sightings
        };
        Periodic::every(POLL_INTERVAL).starting_now().run_with(Sightings::new(), round).await;
    }

    /// Returns `None` if the cluster has no change log in this router's location.
    async fn observe_replaced(&self, id: u128, sightings: &mut Sightings) -> Result<Option<ReplacedCluster>, Error> {
        let log = self.open_log(&self.options.place, id).await?;
        let last = self.status.lock().replaced.get(&id).copied();
        if let Some((sighting, last)) = sightings.get(&id).zip(last).filter(|_| self.is_in_bucket())
            && sighting.is_silent()
            && sighting.looked_at.elapsed() < SILENT_INTERVAL
            && !(last.is_serving || last.is_unreadable || last.is_reinstated || last.missing_changes > 0)
            && log.intact_head().await?.is_some_and(|head| head.checkpoint == sighting.checkpoint)
        {
            return Ok(Some(last));
        }
        // A cluster that an earlier successor replaced has that one's mark, unless its directory was deleted.
        let kind = match self.cluster.snapshot().catalog.predecessors.kinds.get(&id).copied() {
            None if log.marks().await?.is_empty() && log.head().await?.is_none() => {
                Some(RestoreKind::Replaces { at_ms: dnc_clock::now_ms(), is_inferred: true })
            }
            kind => kind,
        };
        if let Some(kind) = kind {
            self.sync_mark(&self.options.place, id, kind, /* needs_log */ false).await?;
        }
        let Some(head) = log.intact_head().await? else { return Ok(None) };
        let advanced_at = match sightings.get(&id) {
            Some(last) if last.checkpoint != head.checkpoint => Some(Instant::now()),
            last => last.and_then(|last| last.advanced_at),
        };
        sightings.insert(id, Sighting { checkpoint: head.checkpoint.clone(), advanced_at, looked_at: Instant::now() });
        let marks = log.marks().await?;
        Ok(Some(ReplacedCluster {
            is_serving: !head.is_replaced
                && advanced_at.is_some_and(|at| at.elapsed() < SERVING_TIMEOUT + head.idle_pause()),
            is_reinstated: !marks.is_empty() && marks.iter().all(|(_, mark)| mark.is_lifted),
            is_unreadable: false,
            missing_changes: missing_changes(&self.cluster.snapshot().catalog, id, &head),
        }))
    }

    /// Opens the change log of `cluster` without keys, which suffices for its head and its marks.
    pub(super) async fn open_log(&self, url: &str, cluster: u128) -> Result<ChangeLog, Error> {
        Ok(ChangeLog::of_cluster(&BackupStore::open(url, &self.list_options.sync).await?, cluster))
    }

    /// Fails if the log of `cluster` at `url` has changes that are missing here, or cannot be read.
    async fn check_changes_restored(&self, url: &str, cluster: u128) -> Result<(), Error> {
        let head = async { self.open_log(url, cluster).await?.intact_head().await };
        let head = head.await.map_err(|error| Error::PredecessorUnreadable { cluster, reason: error.to_string() })?;
        match head.map_or(0, |head| missing_changes(&self.cluster.snapshot().catalog, cluster, &head)) {
            0 => Ok(()),
            changes => Err(Error::ChangesNotRestored { cluster, changes }),
        }
    }

    /// Fails if this router's location may have changes of a predecessor that are missing here.
    pub(super) async fn check_all_changes_restored(&self) -> Result<(), Error> {
        let Some(own) = self.own_location() else { return Ok(()) };
        for id in self.cluster.snapshot().catalog.watched_predecessors() {
            self.check_changes_restored(own, id).await?;
        }
        Ok(())
    }

    /// A note for each predecessor that may have changes that are missing here. Looks in `location`, from which cluster
    /// `restored` was just restored, and in this router's own.
    pub(crate) async fn describe_missing_changes(&self, location: &str, restored: u128) -> Vec<Diagnostic> {
        let mut notes = Vec::new();
        for id in self.cluster.snapshot().catalog.watched_predecessors() {
            let given = Some(location).filter(|_| id != restored);
            for url in given.into_iter().chain(self.other_location(location)) {
                match self.check_changes_restored(url, id).await {
                    Ok(()) => {}
                    // The restore's own window covers what its source has logged since.
                    Err(Error::ChangesNotRestored { .. }) if id == restored => {}
                    Err(error) => {
                        notes.push(error.reason().warning(error.to_string()));
                        break;
                    }
                }
            }
        }
        notes
    }
}
