//! The fake cluster's stubbed responses: evaluations of numbers, and node status.

use std::collections::HashMap;

use dnc_core::base::ids::{RegistryId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Evaluation;
use dnc_proto::internal::ReplicasResponse;

use super::FakeCluster;
use crate::{NodeReplicas, NodeWarmResult};

/// The responses that a test has configured.
#[derive(Default)]
pub struct Responses {
    evaluations: HashMap<PhoneNumber, Evaluation>,
    /// Opt-out counts that every shard reports in addition to its real ones.
    pub opt_out_counts: Vec<(RegistryId, TenantId, u64)>,
    /// The response to a replica status request.
    pub replicas: Vec<NodeReplicas>,
    /// The response to a warm request.
    pub warm_results: Vec<NodeWarmResult>,
}

/// Builds status responses in which nodes 1, 2, ... report these times. `None` is a node that does not respond.
pub fn nodes_with_clocks<const N: usize>(clocks: [Option<u64>; N]) -> Vec<NodeReplicas> {
    let response = |node, now_ms| ReplicasResponse { node, now_ms, ..ReplicasResponse::default() };
    (1..)
        .zip(clocks)
        .map(|(node, clock)| NodeReplicas {
            node,
            round_trip: None,
            result: clock.map(|now_ms| response(node, now_ms)).ok_or_else(|| "no answer in time".into()),
        })
        .collect()
}

// === impl Responses ===

impl Responses {
    /// The stubbed evaluation of a number; unavailable by default.
    pub fn evaluation(&self, number: PhoneNumber) -> Evaluation {
        self.evaluations.get(&number).cloned().unwrap_or_else(Evaluation::unavailable)
    }
}

// === impl FakeCluster ===

impl FakeCluster {
    /// Sets the result that checks of `number` return.
    pub fn set_evaluation(&self, number: PhoneNumber, evaluation: Evaluation) {
        self.state.lock().responses.evaluations.insert(number, evaluation);
    }

    /// Makes every shard report `count` additional opt-outs for this registry and tenant.
    pub fn add_opt_out_count(&self, registry: RegistryId, tenant: TenantId, count: u64) {
        self.state.lock().responses.opt_out_counts.push((registry, tenant, count));
    }

    /// Sets the replica status that the nodes report.
    pub fn set_replicas(&self, replicas: Vec<NodeReplicas>) {
        self.state.lock().responses.replicas = replicas;
    }

    /// Sets the nodes' responses to a warm request.
    pub fn set_warm_results(&self, warm_results: Vec<NodeWarmResult>) {
        self.state.lock().responses.warm_results = warm_results;
    }
}
