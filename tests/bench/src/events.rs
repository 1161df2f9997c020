//! Benchmarks thousands of event subscribers that use TLS and API keys. Measures their cost to a router and the
//! delivery latency of opt-out events, and verifies that no event is lost when the router is killed.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_proto::v1::AddSuppressionRequest;
use dnc_tests::cluster::{AuthenticatedEnv, Cluster, ClusterSize, RouterEndpoint, Subscriber};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep, timeout};

use crate::args::EventsArgs;
use crate::report::{self, thousands};

/// The number of area codes that the opt-outs are spread over.
const AREA_CODE_COUNT: usize = 50;
/// The subscriber count and duration of the idle measurement. The duration spans 2 pings and 4 bookmarks (messages that
/// only advance a subscriber's cursor).
const IDLE_MEASUREMENT: (usize, Duration) = (1_000, Duration::from_secs(60));
/// The run has 2 phases: steady state, then a router failure.
const OPT_OUTS_PER_PHASE: usize = 1_000;
const OPT_OUT_INTERVAL: Duration = Duration::from_millis(20);
/// The longest wait for the next delivery while events are still missing.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// A received event: the subscriber's index, the opt-out's ID and the arrival time.
type Delivery = (usize, String, Instant);

/// An acknowledged opt-out.
struct OptOut {
    number: String,
    requested_at: Instant,
    acknowledged_at: Instant,
}

/// Every 10th subscriber reads nothing until all opt-outs have been added.
fn is_slow(subscriber: usize) -> bool {
    subscriber.is_multiple_of(10)
}

/// The phone number prefix that a subscriber filters on: a whole area code if it is slow, otherwise 1% of the numbers
/// used in one.
fn prefix(subscriber: usize) -> String {
    match is_slow(subscriber) {
        true => format!("+1{}", 301 + subscriber / 10 % AREA_CODE_COUNT),
        false => format!("+1{}555{:02}", 301 + subscriber / 100 % AREA_CODE_COUNT, subscriber % 100),
    }
}

