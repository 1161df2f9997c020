//! The catalog changes that an import makes to its list version: start, seal, activate and discard.

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::{SharedCluster, WriteError, can_serve};
use dnc_core::base::ids::{RegistryId, ShardId, VersionId};
use dnc_core::catalog::{CatalogRejection, Change, Decision};
use dnc_core::registry::{ContentSummary, Coverage, Registry, Version, VersionState};
use dnc_core::shard::command::ShardCommand;
use dnc_meta_client::ProposeError;
use futures::{FutureExt, StreamExt};
use tokio::time::Instant;
use tracing::{info, warn};

use super::error::Error;
use crate::import::ImportOptions;

/// The timeout for a proposal to the meta group, which stores the catalog (cluster metadata).
pub const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for this router's catalog to include a committed change.
pub const CATALOG_WAIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long all shards may take to apply the barrier entry that announces an activation.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for dropping a discarded version from all shards.
const DROP_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_CONCURRENT_DROPS: usize = 8;
/// Starting a version is retried because the response can be lost.
const MAX_START_ATTEMPTS: usize = 3;
/// Added to the staging time limit before a version counts as abandoned, because routers' clocks differ.
const CLOCK_SKEW_GRACE_MS: u64 = 5 * 60 * 1_000;

/// A version that an import is writing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StagingVersion {
    pub registry: RegistryId,
    /// The ID that the catalog assigned.
    pub version: VersionId,
    /// The versions that this one is based on, parent first.
    pub ancestry: Vec<VersionId>,
    /// The parent version's content, if there is a parent.
    pub parent: Option<ContentSummary>,
    pub import_id: u128,
    /// The version that must still be active when this one is activated. It is the parent, if there is one.
    replaces: Option<VersionId>,
}

// === impl StagingVersion ===

impl StagingVersion {
    /// Starts a new version whose parent is the registry's active version.
    pub async fn start(
        cluster: &SharedCluster,
        registry: &Registry,
        import_id: u128,
        options: &ImportOptions,
    ) -> Result<Self, Error> {
        let change = Change::BeginVersion { registry: registry.id, import_id, now_ms: now_ms() };
        Self::start_with(cluster, registry, (&change, import_id), options).await
    }

    /// Starts an empty version without a parent, to replace an active one that is [lost](super::lost::is_list_lost).
    pub async fn start_root(
        cluster: &SharedCluster,
        registry: &Registry,
        import_id: u128,
        options: &ImportOptions,
    ) -> Result<Self, Error> {
        let change = Change::BeginRootVersion { registry: registry.id, import_id, now_ms: now_ms() };
        Ok(Self {
            replaces: registry.active,
            ..Self::start_with(cluster, registry, (&change, import_id), options).await?
        })
    }

    async fn start_with(
        cluster: &SharedCluster,
        registry: &Registry,
        (change, import_id): (&Change, u128),
        options: &ImportOptions,
    ) -> Result<Self, Error> {
        // Without shards, a list would be sealed and activated without being stored anywhere.
        if !can_serve(&cluster.snapshot().catalog) {
            return Err(WriteError::NotPlaced.into());
        }
        // An import that is still running would have timed out by now.
        let max_age_ms = options.stage_s * 1_000 + CLOCK_SKEW_GRACE_MS;
        discard_abandoned(cluster, registry, |version| version.started_ms.saturating_add(max_age_ms) < now_ms()).await;
        let (version, parent, revision) = match create_version(cluster, registry.id, change).await {
            Err(Error::Rejected(CatalogRejection::Full(_))) => {
                // An import cannot activate a version whose parent is no longer active.
                discard_abandoned(cluster, registry, |version| version.parent() != registry.active).await;
                create_version(cluster, registry.id, change).await?
            }
            result => result?,
        };
        let mut staging =
            Self { registry: registry.id, version, ancestry: Vec::new(), parent: None, import_id, replaces: parent };
        // The parent may have just been activated, and this router needs its content to continue.
        let caught_up = cluster.wait_for(CATALOG_WAIT_TIMEOUT, |c| c.revision >= revision).await;
        let lineage = caught_up.ok().and_then(|snapshot| {
            let registry = snapshot.catalog.registries.get(&registry.id)?;
            let Some(parent) = parent else {
                return Some((Vec::new(), None));
            };
            let parent_version = registry.versions.get(&parent)?;
            Some((parent_version.lineage(), Some(parent_version.content()?.clone())))
        });
        let Some((ancestry, parent)) = lineage else {
            staging.abort(cluster).await;
            return Err(Error::MetaUnavailable);
        };
        staging.ancestry = ancestry;
        staging.parent = parent;
        info!(registry = %staging.registry, version = %staging.version, "version started");
        Ok(staging)
    }

