//! Tests against a fake cluster that every figure of a report comes from the counters and the stored lists.
//!
//! A tenant's `terms` are its list subscriptions and required coverage.

use std::collections::BTreeSet;
use std::time::Duration;

use dnc_clock::{now_ms, today};
use dnc_cluster::testing::{FakeCluster, SHARDS, WriteMode};
use dnc_cluster::{NodeReplicas, NodeWarmResult};
use dnc_core::base::failure::FailureKind;
use dnc_core::base::ids::{RegistryId, TenantId};
use dnc_core::catalog::tenant::{ListTerms, RequiredCoverage, Subscriptions};
use dnc_core::catalog::{Change, Decision, NewRegistry};
use dnc_core::number::area::AreaSet;
use dnc_core::registry::{
    ContentSummary, Coverage, ImportReport, RegistryKind, SourceFile, SyncLease, SyncOutcome, SyncRecord, SyncTrigger,
};
use dnc_core::shard::counts::Counts;
use dnc_proto::internal::{Replica, ReplicasResponse, Warmed};
use jiff::civil::{Date, date};

use super::*;

const DEFAULT: ReportScope = ReportScope::Tenant(DEFAULT_TENANT_ID);

fn reports(fake: &FakeCluster) -> Reports {
    Reports::new(fake.shared(), CheckCounters::default(), Duration::from_secs(1))
}

fn sample_counts() -> Counts {
    Counts {
        gate: BTreeMap::new(),
        hours: BTreeMap::new(),
        checks: 10,
        clear: 5,
        listed: 3,
        unknown: BTreeMap::from([("stale".into(), 1), ("not_covered".into(), 1)]),
        reasons: BTreeMap::from([("federal_dnc_registry".into(), 2), ("consumer_opt_out".into(), 2)]),
        exempted: 1,
        errors: 2,
        micros: 9_000,
        requests: 4,
        suppressions_added: 7,
        suppressions_removed: 6,
    }
}

/// Loads a list of this registry, with this date, and makes it active.
fn load_list(fake: &FakeCluster, registry: RegistryId, list_date: Date, numbers: u64) {
    let started = fake.change(Change::BeginVersion { registry, import_id: numbers.into(), now_ms: 0 });
    let Decision::Version { id: version, parent: from, .. } = started else {
        panic!("the version was not started: {started:?}");
    };
    let source = SourceFile { list_date, file: "x.txt".into(), sha256: [0; 32], numbers, last_change: None };
    let content = ContentSummary {
        coverage: Coverage::Areas(BTreeMap::from([("201".parse().expect("an area"), source)])),
        numbers,
        by_area: BTreeMap::new(),
        checksum: 0,
        additions: Default::default(),
        unconfirmed: BTreeSet::new(),
        report: ImportReport::default(),
    };
    fake.change(Change::SealVersion { registry, version, content });
    let active = fake.change(Change::Activate { registry, version, from, now_ms: 0 });
    assert!(matches!(active, Decision::Done { .. }), "{active:?}");
}

fn record_sync(fake: &FakeCluster, registry: RegistryId, sync: u128, started_ms: u64) {
    let record = SyncRecord {
        sync,
        trigger: SyncTrigger::Schedule,
        started_ms,
        completed_ms: started_ms + 5,
        outcome: SyncOutcome::Done,
        version: None,
        added: 3,
        removed: 2,
        unchanged: 1,
        message: String::new(),
    };
    fake.change(Change::EndSync { registry, record, next_ms: Some(started_ms + 1_000) });
}

fn created_registry(decision: &Decision) -> RegistryId {
    match decision {
        Decision::Registry { id, .. } => *id,
        other => panic!("not created: {other:?}"),
    }
}

fn create_tenant(fake: &FakeCluster, name: &str, subscriptions: Subscriptions) -> TenantId {
    let terms = ListTerms { subscriptions, requires: RequiredCoverage::default() };
    match fake.change(Change::CreateTenant { name: name.into(), terms }) {
        Decision::Tenant { id, .. } => id,
        other => panic!("not created: {other:?}"),
    }
}

