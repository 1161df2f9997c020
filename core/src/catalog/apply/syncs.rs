//! Leases, finishes and schedules syncs, which fetch a registry's list from its source. A time-limited lease ensures
//! that only one router syncs a registry at a time. Also records list expiry notices, which need feature level 5.

use crate::base::ids::RegistryId;
use crate::base::release::{EVENTS_LEVEL, LEVEL_5};
use crate::catalog::{Catalog, CatalogRejection, Decision};
use crate::optouts::suppression::MAX_TEXT_BYTES;
use crate::registry::{ExpiryNotice, Registry, SyncLease, SyncRecord};

impl Catalog {
    pub(super) fn record_expiry_notice(
        &mut self,
        id: RegistryId,
        notice: ExpiryNotice,
    ) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_5)?;
        let revision = self.revision + 1;
        let registry = self.registries.get_mut(&id).ok_or(CatalogRejection::UnknownRegistry)?;
        if registry.active == Some(notice.version) && !notice.is_duplicate_of(registry.sync.expiry.as_ref()) {
            registry.sync.expiry = Some(ExpiryNotice { revision, ..notice });
            self.bump_revision();
        }
        self.success()
    }

    /// Acquires or renews a lease. Fails if another sync has an unexpired lease.
    pub(super) fn lease_sync(&mut self, registry: RegistryId, lease: SyncLease) -> Result<Decision, CatalogRejection> {
        let registry = self.syncable_registry(registry)?;
        if lease.expires_ms <= lease.started_ms || lease.router.len() > MAX_TEXT_BYTES {
            return Err(CatalogRejection::InvalidLease);
        }
        match &registry.sync.lease {
            Some(existing) if *existing == lease => return self.success(),
            Some(existing) if existing.sync != lease.sync && lease.started_ms < existing.expires_ms => {
                return Err(CatalogRejection::Syncing(existing.router.clone()));
            }
            _ if registry.sync.history.iter().any(|record| record.sync == lease.sync) => {
                return Err(CatalogRejection::SyncEnded);
            }
            _ => {}
        }
        registry.sync.lease = Some(lease);
        self.bump_revision();
        self.success()
    }

    /// Records the outcome of a sync or a manual import, and releases its lease. If the cluster supports event feeds,
    /// the outcome's catalog revision is stored too.
    pub(super) fn end_sync(
        &mut self,
        registry: RegistryId,
        record: SyncRecord,
        next_ms: Option<u64>,
    ) -> Result<Decision, CatalogRejection> {
        let revision = (self.level >= EVENTS_LEVEL).then_some(self.revision + 1);
        let registry = self.registries.get_mut(&registry).ok_or(CatalogRejection::UnknownRegistry)?;
        if registry.sync.history.iter().any(|existing| existing.sync == record.sync) {
            return self.success();
        }
        if registry.sync.lease.as_ref().is_some_and(|lease| lease.sync == record.sync) {
            registry.sync.lease = None;
        }
        if next_ms.is_some() {
            registry.sync.next_ms = next_ms;
        }
        registry.sync.record(record);
        registry.sync.revisions.extend(revision);
        if registry.sync.revisions.len() > registry.sync.history.len() {
            registry.sync.revisions.pop_front();
        }
        self.bump_revision();
        self.success()
    }

    /// Sets the time of the registry's next sync.
    pub(super) fn schedule_sync(&mut self, registry: RegistryId, next_ms: u64) -> Result<Decision, CatalogRejection> {
        let registry = self.syncable_registry(registry)?;
        if registry.sync.next_ms != Some(next_ms) {
            registry.sync.next_ms = Some(next_ms);
            self.bump_revision();
        }
        self.success()
    }

    fn syncable_registry(&mut self, registry: RegistryId) -> Result<&mut Registry, CatalogRejection> {
        let registry = self.registries.get_mut(&registry).ok_or(CatalogRejection::UnknownRegistry)?;
        if registry.retired { Err(CatalogRejection::Retired) } else { Ok(registry) }
    }
}
