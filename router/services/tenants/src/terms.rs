//! Reads a tenant's subscriptions and requirements from a request.

use std::collections::BTreeMap;

use dnc_core::catalog::Catalog;
use dnc_core::failure::Invalid;
use dnc_core::ids::RegistryId;
use dnc_core::place::Regions;
use dnc_core::tenant::{AreaSet, Holds, Requires, Terms};
use dnc_proto::v1;

/// The terms with the parts that are given replaced.
pub fn read(
    catalog: &Catalog,
    base: &Terms,
    holds: Option<&v1::Holds>,
    requires: Option<&v1::Requires>,
) -> Result<Terms, Invalid> {
    Ok(Terms {
        holds: match holds {
            None => still_there(&base.holds, catalog),
            Some(v1::Holds { everything: true, registries }) if registries.is_empty() => Holds::Everything,
            Some(v1::Holds { everything: true, .. }) => {
                return Err(Invalid::new("holds", "must be either everything or a list of registries, not both"));
            }
            Some(holds) => Holds::These(areas("holds", catalog, &holds.registries, true)?),
        },
        requires: match requires {
            None => base.requires.clone(),
            Some(requires) => Requires {
                federal: requires.federal.unwrap_or(base.requires.federal),
                registries: areas("requires", catalog, &requires.registries, false)?,
            },
        },
    })
}

/// The subscriptions without retired registries, which serve no checks and cannot be subscribed to again.
fn still_there(holds: &Holds, catalog: &Catalog) -> Holds {
    let Holds::These(registries) = holds else {
        return holds.clone();
    };
    let is_there = |id: &RegistryId| catalog.registries.get(id).is_some_and(|registry| !registry.retired);
    Holds::These(registries.iter().filter(|(id, _)| is_there(id)).map(|(id, areas)| (*id, areas.clone())).collect())
}

/// What is held by one or by the other.
pub fn both(one: Holds, other: Holds) -> Holds {
    let (Holds::These(mut registries), Holds::These(others)) = (one, other) else {
        return Holds::Everything;
    };
    for (id, more) in others {
        match (registries.get_mut(&id), more) {
            (Some(AreaSet::These(areas)), AreaSet::These(more)) => areas.extend(more),
            (Some(AreaSet::All), _) => {}
            (_, more) => _ = registries.insert(id, more),
        }
    }
    Holds::These(registries)
}

/// Takes registries away from what is held.
pub fn drop_held(holds: &mut Holds, catalog: &Catalog, names: &[String]) -> Result<(), Invalid> {
    for name in names {
        let registry = catalog.registry_named(name);
        let registry = registry.ok_or_else(|| Invalid::new("drops", format!("there is no registry {name:?}")))?;
        match holds {
            Holds::Everything => {
                let why = "the tenant is subscribed to all registries; set the registries that it should keep instead";
                return Err(Invalid::new("drops", why));
            }
            Holds::These(registries) => _ = registries.remove(&registry.id),
        }
    }
    Ok(())
}

/// Registries by their ids, each with its areas. A registry's own country or state is all of it, if `whole`; or else the areas
/// that are known to lie there, so that nothing is required of it elsewhere.
fn areas(
    field: &'static str,
    catalog: &Catalog,
    given: &[v1::RegistryAreas],
    whole: bool,
) -> Result<BTreeMap<RegistryId, AreaSet>, Invalid> {
    let mut found = BTreeMap::new();
    for (given, at) in given.iter().zip(1..) {
        let bad = |what: &str| Invalid::new(field, format!("registry no. {at} {what}"));
        let registry = catalog.registry_named(&given.registry).ok_or_else(|| bad("does not exist"))?;
        let areas = match (given.all, given.areas.as_slice()) {
            (true, []) => AreaSet::All,
            (true, _) | (false, []) => return Err(bad("must have either all area codes or a list of area codes")),
            (false, areas) => {
                let regions = Regions::read(areas, registry.kind, &registry.settings);
                let regions = regions
                    .map_err(|why| bad(&format!("has an invalid area code: {why}")).with_code("invalid_area"))?;
                if whole && regions.whole { AreaSet::All } else { AreaSet::These(regions.areas) }
            }
        };
        if found.insert(registry.id, areas).is_some() {
            return Err(bad("is listed twice"));
        }
    }
    Ok(found)
}
