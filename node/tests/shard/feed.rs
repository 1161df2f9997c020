//! Tests that a shard's feeds (numbered event logs) record each change once and in order, until newer entries evict it.
//!
//! The integer arguments of the fixtures are a test number's index, a request ID and the IDs of the targeted entries.
//! Only commands at feature level 5 write to the change feed.

use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::catalog::audit::Actor;
use dnc_core::shard::changes::{ChangeKind, EntryChange};
use dnc_core::shard::command::{Attribution, ShardCommand};
use dnc_core::shard::feed::{FeedEntry, FeedItem, FeedPage, OptOutState, RETENTION_MS, Topic};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_node::testing::TestReplica;

use crate::fixtures::{remove_suppressions, suppress};

fn issued_at(at_ms: u64, command: ShardCommand) -> ShardCommand {
    let attribution = Attribution { actor: Actor { at_ms, ..Actor::default() }, is_audited: false };
    ShardCommand::Attributed { attribution, command: Box::new(command) }
}

fn page(replica: &TestReplica, topic: Topic, after: u64) -> FeedPage {
    match replica.query(&ShardQuery::Feed { topic, after: Some(after), wait_ms: 0 }) {
        QueryResponse::Feed(page) => page,
        other => panic!("{other:?}"),
    }
}

fn events(page: FeedPage) -> Vec<(u64, OptOutState, RequestId)> {
    let to_event = |(position, entry): (u64, FeedEntry)| match &entry.items[..] {
        [FeedItem::OptOuts(change, entries)] => (position, change.state, entries[0].1),
        other => panic!("{other:?}"),
    };
    page.entries.into_iter().map(to_event).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unaudited_change_is_in_feed_once_until_it_expires() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    for command in
        [issued_at(1, suppress(1, 2)), issued_at(2, suppress(1, 2)), issued_at(3, remove_suppressions(1, 3, &[2]))]
    {
        replica.write(command).await;
    }
    let (added, removed) = ((1, OptOutState::Added, RequestId(2)), (2, OptOutState::Removed, RequestId(2)));
    assert_eq!(events(page(&replica, Topic::OptOuts, 0)), [added, removed]);
    assert_eq!(events(page(&replica, Topic::OptOuts, 1)), [removed]);
    assert_eq!(replica.query(&ShardQuery::Journal), QueryResponse::Journal(Default::default()));
    replica.write(issued_at(RETENTION_MS + 2, suppress(2, 4))).await;
    let later = page(&replica, Topic::OptOuts, 0);
    assert_eq!((later.start, later.end), (1, 3));
    assert_eq!(events(later), [removed, (3, OptOutState::Added, RequestId(4))]);
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn violations_have_their_own_paginated_feed() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    for _ in 0..5 {
        replica
            .write(ShardCommand::Publish(FeedEntry { at_ms: 1, items: vec![FeedItem::Dropped(TenantId(1), 1); 400] }))
            .await;
    }
    let first = page(&replica, Topic::Violations, 100);
    assert_eq!(
        (first.entries.iter().map(|(position, _)| *position).collect::<Vec<_>>(), first.end),
        (vec![400, 800, 1_200], 2_000)
    );
    assert_eq!(page(&replica, Topic::OptOuts, 0).end, 0);
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn change_feed_returns_entry_state_after_each_change() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    replica.write(issued_at(1, suppress(2, 1))).await;
    for command in
        [issued_at(2, suppress(1, 2)), issued_at(3, suppress(1, 2)), issued_at(4, remove_suppressions(1, 3, &[2]))]
    {
        replica.write(ShardCommand::Level5(Box::new(command))).await;
    }
    let changes = |after| {
        let QueryResponse::Changes(page) = replica.query(&ShardQuery::Changes { after }) else {
            panic!("expected a page of changes")
        };
        let summarize = |mut change: EntryChange| {
            (change.at_ms, change.kind, change.record.removal_mut().is_some_and(|removal| removal.is_some()))
        };
        (page.from, page.changes.into_iter().map(summarize).collect::<Vec<_>>(), page.more)
    };
    let (added, removed) = ((2, ChangeKind::Active, false), (4, ChangeKind::Ended, true));
    assert_eq!(changes(0), (0, vec![added, removed], false));
    assert_eq!(changes(1), (1, vec![removed], false));
    assert_eq!(changes(9), (2, Vec::new(), false), "a position past the end of the feed is clamped");
    replica.stop().await;
}
