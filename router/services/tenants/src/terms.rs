//! Parses a tenant's list terms from a request: its registry subscriptions (`holds` in the API) and its required
//! coverage.

use std::collections::BTreeMap;

use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::RegistryId;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::tenant::{ListTerms, RequiredCoverage, Subscriptions};
use dnc_core::number::area::AreaSet;
use dnc_core::registry::Regions;
use dnc_proto::v1;

/// Returns `base` with its subscriptions and requirements replaced by those given.
pub fn parse(
    catalog: &Catalog,
    base: &ListTerms,
    subscriptions: Option<&v1::Holds>,
    requires: Option<&v1::Requires>,
) -> Result<ListTerms, InvalidField> {
    Ok(ListTerms {
        subscriptions: match subscriptions {
            None => without_retired(&base.subscriptions, catalog),
            Some(v1::Holds { everything: true, registries }) if registries.is_empty() => Subscriptions::Everything,
            Some(v1::Holds { everything: true, .. }) => {
                return Err(InvalidField::new("holds", "must be either everything or a list of registries, not both"));
            }
            Some(subscriptions) => {
                Subscriptions::Only(parse_registry_areas("holds", catalog, &subscriptions.registries, true)?)
            }
        },
        requires: match requires {
            None => base.requires.clone(),
            Some(requires) => RequiredCoverage {
                federal: requires.federal.unwrap_or(base.requires.federal),
                registries: parse_registry_areas("requires", catalog, &requires.registries, false)?,
            },
        },
    })
}

/// The subscriptions without retired registries, which serve no checks and cannot be subscribed to again.
fn without_retired(subscriptions: &Subscriptions, catalog: &Catalog) -> Subscriptions {
    let Subscriptions::Only(registries) = subscriptions else {
        return subscriptions.clone();
    };
    let is_active = |id: &RegistryId| catalog.registries.get(id).is_some_and(|registry| !registry.retired);
    Subscriptions::Only(
        registries.iter().filter(|(id, _)| is_active(id)).map(|(id, areas)| (*id, areas.clone())).collect(),
    )
}

/// Returns the union of two sets of subscriptions.
pub fn merge(current: Subscriptions, additions: Subscriptions) -> Subscriptions {
    let (Subscriptions::Only(mut registries), Subscriptions::Only(added_registries)) = (current, additions) else {
        return Subscriptions::Everything;
    };
    for (id, added) in added_registries {
        match (registries.get_mut(&id), added) {
            (Some(AreaSet::Only(areas)), AreaSet::Only(added)) => areas.extend(added),
            (Some(AreaSet::All), _) => {}
            (_, added) => _ = registries.insert(id, added),
        }
    }
    Subscriptions::Only(registries)
}

/// Removes the named registries from `subscriptions`.
pub fn unsubscribe(subscriptions: &mut Subscriptions, catalog: &Catalog, names: &[String]) -> Result<(), InvalidField> {
    for name in names {
        let registry = catalog.registry_named(name);
        let registry = registry.ok_or_else(|| InvalidField::new("drops", format!("there is no registry {name:?}")))?;
        match subscriptions {
            Subscriptions::Everything => {
                let reason =
                    "the tenant is subscribed to all registries; set the registries that it should keep instead";
                return Err(InvalidField::new("drops", reason));
            }
            Subscriptions::Only(registries) => _ = registries.remove(&registry.id),
        }
    }
    Ok(())
}

/// Resolves registry names to IDs, each with its area codes.
///
/// With `jurisdiction_means_all`, naming a registry's own country or state selects the whole registry. Otherwise, it
/// selects only the area codes known to be there, so that no coverage is required elsewhere.
fn parse_registry_areas(
    field: &'static str,
    catalog: &Catalog,
    input: &[v1::RegistryAreas],
    jurisdiction_means_all: bool,
) -> Result<BTreeMap<RegistryId, AreaSet>, InvalidField> {
    let mut by_registry = BTreeMap::new();
    for (input, position) in input.iter().zip(1..) {
        let invalid = |problem: &str| InvalidField::new(field, format!("registry no. {position} {problem}"));
        let registry = catalog.registry_named(&input.registry).ok_or_else(|| invalid("does not exist"))?;
        let areas = match (input.all, input.areas.as_slice()) {
            (true, []) => AreaSet::All,
            (true, _) | (false, []) => return Err(invalid("must have either all area codes or a list of area codes")),
            (false, areas) => {
                let regions = Regions::parse(areas, registry.kind, &registry.settings);
                let regions = regions.map_err(|reason| {
                    invalid(&format!("has an invalid area code: {reason}")).with_code("invalid_area")
                })?;
                if jurisdiction_means_all && regions.whole_jurisdiction {
                    AreaSet::All
                } else {
                    AreaSet::Only(regions.areas)
                }
            }
        };
        if by_registry.insert(registry.id, areas).is_some() {
            return Err(invalid("is listed twice"));
        }
    }
    Ok(by_registry)
}
