//! Maintains and queries the audit archive's phone number index.
//!
//! The unexpired blocks (files of records) of a tenant's day are split into chunks, and each chunk has one segment
//! (index file). A segment is deleted as soon as one of its records is erased or expires.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use dnc_clock as clock;
use dnc_proof::block::BlockNumbers;
use dnc_proof::index::{MAX_BLOCKS, SegmentBuilder};
use dnc_proto::v1::AuditIndex;
use dnc_retry::Periodic;
use futures::{StreamExt, stream};
use jiff::civil::Date;

use super::Archiver;
use super::gather::FULL_BLOCK_RECORDS;
use super::head::LogHead;
use crate::Error;
use crate::archive::index::{SegmentName, checksum};
use crate::archive::{BlockInfo, BlockScan, Inventory, Log, ScanScope};

/// A chunk ends at this many records. Building its segment takes 8 bytes of memory for each.
const MAX_CHUNK_RECORDS: u64 = 4 << 20;
const MAX_CONCURRENT_LOOKUPS: usize = 32;
/// Today's last chunk is still growing. It is indexed again once it has grown by 25%, and by at least this many blocks.
/// That many full blocks fill a chunk, so a busy tenant's records are indexed only once.
const MIN_GROWTH_BLOCKS: usize = MAX_CHUNK_RECORDS as usize / FULL_BLOCK_RECORDS;

/// Blocks of one day that share a segment.
struct Chunk {
    day: Date,
    blocks: Vec<BlockInfo>,
    is_full: bool,
    /// How many of the leading blocks a segment already covers.
    indexed: usize,
}

impl Chunk {
    fn records(&self) -> u64 {
        self.blocks.iter().map(|block| u64::from(block.records)).sum()
    }

    fn is_due(&self, today: Date) -> bool {
        let new = self.blocks.len() - self.indexed;
        new > 0 && (self.is_full || self.day < today || new >= MIN_GROWTH_BLOCKS.max(self.indexed / 4))
    }

    /// Returns how many of the chunk's blocks `segment` covers, or `None` if the segment is stale or belongs to other
    /// blocks.
    fn covered_by(&self, segment: &SegmentName, inventory: &Inventory) -> Option<usize> {
        let blocks = self.blocks.get(..segment.blocks as usize)?;
        let erased = || blocks.iter().map(|block| inventory.erased_count(block.index)).sum::<u64>();
        let is_current = (blocks.first()?.index, blocks.last()?.index) == (segment.first, segment.last)
            && inventory.tag(segment.last) == Some(segment.last_tag)
            && erased() <= segment.erased;
        is_current.then_some(blocks.len())
    }
}

fn split_into_chunks(inventory: &Inventory, tenant: &str, log_size: u64) -> Vec<Chunk> {
    let (scope, mut chunks) = (ScanScope::new(tenant, Date::MIN..=Date::MAX, None), Vec::<Chunk>::new());
    for day in inventory.days(&scope) {
        let mut records = 0;
        for block in inventory.unexpired(&scope, day, log_size) {
            if chunks.last().is_none_or(|chunk| chunk.day != day || chunk.is_full) {
                chunks.push(Chunk { day, blocks: Vec::new(), is_full: false, indexed: 0 });
                records = 0;
            }
            let chunk = chunks.last_mut().expect("one was just added");
            chunk.blocks.push(block);
            records += u64::from(block.records);
            chunk.is_full = records >= MAX_CHUNK_RECORDS || chunk.blocks.len() == MAX_BLOCKS;
        }
    }
    chunks
}

impl Archiver {
    /// Returns the sorted log indexes of the scope's blocks that definitely do not contain `number`.
    pub async fn blocks_without(&self, log: &Log, scope: &ScanScope, number: u64) -> Result<Vec<u64>, Error> {
        let mut segments = self.archive.segments_with_keys(&scope.tenant).await?;
        let inventory = self.inventory(log).await?;
        segments.retain(|segment| {
            scope.days.contains(&segment.day) && inventory.tag(segment.last) == Some(segment.last_tag)
        });
        drop(inventory);
        let lookups: Vec<_> =
            segments.iter().map(|segment| self.archive.blocks_without(&scope.tenant, segment, number)).collect();
        let mut blocks =
            stream::iter(lookups).buffered(MAX_CONCURRENT_LOOKUPS).map(Option::unwrap_or_default).concat().await;
        blocks.sort_unstable();
        Ok(blocks)
    }

    /// Indexes in the background, on the router that archives.
    pub(super) async fn index_loop(self: &Arc<Self>) {
        let round = |mut indexed| async move {
            if LogHead::read(&self.cluster).await.is_ok_and(|head| head.archiver_id == self.id)
                && let Err(error) = self.index_changed_tenants(&mut indexed).await
            {
                tracing::warn!(why = %error, "failed to index the audit archive; searches by number read more blocks");
            }
            indexed
        };
        Periodic::every(4 * self.interval).run_with(HashMap::new(), round).await;
    }

