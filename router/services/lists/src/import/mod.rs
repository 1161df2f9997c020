//! Imports: list files become a new version of a registry, whole or not at all.
//!
//! [`Imports::run`] reads like a table of contents: parse what is asked for ([`request`]), receive the files
//! ([`receive`]), and load them ([`load`]): read them into blocks or changes ([`read`]), settle what they cover ([`scope`]),
//! begin a version ([`version`]), see how it is made of the one before ([`delta`], [`timeline`]), cut it into pieces ([`plan`],
//! [`amend`]) and write them to the shards' logs ([`stage`]), wait until the replicas have it ([`ready`]), judge whether it may
//! replace what is there ([`judge`], [`areas`]), and make it active in one step ([`version`]). Until that step nothing changes
//! for anybody: on any failure the version is given up, or held if something speaks against it. What a line holds is never logged, and shown to nobody but the caller of a dry run.
//!
//! [`activate`] makes held and older versions active, [`prune`] deletes what no version needs, [`record`] keeps the
//! history.

mod activate;
mod additions;
mod amend;
mod areas;
mod delta;
mod error;
mod judge;
mod line_type;
mod load;
pub mod options;
mod plan;
mod progress;
mod prune;
mod read;
pub mod ready;
mod receive;
mod record;
mod report;
pub mod request;
mod scope;
mod show;
mod stage;
#[cfg(test)]
mod tests;
mod timeline;
mod truncation;
mod version;

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use dnc_clock::{now_ms, today};
use dnc_cluster::{SharedCluster, can_answer};
use dnc_core::catalog::Refusal;
use dnc_core::ids::RegistryId;
use dnc_core::privacy::{log_key, masked};
use dnc_core::registry::{Registry, Trigger};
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

pub use self::activate::Activated;
pub use self::error::Error;
use self::load::Load;
pub use self::options::{ImportOptions, MAX_CHUNK_BYTES};
pub use self::progress::Progress;
use self::record::Job;
use self::request::LoadRequest;
pub use self::show::objection as shown_objection;
use crate::options::Options;
use crate::spool::Received;
use crate::telemetry;

/// How long to wait for a registry that another router may have made a moment ago.
const REGISTRY_WAIT: Duration = Duration::from_secs(1);

/// Loads lists. Clones share the limit on how many are loaded at a time.
#[derive(Clone)]
pub struct Imports {
    cluster: SharedCluster,
    options: Arc<Options>,
    slots: Arc<Semaphore>,
    /// Told when a version became active: older ones may not be needed any more.
    pruning: Arc<Notify>,
    stop: CancellationToken,
}

/// The right to run one import.
#[derive(Debug)]
pub struct Slot {
    _permit: OwnedSemaphorePermit,
}

// === impl Imports ===

impl Imports {
    /// Imports into this cluster, until `stop`: then they give up.
    pub fn new(cluster: SharedCluster, options: Arc<Options>, stop: CancellationToken) -> Self {
        let slots = Arc::new(Semaphore::new(options.import.max_at_once));
        Self { cluster, options, slots, pruning: Arc::default(), stop }
    }

    /// Takes a place, if one is free.
    pub fn slot(&self) -> Result<Slot, Error> {
        let permit = Arc::clone(&self.slots).try_acquire_owned();
        permit
            .map(|permit| Slot { _permit: permit })
            .map_err(|_| Error::TooMany { max: self.options.import.max_at_once })
    }

    /// Waits, once they have been stopped, until all imports have given up, or the deadline.
    pub async fn finish(&self, deadline: Instant) {
        let all = u32::try_from(self.options.import.max_at_once).expect("checked with the options");
        // Those that do not end in time are given up by whoever loads into their registry later.
        let _ = tokio::time::timeout_at(deadline, self.slots.acquire_many(all)).await;
    }

    /// Deletes what no version needs any more, whenever one became active here and now and then, until `stop`.
    pub async fn keep_pruning(self, stop: CancellationToken) {
        prune::keep_pruning(self.cluster, self.pruning, stop).await;
    }

    /// Loads what a caller sends: a header, then files. Ends within the limits that the options set, and keeps what
    /// came of it in the registry's history.
    pub async fn run(
        &self,
        slot: Slot,
        parts: impl Stream<Item = Result<v1::ImportRequest, Status>> + Send + Unpin,
        progress: Progress,
    ) -> Result<v1::ImportResult, Error> {
        let started = Instant::now();
        let job = Job { load: Uuid::now_v7().as_u128(), trigger: Trigger::Import, started_ms: now_ms() };
        let mut target = None;
        let received = self.receive(parts, &progress, &mut target).boxed();
        let received = self.unless_stopped(&progress, started + self.limit(), received).await;
        let outcome = match received {
            Ok((asked, registry, files)) => {
                let load =
                    Load { asked, registry, files, progress: &progress, load: job.load, started, is_sync: false };
                self.load(load).await
            }
            Err(why) => Err(why),
        };
        self.tell(&outcome, &progress);
        if let Some(registry) = target {
            record::keep(&self.cluster, registry, record::of_load(job, &outcome)).await;
        }
        drop(slot);
        outcome
    }

