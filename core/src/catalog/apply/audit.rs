//! Opens and closes the audit log, and queues an audit record for each catalog change.

use std::sync::Arc;

use crate::base::ids::{RegistryId, TenantId};
use crate::catalog::access::users::UserEvent;
use crate::catalog::audit::{self, Actor, MAX_UNARCHIVED_CHANGES, OpenLog, UnarchivedChange};
use crate::catalog::{Catalog, CatalogRejection, Change, Decision};

impl Catalog {
    /// Applies a change, and queues its audit record if it modified the catalog.
    pub(super) fn apply_and_record(&mut self, actor: Option<Actor>, change: Change) -> Decision {
        if self.audit.log.is_none() || !change.is_audited() {
            return self.dispatch(change);
        }
        // An archive backlog must not block signing in, revoking a stolen key, closing the log, fully enforcing a registry, or the
        // cluster's own changes, which have no actor. Delaying enforcement would let calls to listed numbers through.
        let is_urgent = matches!(
            change,
            Change::RevokeKey { .. }
                | Change::PutUser {
                    event: UserEvent::SignedIn
                        | UserEvent::SignedInWithRecoveryCode
                        | UserEvent::SignedOut
                        | UserEvent::Disabled,
                    ..
                }
                | Change::DeleteUser { .. }
                | Change::CloseAudit
                | Change::SetSuccessor { .. }
                | Change::SetRollout { stage: None, .. }
        ) || matches!(&change, Change::PatchTenant(patch) if patch.only_ends_rollouts());
        let can_reject = actor.is_some() && !is_urgent;
        let (before, tenant) = (self.revision, self.affected_tenant(&change));
        let owners = || self.audit.unarchived.values().map(|record| record.tenant);
        if can_reject && self.check_share("audit records", MAX_UNARCHIVED_CHANGES, tenant, owners()).is_err() {
            return Decision::Rejected(CatalogRejection::ArchiveBehind);
        }
        let decision = self.dispatch(change.clone());
        if self.revision > before {
            let revision = self.revision;
            self.audit.unarchived.insert(revision, Arc::new(UnarchivedChange { revision, actor, tenant, change }));
        }
        decision
    }

