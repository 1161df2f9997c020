//! Checks the safety invariants of Raft groups by observing applied entries and lease claims.

use std::collections::{BTreeMap, BTreeSet};

use dnc_consensus::{GroupId, LogPosition, Membership, NodeId};
use dnc_core::base::ids::TenantId;
use parking_lot::Mutex;

use crate::config::REPLICATION;
use crate::note;
use crate::trace::Trace;

/// Validates every applied membership and every lease claim.
pub struct InvariantChecker {
    trace: Trace,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    applied: BTreeMap<GroupId, BTreeMap<u64, Membership>>,
    /// For each group, the latest term with a committed entry.
    terms: BTreeMap<GroupId, u64>,
    reservations: BTreeMap<TenantId, u32>,
    violations: Vec<String>,
}

// === impl InvariantChecker ===

impl InvariantChecker {
    /// Creates a checker with no observations.
    pub fn new(trace: Trace) -> InvariantChecker {
        InvariantChecker { trace, inner: Mutex::default() }
    }

    /// Validates a membership that a replica has applied, and that is therefore committed.
    pub fn observe_membership(&self, group: GroupId, position: LogPosition, membership: &Membership) {
        let mut inner = self.inner.lock();
        let history = inner.applied.entry(group).or_default();
        if let Some(existing) = history.get(&position.index) {
            if existing != membership {
                inner.violations.push(format!("group {group} has two memberships at {}", position.index));
            }
            return;
        }
        let last = history.last_key_value();
        // After installing a snapshot, a replica may apply an older membership later than the others did.
        let result = match last {
            Some((index, before)) if *index < position.index => check_transition(before, membership),
            Some(_) => Ok(()),
            None => check_voter_count(membership),
        };
        note!(
            self.trace,
            "invariants",
            "group {group} at {position}: {:?} {:?}",
            membership.configs,
            membership.learners
        );
        if let Err(reason) = result {
            inner.violations.push(format!("group {group} at {position}: {reason}: {membership:?}"));
        }
        inner.applied.entry(group).or_default().insert(position.index, membership.clone());
    }

    /// Records that a replica has applied an entry of `term`, which is therefore committed.
    pub fn observe_commit(&self, group: GroupId, term: u64) {
        let mut inner = self.inner.lock();
        let newest = inner.terms.entry(group).or_default();
        *newest = term.max(*newest);
    }

    /// Validates a replica's claim to hold the lease in `term`: no later term may have committed an entry.
    pub fn observe_lease(&self, group: GroupId, node: NodeId, term: u64) {
        let newest = self.inner.lock().terms.get(&group).copied().unwrap_or(0);
        if term < newest {
            self.report_violation(format!(
                "node {node} holds the lease of group {group} in term {term}, after a commit in term {newest}"
            ));
        }
    }

    /// Validates an allowed call to the one number that has an attempt limit.
    pub fn observe_reservation(&self, tenant: TenantId) {
        let count = *self.inner.lock().reservations.entry(tenant).and_modify(|count| *count += 1).or_insert(1);
        if count > crate::attempts::LIMIT {
            self.report_violation(format!("a number has {count} live reservations"));
        }
    }

    /// Records a violation, which fails the run.
    pub fn report_violation(&self, violation: String) {
        note!(self.trace, "invariants", "VIOLATION: {violation}");
        self.inner.lock().violations.push(violation);
    }

    /// Returns the violations found so far.
    pub fn violations(&self) -> Vec<String> {
        self.inner.lock().violations.clone()
    }
}

/// Verifies that `after` may follow `before`: only one change at a time, through a joint membership. The voter sets may
/// differ by at most 2 IDs, as they do when one voter is replaced.
fn check_transition(before: &Membership, after: &Membership) -> Result<(), &'static str> {
    check_voter_count(after)?;
    let diff_count = |a: &BTreeSet<NodeId>, b: &BTreeSet<NodeId>| a.symmetric_difference(b).count();
    match (before.configs.as_slice(), after.configs.as_slice()) {
        ([old], [new]) if diff_count(old, new) == 0 => Ok(()),
        ([old], [outgoing, new]) if old == outgoing && diff_count(old, new) <= 2 => Ok(()),
        ([_, target], [new]) if target == new => Ok(()),
        ([_, _], _) => Err("a change started before the previous one finished"),
        _ => Err("more than one voter changed, or one without a joint membership"),
    }
}

/// Verifies that no voter set is smaller than at bootstrap.
fn check_voter_count(membership: &Membership) -> Result<(), &'static str> {
    let too_small = membership.configs.iter().any(|voters| voters.len() < REPLICATION as usize);
    if too_small || membership.configs.is_empty() { Err("too few voters") } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_voters(configs: &[&[NodeId]]) -> Membership {
        let configs = configs.iter().map(|voters| voters.iter().copied().collect()).collect();
        Membership { configs, learners: BTreeSet::new() }
    }

    #[test]
    fn allows_only_one_change_at_a_time() {
        let (old, new) = (with_voters(&[&[1, 2, 3]]), with_voters(&[&[1, 2, 4]]));
        let joint = with_voters(&[&[1, 2, 3], &[1, 2, 4]]);
        assert!(check_transition(&old, &joint).is_ok() && check_transition(&joint, &new).is_ok());
        assert!(check_transition(&old, &new).is_err());
        assert!(check_transition(&joint, &with_voters(&[&[1, 2, 4], &[1, 2, 5]])).is_err());
        assert!(check_transition(&old, &with_voters(&[&[1, 2, 3], &[1, 4, 5]])).is_err());
        assert!(check_transition(&old, &with_voters(&[&[1, 2]])).is_err());
    }
}
