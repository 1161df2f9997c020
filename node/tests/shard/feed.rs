//! A feed holds what became of opt-outs, once and in order, until newer entries push it out.

use dnc_core::audit::Actor;
use dnc_core::changes::{ChangeKind, EntryChange};
use dnc_core::command::{Attribution, ShardCommand};
use dnc_core::feed::{FeedEntry, FeedPage, Item, KEEP_MS, OptOutState, Topic};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::query::{ShardAnswer, ShardQuery};

use crate::common::Lone;
use crate::making::{release, suppress};

fn at(at_ms: u64, command: ShardCommand) -> ShardCommand {
    let by = Attribution { actor: Actor { at_ms, ..Actor::default() }, is_audited: false };
    ShardCommand::Attributed { by, command: Box::new(command) }
}

fn page(lone: &Lone, topic: Topic, after: u64) -> FeedPage {
    match lone.ask(&ShardQuery::Feed { topic, after: Some(after), wait_ms: 0 }) {
        ShardAnswer::Feed(page) => page,
        other => panic!("{other:?}"),
    }
}

fn told(page: FeedPage) -> Vec<(u64, OptOutState, RequestId)> {
    let one = |(place, entry): (u64, FeedEntry)| match &entry.items[..] {
        [Item::OptOuts(change, entries)] => (place, change.state, entries[0].1),
        other => panic!("{other:?}"),
    };
    page.entries.into_iter().map(one).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_is_in_the_feed_once_for_a_week_and_in_no_journal_without_an_audit_log() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    for command in [at(1, suppress(1, 2)), at(2, suppress(1, 2)), at(3, release(1, 3, &[2]))] {
        lone.write(command).await;
    }
    let (added, removed) = ((1, OptOutState::Added, RequestId(2)), (2, OptOutState::Removed, RequestId(2)));
    assert_eq!(told(page(&lone, Topic::OptOuts, 0)), [added, removed]);
    assert_eq!(told(page(&lone, Topic::OptOuts, 1)), [removed]);
    assert_eq!(lone.ask(&ShardQuery::Journal), ShardAnswer::Journal(Default::default()));
    lone.write(at(KEEP_MS + 2, suppress(2, 4))).await;
    let later = page(&lone, Topic::OptOuts, 0);
    assert_eq!((later.begin, later.end), (1, 3));
    assert_eq!(told(later), [removed, (3, OptOutState::Added, RequestId(4))]);
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn violations_are_counted_apart_and_read_a_page_at_a_time() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    for _ in 0..5 {
        lone.write(ShardCommand::Publish(FeedEntry { at_ms: 1, items: vec![Item::Dropped(TenantId(1), 1); 400] }))
            .await;
    }
    let first = page(&lone, Topic::Violations, 100);
    assert_eq!(
        (first.entries.iter().map(|(place, _)| *place).collect::<Vec<_>>(), first.end),
        (vec![400, 800, 1_200], 2_000)
    );
    assert_eq!(page(&lone, Topic::OptOuts, 0).end, 0);
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_come_with_their_entries_as_they_were_left_by_each_change() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    lone.write(at(1, suppress(2, 1))).await;
    for command in [at(2, suppress(1, 2)), at(3, suppress(1, 2)), at(4, release(1, 3, &[2]))] {
        lone.write(ShardCommand::Level5(Box::new(command))).await;
    }
    let changes = |after| {
        let ShardAnswer::Changes(page) = lone.ask(&ShardQuery::Changes { after }) else { panic!("no changes") };
        let shown = |mut it: EntryChange| (it.at_ms, it.kind, it.record.removal_mut().is_some_and(|how| how.is_some()));
        (page.from, page.changes.into_iter().map(shown).collect::<Vec<_>>(), page.more)
    };
    let (added, removed) = ((2, ChangeKind::Active, false), (4, ChangeKind::Ended, true));
    assert_eq!(changes(0), (0, vec![added, removed], false));
    assert_eq!(changes(1), (1, vec![removed], false));
    assert_eq!(changes(9), (2, Vec::new(), false), "a position that the feed never had is not accepted");
    lone.stop().await;
}
