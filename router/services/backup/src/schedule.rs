//! Scheduled backups and their retention.
//!
//! When a backup is due, each router with the same settings checks the location after a random delay, and the one that
//! gets the [`JobLease`] creates it. Below feature level 5 there is neither a lease nor a change log, so a router that sees
//! an incomplete backup waits for it, and a tie creates an extra backup.
//!
//! A backup is also created immediately if the newest one is damaged or missing. Only a backup that the schedule called
//! for deletes old ones, so that repeated repairs cannot push out the last good backup.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use dnc_clock::{self as clock, now_ms};
use dnc_cluster::can_serve;
use dnc_core::base::release::LEVEL_5;
use dnc_core::catalog::Catalog;
use dnc_lists::schedule::{Schedule, ScheduleError};
use dnc_retry::RetryPolicy;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::change_log::ChangeLog;
use super::job_lease::{self, JobLease};
use super::store::BackupStore;
use super::{Backups, Error, Integrity, Manifest, Progress, create, verify};
use crate::telemetry;

/// The maximum random delay before a router checks whether a backup is due.
const STAGGER_MS: u64 = 60_000;
/// The maximum random delay when the change log needs a full backup to start from.
const URGENT_STAGGER_MS: u64 = 2_000;
/// This many repairs in a row start immediately. Each further one waits twice as long as the last, because storage that
/// damages every backup would otherwise fill up.
const IMMEDIATE_REPAIRS: u32 = 3;
const FIRST_REPAIR_PAUSE: Duration = Duration::from_secs(60);
const MAX_POLL_INTERVAL_MS: u64 = 3_600_000;
/// The backoff after a failed check or backup.
const RETRY_POLICY: RetryPolicy = RetryPolicy::jittered(Duration::from_secs(5), Duration::from_secs(600));
/// The time limit for a scheduled backup. An incomplete backup that is older than this was interrupted.
const SCHEDULED_BACKUP_TIMEOUT: Duration = Duration::from_secs(6 * 3_600);

/// Settings for scheduled backups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BackupOptions {
    /// The location of backups and the change log: `file:///directory` or `s3://bucket/path`. If empty, both are
    /// disabled.
    pub place: String,
    /// When to create backups, as a 5-field cron expression.
    pub schedule: String,
    /// The IANA time zone of the schedule.
    pub time_zone: String,
    /// How many complete backups of this cluster to keep. Older ones are deleted.
    pub keep: u16,
    /// The file with the encryption keys for both scheduled and on-demand backups. The first key encrypts, and all keys
    /// decrypt. If unset, backups are not encrypted.
    pub key_file: PathBuf,
}

// === impl BackupOptions ===

impl Default for BackupOptions {
    fn default() -> Self {
        Self {
            place: String::new(),
            schedule: "0 2 * * *".into(),
            time_zone: "UTC".into(),
            keep: 7,
            key_file: PathBuf::new(),
        }
    }
}

impl BackupOptions {
    /// Parses the cron expression and time zone.
    pub fn schedule(&self) -> Result<Schedule, ScheduleError> {
        Schedule::parse(&self.schedule, &self.time_zone)
    }
}

/// The backups that this router has created to replace damaged ones since the last scheduled backup.
#[derive(Default)]
struct Repairs {
    count: u32,
    last: Option<Instant>,
}

/// What a scan of the location calls for.
enum Due {
    /// There is no backup that the change log continues, or the newest one is damaged.
    Now { is_repair: bool },
    /// The next scheduled time, in Unix milliseconds.
    At(u64),
}

impl Repairs {
    fn time_until_next(&self) -> Duration {
        let Some(last) = self.last.filter(|_| self.count >= IMMEDIATE_REPAIRS) else { return Duration::ZERO };
        let pause = FIRST_REPAIR_PAUSE.saturating_mul(2_u32.saturating_pow(self.count - IMMEDIATE_REPAIRS));
        pause.min(SCHEDULED_BACKUP_TIMEOUT).saturating_sub(last.elapsed())
    }
}

