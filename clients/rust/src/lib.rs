//! The Rust client for dnc, with failover between routers.
//!
//! Start at [`Client`]. Most unary methods are generated (`operations`). The other modules contain the retry loop
//! (`attempts`), streams, uploads, and bulk writes.
//!
//! For TLS, use `https://host:port` addresses and pass a CA file to [`Client::trusting`]. A client acts for one tenant:
//! the default tenant, unless [`Client::for_tenant`] selects another.
//!
//! Releases add fields to the request messages, so build them with `..Default::default()`.
//!
//! # Retries
//!
//! Every RPC declares its retry class in its .proto file; `dnc/v1/options.proto` lists the time limits of each class.
//!
//! **Checks** start at the router that responded last. Each attempt has 300 ms, plus 0.1 ms per number of a bulk
//! request, up to 1 s. On a connection error, a timeout, UNAVAILABLE, RESOURCE_EXHAUSTED, or an UNKNOWN verdict with
//! the cause `unavailable`, the client tries the routers round-robin for a total of 1 s, or twice the attempt timeout
//! if that is longer (2 s for 10,000 numbers). It then returns the best response, even UNKNOWN, or the last error if
//! there was no response. LISTED, CLEAR, and UNKNOWN with any other cause are final.
//!
//! **Overloaded routers** return a retry delay. After trying every router, the client waits for that delay plus up to
//! 50% jitter, so that throttled clients do not all retry together. If the delay would pass the deadline, the client
//! tries each router once more before the deadline and then stops.
//!
//! **Opt-outs** have 6 s per attempt and 10 s in total. All attempts carry the same request ID, so the cluster
//! recognizes retries. If an attempt may have been applied but its response was lost, the outcome is unknown unless a
//! later attempt succeeds, and [`Error::Unknown`] carries the request ID. A later rejection does not change that,
//! because it applies only to its own attempt. An attempt that could not connect was not applied. For a bulk write,
//! each item's result combines all attempts. A removal first looks up the current entries and sends their IDs, so that
//! a retry cannot remove an entry that was added in between.
//!
//! **Other calls.** Listing registries also has 6 s and 10 s. Changes to registries, tenants and rules have 14 s and 30
//! s, because the router responds only after notifying all shards. Streams and imports go to the first ready router and
//! are not retried.
//!
//! With several routers, the client fails over from one that has not responded for 1.5 s, even to health checks,
//! regardless of the attempt's remaining time.

#![warn(missing_docs)]

mod attempts;
mod backup;
mod bulk_outcome;
mod events;
mod exempt;
mod gate;
mod import;
mod operations;
mod retry;
mod suppress;

use std::sync::Arc;
use std::time::Duration;

use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::v1::registry_service_client::RegistryServiceClient;
use dnc_proto::{TENANT_DEFAULTED_KEY, TENANT_KEY, v1};
pub use dnc_tls::CaFile;
use futures::Stream;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status, Streaming};
use uuid::Uuid;

pub use self::attempts::pushback;
use self::attempts::{AttemptResponse, CallError, Policy, RouterPool};
pub use self::events::Events;
pub use self::exempt::Consent;
pub use self::gate::{Gate, Stopped};

/// The response size limit. It fits the largest bulk check with extensive evidence.
const MAX_RESPONSE_BYTES: usize = 256 << 20;
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);
/// The interval and the timeout of HTTP/2 keepalive pings while calls are in flight.
const KEEPALIVE: Duration = Duration::from_secs(10);

/// A client for one or more routers. Clones share connections, which are opened on first use.
#[derive(Clone)]
pub struct Client {
    routers: RouterPool,
    /// `None` if requests name no tenant.
    tenant: Option<MetadataValue<Ascii>>,
    /// The `authorization` header, for routers that require authentication.
    authorization: Option<MetadataValue<Ascii>>,
    /// The retry policy for bulk writes of opt-outs and exemptions.
    bulk_write_policy: Policy,
    on_default_tenant: fn(),
}

