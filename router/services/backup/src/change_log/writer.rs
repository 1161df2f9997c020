//! Writes the change log in rounds, each of which copies the shards' new changes to a segment file in the backup
//! location (the setting `place`). Each shard numbers its changes in a *feed*, which exists from feature level 5.
//!
//! Normally one router writes at a time. The others poll the log's *head* file, which has the latest checkpoint and the
//! writer's lease, and take over when the log stops advancing.

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::lease::{Lease, LeaseStatus};
use dnc_cluster::{can_serve, commit};
use dnc_core::base::ids::ShardId;
use dnc_core::base::release::LEVEL_5;
use dnc_core::catalog::{Catalog, Change, Fence};
use dnc_core::shard::changes::ChangePage;
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_planted::Bug;
use futures::StreamExt;
use tokio::time::{Instant, sleep};

use super::lists::ListCopier;
use super::{
    CatalogCopy, ChangeLog, Checkpoint, FeedPosition, Gap, Head, MAX_CONCURRENT_REQUESTS, Segment, content_revision,
};
use crate::store::BackupStore;
use crate::{Backups, Error, verify};

/// The time between rounds. A round with a backlog also restarts after this long, so that one shard cannot starve the
/// others.
const ROUND_INTERVAL: Duration = Duration::from_secs(5);
/// How often `dnc server` writes a head to a bucket while nothing changes. A cluster's standby routers need every one.
const IDLE_HEAD_INTERVAL_MS: u64 = 30_000;
/// How often a standby router reads the head.
const STANDBY_POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How long the log may stall before another router takes over.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(12);
/// The time limit for a request to a shard or the meta group.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The time limit for a request to the meta group at shutdown.
const LAST_READ_TIMEOUT: Duration = Duration::from_millis(300);
/// A segment is written once its entries reach this size.
const TARGET_SEGMENT_BYTES: usize = 4 << 20;
/// A catalog change starts a round early, but only after this pause, and only within the `MAX_BYTES_PER_MS` write rate.
const MIN_PAUSE: Duration = Duration::from_millis(200);
const MAX_BYTES_PER_MS: u64 = 500;

/// A router's change log writer, which is either active or on standby.
pub struct ChangeLogWriter {
    backups: Backups,
    lease: Lease,
    store: Option<BackupStore>,
    copier: ListCopier,
    /// The last catalog that this router has seen in the log.
    logged: Option<Catalog>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    Regular,
    /// At shutdown. It does not wait long for the meta group, which may be stopping too, and copies no list.
    Last,
    /// Like `Last`, but does not write the head.
    SegmentsOnly,
}

/// The wait before the writer's next step.
enum Pause {
    /// Continue immediately, because there is a backlog.
    None,
    /// This router is not writing. Poll the head again later.
    Standby,
    /// Wait for the next round or a catalog change. Contains the current content revision and the last segment's size
    /// in bytes.
    Round(u64, usize),
}

/// The segment that the current round is accumulating.
struct SegmentBuilder {
    segment: Segment,
    bytes: usize,
}

/// Whether a cluster has data to back up, and feeds of its changes.
fn needs_change_log(catalog: &Catalog) -> bool {
    can_serve(catalog) && catalog.level >= LEVEL_5 && catalog.restoring.is_none() && !catalog.awaits_restore()
}

impl ChangeLogWriter {
    pub fn new(backups: Backups) -> Self {
        Self { backups, lease: Lease::new(TAKEOVER_TIMEOUT), store: None, copier: ListCopier::default(), logged: None }
    }

