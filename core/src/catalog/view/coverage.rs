//! The areas that a registry covers and those that it must cover. They are computed once per view, so evaluating a
//! number only tests bits.
//!
//! A federal or state registry covers only its own jurisdiction, regardless of what was imported. Unless an operator
//! waives an area, a registry must keep covering every area that it has ever covered, and a federal or state list must
//! cover its entire jurisdiction.

use super::areas::AreaBitSet;
use crate::number::area::Area;
use crate::number::jurisdiction::Jurisdiction;
use crate::policy::LineFile;
use crate::registry::{Coverage, CoverageUnion, Registry, RegistryKind, Settings, Waiver};

/// The effective and required coverage of a registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegistryCoverage {
    /// The registry's country or state, if known.
    pub jurisdiction: Option<Jurisdiction>,
    /// Whether the registry has a usable list, or why not.
    pub availability: ListAvailability,
    /// The areas that the active version effectively covers.
    covered: AreaBitSet,
    /// The areas that the registry has ever covered, minus waivers.
    required: AreaBitSet,
    /// The areas of a federal or state registry's jurisdiction, minus waivers.
    jointly_required: AreaBitSet,
    /// The waivers, if there are any, and the coverage that the registry would have without them.
    waived: Option<Box<(Vec<Waiver>, RegistryCoverage)>>,
}

/// Whether a registry has a list that checks can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListAvailability {
    /// The registry is enabled and has an active list.
    Loaded,
    /// The registry has never had a list.
    NeverLoaded,
    Disabled,
    /// The registry was retired, and no longer has to cover anything.
    Retired,
}

// === impl RegistryCoverage ===

impl RegistryCoverage {
    /// Computes the coverage of a catalog registry.
    pub fn from_registry(registry: &Registry) -> RegistryCoverage {
        let Settings { waivers, .. } = &registry.settings;
        let unwaived = || {
            RegistryCoverage::with_settings(registry, &Settings { waivers: Vec::new(), ..registry.settings.clone() })
        };
        let waived = (!waivers.is_empty()).then(|| Box::new((waivers.clone(), unwaived())));
        RegistryCoverage { waived, ..RegistryCoverage::with_settings(registry, &registry.settings) }
    }

    /// Returns the waiver for `area`, and the coverage without any waivers.
    #[inline]
    pub fn waiver(&self, area: Area) -> Option<(&Waiver, &RegistryCoverage)> {
        let (waivers, unwaived) = self.waived.as_deref()?;
        Some((waivers.iter().find(|waiver| waiver.contains(area))?, unwaived))
    }

    fn with_settings(registry: &Registry, settings: &Settings) -> RegistryCoverage {
        let availability = match registry.active {
            _ if registry.retired => ListAvailability::Retired,
            _ if !registry.settings.enabled => ListAvailability::Disabled,
            None => ListAvailability::NeverLoaded,
            Some(_) => ListAvailability::Loaded,
        };
        let active = registry.active_version().map(|(_, content)| content);
        let declared = active.map(|content| &content.coverage);
        let mut coverage =
            RegistryCoverage::new(registry.kind, settings, availability, declared, &registry.ever_covered());
        if let Some(content) = active.filter(|content| !content.unconfirmed.is_empty()) {
            coverage.covered = coverage.covered.iter().filter(|area| !content.unconfirmed.contains(area)).collect();
        }
        if availability == ListAvailability::Disabled {
            // People keep their numbers when they move, so a state's list includes out-of-state numbers. Those cannot
            // be checked while it is disabled, so their areas become required too.
            let populated = active.into_iter().flat_map(|content| content.by_area.keys().copied());
            coverage.required =
                coverage.required.iter().chain(populated.filter(|area| !is_waived(settings, *area))).collect();
        }
        if let RegistryKind::LineType(file) = registry.kind {
            coverage.required = AreaBitSet::default();
            // Every area code in use has wireless numbers, so a file without any there is partial or was cut off.
            let has_numbers =
                |area: &Area| active.and_then(|content| content.by_area.get(area)).is_some_and(|count| *count > 0);
            coverage.covered = coverage
                .covered
                .iter()
                .filter(|area| file == LineFile::PortedToLandline || has_numbers(area))
                .collect();
        }
        coverage
    }

    /// Computes the coverage of a registry with no history: `list`, if given, is its first.
    pub fn with_first_list(kind: RegistryKind, settings: &Settings, list: Option<&Coverage>) -> RegistryCoverage {
        let availability = if list.is_some() { ListAvailability::Loaded } else { ListAvailability::NeverLoaded };
        let mut covered = CoverageUnion::default();
        list.into_iter().for_each(|list| covered.add(list));
        RegistryCoverage::new(kind, settings, availability, list, &covered)
    }

    fn new(
        kind: RegistryKind,
        settings: &Settings,
        availability: ListAvailability,
        active: Option<&Coverage>,
        history: &CoverageUnion,
    ) -> RegistryCoverage {
        let jurisdiction = Jurisdiction::for_registry(kind, settings);
        // Only federal and state lists are bounded. Litigants and partners' customers can have numbers from anywhere.
        let bound = jurisdiction.filter(|_| kind.is_official());
        let is_in_bounds = |area: &Area| !bound.is_some_and(|jurisdiction| jurisdiction.excludes(*area));
        let jurisdiction_areas: AreaBitSet = bound.into_iter().flat_map(Jurisdiction::areas).collect();
        // For a federal or state list, `Everywhere` means the areas known to be in its jurisdiction.
        let everything = || match bound {
            Some(_) => jurisdiction_areas.clone(),
            None => AreaBitSet::all().collect(),
        };
        let active = active.filter(|_| availability == ListAvailability::Loaded);
        let past_everywhere = history.everywhere.then(everything);
        let past_areas = history.areas.iter().copied().filter(is_in_bounds);
        let is_required = |area: &Area| availability != ListAvailability::Retired && !is_waived(settings, *area);
        RegistryCoverage {
            jurisdiction,
            availability,
            covered: match active {
                None => AreaBitSet::default(),
                Some(Coverage::Everywhere(_)) => everything(),
                Some(Coverage::Areas(areas)) => areas.keys().copied().filter(is_in_bounds).collect(),
            },
            required: past_areas.chain(past_everywhere.iter().flat_map(AreaBitSet::iter)).filter(is_required).collect(),
            jointly_required: jurisdiction_areas.iter().filter(is_required).collect(),
            waived: None,
        }
    }

    /// Returns whether the active list covers `area`.
    #[inline]
    pub fn covers(&self, area: Area) -> bool {
        self.covered.contains(area)
    }

    /// Returns whether this registry itself must cover `area` because it has before. No other registry can substitute.
    #[inline]
    pub fn must_cover(&self, area: Area) -> bool {
        self.required.contains(area)
    }

    /// Returns whether `area` is in the registry's jurisdiction, so that this or another list of that jurisdiction must
    /// cover it.
    #[inline]
    pub fn must_cover_jointly(&self, area: Area) -> bool {
        self.jointly_required.contains(area)
    }

    /// Returns the areas that the registry must cover, alone or jointly, but does not.
    pub fn missing_areas(&self) -> impl Iterator<Item = Area> + '_ {
        let is_missing =
            |area: &Area| !self.covers(*area) && (self.must_cover(*area) || self.must_cover_jointly(*area));
        AreaBitSet::all().filter(is_missing)
    }
}

fn is_waived(settings: &Settings, area: Area) -> bool {
    settings.waivers.iter().any(|waiver| waiver.contains(area))
}
