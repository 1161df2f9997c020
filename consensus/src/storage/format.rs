//! The store's format version, which a release checks to determine whether it can read the store.
//!
//! | format | values |
//! | --- | --- |
//! | 1 | the encoding of release 0.1 |
//! | 2 | the current encoding of `codec`, plus any remaining format 1 values |
//!
//! Opening a store upgrades it to the current version, because it may then contain values that an older release would
//! mistake for corruption. Every release rejects a store whose version is newer than its own.

use std::path::Path;

use rocksdb::{DB, Options, WriteBatch, WriteOptions};

use crate::error::StoreError;
use crate::storage::db::{Db, Family};

/// The format that this release writes. It also reads all earlier formats.
const CURRENT_VERSION: u32 = 2;

/// Precedes the version number in the stored marker.
const MARKER_PREFIX: &str = "dnc-consensus ";

/// The marker's key in `raft_state`. It is shorter than every record key, so it cannot collide with one.
const MARKER_KEY: &[u8] = b"format";

/// Rejects a store from a newer release. Opens it read-only, because opening it for writing would modify its files.
pub(crate) fn check_supported(path: &Path) -> Result<(), StoreError> {
    if !path.join("CURRENT").exists() {
        return Ok(());
    }
    let state = Family::State.name();
    let marker =
        DB::open_cf_for_read_only(&Options::default(), path, [state], /* error_if_log_file_exist */ false)
            .and_then(|db| db.cf_handle(state).map_or(Ok(None), |family| db.get_cf(family, MARKER_KEY)));
    match marker {
        Ok(Some(marker)) => parse_version(path, &marker).map(drop),
        // The read-write open that follows detects and reports any other problem.
        Ok(None) | Err(_) => Ok(()),
    }
}

/// Durably marks the store with the current format. Must run before any other write.
pub(crate) fn upgrade(db: &Db, path: &Path) -> Result<(), StoreError> {
    if let Some(marker) = db.get(Family::State, MARKER_KEY)?
        && parse_version(path, &marker)? == CURRENT_VERSION
    {
        return Ok(());
    }
    let mut batch = WriteBatch::default();
    batch.put_cf(db.family(Family::State), MARKER_KEY, format!("{MARKER_PREFIX}{CURRENT_VERSION}"));
    let mut options = WriteOptions::default();
    options.set_sync(true);
    db.raw().write_opt(batch, &options).map_err(StoreError::Write)
}

/// Parses a format marker. Fails if this release cannot read that format.
fn parse_version(path: &Path, marker: &[u8]) -> Result<u32, StoreError> {
    let text = String::from_utf8_lossy(marker);
    match text.strip_prefix(MARKER_PREFIX).and_then(|number| number.parse().ok()) {
        Some(number @ 1..=CURRENT_VERSION) => Ok(number),
        Some(found) if found > CURRENT_VERSION => {
            Err(StoreError::NewerFormat { path: path.to_owned(), found, newest: CURRENT_VERSION })
        }
        _ => Err(StoreError::UnknownFormat { path: path.to_owned(), found: text.into_owned() }),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::config::StoreOptions;

    fn open(path: &Path) -> Result<Db, StoreError> {
        Db::open(path, &StoreOptions::default())
    }

    fn stored_format(db: &Db) -> String {
        String::from_utf8(db.get(Family::State, MARKER_KEY).expect("get").expect("a format")).expect("text")
    }

    /// Creates a store with the given format marker.
    fn store_with_format(format: &str) -> tempfile::TempDir {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = open(dir.path()).expect("open");
        let mut batch = WriteBatch::default();
        batch.put_cf(db.family(Family::State), MARKER_KEY, format);
        db.write(batch).expect("write");
        dir
    }

    fn files(dir: &Path) -> BTreeMap<std::ffi::OsString, Vec<u8>> {
        let files = std::fs::read_dir(dir).expect("read dir").map(|file| file.expect("file"));
        files.map(|file| (file.file_name(), std::fs::read(file.path()).expect("read"))).collect()
    }

    #[test]
    fn opening_upgrades_a_release_0_1_store() {
        let dir = store_with_format("dnc-consensus 1");
        assert_eq!(stored_format(&open(dir.path()).expect("upgrade")), "dnc-consensus 2");
        assert_eq!(stored_format(&open(dir.path()).expect("opened again")), "dnc-consensus 2");
    }

    #[test]
    fn newer_format_is_rejected_without_modifying_files() {
        let dir = store_with_format("dnc-consensus 3");
        let before = files(dir.path());
        let error = open(dir.path()).err().expect("should be rejected");
        assert!(matches!(error, StoreError::NewerFormat { found: 3, newest: 2, .. }), "{error:?}");
        assert!(error.to_string().contains("was written by a newer release"), "{error}");
        assert!(!error.is_corruption());
        assert!(files(dir.path()) == before, "the store's files were modified");
    }

    #[test]
    fn unknown_format_is_rejected() {
        for format in ["dnc-consensus 0", "dnc-consensus", "something else"] {
            let error = open(store_with_format(format).path()).err();
            assert!(matches!(&error, Some(StoreError::UnknownFormat { found, .. }) if found == format), "{error:?}");
        }
    }
}
