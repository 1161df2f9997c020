//! The coverage and list date that an operator declares for an import, resolved against the target registry.

use std::borrow::Cow;
use std::collections::BTreeSet;

use dnc_core::base::failure::InvalidField;
use dnc_core::number::area::{Area, AreaSet};
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::registry::{RegionError, Regions, Registry, RegistryKind, official_jurisdiction};
use dnc_proto::v1;
use jiff::civil::Date;

use crate::import::read::ParsedLists;

/// The maximum number of entries in the header's `covers` field.
const MAX_DECLARED_AREAS: usize = 2_000;

/// The coverage and date that the operator specified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declaration {
    /// The list date, unless a file has an older one.
    pub list_date: Option<Date>,
    /// The areas covered by files that declare none.
    pub covers: BTreeSet<Area>,
    /// Covered countries and states, until [`Self::resolve_for`] expands them into `covers`.
    region_names: Vec<String>,
    /// Whether the files are the complete list for all areas.
    pub everywhere: bool,
    /// The registry's `covers` setting, used if neither the request nor the file declares coverage.
    default_coverage: Option<AreaSet>,
    /// The country or state that limits the registry's coverage.
    pub(super) jurisdiction: Option<Jurisdiction>,
    /// The UTC date of the import.
    pub today: Date,
}

// === impl Declaration ===

impl Declaration {
    /// Parses and validates the date and coverage fields of a header.
    pub fn from_header(header: &v1::ImportHeader, today: Date) -> Result<Self, InvalidField> {
        let list_date = match header.list_date.as_str() {
            "" => None,
            text if text.len() == 10 => {
                Some(text.parse().map_err(|_| InvalidField::new("list_date", "must be a date, YYYY-MM-DD"))?)
            }
            _ => return Err(InvalidField::new("list_date", "must be a date, YYYY-MM-DD")),
        };
        if header.covers.len() > MAX_DECLARED_AREAS {
            return Err(InvalidField::new("covers", format!("more than {MAX_DECLARED_AREAS} area codes")));
        }
        let (mut covers, mut region_names) = (BTreeSet::new(), Vec::new());
        for text in &header.covers {
            match text.trim().parse::<Area>() {
                Ok(area) => _ = covers.insert(area),
                Err(_) => region_names.push(text.clone()),
            }
        }
        if header.covers_everywhere && !header.covers.is_empty() {
            return Err(InvalidField::new("covers", "specify either area codes or everywhere, not both"));
        }
        let everywhere = header.covers_everywhere;
        Ok(Self { list_date, covers, region_names, everywhere, default_coverage: None, jurisdiction: None, today })
    }

    /// Resolves region names and defaults for `registry`. For a federal or state list, "everywhere" means its whole
    /// jurisdiction.
    pub fn resolve_for(mut self, registry: &Registry) -> Result<Self, InvalidField> {
        let (kind, settings) = (registry.kind, &registry.settings);
        let invalid = |error: RegionError| InvalidField::new("covers", error.to_string()).with_code("invalid_area");
        let regions = Regions::parse(&std::mem::take(&mut self.region_names), kind, settings).map_err(invalid)?;
        self.covers.extend(regions.areas);
        self.everywhere |= regions.whole_jurisdiction;
        self.jurisdiction = official_jurisdiction(kind, settings);
        let must_declare = matches!(kind, RegistryKind::Federal | RegistryKind::State);
        if must_declare && self.jurisdiction.is_none() {
            if self.everywhere {
                // Reference: The area codes of the registry's jurisdiction are not known; specify those that the list
                // covers.
                return Err(InvalidField::new("covers", unknown_jurisdiction_message(registry))
                    .with_code("jurisdiction_unknown"));
            }
            self.default_coverage =
                settings.reading.covers.clone().filter(|default_coverage| *default_coverage != AreaSet::All);
        } else {
            self.default_coverage.clone_from(&settings.reading.covers);
        }
        if self.everywhere {
            self.covers.clear();
        }
        Ok(self)
    }

    /// Applies the registry's default coverage, if the request declares none and the lists need it.
    pub(super) fn with_default_coverage(&self, lists: &ParsedLists) -> Cow<'_, Self> {
        let mut lists = lists.files.iter().flat_map(|file| &file.lists);
        match &self.default_coverage {
            Some(default_coverage) if !self.everywhere && self.covers.is_empty() => match default_coverage {
                AreaSet::Only(areas) if lists.any(|list| list.declared.areas.is_empty()) => {
                    Cow::Owned(Self { covers: areas.clone(), ..self.clone() })
                }
                AreaSet::All if lists.all(|list| list.declared.areas.is_empty()) => {
                    Cow::Owned(Self { everywhere: true, ..self.clone() })
                }
                _ => Cow::Borrowed(self),
            },
            _ => Cow::Borrowed(self),
        }
    }
}

/// Explains why a registry with an unrecognized jurisdiction cannot cover "everywhere".
fn unknown_jurisdiction_message(registry: &Registry) -> String {
    let (example, noun) = match registry.kind {
        RegistryKind::State => ("TX", "state"),
        _ => ("US", "country"),
    };
    format!(
        "cannot cover all area codes, because the registry's jurisdiction `{}` is not a known {noun}: specify \
         the area codes that the files cover, or set the registry's {noun}, such as {example}",
        registry.settings.jurisdiction
    )
}

#[cfg(test)]
mod tests;
