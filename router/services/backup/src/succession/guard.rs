//! Fences a router whose cluster was replaced, or is not the one that its settings expect. A fenced router returns
//! UNKNOWN, rejects writes and is not ready.
//!
//! A router fences itself as soon as it sees a mark, and then records the mark in the catalog, which fences the others
//! and outlasts the mark's file. If the backup location cannot be read, a cluster's router serves, and `dnc server`
//! withholds CLEAR.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::{can_serve, commit};
use dnc_core::base::release::LEVEL_6;
use dnc_core::catalog::ReplacementState::{Contested, Lifted, Stopped};
use dnc_core::catalog::{Catalog, Change, Fence, Replacement};
use dnc_proto::v1;
use dnc_retry::{RetryPolicy, retry_until_done};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::continuity::Continuity;
use super::search::is_unused;
use crate::change_log::{ChangeLog, Mark};
use crate::store::BackupStore;
use crate::{Backups, Error, Manifest, verify};

const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How often a bucket's marks are listed while its flag says that there are none. Release 0.4 writes no flag.
const LIST_INTERVAL: Duration = Duration::from_secs(60);
/// The time limit for one read of the location or the audit archive.
const LOOK_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a starting router tries to read the location. After a power cut, the storage may be starting too.
const START_TIMEOUT: Duration = Duration::from_secs(10);
const START_RETRY_DELAY: Duration = Duration::from_millis(500);
/// The time limit for reading the backups once the router has started without them.
const LATE_READ_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a command waits for this router to apply it.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);
/// A mark counts as older than the service if this router saw it within this time of starting to serve, whatever its
/// date. A clock that is behind after a reboot then cannot make the new start look like an old one.
const MIN_LEAD_MS: u64 = 10_000;

/// What a guard checks in addition to the backup location.
pub struct GuardSources<'a> {
    /// The setting `expected_cluster_id`.
    pub expected: Option<u128>,
    /// Returns the cluster that has taken over this cluster's audit archive.
    pub archive_successor: &'a (dyn Fn() -> BoxFuture<'a, Option<u128>> + Sync),
    /// Returns the cluster that has notified this router directly that it replaces this one.
    pub peer_successor: &'a (dyn Fn() -> Option<u128> + Sync),
    /// Whether the location has this server's files. A disk that is not mounted looks like one without marks.
    pub is_connected: &'a (dyn Fn() -> BoxFuture<'a, bool> + Sync),
    /// Receives whether the location is still unread since the start, and returns whether that must withhold CLEAR.
    pub withholds_clear: &'a (dyn Fn(bool) -> bool + Sync),
}

/// A mark, and when this router first saw it, in Unix milliseconds.
type SeenMarks = BTreeMap<u128, (Mark, u64)>;

/// What a router must do about the marks that it knows.
#[derive(Debug, Default, PartialEq, Eq)]
struct Response {
    /// The successor for which this router must not serve.
    fence: Option<u128>,
    /// What the catalog does not record yet.
    unrecorded: Vec<(u128, Replacement)>,
    /// The time of the earliest inferred mark that has not stopped the cluster.
    contested_ms: Option<u64>,
}

/// `predates` tells whether the cluster has served without a break since before a time; `None` if that is not known yet.
fn respond(catalog: &Catalog, marks: &SeenMarks, predates: impl Fn(u64) -> Option<bool>) -> Response {
    let mut response = Response::default();
    for (&successor, &(Mark { at_ms, is_inferred, is_lifted }, seen_ms)) in marks {
        let mark_ms = at_ms.min(seen_ms.saturating_sub(MIN_LEAD_MS));
        let is_unbroken = if is_inferred { predates(mark_ms) } else { Some(false) };
        let state = match is_unbroken {
            _ if is_lifted => Lifted,
            Some(false) => Stopped,
            Some(true) | None => Contested,
        };
        let (found, recorded) = (Replacement { at_ms, state }, catalog.successors.get(&successor).copied());
        if recorded.map_or(state != Lifted, |recorded| recorded < found) {
            response.unrecorded.push((successor, found));
        }
        match recorded.map_or(found, |recorded| recorded.max(found)).state {
            Lifted => {}
            Contested => {
                response.contested_ms = Some(mark_ms.min(response.contested_ms.unwrap_or(u64::MAX)));
                response.fence = response.fence.or((is_unbroken != Some(true)).then_some(successor));
            }
            Stopped => response.fence = Some(successor),
        }
    }
    response
}

