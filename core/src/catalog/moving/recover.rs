//! Decides whether a shard has permanently lost its quorum, and which replica to recover it from.
//!
//! Recovery uses the surviving replica with the newest log. By Raft's log matching property, that log contains every
//! possibly committed entry that any survivor has. Entries that only the lost replicas had are gone, whichever survivor
//! is chosen.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::ids::{NodeId, Position, ShardId};
use crate::catalog::Survivor;

/// The result of probing one replica of a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaProbe {
    /// The replica is running and has reported its Raft state.
    Running(ReplicaLogState),
    /// The node responds, but is not running the replica.
    Stopped,
    /// The node does not respond.
    Unresponsive,
}

/// The Raft state that a running replica reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaLogState {
    /// The last log entry.
    pub last: Option<Position>,
    /// The last entry applied to the state machine.
    pub applied: Option<Position>,
    /// The latest membership in the log: one set of voters, or two during joint consensus.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// The log position of that membership.
    pub membership_position: Option<Position>,
    /// The generation of the replica's Raft group, which each recovery increments.
    pub generation: u64,
}

/// Whether a shard needs recovery, and whether it is possible.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecoveryAssessment {
    /// A majority of voters responds, so no recovery is needed.
    HasQuorum,
    /// This node responds but runs no replica of the current generation, so its replica is not known to be lost.
    Undecided(NodeId),
    /// No replica with a log survives.
    NoSurvivor,
    /// The shard can be recovered from this survivor, dropping this set of lost nodes.
    Recoverable(Survivor, BTreeSet<NodeId>),
}

