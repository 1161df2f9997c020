//! Everything that a restore will do, read and verified before it changes anything.

use dnc_core::catalog::Catalog;
use dnc_core::command::Seal;
use dnc_core::failure::Invalid;
use dnc_core::ids::{RegistryId, RequestId, VersionId};
use dnc_core::registry::{Content, Registry};
use dnc_core::release::LEVEL;
use dnc_core::webhook::Direction;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;

use super::blocks::Blocks;
use super::catalog::{self, Kept};
use super::change_log::{ChangeLog, Replay, Target};
use super::manifest::{Holds, Manifest, millis};
use super::store::{Source, Store};
use super::{Error, Progress, choose, verify};

/// Longest catalog, bytes: JSON of what the meta group holds.
const MAX_CATALOG: usize = 256 << 20;
/// The rollouts that a note names.
const NAMED: usize = 5;

/// A verified restore.
pub struct Plan {
    /// Identifies the restore, so that only the same one continues it.
    pub id: RequestId,
    pub target: Target,
    pub manifest: Manifest,
    /// The catalog to restore.
    pub kept: Kept,
    pub replay: Replay,
    /// Changes after this time may be missing.
    pub complete_through_ms: u64,
    /// What needs attention afterwards.
    pub notes: Vec<Diagnostic>,
    store: Store,
    log: ChangeLog,
    /// The cluster's complete backups, starting with `manifest`.
    backups: Vec<Manifest>,
}

fn target(request: &v1::RestoreBackupRequest) -> Result<Target, Invalid> {
    let not_a_time = || Invalid::new("until", "must be a time with its offset, such as 2026-12-20T14:30:00-05:00");
    match (request.latest, request.until.as_str()) {
        (false, "") if request.name.is_empty() => {
            Err(Invalid::new("name", "is required without latest or until").with_code("missing_alternative"))
        }
        (false, "") => Ok(Target::Backup),
        (true, "") => Ok(Target::Latest),
        (false, until) => millis(until).map(Target::Until).ok_or_else(not_a_time),
        (true, _) => Err(Invalid::new("until", "cannot be combined with latest").with_code("conflicting_fields")),
    }
}

