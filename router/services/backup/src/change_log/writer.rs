//! Writes the change log. Every router with a backup location reads the head, and takes over when the log stops advancing.

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::lease::{Lease, Status};
use dnc_cluster::{can_answer, decide};
use dnc_core::catalog::{Catalog, Change};
use dnc_core::changes::ChangePage;
use dnc_core::ids::ShardId;
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::release::TENANT_ISOLATION;
use dnc_planted::Bug;
use futures::StreamExt;
use tokio::time::{Instant, sleep};

use super::lists::Copier;
use super::{AT_ONCE, CatalogCopy, ChangeLog, Checkpoint, FeedPosition, Gap, Head, Segment, content_revision};
use crate::catalog::Kept;
use crate::store::Store;
use crate::{Backups, Error, verify};

/// The time between rounds, and the time after which a round with a backlog starts over, so that no shard waits for another.
const EVERY: Duration = Duration::from_secs(5);
/// The time between two reads of the head by a router that does not write.
const STANDBY: Duration = Duration::from_secs(3);
/// How long the log may stand still before another router takes over.
const TAKE_OVER: Duration = Duration::from_secs(12);
/// The time for a shard or the meta group to respond.
const ASK: Duration = Duration::from_secs(3);
/// The bytes of entries after which a segment ends.
const SEGMENT_BYTES: usize = 4 << 20;
/// A change of the catalog starts a round early, but not sooner than this, and not so often that it exceeds the rate.
const MIN_PAUSE: Duration = Duration::from_millis(200);
const BYTES_PER_MS: u64 = 500;

/// One router's part in the change log.
pub struct Writer {
    backups: Backups,
    lease: Lease,
    store: Option<Store>,
    copier: Copier,
    /// Whether this router wrote the head that it saw last.
    is_writing: bool,
}

/// What the next step waits for.
enum Pause {
    /// Nothing: there is a backlog.
    None,
    /// This router does not write.
    Standby,
    /// The next round, or a change after this revision. Has the size of the last segment.
    Round(u64, usize),
}

/// A round's segment so far.
struct Draft {
    segment: Segment,
    bytes: usize,
}

/// Whether a cluster has data to back up, and feeds of its changes.
fn has_log(catalog: &Catalog) -> bool {
    can_answer(catalog) && catalog.level >= TENANT_ISOLATION && catalog.restoring.is_none() && !catalog.awaits_restore()
}

impl Writer {
    pub fn new(backups: Backups) -> Self {
        Self { backups, lease: Lease::new(TAKE_OVER), store: None, copier: Copier::default(), is_writing: false }
    }

    /// Writes the log, or stands by, forever.
    pub async fn run(&mut self) {
        let cluster = self.backups.cluster.clone();
        loop {
            if !has_log(&cluster.known().catalog) || !cluster.knows_time() {
                self.backups.status.lock().expected_since_ms = None;
                let _ = cluster.wait_for(EVERY, has_log).await;
                sleep(MIN_PAUSE).await;
                continue;
            }
            self.backups.status.lock().expected_since_ms.get_or_insert_with(now_ms);
            let stepped = self.step(false).await;
            self.backups.note_log_problem(stepped.as_ref().err());
            match stepped.unwrap_or(Pause::Standby) {
                Pause::None => {}
                Pause::Standby => sleep(STANDBY).await,
                Pause::Round(revision, bytes) => {
                    let least = Duration::from_millis(bytes as u64 / BYTES_PER_MS).clamp(MIN_PAUSE, EVERY);
                    tokio::join!(sleep(least), async {
                        let _ = cluster.wait_for(EVERY, |now| content_revision(now) != revision).await;
                    });
                }
            }
        }
    }

    /// If this router writes the log, writes the last changes and lets another router take over at once.
    pub async fn finish(&mut self) -> Result<(), Error> {
        while self.is_writing && has_log(&self.backups.cluster.known().catalog) {
            if !matches!(self.step(true).await?, Pause::None) {
                break;
            }
        }
        Ok(())
    }

