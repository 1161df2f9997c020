//! Restores a backup and its change log into a newly bootstrapped cluster.
//!
//! 1. All files are verified before anything is changed ([`RestorePlan`]).
//! 2. The catalog (the cluster metadata) is marked as restoring, which blocks other changes to it.
//! 3. The entries (opt-outs and exemptions) and list blocks are written to the shards.
//! 4. A single catalog change activates the restored data.
//!
//! No registry is active before the last step, so no check returns CLEAR. New opt-outs go to the staged registries.
//! Every step is idempotent, so an interrupted restore can simply be run again. Running a finished one again applies
//! what the change log has gained since: by repeating these steps if the source's catalog has changed and this one's has
//! not, and otherwise by a [`merge`]. The opt-outs of any other predecessor can be merged too.
//!
//! [`confirm`] is the operator's sign-off. It is unrelated to confirming a catalog change in `commit`, which waits
//! until every shard knows that change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dnc_clock::{format_rfc3339, now_ms};
use dnc_cluster::{SharedCluster, can_serve, commit};
use dnc_core::base::ids::{RequestId, ShardId};
use dnc_core::base::release::{LEVEL_5, LEVEL_6, LEVEL_7};
use dnc_core::catalog::access::users::{User, UserEvent};
use dnc_core::catalog::{Catalog, Change, RestoreDetails, RestoreKind, RestoreRecord};
use dnc_core::registry::Registry;
use dnc_core::shard::command::MAX_BATCH;
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_core::shard::record::Table;
use dnc_diagnostic::Diagnostic;
use dnc_lists::import::ImportOptions;
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::v1;
use futures::{StreamExt, TryStreamExt};
use tokio::time::Instant;

use super::change_log::{RemovedOptOuts, RestoreTarget};
use super::error::Error;
use super::plan::RestorePlan;
use super::progress::Progress;
use super::shard_loader::{BackupSource, ShardLoader};
use super::status::RestoreGaps;
use super::store::BackupStore;
use super::{Backups, SHARD_TIMEOUT, merge};

const SEARCH_TIMEOUT: Duration = Duration::from_secs(40);
const MAX_CONCURRENT_QUERIES: usize = 16;
/// The low bits of a restore's ID count its repetitions. The others identify the backup and the target.
const REPETITION_MASK: u128 = 0xffff;

/// How a plan is applied to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Method {
    /// Stage and activate everything, as the restore with this ID.
    Full(RequestId),
    /// Add the entries that an earlier restore lacked.
    Merge,
}

/// What a restore has applied.
#[derive(Default)]
pub struct Applied {
    pub changes: u64,
    /// See [`RestoreGaps::skipped_entries`].
    pub skipped_entries: u64,
    /// The new start of the window of missing changes; `None` if it has not moved.
    pub complete_through_ms: Option<u64>,
    /// Whether the cluster now has every opt-out that the restore was meant to bring.
    pub has_all_opt_outs: bool,
    pub warnings: Vec<Diagnostic>,
}

