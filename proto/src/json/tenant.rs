//! The JSON form of a tenant's list subscriptions (`holds`) and required lists (`requires`): maps from registry name to
//! `"all"` or a list of area codes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::AreaText;
use crate::v1::{self, RegistryAreas};

/// The tenant's list subscriptions: `"everything"`, or registries with their area codes.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum Holds {
    /// All registries and area codes.
    Everything(Everything),
    /// Only those listed.
    These(BTreeMap<String, Areas>),
}

/// The lists that must cover a number before it can be CLEAR.
#[derive(Serialize, ToSchema)]
pub struct Requires {
    /// Whether a federal registry is required.
    federal: bool,
    /// The required registries, each with the area codes in which it is required.
    registries: BTreeMap<String, Areas>,
}

/// The lists that must cover a number before it can be CLEAR, as set in a request.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRequires {
    /// Whether a federal registry is required (default: true).
    #[serde(default = "default_true")]
    federal: bool,
    /// The required registries, each with the area codes in which it is required.
    #[serde(default)]
    registries: BTreeMap<String, Areas>,
}

/// `"all"`, or area codes.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum Areas {
    /// All area codes that the registry covers.
    All(All),
    /// Only those listed.
    These(SomeAreas),
}

/// One or more area codes.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(value_type = Vec<AreaText>, min_items = 1)]
pub struct SomeAreas(Vec<String>);

/// All registries and area codes, including future ones.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Everything {
    /// The only value.
    Everything,
}

/// All area codes that a registry covers.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum All {
    /// The only value.
    All,
}

/// Omitting a field must not relax a requirement.
fn default_true() -> bool {
    true
}

// === impl Holds ===

impl From<v1::Holds> for Holds {
    fn from(holds: v1::Holds) -> Self {
        if holds.everything { Self::Everything(Everything::Everything) } else { Self::These(by_name(holds.registries)) }
    }
}

impl From<Holds> for v1::Holds {
    fn from(holds: Holds) -> Self {
        match holds {
            Holds::Everything(Everything::Everything) => Self { everything: true, registries: Vec::new() },
            Holds::These(registries) => Self { everything: false, registries: to_proto(registries) },
        }
    }
}

// === impl Requires, NewRequires ===

impl From<v1::Requires> for Requires {
    fn from(requires: v1::Requires) -> Self {
        Self { federal: requires.federal.unwrap_or_default(), registries: by_name(requires.registries) }
    }
}

impl From<NewRequires> for v1::Requires {
    fn from(requires: NewRequires) -> Self {
        Self { federal: Some(requires.federal), registries: to_proto(requires.registries) }
    }
}

// === impl Areas ===

impl Areas {
    pub(super) fn from_parts(all: bool, areas: Vec<String>) -> Areas {
        if all { Areas::All(All::All) } else { Areas::These(SomeAreas(areas)) }
    }

    /// Returns `(all, areas)`. `areas` is empty if `all` is true.
    pub(super) fn into_parts(self) -> (bool, Vec<String>) {
        match self {
            Areas::All(All::All) => (true, Vec::new()),
            Areas::These(SomeAreas(areas)) => (false, areas),
        }
    }
}

fn by_name(registries: Vec<RegistryAreas>) -> BTreeMap<String, Areas> {
    registries.into_iter().map(|entry| (entry.registry, Areas::from_parts(entry.all, entry.areas))).collect()
}

fn to_proto(registries: BTreeMap<String, Areas>) -> Vec<RegistryAreas> {
    let to_entry = |(registry, areas): (_, Areas)| {
        let (all, areas) = areas.into_parts();
        RegistryAreas { registry, all, areas }
    };
    registries.into_iter().map(to_entry).collect()
}
