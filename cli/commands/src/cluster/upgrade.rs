//! `dnc cluster upgrade`: shows the software release of each process and the remaining upgrade steps (`left` in the
//! API). The feature level determines which features are enabled, and holding it keeps a rollback possible.

use anyhow::{Context, Result};
use dnc_proto::v1::{ClusterMember, ClusterUpgrade};

use crate::args::{ClientArgs, OutputFormat};
use crate::{connect, output, sanitize, user_error};

#[derive(clap::Args)]
pub struct UpgradeArgs {
    /// Keep the cluster at its current feature level, so that you can roll back to the previous release.
    #[arg(long, conflicts_with = "finalize")]
    hold: bool,
    /// Finalize the upgrade: raise the feature level as soon as all processes support the next one. This cannot be
    /// undone.
    #[arg(long = "finalize", visible_alias = "let-go")]
    finalize: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Holds the feature level or finalizes the upgrade if requested, then prints the upgrade status.
pub async fn run(args: UpgradeArgs) -> Result<()> {
    let client = connect(&args.client_args)?;
    let upgrade = match args.hold || args.finalize {
        true => {
            client.hold_level(args.hold).await.map_err(user_error).context("failed to hold or finalize the upgrade")?
        }
        false => client.upgrade().await.map_err(user_error).context("failed to get the upgrade status")?,
    };
    match args.client_args.output {
        OutputFormat::Json | OutputFormat::Jsonl => output::json(&upgrade),
        OutputFormat::Text => print_status(&upgrade),
    }
}

fn print_status(upgrade: &ClusterUpgrade) -> Result<()> {
    print_members(&upgrade.members)?;
    let held = if upgrade.held_at.is_some() { " (held; finalize with `dnc cluster upgrade --finalize`)" } else { "" };
    output::line(format_args!("\nthe cluster is at feature level {}{held}", upgrade.level))?;
    if upgrade.left.is_empty() {
        return output::line("nothing is left to do");
    }
    output::line(
        "remaining steps, in order (one process at a time; after each, wait until `dnc cluster \
         status` is healthy):",
    )?;
    upgrade
        .left
        .iter()
        .zip(1..)
        .try_for_each(|(step, number)| output::line(format_args!("  {number}. {}", sanitize(step))))
}

/// Prints the release and feature level of each process.
pub fn print_members(members: &[ClusterMember]) -> Result<()> {
    let row = |member: &ClusterMember| {
        let version = if member.version.is_empty() { "unknown".into() } else { sanitize(&member.version) };
        let id = member.id.map_or_else(|| "-".into(), |id| id.to_string());
        vec![member.role.clone(), id, sanitize(&member.address), version, member.level.to_string()]
    };
    let rows: Vec<_> = members.iter().map(row).collect();
    output::table(&["ROLE", "ID", "ADDRESS", "RELEASE", "FEATURE LEVEL"], &rows)
}
