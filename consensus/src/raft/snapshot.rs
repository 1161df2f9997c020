//! Raft snapshots, streamed without intermediate files. A dedicated thread reads a consistent view of a group's keys in
//! chunks, and the receiver writes them to a new epoch (a separate copy of the state; see `keyspace`).

use dnc_priority::CpuShare;
use rocksdb::{ReadOptions, WriteBatch};
use tokio::sync::{mpsc, oneshot};
use xxhash_rust::xxh3::Xxh3;

use crate::config::CHUNK_BYTES_SOFT_LIMIT;
use crate::error::StoreError;
use crate::raft::raft_types::{SnapshotMeta, log_id};
use crate::raft::replica::{AppliedState, Replica};
use crate::storage::backpressure;
use crate::storage::db::{Db, Family, Record, prefix_end};
use crate::storage::keyspace::{Keyspace, PREFIX_LEN};

pub(crate) enum SnapshotData {
    /// No data. Only the position is needed, because the state is already in RocksDB.
    MetadataOnly,
    /// A snapshot to send.
    Outgoing(SnapshotReader),
    /// A fully received snapshot.
    Received(Keyspace),
}

/// Yields the chunks of a snapshot in order. Dropping it stops the reader thread.
pub(crate) struct SnapshotReader {
    parts: mpsc::Receiver<Result<Part, StoreError>>,
}

/// A chunk or the end marker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    /// Key-value pairs in key order. Each is encoded as two little-endian `u32` lengths, the key and the value.
    Chunk { number: u64, pairs: Vec<u8> },
    /// The end marker, with totals for verification.
    End(Totals),
}

/// The counts and checksum that the sender and receiver must agree on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) chunks: u64,
    pub(crate) pairs: u64,
    /// XXH3 over the bytes of all chunks.
    pub(crate) checksum: u64,
}

/// Stores an incoming snapshot. Dropping it deletes the data received so far.
pub(crate) struct SnapshotWriter {
    state: Keyspace,
    running_totals: TotalsBuilder,
}

/// An incoming snapshot is invalid or cannot be stored.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotWriteError {
    #[error("received snapshot chunk {got}, but expected chunk {expected}")]
    OutOfOrder { expected: u64, got: u64 },
    #[error("snapshot chunk {0} is truncated inside a key-value pair")]
    TruncatedChunk(u64),
    #[error("the snapshot is incomplete: sent {sent:?}, received {received:?}")]
    TotalsMismatch { sent: Totals, received: Totals },
    #[error("the snapshot ended without its end marker")]
    MissingEnd,
    #[error("failed to store a snapshot chunk")]
    Store(#[from] StoreError),
}

#[derive(Default)]
struct TotalsBuilder {
    chunks: u64,
    pairs: u64,
    hasher: Xxh3,
}

/// The number of chunks that the reader thread may read ahead of the network.
const READ_AHEAD_CHUNKS: usize = 4;

