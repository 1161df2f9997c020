//! How far the write-ahead log was synced, kept beside it on disk: what is lost below this mark was promised to somebody,
//! what is lost above it was not (see `wal_recovery`).
//!
//! The mark is one line in one sector, so a power cut leaves the old one or the new one. It is written after a sync has made
//! it true, about once a second and by a thread of its own, so that no write waits for it. It may be older than the truth,
//! and never newer.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rocksdb::{WriteBatch, WriteOptions};
use xxhash_rust::xxh3::xxh3_64;

use crate::db::Db;
use crate::periodic::Periodic;
use crate::wal_file::LogFile;
use crate::wal_sync::WalSync;

/// All files of the log below `log` were synced to their ends, and this one up to `length`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mark {
    pub(crate) log: u64,
    pub(crate) length: u64,
}

/// The file, in the folder of the store.
const FILE: &str = "wal-synced";

/// What its line begins with. One that begins otherwise says nothing to this release.
const FORM: &str = "dnc-wal-synced-1";

/// How old the mark may become while somebody writes.
const INTERVAL: Duration = Duration::from_secs(1);

// === impl Mark ===

impl Mark {
    /// The mark in a folder; none if there is none that can be read.
    pub(crate) fn read(folder: &Path) -> Option<Self> {
        let text = fs::read_to_string(folder.join(FILE)).ok()?;
        let (line, checksum) = text.trim_end().rsplit_once(' ')?;
        let mut words = line.split(' ');
        if checksum != check(line) || words.next() != Some(FORM) {
            return None;
        }
        Some(Self { log: words.next()?.parse().ok()?, length: words.next()?.parse().ok()? })
    }

    /// Deletes the mark in a folder, if there is one.
    pub(crate) fn forget(folder: &Path) -> io::Result<()> {
        match fs::remove_file(folder.join(FILE)) {
            Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(()),
            done => done,
        }
    }

    /// Writes the mark over the one before; on disk when it returns.
    pub(crate) fn write(self, folder: &Path) -> io::Result<()> {
        let file = File::options().create(true).truncate(false).write(true).open(folder.join(FILE))?;
        // Always of one length.
        let line = format!("{FORM} {:020} {:020}", self.log, self.length);
        file.write_all_at(format!("{line} {}\n", check(&line)).as_bytes(), 0)?;
        file.sync_data()
    }

    /// Syncs the log of an open store, and says how far it is synced at least.
    pub(crate) fn reach(db: &Db, wal: &WalSync) -> io::Result<Self> {
        let newest = LogFile::all(db.raw().path())?.pop().ok_or(io::ErrorKind::NotFound)?;
        let mark = Self { log: newest.number, length: newest.length()? };
        // RocksDB may be about to move to the newest file, and a sync would not reach that yet. No write passes it
        // meanwhile, so once this one is through, it has moved. (It goes to the log alone.) While RocksDB holds writes back it
        // fails instead of waiting: the store may be about to close, and the mark may stay as old as it is.
        let mut passes = WriteBatch::default();
        passes.put_log_data(b"mark");
        let mut options = WriteOptions::default();
        options.set_no_slowdown(true);
        db.raw().write_opt(passes, &options).map_err(io::Error::other)?;
        wal.wait_blocking()?;
        Ok(mark)
    }
}

fn check(line: &str) -> String {
    format!("{:016x}", xxh3_64(line.as_bytes()))
}

/// Writes the first mark of a store that was just opened, then keeps it up to date for as long as what this returns is held.
/// A mark that cannot be written stays as old as it is: then less is known to be damage.
///
/// The first is on disk before anything can be promised in this life. So is, by the sync of the folder, that those logs are
/// gone which opening has made superfluous: what comes after one that came back would be taken for its sequel.
pub(crate) fn keep(db: Arc<Db>, wal: Arc<WalSync>) -> io::Result<Periodic> {
    renew(&db, &wal);
    if let Err(error) = File::open(db.raw().path()).and_then(|folder| folder.sync_all()) {
        tracing::warn!(%error, "failed to sync the store's directory");
    }
    let mut marked = wal.counters().served;
    Periodic::start("raft-wal-mark", INTERVAL, move |_| {
        let served = wal.counters().served;
        if served != marked && wal.failure().is_none() {
            renew(&db, &wal);
            // Its own sync was served too, if it came to that.
            marked = wal.counters().served.min(served + 1);
        }
    })
}

fn renew(db: &Db, wal: &WalSync) {
    let renewed = Mark::reach(db, wal).and_then(|mark| mark.write(db.raw().path()));
    if let Err(error) = renewed {
        tracing::warn!(%error, "failed to record the synced position of the write-ahead log");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::StoreOptions;
    use crate::store::Store;

    #[test]
    fn a_mark_is_read_as_it_was_written_and_a_torn_one_is_none() {
        let folder = tempfile::tempdir().expect("folder");
        assert_eq!(Mark::read(folder.path()), None);
        for mark in [Mark { log: 7, length: u64::MAX }, Mark { log: 12, length: 0 }] {
            mark.write(folder.path()).expect("write");
            assert_eq!(Mark::read(folder.path()), Some(mark));
        }
        let path = folder.path().join(FILE);
        let text = fs::read(&path).expect("read");
        for torn in [&text[..text.len() / 2], &[0; 80], b""] {
            fs::write(&path, torn).expect("write");
            assert_eq!(Mark::read(folder.path()), None);
        }
    }

    #[test]
    fn the_mark_of_a_closed_store_reaches_to_the_last_synced_write() {
        let folder = tempfile::tempdir().expect("folder");
        let store = Store::open(folder.path(), StoreOptions::default()).expect("open");
        let first = Mark::read(folder.path()).expect("it is there before anything is promised");
        assert_eq!(first.log, LogFile::all(folder.path()).expect("listed").pop().expect("a log").number);
        store.local_put_sync(b"key", &[7; 1_000]).expect("put");
        drop(store);
        let last = Mark::read(folder.path()).expect("a mark");
        assert!(last.log == first.log && last.length > first.length + 1_000, "{first:?}, {last:?}");
    }
}
