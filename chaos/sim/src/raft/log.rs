//! The Raft log and vote on a simulated disk. Appends and votes are acknowledged only after the host's shared flusher
//! has synced them, unless a deliberate ("planted") bug is enabled.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend, RaftLogReader};
use tokio::sync::oneshot;

use super::group::ReplicaContext;
use super::{Entry, LogId, TypeConfig, Vote, membership, position};
use crate::config::PlantedBug;
use crate::disk::DiskWrite;

const MAX_READ_ENTRIES: usize = 64;

/// A shared handle to one group's log and vote.
#[derive(Clone)]
pub struct LogStore {
    pub(super) context: Arc<ReplicaContext>,
}

// === impl LogStore ===

impl LogStore {
    fn read(&self, from: u64, to: u64, max_entries: usize) -> Vec<Entry> {
        self.context.disk().group(self.context.id, |state| {
            state.log.range(from..to.max(from)).take(max_entries).map(|(_, entry)| entry.clone()).collect()
        })
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let from = match range.start_bound() {
            Bound::Included(from) => *from,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(last) => last + 1,
            Bound::Excluded(to) => *to,
            Bound::Unbounded => u64::MAX,
        };
        Ok(self.read(from, to, usize::MAX))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        Ok(self.read(start, end, MAX_READ_ENTRIES))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        let vote = self.context.disk().group(self.context.id, |state| state.vote);
        if self.context.has_bug(PlantedBug::VotesTooSoon) {
            // openraft also waits out the lease of a committed vote after a restart, which would hide the bug.
            return Ok(vote.map(|vote| Vote { committed: false, ..vote }));
        }
        Ok(vote)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        Ok(self.context.disk().group(self.context.id, |state| {
            let last_purged_log_id = state.purged;
            let last_log_id = state.log.values().next_back().map(|entry| entry.log_id).or(last_purged_log_id);
            LogState { last_purged_log_id, last_log_id }
        }))
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let seq = self.context.disk().write(DiskWrite::Vote(self.context.id, *vote));
        let (tx, rx) = oneshot::channel();
        self.context.flusher().submit(
            seq,
            Box::new(move || {
                let _ = tx.send(());
            }),
        );
        rx.await.map_err(io::Error::other)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.context.disk().write(DiskWrite::Committed(self.context.id, committed));
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.context.disk().group(self.context.id, |state| state.committed))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let mut memberships = Vec::new();
        for entry in &entries {
            let log_position = position(&entry.log_id);
            match &entry.payload {
                // Notify the state machine before anything else can see the entry.
                EntryPayload::Normal(command) => self.context.machine.appended(log_position, &command.0),
                EntryPayload::Membership(new) => memberships.push((log_position, membership(new))),
                EntryPayload::Blank => {}
            }
        }
        let Some(last) = entries.last().map(|entry| position(&entry.log_id)) else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        let seq = self.context.disk().write(DiskWrite::Append(self.context.id, entries));
        self.context.tail.appended(last, memberships);
        if self.context.has_bug(PlantedBug::AckBeforeSync) {
            callback.io_completed(Ok(()));
            self.context.flusher().submit(seq, Box::new(|| ()));
        } else {
            self.context.flusher().submit(seq, Box::new(move || callback.io_completed(Ok(()))));
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let from = last_log_id.as_ref().map_or(0, |last| last.index + 1);
        self.context.disk().write(DiskWrite::Truncate(self.context.id, from));
        self.context.tail.truncated(last_log_id.as_ref().map(position));
        self.context.machine.truncated(last_log_id.map_or(0, |last| last.index));
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        self.context.disk().write(DiskWrite::Purge(self.context.id, log_id));
        self.context.tail.purged(position(&log_id));
        Ok(())
    }
}
