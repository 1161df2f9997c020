use dnc_core::catalog::testing::{CONFIG, register_node};
use dnc_core::catalog::{BootstrapConfig, Catalog, Change, Decision, NewRegistry};
use dnc_core::registry::RegistryKind;
use dnc_meta_client::CatalogCache;
use dnc_meta_client::apply_event;
use futures::FutureExt;
use proptest::prelude::*;

use super::*;

/// Applies and publishes a change as the state machine does.
fn propose(published: &PublishedCatalog, change: &Change) -> Decision {
    let before = published.catalog();
    let mut catalog = before.as_ref().clone();
    let decision = catalog.apply(change.clone());
    if catalog.revision != before.revision {
        published.publish(catalog, codec::encode(change));
    }
    decision
}

fn bootstrap(cluster: u128) -> Change {
    Change::Bootstrap(BootstrapConfig { cluster, shards: 16, ..CONFIG })
}

fn register(incarnation: u128) -> Change {
    register_node(incarnation, &incarnation.to_string())
}

fn kind(event: &WatchEvent) -> &'static str {
    match event.event {
        Some(Event::Snapshot(_)) => "snapshot",
        Some(Event::Change(_)) => "change",
        Some(Event::Alive(_)) => "alive",
        None => "nothing",
    }
}

/// Returns the next event if one is ready immediately.
async fn try_next(updates: &mut CatalogWatch) -> Option<WatchEvent> {
    // Reset tokio's cooperative budget, or a poll that exceeds it would look like an empty stream.
    tokio::task::yield_now().await;
    updates.next().now_or_never()
}

/// Applies all ready events to `cache`, and returns their kinds.
async fn drain(updates: &mut CatalogWatch, cache: &CatalogCache) -> Vec<&'static str> {
    let mut kinds = Vec::new();
    while let Some(event) = try_next(updates).await {
        kinds.push(kind(&event));
        apply_event(cache, event).expect("the event should apply");
    }
    kinds
}

#[tokio::test]
async fn a_watcher_gets_a_snapshot_and_then_every_change() {
    let published = Arc::new(PublishedCatalog::new(1));
    propose(&published, &bootstrap(7));
    let (mut updates, cache) = (published.watch_after(0), CatalogCache::new());
    propose(&published, &register(1));
    // A change between subscribing and the first read is in the snapshot, and is not sent again.
    assert_eq!(drain(&mut updates, &cache).await, ["snapshot"]);
    propose(&published, &register(2));
    propose(&published, &register(2));
    propose(&published, &register(3));
    assert_eq!(drain(&mut updates, &cache).await, ["change", "change"]);
    assert_eq!(cache.get().catalog, *published.catalog());
}

#[tokio::test]
async fn up_to_date_watcher_gets_no_snapshot() {
    let published = Arc::new(PublishedCatalog::new(1));
    propose(&published, &bootstrap(7));
    let cache = CatalogCache::new();
    cache.offer(published.catalog().as_ref().clone()).expect("the catalog should be accepted");
    let mut updates = published.watch_after(1);
    assert_eq!(drain(&mut updates, &cache).await, [""; 0]);
    propose(&published, &register(1));
    assert_eq!(drain(&mut updates, &cache).await, ["change"]);
}

#[tokio::test]
async fn watcher_ahead_of_voter_gets_only_new_changes() {
    let ahead = Arc::new(PublishedCatalog::new(1));
    let behind = Arc::new(PublishedCatalog::new(2));
    let changes = [bootstrap(7), register(1), register(2), register(3)];
    for change in &changes {
        propose(&ahead, change);
    }
    propose(&behind, &changes[0]);
    let cache = CatalogCache::new();
    drain(&mut ahead.watch_after(0), &cache).await;
    let mut updates = behind.watch_after(4);
    assert_eq!(drain(&mut updates, &cache).await, [""; 0]);
    for change in &changes[1..] {
        propose(&behind, change);
    }
    propose(&behind, &register(4));
    assert_eq!(drain(&mut updates, &cache).await, ["change"]);
    assert_eq!(cache.get().catalog, *behind.catalog());
}

#[tokio::test]
async fn slow_watcher_gets_snapshot_instead_of_backlog() {
    let published = Arc::new(PublishedCatalog::with_capacity(1, 4));
    propose(&published, &bootstrap(7));
    let (mut updates, cache) = (published.watch_after(0), CatalogCache::new());
    assert_eq!(drain(&mut updates, &cache).await, ["snapshot"]);
    for incarnation in 0..500 {
        propose(&published, &register(incarnation));
    }
    // At most the last 4 of the 500 changes are still buffered, and the snapshot contains them all.
    assert_eq!(drain(&mut updates, &cache).await, ["snapshot"]);
    assert_eq!(cache.get().catalog, *published.catalog());
    propose(&published, &register(1_000));
    assert_eq!(drain(&mut updates, &cache).await, ["change"]);
}

