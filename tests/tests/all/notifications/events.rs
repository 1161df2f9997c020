//! Tests event delivery to subscribers and webhooks while processes crash, and the gate (the endpoint that allows or
//! denies a call).
//!
//! In the API, `released` means that an opt-out was removed, `stopped` that the gate denied a call, and `let_pass` that
//! a gradual rollout allowed it. A registry in `shadow` rollout is reported but not enforced.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::http::StatusCode;
use dnc_client::{Client, Stopped};
use dnc_proto::v1;
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{
    AuthenticatedEnv, Cluster, ClusterEnv, ClusterSize, Loopback, Placement, ProcessRef, READY_TIMEOUT, RouterEndpoint,
    WithAuditLog,
};
use dnc_tests::http;
use dnc_tests::numbers::TestNumbers;
use dnc_tests::wait::until;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tower::{ServiceBuilder, ServiceExt};

use crate::compliance::audit::expect_cli;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster environment whose routers have a key to encrypt webhook secrets, and may send webhooks to loopback.
pub struct WebhookEnv;

impl ClusterEnv for WebhookEnv {
    fn place(&mut self, process: ProcessRef, data_dir: &std::path::Path) -> Result<Placement> {
        let mut placement = Loopback.place(process, data_dir)?;
        if process.role == dnc_tests::process::Role::Router {
            let env_vars = [("DNC_SECRET_KEY", "05".repeat(32)), ("DNC_EVENTS__PRIVATE_TARGETS", "127.0.0.0/8".into())];
            placement.options.env_vars.extend(env_vars.map(|(name, value)| (name.into(), value)));
        }
        Ok(placement)
    }
}

pub fn suppression_request(number: &str) -> v1::AddSuppressionRequest {
    v1::AddSuppressionRequest {
        phone_number: number.into(),
        reason: "asked".into(),
        added_by: "agent".into(),
        ..Default::default()
    }
}

/// Adds and removes opt-outs across many shards, and appends each number's events to `expected` in order.
async fn add_and_remove(
    client: &Client,
    indexes: std::ops::Range<u16>,
    expected: &mut BTreeMap<String, Vec<String>>,
) -> Result<()> {
    for index in indexes {
        let number = format!("+1{}555{:04}", 301 + index % 8, index % 40);
        let id = client.add_suppression(suppression_request(&number)).await?.suppression_id;
        let removal =
            v1::RemoveSuppressionRequest { phone_number: number.clone(), reason: "asked".into(), ..Default::default() };
        client.remove_suppression(removal).await?;
        expected
            .entry(number)
            .or_default()
            .extend(["suppressed", "released"].map(|action| format!("dnc.number.{action} {id}")));
    }
    Ok(())
}

