//! Decides the next safe step of one replica move, from the status of the shard's Raft group and of the target node.
//!
//! No state is kept between steps. The process that executes a plan may crash after any step, and its successor infers
//! the progress from the group's membership. Each membership change names the membership that it was based on, so one
//! of two concurrent changes is rejected.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::ids::{NodeId, Position};
use crate::catalog::Move;

/// The maximum number of log entries that a learner may lag behind the leader when it is promoted to voter.
const MAX_PROMOTION_LAG: u64 = 64;

/// The status of a shard's Raft group, as reported by its leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupState {
    /// The current leader.
    pub leader: NodeId,
    /// One set of voters, or two during joint consensus.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// Replicas that receive the log and do not vote.
    pub learners: BTreeSet<NodeId>,
    /// Whether this membership is committed.
    pub committed: bool,
    /// Last entry of the leader's log.
    pub last: Option<Position>,
    /// The last entry known to be replicated to each other replica.
    pub matched: BTreeMap<NodeId, Option<Position>>,
}

/// The status reported by the node that receives the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MoveTarget {
    /// Whether the node runs the replica, based on a catalog revision that includes this move.
    pub is_running: bool,
    /// Whether the replica has loaded the view: the active list versions, which it needs to serve checks.
    pub has_view: bool,
}

/// The next action in a replica move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MoveStep {
    /// Nothing can be done now.
    Wait(MoveBlocker),
    /// Add the new replica as a learner, so that it receives the log and state.
    AddLearner,
    /// Transfer leadership to this voter, because the leader's replica is the one being removed.
    Transfer(NodeId),
    /// Change the voters to this set.
    SetVoters(BTreeSet<NodeId>),
    /// Complete a membership change that was interrupted in joint consensus.
    FinishJoint,
    /// Remove the new replica, to roll back a canceled move.
    RemoveLearner,
    /// The group has the target membership. Mark the move as finished in the catalog.
    Finish,
    /// The move was canceled and the group has its original membership. Drop the move from the catalog.
    Drop,
}

/// What a move is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveBlocker {
    /// The group has no leader, or the leader does not respond.
    Leader,
    /// The membership is not committed yet.
    Commit,
    /// The new replica is not running yet.
    Start,
    /// The new replica is catching up.
    CatchUp,
    /// The new replica is loading the active list versions into memory.
    View,
    /// The group's voters match neither the catalog nor the result of the move.
    UnexpectedVoters,
}

