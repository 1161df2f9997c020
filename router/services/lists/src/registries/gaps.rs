//! What a registry owes and does not cover: numbers there are UNKNOWN, and whoever shows or changes the registry is told so.

use std::collections::BTreeSet;

use dnc_core::area::Area;
use dnc_core::catalog::Catalog;
use dnc_core::place::in_words;
use dnc_core::registry::{Coverage, Registry, RegistryKind, Source};
use dnc_core::view::{Presence, Reach};
use dnc_diagnostic::{Diagnostic, reason};
use jiff::civil::Date;

/// Areas that are named before the rest is only counted.
const NAMED: usize = 6;

/// Areas whose numbers are UNKNOWN because this registry must cover them and does not.
pub fn uncovered(catalog: &Catalog, registry: &Registry) -> Vec<Area> {
    let reach = Reach::of(registry);
    let mut lacks = reach.lacks().peekable();
    if lacks.peek().is_none() {
        return Vec::new();
    }
    // What it never had, another list of its place makes up for.
    let alike =
        catalog.registries.values().filter(|other| other.kind == registry.kind && other.owner == registry.owner);
    let others: Vec<Reach> = alike.filter(|other| other.id != registry.id).map(Reach::of).collect();
    let made_up = |area| others.iter().any(|other| other.place == reach.place && other.covers(area));
    lacks.filter(|area| reach.owes(*area) || !made_up(*area)).collect()
}

/// What keeps numbers from being CLEAR because of this registry, and what is to be done about it, for people.
pub fn notes(registry: &Registry, uncovered: &[Area], today: Date) -> Vec<Diagnostic> {
    let name = &registry.name;
    let mut notes = Vec::new();
    let none = BTreeSet::new();
    let content = registry.active_version().map(|(_, content)| content).filter(|_| registry.is_consulted());
    let silent = content.map_or(&none, |content| &content.unconfirmed);
    notes.extend(unconfirmed(name, silent));
    let uncovered: Vec<Area> = uncovered.iter().copied().filter(|area| !silent.contains(area)).collect();
    if !uncovered.is_empty() {
        let reason = match (Reach::of(registry).presence, registry.kind) {
            (Presence::Disabled, _) => reason!("registry_disabled", registry = name, areas = uncovered),
            // It cannot be waived, because tenants require a federal list themselves.
            (_, RegistryKind::Federal) => reason!("federal_coverage_gap", registry = name, areas = uncovered),
            _ => reason!("coverage_gap", registry = name, areas = uncovered),
        };
        notes.push(
            reason.message(format!("numbers in {} are UNKNOWN until registry {name} covers them", named(&uncovered))),
        );
    }
    notes.extend(
        content.filter(|_| registry.kind.ages()).and_then(|content| expired(registry, &content.coverage, today)),
    );
    notes
}

/// A note that names the expired part of a list, if there is one.
fn expired(registry: &Registry, coverage: &Coverage, today: Date) -> Option<Diagnostic> {
    let is_expired = |source: &Source| source.age_days(today) > i64::from(registry.settings.max_age_days);
    let numbers = match coverage {
        Coverage::Everywhere(source) => is_expired(source).then(|| "the numbers that it covers".to_owned()),
        Coverage::Areas(areas) => {
            let old: Vec<Area> = areas.iter().filter(|(_, source)| is_expired(source)).map(|(area, _)| *area).collect();
            (!old.is_empty()).then(|| format!("numbers in {}", named(&old)))
        }
    }?;
    let (name, oldest) = (&registry.name, coverage.oldest()?);
    Some(reason!("list_expired", registry = name, date = oldest.to_string()).message(format!(
        "the list in registry {name} has expired data, dated as early as {oldest}: {numbers} are UNKNOWN until \
         you load a newer list for them"
    )))
}

/// That a list of everything does not speak for some areas, since it has no number there, and what is to be done about it.
pub fn unconfirmed(registry: &str, areas: &BTreeSet<Area>) -> Option<Diagnostic> {
    (!areas.is_empty()).then(|| {
        let codes: Vec<String> = areas.iter().map(Area::to_string).collect();
        reason!("area_codes_unconfirmed", registry, areas = codes).message(format!(
            "the list in registry {registry} has no numbers in {}: numbers there are UNKNOWN until you load a \
             list that has some or, if none are listed there, force the load",
            codes.join(", ")
        ))
    })
}

/// Some areas, countries and states by their names; many are only counted.
pub fn named(areas: &[Area]) -> String {
    let words = in_words(&areas.iter().copied().collect());
    let first = words[..words.len().min(NAMED)].join(", ");
    match words.len().saturating_sub(NAMED) {
        0 => first,
        more => format!("{first} and {more} other areas"),
    }
}
