//! Why a voter stopped, other than by being told to.

use dnc_consensus::{GroupError, HostError, StoreError};
use dnc_core::release::TooOld;

use crate::bootstrap::{BootstrapError, Refused};
use crate::options::BadOptions;

/// A voter could not start, or could not go on.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The options contradict each other.
    #[error("invalid meta voter settings")]
    Options(#[from] BadOptions),
    /// The store cannot be used.
    #[error("failed to open the meta voter's store")]
    Store(#[from] StoreError),
    /// The store takes no writes any more, and was let go of too late to be opened anew now.
    #[error("the store did not close; restart the voter")]
    NotClosed,
    /// It is not, or may not be, part of the meta group.
    #[error("failed to join the meta group")]
    Bootstrap(#[from] BootstrapError),
    /// The cluster has gone on without its release.
    #[error(transparent)]
    TooOld(#[from] TooOld),
    /// A listener cannot be used.
    #[error("failed to listen for {what}")]
    Listen {
        /// Whose calls.
        what: &'static str,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The service broke.
    #[error("the meta service failed")]
    Serve(#[source] tonic::transport::Error),
    /// Replication cannot be started.
    #[error("failed to start Raft for the meta group")]
    Host(#[from] HostError),
    /// The group cannot be started.
    #[error("failed to initialize the meta group")]
    Initialize(#[source] GroupError),
    /// The replica gave up: its store or its state machine failed.
    #[error("the meta group replica stopped: {0}")]
    ReplicaStopped(String),
    /// A task of the voter panicked.
    #[error("a meta voter task failed")]
    Task(#[from] tokio::task::JoinError),
}

impl Error {
    /// Whether the group goes on without this voter, as an operator wanted.
    pub fn is_removal(&self) -> bool {
        matches!(self, Error::Bootstrap(BootstrapError::Refused(Refused::Removed { .. })))
    }
}
