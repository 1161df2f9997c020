//! What speaks against a load: it waits until somebody says that it is right.

use std::fmt;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::area::Area;

/// Areas that a message names; the others are counted.
const NAMED: usize = 10;

/// Why a load is not to replace what answers checks, unless it is forced. Where no area is named, it is the whole registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Objection {
    /// What answers now is newer.
    Older {
        /// Where.
        areas: Vec<Area>,
        /// The date of the list.
        list: Date,
        /// The date of what answers now.
        known: Date,
    },
    /// Changes may be missing between what answers now and these.
    Gap {
        /// Where.
        areas: Vec<Area>,
        /// The day of the last change that is known.
        known: Date,
        /// The day of the first of these.
        first: Date,
    },
    /// More numbers go than the registry's guard lets pass.
    Drops {
        /// Where.
        area: Option<Area>,
        /// Numbers now.
        before: u64,
        /// Numbers after the load.
        after: u64,
        /// Numbers that go.
        dropped: u64,
    },
    /// It grows more than the registry's guard lets pass.
    Grows {
        /// Where.
        area: Option<Area>,
        /// Numbers now.
        before: u64,
        /// Numbers after the load.
        after: u64,
    },
    /// Without one number it would make every number there clear.
    Empty {
        /// Where.
        areas: Vec<Area>,
    },
    /// It was loaded by a release that did not look at all of this.
    Unjudged,
}

// === impl Objection ===

impl Objection {
    /// The word for it in answers.
    pub fn as_str(&self) -> &'static str {
        match self {
            Objection::Older { .. } => "older",
            Objection::Gap { .. } => "gap",
            Objection::Drops { .. } => "drops",
            Objection::Grows { .. } => "grows",
            Objection::Empty { .. } => "empty",
            Objection::Unjudged => "unjudged",
        }
    }

    /// Where; nowhere if it is the whole registry.
    pub fn areas(&self) -> &[Area] {
        match self {
            Objection::Older { areas, .. } | Objection::Gap { areas, .. } | Objection::Empty { areas } => areas,
            Objection::Drops { area, .. } | Objection::Grows { area, .. } => area.as_slice(),
            Objection::Unjudged => &[],
        }
    }

    /// What to do, but to force it.
    pub fn remedy(&self) -> &'static str {
        match self {
            Objection::Older { .. } => "load the newest list",
            Objection::Gap { .. } => "load the missing change lists and then these again, or load the full list",
            Objection::Drops { .. } => {
                "confirm that the list is complete and is for this registry; a partner, litigation or wireless \
                 list can also be added to instead of replaced"
            }
            Objection::Grows { .. } => "confirm that the list is for this registry",
            Objection::Empty { .. } => "cover only the area codes that the list is for",
            Objection::Unjudged => "load the list again",
        }
    }
}

impl fmt::Display for Objection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = Named(self.areas());
        match self {
            Objection::Older { list, known, .. } => {
                write!(f, "{place}: the list is dated {list}, but the active version has data through {known}")
            }
            Objection::Gap { known, first, .. } => write!(
                f,
                "{place}: a change list may be missing, because the active version has data through {known} and \
                 these changes start on {first}"
            ),
            Objection::Drops { before, dropped, .. } => write!(f, "{place}: removes {dropped} of {before} numbers"),
            Objection::Grows { before, after, .. } => write!(f, "{place}: grows from {before} to {after} numbers"),
            Objection::Empty { .. } => {
                write!(f, "{place}: the list has no numbers there, so every number would be CLEAR")
            }
            Objection::Unjudged => {
                f.write_str("the version was loaded by an older release without the current safety checks")
            }
        }
    }
}

/// Areas as part of a sentence.
struct Named<'a>(&'a [Area]);

impl fmt::Display for Named<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            [] => f.write_str("the whole registry"),
            [area] => write!(f, "area code {area}"),
            areas => {
                let named: Vec<String> = areas.iter().take(NAMED).map(Area::to_string).collect();
                write!(f, "area codes {}", named.join(", "))?;
                match areas.len().saturating_sub(NAMED) {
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
    fn an_objection_says_where_and_why_in_one_line() {
        let areas: Vec<Area> = (201..213).map(|code| Area::nanp(code).expect("an area code")).collect();
        let (list, known) = (date(2026, 11, 1), date(2026, 11, 9));
        let older = |areas: &[Area]| Objection::Older { areas: areas.to_vec(), list, known }.to_string();
        assert!(older(&areas[..1]).starts_with("area code 201: the list is dated 2026-11-01"));
        assert!(older(&areas).starts_with("area codes 201, 202") && older(&areas).contains("210 and 2 more"));
        assert!(older(&[]).starts_with("the whole registry"));
        let drops = Objection::Drops { area: None, before: 20, after: 20, dropped: 19 };
        assert_eq!(drops.to_string(), "the whole registry: removes 19 of 20 numbers");
    }
}
