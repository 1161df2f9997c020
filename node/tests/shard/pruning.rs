//! Tests that pruning old list versions on a real replica leaves the retained ones intact.
//!
//! A version stores only the blocks (ranges of 10,000 numbers) that differ from its parent. `stage` imports a version
//! and `seal` completes it. Both take its ID and its ancestors, newest first.

use std::collections::BTreeSet;

use dnc_core::base::ids::VersionId;
use dnc_core::number::block::BlockId;
use dnc_core::shard::command::{ShardCommand, ShardRejection, ShardReply};
use dnc_node::testing::{TestReplica, count_list_hits};

use crate::fixtures::{FEDERAL, number, prune, seal, stage, view};
use crate::model::{Model, VersionState};

/// Prunes page by page, as a real client does, and checks which versions were retained and dropped.
pub async fn prune_to(
    replica: &TestReplica,
    model: &mut Model,
    keep: &BTreeSet<VersionId>,
    limit: u32,
    sent: &mut Vec<ShardCommand>,
) {
    let summaries: Vec<_> = keep.iter().map(|version| replica.shard.resident_summary(FEDERAL, *version)).collect();
    let mut from = BlockId(0);
    loop {
        let keep = keep.iter().copied().collect();
        let command = ShardCommand::Prune { registry: FEDERAL, keep, from, limit };
        sent.push(command.clone());
        let reply = replica.write(command).await;
        let ShardReply::Pruned { next, .. } = reply else { panic!("{reply:?}") };
        // The state must also load in the middle of pruning.
        replica.reload();
        let Some(next) = next else { break };
        assert!(next > from || from == BlockId(0));
        from = next;
    }
    let summaries_after: Vec<_> =
        keep.iter().map(|version| replica.shard.resident_summary(FEDERAL, *version)).collect();
    assert_eq!(summaries_after, summaries);

    let (oldest, newest) = (keep.first().copied(), keep.last().copied());
    let parents: BTreeSet<VersionId> = model
        .versions
        .values()
        .filter(|version| version.state == VersionState::Staging)
        .filter_map(|version| version.ancestry.first().copied())
        .collect();
    for (id, version) in &mut model.versions {
        let is_retained = keep.contains(id) || parents.contains(id) || Some(*id) > newest;
        if version.state == VersionState::Sealed && !is_retained {
            assert_eq!(replica.shard.resident_summary(FEDERAL, *id), None);
            version.state = VersionState::Dropped;
        }
    }
    // A version whose metadata was purged is rejected like one that is marked as dropped.
    if let Some(purged) =
        model.versions.iter().find(|(id, version)| version.state == VersionState::Dropped && Some(**id) < oldest)
    {
        let command = stage(purged.0.0, &[], &BTreeSet::new());
        assert_eq!(replica.write(command.clone()).await, ShardReply::Rejected(ShardRejection::Dropped));
        sent.push(command);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prune_reports_referenced_versions_and_resumes() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    let all: BTreeSet<_> = (0..24).map(number).collect();
    let fewer: BTreeSet<_> = (0..23).map(number).collect();
    for (version, ancestry, list) in [(1, &[][..], &all), (2, &[1], &fewer), (3, &[2, 1], &all)] {
        replica.write(stage(version, ancestry, list)).await;
        assert!(matches!(replica.write(seal(version, ancestry)).await, ShardReply::Sealed(_)));
    }
    // Version 2 stores only the one block that differs. Version 3 restores that block to the content of version 1.
    let reply = replica.write(prune(&[3])).await;
    assert_eq!(reply, ShardReply::Pruned { deleted: 2, next: None, still_stored: vec![VersionId(1)] });
    assert_eq!(
        replica.write(prune(&[3])).await,
        ShardReply::Pruned { deleted: 0, next: None, still_stored: vec![VersionId(1)] }
    );
    replica.reload();
    let numbers: Vec<_> = (0..24).map(number).collect();
    let result = replica.shard.lookup(&numbers, Some(&view(Some(VersionId(3)))), 0).expect("lookup");
    assert_eq!(count_list_hits(&result), 24);
    assert_eq!(replica.shard.lookup(&numbers, Some(&view(Some(VersionId(2)))), 0).expect("lookup").lists, None);

    // The catalog now knows that version 1 is the only ancestor with blocks, and omits version 2.
    let none = BTreeSet::new();
    let rejected = |rejection| ShardReply::Rejected(rejection);
    assert_eq!(replica.write(stage(4, &[3, 9], &none)).await, rejected(ShardRejection::AncestryMismatch));
    assert_eq!(replica.write(stage(4, &[2, 1], &none)).await, rejected(ShardRejection::NoParent));
    assert_eq!(replica.write(stage(2, &[1], &none)).await, rejected(ShardRejection::Dropped));
    replica.write(stage(4, &[3, 1], &fewer)).await;
    assert!(matches!(replica.write(seal(4, &[3, 1])).await, ShardReply::Sealed(_)));

    // Prune in pages of 3 blocks.
    let page = |from| ShardCommand::Prune { registry: FEDERAL, keep: vec![VersionId(4)], from, limit: 3 };
    let ShardReply::Pruned { next: Some(next), .. } = replica.write(page(BlockId(0))).await else {
        panic!("expected a second page")
    };
    assert_eq!(next, number(3).block());
    let ShardReply::Pruned { deleted, next: None, still_stored } = replica.write(page(next)).await else {
        panic!("expected the last page")
    };
    // Version 4 has its own copy of the last block, so the copy of version 3 is no longer needed.
    assert_eq!((deleted, still_stored), (1, vec![]));
    replica.reload();
    let result = replica.shard.lookup(&numbers, Some(&view(Some(VersionId(4)))), 0).expect("lookup");
    assert_eq!(count_list_hits(&result), 23);
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parent_of_staging_version_is_retained() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    let all: BTreeSet<_> = (0..24).map(number).collect();
    let fewer: BTreeSet<_> = (0..20).map(number).collect();
    replica.write(stage(1, &[], &all)).await;
    replica.write(seal(1, &[])).await;
    replica.write(stage(2, &[1], &fewer)).await;
    let drop_version = |version| ShardCommand::Drop { registry: FEDERAL, version: VersionId(version) };
    assert_eq!(replica.write(drop_version(1)).await, ShardReply::Rejected(ShardRejection::VersionInUse));
    replica.write(stage(3, &[1], &fewer)).await;
    replica.write(seal(3, &[1])).await;
    replica.write(prune(&[3])).await;
    replica.reload();
    assert!(replica.shard.resident_summary(FEDERAL, VersionId(1)).is_some());
    assert!(matches!(replica.write(seal(2, &[1])).await, ShardReply::Sealed(summary) if summary.numbers == 20));
    // Version 1 can be dropped now, and its blocks stay readable for its descendants.
    assert_eq!(replica.write(drop_version(1)).await, ShardReply::Done);
    assert_eq!(replica.shard.resident_summary(FEDERAL, VersionId(1)), None);
    replica.write(prune(&[2, 3])).await;
    replica.reload();
    for version in [2, 3] {
        assert_eq!(
            replica.shard.resident_summary(FEDERAL, VersionId(version)).map(|summary| summary.numbers),
            Some(20)
        );
    }
    replica.stop().await;
}
