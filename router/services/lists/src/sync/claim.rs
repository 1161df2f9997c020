//! A claim is a router's exclusive lease on syncing one registry. The catalog stores it, and decides whether it is
//! free.
//!
//! Even without a claim, routers cannot overwrite each other's list, because an activation specifies the version that
//! it replaces.

use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_cluster::lease::{Lease, RenewError};
use dnc_core::base::ids::RegistryId;
use dnc_core::catalog::{CatalogRejection, Change, Decision};
use dnc_core::registry::Claim;
use tokio::time::sleep;

use super::error::Error;

/// How long a claim lasts unless it is renewed.
pub const LEASE_DURATION: Duration = Duration::from_secs(60);
const RENEW_INTERVAL: Duration = Duration::from_secs(15);
/// The delay before retrying a renewal that got no response.
const RENEW_RETRY_DELAY: Duration = Duration::from_secs(1);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A claim that this router holds.
pub struct SyncClaim {
    cluster: SharedCluster,
    registry: RegistryId,
    claim: Claim,
    lease: Lease,
    clock: fn() -> u64,
}

// === impl SyncClaim ===

impl SyncClaim {
    /// Claims a registry. Fails with [`Error::AlreadySyncing`] if another sync holds the claim.
    pub async fn acquire(
        cluster: SharedCluster,
        registry: RegistryId,
        sync_id: u128,
        router: String,
        clock: fn() -> u64,
    ) -> Result<Self, Error> {
        let (mut lease, started_ms) = (Lease::new(LEASE_DURATION), clock());
        let claim = Claim { sync: sync_id, router, started_ms, expires_ms: started_ms + millis(LEASE_DURATION) };
        lease.acquire(propose(&cluster, registry, &claim)).await.map_err(|error| match error {
            Error::Rejected(CatalogRejection::Syncing(router)) => Error::AlreadySyncing(router),
            error => error,
        })?;
        Ok(Self { cluster, registry, claim, lease, clock })
    }

    /// Returns when the sync started, in Unix milliseconds.
    pub fn started_ms(&self) -> u64 {
        self.claim.started_ms
    }

    /// Renews the claim until it is lost, and then returns the reason.
    pub async fn keep_alive(&mut self) -> String {
        let mut delay = RENEW_INTERVAL;
        loop {
            sleep(delay.min(self.lease.time_left())).await;
            self.claim.expires_ms = (self.clock)() + millis(LEASE_DURATION);
            delay = match self.lease.renew(propose(&self.cluster, self.registry, &self.claim)).await {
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

async fn propose(cluster: &SharedCluster, registry: RegistryId, claim: &Claim) -> Result<(), Error> {
    match cluster.propose(&Change::ClaimSync { registry, claim: claim.clone() }, PROPOSE_TIMEOUT).await {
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

    async fn claim(fake: &FakeCluster, sync_id: u128, clock: fn() -> u64) -> Result<SyncClaim, Error> {
        SyncClaim::acquire(fake.shared(), federal(fake), sync_id, format!("r{sync_id}"), clock).await
    }

    #[tokio::test]
    async fn claim_is_exclusive_until_it_expires() {
        let fake = FakeCluster::bootstrapped();
        claim(&fake, 1, || 1_000).await.expect("the claim is free");
        let error = claim(&fake, 2, || 60_999).await.err().expect("already claimed");
        assert!(matches!(&error, Error::AlreadySyncing(router) if router == "r1"), "{error}");
        claim(&fake, 2, || 61_000).await.expect("the first claim expired");
    }

    #[tokio::test(start_paused = true)]
    async fn renewal_fails_after_a_takeover() {
        let fake = FakeCluster::bootstrapped();
        let mut first = claim(&fake, 1, || 1_000).await.expect("the claim is free");
        claim(&fake, 2, || 61_000).await.expect("the first claim expired");
        let start = Instant::now();
        let reason = first.keep_alive().await;
        assert!(reason.contains("r2"), "{reason}");
        assert_eq!(start.elapsed(), RENEW_INTERVAL);
    }

    #[tokio::test(start_paused = true)]
    async fn unrenewed_claim_is_abandoned_before_it_expires() {
        let fake = FakeCluster::bootstrapped();
        let mut sync_claim = claim(&fake, 1, || 1_000).await.expect("the claim is free");
        fake.lose_proposals(|change| matches!(change, Change::ClaimSync { .. }).then_some(ProposalLoss::Request));
        let start = Instant::now();
        let reason = sync_claim.keep_alive().await;
        assert!(reason.contains("in time"), "{reason}");
        assert!(start.elapsed() < LEASE_DURATION, "{:?}", start.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn claim_is_renewed_indefinitely() {
        let fake = FakeCluster::bootstrapped();
        let mut sync_claim = claim(&fake, 1, || 1_000).await.expect("the claim is free");
        let result = tokio::time::timeout(Duration::from_secs(600), sync_claim.keep_alive()).await;
        assert!(result.is_err(), "{result:?}");
    }
}
