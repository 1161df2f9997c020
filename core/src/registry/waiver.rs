//! Waivers: an operator's decision that numbers in some areas may be CLEAR even though the registry has no current list
//! for them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Coverage;
use crate::number::area::{Area, AreaSet};

/// The maximum number of waivers per registry.
pub const MAX_WAIVERS: usize = 32;

/// Areas that a registry does not have to cover. An area is removed from the waiver automatically once a new list
/// covers it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiver {
    /// The waived areas.
    pub areas: AreaSet,
    /// Areas excluded from `areas`.
    pub except: BTreeSet<Area>,
    /// The operator's justification. Never empty.
    #[serde(rename = "because")]
    pub justification: String,
}

// === impl Waiver ===

impl Waiver {
    pub fn contains(&self, area: Area) -> bool {
        self.areas.contains(area) && !self.except.contains(&area)
    }

    fn remove_area(&mut self, area: Area) {
        match &mut self.areas {
            AreaSet::All => _ = self.except.insert(area),
            AreaSet::Only(areas) => _ = areas.remove(&area),
        }
    }

    /// Returns whether no waived areas remain.
    pub fn is_empty(&self) -> bool {
        matches!(&self.areas, AreaSet::Only(areas) if areas.is_subset(&self.except))
    }
}

/// Removes from `waivers` the areas for which `after` has a different list than `before`. Returns whether any waiver
/// changed.
pub fn prune_waivers(waivers: &mut Vec<Waiver>, before: Option<&Coverage>, after: &Coverage) -> bool {
    let original = waivers.clone();
    match after {
        _ if before == Some(after) => {}
        Coverage::Everywhere(_) => waivers.clear(),
        Coverage::Areas(areas) => {
            let is_new = |area: Area| before.and_then(|before| before.source(area)) != areas.get(&area);
            for area in areas.keys().copied().filter(|area| is_new(*area)) {
                waivers.iter_mut().filter(|waiver| waiver.contains(area)).for_each(|waiver| waiver.remove_area(area));
            }
            waivers.retain(|waiver| !waiver.is_empty());
        }
    }
    *waivers != original
}
