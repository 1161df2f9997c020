//! `dnc import`: imports list files into a registry as a new version. In the API, `objections` are failed safety
//! checks, and `dropped` counts the removed numbers.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use dnc_client::{Client, Error};
use dnc_proto::v1::{ImportHeader, ImportResult};

use super::progress::ImportProgressBar;
use super::{rejects, versions};
use crate::args::ClientArgs;
use crate::{UserContext, connect, output, user_error};

/// Further invalid lines are only counted.
const MAX_INVALID_LINES_SHOWN: usize = 20;

/// Arguments of `dnc import`.
#[derive(clap::Args)]
pub struct ListImportArgs {
    /// List files, plain or zipped: National DNC Registry downloads (flat text, XML or change lists), one number per
    /// line, CSV, Excel (.xlsx) or vCard.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Registry to import into.
    #[arg(long, value_name = "NAME", default_value = "federal")]
    registry: String,
    /// Date of the list. If a file's name also has a date, the older date is used.
    #[arg(long, value_name = "YYYY-MM-DD", default_value = "")]
    list_date: String,
    /// Area codes, countries or states that the files cover (201, +44, CA, TX), for files that do not declare their
    /// coverage.
    #[arg(long, value_name = "AREAS", value_delimiter = ',', conflicts_with = "everywhere")]
    covers: Vec<String>,
    /// The files cover the registry's whole country or state. Not allowed with files that declare their area codes.
    #[arg(long)]
    everywhere: bool,
    /// Number of invalid lines to allow. They are skipped and reported.
    #[arg(long, value_name = "N", default_value_t = 0)]
    max_bad_lines: u32,
    /// Write the invalid lines to this file, with the reason in the last column, so that you can fix and import them.
    #[arg(long, value_name = "FILE")]
    rejects: Option<PathBuf>,
    /// Read the files and show what would change, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Activate the list even if it fails a safety check: older than the active list, missing change files, too many
    /// additions or removals, or an empty area code.
    #[arg(long, conflicts_with = "dry_run")]
    force: bool,
    /// Add the numbers to the current list instead of replacing it. Only for partner, litigation and wireless lists. A
    /// litigation registry keeps these additions when its list is replaced.
    #[arg(long)]
    add: bool,
    /// Remove numbers that were added to a litigation list with --add.
    #[arg(long, conflicts_with_all = ["add", "list_date"])]
    remove: bool,
    /// Confirm that the publisher's list is unchanged. Without this, a federal or state file with the same numbers as
    /// an earlier one keeps the earlier date.
    #[arg(long)]
    confirm_unchanged: bool,
    /// File format: ftc_flat, digits, xml, csv, vcard, change or mapped. Overrides the registry's setting.
    #[arg(long, value_name = "FORMAT", default_value = "")]
    format: String,
    /// JSON file that describes the layout of the list files.
    #[arg(long, value_name = "FILE")]
    mapping: Option<PathBuf>,
    /// Phone number column: its name, or its position if there is no header. Separate several with commas. Every row is
    /// then imported, regardless of flag columns.
    #[arg(long = "phone-column", visible_alias = "csv-column", value_name = "NAME", default_value = "")]
    phone_column: String,
    /// Calling code for numbers that have none, such as 65.
    #[arg(long, value_name = "CODE", default_value_t = 0, hide_default_value = true)]
    default_country: u32,
    /// Number of digits in a national number of that country. Needed only if dnc does not know it.
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    national_digits: u32,
    #[command(flatten)]
    table: crate::layout::TableFlags,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Uploads the files and prints the result.
pub fn run(args: ListImportArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let total_bytes = total_bytes(&args.files)?;
        if let Some(path) = &args.rejects {
            rejects::prepare(path, &args.files)?;
        }
        let header = ImportHeader {
            registry: args.registry.clone(),
            list_date: args.list_date.clone(),
            covers: args.covers.clone(),
            covers_everywhere: args.everywhere,
            max_bad_lines: args.max_bad_lines,
            total_bytes,
            format: args.format.clone(),
            mapping: args.mapping.as_deref().map(read_mapping).transpose()?.unwrap_or_default(),
            csv_column: args.phone_column.clone(),
            default_country: args.default_country,
            national_digits: args.national_digits,
            force: args.force,
            add: args.add,
            remove: args.remove,
            confirm_unchanged: args.confirm_unchanged,
            dry_run: args.dry_run,
            rejects: args.rejects.is_some(),
            ..args.table.to_import_header()
        };
        let client = connect(&args.client_args)?;
        let progress = ImportProgressBar::new(total_bytes);
        let result = client.import(header.clone(), &args.files, |event| progress.update(&event)).await;
        progress.finish();
        if let Some(path) = &args.rejects {
            match &result {
                Ok(imported) => write_rejects(path, imported)?,
                Err(error) => write_rejects_after_failure(&client, error, header, &args.files, path).await,
            }
        }
        let context = match &result {
            // A router's own errors have a reason, and a connection that was never made is unavailable.
            Err(error)
                if error.diagnostic().is_none()
                    && error.status().is_some_and(|status| status.code() == tonic::Code::Unknown) =>
            {
                "the connection was lost, so the list may or may not be active; it is safe to repeat the import"
            }
            _ => "import failed",
        };
        let result = result.inspect_err(versions::print_failure_details).user_context(context)?;
        args.client_args.output.print(&result, print_result)?;
        Ok(ExitCode::SUCCESS)
    })
}

