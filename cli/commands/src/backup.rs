//! `dnc backup`: all that a cluster holds, to a folder or a bucket, and back into a new one.

use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Subcommand;
use dnc_proto::v1::{
    Backup, BackupList, BackupProgress, BackupResult, CreateBackupRequest, ListBackupsRequest, RestoreBackupRequest,
    VerifyBackupRequest,
};
use indicatif::{ProgressBar, ProgressStyle};

use super::{client, explain, plain};
use crate::args::{Caller, Output};
use crate::output;

#[derive(Subcommand)]
pub enum Command {
    /// Create a backup while the cluster keeps serving. It contains everything acknowledged before it started.
    Create {
        #[command(flatten)]
        at: Place,
        #[command(flatten)]
        caller: Caller,
    },
    /// List the backups in a location, newest first, including incomplete ones.
    List {
        #[command(flatten)]
        at: Place,
        #[command(flatten)]
        caller: Caller,
    },
    /// Read a backup and verify its checksums.
    Verify {
        #[command(flatten)]
        at: Place,
        /// Backup name, as shown by `dnc backup list`.
        name: String,
        #[command(flatten)]
        caller: Caller,
    },
    /// Restore a lost cluster into a new one with any number of shards and nodes. Usually, add --latest.
    ///
    /// Everything is verified before anything changes, and no check is CLEAR until the restore is complete. If it is
    /// interrupted, run it again. Opt-outs that the new cluster has accepted are kept. Unlisted numbers stay UNKNOWN until
    /// you run `dnc backup confirm`.
    Restore {
        #[command(flatten)]
        at: Place,
        /// Backup name, as shown by `dnc backup list`. With --latest or --until, the default is the newest suitable one.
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
        caller: Caller,
    },
    /// Confirm that all changes since the restored backup have been re-entered, so that numbers can be CLEAR.
    ///
    /// They include opt-outs, revoked exemptions, list loads, added litigators, rules, settings, legal holds and erasures.
    Confirm {
        #[command(flatten)]
        caller: Caller,
    },
    /// Give up the data of the cluster that this one replaces, so that numbers can be CLEAR without a restore.
    ///
    /// That cluster's opt-outs no longer apply: people who asked not to be called become CLEAR.
    StartFresh {
        #[command(flatten)]
        caller: Caller,
    },
}

#[derive(clap::Args)]
pub struct Place {
    /// Backup location: file:///directory on the router's machine, or s3://bucket/path with the credentials in the
    /// router's environment.
    #[arg(value_name = "LOCATION")]
    place: String,
}

