//! What a store says of its process, read without opening it: no file in its folder is written, and whoever has it open does
//! not notice.

use std::path::Path;

use rocksdb::{DB, Options};

use crate::db::Family;
use crate::error::StoreError;
use crate::store::Store;

impl Store {
    /// The values of these keys as [`Self::local_get`] would give them. Takes as long as reading the write-ahead log. Blocks.
    pub fn peek<const N: usize>(folder: &Path, keys: [&[u8]; N]) -> Result<[Option<Vec<u8>>; N], StoreError> {
        let failed = |source| StoreError::Open { path: folder.to_owned(), source };
        let local = Family::Local.name();
        let db = DB::open_cf_for_read_only(&Options::default(), folder, [local], false).map_err(failed)?;
        let family = db.cf_handle(local).expect("opening gave every family that was asked for");
        let mut values = [const { None }; N];
        for (key, value) in keys.iter().zip(&mut values) {
            *value = db.get_cf(family, key).map_err(StoreError::Read)?;
        }
        Ok(values)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use super::*;
    use crate::config::StoreOptions;

    fn files(folder: &Path) -> BTreeMap<String, Vec<u8>> {
        let entries = fs::read_dir(folder).expect("listed").map(|entry| entry.expect("entry"));
        entries
            .map(|entry| (entry.file_name().to_string_lossy().into_owned(), fs::read(entry.path()).expect("read")))
            .collect()
    }

    #[test]
    fn a_peek_finds_what_was_written_and_changes_no_file() {
        let folder = tempfile::tempdir().expect("folder");
        let store = Store::open(folder.path(), StoreOptions::default()).expect("open");
        store.local_put_sync(b"id", b"7").expect("put");
        let peek = || Store::peek(folder.path(), [b"id", b"no"]).expect("peek");
        assert_eq!(peek(), [Some(b"7".to_vec()), None], "while it is open");
        drop(store);
        let before = files(folder.path());
        assert_eq!(peek(), [Some(b"7".to_vec()), None]);
        assert_eq!(files(folder.path()), before);
    }
}
