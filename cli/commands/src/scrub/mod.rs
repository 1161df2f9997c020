//! `dnc scrub`: reads a lead file locally, and sends only its phone numbers to the routers to be checked.

mod checker;
mod summary;
mod watch;

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_scrub::{Receipt, Scrub, ScrubMode, ScrubResults};
use tokio_util::sync::CancellationToken;

use self::checker::RouterChecker;
use crate::args::ClientArgs;
use crate::call::UserContext;
use crate::layout::{LayoutFlags, saved_layouts};
use crate::{connect, shutdown};

/// How long a scrub waits for a router before it starts.
const PATIENCE: std::time::Duration = std::time::Duration::from_secs(120);

/// Arguments of `dnc scrub`.
#[derive(clap::Args)]
pub struct ScrubArgs {
    /// The lead file: CSV or other delimited text, an Excel workbook, or one of these compressed. `-` reads standard
    /// input.
    #[arg(required_unless_present = "watch")]
    file: Option<PathBuf>,
    /// Directory for the clean file, the blocked file and the receipt. It is created if necessary.
    #[arg(long, value_name = "DIR", required_unless_present = "dry_run")]
    out: Option<PathBuf>,
    /// Keep a row that has a CLEAR number, and empty its other numbers.
    #[arg(long, conflicts_with = "annotate")]
    blank_blocked: bool,
    /// Write one file with added verdict columns, instead of a clean and a blocked file.
    #[arg(long)]
    annotate: bool,
    /// Do not escape cells that a spreadsheet would run as formulas.
    #[arg(long)]
    verbatim: bool,
    /// Also block the rows that the file's opt-in, consent and status columns mark. A do-not-call column always applies.
    #[arg(long)]
    apply_do_not_call: bool,
    #[command(flatten)]
    layout_flags: LayoutFlags,
    /// Brand that the calls are for. Opt-outs limited to another brand do not apply.
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    brand: String,
    /// Campaign that the calls belong to. Opt-outs limited to another campaign do not apply.
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    campaign: String,
    #[command(flatten)]
    call_kind: super::policy::CallKindArgs,
    /// Add columns with each number's time zones and weekly calling window. A scrub never blocks a row by the hour.
    #[arg(long)]
    with_hours: bool,
    /// Add the column dnc_warnings, with what the consent and state rules policies found in each clean row.
    #[arg(long)]
    with_warnings: bool,
    /// Mark the scrub as in use, so that dnc keeps checking its clean numbers. See `dnc leads`.
    #[arg(long, conflicts_with_all = ["watch", "dry_run"])]
    in_use: bool,
    /// Person or system that scrubs, for the receipt and the audit log. Default: your login name.
    #[arg(long = "by", alias = "checked-by", value_name = "NAME")]
    checked_by: Option<String>,
    /// Show how the file would be read. Needs no cluster.
    #[arg(long, conflicts_with = "watch")]
    dry_run: bool,
    /// Delete the results of an earlier scrub in the --out directory first.
    #[arg(long, conflicts_with = "watch")]
    overwrite: bool,
    /// Scrub each file that is dropped into this directory, until interrupted. The file and its results go to a new
    /// subdirectory of --out.
    #[arg(long, value_name = "DIR", conflicts_with = "file")]
    watch: Option<PathBuf>,
    /// With --watch: how long a file must be unchanged before it counts as complete.
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    settle: u64,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Scrubs the file, or watches the directory.
pub fn run(args: ScrubArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let Some(path) = &args.file else { return watch::run(&args).await };
        let mut input = open_input(path)?;
        if args.dry_run {
            let (_, saved) = args.layout_flags.connect(&args.client_args, true).await?;
            let preview = dnc_scrub::preview(&args.settings(path, saved), input)?;
            args.client_args.output.print(&preview, summary::print_preview)?;
            return Ok(ExitCode::SUCCESS);
        }
        let out = args.out.as_deref().context("--out is required")?;
        prepare_out_dir(out, &input, args.overwrite)?;
        let client = connect(&args.client_args)?;
        let saved = saved_layouts(&client, PATIENCE).await?;
        let mut settings = args.settings(path, saved);
        crate::layout::ask(&settings.file_name, &mut input, &mut settings.read_options, Some(&client)).await?;
        let ScrubOutcome { receipt, is_unchecked } =
            scrub(settings, input, out, &client, &shutdown::on_signals()?).await?;
        summary::print_receipt(&receipt, out, args.client_args.output)?;
        Ok(ExitCode::from(u8::from(receipt.numbers_unknown > 0 || is_unchecked)))
    })
}

/// Opens the input. A pipe is copied to a temporary file, because it is read more than once.
fn open_input(path: &Path) -> Result<File> {
    let error_context = || format!("cannot read {}", path.display());
    let mut file =
        File::open(if path.as_os_str() == "-" { Path::new("/dev/stdin") } else { path }).with_context(error_context)?;
    if file.metadata().with_context(error_context)?.is_file() {
        return Ok(file);
    }
    let mut copy = tempfile::tempfile().context("cannot create a temporary file")?;
    std::io::copy(&mut file, &mut copy).with_context(error_context)?;
    Ok(copy)
}

