//! The catalog and its changes in the layout of release 0.1 (codec 3, bincode). Do not reorder or rename fields or
//! variants: they are decoded by position and converted by name. The current types in [`crate::catalog`] document them.
//!
//! Some stored names use older terms:
//!
//! - `Found`, `founding`: cluster bootstrap.
//! - `duty`: a node's mode. `Succeed`, `Succeeded`: a corrupt node rejoins under a new ID.
//! - `Summon`, `summoned`: preloading a list version into memory. `load`: an import's ID.
//! - `Forget`: removes discarded versions. `holding`: those that still have stored blocks.
//! - `holds`: a tenant's list subscriptions. `These`: an explicit selection. `reading`: list parsing options.
//! - `next`: the last allocated IDs. `since`: the revision that adopted a plan. `made_ms`: the creation time.
//! - `edition`: a resource version. `why`: a reason. `left`: remaining.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::base::ids::{NodeId, RegistryId, RequestId, ShardId, TenantId, VersionId};
use crate::codec::StoredType;
use crate::number::area::Area;

impl StoredType for crate::catalog::Catalog {
    type Codec3 = Catalog;
}

impl StoredType for crate::catalog::Change {
    type Codec3 = Change;
}

#[derive(Deserialize, Serialize)]
pub struct Catalog {
    revision: u64,
    view_revision: u64,
    founding: Option<BootstrapConfig>,
    nodes: BTreeMap<NodeId, Node>,
    shard_map: ShardMap,
    moves: RebalanceState,
    registries: BTreeMap<RegistryId, Registry>,
    tenants: BTreeMap<TenantId, Tenant>,
    rules: BTreeMap<RequestId, Rule>,
    next: LastIds,
    restoring: Option<Box<PendingRestore>>,
    restored: Option<RestoreRecord>,
    recoveries: Recoveries,
}

#[derive(Deserialize, Serialize)]
pub struct BootstrapConfig {
    cluster: u128,
    log_key: [u8; 32],
    shards: u32,
    replication: u32,
    initial_nodes: u32,
}

#[derive(Deserialize, Serialize)]
pub struct Node {
    id: NodeId,
    incarnation: u128,
    addresses: NodeAddresses,
    zone: String,
}

#[derive(Deserialize, Serialize)]
pub struct NodeAddresses {
    service: String,
    raft: String,
}

#[derive(Deserialize, Serialize)]
pub struct ShardMap {
    replicas: Vec<Vec<NodeId>>,
}

#[derive(Deserialize, Serialize)]
pub struct LastIds {
    node: NodeId,
    registry: u32,
    version: u64,
    tenant: u32,
}

#[derive(Deserialize, Serialize)]
pub struct RebalanceState {
    plan: Option<Plan>,
    past: Vec<FinishedPlan>,
    moved: BTreeSet<ShardId>,
    duties: BTreeMap<NodeId, NodeMode>,
    repairs: BTreeMap<NodeId, RepairState>,
}

#[derive(Deserialize, Serialize)]
pub struct Plan {
    id: RequestId,
    purpose: PlanInfo,
    since: u64,
    left: Vec<Move>,
    done: u32,
    dropped: u32,
    cancelled: bool,
}

#[derive(Deserialize, Serialize)]
pub struct FinishedPlan {
    id: RequestId,
    purpose: PlanInfo,
    done: u32,
    dropped: u32,
    ended_ms: u64,
}

#[derive(Deserialize, Serialize)]
pub struct Move {
    shard: ShardId,
    to: NodeId,
    from: NodeId,
}

#[derive(Deserialize, Serialize)]
pub struct PlanInfo {
    why: String,
    throttle: u64,
    made_ms: u64,
}

#[derive(Deserialize, Serialize)]
pub enum NodeMode {
    Serving,
    Draining,
    Lost,
}

#[derive(Deserialize, Serialize)]
pub enum RepairState {
    Waiting,
    Granted,
    Succeeded(NodeId),
}

#[derive(Deserialize, Serialize)]
pub struct Registry {
    id: RegistryId,
    name: String,
    kind: RegistryKind,
    owner: Option<TenantId>,
    settings: Settings,
    edition: u64,
    retired: bool,
    created_ms: u64,
    active: Option<VersionId>,
    previous: Option<VersionId>,
    summoned: Option<VersionId>,
    versions: BTreeMap<VersionId, Version>,
    sync: SyncState,
}