    /// Returns the parent version's coverage, if there is a parent.
    pub fn parent_coverage(&self) -> Option<&Coverage> {
        self.parent.as_ref().map(|content| &content.coverage)
    }

    /// Marks the version as complete in the catalog, without activating it. Discards it on failure.
    pub async fn seal(&self, cluster: &SharedCluster, content: ContentSummary) -> Result<(), Error> {
        let change = Change::SealVersion { registry: self.registry, version: self.version, content };
        let result = match cluster.propose(&change, PROPOSE_TIMEOUT).await {
            Ok(Decision::Done { .. }) => return Ok(()),
            Ok(Decision::Rejected(error)) => Err(Error::Rejected(error)),
            Ok(_) => Err(Error::Unexpected),
            Err(_) => Err(Error::MetaUnavailable),
        };
        self.abort(cluster).await;
        result
    }

    /// Activates the version across the cluster. Returns the catalog revision from which it is active.
    pub async fn activate(&self, cluster: &SharedCluster) -> Result<u64, Error> {
        let change =
            Change::Activate { registry: self.registry, version: self.version, from: self.replaces, now_ms: now_ms() };
        let result = match cluster.propose(&change, PROPOSE_TIMEOUT).await {
            Ok(Decision::Done { revision }) => Ok(revision),
            Ok(Decision::Rejected(error)) => Err(Error::Rejected(error)),
            Ok(_) => Err(Error::Unexpected),
            Err(ProposeError::Rejected(_)) => Err(Error::MetaUnavailable),
            Err(ProposeError::TimedOut { .. }) => return self.resolve_activation(cluster).await,
        };
        match result {
            Ok(revision) => propagate(cluster, self.version, revision).await,
            Err(error) => {
                self.abort(cluster).await;
                Err(error)
            }
        }
    }

    /// Discards the version. This is best effort, because correctness does not depend on it.
    pub async fn abort(&self, cluster: &SharedCluster) {
        let change = self.discard_change();
        match cluster.propose(&change, PROPOSE_TIMEOUT).await {
            Ok(Decision::Done { .. }) => {}
            Ok(decision) => warn!(version = %self.version, ?decision, "failed to discard version"),
            Err(error) => warn!(version = %self.version, %error, "failed to discard version"),
        }
        drop_from_shards(cluster, self.registry, self.version).await;
    }

    /// Determines the outcome of an activation proposal that timed out.
    ///
    /// Proposing a discard resolves it either way: a discarded version can no longer be activated, and an active one
    /// cannot be discarded.
    async fn resolve_activation(&self, cluster: &SharedCluster) -> Result<u64, Error> {
        match cluster.propose(&self.discard_change(), PROPOSE_TIMEOUT).await {
            Ok(Decision::Done { .. }) => {
                drop_from_shards(cluster, self.registry, self.version).await;
                Err(Error::MetaUnavailable)
            }
            Ok(Decision::Rejected(CatalogRejection::IsActive)) => {
                let caught_up = cluster
                    .wait_for(CATALOG_WAIT_TIMEOUT, |catalog| {
                        let registry = catalog.registries.get(&self.registry);
                        registry.is_some_and(|r| [r.active, r.previous].contains(&Some(self.version)))
                    })
                    .await;
                match caught_up {
                    Ok(snapshot) => propagate(cluster, self.version, snapshot.catalog.view_revision).await,
                    Err(_) => Err(Error::ActivationUnknown(self.version)),
                }
            }
            _ => Err(Error::ActivationUnknown(self.version)),
        }
    }

