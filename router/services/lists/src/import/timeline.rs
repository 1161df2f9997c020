//! How change lists follow in time what answers checks, and each other. Pure.
//!
//! What is active speaks up to a [`Moment`]. A deletion that is not surely later may have been undone since, so its number
//! stays listed: old changes, and the same ones again, never take a number off. And where a whole day lies between that
//! moment and the first of the changes, a list may be missing in between.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::area::Area;
use dnc_core::registry::{Coverage, Moment, Objection, Source};
use dnc_files::ListKind;
use jiff::civil::{Date, DateTime};

use super::read::Lists;
use super::scope::Scope;

/// When the change lists of a load begin and end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// The lists of each area, or of the whole.
    parts: BTreeMap<Option<Area>, Vec<Span>>,
    /// Whether times are UTC, by what the lists say.
    clocks: BTreeSet<bool>,
    /// Whether they make what is there fresher: changes do, and numbers that are added if somebody says of which date they are.
    renews: bool,
}

/// What one change list speaks for in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    /// The first of its changes, if they have times.
    first: Option<Moment>,
    /// Up to when it speaks.
    last: Moment,
}

// === impl Timeline ===

impl Timeline {
    /// The lists of a load, if they are changes.
    pub fn of(scope: &Scope, lists: &Lists) -> Self {
        // Files of one day are of one download: where an area was quiet, the others tell when it began and ended.
        let mut downloads: BTreeMap<Date, (Moment, Moment)> = BTreeMap::new();
        let all = || lists.files.iter().flat_map(|file| file.lists.iter().map(move |list| (file, list)));
        for (_, list) in all() {
            if let (Some(date), Some(times)) = (list.declared.list_date, list.times) {
                let (first, last) = (Moment::new(times.earliest, times.utc), Moment::new(times.latest, times.utc));
                let download = downloads.entry(date).or_insert((first, last));
                *download = (if download.0.is_after(first) { first } else { download.0 }, download.1.or_later(last));
            }
        }
        let is_dated = all().all(|(_, list)| list.declared.list_date.is_some());
        let mut timeline = Timeline { renews: lists.kind() == ListKind::Changes || is_dated, ..Timeline::default() };
        for (file, list) in all() {
            timeline.clocks.insert(list.times.is_some_and(|times| times.utc));
            for (part, list_date) in scope.parts(file, list) {
                let own = list.times.map(|t| (Moment::new(t.earliest, t.utc), Moment::new(t.latest, t.utc)));
                let download = list.declared.list_date.and_then(|date| downloads.get(&date).copied()).or(own);
                // A list of a day holds all that changed before that day.
                let day = list.declared.list_date.or(own.is_none().then_some(list_date)).map(Moment::start_of);
                let last = match (download, day) {
                    (Some((_, last)), Some(day)) => last.or_later(day),
                    (Some((_, last)), None) => last,
                    (None, day) => day.unwrap_or(Moment::start_of(list_date)),
                };
                let span = Span { first: download.map(|(first, _)| first), last };
                timeline.parts.entry(part).or_default().push(span);
            }
        }
        for spans in timeline.parts.values_mut() {
            spans.sort_by_key(|span| span.first.unwrap_or(span.last).date());
        }
        timeline
    }

    /// The same, of lists of which the caller says the date.
    pub fn dated(self, is_dated: bool) -> Self {
        Self { renews: self.renews || is_dated, ..self }
    }

    /// Whether a deletion of this time takes its number off what was active before.
    pub fn deletes(&self, before: Option<&Coverage>, area: Area, at: DateTime) -> bool {
        let known = before.and_then(|coverage| coverage.source(area)).map(Source::upto);
        known.is_none_or(|known| self.clocks.iter().all(|utc| Moment::new(at, *utc).is_after(known)))
    }

    /// Where a list may be missing.
    pub fn gaps(&self, before: Option<&Coverage>) -> Vec<Objection> {
        let mut gaps: BTreeMap<(Date, Date), Vec<Area>> = BTreeMap::new();
        for (part, spans) in &self.parts {
            let Some(known) = known(before, *part) else { continue };
            let mut known = known.upto().date();
            for span in spans {
                let first = span.first.map(Moment::date);
                if let Some(first) = first.filter(|first| known.tomorrow().is_ok_and(|next| *first > next)) {
                    gaps.entry((known, first)).or_default().extend(*part);
                    break;
                }
                known = known.max(span.last.date());
            }
        }
        gaps.into_iter().map(|((known, first), areas)| Objection::Gap { areas, known, first }).collect()
    }

