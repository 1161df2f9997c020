//! Exports: under their own name only when they are whole, for half of one must not be taken for all.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::output;

/// An export under way, into a file or to standard output.
pub enum Whole {
    Stdout,
    File { out: BufWriter<File>, part: PathBuf, path: PathBuf },
}

// === impl Whole ===

impl Whole {
    /// Into this file, or to standard output if there is none or it is `-`. Only its owner can read the file.
    pub fn create(path: Option<PathBuf>) -> Result<Whole> {
        let Some(path) = path else { return Ok(Whole::Stdout) };
        Whole::with_mode(path, 0o600)
    }

    /// Into a file with these permissions, less the umask.
    pub fn with_mode(path: PathBuf, mode: u32) -> Result<Whole> {
        if output::takes_stdout(&path) {
            return Ok(Whole::Stdout);
        }
        let part = PathBuf::from(format!("{}.part", path.display()));
        // One that was left behind would keep its permissions. If it cannot be removed, opening says so.
        let _ = std::fs::remove_file(&part);
        let file = File::options().write(true).create_new(true).mode(mode).open(&part);
        let file = file.with_context(|| format!("cannot write {}", part.display()))?;
        Ok(Whole::File { out: BufWriter::new(file), part, path })
    }

    /// Adds the next piece.
    pub fn write(&mut self, piece: &[u8]) -> Result<()> {
        match self {
            Whole::Stdout => Ok(io::stdout().lock().write_all(piece)?),
            Whole::File { out, part, .. } => {
                out.write_all(piece).with_context(|| format!("cannot write {}", part.display()))
            }
        }
    }

    /// Deletes what was written, as far as it can: the caller has an error of its own to tell.
    pub fn discard(self) {
        if let Whole::File { part, .. } = self {
            let _ = std::fs::remove_file(part);
        }
    }

    /// That was all. Where it is, if it is a file.
    pub fn finish(self) -> Result<Option<PathBuf>> {
        let Whole::File { out, part, path } = self else {
            io::stdout().lock().flush()?;
            return Ok(None);
        };
        let write = || format!("cannot write {}", part.display());
        let out = out.into_inner().map_err(io::IntoInnerError::into_error).with_context(write)?;
        out.sync_all().with_context(write)?;
        std::fs::rename(&part, &path).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Some(path))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_file_has_its_own_permissions_though_a_part_was_left_behind() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("clear.csv");
        let mut left = Whole::with_mode(path.clone(), 0o666).unwrap();
        left.write(b"broken off").unwrap();
        drop(left);
        Whole::with_mode(path.clone(), 0o600).unwrap().finish().unwrap();
        let written = path.metadata().unwrap();
        assert_eq!((written.permissions().mode() & 0o777, written.len()), (0o600, 0));
    }
}
