//! Whole syncs against sources that fail on demand, into a cluster that fails on demand.

mod claims;
mod http;
mod lookups;
mod s3;
mod server;
mod sftp;

use dnc_cluster::testing::Fake;
use dnc_core::registry::{Fetch, SealedKey, Settings};

use dnc_remote::SyncOptions;

use super::*;

/// Two numbers of area 201.
const LIST: &str = "201,5550100\n201,5550101\n";

/// What a test syncs.
struct Bench {
    fake: Fake,
    syncs: Syncs,
}

/// Limits that make a test end soon.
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

/// The name of a list of yesterday for an area, as the national registry gives it.
fn list_name(area: &str) -> String {
    let yesterday = clock::today().yesterday().expect("there is one");
    format!("{yesterday}_{area}_x.txt")
}

// === impl Bench ===

impl Bench {
    /// A cluster whose registry `federal` has this source.
    fn new(url: &str, options: SyncOptions) -> Self {
        Self::on(Fake::founded(), url, options)
    }

    fn on(fake: Fake, url: &str, sync: SyncOptions) -> Self {
        let mut options = Options { sync, ..Options::default() };
        options.import.max_bytes = 100_000;
        let (options, stop) = (Arc::new(options), CancellationToken::new());
        let imports = Imports::new(fake.shared(), Arc::clone(&options), stop.clone());
        let syncs = Syncs::new(fake.shared(), imports, options, Secrets::default(), stop).on_router("r1:1");
        let bench = Self { fake, syncs };
        bench.set(|fetch| fetch.url = url.into());
        bench
    }

    /// The same, with a key for its source.
    fn with_key(self, key: &str) -> Self {
        let secrets = crate::test_secrets(7);
        let sealed: SealedKey = secrets.seal(self.registry().id, key).expect("sealed");
        self.set(|fetch| fetch.key = Some(sealed));
        Self { syncs: self.syncs.with_secrets(secrets), ..self }
    }

    fn registry(&self) -> Registry {
        self.fake.known().catalog.registry_named("federal").expect("founded").clone()
    }

    /// Changes where lists come from.
    fn set(&self, change: impl FnOnce(&mut Fetch)) {
        let registry = self.registry();
        let none = Fetch { url: String::new(), lookup_url: String::new(), key: None };
        let mut fetch = registry.settings.fetch.clone().unwrap_or(none);
        change(&mut fetch);
        // As fast as it can be.
        let settings = Settings { fetch: Some(fetch), rate_limit: u16::MAX, ..registry.settings };
        self.fake.change(Change::UpdateRegistry { registry: registry.id, edition: registry.edition, settings });
    }

    /// Syncs, and gives what came of it.
    async fn sync(&self) -> SyncRecord {
        let started = self.syncs.start("federal").await.expect("started");
        self.syncs.wait(&started, MAX_WAIT).await.expect("ended in time")
    }

    /// Numbers of the active version.
    fn numbers(&self) -> usize {
        self.fake.numbers("federal").len()
    }
}

#[tokio::test]
async fn files_put_into_a_folder_are_loaded_once_and_together() {
    let folder = tempfile::tempdir().expect("a folder");
    let put = |name: &str, content: &str| std::fs::write(folder.path().join(name), content).expect("written");
    let bench = Bench::new(&format!("file://{}", folder.path().display()), options());
    let nothing = bench.sync().await;
    assert_eq!((nothing.outcome, nothing.message.as_str()), (Outcome::Skipped, "the source has no list yet"));

    put(&list_name("201"), LIST);
    put(&list_name("818"), "818,5550100\n");
    put("half.txt.part", "201,55501");
    let first = bench.sync().await;
    assert_eq!((first.outcome, first.added, first.removed), (Outcome::Done, 3, 0), "{first:?}");
    assert_eq!((first.trigger, first.version), (Trigger::Request, bench.registry().active));

    let again = bench.sync().await;
    assert_eq!(again.outcome, Outcome::Skipped, "{again:?}");
    assert!(again.message.contains("is up to date"), "{}", again.message);

    put(&list_name("201"), "201,5550101\n");
    let changed = bench.sync().await;
    assert_eq!((changed.outcome, changed.removed, bench.numbers()), (Outcome::Done, 1, 2), "{changed:?}");
}

