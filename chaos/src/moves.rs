//! Starts and tracks replica moves as an operator would: draining a node, or rebuilding the replicas of a lost one.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use dnc_client::Client;
use dnc_core::base::ids::NodeId;
use dnc_proto::v1::{DrainNodeRequest, PlanProgress, ReplaceNodeRequest};
use dnc_tests::cluster::{Cluster, ClusterId, RouterEndpoint};
use dnc_tests::wait::until;
use uuid::Uuid;

use crate::nemesis::RoundError;

/// Includes time during which a node is down.
const MOVE_TIMEOUT: Duration = Duration::from_secs(60);

/// The meta leader waits 1 minute for the target of a repair.
const REPLAN_TIMEOUT: Duration = Duration::from_secs(150);

/// A rebalance plan in progress.
pub struct Rebalance {
    client: Client,
    plan: PlanProgress,
    source: SourceNode,
}

/// The node that the replicas move away from.
#[derive(Clone, Copy, Debug)]
enum SourceNode {
    /// A running node, by its index in the test cluster.
    Drained(usize),
    /// The old ID of a node that lost its data and rejoined with a new one.
    Lost(NodeId),
}

// === impl Rebalance ===

impl Rebalance {
    /// Starts moving all replicas off a node, through the given router.
    pub async fn drain(cluster: &Cluster, node: usize, router: usize) -> Result<Rebalance> {
        let client = RouterEndpoint::client([&cluster.router_endpoints()[router]])?;
        let request = DrainNodeRequest { node: cluster.node_id(node).await?, ..DrainNodeRequest::default() };
        let started = client.drain_node(request).await.context("drain a node")?;
        let plan = started.plan.context("the node has no replicas to move")?;
        Ok(Rebalance { client, plan, source: SourceNode::Drained(node) })
    }

    /// Waits until a node that lost its data has rejoined with a new ID, then starts rebuilding its replicas through
    /// the given router.
    pub async fn replace(cluster: &Cluster, node: usize, router: usize) -> Result<Rebalance> {
        let client = RouterEndpoint::client([&cluster.router_endpoints()[router]])?;
        let request_id = Uuid::now_v7().to_string();
        until(MOVE_TIMEOUT, "a lost node to be replaced", || async {
            let catalog = cluster.catalog().await?;
            let mut lost = catalog.nodes.values().filter(|member| !member.has_addresses());
            let lost = lost.next().context("no new node has taken over the lost node's address yet")?.id;
            ensure!(cluster.node_id(node).await? != lost, "the node has not rejoined yet");
            let request = ReplaceNodeRequest { node: lost, request_id: request_id.clone(), ..Default::default() };
            let plan = client.replace_node(request).await?.plan.context("the lost node had no replicas")?;
            Ok(Some(Rebalance { client: client.clone(), plan, source: SourceNode::Lost(lost) }))
        })
        .await
    }

    /// Waits until at least `moves` moves are complete.
    pub async fn wait_for_moves(&self, moves: u32) -> Result<()> {
        until(MOVE_TIMEOUT, "replicas to move", || async { Ok((self.progress().await?.done >= moves).then_some(())) })
            .await
    }

    /// Waits until the plan is complete. A drained node must then report no replicas, and a lost node is retired.
    pub async fn finish(&self, cluster: &Cluster, cluster_id: &ClusterId) -> Result<()> {
        let finished = until(MOVE_TIMEOUT, "the plan to finish", || async {
            let progress = self.progress().await?;
            Ok(progress.ended_at.is_some().then_some(progress))
        })
        .await?;
        ensure!(finished.dropped == 0, "{} moves were aborted", finished.dropped);
        let index = match self.source {
            SourceNode::Drained(index) => index,
            SourceNode::Lost(node) => {
                return self.client.retire_node(node).await.map(drop).context("retire the lost node");
            }
        };
        let node = cluster.nodes.iter().find(|node| node.index == index).context("no such node")?;
        until(MOVE_TIMEOUT / 3, "the drained node to have no replicas", || async {
            let response = cluster.node_replicas(node.grpc, cluster_id, /* checksums */ false).await?;
            ensure!(response.replicas.is_empty(), "the node still has {} replicas", response.replicas.len());
            Ok(Some(()))
        })
        .await
    }

    /// Waits until this replacement was canceled and the lost node has no replicas left, and retires that node.
    pub async fn finish_after_replanning(&self) -> Result<(), RoundError> {
        let SourceNode::Lost(node) = self.source else {
            return Err(RoundError::InjectionFailed(anyhow!("only a replacement is planned again")));
        };
        let ended = until(REPLAN_TIMEOUT, "the repair to be planned again and to finish", || async {
            let progress = self.progress().await?;
            ensure!(progress.ended_at.is_some(), "its plan is {}, with {} moves left", progress.state, progress.left);
            // This is rejected while the node has replicas.
            self.client.retire_node(node).await?;
            Ok(Some(progress))
        });
        match ended.await.map_err(RoundError::NotRecovered)?.dropped {
            0 => Err(RoundError::InjectionFailed(anyhow!("the plan finished before its target was killed"))),
            _ => Ok(()),
        }
    }

    async fn progress(&self) -> Result<PlanProgress> {
        let history = self.client.plan_history().await?;
        history
            .plans
            .into_iter()
            .find(|plan| plan.plan_id == self.plan.plan_id)
            .context("the plan is missing from the history")
    }
}