/// Returns the next step of a move. `replicas` are the shard's replicas in the catalog. A `canceled` move is rolled
/// back if that is still possible.
pub fn next_step(
    planned: &Move,
    replicas: &[NodeId],
    group: Option<&GroupState>,
    target: MoveTarget,
    canceled: bool,
) -> MoveStep {
    let Some(group) = group else { return MoveStep::Wait(MoveBlocker::Leader) };
    let before: BTreeSet<NodeId> = replicas.iter().copied().collect();
    let mut after = before.clone();
    after.remove(&planned.from);
    after.insert(planned.to);
    if !group.committed {
        return MoveStep::Wait(MoveBlocker::Commit);
    }
    let [voters] = group.voters.as_slice() else {
        return MoveStep::FinishJoint;
    };
    if *voters == after {
        return MoveStep::Finish;
    }
    if *voters != before {
        return MoveStep::Wait(MoveBlocker::UnexpectedVoters);
    }
    let is_learner = group.learners.contains(&planned.to);
    if canceled {
        return if is_learner { MoveStep::RemoveLearner } else { MoveStep::Drop };
    }
    if !target.is_running {
        return MoveStep::Wait(MoveBlocker::Start);
    }
    if !is_learner {
        return MoveStep::AddLearner;
    }
    let index = |position: Option<Position>| position.map_or(0, |position| position.index);
    let matched = index(group.matched.get(&planned.to).copied().flatten());
    if matched == 0 || index(group.last).saturating_sub(matched) > MAX_PROMOTION_LAG {
        return MoveStep::Wait(MoveBlocker::CatchUp);
    }
    if !target.has_view {
        return MoveStep::Wait(MoveBlocker::View);
    }
    if group.leader == planned.from {
        // Pick the most up-to-date of the replicas that stay voters throughout, since it can take over fastest.
        let successor = before.iter().filter(|node| **node != planned.from);
        let successor = successor.max_by_key(|node| group.matched.get(node).copied().flatten());
        return successor.map_or(MoveStep::SetVoters(after), |successor| MoveStep::Transfer(*successor));
    }
    MoveStep::SetVoters(after)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::ShardId;

    const MOVE: Move = Move { shard: ShardId(0), to: 4, from: 3 };
    const READY: MoveTarget = MoveTarget { is_running: true, has_view: true };

    fn position(index: u64) -> Option<Position> {
        Some(Position { term: 1, index })
    }

    fn group(voters: &[&[NodeId]], learners: &[NodeId]) -> GroupState {
        GroupState {
            leader: 1,
            voters: voters.iter().map(|set| set.iter().copied().collect()).collect(),
            learners: learners.iter().copied().collect(),
            committed: true,
            last: position(1_000),
            matched: [(2, position(1_000)), (3, position(1_000)), (4, position(990))].into(),
        }
    }

    fn step_for(group: &GroupState, target: MoveTarget, canceled: bool) -> MoveStep {
        next_step(&MOVE, &[1, 2, 3], Some(group), target, canceled)
    }

    #[test]
    fn move_adds_learner_promotes_it_and_finishes() {
        let stopped = MoveTarget { is_running: false, has_view: false };
        assert_eq!(step_for(&group(&[&[1, 2, 3]], &[]), stopped, false), MoveStep::Wait(MoveBlocker::Start));
        assert_eq!(step_for(&group(&[&[1, 2, 3]], &[]), READY, /* canceled */ false), MoveStep::AddLearner);
        let behind = GroupState { matched: [(4, position(10))].into(), ..group(&[&[1, 2, 3]], &[4]) };
        assert_eq!(step_for(&behind, READY, false), MoveStep::Wait(MoveBlocker::CatchUp));
        let loading = MoveTarget { is_running: true, has_view: false };
        assert_eq!(step_for(&group(&[&[1, 2, 3]], &[4]), loading, false), MoveStep::Wait(MoveBlocker::View));
        assert_eq!(step_for(&group(&[&[1, 2, 3]], &[4]), READY, false), MoveStep::SetVoters([1, 2, 4].into()));
        assert_eq!(step_for(&group(&[&[1, 2, 3], &[1, 2, 4]], &[]), READY, false), MoveStep::FinishJoint);
        assert_eq!(step_for(&group(&[&[1, 2, 4]], &[]), READY, false), MoveStep::Finish);
    }

    #[test]
    fn departing_leader_transfers_leadership_first() {
        let source_leads = GroupState { leader: 3, ..group(&[&[1, 2, 3]], &[4]) };
        assert_eq!(step_for(&source_leads, READY, false), MoveStep::Transfer(2));
    }

    #[test]
    fn waits_on_unknown_uncommitted_or_unexpected_membership() {
        assert_eq!(next_step(&MOVE, &[1, 2, 3], None, READY, false), MoveStep::Wait(MoveBlocker::Leader));
        let uncommitted = GroupState { committed: false, ..group(&[&[1, 2, 4]], &[]) };
        assert_eq!(step_for(&uncommitted, READY, false), MoveStep::Wait(MoveBlocker::Commit));
        assert_eq!(step_for(&group(&[&[1, 2, 5]], &[]), READY, false), MoveStep::Wait(MoveBlocker::UnexpectedVoters));
    }

    #[test]
    fn canceled_move_rolls_back_only_before_promotion() {
        assert_eq!(step_for(&group(&[&[1, 2, 3]], &[4]), READY, /* canceled */ true), MoveStep::RemoveLearner);
        assert_eq!(step_for(&group(&[&[1, 2, 3]], &[]), READY, /* canceled */ true), MoveStep::Drop);
        assert_eq!(step_for(&group(&[&[1, 2, 3], &[1, 2, 4]], &[]), READY, /* canceled */ true), MoveStep::FinishJoint);
        assert_eq!(step_for(&group(&[&[1, 2, 4]], &[]), READY, /* canceled */ true), MoveStep::Finish);
    }

    #[test]
    fn learner_that_never_responded_is_not_caught_up() {
        let unresponsive = GroupState { last: position(3), matched: BTreeMap::new(), ..group(&[&[1, 2, 3]], &[4]) };
        assert_eq!(step_for(&unresponsive, READY, false), MoveStep::Wait(MoveBlocker::CatchUp));
    }
}
