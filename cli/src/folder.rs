//! A data folder, held by one process at a time.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, Result, bail};
use nix::sys::stat::{Mode, umask};

/// The file in a data folder that says who holds it.
const LOCK: &str = "dnc.lock";

/// A data folder that this process holds. Dropping it, or dying, lets it go.
#[derive(Debug)]
pub struct Folder {
    /// The lock on it belongs to the open file.
    _lock: File,
}

impl Folder {
    /// Makes the folder if need be, makes sure that it can be written, and holds it.
    pub fn hold(path: &Path) -> Result<Self> {
        let shown = path.display();
        fs::create_dir_all(path).with_context(|| format!("failed to create data directory {shown}"))?;
        let mut file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .open(path.join(LOCK))
            .with_context(|| format!("failed to write to data directory {shown}"))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let mut holder = String::new();
                // Only to say who it is: a holder that has not written its number yet is still a holder.
                let _ = file.read_to_string(&mut holder);
                let holder = if holder.trim().is_empty() { "unknown" } else { holder.trim() };
                bail!(
                    "data directory {shown} is in use by another dnc process (process {holder}); stop it, or use \
                     another --data-dir"
                );
            }
            Err(TryLockError::Error(error)) => {
                return Err(error).with_context(|| format!("failed to lock data directory {shown}"));
            }
        }
        match file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id())) {
            // Who holds it is only told to people, and a server starts on a full disk.
            Err(error) if error.kind() != ErrorKind::StorageFull => {
                return Err(error).with_context(|| format!("failed to write to data directory {shown}"));
            }
            _ => {}
        }
        hide(path);
        Ok(Self { _lock: file })
    }
}

/// Denies other users access to everything that this process creates. The group's access stays as the umask has it.
pub fn hide_new_files() {
    umask(umask(Mode::S_IRWXO) | Mode::S_IRWXO);
}

/// Denies other users access to a data directory that an earlier release or an operator created. A shared directory such as `/tmp`
/// stays as it is.
fn hide(path: &Path) {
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
    fn a_folder_has_one_holder_at_a_time() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("a/b");
        let first = Folder::hold(&path).unwrap();
        let refused = Folder::hold(&path).unwrap_err().to_string();
        assert!(refused.contains("in use"), "{refused}");
        assert!(refused.contains(&std::process::id().to_string()), "{refused}");
        drop(first);
        Folder::hold(&path).unwrap();
    }

    #[test]
    fn a_folder_that_cannot_be_made_is_named() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("file");
        fs::write(&path, "").unwrap();
        let refused = format!("{:#}", Folder::hold(&path.join("folder")).unwrap_err());
        assert!(refused.contains(&path.display().to_string()), "{refused}");
    }
}
