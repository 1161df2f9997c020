//! Measures the accuracy of a rebalancing plan's estimated time remaining. Drains a node with a bandwidth limit, and
//! compares each estimate with the actual finish time.
//!
//! Run it with `cargo bench --workspace --bench time_left`. The environment variables are `NUMBERS` (per list, default
//! 8000000), `LISTS` (default 6) and `THROTTLE` (bytes per second, default 524288).
//!
//! Prints the estimate at every 10% of the run, and the worst error after the first 10%. The target is at most 20% of
//! the total time, and 16% was measured. Near the end, the estimate is a few seconds too low because the last moves do
//! not use all sending nodes.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_proto::v1::{DrainNodeRequest, PlanProgress};
use dnc_tests::cluster::Cluster;
use dnc_tests::grpc::import_header;
use dnc_tests::lists::{ListGenerator, full_files};
use dnc_tests::numbers::today;
use tokio::time::sleep;

const PLAN_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

fn main() -> Result<()> {
    // `cargo test --benches` only checks that the benchmark builds.
    if !std::env::args().any(|argument| argument == "--bench") {
        return Ok(());
    }
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?.block_on(measure())
}

#[allow(clippy::print_stdout, reason = "the benchmark prints its results")]
async fn measure() -> Result<()> {
    let (numbers, lists) = (env_or("NUMBERS", 8_000_000)?, env_or("LISTS", 6)?);
    let throttle = env_or("THROTTLE", 512 << 10)?;
    let mut cluster = Cluster::start().await?;
    let router = cluster.router(0).await?;
    for list in 0..lists {
        let (contents, name) = (ListGenerator::new(list).full(usize::try_from(numbers)?), format!("state-{list}"));
        router.create_registry(&name, "state").await?;
        router.import(import_header(&name), &full_files(&contents, today())).await.context("import")?;
    }
    cluster.add_node().await?;
    let client = Client::new(cluster.router_urls())?;
    let node = cluster.node_id(0).await?;
    let request = DrainNodeRequest { node, throttle, ..DrainNodeRequest::default() };
    let started = Instant::now();
    let plan = client.drain_node(request).await?.plan.context("the node should have replicas to move")?;
    let mut samples: Vec<(f64, PlanProgress)> = Vec::new();
    let total_secs = loop {
        ensure!(started.elapsed() < PLAN_TIMEOUT, "the plan did not finish in time");
        let history = client.plan_history().await?;
        let progress = history
            .plans
            .into_iter()
            .find(|entry| entry.plan_id == plan.plan_id)
            .context("the plan should be in the history")?;
        let elapsed = started.elapsed().as_secs_f64();
        if progress.ended_at.is_some() {
            break elapsed;
        }
        samples.push((elapsed, progress));
        sleep(POLL_INTERVAL).await;
    };
    println!("{lists} lists of {numbers} numbers, {throttle} bytes/s, {} moves, {total_secs:.1} s total", plan.moves);
    println!("{:>8} {:>6} {:>10} {:>8} {:>8} {:>7}", "at s", "moved", "left MB", "est. s", "actual s", "error");
    let (mut worst_error, mut next_print) = (0.0_f64, 0.0);
    for (elapsed, progress) in &samples {
        let remaining = total_secs - elapsed;
        let error = progress.seconds_left.map_or(f64::NAN, |estimate| estimate as f64 - remaining);
        // The error is relative to the total time, because the last second cannot be estimated to within 20%.
        if *elapsed >= total_secs / 10.0 {
            worst_error = worst_error.max(error.abs() / total_secs);
        }
        if *elapsed >= next_print {
            next_print += total_secs / 10.0;
            let (estimate, mb) = (progress.seconds_left.unwrap_or_default(), progress.bytes_left as f64 / 1e6);
            let assumed = if progress.time_is_assumed { " assumed" } else { "" };
            println!(
                "{elapsed:>8.1} {:>6} {mb:>10.1} {estimate:>8} {remaining:>8.1} {:>6.0}%{assumed}",
                progress.done,
                error / total_secs * 100.0
            );
        }
    }
    println!("worst error after the first 10%: {:.0}% of the total time", worst_error * 100.0);
    cluster.passed()
}

fn env_or(name: &str, default: u64) -> Result<u64> {
    std::env::var(name).map_or(Ok(default), |text| text.parse().with_context(|| format!("{name} is not a number")))
}
