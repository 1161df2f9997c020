//! Tests of outbound deliveries to failing targets and to VICIdial. Rejected events are parked (set aside and retried),
//! and a resync resends all active opt-outs.
//!
//! Delivery state is stored in shared values in shard 0, and `edition` is a webhook's resource version.
//! `publish` emits opt-out events for an area code and a range of the last 4 digits.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};

use dnc_cluster::shared_values;
use dnc_core::base::release::{LEVEL_6, LEVEL_7};
use dnc_core::catalog::Catalog;
use dnc_core::shard::shared_value::SharedValueName;
use dnc_optouts::suppress::Addition;
use http::StatusCode;
use parking_lot::Mutex;

use super::super::dispatch::{Deliveries, DeliveryProgress, OngoingFailure, Resync, STALL_THRESHOLD};
use super::*;

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts a target on loopback, and returns its URL.
async fn serve(respond: impl Fn(String) -> (StatusCode, String) + Clone + Send + Sync + 'static) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}/", listener.local_addr().expect("bound"));
    let handler = axum::routing::post(async move |body: String| respond(body));
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/", handler)).into_future());
    url
}

async fn start(fake: &FakeCluster, request: v1::CreateWebhookRequest) -> Webhooks {
    let webhooks = loopback_webhooks(fake);
    webhooks
        .create(DEFAULT_TENANT_ID, v1::CreateWebhookRequest { name: "out".into(), ..request })
        .await
        .expect("created");
    tokio::spawn(webhooks.clone().run_dispatcher(CancellationToken::new()));
    webhooks
}

async fn wait_until(webhooks: &Webhooks, condition: impl Fn(&v1::Webhook) -> bool) -> v1::Webhook {
    let (started, mut ticks) = (tokio::time::Instant::now(), tokio::time::interval(Duration::from_millis(20)));
    loop {
        ticks.tick().await;
        let status = webhooks.list(DEFAULT_TENANT_ID).await.expect("listed").webhooks.remove(0);
        if condition(&status) {
            return status;
        }
        assert!(started.elapsed() < WAIT_TIMEOUT, "{status:?}");
    }
}

async fn opt_out(webhooks: &Webhooks, number: &str) {
    let addition = Addition { phone_number: number.into(), ..Addition::default() };
    webhooks.suppressions.add(DEFAULT_TENANT_ID, addition).await.expect("added");
}

#[tokio::test]
async fn parking_overflow_keeps_delivering_and_triggers_a_resync() {
    let (fake, is_fixed, accepted) =
        (FakeCluster::at_latest_level(), Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Vec::new())));
    let (fixed, bodies) = (Arc::clone(&is_fixed), Arc::clone(&accepted));
    let url = serve(move |body| {
        let is_accepted = !body.contains("+1201") || fixed.load(Ordering::SeqCst);
        bodies.lock().extend(is_accepted.then_some(body));
        (if is_accepted { StatusCode::OK } else { StatusCode::UNPROCESSABLE_ENTITY }, String::new())
    });
    let webhooks = start(&fake, v1::CreateWebhookRequest { url: url.await, ..Default::default() }).await;
    opt_out(&webhooks, "+12015550799").await;
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..800);
    wait_until(&webhooks, |status| !status.missed_events_at.is_empty() && status.backlog == 0).await;
    publish(&fake, DEFAULT_TENANT_ID, 217, 0..1);
    wait_until(&webhooks, |status| status.delivered == 1 && status.parked < 800).await;

    is_fixed.store(true, Ordering::SeqCst);
    // Like any update of the webhook, this retries the parked events immediately.
    let retry = v1::UpdateWebhookRequest { name: "out".into(), paused: Some(false), ..Default::default() };
    webhooks.update(DEFAULT_TENANT_ID, retry).await.expect("updated");
    wait_until(&webhooks, |status| status.missed_events_at.is_empty() && status.parked == 0 && !status.resyncing).await;
    assert!(accepted.lock().iter().any(|body| body.contains("+12015550799") && body.contains("resync")));
}

