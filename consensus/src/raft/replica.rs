//! The per-group state shared by the log store, the state machine and readers, and its restoration at startup.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use dnc_planted::Bug;
use openraft::EntryPayload;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};

use crate::config::READ_BYTES_SOFT_LIMIT;
use crate::error::{HostError, StoreError};
use crate::raft::log;
use crate::raft::machine::StateMachine;
use crate::raft::raft_types::{LogId, StoredMembership, membership, position};
use crate::raft::tail::LogTailTracker;
use crate::storage::db::Record;
use crate::storage::keyspace::Keyspace;
use crate::storage::store::Store;
use crate::types::{GroupId, LogPosition};

/// The shared state of a group's local replica.
pub(crate) struct Replica {
    pub(crate) group: GroupId,
    pub(crate) store: Store,
    pub(crate) machine: Arc<dyn StateMachine>,
    pub(crate) tail: LogTailTracker,
    state: RwLock<Keyspace>,
    /// The bytes appended to the log since the last snapshot.
    pub(crate) log_bytes: AtomicU64,
    /// The bytes received of the incoming snapshot, or 0 if there is none.
    pub(crate) snapshot_bytes_received: AtomicU64,
    /// The replica's last log position before it was discarded (its log and state were deleted), if it ever was.
    floor: Option<LogPosition>,
    /// The number of times that the group has been recovered from quorum loss. Replicas of different generations reject
    /// each other's RPCs (see `recover`).
    pub(crate) generation: u64,
}

/// The record of the applied position, written with every applied entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct AppliedState {
    /// Selects the keyspace that holds the state. Installing a snapshot changes it.
    pub(crate) epoch: u64,
    /// The last applied entry.
    pub(crate) at: Option<LogPosition>,
}

/// The stored copy of [`Replica::log_bytes`]. Without it, the log of a replica that restarts often would never reach its
/// size limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct LogGrowth {
    pub(crate) bytes: u64,
}

// === impl Replica ===

impl Replica {
    /// Loads the state and replays the unapplied log entries to the state machine. Does blocking I/O.
    pub(crate) fn open(store: Store, group: GroupId, machine: Arc<dyn StateMachine>) -> Result<Arc<Self>, HostError> {
        let store_error = |source| HostError::Store { group, source };
        let applied: AppliedState =
            store.db().get_record(group, Record::Applied).map_err(store_error)?.unwrap_or_default();
        let state = store.epochs().open(group, applied.epoch).map_err(store_error)?;
        let floor = store.floor(group).map_err(store_error)?;
        let generation = store.generation(group).map_err(store_error)?;
        let growth: LogGrowth =
            store.db().get_record(group, Record::LogGrowth).map_err(store_error)?.unwrap_or_default();
        machine.load(&state).map_err(|source| HostError::Machine { group, source })?;
        if let Some(at) = applied.at {
            machine.applied(at);
        }
        let replica = Self {
            group,
            store,
            machine,
            tail: LogTailTracker::default(),
            state: RwLock::new(state),
            log_bytes: AtomicU64::new(growth.bytes),
            snapshot_bytes_received: AtomicU64::new(0),
            floor,
            generation,
        };
        replica.replay_tail(applied).map_err(store_error)?;
        Ok(Arc::new(replica))
    }

    /// Notifies the state machine of each unapplied command, and rebuilds the in-memory log tail. `dnc_planted` injects
    /// a deliberate bug in chaos test builds only.
    fn replay_tail(&self, applied: AppliedState) -> Result<(), StoreError> {
        let db = self.store.db();
        let mut memberships = Vec::new();
        if let Some(stored) = self.stored_membership()?
            && let Some(at) = stored.log_id()
        {
            memberships.push((position(at), membership(stored.membership())));
        }
        let purged: Option<LogId> = db.get_record(self.group, Record::Purged)?;
        if purged.as_ref().map(position) > applied.at {
            let group = self.group;
            return Err(db.corruption_error(format!("the log of group {group} was compacted beyond its applied state")));
        }
        // The state may be ahead of the log, right after a snapshot was installed.
        let mut last = applied.at;
        let mut from = last.map_or(0, |at| at.index + 1);
        loop {
            let entries = log::read(db, self.group, from, u64::MAX, READ_BYTES_SOFT_LIMIT)?;
            let Some(newest) = entries.last() else { break };
            from = newest.log_id.index + 1;
            last = Some(position(&newest.log_id));
            for entry in &entries {
                let at = position(&entry.log_id);
                match &entry.payload {
                    EntryPayload::Normal(_) if dnc_planted::is_bug_enabled(Bug::TailNotRebuilt) => {}
                    EntryPayload::Normal(command) => self.machine.appended(at, &command.0),
                    EntryPayload::Membership(new) => memberships.push((at, membership(new))),
                    EntryPayload::Blank => {}
                }
            }
        }
        self.tail.reset(last, memberships);
        Ok(())
    }

    /// The membership that was applied last.
    pub(crate) fn stored_membership(&self) -> Result<Option<StoredMembership>, StoreError> {
        self.store.db().get_record(self.group, Record::Membership)
    }

    /// Whether the log has caught up to where it was before the replica was discarded. Until then, the replica must not
    /// vote (see `discard`).
    pub(crate) fn has_reached_floor(&self) -> bool {
        self.tail.read().last >= self.floor
    }

    /// Returns the active keyspace.
    pub(crate) fn state(&self) -> Keyspace {
        self.state.read().clone()
    }

    /// Replaces the active keyspace after a snapshot is installed.
    pub(crate) fn set_state(&self, state: Keyspace) {
        *self.state.write() = state;
    }
}
