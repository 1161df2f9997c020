//! The metrics of zones.

use dnc_proto::v1::ZoneTolerance;
use metrics::gauge;

/// The cluster's zones; `None` if it has only one.
pub fn zones(tolerance: Option<&ZoneTolerance>) {
    gauge!("dnc_zones").set(tolerance.map_or(1, |it| it.zones));
    gauge!("dnc_zones_critical").set(tolerance.map_or(1, |it| it.critical_zones.len()) as f64);
}
