//! Keeps the index by number up to date, and looks numbers up in it.
//!
//! The unexpired blocks of a tenant's day are cut into chunks, and each chunk has one segment. A segment is deleted as soon as one of its
//! records is erased or expires.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use dnc_clock as clock;
use dnc_proof::index::{MAX_BLOCKS, SegmentBuilder};
use dnc_proto::v1::AuditIndex;
use futures::{StreamExt, stream};
use jiff::civil::Date;
use tokio::time::sleep;

use super::Archiver;
use super::head::Head;
use crate::Error;
use crate::archive::index::{SegmentName, checksum};
use crate::archive::{BlockInfo, Inventory, Log, Scope, Walk};

/// A chunk ends at this many records. Building its segment takes 8 bytes of memory for each.
const MAX_RECORDS: u64 = 4 << 20;
/// Segments that are looked into at a time.
const AT_ONCE: usize = 32;
/// Today's last chunk is still growing. It is indexed again once it has grown by 25%, and by at least this many blocks.
const MIN_GROWTH: usize = 8;

/// Blocks of one day that share a segment.
struct Chunk {
    day: Date,
    blocks: Vec<BlockInfo>,
    is_full: bool,
    /// The count of its first blocks that have a segment.
    indexed: usize,
}

impl Chunk {
    fn records(&self) -> u64 {
        self.blocks.iter().map(|block| u64::from(block.records)).sum()
    }

    fn is_due(&self, today: Date) -> bool {
        let new = self.blocks.len() - self.indexed;
        new > 0 && (self.is_full || self.day < today || new >= MIN_GROWTH.max(self.indexed / 4))
    }

    /// The count of its blocks that a segment covers, if that is still true to them.
    fn covered_by(&self, segment: &SegmentName, inventory: &Inventory) -> Option<usize> {
        let blocks = self.blocks.get(..segment.blocks as usize)?;
        let erased = || blocks.iter().map(|block| inventory.erased(block.index)).sum::<u64>();
        let fits = (blocks.first()?.index, blocks.last()?.index) == (segment.first, segment.last)
            && inventory.tag(segment.last) == Some(segment.last_tag)
            && erased() <= segment.erased;
        fits.then_some(blocks.len())
    }
}

fn chunks(inventory: &Inventory, tenant: &str, size: u64) -> Vec<Chunk> {
    let (scope, mut all) = (Scope::days(tenant, Date::MIN..=Date::MAX, None), Vec::<Chunk>::new());
    for day in inventory.days(&scope) {
        let mut records = 0;
        for block in inventory.unexpired(&scope, day, size) {
            if all.last().is_none_or(|chunk| chunk.day != day || chunk.is_full) {
                all.push(Chunk { day, blocks: Vec::new(), is_full: false, indexed: 0 });
                records = 0;
            }
            let chunk = all.last_mut().expect("one was just added");
            chunk.blocks.push(block);
            records += u64::from(block.records);
            chunk.is_full = records >= MAX_RECORDS || chunk.blocks.len() == MAX_BLOCKS;
        }
    }
    all
}

impl Archiver {
    /// The blocks of a scope that certainly lack a number, ascending.
    pub async fn blocks_without(&self, log: &Log, scope: &Scope, number: u64) -> Result<Vec<u64>, Error> {
        let mut segments = self.archive.segment_keys(&scope.tenant).await?;
        let inventory = self.inventory(log).await?;
        segments.retain(|it| scope.days.contains(&it.day) && inventory.tag(it.last) == Some(it.last_tag));
        drop(inventory);
        let lookups: Vec<_> =
            segments.iter().map(|it| self.archive.blocks_without(&scope.tenant, it, number)).collect();
        let mut blocks = stream::iter(lookups).buffered(AT_ONCE).map(Option::unwrap_or_default).concat().await;
        blocks.sort_unstable();
        Ok(blocks)
    }

    /// Indexes in the background, on the router that archives.
    pub(super) async fn keep_indexing(self: &Arc<Self>) {
        let mut done = HashMap::new();
        loop {
            sleep(4 * self.every).await;
            if Head::read(&self.cluster).await.is_ok_and(|head| head.by == self.id)
                && let Err(why) = self.index_changes(&mut done).await
            {
                tracing::warn!(%why, "failed to index the audit archive; searches by number read more blocks");
            }
        }
    }

