//! How much of the catalog a tenant may use (`docs/contributing/adr/0047`).
//!
//! From feature level 7, each tenant has an *allowance* of each resource, whatever the others use. What it needs beyond
//! that comes from a *pool*, which all tenants [share](crate::base::share) with the cluster's administrators.

use std::collections::BTreeMap;

use super::{Catalog, CatalogRejection};
use crate::base::ids::TenantId;
use crate::base::release::LEVEL_7;
use crate::base::share::{Requester, Shortage, Usage};

/// The limit on the encoded catalog. It has space for the allowances of 10,000 tenants.
pub const MAX_CATALOG_BYTES: usize = 384 << 20;
/// The limit on a message that contains a catalog.
pub const MAX_CATALOG_MESSAGE_BYTES: usize = MAX_CATALOG_BYTES + (32 << 20);
const MAX_CATALOG_BYTES_BEFORE_LEVEL_7: usize = 24 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// Active API keys.
    Keys,
    Users,
    Webhooks,
    /// Counted in KiB.
    Layouts,
}

impl Resource {
    pub const ALL: [Self; 4] = [Self::Keys, Self::Users, Self::Webhooks, Self::Layouts];

    pub fn as_str(self) -> &'static str {
        ["keys", "users", "webhooks", "layouts"][self as usize]
    }

    pub fn allowance(self) -> usize {
        [5, 10, 4, 10][self as usize]
    }

    pub fn pool(self) -> usize {
        [10_000, 20_000, 4_000, 16 << 10][self as usize]
    }

    /// Below feature level 7, there is only this limit for all tenants together.
    pub fn limit_before_level_7(self) -> usize {
        [10_000, 5_000, 1_000, 1 << 10][self as usize]
    }
}

impl Catalog {
    pub fn max_bytes(&self) -> usize {
        if self.level >= LEVEL_7 { MAX_CATALOG_BYTES } else { MAX_CATALOG_BYTES_BEFORE_LEVEL_7 }
    }

    /// The count of tenants, keys, users and rules: a cheap measure of the catalog's size.
    pub fn entry_count(&self) -> usize {
        self.tenants.len() + self.keys.all.len() + self.keys.users.len() + self.rules.len()
    }

    /// How much of a resource each tenant has. `None` is the cluster itself.
    pub fn usage(&self, resource: Resource, now_ms: u64) -> BTreeMap<Option<TenantId>, usize> {
        let mut usage = BTreeMap::new();
        self.amounts(resource, now_ms).for_each(|(owner, amount)| *usage.entry(owner).or_default() += amount);
        usage
    }

    /// How much of a resource's pool is in use.
    pub fn pool_usage(&self, resource: Resource, now_ms: u64) -> usize {
        let excess = |(owner, amount): (_, usize)| amount.saturating_sub(allowance(resource, owner));
        self.usage(resource, now_ms).into_iter().map(excess).sum()
    }

    /// Checks that `owner` may add `amount`. Needs feature level 7.
    pub(super) fn check_allowance(
        &self,
        resource: Resource,
        (owner, amount): (Option<TenantId>, usize),
        now_ms: u64,
    ) -> Result<(), CatalogRejection> {
        let used: usize = self.amounts(resource, now_ms).filter(|(of, _)| *of == owner).map(|(_, amount)| amount).sum();
        let [own, needed] = [used, used + amount].map(|amount| amount.saturating_sub(allowance(resource, owner)));
        if needed == own {
            return Ok(());
        }
        let requester =
            if owner.is_some() && self.tenants.len() > 1 { Requester::Tenant } else { Requester::OnlyTenant };
        let usage = Usage { limit: resource.pool(), total: self.pool_usage(resource, now_ms), own };
        usage.check(requester, needed - own).map_err(|shortage| match shortage {
            Shortage::Limit => CatalogRejection::Full(resource.as_str().into()),
            Shortage::Share => CatalogRejection::QuotaExceeded(resource.as_str().into()),
        })
    }

    fn amounts(&self, resource: Resource, now_ms: u64) -> Box<dyn Iterator<Item = (Option<TenantId>, usize)> + '_> {
        let (keys, tenants) = (self.keys.all.values(), self.tenants.values());
        match resource {
            Resource::Keys => Box::new(keys.filter(move |key| key.is_active(now_ms)).map(|key| (key.tenant, 1))),
            Resource::Users => Box::new(self.keys.users.values().map(|user| (user.tenant, 1))),
            Resource::Webhooks => Box::new(tenants.map(|tenant| (Some(tenant.id), tenant.webhooks.len()))),
            Resource::Layouts => Box::new(tenants.map(|tenant| (Some(tenant.id), tenant.layouts_kib()))),
        }
    }
}

fn allowance(resource: Resource, owner: Option<TenantId>) -> usize {
    owner.map_or(0, |_| resource.allowance())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tenant::ListTerms;
    use crate::catalog::testing::bootstrapped;
    use crate::catalog::{Change, Decision};

    #[test]
    fn a_tenant_has_its_allowance_when_the_others_have_used_up_the_pool() {
        let mut catalog = Catalog { level: LEVEL_7, ..bootstrapped() };
        let mut fill = |name: String, kib: usize| {
            let Decision::Tenant { id, .. } = catalog.apply(Change::CreateTenant { name, terms: ListTerms::default() })
            else {
                panic!("not created")
            };
            let save = |index| Change::SetLayout {
                tenant: id,
                name: format!("l{index}"),
                layout: Some("x".repeat(kib << 10)),
            };
            (0..50).take_while(|index| matches!(catalog.apply(save(*index)), Decision::Done { .. })).count() * kib
        };
        for kib in [512, 64, 1] {
            assert!((0..100).any(|index| fill(format!("greedy-{kib}-{index}"), kib) <= Resource::Layouts.allowance()));
        }
        assert_eq!(fill("late".into(), 1), Resource::Layouts.allowance());
        assert_eq!(catalog.pool_usage(Resource::Layouts, 0), Resource::Layouts.pool() / 16 * 15);
    }
}
