//! Tests which reported calls are violations.
//!
//! A report's safe harbor requirements are, in order: federal list age, calls scrubbed, internal DNC list honored, and
//! records kept.

use dnc_clock::{format_rfc3339, today};
use dnc_cluster::testing::listed_evaluation;
use dnc_core::base::ids::{RequestId, ShardId};
use dnc_core::catalog::audit::{Actor, TenantAuditPolicy};
use dnc_core::catalog::tenant::SettingsPatch;
use dnc_core::catalog::{Change, Decision};
use dnc_core::optouts::suppression::{Origin, Suppression};
use dnc_core::shard::command::{Addition, ShardCommand};
use dnc_core::verdict::{Cause, Verdict};
use dnc_proof::facts::RecordOutcome;

use super::*;

/// Noon UTC, yesterday.
pub fn called_ms() -> u64 {
    convert::midnight_ms(today()) - DAY_MS / 2
}

/// A cluster that has had its federal list since before the calls.
pub async fn fixture_with_history() -> AuditFixture {
    let fixture = AuditFixture::open().await;
    let (fake, start_ms) = (&fixture.fake, called_ms() - DAY_MS);
    let registry = fake.snapshot().catalog.registry_named("federal").expect("created").id;
    let Decision::Version { id: version, .. } =
        fake.change(Change::BeginVersion { registry, import_id: 1, now_ms: start_ms })
    else {
        panic!("not started");
    };
    fake.change(Change::SealVersion { registry, version, content: list_content(start_ms) });
    fake.change(Change::Activate { registry, version, from: None, now_ms: start_ms });
    fake.change(Change::ObserveClock { now_ms: start_ms, confirm: false });
    for now_ms in [called_ms(), called_ms() + DAY_MS * 3 / 4, now_ms()] {
        fake.change(Change::ObserveClock { now_ms, confirm: false });
    }
    fixture
}

/// Records a CLEAR check 1 hour before the call.
pub async fn record_clear_check(fixture: &AuditFixture, phone_number: &str, valid_until_ms: Option<u64>) {
    let evaluation = Evaluation { evidence: vec![], valid_until_ms, ..clear_evaluation("federal") };
    record_checks_at(&fixture.audit, DEFAULT_TENANT_ID, called_ms() - 3_600_000, &[phone_number], evaluation).await;
}

/// Reports a call to each number, and returns the report of that day.
pub async fn report_calls(fixture: &AuditFixture, numbers: &[&str]) -> v1::AuditReport {
    let call = |number: &&str| v1::MadeCall {
        phone_number: (*number).into(),
        called_at: format_rfc3339(called_ms()),
        ..v1::MadeCall::default()
    };
    let calls = v1::ReportCallsRequest { calls: numbers.iter().map(call).collect() };
    fixture.compliance().report_calls(DEFAULT_TENANT_ID, calls, JOB_TIMEOUT).await.expect("recorded");
    fixture.report(dnc_clock::utc_date(called_ms())..=dnc_clock::utc_date(called_ms())).await
}

/// Adds an opt-out of `ANN` to its shard, without an audit record.
pub async fn store_opt_out(fixture: &AuditFixture, added_ms: u64, requested_ms: Option<u64>) {
    let catalog = &fixture.fake.snapshot().catalog;
    let suppression = Suppression {
        id: RequestId(1),
        tenant: DEFAULT_TENANT_ID,
        scope: dnc_core::optouts::suppression::Scope::Tenant,
        origin: Origin::Consumer,
        added_ms,
        requested_ms,
        expires_ms: None,
        verified_ms: added_ms,
        details: Vec::new(),
        import: None,
        repeats: None,
    };
    let registry = catalog.registry_named("internal").expect("created").id;
    let shard = ShardId(number(ANN).block().shard(catalog.shard_map.shards()));
    let command = ShardCommand::Suppress(Addition { number: number(ANN), registry, suppression });
    fixture.fake.shared().write(shard, &command, Instant::now() + JOB_TIMEOUT).await.expect("written");
}

pub fn safe_harbor_states(report: &v1::AuditReport) -> Vec<&str> {
    report.safe_harbor.iter().map(|requirement| &*requirement.state).collect()
}

pub fn violations(report: &v1::AuditReport) -> Vec<(&str, &str)> {
    report.first_violations.iter().map(|item| (&*item.phone_number, &*item.kind)).collect()
}

