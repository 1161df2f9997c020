//! End-to-end sync tests, with fault injection in the list sources and the in-memory cluster.

mod http;
mod leases;
mod lookups;
mod s3;
mod server;
mod sftp;

use dnc_cluster::testing::FakeCluster;
use dnc_core::registry::{FetchSettings, SealedKey, Settings};

use dnc_remote::SyncOptions;

use super::*;

/// A list of 2 numbers in area code 201.
const LIST: &str = "201,5550100\n201,5550101\n";

/// An in-memory cluster and the sync service of one router.
struct Fixture {
    fake: FakeCluster,
    syncs: Syncs,
}

/// Short timeouts and retry delays that keep the tests fast.
fn options() -> SyncOptions {
    SyncOptions {
        settle_s: 0,
        idle_ms: 300,
        connect_ms: 5_000,
        attempts: 3,
        pause_ms: 1,
        max_pause_ms: 2,
        lookup_ms: 500,
        ..SyncOptions::default()
    }
}

/// Returns the file name that the National DNC Registry would give yesterday's list for `area`.
fn list_name(area: &str) -> String {
    let yesterday = clock::today().yesterday().expect("date in range");
    format!("{yesterday}_{area}_x.txt")
}

// === impl Fixture ===

impl Fixture {
    /// Creates a cluster whose `federal` registry syncs from `url`.
    fn new(url: &str, options: SyncOptions) -> Self {
        Self::with_cluster(FakeCluster::bootstrapped(), url, options)
    }

    fn with_cluster(fake: FakeCluster, url: &str, sync: SyncOptions) -> Self {
        let mut options = Options { sync, ..Options::default() };
        options.import.max_bytes = 100_000;
        let (options, stop) = (Arc::new(options), CancellationToken::new());
        let imports = Imports::new(fake.shared(), Arc::clone(&options), stop.clone());
        let syncs = Syncs::new(fake.shared(), imports, options, Secrets::default(), stop).with_address("r1:1");
        let fixture = Self { fake, syncs };
        fixture.update_fetch(|fetch| fetch.url = url.into());
        fixture
    }

    /// Stores an encrypted key for the source.
    fn with_key(self, key: &str) -> Self {
        let secrets = crate::test_secrets(7);
        let encrypted: SealedKey = secrets.seal(self.registry().id, key).expect("encrypted");
        self.update_fetch(|fetch| fetch.key = Some(encrypted));
        Self { syncs: self.syncs.with_secrets(secrets), ..self }
    }

    fn registry(&self) -> Registry {
        self.fake.snapshot().catalog.registry_named("federal").expect("registry exists").clone()
    }

    /// Updates the fetch settings of the `federal` registry. `edition` is its resource version.
    fn update_fetch(&self, change: impl FnOnce(&mut FetchSettings)) {
        let registry = self.registry();
        let empty = FetchSettings { url: String::new(), lookup_url: String::new(), key: None };
        let mut fetch = registry.settings.fetch.clone().unwrap_or(empty);
        change(&mut fetch);
        // Effectively disable the rate limit.
        let settings = Settings { fetch: Some(fetch), rate_limit: u16::MAX, ..registry.settings };
        self.fake.change(Change::UpdateRegistry { registry: registry.id, edition: registry.edition, settings });
    }

    /// Runs a sync to completion and returns its history record.
    async fn sync(&self) -> SyncRecord {
        let handle = self.syncs.start("federal").await.expect("started");
        self.syncs.wait(&handle, MAX_WAIT).await.expect("the sync should finish")
    }

    /// Counts the numbers in the active version.
    fn listed_count(&self) -> usize {
        self.fake.numbers("federal").len()
    }
}

#[tokio::test]
async fn directory_files_are_imported_together_and_once() {
    let dir = tempfile::tempdir().expect("temp dir");
    let write = |name: &str, content: &str| std::fs::write(dir.path().join(name), content).expect("written");
    let fixture = Fixture::new(&format!("file://{}", dir.path().display()), options());
    let empty = fixture.sync().await;
    assert_eq!((empty.outcome, empty.message.as_str()), (SyncOutcome::Skipped, "the source has no list yet"));

    write(&list_name("201"), LIST);
    write(&list_name("818"), "818,5550100\n");
    write("half.txt.part", "201,55501");
    let first = fixture.sync().await;
    assert_eq!((first.outcome, first.added, first.removed), (SyncOutcome::Done, 3, 0), "{first:?}");
    assert_eq!((first.trigger, first.version), (SyncTrigger::Request, fixture.registry().active));

    let again = fixture.sync().await;
    assert_eq!(again.outcome, SyncOutcome::Skipped, "{again:?}");
    assert!(again.message.contains("is up to date"), "{}", again.message);

    write(&list_name("201"), "201,5550101\n");
    let changed = fixture.sync().await;
    assert_eq!((changed.outcome, changed.removed, fixture.listed_count()), (SyncOutcome::Done, 1, 2), "{changed:?}");
}

