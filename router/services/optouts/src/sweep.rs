//! Ends suppressions and exemptions whose time has come, and sets this router's clock by those of the nodes that it asks for that.
//!
//! A clock may be wrong, so a shard is swept by a time that a majority of its replicas' clocks have reached. Every router
//! does this, every few seconds and out of step with the others; what one has ended, another finds ended.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_core::catalog::{Catalog, Change};
use dnc_core::command::{MAX_SWEEP, ShardCommand, ShardReply};
use dnc_core::ids::{NodeId, ShardId};
use futures::StreamExt;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use dnc_clock::Clock;
use dnc_cluster::{NodeReplicas, SharedCluster, can_answer};

/// Time between two rounds: at least, and how much longer at most, by chance.
const PAUSE: Duration = Duration::from_millis(1_500);
const JITTER: Duration = Duration::from_millis(1_000);
/// Time for the nodes to say how they stand, and for the sweeps of one shard.
const LIMIT: Duration = Duration::from_secs(2);
/// The same for the first question what time it is, and the pause until it is asked again: until it is known nothing is judged.
const FIRST: Duration = Duration::from_millis(500);
const AGAIN: Duration = Duration::from_millis(100);
/// Shards that are swept at a time.
const SHARDS_AT_ONCE: usize = 8;
/// Sweeps of one shard in one round; what is left is for the next one.
const SWEEPS: usize = 10;

/// Sweeps until `stop`.
pub async fn run(cluster: SharedCluster, clock: &Clock, stop: CancellationToken) {
    let sweeping = async {
        while clock.judging().is_none() {
            if cluster.wait_for(LIMIT, can_answer).await.is_ok() {
                clock.heed(&dnc_cluster::node_clocks(&cluster.replicas(Instant::now() + FIRST).await));
                sleep(AGAIN).await;
            }
        }
        loop {
            sleep(PAUSE + JITTER.mul_f64(rand::random_range(0.0..1.0))).await;
            round(&cluster, clock).await;
        }
    };
    let _: Option<()> = stop.run_until_cancelled(sweeping).await;
}

/// Sets the clock, and sweeps the shards that are due.
async fn round(cluster: &SharedCluster, clock: &Clock) {
    let known = cluster.known();
    if !can_answer(&known.catalog) {
        return;
    }
    let nodes = cluster.replicas(Instant::now() + LIMIT).await;
    clock.heed(&dnc_cluster::node_clocks(&nodes));
    let sweeps = futures::stream::iter(due(&known.catalog, &nodes))
        .map(|(shard, now_ms)| sweep(cluster, shard, now_ms))
        .buffer_unordered(SHARDS_AT_ONCE)
        .for_each(async |()| {});
    tokio::join!(sweeps, report_time(cluster, &known.catalog, clock));
}

/// Tells the catalog the time, against which a later jump is detected.
async fn report_time(cluster: &SharedCluster, catalog: &Catalog, clock: &Clock) {
    let Some(now_ms) = clock.judging().map(|now| now.ms) else { return };
    let jump_ms = catalog.clock_jump_from(now_ms).map_or(0, |trusted_ms| now_ms - trusted_ms);
    metrics::gauge!("dnc_clock_jump_seconds").set((jump_ms / 1_000) as f64);
    if catalog.wants_clock(now_ms) {
        // The next round tries again.
        let _ = cluster.propose(&Change::ObserveClock { now_ms, confirm: false }, LIMIT).await;
    }
}

async fn sweep(cluster: &SharedCluster, shard: ShardId, now_ms: u64) {
    let deadline = Instant::now() + LIMIT;
    let command = ShardCommand::Sweep { now_ms, limit: MAX_SWEEP };
    for _ in 0..SWEEPS {
        match cluster.write(shard, &command, deadline).await {
            Ok(ShardReply::Swept { ended, more }) => {
                metrics::counter!("dnc_swept_total").increment(ended);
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
                tracing::debug!(shard = shard.0, %error, "sweep");
                return;
            }
        }
    }
}

