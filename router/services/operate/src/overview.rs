//! Converts a cluster snapshot to the API's status, node and shard messages. Does no I/O.
//!
//! In the API, `shards_led` counts the shards that have a leader, a problem's `what` is its message, a plan's `left`
//! counts its remaining moves, and a replica is "away" if its node is unreachable.
//! A *vacant* replica slot has been empty since its shard was recovered without a quorum.

use std::net::SocketAddr;

use dnc_core::catalog::{Node, NodeMode};
use dnc_proto::v1;

use super::health::{self, Problem};
use super::snapshot::{ClusterSnapshot, ReplicaHealth, ShardStatus};
use super::{forecast, progress};

/// Builds the cluster status. `extra_problems` are merged with the problems found in the snapshot.
pub fn status(snapshot: &ClusterSnapshot, extra_problems: Vec<Problem>, now_ms: u64) -> v1::ClusterStatus {
    let mut problems = health::problems(snapshot);
    problems.extend(extra_problems);
    problems.sort_by_key(|problem| problem.severity);
    let count_shards =
        |predicate: fn(&ShardStatus) -> bool| to_u32(snapshot.shards.iter().filter(|shard| predicate(shard)).count());
    v1::ClusterStatus {
        healthy: health::is_healthy(&problems),
        problems: problems.into_iter().map(problem_to_proto).collect(),
        failures_tolerated: to_u32(health::failures_tolerated(&snapshot.shards)),
        depends_on_one_machine: depends_on_one_machine(snapshot),
        shards: to_u32(snapshot.shards.len()),
        shards_led: count_shards(|shard| shard.leader.is_some()),
        shards_under_replicated: count_shards(ShardStatus::is_under_replicated),
        shards_without_majority: count_shards(|shard| shard.failures_tolerated().is_none()),
        nodes: nodes(snapshot).nodes,
        plan: snapshot.catalog.rebalance.plan.as_ref().map(|plan| progress::for_running_plan(plan, snapshot, now_ms)),
        revision: snapshot.catalog.revision,
        ..v1::ClusterStatus::default()
    }
}

fn depends_on_one_machine(snapshot: &ClusterSnapshot) -> bool {
    snapshot.shards.iter().any(|shard| {
        let nodes = shard.replicas.iter().filter_map(|(node, _)| snapshot.catalog.nodes.get(node));
        has_critical_host(&Vec::from_iter(nodes.map(|node| node.addresses.service.as_str())))
    })
}

/// Whether at least half of the addresses have the same host. All loopback addresses are one host.
fn has_critical_host(addresses: &[&str]) -> bool {
    let hosts = addresses.iter().map(|address| match address.parse::<SocketAddr>() {
        Ok(address) if address.ip().is_loopback() => "localhost",
        _ => address.rsplit_once(':').map_or(*address, |(host, _)| host),
    });
    hosts.clone().any(|host| hosts.clone().filter(|other| *other == host).count() * 2 >= addresses.len())
}

/// Builds the API message that lists all nodes.
pub fn nodes(snapshot: &ClusterSnapshot) -> v1::ClusterNodes {
    let nodes = snapshot.catalog.nodes.values().map(|node| node_to_proto(snapshot, node)).collect();
    v1::ClusterNodes { nodes, revision: snapshot.catalog.revision }
}

/// Builds the API message that lists all shards.
pub fn shards(snapshot: &ClusterSnapshot) -> v1::ClusterShards {
    let shards = snapshot.shards.iter().map(|shard| shard_to_proto(snapshot, shard)).collect();
    v1::ClusterShards { shards, revision: snapshot.catalog.revision }
}

/// Builds the API message for one node. `answers` means that it is reachable, `failed` counts the replicas that it
/// should run but does not, and `idle` means that it has no replicas and no pending moves.
pub fn node_to_proto(snapshot: &ClusterSnapshot, node: &Node) -> v1::ClusterNode {
    let id = node.id;
    let report = snapshot.report(id);
    let incoming = snapshot.shards.iter().filter(|shard| shard.incoming == Some(id)).count();
    let not_running = snapshot.replicas_on(id).filter(|(_, state)| *state == ReplicaHealth::NotRunning).count();
    v1::ClusterNode {
        node: id,
        address: node.addresses.service.clone(),
        raft_address: node.addresses.raft.clone(),
        zone: node.zone.clone(),
        duty: mode_name(snapshot.catalog.node_mode(id)).into(),
        answers: report.is_ok(),
        error: report.err().map(str::to_owned),
        replicas: to_u32(snapshot.replicas_on(id).count()),
        leaders: to_u32(snapshot.shards.iter().filter(|shard| shard.leader == Some(id)).count()),
        incoming: to_u32(incoming),
        failed: to_u32(not_running),
        bytes: snapshot.replicas_on(id).map(|(shard, _)| shard.bytes).sum(),
        idle: snapshot.is_idle(id),
    }
}

