//! Compacts Raft logs by size. openraft only counts entries, so it would keep 1,000 large commands on disk as long as
//! 1,000 small ones.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::config::HostOptions;
use crate::error::GroupError;
use crate::group::Group;
use crate::host::groups::Groups;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The timeout for compacting one log.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of entries retained for followers that lag slightly.
const KEEP_ENTRIES: u64 = 64;

/// Compacts the oversized logs of a host's groups until the runtime shuts down.
pub(crate) async fn run(groups: Arc<Groups>, options: HostOptions) {
    let bytes_max = options.log_mib_max << 20;
    let mut ticks = tokio::time::interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        for group in groups.all() {
            if group.replica().log_bytes.load(Ordering::Relaxed) <= bytes_max {
                continue;
            }
            match compact(&group).await {
                // A timeout may mean that a follower is still reading the entries. They are purged the next time that
                // the log grows by the size limit.
                Ok(()) | Err(GroupError::TimedOut) => {}
                Err(error) => tracing::warn!(group = %group.id(), %error, "failed to compact a large Raft log"),
            }
        }
    }
}

async fn compact(group: &Group) -> Result<(), GroupError> {
    group.compact_retaining(KEEP_ENTRIES, COMPACTION_TIMEOUT).await
}
