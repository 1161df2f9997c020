//! Tests of sync scheduling, leases and takeover after a failure.
//!
//! `never_ready` stalls a sync before activation, and `next_ms: 1` makes one overdue.

use dnc_cluster::testing::ProposalLoss;
use dnc_core::registry::{Schedule, SyncLease, VersionState};

use super::*;

/// Creates a cluster whose `federal` registry syncs from a directory with one list.
fn setup(dir: &tempfile::TempDir) -> Fixture {
    std::fs::write(dir.path().join(list_name("201")), LIST).expect("written");
    Fixture::new(&format!("file://{}", dir.path().display()), options())
}

/// Schedules a sync of the `federal` registry at 02:00 every day.
fn schedule_nightly(fixture: &Fixture) {
    let registry = fixture.registry();
    let schedule = Some(Schedule { cron: "0 2 * * *".into(), time_zone: "America/New_York".into() });
    let settings = Settings { schedule, ..registry.settings.clone() };
    fixture.fake.change(Change::UpdateRegistry { registry: registry.id, edition: registry.edition, settings });
}

async fn wait_for_record(fixture: &Fixture) -> SyncRecord {
    let timeout = Duration::from_secs(300);
    let cluster = fixture.fake.shared();
    let snapshot = cluster.wait_for(timeout, |catalog| {
        catalog.registry_named("federal").is_some_and(|registry| registry.sync.last().is_some())
    });
    let snapshot = snapshot.await.expect("the sync should finish");
    snapshot
        .catalog
        .registry_named("federal")
        .and_then(|registry| registry.sync.last().cloned())
        .expect("the sync should finish")
}

#[tokio::test]
async fn due_registry_is_synced_and_rescheduled() {
    let dir = tempfile::tempdir().expect("temp dir");
    let fixture = setup(&dir);
    schedule_nightly(&fixture);
    let now_ms = clock::now_ms();
    fixture.syncs.tick(now_ms).await;
    let next_ms = fixture.registry().sync.next_ms.expect("scheduled");
    assert!(next_ms > now_ms && next_ms <= now_ms + 25 * 3_600_000);
    fixture.syncs.tick(next_ms - 1).await;
    assert_eq!(fixture.registry().sync.lease, None);
    fixture.syncs.tick(next_ms).await;
    let record = wait_for_record(&fixture).await;
    assert_eq!(
        (record.outcome, record.trigger, record.added),
        (SyncOutcome::Done, SyncTrigger::Schedule, 2),
        "{record:?}"
    );
    let registry = fixture.registry();
    assert_eq!(registry.sync.lease, None);
    assert!(registry.sync.next_ms.is_some_and(|next_ms| next_ms > now_ms));
}

#[tokio::test]
async fn router_with_scheduling_disabled_does_not_lease() {
    let dir = tempfile::tempdir().expect("temp dir");
    std::fs::write(dir.path().join(list_name("201")), LIST).expect("written");
    let url = format!("file://{}", dir.path().display());
    let fixture = Fixture::new(&url, SyncOptions { by_schedule: false, ..options() });
    schedule_nightly(&fixture);
    let id = fixture.registry().id;
    fixture.fake.change(Change::ScheduleSync { registry: id, next_ms: 1 });
    fixture.syncs.tick(clock::now_ms()).await;
    assert_eq!(fixture.registry().sync.lease, None);
}

#[tokio::test(start_paused = true)]
async fn second_router_gets_an_error_that_names_the_lease_holder() {
    let dir = tempfile::tempdir().expect("temp dir");
    let first = setup(&dir);
    first.fake.never_ready();
    let url = format!("file://{}", dir.path().display());
    let second = Fixture::with_cluster(first.fake.clone(), &url, options());
    let second = second.syncs.with_address("r2:2");
    let handle = first.syncs.start("federal").await.expect("started");
    let error = second.start("federal").await.expect_err("already syncing");
    assert!(matches!(&error, Error::AlreadySyncing(router) if router == "r1:1"), "{error}");
    let local = first.syncs.running(&first.registry()).expect("the sync is running");
    assert_eq!((local.sync_id, local.router.as_str(), local.progress.is_some()), (handle.sync_id, "r1:1", true));
    let remote = second.running(&first.registry()).expect("the sync is running");
    assert_eq!((remote.sync_id, remote.progress), (handle.sync_id, None));
}

#[tokio::test(start_paused = true)]
async fn a_router_that_loses_its_lease_stops_before_it_activates() {
    let dir = tempfile::tempdir().expect("temp dir");
    let fixture = setup(&dir);
    fixture.fake.never_ready();
    fixture.syncs.start("federal").await.expect("started");
    fixture.fake.lose_proposals(|change| matches!(change, Change::LeaseSync { .. }).then_some(ProposalLoss::Request));
    let record = wait_for_record(&fixture).await;
    assert_eq!(record.outcome, SyncOutcome::Failed);
    assert!(record.message.contains("claim"), "{}", record.message);
    let registry = fixture.registry();
    assert_eq!(registry.active, None);
    assert!(registry.versions.values().all(|version| version.state == VersionState::Discarded));
}

#[tokio::test(start_paused = true)]
async fn shutdown_aborts_the_sync_and_leaves_it_due() {
    let dir = tempfile::tempdir().expect("temp dir");
    let fixture = setup(&dir);
    schedule_nightly(&fixture);
    let id = fixture.registry().id;
    fixture.fake.change(Change::ScheduleSync { registry: id, next_ms: 1 });
    fixture.fake.never_ready();
    fixture.syncs.tick(clock::now_ms()).await;
    fixture.syncs.stop.cancel();
    let record = wait_for_record(&fixture).await;
    assert_eq!(record.outcome, SyncOutcome::Failed);
    assert!(record.message.contains("shutting down"), "{}", record.message);
    let registry = fixture.registry();
    assert_eq!((registry.sync.next_ms, registry.active), (Some(1), None));
    fixture.syncs.drain(Instant::now() + Duration::from_secs(1)).await;
}

#[tokio::test]
async fn abandoned_sync_is_recorded_and_taken_over() {
    let dir = tempfile::tempdir().expect("temp dir");
    let fixture = setup(&dir);
    schedule_nightly(&fixture);
    let id = fixture.registry().id;
    fixture.fake.change(Change::ScheduleSync { registry: id, next_ms: 1 });
    let now_ms = clock::now_ms();
    let lease = SyncLease { sync: 7, router: "gone:1".into(), started_ms: now_ms - 60_001, expires_ms: now_ms - 1 };
    fixture.fake.change(Change::LeaseSync { registry: id, lease });
    fixture.syncs.tick(now_ms).await;
    let cluster = fixture.fake.shared();
    let snapshot = cluster.wait_for(MAX_WAIT, |catalog| catalog.registries[&id].sync.history.len() == 2);
    let snapshot = snapshot.await.expect("taken over");
    let outcomes: Vec<_> = snapshot.catalog.registries[&id].sync.history.iter().map(|record| record.outcome).collect();
    assert_eq!(outcomes, [SyncOutcome::Failed, SyncOutcome::Done]);
    assert!(snapshot.catalog.registries[&id].sync.history[0].message.contains("gone:1"));
}
