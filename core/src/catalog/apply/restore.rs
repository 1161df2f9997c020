//! Applies a restore from a backup: it starts in an empty cluster, is staged in parts, and takes effect atomically.
//!
//! A *predecessor* is a cluster that this one replaces. Tracking predecessors needs feature level 5. The *view* is the
//! part of the catalog that can affect a verdict. An `edition` is a resource version, which is 1 until the first
//! update.
//!
//! A tenant's *terms* are its list subscriptions and coverage requirements.

use std::sync::Arc;

use crate::base::ids::RequestId;
use crate::base::release::{LEVEL_5, LEVEL_6};
use crate::catalog::tenant::{DEFAULT_TENANT_ID, ListTerms};
use crate::catalog::{
    Catalog, CatalogRejection, Change, Decision, LastIds, MAX_REGISTRIES, MAX_TENANTS, PendingRestore,
    PredecessorEvidence, RestorePart, RestoreRecord,
};
use crate::registry::rule::MAX_RULES;
use crate::registry::{Registry, SyncState};

impl Catalog {
    /// Whether the cluster rejects the changes that would prevent the restore that it awaits.
    pub fn is_kept_empty(&self) -> bool {
        self.awaits_restore() && self.non_empty_reason().is_none()
    }

    /// Whether the cluster is waiting for its backup, or is restoring it.
    pub fn has_pending_restore(&self) -> bool {
        self.is_kept_empty() || self.restoring.is_some()
    }

    /// Whether opt-outs may be missing, so that no number is CLEAR: a restore is awaited, or is not confirmed.
    pub fn is_restore_unconfirmed(&self) -> bool {
        self.awaits_restore() || self.restored.as_ref().is_some_and(|restored| restored.unconfirmed)
    }

    /// Whether a predecessor's data has been neither restored nor abandoned.
    pub fn awaits_restore(&self) -> bool {
        !self.predecessors.awaited.is_empty()
    }

    /// Whether this ID is the cluster's own, or that of a known predecessor.
    pub fn knows_cluster(&self, cluster: u128) -> bool {
        self.bootstrap.as_ref().is_some_and(|config| config.cluster == cluster)
            || self.restored.as_ref().is_some_and(|restored| restored.cluster == cluster)
            || self.predecessors.awaited.contains_key(&cluster)
            || self.predecessors.replaced.contains(&cluster)
            || self.predecessors.unrelated.contains(&cluster)
    }

    /// The last restore, if it is unconfirmed, the view is unchanged and no import has started since. A more complete
    /// restore may then replace it.
    pub fn replaceable_restore(&self) -> Option<&RestoreRecord> {
        self.restored.as_ref().filter(|restored| {
            restored.unconfirmed
                && restored.last_ids.version == self.last_ids.version
                && self.predecessors.restored_view_revision == self.view_revision
        })
    }

    pub(super) fn await_restore(
        &mut self,
        cluster: u128,
        clue: PredecessorEvidence,
    ) -> Result<Decision, CatalogRejection> {
        self.check_level(if clue == PredecessorEvidence::BackupLocation { LEVEL_6 } else { LEVEL_5 })?;
        if !self.knows_cluster(cluster) {
            self.predecessors.awaited.insert(cluster, clue);
            self.bump_view_revision();
        }
        self.success()
    }

    pub(super) fn start_fresh(&mut self) -> Result<Decision, CatalogRejection> {
        if self.awaits_restore() {
            self.mark_awaited_as_replaced();
            self.bump_view_revision();
        }
        self.success()
    }

    fn mark_awaited_as_replaced(&mut self) {
        let awaited = std::mem::take(&mut self.predecessors.awaited);
        self.predecessors.replaced.extend(awaited.into_keys());
    }

    /// Stops awaiting the clusters that only share the backup location. If this cluster counted as their successor, their
    /// own replacements would not wait for a restore.
    fn dismiss_unrelated(&mut self, restored: &RestoreRecord) {
        let is_ancestor = |cluster: &u128| {
            *cluster == restored.cluster || restored.details.as_ref().is_some_and(|it| it.replaced.contains(cluster))
        };
        let unrelated = self
            .predecessors
            .awaited
            .extract_if(.., |cluster, clue| *clue == PredecessorEvidence::BackupLocation && !is_ancestor(cluster));
        self.predecessors.unrelated.extend(unrelated.map(|(cluster, _)| cluster));
    }

