//! Validates and authorizes a request to change a tenant's settings. No I/O.

use dnc_core::access::{Access, Principal};
use dnc_core::audit::{Policy, Recording};
use dnc_core::catalog::{Catalog, Refusal};
use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::gate::Stage;
use dnc_core::registry::Registry;
use dnc_core::scope_name::DeclaredNames;
use dnc_core::suppression::MAX_TEXT;
use dnc_core::tenant::{DEFAULT_TENANT_ID, ExemptionSource, SettingsPatch, Tenant, TenantOptions, Terms};
use dnc_proto::v1::{self, TenantSettingsPatch};
use jiff::civil::Date;

use super::{Error, terms};

/// The longest audit retention: a hundred years.
const MAX_KEEP_DAYS: u32 = 36_500;
const MAX_SOURCE_AGE_DAYS: u32 = 366;

/// Fails unless the key allows every setting in the request. [`read`] checks what depends on the current values.
pub fn authorize(by: &Principal, asked: &TenantSettingsPatch) -> Result<(), Error> {
    let has_declines = !asked.add_declines.is_empty() || !asked.remove_declines.is_empty();
    if has_terms(asked) || has_declines || asked.require_tenant.is_some() {
        let [one, other] = Access::SUBSCRIBE.map(|access| by.check(access));
        one.or(other).map_err(|why| Error::Denied("subscriptions, declines or require_tenant", why))?;
    }
    if asked.suspended.is_some() {
        by.check(Access::SUSPEND).map_err(|why| Error::Denied("the suspension", why))?;
    }
    if asked.audit.is_some() || !asked.rollout.is_empty() || has_own_options(asked) {
        by.check(Access::CONFIGURE).map_err(|why| Error::Denied("these settings", why))?;
    }
    Ok(())
}

/// The patch that a request makes of a tenant's current settings.
pub fn read(
    by: &Principal,
    catalog: &Catalog,
    tenant: &Tenant,
    asked: &TenantSettingsPatch,
    today: Date,
) -> Result<SettingsPatch, Error> {
    let mut patch = SettingsPatch::new(tenant.id, Some(if asked.edition > 0 { asked.edition } else { tenant.edition }));
    // Dropping a retired registry loosens nothing.
    let before = Tenant { terms: terms::read(catalog, &tenant.terms, None, None)?, ..tenant.clone() };
    let mut now = terms::read(catalog, &before.terms, asked.holds.as_ref(), asked.requires.as_ref())?;
    if asked.keep_held && asked.holds.is_some() {
        now.holds = terms::both(before.terms.holds.clone(), now.holds);
    }
    terms::drop_held(&mut now.holds, catalog, &asked.drops)?;
    patch.options = Some(options(catalog, tenant, &now, asked, today)?).filter(|options| *options != tenant.options);
    patch.audit = asked.audit.as_ref().map(|audit| audit_policy(tenant.audit.clone(), audit)).transpose()?;
    for (name, stage) in &asked.rollout {
        let stage = (stage != Stage::ENFORCE).then(|| stage.parse::<Stage>()).transpose();
        let stage = stage.map_err(|why| Invalid::new("stage", why.to_string()))?;
        patch.rollout.insert(catalog.registry_named(name).ok_or(Refusal::UnknownRegistry)?.id, stage);
    }
    // A patch that changes nothing is still proposed, because it may repeat one that is not in force everywhere yet.
    let is_empty = patch == SettingsPatch::new(patch.tenant, patch.edition);
    if has_terms(asked) {
        patch.terms = Some(now);
    } else if is_empty {
        patch.terms = Some(before.terms.clone());
    }
    if asked.edition == 0 && patch.terms.is_none() && patch.audit.is_none() && patch.options.is_none() {
        // Rollout stages do not depend on the current settings.
        patch.edition = None;
    }
    if patch.loosens(&before) {
        by.check(Access::LOOSEN).map_err(Error::Loosens)?;
    }
    Ok(patch)
}

fn has_terms(asked: &TenantSettingsPatch) -> bool {
    asked.holds.is_some() || asked.requires.is_some() || !asked.drops.is_empty()
}

fn has_own_options(asked: &TenantSettingsPatch) -> bool {
    let names = [&asked.add_brands, &asked.remove_brands, &asked.add_campaigns, &asked.remove_campaigns];
    names.iter().any(|names| !names.is_empty())
        || asked.opt_outs_across_campaigns.is_some()
        || asked.company_name.is_some()
        || !asked.exemption_max_age_days.is_empty()
}

