//! Catalog changes that can be proposed to the meta Raft group, and their results. Rejection reasons are in
//! `rejection.rs`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{
    BootstrapConfig, CatalogRejection, Move, NodeMode, PlanInfo, PredecessorEvidence, Replacement, RestoreKind,
    RestorePart, RestoreRecord, ShardMap, Survivor,
};
use crate::base::ids::{NodeId, RegistryId, RequestId, TenantId, VersionId};
use crate::base::release::Release;
use crate::catalog::access::users::{User, UserEvent};
use crate::catalog::access::{KeyId, KeyRecord};
use crate::catalog::audit::{Actor, TenantAuditPolicy};
use crate::catalog::rollout::RolloutStage;
use crate::catalog::tenant::{ListTerms, PolicyModes, SettingsPatch};
use crate::catalog::webhook::Webhook;
use crate::policy::ImportedLaw;
use crate::registry::rule::Rule;
use crate::registry::{ContentSummary, ExpiryNotice, RegistryKind, SealedKey, Settings, SyncLease, SyncRecord};

/// A node's listen addresses, each as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAddresses {
    /// The address that routers connect to.
    pub service: String,
    /// The address for Raft traffic from other replicas.
    pub raft: String,
}

/// A proposed catalog change. Every change is safe to retry: a duplicate changes nothing, and either returns the same
/// result or is rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "changes are rare, and are not kept in bulk")]
pub enum Change {
    /// Bootstraps the cluster. Only the first bootstrap takes effect.
    #[serde(rename = "Found")]
    Bootstrap(BootstrapConfig),
    /// Registers a node. Returns a new ID, or the existing ID of its data directory.
    RegisterNode {
        /// The random ID that the node generated for its data directory.
        incarnation: u128,
        /// The node's listen addresses.
        addresses: NodeAddresses,
        /// Failure zone.
        zone: String,
        /// The software release that the node runs.
        #[serde(default)]
        #[serde(rename = "runs")]
        release: Release,
    },
    /// Sets the initial assignment of shards to nodes. Allowed only once.
    PlaceShards(ShardMap),
    /// Marks a node as serving, draining or lost.
    #[serde(rename = "SetDuty")]
    SetNodeMode {
        node: NodeId,
        #[serde(rename = "duty")]
        mode: NodeMode,
    },
    /// Removes a node that has no replicas. Its ID is never reused.
    RetireNode {
        node: NodeId,
    },
    /// Starts a rebalancing plan. Only one plan can run at a time.
    AdoptPlan {
        /// The plan's ID, which also detects retries.
        id: RequestId,
        /// The plan's reason, bandwidth limit and creation time.
        #[serde(rename = "purpose")]
        info: PlanInfo,
        /// The replica moves, in execution order.
        moves: Vec<Move>,
    },
    /// Records that a move has finished: the shard's new Raft membership is committed.
    FinishMove {
        /// The plan that contains the move.
        plan: RequestId,
        /// The finished move.
        step: Move,
        /// The proposer's time, in Unix milliseconds.
        now_ms: u64,
    },
    /// Records that a move of a canceled plan was rolled back or never started.
    DropMove {
        /// The plan that contains the move.
        plan: RequestId,
        /// The dropped move.
        step: Move,
        /// The proposer's time, in Unix milliseconds.
        now_ms: u64,
    },
    /// Stops a plan from starting further moves.
    CancelPlan {
        id: RequestId,
    },
    /// Reports that a node's data is corrupt or lost. The node requests to rejoin under a new ID.
    #[serde(rename = "ReportDamage")]
    ReportCorruption {
        /// The ID of the corrupt data directory.
        incarnation: u128,
    },
    /// Permits a corrupt node to discard its data. The cluster no longer relies on that node.
    GrantRepair {
        /// The corrupt node.
        node: NodeId,
    },
    /// Records that a node has discarded its corrupt data and rejoined as a new node.
    #[serde(rename = "Succeed")]
    RecordNodeRepair {
        /// The ID of the discarded data directory.
        #[serde(rename = "damaged")]
        old_incarnation: u128,
        /// The ID of the new data directory, whose node must already be registered.
        incarnation: u128,
    },
    CreateRegistry(NewRegistry),
    /// Replaces a registry's settings.
    UpdateRegistry {
        registry: RegistryId,
        /// The resource version that the update is based on, to detect lost updates.
        edition: u64,
        /// The complete new settings.
        settings: Settings,
    },
    /// Retires a registry. The proposer must have verified that it has no active opt-outs.
    RetireRegistry {
        registry: RegistryId,
    },
    /// Starts a new list version, with the active version as its parent.
    BeginVersion {
        registry: RegistryId,
        /// Identifies the import, so that a retry gets the same version.
        #[serde(rename = "load")]
        import_id: u128,
        /// The proposer's time, in Unix milliseconds.
        now_ms: u64,
    },
    /// Records that a version is complete on all shards. Checks do not use it yet.
    SealVersion {
        registry: RegistryId,
        version: VersionId,
        /// The version's coverage, counts and checksum.
        content: ContentSummary,
    },
    /// Makes checks use a sealed version: a new one, or an earlier one for a rollback.
    Activate {
        registry: RegistryId,
        version: VersionId,
        /// The version expected to be active now (compare-and-set).
        from: Option<VersionId>,
        /// The proposer's time, in Unix milliseconds.
        now_ms: u64,
    },
    /// Makes nodes load a sealed version into memory, so that it can be activated.
    #[serde(rename = "Summon")]
    Preload {
        registry: RegistryId,
        /// The version to load, or `None` to cancel the request.
        version: Option<VersionId>,
    },
    /// Marks a version for deletion.
    Discard {
        registry: RegistryId,
        version: VersionId,
    },
    /// Removes discarded versions from the catalog, after the shards have pruned their blocks.
    #[serde(rename = "Forget")]
    RemoveDiscarded {
        registry: RegistryId,
        /// The versions that the prune looked for.
        versions: BTreeSet<VersionId>,
        /// The subset of `versions` with blocks that a shard still stores, because a retained version needs them.
        #[serde(rename = "holding")]
        still_stored: BTreeSet<VersionId>,
    },
    CreateTenant {
        /// Unique name.
        name: String,
        /// The tenant's list subscriptions and required coverage.
        terms: ListTerms,
    },
    /// Changes a tenant's list subscriptions and required coverage.
    UpdateTenant {
        tenant: TenantId,
        /// The resource version that the update is based on, to detect lost updates.
        edition: u64,
        /// The new subscriptions and required coverage.
        terms: ListTerms,
    },
    AddRule(Rule),
    RemoveRule {
        rule: RequestId,
    },
    /// Acquires or renews the exclusive right to sync a registry.
    #[serde(rename = "ClaimSync")]
    LeaseSync {
        registry: RegistryId,
        /// The router and the lease's expiration time.
        #[serde(rename = "claim")]
        lease: SyncLease,
    },
    /// Records the outcome of a sync or an import.
    EndSync {
        registry: RegistryId,
        /// The outcome.
        record: SyncRecord,
        /// The time of the next sync, in Unix milliseconds. `None` leaves it unchanged.
        next_ms: Option<u64>,
    },
    /// Schedules a registry's next sync.
    ScheduleSync {
        registry: RegistryId,
        /// The time of the sync, in Unix milliseconds.
        next_ms: u64,
    },
    /// Starts restoring a backup into an empty cluster. Nothing else can be created until the restore finishes.
    BeginRestore {
        backup: RequestId,
    },
    /// Stages part of the backup's catalog. It has no effect until `FinishRestore`.
    RestorePart {
        backup: RequestId,
        /// One tenant, registry or rule.
        part: RestorePart,
    },
    /// Activates all staged parts atomically. The proposer must have verified that the shards have all of the backup's
    /// data.
    FinishRestore(RestoreRecord),
    /// A no-op whose result is a revision that includes every change committed before it.
    Read,
    /// Restarts shards that permanently lost their quorum, each from one replica. Writes that only the other replicas
    /// had are lost, and those replicas can never rejoin.
    Recover {
        /// The recovery's ID, which also detects retries.
        id: RequestId,
        /// A human-readable explanation.
        #[serde(rename = "why")]
        reason: String,
        /// The permanently lost nodes.
        lost: BTreeSet<NodeId>,
        /// The shards to recover, each with its surviving replica.
        shards: Vec<Survivor>,
        /// The proposer's time, in Unix milliseconds.
        now_ms: u64,
    },
    /// Updates the addresses, zone and release of a registered node. Never creates a node.
    Announce {
        node: NodeId,
        /// The ID of the node's data directory.
        incarnation: u128,
        /// The node's listen addresses.
        addresses: NodeAddresses,
        /// Failure zone.
        zone: String,
        /// The software release that the node runs.
        #[serde(default)]
        #[serde(rename = "runs")]
        release: Release,
    },
    /// Raises the cluster's feature level by 1. The proposer must have verified that all meta voters and routers
    /// support it. The catalog verifies the nodes.
    RaiseLevel {
        to: u32,
    },
    /// Sets or removes a cap on the feature level.
    HoldLevel {
        /// The highest level allowed, or `None` to remove the cap.
        #[serde(rename = "at")]
        cap: Option<u32>,
    },
    /// Confirms that a restored cluster also has the opt-outs received after its backup.
    ConfirmRestore,
    /// Adds an API key.
    CreateKey(KeyRecord),
    /// Adds a replacement for an API key, and makes the old key expire after an overlap.
    RotateKey {
        /// The old key.
        key: KeyId,
        /// The old key's expiration time, in Unix milliseconds.
        #[serde(rename = "ends_ms")]
        expires_ms: u64,
        /// The new key. It must have the same tenant and role.
        successor: KeyRecord,
    },
    /// Revokes an API key immediately.
    RevokeKey {
        key: KeyId,
        /// The proposer's time, in Unix milliseconds.
        now_ms: u64,
    },
    /// Wraps a change with its author. Unwrap it with [`Change::into_parts`] before matching on a change.
    Audited {
        /// Who made the change, for the audit log.
        #[serde(rename = "by")]
        actor: Actor,
        change: Box<Change>,
    },
    /// Starts recording checks and changes in an audit log.
    OpenAudit {
        /// The log's public key.
        key: String,
    },
    /// Stops recording until an audit log is opened again.
    CloseAudit,
    /// Removes queued audit records that have been archived.
    #[serde(rename = "Archived")]
    TrimArchived {
        /// The last archived catalog revision.
        through: u64,
    },
    /// Changes a tenant's audit recording and retention settings.
    SetAuditPolicy {
        tenant: TenantId,
        /// The resource version that the update is based on, to detect lost updates.
        edition: u64,
        /// The complete new policy.
        policy: TenantAuditPolicy,
    },
    /// Sets the percentage of numbers for which the gate (the allow/deny endpoint) enforces a registry for a tenant.
    SetRollout {
        tenant: TenantId,
        /// The registry being rolled out.
        registry: RegistryId,
        /// The new stage. `None` ends the rollout and fully enforces the registry.
        stage: Option<RolloutStage>,
    },
    /// Adds a webhook, or replaces it with its next resource version.
    SetWebhook {
        /// The webhook's owner.
        tenant: TenantId,
        name: String,
        /// The complete configuration.
        webhook: Box<Webhook>,
    },
    /// Removes a webhook, if it exists.
    RemoveWebhook {
        /// The webhook's owner.
        tenant: TenantId,
        name: String,
    },
    /// Changes settings of a tenant. From feature level 5 it replaces `UpdateTenant`, `SetAuditPolicy` and
    /// `SetRollout`, which remain for older logs and for clusters that are being upgraded.
    PatchTenant(Box<SettingsPatch>),
    /// Reports the cluster's time. Needs feature level 5.
    ObserveClock {
        /// The reported time, in Unix milliseconds.
        now_ms: u64,
        /// Whether an operator confirms this time, even if the clock appears to have jumped ahead.
        confirm: bool,
    },
    /// Reports a predecessor cluster whose data should be restored here. Needs feature level 5.
    AwaitRestore {
        /// The predecessor's cluster ID.
        cluster: u128,
        /// How the router detected the predecessor.
        clue: PredecessorEvidence,
    },
    /// Stops waiting for a restore, abandoning the data of all predecessor clusters.
    StartFresh,
    /// Adds the API keys of a restored cluster, except those that exist. Needs feature level 5.
    RestoreKeys {
        /// The HMAC keys that the API keys were hashed with, newest first.
        hmac_keys: Vec<[u8; 32]>,
        /// The API key records from the backup.
        keys: Vec<KeyRecord>,
    },
    /// Announces that a registry's list expires soon or has expired, once a day at most. Needs feature level 5.
    #[serde(rename = "NoteExpiry")]
    RecordExpiryNotice {
        registry: RegistryId,
        /// The notice. Its revision is filled in when the change is applied.
        notice: ExpiryNotice,
    },
    /// Records whether this cluster replaces `cluster` or is a copy of it. This variant and those below need feature
    /// level 6.
    SetRestoreKind {
        cluster: u128,
        kind: RestoreKind,
    },
    /// Records how much of the predecessors' change logs a restore has applied.
    ExtendRestore {
        /// The new start of the window of missing changes, in Unix milliseconds. `None` leaves it unchanged.
        complete_through_ms: Option<u64>,
        /// The number of changes of each cluster. No recorded number is lowered.
        merged_changes: BTreeMap<u128, u64>,
    },
    /// Starts a list version without a parent, to replace an active one that a recovered shard lacks.
    BeginRootVersion {
        registry: RegistryId,
        /// Identifies the import, so that a retry gets the same version.
        import_id: u128,
        /// The proposer's time, in Unix milliseconds.
        now_ms: u64,
    },
    /// Lets the routers continue the audit archive of the cluster that this one replaces.
    TakeOver,
    /// Reports that the audit archive belongs to `owner`. Shards then queue audit records until a log is opened.
    AwaitArchive {
        owner: u128,
    },
    /// Records a mark by which `cluster` claims to have replaced this one.
    SetSuccessor {
        cluster: u128,
        replacement: Replacement,
    },
    /// Saves a file layout, which is JSON, or deletes it.
    SetLayout {
        tenant: TenantId,
        name: String,
        layout: Option<String>,
    },
    /// Records the name of the backup key that the operator has saved; empty if backups are not encrypted.
    SetBackupKey {
        key: String,
    },
    /// Records that the change log was replayed on the recovered shards.
    RecordReplay {
        /// The latest recovery when the replay started.
        recovery: RequestId,
        /// Changes after this time, in Unix milliseconds, may still be missing.
        complete_through_ms: u64,
    },
    /// Confirms that the recovered shards have all opt-outs again, up to and including the given recovery.
    ConfirmRecovery {
        recovery: RequestId,
    },
    /// Stores the next version of a user.
    PutUser {
        user: Box<User>,
        event: UserEvent,
    },
    SetAlerts {
        settings: SealedKey,
    },
    /// Takes back the confirmation of a restore, because a predecessor has changes that are missing here.
    ReopenRestore,
    /// Activates a law table. This variant and those below need feature level 7.
    SetLaw {
        /// The edition of the cluster's tables that the change is based on.
        edition: u64,
        /// `None` is the built-in table.
        table: Option<ImportedLaw>,
        /// Whether it takes back the latest import, which replaced `table`.
        is_undo: bool,
    },
    /// Reports that a second source agrees with the cluster's time after a jump. Nothing expires because of it.
    AttestClock {
        /// In Unix milliseconds.
        now_ms: u64,
        /// For the audit log.
        source: String,
    },
    /// Like `CreateTenant`. An existing tenant keeps its modes.
    CreateTenantWithModes {
        name: String,
        terms: ListTerms,
        modes: PolicyModes,
    },
    /// Suspends a tenant other than the default one, revokes its keys, and deletes its users and webhooks.
    CloseTenant {
        tenant: TenantId,
        /// The proposer's time, in Unix milliseconds.
        now_ms: u64,
    },
    /// Deletes a user, unless the name now belongs to another tenant.
    DeleteUser {
        name: String,
        tenant: Option<TenantId>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewRegistry {
    /// Unique name.
    pub name: String,
    /// The type of list, such as federal, state or internal.
    pub kind: RegistryKind,
    /// The owning tenant, or `None` for a shared registry.
    pub owner: Option<TenantId>,
    /// The initial settings, which can be changed later.
    pub settings: Settings,
    /// The creation time, in Unix milliseconds.
    pub now_ms: u64,
}

// === impl Change ===

impl Change {
    /// Removes any `Audited` wrapper, returning the author (if any) and the inner change.
    pub fn into_parts(self) -> (Option<Actor>, Change) {
        match self {
            Change::Audited { actor, change } => (Some(actor), change.into_parts().1),
            change => (None, change),
        }
    }

    /// Whether the change is recorded in the audit log. Intermediate steps and housekeeping are not.
    pub fn is_audited(&self) -> bool {
        !matches!(
            self,
            Change::Read
                | Change::BeginVersion { .. }
                | Change::BeginRootVersion { .. }
                | Change::SealVersion { .. }
                | Change::Preload { .. }
                | Change::Discard { .. }
                | Change::RemoveDiscarded { .. }
                | Change::PutUser { event: UserEvent::SessionExtended, .. }
                | Change::LeaseSync { .. }
                | Change::ScheduleSync { .. }
                | Change::RestorePart { .. }
                | Change::RecordExpiryNotice { .. }
                | Change::OpenAudit { .. }
                | Change::AwaitArchive { .. }
                | Change::TrimArchived { .. }
                | Change::ObserveClock { confirm: false, .. }
        )
    }
}

// === impl NewRegistry ===

impl NewRegistry {
    /// A shared registry with default settings.
    pub fn named(name: &str, kind: RegistryKind) -> NewRegistry {
        NewRegistry { name: name.into(), kind, owner: None, settings: Settings::default(), now_ms: 0 }
    }
}

/// The result of applying a [`Change`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    /// The change was applied, now or by an earlier attempt.
    Done {
        /// A catalog revision that includes the change.
        revision: u64,
    },
    /// The change was applied to this node.
    Node {
        id: NodeId,
        /// A catalog revision that includes the change.
        revision: u64,
    },
    /// The registry was created.
    Registry {
        id: RegistryId,
        /// A catalog revision that includes the change.
        revision: u64,
    },
    /// The tenant was created.
    Tenant {
        id: TenantId,
        /// A catalog revision that includes the change.
        revision: u64,
    },
    /// A version was started and can receive data.
    Version {
        id: VersionId,
        /// The version that the new one is based on.
        parent: Option<VersionId>,
        /// A catalog revision that includes the change.
        revision: u64,
    },
    /// The change was rejected, and the catalog is unchanged.
    #[serde(rename = "Refused")]
    Rejected(CatalogRejection),
}