// === impl Backups ===

impl Backups {
    /// Creates backups on the configured schedule until the router stops.
    pub async fn run_schedule(self) {
        let options = &self.options;
        let (false, Ok(schedule)) = (options.place.is_empty(), options.schedule()) else { return };
        // Report a backup as due until the location has been read, so that an unreachable location counts as having
        // none.
        telemetry::set_backup_due(now_ms());
        let (mut pause_ms, mut retry_delay) = (0, Duration::ZERO);
        let (mut backoff, mut repairs) = (RETRY_POLICY.backoff(), Repairs::default());
        // Shutdown cancels only the wait. A backup in progress notices it, and deletes its files.
        while self.stop.run_until_cancelled(self.wait_for_turn(retry_delay, pause_ms)).await.is_some() {
            let result = self.back_up_and_prune(&schedule, &mut repairs).await;
            self.status.lock().backup_problem = result.as_ref().err().map(Error::to_string);
            (pause_ms, retry_delay) = match result {
                Ok(due_ms) => {
                    backoff.reset();
                    (due_ms.saturating_sub(now_ms()).min(MAX_POLL_INTERVAL_MS), Duration::ZERO)
                }
                Err(Error::ShuttingDown) => return,
                Err(error) => {
                    tracing::warn!(why = %error, "scheduled backup failed; retrying");
                    (0, backoff.next_delay())
                }
            };
        }
    }

    /// Waits for `retry_delay`, and then for `pause_ms` and a random delay, unless a backup is needed sooner.
    async fn wait_for_turn(&self, retry_delay: Duration, pause_ms: u64) {
        let has_returned =
            !retry_delay.is_zero() && timeout(retry_delay, self.location_returned.notified()).await.is_ok();
        let max_stagger_ms = if has_returned { URGENT_STAGGER_MS } else { STAGGER_MS };
        let stagger = Duration::from_millis(pause_ms + rand::random_range(0..max_stagger_ms));
        if timeout(stagger, self.needs_backup.notified()).await.is_ok() {
            sleep(Duration::from_millis(rand::random_range(0..URGENT_STAGGER_MS))).await;
        }
        self.wait_until(can_back_up).await;
    }

    /// Creates a backup if one is due. Returns when to look again, in Unix milliseconds.
    async fn back_up_and_prune(&self, schedule: &Schedule, repairs: &mut Repairs) -> Result<u64, Error> {
        let scan = async {
            let has_change_log = self.cluster.wait_for_level(LEVEL_5).await;
            let store = BackupStore::open_writable(&self.options.place, &self.list_options.sync).await?;
            let store = store.with_keys(&self.options).await?;
            let lease =
                if has_change_log { Some(JobLease::read(&self.cluster, &self.job_lease_watch).await) } else { None };
            Ok::<_, Error>((self.next_due(&store, schedule, has_change_log).await?, store, lease))
        };
        let (due, store, lease) = self.stop.run_until_cancelled(scan).await.ok_or(Error::ShuttingDown)??;
        let has_change_log = lease.is_some();
        match due {
            Due::At(due_ms) if due_ms > now_ms() => return Ok(due_ms),
            Due::Now { is_repair: true } if !repairs.time_until_next().is_zero() => {
                return Ok(now_ms() + repairs.time_until_next().as_millis() as u64);
            }
            _ => {}
        }
        let created = match lease {
            Some(lease) => lease.run(self.create_scheduled(&store)).await,
            None => Some(self.create_scheduled(&store).await),
        };
        let Some(()) = created.transpose()? else { return Ok(now_ms() + job_lease::DURATION_MS) };
        self.needs_check.notify_one();
        match due {
            Due::Now { is_repair: false } => {}
            Due::Now { is_repair: true } => *repairs = Repairs { count: repairs.count + 1, last: Some(Instant::now()) },
            Due::At(_) => {
                *repairs = Repairs::default();
                self.prune(&store).await?;
            }
        }
        match self.next_due(&store, schedule, has_change_log).await? {
            Due::At(due_ms) => Ok(due_ms),
            Due::Now { .. } => Ok(now_ms()),
        }
    }

