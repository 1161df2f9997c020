//! The read rule: decides when the responses of a shard's replicas are sufficient for a check, and which one to use.
//!
//! A check queries a majority of the replicas. Each responds from its applied state plus the unapplied suppressions in
//! its log, and reports its last log entry and its latest membership. Once the responders form a majority of the latest
//! membership that any of them reports, the response of the replica with the newest log is used. As in a Raft election
//! (Ongaro and Ousterhout 2014, section 5.4.1), that replica has every committed entry: the majority that committed an
//! entry and the majority that responded share a replica, and any log at least as new as that replica's contains the
//! entry too. This does not depend on clocks.
//!
//! The response of a leader with a valid lease is sufficient alone: no other leader can have been elected, so no other
//! replica can have committed anything. The leader itself reports whether its lease is valid (`dnc_consensus::Lease`),
//! which does depend on clocks.
//!
//! This module does no I/O and reads no clock. docs/contributing/adr/0002 has the full argument.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::base::ids::{NodeId, Position};

/// The Raft status that a replica includes in each response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaReadStatus {
    /// The responding node.
    pub node: NodeId,
    /// The last log entry, read before any of the response's data.
    pub last: Option<Position>,
    /// The last applied entry. The response reflects opt-outs added later in the log, but not removals.
    pub applied: Option<Position>,
    /// The latest membership in the log, applied or not: one set of voters, or two during joint consensus.
    pub membership: Arc<Vec<BTreeSet<NodeId>>>,
    /// The log position of that membership.
    pub membership_position: Option<Position>,
    /// The newest catalog revision announced in the log (by a barrier entry). A check must not use an older one.
    pub barrier: u64,
    /// Whether the replica was the leader and had a valid lease when it was queried.
    pub leased: bool,
}

/// Whether the responses so far satisfy the read rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadDecision {
    /// The responses are sufficient.
    Sufficient {
        /// The index of the response to use.
        newest: usize,
        /// The minimum catalog revision that the check must be evaluated at.
        barrier: u64,
    },
    /// More responses are needed.
    NeedMore,
}

