//! Adds to a restored cluster the opt-outs and exemptions that its source has logged since the restore, or the
//! opt-outs of another predecessor. The cluster keeps serving, and its catalog (the cluster metadata) is not changed.

use std::sync::atomic::{AtomicU64, Ordering};

use dnc_cluster::SharedCluster;
use dnc_core::catalog::Catalog;
use dnc_core::shard::record::Record;
use dnc_diagnostic::reason;

use crate::lines::NameMap;
use crate::plan::RestorePlan;
use crate::restore::Applied;
use crate::shard_loader::{BackupSource, ENTRY_TABLES, ShardLoader};
use crate::store::BackupStore;
use crate::{Error, Progress};

/// Merges the plan's entries. The count in the result is that of the entries that the cluster lacked.
pub async fn run(
    cluster: &SharedCluster,
    store: &BackupStore,
    plan: &RestorePlan,
    progress: &Progress,
) -> Result<Applied, Error> {
    let catalog = &cluster.snapshot().catalog;
    let earlier = catalog.restored.as_ref().ok_or(Error::Unexpected)?;
    let (manifest, replay, names, own_names) =
        (&plan.manifest, &plan.replay, &plan.catalog.names(), &entry_names(catalog));
    let (is_source, homeless) = (plan.source == earlier.cluster, AtomicU64::new(0));
    // A restore that was reopened has allowed calls before.
    let is_unused = earlier.unconfirmed && !catalog.predecessors.takes_over;
    let (restored_ms, skipped) =
        (earlier.details.as_ref().map_or(0, |details| details.complete_through_ms), AtomicU64::new(0));
    let select = |record: Record| {
        let is_skipped = !(is_source && is_unused) && allowed_at_ms(&record) > Some(restored_ms);
        skipped.fetch_add(is_skipped.into(), Ordering::Relaxed);
        let is_restrictive = is_restrictive(&record);
        // Both clusters may have given the same ID to different tenants or registries since the restore.
        let translated = names.translate(record, own_names);
        homeless.fetch_add(u64::from(is_restrictive && translated.is_none()), Ordering::Relaxed);
        // Once numbers can be CLEAR, people may have opted out or withdrawn consent here, after the source's change.
        translated.filter(|record| is_restrictive || matches!(record, Record::Job(_)) || (is_source && is_unused))
    };
    let source = BackupSource { store, manifest, replay, names };
    let loader = ShardLoader::new(cluster, source, &select, /* is_in_use */ true, progress);
    progress.start_phase(manifest.total_bytes());
    let has_tables = manifest.id() == Some(earlier.backup_id());
    loader.load_entries(if has_tables { &[] } else { &ENTRY_TABLES }).await?;

    let (changes, homeless) = (loader.new_entries.into_inner(), homeless.load(Ordering::Relaxed));
    // Reference: The cluster was already restored, so this restore only added later changes, and the message says
    // which.
    let mut warnings = vec![reason!("restore_extended", entries = changes).warning(match is_unused {
        _ if !is_source => format!(
            "this cluster was restored from another one, so only opt-outs and revocations were applied, of which {changes} \
             were new; re-enter any removals, exemptions, lists, rules, settings and API keys"
        ),
        true => format!(
            "this cluster was already restored, and lacked {changes} opt-outs and exemptions of the change log"
        ),
        false => format!(
            "this restore was already confirmed, so only opt-outs and revocations were applied, of which {changes} were \
             new; re-enter any later removals and exemptions"
        ),
    })];
    if homeless > 0 {
        // Reference: Some opt-outs or revocations were not restored, because their tenant or registry does not exist
        // here; create it, and restore again.
        warnings.push(reason!("entries_not_restored", count = homeless).warning(format!(
            "{homeless} opt-outs or revocations were NOT restored, because their tenant or registry does not exist here; \
             create it with the same name, and restore again"
        )));
    }
    let has_later_settings = is_source && plan.revision > earlier.revision;
    if has_later_settings {
        // Reference: Any later changes of lists, rules, tenants or settings in the old cluster were not restored;
        // re-enter them.
        warnings.push(reason!("settings_not_restored").warning(
            "if the old cluster has later changes of lists, rules, tenants or settings, they were NOT restored, because this \
             cluster has its own; re-enter them",
        ));
    }
    let erased = replay.erasures.count_after(restored_ms);
    if erased > 0 {
        // Reference: The old cluster has since erased personal details that this one may still have; repeat those
        // erasures.
        warnings.push(reason!("erasures_not_restored", count = erased).warning(format!(
            "the old cluster has since erased the personal details of {erased} entries, which this one may still have; \
             repeat those erasures"
        )));
    }
    let is_whole = is_source && homeless == 0 && !has_later_settings;
    Ok(Applied {
        changes,
        skipped_entries: skipped.load(Ordering::Relaxed),
        complete_through_ms: is_whole.then_some(plan.complete_through_ms),
        has_all_opt_outs: homeless == 0,
        warnings,
    })
}

/// Whether restoring the entry allows no call: it is an active opt-out, an ended exemption or an answer.
fn is_restrictive(record: &Record) -> bool {
    matches!(
        record,
        Record::Suppression { removal: None, .. } | Record::Exemption { removal: Some(_), .. } | Record::Answers { .. }
    )
}

/// When an active exemption was granted, or an opt-out removed.
fn allowed_at_ms(record: &Record) -> Option<u64> {
    match record {
        Record::Suppression { removal: Some(removal), .. } => Some(removal.removed_ms),
        Record::Exemption { exemption, removal: None, .. } => Some(exemption.granted_ms),
        _ => None,
    }
}

/// The names of the tenants, and of the registries that can have opt-outs.
fn entry_names(catalog: &Catalog) -> NameMap {
    let registries = catalog.registries.values().filter(|registry| registry.kind.is_internal());
    NameMap::new(
        catalog.tenants.values().map(|tenant| (tenant.id, tenant.name.clone())).collect(),
        registries.map(|registry| (registry.id, registry.name.clone())).collect(),
    )
}
