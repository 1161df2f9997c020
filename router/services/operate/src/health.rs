//! Whether a cluster is healthy, why not, and what to do about it. Pure.
//!
//! Healthy means that every replica that the catalog wants answers with the versions that checks are judged by, and
//! that every shard has a leader. What is merely to do (a node that was drained, one that holds nothing) is a notice.

use dnc_core::catalog::{Clue, Duty, Node, Repair};
use dnc_core::ids::{NodeId, ShardId};
use dnc_diagnostic::{Diagnostic, reason};

use super::snapshot::{ClusterSnapshot, Shard, State};

/// Most shards that are named in a sentence.
const NAMED: usize = 5;

/// Something that is not as it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// How bad it is.
    pub severity: Severity,
    /// What is so.
    pub what: Diagnostic,
    /// What to do about it.
    pub advice: String,
}

/// How bad a problem is; the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Checks or opt-outs fail.
    Down,
    /// All is answered, but less can fail.
    Degraded,
    /// Nothing is wrong, but something is to do.
    Notice,
}

/// What is not as it should be, the worst first.
pub fn problems(picture: &ClusterSnapshot) -> Vec<Problem> {
    if picture.shards.is_empty() {
        return vec![not_placed(picture)];
    }
    let mut problems: Vec<Problem> = shards_at_a_loss(picture);
    problems.extend(being_restored(picture));
    problems.extend(awaited(picture));
    problems.extend(unconfirmed(picture));
    for node in picture.catalog.nodes.values() {
        problems.extend(of_node(picture, node));
    }
    problems.sort_by_key(|problem| problem.severity);
    problems
}

/// Whether nothing worse than a notice is there.
pub fn is_healthy(problems: &[Problem]) -> bool {
    problems.iter().all(|problem| problem.severity == Severity::Notice)
}

/// How many nodes may fail, whichever they are, before a shard has no majority.
pub fn failures_tolerated(shards: &[Shard]) -> usize {
    shards.iter().map(|shard| shard.tolerates().unwrap_or(0)).min().unwrap_or(0)
}

/// "shard 3", or "shards 1, 2, 3 and 13 more".
pub fn named(shards: &[ShardId]) -> String {
    let first: Vec<String> = shards.iter().take(NAMED).map(|shard| shard.0.to_string()).collect();
    match shards.len() {
        1 => format!("shard {}", first[0]),
        some if some <= NAMED => format!("shards {}", first.join(", ")),
        many => format!("shards {} and {} more", first.join(", "), many - NAMED),
    }
}

fn not_placed(picture: &ClusterSnapshot) -> Problem {
    let joined = picture.catalog.nodes.len();
    let what = match &picture.catalog.founding {
        None => reason!("not_ready").message("this router has no cluster metadata yet"),
        Some(founding) => reason!("shards_not_placed")
            .message(format!("the shards are not placed: {joined} of {} nodes have joined", founding.initial_nodes)),
    };
    let advice = "start the meta voters and the initial nodes, and check that they can reach each other".into();
    Problem { severity: Severity::Down, what, advice }
}

/// The router that was asked has not finished starting.
pub fn router_not_ready() -> Problem {
    Problem {
        severity: Severity::Down,
        what: reason!("not_ready").message("this router is not ready: it may return UNKNOWN and reject imports"),
        advice: "wait a few seconds; if this persists, its log says why".into(),
    }
}

/// A cluster that a backup is being restored into, by somebody or by nobody any more.
fn being_restored(picture: &ClusterSnapshot) -> Option<Problem> {
    picture.catalog.restoring.as_ref()?;
    Some(Problem {
        severity: Severity::Down,
        what: reason!("restore_in_progress").message(
            "a backup is being restored: until the restore finishes, no check returns CLEAR and only new opt-outs \
            are accepted",
        ),
        advice: "wait for the restore; if it was interrupted, run the same command again: dnc backup restore".into(),
    })
}

