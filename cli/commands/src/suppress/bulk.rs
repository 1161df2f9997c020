//! `dnc suppress bulk-add` and `bulk-remove`: add or remove opt-outs for the numbers in a file.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, bail};
use dnc_core::base::ids::RequestId;
use dnc_diagnostic::reason;
use dnc_files::FileKind;
use dnc_imports::FieldMapper;
use dnc_imports::upload::{BatchPlan, Operation, Upload};
use dnc_proto::v1::{AddSuppressionRequest, BulkEffect, BulkRemoveSuppressionsRequest};
use tonic::Code;
use uuid::Uuid;

use super::batch_size::BatchSize;
use super::entry::EntryFlags;
use super::{EXIT_PARTIAL, summary, upload_id};
use crate::args::ClientArgs;
use crate::layout::LayoutFlags;
use crate::upload::{Routers, from_engine_error, print_notes, print_undo_hint};
use crate::{RouterRejection, bar, output, rejects, shutdown};

#[derive(clap::Args)]
pub struct BulkAddArgs {
    /// Input file: one number per line, a table (CSV, .xlsx, JSON) or vCard.
    /// In a table, the columns requested_at, reason, source, added_by, consumer_name, notes, expires_at, scope and
    /// origin override the flags for their row. Common names such as Opt-Out Date, Name and Agent work too.
    file: PathBuf,

    /// Reason for the opt-outs.
    #[arg(long)]
    reason: String,
    /// Person or system that records the opt-outs. Default: the API key's name, or your login name.
    #[arg(id = crate::author::ID, long = "by", alias = "added-by", value_name = "NAME", default_value = "")]
    added_by: String,
    /// Skip rows whose request date is before the person's last opt-in. Use it for a log of past requests, but not for
    /// a list that keeps the first date when a person opts out again.
    #[arg(long)]
    keep_opt_ins: bool,
    #[command(flatten)]
    entry_flags: EntryFlags,
    #[command(flatten)]
    upload: UploadArgs,
}

#[derive(clap::Args)]
pub struct BulkRemoveArgs {
    /// File of phone numbers.
    file: PathBuf,
    /// Reason for the removal.
    #[arg(long)]
    reason: String,
    /// Person or system that removes the opt-outs. Default: the API key's name, or your login name.
    #[arg(id = crate::author::ID, long = "by", alias = "removed-by", value_name = "NAME", default_value = "")]
    removed_by: String,
    /// Registry that contains the opt-outs.
    #[arg(long, value_name = "NAME", default_value = "internal")]
    registry: String,
    /// Scope to remove, if a number has opt-outs in several: `tenant`, `brand NAME`, `campaign NAME` or `all`.
    #[arg(long, value_name = "SCOPE", default_value = "")]
    scope: String,
    /// Date or time at which these people opted in again, for a file without such a column. By default, an opt-out
    /// stays if it is newer than the file or followed an earlier removal.
    #[arg(long, value_name = "DATE")]
    opted_in: Option<String>,
    /// Do not ask before removing over 100 opt-outs and over 20% of the list.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    upload: UploadArgs,
}

#[derive(clap::Args)]
struct UploadArgs {
    /// Skip invalid lines instead of rejecting the whole file.
    #[arg(long)]
    partial: bool,
    /// Write the failed lines to this file, with the reason in the last column, so that you can fix and resend them.
    #[arg(long, value_name = "FILE")]
    rejects: Option<PathBuf>,
    /// Resume an earlier run on the same file, using the request ID that it printed. Nothing is applied
    /// twice.
    #[arg(long, value_name = "UUID")]
    request_id: Option<Uuid>,
    /// Show what each column means and what the file would change, without changing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    layout_flags: LayoutFlags,
    #[command(flatten)]
    client_args: ClientArgs,
}

impl BulkAddArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let defaults = self.entry_flags.to_request(self.reason, self.added_by);
        let fields = Box::new(FieldMapper::new(defaults.clone(), dnc_clock::now_ms()));
        let operation = Operation::Add { fields, keep_opt_ins: self.keep_opt_ins };
        self.upload.run(&self.file, operation, Some(&defaults)).await
    }
}

impl BulkRemoveArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let Self { file, reason, removed_by, registry, scope, opted_in, force, upload } = self;
        let modified = std::fs::metadata(&file).ok().filter(|it| it.is_file()).and_then(|it| it.modified().ok());
        let modified = modified.and_then(|time| jiff::Timestamp::try_from(time).ok());
        let request = BulkRemoveSuppressionsRequest {
            reason,
            removed_by,
            registry,
            scope,
            force,
            opted_in_at: opted_in.into_iter().collect(),
            file_modified_at: modified.map_or_else(String::new, |time| time.to_string()),
            ..Default::default()
        };
        upload.run(&file, Operation::Remove(Box::new(request)), None).await
    }
}

