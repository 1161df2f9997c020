//! One sync: what is there, is it new, fetch it, load it. Whatever fails, the list before stays as it is.

use std::io::{Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::ids::VersionId;
use dnc_core::registry::{Outcome, Registry, RegistryKind};
use dnc_files::declared_by;
use dnc_proto::v1;
use dnc_remote::{Location, RateLimit, SourceError, SyncOptions};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::choose::{Loaded, choose};
use super::now::{Phase, ProgressHandle};
use super::pick::{Origin, Picked, held};
use super::retry;
use super::seen::FetchedFiles;
use super::source::Source;
use crate::import::{self, Imports, Progress};
use crate::spool::Received;

/// Events of an import that wait to be looked at.
const EVENTS: usize = 16;
/// Pause before another look whether an import may be run.
const SLOT_PAUSE: Duration = Duration::from_secs(1);
/// Longest message in the history, characters.
const MAX_MESSAGE: usize = 500;

/// What one sync needs.
pub struct SyncRun<'a> {
    /// The cluster below.
    pub cluster: &'a SharedCluster,
    /// What loads.
    pub imports: &'a Imports,
    /// Limits.
    pub options: &'a SyncOptions,
    /// Where files are kept while they are here.
    pub spool_dir: &'a Path,
    /// Most bytes of all files of one load together.
    pub max_bytes: u64,
    /// Most files of one load.
    pub max_files: usize,
    /// How often the registry's source may be asked.
    pub limit: &'a RateLimit,
    /// What this router fetched before.
    pub seen: &'a FetchedFiles,
    /// How far it is.
    pub now: &'a ProgressHandle,
    /// Ends it before the activation.
    pub stop: &'a CancellationToken,
    /// When it began, milliseconds since 1970.
    pub began_ms: u64,
}

/// What came of a sync.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncResult {
    /// How it ended.
    pub outcome: Outcome,
    /// The version that it made active, or that waits.
    pub version: Option<VersionId>,
    /// Numbers that came in.
    pub added: u64,
    /// Numbers that went.
    pub removed: u64,
    /// Numbers that were in both.
    pub unchanged: u64,
    /// What went wrong, or why there was nothing to do.
    pub message: String,
}

/// Why nothing came of it.
#[derive(Debug, thiserror::Error)]
pub enum Stopped {
    /// The source did not give what it should.
    #[error("{0}")]
    Source(#[from] SourceError),
    /// It was stopped from outside.
    #[error("stopped")]
    Outside,
    /// The files could not be loaded.
    #[error("importing {files}: {why}")]
    Load {
        /// Which.
        files: String,
        /// Why not.
        #[source]
        why: import::Error,
    },
}

// === impl SyncRun ===

impl SyncRun<'_> {
    /// Syncs a registry with its source, which `key` opens. Never fails: what went wrong is in what came of it.
    pub async fn run(&self, registry: &Registry, url: &str, key: Option<&str>) -> SyncResult {
        let place = Location::parse(url).map_or_else(|_| "the source".to_owned(), |place| place.to_string());
        let mut done = SyncResult::nothing();
        if let Err(why) = self.all(registry, url, key, &mut done).await {
            done.outcome = match &why {
                Stopped::Load { why: import::Error::Held { .. }, .. } => Outcome::Held,
                // It is active; that not everybody could be told is in the message.
                Stopped::Load { why: import::Error::NotTold { .. }, .. } => Outcome::Done,
                _ => Outcome::Failed,
            };
            done.message = format!("{place}: {why}");
        }
        done.message = done.message.chars().take(MAX_MESSAGE).collect();
        done
    }

