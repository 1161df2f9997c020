//! How many numbers each area has: before a load, after it, and whether that is what a guard lets pass. Pure.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::area::Area;
use dnc_core::block::{Block, BlockId};
use dnc_core::command::Changed;
use dnc_core::registry::{Content, Guard, Objection};
use dnc_files::Settled;
use dnc_proto::v1;

use super::scope::Scope;
use super::stage::Sum;

/// Numbers by area. An area without numbers need not be in it.
pub type Counts = BTreeMap<Area, u64>;

/// One area, or the whole of a registry, before and after a load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Which; none means the whole.
    pub area: Option<Area>,
    /// Numbers in the version before.
    pub before: u64,
    /// Numbers in the version loaded.
    pub after: u64,
    /// Numbers that go; at least so many, where that was not counted.
    pub dropped: u64,
    /// What the guard says to it.
    pub stop: Option<Stop>,
}

/// Why a guard stops a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// Too many numbers go.
    Drops,
    /// Too many come.
    Grows,
}

/// How many numbers these blocks hold.
pub fn of(blocks: &[(BlockId, Block)]) -> Counts {
    let mut counts = Counts::new();
    for (id, block) in blocks {
        if let Some(area) = id.area() {
            *counts.entry(area).or_default() += block.len() as u64;
        }
    }
    counts
}

/// The counts of a version in which `loaded` replaces what `scope` speaks for, and the rest stays as it was.
pub fn replaced(before: &Counts, scope: &Scope, loaded: Counts) -> Counts {
    let mut counts = match scope {
        Scope::Everywhere(_) => Counts::new(),
        Scope::Areas(areas) => {
            before.iter().filter(|(area, _)| !areas.contains_key(area)).map(|(area, count)| (*area, *count)).collect()
        }
    };
    counts.extend(loaded);
    counts
}

/// The counts of a version that was changed like this. `None` if more went than there was.
pub fn amended(before: &Counts, changed: &BTreeMap<Area, Changed>) -> Option<Counts> {
    let mut counts = before.clone();
    for (area, changed) in changed {
        let count = counts.entry(*area).or_default();
        *count = (*count + changed.added).checked_sub(changed.dropped)?;
    }
    Some(counts)
}

/// The most that changes could do: every addition is new, every deletion deletes.
pub fn foreseen(before: &Counts, changes: &Settled) -> Counts {
    let mut counts = before.clone();
    for change in &changes.blocks {
        if let Some(area) = change.block.area() {
            let count = counts.entry(area).or_default();
            *count = (*count + change.adds.len() as u64).saturating_sub(change.drops.len() as u64);
        }
    }
    counts
}

/// The areas that a load speaks for.
fn loaded(scope: &Scope, before: Option<&Content>, after: &Counts) -> BTreeSet<Area> {
    match scope {
        Scope::Areas(areas) => areas.keys().copied().collect(),
        Scope::Everywhere(_) => all(before, after),
    }
}

/// All areas that have numbers before or after.
fn all(before: Option<&Content>, after: &Counts) -> BTreeSet<Area> {
    before.into_iter().flat_map(|content| content.by_area.keys()).chain(after.keys()).copied().collect()
}

/// What becomes of each area that a load speaks for, and of the whole, and what the guard says to it. `staged` is what the
/// shards counted, if they did.
///
/// The guard looks at numbers that go, and not at sizes alone: as many others may have come. It looks at each list that was
/// there before, however short it is, at each area of some size, and at the whole. An area that is covered for the first time
/// only adds to what is listed: the guard has nothing to compare it with, and the whole is compared without it.
pub fn changes(
    guard: &Guard,
    scope: &Scope,
    before: Option<&Content>,
    after: &Counts,
    staged: Option<&Sum>,
) -> Vec<Change> {
    let none = Counts::new();
    let counts = before.map_or(&none, |content| &content.by_area);
    let covered = |area: &Area| before.is_some_and(|content| content.coverage.source(*area).is_some());
    let count = |counts: &Counts, area: &Area| counts.get(area).copied().unwrap_or(0);
    let mut changes: BTreeMap<Area, Change> = BTreeMap::new();
    let mut new = 0;
    for area in loaded(scope, before, after) {
        let (before, after) = (count(counts, &area), count(after, &area));
        let counted = staged.and_then(|sum| sum.by_area.get(&area)).map_or(0, |changed| changed.dropped);
        let dropped = counted.max(before.saturating_sub(after));
        if !covered(&area) {
            new += after.saturating_sub(before);
        }
        let stop = match before >= Guard::FLOOR && covered(&area) {
            true if guard.stops_drop(before, dropped) => Some(Stop::Drops),
            true if guard.stops_growth(before, after) => Some(Stop::Grows),
            _ => None,
        };
        changes.insert(area, Change { area: Some(area), before, after, dropped, stop });
    }
    for list in scope.lists() {
        let sum = |of: fn(&Change) -> u64| list.iter().filter_map(|area| changes.get(area)).map(of).sum();
        if guard.stops_drop(sum(|change| change.before), sum(|change| change.dropped)) {
            for area in list {
                changes.entry(area).and_modify(|change| {
                    change.stop = change.stop.or((change.dropped > 0).then_some(Stop::Drops));
                });
            }
        }
    }
    let before: u64 = counts.values().sum();
    let after: u64 = after.values().sum();
    let dropped = staged.map_or(0, |sum| sum.changed.dropped).max(changes.values().map(|change| change.dropped).sum());
    let stop = match () {
        () if guard.stops_drop(before, dropped) => Some(Stop::Drops),
        () if guard.stops_growth(before, after.saturating_sub(new)) => Some(Stop::Grows),
        () => None,
    };
    changes.into_values().chain([Change { area: None, before, after, dropped, stop }]).collect()
}

