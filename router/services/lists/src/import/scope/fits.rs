//! Whether a load fits the version that it is made from, and which of its lists is for what. Pure.

use std::collections::BTreeMap;

use dnc_core::area::Area;
use dnc_core::registry::Coverage;
use dnc_diagnostic::reason;
use dnc_files::{FileSummary, ListKind};
use jiff::civil::Date;

use super::{Origin, Scope};
use crate::import::error::Error;
use crate::import::read::ReadFile;

// === impl Scope ===

impl Scope {
    /// Refuses what cannot be made from the version before: a part of what covers everything, changes of what is not loaded,
    /// and additions to nobody knows which areas.
    pub fn fits(&self, kind: ListKind, add: bool, before: Option<&Coverage>) -> Result<(), Error> {
        let misfit = |why| Err(Error::DoesNotFit(why));
        match (kind, self, before) {
            (ListKind::Full, Scope::Everywhere(_), Some(Coverage::Areas(_))) if add => {
                misfit(reason!("area_codes_required").message(
                    "the registry's active version covers specific area codes; specify the area codes of the added \
                 numbers",
                ))
            }
            (ListKind::Full, Scope::Areas(_), Some(Coverage::Everywhere(_))) => {
                misfit(reason!("coverage_conflict").message(
                    "the registry's active version covers all area codes, but these files cover only some; import the \
                 complete list",
                ))
            }
            (ListKind::Full, _, _) => Ok(()),
            (ListKind::Changes, _, None) => misfit(
                reason!("full_list_required")
                    .message("the registry has no active version to apply changes to; load the full list first"),
            ),
            (ListKind::Changes, Scope::Everywhere(_), Some(Coverage::Everywhere(_))) => Ok(()),
            (ListKind::Changes, Scope::Areas(areas), Some(Coverage::Areas(known))) => {
                match areas.keys().find(|area| !known.contains_key(area)) {
                    None => Ok(()),
                    Some(area) => {
                        Err(Error::DoesNotFit(reason!("full_list_required", area = area.to_string()).message(format!(
                            "area code {area} is not covered by the registry's active version; load its full list first"
                        ))))
                    }
                }
            }
            (ListKind::Changes, Scope::Areas(_), Some(Coverage::Everywhere(_))) => {
                misfit(reason!("coverage_conflict").message(
                    "the registry's active version covers all area codes with a single list date; load a change list \
                 for all area codes, or the full list",
                ))
            }
            (ListKind::Changes, Scope::Everywhere(_), Some(Coverage::Areas(_))) => {
                misfit(reason!("area_codes_required").message(
                    "the registry's active version covers specific area codes; specify the area codes of the changes",
                ))
            }
        }
    }

    /// The same, for what is added to a list that covers everything.
    pub fn widened(self) -> Scope {
        let Scope::Areas(areas) = &self else { return self };
        let mut whole = None;
        areas.values().for_each(|origin| Origin::join(&mut whole, origin, Ord::min));
        whole.map_or(self, Scope::Everywhere)
    }

    /// What one list of a file is for, area by area or the whole, with the date of each part.
    pub fn parts(&self, file: &ReadFile, list: &FileSummary) -> Vec<(Option<Area>, Date)> {
        let own = &list.declared.areas;
        match self {
            Scope::Everywhere(origin) => vec![(None, origin.list_date)],
            Scope::Areas(areas) => areas
                .iter()
                .filter(|(area, origin)| match own.is_empty() {
                    true => origin.files.iter().any(|(name, _)| *name == file.name),
                    false => own.contains(area),
                })
                .map(|(area, origin)| (Some(*area), origin.list_date))
                .collect(),
        }
    }

    /// The areas of each list: those for which the same files speak. None, if they speak for everything.
    pub fn lists(&self) -> Vec<Vec<Area>> {
        let Scope::Areas(areas) = self else { return Vec::new() };
        let mut lists: BTreeMap<_, Vec<Area>> = BTreeMap::new();
        for (area, origin) in areas {
            lists.entry(&origin.files).or_default().push(*area);
        }
        lists.into_values().collect()
    }
}
