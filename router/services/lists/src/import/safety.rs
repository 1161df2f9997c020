//! The safety checks that decide whether a new list version may replace the active one.
//! No I/O.
//!
//! Imports, syncs and dry runs all use this module, and nothing else makes that decision. Failures are stored with
//! the version, so activating it later also requires `force`.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::number::area::Area;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::registry::{ContentSummary, Coverage, RegistryKind, SafetyFailure, SourceFile};
use jiff::civil::Date;

use super::areas::{AreaChange, AreaCounts};
use super::delta::VersionDelta;
use super::timeline::Timeline;

/// How many failures are stored. Any one is enough to hold the version for review.
const MAX_OBJECTIONS: usize = 100;

/// The percentage of area codes that may be empty in a nationwide list.
const MAX_EMPTY_AREAS_PERCENT: usize = 3;

/// The inputs to the safety checks of one import.
pub struct SafetyCheck<'a> {
    /// The type of the target registry.
    pub kind: RegistryKind,
    /// The registry's country or state, if known.
    pub jurisdiction: Option<Jurisdiction>,
    /// How the new version differs from the active one.
    pub delta: &'a VersionDelta<'a>,
    /// The time spans of the import's change lists.
    pub timeline: &'a Timeline,
    /// The coverage of the imported files.
    pub imported: &'a Coverage,
    /// The content of the active version, if any.
    pub before: Option<&'a ContentSummary>,
    /// The new version's count of numbers per area.
    pub after: &'a AreaCounts,
    /// The size change of each area, with any violation of the shrink and growth limits.
    pub changes: &'a [AreaChange],
    /// The signs that a file was cut off.
    pub truncations: &'a [SafetyFailure],
}

// === impl SafetyCheck ===