    /// Loads files that are here already. It is for the caller to keep what came of it in the registry's history.
    pub async fn run_files(
        &self,
        slot: Slot,
        header: v1::ImportHeader,
        files: Vec<Received>,
        progress: Progress,
    ) -> Result<v1::ImportResult, Error> {
        let started = Instant::now();
        let outcome = async {
            let asked = LoadRequest::of(header, today())?;
            let registry = self.loadable(&asked.registry).await?;
            let asked = asked.within(&registry)?;
            if files.is_empty() {
                return Err(Error::Protocol("an import needs at least one file"));
            }
            let load = Uuid::now_v7().as_u128();
            self.load(Load { asked, registry, files, progress: &progress, load, started, is_sync: true }).await
        };
        let outcome = outcome.await;
        self.tell(&outcome, &progress);
        drop(slot);
        outcome
    }

    /// What a file is by its beginning: full lists and changes are not loaded together. A file that cannot be read is taken for a
    /// full list: whoever loads it says what is wrong.
    pub async fn kind_of(&self, registry: &Registry, name: &str, file: &File) -> ListKind {
        let options =
            LoadRequest::of(v1::ImportHeader::default(), today()).and_then(|asked| asked.options_for(registry));
        let (Ok(options), Ok(file)) = (options, file.try_clone()) else { return ListKind::Full };
        let name = name.to_owned();
        let kind = tokio::task::spawn_blocking(move || read::kind(&name, file, &options)).await;
        kind.ok().flatten().unwrap_or(ListKind::Full)
    }

    /// Takes in what a caller sends. `target` is told which registry it is for as soon as that is known, unless
    /// nothing will be loaded into it.
    async fn receive(
        &self,
        parts: impl Stream<Item = Result<v1::ImportRequest, Status>> + Send + Unpin,
        progress: &Progress,
        target: &mut Option<RegistryId>,
    ) -> Result<(LoadRequest, Registry, Vec<Received>), Error> {
        let mut receiver = receive::Receiver::new(parts, &self.options);
        let asked = LoadRequest::of(receiver.header().await?, today())?;
        let registry = self.loadable(&asked.registry).await?;
        if !asked.dry_run {
            *target = Some(registry.id);
        }
        let asked = asked.within(&registry)?;
        let files = receiver.files(asked.total_bytes, progress).await?;
        Ok((asked, registry, files))
    }

    /// A registry into which lists can be loaded.
    async fn loadable(&self, name: &str) -> Result<Registry, Error> {
        let registry = self.registry(name).await?;
        if !registry.settings.enabled {
            return Err(Error::DoesNotFit(
                reason!("registry_disabled", registry = registry.name)
                    .message("this registry is disabled; enable it before you import"),
            ));
        }
        Ok(registry)
    }

    /// A registry that has versions.
    async fn registry(&self, name: &str) -> Result<Registry, Error> {
        let found = self.cluster.wait_for(REGISTRY_WAIT, |c| can_answer(c) && c.registry_named(name).is_some()).await;
        let known = found.unwrap_or_else(|_| self.cluster.known());
        if !can_answer(&known.catalog) {
            return Err(Error::NotReady);
        }
        let registry = known.catalog.registry_named(name);
        let registry = registry.cloned().ok_or(Error::UnknownRegistry)?;
        if registry.kind.is_live() {
            return Err(Error::LiveRegistry(registry.kind));
        }
        if registry.retired {
            return Err(Error::Refused(Refusal::Retired));
        }
        Ok(registry)
    }

    /// Ends early when the caller has left, the router stops or the time is up.
    async fn unless_stopped<T>(
        &self,
        progress: &Progress,
        deadline: Instant,
        work: BoxFuture<'_, Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            // To stop goes first: work that is done at once must not begin when the router ends.
            biased;
            () = self.stop.cancelled() => Err(Error::Stopping),
            done = work => done,
            () = progress.gone() => Err(Error::CallerLeft),
            () = tokio::time::sleep_until(deadline) => Err(Error::TooSlow),
        }
    }

    fn limit(&self) -> Duration {
        Duration::from_secs(self.options.import.limit_s)
    }

    /// Counts and logs what came of a load.
    fn tell(&self, outcome: &Result<v1::ImportResult, Error>, progress: &Progress) {
        match outcome {
            Ok(result) if result.dry_run => telemetry::import("dry_run", 0),
            Ok(result) => {
                telemetry::import("done", result.processed);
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
            Err(why) => {
                telemetry::import(why.word(), progress.numbers());
                // It names files, and people name files after numbers.
                let error = masked(&why.to_string(), log_key(&self.cluster.known().catalog)).into_owned();
                warn!(error, "import failed");
            }
        }
    }
}
