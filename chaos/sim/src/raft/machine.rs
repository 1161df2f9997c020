//! Adapts the production state machines to openraft: applies entries, and builds and installs snapshots.
//!
//! The state uses the same storage as in production, but is discarded on every restart. The replica then starts from
//! its latest snapshot and reapplies the log.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use dnc_consensus::{ApplyTransaction, Keyspace, MachineError, StoreError};
use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};

use super::group::ReplicaContext;
use super::{
    Entry, LogId, Reply, Snapshot, SnapshotMeta, SnapshotPairs, StoredMembership, TypeConfig, membership, position,
};
use crate::disk::{DiskWrite, StoredSnapshot};

type KeyValues = Vec<(Vec<u8>, Vec<u8>)>;

/// The state machine of one group.
pub struct StateMachineAdapter {
    context: Arc<ReplicaContext>,
    state: Keyspace,
    applied: Option<LogId>,
    membership: StoredMembership,
}

/// A captured snapshot that is not yet written to disk.
pub struct SnapshotWriter {
    context: Arc<ReplicaContext>,
    snapshot: Arc<StoredSnapshot>,
}

// === impl StateMachineAdapter ===

impl StateMachineAdapter {
    /// Restores the latest snapshot, and notifies the state machine of the log entries after it.
    pub fn open(context: Arc<ReplicaContext>) -> Result<Self, MachineError> {
        let snapshot = context.disk().group(context.id, |group| group.snapshot.clone());
        let state = context.state_store().create_keyspace(context.store_group_id);
        let (mut applied, mut stored_membership) = (None, StoredMembership::default());
        if let Some(snapshot) = &snapshot {
            restore_pairs(&context, &state, &snapshot.pairs)?;
            (applied, stored_membership) = (snapshot.meta.last_log_id, snapshot.meta.last_membership.clone());
        }
        context.machine.load(&state)?;
        if let Some(log_id) = &applied {
            context.machine.applied(position(log_id));
        }
        replay_tail(&context, applied.as_ref(), &stored_membership);
        Ok(Self { context, state, applied, membership: stored_membership })
    }

    fn apply_entry(&mut self, entry: Entry) -> Result<Reply, MachineError> {
        let log_position = position(&entry.log_id);
        let mut tx = ApplyTransaction::for_scratch_store(self.context.store_group_id, log_position, &self.state);
        let mut reply = Vec::new();
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Normal(command) => {
                reply = self.context.machine.apply(&command.0, &mut tx)?;
                tx.commit()?;
            }
            EntryPayload::Membership(new) => {
                self.context.observe_membership(log_position, &membership(&new));
                self.membership = StoredMembership::new(Some(entry.log_id), new);
                self.context.tail.membership_applied(log_position);
            }
        }
        self.context.observe_commit(log_position.term);
        self.applied = Some(entry.log_id);
        self.context.machine.applied(log_position);
        Ok(Reply(reply))
    }

    fn meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() }
    }

    fn scan_all(&self) -> Result<KeyValues, StoreError> {
        let mut pairs = Vec::new();
        self.state.scan(b"", |key, value| {
            pairs.push((key.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        })?;
        Ok(pairs)
    }
}

fn restore_pairs(context: &ReplicaContext, state: &Keyspace, pairs: &[(Vec<u8>, Vec<u8>)]) -> Result<(), MachineError> {
    let mut tx =
        ApplyTransaction::for_scratch_store(context.store_group_id, dnc_consensus::LogPosition::default(), state);
    for (key, value) in pairs {
        tx.put(key, value);
    }
    tx.commit()
}

/// Notifies the state machine of the unapplied log entries, and rebuilds the log tail.
fn replay_tail(context: &ReplicaContext, applied: Option<&LogId>, stored_membership: &StoredMembership) {
    let mut memberships = Vec::new();
    if let Some(log_id) = stored_membership.log_id() {
        memberships.push((position(log_id), membership(stored_membership.membership())));
    }
    let (log, purged) = context.disk().group(context.id, |group| (group.log.clone(), group.purged));
    let mut last = applied.map(position).max(purged.as_ref().map(position));
    let from = last.map_or(0, |last_position| last_position.index + 1);
    for entry in log.range(from..).map(|(_, entry)| entry) {
        let log_position = position(&entry.log_id);
        last = Some(log_position);
        match &entry.payload {
            EntryPayload::Normal(command) => context.machine.appended(log_position, &command.0),
            EntryPayload::Membership(new) => memberships.push((log_position, membership(new))),
            EntryPayload::Blank => {}
        }
    }
    context.tail.reset(last, memberships);
}

impl RaftStateMachine<TypeConfig> for StateMachineAdapter {
    type SnapshotData = SnapshotPairs;
    type SnapshotBuilder = SnapshotWriter;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            // Let checks arrive between the append and the apply of an entry.
            self.context.maybe_delay().await;
            let reply = self.apply_entry(entry).map_err(io::Error::other)?;
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<SnapshotWriter> {
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotWriter {
        let pairs = self.scan_all().expect("the state machine storage should be readable");
        SnapshotWriter {
            context: self.context.clone(),
            snapshot: Arc::new(StoredSnapshot { meta: self.meta(), pairs }),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, pairs: SnapshotPairs) -> Result<(), io::Error> {
        let snapshot = Arc::new(StoredSnapshot { meta: meta.clone(), pairs: pairs.to_vec() });
        self.context.disk().write(DiskWrite::SaveSnapshot(self.context.id, snapshot));
        self.context.flush().await;
        let state = self.context.state_store().create_keyspace(self.context.store_group_id);
        restore_pairs(&self.context, &state, &pairs).map_err(io::Error::other)?;
        self.context.machine.load(&state).map_err(io::Error::other)?;
        self.state = state;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        if let Some(log_position) = meta.last_log_id.as_ref().map(position) {
            let membership_at = meta.last_membership.log_id().as_ref().map(position);
            let membership_at =
                membership_at.map(|membership_at| (membership_at, membership(meta.last_membership.membership())));
            self.context.tail.snapshot_installed(log_position, membership_at);
            self.context.machine.applied(log_position);
        }
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        if self.applied.is_none() {
            return Ok(None);
        }
        let pairs = Arc::new(self.scan_all().map_err(io::Error::other)?);
        Ok(Some(Snapshot { meta: self.meta(), snapshot: pairs }))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotWriter {
    type SnapshotData = SnapshotPairs;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        self.context.disk().write(DiskWrite::SaveSnapshot(self.context.id, self.snapshot.clone()));
        self.context.flush().await;
        Ok(Snapshot { meta: self.snapshot.meta.clone(), snapshot: Arc::new(self.snapshot.pairs.clone()) })
    }
}
