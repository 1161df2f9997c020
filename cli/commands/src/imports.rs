//! `dnc imports`: lists past imports and scrubs, and undoes an import.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::Subcommand;
use dnc_client::Client;
use dnc_core::base::digits::thousands;
use dnc_core::shard::job::JobKind;
use dnc_files::Layout;
use dnc_proto::v1::{ImportRecord, ListImportRecordsRequest};
use serde_json::Value;

use crate::args::ClientArgs;
use crate::encryption::EncryptionArgs;
use crate::{call, call_and_print, output, sanitize, undo};

/// Arguments of `dnc imports`.
#[derive(clap::Args)]
pub struct ImportsArgs {
    #[command(subcommand)]
    command: ImportsCommand,
}

#[derive(Subcommand)]
enum ImportsCommand {
    /// List imports and scrubs, newest first.
    List(ImportsListArgs),
    /// Show the record of an import, or of a scrub with its receipt.
    Show(ImportsShowArgs),
    /// Download the results of an uploaded scrub again, as a zip file.
    Download(ImportsDownloadArgs),
    /// Undo an import of opt-outs, removals or exemptions, and restore what it alone ended; or withdraw a call log.
    ///
    /// Other opt-outs and revocations stay. To resume an interrupted undo, run the command again.
    Undo(undo::UndoImportArgs),
    /// Confirm that a large removal of opt-outs was intended.
    Confirm(ImportsShowArgs),
    /// Declare that the rejected and skipped rows of a call log were not outbound calls, or settle its notes or a request.
    Dismiss(undo::DismissRowsArgs),
}

#[derive(clap::Args)]
struct ImportsListArgs {
    /// List only this kind of job.
    #[arg(long, value_parser = JobKind::PUBLIC.map(JobKind::as_str))]
    kind: Option<String>,
    /// Maximum number of records, up to 1,000.
    #[arg(long, value_name = "COUNT", default_value_t = 20)]
    limit: u32,
    /// Continue after an earlier page.
    #[arg(long)]
    cursor: Option<String>,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct ImportsShowArgs {
    /// ID from `dnc imports list`.
    id: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct ImportsDownloadArgs {
    /// ID from `dnc imports list`.
    id: String,
    /// The zip file to write, or `-` for standard output.
    file: PathBuf,
    #[command(flatten)]
    encryption: EncryptionArgs,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub fn run(args: ImportsArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            ImportsCommand::List(args) => list(args).await.map(|()| ExitCode::SUCCESS),
            ImportsCommand::Show(args) => show(args).await.map(|()| ExitCode::SUCCESS),
            ImportsCommand::Download(args) => download(args).await.map(|()| ExitCode::SUCCESS),
            ImportsCommand::Confirm(args) => confirm(args).await.map(|()| ExitCode::SUCCESS),
            ImportsCommand::Dismiss(args) => args.run().await,
            ImportsCommand::Undo(args) => args.run().await,
        }
    })
}

async fn confirm(args: ImportsShowArgs) -> Result<()> {
    let patch = dnc_proto::v1::TenantSettingsPatch { confirm_removal: Some(args.id), ..Default::default() };
    let send = async |client: &Client| client.patch_tenant_settings(patch).await;
    call_and_print(&args.client_args, "failed to confirm the removal", send, |_| output::line("removal confirmed"))
        .await
        .map(drop)
}

async fn list(args: ImportsListArgs) -> Result<()> {
    let request = ListImportRecordsRequest {
        kind: args.kind.unwrap_or_default(),
        limit: args.limit,
        cursor: args.cursor.unwrap_or_default(),
    };
    let send = async |client: &Client| client.list_import_records(request).await;
    let page = call(&args.client_args, "failed to list the imports", send).await?;
    args.client_args.output.print_list(&page, &page.records, |page| print_table(&page.records))?;
    if !page.cursor.is_empty() {
        output::note(format_args!("for older records, add --cursor {}", page.cursor));
    }
    Ok(())
}

fn print_table(records: &[ImportRecord]) -> Result<()> {
    if records.is_empty() {
        return output::line("no imports or scrubs were found");
    }
    let row = |record: &ImportRecord| {
        let ImportRecord { import_id, started_at, kind, state, author, key, file_name, .. } = record;
        let by = if author.is_empty() { key } else { author };
        [import_id, started_at, kind, state, by, file_name, &counts(record)].map(String::from)
    };
    let header = ["ID", "STARTED", "KIND", "STATE", "BY", "FILE", "COUNTS"];
    output::Table::new(&header, records.iter().map(row)).optional(&["BY", "COUNTS", "KIND"]).print()
}

async fn show(args: ImportsShowArgs) -> Result<()> {
    let send = async |client: &Client| client.get_import_record(&args.id).await;
    call_and_print(&args.client_args, "failed to read the record", send, |record| print_record(record.clone())).await
}

fn print_record(record: ImportRecord) -> Result<()> {
    let counts = counts(&record);
    let undo = record.undo.unwrap_or_default();
    let layout = serde_json::from_str::<Layout>(&record.layout).map(|layout| {
        let filters = layout.filters.iter().map(|filter| format!("only rows where {filter}"));
        let columns = layout.meanings().into_iter().map(|(name, meaning)| format!("{name} = {meaning}"));
        columns.chain(filters).collect::<Vec<_>>().join("; ")
    });
    let receipt =
        serde_json::from_str::<Value>(&record.receipt).ok().filter(|_| record.kind == JobKind::Scrub.as_str());
    let fields = [
        ("ID", record.import_id),
        ("kind", record.kind),
        ("state", record.state),
        ("by", record.author),
        ("key", record.key),
        ("started", record.started_at),
        ("finished", record.finished_at),
        ("file", record.file_name),
        ("SHA-256", record.sha256),
        (if record.replace { "replaced source" } else { "source" }, record.source),
        ("layout name", record.layout_name),
        ("layout", layout.unwrap_or(record.layout)),
        ("counts", counts),
        ("undone", undo.started_at),
        ("undone by", undo.undone_by),
        ("undone with key", undo.key),
        ("undo reason", undo.reason),
    ];
    output::nonempty_fields(fields)?;
    let lines = receipt.map(|receipt| format!("receipt: {receipt:#}")).unwrap_or_default();
    lines.lines().try_for_each(|line| output::line(sanitize(line)))
}

async fn download(args: ImportsDownloadArgs) -> Result<()> {
    let send = async |client: &Client| client.download_scrub_results(&args.id).await;
    let stream = call(&args.client_args, "failed to download the results", send).await?;
    let writer = args.encryption.create_writer(Some(args.file))?;
    writer.write_stream(stream, |message| message.chunk, args.client_args.output).await
}

fn counts(record: &ImportRecord) -> String {
    let counts = record.counts.iter().map(|item| format!("{} {}", thousands(item.count), item.name.replace('_', " ")));
    counts.collect::<Vec<_>>().join(", ")
}
