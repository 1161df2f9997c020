//! `dnc reassigned`: exports the numbers to query in the Reassigned Numbers Database, and imports the answers.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_files::FileKind;
use dnc_imports::upload::Upload;
use dnc_proto::v1;
use serde_json::json;

use crate::advice::render;
use crate::args::ClientArgs;
use crate::atomic_output::AtomicOutput;
use crate::layout::LayoutFlags;
use crate::output::{self, thousands};
use crate::suppress::EXIT_PARTIAL;
use crate::upload::{Routers, from_engine_error, print_notes, print_undo_hint};
use crate::{connect, rejects, shutdown, user_error};

const FILE_PREFIX: &str = "reassigned-";

#[derive(clap::Args)]
pub struct ReassignedArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Write the number and date of each US exemption that has no current answer, as CSV files without a header.
    Export(Box<ExportArgs>),
    /// Record the answers, or a carrier's deactivations. A yes ends the exemptions up to the date that was asked about.
    Import(Box<ImportArgs>),
    /// Confirm that the customer on file has a disconnected number now, so that purchases exempt it again.
    ConfirmOwner(Box<ConfirmOwnerArgs>),
}

#[derive(clap::Args)]
struct ConfirmOwnerArgs {
    /// Phone number.
    number: String,
    /// Day of this person's first purchase that should count.
    #[arg(long, value_name = "YYYY-MM-DD")]
    since: String,
    /// How it was confirmed, for the evidence.
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Person who confirms it. Default: the API key's name, or your login name.
    #[arg(id = crate::author::ID, long = "by", alias = "recorded-by", value_name = "NAME", default_value = "")]
    recorded_by: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct ExportArgs {
    /// Directory for the files. It must not have an earlier export.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Rows in each file. The default is the FCC's limit.
    #[arg(long, value_name = "N", default_value_t = 250_000, value_parser = clap::value_parser!(u64).range(1..))]
    max_rows: u64,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct ImportArgs {
    /// Table (CSV, .xlsx, JSON) with the number, the date that was asked about, and yes, no or no_data.
    file: PathBuf,
    /// The file is a carrier's list of deactivated numbers. It ends their exemptions up to its date.
    #[arg(long)]
    deactivations: bool,
    /// Day of the query or of the deactivations. Required unless a column or the file's name has it.
    #[arg(long, value_name = "YYYY-MM-DD", default_value = "")]
    date: String,
    /// The reseller or carrier, and your company ID, for the evidence.
    #[arg(long, value_name = "TEXT", default_value = "")]
    source: String,
    /// Person or system that records the answers. Default: the API key's name, or your login name.
    #[arg(id = crate::author::ID, long = "by", alias = "recorded-by", value_name = "NAME", default_value = "")]
    recorded_by: String,
    #[command(flatten)]
    layout_flags: LayoutFlags,
    /// Write the invalid rows to this file, with the reason in the last column.
    #[arg(long, value_name = "FILE")]
    rejects: Option<PathBuf>,
    /// Show what would change, without changing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub fn run(args: ReassignedArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            Command::Export(args) => args.run().await.map(|()| ExitCode::SUCCESS),
            Command::Import(args) => args.run().await,
            Command::ConfirmOwner(args) => args.run().await.map(|()| ExitCode::SUCCESS),
        }
    })
}

impl ConfirmOwnerArgs {
    async fn run(self) -> Result<()> {
        let Self { number: phone_number, since, reason: source, recorded_by, client_args } = self;
        let answered_on = dnc_clock::today().to_string();
        let items = vec![v1::ReassignedAnswer { phone_number, answer: "new_owner".into(), answered_on, since }];
        let request = v1::RecordReassignedRequest { items, source, recorded_by, ..Default::default() };
        let send = async |client: &Client| client.record_reassigned(request).await;
        crate::call_and_print(&client_args, "failed to confirm the owner", send, |_| {
            output::line("confirmed; import or grant the purchase again")
        })
        .await
    }
}

async fn for_each_due(client: &Client, mut on_number: impl FnMut(v1::DueNumber)) -> Result<()> {
    let mut next = Some(String::new());
    while let Some(cursor) = next {
        let page = client.list_due_numbers(v1::ListDueNumbersRequest { cursor }).await.map_err(user_error)?;
        page.numbers.into_iter().for_each(&mut on_number);
        next = Some(page.cursor).filter(|cursor| !cursor.is_empty());
    }
    Ok(())
}

