//! Parts of messages that several services return.

use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::audit::TenantAuditPolicy;
use dnc_core::catalog::tenant::Tenant;
use dnc_core::number::area::Area;
use dnc_core::registry::Registry;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;
pub use dnc_read::response::millis_to_proto;

/// Area codes as text.
pub fn area_names<'a>(areas: impl IntoIterator<Item = &'a Area>) -> Vec<String> {
    areas.into_iter().map(Area::to_string).collect()
}

/// A tenant's name, or its ID if the catalog does not have it.
pub fn tenant_name(catalog: &Catalog, id: TenantId) -> String {
    catalog.tenants.get(&id).map_or_else(|| id.to_string(), |tenant| tenant.name.clone())
}

/// The warning that a tenant has neither subscribed to a registry nor declined it.
pub fn undecided_note(Tenant { name: tenant, .. }: &Tenant, Registry { name: registry, .. }: &Registry) -> Diagnostic {
    // Reference: The tenant has neither subscribed to all of a registry nor declined it, so numbers on that list are
    // UNKNOWN for it.
    reason!("subscription_undecided", tenant, registry).warning(format!(
        "tenant {tenant} has neither subscribed to all of {registry} nor declined it, so numbers on that list \
         are UNKNOWN for it"
    ))
}

/// Converts an audit policy to its Protobuf message.
pub fn audit_policy(policy: &TenantAuditPolicy) -> v1::AuditPolicy {
    v1::AuditPolicy {
        recording: policy.recording.as_str().into(),
        keep_checks_days: policy.keep_checks.into(),
        keep_changes_days: policy.keep_changes.into(),
        keep_calls_days: policy.keep_calls.into(),
        hold: policy.hold.clone().unwrap_or_default(),
    }
}

/// The `notes` of a registry or tenant as earlier releases returned them: each ends with the command that resolves it.
/// Current front ends read `diagnostics` instead.
pub fn legacy_notes(diagnostics: &[Diagnostic]) -> Vec<String> {
    let text = |note: &Diagnostic| {
        let [registry, tenant] = ["registry", "tenant"].map(|name| note.params.get(name).cloned().unwrap_or_default());
        match note.code.as_str() {
            "federal_coverage_gap" | "list_expired" => format!("{note}: dnc import --registry {registry} FILE"),
            "coverage_gap" => format!(
                "{note}: dnc import --registry {registry} FILE; or, if it is not needed there: dnc registry update \
                 {registry} --waive AREAS --because REASON"
            ),
            "registry_disabled" => format!("{note}: dnc registry update {registry} --enabled true"),
            "subscription_undecided" => format!(
                "{note}; run `dnc tenant update {tenant} --subscribe {registry}=all` or `dnc tenant update {tenant} \
                 --declines {registry}`"
            ),
            _ => note.to_string(),
        }
    };
    diagnostics.iter().map(text).collect()
}
