//! The audit log: records of checks, changes and calls, which can be proven years later. `docs/contributing/adr/0030` explains the
//! design, and `dnc_proof` defines the formats.
//!
//! ```text
//! checks, calls -> record/   -> shard journals ----------+
//! opt-outs, exemptions -------> (with the change itself) +-> archiver/ -> archive/ -> search, prove, export,
//! catalog changes ------------> the catalog -------------+                            verify, erase
//! ```
//!
//! A journal is a shard's queue of unarchived records. Once a log is open, every router records, without any
//! configuration. Routers that have the archive's location (`audit.place`) also write to the archive and read it. Start
//! at [`Audit`]. The hidden public modules are for `dnc_compliance`, which reads the archive directly.

mod api;
#[doc(hidden)]
pub mod archive;
mod archiver;
#[doc(hidden)]
pub mod convert;
mod erase;
mod error;
mod export;
#[doc(hidden)]
pub mod filter;
mod options;
mod prove;
mod record;
#[doc(hidden)]
pub mod search;
mod status;
pub mod telemetry;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod verify;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_cluster::shares::{Account, FairSemaphore, Permit};
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::LEVEL_6;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::access::Principal;
use dnc_core::catalog::audit::Actor;
use dnc_core::number::PhoneNumber;
use dnc_pipeline::{AuditSink, CheckRecord, Receipt};
use dnc_proof::entry::CLUSTER;
use dnc_proof::facts::Fact;
pub use dnc_proof::facts::RecordOutcome;
use dnc_proof::records::Record;
use dnc_remote::SyncOptions;
use futures::future::BoxFuture;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use self::api::{AuditApi, download, export_stream};
use self::archive::Archive;
use self::archiver::Archiver;
pub use self::error::Error;
pub use self::export::{AuditExportFormat, Export};
pub use self::options::AuditOptions;
pub use self::record::Recorder;
pub use self::search::record_to_proto;
pub use self::verify::{OfflineOptions, verify_offline};

/// The time limit for a long-running job: a verification, erasure, export or report.
pub const JOB_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The limit on tenants' long-running jobs on one router.
const MAX_CONCURRENT_JOBS: usize = 4;
/// How long a router with an archive delays readiness while the log is not open. An unfinished upgrade can keep the log
/// from opening.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);

/// A router's handle to the audit log. Clones share their state.
#[derive(Clone)]
pub struct Audit {
    cluster: SharedCluster,
    recorder: Recorder,
    archiver: Option<Arc<Archiver>>,
    /// Whether [`Self::wait_open`] has returned.
    open_wait_done: Arc<AtomicBool>,
    slots: Arc<FairSemaphore>,
    /// Separate slots for cluster-wide jobs such as verification, so that tenants cannot starve them.
    admin_slots: Arc<FairSemaphore>,
    stop: CancellationToken,
}

/// The access rights of a client that reads the log.
#[derive(Clone, Copy, Debug)]
pub struct ReadAccess {
    /// The tenant on whose behalf the client reads.
    pub tenant: TenantId,
    /// Whether the client has a cluster-wide key, and so may read cluster-wide records.
    pub may_see_cluster: bool,
}

// === impl ReadAccess ===

impl ReadAccess {
    /// Returns the rights of `principal` when it acts for `tenant`.
    pub fn new(tenant: TenantId, principal: &Principal) -> ReadAccess {
        ReadAccess { tenant, may_see_cluster: principal.tenant.is_none() }
    }
}

// === impl Audit ===

impl Audit {
    /// Creates a handle that records but has no archive. Canceling `stop` aborts archiving and long-running jobs.
    pub fn new(cluster: SharedCluster, options: &AuditOptions, stop: CancellationToken) -> Audit {
        let recorder = Recorder::new(cluster.clone(), options.max_waiting_bytes);
        Audit {
            cluster,
            recorder,
            archiver: None,
            open_wait_done: Arc::default(),
            slots: FairSemaphore::new(MAX_CONCURRENT_JOBS),
            admin_slots: FairSemaphore::new(MAX_CONCURRENT_JOBS / 2),
            stop,
        }
    }

    /// Adds the archive, if one is configured. Does not access it yet, because a router can serve checks without it.
    pub fn with_archive(self, options: &AuditOptions, remote_options: &SyncOptions) -> Result<Audit, Error> {
        if options.place.is_empty() {
            return Ok(self);
        }
        let archiver = Archiver::new(
            self.cluster.clone(),
            Archive::from_options(options, remote_options)?,
            options,
            remote_options,
        )?;
        Ok(Audit { archiver: Some(Arc::new(archiver)), ..self })
    }