    /// Indexes the tenants whose blocks have changed since the state in `done`.
    async fn index_changes(self: &Arc<Self>, done: &mut HashMap<String, (u64, Date)>) -> Result<(), Error> {
        let (log, today, mut result) = (self.log().await?, clock::today(), Ok(()));
        let tenants = self.inventory(&log).await?.tenants();
        for (tenant, state) in tenants {
            if done.get(&tenant) != Some(&(state, today)) {
                match self.index(&tenant, today, &mut AuditIndex::default()).await {
                    Ok(()) => drop(done.insert(tenant, (state, today))),
                    failed => result = failed,
                }
            }
        }
        result
    }

    /// Indexes every block, and replaces damaged segments.
    pub async fn index_all(self: &Arc<Self>, log: &Log) -> Result<AuditIndex, Error> {
        let (mut built, mut result) = (AuditIndex::default(), Ok(()));
        let tenants = self.inventory(log).await?.tenants();
        for (tenant, _) in tenants {
            for segment in self.archive.segment_files(&tenant).await? {
                if self.archive.is_segment_damaged(&tenant, &segment).await? {
                    self.archive.delete_segment(&tenant, &segment).await?;
                }
            }
            result = result.and(self.index(&tenant, Date::MAX, &mut built).await);
        }
        result.map(|()| built)
    }

    async fn index(self: &Arc<Self>, tenant: &str, today: Date, built: &mut AuditIndex) -> Result<(), Error> {
        let ((log, chunks), mut result) = (self.pruned(tenant).await?, Ok(()));
        for chunk in chunks.iter().filter(|chunk| chunk.is_due(today)) {
            match self.build(&log, tenant, chunk).await {
                Ok(()) => {
                    (built.blocks, built.records) =
                        (built.blocks + chunk.blocks.len() as u64, built.records + chunk.records())
                }
                // One lost block must not leave all later days without an index.
                failed @ Err(Error::Damaged { .. } | Error::Overtaken) => result = failed,
                failed => {
                    result = failed;
                    break;
                }
            }
        }
        // An erasure that is logged after this finds the new segments itself.
        self.prune_index(tenant).await.and(result)
    }

    async fn build(self: &Arc<Self>, log: &Arc<Log>, tenant: &str, chunk: &Chunk) -> Result<(), Error> {
        let (first, last) = (chunk.blocks[0].index, chunk.blocks[chunk.blocks.len() - 1].index);
        let scope = Scope { from_index: first, ..Scope::days(tenant, chunk.day..=chunk.day, None) };
        let (mut walk, mut erased) = (Walk::new(self, log, scope).await?, 0);
        let mut builder = SegmentBuilder::new(chunk.records(), rand::random());
        for wanted in &chunk.blocks {
            let block = loop {
                match walk.next().await? {
                    Some((name, _)) if name.index < wanted.index => {}
                    Some((name, Some(block))) if name.index == wanted.index => break block,
                    _ => return Err(Error::Overtaken),
                }
            };
            let index = wanted.index;
            let adding = self.priority.compute(move || {
                let records = block.records();
                builder.add(index, (0..records.len()).map(|row| records.row(row).0).filter(|number| *number != 0));
                (builder, erased + block.erased() as u64)
            });
            (builder, erased) = adding.await?;
        }
        let finishing = self.priority.compute(move || {
            let (file, key) = builder.finish();
            (checksum(&file), file, key)
        });
        let (checksum, file, key) = finishing.await?;
        let last_tag = self.inventory(log).await?.tag(last).ok_or(Error::Overtaken)?;
        let name =
            SegmentName { day: chunk.day, first, last, last_tag, blocks: chunk.blocks.len() as u64, erased, checksum };
        self.archive.write_segment(tenant, &name, file, &key).await
    }

    /// Deletes the tenant's segments that are superseded, incomplete, or have records that were erased or have expired.
    pub async fn prune_index(&self, tenant: &str) -> Result<(), Error> {
        self.pruned(tenant).await.map(drop)
    }

    async fn pruned(&self, tenant: &str) -> Result<(Arc<Log>, Vec<Chunk>), Error> {
        // Listed before the log is read, so that the log has the blocks of all of them.
        let keys: BTreeSet<_> = self.archive.segment_keys(tenant).await?.into_iter().collect();
        let files: BTreeSet<_> = self.archive.segment_files(tenant).await?.into_iter().collect();
        let log = self.log().await?;
        let inventory = self.inventory(&log).await?;
        let (mut chunks, mut obsolete) = (chunks(&inventory, tenant, log.size()), &keys | &files);
        let complete: Vec<_> = keys.intersection(&files).collect();
        for chunk in &mut chunks {
            let of_day = complete[complete.partition_point(|it| it.day < chunk.day)..]
                .iter()
                .take_while(|it| it.day == chunk.day);
            if let Some((covered, best)) = of_day.filter_map(|it| Some((chunk.covered_by(it, &inventory)?, *it))).max()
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
