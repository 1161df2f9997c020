//! The check pipeline: the only path from an API to a verdict.
//!
//! ```text
//! Pipeline::admit    authentication, rate limits, admission          -> Ticket
//! Ticket::context    tenant, brand, campaign, ids, deadline          -> RequestContext
//! RequestContext     batching -> lookup -> verdict -> policies -> audit log, events, counters
//! ```
//!
//! An API is an adapter: it parses its wire format, calls these three steps, and encodes the result. It cannot check a
//! number without a [`Ticket`], so every API has the same keys, limits, policies and audit records. Requests other than
//! checks take the first step too.
//!
//! Start at [`Pipeline::admit`], then read [`RequestContext`].

mod admission;
mod attempts;
mod authentication;
mod batch;
mod client_address;
mod context;
mod evaluate;
mod gate;
mod outputs;
mod packed;
mod policy;
mod recording;
mod request;
mod security_log;
pub mod telemetry;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod ticket;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_cluster::attempts::AttemptClient;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::access::ApiKey;

use self::admission::{Admission, Connections};
pub use self::admission::{ConnectionSlot, Overloaded};
pub use self::attempts::Intent;
use self::authentication::Authentication;
pub use self::authentication::{
    AuthError, AuthMode, PeerState, Session, TenantLimit, bearer_credential, jwt, required_access,
};
use self::batch::Batcher;
pub use self::context::{BulkResult, CallDetails, PackedResult, RequestContext};
use self::evaluate::CheckKind;
pub use self::gate::GateDecision;
pub use self::outputs::{AuditIds, AuditSink, CheckEvents, CheckRecord, EventSink, Outputs, Receipt};
pub use self::packed::packed_response;
use self::policy::PolicyCache;
pub use self::request::{Api, Rejection, RequestHead, RequestTooLarge, TenantError, request_id};
pub use self::security_log::{SecurityEvent, SecurityLog};
pub use self::ticket::{Ticket, TicketWatch, memory_cost, time_budget};

/// The pipeline of one router. Clones share it.
#[derive(Clone)]
pub struct Pipeline(Arc<Stages>);

/// Limits, from the router's settings.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The time limit for a check, unless the client's timeout is shorter.
    pub deadline: Duration,
    /// Concurrent requests, over all APIs.
    pub max_in_flight: usize,
    /// Bytes of memory for all requests in progress.
    pub max_request_memory: usize,
    /// Open connections, over all APIs.
    pub max_connections: usize,
    /// Numbers in one bulk check over gRPC.
    pub max_bulk_grpc: usize,
    /// Numbers in one bulk check over REST.
    pub max_bulk_rest: usize,
}

/// How clients are authenticated.
#[derive(Default)]
pub struct AuthSettings {
    /// Whether a key is required.
    pub mode: AuthMode,
    /// A cluster admin's key that is valid without the catalog.
    pub admin_key: Option<ApiKey>,
    /// The JWT verifier, if tokens are accepted.
    pub tokens: Option<jwt::TokenVerifier>,
    /// Rate limits by tenant.
    pub tenant_limits: Vec<TenantLimit>,
    /// The proxies whose `X-Forwarded-For` names the client.
    pub trusted_proxies: Vec<ipnet::IpNet>,
}

struct Stages {
    cluster: SharedCluster,
    limits: Limits,
    authentication: Authentication,
    admission: Admission,
    connections: Arc<Connections>,
    batcher: Batcher,
    attempts: AttemptClient,
    policies: PolicyCache,
    outputs: Outputs,
}

// === impl Pipeline ===

impl Pipeline {
    /// Creates a pipeline that looks numbers up in `cluster`.
    pub fn new(cluster: SharedCluster, limits: Limits, auth: AuthSettings, outputs: Outputs) -> Self {
        Self(Arc::new(Stages {
            connections: Connections::new(limits.max_connections, auth.mode == AuthMode::Required),
            authentication: Authentication::new(auth, cluster.clone(), SecurityLog::new(Arc::clone(&outputs.audit))),
            admission: Admission::new(&limits),
            batcher: Batcher::default(),
            attempts: AttemptClient::new(cluster.clone()),
            cluster,
            limits,
            policies: PolicyCache::default(),
            outputs,
        }))
    }

    /// Authenticates a request, charges it to its rate limits, and reserves an admission slot for it.
    pub fn admit(&self, head: RequestHead<'_>) -> Result<Ticket, Rejection> {
        let session = self.0.authentication.authenticate(&head)?;
        Ticket::issue(&self.0, head, session)
    }

    /// Admits the router's own scrub for a tenant. It needs no key, and uses the tenant's share of the limits.
    pub fn admit_recheck(&self, tenant: TenantId) -> Result<Ticket, Rejection> {
        let snapshot = self.0.cluster.snapshot();
        let head = RequestHead {
            api: Api::Recheck,
            endpoint: Some(dnc_proto::endpoint::find("POST", "/api/v1/dnc/scrub").expect("scrubs are declared")),
            peer: &PeerState::default(),
            forwarded_for: None,
            credential: None,
            tenant: Some(snapshot.catalog.tenants.get(&tenant).ok_or(TenantError::NotFound)?.name.as_bytes()),
            request_id: "recheck",
            timeout: None,
            omit: None,
        };
        Ticket::issue(&self.0, head, None)
    }

    /// The audit log that this pipeline writes to.
    pub fn audit(&self) -> &Arc<dyn AuditSink> {
        &self.0.outputs.audit
    }

    pub fn security_log(&self) -> &SecurityLog {
        &self.0.authentication.security_log
    }

    /// Reserves a slot for a connection. Returns `None` at the connection limit, unless another connection can be
    /// evicted.
    pub fn admit_connection(&self, address: Option<SocketAddr>) -> Option<ConnectionSlot> {
        self.0.connections.admit(address, &self.0.cluster.snapshot().catalog)
    }
}
