//! Verifies that a list is replaced atomically: a bulk check must see either the old version or the new one, never a
//! mix.

use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Result, bail};
use dnc_core::verdict::Verdict;

use super::ListContents;

/// The expected contents of successive list versions, and the registry's progress through them.
///
/// Call [`VersionTracker::mark_started`] before importing a version, and [`VersionTracker::mark_acknowledged`] once the
/// import is acknowledged. All results of a check must match a single version that may have been active while the check
/// ran.
#[derive(Debug)]
pub struct VersionTracker {
    versions: Vec<ListContents>,
    /// The newest version that may be active.
    started: AtomicUsize,
    /// The newest version whose import was acknowledged.
    acknowledged: AtomicUsize,
}

/// The results of one bulk check.
#[derive(Debug)]
pub struct BulkVerdicts {
    /// The newest acknowledged version when the check started.
    oldest: usize,
    verdicts: Vec<(u64, Verdict)>,
}

// === impl VersionTracker ===

impl VersionTracker {
    /// Tracks these versions, the first of which is already active.
    pub fn new(versions: Vec<ListContents>) -> VersionTracker {
        VersionTracker { versions, started: AtomicUsize::new(0), acknowledged: AtomicUsize::new(0) }
    }

    pub fn contents(&self, version: usize) -> &ListContents {
        &self.versions[version]
    }

    /// Records that this version may become active from now on.
    pub fn mark_started(&self, version: usize) {
        self.started.fetch_max(version, Ordering::SeqCst);
    }

    /// Records that this version is active.
    pub fn mark_acknowledged(&self, version: usize) {
        self.acknowledged.fetch_max(version, Ordering::SeqCst);
    }

    /// Returns the newest acknowledged version. Call this before sending a check.
    pub fn acknowledged(&self) -> usize {
        self.acknowledged.load(Ordering::SeqCst)
    }

    /// Fails unless all verdicts match one possible version. `oldest` is the value of [`Self::acknowledged`] before the
    /// check was sent.
    pub fn verify(&self, oldest: usize, verdicts: Vec<(u64, Verdict)>) -> Result<()> {
        let latest = self.started.load(Ordering::SeqCst);
        let verdicts = BulkVerdicts { oldest, verdicts };
        if (oldest..=latest).any(|version| verdicts.find_mismatch(&self.versions[version]).is_none()) {
            return Ok(());
        }
        let mismatch = verdicts.find_mismatch(&self.versions[latest]);
        bail!(
            "no version in {}..={latest} matches these {} verdicts; mismatch with the latest: {mismatch:?}",
            verdicts.oldest,
            verdicts.verdicts.len()
        );
    }
}

impl BulkVerdicts {
    /// Returns the first verdict that contradicts the list.
    fn find_mismatch(&self, listed: &ListContents) -> Option<(u64, Verdict)> {
        self.verdicts.iter().copied().find(|(number, verdict)| {
            let expected = if listed.binary_search(number).is_ok() { Verdict::Listed } else { Verdict::Clear };
            *verdict != expected
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_single_version_and_rejects_mix() {
        let tracker = VersionTracker::new(vec![vec![1, 2], vec![2, 3]]);
        let (listed, clear) = (Verdict::Listed, Verdict::Clear);
        let old = vec![(1, listed), (2, listed), (3, clear)];
        let new = vec![(1, clear), (2, listed), (3, listed)];
        let mixed = vec![(1, listed), (3, listed)];
        assert!(tracker.verify(0, old.clone()).is_ok());
        assert!(tracker.verify(0, new.clone()).is_err());
        tracker.mark_started(1);
        assert!(tracker.verify(0, old.clone()).is_ok());
        assert!(tracker.verify(0, new.clone()).is_ok());
        assert!(tracker.verify(0, mixed).is_err());
        tracker.mark_acknowledged(1);
        assert!(tracker.verify(tracker.acknowledged(), old).is_err());
        assert!(tracker.verify(tracker.acknowledged(), new).is_ok());
    }
}
