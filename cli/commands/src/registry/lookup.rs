//! `dnc registry lookup`: one number, asked of the place where a registry's list comes from.

use std::process::ExitCode;

use anyhow::{Context, Result};

use super::explain;
use crate::args::{Caller, Output};
use crate::output;

/// Exit code if the origin and this cluster differ.
const DIFFER: u8 = 1;

/// Arguments of `dnc registry lookup`.
#[derive(clap::Args)]
pub struct Lookup {
    /// Registry name or ID.
    registry: String,
    /// Phone number.
    number: String,
    #[command(flatten)]
    caller: Caller,
}

/// Asks both, and shows what they say.
pub async fn run(asked: Lookup) -> Result<ExitCode> {
    let client = super::super::client(&asked.caller)?;
    let answer =
        client.lookup(&asked.registry, &asked.number).await.map_err(explain).context("failed to look up the number")?;
    match asked.caller.output {
        Output::Json | Output::Jsonl => output::json(&answer)?,
        Output::Text => {
            let origin = if answer.origin_listed { "listed" } else { "not listed" };
            let here = answer.here.replace('_', " ");
            let both = match answer.agree {
                Some(true) => "the results match",
                Some(false) => "the results differ, so the imported list may be out of date",
                None => "nothing to compare",
            };
            output::line(format_args!(
                "{}: {origin} at the provider of {}, {here} in this cluster: {both}",
                answer.phone_number, answer.registry
            ))?;
        }
    }
    Ok(if answer.agree == Some(false) { ExitCode::from(DIFFER) } else { ExitCode::SUCCESS })
}
