//! Scheduled backups and their retention.
//!
//! When a backup is due, each router with the same settings checks the location after a random delay. The first one
//! creates the backup, and the others see it in progress. A compare-and-swap on a cell (a shared value in shard 0)
//! breaks ties. Below feature level 5 there is neither that cell nor a change log, so a tie creates an extra backup,
//! which retention later deletes. This coordination does not need the meta group, but creating a backup does.
//!
//! The *feature level* is the set of features that all cluster members support.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use dnc_clock::{self as clock, now_ms};
use dnc_cluster::{SharedCluster, can_serve, cells};
use dnc_core::catalog::Catalog;
use dnc_core::cell::CellName;
use dnc_core::release::LEVEL_5;
use dnc_lists::schedule::{Schedule, ScheduleError};
use dnc_retry::RetryPolicy;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::change_log::ChangeLog;
use super::store::BackupStore;
use super::{Backups, Error, Manifest, Progress, create, verify};
use crate::telemetry;

/// The maximum random delay before a router checks whether a backup is due.
const STAGGER_MS: u64 = 60_000;
/// The maximum random delay when the change log needs a full backup to start from.
const URGENT_STAGGER_MS: u64 = 2_000;
/// How long to wait for another router's incomplete backup when there is no usable one.
const URGENT_WAIT_MS: u64 = 300_000;
/// The time allowed for a newly started backup to appear in the location.
const START_GRACE_MS: u64 = 10_000;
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

// === impl Backups ===

impl Backups {
    /// Creates backups on the configured schedule until the router stops.
    pub async fn run_schedule(self) {
        let options = &self.options;
        let (false, Ok(schedule)) = (options.place.is_empty(), options.schedule()) else { return };
        // Report a backup as due until the location has been read, so that an unreachable location counts as having
        // none.
        telemetry::set_backup_due(now_ms());
        let (mut pause_ms, mut backoff) = (0, RETRY_POLICY.backoff());
        let schedule_loop = async {
            loop {
                let stagger = Duration::from_millis(pause_ms + rand::random_range(0..STAGGER_MS));
                if tokio::time::timeout(stagger, self.needs_backup.notified()).await.is_ok() {
                    tokio::time::sleep(Duration::from_millis(rand::random_range(0..URGENT_STAGGER_MS))).await;
                }
                while self.cluster.wait_for(SCHEDULED_BACKUP_TIMEOUT, can_back_up).await.is_err() {}
                let result = self.back_up_and_prune(&schedule).await;
                self.status.lock().backup_problem = result.as_ref().err().map(Error::to_string);
                match result {
                    Ok(due) => {
                        pause_ms = due.saturating_sub(now_ms()).min(MAX_POLL_INTERVAL_MS);
                        backoff.reset();
                    }
                    Err(error) => {
                        tracing::warn!(why = %error, "scheduled backup failed; retrying");
                        pause_ms = 0;
                        tokio::time::sleep(backoff.next_delay()).await;
                    }
                }
            }
        };
        let _: Option<()> = self.stop.run_until_cancelled(schedule_loop).await;
    }

