//! No record is lost or is in the log twice, whoever fails when.

use dnc_cluster::testing::Written;
use dnc_core::catalog::Change;

use super::*;

#[tokio::test]
async fn routers_that_archive_at_once_add_each_record_once_and_leave_no_file_behind() {
    let desk = Desk::open().await;
    let other = router(&desk.fake, desk.folder.path(), "");
    for _ in 0..5 {
        desk.check(&[ANN, BOB]).await;
        let ((), theirs) = tokio::join!(desk.archive(), other.archiver().expect("it has one").catch_up(soon()));
        theirs.expect("archived");
    }
    let found = desk.verify(&[]).await;
    assert_eq!((found.faults, found.records), (vec![], 1 + 10), "that the log was opened, and the checks");
    assert_eq!(files(&desk.path("archive/blocks")).len() as u64, found.blocks);
}

#[tokio::test]
async fn a_batch_whose_answer_was_lost_is_in_the_log_once() {
    let desk = Desk::open().await;
    desk.fake.lose_writes(3);
    desk.check(&[ANN]).await;
    assert_eq!(desk.history(ANN).await.len(), 1);
}

#[tokio::test]
async fn what_a_router_decided_before_it_died_is_published_by_the_next() {
    let desk = Desk::open().await;
    desk.check(&[ANN]).await;
    // The head is replaced, and whoever has asked for it hears nothing.
    desk.fake.lose_writes(1);
    let (log, behind) = desk.audit.archiver().expect("it has one").catch_up(soon()).await.expect("it can be read");
    assert!(behind && log.size() == 2);
    assert_eq!(desk.history(ANN).await.len(), 1);
    assert!(desk.verify(&[]).await.intact);
}

#[tokio::test]
async fn what_was_decided_for_an_archive_that_is_lost_goes_into_the_next_log() {
    let desk = Desk::open().await;
    desk.check(&[ANN]).await;
    desk.fake.lose_writes(1);
    desk.audit.archiver().expect("it has one").catch_up(soon()).await.expect("it can be read");
    desk.audit.close(DEFAULT_TENANT_ID).await.expect("closed");
    std::fs::remove_dir_all(desk.path("archive"))
        .and_then(|()| std::fs::create_dir(desk.path("archive")))
        .expect("emptied");
    assert_eq!(desk.history(ANN).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_without_room_are_counted_in_a_gap() {
    let desk = Desk::open().await;
    desk.fake.answer_writes(Written::Fail);
    let record = dnc_proof::records::Record { at_ms: now_ms(), ..Default::default() };
    let full: dnc_proof::records::Records = std::iter::repeat_n(record, 2_048).collect();
    let offered = (0..70).map(|_| desk.audit.recorder().others(None, dnc_proof::entry::Kind::Calls, full.clone()));
    let dropped = offered.filter(|receipt| receipt.0.is_none()).count() as u64 * 2_048;
    assert!(dropped > 0);
    desk.fake.answer_writes(Written::Well);
    assert!(desk.audit.recorder().is_replicated(desk.audit.recorder().so_far(), soon()).await);
    desk.archive().await;
    let gaps = desk.verify(&[]).await.gaps;
    assert!(gaps.iter().all(|gap| gap.cause == "dropped"), "{gaps:?}");
    assert_eq!(gaps.iter().filter_map(|gap| gap.records).sum::<u64>(), dropped);
}

#[tokio::test]
async fn an_archive_that_is_an_older_copy_or_another_folder_is_not_added_to() {
    let desk = Desk::open().await;
    copy(&desk.path("archive"), &desk.path("old"));
    for _ in 0..2 {
        desk.check(&[ANN]).await;
        desk.archive().await;
    }
    copy(&desk.path("old"), &desk.path("archive"));
    let refused = desk.search(of_number(ANN)).await.expect_err("refused").to_string();
    assert!(refused.contains("the log has 4 entries, but the archive has only 2"), "{refused}");
    assert!(!desk.audit.verify().await.expect("verified").intact);

    let elsewhere = tempfile::tempdir().expect("a folder");
    let other = router(&desk.fake, elsewhere.path(), "");
    assert!(matches!(other.search(super::READER, Default::default()).await, Err(Error::OtherArchive)));
    other.close(DEFAULT_TENANT_ID).await.expect("closed");
    assert!(other.verify().await.expect("another log is opened").intact);
}

#[tokio::test]
async fn another_cluster_goes_on_with_an_archive_only_if_it_is_told_to() {
    let desk = Desk::open().await;
    desk.check(&[ANN]).await;
    desk.archive().await;
    let fake = other_cluster();
    let asked = || v1::SearchAuditRequest { filter: Some(of_number(ANN)), ..v1::SearchAuditRequest::default() };
    let Err(Error::OtherCluster(id)) = router(&fake, desk.folder.path(), "").search(READER, asked()).await else {
        panic!("it was not refused");
    };
    let restored = router(&fake, desk.folder.path(), &id);
    assert_eq!(restored.search(READER, asked()).await.expect("found").records.len(), 1);
    assert!(
        matches!(desk.search(of_number(ANN)).await, Err(Error::OtherCluster(_))),
        "the first adds nothing any more"
    );
    let found = desk.verify(&[]).await;
    assert_eq!((found.faults, found.gaps.len()), (vec![], 1), "what the first cluster had not archived is lost");
}

#[tokio::test]
async fn an_older_copy_continues_under_a_new_key_and_records_the_loss() {
    let desk = Desk::open().await;
    desk.check(&[ANN]).await;
    desk.archive().await;
    copy(&desk.path("archive"), &desk.path("old"));
    for _ in 0..2 {
        desk.check(&[ANN]).await;
        desk.archive().await;
    }
    let first_key = desk.key();
    copy(&desk.path("old"), &desk.path("archive"));
    desk.audit.close(DEFAULT_TENANT_ID).await.expect("closed");
    let request = v1::SearchAuditRequest { filter: Some(of_number(ANN)), ..v1::SearchAuditRequest::default() };
    let found = desk.audit.search(READER, request).await.expect("found");
    assert_eq!((found.records.len(), found.omissions.len()), (1, 1));
    assert_ne!(desk.key().to_string(), first_key.to_string());
    let verified = desk.verify(&[]).await;
    assert_eq!((verified.faults, verified.gaps.len()), (vec![], 1));
}

#[tokio::test]
async fn a_change_of_the_catalog_is_archived_and_then_forgotten_there() {
    let desk = Desk::open().await;
    desk.fake.tenant("acme");
    desk.fake.change(Change::HoldLevel { at: Some(9) });
    let found = desk.search(v1::AuditFilter { cluster: true, ..v1::AuditFilter::default() }).await.expect("found");
    let events: Vec<&str> = found.iter().map(|record| record.event.as_str()).collect();
    assert_eq!(
        (events, found[1].details["tenant"].as_str()),
        (vec!["audit_opened", "tenant_created", "level_held"], "acme")
    );
    assert!(desk.fake.known().catalog.audit.waiting.is_empty());
}
