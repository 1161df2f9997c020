//! Diagnoses the problems of a cluster, with advice for each. Does no I/O.
//!
//! A cluster is healthy if every shard has a leader, and every replica in the catalog responds and has loaded the
//! active list versions. A pending task, such as a drained or empty node, is only a notice.
//! A *vacant* replica slot has been empty since its shard was recovered without a quorum.

use dnc_core::catalog::{Node, NodeMode, PredecessorEvidence, RepairState};
use dnc_core::ids::{NodeId, ShardId};
use dnc_diagnostic::{Diagnostic, reason};

use super::snapshot::{ClusterSnapshot, ReplicaHealth, ShardStatus};

/// The maximum number of shard IDs listed in a message.
const MAX_LISTED_SHARDS: usize = 5;

/// A condition that needs an operator's attention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The impact on the service.
    pub severity: Severity,
    /// The problem's code and description.
    pub diagnostic: Diagnostic,
    /// The suggested fix.
    pub advice: String,
}

/// The impact of a problem, ordered from most to least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Checks or opt-outs fail.
    Down,
    /// All requests are served, but fault tolerance is reduced.
    Degraded,
    /// Nothing is broken, but an operator has a task to finish.
    Notice,
}

/// Returns the problems of shards, nodes and restores, most severe first.
pub fn problems(snapshot: &ClusterSnapshot) -> Vec<Problem> {
    if snapshot.shards.is_empty() {
        return vec![shards_not_placed(snapshot)];
    }
    let mut problems: Vec<Problem> = shard_problems(snapshot);
    problems.extend(restore_in_progress(snapshot));
    problems.extend(awaiting_restore(snapshot));
    problems.extend(restore_unconfirmed(snapshot));
    for node in snapshot.catalog.nodes.values() {
        problems.extend(node_problems(snapshot, node));
    }
    problems.sort_by_key(|problem| problem.severity);
    problems
}

/// Returns `true` if no problem is more severe than a notice.
pub fn is_healthy(problems: &[Problem]) -> bool {
    problems.iter().all(|problem| problem.severity == Severity::Notice)
}

/// Returns how many arbitrary nodes can fail without any shard losing its quorum.
pub fn failures_tolerated(shards: &[ShardStatus]) -> usize {
    shards.iter().map(|shard| shard.failures_tolerated().unwrap_or(0)).min().unwrap_or(0)
}

/// Formats shard IDs as "shard 3" or "shards 0, 1, 2, 3, 4 and 11 more".
pub fn format_shards(shards: &[ShardId]) -> String {
    let listed: Vec<String> = shards.iter().take(MAX_LISTED_SHARDS).map(|shard| shard.0.to_string()).collect();
    match shards.len() {
        1 => format!("shard {}", listed[0]),
        count if count <= MAX_LISTED_SHARDS => format!("shards {}", listed.join(", ")),
        count => format!("shards {} and {} more", listed.join(", "), count - MAX_LISTED_SHARDS),
    }
}

fn shards_not_placed(snapshot: &ClusterSnapshot) -> Problem {
    let joined = snapshot.catalog.nodes.len();
    let diagnostic = match &snapshot.catalog.bootstrap {
        None => reason!("not_ready").message("this router has no cluster metadata yet"),
        Some(config) => reason!("shards_not_placed")
            .message(format!("the shards are not placed: {joined} of {} nodes have joined", config.initial_nodes)),
    };
    let advice = "start the meta voters and the initial nodes, and check that they can reach each other".into();
    Problem { severity: Severity::Down, diagnostic, advice }
}

/// Reports that the router serving this request has not finished starting.
pub fn router_not_ready() -> Problem {
    Problem {
        severity: Severity::Down,
        diagnostic: reason!("not_ready").message("this router is not ready: it may return UNKNOWN and reject imports"),
        advice: "wait a few seconds; if this persists, its log says why".into(),
    }
}

/// Reports an unfinished restore, whether it is still running or was interrupted.
fn restore_in_progress(snapshot: &ClusterSnapshot) -> Option<Problem> {
    snapshot.catalog.restoring.as_ref()?;
    Some(Problem {
        severity: Severity::Down,
        diagnostic: reason!("restore_in_progress").message(
            "a backup is being restored: until the restore finishes, no check returns CLEAR and only new opt-outs \
            are accepted",
        ),
        advice: "wait for the restore; if it was interrupted, run the same command again: dnc backup restore".into(),
    })
}

