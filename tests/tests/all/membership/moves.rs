//! Moves replicas and gracefully restarts processes during checks and opt-outs. No check may fail, no acknowledged
//! write may be lost, and exemptions must stay in effect.
//!
//! In the API, `duty` is a node's mode, `shards_led` counts the shards that have a leader, and `ground` is an
//! exemption's legal basis.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_client::Client;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1::{
    ApplyPlanRequest, BulkCheckRequest, BulkGrantExemptionsRequest, BulkItem, DrainNodeRequest, GrantExemptionRequest,
    PlanProgress, ReplaceNodeRequest, Verdict,
};
use dnc_tests::cluster::{Cluster, ClusterId, ClusterSize, LoopbackWith, ProcessRef, READY_TIMEOUT, RouterEndpoint};
use dnc_tests::numbers::{TestNumbers, covered, list_file, number, today};
use dnc_tests::process::Role;
use dnc_tests::wait::until;
use dnc_tests::workload::{ClusterTarget, Workload, WorkloadConfig};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// How long a rebalancing plan may take on a busy machine.
const PLAN_TIMEOUT: Duration = Duration::from_secs(240);
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);
/// Replicas of each shard.
const REPLICAS: usize = 3;
/// The last 4 digits of the listed but exempt number in each area code. The workload never checks these numbers.
const EXEMPT_LINE: u16 = 190;

/// A task that repeatedly checks listed numbers that have exemptions, and fails if one is ever LISTED.
struct ExemptionMonitor {
    task: JoinHandle<Result<u64>>,
    stop: CancellationToken,
}

