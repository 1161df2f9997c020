//! What can go wrong, by who has to act on it.

use std::path::PathBuf;

use crate::codec::CodecError;
use crate::recover::RecoverError;
use crate::types::{GroupId, LogPosition, NodeId};

/// The RocksDB of this process, or what it holds.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// It cannot be opened: locked by another process, unreadable, or damaged anywhere but at the
    /// torn end of its write-ahead log (see [`Self::is_damage`]). A damaged store must not be
    /// repaired in place, because it may have forgotten what it acknowledged: its node comes back
    /// empty under a new id.
    #[error("failed to open the store at {path}")]
    Open {
        /// The folder of the store.
        path: PathBuf,
        /// RocksDB's reason.
        #[source]
        source: rocksdb::Error,
    },
    /// Its write-ahead log cannot be read.
    #[error("failed to read the write-ahead log of the store at {path}")]
    Log {
        /// The folder of the store.
        path: PathBuf,
        /// The system's reason.
        #[source]
        source: std::io::Error,
    },
    /// Written by a newer release than this one. Nothing in it was changed.
    #[error(
        "the store at {path} was written by a newer release: it has format {found}, but this release supports up \
         to {newest}"
    )]
    Newer {
        /// The folder of the store.
        path: PathBuf,
        /// Its format.
        found: u32,
        /// The newest format that this release reads.
        newest: u32,
    },
    /// It has a format, but none that any release has written.
    #[error("the store at {path} has unknown format {found:?}")]
    Format {
        /// The folder of the store.
        path: PathBuf,
        /// What the store says.
        found: String,
    },
    /// A read failed.
    #[error("failed to read from the store")]
    Read(#[source] rocksdb::Error),
    /// A write failed.
    #[error("failed to write to the store")]
    Write(#[source] rocksdb::Error),
    /// An earlier write or fsync failed. What the kernel still holds cannot be known after that, so nothing
    /// is acknowledged until the store is opened anew.
    #[error("the store rejects writes until it is reopened, because of an earlier disk failure: {0}")]
    SyncFailed(String),
    /// A record cannot be read.
    #[error("failed to decode {what}")]
    Decode {
        /// Which record.
        what: &'static str,
        /// Why not.
        #[source]
        source: CodecError,
    },
    /// Two records contradict each other.
    #[error("corrupt store: {0}")]
    Damaged(String),
    /// The store's own thread is gone.
    #[error("the store is closed")]
    Closed,
    /// A thread that worked on the store panicked or was stopped.
    #[error("a store task did not finish")]
    Interrupted,
}

impl StoreError {
    /// It says that what is on disk is not what was written there. (A record that cannot be decoded was read as it was
    /// written: by another release, perhaps.)
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Open { source, .. } | Self::Read(source) | Self::Write(source) => {
                is_corruption(source) || lacks_a_file(source)
            }
            Self::Damaged(_) => true,
            Self::Log { .. }
            | Self::Newer { .. }
            | Self::Format { .. }
            | Self::SyncFailed(_)
            | Self::Decode { .. }
            | Self::Closed
            | Self::Interrupted => false,
        }
    }

    /// There was no room on the disk for what had to be written.
    pub fn lacks_room(&self) -> bool {
        matches!(self, Self::Open { source, .. } | Self::Write(source) if source.as_ref().contains(NO_ROOM))
    }
}

/// How the system says that there is no room (ENOSPC), as RocksDB passes it on.
pub(crate) const NO_ROOM: &str = "No space left on device";

fn is_corruption(error: &rocksdb::Error) -> bool {
    error.kind() == rocksdb::ErrorKind::Corruption
}

/// RocksDB has written down that a file is there, and it is not.
fn lacks_a_file(error: &rocksdb::Error) -> bool {
    error.kind() == rocksdb::ErrorKind::IOError && error.as_ref().contains("No such file or directory")
}

/// A machine could not do what the log says. Its replica stops: going on without the command would
/// make it differ from the others.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct MachineError(Box<dyn std::error::Error + Send + Sync>);

