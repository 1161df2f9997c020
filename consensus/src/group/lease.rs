//! The leader lease: a period in which no other leader can be elected, so the leader can serve consistent reads alone.
//!
//! After a message from its leader, a follower votes for no other candidate for at least
//! [`HostOptions::min_follower_lease_ms`](crate::HostOptions). So if a majority acknowledges heartbeats sent at time
//! `t`, the leader is the only one until `t` plus that duration, less 20% for clock drift. `t` is the send time of the
//! acknowledged heartbeat itself, because openraft's own timestamp also counts messages that may never have arrived.
//!
//! These cases could break the guarantee:
//!
//! - *Leadership transfer*: followers vote immediately, despite the lease. The lease is disabled before the transfer is
//!   triggered, and stays revoked for every term up to the one in which it was triggered.
//! - *The leader votes for another node*: the leader counts toward its own majority, so the lease is revoked before the
//!   vote is sent.
//! - *A follower restarts* and forgets the lease that it granted: it stays out of elections until that lease must have
//!   expired (`network::service`, `host`).
//! - *The machine is suspended*: its monotonic clock stops, but the followers' clocks do not. A second clock that keeps
//!   running detects this ([`ClockReading`]), and earlier heartbeats no longer count.
//! - *The leader is new*: entries committed by earlier leaders are only certain to be visible once it has applied an
//!   entry of its own term.
//! - *The membership is joint*: an election needs a majority of both voter sets, and so does the lease. A leader that
//!   is not in both sets has no lease.
//!
//! This module is pure except for [`ClockReading::now`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use dnc_planted::Bug;
use nix::time::{ClockId, clock_gettime};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::types::NodeId;

/// The leader shortens the followers' lease by 1/5 to allow for clock drift.
const DRIFT_MARGIN_DIVISOR: u32 = 5;

/// If the boot clock gains more than this on the monotonic clock, the machine is assumed to have been suspended.
const SUSPEND_THRESHOLD: Duration = Duration::from_millis(1);

/// Tracks whether a replica holds the leader lease.
pub struct Lease {
    /// How long an acknowledged heartbeat counts, from its send time.
    duration: Duration,
    /// The latest heartbeat that each other member has acknowledged.
    acked: Mutex<BTreeMap<NodeId, Heartbeat>>,
    /// There is no lease in this term or any earlier one.
    revoked_through_term: AtomicU64,
    /// The number of leadership transfers whose term is not known yet.
    pending_transfers: AtomicUsize,
    /// The monotonic origin for the next two fields.
    created_at: Instant,
    /// When a suspend was last detected. Heartbeats sent up to then do not count.
    last_resume_ns: AtomicU64,
    /// The boot clock's lead over the monotonic clock.
    clock_offset_ns: AtomicU64,
}

/// A replica's own view of its leadership, which the lease validates.
#[derive(Debug, Clone, Copy)]
pub struct Leadership<'a> {
    /// The replica's node ID.
    pub node: NodeId,
    /// The term in which the replica is the leader, or `None` if it is not.
    pub leader_term: Option<u64>,
    /// The term of the last applied entry.
    pub applied_term: Option<u64>,
    /// The voter sets of the latest membership in the log.
    pub voters: &'a [BTreeSet<NodeId>],
}

/// A heartbeat: the leader's term, and when it was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Heartbeat {
    term: u64,
    sent: Instant,
}

/// A reading of two clocks, whose difference reveals whether the machine was suspended.
#[derive(Debug, Clone, Copy)]
pub struct ClockReading {
    /// The clock that Raft uses. It stops during a suspend.
    pub monotonic: Instant,
    /// `CLOCK_BOOTTIME`, which keeps running during a suspend. If it is unavailable, suspends cannot be detected and no
    /// lease is valid.
    pub boottime: Option<Duration>,
}

// === impl Lease ===

