//! Where the voters that this one was started with are not those that belong to the group: said in its log, and no reason to end.
//!
//! A list decides nothing but who is reached: who votes is in the group's own log. So a wrong one costs what a cut cable costs, and a
//! voter that ended for it would cost more.

use std::collections::BTreeSet;

use dnc_consensus::NodeId;
use tracing::{info, warn};

use crate::bootstrap::member::{named, places};

/// What does not fit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConfigMismatch {
    /// They belong to the group, and this one was started without them.
    unknown: BTreeSet<u64>,
    /// This one was started with them, and they do not belong to the group.
    outside: BTreeSet<u64>,
}

// === impl ConfigMismatch ===

impl ConfigMismatch {
    pub(crate) fn of(configured: &BTreeSet<u64>, members: &[NodeId]) -> Self {
        let group = places(members.iter().copied());
        Self { unknown: &group - configured, outside: configured - &group }
    }

    /// To be called when it has changed.
    pub(crate) fn log(&self, voter: u64) {
        if !self.unknown.is_empty() {
            warn!(
                voter,
                "this voter cannot reach members that are missing from its --voters list: {}; restart it with the \
                 full list, or remove them: dnc cluster remove-voter",
                named(&self.unknown)
            );
        }
        if !self.outside.is_empty() {
            info!(
                voter,
                "this voter's --voters list includes non-members: {}; add them with dnc cluster add-voter, or \
                 remove them from the list",
                named(&self.outside)
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_fits_whatever_folders_the_voters_have() {
        let misfit = |configured: &[u64]| ConfigMismatch::of(&configured.iter().copied().collect(), &[1, 2, 5_003]);
        assert_eq!(misfit(&[1, 2, 3]), ConfigMismatch::default());
        assert_eq!(misfit(&[1, 3, 4]), ConfigMismatch { unknown: [2].into(), outside: [4].into() });
    }
}
