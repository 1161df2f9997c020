//! Diagnoses the problems of one node, with advice for each. Does no I/O.
//!
//! Advice names a command that changes the cluster only through [`offer`].

use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::{Node, NodeMode, RepairState};
use dnc_diagnostic::{Diagnostic, reason};

use super::advice::{Command, can_recommission, offer};
use super::health::{DISK_ADVICE, Problem, Severity, format_shards};
use super::progress;
use super::snapshot::{ClusterSnapshot, ReplicaHealth, ShardStatus};

/// Returns the problems of one node.
pub fn problems(snapshot: &ClusterSnapshot, node: &Node) -> Vec<Problem> {
    let id = node.id;
    let shards_in_state = |state: ReplicaHealth| -> Vec<ShardId> {
        snapshot.replicas_on(id).filter(|(_, actual)| *actual == state).map(|(shard, _)| shard.id).collect()
    };
    let replicas = snapshot.replicas_on(id).count();
    let problem = |severity, diagnostic: Diagnostic, advice: String| Problem { severity, diagnostic, advice };
    let mut problems = Vec::new();
    if let Err(error) = snapshot.report(id) {
        problems.push(node_unreachable(snapshot, node, replicas, error));
    }
    if let Some(error) = snapshot.disk_error(id) {
        // Reference: A node cannot write to its disk, so it serves checks but cannot lead; free or repair the disk.
        let diagnostic = reason!("node_read_only", node = id)
            .message(format!("node {id} is read-only and cannot lead: {error}; it still serves checks"));
        problems.push(problem(Severity::Degraded, diagnostic, DISK_ADVICE.into()));
    }
    problems.extend(repair_problem(snapshot, id));
    let missing = shards_in_state(ReplicaHealth::NotRunning);
    if !missing.is_empty() {
        // Reference: A node is not running some of its replicas; check its log.
        let diagnostic = reason!("replicas_not_running", node = id)
            .message(format!("node {id} is not running its replicas of {}", format_shards(&missing)));
        let advice = format!(
            "check its log; if its disk is damaged, {}",
            offer(snapshot, "stop the node and replace it", Command::Replace(id))
        );
        problems.push(problem(Severity::Degraded, diagnostic, advice));
    }
    let loading = shards_in_state(ReplicaHealth::Loading);
    if !loading.is_empty() {
        // Reference: A node has not loaded the active lists of some shards into memory yet.
        let diagnostic = reason!("lists_loading", node = id)
            .message(format!("node {id} has not loaded the active lists of {} into memory", format_shards(&loading)));
        let is_sole_copy = |(shard, state): (&ShardStatus, ReplicaHealth)| {
            state == ReplicaHealth::Loading && shard.replicas.len() == 1 && !shard.vacant.is_empty()
        };
        let advice = match snapshot.replicas_on(id).any(is_sole_copy) {
            true if snapshot.catalog.recoveries.awaiting_replay().is_some() => "wait for the replay of the change log",
            true => {
                "if this lasts, the recovered replica has missed an import; import that registry's full list again, with the \
                 files of all area codes: dnc import --registry NAME --force FILE..."
            }
            false => {
                "wait while it loads them from disk or from its peers; the other replicas serve checks in the meantime"
            }
        };
        problems.push(problem(Severity::Degraded, diagnostic, advice.into()));
    }
    problems.extend(mode_problem(snapshot, id, replicas));
    problems
}

/// Reports the repair state of a node that found corrupt data or was abandoned in a recovery.
fn repair_problem(snapshot: &ClusterSnapshot, id: NodeId) -> Option<Problem> {
    let (diagnostic, advice) = match snapshot.catalog.rebalance.repairs.get(&id)? {
        RepairState::Granted if snapshot.catalog.recoveries.is_declared_lost(id) => (
            reason!("node_lost", node = id)
                .message(format!("node {id} was abandoned when its shards were recovered without it")),
            "wait for its replicas to be rebuilt automatically; if no plan is running, add nodes; if the node \
             comes back, it joins with a new ID and without its data"
                .into(),
        ),
        RepairState::Waiting => (
            // Reference: A node found corrupt data, and is waiting for approval to discard it; bring back any nodes
            // that are down.
            reason!("repair_waiting", node = id)
                .message(format!("node {id} found corrupt data and is waiting for approval to discard it")),
            "bring back any nodes that are down; approval is automatic once no other node is being replaced, no \
             plan is running, and each of its shards has a quorum of intact replicas without it"
                .into(),
        ),
        RepairState::Granted => (
            // Reference: A node is discarding its corrupt data, or has rejoined with a new ID and is being rebuilt.
            reason!("repair_in_progress", node = id)
                .message(format!("node {id} found corrupt data and is discarding it")),
            format!(
                "wait for it to rejoin automatically with a new ID; if it does not, restart it, or {}",
                offer(snapshot, "rebuild its replicas on another node", Command::Replace(id))
            ),
        ),
        RepairState::ReplacedBy(successor) => (
            reason!("repair_in_progress", node = id)
                .message(format!("node {id} discarded its corrupt data and rejoined as node {successor}")),
            lost_node_advice(snapshot, id),
        ),
    };
    Some(Problem { severity: Severity::Degraded, diagnostic, advice })
}

