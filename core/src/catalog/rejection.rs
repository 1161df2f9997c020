//! The reasons for which the meta Raft group rejects a catalog change.

use serde::{Deserialize, Serialize};

use super::Fence;
use crate::base::failure::Failure;
use crate::base::ids::{NodeId, ShardId};
use crate::registry::{NameError, RegistryKind};

/// The reason that a proposed catalog change was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error, Failure)]
pub enum CatalogRejection {
    /// Only a bootstrap is accepted until the cluster is bootstrapped.
    ///
    /// Reference: The cluster is not bootstrapped yet; retry when it has started.
    #[error("the cluster is not bootstrapped yet")]
    #[serde(rename = "NotFounded")]
    #[failure(kind = Unavailable, code = "not_bootstrapped")]
    NotBootstrapped,
    /// The bootstrap parameters are out of range.
    ///
    /// Reference: The number of shards, replicas or initial nodes is out of range.
    #[error(
        "a cluster needs 1 to {max} shards, 1 to 7 replicas per shard, and at least as many nodes as replicas",
        max = super::MAX_SHARDS
    )]
    #[serde(rename = "BadFounding")]
    #[failure(kind = Precondition, code = "invalid_bootstrap")]
    InvalidBootstrap,
    /// Reference: A different registry already has this name.
    #[error("a different registry with this name already exists")]
    #[failure(kind = Exists, code = "registry_exists")]
    NameTaken,
    /// Reference: The name is not valid, and the message says which names are.
    #[error("{0}")]
    #[serde(rename = "BadName")]
    #[failure(kind = Invalid, code = "invalid_name")]
    InvalidName(String),
    /// The named resource is at its limit. A full catalog stays full, so a retry would not help.
    ///
    /// Reference: The cluster has reached its limit on this resource; remove some that are no longer needed.
    #[error("the catalog has reached its limit on {0}")]
    #[failure(kind = Precondition, code = "catalog_full", params(resource = _0))]
    Full(String),
    /// Reference: No registry that the tenant can use has this name or ID.
    #[error("no such registry")]
    #[failure(kind = NotFound, code = "registry_not_found")]
    UnknownRegistry,
    /// Reference: The registry has no such list version.
    #[error("no such version; `dnc registry versions` lists them")]
    #[failure(kind = NotFound, code = "version_not_found")]
    UnknownVersion,
    /// A version operation targeted an opt-out registry, which has no versions.
    ///
    /// Reference: The operation or setting does not apply to a registry of this type.
    #[error("a registry of type {0} has no versions: its entries are added and removed individually")]
    #[serde(rename = "LiveRegistry")]
    #[failure(kind = Precondition, code = "not_for_registry_type")]
    UnversionedRegistry(RegistryKind),
    /// Another version was activated after this one was started.
    ///
    /// Reference: Another list version became active after this one was started; import the list again.
    #[error("another version became active during this import; import the list again")]
    #[failure(kind = Aborted, code = "version_superseded")]
    Superseded,
    /// The version is still being staged.
    ///
    /// Reference: The list version, or the version that it is based on, is not completely loaded.
    #[error("this version is incomplete and cannot be used for checks")]
    #[failure(kind = Precondition, code = "version_incomplete")]
    NotSealed,
    /// The version is already sealed (marked complete) with different content.
    ///
    /// Reference: The list version is already complete and accepts no more data.
    #[error("this version is already complete")]
    #[failure(kind = Precondition, code = "version_complete")]
    IsSealed,
    /// The version is the parent of a version that is being staged.
    ///
    /// Reference: The list version cannot be discarded, because it is or just was active, or an import depends on it.
    #[error("an import in progress is based on this version")]
    #[failure(kind = Precondition, code = "version_in_use")]
    IsParent,
    /// Reference: The registry was retired and cannot be changed.
    #[error("this registry was retired")]
    #[failure(kind = Precondition, code = "registry_retired")]
    Retired,
    /// The registry cannot be retired, because the named tenant requires its coverage.
    ///
    /// Reference: The registry cannot be retired while a tenant requires it.
    #[error("tenant {0} requires this registry")]
    #[serde(rename = "Required")]
    #[failure(kind = Precondition, code = "registry_required", params(tenant = _0))]
    RequiredByTenant(String),
    /// An opt-out registry covers no areas, so a tenant cannot require it.
    #[error("registry {0} contains opt-outs and covers no area codes, so it cannot be required")]
    #[serde(rename = "CoversNothing")]
    #[failure(kind = Precondition, code = "not_for_registry_type")]
    CannotBeRequired(String),
    /// The update was based on an outdated resource version.
    ///
    /// Reference: Another request changed the resource first; read it again, and retry.
    #[error("it was modified by another request; reload it and try again")]
    #[serde(rename = "Edited")]
    #[failure(kind = Aborted, code = "concurrent_change")]
    ConcurrentChange,
    /// Reference: No tenant has this name.
    #[error("no such tenant")]
    #[failure(kind = NotFound, code = "tenant_not_found")]
    UnknownTenant,
    /// Reference: A different tenant already has this name.
    #[error("a different tenant with this name already exists")]
    #[failure(kind = Exists, code = "tenant_exists")]
    TenantNameTaken,
    /// Reference: The API key, the user or the resource belongs to a different tenant than the one in the request.
    #[error("this registry belongs to another tenant")]
    #[serde(rename = "NotTheirs")]
    #[failure(kind = Precondition, code = "other_tenant")]
    OtherTenant,
    /// Reference: The tenant has no rule with this ID.
    #[error("no such rule")]
    #[failure(kind = NotFound, code = "rule_not_found")]
    UnknownRule,
    /// Reference: A different rule already has this ID.
    #[error("a different rule with this ID already exists")]
    #[failure(kind = Exists, code = "rule_exists")]
    RuleIdTaken,
    /// The rule is invalid. Routers validate rules, so this indicates a bug.
    ///
    /// Reference: A text field or the metadata exceeds its size limit.
    #[error("a field of the rule is too long")]
    #[serde(rename = "BadRule")]
    #[failure(kind = Invalid, code = "value_too_long")]
    InvalidRule,
    /// The named router has an unexpired lease to sync the registry.
    ///
    /// Reference: A router is already syncing this registry; wait for it to finish.
    #[error("router {0} is syncing this registry")]
    #[failure(kind = Precondition, code = "sync_in_progress", params(router = _0))]
    Syncing(String),
    /// The sync has finished or was taken over.
    ///
    /// Reference: The sync has already finished, or another router took it over.
    #[error("this sync has ended")]
    #[failure(kind = Precondition, code = "sync_finished")]
    SyncEnded,
    /// The sync lease is invalid. A correct router never proposes such a lease.
    ///
    /// Reference: An unexpected error occurred in the cluster; retry, and report it with the request ID if it persists.
    #[error("a sync claim must end after it starts")]
    #[serde(rename = "BadClaim")]
    #[failure(kind = Precondition, code = "internal")]
    InvalidLease,
    /// The active version and its predecessor cannot be discarded.
    #[error("this version is active or was active a moment ago, so it cannot be discarded")]
    #[failure(kind = Precondition, code = "version_in_use")]
    IsActive,
    /// Reference: The list version was discarded; start the operation again.
    #[error("this version was discarded")]
    #[failure(kind = Precondition, code = "version_discarded")]
    IsDiscarded,
    /// A different shard map is already in place.
    ///
    /// Reference: The shards are already assigned to nodes.
    #[error("the shards are already assigned to nodes")]
    #[failure(kind = Precondition, code = "shards_placed")]
    AlreadyPlaced,
    /// The shard map does not match the bootstrap parameters, or refers to unknown nodes.
    #[error("the shard map does not match the cluster")]
    #[serde(rename = "BadShardMap")]
    #[failure(kind = Precondition, code = "internal")]
    InvalidShardMap,
    /// Reference: The cluster has no such node.
    #[error("there is no node {0}")]
    #[failure(kind = NotFound, code = "node_not_found", params(node = _0))]
    UnknownNode(NodeId),
    /// A serving node cannot be retired.
    ///
    /// Reference: The node is still in service; drain it first.
    #[error("node {0} is in service; drain it first")]
    #[serde(rename = "NodeServes")]
    #[failure(kind = Precondition, code = "node_in_service", params(node = _0))]
    NodeInService(NodeId),
    /// A node with replicas or pending moves cannot be retired.
    ///
    /// Reference: The node still has replicas or is part of a plan; wait until they have moved.
    #[error("node {0} still has replicas or is part of a plan")]
    #[serde(rename = "NodeHolds")]
    #[failure(kind = Precondition, code = "node_has_replicas", params(node = _0))]
    NodeHasReplicas(NodeId),
    /// No node has this incarnation (data directory ID).
    #[error("no node in the catalog has this data directory")]
    #[serde(rename = "UnknownFolder")]
    #[failure(kind = Precondition, code = "node_not_found")]
    UnknownDataDir,
    /// The node has no repair in the state that this change requires.
    ///
    /// Reference: The node has not requested to discard its data, or was already replaced.
    #[error("node {0} has not requested to discard its data, or was already replaced")]
    #[failure(kind = Precondition, code = "repair_not_found", params(node = _0))]
    NoRepair(NodeId),
    /// Reference: Another plan is moving replicas; wait for it, or cancel it.
    #[error("another plan is in progress; wait for it or cancel it")]
    #[serde(rename = "PlanUnderWay")]
    #[failure(kind = Precondition, code = "plan_in_progress")]
    PlanInProgress,
    /// Reference: The plan does not fit the cluster's current state; compute a new one.
    #[error("invalid plan: {0}")]
    #[serde(rename = "BadPlan")]
    #[failure(kind = Precondition, code = "invalid_plan")]
    InvalidPlan(String),
    /// Reference: No such plan is running.
    #[error("no such plan")]
    #[failure(kind = NotFound, code = "plan_not_found")]
    UnknownPlan,
    /// A backup can be restored only into an empty cluster.
    ///
    /// Reference: A backup cannot be restored into a cluster that has data; restore it into a new cluster.
    #[error("the cluster is not empty: {0}; restore the backup into a new cluster")]
    #[failure(kind = Precondition, code = "cluster_not_empty")]
    NotEmpty(String),
    /// Reference: A backup is being restored; retry when the restore has finished.
    #[error("the cluster is being restored from a backup; no other changes are allowed until the restore finishes")]
    #[failure(kind = Precondition, code = "restore_in_progress")]
    Restoring,
    /// Reference: The cluster was not restored from a backup, or no restore of this backup is in progress.
    #[error("no restore of this backup is in progress")]
    #[failure(kind = Precondition, code = "restore_not_found")]
    NoRestore,
    /// The backup's catalog is inconsistent or exceeds a limit.
    ///
    /// Reference: A part of the backup is missing or fails validation; use another backup, or create a new one.
    #[error("the backup's catalog is invalid: {0}")]
    #[serde(rename = "BadRestore")]
    #[failure(kind = Precondition, code = "backup_corrupt")]
    InvalidRestore(String),
    /// A corrupt node cannot discard its data, because the shard needs its replica.
    ///
    /// Reference: The damaged node cannot discard its data, because a shard would have no quorum of intact replicas
    /// without it.
    #[error("without node {0}, shard {1} has no quorum of undamaged replicas")]
    #[serde(rename = "Needed")]
    #[failure(kind = Precondition, code = "node_needed_for_quorum", params(node = _0, shard = _1.0))]
    NeededForQuorum(NodeId, ShardId),
    /// The node has discarded its data. It is retired once its successor has its replicas.
    ///
    /// Reference: The node discarded its corrupt data, so its ID is retired and it rejoins with a new one.
    #[error("node {0} was damaged and has discarded its data; it rejoins with a new ID, and this ID is retired")]
    #[serde(rename = "GaveUp")]
    #[failure(kind = Precondition, code = "node_retired", params(node = _0))]
    DataDiscarded(NodeId),
    /// A recovery declared the node lost, so its data directory must not rejoin.
    ///
    /// Reference: The node was declared lost, and can only join again as a new node without its data.
    #[error(
        "node {0} was declared lost when its shards were recovered without it; it must join as a new node, \
         without its data"
    )]
    #[serde(rename = "Gone")]
    #[failure(kind = Precondition, code = "node_lost", params(node = _0))]
    NodeLost(NodeId),
    /// The recovery does not match the cluster's state.
    ///
    /// Reference: The recovery request does not match the cluster's state; preview the recovery again.
    #[error("cannot recover: {0}")]
    #[serde(rename = "BadRecovery")]
    #[failure(kind = Precondition, code = "invalid_recovery")]
    InvalidRecovery(String),
    /// Reference: The cluster has no such meta voter.
    #[error("there is no meta voter {0}")]
    #[failure(kind = NotFound, code = "voter_not_found", params(voter = _0))]
    UnknownVoter(u64),
    /// Reference: The meta voter cannot be replaced now, and the message says why.
    #[error("cannot replace meta voter {0}: {1}")]
    #[serde(rename = "VoterStays")]
    #[failure(kind = Precondition, code = "voter_not_replaced", params(voter = _0))]
    VoterNotReplaced(u64, String),
    /// The requested feature level is not the next one, is not supported by all nodes, or is on hold.
    ///
    /// Reference: The feature level stays as it is, because the requested one is not the next, a node does not support
    /// it, or the upgrade is on hold.
    #[error(
        "the cluster's feature level remains {current}: {requested} is not the next level, a node does not support it, or \
         the upgrade is on hold"
    )]
    #[serde(rename = "LevelStays")]
    #[failure(kind = Precondition, code = "level_not_raised", params(level = current))]
    LevelNotRaised {
        #[serde(rename = "now")]
        current: u32,
        #[serde(rename = "asked")]
        requested: u32,
    },
    /// Reference: The feature level is already higher than requested, and cannot be lowered.
    #[error("the cluster's feature level is already {0} and cannot be lowered")]
    #[serde(rename = "LevelRaised")]
    #[failure(kind = Precondition, code = "level_already_raised", params(level = _0))]
    LevelAlreadyRaised(u32),
    /// The node's release is too old to work with the other members.
    ///
    /// Reference: The process runs a release that does not support the cluster's feature level; start the release that
    /// the other members run.
    #[error(
        "this node's release is too old: it supports feature level {supported}, but the cluster is at level {cluster}; \
         nothing was changed, start the release that the other members run"
    )]
    #[failure(kind = Precondition, code = "release_too_old", params(level = cluster))]
    OldRelease {
        /// The highest feature level that the node supports.
        #[serde(rename = "runs")]
        supported: u32,
        /// The cluster's current level.
        cluster: u32,
    },
    /// The meta voter cannot join yet, for the given reason.
    ///
    /// Reference: The meta voter has not been added to the group or cannot be added yet, and the message says why.
    #[error("cannot add meta voter {0}: {1}")]
    #[failure(kind = Precondition, code = "voter_not_added", params(voter = _0))]
    VoterNotAdded(u64, String),
    /// The meta group still needs this voter, for the given reason.
    ///
    /// Reference: The meta group still needs this voter, and the message says why.
    #[error("cannot remove meta voter {0}: {1}")]
    #[failure(kind = Precondition, code = "voter_not_removed", params(voter = _0))]
    VoterNotRemoved(u64, String),
    /// The change needs a higher feature level than the cluster has.
    ///
    /// Reference: The request needs a higher feature level; finish the upgrade on all members.
    #[error(
        "this requires feature level {needed}, but the cluster is at level {current}; finish the upgrade on all \
         members (see `dnc cluster upgrade`), or wait if the cluster is still starting"
    )]
    #[failure(kind = Precondition, code = "upgrade_required", params(level = needed))]
    LevelTooLow {
        #[serde(rename = "now")]
        current: u32,
        /// The lowest level that supports the change.
        needed: u32,
    },
    /// Reference: No API key that the client can see has this ID.
    #[error("there is no API key with this ID")]
    #[failure(kind = NotFound, code = "key_not_found")]
    UnknownKey,
    /// An expired or revoked key cannot be rotated.
    ///
    /// Reference: The API key or token has expired or was revoked; use a new one.
    #[error("this API key has expired or was revoked; create a new one")]
    #[serde(rename = "KeyEnded")]
    #[failure(kind = Precondition, code = "key_expired")]
    KeyInactive,
    /// The key record is inconsistent. A correct router never proposes such a key.
    #[error("the API key does not match its digest or the key that it replaces")]
    #[serde(rename = "BadKey")]
    #[failure(kind = Precondition, code = "internal")]
    InvalidKey,
    /// The change requires a completed restore.
    #[error("this cluster was not restored from a backup")]
    #[failure(kind = Precondition, code = "restore_not_found")]
    NotRestored,
    /// Strict recording requires an open audit log.
    ///
    /// Reference: No audit log is open; set `audit.place` and `audit.key_file` on a router.
    #[error("no audit log is open: set `audit.place` and `audit.key_file` on a router")]
    #[serde(rename = "NoLog")]
    #[failure(kind = Precondition, code = "audit_off")]
    NoAuditLog,
    /// Only one audit log can be open at a time.
    ///
    /// Reference: Another audit log is open, or the archive has the log of an unrelated cluster.
    #[error("another audit log is open")]
    #[serde(rename = "OtherLog")]
    #[failure(kind = Precondition, code = "other_audit_log")]
    OtherAuditLog,
    /// The audit queue, or the tenant's share of it, is full. The change cannot be recorded, so it is not applied.
    ///
    /// Reference: Some audit records are still waiting to be archived; retry later, and see `dnc audit status` if it
    /// persists.
    #[error(
        "too many changes are waiting to be archived in the audit log, so nothing was changed: see `dnc audit status`"
    )]
    #[failure(kind = Precondition, code = "archive_behind")]
    ArchiveBehind,
    /// This registry type cannot be rolled out gradually.
    #[error("litigation lists and opt-outs are always enforced")]
    #[failure(kind = Precondition, code = "not_for_registry_type")]
    AlwaysEnforced,
    /// Reference: The tenant has no webhook with this name.
    #[error("there is no webhook of this name")]
    #[failure(kind = NotFound, code = "webhook_not_found")]
    UnknownWebhook,
    /// Reference: A webhook already has this name.
    #[error("a webhook with this name already exists")]
    #[failure(kind = Exists, code = "webhook_exists")]
    WebhookNameTaken,
    /// The tenant has used up its share of the named resource.
    ///
    /// Reference: The tenant has used its share of this resource; remove some that are no longer needed.
    #[error("this tenant has used its share of the cluster's {0}; remove some that are no longer needed")]
    #[serde(rename = "ShareUsed")]
    #[failure(kind = Precondition, code = "tenant_quota_exceeded", params(resource = _0))]
    QuotaExceeded(String),
    /// This variant and the next need feature level 7.
    #[error("a tenant can have at most {limit} {resource}; remove one that is no longer needed")]
    #[failure(kind = Precondition, code = "catalog_full", params(resource))]
    TenantLimit { resource: String, limit: usize },
    /// Reference: The tenant is closed; resume it first.
    #[error("this tenant is closed; an administrator can resume it")]
    #[failure(kind = Precondition, code = "tenant_closed")]
    TenantClosed,
    /// The cluster stays empty for a restore.
    ///
    /// Reference: The cluster replaces another one and is not restored yet; restore it, or start fresh.
    #[error(
        "this cluster replaces another one, and accepts only opt-outs until it is restored: restore it, or start \
         fresh without the other cluster's data"
    )]
    #[failure(kind = Precondition, code = "awaiting_restore")]
    AwaitingRestore,
    /// Never sent by the meta group: the router rejects the change itself.
    #[error("{0}; nothing was changed")]
    #[failure(kind = Unavailable, reason_of = _0)]
    Fenced(Fence),
    /// Reference: The cluster was restored as a copy; repeat the restore as a replacement to take over.
    #[error("this cluster was not restored as a replacement; to make it one, repeat the restore and say so")]
    #[failure(kind = Precondition, code = "restore_is_copy")]
    NotReplacement,
    /// Reference: The cluster has taken over from the one that it was restored from, so it cannot become a copy.
    #[error("this cluster has taken over from the one that it was restored from, so it cannot become a copy")]
    #[failure(kind = Precondition, code = "already_taken_over")]
    AlreadyTakenOver,
    /// Reference: More shards were recovered in the meantime; check the cluster's status, and try again.
    #[error("more shards were recovered meanwhile; check the cluster's status, and try again")]
    #[failure(kind = Precondition, code = "recovery_superseded")]
    RecoverySuperseded,
}

// === impl CatalogRejection ===

impl From<NameError> for CatalogRejection {
    fn from(error: NameError) -> Self {
        CatalogRejection::InvalidName(error.to_string())
    }
}
