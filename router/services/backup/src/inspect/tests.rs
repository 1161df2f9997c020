//! Compares inspections with what a restore would bring, on generated locations whose files are damaged one at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use dnc_clock::HOUR_MS;
use dnc_cluster::testing::FakeCluster;
use dnc_core::base::ids::{RegistryId, RequestId};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::catalog::{Change, Decision};
use dnc_core::number::PhoneNumber;
use dnc_core::number::block::BlockBuilder;
use dnc_core::optouts::suppression::{Origin, Removal, Scope, Suppression};
use dnc_core::registry::{ContentSummary, Coverage, RegistryKind};
use dnc_core::shard::changes::{ChangeKind, EntryChange};
use dnc_core::shard::record::{Record, Table};
use dnc_proto::v1;
use dnc_remote::SyncOptions;
use futures::TryStreamExt;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tempfile::TempDir;

use super::*;
use crate::catalog::{CATALOG_FILE, CatalogBackup};
use crate::change_log::{Checkpoint, FeedPosition, RemovedOptOuts};
use crate::manifest::{BackupFile, MANIFEST_FILE, table_file};
use crate::plan::RestorePlan;
use crate::{BackupOptions, blocks, create, manifest};

/// A backup location, and the cluster that it is a backup of. Opt-outs are numbered from 0.
struct Location {
    dir: TempDir,
    store: BackupStore,
    cluster: FakeCluster,
    checkpoint: Checkpoint,
    lists: BTreeMap<RegistryId, Vec<u8>>,
    now_ms: u64,
}

impl Location {
    async fn new(is_encrypted: bool) -> Self {
        let dir = TempDir::new().expect("a directory");
        let (root, key_file) = (dir.path().join("backups"), dir.path().join("keys"));
        std::fs::create_dir(&root).and_then(|()| std::fs::write(&key_file, "09".repeat(32))).expect("the files");
        let options =
            BackupOptions { key_file: if is_encrypted { key_file } else { PathBuf::new() }, ..Default::default() };
        let store = BackupStore::open_writable(&format!("file://{}", root.display()), &SyncOptions::default()).await;
        let store = store.expect("a store").with_keys(&options).await.expect("the keys");
        let checkpoint = Checkpoint { positions: vec![FeedPosition::default()], ..Checkpoint::default() };
        let now_ms = dnc_clock::now_ms() - 100 * HOUR_MS;
        Self { dir, store, cluster: FakeCluster::at_latest_level(), checkpoint, lists: BTreeMap::new(), now_ms }
    }

    /// A location with 1 or 2 full backups, a change log and lists in both. The clock is sometimes set back.
    async fn generate(seed: u64) -> Self {
        let (mut rng, mut location) = (StdRng::seed_from_u64(seed), Self::new(seed.is_multiple_of(2)).await);
        for round in 0..rng.random_range(1..=2) {
            location.activate_list(&format!("early-{round}"));
            location.back_up().await;
            for step in 0..rng.random_range(1..=4) {
                location.now_ms =
                    if rng.random_bool(0.3) { location.now_ms - 3 * HOUR_MS } else { location.now_ms + HOUR_MS };
                if rng.random_bool(0.4) {
                    let id = location.activate_list(&format!("late-{round}-{step}"));
                    location.log().put_list_for_test(&location.catalog().registries[&id], &location.lists[&id]).await;
                }
                location.log_opt_outs(rng.random_range(0..3)).await;
            }
        }
        location
    }

    fn catalog(&self) -> Catalog {
        self.cluster.snapshot().catalog.clone()
    }

    fn cluster_id(&self) -> String {
        format!("{:032x}", self.catalog().bootstrap.expect("bootstrapped").cluster)
    }

    fn log(&self) -> ChangeLog {
        ChangeLog::new(&self.store, &self.cluster_id())
    }

    fn opt_out(&self, index: u64) -> Record {
        let suppression = Suppression {
            id: RequestId(u128::from(index)),
            tenant: DEFAULT_TENANT_ID,
            scope: Scope::Tenant,
            origin: Origin::Consumer,
            added_ms: self.now_ms,
            requested_ms: None,
            expires_ms: None,
            verified_ms: self.now_ms,
            details: Vec::new(),
            import: None,
            repeats: None,
        };
        let registry = self.catalog().registry_named("internal").expect("a registry").id;
        Record::Suppression { number: number(), registry, suppression, removal: None }
    }

