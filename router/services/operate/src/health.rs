//! Diagnoses the problems of a cluster, with advice for each. Does no I/O.
//!
//! A cluster is healthy if every shard has a leader, and every replica in the catalog responds and has loaded the
//! active list versions. A pending task, such as a drained or empty node, is only a notice.
//! A *vacant* replica slot has been empty since its shard was recovered without a quorum.

use dnc_core::base::ids::ShardId;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::internal::{VoterState, VotersResponse};

use super::advice::{Command, offer};
use super::snapshot::{ClusterSnapshot, ShardStatus};
use super::{node_health, progress};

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
    problems.extend(super::restores::problems(snapshot.catalog));
    for node in snapshot.catalog.nodes.values() {
        problems.extend(node_health::problems(snapshot, node));
    }
    problems.extend(stalled_plan(snapshot));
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
        // Reference: The shards are not assigned yet, because not all initial nodes have joined; start them.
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

/// Reports shards that have no quorum, are under-replicated after a recovery, or have a quorum but no leader.
fn shard_problems(snapshot: &ClusterSnapshot) -> Vec<Problem> {
    let shards_where = |predicate: &dyn Fn(&ShardStatus) -> bool| -> Vec<ShardId> {
        snapshot.shards.iter().filter(|shard| predicate(shard)).map(|shard| shard.id).collect()
    };
    let no_quorum = shards_where(&|shard| shard.failures_tolerated().is_none());
    let leaderless = shards_where(&|shard| shard.failures_tolerated().is_some() && shard.leader.is_none());
    let mut problems = Vec::from_iter(writes_refused(snapshot));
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
            // Reference: A recovery left some shards with too few replicas; wait for them to be rebuilt, or add nodes.
            diagnostic: reason!("under_replicated", shards = vacant)
                .message(format!("recovery without a quorum left {} under-replicated", format_shards(&vacant))),
            advice: "wait for the replicas to be rebuilt automatically; if no plan is running, add nodes".into(),
        });
    }
    if !leaderless.is_empty() {
        problems.push(Problem {
            severity: Severity::Down,
            // Reference: Some shards have no leader, so opt-outs for their numbers are delayed.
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

/// Reports the shards whose every replica is on a disk that cannot be written.
fn writes_refused(snapshot: &ClusterSnapshot) -> Option<Problem> {
    let nodes = || snapshot.catalog.nodes.keys().copied();
    let (first, error) = nodes().find_map(|node| Some((node, snapshot.disk_error(node)?)))?;
    let is_writable = |shard: &&ShardStatus| {
        let mut writable = nodes().filter(|node| snapshot.disk_error(*node).is_none());
        writable.any(|node| snapshot.replicas_on(node).any(|(own, _)| own.id == shard.id))
    };
    let refused = Vec::from_iter(snapshot.shards.iter().filter(|shard| !is_writable(shard)));
    let has_quorum = refused.iter().all(|shard| shard.failures_tolerated().is_some());
    let shards = Vec::from_iter(refused.iter().map(|shard| shard.id));
    let effect = if has_quorum { "opt-outs" } else { "checks and opt-outs" };
    let message = match snapshot.catalog.nodes.len() {
        1 => refusal_on_one_disk(effect, error),
        _ => format!(
            "{effect} for {} are being refused, because none of their nodes can write; node {first} reports that {error}",
            format_shards(&shards)
        ),
    };
    (!shards.is_empty()).then(|| Problem {
        severity: Severity::Down,
        // Reference: Opt-outs are being refused, because the disks of all replicas of some shards are full or failing; free
        // or repair them.
        diagnostic: reason!("writes_refused", shards).message(message),
        advice: DISK_ADVICE.into(),
    })
}

/// Reports that the only node cannot start, because that needs a write to the only voter, whose disk fails.
pub fn start_blocked(snapshot: &ClusterSnapshot, voters: &VotersResponse) -> Option<Problem> {
    let [voter] = Vec::from_iter(voters.members())[..] else { return None };
    let is_node_down = snapshot.catalog.nodes.len() == 1 && !snapshot.unreachable_nodes().is_empty();
    let shards = Vec::from_iter(snapshot.shards.iter().map(|shard| shard.id));
    (is_node_down && voter.state() == VoterState::Votes && !voter.why.is_empty()).then(|| Problem {
        severity: Severity::Down,
        diagnostic: reason!("writes_refused", shards).message(refusal_on_one_disk("checks and opt-outs", &voter.why)),
        advice: DISK_ADVICE.into(),
    })
}

fn refusal_on_one_disk(effect: &str, error: &str) -> String {
    format!("{effect} are being refused, because {}", error.replacen("its disk", "the disk", 1))
}

/// The advice for an unhealthy disk.
pub const DISK_ADVICE: &str =
    "free up disk space or replace the disk; writes resume automatically several seconds after it is healthy";

/// Reports a plan that waits for a target node. A repair that it delays is reported separately, as degraded.
fn stalled_plan(snapshot: &ClusterSnapshot) -> Option<Problem> {
    let nodes = Vec::from_iter(progress::unavailable_targets(snapshot));
    let first = nodes.first()?;
    Some(Problem {
        severity: Severity::Notice,
        // Reference: The running plan is stalled, because a target node is unreachable or cannot write; bring it back,
        // or cancel the plan.
        diagnostic: reason!("plan_stalled", nodes)
            .message(format!("the running plan is stalled: its target, node {first}, is unreachable or cannot write")),
        advice: format!(
            "bring that node back, or wait for the plan to be canceled automatically, or {}; the replicas of lost \
             nodes are then rebuilt on the remaining nodes",
            offer(snapshot, "cancel it now", Command::Cancel)
        ),
    })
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
    use dnc_core::base::ids::RequestId;
    use dnc_core::catalog::testing::apply_ok;
    use dnc_core::catalog::{Catalog, Change, LastIds, NodeMode, RestoreRecord};

    use super::super::fixture::{FakeReports, four_node_catalog};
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
        apply_ok(&mut catalog, Change::SetNodeMode { node: 4, mode: NodeMode::Draining });
        let (healthy, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog));
        assert!(healthy);
        assert_problem(&problems, Severity::Notice, "node 4 is drained", "decommission 4");
        apply_ok(&mut catalog, Change::SetNodeMode { node: 3, mode: NodeMode::Lost });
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
    fn full_disks_under_all_replicas_are_an_outage() {
        let catalog = four_node_catalog();
        let reports =
            (1..=3).fold(FakeReports::healthy(&catalog), |all, node| all.with_disk_error(node, "its disk is full"));
        assert_problem(
            &diagnose(&catalog, &reports).2,
            Severity::Down,
            "opt-outs for shards 0, 1 are being refused",
            "free",
        );
    }

    #[test]
    fn corrupt_node_is_reported_at_each_repair_stage() {
        let mut catalog = four_node_catalog();
        apply_ok(&mut catalog, Change::ReportCorruption { incarnation: 3 });
        let (healthy, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog));
        assert!(!healthy);
        assert_problem(&problems, Severity::Degraded, "node 3 found corrupt data and is waiting", "quorum of intact");
        apply_ok(&mut catalog, Change::GrantRepair { node: 3 });
        let (_, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog).with_node_down(3));
        assert_problem(&problems, Severity::Degraded, "node 3 found corrupt data and is discarding it", "replace 3");
        apply_ok(&mut catalog, Change::RecordNodeRepair { old_incarnation: 3, incarnation: 4 });
        let (_, _, problems) = diagnose(&catalog, &FakeReports::healthy(&catalog).with_node_down(3));
        assert_problem(&problems, Severity::Degraded, "rejoined as node 4", "replace 3");
    }

    #[test]
    fn restore_in_progress_is_down_with_resume_advice() {
        let mut catalog = four_node_catalog();
        apply_ok(&mut catalog, Change::BeginRestore { backup: RequestId(5) });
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
        assert_problem(&problems, Severity::Down, "from a backup, and opt-outs since", "dnc backup confirm");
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
