//! The file of lines that did not load: they hold personal data, so only its owner can read it.

use std::fs::{File, OpenOptions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use dnc_optouts::file::RejectTable;

use crate::output;

/// Before anything is done: fails if the file cannot be written, and deletes the rows of an earlier run.
pub fn prepare(path: &Path, read: &[PathBuf]) -> Result<()> {
    check(path, read)?;
    // Standard output, a device or a link is not ours to delete.
    if output::takes_stdout(path) || path.symlink_metadata().is_ok_and(|it| !it.is_file() && !it.is_dir()) {
        return Ok(());
    }
    create(path)?;
    // If the directory is read-only, the file stays empty.
    let _ = std::fs::remove_file(path);
    Ok(())
}

/// Refuses to write over a file that is read.
fn check(path: &Path, read: &[PathBuf]) -> Result<()> {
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

/// The file of `--rejects`. It is created with the first rejected row.
pub struct RejectFile {
    path: Option<PathBuf>,
    file: Option<BufWriter<File>>,
    table: RejectTable,
}

impl RejectFile {
    /// Without a path, rows are discarded.
    pub fn new(path: Option<PathBuf>) -> Self {
        Self { table: RejectTable::new(if path.is_some() { usize::MAX } else { 0 }), path, file: None }
    }

    /// Writes the rows that `fill` adds, and returns its result.
    pub fn add<T>(&mut self, fill: impl FnOnce(&mut RejectTable) -> T) -> Result<T> {
        let result = fill(&mut self.table);
        let text = self.table.take();
        if let Some(path) = self.path.as_ref().filter(|_| !text.is_empty()) {
            let file = match &mut self.file {
                Some(file) => file,
                none => none.insert(BufWriter::new(create(path)?)),
            };
            file.write_all(&text).with_context(|| format!("cannot write {}", path.display()))?;
        }
        Ok(result)
    }

    /// Flushes the file, if there is one, and prints where it is.
    pub fn finish(self) -> Result<()> {
        let Some((path, mut file)) = self.path.zip(self.file) else { return Ok(()) };
        file.flush().with_context(|| format!("cannot write {}", path.display()))?;
        output::note(format_args!("wrote {} rejected lines to {}", self.table.rows, path.display()));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unwritable_path_fails_first_and_the_rows_of_an_earlier_run_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        assert!(prepare(&folder.path().join("missing/rejects.csv"), &[]).is_err());
        let path = folder.path().join("rejects.csv");
        std::fs::write(&path, "old rows").unwrap();
        prepare(&path, &[]).unwrap();
        assert!(!path.exists());
    }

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