#[tokio::test]
async fn invalid_list_keeps_active_version_and_reports_the_line() {
    let dir = tempfile::tempdir().expect("temp dir");
    let write = |content: &str| std::fs::write(dir.path().join(list_name("201")), content).expect("written");
    let fixture = Fixture::new(&format!("file://{}", dir.path().display()), options());
    write(LIST);
    assert_eq!(fixture.sync().await.outcome, SyncOutcome::Done);
    write("201,5550100\n201,555x1999\n");
    let bad = fixture.sync().await;
    assert_eq!((bad.outcome, fixture.listed_count()), (SyncOutcome::Failed, 2), "{bad:?}");
    assert!(bad.message.contains("line 2") && !bad.message.contains("x1999"), "{}", bad.message);
    assert_eq!(fixture.registry().state_at(u64::MAX), dnc_core::registry::RegistryState::Error);
    write(LIST);
    assert_eq!(fixture.sync().await.outcome, SyncOutcome::Skipped);
}

#[tokio::test]
async fn only_a_registry_that_has_a_source_and_is_active_is_synced() {
    let fixture = Fixture::new("file:///nowhere", options());
    assert!(matches!(fixture.syncs.start("nobody").await, Err(Error::UnknownRegistry)));
    assert!(matches!(fixture.syncs.start("internal").await, Err(Error::OptOutRegistry(_))));
    fixture.fake.create_registry("tx", RegistryKind::State);
    assert!(matches!(fixture.syncs.start("tx").await, Err(Error::NoSource(_))));
    assert!(matches!(
        fixture.syncs.start_all(RegistryKind::State, Some("TX")).await,
        Err(Error::NoMatchingRegistry(_))
    ));
    let registry = fixture.registry();
    let settings = Settings { enabled: false, ..registry.settings.clone() };
    fixture.fake.change(Change::UpdateRegistry { registry: registry.id, edition: registry.edition, settings });
    assert!(matches!(fixture.syncs.start("1").await, Err(Error::Inactive(_))));
}

#[tokio::test]
async fn start_all_matches_type_and_jurisdiction() {
    let dir = tempfile::tempdir().expect("temp dir");
    let fixture = Fixture::new(&format!("file://{}", dir.path().display()), options());
    let started = fixture.syncs.start_all(RegistryKind::Federal, None).await.expect("started");
    assert_eq!(started.len(), 1);
    assert!(same_jurisdiction("TX", "us-tx") && same_jurisdiction("US-TX", "tx") && !same_jurisdiction("TX", "T"));
}

fn days_ago(days: i64) -> jiff::civil::Date {
    clock::today().checked_sub(jiff::SignedDuration::from_hours(24 * days)).expect("date in range")
}

#[tokio::test]
async fn change_lists_apply_in_order_and_a_gap_is_held() {
    let dir = tempfile::tempdir().expect("temp dir");
    let write = |name: String, content: &str| std::fs::write(dir.path().join(name), content).expect("written");
    let write_changes = |days: i64, lines: &[(u32, char)]| {
        let line = |(line, action): &(u32, char)| format!("201555{line:04},{}T12:00:00,{action}\n", days_ago(days));
        write(format!("{}_201_new.txt", days_ago(days)), &lines.iter().map(line).collect::<String>());
    };
    let fixture = Fixture::new(&format!("file://{}", dir.path().display()), options());
    write(format!("{}_201_full.txt", days_ago(9)), "201,5550100\n201,5550101\n201,5550102\n");
    // An older full list that is still in the directory.
    write(format!("{}_201_full.txt", days_ago(20)), "201,5550199\n");
    write_changes(8, &[(103, 'A'), (104, 'A')]);
    write_changes(7, &[(104, 'D'), (105, 'A')]);
    let first = fixture.sync().await;
    assert_eq!((first.outcome, fixture.listed_count()), (SyncOutcome::Done, 5), "{first:?}");
    let again = fixture.sync().await;
    assert_eq!(again.outcome, SyncOutcome::Skipped, "{again:?}");

    write_changes(5, &[(100, 'D'), (107, 'A')]);
    let held = fixture.sync().await;
    assert_eq!((held.outcome, fixture.listed_count()), (SyncOutcome::Held, 5), "{held:?}");
    assert!(held.message.contains("a change list may be missing"), "{}", held.message);
    assert_eq!(fixture.sync().await.outcome, SyncOutcome::Skipped, "a held list must not be reimported");
    write_changes(6, &[(106, 'A')]);
    let gap_filled = fixture.sync().await;
    assert_eq!((gap_filled.outcome, fixture.listed_count()), (SyncOutcome::Done, 6), "{gap_filled:?}");
}

