//! Saves and deletes a tenant's file layouts. Only routers interpret them.

use crate::base::ids::TenantId;
use crate::base::release::{LEVEL_6, LEVEL_7};
use crate::catalog::allowance::Resource;
use crate::catalog::{Catalog, CatalogRejection, Decision};
use crate::registry::check_name;

const MAX_LAYOUTS_PER_TENANT: usize = 50;

impl Catalog {
    pub(super) fn set_layout(
        &mut self,
        tenant: TenantId,
        name: String,
        layout: Option<String>,
    ) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_6)?;
        check_name(&name)?;
        let mut updated = self.tenants.get(&tenant).ok_or(CatalogRejection::UnknownTenant)?.as_ref().clone();
        let (used_kib, previous) = (updated.layouts_kib(), updated.layouts.remove(&name));
        if previous == layout {
            return self.success();
        }
        if let Some(layout) = layout {
            if updated.layouts.len() >= MAX_LAYOUTS_PER_TENANT {
                return Err(self.tenant_limit(Resource::Layouts, MAX_LAYOUTS_PER_TENANT));
            }
            let grows = layout.len() > previous.map_or(0, |previous| previous.len());
            updated.layouts.insert(name, layout);
            if grows && self.level >= LEVEL_7 {
                self.check_allowance(Resource::Layouts, (Some(tenant), updated.layouts_kib() - used_kib), 0)?;
            } else if grows {
                let owners =
                    self.tenants.values().flat_map(|owner| std::iter::repeat_n(Some(owner.id), owner.layouts_kib()));
                self.check_share("layouts", Resource::Layouts.limit_before_level_7(), Some(tenant), owners)?;
            }
        }
        self.tenants.insert(updated);
        self.bump_view_revision();
        self.success()
    }
}
