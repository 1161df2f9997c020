//! Counts the numbers in each area (area code or country) before and after an import, and applies the guard: the
//! registry's limits on how much a list may shrink or grow. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::number::area::Area;
use dnc_core::number::block::{Block, BlockId};
use dnc_core::registry::{ChangeLimits, ContentSummary, SafetyFailure};
use dnc_core::shard::command::DiffCounts;
use dnc_files::Settled;
use dnc_proto::v1;

use super::scope::ImportScope;
use super::stage::StagedDiff;

/// The count of listed numbers per area. Empty areas may be absent.
pub type AreaCounts = BTreeMap<Area, u64>;

/// How an import changes the size of one area or of the whole registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AreaChange {
    /// The area, or `None` for the whole registry.
    pub area: Option<Area>,
    /// The count in the parent version.
    pub before: u64,
    /// The count in the new version.
    pub after: u64,
    /// How many numbers are removed. A lower bound if the shards did not count them.
    pub dropped: u64,
    /// The guard limit that the change exceeds, if any.
    pub violation: Option<GuardViolation>,
}

/// Why the guard holds an import for review.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GuardViolation {
    /// Too many numbers are removed.
    Shrinkage,
    /// Too many numbers are added.
    Growth,
}

/// Counts the numbers in `blocks` per area.
pub fn count_by_area(blocks: &[(BlockId, Block)]) -> AreaCounts {
    let mut counts = AreaCounts::new();
    for (id, block) in blocks {
        if let Some(area) = id.area() {
            *counts.entry(area).or_default() += block.len() as u64;
        }
    }
    counts
}

/// Returns the counts after `imported` replaces the areas in `scope`. Other areas keep their counts.
pub fn after_replacement(before: &AreaCounts, scope: &ImportScope, imported: AreaCounts) -> AreaCounts {
    let mut counts = match scope {
        ImportScope::Everywhere(_) => AreaCounts::new(),
        ImportScope::Areas(areas) => {
            before.iter().filter(|(area, _)| !areas.contains_key(area)).map(|(area, count)| (*area, *count)).collect()
        }
    };
    counts.extend(imported);
    counts
}

/// Returns the counts after applying the per-area `diffs`, or `None` if a count would become negative.
pub fn after_edits(before: &AreaCounts, diffs: &BTreeMap<Area, DiffCounts>) -> Option<AreaCounts> {
    let mut counts = before.clone();
    for (area, diff) in diffs {
        let count = counts.entry(*area).or_default();
        *count = (*count + diff.added).checked_sub(diff.dropped)?;
    }
    Some(counts)
}

/// Estimates the counts after `changes`, assuming that every addition and deletion takes effect.
pub fn estimate_after_edits(before: &AreaCounts, changes: &Settled) -> AreaCounts {
    let mut counts = before.clone();
    for change in &changes.blocks {
        if let Some(area) = change.block.area() {
            let count = counts.entry(area).or_default();
            *count = (*count + change.adds.len() as u64).saturating_sub(change.drops.len() as u64);
        }
    }
    counts
}

fn covered_areas(scope: &ImportScope, before: Option<&ContentSummary>, after: &AreaCounts) -> BTreeSet<Area> {
    match scope {
        ImportScope::Areas(areas) => areas.keys().copied().collect(),
        ImportScope::Everywhere(_) => populated_areas(before, after),
    }
}

/// Returns the areas that have numbers before or after the import.
fn populated_areas(before: Option<&ContentSummary>, after: &AreaCounts) -> BTreeSet<Area> {
    before.into_iter().flat_map(|content| content.by_area.keys()).chain(after.keys()).copied().collect()
}

