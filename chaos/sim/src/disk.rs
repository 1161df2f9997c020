//! A simulated disk. Writes are readable immediately, but a power cut can lose them until they are synced.
//!
//! All writes of a host go through one log, as with RocksDB in production, so a power cut preserves a random prefix of
//! the unsynced writes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use dnc_consensus::{GroupId, LogPosition};
use dnc_core::base::ids::{NodeId, ShardId};
use parking_lot::Mutex;
use rand::Rng;
use rand::rngs::SmallRng;

use crate::raft::{Entry, LogId, SnapshotMeta, Vote, position};

/// A shared handle to a host's disk, which survives restarts of the host.
#[derive(Clone, Default)]
pub struct Disk {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Default)]
struct Inner {
    /// The state that reads see, including unsynced writes.
    visible: DiskState,
    /// The state that is guaranteed to survive a power cut.
    durable: DiskState,
    /// Unsynced writes, oldest first.
    pending: VecDeque<DiskWrite>,
    /// The sequence number of the latest write.
    last_seq: u64,
}

/// Everything stored on a disk.
#[derive(Clone, Default)]
pub struct DiskState {
    /// The Raft state of each group.
    pub groups: BTreeMap<GroupId, GroupState>,
    /// For each local replica, the catalog revision that placed it on this node.
    pub placements: BTreeMap<ShardId, u64>,
    /// The ID that the meta group assigned to this node.
    pub node: Option<NodeId>,
    /// The encoded copy of the catalog.
    pub catalog: Vec<u8>,
}

/// The persistent state of one Raft group.
#[derive(Clone, Default)]
pub struct GroupState {
    /// The last saved vote.
    pub vote: Option<Vote>,
    /// Log entries by index.
    pub log: BTreeMap<u64, Entry>,
    /// The last purged entry.
    pub purged: Option<LogId>,
    /// The last entry known to be committed.
    pub committed: Option<LogId>,
    /// The latest snapshot.
    pub snapshot: Option<Arc<StoredSnapshot>>,
    /// The end of the log when the replica was discarded. A re-created replica does not vote until its log reaches this
    /// position.
    pub vote_floor: Option<LogPosition>,
}

/// A state machine snapshot on disk.
pub struct StoredSnapshot {
    /// The snapshot's log position and membership.
    pub meta: SnapshotMeta,
    /// The keys and values, in key order.
    pub pairs: Vec<(Vec<u8>, Vec<u8>)>,
}

/// An atomic change to a disk.
pub enum DiskWrite {
    /// Changes nothing. Used to wait until earlier writes are synced.
    Noop,
    /// Saves the Raft vote.
    Vote(GroupId, Vote),
    /// Appends entries to the log.
    Append(GroupId, Vec<Entry>),
    /// Deletes all log entries from this index on.
    Truncate(GroupId, u64),
    /// Deletes all log entries up to and including this one.
    Purge(GroupId, LogId),
    /// Saves the last entry known to be committed.
    Committed(GroupId, Option<LogId>),
    /// Replaces the group's snapshot.
    SaveSnapshot(GroupId, Arc<StoredSnapshot>),
    /// Deletes a group's log and snapshot. As in production, the replica keeps its vote and records a vote floor.
    Discard(GroupId),
    /// Records the catalog revision that placed a replica on this node.
    AddPlacement(ShardId, u64),
    /// Deletes a replica's placement record.
    RemovePlacement(ShardId),
    /// Saves the node's ID.
    Node(NodeId),
    /// Saves an encoded copy of the catalog.
    Catalog(Vec<u8>),
}

// === impl Disk ===

impl Disk {
    /// Applies `write` without syncing, and returns its sequence number.
    pub fn write(&self, write: DiskWrite) -> u64 {
        let mut inner = self.inner.lock();
        inner.visible.apply(&write);
        inner.pending.push_back(write);
        inner.last_seq += 1;
        inner.last_seq
    }

    /// Reads the current state, including unsynced writes.
    pub fn read<T>(&self, read: impl FnOnce(&DiskState) -> T) -> T {
        read(&self.inner.lock().visible)
    }

