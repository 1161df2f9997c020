//! Converts attempt limits from and to API messages, and warns about them.

use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::scope_name;
use dnc_core::catalog::tenant::Tenant;
use dnc_core::catalog::view::View;
use dnc_core::policy::{AttemptRule, CallProfile, PolicyMode, RuleSource, Rulebook, parse_state};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;
use jiff::civil::Date;
use jiff::{SignedDuration, Timestamp};

use super::content_id;
use super::patch::{parse_effective_date, parse_text};

/// Of one tenant, and of all tenants. A reservation carries every limit that may apply to it.
const MAX_RULES: usize = 25;

pub fn change_rules(
    rules: &mut Vec<AttemptRule>,
    patch: &v1::PoliciesPatch,
    now: Timestamp,
) -> Result<(), InvalidField> {
    rules.retain(|rule| !patch.remove.contains(&content_id(rule)));
    let yesterday = jiff::tz::Offset::UTC.to_datetime(now - SignedDuration::from_hours(24)).date();
    for rule in &patch.add_attempt_rules {
        let new = parse(rule, yesterday)?;
        let is_repeat =
            |old: &AttemptRule| AttemptRule { effective: old.effective.max(new.effective), ..old.clone() } == new;
        if patch.global || !rules.iter().any(is_repeat) {
            rules.retain(|old| !patch.global || (old.key(), old.effective) != (new.key(), new.effective));
            rules.push(new);
        }
    }
    if rules.len() > MAX_RULES {
        return Err(InvalidField::new(
            "policies",
            format!("there can be at most {MAX_RULES} attempt limits; remove some first"),
        ));
    }
    Ok(())
}

fn parse(rule: &v1::AttemptRule, default_date: Date) -> Result<AttemptRule, InvalidField> {
    for (field, value, max) in
        [("max", rule.max, AttemptRule::MAX_CALLS), ("window_hours", rule.window_hours, AttemptRule::MAX_WINDOW_HOURS)]
    {
        if !(1..=max).contains(&value) {
            return Err(InvalidField::new(field, format!("must be 1 to {max}")));
        }
    }
    InvalidField::check_len("campaign", &rule.campaign, MAX_ID_BYTES)?;
    let campaign = if rule.campaign.is_empty() { String::new() } else { parse_text("campaign", &rule.campaign)? };
    if !campaign.is_empty() && scope_name::key(&campaign).is_none() {
        let error = InvalidField::new("campaign", "is a placeholder; leave it empty for all campaigns");
        return Err(error.with_code("placeholder_name"));
    }
    let profile = CallProfile::parse(&rule.channel, &rule.purpose, &rule.technology)?;
    Ok(AttemptRule {
        state: (!rule.state.is_empty()).then(|| parse_state(&rule.state)).transpose()?,
        effective: Some(parse_effective_date(&rule.effective, default_date)?),
        max: rule.max,
        window_hours: rule.window_hours,
        profile: CallProfile { technology: profile.technology.map(|it| it.legal_category()), ..profile },
        campaign,
        citation: parse_text("citation", &rule.citation)?,
        confidence: None,
    })
}

pub fn to_proto(rule: &AttemptRule, source: RuleSource) -> v1::AttemptRule {
    let [channel, purpose, technology] = rule.profile.names().map(String::from);
    v1::AttemptRule {
        id: if source == RuleSource::BuiltIn { String::new() } else { content_id(rule) },
        source: source.as_str().into(),
        effective: rule.effective.map(|day| day.to_string()).unwrap_or_default(),
        max: rule.max,
        window_hours: rule.window_hours,
        state: rule.state.map(String::from).unwrap_or_default(),
        campaign: rule.campaign.clone(),
        channel,
        purpose,
        technology,
        citation: rule.citation.clone(),
        rule: rule.to_string(),
        confidence: rule.confidence.map_or("", |confidence| confidence.as_str()).into(),
    }
}

pub fn notes(view: &View, tenant: &Tenant) -> Vec<Diagnostic> {
    let (options, mut notes) = (&tenant.options, Vec::new());
    let (mode, own) = (options.policies.attempts.mode, &options.policies.rules.attempts);
    let sources = Rulebook::for_tenant(view, tenant.id).sources();
    let from =
        |source| sources.iter().filter(move |(other, _)| *other == source).flat_map(|(_, rules)| &rules.attempts);
    for rule in from(RuleSource::Global) {
        for law in from(RuleSource::BuiltIn).filter(|law| law.key() == rule.key() && law.max < rule.max) {
            let (id, place) = (content_id(rule), rule.state.map(String::from).unwrap_or_default());
            let message =
                format!("the global rule {id} replaces {law}, and allows calls that {} forbids", law.citation);
            // Reference: A global rule replaces a built-in legal rule, and allows calls that the law forbids.
            notes.push(reason!("rule_allows_forbidden_calls", rule = id, place).warning(message));
        }
    }
    for rule in
        own.iter().filter(|rule| !rule.campaign.is_empty() && options.campaigns.declared_key(&rule.campaign).is_none())
    {
        notes.push(
            // Reference: An attempt limit applies to all campaigns, because the campaign that it names is not declared.
            reason!("attempt_campaign_undeclared")
                .warning(format!("the limit of {rule} applies to all campaigns, because that one is not declared")),
        );
    }
    if mode != PolicyMode::Enforce && !own.is_empty() {
        notes.push(
            // Reference: The tenant's attempt limits block no call, because that policy is not enforced.
            reason!("attempts_not_enforced")
                .warning("your attempt limits block no call, because that policy is not enforced"),
        );
    }
    if mode == PolicyMode::Off {
        return notes;
    }
    // Reference: Attempt limits count gated and reported calls from when each limit was turned on; import your call log
    // to count earlier ones.
    notes.push(reason!("attempts_counted").info(
        "attempt limits count calls that pass the gate, a switch or SIP, and reported calls, from when each limit was \
         turned on; checks and scrubs reserve nothing. Import your call log to count earlier calls, even if \
         you imported it before",
    ));
    if options.brands.spellings().len() == 0 {
        let message = "all brands share one count of attempts, because none is declared";
        // Reference: All brands share one count of attempts, because none is declared.
        notes.push(reason!("attempt_names_undeclared").info(message));
    }
    notes
}