impl SafetyCheck<'_> {
    /// Runs all safety checks and returns those that failed.
    pub fn failures(&self) -> Vec<SafetyFailure> {
        let before = self.before.map(|content| &content.coverage);
        let mut failures = match self.delta {
            VersionDelta::Replace(_) => self.check_list_dates(),
            VersionDelta::Edit(_) => self.timeline.gaps(before),
        };
        let changes = self.changes.iter().filter_map(AreaChange::failure);
        let changes: Vec<SafetyFailure> = self.truncations.iter().cloned().chain(changes).collect();
        let empty_areas = self.empty_areas();
        // Forcing an import also confirms its empty areas, so an operator who has to force it must be shown them.
        let needs_force = !failures.is_empty() || !changes.is_empty();
        if !empty_areas.is_empty() && (needs_force || empty_areas.len() > self.max_empty_areas(&empty_areas)) {
            failures.push(SafetyFailure::Empty { areas: empty_areas });
        }
        failures.extend(changes);
        failures.truncate(MAX_OBJECTIONS);
        failures
    }

    /// Finds the areas where the active data is newer than the list. Changes applied from the list's own date count as
    /// newer, because they may be.
    fn check_list_dates(&self) -> Vec<SafetyFailure> {
        let mut older: BTreeMap<(Date, Date), Vec<Area>> = BTreeMap::new();
        for (area, list, active) in pair_sources(self.imported, self.before.map(|content| &content.coverage)) {
            let last_change_date =
                active.last_change.map_or(active.list_date, |last_change_date| last_change_date.date());
            let is_older =
                list.list_date < active.list_date || active.last_change.is_some() && list.list_date <= last_change_date;
            if is_older {
                older.entry((list.list_date, active.list_date.max(last_change_date))).or_default().extend(area);
            }
        }
        older
            .into_iter()
            .map(|((list_date, current_through), areas)| SafetyFailure::Older { areas, list_date, current_through })
            .collect()
    }

    /// Returns the areas that a federal or state list covers but has no numbers in, which would make all their numbers
    /// CLEAR. Omits areas that were already confirmed as empty. Does not apply to registries that accept additions.
    pub fn empty_areas(&self) -> Vec<Area> {
        if self.kind.accepts_additions() || matches!(self.delta, VersionDelta::Edit(_)) {
            return Vec::new();
        }
        let no_counts = AreaCounts::new();
        let before = self.before.map_or(&no_counts, |content| &content.by_area);
        // Release 0.1 did not require confirmation. Its reports have no `failures`.
        let confirmed = self.before.filter(|content| content.report.failures.is_some());
        let covered = |area: &Area| confirmed.is_some_and(|content| content.source(*area).is_some());
        let is_empty = |counts: &AreaCounts, area: &Area| counts.get(area).is_none_or(|count| *count == 0);
        let is_newly_empty = |area: &Area| is_empty(self.after, area) && !(covered(area) && is_empty(before, area));
        match self.imported {
            Coverage::Areas(areas) => areas.keys().copied().filter(is_newly_empty).collect(),
            Coverage::Everywhere(_) => {
                self.jurisdiction.into_iter().flat_map(Jurisdiction::areas).filter(is_newly_empty).collect()
            }
        }
    }

    /// Returns the empty areas that no operator has confirmed, which the version must not count as covered. An operator
    /// confirms them by forcing the import, or by activating a version despite an `Empty` failure.
    pub fn unconfirmed_areas(&self, empty_areas: &[Area], failures: &[SafetyFailure], forced: bool) -> BTreeSet<Area> {
        let has_empty_objection = failures.iter().any(|failure| matches!(failure, SafetyFailure::Empty { .. }));
        match (self.delta, self.before) {
            // The parent is from release 0.1, which did not require confirmation.
            (VersionDelta::Edit(_), Some(before))
                if before.report.failures.is_none() && !self.kind.accepts_additions() =>
            {
                self.empty_jurisdiction_areas(&before.coverage)
            }
            // Adding a number to an area whose list was missing does not make that list complete.
            (VersionDelta::Edit(_), Some(before)) => before.unconfirmed.clone(),
            _ if forced || has_empty_objection => BTreeSet::new(),
            _ => empty_areas.iter().copied().collect(),
        }
    }

    /// Returns the empty areas of the jurisdiction if `coverage` is `Everywhere`, and none otherwise.
    fn empty_jurisdiction_areas(&self, coverage: &Coverage) -> BTreeSet<Area> {
        let jurisdiction = self.jurisdiction.filter(|_| coverage.area_count().is_none());
        let is_empty = |area: &Area| self.after.get(area).is_none_or(|count| *count == 0);
        jurisdiction.into_iter().flat_map(Jurisdiction::areas).filter(is_empty).collect()
    }

    /// Returns how many empty areas are tolerated. An explicitly declared area must have numbers. A nationwide list may
    /// lack new area codes, which it then does not cover. It may not lack the highest one: most lists are sorted, so
    /// that indicates truncation.
    fn max_empty_areas(&self, empty_areas: &[Area]) -> usize {
        let last = self.jurisdiction.and_then(|jurisdiction| jurisdiction.areas().last());
        match self.imported {
            Coverage::Areas(_) => 0,
            Coverage::Everywhere(_) if last.is_some_and(|last| empty_areas.contains(&last)) => 0,
            Coverage::Everywhere(_) => {
                self.jurisdiction.map_or(0, |jurisdiction| jurisdiction.areas().count() * MAX_EMPTY_AREAS_PERCENT / 100)
            }
        }
    }
}

