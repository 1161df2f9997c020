//! Admission control. Work beyond a limit is rejected early, so that admitted work finishes in time.
//!
//! The limits apply to all APIs together, and each tenant has a share of each. A client without a key has a small budget of its own.
//! Probes are never rejected: a busy router is not a dead one.

mod connections;
mod turns;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::shares::{Account, Permit, Shares, Shortfall};
use dnc_core::catalog::Catalog;
use dnc_core::failure::{Failure, Kind};
use dnc_core::ids::TenantId;
use dnc_core::share::Shortage;
use dnc_diagnostic::{Diagnose, Reason, reason};
use parking_lot::Mutex;

pub use self::connections::{ConnectionSlot, Connections};
pub use self::turns::Turns;
use crate::Limits;

/// The requests and the bytes of memory for clients that belong to no tenant.
const ANONYMOUS_REQUESTS: usize = 128;
const ANONYMOUS_MEMORY: usize = 32 << 20;

/// The limits on requests.
pub struct Admission {
    requests: Pools,
    memory: Pools,
    /// There are at most `MAX_TENANTS`.
    turns: Mutex<HashMap<TenantId, Arc<Turns>>>,
}

struct Pools {
    known: Arc<Shares>,
    anonymous: Arc<Shares>,
}

/// A limit is reached, and when to retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Overloaded {
    /// The router's limit.
    #[error("this router has reached its limit on {0}; retry shortly, or use another router")]
    Router(&'static str, Duration),
    /// The tenant's share of it.
    #[error("this tenant has used its share of the router's limit on {0}; retry shortly")]
    Tenant(&'static str, Duration),
    /// The limit for clients without a tenant.
    #[error("too many requests without an API key or a valid tenant are in progress; retry shortly")]
    Anonymous(Duration),
}

impl Failure for Overloaded {
    fn kind(&self) -> Kind {
        Kind::Exhausted
    }

    fn retry_after(&self) -> Option<Duration> {
        let (Overloaded::Router(_, wait) | Overloaded::Tenant(_, wait) | Overloaded::Anonymous(wait)) = self;
        Some(*wait)
    }
}

impl Admission {
    pub fn new(limits: &Limits) -> Self {
        let pools = |known, anonymous| Pools { known: Shares::new(known), anonymous: Shares::new(anonymous) };
        Self {
            requests: pools(limits.max_in_flight, ANONYMOUS_REQUESTS),
            memory: pools(limits.max_request_memory, ANONYMOUS_MEMORY),
            turns: Mutex::default(),
        }
    }

    /// A slot for a request.
    pub fn request(&self, account: Account, catalog: &Catalog) -> Result<Permit, Overloaded> {
        let permit = self.requests.of(account).take(account, 1, catalog);
        permit.map_err(|why| rejected(account, why, "concurrent requests (max_in_flight)", ["request", "share"]))
    }

    /// The most memory that one request may use. It leaves room for the requests of other accounts.
    pub fn max_memory(&self, account: Account) -> usize {
        self.memory.of(account).limit() / 3
    }

    /// Increases a request's memory permit to at least `bytes`.
    pub fn memory(
        &self,
        held: &mut Option<Permit>,
        account: Account,
        bytes: usize,
        catalog: &Catalog,
    ) -> Result<(), Overloaded> {
        let claimed = match held {
            Some(permit) => permit.grow_to(bytes),
            None => self.memory.of(account).take(account, bytes, catalog).map(|permit| *held = Some(permit)),
        };
        claimed.map_err(|why| rejected(account, why, "request memory (max_request_memory_bytes)", ["memory"; 2]))
    }

    /// An account's queues, if it is one of several tenants.
    pub fn turns(&self, account: Account, catalog: &Catalog) -> Option<Arc<Turns>> {
        let Account::Tenant(tenant) = account else { return None };
        (catalog.tenants.len() > 1).then(|| Arc::clone(self.turns.lock().entry(tenant).or_default()))
    }
}

impl Pools {
    fn of(&self, account: Account) -> &Arc<Shares> {
        if matches!(account, Account::Address(_)) { &self.anonymous } else { &self.known }
    }
}

fn rejected(
    account: Account,
    why: Shortfall,
    limit: &'static str,
    [of_router, of_tenant]: [&'static str; 2],
) -> Overloaded {
    let (label, error) = match (account, why.of) {
        (Account::Address(_), _) => ("anonymous", Overloaded::Anonymous(why.retry_after)),
        (_, Shortage::Limit) => (of_router, Overloaded::Router(limit, why.retry_after)),
        (_, Shortage::Share) => (of_tenant, Overloaded::Tenant(limit, why.retry_after)),
    };
    count_rejection(label);
    error
}

pub fn count_rejection(what: &'static str) {
    metrics::counter!("dnc_router_refused_total", "what" => what).increment(1);
}

impl Diagnose for Overloaded {
    fn reason(&self) -> Reason {
        match self {
            Self::Router(resource, _) => reason!("router_overloaded", resource),
            Self::Tenant(resource, _) => reason!("tenant_overloaded", resource),
            Self::Anonymous(..) => reason!("rate_limited"),
        }
    }
}
