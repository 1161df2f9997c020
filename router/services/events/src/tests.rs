//! Subscription tests, using an in-memory cluster at the latest feature level and a paused clock.
//!
//! The cluster has 16 shards, so a cursor has positions in 18 event feeds: one per shard, plus violations and list
//! syncs. The default rate limit is 100 events per minute, with a burst of 200.

use std::time::Duration;

use dnc_cluster::testing::{FakeCluster, clear_evaluation, listed_evaluation, number};
use dnc_core::base::ids::{RegistryId, RequestId, ShardId};
use dnc_core::catalog::Change;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::optouts::suppression::{Origin, Scope};
use dnc_core::registry::{SyncOutcome, SyncRecord, SyncTrigger};
use dnc_core::shard::feed::{FeedEntry, OptOutChange, OptOutState};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::*;

pub fn events(fake: &FakeCluster, options: &EventOptions) -> Events {
    Events::new(fake.shared(), options, CancellationToken::new())
}

/// Publishes one feed entry with an opt-out for each number `AREA-555-LINE`.
pub fn publish(fake: &FakeCluster, tenant: TenantId, area: u32, lines: std::ops::Range<u32>) {
    publish_as(fake, tenant, area, lines, OptOutState::Added);
}

/// Like `publish`, but for any opt-out state.
pub fn publish_as(fake: &FakeCluster, tenant: TenantId, area: u32, lines: std::ops::Range<u32>, state: OptOutState) {
    let (scope, origin) = (Scope::Tenant, Origin::Consumer);
    let change =
        OptOutChange { tenant, registry: RegistryId(2), scope, origin, expires_ms: None, state, others_remain: None };
    let mut entry = FeedEntry { at_ms: 1_000, items: Vec::new() };
    lines.for_each(|line| {
        entry.add_opt_out(change.clone(), number(&format!("{area}555{line:04}")), RequestId(line.into()))
    });
    fake.publish(ShardId(area % 16), entry);
}

fn principal_with(role: Role) -> Principal {
    Principal { role, ..Principal::admin("test") }
}

fn request(filter: Value, cursor: &str) -> v1::SubscribeRequest {
    v1::SubscribeRequest { filter: serde_json::from_value(filter).expect("a filter"), cursor: cursor.into() }
}

async fn subscribe(events: &Events, role: Role, filter: Value, cursor: &str) -> Subscription {
    let mut subscription = events.subscribe(DEFAULT_TENANT_ID, &principal_with(role)).expect("a free subscriber slot");
    subscription.set_filter(&request(filter, cursor)).await.expect("a filter and a cursor");
    subscription
}

/// Returns the events before the next bookmark (the message sent on an idle stream), and the bookmark's cursor.
async fn drain(subscription: &mut Subscription) -> (Vec<Value>, String) {
    let mut events = Vec::new();
    loop {
        match subscription.next().await {
            bookmark if bookmark.kind() == "dnc.stream.bookmark" => return (events, bookmark.cursor),
            message => events.push(serde_json::from_str(&message.json()).expect("JSON")),
        }
    }
}

fn field_values<'a>(events: &'a [Value], field: &str) -> Vec<&'a str> {
    events.iter().map(|event| event.pointer(field).and_then(Value::as_str).unwrap_or("-")).collect()
}

