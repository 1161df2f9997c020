//! What time it is in a cluster of which a clock may be wrong, and which one it is. Pure.

use std::fmt;

use dnc_core::ids::NodeId;

/// A node and the time that it reported, in milliseconds since 1970: `None` if it did not respond.
pub type NodeClock = (NodeId, Option<u64>);

/// Clocks that differ by no more agree, milliseconds: answers take their time, and a node that is silent holds the others' up.
pub const TOLERANCE_MS: u64 = 5_000;

/// The clocks of a cluster at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockComparison {
    /// What time it is, milliseconds since 1970.
    pub now_ms: u64,
    /// Whether more than half of the nodes have told.
    pub by_most: bool,
    /// How far this router's clock is off.
    pub router: ClockOffset,
    /// How far the clock of each node is that has told.
    pub nodes: Vec<(NodeId, ClockOffset)>,
}

/// By how many milliseconds a clock is ahead of the cluster's, or behind it if that is negative; 0 if the two agree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockOffset(pub i64);

/// Compares this router's clock with those of the nodes; none if no node has told what time it is.
///
/// The middle one counts, so that one clock that is wrong changes nothing; of two in the middle the later one, by which lists are older.
pub fn compare(own_ms: u64, told: &[NodeClock]) -> Option<ClockComparison> {
    let clocks: Vec<(NodeId, u64)> =
        told.iter().filter_map(|(node, now_ms)| Some((*node, (*now_ms)?))).filter(|(_, now_ms)| *now_ms > 0).collect();
    if clocks.is_empty() {
        return None;
    }
    let mut all: Vec<u64> = clocks.iter().map(|(_, now_ms)| *now_ms).chain([own_ms]).collect();
    all.sort_unstable();
    let middle = all[all.len() / 2];
    let router = ClockOffset::of(own_ms, middle);
    Some(ClockComparison {
        now_ms: if router.is_off() { middle } else { own_ms },
        by_most: clocks.len() * 2 > told.len(),
        router,
        nodes: clocks.into_iter().map(|(node, now_ms)| (node, ClockOffset::of(now_ms, middle))).collect(),
    })
}

// === impl ClockOffset ===

impl ClockOffset {
    /// How far a clock is off if it is this late by the cluster's.
    pub fn of(clock_ms: u64, now_ms: u64) -> ClockOffset {
        if clock_ms.abs_diff(now_ms) <= TOLERANCE_MS {
            ClockOffset(0)
        } else {
            ClockOffset(clock_ms.wrapping_sub(now_ms) as i64)
        }
    }

    /// Whether it is.
    pub fn is_off(self) -> bool {
        self.0 != 0
    }
}

impl fmt::Display for ClockOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = self.0.unsigned_abs();
        let (unit_ms, unit) = match ms {
            0..120_000 => (1_000, "seconds"),
            120_000..7_200_000 => (60_000, "minutes"),
            7_200_000..172_800_000 => (3_600_000, "hours"),
            _ => (86_400_000, "days"),
        };
        // To the nearest: what is told of two clocks differs by some milliseconds.
        let count = (ms + unit_ms / 2) / unit_ms;
        write!(f, "{count} {unit} {}", if self.0 < 0 { "behind" } else { "ahead" })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const DAY: u64 = 86_400_000;
    const NOW: u64 = 20_000 * DAY;

    pub fn clocks_of_nodes<const N: usize>(clocks: [Option<u64>; N]) -> Vec<NodeClock> {
        (1..).zip(clocks).collect()
    }

    fn compared<const N: usize>(own_ms: u64, clocks: [Option<u64>; N]) -> ClockComparison {
        compare(own_ms, &clocks_of_nodes(clocks)).expect("somebody has told")
    }

    #[test]
    fn one_clock_that_is_wrong_changes_nothing_whosever_it_is() {
        for wrong in [NOW - 10 * DAY, NOW + 4_000 * DAY, 1] {
            let ours = compared(wrong, [Some(NOW), Some(NOW + 3), Some(NOW - 9)]);
            assert_eq!((ours.now_ms / 10, ours.router.is_off()), (NOW / 10, true));
            assert!(ours.nodes.iter().all(|(_, off)| !off.is_off()));
            let theirs = compared(NOW, [Some(NOW), Some(wrong), Some(NOW + 3)]);
            assert_eq!((theirs.now_ms, theirs.router), (NOW, ClockOffset(0)));
            let off: Vec<NodeId> = theirs.nodes.iter().filter(|(_, off)| off.is_off()).map(|(node, _)| *node).collect();
            assert_eq!(off, [2]);
        }
    }

    #[test]
    fn of_two_clocks_the_later_one_counts() {
        assert_eq!(compared(NOW - 10 * DAY, [Some(NOW)]).now_ms, NOW);
        assert_eq!(compared(NOW, [Some(NOW - 10 * DAY)]).now_ms, NOW);
        assert_eq!(compared(NOW - DAY, [Some(NOW - DAY), Some(NOW), Some(NOW)]).now_ms, NOW);
    }

    #[test]
    fn clocks_that_differ_by_less_than_answers_take_agree() {
        let compared = compared(NOW, [Some(NOW - 2_000), Some(NOW + 4_000), Some(NOW + 1)]);
        assert_eq!(compared.now_ms, NOW, "it goes by its own");
        assert!(compared.nodes.iter().all(|(_, off)| !off.is_off()));
    }

    #[test]
    fn who_is_silent_or_has_no_idea_of_the_time_has_no_say() {
        assert_eq!(compare(NOW, &clocks_of_nodes([None, Some(0)])), None);
        assert!(!compared(NOW, [None, None, Some(NOW)]).by_most);
        assert!(compared(NOW, [None, Some(NOW), Some(NOW)]).by_most);
    }

    #[test]
    fn a_difference_is_told_in_units_that_people_use() {
        let told = |ms| ClockOffset(ms).to_string();
        assert_eq!([told(-863_999_990), told(7_000)], ["10 days behind", "7 seconds ahead"]);
        assert_eq!([told(3_600_000), told(-7_200_000)], ["60 minutes ahead", "2 hours behind"]);
    }
}