#[tokio::test]
async fn report_sums_only_the_days_of_its_period() {
    let fake = FakeCluster::bootstrapped();
    let reports = reports(&fake);
    reports.counters.add(DEFAULT_TENANT_ID, &sample_counts());
    reports.counters.add(TenantId(9), &sample_counts());
    let day = today();
    let report = reports.compliance(DEFAULT, Period::day(day)).await.expect("a report");
    assert_eq!((report.total_checks, report.violations_found, report.clear, report.unknown), (10, 3, 5, 2));
    assert_eq!(report.listed_by_reason["federal_dnc_registry"], 2);
    assert_eq!(report.unknown_by_cause["stale"], 1);
    assert_eq!((report.hit_rate, report.clear_rate, report.unknown_rate), (Some(0.3), Some(0.5), Some(0.2)));
    assert_eq!((report.avg_check_time_ms, report.requests), (Some(2.25), 4));
    assert_eq!((report.exempted, report.invalid_numbers), (1, 2));
    assert_eq!((report.tenant.as_str(), report.days.len()), ("default", 1));
    let suppressions = report.suppressions.expect("opt-out counts");
    assert_eq!((suppressions.added, suppressions.removed, suppressions.live), (7, 6, 0));

    let before = day.yesterday().expect("a day");
    let report = reports.compliance(DEFAULT, Period::day(before)).await.expect("a report");
    assert_eq!((report.total_checks, report.hit_rate, report.avg_check_time_ms), (0, None, None));
    let days = Period::parse(&before.to_string(), &day.to_string()).expect("a period");
    let report = reports.compliance(ReportScope::All, days).await.expect("a report");
    assert_eq!((report.total_checks, report.tenant.as_str()), (20, "all"));
}

#[tokio::test]
async fn flushed_counts_survive_their_router() {
    let fake = FakeCluster::bootstrapped();
    let counters = CheckCounters::default();
    counters.add(DEFAULT_TENANT_ID, &sample_counts());
    assert!(counters.flush(&fake.shared(), Instant::now() + Duration::from_secs(1)).await);
    drop(counters);
    let report = reports(&fake).compliance(DEFAULT, Period::day(today())).await.expect("a report");
    assert_eq!(report.total_checks, 10);
}

#[tokio::test]
async fn only_default_tenant_can_request_all_tenants() {
    assert!(matches!(ReportScope::for_request(TenantId(2), /* all_tenants */ true), Err(Error::DefaultTenantRequired)));
    assert_eq!(
        ReportScope::for_request(TenantId(2), /* all_tenants */ false).expect("a tenant may request its own data"),
        ReportScope::Tenant(TenantId(2))
    );
    assert_eq!(
        ReportScope::for_request(DEFAULT_TENANT_ID, true).expect("the default tenant may request all"),
        ReportScope::All
    );
}

#[tokio::test]
async fn tenant_sees_only_its_own_and_subscribed_lists() {
    let fake = FakeCluster::bootstrapped();
    let federal = fake.snapshot().catalog.registry_named("federal").expect("the registry exists").id;
    let acme = create_tenant(&fake, "acme", Subscriptions::Only(BTreeMap::from([(federal, AreaSet::All)])));
    let state = created_registry(&fake.change(Change::CreateRegistry(NewRegistry::named("tx", RegistryKind::State))));
    let own = NewRegistry { owner: Some(acme), ..NewRegistry::named("acme-sues", RegistryKind::Litigation) };
    let own = created_registry(&fake.change(Change::CreateRegistry(own)));
    let now = now_ms();
    for (sync, registry) in [(1, federal), (2, state), (3, own)] {
        load_list(&fake, registry, today(), 100 + u64::from(registry.0));
        record_sync(&fake, registry, sync, now);
    }
    let names = |report: &dnc_proto::v1::ComplianceReport| -> (Vec<String>, Vec<String>) {
        let ages = report.list_ages.iter().map(|age| age.registry.clone()).collect();
        (ages, report.sync_history.iter().map(|sync| sync.registry.clone()).collect())
    };
    // Two tenants share an opt-out registry.
    fake.add_opt_out_count(RegistryId(2), acme, 2);
    fake.add_opt_out_count(RegistryId(2), DEFAULT_TENANT_ID, 3);
    let reports = reports(&fake);
    let period = Period::day(today());
    let report = reports.compliance(ReportScope::Tenant(acme), period).await.expect("a report");
    let expected: Vec<String> = vec!["federal".into(), "acme-sues".into()];
    assert_eq!(names(&report), (expected.clone(), expected));
    assert_eq!(report.suppressions.expect("opt-out counts").live, 2 * u64::from(SHARDS));
    let report = reports.compliance(DEFAULT, period).await.expect("a report");
    let expected: Vec<String> = vec!["federal".into(), "tx".into()];
    assert_eq!(names(&report), (expected.clone(), expected));
    assert_eq!(reports.compliance(ReportScope::All, period).await.expect("a report").list_ages.len(), 3);
    let stats = reports.stats(ReportScope::Tenant(acme)).await.expect("stats");
    assert_eq!(stats.total_numbers, 200 + u64::from(federal.0) + u64::from(own.0));
}