/// Applies the guard to each area that an import covers and, last, to the whole registry. `staged` has the shards'
/// counts, if the version was staged.
///
/// The guard counts removals as well as sizes, because additions can mask removals. It checks each existing list
/// however short, each area above a minimum size, and the total. A newly covered area only adds numbers and has no
/// baseline, so it does not count as growth.
pub fn apply_guard(
    guard: &ChangeLimits,
    scope: &ImportScope,
    before: Option<&ContentSummary>,
    after: &AreaCounts,
    staged: Option<&StagedDiff>,
) -> Vec<AreaChange> {
    let empty = AreaCounts::new();
    let counts = before.map_or(&empty, |content| &content.by_area);
    let was_covered = |area: &Area| before.is_some_and(|content| content.coverage.source(*area).is_some());
    let count = |counts: &AreaCounts, area: &Area| counts.get(area).copied().unwrap_or(0);
    let mut changes: BTreeMap<Area, AreaChange> = BTreeMap::new();
    let mut newly_covered = 0;
    for area in covered_areas(scope, before, after) {
        let (before, after) = (count(counts, &area), count(after, &area));
        let counted = staged.and_then(|staged| staged.by_area.get(&area)).map_or(0, |diff| diff.dropped);
        let dropped = counted.max(before.saturating_sub(after));
        if !was_covered(&area) {
            newly_covered += after.saturating_sub(before);
        }
        let violation = match before >= ChangeLimits::MIN_CHECKED_SIZE && was_covered(&area) {
            true if guard.rejects_drop(before, dropped) => Some(GuardViolation::Shrinkage),
            true if guard.rejects_growth(before, after) => Some(GuardViolation::Growth),
            _ => None,
        };
        changes.insert(area, AreaChange { area: Some(area), before, after, dropped, violation });
    }
    for list in scope.areas_by_list() {
        let sum = |field: fn(&AreaChange) -> u64| list.iter().filter_map(|area| changes.get(area)).map(field).sum();
        if guard.rejects_drop(sum(|change| change.before), sum(|change| change.dropped)) {
            for area in list {
                changes.entry(area).and_modify(|change| {
                    change.violation = change.violation.or((change.dropped > 0).then_some(GuardViolation::Shrinkage));
                });
            }
        }
    }
    let before: u64 = counts.values().sum();
    let after: u64 = after.values().sum();
    let dropped =
        staged.map_or(0, |staged| staged.total.dropped).max(changes.values().map(|change| change.dropped).sum());
    let violation = match () {
        () if guard.rejects_drop(before, dropped) => Some(GuardViolation::Shrinkage),
        () if guard.rejects_growth(before, after.saturating_sub(newly_covered)) => Some(GuardViolation::Growth),
        () => None,
    };
    changes.into_values().chain([AreaChange { area: None, before, after, dropped, violation }]).collect()
}

// === impl AreaChange ===

impl AreaChange {
    /// For a file that ends in the middle of a line: flags an area that loses more than 2% and more than 2 numbers.
    pub fn flag_if_truncated(&mut self) {
        let lost = self.before.saturating_sub(self.after);
        if self.area.is_some() && lost > (self.before / 50).max(2) {
            self.violation = Some(GuardViolation::Shrinkage);
        }
    }

    /// Flags this area if it looks cut off. `lost_tails` counts the numbers missing from the end of each area's list.
    pub fn flag_if_tail_lost(&mut self, lost_tails: &AreaCounts) {
        if let Some(lost) = self.area.and_then(|area| lost_tails.get(&area))
            && super::truncation::is_tail_cut(*lost, self.dropped, self.before)
        {
            (self.violation, self.dropped) = (Some(GuardViolation::Shrinkage), self.dropped.max(*lost));
        }
    }

    /// Converts the change for an API response, in which `stopped` means that it violates the guard.
    pub fn to_proto(&self) -> v1::AreaChange {
        v1::AreaChange {
            area: self.area.map_or_else(String::new, |area| area.to_string()),
            before: self.before,
            after: self.after,
            dropped: self.dropped,
            stopped: self.violation.is_some(),
        }
    }

