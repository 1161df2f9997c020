//! Copies the list versions that were activated since the last full backup to the backup location.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::base::ids::{RegistryId, VersionId};
use dnc_core::catalog::Catalog;
use dnc_core::registry::Registry;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::ChangeLog;
use crate::manifest::BackupFileKind;
use crate::store::FileSource;
use crate::{Error, Progress, create, verify};

/// The number of copies to keep. Older ones are deleted.
const MAX_COPIES_PER_REGISTRY: usize = 3;
const MAX_CONCURRENT_COPIES: usize = 4;
/// How long the log writer waits for new copies, so that a small list is stored before the catalog that refers to it.
const COPY_WAIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Copies list versions in the background, so that a large list does not delay the backup of opt-outs.
#[derive(Default)]
pub struct ListCopier {
    tasks: JoinSet<(RegistryId, Result<VersionId, Error>)>,
    running: BTreeSet<RegistryId>,
    stored: BTreeMap<RegistryId, VersionId>,
}

impl ListCopier {
    /// Starts copies of the active versions that the location lacks.
    pub async fn update(&mut self, cluster: &SharedCluster, log: &ChangeLog, catalog: &Catalog) -> Result<(), Error> {
        self.collect_finished(Instant::now()).await;
        let is_due = |registry: &&Registry| {
            registry.active.is_some()
                && self.stored.get(&registry.id) != registry.active.as_ref()
                && !self.running.contains(&registry.id)
        };
        let mut due: Vec<&Registry> = catalog.registries.values().filter(is_due).collect();
        if due.is_empty() || self.running.len() >= MAX_CONCURRENT_COPIES {
            return Ok(());
        }
        due.sort_by_key(|registry| registry.active_version().map(|(_, metadata)| metadata.numbers));
        let backups = verify::complete_backups(&log.store).await?;
        for (registry, version) in due.into_iter().filter_map(|registry| Some((registry, registry.active?))) {
            let kind = BackupFileKind::Version { registry: registry.id, version };
            if backups.iter().any(|backup| backup.cluster_id == log.cluster_id && backup.file(kind).is_ok()) {
                self.stored.insert(registry.id, version);
            } else if self.running.len() < MAX_CONCURRENT_COPIES {
                self.running.insert(registry.id);
                let (cluster, log, registry) = (cluster.clone(), log.clone(), registry.clone());
                self.tasks.spawn(async move { (registry.id, log.copy_list(&cluster, &registry).await) });
            }
        }
        self.collect_finished(Instant::now() + COPY_WAIT_TIMEOUT).await;
        Ok(())
    }

    /// The registries whose active version is not known to be in the location.
    pub fn pending(&self, catalog: &Catalog) -> Vec<RegistryId> {
        let is_pending = |registry: &&Registry| {
            registry.active.is_some() && self.stored.get(&registry.id) != registry.active.as_ref()
        };
        catalog.registries.values().filter(is_pending).map(|registry| registry.id).collect()
    }

    async fn collect_finished(&mut self, deadline: Instant) {
        while let Ok(Some(Ok((registry, result)))) = timeout_at(deadline, self.tasks.join_next()).await {
            self.running.remove(&registry);
            match result {
                Ok(version) => _ = self.stored.insert(registry, version),
                Err(error) => {
                    tracing::warn!(why = %error, %registry, "failed to copy a list to the backup location; retrying")
                }
            }
        }
    }
}

pub(super) fn file_name(registry: RegistryId, version: VersionId) -> String {
    format!("{registry}-{:020}.blocks", version.0)
}

impl ChangeLog {
    /// Opens the stored copy of a list version, if there is one.
    pub async fn open_list(&self, registry: RegistryId, version: VersionId) -> Result<Option<FileSource>, Error> {
        let (directory, name) = (self.lists_dir(), file_name(registry, version));
        match self.store.size(&format!("{directory}/{name}")).await? {
            Some(_) => self.store.read_without_manifest(&directory, &name).await.map(Some),
            None => Ok(None),
        }
    }

    async fn copy_list(&self, cluster: &SharedCluster, registry: &Registry) -> Result<VersionId, Error> {
        let (version, metadata) = registry.active_version().ok_or(Error::Unexpected)?;
        let (directory, name, progress) = (self.lists_dir(), file_name(registry.id, version), Progress::silent());
        self.store.prepare_dir(&directory).await?;
        let mut copies = self.store.files(&directory).await?;
        if copies.contains(&name) {
            return Ok(version);
        }
        let mut sink = self.store.create(&directory, &name).await?;
        if let Err(error) = create::copy_version(cluster, (registry, version, metadata), &mut sink, &progress).await {
            return sink.abort_on_error(Err(error)).await;
        }
        sink.finish(&progress).await?;
        self.store.sync_dir(&directory).await?;
        copies.retain(|copy| copy.starts_with(&format!("{}-", registry.id)));
        for old in copies.iter().rev().skip(MAX_COPIES_PER_REGISTRY - 1) {
            self.store.delete(&directory, old).await?;
        }
        Ok(version)
    }

    pub(super) fn lists_dir(&self) -> String {
        format!("{}/lists", self.directory)
    }
}
