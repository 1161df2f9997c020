//! Copies of the list versions that were activated since the last full backup.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::catalog::Catalog;
use dnc_core::ids::{RegistryId, VersionId};
use dnc_core::registry::Registry;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::ChangeLog;
use crate::manifest::Holds;
use crate::store::Source;
use crate::{Error, Progress, create, verify};

/// The copies that are kept for each registry.
const KEEP: usize = 3;
/// Concurrent copies.
const AT_ONCE: usize = 4;
/// How long the log waits for new copies. A small list is then stored before the catalog that names it.
const WAIT: Duration = Duration::from_secs(2);

/// Copies versions in the background, so that a large one delays no opt-out.
#[derive(Default)]
pub struct Copier {
    tasks: JoinSet<(RegistryId, Result<VersionId, Error>)>,
    running: BTreeSet<RegistryId>,
    stored: BTreeMap<RegistryId, VersionId>,
}

impl Copier {
    /// Starts copies of the active versions that the location lacks.
    pub async fn update(&mut self, cluster: &SharedCluster, log: &ChangeLog, catalog: &Catalog) -> Result<(), Error> {
        self.collect(Instant::now()).await;
        let is_due = |registry: &&Registry| {
            registry.active.is_some()
                && self.stored.get(&registry.id) != registry.active.as_ref()
                && !self.running.contains(&registry.id)
        };
        let mut due: Vec<&Registry> = catalog.registries.values().filter(is_due).collect();
        if due.is_empty() || self.running.len() >= AT_ONCE {
            return Ok(());
        }
        due.sort_by_key(|registry| registry.active_version().map(|(_, content)| content.numbers));
        let backups = verify::complete(&log.store).await?;
        for (registry, version) in due.into_iter().filter_map(|registry| Some((registry, registry.active?))) {
            let holds = Holds::Version { registry: registry.id, version };
            if backups.iter().any(|backup| backup.cluster_id == log.cluster_id && backup.file(holds).is_ok()) {
                self.stored.insert(registry.id, version);
            } else if self.running.len() < AT_ONCE {
                self.running.insert(registry.id);
                let (cluster, log, registry) = (cluster.clone(), log.clone(), registry.clone());
                self.tasks.spawn(async move { (registry.id, log.copy_list(&cluster, &registry).await) });
            }
        }
        self.collect(Instant::now() + WAIT).await;
        Ok(())
    }

    async fn collect(&mut self, deadline: Instant) {
        while let Ok(Some(Ok((registry, copied)))) = timeout_at(deadline, self.tasks.join_next()).await {
            self.running.remove(&registry);
            match copied {
                Ok(version) => _ = self.stored.insert(registry, version),
                Err(why) => tracing::warn!(%why, %registry, "failed to copy a list to the backup location; retrying"),
            }
        }
    }
}

fn name(registry: RegistryId, version: VersionId) -> String {
    format!("{registry}-{:020}.blocks", version.0)
}

impl ChangeLog {
    /// The copy of a version, if there is one.
    pub async fn list(&self, registry: RegistryId, version: VersionId) -> Result<Option<Source>, Error> {
        let (directory, name) = (self.lists(), name(registry, version));
        match self.store.size(&format!("{directory}/{name}")).await? {
            Some(_) => self.store.read_unlisted(&directory, &name).await.map(Some),
            None => Ok(None),
        }
    }

    async fn copy_list(&self, cluster: &SharedCluster, registry: &Registry) -> Result<VersionId, Error> {
        let (version, content) = registry.active_version().ok_or(Error::Unexpected)?;
        let (directory, name, progress) = (self.lists(), name(registry.id, version), Progress::unheard());
        self.store.begin(&directory).await?;
        let mut copies = self.store.files(&directory).await?;
        if copies.contains(&name) {
            return Ok(version);
        }
        let mut sink = self.store.create(&directory, &name).await?;
        if let Err(why) = create::copy_version(cluster, (registry, version, content), &mut sink, &progress).await {
            return sink.or_nothing(Err(why)).await;
        }
        sink.finish(&progress).await?;
        self.store.settle(&directory).await?;
        copies.retain(|copy| copy.starts_with(&format!("{}-", registry.id)));
        for old in copies.iter().rev().skip(KEEP - 1) {
            self.store.delete(&directory, old).await?;
        }
        Ok(version)
    }

    fn lists(&self) -> String {
        format!("{}/lists", self.directory)
    }
}
