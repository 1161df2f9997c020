//! This crate's error types, split by which caller has to handle them.

use std::path::PathBuf;

use crate::encoding::codec::CodecError;
use crate::group::recover::RecoverError;
use crate::types::{GroupId, LogPosition, NodeId};

/// An error from the process's RocksDB or the data in it.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The store is locked by another process, unreadable, or corrupt other than by a torn write-ahead log tail (see
    /// [`Self::is_corruption`]). A corrupt store must not be repaired in place, because it may have lost acknowledged
    /// writes. Its node rejoins empty with a new ID instead.
    #[error("failed to open the store at {path}")]
    Open {
        /// The store's directory.
        path: PathBuf,
        /// The RocksDB error.
        #[source]
        source: rocksdb::Error,
    },
    #[error("failed to read the write-ahead log of the store at {path}")]
    WalRead {
        /// The store's directory.
        path: PathBuf,
        /// The I/O error.
        #[source]
        source: std::io::Error,
    },
    /// A newer release wrote the store. It was left unchanged.
    #[error(
        "the store at {path} was written by a newer release: it has format {found}, but this release supports up \
         to {newest}"
    )]
    NewerFormat {
        /// The store's directory.
        path: PathBuf,
        /// The store's format version.
        found: u32,
        /// The newest format that this release reads.
        newest: u32,
    },
    /// The store has a format marker that no release has written.
    #[error("the store at {path} has unknown format {found:?}")]
    UnknownFormat {
        /// The store's directory.
        path: PathBuf,
        /// The stored format marker.
        found: String,
    },
    #[error("failed to read from the store")]
    Read(#[source] rocksdb::Error),
    #[error("failed to write to the store")]
    Write(#[source] rocksdb::Error),
    /// An earlier write or fsync failed. The state of the page cache is unknown after that, so no write is acknowledged
    /// until the store is reopened.
    #[error("the store rejects writes until it is reopened, because of an earlier disk failure: {0}")]
    SyncFailed(String),
    #[error("failed to decode {what}")]
    Decode {
        /// A description of the record.
        what: &'static str,
        #[source]
        source: CodecError,
    },
    #[error("corrupt store: {0}")]
    Corrupt(String),
    /// The store's background thread is not running.
    #[error("the store is closed")]
    Closed,
    /// A thread that worked on the store panicked or was stopped.
    #[error("a store task did not finish")]
    Interrupted,
}

impl StoreError {
    /// Whether the data on disk differs from what was written. A decoding error does not count: the record was read
    /// intact, and another release may have written it.
    pub fn is_corruption(&self) -> bool {
        match self {
            Self::Open { source, .. } | Self::Read(source) | Self::Write(source) => {
                has_corruption_kind(source) || is_missing_file(source)
            }
            Self::Corrupt(_) => true,
            Self::WalRead { .. }
            | Self::NewerFormat { .. }
            | Self::UnknownFormat { .. }
            | Self::SyncFailed(_)
            | Self::Decode { .. }
            | Self::Closed
            | Self::Interrupted => false,
        }
    }

    /// Whether the operation failed because the disk is full.
    pub fn is_disk_full(&self) -> bool {
        matches!(self, Self::Open { source, .. } | Self::Write(source) if source.as_ref().contains(ENOSPC_MESSAGE))
    }
}

/// The text of `ENOSPC`, as it appears in RocksDB errors.
pub(crate) const ENOSPC_MESSAGE: &str = "No space left on device";

fn has_corruption_kind(error: &rocksdb::Error) -> bool {
    error.kind() == rocksdb::ErrorKind::Corruption
}

/// Whether a file that RocksDB's metadata refers to does not exist.
fn is_missing_file(error: &rocksdb::Error) -> bool {
    error.kind() == rocksdb::ErrorKind::IOError && error.as_ref().contains("No such file or directory")
}

/// A state machine failure. The replica stops, because skipping a command would make it diverge from the others.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct MachineError(Box<dyn std::error::Error + Send + Sync>);

/// An error starting or stopping a host or its groups.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    #[error("invalid Raft settings: {0}")]
    Options(String),
    /// The Raft runtime's threads could not be started.
    #[error("failed to start the Raft runtime")]
    Runtime(#[source] std::io::Error),
    #[error("the Raft listener failed")]
    Serve(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("group {0} is already running")]
    AlreadyRunning(GroupId),
    #[error("group {0} is not running in this process")]
    NotRunning(GroupId),
    #[error("group {0} is starting, stopping or being discarded")]
    Busy(GroupId),
    #[error("failed to start or discard group {group}")]
    Store {
        /// The group that was being started or discarded.
        group: GroupId,
        #[source]
        source: StoreError,
    },
    /// The replica could not move to the new generation of a group that was recovered from quorum loss.
    #[error("failed to bring a replica to its group's generation")]
    Recover(#[source] RecoverError),
    #[error("failed to start group {group}")]
    Machine {
        /// The group that failed to start.
        group: GroupId,
        /// The error from the group's state machine.
        #[source]
        source: MachineError,
    },
    /// openraft rejected the stored state.
    #[error("failed to start group {group}: {reason}")]
    Raft {
        /// The group that failed to start.
        group: GroupId,
        /// openraft's error message.
        reason: String,
    },
    #[error("the Raft host is shut down")]
    Stopped,
}

/// The reason that a write was not acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// This replica is not the leader, and nothing was written. Retry on the leader, if it is known.
    #[error("not the leader (known leader: {leader:?})")]
    NotLeader {
        /// The last leader known to this replica.
        leader: Option<NodeId>,
    },
    /// The command exceeds the size limit. Nothing was written.
    #[error("the command has {size} bytes, but the limit is {limit}")]
    TooLarge {
        /// The command's size in bytes.
        size: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The outcome is unknown: the command may be applied, now or later, or never.
    #[error("the outcome of the write is unknown: {0}")]
    Unknown(String),
    /// The replica had already stopped. Nothing was written.
    #[error("the replica has stopped")]
    Stopped,
    /// The process is in [`ReadOnlyMode`](crate::ReadOnlyMode). Nothing was written.
    #[error("not accepting writes: {0}")]
    ReadOnly(String),
}

/// The reason that a linearizable read cannot be served.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Only the leader can serve the read. Retry there, if it is known.
    #[error("not the leader (known leader: {leader:?})")]
    NotLeader {
        /// The last leader known to this replica.
        leader: Option<NodeId>,
    },
    #[error("no quorum confirmed the leader: {0}")]
    NoMajority(String),
    #[error("timed out")]
    TimedOut,
    #[error("the replica has stopped")]
    Stopped,
}

/// An error from an administrative operation on a group.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// Only the leader can perform the operation. Retry there, if it is known.
    #[error("not the leader (known leader: {leader:?})")]
    NotLeader {
        /// The last leader known to this replica.
        leader: Option<NodeId>,
    },
    /// The membership has changed since the caller read it.
    #[error("the membership has changed: expected the one at {expected:?}, but found one at {found:?}")]
    MembershipChanged {
        /// The log position of the membership that the caller expected.
        expected: Option<LogPosition>,
        /// The log position of the latest membership.
        found: Option<LogPosition>,
    },
    /// Raft does not allow the operation in the current state.
    #[error("rejected: {0}")]
    Rejected(String),
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    /// The timeout expired. The operation may still complete.
    #[error("timed out")]
    TimedOut,
    #[error("the replica has stopped")]
    Stopped,
}

// === impl MachineError ===

impl MachineError {
    /// Wraps a state machine's own error.
    pub fn new(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self(source.into())
    }
}

impl From<StoreError> for MachineError {
    fn from(source: StoreError) -> Self {
        Self(source.into())
    }
}
