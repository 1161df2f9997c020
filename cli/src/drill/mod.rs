//! `dnc backup drill`: restores the backups into a temporary cluster in this process, and compares it with the running
//! one.
//!
//! The change log is the continuous backup of changes since the last full backup. `place` is the API's name for a
//! backup location.

mod inventory;

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_backup::BackupOptions;
use dnc_client::Client;
use dnc_commands::args::ClientArgs;
use dnc_commands::backup::BackupProgressBar;
use dnc_commands::{UserContext, connect, output, sanitize, shutdown, user_error};
use dnc_proto::v1::{BackupResult, ListBackupsRequest, RestoreBackupRequest};
use dnc_router::{AuthenticationMode, Options};
use jiff::Timestamp;
use serde::Serialize;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use self::inventory::{Comparison, Inventory};
use crate::dev::{DevCluster, READY_TIMEOUT};
use crate::listen::bind_loopback;
use crate::roles;

/// How long to wait for the change log to catch up with the running cluster.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Arguments of `dnc backup drill`.
#[derive(clap::Args)]
pub struct DrillArgs {
    /// Backup location, as this machine reaches it: file:///directory, or s3://bucket/path with the credentials in the
    /// environment.
    #[arg(value_name = "LOCATION")]
    place: String,
    /// File with the keys that the backups are encrypted with. Default: `backup.key_file` of --config.
    #[arg(long, value_name = "FILE")]
    backup_key_file: Option<PathBuf>,
    /// A router's configuration file, for `backup.key_file` and the S3 settings. DNC_ variables apply too.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Directory for the temporary cluster, which is deleted afterwards. Default: the system's temporary directory.
    #[arg(long, value_name = "DIR")]
    temp_dir: Option<PathBuf>,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Serialize)]
struct Report {
    passed: bool,
    restore: BackupResult,
    restore_seconds: f64,
    #[serde(rename = "compared")]
    comparisons: Vec<Comparison>,
}

