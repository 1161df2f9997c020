//! The metrics for lost report counts, and for checks that needed further rounds ("waves") of requests to replicas.

use metrics::counter;

/// Starts the metrics that alerts use at zero, so that their first increase is visible.
pub fn initialize() {
    for name in ["dnc_counts_lost_total", "dnc_router_further_waves_total"] {
        counter!(name).absolute(0);
    }
}
