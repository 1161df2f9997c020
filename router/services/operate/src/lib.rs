//! Cluster administration: status, diagnosis and rebalance plans (lists of replica moves between nodes).
//!
//! Reports on nodes and shards are computed from one [`snapshot`], which combines the catalog (the cluster metadata)
//! with the state that each node reports.
//!
//! - [`health`] lists the problems of nodes and shards, and [`explain`] describes a single shard or node.
//! - [`advice`] ensures that their advice names only commands that the cluster would accept.
//! - [`forecast`] computes a plan's moves and their cost, and [`progress`] tracks a running plan.
//! - [`recover`] handles shards that have permanently lost their quorum.
//! - [`voters`] diagnoses the members of the meta group, the Raft group that stores the catalog.
//! - [`clocks`] reports clock skew, and [`upgrade`] reports each process's release and the remaining upgrade steps.
//! - [`actions`] changes node modes and submits plans, which the meta group executes.

mod acknowledgments;
mod actions;
mod advice;
mod alerts;
mod api;
mod catalog_size;
mod clocks;
mod due_counts;
mod explain;
mod findings;
#[cfg(test)]
mod fixture;
mod forecast;
mod health;
mod lead_lists;
mod node_health;
mod overview;
mod progress;
mod recover;
mod restores;
mod snapshot;
mod telemetry;
#[cfg(test)]
mod tests;
mod time_sources;
mod upgrade;
mod voters;
mod zones;

use std::sync::Arc;
use std::time::Duration;

use dnc_clock::{self as clock, now_ms};
use dnc_cluster::commit::ChangeError;
use dnc_cluster::{NodeReplicas, SharedCluster, can_serve};
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::NodeMode;
use dnc_core::catalog::moving::{self, plan::NoTargetError};
use dnc_core::number::PhoneNumber;
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::v1;
use dnc_proto::v1::explain_request::What;
use dnc_retry::Periodic;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use self::alerts::{AccountMailer, ActivitySource, Alerts, MAX_COUNT, TenantActivity, VIOLATION_DAYS};
pub use self::api::OperateApi;
pub use self::due_counts::{DueCount, DueCounts};
use self::forecast::{Forecast, NodeChanges, plan_moves};
use self::snapshot::{ClusterSnapshot, ShardStatus};
use self::zones::Zones;

/// How long to wait for the nodes to report the state of their replicas.
const NODE_POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a cached status is reused.
const STATUS_CACHE_TTL: Duration = Duration::from_secs(2);
const ZONE_METRICS_INTERVAL: Duration = Duration::from_secs(30);

/// Inspects and administers a cluster on behalf of its operators.
#[derive(Clone)]
pub struct ClusterAdmin {
    cluster: SharedCluster,
    status_cache: Arc<tokio::sync::Mutex<Option<TimedStatus>>>,
}

type TimedStatus = (Instant, Arc<v1::ClusterStatus>);

/// An error from a cluster administration request.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    /// This router has no catalog yet, or the shards are not assigned to nodes yet.
    #[error("this router has no cluster metadata yet, or the shards are not placed")]
    #[failure(kind = Unavailable, code = "not_ready")]
    NotReady,
    #[error("there is no node {0}")]
    #[failure(kind = NotFound, code = "node_not_found", params(node = _0))]
    UnknownNode(NodeId),
    /// Reference: The cluster has no such shard.
    #[error("there is no shard {0}")]
    #[failure(kind = NotFound, code = "shard_not_found", params(shard = _0))]
    UnknownShard(u32),
    #[error("no plan is running")]
    #[failure(kind = NotFound, code = "plan_not_found")]
    NoPlan,
    /// No node can accept one of the replicas that must move.
    ///
    /// Reference: No node can accept one of the replicas that must move; add a node.
    #[error("this plan is not possible: {0}; nothing was changed")]
    #[failure(kind = Precondition, code = "plan_impossible")]
    NoTarget(#[from] NoTargetError),
    /// A shard that must move has no quorum, so it cannot change its Raft membership.
    ///
    /// Reference: Some shards have no quorum, so their numbers are UNKNOWN and their replicas cannot move; bring their
    /// nodes back, or recover the shards.
    #[error(
        "this plan is not possible: {shard} has no quorum ({up} of {all} replicas are up), so its replicas \
         cannot move; bring its nodes back first, or see dnc cluster recover; nothing was changed",
        shard = health::format_shards(&[.0.id]), up = .0.voting_count(), all = .0.replicas.len()
    )]
    #[failure(kind = Precondition, code = "no_quorum")]
    NoQuorum(ShardStatus),
    /// The current state of the node or cluster does not allow the operation.
    ///
    /// Reference: The current state of the node or cluster does not allow the operation, and the message says why.
    #[error("{0}; nothing was changed")]
    #[failure(kind = Precondition, code = "operation_not_possible")]
    Precondition(String),
    #[error(
        "the audit archive belongs to cluster {0:032x}, which this one does not replace, so the restore was not confirmed; \
         correct audit.place"
    )]
    #[failure(kind = Precondition, code = "other_audit_log")]
    ForeignArchive(u128),
    #[error("the audit archive has not been opened, so the restore was not confirmed; see dnc audit status, and retry")]
    #[failure(kind = Unavailable, code = "archive_unreachable")]
    ArchiveNotOpened,
    /// The catalog change was rejected or could not be confirmed.
    #[error(transparent)]
    #[failure(transparent)]
    Change(#[from] ChangeError),
    /// The node's mode was changed, but the plan that moves its replicas may not have been adopted.
    ///
    /// Reference: The node's mode was changed, but the plan that moves its replicas may not have started; repeat the
    /// request.
    #[error("node {node} is {mode}, but {cause}", mode = overview::mode_name(*.mode))]
    #[failure(kind = cause.kind(), code = "plan_not_started", params(node, cause = cause.reason().code))]
    PlanNotStarted {
        /// The node whose mode was changed.
        node: NodeId,
        mode: NodeMode,
        /// The error from proposing the plan.
        #[source]
        cause: ChangeError,
    },
}

