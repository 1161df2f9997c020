//! Plans a restore: reads and verifies all of its input before the cluster is changed.

use dnc_clock::now_ms;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{RegistryId, RequestId, VersionId};
use dnc_core::base::release::MAX_FEATURE_LEVEL;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::webhook::Direction;
use dnc_core::registry::{ContentSummary, Registry};
use dnc_core::shard::command::SealSummary;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;

use super::blocks::BlockDecoder;
use super::catalog::{self, CatalogBackup};
use super::change_log::{CatalogOverlay, ChangeLog, Replay, RestoreTarget};
use super::manifest::{BackupFileKind, MAX_CLOCK_SKEW_MS, Manifest, parse_time_ms};
use super::store::{BackupStore, FileSource};
use super::{Error, Progress, choose, verify};

/// The size limit for a backup's catalog JSON.
const MAX_CATALOG_BYTES: usize = 4 * dnc_core::catalog::allowance::MAX_CATALOG_BYTES;
/// The most rollouts (registries that a tenant does not fully enforce yet) that one warning lists by name.
const MAX_LISTED_ROLLOUTS: usize = 5;

/// The verified input of a restore.
pub struct RestorePlan {
    /// Identifies the backup and target, so that only an identical request can resume an interrupted restore.
    pub id: RequestId,
    pub target: RestoreTarget,
    pub manifest: Manifest,
    pub catalog: CatalogBackup,
    pub replay: Replay,
    /// Changes after this time may be missing.
    pub complete_through_ms: u64,
    /// Warnings for the operator to act on after the restore.
    pub warnings: Vec<Diagnostic>,
    /// Further warnings, which apply only if `catalog` is restored.
    pub catalog_warnings: Vec<Diagnostic>,
    /// The source cluster's ID.
    pub source: u128,
    /// The source cluster's catalog revision that `catalog` is from.
    pub revision: u64,
    store: BackupStore,
    log: ChangeLog,
    /// The source cluster's complete backups, starting with `manifest`.
    backups: Vec<Manifest>,
}

fn parse_target(request: &v1::RestoreBackupRequest) -> Result<RestoreTarget, InvalidField> {
    let invalid_time =
        || InvalidField::new("until", "must be a time with its offset, such as 2026-12-20T14:30:00-05:00");
    if request.replaces && request.copy {
        // Reference: The field cannot be combined with another field or value of the request.
        return Err(InvalidField::new("copy", "cannot be combined with replaces").with_code("conflicting_fields"));
    }
    match (request.latest, request.until.as_str()) {
        (false, "") if request.name.is_empty() => {
            // Reference: The request must have one of several alternative fields, which the message names.
            Err(InvalidField::new("name", "is required without latest or until").with_code("missing_alternative"))
        }
        (false, "") => Ok(RestoreTarget::Backup),
        (true, "") => Ok(RestoreTarget::Latest),
        (false, until) => parse_time_ms(until).map(RestoreTarget::Until).ok_or_else(invalid_time),
        (true, _) => Err(InvalidField::new("until", "cannot be combined with latest").with_code("conflicting_fields")),
    }
}

