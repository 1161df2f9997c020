//! Tests unsafe recovery, which restarts shards from their last replica after 2 of 3 are permanently lost.
//!
//! The survivor's data must be kept. The abandoned replicas must never be trusted again, even if they return and form
//! their old quorum while the meta group is down.
//!
//! In the API, `gone` lists the lost nodes, `why` is the operator's reason, and `refused` lists the shards that cannot
//! be recovered.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_client::Client;
use dnc_core::base::ids::NodeId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{Cause, Verdict};
use dnc_proto::v1::RecoverShardsRequest;
use dnc_tests::cluster::{AuthenticatedEnv, Cluster, ClusterId, ClusterSize, Loopback, READY_TIMEOUT, RouterEndpoint};
use dnc_tests::grpc::{RouterClient, Upload, import_header};
use dnc_tests::numbers::TestNumbers;
use dnc_tests::wait::until;
use serde_json::Value;

/// How long a cluster may take to become healthy again on a busy machine.
const HEALTHY_TIMEOUT: Duration = Duration::from_secs(240);
/// How many numbers are suppressed before the recovery, and again after it.
const OPT_OUTS: usize = 60;

/// Checks `numbers` in order and returns the first verdict that is not LISTED, or LISTED if all are.
async fn first_unlisted_verdict(router: &RouterClient, numbers: &[PhoneNumber]) -> Result<Verdict> {
    for number in numbers {
        match router.check(*number).await? {
            Verdict::Listed => {}
            other => return Ok(other),
        }
    }
    Ok(Verdict::Listed)
}

/// Waits until all `numbers` are LISTED. Fails if one is CLEAR in the meantime.
async fn wait_all_listed(router: &RouterClient, numbers: &[PhoneNumber], description: &str) -> Result<()> {
    let definite = until(READY_TIMEOUT, description, || async {
        let verdict = first_unlisted_verdict(router, numbers).await?;
        Ok((!matches!(verdict, Verdict::Unknown(_))).then_some(verdict))
    });
    ensure!(definite.await? == Verdict::Listed, "a false clear: {description}");
    Ok(())
}

