//! Tests of the list version lifecycle: change lists, safety checks, manual activation, rollback and pruning. A version
//! that fails a safety check is held: stored, but not activated.
//!
//! In results, `objections` are the failed checks, `stopped` marks area codes over the shrink or growth limit, and
//! `passed_over` counts skipped deletions. The last argument of `activate` is `force`.

use dnc_core::registry::{Coverage, Registry, SafetyFailure, SyncOutcome};
use prost::bytes::Bytes;

use super::*;
use crate::import::prune::{self, PruneStats};
use crate::spool::Spool;

fn registry(fake: &FakeCluster) -> Registry {
    fake.snapshot().catalog.registry_named("federal").expect("registry exists").clone()
}

fn coverage_date(fake: &FakeCluster, area: &str) -> String {
    let registry = registry(fake);
    let (_, content) = registry.active_version().expect("active");
    let area = area.parse().expect("valid area code");
    content.coverage.source(area).expect("covered").list_date.to_string()
}

/// Returns a list of `count` numbers in area code 201.
fn list_of(count: u64) -> String {
    (0..count).map(|line| format!("201,555{line:04}\n")).collect()
}

#[tokio::test]
async fn change_list_edits_numbers_and_updates_area_dates() {
    let fake = FakeCluster::bootstrapped();
    let names = ["201", "818"].map(|area| format!("{}_{area}_x.txt", yesterday()));
    let files = [(names[0].as_str(), "201,5550100\n201,5550101\n"), (names[1].as_str(), "818,5550100\n")];
    run(&fake, header(), &files).await.expect("imported");
    let base = coverage_date(&fake, "201");
    let today = today().to_string();
    let changes = format!(
        "2015550101,{today}T08:00:00,D\n2015550102,{today}T08:00:00,A\n2015550100,{today}T08:00:00,A\n\
         2015550103,{today}T09:00:00,D\n"
    );
    let header = v1::ImportHeader { list_date: today.clone(), covers: vec!["201".into()], ..header() };
    let result = run(&fake, header.clone(), &[("changes.txt", &changes)]).await.expect("changes applied");
    assert_eq!(result.kind, "changes");
    assert_eq!((result.processed, result.added, result.dropped, result.unchanged), (4, 1, 1, 2));
    assert_eq!(numbers(&fake, "federal"), [12_015_550_100, 12_015_550_102, 18_185_550_100]);
    assert_eq!(coverage_date(&fake, "201"), today);
    assert_eq!(coverage_date(&fake, "818"), base, "an area without changes keeps its date");
    let (_, content) = registry(&fake).active_version().map(|(id, content)| (id, content.clone())).expect("active");
    assert_eq!(content.by_area.values().sum::<u64>(), content.numbers);
    // Reimporting the changes, even with an old date, has no effect. Changes to an area without a full list, or mixed
    // with a full list, are rejected.
    for list_date in [today.as_str(), "2026-01-01"] {
        let again = v1::ImportHeader { list_date: list_date.into(), ..header.clone() };
        let again = run(&fake, again, &[("changes.txt", &changes)]).await.expect("changes applied");
        assert_eq!((again.added, again.dropped, again.unchanged, again.passed_over), (0, 0, 2, 2));
        assert!(again.notes.iter().any(|note| note.contains("active version: 2;")), "{:?}", again.notes);
        assert_eq!(coverage_date(&fake, "201"), today);
    }
    let other = v1::ImportHeader { covers: vec!["202".into()], ..header.clone() };
    let moved = changes.replace("201555", "202555");
    assert_eq!(
        run(&fake, other, &[("changes.txt", &moved)]).await.expect_err("not loaded").kind(),
        FailureKind::Precondition
    );
    let mixed = [("changes.txt", changes.as_str()), ("full.txt", "201,5550100\n")];
    let error = run(&fake, header.clone(), &mixed).await.expect_err("mixed");
    assert!(matches!(error, Error::MixedKinds(_)), "{error}");
}