    async fn all(
        &self,
        registry: &Registry,
        url: &str,
        key: Option<&str>,
        done: &mut SyncResult,
    ) -> Result<(), Stopped> {
        let today = dnc_clock::today();
        let source = Source::open(url, key, today, self.options, self.limit)?;
        self.now.phase(Phase::Listing, 0);
        let offers = self.again(|| source.list(self.began_ms).boxed()).await?;
        let offered = offers.len();
        let choice = choose(offers, &Loaded::of(registry));
        let from = Origin { source: &source, url, registry };
        let areas = self.pick(&from, choice.areas).await?;
        // What stands beside each other is one list in several files.
        let others = Picked::together(self.pick(&from, choice.others).await?);
        let files = others.len() + areas.iter().map(Picked::len).sum::<usize>();
        if files > self.max_files {
            let max = self.max_files;
            return Err(SourceError::never(format!("too many files to load: {files} (limit: {max})")).into());
        }
        // Changes come after what they change; and files that say their areas apart from those that do not.
        let (others_followed, mut full, mut changes) = (!others.changes.is_empty(), Vec::new(), Vec::new());
        for picked in areas {
            full.push((picked.full, !picked.changes.is_empty()));
            changes.push((picked.changes, false));
        }
        let mut known = None;
        for sets in [full, vec![(others.full, others_followed)], changes, vec![(others.changes, false)]] {
            // What is active may be of this sync by now.
            let catalog = self.cluster.known();
            let registry = catalog.catalog.registries.get(&registry.id).unwrap_or(registry);
            let loaded = Loaded::of(registry);
            let mut missing = Vec::new();
            for (files, followed) in sets.into_iter().filter(|(files, _)| !files.is_empty()) {
                match held(&files, followed, &loaded) {
                    Some(version) => known = Some(version),
                    None => missing.extend(files),
                }
            }
            if !missing.is_empty() {
                let files = self.fetched(&from, missing).await?;
                self.load(registry, files, done).await?;
            }
        }
        if done.outcome == Outcome::Skipped {
            done.message = match known {
                Some(version) if registry.active == Some(version) => format!("version {version} is up to date"),
                Some(version) => {
                    format!("the source's files were already loaded as version {version}, which is not active")
                }
                None if offered == 0 => "the source has no list yet".into(),
                None => "the source's files are older than the active version".into(),
            };
        }
        Ok(())
    }

    /// Loads files together, as one version.
    async fn load(&self, registry: &Registry, files: Vec<Received>, done: &mut SyncResult) -> Result<(), Stopped> {
        let named: Vec<String> = files.iter().map(|file| file.name.clone()).collect();
        let named = match &named[..] {
            [first, rest @ ..] if !rest.is_empty() => format!("{first} and {} more", rest.len()),
            names => names.join(", "),
        };
        let failed = |why| Stopped::Load { files: named.clone(), why };
        let reading = &registry.settings.reading;
        let declared = |file: &Received| declared_by(reading.names.as_ref(), &file.name);
        let dates = files.iter().filter(|file| declared(file).list_date.is_none());
        let list_date = dates.filter_map(|file| file.list_date).min().map_or_else(String::new, |date| date.to_string());
        // Files that do not say for what they speak, speak for what is set for them, or else for what the operator said before.
        let silent = reading.covers.is_none() && files.iter().any(|file| declared(file).areas.is_empty());
        let (everywhere, covers) = if silent { Loaded::of(registry).covers() } else { (false, Vec::new()) };
        let said = everywhere || !covers.is_empty();
        let header = v1::ImportHeader {
            registry: registry.name.clone(),
            list_date,
            covers,
            covers_everywhere: everywhere,
            add: registry.settings.sync_adds,
            ..v1::ImportHeader::default()
        };
        // Kept for a second try: whether a file says by its tags what it covers shows only when it is read.
        let mut again = Vec::new();
        let mut first = Vec::new();
        for file in files {
            again.push(file.try_clone().map_err(|why| failed(why.into()))?);
            first.push(file);
        }
        let loaded = match self.import(header.clone(), first).await? {
            Err(import::Error::Coverage(_)) if said && must_declare(registry.kind) => {
                let silent = v1::ImportHeader { covers: Vec::new(), covers_everywhere: false, ..header };
                for file in &mut again {
                    file.file.seek(SeekFrom::Start(0)).map_err(|why| failed(why.into()))?;
                }
                self.import(silent, again).await?
            }
            other => other,
        };
        match loaded {
            Ok(result) => {
                info!(registry = registry.name, version = result.version, "list fetched and loaded");
                done.outcome = Outcome::Done;
                done.version = Some(VersionId(result.version));
                done.added += result.added;
                done.removed += result.dropped;
                done.unchanged = result.unchanged;
                if !done.message.is_empty() {
                    done.message.push_str(", ");
                }
                done.message.push_str(&named);
                Ok(())
            }
            Err(why) => {
                done.version = match &why {
                    import::Error::NotTold { version, .. } => Some(*version),
                    _ => done.version,
                };
                Err(failed(why))
            }
        }
    }

