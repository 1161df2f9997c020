//! Leases: one router at a time does a job, and another takes over when it stops renewing.
//!
//! This file has the timing rules. Each job stores the holder together with its own progress, so that one write updates
//! both: a list sync in the catalog, the backup change log in its head file, and webhook delivery, alerts and backup
//! jobs in a [`SharedValueLease`]. A lease only avoids duplicate work. A paused router can outlive it, so the job's writes must
//! be safe on their own.

mod shared_value;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

pub use self::shared_value::{LeaseReading, LeaseRecord, LeaseWriteError, SharedValueLease};

/// One router's side of a lease.
pub struct Lease<Id = u64> {
    id: Id,
    duration: Duration,
    /// When this router must stop unless it renews. `None` while it is not the holder.
    expires: Option<Instant>,
}

/// The state of a stored lease, from this router's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseStatus {
    /// This router is the holder.
    HeldBySelf,
    /// The lease was released, or its holder has stopped renewing it.
    Free,
    /// Another router holds the lease.
    HeldByOther,
}

/// Why a lease was not renewed.
#[derive(Debug, PartialEq, Eq)]
pub enum RenewError<E> {
    /// The lease ran out first. The job must stop.
    Expired,
    /// The write failed. The lease still has [`Lease::time_left`].
    Write(E),
}

impl Lease {
    /// A lease with a random ID.
    pub fn new(duration: Duration) -> Self {
        Self::with_id(rand::random(), duration)
    }
}

impl<Id: Clone + PartialEq> Lease<Id> {
    /// A lease that other routers may take after `duration` without a renewal.
    pub fn with_id(id: Id, duration: Duration) -> Self {
        Self { id, duration, expires: None }
    }

    /// The ID that this router stores as the holder.
    pub fn id(&self) -> Id {
        self.id.clone()
    }

    /// Evaluates a stored lease: its holder, and the time since it was last renewed.
    pub fn status(&self, holder: Option<Id>, age: Duration) -> LeaseStatus {
        match holder {
            Some(id) if id == self.id => LeaseStatus::HeldBySelf,
            Some(_) if age < self.duration => LeaseStatus::HeldByOther,
            _ => LeaseStatus::Free,
        }
    }

    /// Takes the lease with a write that stores this router as the holder. The write needs its own time limit.
    pub async fn acquire<E>(&mut self, write: impl Future<Output = Result<(), E>>) -> Result<(), E> {
        let sent = Instant::now();
        write.await?;
        // Measured from before the write and shortened by 1/6, so that the holder stops before another router starts.
        self.expires = Some(sent + self.duration - self.duration / 6);
        Ok(())
    }

    /// Extends the lease with a write as in [`Self::acquire`]. The write is abandoned when the lease expires.
    pub async fn renew<E>(&mut self, write: impl Future<Output = Result<(), E>>) -> Result<(), RenewError<E>> {
        let expires = self.expires.filter(|expires| Instant::now() < *expires).ok_or(RenewError::Expired)?;
        timeout_at(expires, self.acquire(write)).await.map_err(|_| RenewError::Expired)?.map_err(RenewError::Write)
    }

    /// How long this router may continue without a renewal.
    pub fn time_left(&self) -> Duration {
        self.expires.map_or(Duration::ZERO, |expires| expires.saturating_duration_since(Instant::now()))
    }
}

/// Measures the age of a lease that stores a version instead of a time, without comparing clocks. Clones share the
/// measurement.
#[derive(Clone, Default)]
pub struct VersionWatch(Arc<Mutex<Option<VersionObservation>>>);

/// When this router first read a version.
#[derive(Clone, Copy)]
pub struct VersionObservation {
    version: u64,
    /// The time on the monotonic clock.
    pub at: Instant,
    /// The time in Unix milliseconds, for display.
    pub at_ms: u64,
}

impl VersionWatch {
    /// Records the current version, and returns a lower bound on its age.
    pub fn observe(&self, version: u64) -> Duration {
        let mut last = self.0.lock();
        last.take_if(|last| last.version != version);
        last.get_or_insert_with(|| VersionObservation { version, at: Instant::now(), at_ms: dnc_clock::now_ms() })
            .at
            .elapsed()
    }

    /// When this version was first observed. `None` unless it is the most recently observed one.
    pub fn first_observation(&self, version: u64) -> Option<VersionObservation> {
        self.0.lock().filter(|last| last.version == version)
    }

    /// Stops measuring, because the job has nothing to do.
    pub fn reset(&self) {
        *self.0.lock() = None;
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::sleep;

    use super::*;

    const DURATION: Duration = Duration::from_secs(12);

    async fn write(duration: Duration) -> Result<(), ()> {
        sleep(duration).await;
        Ok(())
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_whose_renewal_hangs_stops_before_another_router_may_start() {
        let (mut holder, other, watch) = (Lease::new(DURATION), Lease::new(DURATION), VersionWatch::default());
        // The other router sees the write long before its response arrives.
        watch.observe(1);
        holder.acquire(write(DURATION / 2)).await.unwrap();
        assert_eq!(holder.renew(pending::<Result<(), ()>>()).await, Err(RenewError::Expired));
        assert_eq!(other.status(Some(holder.id()), watch.observe(1)), LeaseStatus::HeldByOther);
        sleep(DURATION / 6).await;
        assert_eq!(other.status(Some(holder.id()), watch.observe(1)), LeaseStatus::Free);
        assert_eq!(other.status(Some(holder.id()), watch.observe(2)), LeaseStatus::HeldByOther);
        assert_eq!(other.status(None, watch.observe(3)), LeaseStatus::Free);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_successful_write_in_time_extends_a_lease() {
        let mut lease = Lease::new(DURATION);
        assert_eq!(lease.renew(write(Duration::ZERO)).await, Err(RenewError::Expired));
        lease.acquire(write(Duration::ZERO)).await.unwrap();
        sleep(DURATION / 2).await;
        assert_eq!(lease.renew(async { Err(()) }).await, Err(RenewError::Write(())));
        assert_eq!(lease.time_left(), Duration::from_secs(4));
        lease.renew(write(Duration::ZERO)).await.unwrap();
        assert_eq!(lease.time_left(), Duration::from_secs(10));
    }
}
