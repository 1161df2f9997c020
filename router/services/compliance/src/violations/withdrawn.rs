//! Compares a call with its withdrawn reports. A replacement clears a violation by correcting a fact. If it only omits the
//! fact, the call is undetermined. It clears a doubt in the same way, or by ignoring a column on purpose.

use std::collections::BTreeMap;

use dnc_audit::archive::name::RecordId;
use dnc_core::policy::Compliance;

use super::UndeterminedCause;
use super::assessment::Assessment;
use super::dictionary::Dictionary;
use super::events::CallEvent;
use super::facts::{FACTS, TextHash};
use super::number_records::NumberRecords;
use super::profiles::PROFILE_FIELDS;
use super::readings::CallReport;
use super::stored::StoredCall;
use crate::calls::details::OTHER;
use crate::calls::{MAX_ZONE_SHIFT, may_be_same_time};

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
        let mut result = records.assess(reports);
        if self.0.is_empty() || result.is_violation() {
            return result;
        }
        if self.0.len() == MAX_REPORTS {
            result.doubts.insert(UndeterminedCause::CallId);
        }
        let readings = self.matching(dictionary, reports[0]).filter_map(|old| restore(records, reports, old, &result));
        let merged = readings.fold(result, |all, (reading, fact)| all.or(reading, fact));
        Assessment { verdict: result.verdict, facts: result.facts, ..merged }
    }

    /// The reports of each withdrawn import that are most like `new`. A correction can have changed the time.
    pub(super) fn matching<'a>(
        &'a self,
        dictionary: &'a Dictionary,
        new: CallReport<'a>,
    ) -> impl Iterator<Item = CallReport<'a>> {
        let shift_ms = MAX_ZONE_SHIFT.as_millis() as u64;
        let [start, end] =
            [new.at_ms.saturating_sub(shift_ms), new.at_ms + shift_ms + 1].map(|ms| (ms, RecordId(0, 0)));
        let nearby = self.0.range(start..end).map(move |(&(at_ms, record), event)| {
            let is_same_time = may_be_same_time((at_ms / 1_000) as i64, (new.at_ms / 1_000) as i64);
            let similarities = [
                at_ms.abs_diff(new.at_ms) < 60_000,
                is_same_time,
                is_same_time && [at_ms, new.at_ms].iter().all(|ms| !ms.is_multiple_of(60_000)),
                has_same_id(event, new.event),
                event.line > 0 && event.line == new.event.line,
            ];
            let score = similarities.into_iter().filter(|is_similar| *is_similar).count();
            (score, CallReport { at_ms, record, event, stored: dictionary.stored(event) })
        });
        let mut best = BTreeMap::new();
        for (score, old) in nearby.clone() {
            best.entry(old.stored.import).and_modify(|best| *best = score.max(*best)).or_insert(score.max(1));
        }
        nearby.filter(move |(score, old)| *score == best[&old.stored.import]).map(|(_, old)| old)
    }
}

pub(super) fn has_same_id(old: &CallEvent, new: &CallEvent) -> bool {
    !old.call_id.is_empty() && old.call_id == new.call_id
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
