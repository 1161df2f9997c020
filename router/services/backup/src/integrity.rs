//! Rereads the change log now and then, so that a corrupt or deleted file is known before a restore needs it.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::change_log::{ChangeLog, Damage, Replay};
use super::store::Store;
use super::{Backups, Error, Manifest, Progress, verify};

/// The time between looks for a newer backup, and the least time between two readings of the log.
const EVERY: Duration = Duration::from_secs(30);
/// A long log is read less often, so that a router spends about 1% of its time on it, but at least once in this time.
const REST_FACTOR: u32 = 100;
const MAX_REST: Duration = Duration::from_secs(3_600);

/// The last reading of the log.
struct Reading {
    /// The backup that it started at.
    backup: String,
    next_due: Instant,
}

impl Backups {
    /// Keeps the damage in [`Self::status`] current, forever.
    pub(super) async fn watch_integrity(&self) {
        let mut last = None;
        loop {
            while self.cluster.wait_for(super::LIMIT, |catalog| catalog.founding.is_some()).await.is_err() {}
            // The writer reports a location that cannot be reached.
            if let Err(why) = self.check_integrity(&mut last).await {
                tracing::debug!(%why, "failed to verify the change log");
            }
            sleep(EVERY).await;
        }
    }

    async fn check_integrity(&self, last: &mut Option<Reading>) -> Result<(), Error> {
        let store = Store::open(&self.schedule.place, &self.lists.sync).await?.with_keys(&self.schedule).await?;
        let (Some(backup), began) = (self.newest(&store).await?, Instant::now()) else { return Ok(()) };
        if last.as_ref().is_some_and(|last| last.backup == backup.name && began < last.next_due) {
            return Ok(());
        }
        let damage = Replay::damage(ChangeLog::new(&store, &backup.cluster_id), &backup, &Progress::unheard()).await?;
        // A newer backup closes gaps and deletes files, which looks like damage from an older one.
        if self.newest(&store).await?.is_none_or(|newest| newest.name != backup.name) {
            return Ok(());
        }
        let next_due = Instant::now() + (began.elapsed() * REST_FACTOR).min(MAX_REST);
        *last = Some(Reading { backup: backup.name, next_due });
        let before = std::mem::replace(&mut self.status.lock().log_damage, damage.clone());
        if let Some(Damage { file, .. }) = damage.filter(|_| before.is_none()) {
            tracing::error!(?file, "a file of the change log is corrupt or missing; create a full backup");
        }
        Ok(())
    }

    /// This cluster's newest backup, if a change log can continue it.
    async fn newest(&self, store: &Store) -> Result<Option<Manifest>, Error> {
        let (own, all) = (self.cluster_id()?, verify::complete(store).await?);
        Ok(all.into_iter().find(|backup| backup.cluster_id == own).filter(|backup| backup.feed_positions.is_some()))
    }
}