    /// The tenant that a change affects. Call this before applying the change.
    pub(super) fn affected_tenant(&self, change: &Change) -> Option<TenantId> {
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
            | Change::SetLayout { tenant, .. }
            | Change::CloseTenant { tenant, .. }
            | Change::SetWebhook { tenant, .. }
            | Change::RemoveWebhook { tenant, .. } => Some(*tenant),
            Change::PatchTenant(patch) => Some(patch.tenant),
            Change::PutUser { user, .. } => user.tenant,
            Change::DeleteUser { tenant, .. } => *tenant,
            Change::AddRule(rule) => rule.tenant,
            Change::RemoveRule { rule } => self.rules.get(rule)?.tenant,
            Change::CreateKey(key) | Change::RotateKey { successor: key, .. } => key.tenant,
            Change::RevokeKey { key, .. } => self.keys.all.get(key)?.tenant,
            _ => None,
        }
    }

    pub(super) fn open_audit(&mut self, key: String) -> Result<Decision, CatalogRejection> {
        self.check_level(audit::AUDIT_LEVEL)?;
        match &self.audit.log {
            Some(log) if log.key != key => return Err(CatalogRejection::OtherAuditLog),
            Some(_) => {}
            None => {
                self.audit.log = Some(OpenLog { key, opened_revision: self.bump_revision() });
                self.audit.awaited_archive = None;
            }
        }
        self.success()
    }

    pub(super) fn close_audit(&mut self) -> Result<Decision, CatalogRejection> {
        if self.audit.log.take().is_some() | self.audit.awaited_archive.take().is_some() {
            self.bump_revision();
        }
        self.success()
    }

    pub(super) fn trim_archived(&mut self, through: u64) -> Result<Decision, CatalogRejection> {
        let archived: Vec<u64> =
            self.audit.unarchived.keys().copied().take_while(|revision| *revision <= through).collect();
        for revision in &archived {
            self.audit.unarchived.remove(revision);
        }
        if !archived.is_empty() {
            self.bump_revision();
        }
        self.success()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::access::KeyId;
    use crate::catalog::audit::{RecordingMode, TenantAuditPolicy};
    use crate::catalog::tenant::{DEFAULT_TENANT_ID, ListTerms};
    use crate::catalog::testing::bootstrapped;

    fn catalog_with_open_log() -> Catalog {
        let mut catalog = Catalog { level: audit::AUDIT_LEVEL, ..bootstrapped() };
        catalog.apply(Change::OpenAudit { key: "k".into() });
        catalog
    }

    fn with_actor(change: Change) -> Change {
        Change::Audited { actor: Actor { key: "ops".into(), ..Actor::default() }, change: Box::new(change) }
    }

    fn new_tenant(name: &str) -> Change {
        with_actor(Change::CreateTenant { name: name.into(), terms: ListTerms::default() })
    }

    fn set_strict() -> Change {
        let policy = TenantAuditPolicy { recording: RecordingMode::Strict, ..TenantAuditPolicy::default() };
        Change::SetAuditPolicy { tenant: DEFAULT_TENANT_ID, edition: 1, policy }
    }

    #[test]
    fn only_effective_changes_are_recorded() {
        let mut catalog = catalog_with_open_log();
        for change in
            [new_tenant("acme"), new_tenant("acme"), new_tenant("NO NAME"), Change::Read, with_actor(set_strict())]
        {
            catalog.apply(change);
        }
        let unarchived: Vec<_> = catalog.audit.unarchived.values().collect();
        assert_eq!(unarchived.iter().map(|record| record.tenant).collect::<Vec<_>>(), [None, Some(DEFAULT_TENANT_ID)]);
        assert_eq!((unarchived[1].revision, &unarchived[1].change), (catalog.revision, &set_strict()));
        assert_eq!(unarchived[0].actor.as_ref().map(|actor| actor.key.as_str()), Some("ops"));
        catalog.apply(Change::TrimArchived { through: catalog.revision - 1 });
        assert_eq!(catalog.audit.unarchived.len(), 1);
    }

    #[test]
    fn recording_and_strict_mode_require_open_log() {
        let mut catalog = Catalog { level: audit::AUDIT_LEVEL, ..bootstrapped() };
        catalog.apply(new_tenant("acme"));
        assert!(catalog.audit.is_empty());
        assert_eq!(catalog.apply(set_strict()), Decision::Rejected(CatalogRejection::NoAuditLog));
    }

    #[test]
    fn only_one_log_can_be_open() {
        let (mut catalog, other) = (catalog_with_open_log(), || Change::OpenAudit { key: "other".into() });
        assert_eq!(catalog.apply(other()), Decision::Rejected(CatalogRejection::OtherAuditLog));
        catalog.apply(Change::CloseAudit);
        catalog.apply(other());
        assert_eq!(catalog.audit.log, Some(OpenLog { key: "other".into(), opened_revision: catalog.revision }));
        assert_eq!(catalog.audit.unarchived.len(), 1, "closing the log should be recorded");
    }

    #[test]
    fn full_backlog_blocks_changes_but_not_key_revocation() {
        let mut catalog = catalog_with_open_log();
        let record = Arc::new(UnarchivedChange { revision: 0, actor: None, tenant: None, change: Change::Read });
        catalog.audit.unarchived =
            (0..MAX_UNARCHIVED_CHANGES as u64).map(|revision| (revision, Arc::clone(&record))).collect();
        assert_eq!(catalog.apply(new_tenant("acme")), Decision::Rejected(CatalogRejection::ArchiveBehind));
        let revoke = with_actor(Change::RevokeKey { key: KeyId(1), now_ms: 1 });
        assert_eq!(catalog.apply(revoke), Decision::Rejected(CatalogRejection::UnknownKey));
    }
}
