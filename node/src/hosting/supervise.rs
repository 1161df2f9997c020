//! Starts a replica, monitors it, and restarts it after a failure.
//!
//! A shard that has permanently lost its quorum can be *recovered* from one surviving replica. Each recovery starts a
//! new *generation* of the shard's Raft group.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::ops::ControlFlow;
use std::sync::{Arc, Once};
use std::time::Duration;

use dnc_consensus::{Group, Host};
use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::Catalog;
use dnc_meta_client::CatalogCache;
use dnc_retry::{Backoff, RetryPolicy, retry_until_done};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::residency::wanted_versions;
use super::{Hosting, Replica, error_chain, group_id};
use crate::shard::Shard;

/// Delays before a failed replica is restarted.
const RETRY: RetryPolicy = RetryPolicy::without_jitter(Duration::from_secs(1), Duration::from_secs(60));

/// The delay between attempts to initialize a new group.
const INITIALIZE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// A replica counts as healthy after running for this long.
const HEALTHY_AFTER: Duration = Duration::from_secs(30);

/// Timeout of one wait for a catalog change. The wait is repeated indefinitely.
const CATALOG_WAIT_TIMEOUT: Duration = Duration::from_secs(60);

const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts and restarts the replicas of a node.
#[derive(Clone)]
pub struct Supervisor {
    pub hosting: Hosting,
    pub host: Host,
    pub node: NodeId,
    pub cache: CatalogCache,
    /// Limits how many replicas load their state concurrently.
    pub start_permits: Arc<Semaphore>,
}

/// Why a replica could not be started.
#[derive(Debug, thiserror::Error)]
enum StartError {
    #[error(transparent)]
    Host(#[from] dnc_consensus::HostError),
    #[error(transparent)]
    Shard(#[from] crate::shard::ShardError),
}

// === impl Supervisor ===

impl Supervisor {
    /// Keeps a replica running until `cancel` fires or the node stops.
    pub async fn supervise(self, shard: ShardId, cancel: CancellationToken) {
        cancel.run_until_cancelled(self.keep_running(shard)).await;
        self.hosting.stop_serving(shard);
        self.stop(shard).await;
    }

    async fn keep_running(&self, shard: ShardId) -> Infallible {
        let mut backoff = RETRY.backoff();
        loop {
            // Clean up after an earlier task for this replica, in case it panicked.
            self.hosting.stop_serving(shard);
            self.stop(shard).await;
            let reason = match self.start(shard).await {
                Ok(replica) => {
                    tokio::select! {
                        reason = wait_until_stopped(&replica.group) => reason,
                        () = self.wait_until_superseded(&replica.group, shard) => {
                            self.hosting.stop_serving(shard);
                            continue;
                        }
                        never = self.bootstrap_group(&replica.group, shard) => match never {},
                        never = self.mark_healthy_later(shard, &mut backoff) => match never {},
                    }
                }
                Err(error) => error_chain(&error),
            };
            self.hosting.mark_failed(shard, reason);
            self.stop(shard).await;
            sleep(backoff.next_delay()).await;
        }
    }

    /// Starts a replica, which serves requests as soon as it has loaded its state and log.
    async fn start(&self, id: ShardId) -> Result<Replica, StartError> {
        // The semaphore is never closed.
        let _permit = self.start_permits.acquire().await.ok();
        let snapshot = self.cache.get();
        if let Some(lineage) = snapshot.catalog.recoveries.lineages.get(&id) {
            let is_survivor = lineage.survivor == self.node;
            self.host.enter_generation(group_id(id), lineage.generation, is_survivor).await?;
        }
        let shard = Shard::new(id, snapshot.catalog.shard_map.shards());
        shard.set_wanted_versions(wanted_versions(&snapshot.catalog))?;
        let group = self.host.start_group(group_id(id), shard.clone()).await?;
        let replica = Replica::new(shard, group);
        self.hosting.start_serving(replica.clone());
        Ok(replica)
    }

    /// Sets the initial voters of a new Raft group, after the period in which a newly started replica may not campaign.
    /// All initial voters propose the same set, so their order does not matter.
    ///
    /// An existing group is left alone. A shard that has been moved already has a group, and an incoming replica waits
    /// to be added to it. A recovered shard also has one, even if the catalog read at startup is too old to show that.
    async fn bootstrap_group(&self, group: &Group, shard: ShardId) -> Infallible {
        let catalog = &self.cache.get().catalog;
        let voters: BTreeSet<NodeId> = catalog.shard_map.replicas(shard).iter().copied().collect();
        let has_group = catalog.rebalance.moved.contains(&shard) || group.generation() > 0;
        let is_initial_voter = !has_group && voters.contains(&self.node);
        let first_failure = Once::new();
        let attempt = || async {
            let Err(error) = group.initialize(voters.clone()).await else { return ControlFlow::Break(()) };
            first_failure.call_once(|| {
                tracing::warn!(shard = shard.0, %error, "failed to initialize the shard's Raft group; retrying");
            });
            ControlFlow::Continue(())
        };
        if is_initial_voter {
            retry_until_done(RetryPolicy::fixed(INITIALIZE_RETRY_DELAY), attempt).await;
        }
        self.hosting.mark_initialized(shard);
        std::future::pending().await
    }

    /// Returns when the shard has been recovered into a newer generation, which makes this replica obsolete.
    async fn wait_until_superseded(&self, group: &Group, shard: ShardId) {
        let has_newer_generation = |catalog: &Catalog| catalog.generation(shard) > group.generation();
        while self.cache.wait_for(CATALOG_WAIT_TIMEOUT, has_newer_generation).await.is_err() {}
        tracing::warn!(shard = shard.0, "shard was recovered without a quorum; restarting the local replica");
    }

    /// Resets the failure count and the backoff once the replica has run for `HEALTHY_AFTER`.
    async fn mark_healthy_later(&self, shard: ShardId, backoff: &mut Backoff) -> Infallible {
        sleep(HEALTHY_AFTER).await;
        self.hosting.mark_healthy(shard);
        backoff.reset();
        std::future::pending().await
    }

    async fn stop(&self, shard: ShardId) {
        match timeout(STOP_TIMEOUT, self.host.stop_group(group_id(shard))).await {
            // An error means that the group never started, or that it is starting or stopping and rejects other
            // operations until then.
            Ok(Ok(()) | Err(_)) => {}
            // The group continues to stop, and cannot be started until it has.
            Err(_) => tracing::warn!(shard = shard.0, "replica did not stop in time"),
        }
    }
}

/// Waits for a group to stop and returns the reason.
async fn wait_until_stopped(group: &Group) -> String {
    group.stopped().await;
    group.status().failure.unwrap_or_else(|| "it was shut down".to_owned())
}
