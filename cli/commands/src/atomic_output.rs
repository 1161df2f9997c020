//! Writes output files atomically. A file gets its final name only when it is complete, so that a partial export cannot
//! be mistaken for a full one.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::output;

/// An output in progress: stdout, or a `.part` file that is renamed when it is complete.
pub enum AtomicOutput {
    Stdout,
    File { out: BufWriter<File>, temp_path: PathBuf, path: PathBuf },
}

// === impl AtomicOutput ===

impl AtomicOutput {
    /// Creates a file that only its owner can read. Writes to stdout if `path` is `None` or `-`.
    pub fn create(path: Option<PathBuf>) -> Result<AtomicOutput> {
        let Some(path) = path else { return Ok(AtomicOutput::Stdout) };
        AtomicOutput::with_mode(path, 0o600)
    }

    /// Creates a file with the permissions `mode`, minus the umask. Writes to stdout if `path` is `-`.
    pub fn with_mode(path: PathBuf, mode: u32) -> Result<AtomicOutput> {
        if output::reserve_if_stdout(&path) {
            return Ok(AtomicOutput::Stdout);
        }
        let temp_path = PathBuf::from(format!("{}.part", path.display()));
        // A leftover temporary file would keep its old permissions. If it cannot be removed, `open` fails below.
        let _ = std::fs::remove_file(&temp_path);
        let file = File::options().write(true).create_new(true).mode(mode).open(&temp_path);
        let file = file.with_context(|| format!("cannot write {}", temp_path.display()))?;
        Ok(AtomicOutput::File { out: BufWriter::new(file), temp_path, path })
    }

    /// Appends `bytes` to the output.
    pub fn write(&mut self, bytes: &[u8]) -> Result<()> {
        match self {
            AtomicOutput::Stdout => Ok(io::stdout().lock().write_all(bytes)?),
            AtomicOutput::File { out, temp_path, .. } => {
                out.write_all(bytes).with_context(|| format!("cannot write {}", temp_path.display()))
            }
        }
    }

    /// Deletes the temporary file. Ignores failures, because the caller already has an error to report.
    pub fn discard(self) {
        if let AtomicOutput::File { temp_path, .. } = self {
            let _ = std::fs::remove_file(temp_path);
        }
    }

    /// Syncs the file and renames it into place. Returns its path, or `None` for stdout.
    pub fn finish(self) -> Result<Option<PathBuf>> {
        let AtomicOutput::File { out, temp_path, path } = self else {
            io::stdout().lock().flush()?;
            return Ok(None);
        };
        let error_context = || format!("cannot write {}", temp_path.display());
        let out = out.into_inner().map_err(io::IntoInnerError::into_error).with_context(error_context)?;
        out.sync_all().with_context(error_context)?;
        std::fs::rename(&temp_path, &path).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Some(path))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn leftover_temp_file_does_not_affect_permissions() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("clear.csv");
        let mut abandoned = AtomicOutput::with_mode(path.clone(), 0o666).unwrap();
        abandoned.write(b"broken off").unwrap();
        drop(abandoned);
        AtomicOutput::with_mode(path.clone(), 0o600).unwrap().finish().unwrap();
        let metadata = path.metadata().unwrap();
        assert_eq!((metadata.permissions().mode() & 0o777, metadata.len()), (0o600, 0));
    }
}
