//! Findings (issues that need attention) about the law table, calling hours, attempt limits and line types (wireless or landline).

use std::collections::BTreeSet;

use dnc_core::base::ids::TenantId;
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, Tenant};
use dnc_core::catalog::view::View;
use dnc_core::optouts::reassigned::next_refresh;
use dnc_core::policy::{LAW, PolicyMode, Rulebook};
use dnc_core::registry::{Registry, RegistryKind};
use dnc_diagnostic::reason;
use jiff::ToSpan;

use super::Severity::{Critical, Info, Warning};
use super::lists::{list_title, load_command, place_name};
use super::{Finding, FindingInputs, format_days};
use crate::DueCount;

/// Reports a law table that is older than the built-in one, or than a year.
pub fn outdated_law(inputs: &FindingInputs<'_>) -> Option<Finding> {
    let (date, built_in) = (inputs.catalog.tenants.law().reviewed_on, LAW.reviewed_on);
    if date < built_in {
        return Some(Finding::new(
            Warning,
            // Reference: The imported law table is older than the one in this release; compare them.
            reason!("law_table_superseded", date = date.to_string(), built_in = built_in.to_string()),
            format!("the imported law table is from {date}, but this release has one from {built_in}"),
            "compare them, and then use the newer one: dnc policy import --built-in --dry-run",
        ));
    }
    (date.saturating_add(1.year()) < inputs.today).then(|| {
        Finding::new(
            Warning,
            // Reference: The law table was last reviewed over a year ago; upgrade, or import a reviewed one.
            reason!("law_table_old", date = date.to_string()),
            format!("the law table was last reviewed on {date}, over a year ago, so newer laws may be missing"),
            "upgrade dnc, or have counsel review the output of `dnc policy export`, and then run: dnc policy import FILE",
        )
    })
}

