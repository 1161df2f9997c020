//! The metrics of shard reads and writes, and of the clock.

use metrics::counter;

/// Says what they mean, for the exporter. Counters that alerts look at begin at nothing.
pub fn describe() {
    for name in ["dnc_counts_lost_total", "dnc_router_further_waves_total"] {
        counter!(name).absolute(0);
    }
    metrics::describe_counter!(
        "dnc_router_wrong_node_total",
        "responses from a different node than the one that the request was sent to"
    );
    metrics::describe_counter!(
        "dnc_counts_lost_total",
        "checks missing from reports because their counters could not be written"
    );
    metrics::describe_counter!(
        "dnc_router_further_waves_total",
        "checks that needed an additional round of requests to nodes"
    );
    metrics::describe_gauge!(
        "dnc_clock_off_seconds",
        "seconds by which this router's clock, or the worst node clock, is ahead of the cluster clock; 0 if \
         within a few seconds"
    );
}
