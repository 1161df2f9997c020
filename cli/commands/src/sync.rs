//! `dnc sync`: fetches a registry's list from its source now, or shows the running, next and past syncs.
//!
//! A `StartedSync` has no `sync_id` if the sync could not start, and `ended` is its record once it has finished.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_proto::v1::{ListSyncsResponse, StartSyncRequest, StartedSync, SyncRecord, UpdateRegistryRequest};
use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::Instant;

use super::registry::FileFlags;
use crate::args::ClientArgs;
use crate::{UserContext, connect, output};

/// The exit code when a sync did not start, failed, or is held until it is forced.
const EXIT_INCOMPLETE: u8 = 1;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Arguments of `dnc sync`.
#[derive(clap::Args)]
pub struct SyncArgs {
    /// Registry name or ID. To sync all registries of a type, use --type instead.
    registry: Option<String>,
    /// Sync all registries of this type that have a source URL.
    #[arg(long = "type", value_name = "TYPE", conflicts_with = "registry")]
    kind: Option<String>,
    /// With --type: sync only the registries of this state or country.
    #[arg(long, value_name = "CODE", requires = "kind")]
    jurisdiction: Option<String>,
    // These flags are saved in the registry's settings, so they also apply to later syncs.
    #[command(flatten)]
    files: FileFlags,
    /// Wait for the sync to finish, and show its progress.
    #[arg(long)]
    wait: bool,
    /// Maximum time to wait, in seconds.
    #[arg(long = "timeout", visible_alias = "limit", value_name = "SECONDS", default_value_t = 4 * 3_600)]
    timeout_s: u64,
    /// Show the running sync, the next scheduled one and recent results, without starting a sync.
    #[arg(long, conflicts_with_all = ["kind", "wait"])]
    history: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Starts the syncs, or prints the history with `--history`.
pub fn run(args: SyncArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let client = connect(&args.client_args)?;
        if args.history {
            let registry = args.registry.context("--history needs a registry name")?;
            let response = client.list_syncs(&registry, 0).await.user_context("failed to list the syncs")?;
            args.client_args.output.print_list(&response, &response.syncs, print_history)?;
            return Ok(ExitCode::SUCCESS);
        }
        ensure!(args.registry.is_some() || args.kind.is_some(), "specify a registry, or a registry type with --type");
        if let Some(settings) = args.files.into_update() {
            let registry =
                args.registry.clone().context("--file-names and --covers need a registry name, not --type")?;
            let request =
                UpdateRegistryRequest { registry, settings: Some(settings), ..UpdateRegistryRequest::default() };
            client.update_registry(request).await.user_context("failed to update the registry")?;
        }
        let request = StartSyncRequest {
            registry: args.registry.unwrap_or_default(),
            r#type: args.kind.unwrap_or_default(),
            jurisdiction: args.jurisdiction.unwrap_or_default(),
            wait_ms: 0,
        };
        let mut response = client.start_sync(request).await.user_context("failed to start the sync")?;
        let deadline = Instant::now() + Duration::from_secs(args.timeout_s);
        if args.wait {
            for started in response.started.iter_mut().filter(|started| !started.sync_id.is_empty()) {
                started.ended = Some(wait_for_sync(&client, started, deadline).await?);
            }
        }
        args.client_args.output.print(&response, |response| response.started.iter().try_for_each(print_status))?;
        let succeeded = |started: &StartedSync| match &started.ended {
            Some(record) => matches!(record.outcome.as_str(), "done" | "skipped"),
            None => started.error.is_empty(),
        };
        Ok(if response.started.iter().all(succeeded) { ExitCode::SUCCESS } else { ExitCode::from(EXIT_INCOMPLETE) })
    })
}

