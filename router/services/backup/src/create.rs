//! Creates a full backup while the cluster keeps serving requests.
//!
//! The backup contains every write that was acknowledged before it started:
//!
//! - The catalog is read through the meta group's Raft log. It determines which list versions are backed up, and their
//!   blocks are immutable.
//! - A shard's leader confirms its leadership before it returns each page, so a page reflects every entry acknowledged
//!   before the query.
//! - An opt-out that is removed during the scan moves from the active table to the removed table, which is read later.

use std::sync::Arc;

use dnc_clock as clock;
use dnc_cluster::{SharedCluster, can_serve, commit};
use dnc_core::base::ids::{RequestId, ShardId, VersionId};
use dnc_core::base::release::{LEVEL_5, LEVEL_6, LEVEL_7};
use dnc_core::catalog::{Catalog, Change, RestoreKind};
use dnc_core::number::block::BlockId;
use dnc_core::registry::{ContentSummary, Registry};
use dnc_core::shard::command::SealSummary;
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_core::shard::record::Table;
use dnc_meta_client::CatalogSnapshot;
use jiff::Timestamp;
use tokio::time::Instant;
use uuid::Uuid;

use super::catalog::{CATALOG_FILE, CatalogBackup};
use super::change_log::Mark;
use super::deactivations::DeactivationGroups;
use super::error::Error;
use super::lines::NameMap;
use super::manifest::{
    BackupFile, BackupFileKind, ENCRYPTED_FORMAT, MANIFEST_FILE, Manifest, PLAINTEXT_FORMAT, table_file,
};
use super::progress::Progress;
use super::store::{BackupStore, FileSink};
use super::{SHARD_TIMEOUT, blocks, change_log};

/// Writes the files of one backup and collects their manifest entries.
struct BackupWriter<'a> {
    cluster: &'a SharedCluster,
    store: &'a BackupStore,
    progress: &'a Progress,
    name: String,
    shards: u32,
    level: u32,
    files: Vec<BackupFile>,
}

/// Generates a backup name from the start time and a random suffix.
pub fn generate_name(now: Timestamp) -> String {
    let suffix = Uuid::new_v4().as_u128() & 0xffff_ffff;
    format!("{}-{suffix:08x}", now.strftime("%Y%m%dT%H%M%SZ"))
}

/// Creates the backup `name` and returns its manifest, with an empty `sha256`: encoding sets that in the stored copy.
/// `replaced_clusters` lists the lost clusters that this one was restored from or has abandoned.
pub async fn run(
    cluster: &SharedCluster,
    store: &BackupStore,
    name: &str,
    progress: &Progress,
) -> Result<Manifest, Error> {
    let started_at = clock::timestamp();
    let snapshot = read_catalog(cluster).await?;
    let recoveries = snapshot.catalog.recoveries.past.len();
    store.prepare_dir(name).await?;
    // From feature level 5, each shard numbers its changes in a feed, and the change log continues from these
    // positions. Read the catalog again after them. It then has the tenant of every entry up to these positions, so
    // none is skipped.
    let feed_positions = match snapshot.catalog.level >= LEVEL_5 {
        true => Some(change_log::feed_ends(cluster).await?),
        false => None,
    };
    let snapshot = read_catalog(cluster).await?;
    let catalog = &snapshot.catalog;
    let cluster_id = catalog.bootstrap.as_ref().ok_or(Error::NotReady)?.cluster;
    let id = Uuid::now_v7();
    tracing::info!(name, revision = catalog.revision, "backup started");
    let shards = catalog.shard_map.shards();
    let mut writer = BackupWriter {
        cluster,
        store,
        progress,
        name: name.to_owned(),
        shards,
        level: catalog.level,
        files: Vec::new(),
    };
    writer.write_catalog(catalog).await?;
    let names = NameMap::from_catalog(catalog);
    for table in Table::ALL.into_iter().filter(|table| !table.needs_level_6() || catalog.level >= LEVEL_6) {
        writer.write_table(table, &names).await?;
    }
    for registry in catalog.registries.values() {
        if let Some((version, metadata)) = registry.active_version() {
            writer.write_version(registry, version, metadata).await?;
        }
    }
    // A shard that was recovered meanwhile may lack changes that precede `feed_positions`.
    if cluster.snapshot().catalog.recoveries.past.len() != recoveries {
        return Err(Error::Recovering);
    }
    let original = catalog.restored.as_ref().filter(|_| catalog.restore_kind() == Some(RestoreKind::Copy));
    let marks = catalog.predecessors.kinds.iter().filter_map(|(id, kind)| match *kind {
        RestoreKind::Replaces { at_ms, is_inferred } => {
            Some((format!("{id:032x}"), Mark { at_ms, is_inferred, is_lifted: false }))
        }
        RestoreKind::Copy => None,
    });
    let manifest = Manifest {
        format: if store.encryption_key_name().is_empty() { PLAINTEXT_FORMAT } else { ENCRYPTED_FORMAT },
        name: writer.name.clone(),
        backup_id: RequestId(id.as_u128()).to_string(),
        cluster_id: format!("{cluster_id:032x}"),
        revision: catalog.revision,
        started_at: started_at.to_string(),
        completed_at: clock::timestamp().to_string(),
        dnc_version: env!("CARGO_PKG_VERSION").into(),
        level: catalog.level,
        shards,
        encrypted_with: store.encryption_key_name(),
        feed_positions,
        replaced_clusters: catalog.replaced_clusters().map(|id| format!("{id:032x}")).collect(),
        copy_of: original.map(|restored| format!("{:032x}", restored.cluster)),
        marks: marks.collect(),
        files: std::mem::take(&mut writer.files),
        sha256: String::new(),
    };
    writer.write_manifest(&manifest).await?;
    Ok(manifest)
}

