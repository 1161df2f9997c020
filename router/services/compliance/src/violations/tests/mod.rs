mod identity;
mod reviews;
mod scrubs;

use dnc_audit::convert::policy::*;
use dnc_proof::facts::RecordOutcome;

use super::ViolationKind::{Listed, Stale, Unchecked, Unknown};
use super::events::{CallEvent, CheckEvent, EventKind, ReportEvent, StoredCallRef};
use super::facts::{ScopeHash, StatedFacts};
use super::stored::{Case, CheckResult, StoredCall, StoredCheck, StoredVerdict};
use super::*;

const CALLED_MS: u64 = 40 * DAY_MS;
/// An import that was withdrawn.
const WITHDRAWN: RequestId = RequestId(1);
const CLEAR: CheckResult = CheckResult::Clear(None);

fn brand(name: &str) -> StatedFacts {
    StatedFacts { names: ScopeHash::new(name, ""), ..Default::default() }
}

fn call_with(call_id: &str, facts: StatedFacts, stored: StoredCall) -> EventKind {
    let stored = StoredCallRef::Own(stored.into());
    EventKind::Call(CallEvent {
        asks_to_stop: false,
        call_id: call_id.into(),
        facts,
        agent: Default::default(),
        line: 0,
        reported_ms: 0,
        stored,
    })
}

fn call(at_ms: u64, call_id: &str, verdict: StoredVerdict) -> (u64, EventKind) {
    (
        at_ms,
        call_with(
            call_id,
            brand("Acme"),
            StoredCall { cases: vec![Case { verdict, ..Default::default() }], ..Default::default() },
        ),
    )
}

fn assessed_calls(kinds: impl IntoIterator<Item = (u64, EventKind)>) -> Vec<AssessedCall> {
    let event = |(row, (at_ms, kind))| ReportEvent { number: 1, at_ms, record: RecordId(1, row), kind };
    let mut events = Vec::from_iter(kinds.into_iter().enumerate().map(event));
    events.sort();
    let (dictionary, mut corrections) = (Dictionary::default(), corrections::Corrections::default());
    let (record, author, reason) = Default::default();
    corrections
        .by_import
        .insert(WITHDRAWN, corrections::Correction { is_withdrawal: true, at_ms: 0, record, author, reason });
    let mut matcher = matcher::Matcher::new(&dictionary, &corrections, Vec::new());
    events.into_iter().for_each(|event| matcher.push(event));
    matcher.finish();
    matcher
        .drain_items()
        .filter_map(|assessed| if let ReportItem::Call(call) = assessed { Some(call) } else { None })
        .collect()
}

/// Returns the violation of the call `c` for the brand Acme. Each check is its offset from the call in milliseconds, its
/// call ID, its brand and its result.
fn violation(checks: &[(i64, &str, &str, CheckResult)]) -> Option<ViolationKind> {
    let checks = checks.iter().map(|&(offset_ms, id, name, result)| {
        let check = CheckEvent {
            call_id: TextHash::new(id),
            facts: brand(name),
            stored: StoredCheck { result, ..Default::default() },
        };
        (CALLED_MS.saturating_add_signed(offset_ms), EventKind::Check(check))
    });
    assessed_calls(checks.chain([call(CALLED_MS, "c", StoredVerdict::Clear)]))[0].result.violations.first()
}

/// Evaluates a call and its CLEAR check for a brand, with the details that release 0.3 stored.
fn legacy(call: &[(&str, &str)], minute: u64, check: &[(&str, &str)]) -> Assessment {
    let clear = RecordOutcome { verdict: "CLEAR".into(), ..Default::default() }.with("verdict_at_call", "CLEAR");
    let outcome = |details: &[(&str, &str)]| {
        details.iter().fold(clear.clone(), |outcome, (name, value)| outcome.with(name, value))
    };
    let check = CheckEvent {
        call_id: TextHash::new("c"),
        facts: brand("Acme"),
        stored: StoredCheck::from_outcome(&outcome(check), None),
    };
    let call = call_with("c", brand(""), StoredCall::from_outcome(&outcome(call), None));
    assessed_calls([(0, EventKind::Check(check)), (minute * 60_000, call)])[0].result
}

fn warnings(call: &[(&str, &str)], minute: u64, check: &[(&str, &str)]) -> Vec<&'static str> {
    legacy(call, minute, check).warnings().collect()
}

