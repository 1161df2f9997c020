//! A lease in a [shared value](crate::shared_values). The job defines its content, so that one write renews the lease and stores
//! the job's progress.
//!
//! Every write advances the shared value's version. A lease is free once this router has seen the same version for the lease's
//! duration on its monotonic clock, so no wall clock can shorten or prolong it.

use std::time::Duration;

use dnc_core::shard::shared_value::SharedValueName;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Lease, LeaseStatus, RenewError, VersionWatch};
use crate::{QueryError, SharedCluster, WriteError, shared_values};

/// The content of a shared value that stores a lease. The default value has no holder.
pub trait LeaseRecord: Serialize + DeserializeOwned + Default + Sync {
    /// Identifies a holder.
    type Holder: Clone + PartialEq;

    /// `None` if the lease was released or never taken.
    fn holder(&self) -> Option<Self::Holder>;

    /// Prepares the value for a write. A value that has a renewal time must update it here, because routers of release
    /// 0.4 compare it with their clocks.
    fn set_holder(&mut self, holder: Option<Self::Holder>);
}

/// One router's side of a lease in a shared value.
pub struct SharedValueLease<R: LeaseRecord> {
    cluster: SharedCluster,
    shared_value: SharedValueName,
    lease: Lease<R::Holder>,
    watch: VersionWatch,
}

/// The content of a lease's shared value at one moment.
#[derive(Debug)]
pub struct LeaseReading<R> {
    /// The version that the next write must replace.
    pub version: u64,
    pub record: R,
    pub status: LeaseStatus,
}

/// Why a write to a lease's shared value was not confirmed.
#[derive(Debug, PartialEq, Eq)]
pub enum LeaseWriteError {
    /// The shared value has changed since it was read.
    Conflict,
    /// The shared value's shard did not confirm the write. It may have been applied.
    Unavailable(WriteError),
}

impl<R: LeaseRecord> SharedValueLease<R> {
    /// A lease that this router takes as `holder`, and that is free after `duration` without a write. `watch` has this
    /// router's earlier observations of the shared value.
    pub fn new(
        cluster: SharedCluster,
        shared_value: SharedValueName,
        holder: R::Holder,
        duration: Duration,
        watch: VersionWatch,
    ) -> Self {
        Self { cluster, shared_value, lease: Lease::with_id(holder, duration), watch }
    }

    /// Reads the shared value. Another router's lease starts to age when this router first reads its version.
    pub async fn read(&self) -> Result<LeaseReading<R>, QueryError> {
        let (version, record) = shared_values::read::<R>(&self.cluster, self.shared_value).await?;
        let status = self.lease.status(record.holder(), self.watch.observe(version));
        Ok(LeaseReading { version, record, status })
    }

    /// Replaces `version` with `record`, in which this router becomes or stays the holder. The caller must have read
    /// that version, with a status other than [`LeaseStatus::HeldByOther`].
    pub async fn acquire(&mut self, version: u64, record: &mut R) -> Result<(), LeaseWriteError> {
        record.set_holder(Some(self.lease.id()));
        self.lease.acquire(write(&self.cluster, self.shared_value, version, record)).await
    }

    /// Like [`Self::acquire`], for a holder that must stop before another router can start. Fails once the lease has
    /// expired.
    pub async fn renew(&mut self, version: u64, record: &mut R) -> Result<(), RenewError<LeaseWriteError>> {
        record.set_holder(Some(self.lease.id()));
        self.lease.renew(write(&self.cluster, self.shared_value, version, record)).await
    }

    /// Replaces `version` with `record` and no holder, so that another router can take the lease without waiting.
    pub async fn release(&self, version: u64, record: &mut R) -> Result<(), LeaseWriteError> {
        record.set_holder(None);
        write(&self.cluster, self.shared_value, version, record).await
    }
}

async fn write(
    cluster: &SharedCluster,
    shared_value: SharedValueName,
    version: u64,
    record: &impl LeaseRecord,
) -> Result<(), LeaseWriteError> {
    let is_written = shared_values::compare_and_swap(cluster, shared_value, version, record)
        .await
        .map_err(LeaseWriteError::Unavailable)?;
    if is_written { Ok(()) } else { Err(LeaseWriteError::Conflict) }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use tokio::time::advance;

    use super::*;
    use crate::testing::FakeCluster;

    const DURATION: Duration = Duration::from_secs(12);

    #[derive(Debug, Default, Serialize, Deserialize)]
    struct Job {
        holder: Option<u8>,
        progress: u32,
    }

    impl LeaseRecord for Job {
        type Holder = u8;

        fn holder(&self) -> Option<u8> {
            self.holder
        }

        fn set_holder(&mut self, holder: Option<u8>) {
            self.holder = holder;
        }
    }

    fn two_routers() -> [SharedValueLease<Job>; 2] {
        let cluster = FakeCluster::at_latest_level().shared();
        [1, 2].map(|id| {
            SharedValueLease::new(cluster.clone(), SharedValueName::Deliveries, id, DURATION, VersionWatch::default())
        })
    }

    async fn status(lease: &SharedValueLease<Job>) -> LeaseStatus {
        lease.read().await.unwrap().status
    }

    #[tokio::test(start_paused = true)]
    async fn only_one_of_two_routers_that_read_a_free_lease_gets_it() {
        let [mut first, mut second] = two_routers();
        assert_eq!([status(&first).await, status(&second).await], [LeaseStatus::Free; 2]);
        assert_eq!(first.acquire(0, &mut Job::default()).await, Ok(()));
        assert_eq!(second.acquire(0, &mut Job::default()).await, Err(LeaseWriteError::Conflict));
        assert_eq!(status(&first).await, LeaseStatus::HeldBySelf);
        assert_eq!(status(&second).await, LeaseStatus::HeldByOther);
    }

    #[tokio::test(start_paused = true)]
    async fn each_renewal_restarts_the_wait_of_other_routers() {
        let [mut holder, other] = two_routers();
        holder.acquire(0, &mut Job::default()).await.unwrap();
        for version in 1..5 {
            assert_eq!(status(&other).await, LeaseStatus::HeldByOther);
            advance(DURATION / 2).await;
            holder.renew(version, &mut Job::default()).await.unwrap();
        }
        assert_eq!(status(&other).await, LeaseStatus::HeldByOther);
        advance(DURATION).await;
        assert_eq!(status(&other).await, LeaseStatus::Free);
        assert_eq!(holder.renew(5, &mut Job::default()).await, Err(RenewError::Expired));
    }

    #[tokio::test(start_paused = true)]
    async fn released_lease_is_free_immediately_and_keeps_the_progress() {
        let [mut holder, other] = two_routers();
        holder.acquire(0, &mut Job::default()).await.unwrap();
        holder.release(1, &mut Job { holder: Some(1), progress: 7 }).await.unwrap();
        let reading = other.read().await.unwrap();
        assert_eq!((reading.status, reading.record.progress), (LeaseStatus::Free, 7));
    }
}