/// Each node's report on its replicas, and the catalog as of the end of the poll.
struct NodeReports {
    metadata: Arc<CatalogSnapshot>,
    nodes: Vec<NodeReplicas>,
}

// === impl NodeReports ===

impl NodeReports {
    fn snapshot(&self) -> ClusterSnapshot<'_> {
        ClusterSnapshot::new(&self.metadata.catalog, &self.nodes)
    }
}

// === impl ClusterAdmin ===

impl ClusterAdmin {
    /// Creates an administration handle for `cluster`.
    pub fn new(cluster: SharedCluster) -> Self {
        Self { cluster, status_cache: Arc::default() }
    }

    /// Polls all nodes and meta voters, and returns the cluster's health with a summary of its state.
    pub async fn status(&self, is_router_ready: bool) -> v1::ClusterStatus {
        let (reports, voters) = tokio::join!(self.poll_nodes(), self.cluster.voters());
        let members = upgrade::members(&reports.metadata.catalog, &voters, &reports.nodes);
        let mut extra_problems = voters::problems(&voters);
        extra_problems.extend(clocks::problems(
            clock::process_clock().compare(&dnc_cluster::node_clocks(&reports.nodes)).as_ref(),
            voters.as_ref().ok(),
        ));
        extra_problems.extend(clocks::unconfirmed_jump(&reports.metadata.catalog, now_ms()));
        let CatalogSnapshot { catalog, fence, local, .. } = &*reports.metadata;
        extra_problems.extend((local.may_be_replaced && fence.is_none()).then(restores::replacement_unchecked));
        extra_problems
            .extend((local.awaits_handover && !catalog.is_restore_unconfirmed()).then(restores::handover_pending));
        // The catalog's own fence is among its problems.
        if !is_router_ready && can_serve(catalog) && catalog.fence().is_none() {
            extra_problems.push(fence.map_or_else(health::router_not_ready, |fence| restores::fenced(fence, catalog)));
        }
        let cluster_id = reports
            .metadata
            .catalog
            .bootstrap
            .as_ref()
            .map(|config| format!("{:032x}", config.cluster))
            .unwrap_or_default();
        let snapshot = reports.snapshot().with_voters(&voters);
        extra_problems.extend(voters.as_ref().ok().and_then(|voters| health::start_blocked(&snapshot, voters)));
        let zones = Zones::new(&snapshot, voters.as_ref().ok());
        extra_problems.extend(zones.iter().flat_map(|zones| zones.problems(&snapshot)));
        let zone_tolerance = zones.as_ref().map(Zones::tolerance);
        v1::ClusterStatus {
            members,
            zone_tolerance,
            cluster_id,
            ..overview::status(&snapshot, extra_problems, now_ms())
        }
    }

    /// Returns a status that may be a few seconds old, for clients that must not be able to put load on every node.
    pub async fn cached_status(&self, is_router_ready: bool) -> Arc<v1::ClusterStatus> {
        let mut status_cache = self.status_cache.lock().await;
        match status_cache.as_ref().filter(|(cached_at, _)| cached_at.elapsed() < STATUS_CACHE_TTL) {
            Some((_, status)) => Arc::clone(status),
            None => {
                let status = Arc::new(self.status(is_router_ready).await);
                Arc::clone(&status_cache.insert((Instant::now(), status)).1)
            }
        }
    }

