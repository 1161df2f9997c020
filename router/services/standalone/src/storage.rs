//! The location of the backups and the audit archive: testing a new one, and moving to it.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use dnc_audit::archive::storage::ArchiveStorage;
use dnc_core::base::failure::InvalidField;
use dnc_proto::v1;
use dnc_remote::{LOCATION_NOT_ALLOWED, Location, StorageAccess, SyncOptions};
use futures::{StreamExt, TryStreamExt};
use reqwest::Url;

use crate::recovery::RecoveryFile;
use crate::{ServerDir, unusable};

const MAX_FIELD_BYTES: usize = 1_024;
const CONCURRENT_COPIES: usize = 8;
/// A disk that has disappeared may hang.
const STAT_TIMEOUT: Duration = Duration::from_secs(2);
const READ_TIMEOUT: Duration = Duration::from_secs(20);
const PROBE_FILE: &str = "_probe";
/// In an abandoned archive: the location that it was moved to.
pub const MOVED_FILE: &str = "moved-to";
pub const CHECKPOINT: &str = "checkpoint";

impl ServerDir {
    pub fn access(&self) -> StorageAccess {
        let local = || StorageAccess { url: to_url(&self.path().to_string_lossy()), ..Default::default() };
        self.state().storage.unwrap_or_else(local)
    }

    pub async fn storage(&self) -> v1::ServerStorage {
        let (state, location) = (self.state(), self.access().url);
        // A backup that is being written when the disk goes away creates its directories again, but never the archive's.
        let (on_same_disk, disconnected) = match to_path(&location) {
            Some(path) => match device(&path.join("audit")).await {
                Some(other) => (device(self.path()).await.is_none_or(|own| own == other), false),
                None => (self.was_on_same_disk().load(Ordering::Relaxed), true),
            },
            None => (false, false),
        };
        self.was_on_same_disk().store(on_same_disk, Ordering::Relaxed);
        v1::ServerStorage {
            location,
            on_same_disk,
            disconnected,
            recovery_file_saved: RecoveryFile::read(self)
                .await
                .is_ok_and(|file| file.fingerprint() == state.saved_recovery_file),
            moving: state.next_storage.is_some() || state.needs_new_log,
            problem: state
                .skipped_entries_warning(dnc_clock::now_ms())
                .filter(|_| state.problem.is_empty())
                .map_or(state.problem, String::from),
            missing_changes: state.missing_changes,
            missing_changes_command: state.missing_changes_command,
            previous_location: state.previous_location,
        }
    }

