//! Text output for the calling hours and consent policies, and for their warnings on checks. A closure is a blackout
//! period, and a `place` is a state or country. Built-in rules have no ID.

use anyhow::Result;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_proto::v1::{self, CheckResponse, Policies, Verdict};

use crate::{hours, output};

/// Prints the modes, the defaults, and the rules and closures that are not built in. After a `change`, prints only the
/// notes that concern it.
pub fn settings(policies: &Policies, change: Option<&v1::PoliciesPatch>) -> Result<()> {
    output::fields([
        ("calling hours", policies.hours.clone()),
        ("consent", {
            let is_partial = policies.enforce_recorded_voice && policies.consent == "report";
            let more = if is_partial { ", but enforce if a request names a prerecorded or AI voice" } else { "" };
            format!("{}{more}", policies.consent)
        }),
        ("state rules", policies.state_rules.clone()),
        ("attempts", policies.attempts.clone()),
        ("rules", policies.version.clone()),
    ])?;
    let defaults_row = |entry: &v1::CallDefaults| {
        let scope = if entry.campaign.is_empty() { "all calls".into() } else { format!("campaign {}", entry.campaign) };
        row([&scope, &entry.channel, &entry.purpose, &entry.technology])
    };
    print_section(&["DEFAULTS FOR", "CHANNEL", "PURPOSE", "TECHNOLOGY"], policies.defaults.iter().map(defaults_row))?;
    print_rule_tables(policies, /* with_built_in */ false)?;
    let notes = dnc_diagnostic::from_response(&policies.diagnostics, &policies.notes);
    let is_shown = |code: &str| change.is_none_or(|change| concerns(change, code));
    notes.iter().filter(|note| is_shown(&note.code)).map(crate::advice::note).for_each(output::note);
    Ok(())
}

/// Whether the note with this code is about a part of the policies that `change` sets.
fn concerns(change: &v1::PoliciesPatch, code: &str) -> bool {
    let sets_attempts = !change.attempts.is_empty() || !change.add_attempt_rules.is_empty();
    let sets_consent =
        !change.consent.is_empty() || !change.add_consent_rules.is_empty() || !change.defaults.is_empty();
    match code {
        "closure_not_enforced" => !change.hours.is_empty() || !change.add_closures.is_empty(),
        "rule_allows_forbidden_calls" => change.global,
        "attempt_campaign_undeclared" | "attempts_not_enforced" | "attempts_counted" | "attempt_names_undeclared" => {
            sets_attempts
        }
        "default_technology_missing" | "default_channel_missing" | "line_types_missing" => sets_consent,
        _ => true,
    }
}

/// Prints all rules, including the built-in ones.
pub fn rules(policies: &Policies) -> Result<()> {
    output::line(format_args!("rules {}; have counsel review them", policies.version))?;
    print_rule_tables(policies, /* with_built_in */ true)
}

/// Removes everything that does not apply in `state`.
pub fn keep_state(policies: &mut Policies, state: Jurisdiction) {
    let places = [state.to_string(), state.country().to_string(), String::new()];
    policies.hours_rules.retain(|rule| places.contains(&rule.place));
    policies.consent_rules.retain(|rule| places.contains(&rule.state));
    policies.attempt_rules.retain(|rule| places.contains(&rule.state));
    policies.closures.retain(|closure| places.contains(&closure.place));
    policies.holidays.retain(|holiday| places.contains(&holiday.place));
    policies.state_laws.retain(|law| places.contains(&law.place));
    policies.state_waivers.retain(|waiver| places.contains(&waiver.state));
}

/// Prints the rules and the holidays of one state.
pub fn state_rules(policies: &Policies) -> Result<()> {
    rules(policies)?;
    if policies.holidays.is_empty() { Ok(()) } else { output::line("").and_then(|()| holidays(policies)) }
}

/// Prints the upcoming holidays.
pub fn holidays(policies: &Policies) -> Result<()> {
    let rows: Vec<_> = policies
        .holidays
        .iter()
        .map(|holiday| row([&holiday.date, &holiday.place, &holiday.name, &holiday.citation]))
        .collect();
    output::table(&["DATE", "PLACE", "HOLIDAY", "CITATION"], rows)
}

/// Returns the source (such as `global` or `tenant`) of the rule or closure `id`.
pub fn source_of<'a>(policies: &'a Policies, id: &str) -> Option<&'a str> {
    let hours = policies.hours_rules.iter().map(|rule| (&rule.id, &rule.source));
    let consent = policies.consent_rules.iter().map(|rule| (&rule.id, &rule.source));
    let attempts = policies.attempt_rules.iter().map(|rule| (&rule.id, &rule.source));
    let mut all = hours
        .chain(consent)
        .chain(attempts)
        .chain(policies.closures.iter().map(|closure| (&closure.id, &closure.source)));
    all.rfind(|(candidate, _)| !id.is_empty() && *candidate == id).map(|(_, source)| source.as_str())
}