    async fn next_due(&self, store: &BackupStore, schedule: &Schedule, has_change_log: bool) -> Result<Due, Error> {
        let (cluster_id, (mut backups, incomplete)) = (self.cluster_id()?, verify::scan_backups(store).await?);
        self.record_other_clusters(&backups);
        backups.retain(|backup| backup.cluster_id == cluster_id);
        // A backup from a clock that was ahead would postpone the next one by as much.
        let dated = backups.iter().filter(|backup| !backup.is_future_dated(now_ms()));
        let last_ms = dated.map(Manifest::started_ms).max();
        // The metric ignores a backup in progress. Otherwise its failure would go unnoticed.
        if let Some(last_ms) = last_ms {
            telemetry::set_backup_due(next_scheduled_ms(schedule, last_ms));
        }
        if !has_change_log {
            return Ok(Due::At(next_due_without_lease(schedule, last_ms, &incomplete, now_ms())));
        }
        let gap = ChangeLog::new(store, &cluster_id).head().await?.and_then(|head| head.gap);
        let is_continued = |newest: &&Manifest| {
            newest.feed_positions.is_some() && gap.as_ref().is_none_or(|gap| gap.is_closed_by(newest))
        };
        let (Some(newest), Some(last_ms)) = (backups.first().filter(is_continued), last_ms) else {
            return Ok(Due::Now { is_repair: false });
        };
        Ok(match self.status().integrity {
            Integrity::Damaged { backup: Some(name), .. } if name == newest.name => Due::Now { is_repair: true },
            _ => Due::At(next_scheduled_ms(schedule, last_ms)),
        })
    }

    async fn create_scheduled(&self, store: &BackupStore) -> Result<(), Error> {
        let (sender, _receiver) = mpsc::channel(1);
        let (name, progress) = (create::generate_name(clock::timestamp()), Progress::new(sender));
        let work = timeout(SCHEDULED_BACKUP_TIMEOUT, create::run(&self.cluster, store, &name, &progress));
        let result =
            self.run_operation("create", &progress, async { work.await.unwrap_or(Err(Error::TimedOut)) }).await;
        if result.is_err()
            && let Err(cleanup_error) = store.delete_backup(&name).await
        {
            tracing::warn!(name, left = %cleanup_error, "failed to delete the files of a failed backup");
        }
        result.map(drop)
    }

    /// Deletes the backups that are older than the newest `keep` whole ones, and their part of the change log. Deletes
    /// nothing while the saved key is missing, because only the old backups can be restored with that key.
    async fn prune(&self, store: &BackupStore) -> Result<(), Error> {
        if self.cluster.snapshot().catalog.backup_key.as_ref().is_some_and(|key| !store.has_key(key)) {
            return Ok(());
        }
        let (backups, mut whole) = (verify::backups_of(store, &self.cluster_id()?).await?, 0);
        for (index, backup) in backups.iter().enumerate() {
            match verify::check_sizes(store, backup).await {
                Ok(()) => whole += 1,
                Err(Error::Corrupt { .. }) => continue,
                Err(error) => return Err(error),
            }
            if whole >= self.options.keep && index + 1 < backups.len() {
                for outdated in &backups[index + 1..] {
                    store.delete_backup(&outdated.name).await?;
                    tracing::info!(name = outdated.name, "old backup deleted");
                }
                return ChangeLog::new(store, &backup.cluster_id).prune(backup, now_ms()).await;
            }
        }
        Ok(())
    }

