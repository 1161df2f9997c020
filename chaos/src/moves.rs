//! Replicas that move, as an operator has it done: away from a node that is drained, or anew in place of those that were lost.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_core::ids::NodeId;
use dnc_proto::v1::{DrainNodeRequest, PlanProgress, ReplaceNodeRequest};
use dnc_tests::cluster::{Cluster, ClusterName, Contact};
use dnc_tests::wait::until;
use uuid::Uuid;

/// How long moves may take, a node that is down meanwhile included.
const LIMIT: Duration = Duration::from_secs(60);

/// One plan that is carried out.
pub struct Moves {
    client: Client,
    plan: PlanProgress,
    whose: Whose,
}

/// Whose replicas they were.
#[derive(Clone, Copy, Debug)]
enum Whose {
    /// Of a node that runs, by its place in the cluster.
    Drained(usize),
    /// Of one that came back as another without its data.
    Lost(NodeId),
}

// === impl Moves ===

impl Moves {
    /// Asks a router to have a node give all of its replicas away.
    pub async fn drain(cluster: &Cluster, node: usize, through: usize) -> Result<Moves> {
        let client = Contact::client([&cluster.contacts()[through]])?;
        let request = DrainNodeRequest { node: cluster.node_id(node).await?, ..DrainNodeRequest::default() };
        let started = client.drain_node(request).await.context("drain a node")?;
        let plan = started.plan.context("the node has replicas to give away")?;
        Ok(Moves { client, plan, whose: Whose::Drained(node) })
    }

    /// Waits until a node that lost its data has come back as another, and asks a router to have what it held made anew.
    pub async fn replace(cluster: &Cluster, node: usize, through: usize) -> Result<Moves> {
        let client = Contact::client([&cluster.contacts()[through]])?;
        let request_id = Uuid::now_v7().to_string();
        until(LIMIT, "a lost node to be replaced", || async {
            let catalog = cluster.catalog().await?;
            let mut lost = catalog.nodes.values().filter(|known| !known.is_reachable());
            let lost = lost.next().context("nobody has taken its address yet")?.id;
            ensure!(cluster.node_id(node).await? != lost, "it has not come back yet");
            let request = ReplaceNodeRequest { node: lost, request_id: request_id.clone(), ..Default::default() };
            let plan = client.replace_node(request).await?.plan.context("the lost node held replicas")?;
            Ok(Some(Moves { client: client.clone(), plan, whose: Whose::Lost(lost) }))
        })
        .await
    }

    /// Waits until so many of its moves are done.
    pub async fn moved(&self, moves: u32) -> Result<()> {
        until(LIMIT, "replicas to move", || async { Ok((self.progress().await?.done >= moves).then_some(())) }).await
    }

    /// Waits until all of them are. A drained node must hold no replica by its own word; a lost one is retired.
    pub async fn ended(&self, cluster: &Cluster, name: &ClusterName) -> Result<()> {
        let ended = until(LIMIT, "a plan to end", || async {
            let now = self.progress().await?;
            Ok(now.ended_at.is_some().then_some(now))
        })
        .await?;
        ensure!(ended.dropped == 0, "{} moves were given up", ended.dropped);
        let index = match self.whose {
            Whose::Drained(index) => index,
            Whose::Lost(node) => return self.client.retire_node(node).await.map(drop).context("retire the lost node"),
        };
        let node = cluster.nodes.iter().find(|node| node.index == index).context("there is such a node")?;
        until(LIMIT / 3, "a drained node to hold nothing", || async {
            let answer = cluster.replicas_of(node.grpc, name, false).await?;
            ensure!(answer.replicas.is_empty(), "it holds {} replicas", answer.replicas.len());
            Ok(Some(()))
        })
        .await
    }

    async fn progress(&self) -> Result<PlanProgress> {
        let history = self.client.plan_history().await?;
        history.plans.into_iter().find(|known| known.plan_id == self.plan.plan_id).context("a plan is not forgotten")
    }
}