    /// The queue for this router's new records.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    pub fn has_archive(&self) -> bool {
        self.archiver.is_some()
    }

    /// Returns the ID of the cluster that owns this router's archive, or `None` if this cluster has an open log. Waits
    /// until the result is certain: an unmounted archive looks like a new one until the archiver fails to open a log in
    /// it.
    pub fn archive_owner(&self) -> BoxFuture<'_, Option<u128>> {
        Box::pin(async move {
            let archiver = self.archiver.as_ref()?;
            let is_open = |catalog: &Catalog| catalog.audit.log.is_some();
            while !is_open(&self.cluster.snapshot().catalog) {
                let is_level_too_low = self
                    .cluster
                    .snapshot()
                    .catalog
                    .level_cap
                    .is_some_and(|level| level < dnc_core::catalog::audit::AUDIT_LEVEL);
                match archiver.owner().await.map(|id| id.map(|id| u128::from_str_radix(&id, 16))) {
                    Ok(Some(Ok(owner))) => return Some(owner),
                    Ok(None) if is_level_too_low => break,
                    // The archiver logs the error.
                    _ => drop(self.cluster.wait_for(Duration::from_secs(1), is_open).await),
                }
            }
            None
        })
    }

    /// The cluster that has taken over this cluster's audit archive. `None` also if the archive cannot be read, which the
    /// archiver reports.
    pub fn archive_successor(&self) -> BoxFuture<'_, Option<u128>> {
        Box::pin(async move { self.archiver.as_ref()?.successor().await.ok()? })
    }

    /// Waits for the log to open, with a timeout. Returns immediately if this router has no archive.
    pub async fn wait_open(&self) {
        // A cluster opens no log in its predecessor's archive before it takes over, but it must accept opt-outs.
        let is_ready = |catalog: &Catalog| {
            let cannot_queue_records = catalog.level < LEVEL_6 && catalog.next_level().is_none();
            catalog.audit.log.is_some()
                || catalog.audit.awaited_archive.is_some()
                || (catalog.awaits_restore() && cannot_queue_records)
        };
        if self.has_archive() && self.cluster.wait_for(OPEN_TIMEOUT, is_ready).await.is_err() {
            tracing::warn!("the audit log is not open yet: checks are not recorded until it is");
        }
        self.open_wait_done.store(true, Ordering::Relaxed);
    }

    /// Archives the records queued in the shards' journals until the router stops.
    pub async fn run_archiver(self) {
        if let Some(archiver) = &self.archiver {
            self.stop.run_until_cancelled(archiver.run()).await;
        }
    }

    /// The archiver, if this router has the archive.
    pub fn archiver(&self) -> Result<&Arc<Archiver>, Error> {
        self.archiver.as_ref().ok_or(Error::NoArchive)
    }

    /// Returns the archive directory to read: the tenant's, or the cluster's if `cluster_wide` is set and `access`
    /// allows it.
    fn archive_dir(&self, access: ReadAccess, cluster_wide: bool) -> Result<String, Error> {
        match cluster_wide {
            true if access.may_see_cluster => Ok(CLUSTER.into()),
            true => Err(Error::ClusterKeyRequired),
            false => convert::archive_dir(&self.cluster.snapshot().catalog, Some(access.tenant)),
        }
    }

    /// Reserves a slot for a long-running job, or fails with [`Error::Busy`].
    pub fn acquire_slot(&self, account: Account) -> Result<Permit, Error> {
        let slots = if account == Account::Cluster { &self.admin_slots } else { &self.slots };
        slots.try_acquire(account, 1, &self.cluster.snapshot().catalog).map_err(|_| Error::Busy)
    }

    /// Runs a job while holding its slot. Aborts it after `timeout` or when the router stops.
    pub async fn run_job<T, E: From<Error>>(
        &self,
        _slot: impl Send,
        timeout: Duration,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        match self.stop.run_until_cancelled(tokio::time::timeout(timeout, work)).await {
            Some(result) => result.map_err(|_| Error::TimedOut(timeout))?,
            None => Err(Error::Stopping.into()),
        }
    }
}

impl AuditSink for Audit {
    fn is_ready(&self) -> bool {
        !self.has_archive() || self.open_wait_done.load(Ordering::Relaxed)
    }

    fn record_action(
        &self,
        tenant: Option<TenantId>,
        actor: &Actor,
        number: Option<PhoneNumber>,
        outcome: &RecordOutcome,
    ) {
        if self.cluster.snapshot().catalog.audit.log.is_some() {
            let (context, outcome) = (&convert::actor_context(actor).encode(), &outcome.encode());
            let number = number.map_or(0, PhoneNumber::to_u64);
            let record = Record { at_ms: actor.at_ms, number, context, outcome, ..Record::default() };
            self.recorder.record_action(tenant, &record);
        }
    }

    fn backpressure(&self, tenant: TenantId, is_bulk: bool, deadline: Instant) -> Option<BoxFuture<'_, bool>> {
        self.recorder.backpressure(tenant, is_bulk, deadline)
    }

    fn try_record_bulk(&self, record: &CheckRecord<'_>) -> Option<Receipt> {
        self.recorder.try_record_bulk(record)
    }

    fn record_checks(&self, record: &CheckRecord<'_>) -> Receipt {
        self.recorder.record_checks(record)
    }

    fn wait_until_replicated(&self, receipt: Receipt, deadline: Instant) -> BoxFuture<'_, bool> {
        Box::pin(self.recorder.wait_replicated(receipt, deadline))
    }
}
