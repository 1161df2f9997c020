//! `dnc calls`: a dialer's call log, and the violations among its calls.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_compliance::CallLog;
use dnc_files::{ColumnMapping, Options};
use dnc_proto::v1::{ExportViolationsRequest, ListViolationsRequest, Violation};

use super::audit::omissions::Omissions;
use super::encryption::{Encryption, refuse_encrypted};
use super::report::Period;
use super::suppress::parts::PATIENCE;
use super::suppress::{IN_PART, lines};
use super::{client, explain, plain, rejects};
use crate::args::{Caller, Output};
use crate::output::{self, thousands};

/// The most bytes of a `--rejects` file, which is kept in memory.
const MAX_REJECT_BYTES: usize = 256 << 20;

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
    /// Import soon after the calls: a call cannot be determined once the list versions of its time are deleted. Importing
    /// a file again counts no call twice. Exit codes: 0 on success, 1 if some rows were rejected, 2 on failure.
    Import(Import),
    /// List the violations of a period, oldest first, or export all of them as CSV.
    Violations(Violations),
}

#[derive(clap::Args)]
struct Import {
    /// Call log (CSV, .xlsx, JSON, or one of these compressed) with the called number and the time of each call.
    file: PathBuf,
    /// Time zone of the times that name none, such as America/Chicago. Required if the file has such times.
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// Read a column, by name or position, as a field, such as phone_number=Dialed or called_at=3. Repeatable.
    #[arg(long, value_name = "FIELD=COLUMN")]
    column: Vec<ColumnMapping>,
    /// A value for the rows that have none, such as telemarketer=Acme or prerecorded=no. Repeatable.
    #[arg(long, value_name = "FIELD=VALUE")]
    set: Vec<String>,
    /// Calling code for numbers that have none, such as 44.
    #[arg(long, value_name = "CODE", default_value_t = 1)]
    default_country: u16,
    /// Write the invalid rows to this file, with the reason in the last column.
    #[arg(long, value_name = "FILE")]
    rejects: Option<PathBuf>,
    /// Read the file and show what each column means, without recording anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
struct Violations {
    /// Write all of them to this CSV file, or to standard output with `-`.
    file: Option<PathBuf>,
    #[command(flatten)]
    period: Period,
    /// List the calls that cannot be determined, instead of the violations.
    #[arg(long)]
    undetermined: bool,
    /// List the calls that were or may have been outside the calling hours or without consent, whether or not that is enforced.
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
    encryption: Encryption,
    #[command(flatten)]
    caller: Caller,
}

/// Runs the subcommand.
pub fn run(asked: CallsArgs) -> crate::Run {
    Box::pin(async move {
        match asked.command {
            Command::Import(asked) => asked.run().await,
            Command::Violations(asked) => asked.run().await.map(|()| ExitCode::SUCCESS),
        }
    })
}

impl Import {
    async fn run(self) -> Result<ExitCode> {
        refuse_encrypted(&self.file)?;
        if let Some(path) = &self.rejects {
            rejects::prepare(path, std::slice::from_ref(&self.file))?;
        }
        let (client, (name, content)) = (client(&self.caller)?.with_patience(PATIENCE), lines::open(&self.file)?);
        let log = CallLog {
            name,
            content,
            reading: Options { default_country: self.default_country, ..Options::default() },
            time_zone: self.time_zone.unwrap_or_default(),
            mappings: self.column,
            defaults: self.set,
            dry_run: self.dry_run,
            max_reject_bytes: if self.rejects.is_some() { MAX_REJECT_BYTES } else { 0 },
        };
        let send = |calls| async {
            let sent = client.report_calls(calls).await.map_err(explain);
            sent.context("the import did not finish; run the same command again (no call counts twice)")
        };
        let mut result = log.import(send).await?;
        let rows = std::mem::take(&mut result.rejects);
        if let Some(path) = self.rejects.filter(|_| !rows.is_empty()) {
            std::io::Write::write_all(&mut rejects::create(&path)?, rows.as_bytes())
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
        let code = ExitCode::from(if result.rejected > 0 { IN_PART } else { 0 });
        if self.caller.output != Output::Text {
            return output::json(&result).map(|()| code);
        }
        let columns: Vec<String> = result.columns.iter().map(|it| format!("{} = {}", it.name, it.meaning)).collect();
        output::note(format_args!("read as: {}", plain(&columns.join("; "))));
        crate::advice::notes(&result.diagnostics, &result.notes).iter().for_each(output::note);
        result.lines.iter().try_for_each(|it| output::line(format_args!("line {}: {}", it.line, it.error)))?;
        let (count, done) =
            if self.dry_run { (result.valid, "that would be recorded") } else { (result.applied, "recorded") };
        output::line(format_args!(
            "calls {done}: {}; rows rejected: {}",
            thousands(count),
            thousands(result.rejected)
        ))?;
        Ok(code)
    }
}

impl Violations {
    async fn run(self) -> Result<()> {
        let ((start_date, end_date), undetermined, policy_warnings) =
            (self.period.dates()?, self.undetermined, self.policy_warnings);
        let (client, omissions) = (client(&self.caller)?, Omissions::default());
        if let Some(file) = self.file {
            let pieces = client
                .export_violations(ExportViolationsRequest { start_date, end_date, undetermined, policy_warnings })
                .await;
            let pieces = pieces.map_err(explain).context("failed to export the violations")?;
            return omissions
                .receive(pieces, self.strict, || self.encryption.create(Some(file)), self.caller.output)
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
        let mut found = Vec::new();
        loop {
            let page = client
                .list_violations(request.clone())
                .await
                .map_err(explain)
                .context("failed to list the violations")?;
            page.omissions.into_iter().for_each(|omission| omissions.add(omission));
            (request.cursor, request.limit) = (page.cursor, request.limit.saturating_sub(page.violations.len() as u32));
            found.extend(page.violations);
            if request.cursor.is_empty() || request.limit == 0 {
                break;
            }
        }
        let (cursor, omissions) =
            (Some(request.cursor).filter(|next| !next.is_empty()), omissions.finish(self.strict)?);
        match self.caller.output {
            Output::Text => table(&found),
            how => output::list(
                how,
                &serde_json::json!({ "violations": found, "cursor": cursor, "omissions": omissions }),
                &found,
            ),
        }?;
        if let Some(cursor) = cursor.filter(|_| self.caller.output != Output::Json) {
            output::note(format_args!(
                "there may be more; continue with --cursor {cursor}, or name a file to export all"
            ));
        }
        Ok(())
    }
}

fn table(violations: &[Violation]) -> Result<()> {
    if violations.is_empty() {
        return output::line("none");
    }
    let row = |it: &Violation| {
        let verdict = format!("{} {}", it.verdict, it.reasons.join(", "));
        [
            &it.called_at,
            &it.phone_number,
            &it.kind,
            &verdict,
            &it.call_id,
            &it.call_record,
            &it.check_record,
            &it.amended_at,
        ]
        .map(|cell| plain(cell))
        .to_vec()
    };
    let head = ["CALLED AT", "NUMBER", "TYPE", "AT THE TIME", "CALL ID", "CALL RECORD", "CHECK RECORD", "AMENDED AT"];
    output::table(&head, &violations.iter().map(row).collect::<Vec<_>>())
}
