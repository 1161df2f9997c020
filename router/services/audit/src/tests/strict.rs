//! Tests strict recording, in which a check waits for its audit record to be replicated, through the check pipeline.
//!
//! A *packed* check is a bulk check of numbers encoded as integers.

use dnc_cluster::testing::WriteMode;
use dnc_core::audit::{self, RecordingMode};
use dnc_core::catalog::Change;
use dnc_core::verdict::{Cause, Verdict};
use dnc_pipeline::{Api, AuthSettings, CallDetails, Limits, Outputs, PeerState, Pipeline, RequestHead, testing};

use super::*;

const UNAVAILABLE: Verdict = Verdict::Unknown(Cause::Unavailable);

#[tokio::test]
async fn a_strict_tenant_gets_clear_only_after_the_record_is_replicated() {
    let fake = FakeCluster::at_latest_level();
    fake.set_evaluation(number(ANN), clear_evaluation("federal"));
    fake.change(Change::OpenAudit { key: "k".into() });
    let audit = Audit::new(fake.shared(), &AuditOptions::default(), CancellationToken::new());
    tokio::spawn(audit.recorder().clone().run());
    let outputs = Outputs { audit: Arc::new(audit), ..testing::outputs() };
    let pipeline = Pipeline::new(
        fake.shared(),
        Limits { deadline: JOB_TIMEOUT, ..testing::limits() },
        AuthSettings::default(),
        outputs,
    );
    let verdicts = async |timeout_ms| {
        let context = || {
            let (api, peer, timeout) = (Api::Grpc, &PeerState::default(), Some(Duration::from_millis(timeout_ms)));
            let head = RequestHead {
                api,
                endpoint: None,
                peer,
                credential: None,
                tenant: None,
                request_id: "r",
                timeout,
                omit: None,
            };
            pipeline.admit(head).expect("admitted").context(CallDetails::default()).expect("valid")
        };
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