    async fn step(&mut self, is_last: bool) -> Result<Pause, Error> {
        let Backups { schedule, lists, .. } = &self.backups;
        let store = match self.store.take().filter(|store| !store.is_directory()) {
            Some(store) => store,
            None => Store::open_to_write(&schedule.place, &lists.sync).await?,
        };
        let store = self.store.insert(store.with_keys(schedule).await?);
        let log = ChangeLog::new(store, &self.backups.cluster_id()?);
        let Some(mut head) = self.current_head(&log).await? else {
            self.backups.status.lock().recovery_point_ms = None;
            self.backups.needs_backup.notify_one();
            return Ok(Pause::Standby);
        };
        self.backups.status.lock().recovery_point_ms = Some(head.recovery_point_ms());
        // Only a complete round renews the lease, so a router that cannot reach every shard gives way to one that can.
        let (holder, since_ms) = head.writer.unzip();
        let age_ms = since_ms.unwrap_or(0).abs_diff(now_ms()).min(head.checkpoint.through_ms.abs_diff(now_ms()));
        match self.lease.status(holder, Duration::from_millis(age_ms)) {
            Status::Own => {}
            Status::Taken => {
                self.is_writing = false;
                return Ok(Pause::Standby);
            }
            Status::Free => {
                log.store.begin(&log.directory).await?;
                head.writer = Some((self.lease.id(), now_ms()));
                log.write_head(&head).await?;
            }
        }
        self.is_writing = true;
        if is_last {
            head.writer = None;
        }
        self.round(&log, head).await
    }

    /// The head, or the start of a new log at the newest full backup; `None` if there is neither.
    async fn current_head(&self, log: &ChangeLog) -> Result<Option<Head>, Error> {
        let shards = self.backups.cluster.known().catalog.shard_map.shards() as usize;
        let head = log.head().await?.filter(|head| head.checkpoint.positions.len() == shards);
        if head.as_ref().is_some_and(|head| head.gap.is_none()) {
            return Ok(head);
        }
        let backups = verify::complete(&log.store).await?;
        let newest = backups.iter().filter(|backup| backup.cluster_id == log.cluster_id).find_map(super::replay::start);
        let Some(mut head) = head else {
            return Ok(newest.map(|checkpoint| Head { checkpoint, ..Head::default() }));
        };
        head.gap = head.gap.filter(|gap| newest.is_none_or(|backup| backup.through_ms < gap.found_ms));
        if head.gap.is_some() {
            self.backups.needs_backup.notify_one();
        }
        Ok(Some(head))
    }

    /// Writes what has changed. A shard or a meta group that does not respond holds back the checkpoint's time, but nothing else.
    async fn round(&mut self, log: &ChangeLog, mut head: Head) -> Result<Pause, Error> {
        let (cluster, began_ms, deadline) = (self.backups.cluster.clone(), now_ms(), Instant::now() + EVERY);
        let read = decide::propose(&cluster, &Change::Read, Instant::now() + ASK).await;
        let (known, read_ms, mut problem) = (cluster.known(), now_ms(), read.err().map(Error::from));
        if !has_log(&known.catalog) {
            return Ok(Pause::Standby);
        }
        let mut draft = Draft::after(&head.checkpoint);
        let revision = content_revision(&known.catalog);
        if revision > head.checkpoint.catalog_revision {
            let changed_ms = (head.checkpoint.through_ms, read_ms);
            draft.segment.catalog = Some(CatalogCopy { changed_ms, kept: Kept::restorable(&known.catalog) });
            draft.segment.to.catalog_revision = revision;
        }
        if let Err(why) = self.copier.update(&cluster, log, &known.catalog).await {
            tracing::warn!(%why, "failed to look for lists to copy to the backup location");
        }
        let mut pending: Vec<usize> = (0..head.checkpoint.positions.len()).collect();
        let mut is_first = true;
        while !pending.is_empty() && (std::mem::take(&mut is_first) || Instant::now() < deadline) {
            let asked: Vec<_> = pending.drain(..).map(|shard| (shard, draft.segment.to.positions[shard])).collect();
            let backups = &self.backups;
            let read = |(shard, position)| async move { (shard, read_page(backups, shard, position).await) };
            let mut pages = futures::stream::iter(asked).map(read).buffer_unordered(AT_ONCE);
            while let Some((shard, page)) = pages.next().await {
                match page {
                    Ok((generation, page)) => {
                        pending.extend(page.more.then_some(shard));
                        if !draft.add(shard, generation, page) {
                            tracing::warn!(shard, "the change log has a gap; starting a full backup");
                            head.gap = Some(Gap { after_ms: head.recovery_point_ms(), found_ms: now_ms() });
                        }
                    }
                    Err(why) => problem = Some(why),
                }
                if draft.bytes >= SEGMENT_BYTES {
                    draft.write(log, &mut head).await?;
                }
            }
        }
        if pending.is_empty() && problem.is_none() {
            draft.segment.to.through_ms = began_ms;
        }
        let bytes = draft.write(log, &mut head).await?;
        self.backups.status.lock().recovery_point_ms = Some(head.recovery_point_ms());
        match problem {
            _ if !pending.is_empty() => Ok(Pause::None),
            Some(why) => Err(why),
            None => Ok(Pause::Round(revision, bytes)),
        }
    }
}