/// An error from configuring or calling a [`Client`].
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The list of routers is empty.
    #[error("no router address is configured")]
    NoRouter,
    /// A router address is malformed.
    #[error("invalid router address {0}: expected a URL such as http://127.0.0.1:7400")]
    BadAddress(String),
    /// An `https://` address was given without a CA file.
    #[error("{0} requires a CA file to verify the router's certificate")]
    NoCa(String),
    /// The tenant name contains invalid characters.
    #[error("a tenant name may contain only lowercase letters, digits, '-', '_' and '.'")]
    BadTenant,
    /// The API key contains invalid characters.
    #[error("an API key may contain only letters, digits and '_'")]
    BadKey,
    /// A router rejected the request, or no router responded in time.
    #[error("{}", describe(.0))]
    Status(Box<Status>),
    /// A write may or may not have been applied.
    #[error(
        "not confirmed: the request may have been applied; it is safe to retry with request_id {request_id}: {}",
        describe_last_attempt(.status)
    )]
    Unknown {
        /// The ID with which the write can be retried safely.
        request_id: String,
        /// The error of the last attempt.
        status: Box<Status>,
    },
    /// A file cannot be read.
    #[error("cannot read {file}")]
    File {
        /// The file's path.
        file: String,
        /// The underlying I/O error.
        #[source]
        source: std::io::Error,
    },
    /// The operation's response stream closed without a result.
    #[error("the operation ended without a result")]
    NoResult,
}

// === impl Error ===

impl Error {
    /// The stable code and the parameters of a router's error.
    pub fn diagnostic(&self) -> Option<dnc_proto::v1::Diagnostic> {
        dnc_proto::status::diagnostic_of(self.status()?)
    }

    /// The gRPC status of the failed request, or `None` for a local error.
    pub fn status(&self) -> Option<&Status> {
        match self {
            Error::Status(status) | Error::Unknown { status, .. } => Some(status),
            _ => None,
        }
    }

    /// The details of a failed import or activation.
    pub fn import_failure(&self) -> Option<v1::ImportFailure> {
        dnc_proto::status::failure_of(self.status()?)
    }
}

impl From<Status> for Error {
    fn from(status: Status) -> Self {
        Error::Status(Box::new(status))
    }
}

impl From<CallError> for Error {
    fn from(error: CallError) -> Self {
        error.status.into()
    }
}

fn describe(status: &Status) -> String {
    format!("{}: {}", status.code(), status.message())
}

/// Why the last attempt failed. A router's message may say that nothing was changed, but an earlier attempt may have
/// been applied.
fn describe_last_attempt(status: &Status) -> String {
    match dnc_proto::status::diagnostic_of(status) {
        Some(diagnostic) if diagnostic.code == "write_not_applied" => status.code().to_string(),
        Some(diagnostic) => format!("{}: {}", status.code(), diagnostic.code),
        // Release 0.3 and earlier send only text.
        None => describe(status).split("; nothing was changed").take(1).collect(),
    }
}

// === impl Client ===

impl Client {
    /// Creates a client for routers at `http://host:port` addresses, which are tried in the given order.
    pub fn new<A: AsRef<str>>(routers: impl IntoIterator<Item = A>) -> Result<Self, Error> {
        Self::trusting(routers, None)
    }

    /// Like [`Client::new`], but also accepts `https://host:port`. A router's certificate must be signed by a CA in
    /// `ca` and match the host.
    pub fn trusting<A: AsRef<str>>(routers: impl IntoIterator<Item = A>, ca: Option<&CaFile>) -> Result<Self, Error> {
        let channels: Result<Vec<_>, _> = routers.into_iter().map(|address| connect(address.as_ref(), ca)).collect();
        let channels = channels?;
        if channels.is_empty() {
            return Err(Error::NoRouter);
        }
        Ok(Self {
            routers: RouterPool::new(Arc::from(channels)),
            tenant: None,
            authorization: None,
            bulk_write_policy: retry::STANDARD,
            on_default_tenant: || {},
        })
    }

    /// Sends requests for this tenant instead of the default one.
    pub fn for_tenant(self, name: &str) -> Result<Self, Error> {
        let tenant = Some(name.parse().map_err(|_| Error::BadTenant)?);
        Ok(Self { tenant, ..self })
    }

