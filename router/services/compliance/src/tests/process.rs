//! Tests the process results of the safe harbor, with gaps, reviews and the company's time zone.

use dnc_clock::{HOUR_MS, timestamp_at, today, utc_date};
use dnc_proof::entry::{Gap, GapCause, LogEvent, whole_cluster};

use super::violations::{
    called_ms, fixture_with_history, record_clear_check, report_calls, safe_harbor_states, store_opt_out, violations,
};
use super::*;

fn results(report: &v1::AuditReport) -> Vec<&str> {
    report.safe_harbor.iter().map(|requirement| &*requirement.result).collect()
}

async fn report(fixture: &AuditFixture) -> v1::AuditReport {
    fixture.report(utc_date(called_ms())..=utc_date(called_ms())).await
}

async fn review(fixture: &AuditFixture, id: &str, result: &str) -> Result<v1::ReviewFindingsResponse, Error> {
    let (reason, reference, reviewed_by) = ("looked into".into(), "ticket 7".into(), "kim".into());
    let request = v1::ReviewFindingsRequest {
        finding_ids: vec![id.into()],
        result: result.into(),
        reason,
        reference,
        reviewed_by,
    };
    fixture.compliance().review(DEFAULT_TENANT_ID, request).await
}

async fn log_gap(fixture: &AuditFixture, cause: GapCause, run: &str, from_ms: u64) {
    let (from, until) = (timestamp_at(from_ms), Some(timestamp_at(from_ms + 1_000)));
    let gap = Gap { cause, router: String::new(), run: run.into(), from, until, records_before: 0, records: None };
    fixture.archive_pending().await;
    fixture.audit.archiver().expect("an archiver").append_events(vec![LogEvent::Gap(gap)]).await.expect("logged");
}

/// Reports this many scrubbed calls, and one to `ANN` without a check.
async fn calls_with_one_error(fixture: &AuditFixture, scrubbed: u32) -> v1::AuditReport {
    let numbers = Vec::from_iter((0..scrubbed).map(|line| format!("+1201555{}", 2_000 + line)));
    for number in &numbers {
        record_clear_check(fixture, number, None).await;
    }
    report_calls(fixture, &Vec::from_iter(numbers.iter().map(String::as_str).chain([ANN]))).await
}

#[tokio::test]
async fn an_isolated_error_is_an_exception_but_a_habit_fails_the_process() {
    for (scrubbed, result) in [(9, "met, with 1 exception"), (8, "NOT MET")] {
        let report = calls_with_one_error(&fixture_with_history().await, scrubbed).await;
        assert_eq!(results(&report), ["met", result, "met", "met"]);
        assert_eq!(safe_harbor_states(&report), ["met", "not_met", "met", "met"]);
    }
}

#[tokio::test]
async fn a_review_changes_no_count_and_needs_the_finding_as_it_is() {
    let fixture = fixture_with_history().await;
    let id = calls_with_one_error(&fixture, 1).await.first_violations.remove(0).finding_id;
    let other = format!("{}-{:016x}", &id[..8], 7);
    assert!(matches!(review(&fixture, &other, "explained").await, Err(Error::FindingChanged(_))));
    for (result, expected) in [("explained", "met, with 1 reviewed exception"), ("confirmed", "NOT MET")] {
        review(&fixture, &id, result).await.expect("reviewed");
        let report = report(&fixture).await;
        assert_eq!((results(&report)[1], safe_harbor_states(&report)[1], report.violations), (expected, "not_met", 1));
        assert_eq!(Vec::from_iter(report.reviews.iter().map(|review| &*review.result)), [result]);
        let evidence = fixture.evidence(ANN).await.expect("built");
        assert_eq!((&*evidence.call_results[0].result, &*evidence.call_results[0].review), ("violation", result));
    }
}

#[tokio::test]
async fn a_crash_is_an_exception_unless_a_call_lacks_its_check() {
    let fixture = fixture_with_history().await;
    record_clear_check(&fixture, ANN, None).await;
    log_gap(&fixture, GapCause::Silent, "run", called_ms() - HOUR_MS / 2).await;
    let report = report_calls(&fixture, &[ANN]).await;
    assert_eq!(results(&report), ["met", "met", "met", "met, with 1 exception"]);
    assert_eq!(safe_harbor_states(&report)[3], "not_met");
    let report = report_calls(&fixture, &[BOB]).await;
    assert_eq!(results(&report), ["met", "cannot be determined", "met", "cannot be determined"]);
}