#[tokio::test]
async fn an_opt_out_of_any_age_makes_a_call_a_violation_until_it_expires() {
    let fixture = fixture_with_history().await;
    let actor = Actor { at_ms: called_ms() - 400 * DAY_MS, ..Actor::default() };
    for (phone_number, expires_at) in [(ANN, String::new()), (BOB, format_rfc3339(called_ms() - DAY_MS))] {
        let added = RecordOutcome::new(convert::OPT_OUT_ADDED).with("scope", "tenant").with("expires_at", expires_at);
        fixture.audit.record_action(Some(DEFAULT_TENANT_ID), &actor, Some(number(phone_number)), &added);
        record_clear_check(&fixture, phone_number, None).await;
    }
    let report = report_calls(&fixture, &[ANN, BOB]).await;
    assert_eq!(violations(&report), [(ANN, "opted_out")], "{report:?}");
    assert_eq!(report.safe_harbor[2].state, "not_met");
}

#[tokio::test]
async fn a_check_expires_at_the_time_in_its_record() {
    let fixture = fixture_with_history().await;
    record_clear_check(&fixture, ANN, Some(called_ms())).await;
    record_clear_check(&fixture, BOB, Some(called_ms() + 1)).await;
    let report = report_calls(&fixture, &[ANN, BOB]).await;
    assert_eq!(violations(&report), [(ANN, "stale")]);
    assert_eq!(safe_harbor_states(&report)[0], "met", "the federal list is current");
}

#[tokio::test]
async fn a_list_without_an_age_limit_makes_no_call_stale() {
    let fixture = fixture_with_history().await;
    let mut evaluation = Evaluation { valid_until_ms: None, ..listed_evaluation("partner") };
    evaluation.evidence[0].source.as_mut().expect("a list").list_date = dnc_clock::utc_date(called_ms() - 60 * DAY_MS);
    (evaluation.verdict, evaluation.reasons) = (dnc_core::verdict::Verdict::Clear, vec![]);
    record_checks_at(&fixture.audit, DEFAULT_TENANT_ID, called_ms(), &[ANN], evaluation).await;
    let report = report_calls(&fixture, &[ANN]).await;
    assert_eq!((report.calls, violations(&report)), (1, vec![]));
}

#[tokio::test]
async fn call_with_check_past_retention_is_undetermined_despite_later_hold() {
    let fixture = fixture_with_history().await;
    let set_policy = |audit: TenantAuditPolicy| {
        let patch = SettingsPatch { audit: Some(audit), ..SettingsPatch::new(DEFAULT_TENANT_ID, None) };
        fixture.fake.change(Change::PatchTenant(patch.into()));
    };
    record_checks_at(&fixture.audit, DEFAULT_TENANT_ID, called_ms() - 20 * DAY_MS, &[ANN], clear_evaluation("federal"))
        .await;
    record_clear_check(&fixture, BOB, None).await;
    assert_eq!(report_calls(&fixture, &[ANN, BOB]).await.undetermined, 0);
    set_policy(TenantAuditPolicy { keep_checks: 10, ..TenantAuditPolicy::default() });
    fixture.audit.archiver().expect("an archiver").expire(now_ms()).await.expect("expired");
    set_policy(TenantAuditPolicy { hold: Some("demand letter".into()), ..TenantAuditPolicy::default() });
    let report = report_calls(&fixture, &[ANN, BOB]).await;
    assert_eq!((report.calls, report.violations, &*report.safe_harbor[1].state), (2, 0, "no_evidence"));
    assert_eq!(report.undetermined_by_cause.into_iter().collect::<Vec<_>>(), [("checks_expired".into(), 1)]);
}

#[tokio::test]
async fn a_call_from_before_the_history_is_undetermined_with_or_without_a_check() {
    let fixture = AuditFixture::open().await;
    record_clear_check(&fixture, ANN, None).await;
    let report = report_calls(&fixture, &[ANN, BOB]).await;
    assert_eq!((report.violations, report.undetermined_by_cause["before_history"]), (0, 2));
    assert_eq!(safe_harbor_states(&report)[..3], ["no_evidence"; 3]);
}

