//! The restored cluster's side of a replacement: decides whether the restore is one, marks the predecessor in its backup
//! location, and watches whether that cluster still serves or has changes that are missing here.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::commit;
use dnc_core::catalog::{Catalog, Change, RestoreKind};
use dnc_core::release::LEVEL_6;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;
use tokio::time::{Instant, sleep};

use super::activity;
use crate::change_log::{ChangeLog, Checkpoint, Head, Mark};
use crate::store::BackupStore;
use crate::{Backups, Error, Progress, ReplacedCluster};

const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A predecessor counts as serving for this long after its log last advanced.
const SERVING_TIMEOUT: Duration = Duration::from_secs(30);

/// The last checkpoint seen of each predecessor, and when it was seen to advance.
type Sightings = BTreeMap<u128, (Checkpoint, Option<Instant>)>;

fn is_same_location(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

/// How many changes `head`, of cluster `id`, has beyond those that were restored here.
fn missing_changes(catalog: &Catalog, id: u128, head: &Head) -> u64 {
    let is_source = catalog.restored.as_ref().is_some_and(|restored| restored.cluster == id);
    let merged = catalog.predecessors.merged_changes.filter(|_| is_source && catalog.restoring.is_none());
    merged.map_or(0, |merged| head.checkpoint.change_count().saturating_sub(merged))
}

impl Backups {
    /// Decides what a restore from cluster `source` is: what the request says, or what an earlier run decided, or else a
    /// copy if the source's change log advances.
    pub(crate) async fn decide_kind(
        &self,
        store: &BackupStore,
        source: u128,
        request: &v1::RestoreBackupRequest,
        progress: &Progress,
    ) -> Result<RestoreKind, Error> {
        match self.cluster.snapshot().catalog.predecessors.kinds.get(&source).copied() {
            _ if request.copy => return Ok(RestoreKind::Copy),
            Some(kind @ RestoreKind::Replaces { is_inferred: false, .. }) => return Ok(kind),
            _ if request.replaces => return Ok(RestoreKind::Replaces { at_ms: now_ms(), is_inferred: false }),
            Some(kind) => return Ok(kind),
            None => {}
        }
        progress.start_step("watching", "the change log");
        // The restore may read a mirror that has stopped, while the source writes to this router's own location.
        let watch_own = async {
            let store =
                self.open_own().await.ok().filter(|_| !is_same_location(&request.place, &self.options.place))?;
            activity::watch(&ChangeLog::of_cluster(&store, source)).await.ok()
        };
        let log = ChangeLog::of_cluster(store, source);
        let (given, own) = tokio::join!(activity::watch(&log), watch_own);
        let is_serving =
            |(head, has_advanced): (Option<Head>, bool)| has_advanced && head.is_some_and(|head| !head.is_replaced);
        Ok(match is_serving(given?) || own.is_some_and(is_serving) {
            true => RestoreKind::Copy,
            false => RestoreKind::Replaces { at_ms: now_ms(), is_inferred: true },
        })
    }

    /// Records the kind of restore, and brings the mark in `location` and in this router's own location in line with it.
    /// Returns notes about a mark that the source may never see.
    pub(crate) async fn record_kind(
        &self,
        location: &str,
        source: u128,
        kind: RestoreKind,
    ) -> Result<Vec<Diagnostic>, Error> {
        let catalog = &self.cluster.snapshot().catalog;
        let was_marked = matches!(catalog.predecessors.kinds.get(&source), Some(RestoreKind::Replaces { .. }));
        if catalog.level >= LEVEL_6 {
            commit::propose(&self.cluster, &Change::SetRestoreKind { cluster: source, kind }, commit::deadline())
                .await?;
        }
        // A copy, such as a drill, writes nothing to the location.
        if kind == RestoreKind::Copy && !was_marked {
            return Ok(Vec::new());
        }
        let has_other_location = self.status().is_configured && !is_same_location(location, &self.options.place);
        let own = match has_other_location {
            true => self.sync_mark(&self.options.place, source, kind, /* needs_log */ true).await.ok().flatten(),
            false => None,
        };
        let given = self.sync_mark(location, source, kind, /* needs_log */ false).await;
        let is_original = |head: &Head, url: &str| is_same_location(&head.location, url);
        let cluster_id = format!("{source:032x}");
        let risk = "if that cluster starts again, it may return CLEAR for numbers that have opted out here";
        Ok(match given {
            _ if own.is_some_and(|head| is_original(&head, &self.options.place)) => None,
            Err(error) => Some(reason!("mark_not_written", cluster_id).message(format!(
                "cluster {cluster_id} could NOT be marked in its backup location ({error}); {risk}: restore again when \
                 the location is writable, or make sure that the cluster stays off"
            ))),
            Ok(_) if kind == RestoreKind::Copy => None,
            Ok(Some(head)) if is_original(&head, location) => None,
            Ok(Some(head)) if !head.location.is_empty() => Some(reason!("mark_in_mirror", cluster_id).message(format!(
                "this location may be a mirror: cluster {cluster_id} wrote to {}, and looks only there for the mark that \
                 it was replaced; {risk}: restore again from there, or make sure that it stays off",
                head.location
            ))),
            Ok(_) => Some(reason!("mark_may_be_unseen", cluster_id).message(format!(
                "cluster {cluster_id} is marked as replaced, but it has no change log here or ran release 0.3, so it may \
                 never look for the mark; {risk}: make sure that it stays off"
            ))),
        }
        .into_iter()
        .collect())
    }

    /// Writes or withdraws this cluster's mark on `source`, and returns the source's head. With `needs_log`, a location
    /// without the source's change log is left alone. A mark that the source has lifted is replaced only by a later one.
    async fn sync_mark(
        &self,
        url: &str,
        source: u128,
        kind: RestoreKind,
        needs_log: bool,
    ) -> Result<Option<Head>, Error> {
        let log = ChangeLog::of_cluster(&BackupStore::open(url, &self.list_options.sync).await?, source);
        let (head, own_id) = (log.head().await?, self.own_id()?);
        let mark = match (kind, log.mark_of(own_id).await?) {
            _ if needs_log && head.is_none() => None,
            (RestoreKind::Copy, existing) => {
                existing.filter(|mark| !mark.is_lifted).map(|mark| Mark { is_lifted: true, ..mark })
            }
            (RestoreKind::Replaces { at_ms, .. }, Some(existing)) if existing.at_ms >= at_ms => None,
            (RestoreKind::Replaces { at_ms, is_inferred }, _) => Some(Mark { at_ms, is_inferred, is_lifted: false }),
        };
        if let Some(mark) = mark {
            let store = BackupStore::open_writable(url, &self.list_options.sync).await?;
            ChangeLog::of_cluster(&store, source).write_mark(own_id, mark).await?;
            tracing::warn!(
                cluster = format!("{source:032x}"),
                mark.is_lifted,
                mark.is_inferred,
                "wrote the mark of a replaced cluster"
            );
        }
        Ok(head)
    }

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
        let mut replaced = BTreeMap::new();
        let kinds = self.cluster.snapshot().catalog.predecessors.kinds.clone();
        for (id, kind) in kinds.into_iter().filter(|(_, kind)| *kind != RestoreKind::Copy) {
            let Some(head) = self.sync_mark(&self.options.place, id, kind, /* needs_log */ true).await? else {
                continue;
            };
            let (last, advanced_at) = sightings.entry(id).or_insert_with(|| (head.checkpoint.clone(), None));
            if std::mem::replace(last, head.checkpoint.clone()) != head.checkpoint {
                *advanced_at = Some(Instant::now());
            }
            let is_serving = !head.is_replaced && advanced_at.is_some_and(|at| at.elapsed() < SERVING_TIMEOUT);
            let missing_changes = missing_changes(&self.cluster.snapshot().catalog, id, &head);
            replaced.insert(id, ReplacedCluster { is_serving, missing_changes });
        }
        Ok(replaced)
    }

    /// Declares that this cluster takes over from the one that it was restored from, which lets the routers continue its
    /// audit archive. Fails for a copy, and if that cluster is known to have changes that are missing here.
    pub async fn begin_take_over(&self) -> Result<u128, Error> {
        let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, commit::deadline()).await?;
        let catalog = &snapshot.catalog;
        if catalog.awaits_restore() {
            return Err(Error::AwaitingRestore);
        }
        if let (Some(restored), Some(RestoreKind::Replaces { is_inferred, .. })) =
            (&catalog.restored, catalog.restore_kind())
        {
            let head =
                async { ChangeLog::of_cluster(&self.open_own().await.ok()?, restored.cluster).head().await.ok()? };
            if let Some(missing @ 1..) = head.await.map(|head| missing_changes(catalog, restored.cluster, &head)) {
                return Err(Error::ChangesNotRestored(missing));
            }
            if is_inferred {
                let kind = RestoreKind::Replaces { at_ms: now_ms(), is_inferred: false };
                commit::propose(
                    &self.cluster,
                    &Change::SetRestoreKind { cluster: restored.cluster, kind },
                    commit::deadline(),
                )
                .await?;
            }
        }
        let (_, snapshot) = commit::propose(&self.cluster, &Change::TakeOver, commit::deadline()).await?;
        snapshot.catalog.restored.as_ref().map(|restored| restored.cluster).ok_or(Error::Unexpected)
    }
}