/// Assesses a shard. `replicas` covers every replica in the catalog, plus the target of any move in progress.
pub fn assess(shard: ShardId, replicas: &BTreeMap<NodeId, ReplicaProbe>, generation: u64) -> RecoveryAssessment {
    let log_state = |(node, replica): (&NodeId, &'_ ReplicaProbe)| match replica {
        ReplicaProbe::Running(log_state) if log_state.generation == generation => Some((*node, log_state.clone())),
        _ => None,
    };
    let survivors: BTreeMap<NodeId, ReplicaLogState> = replicas.iter().filter_map(log_state).collect();
    let newest = survivors
        .values()
        .filter(|log_state| log_state.membership_position.is_some())
        .max_by_key(|log_state| log_state.membership_position);
    // If no survivor has a membership in its log, count all the given replicas as voters.
    let all_replicas = || vec![replicas.keys().copied().collect()];
    let configs = newest.map_or_else(all_replicas, |log_state| log_state.voters.clone());
    let has_quorum = |voters: &BTreeSet<NodeId>| {
        voters.iter().filter(|node| survivors.contains_key(node)).count() * 2 > voters.len()
    };
    if configs.iter().all(has_quorum) {
        return RecoveryAssessment::HasQuorum;
    }
    let undecided = |(node, replica): (&NodeId, &ReplicaProbe)| {
        (!matches!(replica, ReplicaProbe::Unresponsive) && !survivors.contains_key(node)).then_some(*node)
    };
    if let Some(node) = replicas.iter().find_map(undecided) {
        return RecoveryAssessment::Undecided(node);
    }
    let with_log = survivors.iter().filter_map(|(node, log_state)| Some((log_state.last?, log_state.applied, *node)));
    let Some((last, _, node)) =
        with_log.max_by_key(|(last, applied, node)| (*last, *applied, std::cmp::Reverse(*node)))
    else {
        return RecoveryAssessment::NoSurvivor;
    };
    let lost =
        replicas.iter().filter(|(_, replica)| **replica == ReplicaProbe::Unresponsive).map(|(node, _)| *node).collect();
    RecoveryAssessment::Recoverable(Survivor { shard, node, last, generation }, lost)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SHARD: ShardId = ShardId(3);

    fn position(term: u64, index: u64) -> Position {
        Position { term, index }
    }

    fn running(last: Position, voters: &[&[NodeId]]) -> ReplicaProbe {
        ReplicaProbe::Running(ReplicaLogState {
            last: Some(last),
            applied: None,
            voters: voters.iter().map(|set| set.iter().copied().collect()).collect(),
            membership_position: Some(position(1, 0)),
            generation: 0,
        })
    }

    fn assess_replicas(replicas: &[(NodeId, ReplicaProbe)]) -> RecoveryAssessment {
        assess(SHARD, &replicas.iter().cloned().collect(), 0)
    }

    const THREE_VOTERS: &[&[NodeId]] = &[&[1, 2, 3]];

    #[test]
    fn one_survivor_of_three_needs_recovery_and_two_do_not() {
        let one = [
            (1, running(position(2, 9), THREE_VOTERS)),
            (2, ReplicaProbe::Unresponsive),
            (3, ReplicaProbe::Unresponsive),
        ];
        let survivor = Survivor { shard: SHARD, node: 1, last: position(2, 9), generation: 0 };
        assert_eq!(assess_replicas(&one), RecoveryAssessment::Recoverable(survivor, [2, 3].into()));
        let two = [
            (1, running(position(2, 9), THREE_VOTERS)),
            (2, running(position(2, 9), THREE_VOTERS)),
            (3, ReplicaProbe::Unresponsive),
        ];
        assert_eq!(assess_replicas(&two), RecoveryAssessment::HasQuorum);
        assert_eq!(
            assess_replicas(&[(1, ReplicaProbe::Unresponsive), (2, ReplicaProbe::Unresponsive)]),
            RecoveryAssessment::NoSurvivor
        );
    }

    #[test]
    fn responsive_node_with_stopped_replica_is_not_lost() {
        let replicas =
            [(1, running(position(2, 9), THREE_VOTERS)), (2, ReplicaProbe::Stopped), (3, ReplicaProbe::Unresponsive)];
        assert_eq!(assess_replicas(&replicas), RecoveryAssessment::Undecided(2));
        // A replica that has not caught up with an earlier recovery is not lost either.
        let replicas = replicas.into_iter().map(|(node, _)| (node, running(position(2, 9), THREE_VOTERS))).collect();
        assert_eq!(assess(SHARD, &replicas, 1), RecoveryAssessment::Undecided(1));
    }

    #[test]
    fn survivor_with_newest_log_is_chosen() {
        let five: &[&[NodeId]] = &[&[1, 2, 3, 4, 5]];
        let lost = [(3, ReplicaProbe::Unresponsive), (4, ReplicaProbe::Unresponsive), (5, ReplicaProbe::Unresponsive)];
        for (first, second, node) in [
            (position(2, 90), position(3, 4), 2),
            (position(3, 5), position(3, 4), 1),
            (position(3, 4), position(3, 4), 1),
        ] {
            let mut replicas = vec![(1, running(first, five)), (2, running(second, five))];
            replicas.extend(lost.clone());
            assert!(
                matches!(assess_replicas(&replicas), RecoveryAssessment::Recoverable(survivor, _) if survivor.node == node)
            );
        }
    }

    #[test]
    fn quorum_during_move_uses_raft_membership() {
        // The group has already replaced node 3 with node 4, but the catalog has not been updated yet.
        let moved: &[&[NodeId]] = &[&[1, 2, 4]];
        let replicas = [
            (1, ReplicaProbe::Unresponsive),
            (2, running(position(2, 9), moved)),
            (3, ReplicaProbe::Unresponsive),
            (4, running(position(2, 8), moved)),
        ];
        assert_eq!(assess_replicas(&replicas), RecoveryAssessment::HasQuorum);
        let joint: &[&[NodeId]] = &[&[1, 2, 3], &[1, 2, 4]];
        let replicas = [
            (1, ReplicaProbe::Unresponsive),
            (2, running(position(2, 9), joint)),
            (3, ReplicaProbe::Unresponsive),
            (4, running(position(2, 8), joint)),
        ];
        assert!(
            matches!(assess_replicas(&replicas), RecoveryAssessment::Recoverable(survivor, _) if survivor.node == 2)
        );
    }

    proptest! {
        /// For any set of survivors: a shard with a quorum is never recovered, and a recovery uses the newest log and
        /// drops exactly the unresponsive nodes.
        #[test]
        fn recovers_from_newest_log_only_without_quorum(
            states in proptest::collection::vec(proptest::option::of((1u64..4, 0u64..6)), 1..8),
        ) {
            let voters: BTreeSet<NodeId> = (1..).take(states.len()).collect();
            let log_state = |(term, index): (u64, u64)| ReplicaProbe::Running(ReplicaLogState {
                last: Some(position(term, index)),
                applied: None,
                voters: vec![voters.clone()],
                membership_position: Some(position(0, 0)),
                generation: 0,
            });
            let replicas: BTreeMap<NodeId, ReplicaProbe> = (1..)
                .zip(&states)
                .map(|(node, state)| (node, state.map_or(ReplicaProbe::Unresponsive, log_state)))
                .collect();
            let survivors = states.iter().flatten().count();
            match assess(SHARD, &replicas, 0) {
                RecoveryAssessment::HasQuorum => prop_assert!(survivors * 2 > states.len()),
                RecoveryAssessment::NoSurvivor => prop_assert_eq!(survivors, 0),
                RecoveryAssessment::Undecided(node) => prop_assert!(false, "node {} is not undecided", node),
                RecoveryAssessment::Recoverable(survivor, lost) => {
                    prop_assert!(survivors * 2 <= states.len());
                    prop_assert_eq!(lost.len(), states.len() - survivors);
                    prop_assert!(!lost.contains(&survivor.node));
                    let newest = states.iter().flatten().map(|(term, index)| position(*term, *index)).max();
                    prop_assert_eq!(Some(survivor.last), newest);
                }
            }
        }
    }
}
