//! Explains the state of a shard or node in prose, with advice for the operator. Does no I/O.
//!
//! In a replica's report, `has_view` means that the active lists are in memory, and `placed` is the catalog revision
//! that assigned the replica to its node.
//! A *vacant* replica slot has been empty since its shard was recovered without a quorum.

use std::collections::BTreeSet;

use dnc_clock as clock;
use dnc_core::base::ids::{NodeId, Position, ShardId};
use dnc_core::catalog::moving::step::{self, MoveBlocker, MoveStep, MoveTarget};
use dnc_core::catalog::{Move, Node, NodeMode};
use dnc_proto::{internal as wire, v1};

use super::advice::{Command, offer};
use super::health::{Severity, format_shards};
use super::node_health;
use super::snapshot::{ClusterSnapshot, ReplicaHealth, ShardStatus};

/// Explains a shard's state. Returns `None` if there is no such shard.
pub fn shard(snapshot: &ClusterSnapshot, id: ShardId) -> Option<v1::Explanation> {
    let shard = snapshot.shard(id)?;
    let replicas_up = format!("{} of {} replicas are up", shard.voting_count(), shard.replicas.len());
    let plan = snapshot.catalog.rebalance.plan.as_ref();
    let replica_move = plan.and_then(|plan| plan.current_move(id));
    let state = match (shard.leader, shard.failures_tolerated()) {
        (_, None) => format!("it has no quorum: {replicas_up}; its numbers are UNKNOWN, and opt-outs for them fail"),
        (None, _) => format!("it has no leader: {replicas_up}; opt-outs for its numbers are delayed"),
        (Some(leader), _) => match replica_move {
            None => format!("it is led by node {leader}; {replicas_up}"),
            Some(replica_move) => format!(
                "it is led by node {leader}; {replicas_up}; its replica on node {} is moving to node {}",
                replica_move.from, replica_move.to
            ),
        },
    };
    let mut details: Vec<String> =
        shard.replicas.iter().map(|replica| describe_replica(snapshot, shard, *replica)).collect();
    details.extend(snapshot.catalog.recoveries.for_shard(id).map(|(recovery, survivor)| {
        format!(
            "it was recovered without a quorum at {}, from node {}: writes that only nodes {:?} had are lost ({})",
            clock::format_rfc3339(recovery.at_ms),
            survivor.node,
            recovery.lost.keys().collect::<Vec<_>>(),
            recovery.reason
        )
    }));
    if !shard.vacant.is_empty() {
        details.push(format!("{} of its replicas still have to be rebuilt after the recovery", shard.vacant.len()));
    }
    let mut advice = Vec::new();
    if let (Some(replica_move), Some(plan)) = (replica_move, plan) {
        let (description, hint) = describe_move(snapshot, shard, replica_move, plan.adopted_revision, plan.cancelled);
        details.push(description);
        advice.extend(hint);
    }
    let nodes = snapshot.catalog.hosts(id).into_iter().filter_map(|node| snapshot.catalog.nodes.get(&node));
    advice.extend(nodes.flat_map(|node| urgent_advice(snapshot, node)));
    if advice.is_empty() && shard.leader.is_none() {
        advice.push(
            "wait 2 seconds for an election; if no leader is elected, check that the nodes can reach each other".into(),
        );
    }
    Some(v1::Explanation { subject: format!("shard {}", id.0), state, details, advice })
}

