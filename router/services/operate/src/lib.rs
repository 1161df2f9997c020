//! The cluster's operators: how it stands, why, what a plan would come to; and plans made and cancelled.
//!
//! Whatever is shown is a pure function of one [`snapshot`]: the catalog, and what the nodes say of themselves. [`health`]
//! says what is wrong, [`why`] what a shard or a node is doing, [`forecast`] what moves a plan has and what they come to,
//! [`progress`] how far one is, [`recover`] what is left of shards without a majority; [`voters`] what is wrong with those of the meta
//! group, [`clocks`] whose clock is, [`upgrade`] which releases run and what is left to do. [`act`] changes what is wanted of nodes and has plans carried out, by the meta group.

mod act;
mod api;
mod clocks;
mod findings;
#[cfg(test)]
mod fixture;
mod forecast;
mod health;
mod overview;
mod progress;
mod recover;
mod snapshot;
mod telemetry;
#[cfg(test)]
mod tests;
mod upgrade;
mod voters;
mod why;
mod zones;

use std::sync::Arc;
use std::time::Duration;

use dnc_clock::{self as clock, now_ms};
use dnc_cluster::decide::ChangeError;
use dnc_cluster::{NodeReplicas, SharedCluster, can_answer};
use dnc_core::catalog::Duty;
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_core::ids::{NodeId, ShardId};
use dnc_core::moving::{self, plan::Impossible};
use dnc_core::number::PhoneNumber;
use dnc_diagnostic::{Diagnose, Reason, reason};
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::v1;
use dnc_proto::v1::explain_request::What;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

pub use self::api::OperateApi;
use self::forecast::{DesiredDuties, Forecast, outlook};
use self::snapshot::{ClusterSnapshot, Shard};
use self::zones::Zones;

/// Time for the nodes to say how they stand.
const ASK: Duration = Duration::from_secs(2);
/// How long a status is reused.
const RECENT: Duration = Duration::from_secs(2);
/// Time between updates of the zone metrics.
const ZONE_METRICS: Duration = Duration::from_secs(30);

/// What operators see and do.
#[derive(Clone)]
pub struct Operators {
    cluster: SharedCluster,
    recent: Arc<tokio::sync::Mutex<Option<TimedStatus>>>,
}

type TimedStatus = (Instant, Arc<v1::ClusterStatus>);

/// Why something is not shown, or was not done.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The cluster is not known yet, or its shards are not placed.
    #[error("this router has no cluster metadata yet, or the shards are not placed")]
    NotReady,
    /// No such node.
    #[error("there is no node {0}")]
    UnknownNode(NodeId),
    /// No such shard.
    #[error("there is no shard {0}")]
    UnknownShard(u32),
    /// Nothing is being carried out.
    #[error("no plan is running")]
    NoPlan,
    /// A replica has nowhere to go.
    #[error("this plan is not possible: {0}; nothing was changed")]
    Impossible(#[from] Impossible),
    /// A group that has no majority cannot decide who belongs to it.
    #[error(
        "this plan is not possible: {shard} has no quorum ({answering} of {all} replicas are up), so its replicas \
         cannot move; bring its nodes back first, or see dnc cluster recover; nothing was changed",
        shard = health::named(&[.0.id]), answering = .0.voting(), all = .0.replicas.len()
    )]
    Stuck(Shard),
    /// It does not fit the node.
    #[error("{0}; nothing was changed")]
    Unfit(String),
    /// It is not decided.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// A node got its new duty, and the plan that goes with it is not known to be adopted.
    #[error("node {node} is {duty}, but {why}", duty = overview::duty(*.duty))]
    HalfDone {
        /// The node.
        node: NodeId,
        /// Its duty now.
        duty: Duty,
        /// Why there is no plan.
        #[source]
        why: ChangeError,
    },
}

/// What the nodes said, and the catalog that they were asked by.
struct NodeReports {
    known: Arc<CatalogSnapshot>,
    nodes: Vec<NodeReplicas>,
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_) => Kind::Invalid,
            Error::NotReady => Kind::Unavailable,
            Error::UnknownNode(_) | Error::UnknownShard(_) | Error::NoPlan => Kind::NotFound,
            Error::Impossible(_) | Error::Stuck(_) | Error::Unfit(_) => Kind::Precondition,
            Error::Change(why) | Error::HalfDone { why, .. } => why.kind(),
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        if let Error::Invalid(why) = self { Some(why) } else { None }
    }
}

// === impl NodeReports ===

impl NodeReports {
    fn picture(&self) -> ClusterSnapshot<'_> {
        ClusterSnapshot::new(&self.known.catalog, &self.nodes)
    }
}

// === impl Operators ===

impl Operators {
    /// The operators of this cluster.
    pub fn new(cluster: SharedCluster) -> Self {
        Self { cluster, recent: Arc::default() }
    }

    /// Whether all is well, and all that fits on a screen.
    pub async fn status(&self, is_router_ready: bool) -> v1::ClusterStatus {
        let (asked, voters) = tokio::join!(self.ask(), self.cluster.voters());
        let members = upgrade::members(&asked.known.catalog, &voters, &asked.nodes);
        let mut others = voters::problems(&voters);
        others.extend(clocks::problems(
            clock::process().compare(&dnc_cluster::node_clocks(&asked.nodes)).as_ref(),
            voters.as_ref().ok(),
        ));
        others.extend(clocks::jump(&asked.known.catalog, now_ms()));
        others.extend((!is_router_ready && can_answer(&asked.known.catalog)).then(health::router_not_ready));
        let cluster_id =
            asked.known.catalog.founding.as_ref().map(|it| format!("{:032x}", it.cluster)).unwrap_or_default();
        let snapshot = asked.picture();
        let zones = Zones::of(&snapshot, voters.as_ref().ok());
        others.extend(zones.iter().flat_map(Zones::problems));
        let zone_tolerance = zones.as_ref().map(Zones::tolerance);
        v1::ClusterStatus { members, zone_tolerance, cluster_id, ..overview::status(&snapshot, others, now_ms()) }
    }