/// Opens a snapshot of a group's current state, with its metadata. Returns `None` if nothing has been applied. Must not
/// run concurrently with an apply in the same group.
pub(crate) async fn open_snapshot(replica: &Replica) -> Result<Option<(SnapshotMeta, SnapshotReader)>, StoreError> {
    let state = replica.state();
    let group = replica.group;
    let (opened_tx, opened) = oneshot::channel();
    let (parts_tx, parts) = mpsc::channel(READ_AHEAD_CHUNKS);
    // Needs a dedicated thread, because the iterator borrows from the stack frame that creates it.
    drop(tokio::task::spawn_blocking(move || {
        let db = state.db().clone();
        let view = db.raw().snapshot();
        let state_record = |record: Record| {
            view.get_cf(db.family(Family::State), record.key(group)).map_err(|source| db.read_error(source))
        };
        let meta = (|| {
            let applied: AppliedState = match state_record(Record::Applied)? {
                Some(bytes) => Record::Applied.decode(&bytes)?,
                None => return Ok(None),
            };
            let Some(at) = applied.at else { return Ok(None) };
            if applied.epoch != state.epoch() {
                let message =
                    format!("group {group} is in epoch {}, but its record has epoch {}", state.epoch(), applied.epoch);
                return Err(StoreError::Corrupt(message));
            }
            let last_membership = match state_record(Record::Membership)? {
                Some(bytes) => Record::Membership.decode(&bytes)?,
                None => Default::default(),
            };
            Ok(Some(SnapshotMeta { last_log_id: Some(log_id(at)), last_membership }))
        })();
        let has_snapshot = matches!(meta, Ok(Some(_)));
        if opened_tx.send(meta).is_err() || !has_snapshot {
            return;
        }
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(state.prefix().as_slice());
        options.set_iterate_upper_bound(prefix_end(state.prefix()));
        // A one-time scan must not evict frequently read blocks from the cache.
        options.fill_cache(false);
        let pairs = view.raw_iterator_cf_opt(db.family(Family::Data), options);
        CpuShare::Quarter.run(|| send_parts(&db, pairs, &parts_tx));
    }));
    let meta = opened.await.map_err(|_| StoreError::Interrupted)??;
    Ok(meta.map(|meta| (meta, SnapshotReader { parts })))
}

fn send_parts(db: &Db, mut pairs: rocksdb::DBRawIterator<'_>, parts: &mpsc::Sender<Result<Part, StoreError>>) {
    let mut running_totals = TotalsBuilder::default();
    let mut chunk = Vec::new();
    let mut pairs_in_chunk = 0;
    pairs.seek_to_first();
    loop {
        let pair = pairs.item();
        let is_end = pair.is_none();
        if let Some((key, value)) = pair {
            push_pair(&mut chunk, &key[PREFIX_LEN..], value);
            pairs_in_chunk += 1;
            pairs.next();
        }
        if chunk.len() >= CHUNK_BYTES_SOFT_LIMIT || (is_end && !chunk.is_empty()) {
            let number = running_totals.add(&chunk, pairs_in_chunk);
            let part = Part::Chunk { number, pairs: std::mem::take(&mut chunk) };
            pairs_in_chunk = 0;
            if parts.blocking_send(Ok(part)).is_err() {
                return;
            }
        }
        if is_end {
            break;
        }
    }
    let end = match pairs.status() {
        Ok(()) => Ok(Part::End(running_totals.totals())),
        Err(error) => Err(db.read_error(error)),
    };
    // The receiver may have been dropped.
    parts.blocking_send(end).ok();
}

fn push_pair(chunk: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    let length = |part: &[u8]| u32::try_from(part.len()).expect("pairs are far below 4 GiB").to_le_bytes();
    chunk.extend_from_slice(&length(key));
    chunk.extend_from_slice(&length(value));
    chunk.extend_from_slice(key);
    chunk.extend_from_slice(value);
}

fn take_pair(chunk: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let (key_length, rest) = chunk.split_first_chunk::<4>()?;
    let (value_length, rest) = rest.split_first_chunk::<4>()?;
    let key_length = u32::from_le_bytes(*key_length) as usize;
    let value_length = u32::from_le_bytes(*value_length) as usize;
    let (key, rest) = rest.split_at_checked(key_length)?;
    let (value, rest) = rest.split_at_checked(value_length)?;
    Some((key, value, rest))
}

// === impl SnapshotReader ===

impl SnapshotReader {
    /// Returns the next part, or `None` after the end marker or an error.
    pub(crate) async fn next(&mut self) -> Option<Result<Part, StoreError>> {
        self.parts.recv().await
    }

    /// Copies the whole snapshot into a keyspace in the same process.
    pub(crate) async fn copy_to(mut self, target: Keyspace) -> Result<Keyspace, SnapshotWriteError> {
        let mut writer = SnapshotWriter::new(target);
        while let Some(part) = self.next().await {
            match part? {
                Part::Chunk { number, pairs } => writer.write_chunk(number, &pairs)?,
                Part::End(totals) => return writer.finish(totals),
            }
        }
        Err(SnapshotWriteError::MissingEnd)
    }
}

