//! What the fake answers because it was told so: judgements of numbers, and what nodes say of themselves.

use std::collections::HashMap;

use dnc_core::ids::{RegistryId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Judgement;
use dnc_proto::internal::ReplicasResponse;

use super::Fake;
use crate::{NodeReplicas, NodeWarmed};

/// All that it was told.
#[derive(Default)]
pub struct Responses {
    judgements: HashMap<PhoneNumber, Judgement>,
    /// Live suppressions of every shard, beside those that it has.
    pub live: Vec<(RegistryId, TenantId, u64)>,
    /// What nodes say of their replicas.
    pub replicas: Vec<NodeReplicas>,
    /// What nodes say when they are warmed.
    pub warmed: Vec<NodeWarmed>,
}

/// What nodes 1, 2, ... say of the time; of one that says nothing, none.
pub fn clocks_of_nodes<const N: usize>(clocks: [Option<u64>; N]) -> Vec<NodeReplicas> {
    let answer = |node, now_ms| ReplicasResponse { node, now_ms, ..ReplicasResponse::default() };
    (1..)
        .zip(clocks)
        .map(|(node, clock)| NodeReplicas {
            node,
            round_trip: None,
            result: clock.map(|now_ms| answer(node, now_ms)).ok_or_else(|| "no answer in time".into()),
        })
        .collect()
}

// === impl Responses ===

impl Responses {
    /// How a number is judged; without a word, not at all.
    pub fn judgement(&self, number: PhoneNumber) -> Judgement {
        self.judgements.get(&number).cloned().unwrap_or_else(Judgement::unavailable)
    }
}

// === impl Fake ===

impl Fake {
    /// Judges a number like this.
    pub fn judge(&self, number: PhoneNumber, judgement: Judgement) {
        self.state.lock().responses.judgements.insert(number, judgement);
    }

    /// Every shard has so many live suppressions of a tenant in a registry.
    pub fn live(&self, registry: RegistryId, tenant: TenantId, count: u64) {
        self.state.lock().responses.live.push((registry, tenant, count));
    }

    /// Nodes say this of their replicas.
    pub fn stand(&self, replicas: Vec<NodeReplicas>) {
        self.state.lock().responses.replicas = replicas;
    }

    /// Nodes say this when they are warmed.
    pub fn warms(&self, warmed: Vec<NodeWarmed>) {
        self.state.lock().responses.warmed = warmed;
    }
}
