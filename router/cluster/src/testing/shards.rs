//! The fake cluster's shards: their state as plain maps, and their commands and queries.
//!
//! A list version is stored in blocks of 10,000 numbers, in which a line is a number's last 4 digits. An import stages
//! runs (ranges) of blocks or amends single ones, and then seals the version as complete. A shared value is a named
//! compare-and-swap register, and a feed is an event log. A barrier sets the minimum catalog revision for checks, and a
//! sweep expires entries; the fake ignores both. Unlike a real shard, it does not require a version's parent to be
//! sealed.

use std::collections::{BTreeMap, HashMap, HashSet};

use dnc_core::base::ids::{Position, RequestId, ShardId, TenantId, VersionId};
use dnc_core::number::PhoneNumber;
use dnc_core::number::block::{Block, BlockId};
use dnc_core::shard::command::{
    BlockEdit, BlockRun, DiffCounts, SealSummary, ShardCommand, ShardRejection, ShardReply,
};
use dnc_core::shard::counts::Counts;
use dnc_core::shard::feed::{FeedEntry, FeedPage, Topic};
use dnc_core::shard::job::Job;
use dnc_core::shard::journal::{JournalEntry, JournalPage};
use dnc_core::shard::number_history::{HistoryPage, HistoryQuery, NumberHistory};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_core::shard::shared_value::{SharedValue, SharedValueName};
use jiff::civil::Date;

use super::SHARDS;
use super::opt_outs::{EntryWriter, OptOutStore};
use super::requests::{AppliedRequests, Fingerprint, RequestKey};

/// The state of all shards.
#[derive(Default)]
pub struct Shards {
    opt_outs: OptOutStore,
    /// The blocks of each version in each shard; versions share none.
    pub versions: HashMap<(ShardId, VersionId), BTreeMap<BlockId, Block>>,
    /// Every `Drop` command so far.
    pub dropped: Vec<(ShardId, VersionId)>,
    sealed: HashSet<(ShardId, VersionId)>,
    requests: HashMap<ShardId, AppliedRequests>,
    /// Report counters, by request ID.
    pub report_counts: HashMap<RequestId, (TenantId, Date, Counts)>,
    /// Each shard's queue of audit batches. The fake ignores a queue's capacity unless it is 0.
    journals: HashMap<ShardId, Vec<(Position, JournalEntry)>>,
    total_audit_batches: u64,
    shared_values: HashMap<SharedValueName, SharedValue>,
    jobs: HashMap<(TenantId, RequestId), Job>,
    /// Each feed is stored as a single page.
    feeds: Vec<((ShardId, Topic), FeedPage)>,
}

// === impl Shards ===

