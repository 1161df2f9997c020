//! Places: which country, and which state or province of it, an area code or calling code belongs to.
//!
//! The table is made from a maintained source (`tools/areas.py`). It can be older than an area code, so there are
//! three answers: an area is known to lie in a place, or to lie elsewhere, or neither. Whatever leads to CLEAR asks for
//! the first.

mod names;
mod regions;
mod table;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use self::regions::{BadRegion, Regions, in_words, jurisdiction};
use self::table::TABLE;
use crate::area::Area;
use crate::registry::{RegistryKind, Settings};

/// A country, or a state or province of one: `US`, `CA`, `US-TX`, `CA-ON` (ISO 3166).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Place {
    country: [u8; 2],
    /// Zeros for the whole country.
    part: [u8; 2],
}

/// Text that names no place that the table knows.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown country or state `{0}`: expected a code such as US, CA or US-TX")]
pub struct UnknownPlace(String);

// === impl Place ===

impl Place {
    /// The country of calling code 1 that is meant where nothing is said.
    pub(crate) const UNITED_STATES: Place = Place { country: *b"US", part: [0; 2] };
    pub(crate) const RHODE_ISLAND: Place = Place { country: *b"US", part: *b"RI" };

    /// The states or countries that share an area code.
    pub fn of_area(area: Area) -> &'static [Place] {
        TABLE.of(area)
    }

    /// What a registry of this kind speaks for. `None` if that is not known, or if its jurisdiction is no such thing: a
    /// state for a state's registry, a country for others. A federal one without a jurisdiction speaks for the country
    /// that its numbers are read for.
    pub fn of_registry(kind: RegistryKind, settings: &Settings) -> Option<Place> {
        let jurisdiction = settings.jurisdiction.trim();
        match kind {
            RegistryKind::State => Place::state(jurisdiction),
            RegistryKind::Federal if jurisdiction.is_empty() => match settings.reading.default_country {
                1 => Some(Place::UNITED_STATES),
                code => TABLE.only_country(Area::country(code).ok()?),
            },
            _ => jurisdiction.parse().ok().filter(|place: &Place| place.is_country()),
        }
    }

    /// A state or province, with its country or without: `US-TX`, `TX`, `on`.
    pub fn state(text: &str) -> Option<Place> {
        let named = match two_letters(text) {
            Some(part) => TABLE.places().find(|place| place.part == part),
            None => text.parse().ok(),
        };
        named.filter(|place| !place.is_country())
    }

    /// Whether the area is known to lie in it, all of it.
    pub fn contains(self, area: Area) -> bool {
        let places = TABLE.of(area);
        !places.is_empty() && places.iter().all(|place| place.is_within(self))
    }

    /// Whether the area is known to lie elsewhere. An area code that the table does not know is neither here nor there.
    pub fn excludes(self, area: Area) -> bool {
        let places = TABLE.of(area);
        !places.is_empty() && !places.iter().any(|place| place.is_within(self))
    }

    /// The areas that are known to lie in it.
    pub fn areas(self) -> impl Iterator<Item = Area> {
        (0..Area::END).filter_map(|code| Area::try_from(code).ok()).filter(move |area| self.contains(*area))
    }

    /// The country that it is, or lies in.
    pub fn country(self) -> Place {
        Place { part: [0; 2], ..self }
    }

    /// Whether it is a whole country.
    pub fn is_country(self) -> bool {
        self.part == [0; 2]
    }

    pub(crate) fn is_within(self, other: Place) -> bool {
        self == other || self.country() == other
    }
}

/// Two letters in capitals, if the text is two letters.
fn two_letters(text: &str) -> Option<[u8; 2]> {
    let letters: [u8; 2] = text.as_bytes().try_into().ok()?;
    letters.iter().all(u8::is_ascii_alphabetic).then(|| letters.map(|letter| letter.to_ascii_uppercase()))
}

impl FromStr for Place {
    type Err = UnknownPlace;

    fn from_str(text: &str) -> Result<Self, UnknownPlace> {
        let unknown = || UnknownPlace(text.chars().take(20).collect());
        // What people write for two countries, and ISO does not.
        let usual = match text {
            _ if text.eq_ignore_ascii_case("USA") => "US",
            _ if text.eq_ignore_ascii_case("UK") => "GB",
            _ => text,
        };
        let place = match usual.split_once('-') {
            Some((country, part)) => two_letters(country).zip(two_letters(part)),
            None => two_letters(usual).map(|country| (country, [0; 2])),
        };
        let (country, part) = place.ok_or_else(unknown)?;
        let place = Place { country, part };
        if TABLE.places().any(|known| known.is_within(place)) { Ok(place) } else { Err(unknown()) }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letters = |letters: [u8; 2]| letters.map(char::from);
        let [first, second] = letters(self.country);
        write!(f, "{first}{second}")?;
        if !self.is_country() {
            let [first, second] = letters(self.part);
            write!(f, "-{first}{second}")?;
        }
        Ok(())
    }
}

impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Place({self})")
    }
}

impl TryFrom<String> for Place {
    type Error = UnknownPlace;

    fn try_from(text: String) -> Result<Self, UnknownPlace> {
        text.parse()
    }
}

impl From<Place> for String {
    fn from(place: Place) -> String {
        place.to_string()
    }
}

#[cfg(test)]
mod tests;
