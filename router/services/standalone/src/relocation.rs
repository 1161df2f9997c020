//! Moves the audit archive to a new location while the server serves.
//!
//! One pass copies the archive, and skips what an earlier attempt has copied. The archive reports the files that change
//! meanwhile. Once few of those are left, the server stops, copies the last ones, and restarts in the new location.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::ControlFlow;
use std::time::Duration;

use dnc_audit::Error;
use dnc_audit::archive::storage::{ArchiveStorage, ListedFile};
use dnc_cluster::SharedCluster;
use dnc_remote::{OwnStorage, StorageAccess};
use dnc_retry::{RetryPolicy, retry, retry_until_done};
use futures::{StreamExt, TryStreamExt};
use tokio::time::Instant;

use crate::ServerDir;
use crate::storage::{CHECKPOINT, MOVED_FILE, open_archive};

const CONCURRENT_COPIES: usize = 8;
const FILE_RETRY: RetryPolicy = RetryPolicy::jittered(Duration::from_millis(200), Duration::from_secs(2));
const FILE_RETRY_TIME: Duration = Duration::from_secs(10);
const PASS_RETRY: RetryPolicy = RetryPolicy::jittered(Duration::from_secs(5), Duration::from_secs(300));
/// The server stops once a round has copied at most this many files.
const MAX_LAST_FILES: usize = 100;
/// Storage rounds the times of files.
const TIME_MARGIN_MS: u64 = 5_000;

struct Relocation {
    source: ArchiveStorage,
    target: ArchiveStorage,
    own: OwnStorage,
}

