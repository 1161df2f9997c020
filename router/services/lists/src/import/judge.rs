//! Whether a load may replace what answers checks: all that speaks against it. Pure.
//!
//! Imports, syncs and dry runs pass here, and nowhere else is it decided. What is found stays with the version, so that
//! making it active later needs the same force.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::area::Area;
use dnc_core::place::Place;
use dnc_core::registry::{Content, Coverage, Objection, RegistryKind, Source};
use jiff::civil::Date;

use super::areas::{Change, Counts};
use super::delta::VersionDelta;
use super::timeline::Timeline;

/// Most objections that are kept; each is reason enough.
const MAX_KEPT: usize = 100;

/// Area codes that a list of a whole country may have no number of, percent.
const MAY_LACK_PERCENT: usize = 3;

/// A load, as far as it is known.
pub struct LoadFacts<'a> {
    /// What kind of registry it is for.
    pub kind: RegistryKind,
    /// The country or state that it speaks for, if that is known.
    pub place: Option<Place>,
    /// How it is made.
    pub making: &'a VersionDelta<'a>,
    /// Its change lists in time.
    pub timeline: &'a Timeline,
    /// What it speaks for.
    pub loaded: &'a Coverage,
    /// What answers checks now.
    pub before: Option<&'a Content>,
    /// The numbers of each area afterwards.
    pub after: &'a Counts,
    /// What becomes of each area, and what the guard says to it.
    pub changes: &'a [Change],
}

// === impl LoadFacts ===

impl LoadFacts<'_> {
    /// All that speaks against it.
    pub fn objections(&self) -> Vec<Objection> {
        let before = self.before.map(|content| &content.coverage);
        let mut objections = match self.making {
            VersionDelta::Replace(_) => self.older(),
            VersionDelta::Edit(_) => self.timeline.gaps(before),
        };
        let changes: Vec<Objection> = self.changes.iter().filter_map(Change::objection).collect();
        let silent = self.silent();
        // Whoever is asked to force a load is to know all that is confirmed by that.
        let is_forced_anyway = !objections.is_empty() || !changes.is_empty();
        if !silent.is_empty() && (is_forced_anyway || silent.len() > self.may_lack(&silent)) {
            objections.push(Objection::Empty { areas: silent });
        }
        objections.extend(changes);
        objections.truncate(MAX_KEPT);
        objections
    }

    /// Where what answers now is newer than the list. Of one day with changes, it may be.
    fn older(&self) -> Vec<Objection> {
        let mut older: BTreeMap<(Date, Date), Vec<Area>> = BTreeMap::new();
        for (area, list, known) in pairs(self.loaded, self.before.map(|content| &content.coverage)) {
            let changed = known.changed.map_or(known.list_date, |changed| changed.date());
            let is_older = list.list_date < known.list_date || known.changed.is_some() && list.list_date <= changed;
            if is_older {
                older.entry((list.list_date, known.list_date.max(changed))).or_default().extend(area);
            }
        }
        older.into_iter().map(|((list, known), areas)| Objection::Older { areas, list, known }).collect()
    }

    /// Areas that a country's or a state's list would cover without one number in them, so that all of theirs were clear. One that
    /// was confirmed before is not named again; and other registries' lists cover nothing in this sense.
    pub fn silent(&self) -> Vec<Area> {
        if self.kind.takes_additions() || matches!(self.making, VersionDelta::Edit(_)) {
            return Vec::new();
        }
        let none = Counts::new();
        let before = self.before.map_or(&none, |content| &content.by_area);
        // Release 0.1 asked nobody.
        let confirmed = self.before.filter(|content| content.report.objections.is_some());
        let covered = |area: &Area| confirmed.is_some_and(|content| content.source(*area).is_some());
        let has_none = |counts: &Counts, area: &Area| counts.get(area).is_none_or(|count| *count == 0);
        let is_silent = |area: &Area| has_none(self.after, area) && !(covered(area) && has_none(before, area));
        match self.loaded {
            Coverage::Areas(areas) => areas.keys().copied().filter(is_silent).collect(),
            Coverage::Everywhere(_) => self.place.into_iter().flat_map(Place::areas).filter(is_silent).collect(),
        }
    }

    /// The areas for which this version shall not speak, since it has no number there and nobody said that this is right: whoever
    /// forces a load does, and so does whoever makes one active that this was an objection to.
    pub fn unconfirmed(&self, silent: &[Area], objections: &[Objection], forced: bool) -> BTreeSet<Area> {
        let is_named = objections.iter().any(|objection| matches!(objection, Objection::Empty { .. }));
        match (self.making, self.before) {
            // Release 0.1 asked nobody.
            (VersionDelta::Edit(_), Some(before))
                if before.report.objections.is_none() && !self.kind.takes_additions() =>
            {
                self.empty_of_all(&before.coverage)
            }
            // One number more does not make a list of what lacked all of them.
            (VersionDelta::Edit(_), Some(before)) => before.unconfirmed.clone(),
            _ if forced || is_named => BTreeSet::new(),
            _ => silent.iter().copied().collect(),
        }
    }

    /// The areas without a number in a list of everything.
    fn empty_of_all(&self, coverage: &Coverage) -> BTreeSet<Area> {
        let place = self.place.filter(|_| coverage.areas().is_none());
        let is_empty = |area: &Area| self.after.get(area).is_none_or(|count| *count == 0);
        place.into_iter().flat_map(Place::areas).filter(is_empty).collect()
    }

    /// Whoever names an area has a list for it. A list of a whole country can lack an area code that is new, for which it does not
    /// speak then; but not the last one: most are in order, and this one is cut off.
    fn may_lack(&self, silent: &[Area]) -> usize {
        let last = self.place.and_then(|place| place.areas().last());
        match self.loaded {
            Coverage::Areas(_) => 0,
            Coverage::Everywhere(_) if last.is_some_and(|last| silent.contains(&last)) => 0,
            Coverage::Everywhere(_) => self.place.map_or(0, |place| place.areas().count() * MAY_LACK_PERCENT / 100),
        }
    }
}

