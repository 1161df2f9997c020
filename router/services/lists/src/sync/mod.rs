//! Syncs: download a registry's lists from its source and import them, on a schedule or on request. Only one router
//! syncs a registry at a time.
//!
//! [`Syncs::tick`] finds due registries ([`due`]), takes a lease on each ([`lease`]) and runs the sync ([`run`]). A
//! sync lists the source's files ([`source`]), groups them ([`series`]), downloads the needed ones ([`select`],
//! [`download`], [`retry`]) and imports them. The result goes into the registry's history. The active list is never
//! modified in place: an import replaces it atomically or not at all.
//!
//! [`lookup`] queries a list's provider for one number, and [`mod@ages`] reports the age of lists. Logs and messages
//! never contain keys or phone numbers.

mod ages;
mod cache;
mod download;
mod due;
mod error;
pub(crate) mod ftc;
mod lease;
mod lookup;
mod progress;
mod retry;
mod run;
mod select;
mod series;
mod source;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use dnc_clock as clock;
use dnc_cluster::{SharedCluster, actor};
use dnc_core::base::ids::RegistryId;
use dnc_core::catalog::Change;
use dnc_core::registry::{Registry, RegistryKind, SyncOutcome, SyncRecord, SyncTrigger};
use dnc_keyring::secrets::Secrets;
use dnc_remote::RateLimit;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};
use uuid::Uuid;

pub use self::ages::{NOTICE_DAYS, list_ages, monitor_ages};
use self::cache::FileInfoCache;
use self::due::DueAction;
pub use self::error::Error;
use self::lease::HeldLease;
use self::progress::ProgressHandle;
pub use self::progress::{SyncPhase, SyncProgress};
use self::run::{SyncResult, SyncRun};
use crate::import::Imports;
use crate::options::Options;
use crate::telemetry;

/// How often to look for due syncs. Up to 50% of jitter is added so that routers do not poll in lockstep.
const TICK_INTERVAL: Duration = Duration::from_secs(5);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How many times to try recording a sync's result in the catalog.
const MAX_RECORD_ATTEMPTS: usize = 5;
/// How long to wait for a registry that another router may have just created.
const REGISTRY_WAIT_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest that a request waits for a sync to finish.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// Starts and tracks syncs. Clones share their state.
#[derive(Clone)]
pub struct Syncs {
    cluster: SharedCluster,
    imports: Imports,
    options: Arc<Options>,
    secrets: Secrets,
    /// This router's listen address, for display only.
    router_address: Arc<str>,
    clock: fn() -> u64,
    shared: Arc<SharedState>,
    slots: Arc<Semaphore>,
    stop: CancellationToken,
}

#[derive(Default)]
struct SharedState {
    running: Mutex<HashMap<RegistryId, (u128, ProgressHandle)>>,
    rate_limits: Mutex<HashMap<RegistryId, RateLimit>>,
    file_cache: FileInfoCache,
}

/// Identifies a sync that was just started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncHandle {
    pub registry: RegistryId,
    pub name: String,
    pub sync_id: u128,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncStatus {
    pub sync_id: u128,
    /// The address of the router that runs the sync.
    pub router: String,
    /// The start time, in Unix milliseconds.
    pub started_ms: u64,
    /// `None` if the sync runs on another router.
    pub progress: Option<SyncProgress>,
}

/// Holds a sync's concurrency slot, and removes the sync from `running` however its task exits.
struct RunningGuard {
    shared: Arc<SharedState>,
    registry: RegistryId,
    _permit: OwnedSemaphorePermit,
}

impl Drop for RunningGuard {
    fn drop(&mut self) {
        self.shared.running.lock().remove(&self.registry);
    }
}

// === impl Syncs ===

impl Syncs {
    /// Creates the service. Canceling `stop` aborts the syncs in progress.
    pub fn new(
        cluster: SharedCluster,
        imports: Imports,
        options: Arc<Options>,
        secrets: Secrets,
        stop: CancellationToken,
    ) -> Self {
        let slots = Arc::new(Semaphore::new(options.sync.max_at_once));
        let (router_address, clock, shared) = (Arc::from("unnamed"), clock::now_ms as fn() -> u64, Arc::default());
        Self { cluster, imports, options, secrets, router_address, clock, shared, slots, stop }
    }

