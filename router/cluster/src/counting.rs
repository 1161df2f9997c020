//! Counts checks for reports, and flushes the counts to the shards every few seconds.
//!
//! Counts accumulate by day and tenant until they are written as one increment of the day's record. An increment is
//! retried with the same request ID until it is confirmed, and newer counts wait for the next one. So nothing is
//! counted twice, and the backlog has at most 2 sums for each day and tenant, however long a shard is unavailable. A
//! router that is killed loses its unwritten counts, normally those of its last few seconds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dnc_core::base::ids::{RequestId, ShardId, TenantId};
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_core::shard::counts::Counts;
use dnc_retry::Periodic;
use futures::StreamExt;
use jiff::civil::{Date, date};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::cluster::{SharedCluster, can_serve};
use dnc_clock::today;

const FLUSH_INTERVAL: Duration = Duration::from_secs(5);
/// The time limit for flushing all pending counts.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(4);
/// The counters are striped to reduce lock contention.
const STRIPES: usize = 8;
const MAX_CONCURRENT_WRITES: usize = 8;
/// The most pending sums: one week for the maximum number of tenants. The oldest are dropped first.
const MAX_PENDING: usize = 7 * dnc_core::catalog::MAX_TENANTS;

type DayAndTenant = (Date, TenantId);

/// A router's report counters. Clones share them.
#[derive(Clone, Default)]
pub struct CheckCounters {
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    stripes: [Mutex<BTreeMap<DayAndTenant, Counts>>; STRIPES],
    next_stripe: AtomicUsize,
    backlog: tokio::sync::Mutex<Backlog>,
}

/// Counts that no shard has confirmed yet.
#[derive(Default)]
struct Backlog {
    /// Counts that are not part of an increment yet.
    pending: BTreeMap<DayAndTenant, Counts>,
    /// Increments that may have been sent, with their request IDs.
    in_flight: BTreeMap<DayAndTenant, (RequestId, Counts)>,
}

// === impl CheckCounters ===

impl CheckCounters {
    /// Adds to a tenant's counts for today.
    pub fn add(&self, tenant: TenantId, counts: &Counts) {
        if counts.is_empty() {
            return;
        }
        let index = self.inner.next_stripe.fetch_add(1, Ordering::Relaxed);
        let mut stripe = self.inner.stripes[index % STRIPES].lock();
        stripe.entry((today(), tenant)).or_default().add(counts);
    }

    pub fn add_suppressions(&self, tenant: TenantId, added: u64, removed: u64) {
        let counts = Counts { suppressions_added: added, suppressions_removed: removed, ..Counts::default() };
        self.add(tenant, &counts);
    }

    /// Flushes every few seconds until `stop` is canceled. Later counts need a final [`CheckCounters::flush`].
    pub async fn run(self, cluster: SharedCluster, stop: CancellationToken) {
        let round = || async { _ = self.flush(&cluster, Instant::now() + FLUSH_TIMEOUT).await };
        stop.run_until_cancelled(Periodic::every(FLUSH_INTERVAL).run(round)).await;
    }

