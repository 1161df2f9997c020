//! Restores: begun in an empty cluster, filled part by part, and made to count in one step.

use std::sync::Arc;

use crate::catalog::{
    Catalog, Change, Clue, Decision, MAX_REGISTRIES, MAX_TENANTS, NextIds, Refusal, RestorePart, Restored, Restoring,
};
use crate::ids::RequestId;
use crate::registry::{Registry, SyncState};
use crate::release::TENANT_ISOLATION;
use crate::rule::MAX_RULES;
use crate::tenant::{DEFAULT_TENANT_ID, Terms};

impl Catalog {
    /// Whether opt-outs may be missing, so that no number is CLEAR: a restore is awaited, or is not confirmed.
    pub fn is_unconfirmed(&self) -> bool {
        self.awaits_restore() || self.restored.as_ref().is_some_and(|restored| restored.unconfirmed)
    }

    /// Whether the data of a predecessor has been neither restored nor given up.
    pub fn awaits_restore(&self) -> bool {
        !self.predecessors.awaited.is_empty()
    }

    /// Whether the cluster rejects the changes that would prevent the restore that it awaits.
    pub fn is_kept_empty(&self) -> bool {
        self.awaits_restore() && self.not_empty().is_none()
    }

    /// Whether this ID is the cluster's own, or that of a known predecessor.
    pub fn knows_cluster(&self, cluster: u128) -> bool {
        self.founding.as_ref().is_some_and(|founding| founding.cluster == cluster)
            || self.restored.as_ref().is_some_and(|restored| restored.cluster == cluster)
            || self.predecessors.awaited.contains_key(&cluster)
            || self.predecessors.replaced.contains(&cluster)
    }

    /// The last restore, if it is unconfirmed and the catalog is as it left it. A more complete restore may then replace it.
    pub fn replaceable_restore(&self) -> Option<&Restored> {
        self.restored.as_ref().filter(|restored| {
            restored.unconfirmed
                && restored.next.version == self.next.version
                && self.predecessors.restored_view == self.view_revision
        })
    }

    pub(super) fn await_restore(&mut self, cluster: u128, clue: Clue) -> Result<Decision, Refusal> {
        self.check_level(TENANT_ISOLATION)?;
        if !self.knows_cluster(cluster) {
            self.predecessors.awaited.insert(cluster, clue);
            self.bump_view();
        }
        self.done()
    }

    pub(super) fn start_fresh(&mut self) -> Result<Decision, Refusal> {
        if self.awaits_restore() {
            self.replace_awaited();
            self.bump_view();
        }
        self.done()
    }

    fn replace_awaited(&mut self) {
        let awaited = std::mem::take(&mut self.predecessors.awaited);
        self.predecessors.replaced.extend(awaited.into_keys());
    }

    /// Whether a change may be made while the catalog is restored: nodes come and go, and what judges waits.
    pub(super) fn may_change(&self, change: &Change) -> bool {
        let while_restoring = matches!(
            change,
            Change::Found(_)
                | Change::RegisterNode { .. }
                | Change::Announce { .. }
                | Change::PlaceShards(_)
                | Change::SetDuty { .. }
                | Change::RetireNode { .. }
                | Change::AdoptPlan { .. }
                | Change::FinishMove { .. }
                | Change::DropMove { .. }
                | Change::CancelPlan { .. }
                | Change::ReportDamage { .. }
                | Change::GrantRepair { .. }
                | Change::Succeed { .. }
                | Change::BeginRestore { .. }
                | Change::RestorePart { .. }
                | Change::FinishRestore(_)
                | Change::AwaitRestore { .. }
                | Change::Read
                | Change::RaiseLevel { .. }
                | Change::HoldLevel { .. }
                | Change::RevokeKey { .. }
                | Change::OpenAudit { .. }
                | Change::CloseAudit
                | Change::Archived { .. }
        );
        self.restoring.is_none() || while_restoring
    }