impl Shards {
    /// Applies a command with the rules of a feature level. Panics if the fake does not support it.
    pub fn apply(&mut self, shard: ShardId, command: &ShardCommand, level: u32) -> Result<ShardReply, ShardRejection> {
        let requests = self.requests.entry(shard).or_default();
        if let Some(result) = (EntryWriter { store: &mut self.opt_outs, requests, shard, level }).apply(command) {
            return result;
        }
        Ok(match command {
            ShardCommand::Stage { version, ancestry, run, .. } => self.stage(shard, *version, ancestry, run)?,
            ShardCommand::Amend { version, ancestry, edits, .. } => self.amend(shard, *version, ancestry, edits)?,
            ShardCommand::Seal { version, ancestry, .. } => {
                self.reject_dropped(shard, *version)?;
                self.blocks_mut(shard, *version, ancestry);
                self.sealed.insert((shard, *version));
                ShardReply::Sealed(self.summarize(shard, *version))
            }
            ShardCommand::Prune { keep, from, limit, .. } => self.prune(shard, keep, *from, *limit as usize),
            ShardCommand::Drop { version, .. } => {
                self.dropped.push((shard, *version));
                self.versions.remove(&(shard, *version));
                ShardReply::Done
            }
            ShardCommand::Barrier { .. } => ShardReply::Done,
            ShardCommand::Sweep { .. } => ShardReply::Swept { ended: 0, more: false },
            ShardCommand::AddCounts { request, tenant, day, counts } => {
                let fingerprint = Fingerprint::AddCounts(*tenant, *day, counts.clone());
                requests.apply_once(RequestKey::shared(*request), fingerprint, || {
                    self.report_counts.insert(*request, (*tenant, *day, (**counts).clone()));
                    Ok(ShardReply::Done)
                })?
            }
            ShardCommand::ClaimRequest { request, content } => {
                let key = RequestKey::shared(*request);
                let first = requests.reply(key, &Fingerprint::Claim(*content))?.is_none();
                requests.record(key, Fingerprint::Claim(*content), ShardReply::Claimed { first })
            }
            ShardCommand::UnclaimRequest { request } => {
                requests.forget(RequestKey::shared(*request));
                ShardReply::Done
            }
            ShardCommand::AppendAudit { capacity: 0, .. } => ShardReply::Rejected(ShardRejection::JournalFull),
            ShardCommand::AppendAudit { batch, .. } => {
                self.total_audit_batches += 1;
                let entry = (Position { term: 1, index: self.total_audit_batches }, JournalEntry::Batch(batch.clone()));
                self.journals.entry(shard).or_default().push(entry);
                ShardReply::Done
            }
            ShardCommand::TrimJournal { through } => {
                self.journals.entry(shard).or_default().retain(|(position, _)| position > through);
                ShardReply::Done
            }
            ShardCommand::SetSharedValue(name, shared_value)
                if shared_value.can_replace(self.shared_values.entry(*name).or_default()) =>
            {
                self.shared_values.insert(*name, shared_value.clone());
                ShardReply::Done
            }
            ShardCommand::SetSharedValue(..) => ShardReply::Rejected(ShardRejection::ConcurrentChange),
            ShardCommand::PutJob { job, .. } => {
                self.jobs.insert((job.tenant, job.id), (**job).clone());
                ShardReply::Done
            }
            ShardCommand::Publish(entry) => {
                self.publish(shard, Topic::Violations, entry.clone());
                ShardReply::Done
            }
            other => panic!("the fake cluster does not support {other:?}"),
        })
    }

    /// Runs a query. Returns `None` if the fake does not support it.
    pub fn query(&self, shard: ShardId, query: &ShardQuery) -> Option<QueryResponse> {
        match query {
            ShardQuery::ActiveCounts => Some(QueryResponse::ActiveCounts(self.opt_outs.counts(shard))),
            ShardQuery::Counts { tenant, first, last } => {
                let is_on_shard = |day: Date| crate::counting::shard_of(day, SHARDS) == shard;
                let is_requested = |(owner, day, _): &&(TenantId, Date, Counts)| {
                    tenant.is_none_or(|wanted| wanted == *owner) && (*first..=*last).contains(day) && is_on_shard(*day)
                };
                Some(QueryResponse::Counts(self.report_counts.values().filter(is_requested).cloned().collect()))
            }
            ShardQuery::Blocks { version, from, .. } => {
                // Small pages exercise the callers' paging.
                let mut rest = self.versions.get(&(shard, *version))?.range(*from..);
                let blocks = rest.by_ref().take(100).map(|(id, block)| (*id, block.clone())).collect();
                Some(QueryResponse::Blocks { blocks, next: rest.next().map(|(id, _)| *id) })
            }
            ShardQuery::Job { tenant, id } => {
                Some(QueryResponse::Jobs(Vec::from_iter(self.jobs.get(&(*tenant, *id)).cloned())))
            }
            ShardQuery::Jobs(search) => {
                let jobs =
                    self.jobs.values().filter(|job| job.tenant == search.tenant && search.kinds.contains(&job.kind));
                Some(QueryResponse::Jobs(jobs.cloned().collect()))
            }
            ShardQuery::Journal => {
                let entries = self.journals.get(&shard).cloned().unwrap_or_default();
                Some(QueryResponse::Journal(JournalPage { entries, more: false }))
            }
            ShardQuery::SharedValue(name) => {
                Some(QueryResponse::SharedValue(self.shared_values.get(name).cloned().unwrap_or_default()))
            }
            ShardQuery::Feed { topic, after, .. } => {
                let feed = self.feeds.iter().find(|(key, _)| *key == (shard, *topic));
                let mut page = feed.map(|(_, page)| page.clone()).unwrap_or_default();
                page.entries.retain(|(end, _)| after.is_some_and(|after| *end > after.max(page.start)));
                Some(QueryResponse::Feed(page))
            }
            ShardQuery::NumberEvents { tenant, number, through } => {
                let (_, feed) = self.feeds.iter().find(|(key, _)| *key == (shard, Topic::OptOuts))?;
                let entries = feed.entries.iter().filter(|(end, _)| end <= through);
                let entries =
                    entries.flat_map(|(end, entry)| entry.events_for_number(*end, *tenant, *number)).collect();
                Some(QueryResponse::Feed(FeedPage { entries, ..FeedPage::default() }))
            }
            ShardQuery::NumberHistory(HistoryQuery { tenant, numbers, versions }) => {
                let blocks = |version: VersionId| self.versions.get(&(shard, version));
                let history = |number: &PhoneNumber| {
                    let lists_number = |version: &VersionId| {
                        blocks(*version)
                            .and_then(|all| all.get(&number.block()))
                            .is_some_and(|block| block.contains(number.line()))
                    };
                    let listed = versions.iter().map(|(_, version)| *version).filter(lists_number).collect();
                    NumberHistory { listed, ..self.opt_outs.history(*tenant, *number) }
                };
                Some(QueryResponse::NumberHistory(HistoryPage {
                    numbers: numbers.iter().map(history).collect(),
                    ..HistoryPage::default()
                }))
            }
            other => self.opt_outs.query(shard, other),
        }
    }