/// Reports a new cluster that replaces another one and has not been restored from its backup yet.
fn awaiting_restore(snapshot: &ClusterSnapshot) -> Option<Problem> {
    let (predecessor, clue) =
        snapshot.catalog.predecessors.awaited.first_key_value().filter(|_| snapshot.catalog.restoring.is_none())?;
    let evidence = match clue {
        PredecessorEvidence::Archive => "the audit archive belongs to",
        PredecessorEvidence::ExpectedId => "a router's expected_cluster_id names",
    };
    Some(Problem {
        severity: Severity::Down,
        diagnostic: reason!("awaiting_restore", cluster_id = format!("{predecessor:032x}")).message(format!(
            "{evidence} cluster {predecessor:032x}, whose opt-outs are missing here: unlisted numbers are UNKNOWN, and no backups \
             are made"
        )),
        advice:
            "restore it: dnc backup restore LOCATION --latest --with-keys; or, if this cluster does not need its data: dnc backup \
            start-fresh"
                .into(),
    })
}

/// Reports a restored cluster until an operator confirms that the changes since the backup were re-entered.
fn restore_unconfirmed(snapshot: &ClusterSnapshot) -> Option<Problem> {
    let restored = snapshot.catalog.restored.as_ref().filter(|restored| restored.unconfirmed)?;
    let since = restored.details.as_ref().map(|details| dnc_clock::format_rfc3339(details.complete_through_ms));
    Some(Problem {
        severity: Severity::Down,
        diagnostic: reason!("restore_unconfirmed", since = since.clone().unwrap_or_default()).message(format!(
            "the cluster was restored from backup {}, and later opt-outs may be missing: unlisted numbers are UNKNOWN",
            restored.backup_id()
        )),
        advice: format!(
            "re-enter the opt-outs, revocations, list changes, rules, settings and legal holds since {} (see \
             docs/backup.md), then run: dnc backup confirm",
            since.as_deref().unwrap_or("the backup")
        ),
    })
}

/// Reports shards that have no quorum, are under-replicated after a recovery, or have a quorum but no leader.
fn shard_problems(snapshot: &ClusterSnapshot) -> Vec<Problem> {
    let shards_where = |predicate: &dyn Fn(&ShardStatus) -> bool| -> Vec<ShardId> {
        snapshot.shards.iter().filter(|shard| predicate(shard)).map(|shard| shard.id).collect()
    };
    let no_quorum = shards_where(&|shard| shard.failures_tolerated().is_none());
    let leaderless = shards_where(&|shard| shard.failures_tolerated().is_some() && shard.leader.is_none());
    let mut problems = Vec::new();
    if !no_quorum.is_empty() {
        problems.push(Problem {
            severity: Severity::Down,
            diagnostic: reason!("no_quorum", shards = no_quorum).message(format!(
                "no quorum for {}: the affected numbers are UNKNOWN, and opt-outs for them fail",
                format_shards(&no_quorum)
            )),
            advice: "bring back the nodes listed below; if their data is permanently lost, run: dnc cluster recover"
                .into(),
        });
    }
    let vacant = shards_where(&|shard| !shard.vacant.is_empty());
    if !vacant.is_empty() {
        problems.push(Problem {
            severity: Severity::Degraded,
            diagnostic: reason!("under_replicated", shards = vacant)
                .message(format!("recovery without a quorum left {} under-replicated", format_shards(&vacant))),
            advice: "wait for the replicas to be rebuilt automatically; if no plan is running, add nodes".into(),
        });
    }
    if !leaderless.is_empty() {
        problems.push(Problem {
            severity: Severity::Down,
            diagnostic: reason!("no_leader", shards = leaderless).message(format!(
                "no leader for {}: opt-outs for the affected numbers are delayed",
                format_shards(&leaderless)
            )),
            advice: "an election takes about 2 seconds; if this persists, check that the nodes can reach each other's \
                Raft addresses"
                .into(),
        });
    }
    problems
}

/// The advice for an unhealthy disk.
pub const DISK_ADVICE: &str =
    "free up disk space or replace the disk; writes resume automatically several seconds after it is healthy";

