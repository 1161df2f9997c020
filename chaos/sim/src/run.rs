//! One simulation run: bootstraps a cluster, injects faults under client load, heals them, and verifies the final
//! state.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use dnc_consensus::ScratchStore;
use dnc_core::base::ids::ShardId;
use dnc_core::catalog::Catalog;
use tokio::time::sleep;

use crate::client::{RouterClient, WorkloadClient};
use crate::config::{PlantedBug, ROUTERS, RunConfig, VOTERS};
use crate::faults::FaultInjector;
use crate::model::OperationCounts;
use crate::raft::SimRuntime;
use crate::trace::Trace;
use crate::world::{EPOCH_S, World};
use crate::{lists, meta, meta_client, node, operator, router};

/// The simulated time per step.
const TICK: Duration = Duration::from_millis(2);
const MIN_LATENCY: Duration = Duration::from_micros(500);
/// The time before the first fault.
const WARMUP: Duration = Duration::from_secs(4);
/// How long the cluster may take to converge after the fault phase.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(90);
/// The maximum number of messages queued at a host.
const UDP_CAPACITY: usize = 65_536;

/// The result of one run.
#[derive(Clone, Debug)]
pub struct SimReport {
    /// The parameters derived from the seed.
    pub config: RunConfig,
    /// The number of simulation steps.
    pub steps: u64,
    /// The hash of the whole trace, for verifying determinism.
    pub hash: u64,
    /// The number of trace lines.
    pub lines: u64,
    /// Totals of the clients' operations.
    pub counts: OperationCounts,
    /// Empty if the run passed.
    pub violations: Vec<String>,
    /// The trace's last lines.
    pub last_lines: Vec<String>,
}

/// Run options that do not depend on the seed.
#[derive(Clone, Copy, Debug, Default)]
pub struct SimOptions {
    /// A deliberate bug to enable in the simulator.
    pub bug: Option<PlantedBug>,
    /// How many of the latest trace lines to keep.
    pub keep_lines: usize,
    /// Whether to print each trace line as it is logged.
    pub print_trace: bool,
}

/// Simulates one seed. `store` is a scratch database for the state machines' data, and can be reused across runs.
pub fn simulate(seed: u64, options: SimOptions, store: &Arc<ScratchStore>) -> SimReport {
    let config = RunConfig::from_seed(seed);
    let trace = Trace::new(options.keep_lines, options.print_trace);
    let world = World::new(config.clone(), options.bug, trace.clone(), store.clone());
    let mut builder = turmoil::Builder::new();
    builder
        .rng_seed(seed)
        .enable_random_order()
        .epoch(std::time::UNIX_EPOCH + Duration::from_secs(EPOCH_S))
        .tick_duration(TICK)
        .simulation_duration(WARMUP + config.fault_phase + SETTLE_TIMEOUT + SETTLE_TIMEOUT)
        .min_message_latency(MIN_LATENCY)
        .max_message_latency(config.max_latency)
        .udp_capacity(UDP_CAPACITY)
        .fail_rate(config.loss_rate)
        .repair_rate(0.3);
    let mut sim = builder.build();
    add_hosts(&mut sim, &world);
    let mut injector = FaultInjector::new(world.clone(), WARMUP);
    let mut steps = 0;
    let mut failure = None;
    loop {
        let now = sim.elapsed();
        trace.set_now(now);
        if !world.is_healed() {
            if now < WARMUP + config.fault_phase {
                injector.tick(&mut sim, now);
            } else {
                injector.finish(&mut sim);
            }
        }
        steps += 1;
        match sim.step() {
            Ok(false) => {}
            Ok(true) => break,
            Err(error) => {
                failure = Some(error.to_string());
                break;
            }
        }
        if !all_violations(&world).is_empty() {
            break;
        }
    }
    let mut violations = all_violations(&world);
    violations.extend(failure);
    drop(sim);
    world.shutdown();
    SimReport {
        config,
        steps,
        hash: trace.hash(),
        lines: trace.line_count(),
        counts: world.model().counts(),
        violations,
        last_lines: trace.last_lines(),
    }
}

fn all_violations(world: &World) -> Vec<String> {
    let mut violations = world.model().violations();
    violations.extend(world.invariants().violations());
    violations
}

fn add_hosts(sim: &mut turmoil::Sim<'_>, world: &World) {
    for id in 1..=u64::from(VOTERS) {
        let world = world.clone();
        let name = meta_client::voter_host(id);
        sim.host(name.clone(), move || with_raft_seed(&world, &name, meta::run(world.clone(), id)));
    }
    let config = world.config().clone();
    for ordinal in 1..=config.nodes + config.late_nodes {
        let world = world.clone();
        let name = node::host_name(ordinal);
        let late_ordinal = ordinal.saturating_sub(config.nodes);
        let join_at = if late_ordinal > 0 { WARMUP + config.fault_phase / 4 * late_ordinal } else { Duration::ZERO };
        sim.host(name.clone(), move || with_raft_seed(&world, &name, node::run(world.clone(), ordinal, join_at)));
    }
    for ordinal in 1..=ROUTERS {
        let world = world.clone();
        let name = router::host_name(ordinal);
        sim.host(name.clone(), move || with_raft_seed(&world, &name, router::run(world.clone(), ordinal)));
    }
    for ordinal in 1..=config.clients {
        sim.client(format!("c{ordinal}"), with_raft_seed(world, "client", WorkloadClient::run(world.clone(), ordinal)));
    }
    sim.client("lists", with_raft_seed(world, "lists", lists::run_importer(world.clone())));
    sim.client("ops", with_raft_seed(world, "ops", operator::run(world.clone())));
    sim.client("audit", with_raft_seed(world, "audit", run_verifier(world.clone())));
}