/// Returns a node mode's name, which the API calls its `duty`.
pub fn mode_name(mode: NodeMode) -> &'static str {
    match mode {
        NodeMode::Serving => "serving",
        NodeMode::Draining => "draining",
        NodeMode::Lost => "lost",
    }
}

/// Converts a count for the API. Counts from a catalog are far below `u32::MAX`, so this does not saturate in practice.
pub fn to_u32(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

fn shard_to_proto(snapshot: &ClusterSnapshot, shard: &ShardStatus) -> v1::ClusterShard {
    let placed = shard.replicas.iter().map(|(node, state)| (*node, state.as_str()));
    let incoming = shard.incoming.map(|node| (node, "incoming"));
    let vacant = shard.vacant.iter().map(|slot| (*slot, "vacant"));
    let replica = |(node, state): (u64, &str)| v1::ClusterReplica { node, state: state.into() };
    let replica_move = snapshot.catalog.rebalance.plan.as_ref().and_then(|plan| plan.current_move(shard.id));
    v1::ClusterShard {
        shard: shard.id.0,
        leader: shard.leader,
        replicas: placed.chain(incoming).chain(vacant).map(replica).collect(),
        bytes: shard.bytes,
        suppressions: shard.suppressions,
        numbers: shard.numbers,
        failures_tolerated: shard.failures_tolerated().map(to_u32),
        r#move: replica_move.map(|replica_move| forecast::move_to_proto(snapshot, replica_move)),
    }
}

fn problem_to_proto(problem: Problem) -> v1::ClusterProblem {
    v1::ClusterProblem {
        severity: problem.severity.as_str().into(),
        what: problem.diagnostic.message,
        code: problem.diagnostic.code,
        params: problem.diagnostic.params,
        advice: problem.advice,
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::base::ids::{RequestId, ShardId};
    use dnc_core::catalog::testing::apply_ok;
    use dnc_core::catalog::{Change, Move, PlanInfo};

    use super::super::fixture::{FakeReports, four_node_catalog};
    use super::*;

    #[test]
    fn host_with_a_quorum_of_the_replicas_is_critical() {
        assert!(has_critical_host(&["a:1", "a:2", "b:1"]));
        assert!(has_critical_host(&["127.0.0.2:1", "localhost:1", "[::1]:1"]));
        assert!(!has_critical_host(&["a:1", "a:2", "b:1", "b:2", "c:1"]));
    }

    #[test]
    fn status_counts_leaders_under_replicated_shards_and_moves() {
        let mut catalog = four_node_catalog();
        let replica_move = Move { shard: ShardId(1), to: 4, from: 3 };
        let info = PlanInfo { reason: "drain node 3".into(), throttle: 0, created_ms: 0 };
        apply_ok(&mut catalog, Change::SetNodeMode { node: 3, mode: NodeMode::Draining });
        apply_ok(&mut catalog, Change::AdoptPlan { id: RequestId(7), info, moves: vec![replica_move] });
        let reports = FakeReports::healthy(&catalog).with_node_down(2);
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        let status = status(&snapshot, Vec::new(), 1_000);
        assert!(!status.healthy);
        assert_eq!((status.shards, status.shards_led, status.shards_under_replicated), (2, 2, 2));
        assert_eq!((status.shards_without_majority, status.failures_tolerated), (0, 0));
        assert_eq!(status.plan.expect("a running plan").left, 1);
        let node_status = |node: usize| &status.nodes[node - 1];
        assert_eq!((node_status(1).replicas, node_status(1).leaders, node_status(1).answers), (2, 2, true));
        assert_eq!((node_status(2).answers, node_status(2).error.as_deref()), (false, Some("no answer in time")));
        assert_eq!((node_status(3).duty.as_str(), node_status(3).idle), ("draining", false));
        assert_eq!((node_status(4).incoming, node_status(4).idle), (1, false));
        let shards = shards(&snapshot).shards;
        let states: Vec<&str> = shards[1].replicas.iter().map(|replica| replica.state.as_str()).collect();
        assert_eq!(states, ["leader", "away", "follower", "incoming"]);
        assert_eq!(shards[1].r#move.map(|replica_move| (replica_move.from, replica_move.to)), Some((3, 4)));
        assert_eq!((shards[0].r#move, shards[0].failures_tolerated), (None, Some(0)));
    }
}
