//! Checks an import's coverage against its parent version, and maps its lists to the areas that they cover. No I/O.

use std::collections::BTreeMap;

use dnc_core::number::area::Area;
use dnc_core::registry::Coverage;
use dnc_diagnostic::reason;
use dnc_files::{FileSummary, ListKind};
use jiff::civil::Date;

use super::{AreaSource, ImportScope};
use crate::import::error::Error;
use crate::import::read::ParsedFile;

// === impl ImportScope ===

impl ImportScope {
    /// Rejects an import that cannot be applied to a parent with the coverage `before`: a partial list over one that
    /// covers everything, changes to areas without a full list, or additions to unspecified areas.
    pub fn check_compatible(&self, kind: ListKind, add: bool, before: Option<&Coverage>) -> Result<(), Error> {
        let incompatible = |diagnostic| Err(Error::Incompatible(diagnostic));
        match (kind, self, before) {
            (ListKind::Full, ImportScope::Everywhere(_), Some(Coverage::Areas(_))) if add => {
                incompatible(reason!("area_codes_required").message(
                    "the registry's active version covers specific area codes; specify the area codes of the added \
                 numbers",
                ))
            }
            (ListKind::Full, ImportScope::Areas(_), Some(Coverage::Everywhere(_))) => {
                incompatible(reason!("coverage_conflict").message(
                    "the registry's active version covers all area codes, but these files cover only some; import the \
                 complete list",
                ))
            }
            (ListKind::Full, _, _) => Ok(()),
            (ListKind::Changes, _, None) => incompatible(
                reason!("full_list_required")
                    .message("the registry has no active version to apply changes to; load the full list first"),
            ),
            (ListKind::Changes, ImportScope::Everywhere(_), Some(Coverage::Everywhere(_))) => Ok(()),
            (ListKind::Changes, ImportScope::Areas(areas), Some(Coverage::Areas(covered))) => {
                match areas.keys().find(|area| !covered.contains_key(area)) {
                    None => Ok(()),
                    Some(area) => Err(Error::Incompatible(
                        reason!("full_list_required", area = area.to_string()).message(format!(
                            "area code {area} is not covered by the registry's active version; load its full list first"
                        )),
                    )),
                }
            }
            (ListKind::Changes, ImportScope::Areas(_), Some(Coverage::Everywhere(_))) => {
                incompatible(reason!("coverage_conflict").message(
                    "the registry's active version covers all area codes with a single list date; load a change list \
                 for all area codes, or the full list",
                ))
            }
            (ListKind::Changes, ImportScope::Everywhere(_), Some(Coverage::Areas(_))) => {
                incompatible(reason!("area_codes_required").message(
                    "the registry's active version covers specific area codes; specify the area codes of the changes",
                ))
            }
        }
    }

    /// Widens the scope to all areas, for additions to a list that covers everything.
    pub fn into_everywhere(self) -> ImportScope {
        let ImportScope::Areas(areas) = &self else { return self };
        let mut combined = None;
        areas.values().for_each(|source| AreaSource::merge(&mut combined, source, Ord::min));
        combined.map_or(self, ImportScope::Everywhere)
    }

    /// Returns the areas that one list covers, each with its list date. The area `None` means all areas.
    pub fn dated_areas(&self, file: &ParsedFile, list: &FileSummary) -> Vec<(Option<Area>, Date)> {
        let declared = &list.declared.areas;
        match self {
            ImportScope::Everywhere(source) => vec![(None, source.list_date)],
            ImportScope::Areas(areas) => areas
                .iter()
                .filter(|(area, source)| match declared.is_empty() {
                    true => source.files.iter().any(|(name, _)| *name == file.name),
                    false => declared.contains(area),
                })
                .map(|(area, source)| (Some(*area), source.list_date))
                .collect(),
        }
    }

    /// Groups the areas that come from the same files. Empty if the scope covers everything.
    pub fn areas_by_list(&self) -> Vec<Vec<Area>> {
        let ImportScope::Areas(areas) = self else { return Vec::new() };
        let mut lists: BTreeMap<_, Vec<Area>> = BTreeMap::new();
        for (area, source) in areas {
            lists.entry(&source.files).or_default().push(*area);
        }
        lists.into_values().collect()
    }
}