    /// Updates the zone metrics periodically until `stop` is canceled. They do not depend on the router's readiness, so
    /// it is passed as `true`.
    pub async fn update_zone_metrics(self, stop: CancellationToken) {
        let round = || async {
            telemetry::record_zones(self.status(/* is_router_ready */ true).await.zone_tolerance.as_ref());
        };
        stop.run_until_cancelled(Periodic::every(ZONE_METRICS_INTERVAL).run(round)).await;
    }

    /// Returns the current state of every node.
    pub async fn nodes(&self) -> v1::ClusterNodes {
        overview::nodes(&self.poll_nodes().await.snapshot())
    }

    /// Returns the current state of every shard.
    pub async fn shards(&self) -> v1::ClusterShards {
        overview::shards(&self.poll_nodes().await.snapshot())
    }

    /// Computes the moves needed if the `leaving` nodes are drained and the `lost` node is replaced. A node ID of 0
    /// means none. Changes nothing.
    pub async fn preview(&self, request: v1::PreviewPlanRequest) -> Result<v1::PlanPreview, Error> {
        let reports = self.poll_ready_cluster().await?;
        let snapshot = reports.snapshot();
        let mut desired = NodeChanges::default();
        for node in request.leaving {
            desired.modes.push((actions::require_node(&snapshot, node)?, NodeMode::Draining));
        }
        if request.lost > 0 {
            let replacement = actions::replacement_changes(&snapshot, request.lost, request.replacement)?;
            desired.modes.extend(replacement.modes);
            desired.replacement = replacement.replacement;
        } else if request.replacement > 0 {
            return Err(InvalidField::new("replacement", "requires the lost node to be specified too").into());
        }
        Ok(feasible_forecast(&snapshot, &desired)?.preview(&snapshot, moving::effective_throttle(request.throttle)))
    }

    /// Returns the running plan, past plans and past shard recoveries, newest first.
    pub async fn history(&self) -> v1::PlanHistory {
        let reports = self.poll_nodes().await;
        let (snapshot, rebalance) = (reports.snapshot(), &reports.metadata.catalog.rebalance);
        let running = rebalance.plan.iter().map(|plan| progress::for_running_plan(plan, &snapshot, now_ms()));
        let recoveries = reports.metadata.catalog.recoveries.past.iter().rev().map(recover::to_proto).collect();
        v1::PlanHistory {
            plans: running.chain(rebalance.finished_plans.iter().rev().map(progress::for_finished_plan)).collect(),
            recoveries,
        }
    }

    /// Explains the state of the request's subject (`what`): a shard, a node or a phone number's shard. Includes advice
    /// for the operator.
    pub async fn explain(&self, request: v1::ExplainRequest) -> Result<v1::Explanation, Error> {
        let (reports, voters) = tokio::join!(self.poll_ready_cluster(), self.cluster.voters());
        let reports = reports?;
        let snapshot = reports.snapshot().with_voters(&voters);
        match request.what {
            Some(What::Node(node)) => explain::node(&snapshot, node).ok_or(Error::UnknownNode(node)),
            Some(What::Shard(shard)) => explain::shard(&snapshot, ShardId(shard)).ok_or(Error::UnknownShard(shard)),
            Some(What::PhoneNumber(text)) => {
                let number =
                    PhoneNumber::parse(&text).map_err(|error| InvalidField::new("phone_number", error.to_string()))?;
                let shard = number.block().shard(reports.metadata.catalog.shard_map.shards());
                let mut explanation = explain::shard(&snapshot, ShardId(shard)).ok_or(Error::UnknownShard(shard))?;
                explanation.details.insert(0, format!("the number belongs to shard {shard}"));
                Ok(explanation)
            }
            None => Err(InvalidField::new("what", "must be a phone number, a shard or a node").into()),
        }
    }

    /// Requests the replica state of every node.
    async fn poll_nodes(&self) -> NodeReports {
        let nodes = self.cluster.replicas(Instant::now() + NODE_POLL_TIMEOUT).await;
        // Read the catalog after polling, so a node that joined in the meantime counts as not having responded.
        NodeReports { metadata: self.cluster.snapshot(), nodes }
    }

    async fn poll_ready_cluster(&self) -> Result<NodeReports, Error> {
        let reports = self.poll_nodes().await;
        if can_serve(&reports.metadata.catalog) { Ok(reports) } else { Err(Error::NotReady) }
    }
}

/// Computes the moves for `desired`. Fails if a replica has no target node or a moving shard has no quorum.
fn feasible_forecast(snapshot: &ClusterSnapshot, desired: &NodeChanges) -> Result<Forecast, Error> {
    let forecast = plan_moves(snapshot, desired)?;
    match forecast.shard_without_quorum(snapshot) {
        Some(shard) => Err(Error::NoQuorum(shard.clone())),
        None => Ok(forecast),
    }
}
