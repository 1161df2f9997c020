//! The reference model: tracks acknowledged writes and validates each check result against them.
//!
//! The simulation is single-threaded, so one logical clock orders all requests and acknowledgments.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::{RequestId, VersionId};
use dnc_core::number::PhoneNumber;
use parking_lot::Mutex;

use crate::config::RunConfig;
use crate::note;
use crate::router::{SimCheckResult, SimVerdict};
use crate::trace::Trace;

/// The expected state of the cluster, and the violations found so far.
pub struct Model {
    trace: Trace,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    clock: u64,
    entries: BTreeMap<PhoneNumber, BTreeMap<RequestId, SuppressionState>>,
    lists: BTreeMap<VersionId, ListVersion>,
    violations: Vec<String>,
    counts: OperationCounts,
}

/// Totals of the clients' operations.
#[derive(Clone, Copy, Debug, Default)]
pub struct OperationCounts {
    /// Checked numbers that got a verdict.
    pub evaluated: u64,
    /// Checked numbers that got no verdict, because too few replicas responded or the request failed.
    pub unavailable: u64,
    /// Acknowledged suppressions and removals.
    pub writes: u64,
    /// Activated lists.
    pub lists: u64,
}

/// The logical timestamps of one suppression.
#[derive(Default)]
struct SuppressionState {
    acked_at: Option<u64>,
    removal_started_at: Option<u64>,
}

/// A version of the federal list.
struct ListVersion {
    numbers: BTreeSet<PhoneNumber>,
    /// When activation was first requested. The version may be active from then on.
    activation_started_at: Option<u64>,
    acked_at: Option<u64>,
}

/// The logical time at which a check started.
#[derive(Clone, Copy, Debug)]
pub struct CheckStart(u64);

// === impl Model ===

impl Model {
    pub fn new(trace: Trace) -> Model {
        Model { trace, inner: Mutex::default() }
    }

    /// Returns the run's phone numbers, each in a different block of 10,000.
    pub fn numbers(&self, config: &RunConfig) -> Vec<PhoneNumber> {
        let number = |i: u64| PhoneNumber::from_u64(12_012_000_100 + i * 10_000);
        (0..config.numbers).map(|i| number(i).expect("a valid New Jersey number")).collect()
    }

    /// Records that a client is about to send a suppression.
    pub fn suppress_started(&self, number: PhoneNumber, id: RequestId) {
        self.inner.lock().entries.entry(number).or_default().insert(id, SuppressionState::default());
    }

    /// Records that the cluster acknowledged a suppression.
    pub fn suppress_acknowledged(&self, client: &str, number: PhoneNumber, id: RequestId) {
        note!(self.trace, client, "{} is suppressed", number.to_u64());
        let mut inner = self.inner.lock();
        let now = inner.tick();
        inner.counts.writes += 1;
        inner.entry(number, id).acked_at = Some(now);
    }

    /// Returns the number's acknowledged suppressions whose removal has not started, or `None` if there are none.
    pub fn active_entries(&self, number: PhoneNumber) -> Option<Vec<RequestId>> {
        let inner = self.inner.lock();
        let entries = inner.entries.get(&number)?;
        let active = entries.iter().filter(|(_, entry)| entry.is_active());
        let active: Vec<RequestId> = active.map(|(id, _)| *id).collect();
        (!active.is_empty()).then_some(active)
    }

    /// Records that a client is about to remove `entries`.
    pub fn removal_started(&self, number: PhoneNumber, entries: &[RequestId]) {
        let mut inner = self.inner.lock();
        let now = inner.tick();
        entries.iter().for_each(|id| inner.entry(number, *id).removal_started_at = Some(now));
    }

    /// Records that the cluster acknowledged a removal.
    pub fn removal_acknowledged(&self, client: &str, number: PhoneNumber) {
        note!(self.trace, client, "{} is no longer suppressed", number.to_u64());
        self.inner.lock().counts.writes += 1;
    }

