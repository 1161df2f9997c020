//! Moves replicas and shard leaders: to execute a plan, to replace a node that is down or corrupt, and to restore the
//! replicas of a recovered shard.
//!
//! Only the meta leader does this. It polls the nodes, computes the next safe step with the pure functions of
//! `dnc_core::moving`, and executes it. It stores no progress, since its successor can read that from the shards' Raft
//! groups. Overlapping leaders are harmless, because a group accepts a change only if its membership is the one that
//! the change expects.
//!
//! A *vacant* replica slot has been empty since its shard was recovered without a quorum.

mod observe;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_core::catalog::moves::MAX_MOVES;
use dnc_core::catalog::{Catalog, Change, Move, NodeMode, Plan, PlanInfo};
use dnc_core::ids::{NodeId, RequestId, ShardId};
use dnc_core::moving::schedule::select_moves;
use dnc_core::moving::{MAX_CONCURRENT_MOVES, automatic, lead, plan, repair, step};
use dnc_meta_client::nodes::{self, NodeConnector};
use dnc_proto::internal as wire;
use dnc_proto::internal::change_group_request::Change as GroupChange;
use dnc_proto::internal::change_group_response::Outcome;
use dnc_tls::Tls;
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use self::observe::{NodeConnections, ReplicaReport};
use crate::liveness::{LivenessChanges, LivenessTracker};
use crate::options::Options;
use crate::reconcile::VoterContext;

/// The polling intervals with and without a running plan.
const BUSY_POLL_INTERVAL: Duration = Duration::from_millis(250);
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of one membership or leader change in a shard's group.
const GROUP_CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Leaders are balanced only after all nodes have been reachable for this long, to avoid doing it during a rolling
/// restart.
const STABLE_PERIOD: Duration = Duration::from_secs(10);

impl Options {
    pub(crate) fn repair_policy(&self) -> RepairPolicy {
        let Self { replace_after_s, repairs_at_once: max_concurrent_repairs, auto_rebalance, .. } = *self;
        RepairPolicy { replace_after: Duration::from_secs(replace_after_s), max_concurrent_repairs, auto_rebalance }
    }
}

/// Settings for the automatic handling of down, corrupt and new nodes.
#[derive(Clone, Copy, Debug)]
pub struct RepairPolicy {
    /// A node's replicas are rebuilt elsewhere after it has been down for this long. Zero means never.
    pub replace_after: Duration,
    /// How many corrupt nodes may be repaired concurrently.
    pub max_concurrent_repairs: usize,
    /// Whether replicas are moved onto new nodes without an operator.
    pub auto_rebalance: bool,
}

/// The leader's state between polls. A new leader starts from scratch.
struct Rebalancer {
    connections: NodeConnections,
    /// When each node last responded. Never earlier than the start of this voter's leadership.
    last_response: BTreeMap<NodeId, Instant>,
    /// Since when all nodes have been responding.
    all_up_since: Option<Instant>,
    /// Since when each node has been responding with a writable disk.
    up_since: BTreeMap<NodeId, Instant>,
    /// What each corrupt node's repair is waiting for, so that it is logged once.
    repair_blockers: BTreeMap<NodeId, repair::RepairBlocker>,
    /// The unreachable nodes and each shard's last leader, so that each change is logged once.
    liveness: LivenessTracker,
    leaders: BTreeMap<ShardId, NodeId>,
}

/// Runs the rebalancer whenever this voter is the leader. Never returns.
pub async fn run<V: VoterContext>(voter: &V, connector: &NodeConnector, policy: RepairPolicy) {
    let mut rebalancer: Option<Rebalancer> = None;
    loop {
        let catalog = voter.catalog();
        if !voter.is_leader() || catalog.shard_map.replicas.is_empty() {
            rebalancer = None;
            sleep(IDLE_POLL_INTERVAL).await;
            continue;
        }
        let rebalancer = rebalancer.get_or_insert_with(|| Rebalancer::new(connector.clone()));
        let report = rebalancer.poll_nodes(&catalog).await;
        if let Some(plan) = &catalog.rebalance.plan {
            rebalancer.advance(voter, &catalog, plan, &report).await;
        }
        if let Some(change) = rebalancer.next_repair(voter, &catalog, &report, policy.max_concurrent_repairs) {
            voter.propose(&change).await;
        } else if catalog.rebalance.plan.is_none()
            && let Some(change) = rebalancer
                .refill_plan(voter, &catalog, &report)
                .or_else(|| rebalancer.replacement_plan(voter, &catalog, policy.replace_after))
                .or_else(|| rebalancer.improvement_plan(voter, &catalog, policy.auto_rebalance))
        {
            voter.propose(&change).await;
        } else if let Some(id) = stalled_optional_plan(&catalog, &rebalancer.down_nodes())
            && rebalancer.replacement_plan(voter, &catalog, policy.replace_after).is_some()
        {
            // Only one plan runs at a time, so this one would block the replacement until its target returns.
            warn!(plan = %id, "canceling an automatic plan whose target node is down");
            voter.propose(&Change::CancelPlan { id }).await;
        }
        rebalancer.balance_leaders(&catalog, &report).await;
        sleep(if catalog.rebalance.plan.is_some() { BUSY_POLL_INTERVAL } else { IDLE_POLL_INTERVAL }).await;
    }
}

