//! Writes the contents of a backup to a cluster's shards, in batches. Each entry and block (the listed numbers in a
//! range of 10,000) goes to the shard that owns it in the new cluster. All writes are idempotent.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_cluster::counting::shard_of;
use dnc_core::base::ids::{RegistryId, ShardId, VersionId};
use dnc_core::number::block::{Block, BlockId};
use dnc_core::registry::{ContentSummary, Registry};
use dnc_core::shard::command::{
    BlockEdit, MAX_BATCH, MAX_RUN_BYTES, SealSummary, ShardCommand, ShardRejection, ShardReply,
};
use dnc_core::shard::job;
use dnc_core::shard::record::{Record, Table};
use dnc_lists::import::ImportOptions;
use dnc_lists::import::ready::{self, ExpectedContent};
use dnc_optouts::suppress::{Format, RecordSplitter};
use futures::{StreamExt, TryStreamExt};
use tokio::time::Instant;

use super::SHARD_TIMEOUT;
use super::blocks::BlockDecoder;
use super::change_log::{Replay, entry_key};
use super::error::Error;
use super::late_exemptions::LateExemptions;
use super::lines::NameMap;
use super::manifest::{BackupFile, BackupFileKind, Manifest};
use super::progress::Progress;
use super::store::{BackupStore, FileSource};

/// How much is buffered before a write: entries by count, and blocks by size.
const MAX_BUFFERED_ENTRIES: usize = 16_000;
const MAX_BUFFERED_BLOCK_BYTES: usize = 16 << 20;
const MAX_CONCURRENT_WRITES: usize = 16;
/// An upper bound on the space that an entry or block takes in the Raft log in addition to its content.
const ITEM_OVERHEAD_BYTES: usize = 256;

/// The tables of opt-outs and exemptions, and of the imports that an undo must know.
pub const ENTRY_TABLES: [Table; 5] = [Table::Active, Table::Removed, Table::Exemptions, Table::Jobs, Table::Answers];

/// A full backup and the changes that followed it.
#[derive(Clone, Copy)]
pub struct BackupSource<'a> {
    pub store: &'a BackupStore,
    pub manifest: &'a Manifest,
    /// The change log after `manifest`. Its erasures apply to every entry that is written.
    pub replay: &'a Replay,
    /// The names of the backed-up cluster's tenants and registries.
    pub names: &'a NameMap,
}

/// Fills the shards of a cluster from a backup.
pub struct ShardLoader<'a> {
    pub cluster: &'a SharedCluster,
    pub source: BackupSource<'a>,
    /// Adapts each entry to the cluster, or leaves it out.
    select: &'a (dyn Fn(Record) -> Option<Record> + Sync),
    /// Whether the cluster may have accepted revocations that the backup lacks.
    is_in_use: bool,
    progress: &'a Progress,
    /// The number of entries written so far that the cluster did not have.
    pub new_entries: AtomicU64,
}

// === impl ShardLoader ===

impl<'a> ShardLoader<'a> {
    pub fn new(
        cluster: &'a SharedCluster,
        source: BackupSource<'a>,
        select: &'a (dyn Fn(Record) -> Option<Record> + Sync),
        is_in_use: bool,
        progress: &'a Progress,
    ) -> Self {
        Self { cluster, source, select, is_in_use, progress, new_entries: AtomicU64::new(0) }
    }

    /// Restores `tables` from the full backup, and then the change log. Returns the number of changes in the log.
    pub async fn load_entries(&self, tables: &[Table]) -> Result<u64, Error> {
        // A backup from below feature level 6 has no jobs or answers.
        let has = |table| self.source.manifest.files.iter().any(|file| file.kind == BackupFileKind::Table(table));
        for table in tables.iter().filter(|table| has(**table) || !table.needs_level_6()) {
            self.load_table(*table, self.source.manifest.file(BackupFileKind::Table(*table))?).await?;
        }
        self.replay_changes().await
    }

    fn shards(&self) -> u32 {
        self.cluster.snapshot().catalog.shard_map.shards()
    }

