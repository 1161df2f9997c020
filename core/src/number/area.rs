//! Areas, the unit of list coverage: an area code in North America, and a whole country elsewhere.
//!
//! A registry covers only some areas, and cannot show that a number outside them is unlisted. A *block* is the 10,000
//! numbers that differ only in their last 4 digits.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::number::block::BlockId;
use crate::number::{MAX_DIGITS, MIN_DIGITS, PhoneNumber};

/// An area code of the North American Numbering Plan (NANP), or the calling code of another country.
///
/// Formatted and parsed as `201` or `+65`. Internally, an area code includes the country digit (1201), so the two kinds
/// cannot collide: NANP areas are 1000 to 1999, and country codes are below 1000.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "u16", into = "u16")]
pub struct Area(u16);

/// The string or integer is not a valid area.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid area code: expected one such as 201 or 1201, or a country code such as +65")]
pub struct AreaError;

// === impl Area ===

impl Area {
    /// The exclusive upper bound of [`Self::to_u16`].
    pub const END: u16 = 2_000;

    pub fn from_number(number: PhoneNumber) -> Self {
        number.area()
    }

    /// The North American area with this 3-digit code. Unassigned codes are accepted, because lists contain them.
    pub fn nanp(area_code: u16) -> Result<Self, AreaError> {
        match area_code {
            0..=999 => Ok(Self(1_000 + area_code)),
            _ => Err(AreaError),
        }
    }

    /// The country with this calling code. Rejects code 1, which is divided into area codes.
    pub fn country(code: u16) -> Result<Self, AreaError> {
        if is_country_code(code) && code != 1 { Ok(Self(code)) } else { Err(AreaError) }
    }

    /// Skips validation: `code` must come from a valid phone number.
    pub(crate) const fn from_code(code: u16) -> Self {
        Self(code)
    }

    /// The area as an integer: 1201 for area code 201, 65 for Singapore.
    pub const fn to_u16(self) -> u16 {
        self.0
    }

    /// Whether this is an area code of the North American plan.
    pub const fn is_nanp(self) -> bool {
        self.0 >= 1_000
    }

    #[inline]
    pub fn contains(self, number: PhoneNumber) -> bool {
        number.area() == self
    }

    /// The 1,000 block IDs of a North American area, such as 1201000 to 1201999. Returns `None` for other countries,
    /// whose numbers vary in length: see [`Self::block_ranges`].
    pub fn blocks(self) -> Option<RangeInclusive<u64>> {
        self.is_nanp().then(|| u64::from(self.0) * 1_000..=u64::from(self.0) * 1_000 + 999)
    }

    /// The ranges of block IDs that can contain this area's numbers: one range in North America, and one per number
    /// length elsewhere.
    pub fn block_ranges(self) -> Vec<RangeInclusive<u64>> {
        if let Some(range) = self.blocks() {
            return vec![range];
        }
        let code = u64::from(self.0);
        let code_digits = self.0.checked_ilog10().map_or(1, |log| log + 1);
        (MIN_DIGITS..=MAX_DIGITS)
            .map(|digits| {
                // Cannot underflow: a block ID is a number without its last 4 digits, so it has at least 3 digits, as
                // many as the longest country code.
                let scale = 10_u64.pow(digits - 4 - code_digits);
                code * scale..=code * scale + (scale - 1)
            })
            .collect()
    }

    /// Whether the block can hold numbers of this area.
    pub fn contains_block(self, block: BlockId) -> bool {
        block.area() == Some(self)
    }
}

impl fmt::Display for Area {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_nanp() { write!(f, "{:03}", self.0 - 1_000) } else { write!(f, "+{}", self.0) }
    }
}

impl fmt::Debug for Area {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Area({self})")
    }
}

impl FromStr for Area {
    type Err = AreaError;

    fn from_str(text: &str) -> Result<Self, AreaError> {
        let (plus, digits) = match text.strip_prefix('+') {
            Some(digits) => (true, digits),
            None => (false, text),
        };
        if digits.len() > 4 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(AreaError);
        }
        let value: u16 = digits.parse().map_err(|_| AreaError)?;
        match (digits.len(), plus) {
            (4, _) if value / 1_000 == 1 => Ok(Self(value)),
            (3, false) => Self::nanp(value),
            (1..=3, true) if !digits.starts_with('0') => Self::country(value),
            _ => Err(AreaError),
        }
    }
}

impl TryFrom<u16> for Area {
    type Error = AreaError;

