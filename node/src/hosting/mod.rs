//! Runs the replicas that the catalog (the cluster metadata) places on this node or is moving to it.
//!
//! Each replica has a task that starts it, monitors it and restarts it after a failure ([`supervise`]). This module
//! keeps those tasks running, tells replicas which list versions to keep in memory, and reports when the node is ready.

mod placements;
mod replicas;
mod residency;
mod supervise;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use dnc_consensus::{GroupId, Host, HostError, StoreError};
use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::Catalog;
use dnc_meta_client::{CatalogCache, run_blocking};
use dnc_planted::Bug;
use parking_lot::RwLock;
use tokio::sync::{Semaphore, watch};
use tokio::task::{Id, JoinError, JoinSet};
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;

use self::placements::Placements;
use self::replicas::Slot;
pub use self::replicas::{Replica, RunningReplicas};
use self::residency::Residency;
pub use self::residency::wanted_versions;
use self::supervise::Supervisor;

/// How often the running replicas are reconciled with the catalog.
const RECONCILE_INTERVAL: Duration = Duration::from_millis(250);

/// How long to wait for a replica to be deleted before moving on to other work.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of replicas that load their state concurrently.
const MAX_CONCURRENT_STARTS: usize = 64;

/// After this many failures, a replica no longer delays the node's readiness, because waiting longer would not help.
const MAX_FAILURES_BEFORE_READY: u32 = 3;

/// The set of replicas hosted on this node.
#[derive(Clone, Default)]
pub struct Hosting {
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    slots: RwLock<BTreeMap<ShardId, Slot>>,
    /// A lock-free copy of the running replicas in `slots`. Checks read it for every shard of every request.
    running: ArcSwap<RunningReplicas>,
    /// Counts replica starts, because a new replica may not know yet which versions to keep in memory.
    start_count: AtomicU64,
}

/// A handle to the task that supervises a replica.
struct SupervisedReplica {
    shard: ShardId,
    /// Canceled when the replica must leave this node.
    cancel: CancellationToken,
}

/// The state of the task that reconciles local replicas with the catalog.
struct Reconciler {
    supervisor: Supervisor,
    /// Loaded in the first pass.
    placements: Option<Placements>,
    tasks: JoinSet<()>,
    supervised: HashMap<Id, SupervisedReplica>,
}