#[tokio::test]
async fn change_list_after_a_gap_is_held() {
    let fake = FakeCluster::bootstrapped();
    run(&fake, header(), &[(FILE, "201,5550100\n201,5550101\n201,5550102\n")]).await.expect("imported");
    let list = |day: &str| format!("2015550101,{day}T08:00:00,D\n2015550103,{day}T09:00:00,A\n");
    let header = v1::ImportHeader { covers: vec!["201".into()], list_date: String::new(), ..header() };
    let header_for = |day: &str| v1::ImportHeader { list_date: day.into(), ..header.clone() };
    let error =
        run(&fake, header_for("2026-11-12"), &[("c.txt", &list("2026-11-12"))]).await.expect_err("2 days are missing");
    let Error::Held { version, failures, .. } = &error else { panic!("expected a held version: {error}") };
    assert!(matches!(failures[..], [SafetyFailure::Gap { .. }]), "{error}");
    let details = error.details().expect("details");
    assert_eq!((details.objections[0].kind.as_str(), details.objections[0].areas[0].as_str()), ("gap", "201"));
    assert_eq!(numbers(&fake, "federal").len(), 3);
    assert!(matches!(imports(&fake).activate("federal", *version, /* force */ false).await, Err(Error::Held { .. })));
    run(&fake, header_for("2026-11-10"), &[("a.txt", &list("2026-11-10"))]).await.expect("no gap");
    // The 2 remaining change lists can be imported together, in any order.
    let files = [("c.txt", list("2026-11-12")), ("b.txt", list("2026-11-11"))];
    let files = [(files[0].0, files[0].1.as_str()), (files[1].0, files[1].1.as_str())];
    run(&fake, header_for("2026-11-12"), &files).await.expect("no gap");
    assert_eq!(coverage_date(&fake, "201"), "2026-11-12");
}

#[tokio::test]
async fn older_list_is_held_and_forcing_is_recorded() {
    let fake = FakeCluster::bootstrapped();
    let file_name = |days_ago: i64| {
        let date = today().checked_sub(jiff::SignedDuration::from_hours(24 * days_ago)).expect("date in range");
        format!("{date}_201_x.txt")
    };
    run(&fake, v1::ImportHeader { list_date: String::new(), ..header() }, &[(&file_name(2), &list_of(200))])
        .await
        .expect("imported");
    let header = v1::ImportHeader { list_date: String::new(), ..header() };
    let dry = v1::ImportHeader { dry_run: true, ..header.clone() };
    let preview = run(&fake, dry, &[(&file_name(5), &list_of(201))]).await.expect("dry run should succeed");
    assert_eq!(preview.objections.len(), 1, "{:?}", preview.objections);
    let error = run(&fake, header.clone(), &[(&file_name(5), &list_of(201))]).await.expect_err("older");
    assert!(error.to_string().contains("area code 201: the list is dated"), "{error}");
    let forced = v1::ImportHeader { force: true, ..header };
    let result = run(&fake, forced, &[(&file_name(5), &list_of(201))]).await.expect("forced");
    assert!(result.forced && result.objections[0].kind == "older");
    let message = registry(&fake).sync.last().expect("recorded").message.clone();
    assert!(message.starts_with("forced: area code 201"), "{message}");
}

#[tokio::test]
async fn add_works_for_litigation_but_not_federal_lists() {
    let fake = FakeCluster::bootstrapped();
    fake.create_registry("people", dnc_core::registry::RegistryKind::Litigation);
    let add = v1::ImportHeader { registry: "people".into(), add: true, list_date: String::new(), ..header() };
    run(&fake, add.clone(), &[("a.txt", "2015550100\n8185550100\n")]).await.expect("first import");
    let second = run(&fake, add.clone(), &[("b.txt", "2015550100\n2125550100\n")]).await.expect("added");
    assert_eq!((second.added, second.dropped, second.numbers), (1, 0, 3));
    // The file name declares one area, while the active list covers all areas.
    let partial = run(&fake, add.clone(), &[(FILE, "201,5550101\n")]).await.expect("added");
    assert_eq!((partial.numbers, numbers(&fake, "people").len()), (4, 4));
    let federal = v1::ImportHeader { registry: "federal".into(), ..add };
    let error = run(&fake, federal, &[(FILE, "201,5550101\n")]).await.expect_err("federal lists reject additions");
    assert_eq!(error.kind(), FailureKind::Precondition);
}

#[tokio::test]
async fn replacing_every_number_of_a_short_list_is_held() {
    let fake = FakeCluster::bootstrapped();
    fake.create_registry("people", dnc_core::registry::RegistryKind::Litigation);
    let header = v1::ImportHeader { registry: "people".into(), list_date: String::new(), ..header() };
    let list = |lines: std::ops::Range<u32>| lines.map(|line| format!("201555{line:04}\n")).collect::<String>();
    run(&fake, header.clone(), &[("a.txt", &list(100..105))]).await.expect("first import");
    let error = run(&fake, header.clone(), &[("a.txt", &list(110..115))]).await.expect_err("every number is replaced");
    assert!(error.to_string().contains("the whole registry: removes 5 of 5 numbers"), "{error}");
    run(&fake, header, &[("a.txt", &list(102..108))]).await.expect("removing 2 numbers is allowed");
    assert_eq!(numbers(&fake, "people").len(), 6);
}