/// Explains a node's state. Returns `None` if there is no such node.
pub fn node(snapshot: &ClusterSnapshot, id: NodeId) -> Option<v1::Explanation> {
    let record = snapshot.catalog.nodes.get(&id)?;
    let report = snapshot.report(id);
    let replicas = snapshot.replicas_on(id).count();
    let leaderships = snapshot.shards.iter().filter(|shard| shard.leader == Some(id)).count();
    let mode = match snapshot.catalog.node_mode(id) {
        NodeMode::Serving => "it is in service",
        NodeMode::Draining => "it is being drained",
        NodeMode::Lost => "it is marked as lost",
    };
    let reachability = report.map_or_else(|error| format!("is unreachable: {error}"), |_| "is reachable".into());
    let state = format!("{mode} and {reachability}; it has {replicas} replicas and leads {leaderships} shards");
    let mut details = vec![format!(
        "service address {}, Raft address {}, zone {}",
        or_none(&record.addresses.service),
        or_none(&record.addresses.raft),
        or_none(&record.zone)
    )];
    if let Some(plan) = &snapshot.catalog.rebalance.plan {
        let shards = |predicate: &dyn Fn(&Move) -> bool| -> Vec<ShardId> {
            plan.remaining
                .iter()
                .filter(|replica_move| predicate(replica_move))
                .map(|replica_move| replica_move.shard)
                .collect()
        };
        let (outgoing, incoming) =
            (shards(&|replica_move| replica_move.from == id), shards(&|replica_move| replica_move.to == id));
        if !outgoing.is_empty() {
            details.push(format!("{} replicas still to move off it: {}", outgoing.len(), format_shards(&outgoing)));
        }
        if !incoming.is_empty() {
            details.push(format!("{} replicas still to move to it: {}", incoming.len(), format_shards(&incoming)));
        }
    }
    let problems = node_health::problems(snapshot, record);
    details.extend(problems.iter().map(|problem| problem.diagnostic.to_string()));
    let advice = problems.into_iter().map(|problem| problem.advice).collect();
    Some(v1::Explanation { subject: format!("node {id}"), state, details, advice })
}

/// Returns the advice for a node's problems that can affect its shards, which excludes notices.
fn urgent_advice<'a>(snapshot: &'a ClusterSnapshot, node: &'a Node) -> impl Iterator<Item = String> + 'a {
    let problems = node_health::problems(snapshot, node).into_iter();
    let urgent = problems.filter(|problem| problem.severity != Severity::Notice);
    urgent.map(|problem| format!("node {}: {}", node.id, problem.advice))
}

fn describe_replica(snapshot: &ClusterSnapshot, shard: &ShardStatus, (node, state): (NodeId, ReplicaHealth)) -> String {
    match state {
        ReplicaHealth::Leader => format!("node {node} is the leader"),
        ReplicaHealth::Follower if shard.leader.is_some() => format!("node {node} is a follower"),
        ReplicaHealth::Follower => format!("node {node} is reachable but has no leader"),
        ReplicaHealth::Loading => format!("node {node} is voting, but is still loading the active lists"),
        ReplicaHealth::NotRunning => format!("node {node} is reachable but is not running the replica"),
        ReplicaHealth::Unreachable => {
            format!("node {node} is unreachable: {}", snapshot.report(node).err().unwrap_or("no response"))
        }
    }
}

