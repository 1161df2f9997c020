//! What subscribers and webhooks are told while processes die, and what the gate lets pass.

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
use dnc_tests::cluster::{Audited, Cluster, Contact, Guarded, Loopback, Place, Places, READY_LIMIT, Size, Victim};
use dnc_tests::http;
use dnc_tests::numbers::Numbers;
use dnc_tests::wait::until;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tower::{ServiceBuilder, ServiceExt};

use crate::audit::says;

const LIMIT: Duration = Duration::from_secs(60);

/// Routers that can keep secrets, and may send to loopback.
pub struct Hooked;

impl Places for Hooked {
    fn place(&mut self, process: Victim, data: &std::path::Path) -> Result<Place> {
        let mut place = Loopback.place(process, data)?;
        if process.role == dnc_tests::process::Role::Router {
            let set = [("DNC_SECRET_KEY", "05".repeat(32)), ("DNC_EVENTS__PRIVATE_TARGETS", "127.0.0.0/8".into())];
            place.around.variables.extend(set.map(|(name, value)| (name.into(), value)));
        }
        Ok(place)
    }
}

pub fn addition(number: &str) -> v1::AddSuppressionRequest {
    v1::AddSuppressionRequest {
        phone_number: number.into(),
        reason: "asked".into(),
        added_by: "agent".into(),
        ..Default::default()
    }
}

/// Adds and removes opt-outs of some numbers in many shards: what is to be heard of each number, in order.
async fn come_and_go(
    client: &Client,
    lines: std::ops::Range<u16>,
    due: &mut BTreeMap<String, Vec<String>>,
) -> Result<()> {
    for line in lines {
        let number = format!("+1{}555{:04}", 301 + line % 8, line % 40);
        let id = client.add_suppression(addition(&number)).await?.suppression_id;
        let removal =
            v1::RemoveSuppressionRequest { phone_number: number.clone(), reason: "asked".into(), ..Default::default() };
        client.remove_suppression(removal).await?;
        due.entry(number).or_default().extend(["suppressed", "released"].map(|what| format!("dnc.number.{what} {id}")));
    }
    Ok(())
}

