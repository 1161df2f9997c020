//! A plan whose target node dies is reported as stalled and is canceled, and the repair finishes on the other nodes.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_client::Client;
use dnc_proto::v1::{ClusterStatus, ReplaceNodeRequest};
use dnc_tests::cluster::{Cluster, ClusterSize, LoopbackWith, READY_TIMEOUT};
use dnc_tests::process::Role;
use dnc_tests::wait::until;

/// Far below the default of `replace_after_s`.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(120);

/// Kills a node, starts to rebuild its replicas on a new node, and kills that one too. Returns the plan's ID once the
/// status reports the stall.
async fn stall_a_repair(cluster: &mut Cluster, client: &Client) -> Result<String> {
    let target = cluster.add_node().await?;
    let (node, replacement) = (cluster.node_id(2).await?, cluster.node_id(target).await?);
    cluster.nodes[2].kill9()?;
    let request = ReplaceNodeRequest { node, replacement, ..ReplaceNodeRequest::default() };
    let started =
        until(READY_TIMEOUT, "the repair to start", || async { Ok(client.replace_node(request.clone()).await?.plan) });
    let plan_id = started.await?.plan_id;
    cluster.nodes[target].kill9()?;
    until(READY_TIMEOUT, "the status to report the stalled plan", || async {
        let status = client.cluster_status().await?;
        let is_reported = status.problems.iter().any(|problem| problem.code == "plan_stalled");
        Ok((is_reported && plan_state(client, &plan_id).await? == "stalled").then_some(()))
    })
    .await?;
    Ok(plan_id)
}

async fn plan_state(client: &Client, plan_id: &str) -> Result<String> {
    let mut plans = client.plan_history().await?.plans.into_iter();
    Ok(plans.find(|plan| plan.plan_id == plan_id).context("the plan is not in the history")?.state)
}

/// Returns the arguments of the first `dnc cluster` command that the status advises.
fn first_advised_command(status: &ClusterStatus) -> Option<Vec<String>> {
    let (_, rest) = status.problems.iter().find_map(|problem| problem.advice.split_once("dnc cluster "))?;
    Some(rest.split([',', ';']).next()?.split(' ').map(String::from).collect())
}

/// Runs a `dnc cluster` command, and returns its error output if it fails.
async fn run(cluster: &Cluster, arguments: &[String]) -> Result<Option<String>> {
    let mut command = Command::new(cluster.binary());
    command.arg("cluster").args(arguments).arg("--router").arg(&cluster.router_urls()[0]).stdin(Stdio::null());
    let output = tokio::task::spawn_blocking(move || command.output()).await??;
    Ok((!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn following_the_advice_of_the_status_finishes_a_stalled_repair() -> Result<()> {
    let mut cluster = Cluster::start().await?;
    let client = Client::new(cluster.router_urls()[..1].to_vec())?;
    let plan_id = stall_a_repair(&mut cluster, &client).await?;
    cluster.add_node().await?;
    let rejection = until(REPAIR_TIMEOUT, "the advice to solve every problem", || async {
        let status = client.cluster_status().await?;
        if status.problems.is_empty() {
            return Ok(Some(None));
        }
        // The meta leader acts too, so a rejection counts only if the catalog has not changed since the advice.
        if let Some(arguments) = first_advised_command(&status)
            && let Some(error) = run(&cluster, &arguments).await?
            && cluster.catalog().await?.revision == status.revision
        {
            return Ok(Some(Some(format!("dnc cluster {}: {error}", arguments.join(" ")))));
        }
        bail!("{:?}", status.problems)
    });
    if let Some(rejection) = rejection.await? {
        bail!("an advised command was rejected: {rejection}");
    }
    ensure!(plan_state(&client, &plan_id).await? == "cancelled");
    let status = client.cluster_status().await?;
    ensure!(status.nodes.len() == 3 && status.shards_under_replicated == 0, "{status:?}");
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_repair_is_canceled_and_finishes_on_a_node_that_joins_later() -> Result<()> {
    let mut env = LoopbackWith(Role::Meta, "DNC_REPLACE_AFTER_S", "10");
    let mut cluster = Cluster::start_in(ClusterSize::default(), &mut env).await?;
    let client = Client::new(cluster.router_urls())?;
    let plan_id = stall_a_repair(&mut cluster, &client).await?;
    until(REPAIR_TIMEOUT, "the plan to be canceled", || async {
        Ok((plan_state(&client, &plan_id).await? == "cancelled").then_some(()))
    })
    .await?;
    cluster.add_node().await?;
    until(REPAIR_TIMEOUT, "every shard to have all of its replicas", || async {
        let status = client.cluster_status().await?;
        Ok((status.healthy && status.shards_under_replicated == 0 && status.plan.is_none()).then_some(()))
    })
    .await?;
    cluster.passed()
}
