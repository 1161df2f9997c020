//! A simulated operator that randomly drains nodes, returns them to service, and starts and cancels rebalances.
//!
//! The production planner chooses the replica moves.

use std::collections::BTreeSet;
use std::time::Duration;

use dnc_core::base::ids::RequestId;
use dnc_core::catalog::moving::plan;
use dnc_core::catalog::{Catalog, Change, NodeMode, PlanInfo};
use dnc_meta_client::CatalogCache;
use rand::Rng;
use rand::seq::IteratorRandom;
use tokio::time::sleep;

use crate::client::RouterClient;
use crate::world::{World, now_ms};
use crate::{meta_client, note};

const PROPOSE_TIMEOUT: Duration = Duration::from_secs(3);
const HOST_NAME: &str = "ops";

/// Proposes random changes until all faults have healed.
pub async fn run(world: World) -> anyhow::Result<()> {
    let _guard = world.register_client();
    let client = RouterClient::open(&world, HOST_NAME).await?;
    let cache = CatalogCache::new();
    let operate = async {
        while !world.is_healed() {
            sleep(client.rng().duration(Duration::from_millis(300), Duration::from_millis(1_800))).await;
            let snapshot = cache.get();
            if let Some(change) = next_change(&client, &snapshot.catalog) {
                let result = meta_client::propose(client.endpoint(), client.rng(), &change, PROPOSE_TIMEOUT).await;
                note!(world.trace(), HOST_NAME, "{change:?} -> {result:?}");
            }
        }
    };
    tokio::select! {
        biased;
        () = operate => {}
        () = meta_client::poll_catalog(client.endpoint(), client.rng(), &cache, |_| ()) => {}
    }
    Ok(())
}

fn next_change(client: &RouterClient, catalog: &Catalog) -> Option<Change> {
    if catalog.shard_map.shards() == 0 {
        return None;
    }
    let rng = client.rng();
    if let Some(current_plan) = &catalog.rebalance.plan {
        let should_cancel = rng.draw(|rng| rng.random_bool(0.15)) && !current_plan.cancelled;
        return should_cancel.then_some(Change::CancelPlan { id: current_plan.id });
    }
    if rng.draw(|rng| rng.random_bool(0.5)) {
        let node = rng.draw(|rng| catalog.nodes.keys().copied().choose(rng))?;
        let mode = if catalog.node_mode(node) == NodeMode::Serving { NodeMode::Draining } else { NodeMode::Serving };
        return Some(Change::SetNodeMode { node, mode });
    }
    let nodes = plan::plan_nodes(catalog, &BTreeSet::new());
    let moves = plan::plan(&catalog.shard_map.replicas, &nodes).ok().filter(|moves| !moves.is_empty())?;
    let info = PlanInfo { reason: "the operator says so".to_owned(), throttle: 0, created_ms: now_ms() };
    Some(Change::AdoptPlan { id: RequestId(rng.draw(|rng| rng.random())), info, moves })
}
