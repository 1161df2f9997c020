//! Plans replica moves to evacuate draining and lost nodes, spread each shard across zones, and balance the nodes.
//!
//! A plan is a pure function of the catalog and the nodes' availability, and avoids unnecessary moves. A replica on a
//! serving node stays there, unless moving it spreads the shard more evenly across zones, or its node has more than its
//! share. A node's load is its number of replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::base::ids::{NodeId, ShardId};
use crate::catalog::{Catalog, Move, NodeMode};

/// The planner's view of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanNode {
    pub node: NodeId,
    pub zone: String,
    /// Why the node cannot accept replicas, or `None` if it can.
    pub ineligibility: Option<Ineligibility>,
    /// Whether all replicas must move off the node.
    pub must_evacuate: bool,
}

/// Why a node cannot accept a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ineligibility {
    /// The node is being drained.
    Draining,
    /// The node was declared lost.
    Lost,
    /// The catalog has no address for the node.
    NoAddress,
    /// The node is not responding.
    Unresponsive,
    /// The node already has a replica of the shard.
    HasReplica,
}

/// Planning failed because a replica must move and no node can accept it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoTargetError {
    pub shard: ShardId,
    /// The node that the replica must leave.
    pub from: NodeId,
    /// Why each other node cannot accept the replica.
    pub reasons: Vec<(NodeId, Ineligibility)>,
}

/// The distribution of replicas before or after a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spread {
    /// The number of replicas on each node.
    pub replicas: BTreeMap<NodeId, usize>,
    /// The fewest zones over which the replicas of any shard are spread.
    pub fewest_zones: usize,
}

/// Returns the planner's view of every node. `unresponsive` nodes accept no replicas, but keep their own unless they
/// are draining or lost.
pub fn plan_nodes(catalog: &Catalog, unresponsive: &BTreeSet<NodeId>) -> Vec<PlanNode> {
    let plan_node = |node: &crate::catalog::Node| {
        let mode = catalog.node_mode(node.id);
        let ineligibility = match mode {
            NodeMode::Draining => Some(Ineligibility::Draining),
            NodeMode::Lost => Some(Ineligibility::Lost),
            NodeMode::Serving if !node.has_addresses() => Some(Ineligibility::NoAddress),
            NodeMode::Serving if unresponsive.contains(&node.id) => Some(Ineligibility::Unresponsive),
            NodeMode::Serving => None,
        };
        PlanNode { node: node.id, zone: node.zone.clone(), ineligibility, must_evacuate: mode != NodeMode::Serving }
    };
    catalog.nodes.values().map(plan_node).collect()
}

/// Plans the moves that a cluster needs. The result is empty if the placement needs no change.
///
/// Evacuations come first, then moves that spread shards across zones, then moves that balance the nodes.
pub fn plan(replicas: &[Vec<NodeId>], plan_nodes: &[PlanNode]) -> Result<Vec<Move>, NoTargetError> {
    let mut planner = Planner::new(replicas, plan_nodes);
    planner.evacuate_all()?;
    planner.spread_across_zones();
    planner.balance_load();
    Ok(planner.moves)
}

/// Plans only evacuations, skipping replicas that no node can accept. A replica slot left vacant by a shard recovery is
/// filled the same way, as a move from a node that is lost or not in `plan_nodes`.
pub fn fill_vacancies(slots: &[Vec<NodeId>], plan_nodes: &[PlanNode]) -> Vec<Move> {
    let mut planner = Planner::new(slots, plan_nodes);
    planner.evacuate_best_effort();
    planner.moves
}

/// Plans only the moves that spread each shard's replicas across zones.
pub fn across_zones(replicas: &[Vec<NodeId>], plan_nodes: &[PlanNode]) -> Vec<Move> {
    if plan_nodes.iter().all(|plan_node| plan_node.zone == plan_nodes[0].zone) {
        return Vec::new();
    }
    let mut planner = Planner::new(replicas, plan_nodes);
    planner.spread_across_zones();
    planner.moves
}

