//! Corrupts the RocksDB files of a stopped process, as a faulty disk would.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

/// A kind of RocksDB file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// SST files.
    Table,
    /// Write-ahead logs.
    Log,
}

// === impl FileKind ===

impl FileKind {
    /// The file name extension, without the dot.
    pub fn extension(self) -> &'static str {
        match self {
            FileKind::Table => "sst",
            FileKind::Log => "log",
        }
    }

    /// Returns the size and path of each non-empty file of this kind in `dir`, largest last.
    fn files(self, dir: &Path) -> Result<Vec<(u64, PathBuf)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == self.extension()) {
                files.push((fs::metadata(&path).context("stat a file")?.len(), path));
            }
        }
        files.retain(|(length, _)| *length > 0);
        files.sort();
        ensure!(!files.is_empty(), "there is no non-empty .{} file", self.extension());
        Ok(files)
    }
}

/// Flips one bit in each file of `kind`, at `permille` thousandths of the file's length.
pub fn flip_bits(dir: &Path, kind: FileKind, permille: u64) -> Result<()> {
    for (length, path) in kind.files(dir)? {
        let file = File::options().read(true).write(true).open(&path).context("open a file")?;
        let offset = length * permille.min(999) / 1_000;
        let mut byte = [0];
        file.read_exact_at(&mut byte, offset).context("read a byte")?;
        byte[0] ^= 0x10;
        file.write_all_at(&byte, offset).with_context(|| format!("flip a bit of {}", path.display()))?;
    }
    Ok(())
}

/// Appends `bytes` bytes of a partial record to the largest write-ahead log, as if the power had failed during a write.
pub fn append_torn_record(dir: &Path, bytes: u64) -> Result<()> {
    let (_, path) = FileKind::Log.files(dir)?.pop().context("no write-ahead log found")?;
    let file = File::options().write(true).open(&path).context("open a log")?;
    let end = file.metadata().context("stat a log")?.len();
    // These bytes do not form a record with a valid checksum.
    let torn: Vec<u8> = (0..bytes).map(|offset| u8::try_from(offset * 151 % 251).unwrap_or(1)).collect();
    file.write_all_at(&torn, end).with_context(|| format!("tear {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flips_one_bit_in_each_matching_file() {
        let dir = tempfile::tempdir().expect("temp dir");
        let path = |name: &str| dir.path().join(name);
        fs::write(path("1.sst"), "short").expect("write the file");
        fs::write(path("2.sst"), "a longer one").expect("write the file");
        fs::write(path("3.log"), "no table at all").expect("write the file");
        flip_bits(dir.path(), FileKind::Table, 0).expect("flip the bits");
        assert_eq!(fs::read_to_string(path("1.sst")).expect("read"), "chort");
        assert_eq!(fs::read_to_string(path("2.sst")).expect("read"), "q longer one");
        append_torn_record(dir.path(), 3).expect("append a partial record");
        assert_eq!(fs::metadata(path("3.log")).expect("metadata").len(), 18);
    }

    #[test]
    fn fails_without_matching_files() {
        let dir = tempfile::tempdir().expect("temp dir");
        assert!(flip_bits(dir.path(), FileKind::Table, 500).is_err());
    }
}