    /// Whether a change is allowed now. During a restore, membership and maintenance changes are allowed, but changes
    /// to lists, tenants and rules are not.
    pub(super) fn may_change(&self, change: &Change) -> bool {
        let allowed_during_restore = matches!(
            change,
            Change::Bootstrap(_)
                | Change::RegisterNode { .. }
                | Change::Announce { .. }
                | Change::PlaceShards(_)
                | Change::SetNodeMode { .. }
                | Change::RetireNode { .. }
                | Change::AdoptPlan { .. }
                | Change::FinishMove { .. }
                | Change::DropMove { .. }
                | Change::CancelPlan { .. }
                | Change::ReportCorruption { .. }
                | Change::GrantRepair { .. }
                | Change::RecordNodeRepair { .. }
                | Change::BeginRestore { .. }
                | Change::RestorePart { .. }
                | Change::FinishRestore(_)
                | Change::AwaitRestore { .. }
                | Change::AwaitArchive { .. }
                | Change::SetRestoreKind { .. }
                | Change::Read
                | Change::RaiseLevel { .. }
                | Change::HoldLevel { .. }
                | Change::RevokeKey { .. }
                | Change::OpenAudit { .. }
                | Change::CloseAudit
                | Change::TrimArchived { .. }
        );
        self.restoring.is_none() || allowed_during_restore
    }

    /// The reason that the cluster is not empty and so cannot accept a restore, or `None` if it is empty.
    pub fn non_empty_reason(&self) -> Option<&'static str> {
        let is_default = |terms: &ListTerms| *terms == ListTerms::everything();
        let only_default_tenant =
            self.tenants.len() == 1 && self.tenants.values().all(|t| t.edition == 1 && is_default(&t.terms));
        match () {
            () if self.last_ids.version > 0 => Some("lists were loaded into it"),
            () if !self.registries.values().all(is_pristine) => Some("registries were changed or added"),
            () if !only_default_tenant => Some("tenants were changed or added"),
            () if !self.rules.is_empty() => Some("it has rules"),
            () => None,
        }
    }

    pub(super) fn begin_restore(&mut self, backup: RequestId) -> Result<Decision, CatalogRejection> {
        match &self.restoring {
            Some(restoring) if restoring.backup == backup => return self.success(),
            Some(_) => return Err(CatalogRejection::Restoring),
            None if self.restored.as_ref().is_some_and(|restored| restored.backup == backup) => return self.success(),
            None => {}
        }
        if let Some(reason) = self.non_empty_reason().filter(|_| self.replaceable_restore().is_none()) {
            return Err(CatalogRejection::NotEmpty(reason.into()));
        }
        // The registries created at bootstrap are empty. Remove them so that nothing is written until the backup's
        // registries are in place.
        self.registries.clear();
        self.restoring = Some(Box::new(PendingRestore::new(backup)));
        self.bump_view_revision();
        self.success()
    }

    /// Stages one part. It overwrites a part with the same ID, because a retried restore sends the same parts again.
    pub(super) fn restore_part(&mut self, backup: RequestId, part: RestorePart) -> Result<Decision, CatalogRejection> {
        let restoring = self.restoring.as_mut().filter(|restoring| restoring.backup == backup);
        let restoring = restoring.ok_or(CatalogRejection::NoRestore)?;
        let is_full = match &part {
            RestorePart::Tenant(new) => {
                !restoring.tenants.contains_key(&new.id) && restoring.tenants.len() >= MAX_TENANTS
            }
            RestorePart::Registry(new) => {
                !restoring.registries.contains_key(&new.id) && restoring.registries.len() >= MAX_REGISTRIES
            }
            RestorePart::Rule(new) => restoring.rules.get(&new.id).is_none() && restoring.rules.len() >= MAX_RULES,
        };
        if is_full {
            return Err(CatalogRejection::InvalidRestore(
                "it exceeds the limit on registries, tenants or rules".into(),
            ));
        }
        let changed = match part {
            RestorePart::Tenant(tenant) => {
                let changed = restoring.tenants.get(&tenant.id).map(Arc::as_ref) != Some(&tenant);
                restoring.tenants.insert(tenant);
                changed
            }
            RestorePart::Registry(registry) => {
                if !is_self_contained(&registry) {
                    return Err(CatalogRejection::InvalidRestore(format!(
                        "registry {} has inconsistent versions",
                        registry.name
                    )));
                }
                let changed = restoring.registries.get(&registry.id) != Some(&*registry);
                restoring.registries.insert(registry.id, *registry);
                changed
            }
            RestorePart::Rule(rule) => {
                let changed = restoring.rules.get(&rule.id).map(Arc::as_ref) != Some(&rule);
                restoring.rules.insert(rule.id, Arc::new(rule));
                changed
            }
        };
        if changed {
            self.bump_revision();
        }
        self.success()
    }

    /// Activates the staged content, so that checks use it from now on.
    pub(super) fn finish_restore(&mut self, restored: RestoreRecord) -> Result<Decision, CatalogRejection> {
        if self.restored.as_ref().is_some_and(|existing| existing.backup == restored.backup) {
            return self.success();
        }
        if restored.details.is_some() {
            self.check_level(LEVEL_5)?;
        }
        let restoring = self.restoring.as_ref().filter(|restoring| restoring.backup == restored.backup);
        let restoring = restoring.ok_or(CatalogRejection::NoRestore)?;
        let last_ids = restored.last_ids;
        let ids_allocated = restoring.registries.values().all(|registry| {
            registry.id.0 <= last_ids.registry && registry.versions.keys().all(|version| version.0 <= last_ids.version)
        }) && restoring.tenants.keys().all(|tenant| tenant.0 <= last_ids.tenant);
        if !ids_allocated || !restoring.tenants.contains_key(&DEFAULT_TENANT_ID) {
            return Err(CatalogRejection::InvalidRestore("its IDs are inconsistent".into()));
        }
        let Some(restoring) = self.restoring.take() else {
            return Err(CatalogRejection::NoRestore);
        };
        let PendingRestore { backup: _, tenants, registries, rules } = *restoring;
        (self.tenants, self.registries, self.rules) = (tenants, registries, rules);
        self.last_ids = LastIds { node: self.last_ids.node, ..last_ids };
        // The new cluster's clock may have been wrong from its start.
        self.clock = Default::default();
        self.dismiss_unrelated(&restored);
        self.mark_awaited_as_replaced();
        let view_revision = self.bump_view_revision();
        if let Some(details) = &restored.details {
            self.predecessors.replaced.extend(details.replaced.iter().copied().chain([restored.cluster]));
            self.predecessors.restored_view_revision = view_revision;
        }
        self.restored = Some(restored);
        self.success()
    }

    /// Records that the opt-outs received after the backup are present too.
    pub(super) fn confirm_restore(&mut self) -> Result<Decision, CatalogRejection> {
        let restored = self.restored.as_mut().ok_or(CatalogRejection::NotRestored)?;
        if std::mem::take(&mut restored.unconfirmed) {
            self.note_cutover();
            self.bump_view_revision();
        }
        self.success()
    }
}

