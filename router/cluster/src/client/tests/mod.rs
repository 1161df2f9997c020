//! Tests the cluster client against scripted nodes: quorums, hedging, retries and deadlines.
//!
//! A view is the set of active list versions at one catalog revision. A barrier is a log entry that sets the minimum
//! catalog revision for checks; tests also use it as a simple write. A wave is one round of a check's requests.

mod scripted;

use std::time::Duration;

use dnc_core::base::ids::{RequestId, ShardId};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::suppression::{Origin, Suppression};
use dnc_core::shard::command::ShardCommand;
use dnc_core::verdict::{CallScope, Cause, OptOutMatch, Verdict};
use dnc_proto::internal as wire;
use tokio::time::{Instant, timeout};

use self::scripted::{
    Behavior, Leadership, ScriptedCluster, ScriptedNode, activate_empty_federal_list, bootstrap_catalog,
};
use super::*;

/// Long enough for anything on loopback, however busy the machine is.
const TIMEOUT: Duration = Duration::from_secs(10);

async fn check(client: &ShardClient, time_limit: Duration) -> Verdict {
    let number = PhoneNumber::from_u64(12_015_550_100).expect("a number");
    let scope = CallScope::tenant(DEFAULT_TENANT_ID);
    let results = client.check(&[number], &scope, "r", Instant::now() + time_limit).await;
    results.evaluations.get(0).expect("an evaluation").verdict()
}

fn opt_out() -> OptOutMatch {
    OptOutMatch::new(
        dnc_core::base::ids::RegistryId(2),
        &Suppression::new(RequestId(1), DEFAULT_TENANT_ID, Origin::Consumer, 0),
    )
}

#[tokio::test]
async fn two_of_three_replicas_complete_a_check() {
    let cluster = ScriptedCluster::start().await;
    assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
    cluster.nodes[1].script.lock().behavior = Behavior::Fails;
    assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
}

#[tokio::test]
async fn router_below_the_feature_level_returns_unknown() {
    let cluster = ScriptedCluster::start().await;
    assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
    let mut newer = cluster.catalog.clone();
    newer.revision += 1;
    newer.level = dnc_core::base::release::MAX_FEATURE_LEVEL + 1;
    assert!(cluster.cache.offer(newer).is_err());
    assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Unknown(Cause::Unavailable));
}

#[tokio::test]
async fn concurrent_checks_all_get_results() {
    let cluster = ScriptedCluster::start().await;
    let verdicts = futures::future::join_all((0..50).map(|_| check(&cluster.client, TIMEOUT))).await;
    assert_eq!(verdicts, [Verdict::Clear; 50]);
    cluster.update_all(|script| script.opt_out = Some(opt_out()));
    let verdicts = futures::future::join_all((0..50).map(|_| check(&cluster.client, TIMEOUT))).await;
    assert_eq!(verdicts, [Verdict::Listed; 50]);
}

#[tokio::test]
async fn large_bulk_check_is_split_into_several_requests() {
    let cluster = ScriptedCluster::start().await;
    let numbers = 12_015_550_000..12_015_550_000 + 2 * wire::NodeCheckRequest::MAX_NUMBERS as u64 + 1;
    let numbers: Vec<PhoneNumber> = numbers.map(|digits| PhoneNumber::from_u64(digits).expect("a number")).collect();
    let scope = CallScope::tenant(DEFAULT_TENANT_ID);
    let results = cluster.client.check(&numbers, &scope, "r", Instant::now() + TIMEOUT).await;
    assert_eq!(results.evaluations.len(), numbers.len());
    assert!(results.evaluations.distinct().iter().all(|evaluation| evaluation.verdict() == Verdict::Clear));
}

/// Node 2's address also leads to node 1, and node 3, whose log is newer, is unreachable. Node 1 alone must not make a
/// number CLEAR.
#[tokio::test]
async fn one_process_at_the_addresses_of_two_nodes_counts_once() {
    for verifies_id in [true, false] {
        let cluster = ScriptedCluster::start().await;
        cluster.nodes[0].script.lock().verifies_id = verifies_id;
        cluster.nodes[2].script.lock().behavior = Behavior::Hangs;
        let mut catalog = cluster.catalog.clone();
        catalog.nodes.get_mut(&2).expect("joined").addresses.service = cluster.nodes[0].address.clone();
        catalog.revision += 1;
        cluster.cache.offer(catalog).expect("the cluster ID matches");
        let verdict = check(&cluster.client, Duration::from_millis(500)).await;
        assert_eq!(verdict, Verdict::Unknown(Cause::Unavailable));
        {
            let mut third = cluster.nodes[2].script.lock();
            third.behavior = Behavior::Responds;
            third.last_index = 2;
            third.opt_out = Some(opt_out());
        }
        assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Listed);
    }
}

