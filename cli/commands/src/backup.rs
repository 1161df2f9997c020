//! `dnc backup`: backs up a cluster to a directory or bucket, and restores it into a new cluster. The API calls that
//! location `place`. The change log there records the writes made after a backup.

use std::process::ExitCode;

use anyhow::Result;
use clap::Subcommand;
use dnc_client::Client;
use dnc_proto::v1::{
    Backup, BackupList, BackupProgress, BackupResult, CreateBackupRequest, ListBackupsRequest, RestoreBackupRequest,
    VerifyBackupRequest,
};
use indicatif::{ProgressBar, ProgressStyle};

use crate::args::ClientArgs;
use crate::{call_and_print, call_and_print_list, output, sanitize};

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
        match command {
            Command::Create { location, client_args } => {
                create(CreateBackupRequest { place: location.place }, &client_args).await
            }
            Command::List { location, client_args } => {
                list(ListBackupsRequest { place: location.place }, &client_args).await
            }
            Command::Verify { location, name, client_args } => {
                verify(VerifyBackupRequest { place: location.place, name }, &client_args).await
            }
            Command::Restore {
                location,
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
                let request = RestoreBackupRequest {
                    place: location.place,
                    name: name.unwrap_or_default(),
                    confirm,
                    latest,
                    until: until.unwrap_or_default(),
                    cluster_id: cluster.unwrap_or_default(),
                    replaces,
                    copy,
                    with_keys,
                    enforce_rollouts,
                };
                restore(request, &client_args).await
            }
            Command::StartFresh { client_args } => start_fresh(&client_args).await,
            Command::TakeOver { client_args } => take_over(&client_args).await,
            Command::Reinstate { client_args } => reinstate(&client_args).await,
            Command::ConfirmKey { client_args } => confirm_key(&client_args).await,
            Command::Confirm { client_args } => confirm_restore(&client_args).await,
        }?;
        Ok(ExitCode::SUCCESS)
    })
}

async fn create(request: CreateBackupRequest, client_args: &ClientArgs) -> Result<()> {
    let bar = BackupProgressBar::default();
    let send =
        async |client: &Client| bar.show_during(client.create_backup(request, |progress| bar.update(&progress))).await;
    call_and_print(client_args, "failed to create the backup", send, |result| print_result(result, "complete")).await
}

async fn list(request: ListBackupsRequest, client_args: &ClientArgs) -> Result<()> {
    let send = async |client: &Client| client.list_backups(request).await;
    call_and_print_list(client_args, "failed to list the backups", send, |list| &list.backups, print_table).await
}

async fn verify(request: VerifyBackupRequest, client_args: &ClientArgs) -> Result<()> {
    let bar = BackupProgressBar::default();
    let send =
        async |client: &Client| bar.show_during(client.verify_backup(request, |progress| bar.update(&progress))).await;
    call_and_print(client_args, "failed to verify the backup", send, |result| {
        let is_encrypted = result.backup.as_ref().is_some_and(|backup| !backup.encrypted_with.is_empty());
        let status = match result.decrypted {
            true => "intact, and was decrypted",
            false if is_encrypted => "unchanged, but was NOT decrypted",
            false => "intact",
        };
        print_result(result, status)
    })
    .await
}

async fn restore(request: RestoreBackupRequest, client_args: &ClientArgs) -> Result<()> {
    let bar = BackupProgressBar::default();
    let send =
        async |client: &Client| bar.show_during(client.restore_backup(request, |progress| bar.update(&progress))).await;
    let failure = "failed to restore the backup (if the restore was interrupted, run the same command again)";
    call_and_print(client_args, failure, send, |result| print_result(result, "restored")).await
}

async fn start_fresh(client_args: &ClientArgs) -> Result<()> {
    call_and_print(client_args, "failed to start fresh", Client::start_fresh, |result| {
        let ids = result.cluster_ids.join(", ");
        if ids.is_empty() {
            return output::line("this cluster awaits no restore; nothing was changed");
        }
        output::line(format_args!(
            "started fresh: the opt-outs of cluster {ids} do not apply here. If audit.place is that cluster's \
             archive, set audit.take_over to its ID, or use another location"
        ))
    })
    .await
}

