//! Validates and applies a patch to the calling hours and consent policies.
//!
//! A closure is a blackout period without calls to a jurisdiction (`place` in the API). Global rules apply to all
//! tenants.

use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::scope_name::DeclaredNames;
use dnc_core::catalog::tenant::TenantOptions;
use dnc_core::policy::{
    CallProfile, Channel, Closure, Consent, ConsentRule, HoursRule, Law, LineType, PolicyMode, PolicyRules, Purpose,
    Relationship, Technology, Window, parse_jurisdiction, parse_state,
};
use dnc_proto::v1;
use jiff::civil::Date;
use jiff::tz::Offset;
use jiff::{RoundMode, SignedDuration, Timestamp, TimestampRound, Unit};

use super::content_id;

/// Maximum rules and closures of one tenant. `MAX_GLOBAL_RULES` limits those that apply to all tenants.
const MAX_TENANT_RULES: usize = 100;
const MAX_GLOBAL_RULES: usize = 300;
const MAX_TEXT_BYTES: usize = 256;
/// How long a closure is retained after it ends.
const CLOSURE_RETENTION: SignedDuration = SignedDuration::from_hours(90 * 24);

/// Returns `options` with the patch applied. For a global patch, they must be the default tenant's options.
pub fn apply(
    mut options: TenantOptions,
    patch: &v1::PoliciesPatch,
    law: &Law,
    now: Timestamp,
) -> Result<TenantOptions, InvalidField> {
    if *patch == (v1::PoliciesPatch { global: patch.global, ..Default::default() }) {
        return Err(
            // Reference: The update specifies nothing to change.
            InvalidField::new("policies", "specify at least one setting, rule or closure").with_code("empty_patch"),
        );
    }
    let has_modes = patch.accept_attempt_gap
        || patch.enforce_recorded_voice.is_some()
        || [&patch.hours, &patch.consent, &patch.state_rules, &patch.attempts].iter().any(|mode| !mode.is_empty());
    if patch.global
        && (has_modes || patch.defaults.len() + patch.add_state_waivers.len() + patch.remove_state_waivers.len() > 0)
    {
        return Err(InvalidField::new(
            "global",
            "applies only to rules and closures; each tenant has its own modes, defaults and waivers",
        )
        .with_code("conflicting_fields"));
    }
    let settings = &mut options.policies;
    for (field, text, mode) in [
        ("hours", &patch.hours, &mut settings.hours),
        ("consent", &patch.consent, &mut settings.consent),
        ("state_rules", &patch.state_rules, &mut settings.state_rules),
        ("attempts", &patch.attempts, &mut settings.attempts.mode),
    ] {
        *mode = if text.is_empty() { *mode } else { PolicyMode::parse(field, text)? };
    }
    settings.enforces_recorded_voice = patch.enforce_recorded_voice.unwrap_or(settings.enforces_recorded_voice);
    for state in &patch.remove_state_waivers {
        settings.waived_states.remove(&parse_state(state)?);
    }
    for waiver in &patch.add_state_waivers {
        let state = parse_state(&waiver.state)?;
        if law.lists.iter().all(|(row, _)| row.jurisdiction != state) {
            return Err(InvalidField::new("state", format!("{state} keeps no DNC list, so there is nothing to waive")));
        }
        settings.waived_states.insert(state, parse_text("reason", &waiver.reason)?);
    }
    for v1::CallDefaults { campaign, channel, purpose, technology } in &patch.defaults {
        let profile = CallProfile::parse(channel, purpose, technology)?;
        InvalidField::check_len("campaign", campaign, MAX_ID_BYTES)?;
        match settings.campaign_key(campaign) {
            _ if campaign.is_empty() => settings.defaults = profile,
            None => {
                return Err(InvalidField::new(
                    "campaign",
                    "is a placeholder; leave it empty for the tenant's own defaults",
                )
                .with_code("placeholder_name"));
            }
            Some(key) if profile == CallProfile::default() => _ = settings.campaigns.remove(&key),
            Some(key) => _ = settings.campaigns.insert(key, (campaign.trim().into(), profile)),
        }
    }
    if settings.campaigns.len() > DeclaredNames::MAX {
        return Err(InvalidField::new(
            "defaults",
            format!("at most {} campaigns can have defaults", DeclaredNames::MAX),
        ));
    }
    let (rules, max) = if patch.global {
        (&mut options.global_rules, MAX_GLOBAL_RULES)
    } else {
        (&mut settings.rules, MAX_TENANT_RULES)
    };
    change_rules(rules, patch, law, now)?;
    super::attempts::change_rules(&mut rules.attempts, patch, now)?;
    if rules.hours.len() + rules.consent.len() + rules.closures.len() > max {
        return Err(InvalidField::new(
            "policies",
            format!("there can be at most {max} rules and closures; remove some first"),
        ));
    }
    Ok(options)
}