pub fn node_problems(snapshot: &ClusterSnapshot, node: &Node) -> Vec<Problem> {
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
        let diagnostic = reason!("node_read_only", node = id)
            .message(format!("node {id} is read-only and cannot lead: {error}; it still serves checks"));
        problems.push(problem(Severity::Degraded, diagnostic, DISK_ADVICE.into()));
    }
    problems.extend(repair_problem(snapshot, id));
    let missing = shards_in_state(ReplicaHealth::NotRunning);
    if !missing.is_empty() {
        let diagnostic = reason!("replicas_not_running", node = id)
            .message(format!("node {id} is not running its replicas of {}", format_shards(&missing)));
        let advice =
            format!("check its log; if its disk is damaged, stop the node and replace it: dnc cluster replace {id}");
        problems.push(problem(Severity::Degraded, diagnostic, advice));
    }
    let loading = shards_in_state(ReplicaHealth::Loading);
    if !loading.is_empty() {
        let diagnostic = reason!("lists_loading", node = id)
            .message(format!("node {id} has not loaded the active lists of {} into memory", format_shards(&loading)));
        let advice =
            "wait while it loads them from disk or from its peers; the other replicas serve checks in the meantime"
                .into();
        problems.push(problem(Severity::Degraded, diagnostic, advice));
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
            reason!("repair_waiting", node = id)
                .message(format!("node {id} found corrupt data and is waiting for approval to discard it")),
            "bring back any nodes that are down; approval is automatic once no other node is being replaced, no \
             plan is running, and each of its shards has a quorum of intact replicas without it"
                .into(),
        ),
        RepairState::Granted => (
            reason!("repair_in_progress", node = id)
                .message(format!("node {id} found corrupt data and is discarding it")),
            format!(
                "wait for it to rejoin automatically with a new ID; if it does not, restart it, or rebuild its \
                 replicas on another node: dnc cluster replace {id}"
            ),
        ),
        RepairState::ReplacedBy(successor) => (
            reason!("repair_in_progress", node = id)
                .message(format!("node {id} discarded its corrupt data and rejoined as node {successor}")),
            format!("wait for its replicas to be rebuilt there; if no plan is running, run: dnc cluster replace {id}"),
        ),
    };
    Some(Problem { severity: Severity::Degraded, diagnostic, advice })
}

/// Reports a node that does not respond. This is only a notice if the node has no replicas.
fn node_unreachable(snapshot: &ClusterSnapshot, node: &Node, replicas: usize, error: &str) -> Problem {
    let id = node.id;
    let severity = if replicas > 0 { Severity::Degraded } else { Severity::Notice };
    let diagnostic = match replicas {
        0 => reason!("node_unreachable", node = id)
            .message(format!("node {id} is unreachable ({error}); it has no replicas")),
        _ => reason!("node_unreachable", node = id, replicas)
            .message(format!("node {id} is unreachable ({error}); it has {replicas} replicas")),
    };
    let advice = match snapshot.catalog.node_mode(id) {
        NodeMode::Lost if replicas > 0 => {
            "its replicas are being rebuilt on other nodes; follow the progress: dnc cluster history".into()
        }
        NodeMode::Lost => format!("dnc cluster decommission {id}"),
        _ if !node.has_addresses() => {
            format!(
                "it lost its data directory, and a new node now has its address; replace it: dnc cluster replace {id}"
            )
        }
        _ if replicas == 0 => format!("restart it, or remove it permanently: dnc cluster decommission {id}"),
        _ => format!(
            "restart it at {}; if its data is lost, rebuild its replicas: dnc cluster replace {id}",
            node.addresses.service
        ),
    };
    Problem { severity, diagnostic, advice }
}

