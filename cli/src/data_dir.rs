//! Locks a data directory to one process at a time, and keeps other users from accessing its files.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, Result, bail};
use nix::sys::stat::{Mode, umask};

/// The lock file in a data directory. It contains the PID of the lock holder.
const LOCK_FILE: &str = "dnc.lock";

/// An exclusive lock on a data directory. It is released on drop or when the process exits.
#[derive(Debug)]
pub struct DataDirLock {
    /// The lock lasts as long as this file is open.
    _lock: File,
}

impl DataDirLock {
    /// Creates the directory if needed, checks that it is writable, and locks it.
    pub fn acquire(path: &Path) -> Result<Self> {
        let dir = path.display();
        fs::create_dir_all(path).with_context(|| format!("failed to create data directory {dir}"))?;
        let mut file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .open(path.join(LOCK_FILE))
            .with_context(|| format!("failed to write to data directory {dir}"))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let mut holder = String::new();
                // The PID is only for the error message, and the holder may not have written it yet.
                let _ = file.read_to_string(&mut holder);
                let holder = if holder.trim().is_empty() { "unknown" } else { holder.trim() };
                bail!(
                    "data directory {dir} is in use by another dnc process (process {holder}); stop it, or use \
                     another --data-dir"
                );
            }
            Err(TryLockError::Error(error)) => {
                return Err(error).with_context(|| format!("failed to lock data directory {dir}"));
            }
        }
        match file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id())) {
            // The PID is only informational, and a server must be able to start on a full disk.
            Err(error) if error.kind() != ErrorKind::StorageFull => {
                return Err(error).with_context(|| format!("failed to write to data directory {dir}"));
            }
            _ => {}
        }
        restrict_permissions(path);
        Ok(Self { _lock: file })
    }
}

/// Denies other users access to everything that this process creates. The umask's group bits do not change.
pub fn restrict_umask() {
    umask(umask(Mode::S_IRWXO) | Mode::S_IRWXO);
}

/// Denies other users access to a data directory that an earlier release or an operator created. A shared directory
/// such as `/tmp` stays as it is.
fn restrict_permissions(path: &Path) {
    const STICKY: u32 = 0o1000;
    const OTHERS: u32 = 0o007;
    let Ok(mode) = fs::metadata(path).map(|metadata| metadata.permissions().mode()) else { return };
    if mode & STICKY == 0 && mode & OTHERS != 0 {
        // The root of a mounted volume can belong to another user. New files in it are protected by the umask.
        let _ = fs::set_permissions(path, fs::Permissions::from_mode(mode & !OTHERS));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_is_exclusive() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("a/b");
        let first = DataDirLock::acquire(&path).unwrap();
        let error = DataDirLock::acquire(&path).unwrap_err().to_string();
        assert!(error.contains("in use"), "{error}");
        assert!(error.contains(&std::process::id().to_string()), "{error}");
        drop(first);
        DataDirLock::acquire(&path).unwrap();
    }

    #[test]
    fn create_error_names_the_directory() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("file");
        fs::write(&path, "").unwrap();
        let error = format!("{:#}", DataDirLock::acquire(&path.join("dir")).unwrap_err());
        assert!(error.contains(&path.display().to_string()), "{error}");
    }
}
