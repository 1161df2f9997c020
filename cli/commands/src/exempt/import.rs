//! `dnc exempt import`: the exemptions of a file, added to what is known or in the place of what the file said before.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use dnc_client::{Client, Error};
use dnc_optouts::file::ColumnMapping;
use dnc_optouts::file::exemptions::{self, Contents, ReadOptions, Row};
use dnc_optouts::file::replace::{self, LeftOut};
use dnc_proto::v1::{BulkExemptionsResponse, BulkGrantExemptionsRequest, GrantExemptionRequest, WriteOutcome};
use futures::{StreamExt, stream};
use jiff::Zoned;
use serde_json::json;

use super::Ground;
use super::search::RemoteExemptions;
use crate::args::{Caller, Output};
use crate::encryption::refuse_encrypted;
use crate::rejects::RejectFile;
use crate::suppress::parts::{PATIENCE, count_all, unless_stopped};
use crate::suppress::size::PartSize;
use crate::suppress::{IN_PART, lines};
use crate::{bar, client, explain, output, rejects, shutdown};

/// Rows that are named because they exempt nobody.
const SHOWN: usize = 20;
/// The most text in a request. A retry resends the whole batch, so a slow cluster must be able to write it within one deadline.
const BATCH_BYTES: usize = 2 << 20;

#[derive(clap::Args)]
pub struct Import {
    /// Input table (CSV, .xlsx) with the columns phone_number and purchase_date, inquiry_date or consent_date.
    file: PathBuf,
    /// System that the file comes from, such as a store or CRM. Use the same name for each import.
    #[arg(long, value_name = "NAME")]
    source: String,
    /// Person or system that records the exemptions.
    #[arg(long, value_name = "NAME")]
    granted_by: String,
    /// Basis for the dates in the `since` column, for rows without a `ground` value.
    #[arg(long, visible_alias = "basis", value_name = "BASIS", value_enum)]
    ground: Option<Ground>,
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
    caller: Caller,
}

/// What came of the rows.
#[derive(Default)]
struct Tally {
    exempted: u64,
    /// Rows that are older than an opt-out, a revocation, or the exemption that stands.
    older: u64,
    refused: u64,
    /// Rows that may be done, or can be.
    open: u64,
    /// What a file that replaces another one left standing, and what it brought in and does not stand.
    left: u64,
    gone: u64,
    shown: Vec<(u64, String)>,
}

// === impl Import ===

impl Import {
    pub async fn run(self) -> Result<ExitCode> {
        if self.source.trim().is_empty() {
            bail!("--source must not be empty");
        }
        let client = client(&self.caller)?;
        let ground = self.ground.map_or_else(String::new, |ground| ground.known().as_str().into());
        let usual =
            GrantExemptionRequest { granted_by: self.granted_by.clone(), ground, ..GrantExemptionRequest::default() };
        refuse_encrypted(&self.file)?;
        if let Some(path) = &self.rejects {
            rejects::prepare(path, std::slice::from_ref(&self.file))?;
        }
        let mut asked = ReadOptions::new(usual.clone(), self.replace.then(|| self.source.clone()), &Zoned::now());
        (asked.ignored, asked.mappings) = (self.ignore_column.clone(), self.column.clone());
        asked.reading.default_country = self.default_country;
        let Contents { rows, fault, unreadable, .. } = self.read(&asked).inspect_err(|_| {
            if self.replace {
                output::warning("no withdrawal was applied: all exemptions of this source are STILL IN FORCE");
            }
        })?;
        let store = RemoteExemptions(&client);
        let (mut left_out, mut doubt) = (LeftOut::default(), None);
        if self.replace {
            left_out = replace::left_out(&store, &self.source, &rows, &unreadable).await?;
            doubt =
                if self.force || self.withdrawals_only { None } else { left_out.doubt(&store, &self.source).await? };
        }
        let exit_code = ExitCode::from(if fault.is_some() { IN_PART } else { 0 });
        match fault {
            Some(fault) if self.withdrawals_only => output::warning(fault),
            Some(fault) => bail!(left_out.rejection(&fault)),
            None => {}
        }
        let rows = if self.withdrawals_only { Vec::new() } else { rows };
        if self.dry_run {
            return self.tell(&rows, &left_out, doubt);
        }
        if let Some(doubt) = doubt {
            bail!(left_out.rejection(&replace::suspicious(doubt)));
        }
        // First, so that at no time more is exempt than one of the two files says.
        let ended = left_out.end(&store, &self.source, &self.granted_by).await?;
        if self.withdrawals_only {
            match self.caller.output {
                Output::Text => {
                    output::line(format_args!("{} exemptions withdrawn, none granted", output::thousands(ended)))
                }
                how => Tally::default().print(how, 0, ended),
            }?;
            return Ok(exit_code);
        }
        self.send(&client, &rows, &usual, ended).await
    }

    /// Reads the file, prints how, and writes its invalid rows.
    fn read(&self, asked: &ReadOptions) -> Result<Contents> {
        let ((name, file), mut rejects) = (lines::open(&self.file)?, RejectFile::new(self.rejects.clone()));
        let contents = rejects.add(|table| exemptions::read(&name, file, asked, table))??;
        let columns: Vec<String> =
            contents.columns.iter().map(|(name, meaning)| format!("{name} = {meaning}")).collect();
        output::note(format_args!("read as: {}", columns.join("; ")));
        contents.notes.iter().map(crate::advice::text).for_each(output::note);
        rejects.finish()?;
        Ok(contents)
    }

