//! The fake cluster's meta voters: the members of the Raft group that stores the catalog. They always report a leader,
//! because real voters can keep reporting one that has failed.
//!
//! In [`VoterState`], `Votes` is a voting member, `Learns` is a learner, `Lost` has lost its data, `New` is waiting to
//! be added, and `Outside` is not a member.

use dnc_core::catalog::{CatalogRejection, Decision};
use dnc_meta_client::VoterChange;
use dnc_proto::internal::{VoterSeen, VoterState, VotersResponse};

use super::FakeCluster;

/// The state of each voter, and the voter IDs that all of them are configured with.
pub struct Voters {
    states: Vec<VoterState>,
    configured: Vec<u64>,
}

// === impl Voters ===

impl Default for Voters {
    fn default() -> Self {
        Self { states: vec![VoterState::Votes; 3], configured: vec![1, 2, 3] }
    }
}

impl Voters {
    pub fn to_proto(&self) -> VotersResponse {
        let voters = self.states.iter().zip(1..).map(|(state, voter)| VoterSeen {
            voter,
            address: format!("meta-{voter}:7410"),
            state: (*state).into(),
            configured: self.configured.clone(),
            ..VoterSeen::default()
        });
        VotersResponse { voter: 1, leader: 1, voters: voters.collect(), ..VotersResponse::default() }
    }

    pub fn change(&mut self, voter: u64, change: VoterChange, revision: u64) -> Decision {
        use VoterState::{Learns, Lost, New, Outside, Votes};
        let state = usize::try_from(voter).ok().and_then(|id| self.states.get_mut(id.wrapping_sub(1)));
        let Some(state) = state else { return Decision::Rejected(CatalogRejection::UnknownVoter(voter)) };
        *state = match (change, *state) {
            (VoterChange::Replace, Lost | Learns) | (VoterChange::Add, New | Learns) => Learns,
            (VoterChange::Add, Votes) => Votes,
            (VoterChange::Remove, _) => Outside,
            (VoterChange::Replace, other) => {
                return Decision::Rejected(CatalogRejection::VoterNotReplaced(voter, format!("{other:?}")));
            }
            (VoterChange::Add, other) => {
                return Decision::Rejected(CatalogRejection::VoterNotAdded(voter, format!("{other:?}")));
            }
        };
        Decision::Done { revision }
    }
}

// === impl FakeCluster ===

impl FakeCluster {
    /// Sets the states of voters 1 to `N`, and configures each with all of these IDs.
    pub fn set_voter_states<const N: usize>(&self, states: [VoterState; N]) {
        self.state.lock().voters = Voters { states: states.to_vec(), configured: (1..=N as u64).collect() };
    }

    /// Sets the voter IDs that the voters were started with.
    pub fn set_configured_voters(&self, configured: &[u64]) {
        self.state.lock().voters.configured = configured.to_vec();
    }
}
