//! Parts of messages that several services return.

use dnc_core::area::Area;
use dnc_core::audit::Policy;
use dnc_core::catalog::Catalog;
use dnc_core::ids::TenantId;
use dnc_core::registry::Registry;
use dnc_core::tenant::Tenant;
use dnc_proto::v1;
pub use dnc_read::answer::at;

/// Area codes as text.
pub fn area_names<'a>(areas: impl IntoIterator<Item = &'a Area>) -> Vec<String> {
    areas.into_iter().map(Area::to_string).collect()
}

/// A tenant's name, or its ID if the catalog does not have it.
pub fn tenant_name(catalog: &Catalog, id: TenantId) -> String {
    catalog.tenants.get(&id).map_or_else(|| id.to_string(), |tenant| tenant.name.clone())
}

/// The warning that a tenant has neither subscribed to a registry nor declined it.
pub fn undecided_note(Tenant { name: tenant, .. }: &Tenant, Registry { name: registry, .. }: &Registry) -> String {
    format!(
        "tenant {tenant} has neither subscribed to all of {registry} nor declined it, so numbers on that list are UNKNOWN for it; \
         run `dnc tenant update {tenant} --subscribe {registry}=all` or `dnc tenant update {tenant} --declines {registry}`"
    )
}

/// A policy as a message.
pub fn audit_policy(policy: &Policy) -> v1::AuditPolicy {
    v1::AuditPolicy {
        recording: policy.recording.as_str().into(),
        keep_checks_days: policy.keep_checks.into(),
        keep_changes_days: policy.keep_changes.into(),
        keep_calls_days: policy.keep_calls.into(),
        hold: policy.hold.clone().unwrap_or_default(),
    }
}