/// Returns the policy warnings for numbers that the lists allow. Each appears once, with the first affected number.
pub fn warnings(results: &[CheckResponse]) -> Vec<String> {
    let mut groups: Vec<(String, &str, usize)> = Vec::new();
    for result in results.iter().filter(|result| result.list_verdict() == Verdict::Clear) {
        let hours = result
            .hours
            .iter()
            .filter(|check| !check.allowed)
            .map(|check| format!("outside the calling hours: {}", hours::denial_reason(check)));
        let states = result.state_rules.iter().flat_map(|check| &check.findings).map(crate::advice::render);
        let attempts =
            result.attempts.iter().filter(|check| !check.allowed).map(|check| match check.next_allowed.as_str() {
                "" => check.rule.clone(),
                time => format!("{}; the next attempt is allowed at {time}", check.rule),
            });
        for warning in states
            .chain(hours)
            .chain(attempts)
            .chain(result.consent.iter().filter(|check| !check.allowed).map(missing_consent_warning))
        {
            match groups.iter_mut().find(|(existing, ..)| *existing == warning) {
                Some((.., more)) => *more += 1,
                None => groups.push((warning, &result.phone_number, 0)),
            }
        }
    }
    let line = |(warning, number, more)| {
        if more == 0 { format!("{number}: {warning}") } else { format!("{number} and {more} more: {warning}") }
    };
    groups.into_iter().map(line).collect()
}

fn missing_consent_warning(consent: &v1::ConsentCheck) -> String {
    let v1::ConsentCheck { required, rule, technology, line_type, .. } = consent;
    match technology.as_str() {
        "" => format!(
            "an automated call would need {required} consent, which is not on record ({rule}). Say how you call with --technology, \
             or with `dnc policy defaults`"
        ),
        _ => format!(
            "this call ({technology}, line type {line_type}) needs {required} consent, which is not on record ({rule})"
        ),
    }
}

fn print_rule_tables(policies: &Policies, with_built_in: bool) -> Result<()> {
    let laws = policies.state_laws.iter().filter(|_| with_built_in);
    print_section(
        &["STATE", "KIND", "RULE", "EFFECTIVE", "CONFIDENCE", "CITATION"],
        laws.map(|law| row([&law.place, &law.kind, &law.rule, &law.effective, &law.confidence, &law.citation])),
    )?;
    print_section(
        &["WAIVED LIST", "REASON"],
        policies.state_waivers.iter().map(|waiver| row([&waiver.state, &waiver.reason])),
    )?;
    let hours = policies.hours_rules.iter().filter(|rule| with_built_in || !rule.id.is_empty()).map(|rule| {
        let calls = rule.calls.strip_suffix(" calls").unwrap_or(if rule.automated_only { "automated" } else { "all" });
        row([
            &rule.place,
            calls,
            &rule.weekdays,
            &rule.saturday,
            &rule.sunday,
            &rule.holidays,
            &rule.effective,
            &rule.source,
            &rule.id,
            &rule.confidence,
            &rule.citation,
        ])
    });
    print_section(
        &[
            "HOURS IN",
            "CALLS",
            "MON-FRI",
            "SATURDAY",
            "SUNDAY",
            "HOLIDAYS",
            "EFFECTIVE",
            "SOURCE",
            "ID",
            "CONFIDENCE",
            "CITATION",
        ],
        hours,
    )?;
    let consent = policies.consent_rules.iter().filter(|rule| with_built_in || !rule.id.is_empty());
    print_section(
        &[
            "CONSENT FOR",
            "STATE",
            "CHANNEL",
            "TECHNOLOGY",
            "LINE",
            "REQUIRED",
            "UNLESS",
            "EFFECTIVE",
            "SOURCE",
            "ID",
            "CONFIDENCE",
            "CITATION",
        ],
        consent.map(|rule| {
            row([
                &rule.purpose,
                &rule.state,
                &rule.channel,
                &rule.technology,
                &rule.line_type,
                &rule.required,
                &rule.unless,
                &rule.effective,
                &rule.source,
                &rule.id,
                &rule.confidence,
                &rule.citation,
            ])
        }),
    )?;
    let attempts = policies.attempt_rules.iter().filter(|rule| with_built_in || !rule.id.is_empty());
    print_section(
        &["ATTEMPT LIMIT", "EFFECTIVE", "SOURCE", "ID", "CONFIDENCE", "CITATION"],
        attempts
            .map(|rule| row([&rule.rule, &rule.effective, &rule.source, &rule.id, &rule.confidence, &rule.citation])),
    )?;
    let closures = policies
        .closures
        .iter()
        .map(|rule| row([&rule.place, &rule.start, &rule.end, &rule.source, &rule.id, &rule.reason]));
    print_section(&["CLOSURE OF", "START", "END", "SOURCE", "ID", "REASON"], closures)
}

fn row<const N: usize>(cells: [&str; N]) -> Vec<String> {
    cells.map(String::from).into()
}

/// Prints a blank line and a table, or nothing if there are no rows.
fn print_section(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> Result<()> {
    let rows: Vec<_> = rows.collect();
    if rows.is_empty() { Ok(()) } else { output::line("").and_then(|()| output::table(header, rows)) }
}
