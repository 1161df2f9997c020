//! `dnc leads`: the scrubbed lead lists that a dialer calls, and their newly blocked numbers.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_proto::v1::{DownloadLeadsRequest, LeadList, LeadLists};
use dnc_scrub::ScrubResults;
use serde_json::json;

use crate::args::ClientArgs;
use crate::atomic_output::AtomicOutput;
use crate::output::{self, thousands};
use crate::{call, call_and_print};

/// Arguments of `dnc leads`.
#[derive(clap::Args)]
pub struct LeadsArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List the lead lists in use, with their counts of newly blocked numbers.
    ///
    /// Exit codes: 0 if all are current, 1 if a check has failed or is overdue, 2 on failure.
    List(ClientArgs),
    /// Mark a scrub from the console or the API as in use, or check a lead list again now. For a local file, use
    /// `dnc scrub --in-use`.
    #[command(name = "add", alias = "use")]
    Use(IdArgs),
    /// Stop checking a lead list. Remove its leads from the dialer first.
    #[command(name = "remove", alias = "end")]
    End(IdArgs),
    /// Download the newly blocked numbers, for the dialer's DNC list.
    Blocked(DownloadArgs),
    /// Download the numbers that are UNKNOWN. Do not call them for now, and do not add them to the dialer's DNC list.
    Unknown(DownloadArgs),
    /// Confirm that the dialer has a download of newly blocked numbers.
    Confirm {
        /// The ID that `dnc leads blocked` printed.
        download: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
}

#[derive(clap::Args)]
struct IdArgs {
    /// The scrub's ID, from `dnc leads list` or `dnc imports list`.
    id: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct DownloadArgs {
    /// Output file, with one number on each line.
    file: PathBuf,
    /// Only the numbers of this lead list.
    #[arg(long, value_name = "ID", default_value = "", hide_default_value = true)]
    list: String,
    /// Write +12015550100 instead of 2015550100.
    #[arg(long)]
    e164: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub fn run(args: LeadsArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            Command::List(client_args) => {
                let send = async |client: &Client| client.list_lead_lists().await;
                let lists = call(&client_args, "failed to list the lead lists", send).await?;
                client_args.output.print_list(&lists, &lists.lists, print_lists)?;
                return Ok(ExitCode::from(u8::from(report_problems(&lists.lists))));
            }
            Command::Use(IdArgs { id, client_args }) => {
                let send = async |client: &Client| client.use_scrub(&id).await;
                let list = call(&client_args, "failed to mark the scrub as in use", send).await?;
                client_args.output.print(&list, |list| output::line(describe(list)))?;
                return Ok(ExitCode::from(u8::from(report_problems(&[list]))));
            }
            Command::End(IdArgs { id, client_args }) => {
                let send = async |client: &Client| client.end_lead_list(&id).await;
                let print = |_: &LeadLists| output::line("the lead list is no longer checked");
                call_and_print(&client_args, "failed to end the lead list", send, print).await?;
            }
            Command::Blocked(args) => download(args, /* unknown */ false).await?,
            Command::Unknown(args) => download(args, /* unknown */ true).await?,
            Command::Confirm { download, client_args } => {
                let send = async |client: &Client| client.confirm_lead_download(&download).await;
                let print = |lists: &LeadLists| {
                    output::line(format_args!(
                        "confirmed; newly blocked numbers left: {}",
                        thousands(lists.newly_blocked)
                    ))
                };
                call_and_print(&client_args, "failed to confirm the download", send, print).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

pub(crate) fn describe(list: &LeadList) -> String {
    let [numbers, blocked] = [list.numbers, list.newly_blocked].map(thousands);
    format!("{} is in use as {}; numbers: {numbers}, newly blocked: {blocked}", list.file_name, list.id)
}

/// Warns of each list that is not current, and returns whether there is one.
pub(crate) fn report_problems(lists: &[LeadList]) -> bool {
    let late = Vec::from_iter(lists.iter().filter(|list| list.state != "current"));
    late.iter().for_each(|list| output::warning(format_args!("{}: {}", list.file_name, list.problem)));
    !late.is_empty()
}

fn print_lists(lists: &LeadLists) -> Result<()> {
    if lists.lists.is_empty() {
        return output::line("no lead list is in use");
    }
    let row = |list: &LeadList| {
        let texts = [&list.id, &list.file_name, &list.state, &list.checked_at].map(String::from);
        [texts, [list.numbers, list.newly_blocked, list.confirmed, list.unknown].map(thousands)].concat()
    };
    let headings = ["ID", "FILE", "STATE", "CHECKED", "NUMBERS", "NEWLY BLOCKED", "CONFIRMED", "UNKNOWN"];
    output::table(&headings, lists.lists.iter().map(row))
}

async fn download(DownloadArgs { file, list, e164, client_args }: DownloadArgs, unknown: bool) -> Result<()> {
    let is_result = ScrubResults::FILE_NAMES.iter().any(|name| file.ends_with(name) && !name.starts_with("blocked"));
    ensure!(!is_result, "a dialer could take {} for the result of a scrub; choose another name", file.display());
    let send = async |client: &Client| client.download_leads(DownloadLeadsRequest { unknown, list, e164 }).await;
    let mut messages = call(&client_args, "failed to download the numbers", send).await?;
    let (mut out, mut first) = (AtomicOutput::create(Some(file))?, None);
    while let Some(message) = messages.message().await.context("the download is incomplete")? {
        out.write(&message.chunk)?;
        first.get_or_insert((message.download_id, message.numbers));
    }
    let (id, numbers) = first.context("the download is incomplete")?;
    let path = out.finish()?.unwrap_or_default();
    client_args.output.print(&json!({ "file": path, "numbers": numbers, "download_id": id }), |_| {
        output::line(format_args!("numbers in {}: {}", path.display(), thousands(numbers)))?;
        if numbers > 0 && !unknown {
            output::line(format_args!("once your dialer has them, run: dnc leads confirm {id}"))?;
        }
        Ok(())
    })
}