impl ExportArgs {
    /// Writes nothing until every shard has responded, so that a failure leaves no partial export.
    async fn run(self) -> Result<()> {
        let (client, dir) = (connect(&self.client_args)?, self.out.display());
        let entries = std::fs::create_dir_all(&self.out).and_then(|()| std::fs::read_dir(&self.out));
        let mut entries = entries.with_context(|| format!("cannot create {dir}"))?.flatten();
        ensure!(
            !entries.any(|entry| entry.file_name().to_string_lossy().starts_with(FILE_PREFIX)),
            "{dir} has an earlier export; delete it, or choose another directory"
        );
        let (mut texts, mut rows) = (Vec::<String>::new(), 0);
        for_each_due(&client, |v1::DueNumber { phone_number, since }| {
            let index = (rows / self.max_rows) as usize;
            texts.resize(index + 1, String::new());
            texts[index] += &format!("{},{since}\n", phone_number.trim_start_matches("+1"));
            rows += 1;
        })
        .await?;
        let (today, mut files) = (jiff::Zoned::now().date(), Vec::new());
        for (part, text) in (1..).zip(texts) {
            let mut file = AtomicOutput::create(Some(self.out.join(format!("{FILE_PREFIX}{today}-part{part}.csv"))))?;
            file.write(text.as_bytes())?;
            files.extend(file.finish()?);
        }
        let files: Vec<String> = files.iter().map(|path| path.display().to_string()).collect();
        self.client_args.output.print(&json!({ "rows": rows, "files": files }), |_| {
            files.iter().try_for_each(output::line)?;
            output::line(format_args!("numbers and dates that are due for a query: {}", thousands(rows)))
        })
    }
}

impl ImportArgs {
    async fn run(self) -> Result<ExitCode> {
        let Self { deactivations, date, source, recorded_by, dry_run, .. } = self;
        let job =
            v1::UploadReassignedHeader { deactivations, date, source, recorded_by, dry_run, ..Default::default() };
        let reject_path = self.rejects.as_deref();
        reject_path.map_or(Ok(()), |path| rejects::prepare(path, std::slice::from_ref(&self.file)))?;
        let kind = if deactivations { FileKind::Deactivations } else { FileKind::Reassigned };
        let (mut file, client) = self.layout_flags.open(&self.file, kind, &self.client_args, false).await?;
        crate::layout::ask(&file.name, &mut file.content, &mut file.read_options, client.as_ref()).await?;
        let stop = shutdown::on_signals()?;
        let routers = Routers::new(client.clone(), stop.clone());
        let mut upload = Upload::new(&routers, stop, rejects::max_bytes(reject_path));
        let result = upload.apply_reassigned(file, &job, usize::MAX).await.map_err(from_engine_error);
        let tally = &mut upload.tally;
        if result.is_err() && !tally.import_id.is_empty() {
            output::warning(
                "the import did not finish, so some exemptions may still apply; run the same command again",
            );
        }
        let (layout, answers) = result?;
        let columns = layout.meanings().into_iter().map(|(name, meaning)| format!("{name} = {meaning}"));
        print_notes(&dnc_files::reading_notes(columns.reduce(|all, next| format!("{all}; {next}"))));
        print_notes(&tally.notes);
        rejects::write(reject_path, &mut tally.rejects)?;
        for failure in &tally.failures {
            output::warning(format_args!("line {} is NOT APPLIED: {}", failure.line, render(&failure.error)));
        }
        let ended = tally.effect.map_or(tally.consents_ended, |effect| effect.exemptions_ended);
        let rejected = tally.rejected;
        let document = json!({
            "answers": answers, "exemptions_ended": ended, "rejected": rejected, "import_id": tally.import_id,
        });
        self.client_args.output.print(&document, |_| {
            let verb = if dry_run { "that would end" } else { "ended" };
            output::line(format_args!(
                "answers: {}; exemptions {verb}: {}; invalid rows: {}",
                thousands(answers),
                thousands(ended),
                thousands(rejected)
            ))
        })?;
        print_undo_hint(tally);
        if let Some(client) = client.filter(|_| !dry_run && !deactivations) {
            let mut due = 0;
            match for_each_due(&client, |_| due += 1).await {
                Ok(()) if due == 0 => {}
                Ok(()) => output::warning(format_args!(
                    "numbers and dates that are still due for a query: {}",
                    thousands(due)
                )),
                Err(error) => output::warning(format_args!("cannot count the numbers that are still due: {error:#}")),
            }
        }
        Ok(ExitCode::from(if rejected > 0 { EXIT_PARTIAL } else { 0 }))
    }
}