/// Summarizes how replicas are distributed over nodes and zones.
pub fn spread(replicas: &[Vec<NodeId>], plan_nodes: &[PlanNode]) -> Spread {
    let zones: BTreeMap<NodeId, &str> =
        plan_nodes.iter().map(|plan_node| (plan_node.node, plan_node.zone.as_str())).collect();
    let mut load: BTreeMap<NodeId, usize> = plan_nodes.iter().map(|plan_node| (plan_node.node, 0)).collect();
    for node in replicas.iter().flatten() {
        *load.entry(*node).or_default() += 1;
    }
    let distinct = |nodes: &Vec<NodeId>| nodes.iter().map(|node| zones.get(node)).collect::<BTreeSet<_>>().len();
    Spread { replicas: load, fewest_zones: replicas.iter().map(distinct).min().unwrap_or(0) }
}

/// Returns the placement that results from `moves`.
pub fn apply_moves(replicas: &[Vec<NodeId>], moves: &[Move]) -> Vec<Vec<NodeId>> {
    let mut replicas = replicas.to_vec();
    for planned in moves {
        if let Some(node) = replicas[planned.shard.0 as usize].iter_mut().find(|node| **node == planned.from) {
            *node = planned.to;
        }
    }
    replicas
}

struct Planner<'a> {
    plan_nodes: BTreeMap<NodeId, &'a PlanNode>,
    /// The placement after the moves planned so far, indexed by shard.
    replicas: Vec<Vec<NodeId>>,
    load: BTreeMap<NodeId, usize>,
    moves: Vec<Move>,
}

// === impl Planner ===

impl<'a> Planner<'a> {
    fn new(replicas: &[Vec<NodeId>], plan_nodes: &'a [PlanNode]) -> Self {
        let load = spread(replicas, plan_nodes).replicas;
        let plan_nodes = plan_nodes.iter().map(|plan_node| (plan_node.node, plan_node)).collect();
        Self { plan_nodes, replicas: replicas.to_vec(), load, moves: Vec::new() }
    }

    /// A node that is no longer in the catalog must be evacuated too.
    fn must_evacuate(&self, node: NodeId) -> bool {
        self.plan_nodes.get(&node).is_none_or(|plan_node| plan_node.must_evacuate)
    }

