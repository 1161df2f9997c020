//! End-to-end import tests against an in-memory cluster with fault injection.
//!
//! An import stages (writes) a list version, seals it as complete and activates it. A barrier then makes all shards
//! require the new catalog revision. File names such as `FILE` declare the list's date and area code.

mod cut_and_old;
mod freshness;
mod lifecycle;
mod model;

use dnc_cluster::testing::{FakeCluster, ProposalLoss, SHARDS, WriteMode};
use dnc_core::base::failure::{Failure, FailureKind};
use dnc_core::base::ids::VersionId;
use dnc_core::catalog::{BootstrapConfig, Change, Decision};
use dnc_core::number::PhoneNumber;
use dnc_core::registry::{RegistryKind, VersionState};
use dnc_proto::v1::import_request::Part;
use tokio::sync::mpsc;

use super::version::StagingVersion;
use super::*;

const FILE: &str = "2026-11-9_201_x.txt";

fn imports(fake: &FakeCluster) -> Imports {
    let mut options = Options::default();
    options.import.max_at_once = 1;
    options.import.max_bytes = 100_000;
    options.import.max_files = 3;
    options.import.verify_s = 2;
    Imports::new(fake.shared(), Arc::new(options), CancellationToken::new())
}

fn header() -> v1::ImportHeader {
    v1::ImportHeader { registry: "federal".into(), list_date: yesterday(), ..v1::ImportHeader::default() }
}

/// Like `header`, but overrides the safety checks.
fn forced_header() -> v1::ImportHeader {
    v1::ImportHeader { force: true, ..header() }
}

/// A relative date keeps the test lists fresh whenever the tests run.
fn yesterday() -> String {
    today().yesterday().expect("date in range").to_string()
}

fn parts(header: v1::ImportHeader, files: &[(&str, &str)]) -> Vec<Result<v1::ImportRequest, Status>> {
    let mut parts = vec![Part::Header(header)];
    for (name, content) in files {
        parts.push(Part::File(v1::ImportFile { name: (*name).into() }));
        // Use small chunks so that lines span chunk boundaries.
        for chunk in content.as_bytes().chunks(7) {
            parts.push(Part::Chunk(chunk.to_vec().into()));
        }
    }
    let request = |part| Ok(v1::ImportRequest { part: Some(part) });
    parts.into_iter().map(request).collect()
}

/// Runs an import whose client stays connected. Also returns its progress events.
async fn run_parts(
    imports: &Imports,
    parts: Vec<Result<v1::ImportRequest, Status>>,
) -> (Result<v1::ImportResult, Error>, Vec<v1::ImportProgress>) {
    let (sender, mut events) = mpsc::channel(1_000);
    let slot = imports.try_acquire_slot().expect("a slot should be free");
    let progress = Progress::new(sender);
    let outcome = imports.run(slot, futures::stream::iter(parts), progress).await;
    let mut updates = Vec::new();
    while let Ok(event) = events.try_recv() {
        if let Some(v1::import_event::Event::Progress(update)) = event.expect("no error").event {
            updates.push(update);
        }
    }
    (outcome, updates)
}

async fn run(fake: &FakeCluster, header: v1::ImportHeader, files: &[(&str, &str)]) -> Result<v1::ImportResult, Error> {
    run_parts(&imports(fake), parts(header, files)).await.0
}

fn numbers(fake: &FakeCluster, registry: &str) -> Vec<u64> {
    let numbers = fake.numbers(registry);
    numbers.into_iter().map(PhoneNumber::to_u64).collect()
}

/// Returns whether every version of the federal registry was discarded and dropped from all shards.
fn nothing_changed(fake: &FakeCluster) -> bool {
    let snapshot = fake.snapshot();
    let registry = snapshot.catalog.registry_named("federal").expect("registry exists");
    registry.active.is_none()
        && registry.versions.values().all(|version| {
            version.state == VersionState::Discarded
                && fake.dropped_versions().iter().filter(|(_, id)| *id == version.id).count() >= SHARDS as usize
        })
}

