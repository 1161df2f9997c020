//! Backups by schedule, of which the newest are kept.
//!
//! Every router that has the same settings looks at the place when a backup is due, at a moment of its own; whoever looks first makes
//! it, and the others see that it was begun. Two that begin in the same second make one more than is needed, which is deleted
//! in its turn. So no word of the cluster is needed, and backups go on while nothing can be decided.

use std::path::PathBuf;
use std::time::Duration;

use dnc_clock::{self as clock, now_ms};
use dnc_lists::schedule::{BadSchedule, Schedule};
use dnc_proto::v1;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::store::Store;
use super::{Backups, Error, Progress, create, verify};
use crate::telemetry;

/// Routers look within so long after a backup is due.
const STAGGER_MS: u64 = 60_000;
/// The place is looked at so often at least.
const LOOK_MS: u64 = 3_600_000;
/// After so long a look that failed is repeated.
const RETRY_MS: u64 = 600_000;
/// So long a backup by schedule may take. One that was begun longer ago and is not complete was broken off.
const LIMIT: Duration = Duration::from_secs(6 * 3_600);

/// Backups that a router makes by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BackupOptions {
    /// Where they go: `file:///folder` or `s3://bucket/path`. None are made without it.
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
        let mut pause = 0;
        loop {
            let stagger = rand::random_range(0..STAGGER_MS);
            tokio::select! {
                () = self.stop.cancelled() => return,
                () = tokio::time::sleep(Duration::from_millis(pause + stagger)) => {}
            }
            pause = match self.tend(&schedule).await {
                Ok(due) => due.saturating_sub(now_ms()).min(LOOK_MS),
                Err(why) => {
                    tracing::warn!(%why, "scheduled backup failed; retrying");
                    RETRY_MS
                }
            };
        }
    }

    /// Makes a backup if one is due, and deletes those that are too many. When the next one is due, milliseconds since 1970.
    async fn tend(&self, schedule: &Schedule) -> Result<u64, Error> {
        let plan = &self.schedule;
        let founded = self.cluster.known().catalog.founding.as_ref().map(|founding| founding.cluster);
        let cluster = format!("{:032x}", founded.ok_or(Error::NotReady)?);
        let store = Store::open_to_write(&plan.place, &self.lists.sync).await?.with_keys(plan).await?;
        let look = async || {
            let backups = verify::list(&store).await?.backups;
            // One that is only being made does not count here: it may fail, and nobody would hear of it.
            if let Some(last) = last_complete(&backups, &cluster) {
                telemetry::backup_due(after(schedule, last));
            }
            Ok::<_, Error>(backups)
        };
        let mut backups = look().await?;
        if due(schedule, &backups, &cluster, now_ms()) <= now_ms() {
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
            backups = look().await?;
        }
        for name in outdated(&backups, &cluster, plan.keep) {
            store.remove(name).await?;
            tracing::info!(name, "old backup deleted");
        }
        Ok(due(schedule, &backups, &cluster, now_ms()))
    }
}

/// When the next backup is due: by the schedule after the last one was begun, or now if there is none. One that is being made
/// counts too, whosever it is: only when it is complete does it say of which cluster.
fn due(schedule: &Schedule, backups: &[v1::Backup], cluster: &str, now_ms: u64) -> u64 {
    let being_made = backups
        .iter()
        .filter(|backup| backup.state == "incomplete")
        .filter_map(|backup| began_ms(&backup.name))
        .filter(|began| began + LIMIT.as_millis() as u64 > now_ms);
    let last = being_made.chain(last_complete(backups, cluster)).max();
    last.map_or(now_ms, |last| after(schedule, last))
}

/// The next time of the schedule, or never.
fn after(schedule: &Schedule, ms: u64) -> u64 {
    schedule.next_after(ms).unwrap_or(u64::MAX)
}

/// When the last complete backup of this cluster was begun.
fn last_complete(backups: &[v1::Backup], cluster: &str) -> Option<u64> {
    complete(backups, cluster).filter_map(|backup| began_ms(&backup.name)).max()
}