    fn try_from(code: u16) -> Result<Self, AreaError> {
        match code {
            1_000..=1_999 => Ok(Self(code)),
            _ => Self::country(code),
        }
    }
}

impl From<Area> for u16 {
    fn from(area: Area) -> u16 {
        area.0
    }
}

/// Extracts the country code from the first 3 digits (200 to 999) of a number outside North America.
///
/// Country codes are prefix-free: they are 1, 7, the 2-digit ITU-T E.164 codes listed here, and otherwise 3 digits
/// long.
pub(crate) const fn country_code_of(leading: u16) -> u16 {
    let first_two = leading / 10;
    match first_two {
        70..=79 => 7,
        20 | 27 | 30..=34 | 36 | 39 | 40 | 41 | 43..=49 | 51..=58 | 60..=66 | 81 | 82 | 84 | 86 | 90..=95 | 98 => {
            first_two
        }
        _ => leading,
    }
}

/// Whether `code` is a possible country calling code: 1, or a result of [`country_code_of`].
pub const fn is_country_code(code: u16) -> bool {
    match code {
        1 | 7 => true,
        20..=99 => country_code_of(code * 10) == code,
        200..=999 => country_code_of(code) == code,
        _ => false,
    }
}

/// A set of area codes and country codes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AreaSet {
    All,
    #[serde(rename = "These")]
    Only(BTreeSet<Area>),
}

// === impl AreaSet ===

impl AreaSet {
    pub fn contains(&self, area: Area) -> bool {
        match self {
            AreaSet::All => true,
            AreaSet::Only(areas) => areas.contains(&area),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn number(text: &str) -> PhoneNumber {
        PhoneNumber::parse(text).unwrap()
    }

    #[test]
    fn number_maps_to_area_code_or_country() {
        for (text, area) in [
            ("2015550100", "201"),
            ("+65 6123 4567", "+65"),
            ("+44 20 7946 0958", "+44"),
            ("+7 495 123 45 67", "+7"),
            ("+353 1 234 5678", "+353"),
            ("+212 5 1234 5678", "+212"),
            ("+2121234", "+212"),
            ("+98 21 1234 5678", "+98"),
            ("+998 71 123 4567", "+998"),
        ] {
            assert_eq!(Area::from_number(number(text)).to_string(), area);
            assert_eq!(area.parse(), Ok(Area::from_number(number(text))));
        }
    }

    #[test]
    fn area_code_differs_from_same_country_code() {
        let new_york: Area = "212".parse().unwrap();
        let morocco: Area = "+212".parse().unwrap();
        assert_ne!(new_york, morocco);
        assert_eq!("1212".parse(), Ok(new_york));
        assert_eq!("+1212".parse(), Ok(new_york));
    }

    #[test]
    fn invalid_areas_are_rejected() {
        for text in ["", "+", "1", "+1", "65", "20", "2201", "12012", "+0", "+065", "+201", "abc", "+6a", "2 1", "٢٠١"]
        {
            assert_eq!(text.parse::<Area>(), Err(AreaError), "{text}");
        }
    }

    #[test]
    fn area_code_spans_1000_blocks() {
        let area: Area = "201".parse().unwrap();
        assert_eq!(area.blocks(), Some(1_201_000..=1_201_999));
        assert_eq!("+65".parse::<Area>().unwrap().blocks(), None);
    }

    #[test]
    fn deserialization_validates_area() {
        assert_eq!(serde_json::to_string(&"201".parse::<Area>().unwrap()).unwrap(), "1201");
        for text in ["1", "0", "650", "2000", "65535"] {
            assert!(serde_json::from_str::<Area>(text).is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn display_round_trips(code in any::<u16>()) {
            if let Ok(area) = Area::try_from(code) {
                prop_assert_eq!(area.to_string().parse(), Ok(area));
                prop_assert_eq!(area.to_u16(), code);
            }
        }

        #[test]
        fn block_ranges_cover_exactly_the_area(
            value in 1_000_000_u64..1_000_000_000_000_000, code in 2_u16..2_000,
        ) {
            if let (Ok(number), Ok(area)) = (PhoneNumber::from_u64(value), Area::try_from(code)) {
                for area in [area, number.area()] {
                    let inside = area.block_ranges().iter().any(|range| range.contains(&number.block().0));
                    prop_assert_eq!(inside, area.contains(number));
                    prop_assert_eq!(area.contains_block(number.block()), area.contains(number));
                }
            }
        }
    }
}
