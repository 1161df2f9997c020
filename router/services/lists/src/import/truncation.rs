//! Detects lists that were truncated at a line ending, by a spreadsheet or an interrupted download.
//!
//! In a North American number, the exchange is the 3 digits after the area code and the line is the last 4. A block
//! holds the numbers of one exchange.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use dnc_cluster::SharedCluster;
use dnc_core::base::ids::{RegistryId, ShardId, VersionId};
use dnc_core::base::release::LEVEL_6;
use dnc_core::number::area::Area;
use dnc_core::number::block::{Block, BlockId};
use dnc_core::registry::SafetyFailure;
use dnc_core::shard::query::ShardQuery;
use dnc_diagnostic::{Diagnostic, reason};

use super::additions::read_page;
use super::areas::AreaCounts;
use super::error::Error;
use super::read::{Entries, ParsedLists};

/// An area code with this many numbers is expected to have some in its highest exchanges.
const LARGE_AREA_SIZE: u64 = 10_000;
/// A list that ends early, but is too small to be held, gets a warning from this size.
const MIN_WARNED_SIZE: u64 = 100;
const HIGH_EXCHANGE: u64 = 900;
/// How many area codes a warning lists.
const MAX_LISTED_AREAS: usize = 10;

/// From this size, normal churn does not remove more than [`MAX_LOST_TAIL`] of an area code's highest numbers in a row.
const MIN_COMPARED_SIZE: u64 = 1_000;
const MAX_LOST_TAIL: u64 = 20;
/// How many area codes are compared with the previous version. One hit holds the whole import for review.
const MAX_COMPARED_AREAS: usize = 8;

/// The rows of a sheet in Excel 2003 and in later versions.
const ROW_LIMITS: [u64; 2] = [65_536, 1_048_576];
/// How many title and header rows may have been deleted after a file was cut.
const MAX_DELETED_ROWS: u64 = 10;

/// Exchanges are assigned from this range.
const EXCHANGES: Range<u64> = 200..1_000;
/// A list that ends here has too few exchanges for [`MAX_CHANCE`], but looks like the start of a download.
const FIRST_EXCHANGES: Range<u64> = 200..210;
/// A complete list may end anywhere from this exchange on, because many of the last ones are reserved.
const FINAL_EXCHANGE: u64 = 950;
/// A list ends early if exchanges that were picked at random would end as early with less than this probability.
const MAX_CHANCE: f64 = 1e-9;

/// Returns a failure for each file or sheet that ends at a spreadsheet's row limit.
pub fn at_row_limit(lists: &ParsedLists) -> impl Iterator<Item = SafetyFailure> {
    lists.files.iter().flat_map(|file| &file.lists).filter_map(|list| {
        // The count of numbers finds a file that got a header, blank lines or another format after it was cut.
        let is_reached = |limit: &u64| {
            [list.lines, list.numbers].iter().any(|rows| (limit - MAX_DELETED_ROWS..=*limit).contains(rows))
        };
        Some(SafetyFailure::RowLimit { limit: ROW_LIMITS.into_iter().find(is_reached)?, file: list.name.clone() })
    })
}

/// Returns a failure if an area code's first list stops far short of the last exchange. A list that more than
/// doubles counts as a first one, because the previous list may have been a sample.
pub fn first_lists_ending_early(blocks: &[(BlockId, Block)], before: &AreaCounts) -> Option<SafetyFailure> {
    let ends: Vec<AreaEnd> = area_ends(blocks).collect();
    let (total, last_area) = (ends.iter().map(|end| end.numbers).sum::<u64>(), ends.last()?.area);
    // A file of several area codes may have been cut just after the start of one.
    let is_large =
        |end: &&AreaEnd| end.numbers >= MIN_COMPARED_SIZE || (end.area == last_area && total >= LARGE_AREA_SIZE);
    let is_first = |end: &&AreaEnd| before.get(&end.area).is_none_or(|count| count * 2 < end.numbers);
    let areas: Vec<Area> =
        ends.iter().filter(is_large).filter(is_first).filter(|end| end.is_far_short()).map(|end| end.area).collect();
    (!areas.is_empty()).then_some(SafetyFailure::EndsEarly { areas })
}

/// Below feature level 6, replaces the failures that older releases cannot read with one that still holds the version.
pub async fn make_storable(cluster: &SharedCluster, failures: &mut Vec<SafetyFailure>) {
    let is_new =
        |failure: &SafetyFailure| matches!(failure, SafetyFailure::RowLimit { .. } | SafetyFailure::EndsEarly { .. });
    if failures.iter().any(is_new) && !cluster.wait_for_level(LEVEL_6).await {
        failures.retain(|failure| !is_new(failure));
        failures.push(SafetyFailure::Unchecked);
    }
}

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
    // A sorted file loses the end of its last area code first.
    let last = ends.last().map(|end| end.area);
    ends.sort_by_key(|end| Reverse((Some(end.area) == last, i128::from(before[&end.area]) - i128::from(end.numbers))));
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
                break;
            }
        }
        lost.extend((count > 0).then_some((end.area, count)));
    }
    Ok(lost)
}

/// Whether an area code lost too many of its highest numbers in a row, given how many it `dropped` in all.
pub fn is_tail_cut(tail: u64, dropped: u64, before: u64) -> bool {
    let churn = (dropped.saturating_sub(tail) + 1) as f64 / before as f64;
    tail > MAX_LOST_TAIL || churn.powf(tail as f64) < MAX_CHANCE
}