    fn discard_change(&self) -> Change {
        Change::Discard { registry: self.registry, version: self.version }
    }
}

/// Waits until this router and all shards know `revision`, so that no later check uses the previous version.
pub async fn propagate(cluster: &SharedCluster, version: VersionId, revision: u64) -> Result<u64, Error> {
    let not_propagated = |cause: String| Error::NotPropagated { version, revision, cause };
    cluster
        .wait_for(CATALOG_WAIT_TIMEOUT, |catalog| catalog.revision >= revision)
        .await
        .map_err(|cause| not_propagated(cause.to_string()))?;
    cluster
        .barrier(revision, Instant::now() + BARRIER_TIMEOUT)
        .await
        .map_err(|cause| not_propagated(cause.to_string()))?;
    Ok(revision)
}

/// Lets the nodes evict a version that no longer awaits activation. Does nothing if another version is preloaded.
pub async fn cancel_preload(cluster: &SharedCluster, registry: RegistryId, version: VersionId) {
    let change = Change::Preload { registry, version: None };
    let snapshot = cluster.snapshot();
    let other = snapshot.catalog.registries.get(&registry).and_then(|r| r.preloading).filter(|id| *id != version);
    if other.is_some() {
        return;
    }
    if let Err(error) = cluster.propose(&change, PROPOSE_TIMEOUT).await {
        warn!(%version, %error, "failed to unload version");
    }
}

/// Creates a version, and returns its ID, its parent and the catalog revision. A retry with the same import ID returns
/// the same version, so a lost response leaves no orphan.
async fn create_version(
    cluster: &SharedCluster,
    registry: RegistryId,
    change: &Change,
) -> Result<(VersionId, Option<VersionId>, u64), Error> {
    for _ in 0..MAX_START_ATTEMPTS {
        match cluster.propose(change, PROPOSE_TIMEOUT).await {
            Ok(Decision::Version { id, parent, revision }) => return Ok((id, parent, revision)),
            Ok(Decision::Rejected(error)) => return Err(Error::Rejected(error)),
            Ok(_) => return Err(Error::Unexpected),
            Err(error) => warn!(%registry, %error, "failed to start version"),
        }
    }
    Err(Error::MetaUnavailable)
}

/// Discards the unfinished versions that are abandoned, because a registry can have only a few.
async fn discard_abandoned(cluster: &SharedCluster, registry: &Registry, is_abandoned: impl Fn(&Version) -> bool) {
    for version in registry.versions.values() {
        if version.state != VersionState::Staging || !is_abandoned(version) {
            continue;
        }
        let (registry, version) = (registry.id, version.id);
        info!(%registry, %version, "discarding abandoned version");
        match cluster.propose(&Change::Discard { registry, version }, PROPOSE_TIMEOUT).await {
            Ok(Decision::Done { .. }) => drop_from_shards(cluster, registry, version).await,
            // This router's catalog may be stale, and the version in use.
            outcome => warn!(%version, ?outcome, "failed to discard version"),
        }
    }
}

async fn drop_from_shards(cluster: &SharedCluster, registry: RegistryId, version: VersionId) {
    let deadline = Instant::now() + DROP_TIMEOUT;
    let command = ShardCommand::Drop { registry, version };
    let shards = cluster.snapshot().catalog.shard_map.shards();
    futures::stream::iter((0..shards).map(ShardId))
        .for_each_concurrent(MAX_CONCURRENT_DROPS, |shard| {
            let command = &command;
            async move {
                if let Err(error) = cluster.write(shard, command, deadline).await {
                    warn!(%shard, %version, %error, "failed to drop version");
                }
            }
            .boxed()
        })
        .await;
}
