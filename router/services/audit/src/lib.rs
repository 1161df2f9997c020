//! The audit log: a record of every check, change and call, which can be proven years later. `docs/adr/0030` says why it is as it is,
//! and `dnc_proof` has the formats.
//!
//! ```text
//! checks, calls -> record/   -> journals of the shards --+
//! opt-outs, exemptions -------> (with the change itself) +-> archiver/ -> archive/ -> search, prove, export, verify, erase
//! changes of the catalog -----> the catalog -------------+
//! ```
//!
//! Every router records, and needs nothing for it. Those that are given the archive also fill it and read it. Start at [`Audit`].
//! The hidden public modules are for `dnc_compliance`, which reads the archive block by block.

mod api;
#[doc(hidden)]
pub mod archive;
mod archiver;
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
#[doc(hidden)]
pub mod words;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_cluster::shares::{Account, Permit, Shares};
use dnc_core::access::Principal;
use dnc_core::audit::Actor;
use dnc_core::catalog::Catalog;
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_pipeline::{AuditSink, CheckRecord, Receipt};
use dnc_proof::entry::{CLUSTER, Kind};
use dnc_proof::facts::Fact;
pub use dnc_proof::facts::Outcome;
use dnc_proof::records::Record;
use dnc_remote::SyncOptions;
use futures::future::BoxFuture;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use self::api::{AuditApi, download, export_stream};
use self::archive::Archive;
use self::archiver::Archiver;
pub use self::error::Error;
pub use self::export::{Export, Format};
pub use self::options::AuditOptions;
pub use self::record::Recorder;
pub use self::search::shown;
pub use self::verify::{Offline, verify_offline};

/// How long verifying, erasing, an export or a report may take.
pub const LONG: Duration = Duration::from_secs(3_600);
/// Those of them that run on a router at a time.
const AT_ONCE: usize = 4;
/// A router that has the archive is ready once the log is open, or after so long: an upgrade may hold it back.
const OPENS: Duration = Duration::from_secs(20);

/// The audit log, as one router has it. Clones share it.
#[derive(Clone)]
pub struct Audit {
    cluster: SharedCluster,
    recorder: Recorder,
    archiver: Option<Arc<Archiver>>,
    /// Whether the log was waited for.
    has_waited: Arc<AtomicBool>,
    slots: Arc<Shares>,
    /// For verification, which tenants cannot crowd out.
    admin_slots: Arc<Shares>,
    stop: CancellationToken,
}

/// Who reads the log.
#[derive(Clone, Copy, Debug)]
pub struct Reader {
    /// The tenant that they call for.
    pub tenant: TenantId,
    /// Whether their key is one of the whole cluster.
    pub may_see_cluster: bool,
}

// === impl Reader ===

impl Reader {
    /// Whoever calls for a tenant.
    pub fn of(tenant: TenantId, by: &Principal) -> Reader {
        Reader { tenant, may_see_cluster: by.tenant.is_none() }
    }
}

// === impl Audit ===

impl Audit {
    /// Of a router that records and has no archive, until `stop`.
    pub fn new(cluster: SharedCluster, options: &AuditOptions, stop: CancellationToken) -> Audit {
        let recorder = Recorder::new(cluster.clone(), options.max_waiting_bytes);
        Audit {
            cluster,
            recorder,
            archiver: None,
            has_waited: Arc::default(),
            slots: Shares::new(AT_ONCE),
            admin_slots: Shares::new(AT_ONCE / 2),
            stop,
        }
    }

    /// The same with the archive, if the settings name one. Nothing is asked of it yet: a router answers checks without it.
    pub fn with_archive(self, options: &AuditOptions, reaching: &SyncOptions) -> Result<Audit, Error> {
        if options.place.is_empty() {
            return Ok(self);
        }
        let archiver = Archiver::new(self.cluster.clone(), Archive::of(options, reaching)?, options, reaching)?;
        Ok(Audit { archiver: Some(Arc::new(archiver)), ..self })
    }

    /// What takes the records of checks.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Whether this router has the archive.
    pub fn has_archive(&self) -> bool {
        self.archiver.is_some()
    }

