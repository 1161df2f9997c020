//! Who answers the leader and who does not, so that its log says each change once: for whoever reads it at night.

use std::collections::BTreeSet;

/// Those who do not answer, as was said last.
#[derive(Debug, Default)]
pub(crate) struct SilenceLog {
    silent: BTreeSet<u64>,
}

/// What has changed since.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LivenessChanges {
    /// They have fallen silent.
    pub(crate) gone: Vec<u64>,
    /// They answer again.
    pub(crate) back: Vec<u64>,
}

// === impl SilenceLog ===

impl SilenceLog {
    /// Takes in who does not answer now, of all that there are. Who is not there any more is not spoken of.
    pub(crate) fn see(&mut self, silent: BTreeSet<u64>, all: impl Fn(u64) -> bool) -> LivenessChanges {
        let gone = silent.difference(&self.silent).copied().collect();
        let back = self.silent.difference(&silent).copied().filter(|id| all(*id)).collect();
        self.silent = silent;
        LivenessChanges { gone, back }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_falls_silent_or_comes_back_is_named_once() {
        let mut attendance = SilenceLog::default();
        let mut see = |silent: &[u64]| {
            let LivenessChanges { gone, back } = attendance.see(silent.iter().copied().collect(), |id| id != 9);
            (gone, back)
        };
        assert_eq!(see(&[]), (vec![], vec![]));
        assert_eq!(see(&[3, 9]), (vec![3, 9], vec![]));
        assert_eq!(see(&[3, 9]), (vec![], vec![]));
        assert_eq!(see(&[1]), (vec![1], vec![3]), "9 was retired meanwhile");
        assert_eq!(see(&[]), (vec![], vec![1]));
    }
}
