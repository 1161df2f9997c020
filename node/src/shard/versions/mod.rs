//! The in-memory versions of imported lists in one shard. A version is *staged* while it is imported, *sealed* once it
//! is complete, and *resident* while it is loaded for checks.
//!
//! The data on disk is authoritative. A sealed version that no check needs is evicted from memory and reloaded on
//! demand.

mod read;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use dnc_consensus::Keyspace;
use dnc_core::base::ids::{RegistryId, VersionId};
use dnc_core::catalog::view::View;
use dnc_core::codec::{self, StoredType};
use dnc_core::number::block::{Block, BlockId};
use dnc_core::shard::command::SealSummary;
use dnc_planted::Bug;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};

pub use self::read::is_reloadable;
use self::read::{LoadedVersion, read_sealed, read_versions};
use super::resident::ResidentVersion;
use super::stage::Blocks;
use super::{ShardError, keys, records, scan};

pub type VersionKey = (RegistryId, VersionId);

/// The stored metadata of a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionMeta {
    /// The versions that this one derives from, newest first.
    pub ancestry: Vec<VersionId>,
    pub state: VersionPhase,
}

impl StoredType for VersionMeta {
    // Values that release 0.1 stored in its encoding (codec 3) decode directly as this type.
    type Codec3 = VersionMeta;
}

/// The lifecycle state of a version in this shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VersionPhase {
    /// Accepts more blocks.
    Staging,
    /// Complete.
    Sealed(SealSummary),
    /// Discarded. Its blocks may be deleted.
    Dropped,
}

/// Which sealed versions must be resident.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum WantedVersions {
    /// All versions. This is the default until a set is specified.
    #[default]
    All,
    /// The `required` versions, and any that the catalog does not know to be sealed.
    Selected {
        /// Versions that a check may need.
        required: BTreeSet<(RegistryId, VersionId)>,
        /// Versions that were sealed but need not be resident now.
        idle: BTreeSet<(RegistryId, VersionId)>,
    },
}

/// Staged and resident versions.
#[derive(Default)]
pub struct Versions {
    inner: RwLock<Inner>,
}

#[derive(Default)]
struct Inner {
    staging: HashMap<VersionKey, Arc<Blocks>>,
    resident: HashMap<VersionKey, Arc<ResidentVersion>>,
    /// The non-resident version that `content` loaded last, as the parent of an import or for a backup.
    base: Option<(VersionKey, Arc<ResidentVersion>)>,
    wanted: WantedVersions,
    /// Whether a wanted version may not be loaded. If so, the next `set_wanted` retries even if the set is unchanged.
    incomplete: bool,
    /// The resolved versions of recently used views (sets of active versions), by view revision.
    view_cache: Vec<(u64, ViewVersions)>,
}

/// The resident versions that a view needs.
pub type ViewVersions = Arc<Vec<(RegistryId, Arc<ResidentVersion>)>>;

const MAX_CACHED_VIEWS: usize = 4;

// === impl WantedVersions ===

impl WantedVersions {
    fn includes(&self, key: &VersionKey) -> bool {
        match self {
            WantedVersions::All => true,
            WantedVersions::Selected { required, idle } => required.contains(key) || !idle.contains(key),
        }
    }
}

// === impl Versions ===

impl Versions {
    /// Replaces the in-memory state with the staged and wanted versions in `state`.
    pub fn load(&self, state: &Keyspace) -> Result<(), ShardError> {
        let wanted = self.inner.read().wanted.clone();
        let mut staging = HashMap::new();
        let mut resident = HashMap::new();
        for (registry, metas) in all_metas(state)? {
            let to_load = metas.into_iter().filter(|(version, meta)| match meta.state {
                VersionPhase::Staging => true,
                VersionPhase::Sealed(_) => wanted.includes(&(registry, *version)),
                VersionPhase::Dropped => false,
            });
            for (version, content) in read_versions(state, registry, to_load.collect())? {
                match content {
                    LoadedVersion::Staged(blocks) => drop(staging.insert((registry, version), Arc::new(blocks))),
                    LoadedVersion::Sealed(loaded) => drop(resident.insert((registry, version), Arc::new(loaded))),
                }
            }
        }
        let mut inner = self.inner.write();
        inner.staging = staging;
        inner.resident = resident;
        inner.base = None;
        inner.view_cache.clear();
        // The wanted set may have changed during the load.
        inner.incomplete |= inner.wanted != wanted;
        Ok(())
    }

    /// Returns a version if it is resident.
    pub fn resident(&self, key: VersionKey) -> Option<Arc<ResidentVersion>> {
        self.inner.read().resident.get(&key).cloned()
    }

    /// Returns a sealed version's content, from memory or else from disk.
    pub fn content(&self, state: &Keyspace, key: VersionKey) -> Result<Arc<ResidentVersion>, ShardError> {
        {
            let inner = self.inner.read();
            let base = inner.base.as_ref().filter(|(base_key, _)| *base_key == key).map(|(_, base)| base);
            if let Some(cached) = inner.resident.get(&key).or(base) {
                return Ok(cached.clone());
            }
        }
        match read_meta(state, key)? {
            Some(VersionMeta { ancestry, state: VersionPhase::Sealed(summary) }) => {
                let loaded = Arc::new(read_sealed(state, key, &ancestry, summary)?);
                self.inner.write().base = Some((key, loaded.clone()));
                Ok(loaded)
            }
            _ => Err(ShardError::NotSealed(key.0, key.1)),
        }
    }