    /// What a version covers once these changes are applied to `before`: old ones make nothing fresher.
    pub fn carried(&self, before: Option<&Coverage>, loaded: Coverage) -> Coverage {
        let carry = |part: Option<Area>, source: Source| {
            let Some(known) = known(before, part) else { return source };
            if !self.renews {
                return Source { list_date: known.list_date, changed: known.changed, ..source };
            }
            let spans = self.parts.get(&part).into_iter().flatten();
            let upto = spans.fold(known.upto(), |upto, span| upto.or_later(span.last));
            if upto == known.upto() {
                return Source { list_date: known.list_date, changed: known.changed, ..source };
            }
            Source { list_date: known.list_date.max(source.list_date), changed: Some(upto), ..source }
        };
        match loaded {
            Coverage::Everywhere(source) => Coverage::Everywhere(carry(None, source)),
            Coverage::Areas(areas) => {
                Coverage::Areas(areas.into_iter().map(|(area, source)| (area, carry(Some(area), source))).collect())
            }
        }
    }
}

/// What is known of a part: of an area, or of the whole.
fn known(before: Option<&Coverage>, part: Option<Area>) -> Option<&Source> {
    match (before?, part) {
        (Coverage::Everywhere(source), None) => Some(source),
        (coverage, Some(area)) => coverage.source(area),
        (Coverage::Areas(_), None) => None,
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::registry::RegistryKind;
    use jiff::civil::date;

    use super::*;
    use crate::import::areas::Counts;
    use crate::import::scope::tests::{area, areas_scope, changes, declaration, one, settle};

    /// A full list of the ninth for these areas.
    fn full(areas: &[&str]) -> Coverage {
        let told = declaration("2026-11-09", &[], false);
        let scope = settle(RegistryKind::Federal, &told, &one(areas, None)).expect("settles");
        scope.coverage(&Counts::new())
    }

    /// A change list of a day for these areas, with changes from 8 to 9 o'clock.
    fn of_day(areas: &[&str], day: i8) -> Timeline {
        Timeline::of(&areas_scope(areas), &changes(areas, Some(date(2026, 11, day)), date(2026, 11, day)))
    }

    #[test]
    fn a_deletion_counts_only_if_it_is_later_than_what_is_there() {
        let (before, changes) = (full(&["201"]), of_day(&["201"], 10));
        let deletes = |day, hour| changes.deletes(Some(&before), area("201"), date(2026, 11, day).at(hour, 0, 0, 0));
        assert!(!deletes(8, 23) && !deletes(9, 0) && !deletes(9, 23), "the list may have seen it undone");
        assert!(deletes(10, 0));
        assert!(changes.deletes(None, area("201"), date(2020, 1, 1).at(0, 0, 0, 0)));
    }

    #[test]
    fn what_is_applied_moves_the_moment_on_and_the_same_again_does_nothing() {
        let (before, first) = (full(&["201", "818"]), of_day(&["201"], 10));
        let loaded = areas_scope(&["201"]).coverage(&Counts::new());
        let after = Coverage::over(Some(&before), first.carried(Some(&before), loaded.clone()));
        let at = |area: &str, hour| first.deletes(Some(&after), self::area(area), date(2026, 11, 10).at(hour, 0, 0, 0));
        assert!(!at("201", 9) && at("201", 10) && at("818", 9));
        let again = first.carried(Some(&after), loaded);
        assert_eq!(again.source(area("201")), after.source(area("201")), "nothing looks fresher by it");
    }

    #[test]
    fn a_whole_day_between_two_lists_is_a_gap_in_the_areas_that_have_it() {
        let before = full(&["201", "818"]);
        assert_eq!(of_day(&["201"], 10).gaps(Some(&before)), []);
        let gap = |areas: &[&str], first| Objection::Gap {
            areas: areas.iter().map(|text| area(text)).collect(),
            known: date(2026, 11, 9),
            first: date(2026, 11, first),
        };
        assert_eq!(of_day(&["201", "818"], 11).gaps(Some(&before)), [gap(&["201", "818"], 11)]);
        assert_eq!(of_day(&["201", "202"], 12).gaps(Some(&before)), [gap(&["201"], 12)]);
    }

    #[test]
    fn lists_that_follow_each_other_are_no_gap_and_one_that_is_missing_among_them_is() {
        let before = full(&["201"]);
        let lists = |days: &[i8]| {
            let mut all = changes(&["201"], Some(date(2026, 11, days[0])), date(2026, 11, days[0]));
            for day in &days[1..] {
                all.files.extend(changes(&["201"], Some(date(2026, 11, *day)), date(2026, 11, *day)).files);
            }
            Timeline::of(&areas_scope(&["201"]), &all)
        };
        assert_eq!(lists(&[12, 10, 11]).gaps(Some(&before)), []);
        let gap = Objection::Gap { areas: vec![area("201")], known: date(2026, 11, 10), first: date(2026, 11, 12) };
        assert_eq!(lists(&[12, 10]).gaps(Some(&before)), [gap]);
    }
}
