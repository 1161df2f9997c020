//! `dnc registry lookup`: looks up one number at the provider of a registry's list.

use std::process::ExitCode;

use anyhow::Result;
use dnc_client::Client;

use crate::args::ClientArgs;
use crate::{call, output};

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
    let send = async |client: &Client| client.lookup(&args.registry, &args.number).await;
    let response = call(&args.client_args, "failed to look up the number", send).await?;
    args.client_args.output.print(&response, |response| {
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
        ))
    })?;
    Ok(if response.agree == Some(false) { ExitCode::from(EXIT_MISMATCH) } else { ExitCode::SUCCESS })
}
