//! Imports list files atomically as a new version of a registry.
//!
//! [`Imports::run`] parses the request ([`request`]) and receives the files ([`receive`]). Then [`load`] runs these
//! steps:
//!
//! - Parse the files into blocks (ranges of 10,000 numbers) or changes ([`read`]), and resolve which area codes they
//!   cover ([`scope`]).
//! - Start a version ([`version`]), and compute how it differs from its parent ([`delta`], [`timeline`]).
//! - Split it into batches ([`plan`], [`edit_plan`]), and write them to the shards' logs ([`stage`]).
//! - Wait until the replicas have it ([`ready`]), and run the safety checks ([`safety`], [`areas`]).
//! - Activate it with one catalog change ([`version`]).
//!
//! Number checks see no change before the last step. If an earlier step fails, the version is discarded, or held for
//! review if it failed a safety check. A file's lines are never logged, and are returned only to the uploader, in a dry
//! run's preview or as the invalid lines that it requested.
//!
//! [`activate`] activates held and older versions, [`prune`] deletes unneeded blocks, and [`history`] records results.

mod activate;
mod additions;
mod areas;
mod delta;
mod edit_plan;
mod error;
mod history;
mod line_type;
mod load;
mod lost;
mod messages;
pub mod options;
mod personal_data;
mod plan;
mod progress;
mod prune;
mod read;
pub mod ready;
mod receive;
mod record;
mod report;
pub mod request;
mod safety;
mod scope;
mod stage;
#[cfg(test)]
mod tests;
mod timeline;
mod truncation;
mod version;

use std::sync::Arc;
use std::time::Duration;

