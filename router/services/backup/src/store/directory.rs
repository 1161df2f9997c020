//! What only a backup location on a file system needs: permissions, syncs and temporary files.

use std::fs::Permissions;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use dnc_data_dir::Owner;
use opendal::Operator;

use super::Store;
use crate::{Error, LIMIT};

/// Files that are being written are in this folder of the place.
pub const WRITING: &str = ".writing";
/// What a folder has that its owner alone can use.
const PRIVATE: u32 = 0o700;
/// A file to which nothing was written for so long is not being written: no backup takes longer.
pub const ABANDONED: Duration = LIMIT;

impl Store {
    /// Begins a backup. Of a folder only the router's user can read it: there are phone numbers in it.
    pub async fn begin(&self, backup: &str) -> Result<(), Error> {
        let Some(place) = self.folder.clone() else {
            return Ok(());
        };
        let (writing, own) = (place.join(WRITING), place.join(backup));
        let made = tokio::task::spawn_blocking(move || {
            private(&writing)?;
            sweep(&writing)?;
            private(&own)
        });
        let made = made.await.unwrap_or_else(|_| Err(std::io::Error::other("the task was aborted")));
        made.map_err(|why| Error::Store {
            doing: "create the directory for",
            file: backup.into(),
            why: why.to_string(),
        })
    }

    /// Makes sure that the names of a backup's files survive a power cut: of a folder they are in its directory.
    pub async fn settle(&self, backup: &str) -> Result<(), Error> {
        let Some(folder) = self.folder.clone() else {
            return Ok(());
        };
        let inner = folder.join(backup);
        let synced = tokio::task::spawn_blocking(move || {
            [inner, folder].into_iter().try_for_each(|folder| std::fs::File::open(folder)?.sync_all())
        });
        let synced = synced.await.unwrap_or_else(|_| Err(std::io::Error::other("the task was aborted")));
        synced.map_err(|why| Error::Store { doing: "sync", file: backup.into(), why: why.to_string() })
    }
}

/// Makes a folder that nobody else can read, or makes one that is there so.
fn private(folder: &Path) -> std::io::Result<()> {
    match std::fs::DirBuilder::new().mode(PRIVATE).create(folder) {
        Err(why) if why.kind() == std::io::ErrorKind::AlreadyExists => {
            std::fs::set_permissions(folder, Permissions::from_mode(PRIVATE))
        }
        made => made,
    }
}

/// Deletes what routers have left that were killed while they wrote.
fn sweep(writing: &Path) -> std::io::Result<()> {
    for file in std::fs::read_dir(writing)? {
        let file = file?;
        let written = file.metadata().and_then(|found| found.modified());
        let swept = written.and_then(|written| match written.elapsed() {
            Ok(age) if age > ABANDONED => std::fs::remove_file(file.path()),
            _ => Ok(()),
        });
        // Another router may be done with it in this moment.
        if let Err(why) = swept
            && why.kind() != std::io::ErrorKind::NotFound
        {
            return Err(why);
        }
    }
    Ok(())
}

/// Why a folder is no place for backups, if a voter or a node has its data there: one that gives its data up would take them along.
pub async fn data_folder(path: PathBuf) -> Option<String> {
    let look = move || (dnc_data_dir::find(&path, |_| Vec::new()), dnc_data_dir::has_store(&path));
    let (found, has_store) = tokio::task::spawn_blocking(look).await.ok()?;
    match found.map(|found| found.first().map(|found| found.owner)) {
        Ok(None | Some(Owner::Backups)) => has_store.then(|| {
            "this is the data directory of a meta voter or a node; use a separate directory for backups".into()
        }),
        Ok(Some(theirs)) => {
            Some(format!("this is the data directory of {theirs}; use a separate directory for backups"))
        }
        Err(newer) => Some(newer.to_string()),
    }
}

pub fn folder(path: &Path, to_write: bool) -> opendal::Result<Operator> {
    let mut builder = opendal::services::Fs::default().root(&path.to_string_lossy());
    if to_write {
        builder = builder.atomic_write_dir(&path.join(WRITING).to_string_lossy());
    }
    Operator::new(builder)
}