    /// Records the contents of a version that is being imported.
    pub fn import_started(&self, version: VersionId, numbers: &BTreeSet<PhoneNumber>) {
        let mut inner = self.inner.lock();
        let list = || ListVersion { numbers: numbers.clone(), activation_started_at: None, acked_at: None };
        inner.lists.entry(version).or_insert_with(list);
    }

    /// Records that `version` may be active from now on.
    pub fn activation_started(&self, version: VersionId) {
        let mut inner = self.inner.lock();
        let now = inner.tick();
        if let Some(list) = inner.lists.get_mut(&version) {
            list.activation_started_at.get_or_insert(now);
        }
    }

    /// Records that the newest version whose activation has started is now active. It must contain exactly `numbers`.
    pub fn activation_acknowledged(&self, numbers: BTreeSet<PhoneNumber>) {
        let mut inner = self.inner.lock();
        let now = inner.tick();
        inner.counts.lists += 1;
        let newest = inner.lists.values_mut().rev().find(|list| list.activation_started_at.is_some());
        match newest.filter(|list| list.numbers == numbers) {
            Some(list) => list.acked_at = Some(now),
            None => inner.violations.push("a list was acknowledged that was never made active".to_owned()),
        }
    }

    /// Returns the timestamp to pass to [`Model::check_finished`].
    pub fn check_started(&self) -> CheckStart {
        CheckStart(self.inner.lock().tick())
    }

    /// Validates a check's results, which are `None` if the request failed.
    pub fn check_finished(
        &self,
        client: &str,
        start: CheckStart,
        numbers: &[PhoneNumber],
        results: Option<&[SimCheckResult]>,
    ) {
        let mut inner = self.inner.lock();
        let Some(results) = results else {
            inner.counts.unavailable += numbers.len() as u64;
            drop(inner);
            return note!(self.trace, client, "no response for {} numbers", numbers.len());
        };
        let text: String = results.iter().map(|result| verdict_letter(result.verdict)).collect();
        note!(self.trace, client, "checked {text} with versions {:?}", results.first().map(|result| &result.versions));
        let mut violations = Vec::new();
        if results.len() != numbers.len() {
            violations.push(format!("checked {} numbers but got {} results", numbers.len(), results.len()));
        }
        for (number, result) in numbers.iter().zip(results) {
            let evaluated = result.verdict != SimVerdict::Unavailable;
            inner.counts.evaluated += u64::from(evaluated);
            inner.counts.unavailable += u64::from(!evaluated);
            if evaluated && let Some(violation) = inner.find_lost_suppression(*number, start, result) {
                violations.push(violation);
            }
        }
        if let Some(violation) = inner.find_version_mismatch(start, numbers, results) {
            violations.push(violation);
        }
        for violation in violations {
            note!(self.trace, client, "VIOLATION: {violation}");
            inner.violations.push(format!("{client}: {violation}"));
        }
    }

    /// Returns the mismatches between `results` and the model. No write may be in flight, so that the expected results
    /// are exact.
    pub fn verify_final(&self, numbers: &[PhoneNumber], results: &[SimCheckResult]) -> Vec<String> {
        let inner = self.inner.lock();
        let active = inner.lists.iter().rev().find(|(_, list)| list.acked_at.is_some());
        let mut violations = Vec::new();
        for (number, result) in numbers.iter().zip(results) {
            let entries = inner.entries.get(number).into_iter().flatten();
            let expected_ids: BTreeSet<u128> =
                entries.filter(|(_, entry)| entry.is_active()).map(|(id, _)| id.0).collect();
            let on_list = active.is_some_and(|(_, list)| list.numbers.contains(number));
            let actual_ids: BTreeSet<u128> = result.entries.iter().copied().collect();
            let verdict = if expected_ids.is_empty() && !on_list { SimVerdict::Clear } else { SimVerdict::Listed };
            let versions: Vec<u64> = active.iter().map(|(version, _)| version.0).collect();
            if (result.verdict, &actual_ids, result.on_list) != (verdict, &expected_ids, on_list) {
                violations.push(format!(
                    "{}: {:?} with {} entries and list {}, expected {verdict:?} with {} and {on_list}",
                    number.to_u64(),
                    result.verdict,
                    actual_ids.len(),
                    result.on_list,
                    expected_ids.len()
                ));
            } else if !result.versions.iter().all(|version| versions.contains(version)) {
                violations.push(format!(
                    "{}: evaluated with version {:?}, but the active one is {versions:?}",
                    number.to_u64(),
                    result.versions
                ));
            }
        }
        violations
    }