#[tokio::test]
async fn a_backdated_opt_out_is_a_dated_amendment_in_the_report_the_export_and_the_evidence() {
    let fixture = fixture_with_history().await;
    record_clear_check(&fixture, ANN, None).await;
    record_clear_check(&fixture, BOB, None).await;
    assert_eq!(report_calls(&fixture, &[ANN, BOB]).await.violations, 0);
    let actor = Actor { at_ms: now_ms() + 1, ..Actor::default() };
    let added = RecordOutcome::new(convert::OPT_OUT_ADDED)
        .with("scope", "tenant")
        .with("added_at", format_rfc3339(called_ms() - DAY_MS));
    fixture.audit.record_action(Some(DEFAULT_TENANT_ID), &actor, Some(number(ANN)), &added);

    let report = report_calls(&fixture, &[BOB]).await;
    assert_eq!((report.calls, report.amendments, violations(&report)), (2, 1, vec![(ANN, "opted_out")]));
    let (violation, day) = (&report.first_violations[0], dnc_clock::utc_date(called_ms()));
    assert_eq!((&*violation.verdict, &violation.amended_at), ("CLEAR", &format_rfc3339(actor.at_ms)));
    let export = fixture
        .compliance()
        .export_violations(DEFAULT_TENANT_ID, Calendar::utc(day..=day), false, crate::Selection::Violations)
        .await
        .expect("started");
    let csv =
        String::from_utf8(futures::TryStreamExt::try_concat(export.chunks).await.expect("the export should complete"))
            .expect("text");
    assert!(csv.lines().count() == 2 && csv.contains(&violation.amended_at), "{csv}");

    let evidence = fixture.evidence(ANN).await.expect("evidence");
    assert_eq!((evidence.calls, evidence.violations), (1, 1));
    assert!(!evidence.html.contains(&BOB[2..]) && !evidence.proof.contains(&BOB[2..]));

    let erasure =
        v1::EraseAuditRequest { phone_number: ANN.into(), first_day: today().to_string(), ..Default::default() };
    assert_eq!(fixture.audit.erase(DEFAULT_TENANT_ID, erasure).await.expect("erased").records, 1);
    assert_eq!(
        safe_harbor_states(&fixture.report(day..=day).await)[1..3],
        ["no_evidence"; 2],
        "without the opt-out's record"
    );
}

#[tokio::test]
async fn federal_list_age_is_measured_at_the_call_regardless_of_max_age_and_period() {
    for (age_days, expected) in [(31, ["met"; 4]), (32, ["not_met", "not_met", "met", "met"])] {
        let fixture = fixture_with_history().await;
        let mut evaluation =
            Evaluation { valid_until_ms: Some(called_ms() + 50 * DAY_MS), ..clear_evaluation("federal") };
        evaluation.evidence[0].source.as_mut().expect("a list").list_date =
            dnc_clock::utc_date(called_ms() - age_days * DAY_MS);
        record_checks_at(&fixture.audit, DEFAULT_TENANT_ID, called_ms() - 20 * DAY_MS, &[ANN], evaluation).await;
        assert_eq!(safe_harbor_states(&report_calls(&fixture, &[ANN]).await), expected);
        assert_eq!(
            safe_harbor_states(&fixture.report(dnc_clock::utc_date(called_ms() - 25 * DAY_MS)..=today()).await),
            expected
        );
    }
}

#[tokio::test]
async fn report_and_evidence_warn_if_recording_was_off() {
    let fixture = fixture_with_history().await;
    let has_warning =
        |report: v1::AuditReport| report.omissions.iter().any(|omission| omission.contains("recording was off"));
    assert!(!has_warning(fixture.report(today()..=today()).await));
    let audit = Some(TenantAuditPolicy {
        recording: dnc_core::catalog::audit::RecordingMode::Off,
        ..TenantAuditPolicy::default()
    });
    let patch = SettingsPatch { audit, ..SettingsPatch::new(DEFAULT_TENANT_ID, None) };
    fixture.fake.change(Change::PatchTenant(patch.into()));
    assert!(has_warning(fixture.report(today()..=today()).await));
    assert!(!has_warning(report_calls(&fixture, &[ANN]).await), "recording was still on yesterday");
    let omissions = fixture.evidence(ANN).await.expect("evidence").omissions;
    assert!(omissions.iter().any(|omission| omission.contains("recording was off")), "{omissions:?}");
}

