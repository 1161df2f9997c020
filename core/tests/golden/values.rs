//! Golden test values for each type and variant that the catalog stores, with their fields populated. The values are
//! arbitrary, but they and the order of the changes must match the golden files.
//!
//! A tenant's *terms* are its list subscriptions and coverage requirements.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dnc_core::base::ids::{Position, RegistryId, RequestId, ShardId, TenantId, VersionId};
use dnc_core::base::release::Release;
use dnc_core::base::shared_map::SharedMap;
use dnc_core::catalog::access::{KeyId, KeyRecord, Keys, Role};
use dnc_core::catalog::audit::{Actor, AuditState, OpenLog, RecordingMode, TenantAuditPolicy, UnarchivedChange};
use dnc_core::catalog::tenant::{ListTerms, RequiredCoverage, Subscriptions, Tenant};
use dnc_core::catalog::webhook::{Direction, EventFilter, Inbound, Outbound, Provider, Webhook};
use dnc_core::catalog::{
    BootstrapConfig, Catalog, Change, FinishedPlan, LastIds, Lineage, Move, NewRegistry, Node, NodeAddresses, NodeMode,
    PendingRestore, Plan, PlanInfo, RebalanceState, Recoveries, Recovery, RepairState, RestorePart, RestoreRecord,
    ShardMap, Survivor,
};
use dnc_core::number::PhoneNumber;
use dnc_core::number::area::{Area, AreaSet};
use dnc_core::policy::RelationshipMonths;
use dnc_core::registry::Format;
use dnc_core::registry::rule::{Pattern, Rule};
use dnc_core::registry::{
    ChangeLimits, ContentSummary, Coverage, CoverageUnion, FetchSettings, ImportReport, ParseSettings, Registry,
    RegistryKind, Schedule, SealedKey, Settings, SourceFile, SyncLease, SyncOutcome, SyncRecord, SyncState,
    SyncTrigger, Version, VersionState, Waiver,
};
use dnc_core::shard::feed::{FeedEntry, FeedItem, OptOutChange, OptOutState, Violation};
use jiff::civil::date;

pub const REGISTRY: RegistryId = RegistryId(7);
pub const TENANT: TenantId = TenantId(3);

fn area(text: &str) -> Area {
    text.parse().expect("valid area code")
}

pub fn number() -> PhoneNumber {
    PhoneNumber::from_u64(12_015_550_100).expect("valid phone number")
}

fn addresses() -> NodeAddresses {
    NodeAddresses { service: "a:7520".into(), raft: "a:7521".into() }
}

fn bootstrap_config() -> BootstrapConfig {
    BootstrapConfig { cluster: u128::MAX - 1, log_key: [200; 32], shards: 2, replication: 3, initial_nodes: 3 }
}

fn plan_info() -> PlanInfo {
    PlanInfo { reason: "drain node 3".into(), throttle: 20_000_000, created_ms: 1_800_000_000_000 }
}

fn replica_move() -> Move {
    Move { shard: ShardId(1), to: 4, from: 3 }
}

fn shard_map() -> ShardMap {
    ShardMap { replicas: vec![vec![1, 2, 3], vec![2, 3, 300]] }
}

fn survivor() -> Survivor {
    Survivor { shard: ShardId(1), node: 2, last: Position { term: 5, index: 70_000 }, generation: 1 }
}

fn settings() -> Settings {
    Settings {
        jurisdiction: "US-TX".into(),
        subscription: Default::default(),
        enabled: true,
        max_age_days: 31,
        grace_days: 0,
        keep_versions: 3,
        guard: ChangeLimits { shrink_percent: Some(10), growth_percent: None },
        exemption_months: RelationshipMonths { purchase: 12, inquiry: 3 },
        reading: ParseSettings {
            format: Some(Format::FtcFlat),
            mapping: "{}".into(),
            csv_column: "phone".into(),
            default_country: 1,
            national_digits: Some(10),
            names: None,
            covers: None,
        },
        fetch: Some(FetchSettings {
            url: "s3://lists/tx".into(),
            lookup_url: "https://lists.example/{number}".into(),
            key: Some(SealedKey { nonce: [9; 12], ciphertext: vec![1, 2, 255] }),
        }),
        schedule: Some(Schedule { cron: "0 3 * * 1".into(), time_zone: "America/Chicago".into() }),
        rate_limit: 10,
        sync_adds: false,
        waivers: Vec::new(),
    }
}

