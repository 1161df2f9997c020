//! The fake cluster's shards: their state as plain maps, and their commands and queries.

use std::collections::{BTreeMap, HashMap};

use dnc_core::block::{Block, BlockBuilder, BlockId};
use dnc_core::cell::{Cell, CellName};
use dnc_core::command::{BlockEdit, BlockRun, DiffCounts, SealSummary, ShardCommand, ShardRejection, ShardReply};
use dnc_core::counts::Counts;
use dnc_core::feed::{FeedEntry, FeedPage, Topic};
use dnc_core::ids::{Position, RequestId, ShardId, TenantId, VersionId};
use dnc_core::journal::{JournalEntry, JournalPage};
use dnc_core::number::PhoneNumber;
use dnc_core::past::{NumberHistory, PastPage, PastQuery};
use dnc_core::query::{QueryResponse, ShardQuery};
use jiff::civil::Date;

use super::SHARDS;
use super::opt_outs::OptOutStore;

/// The state of all shards.
#[derive(Default)]
pub struct Shards {
    opt_outs: OptOutStore,
    /// The blocks of each version in each shard; versions share none.
    pub versions: HashMap<(ShardId, VersionId), BTreeMap<BlockId, Block>>,
    /// The versions that were dropped.
    pub dropped: Vec<(ShardId, VersionId)>,
    /// The content hash that each request ID was claimed with.
    claims: HashMap<RequestId, u128>,
    /// Report counters, by request ID.
    pub report_counts: HashMap<RequestId, (TenantId, Date, Counts)>,
    /// Each shard's audit batches. `batches` counts all that were ever accepted.
    journals: HashMap<ShardId, Vec<(Position, JournalEntry)>>,
    batches: u64,
    cells: HashMap<CellName, Cell>,
    /// Each feed is stored as a single page.
    feeds: Vec<((ShardId, Topic), FeedPage)>,
}

// === impl Shards ===

impl Shards {
    /// Applies a command. Panics if the fake does not support it.
    pub fn apply(&mut self, shard: ShardId, command: &ShardCommand) -> ShardReply {
        if let Some(reply) = self.opt_outs.apply(shard, command) {
            return reply;
        }
        match command {
            ShardCommand::Stage { version, ancestry, run, .. } => self.stage(shard, *version, ancestry, run),
            ShardCommand::Amend { version, ancestry, edits, .. } => self.amend(shard, *version, ancestry, edits),
            ShardCommand::Seal { version, ancestry, .. } => {
                self.blocks_mut(shard, *version, ancestry);
                ShardReply::Sealed(self.seal(shard, *version))
            }
            ShardCommand::Prune { keep, from, limit, .. } => self.prune(shard, keep, *from, *limit as usize),
            ShardCommand::Drop { version, .. } => {
                self.dropped.push((shard, *version));
                self.versions.remove(&(shard, *version));
                ShardReply::Done
            }
            ShardCommand::Barrier { .. } => ShardReply::Done,
            ShardCommand::Sweep { .. } => ShardReply::Swept { ended: 0, more: false },
            ShardCommand::Count { request, tenant, day, counts } => {
                self.report_counts.insert(*request, (*tenant, *day, (**counts).clone()));
                ShardReply::Done
            }
            ShardCommand::Claim { request, content } => match self.claims.insert(*request, *content) {
                Some(existing) if existing != *content => {
                    self.claims.insert(*request, existing);
                    ShardReply::Refused(ShardRejection::RequestReused)
                }
                existing => ShardReply::Claimed { first: existing.is_none() },
            },
            ShardCommand::Unclaim { request } => {
                self.claims.remove(request);
                ShardReply::Done
            }
            ShardCommand::Record { capacity: 0, .. } => ShardReply::Refused(ShardRejection::JournalFull),
            ShardCommand::Record { batch, .. } => {
                self.batches += 1;
                let entry = (Position { term: 1, index: self.batches }, JournalEntry::Batch(batch.clone()));
                self.journals.entry(shard).or_default().push(entry);
                ShardReply::Done
            }
            ShardCommand::Trim { through } => {
                self.journals.entry(shard).or_default().retain(|(position, _)| position > through);
                ShardReply::Done
            }
            ShardCommand::SetCell(name, cell) if cell.can_replace(self.cells.entry(*name).or_default()) => {
                self.cells.insert(*name, cell.clone());
                ShardReply::Done
            }
            ShardCommand::SetCell(..) => ShardReply::Refused(ShardRejection::ConcurrentChange),
            ShardCommand::Publish(entry) => {
                self.publish(shard, Topic::Violations, entry.clone());
                ShardReply::Done
            }
            other => panic!("the fake cluster does not support {other:?}"),
        }
    }

