//! Records on their way from this router into the journal of a shard.
//!
//! A check only copies its numbers into the batch that is being filled ([`queue`]). One task sends the batches, in their order, each
//! until some shard has taken it ([`send`]); so who waits for a record waits for a count.

pub mod batch;
mod queue;
mod send;

use std::sync::Arc;

use dnc_cluster::SharedCluster;
use dnc_core::ids::TenantId;
use dnc_pipeline::{AuditIds, CheckRecord, Receipt};
use dnc_planted::Bug;
use dnc_proof::entry::Kind;
use dnc_proof::records::Records;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use self::queue::Queue;
use self::send::Sender;

/// Takes records. Clones share it.
#[derive(Clone)]
pub struct Recorder {
    inner: Arc<Inner>,
}

struct Inner {
    queue: Mutex<Queue>,
    /// Somebody waits, or a batch is full.
    wake: Notify,
    /// How many records of this run are replicated, or are said to be dropped.
    replicated: watch::Sender<u64>,
    sender: tokio::sync::Mutex<Sender>,
}

// === impl Recorder ===

impl Recorder {
    /// Sends to this cluster, whose journals hold so many bytes at most.
    pub(crate) fn new(cluster: SharedCluster, room: u64) -> Recorder {
        let sender = tokio::sync::Mutex::new(Sender::new(cluster, room));
        let inner = Inner { queue: Mutex::default(), wake: Notify::new(), replicated: watch::Sender::new(0), sender };
        Recorder { inner: Arc::new(inner) }
    }

    /// Records checks. It waits for nothing; without room they are dropped, and counted for a gap.
    pub fn checks(&self, checked: &CheckRecord<'_>) -> Receipt {
        self.take(|queue| queue.checks(checked))
    }

    /// Records something else of a tenant, or of the whole cluster. It is a few hundred kilobytes at most.
    pub fn others(&self, tenant: Option<TenantId>, kind: Kind, records: Records) -> Receipt {
        self.take(|queue| queue.others(tenant, kind, records))
    }

    /// Stands for all that was recorded by now.
    pub(crate) fn so_far(&self) -> Receipt {
        Receipt(Some(self.inner.queue.lock().count()))
    }

    /// Whether the records are on the disks of a majority by the deadline.
    pub async fn is_replicated(&self, receipt: Receipt, deadline: Instant) -> bool {
        let Receipt(Some(count)) = receipt else { return false };
        if dnc_planted::is(Bug::AnswerBeforeRecord) {
            return true;
        }
        self.inner.wake.notify_one();
        let mut replicated = self.inner.replicated.subscribe();
        timeout_at(deadline, replicated.wait_for(|replicated| *replicated >= count)).await.is_ok()
    }

    /// Sends what is recorded, for ever.
    pub async fn run(self) {
        let mut sender = self.inner.sender.lock().await;
        loop {
            sender.send_all(&self.inner, false).await;
            let _ = tokio::time::timeout(send::EVERY, self.inner.wake.notified()).await;
        }
    }

    /// Sends the rest, and says that this run has ended and left nothing out. Whether that was done in time.
    pub async fn finish(&self, deadline: Instant) -> bool {
        timeout_at(deadline, async { self.inner.sender.lock().await.send_all(&self.inner, true).await }).await.is_ok()
    }

    fn take(&self, add: impl FnOnce(&mut Queue) -> bool) -> Receipt {
        let mut queue = self.inner.queue.lock();
        let is_taken = add(&mut queue);
        if queue.has_full() {
            self.inner.wake.notify_one();
        }
        Receipt(is_taken.then(|| queue.count()))
    }
}