/// Reports a node that an operator has not finished adding, draining or replacing.
fn mode_problem(snapshot: &ClusterSnapshot, id: NodeId, replicas: usize) -> Option<Problem> {
    let mode = snapshot.catalog.node_mode(id);
    let plan = snapshot.catalog.rebalance.plan.as_ref();
    let has_outgoing_moves =
        plan.is_some_and(|plan| !plan.cancelled && plan.remaining.iter().any(|replica_move| replica_move.from == id));
    let notice =
        |diagnostic: Diagnostic, advice: String| Some(Problem { severity: Severity::Notice, diagnostic, advice });
    match mode {
        NodeMode::Serving if plan.is_none() && snapshot.is_idle(id) && snapshot.report(id).is_ok() => notice(
            reason!("node_empty", node = id).message(format!("node {id} has no replicas")),
            "rebalance the cluster: dnc cluster plan, then dnc cluster apply".into(),
        ),
        NodeMode::Serving => None,
        NodeMode::Draining | NodeMode::Lost if replicas > 0 && !has_outgoing_moves && plan.is_none() => Some(Problem {
            severity: if mode == NodeMode::Lost { Severity::Degraded } else { Severity::Notice },
            diagnostic: reason!("drain_stalled", node = id)
                .message(format!("node {id} still has {replicas} replicas to move off, but no plan is running")),
            advice: format!(
                "move them: dnc cluster apply; or return the node to service: dnc cluster recommission {id}"
            ),
        }),
        NodeMode::Draining if snapshot.is_idle(id) => notice(
            reason!("node_drained", node = id).message(format!("node {id} is drained and has no replicas")),
            format!(
                "stop it and run dnc cluster decommission {id}, or return it to service: dnc cluster recommission {id}"
            ),
        ),
        NodeMode::Lost if snapshot.is_idle(id) && snapshot.report(id).is_ok() => notice(
            reason!("node_lost", node = id).message(format!("node {id} is marked as lost and has no replicas")),
            format!("dnc cluster decommission {id}"),
        ),
        NodeMode::Draining | NodeMode::Lost => None,
    }
}

// === impl Severity ===

