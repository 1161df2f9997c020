//! Parses and formats the areas that users specify for a registry: area codes, calling codes, or whole countries and
//! states.

use std::collections::BTreeSet;

use super::{RegistryKind, Settings};
use crate::number::area::Area;
use crate::number::jurisdiction::{Jurisdiction, TABLE, parse_alpha2};

/// The areas that a user specified for a registry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Regions {
    /// Whether the registry's entire country or state was specified, which includes area codes that are not in the
    /// table yet.
    pub whole_jurisdiction: bool,
    /// The specified areas, with countries and states expanded to their known areas.
    pub areas: BTreeSet<Area>,
}

/// An invalid area specification for a registry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegionError {
    #[error(
        "invalid area `{0}`: expected an area code such as 201, a country such as +44 or GB, or a state such as US-TX"
    )]
    Unknown(String),
    #[error("`{input}` is outside this registry's jurisdiction, {jurisdiction}{hint}")]
    Outside {
        input: String,
        jurisdiction: Jurisdiction,
        /// A message suffix that suggests the state a 2-letter code may have meant, or empty.
        hint: String,
    },
    /// The jurisdiction has no area code or calling code to itself.
    #[error("{0} shares its area code or calling code with other jurisdictions: specify the code instead")]
    Shared(Jurisdiction),
}

// === impl Regions ===

impl Regions {
    /// Parses area specifications for a registry. A 2-letter code is tried as a state first for a state registry (`IN`
    /// is Indiana), and as a country first otherwise (`IN` is India).
    pub fn parse<T: AsRef<str>>(texts: &[T], kind: RegistryKind, settings: &Settings) -> Result<Regions, RegionError> {
        let allowed = official_jurisdiction(kind, settings);
        let mut regions = Regions::default();
        for text in texts.iter().map(|text| text.as_ref().trim()) {
            if let Ok(area) = text.parse::<Area>() {
                regions.areas.insert(area);
                continue;
            }
            let requested =
                parse_jurisdiction(text, kind).ok_or_else(|| RegionError::Unknown(text.chars().take(20).collect()))?;
            if let Some(allowed) = allowed.filter(|allowed| !requested.is_within(*allowed)) {
                return Err(RegionError::Outside {
                    input: text.into(),
                    jurisdiction: allowed,
                    hint: state_hint(text, requested),
                });
            }
            if requested.areas().next().is_none() {
                return Err(RegionError::Shared(requested));
            }
            regions.areas.extend(requested.areas());
            regions.whole_jurisdiction |= allowed == Some(requested);
        }
        Ok(regions)
    }

    /// Rejects areas that are known to be outside the registry's jurisdiction.
    pub fn check_jurisdiction(self, kind: RegistryKind, settings: &Settings) -> Result<Regions, RegionError> {
        let Some(jurisdiction) = official_jurisdiction(kind, settings) else {
            return Ok(self);
        };
        match self.areas.iter().find(|area| jurisdiction.excludes(**area)) {
            Some(area) => Err(RegionError::Outside { input: area.to_string(), jurisdiction, hint: String::new() }),
            None => Ok(self),
        }
    }
}

/// Returns the jurisdiction that a registry's lists are limited to. Only federal and state registries have one.
pub fn official_jurisdiction(kind: RegistryKind, settings: &Settings) -> Option<Jurisdiction> {
    let is_official = matches!(kind, RegistryKind::Federal | RegistryKind::State);
    Jurisdiction::for_registry(kind, settings).filter(|_| is_official)
}

/// Parses a country or state. `kind` decides ambiguous 2-letter codes.
fn parse_jurisdiction(text: &str, kind: RegistryKind) -> Option<Jurisdiction> {
    let country = || text.parse().ok();
    match kind {
        RegistryKind::State => Jurisdiction::state(text).or_else(country),
        _ => country().or_else(|| Jurisdiction::state(text)),
    }
}

/// Suggests the full state code if a 2-letter country code also names a state. Returns an empty string otherwise.
fn state_hint(text: &str, parsed: Jurisdiction) -> String {
    let state = parse_alpha2(text).and_then(|_| Jurisdiction::state(text)).filter(|state| *state != parsed);
    state.map_or_else(String::new, |state| format!("; for the state, write {state}"))
}

/// Formats areas compactly for display, replacing the complete set of a country or state with its code.
pub fn summarize_areas(areas: &BTreeSet<Area>) -> Vec<String> {
    let mut remaining = areas.clone();
    let mut names = Vec::new();
    let jurisdictions: BTreeSet<Jurisdiction> = areas.iter().flat_map(|area| TABLE.lookup(*area)).copied().collect();
    let countries: BTreeSet<Jurisdiction> = jurisdictions.iter().map(|candidate| candidate.country()).collect();
    for candidate in countries.into_iter().chain(jurisdictions) {
        let candidate_areas: BTreeSet<Area> = candidate.areas().collect();
        if candidate_areas.len() > 1 && candidate_areas.is_subset(&remaining) {
            remaining.retain(|area| !candidate_areas.contains(area));
            names.push(candidate.to_string());
        }
    }
    names.extend(remaining.iter().map(Area::to_string));
    names
}

