//! Admission control. Work beyond a limit is rejected early, so that admitted work finishes in time.
//!
//! The limits apply to all APIs together. Each request is charged to an [`Account`] (a tenant, the cluster, or an
//! anonymous client's IP address), which may use only a share of each limit. Anonymous clients have a small, separate
//! pool. Health probes are never rejected, so that a busy router is not mistaken for a dead one.

pub(crate) mod bulk_queue;
mod connections;
mod queues;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::shares::{Account, FairSemaphore, Permit, Shortfall};
use dnc_core::base::failure::Failure;
use dnc_core::base::ids::TenantId;
use dnc_core::base::share::Shortage;
use dnc_core::catalog::Catalog;
use parking_lot::Mutex;

pub use self::connections::{ConnectionSlot, Connections};
pub use self::queues::TenantQueues;
use crate::Limits;

/// The limits on concurrent requests and bytes of memory, for all anonymous clients together.
const MAX_ANONYMOUS_REQUESTS: usize = 128;
const MAX_ANONYMOUS_MEMORY: usize = 32 << 20;

/// Enforces the limits on concurrent requests, request memory and each tenant's CPU use.
pub struct Admission {
    requests: Pools,
    memory: Pools,
    /// Has at most `MAX_TENANTS` entries.
    queues: Mutex<HashMap<TenantId, Arc<TenantQueues>>>,
}

struct Pools {
    identified: Arc<FairSemaphore>,
    anonymous: Arc<FairSemaphore>,
}

/// A limit was reached. The `Duration` is the suggested retry delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Failure)]
pub enum Overloaded {
    /// The router-wide limit, across all tenants.
    ///
    /// Reference: The router has reached its limit on this resource; retry after the given delay, or use another
    /// router.
    #[error("this router has reached its limit on {0}; retry shortly, or use another router")]
    #[failure(kind = Exhausted, code = "router_overloaded", params(resource = _0), retry_after = *_1)]
    Router(&'static str, Duration),
    /// The tenant's share of the router's limit.
    ///
    /// Reference: The tenant has used its share of the router's limit on this resource; retry after the given delay.
    #[error("this tenant has used its share of the router's limit on {0}; retry shortly")]
    #[failure(kind = Exhausted, code = "tenant_overloaded", params(resource = _0), retry_after = *_1)]
    Tenant(&'static str, Duration),
    /// The limit for anonymous clients.
    ///
    /// Reference: The client, its tenant or the operation has exceeded a rate limit; retry after the given delay, or
    /// shortly.
    #[error("too many requests without an API key or a valid tenant are in progress; retry shortly")]
    #[failure(kind = Exhausted, code = "rate_limited", retry_after = *_0)]
    Anonymous(Duration),
}

impl Admission {
    pub fn new(limits: &Limits) -> Self {
        let pools = |identified, anonymous| Pools {
            identified: FairSemaphore::new(identified),
            anonymous: FairSemaphore::new(anonymous),
        };
        Self {
            requests: pools(limits.max_in_flight, MAX_ANONYMOUS_REQUESTS),
            memory: pools(limits.max_request_memory, MAX_ANONYMOUS_MEMORY),
            queues: Mutex::default(),
        }
    }

    /// Reserves a slot for one request.
    pub fn reserve_slot(&self, account: Account, catalog: &Catalog) -> Result<Permit, Overloaded> {
        let permit = self.requests.for_account(account).try_acquire(account, 1, catalog);
        permit.map_err(|shortfall| {
            reject(account, shortfall, "concurrent requests (max_in_flight)", ["request", "share"])
        })
    }

    /// The most memory that one request may use. It leaves room for the requests of other accounts.
    pub fn max_memory(&self, account: Account) -> usize {
        self.memory.for_account(account).limit() / 3
    }

    /// Increases a request's memory permit to at least `bytes`.
    pub fn reserve_memory(
        &self,
        reservation: &mut Option<Permit>,
        account: Account,
        bytes: usize,
        catalog: &Catalog,
    ) -> Result<(), Overloaded> {
        let reserved = match reservation {
            Some(permit) => permit.grow_to(bytes),
            None => self
                .memory
                .for_account(account)
                .try_acquire(account, bytes, catalog)
                .map(|permit| *reservation = Some(permit)),
        };
        reserved
            .map_err(|shortfall| reject(account, shortfall, "request memory (max_request_memory_bytes)", ["memory"; 2]))
    }

    /// Returns the account's work queues, or `None` if it is not a tenant.
    pub fn queues(&self, account: Account) -> Option<Arc<TenantQueues>> {
        let Account::Tenant(tenant) = account else { return None };
        Some(Arc::clone(self.queues.lock().entry(tenant).or_default()))
    }
}

impl Pools {
    fn for_account(&self, account: Account) -> &Arc<FairSemaphore> {
        if matches!(account, Account::Anonymous(_)) { &self.anonymous } else { &self.identified }
    }
}

fn reject(
    account: Account,
    shortfall: Shortfall,
    limit_name: &'static str,
    [router_label, tenant_label]: [&'static str; 2],
) -> Overloaded {
    let (label, error) = match (account, shortfall.shortage) {
        (Account::Anonymous(_), _) => ("anonymous", Overloaded::Anonymous(shortfall.retry_after)),
        (_, Shortage::Limit) => (router_label, Overloaded::Router(limit_name, shortfall.retry_after)),
        (_, Shortage::Share) => (tenant_label, Overloaded::Tenant(limit_name, shortfall.retry_after)),
    };
    count_rejection(label);
    error
}

pub fn count_rejection(label: &'static str) {
    metrics::counter!("dnc_router_refused_total", "what" => label).increment(1);
}
