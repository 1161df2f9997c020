//! `dnc exempt import`: grants the exemptions (business relationships or consent that override a listing) in a file.
//! With `--replace`, it also withdraws those of the same source system that the file omits. The API calls an
//! exemption's legal basis `ground`.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use dnc_files::FileKind;
use dnc_imports::upload::{Upload, UploadTally};
use dnc_proto::v1::UploadExemptionsHeader;
use serde_json::{Value, json};

use super::BasisArg;
use crate::advice::render;
use crate::args::ClientArgs;
use crate::layout::LayoutFlags;
use crate::output::{self, thousands};
use crate::suppress::EXIT_PARTIAL;
use crate::upload::{Routers, from_engine_error, print_notes, print_undo_hint};
use crate::{bar, rejects, shutdown};

#[derive(clap::Args)]
pub struct ExemptImportArgs {
    /// Input table (CSV, .xlsx) with the columns phone_number and purchase_date, inquiry_date or consent_date.
    file: PathBuf,
    /// System that the file comes from, such as a store or CRM. Use the same name for each import.
    #[arg(long, value_name = "NAME")]
    source: String,
    /// Person or system that records the exemptions. Default: the API key's name, or your login name.
    #[arg(id = crate::author::ID, long = "by", alias = "granted-by", value_name = "NAME", default_value = "")]
    granted_by: String,
    /// Basis for the dates in the `since` column, for rows without a `ground` value.
    #[arg(long = "basis", visible_alias = "ground", value_name = "BASIS", value_enum)]
    basis: Option<BasisArg>,
    #[command(flatten)]
    layout_flags: LayoutFlags,
    /// Skip invalid rows instead of rejecting the whole file. With --replace, their exemptions are withdrawn.
    #[arg(long)]
    partial: bool,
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
    /// With --replace: revoke all exemptions of the numbers that the file no longer has, from every source. No undo
    /// restores them.
    #[arg(long, requires = "replace")]
    revoke_absent: bool,
    /// Also grant exemptions that an earlier file withdrew or shortened. Without this, restoring one needs a later date.
    #[arg(long, conflicts_with = "withdrawals_only")]
    restore_withdrawn: bool,
    /// Add no opt-outs for the rows that say not to call.
    #[arg(long)]
    no_opt_outs: bool,
    /// Read the file and show what would change, without changing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

impl ExemptImportArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let Self { source, granted_by, replace, force, withdrawals_only, restore_withdrawn, dry_run, partial, .. } =
            self;
        ensure!(!source.trim().is_empty(), "--source must not be empty");
        let job = UploadExemptionsHeader {
            source,
            granted_by,
            replace,
            force,
            withdrawals_only,
            restore_withdrawn,
            dry_run,
            partial,
            revoke_absent: self.revoke_absent,
            no_opt_outs: self.no_opt_outs,
            ..Default::default()
        };
        let (format, reject_path) = (self.client_args.output, self.rejects.as_deref());
        reject_path.map_or(Ok(()), |path| rejects::prepare(path, std::slice::from_ref(&self.file)))?;
        let warn = |_: &anyhow::Error| {
            if replace {
                output::warning("no withdrawal was applied: all exemptions of this source are STILL IN FORCE");
            }
        };
        let (mut file, client) = self
            .layout_flags
            .open(&self.file, FileKind::Exemptions, &self.client_args, dry_run && !replace)
            .await
            .inspect_err(warn)?;
        file.read_options.layout.formats.basis = BasisArg::name(self.basis);
        crate::layout::ask(&file.name, &mut file.content, &mut file.read_options, client.as_ref()).await?;
        let stop = shutdown::on_signals()?;
        let routers = Routers::new(client, stop.clone());
        let mut upload = Upload::new(&routers, stop.clone(), rejects::max_bytes(reject_path));
        let (contents, _) =
            upload.read_exemptions(file, &job, u64::MAX).await.map_err(from_engine_error).inspect_err(warn)?;
        let columns = contents.layout.meanings().into_iter().map(|(name, meaning)| format!("{name} = {meaning}"));
        output::note(format_args!("read as: {}", Vec::from_iter(columns).join("; ")));
        print_notes(&contents.notes);
        rejects::write(reject_path, &mut upload.tally.rejects)?;
        contents.error.iter().filter(|_| withdrawals_only).for_each(output::warning);