#[tokio::test]
async fn replica_status_queries_every_node_with_an_address() {
    let cluster = ScriptedCluster::start().await;
    let fourth = ScriptedNode::start(4).await;
    let mut catalog = cluster.catalog.clone();
    for (id, service) in [(4, fourth.address.clone()), (5, String::new())] {
        let addresses = dnc_core::catalog::NodeAddresses { service, raft: "n:2".into() };
        catalog.nodes.insert(
            id,
            dnc_core::catalog::Node { id, incarnation: 0, addresses, zone: String::new(), release: Default::default() },
        );
    }
    catalog.revision += 1;
    cluster.cache.offer(catalog).expect("the cluster ID matches");
    let status = cluster.client.replicas(Instant::now() + TIMEOUT).await;
    assert!(status.iter().all(|status| status.result.is_ok()), "{status:?}");
    assert_eq!(status.iter().map(|status| status.node).collect::<Vec<_>>(), [1, 2, 3, 4]);
    // Version status is requested only from nodes that have replicas.
    let (registry, version) = (dnc_core::base::ids::RegistryId(1), dnc_core::base::ids::VersionId(1));
    let status = cluster.client.version_status(registry, version, Instant::now() + TIMEOUT).await;
    assert_eq!(status.len(), 3);
}

#[tokio::test]
async fn response_from_wrong_node_does_not_acknowledge_a_write() {
    let cluster = ScriptedCluster::start().await;
    let barrier = ShardCommand::Barrier { revision: 1 };
    let soon = || Instant::now() + Duration::from_millis(300);
    assert!(cluster.client.write(ShardId(0), &barrier, Instant::now() + TIMEOUT).await.is_ok());
    cluster.update_all(|script| {
        script.verifies_id = false;
        script.id = 9;
    });
    let result = cluster.client.write(ShardId(0), &barrier, soon()).await;
    assert_eq!(result, Err(WriteError::OutcomeUnknown(ShardId(0))));
    // Nodes that verify the target ID reject the write, so it was definitely not applied.
    cluster.update_all(|script| script.verifies_id = true);
    let result = cluster.client.write(ShardId(0), &barrier, soon()).await;
    assert_eq!(result, Err(WriteError::NoLeader(ShardId(0))));
    assert!(cluster.client.replicas(soon()).await.iter().all(|status| status.result.is_err()));
}

#[tokio::test]
async fn rejected_write_fails_over_or_reports_the_reason() {
    let cluster = ScriptedCluster::start().await;
    let barrier = ShardCommand::Barrier { revision: 1 };
    cluster.update_all(|script| script.rejects_writes = script.id != 2);
    assert!(cluster.client.write(ShardId(0), &barrier, Instant::now() + TIMEOUT).await.is_ok());
    cluster.update_all(|script| script.rejects_writes = true);
    let result = cluster.client.write(ShardId(0), &barrier, Instant::now() + Duration::from_millis(300)).await;
    assert_eq!(result, Err(WriteError::NotAccepting { shard: ShardId(0), reason: "its disk is full".into() }));
}

/// Nodes drop the list versions of a view that is 2 activations old, so no response for that view is sufficient.
#[tokio::test]
async fn a_router_two_activations_behind_catches_up_from_the_node_that_is_ahead() {
    let cluster = ScriptedCluster::start().await;
    let mut newer = cluster.catalog.clone();
    activate_empty_federal_list(&mut newer);
    activate_empty_federal_list(&mut newer);
    cluster.update_all(|script| {
        script.view_range = (newer.view_revision, newer.view_revision);
        script.gossips = false;
    });
    {
        let mut second = cluster.nodes[1].script.lock();
        second.gossips = true;
        second.catalog = Some(newer.clone());
    }
    let started = Instant::now();
    assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
    assert!(started.elapsed() < TIMEOUT / 2);
    assert_eq!(cluster.client.snapshot().catalog.revision, newer.revision);
}

