//! One timer for all groups of a process. openraft's own timer wakes each replica 5 times per heartbeat interval, at a random
//! phase. It runs only while a replica may have to campaign, and leaders send their heartbeats together instead.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::task::coop::unconstrained;

use crate::group::Group;
use crate::host::groups::Groups;
use crate::network::heartbeats::HeartbeatRound;
use crate::network::pool::Pool;

/// A follower's election timer starts between this many intervals of silence and one more. Its lease and election timeout
/// last more than 4 ([`crate::HostOptions::validate`]), so no election is delayed.
const SILENT_INTERVALS: u32 = 2;

/// Runs until the runtime shuts down.
pub(crate) async fn run(groups: Arc<Groups>, pool: Arc<Pool>) {
    let interval = pool.options.heartbeat_interval();
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let round = HeartbeatRound::start(&pool);
        let expected = groups.all().iter().map(|group| tick(group, interval)).sum();
        round.send(expected).await;
    }
}

/// Returns the number of heartbeats that the replica will send.
fn tick(group: &Group, interval: Duration) -> usize {
    let followers = group.follower_count();
    let has_leader = followers.is_some() || group.has_heartbeat_within(interval * SILENT_INTERVALS);
    group.raft().runtime_config().tick(!has_leader);
    // A group whose queue is full must not delay the others, so it falls back on its own timer.
    if followers.is_some() && unconstrained(group.raft().trigger().heartbeat()).now_or_never().is_none() {
        group.raft().runtime_config().tick(true);
    }
    followers.unwrap_or(0)
}
