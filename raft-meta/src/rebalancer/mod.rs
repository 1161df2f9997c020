//! Moves replicas and shard leaders: to execute a plan, to replace a node that is down or corrupt, and to restore the
//! replicas of a recovered shard.
//!
//! Only the meta leader does this. It polls the nodes, computes the next safe step with the pure functions of
//! `dnc_core::catalog::moving`, and executes it. It stores no progress, since its successor can read that from the shards' Raft
//! groups. Overlapping leaders are harmless, because a group accepts a change only if its membership is the one that
//! the change expects.
//!
//! `plans` has the plans that start without an operator, and `stalls` decides when to cancel one.

mod observe;
mod plans;
mod stalls;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_core::base::ids::{NodeId, RequestId, ShardId};
use dnc_core::catalog::moving::schedule::select_moves;
use dnc_core::catalog::moving::{MAX_CONCURRENT_MOVES, lead, repair, step};
use dnc_core::catalog::{Catalog, Change, Move, NodeMode, Plan};
use dnc_meta_client::nodes::{self, NodeConnector};
use dnc_proto::internal as wire;
use dnc_proto::internal::change_group_request::Change as GroupChange;
use dnc_proto::internal::change_group_response::Outcome;
use dnc_tls::Tls;
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use self::observe::{NodeConnections, ReplicaReport};
use self::stalls::StallTracker;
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
    stalls: StallTracker,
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
        let rebalancer = rebalancer.get_or_insert_with(|| Rebalancer::new(connector.clone(), policy));
        let report = rebalancer.poll_nodes(&catalog).await;
        if let Some(plan) = &catalog.rebalance.plan {
            rebalancer.advance(voter, &catalog, plan, &report).await;
        }
        if let Some(change) = rebalancer.next_repair(voter, &catalog, &report, policy.max_concurrent_repairs) {
            voter.propose(&change).await;
        } else if catalog.rebalance.plan.is_none()
            && let Some(change) = rebalancer
                .refill_plan(voter, &catalog, &report)
                .or_else(|| rebalancer.rebuild_plan(voter, &catalog, &report))
                .or_else(|| rebalancer.replacement_plan(voter, &catalog, policy.replace_after))
                .or_else(|| rebalancer.improvement_plan(voter, &catalog, policy.auto_rebalance))
        {
            voter.propose(&change).await;
        } else if let Some((id, target)) = rebalancer.stalls.plan_to_cancel(&catalog, Instant::now()) {
            warn!(plan = %id, node = target, "canceling a plan whose target node is down or cannot write");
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
    fn new(connector: NodeConnector, policy: RepairPolicy) -> Self {
        Self {
            connections: NodeConnections::new(connector),
            last_response: BTreeMap::new(),
            all_up_since: None,
            up_since: BTreeMap::new(),
            stalls: StallTracker::new(policy.replace_after),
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
        self.stalls.observe(catalog, &self.up_since.keys().copied().collect(), now);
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

    /// Nodes that have not responded for 5 seconds.
    fn down_nodes(&self) -> BTreeSet<NodeId> {
        let is_down = |last: &Instant| last.elapsed() >= BUSY_POLL_INTERVAL * 20;
        self.last_response.iter().filter(|(_, last)| is_down(last)).map(|(node, _)| *node).collect()
    }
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