    /// Warns once about the backups of clusters that this one did not replace.
    fn record_other_clusters(&self, backups: &[Manifest]) {
        let snapshot = self.cluster.snapshot();
        let is_other = |id: &&String| u128::from_str_radix(id, 16).is_ok_and(|id| !snapshot.catalog.knows_cluster(id));
        let others: BTreeSet<String> =
            backups.iter().map(|backup| &backup.cluster_id).filter(is_other).cloned().collect();
        if std::mem::replace(&mut self.status.lock().other_clusters, others.clone()) != others && !others.is_empty() {
            tracing::warn!(
                ?others,
                "the backup location has backups of other clusters; if this cluster replaces one, restore it"
            );
        }
    }
}

/// Whether the cluster is ready and lacks no data that is about to be restored, so that a backup would be complete.
fn can_back_up(catalog: &Catalog) -> bool {
    can_serve(catalog)
        && catalog.restoring.is_none()
        && !catalog.awaits_restore()
        && catalog.recoveries.awaiting_replay().is_none()
}

/// Returns the first scheduled time after the last backup started, or now if there is none. An incomplete backup counts,
/// regardless of its cluster, until it is too old to be still in progress.
fn next_due_without_lease(schedule: &Schedule, last_ms: Option<u64>, incomplete: &[String], now_ms: u64) -> u64 {
    let is_running = |started: &u64| now_ms.abs_diff(*started) < SCHEDULED_BACKUP_TIMEOUT.as_millis() as u64;
    let in_progress = incomplete.iter().filter_map(|name| parse_start_ms(name)).filter(is_running).max();
    last_ms.map_or(now_ms, |last_ms| next_scheduled_ms(schedule, last_ms.max(in_progress.unwrap_or(0))))
}

/// Returns the first scheduled time after `ms`, or `u64::MAX` if there is none.
fn next_scheduled_ms(schedule: &Schedule, ms: u64) -> u64 {
    schedule.next_after(ms).unwrap_or(u64::MAX)
}

/// Parses the start time in a backup's name into Unix milliseconds.
fn parse_start_ms(name: &str) -> Option<u64> {
    let started = DateTime::strptime("%Y%m%dT%H%M%SZ", name.get(..16)?).ok()?;
    let started = started.to_zoned(TimeZone::UTC).ok()?.timestamp();
    u64::try_from(started.as_millisecond()).ok()
}

#[cfg(test)]
mod tests {
    use super::super::manifest::parse_time_ms;
    use super::*;

    fn ms(text: &str) -> u64 {
        parse_time_ms(text).expect("a time")
    }

    #[test]
    fn one_backup_is_due_per_scheduled_time() {
        let schedule = Schedule::parse("0 2 * * *", "UTC").expect("a schedule");
        let (now, last) = (ms("2026-12-20T02:00:30Z"), Some(ms("2026-12-19T02:00:01Z")));
        assert_eq!(next_due_without_lease(&schedule, last, &[], now), ms("2026-12-20T02:00:00Z"));
        let incomplete = ["20261220T020005Z-0123abcd".to_owned()];
        assert_eq!(
            next_due_without_lease(&schedule, last, &incomplete, now),
            ms("2026-12-21T02:00:00Z"),
            "a backup is in progress"
        );
        let later = now + SCHEDULED_BACKUP_TIMEOUT.as_millis() as u64;
        assert_eq!(
            next_due_without_lease(&schedule, last, &incomplete, later),
            ms("2026-12-20T02:00:00Z"),
            "the backup was interrupted"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_repairs_slow_down() {
        let pause = |count| Repairs { count, last: Some(Instant::now()) }.time_until_next();
        assert_eq!([2, 3, 4].map(pause), [Duration::ZERO, FIRST_REPAIR_PAUSE, 2 * FIRST_REPAIR_PAUSE]);
        assert_eq!(pause(u32::MAX), SCHEDULED_BACKUP_TIMEOUT);
    }
}