// === impl SnapshotWriter ===

impl SnapshotWriter {
    pub(crate) fn new(target: Keyspace) -> Self {
        Self { state: target, running_totals: TotalsBuilder::default() }
    }

    /// Blocks briefly while RocksDB has a flush or compaction backlog.
    pub(crate) fn wait_for_backlog(&self) {
        backpressure::wait_for_backlog_blocking(self.state.db());
    }

    /// Stores the next chunk. Blocks on the RocksDB write.
    pub(crate) fn write_chunk(&mut self, number: u64, chunk: &[u8]) -> Result<(), SnapshotWriteError> {
        let expected = self.running_totals.chunks;
        if number != expected {
            return Err(SnapshotWriteError::OutOfOrder { expected, got: number });
        }
        let db: &Db = self.state.db();
        let mut batch = WriteBatch::default();
        let mut rest = chunk;
        let mut pairs = 0;
        while !rest.is_empty() {
            let (key, value, after) = take_pair(rest).ok_or(SnapshotWriteError::TruncatedChunk(number))?;
            batch.put_cf(db.family(Family::Data), self.state.full_key(key), value);
            pairs += 1;
            rest = after;
        }
        db.write(batch)?;
        self.running_totals.add(chunk, pairs);
        Ok(())
    }

    /// Returns the received state if its totals match the sender's.
    pub(crate) fn finish(self, sent: Totals) -> Result<Keyspace, SnapshotWriteError> {
        let received = self.running_totals.totals();
        if received != sent {
            return Err(SnapshotWriteError::TotalsMismatch { sent, received });
        }
        Ok(self.state)
    }
}

// === impl TotalsBuilder ===

impl TotalsBuilder {
    /// Adds a chunk to the totals, and returns its sequence number.
    fn add(&mut self, chunk: &[u8], pairs: u64) -> u64 {
        let number = self.chunks;
        self.chunks += 1;
        self.pairs += pairs;
        self.hasher.update(chunk);
        number
    }

