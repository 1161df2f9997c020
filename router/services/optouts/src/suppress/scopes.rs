//! Applies a tenant's declared brands and campaigns to the scopes of new opt-outs and of removals.

use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_core::optouts::suppression::{Origin, Scope, Suppression};
use dnc_diagnostic::{Diagnostic, reason};

use super::remove::ScopeFilter;

const WIDENED_WARNING: &str = "the scope's name is a placeholder or is not one of the tenant's declared names, so the opt-out applies to all \
    brands and campaigns";
const CAMPAIGN_ONLY_WARNING: &str = "this consumer's opt-out applies to one campaign only, but FCC rules apply an opt-out to all marketing calls; \
 omit the scope, or set the tenant to apply opt-outs across campaigns";

/// Widens a scope with an unrecognized name to the whole tenant. Returns a warning if the scope needs one.
pub fn normalize(catalog: &Catalog, entry: &mut Suppression) -> Option<Diagnostic> {
    let options = &catalog.tenants.get(&entry.tenant)?.options;
    if !options.recognizes(&entry.scope) {
        entry.scope = Scope::Tenant;
        // Reference: The brand or campaign was not recognized, so the opt-out applies to the whole tenant.
        return Some(reason!("scope_widened").warning(WIDENED_WARNING));
    }
    let is_narrow = matches!(entry.scope, Scope::Campaign(_)) && entry.origin == Origin::Consumer;
    // Reference: The consumer's opt-out applies to one campaign only, so other campaigns can still call the number.
    (is_narrow && !options.opt_outs_across_campaigns)
        .then(|| reason!("campaign_only_opt_out").warning(CAMPAIGN_ONLY_WARNING))
}

/// Parses the scope of a removal. An unrecognized name is rejected, because it could be a typo of any declared name.
pub fn removal_filter(catalog: &Catalog, tenant: TenantId, scope: &str) -> Result<ScopeFilter, InvalidField> {
    match (ScopeFilter::parse(scope)?, catalog.tenants.get(&tenant)) {
        (ScopeFilter::Exact(scope), Some(tenant)) if !tenant.options.recognizes(&scope) => Err(InvalidField::new(
            "scope",
            "its name is a placeholder or is not one of the tenant's declared names; correct it, or remove the entry by its id",
        ).with_code("placeholder_name")),
        (filter, _) => Ok(filter),
    }
}