/// Returns the first node that a recovery (a forced restart of shards without a quorum) declares `lost` but that still
/// responds to this voter. `None` also if the recovery was already applied.
pub async fn find_reachable_lost_node(
    catalog: &Catalog,
    recovery: RequestId,
    lost: &BTreeSet<NodeId>,
    tls: &Tls,
) -> Option<NodeId> {
    if catalog.recoveries.past.iter().any(|past| past.id == recovery) {
        return None;
    }
    let report = NodeConnections::new(nodes::tcp_connector(tls)).poll(catalog).await;
    lost.iter().copied().find(|node| report.replicas.contains_key(node))
}

// === impl Rebalancer ===

impl Rebalancer {
    fn new(connector: NodeConnector) -> Self {
        Self {
            connections: NodeConnections::new(connector),
            last_response: BTreeMap::new(),
            all_up_since: None,
            up_since: BTreeMap::new(),
            repair_blockers: BTreeMap::new(),
            liveness: LivenessTracker::default(),
            leaders: BTreeMap::new(),
        }
    }

    async fn poll_nodes(&mut self, catalog: &Catalog) -> ReplicaReport {
        let report = self.connections.poll(catalog).await;
        let now = Instant::now();
        self.last_response.retain(|node, _| catalog.nodes.contains_key(node));
        for node in catalog.nodes.keys() {
            let last = self.last_response.entry(*node).or_insert(now);
            if report.replicas.contains_key(node) {
                *last = now;
            }
        }
        let all_up = catalog.nodes.keys().all(|node| report.replicas.contains_key(node));
        self.all_up_since = all_up.then(|| self.all_up_since.unwrap_or(now));
        let up = report.replicas.keys().filter(|node| !report.unhealthy.contains(node));
        self.up_since = up.map(|node| (*node, self.up_since.get(node).copied().unwrap_or(now))).collect();
        self.log_changes(catalog, &report);
        report
    }

    /// Logs changes in reachability and shard leaders, once for the whole cluster.
    fn log_changes(&mut self, catalog: &Catalog, report: &ReplicaReport) {
        let LivenessChanges { down, recovered } =
            self.liveness.update(self.down_nodes(), |node| catalog.nodes.contains_key(&node));
        for node in down.iter().filter_map(|node| catalog.nodes.get(node)) {
            let replicas = catalog.shard_map.shards_of(node.id).count();
            warn!(node = node.id, address = node.addresses.service, replicas, "node is unreachable");
        }
        for node in recovered {
            info!(node, "node is reachable again");
        }
        let leaders =
            (0..catalog.shard_map.shards()).map(ShardId).filter_map(|shard| Some((shard, report.leader_id(shard)?)));
        let changed: Vec<String> = leaders
            .filter_map(|(shard, leader)| {
                let before = self.leaders.insert(shard, leader).filter(|before| *before != leader)?;
                Some(format!("{shard}: {before} to {leader}"))
            })
            .collect();
        if !changed.is_empty() {
            info!(shards = changed.len(), nodes = changed.join(", "), "shard leaders changed");
        }
    }