#[tokio::test]
async fn change_list_requires_active_version_and_coverage() {
    let fake = FakeCluster::bootstrapped();
    let changes = format!("2015550101,{}T08:00:00,A\n", yesterday());
    let covered = v1::ImportHeader { covers: vec!["201".into()], ..header() };
    let error = run(&fake, covered, &[("changes.txt", &changes)]).await.expect_err("no version");
    assert!(matches!(error, Error::Incompatible(_)), "{error}");
    let error = run(&fake, header(), &[("changes.txt", &changes)]).await.expect_err("no areas");
    assert!(matches!(error, Error::Coverage(_)), "{error}");
    assert!(registry(&fake).versions.is_empty());
}

#[tokio::test]
async fn excessive_shrinkage_is_held_until_forced() {
    let fake = FakeCluster::bootstrapped();
    run(&fake, header(), &[(FILE, &list_of(200))]).await.expect("imported");
    let before = registry(&fake).active.expect("active");
    let error = run(&fake, header(), &[(FILE, &list_of(100))]).await.expect_err("the list shrinks by 50%");
    let Error::Held { version, .. } = &error else {
        panic!("expected a held version: {error}");
    };
    assert_eq!(error.kind(), FailureKind::Precondition);
    let text = error.to_string();
    assert!(
        text.contains("area code 201: removes 100 of 200 numbers") && text.contains(&version.to_string()),
        "{text}"
    );
    let held = registry(&fake);
    assert_eq!((held.active, held.preloading), (Some(before), None));
    assert_eq!(numbers(&fake, "federal").len(), 200);
    assert_eq!(held.sync.last().expect("recorded").outcome, SyncOutcome::Held);
    let details = error.details().expect("details");
    assert_eq!((details.held_version, details.stopped.len(), details.objections.len()), (version.0, 2, 2));
    assert_eq!((details.stopped[0].before, details.stopped[0].after, details.stopped[0].dropped), (200, 100, 100));

    let imports = imports(&fake);
    let error = imports.activate("federal", *version, /* force */ false).await.expect_err("not forced");
    assert!(matches!(error, Error::Held { .. }));
    let activation = imports.activate("federal", *version, /* force */ true).await.expect("forced");
    assert_eq!((activation.version, activation.previous, activation.numbers), (*version, Some(before), 100));
    assert_eq!(fake.barriers().last(), Some(&activation.revision));
    assert_eq!(numbers(&fake, "federal").len(), 100);
    let again = imports.activate("federal", *version, /* force */ false).await.expect("already active");
    assert_eq!(again.version, *version);

    let result = run(&fake, forced_header(), &[(FILE, &list_of(300))]).await.expect("forced");
    assert!(result.forced && result.areas.iter().any(|area| area.stopped));
}

#[tokio::test]
async fn held_version_with_inactive_parent_cannot_be_activated() {
    let fake = FakeCluster::bootstrapped();
    run(&fake, header(), &[(FILE, &list_of(200))]).await.expect("imported");
    let Err(Error::Held { version, .. }) = run(&fake, header(), &[(FILE, &list_of(100))]).await else {
        panic!("expected a held version");
    };
    run(&fake, header(), &[(FILE, &list_of(201))]).await.expect("imported");
    let error = imports(&fake).activate("federal", version, /* force */ true).await.expect_err("outdated");
    assert!(matches!(error, Error::Outdated(_)));
    assert_eq!(numbers(&fake, "federal").len(), 201);
}

#[tokio::test]
async fn only_a_held_version_can_be_discarded() {
    let fake = FakeCluster::bootstrapped();
    let imports = imports(&fake);
    let first = run(&fake, header(), &[(FILE, "201,5550100\n")]).await.expect("imported");
    let Err(Error::Held { version, .. }) = run(&fake, header(), &[(FILE, "201,5550101\n")]).await else {
        panic!("a list that loses all of its numbers is held");
    };
    assert!(matches!(imports.discard_held("federal", VersionId(first.version)).await, Err(Error::NotHeld(_))));
    for _ in 0..2 {
        imports.discard_held("federal", version).await.expect("discarded");
    }
    assert!(imports.activate("federal", version, /* force */ true).await.is_err());
    assert_eq!(numbers(&fake, "federal"), [12_015_550_100]);
}

