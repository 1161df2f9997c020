//! Computes the meta group's next membership change from the leader's view. No I/O.
//!
//! Each data directory of a voter is a separate Raft member, whose ID modulo 1,000 is the voter ID. A learner's
//! predecessor is the voting member with the same voter ID.

use dnc_consensus::MembershipChange;

use super::GroupView;
use crate::bootstrap::member::voter_of;

/// A learner is promoted only if its log lags the leader's by at most this many entries.
const MAX_LAG_ENTRIES: u64 = 64;

/// The next safe membership change, if one is needed.
pub(super) fn next_change(view: &GroupView) -> Option<MembershipChange> {
    if !view.committed {
        return None;
    }
    let Some(voters) = view.stable_voters() else {
        // The leader that started this joint consensus change has died.
        return Some(MembershipChange::FinishJoint);
    };
    view.members.learners.iter().find_map(|learner| {
        // A learner with a new voter ID is simply promoted. One that replaces a member requires that member to be
        // unreachable.
        let predecessor = voters.iter().find(|member| voter_of(**member) == voter_of(*learner));
        if predecessor.is_some_and(|member| view.reachable.contains(member)) {
            return Some(MembershipChange::RemoveLearner(*learner));
        }
        let matched = view.matched.get(learner).copied().unwrap_or(0);
        let is_caught_up = matched > 0 && view.last_index.saturating_sub(matched) <= MAX_LAG_ENTRIES;
        let after = voters.iter().copied().filter(|member| Some(member) != predecessor).chain([*learner]);
        (is_caught_up && view.reachable.contains(learner)).then(|| MembershipChange::SetVoters(after.collect()))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use dnc_consensus::{Membership, NodeId};
    use proptest::prelude::*;

    use super::*;
    use crate::bootstrap::member::voter_ids;
    use crate::voters::change::plan_removal;
    use crate::voters::testing::{REPLACEMENT_3, group_view};

    #[test]
    fn caught_up_learner_replaces_predecessor() {
        assert_eq!(next_change(&group_view(&[&[1, 2, 3]], &[], &[1, 2])), None);
        let caught_up = group_view(&[&[1, 2, 3]], &[REPLACEMENT_3], &[1, 2, REPLACEMENT_3]);
        let behind = GroupView { matched: [(REPLACEMENT_3, 10)].into(), ..caught_up.clone() };
        assert_eq!(next_change(&behind), None);
        let unreplicated = GroupView { last_index: 3, matched: BTreeMap::new(), ..caught_up.clone() };
        assert_eq!(next_change(&unreplicated), None);
        assert_eq!(next_change(&caught_up), Some(MembershipChange::SetVoters([1, 2, REPLACEMENT_3].into())));
        assert_eq!(next_change(&GroupView { committed: false, ..caught_up }), None, "one change at a time");
        let joint = group_view(&[&[1, 2, 3], &[1, 2, REPLACEMENT_3]], &[], &[1, 2, REPLACEMENT_3]);
        assert_eq!(next_change(&joint), Some(MembershipChange::FinishJoint));
        assert_eq!(next_change(&group_view(&[&[1, 2, REPLACEMENT_3]], &[], &[1, 2, REPLACEMENT_3])), None);
    }

    #[test]
    fn new_voter_is_promoted_without_displacing_members() {
        let added = group_view(&[&[1, 2, 3]], &[8_004], &[1, 2, 3, 8_004]);
        assert_eq!(next_change(&added), Some(MembershipChange::SetVoters([1, 2, 3, 8_004].into())));
        assert_eq!(
            next_change(&GroupView { reachable: [1, 2, 3].into(), ..added }),
            None,
            "the learner is unreachable"
        );
    }

    #[test]
    fn stale_learner_is_removed_after_second_replacement() {
        let second_replacement = 7_003;
        let both = group_view(&[&[1, 2, 3]], &[REPLACEMENT_3, second_replacement], &[1, 2, second_replacement]);
        assert_eq!(next_change(&both), Some(MembershipChange::SetVoters([1, 2, second_replacement].into())));
        let after = group_view(&[&[1, 2, second_replacement]], &[REPLACEMENT_3], &[1, 2, second_replacement]);
        assert_eq!(next_change(&after), Some(MembershipChange::RemoveLearner(REPLACEMENT_3)));
    }

    /// A random event in the property test.
    #[derive(Clone, Copy, Debug)]
    enum Event {
        /// A voter starts with an empty data directory, and an operator admits it.
        Admit(u64),
        /// An operator removes a voter.
        Remove(u64),
        /// A voter's process exits.
        Crash(u64),
    }

    fn event() -> impl Strategy<Value = Event> {
        let voter = 1..=7_u64;
        prop_oneof![
            voter.clone().prop_map(Event::Admit),
            voter.clone().prop_map(Event::Remove),
            voter.prop_map(Event::Crash)
        ]
    }

    fn apply(members: &mut Membership, change: MembershipChange) {
        match change {
            MembershipChange::AddLearner(member) => drop(members.learners.insert(member)),
            MembershipChange::RemoveLearner(member) => drop(members.learners.remove(&member)),
            MembershipChange::SetVoters(after) => {
                members.learners.retain(|member| !after.contains(member));
                members.configs = vec![after];
            }
            MembershipChange::FinishJoint => {}
        }
    }

    proptest! {
        #[test]
        fn random_changes_keep_quorum_and_one_vote_per_voter(
            initial in 1..=7_u64,
            events in proptest::collection::vec(event(), 1..30),
        ) {
            let initial: Vec<NodeId> = (1..=initial).collect();
            let mut group = group_view(&[&initial], &[], &initial);
            for (dir_id, event) in (1..).zip(events) {
                let live_member = |voter: u64, group: &GroupView| group.reachable.iter().copied().find(|member| voter_of(*member) == voter);
                match event {
                    Event::Admit(voter) if live_member(voter, &group).is_none() => {
                        let member = dir_id * 1_000 + voter;
                        apply(&mut group.members, MembershipChange::AddLearner(member));
                        group.reachable.insert(member);
                        group.matched.insert(member, 1_000);
                    }
                    Event::Remove(voter) => loop {
                        match plan_removal(voter, &group, &BTreeSet::new()) {
                            Ok(Some(change)) => apply(&mut group.members, change),
                            // The removed voter's process exits.
                            Ok(None) => break group.reachable.retain(|member| voter_of(*member) != voter),
                            Err(_) => break,
                        }
                    },
                    // Skip a failure that would cost the quorum, since operators would wait for recovery before
                    // continuing.
                    Event::Crash(voter) => {
                        let mut remaining = group.reachable.clone();
                        remaining.retain(|member| voter_of(*member) != voter);
                        if group.members.is_majority(&remaining) {
                            group.reachable = remaining;
                        }
                    }
                    Event::Admit(_) => {}
                }
                while let Some(change) = next_change(&group) {
                    if let MembershipChange::SetVoters(after) = &change {
                        let before = group.stable_voters().expect("no change is in progress");
                        prop_assert!(after.is_superset(&(before & &group.reachable)), "a reachable voter keeps its vote");
                        prop_assert_eq!(after.difference(before).count(), 1, "one at a time");
                    }
                    apply(&mut group.members, change);
                }
                let voters = group.stable_voters().expect("no change is in progress").clone();
                prop_assert_eq!(voter_ids(voters.iter().copied()).len(), voters.len(), "{:?}: two votes", voters);
                prop_assert!(group.members.is_majority(&group.reachable), "{:?} after {:?}", group, event);
            }
        }
    }
}
