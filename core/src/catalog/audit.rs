//! Audit log state in the catalog: the open log, each tenant's audit policy, and catalog changes that are not archived
//! yet.
//!
//! A change and its audit record share one Raft log entry, so neither can exist without the other. Records are queued
//! here, or in a shard's [`crate::shard::journal`], until a router archives them (`docs/contributing/adr/0030`).

use core::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::ids::TenantId;
use crate::base::shared_map::SharedMap;
use crate::catalog::Change;

/// The lowest cluster feature level that supports the audit log.
pub const AUDIT_LEVEL: u32 = 4;
/// 5 years including 2 leap days, per 16 CFR 310.5(a).
pub const DEFAULT_RETENTION_DAYS: u16 = 5 * 365 + 2;
/// The size limit of the queue of unarchived catalog changes. If there are several tenants, each gets only a share.
/// Beyond it, clients' changes are rejected, except for urgent ones such as revoking a key.
pub const MAX_UNARCHIVED_CHANGES: usize = 20_000;

/// The author of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    /// The name and ID of the client's API key or token. Empty if the client sent none, or if the router initiated the
    /// change.
    pub key: String,
    /// The router that handled the request.
    pub router: String,
    /// The time of the change, in Unix milliseconds.
    pub at_ms: u64,
    /// Stored from feature level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<ActorClient>,
}

/// How an actor authenticated, and from where.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActorClient {
    pub kind: ActorKind,
    pub address: Option<IpAddr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ActorKind {
    Anonymous,
    ApiKey,
    /// The key of the setting `admin_key_file`.
    AdminKey,
    /// A user with a password.
    User,
    /// A token of the identity provider.
    Token,
}

impl ActorKind {
    pub fn as_str(self) -> &'static str {
        ["anonymous", "api_key", "admin_key", "user", "token"][self as usize]
    }
}

/// How a tenant's checks are recorded in the audit log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordingMode {
    /// Checks are not recorded.
    Off,
    /// The response does not wait for the record. If a router crashes, its latest records are lost, and the log reports
    /// the gap.
    #[default]
    BestEffort,
    /// The response waits until the record is replicated. If that fails, the verdict is UNKNOWN.
    Strict,
}

/// A tenant's audit recording and retention settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantAuditPolicy {
    /// Whether checks are recorded, and whether responses wait for that.
    pub recording: RecordingMode,
    /// Retention of check records, in days.
    pub keep_checks: u16,
    /// Retention of change records, in days.
    pub keep_changes: u16,
    /// Retention of call records, in days.
    pub keep_calls: u16,
    /// The reason for a legal hold, if there is one. A hold suspends expiration and erasure.
    pub hold: Option<String>,
}

/// The part of the audit log's state that the catalog stores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditState {
    /// The open log. Nothing is recorded while this is `None`.
    pub log: Option<OpenLog>,
    /// Unarchived changes, keyed by the catalog revision that each produced.
    #[serde(rename = "waiting")]
    pub unarchived: SharedMap<u64, Arc<UnarchivedChange>>,
    /// The cluster that owns the archive, while that keeps this one from opening a log. Shards queue the records of
    /// opt-outs and exemptions meanwhile. Needs feature level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaited_archive: Option<u128>,
}

/// The audit log that currently receives records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenLog {
    /// The public key that verifies the log's checkpoints, in the signed-note verifier key format.
    pub key: String,
    /// The catalog revision at which the log was opened.
    #[serde(rename = "since")]
    pub opened_revision: u64,
}

/// A catalog change that is queued for the audit archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnarchivedChange {
    /// The catalog revision that the change produced.
    pub revision: u64,
    /// The author, or `None` if a meta voter or a node made the change.
    #[serde(rename = "by")]
    pub actor: Option<Actor>,
    /// The affected tenant, or `None` for a cluster-wide change.
    pub tenant: Option<TenantId>,
    /// The applied change, without its `Audited` wrapper.
    pub change: Change,
}

// === impl RecordingMode ===

impl RecordingMode {
    pub const ALL: [RecordingMode; 3] = [RecordingMode::Off, RecordingMode::BestEffort, RecordingMode::Strict];

    /// The mode's name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            RecordingMode::Off => "off",
            RecordingMode::BestEffort => "best_effort",
            RecordingMode::Strict => "strict",
        }
    }
}

// === impl TenantAuditPolicy ===

impl Default for TenantAuditPolicy {
    fn default() -> Self {
        TenantAuditPolicy {
            recording: RecordingMode::default(),
            keep_checks: DEFAULT_RETENTION_DAYS,
            keep_changes: DEFAULT_RETENTION_DAYS,
            keep_calls: DEFAULT_RETENTION_DAYS,
            hold: None,
        }
    }
}

impl TenantAuditPolicy {
    /// Whether this is the default policy. The default is not serialized, so the encoding stays the same for releases
    /// that predate audit policies.
    pub fn is_default(&self) -> bool {
        *self == TenantAuditPolicy::default()
    }
}

// === impl AuditState ===

impl AuditState {
    /// Whether there is no state to serialize.
    pub fn is_empty(&self) -> bool {
        self.log.is_none() && self.unarchived.is_empty() && self.awaited_archive.is_none()
    }
}