#[test]
fn nearest_matching_check_decides() {
    let (window, listed) = (-31 * 86_400_000, CheckResult::Listed);
    for (index, (checks, expected)) in [
        (vec![], Some(Unchecked)),
        (vec![(-5, "", CLEAR)], None),
        (vec![(window, "acme", CLEAR)], None),
        (vec![(window - 1, "", CLEAR)], Some(Unchecked)),
        (vec![(2_000, "", CLEAR)], None),
        (vec![(60_001, "", CLEAR)], Some(Unchecked)),
        (vec![(-5, "other", CLEAR)], Some(Unchecked)),
        (vec![(-5, "", listed), (-9, "", CLEAR)], Some(Listed)),
        (vec![(-9, "", listed), (-5, "", CLEAR), (9_000, "", listed)], None),
        (vec![(-5, "", listed), (900, "", CLEAR)], Some(Listed)),
        (vec![(-5, "", CheckResult::Unknown)], Some(Unknown)),
        (vec![(-5, "", CheckResult::Clear(Some(CALLED_MS)))], Some(Stale)),
    ]
    .into_iter()
    .enumerate()
    {
        let checks: Vec<_> =
            checks.into_iter().map(|(offset_ms, brand, result)| (offset_ms, "", brand, result)).collect();
        assert_eq!(violation(&checks), expected, "case {index}");
    }
}

#[test]
fn the_check_with_the_id_of_a_call_decides_unless_a_later_one_before_the_call_is_listed() {
    let listed = CheckResult::Listed;
    for (index, (checks, expected)) in [
        (vec![(-9_000, "c", CLEAR), (100, "", listed)], None),
        (vec![(-9_000, "c", listed), (100, "", CLEAR)], Some(Listed)),
        (vec![(-9_000, "c", listed), (-5, "d", CLEAR)], Some(Listed)),
        (vec![(-9_000, "c", CLEAR), (-5, "d", CheckResult::Unknown)], None),
        (vec![(-9_000, "c", CLEAR), (-5_000, "d", listed), (100, "", CLEAR)], Some(Listed)),
        (vec![(-9_000, "d", listed), (-5, "c", CLEAR)], None),
        (vec![(-9_000, "a scrub", CLEAR)], None),
        (vec![(100, "d", CLEAR)], Some(Unchecked)),
    ]
    .into_iter()
    .enumerate()
    {
        let checks: Vec<_> = checks.into_iter().map(|(offset_ms, id, result)| (offset_ms, id, "", result)).collect();
        assert_eq!(violation(&checks), expected, "case {index}");
    }
}

#[test]
fn call_reported_twice_counts_once_with_its_first_verdict() {
    let (unavailable, listed) = (StoredVerdict::Undetermined(UndeterminedCause::Unavailable), StoredVerdict::Listed(4));
    let results = assessed_calls([
        call(CALLED_MS, "c", unavailable),
        call(CALLED_MS + 750, "c", listed),
        call(CALLED_MS, "c", StoredVerdict::Clear),
        call(CALLED_MS, "d", StoredVerdict::Clear),
        call(CALLED_MS + 1_750, "c", StoredVerdict::Clear),
    ]);
    assert_eq!(results.iter().map(|assessed| assessed.record.1).collect::<Vec<_>>(), [1, 3, 4]);
}

#[test]
fn call_without_address_uses_hours_result_of_its_check_while_valid() {
    let check = [(HOURS, "met"), (HOURS_UNTIL, "1970-01-01T01:00:00Z"), (JURISDICTIONS, "US-CA")];
    let [outside, within] = ["broken", "met"].map(|result| [(HOURS, result), (JURISDICTIONS, "US-NJ")]);
    assert_eq!(warnings(&outside, 59, &check), [""; 0]);
    assert_eq!(warnings(&outside, 60, &check), ["outside_hours"]);
    assert_eq!(warnings(&within, 60, &check), ["possibly_outside_hours"]);
    assert_eq!(warnings(&[(HOURS, "broken"), (ADDRESS_PROVIDED, "true")], 59, &check), ["outside_hours"]);
    assert_eq!(
        warnings(&[(HOURS, "broken"), (JURISDICTIONS, "US-CA")], 59, &check),
        ["outside_hours"],
        "a closure was added after the check"
    );
}

#[test]
fn legacy_call_without_profile_needs_the_consent_that_its_check_needed() {
    let call = [(CONSENT, "doubtful"), (CONSENT_RECORDED, "express")];
    let needing = |level| [(CONSENT, "met"), (CONSENT_REQUIRED, level)];
    assert_eq!(warnings(&call, 0, &needing("express")), [""; 0]);
    assert_eq!(warnings(&call, 0, &needing("written")), ["possibly_no_consent"]);
    assert_eq!(warnings(&[(CONSENT, "broken"), (PROFILE_PROVIDED, "true")], 0, &needing("none")), ["no_consent"]);
}