/// Wraps a host's main future so that Raft gets its own seeded random numbers on each boot.
fn with_raft_seed<F>(world: &World, name: &str, future: F) -> impl Future<Output = turmoil::Result> + use<F>
where
    F: Future<Output = anyhow::Result<()>> + 'static,
{
    let seed = world.raft_seed(name);
    let scope = SimRuntime::scope(seed, future);
    async move { scope.await.map_err(|error| format!("{error:#}").into()) }
}

/// Waits for all faults to heal and all clients to finish, then polls until the final state is correct or the wait
/// times out.
async fn run_verifier(world: World) -> anyhow::Result<()> {
    let client = RouterClient::open(&world, "audit").await?;
    while !world.is_healed() || world.active_clients() > 0 {
        sleep(Duration::from_millis(100)).await;
    }
    crate::note!(world.trace(), "audit", "started");
    let mut last_error = String::new();
    for _ in 0..SETTLE_TIMEOUT.as_millis() / 100 {
        match verify_final_state(&world, &client).await {
            Ok(()) => {
                crate::note!(world.trace(), "audit", "the final state is correct");
                return Ok(());
            }
            Err(error) => {
                let error = error.to_string();
                if error != last_error {
                    crate::note!(world.trace(), "audit", "waiting: {error}");
                    last_error = error;
                }
            }
        }
        sleep(Duration::from_millis(100)).await;
    }
    world.invariants().report_violation(format!("the cluster did not converge after all faults healed: {last_error}"));
    Ok(())
}

async fn verify_final_state(world: &World, client: &RouterClient) -> anyhow::Result<()> {
    let catalog = world.catalog();
    if let Some(plan) = &catalog.rebalance.plan {
        return Err(anyhow!("the rebalance has not finished: {} moves remain", plan.remaining.len()));
    }
    for shard in (0..catalog.shard_map.shards()).map(ShardId) {
        verify_converged(world, &catalog, shard)?;
    }
    let numbers = world.model().numbers(world.config());
    // Check several times, because every quorum must return the same results.
    for _ in 0..4 {
        let results = client.check(&numbers).await.ok_or_else(|| anyhow!("no response"))?;
        let mismatches = world.model().verify_final(&numbers, &results);
        if let Some(first) = mismatches.first() {
            return Err(anyhow!("{} results are wrong, the first: {first}", mismatches.len()));
        }
    }
    Ok(())
}

/// Verifies that a shard's replicas match the catalog, agree on the membership, and have identical state.
fn verify_converged(world: &World, catalog: &Catalog, shard: ShardId) -> anyhow::Result<()> {
    let expected: BTreeSet<u64> = catalog.shard_map.replicas(shard).iter().copied().collect();
    let replicas = world.replicas(node::group_id(shard));
    if replicas.len() != expected.len() {
        return Err(anyhow!("shard {shard} has {} running replicas, expected {}", replicas.len(), expected.len()));
    }
    let mut states = BTreeSet::new();
    for (host, replica) in &replicas {
        let tail = replica.group.tail();
        let membership = tail.membership.unwrap_or_default();
        if membership.configs != [expected.clone()] || !membership.learners.is_empty() {
            return Err(anyhow!("shard {shard} on {host} has members {:?}", membership.configs));
        }
        if replica.group.leader().is_none() || replica.group.applied() != tail.last {
            return Err(anyhow!("shard {shard} on {host} is behind"));
        }
        states.insert((tail.last, replica.shard.checksum()?));
    }
    if states.len() != 1 {
        return Err(anyhow!("the replicas of shard {shard} differ: {states:?}"));
    }
    Ok(())
}

// === impl SimReport ===

impl SimReport {
    /// Returns whether the run had no violations.
    pub fn passed(&self) -> bool {
        self.violations.is_empty()
    }
}

impl fmt::Display for SimReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let OperationCounts { evaluated, unavailable, writes, lists } = self.counts;
        write!(
            f,
            "seed {}: {} steps, {evaluated} verdicts, {unavailable} unavailable, {writes} writes, {lists} lists, \
             {} lines, trace {:016x}: {}",
            self.config.seed,
            self.steps,
            self.lines,
            self.hash,
            if self.passed() { "ok" } else { "VIOLATION" }
        )
    }
}