impl DrillArgs {
    pub(super) async fn run(self, bar: &BackupProgressBar) -> Result<ExitCode> {
        let running = connect(&self.client)?;
        let status = running.cluster_status().await.user_context("failed to reach the running cluster")?;
        ensure!(!status.cluster_id.is_empty(), "the running cluster does not report its ID; finish its upgrade first");
        let parent = self.temp_dir.clone().unwrap_or_else(std::env::temp_dir);
        let directory = tempfile::Builder::new()
            .prefix("dnc-drill-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(&parent);
        let directory = directory.with_context(|| format!("failed to create a directory in {}", parent.display()))?;
        let (interrupted, stop) = (shutdown::on_signals()?, CancellationToken::new());
        let (mut cluster, temporary) = self.start(directory.path(), &stop)?;
        let drilling = async {
            cluster.wait_ready(READY_TIMEOUT).await.context("failed to start the temporary cluster")?;
            self.drill(&running, &temporary, status.cluster_id, bar).await
        };
        let report = interrupted.run_until_cancelled(drilling).await;
        bar.finish();
        stop.cancel();
        let shutdown_result = cluster.join().await;
        let Some(report) = report.transpose()? else { bail!("the drill was interrupted") };
        shutdown_result?;
        self.client.output.print(&report, print)?;
        Ok(if report.passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    /// Starts a cluster that has no audit archive or backup location, and that only the returned client can use.
    fn start(&self, directory: &Path, stop: &CancellationToken) -> Result<(DevCluster, Client)> {
        let configured = roles::router::load_options(self.config.as_deref())?;
        let (key, admin_key_file) = (dnc_router::generate_api_key(), directory.join("admin.key"));
        std::fs::write(&admin_key_file, key.expose()).context("failed to write the temporary cluster's key")?;
        let key_file = self.backup_key_file.clone().unwrap_or(configured.backup.key_file);
        if !key_file.as_os_str().is_empty() {
            std::fs::File::open(&key_file)
                .with_context(|| format!("failed to read the backup key file {}", key_file.display()))?;
        }
        let options = Options {
            is_drill: true,
            authentication: AuthenticationMode::Required,
            admin_key_file,
            backup: BackupOptions { key_file, ..BackupOptions::default() },
            sync: dnc_router::SyncOptions { places: Vec::new(), ..configured.sync },
            console: false,
            ..Options::default()
        };
        let (grpc, http) = (bind_loopback()?, bind_loopback()?);
        let client = Client::new([format!("http://{}", grpc.address)])?.with_key(key.expose())?;
        Ok((DevCluster::start(directory, options, grpc.listener, http.listener, Arc::new(String::new), stop)?, client))
    }

    async fn drill(
        &self,
        running: &Client,
        temporary: &Client,
        cluster_id: String,
        bar: &BackupProgressBar,
    ) -> Result<Report> {
        let read = async |client: &Client, label: &str| {
            Inventory::read(client)
                .await
                .map_err(user_error)
                .with_context(|| format!("failed to read the {label} cluster"))
        };
        let before = read(running, "running").await?;
        let is_log_stuck = self.wait_for_log(temporary, &cluster_id).await?;
        let request = RestoreBackupRequest {
            place: self.place.clone(),
            latest: true,
            cluster_id,
            with_keys: true,
            copy: true,
            ..Default::default()
        };
        let started = Instant::now();
        let restore = temporary.restore_backup(request, |progress| bar.update(&progress)).await;
        let restore = restore.user_context("failed to restore the backup")?;
        let restore_seconds = started.elapsed().as_secs_f64();
        let restored = read(temporary, "temporary").await?;
        let comparisons = restored.compare(&before, &read(running, "running").await?);
        let passed = !is_log_stuck && comparisons.iter().all(Comparison::matches);
        Ok(Report { passed, restore, restore_seconds, comparisons })
    }

    /// Waits until the change log has advanced twice. This proves, without comparing clocks, that a logging round
    /// started after this call. Returns true if the log is stuck or does not exist.
    async fn wait_for_log(&self, temporary: &Client, cluster_id: &str) -> Result<bool> {
        let (deadline, mut watermarks) = (Instant::now() + CATCH_UP_TIMEOUT, Vec::<Timestamp>::new());
        while watermarks.len() < 3 {
            let response = temporary.list_backups(ListBackupsRequest { place: self.place.clone() }).await;
            let logs = response.user_context("failed to list the backups")?.change_logs;
            let Some(log) = logs.iter().find(|log| log.cluster_id == cluster_id) else {
                output::warning(
                    "the location has no change log of this cluster, so a restore would lose all later changes",
                );
                return Ok(true);
            };
            watermarks.extend(log.complete_through.parse::<Timestamp>().ok());
            watermarks.dedup();
            if watermarks.len() < 3 && Instant::now() > deadline {
                output::warning(format_args!("the change log is stuck at {}", sanitize(&log.complete_through)));
                return Ok(true);
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(false)
    }
}

fn print(report: &Report) -> Result<()> {
    let row = |comparison: &Comparison| {
        let counts =
            [comparison.same, comparison.missing, comparison.different, comparison.extra, comparison.changed_meanwhile]
                .map(output::thousands);
        std::iter::once(comparison.kind.to_owned()).chain(counts)
    };
    let rows = report.comparisons.iter().map(row);
    output::table(&["DATA", "SAME", "MISSING", "DIFFERENT", "EXTRA", "CHANGED MEANWHILE"], rows)?;
    let Report { restore, restore_seconds, .. } = report;
    dnc_commands::advice::notes(&restore.diagnostics, &restore.notes)
        .iter()
        .try_for_each(|note| output::line(sanitize(note)))?;
    output::line(format_args!(
        "restored {} and its change log (changes: {}) in {restore_seconds:.1} s, complete through {}",
        restore.backup.as_ref().map_or("", |backup| &backup.name),
        output::thousands(restore.replayed_changes),
        restore.complete_through
    ))?;
    output::line(match report.passed {
        true => "the drill passed: the restored data is the same as the running cluster's",
        false => {
            "THE DRILL FAILED: the restored data differs, or the change log is stuck or missing; see the notes above and dnc doctor, and create a full backup: dnc backup create"
        }
    })
}