/// Runs the benchmark and prints the results.
pub async fn run(args: &EventsArgs) -> Result<()> {
    let mut cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 2 }, &mut AuthenticatedEnv::new()?).await?;
    cluster.use_catalog_key().await?;
    let client = RouterEndpoint::client(&cluster.router_endpoints()[1..])?;
    let (delivery_tx, mut delivery_rx) = mpsc::channel(1 << 17);
    let (writes_done, mut tasks) = (watch::Sender::new(false), JoinSet::new());
    let mut subscribe = async |cluster: &Cluster, indexes: std::ops::Range<usize>| -> Result<()> {
        let subscribed = stream::iter(indexes).map(async |index| {
            // Every 10th pattern is more than a plain prefix.
            let pattern = format!(r"^\{}{}", prefix(index), if index % 10 == 1 { r"\d{2}$" } else { "" });
            let mut subscriber = cluster.subscriber(json!({ "phone_patterns": [pattern] }));
            subscriber.subscribe().await.map(|()| (index, subscriber))
        });
        let mut subscribed = std::pin::pin!(subscribed.buffer_unordered(16));
        while let Some((index, subscriber)) = subscribed.try_next().await? {
            tasks.spawn(listen(index, subscriber, delivery_tx.clone(), writes_done.subscribe()));
        }
        Ok(())
    };
    let (idle, total) = (IDLE_MEASUREMENT.0.min(args.subscribers), args.subscribers);
    let memory_before = cluster.routers[0].memory()?.0;
    subscribe(&cluster, 0..idle).await?;
    let cpu_before = cluster.routers[0].cpu_time()?;
    sleep(IDLE_MEASUREMENT.1).await;
    let idle_cpu_share = (cluster.routers[0].cpu_time()? - cpu_before).as_secs_f64() / IDLE_MEASUREMENT.1.as_secs_f64();
    subscribe(&cluster, idle..total).await?;
    let steady_opt_outs = add_opt_outs(&client, 0..OPT_OUTS_PER_PHASE).await?;
    let bytes_per_subscriber = cluster.routers[0].memory()?.0.saturating_sub(memory_before) / total as u64;
    let mut failover_opt_outs = add_opt_outs(&client, OPT_OUTS_PER_PHASE..OPT_OUTS_PER_PHASE * 11 / 10).await?;
    cluster.routers[0].kill9()?;
    failover_opt_outs.extend(add_opt_outs(&client, OPT_OUTS_PER_PHASE * 11 / 10..2 * OPT_OUTS_PER_PHASE).await?);
    writes_done.send_replace(true);

    let mut expected = HashSet::new();
    for (index, prefix) in (0..total).map(|index| (index, prefix(index))) {
        expected.extend(
            steady_opt_outs
                .iter()
                .chain(&failover_opt_outs)
                .filter(|(_, entry)| entry.number.starts_with(&prefix))
                .map(|(id, _)| (index, id.clone())),
        );
    }
    let (mut missing, mut duplicates, mut since_request, mut since_acknowledged) =
        (expected.clone(), 0, Vec::new(), Vec::new());
    while !missing.is_empty() {
        if let Some(task_result) = tasks.try_join_next() {
            task_result??;
        }
        let next = timeout(DELIVERY_TIMEOUT, delivery_rx.recv()).await.ok().flatten();
        let (index, id, received_at): Delivery = next.with_context(|| format!("{} events were lost", missing.len()))?;
        let (sample, delivery) = (steady_opt_outs.get(&id).filter(|_| !is_slow(index)), (index, id));
        ensure!(expected.contains(&delivery), "a subscriber received an event that does not match its filter");
        if !missing.remove(&delivery) {
            duplicates += 1;
        } else if let Some(sample) = sample {
            since_request.push(received_at - sample.requested_at);
            since_acknowledged.push(received_at.saturating_duration_since(sample.acknowledged_at));
        }
    }
    drop(tasks);
    cluster.passed()?;
    let [total, idle, expected] = [total, idle, expected.len()].map(|count| thousands(count as f64));
    report::print(&format!(
        "{}\n\n| measurement | result |\n| --- | --- |\n\
         | {total} subscribers on one router, 10% of them slow; the router is killed | {expected} events expected, none lost, {duplicates} duplicates |\n\
         | from the request of an opt-out to its subscriber | {} |\n| from its acknowledgement | {} |\n\
         | the router's memory | {:.1} kB per subscriber |\n| {idle} idle subscribers | {:.1} % of a core, including the router's other work |\n",
        report::describe_run(),
        percentiles(since_request),
        percentiles(since_acknowledged),
        bytes_per_subscriber as f64 / 1e3,
        idle_cpu_share * 100.0,
    ));
    Ok(())
}

async fn listen(
    index: usize,
    mut subscriber: Subscriber,
    delivery_tx: mpsc::Sender<Delivery>,
    mut writes_done: watch::Receiver<bool>,
) -> Result<()> {
    writes_done.wait_for(|writes_done| *writes_done || !is_slow(index)).await?;
    loop {
        let event = subscriber.next().await?;
        let id = event["data"]["suppression_id"].as_str().with_context(|| format!("not an opt-out event: {event}"))?;
        delivery_tx.try_send((index, id.into(), Instant::now()))?;
    }
}

/// Adds one opt-out per index, sequentially, and returns them by ID. Multiplying by the prime 7,919 scatters the last 4
/// digits without repeating any.
async fn add_opt_outs(client: &Client, indexes: std::ops::Range<usize>) -> Result<HashMap<String, OptOut>> {
    let (mut opt_outs, mut ticker) = (HashMap::new(), interval(OPT_OUT_INTERVAL));
    for index in indexes {
        ticker.tick().await;
        let (number, requested_at) =
            (format!("+1{}555{:04}", 301 + index % AREA_CODE_COUNT, index * 7_919 % 10_000), Instant::now());
        let (phone_number, reason, added_by) = (number.clone(), "asked".into(), "bench".into());
        let added = client
            .add_suppression(AddSuppressionRequest { phone_number, reason, added_by, ..Default::default() })
            .await?;
        opt_outs.insert(added.suppression_id, OptOut { number, requested_at, acknowledged_at: Instant::now() });
    }
    Ok(opt_outs)
}

fn percentiles(mut latencies: Vec<Duration>) -> String {
    latencies.sort_unstable();
    let percentile_ms = |percent: usize| {
        latencies.get(latencies.len() * percent / 100).map_or(f64::NAN, |time| time.as_secs_f64() * 1e3)
    };
    format!("p50 {:.1} ms, p99 {:.1} ms", percentile_ms(50), percentile_ms(99))
}