/// The complete backups of this cluster: others may have the same place.
fn complete<'b>(backups: &'b [v1::Backup], cluster: &str) -> impl Iterator<Item = &'b v1::Backup> {
    backups.iter().filter(move |backup| backup.state == "complete" && backup.cluster_id == cluster)
}

/// The complete backups of this cluster that are more than are kept.
fn outdated<'b>(backups: &'b [v1::Backup], cluster: &str, keep: u16) -> Vec<&'b str> {
    let mut names: Vec<&str> = complete(backups, cluster).map(|backup| backup.name.as_str()).collect();
    names.sort_unstable();
    names.truncate(names.len().saturating_sub(keep.into()));
    names
}

/// When a backup of this name was begun, milliseconds since 1970.
fn began_ms(name: &str) -> Option<u64> {
    let began = DateTime::strptime("%Y%m%dT%H%M%SZ", name.get(..16)?).ok()?;
    let began = began.to_zoned(TimeZone::UTC).ok()?.timestamp();
    u64::try_from(began.as_millisecond()).ok()
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    fn backup(name: &str, state: &str) -> v1::Backup {
        v1::Backup { name: name.into(), state: state.into(), cluster_id: "7".into(), ..v1::Backup::default() }
    }

    fn ms(text: &str) -> u64 {
        text.parse::<Timestamp>().expect("a time").as_millisecond().try_into().expect("after 1970")
    }

    #[test]
    fn a_backup_is_due_once_for_each_time_of_the_schedule_and_at_once_if_there_is_none() {
        let schedule = Schedule::parse("0 2 * * *", "UTC").expect("a schedule");
        let now = ms("2026-12-20T02:00:30Z");
        assert_eq!(due(&schedule, &[], "7", now), now);
        let last = backup("20261219T020001Z-0123abcd", "complete");
        assert_eq!(due(&schedule, std::slice::from_ref(&last), "7", now), ms("2026-12-20T02:00:00Z"));
        let begun = backup("20261220T020005Z-0123abcd", "incomplete");
        let both = [begun, last.clone()];
        assert_eq!(due(&schedule, &both, "7", now), ms("2026-12-21T02:00:00Z"), "somebody is making it");
        assert_eq!(
            due(&schedule, &both, "7", now + LIMIT.as_millis() as u64),
            ms("2026-12-20T02:00:00Z"),
            "it was broken off"
        );
        let damaged = [backup("20261220T020005Z-0123abcd", "damaged"), last];
        assert_eq!(due(&schedule, &damaged, "7", now), ms("2026-12-20T02:00:00Z"));
    }

    #[test]
    fn a_backup_of_another_cluster_in_the_same_place_is_none_of_this_one() {
        let schedule = Schedule::parse("0 2 * * *", "UTC").expect("a schedule");
        let now = ms("2026-12-20T02:00:30Z");
        let both = [backup("20261219T020001Z-0123abcd", "complete"), backup("20261220T020005Z-0123abcd", "complete")];
        assert_eq!(due(&schedule, &both, "7", now), ms("2026-12-21T02:00:00Z"));
        assert_eq!(due(&schedule, &both, "8", now), now);
    }

    #[test]
    fn only_complete_backups_of_the_own_cluster_are_deleted_the_oldest_first() {
        let other = v1::Backup { cluster_id: "8".into(), ..backup("20261201T020000Z-00000000", "complete") };
        let backups = [
            backup("20261204T020000Z-00000000", "complete"),
            backup("20261203T020000Z-00000000", "complete"),
            backup("20261202T020000Z-00000000", "complete"),
            backup("20261201T020000Z-11111111", "incomplete"),
            other,
        ];
        assert_eq!(outdated(&backups, "7", 2), ["20261202T020000Z-00000000"]);
        assert!(outdated(&backups, "7", 3).is_empty());
    }
}
