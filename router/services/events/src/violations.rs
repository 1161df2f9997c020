//! Queues the compliance violations seen at this router's gate, and writes them to their event feed in the background,
//! so that the gate never waits.
//!
//! The *gate* is the endpoint that allows or denies a call. A *violation* is an attempt to call a number that is not
//! CLEAR, whether or not the gate denied it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_cluster::shares::{Account, FairSemaphore, Permit};
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::{EVENTS_LEVEL, LEVEL_6};
use dnc_core::shard::command::{MAX_BATCH, ShardCommand};
use dnc_core::shard::feed::{FeedEntry, FeedItem, VIOLATIONS_SHARD, Violation};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// The queue's capacity, which [`FairSemaphore`] divides fairly: one of several tenants gets less than half. Violations
/// beyond a tenant's share are dropped, and their count is published as a gap event.
const MAX_QUEUED: usize = 20_000;
/// The time limit for a write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
const BATCH_DELAY: Duration = Duration::from_millis(10);
/// The pause after a batch. A replicated write costs as much as hundreds of checks.
const WRITE_INTERVAL: Duration = Duration::from_millis(50);

/// A bounded queue of violations to publish. Clones share the queue.
#[derive(Clone)]
pub struct ViolationQueue {
    cluster: SharedCluster,
    queue: Arc<Mutex<QueueState>>,
    capacity: Arc<FairSemaphore>,
    wake: Arc<Notify>,
}

#[derive(Default)]
struct QueueState {
    items: VecDeque<(FeedItem, Option<Permit>)>,
    dropped: BTreeMap<TenantId, u64>,
}

// === impl ViolationQueue ===

impl ViolationQueue {
    /// Creates an empty queue. [`Self::run`] drains it.
    pub fn new(cluster: SharedCluster) -> ViolationQueue {
        ViolationQueue {
            cluster,
            queue: Arc::default(),
            capacity: FairSemaphore::new(MAX_QUEUED),
            wake: Arc::default(),
        }
    }

    /// Queues a violation. Does nothing if the cluster's feature level has no event feeds.
    pub fn push(&self, violation: Violation) {
        let snapshot = self.cluster.snapshot();
        if snapshot.catalog.level < EVENTS_LEVEL {
            return;
        }
        let mut queue = self.queue.lock();
        if let Ok(permit) = self.capacity.try_acquire(Account::Tenant(violation.tenant), 1, &snapshot.catalog) {
            queue.items.push_back((FeedItem::Violation(violation), Some(permit)));
        } else {
            *queue.dropped.entry(violation.tenant).or_default() += 1;
        }
        self.wake.notify_one();
    }

    /// Publishes violations as they are queued. Never returns.
    pub async fn run(self) {
        loop {
            if self.flush(Instant::now() + WRITE_TIMEOUT).await {
                sleep(WRITE_INTERVAL).await;
                self.wake.notified().await;
            }
            sleep(BATCH_DELAY).await;
        }
    }

    /// Writes the violations that are queued now. Returns false on an error or at the deadline. Must not be called concurrently.
    pub async fn flush(&self, deadline: Instant) -> bool {
        loop {
            let mut entry = FeedEntry { at_ms: now_ms(), items: Vec::new() };
            let can_group = self.cluster.snapshot().catalog.level >= LEVEL_6;
            {
                let QueueState { items, dropped } = &mut *self.queue.lock();
                if items.len() < MAX_QUEUED {
                    items.extend(
                        std::mem::take(dropped)
                            .into_iter()
                            .map(|(tenant, count)| (FeedItem::Dropped(tenant, count), None)),
                    );
                }
                for (item, _) in items.iter().take(MAX_BATCH) {
                    match item {
                        FeedItem::Violation(violation) if can_group => entry.add_violation(violation),
                        _ => entry.items.push(item.clone()),
                    }
                }
            }
            let count = entry.event_count() as usize;
            if count == 0 {
                return true;
            }
            let command = ShardCommand::Publish(entry);
            // A write with almost no time remaining would be sent, time out, and then be sent again.
            if Instant::now() + BATCH_DELAY > deadline
                || self.cluster.write(VIOLATIONS_SHARD, &command, deadline).await.is_err()
            {
                return false;
            }
            self.queue.lock().items.drain(..count);
            // Later violations wait for the next call. Otherwise a steady trickle would be written a few at a time.
            if count < MAX_BATCH {
                return true;
            }
        }
    }
}