/// Creates the directory, and makes sure that no earlier result in it can be mistaken for one of this scrub.
fn prepare_out_dir(out: &Path, input: &File, overwrite: bool) -> Result<()> {
    std::fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    let input = input.metadata()?;
    let earlier =
        ScrubResults::FILE_NAMES.map(|name| out.join(name)).into_iter().filter(|path| path.symlink_metadata().is_ok());
    let earlier: Vec<PathBuf> = earlier.collect();
    for path in &earlier {
        let is_input =
            path.metadata().is_ok_and(|metadata| (metadata.dev(), metadata.ino()) == (input.dev(), input.ino()));
        ensure!(!is_input, "{} is the input; choose another directory for --out", path.display());
    }
    for path in &earlier {
        ensure!(
            overwrite,
            "{} already exists; choose another directory for --out, or pass --overwrite",
            path.display()
        );
        std::fs::remove_file(path).with_context(|| format!("cannot delete {}", path.display()))?;
    }
    Ok(())
}

struct ScrubOutcome {
    receipt: Receipt,
    /// Whether it was marked as in use, but its first check failed.
    is_unchecked: bool,
}

/// Scrubs one file into a directory that has no results yet.
async fn scrub(
    scrub: Scrub,
    input: File,
    out: &Path,
    client: &Client,
    stop: &CancellationToken,
) -> Result<ScrubOutcome> {
    let (directory, is_in_use) = (out.to_owned(), scrub.keeps_clean_numbers);
    let (stop, checker) = (stop.clone(), Arc::new(RouterChecker::new(client, &scrub)));
    let work = move || {
        let (handle, before) = (input.try_clone()?, input.metadata()?);
        let bar = super::bar::bytes(before.len());
        let results = scrub.run(input, &directory, checker, &stop, &mut |bytes| bar.set_position(bytes));
        bar.finish_and_clear();
        let after = handle.metadata()?;
        let is_unchanged = (after.len(), after.modified()?) == (before.len(), before.modified()?);
        ensure!(is_unchanged, "{} changed during the scrub; scrub it again when it is complete", scrub.file_name);
        Ok(results?)
    };
    let mut results: ScrubResults = tokio::task::spawn_blocking(work).await??;
    let record_scrub = async |receipt: &Receipt| crate::upload::record(client, receipt.to_record()).await;
    let (mut record, mut is_unchecked) = (None, false);
    // This comes before the results, so that no dialer gets a list that dnc does not watch.
    if is_in_use && results.clean_numbers.as_ref().is_none_or(|clean| !clean.numbers().is_empty()) {
        let numbers = results.clean_numbers.take();
        let numbers = numbers.context("a lead list in use can have 2,000,000 clean numbers; split the file")?;
        let id = &record.insert(record_scrub(&results.receipt).await).import_id;
        ensure!(!id.is_empty(), "the scrub has no history record, so it cannot be marked as in use; run it again");
        let list = client.use_local_scrub(id, numbers.batches().map(Into::into).collect()).await;
        let list = list.user_context("failed to mark the scrub as in use")?;
        crate::output::note(crate::leads::describe(&list));
        is_unchecked = crate::leads::report_problems(&[list]);
    }
    let directory = out.to_owned();
    let published = tokio::task::spawn_blocking(move || results.publish(&directory)).await?;
    let receipt = published.with_context(|| format!("cannot write the results to {}", out.display()))?;
    let record = match record {
        Some(record) => record,
        None => record_scrub(&receipt).await,
    };
    crate::upload::print_notes(&record.diagnostics);
    Ok(ScrubOutcome { receipt, is_unchecked })
}

impl ScrubArgs {
    fn settings(&self, path: &Path, saved: Vec<dnc_files::Layout>) -> Scrub {
        let mut read_options = self.layout_flags.options(dnc_files::FileKind::Leads, saved);
        read_options.layout.applies_flags = self.apply_do_not_call;
        Scrub {
            id: dnc_scrub::new_id(),
            file_name: path.file_name().unwrap_or_default().to_string_lossy().into(),
            read_options,
            mode: match (self.annotate, self.blank_blocked) {
                (true, _) => ScrubMode::Annotate,
                (false, true) => ScrubMode::BlankBlocked,
                (false, false) => ScrubMode::Split,
            },
            max_output_bytes: u64::MAX,
            max_tables: usize::MAX,
            keeps_clean_numbers: self.in_use,
            verbatim: self.verbatim,
            checked_by: self.checked_by.clone().unwrap_or_else(crate::author::login_name),
            brand: self.brand.clone(),
            campaign: self.campaign.clone(),
            call: self.call_kind.options(),
            with_hours: self.with_hours,
            with_warnings: self.with_warnings,
        }
    }
}
