//! A simulated meta voter: the production catalog state machine and reconciler, on a simulated Raft group.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dnc_consensus::GroupId;
use dnc_core::base::ids::RequestId;
use dnc_core::catalog::{BootstrapConfig, Catalog, Change, Decision};
use dnc_core::codec;
use dnc_meta::rebalancer::{self, RepairPolicy};
use dnc_meta::reconcile::{VoterContext, next_step};
use dnc_meta::{CatalogMachine, PublishedCatalog};
use tokio::time::sleep;

use crate::config::{REPLICATION, VOTERS};
use crate::meta_client::{self, ProposeResponse};
use crate::net::Handler;
use crate::note;
use crate::raft::{Group, Host, WriteError};
use crate::rpc;
use crate::world::{World, now_ms};

/// The timeout for the reconciler's own proposals.
const RECONCILER_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for proposals from other hosts.
const CLIENT_TIMEOUT: Duration = Duration::from_millis(1_200);
/// How often the leader checks the catalog for a pending bootstrap step.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Gives the reconciler access to a simulated voter.
struct SimVoter {
    group: Group,
    published: Arc<PublishedCatalog>,
    host: Host,
}

// === impl SimVoter ===

impl VoterContext for SimVoter {
    fn is_leader(&self) -> bool {
        self.group.is_leader()
    }

    fn catalog(&self) -> Arc<Catalog> {
        self.published.catalog()
    }

    async fn propose(&self, change: &Change) {
        let trace = self.host.world().trace();
        match self.group.write(codec::encode(change), RECONCILER_TIMEOUT).await {
            Ok(reply) => match codec::decode::<Decision>(&reply) {
                Ok(decision) => note!(trace, self.host.name(), "reconciler: {} -> {decision:?}", summarize(change)),
                Err(error) => note!(trace, self.host.name(), "reconciler: {} -> {error}", summarize(change)),
            },
            Err(error) => note!(trace, self.host.name(), "reconciler: {} -> {error:?}", summarize(change)),
        }
    }

    fn now_ms(&self) -> u64 {
        now_ms()
    }

    fn new_id(&self) -> RequestId {
        RequestId(self.host.rng().draw(rand::Rng::random))
    }
}

fn summarize(change: &Change) -> String {
    let text = format!("{change:?}");
    text.chars().take(120).collect()
}

/// Runs a voter from boot until its host crashes.
pub async fn run(world: World, id: u64) -> anyhow::Result<()> {
    let host = world.boot_host(&meta_client::voter_host(id)).await?;
    let published = Arc::new(PublishedCatalog::new(id));
    let machine = Arc::new(CatalogMachine::new(published.clone()));
    let peers = Arc::new(|node| Some(meta_client::voter_host(node)));
    let group = host.start(GroupId::META, id, machine, peers).await?;
    world.register_catalog(host.name(), published.clone());
    let bootstrap_config = BootstrapConfig {
        cluster: u128::from(world.config().seed) + 1,
        log_key: [1; 32],
        shards: world.config().shards,
        replication: REPLICATION,
        initial_nodes: REPLICATION,
    };
    let voter = SimVoter { group: group.clone(), published: published.clone(), host: host.clone() };
    let connector = rpc::connector(host.endpoint().clone());
    let repair_policy =
        RepairPolicy { replace_after: Duration::ZERO, max_concurrent_repairs: 1, auto_rebalance: false };
    let bootstrap = async {
        group.initialize((1..=u64::from(VOTERS)).collect::<BTreeSet<_>>()).await;
        loop {
            if voter.is_leader()
                && let Some(change) = next_step(&voter.catalog(), &bootstrap_config)
            {
                voter.propose(&change).await;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let handler = handler(host.clone(), group.clone(), published);
    tokio::select! {
        biased;
        result = host.endpoint().serve(handler) => Ok(result?),
        () = bootstrap => Ok(()),
        () = rebalancer::run(&voter, &connector, repair_policy) => Ok(()),
    }
}

fn handler(host: Host, group: Group, published: Arc<PublishedCatalog>) -> Handler {
    Arc::new(move |path, body| {
        let (host, group, published) = (host.clone(), group.clone(), published.clone());
        Box::pin(async move {
            match path.as_str() {
                meta_client::PROPOSE_PATH => {
                    let response = match group.write(body, CLIENT_TIMEOUT).await {
                        Ok(decision) => ProposeResponse::Decision(decision),
                        Err(WriteError::NotLeader(leader)) => ProposeResponse::NotLeader(leader),
                        Err(WriteError::Unknown(reason)) => ProposeResponse::Unknown(reason),
                    };
                    Ok(codec::encode(&response))
                }
                meta_client::CATALOG_PATH => {
                    let newer_than: u64 = codec::decode(&body).map_err(|error| error.to_string())?;
                    let catalog = published.catalog();
                    Ok(if catalog.revision > newer_than { codec::encode(catalog.as_ref()) } else { Vec::new() })
                }
                path => host.handle_rpc(path, body).await,
            }
        })
    })
}
