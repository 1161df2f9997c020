//! `dnc top`: the cluster, live. This file asks and reads keys; `view` draws.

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

use crate::args::{Caller, Output};
use crate::{client, explain, shutdown};

/// How long one look may take. After that, what is on the screen is marked as old.
const LOOK: Duration = Duration::from_secs(5);
/// How long a key is waited for before the screen is drawn again.
const FRAME: Duration = Duration::from_millis(200);
/// Over how long the rate of checks is taken: routers report their counts only every few seconds.
const RATE_OVER: Duration = Duration::from_secs(30);

/// Arguments of `dnc top`.
#[derive(clap::Args)]
pub struct Top {
    /// Refresh interval, in seconds.
    #[arg(long, visible_alias = "interval", value_name = "SECONDS", default_value_t = 2)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=3_600))]
    every: u64,
    #[command(flatten)]
    caller: Caller,
}

/// What is shown.
#[derive(Default)]
struct Seen {
    status: ClusterStatus,
    shards: Vec<ClusterShard>,
    /// Today's checks at the last looks, the newest last.
    checks: VecDeque<(Instant, u64)>,
    /// Why the last look failed: all else is older than that.
    failure: Option<String>,
}

/// Shows the cluster until q, Esc, Ctrl-C or a signal.
pub fn run(asked: Top) -> crate::Run {
    Box::pin(async move {
        let is_watched = io::stdout().is_terminal() && asked.caller.output == Output::Text;
        ensure!(is_watched, "`dnc top` needs a terminal and text output; in scripts, use `dnc cluster status -o json`");
        let (client, stop) = (client(&asked.caller)?, shutdown::on_signals()?);
        let (seen, shown) = watch::channel(Seen::default());
        look(&client, &seen).await.context("failed to get the cluster status")?;
        let looking = tokio::spawn(async move {
            let mut turns = interval(Duration::from_secs(asked.every));
            turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                turns.tick().await;
                if let Err(why) = look(&client, &seen).await {
                    seen.send_modify(|seen| seen.failure = Some(format!("{why:#}")));
                }
            }
        });
        let mut terminal = ratatui::try_init().context("failed to initialize the terminal")?;
        let ended = tokio::task::block_in_place(|| show(&mut terminal, &shown, || stop.is_cancelled()));
        looking.abort();
        ratatui::restore();
        ended.map(|()| ExitCode::SUCCESS)
    })
}

async fn look(client: &Client, seen: &watch::Sender<Seen>) -> Result<()> {
    let cluster = timeout(LOOK, async { tokio::try_join!(client.cluster_status(), client.list_shards()) });
    // A key of one tenant sees that tenant's checks, and one without the permission none.
    let stats = |all_tenants| client.stats(StatsRequest { all_tenants });
    let stats = timeout(LOOK, async { if let Ok(all) = stats(true).await { Ok(all) } else { stats(false).await } });
    let (cluster, stats) = tokio::join!(cluster, stats);
    let (status, shards) = cluster.map_err(|_| anyhow!("no router responded"))?.map_err(explain)?;
    seen.send_modify(|seen| {
        (seen.status, seen.shards, seen.failure) = (status, shards.shards, None);
        seen.count(Instant::now(), stats.ok().and_then(Result::ok).map(|stats| stats.checks_today));
    });
    Ok(())
}

fn show(terminal: &mut DefaultTerminal, seen: &watch::Receiver<Seen>, is_stopped: impl Fn() -> bool) -> Result<()> {
    let mut first_shard = 0;
    while !is_stopped() {
        terminal.draw(|frame| view::draw(frame, &seen.borrow(), first_shard))?;
        let Some(key) = event::poll(FRAME)?.then(event::read).transpose()?.and_then(|it| it.as_key_press_event())
        else {
            continue;
        };
        match key.code {
            KeyCode::Char('q') | KeyCode::Esc => break,
            KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => break,
            KeyCode::Down => first_shard = (first_shard + 1).min(seen.borrow().shards.len().saturating_sub(1)),
            KeyCode::Up => first_shard = first_shard.saturating_sub(1),
            _ => {}
        }
    }
    Ok(())
}

// === impl Seen ===

impl Seen {
    fn count(&mut self, now: Instant, today: Option<u64>) {
        // At midnight the count begins anew.
        self.checks.retain(|(_, before)| today.is_some_and(|today| *before <= today));
        while self.checks.get(1).is_some_and(|(at, _)| now - *at >= RATE_OVER) {
            self.checks.pop_front();
        }
        self.checks.extend(today.map(|today| (now, today)));
    }

    /// Checks a second, once there are two counts.
    fn rate(&self) -> Option<u64> {
        let ((then, before), (now, today)) = (self.checks.front()?, self.checks.back()?);
        ((today - before) * 1_000).checked_div(u64::try_from((*now - *then).as_millis()).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_is_of_the_last_half_minute_and_begins_anew_with_the_day() {
        let (mut seen, start) = (Seen::default(), Instant::now());
        let mut rate = |second, today| {
            seen.count(start + Duration::from_secs(second), Some(today));
            seen.rate()
        };
        assert_eq!([rate(0, 500), rate(10, 1_500), rate(40, 1_530), rate(42, 3)], [None, Some(100), Some(1), None]);
    }
}
