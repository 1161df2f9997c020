//! The process-wide metrics recorder, which renders in the Prometheus text format.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_retry::Periodic;
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder};

use crate::process_metrics::ProcessMetrics;

/// Renders all metrics of the process as Prometheus text.
pub type MetricsRenderer = Arc<dyn Fn() -> String + Send + Sync>;

/// From an in-memory lookup (20 µs) to the longest timeout (30 s).
const SECONDS_BUCKETS: [f64; 20] = [
    0.000_02, 0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
    5.0, 10.0, 20.0, 30.0,
];

/// Covers small messages, large log entries and files.
const BYTES_BUCKETS: [f64; 9] =
    [64.0, 256.0, 1_024.0, 4_096.0, 16_384.0, 65_536.0, 262_144.0, 1_048_576.0, 16_777_216.0];

/// All other histograms are counts, such as numbers per bulk request or entries per batch.
const COUNT_BUCKETS: [f64; 14] =
    [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1_024.0, 2_048.0, 4_096.0, 16_384.0];

/// How often to drain recorded samples into the histograms, even without a scrape, and to update the process metrics.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

/// Installs the global recorder and starts its upkeep task. Disk metrics refer to the file system of `data_dir`.
pub fn install(role: &'static str, data_dir: &Path) -> Result<MetricsRenderer> {
    let recorder = PrometheusBuilder::new()
        .set_buckets(&COUNT_BUCKETS)?
        .set_buckets_for_metric(Matcher::Suffix("_seconds".into()), &SECONDS_BUCKETS)?
        .set_buckets_for_metric(Matcher::Suffix("_bytes".into()), &BYTES_BUCKETS)?
        .build_recorder();
    let handle = recorder.handle();
    metrics::set_global_recorder(recorder).ok().context("failed to install the metrics recorder")?;
    crate::metric_catalog::describe();
    metrics::gauge!("dnc_build_info", "version" => env!("CARGO_PKG_VERSION"), "role" => role).set(1.0);
    let upkeep = handle.clone();
    let process_metrics = ProcessMetrics::new(data_dir);
    tokio::spawn(Periodic::every(UPKEEP_INTERVAL).starting_now().run(move || {
        upkeep.run_upkeep();
        let process_metrics = process_metrics.clone();
        // Await each update, so that a hung disk freezes the gauges instead of piling up threads.
        async move { _ = tokio::task::spawn_blocking(move || process_metrics.update()).await }
    }));
    Ok(Arc::new(move || strip_nan_gauges(handle.render())))
}

/// Removes gauges set to NaN, which marks a series whose subject (such as a node) no longer exists.
fn strip_nan_gauges(text: String) -> String {
    const NAN_SUFFIX: &str = " NaN";
    if !text.contains(NAN_SUFFIX) {
        return text;
    }
    text.split_inclusive('\n').filter(|line| !line.trim_end().ends_with(NAN_SUFFIX)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nan_gauge_is_omitted() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        metrics::with_local_recorder(&recorder, || {
            for (node, replicas) in [("3", f64::NAN), ("4", 16.0)] {
                metrics::gauge!("dnc_node_replicas", "node" => node).set(replicas);
            }
        });
        let rendered = strip_nan_gauges(handle.render());
        let samples: Vec<&str> = rendered.lines().filter(|line| line.starts_with("dnc_")).collect();
        assert_eq!(samples, ["dnc_node_replicas{node=\"4\"} 16"]);
    }
}
