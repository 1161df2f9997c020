//! A background task that removes expired opt-outs and exemptions (a sweep), and synchronizes this router's clock with
//! the nodes that it polls.
//!
//! Any one clock may be wrong, so a shard is swept up to a time that a majority of its replicas' clocks have reached.
//! Every router does this every few seconds, with random jitter. Sweeps are idempotent, so routers need no
//! coordination.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::{Catalog, Change};
use dnc_core::shard::command::{MAX_SWEEP, ShardCommand, ShardReply};
use futures::StreamExt;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use dnc_clock::Clock;
use dnc_cluster::{NodeReplicas, SharedCluster, can_serve};

/// The minimum time between rounds. A random delay of up to [`MAX_JITTER`] is added.
const ROUND_INTERVAL: Duration = Duration::from_millis(1_500);
const MAX_JITTER: Duration = Duration::from_millis(1_000);
/// The time limit for polling the nodes, and for all sweeps of one shard.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The initial clock synchronization has a short timeout and retry delay, because no check is evaluated until it
/// succeeds.
const INITIAL_SYNC_TIMEOUT: Duration = Duration::from_millis(500);
const INITIAL_SYNC_RETRY_DELAY: Duration = Duration::from_millis(100);
const MAX_CONCURRENT_SHARDS: usize = 8;
/// The maximum number of sweep commands per shard and round. Any remaining entries wait for the next round.
const MAX_SWEEPS_PER_ROUND: usize = 10;

/// Synchronizes the clock, then sweeps periodically until `stop` is canceled.
pub async fn run(cluster: SharedCluster, clock: &Clock, stop: CancellationToken) {
    let sweep_loop = async {
        while clock.synced_now().is_none() {
            if cluster.wait_for(REQUEST_TIMEOUT, can_serve).await.is_ok() {
                clock.synchronize(&dnc_cluster::node_clocks(
                    &cluster.replicas(Instant::now() + INITIAL_SYNC_TIMEOUT).await,
                ));
                sleep(INITIAL_SYNC_RETRY_DELAY).await;
            }
        }
        loop {
            sleep(ROUND_INTERVAL + MAX_JITTER.mul_f64(rand::random_range(0.0..1.0))).await;
            run_round(&cluster, clock).await;
        }
    };
    let _: Option<()> = stop.run_until_cancelled(sweep_loop).await;
}

/// Synchronizes the clock, and sweeps the shards that have expired entries.
async fn run_round(cluster: &SharedCluster, clock: &Clock) {
    let snapshot = cluster.snapshot();
    if !can_serve(&snapshot.catalog) {
        return;
    }
    let nodes = cluster.replicas(Instant::now() + REQUEST_TIMEOUT).await;
    clock.synchronize(&dnc_cluster::node_clocks(&nodes));
    let sweeps = futures::stream::iter(due_shards(&snapshot.catalog, &nodes))
        .map(|(shard, now_ms)| sweep_shard(cluster, shard, now_ms))
        .buffer_unordered(MAX_CONCURRENT_SHARDS)
        .for_each(async |()| {});
    tokio::join!(sweeps, report_time(cluster, &snapshot.catalog, clock));
}

/// Records the current time in the catalog, as the baseline for detecting a later clock jump.
async fn report_time(cluster: &SharedCluster, catalog: &Catalog, clock: &Clock) {
    let Some(now_ms) = clock.synced_now().map(|now| now.ms) else { return };
    let jump_ms = catalog.clock_jump_from(now_ms).map_or(0, |trusted_ms| now_ms - trusted_ms);
    metrics::gauge!("dnc_clock_jump_seconds").set((jump_ms / 1_000) as f64);
    if catalog.needs_clock_report(now_ms) {
        // The next round tries again.
        let _ = cluster.propose(&Change::ObserveClock { now_ms, confirm: false }, REQUEST_TIMEOUT).await;
    }
}

async fn sweep_shard(cluster: &SharedCluster, shard: ShardId, now_ms: u64) {
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let command = ShardCommand::Sweep { now_ms, limit: MAX_SWEEP };
    for _ in 0..MAX_SWEEPS_PER_ROUND {
        match cluster.write(shard, &command, deadline).await {
            Ok(ShardReply::Swept { ended: expired, more }) => {
                metrics::counter!("dnc_swept_total").increment(expired);
                if !more {
                    return;
                }
            }
            Ok(other) => {
                tracing::error!(shard = shard.0, ?other, "unexpected response to an expiration sweep");
                return;
            }
            // The next round, or another router, tries again.
            Err(error) => {
                tracing::debug!(shard = shard.0, %error, "expiration sweep failed");
                return;
            }
        }
    }
}

