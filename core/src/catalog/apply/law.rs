//! Replaces the cluster's law table, which is stored with the default tenant.

use crate::base::release::LEVEL_7;
use crate::catalog::tenant::DEFAULT_TENANT_ID;
use crate::catalog::{Catalog, CatalogRejection, Decision};
use crate::policy::ImportedLaw;

impl Catalog {
    pub(super) fn set_law(
        &mut self,
        edition: u64,
        table: Option<ImportedLaw>,
        is_undo: bool,
    ) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_7)?;
        let mut updated = self.tenants.get(&DEFAULT_TENANT_ID).ok_or(CatalogRejection::UnknownTenant)?.as_ref().clone();
        let tables = &mut updated.law_tables;
        if tables.active == table {
            return self.success();
        }
        if tables.edition != edition || (is_undo && tables.earlier.last() != Some(&table)) {
            return Err(CatalogRejection::ConcurrentChange);
        }
        tables.activate(table, is_undo);
        self.tenants.insert(updated);
        self.bump_view_revision();
        self.success()
    }
}