    /// Writes the pending counts. Returns whether all of them are confirmed.
    pub async fn flush(&self, cluster: &SharedCluster, deadline: Instant) -> bool {
        let Ok(mut backlog) = tokio::time::timeout_at(deadline, self.inner.backlog.lock()).await else {
            return false;
        };
        // Hourly counts need feature level 5. The hour is set here, seconds after the checks, to keep that work off
        // their path. Counts from before midnight go to hour 23.
        let supports_hourly_counts = cluster.snapshot().catalog.level >= dnc_core::base::release::LEVEL_5;
        for stripe in &self.inner.stripes {
            let counted = std::mem::take(&mut *stripe.lock());
            let now = jiff::tz::Offset::UTC.to_datetime(dnc_clock::timestamp());
            for (key, mut counts) in counted {
                if supports_hourly_counts {
                    counts.set_hour(if key.0 < now.date() { 23 } else { now.hour() });
                }
                backlog.pending.entry(key).or_default().add(&counts);
            }
        }
        backlog.drop_excess();
        let shards = cluster.snapshot().catalog.shard_map.shards();
        if !can_serve(&cluster.snapshot().catalog) {
            return backlog.is_empty();
        }
        backlog.start_increments();
        let increments = backlog.in_flight.iter();
        let increments: Vec<(DayAndTenant, ShardCommand, u64)> =
            increments.map(|(key, (request, counts))| (*key, command(*key, *request, counts), counts.checks)).collect();
        let finished: Vec<DayAndTenant> = futures::stream::iter(increments)
            .map(|(key, command, checks)| async move {
                let shard = shard_of(key.0, shards);
                match cluster.write(shard, &command, deadline).await {
                    Ok(ShardReply::Done) => Some(key),
                    Ok(other) => {
                        tracing::error!(day = %key.0, ?other, "shard rejected report counters; they are lost");
                        metrics::counter!("dnc_counts_lost_total").increment(checks);
                        Some(key)
                    }
                    Err(error) => {
                        tracing::debug!(day = %key.0, %error, "failed to write report counters; will retry");
                        None
                    }
                }
            })
            .buffer_unordered(MAX_CONCURRENT_WRITES)
            .filter_map(async |key| key)
            .collect()
            .await;
        for key in finished {
            backlog.in_flight.remove(&key);
        }
        backlog.is_empty()
    }
}

// === impl Backlog ===

impl Backlog {
    fn is_empty(&self) -> bool {
        self.pending.is_empty() && self.in_flight.is_empty()
    }

    /// Drops the oldest sums beyond [`MAX_PENDING`].
    fn drop_excess(&mut self) {
        while self.pending.len() > MAX_PENDING {
            if let Some(((day, tenant), lost)) = self.pending.pop_first() {
                tracing::error!(
                    %day,
                    tenant = tenant.0,
                    checks = lost.checks,
                    "dropped report counters that could not be written for too long"
                );
                metrics::counter!("dnc_counts_lost_total").increment(lost.checks);
            }
        }
    }

    /// Starts an increment for each day and tenant that has none in flight.
    fn start_increments(&mut self) {
        let idle: Vec<DayAndTenant> =
            self.pending.keys().filter(|key| !self.in_flight.contains_key(key)).copied().collect();
        for key in idle {
            if let Some(counts) = self.pending.remove(&key) {
                self.in_flight.insert(key, (RequestId(Uuid::now_v7().as_u128()), counts));
            }
        }
    }
}

/// The shard that stores a day's counters.
pub fn shard_of(day: Date, shards: u32) -> ShardId {
    let epoch_day = day.since(date(1970, 1, 1)).map_or(0, |span| i64::from(span.get_days()));
    let shard = epoch_day.rem_euclid(i64::from(shards.max(1)));
    ShardId(u32::try_from(shard).expect("less than the shard count"))
}