impl Severity {
    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Down => "down",
            Self::Degraded => "degraded",
            Self::Notice => "notice",
        }
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::catalog::{Catalog, Change, LastIds, RestoreRecord};
    use dnc_core::ids::RequestId;

    use super::super::fixture::{FakeReports, apply_change, four_node_catalog};
    use super::*;

    fn diagnose(catalog: &Catalog, reports: &FakeReports) -> (bool, usize, Vec<Problem>) {
        let snapshot = ClusterSnapshot::new(catalog, &reports.nodes);
        let problems = problems(&snapshot);
        (is_healthy(&problems), failures_tolerated(&snapshot.shards), problems)
    }

    fn assert_problem(problems: &[Problem], severity: Severity, message: &str, advice: &str) {
        let predicate =
            |problem: &&Problem| problem.diagnostic.message.contains(message) && problem.advice.contains(advice);
        let matching = problems.iter().find(predicate);
        assert_eq!(matching.map(|problem| problem.severity), Some(severity), "{problems:?}");
    }

    #[test]
    fn empty_node_is_only_a_notice_in_a_healthy_cluster() {
        let catalog = four_node_catalog();
        let (healthy, tolerated, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog));
        assert!(healthy && tolerated == 1);
        assert_problem(&problems, Severity::Notice, "node 4 has no replicas", "dnc cluster plan");
        assert_eq!(problems.len(), 1);
    }

    #[test]
    fn one_node_down_degrades_and_two_lose_quorum() {
        let catalog = four_node_catalog();
        let (healthy, tolerated, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog).with_node_down(3));
        assert!(!healthy && tolerated == 0);
        assert_problem(
            &problems,
            Severity::Degraded,
            "node 3 is unreachable (no answer in time); it has 2 replicas",
            "replace 3",
        );
        let (_, tolerated, problems) =
            diagnose(&catalog, &FakeReports::healthy(&catalog).with_node_down(3).with_node_down(2));
        assert_eq!(tolerated, 0);
        assert_problem(&problems, Severity::Down, "no quorum for shards 0, 1", "bring back the nodes");
        assert_eq!(problems[0].severity, Severity::Down);
    }

    #[test]
    fn missing_and_loading_replicas_are_reported() {
        let catalog = four_node_catalog();
        let mut reports = FakeReports::healthy(&catalog).without_replica(3, 1);
        reports.replica_mut(2, 0).has_view = false;
        let (healthy, tolerated, problems) = diagnose(&catalog, &reports);
        assert!(!healthy && tolerated == 0);
        assert_problem(&problems, Severity::Degraded, "node 3 is not running its replicas of shard 1", "check its log");
        assert_problem(&problems, Severity::Degraded, "node 2 has not loaded the active lists of shard 0", "wait");
    }

    #[test]
    fn leaderless_shard_is_reported_as_down() {
        let catalog = four_node_catalog();
        let mut reports = FakeReports::healthy(&catalog);
        (1..=3).for_each(|node| reports.replica_mut(node, 1).leader = 0);
        let (healthy, _, problems) = diagnose(&catalog, &reports);
        assert!(!healthy);
        assert_problem(&problems, Severity::Down, "no leader for shard 1", "2 seconds");
    }

    #[test]
    fn drained_or_lost_node_is_reported_with_next_step() {
        let mut catalog = four_node_catalog();
        apply_change(&mut catalog, Change::SetNodeMode { node: 4, mode: NodeMode::Draining });
        let (healthy, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog));
        assert!(healthy);
        assert_problem(&problems, Severity::Notice, "node 4 is drained", "decommission 4");
        apply_change(&mut catalog, Change::SetNodeMode { node: 3, mode: NodeMode::Lost });
        let (healthy, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog).with_node_down(3));
        assert!(!healthy);
        assert_problem(&problems, Severity::Degraded, "to move off, but no plan is running", "recommission 3");
    }

    #[test]
    fn unhealthy_disk_is_reported_with_cause() {
        let catalog = four_node_catalog();
        let (healthy, tolerated, problems) =
            diagnose(&catalog, &FakeReports::healthy(&catalog).with_disk_error(2, "its disk is full"));
        assert!(!healthy && tolerated == 1, "a read-only node should still count toward the quorum");
        assert_problem(
            &problems,
            Severity::Degraded,
            "node 2 is read-only and cannot lead: its disk is full",
            "free up disk space",
        );
    }

    #[test]
    fn corrupt_node_is_reported_at_each_repair_stage() {
        let mut catalog = four_node_catalog();
        apply_change(&mut catalog, Change::ReportCorruption { incarnation: 3 });
        let (healthy, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog));
        assert!(!healthy);
        assert_problem(&problems, Severity::Degraded, "node 3 found corrupt data and is waiting", "quorum of intact");
        apply_change(&mut catalog, Change::GrantRepair { node: 3 });
        let (_, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog).with_node_down(3));
        assert_problem(&problems, Severity::Degraded, "node 3 found corrupt data and is discarding it", "replace 3");
        apply_change(&mut catalog, Change::RecordNodeRepair { old_incarnation: 3, incarnation: 4 });
        let (_, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog).with_node_down(3));
        assert_problem(&problems, Severity::Degraded, "rejoined as node 4", "rebuilt there");
    }

    #[test]
    fn restore_in_progress_is_down_with_resume_advice() {
        let mut catalog = four_node_catalog();
        apply_change(&mut catalog, Change::BeginRestore { backup: RequestId(5) });
        let (healthy, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog));
        assert!(!healthy);
        assert_problem(&problems, Severity::Down, "a backup is being restored", "dnc backup restore");
    }

    #[test]
    fn restored_cluster_is_down_until_confirmed() {
        let mut catalog = four_node_catalog();
        let restored = |unconfirmed| RestoreRecord {
            backup: RequestId(5),
            cluster: 9,
            revision: 50,
            last_ids: LastIds::default(),
            at_ms: 7,
            unconfirmed,
            details: None,
        };
        catalog.restored = Some(restored(true));
        let (healthy, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog));
        assert!(!healthy);
        assert_problem(&problems, Severity::Down, "00000005, and later opt-outs", "dnc backup confirm");
        catalog.restored = Some(restored(false));
        assert!(diagnose(&catalog, &FakeReports::healthy(&catalog)).0);
    }

    #[test]
    fn unplaced_shards_report_joined_node_count() {
        let mut catalog = four_node_catalog();
        catalog.shard_map.replicas.clear();
        let (healthy, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog));
        assert!(!healthy);
        assert_problem(&problems, Severity::Down, "4 of 3 nodes have joined", "start");
    }

    #[test]
    fn long_shard_list_is_truncated() {
        let shards: Vec<ShardId> = (0..16).map(ShardId).collect();
        assert_eq!(format_shards(&shards[..1]), "shard 0");
        assert_eq!(format_shards(&shards), "shards 0, 1, 2, 3, 4 and 11 more");
    }
}
