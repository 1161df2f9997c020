//! A replica's storage without networking, and a run of openraft's storage test suite on it.

use std::sync::Arc;

use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

use super::KvMachine;
use crate::config::StoreOptions;
use crate::raft::log_store::LogStore;
use crate::raft::machine_adapter::StateMachineAdapter;
use crate::raft::raft_types::TypeConfig;
use crate::raft::replica::Replica;
use crate::storage::store::Store;
use crate::types::GroupId;

/// Opens a replica's storage, without networking.
pub(crate) fn replica(
    store: &Store,
    group: u64,
    machine: Arc<KvMachine>,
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

struct SuiteStoreBuilder;

impl StoreBuilder<TypeConfig, LogStore, StateMachineAdapter, (TempDir, Store)> for SuiteStoreBuilder {
    async fn build(
        &self,
    ) -> Result<((TempDir, Store), LogStore, StateMachineAdapter), openraft::StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = store(&dir);
        let (_, log, state_machine) = replica(&store, 7, Arc::new(KvMachine::default()));
        Ok(((dir, store), log, state_machine.with_gaps()))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_passes_the_openraft_test_suite() {
    Suite::test_all(SuiteStoreBuilder).await.expect("suite");
}