/// A new cluster that takes the place of another one.
fn awaited(picture: &ClusterSnapshot) -> Option<Problem> {
    let (other, clue) =
        picture.catalog.predecessors.awaited.first_key_value().filter(|_| picture.catalog.restoring.is_none())?;
    let sign = match clue {
        Clue::Archive => "the audit archive belongs to",
        Clue::ExpectedId => "a router's expected_cluster_id names",
    };
    Some(Problem {
        severity: Severity::Down,
        what: reason!("awaiting_restore", cluster_id = format!("{other:032x}")).message(format!(
            "{sign} cluster {other:032x}, whose opt-outs are missing here: unlisted numbers are UNKNOWN, and no backups \
             are made"
        )),
        advice:
            "restore it: dnc backup restore LOCATION --latest --with-keys; or, if this cluster does not need its data: dnc backup \
            start-fresh"
                .into(),
    })
}

/// A cluster that was restored from a backup, to which nobody has brought yet what came after.
fn unconfirmed(picture: &ClusterSnapshot) -> Option<Problem> {
    let restored = picture.catalog.restored.as_ref().filter(|restored| restored.unconfirmed)?;
    let since = restored.details.as_ref().map(|it| dnc_clock::time(it.complete_through_ms));
    Some(Problem {
        severity: Severity::Down,
        what: reason!("restore_unconfirmed", since = since.clone().unwrap_or_default()).message(format!(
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

/// Shards without a majority, and shards with one and without a leader.
fn shards_at_a_loss(picture: &ClusterSnapshot) -> Vec<Problem> {
    let ids = |fits: &dyn Fn(&Shard) -> bool| -> Vec<ShardId> {
        picture.shards.iter().filter(|shard| fits(shard)).map(|shard| shard.id).collect()
    };
    let lost = ids(&|shard| shard.tolerates().is_none());
    let leaderless = ids(&|shard| shard.tolerates().is_some() && shard.leader.is_none());
    let mut problems = Vec::new();
    if !lost.is_empty() {
        problems.push(Problem {
            severity: Severity::Down,
            what: reason!("no_quorum", shards = lost).message(format!(
                "no quorum for {}: the affected numbers are UNKNOWN, and opt-outs for them fail",
                named(&lost)
            )),
            advice: "bring back the nodes listed below; if their data is permanently lost, run: dnc cluster recover"
                .into(),
        });
    }
    let vacant = ids(&|shard| !shard.vacant.is_empty());
    if !vacant.is_empty() {
        problems.push(Problem {
            severity: Severity::Degraded,
            what: reason!("under_replicated", shards = vacant)
                .message(format!("recovery without a quorum left {} under-replicated", named(&vacant))),
            advice: "wait for the replicas to be rebuilt automatically; if no plan is running, add nodes".into(),
        });
    }
    if !leaderless.is_empty() {
        problems.push(Problem {
            severity: Severity::Down,
            what: reason!("no_leader", shards = leaderless).message(format!(
                "no leader for {}: opt-outs for the affected numbers are delayed",
                named(&leaderless)
            )),
            advice: "an election takes about 2 seconds; if this persists, check that the nodes can reach each other's \
                Raft addresses"
                .into(),
        });
    }
    problems
}

/// What to do about a disk that is not well.
pub const FOR_A_DISK: &str =
    "free up disk space or replace the disk; writes resume automatically several seconds after it is healthy";

/// What is not as it should be with one node.
pub fn of_node(picture: &ClusterSnapshot, node: &Node) -> Vec<Problem> {
    let id = node.id;
    let with = |state: State| -> Vec<ShardId> {
        picture.held_by(id).filter(|(_, own)| *own == state).map(|(shard, _)| shard.id).collect()
    };
    let held = picture.held_by(id).count();
    let problem = |severity, what: Diagnostic, advice: String| Problem { severity, what, advice };
    let mut problems = Vec::new();
    if let Err(why) = picture.answer(id) {
        problems.push(absent(picture, node, held, why));
    }
    if let Some(why) = picture.ailment(id) {
        let what = reason!("node_read_only", node = id)
            .message(format!("node {id} is read-only and cannot lead: {why}; it still serves checks"));
        problems.push(problem(Severity::Degraded, what, FOR_A_DISK.into()));
    }
    problems.extend(of_damage(picture, id));
    let missing = with(State::Missing);
    if !missing.is_empty() {
        let what = reason!("replicas_not_running", node = id)
            .message(format!("node {id} is not running its replicas of {}", named(&missing)));
        let advice =
            format!("check its log; if its disk is damaged, stop the node and replace it: dnc cluster replace {id}");
        problems.push(problem(Severity::Degraded, what, advice));
    }
    let loading = with(State::Loading);
    if !loading.is_empty() {
        let what = reason!("lists_loading", node = id)
            .message(format!("node {id} has not loaded the active lists of {} into memory", named(&loading)));
        let advice =
            "wait while it loads them from disk or from its peers; the other replicas serve checks in the meantime"
                .into();
        problems.push(problem(Severity::Degraded, what, advice));
    }
    problems.extend(of_duty(picture, id, held));
    problems
}

/// What has become of a node that found damage in its data.
fn of_damage(picture: &ClusterSnapshot, id: NodeId) -> Option<Problem> {
    let (what, advice) = match picture.catalog.moves.repairs.get(&id)? {
        Repair::Granted if picture.catalog.recoveries.gave_up(id) => (
            reason!("node_lost", node = id)
                .message(format!("node {id} was abandoned when its shards were recovered without it")),
            "wait for its replicas to be rebuilt automatically; if no plan is running, add nodes; if the node \
             comes back, it joins with a new ID and without its data"
                .into(),
        ),
        Repair::Waiting => (
            reason!("repair_waiting", node = id)
                .message(format!("node {id} found corrupt data and is waiting for approval to discard it")),
            "bring back any nodes that are down; approval is automatic once no other node is being replaced, no \
             plan is running, and each of its shards has a quorum of intact replicas without it"
                .into(),
        ),
        Repair::Granted => (
            reason!("repair_in_progress", node = id)
                .message(format!("node {id} found corrupt data and is discarding it")),
            format!(
                "wait for it to rejoin automatically with a new ID; if it does not, restart it, or rebuild its \
                 replicas on another node: dnc cluster replace {id}"
            ),
        ),
        Repair::Succeeded(by) => (
            reason!("repair_in_progress", node = id)
                .message(format!("node {id} discarded its corrupt data and rejoined as node {by}")),
            format!("wait for its replicas to be rebuilt there; if no plan is running, run: dnc cluster replace {id}"),
        ),
    };
    Some(Problem { severity: Severity::Degraded, what, advice })
}

/// A node that does not answer. One that holds nothing makes nothing worse.
fn absent(picture: &ClusterSnapshot, node: &Node, held: usize, why: &str) -> Problem {
    let id = node.id;
    let severity = if held > 0 { Severity::Degraded } else { Severity::Notice };
    let what = match held {
        0 => reason!("node_unreachable", node = id)
            .message(format!("node {id} is unreachable ({why}); it has no replicas")),
        _ => reason!("node_unreachable", node = id, replicas = held)
            .message(format!("node {id} is unreachable ({why}); it has {held} replicas")),
    };
    let advice = match picture.catalog.duty(id) {
        Duty::Lost if held > 0 => {
            "its replicas are being rebuilt on other nodes; follow the progress: dnc cluster history".into()
        }
        Duty::Lost => format!("dnc cluster decommission {id}"),
        _ if !node.is_reachable() => {
            format!(
                "it lost its data directory, and a new node now has its address; replace it: dnc cluster replace {id}"
            )
        }
        _ if held == 0 => format!("restart it, or remove it permanently: dnc cluster decommission {id}"),
        _ => format!(
            "restart it at {}; if its data is lost, rebuild its replicas: dnc cluster replace {id}",
            node.addresses.service
        ),
    };
    Problem { severity, what, advice }
}

/// What an operator began with a node and did not end.
fn of_duty(picture: &ClusterSnapshot, id: NodeId, held: usize) -> Option<Problem> {
    let duty = picture.catalog.duty(id);
    let plan = picture.catalog.moves.plan.as_ref();
    let leaves = plan.is_some_and(|plan| !plan.cancelled && plan.left.iter().any(|step| step.from == id));
    let notice = |what: Diagnostic, advice: String| Some(Problem { severity: Severity::Notice, what, advice });
    match duty {
        Duty::Serving if plan.is_none() && picture.is_idle(id) && picture.answer(id).is_ok() => notice(
            reason!("node_empty", node = id).message(format!("node {id} has no replicas")),
            "rebalance the cluster: dnc cluster plan, then dnc cluster apply".into(),
        ),
        Duty::Serving => None,
        Duty::Draining | Duty::Lost if held > 0 && !leaves && plan.is_none() => Some(Problem {
            severity: if duty == Duty::Lost { Severity::Degraded } else { Severity::Notice },
            what: reason!("drain_stalled", node = id)
                .message(format!("node {id} still has {held} replicas to move off, but no plan is running")),
            advice: format!(
                "move them: dnc cluster apply; or return the node to service: dnc cluster recommission {id}"
            ),
        }),
        Duty::Draining if picture.is_idle(id) => notice(
            reason!("node_drained", node = id).message(format!("node {id} is drained and has no replicas")),
            format!(
                "stop it and run dnc cluster decommission {id}, or return it to service: dnc cluster recommission {id}"
            ),
        ),
        Duty::Lost if picture.is_idle(id) && picture.answer(id).is_ok() => notice(
            reason!("node_lost", node = id).message(format!("node {id} is marked as lost and has no replicas")),
            format!("dnc cluster decommission {id}"),
        ),
        Duty::Draining | Duty::Lost => None,
    }
}

// === impl Severity ===

impl Severity {
    /// Its word in the API.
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
    use dnc_core::catalog::{Catalog, Change, NextIds, Restored};
    use dnc_core::ids::RequestId;

    use super::super::fixture::{Stand, change, four};
    use super::*;

    fn found(catalog: &Catalog, stand: &Stand) -> (bool, usize, Vec<Problem>) {
        let picture = ClusterSnapshot::new(catalog, &stand.nodes);
        let problems = problems(&picture);
        (is_healthy(&problems), failures_tolerated(&picture.shards), problems)
    }

    fn says(problems: &[Problem], severity: Severity, what: &str, advice: &str) {
        let fits = |problem: &&Problem| problem.what.message.contains(what) && problem.advice.contains(advice);
        let found = problems.iter().find(fits);
        assert_eq!(found.map(|problem| problem.severity), Some(severity), "{problems:?}");
    }

    #[test]
    fn a_cluster_whose_replicas_all_answer_is_healthy_and_an_empty_node_is_a_notice() {
        let catalog = four();
        let (healthy, tolerated, problems) = found(&catalog, &Stand::of(&catalog));
        assert!(healthy && tolerated == 1);
        says(&problems, Severity::Notice, "node 4 has no replicas", "dnc cluster plan");
        assert_eq!(problems.len(), 1);
    }

    #[test]
    fn a_node_that_does_not_answer_costs_a_failure_and_a_second_one_the_shard() {
        let catalog = four();
        let (healthy, tolerated, problems) = found(&catalog, &Stand::of(&catalog).away(3));
        assert!(!healthy && tolerated == 0);
        says(
            &problems,
            Severity::Degraded,
            "node 3 is unreachable (no answer in time); it has 2 replicas",
            "replace 3",
        );
        let (_, tolerated, problems) = found(&catalog, &Stand::of(&catalog).away(3).away(2));
        assert_eq!(tolerated, 0);
        says(&problems, Severity::Down, "no quorum for shards 0, 1", "bring back the nodes");
        assert_eq!(problems[0].severity, Severity::Down);
    }

    #[test]
    fn a_node_that_answers_without_a_replica_or_without_its_versions_is_named() {
        let catalog = four();
        let mut stand = Stand::of(&catalog).without(3, 1);
        stand.replica(2, 0).has_view = false;
        let (healthy, tolerated, problems) = found(&catalog, &stand);
        assert!(!healthy && tolerated == 0);
        says(&problems, Severity::Degraded, "node 3 is not running its replicas of shard 1", "check its log");
        says(&problems, Severity::Degraded, "node 2 has not loaded the active lists of shard 0", "wait");
    }

    #[test]
    fn a_shard_that_nobody_leads_takes_no_opt_outs() {
        let catalog = four();
        let mut stand = Stand::of(&catalog);
        (1..=3).for_each(|node| stand.replica(node, 1).leader = 0);
        let (healthy, _, problems) = found(&catalog, &stand);
        assert!(!healthy);
        says(&problems, Severity::Down, "no leader for shard 1", "2 seconds");
    }

    #[test]
    fn a_node_that_was_drained_or_lost_is_told_what_comes_next() {
        let mut catalog = four();
        change(&mut catalog, Change::SetDuty { node: 4, duty: Duty::Draining });
        let (healthy, _, problems) = found(&catalog, &Stand::of(&catalog));
        assert!(healthy);
        says(&problems, Severity::Notice, "node 4 is drained", "decommission 4");
        change(&mut catalog, Change::SetDuty { node: 3, duty: Duty::Lost });
        let (healthy, _, problems) = found(&catalog, &Stand::of(&catalog).away(3));
        assert!(!healthy);
        says(&problems, Severity::Degraded, "to move off, but no plan is running", "recommission 3");
    }

    #[test]
    fn a_node_whose_disk_is_not_well_is_named_with_the_cause() {
        let catalog = four();
        let (healthy, tolerated, problems) = found(&catalog, &Stand::of(&catalog).ailing(2, "its disk is full"));
        assert!(!healthy && tolerated == 1, "it votes and answers");
        says(
            &problems,
            Severity::Degraded,
            "node 2 is read-only and cannot lead: its disk is full",
            "free up disk space",
        );
    }

    #[test]
    fn a_damaged_node_is_named_until_it_is_retired() {
        let mut catalog = four();
        change(&mut catalog, Change::ReportDamage { incarnation: 3 });
        let (healthy, _, problems) = found(&catalog, &Stand::of(&catalog));
        assert!(!healthy);
        says(&problems, Severity::Degraded, "node 3 found corrupt data and is waiting", "quorum of intact");
        change(&mut catalog, Change::GrantRepair { node: 3 });
        let (_, _, problems) = found(&catalog, &Stand::of(&catalog).away(3));
        says(&problems, Severity::Degraded, "node 3 found corrupt data and is discarding it", "replace 3");
        change(&mut catalog, Change::Succeed { damaged: 3, incarnation: 4 });
        let (_, _, problems) = found(&catalog, &Stand::of(&catalog).away(3));
        says(&problems, Severity::Degraded, "rejoined as node 4", "rebuilt there");
    }

    #[test]
    fn a_cluster_that_is_being_restored_is_down_and_says_how_to_go_on() {
        let mut catalog = four();
        change(&mut catalog, Change::BeginRestore { backup: RequestId(5) });
        let (healthy, _, problems) = found(&catalog, &Stand::of(&catalog));
        assert!(!healthy);
        says(&problems, Severity::Down, "a backup is being restored", "dnc backup restore");
    }

    #[test]
    fn a_cluster_that_was_restored_is_down_until_that_is_confirmed() {
        let mut catalog = four();
        let restored = |unconfirmed| Restored {
            backup: RequestId(5),
            cluster: 9,
            revision: 50,
            next: NextIds::default(),
            at_ms: 7,
            unconfirmed,
            details: None,
        };
        catalog.restored = Some(restored(true));
        let (healthy, _, problems) = found(&catalog, &Stand::of(&catalog));
        assert!(!healthy);
        says(&problems, Severity::Down, "00000005, and later opt-outs", "dnc backup confirm");
        catalog.restored = Some(restored(false));
        assert!(found(&catalog, &Stand::of(&catalog)).0);
    }

    #[test]
    fn a_cluster_without_shards_says_how_many_nodes_it_waits_for() {
        let mut catalog = four();
        catalog.shard_map.replicas.clear();
        let (healthy, _, problems) = found(&catalog, &Stand::of(&catalog));
        assert!(!healthy);
        says(&problems, Severity::Down, "4 of 3 nodes have joined", "start");
    }

    #[test]
    fn many_shards_are_named_in_part() {
        let shards: Vec<ShardId> = (0..16).map(ShardId).collect();
        assert_eq!(named(&shards[..1]), "shard 0");
        assert_eq!(named(&shards), "shards 0, 1, 2, 3, 4 and 11 more");
    }
}
