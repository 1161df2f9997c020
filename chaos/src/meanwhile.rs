//! What operators do while a scenario does its harm: any scenario, with a list replaced, or a node drained or replaced,
//! around it.

use clap::ValueEnum;

use crate::plan::{Act, Group, Who};

/// What goes on while the faults of a round come and go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Meanwhile {
    /// Checks and opt-outs alone.
    #[default]
    Nothing,
    /// The next version of a list is loaded and becomes active.
    Load,
    /// A node joins, and another gives it all of its replicas.
    Drain,
    /// A node has lost its data folder and come back as another, and all that it held is made anew.
    Replace,
}

// === impl Meanwhile ===

impl Meanwhile {
    /// A round with this around it; `None` if the round does the same by itself, loses a node that is never made anew, or
    /// needs what is not there meanwhile.
    pub fn around(self, round: Vec<Act>) -> Option<Vec<Act>> {
        let (begin, end) = match self {
            Meanwhile::Nothing => return Some(round),
            Meanwhile::Load => (vec![Act::Load], Act::Loaded),
            Meanwhile::Drain => (vec![Act::Join, Act::Depart { who: Who::Follower, router: 1 }], Act::Departed),
            Meanwhile::Replace => {
                let lost = Group::one(Who::Follower);
                let (kill, wipe, start) = (Act::Kill(lost.clone()), Act::Wipe(lost.clone()), Act::Start(lost));
                (vec![kill, wipe, start, Act::Replace { who: Who::Follower, router: 1 }], Act::Departed)
            }
        };
        let Some((whole @ Act::Whole { replicas: 3 }, faults)) = round.split_last() else { return None };
        if faults.iter().any(|act| self.is_at_odds_with(act)) {
            return None;
        }
        Some([&begin, faults, &[end, whole.clone()]].concat())
    }

    fn is_at_odds_with(self, act: &Act) -> bool {
        // A load must reach all replicas, and burst and crowd fill what moves: they are tried without moves.
        let moves = matches!(act, Act::Join | Act::Load | Act::Burst | Act::Crowd);
        match self {
            Meanwhile::Nothing => false,
            _ if matches!(act, Act::JoinZone(_) | Act::Restore) => true,
            Meanwhile::Load => *act == Act::Load,
            Meanwhile::Drain => moves,
            // Of two replicas that are left neither can be spared: not its data, and nobody could lead in its place.
            Meanwhile::Replace => moves || matches!(act, Act::Flip(..) | Act::Fill | Act::LedByOthers(_)),
        }
    }

    /// Whether checks may fail because of this and the faults of a round together: a shard that has lost a replica has no
    /// majority while another one does not answer.
    pub fn may_fail(self, round: &[Act]) -> bool {
        self == Meanwhile::Replace && round.iter().any(Act::hurts_nodes)
    }

    /// Whether a cluster takes it once only.
    pub fn is_once(self) -> bool {
        self == Meanwhile::Drain
    }

    /// A scenario's name with this around it.
    pub fn of(self, scenario: &str) -> String {
        match self {
            Meanwhile::Nothing => scenario.to_owned(),
            Meanwhile::Load => format!("{scenario}+load"),
            Meanwhile::Drain => format!("{scenario}+drain"),
            Meanwhile::Replace => format!("{scenario}+replace"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenarios;

    const WHOLE: Act = Act::Whole { replicas: 3 };

    #[test]
    fn faults_come_and_go_between_the_begin_and_the_end_of_what_goes_on() {
        let kill = Act::Kill(Group::one(Who::Leader));
        let round = vec![kill.clone(), WHOLE];
        assert_eq!(Meanwhile::Nothing.around(round.clone()), Some(round.clone()));
        assert_eq!(Meanwhile::Load.around(round.clone()), Some(vec![Act::Load, kill.clone(), Act::Loaded, WHOLE]));
        let depart = Act::Depart { who: Who::Follower, router: 1 };
        let drained = vec![Act::Join, depart, kill.clone(), Act::Departed, WHOLE];
        assert_eq!(Meanwhile::Drain.around(round.clone()), Some(drained));
        let replaced = Meanwhile::Replace.around(round).expect("it goes with it");
        assert!(matches!(replaced[3], Act::Replace { .. }), "{replaced:?}");
        assert_eq!(replaced[4..], [kill, Act::Departed, WHOLE]);
    }

    #[test]
    fn what_a_round_does_by_itself_is_not_done_twice_and_who_is_lost_for_good_is_left_alone() {
        assert_eq!(Meanwhile::Load.around(vec![Act::Load, Act::Loaded, WHOLE]), None);
        assert_eq!(Meanwhile::Drain.around(vec![Act::Join, WHOLE]), None);
        assert_eq!(Meanwhile::Drain.around(vec![Act::Whole { replicas: 2 }]), None);
    }

    #[test]
    fn checks_may_fail_while_a_node_is_replaced_only_if_another_one_is_hurt() {
        let may_fail = |name| {
            let scenario = scenarios::named(name).expect("there is one");
            Meanwhile::Replace.may_fail(&scenario.acts(1))
        };
        assert!(may_fail("kill-leader") && may_fail("router-cut-off-from-leader") && may_fail("rolling-restart"));
        assert!(!may_fail("kill-router") && !may_fail("kill-meta-group") && !may_fail("rule-while-router-cut-off"));
        assert!(!Meanwhile::Drain.may_fail(&[Act::Kill(Group::one(Who::Leader))]));
    }
}
