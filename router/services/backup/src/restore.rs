//! Restores a backup and its change log into a newly bootstrapped cluster.
//!
//! 1. All files are verified before anything is changed ([`RestorePlan`]).
//! 2. The catalog (the cluster metadata) is marked as restoring, which blocks other changes to it.
//! 3. The entries (opt-outs and exemptions) and list blocks are written to the shards.
//! 4. A single catalog change activates the restored data.
//!
//! No registry is active before the last step, so no check returns CLEAR. New opt-outs go to the staged registries.
//! Every step is idempotent, so an interrupted restore can simply be run again.
//!
//! [`confirm`] is the operator's sign-off. It is unrelated to confirming a catalog change in `commit`, which waits
//! until every shard knows that change.
//!
//! The *feature level* is the set of features that all cluster members support.

use std::sync::Arc;
use std::time::Duration;

use dnc_clock::{format_rfc3339, now_ms};
use dnc_cluster::{SharedCluster, can_serve, commit};
use dnc_core::catalog::{Catalog, Change, RestoreDetails, RestoreRecord};
use dnc_core::command::{MAX_BATCH, SealSummary};
use dnc_core::ids::ShardId;
use dnc_core::query::{QueryResponse, ShardQuery};
use dnc_core::record::Table;
use dnc_core::registry::Registry;
use dnc_core::release::LEVEL_5;
use dnc_lists::import::ImportOptions;
use dnc_lists::import::ready::{self, ExpectedContent};
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::v1;
use futures::{StreamExt, TryStreamExt};
use tokio::time::Instant;

use super::SHARD_TIMEOUT;
use super::change_log::RestoreTarget;
use super::error::Error;
use super::manifest::BackupFileKind;
use super::plan::RestorePlan;
use super::progress::Progress;
use super::shard_loader::ShardLoader;
use super::store::BackupStore;

const MAX_CONCURRENT_QUERIES: usize = 16;

/// Restores a backup and the requested part of the change log.
pub async fn run(
    cluster: &SharedCluster,
    options: &ImportOptions,
    store: &BackupStore,
    request: &v1::RestoreBackupRequest,
    progress: &Progress,
) -> Result<v1::BackupResult, Error> {
    if !can_serve(&cluster.snapshot().catalog) {
        return Err(Error::NotReady);
    }
    // A new cluster reaches its feature level shortly after bootstrap, and only then records which cluster it replaces.
    cluster.wait_for_level(LEVEL_5).await;
    let plan = RestorePlan::prepare(store, request, &cluster.snapshot().catalog, progress).await?;
    // The backup or its change log may have settings of feature level 5, which members running an older release would
    // drop.
    if plan.manifest.level >= LEVEL_5 || plan.target != RestoreTarget::Backup {
        let reached = cluster.wait_for(SHARD_TIMEOUT, |catalog| catalog.level >= LEVEL_5).await;
        reached.map_err(|_| Error::NeedsLevel(LEVEL_5))?;
    }
    let mut replayed_changes = 0;
    if start(cluster, &plan).await? {
        replayed_changes = load_data(cluster, options, store, &plan, progress).await?;
        finish(cluster, &plan, request.confirm).await?;
    } else if request.confirm {
        // The restore has already finished, but the client may have missed the response.
        confirm(cluster).await?;
    }
    let restored_keys = if request.with_keys { restore_keys(cluster, &plan).await? } else { 0 };
    let snapshot = cluster.snapshot();
    commit::confirm(cluster, &snapshot, commit::deadline()).await?;
    tracing::info!(name = plan.manifest.name, revision = snapshot.catalog.view_revision, "backup restored");
    let details = snapshot.catalog.restored.as_ref().and_then(|restored| restored.details.as_ref());
    Ok(v1::BackupResult {
        backup: Some(plan.manifest.to_proto()),
        restored_at_revision: snapshot.catalog.view_revision,
        unconfirmed: snapshot.view.restore_unconfirmed,
        complete_through: format_rfc3339(
            details.map_or(plan.complete_through_ms, |details| details.complete_through_ms),
        ),
        later_changes_through: plan.replay.last_skipped_ms.map(format_rfc3339).unwrap_or_default(),
        replayed_changes,
        restored_keys,
        notes: dnc_diagnostic::messages(&plan.warnings),
        diagnostics: plan.warnings,
    })
}

