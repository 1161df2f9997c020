//! All tenants, found by number and by name. There can be thousands, and they are copied with the catalog for each change.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Tenant;
use crate::ids::TenantId;
use crate::shared_map::SharedMap;

/// The tenants of a catalog. Stored and sent as a map by their numbers.
#[derive(Clone, Debug, Default)]
pub struct Tenants {
    by_id: SharedMap<TenantId, Arc<Tenant>>,
    by_name: SharedMap<Arc<str>, TenantId>,
}

// === impl Tenants ===

impl Tenants {
    /// Finds one by its number.
    pub fn get(&self, id: &TenantId) -> Option<&Arc<Tenant>> {
        self.by_id.get(id)
    }

    /// Finds one by its name.
    pub fn named(&self, name: &str) -> Option<&Arc<Tenant>> {
        self.by_id.get(self.by_name.get(name)?)
    }

    /// Puts one in, in the place of the one that had its number.
    pub fn insert(&mut self, tenant: Tenant) {
        let (id, name) = (tenant.id, Arc::from(tenant.name.as_str()));
        let before = self.by_id.insert(id, Arc::new(tenant));
        if before.as_ref().is_some_and(|before| *before.name == *name) {
            return;
        }
        if let Some(before) = before
            && self.by_name.get(before.name.as_str()) == Some(&id)
        {
            self.by_name.remove(before.name.as_str());
        }
        self.by_name.insert(name, id);
    }

    /// Whether there is one of this number.
    pub fn contains_key(&self, id: &TenantId) -> bool {
        self.by_id.contains_key(id)
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Their numbers.
    pub fn keys(&self) -> impl Iterator<Item = &TenantId> {
        self.by_id.keys()
    }

    /// All of them, by their numbers.
    pub fn values(&self) -> impl Iterator<Item = &Arc<Tenant>> {
        self.by_id.values()
    }

    /// All of them.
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
        // A tenant's number is its key.
        let by_name = by_id.values().map(|tenant| (Arc::from(tenant.name.as_str()), tenant.id)).collect();
        Ok(Tenants { by_id, by_name })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tenant::Terms;

    fn tenant(id: u32, name: &str) -> Tenant {
        Tenant::new(TenantId(id), name, Terms::everything())
    }

    #[test]
    fn tenants_are_found_by_number_and_by_the_name_that_they_have_now() {
        let mut tenants: Tenants = ["m", "a", "z"].into_iter().zip(1..).map(|(name, id)| tenant(id, name)).collect();
        // A restore that is begun again can bring names in another order.
        for (id, name) in [(1, "b"), (2, "m"), (4, "a")] {
            tenants.insert(tenant(id, name));
        }
        let sent: Tenants = crate::codec::decode(&crate::codec::encode(&tenants)).expect("reads");
        for tenants in [&tenants, &sent] {
            for (id, name) in [(1, "b"), (2, "m"), (3, "z"), (4, "a")] {
                assert_eq!(tenants.get(&TenantId(id)).map(|found| found.name.as_str()), Some(name));
                assert_eq!(tenants.named(name).map(|found| found.id), Some(TenantId(id)));
            }
            assert_eq!((tenants.len(), tenants.named("x")), (4, None));
        }
    }
}
