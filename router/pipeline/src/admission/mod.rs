//! How much is taken in at once: requests and connections beyond a bound are refused early, so that what is taken in is
//! answered in time.
//!
//! One bound for both APIs, of which each tenant has a share ([`share`]). A refused caller is told when to come back ([`turns`]), or
//! goes to another router. Probes are never refused: a router that is busy is not dead.

mod share;
mod turns;

use std::sync::Arc;
use std::time::{Duration, Instant};

use dnc_core::failure::{Failure, Kind};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub use self::share::Permit;
use self::share::{Account, Refused, Shares};
use crate::Limits;

/// The slots for requests and connections.
pub struct Admission {
    requests: Arc<Shares>,
    connections: Arc<Semaphore>,
    started: Instant,
}

/// Too many requests are under way; and how long to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Overloaded {
    /// Whoever asks.
    #[error("this router has as many requests under way as it takes; try again a little later, or another router")]
    Router(Duration),
    /// Of this tenant.
    #[error("this tenant has as many requests under way as are its share of this router; try again a little later")]
    Tenant(Duration),
}

// === impl Failure for Overloaded ===

impl Failure for Overloaded {
    fn kind(&self) -> Kind {
        Kind::Exhausted
    }

    fn retry_after(&self) -> Option<Duration> {
        let (Overloaded::Router(wait) | Overloaded::Tenant(wait)) = self;
        Some(*wait)
    }
}

// === impl Admission ===

impl Admission {
    /// All slots are free.
    pub fn new(limits: &Limits) -> Self {
        Self {
            requests: Shares::new(limits.max_in_flight),
            connections: Arc::new(Semaphore::new(limits.max_connections.min(Semaphore::MAX_PERMITS))),
            started: Instant::now(),
        }
    }

    /// A slot for a request of this tenant. `is_alone` means that the cluster has no other tenant.
    pub fn request(&self, account: Account, is_alone: bool) -> Result<Permit, Overloaded> {
        self.requests.take(account, is_alone, || self.started.elapsed()).map_err(|(why, wait)| {
            let (what, why) = match why {
                Refused::Full => ("request", Overloaded::Router(wait)),
                Refused::Share => ("share", Overloaded::Tenant(wait)),
            };
            metrics::counter!("dnc_router_refused_total", "what" => what).increment(1);
            why
        })
    }

    /// A place for a connection.
    pub fn connection(&self) -> Option<OwnedSemaphorePermit> {
        let place = Arc::clone(&self.connections).try_acquire_owned().ok();
        if place.is_none() {
            metrics::counter!("dnc_router_refused_total", "what" => "connection").increment(1);
        }
        place
    }
}