/// Applies the read rule to `responses`. A node that responded twice counts once.
pub fn decide_read(responses: &[ReplicaReadStatus]) -> ReadDecision {
    if let [ReplicaReadStatus { leased: true, barrier, .. }] = responses {
        return ReadDecision::Sufficient { newest: 0, barrier: *barrier };
    }
    let barrier = responses.iter().map(|r| r.barrier).max().unwrap_or(0);
    let leased = responses.iter().enumerate().filter(|(_, r)| r.leased);
    if let Some((newest, _)) = leased.max_by_key(|(_, r)| (r.last, r.applied)) {
        return ReadDecision::Sufficient { newest, barrier };
    }
    let Some(latest) =
        responses.iter().filter(|r| r.membership_position.is_some()).max_by_key(|r| r.membership_position)
    else {
        return ReadDecision::NeedMore;
    };
    let has_responded = |node: &&NodeId| responses.iter().any(|r| r.node == **node);
    let majority_of = |voters: &BTreeSet<NodeId>| voters.iter().filter(has_responded).count() * 2 > voters.len();
    if latest.membership.is_empty() || !latest.membership.iter().all(majority_of) {
        return ReadDecision::NeedMore;
    }
    let newest = responses
        .iter()
        .enumerate()
        .filter(|(_, r)| latest.membership.iter().any(|voters| voters.contains(&r.node)))
        // Among equal logs, prefer the highest applied position, where an acknowledged removal is visible first.
        .max_by_key(|(_, r)| (r.last, r.applied))
        .map(|(index, _)| index)
        .expect("a majority of the voters responded");
    ReadDecision::Sufficient { newest, barrier }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn status(node: NodeId, term: u64, index: u64, voters: &[&[NodeId]], membership_index: u64) -> ReplicaReadStatus {
        ReplicaReadStatus {
            node,
            last: Some(Position { term, index }),
            applied: None,
            membership: Arc::new(voters.iter().map(|v| v.iter().copied().collect()).collect()),
            membership_position: Some(Position { term: 1, index: membership_index }),
            barrier: 0,
            leased: false,
        }
    }

    #[test]
    fn quorum_needs_two_of_three() {
        let a = status(1, 1, 5, &[&[1, 2, 3]], 1);
        let b = status(2, 1, 6, &[&[1, 2, 3]], 1);
        assert_eq!(decide_read(std::slice::from_ref(&a)), ReadDecision::NeedMore);
        assert_eq!(decide_read(&[a, b]), ReadDecision::Sufficient { newest: 1, barrier: 0 });
    }

    #[test]
    fn a_newer_term_beats_a_longer_log() {
        let longer = status(1, 1, 90, &[&[1, 2, 3]], 1);
        let newer = status(2, 2, 40, &[&[1, 2, 3]], 1);
        assert!(matches!(decide_read(&[longer, newer]), ReadDecision::Sufficient { newest: 1, .. }));
    }

    #[test]
    fn duplicate_response_counts_once() {
        let a = status(1, 1, 5, &[&[1, 2, 3]], 1);
        assert_eq!(decide_read(&[a.clone(), a]), ReadDecision::NeedMore);
    }

    #[test]
    fn applied_position_breaks_ties() {
        let applied = |node, index| ReplicaReadStatus {
            applied: Some(Position { term: 1, index }),
            ..status(node, 1, 9, &[&[1, 2, 3]], 1)
        };
        for (first, second, newest) in [(9, 8, 0), (8, 9, 1)] {
            let responses = [applied(1, first), applied(2, second)];
            assert_eq!(decide_read(&responses), ReadDecision::Sufficient { newest, barrier: 0 });
        }
        // A newer log wins, however little of it is applied.
        let behind = ReplicaReadStatus { last: Some(Position { term: 1, index: 10 }), ..applied(2, 1) };
        assert!(matches!(decide_read(&[applied(1, 9), behind]), ReadDecision::Sufficient { newest: 1, .. }));
    }

    #[test]
    fn learner_does_not_count() {
        let voter = status(1, 1, 5, &[&[1, 2, 3]], 1);
        let learner = status(9, 1, 9, &[&[1, 2, 3]], 1);
        assert_eq!(decide_read(&[voter.clone(), learner.clone()]), ReadDecision::NeedMore);
        let second = status(2, 1, 4, &[&[1, 2, 3]], 1);
        assert!(matches!(decide_read(&[voter, learner, second]), ReadDecision::Sufficient { newest: 0, .. }));
    }

    #[test]
    fn joint_consensus_needs_both_majorities() {
        let joint: &[&[NodeId]] = &[&[1, 2, 3], &[3, 4, 5]];
        let old = [status(1, 1, 8, &[&[1, 2, 3]], 1), status(2, 1, 9, joint, 9)];
        assert_eq!(decide_read(&old), ReadDecision::NeedMore);
        let both = [status(1, 1, 8, &[&[1, 2, 3]], 1), status(3, 1, 9, joint, 9), status(4, 1, 7, joint, 9)];
        assert!(matches!(decide_read(&both), ReadDecision::Sufficient { newest: 1, .. }));
    }

    #[test]
    fn an_empty_replica_counts_only_when_another_names_the_voters() {
        let empty = |node| ReplicaReadStatus {
            node,
            last: None,
            applied: None,
            membership: Arc::new(vec![]),
            membership_position: None,
            barrier: 0,
            leased: false,
        };
        assert_eq!(decide_read(&[empty(1), empty(2)]), ReadDecision::NeedMore);
        let full = status(2, 1, 4, &[&[1, 2, 3]], 0);
        assert!(matches!(decide_read(&[empty(1), full]), ReadDecision::Sufficient { newest: 1, .. }));
    }

    #[test]
    fn highest_barrier_of_any_response_is_used() {
        let mut a = status(1, 1, 5, &[&[1, 2, 3]], 1);
        a.barrier = 7;
        let b = status(2, 1, 6, &[&[1, 2, 3]], 1);
        assert_eq!(decide_read(&[a, b]), ReadDecision::Sufficient { newest: 1, barrier: 7 });
    }

    #[test]
    fn leased_leader_is_sufficient_alone() {
        let leader = ReplicaReadStatus { leased: true, barrier: 4, ..status(1, 3, 9, &[&[1, 2, 3]], 1) };
        assert_eq!(decide_read(std::slice::from_ref(&leader)), ReadDecision::Sufficient { newest: 0, barrier: 4 });
        // Another replica has no acknowledged write that the leader lacks, but may know a newer catalog revision.
        let longer = ReplicaReadStatus { barrier: 5, ..status(2, 2, 90, &[&[1, 2, 3]], 1) };
        assert_eq!(decide_read(&[longer.clone(), leader.clone()]), ReadDecision::Sufficient { newest: 1, barrier: 5 });
        // Of two successive leaders, the later one wins.
        let later = ReplicaReadStatus { leased: true, ..status(3, 4, 8, &[&[1, 2, 3]], 1) };
        assert_eq!(decide_read(&[later, leader, longer]), ReadDecision::Sufficient { newest: 0, barrier: 5 });
    }

    /// A Raft log, modeled as the terms of its entries.
    type Log = Vec<u64>;

    fn last(log: &Log) -> Option<Position> {
        log.last().map(|term| Position { term: *term, index: log.len() as u64 })
    }

    /// Simulates one term of a 5-node Raft group. The first electable node from `preferred` on becomes leader, appends
    /// `appended` entries, and sends the first `replicated[i]` entries of its log to follower `i`. Returns the
    /// committed prefix if an entry of this term was committed.
    fn simulate_term(
        logs: &mut [Log; 5],
        term: u64,
        preferred: usize,
        appended: usize,
        replicated: &[usize; 5],
    ) -> Option<Log> {
        let votes = |candidate: usize| logs.iter().filter(|log| last(log) <= last(&logs[candidate])).count();
        let leader = (0..5).map(|i| (preferred + i) % 5).find(|candidate| votes(*candidate) >= 3)?;
        let mut log = logs[leader].clone();
        log.extend(std::iter::repeat_n(term, appended));
        logs[leader] = log.clone();
        for follower in (0..5).filter(|follower| *follower != leader) {
            let sent = &log[..replicated[follower].min(log.len())];
            let follower_log = &mut logs[follower];
            let common = follower_log.iter().zip(sent).take_while(|(a, b)| a == b).count();
            // A follower truncates its log only where it conflicts with the leader's.
            if common < sent.len() {
                *follower_log = sent.to_vec();
            }
        }
        let copies = |len: usize| logs.iter().filter(|l| l.len() >= len && l[..len] == log[..len]).count();
        // Only entries of the leader's own term are committed by counting replicas (Raft, section 5.4.2).
        (1..=log.len()).rev().find(|len| log[len - 1] == term && copies(*len) >= 3).map(|len| log[..len].to_vec())
    }

    proptest! {
        /// For any responding majority, after any sequence of elections and partial replication, the chosen replica has
        /// every entry that was ever committed.
        #[test]
        fn chosen_replica_has_every_committed_entry(
            terms in proptest::collection::vec((0usize..5, 0usize..4, any::<[u8; 5]>()), 1..12),
            picks in proptest::sample::subsequence(vec![0usize, 1, 2, 3, 4], 3..=5),
        ) {
            let voters: &[&[NodeId]] = &[&[0, 1, 2, 3, 4]];
            let mut logs: [Log; 5] = Default::default();
            let mut committed = Log::new();
            for (term, (preferred, appended, replicated)) in (1u64..).zip(&terms) {
                let replicated = replicated.map(|r| usize::from(r) % 40);
                if let Some(prefix) = simulate_term(&mut logs, term, *preferred, *appended, &replicated) {
                    prop_assert!(prefix.starts_with(&committed), "the simulation lost a committed entry");
                    committed = prefix;
                }
            }
            let responses: Vec<ReplicaReadStatus> = picks
                .iter()
                .map(|i| ReplicaReadStatus { last: last(&logs[*i]), ..status(*i as NodeId, 0, 0, voters, 0) })
                .collect();
            let ReadDecision::Sufficient { newest, .. } = decide_read(&responses) else {
                return Err(TestCaseError::fail("three of five are a majority"));
            };
            prop_assert!(logs[picks[newest]].starts_with(&committed));
        }
    }
}