/// Records the operator's sign-off that the opt-outs received after the backup have been reapplied, without verifying
/// it. Returns the updated catalog.
pub async fn confirm(cluster: &SharedCluster) -> Result<Arc<CatalogSnapshot>, Error> {
    if cluster.snapshot().catalog.awaits_restore() {
        return Err(Error::AwaitingRestore);
    }
    let (_, snapshot) = commit::propose_and_confirm(cluster, &Change::ConfirmRestore, commit::deadline()).await?;
    Ok(snapshot)
}

/// Marks the restore as in progress. Returns false if the same restore has already finished.
async fn start(cluster: &SharedCluster, plan: &RestorePlan) -> Result<bool, Error> {
    let (backup, snapshot) = (plan.id, cluster.snapshot());
    let catalog = &snapshot.catalog;
    let is_in_progress = |catalog: &Catalog| catalog.restoring.as_ref().is_some_and(|pending| pending.backup == backup);
    let is_restored = catalog.restored.as_ref().is_some_and(|record| record.backup == backup);
    // Replaying the whole log yields a superset of any earlier restore from the same source cluster.
    let has_same_source = |earlier: &RestoreRecord| format!("{:032x}", earlier.cluster) == plan.manifest.cluster_id;
    let extends_earlier =
        plan.target == RestoreTarget::Latest && catalog.replaceable_restore().is_some_and(has_same_source);
    if catalog.restoring.is_none() && !is_restored && !extends_earlier {
        if let Some(reason) =
            catalog.non_empty_reason().or(catalog.restored.as_ref().map(|_| "it was already restored"))
        {
            return Err(Error::NotEmpty(reason.into()));
        }
        check_mergeable(cluster, catalog, plan).await?;
    }
    let (_, snapshot) = commit::propose(cluster, &Change::BeginRestore { backup }, commit::deadline()).await?;
    Ok(is_in_progress(&snapshot.catalog))
}

/// Fails if the cluster's existing entries cannot be merged with the backup. Its opt-outs are kept, so their registry
/// must exist after the restore. It must have no exemptions, because they would bypass the backup's revocations.
async fn check_mergeable(cluster: &SharedCluster, catalog: &Catalog, plan: &RestorePlan) -> Result<(), Error> {
    let is_in_backup = |existing: &Registry| {
        plan.catalog.registries.iter().any(|saved| saved.id == existing.id && saved.kind.is_internal())
    };
    let tables = match catalog.registries.values().filter(|registry| registry.kind.is_internal()).all(is_in_backup) {
        true => [(Table::Exemptions, "exemptions")].as_slice(),
        false => &[(Table::Exemptions, "exemptions"), (Table::Active, "opt-outs"), (Table::Removed, "opt-outs")],
    };
    let shards = (0..catalog.shard_map.shards()).map(ShardId);
    let queries: Vec<_> = shards.flat_map(|shard| tables.iter().map(move |table| (shard, *table))).collect();
    futures::stream::iter(
        queries
            .into_iter()
            .map(|(shard, (table, label))| check_empty(cluster, shard, table, label))
            .collect::<Vec<_>>(),
    )
    .buffer_unordered(MAX_CONCURRENT_QUERIES)
    .try_collect()
    .await
}

async fn check_empty(cluster: &SharedCluster, shard: ShardId, table: Table, label: &str) -> Result<(), Error> {
    match cluster.query(shard, &ShardQuery::Table { table, after: None }, Instant::now() + SHARD_TIMEOUT).await? {
        QueryResponse::Table { records, .. } if records.is_empty() => Ok(()),
        QueryResponse::Table { .. } => Err(Error::NotEmpty(format!("it has {label}"))),
        _ => Err(Error::Unexpected),
    }
}

