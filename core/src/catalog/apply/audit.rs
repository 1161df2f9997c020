//! The audit log: opened and closed, and the record that a change leaves.

use std::sync::Arc;

use crate::audit::{self, Actor, MAX_WAITING, OpenLog, Waiting};
use crate::catalog::{Catalog, Change, Decision, Refusal};
use crate::ids::{RegistryId, TenantId};

impl Catalog {
    /// Applies a change, and keeps its record if it has changed something.
    pub(super) fn apply_recorded(&mut self, by: Option<Actor>, change: Change) -> Decision {
        if self.audit.log.is_none() || !change.is_recorded() {
            return self.apply_bare(change);
        }
        // Neither a stolen key nor the cluster's own repairs wait for an archive, and no call passes for it.
        let is_urgent =
            matches!(change, Change::RevokeKey { .. } | Change::CloseAudit | Change::SetRollout { stage: None, .. })
                || matches!(&change, Change::PatchTenant(patch) if patch.only_enforces());
        let can_wait = by.is_some() && !is_urgent;
        let (before, tenant) = (self.revision, self.tenant_of(&change));
        let owners = || self.audit.waiting.values().map(|record| record.tenant);
        if can_wait && self.check_share("audit records", MAX_WAITING, tenant, owners()).is_err() {
            return Decision::Refused(Refusal::ArchiveBehind);
        }
        let decision = self.apply_bare(change.clone());
        if self.revision > before {
            let revision = self.revision;
            self.audit.waiting.insert(revision, Arc::new(Waiting { revision, by, tenant, change }));
        }
        decision
    }

    /// The tenant that a change is about, asked before it is applied.
    pub(super) fn tenant_of(&self, change: &Change) -> Option<TenantId> {
        let owner = |registry: &RegistryId| self.registries.get(registry)?.owner;
        match change {
            Change::CreateRegistry(new) => new.owner,
            Change::UpdateRegistry { registry, .. }
            | Change::RetireRegistry { registry }
            | Change::Activate { registry, .. }
            | Change::EndSync { registry, .. } => owner(registry),
            Change::UpdateTenant { tenant, .. }
            | Change::SetAuditPolicy { tenant, .. }
            | Change::SetRollout { tenant, .. }
            | Change::SetWebhook { tenant, .. }
            | Change::RemoveWebhook { tenant, .. } => Some(*tenant),
            Change::PatchTenant(patch) => Some(patch.tenant),
            Change::AddRule(rule) => rule.tenant,
            Change::RemoveRule { rule } => self.rules.get(rule)?.tenant,
            Change::CreateKey(key) | Change::RotateKey { successor: key, .. } => key.tenant,
            Change::RevokeKey { key, .. } => self.keys.all.get(key)?.tenant,
            _ => None,
        }
    }

    pub(super) fn open_audit(&mut self, key: String) -> Result<Decision, Refusal> {
        self.check_level(audit::LEVEL)?;
        match &self.audit.log {
            Some(log) if log.key != key => return Err(Refusal::OtherLog),
            Some(_) => {}
            None => self.audit.log = Some(OpenLog { key, since: self.bump() }),
        }
        self.done()
    }

    pub(super) fn close_audit(&mut self) -> Result<Decision, Refusal> {
        if self.audit.log.take().is_some() {
            self.bump();
        }
        self.done()
    }

    pub(super) fn forget_archived(&mut self, through: u64) -> Result<Decision, Refusal> {
        let archived: Vec<u64> = self.audit.waiting.keys().copied().take_while(|made| *made <= through).collect();
        for revision in &archived {
            self.audit.waiting.remove(revision);
        }
        if !archived.is_empty() {
            self.bump();
        }
        self.done()
    }
}

#[cfg(test)]
mod tests {
    use super::super::founded;
    use super::*;
    use crate::access::KeyId;
    use crate::audit::{Policy, Recording};
    use crate::tenant::{DEFAULT_TENANT_ID, Terms};

    fn open() -> Catalog {
        let mut catalog = Catalog { level: audit::LEVEL, ..founded() };
        catalog.apply(Change::OpenAudit { key: "k".into() });
        catalog
    }

    fn by_somebody(change: Change) -> Change {
        Change::Audited { by: Actor { key: "ops".into(), ..Actor::default() }, change: Box::new(change) }
    }

    fn create(name: &str) -> Change {
        by_somebody(Change::CreateTenant { name: name.into(), terms: Terms::default() })
    }

    fn strict() -> Change {
        let policy = Policy { recording: Recording::Strict, ..Policy::default() };
        Change::SetAuditPolicy { tenant: DEFAULT_TENANT_ID, edition: 1, policy }
    }

    #[test]
    fn a_change_leaves_one_record_and_one_that_changes_nothing_leaves_none() {
        let mut catalog = open();
        for change in [create("acme"), create("acme"), create("NO NAME"), Change::Read, by_somebody(strict())] {
            catalog.apply(change);
        }
        let waiting: Vec<_> = catalog.audit.waiting.values().collect();
        assert_eq!(waiting.iter().map(|one| one.tenant).collect::<Vec<_>>(), [None, Some(DEFAULT_TENANT_ID)]);
        assert_eq!((waiting[1].revision, &waiting[1].change), (catalog.revision, &strict()));
        assert_eq!(waiting[0].by.as_ref().map(|by| by.key.as_str()), Some("ops"));
        catalog.apply(Change::Archived { through: catalog.revision - 1 });
        assert_eq!(catalog.audit.waiting.len(), 1);
    }

    #[test]
    fn without_an_open_log_nothing_is_recorded_and_nobody_becomes_strict() {
        let mut catalog = Catalog { level: audit::LEVEL, ..founded() };
        catalog.apply(create("acme"));
        assert!(catalog.audit.is_empty());
        assert_eq!(catalog.apply(strict()), Decision::Refused(Refusal::NoLog));
    }

    #[test]
    fn another_log_is_opened_only_after_the_first_was_closed() {
        let (mut catalog, other) = (open(), || Change::OpenAudit { key: "other".into() });
        assert_eq!(catalog.apply(other()), Decision::Refused(Refusal::OtherLog));
        catalog.apply(Change::CloseAudit);
        catalog.apply(other());
        assert_eq!(catalog.audit.log, Some(OpenLog { key: "other".into(), since: catalog.revision }));
        assert_eq!(catalog.audit.waiting.len(), 1, "that it was closed is recorded");
    }

    #[test]
    fn when_too_many_records_wait_callers_change_nothing_but_can_revoke_keys() {
        let mut catalog = open();
        let one = Arc::new(Waiting { revision: 0, by: None, tenant: None, change: Change::Read });
        catalog.audit.waiting = (0..MAX_WAITING as u64).map(|at| (at, Arc::clone(&one))).collect();
        assert_eq!(catalog.apply(create("acme")), Decision::Refused(Refusal::ArchiveBehind));
        let revoke = by_somebody(Change::RevokeKey { key: KeyId(1), now_ms: 1 });
        assert_eq!(catalog.apply(revoke), Decision::Refused(Refusal::UnknownKey));
    }
}