#[tokio::test]
async fn a_bad_list_leaves_the_one_before_and_says_where_it_is_bad() {
    let folder = tempfile::tempdir().expect("a folder");
    let put = |content: &str| std::fs::write(folder.path().join(list_name("201")), content).expect("written");
    let bench = Bench::new(&format!("file://{}", folder.path().display()), options());
    put(LIST);
    assert_eq!(bench.sync().await.outcome, Outcome::Done);
    put("201,5550100\n201,555x1999\n");
    let bad = bench.sync().await;
    assert_eq!((bad.outcome, bench.numbers()), (Outcome::Failed, 2), "{bad:?}");
    assert!(bad.message.contains("line 2") && !bad.message.contains("x1999"), "{}", bad.message);
    assert_eq!(bench.registry().state_at(u64::MAX), dnc_core::registry::RegistryState::Error);
    put(LIST);
    assert_eq!(bench.sync().await.outcome, Outcome::Skipped);
}

#[tokio::test]
async fn only_a_registry_that_has_a_source_and_is_active_is_synced() {
    let bench = Bench::new("file:///nowhere", options());
    assert!(matches!(bench.syncs.start("nobody").await, Err(Error::UnknownRegistry)));
    assert!(matches!(bench.syncs.start("internal").await, Err(Error::Live(_))));
    bench.fake.registry("tx", RegistryKind::State);
    assert!(matches!(bench.syncs.start("tx").await, Err(Error::NoSource(_))));
    assert!(matches!(bench.syncs.start_all(RegistryKind::State, Some("TX")).await, Err(Error::NoneOfThem(_))));
    let registry = bench.registry();
    let settings = Settings { enabled: false, ..registry.settings.clone() };
    bench.fake.change(Change::UpdateRegistry { registry: registry.id, edition: registry.edition, settings });
    assert!(matches!(bench.syncs.start("1").await, Err(Error::Inactive(_))));
}

#[tokio::test]
async fn registries_are_started_by_type_and_place() {
    let folder = tempfile::tempdir().expect("a folder");
    let bench = Bench::new(&format!("file://{}", folder.path().display()), options());
    let started = bench.syncs.start_all(RegistryKind::Federal, None).await.expect("started");
    assert_eq!(started.len(), 1);
    assert!(same_place("TX", "us-tx") && same_place("US-TX", "tx") && !same_place("TX", "T"));
}

/// The day so many days ago.
fn day(ago: i64) -> jiff::civil::Date {
    clock::today().checked_sub(jiff::SignedDuration::from_hours(24 * ago)).expect("a day")
}

#[tokio::test]
async fn all_change_lists_are_applied_in_their_order_and_a_gap_among_them_is_held() {
    let folder = tempfile::tempdir().expect("a folder");
    let put = |name: String, content: &str| std::fs::write(folder.path().join(name), content).expect("written");
    let changes = |ago: i64, lines: &[(u32, char)]| {
        let line = |(line, action): &(u32, char)| format!("201555{line:04},{}T12:00:00,{action}\n", day(ago));
        put(format!("{}_201_new.txt", day(ago)), &lines.iter().map(line).collect::<String>());
    };
    let bench = Bench::new(&format!("file://{}", folder.path().display()), options());
    put(format!("{}_201_full.txt", day(9)), "201,5550100\n201,5550101\n201,5550102\n");
    // An older one, as folders keep them.
    put(format!("{}_201_full.txt", day(20)), "201,5550199\n");
    changes(8, &[(103, 'A'), (104, 'A')]);
    changes(7, &[(104, 'D'), (105, 'A')]);
    let first = bench.sync().await;
    assert_eq!((first.outcome, bench.numbers()), (Outcome::Done, 5), "{first:?}");
    let again = bench.sync().await;
    assert_eq!(again.outcome, Outcome::Skipped, "{again:?}");

    changes(5, &[(100, 'D'), (107, 'A')]);
    let held = bench.sync().await;
    assert_eq!((held.outcome, bench.numbers()), (Outcome::Held, 5), "{held:?}");
    assert!(held.message.contains("a change list may be missing"), "{}", held.message);
    assert_eq!(bench.sync().await.outcome, Outcome::Skipped, "it waits, and is not loaded again");
    changes(6, &[(106, 'A')]);
    let joined = bench.sync().await;
    assert_eq!((joined.outcome, bench.numbers()), (Outcome::Done, 6), "{joined:?}");
}

