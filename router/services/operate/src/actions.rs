//! Operator actions: draining, replacing and retiring nodes, and starting or canceling rebalance plans.
//!
//! A plan is validated before anything changes. Next, the node's mode is set, so that no other plan assigns replicas to
//! it. Then the plan is proposed to the meta group (the Raft group that stores the catalog), which executes it. If the
//! meta group rejects the plan, the router tries to restore the node's previous mode.

use dnc_clock::now_ms;
use dnc_cluster::can_serve;
use dnc_cluster::commit::{self, ChangeError};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{NodeId, ParseRequestIdError, RequestId};
use dnc_core::catalog::{CatalogRejection, Change, NodeMode, PlanInfo, moving};
use dnc_proto::v1;
use tokio::time::Instant;
use tracing::{info, warn};
use uuid::Uuid;

use super::forecast::NodeChanges;
use super::snapshot::{ClusterSnapshot, ReplicaHealth};
use super::{ClusterAdmin, Error, NodeReports, feasible_forecast, overview, progress};

/// The parameters common to all requests that start a plan. `throttle` is in bytes per second for each sender.
struct PlanParams {
    id: RequestId,
    reason: String,
    throttle: u64,
}

// === impl ClusterAdmin ===

impl ClusterAdmin {
    /// Starts a plan that rebalances the replicas across the nodes.
    pub async fn rebalance(&self, request: v1::ApplyPlanRequest) -> Result<v1::PlanStarted, Error> {
        let params = PlanParams::new("spread replicas", request.throttle, &request.request_id)?;
        self.start_plan(params, |_| Ok(NodeChanges::default())).await
    }

    /// Starts a plan that moves all replicas and leaderships off a node.
    pub async fn drain(&self, request: v1::DrainNodeRequest) -> Result<v1::PlanStarted, Error> {
        let node = request.node;
        let params = PlanParams::new(format!("drain node {node}"), request.throttle, &request.request_id)?;
        let desired = |snapshot: &ClusterSnapshot| {
            let node = require_node(snapshot, node)?;
            if snapshot.catalog.node_mode(node) == NodeMode::Lost {
                return Err(Error::Precondition(format!(
                    "node {node} is marked as lost, so it cannot be drained; replace it instead"
                )));
            }
            Ok(NodeChanges { modes: vec![(node, NodeMode::Draining)], replacement: None })
        };
        self.start_plan(params, desired).await
    }

    /// Starts a plan that rebuilds a lost node's replicas, on the replacement node if the request specifies one.
    pub async fn replace(&self, request: v1::ReplaceNodeRequest) -> Result<v1::PlanStarted, Error> {
        let (old, new) = (request.node, request.replacement);
        let suffix = if new > 0 { format!(" by node {new}") } else { String::new() };
        let params = PlanParams::new(format!("replace node {old}{suffix}"), request.throttle, &request.request_id)?;
        self.start_plan(params, |snapshot| replacement_changes(snapshot, old, new)).await
    }

    /// Returns a node to service.
    pub async fn recommission(&self, request: v1::RecommissionNodeRequest) -> Result<v1::ClusterNode, Error> {
        let node = request.node;
        self.set_mode(node, NodeMode::Serving, commit::deadline()).await?;
        info!(node, "node recommissioned");
        let reports = self.poll_nodes().await;
        let record = reports.metadata.catalog.nodes.get(&node).ok_or(Error::UnknownNode(node))?;
        Ok(overview::node_to_proto(&reports.snapshot(), record))
    }

    /// Permanently removes a node that has no replicas.
    pub async fn retire(&self, request: v1::RetireNodeRequest) -> Result<v1::NodeRetired, Error> {
        let node = request.node;
        let (_, snapshot) = commit::propose(&self.cluster, &Change::RetireNode { node }, commit::deadline()).await?;
        info!(node, "node retired");
        Ok(v1::NodeRetired { node, revision: snapshot.catalog.revision })
    }

    /// Stops a plan from starting any more moves. An empty plan ID means the running plan.
    pub async fn cancel(&self, request: v1::CancelPlanRequest) -> Result<v1::PlanProgress, Error> {
        let id = match request.plan_id.as_str() {
            "" => self.cluster.snapshot().catalog.rebalance.plan.as_ref().map(|plan| plan.id).ok_or(Error::NoPlan)?,
            text => parse_id(text, "plan_id")?,
        };
        commit::propose(&self.cluster, &Change::CancelPlan { id }, commit::deadline()).await?;
        info!(plan = %id, "plan canceled");
        plan_progress(id, &self.poll_nodes().await).plan.ok_or(Error::NoPlan)
    }

