//! Bootstrap: how the meta voters agree, once, on their cluster's identity.
//!
//! Each voter generates a random ID for its data directory, called its incarnation. When one polling round shows that
//! no configured voter has bootstrapped and all have the same voter list, each derives the cluster ID from the sorted
//! voter IDs and incarnations. All get the same result without a coordinator. A voter that missed the round adopts a
//! bootstrapped peer's result, if that includes its own incarnation.
//!
//! A voter that lost its directory has a new incarnation, and has forgotten votes and log entries that the others rely
//! on. It waits until an operator replaces it (see `voters`), and then joins as a new Raft member, like a voter that is
//! added later.
//!
//! Start at `decide`, which is pure. `member` maps voters to Raft member IDs, `storage` does the disk I/O, and `peers`
//! the network I/O.

mod decide;
pub(crate) mod member;
pub(crate) mod peers;
mod storage;

use std::collections::{BTreeMap, BTreeSet};

use dnc_consensus::{ClusterId, LogPosition, StoreError};
use dnc_core::base::release::ReleaseTooOldError;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

pub use self::decide::JoinRejection;
pub(crate) use self::decide::{BootstrappedPeer, PeerState, detect_eviction, foreign_majority_cluster};
pub use self::storage::VoterStorageError;
pub(crate) use self::storage::{
    BOOTSTRAP_KEY, IDENTITY_KEY, load_join_record, load_or_create_identity, save_join_record,
};

/// Identifies a voter together with its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The configured voter ID.
    pub voter: u64,
    /// A random ID, generated when the data directory is created.
    pub incarnation: u128,
}

/// The cluster ID and the initial voters, as agreed at bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bootstrap {
    pub cluster: u128,
    /// The incarnation of each initial voter, by voter ID.
    pub voters: BTreeMap<u64, u128>,
}

/// Which cluster a voter joined, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRecord {
    /// The cluster's ID and initial voters.
    pub bootstrap: Bootstrap,
    /// The log entry in which this voter first saw itself as a member. For an initial voter, the start of the log.
    pub join_position: LogPosition,
}

/// Why a voter cannot start.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// Starting would endanger the cluster.
    #[error(transparent)]
    Rejected(#[from] JoinRejection),
    /// This release is too old for the cluster's feature level.
    #[error(transparent)]
    TooOld(#[from] ReleaseTooOldError),
    /// The data directory is unusable.
    #[error(transparent)]
    Storage(#[from] VoterStorageError),
    #[error("voter {voter}: {reason}")]
    Address {
        /// The ID of the voter with the invalid address.
        voter: u64,
        /// Why the address is invalid.
        reason: String,
    },
}

// === impl Bootstrap ===

impl Bootstrap {
    /// Derives the cluster ID as the first half of the SHA-256 of the sorted voter IDs and incarnations.
    pub fn new(voters: BTreeMap<u64, u128>) -> Self {
        let mut hash = Sha256::new();
        for (id, incarnation) in &voters {
            hash.update(id.to_be_bytes());
            hash.update(incarnation.to_be_bytes());
        }
        let mut cluster = [0; 16];
        cluster.copy_from_slice(&hash.finalize()[..16]);
        Self { cluster: u128::from_be_bytes(cluster), voters }
    }

    /// The cluster ID in the type that `dnc_consensus` uses.
    pub fn cluster_id(&self) -> ClusterId {
        ClusterId(self.cluster)
    }

    /// The IDs of the initial voters.
    pub fn voter_ids(&self) -> BTreeSet<u64> {
        self.voters.keys().copied().collect()
    }
}

// === impl JoinRecord ===

impl JoinRecord {
    /// The record for a voter that took part in the bootstrap.
    pub(crate) fn initial(bootstrap: Bootstrap) -> Self {
        Self { bootstrap, join_position: LogPosition::default() }
    }
}

impl From<StoreError> for BootstrapError {
    fn from(error: StoreError) -> Self {
        VoterStorageError::from(error).into()
    }
}
