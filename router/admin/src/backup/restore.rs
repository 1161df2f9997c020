//! Restoring a backup into a newly founded cluster.
//!
//! All files are verified before anything is changed. Then the catalog notes that it is being restored, which keeps
//! everybody else from changing it; the shards take entries and blocks; and one change of the catalog makes all of it
//! count. Until then there is no registry, so no check is CLEAR. Every step can be done twice: a restore that was
//! interrupted is begun again, and finds what is there.

use std::sync::Arc;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::{SharedCluster, can_answer, decide};
use dnc_core::catalog::{Catalog, Change, Restored};
use dnc_core::command::Seal;
use dnc_core::ids::{RequestId, ShardId};
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::record::Table;
use dnc_core::registry::Registry;
use dnc_core::release::{LEVEL, TENANT_ISOLATION};
use dnc_lists::import::ImportOptions;
use dnc_lists::import::ready::{self, Expected};
use dnc_meta_client::CatalogSnapshot;
use futures::{StreamExt, TryStreamExt};
use tokio::time::Instant;

use super::catalog::Kept;
use super::error::Error;
use super::manifest::{Holds, Manifest, table_file};
use super::progress::Progress;
use super::refill::Refill;
use super::store::Store;
use super::{ASK, verify};

/// Shards that are asked at once.
const SHARDS_AT_ONCE: usize = 16;
/// Longest catalog, bytes: JSON of what the meta group holds.
const MAX_CATALOG: u64 = 256 << 20;

/// Restores a backup; `confirm` says that nothing came after it. Its manifest, and the catalog that answers checks by it.
pub async fn run(
    cluster: &SharedCluster,
    options: &ImportOptions,
    store: &Store,
    name: &str,
    confirm: bool,
    progress: &Progress,
) -> Result<(Manifest, Arc<CatalogSnapshot>), Error> {
    let manifest = verify::manifest(store, name).await?;
    let backup = manifest.id().ok_or(Error::Unexpected)?;
    store.check_key(&manifest)?;
    verify::run(store, &manifest, progress).await?;
    let mut kept = catalog(store, &manifest).await?;
    for level in manifest.level + 1..=LEVEL {
        kept.registries.iter_mut().for_each(|registry| _ = registry.correct_defaults(level));
    }
    // Older members would drop the settings of this level. A new cluster reaches its level a moment after its founding.
    if manifest.level >= TENANT_ISOLATION {
        let reached = cluster.wait_for(ASK, |catalog| catalog.level >= TENANT_ISOLATION).await;
        reached.map_err(|_| Error::NeedsLevel(TENANT_ISOLATION))?;
    }
    if !begin(cluster, backup).await? {
        // It was restored before, and whoever asked for it may not have heard of it.
        let known = if confirm { self::confirm(cluster).await? } else { cluster.known() };
        decide::confirm(cluster, &known, decide::deadline()).await?;
        return Ok((manifest, known));
    }
    for part in kept.parts() {
        decide::propose(cluster, &Change::RestorePart { backup, part }, decide::deadline()).await?;
    }
    let shards = cluster.known().catalog.shard_map.shards();
    progress.total(manifest.bytes());
    let refill = Refill { cluster, store, manifest: &manifest, progress, shards };
    let names = kept.names();
    for table in Table::ALL {
        refill.table(table, manifest.file(Holds::Table(table))?, &names).await?;
    }
    for registry in &kept.registries {
        version(&refill, registry, options).await?;
    }
    let restored = Restored {
        backup,
        cluster: u128::from_str_radix(&manifest.cluster_id, 16).map_err(|_| Error::Unexpected)?,
        revision: manifest.revision,
        next: kept.next,
        at_ms: now_ms(),
        unconfirmed: !confirm,
    };
    let (_, known) = decide::decide(cluster, &Change::FinishRestore(restored), decide::deadline()).await?;
    tracing::info!(name, revision = known.catalog.view_revision, "backup restored");
    Ok((manifest, known))
}

