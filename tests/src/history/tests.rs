use std::time::Duration;

use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{Cause, Verdict};
use proptest::prelude::*;

use super::event::{Event, Moment, Operation, WriteOutcome};
use super::model::{self, DEADLINE};
use super::{Report, ViolationKind, check};

const CLEAR: Operation = Operation::Check(Ok(Verdict::Clear));
const LISTED: Operation = Operation::Check(Ok(Verdict::Listed));
const NOT_COVERED: Operation = Operation::Check(Ok(Verdict::Unknown(Cause::NotCovered)));
const SUPPRESSED: Operation = Operation::Suppress(WriteOutcome::Acknowledged);
const REMOVED: Operation = Operation::Remove(WriteOutcome::Acknowledged);

fn listed() -> PhoneNumber {
    model::numbers()[0]
}

fn unlisted() -> PhoneNumber {
    model::numbers()[1]
}

fn uncovered() -> PhoneNumber {
    model::numbers()[3]
}

fn event(number: PhoneNumber, started: u64, ended: u64, operation: Operation) -> Event {
    Event { client: 1, number, started: Moment(started), ended: Moment(ended), operation }
}

fn unlisted_events(steps: &[(u64, u64, Operation)]) -> Vec<Event> {
    steps.iter().map(|(started, ended, operation)| event(unlisted(), *started, *ended, operation.clone())).collect()
}

fn report(history: &[Event], sweep: &[Event]) -> Report {
    check(&model::ground_truth(), history, sweep, DEADLINE)
}

fn violations(history: &[Event], sweep: &[Event]) -> Vec<ViolationKind> {
    report(history, sweep).violations.iter().map(|v| v.kind).collect()
}

#[test]
fn detects_false_clear() {
    let history = unlisted_events(&[(0, 10, SUPPRESSED), (11, 20, CLEAR)]);
    assert_eq!(violations(&history, &[]), [ViolationKind::FalseClear]);
    // CLEAR for a number on an imported list is also a false clear.
    assert_eq!(violations(&[event(listed(), 0, 1, CLEAR)], &[]), [ViolationKind::FalseClear]);
}

#[test]
fn detects_false_clear_after_earlier_removal() {
    let history = unlisted_events(&[(0, 10, SUPPRESSED), (11, 20, REMOVED), (21, 30, SUPPRESSED), (31, 40, CLEAR)]);
    assert_eq!(violations(&history, &[]), [ViolationKind::FalseClear]);
}

#[test]
fn late_retry_of_acknowledged_removal_does_not_justify_clear() {
    // The removal finishes before the suppression starts, so only a late retry of it could have deleted the
    // suppression.
    let history = unlisted_events(&[(0, 5, REMOVED), (6, 10, SUPPRESSED), (11, 12, LISTED), (900, 901, CLEAR)]);
    assert_eq!(violations(&history, &[]), [ViolationKind::FalseClear]);
}

#[test]
fn detects_lost_suppression() {
    let history = unlisted_events(&[(0, 10, SUPPRESSED), (11, 20, LISTED)]);
    let sweep = unlisted_events(&[(100, 101, CLEAR)]);
    assert_eq!(violations(&history, &sweep), [ViolationKind::LostSuppression]);
    let sweep = [event(uncovered(), 100, 101, NOT_COVERED)];
    let history = [event(uncovered(), 0, 10, SUPPRESSED)];
    assert_eq!(violations(&history, &sweep), [ViolationKind::LostSuppression]);
}

#[test]
fn detects_failed_checks() {
    let unavailable = Operation::Check(Ok(Verdict::Unknown(Cause::Unavailable)));
    let stale = Operation::Check(Ok(Verdict::Unknown(Cause::Stale)));
    let error = Operation::Check(Err("no router answers".into()));
    for (number, started, ended, operation) in [
        (unlisted(), 0, 1, unavailable.clone()),
        (listed(), 0, 1, unavailable),
        (unlisted(), 0, 1, error.clone()),
        (listed(), 0, 1, error),
        (unlisted(), 0, 1, stale.clone()),
        (listed(), 0, 1, stale),
        (unlisted(), 0, 1, NOT_COVERED),
        (uncovered(), 0, 1, CLEAR),
        (listed(), 0, 1_001, LISTED),
        (unlisted(), 5, 1_006, CLEAR),
    ] {
        let history = [event(number, started, ended, operation)];
        assert_eq!(violations(&history, &[]), [ViolationKind::FailedCheck], "{history:?}");
        assert_eq!(violations(&[], &history), [ViolationKind::FailedCheck], "{history:?}");
    }
}

#[test]
fn unknown_for_suppressed_number_is_failed_check_not_false_clear() {
    let history = [event(uncovered(), 0, 10, SUPPRESSED), event(uncovered(), 11, 12, NOT_COVERED)];
    assert_eq!(violations(&history, &[]), [ViolationKind::FailedCheck]);
}

