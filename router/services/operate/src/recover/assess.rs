//! Determines which shards without a quorum can restart from a surviving replica and which nodes must be abandoned, and
//! builds the preview for the operator. Does no I/O.
//!
//! In the API, `gone` means lost, `refused` lists the unrecoverable shards, and a replica is "left" if it still runs
//! but was not chosen as the survivor.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::{NodeId, Position, ShardId};
use dnc_core::catalog::Survivor;
use dnc_core::catalog::moving::recover::{self, RecoveryAssessment, ReplicaLogState, ReplicaProbe};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::{internal as wire, v1};

use super::super::overview::to_u32;
use super::super::snapshot::{ClusterSnapshot, ShardStatus};

/// The warnings about data loss in a cluster without a change log.
const LOSS_WARNINGS: &[&str] = &[
    "acknowledged writes that only the lost nodes had are lost: opt-outs and exemption revocations disappear, so \
     their numbers may be CLEAR, and removals are undone; the guarantees \"no false CLEAR\" and \"nothing \
     acknowledged is lost\" do not apply to these shards",
    "the amount of lost data cannot be determined: it is everything written after the end of the surviving log",
    "re-import opt-outs from your dialers' records or from the last backup; duplicates are recognized and harmless",
];
/// The same in a cluster with a change log.
const REPLAY_WARNINGS: &[&str] = &[
    "the backup and its change log are replayed on these shards; acknowledged writes that only the lost nodes had, and \
     that had not reached the log, are lost",
    "unlisted numbers on these shards are UNKNOWN until you re-enter those writes and confirm the recovery; the cluster's \
     status will show from what time they may be missing",
];
/// The warnings shown before every recovery.
const WARNINGS: &[&str] = &[
    "the lost nodes can never rejoin with their IDs: shut them down before you recover, because a router that is \
     partitioned with a majority of them would still trust their stale data",
    "if the surviving replica lacks a list, its numbers are UNKNOWN until you import that list again; checks on \
     these shards are UNKNOWN until the recovery finishes",
];

/// The recovery options of the shards that have no quorum.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Assessment {
    /// The replica from which each recoverable shard would restart.
    pub survivors: Vec<Survivor>,
    /// The nodes that the recovery would abandon.
    pub lost_nodes: BTreeSet<NodeId>,
    /// The shards that cannot be recovered, with advice for each.
    pub unrecoverable: Vec<v1::UnrecoverableShard>,
    /// Unrecoverable shards whose outcome may still change, and that have replicas on `lost_nodes`.
    undecided: BTreeSet<ShardId>,
    /// Shards without a survivor that have replicas on `lost_nodes`. That data stays lost even if those nodes return.
    abandoned: BTreeSet<ShardId>,
}

// === impl Assessment ===

impl Assessment {
    /// Assesses every shard in `snapshot`.
    pub fn new(snapshot: &ClusterSnapshot) -> Self {
        let mut assessment = Self::default();
        let mut unrecoverable = Vec::new();
        for shard in &snapshot.shards {
            match recover::assess(shard.id, &replica_probes(snapshot, shard), snapshot.catalog.generation(shard.id)) {
                RecoveryAssessment::HasQuorum => {}
                RecoveryAssessment::Recoverable(survivor, lost) => {
                    assessment.survivors.push(survivor);
                    assessment.lost_nodes.extend(lost);
                }
                RecoveryAssessment::Undecided(node) => unrecoverable.push((shard.id, Some(node))),
                RecoveryAssessment::NoSurvivor => unrecoverable.push((shard.id, None)),
            }
        }
        for (shard, undecided) in unrecoverable {
            let is_on_lost_node = snapshot.catalog.hosts(shard).iter().any(|host| assessment.lost_nodes.contains(host));
            if is_on_lost_node {
                let category = if undecided.is_some() { &mut assessment.undecided } else { &mut assessment.abandoned };
                category.insert(shard);
            }
            assessment.unrecoverable.push(unrecoverable_shard(shard, undecided));
        }
        assessment
    }

    /// The shards that have a surviving replica to restart from.
    pub fn recoverable_shards(&self) -> BTreeSet<ShardId> {
        self.survivors.iter().map(|survivor| survivor.shard).collect()
    }

    /// Returns a message if the recovery must wait, because the abandoned nodes have replicas of undecided shards.
    pub fn blocker(&self) -> Option<String> {
        (!self.undecided.is_empty()).then(|| {
            format!(
                "it is not yet known whether {} can be recovered, and nodes that would be abandoned have replicas \
                 of the same shards: recovery is blocked until that is resolved",
                confirmation_text(&self.undecided, &BTreeSet::new())
            )
        })
    }