    /// Replaces the secrets that decrypt providers' API keys.
    #[cfg(test)]
    fn with_secrets(self, secrets: Secrets) -> Self {
        Self { secrets, ..self }
    }

    /// Sets the address that identifies this router in its leases on syncs.
    pub fn with_address(self, router_address: &str) -> Self {
        Self { router_address: router_address.into(), ..self }
    }

    /// Calls [`Self::tick`] periodically until shutdown.
    pub async fn run_scheduler(self) {
        loop {
            self.tick((self.clock)()).await;
            let delay = TICK_INTERVAL.mul_f64(1.0 + rand::random::<f64>() / 2.0);
            tokio::select! {
                () = sleep(delay) => {}
                () = self.stop.cancelled() => return,
            }
        }
    }

    /// Starts the syncs that are due at `now_ms`, schedules future ones and records abandoned ones.
    pub async fn tick(&self, now_ms: u64) {
        let snapshot = self.cluster.snapshot();
        for action in due::due_actions(&snapshot.catalog, now_ms) {
            let change = match action {
                DueAction::Schedule(registry, next_ms) => Change::ScheduleSync { registry, next_ms },
                DueAction::RecordAbandoned(registry, record) => Change::EndSync { registry, record, next_ms: None },
                DueAction::Sync(id) => {
                    if let Some(registry) =
                        snapshot.catalog.registries.get(&id).filter(|_| self.options.sync.by_schedule)
                    {
                        match self.spawn_sync(registry, SyncTrigger::Schedule).await {
                            Ok(_) | Err(Error::AlreadySyncing(_)) => {}
                            Err(error) => debug!(registry = registry.name, %error, "failed to start scheduled sync"),
                        }
                    }
                    continue;
                }
            };
            // After a failure, the next tick of any router retries the change.
            if let Err(error) = self.cluster.propose(&change, PROPOSE_TIMEOUT).await {
                debug!(%error, "failed to propose scheduled sync change");
            }
        }
    }

    /// Starts a sync of a registry, identified by ID or name.
    pub async fn start(&self, registry: &str) -> Result<SyncHandle, Error> {
        let registry = self.find_registry(registry).await?;
        self.spawn_sync(&registry, SyncTrigger::Request).await
    }

    /// Starts a sync of every registry of type `kind` that has a source, optionally only in one jurisdiction.
    pub async fn start_all(
        &self,
        kind: RegistryKind,
        jurisdiction: Option<&str>,
    ) -> Result<Vec<(String, Result<SyncHandle, Error>)>, Error> {
        let snapshot = self.cluster.snapshot();
        let registries = snapshot.catalog.registries.values();
        let matching = registries.filter(|r| {
            let in_jurisdiction = jurisdiction.is_none_or(|wanted| same_jurisdiction(&r.settings.jurisdiction, wanted));
            r.kind == kind && in_jurisdiction && r.is_in_use() && r.settings.fetch.is_some()
        });
        let mut started = Vec::new();
        for registry in matching {
            started.push((registry.name.clone(), self.spawn_sync(registry, SyncTrigger::Request).await));
        }
        if started.is_empty() {
            let region = jurisdiction.map_or_else(String::new, |region| format!(" for {region}"));
            return Err(Error::NoMatchingRegistry(format!("{kind} registry{region}")));
        }
        Ok(started)
    }

    /// Returns the registry's sync in progress on any router.
    pub fn running(&self, registry: &Registry) -> Option<SyncStatus> {
        let lease = registry.sync.lease_at((self.clock)())?;
        let local = self.shared.running.lock().get(&registry.id).cloned();
        let progress = local.filter(|(sync_id, _)| *sync_id == lease.sync).map(|(_, handle)| handle.get());
        Some(SyncStatus { sync_id: lease.sync, router: lease.router.clone(), started_ms: lease.started_ms, progress })
    }

