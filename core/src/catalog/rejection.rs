//! The reasons for which the meta Raft group rejects a catalog change.
//!
//! A *feature level* identifies the features that every member of the cluster supports.

use dnc_diagnostic::{Diagnose, Reason, reason};
use serde::{Deserialize, Serialize};

use super::Fence;
use crate::base::ids::{NodeId, ShardId};
use crate::registry::{NameError, RegistryKind};

/// The reason that a proposed catalog change was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum CatalogRejection {
    /// Only a bootstrap is accepted until the cluster is bootstrapped.
    #[error("the cluster is not bootstrapped yet")]
    #[serde(rename = "NotFounded")]
    NotBootstrapped,
    /// The bootstrap parameters are out of range.
    #[error(
        "a cluster needs 1 to {max} shards, 1 to 7 replicas per shard, and at least as many nodes as replicas",
        max = super::MAX_SHARDS
    )]
    #[serde(rename = "BadFounding")]
    InvalidBootstrap,
    #[error("a different registry with this name already exists")]
    NameTaken,
    #[error("{0}")]
    #[serde(rename = "BadName")]
    InvalidName(String),
    /// The named resource is at its limit.
    #[error("the catalog has reached its limit on {0}")]
    Full(String),
    #[error("no such registry")]
    UnknownRegistry,
    #[error("no such version; `dnc registry versions` lists them")]
    UnknownVersion,
    /// A version operation targeted an opt-out registry, which has no versions.
    #[error("a registry of type {0} has no versions: its entries are added and removed individually")]
    #[serde(rename = "LiveRegistry")]
    UnversionedRegistry(RegistryKind),
    /// Another version was activated after this one was started.
    #[error("another version became active during this import; import the list again")]
    Superseded,
    /// The version is still being staged.
    #[error("this version is incomplete and cannot be used for checks")]
    NotSealed,
    /// The version is already sealed (marked complete) with different content.
    #[error("this version is already complete")]
    IsSealed,
    /// The version is the parent of a version that is being staged.
    #[error("an import in progress is based on this version")]
    IsParent,
    #[error("this registry was retired")]
    Retired,
    /// The registry cannot be retired, because the named tenant requires its coverage.
    #[error("tenant {0} requires this registry")]
    #[serde(rename = "Required")]
    RequiredByTenant(String),
    /// An opt-out registry covers no areas, so a tenant cannot require it.
    #[error("registry {0} contains opt-outs and covers no area codes, so it cannot be required")]
    #[serde(rename = "CoversNothing")]
    CannotBeRequired(String),
    /// The update was based on an outdated resource version.
    #[error("it was modified by another request; reload it and try again")]
    #[serde(rename = "Edited")]
    ConcurrentChange,
    #[error("no such tenant")]
    UnknownTenant,
    #[error("a different tenant with this name already exists")]
    TenantNameTaken,
    #[error("this registry belongs to another tenant")]
    #[serde(rename = "NotTheirs")]
    OtherTenant,
    #[error("no such rule")]
    UnknownRule,
    #[error("a different rule with this ID already exists")]
    RuleIdTaken,
    /// The rule is invalid. Routers validate rules, so this indicates a bug.
    #[error("a field of the rule is too long")]
    #[serde(rename = "BadRule")]
    InvalidRule,
    /// The named router has an unexpired claim to sync the registry.
    #[error("router {0} is syncing this registry")]
    Syncing(String),
    /// The sync has finished or was taken over.
    #[error("this sync has ended")]
    SyncEnded,
    /// The sync claim is invalid. A correct router never proposes such a claim.
    #[error("a sync claim must end after it starts")]
    #[serde(rename = "BadClaim")]
    InvalidClaim,
    /// The active version and its predecessor cannot be discarded.
    #[error("this version is active or was active a moment ago, so it cannot be discarded")]
    IsActive,
    #[error("this version was discarded")]
    IsDiscarded,
    /// A different shard map is already in place.
    #[error("the shards are already assigned to nodes")]
    AlreadyPlaced,
    /// The shard map does not match the bootstrap parameters, or refers to unknown nodes.
    #[error("the shard map does not match the cluster")]
    #[serde(rename = "BadShardMap")]
    InvalidShardMap,
    #[error("there is no node {0}")]
    UnknownNode(NodeId),
    /// A serving node cannot be retired.
    #[error("node {0} is in service; drain it first")]
    #[serde(rename = "NodeServes")]
    NodeInService(NodeId),
    /// A node with replicas or pending moves cannot be retired.
    #[error("node {0} still has replicas or is part of a plan")]
    #[serde(rename = "NodeHolds")]
    NodeHasReplicas(NodeId),
    /// No node has this incarnation (data directory ID).
    #[error("no node in the catalog has this data directory")]
    #[serde(rename = "UnknownFolder")]
    UnknownDataDir,
    /// The node has no repair in the state that this change requires.
    #[error("node {0} has not requested to discard its data, or was already replaced")]
    NoRepair(NodeId),
    #[error("another plan is in progress; wait for it or cancel it")]
    #[serde(rename = "PlanUnderWay")]
    PlanInProgress,
    #[error("invalid plan: {0}")]
    #[serde(rename = "BadPlan")]
    InvalidPlan(String),
    #[error("no such plan")]
    UnknownPlan,
    /// A backup can be restored only into an empty cluster.
    #[error("the cluster is not empty: {0}; restore the backup into a new cluster")]
    NotEmpty(String),
    #[error("the cluster is being restored from a backup; no other changes are allowed until the restore finishes")]
    Restoring,
    #[error("no restore of this backup is in progress")]
    NoRestore,
    /// The backup's catalog is inconsistent or exceeds a limit.
    #[error("the backup's catalog is invalid: {0}")]
    #[serde(rename = "BadRestore")]
    InvalidRestore(String),
    /// A corrupt node cannot discard its data, because the shard needs its replica.
    #[error("without node {0}, shard {1} has no quorum of undamaged replicas")]
    #[serde(rename = "Needed")]
    NeededForQuorum(NodeId, ShardId),
    /// The node has discarded its data. It is retired once its successor has its replicas.
    #[error("node {0} was damaged and has discarded its data; it rejoins with a new ID, and this ID is retired")]
    #[serde(rename = "GaveUp")]
    DataDiscarded(NodeId),
    /// A recovery declared the node lost, so its data directory must not rejoin.
    #[error(
        "node {0} was declared lost when its shards were recovered without it; it must join as a new node, \
         without its data"
    )]
    #[serde(rename = "Gone")]
    NodeLost(NodeId),
    /// The recovery does not match the cluster's state.
    #[error("cannot recover: {0}")]
    #[serde(rename = "BadRecovery")]
    InvalidRecovery(String),
    #[error("there is no meta voter {0}")]
    UnknownVoter(u64),
    #[error("cannot replace meta voter {0}: {1}")]
    #[serde(rename = "VoterStays")]
    VoterNotReplaced(u64, String),
    /// The requested feature level is not the next one, is not supported by all nodes, or is on hold.
    #[error(
        "the cluster's feature level remains {current}: {requested} is not the next level, a node does not support it, or \
         the upgrade is on hold"
    )]
    #[serde(rename = "LevelStays")]
    LevelNotRaised {
        #[serde(rename = "now")]
        current: u32,
        #[serde(rename = "asked")]
        requested: u32,
    },
    #[error("the cluster's feature level is already {0} and cannot be lowered")]
    #[serde(rename = "LevelRaised")]
    LevelAlreadyRaised(u32),
    /// The node's release is too old to work with the other members.
    #[error(
        "this node's release is too old: it supports feature level {supported}, but the cluster is at level {cluster}; \
         nothing was changed, start the release that the other members run"
    )]
    OldRelease {
        /// The highest feature level that the node supports.
        #[serde(rename = "runs")]
        supported: u32,
        /// The cluster's current level.
        cluster: u32,
    },
    /// The meta voter cannot join yet, for the given reason.
    #[error("cannot add meta voter {0}: {1}")]
    VoterNotAdded(u64, String),
    /// The meta group still needs this voter, for the given reason.
    #[error("cannot remove meta voter {0}: {1}")]
    VoterNotRemoved(u64, String),
    /// The change needs a higher feature level than the cluster has.
    #[error(
        "this requires feature level {needed}, but the cluster is at level {current}; finish the upgrade on all \
         members (see `dnc cluster upgrade`)"
    )]
    LevelTooLow {
        #[serde(rename = "now")]
        current: u32,
        /// The lowest level that supports the change.
        needed: u32,
    },
    #[error("there is no API key with this ID")]
    UnknownKey,
    /// An expired or revoked key cannot be rotated.
    #[error("this API key has expired or was revoked; create a new one")]
    #[serde(rename = "KeyEnded")]
    KeyInactive,
    /// The key record is inconsistent. A correct router never proposes such a key.
    #[error("the API key does not match its digest or the key that it replaces")]
    #[serde(rename = "BadKey")]
    InvalidKey,
    /// The change requires a completed restore.
    #[error("this cluster was not restored from a backup")]
    NotRestored,
    /// Strict recording requires an open audit log.
    #[error("no audit log is open: set `audit.place` and `audit.key_file` on a router")]
    #[serde(rename = "NoLog")]
    NoAuditLog,
    /// Only one audit log can be open at a time.
    #[error("another audit log is open")]
    #[serde(rename = "OtherLog")]
    OtherAuditLog,
    /// The audit queue, or the tenant's share of it, is full. The change cannot be recorded, so it is not applied.
    #[error(
        "too many changes are waiting to be archived in the audit log, so nothing was changed: see `dnc audit status`"
    )]
    ArchiveBehind,
    /// This registry type cannot be rolled out gradually.
    #[error("litigation lists and opt-outs are always enforced")]
    AlwaysEnforced,
    #[error("there is no webhook of this name")]
    UnknownWebhook,
    #[error("a webhook with this name already exists")]
    WebhookNameTaken,
    /// The tenant has used up its share of the named resource.
    #[error("this tenant has used its share of the cluster's {0}; remove some that are no longer needed")]
    #[serde(rename = "ShareUsed")]
    QuotaExceeded(String),
    /// The cluster stays empty for a restore.
    #[error(
        "this cluster replaces another one, and accepts only opt-outs until it is restored: restore it, or start \
         fresh without the other cluster's data"
    )]
    AwaitingRestore,
    /// Never sent by the meta group: the router rejects the change itself.
    #[error("{0}; nothing was changed")]
    Fenced(Fence),
    #[error("this cluster was not restored as a replacement; to make it one, repeat the restore and say so")]
    NotReplacement,
    #[error("this cluster has taken over from the one that it was restored from, so it cannot become a copy")]
    AlreadyTakenOver,
    #[error("more shards were recovered meanwhile; check the cluster's status, and try again")]
    RecoverySuperseded,
}

