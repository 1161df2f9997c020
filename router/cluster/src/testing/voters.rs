//! The meta voters of the fake. They believe in a leader, as those do that have lost theirs.

use dnc_core::catalog::{Decision, Refusal};
use dnc_meta_client::VoterChange;
use dnc_proto::internal::{VoterSeen, VoterState, VotersResponse};

use super::Fake;

/// How they stand, and whom all of them know.
pub struct Voters {
    states: Vec<VoterState>,
    known: Vec<u64>,
}

// === impl Voters ===

impl Default for Voters {
    fn default() -> Self {
        Self { states: vec![VoterState::Votes; 3], known: vec![1, 2, 3] }
    }
}

impl Voters {
    pub fn told(&self) -> VotersResponse {
        let seen = self.states.iter().zip(1..).map(|(state, voter)| VoterSeen {
            voter,
            address: format!("meta-{voter}:7410"),
            state: (*state).into(),
            configured: self.known.clone(),
            ..VoterSeen::default()
        });
        VotersResponse { voter: 1, leader: 1, voters: seen.collect(), ..VotersResponse::default() }
    }

    pub fn change(&mut self, voter: u64, change: VoterChange, revision: u64) -> Decision {
        use VoterState::{Learns, Lost, New, Outside, Votes};
        let state = usize::try_from(voter).ok().and_then(|at| self.states.get_mut(at.wrapping_sub(1)));
        let Some(state) = state else { return Decision::Refused(Refusal::UnknownVoter(voter)) };
        *state = match (change, *state) {
            (VoterChange::Replace, Lost | Learns) | (VoterChange::Add, New | Learns) => Learns,
            (VoterChange::Add, Votes) => Votes,
            (VoterChange::Remove, _) => Outside,
            (VoterChange::Replace, other) => {
                return Decision::Refused(Refusal::VoterStays(voter, format!("{other:?}")));
            }
            (VoterChange::Add, other) => {
                return Decision::Refused(Refusal::VoterNotAdded(voter, format!("{other:?}")));
            }
        };
        Decision::Done { revision }
    }
}

// === impl Fake ===

impl Fake {
    /// The voters stand like this, and know each other.
    pub fn voters_are<const N: usize>(&self, states: [VoterState; N]) {
        self.state.lock().voters = Voters { states: states.to_vec(), known: (1..=N as u64).collect() };
    }

    /// The voters were started with these.
    pub fn voters_know(&self, known: &[u64]) {
        self.state.lock().voters.known = known.to_vec();
    }
}
