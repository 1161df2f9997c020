//! Tests that phone numbers do not leak. Sends 1,000 canary numbers, well-formed and malformed, to the gRPC and REST
//! APIs while a node crashes. None may appear in logs, metrics, traces, file names, or errors about other numbers.

mod bulk;
mod canaries;
mod origin;
mod requests;
mod sampled;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::cluster::{
    Cluster, ClusterEnv, ClusterSize, Loopback, Placement, ProcessRef, READY_TIMEOUT, WithAuditLog,
};
use dnc_tests::traces::TraceCollector;
use dnc_tests::wait::until;
use tokio::task::JoinSet;

use self::canaries::Canaries;
use self::requests::{Outcomes, RouterAddrs};

const CONCURRENT_CLIENTS: usize = 8;
/// How long all requests together may take on a busy machine.
const REQUESTS_TIMEOUT: Duration = Duration::from_secs(300);
/// How long the processes may take to flush their traces and exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A cluster environment with debug logging. Holds the environment variable that enables trace export.
struct VerboseEnv((String, String));

// === impl ClusterEnv for VerboseEnv ===

impl ClusterEnv for VerboseEnv {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = Loopback.place(process, data_dir)?;
        placement.options.env_vars.extend([self.0.clone(), ("DNC_LOG".into(), "info,dnc=debug".into())]);
        Ok(placement)
    }
}

/// Appends the names of all files and directories under `dir` to `out`, one per line.
fn collect_file_names(dir: &Path, out: &mut String) -> Result<()> {
    for entry in std::fs::read_dir(dir).with_context(|| format!("read directory {}", dir.display()))? {
        let entry = entry?;
        out.push_str(&entry.file_name().to_string_lossy());
        out.push('\n');
        if entry.file_type()?.is_dir() {
            collect_file_names(&entry.path(), out)?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn numbers_appear_only_in_responses_about_them() -> Result<()> {
    let (canaries, traces) = (Canaries::new()?, TraceCollector::start().await?);
    let mut cluster =
        Cluster::start_in(ClusterSize::default(), &mut WithAuditLog(VerboseEnv(traces.env_var()), 1)).await?;
    cluster.wait_settled().await?;
    let router = |index: usize| -> RouterAddrs {
        RouterAddrs { grpc: cluster.routers[index].grpc, rest: cluster.routers[index].http }
    };
    let mut outcomes = bulk::import_lists(&router(0), &canaries).await?;
    origin::start(&cluster.router(0).await?).await?;

    let done = Arc::new(AtomicUsize::new(0));
    let mut clients = JoinSet::new();
    for (index, chunk) in canaries.numbers.chunks(canaries.numbers.len().div_ceil(CONCURRENT_CLIENTS)).enumerate() {
        clients.spawn(requests::send_each(router(index % 2), chunk.to_vec(), Arc::clone(&done)));
    }
    let half = canaries.numbers.len() / 2;
    until(REQUESTS_TIMEOUT, "half of the requests", || async {
        Ok((done.load(Ordering::Relaxed) >= half).then_some(()))
    })
    .await?;
    cluster.nodes[0].kill9()?;
    let results = tokio::time::timeout(REQUESTS_TIMEOUT, clients.join_all()).await.context("the requests timed out")?;
    for result in results {
        outcomes.merge(result?);
    }
    let routers =
        [0, 1].map(|index| RouterAddrs { grpc: cluster.routers[index].grpc, rest: cluster.routers[index].http });
    outcomes.merge(bulk::send_all(&routers[0], &canaries).await?);
    cluster.nodes[0].spawn()?;
    cluster.wait_ready(READY_TIMEOUT).await?;
    outcomes.merge(bulk::send_all(&routers[1], &canaries).await?);
    verify_outcomes(&outcomes, &canaries)?;

    for process in cluster.processes() {
        let metrics = process.get("/metrics").await?;
        ensure!(metrics.status == 200, "{} serves no metrics", process.name());
        assert_no_leak(&canaries, &format!("a metric of {}", process.name()), &metrics.body)?;
    }
    // Restart everything, because processes also log what they recover at startup.
    cluster.kill_all()?;
    cluster.start_all().await?;
    let mut file_names = String::new();
    collect_file_names(cluster.dir(), &mut file_names)?;
    assert_no_leak(&canaries, "the name of a file", file_names.as_bytes())?;
    cluster.terminate_all(EXIT_TIMEOUT).await?;
    let mut has_debug_logs = false;
    for process in cluster.processes() {
        let log = std::fs::read(&process.log)?;
        has_debug_logs |= log.windows(5).any(|window| window == b"DEBUG");
        assert_no_leak(&canaries, &format!("the log of {}", process.name()), &log)?;
    }
    ensure!(has_debug_logs, "nothing is logged at debug");
    let traced = traces.received();
    ensure!(traced.windows(15).any(|name| name == b"add_suppression"), "no request traces were exported");
    assert_no_leak(&canaries, "a trace", &traced)?;
    cluster.passed()
}

fn assert_no_leak(canaries: &Canaries, source: &str, text: &[u8]) -> Result<()> {
    let leaks = canaries.find_all(text);
    let examples: Vec<&str> = leaks.iter().take(5).map(|(_, context)| context.as_str()).collect();
    ensure!(leaks.is_empty(), "{} numbers are in {source}:\n{}", leaks.len(), examples.join("\n\n"));
    Ok(())
}

/// Fails if an endpoint never succeeded, or if an error contains a number other than the one it is about.
fn verify_outcomes(outcomes: &Outcomes, canaries: &Canaries) -> Result<()> {
    let failing: Vec<_> =
        outcomes.successes.iter().filter(|(_, count)| **count == 0).map(|(endpoint, _)| *endpoint).collect();
    let first_error = |endpoint: &&'static str| {
        outcomes.errors.iter().find(|error| error.endpoint == *endpoint).map(|error| &error.text)
    };
    ensure!(
        failing.is_empty(),
        "these endpoints never succeeded: {failing:?}: {:?}",
        failing.iter().map(first_error).collect::<Vec<_>>()
    );
    ensure!(outcomes.errors.len() > canaries.numbers.len(), "too few requests were rejected");
    for error in &outcomes.errors {
        let leaked = canaries.find_others(&error.text, error.number);
        ensure!(
            leaked.is_empty(),
            "{} leaked another number in its error about {}: {}",
            error.endpoint,
            error.number,
            error.text
        );
    }
    Ok(())
}
