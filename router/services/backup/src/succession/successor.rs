//! The restored cluster's side of a replacement: decides whether the restore is one, and marks the source in its backup
//! location. A *rival* is another cluster that has replaced the same source, directly or not. It gets a mark too.

use std::collections::BTreeSet;

use dnc_clock::now_ms;
use dnc_cluster::commit;
use dnc_core::base::release::LEVEL_6;
use dnc_core::catalog::{Change, MAX_PREDECESSORS, RestoreKind};
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_proto::v1;

use super::activity;
use crate::change_log::{ChangeLog, Head, Mark};
use crate::store::BackupStore;
use crate::{Backups, Error, Progress};

fn is_same_location(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

/// The clusters other than `own_id` whose marks in `store` lead back to `source`.
async fn rivals_in(store: &BackupStore, source: u128, own_id: u128) -> Result<BTreeSet<u128>, Error> {
    let (mut rivals, mut unvisited) = (BTreeSet::new(), vec![source]);
    while let Some(cluster) = unvisited.pop().filter(|_| rivals.len() < MAX_PREDECESSORS) {
        for (successor, mark) in ChangeLog::of_cluster(store, cluster).marks().await? {
            if !mark.is_lifted && ![source, own_id].contains(&successor) && rivals.insert(successor) {
                unvisited.push(successor);
            }
        }
    }
    Ok(rivals)
}

/// Whether `source` or a rival serves, as far as `store` shows.
async fn is_line_serving(store: &BackupStore, source: u128, own_id: u128) -> Result<bool, Error> {
    let line = rivals_in(store, source, own_id).await?.into_iter().chain([source]);
    let watched = line.map(|id| async move { activity::watch(&ChangeLog::of_cluster(store, id)).await });
    let is_serving =
        |(head, has_advanced): (Option<Head>, bool)| has_advanced && head.is_some_and(|head| !head.is_replaced);
    Ok(futures::future::try_join_all(watched).await?.into_iter().any(is_serving))
}

impl Backups {
    /// Decides what a restore from cluster `source` is: what the request says, or what an earlier run decided, or else a
    /// copy if the change log of the source or a rival advances.
    pub(crate) async fn decide_kind(
        &self,
        store: &BackupStore,
        source: u128,
        request: &v1::RestoreBackupRequest,
        progress: &Progress,
    ) -> Result<RestoreKind, Error> {
        let (snapshot, own_id) = (self.cluster.snapshot(), self.own_id()?);
        let inferred = || RestoreKind::Replaces { at_ms: now_ms(), is_inferred: true };
        match snapshot.catalog.predecessors.kinds.get(&source).copied() {
            _ if request.copy => return Ok(RestoreKind::Copy),
            // The source may have lifted the earlier mark, and only a later one stops it again.
            Some(RestoreKind::Replaces { at_ms, .. }) if request.replaces => {
                return Ok(RestoreKind::Replaces { at_ms: now_ms().max(at_ms.saturating_add(1)), is_inferred: false });
            }
            _ if request.replaces => return Ok(RestoreKind::Replaces { at_ms: now_ms(), is_inferred: false }),
            Some(kind) => return Ok(kind),
            None if snapshot.catalog.watched_predecessors().contains(&source) => return Ok(inferred()),
            None => {}
        }
        progress.start_step("watching", "the change log");
        // The restore may read a mirror that has stopped, while the source writes to this router's own location.
        let watch_own = async { is_line_serving(&self.open_other(&request.place).await?, source, own_id).await.ok() };
        let (given, own) = tokio::join!(is_line_serving(store, source, own_id), watch_own);
        Ok(if given? || own == Some(true) { RestoreKind::Copy } else { inferred() })
    }

    pub(super) fn own_location(&self) -> Option<&str> {
        Some(self.options.place.as_str()).filter(|url| !url.is_empty())
    }

    /// This router's own location, unless that is `location`.
    pub(super) fn other_location(&self, location: &str) -> Option<&str> {
        self.own_location().filter(|own| !is_same_location(location, own))
    }

    /// Opens [`Self::other_location`] without keys. If that fails, the restore ends with a note and is not confirmed:
    /// see [`Self::describe_missing_changes`].
    async fn open_other(&self, location: &str) -> Option<BackupStore> {
        BackupStore::open(self.other_location(location)?, &self.list_options.sync).await.ok()
    }

    /// Marks the rivals if this cluster replaces `source`, or withdraws those marks if it is a copy. Call it before
    /// [`Self::record_kind`]. Returns a note for each new mark. No operator has named a rival, so its mark is inferred.
    pub(crate) async fn mark_rivals(
        &self,
        (store, location): (&BackupStore, &str),
        source: u128,
        kind: RestoreKind,
    ) -> Result<Vec<Diagnostic>, Error> {
        let (own_id, kinds) = (self.own_id()?, self.cluster.snapshot().catalog.predecessors.kinds.clone());
        let mut rivals = rivals_in(store, source, own_id).await?;
        let mut notes = Vec::new();
        if let Some(own) = self.open_other(location).await {
            match rivals_in(&own, source, own_id).await {
                Ok(found) => rivals.extend(found),
                Err(error) => {
                    let error = Error::PredecessorUnreadable { cluster: source, reason: error.to_string() };
                    notes.push(error.reason().warning(error.to_string()));
                }
            }
        }
        let is_marked = |id: u128| matches!(kinds.get(&id), Some(RestoreKind::Replaces { .. }));
        for rival in rivals {
            if kind == RestoreKind::Copy && is_marked(rival) {
                self.record_kind(location, rival, kind).await?;
            } else if kind != RestoreKind::Copy && !(is_marked(source) && kinds.contains_key(&rival)) {
                let kind = RestoreKind::Replaces { at_ms: now_ms(), is_inferred: true };
                let cluster_id = format!("{rival:032x}");
                // Reference: Another cluster had already replaced the backup's cluster, and the opt-outs that were
                // added there are not restored.
                notes.push(reason!("source_already_replaced", cluster_id).warning(format!(
                    "cluster {cluster_id} had already replaced this backup's cluster, and is now marked as replaced too; \
                     the opt-outs that were added there are NOT restored"
                )));
                notes.extend(self.record_kind(location, rival, kind).await?);
            }
        }
        Ok(notes)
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
        let own = match self.other_location(location) {
            Some(own) => self.sync_mark(own, source, kind, /* needs_log */ true).await.ok().flatten(),
            None => None,
        };
        let given = self.sync_mark(location, source, kind, /* needs_log */ false).await;
        let is_original = |head: &Head, url: &str| is_same_location(&head.location, url);
        let cluster_id = format!("{source:032x}");
        let risk = "if that cluster starts again, it may return CLEAR for numbers that have opted out here";
        Ok(match given {
            _ if own.is_some_and(|head| is_original(&head, &self.options.place)) => None,
            // Reference: The old cluster could not be marked as replaced; restore again when its location is writable,
            // or make sure that it stays off.
            Err(error) => Some(reason!("mark_not_written", cluster_id).warning(format!(
                "cluster {cluster_id} could NOT be marked in its backup location ({error}); {risk}: restore again when \
                 the location is writable, or make sure that the cluster stays off"
            ))),
            Ok(_) if kind == RestoreKind::Copy => None,
            Ok(Some(head)) if is_original(&head, location) => None,
            // Reference: The location may be a mirror, where the old cluster does not look for its mark; restore from
            // the original, or make sure that it stays off.
            Ok(Some(head)) if !head.location.is_empty() => Some(reason!("mark_in_mirror", cluster_id).warning(format!(
                "this location may be a mirror: cluster {cluster_id} wrote to {}, and looks only there for the mark that \
                 it was replaced; {risk}: restore again from there, or make sure that it stays off",
                head.location
            ))),
            // Reference: The old cluster is marked as replaced, but may never look for the mark; make sure that it
            // stays off.
            Ok(_) => Some(reason!("mark_may_be_unseen", cluster_id).warning(format!(
                "cluster {cluster_id} is marked as replaced, but it has no readable change log here or ran release 0.3, so it may \
                 never look for the mark; {risk}: make sure that it stays off"
            ))),
        }
        .into_iter()
        .collect())
    }

    /// Writes or withdraws this cluster's mark on `source`, and returns the source's head. With `needs_log`, a location
    /// without the source's change log is left alone. A mark that the source has lifted is replaced only by a later one.
    pub(super) async fn sync_mark(
        &self,
        url: &str,
        source: u128,
        kind: RestoreKind,
        needs_log: bool,
    ) -> Result<Option<Head>, Error> {
        let (log, own_id) = (self.open_log(url, source).await?, self.own_id()?);
        let (has_log, head) = match log.intact_head().await {
            Ok(head) => (head.is_some(), head),
            Err(Error::Corrupt { .. }) => (true, None),
            Err(error) => return Err(error),
        };
        let mark = match (kind, log.mark_of(own_id).await?) {
            _ if needs_log && !has_log => None,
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

    /// Declares that this cluster takes over from the one that it was restored from, which lets the routers continue its
    /// audit archive. Fails for a copy, and if a predecessor may have changes that are missing here.
    pub async fn begin_take_over(&self) -> Result<u128, Error> {
        let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, commit::deadline()).await?;
        let catalog = &snapshot.catalog;
        if catalog.awaits_restore() {
            return Err(Error::AwaitingRestore);
        }
        if let (Some(restored), Some(RestoreKind::Replaces { is_inferred, .. })) =
            (&catalog.restored, catalog.restore_kind())
        {
            self.check_all_changes_restored().await?;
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