async fn suppress(router: &RouterClient, numbers: &[PhoneNumber]) -> Result<()> {
    for number in numbers {
        until(READY_TIMEOUT, "a suppression to be acknowledged", || async {
            Ok(router.suppress(&number.to_string(), "").await.is_ok().then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Imports a list, adds the first opt-outs, and waits until all replicas are in sync.
async fn set_up(cluster: Cluster) -> Result<(Cluster, TestNumbers)> {
    let numbers = TestNumbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    suppress(&cluster.router(0).await?, &numbers.writable[0][..OPT_OUTS]).await?;
    cluster.wait_in_sync(&cluster.id().await?).await?;
    Ok((cluster, numbers))
}

async fn wait_healthy(client: &Client) -> Result<()> {
    wait_replicated(client).await?;
    until(HEALTHY_TIMEOUT, "the cluster to be healthy", || async {
        let status = client.cluster_status().await?;
        if !status.healthy {
            bail!("{:?}", status.problems.iter().map(|problem| &problem.what).collect::<Vec<_>>());
        }
        Ok(Some(()))
    })
    .await
}

/// Waits until every shard has all of its replicas. A meta voter may be down.
async fn wait_replicated(client: &Client) -> Result<()> {
    until(HEALTHY_TIMEOUT, "all shards to be fully replicated", || async {
        let status = client.cluster_status().await?;
        let is_replicated = status.shards > 0 && status.shards_under_replicated == 0 && status.plan.is_none();
        Ok(is_replicated.then_some(()))
    })
    .await
}

/// Waits until one of `nodes` reports that it leads a shard.
async fn wait_for_leader_among(cluster: &Cluster, cluster_id: &ClusterId, nodes: &[usize]) -> Result<()> {
    until(READY_TIMEOUT, "an abandoned node to lead one of its old groups", || async {
        let leader_counts = cluster.leader_counts(cluster_id).await;
        Ok(nodes.iter().any(|node| leader_counts.get(node).copied().unwrap_or(0) > 0).then_some(()))
    })
    .await
}

fn default_request() -> RecoverShardsRequest {
    RecoverShardsRequest::default()
}

/// Runs `dnc cluster recover` without a terminal. Returns its JSON output (null if there is none) and its stderr.
async fn run_recover(cluster: &Cluster, arguments: &[&str]) -> Result<(Value, String)> {
    let mut command = Command::new(cluster.binary());
    command.args(["cluster", "recover", "--output", "json", "--router"]).arg(cluster.router_urls().join(","));
    command.args(arguments).stdin(Stdio::null());
    let task = tokio::task::spawn_blocking(move || command.output());
    let output = tokio::time::timeout(READY_TIMEOUT, task).await.context("the command timed out")???;
    Ok((serde_json::from_slice(&output.stdout).unwrap_or_default(), String::from_utf8_lossy(&output.stderr).into()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_recover_from_one_replica_and_ignore_abandoned_replicas() -> Result<()> {
    let (mut cluster, numbers) = set_up(Cluster::start().await?).await?;
    let cluster_id = cluster.id().await?;
    let (router, client) = (cluster.router(0).await?, Client::new(cluster.router_urls())?);
    let (before, after) = numbers.writable[0][..2 * OPT_OUTS].split_at(OPT_OUTS);
    let rejected =
        client.recover_shards(RecoverShardsRequest { shards: vec![0], why: "none".into(), ..default_request() });
    ensure!(rejected.await.is_err(), "a shard with a majority was recovered");

    let mut lost: Vec<NodeId> = vec![cluster.node_id(1).await?, cluster.node_id(2).await?];
    lost.sort_unstable();
    for node in [1, 2] {
        cluster.nodes[node].kill9()?;
    }
    until(READY_TIMEOUT, "numbers to be unknown", || async {
        Ok(matches!(router.check(before[0]).await?, Verdict::Unknown(Cause::Unavailable)).then_some(()))
    })
    .await?;
    let preview = client.preview_recovery().await?;
    ensure!(preview.refused.is_empty() && !preview.warnings.is_empty(), "{preview:?}");
    ensure!(preview.gone.iter().map(|node| node.node).eq(lost.iter().copied()), "{preview:?}");
    let shards: Vec<u32> = preview.shards.iter().map(|shard| shard.shard).collect();
    let request =
        RecoverShardsRequest { shards, gone: lost.clone(), why: "two volumes were lost".into(), ..default_request() };
    let incomplete = RecoverShardsRequest { shards: request.shards[1..].to_vec(), ..request.clone() };
    ensure!(client.recover_shards(incomplete).await.is_err(), "a request that omits a shard should fail");
    let incomplete = RecoverShardsRequest { gone: lost[1..].to_vec(), ..request.clone() };
    ensure!(client.recover_shards(incomplete).await.is_err(), "a request that omits a lost node should fail");
    ensure!(
        first_unlisted_verdict(&router, before).await? == Verdict::Unknown(Cause::Unavailable),
        "checks should be UNKNOWN before the recovery"
    );
    let recovery = client.recover_shards(request).await.context("recover the shards")?;
    ensure!(recovery.gone == lost, "{recovery:?}");

    // The surviving replica serves alone, until the others are rebuilt on new nodes.
    wait_all_listed(&router, before, "opt-outs from before the recovery").await?;
    suppress(&router, after).await?;
    ensure!(!client.cluster_status().await?.healthy, "healthy with 2 of 3 replicas missing");
    cluster.add_node().await?;
    cluster.add_node().await?;
    wait_healthy(&client).await?;
    wait_all_listed(&router, before, "opt-outs from before the recovery").await?;
    wait_all_listed(&router, after, "opt-outs from after the recovery").await?;
    ensure!(client.plan_history().await?.recoveries == [recovery], "the recovery is not in the history");

    // The 2 abandoned nodes return with their data, and form a majority of the old Raft groups. With the meta group
    // down, they cannot learn of the recovery.
    cluster.meta.iter_mut().try_for_each(dnc_tests::process::Process::kill9)?;
    for node in [1, 2] {
        cluster.nodes[node].spawn()?;
    }
    wait_for_leader_among(&cluster, &cluster_id, &[1, 2]).await?;
    for _ in 0..5 {
        wait_all_listed(&router, after, "opt-outs that the abandoned nodes lack").await?;
    }
    let late = &numbers.writable[0][2 * OPT_OUTS..2 * OPT_OUTS + 20];
    suppress(&router, late).await?;
    wait_all_listed(&router, late, "opt-outs added after the abandoned nodes returned").await?;

    // Once they learn of the recovery, they move their data aside and rejoin with new IDs.
    cluster.meta.iter_mut().try_for_each(dnc_tests::process::Process::spawn)?;
    for node in [1, 2] {
        let (address, data_dir) = (cluster.nodes[node].grpc, cluster.nodes[node].data_dir.clone());
        until(READY_TIMEOUT, "an abandoned node to rejoin with a new ID", || async {
            let id = cluster.node_replicas(address, &cluster_id, /* checksums */ false).await?.node;
            Ok((!lost.contains(&id)).then_some(()))
        })
        .await?;
        let entries = std::fs::read_dir(data_dir)?.flatten();
        let quarantined = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("damaged-")).count();
        ensure!(quarantined == 1, "the node's old data should be moved aside");
    }
    wait_healthy(&client).await?;
    for listed in [before, after, late] {
        wait_all_listed(&router, listed, "all opt-outs").await?;
    }
    ensure!(cluster.compare_replicas(&cluster_id).await? > 0, "the replicas are equal because they are empty");
    let catalog = cluster.catalog().await?;
    ensure!(lost.iter().all(|node| !catalog.nodes.contains_key(node)), "the lost nodes should be retired");
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_survives_crashes_between_steps() -> Result<()> {
    let (mut cluster, numbers) = set_up(Cluster::start().await?).await?;
    let cluster_id = cluster.id().await?;
    let (router, client) = (cluster.router(0).await?, Client::new(cluster.router_urls())?);
    let (before, after) = numbers.writable[0][..2 * OPT_OUTS].split_at(OPT_OUTS);
    let mut lost = [cluster.node_id(1).await?, cluster.node_id(2).await?];
    lost.sort_unstable();
    for _ in 0..2 {
        cluster.forget_node(cluster.nodes[1].index)?.kill9()?;
    }

    let preview = until(READY_TIMEOUT, "the shards to be without a majority", || async {
        let (preview, _) = run_recover(&cluster, &[]).await?;
        Ok(preview["confirm"].as_str().filter(|confirmation| !confirmation.is_empty()).map(str::to_owned))
    });
    let confirmation = preview.await?;
    for node in lost {
        ensure!(confirmation.split(',').any(|part| part == format!("node-{node}")), "{confirmation}");
    }
    let (recovery, stderr) = run_recover(&cluster, &["--unsafe"]).await?;
    ensure!(recovery.is_null() && stderr.contains(&confirmation), "recovery should require --confirm: {stderr}");
    let (recovery, stderr) =
        run_recover(&cluster, &["--unsafe", "--confirm", &format!("node-9999,{confirmation}")]).await?;
    ensure!(recovery.is_null() && stderr.contains(&confirmation), "a wrong --confirm should be rejected: {stderr}");
    let (recovery, stderr) =
        run_recover(&cluster, &["--unsafe", "--confirm", &confirmation, "--why", "two volumes were lost"]).await?;
    ensure!(recovery["gone"] == serde_json::json!(lost), "{recovery} {stderr}");

    // The recovery is committed. Kill the meta leader that executes it, and the only surviving node.
    let leader = cluster.meta_leader().await.context("no meta leader")?;
    cluster.meta[leader].kill9()?;
    cluster.nodes[0].kill9()?;
    cluster.nodes[0].spawn()?;
    wait_all_listed(&router, before, "opt-outs from before the recovery").await?;
    cluster.meta[leader].spawn()?;
    suppress(&router, after).await?;
    cluster.add_node().await?;
    cluster.add_node().await?;
    // A plan of so few moves can finish between two polls.
    until(READY_TIMEOUT, "the rebuild of replicas to start", || async {
        let status = client.cluster_status().await?;
        Ok((status.plan.is_some() || status.shards_under_replicated == 0).then_some(()))
    })
    .await?;
    let leader = cluster.meta_leader().await.context("no meta leader")?;
    cluster.meta[leader].kill9()?;
    wait_replicated(&client).await?;
    cluster.meta[leader].spawn()?;
    wait_healthy(&client).await?;
    for listed in [before, after] {
        wait_all_listed(&router, listed, "all opt-outs").await?;
    }
    cluster.wait_in_sync(&cluster_id).await?;
    ensure!(cluster.compare_replicas(&cluster_id).await? > 0, "the replicas are equal because they are empty");
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_over_tls_requires_operator_certificate() -> Result<()> {
    let mut env = AuthenticatedEnv::new()?;
    let size = ClusterSize { meta: 1, ..ClusterSize::default() };
    let (mut cluster, numbers) = set_up(Cluster::start_in(size, &mut env).await?).await?;
    let (before, after) = numbers.writable[0][..2 * OPT_OUTS].split_at(OPT_OUTS);
    let endpoints = cluster.router_endpoints();
    let (router, client) = (endpoints[0].connect().await?, RouterEndpoint::client([&endpoints[0]])?);
    cluster.nodes[1..].iter_mut().try_for_each(dnc_tests::process::Process::kill9)?;
    let preview = until(READY_TIMEOUT, "the shards to be without a majority", || async {
        Ok(Some(client.preview_recovery().await?).filter(|preview| preview.gone.len() == 2))
    })
    .await?;
    let request = RecoverShardsRequest {
        shards: preview.shards.iter().map(|shard| shard.shard).collect(),
        gone: preview.gone.iter().map(|node| node.node).collect(),
        why: "two volumes were lost".into(),
        ..default_request()
    };
    let rejected =
        client.recover_shards(request.clone()).await.err().context("a router certificate should not allow recovery")?;
    let is_denied = rejected.status().is_some_and(|status| status.code() == tonic::Code::FailedPrecondition);
    ensure!(is_denied && rejected.to_string().contains("operator"), "{rejected}");

    // The operator's router must be able to start while no shard has a majority, as in a real outage.
    cluster.routers[1].kill9()?;
    env.issue_operator_certificate(&cluster, 1)?;
    cluster.routers[1].spawn()?;
    let operator = RouterEndpoint::client([&endpoints[1]])?;
    until(READY_TIMEOUT, "the operator's router", || async { Ok(Some(operator.preview_recovery().await?)) }).await?;
    operator.recover_shards(request).await.context("recover the shards")?;
    wait_all_listed(&router, before, "opt-outs from before the recovery").await?;
    suppress(&router, after).await?;
    wait_all_listed(&router, after, "opt-outs from after the recovery").await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_that_the_survivor_missed_is_replaced_by_a_forced_import() -> Result<()> {
    let mut cluster = Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut Loopback).await?;
    let (numbers, client) = (TestNumbers::for_clients(1), Client::new(cluster.router_urls())?);
    cluster.wait_settled().await?;
    cluster.nodes[0].kill9()?;
    cluster.import(&numbers.list_files()).await?;
    cluster.nodes[1..].iter_mut().try_for_each(dnc_tests::process::Process::kill9)?;
    cluster.nodes[0].spawn()?;
    let preview = until(READY_TIMEOUT, "every shard to be recoverable", || async {
        Ok(Some(client.preview_recovery().await?)
            .filter(|preview| preview.gone.len() == 2 && preview.refused.is_empty()))
    });
    run_recover(&cluster, &["--unsafe", "--confirm", &preview.await?.confirm]).await?;
    until(READY_TIMEOUT, "the status to advise a forced import", || async {
        Ok(client
            .cluster_status()
            .await?
            .problems
            .iter()
            .any(|problem| problem.advice.contains("--force"))
            .then_some(()))
    })
    .await?;

    let (router, files) =
        (cluster.router(0).await?, Vec::from_iter(numbers.list_files().into_iter().map(Upload::from)));
    let unforced =
        router.import(import_header("federal"), &files).await.err().context("an unforced import succeeded")?;
    ensure!(unforced.message().contains("a recovered shard lacks the list"), "{unforced}");
    cluster.import(&numbers.list_files()).await?;
    wait_all_listed(&router, &numbers.listed[..OPT_OUTS], "the listed numbers").await?;
    ensure!(router.check(numbers.clear[0]).await? == Verdict::Clear);
    cluster.passed()
}
