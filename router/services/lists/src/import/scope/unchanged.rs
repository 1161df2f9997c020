//! Recognizes a list that was loaded before, by its bytes or its numbers, so that loading it again does not make it fresh.
//!
//! Each area of [`MIN_CHANGING_SIZE`] numbers is also compared alone, except in a single file that covers all areas. A
//! list that only lost numbers is recognized if that many remain and the earlier version is kept. If a kept version
//! cannot be read, equal counts are taken for equal numbers.

use std::collections::{BTreeMap, BTreeSet};

use dnc_cluster::SharedCluster;
use dnc_core::base::ids::{RegistryId, ShardId, VersionId};
use dnc_core::number::area::Area;
use dnc_core::number::block::{Block, BlockId};
use dnc_core::registry::list_name::date_in_name;
use dnc_core::registry::{ContentSummary, Coverage, Registry, SourceFile};
use dnc_core::shard::query::ShardQuery;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{FileSummary, ListKind};
use jiff::civil::Date;
use tracing::warn;

use super::{AreaSource, ImportScope};
use crate::import::additions::read_page;
use crate::import::areas::{AreaCounts, count_by_area};
use crate::import::error::Error;
use crate::import::read::{Entries, ParsedFile, ParsedLists};
use crate::import::record::{self, ListReceipt};

/// A new list of this size always has a number that an earlier one lacked.
const MIN_CHANGING_SIZE: u64 = 1_000;

/// A list of [`MIN_BUSY_SIZE`] gains more numbers than this in [`MIN_BUSY_DAYS`], so these were typed into an old copy.
const MAX_TYPED_NUMBERS: u64 = 3;
const MIN_BUSY_SIZE: u64 = 10_000;
const MIN_BUSY_DAYS: i32 = 14;

/// The wrapping sum of the block checksums in each area that has numbers.
type AreaChecksums = BTreeMap<Area, u64>;

impl ImportScope {
    /// Resets previously imported files to their earlier date, unless they declare their own. Returns a note if any
    /// date was reset.
    pub fn keep_dates_of_unchanged_files(&mut self, registry: &Registry, lists: &ParsedLists) -> Option<Diagnostic> {
        let declares_date = |file: &&ParsedFile| file.lists.iter().all(|list| list.declared.list_date.is_some());
        let dated_hashes: Vec<[u8; 32]> = lists.files.iter().filter(declares_date).map(|file| file.sha256).collect();
        let coverages: Vec<&Coverage> = activated_versions(registry).map(|(_, content)| &content.coverage).collect();
        let parts: Vec<(Vec<&SourceFile>, &mut AreaSource)> = match self {
            _ if lists.kind() != ListKind::Full => return None,
            ImportScope::Everywhere(area_source) => {
                let sources = coverages.iter().filter_map(|coverage| {
                    if let Coverage::Everywhere(source) = coverage { Some(source) } else { None }
                });
                vec![(sources.collect(), area_source)]
            }
            ImportScope::Areas(areas) => areas
                .iter_mut()
                .map(|(area, area_source)| {
                    (coverages.iter().filter_map(|coverage| coverage.source(*area)).collect(), area_source)
                })
                .collect(),
        };
        let mut kept_date = None;
        for (sources, area_source) in parts
            .into_iter()
            .filter(|(_, area_source)| !area_source.files.iter().all(|(_, hash)| dated_hashes.contains(hash)))
        {
            let sha256 = area_source.to_source_file(0).sha256;
            let previous_date =
                sources.iter().filter(|source| source.sha256 == sha256).map(|source| source.list_date).max();
            kept_date = previous_date.and_then(|date| area_source.backdate(date)).or(kept_date);
        }
        kept_date.map(unchanged_note)
    }

