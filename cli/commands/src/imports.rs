//! `dnc imports`: lists past imports and scrubs, and undoes an import.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Subcommand;
use dnc_core::base::digits::thousands;
use dnc_core::shard::job::JobKind;
use dnc_files::Layout;
use dnc_proto::v1::{ImportRecord, ListImportRecordsRequest};
use serde_json::Value;

use crate::args::{ClientArgs, OutputFormat};
use crate::encryption::EncryptionArgs;
use crate::{connect, output, sanitize, undo, user_error};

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
    /// Undo an opt-out or exemption import, and restore the exemptions that it alone ended; or withdraw a call log.
    ///
    /// Other opt-outs and revocations stay. To resume an interrupted undo, run the command again.
    Undo(undo::UndoImportArgs),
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
            ImportsCommand::Dismiss(args) => args.run().await,
            ImportsCommand::Undo(args) => args.run().await,
        }
    })
}

async fn list(args: ImportsListArgs) -> Result<()> {
    let (kind, cursor) = (args.kind.unwrap_or_default(), args.cursor.unwrap_or_default());
    let request = ListImportRecordsRequest { kind, limit: args.limit, cursor };
    let page = connect(&args.client_args)?.list_import_records(request).await;
    let page = page.map_err(user_error).context("failed to list the imports")?;
    let row = |record: &ImportRecord| {
        let ImportRecord { import_id, started_at, kind, state, author, key, file_name, .. } = record;
        let by = if author.is_empty() { key } else { author };
        [import_id, started_at, kind, state, by, file_name, &counts(record)].map(|cell| sanitize(cell)).to_vec()
    };
    match args.client_args.output {
        OutputFormat::Text if page.records.is_empty() => output::line("no imports or scrubs were found")?,
        OutputFormat::Text => {
            let rows: Vec<_> = page.records.iter().map(row).collect();
            output::table(&["ID", "STARTED", "KIND", "STATE", "BY", "FILE", "COUNTS"], &rows)?;
        }
        format => output::list(format, &page, &page.records)?,
    }
    if !page.cursor.is_empty() {
        output::note(format_args!("for older records, add --cursor {}", page.cursor));
    }
    Ok(())
}

async fn show(args: ImportsShowArgs) -> Result<()> {
    let record = connect(&args.client_args)?.get_import_record(&args.id).await;
    let record = record.map_err(user_error).context("failed to read the record")?;
    if !matches!(args.client_args.output, OutputFormat::Text) {
        return output::json(&record);
    }
    let (counts, undo) = (counts(&record), record.undo.unwrap_or_default());
    let layout = serde_json::from_str::<Layout>(&record.layout).map(|layout| {
        let filters = layout.filters.iter().map(|filter| format!("only rows where {filter}"));
        let columns = layout.meanings().into_iter().map(|(name, meaning)| format!("{name} = {meaning}"));
        Vec::from_iter(columns.chain(filters)).join("; ")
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
    output::fields(
        fields.into_iter().filter(|(_, text)| !text.is_empty()).map(|(name, text)| (name, sanitize(&text))),
    )?;
    let lines = receipt.map(|receipt| format!("receipt: {receipt:#}")).unwrap_or_default();
    lines.lines().try_for_each(|line| output::line(sanitize(line)))
}

async fn download(args: ImportsDownloadArgs) -> Result<()> {
    let client = connect(&args.client_args)?;
    let stream = client.download_scrub_results(&args.id).await;
    let stream = stream.map_err(user_error).context("failed to download the results")?;
    let writer = args.encryption.create_writer(Some(args.file))?;
    writer.write_stream(stream, |message| message.chunk, args.client_args.output).await
}

fn counts(record: &ImportRecord) -> String {
    let counts = record.counts.iter().map(|item| format!("{} {}", thousands(item.count), item.name.replace('_', " ")));
    counts.collect::<Vec<_>>().join(", ")
}