impl UploadArgs {
    /// `defaults` are those of an addition, whose request ID is derived from the file. Sending a removal file again is a new
    /// removal.
    async fn run(
        &self,
        path: &Path,
        operation: Operation,
        defaults: Option<&AddSuppressionRequest>,
    ) -> Result<ExitCode> {
        let (is_removal, format, reject_path) = (defaults.is_none(), self.client_args.output, self.rejects.as_deref());
        reject_path.map_or(Ok(()), |reject_path| rejects::prepare(reject_path, &[path.to_owned()]))?;
        let kind = if is_removal { FileKind::Removals } else { FileKind::OptOuts };
        let (mut file, client) = self.layout_flags.open(path, kind, &self.client_args, self.dry_run).await?;
        crate::layout::ask(&file.name, &mut file.content, &mut file.read_options, client.as_ref()).await?;
        let (options, stop) = (file.read_options.clone(), shutdown::on_signals()?);
        let routers = Routers::new(client, stop.clone());
        let mut upload = Upload::new(&routers, stop.clone(), rejects::max_bytes(reject_path));
        let file = upload.scan_opt_outs(file, operation).await.map_err(from_engine_error)?;
        let scan = file.scan.clone();
        print_notes(&scan.notes);
        if let Some(error) = scan.error.clone().filter(|_| !self.partial) {
            rejects::write(reject_path, &mut upload.tally.rejects)?;
            bail!(error);
        }

        let derive = |defaults| upload_id::for_file(path, scan.max_row_bytes, defaults, &options, &scan.tables);
        let derived_id = defaults.filter(|_| self.request_id.is_none()).map(derive).transpose()?;
        let id = self.request_id.or(derived_id).unwrap_or_else(Uuid::now_v7);
        let resume_hint = match derived_id {
            Some(_) => "run the same command again".to_owned(),
            None => format!("run the command again with --request-id {id}"),
        };
        if !self.dry_run && derived_id.is_none() {
            output::note(format_args!("if interrupted, {resume_hint} (nothing is applied twice)"));
        }
        let (size, bar) = (BatchSize::from_upload_id(id), routers.bar.get_or_init(|| bar::numbers(Some(scan.numbers))));
        let plan = BatchPlan {
            request_id: RequestId(id.as_u128()),
            max_rows: size.items(),
            max_bytes: usize::MAX,
            includes_invalid: true,
            // With a derived ID, a batch has many rows or long ones. Concurrent batches could exceed the write deadline.
            concurrency: if derived_id.is_some() { 1 } else { size.concurrency() },
            partial: self.partial,
            is_dry_run: self.dry_run,
        };
        let confirm = |effect: &BulkEffect| bar.suspend(|| confirm_removal(effect));
        let result = upload.apply_opt_outs(file, plan, confirm).await;
        bar.finish_and_clear();
        if let Err(dnc_imports::Error::Rejected(refusal)) = result {
            bail!(refusal);
        }
        let result = result.map_err(from_engine_error);
        rejects::write(reject_path, &mut upload.tally.rejects)?;
        print_notes(&upload.tally.notes);
        if self.dry_run {
            result?;
            summary::print_dry_run(&scan, &upload.tally, is_removal, format)?;
        } else {
            summary::print(&upload.tally, scan.numbers, id, is_removal, format)?;
            if !is_removal || upload.tally.removed > 0 {
                print_undo_hint(&upload.tally);
            }
            result.map_err(|error| match error.downcast_ref() {
                Some(RouterRejection { code: Code::InvalidArgument, .. }) => {
                    error.context("the upload was rejected; fix the file, or pass --partial to skip the invalid rows")
                }
                Some(RouterRejection { code: Code::PermissionDenied | Code::Unauthenticated, .. }) => {
                    error.context("the upload was rejected")
                }
                _ => error.context(format!("the upload did not finish; {resume_hint}")),
            })?;
        }
        if stop.is_cancelled() {
            output::note(format_args!("stopped; request id {id}; to resume, {resume_hint}"));
        }
        Ok(ExitCode::from(if upload.tally.unacknowledged() == 0 && !stop.is_cancelled() { 0 } else { EXIT_PARTIAL }))
    }
}

/// Asks a person about a large removal. Returns false in a script.
fn confirm_removal(effect: &BulkEffect) -> dnc_imports::Result<bool> {
    let [removed, active] = [effect.opt_outs_removed, effect.opt_outs_active].map(output::thousands);
    output::note(format_args!("this file removes {removed} of {active} opt-outs"));
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return Ok(false);
    }
    output::note("Did all of these people ask to be called again? Type yes to remove their opt-outs:");
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    match answer.trim().eq_ignore_ascii_case("yes") {
        true => Ok(true),
        false => Err(reason!("nothing_applied").message("nothing was removed").into()),
    }
}