/// Pairs each imported source with the active source that it replaces. The area is `None` if both cover everything.
fn pair_sources<'a>(
    imported: &'a Coverage,
    before: Option<&'a Coverage>,
) -> Vec<(Option<Area>, &'a SourceFile, &'a SourceFile)> {
    match (imported, before) {
        (Coverage::Everywhere(list), Some(Coverage::Everywhere(active))) => vec![(None, list, active)],
        (Coverage::Everywhere(list), Some(Coverage::Areas(areas))) => {
            areas.iter().map(|(area, active)| (Some(*area), list, active)).collect()
        }
        (Coverage::Areas(areas), Some(before)) => {
            areas.iter().filter_map(|(area, list)| Some((Some(*area), list, before.source(*area)?))).collect()
        }
        (_, None) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::registry::{ImportReport, ListTime};
    use dnc_files::Settled;
    use jiff::civil::date;

    use super::*;
    use crate::import::scope::tests::{area, areas_scope, declaration, resolve, single_list};

    fn counts(parts: &[(&str, u64)]) -> AreaCounts {
        parts.iter().map(|(text, count)| (area(text), *count)).collect()
    }

    fn content(coverage: Coverage, by_area: AreaCounts) -> ContentSummary {
        ContentSummary {
            coverage,
            numbers: by_area.values().sum(),
            by_area,
            checksum: 0,
            additions: Default::default(),
            unconfirmed: BTreeSet::new(),
            report: ImportReport::default(),
        }
    }

    /// Returns the names of the safety checks that a full list dated `day` fails.
    fn failed_checks(
        kind: RegistryKind,
        day: &str,
        areas: &[(&str, u64)],
        before: Option<&ContentSummary>,
    ) -> Vec<&'static str> {
        let names: Vec<&str> = areas.iter().map(|(area, _)| *area).collect();
        let scope =
            resolve(kind, &declaration(day, &[], false), &single_list(&names, None)).expect("scope should resolve");
        let after = counts(areas);
        let check = SafetyCheck {
            kind,
            jurisdiction: None,
            delta: &VersionDelta::Replace(&[]),
            timeline: &Timeline::default(),
            imported: &scope.coverage(&after),
            before,
            after: &after,
            changes: &[],
            truncations: &[],
        };
        check.failures().iter().map(SafetyFailure::as_str).collect()
    }

    #[test]
    fn older_list_fails_and_same_day_list_passes() {
        let by_area = counts(&[("201", 5), ("818", 5)]);
        // The active list is dated 2026-11-20.
        let coverage = areas_scope(&["201", "818"]).coverage(&by_area);
        let before = content(coverage.clone(), by_area.clone());
        let federal =
            |day: &str, areas: &[(&str, u64)], before| failed_checks(RegistryKind::Federal, day, areas, before);
        assert_eq!(federal("2026-11-19", &[("201", 5)], Some(&before)), ["older"]);
        assert_eq!(federal("2026-11-19", &[("202", 5)], Some(&before)), [""; 0]);
        assert_eq!(federal("2026-11-20", &[("201", 5)], Some(&before)), [""; 0]);
        // Changes from that day have been applied, and a full list of the same day may lack them.
        let Coverage::Areas(mut areas) = coverage else { panic!("expected per-area coverage") };
        areas.values_mut().for_each(|source| {
            source.last_change = Some(ListTime::new(date(2026, 11, 20).at(9, 0, 0, 0), /* utc */ false));
        });
        let changed = content(Coverage::Areas(areas), by_area);
        assert_eq!(federal("2026-11-20", &[("201", 5)], Some(&changed)), ["older"]);
        assert_eq!(federal("2026-11-21", &[("201", 5)], Some(&changed)), [""; 0]);
    }

    #[test]
    fn empty_area_fails_for_official_and_line_type_lists() {
        let areas = [("201", 5), ("202", 0)];
        for kind in RegistryKind::ALL.into_iter().filter(|kind| !kind.is_internal()) {
            let must_fail = kind.is_official() || kind.is_line_type();
            assert_eq!(failed_checks(kind, "2026-11-20", &areas, None).len(), usize::from(must_fail), "{kind}");
        }
        // An empty area stays confirmed, unless the parent is from release 0.1, which did not require confirmation.
        let legacy = content(areas_scope(&["201", "202"]).coverage(&AreaCounts::new()), counts(&areas));
        let report = ImportReport { failures: Some(Vec::new()), ..ImportReport::default() };
        let before = ContentSummary { report, ..legacy.clone() };
        assert_eq!(failed_checks(RegistryKind::Federal, "2026-11-20", &areas, Some(&before)), [""; 0]);
        assert_eq!(failed_checks(RegistryKind::Federal, "2026-11-20", &areas, Some(&legacy)), ["empty"]);
    }

    #[test]
    fn nationwide_list_tolerates_only_a_few_empty_areas() {
        let jurisdiction: Jurisdiction = "US".parse().expect("valid country");
        let all: Vec<Area> = jurisdiction.areas().collect();
        let scope = resolve(RegistryKind::Federal, &declaration("2026-11-20", &[], true), &single_list(&[], None))
            .expect("scope should resolve");
        let evaluate = |empty_count: usize| {
            let after: AreaCounts = all.iter().skip(empty_count).map(|area| (*area, 5)).collect();
            let check = SafetyCheck {
                kind: RegistryKind::Federal,
                jurisdiction: Some(jurisdiction),
                delta: &VersionDelta::Replace(&[]),
                timeline: &Timeline::default(),
                imported: &scope.coverage(&after),
                before: None,
                after: &after,
                changes: &[],
                truncations: &[],
            };
            let empty_areas = check.empty_areas();
            let failures = check.failures();
            let unconfirmed_counts =
                [false, true].map(|forced| check.unconfirmed_areas(&empty_areas, &failures, forced).len());
            (empty_areas.len(), failures.len(), unconfirmed_counts)
        };
        // A few empty areas stay uncovered until an operator confirms them with `force`.
        assert_eq!((evaluate(0), evaluate(9)), ((0, 0, [0, 0]), (9, 0, [9, 0])));
        // Many empty areas are a failure, and activating the list anyway confirms them.
        assert_eq!(evaluate(20), (20, 1, [0, 0]));
        assert_eq!(evaluate(all.len() - 1).1, 1, "a single-area list must not pass as nationwide");
    }

    #[test]
    fn change_list_does_not_confirm_an_empty_area() {
        let jurisdiction: Jurisdiction = "US".parse().expect("valid country");
        let scope = resolve(RegistryKind::Federal, &declaration("2026-11-20", &[], true), &single_list(&[], None))
            .expect("scope should resolve");
        let empty_area = area("907");
        let mut after: AreaCounts = jurisdiction.areas().map(|area| (area, 5)).collect();
        after.insert(empty_area, 1);
        let imported = scope.coverage(&after);
        let checked_report = ImportReport { failures: Some(Vec::new()), ..ImportReport::default() };
        let unconfirmed_after = |report, unconfirmed: &[Area], area_count| {
            let unconfirmed = unconfirmed.iter().copied().collect();
            let before = ContentSummary { unconfirmed, report, ..content(imported.clone(), AreaCounts::new()) };
            let after =
                after.iter().map(|(area, count)| (*area, if *area == empty_area { area_count } else { *count }));
            let check = SafetyCheck {
                kind: RegistryKind::Federal,
                jurisdiction: Some(jurisdiction),
                delta: &VersionDelta::Edit(Settled::default()),
                timeline: &Timeline::default(),
                imported: &imported,
                before: Some(&before),
                after: &after.collect(),
                changes: &[],
                truncations: &[],
            };
            check.unconfirmed_areas(&check.empty_areas(), &check.failures(), false).into_iter().collect::<Vec<_>>()
        };
        assert_eq!(unconfirmed_after(checked_report.clone(), &[empty_area], 1), [empty_area]);
        assert_eq!(unconfirmed_after(checked_report, &[], 0), []);
        // The parent is from release 0.1, which did not require confirmation.
        assert_eq!(unconfirmed_after(ImportReport::default(), &[], 0), [empty_area]);
    }
}
