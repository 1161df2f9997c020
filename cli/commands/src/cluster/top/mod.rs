//! `dnc top`: a live view of the cluster. This module polls the router and handles key presses, and `view` draws the
//! screen.

mod view;

use std::collections::VecDeque;
use std::io::{self, IsTerminal};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use dnc_client::Client;
use dnc_proto::v1::{ClusterShard, ClusterStatus, StatsRequest};
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, KeyCode, KeyModifiers};
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::args::{ClientArgs, OutputFormat};
use crate::{connect, shutdown, user_error};

/// If a refresh takes longer, the data on the screen is marked as out of date.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for a key press before redrawing.
const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
/// The window for the check rate. It is long because routers report their counts only every few seconds.
const RATE_WINDOW: Duration = Duration::from_secs(30);

/// Arguments of `dnc top`.
#[derive(clap::Args)]
pub struct TopArgs {
    /// Refresh interval, in seconds.
    #[arg(long = "interval", visible_alias = "every", value_name = "SECONDS", default_value_t = 2)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=3_600))]
    interval_s: u64,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// The data on the screen.
#[derive(Default)]
struct Dashboard {
    status: ClusterStatus,
    shards: Vec<ClusterShard>,
    /// Recent samples of today's check count, oldest first.
    check_counts: VecDeque<(Instant, u64)>,
    /// The error of the last refresh. If set, the other fields are stale.
    failure: Option<String>,
}

/// Shows the cluster until q, Esc, Ctrl-C or a signal.
pub fn run(args: TopArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let is_interactive = io::stdout().is_terminal() && args.client_args.output == OutputFormat::Text;
        ensure!(
            is_interactive,
            "`dnc top` needs a terminal and text output; in scripts, use `dnc cluster status -o json`"
        );
        let (client, stop) = (connect(&args.client_args)?, shutdown::on_signals()?);
        let (dashboard, receiver) = watch::channel(Dashboard::default());
        refresh(&client, &dashboard).await.context("failed to get the cluster status")?;
        let poller = tokio::spawn(async move {
            let mut ticker = interval(Duration::from_secs(args.interval_s));
            ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                ticker.tick().await;
                if let Err(error) = refresh(&client, &dashboard).await {
                    dashboard.send_modify(|dashboard| dashboard.failure = Some(format!("{error:#}")));
                }
            }
        });
        let mut terminal = ratatui::try_init().context("failed to initialize the terminal")?;
        let result = tokio::task::block_in_place(|| event_loop(&mut terminal, &receiver, || stop.is_cancelled()));
        poller.abort();
        ratatui::restore();
        result.map(|()| ExitCode::SUCCESS)
    })
}

async fn refresh(client: &Client, dashboard: &watch::Sender<Dashboard>) -> Result<()> {
    let cluster = timeout(REFRESH_TIMEOUT, async { tokio::try_join!(client.cluster_status(), client.list_shards()) });
    // Request the statistics of all tenants, or else of the API key's own. If both fail, show no check counts.
    let stats = |all_tenants| client.stats(StatsRequest { all_tenants });
    let stats =
        timeout(REFRESH_TIMEOUT, async { if let Ok(all) = stats(true).await { Ok(all) } else { stats(false).await } });
    let (cluster, stats) = tokio::join!(cluster, stats);
    let (status, shards) = cluster.map_err(|_| anyhow!("no router responded"))?.map_err(user_error)?;
    dashboard.send_modify(|dashboard| {
        (dashboard.status, dashboard.shards, dashboard.failure) = (status, shards.shards, None);
        dashboard.record_count(Instant::now(), stats.ok().and_then(Result::ok).map(|stats| stats.checks_today));
    });
    Ok(())
}

fn event_loop(
    terminal: &mut DefaultTerminal,
    dashboard: &watch::Receiver<Dashboard>,
    is_stopped: impl Fn() -> bool,
) -> Result<()> {
    let mut first_shard = 0;
    while !is_stopped() {
        terminal.draw(|frame| view::draw(frame, &dashboard.borrow(), first_shard))?;
        let Some(key) =
            event::poll(REDRAW_INTERVAL)?.then(event::read).transpose()?.and_then(|input| input.as_key_press_event())
        else {
            continue;
        };
        match key.code {
            KeyCode::Char('q') | KeyCode::Esc => break,
            KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => break,
            KeyCode::Down => first_shard = (first_shard + 1).min(dashboard.borrow().shards.len().saturating_sub(1)),
            KeyCode::Up => first_shard = first_shard.saturating_sub(1),
            _ => {}
        }
    }
    Ok(())
}

// === impl Dashboard ===

impl Dashboard {
    fn record_count(&mut self, now: Instant, today: Option<u64>) {
        // The count resets at midnight, so drop samples that exceed the new one.
        self.check_counts.retain(|(_, before)| today.is_some_and(|today| *before <= today));
        while self.check_counts.get(1).is_some_and(|(sampled_at, _)| now - *sampled_at >= RATE_WINDOW) {
            self.check_counts.pop_front();
        }
        self.check_counts.extend(today.map(|today| (now, today)));
    }

    /// Returns checks per second, or `None` until there are 2 samples.
    fn rate(&self) -> Option<u64> {
        let ((start, before), (now, today)) = (self.check_counts.front()?, self.check_counts.back()?);
        ((today - before) * 1_000).checked_div(u64::try_from((*now - *start).as_millis()).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_covers_30_seconds_and_resets_at_midnight() {
        let (mut dashboard, start) = (Dashboard::default(), Instant::now());
        let mut rate = |second, today| {
            dashboard.record_count(start + Duration::from_secs(second), Some(today));
            dashboard.rate()
        };
        assert_eq!([rate(0, 500), rate(10, 1_500), rate(40, 1_530), rate(42, 3)], [None, Some(100), Some(1), None]);
    }
}
