//! Policies and their results as text.

use anyhow::Result;
use dnc_proto::v1::{self, CheckResponse, Policies, Verdict};

use crate::{hours, output};

/// The modes, the defaults, and what was added to the built-in rules.
pub fn settings(policies: &Policies) -> Result<()> {
    output::fields([
        ("calling hours", policies.hours.clone()),
        ("consent", policies.consent.clone()),
        ("rules", policies.version.clone()),
    ])?;
    let defaults = |it: &v1::CallDefaults| {
        let whose = if it.campaign.is_empty() { "all calls".into() } else { format!("campaign {}", it.campaign) };
        row([&whose, &it.channel, &it.purpose, &it.technology])
    };
    section(&["DEFAULTS FOR", "CHANNEL", "PURPOSE", "TECHNOLOGY"], policies.defaults.iter().map(defaults))?;
    rule_tables(policies, false)?;
    crate::advice::notes(&policies.diagnostics, &policies.notes)
        .iter()
        .for_each(|note| output::note(format_args!("note: {note}")));
    Ok(())
}

/// All rules.
pub fn rules(policies: &Policies) -> Result<()> {
    output::line(format_args!("rules {}; have counsel review them", policies.version))?;
    rule_tables(policies, true)
}

/// The coming holidays.
pub fn holidays(policies: &Policies) -> Result<()> {
    let rows: Vec<_> = policies.holidays.iter().map(|it| row([&it.date, &it.place, &it.name, &it.citation])).collect();
    output::table(&["DATE", "PLACE", "HOLIDAY", "CITATION"], &rows)
}

/// The source of the rule or closure with an ID.
pub fn source_of<'a>(policies: &'a Policies, id: &str) -> Option<&'a str> {
    let hours = policies.hours_rules.iter().map(|it| (&it.id, &it.source));
    let consent = policies.consent_rules.iter().map(|it| (&it.id, &it.source));
    let mut all = hours.chain(consent).chain(policies.closures.iter().map(|it| (&it.id, &it.source)));
    all.rfind(|(known, _)| !id.is_empty() && *known == id).map(|(_, source)| source.as_str())
}

/// What the policies say against calling numbers that the lists allow: each warning once, with the first number that has it.
pub fn warnings(results: &[CheckResponse]) -> Vec<String> {
    let mut found: Vec<(String, &str, usize)> = Vec::new();
    for result in results.iter().filter(|result| result.list_verdict() == Verdict::Clear) {
        let hours = result
            .hours
            .iter()
            .filter(|it| !it.allowed)
            .map(|it| format!("outside the calling hours: {}", hours::why(it)));
        for warning in hours.chain(result.consent.iter().filter(|it| !it.allowed).map(lacking_consent)) {
            match found.iter_mut().find(|(known, ..)| *known == warning) {
                Some((.., more)) => *more += 1,
                None => found.push((warning, &result.phone_number, 0)),
            }
        }
    }
    let line = |(warning, number, more)| {
        if more == 0 { format!("{number}: {warning}") } else { format!("{number} and {more} more: {warning}") }
    };
    found.into_iter().map(line).collect()
}

fn lacking_consent(consent: &v1::ConsentCheck) -> String {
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

fn rule_tables(policies: &Policies, with_built_in: bool) -> Result<()> {
    let hours = policies.hours_rules.iter().filter(|it| with_built_in || !it.id.is_empty()).map(|it| {
        let calls = if it.automated_only { "automated" } else { "all" };
        row([
            &it.place,
            calls,
            &it.weekdays,
            &it.saturday,
            &it.sunday,
            &it.holidays,
            &it.effective,
            &it.source,
            &it.id,
            &it.citation,
        ])
    });
    section(
        &["HOURS IN", "CALLS", "MON-FRI", "SATURDAY", "SUNDAY", "HOLIDAYS", "EFFECTIVE", "SOURCE", "ID", "CITATION"],
        hours,
    )?;
    let consent = policies.consent_rules.iter().filter(|it| with_built_in || !it.id.is_empty());
    section(
        &["CONSENT FOR", "TECHNOLOGY", "LINE", "REQUIRED", "EFFECTIVE", "SOURCE", "ID", "CITATION"],
        consent.map(|it| {
            row([
                &it.purpose,
                &it.technology,
                &it.line_type,
                &it.required,
                &it.effective,
                &it.source,
                &it.id,
                &it.citation,
            ])
        }),
    )?;
    let closures =
        policies.closures.iter().map(|it| row([&it.place, &it.start, &it.end, &it.source, &it.id, &it.reason]));
    section(&["CLOSURE OF", "START", "END", "SOURCE", "ID", "REASON"], closures)
}

fn row<const N: usize>(cells: [&str; N]) -> Vec<String> {
    cells.map(|cell| if cell.is_empty() { "-" } else { cell }.to_owned()).into()
}

/// A table after a blank line, unless it has no rows.
fn section(head: &[&str], rows: impl Iterator<Item = Vec<String>>) -> Result<()> {
    let rows: Vec<_> = rows.collect();
    if rows.is_empty() { Ok(()) } else { output::line("").and_then(|()| output::table(head, &rows)) }
}