fn source() -> SourceFile {
    SourceFile {
        list_date: date(2026, 11, 9),
        file: "201.txt".into(),
        sha256: [255; 32],
        numbers: 5,
        last_change: None,
    }
}

fn content(coverage: Coverage) -> ContentSummary {
    let report = ImportReport {
        processed: 9,
        added: 5,
        dropped: 1,
        unchanged: 2,
        failed: 1,
        duration_ms: 70_000,
        forced: true,
        failures: None,
    };
    ContentSummary {
        coverage,
        numbers: 5,
        by_area: BTreeMap::from([(area("201"), 5)]),
        checksum: u64::MAX,
        additions: Default::default(),
        unconfirmed: BTreeSet::new(),
        report,
    }
}

fn lease() -> SyncLease {
    SyncLease { sync: 1 << 100, router: "r:7480".into(), started_ms: 1, expires_ms: 5 }
}

fn sync_record() -> SyncRecord {
    SyncRecord {
        sync: u128::MAX,
        trigger: SyncTrigger::Schedule,
        started_ms: 1,
        completed_ms: 2,
        outcome: SyncOutcome::Held,
        version: Some(VersionId(9)),
        added: 5,
        removed: 4,
        unchanged: 3,
        message: "grew too much".into(),
    }
}

fn registry() -> Registry {
    let version = |id, state| Version {
        id: VersionId(id),
        ancestry: vec![VersionId(8)],
        state,
        import_id: u128::MAX,
        started_ms: 5,
        activated_ms: 6,
    };
    let everywhere = content(Coverage::Everywhere(source()));
    let areas = content(Coverage::Areas(BTreeMap::from([(area("201"), source()), (area("+65"), source())])));
    let versions = [
        version(8, VersionState::Discarded),
        version(9, VersionState::Sealed(everywhere)),
        version(10, VersionState::Sealed(areas)),
        version(11, VersionState::Staging),
    ];
    Registry {
        id: REGISTRY,
        name: "tx".into(),
        kind: RegistryKind::State,
        owner: Some(TENANT),
        settings: settings(),
        edition: 2,
        retired: false,
        created_ms: 4,
        active: Some(VersionId(9)),
        previous: Some(VersionId(8)),
        preloading: Some(VersionId(10)),
        versions: versions.into_iter().map(|version| (version.id, version)).collect(),
        sync: SyncState {
            lease: Some(lease()),
            next_ms: Some(9),
            history: [sync_record()].into(),
            revisions: [].into(),
            expiry: None,
        },
        discarded_coverage: CoverageUnion::default(),
    }
}

fn terms() -> ListTerms {
    let areas_by_registry =
        BTreeMap::from([(REGISTRY, AreaSet::Only(BTreeSet::from([area("201")]))), (RegistryId(8), AreaSet::All)]);
    ListTerms {
        subscriptions: Subscriptions::Only(areas_by_registry.clone()),
        requires: RequiredCoverage { federal: true, registries: areas_by_registry },
    }
}

pub fn tenant() -> Tenant {
    Tenant { edition: 4, ..Tenant::new(TENANT, "acme", terms()) }
}

fn rule(id: u128, pattern: Pattern) -> Rule {
    Rule {
        id: RequestId(id),
        tenant: (id > 1).then_some(TENANT),
        pattern,
        description: "a hospital".into(),
        author: "me".into(),
        created_ms: 3,
    }
}

