//! Findings about all tenants together: the ceilings that they share, and settings that many of them lack.

use dnc_core::base::digits::thousands;
use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::allowance::Resource;
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, PolicyModes, Tenant};
use dnc_core::catalog::{Catalog, MAX_REGISTRIES, MAX_TENANTS};
use dnc_core::policy::PolicyMode;
use dnc_core::registry::Registry;
use dnc_core::registry::rule::MAX_RULES;
use dnc_diagnostic::reason;

use super::Severity::Warning;
use super::{Finding, FindingInputs};

const WARNING_PERCENT: usize = 80;
const MAX_NAMED_TENANTS: usize = 3;

pub fn all(inputs: &FindingInputs<'_>) -> Vec<Finding> {
    let catalog = inputs.catalog;
    let undecided = catalog.registries.values().filter_map(|registry| undecided_list(catalog, registry));
    ceilings(inputs).into_iter().chain(unenforced_policies(catalog)).chain(undecided).collect()
}

fn ceilings(FindingInputs { catalog, catalog_bytes, now_ms, .. }: &FindingInputs<'_>) -> Vec<Finding> {
    let pools = Resource::ALL.map(|resource| match catalog.level {
        LEVEL_7.. => (resource.as_str(), catalog.pool_usage(resource, *now_ms), resource.pool()),
        _ => (resource.as_str(), catalog.usage(resource, *now_ms).values().sum(), resource.limit_before_level_7()),
    });
    let others = [
        ("tenants", catalog.tenants.len(), MAX_TENANTS),
        ("registries", catalog.registries.len(), MAX_REGISTRIES),
        ("rules", catalog.rules.len(), MAX_RULES),
        ("bytes", *catalog_bytes, catalog.max_bytes()),
    ];
    let near = pools.into_iter().chain(others).filter(|(_, used, limit)| used * 100 >= limit * WARNING_PERCENT);
    let finding = |(resource, used, limit): (&str, usize, usize)| {
        let message = format!("{}% of the limit on {resource} that all tenants share is in use", used * 100 / limit);
        let fix = "remove what is no longer needed, or put new tenants on another cluster; dnc tenant usage shows who uses what";
        // Reference: A limit that all tenants share is at least 80% used; remove what is no longer needed.
        Finding::new(Warning, reason!("ceiling_near", resource, used, limit), message, fix).with_subject(None, resource)
    };
    near.map(finding).collect()
}

/// Tenants for which no one has chosen the modes, and which ignore a law that is enforced elsewhere.
fn unenforced_policies(catalog: &Catalog) -> Option<Finding> {
    let expected = catalog.tenants.default_modes(/* is_server */ true);
    let flags = |modes: PolicyModes| [("--hours", modes.hours), ("--state-rules", modes.state_rules)];
    let enforced = Vec::from_iter(flags(expected).into_iter().filter(|(_, mode)| *mode == PolicyMode::Enforce));
    let is_unset = |tenant: &Tenant| {
        !tenant.options.has_chosen_modes
            && flags(PolicyModes::of(&tenant.options.policies)) == flags(PolicyModes::default())
    };
    let (count, names) = open_tenants(catalog, |tenant| tenant.id != DEFAULT_TENANT_ID && is_unset(tenant))?;
    let flags = String::from_iter(enforced.iter().map(|(flag, _)| format!(" {flag} enforce")));
    let message = format!("calling hours and state rules are reported, but not enforced, for {names}");
    let fix = format!(
        "enforce them: dnc policy set{flags} --all-tenants; or confirm a tenant's choice: dnc policy set --hours report --tenant NAME"
    );
    // Reference: Some tenants do not enforce calling hours and state rules, although the first tenant or the defaults do;
    // set their modes.
    let finding = Finding::new(Warning, reason!("tenant_policies_not_enforced", count), message, fix);
    Some(finding).filter(|_| !enforced.is_empty() && catalog.level >= LEVEL_7)
}

fn undecided_list(catalog: &Catalog, registry: &Registry) -> Option<Finding> {
    let is_undecided = |tenant: &Tenant| tenant.is_undecided(registry) && !tenant.uses(registry.id, registry.owner);
    registry.active.filter(|_| registry.kind.needs_subscription_decision())?;
    let ((count, names), name) = (open_tenants(catalog, is_undecided)?, &registry.name);
    let message = format!(
        "calls to numbers on the {} are blocked for {names}, which neither subscribed to it nor declined it",
        dnc_core::registry::list_title(&registry.name)
    );
    let fix = format!(
        "subscribe every tenant: dnc tenant update --all --subscribe {name}=all; or use --declines {name} for a tenant"
    );
    // Reference: Some tenants have neither subscribed to a shared list nor declined it, so its numbers are UNKNOWN for them.
    Some(
        Finding::new(Warning, reason!("tenants_undecided", registry = name, count), message, fix)
            .with_subject(None, name),
    )
}

/// Counts and names the selected tenants that are not closed, if there are any.
fn open_tenants(catalog: &Catalog, is_selected: impl Fn(&Tenant) -> bool) -> Option<(usize, String)> {
    let tenants = catalog.tenants.values().filter(|tenant| !tenant.options.is_closed && is_selected(tenant));
    let names = Vec::from_iter(tenants.map(|tenant| tenant.name.as_str()));
    let first = names[..names.len().min(MAX_NAMED_TENANTS)].join(", ");
    let text = match names.len() {
        0 => return None,
        1 => format!("the tenant {first}"),
        2..=MAX_NAMED_TENANTS => format!("the tenants {first}"),
        count => format!("{} tenants, such as {first}", thousands(count as u64)),
    };
    Some((names.len(), text))
}