#[tokio::test]
async fn progress_from_feature_level_6_moves_to_its_page_and_repeats_no_event() {
    let (fake, bodies) = (FakeCluster::at_latest_level(), Arc::new(Mutex::new(Vec::new())));
    let set_level = |level| fake.set_catalog(Catalog { level, ..fake.snapshot().catalog.clone() });
    let received = Arc::clone(&bodies);
    let url = serve(move |body| {
        received.lock().push(body);
        (StatusCode::OK, String::new())
    });
    set_level(LEVEL_6);
    let webhooks = loopback_webhooks(&fake);
    let request = v1::CreateWebhookRequest { name: "out".into(), url: url.await, ..Default::default() };
    webhooks.create(DEFAULT_TENANT_ID, request).await.expect("created");
    for (count, level) in (1..).zip([LEVEL_6, LEVEL_7, LEVEL_7]) {
        set_level(level);
        publish(&fake, DEFAULT_TENANT_ID, 201, count..count + 1);
        let stop = CancellationToken::new();
        let dispatcher = tokio::spawn(webhooks.clone().run_dispatcher(stop.clone()));
        wait_until(&webhooks, |status| status.delivered == u64::from(count)).await;
        stop.cancel();
        dispatcher.await.expect("stopped");
        assert_eq!(bodies.lock().len(), count as usize);
    }
}

/// Creates an outbound webhook without starting the dispatcher.
async fn create_idle_webhook(fake: &FakeCluster) -> Webhooks {
    let webhooks = loopback_webhooks(fake);
    let request =
        v1::CreateWebhookRequest { name: "out".into(), url: "http://127.0.0.1:1/".into(), ..Default::default() };
    webhooks.create(DEFAULT_TENANT_ID, request).await.expect("created");
    webhooks
}

#[tokio::test(start_paused = true)]
async fn a_webhook_is_failing_while_no_router_has_the_secret_key() {
    let (fake, started) = (FakeCluster::at_latest_level(), tokio::time::Instant::now());
    let with_key = create_idle_webhook(&fake).await;
    let without_key = loopback_webhooks(&fake).with_secrets(Secrets::default());
    tokio::spawn(without_key.clone().run_dispatcher(CancellationToken::new()));
    let stalled = wait_until(&without_key, |status| status.state == "failing").await;
    assert!(started.elapsed() >= STALL_THRESHOLD && stalled.problem.contains("secret_key_file"), "{stalled:?}");
    assert_eq!(without_key.list_all(None).await[0].1.problem_code, "no_router");
    tokio::spawn(with_key.run_dispatcher(CancellationToken::new()));
    wait_until(&without_key, |status| status.state == "active").await;
    assert_eq!(without_key.list_all(None).await[0].1.problem_code, "");
}

#[tokio::test(start_paused = true)]
async fn a_webhook_is_failing_while_its_delivery_cannot_start() {
    let (fake, started) = (FakeCluster::at_latest_level(), tokio::time::Instant::now());
    let (webhooks, cluster) = (create_idle_webhook(&fake).await, fake.shared());
    let parked = SharedValueName::Parked(webhooks.find(DEFAULT_TENANT_ID, "out").await.expect("found").id);
    assert_eq!(
        shared_values::compare_and_swap(&cluster, parked, 0, &true).await,
        Ok(true),
        "store a corrupt list of parked events"
    );
    tokio::spawn(webhooks.clone().run_dispatcher(CancellationToken::new()));
    let stalled = wait_until(&webhooks, |status| status.state == "failing").await;
    assert!(started.elapsed() >= STALL_THRESHOLD && stalled.problem.contains("cannot start"), "{stalled:?}");
    assert_eq!(webhooks.list_all(None).await[0].1.problem_code, "cannot_start");
    assert_eq!(shared_values::compare_and_swap(&cluster, parked, 1, &Vec::<bool>::new()).await, Ok(true));
    wait_until(&webhooks, |status| status.state == "active").await;
}

#[tokio::test]
async fn webhook_is_paused_after_failing_for_a_day() {
    let (fake, url) = (FakeCluster::at_latest_level(), serve(|_| (StatusCode::BAD_GATEWAY, String::new())).await);
    let (webhooks, cluster) = (loopback_webhooks(&fake), fake.shared());
    let request = v1::CreateWebhookRequest { name: "out".into(), url, ..Default::default() };
    webhooks.create(DEFAULT_TENANT_ID, request).await.expect("created");
    let webhook = webhooks.find(DEFAULT_TENANT_ID, "out").await.expect("found");
    let failing = Some(OngoingFailure { edition: webhook.edition, since_ms: 1, reason: "502".into() });
    let mut deliveries = Deliveries::default();
    deliveries.progress.insert(webhook.id, DeliveryProgress { failing, ..DeliveryProgress::default() });
    assert_eq!(shared_values::compare_and_swap(&cluster, SharedValueName::Deliveries, 0, &deliveries).await, Ok(true));
    assert_eq!(webhooks.list_all(None).await[0].1.problem_code, "delivery_failed");
    tokio::spawn(webhooks.clone().run_dispatcher(CancellationToken::new()));
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..1);
    wait_until(&webhooks, |status| status.state == "paused").await;
    assert_eq!(webhooks.list_all(None).await[0].1.problem_code, "gave_up");
}

