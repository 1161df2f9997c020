//! Subscriptions, on a cluster in one map and a clock that waits for nothing.

use std::time::Duration;

use dnc_cluster::testing::{Fake, clear, listed, number};
use dnc_core::catalog::Change;
use dnc_core::feed::{FeedEntry, OptOutChange, OptOutState};
use dnc_core::ids::{RegistryId, RequestId, ShardId};
use dnc_core::registry::{Outcome, SyncRecord, Trigger};
use dnc_core::suppression::{Origin, Scope};
use dnc_core::tenant::DEFAULT_TENANT_ID;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::*;

pub fn events(fake: &Fake, options: &EventOptions) -> Events {
    Events::new(fake.shared(), options, CancellationToken::new())
}

/// Opt-outs of some lines of an area, in one entry of one shard.
pub fn publish(fake: &Fake, tenant: TenantId, area: u32, lines: std::ops::Range<u32>) {
    publish_as(fake, tenant, area, lines, OptOutState::Added);
}

/// The same for any change of them.
pub fn publish_as(fake: &Fake, tenant: TenantId, area: u32, lines: std::ops::Range<u32>, state: OptOutState) {
    let (scope, origin) = (Scope::Tenant, Origin::Consumer);
    let change =
        OptOutChange { tenant, registry: RegistryId(2), scope, origin, expires_ms: None, state, others_remain: None };
    let mut entry = FeedEntry { at_ms: 1_000, items: Vec::new() };
    lines.for_each(|line| entry.add(change.clone(), number(&format!("{area}555{line:04}")), RequestId(line.into())));
    fake.publish(ShardId(area % 16), entry);
}

fn of_role(role: Role) -> Principal {
    Principal { role, ..Principal::admin("test") }
}

fn request(filter: Value, cursor: &str) -> v1::SubscribeRequest {
    v1::SubscribeRequest { filter: serde_json::from_value(filter).expect("a filter"), cursor: cursor.into() }
}

async fn subscribe(events: &Events, role: Role, filter: Value, cursor: &str) -> Subscription {
    let mut subscription = events.subscribe(DEFAULT_TENANT_ID, &of_role(role)).expect("a place");
    subscription.set(&request(filter, cursor)).await.expect("a filter and a cursor");
    subscription
}

/// All that comes before the next bookmark, and that one's cursor.
async fn all(subscription: &mut Subscription) -> (Vec<Value>, String) {
    let mut events = Vec::new();
    loop {
        match subscription.next().await {
            bookmark if bookmark.kind() == "dnc.stream.bookmark" => return (events, bookmark.cursor),
            message => events.push(serde_json::from_str(&message.json()).expect("JSON")),
        }
    }
}

fn each<'a>(events: &'a [Value], field: &str) -> Vec<&'a str> {
    events.iter().map(|event| event.pointer(field).and_then(Value::as_str).unwrap_or("-")).collect()
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_has_what_comes_later_for_its_tenant_and_fits_its_filter_as_cloud_events() {
    let fake = Fake::upgraded();
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..1);
    let filter =
        json!({ "phone_patterns": [r"^\+1201.*", r"^\+1\d+7$"], "providers": ["federal_dnc"], "severities": ["high"] });
    let mut subscription = subscribe(&events(&fake, &EventOptions::default()), Role::Admin, filter, "").await;
    publish(&fake, fake.tenant("other"), 201, 1..2);
    publish(&fake, DEFAULT_TENANT_ID, 201, 2..3);
    publish(&fake, DEFAULT_TENANT_ID, 217, 0..12);
    let (got, _) = all(&mut subscription).await;
    assert_eq!(each(&got, "/subject"), ["+12015550002", "+12175550007"]);
    let expected = json!({
        "specversion": "1.0", "id": got[0]["id"], "source": "/dnc/tenants/default", "type": "dnc.number.suppressed",
        "time": "1970-01-01T00:00:01Z", "subject": "+12015550002", "severity": "HIGH", "cursor": got[0]["cursor"],
        "data": {
            "phone_number": "+12015550002", "suppression_id": RequestId(2).to_string(), "registry": "internal", "scope": "tenant",
            "origin": "consumer", "expires_at": null,
        },
    });
    assert_eq!(got[0], expected);

    subscription.set(&request(json!({ "phone_patterns": [r"^\+1303"] }), "")).await.expect("a filter");
    publish(&fake, DEFAULT_TENANT_ID, 201, 3..4);
    publish(&fake, DEFAULT_TENANT_ID, 303, 0..1);
    assert_eq!(each(&all(&mut subscription).await.0, "/subject"), ["+13035550000"]);
}

