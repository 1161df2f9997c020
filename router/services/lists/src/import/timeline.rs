//! Orders change lists in time, relative to the active version and to each other. No I/O.
//!
//! The active version is current up to a [`ListTime`]. A deletion that is not certainly later may have been undone
//! since, so its number stays listed: old or reimported changes never unlist a number. If a whole day lies between that
//! time and the first change, a change list may be missing.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::number::area::Area;
use dnc_core::registry::{Coverage, ListTime, SafetyFailure, SourceFile};
use dnc_files::ListKind;
use jiff::civil::{Date, DateTime};

use super::read::ParsedLists;
use super::scope::ImportScope;

/// The time spans of an import's change lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// The spans for each area, in date order. The key `None` means all areas.
    spans: BTreeMap<Option<Area>, Vec<Span>>,
    /// Whether timestamps are UTC. Contains both values if the lists differ.
    utc_flags: BTreeSet<bool>,
    /// Whether the import can advance the list date. Change lists can, and additions only if they have an explicit
    /// date.
    advances_date: bool,
}

/// The period that one change list covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    /// The time of its first change, if the changes have timestamps.
    first: Option<ListTime>,
    /// The time up to which it is complete.
    last: ListTime,
}

// === impl Timeline ===

impl Timeline {
    /// Builds the timeline of an import. It matters only if the import edits the active version.
    pub fn new(scope: &ImportScope, lists: &ParsedLists) -> Self {
        // Files with the same date belong to one download and share its span, even for an area with few or no changes.
        let mut downloads: BTreeMap<Date, (ListTime, ListTime)> = BTreeMap::new();
        let all_lists = || lists.files.iter().flat_map(|file| file.lists.iter().map(move |list| (file, list)));
        for (_, list) in all_lists() {
            if let (Some(date), Some(times)) = (list.declared.list_date, list.times) {
                let (first, last) = (ListTime::new(times.earliest, times.utc), ListTime::new(times.latest, times.utc));
                let download = downloads.entry(date).or_insert((first, last));
                *download = (if download.0.is_after(first) { first } else { download.0 }, download.1.or_later(last));
            }
        }
        let is_dated = all_lists().all(|(_, list)| list.declared.list_date.is_some());
        let mut timeline =
            Timeline { advances_date: lists.kind() == ListKind::Changes || is_dated, ..Timeline::default() };
        for (file, list) in all_lists() {
            timeline.utc_flags.insert(list.times.is_some_and(|times| times.utc));
            for (area, list_date) in scope.dated_areas(file, list) {
                let own_span = list.times.map(|t| (ListTime::new(t.earliest, t.utc), ListTime::new(t.latest, t.utc)));
                let download = list.declared.list_date.and_then(|date| downloads.get(&date).copied()).or(own_span);
                // A dated list includes all changes made before that date.
                let day = list.declared.list_date.or(own_span.is_none().then_some(list_date)).map(ListTime::start_of);
                let last = match (download, day) {
                    (Some((_, last)), Some(day)) => last.or_later(day),
                    (Some((_, last)), None) => last,
                    (None, day) => day.unwrap_or(ListTime::start_of(list_date)),
                };
                let span = Span { first: download.map(|(first, _)| first), last };
                timeline.spans.entry(area).or_default().push(span);
            }
        }
        for spans in timeline.spans.values_mut() {
            spans.sort_by_key(|span| span.first.unwrap_or(span.last).date());
        }
        timeline
    }

    /// Lets the import advance the list date if the client specified a date.
    pub fn with_explicit_date(self, is_dated: bool) -> Self {
        Self { advances_date: self.advances_date || is_dated, ..self }
    }

    /// Returns whether a deletion at time `at` is certainly later than the active data for `area`, and therefore
    /// applies.
    pub fn deletion_applies(&self, before: Option<&Coverage>, area: Area, at: DateTime) -> bool {
        let active = before.and_then(|coverage| coverage.source(area)).map(SourceFile::current_through);
        active.is_none_or(|active| self.utc_flags.iter().all(|utc| ListTime::new(at, *utc).is_after(active)))
    }

    /// Returns a failed safety check for each gap in which a change list may be missing.
    pub fn gaps(&self, before: Option<&Coverage>) -> Vec<SafetyFailure> {
        let mut gaps: BTreeMap<(Date, Date), Vec<Area>> = BTreeMap::new();
        for (area, spans) in &self.spans {
            let Some(source) = active_source(before, *area) else { continue };
            let mut current_through = source.current_through().date();
            for span in spans {
                let first_change = span.first.map(ListTime::date);
                if let Some(first_change) = first_change
                    .filter(|first_change| current_through.tomorrow().is_ok_and(|next| *first_change > next))
                {
                    gaps.entry((current_through, first_change)).or_default().extend(*area);
                    break;
                }
                current_through = current_through.max(span.last.date());
            }
        }
        gaps.into_iter()
            .map(|((current_through, first_change), areas)| SafetyFailure::Gap { areas, current_through, first_change })
            .collect()
    }

