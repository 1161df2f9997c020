//! Backups by schedule, of which the newest are kept.
//!
//! Every router that has the same settings looks at the place when a backup is due, at a moment of its own; whoever looks first makes
//! it, and the others see that it was begun. A cell decides between two that look in the same moment. Without it, below feature level 5,
//! they make one more than is needed, which is deleted in its turn. Backups go on while the meta group cannot decide.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use dnc_clock::{self as clock, now_ms};
use dnc_cluster::{SharedCluster, can_answer, cells};
use dnc_core::catalog::Catalog;
use dnc_core::cell::CellName;
use dnc_core::release::TENANT_ISOLATION;
use dnc_lists::schedule::{BadSchedule, Schedule};
use dnc_retry::RetryPolicy;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::change_log::ChangeLog;
use super::store::Store;
use super::{Backups, Error, Manifest, Progress, create, verify};
use crate::telemetry;

/// Routers look within so long after a backup is due.
const STAGGER_MS: u64 = 60_000;
/// The same when the change log needs a backup to start from.
const URGENT_STAGGER_MS: u64 = 2_000;
/// How long another router's backup is waited for in that case.
const URGENT_WAIT_MS: u64 = 300_000;
/// The time in which a backup that a router has started shows in the location.
const START_MS: u64 = 10_000;
/// The place is looked at so often at least.
const LOOK_MS: u64 = 3_600_000;
/// When a look that failed is repeated.
const RETRY: RetryPolicy = RetryPolicy::jittered(Duration::from_secs(5), Duration::from_secs(600));
/// So long a backup by schedule may take. One that was begun longer ago and is not complete was broken off.
const LIMIT: Duration = Duration::from_secs(6 * 3_600);

/// Backups that a router makes by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BackupOptions {
    /// Where they go: `file:///folder` or `s3://bucket/path`. The change log goes there too. None are made without it.
    pub place: String,
    /// When: five fields of cron.
    pub schedule: String,
    /// The IANA time zone in which they are meant.
    pub time_zone: String,
    /// Complete backups of this cluster that are kept there; older ones are deleted.
    pub keep: u16,
    /// The file with the keys that backups are encrypted with, these and those that callers ask for: the first one encrypts, all of
    /// them decrypt. In the clear without it.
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
    /// When backups are made.
    pub fn schedule(&self) -> Result<Schedule, BadSchedule> {
        Schedule::parse(&self.schedule, &self.time_zone)
    }
}

// === impl Backups ===

impl Backups {
    /// Makes backups by the router's settings, until the router stops.
    pub async fn follow_schedule(self) {
        let plan = &self.schedule;
        let (false, Ok(schedule)) = (plan.place.is_empty(), plan.schedule()) else { return };
        // Until it is known better: a place that cannot be looked at has no backup.
        telemetry::backup_due(now_ms());
        let (mut pause, mut backoff) = (0, RETRY.backoff());
        let following = async {
            loop {
                let stagger = Duration::from_millis(pause + rand::random_range(0..STAGGER_MS));
                if tokio::time::timeout(stagger, self.needs_backup.notified()).await.is_ok() {
                    tokio::time::sleep(Duration::from_millis(rand::random_range(0..URGENT_STAGGER_MS))).await;
                }
                while self.cluster.wait_for(LIMIT, has_data).await.is_err() {}
                let tended = self.tend(&schedule).await;
                self.status.lock().backup_problem = tended.as_ref().err().map(Error::to_string);
                match tended {
                    Ok(due) => {
                        pause = due.saturating_sub(now_ms()).min(LOOK_MS);
                        backoff.reset();
                    }
                    Err(why) => {
                        tracing::warn!(%why, "scheduled backup failed; retrying");
                        pause = 0;
                        tokio::time::sleep(backoff.next_delay()).await;
                    }
                }
            }
        };
        let _: Option<()> = self.stop.run_until_cancelled(following).await;
    }

    /// Makes a backup if one is due, and deletes those that are too many. When the next one is due, milliseconds since 1970.
    async fn tend(&self, schedule: &Schedule) -> Result<u64, Error> {
        let (plan, cluster) = (&self.schedule, self.cluster_id()?);
        let has_log = self.cluster.reaches_level(TENANT_ISOLATION).await;
        let store = Store::open_to_write(&plan.place, &self.lists.sync).await?.with_keys(plan).await?;
        let log = ChangeLog::new(&store, &cluster);
        let look = async || {
            let (all, incomplete) = verify::survey(&store).await?;
            self.note_other_clusters(&all);
            let own: Vec<Manifest> = all.into_iter().filter(|backup| backup.cluster_id == cluster).collect();
            // One that is only being made does not count here: it may fail, and nobody would hear of it.
            if let Some(last) = own.first() {
                telemetry::backup_due(after(schedule, last.began_ms()));
            }
            let gap_ms = log.head().await?.and_then(|head| head.gap).map_or(0, |gap| gap.found_ms);
            let is_usable = |last: &&Manifest| !has_log || (last.feed_positions.is_some() && last.began_ms() >= gap_ms);
            let last = own.first().filter(is_usable).map(Manifest::began_ms);
            Ok::<_, Error>((due(schedule, last, &incomplete, now_ms()), own))
        };
        let (mut next_ms, mut own) = look().await?;
        if next_ms <= now_ms() {
            if has_log && !may_start(&self.cluster, now_ms()).await {
                return Ok(now_ms() + START_MS);
            }
            let (sender, _unheard) = mpsc::channel(1);
            let (name, progress) = (create::name(clock::timestamp()), Progress::new(sender));
            let work = tokio::time::timeout(LIMIT, create::run(&self.cluster, &store, &name, &progress));
            let work = async { work.await.unwrap_or(Err(Error::TooSlow)) };
            if let Err(why) = self.bounded("create", &progress, work).await {
                // What is left of it would count as one that is being made.
                if let Err(left) = store.remove(&name).await {
                    tracing::warn!(name, %left, "failed to delete the files of a failed backup");
                }
                return Err(why);
            }
            (next_ms, own) = look().await?;
        }
        let (kept, outdated) = own.split_at(own.len().min(plan.keep.into()));
        for backup in outdated {
            store.remove(&backup.name).await?;
            tracing::info!(name = backup.name, "old backup deleted");
        }
        if let Some(oldest) = kept.last().filter(|_| !outdated.is_empty()) {
            log.prune(oldest.began_ms()).await?;
        }
        Ok(next_ms)
    }