/// Polls until the sync finishes, and returns its record.
async fn wait_for_sync(client: &Client, started: &StartedSync, deadline: Instant) -> Result<SyncRecord> {
    // Draws nothing unless stderr is a terminal.
    let bar = ProgressBar::new(0);
    let style = ProgressStyle::with_template("{prefix} {msg:10} [{bar:30}] {human_pos}/{human_len}  {eta} left");
    bar.set_style(style.context("invalid progress bar template")?.progress_chars("=> "));
    bar.set_prefix(started.registry.clone());
    let mut phase = String::new();
    loop {
        // Ignore errors and poll again: the sync does not depend on this router responding.
        if let Ok(response) = client.list_syncs(&started.registry, 0).await {
            if let Some(record) = response.syncs.into_iter().find(|sync| sync.id == started.sync_id) {
                bar.finish_and_clear();
                return Ok(record);
            }
            if let Some(running) = response.running.filter(|running| !running.phase.is_empty()) {
                if running.phase != phase {
                    phase.clone_from(&running.phase);
                    bar.reset();
                    bar.set_message(running.phase);
                }
                bar.set_length(running.total);
                bar.set_position(running.done);
            }
        }
        ensure!(
            Instant::now() < deadline,
            "timed out waiting for the sync of {}; it was not canceled",
            started.registry
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn print_status(started: &StartedSync) -> Result<()> {
    let name = &started.registry;
    match &started.ended {
        None if started.sync_id.is_empty() => {
            let reason = started.diagnostic.as_ref().map_or_else(|| started.error.clone(), crate::advice::render);
            output::line(format_args!("{name}: not started: {reason}"))
        }
        None => output::line(format_args!("{name}: sync {} started; see `dnc sync {name} --history`", started.sync_id)),
        Some(record) => output::line(format_args!("{name}: {}", format_outcome(record))),
    }
}

/// Summarizes the outcome of a sync in one line.
fn format_outcome(sync: &SyncRecord) -> String {
    let thousands = output::thousands;
    let counts = format!(
        "{} added, {} removed, {} unchanged",
        thousands(sync.added),
        thousands(sync.removed),
        thousands(sync.unchanged)
    );
    match sync.outcome.as_str() {
        "done" => format!("version {} is active: {counts} ({})", sync.version, sync.message),
        outcome => format!("{outcome}: {}", sync.message),
    }
}

fn print_history(response: &ListSyncsResponse) -> Result<()> {
    if let Some(running) = &response.running {
        let phase = if running.phase.is_empty() { "phase unknown" } else { &running.phase };
        output::line(format_args!(
            "running on router {} since {}: {phase}",
            running.router,
            format_timestamp(&running.started_at)
        ))?;
    }
    if response.next_at.is_some() {
        output::line(format_args!("next sync: {}", format_timestamp(&response.next_at)))?;
    }
    let rows: Vec<Vec<String>> = response
        .syncs
        .iter()
        .map(|sync| {
            vec![
                format_timestamp(&sync.started_at),
                sync.trigger.clone(),
                sync.outcome.clone(),
                if sync.version == 0 { "-".into() } else { sync.version.to_string() },
                output::thousands(sync.added),
                output::thousands(sync.removed),
                output::thousands(sync.unchanged),
                sync.message.clone(),
            ]
        })
        .collect();
    let header = ["STARTED", "BY", "STATUS", "VERSION", "ADDED", "REMOVED", "UNCHANGED", "MESSAGE"];
    output::Table::new(&header, rows).keep_blanks().print()
}

fn format_timestamp(timestamp: &Option<prost_types::Timestamp>) -> String {
    let seconds = timestamp.as_ref().and_then(|time| u64::try_from(time.seconds).ok());
    seconds.map_or_else(|| "-".into(), |seconds| dnc_clock::format_time(seconds.saturating_mul(1_000)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_sync_outcome_in_one_line() {
        let done = SyncRecord {
            outcome: "done".into(),
            version: 3,
            added: 1_000,
            message: "list.csv".into(),
            ..SyncRecord::default()
        };
        assert_eq!(format_outcome(&done), "version 3 is active: 1,000 added, 0 removed, 0 unchanged (list.csv)");
        let failed = SyncRecord { outcome: "failed".into(), message: "it answers 500".into(), ..done };
        assert_eq!(format_outcome(&failed), "failed: it answers 500");
    }
}
