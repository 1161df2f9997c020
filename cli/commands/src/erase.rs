//! `dnc erase`: erases the personal details stored for a phone number. The records of which opt-outs and exemptions
//! ended, and when, are kept.

use std::process::ExitCode;

use anyhow::Result;
use dnc_client::Client;
use dnc_proto::v1::{EraseNumberRequest, EraseNumberResponse};

use crate::args::ClientArgs;
use crate::{call_and_print, output};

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
        let send = async |client: &Client| client.erase_number(request).await;
        call_and_print(&args.client_args, "failed to erase the number's personal data", send, print_summary).await?;
        Ok(ExitCode::SUCCESS)
    })
}

fn print_summary(response: &EraseNumberResponse) -> Result<()> {
    let action = if response.dry_run { "would be erased" } else { "erased" };
    let categories = [
        (response.opt_outs, "names, notes and sources of active opt-outs"),
        (response.removed_opt_outs, "free text of removed opt-outs"),
        (response.ended_exemptions, "proofs and free text of ended exemptions"),
        (u64::from(response.scrub_results), "all stored scrub results of the tenant"),
        (u64::from(response.lead_lists), "the number, from lead lists in use"),
    ];
    let mut rows: Vec<_> = categories
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, label)| vec![action.to_owned(), label.to_owned(), count.to_string(), String::new()])
        .collect();
    if rows.is_empty() {
        output::line(format_args!("{}: there is nothing to erase", response.phone_number))?;
    }
    for retained in &response.rests {
        let label = [retained.kind.replace('_', "-"), retained.name.clone()].join(" ").trim_end().to_owned();
        let count = if retained.count == 0 { "-".to_owned() } else { retained.count.to_string() };
        rows.push(vec!["kept".to_owned(), label, count, retained.why.clone()]);
    }
    output::Table::new(&["", "WHAT", "COUNT", "WHY"], rows).keep_blanks().print()
}
