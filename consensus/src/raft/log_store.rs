//! openraft's log and vote storage, on the store that all groups of a process share.
//!
//! Writes go to RocksDB immediately, so they are readable and ordered. Those that must be durable before Raft proceeds
//! then wait for the shared sync thread (see `wal_sync`).
//!
//! The *tail* is an in-memory copy of the last log position and latest membership. `dnc_planted` injects deliberate
//! bugs in chaos test builds only.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use dnc_planted::Bug;
use futures::Stream;
use futures::stream;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend, RaftLogReader};
use rocksdb::WriteBatch;

use crate::config::READ_BYTES_SOFT_LIMIT;
use crate::encoding::codec::StoredValue;
use crate::error::StoreError;
use crate::raft::log;
use crate::raft::raft_types::{Entry, LogId, TypeConfig, Vote, membership, position};
use crate::raft::replica::{LogGrowth, Replica};
use crate::storage::db::{Family, Record};

/// The log and vote of one group. Clones refer to the same log.
#[derive(Clone)]
pub(crate) struct LogStore {
    replica: Arc<Replica>,
}

// === impl LogStore ===

impl LogStore {
    pub(crate) fn new(replica: Arc<Replica>) -> Self {
        Self { replica }
    }

    fn write_record<T: StoredValue>(&self, record: Record, value: &T) -> Result<(), StoreError> {
        let db = self.replica.store.db();
        let mut batch = WriteBatch::default();
        db.put_record(&mut batch, self.replica.group, record, value);
        db.write(batch)
    }

    fn read_record<T: StoredValue>(&self, record: Record) -> Result<Option<T>, StoreError> {
        self.replica.store.db().get_record(self.replica.group, record)
    }

    fn read(&self, from: u64, to: u64, soft_limit_bytes: usize) -> Result<Vec<Entry>, StoreError> {
        log::read(self.replica.store.db(), self.replica.group, from, to, soft_limit_bytes)
    }

    fn append_unsynced(&self, entries: impl IntoIterator<Item = Entry>) -> Result<(), StoreError> {
        let Replica { group, store, machine, tail, log_bytes, .. } = &*self.replica;
        store.wal().ensure_not_failed()?;
        let mut batch = WriteBatch::default();
        let mut memberships = Vec::new();
        let mut last = None;
        let mut bytes = 0;
        for entry in entries {
            let at = position(&entry.log_id);
            bytes += log::put(store.db(), &mut batch, *group, &entry) as u64;
            match &entry.payload {
                // Notify the state machine before the entry becomes visible. The leader replicates it as soon as it is
                // readable, and readers assume that the state machine has seen everything up to the tail.
                EntryPayload::Normal(command) => machine.appended(at, &command.0),
                EntryPayload::Membership(new) => memberships.push((at, membership(new))),
                EntryPayload::Blank => {}
            }
            last = Some(at);
        }
        let growth = LogGrowth { bytes: log_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes };
        store.db().put_record(&mut batch, *group, Record::LogGrowth, &growth);
        store.db().write(batch)?;
        if let Some(last) = last {
            tail.appended(last, memberships);
        }
        Ok(())
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let (from, to) = bounds(&range);
        Ok(self.read(from, to, usize::MAX)?)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        Ok(self.read(start, end, READ_BYTES_SOFT_LIMIT)?)
    }