/// Describes a replica move's next step or the reason that it is waiting, with optional advice.
fn describe_move(
    snapshot: &ClusterSnapshot,
    shard: &ShardStatus,
    replica_move: &Move,
    plan_revision: u64,
    cancelled: bool,
) -> (String, Option<String>) {
    let (to, from) = (replica_move.to, replica_move.from);
    let group = shard.leader.and_then(|leader| snapshot.replica(shard.id, leader)).and_then(group_state);
    let target = snapshot.replica(shard.id, to);
    let target = MoveTarget {
        is_running: target.is_some_and(|replica| replica.placed >= plan_revision),
        has_view: target.is_some_and(|replica| replica.has_view),
    };
    let replicas: Vec<NodeId> = shard.replicas.iter().map(|(node, _)| *node).collect();
    match step::next_step(replica_move, &replicas, group.as_ref(), target, cancelled) {
        MoveStep::Wait(MoveBlocker::Leader) => {
            ("the move is waiting for a leader to report the shard's membership".into(), None)
        }
        MoveStep::Wait(MoveBlocker::Commit) => ("the move is waiting for a membership change to commit".into(), None),
        MoveStep::Wait(MoveBlocker::Start) if snapshot.report(to).is_err() => (
            format!("the move is waiting for node {to}, which is unreachable"),
            Some(format!("restart the target node, or {}", offer(snapshot, "cancel the plan", Command::Cancel))),
        ),
        MoveStep::Wait(MoveBlocker::Start) => (
            format!("the move is waiting for node {to} to start the new replica"),
            Some("if this persists, check the target node's log".into()),
        ),
        MoveStep::Wait(MoveBlocker::CatchUp) => {
            let lag = group.as_ref().map_or(0, |group| log_lag(group, to));
            (format!("the new replica on node {to} is catching up; it is {lag} log entries behind"), None)
        }
        MoveStep::Wait(MoveBlocker::View) => {
            (format!("the new replica on node {to} is loading the active lists into memory"), None)
        }
        MoveStep::Wait(MoveBlocker::UnexpectedVoters) => (
            "the shard's voters match neither the placement before the move nor the one after it".into(),
            Some(format!(
                "the membership was changed outside the plan, so report this as a bug; {}",
                offer(snapshot, "cancel the plan", Command::Cancel)
            )),
        ),
        MoveStep::AddLearner => {
            (format!("the move is queued or starting: node {to} will receive the log as a learner"), None)
        }
        MoveStep::Transfer(new_leader) => (format!("node {from} will transfer leadership to node {new_leader}"), None),
        MoveStep::SetVoters(_) => (format!("node {to} will replace node {from} as a voter"), None),
        MoveStep::FinishJoint => ("an interrupted membership change will be completed".into(), None),
        MoveStep::RemoveLearner => {
            (format!("the plan was canceled: the new replica on node {to} is being removed"), None)
        }
        MoveStep::Finish => ("the membership change is complete; the catalog is about to record the move".into(), None),
        MoveStep::Drop => ("the plan was canceled before this move started".into(), None),
    }
}

/// Returns how many log entries the replica on `node` is behind its leader.
fn log_lag(group: &step::GroupState, node: NodeId) -> u64 {
    let index = |position: Option<Position>| position.map_or(0, |position| position.index);
    index(group.last).saturating_sub(index(group.matched.get(&node).copied().flatten()))
}

/// Extracts the Raft group's state from the report of a shard's leader.
fn group_state(leader: &wire::Replica) -> Option<step::GroupState> {
    let report = leader.group.as_ref()?;
    let to_position = |position: wire::LogPosition| Position { term: position.term, index: position.index };
    let voters = report.voters.iter().map(|set| set.nodes.iter().copied().collect::<BTreeSet<NodeId>>());
    Some(step::GroupState {
        leader: leader.leader,
        voters: voters.collect(),
        learners: report.learners.iter().copied().collect(),
        committed: report.committed,
        last: leader.last.map(to_position),
        matched: report.matched.iter().map(|matched| (matched.node, matched.at.map(to_position))).collect(),
    })
}

fn or_none(text: &str) -> &str {
    if text.is_empty() { "(none)" } else { text }
}

#[cfg(test)]
mod tests {
    use dnc_core::base::ids::RequestId;
    use dnc_core::catalog::testing::apply_ok;
    use dnc_core::catalog::{Catalog, Change, PlanInfo};

    use super::super::fixture::{FakeReports, four_node_catalog};
    use super::*;

    /// Returns a catalog in which shard 0 is moving from node 3 to node 4.
    fn catalog_with_move() -> Catalog {
        let mut catalog = four_node_catalog();
        let replica_move = Move { shard: ShardId(0), to: 4, from: 3 };
        let info = PlanInfo { reason: "drain node 3".into(), throttle: 0, created_ms: 0 };
        apply_ok(&mut catalog, Change::SetNodeMode { node: 3, mode: NodeMode::Draining });
        apply_ok(&mut catalog, Change::AdoptPlan { id: RequestId(7), info, moves: vec![replica_move] });
        catalog
    }