/// Stages the catalog, and writes entries and lists to the shards. Returns the count of replayed changes.
async fn load_data(
    cluster: &SharedCluster,
    options: &ImportOptions,
    store: &BackupStore,
    plan: &RestorePlan,
    progress: &Progress,
) -> Result<u64, Error> {
    for part in plan.catalog.restore_parts() {
        commit::propose(cluster, &Change::RestorePart { backup: plan.id, part }, commit::deadline()).await?;
    }
    let (manifest, shards) = (&plan.manifest, cluster.snapshot().catalog.shard_map.shards());
    progress.start_phase(manifest.total_bytes());
    let loader = ShardLoader { cluster, store, manifest, erasures: &plan.replay.erasures, progress, shards };
    // Tenants and registries are never deleted or renamed, so a later catalog resolves every name in the backup.
    let names = plan.catalog.names();
    for table in Table::ALL {
        loader.load_table(table, manifest.file(BackupFileKind::Table(table))?, &names).await?;
    }
    let replayed = loader.replay_changes(&plan.replay, &names).await?;
    for registry in &plan.catalog.registries {
        restore_version(&loader, plan, registry, options).await?;
    }
    Ok(replayed)
}

async fn finish(cluster: &SharedCluster, plan: &RestorePlan, confirm: bool) -> Result<(), Error> {
    let (manifest, parse_id) =
        (&plan.manifest, |text: &String| u128::from_str_radix(text, 16).map_err(|_| Error::Unexpected));
    let details = RestoreDetails {
        backup: manifest.id().ok_or(Error::Unexpected)?,
        complete_through_ms: plan.complete_through_ms,
        replaced: manifest.replaced_clusters.iter().map(parse_id).collect::<Result<_, _>>()?,
    };
    let restored = RestoreRecord {
        backup: plan.id,
        cluster: parse_id(&manifest.cluster_id)?,
        revision: manifest.revision,
        last_ids: plan.catalog.last_ids,
        at_ms: now_ms(),
        unconfirmed: !confirm,
        details: (cluster.snapshot().catalog.level >= LEVEL_5).then_some(details),
    };
    commit::propose(cluster, &Change::FinishRestore(restored), commit::deadline()).await?;
    Ok(())
}

/// Restores the active API keys and returns their count.
async fn restore_keys(cluster: &SharedCluster, plan: &RestorePlan) -> Result<u64, Error> {
    let Some(saved) = &plan.catalog.keys else { return Ok(0) };
    let active: Vec<_> = saved.records.iter().filter(|key| key.is_active(now_ms())).cloned().collect();
    for keys in active.chunks(MAX_BATCH) {
        let change = Change::RestoreKeys { hmac_keys: saved.hmac_keys.clone(), keys: keys.to_vec() };
        commit::propose(cluster, &change, commit::deadline()).await?;
    }
    Ok(active.len() as u64)
}

/// Writes a registry's active list version to the shards, and waits until the replicas can serve it. A *seal* is one
/// shard's checksum and count for the completed version.
async fn restore_version(
    loader: &ShardLoader<'_>,
    plan: &RestorePlan,
    registry: &Registry,
    options: &ImportOptions,
) -> Result<(), Error> {
    let Some((version, metadata)) = registry.active_version() else {
        return Ok(());
    };
    let source =
        plan.open_list(registry.id, version).await?.ok_or_else(|| Error::corrupt(&registry.name, "it is missing"))?;
    let seals = loader.load_version(registry.id, version, source).await?;
    let sum = seals.iter().fold(SealSummary { checksum: 0, numbers: 0 }, |sum, seal| SealSummary {
        checksum: sum.checksum.wrapping_add(seal.checksum),
        numbers: sum.numbers + seal.numbers,
    });
    // The checksum does not depend on how blocks are spread over shards.
    if sum != (SealSummary { checksum: metadata.checksum, numbers: metadata.numbers }) {
        return Err(Error::ChecksumMismatch(registry.name.clone()));
    }
    let deadline = Instant::now() + Duration::from_secs(options.verify_s);
    ready::wait(loader.cluster, (registry.id, version), ExpectedContent::Seals(&seals), deadline).await?;
    Ok(())
}
