//! Which later facts propose a review, and which reopen one.

use super::*;
use crate::violations::events::{ExemptionEvent, OptOutEvent, RemovalEvent};
use crate::violations::review::{Review, ReviewResult};

const LISTED: StoredVerdict = StoredVerdict::Listed(1 << 5);
const LITIGATOR: StoredVerdict = StoredVerdict::Listed(1 << 2);
const OPTED_OUT: StoredVerdict = StoredVerdict::Listed(1);

fn consent(change: fn(&mut ExemptionEvent)) -> EventKind {
    let mut event = ExemptionEvent {
        id: TextHash::new("consent"),
        import: TextHash::new("import"),
        brand: TextHash::default(),
        overrides_listing: true,
        is_consent: true,
        since_ms: CALLED_MS - 2 * DAY_MS,
        entered_ms: CALLED_MS + DAY_MS,
        until_ms: u64::MAX,
    };
    change(&mut event);
    EventKind::Exemption(event.into())
}

/// `hours` are those of its request and its entry, from the call.
fn opt_out(id: &str, hours: [i64; 2]) -> EventKind {
    let [requested_ms, entered_ms] = hours.map(|hours| CALLED_MS.saturating_add_signed(hours * 3_600_000));
    EventKind::OptOut(Box::new(OptOutEvent {
        id: TextHash::new(id),
        names: ScopeHash::default(),
        brand: "".into(),
        is_undeclared: false,
        is_by_consumer: true,
        is_review: false,
        is_undated: false,
        undated_from_ms: 0,
        is_do_not_call: false,
        entered_ms,
        from_ms: entered_ms,
        requested_ms: [requested_ms; 2],
        until_ms: u64::MAX,
    }))
}

fn removal(id: &str, is_undo: bool) -> EventKind {
    EventKind::Removal(RemovalEvent { id: TextHash::new(id), at_ms: CALLED_MS + 2 * DAY_MS, is_undo })
}

/// A call whose check was CLEAR, with the number's changes.
fn assess(verdict: StoredVerdict, changes: &[EventKind]) -> AssessedCall {
    let check = EventKind::Check(CheckEvent {
        stored: StoredCheck { result: CLEAR, ..Default::default() },
        ..Default::default()
    });
    let events = [call(CALLED_MS, "c", verdict), (CALLED_MS - 9 * DAY_MS, check)];
    assessed_calls(events.into_iter().chain(changes.iter().map(|change| (0, change.clone())))).remove(0)
}

#[test]
fn only_a_fact_that_would_have_allowed_the_call_proposes_a_review() {
    let wrong_file = || opt_out("wrong", [-5, -5]);
    let cases = [
        ("a late consent", LISTED, vec![consent(|_| {})], true),
        ("dated after the call", LISTED, vec![consent(|it| it.since_ms = CALLED_MS + 1)], false),
        ("known to the check", LISTED, vec![consent(|it| it.entered_ms = CALLED_MS - DAY_MS)], false),
        ("expired", LISTED, vec![consent(|it| it.until_ms = CALLED_MS)], false),
        ("another brand", LISTED, vec![consent(|it| it.brand = ScopeHash::new("Other", "").0[0])], false),
        ("not written", LISTED, vec![consent(|it| it.overrides_listing = false)], false),
        ("undone", LISTED, vec![consent(|_| {}), removal("consent", true)], false),
        ("a litigator", LITIGATOR, vec![consent(|_| {})], false),
        ("an opt-out", OPTED_OUT, vec![consent(|_| {}), wrong_file()], false),
        ("an undone opt-out", OPTED_OUT, vec![wrong_file(), removal("wrong", true)], true),
        ("a removed opt-out", OPTED_OUT, vec![wrong_file(), removal("wrong", false)], false),
        ("a real one too", OPTED_OUT, vec![wrong_file(), removal("wrong", true), opt_out("real", [-9, 99])], false),
        ("entered again", OPTED_OUT, vec![wrong_file(), removal("wrong", true), opt_out("again", [49, 49])], false),
    ];
    for (name, verdict, changes, is_proposed) in cases {
        let call = assess(verdict, &changes);
        assert_eq!((call.proposal.is_some(), call.result.is_violation()), (is_proposed, true), "{name}");
    }
}

#[test]
fn only_facts_about_the_time_of_the_call_reopen_its_review() {
    use ReviewResult::{Confirmed, Explained};
    let cases = [
        ("a later request", LISTED, vec![], Explained, opt_out("later", [5, 5]), false),
        ("its consent arrives", LISTED, vec![], Explained, consent(|_| {}), false),
        ("a consent contradicts it", LISTED, vec![], Confirmed, consent(|_| {}), true),
        ("an earlier request", LISTED, vec![], Explained, opt_out("earlier", [-5, 99]), true),
        ("its consent is undone", LISTED, vec![consent(|_| {})], Explained, removal("consent", true), true),
        ("a second request", OPTED_OUT, vec![opt_out("first", [-5, -5])], Explained, opt_out("second", [-9, 99]), true),
    ];
    for (name, verdict, mut changes, result, new_fact, is_reopened) in cases {
        let call = assess(verdict, &changes);
        changes.push(EventKind::Review(Box::new(Review {
            at_ms: 0,
            record: RecordId(2, 0),
            finding: call.finding_id(),
            result,
            call: Some(call.record),
            had_proposal: call.proposal.is_some(),
            reason: String::new(),
            reference: String::new(),
            author: String::new(),
        })));
        assert_eq!(assess(verdict, &changes).review_result(), Some(result), "{name}");
        changes.push(new_fact);
        assert_eq!(assess(verdict, &changes).review_result().is_none(), is_reopened, "{name}");
    }
}

#[test]
fn a_consent_between_a_listed_scrub_and_the_call_proposes_a_review() {
    for (scrub_age_ms, is_proposed) in [(2 * DAY_MS, true), (1_000, false)] {
        let stored = StoredCheck { result: CheckResult::Listed, ..Default::default() };
        let call = assessed_calls([
            (0, consent(|it| it.entered_ms = CALLED_MS - DAY_MS)),
            (CALLED_MS - scrub_age_ms, EventKind::Check(CheckEvent { stored, ..Default::default() })),
            call(CALLED_MS, "c", StoredVerdict::Clear),
        ])
        .remove(0);
        assert_eq!((call.proposal.is_some(), call.result.is_violation()), (is_proposed, true));
    }
}

#[test]
fn the_same_call_in_a_later_log_keeps_its_finding() {
    let first = call(CALLED_MS, "c", LISTED);
    let later = call(CALLED_MS, "c", StoredVerdict::Undetermined(UndeterminedCause::ListDeleted));
    let [once, twice] = [vec![first.clone()], vec![first, later]].map(|events| assessed_calls(events).remove(0));
    assert_eq!((once.finding_id(), twice.other_reports.len()), (twice.finding_id(), 1));
}
