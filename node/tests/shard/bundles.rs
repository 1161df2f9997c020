//! Tests that bundling (sharing index keys among similar suppressions of one command) is invisible to searches.
//!
//! `codec3` is the log format of release 0.1, in which `SuppressMany` is variant 1.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::codec::codec3;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::suppression::Suppression;
use dnc_core::shard::command::ShardCommand;
use dnc_core::shard::query::{SearchIndex, SuppressionSearch};
use dnc_node::testing::{TIMEOUT, TestReplica};

use crate::fixtures::{INTERNAL, TENANT, addition, details, number, remove_suppressions, suppressed_many_reply};
use crate::opt_outs::legacy_addition;
use crate::searches::all_pages;

/// Entries per command: enough for 2 full bundles and a small remainder.
const BATCH_SIZE: u64 = 130;

/// Suppresses a batch of numbers with the same timestamp, in shuffled order.
async fn suppress_batch(replica: &TestReplica, first: u64, added_ms: u64) {
    let additions = (0..BATCH_SIZE).map(|i| {
        let i = first + (i * 7) % BATCH_SIZE;
        let mut addition = addition(i, u128::from(i) + 1);
        (addition.suppression.added_ms, addition.suppression.verified_ms) = (added_ms, added_ms);
        addition.suppression.details = details("asked", "agent");
        addition
    });
    let command = ShardCommand::SuppressMany {
        request: RequestId((1 << 64) + u128::from(first)),
        additions: additions.collect(),
    };
    assert_eq!(replica.write(command).await, suppressed_many_reply(BATCH_SIZE));
}

/// Returns the timestamp and number of each search result, in index order.
fn search_index(
    replica: &TestReplica,
    index: &SearchIndex,
    time: impl Fn(&Suppression) -> u64,
) -> Vec<(u64, PhoneNumber)> {
    let search = SuppressionSearch { tenant: TENANT, index: index.clone(), registry: None, after: None, limit: 17 };
    all_pages(replica, search).iter().map(|entry| (time(&entry.suppression), entry.number)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn search_returns_bundled_entries_individually() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    for (first, added_ms) in [(0, 5), (BATCH_SIZE, 5), (2 * BATCH_SIZE, 6)] {
        suppress_batch(&replica, first, added_ms).await;
    }
    let added = |i: u64| if i < 2 * BATCH_SIZE { 5 } else { 6 };
    let (removed, verified, erased) = (|i: &u64| i % 5 == 1, |i: &u64| i % 5 == 2, |i: &u64| i % 5 == 3);
    let all = || 0..3 * BATCH_SIZE;
    for i in all().filter(removed) {
        replica.write(remove_suppressions(i, 1_000 + u128::from(i), &[u128::from(i) + 1])).await;
    }
    for i in all().filter(verified) {
        let request = RequestId(2_000 + u128::from(i));
        let verify =
            ShardCommand::Verify { request, number: number(i), registry: INTERNAL, tenant: TENANT, verified_ms: 9 };
        replica.write(verify).await;
    }
    for i in all().filter(erased) {
        replica.write(ShardCommand::Erase { number: number(i), tenant: TENANT, dry_run: false }).await;
    }
    let expected = |filter: &dyn Fn(&u64) -> bool, time: &dyn Fn(u64) -> u64| -> Vec<(u64, PhoneNumber)> {
        let sorted: BTreeSet<_> = all().filter(|i| !removed(i) && filter(i)).map(|i| (time(i), number(i))).collect();
        sorted.into_iter().collect()
    };
    let by_added = SearchIndex::Added { from_ms: 0, until_ms: 9 };
    assert_eq!(search_index(&replica, &by_added, |entry| entry.added_ms), expected(&|_| true, &added));
    let later = SearchIndex::Added { from_ms: 6, until_ms: 9 };
    assert_eq!(search_index(&replica, &later, |entry| entry.added_ms), expected(&|i| added(*i) == 6, &added));
    let by_reason = SearchIndex::Reason { reason: "asked".into(), from_ms: 0, until_ms: 9 };
    assert_eq!(search_index(&replica, &by_reason, |entry| entry.added_ms), expected(&|i| !erased(i), &added));
    let by_author = SearchIndex::AddedBy { added_by: "agent".into(), from_ms: 0, until_ms: 9 };
    assert_eq!(search_index(&replica, &by_author, |entry| entry.added_ms), expected(&|i| !erased(i), &added));
    let unverified = SearchIndex::NotVerifiedSince { since_ms: 9 };
    assert_eq!(search_index(&replica, &unverified, |entry| entry.verified_ms), expected(&|i| !verified(i), &added));
    let by_verified = SearchIndex::NotVerifiedSince { since_ms: 10 };
    let verified_ms = |i| if verified(&i) { 9 } else { added(i) };
    assert_eq!(search_index(&replica, &by_verified, |entry| entry.verified_ms), expected(&|_| true, &verified_ms));
    let other_tenant =
        SuppressionSearch { tenant: TenantId(9), index: by_added, registry: None, after: None, limit: 9 };
    assert_eq!(all_pages(&replica, other_tenant), []);
    replica.stop().await;
}

/// Counts the bundles stored in a replica. Each has one key with the prefix `M`.
fn count_bundles(replica: &TestReplica) -> usize {
    let mut count = 0;
    let visit = |_: &[u8], _: &[u8]| {
        count += 1;
        ControlFlow::Continue(())
    };
    replica.group.keyspace().scan(b"M", visit).expect("reads");
    count
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn release_0_1_commands_are_not_bundled() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    let additions = vec![legacy_addition(3, 3, 5), legacy_addition(4, 4, 5)];
    let command = codec3::encode(&(1u32, RequestId(9), additions));
    replica.group.write(command, TIMEOUT).await.expect("written");
    assert_eq!((replica.shard.stats().suppressions, count_bundles(&replica)), (2, 0));
    suppress_batch(&replica, 10, 5).await;
    assert_eq!(count_bundles(&replica), 3);
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bundles_per_timestamp_are_capped() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    for batch in 0..30 {
        suppress_batch(&replica, batch * BATCH_SIZE, 5).await;
    }
    // The cap is 64 bundles per timestamp. Without it, there would be 90.
    assert!((60..70).contains(&count_bundles(&replica)), "{} bundles", count_bundles(&replica));
    let by_added = SearchIndex::Added { from_ms: 0, until_ms: 9 };
    let all: BTreeSet<_> = (0..30 * BATCH_SIZE).map(|i| (5, number(i))).collect();
    assert_eq!(search_index(&replica, &by_added, |entry| entry.added_ms), all.into_iter().collect::<Vec<_>>());
    replica.stop().await;
}
