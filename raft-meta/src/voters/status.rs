//! Derives a meta voter's status from its response and the group's membership. Each data directory of a voter has a
//! random ID (its incarnation) and is a separate Raft member, whose ID modulo 1,000 is the voter ID.

use dnc_consensus::{Membership, NodeId};

use crate::bootstrap::member::voter_ids;
use crate::bootstrap::{Bootstrap, Identity, PeerState};

/// A voter's relation to the meta group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum VoterStatus {
    /// A member that does not respond, or not as this voter of this cluster. Contains the reason.
    Unreachable(String),
    /// A full voting member.
    Voting,
    /// Receives the log, but has no vote yet or is still in joint consensus with its predecessor.
    Learner,
    /// A member that lost its data directory. Contains the member ID for its new directory.
    DataLost(NodeId),
    /// Not a member, but ready to be added. Contains its future member ID.
    New(NodeId),
    /// Not a member, and not ready to be added. Contains the reason.
    NonMember(String),
}

pub(crate) fn voter_status(voter: u64, peer: &PeerState, bootstrap: &Bootstrap, members: &Membership) -> VoterStatus {
    let is_member = voter_ids(members.voters()).contains(&voter);
    let absent = |reason: &str| {
        if is_member { VoterStatus::Unreachable(reason.to_owned()) } else { VoterStatus::NonMember(reason.to_owned()) }
    };
    let (incarnation, is_fresh) = match peer {
        PeerState::Unreachable(reason) => return absent(reason),
        PeerState::WrongVoter(other) => return absent(&format!("voter {other} responds at its address")),
        PeerState::Bootstrapped(state) if state.bootstrap.cluster != bootstrap.cluster => {
            return absent("the process at its address belongs to another cluster");
        }
        PeerState::Bootstrapped(state) => (state.incarnation, false),
        PeerState::Fresh { incarnation, .. } => (*incarnation, true),
    };
    let member = bootstrap.member_id(Identity { voter, incarnation });
    let voting_configs = members.configs.iter().filter(|voters| voters.contains(&member)).count();
    if voting_configs > 0 && voting_configs == members.configs.len() {
        VoterStatus::Voting
    } else if voting_configs > 0 || members.learners.contains(&member) {
        // During joint consensus its predecessor still counts, so no other voter may be taken down yet.
        VoterStatus::Learner
    } else if is_fresh {
        if is_member { VoterStatus::DataLost(member) } else { VoterStatus::New(member) }
    } else {
        // That process exits as soon as it learns this.
        absent("the process at its address is no longer a member of the group")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::bootstrap::BootstrappedPeer;
    use crate::voters::testing::{REPLACEMENT_3, fresh, members, test_bootstrap};

    #[test]
    fn status_depends_on_responding_data_dir() {
        let group = members(&[&[1, 2, 3]], &[]);
        let status = |peer: &PeerState, group: &Membership| voter_status(3, peer, &test_bootstrap(), group);
        let bootstrapped =
            |incarnation, bootstrap| PeerState::Bootstrapped(BootstrappedPeer::new(incarnation, bootstrap));
        assert_eq!(status(&bootstrapped(33, test_bootstrap()), &group), VoterStatus::Voting);
        assert_eq!(status(&fresh(33), &group), VoterStatus::Voting, "an initial voter that just started");
        let lost = fresh(4);
        assert_eq!(status(&lost, &group), VoterStatus::DataLost(REPLACEMENT_3));
        assert_eq!(status(&lost, &members(&[&[1, 2, 3]], &[REPLACEMENT_3])), VoterStatus::Learner);
        let joint = members(&[&[1, 2, 3], &[1, 2, REPLACEMENT_3]], &[]);
        assert_eq!(status(&bootstrapped(4, test_bootstrap()), &joint), VoterStatus::Learner);
        let replaced = members(&[&[1, 2, REPLACEMENT_3]], &[]);
        assert_eq!(status(&bootstrapped(4, test_bootstrap()), &replaced), VoterStatus::Voting);
        let other = Bootstrap::new(BTreeMap::from([(1, 11), (2, 22), (3, 34)]));
        for unusable in [
            PeerState::Unreachable("why".into()),
            PeerState::WrongVoter(2),
            bootstrapped(33, other),
            bootstrapped(33, test_bootstrap()),
        ] {
            assert!(matches!(status(&unusable, &replaced), VoterStatus::Unreachable(_)), "{unusable:?}");
            let removed = members(&[&[1, 2]], &[]);
            assert!(matches!(status(&unusable, &removed), VoterStatus::NonMember(_)), "{unusable:?}");
        }
    }

    #[test]
    fn fresh_non_member_is_new_rather_than_lost() {
        let status = |members: Membership| voter_status(3, &fresh(4), &test_bootstrap(), &members);
        assert_eq!(status(members(&[&[1, 2]], &[])), VoterStatus::New(REPLACEMENT_3));
        // A learner that lost its directory before promotion was never a voter, so there is nothing to replace.
        assert_eq!(status(members(&[&[1, 2]], &[7_003])), VoterStatus::New(REPLACEMENT_3));
        assert_eq!(status(members(&[&[1, 2]], &[REPLACEMENT_3])), VoterStatus::Learner);
    }
}
