//! Words advice so that it names a command only if the cluster would accept that command now. Otherwise the advice
//! says what must happen first. Does no I/O.
//!
//! Start at [`offer`]. The tests run every advised command against generated cluster states.

#[cfg(test)]
mod tests;

use std::fmt;

use dnc_core::base::ids::NodeId;
use dnc_core::catalog::{NodeMode, RepairState};

use super::forecast::{self, NodeChanges};
use super::snapshot::ClusterSnapshot;
use super::{actions, progress};

/// What must happen before any command can change the catalog.
pub const RESTORE_META_QUORUM: &str = "bring back a majority of the meta voters";

/// A `dnc cluster` command that changes nodes or plans.
#[derive(Clone, Copy, Debug)]
pub enum Command {
    Apply,
    /// The preview is rejected for the same reasons as the plan.
    PlanAndApply,
    /// Only for a running plan.
    Cancel,
    /// Only for a node without replicas.
    Decommission(NodeId),
    Recommission(NodeId),
    Replace(NodeId),
}

/// Returns "`goal`: command", or "to `goal`, first ..." if the command would be rejected.
pub fn offer(snapshot: &ClusterSnapshot, goal: &str, command: Command) -> String {
    match command.prerequisite(snapshot) {
        None => format!("{goal}: {command}"),
        Some(prerequisite) => format!("to {goal}, first {prerequisite}"),
    }
}

/// Whether a node can return to service: it still has its address, and has not discarded its data.
pub fn can_recommission(snapshot: &ClusterSnapshot, node: NodeId) -> bool {
    let catalog = snapshot.catalog;
    let is_discarded =
        matches!(catalog.rebalance.repairs.get(&node), Some(RepairState::Granted | RepairState::ReplacedBy(_)));
    !is_discarded && catalog.nodes.get(&node).is_some_and(|node| node.has_addresses())
}

// === impl Command ===

impl Command {
    /// What the operator must do before the cluster accepts this command, if anything.
    fn prerequisite(self, snapshot: &ClusterSnapshot) -> Option<String> {
        if !snapshot.has_meta_quorum {
            return Some(RESTORE_META_QUORUM.into());
        }
        match self {
            Self::Cancel | Self::Recommission(_) => None,
            Self::Decommission(node) | Self::Replace(node) if snapshot.is_idle(node) => None,
            Self::Decommission(_) => Some(running_plan_prerequisite(snapshot)),
            Self::Replace(node) if actions::replacement_changes(snapshot, node, 0).is_err() => {
                Some(format!("stop node {node}"))
            }
            Self::Replace(node) => {
                plan_prerequisite(snapshot, &NodeChanges { modes: vec![(node, NodeMode::Lost)], replacement: None })
            }
            Self::Apply | Self::PlanAndApply => plan_prerequisite(snapshot, &NodeChanges::default()),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Apply => f.write_str("dnc cluster apply"),
            Self::PlanAndApply => f.write_str("dnc cluster plan, then dnc cluster apply"),
            Self::Cancel => f.write_str("dnc cluster cancel"),
            Self::Decommission(node) => write!(f, "dnc cluster decommission {node}"),
            Self::Recommission(node) => write!(f, "dnc cluster recommission {node}"),
            Self::Replace(node) => write!(f, "dnc cluster replace {node}"),
        }
    }
}

/// What must happen before a plan for `desired` can start. Computing the whole plan is too slow for every status of a
/// large cluster, so this requires a quorum in all shards, and not only in those that would move.
fn plan_prerequisite(snapshot: &ClusterSnapshot, desired: &NodeChanges) -> Option<String> {
    if snapshot.shards.iter().any(|shard| shard.failures_tolerated().is_none()) {
        Some("restore the quorum of every shard".into())
    } else if snapshot.catalog.rebalance.plan.is_some() {
        Some(running_plan_prerequisite(snapshot))
    } else if !forecast::has_targets(snapshot, desired) {
        Some("add a node, or bring one back, that can take the replicas".into())
    } else {
        None
    }
}

fn running_plan_prerequisite(snapshot: &ClusterSnapshot) -> String {
    if progress::unavailable_targets(snapshot).is_empty() {
        "wait for the running plan to end".into()
    } else {
        format!("cancel the stalled plan: {}", Command::Cancel)
    }
}