/// If an import failed because of invalid lines, repeats it as a dry run to write those lines to `path`.
async fn write_rejects_after_failure(
    client: &Client,
    error: &Error,
    header: ImportHeader,
    files: &[PathBuf],
    path: &Path,
) {
    if error.import_failure().is_none_or(|failure| failure.bad_lines.is_empty()) {
        return;
    }
    let dry_run = ImportHeader { dry_run: true, force: false, max_bad_lines: u32::MAX, ..header };
    let written = match client.import(dry_run, files, |_| {}).await {
        Ok(result) => write_rejects(path, &result),
        Err(error) => Err(user_error(error)),
    };
    if let Err(error) = written {
        output::note(format_args!("failed to write the rejects file: {error:#}"));
    }
}

fn write_rejects(path: &Path, result: &ImportResult) -> Result<()> {
    if !result.rejects.is_empty() {
        rejects::create(path)?
            .write_all(result.rejects.as_bytes())
            .with_context(|| format!("cannot write {}", path.display()))?;
        let omitted_note = match result.rejects_left_out {
            0 => String::new(),
            more => format!("; {} more were omitted (size limit or different columns)", output::thousands(more)),
        };
        output::note(format_args!("wrote the rejected lines to {}{omitted_note}", path.display()));
    } else if result.rejects_left_out > 0 {
        output::note("the rejected lines are too long for the rejects file; find them by their line numbers");
    }
    Ok(())
}

fn read_mapping(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

/// Returns the total size of the files. Fails if a path is not a regular file, before anything is uploaded.
fn total_bytes(files: &[PathBuf]) -> Result<u64> {
    let mut total = 0;
    for path in files {
        let metadata = std::fs::metadata(path).with_context(|| format!("cannot read {}", path.display()))?;
        ensure!(metadata.is_file(), "{} is not a file", path.display());
        total += metadata.len();
    }
    Ok(total)
}

fn print_result(result: &ImportResult) -> Result<()> {
    let thousands = output::thousands;
    for line in result.bad_lines.iter().take(MAX_INVALID_LINES_SHOWN) {
        output::line(crate::advice::render_invalid_line(line))?;
    }
    if result.failed > MAX_INVALID_LINES_SHOWN as u64 {
        output::line(format_args!("bad lines: {} total", thousands(result.failed)))?;
    }
    if result.kept_additions > 0 {
        output::line(format_args!("kept {} added with --add", output::counted(result.kept_additions, "number")))?;
    }
    for file in &result.files {
        let covers = if file.covers.is_empty() { "everything".to_owned() } else { file.covers.join(", ") };
        output::line(format_args!(
            "{}: {}, dated {}, covers {covers}, {}",
            file.name,
            file.format,
            file.list_date,
            output::counted(file.numbers, "number")
        ))?;
        if !file.read_as.is_empty() {
            output::line(format_args!("  read as: {}", file.read_as))?;
        }
    }
    for note in crate::advice::notes(&result.diagnostics, &result.notes) {
        output::line(note)?;
    }
    if result.dry_run {
        return print_dry_run(result);
    }
    output::line(format_args!(
        "{} version {} is active as of revision {}: {}, {} added, {} removed, {} unchanged, in {:.1} s{}",
        result.registry,
        result.version,
        result.revision,
        output::counted(result.numbers, "number"),
        thousands(result.added),
        thousands(result.dropped),
        thousands(result.unchanged),
        result.duration_ms as f64 / 1_000.0,
        if result.forced { ", forced" } else { "" }
    ))?;
    result.objections.iter().try_for_each(|objection| output::line(format_args!("forced: {}", objection.message)))
}

/// Prints what the import would change.
fn print_dry_run(result: &ImportResult) -> Result<()> {
    for preview in &result.previews {
        output::line(format_args!("preview of {}:", preview.name))?;
        if !preview.header.is_empty() {
            output::line(format_args!("  {}", preview.header))?;
        }
        for row in &preview.rows {
            output::line(format_args!("  {} {} {}", row.phone_number, row.action, row.at).to_string().trim_end())?;
        }
    }
    versions::print_area_changes(&result.areas)?;
    let unit = if result.kind == "changes" { "change" } else { "number" };
    for objection in &result.objections {
        output::line(format_args!("failed safety check: {}: {}", objection.message, objection.remedy))?;
    }
    crate::advice::force_alternative(&result.registry, &result.objections).into_iter().try_for_each(output::line)?;
    let hold_note =
        if result.objections.is_empty() { "" } else { "; this version would be held unless you pass --force" };
    output::line(format_args!(
        "dry run: {} read for {}, nothing was changed{hold_note}",
        output::counted(result.processed, unit),
        result.registry
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_the_missing_file() {
        let missing = PathBuf::from("no/such/file.txt");
        let error = format!("{:#}", total_bytes(&[missing]).unwrap_err());
        assert!(error.contains("no/such/file.txt"), "{error}");
    }
}