#[tokio::test]
async fn files_that_stand_beside_each_other_are_loaded_together_and_dated_ones_follow_each_other() {
    let folder = tempfile::tempdir().expect("a folder");
    let put = |name: &str, content: &str| std::fs::write(folder.path().join(name), content).expect("written");
    let bench = Bench::new("file:///nowhere", options());
    bench.fake.registry("people", RegistryKind::Litigation);
    let people = || bench.fake.known().catalog.registry_named("people").expect("made").clone();
    let url = format!("file://{}", folder.path().display());
    let fetch = Fetch { url, lookup_url: String::new(), key: None };
    let settings = Settings { fetch: Some(fetch), rate_limit: 1_000, ..people().settings };
    bench.fake.change(Change::UpdateRegistry { registry: people().id, edition: people().edition, settings });
    let sync = async || {
        let started = bench.syncs.start("people").await.expect("started");
        bench.syncs.wait(&started, MAX_WAIT).await.expect("ended")
    };
    put("east.csv", "phone\n2015550100\n2015550101\n");
    put("west.csv", "phone\n2135550100\n2135550101\n2135550102\n");
    put("north-2026-11-02.csv", "phone\n2075550100\n2075550101\n");
    put("north-2026-11-09.csv", "phone\n2075550101\n2075550102\n");
    let first = sync().await;
    assert_eq!((first.outcome, first.added), (Outcome::Done, 7), "{first:?}");
    assert_eq!(sync().await.outcome, Outcome::Skipped);
    // A file is gone: what it held stays listed until somebody says so.
    std::fs::remove_file(folder.path().join("west.csv")).expect("removed");
    let held = sync().await;
    assert_eq!((held.outcome, bench.fake.numbers("people").len()), (Outcome::Held, 7), "{held:?}");
}

#[tokio::test]
async fn lists_of_a_state_are_told_apart_by_the_pattern_that_is_set_for_their_names() {
    let folder = tempfile::tempdir().expect("a folder");
    let put = |name: String, content: &str| std::fs::write(folder.path().join(name), content).expect("written");
    let bench = Bench::new("file:///nowhere", options());
    bench.fake.registry("tx", RegistryKind::State);
    let texas = || bench.fake.known().catalog.registry_named("tx").expect("made").clone();
    let url = format!("file://{}", folder.path().display());
    let fetch = Some(Fetch { url, lookup_url: String::new(), key: None });
    let reading = dnc_core::registry::Reading {
        names: Some("no call {date:%m%d%Y}".parse().expect("a pattern")),
        covers: Some(dnc_core::tenant::AreaSet::These(["214".parse().expect("an area")].into())),
        ..Default::default()
    };
    let settings = Settings { jurisdiction: "TX".into(), fetch, reading, rate_limit: 1_000, ..texas().settings };
    bench.fake.change(Change::UpdateRegistry { registry: texas().id, edition: texas().edition, settings });
    let named = |ago: i64| format!("no call {}.csv", day(ago).strftime("%m%d%Y"));
    put(named(100), "phone\n2145550100\n2145550101\n");
    put(named(9), "phone\n2145550101\n2145550102\n2145550103\n");
    let started = bench.syncs.start("tx").await.expect("started");
    let done = bench.syncs.wait(&started, MAX_WAIT).await.expect("ended");
    assert_eq!((done.outcome, done.added), (Outcome::Done, 3), "the newest alone: {done:?}");
    assert_eq!(texas().active_version().expect("active").1.coverage.oldest(), Some(day(9)));
}
