//! `dnc exempt import`: grants the exemptions (business relationships or consent that override a listing) in a file.
//! With `--replace`, it also withdraws those of the same source system that the file omits. The API calls an
//! exemption's legal basis `ground`.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use dnc_client::{Client, Error};
use dnc_optouts::file::ColumnMapping;
use dnc_optouts::file::exemptions::{self, ExemptionFile, ExemptionRow, ReadOptions};
use dnc_optouts::file::replace::{self, Withdrawals};
use dnc_proto::v1::{BulkExemptionsResponse, BulkGrantExemptionsRequest, GrantExemptionRequest, WriteOutcome};
use futures::{StreamExt, stream};
use jiff::Zoned;
use serde_json::json;

use super::BasisArg;
use super::search::RemoteExemptions;
use crate::args::{ClientArgs, OutputFormat};
use crate::encryption::reject_encrypted;
use crate::rejects::RejectFile;
use crate::suppress::batch_size::BatchSize;
use crate::suppress::upload::{BATCH_RETRY_TIMEOUT, send_batches, with_drain_timeout};
use crate::suppress::{EXIT_PARTIAL, lines};
use crate::{bar, connect, output, rejects, shutdown, user_error};

/// The most failed rows that are reported individually.
const MAX_REPORTED_ROWS: usize = 20;
/// The size limit for the text in one request. A retry resends the whole batch, so a slow cluster must be able to write
/// it within one deadline.
const MAX_BATCH_BYTES: usize = 2 << 20;

#[derive(clap::Args)]
pub struct ExemptImportArgs {
    /// Input table (CSV, .xlsx) with the columns phone_number and purchase_date, inquiry_date or consent_date.
    file: PathBuf,
    /// System that the file comes from, such as a store or CRM. Use the same name for each import.
    #[arg(long, value_name = "NAME")]
    source: String,
    /// Person or system that records the exemptions.
    #[arg(long, value_name = "NAME")]
    granted_by: String,
    /// Basis for the dates in the `since` column, for rows without a `ground` value.
    #[arg(long = "basis", visible_alias = "ground", value_name = "BASIS", value_enum)]
    basis: Option<BasisArg>,
    /// Read a column of another name as a field, such as purchase_date=Closed. Repeatable.
    #[arg(long, value_name = "FIELD=COLUMN")]
    column: Vec<ColumnMapping>,
    /// Ignore a column that has no bearing on who may be called. Repeatable.
    #[arg(long, value_name = "NAME")]
    ignore_column: Vec<String>,
    /// Calling code for numbers that have none, such as 44.
    #[arg(long, value_name = "CODE", default_value_t = 1)]
    default_country: u16,
    /// Write the invalid rows to this file, with the reason in the last column.
    #[arg(long, value_name = "FILE")]
    rejects: Option<PathBuf>,
    /// Withdraw this source's exemptions that are missing from the file, or have an earlier date in it.
    #[arg(long)]
    replace: bool,
    /// Replace even if the file would withdraw 10% or more of the source's exemptions, if it has at least twice as many
    /// as the source, or if only other sources have exemptions.
    #[arg(long, requires = "replace")]
    force: bool,
    /// With --replace: apply only the withdrawals, and grant nothing. Works even if the file has invalid lines or makes
    /// a large change.
    #[arg(long, requires = "replace")]
    withdrawals_only: bool,
    /// Also grant exemptions that an earlier file withdrew. Without this, restoring one needs a later date.
    #[arg(long, conflicts_with = "withdrawals_only")]
    restore_withdrawn: bool,
    /// Read the file and show what would change, without changing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Counts the rows by outcome.
#[derive(Default)]
struct ImportTally {
    exempted: u64,
    /// Rows that are older than an opt-out, a revocation or the active exemption.
    superseded: u64,
    rejected: u64,
    /// Rows that were not applied or whose outcome is unknown. A retry can resolve them.
    unconfirmed: u64,
    /// Mismatches after `--replace`: `extra` exemptions are active but not in the file, and `missing` ones were
    /// imported but are no longer active.
    extra: u64,
    missing: u64,
    row_errors: Vec<(u64, String)>,
}

// === impl ExemptImportArgs ===

impl ExemptImportArgs {
    pub async fn run(self) -> Result<ExitCode> {
        if self.source.trim().is_empty() {
            bail!("--source must not be empty");
        }
        let client = connect(&self.client_args)?;
        let basis = self.basis.map_or_else(String::new, |basis| basis.to_basis().as_str().into());
        let defaults = GrantExemptionRequest {
            granted_by: self.granted_by.clone(),
            ground: basis,
            ..GrantExemptionRequest::default()
        };
        reject_encrypted(&self.file)?;
        if let Some(path) = &self.rejects {
            rejects::prepare(path, std::slice::from_ref(&self.file))?;
        }
        let mut options = ReadOptions::new(defaults.clone(), self.replace.then(|| self.source.clone()), &Zoned::now());
        (options.ignored, options.mappings) = (self.ignore_column.clone(), self.column.clone());
        options.file_options.default_country = self.default_country;
        let ExemptionFile { rows, error: file_error, unreadable, .. } = self.read(&options).inspect_err(|_| {
            if self.replace {
                output::warning("no withdrawal was applied: all exemptions of this source are STILL IN FORCE");
            }
        })?;
        let store = RemoteExemptions(&client);
        let (mut withdrawals, mut safety_warning) = (Withdrawals::default(), None);
        if self.replace {
            withdrawals = replace::find_withdrawals(&store, &self.source, &rows, &unreadable).await?;
            safety_warning = if self.force || self.withdrawals_only {
                None
            } else {
                withdrawals.safety_warning(&store, &self.source).await?
            };
        }
        let exit_code = ExitCode::from(if file_error.is_some() { EXIT_PARTIAL } else { 0 });
        match file_error {
            Some(file_error) if self.withdrawals_only => output::warning(file_error),
            Some(file_error) => bail!(withdrawals.rejection(&file_error)),
            None => {}
        }
        let rows = if self.withdrawals_only { Vec::new() } else { rows };
        if self.dry_run {
            return self.print_dry_run(&rows, &withdrawals, safety_warning);
        }
        if let Some(safety_warning) = safety_warning {
            bail!(withdrawals.rejection(&replace::safety_error(safety_warning)));
        }
        // Withdraw before granting, so that the exempt numbers are always a subset of the old file or of the new one.
        let withdrawn = withdrawals.apply(&store, &self.source, &self.granted_by).await?;
        if self.withdrawals_only {
            match self.client_args.output {
                OutputFormat::Text => {
                    output::line(format_args!("{} exemptions withdrawn, none granted", output::thousands(withdrawn)))
                }
                format => ImportTally::default().print(format, 0, withdrawn),
            }?;
            return Ok(exit_code);
        }
        self.send(&client, &rows, &defaults, withdrawn).await
    }

