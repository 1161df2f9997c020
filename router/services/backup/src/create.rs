//! Making a backup while the cluster serves.
//!
//! What is acknowledged before it begins is in it. The catalog is read through the meta group's log, and fixes which
//! versions belong to the backup: their blocks never change. A shard's leader answers each page after it has made sure
//! that it leads, so a page shows every entry acknowledged before the question; one that is removed while pages are
//! read leaves the table of those that stand for that of the removed, which is read after it.

use std::sync::Arc;

use dnc_clock as clock;
use dnc_cluster::{SharedCluster, can_answer, decide};
use dnc_core::block::BlockId;
use dnc_core::catalog::{Catalog, Change};
use dnc_core::command::Seal;
use dnc_core::ids::{RequestId, ShardId, VersionId};
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::record::Table;
use dnc_core::registry::{Content, Registry};
use dnc_core::release::TENANT_ISOLATION;
use dnc_meta_client::CatalogSnapshot;
use jiff::Timestamp;
use tokio::time::Instant;
use uuid::Uuid;

use super::catalog::{CATALOG, Kept};
use super::error::Error;
use super::lines::Names;
use super::manifest::{FORMAT, File, Holds, MANIFEST, Manifest, SEALED, table_file};
use super::progress::Progress;
use super::store::{Sink, Store};
use super::{ASK, blocks, change_log};

/// A backup being made.
struct Making<'a> {
    cluster: &'a SharedCluster,
    store: &'a Store,
    progress: &'a Progress,
    name: String,
    shards: u32,
    files: Vec<File>,
}

/// The name of a backup that begins now: the time, and chance.
pub fn name(now: Timestamp) -> String {
    let chance = Uuid::new_v4().as_u128() & 0xffff_ffff;
    format!("{}-{chance:08x}", now.strftime("%Y%m%dT%H%M%SZ"))
}

/// Makes a backup of this name.
pub async fn run(cluster: &SharedCluster, store: &Store, name: &str, progress: &Progress) -> Result<Manifest, Error> {
    let began = clock::timestamp();
    let known = fixed(cluster).await?;
    store.begin(name).await?;
    // Before the catalog that names the entries' tenants, so that every entry up to these positions is written.
    let feed_positions = match known.catalog.level >= TENANT_ISOLATION {
        true => Some(change_log::feed_ends(cluster).await?),
        false => None,
    };
    let known = fixed(cluster).await?;
    let catalog = &known.catalog;
    let cluster_id = catalog.founding.as_ref().ok_or(Error::NotReady)?.cluster;
    let id = Uuid::now_v7();
    tracing::info!(name, revision = catalog.revision, "backup started");
    let shards = catalog.shard_map.shards();
    let mut making = Making { cluster, store, progress, name: name.to_owned(), shards, files: Vec::new() };
    making.catalog(catalog).await?;
    let names = Names::of(catalog);
    for table in Table::ALL {
        making.table(table, &names).await?;
    }
    for registry in catalog.registries.values() {
        if let Some((version, content)) = registry.active_version() {
            making.version(registry, version, content).await?;
        }
    }
    let manifest = Manifest {
        format: if store.sealing().is_empty() { FORMAT } else { SEALED },
        name: making.name.clone(),
        backup_id: RequestId(id.as_u128()).to_string(),
        cluster_id: format!("{cluster_id:032x}"),
        revision: catalog.revision,
        began_at: began.to_string(),
        completed_at: clock::timestamp().to_string(),
        software: env!("CARGO_PKG_VERSION").into(),
        level: catalog.level,
        shards,
        encrypted_with: store.sealing(),
        feed_positions,
        replaced: catalog.predecessors.replaced.iter().map(|id| format!("{id:032x}")).collect(),
        files: std::mem::take(&mut making.files),
        sha256: String::new(),
    };
    making.manifest(&manifest).await?;
    Ok(manifest)
}

/// The catalog with everything that was acknowledged before: a read goes through the meta group's log as a change does.
async fn fixed(cluster: &SharedCluster) -> Result<Arc<CatalogSnapshot>, Error> {
    if !can_answer(&cluster.known().catalog) {
        return Err(Error::NotReady);
    }
    let (_, known) = decide::propose(cluster, &Change::Read, decide::deadline()).await?;
    if known.catalog.restoring.is_some() {
        return Err(Error::Restoring);
    }
    if known.catalog.awaits_restore() {
        return Err(Error::AwaitingRestore);
    }
    Ok(known)
}

// === impl Making ===

