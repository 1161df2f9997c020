//! The metrics of shard reads and writes, and of the clock.

use metrics::counter;

/// Says what they mean, for the exporter. Counters that alerts look at begin at nothing.
pub fn describe() {
    for name in ["dnc_counts_lost_total", "dnc_router_further_waves_total"] {
        counter!(name).absolute(0);
    }
    metrics::describe_counter!("dnc_router_wrong_node_total", "answers of another node than the one that was asked");
    metrics::describe_counter!(
        "dnc_counts_lost_total",
        "checks that are in no report, for their counters could not be written"
    );
    metrics::describe_counter!(
        "dnc_router_further_waves_total",
        "checks that needed a further round of questions to nodes"
    );
    metrics::describe_gauge!(
        "dnc_clock_off_seconds",
        "how far this router's clock, and of the nodes' the worst one, is ahead of the cluster's; 0 within some seconds"
    );
}
