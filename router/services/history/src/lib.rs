//! The history of a tenant's *jobs* (imports and scrubs), and undo. The API calls a job's record an import record.
//!
//! `records` starts, finishes and lists records, `undo` takes back an import or an opt-out, `removals` restores removed
//! opt-outs, and `replacements` tells an undo which later files may have omitted an exemption.
//! This file reads and writes the stored records.

mod api;
mod completed;
mod error;
mod lead_lists;
mod messages;
mod notes;
mod preview;
mod records;
mod removals;
mod replacements;
mod source_age;
#[cfg(test)]
mod tests;
mod undo;

use std::time::Duration;

use dnc_clock::DAY_MS;
use dnc_cluster::{SharedCluster, WriteError, can_serve};
use dnc_core::base::ids::{RequestId, ShardId, TenantId};
use dnc_core::base::release::LEVEL_6;
use dnc_core::catalog::{Catalog, CatalogRejection};
use dnc_core::shard::command::{ShardCommand, ShardRejection, ShardReply};
use dnc_core::shard::job::{self, Job, JobKind};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use tokio::time::Instant;

pub use self::api::{HistoryApi, require_write};
pub use self::completed::{CompletedJob, RECORD_TIMEOUT, record_completed};
pub use self::error::{Error, rejection_kind};
pub use self::messages::undo_result;
pub use self::notes::MAX_CHECKSUMS_BYTES;
pub use self::records::{RECHECK_SOURCE, STORED_SCRUB_SOURCE, entry_namespace};
pub use self::removals::FileHistory;
pub use self::undo::check_reason;

/// How often an update of a record is tried when other routers change it too.
const MAX_UPDATE_ATTEMPTS: usize = 4;

/// Keeps the records of imports and scrubs, and undoes imports.
#[derive(Clone)]
pub struct History {
    cluster: SharedCluster,
    /// The time limit for each request to a shard.
    timeout: Duration,
}

impl History {
    pub fn new(cluster: SharedCluster, timeout: Duration) -> Self {
        Self { cluster, timeout }
    }

    /// Fails unless the cluster supports records, previews and undo, and is not waiting for its backup.
    pub async fn require_ready(&self) -> Result<(), Error> {
        let is_supported = self.cluster.wait_for_level(LEVEL_6).await;
        let catalog = &self.cluster.snapshot().catalog;
        if !can_serve(catalog) {
            return Err(Error::NotReady);
        }
        if !is_supported {
            return Err(Error::LevelTooLow(CatalogRejection::LevelTooLow { current: catalog.level, needed: LEVEL_6 }));
        }
        if catalog.has_pending_restore() { Err(Error::Restoring) } else { Ok(()) }
    }

    fn shards(&self) -> u32 {
        self.cluster.snapshot().catalog.shard_map.shards()
    }

    async fn query(&self, shard: ShardId, query: ShardQuery) -> Result<QueryResponse, Error> {
        Ok(self.cluster.query(shard, &query, Instant::now() + self.timeout).await?)
    }

    async fn write(&self, shard: ShardId, request_id: RequestId, command: ShardCommand) -> Result<ShardReply, Error> {
        match self.cluster.write(shard, &command, Instant::now() + self.timeout).await {
            Ok(ShardReply::Rejected(rejection)) => Err(Error::Rejected(rejection)),
            Ok(reply) => Ok(reply),
            Err(error @ WriteError::Fenced(_)) => Err(Error::NotApplied { reason: error.to_string(), request_id }),
            Err(_) => Err(Error::Unconfirmed),
        }
    }

    async fn query_jobs(&self, tenant: TenantId, query: ShardQuery) -> Result<Vec<Job>, Error> {
        match self.query(job::shard_of(tenant, self.shards()), query).await? {
            QueryResponse::Jobs(jobs) => Ok(jobs),
            _ => Err(Error::Unexpected),
        }
    }

    async fn read(&self, tenant: TenantId, id: RequestId) -> Result<Option<Job>, Error> {
        Ok(self.query_jobs(tenant, ShardQuery::Job { tenant, id }).await?.pop())
    }

    /// Stores a record. Returns false if the stored one has at least the same version.
    async fn put(&self, job: Job) -> Result<bool, Error> {
        let (shard, id) = (job::shard_of(job.tenant, self.shards()), job.id);
        let expire_before_ms = retention_start_ms(&self.cluster.snapshot().catalog, &job, dnc_clock::now_ms());
        match self.write(shard, id, ShardCommand::PutJob { job: Box::new(job), expire_before_ms }).await {
            Err(Error::Rejected(ShardRejection::ConcurrentChange)) => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Atomically changes a record, or creates it from `initial`, and returns the result.
    async fn update(&self, initial: &Job, change: impl Fn(&mut Job)) -> Result<Job, Error> {
        for _ in 0..MAX_UPDATE_ATTEMPTS {
            let stored = self.read(initial.tenant, initial.id).await?;
            let mut job = stored.as_ref().unwrap_or(initial).clone();
            change(&mut job);
            if stored.as_ref() == Some(&job) || self.put(Job { version: job.version + 1, ..job.clone() }).await? {
                return Ok(job);
            }
        }
        Err(Error::Unconfirmed)
    }
}

/// The start time of the oldest record like `job` that must be kept.
fn retention_start_ms(catalog: &Catalog, job: &Job, now_ms: u64) -> u64 {
    let policy = catalog.tenants.get(&job.tenant).map(|tenant| &tenant.audit);
    let Some(policy) = policy.filter(|policy| policy.hold.is_none() && catalog.may_delete_records(now_ms)) else {
        return 0;
    };
    let days = match job.kind {
        JobKind::Scrub => policy.keep_checks,
        JobKind::Calls => policy.keep_calls,
        JobKind::LeadLists => return 0,
        JobKind::OptOuts | JobKind::Removals | JobKind::List | JobKind::Reassigned | JobKind::Deactivations => {
            policy.keep_changes
        }
        JobKind::Exemptions | JobKind::Untracked => policy.keep_changes.max(replacements::LOOKBACK_DAYS),
    };
    now_ms.saturating_sub((u64::from(days) + 1) * DAY_MS)
}