impl RestorePlan {
    /// Chooses the backup, and verifies it and the change log. `current` is the catalog of the new cluster.
    pub async fn prepare(
        store: &BackupStore,
        request: &v1::RestoreBackupRequest,
        current: &Catalog,
        progress: &Progress,
    ) -> Result<RestorePlan, Error> {
        let target = parse_target(request)?;
        let mut backups = verify::complete_backups(store).await?;
        let manifest = match request.name.as_str() {
            "" => choose::newest_suitable(backups.clone(), current, &request.cluster_id, target)?,
            name => verify::read_manifest(store, name).await?,
        };
        choose::ensure_suitable(&manifest, &request.cluster_id, target)?;
        if !request.copy {
            choose::ensure_not_copy_of_stopped(&manifest, &backups, current)?;
        }
        // The restore itself reports the predecessors whose changes it keeps track of.
        let is_known = |id: &str| {
            u128::from_str_radix(id, 16).is_ok_and(|id| {
                current.bootstrap.as_ref().is_some_and(|config| config.cluster == id)
                    || current.predecessors.merged_changes.contains_key(&id)
            })
        };
        let awaited_warning = choose::other_awaited(&manifest, current);
        let successor_warning =
            choose::successor(&backups, &manifest.cluster_id).filter(|id| !is_known(id)).map(|id| {
                // Reference: Another cluster replaced the backup's cluster, and its opt-outs are not restored; if that
                // is the one you lost, restore it instead.
                reason!("successor_not_restored", cluster_id = id).warning(format!(
                    "cluster {id} replaced this backup's cluster, and its opt-outs are NOT restored; if it is the \
                 cluster that you lost, do not confirm, and restore it into a new cluster"
                ))
            });
        backups.retain(|other| other.cluster_id == manifest.cluster_id && other.name != manifest.name);
        backups.insert(0, manifest.clone());
        store.check_key(&manifest)?;
        verify::run(store, &manifest, progress).await?;
        let log = ChangeLog::new(store, &manifest.cluster_id);
        let mut replay = Replay::scan(log.clone(), &manifest, target, progress).await?;
        let complete = async |mut overlay: CatalogOverlay| {
            let base = match overlay.take_whole() {
                Some(copy) => copy,
                None => (manifest.revision, read_catalog(store, &manifest).await?),
            };
            Ok::<_, Error>(overlay.apply_to(base))
        };
        let (revision, mut catalog) = complete(std::mem::take(&mut replay.catalog)).await?;
        if let Some(keys) = catalog.keys.as_mut().filter(|_| !replay.last_catalog.is_empty())
            && let Some(later) = complete(std::mem::take(&mut replay.last_catalog)).await?.1.keys
        {
            keys.apply_revocations(&later);
        }
        let backup = manifest.id().ok_or(Error::Unexpected)?;
        let unreplayed_ms = replay.recovered_after_ms.filter(|_| catalog.awaits_replay);
        let incomplete_after_ms = catalog.incomplete_after_ms.into_iter().chain(unreplayed_ms);
        let mut plan = RestorePlan {
            id: match target {
                RestoreTarget::Backup => backup,
                RestoreTarget::Until(until_ms) => backup.namespaced(&until_ms.to_be_bytes()),
                RestoreTarget::Latest => backup.namespaced(b"latest"),
            },
            complete_through_ms: incomplete_after_ms.fold(replay.complete_through_ms, u64::min),
            catalog_warnings: Vec::new(),
            source: u128::from_str_radix(&manifest.cluster_id, 16).map_err(|_| Error::Unexpected)?,
            revision,
            warnings: successor_warning
                .into_iter()
                .chain(awaited_warning)
                .chain(std::mem::take(&mut replay.warnings))
                .collect(),
            store: store.clone(),
            target,
            manifest,
            catalog,
            replay,
            log,
            backups,
        };
        if plan.complete_through_ms > now_ms().saturating_add(MAX_CLOCK_SKEW_MS) {
            // Reference: The backup is dated in the future, so changes may be missing from earlier than the reported
            // time.
            plan.warnings.push(reason!("clock_was_ahead").warning(
                "the backup is dated in the future, so the old cluster's clock was ahead, or this one's is behind; \
                 changes may be missing from earlier than the reported time, by as much",
            ));
        }
        plan.remove_missing_lists(progress).await?;
        plan.enforce_or_report_rollouts(request.enforce_rollouts);
        let mut webhooks = plan.catalog.tenants.iter().flat_map(|tenant| tenant.webhooks.values());
        if webhooks.any(|webhook| matches!(webhook.direction, Direction::Outbound(_))) {
            plan.catalog_warnings.push(
                // Reference: Outbound webhooks are paused after a restore; take over, or resume each one.
                reason!("webhooks_paused")
                    .warning("outbound webhooks are paused after a restore; take over, or resume each"),
            );
        }
        if request.with_keys && plan.catalog.keys.is_none() {
            plan.warnings.push(
                // Reference: The backup is from a release that did not back up API keys; create new ones.
                reason!("keys_not_restored")
                    .warning("this backup is from a release that did not back up API keys; create new ones"),
            );
        }
        Ok(plan)
    }

    /// Opens a list version's blocks from the chosen backup, another backup or the change log. `None` if there is no
    /// copy.
    pub async fn open_list(&self, registry: RegistryId, version: VersionId) -> Result<Option<FileSource>, Error> {
        open_list(&self.store, &self.backups, &self.log, (registry, version)).await
    }

    async fn remove_missing_lists(&mut self, progress: &Progress) -> Result<(), Error> {
        for index in 0..self.catalog.registries.len() {
            let registry = &self.catalog.registries[index];
            let Some((version, metadata)) = registry.active_version() else { continue };
            if self.manifest.file(BackupFileKind::Version { registry: registry.id, version }).is_ok() {
                continue;
            }
            progress.start_step("verifying", &registry.name);
            if !is_intact(self.open_list(registry.id, version).await, metadata).await? {
                self.catalog_warnings.push(missing_list_warning(registry, metadata));
                catalog::remove_list(&mut self.catalog.registries[index]);
            }
        }
        Ok(())
    }

