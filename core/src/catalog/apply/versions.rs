//! The lifecycle of a list version: started, sealed (complete on all shards), activated, discarded, and finally removed
//! from the catalog. A version shares unchanged blocks of numbers with the earlier versions in its *ancestry*.

use std::collections::BTreeSet;

use crate::base::ids::{RegistryId, VersionId};
use crate::base::release::LEVEL_6;
use crate::catalog::{Catalog, CatalogRejection, Decision};
use crate::registry::{ContentSummary, Registry, Version, VersionState, prune_waivers};

/// The maximum number of unsealed versions per registry.
const MAX_STAGING_VERSIONS: usize = 8;
/// The most versions of a registry that legal holds keep beyond its retention.
const MAX_HELD_VERSIONS: usize = 31;

impl Catalog {
    pub(super) fn begin_version(
        &mut self,
        id: RegistryId,
        import_id: u128,
        now_ms: u64,
        is_root: bool,
    ) -> Result<Decision, CatalogRejection> {
        if is_root {
            self.check_level(LEVEL_6)?;
        }
        let revision = self.revision;
        let registry = self.versioned_registry(id)?;
        if registry.retired {
            return Err(CatalogRejection::Retired);
        }
        if let Some(existing) = registry.versions.values().find(|v| v.import_id == import_id) {
            return Ok(Decision::Version { id: existing.id, parent: existing.parent(), revision });
        }
        let staging = registry.versions.values().filter(|v| v.state == VersionState::Staging).count();
        if staging >= MAX_STAGING_VERSIONS {
            return Err(CatalogRejection::Full("unfinished versions of this registry".into()));
        }
        let parent = registry.active.filter(|_| !is_root);
        let ancestry = parent.and_then(|active| registry.versions.get(&active)).map_or_else(Vec::new, Version::lineage);
        self.last_ids.version += 1;
        let version = VersionId(self.last_ids.version);
        let new_version = Version {
            id: version,
            ancestry,
            state: VersionState::Staging,
            import_id,
            started_ms: now_ms,
            activated_ms: 0,
        };
        let is_held = self.is_under_legal_hold(id);
        let registry = self.versioned_registry(id)?;
        registry.versions.insert(version, new_version);
        // Keep imports that were held for review and never activated from accumulating.
        discard_old(registry, is_held);
        let revision = self.bump_revision();
        Ok(Decision::Version { id: version, parent, revision })
    }

    pub(super) fn seal_version(
        &mut self,
        registry: RegistryId,
        version: VersionId,
        content: ContentSummary,
    ) -> Result<Decision, CatalogRejection> {
        let registry = self.versioned_registry(registry)?;
        let existing = registry.versions.get_mut(&version).ok_or(CatalogRejection::UnknownVersion)?;
        match &existing.state {
            VersionState::Discarded => return Err(CatalogRejection::IsDiscarded),
            VersionState::Sealed(sealed) if *sealed == content => return self.success(),
            VersionState::Sealed(_) => return Err(CatalogRejection::IsSealed),
            VersionState::Staging => {}
        }
        existing.state = VersionState::Sealed(content);
        // The version may be activated soon, so nodes must keep it in memory until they learn the outcome.
        registry.preloading = Some(version);
        self.bump_revision();
        self.success()
    }

    pub(super) fn activate(
        &mut self,
        registry: RegistryId,
        version: VersionId,
        expected_active: Option<VersionId>,
        now_ms: u64,
    ) -> Result<Decision, CatalogRejection> {
        let is_held = self.is_under_legal_hold(registry);
        let registry = self.versioned_registry(registry)?;
        if registry.active == Some(version) {
            return self.success();
        }
        let existing = registry.versions.get_mut(&version).ok_or(CatalogRejection::UnknownVersion)?;
        match existing.state {
            VersionState::Discarded => return Err(CatalogRejection::IsDiscarded),
            VersionState::Staging => return Err(CatalogRejection::NotSealed),
            // Compare-and-set: the version that the proposer wants to replace must still be active.
            VersionState::Sealed(_) if registry.active != expected_active => return Err(CatalogRejection::Superseded),
            VersionState::Sealed(_) => {}
        }
        existing.activated_ms = now_ms;
        remove_covered_waivers(registry, version);
        registry.previous = registry.active;
        registry.active = Some(version);
        registry.preloading = None;
        discard_old(registry, is_held);
        self.bump_view_revision();
        self.success()
    }