#[tokio::test]
async fn import_activates_and_replaces_only_its_areas() {
    let fake = FakeCluster::bootstrapped();
    let first = run(&fake, header(), &[(FILE, "201,5550100\n201,5550101\n201,0000201\n")]).await.expect("imported");
    assert_eq!((first.processed, first.added, first.numbers), (3, 3, 3));
    assert_eq!(first.files[0].covers, ["201"]);
    assert_eq!(first.files[0].format, "ftc_flat");
    let other = ("2026-11-9_818_x.txt", "818,5550100\n");
    let second = run(&fake, header(), &[other]).await.expect("imported");
    assert_eq!((second.added, second.dropped, second.numbers), (1, 0, 4));
    let third = run(&fake, header(), &[(FILE, "201,5550101\n201,5550102\n201,5550102\n")]).await.expect("imported");
    assert_eq!((third.added, third.dropped, third.unchanged), (1, 2, 1));
    assert_eq!((third.processed, third.numbers), (3, 3));
    assert_eq!(numbers(&fake, "federal"), [12_015_550_101, 12_015_550_102, 18_185_550_100]);
    assert_eq!(fake.barriers().last(), Some(&third.revision));
    let snapshot = fake.snapshot();
    let registry = snapshot.catalog.registry_named("federal").expect("registry exists");
    let (_, content) = registry.active_version().expect("active");
    assert_eq!((content.coverage.area_count(), content.numbers), (Some(2), 3));
}

#[tokio::test]
async fn import_is_rejected_before_shards_are_assigned() {
    let fake = FakeCluster::empty();
    fake.change(Change::Bootstrap(BootstrapConfig {
        cluster: 1,
        log_key: [1; 32],
        shards: SHARDS,
        replication: 3,
        initial_nodes: 3,
    }));
    fake.create_registry("federal", RegistryKind::Federal);
    let error = run(&fake, header(), &[(FILE, "201,5550100\n")]).await.expect_err("no shards are assigned");
    assert_eq!(error.kind(), FailureKind::Unavailable);
    assert!(matches!(error, Error::NotReady), "{error}");
    assert!(fake.snapshot().catalog.registry_named("federal").expect("registry exists").versions.is_empty());
}

#[tokio::test]
async fn progress_reports_all_phases_in_order() {
    let fake = FakeCluster::bootstrapped();
    let (outcome, updates) = run_parts(&imports(&fake), parts(header(), &[(FILE, "201,5550100\n")])).await;
    outcome.expect("imported");
    let mut phases: Vec<_> = updates.iter().map(|update| update.phase()).collect();
    phases.dedup();
    assert_eq!(
        phases,
        [
            v1::ImportPhase::Receiving,
            v1::ImportPhase::Reading,
            v1::ImportPhase::Staging,
            v1::ImportPhase::Sealing,
            v1::ImportPhase::Activating,
        ]
    );
    let staged = updates.iter().rfind(|update| update.phase() == v1::ImportPhase::Staging);
    let staged = staged.expect("staging progress was reported");
    assert_eq!((staged.done, staged.total), (u64::from(SHARDS), u64::from(SHARDS)));
}

#[tokio::test]
async fn bad_line_is_reported_by_location_without_content() {
    let fake = FakeCluster::bootstrapped();
    let content = "201,5550100\n201,555x1999\n";
    let error = run(&fake, header(), &[(FILE, content)]).await.expect_err("a bad line");
    assert_eq!(error.kind(), FailureKind::Invalid);
    let text = error.to_string();
    assert!(text.contains(FILE) && text.contains("line 2"), "{text}");
    assert!(!text.contains("x1999"), "{text}");
    assert!(fake.written().is_empty());
    let tolerant = v1::ImportHeader { max_bad_lines: 1, ..header() };
    let result = run(&fake, tolerant, &[(FILE, content)]).await.expect("1 bad line is tolerated");
    assert_eq!((result.numbers, result.failed), (1, 1));
    assert_eq!(result.bad_lines[0].line, 2);
}

