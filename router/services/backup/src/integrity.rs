//! Periodically rereads the change log in the backup location (the setting `place`), to detect a corrupt or deleted
//! file before a restore needs it.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::change_log::{ChangeLog, LogCorruption, Replay};
use super::store::BackupStore;
use super::{Backups, Error, Manifest, Progress, verify};

/// How often to look for a newer backup. Also the minimum time between two scans of the log.
const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The pause after a scan, as a multiple of its duration and up to `MAX_PAUSE`. Scanning a long log then takes about 1%
/// of the time.
const PAUSE_FACTOR: u32 = 100;
const MAX_PAUSE: Duration = Duration::from_secs(3_600);

struct LastScan {
    /// The name of the backup that the scan started from.
    backup: String,
    next_due: Instant,
}

impl Backups {
    /// Keeps `log_corruption` in [`Self::status`] up to date. Never returns.
    pub(super) async fn watch_integrity(&self) {
        let mut last = None;
        loop {
            while self.cluster.wait_for(super::OPERATION_TIMEOUT, |catalog| catalog.bootstrap.is_some()).await.is_err()
            {
            }
            // Debug level is enough, because the log writer already reports an unreachable location.
            if let Err(error) = self.check_integrity(&mut last).await {
                tracing::debug!(why = %error, "failed to verify the change log");
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn check_integrity(&self, last: &mut Option<LastScan>) -> Result<(), Error> {
        let store =
            BackupStore::open(&self.options.place, &self.list_options.sync).await?.with_keys(&self.options).await?;
        let (Some(backup), started) = (self.newest_backup(&store).await?, Instant::now()) else { return Ok(()) };
        if last.as_ref().is_some_and(|last| last.backup == backup.name && started < last.next_due) {
            return Ok(());
        }
        let corruption =
            Replay::find_corruption(ChangeLog::new(&store, &backup.cluster_id), &backup, &Progress::silent()).await?;
        // A backup that completed during the scan closes gaps and prunes segments, which looks like corruption from the
        // older backup.
        if self.newest_backup(&store).await?.is_none_or(|newest| newest.name != backup.name) {
            return Ok(());
        }
        let next_due = Instant::now() + (started.elapsed() * PAUSE_FACTOR).min(MAX_PAUSE);
        *last = Some(LastScan { backup: backup.name, next_due });
        let previous = std::mem::replace(&mut self.status.lock().log_corruption, corruption.clone());
        if let Some(LogCorruption { file, .. }) = corruption.filter(|_| previous.is_none()) {
            tracing::error!(?file, "a file of the change log is corrupt or missing; create a full backup");
        }
        Ok(())
    }

    /// This cluster's newest backup, if a change log can continue it.
    async fn newest_backup(&self, store: &BackupStore) -> Result<Option<Manifest>, Error> {
        let (cluster_id, backups) = (self.cluster_id()?, verify::complete_backups(store).await?);
        Ok(backups
            .into_iter()
            .find(|backup| backup.cluster_id == cluster_id)
            .filter(|backup| backup.feed_positions.is_some()))
    }
}
