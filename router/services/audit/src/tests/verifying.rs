//! Tests that verification detects modified, moved and deleted files with only the public key.

use dnc_proof::proof::ProofError;

use super::*;

async fn fixture_with_records() -> AuditFixture {
    let fixture = AuditFixture::open().await;
    for numbers in [&[ANN, BOB][..], &[BOB]] {
        fixture.record_checks(numbers).await;
        fixture.archive_pending().await;
    }
    fixture
}

#[tokio::test]
async fn flipped_bit_in_any_file_is_detected() {
    let fixture = fixture_with_records().await;
    assert_eq!(fixture.verify(&[]).await.faults, [""; 0]);
    for file in list_files(&fixture.path("archive")) {
        let bytes = std::fs::read(&file).expect("read");
        for offset in (0..bytes.len()).step_by(41).chain([bytes.len() - 1]) {
            let mut changed = bytes.clone();
            changed[offset] ^= 1 << (offset % 8);
            std::fs::write(&file, changed).expect("written");
            assert!(!fixture.verify(&[]).await.intact, "byte {offset} of {file:?}");
        }
        std::fs::write(&file, bytes).expect("written");
    }
}

#[tokio::test]
async fn removed_or_swapped_blocks_are_detected() {
    let fixture = fixture_with_records().await;
    let [first, second] = &list_files(&fixture.path("archive/blocks/default"))[..] else {
        panic!("expected exactly 2 blocks")
    };
    let temp_path = fixture.path("aside");
    std::fs::rename(first, &temp_path).expect("moved");
    assert_eq!(fixture.verify(&[]).await.diagnostics[0].code, "audit_block_missing");
    std::fs::rename(second, first).and_then(|()| std::fs::rename(&temp_path, second)).expect("exchanged");
    assert_eq!(fixture.verify(&[]).await.faults.len(), 2);
}

#[tokio::test]
async fn earlier_checkpoint_detects_rollback_and_rewrite() {
    let fixture = fixture_with_records().await;
    copy_dir(&fixture.path("archive"), &fixture.path("old"));
    for _ in 0..2 {
        fixture.record_checks(&[ANN]).await;
        fixture.archive_pending().await;
    }
    let checkpoint = fixture.verify(&[]).await.checkpoint;
    assert!(fixture.verify(&[&checkpoint]).await.intact);
    copy_dir(&fixture.path("old"), &fixture.path("archive"));
    assert!(fixture.verify(&[]).await.intact, "an older copy looks valid without a checkpoint");
    assert_eq!(fixture.verify(&[&checkpoint]).await.diagnostics[0].code, "audit_log_older_copy");
    // Anyone with the keys can continue from there.
    let cluster = std::fs::read_to_string(fixture.path("archive/cluster")).expect("read");
    let other = start_router(&other_cluster(), fixture.dir.path(), cluster.trim());
    for _ in 0..2 {
        other.archiver().expect("an archiver").catch_up(test_deadline()).await.expect("archived");
        record_checks_at(&other, DEFAULT_TENANT_ID, now_ms(), &[BOB], clear_evaluation("federal")).await;
    }
    assert_eq!(fixture.verify(&[&checkpoint]).await.diagnostics[0].code, "audit_log_rewritten");
}

#[tokio::test]
async fn a_log_of_full_tiles_is_verified_and_proves_its_first_record() {
    let fixture = fixture_with_records().await;
    let id = fixture.history(ANN).await.remove(0).id;
    let resumed = |run: u32| dnc_proof::entry::LogEvent::Resumed { run: run.to_string() };
    fixture
        .audit
        .archiver()
        .expect("an archiver")
        .append_events((0..600).map(resumed).collect())
        .await
        .expect("append the events");
    assert!(!fixture.path("archive/tile/0/000.p").exists() && fixture.verify(&[]).await.intact);
    assert!(fixture.prove(&id).await.expect("proven").verify(&fixture.public_key()).is_ok());
    std::fs::write(fixture.path("archive/tile/0/000"), [0; 8_192]).expect("written");
    assert!(
        matches!(fixture.search(number_filter(ANN)).await, Err(Error::Corrupt { .. })),
        "no block should be silently skipped"
    );
}

#[tokio::test]
async fn proof_fails_with_wrong_key_or_modified_field() {
    let fixture = fixture_with_records().await;
    let file = fixture.prove(&fixture.history(ANN).await[0].id).await.expect("proven").encode();
    let verify = |file: &str| Proof::decode(file)?.verify(&fixture.public_key()).map(|proven| proven.outcome.verdict);
    assert_eq!(verify(&file), Ok("CLEAR".into()));
    assert!(!file.contains("12015550101"), "the proof should reveal no other record");
    for (before, after, error) in [
        ("12015550100", "12015550101", ProofError::NotInBlock),
        ("CLEAR", "LISTED", ProofError::NotInBlock),
        ("call-1", "call-2", ProofError::NotInBlock),
        ("dialer", "nobody", ProofError::NotInBlock),
        ("\"at_ms\": 1", "\"at_ms\": 2", ProofError::NotInBlock),
        ("\"row\": 0", "\"row\": 1", ProofError::NotInBlock),
        ("default", "another", ProofError::NotInLog),
        ("\"row\"", "\"verdict\": \"CLEAR\", \"row\"", ProofError::Malformed),
    ] {
        assert_eq!(verify(&file.replace(before, after)), Err(error), "{after}");
    }
    let other = AuditFixture::open().await.public_key();
    assert!(matches!(Proof::decode(&file).expect("a proof").verify(&other), Err(ProofError::Checkpoint(_))));
}
