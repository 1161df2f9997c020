//! The [`Ticket`] of an admitted request: its identity, tenant, time budget and reserved capacity.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use dnc_cluster::actor;
use dnc_cluster::shares::{Account, Permit};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::access::Principal;
use dnc_core::catalog::audit::{ActorClient, ActorKind};
use dnc_core::catalog::tenant::{DEFAULT_TENANT, DEFAULT_TENANT_ID};
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::endpoint::{Access, Endpoint, NO_HANDLER, Reach, Weight};
use dnc_proto::shape::ItemCount;
use http::HeaderValue;
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;

use crate::admission::TenantQueues;
use crate::request::resolve_tenant;
use crate::{Api, AuthError, Rejection, RequestHead, RequestTooLarge, Session, Stages, TenantError};

/// The most that is subtracted from a client's timeout, to leave time for sending the response.
const MAX_RESPONSE_MARGIN: Duration = Duration::from_millis(20);
/// The bytes of memory that come with an admission slot.
const SLOT_MEMORY: usize = 32 << 10;

/// Proof that a request was authenticated and admitted. It occupies its slot and its memory until the last clone is
/// dropped.
#[derive(Clone)]
pub struct Ticket(pub(crate) Arc<TicketData>);

/// Tells whether a request has ended, without keeping its ticket.
pub struct TicketWatch(Weak<TicketData>);

pub(crate) struct TicketData {
    pub stages: Arc<Stages>,
    pub api: Api,
    pub request_id: String,
    client_address: Option<IpAddr>,
    pub session: Option<Session>,
    /// The time limit for each check.
    pub check_timeout: Duration,
    /// Whether results omit the calling hours and consent unless they are enforced.
    pub omits_reports: bool,
    tenant: Result<TenantId, TenantError>,
    /// The tenant's name, if the endpoint is for one tenant.
    tenant_name: Option<HeaderValue>,
    /// There are several tenants, and the request is for the default one only because it names none.
    is_defaulted: AtomicBool,
    is_tenant_named: bool,
    account: Account,
    is_check: bool,
    memory: Mutex<Option<Permit>>,
    _slot: Option<Permit>,
    /// Replaces `account` for memory, once a request without a key has proved that it is a tenant's.
    memory_owner: OnceLock<TenantId>,
    _health_watch: Option<OwnedSemaphorePermit>,
}

// === impl TicketWatch ===

impl TicketWatch {
    pub fn has_ended(&self) -> bool {
        self.0.strong_count() == 0
    }
}

// === impl Ticket ===

impl Ticket {
    pub(crate) fn issue(
        stages: &Arc<Stages>,
        head: RequestHead<'_>,
        session: Option<Session>,
    ) -> Result<Self, Rejection> {
        let (snapshot, endpoint) = (stages.cluster.snapshot(), head.endpoint.unwrap_or(&NO_HANDLER));
        let is_ambiguous =
            session.is_none() && head.tenant.is_none() && endpoint.takes_tenant && snapshot.catalog.tenants.len() > 1;
        let observed_tenant = if is_ambiguous { stages.authentication.observed_tenant(&head)? } else { None };
        // A tenant-scoped key determines the tenant. A conflicting tenant header was rejected above.
        let key_tenant = session.as_ref().and_then(Session::tenant).or(observed_tenant.as_ref());
        let requested = key_tenant.map(HeaderValue::as_bytes).or(head.tenant);
        let tenant = served_tenant(&snapshot, requested, endpoint, key_tenant.is_some());
        if tenant == Err(TenantError::Suspended) {
            return Err(TenantError::Suspended.into());
        }
        let omits_reports = match head.omit {
            None => false,
            Some(b"reports") => true,
            Some(_) => return Err(InvalidField::new(dnc_proto::OMIT_KEY, "must be `reports`").into()),
        };
        let client_address = stages.authentication.client_address(&head);
        let account = account_to_charge(endpoint, tenant.ok(), session.as_ref(), client_address);
        let is_anonymous_watch = (endpoint.access, endpoint.weight) == (Access::Open, Weight::Subscription)
            && stages.connections.is_anonymous(head.peer);
        let is_for_tenant = endpoint.takes_tenant && tenant.is_ok();
        let tenant_name = is_for_tenant.then(|| match (key_tenant, requested) {
            (Some(name), _) => name.clone(),
            (None, Some(name)) => HeaderValue::from_bytes(name).expect("a tenant's name is plain text"),
            (None, None) => HeaderValue::from_static(DEFAULT_TENANT),
        });
        Ok(Self(Arc::new(TicketData {
            _health_watch: is_anonymous_watch.then(|| head.peer.reserve_health_watch()).transpose()?,
            _slot: endpoint
                .weight
                .takes_slot()
                .then(|| stages.admission.reserve_slot(account, &snapshot.catalog))
                .transpose()?,
            stages: Arc::clone(stages),
            api: head.api,
            request_id: head.request_id.to_owned(),
            client_address,
            check_timeout: time_budget(head.timeout, stages.limits.deadline),
            omits_reports,
            is_defaulted: AtomicBool::new(is_for_tenant && requested.is_none() && snapshot.catalog.tenants.len() > 1),
            is_tenant_named: requested.is_some(),
            is_check: endpoint.weight == Weight::Check,
            memory: Mutex::default(),
            memory_owner: OnceLock::new(),
            tenant,
            tenant_name,
            account,
            session,
        })))
    }