// === impl Change ===

impl Change {
    /// For a file that ends in the middle of a line: stops a loss of more than 2% and of more than 2 numbers.
    pub fn stop_if_cut_off(&mut self) {
        let lost = self.before.saturating_sub(self.after);
        if self.area.is_some() && lost > (self.before / 50).max(2) {
            self.stop = Some(Stop::Drops);
        }
    }

    /// Stops an area that is among those that lose this many numbers from the end of their list.
    pub fn stop_if_end_is_lost(&mut self, lost_ends: &Counts) {
        if let Some(lost) = self.area.and_then(|area| lost_ends.get(&area)) {
            (self.stop, self.dropped) = (Some(Stop::Drops), self.dropped.max(*lost));
        }
    }

    /// As callers are shown it.
    pub fn message(&self) -> v1::AreaChange {
        v1::AreaChange {
            area: self.area.map_or_else(String::new, |area| area.to_string()),
            before: self.before,
            after: self.after,
            dropped: self.dropped,
            stopped: self.stop.is_some(),
        }
    }

    /// What the guard says to it.
    pub fn objection(&self) -> Option<Objection> {
        let Change { area, before, after, dropped, .. } = *self;
        Some(match self.stop? {
            Stop::Drops => Objection::Drops { area, before, after, dropped },
            Stop::Grows => Objection::Grows { area, before, after },
        })
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::registry::LoadReport;

    use super::*;
    use crate::import::scope::tests::areas_scope;

    fn area(text: &str) -> Area {
        text.parse().expect("an area")
    }

    fn counts(counts: &[(&str, u64)]) -> Counts {
        counts.iter().map(|(text, count)| (area(text), *count)).collect()
    }

    fn content(by_area: Counts) -> Content {
        let areas: Vec<String> = by_area.keys().map(Area::to_string).collect();
        let areas: Vec<&str> = areas.iter().map(String::as_str).collect();
        Content {
            coverage: areas_scope(&areas).coverage(&by_area),
            numbers: by_area.values().sum(),
            by_area,
            checksum: 0,
            additions: Default::default(),
            unconfirmed: BTreeSet::new(),
            report: LoadReport::default(),
        }
    }

    #[test]
    fn areas_that_are_not_loaded_keep_their_counts() {
        let before = counts(&[("201", 5), ("818", 7)]);
        let scope = areas_scope(&["201", "202"]);
        let after = replaced(&before, &scope, counts(&[("202", 9)]));
        assert_eq!(after, counts(&[("202", 9), ("818", 7)]));
    }

    #[test]
    fn changes_move_the_counts_of_their_areas_and_never_below_nothing() {
        let before = counts(&[("201", 5), ("818", 7)]);
        let changed = |added, dropped| BTreeMap::from([(area("201"), Changed { added, dropped, unchanged: 0 })]);
        assert_eq!(amended(&before, &changed(2, 3)), Some(counts(&[("201", 4), ("818", 7)])));
        assert_eq!(amended(&before, &changed(0, 6)), None);
    }

    /// What the guard stops of a load after which there are so many numbers, of which so many others are gone.
    fn stops(before: &[(&str, u64)], after: &[(&str, u64)], gone: &[(&str, u64)]) -> Vec<Option<Area>> {
        let guard = Guard { shrink_percent: Some(20), growth_percent: Some(50) };
        let before = content(counts(before));
        let areas: Vec<&str> = after.iter().map(|(area, _)| *area).collect();
        let mut sum = Sum::default();
        for (text, dropped) in gone {
            let changed = Changed { added: 0, dropped: *dropped, unchanged: 0 };
            sum.changed += changed;
            sum.by_area.insert(area(text), changed);
        }
        let changes = changes(&guard, &areas_scope(&areas), Some(&before), &counts(after), Some(&sum));
        changes.iter().filter(|change| change.stop.is_some()).map(|change| change.area).collect()
    }

    #[test]
    fn the_guard_looks_at_each_area_that_was_covered_and_at_the_whole_without_new_ones() {
        let before = [("201", 1_000), ("818", 1_000), ("900", 50)];
        assert_eq!(stops(&before, &[("201", 800), ("818", 1_000), ("900", 48)], &[]), []);
        assert_eq!(stops(&before, &[("201", 799), ("818", 1_200), ("900", 50)], &[]), [Some(area("201"))]);
        let all = [Some(area("201")), Some(area("818")), None];
        assert_eq!(stops(&before, &[("201", 700), ("818", 700), ("900", 50)], &[]), all);
        assert_eq!(stops(&before, &[("201", 1_600), ("818", 1_000), ("900", 90)], &[]), [Some(area("201"))]);
        // A new area is no growth.
        assert_eq!(stops(&before, &[("201", 1_000), ("818", 1_000), ("900", 50), ("202", 90_000)], &[]), []);
    }

    #[test]
    fn as_many_numbers_as_before_and_all_others_gone_is_stopped_however_short_the_list_is() {
        for size in [3, 20, 99, 5_000] {
            let (before, gone) = ([("201", size), ("818", 90_000)], [("201", size)]);
            assert_eq!(stops(&before, &[("201", size)], &gone), [Some(area("201"))], "{size}");
        }
        assert_eq!(stops(&[("201", 5)], &[("201", 5)], &[("201", 2)]), []);
    }

    #[test]
    fn a_list_of_several_areas_is_looked_at_as_one() {
        // One list speaks for three areas, each with a few numbers.
        let before = [("201", 5), ("202", 5), ("203", 90)];
        assert_eq!(stops(&before, &before, &[("201", 5)]), []);
        assert_eq!(stops(&before, &before, &[("201", 5), ("203", 30)]).len(), 3);
    }
}