/// A failure to reconcile local replicas with the catalog.
#[derive(Debug, thiserror::Error)]
enum ReconcileError {
    #[error("failed to record which replicas are placed on this node")]
    Placements(#[from] StoreError),
    #[error("failed to delete a replica that has moved to another node")]
    Discard(#[source] HostError),
}

// === impl Hosting ===

impl Hosting {
    /// Returns the running replica of `shard`, if any.
    pub fn replica(&self, shard: ShardId) -> Option<Replica> {
        self.running().get(shard).cloned()
    }

    /// Returns a snapshot of the running replicas. Data read from one that has since stopped or moved away must be
    /// discarded ([`Replica::is_serving`]).
    pub fn running(&self) -> Guard<Arc<RunningReplicas>> {
        self.inner.running.load()
    }

    /// Returns all running replicas.
    pub fn all(&self) -> Vec<Replica> {
        self.inner.slots.read().values().filter_map(|slot| slot.replica.clone()).collect()
    }

    /// Drops all replicas, which closes the store once they have stopped. This is explicit because an unreachable
    /// client's connection can keep the service alive for a while.
    pub fn clear(&self) {
        self.update_slots(BTreeMap::clear);
    }

    /// Applies `change` to the slots and republishes the lock-free copy.
    fn update_slots<T>(&self, change: impl FnOnce(&mut BTreeMap<ShardId, Slot>) -> T) -> T {
        let mut slots = self.inner.slots.write();
        let result = change(&mut slots);
        self.inner.running.store(Arc::new(RunningReplicas::from_slots(&slots)));
        result
    }

    /// The catalog revision that placed a replica of `shard` on this node, or 0 if there is none.
    pub fn placed_revision(&self, shard: ShardId) -> u64 {
        self.inner.slots.read().get(&shard).map_or(0, |slot| slot.placed_revision)
    }

    /// The shards whose local replica has failed and is not running.
    pub fn failed_shards(&self) -> Vec<ShardId> {
        let slots = self.inner.slots.read();
        slots.iter().filter(|(_, slot)| slot.replica.is_none() && slot.failures > 0).map(|(shard, _)| *shard).collect()
    }

    /// Until the node stops, starts the replicas that the catalog places on this node, deletes the others, and keeps
    /// the list versions that checks may need in memory.
    ///
    /// `ready` becomes true once every replica that checks may need either runs or has failed repeatedly (see
    /// [`Self::failed_shards`]). If there are any such replicas, at least one must be running.
    pub async fn reconcile_loop(
        self,
        host: Host,
        node: NodeId,
        cache: CatalogCache,
        ready: watch::Sender<bool>,
        stop: CancellationToken,
    ) {
        let mut reconciler = Reconciler {
            supervisor: Supervisor {
                hosting: self.clone(),
                host,
                node,
                cache: cache.clone(),
                start_permits: Arc::new(Semaphore::new(MAX_CONCURRENT_STARTS)),
            },
            placements: None,
            tasks: JoinSet::new(),
            supervised: HashMap::new(),
        };
        let mut updates = cache.subscribe();
        let mut residency = Residency::default();
        let mut was_ready = false;
        let mut last_error = String::new();
        let mut ticks = interval(RECONCILE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                update = updates.changed() => if update.is_err() { return },
                Some(exit) = reconciler.tasks.join_next_with_id() => reconciler.on_task_exit(exit),
                _ = ticks.tick() => {}
            }
            let snapshot = cache.get();
            let hosted = snapshot.catalog.hosted_by(node);
            let error = reconciler
                .reconcile(&snapshot.catalog, &hosted)
                .await
                .err()
                .map_or_else(String::new, |e| error_chain(&e));
            if error != last_error && !error.is_empty() {
                tracing::error!(error, "failed to apply the catalog's replica placement; retrying");
            }
            last_error = error;
            reconciler
                .supervisor
                .host
                .throttle_snapshots(snapshot.catalog.rebalance.plan.as_ref().map_or(0, |plan| plan.info.throttle));
            residency.update(&self, &snapshot.catalog).await;
            let needed: Vec<ShardId> = snapshot.catalog.shard_map.shards_of(node).collect();
            if !was_ready && !snapshot.catalog.shard_map.replicas.is_empty() && self.is_ready(&needed) {
                // Set only once, so that it does not override the "not ready" of a node that is shutting down.
                was_ready = true;
                ready.send_replace(true);
            }
        }
    }

    fn is_ready(&self, placed: &[ShardId]) -> bool {
        let slots = self.inner.slots.read();
        let is_healthy = |slot: &Slot| slot.replica.is_some() && slot.initialized;
        let is_up_or_failed =
            |shard| slots.get(shard).is_some_and(|slot| is_healthy(slot) || slot.failures >= MAX_FAILURES_BEFORE_READY);
        placed.iter().all(is_up_or_failed) && (placed.is_empty() || slots.values().any(is_healthy))
    }

    fn set_placed_revision(&self, shard: ShardId, revision: u64) {
        self.inner.slots.write().entry(shard).or_default().placed_revision = revision;
    }

    /// Stops routing requests to a replica that is about to stop.
    fn stop_serving(&self, shard: ShardId) {
        self.update_slots(|slots| slots.get_mut(&shard).map(Slot::clear));
    }

    /// Removes the slot of a deleted replica.
    fn remove(&self, shard: ShardId) {
        self.update_slots(|slots| slots.remove(&shard));
    }

    /// Starts routing requests to a replica.
    fn start_serving(&self, replica: Replica) {
        self.update_slots(|slots| {
            let slot = slots.entry(replica.shard.id()).or_default();
            slot.clear();
            slot.replica = Some(replica);
        });
        self.inner.start_count.fetch_add(1, Ordering::Release);
    }

    /// Records that the replica's Raft group has members.
    fn mark_initialized(&self, shard: ShardId) {
        self.inner.slots.write().entry(shard).or_default().initialized = true;
    }

    /// Resets the failure count of a replica that has run for a while.
    fn mark_healthy(&self, shard: ShardId) {
        let failures = {
            let mut slots = self.inner.slots.write();
            let slot = slots.entry(shard).or_default();
            slot.last_error.clear();
            std::mem::take(&mut slot.failures)
        };
        if failures > 0 {
            tracing::info!(shard = shard.0, failed = failures, "replica is running again");
        }
    }

    /// Stops routing requests to a failed replica. Repeated failures with the same reason are logged as an error only
    /// once.
    fn mark_failed(&self, shard: ShardId, reason: String) {
        self.update_slots(|slots| {
            let slot = slots.entry(shard).or_default();
            slot.clear();
            slot.failures = slot.failures.saturating_add(1);
            let failures = slot.failures;
            if slot.last_error == reason {
                tracing::debug!(shard = shard.0, failures, why = reason, "replica failed again");
            } else {
                tracing::error!(shard = shard.0, failures, why = reason, "replica failed; it will be restarted");
                slot.last_error = reason;
            }
        });
    }
}

// === impl Reconciler ===

impl Reconciler {
    /// Starts the replicas in `hosted`, and stops and deletes those that are no longer placed on this node.
    /// `dnc_planted` injects a bug in chaos test builds only.
    async fn reconcile(&mut self, catalog: &Catalog, hosted: &[ShardId]) -> Result<(), ReconcileError> {
        let placements = match &mut self.placements {
            Some(placements) => placements,
            none => {
                let store = self.supervisor.host.store().clone();
                none.insert(blocking(move || Placements::read(store)).await?)
            }
        };
        if catalog.recoveries.is_declared_lost(self.supervisor.node) {
            // The shards were recovered without this node, so its replicas are obsolete. Do not delete their data: the
            // other nodes may have lost it.
            self.supervised.values().for_each(|supervised| supervised.cancel.cancel());
            return Ok(());
        }
        let plan_revision = catalog.rebalance.plan.as_ref().map_or(0, |plan| plan.adopted_revision);
        let supervised = BTreeSet::from_iter(self.supervised.values().map(|supervised| supervised.shard));
        for shard in hosted {
            let min_revision = if catalog.incoming(*shard) == Some(self.supervisor.node) { plan_revision } else { 0 };
            if placements.revision(*shard).is_none_or(|placed| placed < min_revision) {
                // The placement must be durable before it can make the replica a group member.
                run_blocking(|| placements.record(*shard, catalog.revision))?;
            }
            self.supervisor.hosting.set_placed_revision(*shard, placements.revision(*shard).unwrap_or(0));
            if !supervised.contains(shard) {
                let cancel = CancellationToken::new();
                let task = self.tasks.spawn(self.supervisor.clone().supervise(*shard, cancel.clone()));
                self.supervised.insert(task.id(), SupervisedReplica { shard: *shard, cancel });
            }
        }
        let removed: Vec<ShardId> =
            placements.placed_before(catalog.revision).filter(|shard| !hosted.contains(shard)).collect();
        if dnc_planted::is_bug_enabled(Bug::RemovedReplicaStays) {
            return Ok(());
        }
        for shard in removed {
            match self.supervised.values().find(|supervised| supervised.shard == shard) {
                // Stop the replica. A later pass deletes it, once its task has exited.
                Some(supervised) => supervised.cancel.cancel(),
                None => {
                    // If its task panicked, the replica may still be serving.
                    self.supervisor.hosting.stop_serving(shard);
                    // New requests no longer reach the replica, and reads in flight are discarded (see
                    // `Replica::is_serving`).
                    match timeout(DISCARD_TIMEOUT, self.supervisor.host.discard_group(group_id(shard))).await {
                        Ok(Ok(())) => {}
                        // The group is still starting or stopping, or the disk is slow. Retry in a later pass.
                        Ok(Err(HostError::Busy(_))) | Err(_) => continue,
                        Ok(Err(error)) => return Err(ReconcileError::Discard(error)),
                    }
                    run_blocking(|| placements.remove(shard))?;
                    self.supervisor.hosting.remove(shard);
                    tracing::info!(shard = shard.0, "deleted the data of a replica that moved to another node");
                }
            }
        }
        Ok(())
    }

    /// Handles the exit of a supervisor task. Either it was canceled, or it panicked and the next pass starts another.
    fn on_task_exit(&mut self, exit: Result<(Id, ()), JoinError>) {
        let (id, reason) = match exit {
            Ok((id, ())) => (id, None),
            Err(error) => (error.id(), Some(error.to_string())),
        };
        let supervised = self.supervised.remove(&id);
        if let (Some(supervised), Some(reason)) = (supervised, reason) {
            tracing::error!(shard = supervised.shard.0, why = reason, "replica task exited");
        }
    }
}

/// Runs disk I/O on the blocking thread pool.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, StoreError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => Err(StoreError::Closed),
    }
}

/// The Raft group of a shard; group 0 is the meta group's.
fn group_id(shard: ShardId) -> GroupId {
    GroupId(u64::from(shard.0) + 1)
}

/// Formats an error and its sources for a log line.
fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        text.push_str(": ");
        text.push_str(&cause.to_string());
        next = cause.source();
    }
    text
}
