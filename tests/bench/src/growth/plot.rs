//! Plots the growth benchmark as SVG: resource usage by list size and by node count. No I/O.
//!
//! A *packed* check is a bulk check that sends phone numbers as integers.

use super::DataPoint;
use crate::plot::{Line, Panel, render_svg};

/// Renders all panels as one image.
pub fn svg(by_numbers: &[DataPoint], by_nodes: &[DataPoint]) -> String {
    let millions: fn(&DataPoint) -> f64 = |point| point.numbers as f64 / 1e6;
    let nodes: fn(&DataPoint) -> f64 = |point| point.nodes as f64;
    let single_line = |name, y_value: fn(&DataPoint) -> f64| {
        vec![Line { name, points: by_numbers.iter().map(|point| (millions(point), y_value(point))).collect() }]
    };
    let batched: &[&str] = &["packed", "stream"];
    let single: &[&str] = &["unary"];
    let cost_panel = |points, x_value: fn(&DataPoint) -> f64, name, log_x, workloads| Panel {
        title: "CPU per number, µs",
        x_label: name,
        log_x,
        lines: cost_lines(points, x_value, workloads),
    };
    let size_panel = |title, lines| Panel { title, x_label: "million numbers", log_x: false, lines };
    render_svg(&[
        cost_panel(by_numbers, millions, "million numbers", true, batched),
        cost_panel(by_numbers, millions, "million numbers", true, single),
        cost_panel(by_nodes, nodes, "nodes", false, batched),
        cost_panel(by_nodes, nodes, "nodes", false, single),
        size_panel("node memory, MB", single_line("resident", |point| point.node.memory as f64 / 1e6)),
        size_panel("import time, s", single_line("three replicas", |point| point.import_s)),
    ])
}

/// Returns one line per workload, showing the combined CPU time of routers and nodes.
fn cost_lines(points: &[DataPoint], x_value: fn(&DataPoint) -> f64, workloads: &[&'static str]) -> Vec<Line> {
    let coordinates = |workload: &str, point: &DataPoint| {
        let cost = point.checks.iter().find(|cost| cost.workload == workload)?;
        Some((x_value(point), cost.router_us + cost.nodes_us))
    };
    workloads
        .iter()
        .map(|workload| Line {
            name: workload,
            points: points.iter().filter_map(|point| coordinates(workload, point)).collect(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::ResourceUsage;
    use crate::growth::CheckCost;

    fn point(numbers: u64, nodes: usize) -> DataPoint {
        let cost = |workload| CheckCost { workload, router_us: 0.2, nodes_us: 0.1 };
        let node = ResourceUsage { memory: numbers, ..ResourceUsage::default() };
        DataPoint {
            numbers,
            nodes,
            import_s: 1.0,
            restart_s: 1.0,
            node,
            router: node,
            empty_node_bytes: 0,
            router_idle: 0.0,
            nodes_idle: 0.0,
            checks: ["packed", "stream", "unary"].map(cost).into(),
        }
    }

    #[test]
    fn draws_every_point_with_finite_coordinates() {
        let by_numbers = [point(1_000_000, 3), point(10_000_000, 3)];
        let svg = svg(&by_numbers, &[point(10_000_000, 1), point(10_000_000, 2), point(10_000_000, 3)]);
        assert_eq!(svg.matches("<circle").count(), 3 * 2 + 3 * 3 + 2 + 2);
        assert_eq!((svg.matches("<g ").count(), svg.matches("</g>").count()), (6, 6));
        assert!(!svg.contains("NaN") && !svg.contains("inf"));
    }
}
