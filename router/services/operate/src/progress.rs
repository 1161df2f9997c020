//! Computes the progress of a rebalance plan and estimates its remaining time. Does no I/O.
//!
//! Moves are weighted by their expected duration, which is mostly transfer time, so a plan that moved its small shards
//! first does not look nearly done. The catalog does not record which moves completed, so each counts as an average
//! move. Moves in progress count by the bytes transferred so far.

use std::collections::BTreeSet;

use dnc_clock as clock;
use dnc_core::base::ids::NodeId;
use dnc_core::catalog::{FinishedPlan, Move, Plan};
use dnc_proto::v1;

use super::forecast::{expected_ms, sender_count};
use super::overview::to_u32;
use super::snapshot::ClusterSnapshot;

/// An estimate of a plan's remaining time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeEstimate {
    /// The remaining time in milliseconds.
    pub ms: u64,
    /// Whether the estimate is based on assumed costs, because there is too little progress to extrapolate from.
    pub assumed: bool,
}

/// The remaining time is extrapolated from the elapsed time once 1/20 (5%) of a plan is done.
const MIN_PROGRESS_DIVISOR: u64 = 20;

/// Estimates the remaining time of a plan that has run for `elapsed_ms`. `done_ms` and `remaining_ms` are the expected
/// durations of its completed and remaining work.
pub fn estimate_remaining(done_ms: u64, remaining_ms: u64, elapsed_ms: u64) -> TimeEstimate {
    if done_ms == 0 || done_ms.saturating_mul(MIN_PROGRESS_DIVISOR) < done_ms.saturating_add(remaining_ms) {
        return TimeEstimate { ms: remaining_ms, assumed: true };
    }
    let ms = u128::from(elapsed_ms) * u128::from(remaining_ms) / u128::from(done_ms);
    TimeEstimate { ms: u64::try_from(ms).unwrap_or(u64::MAX), assumed: false }
}

/// Returns the targets that the running plan waits for because they are unreachable or cannot write. A canceled plan
/// waits for none.
pub fn unavailable_targets(snapshot: &ClusterSnapshot) -> BTreeSet<NodeId> {
    let moves = snapshot.catalog.rebalance.plan.iter().filter(|plan| !plan.cancelled).flat_map(|plan| &plan.remaining);
    let is_unavailable = |node: &NodeId| snapshot.report(*node).is_err() || snapshot.disk_error(*node).is_some();
    moves.map(|replica_move| replica_move.to).filter(is_unavailable).collect()
}

/// Returns whether the running plan cannot finish as things are: a target is unavailable, or a shard has no quorum.
pub fn is_stalled(snapshot: &ClusterSnapshot) -> bool {
    let moves = snapshot.catalog.rebalance.plan.iter().flat_map(|plan| &plan.remaining);
    let mut shards = moves.filter_map(|replica_move| snapshot.shard(replica_move.shard));
    shards.any(|shard| shard.failures_tolerated().is_none()) || !unavailable_targets(snapshot).is_empty()
}

/// Returns the progress of a running plan. In the API, `why` is its reason, `made_at` its creation time and `left` the
/// count of remaining moves. The state "carried out" means running, and neither stalled nor canceled.
pub fn for_running_plan(plan: &Plan, snapshot: &ClusterSnapshot, now_ms: u64) -> v1::PlanProgress {
    let throttle = plan.info.throttle;
    let bytes_of = |replica_move: &Move| snapshot.shard(replica_move.shard).map_or(0, |shard| shard.bytes);
    let mut seen_shards = BTreeSet::new();
    let in_progress = plan.remaining.iter().filter(|replica_move| seen_shards.insert(replica_move.shard));
    let transferred: u64 =
        in_progress.map(|replica_move| snapshot.transferred_bytes(replica_move.shard, replica_move.to)).sum();
    let bytes_left = plan.remaining.iter().map(bytes_of).sum::<u64>().saturating_sub(transferred);
    let shards = snapshot.shards.len().max(1);
    let senders = sender_count(snapshot, plan.remaining.iter());
    let all_shards_ms = expected_ms(snapshot.shards.iter().map(|shard| shard.bytes).sum(), shards, throttle, senders);
    let mean_ms = all_shards_ms / u64::try_from(shards).unwrap_or(u64::MAX);
    let elapsed_ms = now_ms.saturating_sub(plan.info.created_ms);
    let done_ms =
        u64::from(plan.done).saturating_mul(mean_ms).saturating_add(expected_ms(transferred, 0, throttle, senders));
    let estimate =
        estimate_remaining(done_ms, expected_ms(bytes_left, plan.remaining.len(), throttle, senders), elapsed_ms);
    // There is no estimate for a canceled plan, which only finishes or rolls back its moves in progress, or for a
    // stalled one, which could continue at any time.
    let (state, has_estimate) = match (plan.cancelled, is_stalled(snapshot)) {
        (true, _) => ("cancelling", false),
        (false, true) => ("stalled", false),
        (false, false) => ("carried out", true),
    };
    v1::PlanProgress {
        plan_id: plan.id.to_string(),
        why: plan.info.reason.clone(),
        made_at: clock::format_rfc3339(plan.info.created_ms),
        throttle,
        moves: to_u32(plan.total()),
        done: plan.done,
        dropped: plan.dropped,
        left: to_u32(plan.remaining.len()),
        cancelled: plan.cancelled,
        bytes_left,
        seconds_left: has_estimate.then(|| estimate.ms.div_ceil(1_000)),
        time_is_assumed: estimate.assumed && has_estimate,
        state: state.into(),
        ended_at: None,
    }
}