    /// Runs one step of each move in progress.
    async fn advance<V: VoterContext>(&mut self, voter: &V, catalog: &Catalog, plan: &Plan, report: &ReplicaReport) {
        let groups = plan
            .remaining
            .iter()
            .filter_map(|shard_move| Some((shard_move.shard, report.group(shard_move.shard)?.0)))
            .collect();
        let mut changes = Vec::new();
        let mut dropped = BTreeMap::new();
        for shard_move in select_moves(&plan.remaining, &groups, MAX_CONCURRENT_MOVES) {
            let (group, membership_at) = report.group(shard_move.shard).unzip();
            let replicas = catalog.shard_map.replicas(shard_move.shard);
            let next = step::next_step(
                &shard_move,
                replicas,
                group.as_ref(),
                report.target_state(&shard_move, plan.adopted_revision),
                plan.cancelled,
            );
            match (next, group) {
                (step::MoveStep::Wait(reason), _) => {
                    debug!(shard = shard_move.shard.0, why = ?reason, "move is waiting")
                }
                (step::MoveStep::Finish, _) => {
                    let done = Change::FinishMove { plan: plan.id, step: shard_move, now_ms: voter.now_ms() };
                    voter.propose(&done).await;
                }
                (step::MoveStep::Drop, Some(group)) => {
                    // The reported leader may be stale, and the new replica may be a voter by now. Dropping the move
                    // deletes that replica, so a quorum must first confirm that it is not a voter.
                    dropped.insert(shard_move.shard, shard_move);
                    changes.push((
                        shard_move.shard,
                        group.leader,
                        GroupChange::RemoveLearner(shard_move.to),
                        membership_at.flatten(),
                    ));
                }
                (next, Some(group)) => changes.extend(
                    group_change(&shard_move, next)
                        .map(|change| (shard_move.shard, group.leader, change, membership_at.flatten())),
                ),
                (_, None) => {}
            }
        }
        for shard in self.change_groups(catalog, changes).await {
            if let Some(shard_move) = dropped.remove(&shard) {
                voter.propose(&Change::DropMove { plan: plan.id, step: shard_move, now_ms: voter.now_ms() }).await;
            }
        }
    }

    /// Applies the group changes concurrently, and returns the shards where they succeeded.
    async fn change_groups(
        &mut self,
        catalog: &Catalog,
        changes: Vec<(ShardId, NodeId, GroupChange, Option<wire::LogPosition>)>,
    ) -> Vec<ShardId> {
        let mut calls = Vec::new();
        for (shard, leader, change, membership_at) in changes {
            let Ok(mut client) = self.connections.client(catalog, leader) else { continue };
            let limit_ms = u32::try_from(GROUP_CHANGE_TIMEOUT.as_millis()).expect("the timeout fits in u32");
            if matches!(change, GroupChange::Leader(_)) {
                // The new leader is logged when a later poll observes it.
                debug!(shard = shard.0, leader, ?change, "requesting a leadership transfer");
            } else {
                info!(shard = shard.0, leader, ?change, "running a move step");
            }
            let generation = catalog.generation(shard);
            let change = Some(change);
            let message = wire::ChangeGroupRequest { shard: shard.0, membership_at, change, limit_ms, generation };
            let request = nodes::request(catalog, leader, message, GROUP_CHANGE_TIMEOUT);
            calls.push(async move {
                let outcome = match timeout(GROUP_CHANGE_TIMEOUT, client.change_group(request)).await {
                    Ok(Ok(response)) => response.into_inner().outcome,
                    Ok(Err(status)) => Some(Outcome::Unknown(status.message().to_owned())),
                    Err(_) => Some(Outcome::Unknown("request timed out".to_owned())),
                };
                // The next poll shows the actual outcome either way.
                let done = matches!(outcome, Some(Outcome::Done(_)));
                if !done {
                    warn!(shard = shard.0, leader, ?outcome, "move step failed");
                }
                done.then_some(shard)
            });
        }
        join_all(calls).await.into_iter().flatten().collect()
    }

    /// Transfers at most one shard's leadership, if needed.
    async fn balance_leaders(&mut self, catalog: &Catalog, report: &ReplicaReport) {
        // A corrupt node may be unable to read its log, which a leader must do.
        let must_not_lead = |node: &NodeId| {
            catalog.node_mode(*node) != NodeMode::Serving
                || report.unhealthy.contains(node)
                || catalog.rebalance.repairs.contains_key(node)
        };
        let is_stable = self.all_up_since.is_some_and(|since| since.elapsed() >= STABLE_PERIOD);
        if !is_stable && !catalog.nodes.keys().any(must_not_lead) {
            return;
        }
        let serving: BTreeSet<NodeId> = report.replicas.keys().copied().filter(|node| !must_not_lead(node)).collect();
        let mut leaderships = report.leaderships(catalog.shard_map.shards());
        // Skip shards with a move in progress. The move transfers leadership if it needs to.
        leaderships.retain(|shard| catalog.incoming(shard.shard).is_none());
        let transfer =
            lead::next_transfer(&leaderships, &serving).filter(|transfer| is_stable || must_not_lead(&transfer.from));
        if let Some(lead::LeaderTransfer { shard, from, to }) = transfer {
            let membership_at = report.group(shard).and_then(|(_, membership_at)| membership_at);
            self.change_groups(catalog, vec![(shard, from, GroupChange::Leader(to), membership_at)]).await;
        }
    }