    /// Resets lists that have the same numbers as an earlier one to its date, unless their names have a date.
    /// Returns a note if any date was reset.
    pub async fn keep_dates_of_unchanged_numbers(
        &mut self,
        cluster: &SharedCluster,
        registry: &Registry,
        lists: &ParsedLists,
        today: Date,
    ) -> Result<Option<Diagnostic>, Error> {
        let Entries::Full(blocks) = &lists.entries else { return Ok(None) };
        let undated: BTreeSet<[u8; 32]> =
            lists.files.iter().filter(|file| !has_date(file, today)).map(|file| file.sha256).collect();
        if undated.is_empty() {
            return Ok(None);
        }
        let (counts, checksums) = (count_by_area(blocks), area_checksums(blocks));
        let receipts = record::read_receipts(cluster, registry)
            .await
            .map_err(|error| Error::NotVerified(format!("cannot compare this list with earlier ones: {error}")))?;
        let is_everywhere = matches!(self, ImportScope::Everywhere(_));
        let mut area_lists =
            if is_everywhere { vec![Vec::from_iter(counts.keys().copied())] } else { self.areas_by_list() };
        // Only a part of the import can be old, so each area that may be from its own download is also compared alone.
        let sizes = Vec::from_iter(lists.files.iter().flat_map(|file| &file.lists).map(|list| list.numbers));
        let may_be_own_list = |count: u64| match is_everywhere {
            true => count >= MIN_CHANGING_SIZE && sizes.len() > 1,
            false => count >= MIN_CHANGING_SIZE || (sizes.len() > 1 && sizes.contains(&count)),
        };
        area_lists.extend(counts.iter().filter(|(_, count)| may_be_own_list(**count)).map(|(area, _)| vec![*area]));
        if let ImportScope::Areas(sources) = self {
            let is_undated = |source: &AreaSource| source.files.iter().any(|(_, hash)| undated.contains(hash));
            area_lists.retain(|areas| areas.iter().filter_map(|area| sources.get(area)).any(is_undated));
        }
        let claimed = match &*self {
            ImportScope::Everywhere(source) => source.list_date,
            ImportScope::Areas(sources) => sources.values().map(|source| source.list_date).max().unwrap_or(today),
        };
        let [mut dates, part_dates] = earlier_dates(cluster, registry, &area_lists, blocks, claimed).await;
        for areas in &area_lists {
            let Some(recorded) = recorded_date(&receipts, areas, &checksums) else { continue };
            for area in areas {
                dates.entry(*area).and_modify(|date| *date = recorded.max(*date)).or_insert(recorded);
            }
        }
        // An old list is also a part of each later one that only grew, so an exact match comes first.
        let mut dates = BTreeMap::from_iter(part_dates.into_iter().chain(dates));
        match self {
            ImportScope::Everywhere(source) => {
                dates.retain(|_, date| *date < claimed);
                source.list_date = dates.values().copied().min().unwrap_or(claimed);
            }
            ImportScope::Areas(sources) => {
                dates.retain(|area, date| sources.get_mut(area).and_then(|source| source.backdate(*date)).is_some())
            }
        }
        let note = dates.values().min().map(|date| {
            if dates.len() >= counts.len() {
                return unchanged_note(*date);
            }
            let (areas, date) = (Vec::from_iter(dates.keys().map(Area::to_string)), date.to_string());
            // Reference: Some area codes have few or no new numbers since an earlier list, so they keep its date;
            // download them again.
            reason!("area_codes_unchanged", areas, date).warning(format!(
                "these area codes have few or no new numbers since the list dated {date}, so they keep their date; download them again: {}",
                areas.join(", ")
            ))
        });
        Ok(note)
    }
}

/// The latest date of a recorded import that had the same numbers in all of `areas`. A held list renews nothing.
fn recorded_date([active, held]: &[Vec<ListReceipt>; 2], areas: &[Area], checksums: &AreaChecksums) -> Option<Date> {
    let date = |receipt: &ListReceipt| {
        let entries = areas.iter().map(|area| (receipt.get(&area.to_string()), checksums.get(area)));
        let is_same = entries.clone().all(|(entry, checksum)| entry.map(|(recorded, _)| recorded) == checksum);
        entries.filter(|_| is_same).filter_map(|(entry, _)| Some(entry?.1)).min()
    };
    active.iter().filter_map(date).max().or_else(|| held.iter().filter_map(date).min())
}

impl AreaSource {
    /// Sets and returns `date` if it is earlier than the list's.
    fn backdate(&mut self, date: Date) -> Option<Date> {
        (date < self.list_date).then(|| {
            self.list_date = date;
            date
        })
    }
}

fn has_date(file: &ParsedFile, today: Date) -> bool {
    let is_dated = |list: &FileSummary| list.declared.list_date.or_else(|| date_in_name(&list.name, today)).is_some();
    date_in_name(&file.name, today).is_some() || file.lists.iter().all(is_dated)
}

/// The kept versions that were ever active, newest first.
fn activated_versions(registry: &Registry) -> impl Iterator<Item = (VersionId, &ContentSummary)> {
    let activated = registry.versions.values().rev().filter(|version| version.activated_ms > 0);
    activated.filter_map(|version| Some((version.id, version.content()?)))
}

