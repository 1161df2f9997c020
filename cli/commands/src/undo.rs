//! `dnc imports undo` and `dnc suppress undo`: take back an import or one opt-out. `dnc imports dismiss`: set aside a
//! call log's unread rows.

use std::process::ExitCode;

use anyhow::Result;
use dnc_client::Client;
use dnc_core::base::digits::thousands;
use dnc_proto::v1::{DismissCallRowsRequest, UndoImportRequest, UndoResult, UndoSuppressionRequest};

use crate::args::ClientArgs;
use crate::{call_and_print, output};

#[derive(clap::Args)]
pub struct UndoImportArgs {
    /// ID from `dnc imports list`.
    id: String,
    /// For a call log or an exemption file: also take back the opt-outs that its requests not to be called added.
    #[arg(long)]
    undo_opt_outs: bool,
    #[command(flatten)]
    flags: UndoFlags,
}

#[derive(clap::Args)]
pub struct UndoOptOutArgs {
    /// Phone number.
    number: String,
    /// Entry ID of the opt-out. Required if the number has had several.
    #[arg(long, value_name = "ID")]
    entry: Option<String>,
    #[command(flatten)]
    flags: UndoFlags,
}

#[derive(clap::Args)]
struct UndoFlags {
    /// Reason for the undo, for the audit log.
    #[arg(long, required_unless_present = "dry_run")]
    reason: Option<String>,
    /// Person or system that undoes the mistake. Default: the API key's name, or your login name.
    #[arg(id = crate::author::ID, long = "by", alias = "undone-by", value_name = "NAME", default_value = "")]
    undone_by: String,
    /// Show the effect without changing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
pub struct DismissRowsArgs {
    /// ID of the call log or consent file, from `dnc imports list` or the report.
    id: String,
    /// Instead of dismissing rows, confirm that the file's notes were read and their requests entered as opt-outs.
    #[arg(long)]
    notes: bool,
    /// With --notes, for a consent file: no one needs to read its note columns in any import of its source.
    #[arg(long, requires = "notes")]
    always: bool,
    /// Instead of dismissing rows, declare that this number's request not to be called was misread. `all` means every request of the log.
    #[arg(long, value_name = "NUMBER", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    request: Option<String>,
    /// Time of that request, as the report shows it.
    #[arg(long, value_name = "TIME", requires = "request")]
    called_at: Option<String>,
    /// Reason, for the report and the evidence.
    #[arg(long)]
    reason: String,
    /// Person or system that dismisses the rows. Default: the API key's name, or your login name.
    #[arg(id = crate::author::ID, long = "by", alias = "dismissed-by", value_name = "NAME", default_value = "")]
    dismissed_by: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

impl DismissRowsArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let notes = self.notes;
        let has_request = self.request.is_some();
        let request = DismissCallRowsRequest {
            import_id: self.id,
            reason: self.reason,
            dismissed_by: self.dismissed_by,
            notes,
            always: self.always,
            request: self.request.unwrap_or_default(),
            called_at: self.called_at.unwrap_or_default(),
        };
        let send = async |client: &Client| client.dismiss_call_rows(request).await;
        call_and_print(&self.client_args, "failed to dismiss the rows", send, |result| {
            if has_request {
                output::line("dismissal recorded; `dnc report` shows the requests that remain")
            } else if self.always {
                output::line("the notes of this source need no reader; to change that: dnc layout remove notes")
            } else if notes {
                output::line("the notes of this file are confirmed as read")
            } else {
                output::line(format_args!("rows dismissed: {}", thousands(result.rows_dismissed)))
            }
        })
        .await?;
        Ok(ExitCode::SUCCESS)
    }
}

impl UndoImportArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let UndoFlags { reason, undone_by, dry_run, client_args } = self.flags;
        let request = UndoImportRequest {
            import_id: self.id,
            reason: reason.unwrap_or_default(),
            undone_by,
            dry_run,
            undo_opt_outs: self.undo_opt_outs,
            replaced_by: String::new(),
        };
        let send = async |client: &Client| client.undo_import(request).await;
        call_and_print(&client_args, "failed to undo the import", send, print_result).await?;
        Ok(ExitCode::SUCCESS)
    }
}

impl UndoOptOutArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let UndoFlags { reason, undone_by, dry_run, client_args } = self.flags;
        let (suppression_id, reason) = (self.entry.unwrap_or_default(), reason.unwrap_or_default());
        let request = UndoSuppressionRequest { phone_number: self.number, suppression_id, reason, undone_by, dry_run };
        let send = async |client: &Client| client.undo_suppression(request).await;
        call_and_print(&client_args, "failed to undo the opt-out", send, print_result).await?;
        Ok(ExitCode::SUCCESS)
    }
}

fn print_result(result: &UndoResult) -> Result<()> {
    let is_empty = result.opt_outs_undone
        + result.opt_outs_restored
        + result.opt_outs_kept
        + result.answers_undone
        + result.exemptions_undone
        + result.exemptions_restored
        == 0
        && result
            .diagnostics
            .iter()
            .all(|note| !matches!(&*note.code, "call_log_withdrawn" | "undo_takes_back_refusals"));
    output::line(match (is_empty, result.dry_run) {
        (true, _) => "there is nothing that can be undone",
        (false, true) => "dry run: nothing was changed. The undo would have this effect:",
        (false, false) => "undone:",
    })?;
    let counts = [
        ("calls withdrawn", result.calls_withdrawn),
        ("unread rows dismissed", result.rows_dismissed),
        ("answers taken back", result.answers_undone),
        ("opt-outs taken back", result.opt_outs_undone),
        ("opt-outs restored", result.opt_outs_restored),
        ("numbers still opted out", result.still_opted_out),
        ("exemptions taken back", result.exemptions_undone),
        ("exemptions restored", result.exemptions_restored),
        ("exemptions that stay ended", result.exemptions_not_restored + result.exemptions_uncertain),
    ];
    output::fields(counts.into_iter().filter(|(_, count)| *count > 0).map(|(name, count)| (name, thousands(count))))?;
    result.diagnostics.iter().map(crate::advice::note).for_each(output::note);
    Ok(())
}
