//! `dnc registry lookup`: looks up one number at the provider of a registry's list.

use std::process::ExitCode;

use anyhow::{Context, Result};

use super::user_error;
use crate::args::{ClientArgs, OutputFormat};
use crate::output;

/// The exit code when the provider and this cluster disagree.
const EXIT_MISMATCH: u8 = 1;

/// Arguments of `dnc registry lookup`.
#[derive(clap::Args)]
pub struct LookupArgs {
    /// Registry name or ID.
    registry: String,
    /// Phone number.
    number: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Prints the results from the provider (`origin_listed`) and from this cluster's imported list (`here`).
pub async fn run(args: LookupArgs) -> Result<ExitCode> {
    let client = super::super::connect(&args.client_args)?;
    let response = client
        .lookup(&args.registry, &args.number)
        .await
        .map_err(user_error)
        .context("failed to look up the number")?;
    match args.client_args.output {
        OutputFormat::Json | OutputFormat::Jsonl => output::json(&response)?,
        OutputFormat::Text => {
            let provider_status = if response.origin_listed { "listed" } else { "not listed" };
            let local_status = response.here.replace('_', " ");
            let comparison = match response.agree {
                Some(true) => "the results match",
                Some(false) => "the results differ, so the imported list may be out of date",
                None => "nothing to compare",
            };
            output::line(format_args!(
                "{}: {provider_status} at the provider of {}, {local_status} in this cluster: {comparison}",
                response.phone_number, response.registry
            ))?;
        }
    }
    Ok(if response.agree == Some(false) { ExitCode::from(EXIT_MISMATCH) } else { ExitCode::SUCCESS })
}