    /// Writes the log, or stands by, forever.
    pub async fn run(&mut self) {
        let cluster = self.backups.cluster.clone();
        loop {
            if !needs_change_log(&cluster.snapshot().catalog) || !cluster.knows_time() {
                self.backups.status.lock().expected_since_ms = None;
                let _ = cluster.wait_for(ROUND_INTERVAL, needs_change_log).await;
                sleep(MIN_PAUSE).await;
                continue;
            }
            self.backups.status.lock().expected_since_ms.get_or_insert_with(now_ms);
            let result = self.step(false).await;
            self.backups.set_log_problem(result.as_ref().err());
            if result.is_err() {
                // The bucket may have a new key.
                self.store = None;
            }
            match result.unwrap_or(Pause::Standby) {
                Pause::None => {}
                Pause::Standby => sleep(STANDBY_POLL_INTERVAL).await,
                Pause::Round(revision, bytes) => {
                    let min_pause =
                        Duration::from_millis(bytes as u64 / MAX_BYTES_PER_MS).clamp(MIN_PAUSE, ROUND_INTERVAL);
                    tokio::join!(sleep(min_pause), async {
                        let _ = cluster.wait_for(ROUND_INTERVAL, |catalog| content_revision(catalog) != revision).await;
                    });
                }
            }
        }
    }

    /// Writes the changes that the log lacks, whichever router is its writer: that one may have stopped already. The
    /// writer also releases its lease, so that another router can take over immediately.
    pub async fn flush(&mut self) -> Result<(), Error> {
        while self.backups.status().is_configured && needs_change_log(&self.backups.cluster.snapshot().catalog) {
            if !matches!(self.step(true).await?, Pause::None) {
                break;
            }
        }
        Ok(())
    }

    async fn step(&mut self, is_last: bool) -> Result<Pause, Error> {
        if !is_last {
            self.backups.record_first_key().await?;
        }
        let Backups { options, list_options, .. } = &self.backups;
        let store = match self.store.take().filter(|store| !store.is_directory()) {
            Some(store) => store,
            None => BackupStore::open_writable(&options.place, &list_options.sync).await?,
        };
        let store = self.store.insert(store.with_keys(options).await?);
        let log = ChangeLog::new(store, &self.backups.cluster_id()?);
        let Some(mut head) = self.current_head(&log).await? else {
            self.backups.status.lock().recovery_point_ms = None;
            self.backups.needs_backup.notify_one();
            return Ok(Pause::Standby);
        };
        head.location.clone_from(&options.place);
        self.backups.status.lock().observe(&head);
        // Only a complete round renews the lease, so a router that cannot reach every shard gives way to one that can.
        let (holder, since_ms) = head.writer.unzip();
        let age_ms = since_ms.unwrap_or(0).abs_diff(now_ms()).min(head.checkpoint.through_ms.abs_diff(now_ms()));
        match self.lease.status(holder, Duration::from_millis(age_ms)) {
            LeaseStatus::HeldBySelf => {}
            // The head is left to the other router, whose lease this write must neither renew nor undo the release of.
            LeaseStatus::HeldByOther if is_last => return self.run_round(&log, head, Round::SegmentsOnly).await,
            LeaseStatus::HeldByOther => return Ok(Pause::Standby),
            LeaseStatus::Free => {
                log.store.prepare_dir(&log.directory).await?;
                if !is_last {
                    head.writer = Some((self.lease.id(), now_ms()));
                    log.write_head(&head).await?;
                }
            }
        }
        if is_last {
            head.writer = None;
            return self.run_round(&log, head, Round::Last).await;
        }
        let pause = self.run_round(&log, head, Round::Regular).await?;
        self.backups.record_rotation(&log.store).await?;
        Ok(pause)
    }

    /// The head, or the start of a new log at the newest full backup; `None` if there is neither.
    async fn current_head(&self, log: &ChangeLog) -> Result<Option<Head>, Error> {
        let shards = self.backups.cluster.snapshot().catalog.shard_map.shards() as usize;
        let head = log.head().await?.filter(|head| head.checkpoint.positions.len() == shards);
        if head.as_ref().is_some_and(|head| head.gap.is_none()) {
            return Ok(head);
        }
        let backups = verify::backups_of(&log.store, &log.cluster_id).await?;
        let Some(mut head) = head else {
            let start = backups.iter().find_map(super::replay::start_checkpoint);
            return Ok(start.map(|checkpoint| Head { checkpoint, ..Head::default() }));
        };
        head.gap.take_if(|gap| backups.first().is_some_and(|newest| gap.is_closed_by(newest)));
        if head.gap.is_some() {
            self.backups.needs_backup.notify_one();
        }
        Ok(Some(head))
    }

