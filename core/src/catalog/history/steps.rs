//! The steps of the history, indexed by revision and by owner. There can be hundreds of thousands.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::HistoryStep;
use crate::base::ids::TenantId;
use crate::base::shared_map::SharedMap;

/// Serialized as a map keyed by the revision that each change created.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistorySteps {
    by_revision: SharedMap<u64, Arc<HistoryStep>>,
    /// The size of each owner's steps, and their revisions.
    by_owner: SharedMap<Option<TenantId>, (u64, SharedMap<u64, ()>)>,
}

impl HistorySteps {
    pub fn by_revision(&self) -> &SharedMap<u64, Arc<HistoryStep>> {
        &self.by_revision
    }

    /// Adds a step with a new revision.
    pub fn insert(&mut self, step: Arc<HistoryStep>) {
        let (bytes, mut revisions) = self.by_owner.get(&step.tenant).cloned().unwrap_or_default();
        revisions.insert(step.revision, ());
        self.by_owner.insert(step.tenant, (bytes + step.bytes, revisions));
        self.by_revision.insert(step.revision, step);
    }

    pub(super) fn remove_oldest(&mut self, owner: Option<TenantId>) -> Option<Arc<HistoryStep>> {
        let (bytes, revisions) = self.by_owner.get_mut(&owner)?;
        let oldest = self.by_revision.remove(revisions.keys().next()?)?;
        revisions.remove(&oldest.revision);
        *bytes -= oldest.bytes;
        if revisions.is_empty() {
            self.by_owner.remove(&owner);
        }
        Some(oldest)
    }

    /// The bytes that each owner uses.
    pub(super) fn sizes(&self) -> impl Iterator<Item = (Option<TenantId>, u64)> {
        self.by_owner.iter().map(|(owner, (bytes, _))| (*owner, *bytes))
    }

    /// The steps that affect a tenant, oldest first.
    pub(super) fn affecting(&self, tenant: TenantId) -> Vec<&HistoryStep> {
        let owners = [None, Some(tenant)].into_iter().filter_map(|owner| self.by_owner.get(&owner));
        let all = owners.flat_map(|(_, revisions)| revisions.keys()).map(|revision| &*self.by_revision[revision]);
        let mut steps = Vec::from_iter(all.filter(|step| step.affects(tenant)));
        steps.sort_by_key(|step| step.revision);
        steps
    }
}

impl Serialize for HistorySteps {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.by_revision.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for HistorySteps {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut steps = Self::default();
        SharedMap::<u64, _>::deserialize(deserializer)?.values().cloned().for_each(|step| steps.insert(step));
        Ok(steps)
    }
}
