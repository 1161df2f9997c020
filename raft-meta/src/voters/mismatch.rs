//! Detects differences between this voter's configured voter list and the meta group's membership. They are logged, and
//! are not fatal.
//!
//! The list only determines which peers are reachable, while membership is in the Raft log. A wrong list is therefore
//! no worse than a broken network link, and exiting would do more harm.

use std::collections::BTreeSet;

use dnc_consensus::NodeId;
use tracing::{info, warn};

use crate::bootstrap::member::{format_voters, voter_ids};

/// The voter IDs on which the configured list and the membership disagree. A Raft member's ID modulo 1,000 is its voter
/// ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConfigMismatch {
    /// Members that are missing from the configured list.
    unlisted: BTreeSet<u64>,
    /// Configured voters that are not members.
    non_members: BTreeSet<u64>,
}

// === impl ConfigMismatch ===

impl ConfigMismatch {
    pub(crate) fn new(configured: &BTreeSet<u64>, members: &[NodeId]) -> Self {
        let group = voter_ids(members.iter().copied());
        Self { unlisted: &group - configured, non_members: configured - &group }
    }

    /// Logs the mismatch. Call it only when the mismatch has changed.
    pub(crate) fn log(&self, voter: u64) {
        if !self.unlisted.is_empty() {
            warn!(
                voter,
                "this voter cannot reach members that are missing from its --voters list: {}; restart it with the \
                 full list, or remove them: dnc cluster remove-voter",
                format_voters(&self.unlisted)
            );
        }
        if !self.non_members.is_empty() {
            info!(
                voter,
                "this voter's --voters list includes non-members: {}; add them with dnc cluster add-voter, or \
                 remove them from the list",
                format_voters(&self.non_members)
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compares_voter_ids_not_member_ids() {
        let mismatch = |configured: &[u64]| ConfigMismatch::new(&configured.iter().copied().collect(), &[1, 2, 5_003]);
        assert_eq!(mismatch(&[1, 2, 3]), ConfigMismatch::default());
        assert_eq!(mismatch(&[1, 3, 4]), ConfigMismatch { unlisted: [2].into(), non_members: [4].into() });
    }
}