impl Plan {
    /// Chooses the backup, and verifies it and the change log. `current` is the catalog of the new cluster.
    pub async fn make(
        store: &Store,
        request: &v1::RestoreBackupRequest,
        current: &Catalog,
        progress: &Progress,
    ) -> Result<Plan, Error> {
        let target = target(request)?;
        let mut backups = verify::complete(store).await?;
        let manifest = match request.name.as_str() {
            "" => choose::backup(backups.clone(), current, &request.cluster_id, target)?,
            name => verify::manifest(store, name).await?,
        };
        choose::check(&manifest, &request.cluster_id, target)?;
        let own = current.founding.as_ref().map(|founding| format!("{:032x}", founding.cluster));
        let successor =
            choose::successor(&backups, &manifest.cluster_id).filter(|id| Some(*id) != own.as_deref()).map(|id| {
                reason!("successor_not_restored", cluster_id = id).message(format!(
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
        let mut kept = match replay.catalog.take() {
            Some((_, kept)) => kept,
            None => read_catalog(store, &manifest).await?,
        };
        if let (Some(keys), Some((_, later))) = (&mut kept.keys, &replay.last_keys) {
            keys.end_as_in(later);
        }
        let backup = manifest.id().ok_or(Error::Unexpected)?;
        let mut plan = Plan {
            id: match target {
                Target::Backup => backup,
                Target::Until(until_ms) => backup.within(&until_ms.to_be_bytes()),
                Target::Latest => backup.within(b"latest"),
            },
            complete_through_ms: replay.complete_through_ms.min(kept.incomplete_after_ms.unwrap_or(u64::MAX)),
            notes: successor.into_iter().chain(std::mem::take(&mut replay.notes)).collect(),
            store: store.clone(),
            target,
            manifest,
            kept,
            replay,
            log,
            backups,
        };
        plan.unload_missing_lists(progress).await?;
        plan.settle_rollouts(request.enforce_rollouts);
        let mut webhooks = plan.kept.tenants.iter().flat_map(|tenant| tenant.webhooks.values());
        if webhooks.any(|webhook| matches!(webhook.direction, Direction::Outbound(_))) {
            plan.notes
                .push(reason!("webhooks_paused").message("outbound webhooks are paused after a restore; resume each"));
        }
        if request.with_keys && plan.kept.keys.is_none() {
            plan.notes.push(
                reason!("keys_not_restored")
                    .message("this backup is from a release that did not back up API keys; create new ones"),
            );
        }
        Ok(plan)
    }

    /// A list version's blocks: from the backup, from the change log, or from another backup.
    pub async fn list(&self, registry: RegistryId, version: VersionId) -> Result<Option<Source>, Error> {
        let holds = Holds::Version { registry, version };
        match self.backups.iter().find_map(|backup| Some((backup, backup.file(holds).ok()?))) {
            Some((backup, file)) => self.store.read(backup, file).await.map(Some),
            None => self.log.list(registry, version).await,
        }
    }

    async fn unload_missing_lists(&mut self, progress: &Progress) -> Result<(), Error> {
        for at in 0..self.kept.registries.len() {
            let registry = &self.kept.registries[at];
            let Some((version, content)) = registry.active_version() else { continue };
            if self.manifest.file(Holds::Version { registry: registry.id, version }).is_ok() {
                continue;
            }
            progress.step("verifying", &registry.name);
            let is_intact = match self.list(registry.id, version).await {
                Ok(Some(source)) => matches(source, content).await,
                other => other.map(|_| false),
            };
            match is_intact {
                Ok(true) => {}
                Ok(false) | Err(Error::Damaged { .. }) => {
                    self.notes.push(missing_list(registry, content));
                    catalog::unload(&mut self.kept.registries[at]);
                }
                Err(why) => return Err(why),
            }
        }
        Ok(())
    }

    fn settle_rollouts(&mut self, enforce: bool) {
        if enforce {
            self.kept.tenants.iter_mut().for_each(|tenant| tenant.rollout.clear());
        }
        let Kept { tenants, registries, .. } = &self.kept;
        let name = |id: &RegistryId| registries.iter().find(|registry| registry.id == *id).map_or("?", |it| &it.name);
        let stages = tenants.iter().flat_map(|tenant| {
            tenant.rollout.iter().map(move |(id, stage)| format!("{} for tenant {} ({stage})", name(id), tenant.name))
        });
        let mut stages: Vec<String> = stages.take(NAMED + 1).collect();
        if let Some(more) = stages.get_mut(NAMED) {
            *more = "and more (see dnc doctor)".into();
        }
        if !stages.is_empty() {
            self.notes.push(reason!("rollouts_restored").message(format!(
                "these registries are restored at a rollout stage, not enforced: {}; enforce them",
                stages.join(", ")
            )));
        }
    }
}

fn missing_list(registry: &Registry, content: &Content) -> Diagnostic {
    let name = &registry.name;
    let added = match content.additions.len() {
        0 => String::new(),
        count => format!(", and add the {count} numbers that were added by hand again"),
    };
    reason!("list_not_restored", registry = name).message(format!(
        "the list of registry {name} is not in the backup location, so the numbers that it covered are UNKNOWN; \
         load it again{added}"
    ))
}

/// Whether a file has exactly the blocks of a version.
async fn matches(mut source: Source, content: &Content) -> Result<bool, Error> {
    let (mut blocks, mut sum) = (Blocks::default(), Seal { checksum: 0, numbers: 0 });
    while let Some(piece) = source.next().await? {
        blocks.push(&piece);
        while let Some((id, block)) = blocks.next().map_err(|why| Error::damaged(source.name(), why.to_string()))? {
            sum.checksum = sum.checksum.wrapping_add(block.checksum(id));
            sum.numbers += block.len() as u64;
        }
    }
    Ok(blocks.end().is_ok() && sum == Seal { checksum: content.checksum, numbers: content.numbers })
}

/// What the backup holds of its cluster's catalog, with the defaults of this release.
async fn read_catalog(store: &Store, manifest: &Manifest) -> Result<Kept, Error> {
    let file = manifest.file(Holds::Catalog)?;
    let text = store.read(manifest, file).await?.all(MAX_CATALOG).await?;
    let mut kept: Kept =
        serde_json::from_slice(&text).map_err(|_| Error::damaged(&file.name, "it is not a valid catalog"))?;
    for level in manifest.level + 1..=LEVEL {
        kept.registries.iter_mut().for_each(|registry| _ = registry.correct_defaults(level));
    }
    Ok(kept)
}