fn change_rules(
    rules: &mut PolicyRules,
    patch: &v1::PoliciesPatch,
    law: &Law,
    now: Timestamp,
) -> Result<(), InvalidField> {
    // Unknown IDs are ignored, so that a retry succeeds.
    rules.hours.retain(|rule| !patch.remove.contains(&content_id(rule)));
    rules.consent.retain(|rule| !patch.remove.contains(&content_id(rule)));
    rules.closures.retain(|entry| {
        !patch.remove.contains(&content_id(entry))
            && entry.end.is_none_or(|end| now.duration_since(end) < CLOSURE_RETENTION)
    });
    let yesterday = Offset::UTC.to_datetime(now - SignedDuration::from_hours(24)).date();
    for rule in &patch.add_hours_rules {
        let mut new = parse_hours_rule(rule, yesterday)?;
        // Changing the weekday hours must not allow calls on a Sunday or holiday that the replaced rule forbids.
        if let Some(old) = super::matching_built_in(law, &new, yesterday).filter(|_| patch.global) {
            let inherit = |input: &str, new_day: Window, old_day: Window| {
                if input.is_empty() && old_day != old.weekdays { old_day.intersection(new_day) } else { new_day }
            };
            (new.saturday, new.sunday) =
                (inherit(&rule.saturday, new.saturday, old.saturday), inherit(&rule.sunday, new.sunday, old.sunday));
            new.holidays = new.holidays.or(old.holidays);
        }
        // A global rule replaces one for the same calls and day. A tenant's rule replaces none, and is not stored twice.
        let key = |rule: &HoursRule| (rule.jurisdiction, rule.automated_only, rule.effective);
        let is_repeat =
            |old: &HoursRule| HoursRule { effective: old.effective.max(new.effective), ..old.clone() } == new;
        if patch.global || !rules.hours.iter().any(is_repeat) {
            rules.hours.retain(|old| !patch.global || key(old) != key(&new));
            rules.hours.push(new);
        }
    }
    for rule in &patch.add_consent_rules {
        let new = parse_consent_rule(rule, yesterday)?;
        let is_repeat =
            |old: &ConsentRule| ConsentRule { effective: old.effective.max(new.effective), ..old.clone() } == new;
        if patch.global || !rules.consent.iter().any(is_repeat) {
            rules.consent.retain(|old| !patch.global || (old.calls(), old.effective) != (new.calls(), new.effective));
            rules.consent.push(new);
        }
    }
    for input in &patch.add_closures {
        let new = parse_closure(input, now)?;
        // The start defaults to now, so a retry has a later start than the original.
        let is_duplicate = |old: &Closure| {
            (old.jurisdiction, old.end, &old.reason) == (new.jurisdiction, new.end, &new.reason)
                && old.start <= new.start
        };
        if !rules.closures.iter().any(is_duplicate) {
            rules.closures.push(new);
        }
    }
    Ok(())
}

fn parse_hours_rule(rule: &v1::HoursRule, default_date: Date) -> Result<HoursRule, InvalidField> {
    let optional = |field, text: &str| (!text.is_empty()).then(|| Window::parse(field, text)).transpose();
    let weekdays = Window::parse("weekdays", &rule.weekdays)?;
    Ok(HoursRule {
        jurisdiction: parse_jurisdiction("place", &rule.place)?,
        effective: Some(parse_effective_date(&rule.effective, default_date)?),
        automated_only: rule.automated_only,
        weekdays,
        saturday: optional("saturday", &rule.saturday)?.unwrap_or(weekdays),
        sunday: optional("sunday", &rule.sunday)?.unwrap_or(weekdays),
        holidays: optional("holidays", &rule.holidays)?,
        scope: Default::default(),
        confidence: None,
        citation: parse_text("citation", &rule.citation)?,
    })
}

fn parse_consent_rule(rule: &v1::ConsentRule, default_date: Date) -> Result<ConsentRule, InvalidField> {
    let line_type = LineType::parse("line_type", &rule.line_type).ok().filter(|parsed| *parsed != LineType::Unknown);
    Ok(ConsentRule {
        effective: Some(parse_effective_date(&rule.effective, default_date)?),
        purpose: Purpose::parse("purpose", &rule.purpose)?,
        technology: Technology::parse("technology", &rule.technology)?.legal_category(),
        line_type: line_type.ok_or_else(|| InvalidField::new("line_type", "must be wireless or landline"))?,
        required: Consent::parse("required", &rule.required)?,
        state: (!rule.state.is_empty()).then(|| parse_state(&rule.state)).transpose()?,
        channel: (!rule.channel.is_empty()).then(|| Channel::parse("channel", &rule.channel)).transpose()?,
        unless: (!rule.unless.is_empty()).then(|| Relationship::parse("unless", &rule.unless)).transpose()?,
        confidence: None,
        citation: parse_text("citation", &rule.citation)?,
    })
}

