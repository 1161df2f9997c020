//! How clusters that share a history relate. A cluster that was restored from another is either a copy of it or its
//! *successor*. A successor leaves a *mark* in the old cluster's backup location, and the old cluster stops serving when
//! it finds one, because it lacks the opt-outs that the successor has accepted. See `docs/contributing/adr/0038`.

use std::collections::BTreeSet;

use dnc_diagnostic::Diagnose;
use serde::{Deserialize, Serialize};

use super::Catalog;

/// The most successors that a cluster records.
pub const MAX_SUCCESSORS: usize = 100;
/// The most predecessors whose change logs a cluster keeps track of.
pub const MAX_PREDECESSORS: usize = 1_000;

/// What a restored cluster is to the cluster that it was restored from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreKind {
    /// Both clusters may serve, as production and staging do.
    Copy,
    /// The source must not serve again.
    Replaces {
        /// When that was decided, in Unix milliseconds.
        at_ms: u64,
        /// No operator said so. It was inferred from the source's change log, which had stopped advancing.
        is_inferred: bool,
    },
}

/// What this cluster did about one successor's mark. A later mark is greater, and so is a later state of the same mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Replacement {
    /// The time in the mark, in Unix milliseconds. 0 if the successor is known from elsewhere, such as the audit archive.
    pub at_ms: u64,
    pub state: ReplacementState,
}

/// The states of a mark, in the order in which they can follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReplacementState {
    /// The mark was only inferred. The cluster continues for as long as it has served without a break since before it.
    Contested,
    /// The cluster returns UNKNOWN and rejects writes.
    Stopped,
    /// An operator overruled the mark, or the successor withdrew it.
    Lifted,
}

/// Why a router returns UNKNOWN for every number, rejects writes and reports that it is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error, Diagnose)]
pub enum Fence {
    /// Reference: The router is starting or has not loaded the cluster's metadata yet; retry shortly, or use another
    /// router.
    #[error("this router is starting, and has not yet checked whether its cluster was replaced")]
    #[failure(code = "not_ready")]
    Starting,
    /// Reference: The router is connected to a different cluster than its `expected_cluster_id`; use another router, or
    /// correct its settings.
    #[error("this router's expected_cluster_id is {expected:032x}, but it is connected to another cluster")]
    #[failure(code = "unexpected_cluster", params(cluster_id = format!("{expected:032x}")))]
    UnexpectedCluster { expected: u128 },
    /// Reference: Another cluster replaced this one and has newer opt-outs; send requests to that cluster.
    #[error("this cluster was replaced by cluster {successor:032x}, and lacks the opt-outs that were added there")]
    #[failure(code = "cluster_replaced", params(cluster_id = format!("{successor:032x}")))]
    Replaced { successor: u128 },
}

impl Catalog {
    /// The fence that applies to every router of this cluster.
    pub fn fence(&self) -> Option<Fence> {
        self.successors_in(ReplacementState::Stopped).next().map(|(successor, _)| Fence::Replaced { successor })
    }

    /// The ID and the mark's time of each successor in `state`.
    pub fn successors_in(&self, state: ReplacementState) -> impl Iterator<Item = (u128, u64)> + '_ {
        let in_state = self.successors.iter().filter(move |(_, replacement)| replacement.state == state);
        in_state.map(|(cluster, replacement)| (*cluster, replacement.at_ms))
    }

    /// The kind of this cluster's restore. `None` if it was not restored, or was restored below feature level 6.
    pub fn restore_kind(&self) -> Option<RestoreKind> {
        self.predecessors.kinds.get(&self.restored.as_ref()?.cluster).copied()
    }

    /// Whether another cluster may be the one in service, so that this one must not send alerts or use up downloads.
    pub fn may_be_duplicate(&self) -> bool {
        // After a take-over, the restore is unconfirmed only if it was reopened, which people must hear of.
        let is_undecided = self.is_restore_unconfirmed() && !self.predecessors.takes_over;
        self.restore_kind() == Some(RestoreKind::Copy) || is_undecided || self.fence().is_some()
    }

    /// The clusters that this one succeeds, directly or not. A copy succeeds none.
    pub fn replaced_clusters(&self) -> impl Iterator<Item = u128> + '_ {
        self.predecessors.replaced.iter().copied().filter(|_| self.restore_kind() != Some(RestoreKind::Copy))
    }

    /// The clusters whose opt-outs belong here, so that they must neither serve nor log more changes: those that this one
    /// has marked, and those that they had replaced.
    pub fn watched_predecessors(&self) -> BTreeSet<u128> {
        let predecessors = &self.predecessors;
        let is_copy = self.restore_kind() == Some(RestoreKind::Copy);
        let all = predecessors.kinds.keys().chain(predecessors.merged_changes.keys().filter(|_| !is_copy));
        all.copied().filter(|cluster| predecessors.kinds.get(cluster) != Some(&RestoreKind::Copy)).collect()
    }

    /// Whether an operator has allowed this cluster to continue the audit archive of `owner`.
    pub fn may_take_over_archive(&self, owner: u128) -> bool {
        self.predecessors.takes_over && self.replaced_clusters().any(|cluster| cluster == owner)
    }
}
