//! No check fails and no acknowledged write is lost when any single process is killed or paused.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::cluster::{Cluster, Fault, ProcessRef};
use dnc_tests::history::ViolationKind;
use dnc_tests::numbers::TestNumbers;
use dnc_tests::process::{Process, Role};
use dnc_tests::wait::until;
use dnc_tests::workload::{ClusterTarget, Workload, WorkloadConfig};

/// How long a killed process stays down: long enough for its peers to notice the lost connections.
const KILL_DOWNTIME: Duration = Duration::from_secs(1);

/// Long enough for several elections, and 5 times the deadline of a check.
const PAUSE_DURATION: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_check_fails_and_no_write_is_lost_when_any_process_is_killed_or_paused() -> Result<()> {
    let config = WorkloadConfig::default();
    let numbers = TestNumbers::for_clients(config.clients as usize);
    let mut cluster = Cluster::start().await?;
    let cluster_id = cluster.id().await?;
    let imported = cluster.import(&numbers.list_files()).await?;
    ensure!(imported.numbers == numbers.listed.len() as u64, "{imported:?}");
    let endpoints = cluster.router_endpoints();
    let workload = Workload::start(ClusterTarget::for_clients(&endpoints, config.clients)?, numbers, config);
    let victims = cluster.size().process_refs();
    for fault in [Fault::Kill { downtime: KILL_DOWNTIME }, Fault::Pause { duration: PAUSE_DURATION }] {
        for victim in &victims {
            let recovery = cluster.inject_fault(&cluster_id, *victim, fault).await?;
            let violations = workload.report().violations.len();
            println!("{fault} {victim}: recovered after {:?}, {violations} violations so far", recovery.elapsed);
        }
    }
    let history = workload.stop().await?;
    cluster.wait_in_sync(&cluster_id).await?;
    let report = history.validate(&ClusterTarget::new(&endpoints)?).await;
    println!("{report}");
    ensure!(report.is_valid(), "{report}");
    // The test proves nothing unless the clients were active throughout.
    let counts = report.counts;
    ensure!(counts.checks > 12_000 && counts.suppressed > 280 && counts.removed > 100, "too little load: {report}");
    let entries = cluster.compare_replicas(&cluster_id).await?;
    ensure!(entries > 0, "the replicas are equal because they are empty");
    cluster.passed()
}

/// The log limit per process during `OBSERVATION_PERIOD`. Each Raft group may log an error at every heartbeat, 10 times
/// per second. A process that retries without a delay logs 100 times as much.
const MAX_LOG_LINES: usize = 2_000;

/// How long the surviving processes are measured while one is down.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survivors_do_not_spin_or_flood_logs_while_one_process_is_down() -> Result<()> {
    let mut cluster = Cluster::start().await?;
    let cluster_id = cluster.id().await?;
    let victims = [ProcessRef { role: Role::Node, index: 0 }, ProcessRef { role: Role::Meta, index: 0 }];
    for victim in victims {
        cluster.process(victim).kill9()?;
        // First let the shards elect new leaders. That work is expected, so it is not measured.
        let router = cluster.router(0).await?;
        for number in &TestNumbers::for_clients(1).writable[0][..100] {
            until(Duration::from_secs(20), "a suppression in every shard", || async {
                Ok(router.suppress(&number.to_string(), "").await.is_ok().then_some(()))
            })
            .await?;
        }
        let before: Vec<_> =
            survivors(&mut cluster, victim).map(|p| Ok((p.cpu_time()?, log_line_count(p)?))).collect::<Result<_>>()?;
        // This sleep is the measurement window, not a wait for a condition.
        tokio::time::sleep(OBSERVATION_PERIOD).await;
        for (process, (cpu, logged)) in survivors(&mut cluster, victim).zip(before) {
            let cpu = process.cpu_time()?.saturating_sub(cpu);
            let logged = log_line_count(process)? - logged;
            println!(
                "{victim} is down: {} used {cpu:?} of {OBSERVATION_PERIOD:?} and logged {logged} lines",
                process.name()
            );
            ensure!(
                cpu < OBSERVATION_PERIOD / 2,
                "{} is busy while {victim} is down: {cpu:?} of {OBSERVATION_PERIOD:?}",
                process.name()
            );
            ensure!(
                logged < MAX_LOG_LINES,
                "{} logs {logged} lines in {OBSERVATION_PERIOD:?} while {victim} is down",
                process.name()
            );
        }
        cluster.process(victim).spawn()?;
        cluster.wait_ready(dnc_tests::cluster::READY_TIMEOUT).await?;
        cluster.wait_in_sync(&cluster_id).await?;
    }
    cluster.passed()
}

fn survivors(cluster: &mut Cluster, victim: ProcessRef) -> impl Iterator<Item = &mut Process> {
    cluster.processes().filter(move |process| (process.role, process.index) != (victim.role, victim.index))
}

fn log_line_count(process: &Process) -> Result<usize> {
    Ok(process.log_text()?.lines().count())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_checker_detects_lost_suppressions() -> Result<()> {
    let config = WorkloadConfig::default();
    let numbers = TestNumbers::for_clients(config.clients as usize);
    let cluster = Cluster::start().await?;
    cluster.import(&numbers.list_files()).await?;
    let endpoints = cluster.router_endpoints();
    let workload = Workload::start(ClusterTarget::for_clients(&endpoints, config.clients)?, numbers.clone(), config);
    until(Duration::from_secs(30), "some suppressions", || async {
        Ok((workload.report().counts.suppressed > 50).then_some(()))
    })
    .await?;
    ensure!(workload.report().is_valid(), "violations before any fault was injected: {}", workload.report());
    // Remove the suppressions outside the workload. To its clients, this looks like data loss.
    let router = cluster.router(1).await?;
    for number in numbers.writable.iter().flatten() {
        router.remove_suppression(&number.to_string(), "").await.context("remove a suppression")?;
    }
    let report = workload.stop().await?.validate(&ClusterTarget::new(&endpoints)?).await;
    ensure!(
        report.count(ViolationKind::FalseClear) > 0 && report.count(ViolationKind::LostSuppression) > 0,
        "the loss was not detected: {report}"
    );
    ensure!(report.count(ViolationKind::FailedCheck) == 0, "{report}");
    cluster.passed()
}
