//! Which reported calls are violations.

use dnc_clock::{time, today};
use dnc_cluster::testing::listed;
use dnc_core::audit::{Actor, Policy};
use dnc_core::catalog::{Change, Decision};
use dnc_core::command::{Addition, ShardCommand};
use dnc_core::ids::{RequestId, ShardId};
use dnc_core::suppression::{Origin, Suppression};
use dnc_core::tenant::SettingsPatch;
use dnc_core::verdict::{Cause, Verdict};
use dnc_proof::facts::Outcome;

use super::*;

/// Noon UTC, yesterday.
fn called_ms() -> u64 {
    words::midnight(today()) - DAY_MS / 2
}

/// A cluster that has had its federal list since before the calls.
pub async fn with_history() -> Desk {
    let desk = Desk::open().await;
    let (fake, start_ms) = (&desk.fake, called_ms() - DAY_MS);
    let registry = fake.known().catalog.registry_named("federal").expect("created").id;
    let Decision::Version { id: version, .. } =
        fake.change(Change::BeginVersion { registry, load: 1, now_ms: start_ms })
    else {
        panic!("not started");
    };
    fake.change(Change::SealVersion { registry, version, content: content(start_ms) });
    fake.change(Change::Activate { registry, version, from: None, now_ms: start_ms });
    fake.change(Change::ObserveClock { now_ms: start_ms, confirm: false });
    for now_ms in [called_ms(), called_ms() + DAY_MS * 3 / 4, now_ms()] {
        fake.change(Change::ObserveClock { now_ms, confirm: false });
    }
    desk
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
    desk.compliance().report_calls(DEFAULT_TENANT_ID, calls, LONG).await.expect("recorded");
    desk.report(words::day(called_ms())..=words::day(called_ms())).await
}

fn states(report: &v1::AuditReport) -> Vec<&str> {
    report.safe_harbor.iter().map(|requirement| &*requirement.state).collect()
}

fn violations(report: &v1::AuditReport) -> Vec<(&str, &str)> {
    report.first_violations.iter().map(|one| (&*one.phone_number, &*one.kind)).collect()
}

#[tokio::test]
async fn an_opt_out_of_any_age_makes_a_call_a_violation_until_it_expires() {
    let desk = with_history().await;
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
    let desk = with_history().await;
    clear_until(&desk, ANN, Some(called_ms())).await;
    clear_until(&desk, BOB, Some(called_ms() + 1)).await;
    let report = report_of_calls(&desk, &[ANN, BOB]).await;
    assert_eq!(violations(&report), [(ANN, "stale")]);
    assert_eq!(states(&report)[0], "met", "the federal list is current");
}

#[tokio::test]
async fn a_list_without_an_age_limit_makes_no_call_stale() {
    let desk = with_history().await;
    let mut judgement = Judgement { valid_until_ms: None, ..listed("partner") };
    judgement.evidence[0].source.as_mut().expect("a list").list_date = words::day(called_ms() - 60 * DAY_MS);
    (judgement.verdict, judgement.reasons) = (dnc_core::verdict::Verdict::Clear, vec![]);
    check_at(&desk.audit, DEFAULT_TENANT_ID, called_ms(), &[ANN], judgement).await;
    let report = report_of_calls(&desk, &[ANN]).await;
    assert_eq!((report.calls, violations(&report)), (1, vec![]));
}

#[tokio::test]
async fn a_call_whose_check_has_expired_is_neither_a_violation_nor_met_even_under_a_later_hold() {
    let desk = with_history().await;
    let set = |audit: Policy| {
        let patch = SettingsPatch { audit: Some(audit), ..SettingsPatch::new(DEFAULT_TENANT_ID, None) };
        desk.fake.change(Change::PatchTenant(patch.into()));
    };
    check_at(&desk.audit, DEFAULT_TENANT_ID, called_ms() - 20 * DAY_MS, &[ANN], clear("federal")).await;
    clear_until(&desk, BOB, None).await;
    assert_eq!(report_of_calls(&desk, &[ANN, BOB]).await.undetermined, 0);
    set(Policy { keep_checks: 10, ..Policy::default() });
    desk.audit.archiver().expect("an archiver").expire(now_ms()).await.expect("expired");
    set(Policy { hold: Some("demand letter".into()), ..Policy::default() });
    let report = report_of_calls(&desk, &[ANN, BOB]).await;
    assert_eq!((report.calls, report.violations, &*report.safe_harbor[1].state), (2, 0, "no_evidence"));
    assert_eq!(report.undetermined_by_cause.into_iter().collect::<Vec<_>>(), [("checks_expired".into(), 1)]);
}