    /// Authenticates with this API key. Requests are for the key's tenant unless [`Client::for_tenant`] selects
    /// another, which requires a cluster-wide key.
    pub fn with_key(self, key: &str) -> Result<Self, Error> {
        let mut value: MetadataValue<Ascii> = format!("Bearer {key}").parse().map_err(|_| Error::BadKey)?;
        value.set_sensitive(true);
        Ok(Self { authorization: Some(value), ..self })
    }

    /// Sets how long bulk writes of opt-outs and exemptions are retried while any item has no final outcome.
    pub fn with_patience(self, total: Duration) -> Self {
        Self { bulk_write_policy: Policy { total_timeout: total, ..retry::STANDARD }, ..self }
    }

    /// Calls `warn` whenever a cluster with several tenants serves a request for the default tenant because the request
    /// names none.
    pub fn on_default_tenant(self, warn: fn()) -> Self {
        Self { on_default_tenant: warn, ..self }
    }

    /// Checks whether a number may be called.
    pub async fn check(&self, request: v1::CheckRequest) -> Result<v1::CheckResponse, Error> {
        let send = async |channel, request| check_client(channel).check(request).await;
        let unresolved = |response: &v1::CheckResponse| u32::from(is_unavailable(response));
        Ok(self.call_for_best(retry::CHECK, request, send, unresolved).await?)
    }

    /// Checks many numbers in one request.
    pub async fn bulk_check(&self, request: v1::BulkCheckRequest) -> Result<v1::BulkCheckResponse, Error> {
        let policy = retry::CHECK.for_numbers(request.items.len());
        let send = async |channel, request| check_client(channel).bulk_check(request).await;
        let unresolved = |response: &v1::BulkCheckResponse| {
            let unresolved = response.results.iter().filter(|result| is_unavailable(result)).count();
            u32::try_from(unresolved).unwrap_or(u32::MAX)
        };
        Ok(self.call_for_best(policy, request, send, unresolved).await?)
    }

    /// Like [`Client::bulk_check`], in a compact encoding for large volumes.
    pub async fn packed_check(&self, request: v1::PackedCheckRequest) -> Result<v1::PackedCheckResponse, Error> {
        let policy = retry::CHECK.for_numbers(request.numbers.len());
        let send = async |channel, request| check_client(channel).packed_check(request).await;
        let unresolved = |response: &v1::PackedCheckResponse| {
            let unresolved =
                response.verdicts.iter().filter(|verdict| **verdict == v1::PackedVerdict::Unavailable as u8);
            u32::try_from(unresolved.count()).unwrap_or(u32::MAX)
        };
        Ok(self.call_for_best(policy, request, send, unresolved).await?)
    }

    /// Checks a stream of numbers. Responses arrive in request order. The stream is not retried if the router fails.
    pub async fn check_stream(
        &self,
        requests: impl Stream<Item = v1::CheckRequest> + Send + 'static,
    ) -> Result<Streaming<v1::CheckResponse>, Error> {
        let channel = self.routers.first_ready(CONNECT_TIMEOUT).await?;
        let response = check_client(channel).check_stream(self.new_request(requests)).await?;
        Ok(self.unwrap_response(response))
    }