fn rules() -> SharedMap<RequestId, Arc<Rule>> {
    let patterns = [
        Pattern::AreaCode(area("907")),
        Pattern::Exchange(555),
        Pattern::Prefix(201_555),
        Pattern::Regex("^\\+1201".into()),
    ];
    (1..).zip(patterns).map(|(id, pattern)| (RequestId(id), Arc::new(rule(id, pattern)))).collect()
}

fn last_ids() -> LastIds {
    LastIds { node: 300, registry: 8, version: 11, tenant: 3 }
}

fn restore_record() -> RestoreRecord {
    RestoreRecord {
        backup: RequestId(6),
        cluster: 7,
        revision: 8,
        last_ids: last_ids(),
        at_ms: 9,
        unconfirmed: false,
        details: None,
    }
}

pub fn catalog() -> Catalog {
    let node =
        Node { id: 300, incarnation: u128::MAX, addresses: addresses(), zone: "b".into(), release: Release::default() };
    let plan = Plan {
        id: RequestId(5),
        info: plan_info(),
        adopted_revision: 40,
        remaining: vec![replica_move()],
        done: 1,
        dropped: 2,
        cancelled: true,
    };
    let finished_plan = FinishedPlan { id: RequestId(4), info: plan_info(), done: 3, dropped: 0, ended_ms: 8 };
    let rebalance = RebalanceState {
        plan: Some(plan),
        finished_plans: vec![finished_plan],
        moved: BTreeSet::from([ShardId(1)]),
        node_modes: BTreeMap::from([(1, NodeMode::Serving), (2, NodeMode::Draining), (3, NodeMode::Lost)]),
        repairs: BTreeMap::from([
            (1, RepairState::Waiting),
            (2, RepairState::Granted),
            (3, RepairState::ReplacedBy(300)),
        ]),
    };
    let recovery = Recovery {
        id: RequestId(2),
        reason: "two disks".into(),
        at_ms: 3,
        revision: 30,
        lost: BTreeMap::from([(9, u128::MAX)]),
        shards: vec![survivor()],
    };
    Catalog {
        revision: 41,
        view_revision: 39,
        bootstrap: Some(bootstrap_config()),
        nodes: BTreeMap::from([(300, node)]),
        shard_map: shard_map(),
        rebalance,
        registries: BTreeMap::from([(REGISTRY, registry())]),
        tenants: [tenant()].into_iter().collect(),
        rules: rules(),
        last_ids: last_ids(),
        restoring: Some(Box::new(PendingRestore {
            backup: RequestId(6),
            tenants: [tenant()].into_iter().collect(),
            registries: BTreeMap::from([(REGISTRY, registry())]),
            rules: rules(),
        })),
        restored: Some(restore_record()),
        recoveries: Recoveries {
            past: vec![recovery],
            lineages: BTreeMap::from([(ShardId(1), Lineage { generation: 1, survivor: 2 })]),
            vacant: BTreeMap::from([(ShardId(1), vec![9])]),
            unconfirmed: None,
        },
        ..Catalog::default()
    }
}

/// Extends [`catalog_2`] with the fields added at feature level 4.
pub fn catalog_4() -> Catalog {
    let unarchived =
        UnarchivedChange { revision: 41, actor: Some(actor()), tenant: Some(TENANT), change: Change::ConfirmRestore };
    let audit = AuditState {
        log: Some(OpenLog { key: "log+1+k".into(), opened_revision: 40 }),
        unarchived: [(41, Arc::new(unarchived))].into_iter().collect(),
        awaited_archive: None,
    };
    let rollout = "shadow".parse().into_iter().map(|stage| (RegistryId(1), stage)).collect();
    let tenant =
        Tenant { audit: audit_policy(), rollout, webhooks: [("crm".into(), *webhook(true))].into(), ..tenant() };
    let mut catalog = Catalog { level: 4, audit, tenants: [tenant].into_iter().collect(), ..catalog_2() };
    catalog.registries.values_mut().for_each(|registry| registry.sync.revisions.push_back(39));
    catalog
}

