//! The periodic checksum scan ("scrub") of the whole store, which finds corrupt data before a request needs it.
//!
//! The store records any corruption, and `repair` reacts to it.

use std::time::Duration;

use dnc_consensus::Store;
use dnc_core::base::ids::NodeId;
use dnc_retry::Periodic;
use tokio_util::sync::CancellationToken;

use crate::{ScrubOptions, clock};

/// Scans the store at the configured interval until the node stops.
pub async fn scan_loop(node: NodeId, store: Store, options: ScrubOptions, stop: CancellationToken) {
    if options.interval_s == 0 {
        return stop.cancelled().await;
    }
    let interval = Duration::from_secs(options.interval_s);
    // Jitter keeps nodes that started together from scanning at the same time.
    let schedule = Periodic::every(interval).starting_after(interval.mul_f64(rand::random()));
    schedule.until(&stop).run(|| scan_once(node, &store, options.mib_per_s << 20, &stop)).await;
}

async fn scan_once(node: NodeId, store: &Store, bytes_per_s: u64, stop: &CancellationToken) {
    let (store, stop) = (store.clone(), stop.clone());
    let scrubbed = tokio::task::spawn_blocking(move || store.scrub(bytes_per_s, || stop.is_cancelled())).await;
    let label = || node.to_string();
    match scrubbed {
        Ok(Ok(Some(bytes))) => {
            metrics::counter!("dnc_node_scrubbed_bytes_total", "node" => label()).increment(bytes);
            let now_s = clock::now_ms().unwrap_or(0) / 1_000;
            metrics::gauge!("dnc_node_scrubbed_at_seconds", "node" => label()).set(now_s as f64);
            tracing::info!(node, bytes, "checksum scan found no corruption");
        }
        // The scan was canceled.
        Ok(Ok(None)) => {}
        Ok(Err(error)) => tracing::error!(node, error = &error as &dyn std::error::Error, "checksum scan failed"),
        Err(error) => tracing::error!(node, %error, "checksum scan failed"),
    }
}