    fn activate_list(&mut self, name: &str) -> RegistryId {
        self.cluster.create_registry(name, RegistryKind::Partner);
        let registry = self.catalog().registry_named(name).expect("a registry").id;
        let (mut builder, mut bytes) = (BlockBuilder::new(), Vec::new());
        builder.insert_number(number());
        let (id, block) = (number().block(), builder.build());
        blocks::encode(id, &block, &mut bytes);
        let started = self.cluster.change(Change::BeginVersion { registry, import_id: 1, now_ms: 1 });
        let Decision::Version { id: version, .. } = started else { panic!("{started:?}") };
        let content = ContentSummary {
            coverage: Coverage::Areas(BTreeMap::new()),
            numbers: 1,
            by_area: BTreeMap::new(),
            checksum: block.checksum(id),
            additions: Default::default(),
            unconfirmed: BTreeSet::new(),
            report: Default::default(),
        };
        self.cluster.change(Change::SealVersion { registry, version, content });
        self.cluster.change(Change::Activate { registry, version, from: None, now_ms: 1 });
        assert_eq!(self.catalog().active(registry), Some(version));
        self.lists.insert(registry, bytes);
        registry
    }

    async fn back_up(&mut self) {
        let (catalog, time) = (self.catalog(), jiff::Timestamp::from_millisecond(self.now_ms as i64).expect("a time"));
        let (saved, name) = (CatalogBackup::from_catalog(&catalog), create::generate_name(time));
        let mut contents =
            vec![(CATALOG_FILE.into(), BackupFileKind::Catalog, serde_json::to_vec(&saved).expect("JSON"))];
        for table in Table::ALL {
            let count = if table == Table::Active { self.checkpoint.change_count() } else { 0 };
            let lines = (0..count).flat_map(|index| saved.names().encode_line(self.opt_out(index)).expect("a line"));
            contents.push((table_file(table).to_owned(), BackupFileKind::Table(table), lines.collect()));
        }
        for (&registry, bytes) in &self.lists {
            let kind = BackupFileKind::Version { registry, version: catalog.active(registry).expect("a version") };
            contents.push((format!("registry-{registry}.blocks"), kind, bytes.clone()));
        }
        let (mut files, progress) = (Vec::new(), Progress::silent());
        for (file, kind, content) in contents {
            let mut sink = self.store.create(&name, &file).await.expect("a file");
            sink.write(&content, &progress).await.expect("written");
            let (bytes, sha256) = sink.finish(&progress).await.expect("written");
            files.push(BackupFile { name: file, kind, bytes, sha256, entries: 0, numbers: 0 });
        }
        let manifest = Manifest {
            name: name.clone(),
            cluster_id: self.cluster_id(),
            revision: catalog.revision,
            started_at: time.to_string(),
            completed_at: time.to_string(),
            level: catalog.level,
            encrypted_with: self.store.encryption_key_name(),
            feed_positions: Some(self.checkpoint.positions.clone()),
            files,
            ..manifest::tests::manifest()
        };
        self.store.put(&name, MANIFEST_FILE, &manifest.encode()).await.expect("the manifest");
    }

    async fn log_opt_outs(&mut self, count: u64) {
        let (first, catalog) = (self.checkpoint.change_count(), self.catalog());
        let change = |index| EntryChange { at_ms: self.now_ms, kind: ChangeKind::Active, record: self.opt_out(index) };
        let (changes, revision) = ((first..first + count).map(change).collect(), content_revision(&catalog));
        let copy =
            (revision > self.checkpoint.catalog_revision).then(|| (revision, CatalogBackup::restorable(&catalog)));
        self.log().append_for_test(&mut self.checkpoint, changes, copy, self.now_ms).await;
    }

    async fn damage(&self) -> Option<Damage> {
        let backups = &verify::backups_of(&self.store, &self.cluster_id()).await.expect("the backups");
        let inspection = Inspection { store: &self.store, backups, catalog: &self.catalog() };
        inspection.find_damage(Depth { contents: true, log: true }).await.expect("a readable location")
    }

    async fn plan(&self) -> Result<RestorePlan, Error> {
        let request = v1::RestoreBackupRequest { latest: true, cluster_id: self.cluster_id(), ..Default::default() };
        RestorePlan::prepare(&self.store, &request, &Catalog::default(), &Progress::silent()).await
    }