fn webhook(is_outbound: bool) -> Box<Webhook> {
    let secret = SealedKey { nonce: [3; 12], ciphertext: vec![4, 5] };
    let [event_types, phone_patterns, providers, severities] = ["t", "p", "r", "s"].map(|value| vec![value.into()]);
    let direction = match is_outbound {
        true => Direction::Outbound(Outbound {
            options: Default::default(),
            url: "https://crm.example/".into(),
            filter: EventFilter { event_types, phone_patterns, providers, severities },
            start_cursor: "AQ".into(),
            previous_secret: Some((secret.clone(), 7)),
            paused: Some("gone".into()),
        }),
        false => Direction::Inbound(Inbound {
            options: Default::default(),
            provider: Provider::Twilio,
            url: "https://dnc.example/".into(),
            scope: "tenant".into(),
        }),
    };
    Box::new(Webhook { id: RequestId(6), edition: 2, secret, direction })
}

pub fn feed_entry(number: PhoneNumber) -> FeedEntry {
    let (id, tenant) = (RequestId(8), TENANT);
    let change = OptOutChange {
        others_remain: None,
        tenant,
        registry: RegistryId(2),
        scope: dnc_core::optouts::suppression::Scope::Tenant,
        origin: dnc_core::optouts::suppression::Origin::Consumer,
        expires_ms: Some(9),
        state: OptOutState::Expired,
    };
    let (verdict, reasons, registries, call_id) =
        ("LISTED".into(), vec!["r".into()], vec!["federal".into()], "c".into());
    let violation = Violation { id, tenant, number, at_ms: 4, stopped: true, verdict, reasons, registries, call_id };
    FeedEntry {
        at_ms: 5,
        items: vec![
            FeedItem::OptOuts(change, vec![(number, id)]),
            FeedItem::Violation(violation),
            FeedItem::Dropped(tenant, 3),
        ],
    }
}

pub fn grouped_violations() -> FeedItem {
    let FeedItem::Violation(first) = feed_entry(number()).items.remove(1) else { panic!("not a violation") };
    FeedItem::Violations(first, vec![(RequestId(9), number(), 6, "d".into())])
}

pub fn actor() -> Actor {
    Actor { key: "ops 9".into(), router: "r:7400".into(), at_ms: 5, client: None }
}

fn audit_policy() -> TenantAuditPolicy {
    TenantAuditPolicy {
        recording: RecordingMode::Strict,
        keep_checks: 1,
        keep_changes: 2,
        keep_calls: 3,
        hold: Some("a lawsuit".into()),
    }
}

/// Extends [`catalog_1`] with the fields added at feature level 2.
pub fn catalog_2() -> Catalog {
    let keys = Keys { revision: 40, all: [(KeyId(9), Arc::new(key()))].into_iter().collect(), ..Keys::default() };
    Catalog { level: 2, keys, ..catalog_1() }
}

fn key() -> KeyRecord {
    KeyRecord {
        id: KeyId(9),
        name: "dialer".into(),
        tenant: Some(TENANT),
        role: Role::Telephony,
        digest: [200; 32],
        created_ms: 5,
        expires_ms: Some(6),
        revoked_ms: Some(7),
        numbers_per_s: Some(500),
        created_by: String::new(),
    }
}

/// Extends [`catalog`] with the fields added at feature level 1.
pub fn catalog_1() -> Catalog {
    let mut catalog = Catalog { level: 1, level_cap: Some(2), ..catalog() };
    catalog.nodes.values_mut().for_each(|node| node.release = release());
    for registry in catalog.registries.values_mut() {
        registry.discarded_coverage = CoverageUnion { everywhere: true, areas: BTreeSet::from([area("202")]) };
        let waiver =
            |areas| Waiver { areas, except: BTreeSet::from([area("201")]), justification: "no calls there".into() };
        registry.settings.waivers = vec![waiver(AreaSet::All), waiver(AreaSet::Only(BTreeSet::from([area("+44")])))];
    }
    catalog
}

fn release() -> Release {
    Release { version: "0.2.0".into(), level: 1 }
}