    async fn send(&self, client: &Client, rows: &[Row], usual: &GrantExemptionRequest, ended: u64) -> Result<ExitCode> {
        let stop = shutdown::on_signals()?;
        let halt = stop.child_token();
        let bar = bar::numbers(Some(rows.len() as u64));
        let client = client.clone().with_patience(PATIENCE);
        let longest = rows.iter().map(|row| row.bytes(usual)).fold(1, usize::max);
        let batch = (BATCH_BYTES / longest).clamp(1, PartSize::Large.items());
        let parts = stream::iter(rows.chunks(batch)).take_until(halt.clone().cancelled_owned());
        let answers = parts.map(|part| {
            let items = part.iter().map(|row| row.request(usual)).collect();
            let (source, restore_withdrawn) = (self.source.clone(), self.restore_withdrawn);
            let request = BulkGrantExemptionsRequest { items, source, request_id: String::new(), restore_withdrawn };
            let (client, stop) = (&client, &stop);
            async move { (part, unless_stopped(stop, client.bulk_grant_exemptions(request)).await) }
        });
        let mut tally = Tally::default();
        let mut outcome = count_all(answers, 1, &halt, |(part, answered)| {
            let counted = tally.add(part, answered);
            bar.set_position(tally.exempted);
            counted.map_err(explain)
        })
        .await;
        bar.finish_and_clear();
        if self.replace && outcome.is_ok() && !stop.is_cancelled() {
            // Another import of the source may have run beside this one.
            match replace::left_out(&RemoteExemptions(&client), &self.source, rows, &Default::default()).await {
                Ok(now) => (tally.left, tally.gone) = (now.count(), tally.exempted.saturating_sub(now.known())),
                Err(why) => outcome = Err(why.context("cannot confirm that the source now matches the file")),
            }
        }
        tally.print(self.caller.output, rows.len() as u64, ended)?;
        outcome.context("the import did not finish; run the same command again (nothing is applied twice)")?;
        if stop.is_cancelled() {
            output::note("stopped; to resume, run the same command again (nothing is applied twice)");
        }
        let is_whole = tally.refused + tally.open + tally.left + tally.gone == 0 && !stop.is_cancelled();
        Ok(ExitCode::from(if is_whole { 0 } else { IN_PART }))
    }

    /// What would be done.
    fn tell(&self, rows: &[Row], left_out: &LeftOut, doubt: Option<String>) -> Result<ExitCode> {
        let (exemptions, ending) = (rows.len() as u64, left_out.count());
        match self.caller.output {
            Output::Json | Output::Jsonl => {
                output::json(&json!({ "exemptions": exemptions, "would_end": ending, "doubt": doubt }))?
            }
            Output::Text => {
                let shown = output::thousands;
                output::line(format_args!("{} exemptions, {} would be withdrawn", shown(exemptions), shown(ending)))?;
                doubt.map_or(Ok(()), |doubt| output::line(format_args!("this import would need --force: {doubt}")))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

// === impl Tally ===

impl Tally {
    /// Counts what became of a part; no answer if nobody waited for it.
    fn add(&mut self, part: &[Row], answered: Option<Result<BulkExemptionsResponse, Error>>) -> Result<(), Error> {
        let results = match answered {
            Some(Ok(answer)) => answer.results,
            Some(Err(why)) => {
                self.open += part.len() as u64;
                return Err(why);
            }
            None => Vec::new(),
        };
        self.open += part.len().saturating_sub(results.len()) as u64;
        for (row, result) in part.iter().zip(results) {
            *match result.outcome() {
                WriteOutcome::Acknowledged => {
                    self.exempted += 1;
                    continue;
                }
                WriteOutcome::Refused if result.kept > 0 => &mut self.older,
                WriteOutcome::Refused => &mut self.refused,
                WriteOutcome::NotDone | WriteOutcome::Unknown | WriteOutcome::Unspecified => &mut self.open,
            } += 1;
            if self.shown.len() < SHOWN {
                self.shown.push((row.line, result.diagnostic.as_ref().map_or(result.error, crate::advice::text)));
            }
        }
        Ok(())
    }

    fn print(&self, how: Output, rows: u64, ended: u64) -> Result<()> {
        if how != Output::Text {
            let shown = self.shown.iter().map(|(line, why)| json!({ "line": line, "error": why }));
            return output::json(&json!({
                "exemptions": rows, "exempted": self.exempted, "older": self.older, "refused": self.refused,
                "open": self.open, "ended": ended, "left": self.left, "gone": self.gone,
                "lines": shown.collect::<Vec<_>>(),
            }));
        }
        self.shown.iter().try_for_each(|(line, why)| output::line(format_args!("line {line}: {why}")))?;
        let shown = output::thousands;
        for (count, what) in [
            (ended, "withdrawn, because the file omits them or has an earlier date"),
            (self.older, "not applied: an opt-out, a revocation, a withdrawal or the active exemption is newer"),
            (self.refused, "rejected"),
            (self.open, "not confirmed"),
            (self.left, "active but not in the file: another import of this source overlapped; run this one again"),
            (self.gone, "ended during the import by an opt-out, a revocation or another import of this source"),
        ] {
            if count > 0 {
                output::line(format_args!("{} {what}", shown(count)))?;
            }
        }
        output::line(format_args!("{} of {} exemptions imported", shown(self.exempted), shown(rows)))
    }
}