use dnc_clock::{now_ms, today};
use dnc_cluster::{SharedCluster, can_serve};
use dnc_core::base::ids::RegistryId;
use dnc_core::catalog::CatalogRejection;
use dnc_core::number::privacy::masked;
use dnc_core::registry::{Registry, SyncTrigger};
use dnc_diagnostic::reason;
use dnc_files::ListKind;
use dnc_proto::v1;
use futures::future::BoxFuture;
use futures::{FutureExt, Stream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tracing::{info, warn};
use uuid::Uuid;

pub use self::activate::Activation;
pub use self::error::Error;
use self::history::Job;
use self::load::SpooledImport;
pub use self::lost::is_list_lost;
pub use self::messages::objection_to_proto;
pub use self::options::{ImportOptions, MAX_CHUNK_BYTES};
pub use self::progress::Progress;
use self::request::ImportSpec;
pub use self::version::StagingVersion;
use crate::options::Options;
use crate::spool::SpooledList;
use crate::telemetry;

/// How long to wait for a registry that another router may have just created.
const REGISTRY_WAIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs list imports. Clones share the concurrency limit.
#[derive(Clone)]
pub struct Imports {
    cluster: SharedCluster,
    options: Arc<Options>,
    slots: Arc<Semaphore>,
    /// Wakes the pruner after an activation, which may make older versions obsolete.
    prune_signal: Arc<Notify>,
    stop: CancellationToken,
}

/// A permit to run one import.
#[derive(Debug)]
pub struct ImportSlot {
    _permit: OwnedSemaphorePermit,
}

// === impl Imports ===

impl Imports {
    /// Creates the importer. Canceling `stop` aborts the imports in progress.
    pub fn new(cluster: SharedCluster, options: Arc<Options>, stop: CancellationToken) -> Self {
        let slots = Arc::new(Semaphore::new(options.import.max_at_once));
        Self { cluster, options, slots, prune_signal: Arc::default(), stop }
    }

    /// Acquires an import slot, or fails with [`Error::TooManyImports`] if none is free.
    pub fn try_acquire_slot(&self) -> Result<ImportSlot, Error> {
        let permit = Arc::clone(&self.slots).try_acquire_owned();
        permit
            .map(|permit| ImportSlot { _permit: permit })
            .map_err(|_| Error::TooManyImports { max: self.options.import.max_at_once })
    }

    /// After `stop` is canceled, waits until all imports have exited or the deadline passes.
    pub async fn drain(&self, deadline: Instant) {
        let all_slots =
            u32::try_from(self.options.import.max_at_once).expect("max_at_once was validated with the options");
        // If an import does not exit in time, a later import into the same registry discards its version.
        let _ = tokio::time::timeout_at(deadline, self.slots.acquire_many(all_slots)).await;
    }

    /// Deletes unneeded blocks periodically and after each activation on this router, until `stop` is canceled.
    pub async fn run_pruner(self, stop: CancellationToken) {
        prune::run(self.cluster, self.prune_signal, stop).await;
    }

    /// Imports a client's upload (a header, then files) within the configured limits, and records the result in the
    /// registry's history.
    pub async fn run(
        &self,
        slot: ImportSlot,
        parts: impl Stream<Item = Result<v1::ImportRequest, Status>> + Send + Unpin,
        progress: Progress,
    ) -> Result<v1::ImportResult, Error> {
        let started = Instant::now();
        let job = Job { id: Uuid::now_v7().as_u128(), trigger: SyncTrigger::Import, started_ms: now_ms() };
        let mut target = None;
        let received = self.receive(parts, &progress, &mut target).boxed();
        let received = self.run_cancelable(&progress, started + self.timeout(), received).await;
        let outcome = match received {
            Ok((request, registry, files)) => {
                let import = SpooledImport {
                    request,
                    registry,
                    files,
                    progress: &progress,
                    import_id: job.id,
                    started,
                    is_sync: false,
                };
                self.run_spooled(import).await
            }
            Err(error) => Err(error),
        };
        self.log_outcome(&outcome, &progress);
        if let Some(registry) = target {
            history::append(&self.cluster, registry, history::import_record(job, &outcome)).await;
        }
        drop(slot);
        outcome
    }

    /// Imports files that a sync has downloaded. The caller must record the result in the registry's history.
    pub async fn run_downloaded(
        &self,
        slot: ImportSlot,
        header: v1::ImportHeader,
        files: Vec<SpooledList>,
        progress: Progress,
    ) -> Result<v1::ImportResult, Error> {
        let started = Instant::now();
        let outcome = async {
            let request = ImportSpec::from_header(header, today())?;
            let registry = self.importable_registry(&request.registry).await?;
            let request = request.resolve_for(&registry)?;
            if files.is_empty() {
                return Err(Error::Protocol("an import needs at least one file"));
            }
            let import_id = Uuid::now_v7().as_u128();
            self.run_spooled(SpooledImport {
                request,
                registry,
                files,
                progress: &progress,
                import_id,
                started,
                is_sync: true,
            })
            .await
        };
        let outcome = outcome.await;
        self.log_outcome(&outcome, &progress);
        drop(slot);
        outcome
    }

    /// Detects from a file's first rows whether it is a full list or a change list, which must be imported separately.
    /// An unreadable file counts as a full list, and importing it reports the error.
    pub async fn detect_kind(&self, registry: &Registry, file: &SpooledList) -> ListKind {
        let options = ImportSpec::from_header(v1::ImportHeader::default(), today())
            .and_then(|request| request.parser_options(registry));
        let (Ok(options), file) = (options, file.clone()) else { return ListKind::Full };
        let kind = tokio::task::spawn_blocking(move || read::detect_kind(&file.name, &file.file, &options)).await;
        kind.ok().flatten().unwrap_or(ListKind::Full)
    }

    /// Receives an upload. Except in a dry run, sets `target` as soon as the registry is known to accept imports.
    async fn receive(
        &self,
        parts: impl Stream<Item = Result<v1::ImportRequest, Status>> + Send + Unpin,
        progress: &Progress,
        target: &mut Option<RegistryId>,
    ) -> Result<(ImportSpec, Registry, Vec<SpooledList>), Error> {
        let mut receiver = receive::UploadReceiver::new(parts, &self.options);
        let request = ImportSpec::from_header(receiver.header().await?, today())?;
        let registry = self.importable_registry(&request.registry).await?;
        if !request.dry_run {
            *target = Some(registry.id);
        }
        let request = request.resolve_for(&registry)?;
        let files = receiver.files(request.total_bytes, progress).await?;
        Ok((request, registry, files))
    }

    /// Finds a registry that accepts imports: it is versioned, enabled and not retired.
    async fn importable_registry(&self, name: &str) -> Result<Registry, Error> {
        let registry = self.versioned_registry(name).await?;
        if !registry.settings.enabled {
            return Err(Error::Incompatible(
                // Reference: The registry is disabled, so it accepts no imports and covers no area codes; enable it.
                reason!("registry_disabled", registry = registry.name)
                    .message("this registry is disabled; enable it before you import"),
            ));
        }
        Ok(registry)
    }

    /// Finds a registry, rejecting opt-out registries (which have no versions) and retired ones.
    async fn versioned_registry(&self, name: &str) -> Result<Registry, Error> {
        let result =
            self.cluster.wait_for(REGISTRY_WAIT_TIMEOUT, |c| can_serve(c) && c.registry_named(name).is_some()).await;
        let snapshot = result.unwrap_or_else(|_| self.cluster.snapshot());
        if !can_serve(&snapshot.catalog) {
            return Err(Error::NotReady);
        }
        let registry = snapshot.catalog.registry_named(name);
        let registry = registry.cloned().ok_or(Error::UnknownRegistry)?;
        if registry.kind.is_internal() {
            return Err(Error::OptOutRegistry(registry.kind));
        }
        if registry.retired {
            return Err(Error::Rejected(CatalogRejection::Retired));
        }
        Ok(registry)
    }

    /// Runs `work`, but fails early if the client disconnects, the router shuts down or the deadline passes.
    async fn run_cancelable<T>(
        &self,
        progress: &Progress,
        deadline: Instant,
        work: BoxFuture<'_, Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            // Poll for shutdown first, so that even work that would complete immediately does not start.
            biased;
            () = self.stop.cancelled() => Err(Error::ShuttingDown),
            result = work => result,
            () = progress.closed() => Err(Error::ClientDisconnected),
            () = tokio::time::sleep_until(deadline) => Err(Error::TimedOut),
        }
    }

    fn timeout(&self) -> Duration {
        Duration::from_secs(self.options.import.limit_s)
    }

    /// Records an import's outcome in the metrics and the log.
    fn log_outcome(&self, outcome: &Result<v1::ImportResult, Error>, progress: &Progress) {
        match outcome {
            Ok(result) if result.dry_run => telemetry::record_import("dry_run", 0),
            Ok(result) => {
                telemetry::record_import("done", result.processed);
                info!(
                    registry = result.registry,
                    version = result.version,
                    numbers = result.numbers,
                    added = result.added,
                    dropped = result.dropped,
                    forced = result.forced,
                    duration_ms = result.duration_ms,
                    "list imported"
                );
            }
            Err(error) => {
                telemetry::record_import(error.metric_label(), progress.numbers());
                // The message includes file names, which can contain phone numbers.
                let error = masked(&error.to_string(), self.cluster.snapshot().catalog.log_key()).into_owned();
                warn!(error, "import failed");
            }
        }
    }
}
