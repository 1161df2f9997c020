//! Syncs: claimed by one router at a time, ended, scheduled.

use crate::catalog::{Catalog, Decision, Refusal};
use crate::feed;
use crate::ids::RegistryId;
use crate::registry::{Claim, ExpiryNotice, Registry, SyncRecord};
use crate::release::TENANT_ISOLATION;
use crate::suppression::MAX_TEXT;

impl Catalog {
    pub(super) fn note_expiry(&mut self, id: RegistryId, notice: ExpiryNotice) -> Result<Decision, Refusal> {
        self.check_level(TENANT_ISOLATION)?;
        let revision = self.revision + 1;
        let registry = self.registries.get_mut(&id).ok_or(Refusal::UnknownRegistry)?;
        if registry.active == Some(notice.version) && !notice.repeats(registry.sync.expiry.as_ref()) {
            registry.sync.expiry = Some(ExpiryNotice { revision, ..notice });
            self.bump();
        }
        self.done()
    }

    /// Claims, or renews. A claim that stands is another router's until its time is over.
    pub(super) fn claim_sync(&mut self, registry: RegistryId, claim: Claim) -> Result<Decision, Refusal> {
        let registry = self.syncable(registry)?;
        if claim.until_ms <= claim.since_ms || claim.router.len() > MAX_TEXT {
            return Err(Refusal::BadClaim);
        }
        match &registry.sync.claim {
            Some(known) if *known == claim => return self.done(),
            Some(known) if known.sync != claim.sync && claim.since_ms < known.until_ms => {
                return Err(Refusal::Syncing(known.router.clone()));
            }
            _ if registry.sync.history.iter().any(|record| record.sync == claim.sync) => {
                return Err(Refusal::SyncEnded);
            }
            _ => {}
        }
        registry.sync.claim = Some(claim);
        self.bump();
        self.done()
    }

    /// Records what came of a sync, or of a load that was none, and lets go of its claim.
    pub(super) fn end_sync(
        &mut self,
        registry: RegistryId,
        record: SyncRecord,
        next_ms: Option<u64>,
    ) -> Result<Decision, Refusal> {
        let revision = (self.level >= feed::LEVEL).then_some(self.revision + 1);
        let registry = self.registries.get_mut(&registry).ok_or(Refusal::UnknownRegistry)?;
        if registry.sync.history.iter().any(|known| known.sync == record.sync) {
            return self.done();
        }
        if registry.sync.claim.as_ref().is_some_and(|claim| claim.sync == record.sync) {
            registry.sync.claim = None;
        }
        if next_ms.is_some() {
            registry.sync.next_ms = next_ms;
        }
        registry.sync.remember(record);
        registry.sync.revisions.extend(revision);
        if registry.sync.revisions.len() > registry.sync.history.len() {
            registry.sync.revisions.pop_front();
        }
        self.bump();
        self.done()
    }

    /// Says when it is due next.
    pub(super) fn schedule_sync(&mut self, registry: RegistryId, next_ms: u64) -> Result<Decision, Refusal> {
        let registry = self.syncable(registry)?;
        if registry.sync.next_ms != Some(next_ms) {
            registry.sync.next_ms = Some(next_ms);
            self.bump();
        }
        self.done()
    }

    fn syncable(&mut self, registry: RegistryId) -> Result<&mut Registry, Refusal> {
        let registry = self.registries.get_mut(&registry).ok_or(Refusal::UnknownRegistry)?;
        if registry.retired { Err(Refusal::Retired) } else { Ok(registry) }
    }
}