fn command((day, tenant): DayAndTenant, request: RequestId, counts: &Counts) -> ShardCommand {
    ShardCommand::AddCounts { request, tenant, day, counts: Box::new(counts.clone()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeCluster, WriteMode};

    fn checks(checks: u64) -> Counts {
        Counts { checks, requests: 1, ..Counts::default() }
    }

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(1)
    }

    /// The total of a tenant's checks that were written.
    fn sum(fake: &FakeCluster, tenant: TenantId) -> u64 {
        fake.report_counts().iter().filter(|(owner, ..)| *owner == tenant).map(|(_, _, counts)| counts.checks).sum()
    }

    fn request_ids(fake: &FakeCluster) -> Vec<RequestId> {
        let id = |(_, command)| match command {
            ShardCommand::AddCounts { request, .. } => Some(request),
            _ => None,
        };
        fake.written().into_iter().filter_map(id).collect()
    }

    #[tokio::test]
    async fn flush_writes_one_increment_per_tenant() {
        let (fake, counters) = (FakeCluster::bootstrapped(), CheckCounters::default());
        for _ in 0..100 {
            counters.add(TenantId(1), &checks(2));
            counters.add(TenantId(2), &checks(1));
        }
        assert!(counters.flush(&fake.shared(), soon()).await);
        assert_eq!((sum(&fake, TenantId(1)), sum(&fake, TenantId(2))), (200, 100));
        assert_eq!(fake.written().len(), 2);
        let shard = shard_of(today(), crate::testing::SHARDS);
        assert!(fake.written().iter().all(|(target, _)| *target == shard));
        // Without new counts, nothing is written.
        assert!(counters.flush(&fake.shared(), soon()).await);
        assert_eq!(fake.written().len(), 2);
    }

    #[tokio::test]
    async fn lost_response_is_retried_with_same_id_and_counted_once() {
        let (fake, counters) = (FakeCluster::bootstrapped(), CheckCounters::default());
        counters.add(TenantId(1), &checks(3));
        fake.lose_write_responses(2);
        assert!(!counters.flush(&fake.shared(), soon()).await);
        // New counts must not join an increment that may have been applied.
        counters.add(TenantId(1), &checks(4));
        assert!(!counters.flush(&fake.shared(), soon()).await);
        assert_eq!(sum(&fake, TenantId(1)), 3);
        counters.add(TenantId(1), &checks(5));
        assert!(!counters.flush(&fake.shared(), soon()).await);
        assert!(counters.flush(&fake.shared(), soon()).await);
        assert_eq!(sum(&fake, TenantId(1)), 12);
        let ids = request_ids(&fake);
        assert_eq!(ids.len(), 4);
        assert!(ids[0] == ids[1] && ids[1] == ids[2] && ids[2] != ids[3]);
    }

    #[tokio::test]
    async fn counts_merge_while_shards_are_unavailable() {
        let (fake, counters) = (FakeCluster::bootstrapped(), CheckCounters::default());
        fake.set_write_mode(WriteMode::Fail);
        for _ in 0..50 {
            counters.add(TenantId(1), &checks(1));
            assert!(!counters.flush(&fake.shared(), soon()).await);
        }
        fake.set_write_mode(WriteMode::Normal);
        while !counters.flush(&fake.shared(), soon()).await {}
        assert_eq!(sum(&fake, TenantId(1)), 50);
        assert_eq!(request_ids(&fake).len(), 2);
    }

    #[tokio::test]
    async fn counts_are_kept_until_the_catalog_is_loaded() {
        let counters = CheckCounters::default();
        counters.add(TenantId(1), &checks(1));
        assert!(!counters.flush(&FakeCluster::empty().shared(), soon()).await);
        let fake = FakeCluster::bootstrapped();
        assert!(counters.flush(&fake.shared(), soon()).await);
        assert_eq!(sum(&fake, TenantId(1)), 1);
    }

    #[tokio::test]
    async fn counts_added_and_removed_suppressions() {
        let (fake, counters) = (FakeCluster::bootstrapped(), CheckCounters::default());
        counters.add_suppressions(TenantId(1), 3, 0);
        counters.add_suppressions(TenantId(1), 0, 2);
        counters.add_suppressions(TenantId(1), 0, 0);
        assert!(counters.flush(&fake.shared(), soon()).await);
        let counted = fake.report_counts();
        assert_eq!((counted[0].2.suppressions_added, counted[0].2.suppressions_removed), (3, 2));
    }

    #[test]
    fn full_backlog_drops_the_oldest_day() {
        let mut backlog = Backlog::default();
        let day = |day| jiff::civil::date(2026, 11, day);
        backlog.pending.insert((day(1), TenantId(0)), checks(1));
        for tenant in 0..u32::try_from(MAX_PENDING).expect("fits in u32") {
            backlog.pending.insert((day(2), TenantId(tenant)), checks(1));
        }
        backlog.drop_excess();
        assert_eq!(backlog.pending.len(), MAX_PENDING);
        assert!(backlog.pending.keys().all(|(date, _)| *date == day(2)));
    }
}
