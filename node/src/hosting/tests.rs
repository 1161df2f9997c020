//! Tests of replica failures and their effect on other replicas.

use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::ShardCommand;

use super::*;
use crate::shard::ShardError;
use crate::testing::{NODE, TIMEOUT, catalog, host, wait_until};

/// A Raft host with a running reconcile loop, wired as in a real node. It hosts 2 shards.
struct TestNode {
    host: Host,
    hosting: Hosting,
    ready: watch::Receiver<bool>,
    stop: CancellationToken,
    reconcile_task: tokio::task::JoinHandle<()>,
}

impl TestNode {
    async fn start(dir: &std::path::Path) -> TestNode {
        let (host, hosting, stop) = (host(dir).await, Hosting::default(), CancellationToken::new());
        let (ready_tx, ready) = watch::channel(false);
        let reconcile = hosting.clone().reconcile_loop(host.clone(), NODE, catalog(2), ready_tx, stop.clone());
        TestNode { host, hosting, ready, stop, reconcile_task: tokio::spawn(reconcile) }
    }

    async fn stop(self) {
        self.stop.cancel();
        self.reconcile_task.await.expect("no panic");
        self.host.shutdown(TIMEOUT).await;
    }

    fn leads(&self, shard: u32) -> bool {
        self.hosting.replica(ShardId(shard)).is_some_and(|replica| replica.group.is_leader())
    }

    /// Writes an undecodable command, which stops the replica when it is applied.
    async fn break_replica(&self, shard: u32) {
        let group = self.hosting.replica(ShardId(shard)).expect("the replica is running").group;
        assert!(group.write(vec![255, 1, 2], TIMEOUT).await.is_err());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_replica_restarts_without_blocking_others() {
    let dir = tempfile::tempdir().expect("temp dir");
    let node = TestNode::start(dir.path()).await;
    wait_until("the node is ready", || *node.ready.borrow()).await;
    wait_until("both replicas are leaders", || node.leads(0) && node.leads(1)).await;
    assert_eq!(node.hosting.failed_shards(), []);
    let first = node.hosting.replica(ShardId(0)).expect("the replica is running");

    // A cleanly stopped replica is restarted with its state intact. A barrier command only stores a catalog revision.
    let barrier = codec::encode(&ShardCommand::Barrier { revision: 1 });
    first.group.write(barrier.clone(), TIMEOUT).await.expect("written");
    node.host.stop_group(group_id(ShardId(0))).await.expect("stops");
    wait_until("the replica restarts", || {
        node.hosting.replica(ShardId(0)).is_some_and(|replica| !Arc::ptr_eq(&replica.shard, &first.shard))
    })
    .await;
    wait_until("the replica leads", || node.leads(0)).await;
    let restarted = node.hosting.replica(ShardId(0)).expect("the replica is running");
    assert_eq!(restarted.shard.barrier_revision(), 1);
    assert!(restarted.is_serving());
    assert!(!first.is_serving(), "reads from the old replica must be discarded");
    drop(restarted);

    // A broken replica keeps failing, while the other one still serves requests.
    node.break_replica(0).await;
    wait_until("the failure is detected", || node.hosting.failed_shards() == [ShardId(0)]).await;
    let other = node.hosting.replica(ShardId(1)).expect("the replica is running");
    other.group.write(barrier, TIMEOUT).await.expect("written");
    // A replica handle keeps the store open.
    drop((first, other));
    node.stop().await;

    let node = TestNode::start(dir.path()).await;
    // The broken replica is either down or returns an error. It never returns an empty result.
    let number = (0..)
        .map(|i| PhoneNumber::from_u64(12_015_550_000 + i * 10_000).expect("a number"))
        .find(|number| number.block().shard(2) == 0)
        .expect("a number in shard 0");
    let lookup = |replica: Replica| replica.shard.lookup(&[number], None, 0);
    wait_until("the node is ready anyway", || {
        let result = node.hosting.replica(ShardId(0)).map(lookup);
        assert!(
            matches!(result, None | Some(Err(ShardError::UnreadableEntry(_) | ShardError::Starting))),
            "{result:?}"
        );
        *node.ready.borrow()
    })
    .await;
    wait_until("the replica is reported as failed", || node.hosting.failed_shards() == [ShardId(0)]).await;
    wait_until("the other replica is the leader", || node.leads(1)).await;
    node.stop().await;
}

#[test]
fn node_with_placed_replicas_is_not_ready_until_one_runs() {
    let hosting = Hosting::default();
    let placed = [ShardId(0), ShardId(1)];
    assert!(hosting.is_ready(&[]), "nothing is placed here");
    assert!(!hosting.is_ready(&placed));
    for _ in 0..MAX_FAILURES_BEFORE_READY {
        hosting.mark_failed(ShardId(0), "damaged".into());
        hosting.mark_failed(ShardId(1), "damaged".into());
    }
    assert!(!hosting.is_ready(&placed), "no replica is running");
    assert_eq!(hosting.failed_shards(), placed);
}