    /// Reads the file, prints how its columns were interpreted, and writes its invalid rows to the rejects file.
    fn read(&self, options: &ReadOptions) -> Result<ExemptionFile> {
        let ((name, file), mut rejects) = (lines::open(&self.file)?, RejectFile::new(self.rejects.clone()));
        let contents = rejects.add(|table| exemptions::read(&name, file, options, table))??;
        let columns: Vec<String> =
            contents.columns.iter().map(|(name, meaning)| format!("{name} = {meaning}")).collect();
        output::note(format_args!("read as: {}", columns.join("; ")));
        contents.notes.iter().map(crate::advice::render).for_each(output::note);
        rejects.finish()?;
        Ok(contents)
    }

    async fn send(
        &self,
        client: &Client,
        rows: &[ExemptionRow],
        defaults: &GrantExemptionRequest,
        withdrawn: u64,
    ) -> Result<ExitCode> {
        let stop = shutdown::on_signals()?;
        let stop_sending = stop.child_token();
        let bar = bar::numbers(Some(rows.len() as u64));
        let client = client.clone().with_patience(BATCH_RETRY_TIMEOUT);
        let longest = rows.iter().map(|row| row.encoded_size(defaults)).fold(1, usize::max);
        let batch_size = (MAX_BATCH_BYTES / longest).clamp(1, BatchSize::Large.items());
        let batches = stream::iter(rows.chunks(batch_size)).take_until(stop_sending.clone().cancelled_owned());
        let responses = batches.map(|batch| {
            let items = batch.iter().map(|row| row.to_request(defaults)).collect();
            let (source, restore_withdrawn) = (self.source.clone(), self.restore_withdrawn);
            let request = BulkGrantExemptionsRequest {
                items,
                source,
                request_id: String::new(),
                restore_withdrawn,
                import_id: String::new(),
            };
            let (client, stop) = (&client, &stop);
            async move { (batch, with_drain_timeout(stop, client.bulk_grant_exemptions(request)).await) }
        });
        let mut tally = ImportTally::default();
        let mut outcome = send_batches(responses, 1, &stop_sending, |(batch, response)| {
            let counted = tally.record_batch(batch, response);
            bar.set_position(tally.exempted);
            counted.map_err(user_error)
        })
        .await;
        bar.finish_and_clear();
        if self.replace && outcome.is_ok() && !stop.is_cancelled() {
            // Compare again, because another import of the same source may have run concurrently.
            match replace::find_withdrawals(&RemoteExemptions(&client), &self.source, rows, &Default::default()).await {
                Ok(recheck) => {
                    (tally.extra, tally.missing) =
                        (recheck.count(), tally.exempted.saturating_sub(recheck.retained_count()))
                }
                Err(error) => outcome = Err(error.context("cannot confirm that the source now matches the file")),
            }
        }
        tally.print(self.client_args.output, rows.len() as u64, withdrawn)?;
        outcome.context("the import did not finish; run the same command again (nothing is applied twice)")?;
        if stop.is_cancelled() {
            output::note("stopped; to resume, run the same command again (nothing is applied twice)");
        }
        let is_complete = tally.rejected + tally.unconfirmed + tally.extra + tally.missing == 0 && !stop.is_cancelled();
        Ok(ExitCode::from(if is_complete { 0 } else { EXIT_PARTIAL }))
    }

