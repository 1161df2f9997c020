//! Reports the growth benchmark as Markdown tables, JSON and SVG.

use anyhow::{Context, Result};
use serde::Serialize;

use super::{DataPoint, FIXED_LIST_SIZE, FIXED_NODE_COUNT, plot};
use crate::args::GrowthArgs;
use crate::report::{describe_run, print, replace_section, thousands};

/// The name of the Markdown section that the tables replace.
const SECTION: &str = "growth";
/// The replication factor, if the cluster has enough nodes.
const REPLICAS: usize = 3;

#[derive(Serialize)]
struct GrowthReport<'a> {
    #[serde(rename = "circumstances")]
    run_description: String,
    by_numbers: &'a [DataPoint],
    by_nodes: &'a [DataPoint],
}

/// Prints the tables and writes the requested files.
pub fn write(args: &GrowthArgs, by_numbers: &[DataPoint], by_nodes: &[DataPoint]) -> Result<()> {
    let run_description = describe_run();
    let section = format!(
        "{run_description}\n\nBy list size, on {FIXED_NODE_COUNT} nodes that each store all numbers:\n\n{}\nBy node count, with {} numbers:\n\n{}",
        table(by_numbers, |point| thousands(point.numbers as f64), "numbers"),
        thousands(FIXED_LIST_SIZE as f64),
        table(by_nodes, |point| point.nodes.to_string(), "nodes"),
    );
    print(&section);
    if let Some(path) = &args.json {
        let report = GrowthReport { run_description, by_numbers, by_nodes };
        let text = serde_json::to_string_pretty(&report)? + "\n";
        std::fs::write(path, text).with_context(|| format!("write {}", path.display()))?;
    }
    if let Some(path) = &args.svg {
        std::fs::write(path, plot::svg(by_numbers, by_nodes)).with_context(|| format!("write {}", path.display()))?;
    }
    match &args.markdown {
        Some(path) => replace_section(path, SECTION, &section),
        None => Ok(()),
    }
}

fn table(points: &[DataPoint], row_label: impl Fn(&DataPoint) -> String, heading: &str) -> String {
    let workloads: Vec<&str> =
        points.first().map_or_else(Vec::new, |point| point.checks.iter().map(|cost| cost.workload).collect());
    let costs: String = workloads.iter().map(|workload| format!(" {workload}: router, nodes |")).collect();
    let mut text = format!(
        "| {heading} | import | million/s | restart | node memory | bytes per number | node peak | node disk | router peak | idle CPU: router, nodes |{costs}\n"
    );
    text.push_str(&"| --- ".repeat(10 + workloads.len()));
    text.push_str("|\n");
    for point in points {
        let costs: String =
            point.checks.iter().map(|cost| format!(" {:.2}, {:.2} µs |", cost.router_us, cost.nodes_us)).collect();
        text.push_str(&format!(
            "| {} | {:.1} s | {:.1} | {:.1} s | {} MB | {:.2} | {} MB | {} MB | {} MB | {:.0}%, {:.0}% |{costs}\n",
            row_label(point),
            point.import_s,
            point.numbers as f64 / point.import_s / 1e6,
            point.restart_s,
            point.node.memory / 1_000_000,
            point.bytes_per_number(),
            point.node.peak_memory / 1_000_000,
            point.node.disk / 1_000_000,
            point.router.peak_memory / 1_000_000,
            point.router_idle * 100.0,
            point.nodes_idle * 100.0,
        ));
    }
    text
}

// === impl DataPoint ===

impl DataPoint {
    /// The nodes' resident memory per stored copy of a number, excluding the memory of empty nodes.
    fn bytes_per_number(&self) -> f64 {
        let stored = self.numbers as f64 * self.nodes.min(REPLICAS) as f64;
        self.node.total_memory.saturating_sub(self.empty_node_bytes * self.nodes as u64) as f64 / stored
    }
}
