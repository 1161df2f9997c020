//! Tests when a check waits for the audit log, through the check pipeline.
//!
//! A *packed* check is a bulk check of numbers encoded as integers.

use dnc_cluster::testing::WriteMode;
use dnc_core::catalog::Change;
use dnc_core::catalog::audit::{self, RecordingMode};
use dnc_core::verdict::{Cause, Verdict};
use dnc_pipeline::{
    Api, AuthSettings, CallDetails, Limits, Outputs, PeerState, Pipeline, RequestContext, RequestHead, testing,
};

use super::*;

const UNAVAILABLE: Verdict = Verdict::Unknown(Cause::Unavailable);

fn pipeline(fake: &FakeCluster, audit: Audit) -> Pipeline {
    let outputs = Outputs { audit: Arc::new(audit), ..testing::outputs() };
    let limits = Limits { deadline: JOB_TIMEOUT, max_bulk_grpc: 10_000, ..testing::limits() };
    Pipeline::new(fake.shared(), limits, AuthSettings::default(), outputs)
}

fn admit(pipeline: &Pipeline, timeout: Duration) -> RequestContext {
    let (api, peer, timeout) = (Api::Grpc, &PeerState::default(), Some(timeout));
    let head = RequestHead {
        api,
        endpoint: None,
        peer,
        forwarded_for: None,
        credential: None,
        tenant: None,
        request_id: "r",
        timeout,
        omit: None,
    };
    pipeline.admit(head).expect("admitted").context(CallDetails::default()).expect("valid")
}

/// The fake cluster gives each number its own evaluation, as a real one does for opt-outs and exemptions.
#[tokio::test]
async fn bulk_checks_wait_for_a_busy_audit_log_but_not_for_a_stalled_one() {
    let AuditFixture { fake, audit, dir: _dir } = AuditFixture::open().await;
    fake.set_evaluation(number(ANN), clear_evaluation("federal"));
    let (recorder, pipeline) = (audit.recorder().clone(), pipeline(&fake, audit));
    let fills_queue = async |requests| {
        for _ in 0..requests {
            let context = admit(&pipeline, JOB_TIMEOUT);
            let result = context.check_packed("numbers", &vec![number(ANN).to_u64(); 10_000]).await.expect("checked");
            assert_eq!(result.evaluations.get(0).expect("a result").verdict(), Verdict::Clear);
            if recorder.record(None, dnc_proof::entry::RecordKind::Calls, Default::default()).0.is_none() {
                return true;
            }
        }
        false
    };
    assert!(!fills_queue(10).await);
    fake.set_write_mode(WriteMode::Fail);
    assert!(fills_queue(10).await);
    assert!(recorder.backpressure(DEFAULT_TENANT_ID, true, test_deadline()).is_none());
}

#[tokio::test]
async fn an_overload_of_bulk_checks_is_rejected_and_every_verdict_has_a_record() {
    let fixture = AuditFixture::open().await;
    fixture.fake.set_evaluation(number(ANN), clear_evaluation("federal"));
    let (recorder, pipeline) = (fixture.audit.recorder().clone(), pipeline(&fixture.fake, fixture.audit));
    let (before, mut verdicts) = (recorder.current_receipt().0.unwrap(), 0);
    let rejection = loop {
        let context = admit(&pipeline, Duration::from_millis(1));
        match context.check_packed("numbers", &vec![number(ANN).to_u64(); 10_000]).await {
            Ok(result) => verdicts += result.evaluations.len() as u64,
            Err(rejection) => break rejection,
        }
        assert!(verdicts < 200_000, "no check was rejected");
    };
    assert!(rejection.to_string().contains("audit records"), "{rejection}");
    assert_eq!(recorder.current_receipt().0, Some(before + verdicts));
    assert_eq!(admit(&pipeline, JOB_TIMEOUT).check(number(ANN)).await.expect("checked").verdict(), Verdict::Clear);
}

#[tokio::test]
async fn a_strict_tenant_gets_clear_only_after_the_record_is_replicated() {
    let fake = FakeCluster::at_latest_level();
    fake.set_evaluation(number(ANN), clear_evaluation("federal"));
    fake.change(Change::OpenAudit { key: "k".into() });
    let audit = Audit::new(fake.shared(), &AuditOptions::default(), CancellationToken::new());
    tokio::spawn(audit.recorder().clone().run());
    let pipeline = pipeline(&fake, audit);
    let verdicts = async |timeout_ms| {
        let context = || admit(&pipeline, Duration::from_millis(timeout_ms));
        let single = async || context().check(number(ANN)).await.expect("checked").verdict();
        let (first, second) = tokio::join!(single(), single());
        let packed = context().check_packed("numbers", &[number(ANN).to_u64()]).await.expect("checked");
        [first, second, packed.evaluations.get(0).expect("a result").evaluation().verdict]
    };
    fake.set_write_mode(WriteMode::Fail);
    assert_eq!(verdicts(100).await, [Verdict::Clear; 3], "best effort does not wait");
    let policy = audit::TenantAuditPolicy { recording: RecordingMode::Strict, ..audit::TenantAuditPolicy::default() };
    fake.change(Change::SetAuditPolicy { tenant: DEFAULT_TENANT_ID, edition: 1, policy });
    assert_eq!(verdicts(100).await, [UNAVAILABLE; 3]);
    fake.set_write_mode(WriteMode::Normal);
    assert_eq!(verdicts(30_000).await, [Verdict::Clear; 3]);
    fake.change(Change::CloseAudit);
    assert_eq!(verdicts(30_000).await, [UNAVAILABLE; 3]);
}