#[tokio::test]
async fn outdated_router_catches_up_from_the_meta_group() {
    let cluster = ScriptedCluster::start().await;
    let mut newer = cluster.catalog.clone();
    activate_empty_federal_list(&mut newer);
    cluster.update_all(|script| {
        script.barrier = newer.revision;
        script.view_range = (0, newer.view_revision);
        script.gossips = false;
    });
    let (client, cache) = (cluster.client.clone(), cluster.cache.clone());
    let task = tokio::spawn(async move { check(&client, TIMEOUT).await });
    // Wait until the check has started with the older catalog.
    while cluster.check_count() == 0 {
        tokio::task::yield_now().await;
    }
    cache.offer(newer).expect("the cluster ID matches");
    assert_eq!(timeout(TIMEOUT / 2, task).await.expect("in time").expect("no panic"), Verdict::Clear);
}

#[tokio::test]
async fn unobtainable_newer_catalog_returns_unknown() {
    let cluster = ScriptedCluster::start().await;
    cluster.update_all(|script| script.barrier = u64::MAX);
    let verdict = check(&cluster.client, Duration::from_millis(300)).await;
    assert_eq!(verdict, Verdict::Unknown(Cause::Unavailable));
}

#[tokio::test]
async fn immediate_errors_are_retried_with_backoff_until_the_deadline() {
    let cluster = ScriptedCluster::start().await;
    for behavior in [Behavior::Fails, Behavior::NoResult(wire::NoAnswer::Starting)] {
        cluster.update_all(|script| {
            script.behavior = behavior.clone();
            script.check_count = 0;
        });
        let started = Instant::now();
        let verdict = check(&cluster.client, Duration::from_millis(500)).await;
        assert_eq!(verdict, Verdict::Unknown(Cause::Unavailable));
        assert!(started.elapsed() < TIMEOUT / 2);
        // Waves start after 0, 15, 45, 105, 205, 305 and 405 ms, each with at most 3 calls.
        assert!(cluster.check_count() <= 21, "{} calls", cluster.check_count());
    }
}

#[tokio::test]
async fn unreachable_majority_returns_unknown_immediately() {
    let mut cluster = ScriptedCluster::start().await;
    cluster.nodes[0].script.lock().leadership = Some(Leadership::WithoutLease);
    assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
    cluster.nodes.truncate(2);
    assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
    cluster.nodes.truncate(1);
    for _ in 0..3 {
        let started = Instant::now();
        assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Unknown(Cause::Unavailable));
        assert!(started.elapsed() < TIMEOUT / 2);
    }
    // A leader that holds its lease needs no other replica.
    cluster.nodes[0].script.lock().leadership = Some(Leadership::UnderLease);
    assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
}

#[tokio::test]
async fn write_without_a_connection_is_reported_as_not_applied() {
    let mut cluster = ScriptedCluster::start().await;
    cluster.nodes.clear();
    let barrier = ShardCommand::Barrier { revision: 1 };
    for time_limit in [Duration::ZERO, Duration::from_millis(300)] {
        let result = cluster.client.write(ShardId(0), &barrier, Instant::now() + time_limit).await;
        assert_eq!(result, Err(WriteError::NoLeader(ShardId(0))));
    }
}

#[tokio::test]
async fn later_checks_skip_a_failed_replica() {
    let cluster = ScriptedCluster::with_hedge_delay(TIMEOUT).await;
    cluster.nodes[0].script.lock().behavior = Behavior::NoResult(wire::NoAnswer::NotHere);
    // The first wave rotates through all 3 pairs of nodes, so one of these checks reaches node 1.
    for _ in 0..3 {
        assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
    }
    let checks_before = cluster.nodes[0].check_count();
    assert!(checks_before > 0);
    let started = Instant::now();
    for _ in 0..6 {
        assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
    }
    // On a very slow machine, the replica's failure mark may have expired.
    assert!(cluster.nodes[0].check_count() == checks_before || started.elapsed() > Duration::from_millis(500));
}

#[tokio::test]
async fn slow_replica_is_preferred_to_unresponsive_one() {
    let cluster = ScriptedCluster::start().await;
    cluster.nodes[0].script.lock().behavior = Behavior::Hangs;
    cluster.nodes[2].script.lock().behavior = Behavior::Lags(Duration::from_millis(40));
    // The first wave rotates through all 3 pairs of nodes, so the router observes both unhealthy ones.
    for _ in 0..3 {
        assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
    }
    let (checks_before, started) = (cluster.nodes[0].check_count(), Instant::now());
    for _ in 0..4 {
        assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
    }
    // On a very slow machine, the node's failure mark may have expired.
    assert!(cluster.nodes[0].check_count() == checks_before || started.elapsed() > Duration::from_millis(500));
}