    /// Restores all entries of `table` from `file`.
    async fn load_table(&self, table: Table, file: &BackupFile) -> Result<(), Error> {
        self.progress.start_step("restoring", &file.name);
        let mut source = self.source.store.read(self.source.manifest, file).await?;
        let mut lines = RecordSplitter::new(Format::JsonLines);
        let mut pending: Vec<(Record, usize)> = Vec::new();
        let mut entries = 0;
        while let Some(chunk) = source.next_chunk().await? {
            lines.push(&chunk);
            self.progress.add_entries_and_bytes(0, chunk.len() as u64);
            while let Some((line_no, line)) = lines
                .next_record()
                .map_err(|error| Error::corrupt(&file.name, format!("line {} is not terminated", error.line)))?
            {
                let decoded = self.source.names.decode_records(table, line);
                let records =
                    decoded.map_err(|error| Error::corrupt(&file.name, format!("line {line_no}: {error}")))?;
                let bytes = line.len() / records.len();
                entries += records.len() as u64;
                pending.extend(records.into_iter().map(|record| (record, bytes)));
                if pending.len() >= MAX_BUFFERED_ENTRIES {
                    self.write_records(std::mem::take(&mut pending)).await?;
                }
            }
        }
        if lines.remainder().is_some() || entries != file.entries {
            return Err(Error::corrupt(&file.name, "its number of entries does not match the manifest"));
        }
        self.write_records(pending).await
    }

    /// Applies the change log and returns the number of changes.
    async fn replay_changes(&self) -> Result<u64, Error> {
        self.progress.start_step("restoring", "the change log");
        let (mut segments, mut count) = (std::pin::pin!(self.source.replay.records()), 0);
        // Deduplicate: an entry may change in several segments, but must appear only once in a command.
        let mut pending: BTreeMap<_, Record> = BTreeMap::new();
        let mut jobs = BTreeMap::new();
        while let Some(records) = segments.try_next().await? {
            // An entry with an unknown tenant or registry is newer than the restored catalog, so it is past the
            // recovery point.
            for mut record in records.into_iter().filter(|record| self.source.names.can_resolve(record)) {
                if let Record::Job(job) = &record {
                    let newest = jobs.entry((job.tenant, job.id)).or_insert_with(|| job.clone());
                    if job.version > newest.version {
                        newest.clone_from(job);
                    }
                    continue;
                }
                count += 1;
                if let Record::Answers { tenant, number, answers } = &record {
                    if let Record::Answers { answers: all, .. } =
                        pending.entry((None, Some((*tenant, *number)))).or_insert_with(|| record.clone())
                    {
                        all.merge(answers);
                    }
                    continue;
                }
                let is_removed = record.removal_mut().is_some_and(|removal| removal.is_some());
                let existing = pending.entry((entry_key(&record), None)).or_insert_with(|| record.clone());
                if let (Some(Some(earlier)), Some(Some(later))) = (existing.removal_mut(), record.removal_mut()) {
                    later.undo = later.undo.merge(&earlier.undo);
                }
                if is_removed || existing.removal_mut().is_some_and(|removal| removal.is_none()) {
                    *existing = record;
                }
            }
            if jobs.len() >= MAX_BATCH {
                self.write_changes(std::mem::take(&mut jobs).into_values().map(Record::Job).collect()).await?;
            }
            if pending.len() >= MAX_BUFFERED_ENTRIES {
                self.write_changes(std::mem::take(&mut pending).into_values().collect()).await?;
            }
        }
        self.write_changes(pending.into_values().chain(jobs.into_values().map(Record::Job)).collect()).await?;
        Ok(count)
    }

    async fn write_changes(&self, records: Vec<Record>) -> Result<(), Error> {
        let sized = records.into_iter().map(|record| (record.size(), record));
        self.write_records(sized.map(|(size, record)| (record, size)).collect()).await
    }

