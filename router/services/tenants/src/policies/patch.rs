//! Validates a change of policies.

use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::policy::{
    CallProfile, Closure, Consent, ConsentRule, CustomRules, HoursRule, LineType, Mode, Purpose, Technology, Window,
    parse_place,
};
use dnc_core::scope_name::{self, DeclaredNames};
use dnc_core::tenant::TenantOptions;
use dnc_proto::v1;
use jiff::civil::Date;
use jiff::tz::Offset;
use jiff::{RoundMode, SignedDuration, Timestamp, TimestampRound, Unit};

use super::id;

/// The most rules and closures of one tenant, and of all tenants together.
const MAX_OWN: usize = 100;
const MAX_GLOBAL: usize = 300;
const MAX_TEXT: usize = 256;
/// How long a closure stays after its end.
const KEEP_CLOSURES: SignedDuration = SignedDuration::from_hours(90 * 24);

/// The options after a change. For a global change, they must be those of the default tenant.
pub fn apply(mut options: TenantOptions, patch: &v1::PoliciesPatch, now: Timestamp) -> Result<TenantOptions, Invalid> {
    if *patch == (v1::PoliciesPatch { global: patch.global, ..Default::default() }) {
        return Err(Invalid::new("policies", "specify at least one setting, rule or closure").with_code("empty_patch"));
    }
    if patch.global && !(patch.hours.is_empty() && patch.consent.is_empty() && patch.defaults.is_empty()) {
        return Err(Invalid::new(
            "global",
            "applies only to rules and closures; each tenant has its own modes and defaults",
        ));
    }
    let settings = &mut options.policies;
    for (field, text, mode) in
        [("hours", &patch.hours, &mut settings.hours), ("consent", &patch.consent, &mut settings.consent)]
    {
        *mode = if text.is_empty() { *mode } else { Mode::parse(field, text)? };
    }
    for v1::CallDefaults { campaign, channel, purpose, technology } in &patch.defaults {
        let profile = CallProfile::parse(channel, purpose, technology)?;
        Invalid::limit("campaign", campaign, MAX_ID_BYTES)?;
        match scope_name::key(campaign) {
            _ if campaign.is_empty() => settings.defaults = profile,
            None => {
                return Err(Invalid::new("campaign", "is a placeholder; leave it empty for the tenant's own defaults")
                    .with_code("placeholder_name"));
            }
            Some(key) if profile == CallProfile::default() => _ = settings.campaigns.remove(&key),
            Some(key) => _ = settings.campaigns.insert(key, (campaign.trim().into(), profile)),
        }
    }
    if settings.campaigns.len() > DeclaredNames::MAX {
        return Err(Invalid::new("defaults", format!("at most {} campaigns can have defaults", DeclaredNames::MAX)));
    }
    let (rules, max) =
        if patch.global { (&mut options.global_rules, MAX_GLOBAL) } else { (&mut settings.rules, MAX_OWN) };
    change_rules(rules, patch, now)?;
    if rules.hours.len() + rules.consent.len() + rules.closures.len() > max {
        return Err(Invalid::new(
            "policies",
            format!("there can be at most {max} rules and closures; remove some first"),
        ));
    }
    Ok(options)
}

fn change_rules(rules: &mut CustomRules, patch: &v1::PoliciesPatch, now: Timestamp) -> Result<(), Invalid> {
    // An ID that is not there counts as removed, so that a retry succeeds.
    rules.hours.retain(|rule| !patch.remove.contains(&id(rule)));
    rules.consent.retain(|rule| !patch.remove.contains(&id(rule)));
    rules.closures.retain(|it| {
        !patch.remove.contains(&id(it)) && it.end.is_none_or(|end| now.duration_since(end) < KEEP_CLOSURES)
    });
    let yesterday = Offset::UTC.to_datetime(now - SignedDuration::from_hours(24)).date();
    for rule in &patch.add_hours_rules {
        let mut new = hours_rule(rule, yesterday)?;
        // A new start on weekdays must not open a Sunday or holiday that the replaced rule closes.
        if let Some(old) = super::built_in(&new, yesterday).filter(|_| patch.global) {
            let kept = |given: &str, own: Window, old_day: Window| {
                if given.is_empty() && old_day != old.weekdays { old_day.intersection(own) } else { own }
            };
            (new.saturday, new.sunday) =
                (kept(&rule.saturday, new.saturday, old.saturday), kept(&rule.sunday, new.sunday, old.sunday));
            new.holidays = new.holidays.or(old.holidays);
        }
        rules.hours.retain(|old| {
            (old.place, old.automated_only, old.effective) != (new.place, new.automated_only, new.effective)
        });
        rules.hours.push(new);
    }
    for rule in &patch.add_consent_rules {
        let (new, key) = (consent_rule(rule, yesterday)?, |it: &ConsentRule| {
            (it.purpose, it.technology, it.line_type, it.effective)
        });
        rules.consent.retain(|old| key(old) != key(&new));
        rules.consent.push(new);
    }
    for given in &patch.add_closures {
        let new = closure(given, now)?;
        // A retry has a later default start.
        let is_known = |old: &Closure| {
            (old.place, old.end, &old.reason) == (new.place, new.end, &new.reason) && old.start <= new.start
        };
        if !rules.closures.iter().any(is_known) {
            rules.closures.push(new);
        }
    }
    Ok(())
}

