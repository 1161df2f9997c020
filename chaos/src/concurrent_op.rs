//! The `--meanwhile` option: runs a list import, a node drain or a node replacement during any scenario's faults.

use clap::ValueEnum;

use crate::plan::{Action, Target, TargetSet};

/// An operation that is in progress during each round's faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum ConcurrentOp {
    /// Only checks and opt-outs.
    #[default]
    Nothing,
    /// The next version of a list is loaded and becomes active.
    Load,
    /// A new node joins, and another node's replicas all move to it.
    Drain,
    /// A node loses its data directory and rejoins with a new ID, and its replicas are rebuilt.
    Replace,
}

// === impl ConcurrentOp ===

impl ConcurrentOp {
    /// Surrounds a round's faults with this operation. Returns `None` if the round already includes the operation,
    /// permanently loses a node, or needs something that the operation makes unavailable.
    pub fn wrap(self, round: Vec<Action>) -> Option<Vec<Action>> {
        let (setup, finish) = match self {
            ConcurrentOp::Nothing => return Some(round),
            ConcurrentOp::Load => (vec![Action::StartImport], Action::WaitImported),
            ConcurrentOp::Drain => {
                (vec![Action::AddNode, Action::DrainNode { node: Target::Follower, router: 1 }], Action::WaitRebalanced)
            }
            ConcurrentOp::Replace => {
                let lost = TargetSet::one(Target::Follower);
                let (kill, wipe, start) = (Action::Kill(lost.clone()), Action::Wipe(lost.clone()), Action::Start(lost));
                (
                    vec![kill, wipe, start, Action::ReplaceNode { node: Target::Follower, router: 1 }],
                    Action::WaitRebalanced,
                )
            }
        };
        let Some((wait_healthy @ Action::WaitHealthy { replicas: 3 }, faults)) = round.split_last() else {
            return None;
        };
        if faults.iter().any(|action| self.conflicts_with(action)) {
            return None;
        }
        Some([&setup, faults, &[finish, wait_healthy.clone()]].concat())
    }

    fn conflicts_with(self, action: &Action) -> bool {
        // These actions are not combined with replica moves: an import must reach all replicas, and the opt-out
        // workloads would fill the moving ones.
        let conflicts_with_moves =
            matches!(action, Action::AddNode | Action::StartImport | Action::StartWriteBurst | Action::GrowFilter);
        match self {
            ConcurrentOp::Nothing => false,
            _ if matches!(action, Action::AddNodeInZone(_) | Action::Restore | Action::RecoverShards) => true,
            ConcurrentOp::Load => *action == Action::StartImport,
            ConcurrentOp::Drain => conflicts_with_moves,
            // Both remaining replicas are essential: neither may lose its data, and no other could take over its
            // leadership.
            ConcurrentOp::Replace => {
                conflicts_with_moves
                    || matches!(action, Action::FlipBits(..) | Action::FillDisk | Action::WaitSteppedDown(_))
            }
        }
    }

    /// Returns whether checks may fail when this operation is combined with the round's faults. A shard that has lost
    /// one replica has no quorum while a second one is unresponsive.
    pub fn may_fail(self, round: &[Action]) -> bool {
        self == ConcurrentOp::Replace && round.iter().any(Action::disrupts_nodes)
    }

    /// Returns whether the operation can run only once per cluster.
    pub fn is_single_round(self) -> bool {
        self == ConcurrentOp::Drain
    }

    /// Returns the scenario's name with a suffix for this operation.
    pub fn run_name(self, scenario: &str) -> String {
        match self {
            ConcurrentOp::Nothing => scenario.to_owned(),
            ConcurrentOp::Load => format!("{scenario}+load"),
            ConcurrentOp::Drain => format!("{scenario}+drain"),
            ConcurrentOp::Replace => format!("{scenario}+replace"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenarios;

    const WAIT_HEALTHY: Action = Action::WaitHealthy { replicas: 3 };

    #[test]
    fn operation_surrounds_the_faults() {
        let kill = Action::Kill(TargetSet::one(Target::Leader));
        let round = vec![kill.clone(), WAIT_HEALTHY];
        assert_eq!(ConcurrentOp::Nothing.wrap(round.clone()), Some(round.clone()));
        assert_eq!(
            ConcurrentOp::Load.wrap(round.clone()),
            Some(vec![Action::StartImport, kill.clone(), Action::WaitImported, WAIT_HEALTHY])
        );
        let drain = Action::DrainNode { node: Target::Follower, router: 1 };
        let drained = vec![Action::AddNode, drain, kill.clone(), Action::WaitRebalanced, WAIT_HEALTHY];
        assert_eq!(ConcurrentOp::Drain.wrap(round.clone()), Some(drained));
        let replaced = ConcurrentOp::Replace.wrap(round).expect("the round should be compatible");
        assert!(matches!(replaced[3], Action::ReplaceNode { .. }), "{replaced:?}");
        assert_eq!(replaced[4..], [kill, Action::WaitRebalanced, WAIT_HEALTHY]);
    }

    #[test]
    fn conflicting_rounds_are_skipped() {
        assert_eq!(ConcurrentOp::Load.wrap(vec![Action::StartImport, Action::WaitImported, WAIT_HEALTHY]), None);
        assert_eq!(ConcurrentOp::Drain.wrap(vec![Action::AddNode, WAIT_HEALTHY]), None);
        assert_eq!(ConcurrentOp::Drain.wrap(vec![Action::WaitHealthy { replicas: 2 }]), None);
    }

    #[test]
    fn checks_may_fail_during_replacement_only_with_a_node_fault() {
        let may_fail = |name| {
            let scenario = scenarios::by_name(name).expect("the scenario should exist");
            ConcurrentOp::Replace.may_fail(&scenario.first_round(1))
        };
        assert!(may_fail("kill-leader") && may_fail("router-cut-off-from-leader") && may_fail("rolling-restart"));
        assert!(!may_fail("kill-router") && !may_fail("kill-meta-group") && !may_fail("rule-while-router-cut-off"));
        assert!(!ConcurrentOp::Drain.may_fail(&[Action::Kill(TargetSet::one(Target::Leader))]));
    }
}
