//! `dnc rollout`: phases in the enforcement of a registry at the gate, the endpoint that allows or denies calls. In the
//! API, `let_pass` counts the calls that only a partial rollout allowed.

use std::process::ExitCode;

use anyhow::Result;
use dnc_client::Client;
use dnc_proto::v1::{RegistryRollout, RegistryStage, Rollout, SetRolloutRequest};

use crate::args::ClientArgs;
use crate::output::{self, thousands};
use crate::{call_and_print, call_and_print_list};

/// Arguments of `dnc rollout`.
#[derive(clap::Args)]
pub struct RolloutArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Show each registry's rollout stage, and how many calls it would have blocked.
    Status {
        /// Number of days to count, including today (UTC).
        #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..))]
        days: u32,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Set a registry's rollout stage. Below 100, the gate allows calls to numbers that the registry lists.
    Set {
        /// Registry name.
        registry: String,
        /// `shadow` (block nothing), 1, 10, 50 or 100 (the percentage of the registry's numbers to block), or
        /// `enforce`.
        stage: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
}

pub fn run(args: RolloutArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            Command::Status { days, client_args } => {
                let send = async |client: &Client| client.rollout(days).await;
                call_and_print_list(
                    &client_args,
                    "failed to read the rollout",
                    send,
                    |rollout| &rollout.registries,
                    print_status,
                )
                .await
            }
            Command::Set { registry, stage, client_args } => {
                let send = async |client: &Client| client.set_rollout(SetRolloutRequest { registry, stage }).await;
                call_and_print(&client_args, "failed to set the stage", send, print_stage).await
            }
        }?;
        Ok(ExitCode::SUCCESS)
    })
}

fn print_stage(updated: &RegistryStage) -> Result<()> {
    let effect = match updated.stage.as_str() {
        "enforce" | "100" => "blocks all calls".into(),
        "shadow" => "blocks NO calls".into(),
        percent => format!("blocks only {percent}% of calls"),
    };
    output::line(format_args!("the gate {effect} to numbers that only {} lists", updated.registry))
}

fn print_status(rollout: &Rollout) -> Result<()> {
    let [clear, blocked, allowed] = [rollout.clear, rollout.stopped, rollout.let_pass].map(thousands);
    let Rollout { tenant, since, .. } = rollout;
    output::line(format_args!(
        "tenant {tenant}, calls since {since}: {clear} clear, {blocked} blocked, {allowed} allowed by a rollout\n"
    ))?;
    let row = |entry: &RegistryRollout| vec![entry.registry.clone(), entry.stage.clone(), thousands(entry.let_pass)];
    output::table(&["REGISTRY", "STAGE", "WOULD HAVE BLOCKED"], rollout.registries.iter().map(row))?;
    if rollout.let_pass > 0 {
        output::note("for the allowed calls, see the call_let_pass records in `dnc audit search --kind changes`");
    }
    Ok(())
}