// === impl Jurisdiction ===

impl Jurisdiction {
    /// Returns the jurisdiction that a registry covers: a state for a state registry, and a country for other kinds.
    /// Returns `None` if the setting is unknown or at the wrong level. A federal registry without the setting covers
    /// the default country of its numbers.
    pub fn for_registry(kind: RegistryKind, settings: &Settings) -> Option<Jurisdiction> {
        let jurisdiction = settings.jurisdiction.trim();
        match kind {
            RegistryKind::State => Jurisdiction::state(jurisdiction),
            RegistryKind::Federal if jurisdiction.is_empty() => match settings.reading.default_country {
                1 => Some(Jurisdiction::UNITED_STATES),
                code => TABLE.only_country(Area::country(code).ok()?),
            },
            _ => jurisdiction.parse().ok().filter(|parsed: &Jurisdiction| parsed.is_country()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(texts: &[&str], kind: RegistryKind, jurisdiction: &str) -> Result<Regions, RegionError> {
        let settings = Settings { jurisdiction: jurisdiction.into(), ..Settings::default() };
        Regions::parse(texts, kind, &settings)?.check_jurisdiction(kind, &settings)
    }

    fn areas(texts: &[&str]) -> BTreeSet<Area> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn whole_jurisdiction_is_set_only_for_the_registrys_own() {
        let texas = parse(&["tx"], RegistryKind::State, "TX").unwrap();
        assert!(texas.whole_jurisdiction && texas.areas.is_superset(&areas(&["214", "512"])));
        let federal = parse(&["tx", "+1212", "201"], RegistryKind::Federal, "US").unwrap();
        assert!(!federal.whole_jurisdiction && federal.areas.is_superset(&areas(&["214", "212", "201"])));
        assert!(!federal.areas.contains(&"202".parse().unwrap()));
        let partner = parse(&["GB", "CA", "+33"], RegistryKind::Partner, "").unwrap();
        assert!(!partner.whole_jurisdiction && partner.areas.is_superset(&areas(&["+44", "416", "+33"])));
    }

    #[test]
    fn ambiguous_code_is_a_state_only_for_state_registries() {
        let indiana = parse(&["IN"], RegistryKind::State, "IN").unwrap();
        assert!(indiana.whole_jurisdiction && indiana.areas.contains(&"317".parse().unwrap()));
        assert_eq!(parse(&["IN"], RegistryKind::Partner, "").unwrap().areas, areas(&["+91"]));
        let message = parse(&["IN"], RegistryKind::Federal, "US").unwrap_err().to_string();
        assert!(message.contains("outside this registry's jurisdiction, US") && message.contains("US-IN"), "{message}");
    }

    #[test]
    fn outside_areas_are_rejected_and_unknown_areas_accepted() {
        for (text, kind, jurisdiction) in [
            ("604", RegistryKind::Federal, "US"),
            ("CA", RegistryKind::Federal, "US"),
            ("+44", RegistryKind::Federal, ""),
            ("201", RegistryKind::Federal, "CA"),
            ("212", RegistryKind::State, "TX"),
            ("US", RegistryKind::State, "TX"),
            ("FL", RegistryKind::State, "TX"),
        ] {
            let result = parse(&[text], kind, jurisdiction);
            assert!(matches!(result, Err(RegionError::Outside { .. })), "{text} {jurisdiction}: {result:?}");
        }
        // A toll-free code, an unassigned code, and a registry with an unknown jurisdiction.
        for (text, kind, jurisdiction) in [
            ("800", RegistryKind::Federal, "US"),
            ("999", RegistryKind::State, "TX"),
            ("604", RegistryKind::State, "?"),
        ] {
            assert_eq!(parse(&[text], kind, jurisdiction).unwrap().areas, areas(&[text]));
        }
    }

    #[test]
    fn invalid_and_shared_names_are_rejected() {
        for text in ["", "Texas", "20", "XX", "US-XX", "+1"] {
            assert!(matches!(parse(&[text], RegistryKind::Federal, "US"), Err(RegionError::Unknown(_))), "{text}");
        }
        assert!(matches!(parse(&["KZ"], RegistryKind::Partner, ""), Err(RegionError::Shared(_))));
    }

    #[test]
    fn summary_collapses_complete_jurisdictions() {
        let texas: BTreeSet<Area> = Jurisdiction::state("TX").unwrap().areas().collect();
        let mut all = texas.clone();
        all.extend(areas(&["+44", "302"]));
        assert_eq!(summarize_areas(&all), ["US-TX", "+44", "302"]);
        all.remove(&"214".parse().unwrap());
        assert_eq!(summarize_areas(&all).len(), all.len());
        let canada: Jurisdiction = "CA".parse().unwrap();
        assert_eq!(summarize_areas(&canada.areas().collect()), ["CA"]);
    }
}