fn options(
    catalog: &Catalog,
    tenant: &Tenant,
    terms: &Terms,
    asked: &TenantSettingsPatch,
    today: Date,
) -> Result<TenantOptions, Invalid> {
    let mut options = tenant.options.clone();
    // A later drop of the subscription must not revive an old decline.
    options.declines.retain(|id| !terms.holds_all_of(*id));
    for name in &asked.remove_declines {
        options.declines.remove(&declinable("remove_declines", catalog, name)?.id);
    }
    for name in &asked.add_declines {
        let id = declinable("add_declines", catalog, name)?.id;
        if terms.holds_all_of(id) {
            return Err(Invalid::new(
                "add_declines",
                format!("the tenant is subscribed to {name:?}; drop the subscription too"),
            ));
        }
        options.declines.insert(id);
    }
    declare("add_brands", &mut options.brands, &asked.add_brands, &asked.remove_brands)?;
    declare("add_campaigns", &mut options.campaigns, &asked.add_campaigns, &asked.remove_campaigns)?;
    options.opt_outs_across_campaigns = asked.opt_outs_across_campaigns.unwrap_or(options.opt_outs_across_campaigns);
    for (name, days) in &asked.exemption_max_age_days {
        limit_source(&mut options, name, *days, today)?;
    }
    if let Some(name) = &asked.company_name {
        Invalid::limit("company_name", name, MAX_ID_BYTES)?;
        name.trim().clone_into(&mut options.company_name);
    }
    if let Some(reason) = &asked.suspended {
        Invalid::limit("suspended", reason, MAX_ID_BYTES)?;
        options.suspended = Some(reason.clone()).filter(|reason| !reason.is_empty());
    }
    if asked.require_tenant.is_some() && tenant.id != DEFAULT_TENANT_ID {
        return Err(Invalid::new("require_tenant", "applies to the whole cluster; set it on the tenant `default`"));
    }
    options.require_tenant = asked.require_tenant.unwrap_or(options.require_tenant);
    Ok(options)
}

fn declinable<'a>(field: &'static str, catalog: &'a Catalog, name: &str) -> Result<&'a Registry, Invalid> {
    let found =
        catalog.registry_named(name).filter(|registry| registry.kind.needs_decision() && registry.owner.is_none());
    found.ok_or_else(|| Invalid::new(field, format!("{name:?} is not a shared state or litigation registry")))
}

fn declare(field: &'static str, names: &mut DeclaredNames, add: &[String], remove: &[String]) -> Result<(), Invalid> {
    remove.iter().for_each(|name| names.remove(name));
    for (name, position) in add.iter().zip(1..) {
        Invalid::limit(field, name, MAX_ID_BYTES)?;
        if name.chars().any(char::is_control) || !names.insert(name) {
            return Err(Invalid::new(
                field,
                format!("name {position} is empty or a placeholder, or has a control character"),
            ));
        }
    }
    if names.spellings().len() > DeclaredNames::MAX {
        return Err(Invalid::new(field, format!("a tenant can declare at most {} names", DeclaredNames::MAX)));
    }
    Ok(())
}

fn limit_source(options: &mut TenantOptions, name: &str, days: u32, today: Date) -> Result<(), Invalid> {
    const FIELD: &str = "exemption_max_age_days";
    Invalid::require(FIELD, name, MAX_TEXT)?;
    let sources = &mut options.exemption_sources;
    let imported_on = sources.remove(name).map_or(today, |source| source.imported_on);
    match days {
        0 => {}
        _ if sources.len() >= ExemptionSource::MAX => {
            return Err(Invalid::new(
                FIELD,
                format!("at most {} sources can have a maximum age", ExemptionSource::MAX),
            ));
        }
        1..=MAX_SOURCE_AGE_DAYS => {
            _ = sources.insert(name.into(), ExemptionSource { max_age_days: days as u16, imported_on })
        }
        _ => return Err(Invalid::new(FIELD, format!("must be 0 to {MAX_SOURCE_AGE_DAYS}"))),
    }
    Ok(())
}

fn audit_policy(mut policy: Policy, asked: &v1::SetAuditPolicyRequest) -> Result<Policy, Error> {
    let was_recording = policy.recording != Recording::Off;
    if !asked.recording.is_empty() {
        let known = Recording::ALL.into_iter().find(|known| known.as_str() == asked.recording);
        policy.recording = known.ok_or_else(|| Invalid::new("recording", "must be off, best_effort or strict"))?;
    }
    if let Some(hold) = &asked.hold {
        Invalid::limit("hold", hold, MAX_ID_BYTES)?;
        policy.hold = Some(hold.clone()).filter(|hold| !hold.is_empty());
    }
    let mut shortens = false;
    for (field, days, kept) in [
        ("keep_checks_days", asked.keep_checks_days, &mut policy.keep_checks),
        ("keep_changes_days", asked.keep_changes_days, &mut policy.keep_changes),
        ("keep_calls_days", asked.keep_calls_days, &mut policy.keep_calls),
    ] {
        let days = match days {
            0 => continue,
            1..=MAX_KEEP_DAYS => days as u16,
            _ => return Err(Invalid::new(field, format!("must be 1 to {MAX_KEEP_DAYS}")).into()),
        };
        shortens |= days < std::mem::replace(kept, days);
    }
    if policy.hold.is_some() && (shortens || (was_recording && policy.recording == Recording::Off)) {
        return Err(Error::Held);
    }
    if shortens && !asked.shorten { Err(Error::Shortens) } else { Ok(policy) }
}
