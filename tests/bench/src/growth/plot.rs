//! The plot: what a number costs, by the length of the list and by the nodes, as SVG. Pure.

use super::Point;
use crate::plot::{Line, Panel, picture};

/// All panels in one picture.
pub fn svg(by_numbers: &[Point], by_nodes: &[Point]) -> String {
    let millions: fn(&Point) -> f64 = |point| point.numbers as f64 / 1e6;
    let nodes: fn(&Point) -> f64 = |point| point.nodes as f64;
    let one = |name, up: fn(&Point) -> f64| {
        vec![Line { name, at: by_numbers.iter().map(|point| (millions(point), up(point))).collect() }]
    };
    let many: &[&str] = &["packed", "stream"];
    let single: &[&str] = &["unary"];
    let cost = |points, across: fn(&Point) -> f64, name, by_factors, works| Panel {
        title: "CPU per number, µs",
        across: name,
        by_factors,
        lines: costs(points, across, works),
    };
    let grows = |title, lines| Panel { title, across: "million numbers", by_factors: false, lines };
    picture(&[
        cost(by_numbers, millions, "million numbers", true, many),
        cost(by_numbers, millions, "million numbers", true, single),
        cost(by_nodes, nodes, "nodes", false, many),
        cost(by_nodes, nodes, "nodes", false, single),
        grows("node memory, MB", one("resident", |point| point.node.memory as f64 / 1e6)),
        grows("import time, s", one("three replicas", |point| point.import_s)),
    ])
}

/// A line for each of these works: what routers and nodes take together.
fn costs(points: &[Point], across: fn(&Point) -> f64, works: &[&'static str]) -> Vec<Line> {
    let of = |work: &str, point: &Point| {
        let cost = point.checks.iter().find(|cost| cost.work == work)?;
        Some((across(point), cost.router_us + cost.nodes_us))
    };
    works
        .iter()
        .map(|work| Line { name: work, at: points.iter().filter_map(|point| of(work, point)).collect() })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::growth::Cost;
    use crate::ours::Taken;

    fn point(numbers: u64, nodes: usize) -> Point {
        let cost = |work| Cost { work, router_us: 0.2, nodes_us: 0.1 };
        let node = Taken { memory: numbers, ..Taken::default() };
        Point {
            numbers,
            nodes,
            import_s: 1.0,
            restart_s: 1.0,
            node,
            router: node,
            node_empty: 0,
            router_idle: 0.0,
            nodes_idle: 0.0,
            checks: ["packed", "stream", "unary"].map(cost).into(),
        }
    }

    #[test]
    fn every_point_is_drawn_in_its_panels_and_nothing_outside_of_numbers() {
        let by_numbers = [point(1_000_000, 3), point(10_000_000, 3)];
        let svg = svg(&by_numbers, &[point(10_000_000, 1), point(10_000_000, 2), point(10_000_000, 3)]);
        assert_eq!(svg.matches("<circle").count(), 3 * 2 + 3 * 3 + 2 + 2);
        assert_eq!((svg.matches("<g ").count(), svg.matches("</g>").count()), (6, 6));
        assert!(!svg.contains("NaN") && !svg.contains("inf"));
    }
}