/// Starting or stopping groups.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// The options contradict each other.
    #[error("invalid Raft settings: {0}")]
    Options(String),
    /// The Raft runtime's threads could not be started.
    #[error("failed to start the Raft runtime")]
    Runtime(#[source] std::io::Error),
    /// The listener cannot be served.
    #[error("the Raft listener failed")]
    Serve(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The group runs already.
    #[error("group {0} is already running")]
    Running(GroupId),
    /// The group does not run here.
    #[error("group {0} is not running in this process")]
    Unknown(GroupId),
    /// The group is neither here nor gone yet.
    #[error("group {0} is starting, stopping or being discarded")]
    Busy(GroupId),
    /// The store failed while the group was started or discarded.
    #[error("failed to start or discard group {group}")]
    Store {
        /// The group.
        group: GroupId,
        /// The cause.
        #[source]
        source: StoreError,
    },
    /// The replica cannot go on as the generation of its group that it should be of.
    #[error("failed to bring a replica to its group's generation")]
    Recover(#[source] RecoverError),
    /// The machine failed while the group started.
    #[error("failed to start group {group}")]
    Machine {
        /// The group.
        group: GroupId,
        /// The cause.
        #[source]
        source: MachineError,
    },
    /// Raft refused the stored state.
    #[error("failed to start group {group}: {reason}")]
    Raft {
        /// The group.
        group: GroupId,
        /// The library's reason.
        reason: String,
    },
    /// The host was shut down.
    #[error("the Raft host is shut down")]
    Stopped,
}

/// A write that was not acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// Surely not written. Ask the leader, if one is known.
    #[error("not the leader (known leader: {leader:?})")]
    NotLeader {
        /// Who leads, as far as this replica knows.
        leader: Option<NodeId>,
    },
    /// Surely not written.
    #[error("the command has {size} bytes, but the limit is {limit}")]
    TooLarge {
        /// Bytes of the command.
        size: usize,
        /// Bytes allowed.
        limit: usize,
    },
    /// The outcome is unknown: the command may be applied, now or later, or never.
    #[error("the outcome of the write is unknown: {0}")]
    Unknown(String),
    /// Surely not written: the replica had stopped before.
    #[error("the replica has stopped")]
    Stopped,
    /// Surely not written: nothing new is to be written here for now, see [`Hold`](crate::Hold).
    #[error("not accepting writes: {0}")]
    Held(String),
}

/// A linearizable read that could not be allowed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Only a leader can tell. Ask it, if one is known.
    #[error("not the leader (known leader: {leader:?})")]
    NotLeader {
        /// Who leads, as far as this replica knows.
        leader: Option<NodeId>,
    },
    /// No majority confirmed the leader.
    #[error("no quorum confirmed the leader: {0}")]
    NoMajority(String),
    /// The limit passed.
    #[error("timed out")]
    TimedOut,
    /// The replica has stopped.
    #[error("the replica has stopped")]
    Stopped,
}

/// An act of administration on a group.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// Only the leader can do this. Ask it, if one is known.
    #[error("not the leader (known leader: {leader:?})")]
    NotLeader {
        /// Who leads, as far as this replica knows.
        leader: Option<NodeId>,
    },
    /// The newest membership is not the one that the caller saw.
    #[error("the membership has changed: expected the one at {expected:?}, but found one at {found:?}")]
    MembershipChanged {
        /// Where the caller saw the newest membership.
        expected: Option<LogPosition>,
        /// Where it is.
        found: Option<LogPosition>,
    },
    /// Raft's rules do not allow it now.
    #[error("rejected: {0}")]
    Refused(String),
    /// The outcome is unknown.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    /// The limit passed and it has not happened (yet).
    #[error("timed out")]
    TimedOut,
    /// The replica has stopped.
    #[error("the replica has stopped")]
    Stopped,
}

// === impl MachineError ===

impl MachineError {
    /// Wraps the machine's own error.
    pub fn new(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self(source.into())
    }
}

impl From<StoreError> for MachineError {
    fn from(source: StoreError) -> Self {
        Self(source.into())
    }
}
