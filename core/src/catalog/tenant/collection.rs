//! All tenants, indexed by ID and by name. There can be thousands, and they are cloned with the catalog on every
//! change.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Tenant;
use crate::base::ids::TenantId;
use crate::base::shared_map::SharedMap;

/// The tenants of a catalog. Serialized as a map keyed by ID.
#[derive(Clone, Debug, Default)]
pub struct Tenants {
    by_id: SharedMap<TenantId, Arc<Tenant>>,
    by_name: SharedMap<Arc<str>, TenantId>,
}

// === impl Tenants ===

impl Tenants {
    /// Looks up a tenant by ID.
    pub fn get(&self, id: &TenantId) -> Option<&Arc<Tenant>> {
        self.by_id.get(id)
    }

    /// Looks up a tenant by name.
    pub fn get_by_name(&self, name: &str) -> Option<&Arc<Tenant>> {
        self.by_id.get(self.by_name.get(name)?)
    }

    /// Inserts a tenant, replacing any with the same ID.
    pub fn insert(&mut self, tenant: Tenant) {
        let (id, name) = (tenant.id, Arc::from(tenant.name.as_str()));
        let previous = self.by_id.insert(id, Arc::new(tenant));
        if previous.as_ref().is_some_and(|previous| *previous.name == *name) {
            return;
        }
        if let Some(previous) = previous
            && self.by_name.get(previous.name.as_str()) == Some(&id)
        {
            self.by_name.remove(previous.name.as_str());
        }
        self.by_name.insert(name, id);
    }

    pub fn contains_key(&self, id: &TenantId) -> bool {
        self.by_id.contains_key(id)
    }

    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns whether there are no tenants.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Iterates over the IDs in order.
    pub fn keys(&self) -> impl Iterator<Item = &TenantId> {
        self.by_id.keys()
    }

    /// Iterates over the tenants in ID order.
    pub fn values(&self) -> impl Iterator<Item = &Arc<Tenant>> {
        self.by_id.values()
    }

    pub fn by_id(&self) -> &SharedMap<TenantId, Arc<Tenant>> {
        &self.by_id
    }
}

impl FromIterator<Tenant> for Tenants {
    fn from_iter<T: IntoIterator<Item = Tenant>>(tenants: T) -> Self {
        let mut all = Tenants::default();
        for tenant in tenants {
            all.insert(tenant);
        }
        all
    }
}

impl PartialEq for Tenants {
    fn eq(&self, other: &Self) -> bool {
        self.by_id == other.by_id
    }
}

impl Eq for Tenants {}

impl Serialize for Tenants {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.by_id.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Tenants {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let by_id: SharedMap<TenantId, Arc<Tenant>> = SharedMap::deserialize(deserializer)?;
        // Each tenant's `id` equals its key in the map.
        let by_name = by_id.values().map(|tenant| (Arc::from(tenant.name.as_str()), tenant.id)).collect();
        Ok(Tenants { by_id, by_name })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tenant::ListTerms;

    fn tenant(id: u32, name: &str) -> Tenant {
        Tenant::new(TenantId(id), name, ListTerms::everything())
    }

    #[test]
    fn lookup_works_by_id_and_current_name() {
        let mut tenants: Tenants = ["m", "a", "z"].into_iter().zip(1..).map(|(name, id)| tenant(id, name)).collect();
        // A restarted restore can assign the names to different IDs.
        for (id, name) in [(1, "b"), (2, "m"), (4, "a")] {
            tenants.insert(tenant(id, name));
        }
        let decoded: Tenants = crate::codec::decode(&crate::codec::encode(&tenants)).expect("should decode");
        for tenants in [&tenants, &decoded] {
            for (id, name) in [(1, "b"), (2, "m"), (3, "z"), (4, "a")] {
                assert_eq!(tenants.get(&TenantId(id)).map(|entry| entry.name.as_str()), Some(name));
                assert_eq!(tenants.get_by_name(name).map(|entry| entry.id), Some(TenantId(id)));
            }
            assert_eq!((tenants.len(), tenants.get_by_name("x")), (4, None));
        }
    }
}