    /// Runs a query. Returns `None` if the fake does not support it.
    pub fn query(&self, shard: ShardId, query: &ShardQuery) -> Option<QueryResponse> {
        match query {
            ShardQuery::Live => Some(QueryResponse::Live(self.opt_outs.counts(shard))),
            ShardQuery::Counts { tenant, first, last } => {
                let is_on_shard = |day: Date| crate::counting::shard_of(day, SHARDS) == shard;
                let is_requested = |(owner, day, _): &&(TenantId, Date, Counts)| {
                    tenant.is_none_or(|only| only == *owner) && (*first..=*last).contains(day) && is_on_shard(*day)
                };
                Some(QueryResponse::Counts(self.report_counts.values().filter(is_requested).cloned().collect()))
            }
            ShardQuery::Journal => {
                let entries = self.journals.get(&shard).cloned().unwrap_or_default();
                Some(QueryResponse::Journal(JournalPage { entries, more: false }))
            }
            ShardQuery::Cell(name) => Some(QueryResponse::Cell(self.cells.get(name).cloned().unwrap_or_default())),
            ShardQuery::Feed { topic, after, .. } => {
                let feed = self.feeds.iter().find(|(key, _)| *key == (shard, *topic));
                let mut page = feed.map(|(_, page)| page.clone()).unwrap_or_default();
                page.entries.retain(|(end, _)| after.is_some_and(|after| *end > after.max(page.begin)));
                Some(QueryResponse::Feed(page))
            }
            ShardQuery::NumberEvents { tenant, number, through } => {
                let (_, feed) = self.feeds.iter().find(|(key, _)| *key == (shard, Topic::OptOuts))?;
                let entries = feed.entries.iter().filter(|(end, _)| end <= through);
                let entries =
                    entries.flat_map(|(end, entry)| entry.events_for_number(*end, *tenant, *number)).collect();
                Some(QueryResponse::Feed(FeedPage { entries, ..FeedPage::default() }))
            }
            ShardQuery::Past(PastQuery { tenant, numbers, versions }) => {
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
                Some(QueryResponse::Past(PastPage {
                    numbers: numbers.iter().map(history).collect(),
                    ..PastPage::default()
                }))
            }
            other => self.opt_outs.query(shard, other),
        }
    }

    /// Returns a feed, and creates it if needed.
    pub fn feed(&mut self, shard: ShardId, topic: Topic) -> &mut FeedPage {
        let index = self.feeds.iter().position(|(key, _)| *key == (shard, topic)).unwrap_or_else(|| {
            self.feeds.push(((shard, topic), FeedPage::default()));
            self.feeds.len() - 1
        });
        &mut self.feeds[index].1
    }

    /// Appends an entry to a feed.
    pub fn publish(&mut self, shard: ShardId, topic: Topic, entry: FeedEntry) {
        let feed = self.feed(shard, topic);
        feed.end += entry.event_count();
        feed.entries.push((feed.end, entry));
    }

