//! Tests lookups across a sparse list, which uses a quotient table (a compact hash index), and a dense list, which does
//! not.

use std::collections::BTreeSet;

use dnc_core::base::ids::{RegistryId, VersionId};
use dnc_core::catalog::view::View;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_node::testing::TestReplica;

use crate::fixtures::{block_run, view};

const VERSION: VersionId = VersionId(1);

fn in_area_201(exchange: u64, line: u64) -> PhoneNumber {
    PhoneNumber::from_u64(12_010_000_000 + exchange * 10_000 + line).expect("a number")
}

fn exchanges() -> impl Iterator<Item = u64> {
    (200..1_000).filter(|exchange| exchange % 100 != 11)
}

/// 20 numbers per exchange (the 3 digits after the area code, except N11), which is both large and sparse enough for a
/// quotient table.
fn sparse() -> BTreeSet<PhoneNumber> {
    exchanges()
        .flat_map(|exchange| (0..20).map(move |i| in_area_201(exchange, (exchange + i * 487) % 10_000)))
        .collect()
}

/// Every third number in 15 exchanges.
fn dense() -> BTreeSet<PhoneNumber> {
    (550..565).flat_map(|exchange| (0..10_000).step_by(3).map(move |line| in_area_201(exchange, line))).collect()
}

async fn import(replica: &TestReplica, registry: RegistryId, list: &BTreeSet<PhoneNumber>) {
    replica.write(ShardCommand::Stage { registry, version: VERSION, ancestry: Vec::new(), run: block_run(list) }).await;
    let sealed = replica.write(ShardCommand::Seal { registry, version: VERSION, ancestry: Vec::new() }).await;
    assert!(matches!(sealed, ShardReply::Sealed(_)), "{sealed:?}");
}

fn view_with(registries: [RegistryId; 2]) -> View {
    let base = view(Some(VERSION));
    let registries = registries.map(|id| dnc_core::catalog::view::ViewRegistry { id, ..base.registries[0].clone() });
    View { registries: registries.to_vec(), ..base }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batch_lookup_is_correct_for_sparse_and_dense_lists() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    let (sparse, dense) = (sparse(), dense());
    // Includes numbers that are in one list, both or neither, and spans several lookup chunks.
    let queried: Vec<PhoneNumber> = (0..50)
        .flat_map(|i| (540..570).map(move |exchange| in_area_201(exchange, (exchange + i * 487) % 10_000 + i % 2)))
        .collect();
    for lists in [[&sparse, &dense], [&dense, &sparse]] {
        let registries = if lists[0] == &sparse { [3, 4] } else { [5, 6] }.map(RegistryId);
        for (registry, list) in registries.into_iter().zip(lists) {
            import(&replica, registry, list).await;
        }
        let results = replica
            .shard
            .lookup(&queried, Some(&view_with(registries)), 0)
            .expect("lookup")
            .lists
            .expect("the lists are in memory");
        assert_eq!(results.iter().map(|hits| hits.registry).collect::<Vec<_>>(), registries);
        for (hits, list) in results.iter().zip(lists) {
            let expected: Vec<_> = queried
                .iter()
                .enumerate()
                .filter(|(_, number)| list.contains(number))
                .map(|(index, _)| index)
                .collect();
            assert!(
                expected.len() > 100 && expected.len() < queried.len() - 100,
                "{} of {}",
                expected.len(),
                queried.len()
            );
            assert_eq!(hits.numbers.ones().collect::<Vec<_>>(), expected);
        }
    }
    replica.stop().await;
}
