//! The journal holds what was changed, once, until it is trimmed.

use dnc_core::audit::Actor;
use dnc_core::cell::{Cell, CellName};
use dnc_core::command::{ShardCommand, ShardRefusal, ShardReply};
use dnc_core::ids::Position;
use dnc_core::journal::{Event, JournalEntry};
use dnc_core::query::{ShardAnswer, ShardQuery};

use crate::common::Lone;
use crate::making::{audited, exemption, grant, number, release, suppress};

fn journal(lone: &Lone) -> Vec<(Position, JournalEntry)> {
    match lone.ask(&ShardQuery::Journal) {
        ShardAnswer::Journal(page) => page.entries,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_is_in_the_journal_with_all_that_it_has_caused_and_a_repeated_one_is_not() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    lone.write(suppress(2, 9)).await;
    for command in [grant(1, exemption(1)), suppress(1, 2), suppress(1, 2), suppress(3, 2), release(1, 3, &[2])] {
        lone.write(audited(command)).await;
    }
    lone.write(suppress(4, 10)).await;
    lone.stop().await;
    let lone = Lone::start(folder.path()).await;
    crate::common::until("the log is applied", || journal(&lone).len() == 3).await;
    let mut events = Vec::new();
    for (_, entry) in journal(&lone) {
        let JournalEntry::Changes { by: Actor { key, .. }, changes } = entry else { panic!("{entry:?}") };
        assert!(key == "ops" && changes.iter().all(|some| some.entries.len() == 1 && some.entries[0].0 == number(1)));
        events.extend(changes.into_iter().map(|some| some.event));
    }
    use Event::*;
    assert!(
        matches!(
            events[..],
            [Granted { .. }, Ended(_), Suppressed { .. }, Released(_)]
                | [Granted { .. }, Suppressed { .. }, Ended(_), Released(_)]
        ),
        "{events:?}"
    );
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_journal_takes_opt_outs_and_no_batch_until_it_is_trimmed_at_an_entry_that_it_has() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let record = || ShardCommand::Record { batch: vec![7; 100], room: 100 };
    assert_eq!(lone.write(record()).await, ShardReply::Done);
    assert_eq!(lone.write(record()).await, ShardReply::Refused(ShardRefusal::JournalFull));
    lone.write(audited(suppress(1, 1))).await;
    let through = journal(&lone)[1].0;
    lone.write(ShardCommand::Trim { through: Position { term: through.term + 1, ..through } }).await;
    assert_eq!(journal(&lone).len(), 2, "that entry was another log's");
    lone.write(ShardCommand::Trim { through }).await;
    assert_eq!((lone.write(record()).await, journal(&lone).len()), (ShardReply::Done, 1));
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_heads_that_were_made_from_the_same_the_first_counts() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let head = |version, byte| Cell { version, bytes: vec![byte] };
    let overtaken = || ShardReply::Refused(ShardRefusal::Overtaken);
    for (head, reply) in [
        (head(1, 1), ShardReply::Done),
        (head(1, 2), overtaken()),
        (head(1, 1), ShardReply::Done),
        (head(3, 1), overtaken()),
    ] {
        assert_eq!(lone.write(ShardCommand::SetCell(CellName::AuditHead, head)).await, reply);
    }
    assert_eq!(lone.ask(&ShardQuery::Cell(CellName::AuditHead)), ShardAnswer::Cell(head(1, 1)));
    lone.stop().await;
}
