//! Areas as people name them for a registry: by area code or calling code, or by the country or state that they make up.

use std::collections::BTreeSet;

use super::{Place, two_letters};
use crate::area::Area;
use crate::registry::{RegistryKind, Settings};

/// The areas that were named for a registry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Regions {
    /// All of its country or state was named as such, with area codes that no table knows yet.
    pub whole: bool,
    /// The areas that are known to be meant.
    pub areas: BTreeSet<Area>,
}

/// Why a text names no areas of a registry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadRegion {
    /// Neither an area nor a place.
    #[error(
        "invalid area `{0}`: expected an area code such as 201, a country such as +44 or GB, or a state such as US-TX"
    )]
    Unknown(String),
    /// The registry speaks for another place.
    #[error("`{named}` is outside this registry's jurisdiction, {place}{hint}")]
    Outside {
        /// What was named.
        named: String,
        /// The registry's place.
        place: Place,
        /// The place that two letters may have been meant for.
        hint: String,
    },
    /// A place that has no code of its own.
    #[error("{0} shares its area code or calling code with other jurisdictions: specify the code instead")]
    Shared(Place),
}

// === impl Regions ===

impl Regions {
    /// Reads what is named for a registry. Two letters are a state where the registry is a state's (`IN` is Indiana), and
    /// elsewhere a country if there is one (`IN` is India).
    pub fn read<T: AsRef<str>>(texts: &[T], kind: RegistryKind, settings: &Settings) -> Result<Regions, BadRegion> {
        let own = jurisdiction(kind, settings);
        let mut regions = Regions::default();
        for text in texts.iter().map(|text| text.as_ref().trim()) {
            if let Ok(area) = text.parse::<Area>() {
                regions.areas.insert(area);
                continue;
            }
            let place = named(text, kind).ok_or_else(|| BadRegion::Unknown(text.chars().take(20).collect()))?;
            if let Some(own) = own.filter(|own| !place.is_within(*own)) {
                return Err(BadRegion::Outside { named: text.into(), place: own, hint: also(text, place) });
            }
            if place.areas().next().is_none() {
                return Err(BadRegion::Shared(place));
            }
            regions.areas.extend(place.areas());
            regions.whole |= own == Some(place);
        }
        Ok(regions)
    }

    /// Refuses areas that are known to lie outside of what the registry speaks for.
    pub fn within(self, kind: RegistryKind, settings: &Settings) -> Result<Regions, BadRegion> {
        let Some(place) = jurisdiction(kind, settings) else {
            return Ok(self);
        };
        match self.areas.iter().find(|area| place.excludes(**area)) {
            Some(area) => Err(BadRegion::Outside { named: area.to_string(), place, hint: String::new() }),
            None => Ok(self),
        }
    }
}

/// The place beyond which a registry's lists say nothing: there is one for the lists of countries and states.
pub fn jurisdiction(kind: RegistryKind, settings: &Settings) -> Option<Place> {
    let is_official = matches!(kind, RegistryKind::Federal | RegistryKind::State);
    Place::of_registry(kind, settings).filter(|_| is_official)
}

/// The place that a text names in the words of such a registry.
fn named(text: &str, kind: RegistryKind) -> Option<Place> {
    let country = || text.parse().ok();
    match kind {
        RegistryKind::State => Place::state(text).or_else(country),
        _ => country().or_else(|| Place::state(text)),
    }
}

/// Two letters that name a country may have been meant for a state.
fn also(text: &str, place: Place) -> String {
    let state = two_letters(text).and_then(|_| Place::state(text)).filter(|state| *state != place);
    state.map_or_else(String::new, |state| format!("; for the state, write {state}"))
}

