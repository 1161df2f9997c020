//! Lets one router at a time do a long job on the backup location. The lease is in a shared value in shard 0,
//! and ends seconds after its holder dies. It only avoids duplicate work, so a job also runs while that shard is down.

use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_cluster::lease::{LeaseReading, LeaseRecord, LeaseStatus, LeaseWriteError, SharedValueLease, VersionWatch};
use dnc_core::shard::shared_value::SharedValueName;
use dnc_retry::Periodic;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

/// How long the lease lasts after its last renewal.
pub const DURATION_MS: u64 = 10_000;
const RENEW_INTERVAL: Duration = Duration::from_secs(3);
/// Short, because a shutdown waits for it. A lease that is not released expires.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);
const NO_HOLDER: u64 = 0;

/// The stored value, stored as a pair.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(from = "(u64, u64)", into = "(u64, u64)")]
struct JobRecord {
    /// Only routers of release 0.4 read this.
    renewed_ms: u64,
    holder: u64,
}

/// One chance to run a job.
pub struct JobLease {
    lease: SharedValueLease<JobRecord>,
    /// `None` if the shared value could not be read.
    reading: Option<LeaseReading<JobRecord>>,
}

// === impl JobRecord ===

impl From<(u64, u64)> for JobRecord {
    fn from((renewed_ms, holder): (u64, u64)) -> Self {
        Self { renewed_ms, holder }
    }
}

impl From<JobRecord> for (u64, u64) {
    fn from(record: JobRecord) -> Self {
        (record.renewed_ms, record.holder)
    }
}

impl LeaseRecord for JobRecord {
    type Holder = u64;

    fn holder(&self) -> Option<u64> {
        (self.holder != NO_HOLDER).then_some(self.holder)
    }

    fn set_holder(&mut self, holder: Option<u64>) {
        *self = Self { renewed_ms: dnc_clock::now_ms(), holder: holder.unwrap_or(NO_HOLDER) };
    }
}

// === impl JobLease ===

impl JobLease {
    /// Reads the lease. Call this before deciding that a job is needed: if another router has held the lease since, it
    /// may have done the job, and [`Self::run`] does nothing.
    pub async fn read(cluster: &SharedCluster, watch: &VersionWatch) -> Self {
        let holder = rand::random_range(NO_HOLDER + 1..=u64::MAX);
        let duration = Duration::from_millis(DURATION_MS);
        let lease =
            SharedValueLease::new(cluster.clone(), SharedValueName::BackupStart, holder, duration, watch.clone());
        let reading = lease.read().await.ok();
        Self { lease, reading }
    }

    /// Runs `work`, or returns `None` if another router has the lease.
    pub async fn run<T>(mut self, work: impl Future<Output = T>) -> Option<T> {
        if !self.take().await {
            return None;
        }
        let renew = Periodic::every(RENEW_INTERVAL).run_with(&mut self, |job| async move {
            job.take().await;
            job
        });
        let result = tokio::select! {
            result = work => result,
            () = renew => unreachable!("a periodic task without a stop token never returns"),
        };
        let _ = timeout(RELEASE_TIMEOUT, self.release()).await;
        Some(result)
    }

    /// Takes or renews the lease. Returns true on errors too, because duplicate work is harmless.
    async fn take(&mut self) -> bool {
        if self.reading.is_none() {
            self.reading = self.lease.read().await.ok();
        }
        let Some(LeaseReading { version, mut record, status }) = self.reading.take() else { return true };
        status != LeaseStatus::HeldByOther
            && self.lease.acquire(version, &mut record).await != Err(LeaseWriteError::Conflict)
    }

    async fn release(&self) {
        if let Ok(LeaseReading { version, mut record, status: LeaseStatus::HeldBySelf }) = self.lease.read().await {
            let _ = self.lease.release(version, &mut record).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use dnc_clock::{DAY_MS, now_ms};
    use dnc_cluster::shared_values;
    use dnc_cluster::testing::FakeCluster;
    use tokio::time::advance;

    use super::*;

    const DURATION: Duration = Duration::from_millis(DURATION_MS);

    struct Router {
        cluster: SharedCluster,
        watch: VersionWatch,
    }

    impl Router {
        fn of(fake: &FakeCluster) -> Self {
            Self { cluster: fake.shared(), watch: VersionWatch::default() }
        }

        async fn lease(&self) -> JobLease {
            JobLease::read(&self.cluster, &self.watch).await
        }

        async fn runs_a_job(&self) -> bool {
            self.lease().await.run(async {}).await.is_some()
        }
    }

    /// Reads the shared value as release 0.4 does: its version, and the renewal time with the holder.
    async fn read_as_0_4(fake: &FakeCluster) -> (u64, (u64, u64)) {
        shared_values::read(&fake.shared(), SharedValueName::BackupStart).await.unwrap()
    }

    /// Renews the lease as a router of release 0.4 whose clock shows `clock_ms`.
    async fn renew_as_0_4(fake: &FakeCluster, clock_ms: u64) {
        let (version, _) = read_as_0_4(fake).await;
        let written =
            shared_values::compare_and_swap(&fake.shared(), SharedValueName::BackupStart, version, &(clock_ms, 7_u64))
                .await;
        assert_eq!(written, Ok(true));
    }

    #[tokio::test(start_paused = true)]
    async fn one_router_has_the_lease_until_its_job_ends() {
        let fake = FakeCluster::at_latest_level();
        let other = Router::of(&fake);
        let job = async {
            for _ in 0..60 {
                assert!(!other.runs_a_job().await);
                advance(Duration::from_secs(1)).await;
            }
        };
        assert_eq!(Router::of(&fake).lease().await.run(job).await, Some(()));
        assert!(other.runs_a_job().await);
    }

    #[tokio::test(start_paused = true)]
    async fn job_is_skipped_if_another_router_ran_one_since_the_lease_was_read() {
        let fake = FakeCluster::at_latest_level();
        let late = Router::of(&fake).lease().await;
        assert!(Router::of(&fake).runs_a_job().await);
        assert_eq!(late.run(async {}).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn lease_of_release_0_4_lasts_while_it_is_renewed_whatever_the_clocks_show() {
        for clock_ms in [now_ms(), now_ms() - DAY_MS, now_ms() + DAY_MS, now_ms() + DURATION_MS / 2] {
            let fake = FakeCluster::at_latest_level();
            let router = Router::of(&fake);
            for _ in 0..10 {
                advance(RENEW_INTERVAL).await;
                renew_as_0_4(&fake, clock_ms).await;
                assert!(!router.runs_a_job().await, "the lease was stolen");
            }
            advance(DURATION - Duration::from_millis(1)).await;
            assert!(!router.runs_a_job().await, "the lease was shortened");
            advance(Duration::from_millis(1)).await;
            assert!(router.runs_a_job().await, "the lease was prolonged");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn release_0_4_finds_a_holder_and_a_current_renewal_time() {
        let fake = FakeCluster::at_latest_level();
        let started_ms = now_ms();
        let during_job = Router::of(&fake).lease().await.run(read_as_0_4(&fake)).await;
        let (_, (renewed_ms, holder)) = during_job.expect("the lease is free");
        assert!((started_ms..=now_ms()).contains(&renewed_ms));
        assert_ne!(holder, NO_HOLDER);
    }

    #[tokio::test(start_paused = true)]
    async fn job_runs_while_the_lease_cannot_be_read() {
        let fake = FakeCluster::at_latest_level();
        fake.fail_queries();
        assert!(Router::of(&fake).runs_a_job().await);
    }
}
