//! `dnc backup`: all that a cluster holds, to a folder or a bucket, and back into a new one.

use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Subcommand;
use dnc_proto::v1::{
    Backup, BackupProgress, BackupResult, CreateBackupRequest, ListBackupsRequest, RestoreBackupRequest,
    VerifyBackupRequest,
};
use indicatif::{ProgressBar, ProgressStyle};

use super::{client, explain, plain};
use crate::args::{Caller, Output};
use crate::output;

/// Arguments of `dnc backup`.
#[derive(clap::Args)]
pub struct BackupArgs {
    #[command(subcommand)]
    act: Act,
}

#[derive(Subcommand)]
enum Act {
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
    /// Restore a backup into a new, empty cluster with any number of shards and nodes.
    ///
    /// The whole backup is verified before anything changes, and no check is CLEAR until the restore is complete. If it
    /// is interrupted, run it again. Unlisted numbers stay UNKNOWN until you run `dnc backup confirm`.
    Restore {
        #[command(flatten)]
        at: Place,
        /// Backup name, as shown by `dnc backup list`.
        name: String,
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
}

#[derive(clap::Args)]
struct Place {
    /// Backup location: file:///directory on the router's machine, or s3://bucket/path with the credentials in the
    /// router's environment.
    #[arg(value_name = "LOCATION")]
    place: String,
}

/// Does what was asked.
pub async fn run(asked: BackupArgs) -> Result<ExitCode> {
    let bar = Bar::new();
    match asked.act {
        Act::Create { at: Place { place }, caller } => {
            let done = client(&caller)?.create_backup(CreateBackupRequest { place }, |now| bar.show(&now)).await;
            bar.finish();
            print(&done.map_err(explain).context("failed to create the backup")?, "complete", caller.output)?;
        }
        Act::List { at: Place { place }, caller } => {
            let listed = client(&caller)?.list_backups(ListBackupsRequest { place }).await;
            let listed = listed.map_err(explain).context("failed to list the backups")?;
            match caller.output {
                Output::Json | Output::Jsonl => output::list(caller.output, &listed, &listed.backups)?,
                Output::Text => table(&listed.backups)?,
            }
        }
        Act::Verify { at: Place { place }, name, caller } => {
            let asked = VerifyBackupRequest { place, name };
            let done = client(&caller)?.verify_backup(asked, |now| bar.show(&now)).await;
            bar.finish();
            print(&done.map_err(explain).context("failed to verify the backup")?, "intact", caller.output)?;
        }
        Act::Restore { at: Place { place }, name, confirm, caller } => {
            let asked = RestoreBackupRequest { place, name, confirm };
            let done = client(&caller)?.restore_backup(asked, |now| bar.show(&now)).await;
            bar.finish();
            print(&done.map_err(explain).context("failed to restore the backup")?, "restored", caller.output)?;
        }
        Act::Confirm { caller } => {
            let done =
                client(&caller)?.confirm_restore().await.map_err(explain).context("failed to confirm the restore")?;
            match caller.output {
                Output::Json | Output::Jsonl => output::json(&done)?,
                Output::Text => {
                    output::line(format_args!("numbers can be CLEAR again as of revision {}", done.revision))?
                }
            }
        }
    }
    Ok(ExitCode::SUCCESS)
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
        output::line(format_args!("checks use the restored data as of revision {}", done.restored_at_revision))?;
    }
    if done.unconfirmed {
        output::line(format_args!(
            "unlisted numbers are UNKNOWN. Re-enter what changed after {began_at}:\n  \
             - opt-outs, removals, and granted or revoked exemptions\n  \
             - list loads, and numbers added to a list, such as litigators\n  \
             - rules, registries, tenants and their settings, and webhooks\n  \
             - rollout stages: a registry that was enforced since is back at its earlier stage\n  \
             - legal holds and erasures\n\
             then run: dnc backup confirm"
        ))?;
    }
    Ok(())
}

fn table(backups: &[Backup]) -> Result<()> {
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
    output::table(&["NAME", "STATE", "STARTED", "REVISION", "SHARDS", "BYTES", "CLUSTER", "PROBLEM"], &rows)
}

/// How far it is, on stderr while that is a terminal.
struct Bar(ProgressBar);

// === impl Bar ===

impl Bar {
    fn new() -> Self {
        let bar = ProgressBar::no_length();
        let style = ProgressStyle::with_template("{bytes}  {bytes_per_sec}  {msg}").expect("the template is right");
        bar.set_style(style);
        Self(bar)
    }

    fn show(&self, now: &BackupProgress) {
        let entries = output::thousands(now.entries);
        self.0.set_message(format!("{} {}: {entries} entries", now.step, plain(&now.file)));
        if now.total_bytes > 0 {
            self.0.set_length(now.total_bytes);
        }
        self.0.set_position(now.bytes);
    }

    fn finish(&self) {
        self.0.finish_and_clear();
    }
}
