//! Determines whether a restore of a running cluster from its backup location would be whole.

use dnc_core::catalog::Catalog;
use dnc_core::registry::Registry;

use crate::change_log::{ChangeLog, Replay, content_revision};
use crate::manifest::BackupFileKind;
use crate::plan::{matches_checksum, open_list};
use crate::store::BackupStore;
use crate::{Damage, Error, Manifest, Progress, verify};

/// The parts that an inspection reads. It always checks that every file exists, and that its key is loaded.
#[derive(Clone, Copy)]
pub struct Depth {
    /// The contents of the full backup and of the copied lists.
    pub contents: bool,
    /// The change log's segments.
    pub log: bool,
}

/// One cluster's data in a location.
pub struct Inspection<'a> {
    pub store: &'a BackupStore,
    /// The cluster's complete backups, with the most recent data first.
    pub backups: &'a [Manifest],
    /// The cluster's current catalog.
    pub catalog: &'a Catalog,
}

impl Inspection<'_> {
    /// Returns the first damage found. Fails only if the location cannot be read.
    pub async fn find_damage(&self, depth: Depth) -> Result<Option<Damage>, Error> {
        match self.inspect(depth).await {
            Err(Error::Corrupt { file, reason }) => Ok(Some(Damage::File { file, reason })),
            Err(Error::MissingKey(key) | Error::MissingLogKey { key, .. }) => Ok(Some(Damage::MissingKey(key))),
            result => result,
        }
    }

    async fn inspect(&self, depth: Depth) -> Result<Option<Damage>, Error> {
        let Some(backup) = self.backups.first().filter(|backup| backup.feed_positions.is_some()) else {
            return Ok(Some(Damage::NoBackup));
        };
        let (log, progress) = (ChangeLog::new(self.store, &backup.cluster_id), Progress::silent());
        self.store.check_key(backup)?;
        verify::check_sizes(self.store, backup).await?;
        if depth.contents {
            verify::run(self.store, backup, &progress).await?;
        }
        if depth.log
            && let Some(corruption) = Replay::find_corruption(log.clone(), backup, &progress).await?
        {
            return Ok(Some(Damage::Log(corruption)));
        }
        // Only a head at this catalog's revision tells which of its lists should have been copied by now.
        let head = log.head().await?.filter(|head| head.checkpoint.catalog_revision >= content_revision(self.catalog));
        let Some(copying) = head.and_then(|head| head.copying) else { return Ok(None) };
        for registry in self.catalog.registries.values().filter(|registry| !copying.contains(&registry.id)) {
            if !self.has_list(&log, registry, depth).await? {
                return Ok(Some(Damage::List(registry.name.clone())));
            }
        }
        Ok(None)
    }

    /// Whether a restore would find the registry's active list.
    async fn has_list(&self, log: &ChangeLog, registry: &Registry, depth: Depth) -> Result<bool, Error> {
        let Some((version, metadata)) = registry.active_version() else { return Ok(true) };
        if self.backups[0].file(BackupFileKind::Version { registry: registry.id, version }).is_ok() {
            return Ok(true);
        }
        let is_intact = match open_list(self.store, self.backups, log, (registry.id, version)).await {
            Ok(Some(source)) if depth.contents => matches_checksum(source, metadata).await,
            other => other.map(|source| source.is_some()),
        };
        if matches!(is_intact, Err(Error::Corrupt { .. })) { Ok(false) } else { is_intact }
    }
}

#[cfg(test)]
mod tests;
