//! Measures how much each workload gains from a second core, node or router.
//!
//! Each process has its own network namespace and is pinned to its cores. The servers have one dedicated core and share
//! a second with the load generator, so 2 cores are enough. Their throughput on dedicated cores is modeled from their
//! CPU time.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_core::generate::NationalList;
use dnc_tests::cluster::{ClusterEnv, ClusterSize, Network, Placement, ProcessRef};
use dnc_tests::process::Role;

use crate::args::ScalingArgs;
use crate::cluster::{BenchCluster, CheckMode};
use crate::measure::median;
use crate::queries::QueryPool;
use crate::report::{describe_run, log, print, replace_section, thousands};
use crate::workloads::WORKLOADS;
use crate::{lists, pin};

const SEED: u64 = 1;
const WORKLOAD_NAMES: [&str; 5] = ["packed_bulk", "stream", "unary", "unary_frames", "json_bulk"];
/// Runs only servers.
const DEDICATED_CORE: usize = 1;
/// Runs the load generator, and servers in some layouts.
const SHARED_CORE: usize = 0;

/// The cores of each process of a role.
type Cores = &'static [&'static [usize]];

/// An assignment of processes to cores.
struct Layout {
    name: &'static str,
    routers: Cores,
    nodes: Cores,
}

/// The first layout is the baseline for the others.
static LAYOUTS: [Layout; 4] = [
    Layout { name: "a router and a node on one core", routers: &[&[DEDICATED_CORE]], nodes: &[&[DEDICATED_CORE]] },
    Layout {
        name: "a second core for both",
        routers: &[&[DEDICATED_CORE, SHARED_CORE]],
        nodes: &[&[DEDICATED_CORE, SHARED_CORE]],
    },
    Layout {
        name: "a second node, on the second core",
        routers: &[&[DEDICATED_CORE]],
        nodes: &[&[DEDICATED_CORE], &[SHARED_CORE]],
    },
    Layout {
        name: "a second router, on the second core",
        routers: &[&[DEDICATED_CORE], &[SHARED_CORE]],
        nodes: &[&[DEDICATED_CORE]],
    },
];

/// Runs each process in a network namespace, pinned according to a layout.
struct PinnedEnv {
    layout: &'static Layout,
    network: Network,
}

/// One round of one workload in one layout.
#[derive(Clone, Copy)]
struct Sample {
    per_second: f64,
    /// CPU microseconds per checked number, summed over all routers and over all nodes.
    routers_us: f64,
    nodes_us: f64,
}

/// Measures all layouts in interleaved rounds and writes the report.
pub async fn run(args: &ScalingArgs) -> Result<()> {
    pin::to_core(SHARED_CORE)?;
    let window = Duration::from_secs_f64(args.seconds.clamp(0.5, 600.0));
    let list = NationalList::new(SEED, args.numbers).context("read --numbers")?;
    let dir = tempfile::Builder::new().prefix("dnc-bench-").tempdir()?;
    let file = dir.path().join("list.txt");
    lists::write_full(&list, &file)?;
    let mut clusters = Vec::new();
    for layout in &LAYOUTS {
        let mut env = PinnedEnv { layout, network: Network::new()? };
        let size = ClusterSize { meta: 1, nodes: layout.nodes.len(), routers: layout.routers.len() };
        let mut cluster = BenchCluster::start_additional_in(size, &mut env, None)
            .await
            .with_context(|| format!("start {}", layout.name))?;
        cluster.import_full_list(&file).await?;
        cluster.pause()?;
        clusters.push((cluster, env));
    }
    let mut pool = QueryPool::new(&list, SEED);
    let mut table = format!(
        "{} numbers; medians of {} rounds of {} s. {}\n\n\
         | workload | layout | numbers/s | relative to one core | CPU time: routers, nodes | modeled without shared cores |\n{}|\n",
        thousands(args.numbers as f64),
        args.rounds,
        args.seconds,
        describe_run(),
        "| --- ".repeat(6),
    );
    for workload in WORKLOADS.iter().filter(|workload| WORKLOAD_NAMES.contains(&workload.name)) {
        let mut samples = vec![Vec::new(); LAYOUTS.len()];
        for _ in 0..args.rounds {
            for ((cluster, _), samples) in clusters.iter_mut().zip(&mut samples) {
                let sample = sample(cluster, workload.mode, &mut pool, window).await;
                samples.push(sample.with_context(|| format!("measure {}", workload.name))?);
            }
        }
        log(format_args!("{} is measured", workload.name));
        table.extend(
            LAYOUTS
                .iter()
                .zip(&samples)
                .map(|(layout, layout_samples)| row(workload.title, layout, layout_samples, &samples[0])),
        );
    }
    for (mut cluster, _network) in clusters {
        cluster.resume().await?;
        cluster.finish()?;
    }
    print(&table);
    args.markdown.as_ref().map_or(Ok(()), |path| replace_section(path, "scaling", &table))
}

/// Resumes a cluster, measures it and pauses it again.
async fn sample(cluster: &mut BenchCluster, mode: CheckMode, pool: &mut QueryPool, window: Duration) -> Result<Sample> {
    cluster.resume().await?;
    let before = cluster.cpu_time()?;
    let rate = cluster.measure(mode, pool, window).await?;
    let cpu = cluster.cpu_time()? - before;
    cluster.pause()?;
    let us_per_number = |cpu: Duration| cpu.as_secs_f64() * 1e6 / rate.total_numbers as f64;
    Ok(Sample {
        per_second: rate.per_second,
        routers_us: us_per_number(cpu.routers),
        nodes_us: us_per_number(cpu.nodes),
    })
}

fn row(workload: &str, layout: &Layout, samples: &[Sample], baseline: &[Sample]) -> String {
    let median_of = |field: fn(&Sample) -> f64| median(samples.iter().map(field));
    let ratio = median(samples.iter().zip(baseline).map(|(sample, baseline)| sample.per_second / baseline.per_second));
    let (routers_us, nodes_us) = (median_of(|sample| sample.routers_us), median_of(|sample| sample.nodes_us));
    // The role that runs out of cores first sets the rate.
    let max_rate = |cores: Cores, micros: f64| cores.concat().len() as f64 * 1e6 / micros;
    let modeled = max_rate(layout.routers, routers_us).min(max_rate(layout.nodes, nodes_us));
    let [rate, modeled] =
        [median_of(|sample| sample.per_second), modeled].map(|rate| thousands((rate / 1e3).round() * 1e3));
    format!("| {workload} | {} | {rate} | {ratio:.2} | {routers_us:.2}, {nodes_us:.2} µs | {modeled} |\n", layout.name)
}

// === impl ClusterEnv for PinnedEnv ===

impl ClusterEnv for PinnedEnv {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = self.network.place(process, data_dir)?;
        placement.options.cores = match process.role {
            Role::Meta => vec![DEDICATED_CORE],
            Role::Node => self.layout.nodes[process.index].to_vec(),
            Role::Router => self.layout.routers[process.index].to_vec(),
        };
        Ok(placement)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bottleneck_role_sets_modeled_rate() {
        let baseline = Sample { per_second: 50_000.0, routers_us: 10.0, nodes_us: 8.0 };
        let row = |layout| row("work", layout, &[Sample { per_second: 75_000.0, ..baseline }], &[baseline]);
        for (layout, modeled) in LAYOUTS.iter().zip(["100,000", "200,000", "100,000", "125,000"]) {
            assert!(
                row(layout).ends_with(&format!("| 75,000 | 1.50 | 10.00, 8.00 µs | {modeled} |\n")),
                "{}",
                row(layout)
            );
        }
    }
}
