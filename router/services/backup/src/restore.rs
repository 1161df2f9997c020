//! Restoring a backup and its change log into a newly founded cluster.
//!
//! All files are verified before anything is changed ([`Plan`]). Then the catalog notes that it is being restored, which keeps
//! everybody else from changing it; the shards take entries and blocks; and one change of the catalog makes all of it
//! count. Until then no registry is in force, so no check is CLEAR; new opt-outs go to the staged ones. Every step can be done twice: a restore that was
//! interrupted is begun again, and finds what is there.

use std::sync::Arc;
use std::time::Duration;

use dnc_clock::{now_ms, time};
use dnc_cluster::{SharedCluster, can_answer, decide};
use dnc_core::catalog::{Catalog, Change, RestoreDetails, Restored};
use dnc_core::command::{MAX_BATCH, Seal};
use dnc_core::ids::ShardId;
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::record::Table;
use dnc_core::registry::Registry;
use dnc_core::release::TENANT_ISOLATION;
use dnc_lists::import::ImportOptions;
use dnc_lists::import::ready::{self, Expected};
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::v1;
use futures::{StreamExt, TryStreamExt};
use tokio::time::Instant;

use super::ASK;
use super::change_log::Target;
use super::error::Error;
use super::manifest::Holds;
use super::plan::Plan;
use super::progress::Progress;
use super::refill::Refill;
use super::store::Store;

/// Shards that are asked at once.
const SHARDS_AT_ONCE: usize = 16;

/// Restores a backup, and as much of the change log as the request asks for.
pub async fn run(
    cluster: &SharedCluster,
    options: &ImportOptions,
    store: &Store,
    request: &v1::RestoreBackupRequest,
    progress: &Progress,
) -> Result<v1::BackupResult, Error> {
    if !can_answer(&cluster.known().catalog) {
        return Err(Error::NotReady);
    }
    // A new cluster reaches its level a moment after its founding, and then learns of its predecessor.
    cluster.reaches_level(TENANT_ISOLATION).await;
    let plan = Plan::make(store, request, &cluster.known().catalog, progress).await?;
    // Older members would drop the settings of this level.
    if plan.manifest.level >= TENANT_ISOLATION || plan.target != Target::Backup {
        let reached = cluster.wait_for(ASK, |catalog| catalog.level >= TENANT_ISOLATION).await;
        reached.map_err(|_| Error::NeedsLevel(TENANT_ISOLATION))?;
    }
    let mut replayed_changes = 0;
    if begin(cluster, &plan).await? {
        replayed_changes = fill(cluster, options, store, &plan, progress).await?;
        finish(cluster, &plan, request.confirm).await?;
    } else if request.confirm {
        // It was restored before, and whoever asked for it may not have heard of it.
        confirm(cluster).await?;
    }
    let restored_keys = if request.with_keys { restore_keys(cluster, &plan).await? } else { 0 };
    let known = cluster.known();
    decide::confirm(cluster, &known, decide::deadline()).await?;
    tracing::info!(name = plan.manifest.name, revision = known.catalog.view_revision, "backup restored");
    let details = known.catalog.restored.as_ref().and_then(|restored| restored.details.as_ref());
    Ok(v1::BackupResult {
        backup: Some(plan.manifest.shown()),
        restored_at_revision: known.catalog.view_revision,
        unconfirmed: known.view.unconfirmed,
        complete_through: time(details.map_or(plan.complete_through_ms, |details| details.complete_through_ms)),
        later_changes_through: plan.replay.later_ms.map(time).unwrap_or_default(),
        replayed_changes,
        restored_keys,
        notes: dnc_diagnostic::messages(&plan.notes),
        diagnostics: plan.notes,
    })
}

/// Says that opt-outs are there that came after the backup; the catalog in which that is so.
pub async fn confirm(cluster: &SharedCluster) -> Result<Arc<CatalogSnapshot>, Error> {
    if cluster.known().catalog.awaits_restore() {
        return Err(Error::AwaitingRestore);
    }
    let (_, known) = decide::decide(cluster, &Change::ConfirmRestore, decide::deadline()).await?;
    Ok(known)
}

/// Notes that this restore is running. Whether it still has to be done: not if it was before.
async fn begin(cluster: &SharedCluster, plan: &Plan) -> Result<bool, Error> {
    let (backup, known) = (plan.id, cluster.known());
    let catalog = &known.catalog;
    let is_under_way = |catalog: &Catalog| catalog.restoring.as_ref().is_some_and(|now| now.backup == backup);
    let is_restored = catalog.restored.as_ref().is_some_and(|then| then.backup == backup);
    // The whole log includes whatever an earlier restore of the same cluster has brought.
    let is_of_source = |earlier: &Restored| format!("{:032x}", earlier.cluster) == plan.manifest.cluster_id;
    let completes = plan.target == Target::Latest && catalog.replaceable_restore().is_some_and(is_of_source);
    if catalog.restoring.is_none() && !is_restored && !completes {
        if let Some(why) = catalog.not_empty().or(catalog.restored.as_ref().map(|_| "it was already restored")) {
            return Err(Error::NotEmpty(why.into()));
        }
        check_mergeable(cluster, catalog, plan).await?;
    }
    let (_, known) = decide::propose(cluster, &Change::BeginRestore { backup }, decide::deadline()).await?;
    Ok(is_under_way(&known.catalog))
}