    /// Builds the preview that the operator sees before confirming.
    pub fn preview(&self, snapshot: &ClusterSnapshot) -> v1::RecoveryPreview {
        let (shards, blocker) = (self.recoverable_shards(), self.blocker());
        let has_quorum = |shard: &ShardStatus| {
            !shards.contains(&shard.id) && self.unrecoverable.iter().all(|other| other.shard != shard.id.0)
        };
        let lost_node = |node: &NodeId| v1::GoneNode {
            node: *node,
            address: snapshot.catalog.nodes.get(node).map(|node| node.addresses.service.clone()).unwrap_or_default(),
            error: snapshot.report(*node).err().unwrap_or_default().to_owned(),
            other_replicas: to_u32(snapshot.replicas_on(*node).filter(|(shard, _)| has_quorum(shard)).count()),
        };
        let mut warnings: Vec<Diagnostic> = Vec::new();
        if !shards.is_empty() {
            let loss = if snapshot.catalog.backup_key.is_some() { REPLAY_WARNINGS } else { LOSS_WARNINGS };
            // Reference: A recovery without a quorum can lose acknowledged changes, and the message says what to
            // expect.
            warnings.extend(loss.iter().chain(WARNINGS).map(|text| reason!("recovery_loses_data").message(*text)));
            warnings.extend((!self.abandoned.is_empty()).then(|| {
                // Reference: Some shards cannot be recovered, and their data stays lost even if the lost nodes come
                // back.
                reason!("shards_unrecoverable").message(format!(
                    "{} cannot be recovered, and the replicas on the lost nodes are abandoned too: that data \
                     stays lost even if the nodes come back",
                    confirmation_text(&self.abandoned, &BTreeSet::new())
                ))
            }));
            // Reference: Something prevents the recovery as requested, and the message says what.
            warnings.extend(blocker.iter().map(|text| reason!("recovery_incomplete").message(text)));
        }
        v1::RecoveryPreview {
            shards: self.survivors.iter().map(|survivor| recoverable_shard(snapshot, survivor)).collect(),
            refused: self.unrecoverable.clone(),
            gone: self.lost_nodes.iter().map(lost_node).collect(),
            warnings: dnc_diagnostic::messages(&warnings),
            diagnostics: warnings,
            confirm: if blocker.is_some() { String::new() } else { confirmation_text(&shards, &self.lost_nodes) },
            revision: snapshot.catalog.revision,
        }
    }
}

/// Describes a shard that cannot be recovered. `undecided` is a node that responds but is not running its replica;
/// `None` means that no replica survives.
fn unrecoverable_shard(shard: ShardId, undecided: Option<NodeId>) -> v1::UnrecoverableShard {
    let (diagnostic, advice) = match undecided {
        Some(node) => (
            // Reference: A node is reachable but is not running its replica of the shard, so the replica may still
            // exist; wait, or check its log.
            reason!("replica_not_running", node).message(format!(
                "node {node} is reachable but is not running its replica, so the replica may still exist"
            )),
            "wait if the node has just started or the shard is being recovered; otherwise check its log, and if \
             its data is gone, stop it so that it counts as lost",
        ),
        None => (
            // Reference: No replica of the shard survives; restore the last backup into a new cluster.
            reason!("no_surviving_replica").message("no replica survives"),
            "this cluster cannot recover the shard: restore the last backup into a new cluster (dnc backup \
             restore), and re-import the opt-outs received since then",
        ),
    };
    v1::UnrecoverableShard {
        shard: shard.0,
        why: diagnostic.to_string(),
        advice: advice.to_owned(),
        diagnostic: Some(diagnostic),
    }
}

/// Returns the state of each replica of a shard, including the target of a move in progress.
fn replica_probes(snapshot: &ClusterSnapshot, shard: &ShardStatus) -> BTreeMap<NodeId, ReplicaProbe> {
    let probe = |node: NodeId| match (snapshot.report(node), snapshot.replica(shard.id, node)) {
        (Err(_), _) => ReplicaProbe::Unresponsive,
        (Ok(_), None) => ReplicaProbe::Stopped,
        (Ok(_), Some(replica)) => ReplicaProbe::Running(log_state(replica)),
    };
    snapshot.catalog.hosts(shard.id).into_iter().map(|node| (node, probe(node))).collect()
}

fn log_state(replica: &wire::Replica) -> ReplicaLogState {
    let position = |position: wire::LogPosition| Position { term: position.term, index: position.index };
    let group = replica.group.as_ref();
    let voters = group.into_iter().flat_map(|group| &group.voters);
    ReplicaLogState {
        last: replica.last.map(position),
        applied: replica.applied.map(position),
        voters: voters.map(|set| set.nodes.iter().copied().collect()).collect(),
        membership_position: group.and_then(|group| group.membership_at).map(position),
        generation: replica.generation,
    }
}