    /// Warns once about the backups of clusters that this one did not replace.
    fn note_other_clusters(&self, backups: &[Manifest]) {
        let known = self.cluster.known();
        let is_other = |id: &&String| u128::from_str_radix(id, 16).is_ok_and(|id| !known.catalog.knows_cluster(id));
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

/// Whether a backup of the cluster would have its data.
fn has_data(catalog: &Catalog) -> bool {
    can_answer(catalog) && catalog.restoring.is_none() && !catalog.awaits_restore()
}

/// Whether this router may start a backup: not if another one has just done so. In doubt it may, since one too many does no harm.
async fn may_start(cluster: &SharedCluster, now_ms: u64) -> bool {
    let Ok((version, (last_ms, _))) = cells::read::<(u64, u64)>(cluster, CellName::BackupStart).await else {
        return true;
    };
    // Without the random part, two writes of the same time would both succeed.
    let own = (now_ms, rand::random::<u64>());
    last_ms.abs_diff(now_ms) >= START_MS
        && cells::replace(cluster, CellName::BackupStart, version, &own).await != Ok(false)
}

/// When the next backup is due: by the schedule after the last usable one was begun, or now if there is none. One that is being made
/// counts too, whosever it is: only when it is complete does it say of which cluster.
fn due(schedule: &Schedule, last_ms: Option<u64>, incomplete: &[String], now_ms: u64) -> u64 {
    let being_made = incomplete.iter().filter_map(|name| began_ms(name)).max();
    match last_ms {
        Some(last_ms) => {
            let being_made = being_made.filter(|began| began + LIMIT.as_millis() as u64 > now_ms);
            after(schedule, being_made.map_or(last_ms, |began| began.max(last_ms)))
        }
        None => being_made.map_or(now_ms, |began| now_ms.max(began + URGENT_WAIT_MS)),
    }
}

/// The next time of the schedule, or never.
fn after(schedule: &Schedule, ms: u64) -> u64 {
    schedule.next_after(ms).unwrap_or(u64::MAX)
}

/// When a backup of this name was begun, milliseconds since 1970.
fn began_ms(name: &str) -> Option<u64> {
    let began = DateTime::strptime("%Y%m%dT%H%M%SZ", name.get(..16)?).ok()?;
    let began = began.to_zoned(TimeZone::UTC).ok()?.timestamp();
    u64::try_from(began.as_millisecond()).ok()
}

#[cfg(test)]
mod tests {
    use super::super::manifest::millis;
    use super::*;

    fn ms(text: &str) -> u64 {
        millis(text).expect("a time")
    }

    #[test]
    fn a_backup_is_due_once_for_each_time_of_the_schedule() {
        let schedule = Schedule::parse("0 2 * * *", "UTC").expect("a schedule");
        let (now, last) = (ms("2026-12-20T02:00:30Z"), Some(ms("2026-12-19T02:00:01Z")));
        assert_eq!(due(&schedule, last, &[], now), ms("2026-12-20T02:00:00Z"));
        let begun = ["20261220T020005Z-0123abcd".to_owned()];
        assert_eq!(due(&schedule, last, &begun, now), ms("2026-12-21T02:00:00Z"), "somebody is making it");
        let later = now + LIMIT.as_millis() as u64;
        assert_eq!(due(&schedule, last, &begun, later), ms("2026-12-20T02:00:00Z"), "it was interrupted");
    }

    #[tokio::test]
    async fn only_one_of_the_routers_that_find_a_backup_due_starts_it() {
        let (cluster, now) = (dnc_cluster::testing::Fake::upgraded().shared(), ms("2026-12-20T02:00:30Z"));
        let (one, other) = tokio::join!(may_start(&cluster, now), may_start(&cluster, now));
        assert!(one != other && !may_start(&cluster, now + 1_000).await);
        assert!(may_start(&cluster, now + START_MS).await, "the first router may have died");
    }

    #[test]
    fn without_a_usable_backup_one_is_due_at_once_or_minutes_after_an_interrupted_one() {
        let schedule = Schedule::parse("0 2 * * *", "UTC").expect("a schedule");
        let now = ms("2026-12-20T02:00:30Z");
        assert_eq!(due(&schedule, None, &[], now), now);
        assert_eq!(due(&schedule, None, &["20261220T020005Z-0123abcd".to_owned()], now), ms("2026-12-20T02:05:05Z"));
    }
}
