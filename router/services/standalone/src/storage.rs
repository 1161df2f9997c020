//! The location of the backups and the audit archive: its state, its key, and testing a new one.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use dnc_audit::archive::storage::ArchiveStorage;
use dnc_core::base::failure::InvalidField;
use dnc_proto::v1;
use dnc_remote::{LOCATION_NOT_ALLOWED, Location, OwnStorage, StorageAccess, SyncOptions};
use reqwest::Url;

use crate::recovery::RecoveryFile;
use crate::{ServerDir, ServerState, disk_error, unusable};

const MAX_FIELD_BYTES: usize = 1_024;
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

    /// Creates the directory for scrub results, and returns its URL. It is not in the backup location, where an erasure
    /// could leave old versions behind.
    pub fn scrub_location(&self) -> std::io::Result<String> {
        let path = self.cluster_path().join("scrubs");
        std::fs::create_dir_all(&path).map(|()| to_url(&path.to_string_lossy()))
    }

    pub async fn storage(&self) -> v1::ServerStorage {
        let (state, location, observed) = (self.state(), self.access().url, self.observations());
        // A backup that is being written when the disk goes away creates its directories again, but never the archive's.
        let (on_same_disk, disconnected) = match to_path(&location) {
            Some(path) => match device(&path.join("audit")).await {
                Some(other) => (device(self.path()).await.is_none_or(|own| own == other), false),
                None => (observed.was_on_same_disk.load(Ordering::Relaxed), true),
            },
            None => (false, false),
        };
        observed.was_on_same_disk.store(on_same_disk, Ordering::Relaxed);
        let space = async { space(to_path(&location).filter(|_| !on_same_disk && !disconnected)?).await };
        let (free_bytes, total_bytes) = space.await.unzip();
        v1::ServerStorage {
            free_bytes,
            total_bytes,
            unread_since_start: observed.is_unread_since_start.load(Ordering::Relaxed),
            confirmed_not_replaced: observed.is_confirmed_not_replaced.load(Ordering::Relaxed),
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

    /// Whether the location is elsewhere and has this server's files, so that another server can be restored from it.
    fn is_restorable_elsewhere(&self) -> bool {
        let state = self.state();
        !state.is_restoring
            && !state.needs_new_log
            && !to_path(&self.access().url).is_some_and(|path| path.starts_with(self.path()))
    }

    /// Records whether the location is still unread since the start, and returns whether no number may be CLEAR.
    pub fn withholds_clear(&self, is_unread: bool) -> bool {
        let (observed, is_unread) = (self.observations(), is_unread && self.is_restorable_elsewhere());
        observed.is_unread_since_start.store(is_unread, Ordering::Relaxed);
        is_unread && !observed.is_confirmed_not_replaced.load(Ordering::Relaxed)
    }

    /// Whether the bucket denies access now.
    pub async fn is_key_rejected(&self) -> bool {
        let read = async { open_archive(&self.access(), &self.runtime().remote)?.read(CHECKPOINT).await };
        let result = tokio::time::timeout(STAT_TIMEOUT, read).await;
        matches!(result, Ok(Err(dnc_audit::Error::Storage { is_key_rejected: true, .. })))
    }

    /// Tests a key for the bucket, and uses it from now on. A saved recovery file stays sufficient, because a restore
    /// asks for the key.
    pub(crate) async fn set_key(&self, key: Option<String>) -> dnc_api::Result<()> {
        let access = StorageAccess { key, ..self.access() };
        if to_path(&access.url).is_some() {
            return Err(unusable("it is a directory, which needs no key"));
        }
        let archive = open_archive(&access, &self.runtime().remote)?;
        probe(&archive).await?;
        archive.read_required(CHECKPOINT).await.map_err(unusable)?;
        let file = RecoveryFile::read(self).await.map_err(disk_error)?;
        let (old, new) = (file.fingerprint(), file.with_storage(access.clone()).fingerprint());
        let key = access.key.clone();
        let save = move |state: &mut ServerState| {
            state.storage = Some(access);
            if state.saved_recovery_file == old {
                state.saved_recovery_file = new;
            }
        };
        self.update(save).await.map_err(disk_error)?;
        self.runtime().remote.own_storage.iter().for_each(|own| own.set_key(key.clone()));
        Ok(())
    }

    /// Whether a request names the current location, as it was entered or as it is shown.
    pub(crate) fn is_current(&self, request: &v1::MoveBackupsRequest) -> bool {
        let (access, url) = (self.access(), to_url(&request.location));
        let is_named = self.state().storage.is_some()
            && (access.url == url || access.url.rsplit_once('/').is_some_and(|(parent, _)| parent == url));
        is_named && (request.endpoint.is_empty() || request.endpoint == access.endpoint)
    }

    /// Fails if the location is elsewhere and cannot be read. It may then be in use by a server that replaced this one.
    pub async fn check_location(&self, remote: &SyncOptions) -> Result<(), String> {
        if !self.is_restorable_elsewhere() {
            return Ok(());
        }
        let read = async { open_archive(&self.access(), remote)?.read(CHECKPOINT).await };
        let cause = match tokio::time::timeout(READ_TIMEOUT, read).await {
            Ok(Ok(Some(_))) => return Ok(()),
            Ok(Ok(None)) => "its files are missing".into(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "it does not respond".into(),
        };
        Err(format!("the current backup location cannot be read ({cause})"))
    }

    /// Starts new backups and a new audit archive in the data directory, if `location` is the current one and cannot be read.
    pub async fn abandon(&self, location: &str, remote: &SyncOptions) -> io::Result<()> {
        if to_url(location) != self.access().url || self.check_location(remote).await.is_ok() {
            return Ok(());
        }
        let path = self.path().join(format!("dnc-{:08x}", rand::random::<u32>()));
        create_subdirectories(&path).await?;
        self.start_over_in(StorageAccess { url: to_url(&path.to_string_lossy()), ..Default::default() }).await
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
}

/// Creates a new subdirectory in the requested location, so that no other server's files are overwritten, and tests it.
pub async fn prepare(request: v1::MoveBackupsRequest, remote: &SyncOptions) -> dnc_api::Result<StorageAccess> {
    let v1::MoveBackupsRequest { location, endpoint, region, access_key_id: id, secret_access_key: secret, .. } =
        request;
    for (field, text) in [("location", &location), ("endpoint", &endpoint), ("region", &region)] {
        InvalidField::check_len(field, text, MAX_FIELD_BYTES)?;
    }
    if !location.starts_with('/') && !location.contains("://") {
        return Err(unusable("enter a full path such as /mnt/backup, or a bucket such as s3://bucket/dnc"));
    }
    let url = format!("{}/dnc-{:08x}", to_url(&location), rand::random::<u32>());
    let target = StorageAccess { url, endpoint, region, key: parse_key(&id, &secret)? };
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
    probe(&archive).await?;
    Ok(target)
}

/// `None` stands for the credentials in the environment.
pub fn parse_key(id: &str, secret: &str) -> Result<Option<String>, InvalidField> {
    InvalidField::check_len("access_key_id", id, MAX_FIELD_BYTES)?;
    InvalidField::check_len("secret_access_key", secret, MAX_FIELD_BYTES)?;
    Ok((!id.trim().is_empty()).then(|| format!("{}:{}", id.trim(), secret.trim())))
}

/// Tests every permission that the server needs.
async fn probe(archive: &ArchiveStorage) -> dnc_api::Result<()> {
    archive.write(PROBE_FILE, b"test".into()).await.map_err(unusable)?;
    archive.read_required(PROBE_FILE).await.map_err(unusable)?;
    archive.list("").await.map_err(unusable)?;
    archive.delete(PROBE_FILE).await.map_err(unusable)
}

pub async fn create_subdirectories(path: &Path) -> io::Result<()> {
    tokio::fs::create_dir_all(path.join("audit")).await?;
    tokio::fs::create_dir_all(path.join("backups")).await
}

pub fn open_archive(access: &StorageAccess, remote: &SyncOptions) -> Result<ArchiveStorage, InvalidField> {
    let options = SyncOptions { own_storage: Some(OwnStorage::new(access.clone())), ..remote.clone() };
    ArchiveStorage::from_url("location", &format!("{}/audit", access.url), &options)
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

/// The free and the total bytes of a directory's disk.
async fn space(path: PathBuf) -> Option<(u64, u64)> {
    let stats = tokio::task::spawn_blocking(move || nix::sys::statvfs::statvfs(&path));
    let stats = tokio::time::timeout(STAT_TIMEOUT, stats).await.ok()?.ok()?.ok()?;
    Some((stats.blocks_available() * stats.fragment_size(), stats.blocks() * stats.fragment_size()))
}