/// The cluster's opt-outs are kept, so their registry must exist afterwards. Its exemptions would bypass the backup's revocations.
async fn check_mergeable(cluster: &SharedCluster, catalog: &Catalog, plan: &Plan) -> Result<(), Error> {
    let is_kept = |own: &Registry| plan.kept.registries.iter().any(|kept| kept.id == own.id && kept.kind.is_live());
    let tables = match catalog.registries.values().filter(|registry| registry.kind.is_live()).all(is_kept) {
        true => [(Table::Exemptions, "exemptions")].as_slice(),
        false => &[(Table::Exemptions, "exemptions"), (Table::Standing, "opt-outs"), (Table::Removed, "opt-outs")],
    };
    let shards = (0..catalog.shard_map.shards()).map(ShardId);
    let questions: Vec<_> = shards.flat_map(|shard| tables.iter().map(move |table| (shard, *table))).collect();
    futures::stream::iter(
        questions
            .into_iter()
            .map(|(shard, (table, what))| check_empty(cluster, shard, table, what))
            .collect::<Vec<_>>(),
    )
    .buffer_unordered(SHARDS_AT_ONCE)
    .try_collect()
    .await
}

async fn check_empty(cluster: &SharedCluster, shard: ShardId, table: Table, what: &str) -> Result<(), Error> {
    match cluster.query(shard, &ShardQuery::Table { table, after: None }, Instant::now() + ASK).await? {
        ShardAnswer::Table { records, .. } if records.is_empty() => Ok(()),
        ShardAnswer::Table { .. } => Err(Error::NotEmpty(format!("it has {what}"))),
        _ => Err(Error::Unexpected),
    }
}

/// Stages the catalog, and writes entries and lists to the shards. Returns the count of replayed changes.
async fn fill(
    cluster: &SharedCluster,
    options: &ImportOptions,
    store: &Store,
    plan: &Plan,
    progress: &Progress,
) -> Result<u64, Error> {
    for part in plan.kept.parts() {
        decide::propose(cluster, &Change::RestorePart { backup: plan.id, part }, decide::deadline()).await?;
    }
    let (manifest, shards) = (&plan.manifest, cluster.known().catalog.shard_map.shards());
    progress.total(manifest.bytes());
    let refill = Refill { cluster, store, manifest, erasures: &plan.replay.erasures, progress, shards };
    // Tenants and registries are never deleted or renamed, so a later catalog knows all of the backup's.
    let names = plan.kept.names();
    for table in Table::ALL {
        refill.table(table, manifest.file(Holds::Table(table))?, &names).await?;
    }
    let replayed = refill.changes(&plan.replay, &names).await?;
    for registry in &plan.kept.registries {
        version(&refill, plan, registry, options).await?;
    }
    Ok(replayed)
}

async fn finish(cluster: &SharedCluster, plan: &Plan, confirm: bool) -> Result<(), Error> {
    let (manifest, id) =
        (&plan.manifest, |text: &String| u128::from_str_radix(text, 16).map_err(|_| Error::Unexpected));
    let details = RestoreDetails {
        backup: manifest.id().ok_or(Error::Unexpected)?,
        complete_through_ms: plan.complete_through_ms,
        replaced: manifest.replaced.iter().map(id).collect::<Result<_, _>>()?,
    };
    let restored = Restored {
        backup: plan.id,
        cluster: id(&manifest.cluster_id)?,
        revision: manifest.revision,
        next: plan.kept.next,
        at_ms: now_ms(),
        unconfirmed: !confirm,
        details: (cluster.known().catalog.level >= TENANT_ISOLATION).then_some(details),
    };
    decide::propose(cluster, &Change::FinishRestore(restored), decide::deadline()).await?;
    Ok(())
}

/// Returns the count of active keys.
async fn restore_keys(cluster: &SharedCluster, plan: &Plan) -> Result<u64, Error> {
    let Some(kept) = &plan.kept.keys else { return Ok(0) };
    let active: Vec<_> = kept.records.iter().filter(|key| key.is_live(now_ms())).cloned().collect();
    for keys in active.chunks(MAX_BATCH) {
        let change = Change::RestoreKeys { hmac_keys: kept.hmac_keys.clone(), keys: keys.to_vec() };
        decide::propose(cluster, &change, decide::deadline()).await?;
    }
    Ok(active.len() as u64)
}

/// Has the shards take the active version of a registry, and the replicas have it ready.
async fn version(refill: &Refill<'_>, plan: &Plan, registry: &Registry, options: &ImportOptions) -> Result<(), Error> {
    let Some((version, content)) = registry.active_version() else {
        return Ok(());
    };
    let source =
        plan.list(registry.id, version).await?.ok_or_else(|| Error::damaged(&registry.name, "it is missing"))?;
    let seals = refill.version(registry.id, version, source).await?;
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