/// Describes a recoverable shard and the log position of each of its replicas.
fn recoverable_shard(snapshot: &ClusterSnapshot, survivor: &Survivor) -> v1::RecoverableShard {
    let replica = |node: NodeId| {
        let report = snapshot.replica(survivor.shard, node);
        let last = report.and_then(|report| report.last).unwrap_or_default();
        let state = match report {
            None => "gone",
            Some(_) if node == survivor.node => "survivor",
            Some(_) => "left",
        };
        let applied = report.and_then(|report| report.applied).unwrap_or_default().index;
        v1::ReplicaLeft { node, state: state.into(), term: last.term, index: last.index, applied }
    };
    v1::RecoverableShard {
        shard: survivor.shard.0,
        survivor: survivor.node,
        replicas: snapshot.catalog.hosts(survivor.shard).into_iter().map(replica).collect(),
        suppressions: snapshot.replica(survivor.shard, survivor.node).map_or(0, |report| report.suppressions),
    }
}

/// Formats shards and nodes the way the operator confirms them: "shard-3,shard-7..9,node-2,node-5".
pub fn confirmation_text(shards: &BTreeSet<ShardId>, nodes: &BTreeSet<NodeId>) -> String {
    let mut ranges: Vec<(u32, u32)> = Vec::new();
    for shard in shards {
        match ranges.last_mut() {
            Some((_, last)) if *last + 1 == shard.0 => *last = shard.0,
            _ => ranges.push((shard.0, shard.0)),
        }
    }
    let format_range = |(first, last): (u32, u32)| {
        if first == last { format!("shard-{first}") } else { format!("shard-{first}..{last}") }
    };
    let nodes = nodes.iter().map(|node| format!("node-{node}"));
    ranges.into_iter().map(format_range).chain(nodes).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use dnc_core::catalog::Catalog;
    use dnc_core::catalog::testing::CatalogBuilder;

    use super::super::super::fixture::FakeReports;
    use super::*;

    /// Shard 0 is on nodes 1, 2 and 3, and shard 1 is on nodes 1, 2 and 5. Node 4 is empty.
    fn five_node_catalog() -> Catalog {
        CatalogBuilder::default().nodes(5).place_shards(&[[1, 2, 3], [1, 2, 5]]).build()
    }

    fn assess_with(reports: impl FnOnce(FakeReports) -> FakeReports) -> (Assessment, v1::RecoveryPreview) {
        let catalog = five_node_catalog();
        let reports = reports(FakeReports::healthy(&catalog).with_node_down(1).with_node_down(2));
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        let assessment = Assessment::new(&snapshot);
        let preview = assessment.preview(&snapshot);
        (assessment, preview)
    }

    #[test]
    fn confirmation_lists_shard_ranges_and_nodes() {
        let text = |shards: &[u32], nodes: &[NodeId]| {
            confirmation_text(&shards.iter().copied().map(ShardId).collect(), &nodes.iter().copied().collect())
        };
        assert_eq!(text(&[3, 7], &[2]), "shard-3,shard-7,node-2");
        assert_eq!(text(&[0, 1, 2, 5], &[9, 4]), "shard-0..2,shard-5,node-4,node-9");
        assert_eq!(text(&[], &[]), "");
    }

    #[test]
    fn undecided_shard_on_lost_nodes_blocks_recovery() {
        let (assessment, preview) = assess_with(|reports| reports.without_replica(5, 1));
        assert_eq!(assessment.recoverable_shards(), [ShardId(0)].into());
        assert!(assessment.blocker().is_some_and(|message| message.contains("shard-1")));
        assert_eq!((preview.confirm.as_str(), preview.refused[0].shard), ("", 1));
        assert!(preview.warnings.iter().any(|warning| warning.contains("not yet known")));
    }

    #[test]
    fn preview_warns_of_shard_without_survivor() {
        let (assessment, preview) = assess_with(|reports| reports.with_node_down(5));
        assert!(assessment.blocker().is_none());
        assert_eq!(assessment.lost_nodes, [1, 2].into(), "node 5 should not be abandoned: it may return with its data");
        assert_eq!(preview.confirm, "shard-0,node-1,node-2");
        assert!(
            preview.warnings.iter().any(|warning| warning.starts_with("shard-1 cannot be recovered")),
            "{:?}",
            preview.warnings
        );
        assert_eq!(preview.gone[0].other_replicas, 0, "the unrecoverable shard's replica is not rebuilt");
    }

    #[test]
    fn each_shard_recovers_from_its_own_survivor() {
        let (assessment, preview) = assess_with(|reports| reports);
        assert_eq!(assessment.survivors.iter().map(|survivor| survivor.node).collect::<Vec<_>>(), [3, 5]);
        assert_eq!((preview.confirm.as_str(), preview.refused.len()), ("shard-0..1,node-1,node-2", 0));
    }
}