    /// Runs one import to its end: whoever stops it before the activation waits until it has cleaned up.
    async fn import(
        &self,
        header: v1::ImportHeader,
        files: Vec<Received>,
    ) -> Result<Result<v1::ImportResult, import::Error>, Stopped> {
        let slot = loop {
            match self.imports.slot() {
                Ok(slot) => break slot,
                Err(_) => self.unless_stopped(sleep(SLOT_PAUSE)).await?,
            }
        };
        if self.stop.is_cancelled() {
            return Err(Stopped::Outside);
        }
        let (sender, events) = mpsc::channel(EVENTS);
        let mut events = Some(events);
        let mut run = self.imports.run_files(slot, header, files, Progress::new(sender)).boxed();
        loop {
            tokio::select! {
                outcome = &mut run => return Ok(outcome),
                // Nobody listens any more: before its last step an import ends by that, and gives its version up.
                () = self.stop.cancelled(), if events.is_some() => events = None,
                event = next(&mut events) => match event {
                    Some(Ok(v1::ImportEvent { event: Some(v1::import_event::Event::Progress(progress)) })) => {
                        self.now.import(&progress);
                    }
                    Some(_) => {}
                    None => events = None,
                },
            }
        }
    }

    /// Tries until it goes well, or no more.
    pub(super) async fn again<'b, T>(
        &self,
        mut attempt: impl FnMut() -> BoxFuture<'b, Result<T, SourceError>>,
    ) -> Result<T, Stopped> {
        let mut backoff = retry::policy(self.options).backoff();
        let mut number = 0;
        loop {
            let why = match self.unless_stopped(attempt()).await? {
                Ok(done) => return Ok(done),
                Err(why) => why,
            };
            let Some(pause) = retry::delay(self.options, number, &why, backoff.next_delay()) else {
                let tried = number + 1;
                return Err(Stopped::Source(if tried == 1 {
                    why
                } else {
                    why.while_doing(&format!("after {tried} attempts"))
                }));
            };
            info!(attempt = number, ?pause, error = %why, "retrying source");
            self.unless_stopped(sleep(pause)).await?;
            number += 1;
        }
    }

    async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Result<T, Stopped> {
        tokio::select! {
            done = work => Ok(done),
            () = self.stop.cancelled() => Err(Stopped::Outside),
        }
    }
}

/// Whether lists must say for what they speak.
fn must_declare(kind: RegistryKind) -> bool {
    matches!(kind, RegistryKind::Federal | RegistryKind::State)
}

/// The next event, if anybody listens.
async fn next<T>(events: &mut Option<mpsc::Receiver<T>>) -> Option<T> {
    match events {
        Some(events) => events.recv().await,
        None => std::future::pending().await,
    }
}

// === impl SyncResult ===

impl SyncResult {
    fn nothing() -> Self {
        Self { outcome: Outcome::Skipped, version: None, added: 0, removed: 0, unchanged: 0, message: String::new() }
    }

    /// It failed before anything was asked of the source.
    pub fn failed(message: impl Into<String>) -> Self {
        Self { outcome: Outcome::Failed, message: message.into(), ..Self::nothing() }
    }
}