    /// Why nothing can be restored here, if something was made here already.
    pub fn not_empty(&self) -> Option<&'static str> {
        let own = |terms: &Terms| *terms == Terms::everything();
        let fresh = self.tenants.len() == 1 && self.tenants.values().all(|t| t.edition == 1 && own(&t.terms));
        match () {
            () if self.next.version > 0 => Some("lists were loaded into it"),
            () if !self.registries.values().all(as_founded) => Some("registries were changed or added"),
            () if !fresh => Some("tenants were changed or added"),
            () if !self.rules.is_empty() => Some("it has rules"),
            () => None,
        }
    }

    pub(super) fn begin_restore(&mut self, backup: RequestId) -> Result<Decision, Refusal> {
        match &self.restoring {
            Some(restoring) if restoring.backup == backup => return self.done(),
            Some(_) => return Err(Refusal::Restoring),
            None if self.restored.as_ref().is_some_and(|restored| restored.backup == backup) => return self.done(),
            None => {}
        }
        if let Some(why) = self.not_empty().filter(|_| self.replaceable_restore().is_none()) {
            return Err(Refusal::NotEmpty(why.into()));
        }
        // Those that the founding made hold nothing, and shall take nothing until the backup's are there.
        self.registries.clear();
        self.restoring = Some(Box::new(Restoring::new(backup)));
        self.bump_view();
        self.done()
    }

    /// The last one of its name counts: a restore that is begun again brings the same ones again.
    pub(super) fn restore_part(&mut self, backup: RequestId, part: RestorePart) -> Result<Decision, Refusal> {
        let restoring = self.restoring.as_mut().filter(|restoring| restoring.backup == backup);
        let restoring = restoring.ok_or(Refusal::NoRestore)?;
        let (changed, count, max) = match part {
            RestorePart::Tenant(tenant) => {
                let id = tenant.id;
                let changed = restoring.tenants.get(&id).map(Arc::as_ref) != Some(&tenant);
                restoring.tenants.insert(tenant);
                (changed, restoring.tenants.len(), MAX_TENANTS)
            }
            RestorePart::Registry(registry) => {
                let id = registry.id;
                if !stands_alone(&registry) {
                    return Err(Refusal::BadRestore(format!("registry {} has inconsistent versions", registry.name)));
                }
                let changed = restoring.registries.get(&id) != Some(&*registry);
                restoring.registries.insert(id, *registry);
                (changed, restoring.registries.len(), MAX_REGISTRIES)
            }
            RestorePart::Rule(rule) => {
                let id = rule.id;
                let changed = restoring.rules.get(&id).map(Arc::as_ref) != Some(&rule);
                restoring.rules.insert(id, Arc::new(rule));
                (changed, restoring.rules.len(), MAX_RULES)
            }
        };
        if count > max {
            return Err(Refusal::BadRestore("it exceeds the limit on registries, tenants or rules".into()));
        }
        if changed {
            self.bump();
        }
        self.done()
    }

    /// From here on it is what judges.
    pub(super) fn finish_restore(&mut self, restored: Restored) -> Result<Decision, Refusal> {
        if self.restored.as_ref().is_some_and(|known| known.backup == restored.backup) {
            return self.done();
        }
        if restored.details.is_some() {
            self.check_level(TENANT_ISOLATION)?;
        }
        let restoring = self.restoring.as_ref().filter(|restoring| restoring.backup == restored.backup);
        let restoring = restoring.ok_or(Refusal::NoRestore)?;
        let next = restored.next;
        let given = restoring.registries.values().all(|registry| {
            registry.id.0 <= next.registry && registry.versions.keys().all(|version| version.0 <= next.version)
        }) && restoring.tenants.keys().all(|tenant| tenant.0 <= next.tenant);
        if !given || !restoring.tenants.contains_key(&DEFAULT_TENANT_ID) {
            return Err(Refusal::BadRestore("its IDs are inconsistent".into()));
        }
        let Some(restoring) = self.restoring.take() else {
            return Err(Refusal::NoRestore);
        };
        let Restoring { backup: _, tenants, registries, rules } = *restoring;
        (self.tenants, self.registries, self.rules) = (tenants, registries, rules);
        self.next = NextIds { node: self.next.node, ..next };
        // The new cluster's clock may have been wrong from its start.
        self.clock = Default::default();
        self.replace_awaited();
        let view = self.bump_view();
        if let Some(details) = &restored.details {
            self.predecessors.replaced.extend(details.replaced.iter().copied().chain([restored.cluster]));
            self.predecessors.restored_view = view;
        }
        self.restored = Some(restored);
        self.done()
    }

    /// What came after the backup is there too.
    pub(super) fn confirm_restore(&mut self) -> Result<Decision, Refusal> {
        let restored = self.restored.as_mut().ok_or(Refusal::NotRestored)?;
        if std::mem::take(&mut restored.unconfirmed) {
            self.bump_view();
        }
        self.done()
    }
}

impl Change {
    /// Whether it makes an empty cluster one that accepts no restore.
    pub fn prevents_restore(&self) -> bool {
        matches!(
            self,
            Change::CreateRegistry(_)
                | Change::UpdateRegistry { .. }
                | Change::RetireRegistry { .. }
                | Change::BeginVersion { .. }
                | Change::ClaimSync { .. }
                | Change::EndSync { .. }
                | Change::ScheduleSync { .. }
                | Change::CreateTenant { .. }
                | Change::UpdateTenant { .. }
                | Change::PatchTenant(_)
                | Change::SetAuditPolicy { .. }
                | Change::SetRollout { .. }
                | Change::SetWebhook { .. }
                | Change::AddRule(_)
        )
    }
}

/// Whether a registry is one that the founding made, and nobody has touched it since.
fn as_founded(registry: &Registry) -> bool {
    let untouched = registry.versions.is_empty() && registry.sync == SyncState::default() && !registry.retired;
    registry.created_ms == 0 && registry.edition == 1 && untouched
}

/// Whether a registry needs no version but its active one, which is complete.
fn stands_alone(registry: &Registry) -> bool {
    let is_active = registry.versions.values().all(|version| {
        Some(version.id) == registry.active && version.ancestry.is_empty() && version.content().is_some()
    });
    is_active
        && registry.versions.len() == usize::from(registry.active.is_some())
        && registry.previous.is_none()
        && registry.summoned.is_none()
        && registry.sync.claim.is_none()
}
