//! Tracks which peers the leader cannot reach, so that each transition is logged only once.

use std::collections::BTreeSet;

/// The peers that were unreachable at the last update.
#[derive(Debug, Default)]
pub(crate) struct LivenessTracker {
    unreachable: BTreeSet<u64>,
}

/// The transitions since the previous update.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LivenessChanges {
    /// Peers that became unreachable.
    pub(crate) down: Vec<u64>,
    /// Peers that became reachable again.
    pub(crate) recovered: Vec<u64>,
}

// === impl LivenessTracker ===

impl LivenessTracker {
    /// Records the currently unreachable peers. A peer for which `exists` is false is not reported as recovered.
    pub(crate) fn update(&mut self, unreachable: BTreeSet<u64>, exists: impl Fn(u64) -> bool) -> LivenessChanges {
        let down = unreachable.difference(&self.unreachable).copied().collect();
        let recovered = self.unreachable.difference(&unreachable).copied().filter(|id| exists(*id)).collect();
        self.unreachable = unreachable;
        LivenessChanges { down, recovered }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_transition_is_reported_once() {
        let mut tracker = LivenessTracker::default();
        let mut update = |unreachable: &[u64]| {
            let LivenessChanges { down, recovered } =
                tracker.update(unreachable.iter().copied().collect(), |id| id != 9);
            (down, recovered)
        };
        assert_eq!(update(&[]), (vec![], vec![]));
        assert_eq!(update(&[3, 9]), (vec![3, 9], vec![]));
        assert_eq!(update(&[3, 9]), (vec![], vec![]));
        assert_eq!(update(&[1]), (vec![1], vec![3]), "9 was retired meanwhile");
        assert_eq!(update(&[]), (vec![], vec![1]));
    }
}