#[tokio::test]
async fn malformed_or_oversized_upload_is_rejected_before_staging() {
    let fake = FakeCluster::bootstrapped();
    let list = (FILE, "201,5550100\n");
    let valid_parts = || parts(header(), &[list]);
    let mut no_header = valid_parts();
    no_header.drain(..1);
    let mut no_name = valid_parts();
    no_name.drain(1..2);
    let mut two_headers = valid_parts();
    two_headers.push(Ok(v1::ImportRequest { part: Some(Part::Header(header())) }));
    let mut empty_part = valid_parts();
    empty_part.push(Ok(v1::ImportRequest { part: None }));
    let mut broken = valid_parts();
    broken.push(Err(Status::unknown("broken pipe")));
    let mut large_chunk = valid_parts();
    large_chunk.push(Ok(v1::ImportRequest { part: Some(Part::Chunk(vec![b'0'; (1 << 20) + 1].into())) }));
    let long = "201,5550100\n".repeat(10_000);
    let truncated = v1::ImportHeader { total_bytes: 1_000, ..header() };
    for (case, parts) in [
        ("nothing", Vec::new()),
        ("no header", no_header),
        ("no name", no_name),
        ("two headers", two_headers),
        ("an empty part", empty_part),
        ("a broken stream", broken),
        ("an oversized chunk", large_chunk),
        ("no file", parts(header(), &[])),
        ("too many files", parts(header(), &[list; 4])),
        ("too many bytes", parts(header(), &[(FILE, &long)])),
        ("fewer bytes than announced", parts(truncated, &[list])),
        ("a directory in a file name", parts(header(), &[("../x.txt", list.1)])),
        ("no numbers", parts(header(), &[(FILE, "")])),
    ] {
        let (outcome, _) = run_parts(&imports(&fake), parts).await;
        let error = outcome.expect_err(case);
        assert_eq!(error.kind(), FailureKind::Invalid, "{case}: {error}");
    }
    assert!(fake.written().is_empty());
    assert!(nothing_changed(&fake));
}

#[tokio::test(start_paused = true)]
async fn unknown_and_opt_out_registries_are_rejected() {
    let fake = FakeCluster::bootstrapped();
    let header_for = |registry: &str| v1::ImportHeader { registry: registry.into(), ..header() };
    let list = [(FILE, "201,5550100\n")];
    let unknown = run(&fake, header_for("nowhere"), &list).await.expect_err("unknown");
    assert_eq!(unknown.kind(), FailureKind::NotFound);
    let opt_out = run(&fake, header_for("internal"), &list).await.expect_err("opt-out registry");
    assert_eq!(opt_out.kind(), FailureKind::Precondition);
}

#[tokio::test]
async fn truncated_federal_file_is_rejected_despite_max_bad_lines() {
    let fake = FakeCluster::bootstrapped();
    let lenient = |header| v1::ImportHeader { max_bad_lines: 100, ..header };
    let truncated = [("list.txt", "201,5550100\n201,5550101\n201,55")];
    let covering = |header| v1::ImportHeader { covers: vec!["201".into()], ..lenient(header) };
    let error = run(&fake, covering(header()), &truncated).await.expect_err("truncated");
    assert_eq!(error.kind(), FailureKind::Invalid);
    assert!(error.to_string().contains("list.txt, line 3: the file is truncated"), "{error}");
    let with_hole = format!("{}201,55{}100\n201,5550199\n", "201,5550100\n".repeat(2_000), "\0".repeat(500));
    let error = run(&fake, covering(header()), &[("list.txt", &with_hole)]).await.expect_err("the file has NUL bytes");
    assert!(error.to_string().contains("line 2001: the file is truncated"), "{error}");
    assert!(nothing_changed(&fake));
    let with_footer = [("list.txt", "201,5550100\n201,5550101\nEnd")];
    assert_eq!(run(&fake, covering(header()), &with_footer).await.expect("complete").processed, 2);
    assert_eq!(run(&fake, covering(forced_header()), &truncated).await.expect("forced").failed, 1);
}