    fn stage(&mut self, shard: ShardId, version: VersionId, ancestry: &[VersionId], run: &BlockRun) -> ShardReply {
        let parent =
            ancestry.first().and_then(|parent| self.versions.get(&(shard, *parent))).cloned().unwrap_or_default();
        let in_range = |id: &BlockId| run.first <= *id && *id <= run.last;
        let is_misplaced = |(id, _): &(BlockId, Block)| !in_range(id) || id.shard(SHARDS) != shard.0;
        if run.blocks.iter().any(is_misplaced) {
            return ShardReply::Refused(ShardRejection::BadRun);
        }
        let staged = self.blocks_mut(shard, version, ancestry);
        staged.retain(|id, _| !in_range(id));
        staged.extend(run.blocks.iter().cloned());
        let mut ids: Vec<BlockId> = run.blocks.iter().map(|(id, _)| *id).collect();
        ids.extend(parent.keys().copied().filter(in_range));
        ids.sort_unstable();
        ids.dedup();
        ShardReply::Staged(diff_blocks(staged, &parent, &ids))
    }

    fn amend(&mut self, shard: ShardId, version: VersionId, ancestry: &[VersionId], edits: &[BlockEdit]) -> ShardReply {
        let parent = ancestry.first().and_then(|parent| self.versions.get(&(shard, *parent))).cloned();
        let (Some(parent), false) = (parent, edits.iter().any(|edit| edit.block.shard(SHARDS) != shard.0)) else {
            return ShardReply::Refused(ShardRejection::BadRun);
        };
        let staged = self.blocks_mut(shard, version, ancestry);
        for BlockEdit { block, add, drop } in edits {
            let before = parent.get(block).cloned().unwrap_or_default();
            let mut after = BlockBuilder::new();
            for line in before.iter().filter(|line| !drop.contains(*line)).chain(add.iter()) {
                after.insert(line).expect("a line of a block");
            }
            match after.build() {
                after if after.is_empty() => staged.remove(block),
                after => staged.insert(*block, after),
            };
        }
        ShardReply::Amended(edits.iter().map(|edit| diff_blocks(staged, &parent, &[edit.block])).collect())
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
            .filter(|((owner, _), _)| *owner == shard)
            .flat_map(|(_, blocks)| blocks.keys().copied())
            .filter(|id| *id >= from)
            .collect();
        ids.sort_unstable();
        ids.dedup();
        let next = ids.get(limit).copied();
        let in_page = |id: &BlockId| *id >= from && next.is_none_or(|next| *id < next);
        let mut deleted = 0;
        for ((owner, version), blocks) in &mut self.versions {
            if *owner == shard && is_obsolete(version) {
                let before = blocks.len();
                blocks.retain(|id, _| !in_page(id));
                deleted += (before - blocks.len()) as u64;
            }
        }
        let holding = self
            .versions
            .iter()
            .filter(|((owner, _), blocks)| *owner == shard && blocks.keys().any(in_page))
            .map(|((_, version), _)| *version)
            .collect();
        ShardReply::Pruned { deleted, next, holding }
    }

    /// Computes the checksum and number count of a version in one shard.
    pub fn seal(&self, shard: ShardId, version: VersionId) -> SealSummary {
        let mut seal = SealSummary { checksum: 0, numbers: 0 };
        for (id, block) in self.versions.get(&(shard, version)).into_iter().flatten() {
            seal.checksum = seal.checksum.wrapping_add(block.checksum(*id));
            seal.numbers += block.len() as u64;
        }
        seal
    }
}

/// Counts the added, dropped and unchanged numbers in the blocks `ids`.
fn diff_blocks(after: &BTreeMap<BlockId, Block>, before: &BTreeMap<BlockId, Block>, ids: &[BlockId]) -> DiffCounts {
    let empty = Block::default();
    let mut changed = DiffCounts::default();
    for id in ids {
        let diff = after.get(id).unwrap_or(&empty).diff(before.get(id).unwrap_or(&empty));
        changed +=
            DiffCounts { added: diff.added.into(), dropped: diff.dropped.into(), unchanged: diff.unchanged.into() };
    }
    changed
}
