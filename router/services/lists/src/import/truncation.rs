//! Detects sorted full lists that were truncated at a line ending.
//!
//! In a North American number, the exchange is the 3 digits after the area code and the line is the last 4. A block
//! holds the numbers of one exchange.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use dnc_cluster::SharedCluster;
use dnc_core::area::Area;
use dnc_core::block::{Block, BlockId};
use dnc_core::ids::{RegistryId, ShardId, VersionId};
use dnc_core::query::ShardQuery;
use dnc_diagnostic::{Diagnostic, reason};

use super::additions::read_page;
use super::areas::AreaCounts;
use super::error::Error;
use super::read::{Entries, ParsedLists};

/// An area code with this many numbers is expected to have some in its highest exchanges.
const LARGE_AREA_SIZE: u64 = 10_000;
const HIGH_EXCHANGE: u64 = 900;
/// How many area codes a warning lists.
const MAX_LISTED_AREAS: usize = 10;

/// From this size, normal churn does not remove more than [`MAX_LOST_TAIL`] of an area code's highest numbers in a row.
const MIN_COMPARED_SIZE: u64 = 1_000;
const MAX_LOST_TAIL: u64 = 20;
/// How many area codes are compared with the previous version. One hit holds the whole import for review.
const MAX_COMPARED_AREAS: usize = 8;

/// The area codes that lose the end of their list, each with the count of its previous numbers after the last new one.
pub async fn lost_tails(
    cluster: &SharedCluster,
    (registry, version): (RegistryId, VersionId),
    before: &AreaCounts,
    blocks: &[(BlockId, Block)],
) -> Result<AreaCounts, Error> {
    let mut ends: Vec<AreaEnd> = area_ends(blocks)
        .filter(|end| before.get(&end.area).is_some_and(|count| *count >= MIN_COMPARED_SIZE))
        .collect();
    ends.sort_by_key(|end| Reverse(i128::from(before[&end.area]) - i128::from(end.numbers)));
    let (shards, mut lost) = (cluster.snapshot().catalog.shard_map.shards(), AreaCounts::new());
    for end in ends.iter().take(MAX_COMPARED_AREAS) {
        let tail_shards: BTreeSet<u32> =
            (end.block.0..=end.last_possible.0).map(|id| BlockId(id).shard(shards)).collect();
        let mut count = 0;
        for shard in tail_shards {
            // One page is larger than an area code.
            let query = ShardQuery::Blocks { registry, version, from: end.block };
            count += end.count_after(&read_page(cluster, ShardId(shard), query).await?.0);
            if count > MAX_LOST_TAIL {
                lost.insert(end.area, count);
                break;
            }
        }
    }
    Ok(lost)
}

/// Returns truncation warnings for a federal or state list. They need no previous version.
pub fn notes(lists: &ParsedLists) -> Vec<Diagnostic> {
    let mut notes = Vec::new();
    if lists.ends_mid_line() {
        notes
            .push(reason!("no_final_line_ending").message(
                "a file has no final line ending; if the list has shrunk, the download may have been cut off",
            ));
    }
    let Entries::Full(blocks) = &lists.entries else { return notes };
    let areas: Vec<String> = ending_early(blocks).take(MAX_LISTED_AREAS).map(|area| area.to_string()).collect();
    if !areas.is_empty() {
        notes.push(reason!("list_may_be_incomplete", areas).message(format!(
            "WARNING: the list may be incomplete: it has no number in exchanges {HIGH_EXCHANGE} to 999 of area code \
             {}, as if the download was cut off. Missing numbers are CLEAR, so download the file again and compare \
             its size",
            areas.join(", ")
        )));
    }
    notes
}

/// A warning if a file's last line was rejected as truncated. That line may not be among the few that a result names.
pub fn last_line_note(lists: &ParsedLists) -> Option<Diagnostic> {
    let file = &lists.files.iter().flat_map(|file| &file.lists).find(|list| list.is_truncated)?.name;
    Some(reason!("last_line_truncated", file).message(format!("WARNING: {file} may be truncated; download it again")))
}

/// The large area codes whose numbers stop before the highest exchanges.
fn ending_early(blocks: &[(BlockId, Block)]) -> impl Iterator<Item = Area> {
    let is_early = |end: &AreaEnd| end.numbers >= LARGE_AREA_SIZE && end.block.0 % 1_000 < HIGH_EXCHANGE;
    area_ends(blocks).filter(is_early).map(|end| end.area)
}

/// The last number that a list has in a North American area code.
struct AreaEnd {
    area: Area,
    /// The count of the list's numbers there.
    numbers: u64,
    block: BlockId,
    line: u16,
    /// The block of exchange 999.
    last_possible: BlockId,
}

fn area_ends(blocks: &[(BlockId, Block)]) -> impl Iterator<Item = AreaEnd> {
    blocks.chunk_by(|(previous, _), (next, _)| previous.area() == next.area()).filter_map(|blocks| {
        let (block, lines) = blocks.last()?;
        let area = block.area()?;
        let numbers = blocks.iter().map(|(_, lines)| lines.len() as u64).sum();
        let last_possible = BlockId(*area.blocks()?.end());
        Some(AreaEnd { area, numbers, block: *block, line: lines.iter().last()?, last_possible })
    })
}

impl AreaEnd {
    /// Counts the numbers in `blocks` that follow this one within its area code.
    fn count_after(&self, blocks: &[(BlockId, Block)]) -> u64 {
        let later = blocks.iter().filter(|(id, _)| (self.block..=self.last_possible).contains(id));
        let count = |(id, lines): &(BlockId, Block)| {
            lines.iter().filter(|line| (*id, *line) > (self.block, self.line)).count() as u64
        };
        later.map(count).sum()
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::block::BlockSetBuilder;
    use dnc_core::number::PhoneNumber;

    use super::*;

    #[test]
    fn only_a_large_area_code_without_high_exchanges_ends_early() {
        let mut blocks = BlockSetBuilder::new();
        for (area, last_exchange, lines) in [(201, 999, 20), (202, 899, 20), (203, 900, 20), (205, 599, 2)] {
            for (exchange, line) in
                (200..=last_exchange).flat_map(|exchange| (0..lines).map(move |line| (exchange, line)))
            {
                let number = 10_000_000_000 + area * 10_000_000 + exchange * 10_000 + line;
                blocks.insert(PhoneNumber::from_u64(number).unwrap()).unwrap();
            }
        }
        let found: Vec<Area> = ending_early(&blocks.into_sorted()).collect();
        assert_eq!(found, [Area::nanp(202).unwrap()]);
    }
}