/// The changes after a position, with the shard's generation. Nobody knows where a recovered shard differs, so it is read again.
async fn read_page(backups: &Backups, shard: usize, position: FeedPosition) -> Result<(u64, ChangePage), Error> {
    let (cluster, shard) = (&backups.cluster, ShardId(u32::try_from(shard).map_err(|_| Error::Unexpected)?));
    let generation = cluster.known().catalog.generation(shard);
    let after = if generation == position.generation { position.after } else { 0 };
    let answer = cluster.query(shard, &ShardQuery::Changes { after }, Instant::now() + ASK).await?;
    let is_current = generation >= position.generation && generation == cluster.known().catalog.generation(shard);
    match answer {
        ShardAnswer::Changes(page) if is_current => Ok((generation, page)),
        ShardAnswer::Changes(_) => Err(Error::NotReady),
        _ => Err(Error::Unexpected),
    }
}

impl Draft {
    fn after(checkpoint: &Checkpoint) -> Self {
        let segment = Segment { from: checkpoint.positions.clone(), to: checkpoint.clone(), ..Segment::default() };
        Self { segment, bytes: 0 }
    }

    /// Adds a page. Returns false if changes are missing before it.
    fn add(&mut self, shard: usize, generation: u64, mut page: ChangePage) -> bool {
        let before = self.segment.to.positions[shard];
        let is_next =
            if generation == before.generation { page.from == before.after } else { page.from <= before.after };
        if !is_next {
            self.segment.from[shard] = FeedPosition { generation, after: page.from };
        }
        self.segment.to.positions[shard] = FeedPosition { generation, after: page.from + page.changes.len() as u64 };
        if dnc_planted::is(Bug::ChangeLogSkips) {
            page.changes.pop();
        }
        self.bytes += page.changes.iter().map(|change| change.record.size()).sum::<usize>();
        self.segment.changes.append(&mut page.changes);
        is_next
    }

    /// Writes the segment unless it is empty, and then the head. Returns the segment's size.
    async fn write(&mut self, log: &ChangeLog, head: &mut Head) -> Result<usize, Error> {
        head.checkpoint = self.segment.to.clone();
        let Draft { segment, .. } = std::mem::replace(self, Draft::after(&head.checkpoint));
        let is_empty = segment.catalog.is_none() && segment.from == segment.to.positions;
        let bytes = if is_empty { 0 } else { log.write_segment(segment, now_ms()).await? };
        log.write_head(head).await?;
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_that_does_not_start_at_the_position_is_a_gap_that_the_segment_does_not_claim() {
        let at = |generation, after| FeedPosition { generation, after };
        for (generation, from, is_next) in [(1, 10, true), (1, 11, false), (1, 9, false), (2, 3, true), (2, 11, false)]
        {
            let mut draft = Draft::after(&Checkpoint { positions: vec![at(1, 10)], ..Checkpoint::default() });
            assert_eq!(draft.add(0, generation, ChangePage { from, ..ChangePage::default() }), is_next);
            assert_eq!(draft.segment.from, [if is_next { at(1, 10) } else { at(generation, from) }]);
            assert_eq!(draft.segment.to.positions, [at(generation, from)]);
        }
    }
}
