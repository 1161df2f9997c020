//! Test fixtures for this crate: small catalogs, and simulated node reports.
//!
//! In a report, `ailment` is a disk problem, and `has_view` means that the active lists are in memory.

use dnc_core::base::ids::NodeId;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::testing::CatalogBuilder;
use dnc_proto::internal as wire;

use dnc_cluster::NodeReplicas;

/// A builder for the replica reports that a cluster's nodes would return.
pub struct FakeReports {
    pub nodes: Vec<NodeReplicas>,
}

/// Returns a catalog with 2 shards on nodes 1, 2 and 3, and an empty node 4. Each node is in its own zone.
pub fn four_node_catalog() -> Catalog {
    CatalogBuilder::default().nodes_in_zones(&["z1", "z2", "z3", "z4"]).place_shards(&[[1, 2, 3]; 2]).build()
}

// === impl FakeReports ===

impl FakeReports {
    /// Creates reports in which every node responds and the first replica of each shard is its leader.
    pub fn healthy(catalog: &Catalog) -> Self {
        let nodes = catalog.nodes.keys().map(|node| {
            let replicas = catalog.shard_map.shards_of(*node).map(|shard| {
                let voters = catalog.shard_map.replicas(shard);
                replica(shard.0, *node, voters[0], voters)
            });
            let response = wire::ReplicasResponse { node: *node, replicas: replicas.collect(), ..Default::default() };
            NodeReplicas { node: *node, round_trip: None, result: Ok(response) }
        });
        Self { nodes: nodes.collect() }
    }

    /// Makes a node time out.
    pub fn with_node_down(mut self, node: NodeId) -> Self {
        self.node_mut(node).result = Err("no answer in time".into());
        self
    }

    /// Makes a node report that its replica of `shard` is not running.
    pub fn without_replica(mut self, node: NodeId, shard: u32) -> Self {
        let response = self.node_mut(node).result.as_mut().expect("the node should be reachable");
        response.replicas.retain(|replica| replica.shard != shard);
        response.failed.push(shard);
        self
    }

    /// Makes a node report a disk problem.
    pub fn with_disk_error(mut self, node: NodeId, error: &str) -> Self {
        self.node_mut(node).result.as_mut().expect("the node should be reachable").ailment = error.into();
        self
    }

    /// Returns a node's report on its replica of `shard`, for editing.
    pub fn replica_mut(&mut self, node: NodeId, shard: u32) -> &mut wire::Replica {
        let response = self.node_mut(node).result.as_mut().expect("the node should be reachable");
        response.replicas.iter_mut().find(|replica| replica.shard == shard).expect("the report should exist")
    }

    /// Adds a Raft learner of `shard` to a node. `placed_revision` is the catalog revision that assigned the replica to
    /// it.
    pub fn with_learner(mut self, node: NodeId, shard: u32, voters: &[NodeId], placed_revision: u64) -> Self {
        let mut learner = replica(shard, node, voters[0], voters);
        learner.placed = placed_revision;
        self.node_mut(node).result.as_mut().expect("the node should be reachable").replicas.push(learner);
        self
    }

    fn node_mut(&mut self, node: NodeId) -> &mut NodeReplicas {
        self.nodes.iter_mut().find(|report| report.node == node).expect("the report should exist")
    }
}

fn replica(shard: u32, node: NodeId, leader: NodeId, voters: &[NodeId]) -> wire::Replica {
    let position = Some(wire::LogPosition { term: 1, index: 100 });
    let matched = voters.iter().map(|node| wire::Matched { node: *node, at: position });
    wire::Replica {
        shard,
        leader,
        last: position,
        has_view: true,
        group: Some(wire::Group {
            leads: leader == node,
            voters: vec![wire::VoterSet { nodes: voters.to_vec() }],
            committed: true,
            matched: if leader == node { matched.collect() } else { Vec::new() },
            ..wire::Group::default()
        }),
        ..wire::Replica::default()
    }
}
