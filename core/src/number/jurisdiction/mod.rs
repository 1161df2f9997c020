//! Maps area codes and country calling codes ("areas") to jurisdictions: countries, states and provinces.
//!
//! `tools/areas.py` generates the table from a maintained source. An area code can be newer than the table, so a lookup
//! has three results: known to be inside a jurisdiction, known to be outside it, or unknown. A list that is declared to
//! cover a whole jurisdiction covers only the areas known to be inside it.

mod names;
mod table;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub(crate) use self::table::TABLE;
use crate::number::area::Area;

/// A country, or a state or province of one: `US`, `CA`, `US-TX`, `CA-ON` (ISO 3166).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Jurisdiction {
    country: [u8; 2],
    /// The state or province code, or zeros for the whole country.
    part: [u8; 2],
}

/// An error parsing a [`Jurisdiction`]: the code is not in the table.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown country or state `{0}`: expected a code such as US, CA or US-TX")]
pub struct ParseJurisdictionError(String);

// === impl Jurisdiction ===

impl Jurisdiction {
    /// The default country for calling code 1.
    pub const UNITED_STATES: Jurisdiction = Jurisdiction { country: *b"US", part: [0; 2] };
    pub(crate) const RHODE_ISLAND: Jurisdiction = Jurisdiction { country: *b"US", part: *b"RI" };

    /// Every state or country that has an area code. It may repeat.
    pub fn all() -> impl Iterator<Item = Jurisdiction> {
        TABLE.jurisdictions()
    }

    /// The states or countries that share an area code.
    pub fn for_area(area: Area) -> &'static [Jurisdiction] {
        TABLE.lookup(area)
    }

    /// Parses a state or province, with or without its country: `US-TX`, `TX`, `on`.
    pub fn state(text: &str) -> Option<Jurisdiction> {
        let parsed = match parse_alpha2(text) {
            Some(part) => TABLE.jurisdictions().find(|jurisdiction| jurisdiction.part == part),
            None => text.parse().ok(),
        };
        parsed.filter(|jurisdiction| !jurisdiction.is_country())
    }

    /// Returns whether `area` is known to be entirely inside this jurisdiction.
    pub fn contains(self, area: Area) -> bool {
        let jurisdictions = TABLE.lookup(area);
        !jurisdictions.is_empty() && jurisdictions.iter().all(|jurisdiction| jurisdiction.is_within(self))
    }

    /// Returns whether `area` is known to be entirely outside this jurisdiction. An area that is not in the table is
    /// neither contained nor excluded.
    pub fn excludes(self, area: Area) -> bool {
        let jurisdictions = TABLE.lookup(area);
        !jurisdictions.is_empty() && !jurisdictions.iter().any(|jurisdiction| jurisdiction.is_within(self))
    }

    /// Returns the areas known to be entirely inside this jurisdiction.
    pub fn areas(self) -> impl Iterator<Item = Area> {
        (0..Area::END).filter_map(|code| Area::try_from(code).ok()).filter(move |area| self.contains(*area))
    }

    /// Returns the enclosing country, or `self` if it is a country.
    pub fn country(self) -> Jurisdiction {
        Jurisdiction { part: [0; 2], ..self }
    }

    /// Returns whether this is a whole country.
    pub fn is_country(self) -> bool {
        self.part == [0; 2]
    }

    pub(crate) fn is_within(self, other: Jurisdiction) -> bool {
        self == other || self.country() == other
    }
}

/// Returns `text` in uppercase if it is exactly 2 ASCII letters.
pub(crate) fn parse_alpha2(text: &str) -> Option<[u8; 2]> {
    let letters: [u8; 2] = text.as_bytes().try_into().ok()?;
    letters.iter().all(u8::is_ascii_alphabetic).then(|| letters.map(|letter| letter.to_ascii_uppercase()))
}

impl FromStr for Jurisdiction {
    type Err = ParseJurisdictionError;

    fn from_str(text: &str) -> Result<Self, ParseJurisdictionError> {
        let unknown = || ParseJurisdictionError(text.chars().take(20).collect());
        // Common aliases that are not ISO 3166 alpha-2 codes.
        let code = match text {
            _ if text.eq_ignore_ascii_case("USA") => "US",
            _ if text.eq_ignore_ascii_case("UK") => "GB",
            _ => text,
        };
        let jurisdiction = match code.split_once('-') {
            Some((country, part)) => parse_alpha2(country).zip(parse_alpha2(part)),
            None => parse_alpha2(code).map(|country| (country, [0; 2])),
        };
        let (country, part) = jurisdiction.ok_or_else(unknown)?;
        let jurisdiction = Jurisdiction { country, part };
        if TABLE.jurisdictions().any(|entry| entry.is_within(jurisdiction)) { Ok(jurisdiction) } else { Err(unknown()) }
    }
}

impl fmt::Display for Jurisdiction {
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

impl fmt::Debug for Jurisdiction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Place({self})")
    }
}

impl TryFrom<String> for Jurisdiction {
    type Error = ParseJurisdictionError;

    fn try_from(text: String) -> Result<Self, ParseJurisdictionError> {
        text.parse()
    }
}

impl From<Jurisdiction> for String {
    fn from(jurisdiction: Jurisdiction) -> String {
        jurisdiction.to_string()
    }
}

#[cfg(test)]
mod tests;
