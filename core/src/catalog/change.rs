//! What can be proposed to the meta group, and what it answers; why it refuses is in `refusal.rs`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Clue, Duty, Founding, Move, Purpose, Refusal, RestorePart, Restored, ShardMap, Survivor};
use crate::access::{KeyId, KeyRecord};
use crate::audit::{Actor, Policy};
use crate::gate::Stage;
use crate::ids::{NodeId, RegistryId, RequestId, TenantId, VersionId};
use crate::registry::{Claim, Content, ExpiryNotice, RegistryKind, Settings, SyncRecord};
use crate::release::Release;
use crate::rule::Rule;
use crate::tenant::{SettingsPatch, Terms};
use crate::webhook::Webhook;

/// Where a node listens, each as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAddresses {
    /// For routers.
    pub service: String,
    /// For the other replicas of its shards.
    pub raft: String,
}

/// One proposal. Each is safe to repeat: the second time it changes nothing and gives the same answer, or is refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Settles what a cluster is; the first one counts.
    Found(Founding),
    /// A node joins: it gets an id, or the one that this data folder has.
    RegisterNode {
        /// Made by the node with its data folder.
        incarnation: u128,
        /// Where it listens.
        addresses: NodeAddresses,
        /// Failure zone.
        zone: String,
        /// What it runs.
        #[serde(default)]
        runs: Release,
    },
    /// Places the shards, once.
    PlaceShards(ShardMap),
    /// Says what is wanted of a node.
    SetDuty {
        /// Which.
        node: NodeId,
        /// What.
        duty: Duty,
    },
    /// Removes a node that holds nothing any more. Its id is never given again.
    RetireNode {
        /// Which.
        node: NodeId,
    },
    /// Has replicas moved. One plan at a time.
    AdoptPlan {
        /// Names it.
        id: RequestId,
        /// What for.
        purpose: Purpose,
        /// From where to where, in this order.
        moves: Vec<Move>,
    },
    /// Says that a move is done: the group's new voters are committed.
    FinishMove {
        /// Of which plan.
        plan: RequestId,
        /// Which.
        step: Move,
        /// Now, milliseconds since 1970.
        now_ms: u64,
    },
    /// Says that a move of a cancelled plan was taken back, or never begun.
    DropMove {
        /// Of which plan.
        plan: RequestId,
        /// Which.
        step: Move,
        /// Now, milliseconds since 1970.
        now_ms: u64,
    },
    /// Begins no more moves of a plan.
    CancelPlan {
        /// Which.
        id: RequestId,
    },
    /// Says that a node has found damage in its data, or has lost it: it asks to be replaced by itself under another id.
    ReportDamage {
        /// Of the damaged data folder.
        incarnation: u128,
    },
    /// Lets a damaged node give its data up: from here on nobody counts on it.
    GrantRepair {
        /// Which.
        node: NodeId,
    },
    /// Says that a node that gave its data up has come back without it.
    Succeed {
        /// Of the data folder that was given up.
        damaged: u128,
        /// Of the one in its place; it has joined.
        incarnation: u128,
    },
    /// Adds a registry.
    CreateRegistry(NewRegistry),
    /// Changes what can be changed of a registry.
    UpdateRegistry {
        /// Which.
        registry: RegistryId,
        /// The edition of the settings that these were made from.
        edition: u64,
        /// All of them.
        settings: Settings,
    },
    /// Gives a registry up. Whoever proposes it has made sure that it holds no live suppression.
    RetireRegistry {
        /// Which.
        registry: RegistryId,
    },
    /// Begins a version, made from the active one.
    BeginVersion {
        /// Of which registry.
        registry: RegistryId,
        /// Whoever loads it.
        load: u128,
        /// Now, milliseconds since 1970.
        now_ms: u64,
    },
    /// Says that a version is complete on all shards. It answers no check yet.
    SealVersion {
        /// Of which registry.
        registry: RegistryId,
        /// Which version.
        version: VersionId,
        /// What it holds.
        content: Content,
    },
    /// Makes a sealed version the one that answers checks: a new one, or one of before.
    Activate {
        /// Of which registry.
        registry: RegistryId,
        /// Which version.
        version: VersionId,
        /// The version that it replaces.
        from: Option<VersionId>,
        /// Now, milliseconds since 1970.
        now_ms: u64,
    },
    /// Has a sealed version made resident, so that it can be made active; or nothing any more.
    Summon {
        /// Of which registry.
        registry: RegistryId,
        /// Which version.
        version: Option<VersionId>,
    },
    /// Gives a version up.
    Discard {
        /// Of which registry.
        registry: RegistryId,
        /// Which version.
        version: VersionId,
    },
    /// Removes versions that were given up, once the shards have deleted their blocks.
    Forget {
        /// Of which registry.
        registry: RegistryId,
        /// The versions that were looked for.
        versions: BTreeSet<VersionId>,
        /// Those of them of which a shard still holds blocks, because a kept version needs them.
        holding: BTreeSet<VersionId>,
    },
    /// Adds a tenant.
    CreateTenant {
        /// Unique name.
        name: String,
        /// What it holds and requires.
        terms: Terms,
    },
    /// Changes what a tenant holds and requires.
    UpdateTenant {
        /// Which.
        tenant: TenantId,
        /// The edition that this was made from.
        edition: u64,
        /// What it holds and requires.
        terms: Terms,
    },
    /// Adds a rule.
    AddRule(Rule),
    /// Removes a rule.
    RemoveRule {
        /// Which.
        rule: RequestId,
    },
    /// Takes, or renews, the right to sync a registry.
    ClaimSync {
        /// Which registry.
        registry: RegistryId,
        /// Who, and until when.
        claim: Claim,
    },
    /// Records what came of a sync or a load.
    EndSync {
        /// Of which registry.
        registry: RegistryId,
        /// What came of it.
        record: SyncRecord,
        /// When the next one is due, milliseconds since 1970; none leaves it as it is.
        next_ms: Option<u64>,
    },
    /// Says when a registry is due to be synced.
    ScheduleSync {
        /// Which registry.
        registry: RegistryId,
        /// When, milliseconds since 1970.
        next_ms: u64,
    },
    /// Begins to restore a backup into a cluster in which nothing was made yet. Until it is finished nothing else is.
    BeginRestore {
        /// Names the backup.
        backup: RequestId,
    },
    /// Says what the catalog will hold; it does not count yet.
    RestorePart {
        /// Names the backup.
        backup: RequestId,
        /// A part of it.
        part: RestorePart,
    },
    /// Makes all parts count, as one. Whoever proposes it has made sure that the shards hold all that belongs to them.
    FinishRestore(Restored),
    /// Changes nothing. Its decision names the revision with everything that was decided before it.
    Read,
    /// Has shards that lost their majority for good go on from one replica each. What only the others had is lost, and they
    /// never come back.
    Recover {
        /// Names it.
        id: RequestId,
        /// Why, in words for people.
        why: String,
        /// The nodes that are gone.
        lost: BTreeSet<NodeId>,
        /// The shards, and what is left of them.
        shards: Vec<Survivor>,
        /// Now, milliseconds since 1970.
        now_ms: u64,
    },
    /// A node that has an id says where it listens now. It never makes a node.
    Announce {
        /// Which.
        node: NodeId,
        /// Of its data folder.
        incarnation: u128,
        /// Where it listens.
        addresses: NodeAddresses,
        /// Failure zone.
        zone: String,
        /// What it runs.
        #[serde(default)]
        runs: Release,
    },
    /// Raises the cluster's feature level by one. Whoever proposes it has made sure that all voters and routers know it; that the
    /// nodes do is made sure of here.
    RaiseLevel {
        /// The level from here on.
        to: u32,
    },
    /// Keeps the level from rising beyond this one; or nothing does any more.
    HoldLevel {
        /// The level at which it stays.
        at: Option<u32>,
    },
    /// Opt-outs that came after the backup which the cluster was restored from are there too.
    ConfirmRestore,
    /// Adds an API key.
    CreateKey(KeyRecord),
    /// Adds an API key in the place of another one, which ends a little later.
    RotateKey {
        /// The one that ends.
        key: KeyId,
        /// When, milliseconds since 1970.
        ends_ms: u64,
        /// The new one: for the same tenant, of the same role.
        successor: KeyRecord,
    },
    /// Ends an API key at once.
    RevokeKey {
        /// Which.
        key: KeyId,
        /// Now, milliseconds since 1970.
        now_ms: u64,
    },
    /// Another change, and who makes it. Whoever looks at what a change does looks at [`Change::bare`].
    Audited {
        /// Who.
        by: Actor,
        /// What.
        change: Box<Change>,
    },
    /// From here on checks and changes are recorded.
    OpenAudit {
        /// The public key of the log that they go to.
        key: String,
    },
    /// From here on they are not, until a log is opened again.
    CloseAudit,
    /// The records of changes up to a revision are in the archive.
    Archived {
        /// The revision.
        through: u64,
    },
    /// Changes how a tenant's records are made and kept.
    SetAuditPolicy {
        /// Which.
        tenant: TenantId,
        /// The edition that this was made from.
        edition: u64,
        /// All of it.
        policy: Policy,
    },
    /// Says how far the gate heeds a registry for a tenant.
    SetRollout {
        /// For which.
        tenant: TenantId,
        /// Which registry.
        registry: RegistryId,
        /// None enforces it.
        stage: Option<Stage>,
    },
    /// Adds a webhook, or puts its next edition in its place.
    SetWebhook {
        /// Whose.
        tenant: TenantId,
        /// Its name.
        name: String,
        /// All of it.
        webhook: Box<Webhook>,
    },
    /// Removes a webhook, if it is there.
    RemoveWebhook {
        /// Whose.
        tenant: TenantId,
        /// Its name.
        name: String,
    },
    /// Changes settings of a tenant. From feature level 5 it replaces `UpdateTenant`, `SetAuditPolicy` and `SetRollout`, which remain
    /// for older logs and for clusters that are being upgraded.
    PatchTenant(Box<SettingsPatch>),
    /// Reports the cluster's time. Needs feature level 5.
    ObserveClock {
        /// Milliseconds since 1970.
        now_ms: u64,
        /// Whether an operator confirms this time, even if it is a jump.
        confirm: bool,
    },
    /// Reports a cluster whose data belongs here. Needs feature level 5.
    AwaitRestore {
        /// Its ID.
        cluster: u128,
        /// How it was found.
        clue: Clue,
    },
    /// Gives up the data of all awaited clusters.
    StartFresh,
    /// Adds the API keys of a restored cluster, except those that exist. Needs feature level 5.
    RestoreKeys {
        /// The secrets under which they were hashed.
        hmac_keys: Vec<[u8; 32]>,
        /// The keys.
        keys: Vec<KeyRecord>,
    },
    /// Announces that a registry's list expires soon or has expired, once a day at most. Needs feature level 5.
    NoteExpiry {
        /// Which registry.
        registry: RegistryId,
        /// The notice. Its revision is set here.
        notice: ExpiryNotice,
    },
}