/// The shards of which entries are due, each with the newest time that a majority of its replicas' clocks have reached.
/// After a clock jump, that is the last trusted time. Checks compare exemptions with the clock themselves.
fn due(catalog: &Catalog, nodes: &[NodeReplicas]) -> Vec<(ShardId, u64)> {
    let mut clocks: BTreeMap<NodeId, u64> = BTreeMap::new();
    let mut first: BTreeMap<u32, u64> = BTreeMap::new();
    for (node, response) in nodes.iter().filter_map(|asked| Some((asked.node, asked.result.as_ref().ok()?))) {
        clocks.insert(node, response.now_ms);
        for replica in response.replicas.iter().filter(|replica| replica.due_ms > 0) {
            let first = first.entry(replica.shard).or_insert(u64::MAX);
            *first = replica.due_ms.min(*first);
        }
    }
    first
        .into_iter()
        .filter_map(|(shard, due_ms)| {
            let shard = ShardId(shard);
            // A replica that does not say what time it is supports none.
            let mut reached: Vec<u64> =
                catalog.shard_map.replicas(shard).iter().map(|node| clocks.get(node).copied().unwrap_or(0)).collect();
            reached.sort_unstable_by(|a, b| b.cmp(a));
            let reached = *reached.get(reached.len() / 2)?;
            // Time 1 ends nothing by its expiry, but still ends the exemptions that an earlier release left next to an opt-out.
            let now_ms = catalog.trusted_ms(reached).max(reached.min(1));
            (due_ms <= now_ms).then_some((shard, now_ms))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::Fake;
    use dnc_proto::internal::{Replica, ReplicasResponse};

    use super::*;

    fn says(node: NodeId, now_ms: u64, due_ms: u64) -> NodeReplicas {
        let replicas = vec![Replica { shard: 0, due_ms, ..Replica::default() }];
        NodeReplicas {
            node,
            round_trip: None,
            result: Ok(ReplicasResponse { node, now_ms, replicas, ..ReplicasResponse::default() }),
        }
    }

    fn silent(node: NodeId) -> NodeReplicas {
        NodeReplicas { node, round_trip: None, result: Err("no answer in time".into()) }
    }

    fn swept(nodes: &[NodeReplicas]) -> Vec<(u32, u64)> {
        let catalog = &Fake::founded().known().catalog;
        due(catalog, nodes).into_iter().map(|(shard, now_ms)| (shard.0, now_ms)).collect()
    }

    #[test]
    fn a_shard_is_swept_by_the_newest_time_that_a_majority_of_clocks_have_reached() {
        assert_eq!(swept(&[says(1, 100, 50), says(2, 90, 50), says(3, 80, 50)]), [(0, 90)]);
        // One clock that runs far ahead ends nothing early, and one that lags holds nothing up.
        assert_eq!(swept(&[says(1, 9_999, 95), says(2, 90, 95), says(3, 80, 95)]), []);
        assert_eq!(swept(&[says(1, 100, 95), says(2, 99, 95), says(3, 0, 95)]), [(0, 99)]);
    }

    #[test]
    fn after_a_clock_jump_nothing_is_due_until_a_week_after_it_is_confirmed() {
        let (fake, now_ms, later_ms) = (Fake::upgraded(), 1_800_000_000_000, 2_000_000_000_000);
        let nodes = [1, 2, 3].map(|node| says(node, later_ms, now_ms + 1));
        fake.change(Change::ObserveClock { now_ms, confirm: false });
        assert_eq!(due(&fake.known().catalog, &nodes), []);
        for days_before in (1..=7).rev() {
            assert_eq!(due(&fake.known().catalog, &nodes), []);
            let now_ms = later_ms - days_before * 86_400_000;
            fake.change(Change::ObserveClock { now_ms, confirm: days_before == 7 });
        }
        assert_eq!(due(&fake.known().catalog, &nodes), [(ShardId(0), later_ms)]);
    }

    #[test]
    fn a_time_that_only_a_minority_tells_ends_nothing() {
        assert_eq!(swept(&[says(1, 100, 50), silent(2), silent(3)]), []);
        assert_eq!(swept(&[says(1, 100, 50), says(2, 90, 50), silent(3)]), [(0, 90)]);
        // A node that holds no replica of the shard has no say.
        assert_eq!(swept(&[says(1, 100, 50), says(8, 90, 50), says(9, 90, 50)]), []);
    }

    #[test]
    fn a_shard_where_nothing_is_due_is_left_alone() {
        assert_eq!(swept(&[says(1, 100, 0), says(2, 100, 0), says(3, 100, 0)]), []);
        assert_eq!(swept(&[says(1, 100, 200), says(2, 100, 200), says(3, 100, 200)]), []);
        // A replica that lags behind in its log may not know yet of what is due first.
        assert_eq!(swept(&[says(1, 100, 200), says(2, 100, 60), says(3, 100, 0)]), [(0, 100)]);
    }

    #[tokio::test]
    async fn a_round_writes_to_the_shards_that_are_due_and_to_no_other() {
        let fake = Fake::founded();
        let clock = Clock::over(|| 95);
        round(&fake.shared(), &clock).await;
        assert!(fake.written().is_empty());
        fake.stand(vec![says(1, 100, 50), says(2, 90, 50), says(3, 80, 50)]);
        round(&fake.shared(), &clock).await;
        assert!(clock.judging().is_some());
        let sweep = ShardCommand::Sweep { now_ms: 90, limit: MAX_SWEEP };
        assert_eq!(fake.written(), [(ShardId(0), sweep)]);
    }
}
