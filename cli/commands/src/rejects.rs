//! The `--rejects` file, which receives the lines that failed to import. They contain personal data, so the file is
//! created readable only by its owner.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use dnc_files::RejectTable;

use crate::output;

/// Call this before an import starts. Fails if the file cannot be written, and deletes the rows of an earlier run.
pub fn prepare(path: &Path, inputs: &[PathBuf]) -> Result<()> {
    ensure_not_input(path, inputs)?;
    // Never delete stdout, a device or a symlink.
    if output::reserve_if_stdout(path)
        || path.symlink_metadata().is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
    {
        return Ok(());
    }
    create(path)?;
    // If the directory is read-only, the file stays empty.
    let _ = std::fs::remove_file(path);
    Ok(())
}

/// Fails if writing to `path` would overwrite an input file.
fn ensure_not_input(path: &Path, inputs: &[PathBuf]) -> Result<()> {
    if output::reserve_if_stdout(path) {
        return Ok(());
    }
    let Ok(canonical) = path.canonicalize() else { return Ok(()) };
    let is_input = inputs.iter().any(|file| file.canonicalize().is_ok_and(|file| file == canonical));
    ensure!(!is_input, "{} is an input file; choose another file for --rejects", path.display());
    Ok(())
}

/// Creates or truncates the file.
pub fn create(path: &Path) -> Result<File> {
    output::open(path, OpenOptions::new().write(true).create(true).truncate(true).mode(0o600))
        .with_context(|| format!("cannot write {}", path.display()))
}

/// The size limit for the rejected rows, which are collected in memory.
pub fn max_bytes(path: Option<&Path>) -> usize {
    path.map_or(0, |_| 256 << 20)
}

/// Writes the file, if there is a path and a rejected row.
pub fn write(path: Option<&Path>, table: &mut RejectTable) -> Result<()> {
    let text = table.take();
    let Some(path) = path.filter(|_| !text.is_empty()) else { return Ok(()) };
    create(path)?.write_all(&text).with_context(|| format!("cannot write {}", path.display()))?;
    let part = if table.is_truncated { "the first 256 MiB of " } else { "" };
    output::note(format_args!("wrote {part}{} to {}", output::counted(table.rows, "rejected line"), path.display()));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prepare_rejects_unwritable_path_and_deletes_old_rows() {
        let dir = tempfile::tempdir().unwrap();
        assert!(prepare(&dir.path().join("missing/rejects.csv"), &[]).is_err());
        let path = dir.path().join("rejects.csv");
        std::fs::write(&path, "old rows").unwrap();
        prepare(&path, &[]).unwrap();
        assert!(!path.exists());
    }

    #[test]
    fn input_file_is_not_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("list.csv");
        assert!(ensure_not_input(&path, std::slice::from_ref(&path)).is_ok(), "the file does not exist yet");
        create(&path).unwrap();
        assert!(ensure_not_input(&path, std::slice::from_ref(&path)).is_err());
        assert!(ensure_not_input(&dir.path().join("other.csv"), &[path]).is_ok());
    }
}