/// Returns truncation warnings for a federal or state list. They need no previous version.
pub fn notes(lists: &ParsedLists) -> Vec<Diagnostic> {
    let mut notes = Vec::new();
    if lists.ends_mid_line() {
        // Reference: A file has no final line ending, so the download may have been cut off.
        notes
            .push(reason!("no_final_line_ending").warning(
                "a file has no final line ending; if the list has shrunk, the download may have been cut off",
            ));
    }
    let Entries::Full(blocks) = &lists.entries else { return notes };
    let areas: Vec<String> = ending_early(blocks).take(MAX_LISTED_AREAS).map(|area| area.to_string()).collect();
    if !areas.is_empty() {
        // Reference: The list has no numbers in the highest exchanges of some area codes, as if it was cut off;
        // download it again.
        notes.push(reason!("list_may_be_incomplete", areas).warning(format!(
            "the list may be incomplete: it has no number in exchanges {HIGH_EXCHANGE} to 999 of area code \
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
    Some(reason!("last_line_truncated", file).warning(format!("{file} may be truncated; download it again")))
}

/// The area codes whose numbers stop before the highest exchanges.
fn ending_early(blocks: &[(BlockId, Block)]) -> impl Iterator<Item = Area> {
    let is_early = |end: &AreaEnd| {
        let should_continue = end.numbers >= LARGE_AREA_SIZE
            || ((MIN_WARNED_SIZE..MIN_COMPARED_SIZE).contains(&end.numbers) && end.is_far_short());
        should_continue && end.block.0 % 1_000 < HIGH_EXCHANGE
    };
    area_ends(blocks).filter(is_early).map(|end| end.area)
}

/// The last number that a list has in a North American area code.
struct AreaEnd {
    area: Area,
    /// The count of the list's numbers there.
    numbers: u64,
    /// The count of exchanges that have a number.
    exchanges: usize,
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
        Some(AreaEnd {
            area,
            numbers,
            exchanges: blocks.len(),
            block: *block,
            line: lines.iter().last()?,
            last_possible,
        })
    })
}

impl AreaEnd {
    /// Whether the list ends in the first exchanges, or has too many exchanges to end this early by chance.
    fn is_far_short(&self) -> bool {
        let last = self.block.0 % 1_000;
        let share = (last + 1).saturating_sub(EXCHANGES.start) as f64 / (EXCHANGES.end - EXCHANGES.start) as f64;
        FIRST_EXCHANGES.contains(&last) || (last < FINAL_EXCHANGE && share.powf(self.exchanges as f64) < MAX_CHANCE)
    }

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
    use dnc_core::number::PhoneNumber;
    use dnc_core::number::block::BlockSetBuilder;
    use dnc_core::number::generate::NationalList;

    use super::*;
    use crate::import::scope::tests::single_list;

    #[test]
    fn row_limit_is_found_with_kept_deleted_or_added_header_rows() {
        for limit in ROW_LIMITS {
            let is_found = |lines, numbers| {
                let mut lists = single_list(&["201"], None);
                let list = &mut lists.files[0].lists[0];
                (list.lines, list.numbers) = (lines, numbers);
                at_row_limit(&lists).count() == 1
            };
            assert!(is_found(limit, limit) && is_found(limit, limit - 30));
            assert!(is_found(limit - 3, limit - 3) && is_found(limit + 2, limit));
            assert!(!is_found(limit + 1, limit + 1) && !is_found(limit - 11, limit - 11));
        }
    }

    #[test]
    fn list_that_is_cut_in_its_first_exchanges_ends_early() {
        for (first, count, is_held) in [(2_000_000, 1_000, true), (2_000_000, 8_334, true), (5_550_000, 3_000, false)] {
            let mut blocks = BlockSetBuilder::new();
            for index in 0..count {
                blocks.insert(PhoneNumber::from_u64(12_010_000_000 + first + index * 3).unwrap()).unwrap();
            }
            assert_eq!(first_lists_ending_early(&blocks.into_sorted(), &AreaCounts::new()).is_some(), is_held);
        }
    }

    #[test]
    fn generated_lists_do_not_end_early() {
        for (seed, size) in [(1, 1_000), (7, 10_000), (1, 20_000), (7, 60_000), (2, 400_000)] {
            let mut blocks = BlockSetBuilder::new();
            NationalList::new(seed, size).unwrap().ascending().for_each(|number| blocks.insert(number).unwrap());
            assert_eq!(first_lists_ending_early(&blocks.into_sorted(), &AreaCounts::new()), None, "{size}");
        }
    }

    #[test]
    fn a_large_or_dense_area_code_without_high_exchanges_ends_early() {
        let mut blocks = BlockSetBuilder::new();
        for (area, last_exchange, lines) in
            [(201, 999, 20), (202, 899, 20), (203, 900, 20), (205, 599, 2), (206, 220, 2)]
        {
            for (exchange, line) in
                (200..=last_exchange).flat_map(|exchange| (0..lines).map(move |line| (exchange, line)))
            {
                let number = 10_000_000_000 + area * 10_000_000 + exchange * 10_000 + line;
                blocks.insert(PhoneNumber::from_u64(number).unwrap()).unwrap();
            }
        }
        let found: Vec<Area> = ending_early(&blocks.into_sorted()).collect();
        assert_eq!(found, [202, 205].map(|code| Area::nanp(code).unwrap()));
    }
}