    /// Returns the coverage after these changes are applied to `before`. Old changes do not advance any date.
    pub fn advance_coverage(&self, before: Option<&Coverage>, imported: Coverage) -> Coverage {
        let advance = |area: Option<Area>, source: SourceFile| {
            let Some(active) = active_source(before, area) else { return source };
            if !self.advances_date {
                return SourceFile { list_date: active.list_date, last_change: active.last_change, ..source };
            }
            let spans = self.spans.get(&area).into_iter().flatten();
            let latest = spans.fold(active.current_through(), |latest, span| latest.or_later(span.last));
            if latest == active.current_through() {
                return SourceFile { list_date: active.list_date, last_change: active.last_change, ..source };
            }
            SourceFile { list_date: active.list_date.max(source.list_date), last_change: Some(latest), ..source }
        };
        match imported {
            Coverage::Everywhere(source) => Coverage::Everywhere(advance(None, source)),
            Coverage::Areas(areas) => {
                Coverage::Areas(areas.into_iter().map(|(area, source)| (area, advance(Some(area), source))).collect())
            }
        }
    }
}

/// Returns the active version's source for an area, or for all areas if `area` is `None`.
fn active_source(before: Option<&Coverage>, area: Option<Area>) -> Option<&SourceFile> {
    match (before?, area) {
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
    use crate::import::areas::AreaCounts;
    use crate::import::scope::tests::{area, areas_scope, change_list, declaration, resolve, single_list};

    /// Returns the coverage of a full list dated 2026-11-09.
    fn full_list_coverage(areas: &[&str]) -> Coverage {
        let declared = declaration("2026-11-09", &[], /* everywhere */ false);
        let scope = resolve(RegistryKind::Federal, &declared, &single_list(areas, None)).expect("valid scope");
        scope.coverage(&AreaCounts::new())
    }

    /// Returns the timeline of a change list for `day` of November 2026, with changes from 08:00 to 09:00.
    fn timeline_for(areas: &[&str], day: i8) -> Timeline {
        Timeline::new(&areas_scope(areas), &change_list(areas, Some(date(2026, 11, day)), date(2026, 11, day)))
    }

    #[test]
    fn deletion_applies_only_if_newer_than_active_data() {
        let (before, changes) = (full_list_coverage(&["201"]), timeline_for(&["201"], 10));
        let deletes =
            |day, hour| changes.deletion_applies(Some(&before), area("201"), date(2026, 11, day).at(hour, 0, 0, 0));
        assert!(!deletes(8, 23) && !deletes(9, 0) && !deletes(9, 23), "the number may have been re-added since");
        assert!(deletes(10, 0));
        assert!(changes.deletion_applies(None, area("201"), date(2020, 1, 1).at(0, 0, 0, 0)));
    }

    #[test]
    fn changes_advance_the_list_time_only_once() {
        let (before, first) = (full_list_coverage(&["201", "818"]), timeline_for(&["201"], 10));
        let imported = areas_scope(&["201"]).coverage(&AreaCounts::new());
        let after = Coverage::merge(Some(&before), first.advance_coverage(Some(&before), imported.clone()));
        let applies_at = |area: &str, hour| {
            first.deletion_applies(Some(&after), self::area(area), date(2026, 11, 10).at(hour, 0, 0, 0))
        };
        assert!(!applies_at("201", 9) && applies_at("201", 10) && applies_at("818", 9));
        let again = first.advance_coverage(Some(&after), imported);
        assert_eq!(again.source(area("201")), after.source(area("201")), "a reimport must not advance the date");
    }

    #[test]
    fn skipped_day_is_a_gap_in_covered_areas() {
        let before = full_list_coverage(&["201", "818"]);
        assert_eq!(timeline_for(&["201"], 10).gaps(Some(&before)), []);
        let gap = |areas: &[&str], first| SafetyFailure::Gap {
            areas: areas.iter().map(|text| area(text)).collect(),
            current_through: date(2026, 11, 9),
            first_change: date(2026, 11, first),
        };
        assert_eq!(timeline_for(&["201", "818"], 11).gaps(Some(&before)), [gap(&["201", "818"], 11)]);
        assert_eq!(timeline_for(&["201", "202"], 12).gaps(Some(&before)), [gap(&["201"], 12)]);
    }

    #[test]
    fn detects_missing_day_between_change_lists() {
        let before = full_list_coverage(&["201"]);
        let lists = |days: &[i8]| {
            let mut all_lists = change_list(&["201"], Some(date(2026, 11, days[0])), date(2026, 11, days[0]));
            for day in &days[1..] {
                all_lists.files.extend(change_list(&["201"], Some(date(2026, 11, *day)), date(2026, 11, *day)).files);
            }
            Timeline::new(&areas_scope(&["201"]), &all_lists)
        };
        assert_eq!(lists(&[12, 10, 11]).gaps(Some(&before)), []);
        let gap = SafetyFailure::Gap {
            areas: vec![area("201")],
            current_through: date(2026, 11, 10),
            first_change: date(2026, 11, 12),
        };
        assert_eq!(lists(&[12, 10]).gaps(Some(&before)), [gap]);
    }
}