fn hours_rule(rule: &v1::HoursRule, default_date: Date) -> Result<HoursRule, Invalid> {
    let optional = |field, text: &str| (!text.is_empty()).then(|| Window::parse(field, text)).transpose();
    let weekdays = Window::parse("weekdays", &rule.weekdays)?;
    Ok(HoursRule {
        place: parse_place("place", &rule.place)?,
        effective: Some(effective(&rule.effective, default_date)?),
        automated_only: rule.automated_only,
        weekdays,
        saturday: optional("saturday", &rule.saturday)?.unwrap_or(weekdays),
        sunday: optional("sunday", &rule.sunday)?.unwrap_or(weekdays),
        holidays: optional("holidays", &rule.holidays)?,
        citation: text("citation", &rule.citation)?,
    })
}

fn consent_rule(rule: &v1::ConsentRule, default_date: Date) -> Result<ConsentRule, Invalid> {
    let line_type = LineType::parse("line_type", &rule.line_type).ok().filter(|it| *it != LineType::Unknown);
    Ok(ConsentRule {
        effective: Some(effective(&rule.effective, default_date)?),
        purpose: Purpose::parse("purpose", &rule.purpose)?,
        technology: Technology::parse("technology", &rule.technology)?.in_law(),
        line_type: line_type.ok_or_else(|| Invalid::new("line_type", "must be wireless or landline"))?,
        required: Consent::parse("required", &rule.required)?,
        citation: text("citation", &rule.citation)?,
    })
}

fn closure(given: &v1::Closure, now: Timestamp) -> Result<Closure, Invalid> {
    let minute = |field, time: Result<Timestamp, jiff::Error>, mode| {
        let rounded = time.and_then(|time| time.round(TimestampRound::new().smallest(Unit::Minute).mode(mode)));
        rounded.map_err(|_| Invalid::new(field, "must be a time with a UTC offset, such as 2026-09-01T18:00:00-05:00"))
    };
    let start = minute("start", if given.start.is_empty() { Ok(now) } else { given.start.parse() }, RoundMode::Floor)?;
    let end = (!given.end.is_empty()).then(|| minute("end", given.end.parse(), RoundMode::Ceil)).transpose()?;
    if end.is_some_and(|end| end <= start.max(now)) {
        return Err(Invalid::new("end", "must be after the start, and in the future"));
    }
    Ok(Closure { place: parse_place("place", &given.place)?, start, end, reason: text("reason", &given.reason)? })
}

fn effective(text: &str, default: Date) -> Result<Date, Invalid> {
    if text.is_empty() {
        Ok(default)
    } else {
        text.parse().map_err(|_| Invalid::new("effective", "must be a date, YYYY-MM-DD"))
    }
}

/// Text that results, errors and terminals will show.
fn text(field: &'static str, text: &str) -> Result<String, Invalid> {
    Invalid::require(field, text, MAX_TEXT)?;
    if text.trim().chars().any(char::is_control) {
        return Err(Invalid::new(field, "must be one line of text"));
    }
    Ok(text.trim().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    fn closing(start: &str, end: &str) -> v1::PoliciesPatch {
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
        let patch = closing("", "2026-09-02T00:00:01Z");
        let once = apply(TenantOptions::default(), &patch, at("2026-09-01T10:00:59Z")).unwrap();
        let closure = &once.policies.rules.closures[0];
        assert_eq!((closure.start, closure.end), (at("2026-09-01T10:00:00Z"), Some(at("2026-09-02T00:01:00Z"))));
        let later = at("2026-09-01T10:01:02Z");
        assert_eq!(apply(once.clone(), &patch, later).unwrap(), once);
        let removal = v1::PoliciesPatch { remove: vec![id(closure)], ..Default::default() };
        assert_eq!(apply(once.clone(), &removal, later).unwrap(), TenantOptions::default());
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
        let new = &apply(TenantOptions::default(), &patch, at("2026-09-01T10:00:00Z")).unwrap().global_rules.hours[0];
        assert_eq!((new.saturday, new.sunday, new.holidays), (new.weekdays, Window::CLOSED, Some(Window::CLOSED)));
    }

    #[test]
    fn each_mistake_names_its_field() {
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
            ("start", closing("2026-09-02 10:00", "")),
            ("end", closing("2025-09-01T00:00:00Z", "2025-09-02T00:00:00Z")),
        ] {
            assert_eq!(apply(TenantOptions::default(), &patch, at("2026-09-01T10:00:00Z")).unwrap_err().field, field);
        }
    }
}