    /// Returns a feed, and creates it if needed.
    pub fn feed_mut(&mut self, shard: ShardId, topic: Topic) -> &mut FeedPage {
        let index = self.feeds.iter().position(|(key, _)| *key == (shard, topic)).unwrap_or_else(|| {
            self.feeds.push(((shard, topic), FeedPage::default()));
            self.feeds.len() - 1
        });
        &mut self.feeds[index].1
    }

    /// Appends an entry to a feed.
    pub fn publish(&mut self, shard: ShardId, topic: Topic, entry: FeedEntry) {
        let feed = self.feed_mut(shard, topic);
        feed.end += entry.event_count();
        feed.entries.push((feed.end, entry));
    }

    fn reject_dropped(&self, shard: ShardId, version: VersionId) -> Result<(), ShardRejection> {
        if self.dropped.contains(&(shard, version)) { Err(ShardRejection::Dropped) } else { Ok(()) }
    }

    fn require_staging(&self, shard: ShardId, version: VersionId) -> Result<(), ShardRejection> {
        self.reject_dropped(shard, version)?;
        if self.sealed.contains(&(shard, version)) { Err(ShardRejection::Sealed) } else { Ok(()) }
    }

    fn stage(
        &mut self,
        shard: ShardId,
        version: VersionId,
        ancestry: &[VersionId],
        run: &BlockRun,
    ) -> Result<ShardReply, ShardRejection> {
        let parent =
            ancestry.first().and_then(|parent| self.versions.get(&(shard, *parent))).cloned().unwrap_or_default();
        let in_range = |id: &BlockId| run.first <= *id && *id <= run.last;
        let is_misplaced = |(id, _): &(BlockId, Block)| !in_range(id) || id.shard(SHARDS) != shard.0;
        if run.blocks.iter().any(is_misplaced) {
            return Err(ShardRejection::InvalidBlocks);
        }
        self.require_staging(shard, version)?;
        let staged = self.blocks_mut(shard, version, ancestry);
        staged.retain(|id, _| !in_range(id));
        staged.extend(run.blocks.iter().cloned());
        let mut ids: Vec<BlockId> = run.blocks.iter().map(|(id, _)| *id).collect();
        ids.extend(parent.keys().copied().filter(in_range));
        ids.sort_unstable();
        ids.dedup();
        Ok(ShardReply::Staged(diff_blocks(staged, &parent, &ids)))
    }

