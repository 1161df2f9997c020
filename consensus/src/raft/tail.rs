//! Keeps a replica's last log position and latest membership in memory, for readers on other threads.

use std::sync::Arc;

use parking_lot::RwLock;

use crate::types::{LogPosition, LogTail, Membership};

type MembershipEntry = (LogPosition, Arc<Membership>);

/// The shared, mutable state behind [`LogTail`].
#[derive(Default)]
pub struct LogTailTracker {
    state: RwLock<State>,
}

#[derive(Default)]
struct State {
    last: Option<LogPosition>,
    /// The last applied membership, followed by those in later entries, which may still be truncated.
    memberships: Vec<MembershipEntry>,
}

impl LogTailTracker {
    pub fn read(&self) -> LogTail {
        let state = self.state.read();
        let (membership_at, membership) = match state.memberships.last() {
            Some((at, membership)) => (Some(*at), Some(membership.clone())),
            None => (None, None),
        };
        LogTail { last: state.last, membership, membership_at }
    }

    /// Returns only the last log position.
    pub fn last(&self) -> Option<LogPosition> {
        self.state.read().last
    }

    /// Initializes the tail when the replica starts.
    pub fn reset(&self, last: Option<LogPosition>, memberships: Vec<MembershipEntry>) {
        *self.state.write() = State { last, memberships };
    }

    /// Records that entries up to `last` were appended, including these membership entries.
    pub fn appended(&self, last: LogPosition, memberships: Vec<MembershipEntry>) {
        let mut state = self.state.write();
        state.last = Some(last);
        state.memberships.extend(memberships);
    }

    /// Records that the entries after `after` were removed.
    pub fn truncated(&self, after: Option<LogPosition>) {
        let mut state = self.state.write();
        state.last = after;
        state.memberships.retain(|(at, _)| after.is_some_and(|after| at.index <= after.index));
    }

    /// Records that the membership at `at` was applied. It can no longer be truncated, so earlier ones are dropped.
    pub fn membership_applied(&self, at: LogPosition) {
        self.state.write().memberships.retain(|(position, _)| position.index >= at.index);
    }

    /// Records that a snapshot replaced the log up to `at`.
    pub fn snapshot_installed(&self, at: LogPosition, membership: Option<MembershipEntry>) {
        let mut state = self.state.write();
        state.memberships.retain(|(position, _)| position.index > at.index);
        if let Some(membership) = membership {
            state.memberships.insert(0, membership);
        }
        if state.last.is_none_or(|last| last.index < at.index) {
            state.last = Some(at);
        }
    }

    /// Records that the log was purged up to `at`, possibly leaving it empty.
    pub fn purged(&self, at: LogPosition) {
        let mut state = self.state.write();
        if state.last.is_none_or(|last| last.index < at.index) {
            state.last = Some(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn at(term: u64, index: u64) -> LogPosition {
        LogPosition { term, index }
    }

    fn single_voter(voter: u64) -> Arc<Membership> {
        Arc::new(Membership { configs: vec![BTreeSet::from([voter])], learners: BTreeSet::new() })
    }

    #[test]
    fn truncation_restores_the_previous_membership() {
        let tail = LogTailTracker::default();
        tail.appended(at(1, 0), vec![(at(1, 0), single_voter(1))]);
        tail.membership_applied(at(1, 0));
        tail.appended(at(1, 5), vec![(at(1, 4), single_voter(2))]);
        assert_eq!(tail.read().membership_at, Some(at(1, 4)));
        tail.truncated(Some(at(1, 3)));
        let current = tail.read();
        assert_eq!(current.last, Some(at(1, 3)));
        assert_eq!(current.membership_at, Some(at(1, 0)));
        assert_eq!(current.membership, Some(single_voter(1)));
    }

    #[test]
    fn applied_membership_supersedes_earlier_ones() {
        let tail = LogTailTracker::default();
        tail.appended(
            at(1, 9),
            vec![(at(1, 0), single_voter(1)), (at(1, 4), single_voter(2)), (at(1, 7), single_voter(3))],
        );
        tail.membership_applied(at(1, 4));
        tail.truncated(Some(at(1, 5)));
        assert_eq!(tail.read().membership, Some(single_voter(2)));
    }

    #[test]
    fn snapshot_only_moves_the_tail_forward() {
        let tail = LogTailTracker::default();
        tail.appended(at(1, 3), vec![(at(1, 0), single_voter(1))]);
        tail.snapshot_installed(at(2, 9), Some((at(2, 6), single_voter(2))));
        assert_eq!(tail.read().last, Some(at(2, 9)));
        assert_eq!(tail.read().membership, Some(single_voter(2)));
        tail.purged(at(2, 9));
        tail.appended(at(2, 12), vec![]);
        tail.snapshot_installed(at(2, 10), Some((at(2, 6), single_voter(2))));
        assert_eq!(tail.read().last, Some(at(2, 12)));
    }
}
