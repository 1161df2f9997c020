//! The table and the plot.

use anyhow::{Context, Result};

use super::{Point, Times};
use crate::args::OptOutsArgs;
use crate::ours::Kind;
use crate::plot::{Line, Panel, picture};
use crate::report::{circumstances, print, replace, thousands};

/// Prints the table, and writes the files that were asked for.
pub fn write(args: &OptOutsArgs, points: &[Point]) -> Result<()> {
    let (name, text) = match args.kind {
        Kind::OptOuts => ("opt-outs", "reason"),
        Kind::Exemptions => ("exemptions", "source"),
    };
    let section = format!("{}\n\n{}", circumstances(), table(name, text, points));
    print(&section);
    if let Some(path) = &args.svg {
        std::fs::write(path, svg(points)).with_context(|| format!("write {}", path.display()))?;
    }
    match &args.markdown {
        Some(path) => replace(path, name, &section),
        None => Ok(()),
    }
}

fn table(name: &str, by: &str, points: &[Point]) -> String {
    let mut text = format!(
        "| {name} | bulk add | CPU per entry | bulk add of duplicates | single add: p50, p99 | single add during a bulk add: p50, p99 | bulk rate during single adds | search by prefix, by {by} | export | CPU per check: miss, hit | check: p50, p99 | check during a bulk add: p50, p99 | restart | node memory: peak, after restart | node disk |\n",
    );
    text.push_str(&"| --- ".repeat(15));
    text.push_str("|\n");
    let ms = |times: Times| format!("{:.1}, {:.1} ms", times.p50_ms, times.p99_ms);
    for point in points {
        text.push_str(&format!(
            "| {} | {}/s | {:.0} µs | {}/s | {} | {} | {}/s | {:.0}, {:.0} ms | {}/s | {:.2}, {:.2} µs | {} | {} | {:.1} s | {}, {} MB | {} MB |\n",
            thousands(point.held as f64),
            thousands(point.bulk_per_second),
            point.bulk_us,
            thousands(point.again_per_second),
            ms(point.alone),
            ms(point.beside),
            thousands(point.bulk_beside_per_second),
            point.by_prefix_ms,
            point.by_text_ms,
            thousands(point.export_per_second),
            point.miss_us,
            point.hit_us,
            ms(point.check_alone),
            ms(point.check_beside),
            point.restart_s,
            point.node_peak / 1_000_000,
            point.node_memory / 1_000_000,
            point.node_disk / 1_000_000,
        ));
    }
    text
}

fn svg(points: &[Point]) -> String {
    let line = |name, up: fn(&Point) -> f64| Line {
        name,
        at: points.iter().map(|point| (point.held as f64 / 1e6, up(point))).collect(),
    };
    let panel = |title, lines| Panel { title, across: "million entries", by_factors: true, lines };
    picture(&[
        panel("bulk add, thousands per second", vec![line("bulk", |point| point.bulk_per_second / 1e3)]),
        panel(
            "single add, p99, ms",
            vec![line("alone", |point| point.alone.p99_ms), line("during a bulk add", |point| point.beside.p99_ms)],
        ),
        panel("CPU per check, µs", vec![line("miss", |point| point.miss_us), line("hit", |point| point.hit_us)]),
        panel(
            "node memory, MB",
            vec![
                line("peak", |point| point.node_peak as f64 / 1e6),
                line("after a restart", |point| point.node_memory as f64 / 1e6),
            ],
        ),
    ])
}