    /// Updates a staged version: stores the `changed` blocks, and removes those that now equal the parent's.
    pub fn update_staged(&self, key: VersionKey, changed: Vec<(BlockId, Block)>, unchanged: &[BlockId]) {
        let mut inner = self.inner.write();
        let blocks = Arc::make_mut(inner.staging.entry(key).or_default());
        blocks.extend(changed);
        for id in unchanged {
            blocks.remove(id);
        }
    }

    /// The blocks in which a staged version differs from its parent. Drop the `Arc` before the next update, which would
    /// otherwise copy the map.
    pub fn staged_blocks(&self, key: VersionKey) -> Arc<Blocks> {
        self.inner.read().staging.get(&key).cloned().unwrap_or_default()
    }

    /// Makes a newly sealed version available to checks.
    pub fn insert_sealed(&self, key: VersionKey, resident: Arc<ResidentVersion>) {
        let mut inner = self.inner.write();
        inner.staging.remove(&key);
        inner.resident.insert(key, resident);
        inner.base = None;
        inner.view_cache.clear();
    }

    /// Removes a dropped version from memory.
    pub fn remove(&self, key: VersionKey) {
        let mut inner = self.inner.write();
        inner.staging.remove(&key);
        inner.resident.remove(&key);
        inner.base = None;
        inner.view_cache.clear();
    }

    /// Returns the versions that `view` needs, or `None` if any of them is not resident. `dnc_planted` injects a bug in
    /// chaos test builds only.
    pub fn for_view(&self, view: &View) -> Option<ViewVersions> {
        {
            let inner = self.inner.read();
            if let Some((_, versions)) = inner.view_cache.iter().find(|(revision, _)| *revision == view.revision) {
                return Some(versions.clone());
            }
        }
        let mut inner = self.inner.write();
        let is_included = |key: &VersionKey| {
            inner.resident.contains_key(key) || !dnc_planted::is_bug_enabled(Bug::ServeMissingVersion)
        };
        let versions: Option<Vec<_>> =
            view.versions().filter(is_included).map(|key| Some((key.0, inner.resident.get(&key)?.clone()))).collect();
        let versions = Arc::new(versions?);
        if inner.view_cache.len() >= MAX_CACHED_VIEWS {
            inner.view_cache.remove(0);
        }
        inner.view_cache.push((view.revision, versions.clone()));
        Some(versions)
    }

    /// Sets the wanted versions, evicts the others and loads the missing ones.
    pub fn set_wanted(&self, state: Option<&Keyspace>, wanted: WantedVersions) -> Result<(), ShardError> {
        {
            let mut inner = self.inner.write();
            if inner.wanted == wanted && !inner.incomplete {
                return Ok(());
            }
            inner.resident.retain(|key, _| wanted.includes(key));
            inner.view_cache.clear();
            inner.wanted = wanted.clone();
            inner.incomplete = state.is_some();
        }
        let Some(state) = state else {
            return Ok(());
        };
        let mut first_error = None;
        for (registry, metas) in all_metas(state)? {
            let missing = metas.into_iter().filter(|(version, meta)| {
                let key = (registry, *version);
                matches!(meta.state, VersionPhase::Sealed(_)) && wanted.includes(&key) && self.resident(key).is_none()
            });
            match read_versions(state, registry, missing.collect()) {
                Ok(loaded) => {
                    for (version, content) in loaded {
                        if let LoadedVersion::Sealed(loaded) = content {
                            self.inner.write().resident.entry((registry, version)).or_insert_with(|| Arc::new(loaded));
                        }
                    }
                }
                // The log is applied concurrently. A version that was dropped during the read is not corrupt, and the
                // next attempt skips it.
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        match first_error {
            None => {
                self.inner.write().incomplete = false;
                Ok(())
            }
            Some(error) => Err(error),
        }
    }

    /// The blocks, bytes and numbers of all resident versions. Shared blocks count once per version.
    pub fn size(&self) -> (u64, u64, u64) {
        let inner = self.inner.read();
        inner.resident.values().fold((0, 0, 0), |(blocks, bytes, numbers), resident| {
            (blocks + resident.len() as u64, bytes + resident.bytes(), numbers + resident.summary().numbers)
        })
    }
}

pub fn read_meta(state: &Keyspace, key: VersionKey) -> Result<Option<VersionMeta>, ShardError> {
    records::read(state, &keys::version(key.0, key.1))
}

/// Reads the metadata of a registry's versions, in ascending order.
pub fn registry_metas(state: &Keyspace, registry: RegistryId) -> Result<Vec<(VersionId, VersionMeta)>, ShardError> {
    let mut metas = Vec::new();
    scan(state, &keys::versions(registry), |key, value| {
        metas.push((keys::parse_version(key)?.1, codec::decode_stored(value)?));
        Ok(())
    })?;
    Ok(metas)
}

fn all_metas(state: &Keyspace) -> Result<BTreeMap<RegistryId, Vec<(VersionId, VersionMeta)>>, ShardError> {
    let mut metas: BTreeMap<RegistryId, Vec<(VersionId, VersionMeta)>> = BTreeMap::new();
    scan(state, &[keys::VERSION], |key, value| {
        let (registry, version) = keys::parse_version(key)?;
        metas.entry(registry).or_default().push((version, codec::decode_stored(value)?));
        Ok(())
    })?;
    Ok(metas)
}
