//! Fatal node errors.

use dnc_core::base::ids::NodeId;
use dnc_core::base::release::ReleaseTooOldError;

/// An error that prevents a node from starting or continuing.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A setting is missing or invalid.
    #[error("{0}")]
    InvalidOptions(String),
    /// The store cannot be opened, read or written.
    #[error("failed to access the data directory")]
    Store(#[from] dnc_consensus::StoreError),
    /// The store contains data that this release cannot decode.
    #[error("failed to decode the contents of the data directory")]
    Decode(#[from] dnc_core::codec::CodecError),
    /// The node-card file cannot be read or written, or corrupt data cannot be moved aside.
    #[error("failed to access the node-card file or to move corrupt data aside")]
    Card(#[source] std::io::Error),
    /// The store is corrupt, but did not close in time to be moved aside.
    #[error("the corrupt store did not close; restart the node")]
    StoreNotClosed,
    #[error("failed to start Raft")]
    Host(#[from] dnc_consensus::HostError),
    /// The data directory and the meta group belong to different clusters.
    #[error(
        "this data directory belongs to another cluster: {0}; configure the node with the addresses of its own \
         cluster's voters"
    )]
    OtherCluster(String),
    /// The meta voters rejected this node because they belong to another cluster or run an incompatible release.
    #[error(
        "the meta voters rejected this node: {0}; its data is unchanged; configure the addresses of its own \
         cluster's voters, or, if they run an older release, upgrade them first (docs/upgrades.md)"
    )]
    RejectedByVoters(String),
    /// The node that owns this data directory was replaced or retired.
    #[error(
        "this data directory belongs to node {0}, which was removed from the cluster; move the directory away and \
         restart to join as a new node"
    )]
    Removed(NodeId),
    /// This release does not support the cluster's feature level.
    #[error(transparent)]
    ReleaseTooOld(#[from] ReleaseTooOldError),
    #[error("failed to use a listening socket")]
    Socket(#[from] std::io::Error),
    #[error("the node's gRPC server failed")]
    Serve(#[from] tonic::transport::Error),
    /// A background task exited before the node was stopped.
    #[error("{task} ended unexpectedly: {reason}")]
    TaskExited { task: &'static str, reason: String },
    /// The node was stopped during startup.
    #[error("stopped before it was ready")]
    Stopped,
}