#[tokio::test]
async fn a_call_is_not_clear_if_its_number_opted_out_while_the_clock_was_ahead() {
    let fixture = fixture_with_history().await;
    record_clear_check(&fixture, ANN, None).await;
    store_opt_out(&fixture, now_ms() + 2_200 * DAY_MS, None).await;
    let report = report_calls(&fixture, &[ANN]).await;
    assert_eq!(report.undetermined_by_cause.get("wrong_clock"), Some(&1), "{report:?}");
    assert_eq!(safe_harbor_states(&report)[..3], ["no_evidence"; 3]);
}

#[tokio::test]
async fn evidence_flags_proofs_that_contain_redacted_numbers() {
    let fixture = fixture_with_history().await;
    for (phone_number, transferred_to) in [(ANN, BOB), (BOB, "")] {
        let (phone_number, called_at) = (phone_number.into(), format_rfc3339(called_ms()));
        let call =
            v1::MadeCall { phone_number, called_at, transferred_to: transferred_to.into(), ..Default::default() };
        let calls = v1::ReportCallsRequest { calls: vec![call] };
        fixture.compliance().report_calls(DEFAULT_TENANT_ID, calls, JOB_TIMEOUT).await.expect("recorded");
    }
    let evidence = fixture.evidence(ANN).await.expect("evidence");
    assert!(evidence.proof_has_other_numbers && !evidence.html.contains(&BOB[2..]));
    assert!(!fixture.evidence(BOB).await.expect("evidence").proof_has_other_numbers);
}

#[tokio::test]
async fn report_counts_records_and_lists_calls_without_a_clear_check() {
    let fixture = violations::fixture_with_history().await;
    let (day_start_ms, third, fourth) = (convert::midnight_ms(today()) - DAY_MS, "+12015550102", "+12015550103");
    let unknown = Evaluation { verdict: Verdict::Unknown(Cause::Stale), ..clear_evaluation("federal") };
    for (at_ms, number, evaluation) in [
        (day_start_ms - DAY_MS, ANN, Evaluation { evidence: vec![], ..clear_evaluation("federal") }),
        (day_start_ms, BOB, listed_evaluation("federal")),
        (day_start_ms, third, unknown),
    ] {
        record_checks_at(&fixture.audit, DEFAULT_TENANT_ID, at_ms, &[number], evaluation).await;
    }
    let call = |number: &str| v1::MadeCall {
        phone_number: number.into(),
        called_at: format_rfc3339(day_start_ms + 9_000),
        ..v1::MadeCall::default()
    };
    for _ in 0..2 {
        let calls = v1::ReportCallsRequest { calls: [ANN, BOB, third, fourth].map(call).into() };
        fixture.compliance().report_calls(DEFAULT_TENANT_ID, calls, JOB_TIMEOUT).await.expect("recorded");
    }
    let day = dnc_clock::utc_date(day_start_ms);
    let base = v1::ComplianceReport { total_checks: 2, ..v1::ComplianceReport::default() };
    let report = fixture
        .compliance()
        .report(DEFAULT_TENANT_ID, (&base, &Calendar::utc(day..=day)), false, JOB_TIMEOUT)
        .await
        .expect("the router has an archive");
    assert_eq!((report.complete, report.checks, report.listed, report.calls), (true, 2, 1, 4), "{report:?}");
    let actual: Vec<_> = report.first_violations.iter().map(|item| (&*item.phone_number, &*item.kind)).collect();
    assert_eq!(actual, [(BOB, "listed"), (third, "unknown"), (fourth, "unchecked")]);
    let states: Vec<_> = report.safe_harbor.iter().map(|item| item.state.as_str()).collect();
    assert_eq!(states, ["met", "not_met", "met", "met"]);
    fixture.prove(&report.first_violations[0].check_record).await.expect("proven");

    let future_calls = v1::ReportCallsRequest {
        calls: vec![call(ANN), v1::MadeCall { called_at: format_rfc3339(now_ms() + DAY_MS), ..call(BOB) }],
    };
    let error = fixture
        .compliance()
        .report_calls(DEFAULT_TENANT_ID, future_calls, JOB_TIMEOUT)
        .await
        .expect_err("a future call should be rejected");
    assert_eq!(error.to_string(), "calls: call 1: called_at: must not be in the future");
    assert_eq!(dnc_diagnostic::Diagnose::reason(&error).code, "date_in_future");
}