#[tokio::test]
async fn rollback_from_a_version_is_idempotent() {
    let fake = FakeCluster::bootstrapped();
    let imports = imports(&fake);
    assert!(matches!(imports.roll_back("federal", None).await, Err(Error::NoRollbackTarget(_))));
    let first = run(&fake, header(), &[(FILE, "201,5550100\n")]).await.expect("imported");
    let second = run(&fake, forced_header(), &[(FILE, "201,5550101\n")]).await.expect("imported");
    let from = Some(VersionId(second.version));
    for _ in 0..2 {
        let rollback = imports.roll_back("federal", from).await.expect("rolled back");
        assert_eq!(rollback.version.0, first.version);
        assert_eq!(numbers(&fake, "federal"), [12_015_550_100]);
    }
    assert!(matches!(imports.roll_back("federal", None).await, Err(Error::NoRollbackTarget(_))));
    let forward = imports.activate("federal", VersionId(second.version), false).await.expect("data is stored");
    assert_eq!(forward.previous, Some(VersionId(first.version)));
    assert_eq!(numbers(&fake, "federal"), [12_015_550_101]);
}

#[tokio::test(start_paused = true)]
async fn discarded_or_unready_version_cannot_be_activated() {
    let fake = FakeCluster::bootstrapped();
    let imports = imports(&fake);
    let first = run(&fake, header(), &[(FILE, "201,5550100\n")]).await.expect("imported");
    run(&fake, forced_header(), &[(FILE, "201,5550101\n")]).await.expect("imported");
    run(&fake, forced_header(), &[(FILE, "201,5550102\n")]).await.expect("imported");
    let unknown = imports.activate("federal", VersionId(99), /* force */ false).await.expect_err("unknown");
    assert_eq!(unknown.kind(), FailureKind::NotFound);
    fake.never_ready();
    let not_ready = imports.activate("federal", VersionId(first.version), false).await.expect_err("not ready");
    assert!(matches!(not_ready, Error::NotVerified(_)), "{not_ready}");
    assert_eq!(registry(&fake).preloading, None);
    fake.change(Change::Discard { registry: registry(&fake).id, version: VersionId(first.version) });
    let discarded = imports.activate("federal", VersionId(first.version), true).await.expect_err("discarded");
    assert_eq!(discarded.kind(), FailureKind::Aborted);
    assert_eq!(numbers(&fake, "federal"), [12_015_550_102]);
}

#[tokio::test(start_paused = true)]
async fn pruning_removes_old_versions_from_shards_and_catalog() {
    let fake = FakeCluster::bootstrapped();
    let mut versions = Vec::new();
    for line in 0..6 {
        let list = format!("201,555010{line}\n");
        versions.push(run(&fake, forced_header(), &[(FILE, &list)]).await.expect("imported").version);
    }
    let id = registry(&fake).id;
    let pruned = prune::prune(&fake.shared(), id).await.expect("pruned");
    assert_eq!(pruned.versions, 3);
    let after = registry(&fake);
    assert_eq!(after.versions.keys().map(|id| id.0).collect::<Vec<_>>(), versions[3..]);
    for old in &versions[..3] {
        assert_eq!(fake.block_count(VersionId(*old)), 0);
        assert!(after.versions.values().all(|version| !version.ancestry.contains(&VersionId(*old))));
    }
    assert_eq!(numbers(&fake, "federal"), [12_015_550_105]);
    assert_eq!(prune::prune(&fake.shared(), id).await.expect("nothing to do"), PruneStats::default());
}

#[tokio::test(start_paused = true)]
async fn held_and_staging_versions_survive_pruning() {
    let fake = FakeCluster::bootstrapped();
    for count in 200..204 {
        run(&fake, header(), &[(FILE, &list_of(count))]).await.expect("imported");
    }
    let Err(Error::Held { version: held, .. }) = run(&fake, header(), &[(FILE, &list_of(10))]).await else {
        panic!("expected a held version");
    };
    let slow = StagingVersion::start(&fake.shared(), &registry(&fake), 7, &Options::default().import)
        .await
        .expect("version started");
    prune::prune(&fake.shared(), registry(&fake).id).await.expect("pruned");
    assert!(fake.block_count(held) > 0);
    assert!(registry(&fake).versions.contains_key(&slow.version));
    imports(&fake).activate("federal", held, /* force */ true).await.expect("the held version is intact");
    assert_eq!(numbers(&fake, "federal").len(), 10);
}

