//! `dnc cluster upgrade`: what each process runs, and what is left to do.

use anyhow::{Context, Result};
use dnc_proto::v1::{ClusterMember, ClusterUpgrade};

use crate::args::{Caller, Output};
use crate::commands::{client, explain, plain};
use crate::output;

#[derive(clap::Args)]
pub struct Upgrade {
    /// Keep the cluster's feature level where it is, so that processes can go back to the release that they ran before.
    #[arg(long, conflicts_with = "let_go")]
    hold: bool,
    /// Let the feature level rise as soon as all processes know the next one. That cannot be taken back.
    #[arg(long)]
    let_go: bool,
    #[command(flatten)]
    caller: Caller,
}

/// Shows it, once the level is held or let go.
pub async fn run(asked: Upgrade) -> Result<()> {
    let client = client(&asked.caller)?;
    let upgrade = match asked.hold || asked.let_go {
        true => client.hold_level(asked.hold).await.map_err(explain).context("hold the feature level, or let it go")?,
        false => client.upgrade().await.map_err(explain).context("ask what runs")?,
    };
    match asked.caller.output {
        Output::Json | Output::Jsonl => output::json(&upgrade),
        Output::Text => screen(&upgrade),
    }
}

fn screen(upgrade: &ClusterUpgrade) -> Result<()> {
    member_table(&upgrade.members)?;
    let held = if upgrade.held_at.is_some() { ", where it is held" } else { "" };
    output::line(format_args!("\nthe cluster is at feature level {}{held}", upgrade.level))?;
    if upgrade.left.is_empty() {
        return output::line("nothing is left to do");
    }
    output::line("left to do, in this order, one process at a time, each once dnc cluster status is healthy:")?;
    upgrade.left.iter().zip(1..).try_for_each(|(step, at)| output::line(format_args!("  {at}. {}", plain(step))))
}

/// What each process runs.
pub fn member_table(members: &[ClusterMember]) -> Result<()> {
    let row = |member: &ClusterMember| {
        let version = if member.version.is_empty() { "not known".into() } else { plain(&member.version) };
        let id = member.id.map_or_else(|| "-".into(), |id| id.to_string());
        vec![member.role.clone(), id, plain(&member.address), version, member.level.to_string()]
    };
    let rows: Vec<_> = members.iter().map(row).collect();
    output::table(&["ROLE", "ID", "ADDRESS", "RELEASE", "KNOWS LEVEL"], &rows)
}