#[tokio::test]
async fn a_request_without_a_time_leaves_the_calls_of_its_day_undetermined() {
    let fixture = fixture_with_history().await;
    for (phone_number, days) in [(ANN, 1), (BOB, 45)] {
        record_clear_check(&fixture, phone_number, None).await;
        let (actor, requested_ms) =
            (Actor { at_ms: now_ms(), ..Actor::default() }, convert::midnight_ms(today()) - days * DAY_MS);
        let added = RecordOutcome::new(convert::OPT_OUT_ADDED)
            .with("requested_at", format_rfc3339(requested_ms))
            .with("added_at", format_rfc3339(actor.at_ms));
        fixture.audit.record_action(Some(DEFAULT_TENANT_ID), &actor, Some(number(phone_number)), &added);
    }
    let report = report_calls(&fixture, &[ANN]).await;
    assert_eq!((report.undetermined_by_cause["request_time"], safe_harbor_states(&report)[2]), (1, "no_evidence"));
    let opt_outs = fixture.report(today()..=today()).await.opt_outs.expect("counted");
    assert_eq!((opt_outs.honoured_within_ms, opt_outs.entered_late), (45 * DAY_MS, 1));
}

#[tokio::test]
async fn a_legal_hold_keeps_the_31_oldest_replaced_list_versions() {
    let fixture = fixture_with_history().await;
    let (fake, federal) =
        (&fixture.fake, || fixture.fake.snapshot().catalog.registry_named("federal").expect("created").clone());
    for (hold, loads, kept, undetermined) in [(Some("demand letter".into()), 2..40, 34, 0), (None, 40..41, 3, 1)] {
        let audit = Some(TenantAuditPolicy { hold, ..TenantAuditPolicy::default() });
        let change = Box::new(Change::PatchTenant(
            SettingsPatch { audit, ..SettingsPatch::new(DEFAULT_TENANT_ID, None) }.into(),
        ));
        fake.change(Change::Audited { actor: Actor { at_ms: now_ms(), ..Actor::default() }, change });
        for import_id in loads {
            let (registry, from, now_ms) = (federal().id, federal().active, now_ms());
            let Decision::Version { id: version, .. } =
                fake.change(Change::BeginVersion { registry, import_id, now_ms })
            else {
                panic!("not started")
            };
            fake.change(Change::SealVersion { registry, version, content: list_content(now_ms) });
            let change = Change::Activate { registry, version, from, now_ms }.into();
            fake.change(Change::Audited { actor: Actor { at_ms: now_ms, ..Actor::default() }, change });
        }
        let called = [ANN, BOB][undetermined];
        record_clear_check(&fixture, called, None).await;
        assert_eq!(
            (federal().retained_versions().len(), report_calls(&fixture, &[called]).await.undetermined),
            (kept, undetermined as u64)
        );
    }
}

#[tokio::test]
async fn an_opt_out_entered_while_the_log_was_closed_amends_an_earlier_call_on_every_page() {
    let fixture = fixture_with_history().await;
    for phone_number in [ANN, BOB] {
        record_clear_check(&fixture, phone_number, None).await;
    }
    assert_eq!(violations(&report_calls(&fixture, &[ANN, BOB]).await), []);
    store_opt_out(&fixture, now_ms(), Some(called_ms() - 60_000)).await;
    let coverage = Some(period::LogCoverage { start_ms: 0, created_ms: 0, unlogged: vec![[now_ms(), now_ms() + 1]] });
    let (service, day) = (ComplianceService { coverage, ..fixture.compliance() }, dnc_clock::utc_date(called_ms()));
    let report = ComplianceExt::report(&service, day..=day).await;
    assert_eq!((violations(&report), report.amendments), (vec![(ANN, "after_request")], 1));
    assert_eq!(report.first_violations[0].amendment_record, "");
    for (phone_number, result) in [(ANN, "violation"), (BOB, "clear")] {
        let evidence = ComplianceExt::evidence(&service, phone_number).await.expect("built");
        assert_eq!(Vec::from_iter(evidence.call_results.iter().map(|call| &call.result)), [result]);
        assert_eq!(evidence.html.contains("while the audit log was closed"), phone_number == ANN);
    }
}