#[tokio::test]
async fn numbers_outside_declared_coverage_are_rejected() {
    let fake = FakeCluster::bootstrapped();
    let covers = v1::ImportHeader { covers: vec!["201".into()], ..header() };
    let error =
        run(&fake, covers, &[("list.txt", "201,5550100\n202,5550100\n")]).await.expect_err("outside the coverage");
    assert_eq!(error.kind(), FailureKind::Invalid);
    assert!(error.to_string().contains("area code 202"), "{error}");
    assert!(nothing_changed(&fake));
}

#[tokio::test]
async fn concurrent_imports_are_limited() {
    let imports = imports(&FakeCluster::bootstrapped());
    let slot = imports.try_acquire_slot().expect("a slot should be free");
    let error = imports.try_acquire_slot().expect_err("all slots are in use");
    assert_eq!(error.kind(), FailureKind::Exhausted);
    drop(slot);
    imports.try_acquire_slot().expect("free again");
}

#[tokio::test(start_paused = true)]
async fn a_failure_before_activation_changes_nothing_and_is_cleaned_up() {
    let list = [(FILE, "201,5550100\n")];
    let fake = FakeCluster::bootstrapped();
    fake.set_write_mode(WriteMode::RejectStaging);
    let error = run(&fake, header(), &list).await.expect_err("staging should fail");
    assert_eq!(error.kind(), FailureKind::Unavailable);
    assert!(error.to_string().contains("nothing was changed"), "{error}");
    assert!(nothing_changed(&fake));

    let fake = FakeCluster::bootstrapped();
    fake.never_ready();
    let error = run(&fake, header(), &list).await.expect_err("never ready");
    assert!(error.to_string().contains("nothing was changed"), "{error}");
    assert!(nothing_changed(&fake));

    let fake = FakeCluster::bootstrapped();
    let imports = imports(&fake);
    imports.stop.cancel();
    let (outcome, _) = run_parts(&imports, parts(header(), &list)).await;
    assert!(matches!(outcome, Err(Error::ShuttingDown)));
    assert!(nothing_changed(&fake));
}

#[tokio::test(start_paused = true)]
async fn client_disconnect_aborts_the_import() {
    let fake = FakeCluster::bootstrapped();
    let imports = imports(&fake);
    let (sender, events) = mpsc::channel(1);
    drop(events);
    let slot = imports.try_acquire_slot().expect("a slot should be free");
    let never_ending = futures::stream::pending();
    let outcome = imports.run(slot, never_ending, Progress::new(sender)).await;
    assert!(matches!(outcome, Err(Error::ClientDisconnected)));
    assert!(nothing_changed(&fake));
}

#[tokio::test(start_paused = true)]
async fn idle_upload_times_out() {
    let fake = FakeCluster::bootstrapped();
    let imports = imports(&fake);
    let (sender, _events) = mpsc::channel(1);
    let slot = imports.try_acquire_slot().expect("a slot should be free");
    let idle = futures::stream::pending();
    let outcome = imports.run(slot, idle, Progress::new(sender)).await;
    assert!(matches!(outcome, Err(Error::IdleTimeout(60))));
}

#[tokio::test]
async fn second_of_two_concurrent_activations_is_aborted() {
    let fake = FakeCluster::bootstrapped();
    let options = Options::default();
    let snapshot = fake.snapshot();
    let registry = snapshot.catalog.registry_named("federal").expect("registry exists");
    let slow = StagingVersion::start(&fake.shared(), registry, 1, &options.import).await.expect("version started");
    run(&fake, header(), &[(FILE, "201,5550100\n")]).await.expect("the faster import should win");
    let (_, content) = fake.snapshot().catalog.registries[&registry.id]
        .active_version()
        .map(|(id, content)| (id, content.clone()))
        .expect("active");
    slow.seal(&fake.shared(), content).await.expect("sealed");
    let error = slow.activate(&fake.shared()).await.expect_err("superseded");
    assert_eq!(error.kind(), FailureKind::Aborted);
    assert!(error.to_string().contains("another version became active"), "{error}");
    assert_eq!(numbers(&fake, "federal"), [12_015_550_100]);
}

