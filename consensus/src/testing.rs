//! Unit test helpers, and a run of openraft's storage test suite.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use openraft::testing::log::{StoreBuilder, Suite};
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::config::StoreOptions;
use crate::error::MachineError;
use crate::raft::log_store::LogStore;
use crate::raft::machine::{ApplyTransaction, StateMachine};
use crate::raft::machine_adapter::StateMachineAdapter;
use crate::raft::raft_types::TypeConfig;
use crate::raft::replica::Replica;
use crate::storage::keyspace::Keyspace;
use crate::storage::store::Store;
use crate::types::{GroupId, LogPosition};

/// A state machine that records its callbacks. The command `key=value` sets a key, and `key` deletes it.
#[derive(Default)]
pub(crate) struct RecordingMachine {
    pub(crate) recorded: Mutex<Recording>,
}

/// The state that a [`RecordingMachine`] builds from its callbacks.
#[derive(Default)]
pub(crate) struct Recording {
    /// The commands that are in the log but not yet applied, by index.
    pub(crate) overlay: BTreeMap<u64, Vec<u8>>,
    pub(crate) applied: Option<LogPosition>,
    pub(crate) load_count: usize,
    pub(crate) state: Option<Keyspace>,
}

impl StateMachine for RecordingMachine {
    fn load(&self, state: &Keyspace) -> Result<(), MachineError> {
        let mut recorded = self.recorded.lock();
        recorded.load_count += 1;
        recorded.state = Some(state.clone());
        Ok(())
    }

    fn apply(&self, command: &[u8], tx: &mut ApplyTransaction<'_>) -> Result<Vec<u8>, MachineError> {
        match command.split(|byte| *byte == b'=').collect::<Vec<_>>()[..] {
            [key, value] => tx.put(key, value),
            _ => tx.delete(command),
        }
        tx.commit()?;
        Ok(command.to_vec())
    }

    fn appended(&self, at: LogPosition, command: &[u8]) {
        self.recorded.lock().overlay.insert(at.index, command.to_vec());
    }

    fn truncated(&self, after_index: u64) {
        self.recorded.lock().overlay.split_off(&(after_index + 1));
    }

    fn applied(&self, at: LogPosition) {
        let mut recorded = self.recorded.lock();
        recorded.overlay = recorded.overlay.split_off(&(at.index + 1));
        recorded.applied = Some(at);
    }
}

/// Opens a replica's storage, without networking.
pub(crate) fn replica(
    store: &Store,
    group: u64,
    machine: Arc<RecordingMachine>,
) -> (Arc<Replica>, LogStore, StateMachineAdapter) {
    let replica = Replica::open(store.clone(), GroupId(group), machine).expect("open the replica");
    let log = LogStore::new(replica.clone());
    let (state_machine, _) = StateMachineAdapter::open(replica.clone()).expect("open the state machine");
    (replica, log, state_machine)
}

pub(crate) fn store(dir: &TempDir) -> Store {
    Store::open(dir.path(), StoreOptions::default()).expect("open the store")
}

/// Returns incompressible bytes that are deterministic for a seed.
pub(crate) fn random_bytes(seed: u64, length: usize) -> Vec<u8> {
    let word = |index: u64| xxhash_rust::xxh3::xxh3_64_with_seed(&index.to_le_bytes(), seed).to_le_bytes();
    (0..).flat_map(word).take(length).collect()
}

/// All keys and values of a state.
pub(crate) fn contents(state: &Keyspace) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut all = BTreeMap::new();
    let collect = |key: &[u8], value: &[u8]| {
        all.insert(key.to_vec(), value.to_vec());
        ControlFlow::Continue(())
    };
    state.scan(b"", collect).expect("scan");
    all
}

struct SuiteStoreBuilder;

impl StoreBuilder<TypeConfig, LogStore, StateMachineAdapter, (TempDir, Store)> for SuiteStoreBuilder {
    async fn build(
        &self,
    ) -> Result<((TempDir, Store), LogStore, StateMachineAdapter), openraft::StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = store(&dir);
        let (_, log, state_machine) = replica(&store, 7, Arc::new(RecordingMachine::default()));
        Ok(((dir, store), log, state_machine.with_gaps()))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_passes_the_openraft_test_suite() {
    Suite::test_all(SuiteStoreBuilder).await.expect("suite");
}
