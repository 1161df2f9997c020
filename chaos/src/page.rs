//! The report page: one HTML file without scripts; faults over time, throughput, p99.9, errors.

use askama::Template;

use crate::figures::{Latency, Second};
use crate::results::Results;
use crate::verdict::Outcome;

/// Width and height of a chart.
const WIDTH: f64 = 960.0;
const HEIGHT: f64 = 110.0;

#[derive(Template)]
#[template(path = "run.html")]
struct RunPage<'a> {
    results: &'a Results,
    class: &'static str,
    outcome: &'static str,
    /// Chart units per second.
    scale: f64,
    latencies: [(&'static str, Latency); 2],
    charts: [Chart; 5],
}

struct Chart {
    caption: &'static str,
    color: &'static str,
    maximum: f64,
    points: Vec<String>,
}

/// The whole page.
pub fn page(results: &Results) -> String {
    let (class, outcome) = match results.verdict.outcome {
        Outcome::Held => ("held", "held"),
        Outcome::Broken => ("broken", "broken"),
        Outcome::NotTried => ("not-tried", "not tried"),
    };
    let scale = WIDTH / count(results.seconds.len().max(1));
    let chart = |caption, value: fn(&Second) -> f64, color| {
        let maximum = results.seconds.iter().map(value).fold(0.0, f64::max);
        let y = |second| HEIGHT - value(second) * (HEIGHT - 14.0) / maximum.max(1.0);
        let point = |(at, second)| format!("{:.1},{:.1}", (count(at) + 0.5) * scale, y(second));
        Chart { caption, color, maximum, points: results.seconds.iter().enumerate().map(point).collect() }
    };
    let charts = [
        chart("checks per second", |s| count(s.checks), "#1f5fa8"),
        chart("p99.9 of checks, in milliseconds", |s| s.p999_ms, "#7a3fa0"),
        chart("failed checks per second", |s| count(s.failed), "#a31515"),
        chart("acknowledged writes per second", |s| count(s.writes), "#17692b"),
        chart("unconfirmed writes per second", |s| count(s.unconfirmed), "#8a5a00"),
    ];
    let latencies = [("during the fault", results.figures.during), ("undisturbed", results.figures.undisturbed)];
    RunPage { results, latencies, class, outcome, scale, charts }.to_string()
}

#[allow(clippy::cast_precision_loss, reason = "counts of one run are far below what a double holds exactly")]
fn count(of: usize) -> f64 {
    of as f64
}