    /// Reads in batches, because the unapplied entries may not fit in memory.
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = Result<Entry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = bounds(&range);
        let batches = stream::unfold((self.clone(), from, true), move |(log, from, is_first)| async move {
            if from >= to {
                return None;
            }
            let group = log.replica.group;
            match log.read(from, to, READ_BYTES_SOFT_LIMIT) {
                Ok(entries) => {
                    let next = entries.last()?.log_id.index + 1;
                    // The log may start after the start of the range, but must have no gaps.
                    if !is_first && entries[0].log_id.index != from {
                        let message = format!("the log of group {group} has no entry {from}");
                        let error = log.replica.store.db().corruption_error(message);
                        return Some((vec![Err(error.into())], (log, to, false)));
                    }
                    Some((entries.into_iter().map(Ok).collect(), (log, next, false)))
                }
                Err(error) => Some((vec![Err(error.into())], (log, to, false))),
            }
        });
        Box::pin(futures::StreamExt::flat_map(batches, |batch: Vec<_>| stream::iter(batch)))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.read_record(Record::Vote)?)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let last = log::last(self.replica.store.db(), self.replica.group)?;
        let last_purged_log_id: Option<LogId> = self.read_record(Record::Purged)?;
        let last_log_id = last.map(|entry| entry.log_id).or(last_purged_log_id);
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.write_record(Record::Vote, vote)?;
        self.replica.store.wal().wait().await
    }

    /// Not synced. If a power failure leaves an older committed position, some entries just wait for the leader to
    /// confirm their commit before they are reapplied.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        Ok(self.write_record(Record::Committed, &committed)?)
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.read_record::<Option<LogId>>(Record::Committed)?.flatten())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.append_unsynced(entries)?;
        if dnc_planted::is_bug_enabled(Bug::AcknowledgeBeforeSync) {
            callback.io_completed(Ok(()));
            return Ok(());
        }
        self.replica.store.wal().submit(move |result| callback.io_completed(result));
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let Replica { group, store, machine, tail, .. } = &*self.replica;
        let from = last_log_id.as_ref().map_or(0, |last| last.index + 1);
        store.db().delete_range(Family::Log, &log::key(*group, from), &log::end_key(*group))?;
        // Move the tail back first, so that it never covers entries that the state machine has dropped.
        tail.truncated(last_log_id.as_ref().map(position));
        machine.truncated(last_log_id.map_or(0, |last| last.index));
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        let Replica { group, store, tail, .. } = &*self.replica;
        let mut batch = WriteBatch::default();
        let (from, to) = (log::key(*group, 0), log::key(*group, log_id.index + 1));
        batch.delete_range_cf(store.db().family(Family::Log), from, to);
        store.db().put_record(&mut batch, *group, Record::Purged, &log_id);
        store.db().write(batch)?;
        tail.purged(position(&log_id));
        Ok(())
    }
}

