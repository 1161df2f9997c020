//! Thousands of subscribers with TLS and keys: what they cost a router, how soon they hear of an opt-out, and that none misses one when
//! their router is killed.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_proto::v1::AddSuppressionRequest;
use dnc_tests::cluster::{Cluster, Contact, Guarded, Size, Subscriber};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep, timeout};

use crate::args::EventsArgs;
use crate::report::{self, thousands};

/// Area codes that numbers are of.
const AREAS: usize = 50;
/// Subscribers whose idleness is measured, and for so long: two pings and four bookmarks.
const IDLE: (usize, Duration) = (1_000, Duration::from_secs(60));
/// Opt-outs of each half of the run, and the time between two.
const OPT_OUTS: usize = 1_000;
const EVERY: Duration = Duration::from_millis(20);
/// For so long some subscriber must hear something, while any lacks an event.
const LIMIT: Duration = Duration::from_secs(60);

/// A subscriber has heard of the opt-out of this id.
type Heard = (usize, String, Instant);

/// One that is acknowledged.
struct OptOut {
    number: String,
    asked: Instant,
    acknowledged: Instant,
}

/// One of ten reads nothing until the end.
fn is_slow(subscriber: usize) -> bool {
    subscriber.is_multiple_of(10)
}

/// How the numbers begin that a subscriber wants: slow ones a whole area, the others a hundredth of one.
fn prefix(subscriber: usize) -> String {
    match is_slow(subscriber) {
        true => format!("+1{}", 301 + subscriber / 10 % AREAS),
        false => format!("+1{}555{:02}", 301 + subscriber / 100 % AREAS, subscriber % 100),
    }
}

/// Measures, and reports.
pub async fn run(args: &EventsArgs) -> Result<()> {
    let mut cluster = Cluster::start_in(Size { meta: 1, nodes: 3, routers: 2 }, &mut Guarded::new()?).await?;
    cluster.use_catalog_key().await?;
    let client = Contact::client(&cluster.contacts()[1..])?;
    let (heard, mut hearing) = mpsc::channel(1 << 17);
    let (is_over, mut tasks) = (watch::Sender::new(false), JoinSet::new());
    let mut subscribe = async |cluster: &Cluster, some: std::ops::Range<usize>| -> Result<()> {
        let subscribed = stream::iter(some).map(async |at| {
            // One of ten is a pattern that says more than how a number begins.
            let pattern = format!(r"^\{}{}", prefix(at), if at % 10 == 1 { r"\d{2}$" } else { "" });
            let mut subscriber = cluster.subscriber(json!({ "phone_patterns": [pattern] }));
            subscriber.subscribe().await.map(|()| (at, subscriber))
        });
        let mut subscribed = std::pin::pin!(subscribed.buffer_unordered(16));
        while let Some((at, subscriber)) = subscribed.try_next().await? {
            tasks.spawn(listen(at, subscriber, heard.clone(), is_over.subscribe()));
        }
        Ok(())
    };
    let (idle, all) = (IDLE.0.min(args.subscribers), args.subscribers);
    let memory = cluster.routers[0].memory()?.0;
    subscribe(&cluster, 0..idle).await?;
    let busy = cluster.routers[0].cpu_time()?;
    sleep(IDLE.1).await;
    let share = (cluster.routers[0].cpu_time()? - busy).as_secs_f64() / IDLE.1.as_secs_f64();
    subscribe(&cluster, idle..all).await?;
    let calm = opt_out(&client, 0..OPT_OUTS).await?;
    let each = cluster.routers[0].memory()?.0.saturating_sub(memory) / all as u64;
    let mut rough = opt_out(&client, OPT_OUTS..OPT_OUTS * 11 / 10).await?;
    cluster.routers[0].kill9()?;
    rough.extend(opt_out(&client, OPT_OUTS * 11 / 10..2 * OPT_OUTS).await?);
    is_over.send_replace(true);

    let mut due = HashSet::new();
    for (at, prefix) in (0..all).map(|at| (at, prefix(at))) {
        due.extend(
            calm.iter()
                .chain(&rough)
                .filter(|(_, one)| one.number.starts_with(&prefix))
                .map(|(id, _)| (at, id.clone())),
        );
    }
    let (mut lacking, mut twice, mut since_asked, mut since_acknowledged) = (due.clone(), 0, Vec::new(), Vec::new());
    while !lacking.is_empty() {
        if let Some(ended) = tasks.try_join_next() {
            ended??;
        }
        let next = timeout(LIMIT, hearing.recv()).await.ok().flatten();
        let (at, id, when): Heard = next.with_context(|| format!("{} events were lost", lacking.len()))?;
        let (made, delivery) = (calm.get(&id).filter(|_| !is_slow(at)), (at, id));
        ensure!(due.contains(&delivery), "a subscriber got an event that it did not want");
        if !lacking.remove(&delivery) {
            twice += 1;
        } else if let Some(made) = made {
            since_asked.push(when - made.asked);
            since_acknowledged.push(when.saturating_duration_since(made.acknowledged));
        }
    }
    drop(tasks);
    cluster.passed()?;
    let [all, idle, due] = [all, idle, due.len()].map(|count| thousands(count as f64));
    report::print(&format!(
        "{}\n\n| what | measured |\n| --- | --- |\n\
         | {all} subscribers on one router, a tenth of them slow; it is killed | {due} events due, none lost, {twice} came twice |\n\
         | from the request of an opt-out to its subscriber | {} |\n| from its acknowledgement | {} |\n\
         | the router's memory | {:.1} kB a subscriber |\n| {idle} idle subscribers | {:.1} % of a core, with all else that the router does |\n",
        report::circumstances(),
        percentiles(since_asked),
        percentiles(since_acknowledged),
        each as f64 / 1e3,
        share * 100.0,
    ));
    Ok(())
}

async fn listen(
    at: usize,
    mut subscriber: Subscriber,
    heard: mpsc::Sender<Heard>,
    mut is_over: watch::Receiver<bool>,
) -> Result<()> {
    is_over.wait_for(|is_over| *is_over || !is_slow(at)).await?;
    loop {
        let event = subscriber.next().await?;
        let id = event["data"]["suppression_id"].as_str().with_context(|| format!("no opt-out: {event}"))?;
        heard.try_send((at, id.into(), Instant::now()))?;
    }
}

/// Adds some, one after the other; by their ids.
async fn opt_out(client: &Client, some: std::ops::Range<usize>) -> Result<HashMap<String, OptOut>> {
    let (mut made, mut turns) = (HashMap::new(), interval(EVERY));
    for at in some {
        turns.tick().await;
        let (number, asked) = (format!("+1{}555{:04}", 301 + at % AREAS, at * 7_919 % 10_000), Instant::now());
        let (phone_number, reason, added_by) = (number.clone(), "asked".into(), "bench".into());
        let added = client
            .add_suppression(AddSuppressionRequest { phone_number, reason, added_by, ..Default::default() })
            .await?;
        made.insert(added.suppression_id, OptOut { number, asked, acknowledged: Instant::now() });
    }
    Ok(made)
}

fn percentiles(mut times: Vec<Duration>) -> String {
    times.sort_unstable();
    let at = |percent: usize| times.get(times.len() * percent / 100).map_or(f64::NAN, |time| time.as_secs_f64() * 1e3);
    format!("p50 {:.1} ms, p99 {:.1} ms", at(50), at(99))
}