pub fn changes() -> Vec<Change> {
    let (registry, version, now_ms) = (REGISTRY, VersionId(9), 5);
    let zone = || String::from("b");
    vec![
        Change::Bootstrap(bootstrap_config()),
        Change::RegisterNode {
            incarnation: 1 << 90,
            addresses: addresses(),
            zone: zone(),
            release: Default::default(),
        },
        Change::PlaceShards(shard_map()),
        Change::SetNodeMode { node: 3, mode: NodeMode::Draining },
        Change::RetireNode { node: 3 },
        Change::AdoptPlan { id: RequestId(5), info: plan_info(), moves: vec![replica_move()] },
        Change::FinishMove { plan: RequestId(5), step: replica_move(), now_ms },
        Change::DropMove { plan: RequestId(5), step: replica_move(), now_ms },
        Change::CancelPlan { id: RequestId(5) },
        Change::ReportCorruption { incarnation: 7 },
        Change::GrantRepair { node: 3 },
        Change::RecordNodeRepair { old_incarnation: 7, incarnation: 8 },
        Change::CreateRegistry(NewRegistry {
            name: "tx".into(),
            kind: RegistryKind::State,
            owner: None,
            settings: settings(),
            now_ms,
        }),
        Change::UpdateRegistry { registry, edition: 2, settings: settings() },
        Change::RetireRegistry { registry },
        Change::BeginVersion { registry, import_id: 1 << 70, now_ms },
        Change::SealVersion { registry, version, content: content(Coverage::Everywhere(source())) },
        Change::Activate { registry, version, from: Some(VersionId(8)), now_ms },
        Change::Preload { registry, version: None },
        Change::Discard { registry, version },
        Change::RemoveDiscarded {
            registry,
            versions: BTreeSet::from([version]),
            still_stored: BTreeSet::from([VersionId(8)]),
        },
        Change::CreateTenant { name: "acme".into(), terms: ListTerms::everything() },
        Change::UpdateTenant { tenant: TENANT, edition: 4, terms: terms() },
        Change::AddRule(rule(9, Pattern::Prefix(201_555))),
        Change::RemoveRule { rule: RequestId(9) },
        Change::LeaseSync { registry, lease: lease() },
        Change::EndSync { registry, record: sync_record(), next_ms: Some(9) },
        Change::ScheduleSync { registry, next_ms: 9 },
        Change::BeginRestore { backup: RequestId(6) },
        Change::RestorePart { backup: RequestId(6), part: RestorePart::Tenant(tenant()) },
        Change::RestorePart { backup: RequestId(6), part: RestorePart::Registry(Box::new(self::registry())) },
        Change::RestorePart { backup: RequestId(6), part: RestorePart::Rule(rule(9, Pattern::Exchange(555))) },
        Change::FinishRestore(restore_record()),
        Change::Read,
        Change::Recover {
            id: RequestId(2),
            reason: "two disks".into(),
            lost: BTreeSet::from([9]),
            shards: vec![survivor()],
            now_ms,
        },
        Change::Announce { node: 3, incarnation: 7, addresses: addresses(), zone: zone(), release: Default::default() },
        Change::RegisterNode { incarnation: 7, addresses: addresses(), zone: zone(), release: release() },
        Change::Announce { node: 3, incarnation: 7, addresses: addresses(), zone: zone(), release: release() },
        Change::RaiseLevel { to: 1 },
        Change::HoldLevel { cap: Some(1) },
        Change::FinishRestore(RestoreRecord { unconfirmed: true, ..restore_record() }),
        Change::ConfirmRestore,
        Change::CreateKey(key()),
        Change::RotateKey { key: KeyId(9), expires_ms: 7, successor: key() },
        Change::RevokeKey { key: KeyId(9), now_ms: 8 },
        Change::Audited { actor: actor(), change: Box::new(Change::CloseAudit) },
        Change::OpenAudit { key: "log+1+k".into() },
        Change::TrimArchived { through: 40 },
        Change::SetAuditPolicy { tenant: TENANT, edition: 4, policy: audit_policy() },
        Change::SetRollout { tenant: TENANT, registry: RegistryId(1), stage: "10".parse().ok() },
        Change::SetWebhook { tenant: TENANT, name: "crm".into(), webhook: webhook(true) },
        Change::SetWebhook { tenant: TENANT, name: "sms".into(), webhook: webhook(false) },
        Change::RemoveWebhook { tenant: TENANT, name: "crm".into() },
        Change::PatchTenant(Box::new(dnc_core::catalog::tenant::SettingsPatch {
            suspension: None,
            tenant: TENANT,
            edition: Some(4),
            terms: Some(terms()),
            audit: Some(audit_policy()),
            rollout: [(RegistryId(1), "10".parse().ok()), (RegistryId(2), None)].into(),
            options: Some(options()),
        })),
        Change::ObserveClock { now_ms, confirm: true },
        Change::AwaitRestore { cluster: 1 << 70, clue: dnc_core::catalog::PredecessorEvidence::Archive },
        Change::StartFresh,
        Change::RestoreKeys { hmac_keys: vec![[3; 32]], keys: vec![key()] },
        Change::FinishRestore(RestoreRecord {
            details: Some(dnc_core::catalog::RestoreDetails {
                backup: RequestId(5),
                complete_through_ms: 8,
                replaced: [4].into(),
            }),
            ..restore_record()
        }),
        Change::RecordExpiryNotice {
            registry,
            notice: dnc_core::registry::ExpiryNotice {
                version,
                days_left: -1,
                today: jiff::civil::date(2026, 12, 1),
                at_ms: 9,
                revision: 0,
            },
        },
    ]
}