impl Lease {
    /// `follower_lease` is the minimum time for which followers withhold their votes after a heartbeat.
    pub fn new(follower_lease: Duration, now: ClockReading) -> Self {
        Self {
            duration: follower_lease - follower_lease / DRIFT_MARGIN_DIVISOR,
            acked: Mutex::default(),
            revoked_through_term: AtomicU64::new(0),
            pending_transfers: AtomicUsize::new(0),
            created_at: now.monotonic,
            last_resume_ns: AtomicU64::new(0),
            clock_offset_ns: AtomicU64::new(now.boottime.map_or(0, nanoseconds)),
        }
    }

    /// Whether a local read that starts after `now` is certain to see every write acknowledged before `now`.
    pub fn is_valid(&self, leadership: &Leadership<'_>, now: ClockReading) -> bool {
        let (Some(term), Some(boottime)) = (leadership.leader_term, now.boottime) else { return false };
        leadership.applied_term == Some(term)
            && !leadership.voters.is_empty()
            && self.is_enabled(term)
            && self.has_majorities(
                leadership,
                term,
                now.monotonic,
                self.refresh_last_resume_ns(now.monotonic, boottime),
            )
    }

    /// Records that `node` accepted a heartbeat that this leader sent at `sent` in `term`.
    pub fn record_ack(&self, node: NodeId, term: u64, sent: Instant) {
        let heartbeat = Heartbeat { term, sent };
        let mut acked = self.acked.lock();
        let newest = acked.entry(node).or_insert(heartbeat);
        *newest = heartbeat.max(*newest);
    }

    /// Records a vote for another node, which revokes the lease for all terms before `term`. Must be called before the
    /// candidate receives the vote.
    pub fn record_vote(&self, term: u64) {
        self.revoked_through_term.fetch_max(term.saturating_sub(1), Ordering::SeqCst);
    }

    /// Disables the lease until [`Self::finish_transfer`]. Must be called before triggering a leadership transfer.
    pub fn start_transfer(&self) {
        self.pending_transfers.fetch_add(1, Ordering::SeqCst);
    }

    /// Records that the transfer was triggered in `term` or earlier, and revokes the lease for those terms.
    pub fn finish_transfer(&self, term: u64) {
        self.revoked_through_term.fetch_max(term, Ordering::SeqCst);
        self.pending_transfers.fetch_sub(1, Ordering::SeqCst);
    }

    /// Whether every voter set contains this replica and has a majority with recent acknowledgments. `dnc_planted`
    /// injects deliberate bugs in chaos test builds only.
    fn has_majorities(&self, leadership: &Leadership<'_>, term: u64, now: Instant, last_resume_ns: u64) -> bool {
        let acked = self.acked.lock();
        let is_current = |heartbeat: &&Heartbeat| {
            let is_fresh = now < heartbeat.sent + self.duration || dnc_planted::is_bug_enabled(Bug::LeaseNeverExpires);
            let sent = nanoseconds(heartbeat.sent.saturating_duration_since(self.created_at));
            heartbeat.term == term && is_fresh && sent > last_resume_ns
        };
        let grants_lease = |node: &&NodeId| **node == leadership.node || acked.get(node).filter(is_current).is_some();
        let is_majority = |voters: &BTreeSet<NodeId>| {
            voters.contains(&leadership.node) && voters.iter().filter(grants_lease).count() * 2 > voters.len()
        };
        leadership.voters.iter().all(is_majority)
    }

    /// Whether no leadership transfer or vote has disabled the lease for `term`.
    fn is_enabled(&self, term: u64) -> bool {
        let enabled = self.pending_transfers.load(Ordering::SeqCst) == 0
            && term > self.revoked_through_term.load(Ordering::SeqCst);
        enabled || dnc_planted::is_bug_enabled(Bug::LeaseDuringTransfer)
    }

