//! What a second core, node and router bring for each work.
//!
//! Each process has a network namespace of its own and is bound to its cores. The first core of the servers is theirs alone; the second is
//! the load's too, so that two cores suffice. What they would answer with cores of their own follows from their processor time.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_core::generate::NationalList;
use dnc_tests::cluster::{Network, Place, Places, Size, Victim};
use dnc_tests::process::Role;

use crate::args::ScalingArgs;
use crate::drawn::Drawn;
use crate::measure::median;
use crate::ours::{How, Ours};
use crate::report::{circumstances, print, replace, say, thousands};
use crate::workloads::WORKLOADS;
use crate::{lists, pin};

const SEED: u64 = 1;
/// The workloads that are measured.
const MEASURED: [&str; 5] = ["packed_bulk", "stream", "unary", "unary_frames", "json_bulk"];
/// The servers' own core, and the one that they share with the load.
const FIRST: usize = 1;
const SECOND: usize = 0;

/// The cores of each process of a role.
type Cores = &'static [&'static [usize]];

/// Processes and their cores.
struct Layout {
    name: &'static str,
    routers: Cores,
    nodes: Cores,
}

/// The others are compared with the first.
static LAYOUTS: [Layout; 4] = [
    Layout { name: "a router and a node on one core", routers: &[&[FIRST]], nodes: &[&[FIRST]] },
    Layout { name: "a second core for both", routers: &[&[FIRST, SECOND]], nodes: &[&[FIRST, SECOND]] },
    Layout { name: "a second node, on the second core", routers: &[&[FIRST]], nodes: &[&[FIRST], &[SECOND]] },
    Layout { name: "a second router, on the second core", routers: &[&[FIRST], &[SECOND]], nodes: &[&[FIRST]] },
];

/// Places processes by a layout.
struct Pinned {
    layout: &'static Layout,
    network: Network,
}

/// One round of one work in one layout.
#[derive(Clone, Copy)]
struct Sample {
    per_second: f64,
    /// Processor time for a number, microseconds: of all routers, and of all nodes.
    routers_us: f64,
    nodes_us: f64,
}

/// Measures all layouts by turns, and reports.
pub async fn run(args: &ScalingArgs) -> Result<()> {
    pin::to(SECOND)?;
    let window = Duration::from_secs_f64(args.seconds.clamp(0.5, 600.0));
    let list = NationalList::new(SEED, args.numbers).context("read --numbers")?;
    let folder = tempfile::Builder::new().prefix("dnc-bench-").tempdir()?;
    let file = folder.path().join("list.txt");
    lists::whole(&list, &file)?;
    let mut clusters = Vec::new();
    for layout in &LAYOUTS {
        let mut places = Pinned { layout, network: Network::new()? };
        let size = Size { meta: 1, nodes: layout.nodes.len(), routers: layout.routers.len() };
        let mut ours = Ours::placed(size, &mut places, None).await.with_context(|| format!("start {}", layout.name))?;
        ours.load(&file).await?;
        ours.pause()?;
        clusters.push((ours, places));
    }
    let mut drawn = Drawn::new(&list, SEED);
    let mut table = format!(
        "{} numbers; medians of {} rounds of {} s. {}\n\n\
         | workload | layout | numbers/s | relative to one core | CPU time: routers, nodes | modeled without shared cores |\n{}|\n",
        thousands(args.numbers as f64),
        args.rounds,
        args.seconds,
        circumstances(),
        "| --- ".repeat(6),
    );
    for work in WORKLOADS.iter().filter(|work| MEASURED.contains(&work.name)) {
        let mut samples = vec![Vec::new(); LAYOUTS.len()];
        for _ in 0..args.rounds {
            for ((ours, _), samples) in clusters.iter_mut().zip(&mut samples) {
                let sample = sample(ours, work.how, &mut drawn, window).await;
                samples.push(sample.with_context(|| format!("measure {}", work.name))?);
            }
        }
        say(format_args!("{} is measured", work.name));
        table.extend(LAYOUTS.iter().zip(&samples).map(|(layout, own)| row(work.title, layout, own, &samples[0])));
    }
    for (mut ours, _network) in clusters {
        ours.resume().await?;
        ours.end()?;
    }
    print(&table);
    args.markdown.as_ref().map_or(Ok(()), |path| replace(path, "scaling", &table))
}

/// Measures a cluster, which runs only as long as that takes.
async fn sample(ours: &mut Ours, how: How, drawn: &mut Drawn, window: Duration) -> Result<Sample> {
    ours.resume().await?;
    let before = ours.busy()?;
    let rate = ours.ask(how, drawn, window).await?;
    let busy = ours.busy()? - before;
    ours.pause()?;
    let us = |busy: Duration| busy.as_secs_f64() * 1e6 / rate.all as f64;
    Ok(Sample { per_second: rate.per_second, routers_us: us(busy.routers), nodes_us: us(busy.nodes) })
}

fn row(work: &str, layout: &Layout, samples: &[Sample], first: &[Sample]) -> String {
    let of = |what: fn(&Sample) -> f64| median(samples.iter().map(what));
    let ratio = median(samples.iter().zip(first).map(|(own, first)| own.per_second / first.per_second));
    let (routers_us, nodes_us) = (of(|one| one.routers_us), of(|one| one.nodes_us));
    // The role that runs out of cores first sets the rate.
    let most = |cores: Cores, us: f64| cores.concat().len() as f64 * 1e6 / us;
    let modelled = most(layout.routers, routers_us).min(most(layout.nodes, nodes_us));
    let [rate, modelled] = [of(|one| one.per_second), modelled].map(|rate| thousands((rate / 1e3).round() * 1e3));
    format!("| {work} | {} | {rate} | {ratio:.2} | {routers_us:.2}, {nodes_us:.2} µs | {modelled} |\n", layout.name)
}

// === impl Places for Pinned ===

impl Places for Pinned {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = self.network.place(process, data)?;
        place.around.cores = match process.role {
            Role::Meta => vec![FIRST],
            Role::Node => self.layout.nodes[process.index].to_vec(),
            Role::Router => self.layout.routers[process.index].to_vec(),
        };
        Ok(place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_role_that_runs_out_of_cores_first_sets_the_modelled_rate() {
        let first = Sample { per_second: 50_000.0, routers_us: 10.0, nodes_us: 8.0 };
        let row = |layout| row("work", layout, &[Sample { per_second: 75_000.0, ..first }], &[first]);
        for (layout, modelled) in LAYOUTS.iter().zip(["100,000", "200,000", "100,000", "125,000"]) {
            assert!(
                row(layout).ends_with(&format!("| 75,000 | 1.50 | 10.00, 8.00 µs | {modelled} |\n")),
                "{}",
                row(layout)
            );
        }
    }
}
