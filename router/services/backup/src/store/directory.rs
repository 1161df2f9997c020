//! Permissions, fsync and temporary files for backup locations on a file system.

use std::fs::Permissions;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use dnc_data_dir::Owner;
use opendal::Operator;

use super::BackupStore;
use crate::{Error, OPERATION_TIMEOUT};

/// The subdirectory of the location for files that are still being written.
pub const TEMP_DIR: &str = ".writing";
const OWNER_ONLY_MODE: u32 = 0o700;
/// A temporary file that is unmodified for this long is abandoned, because no backup runs longer.
pub const MAX_TEMP_FILE_AGE: Duration = OPERATION_TIMEOUT;

impl BackupStore {
    /// Creates a backup's directory and deletes abandoned temporary files. Only the router's user can read the
    /// directory, because it contains phone numbers. Does nothing for a bucket.
    pub async fn prepare_dir(&self, backup: &str) -> Result<(), Error> {
        let Some(root) = self.dir.clone() else {
            return Ok(());
        };
        let (temp_dir, backup_dir) = (root.join(TEMP_DIR), root.join(backup));
        let result = tokio::task::spawn_blocking(move || {
            create_private_dir(&temp_dir)?;
            delete_abandoned_files(&temp_dir)?;
            create_private_dir(&backup_dir)
        });
        let result = result.await.unwrap_or_else(|_| Err(std::io::Error::other("the task was aborted")));
        result.map_err(|error| Error::Store {
            action: "create the directory for",
            file: backup.into(),
            reason: error.to_string(),
        })
    }

    /// Fsyncs a backup's directory and the root, so that their entries survive a power loss. Does nothing for a bucket.
    pub async fn sync_dir(&self, backup: &str) -> Result<(), Error> {
        let Some(dir) = self.dir.clone() else {
            return Ok(());
        };
        let backup_dir = dir.join(backup);
        let result = tokio::task::spawn_blocking(move || {
            [backup_dir, dir].into_iter().try_for_each(|dir| std::fs::File::open(dir)?.sync_all())
        });
        let result = result.await.unwrap_or_else(|_| Err(std::io::Error::other("the task was aborted")));
        result.map_err(|error| Error::Store { action: "sync", file: backup.into(), reason: error.to_string() })
    }
}

/// Creates a directory that only its owner can access, or restricts an existing one.
fn create_private_dir(dir: &Path) -> std::io::Result<()> {
    match std::fs::DirBuilder::new().mode(OWNER_ONLY_MODE).create(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {
            std::fs::set_permissions(dir, Permissions::from_mode(OWNER_ONLY_MODE))
        }
        result => result,
    }
}

/// Deletes temporary files left by routers that were killed while writing.
fn delete_abandoned_files(temp_dir: &Path) -> std::io::Result<()> {
    for file in std::fs::read_dir(temp_dir)? {
        let file = file?;
        let modified = file.metadata().and_then(|metadata| metadata.modified());
        let result = modified.and_then(|modified| match modified.elapsed() {
            Ok(age) if age > MAX_TEMP_FILE_AGE => std::fs::remove_file(file.path()),
            _ => Ok(()),
        });
        // Another router may have just renamed or deleted the file.
        if let Err(error) = result
            && error.kind() != std::io::ErrorKind::NotFound
        {
            return Err(error);
        }
    }
    Ok(())
}

/// Returns an error message if `path` is the data directory of a meta voter or a node. If that process discarded its
/// data, the backups would be lost too.
pub async fn data_dir_conflict(path: PathBuf) -> Option<String> {
    let inspect = move || (dnc_data_dir::find_owners(&path, |_| Vec::new()), dnc_data_dir::has_store(&path));
    let (ownership, has_store) = tokio::task::spawn_blocking(inspect).await.ok()?;
    match ownership.map(|ownership| ownership.first().map(|ownership| ownership.owner)) {
        Ok(None | Some(Owner::Backups)) => has_store.then(|| {
            "this is the data directory of a meta voter or a node; use a separate directory for backups".into()
        }),
        Ok(Some(owner)) => Some(format!("this is the data directory of {owner}; use a separate directory for backups")),
        Err(error) => Some(error.to_string()),
    }
}

pub fn fs_operator(path: &Path, writable: bool) -> opendal::Result<Operator> {
    let mut builder = opendal::services::Fs::default().root(&path.to_string_lossy());
    if writable {
        builder = builder.atomic_write_dir(&path.join(TEMP_DIR).to_string_lossy());
    }
    Operator::new(builder)
}
