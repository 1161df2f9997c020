//! Adapts the caller's [`crate::StateMachine`] to openraft. Stores the applied position with the state, and creates and
//! installs snapshots.
//!
//! A *keyspace* is one copy of a group's state, numbered by its *epoch*. Installing a snapshot switches to a new one.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use dnc_priority::CpuShare;
use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use rocksdb::WriteBatch;
use tokio::sync::oneshot;

use crate::encoding::codec;
use crate::error::{MachineError, StoreError};
use crate::raft::machine::ApplyTransaction;
use crate::raft::raft_types::{
    Entry, LogId, Reply, Snapshot, SnapshotMeta, StoredMembership, TypeConfig, membership, position,
};
use crate::raft::replica::{AppliedState, Replica};
use crate::raft::snapshot::{SnapshotData, open_snapshot};
use crate::storage::db::Record;
use crate::storage::keyspace::Keyspace;

/// The openraft state machine of one group.
pub(crate) struct StateMachineAdapter {
    replica: Arc<Replica>,
    /// The keyspace that commands are applied to. Only this task replaces it.
    state: Keyspace,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// Whether a gap between applied entries is an error.
    reject_gaps: bool,
    /// Dropped with the adapter, which signals to the receiver that no more entries will be applied.
    _alive: oneshot::Sender<()>,
}

/// Returns only snapshot metadata. There is nothing to build, because the stored state is the snapshot.
pub(crate) struct MetadataSnapshotBuilder {
    meta: SnapshotMeta,
}

/// Commands of at least this size are applied in `block_in_place`, so that they do not stall other tasks.
const LARGE_COMMAND_BYTES: usize = 16 << 10;

/// How long the apply loop runs before it yields to other tasks.
const YIELD_INTERVAL: Duration = Duration::from_millis(5);

// === impl StateMachineAdapter ===

impl StateMachineAdapter {
    /// Returns the adapter and a receiver that resolves when the adapter is dropped.
    pub(crate) fn open(replica: Arc<Replica>) -> Result<(Self, oneshot::Receiver<()>), StoreError> {
        let applied: Option<AppliedState> = replica.store.db().get_record(replica.group, Record::Applied)?;
        let membership = replica.stored_membership()?.unwrap_or_default();
        let state = replica.state();
        let applied = applied.and_then(|applied| applied.at).map(crate::raft::raft_types::log_id);
        let (_alive, dropped) = oneshot::channel();
        Ok((Self { replica, state, applied, membership, reject_gaps: true, _alive }, dropped))
    }

    /// Allows gaps, because openraft's test suite applies non-consecutive entries that it never wrote to the log.
    #[cfg(test)]
    pub(crate) fn with_gaps(mut self) -> Self {
        self.reject_gaps = false;
        self
    }

    fn apply_entry(&mut self, entry: Entry) -> Result<Reply, MachineError> {
        let Replica { group, machine, tail, .. } = &*self.replica;
        let at = position(&entry.log_id);
        if let Some(previous) = self.applied
            && self.reject_gaps
            && previous.index + 1 != at.index
        {
            let message =
                format!("entry {at} of group {group} does not directly follow the last applied entry {previous}");
            return Err(self.replica.store.db().corruption_error(message).into());
        }
        let record = AppliedState { epoch: self.state.epoch(), at: Some(at) };
        let applied = (Record::Applied.key(*group), codec::encode(&record));
        let mut tx = ApplyTransaction::new(*group, at, &self.state, applied);
        let mut reply = Vec::new();
        match entry.payload {
            EntryPayload::Blank => tx.commit()?,
            EntryPayload::Normal(command) => {
                let command = command.0;
                let mut run = || {
                    let reply = machine.apply(&command, &mut tx)?;
                    tx.commit()?;
                    Ok::<_, MachineError>(reply)
                };
                reply = if command.len() < LARGE_COMMAND_BYTES { run()? } else { tokio::task::block_in_place(run)? };
            }
            EntryPayload::Membership(new) => {
                let stored = StoredMembership::new(Some(entry.log_id), new);
                tx.put_membership(Record::Membership.key(*group), &codec::encode(&stored));
                tx.commit()?;
                self.membership = stored;
                tail.membership_applied(at);
            }
        }
        self.applied = Some(entry.log_id);
        machine.applied(at);
        Ok(Reply(reply))
    }

    fn meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() }
    }

    /// Switches the group to the keyspace of a received snapshot.
    async fn switch_keyspace(&mut self, new: Keyspace, meta: &SnapshotMeta) -> io::Result<()> {
        let Replica { group, store, machine, tail, .. } = &*self.replica;
        let at = meta.last_log_id.as_ref().map(position);
        let record = AppliedState { epoch: new.epoch(), at };
        let mut batch = WriteBatch::default();
        store.db().put_record(&mut batch, *group, Record::Applied, &record);
        store.db().put_record(&mut batch, *group, Record::Membership, &meta.last_membership);
        store.db().write(batch)?;
        // After a restart, the applied record may now refer to the new keyspace, so it must not be deleted.
        store.epochs().activate(&new);
        store.wal().wait().await?;
        store.epochs().retire(&self.state);

        tokio::task::block_in_place(|| CpuShare::Quarter.run(|| machine.load(&new))).map_err(io::Error::other)?;
        self.state = new.clone();
        self.replica.set_state(new);
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        if let Some(at) = at {
            let membership_at = meta.last_membership.log_id().as_ref().map(position);
            let entry = membership_at.map(|entry| (entry, membership(meta.last_membership.membership())));
            tail.snapshot_installed(at, entry);
            machine.applied(at);
        }
        Ok(())
    }
}

impl RaftStateMachine<TypeConfig> for StateMachineAdapter {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = MetadataSnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut last_yield = Instant::now();
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let reply = self.apply_entry(entry).map_err(io::Error::other)?;
            if let Some(responder) = responder {
                responder.send(reply);
            }
            if last_yield.elapsed() > YIELD_INTERVAL {
                tokio::task::yield_now().await;
                last_yield = Instant::now();
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<MetadataSnapshotBuilder> {
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> MetadataSnapshotBuilder {
        self.replica.log_bytes.store(0, Ordering::Relaxed);
        MetadataSnapshotBuilder { meta: self.meta() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> Result<(), io::Error> {
        let new = match snapshot {
            SnapshotData::Received(state) => state,
            SnapshotData::Outgoing(outgoing) => outgoing
                .copy_to(self.replica.store.epochs().create_temporary(self.replica.group))
                .await
                .map_err(io::Error::other)?,
            SnapshotData::MetadataOnly => {
                return Err(io::Error::other("a built snapshot has no contents to install"));
            }
        };
        self.switch_keyspace(new, meta).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        // Never runs concurrently with `apply`, so the snapshot is at the applied position.
        let Some((meta, outgoing)) = open_snapshot(&self.replica).await? else { return Ok(None) };
        debug_assert_eq!(meta, self.meta());
        Ok(Some(Snapshot { meta, snapshot: SnapshotData::Outgoing(outgoing) }))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for MetadataSnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        Ok(Snapshot { meta: self.meta.clone(), snapshot: SnapshotData::MetadataOnly })
    }
}