#[test]
fn legacy_call_is_undetermined_if_its_check_contradicts_its_assumptions() {
    let manual = [(CONSENT, "met"), (CONSENT_MODE, "enforce"), (CALL_PROFILE, "manual")];
    let refused = [(CONSENT, "broken"), (CONSENT_REQUIRED, "written"), (CALL_PROFILE, "prerecorded")];
    assert_eq!(legacy(&manual, 120, &refused).conclusion(), Conclusion::Undetermined(UndeterminedCause::Technology));
    let listed = [("verdict_at_call", "LISTED")];
    assert_eq!(
        legacy(&listed, 1, &[("ground", "consent")]).conclusion(),
        Conclusion::Undetermined(UndeterminedCause::Brand)
    );
    assert_eq!(legacy(&listed, 1, &[]).conclusion(), Conclusion::Violation(Listed));
}

#[test]
fn a_second_report_does_not_turn_the_defaults_of_a_legacy_call_into_facts() {
    let manual = StatedFacts { profile: profiles::ProfileSet::with_values(["manual"]), ..Default::default() };
    let check = CheckEvent { stored: StoredCheck { result: CLEAR, ..Default::default() }, ..Default::default() };
    let reports = [(manual, true), (brand(""), false)].map(|(facts, is_legacy)| {
        (1, call_with("c", facts, StoredCall { cases: vec![Case::default()], is_legacy, ..Default::default() }))
    });
    assert_eq!(
        assessed_calls(reports.into_iter().chain([(0, EventKind::Check(check))]))[0].result.facts.stated,
        brand("")
    );
}

#[test]
fn check_just_after_the_start_leaves_a_call_undetermined() {
    let (late, unchecked) =
        (Conclusion::Undetermined(UndeterminedCause::CheckAfterStart), Conclusion::Violation(Unchecked));
    for (lag_ms, id, result, expected) in [
        (2_000, "c", CLEAR, Conclusion::Compliant),
        (2_001, "c", CLEAR, late),
        (2_001, "", CLEAR, late),
        (60_000, "c", CLEAR, late),
        (60_001, "c", CLEAR, unchecked),
        (5_000, "d", CLEAR, unchecked),
        (5_000, "c", CheckResult::Listed, unchecked),
    ] {
        let stored = StoredCheck { result, ..Default::default() };
        let check = EventKind::Check(CheckEvent { call_id: TextHash::new(id), stored, ..Default::default() });
        let found = assessed_calls([call(CALLED_MS, "c", StoredVerdict::Clear), (CALLED_MS + lag_ms, check)]);
        assert_eq!(found[0].result.conclusion(), expected, "{lag_ms} {id}");
    }
}

#[test]
fn replacing_a_log_after_its_lists_are_gone_keeps_the_results_of_unchanged_calls() {
    let report = |at_ms, name, verdict, import| {
        let cases = vec![Case { verdict, ..Default::default() }];
        (at_ms, call_with("c", brand(name), StoredCall { cases, import: Some(import), ..Default::default() }))
    };
    let (listed, gone) = (StoredVerdict::Listed(4), StoredVerdict::Undetermined(UndeterminedCause::BeforeHistory));
    for (shift_ms, name, expected) in [(0, "Acme", listed), (1_000, "Acme", gone), (0, "Other", gone)] {
        let found = assessed_calls([
            report(CALLED_MS, "Acme", listed, WITHDRAWN),
            report(CALLED_MS + shift_ms, name, gone, RequestId(2)),
        ]);
        assert_eq!(Vec::from_iter(found.iter().map(|call| call.result.verdict)), [expected]);
    }
}

#[test]
fn a_call_from_before_the_history_counts_as_clear_only_right_after_its_own_faultless_check() {
    let gone = StoredVerdict::Undetermined(UndeterminedCause::BeforeHistory);
    let faultless = StoredCheck { result: CLEAR, is_faultless: true, hours_change_at: u32::MAX, ..Default::default() };
    let manual = profiles::ProfileSet::with_values(["manual"]);
    let cases = [
        (60_000, "c", "Acme", faultless, true),
        (60_001, "c", "Acme", faultless, false),
        (1_000, "", "Acme", faultless, false),
        (1_000, "c", "", faultless, false),
        (1_000, "c", "Acme", StoredCheck { is_faultless: false, ..faultless }, false),
        (1_000, "c", "Acme", StoredCheck { hours_change_at: (CALLED_MS / 60_000) as u32, ..faultless }, false),
        (1_000, "c", "Acme", StoredCheck { result: CheckResult::Clear(Some(CALLED_MS)), ..faultless }, false),
        (1_000, "c", "Acme", StoredCheck { profile: manual, ..faultless }, false),
    ];
    for (index, (lead_ms, id, name, stored, is_clear)) in cases.into_iter().enumerate() {
        let check = EventKind::Check(CheckEvent { call_id: TextHash::new(id), facts: brand(name), stored });
        let found = assessed_calls([(CALLED_MS - lead_ms, check), call(CALLED_MS, "c", gone)]);
        assert_eq!(found[0].result.conclusion() == Conclusion::Compliant, is_clear, "case {index}");
    }
}
