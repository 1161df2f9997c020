//! What one change replaced in a tenant's settings. It omits what stayed the same, so that a daily import or a new
//! campaign takes little of the tenant's history.

use std::collections::BTreeMap;
use std::mem::take;

use serde::{Deserialize, Serialize};

use crate::catalog::tenant::{ExemptionSource, ListTerms, Tenant, TenantOptions};
use crate::codec::is_default;
use crate::policy::CallProfile;

/// The replaced entries of a map. `None` means that the key did not exist.
type MapUndo<V> = Vec<(String, Option<V>)>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TenantUndo {
    #[serde(skip_serializing_if = "is_default")]
    terms: Option<ListTerms>,
    /// Without the four maps below.
    #[serde(skip_serializing_if = "is_default")]
    options: Option<Box<TenantOptions>>,
    #[serde(skip_serializing_if = "is_default")]
    brands: MapUndo<String>,
    #[serde(skip_serializing_if = "is_default")]
    campaigns: MapUndo<String>,
    #[serde(skip_serializing_if = "is_default")]
    sources: MapUndo<ExemptionSource>,
    #[serde(skip_serializing_if = "is_default")]
    profiles: MapUndo<(String, CallProfile)>,
}

impl TenantUndo {
    pub(super) fn new(before: &Tenant, after: &Tenant) -> Self {
        let (mut old, mut new) = (before.options.clone(), after.options.clone());
        Self {
            terms: (before.terms != after.terms).then(|| before.terms.clone()),
            brands: take_replaced(old.brands.entries_mut(), new.brands.entries_mut()),
            campaigns: take_replaced(old.campaigns.entries_mut(), new.campaigns.entries_mut()),
            sources: take_replaced(&mut old.exemption_sources, &mut new.exemption_sources),
            profiles: take_replaced(&mut old.policies.campaigns, &mut new.policies.campaigns),
            options: (old != new).then(|| Box::new(old)),
        }
    }

    /// Returns the tenant with its settings from before the change.
    pub(super) fn apply(self, mut tenant: Tenant) -> Tenant {
        let new = &mut tenant.options;
        let (mut brands, mut campaigns) = (take(&mut new.brands), take(&mut new.campaigns));
        let (mut exemption_sources, mut profiles) =
            (take(&mut new.exemption_sources), take(&mut new.policies.campaigns));
        restore(brands.entries_mut(), self.brands);
        restore(campaigns.entries_mut(), self.campaigns);
        restore(&mut exemption_sources, self.sources);
        restore(&mut profiles, self.profiles);
        let mut options =
            TenantOptions { brands, campaigns, exemption_sources, ..self.options.map_or(take(new), |old| *old) };
        options.policies.campaigns = profiles;
        Tenant { terms: self.terms.unwrap_or(tenant.terms), options, ..tenant }
    }
}

/// Empties both maps.
fn take_replaced<V: PartialEq>(old: &mut BTreeMap<String, V>, new: &mut BTreeMap<String, V>) -> MapUndo<V> {
    let replaced = take(old).into_iter().filter(|(key, value)| new.remove(key).as_ref() != Some(value));
    let mut undo = Vec::from_iter(replaced.map(|(key, value)| (key, Some(value))));
    undo.extend(take(new).into_keys().map(|key| (key, None)));
    undo
}

fn restore<V>(map: &mut BTreeMap<String, V>, undo: MapUndo<V>) {
    for (key, value) in undo {
        match value {
            Some(value) => map.insert(key, value),
            None => map.remove(&key),
        };
    }
}