    fn totals(&self) -> Totals {
        Totals { chunks: self.chunks, pairs: self.pairs, checksum: self.hasher.digest() }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use openraft::EntryPayload;
    use openraft::storage::RaftStateMachine;

    use super::*;
    use crate::raft::machine_adapter::StateMachineAdapter;
    use crate::raft::raft_types::{Command, Entry, Snapshot};
    use crate::storage::keyspace::delete_other_epochs;
    use crate::testing::{KvMachine, contents, replica, store};
    use crate::types::{GroupId, LogPosition};

    const GROUP: GroupId = GroupId(1);

    async fn write(state_machine: &mut StateMachineAdapter, index: u64, command: String) {
        let entry = Entry {
            log_id: log_id(LogPosition { term: 1, index }),
            payload: EntryPayload::Normal(Command(command.into())),
        };
        state_machine.apply(futures::stream::iter([Ok((entry, None))])).await.expect("apply");
    }

    async fn take_snapshot(state_machine: &mut StateMachineAdapter) -> Snapshot {
        state_machine.get_current_snapshot().await.expect("read").expect("something was applied")
    }

    async fn collect_parts(snapshot: Snapshot) -> Vec<Part> {
        let SnapshotData::Outgoing(mut outgoing) = snapshot.snapshot else { panic!("expected an outgoing snapshot") };
        let mut parts = Vec::new();
        while let Some(part) = outgoing.next().await {
            parts.push(part.expect("read"));
        }
        parts
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn snapshot_excludes_later_writes() {
        let dir = tempfile::tempdir().expect("temp dir");
        let other_dir = tempfile::tempdir().expect("temp dir");
        let (store, other_store) = (store(&dir), store(&other_dir));
        let machine = Arc::new(KvMachine::default());
        let other_machine = Arc::new(KvMachine::default());
        let (_, _, mut sender) = replica(&store, 1, machine.clone());
        let (other, _, mut receiver) = replica(&other_store, 1, other_machine.clone());
        for index in 0..40 {
            write(&mut sender, index, format!("{index}={}", "v".repeat(50_000))).await;
        }
        write(&mut receiver, 0, "gone=1".to_owned()).await;
        let reader = other.state();
        let before = machine.contents();
        let snapshot = take_snapshot(&mut sender).await;
        write(&mut sender, 40, "late=1".to_owned()).await;
        assert_eq!(snapshot.meta.last_log_id.map(|at| at.index), Some(39));

        receiver.install_snapshot(&snapshot.meta.clone(), snapshot.snapshot).await.expect("install");
        assert_eq!(other_machine.load_count(), 2);
        assert_eq!(other_machine.applied().map(|at| at.index), Some(39));
        assert_eq!(other_machine.contents(), before);
        assert_eq!(contents(&reader).len(), 1, "an existing reader still sees the old state");
        drop(reader);
        assert_eq!(delete_other_epochs(other_store.db(), GROUP, other.state().epoch()).expect("scan"), 0);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn installed_snapshot_survives_a_restart() {
        let dir = tempfile::tempdir().expect("temp dir");
        {
            let store = store(&dir);
            let (_, _, mut sender) = replica(&store, 1, Arc::new(KvMachine::default()));
            write(&mut sender, 5, "a=1".to_owned()).await;
            let snapshot = take_snapshot(&mut sender).await;
            let (_, _, mut receiver) = replica(&store, 2, Arc::new(KvMachine::default()));
            receiver.install_snapshot(&snapshot.meta.clone(), snapshot.snapshot).await.expect("install");
        }
        let machine = Arc::new(KvMachine::default());
        let (replica, _, mut state_machine) = replica(&store(&dir), 2, machine.clone());
        assert_eq!(contents(&replica.state()).len(), 1);
        assert_eq!(replica.tail.read().last, Some(LogPosition { term: 1, index: 5 }));
        let applied = state_machine.applied_state().await.expect("state").0;
        assert_eq!(applied, Some(log_id(LogPosition { term: 1, index: 5 })));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn invalid_transfer_is_rejected_and_leaves_no_data() {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = store(&dir);
        let (replica, _, mut state_machine) = replica(&store, 1, Arc::new(KvMachine::default()));
        for index in 0..3 {
            write(&mut state_machine, index, format!("{index}={}", "v".repeat(CHUNK_BYTES_SOFT_LIMIT))).await;
        }
        let parts = collect_parts(take_snapshot(&mut state_machine).await).await;
        let [Part::Chunk { pairs: first, .. }, Part::Chunk { pairs: second, .. }, .., Part::End(totals)] = &parts[..]
        else {
            panic!("the test needs several chunks")
        };
        let new_writer = || SnapshotWriter::new(store.epochs().create_temporary(GROUP));
        assert!(matches!(
            new_writer().write_chunk(1, second),
            Err(SnapshotWriteError::OutOfOrder { expected: 0, got: 1 })
        ));
        assert!(matches!(
            new_writer().write_chunk(0, &first[..first.len() - 1]),
            Err(SnapshotWriteError::TruncatedChunk(0))
        ));
        let mut short = new_writer();
        short.write_chunk(0, first).expect("add");
        assert!(matches!(short.finish(*totals), Err(SnapshotWriteError::TotalsMismatch { .. })));
        let mut flipped = new_writer();
        for part in &parts {
            if let Part::Chunk { number, pairs } = part {
                let mut pairs = pairs.clone();
                *pairs.last_mut().expect("a byte") ^= u8::from(*number == 1);
                flipped.write_chunk(*number, &pairs).expect("add");
            }
        }
        assert!(matches!(flipped.finish(*totals), Err(SnapshotWriteError::TotalsMismatch { .. })));
        assert_eq!(delete_other_epochs(store.db(), GROUP, replica.state().epoch()).expect("scan"), 0);
        assert_eq!(contents(&replica.state()).len(), 3);
    }
}
