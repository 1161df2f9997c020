//! What is changed, moved or removed is found with the public key alone.

use dnc_proof::proof::BadProof;

use super::*;

async fn filled() -> Desk {
    let desk = Desk::open().await;
    for numbers in [&[ANN, BOB][..], &[BOB]] {
        desk.check(numbers).await;
        desk.archive().await;
    }
    desk
}

#[tokio::test]
async fn a_flipped_bit_in_any_file_is_found() {
    let desk = filled().await;
    assert_eq!(desk.verify(&[]).await.faults, [""; 0]);
    for file in files(&desk.path("archive")) {
        let bytes = std::fs::read(&file).expect("read");
        for at in (0..bytes.len()).step_by(41).chain([bytes.len() - 1]) {
            let mut changed = bytes.clone();
            changed[at] ^= 1 << (at % 8);
            std::fs::write(&file, changed).expect("written");
            assert!(!desk.verify(&[]).await.intact, "byte {at} of {file:?}");
        }
        std::fs::write(&file, bytes).expect("written");
    }
}

#[tokio::test]
async fn blocks_that_are_removed_or_exchanged_are_found() {
    let desk = filled().await;
    let [one, other] = &files(&desk.path("archive/blocks/default"))[..] else { panic!("not two blocks") };
    let aside = desk.path("aside");
    std::fs::rename(one, &aside).expect("moved");
    assert_eq!(desk.verify(&[]).await.diagnostics[0].code, "audit_block_missing");
    std::fs::rename(other, one).and_then(|()| std::fs::rename(&aside, other)).expect("exchanged");
    assert_eq!(desk.verify(&[]).await.faults.len(), 2);
}

#[tokio::test]
async fn an_older_copy_and_a_rewritten_log_are_refused_with_a_checkpoint_of_before() {
    let desk = filled().await;
    copy(&desk.path("archive"), &desk.path("old"));
    for _ in 0..2 {
        desk.check(&[ANN]).await;
        desk.archive().await;
    }
    let seen = desk.verify(&[]).await.checkpoint;
    assert!(desk.verify(&[&seen]).await.intact);
    copy(&desk.path("old"), &desk.path("archive"));
    assert!(desk.verify(&[]).await.intact, "by itself it is a log like any other");
    assert_eq!(desk.verify(&[&seen]).await.diagnostics[0].code, "audit_log_older_copy");
    // Anyone with the keys can continue from there.
    let cluster = std::fs::read_to_string(desk.path("archive/cluster")).expect("read");
    let other = router(&other_cluster(), desk.folder.path(), cluster.trim());
    for _ in 0..2 {
        other.archiver().expect("an archiver").catch_up(soon()).await.expect("archived");
        check_at(&other, DEFAULT_TENANT_ID, now_ms(), &[BOB], clear("federal")).await;
    }
    assert_eq!(desk.verify(&[&seen]).await.diagnostics[0].code, "audit_log_rewritten");
}

#[tokio::test]
async fn a_log_of_full_tiles_is_verified_and_proves_its_first_record() {
    let desk = filled().await;
    let id = desk.history(ANN).await.remove(0).id;
    let resumed = |at: u32| dnc_proof::entry::Statement::Resumed { run: at.to_string() };
    desk.audit.archiver().expect("it has one").say((0..600).map(resumed).collect()).await.expect("said");
    assert!(!desk.path("archive/tile/0/000.p").exists() && desk.verify(&[]).await.intact);
    assert!(desk.prove(&id).await.expect("proven").verify(&desk.key()).is_ok());
    std::fs::write(desk.path("archive/tile/0/000"), [0; 8_192]).expect("written");
    assert!(matches!(desk.search(of_number(ANN)).await, Err(Error::Damaged { .. })), "no block is passed over");
}

#[tokio::test]
async fn a_proof_holds_with_its_key_and_with_no_field_changed() {
    let desk = filled().await;
    let file = desk.prove(&desk.history(ANN).await[0].id).await.expect("proven").encode();
    let verify = |file: &str| Proof::decode(file)?.verify(&desk.key()).map(|proven| proven.outcome.verdict);
    assert_eq!(verify(&file), Ok("CLEAR".into()));
    assert!(!file.contains("12015550101"), "it shows no other record");
    for (before, after, why) in [
        ("12015550100", "12015550101", BadProof::NotInBlock),
        ("CLEAR", "LISTED", BadProof::NotInBlock),
        ("call-1", "call-2", BadProof::NotInBlock),
        ("dialer", "nobody", BadProof::NotInBlock),
        ("\"at_ms\": 1", "\"at_ms\": 2", BadProof::NotInBlock),
        ("\"row\": 0", "\"row\": 1", BadProof::NotInBlock),
        ("default", "another", BadProof::NotInLog),
        ("\"row\"", "\"verdict\": \"CLEAR\", \"row\"", BadProof::Form),
    ] {
        assert_eq!(verify(&file.replace(before, after)), Err(why), "{after}");
    }
    let other = Desk::open().await.key();
    assert!(matches!(Proof::decode(&file).expect("a proof").verify(&other), Err(BadProof::Checkpoint(_))));
}
