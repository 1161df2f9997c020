//! Decides which list versions must be resident (in memory) because a check may need them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use dnc_core::base::ids::ShardId;
use dnc_core::catalog::Catalog;
use dnc_core::registry::VersionState;
use tokio::time::Instant;

use super::{Hosting, error_chain};
use crate::shard::WantedVersions;

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How often the wanted versions are sent again, which is free if nothing has changed.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// Tracks when the replicas were last given the set of wanted versions.
#[derive(Default)]
pub struct Residency {
    /// The catalog revision and the count of replica starts at the last update.
    last_update: Option<(u64, u64)>,
    /// When to update again even if nothing has changed.
    next_update: Option<Instant>,
    /// The last error of each replica, so that it is logged only once.
    errors: BTreeMap<ShardId, String>,
}

// === impl Residency ===

impl Residency {
    /// Gives all replicas the set of wanted versions, unless they are known to have it.
    pub async fn update(&mut self, hosting: &Hosting, catalog: &Catalog) {
        let state = (catalog.revision, hosting.inner.start_count.load(Ordering::Acquire));
        let is_fresh = self.next_update.is_some_and(|next_update| Instant::now() < next_update);
        if self.last_update == Some(state) && is_fresh {
            return;
        }
        let wanted = wanted_versions(catalog);
        let replicas = hosting.all();
        // Loading versions takes disk and CPU time, so keep it off the threads that serve checks.
        let task = tokio::task::spawn_blocking(move || {
            let update_replica = |replica: super::Replica| {
                let result = replica.shard.set_wanted_versions(wanted.clone());
                Some((replica.shard.id(), error_chain(&result.err()?)))
            };
            replicas.into_iter().filter_map(update_replica).collect::<BTreeMap<_, _>>()
        });
        let errors = match task.await {
            Ok(errors) => errors,
            Err(error) => {
                tracing::error!(%error, "failed to load list versions into memory");
                self.next_update = Some(Instant::now() + RETRY_DELAY);
                return;
            }
        };
        for (shard, error) in &errors {
            if self.errors.get(shard) != Some(error) {
                tracing::error!(shard = shard.0, why = error, "failed to load list versions into memory");
            }
        }
        self.last_update = Some(state);
        self.next_update = Some(Instant::now() + if errors.is_empty() { REFRESH_INTERVAL } else { RETRY_DELAY });
        self.errors = errors;
    }
}

/// The versions that checks may need. For each registry, these are the active version, the previous one, one that is
/// about to be reactivated, any that are being imported, and the newest sealed (complete) version that has never been
/// active. The last may be activated at any moment, and shares most of its blocks with the others.
pub fn wanted_versions(catalog: &Catalog) -> WantedVersions {
    let mut required = BTreeSet::new();
    let mut idle = BTreeSet::new();
    for registry in catalog.registries.values() {
        let upcoming = registry
            .versions
            .values()
            .rev()
            .find(|version| version.content().is_some() && version.activated_ms == 0)
            .map(|version| version.id)
            .filter(|version| Some(*version) > registry.active);
        let needed = [registry.active, registry.previous, registry.preloading, upcoming];
        for version in registry.versions.values() {
            let key = (registry.id, version.id);
            match version.state {
                VersionState::Sealed(_) if needed.contains(&Some(version.id)) => required.insert(key),
                VersionState::Sealed(_) | VersionState::Discarded => idle.insert(key),
                // Not sealed in the catalog yet, but it may be at any moment.
                VersionState::Staging => required.insert(key),
            };
        }
    }
    WantedVersions::Selected { required, idle }
}
