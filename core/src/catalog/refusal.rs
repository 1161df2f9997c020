//! Why the meta group refuses what was proposed to it.

use serde::{Deserialize, Serialize};

use crate::ids::{NodeId, ShardId};
use crate::registry::{BadName, RegistryKind};

/// Why a proposal was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// No founding yet.
    #[error("the cluster is not founded yet")]
    NotFounded,
    /// A founding that makes no cluster.
    #[error("a cluster has 1 to {max} shards, and 1 to 7 replicas of each on at least as many nodes", max = super::MAX_SHARDS)]
    BadFounding,
    /// The name is taken.
    #[error("a registry with this name exists, and it is another one")]
    NameTaken,
    /// The name is not one.
    #[error("{0}")]
    BadName(String),
    /// Too many of something.
    #[error("the catalog holds as many {0} as it can")]
    Full(String),
    /// No such registry.
    #[error("no such registry")]
    UnknownRegistry,
    /// No such version.
    #[error("no such version")]
    UnknownVersion,
    /// Versions of a live registry, or entries of a bulk one.
    #[error("a registry of type {0} changes entry by entry, it has no versions")]
    LiveRegistry(RegistryKind),
    /// Another version became active since this one began.
    #[error("another version became active since this one began; load it again")]
    Superseded,
    /// A version that is not complete.
    #[error("this version is not complete, it cannot answer checks")]
    NotSealed,
    /// A version that is complete, and holds something else.
    #[error("this version is complete already")]
    IsSealed,
    /// A version from which another one is being made.
    #[error("another version is being made from this one")]
    IsParent,
    /// The registry was given up.
    #[error("this registry was retired")]
    Retired,
    /// The registry must cover numbers of a tenant.
    #[error("tenant {0} requires this registry")]
    Required(String),
    /// A live registry speaks for no area, so it cannot be required.
    #[error("registry {0} holds suppressions and covers no area, it cannot be required")]
    CoversNothing(String),
    /// Somebody else has changed it meanwhile.
    #[error("it was changed by somebody else meanwhile; read it again")]
    Edited,
    /// No such tenant.
    #[error("no such tenant")]
    UnknownTenant,
    /// The name is taken.
    #[error("a tenant with this name exists, and it is another one")]
    TenantNameTaken,
    /// A registry of another tenant.
    #[error("this registry belongs to another tenant")]
    NotTheirs,
    /// No such rule.
    #[error("no such rule")]
    UnknownRule,
    /// The id is taken.
    #[error("a rule with this id exists, and it is another one")]
    RuleIdTaken,
    /// A rule that no router would propose.
    #[error("a rule's texts are too long")]
    BadRule,
    /// Another router syncs it.
    #[error("router {0} is syncing this registry")]
    Syncing(String),
    /// The sync has ended, or was taken over.
    #[error("this sync has ended")]
    SyncEnded,
    /// A claim that no router would make.
    #[error("a claim ends after it begins")]
    BadClaim,
    /// The active version cannot be given up.
    #[error("this version answers checks, or did so a moment ago; it cannot be given up")]
    IsActive,
    /// The version was given up.
    #[error("this version was given up")]
    IsDiscarded,
    /// The shards have been placed otherwise.
    #[error("the shards are placed already")]
    AlreadyPlaced,
    /// A shard map that does not fit the founding or names unknown nodes.
    #[error("the shard map does not fit the cluster")]
    BadShardMap,
    /// No such node.
    #[error("there is no node {0}")]
    UnknownNode(NodeId),
    /// It must be drained first.
    #[error("node {0} serves; drain it first")]
    NodeServes(NodeId),
    /// It must be drained first.
    #[error("node {0} still holds replicas, or is part of a plan")]
    NodeHolds(NodeId),
    /// No node of this data folder.
    #[error("no node of the catalog has this data folder")]
    UnknownFolder,
    /// It did not ask for it, or it is not replaced any more.
    #[error("node {0} has not asked to give its data up, or another node has taken its place")]
    NoRepair(NodeId),
    /// One at a time.
    #[error("another plan is being carried out; wait for it or cancel it")]
    PlanUnderWay,
    /// A plan that cannot be carried out.
    #[error("the plan does not fit the cluster: {0}")]
    BadPlan(String),
    /// No such plan.
    #[error("no such plan")]
    UnknownPlan,
    /// Backups are restored into new clusters only.
    #[error("the cluster is not empty: {0}; a backup is restored into a newly founded cluster")]
    NotEmpty(String),
    /// Nothing else is changed meanwhile.
    #[error("the cluster is being restored from a backup; nothing else can be changed until that is finished")]
    Restoring,
    /// No restore of this backup was begun.
    #[error("no restore of this backup is under way")]
    NoRestore,
    /// A backup that no cluster made.
    #[error("the backup makes no catalog: {0}")]
    BadRestore(String),
    /// A damaged node whose replicas are needed.
    #[error("without node {0}, shard {1} has no majority of replicas without damage")]
    Needed(NodeId, ShardId),
    /// It is empty, and retired as soon as its successor holds what it held.
    #[error("node {0} was damaged and has given its data up; it comes back under another id, and this one is retired")]
    GaveUp(NodeId),
    /// Its data folder is not to come back.
    #[error(
        "node {0} was given up when its shards were recovered without it; it joins as another node, without its data"
    )]
    Gone(NodeId),
    /// A recovery that does not fit the cluster.
    #[error("this cannot be recovered: {0}")]
    BadRecovery(String),
    /// No such voter.
    #[error("there is no meta voter {0}")]
    UnknownVoter(u64),
    /// A meta voter that must not be replaced.
    #[error("meta voter {0} is not replaced: {1}")]
    VoterStays(u64, String),
    /// Not the next level, not all nodes know it, or it is held back.
    #[error(
        "the cluster's feature level stays {now}: {asked} is not the next one, or a node does not know it, or it is held back"
    )]
    LevelStays {
        /// The cluster's.
        now: u32,
        /// The one asked for.
        asked: u32,
    },
    /// A level is never taken back.
    #[error("the cluster's feature level is {0} already, and is never taken back")]
    LevelRaised(u32),
    /// It would not understand the others.
    #[error(
        "this node's release is too old here: it knows feature level {runs}, and the cluster is at level {cluster}; nothing was \
         changed, start the release that the other members run"
    )]
    OldRelease {
        /// The newest level that the node knows.
        runs: u32,
        /// The cluster's.
        cluster: u32,
    },
    /// A meta voter that cannot take part yet.
    #[error("meta voter {0} is not added: {1}")]
    VoterNotAdded(u64, String),
    /// A meta voter that the others need.
    #[error("meta voter {0} is not removed: {1}")]
    VoterNotRemoved(u64, String),
    /// It waits until all members know it.
    #[error(
        "this waits until all members of the cluster run a release that knows it: feature level {needed}, and the cluster is at {now}"
    )]
    LevelTooLow {
        /// The cluster's.
        now: u32,
        /// The one from which on it is possible.
        needed: u32,
    },
    /// No such key.
    #[error("there is no API key of this id")]
    UnknownKey,
    /// It was revoked, or its time is over.
    #[error("this API key has ended; make a new one")]
    KeyEnded,
    /// A key that no router would propose.
    #[error("the API key does not fit its digest, or the one that it replaces")]
    BadKey,
    /// There is nothing to confirm.
    #[error("this cluster was not restored from a backup")]
    NotRestored,
    /// Records have nowhere to go.
    #[error("no audit log is open: give a router `audit.place` and `audit.key_file`")]
    NoLog,
    /// A cluster has one at a time.
    #[error("another audit log is open")]
    OtherLog,
    /// A change that could not be recorded is not made.
    #[error("too many changes wait for the archive of the audit log, and nothing was changed: see `dnc audit status`")]
    ArchiveBehind,
    /// A rollout of what has none.
    #[error("litigation lists and opt-outs always stop a call")]
    AlwaysEnforced,
    /// No such webhook.
    #[error("there is no webhook of this name")]
    UnknownWebhook,
    /// Another webhook has this name.
    #[error("there is a webhook of this name already")]
    WebhookNameTaken,
    /// A tenant has its share of a limit.
    #[error("this tenant has used its share of the cluster's {0}; remove some that are no longer needed")]
    ShareUsed(String),
}

// === impl Refusal ===

impl From<BadName> for Refusal {
    fn from(why: BadName) -> Self {
        Refusal::BadName(why.to_string())
    }
}
