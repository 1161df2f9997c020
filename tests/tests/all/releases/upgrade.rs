//! Upgrades a populated multi-process cluster from an earlier release to this build, and verifies that nothing is lost.
//!
//! These tests are ignored by default because they need a released binary. Their make targets build it with
//! `tools/released-binary.sh`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{Cluster, ClusterEnv, ClusterSize, Loopback, Placement, ProcessRef, WithAuditLog};
use dnc_tests::numbers::TestNumbers;
use dnc_tests::process::Role;
use dnc_tests::released::{fill, operations, releases, responses};
use dnc_tests::wait::until;
use dnc_tests::workload::{ClusterTarget, Workload, WorkloadConfig};

/// How long the workload may take to write its first opt-outs.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster environment whose processes run the given binary.
struct BinaryEnv(PathBuf);

// === impl BinaryEnv ===

impl ClusterEnv for BinaryEnv {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = Loopback.place(process, data_dir)?;
        if process.role == Role::Router {
            // Webhooks need a key for their secrets, and the test's receiver is on loopback.
            let settings = [("DNC_SECRET_KEY", "05".repeat(32)), ("DNC_EVENTS__PRIVATE_TARGETS", "127.0.0.0/8".into())];
            placement.options.env_vars.extend(settings.map(|(name, value)| (name.to_owned(), value)));
        }
        Ok(placement)
    }

    fn binary(&self) -> Result<PathBuf> {
        Ok(self.0.clone())
    }
}

/// The binary of the latest release that does, or does not, allow a rolling upgrade.
fn released_binary(rolling: bool) -> Result<PathBuf> {
    releases()?.into_iter().rfind(|release| release.rolling == rolling).context("no such release")?.binary()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released binary: make test-upgrade-offline"]
async fn offline_upgrade_keeps_everything_that_was_acknowledged() -> Result<()> {
    let old_binary = released_binary(false)?;
    let (config, numbers) = workload_config();
    let mut cluster = Cluster::start_in(ClusterSize::default(), &mut BinaryEnv(old_binary)).await?;
    cluster.import(&numbers.list_files()).await?;
    let queries = fill(cluster.routers[0].http).await?;
    let workload =
        Workload::start(ClusterTarget::for_clients(&cluster.router_endpoints(), config.clients)?, numbers, config);
    until(WRITE_TIMEOUT, "opt-outs", || async { Ok((workload.report().counts.suppressed > 100).then_some(())) })
        .await?;
    let history = workload.stop().await?;
    let recorded = responses::record(cluster.routers[0].http, queries).await?;

    let new_binary = cluster.pin_binary(&dnc()?, "dnc-new")?;
    cluster.restart_all_with_binary(&new_binary).await?;
    responses::replay(cluster.routers[1].http, &recorded).await?;
    let report = history.validate(&ClusterTarget::new(&cluster.router_endpoints())?).await;
    println!("{report}");
    ensure!(report.is_valid(), "{report}");
    cluster.compare_replicas(&cluster.id().await?).await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released binary: make test-upgrade"]
async fn rolling_upgrade_under_load_fails_no_check_and_loses_nothing() -> Result<()> {
    let (old_binary, new_binary) = (released_binary(true)?, dnc()?);
    let (config, numbers) = workload_config();
    let mut cluster = Cluster::start_in(ClusterSize::default(), &mut WithAuditLog(BinaryEnv(old_binary), 1)).await?;
    cluster.import(&numbers.list_files()).await?;
    let queries = fill(cluster.routers[0].http).await?;
    let mut recorded = operations::fill(cluster.routers[0].http).await?;
    recorded.extend(responses::record(cluster.routers[0].http, queries).await?);
    let (old_binary, new_binary) = (cluster.binary().to_path_buf(), cluster.pin_binary(&new_binary, "dnc-new")?);
    ensure!(std::fs::read(&old_binary)? != std::fs::read(&new_binary)?, "the cluster runs the new binary already");
    let workload =
        Workload::start(ClusterTarget::for_clients(&cluster.router_endpoints(), config.clients)?, numbers, config);
    // Upgrade routers, then voters, then nodes. While any node is old, the cluster enables no new features, so a
    // rollback is possible. Test one on the first process of each role.
    let mut processes = cluster.size().process_refs();
    processes.rotate_right(cluster.routers.len());
    for process in processes {
        cluster.restart_with_binary(process, &new_binary).await?;
        if process.index == 0 {
            cluster.restart_with_binary(process, &old_binary).await?;
            cluster.restart_with_binary(process, &new_binary).await?;
        }
        println!("{process} is upgraded, {} violations so far", workload.report().violations.len());
    }
    let history = workload.stop().await?;
    responses::replay(cluster.routers[1].http, &recorded).await?;
    let report = history.validate(&ClusterTarget::new(&cluster.router_endpoints())?).await;
    println!("{report}");
    ensure!(report.is_valid(), "{report}");
    ensure!(report.counts.checks > 5_000 && report.counts.suppressed > 100, "too little load: {report}");
    operations::verify_archive(cluster.routers[1].http).await?;
    cluster.compare_replicas(&cluster.id().await?).await?;
    cluster.passed()
}

fn workload_config() -> (WorkloadConfig, TestNumbers) {
    let config = WorkloadConfig { writes_per_s: 60, ..WorkloadConfig::default() };
    (config, TestNumbers::for_clients(config.clients as usize))
}
