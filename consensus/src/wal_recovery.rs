//! What is done about the write-ahead log before RocksDB reads it: a power cut may leave less than was written, and that is
//! damage only if somebody was promised it.
//!
//! Nothing is acknowledged before a sync that covers it has returned. So of what was written after the last sync any part may
//! be missing after a power cut, and the rest may be there: a file that ends earlier, sectors that read as zeros with others
//! behind them, a later file that is whole while the one before it is not. What remains must be a beginning of what was
//! written, for a later write may rest on an earlier one. So the log ends before the first thing that is missing.
//!
//! How far it was synced at least says the mark (`wal_mark`):
//!
//! - What is missing *below* the mark was promised. It is damage, and nothing is changed.
//! - What is missing *above* it is dropped with all that follows, if it looks as a power cut leaves it: the end of a file, or
//!   blank sectors. A disk that keeps what it has synced loses no promise by that, although the mark may be older than the
//!   truth: whatever was synced is there, and nothing that is there is dropped unless something before it is missing, which
//!   was then not synced, nor was anything after it.
//! - Whatever else cannot be read is for RocksDB to judge, which refuses it. A flipped bit in what was synced after the last
//!   mark is damage still.
//! - Without a mark (a store of an earlier release, or a mark that cannot be read) nothing is known to be promised. The log ends
//!   before the first blank sectors still, for RocksDB may pass over those in silence; all else is for RocksDB to judge.
//!
//! Two files follow one another if the second says of the first how long it was, as RocksDB writes down when it begins one.
//! Files that a flush has made superfluous take no harm here: RocksDB syncs a file of the log before a table is counted that
//! holds something of it, and at an opening they are gone before the first mark (`wal_mark`).

use std::fs::File;
use std::io;
use std::path::Path;

use rocksdb::{DB, Options};

use crate::error::StoreError;
use crate::wal_file::{Contents, LogFile};
use crate::wal_mark::Mark;

/// A file of the log as it was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Found {
    number: u64,
    length: u64,
    contents: Contents,
}

/// Where the log is to end: in which of its files, and how long that is then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct End {
    file: usize,
    length: u64,
}

/// Makes a folder ready to be opened, whatever a killed process or a power cut has left there. Nothing is changed without
/// need, so a store that is open elsewhere takes no harm: there, all that was written can be read.
pub(crate) fn prepare(folder: &Path) -> Result<(), StoreError> {
    let unreadable = |source| StoreError::Log { path: folder.to_owned(), source };
    if !folder.join("CURRENT").try_exists().map_err(unreadable)? {
        // Nothing was promised of a store that is not there; the mark of one that was deleted would accuse the next one.
        return Mark::forget(folder).map_err(unreadable);
    }
    let files = LogFile::all(folder).map_err(unreadable)?;
    let mark = Mark::read(folder);
    if mark.is_none() && files.is_empty() {
        return finish_creating(folder);
    }
    let found: Vec<Found> = files.iter().map(Found::read).collect::<io::Result<_>>().map_err(unreadable)?;
    if let Some(end) = judge(&found, mark)? {
        let dropped = end_at(&files, end).map_err(unreadable)?;
        tracing::warn!(
            bytes = dropped,
            "dropped the unsynced end of the write-ahead log, which was partly lost in a power failure"
        );
    }
    Ok(())
}

/// A process that is killed while it creates a store leaves one that names its first tables and has no log yet. RocksDB
/// takes that for a log that was lost, unless it is opened without looking for one, which begins it. Only such a store has
/// none of our column families.
fn finish_creating(folder: &Path) -> Result<(), StoreError> {
    let plain = Options::default();
    match DB::list_cf(&plain, folder) {
        Ok(families) if families == [rocksdb::DEFAULT_COLUMN_FAMILY_NAME] => {}
        // What is wrong with it comes out when it is opened.
        _ => return Ok(()),
    }
    DB::open(&plain, folder).map(drop).map_err(|source| StoreError::Open { path: folder.to_owned(), source })
}

/// Where the log ends, if that is before the end of its files; an error if something is missing that was promised.
fn judge(files: &[Found], known: Option<Mark>) -> Result<Option<End>, StoreError> {
    let mark = known.unwrap_or(Mark { log: 0, length: 0 });
    let damage = |log: u64, what: &str| {
        let Mark { log: marked, length } = mark;
        let what = format!("{log:06}.log {what}, but the log was synced up to byte {length} of {marked:06}.log");
        Err(StoreError::Damaged(what))
    };
    if files.last().is_none_or(|newest| newest.number < mark.log) {
        return damage(mark.log, "is missing");
    }
    for (at, file) in files.iter().enumerate() {
        let Found { number, length, contents } = *file;
        if number == mark.log && length < mark.length {
            return damage(number, "is truncated");
        }
        if let Some(end) = contents.blank {
            if number < mark.log || (number == mark.log && end <= mark.length) {
                return damage(number, "has a blank region in the middle");
            }
            return Ok(Some(End { file: at, length: contents.whole }));
        }
        let told = files.get(at + 1).and_then(|next| next.contents.before);
        if told.is_some_and(|(before, whole)| before == number && whole > length) {
            if number < mark.log {
                return damage(number, "is truncated");
            }
            return Ok(known.map(|_| End { file: at + 1, length: 0 }));
        }
    }
    Ok(None)
}