#[tokio::test]
async fn dry_run_reports_without_writing() {
    let fake = FakeCluster::bootstrapped();
    run(&fake, header(), &[(FILE, &list_of(200))]).await.expect("imported");
    let (writes, revision) = (fake.written().len(), fake.snapshot().catalog.revision);
    let header = v1::ImportHeader { dry_run: true, ..header() };
    let result = run(&fake, header.clone(), &[(FILE, &list_of(100))]).await.expect("dry run should succeed");
    assert!(result.dry_run && result.areas.iter().all(|area| area.stopped));
    assert_eq!((result.areas[0].before, result.areas[0].after, result.numbers), (200, 100, 100));
    assert_eq!((result.files[0].format.as_str(), result.previews[0].rows.len()), ("ftc_flat", 5));
    assert_eq!(result.previews[0].rows[0].phone_number, "+12015550000");
    let changes = format!("2015550000,{}T08:00:00,D\n", today());
    let format = "change".to_owned();
    let header = v1::ImportHeader { covers: vec!["201".into()], list_date: today().to_string(), format, ..header };
    let result = run(&fake, header, &[("changes.txt", &changes)]).await.expect("dry run should succeed");
    assert_eq!((result.kind.as_str(), result.areas[0].after), ("changes", 199));
    assert_eq!(result.previews[0].rows[0].action, "delete");
    assert_eq!((fake.written().len(), fake.snapshot().catalog.revision), (writes, revision));
}

#[tokio::test]
async fn history_records_every_import_and_errors_locate_bad_lines() {
    let fake = FakeCluster::bootstrapped();
    run(&fake, header(), &[(FILE, "201,5550100\n")]).await.expect("imported");
    let error = run(&fake, header(), &[(FILE, "201,5550100\n201,555x100\n")]).await.expect_err("a bad line");
    let details = error.details().expect("details");
    assert_eq!((details.bad_lines[0].file.as_str(), details.bad_lines[0].line), (FILE, 2));
    let registry = registry(&fake);
    let outcomes: Vec<_> = registry.sync.history.iter().map(|record| (record.trigger, record.outcome)).collect();
    assert_eq!(outcomes, [(SyncTrigger::Import, SyncOutcome::Done), (SyncTrigger::Import, SyncOutcome::Failed)]);
    assert_eq!((registry.sync.history[0].added, registry.sync.history[0].version), (1, registry.active));
}

#[tokio::test(start_paused = true)]
async fn retried_start_reuses_the_version() {
    let fake = FakeCluster::bootstrapped();
    let federal = registry(&fake);
    fake.queue_proposal_loss(ProposalLoss::Response);
    let staging = StagingVersion::start(&fake.shared(), &federal, 7, &Options::default().import)
        .await
        .expect("the retry should succeed");
    let registry = registry(&fake);
    assert_eq!(registry.versions.keys().copied().collect::<Vec<_>>(), [staging.version]);
}

#[tokio::test]
async fn disabled_or_retired_registry_rejects_imports() {
    let fake = FakeCluster::bootstrapped();
    let federal = registry(&fake);
    let settings = dnc_core::registry::Settings { enabled: false, ..federal.settings.clone() };
    fake.change(Change::UpdateRegistry { registry: federal.id, edition: federal.edition, settings });
    let list = [(FILE, "201,5550100\n")];
    let error = run(&fake, header(), &list).await.expect_err("disabled");
    assert_eq!(error.kind(), FailureKind::Precondition);
    let fake = FakeCluster::bootstrapped();
    fake.create_registry("old", dnc_core::registry::RegistryKind::Partner);
    let id = fake.snapshot().catalog.registry_named("old").expect("registry exists").id;
    fake.change(Change::RetireRegistry { registry: id });
    let header = v1::ImportHeader { registry: "old".into(), ..header() };
    let error = run(&fake, header, &list).await.expect_err("retired");
    assert!(matches!(error, Error::Rejected(CatalogRejection::Retired)), "{error}");
}

#[tokio::test]
async fn synced_files_are_imported_like_uploads() {
    let fake = FakeCluster::bootstrapped();
    let imports = imports(&fake);
    let spool = Spool::create(&std::env::temp_dir()).expect("spool file created");
    let spool = spool.write(Bytes::from_static(b"201,5550100\n")).await.expect("data is stored");
    let file = spool.finish(FILE.into()).expect("data is stored");
    let (sender, _events) = mpsc::channel(10);
    let slot = imports.try_acquire_slot().expect("a slot should be free");
    let result = imports.run_downloaded(slot, header(), vec![file], Progress::new(sender)).await.expect("imported");
    assert_eq!(result.numbers, 1);
    assert!(registry(&fake).sync.history.is_empty(), "recording history is left to the sync");
    assert!(matches!(registry(&fake).active_version().expect("active").1.coverage, Coverage::Areas(_)));
}
