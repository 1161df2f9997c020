//! Handles to running replicas, and the status of every replica placed on this node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dnc_consensus::{Group, LogPosition};
use dnc_core::base::ids::ShardId;
use parking_lot::Mutex;

use crate::shard::{Shard, ShardError};

/// A replica and its Raft group.
#[derive(Clone)]
pub struct Replica {
    /// The state machine that holds the shard's data.
    pub shard: Arc<Shard>,
    /// The Raft group that drives it.
    pub group: Group,
    /// True until the replica stops or moves away. Shared by all clones.
    serving: Arc<AtomicBool>,
    next_sweep: Arc<Mutex<NextSweep>>,
}

/// When the next expiry sweep is due, as of an applied position.
#[derive(Clone, Copy, Default)]
struct NextSweep {
    applied: Option<LogPosition>,
    due_ms: Option<u64>,
}

/// The running replicas, indexed by shard ID.
#[derive(Default)]
pub struct RunningReplicas(Vec<Option<Replica>>);

/// The status of a replica that is placed on this node.
#[derive(Default)]
pub(super) struct Slot {
    /// `None` unless the replica is running.
    pub(super) replica: Option<Replica>,
    /// Whether its Raft group has members.
    pub(super) initialized: bool,
    /// Failures since the replica was last healthy.
    pub(super) failures: u32,
    pub(super) last_error: String,
    /// The catalog revision that placed the replica on this node.
    pub(super) placed_revision: u64,
}

// === impl RunningReplicas ===

impl RunningReplicas {
    pub(super) fn from_slots(slots: &BTreeMap<ShardId, Slot>) -> RunningReplicas {
        let shards = slots.last_key_value().map_or(0, |(last, _)| last.0 as usize + 1);
        let mut replicas = vec![None; shards];
        for (shard, slot) in slots {
            replicas[shard.0 as usize].clone_from(&slot.replica);
        }
        RunningReplicas(replicas)
    }

    /// Returns `None` if no replica of `shard` is running on this node.
    #[inline]
    pub fn get(&self, shard: ShardId) -> Option<&Replica> {
        self.0.get(shard.0 as usize)?.as_ref()
    }
}

// === impl Slot ===

impl Slot {
    /// Takes the replica out of service and invalidates reads in flight.
    pub(super) fn clear(&mut self) {
        if let Some(replica) = self.replica.take() {
            replica.serving.store(false, Ordering::SeqCst);
        }
        self.initialized = false;
    }
}

// === impl Replica ===

impl Replica {
    /// Creates a replica that is marked as serving.
    pub(super) fn new(shard: Arc<Shard>, group: Group) -> Replica {
        Replica { shard, group, serving: Arc::new(AtomicBool::new(true)), next_sweep: Arc::default() }
    }

    /// [`Shard::next_sweep_ms`], which every router polls. It is read from the store only if `applied` has changed.
    pub fn next_sweep_ms(&self, applied: Option<LogPosition>) -> Result<Option<u64>, ShardError> {
        let mut cached = self.next_sweep.lock();
        if cached.applied != applied {
            *cached = NextSweep { applied, due_ms: self.shard.next_sweep_ms()? };
        }
        Ok(cached.due_ms)
    }

    /// Whether the replica is still in service. Call this after a read and discard the result if it is false: a replica
    /// that moved away may have been read while it was being deleted.
    pub fn is_serving(&self) -> bool {
        self.serving.load(Ordering::SeqCst)
    }
}