/// Reads as many distinct events as `expected` has, and compares them with it. Ignores duplicate deliveries.
async fn expect_events(
    expected: &BTreeMap<String, Vec<String>>,
    mut next: impl AsyncFnMut() -> Result<Value>,
) -> Result<()> {
    let (mut received, mut ids) = (BTreeMap::<String, Vec<String>>::new(), std::collections::BTreeSet::new());
    while ids.len() < expected.values().map(Vec::len).sum() {
        let event = timeout(TIMEOUT, next()).await.with_context(|| format!("only {} events arrived", ids.len()))??;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        if !text(&event["type"]).starts_with("dnc.stream.") && ids.insert(text(&event["id"])) {
            let summary = format!("{} {}", text(&event["type"]), text(&event["data"]["suppression_id"]));
            received.entry(text(&event["subject"])).or_default().push(summary);
        }
    }
    ensure!(received == *expected, "{received:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscribers_receive_all_events_in_per_number_order_despite_crashes() -> Result<()> {
    let mut cluster = Cluster::start_in(ClusterSize::default(), &mut AuthenticatedEnv::new()?).await?;
    cluster.use_catalog_key().await?;
    let client = RouterEndpoint::client(&cluster.router_endpoints())?;
    let mut websocket = cluster.subscriber(json!({}));
    websocket.subscribe().await?;
    let mut stream = client.subscribe(v1::SubscribeRequest::default()).await?;
    ensure!(stream.next().await?.r#type == "dnc.stream.subscribed");

    let mut expected = BTreeMap::new();
    add_and_remove(&client, 0..30, &mut expected).await?;
    cluster.nodes[0].kill9()?;
    add_and_remove(&client, 30..60, &mut expected).await?;
    cluster.routers[0].kill9()?;
    add_and_remove(&client, 60..90, &mut expected).await?;
    expect_events(&expected, async || websocket.next().await).await?;
    expect_events(&expected, async || Ok(serde_json::from_str(&stream.next().await?.json)?)).await?;

    // Events that occur while the subscriber's router is down are delivered after a restart of all processes.
    cluster.routers[0].spawn()?;
    cluster.routers[0].wait_ready(READY_TIMEOUT).await?;
    cluster.routers[1].terminate(TIMEOUT).await?;
    let mut expected = BTreeMap::new();
    add_and_remove(&client, 90..100, &mut expected).await?;
    cluster.kill_all()?;
    cluster.start_all().await?;
    expect_events(&expected, async || websocket.next().await).await?;
    ensure!(websocket.close_reasons == ["shutdown"], "{:?}", websocket.close_reasons);

    let key = v1::CreateKeyRequest { name: "dialer".into(), role: "telephony".into(), ..Default::default() };
    let key = client.create_key(key).await?;
    let dialer = client.clone().with_key(&key.secret)?;
    let filter = Some(v1::EventFilter { event_types: vec!["dnc.check.performed".into()], ..Default::default() });
    let rejection = dialer
        .subscribe(v1::SubscribeRequest { filter, ..Default::default() })
        .await
        .err()
        .context("a telephony key should not receive check events")?;
    ensure!(rejection.to_string().contains("compliance:read"), "{rejection}");
    let mut stream = dialer.subscribe(v1::SubscribeRequest::default()).await?;
    client.revoke_key(&key.key.context("missing key metadata")?.id).await?;
    client.add_suppression(suppression_request("+13015550199")).await?;
    while let Ok(event) = timeout(TIMEOUT, stream.next()).await? {
        ensure!(event.phone_number.is_empty(), "a revoked key received an opt-out event");
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_subscriber_is_disconnected_and_resumes_from_cursor() -> Result<()> {
    let cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut WithAuditLog(Loopback, 1)).await?;
    let (client, router) = (RouterEndpoint::client(&cluster.router_endpoints())?, cluster.routers[0].http);
    let mut slow = cluster.subscriber(json!({}));
    slow.subscribe().await?;
    let mut pending = BTreeMap::new();
    for area in 302..305 {
        let items: Vec<_> = (0..10_000).map(|line| suppression_request(&format!("+1{area}555{line:04}"))).collect();
        pending.extend(items.iter().map(|item| (item.phone_number.clone(), 0)));
        client.bulk_add_suppressions(v1::BulkAddSuppressionsRequest { items, ..Default::default() }).await?;
    }
    until(TIMEOUT, "the slow subscriber to be disconnected", || async {
        Ok(http::get(router, "/metrics")
            .await?
            .text()
            .contains(r#"dnc_event_streams_closed_total{why="slow"} 1"#)
            .then_some(()))
    })
    .await?;
    while !pending.is_empty() {
        pending.remove(
            timeout(TIMEOUT, slow.next()).await??["phone_number"].as_str().context("missing top-level phone_number")?,
        );
    }
    // A search returns records in archive order, not in timestamp order.
    expect_cli(&cluster, "audit search --kind changes --all", 0, &["stream_opened", "door=websocket"]).await?;

    let upgrade = [("connection", "upgrade"), ("upgrade", "websocket"), ("origin", "https://other.example")];
    ensure!(http::send(router, "GET", "/ws/dnc", &upgrade, "").await?.json()?["code"] == "foreign-page");
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn webhook_delivers_sms_opt_out_after_router_crash_and_pauses_on_410() -> Result<()> {
    let mut cluster = Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 2 }, &mut WebhookEnv).await?;
    cluster.wait_settled().await?;
    let client = RouterEndpoint::client(&cluster.router_endpoints())?;
    let (listener, status) = (TcpListener::bind("127.0.0.1:0").await?, Arc::new(AtomicU16::new(500)));
    let (url, (event_tx, mut event_rx), target_status) =
        (format!("http://{}/dnc", listener.local_addr()?), mpsc::channel(1 << 17), Arc::clone(&status));
    let target = axum::routing::post(async move |axum::Json(event): axum::Json<Value>| {
        let status = StatusCode::from_u16(target_status.load(Ordering::SeqCst)).expect("a status");
        if status.is_success() {
            let _ = event_tx.try_send(event);
        }
        status
    });
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/dnc", target)).into_future());
    expect_cli(&cluster, "webhook add inside https://10.1.2.3/", 2, &["events.private_targets"]).await?;
    expect_cli(&cluster, &format!("webhook add crm {url}"), 0, &["whsec_"]).await?;
    let wait_for_state = async |state: &str| {
        until(TIMEOUT, state, || async { Ok((client.webhooks().await?.webhooks[0].state == state).then_some(())) })
            .await
    };

    std::fs::write(cluster.dir().join("password"), "sms:secret\n")?;
    expect_cli(
        &cluster,
        "webhook add-inbound sms --provider bandwidth --secret-file password",
        0,
        &["/inbound/default/sms"],
    )
    .await?;
    let stop_message = json!([{ "type": "message-received", "message": { "id": "m-1", "from": "+13035550100", "text": "Stop please" } }]);
    for (authorization, status) in
        [("Basic c21zOndyb25n", 401), ("Basic c21zOnNlY3JldA==", 204), ("Basic c21zOnNlY3JldA==", 204)]
    {
        let path = "/api/v1/dnc/inbound/default/sms";
        let response = http::send(
            cluster.routers[0].http,
            "POST",
            path,
            &[("authorization", authorization)],
            stop_message.to_string(),
        )
        .await?;
        ensure!(response.status == status, "{}", response.text());
    }
    let listed = client.check(v1::CheckRequest { phone_number: "+13035550100".into(), ..Default::default() }).await?;
    let [entry] = &listed.evidence[..] else {
        anyhow::bail!("a retried message should add only 1 opt-out: {listed:?}")
    };
    let mut expected =
        BTreeMap::from([("+13035550100".into(), vec![format!("dnc.number.suppressed {}", entry.suppression_id)])]);
    add_and_remove(&client, 0..50, &mut expected).await?;
    wait_for_state("failing").await?;
    let has_attempted_delivery = |metrics: String| metrics.contains(r#"dnc_webhook_attempts_total{outcome="failed"}"#);
    let delivering_router = usize::from(!has_attempted_delivery(cluster.routers[0].get("/metrics").await?.text()));
    cluster.routers[delivering_router].kill9()?;
    status.store(204, Ordering::SeqCst);
    expect_events(&expected, async || event_rx.recv().await.context("the webhook receiver stopped")).await?;
    wait_for_state("active").await?;

    status.store(410, Ordering::SeqCst);
    let mut expected = BTreeMap::new();
    add_and_remove(&client, 50..55, &mut expected).await?;
    wait_for_state("paused").await?;
    status.store(204, Ordering::SeqCst);
    client
        .update_webhook(v1::UpdateWebhookRequest { name: "crm".into(), paused: Some(false), ..Default::default() })
        .await?;
    expect_events(&expected, async || event_rx.recv().await.context("the webhook receiver stopped")).await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gate_allows_clear_and_shadowed_numbers_reports_violations_and_fails_closed() -> Result<()> {
    let mut cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 2 }, &mut WithAuditLog(Loopback, 1)).await?;
    let (client, numbers) = (RouterEndpoint::client(&cluster.router_endpoints())?, TestNumbers::for_clients(1));
    let [clear, listed, uncovered] =
        [&numbers.clear, &numbers.listed, &numbers.uncovered].map(|group| group[0].to_string());
    let mut command = Command::new(dnc()?);
    let command = command.args(["events", "--follow"]).env("DNC_ROUTER", &cluster.router_urls()[0]);
    let mut follower = command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
    let mut stderr = BufReader::new(follower.stderr.take().context("stderr should be piped")?).lines();
    ensure!(stderr.next_line().await?.is_some_and(|line| line == "subscribed"));
    let mut stdout = BufReader::new(follower.stdout.take().context("stdout should be piped")?).lines();
    let mut expect_event_line = async |expected: &[&str]| {
        let line = timeout(TIMEOUT, stdout.next_line()).await??.context("dnc events exited")?;
        ensure!(expected.iter().all(|fragment| line.contains(fragment)), "{line}");
        Ok(())
    };
    cluster.import(&numbers.list_files()).await?;
    expect_event_line(&["dnc.list.synced", "registry=federal"]).await?;
    // Use the other router's gate, to show that its events reach the subscribers of every router.
    let router = cluster.routers[1].http;
    let mut checks = BufReader::new(TcpStream::connect(router).await?);
    checks
        .write_all(b"GET /api/v1/dnc/events?event_types=dnc.check.performed&severities=high HTTP/1.0\r\n\r\n")
        .await?;
    let mut checks = checks.lines();
    let mut next_sse_event = async || loop {
        if let Some(data) =
            timeout(TIMEOUT, checks.next_line()).await??.context("the event stream closed")?.strip_prefix("data: ")
        {
            return anyhow::Ok(serde_json::from_str::<Value>(data)?);
        }
    };
    ensure!(next_sse_event().await?["type"] == "dnc.stream.subscribed");
    let gate = async |number: &str, status: u16, verdict: &str| {
        let response = http::get(router, &format!("/api/v1/dnc/gate/{number}?call_id=c-1")).await?;
        ensure!((response.status, response.header("dnc-verdict")) == (status, verdict), "{response:?}");
        Ok(())
    };
    gate(&clear, 204, "CLEAR").await?;
    gate("12", 403, "").await?;
    gate(&listed, 403, "LISTED").await?;
    expect_event_line(&["dnc.compliance.violation", &listed, "stopped=true", "call_id=c-1"]).await?;
    ensure!(next_sse_event().await?["subject"] == listed);

    expect_cli(&cluster, "rollout set internal shadow", 2, &["always enforced"]).await?;
    expect_cli(&cluster, "rollout set federal shadow", 0, &["NO call"]).await?;
    gate(&listed, 204, "LISTED").await?;
    expect_event_line(&[&listed, "stopped=false"]).await?;
    gate(&uncovered, 403, "UNKNOWN").await?;
    expect_cli(&cluster, &format!("check {listed}"), 1, &["LISTED"]).await?;
    client.add_suppression(suppression_request(&listed)).await?;
    gate(&listed, 403, "LISTED").await?;
    let counts = until(TIMEOUT, "the counts", || async {
        Ok(Some(client.rollout(2).await?).filter(|rollout| rollout.stopped == 3))
    })
    .await?;
    ensure!((counts.clear, counts.let_pass, counts.registries[0].let_pass) == (1, 1, 1), "{counts:?}");
    expect_cli(&cluster, "rollout status", 0, &["federal", "shadow", "1 allowed by a rollout"]).await?;
    expect_cli(
        &cluster,
        &format!("audit history {listed}"),
        0,
        &["call denied at the gate", "call allowed during a rollout"],
    )
    .await?;
    expect_cli(&cluster, "rollout set federal enforce", 0, &["blocks all"]).await?;
    gate(&numbers.listed[1].to_string(), 403, "LISTED").await?;

    let layer =
        client.gate_layer(|number: &String| v1::CheckRequest { phone_number: number.clone(), ..Default::default() });
    let dialer = ServiceBuilder::new().layer(layer).service_fn(async |_: String| Ok::<_, std::io::Error>("dialed"));
    let dial = async |number: &str| {
        dialer
            .clone()
            .oneshot(number.to_owned())
            .await
            .map_err(|error| error.downcast::<Stopped>().ok().map(|error| *error))
    };
    ensure!(
        matches!(dial(&clear).await, Ok("dialed")) && matches!(dial(&listed).await, Err(Some(Stopped::Refused(_))))
    );
    cluster.nodes.iter_mut().try_for_each(|node| node.kill9())?;
    gate(&clear, 403, "UNKNOWN").await?;
    cluster.kill_all()?;
    ensure!(matches!(dial(&clear).await, Err(Some(Stopped::Unchecked(_)))));
    cluster.passed()
}
