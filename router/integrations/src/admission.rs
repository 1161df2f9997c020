//! Admission control for the adapters: the permission and weight of each kind of request, and waiting for capacity.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::time::Duration;

use dnc_core::base::failure::{FailureKind, MAX_ID_BYTES};
use dnc_pipeline::{Api, PeerState, RequestHead, Ticket};
use dnc_proto::endpoint::{Access, Endpoint, NO_HANDLER, Permission, Reach, Weight};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use crate::Integrations;
use crate::error::AdapterError;

/// Timeout for receiving a request, and for the client to read a response.
pub const TRANSFER_TIMEOUT: Duration = Duration::from_secs(20);
const MIN_RETRY_DELAY: Duration = Duration::from_millis(10);

pub const CHECK_ENDPOINT: Endpoint = for_tenant(Permission::Check, Weight::Check);
/// Operations that need a dialer's key but do not count as checks: logging in, buffering input and reading opt-outs.
pub const LOGIN_ENDPOINT: Endpoint = Endpoint { while_suspended: true, ..for_tenant(Permission::Check, Weight::Light) };
/// Adding a few opt-outs, which needs only the check permission and works while the tenant is suspended.
pub const OPT_OUT_ENDPOINT: Endpoint = LOGIN_ENDPOINT;
/// Adding many opt-outs, which needs the write permission, as in the REST API.
pub const BULK_OPT_OUT_ENDPOINT: Endpoint = Endpoint { while_suspended: true, ..REMOVE_ENDPOINT };
/// Removing opt-outs.
pub const REMOVE_ENDPOINT: Endpoint = for_tenant(Permission::Write, Weight::Light);
/// Reading counts and settings.
pub const READ_ENDPOINT: Endpoint = for_tenant(Permission::Read, Weight::Light);
/// Input that arrives before its key. Its bytes are charged to the client's address. It takes no admission slot, because
/// stalled connections could hold all of those.
pub const ANONYMOUS_ENDPOINT: Endpoint = NO_HANDLER;

const fn for_tenant(permission: Permission, weight: Weight) -> Endpoint {
    Endpoint { access: Access::Guarded(permission, Reach::Tenant), weight, takes_tenant: true, ..NO_HANDLER }
}

/// The sender of a request, with its credentials.
#[derive(Clone, Copy)]
pub struct Client<'a> {
    pub api: Api,
    pub peer: &'a PeerState,
    pub credential: Option<&'a [u8]>,
    pub tenant: Option<&'a [u8]>,
    pub request_id: &'a str,
}

/// Memory reserved for a request that is still arriving. It is released on drop.
#[derive(Default)]
pub struct MemoryReservation {
    ticket: Option<Ticket>,
    overdraft: Option<SemaphorePermit<'static>>,
}

impl Integrations {
    /// Admits a check for a phone call in progress, with the `timeout_ms` deadline.
    pub(crate) fn admit_call(&self, client: Client<'_>) -> Result<Ticket, AdapterError> {
        self.issue_ticket(client, &CHECK_ENDPOINT, Some(Duration::from_millis(self.settings().options.timeout_ms)))
    }

    /// Admits any other request.
    pub(crate) fn admit(&self, client: Client<'_>, endpoint: &Endpoint) -> Result<Ticket, AdapterError> {
        self.issue_ticket(client, endpoint, None)
    }

    /// Like `admit`, but waits for capacity, because VICIdial does not retry a scrub or an opt-out.
    pub(crate) async fn admit_or_wait(&self, client: Client<'_>, endpoint: &Endpoint) -> Result<Ticket, AdapterError> {
        retry_throttled(|| std::future::ready(self.admit(client, endpoint))).await
    }

    fn issue_ticket(
        &self,
        client: Client<'_>,
        endpoint: &Endpoint,
        timeout: Option<Duration>,
    ) -> Result<Ticket, AdapterError> {
        let Client { api, peer, credential, tenant, request_id } = client;
        let head = RequestHead {
            api,
            endpoint: Some(endpoint),
            peer,
            forwarded_for: None,
            credential,
            tenant,
            request_id,
            timeout,
            omit: None,
        };
        Ok(self.services().pipeline.admit(head)?)
    }
}

impl MemoryReservation {
    /// Reserves memory for `input_bytes` of input, its parsed form and the response. Waits if none is available. The
    /// first `endpoint` that admits the client determines who is charged.
    pub async fn reserve(
        &mut self,
        integrations: &Integrations,
        client: Client<'_>,
        endpoint: &Endpoint,
        input_bytes: usize,
    ) -> Result<(), AdapterError> {
        let ticket = match self.ticket.take() {
            Some(ticket) => ticket,
            None => integrations.admit_or_wait(client, endpoint).await?,
        };
        reserve_or_wait(self.ticket.insert(ticket), 4 * input_bytes).await
    }

    /// Like [`Self::reserve`], for the part of a body that has arrived.
    pub async fn grow(
        &mut self,
        integrations: &Integrations,
        client: Client<'_>,
        input_bytes: usize,
    ) -> Result<(), AdapterError> {
        /// Half-received bodies could hold all the memory, and wait for each other. This many may finish without it.
        static OVERDRAFTS: Semaphore = Semaphore::const_new(2);
        if self.overdraft.is_none() {
            self.overdraft = tokio::select! {
                biased;
                result = self.reserve(integrations, client, &ANONYMOUS_ENDPOINT, input_bytes) => return result,
                permit = OVERDRAFTS.acquire() => permit.ok(),
            };
        }
        Ok(())
    }

    /// Runs the parsing of the input. Input that needed a reservation is parsed off the threads that serve checks.
    pub async fn parse<F: Future>(&self, work: F) -> F::Output {
        match &self.ticket {
            Some(ticket) => ticket.run_heavy(work).await,
            None => work.await,
        }
    }

    pub fn is_held(&self) -> bool {
        self.ticket.is_some()
    }
}

/// Reserves memory, and waits if none is available.
pub async fn reserve_or_wait(ticket: &Ticket, bytes: usize) -> Result<(), AdapterError> {
    retry_throttled(|| std::future::ready(ticket.reserve_memory(bytes).map_err(AdapterError::from))).await
}

/// Retries `attempt` while it is throttled, for up to [`TRANSFER_TIMEOUT`].
pub async fn retry_throttled<T, F>(mut attempt: impl FnMut() -> F) -> Result<T, AdapterError>
where
    F: Future<Output = Result<T, AdapterError>>,
{
    let deadline = Instant::now() + TRANSFER_TIMEOUT;
    loop {
        let error = match attempt().await {
            Err(error) if error.kind == FailureKind::Exhausted => error,
            result => return result,
        };
        let retry_at = Instant::now() + error.retry_after.unwrap_or_default().max(MIN_RETRY_DELAY);
        if retry_at > deadline {
            return Err(error);
        }
        tokio::time::sleep_until(retry_at).await;
    }
}

/// Truncates an ID to the maximum stored length. An overlong ID must not block a call or lose an opt-out.
pub fn truncate_id(id: &str) -> String {
    id[..id.floor_char_boundary(MAX_ID_BYTES)].to_owned()
}