impl Making<'_> {
    async fn catalog(&mut self, catalog: &Catalog) -> Result<(), Error> {
        let text = serde_json::to_vec(&Kept::of(catalog)).expect("a catalog is JSON");
        self.progress.step("writing", CATALOG);
        let mut sink = self.store.create(&self.name, CATALOG).await?;
        sink.write(&text, self.progress).await?;
        let (bytes, sha256) = sink.finish(self.progress).await?;
        self.files.push(File { name: CATALOG.into(), holds: Holds::Catalog, bytes, sha256, entries: 1, numbers: 0 });
        Ok(())
    }

    /// All shards' entries of a table.
    async fn table(&mut self, table: Table, names: &Names) -> Result<(), Error> {
        let file = table_file(table);
        self.progress.step("writing", file);
        let mut sink = self.store.create(&self.name, file).await?;
        let mut entries = 0;
        for shard in (0..self.shards).map(ShardId) {
            let mut after = None;
            loop {
                let answer =
                    self.cluster.query(shard, &ShardQuery::Table { table, after }, Instant::now() + ASK).await?;
                let ShardAnswer::Table { records, next } = answer else {
                    return Err(Error::Unexpected);
                };
                let before = entries;
                for line in records.into_iter().filter_map(|record| names.line(record)) {
                    sink.write(&line, self.progress).await?;
                    entries += 1;
                }
                self.progress.advance(entries - before, 0);
                after = next;
                if after.is_none() {
                    break;
                }
            }
        }
        let (bytes, sha256) = sink.finish(self.progress).await?;
        let holds = Holds::Table(table);
        self.files.push(File { name: file.into(), holds, bytes, sha256, entries, numbers: 0 });
        Ok(())
    }

    /// All shards' blocks of a version.
    async fn version(&mut self, registry: &Registry, version: VersionId, content: &Content) -> Result<(), Error> {
        let file = format!("registry-{}-{version}.blocks", registry.name);
        self.progress.step("writing", &file);
        let mut sink = self.store.create(&self.name, &file).await?;
        let entries = copy_version(self.cluster, (registry, version, content), &mut sink, self.progress).await?;
        let (bytes, sha256) = sink.finish(self.progress).await?;
        let holds = Holds::Version { registry: registry.id, version };
        self.files.push(File { name: file, holds, bytes, sha256, entries, numbers: content.numbers });
        Ok(())
    }

    /// From here on it is a backup.
    async fn manifest(&self, manifest: &Manifest) -> Result<(), Error> {
        self.store.settle(&self.name).await?;
        self.progress.step("writing", MANIFEST);
        let mut sink = self.store.create(&self.name, MANIFEST).await?;
        sink.write(&manifest.clone().encode(), self.progress).await?;
        sink.finish(self.progress).await?;
        self.store.settle(&self.name).await
    }
}

/// Writes all shards' blocks of a version, and verifies them. Returns their count.
pub async fn copy_version(
    cluster: &SharedCluster,
    (registry, version, content): (&Registry, VersionId, &Content),
    sink: &mut Sink,
    progress: &Progress,
) -> Result<u64, Error> {
    let mut sum = Seal { checksum: 0, numbers: 0 };
    let mut entries = 0;
    for shard in (0..cluster.known().catalog.shard_map.shards()).map(ShardId) {
        let mut from = Some(BlockId(0));
        while let Some(first) = from {
            let query = ShardQuery::Blocks { registry: registry.id, version, from: first };
            let answer = cluster.query(shard, &query, Instant::now() + ASK).await;
            let ShardAnswer::Blocks { blocks, next } = answer.map_err(|why| gone(cluster, registry, version, why))?
            else {
                return Err(Error::Unexpected);
            };
            let mut bytes = Vec::new();
            for (id, block) in &blocks {
                sum.checksum = sum.checksum.wrapping_add(block.checksum(*id));
                sum.numbers += block.len() as u64;
                blocks::put(*id, block, &mut bytes);
            }
            sink.write(&bytes, progress).await?;
            entries += blocks.len() as u64;
            progress.advance(blocks.len() as u64, 0);
            from = next.filter(|next| *next > first);
        }
    }
    if sum != (Seal { checksum: content.checksum, numbers: content.numbers }) {
        return Err(Error::OtherVersion(registry.name.clone()));
    }
    Ok(entries)
}

/// Why a shard does not show a version.
fn gone(cluster: &SharedCluster, registry: &Registry, version: VersionId, why: dnc_cluster::QueryError) -> Error {
    let known = cluster.known();
    let now = known.catalog.registries.get(&registry.id).and_then(|registry| registry.versions.get(&version));
    match now.and_then(|version| version.content()) {
        Some(_) => Error::Unanswered(why),
        None => Error::VersionGone(registry.name.clone()),
    }
}