    /// Writes the changes since `head`. If a shard or the meta group does not respond, the other changes are still
    /// written, but the checkpoint's time does not advance.
    async fn run_round(&mut self, log: &ChangeLog, mut head: Head, round: Round) -> Result<Pause, Error> {
        let (cluster, started_ms, deadline) = (self.backups.cluster.clone(), now_ms(), Instant::now() + ROUND_INTERVAL);
        let read_timeout = if round == Round::Regular { REQUEST_TIMEOUT } else { LAST_READ_TIMEOUT };
        let read = commit::propose(&cluster, &Change::Read, Instant::now() + read_timeout).await;
        let (snapshot, read_ms, mut last_error) = (cluster.snapshot(), now_ms(), read.err().map(Error::from));
        if !needs_change_log(&snapshot.catalog) {
            return Ok(Pause::Standby);
        }
        let (stored, is_single) = (head.clone(), self.backups.list_options.sync.own_storage.is_some());
        head.idle_ms = if is_single && self.backups.polls_sparingly() { IDLE_HEAD_INTERVAL_MS } else { 0 };
        let (mut builder, (generations, _)) = (SegmentBuilder::starting_at(&head.checkpoint), head.checkpoint.rank());
        let revision = content_revision(&snapshot.catalog);
        if revision > head.checkpoint.catalog_revision {
            let changed_between_ms = (head.checkpoint.through_ms, read_ms);
            let logged =
                self.logged.as_ref().filter(|logged| content_revision(logged) <= head.checkpoint.catalog_revision);
            let copy =
                dnc_meta_client::run_blocking(|| CatalogCopy::new(&snapshot.catalog, logged, changed_between_ms));
            let Segment { catalog, partial_catalog, .. } = &mut builder.segment;
            let slot = if copy.since.is_some() { partial_catalog } else { catalog };
            *slot = Some(copy);
            builder.segment.to.catalog_revision = revision;
        }
        if round == Round::Regular
            && let Err(error) = self.copier.update(&cluster, log, &snapshot.catalog).await
        {
            tracing::warn!(why = %error, "failed to look for lists to copy to the backup location");
        }
        head.copying = Some(self.copier.pending(&snapshot.catalog));
        head.is_replaced = matches!(snapshot.fence, Some(Fence::Replaced { .. }));
        let mut pending: Vec<usize> = (0..head.checkpoint.positions.len()).collect();
        let mut is_first = true;
        while !pending.is_empty() && (std::mem::take(&mut is_first) || Instant::now() < deadline) {
            let requests: Vec<_> =
                pending.drain(..).map(|shard| (shard, builder.segment.to.positions[shard])).collect();
            let backups = &self.backups;
            let read = |(shard, position)| async move { (shard, read_page(backups, shard, position).await) };
            let mut pages = futures::stream::iter(requests).map(read).buffer_unordered(MAX_CONCURRENT_REQUESTS);
            while let Some((shard, page)) = pages.next().await {
                match page {
                    Ok((generation, page)) => {
                        pending.extend(page.more.then_some(shard));
                        if !builder.add_page(shard, generation, page) {
                            tracing::warn!(shard, "the change log has a gap; starting a full backup");
                            let (after_ms, resumed_at) = (head.recovery_point_ms(), Some(builder.segment.from.clone()));
                            head.gap = Some(Gap { after_ms, detected_ms: now_ms(), resumed_at });
                        }
                    }
                    Err(error) => last_error = Some(error),
                }
                if builder.bytes >= TARGET_SEGMENT_BYTES {
                    builder.write(log, &mut head, round).await?;
                }
            }
        }
        // The first segment after a shard's recovery keeps the previous time, from which the shard's changes may be lost.
        if pending.is_empty() && last_error.is_none() && builder.segment.to.rank().0 == generations {
            builder.segment.to.through_ms = started_ms;
        }
        let is_recent = started_ms.abs_diff(stored.checkpoint.through_ms) < head.idle_ms;
        let bytes = match round == Round::Regular && is_recent && builder.is_empty() && head == stored {
            true => 0,
            false => builder.write(log, &mut head, round).await?,
        };
        self.logged = Some(snapshot.catalog.clone());
        self.backups.status.lock().observe(&head);
        match last_error {
            // Without the head, another step would start from the same positions.
            _ if !pending.is_empty() && round == Round::SegmentsOnly => Err(Error::ShuttingDown),
            _ if !pending.is_empty() => Ok(Pause::None),
            // The catalog is that of a moment ago, and every shard's changes are written.
            Some(Error::Change(_)) if round != Round::Regular => Ok(Pause::Standby),
            Some(error) => Err(error),
            None => Ok(Pause::Round(revision, bytes)),
        }
    }
}