    /// The status, up to a few seconds old, for callers who must not be able to keep all nodes busy.
    pub async fn recent_status(&self, is_router_ready: bool) -> Arc<v1::ClusterStatus> {
        let mut recent = self.recent.lock().await;
        match recent.as_ref().filter(|(at, _)| at.elapsed() < RECENT) {
            Some((_, status)) => Arc::clone(status),
            None => {
                let status = Arc::new(self.status(is_router_ready).await);
                Arc::clone(&recent.insert((Instant::now(), status)).1)
            }
        }
    }

    /// Keeps the zone metrics current until it is stopped.
    pub async fn measure_zones(self, stop: CancellationToken) {
        let measuring = async {
            loop {
                sleep(ZONE_METRICS).await;
                telemetry::zones(self.status(true).await.zone_tolerance.as_ref());
            }
        };
        let _: Option<()> = stop.run_until_cancelled(measuring).await;
    }

    /// All nodes.
    pub async fn nodes(&self) -> v1::ClusterNodes {
        overview::nodes(&self.ask().await.picture())
    }

    /// All shards.
    pub async fn shards(&self) -> v1::ClusterShards {
        overview::shards(&self.ask().await.picture())
    }

    /// The moves that a cluster needs, if these nodes are to leave it; changes nothing.
    pub async fn preview(&self, request: v1::PreviewPlanRequest) -> Result<v1::PlanPreview, Error> {
        let asked = self.ready().await?;
        let picture = asked.picture();
        let mut wanted = DesiredDuties::default();
        for node in request.leaving {
            wanted.duties.push((act::known(&picture, node)?, Duty::Draining));
        }
        if request.lost > 0 {
            let replaced = act::replacing(&picture, request.lost, request.replacement)?;
            wanted.duties.extend(replaced.duties);
            wanted.replacement = replaced.replacement;
        } else if request.replacement > 0 {
            return Err(Invalid::new("replacement", "requires the lost node to be specified too").into());
        }
        Ok(possible(&picture, &wanted)?.told(&picture, moving::throttle(request.throttle)))
    }

    /// The plan that is carried out, and those that have ended, the newest first.
    pub async fn history(&self) -> v1::PlanHistory {
        let asked = self.ask().await;
        let (picture, moves) = (asked.picture(), &asked.known.catalog.moves);
        let running = moves.plan.iter().map(|plan| progress::of_plan(plan, &picture, now_ms()));
        let recoveries = asked.known.catalog.recoveries.past.iter().rev().map(recover::told).collect();
        v1::PlanHistory { plans: running.chain(moves.past.iter().rev().map(progress::of_past)).collect(), recoveries }
    }

    /// What a shard, a node, or the shard of a number is doing, and what to do about it.
    pub async fn explain(&self, request: v1::ExplainRequest) -> Result<v1::Explanation, Error> {
        let asked = self.ready().await?;
        let picture = asked.picture();
        match request.what {
            Some(What::Node(node)) => why::node(&picture, node).ok_or(Error::UnknownNode(node)),
            Some(What::Shard(shard)) => why::shard(&picture, ShardId(shard)).ok_or(Error::UnknownShard(shard)),
            Some(What::PhoneNumber(text)) => {
                let number = PhoneNumber::parse(&text).map_err(|why| Invalid::new("phone_number", why.to_string()))?;
                let shard = number.block().shard(asked.known.catalog.shard_map.shards());
                let mut told = why::shard(&picture, ShardId(shard)).ok_or(Error::UnknownShard(shard))?;
                told.details.insert(0, format!("the number belongs to shard {shard}"));
                Ok(told)
            }
            None => Err(Invalid::new("what", "must be a phone number, a shard or a node").into()),
        }
    }

    /// Asks all nodes how they stand.
    async fn ask(&self) -> NodeReports {
        let nodes = self.cluster.replicas(Instant::now() + ASK).await;
        // As it is after they were asked: a node that has joined meanwhile is one that did not answer.
        NodeReports { known: self.cluster.known(), nodes }
    }

    async fn ready(&self) -> Result<NodeReports, Error> {
        let asked = self.ask().await;
        if can_answer(&asked.known.catalog) { Ok(asked) } else { Err(Error::NotReady) }
    }
}

/// The moves, if they can be made.
fn possible(picture: &ClusterSnapshot, wanted: &DesiredDuties) -> Result<Forecast, Error> {
    let outlook = outlook(picture, wanted)?;
    match outlook.stuck(picture) {
        Some(shard) => Err(Error::Stuck(shard.clone())),
        None => Ok(outlook),
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(why) => why.reason(),
            Self::NotReady => reason!("not_ready"),
            Self::UnknownNode(node) => reason!("node_not_found", node),
            Self::UnknownShard(shard) => reason!("shard_not_found", shard),
            Self::NoPlan => reason!("plan_not_found"),
            Self::Impossible(..) => reason!("plan_impossible"),
            Self::Stuck(..) => reason!("no_quorum"),
            Self::Unfit(..) => reason!("operation_not_possible"),
            Self::Change(why) => why.reason(),
            Self::HalfDone { node, why, .. } => reason!("plan_not_started", node, cause = why.reason().code),
        }
    }
}
