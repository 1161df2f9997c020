//! One heartbeat timer for all groups of a process, so that their heartbeats travel together. openraft's own heartbeat
//! timer is off. Its election timer is separate, and does not depend on this one.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::task::coop::unconstrained;
use tokio::time::timeout;

use crate::group::Group;
use crate::host::groups::Groups;
use crate::network::heartbeats::HeartbeatRound;
use crate::network::pool::Pool;

/// Runs until the runtime shuts down.
pub(crate) async fn run(groups: Arc<Groups>, pool: Arc<Pool>) {
    let interval = pool.options.heartbeat_interval();
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let round = HeartbeatRound::start(&pool);
        let expected = groups.all().iter().map(|group| trigger_heartbeats(group, interval)).sum();
        round.send(expected).await;
    }
}

/// Returns the number of heartbeats that the replica will send in this round.
fn trigger_heartbeats(group: &Group, interval: Duration) -> usize {
    let Some(followers) = group.follower_count() else { return 0 };
    if unconstrained(group.raft().trigger().heartbeat()).now_or_never().is_some() {
        return followers;
    }
    // A group whose queue is full must not delay the others, so it waits separately, until the next round.
    let group = group.clone();
    tokio::spawn(timeout(interval, async move { group.raft().trigger().heartbeat().await }));
    0
}
