//! Membership and quorum of the meta group (the Raft group that stores the catalog), derived from a [`VotersResponse`].
//! A [`VoterSeen`] is one voter's status in that response.

use crate::internal::{VoterSeen, VoterState, VotersResponse};

// === impl VoterSeen ===

impl VoterSeen {
    /// Whether the voter is a member of the group, reachable or not, as opposed to only configured.
    pub fn is_member(&self) -> bool {
        !matches!(self.state(), VoterState::New | VoterState::Outside)
    }
}

// === impl VotersResponse ===

impl VotersResponse {
    /// The voters that are members of the group.
    pub fn members(&self) -> impl Iterator<Item = &VoterSeen> {
        self.voters.iter().filter(|voter| voter.is_member())
    }

    /// Whether the group has a leader and a majority of its voters is participating. `leader` is 0 if there is none,
    /// and `votes` is the number of voting members, or 0 if it was not reported.
    pub fn has_quorum(&self) -> bool {
        let voting = self.voters.iter().filter(|voter| voter.state() == VoterState::Votes).count();
        let group_size = if self.votes > 0 { self.votes as usize } else { self.voters.len() };
        self.leader > 0 && voting > group_size / 2
    }
}