    /// Prints what the import would change. `safety_warning` is the reason why it would need `--force`.
    fn print_dry_run(
        &self,
        rows: &[ExemptionRow],
        withdrawals: &Withdrawals,
        safety_warning: Option<String>,
    ) -> Result<ExitCode> {
        let (exemptions, to_withdraw) = (rows.len() as u64, withdrawals.count());
        match self.client_args.output {
            OutputFormat::Json | OutputFormat::Jsonl => {
                output::json(&json!({ "exemptions": exemptions, "would_end": to_withdraw, "doubt": safety_warning }))?
            }
            OutputFormat::Text => {
                let thousands = output::thousands;
                output::line(format_args!(
                    "{} exemptions, {} would be withdrawn",
                    thousands(exemptions),
                    thousands(to_withdraw)
                ))?;
                safety_warning.map_or(Ok(()), |safety_warning| {
                    output::line(format_args!("this import would need --force: {safety_warning}"))
                })?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

// === impl ImportTally ===

impl ImportTally {
    /// Counts the results of a batch. `response` is `None` if the request was abandoned at shutdown.
    fn record_batch(
        &mut self,
        batch: &[ExemptionRow],
        response: Option<Result<BulkExemptionsResponse, Error>>,
    ) -> Result<(), Error> {
        let results = match response {
            Some(Ok(response)) => response.results,
            Some(Err(error)) => {
                self.unconfirmed += batch.len() as u64;
                return Err(error);
            }
            None => Vec::new(),
        };
        self.unconfirmed += batch.len().saturating_sub(results.len()) as u64;
        for (row, result) in batch.iter().zip(results) {
            *match result.outcome() {
                WriteOutcome::Acknowledged => {
                    self.exempted += 1;
                    continue;
                }
                WriteOutcome::Refused if result.kept > 0 => &mut self.superseded,
                WriteOutcome::Refused => &mut self.rejected,
                WriteOutcome::NotDone | WriteOutcome::Unknown | WriteOutcome::Unspecified => &mut self.unconfirmed,
            } += 1;
            if self.row_errors.len() < MAX_REPORTED_ROWS {
                self.row_errors
                    .push((row.line, result.diagnostic.as_ref().map_or(result.error, crate::advice::render)));
            }
        }
        Ok(())
    }

    fn print(&self, format: OutputFormat, rows: u64, withdrawn: u64) -> Result<()> {
        if format != OutputFormat::Text {
            let lines = self.row_errors.iter().map(|(line, error)| json!({ "line": line, "error": error }));
            return output::json(&json!({
                "exemptions": rows, "exempted": self.exempted, "older": self.superseded, "refused": self.rejected,
                "open": self.unconfirmed, "ended": withdrawn, "left": self.extra, "gone": self.missing,
                "lines": lines.collect::<Vec<_>>(),
            }));
        }
        self.row_errors.iter().try_for_each(|(line, error)| output::line(format_args!("line {line}: {error}")))?;
        let thousands = output::thousands;
        for (count, label) in [
            (withdrawn, "withdrawn, because the file omits them or has an earlier date"),
            (self.superseded, "not applied: an opt-out, a revocation, a withdrawal or the active exemption is newer"),
            (self.rejected, "rejected"),
            (self.unconfirmed, "not confirmed"),
            (self.extra, "active but not in the file: another import of this source overlapped; run this one again"),
            (self.missing, "ended during the import by an opt-out, a revocation or another import of this source"),
        ] {
            if count > 0 {
                output::line(format_args!("{} {label}", thousands(count)))?;
            }
        }
        output::line(format_args!("{} of {} exemptions imported", thousands(self.exempted), thousands(rows)))
    }
}