#[tokio::test]
async fn lost_records_leave_their_period_undetermined_until_the_gap_is_explained() {
    let fixture = fixture_with_history().await;
    record_clear_check(&fixture, ANN, None).await;
    log_gap(&fixture, GapCause::Lost, whole_cluster::TAKE_OVER, called_ms() + HOUR_MS).await;
    let id = report_calls(&fixture, &[ANN]).await.record_gaps.remove(0).finding_id;
    assert_eq!(results(&report(&fixture).await), ["cannot be determined"; 4]);
    for (result, expected) in [("confirmed", "cannot be determined"), ("explained", "met, with 1 reviewed exception")] {
        review(&fixture, &id, result).await.expect("reviewed");
        assert_eq!(results(&report(&fixture).await), [expected; 4]);
    }
}

#[tokio::test]
async fn a_restore_leaves_earlier_periods_met_unless_it_restored_an_earlier_request() {
    for (run, expected) in [(whole_cluster::OLDER_COPY, "no_evidence"), (whole_cluster::TAKE_OVER, "met")] {
        let fixture = fixture_with_history().await;
        record_clear_check(&fixture, ANN, None).await;
        log_gap(&fixture, GapCause::Lost, run, now_ms()).await;
        let before = report_calls(&fixture, &[ANN]).await;
        assert_eq!(safe_harbor_states(&before), ["met", expected, expected, "met"]);
        assert_eq!(before.safe_harbor[2].process, expected);
        if run == whole_cluster::TAKE_OVER {
            store_opt_out(&fixture, now_ms(), Some(called_ms() - 60_001)).await;
            assert_eq!(violations(&report(&fixture).await), [(ANN, "after_request")]);
        }
    }
}

#[tokio::test]
async fn days_follow_the_time_zone_of_the_request() {
    let fixture = fixture_with_history().await;
    record_clear_check(&fixture, ANN, None).await;
    report_calls(&fixture, &[ANN, BOB]).await;
    // Noon UTC is 2 a.m. of the next day there.
    for (zone, day, calls) in
        [("UTC", today(), 0), ("Pacific/Kiritimati", today(), 2), ("Pacific/Kiritimati", utc_date(called_ms()), 0)]
    {
        let calendar = Calendar::parse(&day.to_string(), &day.to_string(), zone).expect("valid");
        let report = fixture
            .compliance()
            .report(DEFAULT_TENANT_ID, (&Default::default(), &calendar), false, JOB_TIMEOUT)
            .await
            .expect("built");
        assert_eq!(
            (report.calls, report.checks, report.violations_by_day.get(&day.to_string()).copied().unwrap_or(0)),
            (calls, calls / 2, calls / 2)
        );
        let page =
            fixture.compliance().violations(DEFAULT_TENANT_ID, calendar, Default::default()).await.expect("listed");
        assert_eq!(page.violations.len() as u64, calls / 2);
    }
}

#[tokio::test]
async fn a_report_names_the_written_policy_of_its_period() {
    use base64::Engine;

    let (fixture, content) =
        (fixture_with_history().await, base64::prelude::BASE64_STANDARD.encode(vec![7; MAX_DOCUMENT_BYTES]));
    for (file_name, day) in [("old.pdf", utc_date(called_ms())), ("new.pdf", today())] {
        let request = v1::StorePolicyDocumentRequest {
            file_name: file_name.into(),
            date: day.to_string(),
            content: content.clone(),
            ..Default::default()
        };
        fixture.compliance().store_policy_document(DEFAULT_TENANT_ID, request, test_deadline()).await.expect("stored");
    }
    assert_eq!(report(&fixture).await.policy_document.expect("named").file_name, "old.pdf");
    let latest = fixture.compliance().policy_document(DEFAULT_TENANT_ID, Default::default()).await.expect("read");
    assert!(latest.file_name == "new.pdf" && latest.content == content);
}
