//! The interface between a router's services and the cluster.
//!
//! [`ClusterClient`] is the real implementation. The trait exists so that everything above it (the APIs, opt-outs and
//! imports) can be tested against a fake cluster that responds, rejects and fails on demand.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::ids::{RegistryId, ShardId, VersionId};
use dnc_core::base::release::{LEVEL_5, LEVEL_6, LEVEL_7};
use dnc_core::catalog::{Catalog, CatalogRejection, Change, Decision, Fence};
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::{Attribution, ShardCommand, ShardReply};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_core::verdict::CallScope;
use dnc_meta_client::{CatalogCache, CatalogSnapshot, CatalogTimeoutError, ProposeError, VoterChange};
use dnc_proto::internal::VotersResponse;
use dnc_read::route::{CheckResults, ShardClient};
use tokio::time::Instant;

use crate::actor;
use crate::{BarrierError, ClusterClient, NodeReplicas, NodeVersionStatus, NodeWarmResult, QueryError, WriteError};
use dnc_core::base::release::EVENTS_LEVEL;

/// A new cluster reaches its feature level (the features that all members support) about 6 seconds after its shards are
/// placed.
const LEVEL_WAIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The operations that a router performs on the shards and on the meta group, which stores the catalog (cluster
/// metadata).
#[tonic::async_trait]
pub trait Cluster: Send + Sync + 'static {
    /// Evaluates numbers for one tenant, brand and campaign against one catalog revision. Never fails: a number without
    /// a result is UNKNOWN.
    async fn check(
        &self,
        numbers: &[PhoneNumber],
        scope: &CallScope,
        request_id: &str,
        deadline: Instant,
    ) -> CheckResults;

    /// Writes a command to a shard's log, with retries until the deadline.
    async fn write(&self, shard: ShardId, command: &ShardCommand, deadline: Instant) -> Result<ShardReply, WriteError>;

    /// Queries a shard's leader. The response reflects every previously acknowledged write.
    async fn query(&self, shard: ShardId, query: &ShardQuery, deadline: Instant) -> Result<QueryResponse, QueryError>;

    /// Returns the progress of a list version on each node in the shard map.
    async fn version_status(
        &self,
        registry: RegistryId,
        version: VersionId,
        deadline: Instant,
    ) -> Vec<NodeVersionStatus>;

    /// Returns the replica status of each node that has an address.
    async fn replicas(&self, deadline: Instant) -> Vec<NodeReplicas>;

    /// Makes each node in the shard map load the data for checks into memory. An empty `shards` means all shards.
    async fn warm(&self, shards: Vec<u32>, deadline: Instant) -> Vec<NodeWarmResult>;

    /// Ensures that no later check uses a catalog older than `revision`.
    async fn barrier(&self, revision: u64, deadline: Instant) -> Result<(), BarrierError>;

    /// Proposes a catalog change to the meta group.
    async fn propose(&self, change: &Change, timeout: Duration) -> Result<Decision, ProposeError>;

    /// Returns the status of the meta voters, or an error message if none of them responds.
    async fn voters(&self) -> Result<VotersResponse, String>;

    /// Adds, removes or replaces a meta voter.
    async fn change_voter(&self, voter: u64, change: VoterChange, timeout: Duration) -> Result<Decision, ProposeError>;

    /// This router's cached copy of the catalog (the cluster's metadata).
    fn cache(&self) -> &CatalogCache;

    /// This router's current copy of the catalog.
    fn snapshot(&self) -> Arc<CatalogSnapshot> {
        self.cache().get()
    }

    /// Whether the cluster time is known. Until it is, all checks return UNKNOWN.
    fn knows_time(&self) -> bool {
        true
    }
}

/// A shared handle to a [`Cluster`]. It is a trait object, so that the code that uses it is compiled only once.
#[derive(Clone)]
pub struct SharedCluster(Arc<dyn Cluster>);

/// Whether a router can serve requests: it has the catalog, and the shards are assigned to nodes.
pub fn can_serve(catalog: &Catalog) -> bool {
    catalog.bootstrap.is_some() && catalog.shard_map.shards() > 0
}

/// Whether `fence` rejects a shard command. A replaced cluster also rejects audit records, such as reported calls,
/// because they would never reach the archive.
fn is_fenced_off(command: &ShardCommand, fence: Fence) -> bool {
    command.changes_entries() || matches!((command, fence), (ShardCommand::AppendAudit { .. }, Fence::Replaced { .. }))
}

// === impl SharedCluster ===

impl SharedCluster {
    /// Waits until this router's catalog satisfies `predicate`.
    pub async fn wait_for(
        &self,
        timeout: Duration,
        predicate: impl Fn(&Catalog) -> bool + Send + Sync,
    ) -> Result<Arc<CatalogSnapshot>, CatalogTimeoutError> {
        self.cache().wait_for(timeout, predicate).await
    }

    /// Whether the cluster has reached feature level `level`, so that all members support that level's features. Waits
    /// briefly if the level is about to rise, as it is in a new cluster.
    pub async fn wait_for_level(&self, level: u32) -> bool {
        let is_settled = |catalog: &Catalog| catalog.level >= level || catalog.next_level().is_none();
        self.wait_for(LEVEL_WAIT_TIMEOUT, is_settled).await.is_ok_and(|snapshot| snapshot.catalog.level >= level)
    }
}

