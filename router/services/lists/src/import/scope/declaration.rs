//! What the operator says of files, and what it means for the registry that they are loaded into.

use std::borrow::Cow;
use std::collections::BTreeSet;

use dnc_core::area::Area;
use dnc_core::failure::Invalid;
use dnc_core::place::{self, BadRegion, Place, Regions};
use dnc_core::registry::{Registry, RegistryKind};
use dnc_core::tenant::AreaSet;
use dnc_proto::v1;
use jiff::civil::Date;

use crate::import::read::Lists;

/// Most areas that an operator can name.
const MAX_COVERS: usize = 2_000;

/// What the operator says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declaration {
    /// The list's own date, where files do not name an older one.
    pub list_date: Option<Date>,
    /// Areas of the files that do not say which.
    pub covers: BTreeSet<Area>,
    /// The same by countries and states, until [`Self::within`] a registry they are areas too.
    places: Vec<String>,
    /// The files are all there is.
    pub everywhere: bool,
    /// What is set for the registry's files; it counts where nothing else is said.
    usual: Option<AreaSet>,
    /// The country or state beyond which the registry's lists say nothing.
    pub(super) jurisdiction: Option<Place>,
    /// The UTC date of the import.
    pub today: Date,
}

// === impl Declaration ===

impl Declaration {
    /// What a header says.
    pub fn of(header: &v1::ImportHeader, today: Date) -> Result<Self, Invalid> {
        let list_date = match header.list_date.as_str() {
            "" => None,
            text if text.len() == 10 => {
                Some(text.parse().map_err(|_| Invalid::new("list_date", "must be a date, YYYY-MM-DD"))?)
            }
            _ => return Err(Invalid::new("list_date", "must be a date, YYYY-MM-DD")),
        };
        if header.covers.len() > MAX_COVERS {
            return Err(Invalid::new("covers", format!("more than {MAX_COVERS} area codes")));
        }
        let (mut covers, mut places) = (BTreeSet::new(), Vec::new());
        for text in &header.covers {
            match text.trim().parse::<Area>() {
                Ok(area) => _ = covers.insert(area),
                Err(_) => places.push(text.clone()),
            }
        }
        if header.covers_everywhere && !header.covers.is_empty() {
            return Err(Invalid::new("covers", "specify either area codes or everywhere, not both"));
        }
        let everywhere = header.covers_everywhere;
        Ok(Self { list_date, covers, places, everywhere, usual: None, jurisdiction: None, today })
    }

    /// What they mean for the lists of this registry. Everything in the list of a country or a state is all of that place.
    pub fn within(mut self, registry: &Registry) -> Result<Self, Invalid> {
        let (kind, settings) = (registry.kind, &registry.settings);
        let invalid = |why: BadRegion| Invalid::new("covers", why.to_string()).with_code("invalid_area");
        let named = Regions::read(&std::mem::take(&mut self.places), kind, settings).map_err(invalid)?;
        self.covers.extend(named.areas);
        self.everywhere |= named.whole;
        self.jurisdiction = place::jurisdiction(kind, settings);
        let must_declare = matches!(kind, RegistryKind::Federal | RegistryKind::State);
        if must_declare && self.jurisdiction.is_none() {
            if self.everywhere {
                return Err(Invalid::new("covers", nowhere(registry)).with_code("jurisdiction_unknown"));
            }
            self.usual = settings.reading.covers.clone().filter(|usual| *usual != AreaSet::All);
        } else {
            self.usual.clone_from(&settings.reading.covers);
        }
        if self.everywhere {
            self.covers.clear();
        }
        Ok(self)
    }

    /// With what is set for the registry's files, if nobody says otherwise and some of these need it.
    pub(super) fn or_usual(&self, lists: &Lists) -> Cow<'_, Self> {
        let mut lists = lists.files.iter().flat_map(|file| &file.lists);
        match &self.usual {
            Some(usual) if !self.everywhere && self.covers.is_empty() => match usual {
                AreaSet::These(areas) if lists.any(|list| list.declared.areas.is_empty()) => {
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

/// Why a registry whose place nobody knows covers nothing by "everything".
fn nowhere(registry: &Registry) -> String {
    let (example, what) = match registry.kind {
        RegistryKind::State => ("TX", "state"),
        _ => ("US", "country"),
    };
    format!(
        "cannot cover all area codes, because the registry's jurisdiction `{}` is not a known {what}: specify \
         the area codes that the files cover, or set the registry's {what}, such as {example}",
        registry.settings.jurisdiction
    )
}

#[cfg(test)]
mod tests;