#[tokio::test]
async fn files_are_merged_and_only_the_newest_dated_one_is_used() {
    let dir = tempfile::tempdir().expect("temp dir");
    let write = |name: &str, content: &str| std::fs::write(dir.path().join(name), content).expect("written");
    let fixture = Fixture::new("file:///nowhere", options());
    fixture.fake.create_registry("people", RegistryKind::Litigation);
    let people = || fixture.fake.snapshot().catalog.registry_named("people").expect("registry exists").clone();
    let url = format!("file://{}", dir.path().display());
    let fetch = FetchSettings { url, lookup_url: String::new(), key: None };
    let settings = Settings { fetch: Some(fetch), rate_limit: 1_000, ..people().settings };
    fixture.fake.change(Change::UpdateRegistry { registry: people().id, edition: people().edition, settings });
    let sync = async || {
        let handle = fixture.syncs.start("people").await.expect("started");
        fixture.syncs.wait(&handle, MAX_WAIT).await.expect("the sync should finish")
    };
    write("east.csv", "phone\n2015550100\n2015550101\n");
    write("west.csv", "phone\n2135550100\n2135550101\n2135550102\n");
    write("north-2026-11-02.csv", "phone\n2075550100\n2075550101\n");
    write("north-2026-11-09.csv", "phone\n2075550101\n2075550102\n");
    let first = sync().await;
    assert_eq!((first.outcome, first.added), (SyncOutcome::Done, 7), "{first:?}");
    assert_eq!(sync().await.outcome, SyncOutcome::Skipped);
    // The numbers of a deleted file stay listed until an operator forces the new version.
    std::fs::remove_file(dir.path().join("west.csv")).expect("removed");
    let held = sync().await;
    assert_eq!((held.outcome, fixture.fake.numbers("people").len()), (SyncOutcome::Held, 7), "{held:?}");
}

#[tokio::test]
async fn file_name_pattern_selects_the_newest_state_list() {
    let dir = tempfile::tempdir().expect("temp dir");
    let write = |name: String, content: &str| std::fs::write(dir.path().join(name), content).expect("written");
    let fixture = Fixture::new("file:///nowhere", options());
    fixture.fake.create_registry("tx", RegistryKind::State);
    let texas = || fixture.fake.snapshot().catalog.registry_named("tx").expect("registry exists").clone();
    let url = format!("file://{}", dir.path().display());
    let fetch = Some(FetchSettings { url, lookup_url: String::new(), key: None });
    let reading = dnc_core::registry::ParseSettings {
        names: Some("no call {date:%m%d%Y}".parse().expect("valid pattern")),
        covers: Some(dnc_core::number::area::AreaSet::Only(["214".parse().expect("valid area code")].into())),
        ..Default::default()
    };
    let settings = Settings { jurisdiction: "TX".into(), fetch, reading, rate_limit: 1_000, ..texas().settings };
    fixture.fake.change(Change::UpdateRegistry { registry: texas().id, edition: texas().edition, settings });
    let file_name = |days: i64| format!("no call {}.csv", days_ago(days).strftime("%m%d%Y"));
    write(file_name(100), "phone\n2145550100\n2145550101\n");
    write(file_name(9), "phone\n2145550101\n2145550102\n2145550103\n");
    let handle = fixture.syncs.start("tx").await.expect("started");
    let record = fixture.syncs.wait(&handle, MAX_WAIT).await.expect("the sync should finish");
    assert_eq!((record.outcome, record.added), (SyncOutcome::Done, 3), "expected only the newest file: {record:?}");
    assert_eq!(texas().active_version().expect("active").1.coverage.oldest_list_date(), Some(days_ago(9)));
}

#[tokio::test]
async fn numeric_name_takes_precedence_over_registry_id() {
    let fixture = Fixture::new("file:///lists", options());
    let name = fixture.registry().id.0.to_string();
    fixture.fake.change(Change::CreateRegistry(dnc_core::catalog::NewRegistry::named(&name, RegistryKind::Partner)));
    assert_eq!(fixture.syncs.find_registry(&name).await.expect("the registry exists").name, name);
}