/// Returns the final progress of a completed or canceled plan. `dropped` counts the moves that were canceled.
pub fn for_finished_plan(plan: &FinishedPlan) -> v1::PlanProgress {
    let cancelled = plan.dropped > 0;
    v1::PlanProgress {
        plan_id: plan.id.to_string(),
        why: plan.info.reason.clone(),
        made_at: clock::format_rfc3339(plan.info.created_ms),
        throttle: plan.info.throttle,
        moves: plan.done + plan.dropped,
        done: plan.done,
        dropped: plan.dropped,
        cancelled,
        state: if cancelled { "cancelled" } else { "done" }.into(),
        ended_at: Some(clock::format_rfc3339(plan.ended_ms)),
        ..v1::PlanProgress::default()
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::base::ids::{RequestId, ShardId};
    use dnc_core::catalog::testing::apply_ok;
    use dnc_core::catalog::{Change, PlanInfo};
    use dnc_proto::internal as wire;

    use super::super::fixture::{FakeReports, four_node_catalog};
    use super::*;

    #[test]
    fn remaining_time_is_extrapolated_by_weight() {
        // 25% of the work took 10 seconds.
        assert_eq!(estimate_remaining(1_000, 3_000, 10_000), TimeEstimate { ms: 30_000, assumed: false });
        // The large shards remain.
        assert_eq!(estimate_remaining(2_000, 10_000, 4_000), TimeEstimate { ms: 20_000, assumed: false });
        assert_eq!(estimate_remaining(5_000, 0, 4_000).ms, 0);
    }

    #[test]
    fn estimate_is_assumed_below_5_percent_progress() {
        assert_eq!(estimate_remaining(0, 7_000, 60_000), TimeEstimate { ms: 7_000, assumed: true });
        assert_eq!(estimate_remaining(1_000, 19_001, 60_000), TimeEstimate { ms: 19_001, assumed: true });
        assert_eq!(estimate_remaining(1_000, 19_000, 2_000), TimeEstimate { ms: 38_000, assumed: false });
    }

    #[test]
    fn partial_transfers_count_as_progress() {
        let mut catalog = four_node_catalog();
        let moves = [0, 1].map(|shard| Move { shard: ShardId(shard), to: 4, from: 3 });
        let info = PlanInfo { reason: "drain node 3".into(), throttle: 1_000_000, created_ms: 1_000 };
        apply_ok(&mut catalog, Change::AdoptPlan { id: RequestId(7), info, moves: moves.to_vec() });
        let progress = |reports: &FakeReports| {
            for_running_plan(
                catalog.rebalance.plan.as_ref().expect("a plan"),
                &ClusterSnapshot::new(&catalog, &reports.nodes),
                9_000,
            )
        };
        let mut reports = FakeReports::healthy(&catalog);
        for shard in 0..2 {
            reports = reports.with_learner(4, shard, &[1, 2, 3], 1);
            *reports.replica_mut(4, shard) = wire::Replica { shard, ..wire::Replica::default() };
        }
        for node in 1..=3 {
            for shard in 0..2 {
                reports.replica_mut(node, shard).resident_bytes = 4_000_000;
            }
        }
        let before = progress(&reports);
        assert_eq!((before.bytes_left, before.time_is_assumed), (8_000_000, true));
        // After 8 seconds, 4 of an expected 10 seconds of work are done.
        for shard in 0..2 {
            reports.replica_mut(4, shard).receiving_bytes = 2_000_000;
        }
        let current = progress(&reports);
        assert_eq!((current.bytes_left, current.seconds_left, current.time_is_assumed), (4_000_000, Some(12), false));
        // The transferred bytes are capped at the shard's estimated size.
        reports.replica_mut(4, 0).receiving_bytes = 9_000_000;
        assert_eq!(progress(&reports).bytes_left, 2_000_000);
        assert_eq!(
            progress(&reports.with_node_down(4)).seconds_left,
            None,
            "no estimate while the target node is down"
        );
    }

    #[test]
    fn progress_follows_a_plan_from_running_to_canceled() {
        let mut catalog = four_node_catalog();
        let moves = [0, 1].map(|shard| Move { shard: ShardId(shard), to: 4, from: 3 });
        let info = PlanInfo { reason: "drain node 3".into(), throttle: 0, created_ms: 1_000 };
        let id = RequestId(7);
        apply_ok(&mut catalog, Change::AdoptPlan { id, info, moves: moves.to_vec() });
        apply_ok(&mut catalog, Change::FinishMove { plan: id, step: moves[0], now_ms: 2_000 });
        let progress = |catalog: &dnc_core::catalog::Catalog| {
            let reports = FakeReports::healthy(catalog);
            for_running_plan(
                catalog.rebalance.plan.as_ref().expect("a plan"),
                &ClusterSnapshot::new(catalog, &reports.nodes),
                9_000,
            )
        };
        let current = progress(&catalog);
        assert_eq!((current.moves, current.done, current.left, current.state.as_str()), (2, 1, 1, "carried out"));
        // Half of the plan took 8 seconds.
        assert_eq!((current.seconds_left, current.time_is_assumed), (Some(8), false));
        apply_ok(&mut catalog, Change::CancelPlan { id });
        let current = progress(&catalog);
        assert_eq!((current.seconds_left, current.state.as_str()), (None, "cancelling"));
        apply_ok(&mut catalog, Change::DropMove { plan: id, step: moves[1], now_ms: 12_000 });
        let finished = for_finished_plan(&catalog.rebalance.finished_plans[0]);
        assert_eq!((finished.done, finished.dropped, finished.state.as_str()), (1, 1, "cancelled"));
        assert_eq!(finished.ended_at.as_deref(), Some("1970-01-01T00:00:12Z"));
    }
}