// === impl CatalogRejection ===

impl From<NameError> for CatalogRejection {
    fn from(error: NameError) -> Self {
        CatalogRejection::InvalidName(error.to_string())
    }
}

impl Diagnose for CatalogRejection {
    fn reason(&self) -> Reason {
        match self {
            Self::NotBootstrapped => reason!("not_bootstrapped"),
            Self::InvalidBootstrap => reason!("invalid_bootstrap"),
            Self::NameTaken => reason!("registry_exists"),
            Self::InvalidName(..) => reason!("invalid_name"),
            Self::Full(resource) => reason!("catalog_full", resource),
            Self::UnknownRegistry => reason!("registry_not_found"),
            Self::UnknownVersion => reason!("version_not_found"),
            Self::UnversionedRegistry(..) | Self::CannotBeRequired(..) | Self::AlwaysEnforced => {
                reason!("not_for_registry_type")
            }
            Self::Superseded => reason!("version_superseded"),
            Self::NotSealed => reason!("version_incomplete"),
            Self::IsSealed => reason!("version_complete"),
            Self::IsParent | Self::IsActive => reason!("version_in_use"),
            Self::Retired => reason!("registry_retired"),
            Self::RequiredByTenant(tenant) => reason!("registry_required", tenant),
            Self::ConcurrentChange => reason!("concurrent_change"),
            Self::UnknownTenant => reason!("tenant_not_found"),
            Self::TenantNameTaken => reason!("tenant_exists"),
            Self::OtherTenant => reason!("other_tenant"),
            Self::UnknownRule => reason!("rule_not_found"),
            Self::RuleIdTaken => reason!("rule_exists"),
            Self::InvalidRule => reason!("value_too_long"),
            Self::Syncing(router) => reason!("sync_in_progress", router),
            Self::SyncEnded => reason!("sync_finished"),
            Self::InvalidClaim | Self::InvalidShardMap | Self::InvalidKey => reason!("internal"),
            Self::IsDiscarded => reason!("version_discarded"),
            Self::AlreadyPlaced => reason!("shards_placed"),
            Self::UnknownNode(node) => reason!("node_not_found", node),
            Self::NodeInService(node) => reason!("node_in_service", node),
            Self::NodeHasReplicas(node) => reason!("node_has_replicas", node),
            Self::UnknownDataDir => reason!("node_not_found"),
            Self::NoRepair(node) => reason!("repair_not_found", node),
            Self::PlanInProgress => reason!("plan_in_progress"),
            Self::InvalidPlan(..) => reason!("invalid_plan"),
            Self::UnknownPlan => reason!("plan_not_found"),
            Self::NotEmpty(..) => reason!("cluster_not_empty"),
            Self::Restoring => reason!("restore_in_progress"),
            Self::NoRestore | Self::NotRestored => reason!("restore_not_found"),
            Self::InvalidRestore(..) => reason!("backup_corrupt"),
            Self::NeededForQuorum(node, shard) => reason!("node_needed_for_quorum", node, shard = shard.0),
            Self::DataDiscarded(node) => reason!("node_retired", node),
            Self::NodeLost(node) => reason!("node_lost", node),
            Self::InvalidRecovery(..) => reason!("invalid_recovery"),
            Self::UnknownVoter(voter) => reason!("voter_not_found", voter),
            Self::VoterNotReplaced(voter, _) => reason!("voter_not_replaced", voter),
            Self::LevelNotRaised { current: level, .. } => reason!("level_not_raised", level),
            Self::LevelAlreadyRaised(level) => reason!("level_already_raised", level),
            Self::OldRelease { cluster: level, .. } => reason!("release_too_old", level),
            Self::VoterNotAdded(voter, _) => reason!("voter_not_added", voter),
            Self::VoterNotRemoved(voter, _) => reason!("voter_not_removed", voter),
            Self::LevelTooLow { needed: level, .. } => reason!("upgrade_required", level),
            Self::UnknownKey => reason!("key_not_found"),
            Self::KeyInactive => reason!("key_expired"),
            Self::NoAuditLog => reason!("audit_off"),
            Self::OtherAuditLog => reason!("other_audit_log"),
            Self::ArchiveBehind => reason!("archive_behind"),
            Self::UnknownWebhook => reason!("webhook_not_found"),
            Self::WebhookNameTaken => reason!("webhook_exists"),
            Self::QuotaExceeded(resource) => reason!("tenant_quota_exceeded", resource),
            Self::AwaitingRestore => reason!("awaiting_restore"),
            Self::Fenced(fence) => fence.reason(),
            Self::NotReplacement => reason!("restore_is_copy"),
            Self::AlreadyTakenOver => reason!("already_taken_over"),
            Self::RecoverySuperseded => reason!("recovery_superseded"),
        }
    }
}