#[test]
fn detects_listed_verdict_without_list_or_suppression() {
    for number in [unlisted(), uncovered()] {
        assert_eq!(violations(&[event(number, 0, 1, LISTED)], &[]), [ViolationKind::FalseListed]);
    }
    // LISTED is not justified by a rejected suppression, or by one that started after the check finished.
    for operation in [Operation::Suppress(WriteOutcome::Rejected), SUPPRESSED] {
        let history = unlisted_events(&[(10, 20, operation), (0, 5, LISTED)]);
        assert_eq!(violations(&history, &[]), [ViolationKind::FalseListed]);
    }
}

#[test]
fn removed_number_must_not_be_listed_in_final_sweep() {
    let history = unlisted_events(&[(0, 10, SUPPRESSED), (11, 20, REMOVED), (21, 30, LISTED)]);
    assert!(report(&history, &[]).is_valid(), "LISTED is allowed shortly after a removal");
    let sweep = unlisted_events(&[(100, 101, LISTED)]);
    assert_eq!(violations(&history, &sweep), [ViolationKind::FalseListed]);
}

#[test]
fn detects_bulk_check_with_mixed_revisions() {
    let history = [event(unlisted(), 0, 1, Operation::Check(Err(super::MIXED_REVISIONS_ERROR.into())))];
    assert_eq!(violations(&history, &[]), [ViolationKind::MixedRevisions]);
}

#[test]
fn accepts_correct_results() {
    let history = [
        event(listed(), 0, 1_000, LISTED),
        event(unlisted(), 0, 1, CLEAR),
        event(uncovered(), 0, 1, NOT_COVERED),
        event(uncovered(), 2, 3, SUPPRESSED),
        event(uncovered(), 4, 5, LISTED),
    ];
    let report = report(&history, &[event(uncovered(), 10, 11, LISTED)]);
    assert!(report.is_valid(), "{report}");
    assert_eq!((report.counts.checks, report.counts.suppressed, report.counts.listed), (5, 1, 3));
}

#[test]
fn check_concurrent_with_write_may_see_either_state() {
    for result in [CLEAR, LISTED] {
        for (started, ended) in [(0, 15), (15, 16), (15, 30), (0, 30), (20, 25)] {
            let history = unlisted_events(&[(10, 20, SUPPRESSED), (started, ended, result.clone())]);
            assert!(report(&history, &[]).is_valid(), "{history:?}");
        }
        for (started, ended) in [(50, 65), (65, 66), (65, 80), (50, 80)] {
            let history = unlisted_events(&[(10, 20, SUPPRESSED), (60, 70, REMOVED), (started, ended, result.clone())]);
            assert!(report(&history, &[]).is_valid(), "{history:?}");
        }
    }
}

#[test]
fn write_with_unknown_outcome_allows_either_verdict() {
    let unknown_suppression = Operation::Suppress(WriteOutcome::Unknown);
    let unknown_removal = Operation::Remove(WriteOutcome::Unknown);
    for result in [CLEAR, LISTED] {
        let sweep = unlisted_events(&[(900, 901, result.clone())]);
        let history = unlisted_events(&[(0, 10, unknown_suppression.clone()), (11, 20, result.clone())]);
        assert!(report(&history, &sweep).is_valid(), "{history:?}");
        let history =
            unlisted_events(&[(0, 10, SUPPRESSED), (11, 20, unknown_removal.clone()), (21, 30, result.clone())]);
        assert!(report(&history, &sweep).is_valid(), "{history:?}");
        // The removal may even take effect after a later suppression.
        let history =
            unlisted_events(&[(0, 10, unknown_removal.clone()), (11, 20, SUPPRESSED), (21, 30, result.clone())]);
        assert!(report(&history, &sweep).is_valid(), "{history:?}");
    }
}

#[test]
fn rejected_removal_does_not_justify_clear() {
    let rejected = Operation::Remove(WriteOutcome::Rejected);
    let history = unlisted_events(&[(0, 10, SUPPRESSED), (11, 20, rejected), (21, 30, CLEAR)]);
    assert_eq!(violations(&history, &[]), [ViolationKind::FalseClear]);
}

#[test]
fn report_describes_violations() {
    let history = unlisted_events(&[(0, 10, SUPPRESSED), (11, 20, CLEAR)]);
    let text = report(&history, &[]).to_string();
    assert!(text.contains("0 failed checks, 1 false clears, 0 lost, 0 wrongly listed"), "{text}");
    assert!(text.contains("FALSE CLEAR: client 1 checked +12015550101"), "{text}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn accepts_histories_of_correct_model(plans in model::plans()) {
        let (history, sweep) = model::run(&plans);
        let report = report(&history, &sweep);
        prop_assert!(report.is_valid(), "{}", report);
    }

    #[test]
    fn detects_false_clear_injected_into_model_history(plans in model::plans(), listed in any::<bool>()) {
        let (mut history, sweep) = model::run(&plans);
        let number = if listed {
            self::listed()
        } else {
            // Add a suppression after all other writes, which no removal can delete.
            history.retain(|e| e.operation != Operation::Remove(WriteOutcome::Unknown));
            history.push(event(unlisted(), 5_000, 5_010, SUPPRESSED));
            unlisted()
        };
        history.push(event(number, 5_011, 5_012, CLEAR));
        let report = check(&model::ground_truth(), &history, &sweep, Duration::from_secs(1));
        prop_assert!(report.count(ViolationKind::FalseClear) >= 1, "{}", report);
    }
}
