//! `dnc calls`: imports a dialer's call log, and lists its violations: the calls that no check allowed. An omission is
//! a warning that audit records may be missing.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_compliance::CallLog;
use dnc_files::FileKind;
use dnc_proto::v1::{ExportViolationsRequest, ListViolationsRequest, Violation};

use super::audit::omissions::OmissionWarnings;
use super::encryption::EncryptionArgs;
use super::report::PeriodArgs;
use super::suppress::EXIT_PARTIAL;
use super::upload::BATCH_RETRY_TIMEOUT;
use super::{connect, rejects, sanitize, user_error};
use crate::args::{ClientArgs, OutputFormat};
use crate::layout::LayoutFlags;
use crate::output::{self, thousands};

/// Arguments of `dnc calls`.
#[derive(clap::Args)]
pub struct CallsArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Record the calls in a dialer's call log (CDR), each with its verdict at the time of the call.
    ///
    /// Import soon after the calls: a call cannot be determined once the list versions of its time are deleted.
    /// Importing a file again counts no call twice. Exit codes: 0 on success, 1 if some rows were rejected, 2 on
    /// failure.
    Import(Box<ImportArgs>),
    /// List the violations of a period, oldest first, or export all of them as CSV.
    Violations(Box<ViolationsArgs>),
}

#[derive(clap::Args)]
struct ImportArgs {
    /// Call log (CSV, .xlsx, JSON, or one of these compressed) with the called number and the time of each call.
    file: PathBuf,
    #[command(flatten)]
    layout_flags: LayoutFlags,
    /// A value for the rows that have none, such as telemarketer=Acme or prerecorded=no. Repeatable.
    #[arg(long, value_name = "FIELD=VALUE")]
    set: Vec<String>,

    /// Write the invalid rows to this file, with the reason in the last column.
    #[arg(long, value_name = "FILE")]
    rejects: Option<PathBuf>,
    /// Read the file and show what each column means, without recording anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct ViolationsArgs {
    /// Write all of them to this CSV file, or to standard output with `-`.
    file: Option<PathBuf>,
    #[command(flatten)]
    period: PeriodArgs,
    /// List the calls that cannot be determined, instead of the violations.
    #[arg(long)]
    undetermined: bool,
    /// List the calls that were or may have been outside the calling hours or without consent, whether or not that is
    /// enforced.
    #[arg(long, conflicts_with = "undetermined")]
    policy_warnings: bool,
    /// Number of results to show, 1 to 10000.
    #[arg(long, value_name = "N", default_value_t = 100, conflicts_with = "file", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: u32,
    /// Continue from the cursor that the previous page printed.
    #[arg(long, value_name = "CURSOR", default_value = "", conflicts_with = "file")]
    cursor: String,
    /// Fail if records have expired, were erased, fall into a gap or are not archived yet.
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    encryption: EncryptionArgs,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub fn run(args: CallsArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            Command::Import(args) => args.run().await,
            Command::Violations(args) => args.run().await.map(|()| ExitCode::SUCCESS),
        }
    })
}