    /// Returns the failed safety check, if the change violates the guard.
    pub fn failure(&self) -> Option<SafetyFailure> {
        let AreaChange { area, before, after, dropped, .. } = *self;
        Some(match self.violation? {
            GuardViolation::Shrinkage => SafetyFailure::Drops { area, before, after, dropped },
            GuardViolation::Growth => SafetyFailure::Grows { area, before, after },
        })
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::registry::ImportReport;

    use super::*;
    use crate::import::scope::tests::areas_scope;

    fn area(text: &str) -> Area {
        text.parse().expect("valid area code")
    }

    fn counts(counts: &[(&str, u64)]) -> AreaCounts {
        counts.iter().map(|(text, count)| (area(text), *count)).collect()
    }

    fn content(by_area: AreaCounts) -> ContentSummary {
        let areas: Vec<String> = by_area.keys().map(Area::to_string).collect();
        let areas: Vec<&str> = areas.iter().map(String::as_str).collect();
        ContentSummary {
            coverage: areas_scope(&areas).coverage(&by_area),
            numbers: by_area.values().sum(),
            by_area,
            checksum: 0,
            additions: Default::default(),
            unconfirmed: BTreeSet::new(),
            report: ImportReport::default(),
        }
    }

    #[test]
    fn areas_that_are_not_loaded_keep_their_counts() {
        let before = counts(&[("201", 5), ("818", 7)]);
        let scope = areas_scope(&["201", "202"]);
        let after = after_replacement(&before, &scope, counts(&[("202", 9)]));
        assert_eq!(after, counts(&[("202", 9), ("818", 7)]));
    }

    #[test]
    fn edits_adjust_counts_and_detect_underflow() {
        let before = counts(&[("201", 5), ("818", 7)]);
        let diff = |added, dropped| BTreeMap::from([(area("201"), DiffCounts { added, dropped, unchanged: 0 })]);
        assert_eq!(after_edits(&before, &diff(2, 3)), Some(counts(&[("201", 4), ("818", 7)])));
        assert_eq!(after_edits(&before, &diff(0, 6)), None);
    }

    /// Returns the areas that the guard flags (`None` is the whole registry), given the counts and removals per area.
    fn flagged_areas(before: &[(&str, u64)], after: &[(&str, u64)], removed: &[(&str, u64)]) -> Vec<Option<Area>> {
        let guard = ChangeLimits { shrink_percent: Some(20), growth_percent: Some(50) };
        let before = content(counts(before));
        let areas: Vec<&str> = after.iter().map(|(area, _)| *area).collect();
        let mut staged = StagedDiff::default();
        for (text, dropped) in removed {
            let diff = DiffCounts { added: 0, dropped: *dropped, unchanged: 0 };
            staged.total += diff;
            staged.by_area.insert(area(text), diff);
        }
        let changes = apply_guard(&guard, &areas_scope(&areas), Some(&before), &counts(after), Some(&staged));
        changes.iter().filter(|change| change.violation.is_some()).map(|change| change.area).collect()
    }

    #[test]
    fn guard_checks_each_area_and_total_excluding_new_areas() {
        let before = [("201", 1_000), ("818", 1_000), ("900", 50)];
        assert_eq!(flagged_areas(&before, &[("201", 800), ("818", 1_000), ("900", 48)], &[]), []);
        assert_eq!(flagged_areas(&before, &[("201", 799), ("818", 1_200), ("900", 50)], &[]), [Some(area("201"))]);
        let all = [Some(area("201")), Some(area("818")), None];
        assert_eq!(flagged_areas(&before, &[("201", 700), ("818", 700), ("900", 50)], &[]), all);
        assert_eq!(flagged_areas(&before, &[("201", 1_600), ("818", 1_000), ("900", 90)], &[]), [Some(area("201"))]);
        // A newly covered area does not count as growth.
        assert_eq!(flagged_areas(&before, &[("201", 1_000), ("818", 1_000), ("900", 50), ("202", 90_000)], &[]), []);
    }

    #[test]
    fn replacing_every_number_is_flagged_at_any_size() {
        for size in [3, 20, 99, 5_000] {
            let (before, removed) = ([("201", size), ("818", 90_000)], [("201", size)]);
            assert_eq!(flagged_areas(&before, &[("201", size)], &removed), [Some(area("201"))], "{size}");
        }
        assert_eq!(flagged_areas(&[("201", 5)], &[("201", 5)], &[("201", 2)]), []);
    }

    #[test]
    fn multi_area_list_is_checked_as_a_unit() {
        // One list covers 3 small areas.
        let before = [("201", 5), ("202", 5), ("203", 90)];
        assert_eq!(flagged_areas(&before, &before, &[("201", 5)]), []);
        assert_eq!(flagged_areas(&before, &before, &[("201", 5), ("203", 30)]).len(), 3);
    }
}