    /// Fails if the location is elsewhere and cannot be read. It may then be in use by a server that replaced this one.
    pub async fn check_location(&self, remote: &SyncOptions) -> Result<(), String> {
        let (access, state) = (self.access(), self.state());
        if state.is_restoring
            || state.needs_new_log
            || to_path(&access.url).is_some_and(|path| path.starts_with(self.path()))
        {
            return Ok(());
        }
        let read = async { open_archive(&access, remote)?.read(CHECKPOINT).await };
        let cause = match tokio::time::timeout(READ_TIMEOUT, read).await {
            Ok(Ok(Some(_))) => return Ok(()),
            Ok(Ok(None)) => "its files are missing".into(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "it does not respond".into(),
        };
        Err(format!("the current backup location cannot be read ({cause})"))
    }

    /// Starts new backups and a new audit archive in the data directory, if `location` is the current one.
    pub async fn abandon(&self, location: &str) -> io::Result<bool> {
        if to_url(location) != self.access().url {
            return Ok(false);
        }
        let path = self.path().join(format!("dnc-{:08x}", rand::random::<u32>()));
        create_subdirectories(&path).await?;
        self.start_over_in(StorageAccess { url: to_url(&path.to_string_lossy()), ..Default::default() }).await?;
        Ok(true)
    }

    /// Abandons the current location for an empty one. This takes effect when a router starts.
    pub(crate) async fn start_over_in(&self, target: StorageAccess) -> io::Result<()> {
        let lost = self.access().url;
        tracing::warn!(location = lost, "abandoning the backups and the audit archive");
        self.update(|state| {
            (state.storage, state.next_storage, state.previous_location, state.needs_new_log) =
                (Some(target), None, lost, true)
        })
        .await
    }

    /// Switches to a newly chosen location, if the archive can be copied there. No router may be running.
    pub async fn finish_move(&self, remote: &SyncOptions) -> io::Result<()> {
        let (Some(target), source) = (self.state().next_storage, self.access()) else { return Ok(()) };
        tracing::warn!("copying the audit archive to its new location; checks resume when that is done");
        let copied = copy_archive(&source, &target, remote).await;
        self.update(move |state| {
            state.next_storage = None;
            match copied {
                Ok(()) => {
                    (state.storage, state.previous_location, state.problem) = (Some(target), source.url, String::new())
                }
                Err(error) => state.problem = format!("the backups were not moved: {error}"),
            }
        })
        .await
    }
}

/// Creates a new subdirectory in the requested location, so that no other server's files are overwritten, and tests it.
pub async fn prepare(request: v1::MoveBackupsRequest, remote: &SyncOptions) -> dnc_api::Result<StorageAccess> {
    let v1::MoveBackupsRequest { location, endpoint, region, access_key_id: id, secret_access_key: secret, .. } =
        request;
    for (field, text) in [
        ("location", &location),
        ("endpoint", &endpoint),
        ("region", &region),
        ("access_key_id", &id),
        ("secret_access_key", &secret),
    ] {
        InvalidField::check_len(field, text, MAX_FIELD_BYTES)?;
    }
    if !location.starts_with('/') && !location.contains("://") {
        return Err(unusable("enter a full path such as /mnt/backup, or a bucket such as s3://bucket/dnc"));
    }
    let url = format!("{}/dnc-{:08x}", to_url(&location), rand::random::<u32>());
    let target = StorageAccess { url, endpoint, region, key: (!id.is_empty()).then(|| format!("{id}:{secret}")) };
    let archive = open_archive(&target, remote)?;
    if !Location::parse(&target.url).is_ok_and(|location| remote.allows(&location)) {
        return Err(unusable(LOCATION_NOT_ALLOWED));
    }
    if let Some(path) = to_path(&target.url) {
        // The parent must exist, so that an unmounted disk is noticed.
        tokio::fs::create_dir(&path).await.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => unusable("the directory does not exist on the server"),
            _ => unusable(error),
        })?;
        create_subdirectories(&path).await.map_err(unusable)?;
    }
    archive.write(PROBE_FILE, b"test".into()).await.map_err(unusable)?;
    archive.read_required(PROBE_FILE).await.map_err(unusable)?;
    archive.delete(PROBE_FILE).await.map_err(unusable)?;
    Ok(target)
}

pub async fn create_subdirectories(path: &Path) -> io::Result<()> {
    tokio::fs::create_dir_all(path.join("audit")).await?;
    tokio::fs::create_dir_all(path.join("backups")).await
}

pub fn open_archive(access: &StorageAccess, remote: &SyncOptions) -> Result<ArchiveStorage, InvalidField> {
    let options = SyncOptions { own_storage: Some(access.clone()), ..remote.clone() };
    ArchiveStorage::from_url("location", &format!("{}/audit", access.url), &options)
}

async fn copy_archive(
    source: &StorageAccess,
    target: &StorageAccess,
    remote: &SyncOptions,
) -> Result<(), dnc_audit::Error> {
    let url = target.url.clone();
    let (source, target) = (&open_archive(source, remote)?, &open_archive(target, remote)?);
    // An unmounted disk must not be copied as an empty archive.
    source.read_required(CHECKPOINT).await?;
    let copy = |path: String| async move { target.write(&path, source.read_required(&path).await?).await };
    let paths = source.list_all().await?.into_iter().filter(|path| path != MOVED_FILE);
    futures::stream::iter(paths).map(copy).buffer_unordered(CONCURRENT_COPIES).try_collect::<()>().await?;
    // A full disk is a reason to move, so it must not prevent that.
    if let Err(error) = source.write(MOVED_FILE, url.into()).await {
        tracing::warn!(%error, "failed to mark the previous backups as outdated");
    }
    Ok(())
}

/// Accepts an absolute path too.
pub fn to_url(location: &str) -> String {
    Url::from_file_path(location).map_or_else(|()| location.into(), String::from).trim_end_matches('/').into()
}

fn to_path(url: &str) -> Option<PathBuf> {
    Url::parse(url).ok().filter(|url| url.scheme() == "file")?.to_file_path().ok()
}

async fn device(path: &Path) -> Option<u64> {
    Some(tokio::time::timeout(STAT_TIMEOUT, tokio::fs::metadata(path)).await.ok()?.ok()?.dev())
}
