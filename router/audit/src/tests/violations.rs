//! Which reported calls are violations.

use dnc_clock::{time, today};
use dnc_cluster::testing::listed;
use dnc_core::audit::{Actor, Policy};
use dnc_core::catalog::Change;
use dnc_core::tenant::SettingsPatch;
use dnc_proof::facts::Outcome;

use super::*;

/// Noon UTC, yesterday.
fn called_ms() -> u64 {
    words::midnight(today()) - DAY_MS / 2
}

/// Records a CLEAR check 1 hour before the call.
async fn clear_until(desk: &Desk, phone_number: &str, valid_until_ms: Option<u64>) {
    let judgement = Judgement { evidence: vec![], valid_until_ms, ..clear("federal") };
    check_at(&desk.audit, DEFAULT_TENANT_ID, called_ms() - 3_600_000, &[phone_number], judgement).await;
}

/// Reports a call to each number, and returns the report of that day.
async fn report_of_calls(desk: &Desk, numbers: &[&str]) -> v1::AuditReport {
    let call = |number: &&str| v1::MadeCall {
        phone_number: (*number).into(),
        called_at: time(called_ms()),
        ..v1::MadeCall::default()
    };
    let calls = v1::ReportCallsRequest { calls: numbers.iter().map(call).collect() };
    desk.audit.report_calls(DEFAULT_TENANT_ID, calls, LONG).await.expect("recorded");
    let day = words::day(called_ms()).to_string();
    let period = Some(v1::Period { start_date: day.clone(), end_date: day, days: 1 });
    let counted = v1::ComplianceReport { period, ..v1::ComplianceReport::default() };
    desk.audit.report(DEFAULT_TENANT_ID, &counted, LONG).await.expect("it has the archive")
}

fn violations(report: &v1::AuditReport) -> Vec<(&str, &str)> {
    report.first_violations.iter().map(|one| (&*one.phone_number, &*one.kind)).collect()
}

#[tokio::test]
async fn an_opt_out_of_any_age_makes_a_call_a_violation_until_it_expires() {
    let desk = Desk::open().await;
    let by = Actor { at_ms: called_ms() - 400 * DAY_MS, ..Actor::default() };
    for (phone_number, expires_at) in [(ANN, String::new()), (BOB, time(called_ms() - DAY_MS))] {
        let added = Outcome::of(words::SUPPRESSED).with("scope", "tenant").with("expires_at", expires_at);
        desk.audit.note(Some(DEFAULT_TENANT_ID), &by, Some(number(phone_number)), &added);
        clear_until(&desk, phone_number, None).await;
    }
    let report = report_of_calls(&desk, &[ANN, BOB]).await;
    assert_eq!(violations(&report), [(ANN, "opted_out")], "{report:?}");
    assert_eq!(report.safe_harbor[2].state, "not_met");
}

#[tokio::test]
async fn a_check_expires_at_the_time_in_its_record() {
    let desk = Desk::open().await;
    clear_until(&desk, ANN, Some(called_ms())).await;
    clear_until(&desk, BOB, Some(called_ms() + 1)).await;
    assert_eq!(violations(&report_of_calls(&desk, &[ANN, BOB]).await), [(ANN, "stale")]);
}

#[tokio::test]
async fn a_list_without_an_age_limit_makes_no_call_stale() {
    let desk = Desk::open().await;
    let mut judgement = Judgement { valid_until_ms: None, ..listed("partner") };
    judgement.evidence[0].source.as_mut().expect("a list").list_date = words::day(called_ms() - 60 * DAY_MS);
    (judgement.verdict, judgement.reasons) = (dnc_core::verdict::Verdict::Clear, vec![]);
    check_at(&desk.audit, DEFAULT_TENANT_ID, called_ms(), &[ANN], judgement).await;
    let report = report_of_calls(&desk, &[ANN]).await;
    assert_eq!((report.calls, violations(&report)), (1, vec![]));
}

#[tokio::test]
async fn a_call_whose_check_has_expired_is_neither_a_violation_nor_met_even_under_a_later_hold() {
    let desk = Desk::open().await;
    let set = |audit: Policy| {
        let patch = SettingsPatch { audit: Some(audit), ..SettingsPatch::new(DEFAULT_TENANT_ID, None) };
        desk.fake.change(Change::PatchTenant(patch.into()));
    };
    check_at(&desk.audit, DEFAULT_TENANT_ID, called_ms() - 20 * DAY_MS, &[ANN], clear("federal")).await;
    clear_until(&desk, BOB, None).await;
    desk.archive().await;
    set(Policy { keep_checks: 10, ..Policy::default() });
    desk.audit.archiver().expect("an archiver").expire(today()).await.expect("expired");
    set(Policy { hold: Some("demand letter".into()), ..Policy::default() });
    let report = report_of_calls(&desk, &[ANN, BOB]).await;
    assert_eq!((report.calls, report.violations, &*report.safe_harbor[1].state), (1, 0, "no_evidence"));
    assert!(report.note.starts_with("1 reported calls cannot be determined"), "{}", report.note);
}
