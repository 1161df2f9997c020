//! Saves and deletes a tenant's file layouts. Only routers interpret them.

use crate::base::ids::TenantId;
use crate::base::release::LEVEL_6;
use crate::catalog::{Catalog, CatalogRejection, Decision};
use crate::registry::check_name;

const MAX_LAYOUTS_PER_TENANT: usize = 50;
/// The limit on all tenants' layouts together, because every process has a copy of the catalog.
const MAX_TOTAL_KIB: usize = 1_024;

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
        let previous = updated.layouts.remove(&name);
        if previous == layout {
            return self.success();
        }
        if let Some(layout) = layout {
            if updated.layouts.len() >= MAX_LAYOUTS_PER_TENANT {
                return Err(CatalogRejection::Full("layouts".into()));
            }
            if layout.len() > previous.map_or(0, |previous| previous.len()) {
                let owners = self.tenants.values().flat_map(|owner| {
                    std::iter::repeat_n(
                        Some(owner.id),
                        owner.layouts.values().map(String::len).sum::<usize>().div_ceil(1_024),
                    )
                });
                self.check_share("layouts", MAX_TOTAL_KIB, Some(tenant), owners)?;
            }
            updated.layouts.insert(name, layout);
        }
        self.tenants.insert(updated);
        self.bump_view_revision();
        self.success()
    }
}
