//! Shard commands and records in the layout of release 0.1 (codec 3, bincode). Do not reorder or rename fields or
//! variants: they are decoded by position and converted by name. The current types in [`crate::shard::command`] document them.
//!
//! In these stored names, a *suppression* is an opt-out, `Release` removes one, and `ground` is an exemption's legal
//! basis.

use std::collections::BTreeMap;

use jiff::civil::Date;
use prost::Message;
use serde::{Deserialize, Serialize, Serializer};

use crate::base::ids::{RegistryId, RequestId, TenantId, VersionId};
use crate::codec::StoredType;
use crate::number::PhoneNumber;
use crate::number::block::{Block, BlockId};
use crate::optouts::exemption::Basis;
use crate::optouts::suppression::{Origin, Scope};
use crate::shard::command;

impl StoredType for crate::shard::command::ShardCommand {
    type Codec3 = ShardCommand;
}

impl StoredType for crate::optouts::suppression::Suppression {
    type Codec3 = Suppression;
}

impl StoredType for crate::optouts::suppression::Removal {
    type Codec3 = Removal;
}

impl StoredType for crate::optouts::exemption::Exemption {
    type Codec3 = Exemption;
}

impl StoredType for crate::shard::counts::Counts {
    type Codec3 = Counts;
}

#[derive(Deserialize, Serialize)]
pub enum ShardCommand {
    Suppress(Addition),
    SuppressMany {
        request: RequestId,
        #[serde(serialize_with = "serialize_as_current")]
        additions: Vec<Addition>,
    },
    Release {
        request: RequestId,
        number: PhoneNumber,
        registry: RegistryId,
        tenant: TenantId,
        entries: Vec<RequestId>,
        removal: Removal,
    },
    Verify {
        request: RequestId,
        number: PhoneNumber,
        registry: RegistryId,
        tenant: TenantId,
        verified_ms: u64,
    },
    Grant {
        number: PhoneNumber,
        exemption: Exemption,
    },
    Revoke {
        request: RequestId,
        number: PhoneNumber,
        tenant: TenantId,
        exemptions: Vec<RequestId>,
        removal: Removal,
    },
    Sweep {
        now_ms: u64,
        limit: u32,
    },
    Count {
        request: RequestId,
        tenant: TenantId,
        day: Date,
        counts: Box<Counts>,
    },
    Stage {
        registry: RegistryId,
        version: VersionId,
        ancestry: Vec<VersionId>,
        run: BlockRun,
    },
    Amend {
        registry: RegistryId,
        version: VersionId,
        ancestry: Vec<VersionId>,
        edits: Vec<BlockEdit>,
    },
    Seal {
        registry: RegistryId,
        version: VersionId,
        ancestry: Vec<VersionId>,
    },
    Drop {
        registry: RegistryId,
        version: VersionId,
    },
    Prune {
        registry: RegistryId,
        keep: Vec<VersionId>,
        from: BlockId,
        limit: u32,
    },
    Barrier {
        revision: u64,
    },
    Restore {
        records: Vec<Record>,
    },
}

#[derive(Clone, Deserialize, Serialize)]
pub struct Addition {
    number: PhoneNumber,
    registry: RegistryId,
    suppression: Suppression,
}

fn serialize_as_current<S: Serializer>(additions: &[Addition], serializer: S) -> Result<S::Ok, S::Error> {
    let to_current = |Addition { number, registry, suppression }| command::Addition {
        number,
        registry,
        suppression: suppression.into(),
    };
    command::grouped_additions::serialize(&additions.iter().cloned().map(to_current).collect::<Vec<_>>(), serializer)
}

#[derive(Deserialize, Serialize)]
pub struct BlockRun {
    first: BlockId,
    last: BlockId,
    blocks: Vec<(BlockId, Block)>,
}

#[derive(Deserialize, Serialize)]
pub struct BlockEdit {
    block: BlockId,
    add: Block,
    drop: Block,
}

#[derive(Deserialize, Serialize)]
pub enum Record {
    Suppression { number: PhoneNumber, registry: RegistryId, suppression: Suppression, removal: Option<Removal> },
    Exemption { number: PhoneNumber, exemption: Exemption, removal: Option<Removal> },
    Counts { tenant: TenantId, day: Date, counts: Box<Counts> },
}

#[derive(Clone, Deserialize, Serialize)]
#[serde(into = "crate::optouts::suppression::Suppression")]
pub struct Suppression {
    id: RequestId,
    tenant: TenantId,
    scope: Scope,
    origin: Origin,
    reason: String,
    source: String,
    added_by: String,
    added_ms: u64,
    consumer_name: String,
    notes: String,
    expires_ms: Option<u64>,
    verified_ms: u64,
    metadata: BTreeMap<String, String>,
}

#[derive(Deserialize, Serialize)]
pub struct Removal {
    request: Option<RequestId>,
    reason: String,
    removed_by: String,
    removed_ms: u64,
}

#[derive(Clone, Deserialize, Serialize)]
#[serde(into = "crate::optouts::exemption::Exemption")]
pub struct Exemption {
    id: RequestId,
    tenant: TenantId,
    ground: Basis,
    since: Date,
    expires_ms: Option<u64>,
    proof: String,
    proof_sha256: String,
    notes: String,
    granted_by: String,
    granted_ms: u64,
}

#[derive(Deserialize, Serialize)]
pub struct Counts {
    checks: u64,
    clear: u64,
    listed: u64,
    unknown: BTreeMap<String, u64>,
    reasons: BTreeMap<String, u64>,
    exempted: u64,
    errors: u64,
    micros: u64,
    requests: u64,
    suppressions_added: u64,
    suppressions_removed: u64,
}

/// The current encoding of a suppression's text fields: `SuppressionDetails` in `dnc/internal/v1/details.proto`.
#[derive(prost::Message)]
pub struct SuppressionDetails {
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

/// The current encoding of an exemption's text fields: `ExemptionDetails` in `dnc/internal/v1/details.proto`.
#[derive(prost::Message)]
pub struct ExemptionDetails {
    #[prost(string, tag = "1")]
    proof: String,
    #[prost(string, tag = "2")]
    proof_sha256: String,
    #[prost(string, tag = "3")]
    notes: String,
    #[prost(string, tag = "4")]
    granted_by: String,
}

impl From<Suppression> for crate::optouts::suppression::Suppression {
    fn from(legacy: Suppression) -> Self {
        let Suppression { reason, source, added_by, consumer_name, notes, metadata, .. } = legacy;
        Self {
            import: None,
            id: legacy.id,
            tenant: legacy.tenant,
            scope: legacy.scope,
            origin: legacy.origin,
            added_ms: legacy.added_ms,
            requested_ms: None,
            expires_ms: legacy.expires_ms,
            verified_ms: legacy.verified_ms,
            details: SuppressionDetails { reason, source, added_by, consumer_name, notes, metadata }.encode_to_vec(),
            repeats: None,
        }
    }
}

impl From<Exemption> for crate::optouts::exemption::Exemption {
    fn from(legacy: Exemption) -> Self {
        let Exemption { proof, proof_sha256, notes, granted_by, .. } = legacy;
        Self {
            import: None,
            id: legacy.id,
            tenant: legacy.tenant,
            basis: legacy.ground,
            since: legacy.since,
            expires_ms: legacy.expires_ms,
            granted_ms: legacy.granted_ms,
            details: ExemptionDetails { proof, proof_sha256, notes, granted_by }.encode_to_vec(),
        }
    }
}
