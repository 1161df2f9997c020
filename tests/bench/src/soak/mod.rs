//! The soak test: runs a production cluster for hours under a fixed, mixed load, and looks for leaks.
//!
//! It fails on a wrong verdict, a process that exits, growth that data does not explain, or many failed requests.
//! It never fails on slow responses, so it can share a machine with other work.
//!
//! Start at [`run`]. `load` sends requests, `model` verifies their results, and `sample` measures the processes.
//! `summary` says which measurements have which limits, and `trend` applies a limit.

mod load;
mod model;
mod sample;
mod summary;
mod trend;

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::cluster::{
    AuthenticatedEnv, Cluster, ClusterEnv, ClusterSize, Credentials, Placement, ProcessRef, WithAuditLog, WithBackup,
};
use dnc_tests::process::{Process, Role};
use tokio::time::{Instant, MissedTickBehavior, interval};

use self::load::Load;
use self::sample::Sample;
use crate::args::SoakArgs;
use crate::report;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(15);
/// Not a multiple of the import or backup interval, so that restarts hit different phases of both.
const RESTART_INTERVAL: Duration = Duration::from_secs(7 * 60);
/// A restart hides a leak, so the other processes run from start to finish.
const RESTARTED: [ProcessRef; 3] = [
    ProcessRef { role: Role::Node, index: 2 },
    ProcessRef { role: Role::Router, index: 1 },
    ProcessRef { role: Role::Meta, index: 2 },
];
/// How long a process may take to stop or to become ready on an overloaded machine.
const PROCESS_TIMEOUT: Duration = Duration::from_secs(180);
/// The routers' default.
const ARCHIVE_INTERVAL_S: u32 = 30;
const BACKUP_SCHEDULE: &str = "*/5 * * * *";
const BACKUPS_KEPT: u32 = 2;

/// Wraps an environment so that routers create and delete full backups every few minutes.
struct WithFrequentBackups<E>(E);

impl<E: ClusterEnv> ClusterEnv for WithFrequentBackups<E> {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = self.0.place(process, data_dir)?;
        if process.role == Role::Router {
            placement.options.env_vars.extend([
                ("DNC_BACKUP__SCHEDULE".into(), BACKUP_SCHEDULE.into()),
                ("DNC_BACKUP__KEEP".into(), BACKUPS_KEPT.to_string()),
            ]);
        }
        Ok(placement)
    }

    fn credentials(&self) -> Option<Credentials> {
        self.0.credentials()
    }
}

/// Runs the soak test and prints its summary. After a failure, the cluster's data and logs are kept.
pub async fn run(args: &SoakArgs) -> Result<()> {
    if args.evaluate {
        return evaluate(&args.samples);
    }
    let file = File::create(&args.samples).with_context(|| format!("create {}", args.samples.display()))?;
    let mut env = WithFrequentBackups(WithBackup(WithAuditLog(AuthenticatedEnv::new()?, ARCHIVE_INTERVAL_S)));
    // The machine-wide lock would block all other cluster tests for hours.
    let mut cluster = Cluster::start_unlocked_in(ClusterSize::default(), &mut env).await?;
    cluster.use_catalog_key().await?;
    let load = Load::new(cluster.router_endpoints())?;
    load.import(0).await?;
    // In production, nearly every process has opened a store that already held data.
    cluster.terminate_all(PROCESS_TIMEOUT).await?;
    cluster.start_all().await?;
    report::print(&report::describe_run());
    report::log(format_args!(
        "the cluster is in {}, the samples in {}",
        cluster.dir().display(),
        args.samples.display()
    ));
    tokio::select! {
        result = load.run(args.load) => result?,
        result = sample_and_restart(&mut cluster, &load, Duration::from_secs(args.minutes * 60), file) => result?,
    }
    cluster.wait_ready(PROCESS_TIMEOUT).await?;
    let verified = load.verify_all_opt_outs().await?;
    report::print(&format!("No wrong verdict. All {verified} opt-outs and removals were verified again at the end.\n"));
    evaluate(&args.samples)?;
    cluster.passed()
}

async fn sample_and_restart(cluster: &mut Cluster, load: &Load, duration: Duration, mut file: File) -> Result<()> {
    let (started, mut ticks, mut restarts) = (Instant::now(), interval(SAMPLE_INTERVAL), 0);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let elapsed = started.elapsed();
        let sample = Sample::take(cluster, elapsed, restarts, load.take_operations()).await?;
        file.write_all(format!("{}\n", serde_json::to_string(&sample)?).as_bytes()).context("write a sample")?;
        if elapsed >= duration {
            return Ok(());
        }
        if elapsed >= RESTART_INTERVAL * (restarts + 1) {
            let target = RESTARTED[restarts as usize % RESTARTED.len()];
            restart(cluster.process(target), restarts % 2 == 1).await.with_context(|| format!("restart {target}"))?;
            restarts += 1;
        }
    }
}

async fn restart(process: &mut Process, is_graceful: bool) -> Result<()> {
    if is_graceful {
        process.terminate(PROCESS_TIMEOUT).await?;
    }
    process.restart(PROCESS_TIMEOUT).await
}

/// Prints the summary of a file of samples, and fails if a measurement exceeds its limit.
fn evaluate(path: &Path) -> Result<()> {
    let text = fs::read_to_string(path).with_context(|| format!("read {}", path.display()))?;
    let samples: Result<Vec<Sample>, _> = text.lines().map(serde_json::from_str).collect();
    let samples = samples.with_context(|| format!("parse {}", path.display()))?;
    let summary = summary::summarize(&samples).with_context(|| format!("{} has no samples", path.display()))?;
    report::print(&summary.text);
    ensure!(summary.exceeded.is_empty(), "over the limit: {}", summary.exceeded.join("; "));
    Ok(())
}