#[tokio::test(start_paused = true)]
async fn lost_activation_response_is_resolved() {
    let list = [(FILE, "201,5550100\n")];
    let committed = FakeCluster::bootstrapped();
    committed.lose_proposals(|change| matches!(change, Change::Activate { .. }).then_some(ProposalLoss::Response));
    let result = run(&committed, header(), &list).await.expect("the activation was committed");
    assert_eq!(committed.barriers(), [result.revision]);

    let not_committed = FakeCluster::bootstrapped();
    not_committed.lose_proposals(|change| matches!(change, Change::Activate { .. }).then_some(ProposalLoss::Request));
    let error = run(&not_committed, header(), &list).await.expect_err("the activation was not committed");
    assert!(error.to_string().contains("nothing was changed"), "{error}");
    assert!(nothing_changed(&not_committed));

    let unreachable = FakeCluster::bootstrapped();
    unreachable.lose_proposals(|change| match change {
        Change::Activate { .. } | Change::Discard { .. } => Some(ProposalLoss::Request),
        _ => None,
    });
    let error = run(&unreachable, header(), &list).await.expect_err("the outcome is unknown");
    assert!(matches!(error, Error::ActivationUnknown(_)), "{error}");
    assert!(!error.to_string().contains("nothing was changed"), "{error}");
}

#[tokio::test]
async fn import_is_not_acknowledged_if_the_barrier_fails() {
    let fake = FakeCluster::bootstrapped();
    fake.fail_barriers();
    let error = run(&fake, header(), &[(FILE, "201,5550100\n")]).await.expect_err("the barrier should fail");
    assert!(matches!(error, Error::NotPropagated { .. }), "{error}");
    assert_eq!(error.kind(), FailureKind::Unavailable);
}

#[tokio::test]
async fn next_import_discards_abandoned_versions() {
    let fake = FakeCluster::bootstrapped();
    let snapshot = fake.snapshot();
    let registry = snapshot.catalog.registry_named("federal").expect("registry exists").id;
    for import_id in 0..8 {
        let decision = fake.change(Change::BeginVersion { registry, import_id, now_ms: 1 });
        assert!(matches!(decision, Decision::Version { .. }));
    }
    run(&fake, header(), &[(FILE, "201,5550100\n")]).await.expect("imported");
    assert_eq!(fake.dropped_versions().len(), 8 * SHARDS as usize);
}

#[tokio::test]
async fn version_limit_discards_only_superseded_staging_versions() {
    let fake = FakeCluster::bootstrapped();
    let registry = fake.snapshot().catalog.registry_named("federal").expect("registry exists").id;
    let start_version =
        |import_id| fake.change(Change::BeginVersion { registry, import_id, now_ms: dnc_clock::now_ms() });
    (0..7).for_each(|import_id| _ = start_version(import_id));
    run(&fake, header(), &[(FILE, "201,5550100\n")]).await.expect("imported");
    start_version(7);
    run(&fake, forced_header(), &[(FILE, "201,5550100\n201,5550101\n")]).await.expect("imported at the limit");
    assert_eq!(fake.dropped_versions().len(), 7 * SHARDS as usize);
}

#[tokio::test]
async fn everywhere_list_can_only_be_replaced_in_full() {
    let fake = FakeCluster::bootstrapped();
    fake.create_registry("people", dnc_core::registry::RegistryKind::Litigation);
    let header = v1::ImportHeader { registry: "people".into(), ..v1::ImportHeader::default() };
    let first = run(&fake, header.clone(), &[("a.txt", "2015550100\n8185550100\n")]);
    assert_eq!(first.await.expect("imported").numbers, 2);
    let other = v1::ImportHeader { force: true, ..header.clone() };
    let second = run(&fake, other, &[("a.txt", "8185550101\n")]);
    assert_eq!(second.await.expect("imported").dropped, 2);
    assert_eq!(numbers(&fake, "people"), [18_185_550_101]);
    let partial = v1::ImportHeader { covers: vec!["201".into()], ..header };
    let error = run(&fake, partial, &[("a.txt", "2015550100\n")]).await.expect_err("partial coverage");
    assert_eq!(error.kind(), FailureKind::Precondition);
}