    /// Validates a plan, sets the modes of the affected nodes, and proposes the plan. Idempotent by request ID.
    async fn start_plan(
        &self,
        params: PlanParams,
        desired: impl Fn(&ClusterSnapshot) -> Result<NodeChanges, Error>,
    ) -> Result<v1::PlanStarted, Error> {
        let deadline = commit::deadline();
        let PlanParams { id, reason, throttle } = params;
        let has_plan = |rebalance: &dnc_core::catalog::RebalanceState| {
            rebalance
                .plan
                .iter()
                .map(|plan| plan.id)
                .chain(rebalance.finished_plans.iter().map(|finished| finished.id))
                .any(|other| other == id)
        };
        if has_plan(&self.cluster.snapshot().catalog.rebalance) {
            return Ok(plan_progress(id, &self.poll_nodes().await));
        }
        let reports = self.poll_nodes().await;
        let catalog = &reports.metadata.catalog;
        if !can_serve(catalog) {
            return Err(Error::NotReady);
        }
        let snapshot = reports.snapshot();
        let desired = desired(&snapshot)?;
        let moves = match desired.modes.as_slice() {
            // A node without replicas needs no plan, so neither a running plan nor another node's replicas block it.
            [(node, _)] if snapshot.is_idle(*node) => Vec::new(),
            _ if catalog.rebalance.plan.is_some() => {
                return Err(ChangeError::Rejected(CatalogRejection::PlanInProgress).into());
            }
            _ => feasible_forecast(&snapshot, &desired)?.moves,
        };
        for (node, mode) in &desired.modes {
            self.set_mode(*node, *mode, deadline).await?;
        }
        if moves.is_empty() {
            return Ok(v1::PlanStarted { plan: None, revision: self.cluster.snapshot().catalog.revision });
        }
        let (count, info) = (moves.len(), PlanInfo { reason, throttle, created_ms: now_ms() });
        let adopted = commit::propose(&self.cluster, &Change::AdoptPlan { id, info, moves }, deadline).await;
        let Err(cause) = adopted else {
            info!(plan = %id, moves = count, "plan adopted");
            return Ok(plan_progress(id, &NodeReports { metadata: self.cluster.snapshot(), nodes: reports.nodes }));
        };
        let Some((node, mode)) = desired.modes.first().copied() else {
            return Err(cause.into());
        };
        // Roll back only after a definite rejection. A plan that may have been adopted still needs the new mode.
        if matches!(cause, ChangeError::Rejected(_)) {
            match self.set_mode(node, catalog.node_mode(node), deadline).await {
                Ok(()) => return Err(cause.into()),
                Err(error) => {
                    warn!(node, %error, "failed to restore the node's previous state after the plan was rejected")
                }
            }
        }
        Err(Error::PlanNotStarted { node, mode, cause })
    }

    async fn set_mode(&self, node: NodeId, mode: NodeMode, deadline: Instant) -> Result<(), Error> {
        commit::propose(&self.cluster, &Change::SetNodeMode { node, mode }, deadline).await?;
        Ok(())
    }
}

/// Returns the progress of a running or finished plan. The `plan` field is `None` if the ID is unknown.
fn plan_progress(id: RequestId, reports: &NodeReports) -> v1::PlanStarted {
    let (snapshot, catalog) = (reports.snapshot(), &reports.metadata.catalog);
    let running = catalog.rebalance.plan.iter().filter(|plan| plan.id == id);
    let mut running = running.map(|plan| progress::for_running_plan(plan, &snapshot, now_ms()));
    let finished =
        || catalog.rebalance.finished_plans.iter().find(|finished| finished.id == id).map(progress::for_finished_plan);
    v1::PlanStarted { plan: running.next().or_else(finished), revision: catalog.revision }
}

/// Returns `node` if it exists in the catalog.
pub fn require_node(snapshot: &ClusterSnapshot, node: NodeId) -> Result<NodeId, Error> {
    if snapshot.catalog.nodes.contains_key(&node) { Ok(node) } else { Err(Error::UnknownNode(node)) }
}

/// Validates replacing node `old` with `new`, and returns the changes needed. A `new` of 0 means any eligible node.
pub fn replacement_changes(snapshot: &ClusterSnapshot, old: NodeId, new: NodeId) -> Result<NodeChanges, Error> {
    let reject = |reason: String| Err(Error::Precondition(reason));
    require_node(snapshot, old)?;
    let has_all_replicas = snapshot
        .replicas_on(old)
        .all(|(_, state)| !matches!(state, ReplicaHealth::NotRunning | ReplicaHealth::Unreachable));
    if snapshot.report(old).is_ok() && has_all_replicas && !snapshot.is_idle(old) {
        return reject(format!("node {old} is reachable and has its data: drain it instead, or stop it first"));
    }
    let modes = vec![(old, NodeMode::Lost)];
    if new == 0 {
        return Ok(NodeChanges { modes, replacement: None });
    }
    require_node(snapshot, new)?;
    if new == old {
        return reject("a node cannot replace itself: after losing its data, it rejoins with a new ID".into());
    }
    if snapshot.catalog.node_mode(new) != NodeMode::Serving {
        return reject(format!(
            "node {new} is {} and cannot accept replicas",
            overview::mode_name(snapshot.catalog.node_mode(new))
        ));
    }
    if let Err(reason) = snapshot.report(new) {
        return reject(format!("node {new} is unreachable ({reason}) and cannot accept replicas"));
    }
    Ok(NodeChanges { modes, replacement: Some((old, new)) })
}

// === impl PlanParams ===

impl PlanParams {
    fn new(reason: impl Into<String>, throttle: u64, request_id: &str) -> Result<Self, InvalidField> {
        let id = request_id_or_new(request_id)?;
        Ok(Self { id, reason: reason.into(), throttle: moving::effective_throttle(throttle) })
    }
}

/// Parses a request ID, or generates one if `id` is empty.
pub fn request_id_or_new(id: &str) -> Result<RequestId, InvalidField> {
    match id {
        "" => Ok(RequestId(Uuid::now_v7().as_u128())),
        text => parse_id(text, "request_id"),
    }
}

fn parse_id(id: &str, field: &'static str) -> Result<RequestId, InvalidField> {
    id.parse().map_err(|error: ParseRequestIdError| InvalidField::new(field, error.to_string()))
}
