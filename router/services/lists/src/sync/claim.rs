//! The lease on a registry's sync. The catalog stores it, and decides whether it is free.
//!
//! Two routers cannot overwrite each other's list even without it, because an activation names the version that it replaces.

use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_cluster::lease::{Lease, RenewError};
use dnc_core::catalog::{Change, Decision, Refusal};
use dnc_core::ids::RegistryId;
use dnc_core::registry::Claim;
use tokio::time::sleep;

use super::error::Error;

/// How long a claim lasts unless it is renewed.
pub const LEASE: Duration = Duration::from_secs(60);
/// How often it is renewed.
const RENEW: Duration = Duration::from_secs(15);
/// Pause after a renewal that was not answered.
const PAUSE: Duration = Duration::from_secs(1);
/// Time for the meta group to decide.
const PROPOSE: Duration = Duration::from_secs(5);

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
    /// Claims a registry for a sync, unless another router syncs it.
    pub async fn take(
        cluster: SharedCluster,
        registry: RegistryId,
        sync: u128,
        router: String,
        clock: fn() -> u64,
    ) -> Result<Self, Error> {
        let (mut lease, since_ms) = (Lease::new(LEASE), clock());
        let claim = Claim { sync, router, since_ms, until_ms: since_ms + millis(LEASE) };
        lease.acquire(propose(&cluster, registry, &claim)).await.map_err(|why| match why {
            Error::Refused(Refusal::Syncing(router)) => Error::Syncing(router),
            why => why,
        })?;
        Ok(Self { cluster, registry, claim, lease, clock })
    }

    /// When the sync began, milliseconds since 1970.
    pub fn since_ms(&self) -> u64 {
        self.claim.since_ms
    }

    /// Renews it for as long as that goes well; ends with why it is lost.
    pub async fn keep(&mut self) -> String {
        let mut pause = RENEW;
        loop {
            sleep(pause.min(self.lease.time_left())).await;
            self.claim.until_ms = (self.clock)() + millis(LEASE);
            pause = match self.lease.renew(propose(&self.cluster, self.registry, &self.claim)).await {
                Ok(()) => RENEW,
                Err(RenewError::Expired) => return "the meta group did not renew this router's claim in time".into(),
                Err(RenewError::Write(Error::Refused(why))) => {
                    return format!("this router's claim was not renewed: {why}");
                }
                Err(RenewError::Write(_)) => PAUSE,
            };
        }
    }
}

async fn propose(cluster: &SharedCluster, registry: RegistryId, claim: &Claim) -> Result<(), Error> {
    match cluster.propose(&Change::ClaimSync { registry, claim: claim.clone() }, PROPOSE).await {
        Ok(Decision::Done { .. }) => Ok(()),
        Ok(Decision::Refused(why)) => Err(Error::Refused(why)),
        Ok(_) => Err(Error::Unexpected),
        Err(_) => Err(Error::Unconfirmed),
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::{Fake, Lost};
    use tokio::time::Instant;

    use super::*;

    fn federal(fake: &Fake) -> RegistryId {
        fake.known().catalog.registry_named("federal").expect("founded").id
    }

    async fn claim(fake: &Fake, sync: u128, clock: fn() -> u64) -> Result<SyncClaim, Error> {
        SyncClaim::take(fake.shared(), federal(fake), sync, format!("r{sync}"), clock).await
    }

    #[tokio::test]
    async fn one_router_at_a_time_holds_a_claim_and_another_takes_over_after_its_end() {
        let fake = Fake::founded();
        claim(&fake, 1, || 1_000).await.expect("free");
        let refused = claim(&fake, 2, || 60_999).await.err().expect("taken");
        assert!(matches!(&refused, Error::Syncing(router) if router == "r1"), "{refused}");
        claim(&fake, 2, || 61_000).await.expect("free again");
    }

    #[tokio::test(start_paused = true)]
    async fn a_claim_that_another_took_over_is_lost() {
        let fake = Fake::founded();
        let mut first = claim(&fake, 1, || 1_000).await.expect("free");
        claim(&fake, 2, || 61_000).await.expect("run out");
        let begin = Instant::now();
        let why = first.keep().await;
        assert!(why.contains("r2"), "{why}");
        assert_eq!(begin.elapsed(), RENEW);
    }

    #[tokio::test(start_paused = true)]
    async fn a_claim_that_nobody_renews_is_lost_before_it_ends() {
        let fake = Fake::founded();
        let mut lease = claim(&fake, 1, || 1_000).await.expect("free");
        fake.lose_proposals(|change| matches!(change, Change::ClaimSync { .. }).then_some(Lost::Before));
        let begin = Instant::now();
        let why = lease.keep().await;
        assert!(why.contains("in time"), "{why}");
        assert!(begin.elapsed() < LEASE, "{:?}", begin.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn a_claim_is_renewed_for_as_long_as_it_is_held() {
        let fake = Fake::founded();
        let mut lease = claim(&fake, 1, || 1_000).await.expect("free");
        let kept = tokio::time::timeout(Duration::from_secs(600), lease.keep()).await;
        assert!(kept.is_err(), "{kept:?}");
    }
}
