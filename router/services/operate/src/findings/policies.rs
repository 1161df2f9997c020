//! Findings about calling hours and line types.

use dnc_core::ids::TenantId;
use dnc_core::policy::Mode;
use dnc_core::registry::{Registry, RegistryKind};
use dnc_core::tenant::{DEFAULT_TENANT_ID, Tenant};
use dnc_diagnostic::reason;

use super::Severity::Warning;
use super::lists::load;
use super::{Facts, Finding, days};

/// A finding if a line type file is too old to show a landline.
pub fn line_type(facts: &Facts<'_>, registry: &Registry) -> Option<Finding> {
    let RegistryKind::LineType(file) = registry.kind else { return None };
    let oldest = registry.active_version().filter(|_| registry.is_consulted())?.1.coverage.oldest()?;
    let late =
        i64::from((facts.today - oldest).get_days()) - i64::from(file.max_age_days(registry.settings.max_age_days));
    (late > 0).then(|| {
        let message =
            format!("the list in registry {} expired {} ago: landlines count as wireless", registry.name, days(late));
        Finding::new(
            Warning,
            reason!("line_type_expired", registry = registry.name, days_left = -late),
            message,
            format!("load a newer list: {}", load(registry)),
        )
    })
}

/// A finding for one tenant, or for each, that a current or coming closure does not stop.
pub fn closures(facts: &Facts<'_>, only: Option<TenantId>) -> Vec<Finding> {
    let global = facts.catalog.tenants.get(&DEFAULT_TENANT_ID).map_or(&[][..], |it| &it.options.global_rules.closures);
    let finding = |tenant: &Tenant| {
        let settings = Some(&tenant.options.policies).filter(|it| it.hours != Mode::Enforce)?;
        let is_current = |end: jiff::Timestamp| jiff::tz::Offset::UTC.to_datetime(end).date() >= facts.today;
        let place = global.iter().chain(&settings.rules.closures).find(|it| it.end.is_none_or(is_current))?.place;
        let message = format!(
            "the closure of {place} blocks no call of tenant {}, which does not enforce calling hours",
            tenant.name
        );
        let fix = format!("dnc policy set --hours enforce --tenant {}", tenant.name);
        Some(
            Finding::new(Warning, reason!("closure_not_enforced", place = place.to_string()), message, fix)
                .about(Some(tenant.id), &place.to_string()),
        )
    };
    facts
        .catalog
        .tenants
        .values()
        .filter(|tenant| only.is_none_or(|id| id == tenant.id))
        .filter_map(|it| finding(it))
        .collect()
}