#[tokio::test]
async fn reports_include_list_ages_and_sizes() {
    let fake = FakeCluster::bootstrapped();
    let federal = fake.snapshot().catalog.registry_named("federal").expect("the registry exists").id;
    let old = today().checked_sub(jiff::Span::new().days(40)).expect("a day");
    load_list(&fake, federal, old, 1_234);
    record_sync(&fake, federal, 1, now_ms());
    let lease = SyncLease { sync: 2, router: "r".into(), started_ms: now_ms(), expires_ms: now_ms() + 60_000 };
    fake.change(Change::LeaseSync { registry: federal, lease });
    fake.add_opt_out_count(RegistryId(2), DEFAULT_TENANT_ID, 5);
    let reports = reports(&fake);
    let report = reports.compliance(DEFAULT, Period::day(today())).await.expect("a report");
    let age = &report.list_ages[0];
    assert_eq!((age.age_days, age.max_age_days, age.areas, age.stale_areas), (Some(40), 31, 1, 1));
    assert_eq!(age.oldest_list_date, Some(old.to_string()));
    assert_eq!(report.suppressions.expect("opt-out counts").live, 5 * u64::from(SHARDS));
    reports.counters.add(DEFAULT_TENANT_ID, &sample_counts());
    let stats = reports.stats(DEFAULT).await.expect("stats");
    assert_eq!((stats.total_numbers, stats.numbers_by_type["federal"]), (1_234, 1_234));
    assert_eq!((stats.checks_today, stats.listed_today, stats.avg_check_time_ms), (10, 3, Some(2.25)));
    let list = stats.lists.iter().find(|list| list.registry == "federal").expect("listed");
    assert_eq!((list.state.as_str(), list.numbers), ("syncing", 1_234));
    assert_eq!(list.last_sync.as_ref().expect("synced").added, 3);
    assert!(list.next_sync_at.is_some());
}

#[tokio::test]
async fn unready_cluster_fails_report_but_failed_flush_does_not() {
    let reports = reports(&FakeCluster::empty());
    let error = reports.compliance(DEFAULT, Period::day(today())).await.expect_err("the cluster is not ready");
    assert_eq!(error.kind(), FailureKind::Unavailable);
    // A failed flush of pending counts does not fail the report.
    let fake = FakeCluster::bootstrapped();
    fake.set_write_mode(WriteMode::Fail);
    let reports = self::reports(&fake);
    reports.counters.add(DEFAULT_TENANT_ID, &sample_counts());
    let report = reports.compliance(DEFAULT, Period::day(today())).await.expect("a report");
    assert_eq!(report.total_checks, 0);
}

#[tokio::test]
async fn filter_stats_list_each_shard_and_unresponsive_node() {
    let fake = FakeCluster::bootstrapped();
    let replica = |shard| Replica {
        shard,
        filter_numbers: 10,
        filter_capacity: 100,
        filter_false_positives: 0.5,
        filter_misses: 6,
        filter_hits: 4,
        filter_false_hits: 2,
        filter_bytes: 64,
        ..Replica::default()
    };
    let response = ReplicasResponse { node: 1, replicas: vec![replica(0), replica(3)], ..Default::default() };
    fake.set_replicas(vec![
        NodeReplicas { node: 1, round_trip: None, result: Ok(response) },
        NodeReplicas { node: 2, round_trip: None, result: Err("no answer in time".into()) },
    ]);
    let filters = reports(&fake).filters().await;
    let total = filters.total.expect("a total");
    assert_eq!((total.misses, total.hits, total.hit_rate), (12, 8, Some(0.4)));
    assert_eq!(total.false_positive_rate, Some(0.25));
    assert_eq!(filters.nodes[0].shards[1].shard, 3);
    assert_eq!((filters.nodes[0].shards[0].capacity, filters.nodes[0].shards[0].bytes), (100, 64));
    assert_eq!(filters.nodes[1].error, "no answer in time");
}

