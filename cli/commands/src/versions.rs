//! `dnc registry versions`, `activate`, `discard` and `rollback`: list a registry's imported versions, and choose the one that
//! checks use.
//!
//! A version is held for review if it fails safety checks (`objections` in the API). An area is an area code or a
//! country code.

use std::process::ExitCode;

use anyhow::{Result, bail};
use clap::Subcommand;
use dnc_client::{Client, Error};
use dnc_clock::format_time;
use dnc_proto::v1::{
    ActivateVersionRequest, ActivateVersionResponse, AreaChange, DiscardVersionRequest, ListVersionsRequest,
    ListVersionsResponse, RollbackRegistryRequest, Version,
};

use crate::args::ClientArgs;
use crate::{UserContext, call_and_print, connect, output};

/// Limits the area rows, and also the failed safety checks, that are printed.
const MAX_AREAS_SHOWN: usize = 50;
const MAX_INVALID_LINES_SHOWN: usize = 20;

/// The `dnc registry` subcommands that manage versions.
#[derive(Subcommand)]
pub enum VersionCommand {
    /// List a registry's versions, with their sizes and which one is active.
    Versions {
        /// Registry name.
        name: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Activate a version that a safety check held, or an earlier version.
    Activate {
        /// Registry name.
        name: String,
        /// Version number.
        version: u64,
        /// Activate the version even if it fails a safety check.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Delete a version that a safety check held.
    Discard {
        /// Registry name.
        name: String,
        /// Version number.
        version: u64,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Roll back to the previous version: the one that the active version is based on.
    Rollback {
        /// Registry name.
        name: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
}

pub async fn run(command: VersionCommand) -> Result<ExitCode> {
    match command {
        VersionCommand::Versions { name, client_args } => {
            let versions = list(&connect(&client_args)?, name).await?;
            client_args.output.print_list(&versions, &versions.versions, print_table)?;
        }
        VersionCommand::Activate { name, version, force, client_args } => {
            let request = ActivateVersionRequest { registry: name, version, force };
            let send =
                async |client: &Client| client.activate_version(request).await.inspect_err(print_failure_details);
            call_and_print(&client_args, "failed to activate the version", send, print_activation).await?;
        }
        VersionCommand::Discard { name, version, client_args } => {
            let request = DiscardVersionRequest { registry: name.clone(), version };
            let send = async |client: &Client| client.discard_version(request).await;
            call_and_print(&client_args, "failed to discard the version", send, |_| {
                output::line(format_args!("version {version} of {name} is discarded"))
            })
            .await?;
        }
        VersionCommand::Rollback { name, client_args } => {
            let client = connect(&client_args)?;
            let versions = list(&client, name.clone()).await?;
            let Some(active) = versions.versions.iter().find(|version| version.state == "active") else {
                bail!("registry {name} has no active version");
            };
            // Specify the active version, so that a retry does not roll back twice.
            let request = RollbackRegistryRequest { registry: name, from: active.id };
            let response = client.rollback_registry(request).await.user_context("failed to roll back")?;
            client_args.output.print(&response, print_activation)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints the details of a failed import or activation on stderr: invalid lines, failed safety checks and advice.
pub fn print_failure_details(error: &Error) {
    let Some(failure) = error.import_failure() else {
        return;
    };
    for line in failure.bad_lines.iter().take(MAX_INVALID_LINES_SHOWN) {
        output::note(crate::advice::render_invalid_line(line));
    }
    for objection in failure.objections.iter().take(MAX_AREAS_SHOWN) {
        output::note(format_args!("failed safety check: {}: {}", objection.message, objection.remedy));
    }
    crate::advice::force_alternative(&failure.registry, &failure.objections).into_iter().for_each(output::note);
    if failure.held_version > 0 {
        let (registry, version) = (&failure.registry, failure.held_version);
        output::note(format_args!("to activate it anyway: dnc registry activate {registry} {version} --force"));
    }
}

/// Prints the change in size of each area, and the total.
pub fn print_area_changes(areas: &[AreaChange]) -> Result<()> {
    let (total, per_area): (Vec<_>, Vec<_>) = areas.iter().partition(|area| area.area.is_empty());
    let rows: Vec<Vec<String>> = per_area
        .iter()
        .take(MAX_AREAS_SHOWN)
        .chain(&total)
        .map(|area| {
            vec![
                area_label(area),
                output::thousands(area.before),
                output::thousands(area.after),
                output::thousands(area.dropped),
                percent_change(area.before, area.after),
                if area.stopped { "exceeded".into() } else { String::new() },
            ]
        })
        .collect();
    let header = ["AREA", "BEFORE", "AFTER", "REMOVED", "CHANGE", "SAFETY CHECK"];
    output::Table::new(&header, rows).keep_blanks().print()?;
    match per_area.len().saturating_sub(MAX_AREAS_SHOWN) {
        0 => Ok(()),
        more => output::line(format_args!("and {more} more areas")),
    }
}

async fn list(client: &Client, registry: String) -> Result<ListVersionsResponse> {
    client.list_versions(ListVersionsRequest { registry }).await.user_context("failed to list the versions")
}

fn print_activation(response: &ActivateVersionResponse) -> Result<()> {
    output::line(format_args!(
        "{} version {} is active as of revision {}: {} numbers",
        response.registry,
        response.version,
        response.revision,
        output::thousands(response.numbers)
    ))?;
    crate::advice::notes(&response.diagnostics, &response.notes).iter().for_each(output::note);
    Ok(())
}

fn print_table(response: &ListVersionsResponse) -> Result<()> {
    let row = |version: &Version| {
        let has_stats = !matches!(version.state.as_str(), "staging" | "discarded");
        let or_dash = |text: String| if has_stats { text } else { "-".into() };
        let areas = if version.covers_everywhere { "everywhere".into() } else { version.areas.to_string() };
        vec![
            version.id.to_string(),
            version.state.clone(),
            if version.parent == 0 { "-".into() } else { version.parent.to_string() },
            format_time(version.begun_ms),
            or_dash(output::thousands(version.numbers)),
            or_dash(output::thousands(version.added)),
            or_dash(output::thousands(version.dropped)),
            or_dash(areas),
            or_dash(version.list_date.clone()),
        ]
    };
    let rows = response.versions.iter().map(row);
    let header = ["VERSION", "STATE", "FROM", "STARTED", "NUMBERS", "ADDED", "REMOVED", "AREAS", "OLDEST LIST"];
    output::Table::new(&header, rows).keep_blanks().print()?;
    for version in response.versions.iter().filter(|version| version.state == "held") {
        for objection in &version.objections {
            output::line(format_args!("version {} is held: {}", version.id, objection.message))?;
        }
    }
    Ok(())
}

fn area_label(area: &AreaChange) -> String {
    if area.area.is_empty() { "all".into() } else { area.area.clone() }
}

fn percent_change(before: u64, after: u64) -> String {
    if before == 0 {
        return if after == 0 { "-".into() } else { "new".into() };
    }
    format!("{:+.1}%", (after as f64 / before as f64 - 1.0) * 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_is_a_percentage_of_the_previous_size() {
        assert_eq!(percent_change(1_000, 800), "-20.0%");
        assert_eq!(percent_change(1_000, 1_005), "+0.5%");
        assert_eq!(percent_change(0, 5), "new");
        assert_eq!(percent_change(0, 0), "-");
        assert_eq!(format_time(1_000), "1970-01-01 00:00:01Z");
    }
}