/// Adds the marks that are newer than the known ones, or that were lifted since.
fn remember(marks: &mut SeenMarks, found: impl IntoIterator<Item = (u128, Mark)>, now_ms: u64) {
    for (successor, mark) in found {
        if marks.get(&successor).is_none_or(|(known, _)| (known.at_ms, known.is_lifted) < (mark.at_ms, mark.is_lifted))
        {
            marks.insert(successor, (mark, now_ms));
        }
    }
}

/// Calls `read` after each poll interval until it succeeds.
async fn retry_until_read<T, E, F: Future<Output = Result<T, E>>>(mut read: impl FnMut() -> F) -> T {
    sleep(POLL_INTERVAL).await;
    let attempt = || {
        timeout(LATE_READ_TIMEOUT, read()).map(|result| match result {
            Ok(Ok(found)) => ControlFlow::Break(found),
            Ok(Err(_)) | Err(_) => ControlFlow::Continue(()),
        })
    };
    retry_until_done(RetryPolicy::fixed(POLL_INTERVAL), attempt).await
}

impl Backups {
    /// Keeps this router's fence up to date. It must be [`Fence::Starting`] at first. Never returns.
    pub fn guard<'a>(&'a self, sources: GuardSources<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.wait_until(can_serve).await;
            let (continuity, contested_ms) = (Continuity::default(), Mutex::new(None));
            let (backups_unread, late_marks) = (Notify::new(), Mutex::new(None));
            // This runs beside the polls, so that a slow location does not delay them.
            let read_backups_late = async {
                backups_unread.notified().await;
                let found = retry_until_read(|| self.all_marks(&sources)).await;
                *late_marks.lock() = Some(found);
                self.needs_fence_update.notify_one();
            };
            let watch = async {
                let (mut marks, start_deadline) = (SeenMarks::new(), Instant::now() + START_TIMEOUT);
                let (mut is_first, mut is_unread, mut listed_at) = (true, false, None);
                loop {
                    let started = Instant::now();
                    let mut is_read = self.look_for_marks(&sources, &mut marks, &mut listed_at).await;
                    if is_first && is_read {
                        match timeout(START_TIMEOUT, self.all_marks(&sources)).await {
                            Ok(Ok(found)) => remember(&mut marks, found, now_ms()),
                            Ok(Err(_)) | Err(_) => is_read = false,
                        }
                    }
                    // A server that withholds CLEAR has no reason to keep opt-outs waiting.
                    if is_first
                        && !is_read
                        && marks.is_empty()
                        && Instant::now() < start_deadline
                        && !(sources.withholds_clear)(true)
                    {
                        sleep(START_RETRY_DELAY).await;
                        continue;
                    }
                    if std::mem::take(&mut is_first) && !is_read {
                        is_unread = true;
                        let effect = match (sources.withholds_clear)(is_unread) {
                            true => "no number is CLEAR until it can, or an admin allows that in the console",
                            false => "serving anyway",
                        };
                        tracing::warn!(
                            "cannot read the backup location to check whether this cluster was replaced; {effect}"
                        );
                        backups_unread.notify_one();
                    }
                    if let Some(found) = late_marks.lock().take() {
                        remember(&mut marks, found, now_ms());
                        is_unread = false;
                    }
                    let catalog = &self.cluster.snapshot().catalog;
                    let response = respond(catalog, &marks, |mark_ms| continuity.predates(mark_ms, now_ms()));
                    *contested_ms.lock() = response.contested_ms;
                    let unexpected = sources.expected.filter(|id| !catalog.knows_cluster(*id) && !is_unused(catalog));
                    let replaced = response.fence.map(|successor| Fence::Replaced { successor });
                    let fence = replaced.or(unexpected.map(|expected| Fence::UnexpectedCluster { expected }));
                    self.set_fence(fence, (sources.withholds_clear)(is_unread));
                    self.fence_updates.send_replace(Some(started));
                    if catalog.level >= LEVEL_6 {
                        // A failure is retried at the next poll, and this router is fenced meanwhile.
                        let _ = self.record_successors(response.unrecorded).await;
                    }
                    let _ = timeout(POLL_INTERVAL, self.needs_fence_update.notified()).await;
                }
            };
            tokio::join!(watch, read_backups_late, continuity.run(&self.cluster, || *contested_ms.lock()));
        })
    }

    /// Updates `marks` from the location, the catalog and `sources`. Returns false if the location is unreadable.
    async fn look_for_marks(
        &self,
        sources: &GuardSources<'_>,
        marks: &mut SeenMarks,
        listed_at: &mut Option<Instant>,
    ) -> bool {
        let is_listing_due = !self.polls_sparingly() || listed_at.is_none_or(|at| at.elapsed() >= LIST_INTERVAL);
        let in_location = async {
            if !is_listing_due && !self.open_log(&self.options.place, self.own_id()?).await?.has_marks().await? {
                return Ok(Vec::new());
            }
            let marks = self.own_marks().await?;
            *listed_at = Some(Instant::now());
            Ok::<_, Error>(marks)
        };
        // A cluster that takes over the archive also leaves a mark, unless it has another backup location.
        let in_archive = async { if is_listing_due { (sources.archive_successor)().await } else { None } };
        let (in_location, in_archive) =
            tokio::join!(timeout(LOOK_TIMEOUT, in_location), timeout(LOOK_TIMEOUT, in_archive));
        let (in_location, snapshot) = (in_location.ok().and_then(Result::ok), self.cluster.snapshot());
        let is_read = in_location.is_some();
        let contested = snapshot.catalog.successors_in(Contested);
        let contested =
            contested.map(|(successor, at_ms)| (successor, Mark { at_ms, is_inferred: true, is_lifted: false }));
        remember(marks, in_location.into_iter().flatten().chain(contested), now_ms());
        let undated = in_archive.ok().flatten().into_iter().chain((sources.peer_successor)());
        remember(marks, undated.map(|successor| (successor, Mark::default())), now_ms());
        is_read
    }

    async fn own_marks(&self) -> Result<Vec<(u128, Mark)>, Error> {
        if !self.status().is_configured {
            return Ok(Vec::new());
        }
        let store = BackupStore::open(&self.options.place, &self.list_options.sync).await?;
        ChangeLog::of_cluster(&store, self.own_id()?).marks().await
    }

    /// Everything that a router reads once before it trusts that it was not replaced.
    async fn all_marks(&self, sources: &GuardSources<'_>) -> Result<Vec<(u128, Mark)>, Error> {
        if !(sources.is_connected)().await {
            return Err(Error::NotReady);
        }
        let archived = (sources.archive_successor)();
        let archived = timeout(LOOK_TIMEOUT, archived).await.ok().flatten().map(|id| (id, Mark::default()));
        Ok([self.own_marks().await?, self.marks_in_backups().await?, Vec::from_iter(archived)].concat())
    }

    /// The copies of this cluster's marks in its successors' backups.
    async fn marks_in_backups(&self) -> Result<Vec<(u128, Mark)>, Error> {
        let Some(location) = self.own_location() else { return Ok(Vec::new()) };
        let (store, own_id) = (BackupStore::open(location, &self.list_options.sync).await?, self.cluster_id()?);
        let mark =
            |backup: &Manifest| Some((u128::from_str_radix(&backup.cluster_id, 16).ok()?, *backup.marks.get(&own_id)?));
        Ok(verify::complete_backups(&store).await?.iter().filter_map(mark).collect())
    }

    fn set_fence(&self, fence: Option<Fence>, may_be_replaced: bool) {
        let cache = self.cluster.cache();
        match (cache.get().local.fence, fence) {
            (previous, _) if previous == fence => {}
            (_, Some(fence)) => {
                tracing::error!("{fence}: it returns UNKNOWN and rejects writes; see `dnc cluster status`")
            }
            (Some(Fence::Starting), None) => {}
            (_, None) => tracing::warn!("this router is no longer fenced"),
        }
        cache.update_local(|local| (local.fence, local.may_be_replaced) = (fence, may_be_replaced));
    }

    async fn record_successors(&self, successors: Vec<(u128, Replacement)>) -> Result<(), Error> {
        for (cluster, replacement) in successors {
            let change = Change::SetSuccessor { cluster, replacement };
            commit::propose_and_confirm(&self.cluster, &change, commit::deadline()).await?;
        }
        Ok(())
    }

    /// Waits, for a few seconds at most, until this router's fence reflects the current catalog and marks.
    pub(super) async fn refresh_fence(&self) {
        if self.cluster.snapshot().local.fence.is_some() {
            self.refresh_guard().await;
        }
    }

    /// Waits, for a few seconds at most, until the guard has consulted all its sources again.
    pub async fn refresh_guard(&self) {
        let (mut updates, requested_at) = (self.fence_updates.subscribe(), Instant::now());
        self.needs_fence_update.notify_one();
        let _ = timeout(REFRESH_TIMEOUT, updates.wait_for(|started| *started >= Some(requested_at))).await;
    }

    /// Lifts every mark, so that the cluster serves again without the opt-outs of its successors.
    pub async fn reinstate(&self) -> Result<v1::Reinstated, Error> {
        let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, commit::deadline()).await?;
        let (catalog, has_level) = (&snapshot.catalog, snapshot.catalog.level >= LEVEL_6);
        let mut lifted: BTreeMap<u128, u64> =
            catalog.successors_in(Stopped).chain(catalog.successors_in(Contested)).collect();
        if let Some(Fence::Replaced { successor }) = snapshot.local.fence {
            lifted.entry(successor).or_default();
        }
        let lift_files = async {
            for (successor, mark) in self.own_marks().await?.into_iter().filter(|(_, mark)| !mark.is_lifted) {
                lifted.entry(successor).and_modify(|at_ms| *at_ms = mark.at_ms.max(*at_ms)).or_insert(mark.at_ms);
                let store = BackupStore::open_writable(&self.options.place, &self.list_options.sync).await?;
                ChangeLog::of_cluster(&store, self.own_id()?)
                    .write_mark(successor, Mark { is_lifted: true, ..mark })
                    .await?;
            }
            Ok::<_, Error>(())
        };
        match lift_files.await {
            // The catalog's record overrules the file.
            Err(error) if has_level => tracing::warn!(why = %error, "failed to lift the mark in the backup location"),
            result => result?,
        }
        if has_level {
            let lift = |(successor, at_ms): (&u128, &u64)| (*successor, Replacement { at_ms: *at_ms, state: Lifted });
            self.record_successors(lifted.iter().map(lift).collect()).await?;
        }
        self.refresh_fence().await;
        if !has_level && matches!(self.cluster.snapshot().fence, Some(Fence::Replaced { .. })) {
            return Err(Error::NeedsLevel(LEVEL_6));
        }
        let cluster_ids: Vec<String> = lifted.keys().map(|id| format!("{id:032x}")).collect();
        if !cluster_ids.is_empty() {
            tracing::warn!(
                ?cluster_ids,
                "reinstated; the opt-outs that were added in these clusters do not apply here"
            );
        }
        Ok(v1::Reinstated { cluster_ids })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT_MS: u64 = 1_000_000;

    fn marks(is_inferred: bool, is_lifted: bool, seen_ms: u64) -> SeenMarks {
        [(7, (Mark { at_ms: AT_MS, is_inferred, is_lifted }, seen_ms))].into()
    }

    /// The fence and the state to record, in a cluster that has served since `since_ms`.
    fn outcome(catalog: &Catalog, marks: &SeenMarks, since_ms: Option<u64>) -> (bool, Option<Replacement>) {
        let response = respond(catalog, marks, |mark_ms| since_ms.map(|since_ms| since_ms < mark_ms));
        (response.fence.is_some(), response.unrecorded.first().map(|(_, replacement)| *replacement))
    }

    #[test]
    fn only_unbroken_service_outlasts_a_mark_and_only_an_inferred_one() {
        let (catalog, seen_ms, record) =
            (Catalog::default(), AT_MS + 60_000, |state| Some(Replacement { at_ms: AT_MS, state }));
        assert_eq!(outcome(&catalog, &marks(false, false, seen_ms), Some(5)), (true, record(Stopped)));
        assert_eq!(outcome(&catalog, &marks(true, false, seen_ms), Some(5)), (false, record(Contested)));
        assert_eq!(outcome(&catalog, &marks(true, false, seen_ms), Some(AT_MS + 1)), (true, record(Stopped)));
        assert_eq!(outcome(&catalog, &marks(true, false, seen_ms), None), (true, record(Contested)));
        assert_eq!(outcome(&catalog, &marks(false, true, seen_ms), None), (false, None));
    }

    #[test]
    fn mark_that_is_found_at_start_stops_a_cluster_whose_clock_is_behind() {
        assert!(outcome(&Catalog::default(), &marks(true, false, 50_000), Some(49_000)).0);
    }

    #[tokio::test(start_paused = true)]
    async fn read_that_fails_or_hangs_is_retried_until_it_succeeds() {
        let mut attempts = [(0, Err(())), (3_600, Ok(1)), (0, Ok(2))].into_iter();
        let read = || {
            let (seconds, result) = attempts.next().expect("no attempt after a success");
            async move {
                sleep(Duration::from_secs(seconds)).await;
                result
            }
        };
        assert_eq!(retry_until_read(read).await, 2);
    }

    #[test]
    fn lift_in_the_catalog_overrules_the_file() {
        let mut catalog = Catalog::default();
        catalog.successors.insert(7, Replacement { at_ms: AT_MS, state: Lifted });
        assert_eq!(outcome(&catalog, &marks(false, false, AT_MS), None), (false, None));
    }
}
