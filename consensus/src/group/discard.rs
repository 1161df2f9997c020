//! Discards a replica: deletes its log and state, but keeps its vote.
//!
//! A replica that is removed and later re-created in the same process has the same node ID. If it forgot everything, it
//! could vote twice in one term, or vote for a candidate whose log is older than the one that it had. So the store
//! keeps its vote, and its last log position as the *floor*. A replica does not vote until its log reaches the floor.

use rocksdb::WriteBatch;

use crate::error::StoreError;
use crate::raft::log;
use crate::raft::raft_types::{LogId, position};
use crate::raft::replica::AppliedState;
use crate::storage::db::{Family, Record, prefix_end};
use crate::storage::store::Store;
use crate::types::{GroupId, LogPosition};

impl Store {
    /// Deletes a group's log and state, and blocks until the deletion is durable. The group must be fully stopped (see
    /// `Host::discard_group`).
    ///
    /// The state also disappears for threads that are still reading it.
    pub(crate) fn discard(&self, group: GroupId) -> Result<(), StoreError> {
        let db = self.db();
        let purged: Option<LogId> = db.get_record(group, Record::Purged)?;
        let applied: AppliedState = db.get_record(group, Record::Applied)?.unwrap_or_default();
        let last = log::last(db, group)?.map(|entry| position(&entry.log_id));
        let floor = self.floor(group)?.max(last).max(applied.at).max(purged.as_ref().map(position));
        let mut batch = WriteBatch::default();
        batch.delete_range_cf(db.family(Family::Log), log::key(group, 0), log::end_key(group));
        let prefix = group.0.to_be_bytes();
        batch.delete_range_cf(db.family(Family::Data), prefix.to_vec(), prefix_end(&prefix));
        for record in [Record::Committed, Record::Purged, Record::Membership, Record::LogGrowth] {
            batch.delete_cf(db.family(Family::State), record.key(group));
        }
        // Use a new epoch (key prefix), so that readers of the old keyspace never see the new state.
        let emptied = AppliedState { epoch: self.epochs().allocate(), at: None };
        db.put_record(&mut batch, group, Record::Applied, &emptied);
        db.put_record(&mut batch, group, Record::Floor, &floor);
        self.write_synced(batch)?;
        for family in [Family::Log, Family::Data] {
            db.reclaim_queue().enqueue(db, family, &prefix, &prefix_end(&prefix));
        }
        Ok(())
    }

    /// The highest log position that the replica had before it was discarded, if it ever was.
    pub(crate) fn floor(&self, group: GroupId) -> Result<Option<LogPosition>, StoreError> {
        Ok(self.db().get_record::<Option<LogPosition>>(group, Record::Floor)?.flatten())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
    use openraft::{EntryPayload, RaftLogReader};

    use super::*;
    use crate::error::HostError;
    use crate::raft::raft_types::{Command, Entry, Vote, log_id};
    use crate::raft::replica::Replica;
    use crate::testing::{KvMachine, contents, replica, store};

    fn command(index: u64) -> Entry {
        let at = LogPosition { term: 3, index };
        Entry { log_id: log_id(at), payload: EntryPayload::Normal(Command("a=1".into())) }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn discarded_replica_is_empty_and_must_catch_up_to_vote() {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = store(&dir);
        let vote = Vote::new(3, 1);
        {
            let (replica, mut log, _) = replica(&store, 7, Arc::new(KvMachine::default()));
            assert!(replica.has_reached_floor());
            log.save_vote(&vote).await.expect("vote");
            log.blocking_append((0..5).map(command).collect::<Vec<_>>()).await.expect("append");
        }
        store.discard(GroupId(7)).expect("discarded");
        store.discard(GroupId(7)).expect("discarded again");
        let (replica, mut log, _) = replica(&store, 7, Arc::new(KvMachine::default()));
        assert_eq!(log.get_log_state().await.expect("state").last_log_id, None);
        assert_eq!(log.read_vote().await.expect("vote"), Some(vote));
        assert!(contents(&replica.state()).is_empty());
        for (upto, expected) in [(4, false), (5, true)] {
            let from = log.get_log_state().await.expect("state").last_log_id.map_or(0, |last| last.index + 1);
            log.blocking_append((from..upto).map(command).collect::<Vec<_>>()).await.expect("append");
            assert_eq!(replica.has_reached_floor(), expected);
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn discard_survives_restart_and_spares_other_groups() {
        let dir = tempfile::tempdir().expect("temp dir");
        {
            let store = store(&dir);
            for group in [6, 7, 8] {
                let (_, mut log, _) = replica(&store, group, Arc::new(KvMachine::default()));
                log.blocking_append([command(0)]).await.expect("append");
            }
            store.discard(GroupId(7)).expect("discarded");
        }
        let store = store(&dir);
        for (group, entries) in [(6, 1), (7, 0), (8, 1)] {
            let (replica, mut log, _) = replica(&store, group, Arc::new(KvMachine::default()));
            assert_eq!(log.try_get_log_entries(0..9).await.expect("read").len(), entries);
            assert_eq!(replica.has_reached_floor(), group != 7);
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn log_purged_beyond_applied_state_is_corruption() {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = store(&dir);
        {
            let (_, mut log, _) = replica(&store, 7, Arc::new(KvMachine::default()));
            log.blocking_append((0..5).map(command).collect::<Vec<_>>()).await.expect("append");
            log.purge(log_id(LogPosition { term: 3, index: 2 })).await.expect("purge");
        }
        let opened = Replica::open(store.clone(), GroupId(7), Arc::new(KvMachine::default())).err();
        assert!(matches!(&opened, Some(HostError::Store { source, .. }) if source.is_corruption()), "{opened:?}");
        assert!(store.corruption().borrow().is_some());
    }
}