    /// The cluster that owns this router's archive, unless this cluster has an open log. It waits until that is certain: an archive
    /// that is not mounted looks like a new one, until the archiver fails to open a log in it.
    pub fn archive_owner(&self) -> BoxFuture<'_, Option<u128>> {
        Box::pin(async move {
            let archiver = self.archiver.as_ref()?;
            let is_open = |catalog: &Catalog| catalog.audit.log.is_some();
            while !is_open(&self.cluster.known().catalog) {
                let opens_none =
                    self.cluster.known().catalog.level_held_at.is_some_and(|at| at < dnc_core::audit::LEVEL);
                match archiver.owner().await.map(|id| id.map(|id| u128::from_str_radix(&id, 16))) {
                    Ok(Some(Ok(owner))) => return Some(owner),
                    Ok(None) if opens_none => break,
                    // The archiver logs what is wrong.
                    _ => drop(self.cluster.wait_for(Duration::from_secs(1), is_open).await),
                }
            }
            None
        })
    }

    /// Waits until the log is open, if this router is to open it.
    pub async fn wait_open(&self) {
        // A cluster that awaits a restore opens no log, and must accept opt-outs.
        let is_settled = |catalog: &Catalog| catalog.audit.log.is_some() || catalog.awaits_restore();
        if self.has_archive() && self.cluster.wait_for(OPENS, is_settled).await.is_err() {
            tracing::warn!("the audit log is not open yet: checks are not recorded until it is");
        }
        self.has_waited.store(true, Ordering::Relaxed);
    }

    /// Archives what waits in the journals, until the router stops.
    pub async fn keep_archiving(self) {
        if let Some(archiver) = &self.archiver {
            self.stop.run_until_cancelled(archiver.run()).await;
        }
    }

    /// The archiver, if this router has the archive.
    pub fn archiver(&self) -> Result<&Arc<Archiver>, Error> {
        self.archiver.as_ref().ok_or(Error::NoArchive)
    }

    /// The folder of the archive that somebody asks for.
    fn folder(&self, reader: Reader, cluster: bool) -> Result<String, Error> {
        match cluster {
            true if reader.may_see_cluster => Ok(CLUSTER.into()),
            true => Err(Error::NotTheirs),
            false => words::folder(&self.cluster.known().catalog, Some(reader.tenant)),
        }
    }

    /// A slot for long-running work.
    pub fn slot(&self, account: Account) -> Result<Permit, Error> {
        let slots = if account == Account::Cluster { &self.admin_slots } else { &self.slots };
        slots.take(account, 1, &self.cluster.known().catalog).map_err(|_| Error::Busy)
    }

    /// Does what takes long, within its limits.
    pub async fn bounded<T, E: From<Error>>(
        &self,
        _slot: impl Send,
        limit: Duration,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        match self.stop.run_until_cancelled(tokio::time::timeout(limit, work)).await {
            Some(done) => done.map_err(|_| Error::TooSlow(limit))?,
            None => Err(Error::Stopping.into()),
        }
    }
}

impl AuditSink for Audit {
    fn is_ready(&self) -> bool {
        !self.has_archive() || self.has_waited.load(Ordering::Relaxed)
    }

    fn note(&self, tenant: Option<TenantId>, by: &Actor, number: Option<PhoneNumber>, outcome: &Outcome) {
        if self.cluster.known().catalog.audit.log.is_some() {
            let (context, outcome) = (&words::by(by).encode(), &outcome.encode());
            let number = number.map_or(0, PhoneNumber::to_u64);
            let record = Record { at_ms: by.at_ms, number, context, outcome, ..Record::default() };
            self.recorder.others(tenant, Kind::Changes, [record].into_iter().collect());
        }
    }

    fn record_checks(&self, record: &CheckRecord<'_>) -> Receipt {
        self.recorder.checks(record)
    }

    fn is_replicated(&self, receipt: Receipt, deadline: Instant) -> BoxFuture<'_, bool> {
        Box::pin(self.recorder.is_replicated(receipt, deadline))
    }
}