/// Does what was asked.
pub fn run(asked: Command) -> crate::Run {
    Box::pin(async move {
        let bar = Bar::default();
        match asked {
            Command::Create { at: Place { place }, caller } => {
                let done = client(&caller)?.create_backup(CreateBackupRequest { place }, |now| bar.show(&now)).await;
                bar.finish();
                print(&done.map_err(explain).context("failed to create the backup")?, "complete", caller.output)?;
            }
            Command::List { at: Place { place }, caller } => {
                let listed = client(&caller)?.list_backups(ListBackupsRequest { place }).await;
                let listed = listed.map_err(explain).context("failed to list the backups")?;
                match caller.output {
                    Output::Json | Output::Jsonl => output::list(caller.output, &listed, &listed.backups)?,
                    Output::Text => table(&listed)?,
                }
            }
            Command::Verify { at: Place { place }, name, caller } => {
                let asked = VerifyBackupRequest { place, name };
                let done = client(&caller)?.verify_backup(asked, |now| bar.show(&now)).await;
                bar.finish();
                print(&done.map_err(explain).context("failed to verify the backup")?, "intact", caller.output)?;
            }
            Command::Restore {
                at: Place { place },
                name,
                latest,
                until,
                cluster,
                with_keys,
                enforce_rollouts,
                confirm,
                caller,
            } => {
                let [name, until, cluster_id] = [name, until, cluster].map(Option::unwrap_or_default);
                let asked = RestoreBackupRequest {
                    place,
                    name,
                    confirm,
                    latest,
                    until,
                    cluster_id,
                    with_keys,
                    enforce_rollouts,
                };
                let done = client(&caller)?.restore_backup(asked, |now| bar.show(&now)).await;
                bar.finish();
                print(
                    &done.map_err(explain).context(
                        "failed to restore the backup (if the restore was interrupted, run the same command again)",
                    )?,
                    "restored",
                    caller.output,
                )?;
            }
            Command::StartFresh { caller } => {
                let done = client(&caller)?.start_fresh().await.map_err(explain).context("failed to start fresh")?;
                match (caller.output, done.cluster_ids.join(", ")) {
                    (Output::Json | Output::Jsonl, _) => output::json(&done)?,
                    (Output::Text, none) if none.is_empty() => {
                        output::line("this cluster awaits no restore; nothing was changed")?
                    }
                    (Output::Text, others) => output::line(format_args!(
                        "started fresh: the opt-outs of cluster {others} do not apply here. If audit.place is that cluster's \
                     archive, set audit.take_over to its ID, or use another location"
                    ))?,
                }
            }
            Command::Confirm { caller } => {
                let done = client(&caller)?
                    .confirm_restore()
                    .await
                    .map_err(explain)
                    .context("failed to confirm the restore")?;
                match caller.output {
                    Output::Json | Output::Jsonl => output::json(&done)?,
                    Output::Text => {
                        output::line(format_args!("numbers can be CLEAR again as of revision {}", done.revision))?
                    }
                }
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn print(done: &BackupResult, what: &str, how: Output) -> Result<()> {
    if how != Output::Text {
        return output::json(done);
    }
    let backup = done.backup.clone().unwrap_or_default();
    let rows: Vec<Vec<String>> = backup
        .files
        .iter()
        .map(|file| {
            let numbers = if file.numbers > 0 { output::thousands(file.numbers) } else { "-".into() };
            vec![file.name.clone(), output::thousands(file.entries), numbers, output::thousands(file.bytes)]
        })
        .collect();
    output::table(&["FILE", "ENTRIES", "NUMBERS", "BYTES"], &rows)?;
    let Backup { name, revision, began_at, .. } = &backup;
    let bytes = output::thousands(backup.bytes);
    output::line(format_args!("{name} is {what}: {bytes} bytes, revision {revision}, started at {began_at}"))?;
    if done.restored_at_revision > 0 {
        restored(done).into_iter().try_for_each(output::line)?;
    }
    Ok(())
}

/// What a restore has brought back, and what it has not.
fn restored(done: &BackupResult) -> Vec<String> {
    // A router of an earlier release does not say.
    let began_at = done.backup.as_ref().map_or("", |backup| &backup.began_at);
    let through = if done.complete_through.is_empty() { began_at } else { &done.complete_through };
    let mut lines = Vec::new();
    if done.replayed_changes > 0 {
        lines
            .push(format!("changes of opt-outs and exemptions replayed: {}", output::thousands(done.replayed_changes)));
    }
    if done.restored_keys > 0 {
        lines.push(format!("API keys restored: {}", output::thousands(done.restored_keys)));
    }
    lines.push(format!("checks use the restored data as of revision {}", done.restored_at_revision));
    if !done.later_changes_through.is_empty() {
        lines.push(format!(
            "the change log has later changes, up to {}, that were NOT restored; to restore them, run this command now \
             with --latest",
            done.later_changes_through
        ));
    }
    lines.extend(
        crate::advice::notes(&done.diagnostics, &done.notes).iter().map(|note| format!("note: {}", plain(note))),
    );
    lines.push(format!("may be missing: changes from {through} until the old cluster stopped"));
    if done.unconfirmed {
        lines.push(
            "unlisted numbers are UNKNOWN. Re-enter what changed in that window:\n  \
             - opt-outs, removals, and granted or revoked exemptions\n  \
             - list loads, and numbers added to a list, such as litigators\n  \
             - rules, registries, tenants and their settings, policies, closures and webhooks\n  \
             - rollout stages: a registry that was enforced since is back at its earlier stage\n  \
             - legal holds, erasures, and created or revoked API keys\n\
             then run: dnc backup confirm"
                .into(),
        );
    }
    lines
}

fn table(BackupList { backups, change_logs }: &BackupList) -> Result<()> {
    let row = |backup: &Backup| {
        let complete = backup.state == "complete";
        let if_complete = |text: String| if complete { text } else { "-".into() };
        vec![
            plain(&backup.name),
            plain(&backup.state),
            plain(&backup.began_at),
            if_complete(backup.revision.to_string()),
            if_complete(backup.shards.to_string()),
            if_complete(output::thousands(backup.bytes)),
            plain(&backup.cluster_id),
            plain(&backup.problem),
        ]
    };
    let rows: Vec<_> = backups.iter().map(row).collect();
    output::table(&["NAME", "STATE", "STARTED", "REVISION", "SHARDS", "BYTES", "CLUSTER", "PROBLEM"], &rows)?;
    change_logs.iter().try_for_each(|log| {
        let (cluster, through) = (plain(&log.cluster_id), plain(&log.complete_through));
        output::line(format_args!("the change log of cluster {cluster} was written through {through}"))
    })
}

/// How far it is, on stderr while that is a terminal.
pub struct Bar(ProgressBar);

// === impl Bar ===

impl Default for Bar {
    fn default() -> Self {
        let bar = ProgressBar::no_length();
        let style = ProgressStyle::with_template("{bytes}  {bytes_per_sec}  {msg}").expect("the template is right");
        bar.set_style(style);
        Self(bar)
    }
}

impl Bar {
    /// Shows the latest progress event.
    pub fn show(&self, now: &BackupProgress) {
        let entries = output::thousands(now.entries);
        self.0.set_message(format!("{} {}: {entries} entries", now.step, plain(&now.file)));
        if now.total_bytes > 0 {
            self.0.set_length(now.total_bytes);
        }
        self.0.set_position(now.bytes);
    }

    /// Removes the bar.
    pub fn finish(&self) {
        self.0.finish_and_clear();
    }
}