/// Says that opt-outs are there that came after the backup; the catalog in which that is so.
pub async fn confirm(cluster: &SharedCluster) -> Result<Arc<CatalogSnapshot>, Error> {
    let (_, known) = decide::decide(cluster, &Change::ConfirmRestore, decide::deadline()).await?;
    Ok(known)
}

/// Notes that this backup is being restored. Whether it still has to be: not if it was before.
async fn begin(cluster: &SharedCluster, backup: RequestId) -> Result<bool, Error> {
    let known = cluster.known();
    if !can_answer(&known.catalog) {
        return Err(Error::NotReady);
    }
    let is_under_way = |catalog: &Catalog| catalog.restoring.as_ref().is_some_and(|now| now.backup == backup);
    let is_restored = |catalog: &Catalog| catalog.restored.as_ref().is_some_and(|then| then.backup == backup);
    if !is_under_way(&known.catalog) && !is_restored(&known.catalog) {
        if let Some(why) = known.catalog.not_empty() {
            return Err(Error::NotEmpty(why.into()));
        }
        shards_are_empty(cluster, known.catalog.shard_map.shards()).await?;
    }
    let (_, known) = decide::propose(cluster, &Change::BeginRestore { backup }, decide::deadline()).await?;
    Ok(is_under_way(&known.catalog))
}

/// Refuses shards that hold entries: they would be mixed with those of the backup.
async fn shards_are_empty(cluster: &SharedCluster, shards: u32) -> Result<(), Error> {
    let questions = [Table::Standing, Table::Removed, Table::Exemptions]
        .into_iter()
        .flat_map(|table| (0..shards).map(move |shard| (table, ShardId(shard))));
    futures::stream::iter(questions)
        .map(|(table, shard)| async move {
            let query = ShardQuery::Table { table, after: None };
            match cluster.query(shard, &query, Instant::now() + ASK).await? {
                ShardAnswer::Table { records, .. } if records.is_empty() => Ok(()),
                ShardAnswer::Table { .. } => {
                    let what = table_file(table).trim_end_matches(".jsonl");
                    Err(Error::NotEmpty(format!("shard {shard} contains entries ({what})")))
                }
                _ => Err(Error::Unexpected),
            }
        })
        .buffer_unordered(SHARDS_AT_ONCE)
        .try_collect()
        .await
}

/// What the backup holds of its cluster's catalog.
async fn catalog(store: &Store, manifest: &Manifest) -> Result<Kept, Error> {
    let file = manifest.file(Holds::Catalog)?;
    if file.bytes > MAX_CATALOG {
        return Err(Error::damaged(&file.name, "it exceeds the maximum size of a catalog"));
    }
    let mut text = Vec::new();
    let mut source = store.read(manifest, file).await?;
    while let Some(piece) = source.next().await? {
        text.extend_from_slice(&piece);
    }
    serde_json::from_slice(&text).map_err(|_| Error::damaged(&file.name, "it is not a valid catalog"))
}

/// Has the shards take the active version of a registry, and the replicas have it ready.
async fn version(refill: &Refill<'_>, registry: &Registry, options: &ImportOptions) -> Result<(), Error> {
    let Some((version, content)) = registry.active_version() else {
        return Ok(());
    };
    let file = refill.manifest.file(Holds::Version { registry: registry.id, version })?;
    let seals = refill.version(registry.id, version, file).await?;
    let sum = seals.iter().fold(Seal { checksum: 0, numbers: 0 }, |sum, seal| Seal {
        checksum: sum.checksum.wrapping_add(seal.checksum),
        numbers: sum.numbers + seal.numbers,
    });
    // The checksum does not depend on how blocks are spread over shards.
    if sum != (Seal { checksum: content.checksum, numbers: content.numbers }) {
        return Err(Error::OtherVersion(registry.name.clone()));
    }
    let deadline = Instant::now() + Duration::from_secs(options.verify_s);
    ready::wait(refill.cluster, (registry.id, version), Expected::Seals(&seals), deadline).await?;
    Ok(())
}
