//! `dnc cluster upgrade`: what each process runs, and what is left to do.

use anyhow::{Context, Result};
use dnc_proto::v1::{ClusterMember, ClusterUpgrade};

use crate::args::{Caller, Output};
use crate::{client, explain, output, plain};

#[derive(clap::Args)]
pub struct Upgrade {
    /// Keep the cluster at its current feature level, so that you can roll back to the previous release.
    #[arg(long, conflicts_with = "let_go")]
    hold: bool,
    /// Finalize the upgrade: raise the feature level as soon as all processes support the next one. This cannot be
    /// undone.
    #[arg(long, visible_alias = "finalize")]
    let_go: bool,
    #[command(flatten)]
    caller: Caller,
}

/// Shows it, once the level is held or let go.
pub async fn run(asked: Upgrade) -> Result<()> {
    let client = client(&asked.caller)?;
    let upgrade = match asked.hold || asked.let_go {
        true => {
            client.hold_level(asked.hold).await.map_err(explain).context("failed to hold or finalize the upgrade")?
        }
        false => client.upgrade().await.map_err(explain).context("failed to get the upgrade status")?,
    };
    match asked.caller.output {
        Output::Json | Output::Jsonl => output::json(&upgrade),
        Output::Text => screen(&upgrade),
    }
}

fn screen(upgrade: &ClusterUpgrade) -> Result<()> {
    member_table(&upgrade.members)?;
    let held = if upgrade.held_at.is_some() { " (held; finalize with `dnc cluster upgrade --finalize`)" } else { "" };
    output::line(format_args!("\nthe cluster is at feature level {}{held}", upgrade.level))?;
    if upgrade.left.is_empty() {
        return output::line("nothing is left to do");
    }
    output::line(
        "remaining steps, in order (one process at a time; after each, wait until `dnc cluster \
         status` is healthy):",
    )?;
    upgrade.left.iter().zip(1..).try_for_each(|(step, at)| output::line(format_args!("  {at}. {}", plain(step))))
}

/// What each process runs.
pub fn member_table(members: &[ClusterMember]) -> Result<()> {
    let row = |member: &ClusterMember| {
        let version = if member.version.is_empty() { "unknown".into() } else { plain(&member.version) };
        let id = member.id.map_or_else(|| "-".into(), |id| id.to_string());
        vec![member.role.clone(), id, plain(&member.address), version, member.level.to_string()]
    };
    let rows: Vec<_> = members.iter().map(row).collect();
    output::table(&["ROLE", "ID", "ADDRESS", "RELEASE", "FEATURE LEVEL"], &rows)
}
