//! How the adapters enter the pipeline: the permission and weight of each kind of request.

use std::time::Duration;

use dnc_core::failure::{Kind, MAX_ID_BYTES};
use dnc_pipeline::{Api, Peer, RequestHead, Ticket};
use dnc_proto::endpoint::{Access, Endpoint, NO_HANDLER, Permission, Reach, Weight};
use tokio::time::Instant;

use crate::Integrations;
use crate::refusal::Refusal;

/// The time for a request to arrive, and for a response to be taken.
pub const TRANSFER_LIMIT: Duration = Duration::from_secs(20);
const MIN_PAUSE: Duration = Duration::from_millis(10);

/// Checks.
pub const CHECK: Endpoint = for_tenant(Permission::Check, Weight::Check);
/// What needs a dialer's key but does not count as a check: a login, a buffer, a look at opt-outs.
pub const LOGIN: Endpoint = Endpoint { while_suspended: true, ..for_tenant(Permission::Check, Weight::Light) };
/// A few opt-outs.
pub const OPT_OUT: Endpoint = LOGIN;
/// Many opt-outs, as in the REST API.
pub const BULK_OPT_OUT: Endpoint = Endpoint { while_suspended: true, ..REMOVE };
/// Removal of opt-outs.
pub const REMOVE: Endpoint = for_tenant(Permission::Write, Weight::Light);
/// Counts and settings.
pub const READ: Endpoint = for_tenant(Permission::Read, Weight::Light);
/// Input that arrives before its key. It is charged to the client's address.
pub const ANONYMOUS: Endpoint = Endpoint { weight: Weight::Light, ..NO_HANDLER };

const fn for_tenant(permission: Permission, weight: Weight) -> Endpoint {
    Endpoint { access: Access::Guarded(permission, Reach::Tenant), weight, takes_tenant: true, ..NO_HANDLER }
}

/// Who sends a request.
#[derive(Clone, Copy)]
pub struct Client<'a> {
    pub api: Api,
    pub peer: &'a Peer,
    pub credential: Option<&'a [u8]>,
    pub tenant: Option<&'a [u8]>,
    pub request_id: &'a str,
}

/// The memory of a request that is still arriving.
#[derive(Default)]
pub struct MemoryLease(Option<Ticket>);

impl Integrations {
    /// Admits a check for a call that is waiting.
    pub(crate) fn admit_call(&self, client: Client<'_>) -> Result<Ticket, Refusal> {
        self.issue(client, &CHECK, Some(Duration::from_millis(self.settings().options.timeout_ms)))
    }

    /// Admits any other request.
    pub(crate) fn admit(&self, client: Client<'_>, endpoint: &Endpoint) -> Result<Ticket, Refusal> {
        self.issue(client, endpoint, None)
    }

    /// The same, but waits for capacity. VICIdial does not retry a scrub or an opt-out.
    pub(crate) async fn admit_patiently(&self, client: Client<'_>, endpoint: &Endpoint) -> Result<Ticket, Refusal> {
        patiently(|| std::future::ready(self.admit(client, endpoint))).await
    }

    fn issue(&self, client: Client<'_>, endpoint: &Endpoint, timeout: Option<Duration>) -> Result<Ticket, Refusal> {
        let Client { api, peer, credential, tenant, request_id } = client;
        let head = RequestHead { api, endpoint: Some(endpoint), peer, credential, tenant, request_id, timeout };
        Ok(self.services().pipeline.admit(head)?)
    }
}

impl MemoryLease {
    /// Reserves memory for this many bytes of input, their parsed form and the response. Waits if there is none.
    pub async fn cover(
        &mut self,
        integrations: &Integrations,
        client: Client<'_>,
        endpoint: &Endpoint,
        input_bytes: usize,
    ) -> Result<(), Refusal> {
        let ticket = match self.0.take() {
            Some(ticket) => ticket,
            None => integrations.admit_patiently(client, endpoint).await?,
        };
        reserve_patiently(self.0.insert(ticket), 4 * input_bytes).await
    }

    pub fn is_held(&self) -> bool {
        self.0.is_some()
    }
}

/// Reserves memory, and waits if there is none.
pub async fn reserve_patiently(ticket: &Ticket, bytes: usize) -> Result<(), Refusal> {
    patiently(|| std::future::ready(ticket.reserve_memory(bytes).map_err(Refusal::from))).await
}

/// Retries while a limit is reached, for [`TRANSFER_LIMIT`] at most.
pub async fn patiently<T, F>(mut attempt: impl FnMut() -> F) -> Result<T, Refusal>
where
    F: Future<Output = Result<T, Refusal>>,
{
    let deadline = Instant::now() + TRANSFER_LIMIT;
    loop {
        let refusal = match attempt().await {
            Err(refusal) if refusal.kind == Kind::Exhausted => refusal,
            result => return result,
        };
        let retry_at = Instant::now() + refusal.retry_after.unwrap_or_default().max(MIN_PAUSE);
        if retry_at > deadline {
            return Err(refusal);
        }
        tokio::time::sleep_until(retry_at).await;
    }
}

/// The part of an ID that fits in a record. A long one is no reason to block a call or to lose an opt-out.
pub fn shortened(id: &str) -> String {
    id[..id.floor_char_boundary(MAX_ID_BYTES)].to_owned()
}
