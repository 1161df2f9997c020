//! Creates, updates and retires registries. Line type registries need feature level 5. An `edition` is a resource
//! version that detects lost updates.

use std::collections::BTreeMap;

use crate::base::ids::RegistryId;
use crate::catalog::{Catalog, CatalogRejection, Decision, MAX_REGISTRIES, NewRegistry};
use crate::registry::{CoverageUnion, Registry, Settings, SyncState, check_name};

impl Catalog {
    pub(super) fn create_registry(&mut self, new: NewRegistry) -> Result<Decision, CatalogRejection> {
        check_name(&new.name)?;
        if new.kind.is_line_type() {
            self.check_level(crate::base::release::LEVEL_5)?;
        }
        if let Some(existing) = self.registry_named(&new.name) {
            let same = existing.kind == new.kind && existing.owner == new.owner && existing.settings == new.settings;
            return if same && !existing.retired {
                Ok(Decision::Registry { id: existing.id, revision: self.revision })
            } else {
                Err(CatalogRejection::NameTaken)
            };
        }
        if new.owner.is_some_and(|owner| !self.tenants.contains_key(&owner)) {
            return Err(CatalogRejection::UnknownTenant);
        }
        if self.registries.len() >= MAX_REGISTRIES {
            return Err(CatalogRejection::Full("registries".into()));
        }
        self.last_ids.registry += 1;
        let id = RegistryId(self.last_ids.registry);
        let registry = Registry {
            id,
            name: new.name,
            kind: new.kind,
            owner: new.owner,
            settings: new.settings,
            edition: 1,
            retired: false,
            created_ms: new.now_ms,
            active: None,
            previous: None,
            preloading: None,
            versions: BTreeMap::new(),
            sync: SyncState::default(),
            discarded_coverage: CoverageUnion::default(),
        };
        self.registries.insert(id, registry);
        let revision = self.bump_view_revision();
        Ok(Decision::Registry { id, revision })
    }

    pub(super) fn update_registry(
        &mut self,
        registry: RegistryId,
        edition: u64,
        settings: Settings,
    ) -> Result<Decision, CatalogRejection> {
        let registry = self.registries.get_mut(&registry).ok_or(CatalogRejection::UnknownRegistry)?;
        if registry.retired {
            return Err(CatalogRejection::Retired);
        }
        if registry.settings == settings {
            return self.success();
        }
        if registry.edition != edition {
            return Err(CatalogRejection::ConcurrentChange);
        }
        if registry.settings.schedule != settings.schedule {
            // The scheduler computes the next sync time from the new schedule.
            registry.sync.next_ms = None;
        }
        registry.settings = settings;
        registry.edition += 1;
        self.bump_view_revision();
        self.success()
    }

    pub(super) fn retire_registry(&mut self, registry: RegistryId) -> Result<Decision, CatalogRejection> {
        let requiring_tenant =
            self.tenants.values().find(|tenant| tenant.terms.requires.registries.contains_key(&registry));
        if let Some(tenant) = requiring_tenant {
            return Err(CatalogRejection::RequiredByTenant(tenant.name.clone()));
        }
        let registry = self.registries.get_mut(&registry).ok_or(CatalogRejection::UnknownRegistry)?;
        if !registry.retired {
            registry.retired = true;
            registry.sync.next_ms = None;
            registry.sync.lease = None;
            self.bump_view_revision();
        }
        self.success()
    }
}
