//! Compares a call with its withdrawn reports. A replacement clears a violation by correcting a fact. If it only omits the
//! fact, the call is undetermined. It clears a doubt in the same way, or by ignoring a column on purpose.

use std::collections::{BTreeMap, BTreeSet};

use dnc_audit::archive::name::RecordId;
use dnc_core::policy::Compliance;

use super::assessment::Assessment;
use super::dictionary::Dictionary;
use super::events::CallEvent;
use super::facts::{FACTS, TextHash};
use super::number_records::NumberRecords;
use super::profiles::PROFILE_FIELDS;
use super::readings::CallReport;
use super::stored::StoredCall;
use super::{MAX_SHIFT_MS, UndeterminedCause};
use crate::calls::details::OTHER;

/// Limits the withdrawn reports of one number that are kept in memory. Beyond it, no call to the number is lawful.
const MAX_REPORTS: usize = 100_000;

/// The withdrawn reports of one number, by time.
#[derive(Default)]
pub struct WithdrawnReports(BTreeMap<(u64, RecordId), CallEvent>);

/// A current report, with facts that only a withdrawn one has.
#[derive(Clone, PartialEq)]
struct RestoredReport {
    event: CallEvent,
    stored: StoredCall,
}

impl WithdrawnReports {
    pub fn insert(&mut self, at_ms: u64, record: RecordId, event: CallEvent) {
        if self.0.len() < MAX_REPORTS {
            self.0.insert((at_ms, record), event);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Evaluates a current call with and without the facts that its withdrawn reports had.
    pub fn assess(&self, records: &NumberRecords, dictionary: &Dictionary, reports: &[CallReport<'_>]) -> Assessment {
        if self.0.is_empty() {
            return records.assess(reports);
        }
        let mut result = records.assess(reports);
        if result.is_violation() {
            return result;
        }
        if self.0.len() == MAX_REPORTS {
            result.doubts.insert(UndeterminedCause::CallId);
        }
        let readings = self.matching(dictionary, reports[0]).filter_map(|old| restore(records, reports, old, &result));
        let merged = readings.fold(result, |all, (reading, fact)| all.or(reading, fact));
        Assessment { verdict: result.verdict, facts: result.facts, ..merged }
    }

    /// The reports that `new` may correct: of each withdrawn import, the same call, or else all that differ by no more
    /// than a time zone.
    pub(super) fn matching<'a>(
        &'a self,
        dictionary: &'a Dictionary,
        new: CallReport<'a>,
    ) -> impl Iterator<Item = CallReport<'a>> {
        let settled = BTreeSet::from_iter(self.same_call(dictionary, new).map(|old| old.stored.import));
        self.nearby(dictionary, new.at_ms)
            .filter(move |old| !settled.contains(&old.stored.import) || old.identity().is_same_call(new.identity()))
    }

    pub(super) fn same_call<'a>(
        &'a self,
        dictionary: &'a Dictionary,
        new: CallReport<'a>,
    ) -> impl Iterator<Item = CallReport<'a>> {
        self.nearby(dictionary, new.at_ms).filter(move |old| old.identity().is_same_call(new.identity()))
    }

    fn nearby<'a>(&'a self, dictionary: &'a Dictionary, at_ms: u64) -> impl Iterator<Item = CallReport<'a>> {
        let [start, end] =
            [at_ms.saturating_sub(MAX_SHIFT_MS), at_ms + MAX_SHIFT_MS + 1].map(|ms| (ms, RecordId(0, 0)));
        let report = |(&(at_ms, record), event)| CallReport { at_ms, record, event, stored: dictionary.stored(event) };
        self.0.range(start..end).map(report)
    }
}

/// Evaluates a call with the facts that only `old` has, and names the one that matters.
fn restore(
    records: &NumberRecords,
    reports: &[CallReport<'_>],
    old: CallReport<'_>,
    result: &Assessment,
) -> Option<(Assessment, UndeterminedCause)> {
    // Only a log that still has all of its columns can have ignored the one in question.
    let is_deliberate =
        reports.iter().any(|new| new.stored.ignores_columns && new.stored.columns == old.stored.columns);
    let old_policies = || records.assess(&[old]).policies.into_iter().flatten().max();
    let omits_address = || {
        let (new, states) = (reports[0], old.event.facts.states);
        let is_elsewhere = old.stored.has_address
            && (old.stored.states, old.stored.location) != (new.stored.states, new.stored.location);
        (is_elsewhere || states == TextHash::new(OTHER))
            && reports
                .iter()
                .all(|new| !new.stored.has_address || (new.event.facts.states.is_empty() && !states.is_empty()))
            && (states.is_empty() || states != result.facts.stated.states)
            && (old.at_ms != new.at_ms || old_policies() > Some(Compliance::Compliant))
    };
    let mut omitted = Vec::from_iter((0..FACTS.len()).filter(|&index| match FACTS[index] {
        UndeterminedCause::Address => omits_address(),
        _ => reports.iter().map(RestoredReport::new).all(|new| new.clone().with_fact(index, old) != new),
    }));
    let assess = |facts: &[usize]| {
        let restore = |new| facts.iter().fold(RestoredReport::new(new), |new, index| new.with_fact(*index, old));
        let restored = Vec::from_iter(reports.iter().map(restore));
        let both = reports.iter().zip(&restored);
        records.assess(&Vec::from_iter(both.map(|(new, RestoredReport { event, stored })| CallReport {
            event,
            stored,
            ..*new
        })))
    };
    omitted.sort_by_cached_key(|index| assess(&[*index]).conclusion());
    let (fact, reading) = (FACTS[*omitted.first()?], assess(&omitted));
    (!is_deliberate || reading.is_violation() || old_policies() == Some(Compliance::Violated))
        .then_some((reading, fact))
}

impl RestoredReport {
    fn new(report: &CallReport<'_>) -> Self {
        Self { event: report.event.clone(), stored: report.stored.clone() }
    }

    /// Adds what `old` states or suggests about one of [`FACTS`], unless this report has corrected it.
    fn with_fact(mut self, index: usize, old: CallReport<'_>) -> Self {
        let (facts, stored, earlier) = (&mut self.event.facts, &mut self.stored, old.event.facts);
        let is_unchanged = !facts.differences(earlier)[index];
        match (FACTS[index], PROFILE_FIELDS.get(index)) {
            (_, Some(&field)) if is_unchanged || facts.profile.names(field).len() > 1 => {
                facts.is_other[index] |= earlier.is_other[index];
                facts.profile = facts.profile.narrow(earlier.profile.field(field));
                stored.hints.kinds = stored.hints.kinds.merge(old.stored.hints.kinds.field(field));
            }
            (UndeterminedCause::Brand, _) if is_unchanged || facts.names.0[0].is_empty() => {
                (facts.names.0[0], stored.is_undeclared[0]) = (earlier.names.0[0], old.stored.is_undeclared[0]);
                stored.has_other_seller |= old.stored.has_other_seller;
                stored.hints.has_unmatched_text |= old.stored.hints.has_unmatched_text;
                if stored.hints.brands.is_empty() {
                    stored.hints.brands.clone_from(&old.stored.hints.brands);
                }
            }
            (UndeterminedCause::Campaign, _) if !is_unchanged && facts.names.campaign().is_empty() => {
                (facts.names.0[1], stored.is_undeclared[1]) = (earlier.names.0[1], old.stored.is_undeclared[1]);
                stored.defaults = old.stored.defaults;
            }
            // No results are stored for another address.
            (UndeterminedCause::Address, _) => facts.states = TextHash::new(OTHER),
            _ => {}
        }
        self
    }
}
