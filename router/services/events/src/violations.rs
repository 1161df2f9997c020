//! Violations on their way from this router's gate into their feed. The gate waits for nothing.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_cluster::shares::{Account, Permit, Shares};
use dnc_core::command::{MAX_BATCH, ShardCommand};
use dnc_core::feed::{FeedEntry, Item, LEVEL, VIOLATIONS_SHARD, Violation};
use dnc_core::ids::TenantId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// Most that wait; more are counted for a gap.
const MAX_WAITING: usize = 20_000;
/// Time for one write, and the pause after it: those that come meanwhile go together.
const WRITE: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(10);

/// Takes violations. Clones share it.
#[derive(Clone)]
pub struct Violations {
    cluster: SharedCluster,
    waiting: Arc<Mutex<Waiting>>,
    capacity: Arc<Shares>,
    wake: Arc<Notify>,
}

#[derive(Default)]
struct Waiting {
    items: VecDeque<(Item, Option<Permit>)>,
    dropped: BTreeMap<TenantId, u64>,
}

// === impl Violations ===

impl Violations {
    /// For this cluster.
    pub fn new(cluster: SharedCluster) -> Violations {
        Violations { cluster, waiting: Arc::default(), capacity: Shares::new(MAX_WAITING), wake: Arc::default() }
    }

    /// Takes one, if the cluster has feeds.
    pub fn add(&self, violation: Violation) {
        let known = self.cluster.known();
        if known.catalog.level < LEVEL {
            return;
        }
        let mut waiting = self.waiting.lock();
        if let Ok(permit) = self.capacity.take(Account::Tenant(violation.tenant), 1, &known.catalog) {
            waiting.items.push_back((Item::Violation(violation), Some(permit)));
        } else {
            *waiting.dropped.entry(violation.tenant).or_default() += 1;
        }
        self.wake.notify_one();
    }

    /// Writes them, for ever.
    pub async fn run(self) {
        loop {
            if self.write(Instant::now() + WRITE).await {
                self.wake.notified().await;
            }
            sleep(PAUSE).await;
        }
    }

    /// Writes all that wait, unless that fails or the deadline comes. One at a time may call it.
    pub async fn write(&self, deadline: Instant) -> bool {
        loop {
            let items: Vec<Item> = {
                let Waiting { items, dropped } = &mut *self.waiting.lock();
                if items.len() < MAX_WAITING {
                    items.extend(
                        std::mem::take(dropped).into_iter().map(|(tenant, count)| (Item::Dropped(tenant, count), None)),
                    );
                }
                items.iter().take(MAX_BATCH).map(|(item, _)| item.clone()).collect()
            };
            let count = items.len();
            if count == 0 {
                return true;
            }
            let command = ShardCommand::Publish(FeedEntry { at_ms: now_ms(), items });
            // A write that has no time left would be tried without an answer, and then again.
            if Instant::now() + PAUSE > deadline
                || self.cluster.write(VIOLATIONS_SHARD, &command, deadline).await.is_err()
            {
                return false;
            }
            self.waiting.lock().items.drain(..count);
        }
    }
}