#[derive(Deserialize, Serialize)]
pub enum RegistryKind {
    Federal,
    State,
    Internal,
    Litigation,
    Wireless,
    Partner,
}

#[derive(Deserialize, Serialize)]
pub struct Settings {
    jurisdiction: String,
    enabled: bool,
    max_age_days: u16,
    keep_versions: u8,
    guard: Guard,
    exemption_months: RelationshipMonths,
    reading: ParseOptions,
    fetch: Option<Fetch>,
    schedule: Option<Schedule>,
    rate_limit: u16,
}

#[derive(Deserialize, Serialize)]
pub struct Guard {
    shrink_percent: Option<u32>,
    growth_percent: Option<u32>,
}

#[derive(Deserialize, Serialize)]
pub struct RelationshipMonths {
    purchase: u8,
    inquiry: u8,
}

#[derive(Deserialize, Serialize)]
pub struct ParseOptions {
    format: Option<Format>,
    mapping: String,
    csv_column: String,
    default_country: u16,
    national_digits: Option<u8>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    FtcFlat,
    Digits,
    Xml,
    Csv,
    Change,
    Mapped,
}

#[derive(Deserialize, Serialize)]
pub struct Fetch {
    url: String,
    lookup_url: String,
    key: Option<SealedKey>,
}

#[derive(Deserialize, Serialize)]
pub struct SealedKey {
    nonce: [u8; 12],
    ciphertext: Vec<u8>,
}

#[derive(Deserialize, Serialize)]
pub struct Schedule {
    cron: String,
    time_zone: String,
}

#[derive(Deserialize, Serialize)]
pub struct Version {
    id: VersionId,
    ancestry: Vec<VersionId>,
    state: VersionState,
    load: u128,
    begun_ms: u64,
    activated_ms: u64,
}

#[derive(Deserialize, Serialize)]
pub enum VersionState {
    Staging,
    Sealed(Content),
    Discarded,
}

#[derive(Deserialize, Serialize)]
pub struct Content {
    coverage: Coverage,
    numbers: u64,
    by_area: BTreeMap<Area, u64>,
    checksum: u64,
    report: LoadReport,
}

#[derive(Deserialize, Serialize)]
pub enum Coverage {
    Everywhere(Source),
    Areas(BTreeMap<Area, Source>),
}

#[derive(Deserialize, Serialize)]
pub struct Source {
    list_date: Date,
    file: String,
    sha256: [u8; 32],
    numbers: u64,
}

#[derive(Deserialize, Serialize)]
pub struct LoadReport {
    processed: u64,
    added: u64,
    dropped: u64,
    unchanged: u64,
    failed: u64,
    duration_ms: u64,
    forced: bool,
}

#[derive(Deserialize, Serialize)]
pub struct SyncState {
    claim: Option<Claim>,
    next_ms: Option<u64>,
    history: VecDeque<SyncRecord>,
}

#[derive(Deserialize, Serialize)]
pub struct Claim {
    sync: u128,
    router: String,
    since_ms: u64,
    until_ms: u64,
}

#[derive(Deserialize, Serialize)]
pub struct SyncRecord {
    sync: u128,
    trigger: Trigger,
    started_ms: u64,
    completed_ms: u64,
    outcome: SyncOutcome,
    version: Option<VersionId>,
    added: u64,
    removed: u64,
    unchanged: u64,
    message: String,
}

#[derive(Deserialize, Serialize)]
pub enum Trigger {
    Schedule,
    Request,
    Import,
}

#[derive(Deserialize, Serialize)]
pub enum SyncOutcome {
    Done,
    Skipped,
    Failed,
    Held,
}

#[derive(Deserialize, Serialize)]
pub struct Tenant {
    id: TenantId,
    name: String,
    terms: ListTerms,
    edition: u64,
}

#[derive(Deserialize, Serialize)]
pub struct ListTerms {
    holds: Subscriptions,
    requires: RequiredCoverage,
}

#[derive(Deserialize, Serialize)]
pub enum Subscriptions {
    Everything,
    These(BTreeMap<RegistryId, AreaSet>),
}

#[derive(Deserialize, Serialize)]
pub enum AreaSet {
    All,
    These(BTreeSet<Area>),
}

#[derive(Deserialize, Serialize)]
pub struct RequiredCoverage {
    federal: bool,
    registries: BTreeMap<RegistryId, AreaSet>,
}

