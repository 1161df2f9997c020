//! Findings (issues that need attention) about calling hours and line types (wireless or landline).

use dnc_core::ids::TenantId;
use dnc_core::policy::PolicyMode;
use dnc_core::registry::{Registry, RegistryKind};
use dnc_core::tenant::{DEFAULT_TENANT_ID, Tenant};
use dnc_diagnostic::reason;

use super::Severity::Warning;
use super::lists::load_command;
use super::{Finding, FindingInputs, format_days};

/// Reports a line type file that is too old to prove that a number is a landline.
pub fn expired_line_types(inputs: &FindingInputs<'_>, registry: &Registry) -> Option<Finding> {
    let RegistryKind::LineType(file) = registry.kind else { return None };
    let oldest = registry.active_version().filter(|_| registry.is_in_use())?.1.coverage.oldest_list_date()?;
    let days_overdue =
        i64::from((inputs.today - oldest).get_days()) - i64::from(file.max_age_days(registry.settings.max_age_days));
    (days_overdue > 0).then(|| {
        let message = format!(
            "the list in registry {} expired {} ago: landlines count as wireless",
            registry.name,
            format_days(days_overdue)
        );
        Finding::new(
            Warning,
            reason!("line_type_expired", registry = registry.name, days_left = -days_overdue),
            message,
            format!("load a newer list: {}", load_command(registry)),
        )
    })
}

/// Reports tenants that do not enforce calling hours while a closure (a temporary ban on calls to a jurisdiction) is
/// current or upcoming. `tenant_filter` limits the result to one tenant.
pub fn unenforced_closures(inputs: &FindingInputs<'_>, tenant_filter: Option<TenantId>) -> Vec<Finding> {
    let global = inputs
        .catalog
        .tenants
        .get(&DEFAULT_TENANT_ID)
        .map_or(&[][..], |default_tenant| &default_tenant.options.global_rules.closures);
    let finding = |tenant: &Tenant| {
        let settings = Some(&tenant.options.policies).filter(|policies| policies.hours != PolicyMode::Enforce)?;
        let is_current = |end: jiff::Timestamp| jiff::tz::Offset::UTC.to_datetime(end).date() >= inputs.today;
        let jurisdiction = global
            .iter()
            .chain(&settings.rules.closures)
            .find(|closure| closure.end.is_none_or(is_current))?
            .jurisdiction;
        let message = format!(
            "the closure of {jurisdiction} blocks no call of tenant {}, which does not enforce calling hours",
            tenant.name
        );
        let fix = format!("dnc policy set --hours enforce --tenant {}", tenant.name);
        Some(
            Finding::new(Warning, reason!("closure_not_enforced", place = jurisdiction.to_string()), message, fix)
                .with_subject(Some(tenant.id), &jurisdiction.to_string()),
        )
    };
    inputs
        .catalog
        .tenants
        .values()
        .filter(|tenant| tenant_filter.is_none_or(|id| id == tenant.id))
        .filter_map(|tenant| finding(tenant))
        .collect()
}
