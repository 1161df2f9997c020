//! Maps meta voters to Raft member IDs.
//!
//! A *voter* is an entry in the configured voter list, and a *member* is a voter with one specific data directory. The
//! initial members use their voter IDs. A later member, such as the replacement for a lost directory, derives its ID
//! from the directory's random incarnation. That ID is new without any central allocation, and its last 3 digits are
//! still the voter ID.

use std::collections::BTreeSet;

use dnc_consensus::NodeId;

use super::{Bootstrap, Identity};

/// The exclusive upper bound of voter IDs.
pub(crate) const VOTER_ID_LIMIT: u64 = 1_000;
/// The number of possible member IDs per voter. The chance that 2 directories collide is 1 in this many.
const MEMBER_IDS_PER_VOTER: u128 = 1_000_000_000_000_000;

/// The voter ID of a Raft member.
pub(crate) fn voter_of(member: NodeId) -> u64 {
    member % VOTER_ID_LIMIT
}

/// The distinct voter IDs of these Raft members.
pub(crate) fn voter_ids(members: impl IntoIterator<Item = NodeId>) -> BTreeSet<u64> {
    members.into_iter().map(voter_of).collect()
}

/// Formats IDs as "voter 3" or "voters 1, 2".
pub(crate) fn format_voters(voters: &BTreeSet<u64>) -> String {
    let ids: Vec<String> = voters.iter().map(u64::to_string).collect();
    if ids.len() == 1 { format!("voter {}", ids[0]) } else { format!("voters {}", ids.join(", ")) }
}

// === impl Bootstrap ===

impl Bootstrap {
    /// The Raft member ID for this voter and data directory, whether or not it is currently a member.
    pub(crate) fn member_id(&self, identity: Identity) -> NodeId {
        if self.voters.get(&identity.voter) == Some(&identity.incarnation) {
            return identity.voter;
        }
        let dir_id = u64::try_from(identity.incarnation % MEMBER_IDS_PER_VOTER).expect("the remainder is below 2^50");
        (dir_id + 1) * VOTER_ID_LIMIT + identity.voter
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_data_dir_gets_unique_member_id_for_its_voter(
            voter in 1..VOTER_ID_LIMIT,
            initial: u128,
            later in proptest::collection::btree_set(any::<u128>(), 1..9),
        ) {
            let bootstrap = Bootstrap::new(BTreeMap::from([(voter, initial)]));
            let member = |incarnation| bootstrap.member_id(Identity { voter, incarnation });
            prop_assert_eq!(member(initial), voter);
            let ids: std::collections::BTreeSet<NodeId> = later.iter().copied().map(member).collect();
            prop_assert_eq!(ids.len(), later.len());
            for id in ids {
                prop_assert_eq!(voter_of(id), voter);
                prop_assert!(later.contains(&initial) || id >= VOTER_ID_LIMIT, "must not reuse an initial member's ID");
            }
        }
    }
}
