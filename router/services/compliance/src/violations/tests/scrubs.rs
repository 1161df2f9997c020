//! Which calls a recorded check covers.

use dnc_clock::utc_date;

use super::*;
use crate::violations::stored::ListDay;

const FEDERAL: StoredVerdict = StoredVerdict::Listed(1 << 5);
const STATE: StoredVerdict = StoredVerdict::Listed(1 << 4);

fn list(age_days: u64) -> Option<ListDay> {
    Some(ListDay::new(utc_date(CALLED_MS - age_days * DAY_MS)))
}

fn check(at_ms: u64, call_id: &str, facts: StatedFacts, stored: StoredCheck) -> (u64, EventKind) {
    (at_ms, EventKind::Check(CheckEvent { call_id: TextHash::new(call_id), facts, stored }))
}

#[test]
fn a_scrub_covers_a_number_that_joined_the_registry_only_within_its_limits() {
    let valid =
        StoredCheck { result: CheckResult::Clear(Some(CALLED_MS + 1)), federal_list: list(2), ..Default::default() };
    let refused = StoredCheck { result: CheckResult::Listed, ..valid };
    let cases = [
        ("joined after the scrub", FEDERAL, "Acme", valid, None, "", true),
        ("a state's list", STATE, "Acme", valid, None, "", false),
        ("another brand", FEDERAL, "Other", valid, None, "", false),
        ("another state", FEDERAL, "Acme", valid, None, "US-TX", false),
        (
            "expired",
            FEDERAL,
            "Acme",
            StoredCheck { result: CheckResult::Clear(Some(CALLED_MS)), ..valid },
            None,
            "",
            false,
        ),
        ("an old list", FEDERAL, "Acme", StoredCheck { federal_list: list(32), ..valid }, None, "", false),
        ("no federal list", FEDERAL, "Acme", StoredCheck { federal_list: None, ..valid }, None, "", false),
        ("its exemption ended", FEDERAL, "Acme", StoredCheck { overrides_listing: true, ..valid }, None, "", false),
        ("a later refusal", FEDERAL, "Acme", valid, Some(refused), "", false),
    ];
    for (name, verdict, scrubbed_for, scrub, later, state, is_covered) in cases {
        let cases = vec![Case { verdict, federal_list: list(0), ..Default::default() }];
        let stored =
            StoredCall { cases, has_address: !state.is_empty(), states: TextHash::new(state), ..Default::default() };
        let events = [
            check(CALLED_MS - 2 * DAY_MS, "", brand(scrubbed_for), scrub),
            (CALLED_MS, call_with("c", brand("Acme"), stored)),
        ];
        let later = later.map(|stored| check(CALLED_MS - DAY_MS, "", brand("Acme"), stored));
        let result = assessed_calls(events.into_iter().chain(later))[0].result;
        assert_eq!((result.is_covered_by_scrub, result.is_violation()), (is_covered, !is_covered), "{name}");
    }
}

#[test]
fn a_recheck_ends_the_cover_of_a_scrub_only_while_the_number_is_blocked() {
    let valid =
        StoredCheck { result: CheckResult::Clear(Some(CALLED_MS + 1)), federal_list: list(2), ..Default::default() };
    for (is_recheck, result, verdict, is_violation) in [
        (true, CheckResult::Listed, FEDERAL, true),
        (true, CheckResult::Listed, StoredVerdict::Clear, false),
        (true, CheckResult::Unknown, StoredVerdict::Clear, false),
        (false, CheckResult::Listed, StoredVerdict::Clear, true),
    ] {
        let cases = vec![Case { verdict, federal_list: list(0), ..Default::default() }];
        let events = [
            check(CALLED_MS - 2 * DAY_MS, "", brand(""), valid),
            check(CALLED_MS - DAY_MS, "", brand(""), StoredCheck { result, is_recheck, ..valid }),
            (CALLED_MS, call_with("c", brand(""), StoredCall { cases, ..Default::default() })),
        ];
        assert_eq!(assessed_calls(events)[0].result.is_violation(), is_violation, "{is_recheck} {}", verdict.as_str());
    }
}

#[test]
fn a_call_without_seconds_follows_the_gates_decision_in_its_minute() {
    for (is_before_dialing, check_id, call_ids, lawful) in [
        (true, "c", &["c"][..], 1),
        (true, "", &[""], 1),
        (false, "c", &["c"], 0),
        (true, "d", &["c"], 0),
        (true, "", &["a", "b"], 0),
    ] {
        let stored = StoredCall { cases: vec![Case::default()], lacks_seconds: true, ..Default::default() };
        let calls = call_ids.iter().map(|id| (CALLED_MS, call_with(id, brand(""), stored.clone())));
        let gate = StoredCheck { result: CLEAR, is_before_dialing, ..Default::default() };
        let found = assessed_calls(calls.chain([check(CALLED_MS + 30_000, check_id, brand(""), gate)]));
        assert_eq!(found.iter().filter(|call| !call.result.has_finding()).count(), lawful, "{check_id} {call_ids:?}");
    }
}

#[test]
fn after_a_restore_a_scrub_shows_the_lists_but_not_the_policies() {
    let valid = StoredCheck { result: CLEAR, federal_list: list(2), ..Default::default() };
    for (scrub, is_clear) in [(valid, true), (StoredCheck { overrides_listing: true, ..valid }, false)] {
        let gone = StoredVerdict::Undetermined(UndeterminedCause::BeforeHistory);
        let result =
            assessed_calls([check(CALLED_MS - DAY_MS, "", brand(""), scrub), call(CALLED_MS, "c", gone)])[0].result;
        assert_eq!(
            (result.verdict == StoredVerdict::Clear, result.opt_out),
            (is_clear, assessment::OptOutStatus::None)
        );
        assert_eq!(result.conclusion(), Conclusion::Undetermined(UndeterminedCause::BeforeHistory));
    }
}

#[test]
fn a_scrub_replaces_a_deleted_list_only_for_the_same_state() {
    for (scrubbed_for, is_lawful) in [("US-WI", true), ("US-IL", false), ("", false)] {
        let in_state = |state| StatedFacts { states: TextHash::new(state), ..Default::default() };
        let stored = StoredCall {
            cases: vec![Case {
                verdict: StoredVerdict::Undetermined(UndeterminedCause::ListDeleted),
                ..Default::default()
            }],
            assumed: [vec![Case::default()], Vec::new()],
            has_address: true,
            states: TextHash::new("US-WI"),
            ..Default::default()
        };
        let scrub =
            check(CALLED_MS - DAY_MS, "", in_state(scrubbed_for), StoredCheck { result: CLEAR, ..Default::default() });
        let found = assessed_calls([scrub, (CALLED_MS, call_with("c", in_state("US-WI"), stored))]);
        assert_eq!(found[0].result.conclusion() == Conclusion::Compliant, is_lawful, "{scrubbed_for}");
    }
}
