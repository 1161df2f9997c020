//! An audit log over an in-memory cluster, with its archive in a temporary directory.

#![allow(missing_docs, reason = "test fixtures")]

use std::path::{Path, PathBuf};

use dnc_clock::now_ms;
use dnc_cluster::testing::{Fake, clear, number};
use dnc_core::catalog::Founding;
use dnc_core::tenant::DEFAULT_TENANT_ID;
use dnc_core::verdict::{CallScope, Judgement};
use dnc_pipeline::AuditIds;
use dnc_proof::note::PublicKey;
use dnc_proof::proof::Proof;
use dnc_proto::v1;
use dnc_read::route::Judgements;
use tempfile::TempDir;
use tokio::time::Instant;

use super::*;

pub const READER: Reader = Reader { tenant: DEFAULT_TENANT_ID, may_see_cluster: true };
pub const DAY_MS: u64 = 86_400_000;
pub const ANN: &str = "+12015550100";
pub const BOB: &str = "+12015550101";

/// A cluster with an open log, and a router that has its archive.
pub struct Desk {
    pub fake: Fake,
    pub audit: Audit,
    pub folder: TempDir,
}

/// A router of a cluster, with the archive in a folder.
pub fn router(fake: &Fake, folder: &Path, take_over: &str) -> Audit {
    let key_file = folder.join("audit.key");
    std::fs::write(&key_file, "07".repeat(32)).expect("written");
    std::fs::create_dir_all(folder.join("archive")).expect("made");
    let place = format!("file://{}/archive", folder.display());
    let options = AuditOptions { place, key_file, take_over: take_over.into(), ..AuditOptions::default() };
    let audit = Audit::new(fake.shared(), &options, CancellationToken::new());
    tokio::spawn(audit.recorder().clone().run());
    audit.with_archive(&options, &SyncOptions::default()).expect("an archive")
}

/// Has a router replicate the records of checks that were answered alike.
pub async fn check_at(audit: &Audit, tenant: TenantId, at_ms: u64, numbers: &[&str], judgement: Judgement) {
    let numbers: Vec<_> = numbers.iter().map(|text| number(text)).collect();
    let receipt = audit.recorder().checks(&CheckRecord {
        asker: &CallScope::tenant(tenant),
        asked: &[AuditIds { key: "dialer", call_id: "call-1", checked_by: "agent" }],
        api: "grpc",
        call_later: false,
        numbers: &numbers,
        judgements: &Judgements::all(judgement, numbers.len()),
        asks_again: false,
        revision: 7,
        at_ms,
        micros: 90,
    });
    assert!(audit.recorder().is_replicated(receipt, soon()).await);
}

pub fn other_cluster() -> Fake {
    let (mut catalog, fake) = (Fake::upgraded().known().catalog.clone(), Fake::empty());
    catalog.founding = catalog.founding.map(|founding| Founding { cluster: 2, ..founding });
    fake.begin_with(catalog);
    fake
}

pub fn soon() -> Instant {
    Instant::now() + Duration::from_secs(30)
}

pub fn of_number(phone_number: &str) -> v1::AuditFilter {
    v1::AuditFilter { phone_number: phone_number.into(), ..v1::AuditFilter::default() }
}

/// All files below a folder.
pub fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder).into_iter().flatten().map(|entry| entry.expect("an entry").path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Makes a folder what another one is.
pub fn copy(from: &Path, to: &Path) {
    let _ = std::fs::remove_dir_all(to);
    for file in files(from) {
        let target = to.join(file.strip_prefix(from).expect("below it"));
        std::fs::create_dir_all(target.parent().expect("a folder")).expect("made");
        std::fs::copy(file, target).expect("copied");
    }
}

impl Desk {
    pub async fn open() -> Desk {
        let (fake, folder) = (Fake::upgraded(), tempfile::tempdir().expect("a folder"));
        let desk = Desk { audit: router(&fake, folder.path(), ""), fake, folder };
        desk.archive().await;
        desk
    }

    pub fn path(&self, below: &str) -> PathBuf {
        self.folder.path().join(below)
    }

    pub fn key(&self) -> PublicKey {
        self.fake.known().catalog.audit.log.as_ref().expect("open").key.parse().expect("a key")
    }

    pub async fn archive(&self) {
        let (_, behind) = self.audit.archiver().expect("it has one").catch_up(soon()).await.expect("archived");
        assert!(!behind);
    }

    pub async fn check(&self, numbers: &[&str]) {
        check_at(&self.audit, DEFAULT_TENANT_ID, now_ms(), numbers, clear("federal")).await;
    }

    pub async fn search(&self, filter: v1::AuditFilter) -> Result<Vec<v1::AuditRecord>, Error> {
        let asked = v1::SearchAuditRequest { filter: Some(filter), limit: 1_000, cursor: String::new() };
        Ok(self.audit.search(READER, asked).await?.records)
    }

    pub async fn history(&self, phone_number: &str) -> Vec<v1::AuditRecord> {
        self.search(of_number(phone_number)).await.expect("found")
    }

    pub async fn index(&self) {
        let archiver = self.audit.archiver().expect("an archiver");
        archiver.index_all(&archiver.log().await.expect("a log")).await.expect("indexed");
    }

    pub async fn prove(&self, id: &str) -> Result<Proof, Error> {
        let proved = self.audit.prove(READER, v1::ProveRecordRequest { id: id.into(), cluster: false }).await?;
        Ok(Proof::decode(&proved.proof).expect("a proof"))
    }

    /// What somebody finds who has the public key alone.
    pub async fn verify(&self, since: &[&str]) -> v1::AuditVerification {
        let (key, place) = (&self.key(), &self.path("archive").display().to_string());
        let open = |note: &&str| dnc_proof::checkpoint::Checkpoint::open(note, key).expect("a checkpoint");
        let since = since.iter().map(open).collect();
        let asked = Offline { place, keys_place: None, key_file: None, key, since, witnesses: &[] };
        verify_offline(asked).await.expect("verified")
    }
}