impl Deref for SharedCluster {
    type Target = dyn Cluster;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}

impl<T: Cluster> From<T> for SharedCluster {
    fn from(cluster: T) -> SharedCluster {
        SharedCluster(Arc::new(cluster))
    }
}

// === impl Cluster for ClusterClient ===

#[tonic::async_trait]
impl Cluster for ClusterClient {
    async fn check(
        &self,
        numbers: &[PhoneNumber],
        scope: &CallScope,
        request_id: &str,
        deadline: Instant,
    ) -> CheckResults {
        ShardClient::check(self, numbers, scope, request_id, deadline).await
    }

    async fn write(&self, shard: ShardId, command: &ShardCommand, deadline: Instant) -> Result<ShardReply, WriteError> {
        let snapshot = self.snapshot();
        if let Some(fence) = snapshot.fence.filter(|fence| is_fenced_off(command, *fence)) {
            return Err(WriteError::Fenced(fence));
        }
        // A command that produces events and audit records must identify its author.
        if command.changes_entries() && snapshot.catalog.level >= EVENTS_LEVEL {
            let audit = &snapshot.catalog.audit;
            // An awaited archive already has the records of the entries that a restore brings.
            let is_audited = audit.log.is_some()
                || (audit.awaited_archive.is_some() && !matches!(command, ShardCommand::Restore { .. }));
            let attribution = Attribution { actor: actor::stored(snapshot.catalog.level), is_audited };
            let attributed = ShardCommand::Attributed { attribution, command: Box::new(command.clone()) };
            // The wrapper selects the rules of a feature level, such as per-tenant request IDs. Older replicas cannot
            // decode it.
            let command = match snapshot.catalog.level {
                LEVEL_7.. => ShardCommand::Level7(Box::new(attributed)),
                LEVEL_6 => ShardCommand::Level6(Box::new(attributed)),
                LEVEL_5 => ShardCommand::Level5(Box::new(attributed)),
                _ => attributed,
            };
            return ClusterClient::write(self, shard, &command, deadline).await;
        }
        ClusterClient::write(self, shard, command, deadline).await
    }

    async fn query(&self, shard: ShardId, query: &ShardQuery, deadline: Instant) -> Result<QueryResponse, QueryError> {
        ClusterClient::query(self, shard, query, deadline).await
    }

    async fn version_status(
        &self,
        registry: RegistryId,
        version: VersionId,
        deadline: Instant,
    ) -> Vec<NodeVersionStatus> {
        ClusterClient::version_status(self, registry, version, deadline).await
    }

    async fn replicas(&self, deadline: Instant) -> Vec<NodeReplicas> {
        ClusterClient::replicas(self, deadline).await
    }

    async fn warm(&self, shards: Vec<u32>, deadline: Instant) -> Vec<NodeWarmResult> {
        ClusterClient::warm(self, shards, deadline).await
    }

    async fn barrier(&self, revision: u64, deadline: Instant) -> Result<(), BarrierError> {
        ClusterClient::barrier(self, revision, deadline).await
    }

    async fn propose(&self, change: &Change, timeout: Duration) -> Result<Decision, ProposeError> {
        if self.snapshot().catalog.bootstrap.is_none() {
            // Without a cluster ID, a voter of another cluster could accept the proposal.
            return Ok(Decision::Rejected(CatalogRejection::NotBootstrapped));
        }
        // This cluster may replace a lost one (its predecessor), whose backup can only be restored while it is empty.
        // So wait until the router has searched for one. The token is a latch: canceled means finished.
        if let Some(checked) = self.predecessor_search_done.as_ref().filter(|_| change.prevents_restore()) {
            let still_starting = |_| ProposeError::TimedOut {
                total_timeout: timeout,
                last_error: "the router is still starting".into(),
            };
            tokio::time::timeout(timeout, checked.cancelled()).await.map_err(still_starting)?;
        }
        if let Some(fence) = self.snapshot().fence.filter(|_| change.is_fenced_off()) {
            return Ok(Decision::Rejected(CatalogRejection::Fenced(fence)));
        }
        // A change that appears in the audit log must identify its author.
        if change.is_audited() && self.snapshot().catalog.audit.log.is_some() {
            let audited = Change::Audited {
                actor: actor::stored(self.snapshot().catalog.level),
                change: Box::new(change.clone()),
            };
            return self.meta().propose(&audited, timeout).await;
        }
        self.meta().propose(change, timeout).await
    }

    async fn voters(&self) -> Result<VotersResponse, String> {
        self.meta().voters().await
    }

    async fn change_voter(&self, voter: u64, change: VoterChange, timeout: Duration) -> Result<Decision, ProposeError> {
        self.meta().change_voter(voter, change, timeout).await
    }

    fn cache(&self) -> &CatalogCache {
        ShardClient::cache(self)
    }

    fn knows_time(&self) -> bool {
        ShardClient::knows_time(self)
    }
}
