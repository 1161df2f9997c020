//! Measures how resource usage grows with the list size and the node count.
//!
//! No process is pinned to a core: the servers and the load generator share all cores, however many processes there
//! are. The benchmark therefore compares the CPU time of routers and nodes per checked number, not throughput.
//!
//! A *packed* check is a bulk check that sends phone numbers as integers.

mod plot;
mod report;

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use dnc_core::generate::NationalList;

use crate::args::GrowthArgs;
use crate::cluster::{BenchCluster, CheckMode, ResourceUsage};
use crate::lists;
use crate::queries::QueryPool;

/// Seed for the list and the queries.
const SEED: u64 = 1;
/// The node count while the list size varies.
const FIXED_NODE_COUNT: usize = 3;
/// The list size while the node count varies.
const FIXED_LIST_SIZE: u64 = 10_000_000;

const WORKLOADS: [(&str, CheckMode); 3] =
    [("packed", CheckMode::Packed(1_000)), ("stream", CheckMode::Stream(256)), ("unary", CheckMode::Unary(16))];

/// The measurements for one list size and node count.
#[derive(Clone, Debug, serde::Serialize)]
pub struct DataPoint {
    numbers: u64,
    nodes: usize,
    /// Seconds from the first byte of the list to the acknowledgment.
    import_s: f64,
    /// Seconds from starting all processes until all are ready.
    restart_s: f64,
    /// The maximum over all nodes: memory after the restart, and peak memory and disk usage after the import.
    node: ResourceUsage,
    /// Measured after the import.
    router: ResourceUsage,
    /// The largest resident memory of a node before the import, in bytes.
    #[serde(rename = "node_empty")]
    empty_node_bytes: u64,
    /// The fraction of a core that all routers, and all nodes, use while idle.
    router_idle: f64,
    nodes_idle: f64,
    checks: Vec<CheckCost>,
}

/// The CPU time per checked number in one workload.
#[derive(Clone, Debug, serde::Serialize)]
pub struct CheckCost {
    #[serde(rename = "work")]
    workload: &'static str,
    /// Microseconds summed over all routers, and over all nodes, excluding their idle usage.
    router_us: f64,
    nodes_us: f64,
}

/// Runs the benchmark and writes the reports.
pub async fn run(args: &GrowthArgs) -> Result<()> {
    let window = Duration::from_secs_f64(args.seconds.clamp(0.5, 600.0));
    let mut by_numbers = Vec::new();
    for numbers in &args.sizes {
        by_numbers.push(
            measure_point(*numbers, FIXED_NODE_COUNT, window)
                .await
                .with_context(|| format!("measure {numbers} numbers"))?,
        );
    }
    let mut by_nodes = Vec::new();
    for nodes in &args.nodes {
        by_nodes.push(
            measure_point(FIXED_LIST_SIZE, *nodes, window).await.with_context(|| format!("measure {nodes} nodes"))?,
        );
    }
    report::write(args, &by_numbers, &by_nodes)
}

async fn measure_point(numbers: u64, nodes: usize, window: Duration) -> Result<DataPoint> {
    let list = NationalList::new(SEED, numbers).context("read --sizes")?;
    let dir = tempfile::Builder::new().prefix("dnc-bench-").tempdir()?;
    let file = dir.path().join("list.txt");
    lists::write_full(&list, &file)?;
    let mut cluster = BenchCluster::start(nodes).await.context("start the cluster")?;
    let empty_node_bytes = cluster.resource_usage()?.0.memory;
    let import_s = cluster.import_full_list(&file).await?.as_secs_f64();
    dir.close()?;
    let (after_import, router) = cluster.resource_usage()?;
    // After the restart, no background work from the import remains.
    let restart_s = cluster.restart().await?.as_secs_f64();
    let node =
        ResourceUsage { peak_memory: after_import.peak_memory, disk: after_import.disk, ..cluster.resource_usage()?.0 };
    let before = cluster.cpu_time()?;
    // This sleep is the measurement window for idle CPU usage.
    tokio::time::sleep(window).await;
    let idle = cluster.cpu_time()? - before;
    let mut pool = QueryPool::new(&list, SEED);
    let mut checks = Vec::new();
    for (workload, mode) in WORKLOADS {
        let (before, started) = (cluster.cpu_time()?, Instant::now());
        let rate = cluster.measure(mode, &mut pool, window).await.with_context(|| format!("measure {workload}"))?;
        let (cpu, elapsed) = (cluster.cpu_time()? - before, started.elapsed());
        let us_per_number = |cpu: Duration, idle: Duration| {
            let idle_secs = idle.as_secs_f64() * elapsed.as_secs_f64() / window.as_secs_f64();
            (cpu.as_secs_f64() - idle_secs) * 1e6 / rate.total_numbers as f64
        };
        let (router_us, nodes_us) = (us_per_number(cpu.routers, idle.routers), us_per_number(cpu.nodes, idle.nodes));
        checks.push(CheckCost { workload, router_us, nodes_us });
    }
    let core_share = |idle: Duration| idle.as_secs_f64() / window.as_secs_f64();
    let (router_idle, nodes_idle) = (core_share(idle.routers), core_share(idle.nodes));
    cluster.finish()?;
    let point = DataPoint {
        numbers,
        nodes,
        import_s,
        restart_s,
        node,
        router,
        empty_node_bytes,
        router_idle,
        nodes_idle,
        checks,
    };
    crate::report::log(format_args!("{point:?}"));
    Ok(point)
}