    /// Indexes each tenant whose version or date differs from its last indexing, as recorded in `indexed`.
    async fn index_changed_tenants(self: &Arc<Self>, indexed: &mut HashMap<String, (u64, Date)>) -> Result<(), Error> {
        let (log, today, mut result) = (self.read_log().await?, clock::today(), Ok(()));
        let tenants = self.inventory(&log).await?.tenants();
        for (tenant, version) in tenants {
            if indexed.get(&tenant) != Some(&(version, today)) {
                match self.index_tenant(&tenant, today, &mut AuditIndex::default()).await {
                    Ok(()) => drop(indexed.insert(tenant, (version, today))),
                    failed => result = failed,
                }
            }
        }
        result
    }

    /// Indexes every block, and rebuilds corrupt segments.
    pub async fn index_all(self: &Arc<Self>, log: &Log) -> Result<AuditIndex, Error> {
        let (mut totals, mut result) = (AuditIndex::default(), Ok(()));
        let tenants = self.inventory(log).await?.tenants();
        for (tenant, _) in tenants {
            for segment in self.archive.segments_with_files(&tenant).await? {
                if self.archive.is_segment_corrupt(&tenant, &segment).await? {
                    self.archive.delete_segment(&tenant, &segment).await?;
                }
            }
            result = result.and(self.index_tenant(&tenant, Date::MAX, &mut totals).await);
        }
        result.map(|()| totals)
    }

    async fn index_tenant(self: &Arc<Self>, tenant: &str, today: Date, totals: &mut AuditIndex) -> Result<(), Error> {
        let ((log, chunks), mut result) = (self.prune_and_list_chunks(tenant).await?, Ok(()));
        for chunk in chunks.iter().filter(|chunk| chunk.is_due(today)) {
            match self.build_segment(&log, tenant, chunk).await {
                Ok(()) => {
                    (totals.blocks, totals.records) =
                        (totals.blocks + chunk.blocks.len() as u64, totals.records + chunk.records())
                }
                // One lost block must not leave all later days without an index.
                failed @ Err(Error::Corrupt { .. } | Error::Conflict) => result = failed,
                failed => {
                    result = failed;
                    break;
                }
            }
        }
        // An erasure that is logged after this point prunes the new segments itself.
        self.prune_index(tenant).await.and(result)
    }

    async fn build_segment(self: &Arc<Self>, log: &Arc<Log>, tenant: &str, chunk: &Chunk) -> Result<(), Error> {
        let (first, last) = (chunk.blocks[0].index, chunk.blocks[chunk.blocks.len() - 1].index);
        let scope = ScanScope { from_index: first, ..ScanScope::new(tenant, chunk.day..=chunk.day, None) };
        let (mut scan, mut erased) = (BlockScan::<BlockNumbers>::new(self, log, scope).await?, 0);
        let mut builder = SegmentBuilder::new(chunk.records(), rand::random());
        for wanted in &chunk.blocks {
            let block = loop {
                match scan.next().await? {
                    Some((name, _)) if name.index < wanted.index => {}
                    Some((name, block)) if name.index == wanted.index => break block,
                    _ => return Err(Error::Conflict),
                }
            };
            let index = wanted.index;
            let task = self.priority.run_blocking(move || {
                builder.add(index, block.numbers.into_iter());
                (builder, erased + block.erased_count as u64)
            });
            (builder, erased) = task.await?;
        }
        let task = self.priority.run_blocking(move || {
            let (file, key) = builder.finish();
            (checksum(&file), file, key)
        });
        let (checksum, file, key) = task.await?;
        let last_tag = self.inventory(log).await?.tag(last).ok_or(Error::Conflict)?;
        let name =
            SegmentName { day: chunk.day, first, last, last_tag, blocks: chunk.blocks.len() as u64, erased, checksum };
        self.archive.write_segment(tenant, &name, file, &key).await
    }

    /// Deletes the tenant's segments that are superseded, incomplete, or have records that were erased or have expired.
    pub async fn prune_index(&self, tenant: &str) -> Result<(), Error> {
        self.prune_and_list_chunks(tenant).await.map(drop)
    }

    async fn prune_and_list_chunks(&self, tenant: &str) -> Result<(Arc<Log>, Vec<Chunk>), Error> {
        // List the segments before reading the log, so that the log contains all of their blocks.
        let keys: BTreeSet<_> = self.archive.segments_with_keys(tenant).await?.into_iter().collect();
        let files: BTreeSet<_> = self.archive.segments_with_files(tenant).await?.into_iter().collect();
        let log = self.read_log().await?;
        let inventory = self.inventory(&log).await?;
        let (mut chunks, mut obsolete) = (split_into_chunks(&inventory, tenant, log.size()), &keys | &files);
        let complete: Vec<_> = keys.intersection(&files).collect();
        for chunk in &mut chunks {
            let same_day = complete[complete.partition_point(|segment| segment.day < chunk.day)..]
                .iter()
                .take_while(|segment| segment.day == chunk.day);
            if let Some((covered, best)) =
                same_day.filter_map(|segment| Some((chunk.covered_by(segment, &inventory)?, *segment))).max()
            {
                chunk.indexed = covered;
                obsolete.remove(best);
            }
        }
        drop(inventory);
        for segment in obsolete {
            self.archive.delete_segment(tenant, &segment).await?;
        }
        Ok((log, chunks))
    }
}