impl ImportArgs {
    async fn run(self) -> Result<ExitCode> {
        if let Some(path) = &self.rejects {
            rejects::prepare(path, std::slice::from_ref(&self.file))?;
        }
        let (file, _) = self.layout_flags.open(&self.file, FileKind::Calls, &self.client_args, self.dry_run).await?;
        let client = connect(&self.client_args)?.with_patience(BATCH_RETRY_TIMEOUT);
        let log = CallLog {
            file,
            defaults: self.set,
            dry_run: self.dry_run,
            max_reject_bytes: rejects::max_bytes(self.rejects.as_deref()),
        };
        let send = |calls| async {
            let sent = client.report_calls(calls).await.map_err(user_error);
            sent.context("the import did not finish; run the same command again (no call counts twice)")
        };
        let (mut result, job) = log.import(send).await?;
        if let Some((mut start, finish)) = job {
            start.author = std::env::var("USER").unwrap_or_default();
            let record = super::upload::record(&client, (start, finish)).await;
            result.import_id = record.import_id;
            result.notes.extend(dnc_diagnostic::messages(&record.diagnostics));
            result.diagnostics.extend(record.diagnostics);
        }
        let rows = std::mem::take(&mut result.rejects);
        if let Some(path) = self.rejects.filter(|_| !rows.is_empty()) {
            std::io::Write::write_all(&mut rejects::create(&path)?, rows.as_bytes())
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
        let code = ExitCode::from(if result.rejected > 0 { EXIT_PARTIAL } else { 0 });
        if self.client_args.output != OutputFormat::Text {
            return output::json(&result).map(|()| code);
        }
        let columns: Vec<String> =
            result.columns.iter().map(|item| format!("{} = {}", item.name, item.meaning)).collect();
        output::note(format_args!("read as: {}", sanitize(&columns.join("; "))));
        crate::advice::notes(&result.diagnostics, &result.notes).iter().for_each(output::note);
        for item in &result.lines {
            let error = item.diagnostic.as_ref().map_or(item.error.clone(), crate::advice::render);
            output::line(format_args!("line {}: {error}", item.line))?;
        }
        let (count, action) =
            if self.dry_run { (result.valid, "that would be recorded") } else { (result.applied, "recorded") };
        output::line(format_args!(
            "calls {action}: {}; rows rejected: {}",
            thousands(count),
            thousands(result.rejected)
        ))?;
        Ok(code)
    }
}

impl ViolationsArgs {
    async fn run(self) -> Result<()> {
        let ((start_date, end_date), undetermined, policy_warnings) =
            (self.period.dates()?, self.undetermined, self.policy_warnings);
        let (client, omissions) = (connect(&self.client_args)?, OmissionWarnings::default());
        if let Some(file) = self.file {
            let stream = client
                .export_violations(ExportViolationsRequest { start_date, end_date, undetermined, policy_warnings })
                .await;
            let stream = stream.map_err(user_error).context("failed to export the violations")?;
            return omissions
                .write_export(
                    stream,
                    self.strict,
                    || self.encryption.create_writer(Some(file)),
                    self.client_args.output,
                )
                .await;
        }
        let mut request = ListViolationsRequest {
            start_date,
            end_date,
            undetermined,
            policy_warnings,
            limit: self.limit,
            cursor: self.cursor,
        };
        let mut violations = Vec::new();
        loop {
            let page = client
                .list_violations(request.clone())
                .await
                .map_err(user_error)
                .context("failed to list the violations")?;
            page.omissions.into_iter().for_each(|omission| omissions.add(omission));
            (request.cursor, request.limit) = (page.cursor, request.limit.saturating_sub(page.violations.len() as u32));
            violations.extend(page.violations);
            if request.cursor.is_empty() || request.limit == 0 {
                break;
            }
        }
        let (cursor, omissions) =
            (Some(request.cursor).filter(|next| !next.is_empty()), omissions.finish(self.strict)?);
        match self.client_args.output {
            OutputFormat::Text => print_table(&violations),
            format => output::list(
                format,
                &serde_json::json!({ "violations": violations, "cursor": cursor, "omissions": omissions }),
                &violations,
            ),
        }?;
        if let Some(cursor) = cursor.filter(|_| self.client_args.output != OutputFormat::Json) {
            output::note(format_args!(
                "there may be more; continue with --cursor {cursor}, or name a file to export all"
            ));
        }
        Ok(())
    }
}

fn print_table(violations: &[Violation]) -> Result<()> {
    if violations.is_empty() {
        return output::line("none");
    }
    let row = |violation: &Violation| {
        let verdict = format!("{} {}", violation.verdict, violation.reasons.join(", "));
        [
            &violation.called_at,
            &violation.phone_number,
            &violation.kind,
            &verdict,
            &violation.call_id,
            &violation.call_record,
            &violation.check_record,
            &violation.amended_at,
        ]
        .map(|cell| sanitize(cell))
        .to_vec()
    };
    let header = ["CALLED AT", "NUMBER", "TYPE", "AT THE TIME", "CALL ID", "CALL RECORD", "CHECK RECORD", "AMENDED AT"];
    output::table(&header, &violations.iter().map(row).collect::<Vec<_>>())
}