/// Returns the shard's generation and its changes after `position`. A recovered shard may have diverged at any point,
/// so its feed is read again from the start.
async fn read_page(backups: &Backups, shard: usize, position: FeedPosition) -> Result<(u64, ChangePage), Error> {
    let (cluster, shard) = (&backups.cluster, ShardId(u32::try_from(shard).map_err(|_| Error::Unexpected)?));
    let generation = cluster.snapshot().catalog.generation(shard);
    let after = if generation == position.generation { position.after } else { 0 };
    let response = cluster.query(shard, &ShardQuery::Changes { after }, Instant::now() + REQUEST_TIMEOUT).await?;
    let is_current = generation >= position.generation && generation == cluster.snapshot().catalog.generation(shard);
    match response {
        QueryResponse::Changes(page) if is_current => Ok((generation, page)),
        QueryResponse::Changes(_) => Err(Error::NotReady),
        _ => Err(Error::Unexpected),
    }
}

impl SegmentBuilder {
    fn starting_at(checkpoint: &Checkpoint) -> Self {
        let segment = Segment { from: checkpoint.positions.clone(), to: checkpoint.clone(), ..Segment::default() };
        Self { segment, bytes: 0 }
    }

    /// Adds a page. Returns false if changes are missing before it. `dnc_planted` injects a deliberate bug in chaos
    /// test builds only.
    fn add_page(&mut self, shard: usize, generation: u64, mut page: ChangePage) -> bool {
        let before = self.segment.to.positions[shard];
        let is_contiguous =
            if generation == before.generation { page.from == before.after } else { page.from <= before.after };
        if !is_contiguous {
            self.segment.from[shard] = FeedPosition { generation, after: page.from };
        }
        self.segment.to.positions[shard] = FeedPosition { generation, after: page.from + page.changes.len() as u64 };
        if dnc_planted::is_bug_enabled(Bug::ChangeLogSkips) {
            page.changes.pop();
        }
        self.bytes += page.changes.iter().map(|change| change.record.size()).sum::<usize>();
        self.segment.changes.append(&mut page.changes);
        is_contiguous
    }

    fn is_empty(&self) -> bool {
        let Segment { catalog, partial_catalog, from, to, .. } = &self.segment;
        catalog.is_none() && partial_catalog.is_none() && *from == to.positions
    }

    /// Writes the segment unless it is empty, and then the head. Returns the segment's size.
    async fn write(&mut self, log: &ChangeLog, head: &mut Head, round: Round) -> Result<usize, Error> {
        let is_empty = self.is_empty();
        head.checkpoint = self.segment.to.clone();
        let SegmentBuilder { segment, .. } = std::mem::replace(self, SegmentBuilder::starting_at(&head.checkpoint));
        let bytes = if is_empty { 0 } else { log.write_segment(segment, now_ms()).await? };
        if round != Round::SegmentsOnly {
            log.write_head(head).await?;
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segment_range_excludes_gap_before_noncontiguous_page() {
        let position = |generation, after| FeedPosition { generation, after };
        for (generation, from, is_contiguous) in
            [(1, 10, true), (1, 11, false), (1, 9, false), (2, 3, true), (2, 11, false)]
        {
            let mut builder =
                SegmentBuilder::starting_at(&Checkpoint { positions: vec![position(1, 10)], ..Checkpoint::default() });
            assert_eq!(builder.add_page(0, generation, ChangePage { from, ..ChangePage::default() }), is_contiguous);
            assert_eq!(
                builder.segment.from,
                [if is_contiguous { position(1, 10) } else { position(generation, from) }]
            );
            assert_eq!(builder.segment.to.positions, [position(generation, from)]);
        }
    }
}