#[tokio::test]
async fn queries_only_the_leader_while_it_holds_its_lease() {
    let cluster = ScriptedCluster::with_hedge_delay(TIMEOUT).await;
    cluster.nodes[1].script.lock().leadership = Some(Leadership::UnderLease);
    // The first wave rotates through all 3 pairs of nodes, so the router finds the leader.
    for _ in 0..3 {
        assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
    }
    let others = || cluster.nodes[0].check_count() + cluster.nodes[2].check_count();
    let checks_before = others();
    cluster.nodes[1].script.lock().opt_out = Some(opt_out());
    for _ in 0..6 {
        assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Listed);
    }
    assert_eq!(others(), checks_before);

    // Without its lease, the leader is only 1 of 3 replicas. The others are queried without the hedging delay.
    cluster.nodes[1].script.lock().leadership = Some(Leadership::WithoutLease);
    cluster.nodes[1].script.lock().opt_out = None;
    for index in [0, 2] {
        let mut script = cluster.nodes[index].script.lock();
        (script.last_index, script.opt_out) = (9, Some(opt_out()));
    }
    for _ in 0..3 {
        assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Listed);
    }
    assert!(others() > checks_before);
}

#[tokio::test]
async fn falls_back_to_a_majority_when_the_leased_leader_fails() {
    let cluster = ScriptedCluster::start().await;
    cluster.nodes[1].script.lock().leadership = Some(Leadership::UnderLease);
    for _ in 0..3 {
        assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
    }
    for behavior in [Behavior::Hangs, Behavior::Fails, Behavior::NoResult(wire::NoAnswer::NotHere)] {
        cluster.nodes[1].script.lock().behavior = behavior;
        let started = Instant::now();
        assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
        assert!(started.elapsed() < TIMEOUT / 2);
    }
}

#[tokio::test]
async fn a_replica_that_lags_or_hangs_is_not_waited_for() {
    let cluster = ScriptedCluster::start().await;
    for behavior in [Behavior::Lags(TIMEOUT), Behavior::Hangs] {
        cluster.nodes[2].script.lock().behavior = behavior;
        for _ in 0..3 {
            let started = Instant::now();
            assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
            assert!(started.elapsed() < TIMEOUT / 2);
        }
    }
}

#[tokio::test]
async fn outdated_node_gets_one_catalog_push_at_a_time() {
    let cluster = ScriptedCluster::start().await;
    cluster.update_all(|script| {
        script.view_range = (0, 0);
        script.gossips = false;
    });
    let started = Instant::now();
    let checks = (0..20).map(|_| check(&cluster.client, Duration::from_millis(200)));
    futures::future::join_all(checks).await;
    // Each push times out after 300 ms, and the next one does not start before that.
    let max_offers = 1 + started.elapsed().as_millis() / 300;
    let offers: Vec<usize> = cluster.nodes.iter().map(|node| node.script.lock().offers).collect();
    assert!(offers.iter().any(|offers| *offers > 0), "{offers:?}");
    assert!(offers.iter().all(|offers| *offers as u128 <= max_offers), "{offers:?}");
}

#[tokio::test]
async fn reconnects_after_an_address_leads_to_the_wrong_node() {
    let cluster = ScriptedCluster::start().await;
    let replacement = ScriptedNode::start(2).await;
    replacement.script.lock().view_range = (0, cluster.catalog.view_revision);
    cluster.nodes[1].script.lock().id = 4;
    cluster.nodes[2].script.lock().behavior = Behavior::Hangs;
    let verdict = check(&cluster.client, Duration::from_millis(200)).await;
    assert_eq!(verdict, Verdict::Unknown(Cause::Unavailable));
    let addresses = [&cluster.nodes[0], &replacement, &cluster.nodes[2]].map(|node| node.address.as_str());
    let mut moved = bootstrap_catalog(&addresses);
    moved.revision = cluster.catalog.revision + 1;
    cluster.cache.offer(moved).expect("the cluster ID matches");
    assert_eq!(check(&cluster.client, TIMEOUT).await, Verdict::Clear);
}
