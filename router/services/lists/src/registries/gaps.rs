//! Coverage gaps: areas that a registry must cover but does not. Their numbers are UNKNOWN, so clients that read or
//! change the registry get a note about them.

use std::collections::BTreeSet;

use dnc_core::catalog::Catalog;
use dnc_core::catalog::view::{ListAvailability, RegistryCoverage};
use dnc_core::number::area::Area;
use dnc_core::registry::{Coverage, Registry, RegistryKind, SourceFile, summarize_areas};
use dnc_diagnostic::{Diagnostic, reason};
use jiff::civil::Date;

/// How many areas a message lists before it only counts the rest.
const MAX_LISTED_AREAS: usize = 6;

/// Areas whose numbers are UNKNOWN because this registry must cover them and does not.
pub fn uncovered(catalog: &Catalog, registry: &Registry) -> Vec<Area> {
    let coverage = RegistryCoverage::from_registry(registry);
    let mut missing = coverage.missing_areas().peekable();
    if missing.peek().is_none() {
        return Vec::new();
    }
    // Another registry of the same jurisdiction can supply an area that this one never covered.
    let peers =
        catalog.registries.values().filter(|other| other.kind == registry.kind && other.owner == registry.owner);
    let others: Vec<RegistryCoverage> =
        peers.filter(|other| other.id != registry.id).map(RegistryCoverage::from_registry).collect();
    let covered_by_peer =
        |area| others.iter().any(|other| other.jurisdiction == coverage.jurisdiction && other.covers(area));
    missing.filter(|area| coverage.must_cover(*area) || !covered_by_peer(*area)).collect()
}

/// Returns notes that explain why this registry keeps numbers from being CLEAR, and how to fix that.
pub fn notes(registry: &Registry, uncovered: &[Area], today: Date) -> Vec<Diagnostic> {
    let name = &registry.name;
    let mut notes = Vec::new();
    let empty = BTreeSet::new();
    let content = registry.active_version().map(|(_, content)| content).filter(|_| registry.is_in_use());
    let unconfirmed_areas = content.map_or(&empty, |content| &content.unconfirmed);
    notes.extend(unconfirmed_note(name, unconfirmed_areas));
    let uncovered: Vec<Area> = uncovered.iter().copied().filter(|area| !unconfirmed_areas.contains(area)).collect();
    if !uncovered.is_empty() {
        let reason = match (RegistryCoverage::from_registry(registry).availability, registry.kind) {
            (ListAvailability::Disabled, _) => reason!("registry_disabled", registry = name, areas = uncovered),
            // A federal gap cannot be waived, because each tenant's own settings require a federal list.
            // Reference: The federal list does not cover some area codes, so numbers there are UNKNOWN; load those that
            // you call.
            (_, RegistryKind::Federal) => reason!("federal_coverage_gap", registry = name, areas = uncovered),
            // Reference: The registry's list does not cover some area codes, so numbers there are UNKNOWN; load or
            // waive them.
            _ => reason!("coverage_gap", registry = name, areas = uncovered),
        };
        notes.push(
            reason
                .info(format!("numbers in {} are UNKNOWN until registry {name} covers them", format_areas(&uncovered))),
        );
    }
    notes.extend(
        content
            .filter(|_| registry.kind.can_expire())
            .and_then(|content| expired_note(registry, &content.coverage, today)),
    );
    notes
}

/// Returns a note describing which part of a list has expired, or `None` if no part has.
fn expired_note(registry: &Registry, coverage: &Coverage, today: Date) -> Option<Diagnostic> {
    let is_expired = |source: &SourceFile| registry.settings.age_limit().days_left(source.list_date, today) < 0;
    let numbers = match coverage {
        Coverage::Everywhere(source) => is_expired(source).then(|| "the numbers that it covers".to_owned()),
        Coverage::Areas(areas) => {
            let expired_areas: Vec<Area> =
                areas.iter().filter(|(_, source)| is_expired(source)).map(|(area, _)| *area).collect();
            (!expired_areas.is_empty()).then(|| format!("numbers in {}", format_areas(&expired_areas)))
        }
    }?;
    let (name, oldest) = (&registry.name, coverage.oldest_list_date()?);
    // Reference: The registry's list has expired, so the numbers that it covers are UNKNOWN; load a newer one.
    Some(reason!("list_expired", registry = name, date = oldest.to_string()).warning(format!(
        "the list in registry {name} has expired data, dated as early as {oldest}: {numbers} are UNKNOWN until \
         you load a newer list for them"
    )))
}

/// Returns a note, with the remedy, about areas that a list for all areas does not cover because it has no numbers in
/// them.
pub fn unconfirmed_note(registry: &str, areas: &BTreeSet<Area>) -> Option<Diagnostic> {
    (!areas.is_empty()).then(|| {
        let codes: Vec<String> = areas.iter().map(Area::to_string).collect();
        // Reference: The list has no numbers in some area codes, so numbers there are UNKNOWN; load a list that has
        // some, or force the load.
        reason!("area_codes_unconfirmed", registry, areas = codes).warning(format!(
            "the list in registry {registry} has no numbers in {}: numbers there are UNKNOWN until you load a \
             list that has some or, if none are listed there, force the load",
            codes.join(", ")
        ))
    })
}

/// Formats areas for a message, using country and state names where possible. Beyond the first few, it gives only a
/// count.
pub fn format_areas(areas: &[Area]) -> String {
    let names = summarize_areas(&areas.iter().copied().collect());
    let first = names[..names.len().min(MAX_LISTED_AREAS)].join(", ");
    match names.len().saturating_sub(MAX_LISTED_AREAS) {
        0 => first,
        more => format!("{first} and {more} other areas"),
    }
}
