//! Runs the change log (the continuous backup of writes between full backups) on a router, and reports how far it is
//! behind.

use std::collections::BTreeSet;
use std::time::Duration;

use dnc_clock::now_ms;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout_at};

use super::change_log::{ChangeLogWriter, LogCorruption};
use super::{Backups, Error};
use crate::telemetry;

const LAG_METRIC_INTERVAL: Duration = Duration::from_secs(1);

/// The state of the configured backup location, as this router sees it.
#[derive(Clone, Debug, Default)]
pub struct BackupStatus {
    /// Whether this router has a backup location.
    pub is_configured: bool,
    /// When this router started to expect a change log. `None` during a restore, and below feature level 5.
    pub expected_since_ms: Option<u64>,
    /// The time up to which a restore would be complete; `None` before the first backup.
    pub recovery_point_ms: Option<u64>,
    /// Why this router last failed to read or write the change log.
    pub log_problem: Option<String>,
    /// The corruption that this router's last integrity check found in the change log.
    pub log_corruption: Option<LogCorruption>,
    /// Whether this is a new cluster that has not yet determined whether it replaces another one.
    pub is_predecessor_unknown: bool,
    /// Why this router's last scheduled backup failed.
    pub backup_problem: Option<String>,
    /// Unrelated clusters with backups in the location.
    pub other_clusters: BTreeSet<String>,
}

/// The router task that writes the change log, checks its integrity and reports its lag.
pub struct ContinuousBackup {
    backups: Backups,
    writer: ChangeLogWriter,
}

impl BackupStatus {
    /// The age of the oldest change that the location may lack, in milliseconds.
    pub fn lag_ms(&self, now_ms: u64) -> Option<u64> {
        let intact_ms = self.log_corruption.as_ref().map(|corruption| corruption.complete_through_ms);
        let complete_ms = intact_ms.or(self.recovery_point_ms);
        self.expected_since_ms.map(|since_ms| now_ms.saturating_sub(complete_ms.unwrap_or(since_ms)))
    }
}

impl Backups {
    /// The state of the configured backup location.
    pub fn status(&self) -> BackupStatus {
        self.status.lock().clone()
    }

    /// Records the change log error, or clears it with `None`. Only the first of consecutive errors is logged.
    pub(super) fn set_log_problem(&self, problem: Option<&Error>) {
        let problem = problem.map(Error::to_string);
        let previous = std::mem::replace(&mut self.status.lock().log_problem, problem.clone());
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
            let report_lag = async {
                loop {
                    telemetry::set_backup_lag(backups.status().lag_ms(now_ms()));
                    sleep(LAG_METRIC_INTERVAL).await;
                }
            };
            if backups.status().is_configured {
                let tasks = async { tokio::join!(self.writer.run(), report_lag, backups.watch_integrity()) };
                let _: Option<((), (), ())> = backups.stop.run_until_cancelled(tasks).await;
            }
            self
        })
    }

    /// Writes the last changes. Returns false if that failed.
    pub fn finish(mut self, deadline: Instant) -> BoxFuture<'static, bool> {
        Box::pin(async move { matches!(timeout_at(deadline, self.writer.finish()).await, Ok(Ok(()))) })
    }
}
