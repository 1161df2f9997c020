//! The audit log behind the check pipeline.

use dnc_cluster::testing::Written;
use dnc_core::audit::{self, Recording};
use dnc_core::catalog::Change;
use dnc_core::verdict::{Cause, Verdict};
use dnc_pipeline::{Api, AuthSettings, CallDetails, Limits, Outputs, Peer, Pipeline, RequestHead, testing};

use super::*;

const UNAVAILABLE: Verdict = Verdict::Unknown(Cause::Unavailable);

#[tokio::test]
async fn a_strict_tenant_gets_clear_only_after_the_record_is_replicated() {
    let fake = Fake::upgraded();
    fake.judge(number(ANN), clear("federal"));
    fake.change(Change::OpenAudit { key: "k".into() });
    let audit = Audit::new(fake.shared(), &AuditOptions::default(), CancellationToken::new());
    tokio::spawn(audit.recorder().clone().run());
    let outputs = Outputs { audit: Arc::new(audit), ..testing::outputs() };
    let pipeline =
        Pipeline::new(fake.shared(), Limits { deadline: LONG, ..testing::limits() }, AuthSettings::default(), outputs);
    let verdicts = async |millis| {
        let context = || {
            let (api, peer, timeout) = (Api::Grpc, &Peer::default(), Some(Duration::from_millis(millis)));
            let head =
                RequestHead { api, endpoint: None, peer, credential: None, tenant: None, request_id: "r", timeout };
            pipeline.admit(head).expect("admitted").context(CallDetails::default()).expect("valid")
        };
        let single = async || context().check(number(ANN)).await.expect("checked").verdict();
        let (one, other) = tokio::join!(single(), single());
        let packed = context().check_packed("numbers", &[number(ANN).to_u64()]).await.expect("checked");
        [one, other, packed.judgements.get(0).expect("a result").judgement().verdict]
    };
    fake.answer_writes(Written::Fail);
    assert_eq!(verdicts(100).await, [Verdict::Clear; 3], "best effort does not wait");
    let policy = audit::Policy { recording: Recording::Strict, ..audit::Policy::default() };
    fake.change(Change::SetAuditPolicy { tenant: DEFAULT_TENANT_ID, edition: 1, policy });
    assert_eq!(verdicts(100).await, [UNAVAILABLE; 3]);
    fake.answer_writes(Written::Well);
    assert_eq!(verdicts(30_000).await, [Verdict::Clear; 3]);
    fake.change(Change::CloseAudit);
    assert_eq!(verdicts(30_000).await, [UNAVAILABLE; 3]);
}