    /// Whether `restore --latest` would bring every opt-out and every list.
    async fn restores_whole(&self) -> bool {
        let restored = async {
            let plan = self.plan().await?;
            let file = plan.manifest.file(BackupFileKind::Table(Table::Active))?;
            let text = self.store.read(&plan.manifest, file).await?.read_to_end(1 << 20).await?;
            let lines = text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
            let mut records: Vec<Record> =
                lines.map(|line| plan.catalog.names().decode_line(Table::Active, line).expect("a line")).collect();
            records.extend(plan.replay.records().try_concat().await?);
            let ids: BTreeSet<_> = records.iter().filter_map(Record::id).collect();
            let lists = plan.catalog.registries.iter().filter(|registry| registry.active.is_some()).count();
            Ok::<_, Error>((ids.len() as u64, lists))
        };
        restored.await.is_ok_and(|counts| counts == (self.checkpoint.change_count(), self.lists.len()))
    }
}

fn number() -> PhoneNumber {
    dnc_cluster::testing::number("2015550100")
}

fn files_below(dir: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path());
    let mut files: Vec<_> =
        paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect();
    files.sort();
    files
}

#[tokio::test]
async fn after_any_file_is_damaged_either_the_restore_is_whole_or_the_damage_is_found() {
    let (mut broken, mut harmless) = (0, 0);
    for seed in 0..8 {
        let (location, mut rng) = (Location::generate(seed).await, StdRng::seed_from_u64(seed));
        assert!(location.restores_whole().await, "seed {seed}");
        assert!(location.damage().await.is_none(), "seed {seed}");
        for path in files_below(&location.dir.path().join("backups")) {
            let intact = std::fs::read(&path).expect("a file");
            let mut flipped = intact.clone();
            if !flipped.is_empty() {
                flipped[rng.random_range(0..intact.len())] ^= 1 << rng.random_range(0..8);
            }
            for damaged in [None, Some(&flipped[..]), Some(&intact[..intact.len() / 2])] {
                damaged
                    .map_or_else(|| std::fs::remove_file(&path), |bytes| std::fs::write(&path, bytes))
                    .expect("damaged");
                if location.restores_whole().await {
                    harmless += 1;
                } else {
                    broken += 1;
                    assert!(location.damage().await.is_some(), "seed {seed}: {} as {damaged:?}", path.display());
                }
            }
            std::fs::write(&path, intact).expect("repaired");
        }
    }
    assert!(broken > 50 && harmless > 50, "{broken} broken, {harmless} harmless");
}

#[tokio::test]
async fn a_logged_removal_supersedes_only_the_opt_out_that_it_knew() {
    let mut location = Location::new(/* is_encrypted */ false).await;
    location.back_up().await;
    location.log_opt_outs(2).await;
    let (mut record, at_ms) = (location.opt_out(0), location.now_ms);
    let (reason, removed_by, undo) = Default::default();
    *record.removal_mut().expect("an entry") =
        Some(Removal { request: None, reason, removed_by, removed_ms: at_ms, undo, opted_in_ms: None });
    let change = EntryChange { at_ms, kind: ChangeKind::Ended, record: record.clone() };
    location.log().append_for_test(&mut location.checkpoint, vec![change], None, at_ms).await;
    let removed = RemovedOptOuts::read(&location.plan().await.expect("a plan").replay).await.expect("a log");
    assert!(removed.supersedes(&location.opt_out(0)));
    assert!(!removed.supersedes(&location.opt_out(1)) && !removed.supersedes(&record));
    location.now_ms += 1;
    assert!(!removed.supersedes(&location.opt_out(0)));
}

#[tokio::test]
async fn restore_and_pruning_follow_positions_after_the_clock_is_set_back() {
    let mut location = Location::new(/* is_encrypted */ false).await;
    location.back_up().await;
    location.now_ms -= 2 * HOUR_MS;
    location.log_opt_outs(3).await;
    let plan = location.plan().await.expect("a plan");
    assert_eq!((plan.complete_through_ms, plan.warnings.len()), (location.now_ms, 0));
    location.log().prune(&plan.manifest, dnc_clock::now_ms()).await.expect("pruned");
    assert!(location.restores_whole().await);

    location.back_up().await;
    let newest = location.plan().await.expect("a plan").manifest;
    assert_eq!(newest.started_ms(), location.now_ms, "the backup with the later position is the newer one");
}