/// Converts an index range to `[from, to)`.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(from) => *from,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(to) => *to,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use futures::StreamExt;
    use openraft::storage::{RaftLogStorageExt, RaftStateMachine};

    use super::*;
    use crate::raft::raft_types::{Command, log_id};
    use crate::testing::{KvMachine, replica, store};
    use crate::types::LogPosition;

    fn at(term: u64, index: u64) -> LogPosition {
        LogPosition { term, index }
    }

    fn command_entry(term: u64, index: u64, command: &str) -> Entry {
        let payload = EntryPayload::Normal(Command(command.to_owned().into()));
        Entry { log_id: log_id(at(term, index)), payload }
    }

    fn membership_entry(term: u64, index: u64, voters: &[u64]) -> Entry {
        let voters: BTreeSet<u64> = voters.iter().copied().collect();
        let membership = openraft::Membership::new_with_defaults(vec![voters], []);
        Entry { log_id: log_id(at(term, index)), payload: EntryPayload::Membership(membership) }
    }

    fn unapplied_indexes(machine: &KvMachine) -> Vec<u64> {
        machine.overlay().into_keys().collect()
    }

    async fn apply(state_machine: &mut crate::raft::machine_adapter::StateMachineAdapter, entries: Vec<Entry>) {
        let entries = entries.into_iter().map(|entry| Ok((entry, None)));
        state_machine.apply(stream::iter(entries)).await.expect("apply");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn state_machine_tracks_exactly_the_unapplied_commands() {
        let dir = tempfile::tempdir().expect("temp dir");
        let entries = vec![
            membership_entry(0, 0, &[1]),
            command_entry(1, 1, "a=1"),
            command_entry(1, 2, "b=2"),
            membership_entry(1, 3, &[1, 2]),
            command_entry(1, 4, "c=3"),
            command_entry(1, 5, "d=4"),
        ];
        {
            let store = store(&dir);
            let machine = Arc::new(KvMachine::default());
            let (replica, mut log, mut state_machine) = replica(&store, 1, machine.clone());
            log.blocking_append(entries.clone()).await.expect("append");
            assert_eq!(unapplied_indexes(&machine), [1, 2, 4, 5]);
            assert_eq!(replica.tail.read().last, Some(at(1, 5)));
            assert_eq!(replica.tail.read().membership_at, Some(at(1, 3)));
            apply(&mut state_machine, entries[..2].to_vec()).await;
            assert_eq!(unapplied_indexes(&machine), [2, 4, 5]);
            log.truncate_after(Some(log_id(at(1, 4)))).await.expect("truncate");
            assert_eq!(unapplied_indexes(&machine), [2, 4]);
            assert_eq!(replica.tail.read().last, Some(at(1, 4)));
        }
        let store = store(&dir);
        let machine = Arc::new(KvMachine::default());
        let (replica, mut log, _) = replica(&store, 1, machine.clone());
        assert_eq!(unapplied_indexes(&machine), [2, 4], "replayed before the group starts");
        assert_eq!(machine.applied(), Some(at(1, 1)));
        assert_eq!(replica.tail.read().last, Some(at(1, 4)));
        assert_eq!(replica.tail.read().membership_at, Some(at(1, 3)));
        log.truncate_after(Some(log_id(at(1, 2)))).await.expect("truncate");
        assert_eq!(unapplied_indexes(&machine), [2]);
        assert_eq!(replica.tail.read().membership_at, Some(at(0, 0)));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn long_reads_are_batched_and_a_gap_is_an_error() {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = store(&dir);
        let (_, mut log, _) = replica(&store, 1, Arc::new(KvMachine::default()));
        let large = "x".repeat(READ_BYTES_SOFT_LIMIT / 2);
        let entries: Vec<_> = (0..9).map(|index| command_entry(1, index, &large)).collect();
        log.blocking_append(entries).await.expect("append");
        assert_eq!(log.limited_get_log_entries(0, 9).await.expect("read").len(), 2);
        let all: Vec<_> = log.entries_stream(1..9).await.collect().await;
        let indexes: Vec<_> = all.into_iter().map(|entry| entry.expect("entry").log_id.index).collect();
        assert_eq!(indexes, (1..9).collect::<Vec<_>>());
        store
            .db()
            .delete_range(Family::Log, &log::key(crate::GroupId(1), 4), &log::key(crate::GroupId(1), 5))
            .expect("gap");
        assert!(log.try_get_log_entries(0..9).await.is_err());
        let all: Vec<_> = log.entries_stream(0..9).await.collect().await;
        assert!(all.iter().any(Result::is_err));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn groups_are_isolated() {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = store(&dir);
        let (_, mut one, _) = replica(&store, 1, Arc::new(KvMachine::default()));
        let (_, mut two, _) = replica(&store, 2, Arc::new(KvMachine::default()));
        one.blocking_append([command_entry(1, 0, "a=1")]).await.expect("append");
        two.blocking_append([command_entry(1, 0, "b=1"), command_entry(1, 1, "b=2")]).await.expect("append");
        one.save_vote(&Vote::new(3, 1)).await.expect("vote");
        two.truncate_after(None).await.expect("truncate");
        assert_eq!(one.get_log_state().await.expect("state").last_log_id, Some(log_id(at(1, 0))));
        assert_eq!(two.get_log_state().await.expect("state").last_log_id, None);
        assert_eq!(two.read_vote().await.expect("vote"), None);
    }
}