    /// Reads the state of one group, which is empty if the group has written nothing.
    pub fn group<T>(&self, group: GroupId, read: impl FnOnce(&GroupState) -> T) -> T {
        match self.inner.lock().visible.groups.get(&group) {
            Some(state) => read(state),
            None => read(&GroupState::default()),
        }
    }

    /// Makes all writes durable, up to and including sequence number `up_to`.
    pub fn sync(&self, up_to: u64) {
        let mut inner = self.inner.lock();
        let inner = &mut *inner;
        let synced_seq = inner.last_seq - inner.pending.len() as u64;
        for _ in synced_seq..up_to {
            let Some(write) = inner.pending.pop_front() else { return };
            inner.durable.apply(&write);
        }
    }

    /// Makes all writes so far durable.
    pub fn sync_all(&self) {
        let last_seq = self.inner.lock().last_seq;
        self.sync(last_seq);
    }

    /// Simulates a power cut, and returns the number of lost writes.
    pub fn power_cut(&self, rng: &mut SmallRng) -> usize {
        let mut inner = self.inner.lock();
        let inner = &mut *inner;
        let surviving = rng.random_range(0..=inner.pending.len());
        for write in inner.pending.drain(..surviving) {
            inner.durable.apply(&write);
        }
        let lost = inner.pending.len();
        inner.pending.clear();
        inner.visible = inner.durable.clone();
        lost
    }
}

// === impl DiskState ===

impl DiskState {
    fn apply(&mut self, write: &DiskWrite) {
        match write {
            DiskWrite::Noop => {}
            DiskWrite::Vote(id, vote) => self.groups.entry(*id).or_default().vote = Some(*vote),
            DiskWrite::Append(id, entries) => {
                let log = &mut self.groups.entry(*id).or_default().log;
                log.extend(entries.iter().map(|entry| (entry.log_id.index, entry.clone())));
            }
            DiskWrite::Truncate(id, from) => {
                self.groups.entry(*id).or_default().log.split_off(from);
            }
            DiskWrite::Purge(id, up_to) => {
                let state = self.groups.entry(*id).or_default();
                state.log = state.log.split_off(&(up_to.index + 1));
                state.purged = Some(*up_to);
            }
            DiskWrite::Committed(id, committed) => self.groups.entry(*id).or_default().committed = *committed,
            DiskWrite::SaveSnapshot(id, snapshot) => {
                self.groups.entry(*id).or_default().snapshot = Some(snapshot.clone())
            }
            DiskWrite::Discard(id) => {
                let state = self.groups.entry(*id).or_default();
                let last = state.log.values().next_back().map(|entry| position(&entry.log_id));
                let snapshot =
                    state.snapshot.as_ref().and_then(|snapshot| snapshot.meta.last_log_id.as_ref().map(position));
                let vote_floor = state.vote_floor.max(last).max(snapshot).max(state.purged.as_ref().map(position));
                *state = GroupState { vote: state.vote, vote_floor, ..GroupState::default() };
            }
            DiskWrite::AddPlacement(shard, revision) => {
                self.placements.insert(*shard, *revision);
            }
            DiskWrite::RemovePlacement(shard) => {
                self.placements.remove(shard);
            }
            DiskWrite::Node(node) => self.node = Some(*node),
            DiskWrite::Catalog(catalog) => self.catalog.clone_from(catalog),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn power_cut_loses_only_unsynced_writes() {
        for seed in 0..20 {
            let disk = Disk::default();
            for revision in 1..=3 {
                disk.write(DiskWrite::AddPlacement(ShardId(revision), 1));
            }
            disk.sync(2);
            assert_eq!(disk.read(|state| state.placements.len()), 3);
            let lost = disk.power_cut(&mut SmallRng::seed_from_u64(seed));
            let remaining = disk.read(|state| state.placements.len());
            assert_eq!(remaining + lost, 3);
            assert!(remaining >= 2);
            disk.write(DiskWrite::Node(1));
            disk.sync_all();
            assert_eq!(disk.power_cut(&mut SmallRng::seed_from_u64(seed)), 0);
        }
    }
}
