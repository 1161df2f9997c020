//! Fatal errors of a meta voter, a server in the Raft group that stores the cluster metadata.

use dnc_consensus::{GroupError, HostError, StoreError};
use dnc_core::base::release::ReleaseTooOldError;

use crate::bootstrap::{BootstrapError, JoinRejection};
use crate::options::MetaOptionsError;

/// Why a voter failed to start or had to exit.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The options contradict each other.
    #[error("invalid meta voter settings")]
    Options(#[from] MetaOptionsError),
    #[error("failed to open the meta voter's store")]
    Store(#[from] StoreError),
    /// The store became read-only and did not close in time to be reopened.
    #[error("the store did not close; restart the voter")]
    NotClosed,
    /// The voter cannot join the meta group, or is no longer allowed in it.
    #[error("failed to join the meta group")]
    Bootstrap(#[from] BootstrapError),
    /// This release is too old for the cluster's feature level.
    #[error(transparent)]
    TooOld(#[from] ReleaseTooOldError),
    /// A listener cannot be used.
    #[error("failed to listen for {service}")]
    Listen {
        /// The service that the listener is for.
        service: &'static str,
        #[source]
        source: std::io::Error,
    },
    #[error("the meta service failed")]
    Serve(#[source] tonic::transport::Error),
    #[error("failed to start Raft for the meta group")]
    Host(#[from] HostError),
    #[error("failed to initialize the meta group")]
    Initialize(#[source] GroupError),
    /// The Raft replica stopped because its store or state machine failed.
    #[error("the meta group replica stopped: {0}")]
    ReplicaStopped(String),
    #[error("a meta voter task failed")]
    Task(#[from] tokio::task::JoinError),
}

impl Error {
    /// Whether the voter exited because an operator removed it from the group.
    pub fn is_removal(&self) -> bool {
        matches!(self, Error::Bootstrap(BootstrapError::Rejected(JoinRejection::Removed { .. })))
    }
}