fn parse_closure(input: &v1::Closure, now: Timestamp) -> Result<Closure, InvalidField> {
    let round_to_minute = |field, time: Result<Timestamp, jiff::Error>, mode| {
        let rounded = time.and_then(|time| time.round(TimestampRound::new().smallest(Unit::Minute).mode(mode)));
        rounded.map_err(|_| {
            InvalidField::new(field, "must be a time with a UTC offset, such as 2026-09-01T18:00:00-05:00")
        })
    };
    let start =
        round_to_minute("start", if input.start.is_empty() { Ok(now) } else { input.start.parse() }, RoundMode::Floor)?;
    let end =
        (!input.end.is_empty()).then(|| round_to_minute("end", input.end.parse(), RoundMode::Ceil)).transpose()?;
    if end.is_some_and(|end| end <= start.max(now)) {
        return Err(InvalidField::new("end", "must be after the start, and in the future"));
    }
    Ok(Closure {
        jurisdiction: parse_jurisdiction("place", &input.place)?,
        start,
        end,
        reason: parse_text("reason", &input.reason)?,
    })
}

pub(super) fn parse_effective_date(text: &str, default: Date) -> Result<Date, InvalidField> {
    if text.is_empty() {
        Ok(default)
    } else {
        text.parse().map_err(|_| InvalidField::new("effective", "must be a date, YYYY-MM-DD"))
    }
}

/// Validates text that will appear in results, errors and terminals: it must be one nonempty line.
pub(super) fn parse_text(field: &'static str, text: &str) -> Result<String, InvalidField> {
    InvalidField::require(field, text, MAX_TEXT_BYTES)?;
    if text.trim().chars().any(char::is_control) {
        return Err(InvalidField::new(field, "must be one line of text"));
    }
    Ok(text.trim().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timestamp(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    fn closure_patch(start: &str, end: &str) -> v1::PoliciesPatch {
        let closure = v1::Closure {
            place: "Louisiana".into(),
            start: start.into(),
            end: end.into(),
            reason: "storm".into(),
            ..Default::default()
        };
        v1::PoliciesPatch { add_closures: vec![closure], ..Default::default() }
    }

    #[test]
    fn a_closure_is_widened_to_whole_minutes_added_once_and_removed_by_its_id() {
        let patch = closure_patch("", "2026-09-02T00:00:01Z");
        let once =
            apply(TenantOptions::default(), &patch, &dnc_core::policy::LAW, timestamp("2026-09-01T10:00:59Z")).unwrap();
        let closure = &once.policies.rules.closures[0];
        assert_eq!(
            (closure.start, closure.end),
            (timestamp("2026-09-01T10:00:00Z"), Some(timestamp("2026-09-02T00:01:00Z")))
        );
        let later = timestamp("2026-09-01T10:01:02Z");
        assert_eq!(apply(once.clone(), &patch, &dnc_core::policy::LAW, later).unwrap(), once);
        let removal = v1::PoliciesPatch { remove: vec![content_id(closure)], ..Default::default() };
        assert_eq!(apply(once.clone(), &removal, &dnc_core::policy::LAW, later).unwrap(), TenantOptions::default());
    }

    #[test]
    fn a_global_rule_keeps_the_closed_days_that_it_does_not_mention() {
        let rule = v1::HoursRule {
            place: "US-AL".into(),
            weekdays: "9-20".into(),
            citation: "x".into(),
            ..Default::default()
        };
        let patch = v1::PoliciesPatch { add_hours_rules: vec![rule], global: true, ..Default::default() };
        let new = &apply(TenantOptions::default(), &patch, &dnc_core::policy::LAW, timestamp("2026-09-01T10:00:00Z"))
            .unwrap()
            .global_rules
            .hours[0];
        assert_eq!((new.saturday, new.sunday, new.holidays), (new.weekdays, Window::CLOSED, Some(Window::CLOSED)));
    }

    #[test]
    fn each_error_names_its_field() {
        let rule = |weekdays: &str| v1::HoursRule {
            place: "US".into(),
            weekdays: weekdays.into(),
            citation: "ours".into(),
            ..Default::default()
        };
        for (field, patch) in [
            ("policies", v1::PoliciesPatch::default()),
            ("hours", v1::PoliciesPatch { hours: "on".into(), ..Default::default() }),
            ("global", v1::PoliciesPatch { hours: "off".into(), global: true, ..Default::default() }),
            ("weekdays", v1::PoliciesPatch { add_hours_rules: vec![rule("9-5")], ..Default::default() }),
            ("start", closure_patch("2026-09-02 10:00", "")),
            ("end", closure_patch("2025-09-01T00:00:00Z", "2025-09-02T00:00:00Z")),
        ] {
            assert_eq!(
                apply(TenantOptions::default(), &patch, &dnc_core::policy::LAW, timestamp("2026-09-01T10:00:00Z"))
                    .unwrap_err()
                    .field,
                field
            );
        }
    }
}