    /// Waits for a sync's history record. Returns `None` after `timeout`, which is capped at 10 seconds.
    pub async fn wait(&self, handle: &SyncHandle, timeout: Duration) -> Option<SyncRecord> {
        let record = |catalog: &dnc_core::catalog::Catalog| {
            let history = &catalog.registries.get(&handle.registry)?.sync.history;
            history.iter().find(|record| record.sync == handle.sync_id).cloned()
        };
        let snapshot = self.cluster.wait_for(timeout.min(MAX_WAIT), |catalog| record(catalog).is_some()).await;
        record(&snapshot.ok()?.catalog)
    }

    /// After `stop` is canceled, waits until all syncs have exited or the deadline passes.
    pub async fn drain(&self, deadline: Instant) {
        let all_slots =
            u32::try_from(self.options.sync.max_at_once).expect("max_at_once was validated with the options");
        // If a sync does not exit in time, another router takes over when its lease expires.
        let _ = tokio::time::timeout_at(deadline, self.slots.acquire_many(all_slots)).await;
    }

    /// Finds a registry by name, or else by numeric ID.
    pub async fn find_registry(&self, name_or_id: &str) -> Result<Registry, Error> {
        let find = |catalog: &dnc_core::catalog::Catalog| crate::registries::find(catalog, name_or_id).cloned();
        let snapshot = self.cluster.wait_for(REGISTRY_WAIT_TIMEOUT, |catalog| find(catalog).is_some()).await;
        snapshot.ok().and_then(|snapshot| find(&snapshot.catalog)).ok_or(Error::UnknownRegistry)
    }

    /// Leases a registry and spawns its sync.
    async fn spawn_sync(&self, registry: &Registry, trigger: SyncTrigger) -> Result<SyncHandle, Error> {
        let name = || registry.name.clone();
        if registry.kind.is_internal() {
            return Err(Error::OptOutRegistry(name()));
        }
        if !registry.is_in_use() {
            return Err(Error::Inactive(name()));
        }
        if registry.settings.fetch.is_none() {
            return Err(Error::NoSource(name()));
        }
        if self.stop.is_cancelled() {
            return Err(Error::ShuttingDown);
        }
        let max = self.options.sync.max_at_once;
        let permit = Arc::clone(&self.slots).try_acquire_owned().map_err(|_| Error::TooManySyncs { max })?;
        let sync_id = Uuid::now_v7().as_u128();
        let cluster = self.cluster.clone();
        let lease =
            HeldLease::acquire(cluster, registry.id, sync_id, self.router_address.to_string(), self.clock).await?;
        let progress = ProgressHandle::default();
        self.shared.running.lock().insert(registry.id, (sync_id, progress.clone()));
        let guard = RunningGuard { shared: Arc::clone(&self.shared), registry: registry.id, _permit: permit };
        info!(registry = registry.name, trigger = trigger.as_str(), "sync started");
        let (syncs, registry) = (self.clone(), registry.clone());
        let handle = SyncHandle { registry: registry.id, name: registry.name.clone(), sync_id };
        tokio::spawn(actor::inherit(async move {
            let started_ms = lease.started_ms();
            let result = syncs.run_sync(&registry, lease, &progress).await;
            syncs.record_result(&registry, sync_id, trigger, started_ms, result).await;
            drop(guard);
        }));
        Ok(handle)
    }

    /// Runs a sync until it finishes, loses its lease or times out, or the router shuts down.
    async fn run_sync(&self, registry: &Registry, mut lease: HeldLease, progress: &ProgressHandle) -> SyncResult {
        let Some(fetch) = &registry.settings.fetch else {
            return SyncResult::failed("the registry has no source URL");
        };
        let key = match fetch.key.as_ref().map(|key| self.secrets.open(registry.id, key)).transpose() {
            Ok(key) => key,
            Err(reason) => return SyncResult::failed(reason.to_string()),
        };
        let stop = self.stop.child_token();
        let rate_limit = self.rate_limit(registry);
        let sync_run = SyncRun {
            cluster: &self.cluster,
            imports: &self.imports,
            options: &self.options.sync,
            spool_dir: &self.options.spool_dir,
            max_bytes: self.options.import.max_bytes,
            max_files: self.options.import.max_files,
            rate_limit: &rate_limit,
            file_cache: &self.shared.file_cache,
            progress,
            stop: &stop,
            started_ms: lease.started_ms(),
        };
        let running = sync_run.run(registry, &fetch.url, key.as_deref());
        tokio::pin!(running);
        let reason = tokio::select! {
            result = &mut running => {
                let reason = "this router is shutting down";
                return if self.stop.is_cancelled() { result.with_abort_reason(reason, registry) } else { result };
            }
            reason = lease.keep_alive() => reason,
            () = sleep(Duration::from_secs(self.options.sync.limit_s)) => "the sync timed out".into(),
        };
        stop.cancel();
        running.await.with_abort_reason(&reason, registry)
    }