    /// Creates a backup if one is due, and deletes those beyond the retention count. Returns the next due time in Unix
    /// milliseconds.
    async fn back_up_and_prune(&self, schedule: &Schedule) -> Result<u64, Error> {
        let (options, cluster_id) = (&self.options, self.cluster_id()?);
        let has_change_log = self.cluster.wait_for_level(LEVEL_5).await;
        let store =
            BackupStore::open_writable(&options.place, &self.list_options.sync).await?.with_keys(options).await?;
        let log = ChangeLog::new(&store, &cluster_id);
        let scan_location = async || {
            let (all, incomplete) = verify::scan_backups(&store).await?;
            self.record_other_clusters(&all);
            let own_backups: Vec<Manifest> = all.into_iter().filter(|backup| backup.cluster_id == cluster_id).collect();
            // The metric ignores a backup in progress. Otherwise its failure would go unnoticed.
            if let Some(last) = own_backups.first() {
                telemetry::set_backup_due(next_scheduled_ms(schedule, last.started_ms()));
            }
            let gap_ms = log.head().await?.and_then(|head| head.gap).map_or(0, |gap| gap.detected_ms);
            let is_usable =
                |last: &&Manifest| !has_change_log || (last.feed_positions.is_some() && last.started_ms() >= gap_ms);
            let last = own_backups.first().filter(is_usable).map(Manifest::started_ms);
            Ok::<_, Error>((next_due_ms(schedule, last, &incomplete, now_ms()), own_backups))
        };
        let (mut next_ms, mut own_backups) = scan_location().await?;
        if next_ms <= now_ms() {
            if has_change_log && !try_claim_start(&self.cluster, now_ms()).await {
                return Ok(now_ms() + START_GRACE_MS);
            }
            let (sender, _receiver) = mpsc::channel(1);
            let (name, progress) = (create::generate_name(clock::timestamp()), Progress::new(sender));
            let work =
                tokio::time::timeout(SCHEDULED_BACKUP_TIMEOUT, create::run(&self.cluster, &store, &name, &progress));
            let work = async { work.await.unwrap_or(Err(Error::TimedOut)) };
            if let Err(error) = self.run_exclusive("create", &progress, work).await {
                // Leftover files would look like a backup in progress.
                if let Err(cleanup_error) = store.delete_backup(&name).await {
                    tracing::warn!(name, left = %cleanup_error, "failed to delete the files of a failed backup");
                }
                return Err(error);
            }
            (next_ms, own_backups) = scan_location().await?;
        }
        let (retained, outdated) = own_backups.split_at(own_backups.len().min(options.keep.into()));
        for backup in outdated {
            store.delete_backup(&backup.name).await?;
            tracing::info!(name = backup.name, "old backup deleted");
        }
        if let Some(oldest) = retained.last().filter(|_| !outdated.is_empty()) {
            log.prune(oldest.started_ms()).await?;
        }
        Ok(next_ms)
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

/// Whether the cluster is ready and not waiting on a restore, so that a backup would be complete.
fn can_back_up(catalog: &Catalog) -> bool {
    can_serve(catalog) && catalog.restoring.is_none() && !catalog.awaits_restore()
}

/// Claims the right to start a backup. Returns false if another router has just claimed it, and true on errors, because
/// an extra backup is harmless.
async fn try_claim_start(cluster: &SharedCluster, now_ms: u64) -> bool {
    let Ok((version, (last_ms, _))) = cells::read::<(u64, u64)>(cluster, CellName::BackupStart).await else {
        return true;
    };
    // Without the random part, two writes of the same time would both succeed.
    let claim = (now_ms, rand::random::<u64>());
    last_ms.abs_diff(now_ms) >= START_GRACE_MS
        && cells::compare_and_swap(cluster, CellName::BackupStart, version, &claim).await != Ok(false)
}

/// Returns the first scheduled time after the last usable backup started, or now if there is none. A backup in progress
/// postpones this regardless of its cluster, which is unknown until its manifest is written.
fn next_due_ms(schedule: &Schedule, last_ms: Option<u64>, incomplete: &[String], now_ms: u64) -> u64 {
    let in_progress = incomplete.iter().filter_map(|name| parse_start_ms(name)).max();
    match last_ms {
        Some(last_ms) => {
            let in_progress =
                in_progress.filter(|started| started + SCHEDULED_BACKUP_TIMEOUT.as_millis() as u64 > now_ms);
            next_scheduled_ms(schedule, in_progress.map_or(last_ms, |started| started.max(last_ms)))
        }
        None => in_progress.map_or(now_ms, |started| now_ms.max(started + URGENT_WAIT_MS)),
    }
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
        assert_eq!(next_due_ms(&schedule, last, &[], now), ms("2026-12-20T02:00:00Z"));
        let incomplete = ["20261220T020005Z-0123abcd".to_owned()];
        assert_eq!(
            next_due_ms(&schedule, last, &incomplete, now),
            ms("2026-12-21T02:00:00Z"),
            "a backup is in progress"
        );
        let later = now + SCHEDULED_BACKUP_TIMEOUT.as_millis() as u64;
        assert_eq!(
            next_due_ms(&schedule, last, &incomplete, later),
            ms("2026-12-20T02:00:00Z"),
            "the backup was interrupted"
        );
    }

    #[tokio::test]
    async fn only_one_router_claims_a_due_backup() {
        let (cluster, now) =
            (dnc_cluster::testing::FakeCluster::at_latest_level().shared(), ms("2026-12-20T02:00:30Z"));
        let (one, other) = tokio::join!(try_claim_start(&cluster, now), try_claim_start(&cluster, now));
        assert!(one != other && !try_claim_start(&cluster, now + 1_000).await);
        assert!(try_claim_start(&cluster, now + START_GRACE_MS).await, "the first router may have died");
    }

    #[test]
    fn first_backup_is_due_now_or_minutes_after_an_incomplete_one() {
        let schedule = Schedule::parse("0 2 * * *", "UTC").expect("a schedule");
        let now = ms("2026-12-20T02:00:30Z");
        assert_eq!(next_due_ms(&schedule, None, &[], now), now);
        assert_eq!(
            next_due_ms(&schedule, None, &["20261220T020005Z-0123abcd".to_owned()], now),
            ms("2026-12-20T02:05:05Z")
        );
    }
}