    /// Restores a list version, verifies it against `content`, and waits until the replicas can serve it.
    pub async fn load_version(
        &self,
        (registry, version): (&Registry, VersionId),
        content: &ContentSummary,
        source: FileSource,
        options: &ImportOptions,
    ) -> Result<(), Error> {
        let seals = self.load_blocks(registry.id, version, source).await?;
        let sum = seals.iter().fold(SealSummary { checksum: 0, numbers: 0 }, |sum, seal| SealSummary {
            checksum: sum.checksum.wrapping_add(seal.checksum),
            numbers: sum.numbers + seal.numbers,
        });
        // The checksum does not depend on how blocks are spread over shards.
        if sum != (SealSummary { checksum: content.checksum, numbers: content.numbers }) {
            return Err(Error::ChecksumMismatch(registry.name.clone()));
        }
        let deadline = Instant::now() + Duration::from_secs(options.verify_s);
        Ok(ready::wait(self.cluster, (registry.id, version), ExpectedContent::Seals(&seals), deadline).await?)
    }

    /// Writes all blocks of a list version and seals it (marks it complete). Returns each shard's checksum and count.
    async fn load_blocks(
        &self,
        registry: RegistryId,
        version: VersionId,
        mut source: FileSource,
    ) -> Result<Vec<SealSummary>, Error> {
        let name = source.name().to_owned();
        self.progress.start_step("restoring", &name);
        let mut decoder = BlockDecoder::default();
        let (mut pending, mut bytes) = (Vec::new(), 0);
        while let Some(chunk) = source.next_chunk().await? {
            decoder.push(&chunk);
            self.progress.add_entries_and_bytes(0, chunk.len() as u64);
            while let Some((id, block)) =
                decoder.next_block().map_err(|error| Error::corrupt(&name, error.to_string()))?
            {
                bytes += block.as_bytes().len() + ITEM_OVERHEAD_BYTES;
                pending.push((id, block));
                if bytes >= MAX_BUFFERED_BLOCK_BYTES {
                    bytes = 0;
                    self.write_blocks(registry, version, std::mem::take(&mut pending)).await?;
                }
            }
        }
        decoder.finish().map_err(|error| Error::corrupt(&name, error.to_string()))?;
        self.write_blocks(registry, version, pending).await?;
        self.progress.start_step("sealing", &name);
        futures::stream::iter((0..self.shards()).map(ShardId))
            .map(|shard| self.seal(shard, registry, version))
            .buffered(MAX_CONCURRENT_WRITES)
            .try_collect()
            .await
    }

    async fn write_records(&self, records: Vec<(Record, usize)>) -> Result<(), Error> {
        let select = |(mut record, bytes)| {
            self.source.replay.erasures.apply(&mut record);
            Some(((self.select)(record)?, bytes))
        };
        let records = Vec::from_iter(records.into_iter().filter_map(select));
        if !self.is_in_use {
            return self.write_selected(records).await;
        }
        // Ending them first survives a crash. The second pass finds the revocations that arrived in between. It precedes
        // the backup's own removals, which say nothing about its other exemptions.
        let late = LateExemptions::find(self.cluster, &records).await?;
        let (ended, others) =
            records.into_iter().partition(|(record, _)| matches!(record, Record::Exemption { removal: Some(_), .. }));
        self.write_selected(late.revoked(self.cluster).await?).await?;
        self.write_selected(others).await?;
        self.write_selected(late.revoked(self.cluster).await?).await?;
        self.write_selected(ended).await
    }

    async fn write_selected(&self, records: Vec<(Record, usize)>) -> Result<(), Error> {
        let shards = self.shards();
        let shard_of = |record: &Record| match record {
            Record::Suppression { number, .. } | Record::Exemption { number, .. } | Record::Answers { number, .. } => {
                ShardId(number.block().shard(shards))
            }
            Record::Counts { day, .. } => shard_of(*day, shards),
            Record::Job(record) => job::shard_of(record.tenant, shards),
        };
        let count = records.len() as u64;
        let sized = records.into_iter().map(|(record, bytes)| (shard_of(&record), bytes + ITEM_OVERHEAD_BYTES, record));
        let commands = batch_by_shard(sized, MAX_BATCH).into_iter();
        self.write(commands.map(|(shard, records)| (shard, ShardCommand::Restore { records })).collect()).await?;
        self.progress.add_entries_and_bytes(count, 0);
        Ok(())
    }