    pub fn watch(&self) -> TicketWatch {
        TicketWatch(Arc::downgrade(&self.0))
    }

    /// The client's request ID, or a generated one.
    pub fn request_id(&self) -> &str {
        &self.0.request_id
    }

    /// The request's tenant: that of its key, or the one that it names, or the default tenant.
    pub fn tenant(&self) -> Result<TenantId, TenantError> {
        self.0.tenant
    }

    /// Like [`Self::tenant`], for a request that concerns no single tenant and so need not name one.
    pub fn tenant_or_default(&self) -> Result<TenantId, TenantError> {
        self.0.tenant.or_else(|error| if error == TenantError::Missing { Ok(DEFAULT_TENANT_ID) } else { Err(error) })
    }

    /// The tenant that the request or its key names, also for an endpoint that needs none.
    pub fn named_tenant(&self) -> Result<Option<TenantId>, TenantError> {
        self.0.is_tenant_named.then_some(self.0.tenant).transpose()
    }

    /// The name of the tenant for the response, and whether the request fell back to it in a cluster with several
    /// tenants.
    pub fn tenant_name(&self) -> Option<(&HeaderValue, bool)> {
        self.0.tenant_name.as_ref().map(|name| (name, self.0.is_defaulted.load(Ordering::Relaxed)))
    }

    /// The client's identity. Unless keys are required, a client without a valid one is an admin.
    pub fn principal(&self) -> Result<Principal, AuthError> {
        self.0.stages.authentication.principal(self.session())
    }

    /// Marks the request as one that concerns all tenants. Fails unless the client may make such a request.
    pub fn check_cluster_wide(&self) -> Result<(), AuthError> {
        self.0.is_defaulted.store(false, Ordering::Relaxed);
        let is_multi_tenant = self.0.stages.cluster.snapshot().catalog.tenants.len() > 1;
        if is_multi_tenant && self.principal()?.tenant.is_some() { Err(AuthError::NotClusterWide) } else { Ok(()) }
    }

    /// Increases the request's memory reservation to at least `bytes`. Call it before allocating them.
    pub fn reserve_memory(&self, bytes: usize) -> Result<(), Rejection> {
        let TicketData { stages, account, memory, .. } = &*self.0;
        if bytes <= SLOT_MEMORY {
            return Ok(());
        }
        let account = self.0.memory_owner.get().map_or(*account, |tenant| Account::Tenant(*tenant));
        if bytes > stages.admission.max_memory(account) {
            return Err(RequestTooLarge.into());
        }
        Ok(stages.admission.reserve_memory(&mut memory.lock(), account, bytes, &stages.cluster.snapshot().catalog)?)
    }

    /// Releases the memory that was charged to the client's address, and charges later reservations to `tenant`.
    pub fn charge_memory_to(&self, tenant: TenantId) {
        if self.0.memory_owner.set(tenant).is_ok() {
            *self.0.memory.lock() = None;
        }
    }

    /// Like [`Self::run_cpu_limited`], and off the threads that serve checks.
    pub async fn run_heavy<F: Future>(&self, work: F) -> F::Output {
        self.run_cpu_limited(dnc_meta_client::run_blocking_future(work)).await
    }

