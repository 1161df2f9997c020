//! `dnc erase`: erases the personal details stored for a phone number. The records of which opt-outs and exemptions
//! ended, and when, are kept.

use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_proto::v1::{EraseNumberRequest, EraseNumberResponse};

use super::{connect, user_error};
use crate::args::{ClientArgs, OutputFormat};
use crate::output;

/// Arguments of `dnc erase`.
#[derive(clap::Args)]
pub struct EraseArgs {
    /// Phone number.
    number: String,
    /// Show what would be erased, without erasing it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Erases the data, and prints what was erased and what was kept (`rests` in the API).
pub fn run(args: EraseArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let request = EraseNumberRequest { phone_number: args.number, dry_run: args.dry_run };
        let response = connect(&args.client_args)?.erase_number(request).await;
        let response = response.map_err(user_error).context("failed to erase the number's personal data")?;
        match args.client_args.output {
            OutputFormat::Json | OutputFormat::Jsonl => output::json(&response)?,
            OutputFormat::Text => print_summary(response)?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn print_summary(response: EraseNumberResponse) -> Result<()> {
    let action = if response.dry_run { "would be erased" } else { "erased" };
    let categories = [
        (response.opt_outs, "names, notes and sources of active opt-outs"),
        (response.removed_opt_outs, "free text of removed opt-outs"),
        (response.ended_exemptions, "proofs and free text of ended exemptions"),
        (u64::from(response.scrub_results), "all stored scrub results of the tenant"),
    ];
    let mut rows: Vec<_> = categories
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, label)| vec![action.to_owned(), label.to_owned(), count.to_string(), String::new()])
        .collect();
    if rows.is_empty() {
        output::line(format_args!("{}: there is nothing to erase", response.phone_number))?;
    }
    for retained in response.rests {
        let label = [retained.kind.replace('_', "-"), retained.name].join(" ").trim_end().to_owned();
        let count = if retained.count == 0 { "-".to_owned() } else { retained.count.to_string() };
        rows.push(vec!["kept".to_owned(), label, count, retained.why]);
    }
    output::table(&["", "WHAT", "COUNT", "WHY"], &rows)
}