impl Change {
    /// Whether applying this change to an empty cluster would make it ineligible for a restore.
    pub fn prevents_restore(&self) -> bool {
        matches!(
            self,
            Change::CreateRegistry(_)
                | Change::UpdateRegistry { .. }
                | Change::RetireRegistry { .. }
                | Change::BeginVersion { .. }
                | Change::BeginRootVersion { .. }
                | Change::LeaseSync { .. }
                | Change::EndSync { .. }
                | Change::ScheduleSync { .. }
                | Change::CreateTenant { .. }
                | Change::CreateTenantWithModes { .. }
                | Change::CloseTenant { .. }
                | Change::UpdateTenant { .. }
                | Change::PatchTenant(_)
                | Change::SetAuditPolicy { .. }
                | Change::SetRollout { .. }
                | Change::SetLayout { .. }
                | Change::SetLaw { .. }
                | Change::SetWebhook { .. }
                | Change::AddRule(_)
        )
    }

    /// Whether a fenced router rejects this change, because it alters data that belongs in another cluster. Revoking a
    /// key and operating the cluster remain possible.
    pub fn is_fenced_off(&self) -> bool {
        self.prevents_restore()
            || matches!(
                self,
                Change::Activate { .. }
                    | Change::RemoveRule { .. }
                    | Change::RemoveWebhook { .. }
                    | Change::CreateKey(_)
                    | Change::RotateKey { .. }
            )
    }
}

/// Whether a registry was created at bootstrap and has not been modified.
fn is_pristine(registry: &Registry) -> bool {
    let untouched = registry.versions.is_empty() && registry.sync == SyncState::default() && !registry.retired;
    registry.created_ms == 0 && registry.edition == 1 && untouched
}

/// Whether a registry depends on no version except its active one, which must be complete.
fn is_self_contained(registry: &Registry) -> bool {
    let has_only_active_version = registry.versions.values().all(|version| {
        Some(version.id) == registry.active && version.ancestry.is_empty() && version.content().is_some()
    });
    has_only_active_version
        && registry.versions.len() == usize::from(registry.active.is_some())
        && registry.previous.is_none()
        && registry.preloading.is_none()
        && registry.sync.lease.is_none()
}