    /// Returns the violations found so far.
    pub fn violations(&self) -> Vec<String> {
        self.inner.lock().violations.clone()
    }

    /// Returns the operation totals so far.
    pub fn counts(&self) -> OperationCounts {
        self.inner.lock().counts
    }
}

// === impl SuppressionState ===

impl SuppressionState {
    /// Returns whether the suppression is acknowledged and its removal has not started.
    fn is_active(&self) -> bool {
        self.acked_at.is_some() && self.removal_started_at.is_none()
    }
}

// === impl Inner ===

impl Inner {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    fn entry(&mut self, number: PhoneNumber, id: RequestId) -> &mut SuppressionState {
        self.entries.entry(number).or_default().entry(id).or_default()
    }

    /// Reports a suppression that is missing from `result`, although it was acknowledged before the check started and
    /// is not being removed.
    fn find_lost_suppression(&self, number: PhoneNumber, start: CheckStart, result: &SimCheckResult) -> Option<String> {
        let entries = self.entries.get(&number)?;
        let missing = entries.iter().find(|(id, entry)| {
            let acked_earlier = entry.acked_at.is_some_and(|at| at < start.0);
            acked_earlier && entry.is_active() && !result.entries.contains(&id.0)
        });
        let (id, _) = missing?;
        let kind = if result.verdict == SimVerdict::Clear { "a false CLEAR" } else { "a missing suppression" };
        Some(format!("{kind}: {} was suppressed by {id} before the check started", number.to_u64()))
    }

    /// Reports a violation unless a single version that could have been active during the check explains all results.
    fn find_version_mismatch(
        &self,
        start: CheckStart,
        numbers: &[PhoneNumber],
        results: &[SimCheckResult],
    ) -> Option<String> {
        let last_acked = self.lists.iter().rev().find(|(_, list)| list.acked_at.is_some_and(|at| at < start.0));
        let min_version = last_acked.map(|(version, _)| *version);
        let candidates: Vec<(&VersionId, &ListVersion)> = self
            .lists
            .iter()
            .filter(|(version, list)| list.activation_started_at.is_some() && Some(**version) >= min_version)
            .collect();
        let evaluated: Vec<(&PhoneNumber, &SimCheckResult)> =
            numbers.iter().zip(results).filter(|(_, result)| result.verdict != SimVerdict::Unavailable).collect();
        let no_list_yet =
            min_version.is_none() && evaluated.iter().all(|(_, result)| !result.on_list && result.versions.is_empty());
        let explains = |version: &VersionId, list: &ListVersion| {
            evaluated.iter().all(|(number, result)| {
                result.on_list == list.numbers.contains(number) && result.versions.iter().all(|used| *used == version.0)
            })
        };
        if no_list_yet || candidates.iter().any(|(version, list)| explains(version, list)) {
            return None;
        }
        let versions: BTreeSet<&Vec<u64>> = evaluated.iter().map(|(_, result)| &result.versions).collect();
        let candidate_ids: Vec<u64> = candidates.iter().map(|(version, _)| version.0).collect();
        Some(format!("no single version explains the results: got {versions:?}, allowed {candidate_ids:?}"))
    }
}

fn verdict_letter(verdict: SimVerdict) -> char {
    match verdict {
        SimVerdict::Clear => 'C',
        SimVerdict::Listed => 'L',
        SimVerdict::Uncovered => 'u',
        SimVerdict::Unavailable => '?',
    }
}