#[tokio::test(start_paused = true)]
async fn subscriber_receives_new_matching_events_of_its_tenant() {
    let fake = FakeCluster::at_latest_level();
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..1);
    let filter =
        json!({ "phone_patterns": [r"^\+1201.*", r"^\+1\d+7$"], "providers": ["federal_dnc"], "severities": ["high"] });
    let mut subscription = subscribe(&events(&fake, &EventOptions::default()), Role::Admin, filter, "").await;
    publish(&fake, fake.create_tenant("other"), 201, 1..2);
    publish(&fake, DEFAULT_TENANT_ID, 201, 2..3);
    publish(&fake, DEFAULT_TENANT_ID, 217, 0..12);
    let (received, _) = drain(&mut subscription).await;
    assert_eq!(field_values(&received, "/subject"), ["+12015550002", "+12175550007"]);
    let expected = json!({
        "specversion": "1.0", "id": received[0]["id"], "source": "/dnc/tenants/default", "type": "dnc.number.suppressed",
        "time": "1970-01-01T00:00:01Z", "subject": "+12015550002", "severity": "HIGH", "cursor": received[0]["cursor"],
        "data": {
            "phone_number": "+12015550002", "suppression_id": RequestId(2).to_string(), "registry": "internal", "scope": "tenant",
            "origin": "consumer", "expires_at": null,
        },
    });
    assert_eq!(received[0], expected);

    subscription.set_filter(&request(json!({ "phone_patterns": [r"^\+1303"] }), "")).await.expect("a filter");
    publish(&fake, DEFAULT_TENANT_ID, 201, 3..4);
    publish(&fake, DEFAULT_TENANT_ID, 303, 0..1);
    assert_eq!(field_values(&drain(&mut subscription).await.0, "/subject"), ["+13035550000"]);
}

#[tokio::test(start_paused = true)]
async fn cursor_resumes_on_another_router_with_the_same_ids() {
    let (fake, options) = (FakeCluster::at_latest_level(), EventOptions::default());
    let mut first = subscribe(&events(&fake, &options), Role::Admin, json!({}), "").await;
    // More events than a router buffers for one feed.
    for (area, lines) in [(201, 0..3_000), (202, 0..3), (201, 3_000..5_000), (203, 0..100)] {
        publish(&fake, DEFAULT_TENANT_ID, area, lines);
    }
    let (received, _) = drain(&mut first).await;
    assert_eq!(received.len(), 5_103);
    let other = events(&fake, &options);
    for index in [0, 63, 64, 2_999, 5_000, 5_102] {
        let (later, _) =
            drain(&mut subscribe(&other, Role::Admin, json!({}), field_values(&received, "/cursor")[index]).await)
                .await;
        let [mut expected, mut ids] = [field_values(&received[index + 1..], "/id"), field_values(&later, "/id")];
        expected.sort_unstable();
        ids.sort_unstable();
        assert!(expected == ids, "after event {index}: {} of {}", ids.len(), expected.len());
    }
}

#[tokio::test(start_paused = true)]
async fn expired_events_report_a_gap_and_foreign_cursor_is_rejected() {
    let (fake, options) = (FakeCluster::at_latest_level(), EventOptions::default());
    let (_, cursor) = drain(&mut subscribe(&events(&fake, &options), Role::Admin, json!({}), "").await).await;
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..5);
    fake.trim_feed(ShardId(201 % 16));
    publish(&fake, DEFAULT_TENANT_ID, 201, 5..6);
    let mut later = subscribe(&events(&fake, &options), Role::Admin, json!({}), &cursor).await;
    let (received, _) = drain(&mut later).await;
    assert_eq!(
        (field_values(&received, "/data/cause"), field_values(&received, "/subject")),
        (vec!["expired", "-"], vec!["-", "+12015550005"])
    );
    let foreign = cursor::encode(7, [cursor::EventPosition::default(); 18]);
    assert!(matches!(later.set_filter(&request(json!({}), &foreign)).await, Err(Error::ForeignCursor)));
    for invalid in [&cursor[..cursor.len() - 4], "?", "AQ"] {
        assert!(matches!(later.set_filter(&request(json!({}), invalid)).await, Err(Error::Invalid(_))), "{invalid}");
    }
}

