//! Simulates power loss by discarding the unsynced data in a stopped process's files.
//!
//! A file is normally truncated to its length at the last sync, or to 0 if it was never synced. A write-ahead log may
//! instead keep its length, with random unsynced pages zeroed. Renames without a directory sync and in-place overwrites
//! are not modeled.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::UNIX_EPOCH;

use anyhow::{Context, Result};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use super::corrupt::FileKind;

/// The inode number and creation time (seconds, nanoseconds). The time is needed because inode numbers are reused.
type FileId = (u64, i64, u32);

/// The unit that a file system writes atomically.
const PAGE_BYTES: u64 = 4_096;

/// The length of each file at its last sync.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct SyncedLengths(BTreeMap<FileId, u64>);

// === impl SyncedLengths ===

impl SyncedLengths {
    /// Parses the sync log that `shim.c` writes. Each line has an inode number, a creation time and a length. An
    /// unterminated line is incomplete and ignored.
    pub fn parse(text: &str) -> SyncedLengths {
        let mut synced = BTreeMap::new();
        for line in text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
            let mut fields = line.split(' ');
            let mut next_field = || fields.next();
            let parse_line = || -> Option<(FileId, u64)> {
                let id = (next_field()?.parse().ok()?, next_field()?.parse().ok()?, next_field()?.parse().ok()?);
                Some((id, next_field()?.parse().ok()?))
            };
            // Later lines replace earlier ones.
            synced.extend({ parse_line }());
        }
        SyncedLengths(synced)
    }

    /// Discards the unsynced data of every file under `dir`, and returns the number of bytes lost.
    pub fn discard_unsynced(&self, dir: &Path) -> Result<u64> {
        let mut lost_bytes = 0;
        for entry in fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))? {
            let path = entry?.path();
            let metadata = fs::symlink_metadata(&path).with_context(|| format!("stat {}", path.display()))?;
            if metadata.is_dir() {
                lost_bytes += self.discard_unsynced(&path)?;
            } else if metadata.is_file() {
                let synced = self.0.get(&file_id(&metadata)?).copied().unwrap_or(0).min(metadata.len());
                // Seed from the length, so that the same file always loses the same data.
                let mut rng = SmallRng::seed_from_u64(metadata.len());
                let is_log = path.extension().is_some_and(|extension| extension == FileKind::Log.extension());
                let lost = File::options().write(true).open(&path).and_then(|file| {
                    if is_log && rng.random_bool(0.5) {
                        return zero_random_pages(&file, synced, metadata.len(), &mut rng);
                    }
                    file.set_len(synced).map(|()| metadata.len() - synced)
                });
                lost_bytes += lost.with_context(|| format!("truncate {}", path.display()))?;
            }
        }
        Ok(lost_bytes)
    }
}

/// Zeroes random pages in `from..to`, and returns the number of bytes zeroed.
fn zero_random_pages(file: &File, from: u64, to: u64, rng: &mut SmallRng) -> io::Result<u64> {
    let (mut offset, mut lost_bytes) = (from, 0);
    while offset < to {
        let end = ((offset / PAGE_BYTES + 1) * PAGE_BYTES).min(to);
        if rng.random_bool(0.5) {
            file.write_all_at(&[0; PAGE_BYTES as usize][..(end - offset) as usize], offset)?;
            lost_bytes += end - offset;
        }
        offset = end;
    }
    Ok(lost_bytes)
}

fn file_id(metadata: &Metadata) -> Result<FileId> {
    let created = metadata.created().context("this file system does not record creation times")?;
    let created = created.duration_since(UNIX_EPOCH).context("creation time before 1970")?;
    Ok((
        metadata.ino(),
        i64::try_from(created.as_secs()).context("creation time out of range")?,
        created.subsec_nanos(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_complete_line_per_file_wins() {
        let synced = SyncedLengths::parse("7 100 5 10\n8 100 6 1\n7 100 5 30\n7 100 5 4");
        assert_eq!(synced.0, BTreeMap::from([((7, 100, 5), 30), ((8, 100, 6), 1)]));
    }

    #[test]
    fn files_are_truncated_to_synced_length() {
        let dir = tempfile::tempdir().expect("temp dir");
        let [kept, truncated, never_synced] = ["kept", "cut", "never"].map(|name| dir.path().join(name));
        for path in [&kept, &truncated, &never_synced] {
            fs::write(path, "0123456789").expect("write the file");
        }
        let id_of = |path| file_id(&fs::metadata(path).expect("metadata")).expect("file ID");
        // A file may have shrunk since its last sync.
        let synced = SyncedLengths(BTreeMap::from([(id_of(&kept), 40), (id_of(&truncated), 4)]));
        assert_eq!(synced.discard_unsynced(dir.path()).expect("cut"), 16);
        let length = |path| fs::metadata(path).expect("metadata").len();
        assert_eq!((length(&kept), length(&truncated), length(&never_synced)), (10, 4, 0));
    }

    #[test]
    fn unsynced_log_tail_is_truncated_or_partly_zeroed() {
        let dir = tempfile::tempdir().expect("temp dir");
        let path = dir.path().join("000007.log");
        let (mut truncated, mut zeroed) = (0, 0);
        for length in 30_000..30_040 {
            fs::write(&path, vec![7; length]).expect("write the file");
            let synced = SyncedLengths(BTreeMap::from([(
                file_id(&fs::metadata(&path).expect("metadata")).expect("file ID"),
                5_000,
            )]));
            let lost_bytes = synced.discard_unsynced(dir.path()).expect("cut");
            let contents = fs::read(&path).expect("read");
            assert!(contents[..5_000].iter().all(|byte| *byte == 7), "synced data should be intact");
            if contents.len() == 5_000 {
                truncated += 1;
            } else {
                assert_eq!(contents.len(), length);
                assert_eq!(contents.iter().filter(|byte| **byte == 0).count() as u64, lost_bytes);
                zeroed += 1;
            }
        }
        assert!(truncated > 0 && zeroed > 0, "{truncated} truncated, {zeroed} zeroed");
    }
}
