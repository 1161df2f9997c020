//! `dnc backup`: backs up a cluster to a directory or bucket, and restores it into a new cluster. The API calls that
//! location `place`. The change log there records the writes made after a backup.

use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Subcommand;
use dnc_proto::v1::{
    Backup, BackupList, BackupProgress, BackupResult, CreateBackupRequest, ListBackupsRequest, RestoreBackupRequest,
    VerifyBackupRequest,
};
use indicatif::{ProgressBar, ProgressStyle};

use super::{connect, sanitize, user_error};
use crate::args::{ClientArgs, OutputFormat};
use crate::output;

#[derive(Subcommand)]
pub enum Command {
    /// Create a backup while the cluster keeps serving. It contains everything acknowledged before it started.
    Create {
        #[command(flatten)]
        location: LocationArg,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// List the backups in a location, newest first, including incomplete ones.
    List {
        #[command(flatten)]
        location: LocationArg,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Read a backup and verify its checksums.
    Verify {
        #[command(flatten)]
        location: LocationArg,
        /// Backup name, as shown by `dnc backup list`.
        name: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Restore a lost cluster into a new one with any number of shards and nodes. Usually, add --latest.
    ///
    /// Everything is verified before anything changes, and no check is CLEAR until the restore is complete. If it is
    /// interrupted, run it again. Opt-outs that the new cluster has accepted are kept. Unlisted numbers stay UNKNOWN
    /// until you run `dnc backup take-over` or `dnc backup confirm`. Run it again with --latest to apply what the change
    /// log has gained since.
    Restore {
        #[command(flatten)]
        location: LocationArg,
        /// Backup name, as shown by `dnc backup list`. With --latest or --until, the default is the newest suitable
        /// one.
        #[arg(required_unless_present_any = ["latest", "until"])]
        name: Option<String>,
        /// Replay the change log to its end.
        #[arg(long, conflicts_with = "until")]
        latest: bool,
        /// Replay the change log up to this time, such as 2026-12-20T14:30:00-05:00. Later erasures and key revocations
        /// still apply.
        #[arg(long, value_name = "TIME")]
        until: Option<String>,
        /// ID of the cluster to restore, if the location has backups of several.
        #[arg(long, value_name = "ID")]
        cluster: Option<String>,
        /// This cluster replaces the backed-up one. Mark that one in its backup location, so that it stops serving if it
        /// runs.
        #[arg(long, conflicts_with = "copy")]
        replaces: bool,
        /// This cluster is only a copy, such as for staging. Without --replaces or --copy, it is a copy if the backed-up
        /// cluster's change log still advances.
        #[arg(long)]
        copy: bool,
        /// Also restore the API keys, so that dialers keep working. Needs an admin key.
        #[arg(long)]
        with_keys: bool,
        /// Enforce every registry, whatever rollout stage the backup has.
        #[arg(long)]
        enforce_rollouts: bool,
        /// Confirm that nothing has changed since the backup, so that numbers can be CLEAR as soon as the restore is
        /// complete.
        #[arg(long)]
        confirm: bool,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Confirm that all changes since the restored backup have been re-entered, so that numbers can be CLEAR.
    ///
    /// They include opt-outs, revoked exemptions, list loads, added litigators, rules, settings, legal holds and
    /// erasures.
    Confirm {
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Finish replacing a lost cluster: continue its audit archive, resume its webhooks, and confirm the restore.
    ///
    /// First re-enter all changes since the restored backup, as for `dnc backup confirm`.
    TakeOver {
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Lift the mark by which another cluster has replaced this one, so that this one serves again.
    ///
    /// The opt-outs that were added in the other cluster do not apply here until you import them.
    Reinstate {
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Confirm that the router's new backup key is saved apart from the cluster, after the old key was lost.
    ConfirmKey {
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Abandon the data of the cluster that this one replaces, so that numbers can be CLEAR without a restore.
    ///
    /// That cluster's opt-outs no longer apply: people who asked not to be called become CLEAR.
    StartFresh {
        #[command(flatten)]
        client_args: ClientArgs,
    },
}

#[derive(clap::Args)]
pub struct LocationArg {
    /// Backup location: file:///directory on the router's machine, or s3://bucket/path with the credentials in the
    /// router's environment.
    #[arg(value_name = "LOCATION")]
    place: String,
}

pub fn run(command: Command) -> crate::CommandFuture {
    Box::pin(async move {
        let bar = BackupProgressBar::default();
        match command {
            Command::Create { location: LocationArg { place: location }, client_args } => {
                let result = connect(&client_args)?
                    .create_backup(CreateBackupRequest { place: location }, |progress| bar.update(&progress))
                    .await;
                bar.finish();
                print_result(
                    &result.map_err(user_error).context("failed to create the backup")?,
                    "complete",
                    client_args.output,
                )?;
            }
            Command::List { location: LocationArg { place: location }, client_args } => {
                let response = connect(&client_args)?.list_backups(ListBackupsRequest { place: location }).await;
                let response = response.map_err(user_error).context("failed to list the backups")?;
                match client_args.output {
                    OutputFormat::Json | OutputFormat::Jsonl => {
                        output::list(client_args.output, &response, &response.backups)?
                    }
                    OutputFormat::Text => print_table(&response)?,
                }
            }
            Command::Verify { location: LocationArg { place: location }, name, client_args } => {
                let request = VerifyBackupRequest { place: location, name };
                let result = connect(&client_args)?.verify_backup(request, |progress| bar.update(&progress)).await;
                bar.finish();
                let result = result.map_err(user_error).context("failed to verify the backup")?;
                let is_encrypted = result.backup.as_ref().is_some_and(|backup| !backup.encrypted_with.is_empty());
                let status = match result.decrypted {
                    true => "intact, and was decrypted",
                    false if is_encrypted => "unchanged, but was NOT decrypted",
                    false => "intact",
                };
                print_result(&result, status, client_args.output)?;
            }
            Command::Restore {
                location: LocationArg { place: location },
                name,
                latest,
                until,
                cluster,
                replaces,
                copy,
                with_keys,
                enforce_rollouts,
                confirm,
                client_args,
            } => {
                let [name, until, cluster_id] = [name, until, cluster].map(Option::unwrap_or_default);
                let request = RestoreBackupRequest {
                    place: location,
                    name,
                    confirm,
                    latest,
                    until,
                    cluster_id,
                    replaces,
                    copy,
                    with_keys,
                    enforce_rollouts,
                };
                let result = connect(&client_args)?.restore_backup(request, |progress| bar.update(&progress)).await;
                bar.finish();
                print_result(
                    &result.map_err(user_error).context(
                        "failed to restore the backup (if the restore was interrupted, run the same command again)",
                    )?,
                    "restored",
                    client_args.output,
                )?;
            }
            Command::StartFresh { client_args } => {
                let result =
                    connect(&client_args)?.start_fresh().await.map_err(user_error).context("failed to start fresh")?;
                match (client_args.output, result.cluster_ids.join(", ")) {
                    (OutputFormat::Json | OutputFormat::Jsonl, _) => output::json(&result)?,
                    (OutputFormat::Text, ids) if ids.is_empty() => {
                        output::line("this cluster awaits no restore; nothing was changed")?
                    }
                    (OutputFormat::Text, ids) => output::line(format_args!(
                        "started fresh: the opt-outs of cluster {ids} do not apply here. If audit.place is that cluster's \
                     archive, set audit.take_over to its ID, or use another location"
                    ))?,
                }
            }
            Command::TakeOver { client_args } => {
                let result =
                    connect(&client_args)?.take_over().await.map_err(user_error).context("failed to take over")?;
                let audit = if result.audit_log_open { "the audit log is open" } else { "there is no audit log" };
                let text = format!(
                    "this cluster has taken over from cluster {}: {audit}; webhooks resumed: {}; numbers can be CLEAR again \
                     as of revision {}",
                    sanitize(&result.cluster_id),
                    result.resumed_webhooks,
                    result.revision
                );
                print(&result, &text, client_args.output)?;
            }
            Command::Reinstate { client_args } => {
                let result =
                    connect(&client_args)?.reinstate().await.map_err(user_error).context("failed to lift the mark")?;
                let text = match sanitize(&result.cluster_ids.join(", ")) {
                    _ if result.cluster_ids.is_empty() => {
                        "this cluster is not marked as replaced; nothing was changed".into()
                    }
                    ids => format!(
                        "this cluster serves again. Opt-outs that were added in cluster {ids} do NOT apply here: export \
                         them there (dnc suppress export), and import them here (dnc suppress import)"
                    ),
                };
                print(&result, &text, client_args.output)?;
            }
            Command::ConfirmKey { client_args } => {
                let result = connect(&client_args)?
                    .confirm_backup_key()
                    .await
                    .map_err(user_error)
                    .context("failed to confirm the key")?;
                let text = match sanitize(&result.key) {
                    key if key.is_empty() => "recorded that backups are not encrypted".into(),
                    key => format!("recorded that backup key {key} is saved"),
                };
                print(&result, &text, client_args.output)?;
            }
            Command::Confirm { client_args } => {
                let result = connect(&client_args)?
                    .confirm_restore()
                    .await
                    .map_err(user_error)
                    .context("failed to confirm the restore")?;
                print(
                    &result,
                    &format!("numbers can be CLEAR again as of revision {}", result.revision),
                    client_args.output,
                )?;
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn print(result: &impl serde::Serialize, text: &str, format: OutputFormat) -> Result<()> {
    if format == OutputFormat::Text { output::line(text) } else { output::json(result) }
}

fn print_result(result: &BackupResult, status: &str, format: OutputFormat) -> Result<()> {
    if format != OutputFormat::Text {
        return output::json(result);
    }
    let backup = result.backup.clone().unwrap_or_default();
    let rows: Vec<Vec<String>> = backup
        .files
        .iter()
        .map(|file| {
            let numbers = if file.numbers > 0 { output::thousands(file.numbers) } else { "-".into() };
            vec![file.name.clone(), output::thousands(file.entries), numbers, output::thousands(file.bytes)]
        })
        .collect();
    output::table(&["FILE", "ENTRIES", "NUMBERS", "BYTES"], &rows)?;
    let Backup { name, revision, began_at: started_at, .. } = &backup;
    let bytes = output::thousands(backup.bytes);
    output::line(format_args!("{name} is {status}: {bytes} bytes, revision {revision}, started at {started_at}"))?;
    let lines = if result.restored_at_revision > 0 { restore_summary(result) } else { notes(result) };
    lines.into_iter().try_for_each(output::line)
}

fn notes(result: &BackupResult) -> Vec<String> {
    crate::advice::notes(&result.diagnostics, &result.notes)
        .iter()
        .map(|note| format!("note: {}", sanitize(note)))
        .collect()
}

/// Says whether a restore is a replacement or a copy. Routers of earlier releases do not report it.
fn describe_kind(result: &BackupResult) -> Option<String> {
    let source = sanitize(&result.backup.as_ref()?.cluster_id);
    Some(match (result.kind.as_str(), result.kind_inferred) {
        ("replacement", false) => format!("this cluster REPLACES cluster {source}"),
        ("replacement", true) => format!(
            "this cluster REPLACES cluster {source}, because that one's change log has stopped; if it is only a copy, run \
             this command again with --copy"
        ),
        ("copy", false) => format!("this cluster is a COPY of cluster {source}"),
        ("copy", true) => format!(
            "this cluster is a COPY of cluster {source}, which was running when it was restored; to replace that cluster, \
             run this command again with --replaces"
        ),
        _ => return None,
    })
}

/// Describes what a restore recovered and what may be missing.
fn restore_summary(result: &BackupResult) -> Vec<String> {
    // Routers of earlier releases do not set `complete_through`.
    let started_at = result.backup.as_ref().map_or("", |backup| &backup.began_at);
    let through = if result.complete_through.is_empty() { started_at } else { &result.complete_through };
    let mut lines = Vec::new();
    if result.replayed_changes > 0 {
        lines.push(format!(
            "changes of opt-outs and exemptions replayed: {}",
            output::thousands(result.replayed_changes)
        ));
    }
    if result.restored_keys > 0 {
        lines.push(format!("API keys restored: {}", output::thousands(result.restored_keys)));
    }
    lines.push(format!("checks use the restored data as of revision {}", result.restored_at_revision));
    if !result.later_changes_through.is_empty() {
        lines.push(format!(
            "the change log has later changes, up to {}, that were NOT restored; to restore them, run this command now \
             with --latest",
            result.later_changes_through
        ));
    }
    lines.extend(describe_kind(result));
    lines.extend(notes(result));
    lines.push(format!("may be missing: changes from {through} until the old cluster stopped"));
    if result.unconfirmed {
        let command = if result.kind == "replacement" { "take-over" } else { "confirm" };
        lines.push(format!(
            "unlisted numbers are UNKNOWN. Re-enter what changed in that window:\n  \
             - opt-outs, removals, and granted or revoked exemptions\n  \
             - answers about reassigned numbers, and deactivation files\n  \
             - with attempt limits, the recent call logs: no count was restored (see dnc doctor)\n  \
             - list loads, and numbers added to a list, such as litigators\n  \
             - rules, registries, tenants and their settings, policies, closures and webhooks\n  \
             - rollout stages: a registry that was enforced since is back at its earlier stage\n  \
             - legal holds, erasures, and created or revoked API keys\n\
             then run: dnc backup {command}"
        ));
    }
    lines
}

fn print_table(BackupList { backups, change_logs }: &BackupList) -> Result<()> {
    let row = |backup: &Backup| {
        let complete = backup.state == "complete";
        let if_complete = |text: String| if complete { text } else { "-".into() };
        vec![
            sanitize(&backup.name),
            sanitize(&backup.state),
            sanitize(&backup.began_at),
            if_complete(backup.revision.to_string()),
            if_complete(backup.shards.to_string()),
            if_complete(output::thousands(backup.bytes)),
            sanitize(&backup.cluster_id),
            sanitize(&backup.problem),
        ]
    };
    let rows: Vec<_> = backups.iter().map(row).collect();
    output::table(&["NAME", "STATE", "STARTED", "REVISION", "SHARDS", "BYTES", "CLUSTER", "PROBLEM"], &rows)?;
    change_logs.iter().try_for_each(|log| {
        let (cluster, through) = (sanitize(&log.cluster_id), sanitize(&log.complete_through));
        output::line(format_args!("the change log of cluster {cluster} was written through {through}"))
    })
}

/// A progress bar on stderr, drawn only if stderr is a terminal.
pub struct BackupProgressBar(ProgressBar);

// === impl BackupProgressBar ===

impl Default for BackupProgressBar {
    fn default() -> Self {
        let bar = ProgressBar::no_length();
        let style = ProgressStyle::with_template("{bytes}  {bytes_per_sec}  {msg}").expect("the template is valid");
        bar.set_style(style);
        Self(bar)
    }
}

impl BackupProgressBar {
    /// Shows the latest progress event.
    pub fn update(&self, progress: &BackupProgress) {
        let entries = output::thousands(progress.entries);
        self.0.set_message(format!("{} {}: {entries} entries", progress.step, sanitize(&progress.file)));
        if progress.total_bytes > 0 {
            self.0.set_length(progress.total_bytes);
        }
        self.0.set_position(progress.bytes);
    }

    /// Removes the bar.
    pub fn finish(&self) {
        self.0.finish_and_clear();
    }
}
