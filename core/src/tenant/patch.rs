//! A change of a tenant's settings, and who may make it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{AreaSet, Holds, Tenant, TenantOptions, Terms};
use crate::access::{Access, Permission, Reach};
use crate::audit::Policy;
use crate::catalog::Change;
use crate::gate::Stage;
use crate::ids::{RegistryId, TenantId};

const CLUSTER_ADMIN: Access = Access { permission: Permission::Cluster, reach: Reach::Cluster };
const CLUSTER_WRITE: Access = Access { permission: Permission::Write, reach: Reach::Cluster };

/// New values for some of a tenant's settings. They are applied together or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsPatch {
    /// The tenant.
    pub tenant: TenantId,
    /// If set, a patch that would change another edition of the tenant is rejected.
    pub edition: Option<u64>,
    /// The registries that the tenant is subscribed to and requires.
    pub terms: Option<Terms>,
    /// The audit policy.
    pub audit: Option<Policy>,
    /// Rollout stages. `None` enforces the registry; registries that are not listed keep their stage.
    pub rollout: BTreeMap<RegistryId, Option<Stage>>,
    /// The other settings.
    pub options: Option<TenantOptions>,
}

impl SettingsPatch {
    /// A patch that changes nothing.
    pub fn new(tenant: TenantId, edition: Option<u64>) -> Self {
        Self { tenant, edition, terms: None, audit: None, rollout: BTreeMap::new(), options: None }
    }

    /// The equivalent change below feature level 5. There is one only for a patch of a single setting that existed then.
    pub fn single_change(&self) -> Option<Change> {
        let Self { tenant, edition, terms, audit, rollout, options } = self.clone();
        match (edition, terms, audit, &Vec::from_iter(rollout)[..], options) {
            (Some(edition), Some(terms), None, [], None) => Some(Change::UpdateTenant { tenant, edition, terms }),
            (Some(edition), None, Some(policy), [], None) => Some(Change::SetAuditPolicy { tenant, edition, policy }),
            (_, None, None, &[(registry, stage)], None) => Some(Change::SetRollout { tenant, registry, stage }),
            _ => None,
        }
    }

    /// Whether the patch does nothing but enforce registries at the gate.
    pub fn only_enforces(&self) -> bool {
        let Self { tenant: _, edition: _, terms, audit, rollout, options } = self;
        terms.is_none() && audit.is_none() && options.is_none() && rollout.values().all(Option::is_none)
    }

    /// Whether the tenant would be checked against less than before.
    pub fn loosens(&self, before: &Tenant) -> bool {
        let declines_more = |options: &TenantOptions| !options.declines.is_subset(&before.options.declines);
        let stops_requiring = |options: &TenantOptions| before.options.require_tenant && !options.require_tenant;
        self.terms.as_ref().is_some_and(|terms| terms.is_looser_than(&before.terms))
            || self.options.as_ref().is_some_and(|options| declines_more(options) || stops_requiring(options))
    }
}

impl Access {
    /// Needed to check a tenant against less than before.
    pub const LOOSEN: Access = CLUSTER_WRITE;
    /// Needed to suspend or resume a tenant.
    pub const SUSPEND: Access = CLUSTER_ADMIN;
    /// Either is enough to change the lists that a tenant is checked against, unless the change loosens them.
    pub const SUBSCRIBE: [Access; 2] = [CLUSTER_ADMIN, CLUSTER_WRITE];
    /// Needed for a tenant's other settings.
    pub const CONFIGURE: Access = Access { permission: Permission::Write, reach: Reach::Tenant };
}

impl Terms {
    /// Whether a subscription or a requirement of `before` is missing or smaller here.
    pub fn is_looser_than(&self, before: &Terms) -> bool {
        let holds_less = match (&self.holds, &before.holds) {
            (Holds::Everything, _) => false,
            (Holds::These(_), Holds::Everything) => true,
            (Holds::These(now), Holds::These(before)) => lacks_any(now, before),
        };
        holds_less
            || (before.requires.federal && !self.requires.federal)
            || lacks_any(&self.requires.registries, &before.requires.registries)
    }
}

fn lacks_any(now: &BTreeMap<RegistryId, AreaSet>, before: &BTreeMap<RegistryId, AreaSet>) -> bool {
    before.iter().any(|(registry, before)| match (now.get(registry), before) {
        (Some(AreaSet::All), _) => false,
        (Some(AreaSet::These(now)), AreaSet::These(before)) => !before.is_subset(now),
        _ => true,
    })
}