    /// The next catalog change toward repairing a corrupt node, if any.
    fn next_repair<V: VoterContext>(
        &mut self,
        voter: &V,
        catalog: &Catalog,
        report: &ReplicaReport,
        max_concurrent: usize,
    ) -> Option<Change> {
        self.repair_blockers.retain(|node, _| catalog.rebalance.repairs.contains_key(node));
        if catalog.rebalance.repairs.is_empty() {
            return None;
        }
        let leaderships = report.leaderships(catalog.shard_map.shards());
        catalog.rebalance.repairs.keys().find_map(|node| {
            let node = *node;
            match repair::next_step(catalog, node, &leaderships, max_concurrent)? {
                repair::RepairStep::Wait(reason) => {
                    if self.repair_blockers.insert(node, reason) != Some(reason) {
                        info!(node, why = %reason, "repair of a corrupt node is waiting");
                    }
                    None
                }
                repair::RepairStep::Grant => Some(Change::GrantRepair { node }),
                repair::RepairStep::Retire => Some(Change::RetireNode { node }),
                repair::RepairStep::Move(moves) => {
                    let info = PlanInfo {
                        reason: format!("node {node} was damaged"),
                        throttle: 0,
                        created_ms: voter.now_ms(),
                    };
                    Some(Change::AdoptPlan { id: voter.new_id(), info, moves })
                }
            }
        })
    }

    /// A plan that restores recovered shards to full replication, and moves all other replicas off the nodes that a
    /// recovery declared lost. It covers only shards that have a leader and an available target node.
    fn refill_plan<V: VoterContext>(&self, voter: &V, catalog: &Catalog, report: &ReplicaReport) -> Option<Change> {
        let lost = catalog.nodes_declared_lost();
        let has_replicas = |node: &NodeId| catalog.shard_map.shards_of(*node).next().is_some();
        if catalog.recoveries.vacant.is_empty() && !lost.iter().any(has_replicas) {
            return None;
        }
        let mut plan_nodes = plan::plan_nodes(catalog, &self.down_nodes());
        for plan_node in &mut plan_nodes {
            // Other draining nodes wait for their own plan.
            plan_node.must_evacuate = lost.contains(&plan_node.node);
        }
        let mut moves = plan::fill_vacancies(&catalog.replica_slots(), &plan_nodes);
        moves.retain(|shard_move| report.group(shard_move.shard).is_some());
        moves.truncate(MAX_MOVES);
        let reason = "replicas of shards that were recovered".to_owned();
        let info = PlanInfo { reason, throttle: 0, created_ms: voter.now_ms() };
        (!moves.is_empty()).then(|| Change::AdoptPlan { id: voter.new_id(), info, moves })
    }

    /// A plan that spreads replicas across zones, or that rebalances them.
    fn improvement_plan<V: VoterContext>(&self, voter: &V, catalog: &Catalog, auto_rebalance: bool) -> Option<Change> {
        let stable_nodes =
            self.up_since.iter().filter(|(_, since)| since.elapsed() >= STABLE_PERIOD).map(|(node, _)| *node).collect();
        let now_ms = voter.now_ms();
        let (goal, moves) = automatic::next_plan(catalog, &stable_nodes, auto_rebalance, now_ms)
            .filter(|_| !dnc_planted::is_bug_enabled(dnc_planted::Bug::ZonesNotRespread))?;
        Some(Change::AdoptPlan {
            id: voter.new_id(),
            info: PlanInfo { reason: goal.stored_name().into(), throttle: 0, created_ms: now_ms },
            moves,
        })
    }

    /// Nodes that have not responded for 5 seconds.
    fn down_nodes(&self) -> BTreeSet<NodeId> {
        let is_down = |last: &Instant| last.elapsed() >= BUSY_POLL_INTERVAL * 20;
        self.last_response.iter().filter(|(_, last)| is_down(last)).map(|(node, _)| *node).collect()
    }