    /// Records a sync's result and when the next one is due.
    async fn record_result(
        &self,
        registry: &Registry,
        sync_id: u128,
        trigger: SyncTrigger,
        started_ms: u64,
        result: SyncResult,
    ) {
        let now_ms = (self.clock)();
        telemetry::record_sync(result.outcome.as_str());
        match result.outcome {
            SyncOutcome::Failed | SyncOutcome::Held => {
                warn!(registry = registry.name, outcome = result.outcome.as_str(), why = result.message, "sync ended");
            }
            SyncOutcome::Done | SyncOutcome::Skipped => {
                info!(registry = registry.name, outcome = result.outcome.as_str(), "sync ended");
            }
        }
        let snapshot = self.cluster.snapshot();
        let current = snapshot.catalog.registries.get(&registry.id).unwrap_or(registry);
        let retry_ms = self.options.sync.retry_s * 1_000;
        let stopping = self.stop.is_cancelled();
        // A sync that is interrupted by shutdown stays due, so another router takes it over immediately.
        let next_ms = match trigger {
            SyncTrigger::Schedule if !stopping || result.outcome != SyncOutcome::Failed => {
                due::next_after_sync(current, result.outcome, retry_ms, now_ms)
            }
            _ => None,
        };
        let record = result.into_record(sync_id, trigger, started_ms, now_ms);
        let change = Change::EndSync { registry: registry.id, record, next_ms };
        for _ in 0..if stopping { 1 } else { MAX_RECORD_ATTEMPTS } {
            match self.cluster.propose(&change, PROPOSE_TIMEOUT).await {
                Ok(_) => return,
                Err(error) => debug!(%error, "failed to record sync result"),
            }
        }
        // The lease will expire, and the router that notices records the sync as abandoned.
        warn!(registry = registry.name, "sync result was not recorded");
    }

    /// Returns the rate limiter that all of this router's requests to a registry's source share.
    fn rate_limit(&self, registry: &Registry) -> RateLimit {
        let per_second = registry.settings.rate_limit.max(1);
        let mut rate_limits = self.shared.rate_limits.lock();
        let limit = rate_limits.entry(registry.id).or_insert_with(|| RateLimit::new(per_second));
        if limit.per_second() != per_second {
            *limit = RateLimit::new(per_second);
        }
        limit.clone()
    }
}

/// Compares jurisdictions, ignoring case and a `US-` prefix: `TX`, `tx` and `US-TX` are equal.
fn same_jurisdiction(actual: &str, wanted: &str) -> bool {
    let normalize = |text: &str| text.trim().to_ascii_uppercase().trim_start_matches("US-").to_owned();
    normalize(actual) == normalize(wanted)
}

// === impl SyncResult ===

impl SyncResult {
    /// If the sync failed, replaces its message with the reason that it was aborted.
    fn with_abort_reason(self, reason: &str, registry: &Registry) -> Self {
        let state = match self.version {
            Some(version) => format!("version {version} was activated before that"),
            None => due::state_after_abort(registry).to_owned(),
        };
        match self.outcome {
            SyncOutcome::Failed => Self { message: format!("{reason}; {state}"), ..self },
            _ => self,
        }
    }

    fn into_record(self, sync_id: u128, trigger: SyncTrigger, started_ms: u64, completed_ms: u64) -> SyncRecord {
        let SyncResult { outcome, version, added, removed, unchanged, message } = self;
        SyncRecord {
            sync: sync_id,
            trigger,
            started_ms,
            completed_ms,
            outcome,
            version,
            added,
            removed,
            unchanged,
            message,
        }
    }
}
