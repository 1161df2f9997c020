//! Derives the cluster time from several clocks, and identifies the ones that are skewed. No I/O.

use std::fmt;

use dnc_core::base::ids::NodeId;
use dnc_core::base::time::{DAY_MS, HOUR_MS, MINUTE_MS};

/// A node and the time that it reported, in milliseconds since 1970: `None` if it did not respond.
pub type NodeClock = (NodeId, Option<u64>);

/// The largest difference at which 2 clocks still agree. It allows for response latency, and for an unresponsive node
/// delaying the other nodes' responses.
pub const TOLERANCE_MS: u64 = 5_000;

/// The clocks of a cluster at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockComparison {
    /// The cluster time in Unix milliseconds.
    pub now_ms: u64,
    /// Whether more than half of the nodes reported their time.
    pub has_majority: bool,
    /// How far this router's clock is off.
    pub router: ClockOffset,
    /// The offset of each node that reported its time.
    pub nodes: Vec<(NodeId, ClockOffset)>,
}

/// How far a clock is ahead of cluster time, in milliseconds: negative if it is behind, and 0 within [`TOLERANCE_MS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockOffset(pub i64);

/// Compares this router's clock with the nodes' clocks. Returns `None` if no node reported its time.
///
/// The cluster time is the median, so among 3 or more clocks a single wrong one has no effect. With an even count, the
/// later of the 2 middle clocks wins, because it is safer to overestimate the age of a list.
pub fn compare(router_ms: u64, node_clocks: &[NodeClock]) -> Option<ClockComparison> {
    let clocks: Vec<(NodeId, u64)> = node_clocks
        .iter()
        .filter_map(|(node, now_ms)| Some((*node, (*now_ms)?)))
        .filter(|(_, now_ms)| *now_ms > 0)
        .collect();
    if clocks.is_empty() {
        return None;
    }
    let mut readings: Vec<u64> = clocks.iter().map(|(_, now_ms)| *now_ms).chain([router_ms]).collect();
    readings.sort_unstable();
    let median = readings[readings.len() / 2];
    let router = ClockOffset::between(router_ms, median);
    Some(ClockComparison {
        now_ms: if router.is_skewed() { median } else { router_ms },
        has_majority: clocks.len() * 2 > node_clocks.len(),
        router,
        nodes: clocks.into_iter().map(|(node, now_ms)| (node, ClockOffset::between(now_ms, median))).collect(),
    })
}

// === impl ClockOffset ===

impl ClockOffset {
    /// The offset of a clock that reads `clock_ms` when the cluster time is `now_ms`.
    pub fn between(clock_ms: u64, now_ms: u64) -> ClockOffset {
        if clock_ms.abs_diff(now_ms) <= TOLERANCE_MS {
            ClockOffset(0)
        } else {
            ClockOffset(clock_ms.wrapping_sub(now_ms) as i64)
        }
    }

    /// Whether the clock is outside the tolerance.
    pub fn is_skewed(self) -> bool {
        self.0 != 0
    }
}

impl fmt::Display for ClockOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = self.0.unsigned_abs();
        let (unit_ms, unit) = match ms {
            0..120_000 => (1_000, "seconds"),
            120_000..7_200_000 => (MINUTE_MS, "minutes"),
            7_200_000..172_800_000 => (HOUR_MS, "hours"),
            _ => (DAY_MS, "days"),
        };
        // Round to the nearest unit, because the readings of 2 clocks are a few milliseconds apart.
        let count = (ms + unit_ms / 2) / unit_ms;
        write!(f, "{count} {unit} {}", if self.0 < 0 { "behind" } else { "ahead" })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const NOW_MS: u64 = 20_000 * DAY_MS;

    pub fn clocks_of_nodes<const N: usize>(clocks: [Option<u64>; N]) -> Vec<NodeClock> {
        (1..).zip(clocks).collect()
    }

    fn compare_with<const N: usize>(router_ms: u64, clocks: [Option<u64>; N]) -> ClockComparison {
        compare(router_ms, &clocks_of_nodes(clocks)).expect("a node should have reported its time")
    }

    #[test]
    fn single_wrong_clock_has_no_effect() {
        for wrong in [NOW_MS - 10 * DAY_MS, NOW_MS + 4_000 * DAY_MS, 1] {
            let router_skewed = compare_with(wrong, [Some(NOW_MS), Some(NOW_MS + 3), Some(NOW_MS - 9)]);
            assert_eq!((router_skewed.now_ms / 10, router_skewed.router.is_skewed()), (NOW_MS / 10, true));
            assert!(router_skewed.nodes.iter().all(|(_, offset)| !offset.is_skewed()));
            let node_skewed = compare_with(NOW_MS, [Some(NOW_MS), Some(wrong), Some(NOW_MS + 3)]);
            assert_eq!((node_skewed.now_ms, node_skewed.router), (NOW_MS, ClockOffset(0)));
            let offset: Vec<NodeId> = node_skewed
                .nodes
                .iter()
                .filter(|(_, skewed_nodes)| skewed_nodes.is_skewed())
                .map(|(node, _)| *node)
                .collect();
            assert_eq!(offset, [2]);
        }
    }

    #[test]
    fn later_clock_wins_a_tie() {
        assert_eq!(compare_with(NOW_MS - 10 * DAY_MS, [Some(NOW_MS)]).now_ms, NOW_MS);
        assert_eq!(compare_with(NOW_MS, [Some(NOW_MS - 10 * DAY_MS)]).now_ms, NOW_MS);
        assert_eq!(compare_with(NOW_MS - DAY_MS, [Some(NOW_MS - DAY_MS), Some(NOW_MS), Some(NOW_MS)]).now_ms, NOW_MS);
    }

    #[test]
    fn clocks_within_tolerance_agree() {
        let comparison = compare_with(NOW_MS, [Some(NOW_MS - 2_000), Some(NOW_MS + 4_000), Some(NOW_MS + 1)]);
        assert_eq!(comparison.now_ms, NOW_MS, "the router should use its own clock");
        assert!(comparison.nodes.iter().all(|(_, offset)| !offset.is_skewed()));
    }

    #[test]
    fn nodes_without_a_time_are_ignored() {
        assert_eq!(compare(NOW_MS, &clocks_of_nodes([None, Some(0)])), None);
        assert!(!compare_with(NOW_MS, [None, None, Some(NOW_MS)]).has_majority);
        assert!(compare_with(NOW_MS, [None, Some(NOW_MS), Some(NOW_MS)]).has_majority);
    }

    #[test]
    fn offset_is_displayed_in_readable_units() {
        let display = |ms| ClockOffset(ms).to_string();
        assert_eq!([display(-863_999_990), display(7_000)], ["10 days behind", "7 seconds ahead"]);
        assert_eq!([display(3_600_000), display(-7_200_000)], ["60 minutes ahead", "2 hours behind"]);
    }
}
