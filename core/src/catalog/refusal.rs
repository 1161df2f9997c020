//! Why the meta group refuses what was proposed to it.

use dnc_diagnostic::{Diagnose, Reason, reason};
use serde::{Deserialize, Serialize};

use crate::ids::{NodeId, ShardId};
use crate::registry::{BadName, RegistryKind};

/// Why a proposal was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// No founding yet.
    #[error("the cluster is not bootstrapped yet")]
    NotFounded,
    /// A founding that makes no cluster.
    #[error(
        "a cluster needs 1 to {max} shards, 1 to 7 replicas per shard, and at least as many nodes as replicas",
        max = super::MAX_SHARDS
    )]
    BadFounding,
    /// The name is taken.
    #[error("a different registry with this name already exists")]
    NameTaken,
    /// The name is not one.
    #[error("{0}")]
    BadName(String),
    /// Too many of something.
    #[error("the catalog has reached its limit on {0}")]
    Full(String),
    /// No such registry.
    #[error("no such registry")]
    UnknownRegistry,
    /// No such version.
    #[error("no such version; `dnc registry versions` lists them")]
    UnknownVersion,
    /// Versions of a live registry, or entries of a bulk one.
    #[error("a registry of type {0} has no versions: its entries are added and removed individually")]
    LiveRegistry(RegistryKind),
    /// Another version became active since this one began.
    #[error("another version became active during this import; import the list again")]
    Superseded,
    /// A version that is not complete.
    #[error("this version is incomplete and cannot be used for checks")]
    NotSealed,
    /// A version that is complete, and holds something else.
    #[error("this version is already complete")]
    IsSealed,
    /// A version from which another one is being made.
    #[error("an import in progress is based on this version")]
    IsParent,
    /// The registry was given up.
    #[error("this registry was retired")]
    Retired,
    /// The registry must cover numbers of a tenant.
    #[error("tenant {0} requires this registry")]
    Required(String),
    /// A live registry speaks for no area, so it cannot be required.
    #[error("registry {0} contains opt-outs and covers no area codes, so it cannot be required")]
    CoversNothing(String),
    /// Somebody else has changed it meanwhile.
    #[error("it was modified by another request; reload it and try again")]
    Edited,
    /// No such tenant.
    #[error("no such tenant")]
    UnknownTenant,
    /// The name is taken.
    #[error("a different tenant with this name already exists")]
    TenantNameTaken,
    /// A registry of another tenant.
    #[error("this registry belongs to another tenant")]
    NotTheirs,
    /// No such rule.
    #[error("no such rule")]
    UnknownRule,
    /// The id is taken.
    #[error("a different rule with this ID already exists")]
    RuleIdTaken,
    /// A rule that no router would propose.
    #[error("a field of the rule is too long")]
    BadRule,
    /// Another router syncs it.
    #[error("router {0} is syncing this registry")]
    Syncing(String),
    /// The sync has ended, or was taken over.
    #[error("this sync has ended")]
    SyncEnded,
    /// A claim that no router would make.
    #[error("a sync claim must end after it starts")]
    BadClaim,
    /// The active version cannot be given up.
    #[error("this version is active or was active a moment ago, so it cannot be discarded")]
    IsActive,
    /// The version was given up.
    #[error("this version was discarded")]
    IsDiscarded,
    /// The shards have been placed otherwise.
    #[error("the shards are already assigned to nodes")]
    AlreadyPlaced,
    /// A shard map that does not fit the founding or names unknown nodes.
    #[error("the shard map does not match the cluster")]
    BadShardMap,
    /// No such node.
    #[error("there is no node {0}")]
    UnknownNode(NodeId),
    /// It must be drained first.
    #[error("node {0} is in service; drain it first")]
    NodeServes(NodeId),
    /// It must be drained first.
    #[error("node {0} still has replicas or is part of a plan")]
    NodeHolds(NodeId),
    /// No node of this data folder.
    #[error("no node in the catalog has this data directory")]
    UnknownFolder,
    /// It did not ask for it, or it is not replaced any more.
    #[error("node {0} has not requested to discard its data, or was already replaced")]
    NoRepair(NodeId),
    /// One at a time.
    #[error("another plan is in progress; wait for it or cancel it")]
    PlanUnderWay,
    /// A plan that cannot be carried out.
    #[error("invalid plan: {0}")]
    BadPlan(String),
    /// No such plan.
    #[error("no such plan")]
    UnknownPlan,
    /// Backups are restored into new clusters only.
    #[error("the cluster is not empty: {0}; restore the backup into a new cluster")]
    NotEmpty(String),
    /// Nothing else is changed meanwhile.
    #[error("the cluster is being restored from a backup; no other changes are allowed until the restore finishes")]
    Restoring,
    /// No restore of this backup was begun.
    #[error("no restore of this backup is in progress")]
    NoRestore,
    /// A backup that no cluster made.
    #[error("the backup's catalog is invalid: {0}")]
    BadRestore(String),
    /// A damaged node whose replicas are needed.
    #[error("without node {0}, shard {1} has no quorum of undamaged replicas")]
    Needed(NodeId, ShardId),
    /// It is empty, and retired as soon as its successor holds what it held.
    #[error("node {0} was damaged and has discarded its data; it rejoins with a new ID, and this ID is retired")]
    GaveUp(NodeId),
    /// Its data folder is not to come back.
    #[error(
        "node {0} was declared lost when its shards were recovered without it; it must join as a new node, \
         without its data"
    )]
    Gone(NodeId),
    /// A recovery that does not fit the cluster.
    #[error("cannot recover: {0}")]
    BadRecovery(String),
    /// No such voter.
    #[error("there is no meta voter {0}")]
    UnknownVoter(u64),
    /// A meta voter that must not be replaced.
    #[error("cannot replace meta voter {0}: {1}")]
    VoterStays(u64, String),
    /// Not the next level, not all nodes know it, or it is held back.
    #[error(
        "the cluster's feature level remains {now}: {asked} is not the next level, a node does not support it, or \
         the upgrade is on hold"
    )]
    LevelStays {
        /// The cluster's.
        now: u32,
        /// The one asked for.
        asked: u32,
    },
    /// A level is never taken back.
    #[error("the cluster's feature level is already {0} and cannot be lowered")]
    LevelRaised(u32),
    /// It would not understand the others.
    #[error(
        "this node's release is too old: it supports feature level {runs}, but the cluster is at level {cluster}; \
         nothing was changed, start the release that the other members run"
    )]
    OldRelease {
        /// The newest level that the node knows.
        runs: u32,
        /// The cluster's.
        cluster: u32,
    },
    /// A meta voter that cannot take part yet.
    #[error("cannot add meta voter {0}: {1}")]
    VoterNotAdded(u64, String),
    /// A meta voter that the others need.
    #[error("cannot remove meta voter {0}: {1}")]
    VoterNotRemoved(u64, String),
    /// It waits until all members know it.
    #[error(
        "this requires feature level {needed}, but the cluster is at level {now}; finish the upgrade on all \
         members (see `dnc cluster upgrade`)"
    )]
    LevelTooLow {
        /// The cluster's.
        now: u32,
        /// The one from which on it is possible.
        needed: u32,
    },
    /// No such key.
    #[error("there is no API key with this ID")]
    UnknownKey,
    /// It was revoked, or its time is over.
    #[error("this API key has expired or was revoked; create a new one")]
    KeyEnded,
    /// A key that no router would propose.
    #[error("the API key does not match its digest or the key that it replaces")]
    BadKey,
    /// There is nothing to confirm.
    #[error("this cluster was not restored from a backup")]
    NotRestored,
    /// Records have nowhere to go.
    #[error("no audit log is open: set `audit.place` and `audit.key_file` on a router")]
    NoLog,
    /// A cluster has one at a time.
    #[error("another audit log is open")]
    OtherLog,
    /// A change that could not be recorded is not made.
    #[error(
        "too many changes are waiting to be archived in the audit log, so nothing was changed: see `dnc audit status`"
    )]
    ArchiveBehind,
    /// A rollout of what has none.
    #[error("litigation lists and opt-outs are always enforced")]
    AlwaysEnforced,
    /// No such webhook.
    #[error("there is no webhook of this name")]
    UnknownWebhook,
    /// Another webhook has this name.
    #[error("a webhook with this name already exists")]
    WebhookNameTaken,
    /// A tenant has its share of a limit.
    #[error("this tenant has used its share of the cluster's {0}; remove some that are no longer needed")]
    ShareUsed(String),
    /// The cluster stays empty for a restore.
    #[error(
        "this cluster replaces another one, and accepts only opt-outs until it is restored: restore it, or start \
         fresh without the other cluster's data"
    )]
    AwaitingRestore,
}