    /// A plan that rebuilds the replicas of nodes that have been down for at least `replace_after`.
    fn replacement_plan<V: VoterContext>(
        &self,
        voter: &V,
        catalog: &Catalog,
        replace_after: Duration,
    ) -> Option<Change> {
        if replace_after.is_zero() {
            return None;
        }
        let has_replicas = |node: &NodeId| catalog.shard_map.shards_of(*node).next().is_some();
        let down = self.down_nodes();
        let overdue: BTreeSet<NodeId> = down
            .iter()
            .copied()
            .filter(|node| self.last_response[node].elapsed() >= replace_after && has_replicas(node))
            .collect();
        if overdue.is_empty() {
            return None;
        }
        let mut plan_nodes = plan::plan_nodes(catalog, &down);
        for plan_node in plan_nodes.iter_mut().filter(|plan_node| overdue.contains(&plan_node.node)) {
            plan_node.must_evacuate = true;
        }
        match plan::plan(&catalog.replica_slots(), &plan_nodes) {
            Ok(moves) if !moves.is_empty() => {
                let reason = format!("away for {} s: nodes {overdue:?}", replace_after.as_secs());
                let info = PlanInfo { reason, throttle: 0, created_ms: voter.now_ms() };
                Some(Change::AdoptPlan { id: voter.new_id(), info, moves })
            }
            Ok(_) => None,
            Err(error) => {
                debug!(impossible = %error, "nodes are down, and no other node can take their replicas");
                None
            }
        }
    }
}

/// The running plan, if it only improves placement and waits for a node that is down.
fn stalled_optional_plan(catalog: &Catalog, down: &BTreeSet<NodeId>) -> Option<RequestId> {
    let plan = catalog.rebalance.plan.as_ref()?;
    let is_optional = automatic::Goal::from_plan_info(&plan.info).is_some();
    (is_optional && !plan.cancelled && plan.remaining.iter().any(|shard_move| down.contains(&shard_move.to)))
        .then_some(plan.id)
}

/// The Raft group change that a move step requires, if any.
fn group_change(shard_move: &Move, next: step::MoveStep) -> Option<GroupChange> {
    match next {
        step::MoveStep::AddLearner => Some(GroupChange::AddLearner(shard_move.to)),
        step::MoveStep::RemoveLearner => Some(GroupChange::RemoveLearner(shard_move.to)),
        step::MoveStep::Transfer(to) => Some(GroupChange::Leader(to)),
        step::MoveStep::SetVoters(voters) => {
            Some(GroupChange::Voters(wire::VoterSet { nodes: voters.into_iter().collect() }))
        }
        step::MoveStep::FinishJoint => Some(GroupChange::FinishJoint(true)),
        step::MoveStep::Wait(_) | step::MoveStep::Finish | step::MoveStep::Drop => None,
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::catalog::{BootstrapConfig, NodeAddresses, ShardMap};

    use super::*;

    /// A catalog that runs the automatic plan for 4 shards on `nodes`. Nodes 1 and 4 share a zone. `reason` overrides
    /// the plan's reason.
    fn catalog_with_plan(nodes: [NodeId; 3], reason: Option<&str>) -> Catalog {
        let mut catalog = Catalog::default();
        let bootstrap = BootstrapConfig { cluster: 1, log_key: [0; 32], shards: 4, replication: 3, initial_nodes: 3 };
        catalog.apply(Change::Bootstrap(bootstrap));
        for (incarnation, zone) in (1..).zip(["a", "b", "c", "a"]) {
            let addresses = NodeAddresses { service: format!("n{incarnation}:1"), raft: format!("n{incarnation}:2") };
            catalog.apply(Change::RegisterNode {
                incarnation,
                addresses,
                zone: zone.into(),
                release: Default::default(),
            });
        }
        catalog.apply(Change::PlaceShards(ShardMap { replicas: vec![nodes.to_vec(); 4] }));
        let (goal, moves) = automatic::next_plan(&catalog, &BTreeSet::from([1, 2, 3, 4]), true, 0).expect("a plan");
        let info = PlanInfo { reason: reason.unwrap_or(goal.stored_name()).into(), throttle: 0, created_ms: 0 };
        catalog.apply(Change::AdoptPlan { id: RequestId(7), info, moves });
        catalog
    }

    #[test]
    fn only_automatic_plan_with_down_target_is_stalled() {
        for (nodes, target) in [([1, 2, 4], 3), ([1, 2, 3], 4)] {
            let (mut catalog, down) = (catalog_with_plan(nodes, None), BTreeSet::from([target]));
            assert_eq!(stalled_optional_plan(&catalog, &down), Some(RequestId(7)));
            assert_eq!(stalled_optional_plan(&catalog, &BTreeSet::from([2])), None);
            assert_eq!(stalled_optional_plan(&catalog_with_plan(nodes, Some("rebalance")), &down), None);
            catalog.apply(Change::CancelPlan { id: RequestId(7) });
            assert_eq!(stalled_optional_plan(&catalog, &down), None);
        }
    }
}
