//! The basic types of this crate's API: IDs, log positions and memberships.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Identifies a process in the cluster. IDs are never reused.
pub type NodeId = u64;

/// Identifies a Raft group. 0 is the meta group, and shard N is group N + 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct GroupId(pub u64);

/// A Raft log ID. A term has at most one leader, so the term and index uniquely identify an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct LogPosition {
    /// The term of the leader that proposed the entry.
    pub term: u64,
    /// The entry's zero-based index in the log.
    pub index: u64,
}

/// The voters and learners of a group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Membership {
    /// The voter sets: one normally, and two during joint consensus. A quorum needs a majority of each.
    pub configs: Vec<BTreeSet<NodeId>>,
    /// Replicas that receive the log but do not vote.
    pub learners: BTreeSet<NodeId>,
}

/// The last position and latest membership in a replica's log, including unapplied entries.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogTail {
    /// The position of the last entry.
    pub last: Option<LogPosition>,
    /// The newest Raft membership configuration.
    pub membership: Option<Arc<Membership>>,
    /// The log position of the newest membership.
    pub membership_at: Option<LogPosition>,
}

/// A replica's Raft role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// Receives the log but does not vote.
    Learner,
    /// Receives the log from the leader, and votes.
    Follower,
    /// Requests votes to become the leader.
    Candidate,
    /// Accepts writes and replicates the log.
    Leader,
    /// Has shut down or failed.
    Stopped,
}

// === impl GroupId ===

impl GroupId {
    /// The group that replicates the catalog (the cluster metadata).
    pub const META: Self = Self(0);
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

// === impl LogPosition ===

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.term, self.index)
    }
}

// === impl Membership ===

impl Membership {
    /// Returns the union of all voter sets.
    pub fn voters(&self) -> BTreeSet<NodeId> {
        self.configs.iter().flatten().copied().collect()
    }

    /// Whether a voter change is in progress (joint consensus).
    pub fn is_joint(&self) -> bool {
        self.configs.len() > 1
    }

    /// Whether `nodes` contains a majority of every voter set. Always `false` if there are no voters.
    pub fn is_majority(&self, nodes: &BTreeSet<NodeId>) -> bool {
        !self.configs.is_empty()
            && self.configs.iter().all(|config| config.intersection(nodes).count() > config.len() / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_positions_order_by_term_first() {
        let older = LogPosition { term: 1, index: 9 };
        let newer = LogPosition { term: 2, index: 3 };
        assert!(older < newer);
    }

    #[test]
    fn joint_majority_needs_both_voter_sets() {
        let joint = Membership {
            configs: vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([3, 4, 5])],
            learners: BTreeSet::new(),
        };
        assert!(joint.is_majority(&BTreeSet::from([2, 3, 4])));
        assert!(!joint.is_majority(&BTreeSet::from([1, 2, 3])));
        assert!(!Membership::default().is_majority(&BTreeSet::from([1])));
        assert_eq!(joint.voters(), BTreeSet::from([1, 2, 3, 4, 5]));
    }
}
