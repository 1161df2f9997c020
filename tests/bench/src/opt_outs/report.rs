//! Reports the opt-out benchmark as a Markdown table and an SVG plot.

use anyhow::{Context, Result};

use super::{DataPoint, Latency};
use crate::args::OptOutsArgs;
use crate::cluster::EntryKind;
use crate::plot::{Line, Panel, render_svg};
use crate::report::{describe_run, print, replace_section, thousands};

/// Prints the table and writes the requested files.
pub fn write(args: &OptOutsArgs, points: &[DataPoint]) -> Result<()> {
    let (name, search_field) = match args.kind {
        EntryKind::OptOuts => ("opt-outs", "reason"),
        EntryKind::Exemptions => ("exemptions", "source"),
    };
    let section = format!("{}\n\n{}", describe_run(), table(name, search_field, points));
    print(&section);
    if let Some(path) = &args.svg {
        std::fs::write(path, svg(points)).with_context(|| format!("write {}", path.display()))?;
    }
    match &args.markdown {
        Some(path) => replace_section(path, name, &section),
        None => Ok(()),
    }
}

fn table(name: &str, search_field: &str, points: &[DataPoint]) -> String {
    let mut text = format!(
        "| {name} | bulk add | CPU per entry | bulk add of duplicates | single add: p50, p99 | single add during a bulk add: p50, p99 | bulk rate during single adds | search by prefix, by {search_field} | export | CPU per check: miss, hit | check: p50, p99 | check during a bulk add: p50, p99 | restart | node memory: peak, after restart | node disk |\n",
    );
    text.push_str(&"| --- ".repeat(15));
    text.push_str("|\n");
    let ms = |latency: Latency| format!("{:.1}, {:.1} ms", latency.p50_ms, latency.p99_ms);
    for point in points {
        text.push_str(&format!(
            "| {} | {}/s | {:.0} µs | {}/s | {} | {} | {}/s | {:.0}, {:.0} ms | {}/s | {:.2}, {:.2} µs | {} | {} | {:.1} s | {}, {} MB | {} MB |\n",
            thousands(point.entry_count as f64),
            thousands(point.bulk_per_second),
            point.bulk_us,
            thousands(point.duplicates_per_second),
            ms(point.add_idle),
            ms(point.add_during_bulk),
            thousands(point.background_bulk_per_second),
            point.by_prefix_ms,
            point.by_text_ms,
            thousands(point.export_per_second),
            point.miss_us,
            point.hit_us,
            ms(point.check_idle),
            ms(point.check_during_bulk),
            point.restart_s,
            point.node_peak / 1_000_000,
            point.node_memory / 1_000_000,
            point.node_disk / 1_000_000,
        ));
    }
    text
}

fn svg(points: &[DataPoint]) -> String {
    let line = |name, y_value: fn(&DataPoint) -> f64| Line {
        name,
        points: points.iter().map(|point| (point.entry_count as f64 / 1e6, y_value(point))).collect(),
    };
    let panel = |title, lines| Panel { title, x_label: "million entries", log_x: true, lines };
    render_svg(&[
        panel("bulk add, thousands per second", vec![line("bulk", |point| point.bulk_per_second / 1e3)]),
        panel(
            "single add, p99, ms",
            vec![
                line("alone", |point| point.add_idle.p99_ms),
                line("during a bulk add", |point| point.add_during_bulk.p99_ms),
            ],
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
