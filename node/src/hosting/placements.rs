//! Records which replicas were placed on this node, and at which catalog revision. A placement is durable before its
//! replica starts.
//!
//! A replica's data is deleted when a catalog newer than its placement no longer lists it. Older catalogs are ignored:
//! a node that restarts with a stale catalog must not delete replicas that it received later. The meta leader's
//! reconciler makes a replica a group member only once the node reports a placement at least as new as the move.

use std::collections::BTreeMap;

use dnc_consensus::{Store, StoreError};
use dnc_core::base::ids::ShardId;

const PREFIX: &[u8] = b"node/placed/";

/// The placements of this node.
pub struct Placements {
    store: Store,
    revisions: BTreeMap<ShardId, u64>,
}

// === impl Placements ===

impl Placements {
    /// Loads the placements saved by earlier runs. Blocks on disk I/O.
    pub fn read(store: Store) -> Result<Self, StoreError> {
        let mut revisions = BTreeMap::new();
        for (key, value) in store.local_scan(PREFIX)? {
            let shard = key[PREFIX.len()..].try_into().map(u32::from_be_bytes);
            let revision = value.as_slice().try_into().map(u64::from_be_bytes);
            let (Ok(shard), Ok(revision)) = (shard, revision) else {
                return Err(StoreError::Corrupt("failed to decode a replica placement".to_owned()));
            };
            revisions.insert(ShardId(shard), revision);
        }
        Ok(Self { store, revisions })
    }

    /// The catalog revision that placed a replica of `shard` on this node.
    pub fn revision(&self, shard: ShardId) -> Option<u64> {
        self.revisions.get(&shard).copied()
    }

    /// The shards that were placed on this node before `revision`.
    pub fn placed_before(&self, revision: u64) -> impl Iterator<Item = ShardId> + '_ {
        self.revisions.iter().filter(move |(_, placed)| **placed < revision).map(|(shard, _)| *shard)
    }

    /// Records a placement durably. Blocks on disk I/O.
    pub fn record(&mut self, shard: ShardId, revision: u64) -> Result<(), StoreError> {
        self.store.local_put_sync(&key(shard), &revision.to_be_bytes())?;
        self.revisions.insert(shard, revision);
        Ok(())
    }

    /// Removes a placement after the replica's data has been deleted. Blocks on disk I/O.
    pub fn remove(&mut self, shard: ShardId) -> Result<(), StoreError> {
        self.store.local_delete_sync(&key(shard))?;
        self.revisions.remove(&shard);
        Ok(())
    }
}

fn key(shard: ShardId) -> Vec<u8> {
    [PREFIX, &shard.0.to_be_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_consensus::StoreOptions;

    #[test]
    fn placements_survive_restart_until_removed() {
        let dir = tempfile::tempdir().expect("temp dir");
        {
            let store = Store::open(dir.path(), StoreOptions::default()).expect("open");
            let mut placements = Placements::read(store).expect("read");
            placements.record(ShardId(3), 7).expect("recorded");
            placements.record(ShardId(300), 9).expect("recorded");
            placements.record(ShardId(5), 1).expect("recorded");
            placements.remove(ShardId(5)).expect("removed");
        }
        let store = Store::open(dir.path(), StoreOptions::default()).expect("open again");
        let placements = Placements::read(store).expect("read");
        assert_eq!((placements.revision(ShardId(3)), placements.revision(ShardId(5))), (Some(7), None));
        assert_eq!(placements.placed_before(9).collect::<Vec<_>>(), [ShardId(3)]);
        assert_eq!(placements.placed_before(10).count(), 2);
    }
}