/// Returns a catalog that includes every acknowledged change, by sending a read through the meta group's Raft log.
async fn read_catalog(cluster: &SharedCluster) -> Result<Arc<CatalogSnapshot>, Error> {
    if !can_serve(&cluster.snapshot().catalog) {
        return Err(Error::NotReady);
    }
    let (_, snapshot) = commit::propose(cluster, &Change::Read, commit::deadline()).await?;
    if snapshot.catalog.restoring.is_some() {
        return Err(Error::Restoring);
    }
    if snapshot.catalog.awaits_restore() {
        return Err(Error::AwaitingRestore);
    }
    if snapshot.catalog.recoveries.awaiting_replay().is_some() {
        return Err(Error::Recovering);
    }
    Ok(snapshot)
}

// === impl BackupWriter ===

impl BackupWriter<'_> {
    async fn write_catalog(&mut self, catalog: &Catalog) -> Result<(), Error> {
        let text =
            serde_json::to_vec(&CatalogBackup::from_catalog(catalog)).expect("the catalog should serialize to JSON");
        self.progress.start_step("writing", CATALOG_FILE);
        let mut sink = self.store.create(&self.name, CATALOG_FILE).await?;
        sink.write(&text, self.progress).await?;
        let (bytes, sha256) = sink.finish(self.progress).await?;
        self.files.push(BackupFile {
            name: CATALOG_FILE.into(),
            kind: BackupFileKind::Catalog,
            bytes,
            sha256,
            entries: 1,
            numbers: 0,
        });
        Ok(())
    }

    /// Writes the entries of `table` from all shards to one file.
    async fn write_table(&mut self, table: Table, names: &NameMap) -> Result<(), Error> {
        let file = table_file(table);
        self.progress.start_step("writing", file);
        let mut sink = self.store.create(&self.name, file).await?;
        let (mut entries, mut deactivations) = (0, DeactivationGroups::default());
        for shard in (0..self.shards).map(ShardId) {
            let mut after = None;
            loop {
                let response = self
                    .cluster
                    .query(shard, &ShardQuery::Table { table, after }, Instant::now() + SHARD_TIMEOUT)
                    .await?;
                let QueryResponse::Table { records, next } = response else {
                    return Err(Error::Unexpected);
                };
                let entries_before_page = entries;
                let single = |record| if self.level >= LEVEL_7 { deactivations.offer(record) } else { Some(record) };
                for line in records.into_iter().filter_map(single).filter_map(|record| names.encode_line(record)) {
                    sink.write(&line, self.progress).await?;
                    entries += 1;
                }
                let groups = (deactivations.is_full() || next.is_none()).then(|| deactivations.take_lines());
                for group in groups.unwrap_or_default() {
                    let numbers = 1 + group.steps.len() as u64;
                    if let Some(line) = names.encode_deactivations(group) {
                        sink.write(&line, self.progress).await?;
                        entries += numbers;
                    }
                }
                self.progress.add_entries_and_bytes(entries - entries_before_page, 0);
                after = next;
                if after.is_none() {
                    break;
                }
            }
        }
        let (bytes, sha256) = sink.finish(self.progress).await?;
        let kind = BackupFileKind::Table(table);
        self.files.push(BackupFile { name: file.into(), kind, bytes, sha256, entries, numbers: 0 });
        Ok(())
    }

    /// Writes the blocks of a list version from all shards to one file.
    async fn write_version(
        &mut self,
        registry: &Registry,
        version: VersionId,
        metadata: &ContentSummary,
    ) -> Result<(), Error> {
        let file = format!("registry-{}-{version}.blocks", registry.name);
        self.progress.start_step("writing", &file);
        let mut sink = self.store.create(&self.name, &file).await?;
        let entries = copy_version(self.cluster, (registry, version, metadata), &mut sink, self.progress).await?;
        let (bytes, sha256) = sink.finish(self.progress).await?;
        let kind = BackupFileKind::Version { registry: registry.id, version };
        self.files.push(BackupFile { name: file, kind, bytes, sha256, entries, numbers: metadata.numbers });
        Ok(())
    }

    /// Syncs the data files and then writes the manifest, which completes the backup.
    async fn write_manifest(&self, manifest: &Manifest) -> Result<(), Error> {
        self.store.sync_dir(&self.name).await?;
        self.progress.start_step("writing", MANIFEST_FILE);
        let mut sink = self.store.create(&self.name, MANIFEST_FILE).await?;
        sink.write(&manifest.clone().encode(), self.progress).await?;
        sink.finish(self.progress).await?;
        self.store.sync_dir(&self.name).await
    }
}

