//! Additions: numbers that were added to a litigation list manually. They stay listed across imports of the vendor's
//! list until they are removed manually.
//!
//! Each version records its additions, and whether the vendor also lists each one. Removing an addition must not unlist
//! a number that the vendor lists.
//!
//! Lists are stored in blocks of 10,000 numbers, in which a line is a number's last 4 digits. [`Settled`] is the net
//! effect of change lists.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::base::ids::{RegistryId, ShardId, VersionId};
use dnc_core::number::PhoneNumber;
use dnc_core::number::block::{Block, BlockBuilder, BlockId};
use dnc_core::registry::Additions;
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{BlockChange, Settled};
use tokio::time::Instant;

use super::error::Error;
use super::scope::ImportScope;

/// The limit per registry, because additions are stored in the catalog.
pub const MAX_ADDITIONS: usize = 20_000;
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);

type Blocks = [(BlockId, Block)];

/// The numbers in some blocks, in ascending order.
pub fn numbers(blocks: &Blocks) -> impl Iterator<Item = PhoneNumber> {
    blocks.iter().flat_map(|(id, block)| block.iter().filter_map(|line| id.number(line)))
}

/// Records numbers as additions. `parent` is the version that they are added to.
pub async fn add(
    cluster: &SharedCluster,
    parent: Option<(RegistryId, VersionId)>,
    additions: &mut Additions,
    new: BTreeSet<PhoneNumber>,
) -> Result<(), Error> {
    let shards = cluster.snapshot().catalog.shard_map.shards();
    let mut by_shard: BTreeMap<u32, BTreeSet<PhoneNumber>> = BTreeMap::new();
    for number in new {
        by_shard.entry(number.block().shard(shards)).or_default().insert(number);
    }
    for (shard, mut pending) in by_shard {
        while let Some(from) = pending.first().map(|number| number.block()) {
            let (blocks, next) = match parent {
                Some((registry, version)) => {
                    read_page(cluster, ShardId(shard), ShardQuery::Blocks { registry, version, from }).await?
                }
                None => (Vec::new(), None),
            };
            let is_in_page =
                |number: &PhoneNumber| number.block() == from || next.is_none_or(|next| number.block() < next);
            additions.extend(pending.extract_if(.., is_in_page).map(|number| (number, contains(&blocks, number))));
        }
    }
    Ok(())
}

/// Reads one page of a version's blocks. Also returns the first block of the next page, if any.
pub async fn read_page(
    cluster: &SharedCluster,
    shard: ShardId,
    query: ShardQuery,
) -> Result<(Vec<(BlockId, Block)>, Option<BlockId>), Error> {
    match cluster.query(shard, &query, Instant::now() + QUERY_TIMEOUT).await {
        Ok(QueryResponse::Blocks { blocks, next }) => Ok((blocks, next)),
        Ok(_) => Err(Error::Unexpected),
        Err(_) => Err(Error::NotReady),
    }
}

/// Merges the additions into a vendor's full list.
pub fn keep_in_list(additions: &mut Additions, scope: &ImportScope, blocks: &mut Vec<(BlockId, Block)>) {
    let mut missing = Vec::new();
    for (number, in_vendor_list) in additions.iter_mut().filter(|(number, _)| scope.covers(number.area())) {
        *in_vendor_list = contains(blocks, *number);
        missing.extend((!*in_vendor_list).then_some(*number));
    }
    if missing.is_empty() {
        return;
    }
    let mut merged: BTreeMap<BlockId, Block> = std::mem::take(blocks).into_iter().collect();
    for (id, lines) in to_blocks(missing) {
        let block = merged.entry(id).or_default();
        *block = block.edited(&lines, &Block::default());
    }
    blocks.extend(merged);
}

/// Removes the additions from the deletions in a vendor's change list.
pub fn keep_in_changes(additions: &mut Additions, changes: &mut Settled) {
    for (number, in_vendor_list) in additions {
        let Ok(index) = changes.blocks.binary_search_by_key(&number.block(), |change| change.block) else { continue };
        let change = &mut changes.blocks[index];
        *in_vendor_list |= change.adds.contains(number.line());
        if change.drops.contains(number.line()) {
            *in_vendor_list = false;
            change.drops = change.drops.edited(&Block::default(), &to_blocks([*number])[0].1);
            changes.drops -= 1;
        }
    }
    changes.blocks.retain(|change| !change.adds.is_empty() || !change.drops.is_empty());
}

/// Removes additions. Returns the resulting deletions, and a note about the numbers that are not deleted.
pub fn remove(additions: &mut Additions, blocks: &Blocks) -> (Settled, Option<Diagnostic>) {
    let (deleted, others): (Vec<_>, Vec<_>) =
        numbers(blocks).partition(|number| additions.remove(number) == Some(false));
    let note = (!others.is_empty()).then(|| {
        // Reference: Some numbers were not removed, because the vendor's list has them or they were never added
        // manually.
        reason!("numbers_not_removed", count = others.len()).warning(format!(
            "{} of the numbers were not removed, because the vendor's list has them or they were never added manually",
            others.len()
        ))
    });
    let drops = deleted.len() as u64;
    let change = |(block, drops)| BlockChange { block, adds: Block::default(), drops };
    (Settled { blocks: to_blocks(deleted).into_iter().map(change).collect(), drops, ..Settled::default() }, note)
}

fn contains(blocks: &Blocks, number: PhoneNumber) -> bool {
    blocks
        .binary_search_by_key(&number.block(), |(id, _)| *id)
        .is_ok_and(|index| blocks[index].1.contains(number.line()))
}

fn to_blocks(numbers: impl IntoIterator<Item = PhoneNumber>) -> Vec<(BlockId, Block)> {
    let mut builders: BTreeMap<BlockId, BlockBuilder> = BTreeMap::new();
    for number in numbers {
        builders.entry(number.block()).or_default().insert_number(number);
    }
    builders.into_iter().map(|(id, builder)| (id, builder.build())).collect()
}