pub fn options() -> dnc_core::catalog::tenant::TenantOptions {
    let mut names = dnc_core::base::scope_name::DeclaredNames::default();
    names.insert("North, Inc.");
    let source =
        dnc_core::catalog::tenant::ExemptionSource { max_age_days: 3, imported_on: jiff::civil::date(2026, 12, 1) };
    dnc_core::catalog::tenant::TenantOptions {
        suspended: Some("unpaid".into()),
        require_tenant: true,
        declines: [RegistryId(2)].into(),
        brands: names.clone(),
        campaigns: names,
        opt_outs_across_campaigns: true,
        exemption_sources: [("shop".into(), source)].into(),
        company_name: String::new(),
        time_zone: String::new(),
        policies: policies(),
        global_rules: policies().rules,
        ..Default::default()
    }
}

fn policies() -> dnc_core::policy::PolicySettings {
    use dnc_core::policy::*;
    let (jurisdiction, effective) =
        ("US-LA".parse().expect("valid jurisdiction"), Some(jiff::civil::date(2026, 12, 1)));
    let (window, holidays) = (Window::parse("window", "9-20").expect("valid calling hours"), Some(Window::CLOSED));
    let defaults = CallProfile::parse("text", "informational", "ai_voice").expect("valid call profile");
    let (purpose, technology, line_type) = (Purpose::Marketing, Technology::Autodialer, LineType::Landline);
    let rules = PolicyRules {
        attempts: Vec::new(),
        hours: vec![HoursRule {
            scope: Default::default(),
            confidence: None,
            jurisdiction,
            effective,
            automated_only: true,
            weekdays: window,
            saturday: window,
            sunday: window,
            holidays,
            citation: "a".into(),
        }],
        consent: vec![ConsentRule {
            state: None,
            channel: None,
            unless: None,
            confidence: None,
            effective,
            purpose,
            technology,
            line_type,
            required: Consent::Written,
            citation: "b".into(),
        }],
        closures: vec![Closure { jurisdiction, start: jiff::Timestamp::UNIX_EPOCH, end: None, reason: "storm".into() }],
    };
    let campaigns = [("fall".into(), ("Fall".into(), defaults))].into();
    PolicySettings {
        hours: PolicyMode::Enforce,
        consent: PolicyMode::Off,
        defaults,
        campaigns,
        rules,
        ..Default::default()
    }
}
