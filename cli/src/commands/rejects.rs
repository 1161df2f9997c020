//! The file of lines that did not load: they hold personal data, so only its owner can read it.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::output;

/// Refuses to write over a file that is read, before anything is done.
pub fn check(path: &Path, read: &[PathBuf]) -> Result<()> {
    if output::takes_stdout(path) {
        return Ok(());
    }
    let Ok(there) = path.canonicalize() else { return Ok(()) };
    let is_read = read.iter().any(|file| file.canonicalize().is_ok_and(|file| file == there));
    ensure!(!is_read, "{} is an input file; choose another file for --rejects", path.display());
    Ok(())
}

/// The file, empty.
pub fn create(path: &Path) -> Result<File> {
    output::open(path, OpenOptions::new().write(true).create(true).truncate(true).mode(0o600))
        .with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_read_is_not_written_over() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("list.csv");
        assert!(check(&path, std::slice::from_ref(&path)).is_ok(), "there is none yet");
        create(&path).unwrap();
        assert!(check(&path, std::slice::from_ref(&path)).is_err());
        assert!(check(&folder.path().join("other.csv"), &[path]).is_ok());
    }
}