    fn amend(
        &mut self,
        shard: ShardId,
        version: VersionId,
        ancestry: &[VersionId],
        edits: &[BlockEdit],
    ) -> Result<ShardReply, ShardRejection> {
        if edits.iter().any(|edit| edit.block.shard(SHARDS) != shard.0) {
            return Err(ShardRejection::InvalidBlocks);
        }
        self.require_staging(shard, version)?;
        let parent = match ancestry.first() {
            Some(parent) => self.versions.get(&(shard, *parent)).cloned().ok_or(ShardRejection::NoParent)?,
            None => BTreeMap::new(),
        };
        let staged = self.blocks_mut(shard, version, ancestry);
        for BlockEdit { block, add, drop } in edits {
            match staged.get(block).cloned().unwrap_or_default().edited(add, drop) {
                after if after.is_empty() => staged.remove(block),
                after => staged.insert(*block, after),
            };
        }
        Ok(ShardReply::Amended(edits.iter().map(|edit| diff_blocks(staged, &parent, &[edit.block])).collect()))
    }

    /// Returns a version's blocks. A new version starts as a copy of its parent.
    fn blocks_mut(
        &mut self,
        shard: ShardId,
        version: VersionId,
        ancestry: &[VersionId],
    ) -> &mut BTreeMap<BlockId, Block> {
        let parent = ancestry.first().and_then(|parent| self.versions.get(&(shard, *parent))).cloned();
        self.versions.entry((shard, version)).or_insert_with(|| parent.unwrap_or_default())
    }

    /// Versions share no blocks here, so every version that is not in `keep` is deleted, except for newer ones, which
    /// may have been started since.
    fn prune(&mut self, shard: ShardId, keep: &[VersionId], from: BlockId, limit: usize) -> ShardReply {
        let newest = keep.iter().max().copied();
        let is_obsolete = |version: &VersionId| Some(*version) < newest && !keep.contains(version);
        let mut ids: Vec<BlockId> = self
            .versions
            .iter()
            .filter(|((stored_shard, _), _)| *stored_shard == shard)
            .flat_map(|(_, blocks)| blocks.keys().copied())
            .filter(|id| *id >= from)
            .collect();
        ids.sort_unstable();
        ids.dedup();
        let next = ids.get(limit).copied();
        let in_page = |id: &BlockId| *id >= from && next.is_none_or(|next| *id < next);
        let mut deleted = 0;
        for ((stored_shard, version), blocks) in &mut self.versions {
            if *stored_shard == shard && is_obsolete(version) {
                let before = blocks.len();
                blocks.retain(|id, _| !in_page(id));
                deleted += (before - blocks.len()) as u64;
            }
        }
        let still_stored = self
            .versions
            .iter()
            .filter(|((stored_shard, _), blocks)| *stored_shard == shard && blocks.keys().any(in_page))
            .map(|((_, version), _)| *version)
            .collect();
        ShardReply::Pruned { deleted, next, still_stored }
    }

    /// Computes the checksum and number count of a version in one shard.
    pub fn summarize(&self, shard: ShardId, version: VersionId) -> SealSummary {
        let mut summary = SealSummary { checksum: 0, numbers: 0 };
        for (id, block) in self.versions.get(&(shard, version)).into_iter().flatten() {
            summary.checksum = summary.checksum.wrapping_add(block.checksum(*id));
            summary.numbers += block.len() as u64;
        }
        summary
    }
}

/// Counts the added, dropped and unchanged numbers in the blocks `ids`.
fn diff_blocks(after: &BTreeMap<BlockId, Block>, before: &BTreeMap<BlockId, Block>, ids: &[BlockId]) -> DiffCounts {
    let empty = Block::default();
    let mut counts = DiffCounts::default();
    for id in ids {
        let diff = after.get(id).unwrap_or(&empty).diff(before.get(id).unwrap_or(&empty));
        counts +=
            DiffCounts { added: diff.added.into(), dropped: diff.dropped.into(), unchanged: diff.unchanged.into() };
    }
    counts
}
