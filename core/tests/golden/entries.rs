//! Golden test values: a suppression and an exemption, with their protobuf-encoded details.

use std::collections::BTreeMap;

use dnc_core::base::ids::RequestId;
use dnc_core::optouts::exemption::{Basis, Exemption};
use dnc_core::optouts::suppression::{Origin, Scope, Suppression};
use jiff::civil::date;
use prost::Message;

use crate::values::TENANT;

/// Mirrors the message in `dnc/internal/v1/details.proto`.
#[derive(Message)]
struct SuppressionDetails {
    #[prost(string, tag = "1")]
    reason: String,
    #[prost(string, tag = "2")]
    source: String,
    #[prost(string, tag = "3")]
    added_by: String,
    #[prost(string, tag = "4")]
    consumer_name: String,
    #[prost(string, tag = "5")]
    notes: String,
    #[prost(btree_map = "string, string", tag = "6")]
    metadata: BTreeMap<String, String>,
}

/// Mirrors the message in `dnc/internal/v1/details.proto`.
#[derive(Message)]
struct ExemptionDetails {
    #[prost(string, tag = "1")]
    proof: String,
    #[prost(string, tag = "2")]
    proof_sha256: String,
    #[prost(string, tag = "3")]
    notes: String,
    #[prost(string, tag = "4")]
    granted_by: String,
}

pub fn suppression() -> Suppression {
    let details = SuppressionDetails {
        reason: "asked on a call".into(),
        source: "phone".into(),
        added_by: "agent-7".into(),
        consumer_name: "a name".into(),
        notes: "a note".into(),
        metadata: BTreeMap::from([("k".into(), "v".into())]),
    };
    Suppression {
        id: RequestId(u128::MAX - 3),
        tenant: TENANT,
        scope: Scope::Brand("north".into()),
        origin: Origin::Company,
        added_ms: 1_800_000_000_000,
        expires_ms: Some(1_900_000_000_000),
        requested_ms: None,
        verified_ms: 1_800_000_000_001,
        details: details.encode_to_vec(),
        import: None,
        repeats: None,
    }
}

pub fn exemption() -> Exemption {
    let details = ExemptionDetails {
        proof: "order 4711".into(),
        proof_sha256: "ab".repeat(32),
        notes: "a note".into(),
        granted_by: "agent-7".into(),
    };
    Exemption {
        id: RequestId(5),
        tenant: TENANT,
        basis: Basis::Purchase,
        since: date(2026, 10, 1),
        expires_ms: Some(1_900_000_000_000),
        granted_ms: 1_800_000_000_000,
        details: details.encode_to_vec(),
        import: None,
    }
}