    /// Checks for a suspend, and returns when one was last detected, in nanoseconds since `created_at`.
    fn refresh_last_resume_ns(&self, monotonic: Instant, boottime: Duration) -> u64 {
        let monotonic = nanoseconds(monotonic.saturating_duration_since(self.created_at));
        let clock_offset_ns = nanoseconds(boottime).saturating_sub(monotonic);
        if clock_offset_ns > self.clock_offset_ns.load(Ordering::SeqCst).saturating_add(nanoseconds(SUSPEND_THRESHOLD))
        {
            // Order matters: a thread that sees the new offset must also see the new cutoff.
            self.last_resume_ns.fetch_max(monotonic, Ordering::SeqCst);
            self.clock_offset_ns.fetch_max(clock_offset_ns, Ordering::SeqCst);
        }
        self.last_resume_ns.load(Ordering::SeqCst)
    }
}

// === impl ClockReading ===

impl ClockReading {
    /// Reads both clocks. The boot clock is read first, so a delay between the reads can only shrink the offset, and
    /// never looks like a suspend.
    pub fn now() -> Self {
        let boottime = clock_gettime(ClockId::CLOCK_BOOTTIME).ok().map(Duration::from);
        Self { monotonic: Instant::now(), boottime }
    }
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOLLOWER_LEASE: Duration = Duration::from_millis(1_000);

    struct Fixture {
        lease: Lease,
        start: Instant,
        voters: Vec<BTreeSet<NodeId>>,
    }

    impl Fixture {
        fn new() -> Self {
            let start = Instant::now();
            Self {
                lease: Lease::new(FOLLOWER_LEASE, clock_reading(start, 0, 0)),
                start,
                voters: vec![BTreeSet::from([1, 2, 3])],
            }
        }

        /// Node 1 is the leader in term 4.
        fn leadership(&self) -> Leadership<'_> {
            Leadership { node: 1, leader_term: Some(4), applied_term: Some(4), voters: &self.voters }
        }

        /// Node 2 acknowledges the heartbeat sent at `sent_ms`, possibly not for the first time.
        fn record_ack(&self, sent_ms: u64) {
            self.lease.record_ack(2, 4, self.start + Duration::from_millis(sent_ms));
        }