/// A registry to be added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewRegistry {
    /// Unique name.
    pub name: String,
    /// Whose numbers it holds.
    pub kind: RegistryKind,
    /// The tenant that it belongs to; none means that it is shared.
    pub owner: Option<TenantId>,
    /// What can be changed later.
    pub settings: Settings,
    /// Now, milliseconds since 1970.
    pub now_ms: u64,
}

// === impl Change ===

impl Change {
    /// What it does, and who makes it if it says so.
    pub fn bare(self) -> (Option<Actor>, Change) {
        match self {
            Change::Audited { by, change } => (Some(by), change.bare().1),
            change => (None, change),
        }
    }

    /// Whether it leaves a record in the audit log. Steps on the way to a change that does, and housekeeping, do not.
    pub fn is_recorded(&self) -> bool {
        !matches!(
            self,
            Change::Read
                | Change::BeginVersion { .. }
                | Change::SealVersion { .. }
                | Change::Summon { .. }
                | Change::Discard { .. }
                | Change::Forget { .. }
                | Change::ClaimSync { .. }
                | Change::ScheduleSync { .. }
                | Change::RestorePart { .. }
                | Change::NoteExpiry { .. }
                | Change::OpenAudit { .. }
                | Change::Archived { .. }
                | Change::ObserveClock { confirm: false, .. }
        )
    }
}

// === impl NewRegistry ===

impl NewRegistry {
    /// A shared registry with the usual settings.
    pub fn named(name: &str, kind: RegistryKind) -> NewRegistry {
        NewRegistry { name: name.into(), kind, owner: None, settings: Settings::default(), now_ms: 0 }
    }
}

/// What became of a proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    /// Done (or had been done before); the catalog's revision since then.
    Done {
        /// The catalog's revision.
        revision: u64,
    },
    /// A node's id.
    Node {
        /// The id.
        id: NodeId,
        /// The catalog's revision.
        revision: u64,
    },
    /// A registry's number.
    Registry {
        /// The number.
        id: RegistryId,
        /// The catalog's revision.
        revision: u64,
    },
    /// A tenant's number.
    Tenant {
        /// The number.
        id: TenantId,
        /// The catalog's revision.
        revision: u64,
    },
    /// A version to load into.
    Version {
        /// The version.
        id: VersionId,
        /// The version that it is made from.
        parent: Option<VersionId>,
        /// The catalog's revision.
        revision: u64,
    },
    /// Not done; nothing changed.
    Refused(Refusal),
}
