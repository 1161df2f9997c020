//! Recovers a group that has permanently lost its quorum, by starting a new *generation* from one surviving replica.
//!
//! A group without a quorum cannot commit anything, including a membership change. So the decision is made elsewhere
//! and applied here to a stopped replica. Its log gets one more entry, which makes it the only voter, and its vote
//! marks it as the leader of that entry's term. Raft then sees the restarted leader of a single-voter group, which
//! waits out the lease, is elected and commits its whole log. No entry is removed, because even one that is not known
//! to be committed may have been acknowledged.
//!
//! The members that are presumed lost are still a majority of the old membership, and may return with any term. The
//! generation fences them off: every RPC carries it, and RPCs from another generation are rejected before their
//! messages are processed (see `network::service`). The generation increases with each recovery, is durable before the
//! recovered replica starts, and is kept when a replica is discarded.

use rocksdb::WriteBatch;

use crate::error::StoreError;
use crate::raft::log;
use crate::raft::raft_types::{Entry, LogId, Payload, Vote, log_id, position};
use crate::raft::replica::AppliedState;
use crate::storage::db::{Family, Record};
use crate::storage::store::Store;
use crate::types::{GroupId, LogPosition, NodeId};

impl Store {
    /// The local replica's generation, which is 0 unless the group has been recovered.
    pub(crate) fn generation(&self, group: GroupId) -> Result<u64, StoreError> {
        Ok(self.db().get_record(group, Record::Generation)?.unwrap_or_default())
    }

    /// Makes a stopped replica the only voter of its group's next generation. Blocks until that is durable, and returns
    /// the last log position. Idempotent.
    ///
    /// Fails if the replica is not in the preceding generation or has no data.
    pub(crate) fn recover(
        &self,
        group: GroupId,
        local_id: NodeId,
        generation: u64,
    ) -> Result<LogPosition, RecoverError> {
        let last = self.last_position(group)?;
        let current = self.generation(group)?;
        if let (true, Some(last)) = (current == generation, last) {
            return Ok(last);
        }
        if current.checked_add(1) != Some(generation) {
            return Err(RecoverError::WrongGeneration { group, found: current, generation });
        }
        let last = last.ok_or(RecoverError::Empty(group))?;
        let db = self.db();
        let vote: Option<Vote> = db.get_record(group, Record::Vote)?;
        // Higher than every term that this replica has seen, in its log or in a vote.
        let term = vote.map_or(0, |vote| vote.leader_id.term).max(last.term) + 1;
        let at = LogPosition { term, index: last.index + 1 };
        let sole_voter = openraft::Membership::new_with_defaults(vec![[local_id].into()], []);
        let mut batch = WriteBatch::default();
        if log::last(db, group)?.is_none_or(|entry| entry.log_id.index < last.index) {
            // A snapshot was installed, but the log was not purged yet. Purge it now, so that the new entry leaves no
            // gap.
            batch.delete_range_cf(db.family(Family::Log), log::key(group, 0), log::key(group, last.index + 1));
            db.put_record(&mut batch, group, Record::Purged, &log_id(last));
        }
        log::put(db, &mut batch, group, &Entry { log_id: log_id(at), payload: Payload::Membership(sole_voter) });
        db.put_record(&mut batch, group, Record::Vote, &Vote::new_committed(term, local_id));
        self.put_generation(&mut batch, group, generation);
        self.write_synced(batch)?;
        Ok(at)
    }

    /// Moves a stopped replica to `generation` with no data. Its vote is deleted too, because it only applied to the
    /// earlier generation. Does blocking I/O.
    pub(crate) fn reset_to_generation(&self, group: GroupId, generation: u64) -> Result<(), StoreError> {
        let current = self.generation(group)?;
        if current >= generation {
            return Ok(());
        }
        self.discard(group)?;
        let mut batch = WriteBatch::default();
        batch.delete_cf(self.db().family(Family::State), Record::Vote.key(group));
        self.put_generation(&mut batch, group, generation);
        self.write_synced(batch)
    }

    /// The highest of the replica's last log entry, applied position and purged position.
    fn last_position(&self, group: GroupId) -> Result<Option<LogPosition>, StoreError> {
        let db = self.db();
        let last = log::last(db, group)?.map(|entry| position(&entry.log_id));
        let purged: Option<LogId> = db.get_record(group, Record::Purged)?;
        let applied: AppliedState = db.get_record(group, Record::Applied)?.unwrap_or_default();
        Ok(last.max(applied.at).max(purged.as_ref().map(position)))
    }

    /// Adds the generation to `batch`. Also deletes the floor (the log position that a discarded replica must reach
    /// before it votes), which only applied to the previous generation.
    fn put_generation(&self, batch: &mut WriteBatch, group: GroupId, generation: u64) {
        batch.delete_cf(self.db().family(Family::State), Record::Floor.key(group));
        self.db().put_record(batch, group, Record::Generation, &generation);
    }
}

