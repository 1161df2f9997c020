//! `dnc erase`: what was said of a person goes, and what ended when stays.

use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_proto::v1::{EraseNumberRequest, EraseNumberResponse};

use super::{client, explain};
use crate::args::{Caller, Output};
use crate::output;

/// Arguments of `dnc erase`.
#[derive(clap::Args)]
pub struct Erase {
    /// Phone number.
    number: String,
    /// Show what would be erased, without erasing it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    caller: Caller,
}

/// Does what was asked.
pub fn run(asked: Erase) -> crate::Run {
    Box::pin(async move {
        let request = EraseNumberRequest { phone_number: asked.number, dry_run: asked.dry_run };
        let answer = client(&asked.caller)?.erase_number(request).await;
        let answer = answer.map_err(explain).context("failed to erase the number's personal data")?;
        match asked.caller.output {
            Output::Json | Output::Jsonl => output::json(&answer)?,
            Output::Text => show(answer)?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn show(answer: EraseNumberResponse) -> Result<()> {
    let done = if answer.dry_run { "would be erased" } else { "erased" };
    let parts = [
        (answer.opt_outs, "names, notes and sources of active opt-outs"),
        (answer.removed_opt_outs, "free text of removed opt-outs"),
        (answer.ended_exemptions, "proofs and free text of ended exemptions"),
    ];
    let mut rows: Vec<_> = parts
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| vec![done.to_owned(), what.to_owned(), count.to_string(), String::new()])
        .collect();
    if rows.is_empty() {
        output::line(format_args!("{}: there is nothing to erase", answer.phone_number))?;
    }
    for rest in answer.rests {
        let what = [rest.kind.replace('_', "-"), rest.name].join(" ").trim_end().to_owned();
        let count = if rest.count == 0 { "-".to_owned() } else { rest.count.to_string() };
        rows.push(vec!["kept".to_owned(), what, count, rest.why]);
    }
    output::table(&["", "WHAT", "COUNT", "WHY"], &rows)
}