        let rows = if withdrawals_only { 0 } else { contents.rows.len() as u64 };
        let bar = routers.bar.get_or_init(|| bar::numbers(Some(rows)));
        let result = upload.apply_exemptions(&contents, &job).await.map_err(from_engine_error);
        bar.finish_and_clear();
        let tally = &upload.tally;
        print_notes(&tally.notes);
        if dry_run || (result.is_err() && tally.acknowledged + tally.unknown + tally.superseded == 0) {
            result?;
            format.print(&dry_run_json(tally, rows), |_| print_dry_run(tally, rows))?;
            return Ok(ExitCode::from(if partial && tally.rejected > 0 { EXIT_PARTIAL } else { 0 }));
        }
        format.print(&result_json(tally, rows), |_| {
            if withdrawals_only {
                return output::line(format_args!(
                    "{} withdrawn, none granted",
                    output::counted(tally.removed, "exemption")
                ));
            }
            print_result(tally, rows)
        })?;
        print_undo_hint(tally);
        result.context("the import did not finish; run the same command again (nothing is applied twice)")?;
        if stop.is_cancelled() {
            output::note("stopped; to resume, run the same command again (nothing is applied twice)");
        }
        let is_complete = tally.unacknowledged() + tally.extra + tally.missing == 0 && contents.error.is_none();
        Ok(ExitCode::from(if is_complete && !stop.is_cancelled() { 0 } else { EXIT_PARTIAL }))
    }
}

const SUPERSEDED: &str = "an opt-out, a revocation, a withdrawal, a disconnection or the active exemption is newer";

fn dry_run_json(tally: &UploadTally, rows: u64) -> Value {
    json!({
        "exemptions": rows, "would_end": tally.removed, "doubt": tally.safety_warning, "effect": tally.effect,
        "invalid": tally.rejected, "layout_name": tally.layout_name,
        "refusals": tally.refusals, "consents_ended": tally.consents_ended,
    })
}

fn print_dry_run(tally: &UploadTally, rows: u64) -> Result<()> {
    print_failures(tally)?;
    output::line(format_args!(
        "{}, {} would be withdrawn",
        output::counted(rows, "exemption"),
        thousands(tally.removed)
    ))?;
    if let Some(effect) = tally.effect {
        output::line(format_args!("{} would apply", thousands(effect.applied)))?;
        print_counts(&[
            (effect.unchanged, "already active"),
            (effect.superseded, &format!("would not apply: {SUPERSEDED}")),
            (effect.rejected + tally.rejected, "would be rejected"),
        ])?;
    }
    tally
        .safety_warning
        .iter()
        .try_for_each(|warning| output::line(format_args!("this import would need --force: {warning}")))
}

fn result_json(tally: &UploadTally, rows: u64) -> Value {
    let lines: Vec<Value> =
        tally.failures.iter().map(|failure| json!({ "line": failure.line, "error": render(&failure.error) })).collect();
    json!({
        "exemptions": rows, "exempted": tally.acknowledged, "older": tally.superseded, "refused": tally.rejected,
        "open": unconfirmed(tally), "ended": tally.removed, "left": tally.extra, "gone": tally.missing,
        "lines": lines, "import_id": tally.import_id, "layout_name": tally.layout_name,
        "refusals": tally.refusals, "consents_ended": tally.consents_ended,
    })
}

fn unconfirmed(tally: &UploadTally) -> u64 {
    tally.not_applied + tally.unknown
}

fn print_result(tally: &UploadTally, rows: u64) -> Result<()> {
    print_failures(tally)?;
    print_counts(&[
        (tally.removed, "withdrawn, because the file omits them or has an earlier date"),
        (tally.superseded, &format!("not applied: {SUPERSEDED}")),
        (tally.rejected, "rejected"),
        (unconfirmed(tally), "not confirmed"),
        (tally.extra, "active but not in the file: another import of this source overlapped; run this one again"),
        (tally.missing, "ended during the import by an opt-out, a revocation or another import of this source"),
    ])?;
    output::line(format_args!("{} of {} imported", thousands(tally.acknowledged), output::counted(rows, "exemption")))
}

fn print_failures(tally: &UploadTally) -> Result<()> {
    tally
        .failures
        .iter()
        .try_for_each(|failure| output::line(format_args!("line {}: {}", failure.line, render(&failure.error))))
}

fn print_counts(counts: &[(u64, &str)]) -> Result<()> {
    counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .try_for_each(|(count, label)| output::line(format_args!("{} {label}", thousands(*count))))
}