#[tokio::test]
async fn a_call_from_before_the_history_is_undetermined_with_or_without_a_check() {
    let desk = Desk::open().await;
    clear_until(&desk, ANN, None).await;
    let report = report_of_calls(&desk, &[ANN, BOB]).await;
    assert_eq!((report.violations, report.undetermined_by_cause["before_history"]), (0, 2));
    assert_eq!(states(&report)[..3], ["no_evidence"; 3]);
}

#[tokio::test]
async fn a_backdated_opt_out_is_a_dated_amendment_in_the_report_the_export_and_the_evidence() {
    let desk = with_history().await;
    clear_until(&desk, ANN, None).await;
    clear_until(&desk, BOB, None).await;
    assert_eq!(report_of_calls(&desk, &[ANN, BOB]).await.violations, 0);
    let by = Actor { at_ms: now_ms() + 1, ..Actor::default() };
    let added = Outcome::of(words::SUPPRESSED).with("scope", "tenant").with("added_at", time(called_ms() - DAY_MS));
    desk.audit.note(Some(DEFAULT_TENANT_ID), &by, Some(number(ANN)), &added);

    let report = report_of_calls(&desk, &[BOB]).await;
    assert_eq!((report.calls, report.amendments, violations(&report)), (2, 1, vec![(ANN, "opted_out")]));
    let (violation, day) = (&report.first_violations[0], words::day(called_ms()));
    assert_eq!((&*violation.verdict, &violation.amended_at), ("CLEAR", &time(by.at_ms)));
    let export = desk
        .compliance()
        .export_violations(DEFAULT_TENANT_ID, day..=day, crate::Selection::Violations)
        .await
        .expect("started");
    let csv = String::from_utf8(futures::TryStreamExt::try_concat(export.pieces).await.expect("whole")).expect("text");
    assert!(csv.lines().count() == 2 && csv.contains(&violation.amended_at), "{csv}");

    let evidence = desk.evidence(ANN).await.expect("evidence");
    assert_eq!((evidence.calls, evidence.violations), (1, 1));
    assert!(!evidence.html.contains(&BOB[2..]) && !evidence.proof.contains(&BOB[2..]));

    let erasure =
        v1::EraseAuditRequest { phone_number: ANN.into(), first_day: today().to_string(), ..Default::default() };
    assert_eq!(desk.audit.erase(DEFAULT_TENANT_ID, erasure).await.expect("erased").records, 1);
    assert_eq!(states(&desk.report(day..=day).await)[1..3], ["no_evidence"; 2], "without the opt-out's record");
}

#[tokio::test]
async fn the_federal_lists_age_counts_to_the_call_whatever_its_maximum_age_and_the_period() {
    for (age_days, expected) in [(31, ["met"; 4]), (32, ["not_met", "not_met", "met", "met"])] {
        let desk = with_history().await;
        let mut judgement = Judgement { valid_until_ms: Some(called_ms() + 50 * DAY_MS), ..clear("federal") };
        judgement.evidence[0].source.as_mut().expect("a list").list_date = words::day(called_ms() - age_days * DAY_MS);
        check_at(&desk.audit, DEFAULT_TENANT_ID, called_ms() - 20 * DAY_MS, &[ANN], judgement).await;
        assert_eq!(states(&report_of_calls(&desk, &[ANN]).await), expected);
        assert_eq!(states(&desk.report(words::day(called_ms() - 25 * DAY_MS)..=today()).await), expected);
    }
}

#[tokio::test]
async fn a_report_and_evidence_say_that_recording_was_off_in_their_range() {
    let desk = with_history().await;
    let is_named = |report: v1::AuditReport| report.omissions.iter().any(|it| it.contains("recording was off"));
    assert!(!is_named(desk.report(today()..=today()).await));
    let audit = Some(Policy { recording: dnc_core::audit::Recording::Off, ..Policy::default() });
    let patch = SettingsPatch { audit, ..SettingsPatch::new(DEFAULT_TENANT_ID, None) };
    desk.fake.change(Change::PatchTenant(patch.into()));
    assert!(is_named(desk.report(today()..=today()).await));
    assert!(!is_named(report_of_calls(&desk, &[ANN]).await), "it was on until after yesterday");
    let omissions = desk.evidence(ANN).await.expect("evidence").omissions;
    assert!(omissions.iter().any(|it| it.contains("recording was off")), "{omissions:?}");
}

