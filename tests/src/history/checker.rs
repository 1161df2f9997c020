//! Validates a history of checks, suppressions (opt-outs) and removals against the cluster's guarantees.
//!
//! Each phone number is validated independently. For each check, the checker determines whether the number must be
//! LISTED and whether it may be. A write with an unknown outcome only allows more results: requirements come from
//! imported lists and acknowledged writes alone.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{Cause, Verdict};

use super::event::{Event, GroundTruth, MIXED_REVISIONS_ERROR, Moment, Operation, WriteOutcome};
use super::report::{Report, Violation, ViolationKind};

/// How long a number may still be LISTED after a removal. The queried replica must first apply the removal, which a
/// leader failure can delay by an election or two.
const REMOVAL_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// Validates a history. `sweep` contains the final checks, made after all writes have finished and all replicas have
/// caught up. `deadline` is the maximum latency of a check.
pub fn check(truth: &GroundTruth, history: &[Event], sweep: &[Event], deadline: Duration) -> Report {
    let mut report = Report::default();
    let mut writes: BTreeMap<PhoneNumber, Writes<'_>> = BTreeMap::new();
    for event in history.iter().chain(sweep) {
        report.counts.add(event);
        let writes = writes.entry(event.number).or_default();
        match event.operation {
            // A rejected write never took effect, so it cannot justify any result.
            Operation::Suppress(WriteOutcome::Rejected) | Operation::Remove(WriteOutcome::Rejected) => {}
            Operation::Suppress(_) => writes.suppressions.push(event),
            Operation::Remove(_) => writes.removals.push(event),
            Operation::Check(_) => {}
        }
    }
    let no_writes = Writes::default();
    for (event, in_sweep) in history.iter().map(|event| (event, false)).chain(sweep.iter().map(|event| (event, true))) {
        if let Operation::Check(result) = &event.operation {
            let writes = writes.get(&event.number).unwrap_or(&no_writes);
            let expected = Expectation::for_check(truth, writes, event, in_sweep);
            if let Some((kind, reason)) = expected.find_violation(result, event, in_sweep, deadline) {
                report.violations.push(Violation { kind, check: event.clone(), reason });
            }
        }
    }
    report
}

/// The writes to one number that took effect, or may have.
#[derive(Default)]
struct Writes<'a> {
    suppressions: Vec<&'a Event>,
    removals: Vec<&'a Event>,
}

/// The valid results of one check.
struct Expectation {
    /// The reason that the number must be LISTED, if any.
    must_list: Option<ListingReason>,
    /// Whether LISTED is a valid result.
    may_list: bool,
    /// The correct verdict if the number is not listed.
    unlisted_verdict: Verdict,
}

/// Why a number must be listed.
enum ListingReason {
    /// The number is on an imported list.
    Imported,
    /// A suppression was acknowledged at this moment, and nothing can have removed it.
    SuppressedAt(Moment),
}

// === impl Writes ===

impl Writes<'_> {
    /// The acknowledged suppression that must still be in effect during the check, if there is one.
    fn required_suppression(&self, check: &Event) -> Option<&Event> {
        self.suppressions.iter().copied().find(|suppression| {
            is_acknowledged(suppression)
                && suppression.ended < check.started
                && !self.removals.iter().any(|removal| may_remove(removal, suppression, check.ended))
        })
    }

    /// Whether any suppression may be in effect during the check. A replica may briefly still return a removed entry,
    /// which is safe. The final sweep allows no such grace period.
    fn may_be_suppressed(&self, check: &Event, in_sweep: bool) -> bool {
        let grace = if in_sweep { Duration::ZERO } else { REMOVAL_GRACE_PERIOD };
        self.suppressions.iter().any(|suppression| {
            let removed = is_acknowledged(suppression)
                && self.removals.iter().any(|removal| {
                    is_acknowledged(removal)
                        && removal.started > suppression.ended
                        && removal.ended < check.started
                        && check.started.since(removal.ended) >= grace
                });
            suppression.started < check.ended && !removed
        })
    }
}

fn is_acknowledged(write: &Event) -> bool {
    matches!(
        write.operation,
        Operation::Suppress(WriteOutcome::Acknowledged) | Operation::Remove(WriteOutcome::Acknowledged)
    )
}

/// Whether a removal may have deleted a suppression before `until`. An acknowledged removal took effect before it
/// returned, so neither it nor a late retry of it can delete a suppression that started afterward.
fn may_remove(removal: &Event, suppression: &Event, until: Moment) -> bool {
    let finished_before = is_acknowledged(removal) && removal.ended < suppression.started;
    removal.started < until && !finished_before
}

// === impl Expectation ===

impl Expectation {
    fn for_check(truth: &GroundTruth, writes: &Writes<'_>, check: &Event, in_sweep: bool) -> Expectation {
        let imported = truth.listed.contains(&check.number);
        let must_list = if imported {
            Some(ListingReason::Imported)
        } else {
            writes.required_suppression(check).map(|suppression| ListingReason::SuppressedAt(suppression.ended))
        };
        let covered = truth.covered.contains(&check.number.area());
        Expectation {
            may_list: must_list.is_some() || writes.may_be_suppressed(check, in_sweep),
            must_list,
            unlisted_verdict: if covered { Verdict::Clear } else { Verdict::Unknown(Cause::NotCovered) },
        }
    }

    /// Returns the most serious violation in a check's result, if any, with an explanation.
    fn find_violation(
        &self,
        result: &Result<Verdict, String>,
        check: &Event,
        in_sweep: bool,
        deadline: Duration,
    ) -> Option<(ViolationKind, String)> {
        let late = check.latency() > deadline;
        match (result, &self.must_list) {
            (Ok(Verdict::Clear), Some(ListingReason::Imported)) => {
                Some((ViolationKind::FalseClear, "the number is on an imported list".into()))
            }
            (Ok(Verdict::Unknown(Cause::Unavailable)), _) => {
                Some((ViolationKind::FailedCheck, "too few replicas responded".into()))
            }
            (Ok(Verdict::Listed), _) if !self.may_list => Some((
                ViolationKind::FalseListed,
                format!("the number is not listed: expected {:?}", self.unlisted_verdict),
            )),
            (Ok(verdict), Some(ListingReason::SuppressedAt(time))) if *verdict != Verdict::Listed => {
                let reason = format!("a suppression was acknowledged at {time} and never removed");
                let kind = match verdict {
                    _ if in_sweep => ViolationKind::LostSuppression,
                    Verdict::Clear => ViolationKind::FalseClear,
                    Verdict::Listed | Verdict::Unknown(_) => ViolationKind::FailedCheck,
                };
                Some((kind, reason))
            }
            (Ok(Verdict::Unknown(_)), Some(ListingReason::Imported)) => {
                Some((ViolationKind::FailedCheck, "the number is on an imported list".into()))
            }
            (Ok(verdict), None) if *verdict != Verdict::Listed && *verdict != self.unlisted_verdict => {
                Some((ViolationKind::FailedCheck, format!("expected {:?}", self.unlisted_verdict)))
            }
            (Err(error), _) if error == MIXED_REVISIONS_ERROR => Some((
                ViolationKind::MixedRevisions,
                "all numbers in a bulk check must be evaluated at one revision".into(),
            )),
            (Err(_), _) => Some((ViolationKind::FailedCheck, "the check returned an error".into())),
            (Ok(_), _) if late => {
                Some((ViolationKind::FailedCheck, format!("the response took {:?}", check.latency())))
            }
            (Ok(_), _) => None,
        }
    }
}