async fn take_over(client_args: &ClientArgs) -> Result<()> {
    call_and_print(client_args, "failed to take over", Client::take_over, |result| {
        let audit = if result.audit_log_open { "the audit log is open" } else { "there is no audit log" };
        output::line(format_args!(
            "this cluster has taken over from cluster {}: {audit}; webhooks resumed: {}; numbers can be CLEAR again \
             as of revision {}",
            sanitize(&result.cluster_id),
            result.resumed_webhooks,
            result.revision
        ))
    })
    .await
}

async fn reinstate(client_args: &ClientArgs) -> Result<()> {
    call_and_print(client_args, "failed to lift the mark", Client::reinstate, |result| {
        if result.cluster_ids.is_empty() {
            return output::line("this cluster is not marked as replaced; nothing was changed");
        }
        let ids = sanitize(&result.cluster_ids.join(", "));
        output::line(format_args!(
            "this cluster serves again. Opt-outs that were added in cluster {ids} do NOT apply here: export \
             them there (dnc suppress export), and import them here (dnc suppress import)"
        ))
    })
    .await
}

async fn confirm_key(client_args: &ClientArgs) -> Result<()> {
    call_and_print(client_args, "failed to confirm the key", Client::confirm_backup_key, |result| {
        if result.key.is_empty() {
            return output::line("recorded that backups are not encrypted");
        }
        output::line(format_args!("recorded that backup key {} is saved", sanitize(&result.key)))
    })
    .await
}

async fn confirm_restore(client_args: &ClientArgs) -> Result<()> {
    call_and_print(client_args, "failed to confirm the restore", Client::confirm_restore, |result| {
        output::line(format_args!("numbers can be CLEAR again as of revision {}", result.revision))
    })
    .await
}

fn print_result(result: &BackupResult, status: &str) -> Result<()> {
    let backup = result.backup.clone().unwrap_or_default();
    let rows: Vec<Vec<String>> = backup
        .files
        .iter()
        .map(|file| {
            let numbers = if file.numbers > 0 { output::thousands(file.numbers) } else { "-".into() };
            vec![file.name.clone(), output::thousands(file.entries), numbers, output::thousands(file.bytes)]
        })
        .collect();
    output::table(&["FILE", "ENTRIES", "NUMBERS", "BYTES"], rows)?;
    let Backup { name, revision, began_at: started_at, .. } = &backup;
    let bytes = output::thousands(backup.bytes);
    output::line(format_args!("{name} is {status}: {bytes} bytes, revision {revision}, started at {started_at}"))?;
    let lines = if result.restored_at_revision > 0 { restore_summary(result) } else { notes(result) };
    lines.into_iter().try_for_each(output::line)
}

fn notes(result: &BackupResult) -> Vec<String> {
    crate::advice::notes(&result.diagnostics, &result.notes).iter().map(|note| sanitize(note)).collect()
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
            backup.name.clone(),
            backup.state.clone(),
            backup.began_at.clone(),
            if_complete(backup.revision.to_string()),
            if_complete(backup.shards.to_string()),
            if_complete(output::thousands(backup.bytes)),
            backup.cluster_id.clone(),
            backup.problem.clone(),
        ]
    };
    let rows = backups.iter().map(row);
    output::table(&["NAME", "STATE", "STARTED", "REVISION", "SHARDS", "BYTES", "CLUSTER", "PROBLEM"], rows)?;
    change_logs.iter().try_for_each(|log| {
        let cluster = sanitize(&log.cluster_id);
        let through = sanitize(&log.complete_through);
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

    /// Awaits `work`, and then removes the bar.
    async fn show_during<T>(&self, work: impl Future<Output = T>) -> T {
        let result = work.await;
        self.finish();
        result
    }

    /// Removes the bar.
    pub fn finish(&self) {
        self.0.finish_and_clear();
    }
}