#[tokio::test(start_paused = true)]
async fn rate_limit_delays_durable_events_without_loss() {
    let fake = FakeCluster::at_latest_level();
    let mut dialer = subscribe(&events(&fake, &EventOptions::default()), Role::Telephony, json!({}), "").await;
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..300);
    let started = Instant::now();
    for (line, seconds) in (0..300).map(|line| (line, if line < 200 { 0.0 } else { f64::from(line - 199) * 0.6 })) {
        assert_eq!(v1::Event::from(dialer.next().await).phone_number, format!("+1201555{line:04}"));
        assert!((started.elapsed().as_secs_f64() - seconds).abs() < 0.1, "{line} after {:?}", started.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn check_events_need_permission_and_drops_are_counted() {
    let fake = FakeCluster::at_latest_level();
    let events = events(&fake, &EventOptions { max_subscribers: 2, ..EventOptions::default() });
    let filter = || json!({ "event_types": ["dnc.check.performed"], "providers": ["federal"] });
    let mut dialer = subscribe(&events, Role::Telephony, json!({}), "").await;
    assert!(
        matches!(dialer.set_filter(&request(filter(), "")).await, Err(Error::PermissionDenied))
            && !events.check_taps.has_listeners()
    );
    let mut compliance_client = subscribe(&events, Role::Compliance, filter(), "").await;
    assert!(matches!(
        events.subscribe(DEFAULT_TENANT_ID, &principal_with(Role::Admin)),
        Err(Error::TooManySubscribers)
    ));
    let evaluations = [listed_evaluation("federal"), clear_evaluation("federal")];
    let checks = (0..2_500).map(|index| (number("2015550100"), &evaluations[index % 2], "c-1"));
    events.check_taps.publish(DEFAULT_TENANT_ID, 2_500, checks, 0, &fake.snapshot().catalog);
    let (received, _) = drain(&mut compliance_client).await;
    assert_eq!((received.len(), &field_values(&received, "/data/verdict")[..2]), (1_001, &["LISTED", "CLEAR"][..]));
    assert_eq!(received[1_000]["data"], json!({ "of": "checks", "cause": "dropped", "count": 1_500 }));
    drop(compliance_client);
    assert!(!events.check_taps.has_listeners() && events.info(&principal_with(Role::Admin)).subscribers == 1);
}

#[tokio::test(start_paused = true)]
async fn check_events_do_not_starve_opt_outs() {
    let fake = FakeCluster::at_latest_level();
    let events = events(&fake, &EventOptions::default());
    let filter = json!({ "event_types": ["dnc.check.performed", "dnc.number.suppressed"] });
    let (mut compliance_client, evaluation) =
        (subscribe(&events, Role::Compliance, filter, "").await, clear_evaluation("federal"));
    let checks = (0..100).map(|_| (number("2015550100"), &evaluation, ""));
    events.check_taps.publish(DEFAULT_TENANT_ID, 100, checks, 0, &fake.snapshot().catalog);
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..1);
    let mut kinds = Vec::new();
    for _ in 0..10 {
        kinds.push(compliance_client.next().await.kind());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(kinds.contains(&"dnc.number.suppressed"), "{kinds:?}");
}

#[tokio::test(start_paused = true)]
async fn one_tenant_cannot_take_all_subscriber_slots() {
    let (fake, principal) = (FakeCluster::at_latest_level(), principal_with(Role::Telephony));
    let (events, other) =
        (events(&fake, &EventOptions { max_subscribers: 5, ..EventOptions::default() }), fake.create_tenant("other"));
    let admitted: Vec<_> = (0..5).filter_map(|_| events.subscribe(DEFAULT_TENANT_ID, &principal).ok()).collect();
    assert!(admitted.len() == 3 && events.subscribe(other, &principal).is_ok());
}

#[tokio::test(start_paused = true)]
async fn syncs_emit_list_and_provider_status_events() {
    let fake = FakeCluster::at_latest_level();
    let mut subscription = subscribe(&events(&fake, &EventOptions::default()), Role::Admin, json!({}), "").await;
    let registry = fake.snapshot().catalog.registry_named("federal").expect("a registry").id;
    for (sync, outcome) in (1..).zip([
        SyncOutcome::Done,
        SyncOutcome::Skipped,
        SyncOutcome::Failed,
        SyncOutcome::Failed,
        SyncOutcome::Done,
    ]) {
        let (trigger, version, message) = (SyncTrigger::Schedule, None, "a URL with a secret".into());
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
    let (received, _) = drain(&mut subscription).await;
    assert_eq!(
        field_values(&received, "/type"),
        ["dnc.list.synced", "dnc.provider.status", "dnc.list.synced", "dnc.provider.status"]
    );
    assert_eq!(field_values(&received, "/data/status"), ["-", "failing", "-", "ok"]);
    assert!(!json!(received).to_string().contains("secret"));
}

#[tokio::test(start_paused = true)]
async fn expiring_list_emits_one_daily_event_across_routers() {
    let fake = FakeCluster::at_latest_level();
    let mut catalog = fake.snapshot().catalog.clone();
    dnc_cluster::testing::activate_empty_federal_list(&mut catalog);
    let federal = catalog.registries.values_mut().next().expect("a registry");
    federal.settings.max_age_days = 7;
    fake.set_catalog(catalog);
    let filter = json!({ "event_types": ["dnc.list.expiring"] });
    let mut subscription = subscribe(&events(&fake, &EventOptions::default()), Role::Telephony, filter, "").await;
    let routers =
        [(); 2].map(|()| tokio::spawn(dnc_lists::sync::monitor_ages(fake.shared(), CancellationToken::new())));
    let mut received = Vec::new();
    let end = tokio::time::Instant::now() + Duration::from_secs(180);
    while tokio::time::Instant::now() < end {
        received.extend(drain(&mut subscription).await.0);
    }
    assert_eq!(
        (field_values(&received, "/data/registry"), &received[0]["data"]["stale_in_days"]),
        (vec!["federal"], &json!(7))
    );
    routers.iter().for_each(tokio::task::JoinHandle::abort);
}

#[tokio::test(start_paused = true)]
async fn new_opt_out_overtakes_backlog_in_per_number_order_without_loss() {
    let fake = FakeCluster::at_latest_level();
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
    entry.add_opt_out(change, number("2015550499"), RequestId(7_000));
    fake.publish(ShardId(201 % 16), entry);
    let (started, mut prioritized) = (Instant::now(), Vec::new());
    while prioritized.len() < 2 {
        let message = subscription.next().await;
        seen.insert(message.id());
        if message.event.number == Some(number("2015550499")) {
            prioritized.push(message);
        }
    }
    assert_eq!(prioritized.iter().map(|message| message.event.key).collect::<Vec<_>>(), [499, 7_000]);
    assert!(started.elapsed() < Duration::from_secs(3), "two events at 100 a minute took {:?}", started.elapsed());

    let (rest, _) = drain(&mut subscription).await;
    assert_eq!(seen.len() + rest.len(), 501, "without a reconnect, each event comes once");
    let (redelivered, _) = drain(&mut subscribe(&events, Role::Admin, json!({}), &prioritized[1].cursor).await).await;
    seen.extend(field_values(&redelivered, "/id").into_iter().map(String::from));
    assert_eq!(seen.len(), 501);
}

#[tokio::test(start_paused = true)]
async fn position_at_finds_first_event_since_a_time() {
    let fake = FakeCluster::at_latest_level();
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..5);
    let feed = feeds::Feed::Shard(ShardId(201 % 16), dnc_core::shard::feed::Topic::OptOuts);
    for (since_ms, after) in [(0, 0), (1_000, 0), (1_001, 5)] {
        assert_eq!(feed.position_at(&fake.shared(), since_ms).await.map(|position| position.after), Some(after));
    }
}

#[test]
fn invalid_filter_is_rejected_without_echoing_it() {
    let many = vec!["a"; 17];
    for invalid in [
        json!({ "event_types": ["dnc.number.added"] }),
        json!({ "severities": ["loud"] }),
        json!({ "providers": many }),
        json!({ "phone_patterns": ["+12015550100("] }),
        json!({ "phone_patterns": ["(.{99}){999}"] }),
    ] {
        let error = filter::Filter::parse(&serde_json::from_value(invalid.clone()).expect("a filter"), true)
            .expect_err("the filter is invalid");
        assert!(matches!(error, Error::Invalid(_)) && !error.to_string().contains("555"), "{invalid}: {error}");
    }
}