    /// Runs CPU-intensive work. With several tenants, all such work of one tenant uses one core at most.
    pub async fn run_cpu_limited<F: Future>(&self, work: F) -> F::Output {
        match self.queues().filter(|_| self.0.stages.cluster.snapshot().catalog.tenants.len() > 1) {
            Some(queues) => queues.on_one_core(work).await,
            None => work.await,
        }
    }

    pub(crate) fn queues(&self) -> Option<Arc<TenantQueues>> {
        self.0.stages.admission.queues(self.0.account)
    }

    /// How the client authenticated, and its address.
    pub fn client(&self) -> ActorClient {
        ActorClient { kind: self.session().map_or(ActorKind::Anonymous, Session::kind), address: self.0.client_address }
    }

    /// The client's session, if the request was authenticated.
    pub fn session(&self) -> Option<&Session> {
        self.0.session.as_ref()
    }

    /// Runs a handler for as long as the key is valid. Changes that the handler makes are recorded under the key's
    /// name.
    pub async fn run<F: Future>(&self, handler: F) -> Result<F::Output, AuthError> {
        let (Some(session), is_check) = (self.session(), self.0.is_check) else {
            return Ok(handler.await);
        };
        // A check learns of revocations from the shards' responses. Any other request must query the shards first.
        if !is_check {
            Box::pin(session.refresh_and_recheck()).await?;
        }
        let output = tokio::select! {
            biased;
            output = actor::run_as_client(Arc::clone(session.name()), self.client(), handler) => output,
            error = session.clone().invalidated() => return Err(error.after_admission(is_check)),
        };
        session.recheck().map(|()| output).map_err(|error| error.after_admission(is_check))
    }
}

fn served_tenant(
    snapshot: &CatalogSnapshot,
    requested: Option<&[u8]>,
    endpoint: &Endpoint,
    has_tenant_key: bool,
) -> Result<TenantId, TenantError> {
    let id = resolve_tenant(snapshot, requested)?;
    let Some(options) = snapshot.catalog.tenants.get(&id).map(|tenant| &tenant.options) else { return Ok(id) };
    // Administrators can still manage a suspended tenant.
    let is_blocked =
        endpoint.weight.counts_as_check() || (has_tenant_key && (options.is_closed || !endpoint.while_suspended));
    match requested {
        None if options.require_tenant => Err(TenantError::Missing),
        _ if options.suspended.is_some() && is_blocked => Err(TenantError::Suspended),
        _ => Ok(id),
    }
}

/// Selects the account whose share of the limits the request uses. A tenant is never charged for public endpoints, so
/// an anonymous client cannot use them to exhaust its share.
fn account_to_charge(
    endpoint: &Endpoint,
    tenant: Option<TenantId>,
    session: Option<&Session>,
    client_address: Option<IpAddr>,
) -> Account {
    match (endpoint.access, tenant) {
        (Access::Guarded(_, Reach::Tenant), Some(tenant))
            if endpoint.takes_tenant || session.is_some_and(|session| session.tenant().is_some()) =>
        {
            Account::Tenant(tenant)
        }
        (Access::Guarded(..), _) if !endpoint.takes_tenant || session.is_some() => Account::Cluster,
        _ => Account::Anonymous(client_address),
    }
}

/// An estimate of the memory for a request of this size: the received bytes, the decoder's copy, and the decoded items.
pub fn memory_cost(bytes: usize, items: ItemCount) -> usize {
    3 * bytes + 512 * items.messages + 128 * items.values + 16 * items.numbers
}

/// The time limit for a request: the default, or a little less than the client's timeout if that is shorter.
pub fn time_budget(timeout: Option<Duration>, default: Duration) -> Duration {
    timeout.map_or(default, |timeout| default.min(timeout - (timeout / 10).min(MAX_RESPONSE_MARGIN)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shorter_timeout_applies_less_a_margin_for_the_response() {
        let second = Duration::from_secs(1);
        assert_eq!(time_budget(None, second), second);
        assert_eq!(time_budget(Some(Duration::from_secs(9)), second), second);
        assert_eq!(time_budget(Some(Duration::from_millis(300)), second), Duration::from_millis(280));
        assert_eq!(time_budget(Some(Duration::from_millis(10)), second), Duration::from_millis(9));
        assert_eq!(time_budget(Some(Duration::ZERO), second), Duration::ZERO);
    }
}
