//! Deliveries to targets that fail, and to VICIdial.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};

use dnc_cluster::cells;
use dnc_core::cell::CellName;
use dnc_optouts::suppress::Addition;
use http::StatusCode;
use parking_lot::Mutex;

use super::super::dispatch::{Deliveries, Failing, Progress, Resync, STALLED};
use super::*;

const LIMIT: Duration = Duration::from_secs(60);

/// Starts a target on loopback, and returns its URL.
async fn serve(respond: impl Fn(String) -> (StatusCode, String) + Clone + Send + Sync + 'static) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}/", listener.local_addr().expect("bound"));
    let handler = axum::routing::post(async move |body: String| respond(body));
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/", handler)).into_future());
    url
}

async fn start(fake: &Fake, request: v1::CreateWebhookRequest) -> Webhooks {
    let webhooks = on_loopback(fake);
    webhooks
        .create(DEFAULT_TENANT_ID, v1::CreateWebhookRequest { name: "out".into(), ..request })
        .await
        .expect("created");
    tokio::spawn(webhooks.clone().keep_delivering(CancellationToken::new()));
    webhooks
}

async fn until(webhooks: &Webhooks, condition: impl Fn(&v1::Webhook) -> bool) -> v1::Webhook {
    let (began, mut ticks) = (tokio::time::Instant::now(), tokio::time::interval(Duration::from_millis(20)));
    loop {
        ticks.tick().await;
        let now = webhooks.list(DEFAULT_TENANT_ID).await.expect("listed").webhooks.remove(0);
        if condition(&now) {
            return now;
        }
        assert!(began.elapsed() < LIMIT, "{now:?}");
    }
}

async fn opt_out(webhooks: &Webhooks, number: &str) {
    let addition = Addition { phone_number: number.into(), ..Addition::default() };
    webhooks.suppressions.add(DEFAULT_TENANT_ID, addition).await.expect("added");
}

#[tokio::test]
async fn a_target_that_rejects_more_than_can_be_parked_gets_other_events_and_then_a_resync() {
    let (fake, is_fixed, accepted) =
        (Fake::upgraded(), Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Vec::new())));
    let (fixed, bodies) = (Arc::clone(&is_fixed), Arc::clone(&accepted));
    let url = serve(move |body| {
        let is_accepted = !body.contains("+1201") || fixed.load(Ordering::SeqCst);
        bodies.lock().extend(is_accepted.then_some(body));
        (if is_accepted { StatusCode::OK } else { StatusCode::UNPROCESSABLE_ENTITY }, String::new())
    });
    let webhooks = start(&fake, v1::CreateWebhookRequest { url: url.await, ..Default::default() }).await;
    opt_out(&webhooks, "+12015550799").await;
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..800);
    until(&webhooks, |now| !now.missed_events_at.is_empty() && now.backlog == 0).await;
    publish(&fake, DEFAULT_TENANT_ID, 217, 0..1);
    until(&webhooks, |now| now.delivered == 1 && now.parked < 800).await;

    is_fixed.store(true, Ordering::SeqCst);
    // Like any change of the webhook, this retries the parked events at once.
    let retry = v1::UpdateWebhookRequest { name: "out".into(), paused: Some(false), ..Default::default() };
    webhooks.update(DEFAULT_TENANT_ID, retry).await.expect("updated");
    until(&webhooks, |now| now.missed_events_at.is_empty() && now.parked == 0 && !now.resyncing).await;
    assert!(accepted.lock().iter().any(|body| body.contains("+12015550799") && body.contains("resync")));
}

/// Creates a webhook that is sent no event, and starts no delivery.
async fn idle(fake: &Fake) -> Webhooks {
    let webhooks = on_loopback(fake);
    let request =
        v1::CreateWebhookRequest { name: "out".into(), url: "http://127.0.0.1:1/".into(), ..Default::default() };
    webhooks.create(DEFAULT_TENANT_ID, request).await.expect("created");
    webhooks
}

#[tokio::test(start_paused = true)]
async fn a_webhook_is_failing_while_no_router_has_the_secret_key() {
    let (fake, began) = (Fake::upgraded(), tokio::time::Instant::now());
    let with_key = idle(&fake).await;
    let without_key = on_loopback(&fake).with_secrets(Secrets::default());
    tokio::spawn(without_key.clone().keep_delivering(CancellationToken::new()));
    let stalled = until(&without_key, |now| now.state == "failing").await;
    assert!(began.elapsed() >= STALLED && stalled.problem.contains("secret_key_file"), "{stalled:?}");
    assert_eq!(without_key.list_all().await[0].1.problem_code, "no_router");
    tokio::spawn(with_key.keep_delivering(CancellationToken::new()));
    until(&without_key, |now| now.state == "active").await;
    assert_eq!(without_key.list_all().await[0].1.problem_code, "");
}