impl Backups {
    /// Restores a backup and the requested part of the change log.
    pub(crate) async fn run_restore(
        &self,
        store: &BackupStore,
        request: &v1::RestoreBackupRequest,
        progress: &Progress,
    ) -> Result<v1::BackupResult, Error> {
        let cluster = &self.cluster;
        if !can_serve(&cluster.snapshot().catalog) {
            return Err(Error::NotReady);
        }
        // The search for predecessors determines the default source. It cannot finish if this router's own location is
        // unreadable, which must not prevent a restore from another.
        let searched = cluster.cache().wait_for_snapshot(|snapshot| !snapshot.local.is_searching);
        let _ = tokio::time::timeout(SEARCH_TIMEOUT, searched).await;
        // A new cluster reaches its feature level shortly after bootstrap, and only then records which cluster it
        // replaces.
        cluster.wait_for_level(LEVEL_6).await;
        let mut plan = RestorePlan::prepare(store, request, &cluster.snapshot().catalog, progress).await?;
        // The backup or its change log may have settings of feature level 5, which members running an older release
        // would drop.
        if plan.manifest.level >= LEVEL_5 || plan.target != RestoreTarget::Backup {
            let reached = cluster.wait_for(SHARD_TIMEOUT, |catalog| catalog.level >= LEVEL_5).await;
            reached.map_err(|_| Error::NeedsLevel(LEVEL_5))?;
        }
        check_restorable(cluster, &plan).await?;
        let kind = self.decide_kind(store, plan.source, request, progress).await?;
        // The source must not be marked unless the cluster has accepted the restore.
        let method = match choose_method(&cluster.snapshot().catalog, &plan) {
            Method::Full(id) => start(cluster, id).await?.then_some(Method::Full(id)),
            Method::Merge => Some(Method::Merge),
        };
        let (location, is_source) =
            ((store, request.place.as_str()), !is_other_predecessor(&cluster.snapshot().catalog, &plan));
        let mut notes = if is_source { self.mark_rivals(location, plan.source, kind).await? } else { Vec::new() };
        notes.extend(self.record_kind(&request.place, plan.source, kind).await?);
        let mut applied = match method {
            Some(Method::Full(id)) => {
                let changes = load_data(cluster, &self.list_options.import, store, (id, &plan), progress).await?;
                finish(cluster, id, &plan).await?;
                Applied {
                    changes,
                    has_all_opt_outs: true,
                    warnings: plan.catalog_warnings.clone(),
                    ..Applied::default()
                }
            }
            Some(Method::Merge) => merge::run(cluster, store, &plan, progress).await?,
            // The restore has already finished, but the client may have missed the response.
            None => Applied { warnings: plan.catalog_warnings.clone(), ..Applied::default() },
        };
        if applied.has_all_opt_outs && cluster.snapshot().catalog.level >= LEVEL_6 {
            record_merged_changes(cluster, &plan, applied.complete_through_ms).await?;
            // The next poll would correct this too, but the operator may run `dnc doctor` before it.
            self.status.lock().replaced.entry(plan.source).and_modify(|source| source.missing_changes = 0);
        }
        revoke_keys(cluster, &plan).await?;
        // Another cluster may have given the same ID to a different tenant, or lack a revocation.
        let restored_keys = if request.with_keys && is_source { restore_keys(cluster, &plan).await? } else { 0 };
        restore_users(cluster, &plan, request.with_keys && is_source).await?;
        let (revision, access) = (plan.revision, missing_access(&cluster.snapshot().catalog, &plan));
        let gaps = RestoreGaps { revision, access, skipped_entries: applied.skipped_entries };
        self.status.lock().restore_gaps.insert(plan.source, gaps);
        if let Some(settings) = plan.catalog.alerts.clone().filter(|_| cluster.snapshot().catalog.alerts.is_none()) {
            commit::propose(cluster, &Change::SetAlerts { settings }, commit::deadline()).await?;
        }
        let missing = self.describe_missing_changes(&request.place, plan.source).await;
        // After the keys, because an unknown key gets a final error once the restore is confirmed.
        if request.confirm && missing.is_empty() {
            confirm(cluster).await?;
        }
        notes.extend(missing);
        let snapshot = cluster.snapshot();
        commit::confirm(cluster, &snapshot, commit::deadline()).await?;
        tracing::info!(name = plan.manifest.name, revision = snapshot.catalog.view_revision, "backup restored");
        let details = snapshot.catalog.restored.as_ref().and_then(|restored| restored.details.as_ref());
        let recorded_ms = details.map_or(plan.complete_through_ms, |details| details.complete_through_ms);
        plan.warnings.append(&mut applied.warnings);
        plan.warnings.append(&mut notes);
        Ok(v1::BackupResult {
            backup: Some(plan.manifest.to_proto()),
            restored_at_revision: snapshot.catalog.view_revision,
            unconfirmed: snapshot.view.restore_unconfirmed,
            complete_through: format_rfc3339(applied.complete_through_ms.unwrap_or(recorded_ms)),
            later_changes_through: plan.replay.last_skipped_ms.map(format_rfc3339).unwrap_or_default(),
            replayed_changes: applied.changes,
            restored_keys,
            kind: if kind == RestoreKind::Copy { "copy" } else { "replacement" }.into(),
            kind_inferred: match kind {
                RestoreKind::Copy => !request.copy,
                RestoreKind::Replaces { is_inferred, .. } => is_inferred,
            },
            decrypted: false,
            notes: dnc_diagnostic::messages(&plan.warnings),
            diagnostics: plan.warnings,
        })
    }
}

/// Whether the plan is for the whole log of a predecessor other than the one that this cluster was restored from.
fn is_other_predecessor(catalog: &Catalog, plan: &RestorePlan) -> bool {
    let predecessors = &catalog.predecessors;
    plan.target == RestoreTarget::Latest
        && catalog.restoring.is_none()
        && catalog.restored.as_ref().is_some_and(|restored| restored.cluster != plan.source)
        && (predecessors.replaced.contains(&plan.source)
            || predecessors.kinds.contains_key(&plan.source)
            || predecessors.merged_changes.contains_key(&plan.source))
}

