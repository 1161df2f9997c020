//! Lists backups and verifies their checksums.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use dnc_core::base::failure::InvalidField;
use dnc_diagnostic::reason;
use dnc_proto::v1;

use super::change_log::{ChangeLog, LogCorruption, Replay};
use super::error::Error;
use super::manifest::{MANIFEST_FILE, Manifest, ManifestError, is_backup_name};
use super::progress::Progress;
use super::store::BackupStore;

/// Lists all backups in a location, newest first, and the recovery point of each change log. The state `damaged` means
/// that the manifest is corrupt or unsupported.
pub async fn list(store: &BackupStore) -> Result<v1::BackupList, Error> {
    let mut backups = Vec::new();
    for name in store.backup_names().await? {
        let without_manifest = |state: &str, problem: String| v1::Backup {
            name: name.clone(),
            state: state.into(),
            problem,
            ..v1::Backup::default()
        };
        backups.push(match read_manifest(store, &name).await {
            // Listings omit the per-file details.
            Ok(manifest) => v1::Backup { files: Vec::new(), ..manifest.to_proto() },
            Err(Error::Incomplete(_)) => without_manifest("incomplete", String::new()),
            Err(error @ (Error::Corrupt { .. } | Error::UnsupportedFormat(_) | Error::TooNew { .. })) => {
                without_manifest("damaged", error.to_string())
            }
            Err(error) => return Err(error),
        });
    }
    let clusters: BTreeSet<&String> =
        backups.iter().map(|backup| &backup.cluster_id).filter(|id| !id.is_empty()).collect();
    let mut change_logs = Vec::new();
    for cluster_id in clusters {
        change_logs.extend(ChangeLog::new(store, cluster_id).head().await?.map(|head| v1::ChangeLog {
            cluster_id: cluster_id.clone(),
            complete_through: dnc_clock::format_rfc3339(head.recovery_point_ms()),
        }));
    }
    Ok(v1::BackupList { backups, change_logs })
}

/// The manifests of all complete backups. Those of one cluster are adjacent, with the most recent data first.
pub async fn complete_backups(store: &BackupStore) -> Result<Vec<Manifest>, Error> {
    Ok(scan_backups(store).await?.0)
}

/// The complete backups of one cluster, with the most recent data first.
pub async fn backups_of(store: &BackupStore, cluster_id: &str) -> Result<Vec<Manifest>, Error> {
    Ok(complete_backups(store).await?.into_iter().filter(|backup| backup.cluster_id == cluster_id).collect())
}

