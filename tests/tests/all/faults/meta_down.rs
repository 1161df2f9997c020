//! Checks and opt-outs keep working while the meta group is down. That Raft group stores the catalog (the cluster
//! metadata), so catalog changes fail.

use std::time::Duration;

use anyhow::{Result, ensure};
use dnc_core::verdict::Verdict;
use dnc_tests::cluster::{Cluster, READY_TIMEOUT};
use dnc_tests::grpc::{Upload, import_header};
use dnc_tests::numbers::{self, TestNumbers};
use dnc_tests::wait::until;
use dnc_tests::workload::{ClusterTarget, Workload, WorkloadConfig};

/// How many checks must complete in each phase of the test.
const CHECKS_PER_PHASE: usize = 500;
/// Enough that routers transfer the catalog in the background.
const LARGE_CATALOG_TENANTS: usize = 510;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checks_and_suppressions_continue_without_meta_group() -> Result<()> {
    let config = WorkloadConfig::default();
    let numbers = TestNumbers::for_clients(config.clients as usize);
    let mut cluster = Cluster::start().await?;
    let cluster_id = cluster.id().await?;
    cluster.import(&numbers.list_files()).await?;
    let revision = cluster.router(0).await?.registries().await?.revision;
    let endpoints = cluster.router_endpoints();
    let workload = Workload::start(ClusterTarget::for_clients(&endpoints, config.clients)?, numbers.clone(), config);

    cluster.meta.iter_mut().try_for_each(dnc_tests::process::Process::kill9)?;
    wait_for_progress(&workload).await?;

    // A router that starts now can get the catalog only from the nodes.
    for router in &mut cluster.routers {
        router.restart(READY_TIMEOUT).await?;
        let direct = dnc_tests::grpc::RouterClient::connect(router.grpc).await?;
        // The revision can be higher: an import triggers further catalog changes, such as scheduling the next sync.
        ensure!(direct.registries().await?.revision >= revision, "the router got an outdated catalog");
        ensure!(direct.check(numbers.listed[0]).await? == Verdict::Listed);
        ensure!(direct.check(numbers.clear[0]).await? == Verdict::Clear);
        wait_for_progress(&workload).await?;
    }

    // A node that starts now uses its stored copy of the catalog.
    cluster.nodes[1].kill9()?;
    cluster.nodes[1].spawn()?;
    cluster.nodes[1].wait_ready(READY_TIMEOUT).await?;
    cluster.wait_caught_up(&cluster_id, 1).await?;
    wait_for_progress(&workload).await?;

    // A list cannot be activated. The import fails within its deadline and changes nothing.
    let router = cluster.router(0).await?;
    let before = router.registries().await?.revision;
    let file = numbers::list_file(numbers::today(), 901, &[numbers::number(901, 100)]);
    let result = router.import(import_header("federal"), &[Upload::from(file.clone())]).await;
    ensure!(result.is_err(), "an import succeeded without the meta group: {result:?}");
    ensure!(router.registries().await?.revision == before, "the catalog changed without the meta group");

    for voter in &mut cluster.meta {
        voter.spawn()?;
    }
    cluster.wait_ready(READY_TIMEOUT).await?;
    wait_for_progress(&workload).await?;
    let history = workload.stop().await?;
    cluster.wait_in_sync(&cluster_id).await?;
    let report = history.validate(&ClusterTarget::new(&endpoints)?).await;
    println!("{report}");
    ensure!(report.is_valid(), "{report}");
    cluster.compare_replicas(&cluster_id).await?;

    // With the meta group back, imports work again.
    let router = cluster.router(1).await?;
    router.import(import_header("federal"), &[Upload::from(file)]).await?;
    ensure!(router.check(numbers::number(901, 100)).await? == Verdict::Listed);
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_router_gets_a_large_catalog_from_the_nodes_and_is_not_clear_until_then() -> Result<()> {
    let mut cluster = Cluster::start().await?;
    let (number, other) = (numbers::number(901, 100), numbers::number(901, 101));
    cluster.import(&[numbers::list_file(numbers::today(), 901, &[other])]).await?;
    let (router, stale) = (cluster.router(0).await?, cluster.router(1).await?);
    for index in 0..LARGE_CATALOG_TENANTS {
        router.create_tenant(&format!("seller-{index}")).await?;
    }
    until(READY_TIMEOUT, "CLEAR", || async { Ok((stale.check(number).await? == Verdict::Clear).then_some(())) })
        .await?;

    cluster.routers[1].pause()?;
    cluster.import(&[numbers::list_file(numbers::today(), 901, &[number, other])]).await?;
    cluster.meta.iter_mut().try_for_each(dnc_tests::process::Process::kill9)?;
    cluster.routers[1].resume()?;
    let mut verdicts = Vec::new();
    let deadline = std::time::Instant::now() + READY_TIMEOUT;
    while verdicts.last() != Some(&Verdict::Listed) {
        ensure!(std::time::Instant::now() < deadline, "the router did not get the new catalog");
        verdicts.extend(stale.check(number).await.ok());
    }
    ensure!(!verdicts.contains(&Verdict::Clear), "the outdated catalog gave CLEAR");

    cluster.routers[0].restart(READY_TIMEOUT).await?;
    ensure!(cluster.router(0).await?.check(number).await? == Verdict::Listed);
    cluster.passed()
}

/// Waits until the workload has completed more checks and writes in the cluster's current state.
async fn wait_for_progress(workload: &Workload) -> Result<()> {
    let before = workload.report().counts;
    until(Duration::from_secs(30), "more checks and writes", || async {
        let now = workload.report().counts;
        let writes = |counts: dnc_tests::history::Counts| counts.suppressed + counts.removed;
        Ok((now.checks >= before.checks + CHECKS_PER_PHASE && writes(now) >= writes(before) + 20).then_some(()))
    })
    .await
}