/// What is loaded beside what it replaces, for each part.
fn pairs<'a>(loaded: &'a Coverage, before: Option<&'a Coverage>) -> Vec<(Option<Area>, &'a Source, &'a Source)> {
    match (loaded, before) {
        (Coverage::Everywhere(list), Some(Coverage::Everywhere(known))) => vec![(None, list, known)],
        (Coverage::Everywhere(list), Some(Coverage::Areas(areas))) => {
            areas.iter().map(|(area, known)| (Some(*area), list, known)).collect()
        }
        (Coverage::Areas(areas), Some(before)) => {
            areas.iter().filter_map(|(area, list)| Some((Some(*area), list, before.source(*area)?))).collect()
        }
        (_, None) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::registry::{LoadReport, Moment};
    use dnc_files::Settled;
    use jiff::civil::date;

    use super::*;
    use crate::import::scope::tests::{area, areas_scope, declaration, one, settle};

    fn counts(parts: &[(&str, u64)]) -> Counts {
        parts.iter().map(|(text, count)| (area(text), *count)).collect()
    }

    fn content(coverage: Coverage, by_area: Counts) -> Content {
        Content {
            coverage,
            numbers: by_area.values().sum(),
            by_area,
            checksum: 0,
            additions: Default::default(),
            unconfirmed: BTreeSet::new(),
            report: LoadReport::default(),
        }
    }

    /// What speaks against a full list of this day, by word.
    fn against(kind: RegistryKind, day: &str, areas: &[(&str, u64)], before: Option<&Content>) -> Vec<&'static str> {
        let names: Vec<&str> = areas.iter().map(|(area, _)| *area).collect();
        let scope = settle(kind, &declaration(day, &[], false), &one(&names, None)).expect("settles");
        let after = counts(areas);
        let case = LoadFacts {
            kind,
            place: None,
            making: &VersionDelta::Replace(&[]),
            timeline: &Timeline::default(),
            loaded: &scope.coverage(&after),
            before,
            after: &after,
            changes: &[],
        };
        case.objections().iter().map(Objection::as_str).collect()
    }

    #[test]
    fn an_older_list_than_that_of_its_area_is_an_objection_and_one_of_the_same_day_is_none() {
        let by_area = counts(&[("201", 5), ("818", 5)]);
        // Of the twentieth.
        let coverage = areas_scope(&["201", "818"]).coverage(&by_area);
        let before = content(coverage.clone(), by_area.clone());
        let federal = |day: &str, areas: &[(&str, u64)], before| against(RegistryKind::Federal, day, areas, before);
        assert_eq!(federal("2026-11-19", &[("201", 5)], Some(&before)), ["older"]);
        assert_eq!(federal("2026-11-19", &[("202", 5)], Some(&before)), [""; 0]);
        assert_eq!(federal("2026-11-20", &[("201", 5)], Some(&before)), [""; 0]);
        // Changes of that day are applied, and the list may lack them.
        let Coverage::Areas(mut areas) = coverage else { panic!("areas") };
        areas.values_mut().for_each(|source| {
            source.changed = Some(Moment::new(date(2026, 11, 20).at(9, 0, 0, 0), false));
        });
        let changed = content(Coverage::Areas(areas), by_area);
        assert_eq!(federal("2026-11-20", &[("201", 5)], Some(&changed)), ["older"]);
        assert_eq!(federal("2026-11-21", &[("201", 5)], Some(&changed)), [""; 0]);
    }

    #[test]
    fn an_area_without_a_number_is_an_objection_where_coverage_makes_numbers_clear() {
        let areas = [("201", 5), ("202", 0)];
        for kind in RegistryKind::ALL.into_iter().filter(|kind| !kind.is_live()) {
            let covers = kind.is_official() || kind.is_line_type();
            assert_eq!(against(kind, "2026-11-20", &areas, None).len(), usize::from(covers), "{kind}");
        }
        // Once it was accepted it is so again; release 0.1 asked nobody.
        let first = content(areas_scope(&["201", "202"]).coverage(&Counts::new()), counts(&areas));
        let report = LoadReport { objections: Some(Vec::new()), ..LoadReport::default() };
        let before = Content { report, ..first.clone() };
        assert_eq!(against(RegistryKind::Federal, "2026-11-20", &areas, Some(&before)), [""; 0]);
        assert_eq!(against(RegistryKind::Federal, "2026-11-20", &areas, Some(&first)), ["empty"]);
    }

    #[test]
    fn a_list_of_a_whole_country_has_numbers_nearly_everywhere() {
        let place: Place = "US".parse().expect("a country");
        let all: Vec<Area> = place.areas().collect();
        let scope =
            settle(RegistryKind::Federal, &declaration("2026-11-20", &[], true), &one(&[], None)).expect("settles");
        let against = |lacking: usize| {
            let after: Counts = all.iter().skip(lacking).map(|area| (*area, 5)).collect();
            let case = LoadFacts {
                kind: RegistryKind::Federal,
                place: Some(place),
                making: &VersionDelta::Replace(&[]),
                timeline: &Timeline::default(),
                loaded: &scope.coverage(&after),
                before: None,
                after: &after,
                changes: &[],
            };
            let silent = case.silent();
            let objections = case.objections();
            let left_out = [false, true].map(|forced| case.unconfirmed(&silent, &objections, forced).len());
            (silent.len(), objections.len(), left_out)
        };
        // For a few it does not speak, until somebody says that nobody there is on it.
        assert_eq!((against(0), against(9)), ((0, 0, [0, 0]), (9, 0, [9, 0])));
        // Many are an objection, and whoever makes the list active in spite of it confirms them.
        assert_eq!(against(20), (20, 1, [0, 0]));
        assert_eq!(against(all.len() - 1).1, 1, "a list of one area is not that of the country");
    }

    #[test]
    fn one_number_that_a_change_list_adds_does_not_confirm_its_area() {
        let place: Place = "US".parse().expect("a country");
        let scope =
            settle(RegistryKind::Federal, &declaration("2026-11-20", &[], true), &one(&[], None)).expect("settles");
        let silent = area("907");
        let mut after: Counts = place.areas().map(|area| (area, 5)).collect();
        after.insert(silent, 1);
        let loaded = scope.coverage(&after);
        let asked = LoadReport { objections: Some(Vec::new()), ..LoadReport::default() };
        let left_out = |report, unconfirmed: &[Area], number_there| {
            let unconfirmed = unconfirmed.iter().copied().collect();
            let before = Content { unconfirmed, report, ..content(loaded.clone(), Counts::new()) };
            let after = after.iter().map(|(area, count)| (*area, if *area == silent { number_there } else { *count }));
            let case = LoadFacts {
                kind: RegistryKind::Federal,
                place: Some(place),
                making: &VersionDelta::Edit(Settled::default()),
                timeline: &Timeline::default(),
                loaded: &loaded,
                before: Some(&before),
                after: &after.collect(),
                changes: &[],
            };
            case.unconfirmed(&case.silent(), &case.objections(), false).into_iter().collect::<Vec<_>>()
        };
        assert_eq!(left_out(asked.clone(), &[silent], 1), [silent]);
        assert_eq!(left_out(asked, &[], 0), []);
        // Release 0.1 asked nobody.
        assert_eq!(left_out(LoadReport::default(), &[], 0), [silent]);
    }
}
