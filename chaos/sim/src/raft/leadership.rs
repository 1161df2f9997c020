//! Leader leases and leadership transfer, using the production lease on the simulated Raft group.

use std::time::Duration;

use dnc_consensus::{ClockReading, GroupSummary, Leadership, NodeId};
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft_rt::AsyncRuntime;
use tokio::time::{Instant, sleep, timeout};

use super::{Group, GroupChangeError, SimRuntime, position};
use crate::config::PlantedBug;

const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Converts a simulated time to the lease's clock type. The boot time is constant, because simulated hosts are never
/// suspended.
pub(super) fn to_lease_clock(now: Instant) -> ClockReading {
    ClockReading { monotonic: now, boottime: Some(Duration::ZERO) }
}

// === impl Group ===

impl Group {
    /// Returns the known leader, the applied position, and whether this replica holds a valid lease.
    pub fn summary(&self) -> GroupSummary {
        // This deliberate bug freezes the clock, so the lease never expires.
        let now = if self.context.has_bug(PlantedBug::LeaseNeverEnds) { self.ready_at } else { Instant::now() };
        self.with_metrics(|metrics| {
            let applied = metrics.last_applied.as_ref().map(position);
            let is_leader = metrics.state == ServerState::Leader && metrics.running_state.is_ok();
            let leadership = Leadership {
                node: metrics.id,
                leader_term: is_leader.then_some(metrics.current_term),
                applied_term: applied.map(|log_position| log_position.term),
                voters: metrics.membership_config.get_joint_config(),
            };
            let has_lease = self.lease.is_valid(&leadership, to_lease_clock(now));
            if has_lease {
                self.context.observe_lease(metrics.id, metrics.current_term);
            }
            // The generation counts recoveries from quorum loss, which are not simulated.
            GroupSummary { leader: metrics.current_leader, applied, has_lease, generation: 0 }
        })
    }

    /// Polls the lease for as long as the replica runs, so that the invariant checker sees whenever the replica claims
    /// it.
    pub(super) async fn monitor_lease(self) {
        while self.failure().is_none() {
            self.summary();
            sleep(LEASE_POLL_INTERVAL).await;
        }
    }

    /// Transfers leadership to `to`, and waits up to `max_wait` until this replica sees it as the leader.
    pub async fn transfer_leader(&self, to: NodeId, max_wait: Duration) -> Result<(), GroupChangeError> {
        if !self.is_leader() {
            return Err(GroupChangeError::NotLeader(self.leader()));
        }
        let unknown = || GroupChangeError::Unknown("the leadership transfer was not confirmed".to_owned());
        let group = self.clone();
        let trigger = SimRuntime::spawn(async move {
            let suspend_lease = !group.context.has_bug(PlantedBug::LeaseAcrossHandover);
            if suspend_lease {
                group.lease.start_transfer();
            }
            group.raft.trigger().transfer_leader(to).await?;
            let term = group.raft.with_raft_state(|state| state.vote_ref().leader_id.term).await?;
            if suspend_lease {
                group.lease.finish_transfer(term);
            }
            Ok::<(), openraft::errors::Fatal<super::TypeConfig>>(())
        });
        trigger.await.map_err(|_| unknown())?.map_err(|_| unknown())?;
        let mut metrics = self.raft.metrics();
        let wait_for_leader = async {
            while metrics.borrow_watched().current_leader != Some(to) {
                if metrics.changed().await.is_err() {
                    return Err(unknown());
                }
            }
            Ok(())
        };
        timeout(max_wait, wait_for_leader).await.unwrap_or_else(|_| Err(unknown()))
    }
}