#[tokio::test]
async fn reloaded_catalog_is_sent_as_snapshot() {
    let published = Arc::new(PublishedCatalog::new(1));
    propose(&published, &bootstrap(7));
    let (mut updates, cache) = (published.watch_after(0), CatalogCache::new());
    drain(&mut updates, &cache).await;
    let mut catalog = published.catalog().as_ref().clone();
    catalog.apply(register(1));
    catalog.apply(register(2));
    published.replace(catalog.clone());
    assert_eq!(drain(&mut updates, &cache).await, ["snapshot"]);
    // Reloading the same catalog, as a restarted replica does, produces no event.
    published.replace(catalog);
    assert_eq!(drain(&mut updates, &cache).await, [""; 0]);
    assert_eq!(cache.get().catalog, *published.catalog());
}

#[test]
fn change_after_gap_is_rejected() {
    let cache = CatalogCache::new();
    let event = |from_revision| WatchEvent {
        event: Some(Event::Change(dnc_proto::internal::CatalogChange {
            from_revision,
            change: codec::encode(&bootstrap(7)),
        })),
    };
    assert!(apply_event(&cache, event(1)).is_err());
    apply_event(&cache, event(0)).expect("the event should apply");
    apply_event(&cache, event(0)).expect("a duplicate should be ignored");
    assert_eq!(cache.get().catalog.revision, 1);
}

/// One step of a randomized history.
#[derive(Clone, Debug)]
enum Action {
    Propose(Box<Change>),
    /// The replica reloads its whole catalog.
    Reload,
    /// The watcher reads this many events.
    Read(usize),
    /// The watcher reconnects at its current revision.
    Reconnect,
}

fn any_action() -> impl Strategy<Value = Action> {
    let change = prop_oneof![
        Just(bootstrap(7)),
        (0u128..20).prop_map(register),
        (0u8..6)
            .prop_map(|name| { Change::CreateRegistry(NewRegistry::named(&format!("r{name}"), RegistryKind::State)) }),
        (1u32..7, 0u128..10).prop_map(|(registry, import_id)| Change::BeginVersion {
            registry: dnc_core::base::ids::RegistryId(registry),
            import_id,
            now_ms: 1,
        }),
        (1u32..7, 1u64..20).prop_map(|(registry, version)| Change::Discard {
            registry: dnc_core::base::ids::RegistryId(registry),
            version: dnc_core::base::ids::VersionId(version),
        }),
    ];
    prop_oneof![
        8 => change.prop_map(|change| Action::Propose(Box::new(change))),
        1 => Just(Action::Reload),
        4 => (1usize..4).prop_map(Action::Read),
        1 => Just(Action::Reconnect),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]
    #[test]
    fn replayed_catalog_matches_committed_catalog(
        steps in proptest::collection::vec(any_action(), 1..120),
        capacity in 1usize..6,
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .expect("a runtime");
        runtime.block_on(async {
            let published = Arc::new(PublishedCatalog::with_capacity(1, capacity));
            let mut history = vec![Catalog::default()];
            let cache = CatalogCache::new();
            let mut updates = published.watch_after(0);
            for step in steps {
                match step {
                    Action::Propose(change) => {
                        propose(&published, &change);
                    }
                    Action::Reload => published.replace(published.catalog().as_ref().clone()),
                    Action::Reconnect => updates = published.watch_after(cache.get().catalog.revision),
                    Action::Read(events) => {
                        for _ in 0..events {
                            let before = cache.get().catalog.revision;
                            if let Some(event) = try_next(&mut updates).await {
                                apply_event(&cache, event).expect("no gap");
                            }
                            assert!(cache.get().catalog.revision >= before);
                        }
                    }
                }
                let current = published.catalog();
                if current.revision as usize == history.len() {
                    history.push(current.as_ref().clone());
                }
                // The watcher's catalog always equals the committed catalog of that revision.
                let snapshot = cache.get();
                assert_eq!(snapshot.catalog, history[snapshot.catalog.revision as usize]);
            }
            drain(&mut updates, &cache).await;
            assert_eq!(cache.get().catalog, *published.catalog());
        });
    }
}
