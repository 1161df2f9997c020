//! Lead lists in use: scrubs whose clean numbers a dialer keeps calling. See `docs/contributing/adr/0049` for the design.
//!
//! | module | job |
//! | --- | --- |
//! | `index`, `statuses` | what is known about a tenant's lists, and about their numbers. No I/O |
//! | `transaction` | reads and replaces both |
//! | `checks` | the *recheck* of all numbers, and the *refresh* that finds opt-outs in between |
//! | `schedule` | the periodic task |
//! | `backup` | copies the files of `dnc server` to its backup location |
//! | `changes`, `download`, `erase` | the operations |
//! | `api` | gRPC and REST |

mod api;
mod backup;
mod changes;
mod checks;
mod download;
mod erase;
mod error;
mod index;
mod schedule;
mod statuses;
mod transaction;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dnc_api::Result;
use dnc_cluster::SharedCluster;
use dnc_core::base::ids::TenantId;
use dnc_history::History;
use dnc_proto::v1;
use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};

pub use self::api::routes;
pub use self::backup::BackupObserver;
use self::error::LeadListError;
use crate::ResultStore;

/// The tenants whose lists one router works on concurrently. Each has its numbers in memory.
const MAX_TURNS: usize = 4;
const TURN_TIMEOUT: Duration = Duration::from_secs(120);

/// The lead lists of all tenants. Cheap to clone.
#[derive(Clone)]
pub struct LeadLists {
    cluster: SharedCluster,
    history: History,
    store: ResultStore,
    /// The time limit for each request to the shards.
    timeout: Duration,
    tenant_locks: Arc<parking_lot::Mutex<BTreeMap<TenantId, Arc<Mutex<()>>>>>,
    turns: Arc<Semaphore>,
}

/// The right to work on one tenant's lists in this router. It only limits load: other routers have their own turns.
struct Turn<'a> {
    lists: &'a LeadLists,
    tenant: TenantId,
    _guards: (OwnedMutexGuard<()>, OwnedSemaphorePermit),
}

impl LeadLists {
    pub fn new(cluster: SharedCluster, store: ResultStore, timeout: Duration) -> Self {
        let (history, turns) = (History::new(cluster.clone(), timeout), Arc::new(Semaphore::new(MAX_TURNS)));
        Self { cluster, history, store, timeout, tenant_locks: Arc::default(), turns }
    }

    async fn turn(&self, tenant: TenantId) -> Result<Turn<'_>> {
        let (lock, turns) = (Arc::clone(self.tenant_locks.lock().entry(tenant).or_default()), Arc::clone(&self.turns));
        let wait = async { Some((lock.lock_owned().await, turns.acquire_owned().await.ok()?)) };
        let guards = tokio::time::timeout(TURN_TIMEOUT, wait).await.ok().flatten().ok_or(LeadListError::Busy)?;
        Ok(Turn { lists: self, tenant, _guards: guards })
    }
}

/// A tenant's lead lists as of their last checks. It reads no number, so any router can call it.
pub async fn stored_lead_lists(history: &History, tenant: TenantId) -> Result<v1::LeadLists> {
    Ok(transaction::read_index(history, tenant).await?.1.to_proto(dnc_clock::now_ms()))
}