    fn zone(&self, node: NodeId) -> Option<&'a str> {
        self.plan_nodes.get(&node).map(|plan_node| plan_node.zone.as_str())
    }

    fn evacuate_all(&mut self) -> Result<(), NoTargetError> {
        match self.evacuate_best_effort().first() {
            Some((shard, from)) => Err(self.no_target_error(*shard, *from)),
            None => Ok(()),
        }
    }

    /// Plans every possible evacuation. Returns the shard and node of each replica that has nowhere to go.
    fn evacuate_best_effort(&mut self) -> Vec<(usize, NodeId)> {
        let mut stuck = Vec::new();
        for shard in 0..self.replicas.len() {
            let leaving: Vec<NodeId> =
                self.replicas[shard].iter().copied().filter(|node| self.must_evacuate(*node)).collect();
            for from in leaving {
                match self.best_target(shard, from) {
                    Some(to) => self.add_move(shard, from, to),
                    None => stuck.push((shard, from)),
                }
            }
        }
        stuck
    }

    /// If two replicas of a shard share a zone and another zone can take one, moves the replica on the more loaded
    /// node.
    fn spread_across_zones(&mut self) {
        for shard in 0..self.replicas.len() {
            while let Some((from, to)) = self.find_zone_move(shard) {
                self.add_move(shard, from, to);
            }
        }
    }

    fn find_zone_move(&self, shard: usize) -> Option<(NodeId, NodeId)> {
        let replicas = &self.replicas[shard];
        let replicas_in_zone =
            |node: NodeId| replicas.iter().filter(|other| self.zone(**other) == self.zone(node)).count();
        let from = replicas.iter().copied().max_by_key(|node| (replicas_in_zone(*node), self.load[node], *node));
        let from = from.filter(|node| replicas_in_zone(*node) > 1)?;
        let to = self.best_target(shard, from)?;
        (self.zone_score(shard, from, to) > self.zone_score(shard, from, from)).then_some((from, to))
    }

    /// Moves replicas from the most loaded node to the least loaded, until they differ by at most 1 or no move is
    /// possible.
    fn balance_load(&mut self) {
        let mut stuck: BTreeSet<NodeId> = BTreeSet::new();
        loop {
            let eligible = || {
                self.plan_nodes
                    .values()
                    .filter(|plan_node| plan_node.ineligibility.is_none())
                    .map(|plan_node| plan_node.node)
            };
            let fullest = eligible().filter(|node| !stuck.contains(node)).max_by_key(|node| (self.load[node], *node));
            let min_load = eligible().map(|node| self.load[&node]).min();
            let (Some(from), Some(min_load)) = (fullest, min_load) else { return };
            if self.load[&from] <= min_load + 1 {
                return;
            }
            match self.find_balancing_move(from) {
                Some((shard, to)) => {
                    self.add_move(shard, from, to);
                    // This move may have unblocked a stuck node. Every move improves the balance, so the loop
                    // terminates.
                    stuck.clear();
                }
                None => {
                    stuck.insert(from);
                }
            }
        }
    }

    /// Finds a shard on `from` and a target for it, such that the target ends up no more loaded than `from` and the
    /// shard's zone spread gets no worse.
    fn find_balancing_move(&self, from: NodeId) -> Option<(usize, NodeId)> {
        let shards = (0..self.replicas.len()).filter(|shard| self.replicas[*shard].contains(&from));
        let options = shards.filter_map(|shard| {
            let keeps_spread = |to: &NodeId| self.zone_score(shard, from, *to) >= self.zone_score(shard, from, from);
            let to = self.eligible_targets(shard).filter(keeps_spread).min_by_key(|node| (self.load[node], *node))?;
            Some((self.load[&to], shard, to))
        });
        let (load, shard, to) = options.min()?;
        (load + 1 < self.load[&from]).then_some((shard, to))
    }

    /// Picks the target for a replica: best zone spread first, then lowest load.
    fn best_target(&self, shard: usize, from: NodeId) -> Option<NodeId> {
        self.eligible_targets(shard).min_by_key(|to| {
            let zones = self.zone_score(shard, from, *to);
            (std::cmp::Reverse(zones), self.load[to], *to)
        })
    }

    /// The nodes that can take a replica of a shard.
    fn eligible_targets(&self, shard: usize) -> impl Iterator<Item = NodeId> + '_ {
        let is_eligible = move |plan_node: &&&PlanNode| {
            plan_node.ineligibility.is_none() && !self.replicas[shard].contains(&plan_node.node)
        };
        self.plan_nodes.values().filter(is_eligible).map(|plan_node| plan_node.node)
    }

    /// Scores a shard's spread after a move: the number of pairs of its replicas that are in different zones.
    fn zone_score(&self, shard: usize, from: NodeId, to: NodeId) -> usize {
        let zones = || self.replicas[shard].iter().map(|node| self.zone(if *node == from { to } else { *node }));
        zones().map(|zone| zones().filter(|other| *other != zone).count()).sum::<usize>() / 2
    }

    fn add_move(&mut self, shard: usize, from: NodeId, to: NodeId) {
        if let Some(node) = self.replicas[shard].iter_mut().find(|node| **node == from) {
            *node = to;
        }
        *self.load.entry(from).or_insert(1) -= 1;
        *self.load.entry(to).or_default() += 1;
        let shard = ShardId(u32::try_from(shard).expect("bounded by MAX_SHARDS"));
        // Merge with an earlier move of the same replica, or cancel that move, so that no replica is copied twice.
        match self.moves.iter().position(|planned| planned.shard == shard && planned.to == from) {
            Some(index) if self.moves[index].from == to => drop(self.moves.remove(index)),
            Some(index) => self.moves[index].to = to,
            None => self.moves.push(Move { shard, to, from }),
        }
    }

    fn no_target_error(&self, shard: usize, from: NodeId) -> NoTargetError {
        let reason = |plan_node: &PlanNode| {
            let has_replica = self.replicas[shard].contains(&plan_node.node).then_some(Ineligibility::HasReplica);
            Some((plan_node.node, plan_node.ineligibility.or(has_replica)?))
        };
        let others = self.plan_nodes.values().filter(|plan_node| plan_node.node != from);
        let reasons = others.filter_map(|plan_node| reason(plan_node)).collect();
        NoTargetError { shard: ShardId(u32::try_from(shard).expect("bounded by MAX_SHARDS")), from, reasons }
    }
}