    fn enforce_or_report_rollouts(&mut self, enforce: bool) {
        if enforce {
            self.catalog.tenants.iter_mut().for_each(|tenant| tenant.rollout.clear());
        }
        let CatalogBackup { tenants, registries, .. } = &self.catalog;
        let name = |id: &RegistryId| {
            registries.iter().find(|registry| registry.id == *id).map_or("?", |registry| &registry.name)
        };
        let stages = tenants.iter().flat_map(|tenant| {
            tenant.rollout.iter().map(move |(id, stage)| format!("{} for tenant {} ({stage})", name(id), tenant.name))
        });
        let mut stages: Vec<String> = stages.take(MAX_LISTED_ROLLOUTS + 1).collect();
        if let Some(more) = stages.get_mut(MAX_LISTED_ROLLOUTS) {
            *more = "and more (see dnc doctor)".into();
        }
        if !stages.is_empty() {
            // Reference: Some registries were restored at a rollout stage, and are not enforced; enforce them.
            self.catalog_warnings.push(reason!("rollouts_restored").warning(format!(
                "these registries are restored at a rollout stage, not enforced: {}; enforce them",
                stages.join(", ")
            )));
        }
    }
}

/// Opens a list version's blocks from the first of `backups` that has them, or else from the change log's copies.
pub async fn open_list(
    store: &BackupStore,
    backups: &[Manifest],
    log: &ChangeLog,
    (registry, version): (RegistryId, VersionId),
) -> Result<Option<FileSource>, Error> {
    let kind = BackupFileKind::Version { registry, version };
    match backups.iter().find_map(|backup| Some((backup, backup.file(kind).ok()?))) {
        Some((backup, file)) => store.read(backup, file).await.map(Some),
        None => log.open_list(registry, version).await,
    }
}

fn missing_list_warning(registry: &Registry, metadata: &ContentSummary) -> Diagnostic {
    let name = &registry.name;
    let added = match metadata.additions.len() {
        0 => String::new(),
        count => format!(", and add the {count} numbers that were added by hand again"),
    };
    // Reference: A registry's list is not in the backup location, so the numbers that it covered are UNKNOWN; load it
    // again.
    reason!("list_not_restored", registry = name).warning(format!(
        "the list of registry {name} is not in the backup location, so the numbers that it covered are UNKNOWN; \
         load it again{added}"
    ))
}

/// Whether the result of [`open_list`] is a file that matches the version's `metadata`.
pub async fn is_intact(opened: Result<Option<FileSource>, Error>, metadata: &ContentSummary) -> Result<bool, Error> {
    let result = match opened {
        Ok(Some(source)) => matches_checksum(source, metadata).await,
        other => other.map(|_| false),
    };
    match result {
        Err(Error::Corrupt { .. }) => Ok(false),
        result => result,
    }
}

/// Whether the checksum and number count of a file's blocks match a list version's `metadata`.
pub async fn matches_checksum(mut source: FileSource, metadata: &ContentSummary) -> Result<bool, Error> {
    let (mut decoder, mut totals) = (BlockDecoder::default(), SealSummary { checksum: 0, numbers: 0 });
    while let Some(chunk) = source.next_chunk().await? {
        decoder.push(&chunk);
        while let Some((id, block)) =
            decoder.next_block().map_err(|error| Error::corrupt(source.name(), error.to_string()))?
        {
            totals.checksum = totals.checksum.wrapping_add(block.checksum(id));
            totals.numbers += block.len() as u64;
        }
    }
    Ok(decoder.finish().is_ok() && totals == SealSummary { checksum: metadata.checksum, numbers: metadata.numbers })
}

/// Reads the backup's catalog and updates its registries to this release's defaults.
async fn read_catalog(store: &BackupStore, manifest: &Manifest) -> Result<CatalogBackup, Error> {
    let file = manifest.file(BackupFileKind::Catalog)?;
    let text = store.read(manifest, file).await?.read_to_end(MAX_CATALOG_BYTES).await?;
    let mut catalog: CatalogBackup =
        serde_json::from_slice(&text).map_err(|_| Error::corrupt(&file.name, "it is not a valid catalog"))?;
    for level in manifest.level + 1..=MAX_FEATURE_LEVEL {
        catalog.registries.iter_mut().for_each(|registry| _ = registry.migrate_defaults(level));
    }
    Ok(catalog)
}