struct ClusterUnderLoad {
    cluster: Cluster,
    cluster_id: ClusterId,
    endpoints: Vec<RouterEndpoint>,
    client: Client,
    workload: Workload,
    exemption_monitor: ExemptionMonitor,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_joins_and_another_drains_despite_meta_leader_crash() -> Result<()> {
    let mut fixture = ClusterUnderLoad::start().await?;
    let new_node = fixture.cluster.add_node().await?;
    let started = fixture.client.apply_plan(ApplyPlanRequest::default()).await?;
    let rebalanced = fixture.wait_plan_finished(&started.plan.context("adding a node should create a plan")?).await?;
    ensure!(rebalanced.dropped == 0, "{rebalanced:?}");
    let counts = fixture.replica_counts().await?;
    let (min, max) = (counts.values().min().copied(), counts.values().max().copied());
    ensure!(counts.len() == 4 && max <= min.map(|min| min + 1), "unbalanced: {counts:?}");

    let leaving_node = 0;
    let node = fixture.cluster.node_id(leaving_node).await?;
    let started = fixture.client.drain_node(DrainNodeRequest { node, ..DrainNodeRequest::default() }).await?;
    let plan = started.plan.context("draining a node with replicas should create a plan")?;
    fixture.wait_plan_in_progress(&plan).await?;
    let leader = until(READY_TIMEOUT, "a meta leader", || async { Ok(fixture.cluster.meta_leader().await) }).await?;
    let voter = ProcessRef { role: Role::Meta, index: leader };
    fixture.cluster.process(voter).kill9()?;
    // The new meta leader determines the progress of each move and continues the plan.
    let drained = fixture.wait_plan_finished(&plan).await?;
    ensure!(drained.dropped == 0 && drained.done == plan.moves, "{drained:?}");
    fixture.cluster.process(voter).spawn()?;
    fixture.cluster.process(voter).wait_ready(READY_TIMEOUT).await?;

    fixture.client.retire_node(node).await?;
    ensure!(!fixture.replica_counts().await?.contains_key(&leaving_node), "a retired node holds replicas");
    let mut process = fixture.cluster.forget_node(leaving_node)?;
    let catalog = fixture.cluster.catalog().await?;
    ensure!(!catalog.nodes.contains_key(&node), "the catalog still has node {node}");
    process.terminate(EXIT_TIMEOUT).await?;
    ensure!(fixture.replica_counts().await?.keys().any(|index| *index == new_node));
    fixture.verify(REPLICAS).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_drains_while_another_is_down() -> Result<()> {
    let mut fixture = ClusterUnderLoad::start().await?;
    fixture.cluster.add_node().await?;
    let node = fixture.cluster.node_id(0).await?;
    let started = fixture.client.drain_node(DrainNodeRequest { node, ..DrainNodeRequest::default() }).await?;
    let plan = started.plan.context("draining a node with replicas should create a plan")?;
    fixture.wait_plan_in_progress(&plan).await?;
    fixture.cluster.nodes[1].kill9()?;
    // Keep the node down until more than half of the moves are done, so that they must succeed without it.
    until(PLAN_TIMEOUT, "moves without the killed node", || async {
        let progress = fixture.progress(&plan).await?;
        Ok((progress.done > plan.moves / 2 || progress.ended_at.is_some()).then_some(()))
    })
    .await?;
    fixture.cluster.nodes[1].spawn()?;
    let drained = fixture.wait_plan_finished(&plan).await?;
    ensure!(drained.dropped == 0, "{drained:?}");
    ensure!(!fixture.replica_counts().await?.contains_key(&0), "a drained node holds replicas");
    fixture.verify(REPLICAS).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_node_replicas_are_rebuilt_elsewhere() -> Result<()> {
    let mut fixture = ClusterUnderLoad::start().await?;
    fixture.cluster.add_node().await?;
    let lost = fixture.cluster.node_id(2).await?;
    fixture.cluster.nodes[2].kill9()?;
    let (volume, moved_dir) = (fixture.cluster.nodes[2].data_dir.clone(), fixture.cluster.dir().join("mislaid"));
    std::fs::rename(&volume, &moved_dir).context("move the data directory away")?;
    let request = ReplaceNodeRequest { node: lost, ..ReplaceNodeRequest::default() };
    let plan = fixture.client.replace_node(request).await?.plan.context("the node should have replicas")?;
    let replaced = fixture.wait_plan_finished(&plan).await?;
    ensure!(replaced.dropped == 0, "{replaced:?}");
    fixture.client.retire_node(lost).await?;
    let highest_id =
        fixture.cluster.catalog().await?.nodes.keys().copied().max().context("the catalog has no nodes")?;

    // The lost volume reappears. Its node was removed, so a process that starts on it exits with an error.
    std::fs::rename(&moved_dir, &volume).context("move the data directory back")?;
    fixture.cluster.nodes[2].spawn()?;
    let status = fixture.cluster.nodes[2].wait_exit(EXIT_TIMEOUT).await?;
    let logged = fixture.cluster.nodes[2].log_text()?.contains(&format!("node {lost}, which was removed"));
    ensure!(!status.success() && logged, "the node exited with {status}; removal logged: {logged}");

    // With an empty data directory, the process joins as a new node. The failed start did not use up a node ID.
    std::fs::remove_dir_all(&volume).context("delete the data directory")?;
    fixture.cluster.nodes[2].spawn()?;
    fixture.cluster.nodes[2].wait_ready(READY_TIMEOUT).await?;
    let new_id = fixture.cluster.node_id(2).await?;
    ensure!(new_id == highest_id + 1, "the new node has ID {new_id}, and the previous highest ID was {highest_id}");
    fixture.verify(REPLICAS).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn canceled_plan_leaves_every_shard_fully_replicated() -> Result<()> {
    let mut fixture = ClusterUnderLoad::start().await?;
    fixture.cluster.add_node().await?;
    let node = fixture.cluster.node_id(0).await?;
    let started = fixture.client.drain_node(DrainNodeRequest { node, ..DrainNodeRequest::default() }).await?;
    let plan = started.plan.context("draining a node with replicas should create a plan")?;
    fixture.wait_plan_in_progress(&plan).await?;
    fixture.client.cancel_plan(&plan.plan_id).await?;
    let finished = fixture.wait_plan_finished(&plan).await?;
    ensure!(finished.dropped > 0 && finished.done + finished.dropped == plan.moves, "{finished:?}");
    let serving = fixture.client.recommission_node(node).await?;
    ensure!(serving.duty == "serving", "{serving:?}");
    fixture.verify(REPLICAS).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_check_fails_during_rolling_restart() -> Result<()> {
    let mut fixture = ClusterUnderLoad::start().await?;
    for victim in fixture.cluster.size().process_refs() {
        let process = fixture.cluster.process(victim);
        let status = process.terminate(EXIT_TIMEOUT).await?;
        ensure!(status.success(), "{victim} exited with {status}");
        process.spawn()?;
        process.wait_ready(READY_TIMEOUT).await?;
        if victim.role == Role::Node {
            fixture.cluster.wait_caught_up(&fixture.cluster_id, victim.index).await?;
        }
    }
    fixture.verify(REPLICAS).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovered_zone_regains_replicas_so_another_zone_can_fail() -> Result<()> {
    let mut cluster =
        Cluster::start_in(ClusterSize::default(), &mut LoopbackWith(Role::Meta, "DNC_REPLACE_AFTER_S", "10")).await?;
    let spare = cluster.add_node().await?;
    cluster.nodes[spare].set_flag("--zone", "zone-0")?;
    cluster.nodes[spare].restart(READY_TIMEOUT).await?;
    for voter in &mut cluster.meta {
        voter.set_env("DNC_ZONE", &format!("zone-{}", voter.index));
        voter.restart(READY_TIMEOUT).await?;
    }
    let mut fixture = ClusterUnderLoad::start_workload(cluster).await?;
    fixture.wait_zone_tolerant().await?;

    fixture.cluster.nodes[2].kill9()?;
    fixture.cluster.meta[2].kill9()?;
    until(PLAN_TIMEOUT, "the zone's replicas to be rebuilt in another", || async {
        let status = fixture.client.cluster_status().await?;
        let is_crowded =
            status.problems.iter().any(|problem| problem.what.contains("zone \"zone-0\" has too many replicas"));
        Ok((is_crowded && status.plan.is_none() && status.shards_under_replicated == 0).then_some(()))
    })
    .await?;
    fixture.cluster.nodes[2].spawn()?;
    fixture.cluster.meta[2].spawn()?;
    fixture.wait_zone_tolerant().await?;

    fixture.cluster.meta[0].kill9()?;
    [0, spare].into_iter().try_for_each(|node| fixture.cluster.nodes[node].kill9())?;
    until(READY_TIMEOUT, "every shard to have a leader without that zone", || async {
        let status = fixture.client.cluster_status().await?;
        Ok((status.shards_led == status.shards && status.shards_without_majority == 0).then_some(()))
    })
    .await?;
    fixture.cluster.meta[0].spawn()?;
    [0, spare].into_iter().try_for_each(|node| fixture.cluster.nodes[node].spawn())?;
    fixture.wait_zone_tolerant().await?;
    fixture.verify(REPLICAS).await
}

// === impl ExemptionMonitor ===

impl ExemptionMonitor {
    /// Exempts `numbers`, waits until they are CLEAR, and then keeps checking them in the background.
    async fn start(client: Client, numbers: &[PhoneNumber]) -> Result<ExemptionMonitor> {
        let grant = |number: &PhoneNumber| GrantExemptionRequest {
            phone_number: number.to_string(),
            ground: "consent".into(),
            since: today().to_string(),
            granted_by: "tests".into(),
            ..GrantExemptionRequest::default()
        };
        let items = numbers.iter().map(grant).collect();
        let grants = BulkGrantExemptionsRequest { items, source: "tests".into(), ..Default::default() };
        let granted = client.bulk_grant_exemptions(grants).await?;
        ensure!(granted.results.iter().all(|result| result.error.is_empty()), "{granted:?}");
        let item = |number: &PhoneNumber| BulkItem { phone_number: number.to_string(), ..BulkItem::default() };
        let request = BulkCheckRequest { items: numbers.iter().map(item).collect(), ..BulkCheckRequest::default() };
        until(READY_TIMEOUT, "the exemptions to take effect", || async {
            let response = client.bulk_check(request.clone()).await?;
            Ok(response.results.iter().all(|result| result.may_call).then_some(()))
        })
        .await?;
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            let mut clear = 0;
            while !stopped.is_cancelled() {
                for result in client.bulk_check(request.clone()).await?.results {
                    ensure!(result.verdict() != Verdict::Listed, "an exempted number is LISTED: {result:?}");
                    clear += u64::from(result.may_call);
                }
            }
            Ok(clear)
        });
        Ok(ExemptionMonitor { task, stop })
    }

    async fn stop(self) -> Result<()> {
        self.stop.cancel();
        let clear = self.task.await??;
        ensure!(clear > 1_000, "too few CLEAR results: {clear}");
        Ok(())
    }
}

// === impl ClusterUnderLoad ===

impl ClusterUnderLoad {
    async fn start() -> Result<ClusterUnderLoad> {
        // The tests cancel and count moves, so plans need more shards than the harness's default.
        let mut env = LoopbackWith(Role::Meta, "DNC_SHARDS", "16");
        ClusterUnderLoad::start_workload(Cluster::start_in(ClusterSize::default(), &mut env).await?).await
    }

    async fn start_workload(cluster: Cluster) -> Result<ClusterUnderLoad> {
        let config = WorkloadConfig::default();
        let numbers = TestNumbers::for_clients(config.clients as usize);
        let cluster_id = cluster.id().await?;
        let mut files = numbers.list_files();
        let exempted: Vec<PhoneNumber> = covered().map(|area_code| number(area_code, EXEMPT_LINE)).collect();
        for ((area_code, number), file) in covered().zip(&exempted).zip(&mut files) {
            file.text.push_str(&list_file(today(), area_code, &[*number]).text);
        }
        cluster.import(&files).await?;
        let endpoints = cluster.router_endpoints();
        let client = RouterEndpoint::client(&endpoints)?;
        let exemption_monitor = ExemptionMonitor::start(client.clone(), &exempted).await?;
        let workload = Workload::start(ClusterTarget::for_clients(&endpoints, config.clients)?, numbers, config);
        Ok(ClusterUnderLoad { cluster, cluster_id, endpoints, client, workload, exemption_monitor })
    }

    async fn wait_zone_tolerant(&self) -> Result<()> {
        until(PLAN_TIMEOUT, "the cluster to tolerate the loss of any zone", || async {
            let status = self.client.cluster_status().await?;
            let survives =
                status.zone_tolerance.is_some_and(|zones| zones.includes_voters && zones.critical_zones.is_empty());
            Ok((survives && status.healthy && status.plan.is_none()).then_some(()))
        })
        .await
    }

    async fn progress(&self, plan: &PlanProgress) -> Result<PlanProgress> {
        let history = self.client.plan_history().await?;
        history.plans.into_iter().find(|entry| entry.plan_id == plan.plan_id).context("the plan is not in the history")
    }

    /// Waits until at least 1 move is done. Fails if the whole plan has already finished.
    async fn wait_plan_in_progress(&self, plan: &PlanProgress) -> Result<()> {
        until(PLAN_TIMEOUT, "the plan's first move", || async {
            let progress = self.progress(plan).await?;
            Ok((progress.done > 0).then_some(()))
        })
        .await?;
        match self.progress(plan).await?.ended_at {
            None => Ok(()),
            Some(_) => bail!("the plan finished before the test could interrupt it"),
        }
    }

    async fn wait_plan_finished(&self, plan: &PlanProgress) -> Result<PlanProgress> {
        until(PLAN_TIMEOUT, "the plan to finish", || async {
            let progress = self.progress(plan).await?;
            Ok(progress.ended_at.is_some().then_some(progress))
        })
        .await
    }

    /// Returns the replica count that each node reports, by node index.
    async fn replica_counts(&self) -> Result<BTreeMap<usize, usize>> {
        // A moved replica is deleted shortly after the catalog records the move.
        until(READY_TIMEOUT, "each shard to have the exact replica count", || async {
            let shards = self.cluster.replicas(&self.cluster_id, /* checksums */ false).await?;
            if shards.is_empty() || shards.values().any(|replicas| replicas.len() != REPLICAS) {
                return Ok(None);
            }
            let mut counts = BTreeMap::new();
            for node in shards.values().flat_map(BTreeMap::keys) {
                *counts.entry(*node).or_default() += 1;
            }
            Ok(Some(counts))
        })
        .await
    }

    async fn verify(self, replicas: usize) -> Result<()> {
        self.exemption_monitor.stop().await?;
        let history = self.workload.stop().await?;
        self.cluster.wait_in_sync_with(&self.cluster_id, replicas).await?;
        let report = history.validate(&ClusterTarget::new(&self.endpoints)?).await;
        ensure!(report.is_valid(), "{report}");
        ensure!(report.counts.checks > 1_000 && report.counts.suppressed > 20, "too little load: {report}");
        let entries = self.cluster.compare_replicas_with(&self.cluster_id, replicas).await?;
        ensure!(entries > 0, "the replicas are equal because they are empty");
        self.cluster.passed()
    }
}