// === impl Ineligibility ===

impl fmt::Display for Ineligibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Draining => "is being drained",
            Self::Lost => "was declared lost",
            Self::NoAddress => "has no address in the catalog",
            Self::Unresponsive => "is not responding",
            Self::HasReplica => "already has a replica of it",
        })
    }
}

impl fmt::Display for NoTargetError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no node can take the replica of shard {} from node {}", self.shard.0, self.from)?;
        for (index, (node, reason)) in self.reasons.iter().enumerate() {
            write!(f, "{} node {node} {reason}", if index == 0 { ":" } else { "," })?;
        }
        Ok(())
    }
}

impl std::error::Error for NoTargetError {}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn plan_node(node: NodeId, zone: usize) -> PlanNode {
        PlanNode { node, zone: format!("z{zone}"), ineligibility: None, must_evacuate: false }
    }

    fn draining(node: NodeId, zone: usize) -> PlanNode {
        PlanNode { ineligibility: Some(Ineligibility::Draining), must_evacuate: true, ..plan_node(node, zone) }
    }

    fn replica_move(shard: u32, from: NodeId, to: NodeId) -> Move {
        Move { shard: ShardId(shard), to, from }
    }

    #[test]
    fn balanced_cluster_needs_no_moves() {
        let plan_nodes = [plan_node(1, 1), plan_node(2, 2), plan_node(3, 3)];
        assert_eq!(plan(&vec![vec![1, 2, 3]; 8], &plan_nodes), Ok(vec![]));
    }

    #[test]
    fn drained_replicas_move_within_their_zone() {
        let plan_nodes = [plan_node(1, 1), plan_node(2, 2), draining(3, 3), plan_node(4, 3)];
        assert_eq!(plan(&vec![vec![1, 2, 3]; 2], &plan_nodes), Ok(vec![replica_move(0, 3, 4), replica_move(1, 3, 4)]));
    }

    #[test]
    fn five_replicas_in_three_zones_are_spread_so_that_no_zone_has_a_majority() {
        let plan_nodes =
            [plan_node(1, 1), plan_node(2, 1), plan_node(3, 1), plan_node(4, 2), plan_node(5, 3), plan_node(6, 3)];
        assert_eq!(across_zones(&[vec![1, 2, 3, 4, 5]], &plan_nodes), [replica_move(0, 3, 6)]);
        assert_eq!(across_zones(&[vec![1, 2, 4, 5, 6]], &plan_nodes), []);
    }

    #[test]
    fn no_target_error_explains_each_node() {
        let mut unresponsive = plan_node(4, 4);
        unresponsive.ineligibility = Some(Ineligibility::Unresponsive);
        let plan_nodes = [plan_node(1, 1), plan_node(2, 2), draining(3, 3), unresponsive];
        let error = plan(&[vec![1, 2, 3]], &plan_nodes).expect_err("no node is eligible");
        let expected = "no node can take the replica of shard 0 from node 3: node 1 already has a replica of it, \
                    node 2 already has a replica of it, node 4 is not responding";
        assert_eq!(error.to_string(), expected);
    }

    #[test]
    fn a_new_node_takes_its_share_and_no_more() {
        let plan_nodes = [plan_node(1, 1), plan_node(2, 1), plan_node(3, 1), plan_node(4, 1)];
        let replicas = vec![vec![1, 2, 3]; 16];
        let moves = plan(&replicas, &plan_nodes).expect("planning should succeed");
        assert_eq!(moves.len(), 12);
        assert!(moves.iter().all(|planned| planned.to == 4));
        assert_eq!(
            spread(&apply_moves(&replicas, &moves), &plan_nodes).replicas.into_values().collect::<Vec<_>>(),
            [12; 4]
        );
    }

    #[test]
    fn colocated_replicas_spread_to_new_zone() {
        let plan_nodes = [plan_node(1, 1), plan_node(2, 1), plan_node(3, 2), plan_node(4, 3)];
        let moves = plan(&[vec![1, 2, 3]], &plan_nodes).expect("planning should succeed");
        assert_eq!(moves, [replica_move(0, 2, 4)]);
    }

    #[test]
    fn vacancies_are_filled_while_nodes_are_available() {
        let plan_nodes = [plan_node(1, 1), plan_node(4, 1)];
        assert_eq!(
            fill_vacancies(&[vec![1, 2, 3], vec![1, 2, 3]], &plan_nodes),
            [replica_move(0, 2, 4), replica_move(1, 2, 4)]
        );
        assert!(plan(&[vec![1, 2, 3]], &plan_nodes).is_err(), "a full plan must place every replica");
        assert_eq!(fill_vacancies(&[vec![1, 4]], &plan_nodes), []);
    }

    #[test]
    fn retired_node_is_evacuated() {
        let plan_nodes = [plan_node(1, 1), plan_node(2, 1), plan_node(4, 1)];
        assert_eq!(plan(&[vec![1, 2, 3]], &plan_nodes), Ok(vec![replica_move(0, 3, 4)]));
    }

    proptest! {
        /// For any cluster: a shard's replicas stay on distinct nodes, draining nodes end up empty, zone spread gets no
        /// worse, and a second plan is empty.
        #[test]
        fn planning_converges_in_one_plan(
            zones in proptest::collection::vec(0usize..4, 4..9),
            leaving in proptest::collection::btree_set(1u64..9, 0..3),
            shards in proptest::collection::vec(any::<u64>(), 1..40),
        ) {
            let plan_nodes: Vec<PlanNode> = zones.iter().zip(1u64..).map(|(zone, node)| PlanNode {
                ineligibility: leaving.contains(&node).then_some(Ineligibility::Draining),
                must_evacuate: leaving.contains(&node),
                ..plan_node(node, *zone)
            }).collect();
            let replicas: Vec<Vec<NodeId>> = shards.iter().map(|seed| {
                let mut nodes: Vec<NodeId> = plan_nodes.iter().map(|plan_node| plan_node.node).collect();
                nodes.sort_by_key(|node| seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(*node as u32 * 7));
                nodes.truncate(3);
                nodes
            }).collect();
            let staying = plan_nodes.iter().filter(|plan_node| !plan_node.must_evacuate).count();
            let planned = plan(&replicas, &plan_nodes);
            prop_assert_eq!(planned.is_ok(), staying >= 3 || replicas.iter().flatten().all(|node| !leaving.contains(node)));
            let Ok(moves) = planned else { return Ok(()) };
            let placement = apply_moves(&replicas, &moves);
            for nodes in &placement {
                prop_assert_eq!(nodes.iter().collect::<BTreeSet<_>>().len(), 3);
                prop_assert!(nodes.iter().all(|node| !leaving.contains(node)));
            }
            let zones_of = |nodes: &Vec<NodeId>| {
                nodes.iter().map(|node| zones[*node as usize - 1]).collect::<BTreeSet<_>>().len()
            };
            if leaving.is_empty() {
                prop_assert!(replicas.iter().zip(&placement).all(|(before, after)| zones_of(after) >= zones_of(before)));
            }
            let second_plan = plan(&placement, &plan_nodes).expect("planning should succeed");
            prop_assert_eq!(second_plan, vec![]);
        }
    }
}
