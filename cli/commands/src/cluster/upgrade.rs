//! `dnc cluster upgrade`: shows the software release of each process and the remaining upgrade steps (`left` in the
//! API). The feature level determines which features are enabled, and holding it keeps a rollback possible.

use anyhow::Result;
use dnc_client::Client;
use dnc_proto::v1::{ClusterMember, ClusterUpgrade};

use crate::args::ClientArgs;
use crate::{call_and_print, output, sanitize};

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
    if args.hold || args.finalize {
        let send = async |client: &Client| client.hold_level(args.hold).await;
        call_and_print(&args.client_args, "failed to hold or finalize the upgrade", send, print_status).await
    } else {
        call_and_print(&args.client_args, "failed to get the upgrade status", Client::upgrade, print_status).await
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
        let version = if member.version.is_empty() { "unknown".into() } else { member.version.clone() };
        let id = member.id.map_or_else(|| "-".into(), |id| id.to_string());
        let silence = member.silent_s.map_or_else(String::new, |seconds| format!(" (last seen {seconds} s ago)"));
        vec![member.role.clone(), id, member.address.clone() + &silence, version, member.level.to_string()]
    };
    let rows = members.iter().map(row);
    output::table(&["ROLE", "ID", "ADDRESS", "RELEASE", "FEATURE LEVEL"], rows)
}