/// Has the log end there; how many bytes are gone. The last file first: whoever is interrupted finds the same end again.
fn end_at(files: &[LogFile], end: End) -> io::Result<u64> {
    let mut dropped = 0;
    for (at, file) in files.iter().enumerate().skip(end.file).rev() {
        let length = if at == end.file { end.length } else { 0 };
        dropped += file.length()?.saturating_sub(length);
        let file = File::options().write(true).open(&file.path)?;
        file.set_len(length)?;
        file.sync_all()?;
    }
    Ok(dropped)
}

// === impl Found ===

impl Found {
    fn read(file: &LogFile) -> io::Result<Self> {
        Ok(Self { number: file.number, length: file.length()?, contents: file.read()? })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::FileExt;
    use std::sync::Arc;

    use rocksdb::WriteBatch;
    use tempfile::TempDir;

    use super::*;
    use crate::config::StoreOptions;
    use crate::db::{Db, Family};
    use crate::testing::noise;
    use crate::wal_sync::WalSync;

    const SECTOR: u64 = 512;

    /// A store that is written to, and then loses its power.
    struct Written {
        folder: TempDir,
        db: Arc<Db>,
        wal: WalSync,
        keys: u64,
    }

    impl Written {
        fn new() -> Self {
            let folder = tempfile::tempdir().expect("folder");
            let db = Arc::new(Db::open(folder.path(), &StoreOptions::default()).expect("open"));
            let wal = WalSync::start(db.clone()).expect("thread");
            Self { folder, db, wal, keys: 0 }
        }

        /// Writes the next key, so that its record has this many bytes.
        fn put(&mut self, bytes: usize) {
            let mut batch = WriteBatch::default();
            let value = noise(self.keys, bytes - 32);
            batch.put_cf(self.db.family(Family::Data), self.keys.to_be_bytes(), value);
            self.db.write(batch).expect("write");
            self.keys += 1;
        }

        /// Records from here on begin where sectors do.
        fn align(&mut self) {
            let length = self.newest().1;
            self.put((2 * SECTOR - length % SECTOR) as usize);
            assert_eq!(self.newest().1 % SECTOR, 0);
        }

        fn sync(&self) {
            Mark::reach(&self.db, &self.wal).and_then(|mark| mark.write(self.folder.path())).expect("marked");
        }

        fn newest(&self) -> (u64, u64) {
            let newest = LogFile::all(self.folder.path()).expect("listed").pop().expect("a log");
            (newest.number, newest.length().expect("length"))
        }

        /// What is there when the power is back.
        fn cut(&self) -> Left {
            let folder = tempfile::tempdir().expect("folder");
            for entry in fs::read_dir(self.folder.path()).expect("listed") {
                let entry = entry.expect("entry");
                fs::copy(entry.path(), folder.path().join(entry.file_name())).expect("copied");
            }
            Left(folder)
        }
    }

    struct Left(TempDir);

    impl Left {
        fn log(&self, number: u64) -> File {
            File::options().write(true).open(self.0.path().join(format!("{number:06}.log"))).expect("a log")
        }

        fn blank(&self, number: u64, from: u64, sectors: usize) {
            self.log(number).write_all_at(&vec![0; sectors * SECTOR as usize], from).expect("blank");
        }

        /// How many keys are left. They are the first ones.
        fn open(&self) -> Result<u64, StoreError> {
            let db = Db::open(self.0.path(), &StoreOptions::default())?;
            let mut keys = db.range(Family::Data, &[], &[255]);
            keys.seek_to_first();
            let mut found = 0;
            while let Some(key) = keys.key() {
                assert_eq!(key, u64::to_be_bytes(found), "a later write without an earlier one");
                found += 1;
                keys.next();
            }
            Ok(found)
        }
    }

    #[test]
    fn a_store_whose_creation_was_cut_off_before_its_first_log_is_finished() {
        let folder = tempfile::tempdir().expect("folder");
        // Creating fails at this file, when CURRENT is written and no log is begun.
        let stray = folder.path().join("000099.log");
        fs::write(&stray, "").expect("written");
        Db::open(folder.path(), &StoreOptions::default()).err().expect("refused");
        fs::remove_file(&stray).expect("removed");
        assert!(folder.path().join("CURRENT").exists() && LogFile::all(folder.path()).expect("listed").is_empty());
        Db::open(folder.path(), &StoreOptions::default()).expect("finished");
        Db::open(folder.path(), &StoreOptions::default()).expect("opened again");
    }

    #[test]
    fn a_store_that_has_lost_its_log_is_damaged() {
        for marked in [false, true] {
            let mut written = Written::new();
            written.put(100);
            if marked {
                written.sync();
            }
            let left = written.cut();
            for log in LogFile::all(left.0.path()).expect("listed") {
                fs::remove_file(log.path).expect("removed");
            }
            assert!(left.open().expect_err("refused").is_damage());
        }
    }

    #[test]
    fn blank_sectors_above_the_mark_end_the_log_and_below_it_are_damage() {
        let mut written = Written::new();
        written.align();
        for _ in 0..10 {
            written.put(512);
        }
        written.sync();
        let synced = written.keys;
        written.align();
        let (log, end) = written.newest();
        for _ in 0..200 {
            written.put(512);
        }
        assert_eq!(written.cut().open().expect("opened"), written.keys);
        // A whole record, so that RocksDB would pass over it.
        let left = written.cut();
        left.blank(log, end + 5 * SECTOR, 1);
        assert_eq!(left.open().expect("opened"), synced + 1 + 5);
        assert_eq!(left.open().expect("opened again"), synced + 1 + 5);
        let left = written.cut();
        left.blank(log, 4 * SECTOR, 1);
        assert!(left.open().expect_err("refused").is_damage());
        assert!(left.open().expect_err("refused for good").is_damage());
    }

    #[test]
    fn without_a_mark_too_nothing_is_taken_from_behind_blank_sectors() {
        let mut written = Written::new();
        written.align();
        let (log, end) = written.newest();
        for _ in 0..200 {
            written.put(512);
        }
        // The next block of the log begins with a whole record, so RocksDB would go on there.
        let left = written.cut();
        left.blank(log, end + 5 * SECTOR, 1);
        assert_eq!(left.open().expect("opened"), 1 + 5);
    }

    #[test]
    fn the_mark_of_a_store_that_was_deleted_says_nothing_of_the_next_one() {
        let folder = tempfile::tempdir().expect("folder");
        Mark { log: 4_711, length: 1 }.write(folder.path()).expect("marked");
        Db::open(folder.path(), &StoreOptions::default()).map(drop).expect("made");
        Db::open(folder.path(), &StoreOptions::default()).map(drop).expect("opened again");
    }

    #[test]
    fn a_log_that_ends_before_the_mark_is_damaged() {
        let mut written = Written::new();
        written.put(100);
        let (log, end) = written.newest();
        written.put(100);
        written.sync();
        let left = written.cut();
        left.log(log).set_len(end).expect("cut");
        assert!(left.open().expect_err("refused").is_damage());
    }

    #[test]
    fn a_flipped_bit_is_damage_above_the_mark_too() {
        let mut written = Written::new();
        written.sync();
        let (log, end) = written.newest();
        for _ in 0..10 {
            written.put(2_000);
        }
        let left = written.cut();
        left.log(log).write_all_at(&[0x55], end + 3_000).expect("flipped");
        assert!(left.open().expect_err("refused").is_damage());
    }

    #[test]
    fn a_file_of_the_log_that_was_begun_after_something_lost_is_dropped() {
        let mut written = Written::new();
        written.sync();
        written.put(100);
        let (log, end) = written.newest();
        written.put(100);
        // Begins another file; the first is needed still.
        let mut other = WriteBatch::default();
        other.put_cf(written.db.family(Family::Local), b"other", b"family");
        written.db.write(other).expect("write");
        written.db.raw().flush_cf(written.db.family(Family::Local)).expect("flushed");
        written.put(100);
        assert!(written.newest().0 > log, "the test needs two files");
        assert_eq!(written.cut().open().expect("opened"), 3);
        let left = written.cut();
        left.log(log).set_len(end).expect("cut");
        assert_eq!(left.open().expect("opened"), 1);
        written.sync();
        let left = written.cut();
        left.log(log).set_len(end).expect("cut");
        assert!(left.open().expect_err("refused").is_damage());
    }

    /// Whatever part of the unsynced end is lost: the store opens, has all that was synced, and a beginning of the rest.
    #[test]
    fn a_power_cut_leaves_a_beginning_of_what_was_written_and_all_that_was_synced() {
        for seed in 0..40 {
            let mut dice =
                (0..).map(|roll| u64::from_le_bytes(noise(seed * 1_000 + roll, 8).try_into().expect("eight")));
            let mut roll = |below: u64| dice.next().expect("endless") % below;
            let mut written = Written::new();
            let sizes = [60, 512, 5_000, 90_000][roll(4) as usize];
            for _ in 0..roll(60) {
                written.put(40 + roll(sizes) as usize);
            }
            written.sync();
            let (synced, (log, from)) = (written.keys, written.newest());
            for _ in 0..roll(60) {
                written.put(40 + roll(sizes) as usize);
            }
            let left = written.cut();
            let mut end = written.newest().1;
            if roll(2) == 0 {
                end = from + roll(end - from + 1);
                left.log(log).set_len(end).expect("cut");
            }
            for page in from / 4_096..=end / 4_096 {
                let (at, to) = ((page * 4_096).max(from), ((page + 1) * 4_096).min(end));
                if at < to && roll(3) == 0 {
                    left.log(log).write_all_at(&vec![0; (to - at) as usize], at).expect("blank");
                }
            }
            let found = left.open().unwrap_or_else(|error| panic!("seed {seed}: {error:?}"));
            assert!((synced..=written.keys).contains(&found), "seed {seed}: {found} of {synced} to {}", written.keys);
        }
    }
}