    /// Writes the blocks as edits to an empty version, because edits are idempotent and can be applied in any order.
    async fn write_blocks(
        &self,
        registry: RegistryId,
        version: VersionId,
        mut blocks: Vec<(BlockId, Block)>,
    ) -> Result<(), Error> {
        let (count, shards) = (blocks.len() as u64, self.shards());
        blocks.sort_unstable_by_key(|(id, _)| *id);
        let edit = |(block, add): (BlockId, Block)| {
            let bytes = add.as_bytes().len() + ITEM_OVERHEAD_BYTES;
            (ShardId(block.shard(shards)), bytes, BlockEdit { block, add, drop: Block::default() })
        };
        let command = |(shard, edits)| (shard, ShardCommand::Amend { registry, version, ancestry: Vec::new(), edits });
        self.write(batch_by_shard(blocks.into_iter().map(edit), usize::MAX).into_iter().map(command).collect()).await?;
        self.progress.add_entries_and_bytes(count, 0);
        Ok(())
    }

    async fn write(&self, commands: Vec<(ShardId, ShardCommand)>) -> Result<(), Error> {
        let writes = futures::stream::iter(commands).map(|(shard, command)| async move {
            match self.cluster.write(shard, &command, Instant::now() + SHARD_TIMEOUT).await? {
                ShardReply::Restored { new } => {
                    self.new_entries.fetch_add(new, Ordering::Relaxed);
                    Ok(())
                }
                ShardReply::Amended(_) => Ok(()),
                // An earlier attempt already sealed this version. Its checksum is compared with the backup at the end.
                ShardReply::Rejected(ShardRejection::Sealed) => Ok(()),
                ShardReply::Rejected(reason) => Err(Error::Rejected { shard, reason }),
                _ => Err(Error::Unexpected),
            }
        });
        writes.buffer_unordered(MAX_CONCURRENT_WRITES).try_collect().await
    }

    async fn seal(&self, shard: ShardId, registry: RegistryId, version: VersionId) -> Result<SealSummary, Error> {
        let command = ShardCommand::Seal { registry, version, ancestry: Vec::new() };
        match self.cluster.write(shard, &command, Instant::now() + SHARD_TIMEOUT).await? {
            ShardReply::Sealed(seal) => Ok(seal),
            ShardReply::Rejected(reason) => Err(Error::Rejected { shard, reason }),
            _ => Err(Error::Unexpected),
        }
    }
}

/// Groups `(shard, size, item)` tuples into batches that fit one Raft log entry: at most `max_items` items and
/// `MAX_RUN_BYTES`. Preserves the order within each shard.
fn batch_by_shard<T>(items: impl Iterator<Item = (ShardId, usize, T)>, max_items: usize) -> Vec<(ShardId, Vec<T>)> {
    let mut open: BTreeMap<ShardId, (Vec<T>, usize)> = BTreeMap::new();
    let mut batches = Vec::new();
    for (shard, size, item) in items {
        let (batch, bytes) = open.entry(shard).or_default();
        if batch.len() == max_items || (*bytes + size > MAX_RUN_BYTES && !batch.is_empty()) {
            batches.push((shard, std::mem::take(batch)));
            *bytes = 0;
        }
        batch.push(item);
        *bytes += size;
    }
    batches.extend(open.into_iter().map(|(shard, (batch, _))| (shard, batch)));
    batches
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn batches_preserve_items_and_order_within_limits(
            items in proptest::collection::vec((0u32..4, 1usize..MAX_RUN_BYTES / 3), 0..60), max_items in 1usize..6,
        ) {
            let numbered = items.iter().enumerate().map(|(index, (shard, size))| (ShardId(*shard), *size, index));
            let batches = batch_by_shard(numbered, max_items);
            let mut seen: BTreeMap<ShardId, Vec<usize>> = BTreeMap::new();
            for (shard, batch) in batches {
                prop_assert!(!batch.is_empty() && batch.len() <= max_items);
                prop_assert!(batch.iter().map(|index| items[*index].1).sum::<usize>() <= MAX_RUN_BYTES);
                seen.entry(shard).or_default().extend(batch);
            }
            for (shard, indexes) in &seen {
                prop_assert!(indexes.is_sorted(), "shard {shard}");
                prop_assert!(indexes.iter().all(|index| items[*index].0 == shard.0));
            }
            prop_assert_eq!(seen.values().map(Vec::len).sum::<usize>(), items.len());
        }
    }
}