/// Reports a node that does not respond. This is only a notice if the node has no replicas.
fn node_unreachable(snapshot: &ClusterSnapshot, node: &Node, replicas: usize, error: &str) -> Problem {
    let id = node.id;
    let severity = if replicas > 0 { Severity::Degraded } else { Severity::Notice };
    let diagnostic = match replicas {
        // Reference: A node does not respond; restart it, or replace it if its data is lost.
        0 => reason!("node_unreachable", node = id)
            .message(format!("node {id} is unreachable ({error}); it has no replicas")),
        _ => reason!("node_unreachable", node = id, replicas)
            .message(format!("node {id} is unreachable ({error}); it has {replicas} replicas")),
    };
    let advice = match snapshot.catalog.node_mode(id) {
        NodeMode::Lost => lost_node_advice(snapshot, id),
        _ if !node.has_addresses() => format!(
            "it lost its data directory, and a new node now has its address; {}",
            offer(snapshot, "replace it", Command::Replace(id))
        ),
        _ if replicas == 0 => {
            format!("restart it, or {}", offer(snapshot, "remove it permanently", Command::Decommission(id)))
        }
        _ => format!(
            "restart it at {}; if its data is lost, {}",
            node.addresses.service,
            offer(snapshot, "rebuild its replicas", Command::Replace(id))
        ),
    };
    Problem { severity, diagnostic, advice }
}

/// Returns the next step for a node that is marked as lost.
fn lost_node_advice(snapshot: &ClusterSnapshot, id: NodeId) -> String {
    let plan = snapshot.catalog.rebalance.plan.as_ref().filter(|plan| !plan.cancelled);
    let is_planned = plan.is_some_and(|plan| plan.remaining.iter().any(|replica_move| replica_move.from == id));
    if snapshot.replicas_on(id).next().is_none() {
        offer(snapshot, "remove it permanently", Command::Decommission(id))
    } else if is_planned && snapshot.has_meta_quorum && !progress::is_stalled(snapshot) {
        "its replicas are being rebuilt on other nodes; follow the progress: dnc cluster history".into()
    } else {
        format!("no rebuild is making progress; {}", offer(snapshot, "rebuild its replicas", Command::Replace(id)))
    }
}

/// Reports a node that an operator has not finished adding, draining or replacing.
fn mode_problem(snapshot: &ClusterSnapshot, id: NodeId, replicas: usize) -> Option<Problem> {
    let mode = snapshot.catalog.node_mode(id);
    let has_plan = snapshot.catalog.rebalance.plan.is_some();
    let notice =
        |diagnostic: Diagnostic, advice: String| Some(Problem { severity: Severity::Notice, diagnostic, advice });
    let or_recommission = |advice: String| match can_recommission(snapshot, id) {
        true => format!("{advice}; or {}", offer(snapshot, "return the node to service", Command::Recommission(id))),
        false => advice,
    };
    match mode {
        NodeMode::Serving if !has_plan && snapshot.is_idle(id) && snapshot.report(id).is_ok() => notice(
            // Reference: A node has no replicas; rebalance the cluster.
            reason!("node_empty", node = id).message(format!("node {id} has no replicas")),
            offer(snapshot, "rebalance the cluster", Command::PlanAndApply),
        ),
        NodeMode::Serving => None,
        NodeMode::Draining | NodeMode::Lost if replicas > 0 && !has_plan => Some(Problem {
            severity: if mode == NodeMode::Lost { Severity::Degraded } else { Severity::Notice },
            // Reference: A node still has replicas to move off, but no plan is running; start one.
            diagnostic: reason!("drain_stalled", node = id)
                .message(format!("node {id} still has {replicas} replicas to move off, but no plan is running")),
            advice: or_recommission(offer(snapshot, "move them", Command::Apply)),
        }),
        NodeMode::Draining if snapshot.is_idle(id) => notice(
            // Reference: A node is drained and has no replicas; decommission it, or put it back in service.
            reason!("node_drained", node = id).message(format!("node {id} is drained and has no replicas")),
            or_recommission(offer(snapshot, "stop it and remove it permanently", Command::Decommission(id))),
        ),
        NodeMode::Lost if snapshot.is_idle(id) && snapshot.report(id).is_ok() => notice(
            reason!("node_lost", node = id).message(format!("node {id} is marked as lost and has no replicas")),
            lost_node_advice(snapshot, id),
        ),
        NodeMode::Draining | NodeMode::Lost => None,
    }
}