/// Reports a line type file that is too old to prove that a number is a landline.
pub fn expired_line_types(inputs: &FindingInputs<'_>, registry: &Registry) -> Option<Finding> {
    let RegistryKind::LineType(file) = registry.kind else { return None };
    let oldest = registry.active_version().filter(|_| registry.is_in_use())?.1.coverage.oldest_list_date()?;
    let days_overdue =
        i64::from((inputs.today - oldest).get_days()) - i64::from(file.max_age_days(registry.settings.max_age_days));
    (days_overdue > 0).then(|| {
        let message = format!(
            "landlines count as wireless, because {} expired {} ago",
            list_title(registry),
            format_days(days_overdue)
        );
        Finding::new(
            Warning,
            // Reference: A list of wireless or ported numbers has expired; load a newer one.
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
            "the closure of {} blocks no call, because calling hours are not enforced",
            place_name(&jurisdiction.to_string())
        );
        let fix = format!("dnc policy set --hours enforce --tenant {}", tenant.name);
        Some(
            // Reference: A closure blocks no call, because the tenant does not enforce calling hours.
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

/// Reports tenants whose attempt limits lack the counts from before a restore or a recovery.
pub fn lost_attempts(inputs: &FindingInputs<'_>, tenant_filter: Option<TenantId>) -> Vec<Finding> {
    let view = View { tenants: inputs.catalog.tenants.clone(), ..View::default() };
    let finding = |tenant: &Tenant| {
        let settings = Some(tenant.options.policies.attempts).filter(|settings| settings.mode != PolicyMode::Off)?;
        let rules = Rulebook::for_tenant(&view, tenant.id).attempt_rules(inputs.today);
        let until_ms = inputs.catalog.attempts_lost_until_ms(None, settings.accepted_gap)
            + rules.iter().map(|rule| rule.window_ms()).max()?;
        let (until, name) = ((inputs.now_ms < until_ms).then(|| dnc_clock::format_rfc3339(until_ms))?, &tenant.name);
        let (severity, effect) =
            if settings.mode == PolicyMode::Enforce { (Critical, "are blocked") } else { (Warning, "get a warning") };
        let message = format!(
            "calls with an attempt limit {effect} until {until} at the latest, because a restore or recovery lost the counts"
        );
        let fix =
            format!("wait, or import the recent call logs and run: dnc policy accept-attempt-gap --tenant {name}");
        Some(
            // Reference: A restore or recovery lost the counts of call attempts, so attempt limits cannot be evaluated;
            // wait, or import the recent call logs and accept the gap.
            Finding::new(severity, reason!("attempt_counts_lost", until), message, fix)
                .with_subject(Some(tenant.id), name),
        )
    };
    let tenants = view.tenants.values().filter(|tenant| tenant_filter.is_none_or(|id| id == tenant.id));
    tenants.filter_map(|tenant| finding(tenant)).collect()
}

/// Reports tenants whose attempt limits block calls until the clock is confirmed.
pub fn unconfirmed_clock(inputs: &FindingInputs<'_>, tenant_filter: Option<TenantId>) -> Vec<Finding> {
    if inputs.catalog.can_count_attempts(inputs.now_ms) {
        return Vec::new();
    }
    let view = View { tenants: inputs.catalog.tenants.clone(), ..View::default() };
    let finding = |tenant: &Tenant| {
        let rules = Rulebook::for_tenant(&view, tenant.id).attempt_rules(inputs.today);
        let states: Option<BTreeSet<_>> = rules.iter().map(|rule| rule.state.map(String::from)).collect();
        let states = Vec::from_iter(states.unwrap_or_default());
        let names = Vec::from_iter(states.iter().map(|state| place_name(state)));
        let places = if states.is_empty() { "every state".into() } else { names.join(", ") };
        let (name, now) = (&tenant.name, dnc_clock::format_rfc3339(inputs.now_ms / 1_000 * 1_000));
        let message = format!(
            "calls with an attempt limit are blocked in {places} until the date is confirmed, because the server was off for over a day, or its clock jumped to {now}"
        );
        let fix = "if the clock is wrong, correct it; otherwise run `dnc cluster confirm-clock` with today's date";
        // Reference: Calls with an attempt limit are blocked until the clock is confirmed, after a jump or a long downtime.
        let reason = reason!("clock_blocks_calls", states, now);
        (!rules.is_empty()).then(|| Finding::new(Critical, reason, message, fix).with_subject(Some(tenant.id), name))
    };
    let tenants = view.tenants.values().filter(|tenant| {
        tenant_filter.is_none_or(|id| id == tenant.id) && tenant.options.policies.attempts.mode == PolicyMode::Enforce
    });
    tenants.filter_map(|tenant| finding(tenant)).collect()
}

/// The days that a tenant has for its monthly query, once the Reassigned Numbers Database has new data.
const QUERY_DAYS: i8 = 7;

pub fn due_exemptions(inputs: &FindingInputs<'_>) -> Vec<Finding> {
    let finding = |&(tenant, due): &(TenantId, Option<DueCount>)| {
        let count = due.map(|due| due.count);
        // New customers become due every day, and everyone does when the database has new data.
        let is_on_schedule = due
            .and_then(|due| due.imported_ms)
            .is_some_and(|ms| inputs.today < next_refresh(dnc_clock::utc_date(ms)).saturating_add(QUERY_DAYS.days()));
        let name = &inputs.catalog.tenants.get(&tenant).filter(|_| count != Some(0))?.name;
        let (reason, count) = match count {
            // Reference: Some exemptions have no current answer from the Reassigned Numbers Database; query it, and
            // import the answers.
            Some(count) => (reason!("reassigned_query_due", count), dnc_core::base::digits::thousands(count)),
            // Reference: The exemptions that need a query of the Reassigned Numbers Database have not been counted yet.
            None => (reason!("reassigned_count_unknown"), "not counted yet".into()),
        };
        let message = format!("exemptions without a current answer from the Reassigned Numbers Database: {count}");
        let fix = format!("query the numbers, and import the answers: dnc reassigned export --out DIR --tenant {name}");
        Some(
            Finding::new(if is_on_schedule { Info } else { Warning }, reason, message, fix)
                .with_subject(Some(tenant), name),
        )
    };
    inputs.due_exemptions.iter().filter_map(finding).collect()
}
