//! Metrics for failure zones.

use dnc_proto::v1::ZoneTolerance;
use metrics::gauge;

/// Sets the zone gauges. A zone is critical if losing it would lose a quorum. `None` counts as a single, critical zone.
pub fn record_zones(tolerance: Option<&ZoneTolerance>) {
    gauge!("dnc_zones").set(tolerance.map_or(1, |tolerance| tolerance.zones));
    gauge!("dnc_zones_critical").set(tolerance.map_or(1, |tolerance| tolerance.critical_zones.len()) as f64);
}