    /// Makes one attempt, on the first router that is ready, or else on one that responds.
    async fn call_once<M, R, F>(
        &self,
        timeout: Duration,
        message: M,
        send: impl FnOnce(Channel, Request<M>) -> F,
    ) -> Result<R, Error>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let mut request = self.new_request(message);
        request.set_timeout(timeout);
        Ok(self.unwrap_response(send(self.routers.first_responding(CONNECT_TIMEOUT).await?, request).await?))
    }

    /// Calls with retries, and returns the first successful response.
    async fn call<M: Clone, R, F>(
        &self,
        policy: Policy,
        message: M,
        send: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<R, CallError>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        self.call_for_best(policy, message, send, |_| 0).await
    }

    /// Like `call`, but also retries while the response has `unresolved` items, which another router may resolve.
    async fn call_for_best<M: Clone, R, F>(
        &self,
        policy: Policy,
        message: M,
        send: impl Fn(Channel, Request<M>) -> F,
        unresolved: fn(&R) -> u32,
    ) -> Result<R, CallError>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let attempt = |channel, timeout| {
            let mut request = self.new_request(message.clone());
            request.set_timeout(timeout);
            let pending = send(channel, request);
            async move {
                let response = self.unwrap_response(pending.await?);
                let unresolved = unresolved(&response);
                Ok(AttemptResponse::new(response, unresolved))
            }
        };
        self.routers.run(policy, attempt).await
    }

    fn unwrap_response<R>(&self, response: Response<R>) -> R {
        if response.metadata().contains_key(TENANT_DEFAULTED_KEY) {
            (self.on_default_tenant)();
        }
        response.into_inner()
    }

    /// Wraps `message` in a request with the tenant and authorization headers.
    fn new_request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        if let Some(tenant) = &self.tenant {
            request.metadata_mut().insert(TENANT_KEY, tenant.clone());
        }
        if let Some(authorization) = &self.authorization {
            request.metadata_mut().insert("authorization", authorization.clone());
        }
        request
    }
}

fn connect(address: &str, ca: Option<&CaFile>) -> Result<Channel, Error> {
    let invalid_address = || Error::BadAddress(address.to_owned());
    let (authority, ca) = match address.split_once("://") {
        Some(("http", authority)) => (authority, None),
        Some(("https", authority)) => (authority, Some(ca.ok_or_else(|| Error::NoCa(address.to_owned()))?)),
        Some(_) => return Err(invalid_address()),
        None => (address, ca),
    };
    let endpoint = Endpoint::from_shared(format!("http://{authority}")).map_err(|_| invalid_address())?;
    if endpoint.uri().port_u16().is_none() {
        return Err(invalid_address());
    }
    let endpoint = endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .initial_stream_window_size(1 << 20)
        .initial_connection_window_size(8 << 20);
    Ok(ca.map_or_else(|| endpoint.connect_lazy(), |ca| ca.channel(&endpoint)))
}

fn check_client(channel: Channel) -> CheckServiceClient<Channel> {
    CheckServiceClient::new(channel).max_decoding_message_size(MAX_RESPONSE_BYTES)
}

fn registry_client(channel: Channel) -> RegistryServiceClient<Channel> {
    RegistryServiceClient::new(channel).max_decoding_message_size(MAX_RESPONSE_BYTES)
}

fn is_unavailable(response: &v1::CheckResponse) -> bool {
    response.unknown_cause() == v1::UnknownCause::Unavailable
}

/// Ensures that a write has a request ID, by generating one if `request_id` is empty. Returns the ID.
fn ensure_request_id(request_id: &mut String) -> String {
    if request_id.is_empty() {
        *request_id = Uuid::now_v7().to_string();
    }
    request_id.clone()
}

/// Converts a write's failure to [`Error::Unknown`] if any attempt may have been applied, and to [`Error::Status`]
/// otherwise.
fn to_write_error(error: CallError, request_id: String) -> Error {
    if error.maybe_applied { Error::Unknown { request_id, status: Box::new(error.status) } } else { error.into() }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use tonic::Code;

    use super::suppress::suppression_client;
    use super::*;

    /// Returns an address with no listener.
    async fn unused_address() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        format!("http://{}", listener.local_addr().expect("bound"))
    }

    #[test]
    fn unconfirmed_write_error_omits_nothing_was_changed() {
        let status = Status::unavailable("no leader of shard 3 was found in time; nothing was changed, try again");
        let message = to_write_error(CallError { status, maybe_applied: true }, "7".into()).to_string();
        assert!(message.contains("may have been applied") && message.ends_with("was found in time"), "{message}");
    }

    #[tokio::test]
    async fn write_that_reached_no_router_is_not_applied() {
        let client = Client::new([unused_address().await, unused_address().await]).expect("addresses");
        let send = async |channel, request| suppression_client(channel).add_suppression(request).await;
        let error = client
            .call(retry::CHECK, v1::AddSuppressionRequest::default(), send)
            .await
            .expect_err("no router is listening");
        assert_eq!(error.status.code(), Code::Unavailable);
        assert!(!error.maybe_applied, "{error:?}");
    }
}