/// Returns the shards that have expired entries, each with the latest time that a majority of its replicas' clocks have
/// reached. After a clock jump, the last trusted time is used instead. Checks compare an exemption's expiry with the
/// clock themselves.
fn due_shards(catalog: &Catalog, nodes: &[NodeReplicas]) -> Vec<(ShardId, u64)> {
    let mut clocks: BTreeMap<NodeId, u64> = BTreeMap::new();
    let mut earliest_expiry: BTreeMap<u32, u64> = BTreeMap::new();
    for (node, response) in nodes.iter().filter_map(|report| Some((report.node, report.result.as_ref().ok()?))) {
        clocks.insert(node, response.now_ms);
        for replica in response.replicas.iter().filter(|replica| replica.due_ms > 0) {
            let earliest_expiry = earliest_expiry.entry(replica.shard).or_insert(u64::MAX);
            *earliest_expiry = replica.due_ms.min(*earliest_expiry);
        }
    }
    earliest_expiry
        .into_iter()
        .filter_map(|(shard, due_ms)| {
            let shard = ShardId(shard);
            // A replica that did not report its time counts as 0.
            let mut reached: Vec<u64> =
                catalog.shard_map.replicas(shard).iter().map(|node| clocks.get(node).copied().unwrap_or(0)).collect();
            reached.sort_unstable_by(|a, b| b.cmp(a));
            let reached = *reached.get(reached.len() / 2)?;
            // A sweep at time 1 expires nothing, but still revokes exemptions that an earlier release left active
            // alongside an opt-out.
            let now_ms = catalog.trusted_ms(reached).max(reached.min(1));
            (due_ms <= now_ms).then_some((shard, now_ms))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::FakeCluster;
    use dnc_proto::internal::{Replica, ReplicasResponse};

    use super::*;

    fn report(node: NodeId, now_ms: u64, due_ms: u64) -> NodeReplicas {
        let replicas = vec![Replica { shard: 0, due_ms, ..Replica::default() }];
        NodeReplicas {
            node,
            round_trip: None,
            result: Ok(ReplicasResponse { node, now_ms, replicas, ..ReplicasResponse::default() }),
        }
    }

    fn no_response(node: NodeId) -> NodeReplicas {
        NodeReplicas { node, round_trip: None, result: Err("no answer in time".into()) }
    }

    fn sweep_times(nodes: &[NodeReplicas]) -> Vec<(u32, u64)> {
        let catalog = &FakeCluster::bootstrapped().snapshot().catalog;
        due_shards(catalog, nodes).into_iter().map(|(shard, now_ms)| (shard.0, now_ms)).collect()
    }

    #[test]
    fn sweep_uses_latest_time_reached_by_a_majority() {
        assert_eq!(sweep_times(&[report(1, 100, 50), report(2, 90, 50), report(3, 80, 50)]), [(0, 90)]);
        // One fast clock does not expire entries early, and one slow clock does not delay them.
        assert_eq!(sweep_times(&[report(1, 9_999, 95), report(2, 90, 95), report(3, 80, 95)]), []);
        assert_eq!(sweep_times(&[report(1, 100, 95), report(2, 99, 95), report(3, 0, 95)]), [(0, 99)]);
    }

    #[test]
    fn after_a_clock_jump_nothing_is_due_until_a_week_after_it_is_confirmed() {
        let (fake, now_ms, later_ms) = (FakeCluster::at_latest_level(), 1_800_000_000_000, 2_000_000_000_000);
        let nodes = [1, 2, 3].map(|node| report(node, later_ms, now_ms + 1));
        fake.change(Change::ObserveClock { now_ms, confirm: false });
        assert_eq!(due_shards(&fake.snapshot().catalog, &nodes), []);
        for days_before in (1..=7).rev() {
            assert_eq!(due_shards(&fake.snapshot().catalog, &nodes), []);
            let now_ms = later_ms - days_before * 86_400_000;
            fake.change(Change::ObserveClock { now_ms, confirm: days_before == 7 });
        }
        assert_eq!(due_shards(&fake.snapshot().catalog, &nodes), [(ShardId(0), later_ms)]);
    }

    #[test]
    fn time_reported_by_a_minority_expires_nothing() {
        assert_eq!(sweep_times(&[report(1, 100, 50), no_response(2), no_response(3)]), []);
        assert_eq!(sweep_times(&[report(1, 100, 50), report(2, 90, 50), no_response(3)]), [(0, 90)]);
        // Nodes without a replica of the shard do not count.
        assert_eq!(sweep_times(&[report(1, 100, 50), report(8, 90, 50), report(9, 90, 50)]), []);
    }

    #[test]
    fn shard_without_expired_entries_is_not_swept() {
        assert_eq!(sweep_times(&[report(1, 100, 0), report(2, 100, 0), report(3, 100, 0)]), []);
        assert_eq!(sweep_times(&[report(1, 100, 200), report(2, 100, 200), report(3, 100, 200)]), []);
        // A replica whose log is behind may not know about the earliest expiry yet.
        assert_eq!(sweep_times(&[report(1, 100, 200), report(2, 100, 60), report(3, 100, 0)]), [(0, 100)]);
    }

    #[tokio::test]
    async fn round_sweeps_only_due_shards() {
        let fake = FakeCluster::bootstrapped();
        let clock = Clock::new(|| 95);
        run_round(&fake.shared(), &clock).await;
        assert!(fake.written().is_empty());
        fake.set_replicas(vec![report(1, 100, 50), report(2, 90, 50), report(3, 80, 50)]);
        run_round(&fake.shared(), &clock).await;
        assert!(clock.synced_now().is_some());
        let sweep = ShardCommand::Sweep { now_ms: 90, limit: MAX_SWEEP };
        assert_eq!(fake.written(), [(ShardId(0), sweep)]);
    }
}
