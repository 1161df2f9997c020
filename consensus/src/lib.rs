//! Consensus for any state machine: openraft on RocksDB and gRPC.
//!
//! A process opens one [`Store`], starts one [`Host`] on it, and runs any number of Raft groups there, each with a
//! caller-provided [`StateMachine`]. A write that [`Group::write`] acknowledges is durable on a majority of the
//! replicas, so it survives the loss of the others.
//!
//! This crate knows nothing about phone numbers, registries or catalogs: commands, replies, keys and values are bytes.
//! It never decides a group's membership, never relies on a clock in [`Group::linearize`], and exposes no openraft
//! types. No other product crate uses openraft's traits.
//!
//! Start with [`StateMachine`], which the caller implements. Then read:
//!
//! - `host`: how a process runs its groups.
//! - `group`: the operations on one group.
//! - `log_store` and `machine_adapter`: the data that Raft writes, and when it is durable.
//! - `snapshot` and `keyspace`: how a replica catches up without the log.
//! - `network`: the RPCs between replicas.
//!
//! The wire and storage formats are defined in `proto/dnc/raft/v1`. `messages` converts openraft's types to them, and
//! `records` and `codec` encode them for storage.
//!
//! # Invariants
//!
//! - Acknowledged writes are synced: `wal_sync` reports success only after an fsync, and never after an fsync has
//!   failed.
//! - Synced data is never lost silently (`wal_recovery`).
//! - The state and the applied position are written atomically ([`ApplyTransaction::commit`]).
//! - Readers never see a partial snapshot (the epochs in `keyspace`).
//! - A replica that has just started waits out any lease that it granted earlier: `network::service` rejects vote
//!   requests, and `host` keeps it from campaigning.
//! - A leader's lease expires before another leader can be elected (`lease`).
//! - Corruption is recorded once, by the first operation that detects it (`corruption`).
//! - A node rejects RPCs that are addressed to another node or cluster (`network::identity`).
//! - Data from earlier releases stays readable, and a store from a newer release is left untouched (`codec`, `format`).
//! - A group that was recovered from a single replica ignores its former members (`recover`).

mod config;
mod encoding;
mod error;
mod group;
mod host;
mod network;
mod raft;
mod storage;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod types;

pub use config::{COMMAND_BYTES_MAX, HostOptions, PAIR_BYTES_MAX, StoreOptions};
pub use dnc_proto::{ClusterId, ParseClusterIdError};
pub use encoding::codec::CodecError;
pub use encoding::messages::MissingField;
pub use error::{GroupError, HostError, MachineError, ReadError, StoreError, WriteError};
pub use group::lease::{ClockReading, Leadership, Lease};
pub use group::membership::MembershipChange;
pub use group::recover::RecoverError;
pub use group::{Group, GroupStatus, GroupSummary};
pub use host::Host;
pub use network::pool::Peers;
pub use raft::machine::{ApplyTransaction, StateMachine};
pub use raft::tail::LogTailTracker;
pub use storage::disk::{DiskMonitor, DiskOptions};
pub use storage::keyspace::Keyspace;
pub use storage::memory;
pub use storage::read_view::ReadView;
pub use storage::scratch_store::ScratchStore;
pub use storage::store::{CloseWatcher, DiskState, ReadOnlyMode, Store, StoreStats};
pub use storage::wal_sync::SyncCounters;
pub use types::{GroupId, LogPosition, LogTail, Membership, NodeId, Role};
