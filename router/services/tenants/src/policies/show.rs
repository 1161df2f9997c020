//! Converts policies and calling hours to API messages. A closure is a blackout period without calls to a jurisdiction
//! (`place` in the API).

use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, Tenant};
use dnc_core::catalog::view::{View, ViewRegistry};
use dnc_core::number::PhoneNumber;
use dnc_core::policy::{Address, CallProfile, HoursRule, Law, LocationId, PolicyMode, Provision, RuleSource, Rulebook};
use dnc_core::registry::RegistryKind;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;
use dnc_read::response::invalid_number;
use jiff::Timestamp;
use jiff::civil::Date;

use super::content_id;

/// The calling hours of a number.
pub fn hours(
    view: &View,
    tenant: &Tenant,
    request: &v1::GetHoursRequest,
    now: Timestamp,
) -> Result<v1::CallingHours, InvalidField> {
    let number = PhoneNumber::parse(&request.phone_number)
        .map_err(|error| InvalidField::new("phone_number", invalid_number(error).message))?;
    let at = if request.at.is_empty() { Ok(now) } else { request.at.parse() };
    let at =
        at.map_err(|_| InvalidField::new("at", "must be a time with a UTC offset, such as 2026-12-21T14:30:00-05:00"))?;
    InvalidField::check_len("campaign", &request.campaign, MAX_ID_BYTES)?;
    let campaign = Some(request.campaign.as_str()).filter(|name| !name.is_empty());
    let profile =
        tenant.options.resolve_profile(CallProfile::parse("", &request.purpose, &request.technology)?, campaign);
    let rulebook = Rulebook::for_tenant(view, tenant.id);
    let location = Address::parse(&request.state, &request.zip, &request.time_zone)?
        .locate(LocationId::for_number(number), rulebook.law);
    let hours = dnc_read::policy::evaluate_hours(rulebook, tenant.options.policies.hours, &location, profile, at);
    Ok(v1::CallingHours { window: rulebook.weekly_window(&location, profile, at), ..hours })
}

/// A tenant's settings, and the rules that apply to it.
pub fn policies(view: &View, tenant: &Tenant, today: Date) -> v1::Policies {
    let (settings, rulebook) = (&tenant.options.policies, Rulebook::for_tenant(view, tenant.id));
    let defaults = |(campaign, profile): (&str, CallProfile)| {
        let [channel, purpose, technology] = profile.names().map(String::from);
        v1::CallDefaults { campaign: campaign.into(), channel, purpose, technology }
    };
    let campaigns = settings.campaigns.values().map(|(name, profile)| (name.as_str(), *profile));
    let holiday = |(jurisdiction, date, holiday): (_, Date, &dnc_core::policy::Holiday)| v1::Holiday {
        place: String::from(jurisdiction),
        date: date.to_string(),
        name: holiday.name.clone(),
        citation: holiday.citation.clone(),
    };
    let notes = notes(view, tenant, today);
    let mut response = v1::Policies {
        hours: settings.hours.as_str().into(),
        consent: settings.consent.as_str().into(),
        state_rules: settings.state_rules.as_str().into(),
        attempts: settings.attempts.mode.as_str().into(),
        enforce_recorded_voice: settings.enforces_recorded_voice,
        state_laws: state_laws(rulebook.law),
        state_waivers: Vec::from_iter(
            settings
                .waived_states
                .iter()
                .map(|(state, reason)| v1::StateWaiver { state: state.to_string(), reason: reason.clone() }),
        ),
        defaults: [("", settings.defaults)].into_iter().chain(campaigns).map(defaults).collect(),
        holidays: rulebook.holidays(today, 366).into_iter().map(holiday).collect(),
        version: rulebook.version(),
        notes: dnc_diagnostic::messages(&notes),
        diagnostics: notes,
        ..v1::Policies::default()
    };
    for (source, rules) in rulebook.sources() {
        let (name, unless_built_in) =
            (source.as_str(), |id| if source == RuleSource::BuiltIn { String::new() } else { id });
        response.hours_rules.extend(rules.hours.iter().map(|rule| v1::HoursRule {
            id: unless_built_in(content_id(rule)),
            source: name.into(),
            place: rule.jurisdiction.into(),
            effective: or_empty(rule.effective),
            automated_only: rule.automated_only,
            calls: rule.calls(),
            weekdays: rule.weekdays.to_string(),
            saturday: rule.saturday.to_string(),
            sunday: rule.sunday.to_string(),
            holidays: or_empty(rule.holidays),
            citation: rule.citation.clone(),
            confidence: or_empty(rule.confidence.map(|confidence| confidence.as_str())),
        }));
        response.consent_rules.extend(rules.consent.iter().map(|rule| v1::ConsentRule {
            id: unless_built_in(content_id(rule)),
            source: name.into(),
            effective: or_empty(rule.effective),
            purpose: rule.purpose.as_str().into(),
            technology: rule.technology.as_str().into(),
            line_type: rule.line_type.as_str().into(),
            required: rule.required.as_str().into(),
            state: or_empty(rule.state),
            channel: or_empty(rule.channel.map(|channel| channel.as_str())),
            unless: or_empty(rule.unless.map(|kind| kind.as_str())),
            citation: rule.citation.clone(),
            confidence: or_empty(rule.confidence.map(|confidence| confidence.as_str())),
        }));
        response.attempt_rules.extend(rules.attempts.iter().map(|rule| super::attempts::to_proto(rule, source)));
        response.closures.extend(rules.closures.iter().map(|closure| v1::Closure {
            id: content_id(closure),
            source: name.into(),
            place: closure.jurisdiction.into(),
            start: closure.start.to_string(),
            end: or_empty(closure.end),
            reason: closure.reason.clone(),
        }));
    }
    response
}