    pub(super) fn preload(
        &mut self,
        registry: RegistryId,
        version: Option<VersionId>,
    ) -> Result<Decision, CatalogRejection> {
        let registry = self.versioned_registry(registry)?;
        if let Some(version) = version {
            match registry.versions.get(&version).ok_or(CatalogRejection::UnknownVersion)?.state {
                VersionState::Discarded => return Err(CatalogRejection::IsDiscarded),
                VersionState::Staging => return Err(CatalogRejection::NotSealed),
                VersionState::Sealed(_) => {}
            }
        }
        if registry.preloading != version {
            registry.preloading = version;
            self.bump_revision();
        }
        self.success()
    }

    pub(super) fn discard(&mut self, registry: RegistryId, version: VersionId) -> Result<Decision, CatalogRejection> {
        let registry = self.versioned_registry(registry)?;
        if registry.active == Some(version) || registry.previous == Some(version) {
            return Err(CatalogRejection::IsActive);
        }
        let is_parent = registry
            .versions
            .values()
            .any(|other| other.state == VersionState::Staging && other.parent() == Some(version));
        if is_parent {
            return Err(CatalogRejection::IsParent);
        }
        let existing = registry.versions.get(&version).ok_or(CatalogRejection::UnknownVersion)?;
        if existing.state != VersionState::Discarded {
            registry.discard_version(version);
            if registry.preloading == Some(version) {
                registry.preloading = None;
            }
            self.bump_revision();
        }
        self.success()
    }

    /// Removes discarded `versions` after the shards have pruned them. A removed version stays in the ancestry of other
    /// versions only if it is in `still_stored`, meaning that a shard still has one of its blocks.
    pub(super) fn remove_discarded(
        &mut self,
        registry: RegistryId,
        versions: &BTreeSet<VersionId>,
        still_stored: &BTreeSet<VersionId>,
    ) -> Result<Decision, CatalogRejection> {
        let registry = self.versioned_registry(registry)?;
        let removed: BTreeSet<VersionId> = versions
            .iter()
            .copied()
            .filter(|id| registry.versions.get(id).is_some_and(|v| v.state == VersionState::Discarded))
            .collect();
        if removed.is_empty() {
            return self.success();
        }
        registry.versions.retain(|id, _| !removed.contains(id));
        let remaining: BTreeSet<VersionId> = registry.versions.keys().copied().collect();
        for version in registry.versions.values_mut() {
            version.ancestry.retain(|id| remaining.contains(id) || still_stored.contains(id) || !versions.contains(id));
        }
        self.bump_revision();
        self.success()
    }

    /// Whether a tenant that can use a registry has a legal hold. That keeps list versions from feature level 6.
    pub fn is_under_legal_hold(&self, registry: RegistryId) -> bool {
        let owner = self.registries.get(&registry).and_then(|registry| registry.owner);
        self.level >= crate::base::release::LEVEL_6
            && self
                .tenants
                .values()
                .any(|tenant| tenant.audit.hold.is_some() && owner.is_none_or(|owner| owner == tenant.id))
    }

    fn versioned_registry(&mut self, registry: RegistryId) -> Result<&mut Registry, CatalogRejection> {
        let registry = self.registries.get_mut(&registry).ok_or(CatalogRejection::UnknownRegistry)?;
        if registry.kind.is_internal() {
            Err(CatalogRejection::UnversionedRegistry(registry.kind))
        } else {
            Ok(registry)
        }
    }
}

/// Discards the sealed versions that exceed the registry's retention. A legal hold keeps the oldest that were active,
/// because a claim is about calls from before the hold.
fn discard_old(registry: &mut Registry, is_held: bool) {
    let (held, others): (Vec<_>, Vec<_>) =
        registry.obsolete_versions().into_iter().partition(|id| is_held && registry.versions[id].activated_ms > 0);
    for id in held.into_iter().skip(MAX_HELD_VERSIONS).chain(others) {
        registry.discard_version(id);
    }
}

/// Removes the coverage waivers of areas that the newly active version covers again.
fn remove_covered_waivers(registry: &mut Registry, version: VersionId) {
    let coverage_of = |id: VersionId| Some(&registry.versions.get(&id)?.content()?.coverage);
    let (before, after) = (registry.active.and_then(coverage_of), coverage_of(version));
    if after.is_some_and(|after| prune_waivers(&mut registry.settings.waivers, before, after)) {
        // Bump the resource version, so that an update based on stale settings cannot restore the waivers.
        registry.edition += 1;
    }
}
