//! Converts attempt limits from and to API messages.

use dnc_core::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::policy::{AttemptRule, CallProfile, RuleSource, parse_state};
use dnc_core::scope_name;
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
