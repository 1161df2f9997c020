//! Periodically inspects the backup location (the setting `place`), to find a corrupt or deleted file before a restore
//! needs it. Damage starts a new full backup.

use std::time::Duration;

use dnc_clock::now_ms;
use tokio::time::{Instant, timeout};

use super::change_log::{ChangeLog, LogCorruption};
use super::inspect::{Depth, Inspection};
use super::{BackupStatus, Backups, Damage, Error, Integrity, Manifest, verify};

/// How often to check that every file exists.
const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The shortest time between two checks, however often clients request one.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// Both, for an intact backup in a bucket, where a check takes dozens of paid requests.
const BUCKET_POLL_INTERVAL: Duration = Duration::from_secs(900);
const BUCKET_MIN_INTERVAL: Duration = Duration::from_secs(300);
/// How long a client waits for the check that it requested.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after reading the log, as a multiple of the time it took. Reading a long log then takes about 1% of the
/// time.
const LOG_PAUSE_FACTOR: u32 = 100;
const MAX_LOG_PAUSE: Duration = Duration::from_secs(3_600);
/// The average rate at which the full backup and the lists are reread, which limits the traffic to a bucket.
const CONTENT_BYTES_PER_SECOND: u64 = 20_000;
const MAX_CONTENT_PAUSE: Duration = Duration::from_secs(6 * 3_600);

/// When the parts of one backup are due to be read again.
struct ReadSchedule {
    backup: Option<String>,
    log_due: Instant,
    contents_due: Instant,
}

impl ReadSchedule {
    fn all_due(backup: Option<String>) -> Self {
        Self { backup, log_due: Instant::now(), contents_due: Instant::now() }
    }
}

impl Backups {
    /// Like [`Self::status`], but first inspects the location, unless that takes more than a few seconds.
    pub async fn refreshed_status(&self) -> BackupStatus {
        let mut finished = self.checks_finished.subscribe();
        let is_fresh =
            self.is_intact_in_bucket() && finished.borrow().is_some_and(|at| at.elapsed() < BUCKET_MIN_INTERVAL);
        if self.status().expected_since_ms.is_some() && !is_fresh {
            let requested_at = Instant::now();
            self.needs_check.notify_one();
            let _ = timeout(REFRESH_TIMEOUT, finished.wait_for(|started| *started >= Some(requested_at))).await;
        }
        self.status()
    }

    /// Keeps `integrity` and `lost_key` in [`Self::status`] up to date. Never returns.
    pub(super) async fn watch_integrity(&self) {
        let mut schedule = ReadSchedule::all_due(None);
        loop {
            let started = Instant::now();
            let is_expected = self.status().expected_since_ms.is_some();
            match is_expected {
                true => self.record_integrity(self.check_integrity(&mut schedule).await),
                false => self.status.lock().integrity = Integrity::Unchecked,
            }
            self.checks_finished.send_replace(Some(started));
            tokio::time::sleep_until(started + MIN_INTERVAL).await;
            // Without a backup, look often: that is cheap, and one is about to appear.
            if is_expected
                && !matches!(self.status().integrity, Integrity::Unchecked | Integrity::Damaged { backup: None, .. })
            {
                let interval = if self.is_intact_in_bucket() { BUCKET_POLL_INTERVAL } else { POLL_INTERVAL };
                let _ = timeout(interval, self.needs_check.notified()).await;
            }
        }
    }

    fn is_intact_in_bucket(&self) -> bool {
        let status = self.status.lock();
        self.is_in_bucket() && matches!(status.integrity, Integrity::Intact) && status.lost_key.is_none()
    }

    /// Returns `None` if the result was outdated before the check finished.
    async fn check_integrity(&self, schedule: &mut ReadSchedule) -> Result<Option<Integrity>, Error> {
        let (cluster_id, has_logged) = (self.cluster_id()?, self.status().recovery_point_ms.is_some());
        let store = match self.open_own().await {
            Err(error @ Error::KeyFile(_)) => {
                let damage = Damage::KeyFile(error.to_string());
                return Ok(Some(Integrity::Damaged { backup: schedule.backup.clone(), damage }));
            }
            result => result?,
        };
        let snapshot = self.cluster.snapshot();
        self.status.lock().lost_key = snapshot.catalog.backup_key.clone().filter(|key| !store.has_key(key));
        let backups = verify::backups_of(&store, &cluster_id).await?;
        let newest = |backups: &[Manifest]| backups.first().map(|backup| backup.name.clone());
        if schedule.backup != newest(&backups) {
            *schedule = ReadSchedule::all_due(newest(&backups));
        }
        let started = Instant::now();
        let depth = Depth { contents: schedule.contents_due <= started, log: schedule.log_due <= started };
        let mut damage =
            Inspection { store: &store, backups: &backups, catalog: &snapshot.catalog }.find_damage(depth).await?;
        // In the files alone, a log that was deleted looks like one that has not started yet.
        if damage.is_none() && has_logged && ChangeLog::new(&store, &cluster_id).head().await?.is_none() {
            damage = Some(Damage::Log(LogCorruption { file: None, complete_through_ms: backups[0].started_ms() }));
        }
        let Some(damage) = damage else {
            if depth.log {
                schedule.log_due = Instant::now() + (started.elapsed() * LOG_PAUSE_FACTOR).min(MAX_LOG_PAUSE);
            }
            if depth.contents {
                // A listed number takes up to 2 bytes, whether its list is in the backup or was copied since.
                let lists = snapshot.catalog.registries.values().filter_map(|registry| registry.active_version());
                let bytes = lists.map(|(_, list)| 2 * list.numbers).sum::<u64>().max(backups[0].total_bytes());
                schedule.contents_due =
                    started + Duration::from_secs(bytes / CONTENT_BYTES_PER_SECOND).min(MAX_CONTENT_PAUSE);
            }
            return Ok(Some(Integrity::Intact));
        };
        // A newer backup prunes files, and a newer catalog replaces lists. Both would look like damage.
        let is_current = newest(&verify::backups_of(&store, &cluster_id).await?) == schedule.backup
            && (!matches!(damage, Damage::List(_)) || self.cluster.snapshot().view.revision == snapshot.view.revision);
        Ok(is_current.then(|| Integrity::Damaged { backup: schedule.backup.clone(), damage }))
    }

    fn record_integrity(&self, result: Result<Option<Integrity>, Error>) {
        let mut status = self.status.lock();
        let integrity = match (result, &status.integrity) {
            // Known damage outlasts a failure to read the location.
            (Ok(None), _) | (Err(_), Integrity::Damaged { .. }) => return,
            (Ok(Some(integrity)), _) => integrity,
            (Err(error), Integrity::Unreadable { failures, .. }) => {
                Integrity::Unreadable { reason: error.to_string(), failures: failures.saturating_add(1) }
            }
            (Err(error), _) => Integrity::Unreadable { reason: error.to_string(), failures: 1 },
        };
        match (std::mem::replace(&mut status.integrity, integrity.clone()), integrity) {
            (Integrity::Damaged { .. }, Integrity::Damaged { .. }) => {}
            // A new cluster has no backup yet, which is not damage.
            (Integrity::Unchecked, Integrity::Damaged { damage: Damage::NoBackup, .. }) => {}
            (_, Integrity::Damaged { damage, .. }) => {
                tracing::error!("{damage}; starting a new full backup");
                // A missing key has its own finding, which an operator ends.
                status.last_damage =
                    (!matches!(damage, Damage::MissingKey(_) | Damage::KeyFile(_))).then(|| (damage, now_ms()));
            }
            (_, _) => return,
        }
        self.needs_backup.notify_one();
    }
}
