//! A router's exclusive lease on syncing one registry. The catalog stores it, and decides whether it is
//! free.
//!
//! Even without a lease, routers cannot overwrite each other's list, because an activation specifies the version that
//! it replaces.

use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_cluster::lease::{Lease, RenewError};
use dnc_core::base::ids::RegistryId;
use dnc_core::catalog::{CatalogRejection, Change, Decision};
use dnc_core::registry::SyncLease;
use tokio::time::sleep;

use super::error::Error;

/// How long a lease lasts unless it is renewed.
pub const LEASE_DURATION: Duration = Duration::from_secs(60);
const RENEW_INTERVAL: Duration = Duration::from_secs(15);
/// The delay before retrying a renewal that got no response.
const RENEW_RETRY_DELAY: Duration = Duration::from_secs(1);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A lease that this router holds.
pub struct HeldLease {
    cluster: SharedCluster,
    registry: RegistryId,
    lease: SyncLease,
    timer: Lease,
    clock: fn() -> u64,
}

// === impl HeldLease ===

impl HeldLease {
    /// Leases a registry. Fails with [`Error::AlreadySyncing`] if another sync holds the lease.
    pub async fn acquire(
        cluster: SharedCluster,
        registry: RegistryId,
        sync_id: u128,
        router: String,
        clock: fn() -> u64,
    ) -> Result<Self, Error> {
        let mut timer = Lease::new(LEASE_DURATION);
        let started_ms = clock();
        let lease = SyncLease { sync: sync_id, router, started_ms, expires_ms: started_ms + millis(LEASE_DURATION) };
        timer.acquire(propose(&cluster, registry, &lease)).await.map_err(|error| match error {
            Error::Rejected(CatalogRejection::Syncing(router)) => Error::AlreadySyncing(router),
            error => error,
        })?;
        Ok(Self { cluster, registry, lease, timer, clock })
    }

    /// Returns when the sync started, in Unix milliseconds.
    pub fn started_ms(&self) -> u64 {
        self.lease.started_ms
    }

    /// Renews the lease until it is lost, and then returns the reason.
    pub async fn keep_alive(&mut self) -> String {
        let mut delay = RENEW_INTERVAL;
        loop {
            sleep(delay.min(self.timer.time_left())).await;
            self.lease.expires_ms = (self.clock)() + millis(LEASE_DURATION);
            delay = match self.timer.renew(propose(&self.cluster, self.registry, &self.lease)).await {
                Ok(()) => RENEW_INTERVAL,
                Err(RenewError::Expired) => return "the meta group did not renew this router's claim in time".into(),
                Err(RenewError::Write(Error::Rejected(error))) => {
                    return format!("this router's claim was not renewed: {error}");
                }
                Err(RenewError::Write(_)) => RENEW_RETRY_DELAY,
            };
        }
    }
}

async fn propose(cluster: &SharedCluster, registry: RegistryId, lease: &SyncLease) -> Result<(), Error> {
    match cluster.propose(&Change::LeaseSync { registry, lease: lease.clone() }, PROPOSE_TIMEOUT).await {
        Ok(Decision::Done { .. }) => Ok(()),
        Ok(Decision::Rejected(error)) => Err(Error::Rejected(error)),
        Ok(_) => Err(Error::Unexpected),
        Err(_) => Err(Error::Unconfirmed),
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::{FakeCluster, ProposalLoss};
    use tokio::time::Instant;

    use super::*;

    fn federal(fake: &FakeCluster) -> RegistryId {
        fake.snapshot().catalog.registry_named("federal").expect("registry exists").id
    }

    async fn lease(fake: &FakeCluster, sync_id: u128, clock: fn() -> u64) -> Result<HeldLease, Error> {
        HeldLease::acquire(fake.shared(), federal(fake), sync_id, format!("r{sync_id}"), clock).await
    }

    #[tokio::test]
    async fn lease_is_exclusive_until_it_expires() {
        let fake = FakeCluster::bootstrapped();
        lease(&fake, 1, || 1_000).await.expect("the claim is free");
        let error = lease(&fake, 2, || 60_999).await.err().expect("already claimed");
        assert!(matches!(&error, Error::AlreadySyncing(router) if router == "r1"), "{error}");
        lease(&fake, 2, || 61_000).await.expect("the first claim expired");
    }

    #[tokio::test(start_paused = true)]
    async fn renewal_fails_after_a_takeover() {
        let fake = FakeCluster::bootstrapped();
        let mut first = lease(&fake, 1, || 1_000).await.expect("the claim is free");
        lease(&fake, 2, || 61_000).await.expect("the first claim expired");
        let start = Instant::now();
        let reason = first.keep_alive().await;
        assert!(reason.contains("r2"), "{reason}");
        assert_eq!(start.elapsed(), RENEW_INTERVAL);
    }

    #[tokio::test(start_paused = true)]
    async fn unrenewed_lease_is_abandoned_before_it_expires() {
        let fake = FakeCluster::bootstrapped();
        let mut held = lease(&fake, 1, || 1_000).await.expect("the claim is free");
        fake.lose_proposals(|change| matches!(change, Change::LeaseSync { .. }).then_some(ProposalLoss::Request));
        let start = Instant::now();
        let reason = held.keep_alive().await;
        assert!(reason.contains("in time"), "{reason}");
        assert!(start.elapsed() < LEASE_DURATION, "{:?}", start.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn lease_is_renewed_indefinitely() {
        let fake = FakeCluster::bootstrapped();
        let mut held = lease(&fake, 1, || 1_000).await.expect("the claim is free");
        let result = tokio::time::timeout(Duration::from_secs(600), held.keep_alive()).await;
        assert!(result.is_err(), "{result:?}");
    }
}
