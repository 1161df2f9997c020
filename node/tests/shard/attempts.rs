//! Tests that a shard stores call attempts until their window has passed.

use dnc_core::base::ids::TenantId;
use dnc_core::base::time::HOUR_MS;
use dnc_core::shard::attempts::{AttemptAction, AttemptReply, AttemptRequest, Limit};
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_node::testing::TestReplica;

use crate::fixtures::{TENANT, number};

fn request(action: AttemptAction, hour: u64) -> AttemptRequest {
    let (call, tags) = Default::default();
    let limits = vec![Limit { max: 3, window_ms: 24 * HOUR_MS, filter: tags }];
    AttemptRequest { tenant: TENANT, number: number(1), action, id: hour, call, at_ms: hour * HOUR_MS, tags, limits }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attempts_survive_a_restart_and_are_swept_after_their_window() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    for hour in [1, 10] {
        replica.write(ShardCommand::Attempts(vec![request(AttemptAction::Reserve, hour)])).await;
    }
    replica.stop().await;
    let replica = TestReplica::start(dir.path()).await;
    for (hour, used) in [(26, 2), (27, 1), (36, 0)] {
        replica.write(ShardCommand::Sweep { now_ms: hour * HOUR_MS, limit: 100 }).await;
        // A read with an earlier time counts all that are still stored.
        let reply = replica.write(ShardCommand::Attempts(vec![request(AttemptAction::Read, 11)])).await;
        assert_eq!(reply, ShardReply::Attempts(vec![AttemptReply::Within { limit: 0, used }]), "hour {hour}");
    }
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_number_with_an_attempt_is_reported_without_one_after_growth_a_snapshot_or_a_restart() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    let (called, others) = (Vec::from_iter((0..2_000).map(number)), Vec::from_iter((2_000..4_000).map(number)));
    let without =
        |replica: &TestReplica, numbers| replica.shard.without_attempts(numbers).expect("loaded").ones().count();
    for numbers in called.chunks(100) {
        let reserve = |&number| AttemptRequest { number, ..request(AttemptAction::Reserve, 1) };
        replica.write(ShardCommand::Attempts(numbers.iter().map(reserve).collect())).await;
        assert_eq!(without(&replica, numbers), 0);
    }
    assert_eq!(without(&replica, &called), 0);
    replica.reload();
    assert_eq!(without(&replica, &called), 0);
    replica.stop().await;
    let replica = TestReplica::start(dir.path()).await;
    assert_eq!(without(&replica, &called), 0);
    assert!(without(&replica, &others) > 1_990, "the filter rules out too few numbers");
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_of_reads_gets_the_count_of_each_tenant_and_number_in_order() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    let other = TenantId(TENANT.0 + 1);
    let counts = [(TENANT, 9, 2), (other, 9, 1), (TENANT, 5, 0), (TENANT, 1, 1), (other, 1, 0)];
    let request_for =
        |tenant, index, action, hour| AttemptRequest { tenant, number: number(index), ..request(action, hour) };
    let reservations = counts.iter().flat_map(|&(tenant, index, used)| {
        (1..=used).map(move |hour| request_for(tenant, index, AttemptAction::Reserve, u64::from(hour)))
    });
    replica.write(ShardCommand::Attempts(reservations.collect())).await;
    let twice = || counts.iter().chain(&counts);
    let reads = twice().map(|&(tenant, index, _)| request_for(tenant, index, AttemptAction::Read, 3)).collect();
    let replies = twice().map(|&(_, _, used)| AttemptReply::Within { limit: 0, used }).collect();
    let response = replica.query(&ShardQuery::Preview(ShardCommand::Attempts(reads).into()));
    assert_eq!(response, QueryResponse::Preview(ShardReply::Attempts(replies)));
    replica.stop().await;
}
