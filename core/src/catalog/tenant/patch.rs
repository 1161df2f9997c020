//! A change to a tenant's settings, and who may make it.
//!
//! A tenant's *terms* are its list subscriptions and coverage requirements.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{AreaSet, ListTerms, Subscriptions, Tenant, TenantOptions};
use crate::base::ids::{RegistryId, TenantId};
use crate::catalog::Change;
use crate::catalog::access::{Access, AccessScope, Permission};
use crate::catalog::audit::TenantAuditPolicy;
use crate::catalog::rollout::RolloutStage;

const CLUSTER_ADMIN: Access = Access { permission: Permission::Cluster, scope: AccessScope::Cluster };
const CLUSTER_WRITE: Access = Access { permission: Permission::Write, scope: AccessScope::Cluster };

/// New values for some of a tenant's settings. They are applied together or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsPatch {
    pub tenant: TenantId,
    /// If set, the patch may change the tenant only at this edition (resource version).
    pub edition: Option<u64>,
    /// The registries that the tenant is subscribed to and requires.
    pub terms: Option<ListTerms>,
    /// The new audit policy, or `None` to keep the current one.
    pub audit: Option<TenantAuditPolicy>,
    /// The stages of gradual enforcement. `None` fully enforces the registry, and omitted registries keep their stage.
    pub rollout: BTreeMap<RegistryId, Option<RolloutStage>>,
    /// New values for the remaining settings, or `None` to keep the current ones.
    pub options: Option<TenantOptions>,
    /// Suspends the tenant for this reason, or resumes it if that is empty. Unlike `options`, it needs no `edition`, so
    /// the tenant's own changes cannot make it fail. Needs feature level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspension: Option<String>,
}

impl SettingsPatch {
    /// A patch that changes nothing.
    pub fn new(tenant: TenantId, edition: Option<u64>) -> Self {
        Self { tenant, edition, terms: None, audit: None, rollout: BTreeMap::new(), options: None, suspension: None }
    }

    /// Returns the equivalent change for a cluster below feature level 5, which does not support patches. Returns
    /// `None` unless the patch changes a single setting that such a cluster has.
    pub fn to_legacy_change(&self) -> Option<Change> {
        let Self { tenant, edition, terms, audit, rollout, options, suspension: None } = self.clone() else {
            return None;
        };
        match (edition, terms, audit, &Vec::from_iter(rollout)[..], options) {
            (Some(edition), Some(terms), None, [], None) => Some(Change::UpdateTenant { tenant, edition, terms }),
            (Some(edition), None, Some(policy), [], None) => Some(Change::SetAuditPolicy { tenant, edition, policy }),
            (_, None, None, &[(registry, stage)], None) => Some(Change::SetRollout { tenant, registry, stage }),
            _ => None,
        }
    }

    /// Returns whether the patch only ends rollouts, so that their registries are fully enforced.
    pub fn only_ends_rollouts(&self) -> bool {
        let Self { tenant: _, edition: _, terms, audit, rollout, options, suspension } = self;
        terms.is_none()
            && audit.is_none()
            && options.is_none()
            && suspension.is_none()
            && rollout.values().all(Option::is_none)
    }

    /// Returns whether the patch weakens the tenant's checks, for example by dropping a subscription or a requirement.
    pub fn loosens(&self, before: &Tenant) -> bool {
        // `declines` holds the shared registries that the tenant ignores in areas that it does not subscribe to.
        let declines_more = |options: &TenantOptions| !options.declines.is_subset(&before.options.declines);
        let stops_requiring = |options: &TenantOptions| before.options.require_tenant && !options.require_tenant;
        let drops_expiry = |options: &TenantOptions| {
            before.options.ftc_subscription.expires_on.is_some() && options.ftc_subscription.expires_on.is_none()
        };
        self.terms.as_ref().is_some_and(|terms| terms.is_looser_than(&before.terms))
            || self
                .options
                .as_ref()
                .is_some_and(|options| declines_more(options) || stops_requiring(options) || drops_expiry(options))
    }
}

impl Access {
    /// Needed to weaken a tenant's checks.
    pub const LOOSEN: Access = CLUSTER_WRITE;
    /// Needed to suspend or resume a tenant.
    pub const SUSPEND: Access = CLUSTER_ADMIN;
    /// Either is enough to change a tenant's terms. A change that weakens its checks needs [`Self::LOOSEN`].
    pub const SUBSCRIBE: [Access; 2] = [CLUSTER_ADMIN, CLUSTER_WRITE];
    /// Needed for a tenant's other settings.
    pub const CONFIGURE: Access = Access { permission: Permission::Write, scope: AccessScope::Tenant };
}

impl ListTerms {
    /// Whether these terms drop a subscription or a requirement of `before`, entirely or for some areas.
    pub fn is_looser_than(&self, before: &ListTerms) -> bool {
        let drops_subscription = match (&self.subscriptions, &before.subscriptions) {
            (Subscriptions::Everything, _) => false,
            (Subscriptions::Only(_), Subscriptions::Everything) => true,
            (Subscriptions::Only(after), Subscriptions::Only(before)) => lacks_any(after, before),
        };
        drops_subscription
            || (before.requires.federal && !self.requires.federal)
            || lacks_any(&self.requires.registries, &before.requires.registries)
    }
}

fn lacks_any(after: &BTreeMap<RegistryId, AreaSet>, before: &BTreeMap<RegistryId, AreaSet>) -> bool {
    before.iter().any(|(registry, before)| match (after.get(registry), before) {
        (Some(AreaSet::All), _) => false,
        (Some(AreaSet::Only(after)), AreaSet::Only(before)) => !before.is_subset(after),
        _ => true,
    })
}