// === impl Refusal ===

impl From<BadName> for Refusal {
    fn from(why: BadName) -> Self {
        Refusal::BadName(why.to_string())
    }
}

impl Diagnose for Refusal {
    fn reason(&self) -> Reason {
        match self {
            Self::NotFounded => reason!("not_bootstrapped"),
            Self::BadFounding => reason!("invalid_bootstrap"),
            Self::NameTaken => reason!("registry_exists"),
            Self::BadName(..) => reason!("invalid_name"),
            Self::Full(resource) => reason!("catalog_full", resource),
            Self::UnknownRegistry => reason!("registry_not_found"),
            Self::UnknownVersion => reason!("version_not_found"),
            Self::LiveRegistry(..) | Self::CoversNothing(..) | Self::AlwaysEnforced => reason!("not_for_registry_type"),
            Self::Superseded => reason!("version_superseded"),
            Self::NotSealed => reason!("version_incomplete"),
            Self::IsSealed => reason!("version_complete"),
            Self::IsParent | Self::IsActive => reason!("version_in_use"),
            Self::Retired => reason!("registry_retired"),
            Self::Required(tenant) => reason!("registry_required", tenant),
            Self::Edited => reason!("concurrent_change"),
            Self::UnknownTenant => reason!("tenant_not_found"),
            Self::TenantNameTaken => reason!("tenant_exists"),
            Self::NotTheirs => reason!("other_tenant"),
            Self::UnknownRule => reason!("rule_not_found"),
            Self::RuleIdTaken => reason!("rule_exists"),
            Self::BadRule => reason!("value_too_long"),
            Self::Syncing(router) => reason!("sync_in_progress", router),
            Self::SyncEnded => reason!("sync_finished"),
            Self::BadClaim | Self::BadShardMap | Self::BadKey => reason!("internal"),
            Self::IsDiscarded => reason!("version_discarded"),
            Self::AlreadyPlaced => reason!("shards_placed"),
            Self::UnknownNode(node) => reason!("node_not_found", node),
            Self::NodeServes(node) => reason!("node_in_service", node),
            Self::NodeHolds(node) => reason!("node_has_replicas", node),
            Self::UnknownFolder => reason!("node_not_found"),
            Self::NoRepair(node) => reason!("repair_not_found", node),
            Self::PlanUnderWay => reason!("plan_in_progress"),
            Self::BadPlan(..) => reason!("invalid_plan"),
            Self::UnknownPlan => reason!("plan_not_found"),
            Self::NotEmpty(..) => reason!("cluster_not_empty"),
            Self::Restoring => reason!("restore_in_progress"),
            Self::NoRestore | Self::NotRestored => reason!("restore_not_found"),
            Self::BadRestore(..) => reason!("backup_corrupt"),
            Self::Needed(node, shard) => reason!("node_needed_for_quorum", node, shard = shard.0),
            Self::GaveUp(node) => reason!("node_retired", node),
            Self::Gone(node) => reason!("node_lost", node),
            Self::BadRecovery(..) => reason!("invalid_recovery"),
            Self::UnknownVoter(voter) => reason!("voter_not_found", voter),
            Self::VoterStays(voter, _) => reason!("voter_not_replaced", voter),
            Self::LevelStays { now: level, .. } => reason!("level_not_raised", level),
            Self::LevelRaised(level) => reason!("level_already_raised", level),
            Self::OldRelease { cluster: level, .. } => reason!("release_too_old", level),
            Self::VoterNotAdded(voter, _) => reason!("voter_not_added", voter),
            Self::VoterNotRemoved(voter, _) => reason!("voter_not_removed", voter),
            Self::LevelTooLow { needed: level, .. } => reason!("upgrade_required", level),
            Self::UnknownKey => reason!("key_not_found"),
            Self::KeyEnded => reason!("key_expired"),
            Self::NoLog => reason!("audit_off"),
            Self::OtherLog => reason!("other_audit_log"),
            Self::ArchiveBehind => reason!("archive_behind"),
            Self::UnknownWebhook => reason!("webhook_not_found"),
            Self::WebhookNameTaken => reason!("webhook_exists"),
            Self::ShareUsed(resource) => reason!("tenant_quota_exceeded", resource),
            Self::AwaitingRestore => reason!("awaiting_restore"),
        }
    }
}
