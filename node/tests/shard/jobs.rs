//! Tests of the stored records of imports and scrubs.

use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::shard::command::{ShardCommand, ShardRejection, ShardReply};
use dnc_core::shard::job::{Job, JobKind, JobSearch};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_node::testing::TestReplica;

use crate::fixtures::TENANT;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn jobs_are_paged_newest_first_and_expire_by_tenant_and_kind() {
    let dir = tempfile::tempdir().unwrap();
    let replica = TestReplica::start(dir.path()).await;
    let job = |ms: u64, kind| Job { version: 1, ..Job::new(RequestId(ms.into()), TENANT, kind, ms) };
    let put = |job, expire_before_ms| replica.write(ShardCommand::PutJob { job: Box::new(job), expire_before_ms });
    let page = |before, limit| {
        let search = JobSearch { tenant: TENANT, kinds: JobKind::PUBLIC.into(), since_ms: 0, before, limit };
        let QueryResponse::Jobs(jobs) = replica.query(&ShardQuery::Jobs(search)) else { panic!("expected jobs") };
        jobs.iter().map(|job| job.started_ms).collect::<Vec<_>>()
    };
    for (ms, kind) in [(1, JobKind::Scrub), (2, JobKind::OptOuts), (3, JobKind::Scrub), (3, JobKind::Scrub)] {
        assert_eq!(put(job(ms, kind), 0).await, ShardReply::Done);
    }
    let outdated = Job { finished_ms: Some(9), ..job(3, JobKind::Scrub) };
    assert_eq!(put(outdated, 0).await, ShardReply::Rejected(ShardRejection::ConcurrentChange));
    put(Job { tenant: TenantId(9), ..job(8, JobKind::Scrub) }, 7).await;
    assert_eq!((page(None, 2), page(Some((2, RequestId(2))), 2)), (vec![3, 2], vec![1]));
    put(job(4, JobKind::Scrub), 3).await;
    assert_eq!(page(None, 9), [4, 3, 2]);
    replica.stop().await;
}