/// Returns the latest date that each area of an unchanged list has had. `lists` has the areas of each list. A list is
/// compared as a whole, because a small area often stays the same in a new list. For a large list that has only
/// lost numbers or gained a few, the second map has the earliest date of a version that contains it.
async fn earlier_dates(
    cluster: &SharedCluster,
    registry: &Registry,
    lists: &[Vec<Area>],
    blocks: &[(BlockId, Block)],
    claimed: Date,
) -> [BTreeMap<Area, Date>; 2] {
    let (counts, total) = (count_by_area(blocks), total_checksum(blocks));
    let count = |counts: &AreaCounts, area: &Area| counts.get(area).copied().unwrap_or(0);
    let (versions, mut dates, mut part_dates) =
        (Vec::from_iter(activated_versions(registry)), BTreeMap::new(), BTreeMap::new());
    for (version, content) in versions {
        let date = |area: &Area| content.coverage.source(*area).map(|source| source.list_date);
        let mut same: Vec<&Vec<Area>> = lists.iter().collect();
        let has_counts =
            |areas: &[Area], other: &AreaCounts| areas.iter().all(|area| count(&counts, area) == count(other, area));
        let size = |areas: &[Area]| areas.iter().map(|area| count(&counts, area)).sum::<u64>();
        let is_within = |areas: &[Area], other: &AreaCounts| {
            let is_old = |area| date(area).is_some_and(|date| (claimed - date).get_days() >= MIN_BUSY_DAYS);
            let is_busy = registry.kind.is_official() && size(areas) >= MIN_BUSY_SIZE && areas.iter().all(is_old);
            let added = areas.iter().map(|area| count(&counts, area).saturating_sub(count(other, area)));
            added.sum::<u64>() <= if is_busy { MAX_TYPED_NUMBERS } else { 0 }
        };
        let may_be_part = |areas: &[Area]| size(areas) >= MIN_CHANGING_SIZE && is_within(areas, &content.by_area);
        same.retain(|areas| has_counts(areas, &content.by_area) || may_be_part(areas));
        same.retain(|areas| areas.iter().any(|area| date(area) > dates.get(area).copied()));
        if content.checksum != total {
            let areas: Vec<Area> = same.iter().copied().flatten().copied().collect();
            match count_common(cluster, (registry.id, version), &areas, blocks).await {
                Ok(common) => same.retain(|areas| is_within(areas, &common)),
                // A recovered shard may lack the version, which must neither block imports nor make a list fresh.
                Err(error) => {
                    warn!(%version, %error, "failed to read version; lists that it may contain keep their dates")
                }
            }
        }
        let (same, parts): (Vec<_>, Vec<_>) = same.into_iter().partition(|areas| has_counts(areas, &content.by_area));
        for area in parts.into_iter().flatten() {
            let earliest = date(area).into_iter().chain(part_dates.get(area).copied()).min();
            part_dates.extend(earliest.map(|date| (*area, date)));
        }
        for area in same.into_iter().flatten() {
            let latest = date(area).max(dates.get(area).copied());
            dates.extend(latest.map(|date| (*area, date)));
        }
    }
    [dates, part_dates]
}

/// Counts the numbers of `blocks` that a stored version has too. Stops reading an area once it has too many new ones.
async fn count_common(
    cluster: &SharedCluster,
    (registry, version): (RegistryId, VersionId),
    areas: &[Area],
    blocks: &[(BlockId, Block)],
) -> Result<AreaCounts, Error> {
    let mut common = AreaCounts::from_iter(areas.iter().map(|area| (*area, 0)));
    let mut added_by_area = AreaCounts::new();
    let first_wanted = |from: BlockId, common: &AreaCounts| {
        let ranges = common.keys().flat_map(|area| area.block_ranges()).filter(|range| *range.end() >= from.0);
        ranges.map(|range| BlockId(from.0.max(*range.start()))).min()
    };
    let shards = cluster.snapshot().catalog.shard_map.shards();
    for shard in 0..shards {
        let mut next = Some(BlockId(0));
        while let Some(from) = next.and_then(|from| first_wanted(from, &common)) {
            let page;
            (page, next) = read_page(cluster, ShardId(shard), ShardQuery::Blocks { registry, version, from }).await?;
            for (id, stored) in page {
                let area = id.area().filter(|area| common.contains_key(area));
                let (Some(area), Ok(index)) = (area, blocks.binary_search_by_key(&id, |(id, _)| *id)) else { continue };
                let new = &blocks[index].1;
                let kept =
                    if *new == stored { new.len() } else { new.iter().filter(|line| stored.contains(*line)).count() };
                let added = added_by_area.entry(area).or_default();
                *added += (new.len() - kept) as u64;
                if *added <= MAX_TYPED_NUMBERS {
                    *common.entry(area).or_default() += kept as u64;
                } else {
                    common.remove(&area);
                }
            }
        }
    }
    Ok(common)
}

pub fn area_checksums(blocks: &[(BlockId, Block)]) -> AreaChecksums {
    let mut checksums = AreaChecksums::new();
    for (id, block) in blocks {
        if let Some(area) = id.area().filter(|_| !block.is_empty()) {
            let sum = checksums.entry(area).or_default();
            *sum = sum.wrapping_add(block.checksum(*id));
        }
    }
    checksums
}

/// The checksum that every release stores for a version with exactly these blocks.
fn total_checksum(blocks: &[(BlockId, Block)]) -> u64 {
    blocks.iter().fold(0, |sum, (id, block)| sum.wrapping_add(block.checksum(*id)))
}

fn unchanged_note(date: Date) -> Diagnostic {
    // Reference: The file has the same numbers as an earlier list, so it keeps that date; download the current list, or
    // confirm that it is unchanged.
    reason!("list_unchanged", date = date.to_string()).warning(format!(
        "this file's numbers are identical to the list dated {date}, or to most of it, so it keeps that date. \
         Download the current list or, if the publisher's list really is unchanged, import it again and confirm that"
    ))
}