/// Takes events until all that is due was heard; what comes twice counts once.
async fn hear(due: &BTreeMap<String, Vec<String>>, mut next: impl AsyncFnMut() -> Result<Value>) -> Result<()> {
    let (mut heard, mut ids) = (BTreeMap::<String, Vec<String>>::new(), std::collections::BTreeSet::new());
    while ids.len() < due.values().map(Vec::len).sum() {
        let event = timeout(LIMIT, next()).await.with_context(|| format!("only {} events have come", ids.len()))??;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        if !text(&event["type"]).starts_with("dnc.stream.") && ids.insert(text(&event["id"])) {
            let what = format!("{} {}", text(&event["type"]), text(&event["data"]["suppression_id"]));
            heard.entry(text(&event["subject"])).or_default().push(what);
        }
    }
    ensure!(heard == *due, "{heard:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscribers_miss_nothing_and_hear_each_number_in_order_while_routers_and_nodes_die() -> Result<()> {
    let mut cluster = Cluster::start_in(Size::default(), &mut Guarded::new()?).await?;
    cluster.use_catalog_key().await?;
    let client = Contact::client(&cluster.contacts())?;
    let mut socket = cluster.subscriber(json!({}));
    socket.subscribe().await?;
    let mut stream = client.subscribe(v1::SubscribeRequest::default()).await?;
    ensure!(stream.next().await?.r#type == "dnc.stream.subscribed");

    let mut due = BTreeMap::new();
    come_and_go(&client, 0..30, &mut due).await?;
    cluster.nodes[0].kill9()?;
    come_and_go(&client, 30..60, &mut due).await?;
    cluster.routers[0].kill9()?;
    come_and_go(&client, 60..90, &mut due).await?;
    hear(&due, async || socket.next().await).await?;
    hear(&due, async || Ok(serde_json::from_str(&stream.next().await?.json)?)).await?;

    // What comes while no router runs for them is there after all processes have started again.
    cluster.routers[0].run()?;
    cluster.routers[0].wait_ready(READY_LIMIT).await?;
    cluster.routers[1].terminate(LIMIT).await?;
    let mut due = BTreeMap::new();
    come_and_go(&client, 90..100, &mut due).await?;
    cluster.kill_all()?;
    cluster.run_all().await?;
    hear(&due, async || socket.next().await).await?;
    ensure!(socket.closed == ["shutdown"], "{:?}", socket.closed);

    let key = v1::CreateKeyRequest { name: "dialer".into(), role: "telephony".into(), ..Default::default() };
    let key = client.create_key(key).await?;
    let dialer = client.clone().with_key(&key.secret)?;
    let filter = Some(v1::EventFilter { event_types: vec!["dnc.check.performed".into()], ..Default::default() });
    let refused = dialer
        .subscribe(v1::SubscribeRequest { filter, ..Default::default() })
        .await
        .err()
        .context("a dialer sees checks")?;
    ensure!(refused.to_string().contains("compliance:read"), "{refused}");
    let mut stream = dialer.subscribe(v1::SubscribeRequest::default()).await?;
    client.revoke_key(&key.key.context("its record")?.id).await?;
    client.add_suppression(addition("+13015550199")).await?;
    while let Ok(event) = timeout(LIMIT, stream.next()).await? {
        ensure!(event.phone_number.is_empty(), "a revoked key has heard of an opt-out");
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_does_not_read_is_sent_away_and_goes_on_with_its_cursor() -> Result<()> {
    let cluster = Cluster::start_in(Size { meta: 1, nodes: 3, routers: 1 }, &mut Audited(Loopback, 1)).await?;
    let (client, router) = (Contact::client(&cluster.contacts())?, cluster.routers[0].http);
    let mut slow = cluster.subscriber(json!({}));
    slow.subscribe().await?;
    let mut due = BTreeMap::new();
    for area in 302..305 {
        let items: Vec<_> = (0..10_000).map(|line| addition(&format!("+1{area}555{line:04}"))).collect();
        due.extend(items.iter().map(|item| (item.phone_number.clone(), 0)));
        client.bulk_add_suppressions(v1::BulkAddSuppressionsRequest { items, ..Default::default() }).await?;
    }
    until(LIMIT, "it to be sent away", || async {
        Ok(http::get(router, "/metrics")
            .await?
            .text()
            .contains(r#"dnc_event_streams_closed_total{why="slow"} 1"#)
            .then_some(()))
    })
    .await?;
    while !due.is_empty() {
        due.remove(timeout(LIMIT, slow.next()).await??["phone_number"].as_str().context("the number beside the type")?);
    }
    // Records are found in the order in which they were archived, not in that of their times.
    says(&cluster, "audit search --kind changes --all", 0, &["stream_opened", "door=websocket"]).await?;

    let upgrade = [("connection", "upgrade"), ("upgrade", "websocket"), ("origin", "https://other.example")];
    ensure!(http::send(router, "GET", "/ws/dnc", &upgrade, "").await?.json()?["code"] == "foreign-page");
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_reaches_a_webhook_whose_router_dies_and_one_that_is_gone_is_paused_until_it_is_resumed() -> Result<()> {
    let mut cluster = Cluster::start_in(Size { meta: 1, nodes: 3, routers: 2 }, &mut Hooked).await?;
    cluster.wait_settled().await?;
    let client = Contact::client(&cluster.contacts())?;
    let (listener, status) = (TcpListener::bind("127.0.0.1:0").await?, Arc::new(AtomicU16::new(500)));
    let (url, (taken, mut taking), answers) =
        (format!("http://{}/dnc", listener.local_addr()?), mpsc::channel(1 << 17), Arc::clone(&status));
    let target = axum::routing::post(async move |axum::Json(event): axum::Json<Value>| {
        let status = StatusCode::from_u16(answers.load(Ordering::SeqCst)).expect("a status");
        if status.is_success() {
            let _ = taken.try_send(event);
        }
        status
    });
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/dnc", target)).into_future());
    says(&cluster, "webhook add inside https://10.1.2.3/", 2, &["events.private_targets"]).await?;
    says(&cluster, &format!("webhook add crm {url}"), 0, &["whsec_"]).await?;
    let is = async |state: &str| {
        until(LIMIT, state, || async { Ok((client.webhooks().await?.webhooks[0].state == state).then_some(())) }).await
    };

    std::fs::write(cluster.folder().join("password"), "sms:secret\n")?;
    says(&cluster, "webhook add-inbound sms --provider bandwidth --secret-file password", 0, &["/inbound/default/sms"])
        .await?;
    let stop = json!([{ "type": "message-received", "message": { "id": "m-1", "from": "+13035550100", "text": "Stop please" } }]);
    for (password, status) in
        [("Basic c21zOndyb25n", 401), ("Basic c21zOnNlY3JldA==", 204), ("Basic c21zOnNlY3JldA==", 204)]
    {
        let path = "/api/v1/dnc/inbound/default/sms";
        let answer =
            http::send(cluster.routers[0].http, "POST", path, &[("authorization", password)], stop.to_string()).await?;
        ensure!(answer.status == status, "{}", answer.text());
    }
    let listed = client.check(v1::CheckRequest { phone_number: "+13035550100".into(), ..Default::default() }).await?;
    let [entry] = &listed.evidence[..] else { anyhow::bail!("one message is one opt-out: {listed:?}") };
    let mut due =
        BTreeMap::from([("+13035550100".into(), vec![format!("dnc.number.suppressed {}", entry.suppression_id)])]);
    come_and_go(&client, 0..50, &mut due).await?;
    is("failing").await?;
    let delivers = |metrics: String| metrics.contains(r#"dnc_webhook_attempts_total{outcome="failed"}"#);
    let deliverer = usize::from(!delivers(cluster.routers[0].get("/metrics").await?.text()));
    cluster.routers[deliverer].kill9()?;
    status.store(204, Ordering::SeqCst);
    hear(&due, async || taking.recv().await.context("the target runs")).await?;
    is("active").await?;

    status.store(410, Ordering::SeqCst);
    let mut due = BTreeMap::new();
    come_and_go(&client, 50..55, &mut due).await?;
    is("paused").await?;
    status.store(204, Ordering::SeqCst);
    client
        .update_webhook(v1::UpdateWebhookRequest { name: "crm".into(), paused: Some(false), ..Default::default() })
        .await?;
    hear(&due, async || taking.recv().await.context("the target runs")).await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_gate_passes_what_is_clear_or_in_shadow_tells_of_all_else_and_closes_when_nothing_is_known() -> Result<()> {
    let mut cluster = Cluster::start_in(Size { meta: 1, nodes: 3, routers: 2 }, &mut Audited(Loopback, 1)).await?;
    let (client, numbers) = (Contact::client(&cluster.contacts())?, Numbers::for_clients(1));
    let [clear, listed, uncovered] =
        [&numbers.clear, &numbers.listed, &numbers.uncovered].map(|some| some[0].to_string());
    let mut command = Command::new(dnc()?);
    let command = command.args(["events", "--follow"]).env("DNC_ROUTER", &cluster.router_urls()[0]);
    let mut follower = command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
    let mut notes = BufReader::new(follower.stderr.take().context("its notes")?).lines();
    ensure!(notes.next_line().await?.is_some_and(|line| line == "subscribed"));
    let mut followed = BufReader::new(follower.stdout.take().context("its output")?).lines();
    let mut told = async |words: &[&str]| {
        let line = timeout(LIMIT, followed.next_line()).await??.context("it runs")?;
        ensure!(words.iter().all(|word| line.contains(word)), "{line}");
        Ok(())
    };
    cluster.import(&numbers.list_files()).await?;
    told(&["dnc.list.synced", "registry=federal"]).await?;
    // The other router: what its gate finds is told on all of them.
    let router = cluster.routers[1].http;
    let mut checks = BufReader::new(TcpStream::connect(router).await?);
    checks
        .write_all(b"GET /api/v1/dnc/events?event_types=dnc.check.performed&severities=high HTTP/1.0\r\n\r\n")
        .await?;
    let mut checks = checks.lines();
    let mut sent = async || loop {
        if let Some(data) = timeout(LIMIT, checks.next_line()).await??.context("it goes on")?.strip_prefix("data: ") {
            return anyhow::Ok(serde_json::from_str::<Value>(data)?);
        }
    };
    ensure!(sent().await?["type"] == "dnc.stream.subscribed");
    let gate = async |number: &str, status: u16, verdict: &str| {
        let answer = http::get(router, &format!("/api/v1/dnc/gate/{number}?call_id=c-1")).await?;
        ensure!((answer.status, answer.header("dnc-verdict")) == (status, verdict), "{answer:?}");
        Ok(())
    };
    gate(&clear, 204, "CLEAR").await?;
    gate("12", 403, "").await?;
    gate(&listed, 403, "LISTED").await?;
    told(&["dnc.compliance.violation", &listed, "stopped=true", "call_id=c-1"]).await?;
    ensure!(sent().await?["subject"] == listed);

    says(&cluster, "rollout set internal shadow", 2, &["always enforced"]).await?;
    says(&cluster, "rollout set federal shadow", 0, &["NO call"]).await?;
    gate(&listed, 204, "LISTED").await?;
    told(&[&listed, "stopped=false"]).await?;
    gate(&uncovered, 403, "UNKNOWN").await?;
    says(&cluster, &format!("check {listed}"), 1, &["LISTED"]).await?;
    client.add_suppression(addition(&listed)).await?;
    gate(&listed, 403, "LISTED").await?;
    let counted =
        until(LIMIT, "the counts", || async { Ok(Some(client.rollout(2).await?).filter(|it| it.stopped == 3)) })
            .await?;
    ensure!((counted.clear, counted.let_pass, counted.registries[0].let_pass) == (1, 1, 1), "{counted:?}");
    says(&cluster, "rollout status", 0, &["federal", "shadow", "1 allowed by a rollout"]).await?;
    says(&cluster, &format!("audit history {listed}"), 0, &["call_stopped", "call_let_pass"]).await?;
    says(&cluster, "rollout set federal enforce", 0, &["blocks all"]).await?;
    gate(&numbers.listed[1].to_string(), 403, "LISTED").await?;

    let layer =
        client.gate_layer(|number: &String| v1::CheckRequest { phone_number: number.clone(), ..Default::default() });
    let dialer = ServiceBuilder::new().layer(layer).service_fn(async |_: String| Ok::<_, std::io::Error>("dialed"));
    let dial = async |number: &str| {
        dialer.clone().oneshot(number.to_owned()).await.map_err(|why| why.downcast::<Stopped>().ok().map(|why| *why))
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
