//! Renders a run's report as one HTML file without scripts, with charts of faults, throughput, p99.9 and errors over
//! time.

use askama::Template;

use crate::results::RunResults;
use crate::stats::{Latency, SecondStats};
use crate::verdict::RunOutcome;

/// Width and height of a chart.
const WIDTH: f64 = 960.0;
const HEIGHT: f64 = 110.0;

#[derive(Template)]
#[template(path = "run.html")]
struct RunPage<'a> {
    results: &'a RunResults,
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

/// Renders `report.html`.
pub fn render_report(results: &RunResults) -> String {
    let (class, outcome) = match results.verdict.outcome {
        RunOutcome::Held => ("held", "held"),
        RunOutcome::Broken => ("broken", "broken"),
        RunOutcome::NotTried => ("not-tried", "not tried"),
    };
    let scale = WIDTH / to_f64(results.seconds.len().max(1));
    let chart = |caption, value: fn(&SecondStats) -> f64, color| {
        let maximum = results.seconds.iter().map(value).fold(0.0, f64::max);
        let y = |second| HEIGHT - value(second) * (HEIGHT - 14.0) / maximum.max(1.0);
        let point = |(index, second)| format!("{:.1},{:.1}", (to_f64(index) + 0.5) * scale, y(second));
        Chart { caption, color, maximum, points: results.seconds.iter().enumerate().map(point).collect() }
    };
    let charts = [
        chart("checks per second", |s| to_f64(s.checks), "#1f5fa8"),
        chart("p99.9 of checks, in milliseconds", |s| s.p999_ms, "#7a3fa0"),
        chart("failed checks per second", |s| to_f64(s.failed), "#a31515"),
        chart("acknowledged writes per second", |s| to_f64(s.writes), "#17692b"),
        chart("unconfirmed writes per second", |s| to_f64(s.unconfirmed), "#8a5a00"),
    ];
    let latencies = [("during the fault", results.figures.during), ("undisturbed", results.figures.baseline)];
    RunPage { results, latencies, class, outcome, scale, charts }.to_string()
}

#[allow(clippy::cast_precision_loss, reason = "a run's counts are small enough to be exact in an f64")]
fn to_f64(count: usize) -> f64 {
    count as f64
}