/// An error recovering a group from a single replica.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The replica is not in the generation before the requested one.
    #[error("the replica of group {group} has generation {found} and cannot be recovered as generation {generation}")]
    WrongGeneration {
        /// The group that was to be recovered.
        group: GroupId,
        /// The generation that the replica is currently in.
        found: u64,
        /// The requested generation, which should be `found + 1`.
        generation: u64,
    },
    #[error("this node has no data to recover group {0} from")]
    Empty(GroupId),
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
    use openraft::{EntryPayload, RaftLogReader};

    use super::*;
    use crate::raft::raft_types::Command;
    use crate::testing::{KvMachine, replica, store};

    const GROUP: GroupId = GroupId(7);

    fn command(term: u64, index: u64) -> Entry {
        let at = LogPosition { term, index };
        Entry { log_id: log_id(at), payload: EntryPayload::Normal(Command("a=1".into())) }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn recovered_replica_keeps_its_log_and_is_sole_voter_in_a_higher_term() {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = store(&dir);
        {
            let (_, mut log, _) = replica(&store, 7, Arc::new(KvMachine::default()));
            log.blocking_append((0..5).map(|index| command(3, index))).await.expect("append");
            // The replica has since voted in a higher term.
            log.save_vote(&Vote::new(9, 2)).await.expect("vote");
        }
        let at = store.recover(GROUP, 1, 1).expect("recovered");
        assert_eq!(at, LogPosition { term: 10, index: 5 });
        assert_eq!(store.recover(GROUP, 1, 1).expect("again"), at, "recovery is idempotent");
        let (replica, mut log, _) = replica(&store, 7, Arc::new(KvMachine::default()));
        let entries = log.try_get_log_entries(0..9).await.expect("read");
        assert_eq!(entries.len(), 6);
        assert!(entries[..5].iter().all(|entry| matches!(entry.payload, EntryPayload::Normal(_))));
        let tail = replica.tail.read();
        assert_eq!((tail.last, tail.membership_at), (Some(at), Some(at)));
        assert_eq!(tail.membership.expect("a membership").voters(), BTreeSet::from([1]));
        assert_eq!(log.read_vote().await.expect("vote"), Some(Vote::new_committed(10, 1)));
        assert_eq!(replica.generation, 1);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn recovery_leaves_no_gap_when_state_is_ahead_of_the_log() {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = store(&dir);
        {
            let (_, mut log, _) = replica(&store, 7, Arc::new(KvMachine::default()));
            log.blocking_append((0..3).map(|index| command(3, index))).await.expect("append");
        }
        // Simulate a crash after a snapshot was installed but before the log was purged.
        let mut batch = WriteBatch::default();
        let applied: AppliedState = store.db().get_record(GROUP, Record::Applied).expect("read").unwrap_or_default();
        let applied = AppliedState { at: Some(LogPosition { term: 4, index: 9 }), ..applied };
        store.db().put_record(&mut batch, GROUP, Record::Applied, &applied);
        store.db().write(batch).expect("write");
        let at = store.recover(GROUP, 1, 1).expect("recovered");
        assert_eq!(at, LogPosition { term: 5, index: 10 });
        let (replica, mut log, _) = replica(&store, 7, Arc::new(KvMachine::default()));
        assert_eq!(log.try_get_log_entries(0..99).await.expect("no gap").len(), 1);
        let state = log.get_log_state().await.expect("state");
        assert_eq!((state.last_purged_log_id, state.last_log_id), (applied.at.map(log_id), Some(log_id(at))));
        assert_eq!(replica.tail.read().last, Some(at));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn recovery_rejects_empty_replica_and_wrong_generation() {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = store(&dir);
        assert!(matches!(store.recover(GROUP, 1, 1), Err(RecoverError::Empty(GROUP))));
        let (_, mut log, _) = replica(&store, 7, Arc::new(KvMachine::default()));
        log.blocking_append([command(3, 0)]).await.expect("append");
        let skipped = store.recover(GROUP, 1, 2);
        assert!(matches!(skipped, Err(RecoverError::WrongGeneration { found: 0, generation: 2, .. })));
        assert_eq!(
            log.get_log_state().await.expect("state").last_log_id,
            Some(log_id(LogPosition { term: 3, index: 0 }))
        );
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn reset_empties_the_replica_and_generation_survives_discard() {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = store(&dir);
        {
            let (_, mut log, _) = replica(&store, 7, Arc::new(KvMachine::default()));
            log.blocking_append([command(3, 0), command(3, 1)]).await.expect("append");
            log.save_vote(&Vote::new(900, 2)).await.expect("vote");
        }
        store.reset_to_generation(GROUP, 2).expect("reset");
        {
            let (replica, mut log, _) = replica(&store, 7, Arc::new(KvMachine::default()));
            assert_eq!(log.get_log_state().await.expect("state").last_log_id, None);
            assert_eq!(log.read_vote().await.expect("vote"), None, "the vote belonged to the old generation");
            assert!(replica.has_reached_floor());
            log.blocking_append([command(4, 0)]).await.expect("append");
        }
        store.reset_to_generation(GROUP, 2).expect("repeated reset");
        store.reset_to_generation(GROUP, 1).expect("older");
        let (_, mut log, _) = replica(&store, 7, Arc::new(KvMachine::default()));
        assert_eq!(log.try_get_log_entries(0..9).await.expect("read").len(), 1, "nothing more was deleted");
        store.discard(GROUP).expect("discarded");
        assert_eq!(store.generation(GROUP).expect("read"), 2);
        assert_eq!(store.generation(GroupId(8)).expect("read"), 0);
    }
}