#[tokio::test]
async fn warming_sums_node_results_and_rejects_unknown_shards() {
    let fake = FakeCluster::bootstrapped();
    let shard = |shard| Warmed { shard, suppressions: 2, bytes: 10, ..Warmed::default() };
    fake.set_warm_results(vec![
        NodeWarmResult { node: 1, result: Ok(vec![shard(0), shard(1)]) },
        NodeWarmResult { node: 2, result: Err("no answer in time".into()) },
    ]);
    let reports = reports(&fake);
    let report = reports.warm(vec![0, 1]).await.expect("the shards exist");
    assert_eq!((report.suppressions, report.bytes, report.failed_nodes), (4, 20, 1));
    assert_eq!((report.nodes[0].shards, report.nodes[1].error.as_str()), (2, "no answer in time"));
    assert_eq!(reports.warm(vec![SHARDS]).await.expect_err("no such shard").field, "shards");
}

#[test]
fn consecutive_days_map_to_consecutive_shards() {
    assert_eq!(shard_of(date(1970, 1, 1), 16), ShardId(0));
    assert_eq!(shard_of(date(1970, 1, 18), 16), ShardId(1));
    assert_eq!(shard_of(date(2026, 11, 21), 4_096), ShardId(20_778 % 4_096));
}

#[test]
fn coverage_is_by_state_and_limited_to_the_tenants_subscription() {
    let fake = FakeCluster::bootstrapped();
    let federal = fake.snapshot().catalog.registry_named("federal").expect("the registry exists").id;
    let areas = AreaSet::Only(BTreeSet::from(["212".parse().expect("an area")]));
    let acme = create_tenant(&fake, "acme", Subscriptions::Only(BTreeMap::from([(federal, areas)])));
    load_list(&fake, federal, date(2026, 3, 1), 5);
    let list = |tenant, today| coverage(&fake.snapshot().catalog, tenant, today).lists.remove(0);
    let new_jersey = |list: &dnc_proto::v1::ListCoverage| {
        list.regions.iter().find(|region| region.region == "US-NJ").cloned().expect("New Jersey")
    };

    let last_day = list(DEFAULT_TENANT_ID, date(2026, 4, 1));
    assert_eq!((last_day.state.as_str(), last_day.days_left), ("current", Some(0)));
    assert_eq!(last_day.expires_at, "2026-04-02T00:00:00Z");
    assert_eq!(new_jersey(&last_day).current, ["201"]);
    assert!(new_jersey(&last_day).missing.contains(&"973".into()));

    let next_day = list(DEFAULT_TENANT_ID, date(2026, 4, 2));
    assert_eq!((next_day.state.as_str(), next_day.days_left), ("expired", Some(-1)));
    assert_eq!(new_jersey(&next_day).expired, ["201"]);

    let unsubscribed = list(acme, date(2026, 4, 1));
    assert_eq!((unsubscribed.state.as_str(), unsubscribed.days_left), ("missing", None));
    assert!(new_jersey(&unsubscribed).missing.contains(&"201".into()));
}

#[tokio::test]
async fn activity_is_counted_by_hour_only_after_upgrade() {
    for (fake, expected) in
        [(FakeCluster::at_latest_level(), vec![[5, 3, 2, 7]]), (FakeCluster::bootstrapped(), vec![])]
    {
        let reports = reports(&fake);
        reports.counters.add(DEFAULT_TENANT_ID, &sample_counts());
        reports.counters.add(TenantId(9), &sample_counts());
        let hours = reports.activity(DEFAULT_TENANT_ID).await.expect("activity").hours;
        assert_eq!(
            hours.iter().map(|hour| [hour.clear, hour.listed, hour.unknown, hour.opt_outs]).collect::<Vec<_>>(),
            expected
        );
    }
}
