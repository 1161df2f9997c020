//! Which areas a registry covers and which it owes, prepared once for each view: judging a number looks at a bit.
//!
//! A registry speaks for its place alone, whatever was loaded into it. What it covered once it goes on owing, and the list of a
//! country or a state owes all of its place, until somebody waives it.

use super::areas::Areas;
use crate::area::Area;
use crate::place::Place;
use crate::policy::LineFile;
use crate::registry::{Coverage, Extent, Registry, RegistryKind, Settings, Waiver};

/// What a registry speaks for, and what it owes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reach {
    /// Whose numbers its lists hold; none if nobody knows.
    pub place: Option<Place>,
    /// Why it may cover nothing.
    pub presence: Presence,
    /// What its active version speaks for.
    covers: Areas,
    /// What it covered once, or covers, and nobody waived.
    owes: Areas,
    /// Its place, if it is the list of one and nobody waived it.
    shares: Areas,
    /// The waivers, if there are any, and the reach that the registry would have without them.
    waived: Option<Box<(Vec<Waiver>, Reach)>>,
}

/// Whether a registry can cover anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It has a list, and is consulted.
    Loaded,
    /// It never had a list.
    NeverLoaded,
    /// It is not consulted.
    Disabled,
    /// It was given up, and owes nothing any more.
    Retired,
}

// === impl Reach ===

impl Reach {
    /// The reach of a registry of the catalog.
    pub fn of(registry: &Registry) -> Reach {
        let Settings { waivers, .. } = &registry.settings;
        let without = || Reach::with_settings(registry, &Settings { waivers: Vec::new(), ..registry.settings.clone() });
        let waived = (!waivers.is_empty()).then(|| Box::new((waivers.clone(), without())));
        Reach { waived, ..Reach::with_settings(registry, &registry.settings) }
    }

    /// The waiver for an area, and the reach without any waiver.
    #[inline]
    pub fn waiver(&self, area: Area) -> Option<(&Waiver, &Reach)> {
        let (waivers, without) = self.waived.as_deref()?;
        Some((waivers.iter().find(|waiver| waiver.contains(area))?, without))
    }

    fn with_settings(registry: &Registry, settings: &Settings) -> Reach {
        let presence = match registry.active {
            _ if registry.retired => Presence::Retired,
            _ if !registry.settings.enabled => Presence::Disabled,
            None => Presence::NeverLoaded,
            Some(_) => Presence::Loaded,
        };
        let active = registry.active_version().map(|(_, content)| content);
        let covers = active.map(|content| &content.coverage);
        let mut reach = Reach::new(registry.kind, settings, presence, covers, &registry.once_covered());
        if let Some(content) = active.filter(|content| !content.unconfirmed.is_empty()) {
            reach.covers = reach.covers.iter().filter(|area| !content.unconfirmed.contains(area)).collect();
        }
        if presence == Presence::Disabled {
            // People keep their numbers when they move, so the list of a state has some of other states too: these are not asked now.
            let held = active.into_iter().flat_map(|content| content.by_area.keys().copied());
            reach.owes = reach.owes.iter().chain(held.filter(|area| !is_waived(settings, *area))).collect();
        }
        if let RegistryKind::LineType(file) = registry.kind {
            reach.owes = Areas::default();
            // Every area code in use has wireless numbers, so a file without any there is partial or was cut off.
            let has_numbers =
                |area: &Area| active.and_then(|content| content.by_area.get(area)).is_some_and(|count| *count > 0);
            reach.covers =
                reach.covers.iter().filter(|area| file == LineFile::PortedToLandline || has_numbers(area)).collect();
        }
        reach
    }

    /// The reach of a registry with this list, which is its first.
    pub fn first(kind: RegistryKind, settings: &Settings, list: Option<&Coverage>) -> Reach {
        let presence = if list.is_some() { Presence::Loaded } else { Presence::NeverLoaded };
        let mut covered = Extent::default();
        list.into_iter().for_each(|list| covered.add(list));
        Reach::new(kind, settings, presence, list, &covered)
    }

    fn new(
        kind: RegistryKind,
        settings: &Settings,
        presence: Presence,
        active: Option<&Coverage>,
        once: &Extent,
    ) -> Reach {
        let place = Place::of_registry(kind, settings);
        // Who sues, or who is whose customer, has a number of anywhere.
        let bound = place.filter(|_| kind.is_official());
        let speaks = |area: &Area| !bound.is_some_and(|place| place.excludes(*area));
        let its_place: Areas = bound.into_iter().flat_map(Place::areas).collect();
        // "Everything" in the list of a country or a state is what is known to lie there.
        let everything = || match bound {
            Some(_) => its_place.clone(),
            None => Areas::all().collect(),
        };
        let active = active.filter(|_| presence == Presence::Loaded);
        let once_everywhere = once.everywhere.then(everything);
        let once_covered = once.areas.iter().copied().filter(speaks);
        let owed = |area: &Area| presence != Presence::Retired && !is_waived(settings, *area);
        Reach {
            place,
            presence,
            covers: match active {
                None => Areas::default(),
                Some(Coverage::Everywhere(_)) => everything(),
                Some(Coverage::Areas(areas)) => areas.keys().copied().filter(speaks).collect(),
            },
            owes: once_covered.chain(once_everywhere.iter().flat_map(Areas::iter)).filter(owed).collect(),
            shares: its_place.iter().filter(owed).collect(),
            waived: None,
        }
    }

    /// Whether its list speaks for this area.
    #[inline]
    pub fn covers(&self, area: Area) -> bool {
        self.covers.contains(area)
    }

    /// Whether it has covered this area, so that no other registry makes up for it.
    #[inline]
    pub fn owes(&self, area: Area) -> bool {
        self.owes.contains(area)
    }

    /// Whether the area lies in its place, which it or another list of the place must cover.
    #[inline]
    pub fn shares(&self, area: Area) -> bool {
        self.shares.contains(area)
    }

    /// The areas that it owes, alone or with others, and does not cover.
    pub fn lacks(&self) -> impl Iterator<Item = Area> + '_ {
        let lacks = |area: &Area| !self.covers(*area) && (self.owes(*area) || self.shares(*area));
        Areas::all().filter(lacks)
    }
}

fn is_waived(settings: &Settings, area: Area) -> bool {
    settings.waivers.iter().any(|waiver| waiver.contains(area))
}