#[tokio::test]
async fn resync_read_error_is_reported_and_does_not_block_new_events() {
    let (fake, url) = (FakeCluster::at_latest_level(), serve(|_| (StatusCode::OK, String::new())).await);
    let (webhooks, cluster) = (loopback_webhooks(&fake), fake.shared());
    let request = v1::CreateWebhookRequest { name: "out".into(), url, ..Default::default() };
    webhooks.create(DEFAULT_TENANT_ID, request).await.expect("created");
    webhooks.resync(DEFAULT_TENANT_ID, "out".into()).await.expect("started");
    let webhook = webhooks.find(DEFAULT_TENANT_ID, "out").await.expect("found");
    let Direction::Outbound(outbound) = &webhook.direction else { panic!("expected an outbound webhook") };
    let resync = outbound.options.resync.map(|id| Resync { id, started_ms: 1, next_page: Some("unreadable".into()) });
    let mut deliveries = Deliveries::default();
    deliveries.progress.insert(webhook.id, DeliveryProgress { resync, ..DeliveryProgress::default() });
    assert_eq!(shared_values::compare_and_swap(&cluster, SharedValueName::Deliveries, 0, &deliveries).await, Ok(true));
    tokio::spawn(webhooks.clone().run_dispatcher(CancellationToken::new()));
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..1);
    let stalled = wait_until(&webhooks, |status| status.delivered == 1 && status.state == "failing").await;
    assert!(stalled.resyncing && stalled.problem.contains("the resync cannot read"), "{stalled:?}");
    webhooks.resync(DEFAULT_TENANT_ID, "out".into()).await.expect("started");
    wait_until(&webhooks, |status| status.state == "active" && !status.resyncing).await;
}

#[tokio::test]
async fn vicidial_error_with_status_200_is_retried_without_loss() {
    let (fake, list) = (FakeCluster::at_latest_level(), Arc::new(Mutex::new(BTreeSet::new())));
    let numbers = Arc::clone(&list);
    let url = serve(move |body| {
        let form: HashMap<_, _> = form_urlencoded::parse(body.as_bytes()).into_owned().collect();
        let (function, number) = (form["function"].as_str(), form["phone_number"].clone());
        let text = match function {
            _ if form["pass"] != "a&b:c" => format!("ERROR: Invalid Username/Password: |api|{}|0|", form["pass"]),
            "add_dnc_phone" if !numbers.lock().insert(number.clone()) => {
                "ERROR: add_dnc_phone DNC NUMBER ALREADY EXISTS".into()
            }
            "delete_dnc_phone" if !numbers.lock().remove(&number) => {
                "ERROR: delete_dnc_phone DNC NUMBER DOES NOT EXIST".into()
            }
            _ => format!("SUCCESS: {function} DNC NUMBER HAS BEEN CHANGED - api|{number}|{}", form["campaign_id"]),
        };
        (StatusCode::OK, text)
    });
    let vicidial = Some(v1::VicidialSettings { remove_released: true, ..Default::default() });
    let request =
        v1::CreateWebhookRequest { url: url.await, secret: "api:hush".into(), vicidial, ..Default::default() };
    let with_login =
        v1::CreateWebhookRequest { name: "x".into(), url: format!("{}?pass=hush", request.url), ..request.clone() };
    let webhooks = start(&fake, request).await;
    assert!(webhooks.create(DEFAULT_TENANT_ID, with_login).await.is_err());
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..2);
    let failing = wait_until(&webhooks, |status| status.state == "failing").await;
    assert!(failing.delivered == 0 && failing.problem.ends_with("Invalid Username/Password"), "{failing:?}");
    assert!(!format!("{:?}", fake.snapshot().catalog).contains("hush"));

    let login = v1::UpdateWebhookRequest { name: "out".into(), secret: "api:a&b:c".into(), ..Default::default() };
    webhooks.update(DEFAULT_TENANT_ID, login).await.expect("updated");
    wait_until(&webhooks, |status| status.state == "active" && status.delivered == 2).await;
    assert_eq!(webhooks.test(DEFAULT_TENANT_ID, "out").await.expect("tested").problem, "");

    // The first number has opted out again since its earlier opt-out was removed.
    opt_out(&webhooks, "+12015550000").await;
    crate::tests::publish_as(&fake, DEFAULT_TENANT_ID, 201, 0..2, dnc_core::shard::feed::OptOutState::Removed);
    wait_until(&webhooks, |status| status.delivered == 3 && status.backlog == 0).await;
    assert_eq!(Vec::from_iter(list.lock().clone()), ["2015550000", "2015550100"]);
}
