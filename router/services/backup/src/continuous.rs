//! Runs a router's background work on its backup location: the change log (the continuous backup of writes between full
//! backups), its integrity checks, and its replay after a shard recovery.

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_core::catalog::ReplacementState::Contested;
use dnc_retry::Periodic;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::change_log::ChangeLogWriter;
use super::{BackupStatus, Backups, Error};
use crate::telemetry;

const METRICS_INTERVAL: Duration = Duration::from_secs(1);
/// How long the writes in flight at shutdown get before the first flush.
const EARLY_FLUSH_DELAY: Duration = Duration::from_millis(200);
const EARLY_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The router task that writes the change log, checks its integrity and reports its lag.
pub struct ContinuousBackup {
    backups: Backups,
    writer: ChangeLogWriter,
}

impl Backups {
    /// The state of the configured backup location.
    pub fn status(&self) -> BackupStatus {
        self.status.lock().clone()
    }

    /// Records why the files of lead lists cannot be copied, or clears that with `None`.
    pub fn set_lead_list_problem(&self, problem: Option<String>) {
        self.status.lock().lead_list_problem = problem;
    }

    /// Whether the location charges for requests.
    pub(super) fn is_in_bucket(&self) -> bool {
        self.options.place.starts_with("s3:")
    }

    /// Whether an idle router saves requests. Below feature level 7, release 0.4 may restore this cluster, and expects
    /// the usual pace.
    pub(super) fn polls_sparingly(&self) -> bool {
        self.is_in_bucket() && self.cluster.snapshot().catalog.level >= dnc_core::base::release::LEVEL_7
    }

    /// Records the change log error, or clears it with `None`. Only the first of consecutive errors is logged.
    pub(super) fn set_log_problem(&self, problem: Option<&Error>) {
        let problem = problem.map(Error::to_string);
        let previous = std::mem::replace(&mut self.status.lock().log_problem, problem.clone());
        if previous.is_some() && problem.is_none() {
            // The outage is over. If the scheduled backup has a fault of its own, its retry reports that again.
            self.status.lock().backup_problem = None;
            self.location_returned.notify_one();
        }
        if let Some(error) = problem.filter(|_| previous.is_none()) {
            tracing::warn!(why = error, "failed to write the change log to the backup location; retrying");
        }
    }
}

impl ContinuousBackup {
    /// Creates the task for the backup location that is configured in `backups`.
    pub fn new(backups: Backups) -> Self {
        Self { writer: ChangeLogWriter::new(backups.clone()), backups }
    }

    /// Writes the change log until the router stops, if it has a backup location. Returns itself for [`Self::finish`].
    pub fn run(mut self) -> BoxFuture<'static, Self> {
        Box::pin(async move {
            let backups = &self.backups.clone();
            let export_metrics = Periodic::every(METRICS_INTERVAL).starting_now().run(|| async {
                let status = backups.status();
                telemetry::set_backup_lag(status.lag_ms(now_ms()), status.is_unrestorable());
                let successors = backups.cluster.snapshot().catalog.successors_in(Contested).count();
                let predecessors = status.replaced.values().filter(|old| old.is_serving || old.missing_changes > 0);
                telemetry::set_replacement_conflicts(successors + predecessors.count());
            });
            if backups.status().is_configured {
                let tasks = async {
                    tokio::join!(
                        self.writer.run(),
                        export_metrics,
                        backups.watch_integrity(),
                        backups.watch_replaced_clusters(),
                        backups.replay_after_recoveries()
                    )
                };
                backups.stop.run_until_cancelled(tasks).await;
                // If the nodes are stopping too, they may be gone before this router's slowest request has finished.
                sleep(EARLY_FLUSH_DELAY).await;
                let _ = timeout(EARLY_FLUSH_TIMEOUT, self.writer.flush()).await;
            }
            self
        })
    }

    /// Writes the last changes. Returns false if that failed.
    pub fn finish(mut self, deadline: Instant) -> BoxFuture<'static, bool> {
        Box::pin(async move { matches!(timeout_at(deadline, self.writer.flush()).await, Ok(Ok(()))) })
    }
}
