//! Tests inbound webhooks, which turn text messages into opt-outs, and outbound webhooks whose target is slow or
//! rejects events.
//!
//! A *parked* event is in the webhook's dead-letter queue. The event `dnc.number.released` reports the removal of an
//! opt-out. An ambiguous reply adds an opt-out with origin `company` until a person reviews it.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::http::StatusCode;
use dnc_proto::v1;
use dnc_tests::cluster::{Cluster, ClusterSize, READY_TIMEOUT, RouterEndpoint};
use dnc_tests::http;
use dnc_tests::wait::until;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::compliance::audit::expect_cli;
use crate::notifications::events::{WebhookEnv, suppression_request};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A webhook receiver that lets the test choose the status of each response.
pub struct MockTarget {
    pub url: String,
    requests: mpsc::Receiver<(Value, oneshot::Sender<u16>)>,
}

impl MockTarget {
    pub async fn start() -> Result<Self> {
        let (listener, (sender, requests)) = (TcpListener::bind("127.0.0.1:0").await?, mpsc::channel(1_024));
        let url = format!("http://{}/", listener.local_addr()?);
        let handler = axum::routing::post(async move |body: String| {
            let (status_tx, status) = oneshot::channel();
            let _ = sender.send((serde_json::from_str(&body).expect("JSON"), status_tx)).await;
            StatusCode::from_u16(status.await.unwrap_or(503)).expect("a status")
        });
        tokio::spawn(axum::serve(listener, axum::Router::new().route("/", handler)).into_future());
        Ok(Self { url, requests })
    }

    pub async fn respond(&mut self, status: impl Fn(&Value) -> u16) -> Result<Value> {
        let (body, status_tx) = timeout(TIMEOUT, self.requests.recv()).await?.context("the mock server stopped")?;
        let _ = status_tx.send(status(&body));
        Ok(body)
    }
}

async fn start() -> Result<Cluster> {
    let cluster = Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut WebhookEnv).await?;
    cluster.wait_settled().await?;
    Ok(cluster)
}