/// Copies a list version from all shards to `sink`, and verifies its checksum and count against the version's
/// `metadata`. Returns the number of blocks (ranges of 10,000 phone numbers).
pub async fn copy_version(
    cluster: &SharedCluster,
    (registry, version, metadata): (&Registry, VersionId, &ContentSummary),
    sink: &mut FileSink,
    progress: &Progress,
) -> Result<u64, Error> {
    let mut totals = SealSummary { checksum: 0, numbers: 0 };
    let mut entries = 0;
    for shard in (0..cluster.snapshot().catalog.shard_map.shards()).map(ShardId) {
        let mut from = Some(BlockId(0));
        while let Some(first) = from {
            let query = ShardQuery::Blocks { registry: registry.id, version, from: first };
            let response = cluster.query(shard, &query, Instant::now() + SHARD_TIMEOUT).await;
            let QueryResponse::Blocks { blocks, next } =
                response.map_err(|error| classify_error(cluster, registry, version, error))?
            else {
                return Err(Error::Unexpected);
            };
            let mut bytes = Vec::new();
            for (id, block) in &blocks {
                totals.checksum = totals.checksum.wrapping_add(block.checksum(*id));
                totals.numbers += block.len() as u64;
                blocks::encode(*id, block, &mut bytes);
            }
            sink.write(&bytes, progress).await?;
            entries += blocks.len() as u64;
            progress.add_entries_and_bytes(blocks.len() as u64, 0);
            from = next.filter(|next| *next > first);
        }
    }
    if totals != (SealSummary { checksum: metadata.checksum, numbers: metadata.numbers }) {
        return Err(Error::ChecksumMismatch(registry.name.clone()));
    }
    Ok(entries)
}

/// Classifies a failed block query: either the version was discarded, or the shard is unavailable.
fn classify_error(
    cluster: &SharedCluster,
    registry: &Registry,
    version: VersionId,
    error: dnc_cluster::QueryError,
) -> Error {
    let snapshot = cluster.snapshot();
    let current = snapshot.catalog.registries.get(&registry.id).and_then(|registry| registry.versions.get(&version));
    match current.and_then(|version| version.content()) {
        Some(_) => Error::Query(error),
        None => Error::VersionDiscarded(registry.name.clone()),
    }
}