/// Areas in few words, for people: those that make up a country or a state go by its name.
pub fn in_words(areas: &BTreeSet<Area>) -> Vec<String> {
    let mut left = areas.clone();
    let mut words = Vec::new();
    let places: BTreeSet<Place> = areas.iter().flat_map(|area| super::table::TABLE.of(*area)).copied().collect();
    let countries: BTreeSet<Place> = places.iter().map(|place| place.country()).collect();
    for place in countries.into_iter().chain(places) {
        let own: BTreeSet<Area> = place.areas().collect();
        if own.len() > 1 && own.is_subset(&left) {
            left.retain(|area| !own.contains(area));
            words.push(place.to_string());
        }
    }
    words.extend(left.iter().map(Area::to_string));
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(texts: &[&str], kind: RegistryKind, jurisdiction: &str) -> Result<Regions, BadRegion> {
        let settings = Settings { jurisdiction: jurisdiction.into(), ..Settings::default() };
        Regions::read(texts, kind, &settings)?.within(kind, &settings)
    }

    fn areas(texts: &[&str]) -> BTreeSet<Area> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn a_place_stands_for_its_areas_and_the_registrys_own_for_all_there_are() {
        let texas = read(&["tx"], RegistryKind::State, "TX").unwrap();
        assert!(texas.whole && texas.areas.is_superset(&areas(&["214", "512"])));
        let federal = read(&["tx", "+1212", "201"], RegistryKind::Federal, "US").unwrap();
        assert!(!federal.whole && federal.areas.is_superset(&areas(&["214", "212", "201"])));
        assert!(!federal.areas.contains(&"202".parse().unwrap()));
        let partner = read(&["GB", "CA", "+33"], RegistryKind::Partner, "").unwrap();
        assert!(!partner.whole && partner.areas.is_superset(&areas(&["+44", "416", "+33"])));
    }

    #[test]
    fn two_letters_are_a_state_in_the_words_of_states_and_a_country_elsewhere() {
        let indiana = read(&["IN"], RegistryKind::State, "IN").unwrap();
        assert!(indiana.whole && indiana.areas.contains(&"317".parse().unwrap()));
        assert_eq!(read(&["IN"], RegistryKind::Partner, "").unwrap().areas, areas(&["+91"]));
        let meant = read(&["IN"], RegistryKind::Federal, "US").unwrap_err().to_string();
        assert!(meant.contains("outside this registry's jurisdiction, US") && meant.contains("US-IN"), "{meant}");
    }

    #[test]
    fn what_lies_outside_of_the_registrys_place_is_refused_and_what_nobody_knows_is_not() {
        for (text, kind, jurisdiction) in [
            ("604", RegistryKind::Federal, "US"),
            ("CA", RegistryKind::Federal, "US"),
            ("+44", RegistryKind::Federal, ""),
            ("201", RegistryKind::Federal, "CA"),
            ("212", RegistryKind::State, "TX"),
            ("US", RegistryKind::State, "TX"),
            ("FL", RegistryKind::State, "TX"),
        ] {
            let refused = read(&[text], kind, jurisdiction);
            assert!(matches!(refused, Err(BadRegion::Outside { .. })), "{text} {jurisdiction}: {refused:?}");
        }
        // Toll-free numbers, a code that is not in use yet, and registries whose place nobody knows.
        for (text, kind, jurisdiction) in [
            ("800", RegistryKind::Federal, "US"),
            ("999", RegistryKind::State, "TX"),
            ("604", RegistryKind::State, "?"),
        ] {
            assert_eq!(read(&[text], kind, jurisdiction).unwrap().areas, areas(&[text]));
        }
    }

    #[test]
    fn what_names_no_area_is_refused_with_what_would() {
        for text in ["", "Texas", "20", "XX", "US-XX", "+1"] {
            assert!(matches!(read(&[text], RegistryKind::Federal, "US"), Err(BadRegion::Unknown(_))), "{text}");
        }
        assert!(matches!(read(&["KZ"], RegistryKind::Partner, ""), Err(BadRegion::Shared(_))));
    }

    #[test]
    fn areas_that_make_up_a_place_go_by_its_name() {
        let texas: BTreeSet<Area> = Place::state("TX").unwrap().areas().collect();
        let mut all = texas.clone();
        all.extend(areas(&["+44", "302"]));
        assert_eq!(in_words(&all), ["US-TX", "+44", "302"]);
        all.remove(&"214".parse().unwrap());
        assert_eq!(in_words(&all).len(), all.len());
        let canada: Place = "CA".parse().unwrap();
        assert_eq!(in_words(&canada.areas().collect()), ["CA"]);
    }
}