#[derive(Deserialize, Serialize)]
pub struct Rule {
    id: RequestId,
    tenant: Option<TenantId>,
    pattern: Pattern,
    description: String,
    author: String,
    created_ms: u64,
}

#[derive(Deserialize, Serialize)]
pub enum Pattern {
    AreaCode(Area),
    Exchange(u16),
    Prefix(u32),
    Regex(String),
}

#[derive(Deserialize, Serialize)]
pub struct PendingRestore {
    backup: RequestId,
    tenants: BTreeMap<TenantId, Tenant>,
    registries: BTreeMap<RegistryId, Registry>,
    rules: BTreeMap<RequestId, Rule>,
}

#[derive(Deserialize, Serialize)]
pub enum RestorePart {
    Tenant(Tenant),
    Registry(Box<Registry>),
    Rule(Rule),
}

#[derive(Deserialize, Serialize)]
pub struct RestoreRecord {
    backup: RequestId,
    cluster: u128,
    revision: u64,
    next: LastIds,
    at_ms: u64,
}

#[derive(Deserialize, Serialize)]
pub struct Recoveries {
    past: Vec<Recovery>,
    lineages: BTreeMap<ShardId, Lineage>,
    vacant: BTreeMap<ShardId, Vec<NodeId>>,
}

#[derive(Deserialize, Serialize)]
pub struct Recovery {
    id: RequestId,
    why: String,
    at_ms: u64,
    revision: u64,
    lost: BTreeMap<NodeId, u128>,
    shards: Vec<Survivor>,
}

#[derive(Deserialize, Serialize)]
pub struct Lineage {
    generation: u64,
    survivor: NodeId,
}

#[derive(Deserialize, Serialize)]
pub struct Survivor {
    shard: ShardId,
    node: NodeId,
    last: Position,
    generation: u64,
}

#[derive(Deserialize, Serialize)]
pub struct Position {
    term: u64,
    index: u64,
}

#[derive(Deserialize, Serialize)]
pub enum Change {
    Found(BootstrapConfig),
    RegisterNode { incarnation: u128, addresses: NodeAddresses, zone: String },
    PlaceShards(ShardMap),
    SetDuty { node: NodeId, duty: NodeMode },
    RetireNode { node: NodeId },
    AdoptPlan { id: RequestId, purpose: PlanInfo, moves: Vec<Move> },
    FinishMove { plan: RequestId, step: Move, now_ms: u64 },
    DropMove { plan: RequestId, step: Move, now_ms: u64 },
    CancelPlan { id: RequestId },
    ReportDamage { incarnation: u128 },
    GrantRepair { node: NodeId },
    Succeed { damaged: u128, incarnation: u128 },
    CreateRegistry(NewRegistry),
    UpdateRegistry { registry: RegistryId, edition: u64, settings: Settings },
    RetireRegistry { registry: RegistryId },
    BeginVersion { registry: RegistryId, load: u128, now_ms: u64 },
    SealVersion { registry: RegistryId, version: VersionId, content: Content },
    Activate { registry: RegistryId, version: VersionId, from: Option<VersionId>, now_ms: u64 },
    Summon { registry: RegistryId, version: Option<VersionId> },
    Discard { registry: RegistryId, version: VersionId },
    Forget { registry: RegistryId, versions: BTreeSet<VersionId>, holding: BTreeSet<VersionId> },
    CreateTenant { name: String, terms: ListTerms },
    UpdateTenant { tenant: TenantId, edition: u64, terms: ListTerms },
    AddRule(Rule),
    RemoveRule { rule: RequestId },
    ClaimSync { registry: RegistryId, claim: Claim },
    EndSync { registry: RegistryId, record: SyncRecord, next_ms: Option<u64> },
    ScheduleSync { registry: RegistryId, next_ms: u64 },
    BeginRestore { backup: RequestId },
    RestorePart { backup: RequestId, part: RestorePart },
    FinishRestore(RestoreRecord),
    Read,
    Recover { id: RequestId, why: String, lost: BTreeSet<NodeId>, shards: Vec<Survivor>, now_ms: u64 },
    Announce { node: NodeId, incarnation: u128, addresses: NodeAddresses, zone: String },
}

#[derive(Deserialize, Serialize)]
pub struct NewRegistry {
    name: String,
    kind: RegistryKind,
    owner: Option<TenantId>,
    settings: Settings,
    now_ms: u64,
}
