//! Tests which router of a cluster sends alerts.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use dnc_tests::cluster::{Cluster, ClusterSize, READY_TIMEOUT};
use dnc_tests::{http, wait};
use serde_json::json;

use crate::notifications::events::WebhookEnv;
use crate::notifications::webhooks::MockTarget;

/// Longer than the sending router's lease.
const TAKE_OVER_TIMEOUT: Duration = Duration::from_secs(240);

/// Changes the link in alerts, which causes a summary, and waits for it. Fails if any message arrives twice.
async fn expect_summary(
    (cluster, router): (&Cluster, usize),
    target: &mut MockTarget,
    received: &mut BTreeSet<String>,
) -> Result<()> {
    let link = format!("https://console-{}.example.com", received.len());
    let settings = json!({ "console_url": link, "webhook_url": target.url }).to_string();
    let (address, headers) = (cluster.routers[router].http, [("content-type", "application/json")]);
    let response = http::send(address, "PUT", "/api/v1/cluster/alerts", &headers, settings).await?;
    ensure!(response.status == 200, "{}", response.text());
    let deadline = Instant::now() + TAKE_OVER_TIMEOUT;
    while !received.iter().any(|text| text.contains(&link)) {
        ensure!(Instant::now() < deadline, "no router sent the summary");
        if let Ok(message) = target.respond(|_| 204).await {
            ensure!(received.insert(message.to_string()), "sent twice: {message}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_router_that_was_killed_is_a_finding_and_one_that_shut_down_is_not() -> Result<()> {
    let mut cluster = Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 3 }, &mut WebhookEnv).await?;
    cluster.routers[2].terminate(READY_TIMEOUT).await?;
    cluster.routers[1].kill9()?;
    let address = cluster.routers[0].http;
    let silent = || async {
        let count = http::get(address, "/api/v1/dnc/findings").await?.text().matches("router_silent").count();
        Ok((count > 0).then_some(count))
    };
    assert_eq!(wait::until(Duration::from_secs(90), "the router is reported", silent).await?, 1);
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for a lease of 2 minutes: make nightly"]
async fn one_router_sends_each_alert_and_another_takes_over() -> Result<()> {
    let mut cluster = Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 2 }, &mut WebhookEnv).await?;
    let (mut target, mut received) = (MockTarget::start().await?, BTreeSet::new());
    cluster.wait_settled().await?;
    cluster.routers[1].kill9()?;
    expect_summary((&cluster, 0), &mut target, &mut received).await?;
    cluster.routers[1].spawn()?;
    cluster.routers[1].wait_ready(READY_TIMEOUT).await?;
    expect_summary((&cluster, 1), &mut target, &mut received).await?;
    cluster.routers[0].kill9()?;
    expect_summary((&cluster, 1), &mut target, &mut received).await?;
    cluster.passed()
}
