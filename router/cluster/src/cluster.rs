//! The interface between a router's services and the cluster.
//!
//! [`ClusterClient`] is the real one. The trait is here so that everything above it (the two APIs,
//! opt-outs, imports) can be tried against a cluster that answers, refuses and fails on demand.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use dnc_core::catalog::{Catalog, Change, Decision, Refusal};
use dnc_core::command::{Attribution, ShardCommand, ShardReply};
use dnc_core::feed;
use dnc_core::ids::{RegistryId, ShardId, VersionId};
use dnc_core::number::PhoneNumber;
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::verdict::CallScope;
use dnc_meta_client::{CatalogCache, CatalogSnapshot, ProposeError, TimedOut, VoterChange};
use dnc_proto::internal::VotersResponse;
use dnc_read::route::{CheckResults, ShardClient};
use tokio::time::Instant;

use crate::actor;
use crate::{BarrierError, ClusterClient, NodeReplicas, NodeVersionStatus, NodeWarmed, QueryError, WriteError};

/// A new cluster reaches its feature level about 6 seconds after its shards are placed.
const LEVEL_WAIT: Duration = Duration::from_secs(10);

/// A cluster to ask.
#[tonic::async_trait]
pub trait Cluster: Send + Sync + 'static {
    /// Judges numbers for one asker by one view. Never fails: what cannot be known is UNKNOWN.
    async fn check(
        &self,
        numbers: &[PhoneNumber],
        asker: &CallScope,
        request_id: &str,
        deadline: Instant,
    ) -> CheckResults;

    /// Writes a command to a shard's log, and repeats it as needed until the deadline.
    async fn write(&self, shard: ShardId, command: &ShardCommand, deadline: Instant) -> Result<ShardReply, WriteError>;

    /// Asks the leader of a shard; the answer shows every write that was acknowledged before.
    async fn query(&self, shard: ShardId, query: &ShardQuery, deadline: Instant) -> Result<ShardAnswer, QueryError>;

    /// How far a version is on each node of the shard map.
    async fn version_status(
        &self,
        registry: RegistryId,
        version: VersionId,
        deadline: Instant,
    ) -> Vec<NodeVersionStatus>;

    /// How the replicas on each node of the catalog stand, as far as it has an address.
    async fn replicas(&self, deadline: Instant) -> Vec<NodeReplicas>;

    /// Has each node of the shard map read what checks read into memory; of these shards, or all if there are none.
    async fn warm(&self, shards: Vec<u32>, deadline: Instant) -> Vec<NodeWarmed>;

    /// Makes sure that no check is judged by an older catalog from here on.
    async fn barrier(&self, revision: u64, deadline: Instant) -> Result<(), BarrierError>;

    /// Proposes a change of the catalog.
    async fn propose(&self, change: &Change, limit: Duration) -> Result<Decision, ProposeError>;

    /// How the meta voters stand; or why none of them says so.
    async fn voters(&self) -> Result<VotersResponse, String>;

    /// Has a meta voter come, go, or begin anew.
    async fn change_voter(&self, voter: u64, change: VoterChange, limit: Duration) -> Result<Decision, ProposeError>;

    /// The catalog's cache.
    fn cache(&self) -> &CatalogCache;

    /// The catalog as this router knows it.
    fn known(&self) -> Arc<CatalogSnapshot> {
        self.cache().get()
    }

    /// Whether it is known what time it is: until then nothing is judged.
    fn knows_time(&self) -> bool {
        true
    }
}

/// A cluster that many ask. It is one type, whatever is behind it, so that the code of those who ask is compiled once.
#[derive(Clone)]
pub struct SharedCluster(Arc<dyn Cluster>);

/// Whether a router can answer: it knows the catalog, and the shards are placed.
pub fn can_answer(catalog: &Catalog) -> bool {
    catalog.founding.is_some() && catalog.shard_map.shards() > 0
}

// === impl SharedCluster ===

impl SharedCluster {
    /// Waits until this router's catalog is as `f` wants it.
    pub async fn wait_for(
        &self,
        limit: Duration,
        f: impl Fn(&Catalog) -> bool + Send + Sync,
    ) -> Result<Arc<CatalogSnapshot>, TimedOut> {
        self.cache().wait_for(limit, f).await
    }

    /// Whether the cluster is at feature level `level`. Waits briefly if the level is about to rise, as it is in a new cluster.
    pub async fn reaches_level(&self, level: u32) -> bool {
        let is_settled = |catalog: &Catalog| catalog.level >= level || catalog.next_level().is_none();
        self.wait_for(LEVEL_WAIT, is_settled).await.is_ok_and(|known| known.catalog.level >= level)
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
        asker: &CallScope,
        request_id: &str,
        deadline: Instant,
    ) -> CheckResults {
        ShardClient::check(self, numbers, asker, request_id, deadline).await
    }

    async fn write(&self, shard: ShardId, command: &ShardCommand, deadline: Instant) -> Result<ShardReply, WriteError> {
        let known = self.known();
        if command.is_recorded() && known.catalog.level >= feed::LEVEL {
            let by = Attribution { actor: actor::current(), is_audited: known.catalog.audit.log.is_some() };
            let attributed = ShardCommand::Attributed { by, command: Box::new(command.clone()) };
            let is_isolated = known.catalog.level >= dnc_core::release::TENANT_ISOLATION;
            let command = if is_isolated { ShardCommand::Level5(Box::new(attributed)) } else { attributed };
            return ClusterClient::write(self, shard, &command, deadline).await;
        }
        ClusterClient::write(self, shard, command, deadline).await
    }

    async fn query(&self, shard: ShardId, query: &ShardQuery, deadline: Instant) -> Result<ShardAnswer, QueryError> {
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

    async fn warm(&self, shards: Vec<u32>, deadline: Instant) -> Vec<NodeWarmed> {
        ClusterClient::warm(self, shards, deadline).await
    }

    async fn barrier(&self, revision: u64, deadline: Instant) -> Result<(), BarrierError> {
        ClusterClient::barrier(self, revision, deadline).await
    }

    async fn propose(&self, change: &Change, limit: Duration) -> Result<Decision, ProposeError> {
        if self.known().catalog.founding.is_none() {
            // Whoever takes it may belong to another cluster.
            return Ok(Decision::Refused(Refusal::NotFounded));
        }
        if let Some(looked) = self.looked.as_ref().filter(|_| change.prevents_restore()) {
            let starting = |_| ProposeError::TimedOut { limit, last: "the router is still starting".into() };
            tokio::time::timeout(limit, looked.cancelled()).await.map_err(starting)?;
        }
        if change.is_recorded() && self.known().catalog.audit.log.is_some() {
            let audited = Change::Audited { by: actor::current(), change: Box::new(change.clone()) };
            return self.meta().propose(&audited, limit).await;
        }
        self.meta().propose(change, limit).await
    }

    async fn voters(&self) -> Result<VotersResponse, String> {
        self.meta().voters().await
    }

    async fn change_voter(&self, voter: u64, change: VoterChange, limit: Duration) -> Result<Decision, ProposeError> {
        self.meta().change_voter(voter, change, limit).await
    }

    fn cache(&self) -> &CatalogCache {
        ShardClient::cache(self)
    }

    fn knows_time(&self) -> bool {
        ShardClient::knows_time(self)
    }
}