    fn explain_first_shard(catalog: &Catalog, reports: &FakeReports) -> v1::Explanation {
        shard(&ClusterSnapshot::new(catalog, &reports.nodes), ShardId(0)).expect("an explanation")
    }

    #[test]
    fn healthy_shard_shows_leader_and_no_advice() {
        let catalog = four_node_catalog();
        let explanation = explain_first_shard(&catalog, &FakeReports::healthy(&catalog));
        assert_eq!(explanation.state, "it is led by node 1; 3 of 3 replicas are up");
        assert_eq!(explanation.details, ["node 1 is the leader", "node 2 is a follower", "node 3 is a follower"]);
        assert!(explanation.advice.is_empty());
        assert_eq!(shard(&ClusterSnapshot::new(&catalog, &[]), ShardId(2)), None);
    }

    #[test]
    fn shard_shows_advice_for_each_unreachable_node() {
        let catalog = four_node_catalog();
        let explanation =
            explain_first_shard(&catalog, &FakeReports::healthy(&catalog).with_node_down(3).with_node_down(2));
        assert!(explanation.state.contains("no quorum: 1 of 3"), "{}", explanation.state);
        assert_eq!(explanation.details[2], "node 3 is unreachable: no answer in time");
        assert!(explanation.advice[0].starts_with("node 2: restart it at n2:1"), "{:?}", explanation.advice);
        assert_eq!(explanation.advice.len(), 2);
    }

    #[test]
    fn each_stage_of_a_move_is_described() {
        let catalog = catalog_with_move();
        let move_detail = |reports: &FakeReports| explain_first_shard(&catalog, reports).details[3].clone();
        let plan_revision = catalog.rebalance.plan.as_ref().expect("a plan").adopted_revision;
        assert!(move_detail(&FakeReports::healthy(&catalog)).contains("for node 4 to start"));
        assert!(
            move_detail(&FakeReports::healthy(&catalog).with_node_down(4)).contains("node 4, which is unreachable")
        );
        let mut reports = FakeReports::healthy(&catalog).with_learner(4, 0, &[1, 2, 3], plan_revision);
        assert!(move_detail(&reports).contains("node 4 will receive the log"));
        reports.replica_mut(1, 0).group.as_mut().expect("the group's state").learners = vec![4];
        assert!(move_detail(&reports).contains("it is 100 log entries behind"));
        let at = Some(wire::LogPosition { term: 1, index: 99 });
        reports
            .replica_mut(1, 0)
            .group
            .as_mut()
            .expect("the group's state")
            .matched
            .push(wire::Matched { node: 4, at });
        reports.replica_mut(4, 0).has_view = false;
        assert!(move_detail(&reports).contains("into memory"));
        reports.replica_mut(4, 0).has_view = true;
        assert!(move_detail(&reports).contains("node 4 will replace node 3 as a voter"));
    }

    #[test]
    fn node_shows_mode_pending_moves_and_advice() {
        let catalog = catalog_with_move();
        let reports = FakeReports::healthy(&catalog);
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        let explanation = node(&snapshot, 3).expect("an explanation");
        assert!(
            explanation.state.starts_with("it is being drained and is reachable; it has 2 replicas"),
            "{}",
            explanation.state
        );
        assert_eq!(explanation.details[1], "1 replicas still to move off it: shard 0");
        assert_eq!(node(&snapshot, 4).expect("an explanation").details[1], "1 replicas still to move to it: shard 0");
        assert_eq!(node(&snapshot, 9), None);
        let reports = FakeReports::healthy(&catalog).with_node_down(2);
        let explanation = node(&ClusterSnapshot::new(&catalog, &reports.nodes), 2).expect("an explanation");
        assert!(explanation.advice[0].contains("first wait for the running plan"), "{:?}", explanation.advice);
    }
}
