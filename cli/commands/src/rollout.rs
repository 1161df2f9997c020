//! `dnc rollout`: registries come into force at the gate step by step.

use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_proto::v1::{RegistryRollout, Rollout, SetRolloutRequest};

use super::{client, explain};
use crate::args::{Caller, Output};
use crate::output::{self, thousands};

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
        caller: Caller,
    },
    /// Set a registry's rollout stage. Below 100, the gate allows calls to numbers that the registry lists.
    Set {
        /// Registry name.
        registry: String,
        /// `shadow` (block nothing), 1, 10, 50 or 100 (the percentage of the registry's numbers to block), or
        /// `enforce`.
        stage: String,
        #[command(flatten)]
        caller: Caller,
    },
}

/// Does what was asked.
pub fn run(asked: RolloutArgs) -> crate::Run {
    Box::pin(async move {
        match asked.command {
            Command::Status { days, caller } => {
                let rollout =
                    client(&caller)?.rollout(days).await.map_err(explain).context("failed to read the rollout")?;
                match caller.output {
                    Output::Text => show(&rollout),
                    how => output::list(how, &rollout, &rollout.registries),
                }
            }
            Command::Set { registry, stage, caller } => {
                let set = client(&caller)?.set_rollout(SetRolloutRequest { registry, stage }).await;
                let set = set.map_err(explain).context("failed to set the stage")?;
                let what = match set.stage.as_str() {
                    "enforce" | "100" => "blocks all calls".into(),
                    "shadow" => "blocks NO calls".into(),
                    percent => format!("blocks only {percent}% of calls"),
                };
                match caller.output {
                    Output::Json | Output::Jsonl => output::json(&set),
                    Output::Text => {
                        output::line(format_args!("the gate {what} to numbers that only {} lists", set.registry))
                    }
                }
            }
        }?;
        Ok(ExitCode::SUCCESS)
    })
}

fn show(rollout: &Rollout) -> Result<()> {
    let [clear, stopped, let_pass] = [rollout.clear, rollout.stopped, rollout.let_pass].map(thousands);
    let Rollout { tenant, since, .. } = rollout;
    output::line(format_args!(
        "tenant {tenant}, calls since {since}: {clear} clear, {stopped} blocked, {let_pass} allowed by a rollout\n"
    ))?;
    let row = |one: &RegistryRollout| vec![one.registry.clone(), one.stage.clone(), thousands(one.let_pass)];
    output::table(
        &["REGISTRY", "STAGE", "WOULD HAVE BLOCKED"],
        &rollout.registries.iter().map(row).collect::<Vec<_>>(),
    )?;
    if rollout.let_pass > 0 {
        output::note("for the allowed calls, see the call_let_pass records in `dnc audit search --kind changes`");
    }
    Ok(())
}
