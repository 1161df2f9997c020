//! Backups listed, and compared with their checksums.

use std::collections::BTreeSet;

use dnc_core::failure::Invalid;
use dnc_proto::v1;

use super::change_log::ChangeLog;
use super::error::Error;
use super::manifest::{BadManifest, MANIFEST, Manifest, is_backup_name};
use super::progress::Progress;
use super::store::Store;

/// All backups in a place, the newest first.
pub async fn list(store: &Store) -> Result<v1::BackupList, Error> {
    let mut backups = Vec::new();
    for name in store.names().await? {
        let bare = |state: &str, problem: String| v1::Backup {
            name: name.clone(),
            state: state.into(),
            problem,
            ..v1::Backup::default()
        };
        backups.push(match manifest(store, &name).await {
            // What files it has does not belong in a list.
            Ok(manifest) => v1::Backup { files: Vec::new(), ..manifest.shown() },
            Err(Error::Incomplete(_)) => bare("incomplete", String::new()),
            Err(why @ (Error::Damaged { .. } | Error::Format(_) | Error::Newer { .. })) => {
                bare("damaged", why.to_string())
            }
            Err(why) => return Err(why),
        });
    }
    let clusters: BTreeSet<&String> =
        backups.iter().map(|backup| &backup.cluster_id).filter(|id| !id.is_empty()).collect();
    let mut change_logs = Vec::new();
    for cluster_id in clusters {
        change_logs.extend(ChangeLog::new(store, cluster_id).head().await?.map(|head| v1::ChangeLog {
            cluster_id: cluster_id.clone(),
            complete_through: dnc_clock::time(head.recovery_point_ms()),
        }));
    }
    Ok(v1::BackupList { backups, change_logs })
}

/// The manifests of all complete backups, newest first.
pub async fn complete(store: &Store) -> Result<Vec<Manifest>, Error> {
    Ok(survey(store).await?.0)
}

/// The same, and the names of the incomplete backups.
pub async fn survey(store: &Store) -> Result<(Vec<Manifest>, Vec<String>), Error> {
    let (mut complete, mut incomplete) = (Vec::new(), Vec::new());
    for name in store.names().await? {
        match manifest(store, &name).await {
            Ok(manifest) => complete.push(manifest),
            Err(Error::Incomplete(_)) => incomplete.push(name),
            Err(Error::Unknown(_) | Error::Damaged { .. } | Error::Format(_) | Error::Newer { .. }) => {}
            Err(why) => return Err(why),
        }
    }
    Ok((complete, incomplete))
}

/// A backup's manifest, if it is complete.
pub async fn manifest(store: &Store, name: &str) -> Result<Manifest, Error> {
    if !is_backup_name(name) {
        let why = "must be a backup name: a time and 8 hexadecimal digits, such as 20261121T155000Z-0123abcd";
        return Err(Invalid::new("name", why).into());
    }
    match store.plain(name, MANIFEST).await? {
        Some(bytes) => Manifest::decode(name, &bytes).map_err(|why| match why {
            BadManifest::Format(format) => Error::Format(format),
            BadManifest::Newer { software, level } => Error::Newer { software, level },
            BadManifest::Damaged(why) => Error::damaged(MANIFEST, why),
        }),
        None if store.has(name).await? => Err(Error::Incomplete(name.into())),
        None => Err(Error::Unknown(name.into())),
    }
}

/// Reads every file of a backup, to its end.
pub async fn run(store: &Store, manifest: &Manifest, progress: &Progress) -> Result<(), Error> {
    progress.total(manifest.bytes());
    for file in &manifest.files {
        progress.step("verifying", &file.name);
        let mut source = store.stored(&manifest.name, file).await?;
        while let Some(piece) = source.next().await? {
            progress.advance(0, piece.len() as u64);
        }
    }
    Ok(())
}
