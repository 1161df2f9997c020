//! Waits for a plan (a set of replica moves) to finish, with a progress bar on stderr if that is a terminal.

use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use dnc_client::Client;
use dnc_proto::v1::{PlanHistory, PlanProgress};
use dnc_retry::{RetryPolicy, retry};
use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::Instant;

use super::text;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The flags for waiting on a plan.
#[derive(clap::Args, Clone)]
pub struct WaitArgs {
    /// Wait for the plan to finish, and show its progress. Exit code 1 if it was canceled.
    #[arg(long)]
    pub wait: bool,
    /// Maximum time to wait, in seconds. The plan keeps running after that.
    #[arg(long = "timeout", visible_alias = "limit", value_name = "SECONDS", default_value_t = 24 * 3_600)]
    pub timeout_s: u64,
}

/// Polls until the plan completes or is canceled, and returns its final state. Fails after the timeout.
pub async fn wait_for_plan(client: &Client, plan: &PlanProgress, args: &WaitArgs) -> Result<PlanProgress> {
    let deadline = Instant::now() + text::timeout(args.timeout_s);
    // Draws nothing unless stderr is a terminal.
    let bar = ProgressBar::new(u64::from(plan.moves));
    let style = ProgressStyle::with_template("{prefix} [{bar:30}] {pos}/{len} moves  {msg}");
    bar.set_style(style.context("failed to create the progress bar")?.progress_chars("=> "));
    bar.set_prefix(plan.why.clone());
    let poll = || async {
        // Ignore errors and poll again: the plan does not depend on the router.
        let Ok(history) = client.plan_history().await else { return ControlFlow::Continue(()) };
        let Some(progress) = find_plan(history, &plan.plan_id) else { return ControlFlow::Break(None) };
        if progress.ended_at.is_some() {
            bar.finish_and_clear();
            return ControlFlow::Break(Some(progress));
        }
        bar.set_position(u64::from(progress.done));
        bar.set_message(format_remaining(&progress));
        ControlFlow::Continue(())
    };
    match retry(RetryPolicy::fixed(POLL_INTERVAL), None, Some(deadline), poll).await {
        Ok(progress) => progress.context("the plan is no longer in the cluster's history"),
        Err(()) => bail!("timed out waiting for the plan, which is still running; see `dnc cluster history`"),
    }
}

/// Describes a plan's remaining bytes and time.
pub fn format_remaining(plan: &PlanProgress) -> String {
    if plan.cancelled {
        return "canceled; waiting for moves in progress".into();
    }
    format!("{}, {}", text::size(plan.bytes_left), text::time_remaining(plan.seconds_left, plan.time_is_assumed))
}

fn find_plan(history: PlanHistory, id: &str) -> Option<PlanProgress> {
    history.plans.into_iter().find(|plan| plan.plan_id == id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_remaining_bytes_and_time_unless_canceled() {
        let plan = PlanProgress { bytes_left: 2_048, seconds_left: Some(61), ..PlanProgress::default() };
        assert_eq!(format_remaining(&plan), "2.00 KiB, about 1 min 1 s left");
        let canceled = PlanProgress { cancelled: true, ..plan };
        assert_eq!(format_remaining(&canceled), "canceled; waiting for moves in progress");
    }
}