#[tokio::test(start_paused = true)]
async fn a_webhook_is_failing_while_its_delivery_cannot_start() {
    let (fake, began) = (Fake::upgraded(), tokio::time::Instant::now());
    let (webhooks, cluster) = (idle(&fake).await, fake.shared());
    let parked = CellName::Parked(webhooks.find(DEFAULT_TENANT_ID, "out").await.expect("found").id);
    assert_eq!(cells::replace(&cluster, parked, 0, &true).await, Ok(true), "this is not a list of events");
    tokio::spawn(webhooks.clone().keep_delivering(CancellationToken::new()));
    let stalled = until(&webhooks, |now| now.state == "failing").await;
    assert!(began.elapsed() >= STALLED && stalled.problem.contains("cannot start"), "{stalled:?}");
    assert_eq!(webhooks.list_all().await[0].1.problem_code, "cannot_start");
    assert_eq!(cells::replace(&cluster, parked, 1, &Vec::<bool>::new()).await, Ok(true));
    until(&webhooks, |now| now.state == "active").await;
}

#[tokio::test]
async fn a_webhook_that_has_failed_for_a_day_is_paused_and_abandoned() {
    let (fake, url) = (Fake::upgraded(), serve(|_| (StatusCode::BAD_GATEWAY, String::new())).await);
    let (webhooks, cluster) = (on_loopback(&fake), fake.shared());
    let request = v1::CreateWebhookRequest { name: "out".into(), url, ..Default::default() };
    webhooks.create(DEFAULT_TENANT_ID, request).await.expect("created");
    let webhook = webhooks.find(DEFAULT_TENANT_ID, "out").await.expect("found");
    let failing = Some(Failing { edition: webhook.edition, since_ms: 1, why: "502".into() });
    let mut deliveries = Deliveries::default();
    deliveries.progress.insert(webhook.id, Progress { failing, ..Progress::default() });
    assert_eq!(cells::replace(&cluster, CellName::Deliveries, 0, &deliveries).await, Ok(true));
    assert_eq!(webhooks.list_all().await[0].1.problem_code, "delivery_failed");
    tokio::spawn(webhooks.clone().keep_delivering(CancellationToken::new()));
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..1);
    until(&webhooks, |now| now.state == "paused").await;
    assert_eq!(webhooks.list_all().await[0].1.problem_code, "gave_up");
}

#[tokio::test]
async fn a_resync_that_cannot_read_is_failing_while_new_events_are_delivered() {
    let (fake, url) = (Fake::upgraded(), serve(|_| (StatusCode::OK, String::new())).await);
    let (webhooks, cluster) = (on_loopback(&fake), fake.shared());
    let request = v1::CreateWebhookRequest { name: "out".into(), url, ..Default::default() };
    webhooks.create(DEFAULT_TENANT_ID, request).await.expect("created");
    webhooks.resync(DEFAULT_TENANT_ID, "out".into()).await.expect("started");
    let webhook = webhooks.find(DEFAULT_TENANT_ID, "out").await.expect("found");
    let Direction::Outbound(to) = &webhook.direction else { panic!("it is outbound") };
    let resync = to.options.resync.map(|id| Resync { id, began_ms: 1, next_page: Some("unreadable".into()) });
    let mut deliveries = Deliveries::default();
    deliveries.progress.insert(webhook.id, Progress { resync, ..Progress::default() });
    assert_eq!(cells::replace(&cluster, CellName::Deliveries, 0, &deliveries).await, Ok(true));
    tokio::spawn(webhooks.clone().keep_delivering(CancellationToken::new()));
    publish(&fake, DEFAULT_TENANT_ID, 201, 0..1);
    let stalled = until(&webhooks, |now| now.delivered == 1 && now.state == "failing").await;
    assert!(stalled.resyncing && stalled.problem.contains("the resync cannot read"), "{stalled:?}");
    webhooks.resync(DEFAULT_TENANT_ID, "out".into()).await.expect("started");
    until(&webhooks, |now| now.state == "active" && !now.resyncing).await;
}

#[tokio::test]
async fn vicidial_is_failing_while_it_reports_errors_with_status_200_and_loses_no_opt_out() {
    let (fake, list) = (Fake::upgraded(), Arc::new(Mutex::new(BTreeSet::new())));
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
    let failing = until(&webhooks, |now| now.state == "failing").await;
    assert!(failing.delivered == 0 && failing.problem.ends_with("Invalid Username/Password"), "{failing:?}");
    assert!(!format!("{:?}", fake.known().catalog).contains("hush"));

    let login = v1::UpdateWebhookRequest { name: "out".into(), secret: "api:a&b:c".into(), ..Default::default() };
    webhooks.update(DEFAULT_TENANT_ID, login).await.expect("updated");
    until(&webhooks, |now| now.state == "active" && now.delivered == 2).await;
    assert_eq!(webhooks.test(DEFAULT_TENANT_ID, "out").await.expect("tested").problem, "");

    // The first number has opted out again since its release.
    opt_out(&webhooks, "+12015550000").await;
    crate::tests::publish_as(&fake, DEFAULT_TENANT_ID, 201, 0..2, dnc_core::feed::OptOutState::Removed);
    until(&webhooks, |now| now.delivered == 3 && now.backlog == 0).await;
    assert_eq!(Vec::from_iter(list.lock().clone()), ["2015550000", "2015550100"]);
}
