//! Why a node cannot run.

use dnc_core::ids::NodeId;
use dnc_core::release::TooOld;

/// Why a node cannot run.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A setting is missing or makes no sense.
    #[error("{0}")]
    Options(String),
    /// The store cannot be opened, read or written.
    #[error("failed to access the data directory")]
    Store(#[from] dnc_consensus::StoreError),
    /// What the store holds is not what this program writes.
    #[error("failed to decode the contents of the data directory")]
    Decode(#[from] dnc_core::codec::CodecError),
    /// The card beside the store cannot be read or written, or the data cannot be moved aside.
    #[error("failed to access the node-card file or to move corrupt data aside")]
    Card(#[source] std::io::Error),
    /// The store is damaged, and has been let go of too late to be moved aside now.
    #[error("the corrupt store did not close; restart the node")]
    NotClosed,
    /// Consensus cannot start.
    #[error("failed to start Raft")]
    Host(#[from] dnc_consensus::HostError),
    /// The data folder belongs to another cluster than the meta group.
    #[error(
        "this data directory belongs to another cluster: {0}; configure the node with the addresses of its own \
         cluster's voters"
    )]
    OtherCluster(String),
    /// The voters do not take its word: they belong to another cluster, or run a release that is too far from this one.
    #[error(
        "the meta voters rejected this node: {0}; its data is unchanged; configure the addresses of its own \
         cluster's voters, or, if they run an older release, upgrade them first (docs/upgrades.md)"
    )]
    NotHeard(String),
    /// The node of this data folder was replaced, or retired.
    #[error(
        "this data directory belongs to node {0}, which was removed from the cluster; move the directory away and \
         restart to join as a new node"
    )]
    LetGo(NodeId),
    /// The cluster has gone on without its release.
    #[error(transparent)]
    TooOld(#[from] TooOld),
    /// A socket cannot be used.
    #[error("failed to use a listening socket")]
    Socket(#[from] std::io::Error),
    /// The gRPC server failed.
    #[error("the node's gRPC server failed")]
    Serve(#[from] tonic::transport::Error),
    /// A part of it ended before it was told to stop.
    #[error("{what} ended unexpectedly: {why}")]
    Ended {
        /// Which part.
        what: &'static str,
        /// How.
        why: String,
    },
    /// Told to stop before it ran.
    #[error("stopped before it was ready")]
    Stopped,
}
