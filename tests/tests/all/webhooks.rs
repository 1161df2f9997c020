//! Opt-outs on their way in from text messages, and out to a target that is slow or rejects some.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::http::StatusCode;
use dnc_proto::v1;
use dnc_tests::cluster::{Cluster, Contact, READY_LIMIT, Size};
use dnc_tests::http;
use dnc_tests::wait::until;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::audit::says;
use crate::events::{Hooked, addition};

const LIMIT: Duration = Duration::from_secs(60);

/// A server whose requests the test answers, one by one.
struct Target {
    url: String,
    requests: mpsc::Receiver<(Value, oneshot::Sender<u16>)>,
}

impl Target {
    async fn start() -> Result<Self> {
        let (listener, (sender, requests)) = (TcpListener::bind("127.0.0.1:0").await?, mpsc::channel(1_024));
        let url = format!("http://{}/", listener.local_addr()?);
        let handler = axum::routing::post(async move |body: String| {
            let (respond, status) = oneshot::channel();
            let _ = sender.send((serde_json::from_str(&body).expect("JSON"), respond)).await;
            StatusCode::from_u16(status.await.unwrap_or(503)).expect("a status")
        });
        tokio::spawn(axum::serve(listener, axum::Router::new().route("/", handler)).into_future());
        Ok(Self { url, requests })
    }

    async fn answer(&mut self, status: impl Fn(&Value) -> u16) -> Result<Value> {
        let (body, respond) = timeout(LIMIT, self.requests.recv()).await?.context("the server runs")?;
        let _ = respond.send(status(&body));
        Ok(body)
    }
}

async fn start() -> Result<Cluster> {
    let cluster = Cluster::start_in(Size { meta: 1, nodes: 3, routers: 1 }, &mut Hooked).await?;
    cluster.wait_settled().await?;
    Ok(cluster)
}