#[tokio::test(start_paused = true)]
async fn the_cursor_of_any_event_gives_all_later_ones_with_the_same_ids_on_another_router() {
    let (fake, options) = (Fake::upgraded(), EventOptions::default());
    let mut first = subscribe(&events(&fake, &options), Role::Admin, json!({}), "").await;
    // More than a router holds of one feed.
    for (area, lines) in [(201, 0..3_000), (202, 0..3), (201, 3_000..5_000), (203, 0..100)] {
        publish(&fake, DEFAULT_TENANT_ID, area, lines);
    }
    let (got, _) = all(&mut first).await;
    assert_eq!(got.len(), 5_103);
    let other = events(&fake, &options);
    for at in [0, 63, 64, 2_999, 5_000, 5_102] {
        let (later, _) = all(&mut subscribe(&other, Role::Admin, json!({}), each(&got, "/cursor")[at]).await).await;
        let [mut due, mut ids] = [each(&got[at + 1..], "/id"), each(&later, "/id")];
        due.sort_unstable();
        ids.sort_unstable();
        assert!(due == ids, "behind event {at}: {} of {}", ids.len(), due.len());
    }
}

#[tokio::test(start_paused = true)]
async fn what_is_not_kept_any_more_is_a_gap_and_a_foreign_cursor_is_refused() {
    let (fake, options) = (Fake::upgraded(), EventOptions::default());
    let (_, cursor) = all(&mut subscribe(&events(&fake, &options), Role::Admin, json!({}), "").await).await;
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..5);
    fake.trim_feed(ShardId(201 % 16));
    publish(&fake, DEFAULT_TENANT_ID, 201, 5..6);
    let mut later = subscribe(&events(&fake, &options), Role::Admin, json!({}), &cursor).await;
    let (got, _) = all(&mut later).await;
    assert_eq!((each(&got, "/data/cause"), each(&got, "/subject")), (vec!["expired", "-"], vec!["-", "+12015550005"]));
    let foreign = cursor::write(7, [cursor::Place::default(); 18]);
    assert!(matches!(later.set(&request(json!({}), &foreign)).await, Err(Error::OtherCluster)));
    for bad in [&cursor[..cursor.len() - 4], "?", "AQ"] {
        assert!(matches!(later.set(&request(json!({}), bad)).await, Err(Error::Invalid(_))), "{bad}");
    }
}