/// Returns the manifests of the complete backups, ordered as in [`complete_backups`], and the names of the incomplete
/// ones. Skips corrupt and unsupported manifests.
pub async fn scan_backups(store: &BackupStore) -> Result<(Vec<Manifest>, Vec<String>), Error> {
    let (mut complete, mut incomplete) = (Vec::new(), Vec::new());
    for name in store.backup_names().await? {
        match read_manifest(store, &name).await {
            Ok(manifest) => complete.push(manifest),
            Err(Error::Incomplete(_)) => incomplete.push(name),
            Err(Error::NotFound(_) | Error::Corrupt { .. } | Error::UnsupportedFormat(_) | Error::TooNew { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    let clusters = dnc_diagnostic::distinct(complete.iter().map(|backup| backup.cluster_id.clone()));
    let now_ms = dnc_clock::now_ms();
    complete.sort_by_cached_key(|backup| {
        (clusters.iter().position(|id| *id == backup.cluster_id), Reverse(backup.recency(now_ms)))
    });
    Ok((complete, incomplete))
}

/// Reads and validates a backup's manifest. Fails if the backup is missing or incomplete.
pub async fn read_manifest(store: &BackupStore, name: &str) -> Result<Manifest, Error> {
    if !is_backup_name(name) {
        let error = "must be a backup name: a time and 8 hexadecimal digits, such as 20261121T155000Z-0123abcd";
        return Err(InvalidField::new("name", error).into());
    }
    match store.read_plaintext(name, MANIFEST_FILE).await? {
        Some(bytes) => Manifest::decode(name, &bytes).map_err(|error| match error {
            ManifestError::UnsupportedFormat(format) => Error::UnsupportedFormat(format),
            ManifestError::TooNew { dnc_version, level } => Error::TooNew { dnc_version, level },
            ManifestError::Corrupt(error) => Error::corrupt(MANIFEST_FILE, error),
        }),
        None if store.has_backup(name).await? => Err(Error::Incomplete(name.into())),
        None => Err(Error::NotFound(name.into())),
    }
}

/// Reads every file of a backup, and checks its size and hash against the manifest. Also decrypts it, if the key is
/// loaded.
pub async fn run(store: &BackupStore, manifest: &Manifest, progress: &Progress) -> Result<(), Error> {
    progress.start_phase(manifest.total_bytes());
    for file in &manifest.files {
        progress.start_step("verifying", &file.name);
        let mut source = match store.has_key(&manifest.encrypted_with) {
            true => store.read(manifest, file).await?,
            false => store.read_raw(&manifest.name, file).await?,
        };
        while let Some(chunk) = source.next_chunk().await? {
            progress.add_entries_and_bytes(0, chunk.len() as u64);
        }
    }
    Ok(())
}

/// Checks that every file of a backup exists with the size in its manifest, without reading any.
pub async fn check_sizes(store: &BackupStore, manifest: &Manifest) -> Result<(), Error> {
    for file in &manifest.files {
        match store.size(&format!("{}/{}", manifest.name, file.name)).await? {
            None => return Err(Error::corrupt(&file.name, "it is missing")),
            Some(size) if size != file.bytes => return Err(Error::corrupt(&file.name, "its size has changed")),
            Some(_) => {}
        }
    }
    Ok(())
}

/// Verifies the backup `name` and the change log that follows it. A router without any backup key checks only the
/// backup's checksums, and says so. One that has other keys fails, because it could not restore the backup.
pub async fn with_change_log(store: &BackupStore, name: &str, progress: &Progress) -> Result<v1::BackupResult, Error> {
    let manifest = read_manifest(store, name).await?;
    run(store, &manifest, progress).await?;
    let log = ChangeLog::new(store, &manifest.cluster_id);
    let found = async {
        store.check_key(&manifest)?;
        Replay::find_corruption(log, &manifest, progress).await
    };
    let mut result = v1::BackupResult { backup: Some(manifest.to_proto()), ..v1::BackupResult::default() };
    match found.await {
        Ok(None) => result.decrypted = !manifest.encrypted_with.is_empty(),
        Ok(Some(LogCorruption { file, complete_through_ms })) => {
            let complete_through = dnc_clock::format_rfc3339(complete_through_ms);
            let is_newest = backups_of(store, &manifest.cluster_id).await?.first() == Some(&manifest);
            if file.is_some() || is_newest {
                return Err(Error::ChangeLogCorrupt { file, complete_through });
            }
            result.decrypted = !manifest.encrypted_with.is_empty();
            result.diagnostics.push(reason!("change_log_gap").warning(format!(
                "the change log continues this backup only through {complete_through}; later changes need a newer backup"
            )));
        }
        Err(Error::MissingKey(key) | Error::MissingLogKey { key, .. }) if store.encryption_key_name().is_empty() => {
            // Reference: The backup's checksums match, but the router lacks its key, so the encrypted content was not
            // verified.
            result.diagnostics.push(reason!("backup_not_decrypted", key).warning(format!(
                "the checksums match, but this router does not have key {key}, so what it encrypts was NOT decrypted \
                 and the change log was not verified; a restore needs that key"
            )));
        }
        Err(error) => return Err(error),
    }
    Ok(v1::BackupResult { notes: dnc_diagnostic::messages(&result.diagnostics), ..result })
}