#[tokio::test]
async fn a_call_is_not_clear_if_its_number_opted_out_while_the_clock_was_ahead() {
    let desk = with_history().await;
    clear_until(&desk, ANN, None).await;
    let (added_ms, catalog) = (now_ms() + 2_200 * DAY_MS, &desk.fake.known().catalog);
    let suppression = Suppression {
        id: RequestId(1),
        tenant: DEFAULT_TENANT_ID,
        scope: dnc_core::suppression::Scope::Tenant,
        origin: Origin::Consumer,
        added_ms,
        requested_ms: None,
        expires_ms: None,
        verified_ms: added_ms,
        details: Vec::new(),
    };
    let registry = catalog.registry_named("internal").expect("created").id;
    let shard = ShardId(number(ANN).block().shard(catalog.shard_map.shards()));
    let command = ShardCommand::Suppress(Addition { number: number(ANN), registry, suppression });
    desk.fake.shared().write(shard, &command, Instant::now() + LONG).await.expect("written");
    let report = report_of_calls(&desk, &[ANN]).await;
    assert_eq!(report.undetermined_by_cause.get("wrong_clock"), Some(&1), "{report:?}");
    assert_eq!(states(&report)[..3], ["no_evidence"; 3]);
}

#[tokio::test]
async fn evidence_says_when_its_proofs_have_a_number_that_the_page_withholds() {
    let desk = with_history().await;
    for (phone_number, transferred_to) in [(ANN, BOB), (BOB, "")] {
        let (phone_number, called_at) = (phone_number.into(), time(called_ms()));
        let call =
            v1::MadeCall { phone_number, called_at, transferred_to: transferred_to.into(), ..Default::default() };
        let calls = v1::ReportCallsRequest { calls: vec![call] };
        desk.compliance().report_calls(DEFAULT_TENANT_ID, calls, LONG).await.expect("recorded");
    }
    let evidence = desk.evidence(ANN).await.expect("evidence");
    assert!(evidence.proof_has_other_numbers && !evidence.html.contains(&BOB[2..]));
    assert!(!desk.evidence(BOB).await.expect("evidence").proof_has_other_numbers);
}

#[tokio::test]
async fn a_report_counts_records_and_names_the_calls_without_a_fitting_check() {
    let desk = violations::with_history().await;
    let (called, third, fourth) = (words::midnight(today()) - DAY_MS, "+12015550102", "+12015550103");
    let unknown = Judgement { verdict: Verdict::Unknown(Cause::Stale), ..clear("federal") };
    for (at_ms, number, judgement) in [
        (called - DAY_MS, ANN, Judgement { evidence: vec![], ..clear("federal") }),
        (called, BOB, listed("federal")),
        (called, third, unknown),
    ] {
        check_at(&desk.audit, DEFAULT_TENANT_ID, at_ms, &[number], judgement).await;
    }
    let call = |number: &str| v1::MadeCall {
        phone_number: number.into(),
        called_at: time(called + 9_000),
        ..v1::MadeCall::default()
    };
    for _ in 0..2 {
        let calls = v1::ReportCallsRequest { calls: [ANN, BOB, third, fourth].map(call).into() };
        desk.compliance().report_calls(DEFAULT_TENANT_ID, calls, LONG).await.expect("recorded");
    }
    let day = words::day(called).to_string();
    let period = Some(v1::Period { start_date: day.clone(), end_date: day, days: 1 });
    let counted = v1::ComplianceReport { period, total_checks: 2, ..v1::ComplianceReport::default() };
    let report = desk.compliance().report(DEFAULT_TENANT_ID, &counted, LONG).await.expect("it has the archive");
    assert_eq!((report.complete, report.checks, report.listed, report.calls), (true, 2, 1, 4), "{report:?}");
    let named: Vec<_> = report.first_violations.iter().map(|one| (&*one.phone_number, &*one.kind)).collect();
    assert_eq!(named, [(BOB, "listed"), (third, "unknown"), (fourth, "unchecked")]);
    let states: Vec<_> = report.safe_harbor.iter().map(|one| one.state.as_str()).collect();
    assert_eq!(states, ["met", "not_met", "met", "met"]);
    desk.prove(&report.first_violations[0].check_record).await.expect("proven");

    let early = v1::ReportCallsRequest {
        calls: vec![call(ANN), v1::MadeCall { called_at: time(now_ms() + DAY_MS), ..call(BOB) }],
    };
    let refused = desk.compliance().report_calls(DEFAULT_TENANT_ID, early, LONG).await.expect_err("refused");
    assert_eq!(refused.to_string(), "calls: call 1: called_at: must not be in the future");
    assert_eq!(dnc_diagnostic::Diagnose::reason(&refused).code, "date_in_future");
}