#[tokio::test(start_paused = true)]
async fn beyond_its_rate_a_subscriber_waits_for_durable_events_and_loses_none() {
    let fake = Fake::upgraded();
    let mut dialer = subscribe(&events(&fake, &EventOptions::default()), Role::Telephony, json!({}), "").await;
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..300);
    let began = Instant::now();
    for (line, seconds) in (0..300).map(|line| (line, if line < 200 { 0.0 } else { f64::from(line - 199) * 0.6 })) {
        assert_eq!(v1::Event::from(dialer.next().await).phone_number, format!("+1201555{line:04}"));
        assert!((began.elapsed().as_secs_f64() - seconds).abs() < 0.1, "{line} after {:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn checks_need_the_permission_and_those_that_are_left_out_are_counted() {
    let fake = Fake::upgraded();
    let events = events(&fake, &EventOptions { max_subscribers: 2, ..EventOptions::default() });
    let wanted = || json!({ "event_types": ["dnc.check.performed"], "providers": ["federal"] });
    let mut dialer = subscribe(&events, Role::Telephony, json!({}), "").await;
    assert!(matches!(dialer.set(&request(wanted(), "")).await, Err(Error::NotTheirs)) && !events.taps.any());
    let mut officer = subscribe(&events, Role::Compliance, wanted(), "").await;
    assert!(matches!(events.subscribe(DEFAULT_TENANT_ID, &of_role(Role::Admin)), Err(Error::Full)));
    let judged = [listed("federal"), clear("federal")];
    let checks = (0..2_500).map(|at| (number("2015550100"), &judged[at % 2], "c-1"));
    events.taps.tell(DEFAULT_TENANT_ID, 2_500, checks, 0, &fake.known().catalog);
    let (got, _) = all(&mut officer).await;
    assert_eq!((got.len(), &each(&got, "/data/verdict")[..2]), (1_001, &["LISTED", "CLEAR"][..]));
    assert_eq!(got[1_000]["data"], json!({ "of": "checks", "cause": "dropped", "count": 1_500 }));
    drop(officer);
    assert!(!events.taps.any() && events.info(&of_role(Role::Admin)).subscribers == 1);
}

#[tokio::test(start_paused = true)]
async fn an_opt_out_does_not_wait_behind_checks_that_keep_coming() {
    let fake = Fake::upgraded();
    let events = events(&fake, &EventOptions::default());
    let wanted = json!({ "event_types": ["dnc.check.performed", "dnc.number.suppressed"] });
    let (mut officer, judged) = (subscribe(&events, Role::Compliance, wanted, "").await, clear("federal"));
    let checks = (0..100).map(|_| (number("2015550100"), &judged, ""));
    events.taps.tell(DEFAULT_TENANT_ID, 100, checks, 0, &fake.known().catalog);
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..1);
    let mut kinds = Vec::new();
    for _ in 0..10 {
        kinds.push(officer.next().await.kind());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(kinds.contains(&"dnc.number.suppressed"), "{kinds:?}");
}

#[tokio::test(start_paused = true)]
async fn one_tenant_leaves_places_to_the_others() {
    let (fake, by) = (Fake::upgraded(), of_role(Role::Telephony));
    let (events, other) =
        (events(&fake, &EventOptions { max_subscribers: 5, ..EventOptions::default() }), fake.tenant("other"));
    let taken: Vec<_> = (0..5).filter_map(|_| events.subscribe(DEFAULT_TENANT_ID, &by).ok()).collect();
    assert!(taken.len() == 3 && events.subscribe(other, &by).is_ok());
}

#[tokio::test(start_paused = true)]
async fn syncs_tell_of_new_lists_and_of_each_change_in_how_their_source_stands() {
    let fake = Fake::upgraded();
    let mut subscription = subscribe(&events(&fake, &EventOptions::default()), Role::Admin, json!({}), "").await;
    let registry = fake.known().catalog.registry_named("federal").expect("a registry").id;
    for (sync, outcome) in (1..).zip([Outcome::Done, Outcome::Skipped, Outcome::Failed, Outcome::Failed, Outcome::Done])
    {
        let (trigger, version, message) = (Trigger::Schedule, None, "a URL with a secret".into());
        let record = SyncRecord {
            sync,
            trigger,
            started_ms: 0,
            completed_ms: 0,
            outcome,
            version,
            added: 1,
            removed: 0,
            unchanged: 0,
            message,
        };
        fake.change(Change::EndSync { registry, record, next_ms: None });
        tokio::time::advance(Duration::from_millis(50)).await;
    }
    let (got, _) = all(&mut subscription).await;
    assert_eq!(
        each(&got, "/type"),
        ["dnc.list.synced", "dnc.provider.status", "dnc.list.synced", "dnc.provider.status"]
    );
    assert_eq!(each(&got, "/data/status"), ["-", "failing", "-", "ok"]);
    assert!(!json!(got).to_string().contains("secret"));
}

#[tokio::test(start_paused = true)]
async fn a_list_that_expires_soon_is_one_event_a_day_however_many_routers_notice() {
    let fake = Fake::upgraded();
    let mut catalog = fake.known().catalog.clone();
    dnc_cluster::testing::activate(&mut catalog);
    let federal = catalog.registries.values_mut().next().expect("a registry");
    federal.settings.max_age_days = 7;
    fake.begin_with(catalog);
    let filter = json!({ "event_types": ["dnc.list.expiring"] });
    let mut subscription = subscribe(&events(&fake, &EventOptions::default()), Role::Telephony, filter, "").await;
    let routers = [(); 2].map(|()| tokio::spawn(dnc_lists::sync::tell_ages(fake.shared(), CancellationToken::new())));
    let mut got = Vec::new();
    let end = tokio::time::Instant::now() + Duration::from_secs(180);
    while tokio::time::Instant::now() < end {
        got.extend(all(&mut subscription).await.0);
    }
    assert_eq!((each(&got, "/data/registry"), &got[0]["data"]["stale_in_days"]), (vec!["federal"], &json!(7)));
    routers.iter().for_each(tokio::task::JoinHandle::abort);
}

#[tokio::test(start_paused = true)]
async fn a_new_opt_out_overtakes_a_backlog_behind_its_own_numbers_events_and_a_reconnect_loses_nothing() {
    let fake = Fake::upgraded();
    let events = events(&fake, &EventOptions::default());
    let mut subscription = subscribe(&events, Role::Telephony, json!({}), "").await;
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..500);
    let mut seen = std::collections::BTreeSet::new();
    for _ in 0..210 {
        seen.insert(subscription.next().await.id());
    }
    // The number has an event at the end of the backlog.
    let (scope, origin, state) = (Scope::Tenant, Origin::Consumer, OptOutState::Added);
    let (tenant, registry) = (DEFAULT_TENANT_ID, RegistryId(2));
    let change = OptOutChange { tenant, registry, scope, origin, expires_ms: None, state, others_remain: None };
    let mut entry = FeedEntry { at_ms: 2_000, items: Vec::new() };
    entry.add(change, number("2015550499"), RequestId(7_000));
    fake.publish(ShardId(201 % 16), entry);
    let (began, mut own) = (Instant::now(), Vec::new());
    while own.len() < 2 {
        let message = subscription.next().await;
        seen.insert(message.id());
        if message.event.number == Some(number("2015550499")) {
            own.push(message);
        }
    }
    assert_eq!(own.iter().map(|message| message.event.key).collect::<Vec<_>>(), [499, 7_000]);
    assert!(began.elapsed() < Duration::from_secs(3), "two events at 100 a minute took {:?}", began.elapsed());

    let (rest, _) = all(&mut subscription).await;
    assert_eq!(seen.len() + rest.len(), 501, "without a reconnect, each event comes once");
    let (again, _) = all(&mut subscribe(&events, Role::Admin, json!({}), &own[1].cursor).await).await;
    seen.extend(each(&again, "/id").into_iter().map(String::from));
    assert_eq!(seen.len(), 501);
}

#[tokio::test(start_paused = true)]
async fn a_time_is_found_in_a_feed() {
    let fake = Fake::upgraded();
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..5);
    let feed = feeds::Feed::Shard(ShardId(201 % 16), dnc_core::feed::Topic::OptOuts);
    for (since_ms, after) in [(0, 0), (1_000, 0), (1_001, 5)] {
        assert_eq!(feed.place_at(&fake.shared(), since_ms).await.map(|place| place.after), Some(after));
    }
}

#[test]
fn a_bad_filter_is_refused_without_being_repeated() {
    let many = vec!["a"; 17];
    for bad in [
        json!({ "event_types": ["dnc.number.added"] }),
        json!({ "severities": ["loud"] }),
        json!({ "providers": many }),
        json!({ "phone_patterns": ["+12015550100("] }),
        json!({ "phone_patterns": ["(.{99}){999}"] }),
    ] {
        let why =
            filter::Filter::read(&serde_json::from_value(bad.clone()).expect("a filter"), true).expect_err("it is bad");
        assert!(matches!(why, Error::Invalid(_)) && !why.to_string().contains("555"), "{bad}: {why}");
    }
}
