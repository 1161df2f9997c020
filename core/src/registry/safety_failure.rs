//! Failed safety checks, which keep an imported list from becoming active until an operator forces it.

use std::fmt;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::number::area::Area;

/// A message names at most this many areas, and counts the rest.
const MAX_AREAS_SHOWN: usize = 10;

/// A reason why an import must not replace the active version unless it is forced. If no area is given, it applies to
/// the whole registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SafetyFailure {
    /// The imported list is older than the active version.
    Older {
        areas: Vec<Area>,
        /// The date of the imported list.
        #[serde(rename = "list")]
        list_date: Date,
        /// The date through which the active version has data.
        #[serde(rename = "known")]
        current_through: Date,
    },
    /// Change lists may be missing between the active version and the imported changes.
    Gap {
        areas: Vec<Area>,
        /// The date through which the active version has data.
        #[serde(rename = "known")]
        current_through: Date,
        /// The date of the first imported change.
        #[serde(rename = "first")]
        first_change: Date,
    },
    /// The import removes more numbers than the registry's limit allows.
    Drops {
        /// The affected area.
        area: Option<Area>,
        /// The count of numbers before the import.
        before: u64,
        /// The count of numbers after the import.
        after: u64,
        /// The count of numbers removed.
        dropped: u64,
    },
    /// The list grows more than the registry's limit allows.
    Grows {
        /// The affected area.
        area: Option<Area>,
        /// The count of numbers before the import.
        before: u64,
        /// The count of numbers after the import.
        after: u64,
    },
    /// The list has no numbers in areas that it covers, so every number there would be CLEAR.
    Empty { areas: Vec<Area> },
    /// The version was imported by an older release that did not run all of these checks.
    #[serde(rename = "Unjudged")]
    Unchecked,
    /// A file ends at a spreadsheet's row limit. Stored from feature level 6.
    RowLimit { file: String, limit: u64 },
    /// The first list of these areas stops far short of their last exchange. Stored from feature level 6.
    EndsEarly { areas: Vec<Area> },
}

// === impl SafetyFailure ===

impl SafetyFailure {
    /// Returns the name used in the API. Released clients accept no other names.
    pub fn as_str(&self) -> &'static str {
        match self {
            SafetyFailure::Older { .. } => "older",
            SafetyFailure::Gap { .. } => "gap",
            SafetyFailure::Drops { .. } | SafetyFailure::RowLimit { .. } | SafetyFailure::EndsEarly { .. } => "drops",
            SafetyFailure::Grows { .. } => "grows",
            SafetyFailure::Empty { .. } => "empty",
            SafetyFailure::Unchecked => "unjudged",
        }
    }

    /// Returns the affected areas. Empty means the whole registry.
    pub fn areas(&self) -> &[Area] {
        match self {
            SafetyFailure::Older { areas, .. }
            | SafetyFailure::Gap { areas, .. }
            | SafetyFailure::Empty { areas }
            | SafetyFailure::EndsEarly { areas } => areas,
            SafetyFailure::Drops { area, .. } | SafetyFailure::Grows { area, .. } => area.as_slice(),
            SafetyFailure::Unchecked | SafetyFailure::RowLimit { .. } => &[],
        }
    }

    /// Suggests a fix other than forcing the import.
    pub fn remedy(&self) -> &'static str {
        match self {
            SafetyFailure::Older { .. } => "load the newest list",
            SafetyFailure::Gap { .. } => "load the missing change lists and then these again, or load the full list",
            SafetyFailure::Drops { .. } => {
                "confirm that the list is complete and is for this registry; a partner, litigation or wireless \
                 list can also be added to instead of replaced"
            }
            SafetyFailure::Grows { .. } => "confirm that the list is for this registry",
            SafetyFailure::Empty { .. } => "cover only the area codes that the list is for",
            SafetyFailure::Unchecked => "load the list again",
            SafetyFailure::RowLimit { .. } => "load the publisher's original file, without saving it in a spreadsheet",
            SafetyFailure::EndsEarly { .. } => "download the file again and compare its size",
        }
    }
}

impl fmt::Display for SafetyFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scope = DisplayAreas(self.areas());
        match self {
            SafetyFailure::Older { list_date, current_through, .. } => {
                write!(
                    f,
                    "{scope}: the list is dated {list_date}, but the active version has data through {current_through}"
                )
            }
            SafetyFailure::Gap { current_through, first_change, .. } => write!(
                f,
                "{scope}: a change list may be missing, because the active version has data through {current_through} and \
                 these changes start on {first_change}"
            ),
            SafetyFailure::Drops { before, dropped, .. } => write!(f, "{scope}: removes {dropped} of {before} numbers"),
            SafetyFailure::Grows { before, after, .. } => write!(f, "{scope}: grows from {before} to {after} numbers"),
            SafetyFailure::Empty { .. } => {
                write!(f, "{scope}: the list has no numbers there, so every number would be CLEAR")
            }
            SafetyFailure::RowLimit { file, limit } => write!(
                f,
                "the file {file} looks cut off, because it ends at Excel's limit of {limit} rows; any later numbers \
                 would not be blocked"
            ),
            SafetyFailure::EndsEarly { .. } => write!(
                f,
                "{scope}: the list looks cut off, because it stops far short of exchange 999; any later numbers would \
                 not be blocked"
            ),
            SafetyFailure::Unchecked => {
                f.write_str("the version was loaded by an older release without the current safety checks")
            }
        }
    }
}

/// Formats areas for use in a message.
struct DisplayAreas<'a>(&'a [Area]);

impl fmt::Display for DisplayAreas<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            [] => f.write_str("the whole registry"),
            [area] => write!(f, "area code {area}"),
            areas => {
                let shown: Vec<String> = areas.iter().take(MAX_AREAS_SHOWN).map(Area::to_string).collect();
                write!(f, "area codes {}", shown.join(", "))?;
                match areas.len().saturating_sub(MAX_AREAS_SHOWN) {
                    0 => Ok(()),
                    more => write!(f, " and {more} more"),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    #[test]
    fn message_names_areas_and_reason() {
        let areas: Vec<Area> = (201..213).map(|code| Area::nanp(code).expect("an area code")).collect();
        let (list_date, current_through) = (date(2026, 11, 1), date(2026, 11, 9));
        let older =
            |areas: &[Area]| SafetyFailure::Older { areas: areas.to_vec(), list_date, current_through }.to_string();
        assert!(older(&areas[..1]).starts_with("area code 201: the list is dated 2026-11-01"));
        assert!(older(&areas).starts_with("area codes 201, 202") && older(&areas).contains("210 and 2 more"));
        assert!(older(&[]).starts_with("the whole registry"));
        let drops = SafetyFailure::Drops { area: None, before: 20, after: 20, dropped: 19 };
        assert_eq!(drops.to_string(), "the whole registry: removes 19 of 20 numbers");
    }
}