fn removal(number: &str) -> v1::RemoveSuppressionRequest {
    v1::RemoveSuppressionRequest { phone_number: number.into(), reason: "asked".into(), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_event_blocks_only_its_number_and_stays_parked_across_restart() -> Result<()> {
    let (mut cluster, mut target) = (start().await?, MockTarget::start().await?);
    let (client, rejected_number, accepted_number) =
        (RouterEndpoint::client(&cluster.router_endpoints())?, "+13035550100", "+13035550101");
    expect_cli(&cluster, &format!("webhook add crm {} --header X-Key:hidden", target.url), 0, &["whsec_"]).await?;
    client.add_suppression(suppression_request(rejected_number)).await?;
    client.remove_suppression(removal(rejected_number)).await?;
    client.add_suppression(suppression_request(accepted_number)).await?;
    let status_for = |event: &Value| {
        if event["subject"] == rejected_number && event["type"] == "dnc.number.suppressed" { 422 } else { 204 }
    };
    let (mut rejected_id, mut accepted_id) = (None, None);
    while rejected_id.is_none() || accepted_id.is_none() {
        let event = target.respond(status_for).await?;
        ensure!(event["type"] == "dnc.number.suppressed", "an event has overtaken a parked one: {event}");
        *(if event["subject"] == rejected_number { &mut rejected_id } else { &mut accepted_id }) =
            event["id"].as_str().map(String::from);
    }
    until(TIMEOUT, "two parked events", || async {
        Ok((client.webhooks().await?.webhooks[0].parked == 2).then_some(()))
    })
    .await?;
    cluster.routers[0].restart(READY_TIMEOUT).await?;
    let rejected_id = rejected_id.context("the rejected event's ID is missing")?;
    expect_cli(&cluster, "webhook log crm", 0, &[&rejected_id, "422"]).await?;
    expect_cli(&cluster, &format!("webhook skip crm {rejected_id}"), 0, &[]).await?;
    let removed = loop {
        let event = target.respond(status_for).await?;
        if event["type"] == "dnc.number.released" {
            break event;
        }
    };
    ensure!(removed["subject"] == rejected_number && removed["data"]["still_suppressed"] == false, "{removed}");

    expect_cli(&cluster, "webhook replay crm --since 1h", 0, &[]).await?;
    while target.respond(status_for).await?["id"].as_str() != accepted_id.as_deref() {}
    expect_cli(&cluster, "webhook resync crm", 0, &[]).await?;
    loop {
        let event = target.respond(status_for).await?;
        if event["data"]["resync"].is_string() {
            ensure!(event["subject"] == accepted_number && event["id"].as_str() != accepted_id.as_deref(), "{event}");
            return cluster.passed();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_opt_out_overtakes_a_backlog_and_a_restart_in_the_middle_loses_nothing() -> Result<()> {
    const BACKLOG: usize = 3_000;
    let (mut cluster, mut target) = (start().await?, MockTarget::start().await?);
    let client = RouterEndpoint::client(&cluster.router_endpoints())?;
    expect_cli(&cluster, &format!("webhook add crm {}", target.url), 0, &["whsec_"]).await?;
    let items: Vec<_> = (0..BACKLOG).map(|line| suppression_request(&format!("+1302555{line:04}"))).collect();
    let mut pending: BTreeSet<String> = items.iter().map(|item| item.phone_number.clone()).collect();
    let urgent = pending.last().context("no number is pending")?.clone();
    client.bulk_add_suppressions(v1::BulkAddSuppressionsRequest { items, ..Default::default() }).await?;
    client.remove_suppression(removal(&urgent)).await?;
    client.add_suppression(suppression_request(&urgent)).await?;

    // The target accepts 20 events per second, so draining the backlog would take longer than `TIMEOUT`.
    let (mut pace, mut order) = (tokio::time::interval(Duration::from_millis(50)), Vec::new());
    while order.len() < 3 {
        ensure!(pending.len() > BACKLOG / 2, "the opt-out waits behind the backlog");
        pace.tick().await;
        let event = target.respond(|_| 204).await?;
        pending.remove(event["subject"].as_str().unwrap_or_default());
        order.extend((event["subject"] == urgent).then(|| event["type"].clone()));
    }
    ensure!(order == ["dnc.number.suppressed", "dnc.number.released", "dnc.number.suppressed"], "{order:?}");
    until(TIMEOUT, "the backlog", || async { Ok((client.webhooks().await?.webhooks[0].backlog > 0).then_some(())) })
        .await?;
    cluster.routers[0].restart(READY_TIMEOUT).await?;
    while !pending.is_empty() {
        pending.remove(target.respond(|_| 204).await?["subject"].as_str().unwrap_or_default());
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ambiguous_reply_blocks_calls_until_reviewed_and_every_message_is_forwarded() -> Result<()> {
    let (cluster, mut target) = (start().await?, MockTarget::start().await?);
    let (client, router) = (RouterEndpoint::client(&cluster.router_endpoints())?, cluster.routers[0].http);
    std::fs::write(cluster.dir().join("password"), "sms:secret\n")?;
    let add =
        format!("webhook add-inbound sms --provider bandwidth --secret-file password --forward-url {}", target.url);
    expect_cli(&cluster, &add, 0, &[]).await?;
    let origins = async |number: &str| {
        let search = v1::SearchSuppressionsRequest { number: number.into(), ..Default::default() };
        anyhow::Ok(
            client
                .search_suppressions(search)
                .await?
                .suppressions
                .into_iter()
                .map(|entry| entry.origin)
                .collect::<Vec<_>>(),
        )
    };
    let replies = [
        ("+13035550100", "I said stop", 503, ["consumer"].as_slice()),
        ("+13035550101", "You guys never called me back", 204, &[]),
        ("+13035550102", "", 204, &["company"]),
        ("+13035550103", "", 204, &["company"]),
    ];
    for (from, text, status, expected) in replies {
        let body = json!([{ "type": "message-received", "message": { "id": from, "from": from, "text": text } }]);
        let headers = [("authorization", "Basic c21zOnNlY3JldA==")];
        let posting = http::send(router, "POST", "/api/v1/dnc/inbound/default/sms", &headers, body.to_string());
        let (response, forwarded) = tokio::try_join!(posting, target.respond(|_| status))?;
        ensure!(forwarded == body && response.status == status, "{response:?}");
        ensure!(origins(from).await? == expected, "{text}");
    }
    expect_cli(&cluster, "check +13035550102", 1, &["LISTED"]).await?;
    expect_cli(&cluster, "review list", 0, &["+13035550102", "+13035550103"]).await?;
    expect_cli(&cluster, "review confirm +13035550102 --reviewed-by compliance", 0, &["has opted out"]).await?;
    expect_cli(&cluster, "review dismiss +13035550103 --reviewed-by compliance", 0, &["dismissed"]).await?;
    expect_cli(&cluster, "review dismiss +13035550100 --reviewed-by compliance", 2, &[]).await?;
    ensure!(origins("+13035550102").await? == ["consumer"] && origins("+13035550103").await?.is_empty());

    ensure!(http::get(router, "/api/v1/dnc/inbound/default/sms").await?.status == 405);
    until(TIMEOUT, "the rejection to be recorded", || async {
        let sms = client.webhooks().await?.webhooks.remove(0);
        Ok((sms.last_refusal.contains("not a POST") && sms.last_message_outcome == "review").then_some(()))
    })
    .await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_requests_without_the_secret_do_not_block_a_crms_opt_out() -> Result<()> {
    let (cluster, path, secret) = (start().await?, "/api/v1/dnc/inbound/default/crm", "0123456789abcdef");
    let router = cluster.routers[0].http;
    std::fs::write(cluster.dir().join("secret"), secret)?;
    expect_cli(&cluster, "webhook add-inbound crm --provider generic --secret-file secret --number-path phone", 0, &[])
        .await?;
    let body = json!({"phone": "303-555-0100", "notes": "x".repeat(1_000_000)}).to_string();
    let unfinished =
        format!("POST {path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n{body}", body.len() + 1);
    let mut stalled = Vec::new();
    while http::send(router, "POST", path, &[], body.clone()).await?.status != 429 {
        ensure!(stalled.len() < 100, "requests without the secret have no limit");
        let mut connection = TcpStream::connect(router).await?;
        connection.write_all(unfinished.as_bytes()).await?;
        stalled.push(connection);
    }
    let response = http::send(router, "POST", path, &[("x-dnc-secret", secret)], body).await?;
    ensure!(response.status == 204, "{response:?}");
    expect_cli(&cluster, "check +13035550100", 1, &["LISTED"]).await?;
    cluster.passed()
}
