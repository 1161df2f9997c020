//! A point-in-time view of a group's state, for reads of several keys that must be consistent with each other.

use std::ops::ControlFlow;

use rocksdb::Snapshot;

use crate::error::StoreError;
use crate::storage::db::{Family, range_options};
use crate::storage::keyspace::{Keyspace, for_each_pair};

/// A snapshot of a [`Keyspace`] that does not see later writes.
pub struct ReadView<'a> {
    state: &'a Keyspace,
    snapshot: Snapshot<'a>,
}

// === impl Keyspace ===

impl Keyspace {
    /// Returns a consistent view of the current state.
    pub fn read_view(&self) -> ReadView<'_> {
        ReadView { state: self, snapshot: self.db().raw().snapshot() }
    }
}

// === impl ReadView ===

impl ReadView<'_> {
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let db = self.state.db();
        let result = self.snapshot.get_cf(db.family(Family::Data), self.state.full_key(key));
        result.map_err(|source| db.read_error(source))
    }

    /// Returns the last key with `prefix` that starts with `last`, or sorts before it.
    pub fn last_key(&self, prefix: &[u8], last: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let Some((_, to)) = self.state.range(last, last) else { return Ok(None) };
        let (db, options) = (self.state.db(), range_options(&self.state.full_key(prefix), &to));
        let mut keys = self.snapshot.raw_iterator_cf_opt(db.family(Family::Data), options);
        keys.seek_to_last();
        keys.status().map_err(|source| db.read_error(source))?;
        Ok(keys.key().map(|key| key[self.state.prefix().len()..].to_vec()))
    }

    /// Calls `f` as [`Keyspace::scan_from`] does, but does not fill the block cache: backups, exports and searches read
    /// each page once.
    pub fn scan_from(
        &self,
        prefix: &[u8],
        start: &[u8],
        f: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        let Some((from, to)) = self.state.range(prefix, start) else { return Ok(()) };
        let db = self.state.db();
        let mut options = range_options(&from, &to);
        options.fill_cache(false);
        for_each_pair(db, self.snapshot.raw_iterator_cf_opt(db.family(Family::Data), options), f)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rocksdb::WriteBatch;

    use super::*;
    use crate::config::StoreOptions;
    use crate::storage::db::Db;
    use crate::storage::keyspace::Epochs;
    use crate::types::GroupId;

    #[test]
    fn later_writes_are_not_visible() {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Arc::new(Db::open(dir.path(), &StoreOptions::default()).expect("open"));
        let state = Epochs::new(db.clone()).open(GroupId(1), 0).expect("open the epoch");
        let write = |change: &dyn Fn(&mut WriteBatch)| {
            let mut batch = WriteBatch::default();
            change(&mut batch);
            db.write(batch).expect("write");
        };
        let family = db.family(Family::Data);
        write(&|batch| [b"a1", b"a2"].iter().for_each(|key| batch.put_cf(family, state.full_key(*key), b"before")));
        let view = state.read_view();
        write(&|batch| {
            batch.delete_cf(family, state.full_key(b"a1"));
            batch.put_cf(family, state.full_key(b"a3"), b"after");
        });
        assert_eq!(view.get(b"a1").expect("get").as_deref(), Some(b"before".as_slice()));
        let mut keys = Vec::new();
        let collect = |key: &[u8], _: &[u8]| {
            keys.push(key.to_vec());
            ControlFlow::Continue(())
        };
        view.scan_from(b"a", b"a", collect).expect("scan");
        assert_eq!(keys, [b"a1", b"a2"]);
    }
}
