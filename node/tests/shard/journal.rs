//! Tests that the journal (a shard's queue of unarchived audit records) records each change once and keeps it until it
//! is trimmed, and that a shared value is updated by compare-and-swap.
//!
//! The integer arguments of the fixtures are a test number's index, a request ID and the IDs of the targeted entries.

use dnc_core::base::ids::Position;
use dnc_core::catalog::audit::Actor;
use dnc_core::shard::command::{ShardCommand, ShardRejection, ShardReply};
use dnc_core::shard::journal::{JournalEntry, JournalEvent};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_core::shard::shared_value::{SharedValue, SharedValueName};
use dnc_node::testing::{TestReplica, wait_until};

use crate::fixtures::{audited, exemption, grant, number, remove_suppressions, suppress};

fn journal(replica: &TestReplica) -> Vec<(Position, JournalEntry)> {
    match replica.query(&ShardQuery::Journal) {
        QueryResponse::Journal(page) => page.entries,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn journal_records_changes_and_side_effects_but_not_retries() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    replica.write(suppress(2, 9)).await;
    for command in
        [grant(1, exemption(1)), suppress(1, 2), suppress(1, 2), suppress(3, 2), remove_suppressions(1, 3, &[2])]
    {
        replica.write(audited(command)).await;
    }
    replica.write(suppress(4, 10)).await;
    replica.stop().await;
    let replica = TestReplica::start(dir.path()).await;
    wait_until("the log is applied", || journal(&replica).len() == 3).await;
    let mut events = Vec::new();
    for (_, entry) in journal(&replica) {
        let JournalEntry::Changes { actor: Actor { key, .. }, changes } = entry else { panic!("{entry:?}") };
        assert!(
            key == "ops" && changes.iter().all(|group| group.entries.len() == 1 && group.entries[0].0 == number(1))
        );
        events.extend(changes.into_iter().map(|group| group.event));
    }
    use JournalEvent::*;
    assert!(
        matches!(
            events[..],
            [Granted { .. }, ExemptionEnded(_), Suppressed { .. }, Unsuppressed(_)]
                | [Granted { .. }, Suppressed { .. }, ExemptionEnded(_), Unsuppressed(_)]
        ),
        "{events:?}"
    );
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_journal_accepts_opt_outs_but_rejects_batches_until_trimmed() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    let append_batch = || ShardCommand::AppendAudit { batch: vec![7; 100], capacity: 100 };
    assert_eq!(replica.write(append_batch()).await, ShardReply::Done);
    assert_eq!(replica.write(append_batch()).await, ShardReply::Rejected(ShardRejection::JournalFull));
    replica.write(audited(suppress(1, 1))).await;
    let through = journal(&replica)[1].0;
    replica.write(ShardCommand::TrimJournal { through: Position { term: through.term + 1, ..through } }).await;
    assert_eq!(journal(&replica).len(), 2, "a position from another term must not trim the journal");
    replica.write(ShardCommand::TrimJournal { through }).await;
    assert_eq!((replica.write(append_batch()).await, journal(&replica).len()), (ShardReply::Done, 1));
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_of_two_conflicting_audit_head_updates_wins() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    let head = |version, byte| SharedValue { version, bytes: vec![byte] };
    let conflict = || ShardReply::Rejected(ShardRejection::ConcurrentChange);
    for (head, reply) in [
        (head(1, 1), ShardReply::Done),
        (head(1, 2), conflict()),
        (head(1, 1), ShardReply::Done),
        (head(3, 1), conflict()),
    ] {
        assert_eq!(replica.write(ShardCommand::SetSharedValue(SharedValueName::AuditHead, head)).await, reply);
    }
    assert_eq!(
        replica.query(&ShardQuery::SharedValue(SharedValueName::AuditHead)),
        QueryResponse::SharedValue(head(1, 1))
    );
    replica.stop().await;
}