/// Records how many changes of each predecessor the cluster now has: the source's, those that the source had restored, and
/// none of any other that is marked.
async fn record_merged_changes(
    cluster: &SharedCluster,
    plan: &RestorePlan,
    complete_through_ms: Option<u64>,
) -> Result<(), Error> {
    let catalog = &cluster.snapshot().catalog;
    let mut merged_changes: BTreeMap<u128, u64> = catalog.predecessors.kinds.keys().map(|id| (*id, 0)).collect();
    let inherited = plan.catalog.merged_changes.iter();
    merged_changes.extend(inherited.filter_map(|(id, changes)| Some((u128::from_str_radix(id, 16).ok()?, *changes))));
    merged_changes.insert(plan.source, plan.replay.source_changes);
    merged_changes.retain(|id, _| catalog.bootstrap.as_ref().is_none_or(|config| config.cluster != *id));
    commit::propose(cluster, &Change::ExtendRestore { complete_through_ms, merged_changes }, commit::deadline())
        .await?;
    Ok(())
}

fn choose_method(catalog: &Catalog, plan: &RestorePlan) -> Method {
    if is_other_predecessor(catalog, plan) {
        return Method::Merge;
    }
    let is_same_request = |id: RequestId| id.0 & !REPETITION_MASK == plan.id.0 & !REPETITION_MASK;
    if let Some(pending) = &catalog.restoring {
        return Method::Full(if is_same_request(pending.backup) { pending.backup } else { plan.id });
    }
    let is_extended = |earlier: &&RestoreRecord| plan.target == RestoreTarget::Latest && earlier.cluster == plan.source;
    let Some(earlier) = catalog.restored.as_ref().filter(is_extended) else { return Method::Full(plan.id) };
    let has_gained_list = |saved: &Registry| saved.active.is_some() && catalog.active(saved.id).is_none();
    if catalog.replaceable_restore().is_none() {
        Method::Merge
    } else if !is_same_request(earlier.backup) {
        Method::Full(plan.id)
    } else if plan.revision > earlier.revision || plan.catalog.registries.iter().any(has_gained_list) {
        Method::Full(RequestId(plan.id.0 & !REPETITION_MASK | earlier.backup.0.wrapping_add(1) & REPETITION_MASK))
    } else {
        Method::Merge
    }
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

/// Fails unless the cluster is empty, or the plan continues or extends its restore.
async fn check_restorable(cluster: &SharedCluster, plan: &RestorePlan) -> Result<(), Error> {
    let catalog = &cluster.snapshot().catalog;
    // Replaying the whole log yields a superset of any earlier restore from the same source cluster.
    let is_repeated = |earlier: &RestoreRecord| {
        earlier.backup == plan.id || (plan.target == RestoreTarget::Latest && earlier.cluster == plan.source)
    };
    if catalog.restoring.is_some()
        || catalog.restored.as_ref().is_some_and(is_repeated)
        || is_other_predecessor(catalog, plan)
    {
        return Ok(());
    }
    match catalog.non_empty_reason().or(catalog.restored.as_ref().map(|_| "it was already restored")) {
        Some(reason) => Err(Error::NotEmpty(reason.into())),
        None => check_mergeable(cluster, catalog, plan).await,
    }
}

/// Marks the restore as in progress. Returns false if the same restore has already finished.
async fn start(cluster: &SharedCluster, backup: RequestId) -> Result<bool, Error> {
    let (_, snapshot) = commit::propose(cluster, &Change::BeginRestore { backup }, commit::deadline()).await?;
    Ok(snapshot.catalog.restoring.as_ref().is_some_and(|pending| pending.backup == backup))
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
    (backup, plan): (RequestId, &RestorePlan),
    progress: &Progress,
) -> Result<u64, Error> {
    for part in plan.catalog.restore_parts() {
        commit::propose(cluster, &Change::RestorePart { backup, part }, commit::deadline()).await?;
    }
    // Tenants and registries are never deleted or renamed, so a later catalog resolves every name in the backup.
    let (manifest, replay, names) = (&plan.manifest, &plan.replay, &plan.catalog.names());
    progress.start_phase(manifest.total_bytes());
    let is_in_use = cluster.snapshot().catalog.restored.is_some();
    // A cluster in use can return CLEAR, so it gets every opt-out as early as possible.
    let removed = if is_in_use { RemovedOptOuts::default() } else { RemovedOptOuts::read(replay).await? };
    let select = |record| (!removed.supersedes(&record)).then_some(record);
    let source = BackupSource { store, manifest, replay, names };
    let loader = ShardLoader::new(cluster, source, &select, is_in_use, progress);
    let replayed = loader.load_entries(&Table::ALL).await?;
    for registry in &plan.catalog.registries {
        let Some((version, content)) = registry.active_version() else { continue };
        let source = plan.open_list(registry.id, version).await?;
        let source = source.ok_or_else(|| Error::corrupt(&registry.name, "it is missing"))?;
        loader.load_version((registry, version), content, source, options).await?;
    }
    Ok(replayed)
}

async fn finish(cluster: &SharedCluster, backup: RequestId, plan: &RestorePlan) -> Result<(), Error> {
    let (manifest, parse_id) =
        (&plan.manifest, |text: &String| u128::from_str_radix(text, 16).map_err(|_| Error::Unexpected));
    let details = RestoreDetails {
        backup: manifest.id().ok_or(Error::Unexpected)?,
        complete_through_ms: plan.complete_through_ms,
        replaced: manifest.replaced_clusters.iter().map(parse_id).collect::<Result<_, _>>()?,
    };
    let restored = RestoreRecord {
        backup,
        cluster: plan.source,
        revision: plan.revision,
        last_ids: plan.catalog.last_ids,
        at_ms: now_ms(),
        unconfirmed: true,
        details: (cluster.snapshot().catalog.level >= LEVEL_5).then_some(details),
    };
    commit::propose(cluster, &Change::FinishRestore(restored), commit::deadline()).await?;
    Ok(())
}

/// Revokes the keys that an earlier run restored, and that the source has revoked since.
async fn revoke_keys(cluster: &SharedCluster, plan: &RestorePlan) -> Result<(), Error> {
    let (snapshot, now_ms) = (cluster.snapshot(), now_ms());
    for saved in plan.catalog.keys.iter().flat_map(|keys| &keys.records).filter(|key| !key.is_active(now_ms)) {
        if snapshot.catalog.keys.all.get(&saved.id).is_some_and(|key| key.is_active(now_ms)) {
            commit::propose(cluster, &Change::RevokeKey { key: saved.id, now_ms }, commit::deadline()).await?;
        }
    }
    Ok(())
}

/// Disables the users that the source has disabled or deleted since an earlier run, and optionally adds the missing ones.
async fn restore_users(cluster: &SharedCluster, plan: &RestorePlan, adds_users: bool) -> Result<(), Error> {
    let (Some(saved), snapshot) = (&plan.catalog.keys, cluster.snapshot()) else { return Ok(()) };
    let (catalog, saved) = (&snapshot.catalog, BTreeMap::from_iter(saved.users.iter().map(|user| (&user.name, user))));
    let is_source = catalog
        .restored
        .as_ref()
        .is_some_and(|restored| restored.cluster == plan.source && restored.revision <= plan.revision);
    let has_ended =
        |own: &&Arc<User>| saved.get(&own.name).map_or(own.is_restored && is_source, |saved| saved.is_disabled());
    let ended = catalog.keys.users.values().filter(|own| !own.is_disabled()).filter(has_ended);
    let ended = ended.map(|own| (User { version: own.version + 1, ..own.without_credentials() }, UserEvent::Disabled));
    let missing = saved.values().filter(|user| adds_users && !catalog.keys.users.contains_key(&user.name));
    let missing = missing
        .map(|&user| (User { version: 1, is_restored: catalog.level >= LEVEL_7, ..user.clone() }, UserEvent::Restored));
    let changes =
        Vec::from_iter(ended.chain(missing).map(|(user, event)| Change::PutUser { user: user.into(), event }));
    let propose = |change| async move { commit::propose(cluster, &change, commit::deadline()).await.map(drop) };
    Ok(futures::stream::iter(changes).map(propose).buffer_unordered(MAX_CONCURRENT_QUERIES).try_collect().await?)
}

/// Names the source's active keys and users that are missing or differ. A merge only revokes.
fn missing_access(catalog: &Catalog, plan: &RestorePlan) -> Vec<String> {
    let (Some(saved), mut missing) = (&plan.catalog.keys, Vec::new()) else { return Vec::new() };
    for User { name, role, tenant, password, .. } in saved.users.iter().filter(|user| !user.is_disabled()) {
        match catalog.keys.users.get(name) {
            None => missing.push(format!("the new user {name}")),
            Some(own) if own.is_disabled() => {}
            Some(own) => {
                missing.extend((own.role != *role).then(|| format!("the role {} for {name}", role.as_str())));
                missing.extend((own.tenant != *tenant).then(|| format!("another tenant for {name}")));
                missing.extend(
                    (own.password != *password).then(|| format!("another password for {name}, who needs a reset link")),
                );
            }
        }
    }
    missing.extend(saved.records.iter().filter(|key| key.is_active(now_ms())).filter_map(|key| {
        match catalog.keys.all.get(&key.id) {
            None => Some(format!("the new API key {}", key.name)),
            Some(own) => (own.is_active(now_ms())
                && own.expires_ms.unwrap_or(u64::MAX) > key.expires_ms.unwrap_or(u64::MAX))
            .then(|| format!("a rotation of the API key {}, whose old secret still works here", key.name)),
        }
    }));
    missing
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