#[derive(Debug, thiserror::Error)]
enum MoveError {
    #[error(transparent)]
    Storage(#[from] Error),
    #[error("the archive changes faster than it is copied")]
    ChangesMissed,
    #[error("this server was replaced, or its restore is not confirmed")]
    MayBeDuplicate,
    #[error("cannot use the data directory: {0}")]
    Disk(#[from] io::Error),
}

impl Relocation {
    fn open(dir: &ServerDir, target: &StorageAccess) -> Result<Self, Error> {
        let remote = &dir.runtime().remote;
        let own = remote.own_storage.clone().ok_or(Error::NotReady)?;
        Ok(Self { source: open_archive(&dir.access(), remote)?, target: open_archive(target, remote)?, own })
    }

    /// Makes the target equal to the source. A file that is there, and has not changed since `started_ms`, is skipped.
    async fn copy_all(&self, started_ms: u64) -> Result<(), Error> {
        let mut dirs = vec![String::new()];
        while let Some(dir) = dirs.pop() {
            let (source, target) = (list(&self.source, &dir).await?, list(&self.target, &dir).await?);
            let is_copied = |path: &String| {
                let both = source.get(path).zip(target.get(path));
                both.is_some_and(|(file, copy)| file.bytes == copy.bytes && file.modified_ms < started_ms)
            };
            let (subdirs, mut files): (BTreeSet<_>, _) =
                source.keys().chain(target.keys()).cloned().partition(|path| path.ends_with('/'));
            files.retain(|path| !is_copied(path) && path != MOVED_FILE);
            self.copy(files).await?;
            dirs.extend(subdirs);
        }
        Ok(())
    }

    /// Copies the files that have changed, until a round has at most `max_files` of them.
    async fn catch_up(&self, max_files: usize) -> Result<(), MoveError> {
        loop {
            let files = self.own.take_changes().ok_or(MoveError::ChangesMissed)?;
            let count = files.len();
            self.copy(files).await?;
            if count <= max_files {
                // An unmounted disk must not pass for an archive whose files were deleted.
                return Ok(self.source.read_required(CHECKPOINT).await.map(drop)?);
            }
        }
    }

    /// Copies files, or deletes their copies if they are gone.
    async fn copy(&self, files: BTreeSet<String>) -> Result<(), Error> {
        let copy_once = async |path: &str| match self.source.read(path).await? {
            Some(bytes) => self.target.write(path, bytes).await,
            None => self.source.read_required(CHECKPOINT).await.map(|_| self.target.delete(path))?.await,
        };
        let copy = |path: String| async move { with_retries(|| copy_once(&path)).await };
        futures::stream::iter(files).map(copy).buffer_unordered(CONCURRENT_COPIES).try_collect().await
    }
}

async fn list(storage: &ArchiveStorage, dir: &str) -> Result<BTreeMap<String, ListedFile>, Error> {
    let files = with_retries(|| storage.list_files(dir)).await?;
    Ok(files.into_iter().map(|file| (file.path.clone(), file)).collect())
}

async fn with_retries<T, F: Future<Output = Result<T, Error>>>(attempt: impl Fn() -> F) -> Result<T, Error> {
    let attempt = || async { attempt().await.map_or_else(ControlFlow::Continue, ControlFlow::Break) };
    retry(FILE_RETRY, None, Some(Instant::now() + FILE_RETRY_TIME), attempt).await
}

impl ServerDir {
    /// Copies the archive whenever a move is requested, and then asks for a restart. Never returns.
    pub(crate) async fn run_moves(&self, cluster: &SharedCluster) {
        loop {
            self.wait_until(|state| state.next_storage.is_some()).await;
            let Some(target) = self.state().next_storage else { continue };
            let attempt = || async {
                match self.copy_while_serving(&target, cluster).await {
                    Ok(()) => ControlFlow::Break(()),
                    Err(error) => {
                        self.report_move_failure(&error).await;
                        ControlFlow::Continue(())
                    }
                }
            };
            let work = async {
                retry_until_done(PASS_RETRY, attempt).await;
                *self.observations().copied_to.lock() = Some(target.url.clone());
                self.request_restart();
                std::future::pending().await
            };
            tokio::select! {
                () = work => {}
                () = self.wait_until(|state| state.next_storage.as_ref() != Some(&target)) => {}
            }
            self.runtime().remote.own_storage.iter().for_each(|own| own.watch_changes(false));
        }
    }

    async fn copy_while_serving(&self, target: &StorageAccess, cluster: &SharedCluster) -> Result<(), MoveError> {
        let relocation = Relocation::open(self, target)?;
        relocation.own.watch_changes(true);
        relocation.source.read_required(CHECKPOINT).await?;
        if self.state().move_started_ms == 0 {
            let checkpoint = list(&relocation.source, "").await?.remove(CHECKPOINT);
            let modified_ms = checkpoint.map(|file| file.modified_ms).filter(|ms| *ms < u64::MAX);
            self.update(move |state| state.move_started_ms = modified_ms.unwrap_or(0).saturating_sub(TIME_MARGIN_MS))
                .await?;
        }
        relocation.copy_all(self.state().move_started_ms).await?;
        relocation.catch_up(MAX_LAST_FILES).await?;
        // The old location has the marks that these states depend on.
        let snapshot = cluster.snapshot();
        if snapshot.catalog.may_be_duplicate() || snapshot.fence.is_some() || snapshot.local.may_be_replaced {
            return Err(MoveError::MayBeDuplicate);
        }
        Ok(())
    }

    /// Copies the last files and switches to the new location, if a move is that far. The router must have stopped.
    pub async fn finish_move(&self) {
        let copied_to = self.observations().copied_to.lock().take();
        let Some(target) = self.state().next_storage.filter(|target| Some(&target.url) == copied_to.as_ref()) else {
            return;
        };
        let finish = async {
            let (relocation, url, previous) = (Relocation::open(self, &target)?, target.url.clone(), self.access().url);
            relocation.catch_up(0).await?;
            self.update(move |state| {
                (state.storage, state.next_storage) = (Some(target), None);
                (state.previous_location, state.problem) = (previous, String::new());
            })
            .await?;
            // A full disk is a reason to move, so it must not prevent that.
            if let Err(error) = relocation.source.write(MOVED_FILE, url.into()).await {
                tracing::warn!(%error, "failed to mark the previous backups as outdated");
            }
            Ok(())
        };
        if let Err(error) = finish.await {
            self.report_move_failure(&error).await;
        }
    }

    async fn report_move_failure(&self, error: &MoveError) {
        let problem = format!("the backups are not moved yet, and the server keeps trying: {error}");
        let stored = self.update(|state| state.problem = problem).await;
        tracing::warn!(%error, ?stored, "failed to move the backups; retrying");
    }
}