        fn is_valid_after_ack(&self, sent_ms: u64, now_ms: u64, suspended_ms: u64) -> bool {
            self.record_ack(sent_ms);
            self.lease.is_valid(&self.leadership(), clock_reading(self.start, now_ms, suspended_ms))
        }
    }

    fn clock_reading(start: Instant, monotonic_ms: u64, suspended_ms: u64) -> ClockReading {
        ClockReading {
            monotonic: start + Duration::from_millis(monotonic_ms),
            boottime: Some(Duration::from_millis(9_000 + monotonic_ms + suspended_ms)),
        }
    }

    #[test]
    fn leader_lease_expires_before_follower_lease() {
        let fixture = Fixture::new();
        assert!(fixture.is_valid_after_ack(100, 100, 0));
        assert!(fixture.is_valid_after_ack(100, 899, 0));
        assert!(!fixture.is_valid_after_ack(100, 900, 0));
    }

    #[test]
    fn lease_requires_leadership_quorum_and_an_applied_entry_of_the_term() {
        let fixture = Fixture::new();
        let now = clock_reading(fixture.start, 150, 0);
        assert!(!fixture.lease.is_valid(&fixture.leadership(), now), "no heartbeat was acknowledged");
        assert!(fixture.is_valid_after_ack(100, 150, 0));
        for leadership in [
            Leadership { leader_term: None, ..fixture.leadership() },
            Leadership { applied_term: Some(3), ..fixture.leadership() },
            Leadership { applied_term: None, ..fixture.leadership() },
            Leadership { leader_term: Some(5), applied_term: Some(5), ..fixture.leadership() },
            Leadership { node: 9, ..fixture.leadership() },
            Leadership { voters: &[], ..fixture.leadership() },
            Leadership { voters: &[BTreeSet::from([1, 2, 3, 4, 5])], ..fixture.leadership() },
        ] {
            assert!(!fixture.lease.is_valid(&leadership, now), "{leadership:?}");
        }
        // A sole voter cannot be replaced without its own vote.
        assert!(fixture.lease.is_valid(&Leadership { voters: &[BTreeSet::from([1])], ..fixture.leadership() }, now));
    }

    #[test]
    fn latest_heartbeat_of_the_latest_term_counts() {
        let fixture = Fixture::new();
        fixture.record_ack(300);
        assert!(fixture.is_valid_after_ack(100, 1_050, 0), "a late ack must not replace a newer one");
        fixture.lease.record_ack(2, 5, fixture.start + Duration::from_millis(900));
        assert!(
            !fixture.is_valid_after_ack(950, 1_000, 0),
            "a follower in a later term grants no lease for an earlier one"
        );
    }

    #[test]
    fn vote_revokes_the_lease_for_earlier_terms() {
        let fixture = Fixture::new();
        fixture.lease.record_vote(4);
        assert!(fixture.is_valid_after_ack(100, 150, 0));
        fixture.lease.record_vote(5);
        assert!(!fixture.is_valid_after_ack(100, 150, 0));
    }

    #[test]
    fn joint_membership_requires_leader_and_quorum_in_both_sets() {
        let fixture = Fixture::new();
        fixture.record_ack(100);
        let (in_both, in_one, unacked) = ([[1, 2, 3], [1, 2, 4]], [[1, 2, 3], [2, 4, 5]], [[1, 2, 3], [1, 4, 5]]);
        for (voters, expected) in [(in_both, true), (in_one, false), (unacked, false)] {
            let voters = voters.map(BTreeSet::from);
            let leadership = Leadership { voters: &voters, ..fixture.leadership() };
            assert_eq!(fixture.lease.is_valid(&leadership, clock_reading(fixture.start, 150, 0)), expected);
        }
    }

    #[test]
    fn transfer_revokes_the_lease_but_not_for_later_terms() {
        let fixture = Fixture::new();
        fixture.lease.start_transfer();
        assert!(!fixture.is_valid_after_ack(100, 150, 0));
        fixture.lease.start_transfer();
        fixture.lease.finish_transfer(4);
        // The second transfer is still pending, and could be triggered in any term.
        fixture.lease.record_ack(3, 6, fixture.start + Duration::from_millis(100));
        let later = Leadership { leader_term: Some(6), applied_term: Some(6), ..fixture.leadership() };
        assert!(!fixture.lease.is_valid(&later, clock_reading(fixture.start, 150, 0)));
        fixture.lease.finish_transfer(5);
        assert!(!fixture.is_valid_after_ack(100, 150, 0));
        assert!(fixture.lease.is_valid(&later, clock_reading(fixture.start, 150, 0)));
    }

    #[test]
    fn suspend_invalidates_earlier_heartbeats() {
        let fixture = Fixture::new();
        assert!(fixture.is_valid_after_ack(100, 150, 0));
        // The monotonic clock did not advance during the suspend.
        assert!(!fixture.is_valid_after_ack(100, 151, 5_000));
        assert!(!fixture.is_valid_after_ack(100, 152, 5_000));
        assert!(!fixture.is_valid_after_ack(151, 153, 5_000));
        assert!(fixture.is_valid_after_ack(160, 170, 5_000));
        // A delay between the two clock reads shrinks the offset, which is not a suspend.
        assert!(fixture.is_valid_after_ack(160, 171, 4_990));
        assert!(!fixture.is_valid_after_ack(160, 172, 5_002));
    }

    #[test]
    fn no_lease_without_a_boot_clock() {
        let fixture = Fixture::new();
        fixture.record_ack(100);
        let now = ClockReading { monotonic: fixture.start + Duration::from_millis(150), boottime: None };
        assert!(!fixture.lease.is_valid(&fixture.leadership(), now));
    }
}