fn state_laws(law: &Law) -> Vec<v1::StateLaw> {
    let lists = law.lists.iter().map(|(row, list)| {
        let grace = (list.grace_days > 0).then(|| format!(", or until {} days after its quarter", list.grace_days));
        let rule = format!(
            "has its own DNC list, which is current for {} days{}; a purchase overrides it for {} months, and an inquiry for {}",
            list.max_age_days,
            grace.unwrap_or_default(),
            list.exemption_months.purchase,
            list.exemption_months.inquiry
        );
        (row, "list", rule)
    });
    let periods = law.relationships.iter().map(|(row, periods)| (row, "relationship", periods.to_string()));
    let presumptions =
        law.presumptions.iter().map(|row| (row, "presumption", "its area codes count as residents".into()));
    let opt_outs = law
        .opt_out_years
        .iter()
        .map(|(row, years)| (row, "opt_out", format!("an opt-out lasts at least {years} years")));
    let to_proto = |(row, kind, rule): (&Provision, &str, String)| v1::StateLaw {
        place: row.jurisdiction.into(),
        kind: kind.into(),
        rule,
        effective: or_empty(row.effective),
        confidence: row.confidence.as_str().into(),
        citation: row.citation.clone(),
    };
    let mut laws: Vec<_> = lists.chain(periods).chain(presumptions).chain(opt_outs).map(to_proto).collect();
    laws.sort_by(|one, other| one.place.cmp(&other.place));
    laws
}

fn notes(view: &View, tenant: &Tenant, today: Date) -> Vec<Diagnostic> {
    let (settings, mut notes) = (&tenant.options.policies, Vec::new());
    if settings.hours != PolicyMode::Enforce
        && Rulebook::for_tenant(view, tenant.id).sources().iter().any(|(_, rules)| !rules.closures.is_empty())
    {
        notes.push(
            reason!("closure_not_enforced")
                .warning("closures block no call of this tenant, because it does not enforce calling hours"),
        );
    }
    let global = view.tenant(DEFAULT_TENANT_ID).into_iter().flat_map(|tenant| &tenant.options.global_rules.hours);
    for (rule, built_in) in
        global.filter_map(|rule| Some((rule, super::matching_built_in(view.tenants.law(), rule, today)?)))
    {
        let windows = |hours_rule: &HoursRule| {
            [
                hours_rule.weekdays,
                hours_rule.saturday,
                hours_rule.sunday,
                hours_rule.holidays.map_or(hours_rule.weekdays, |day| day.intersection(hours_rule.weekdays)),
            ]
        };
        if windows(rule)
            .into_iter()
            .zip(windows(&built_in))
            .any(|(custom, built_in)| custom.intersection(built_in) != custom)
        {
            notes.push(
                reason!("rule_allows_forbidden_calls", rule = content_id(rule), place = rule.jurisdiction.to_string())
                    .warning(format!(
                        "the global rule {} allows calls in {} that {} forbids",
                        content_id(rule),
                        rule.jurisdiction,
                        built_in.citation
                    )),
            );
        }
    }
    notes.extend(super::attempts::notes(view, tenant));
    if settings.consent == PolicyMode::Off {
        return notes;
    }
    if settings.defaults.technology.is_none() {
        // Reference: There is no default technology, so a call that names none counts as prerecorded and needs consent.
        notes.push(
            reason!("default_technology_missing").info(
                "there is no default technology, so a call that names none counts as prerecorded and needs consent",
            ),
        );
    }
    if settings.consent == PolicyMode::Enforce && settings.defaults.channel.is_none() {
        // Reference: There is no default channel, so a call that names none also needs the consent that some states
        // require for a text.
        notes.push(reason!("default_channel_missing").info(
            "there is no default channel, so a call that names none also needs the consent that some states require for a text",
        ));
    }
    let is_current = |registry: &ViewRegistry, max_age_days: u16| {
        let oldest = registry.active.as_ref().and_then(|active| active.coverage.oldest_list_date());
        tenant.uses(registry.id, registry.owner)
            && oldest.is_some_and(|date| (today - date).get_days() <= max_age_days.into())
    };
    let lacks = |kind: &RegistryKind| {
        let RegistryKind::LineType(file) = *kind else { return false };
        !view.registries.iter().any(|registry| {
            registry.kind == *kind && is_current(registry, file.max_age_days(registry.age_limit.max_age_days))
        })
    };
    let missing: Vec<_> = RegistryKind::ALL.into_iter().filter(lacks).map(RegistryKind::as_str).collect();
    if !missing.is_empty() {
        // Reference: Every number counts as wireless, because the tenant is not subscribed to current line type lists.
        notes.push(reason!("line_types_missing", types = missing).info(format!(
            "every number counts as wireless, because the tenant is not subscribed to a current list of type {}",
            missing.join(", ")
        )));
    }
    notes
}

fn or_empty(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}