fn removal(number: &str) -> v1::RemoveSuppressionRequest {
    v1::RemoveSuppressionRequest { phone_number: number.into(), reason: "asked".into(), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_event_holds_up_only_its_number_and_stays_parked_across_a_restart() -> Result<()> {
    let (mut cluster, mut target) = (start().await?, Target::start().await?);
    let (client, bad, good) = (Contact::client(&cluster.contacts())?, "+13035550100", "+13035550101");
    says(&cluster, &format!("webhook add crm {} --header X-Key:hidden", target.url), 0, &["whsec_"]).await?;
    client.add_suppression(addition(bad)).await?;
    client.remove_suppression(removal(bad)).await?;
    client.add_suppression(addition(good)).await?;
    let picky =
        |event: &Value| if event["subject"] == bad && event["type"] == "dnc.number.suppressed" { 422 } else { 204 };
    let (mut rejected, mut accepted) = (None, None);
    while rejected.is_none() || accepted.is_none() {
        let event = target.answer(picky).await?;
        ensure!(event["type"] == "dnc.number.suppressed", "an event has overtaken a parked one: {event}");
        *(if event["subject"] == bad { &mut rejected } else { &mut accepted }) = event["id"].as_str().map(String::from);
    }
    until(LIMIT, "two parked events", || async {
        Ok((client.webhooks().await?.webhooks[0].parked == 2).then_some(()))
    })
    .await?;
    cluster.routers[0].restart(READY_LIMIT).await?;
    let rejected = rejected.context("an ID")?;
    says(&cluster, "webhook log crm", 0, &[&rejected, "422"]).await?;
    says(&cluster, &format!("webhook skip crm {rejected}"), 0, &[]).await?;
    let released = loop {
        let event = target.answer(picky).await?;
        if event["type"] == "dnc.number.released" {
            break event;
        }
    };
    ensure!(released["subject"] == bad && released["data"]["still_suppressed"] == false, "{released}");

    says(&cluster, "webhook replay crm --since 1h", 0, &[]).await?;
    while target.answer(picky).await?["id"].as_str() != accepted.as_deref() {}
    says(&cluster, "webhook resync crm", 0, &[]).await?;
    loop {
        let event = target.answer(picky).await?;
        if event["data"]["resync"].is_string() {
            ensure!(event["subject"] == good && event["id"].as_str() != accepted.as_deref(), "{event}");
            return cluster.passed();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_opt_out_overtakes_a_backlog_and_a_restart_in_the_middle_loses_nothing() -> Result<()> {
    const BACKLOG: usize = 3_000;
    let (mut cluster, mut target) = (start().await?, Target::start().await?);
    let client = Contact::client(&cluster.contacts())?;
    says(&cluster, &format!("webhook add crm {}", target.url), 0, &["whsec_"]).await?;
    let items: Vec<_> = (0..BACKLOG).map(|line| addition(&format!("+1302555{line:04}"))).collect();
    let mut due: BTreeSet<String> = items.iter().map(|item| item.phone_number.clone()).collect();
    let urgent = due.last().context("a number")?.clone();
    client.bulk_add_suppressions(v1::BulkAddSuppressionsRequest { items, ..Default::default() }).await?;
    client.remove_suppression(removal(&urgent)).await?;
    client.add_suppression(addition(&urgent)).await?;

    // The target takes 20 events a second, so the backlog outlasts the limit.
    let (mut pace, mut order) = (tokio::time::interval(Duration::from_millis(50)), Vec::new());
    while order.len() < 3 {
        ensure!(due.len() > BACKLOG / 2, "the opt-out waits behind the backlog");
        pace.tick().await;
        let event = target.answer(|_| 204).await?;
        due.remove(event["subject"].as_str().unwrap_or_default());
        order.extend((event["subject"] == urgent).then(|| event["type"].clone()));
    }
    ensure!(order == ["dnc.number.suppressed", "dnc.number.released", "dnc.number.suppressed"], "{order:?}");
    until(LIMIT, "the backlog", || async { Ok((client.webhooks().await?.webhooks[0].backlog > 0).then_some(())) })
        .await?;
    cluster.routers[0].restart(READY_LIMIT).await?;
    while !due.is_empty() {
        due.remove(target.answer(|_| 204).await?["subject"].as_str().unwrap_or_default());
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_doubtful_reply_blocks_calls_until_it_is_reviewed_and_every_message_is_forwarded() -> Result<()> {
    let (cluster, mut target) = (start().await?, Target::start().await?);
    let (client, router) = (Contact::client(&cluster.contacts())?, cluster.routers[0].http);
    std::fs::write(cluster.folder().join("password"), "sms:secret\n")?;
    let add =
        format!("webhook add-inbound sms --provider bandwidth --secret-file password --forward-url {}", target.url);
    says(&cluster, &add, 0, &[]).await?;
    let origins = async |number: &str| {
        let search = v1::SearchSuppressionsRequest { number: number.into(), ..Default::default() };
        anyhow::Ok(
            client.search_suppressions(search).await?.suppressions.into_iter().map(|it| it.origin).collect::<Vec<_>>(),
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
        let (response, forwarded) = tokio::try_join!(posting, target.answer(|_| status))?;
        ensure!(forwarded == body && response.status == status, "{response:?}");
        ensure!(origins(from).await? == expected, "{text}");
    }
    says(&cluster, "check +13035550102", 1, &["LISTED"]).await?;
    says(&cluster, "review list", 0, &["+13035550102", "+13035550103"]).await?;
    says(&cluster, "review confirm +13035550102 --reviewed-by compliance", 0, &["has opted out"]).await?;
    says(&cluster, "review dismiss +13035550103 --reviewed-by compliance", 0, &["dismissed"]).await?;
    says(&cluster, "review dismiss +13035550100 --reviewed-by compliance", 2, &[]).await?;
    ensure!(origins("+13035550102").await? == ["consumer"] && origins("+13035550103").await?.is_empty());

    ensure!(http::get(router, "/api/v1/dnc/inbound/default/sms").await?.status == 405);
    until(LIMIT, "the refusal", || async {
        let sms = client.webhooks().await?.webhooks.remove(0);
        Ok((sms.last_refusal.contains("not a POST") && sms.last_message_outcome == "review").then_some(()))
    })
    .await?;
    cluster.passed()
}
