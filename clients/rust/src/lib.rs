//! The caller's side: one client of one or several routers.
//!
//! **Retry policy.** A check is tried on the router that answered last; each attempt has 300 ms, and 0.1 ms more for each
//! number of a bulk, up to 1 s. On
//! a connection error, a time-out, UNAVAILABLE, RESOURCE_EXHAUSTED, or an answer of UNKNOWN
//! `unavailable`, the next router is tried, around and around, until one second has passed in all,
//! or twice the time of an attempt if that is longer (2 s for 10,000 numbers).
//! If there was an answer by then, even UNKNOWN, it is the answer; else the last error is returned.
//! An answer that is UNKNOWN for another cause, LISTED or CLEAR is final.
//!
//! Routers that are asked too much say when to come back. Once all have had their turn, the next one begins no sooner than that,
//! and up to half as long again later, so that not all who were refused at a time come back at a time. If there is not time for it,
//! each router is asked once more before the time is over, and then it is.
//!
//! Routers that serve TLS are `https://host:port`, and are held against the CAs of a file: [`Client::trusting`].
//!
//! A client speaks for one tenant, the default one unless [`Client::for_tenant`] says another.
//!
//! Opt-outs carry one request id over all attempts, so that a repeated one is recognised; each
//! attempt has 6 s, and all together 10 s. Once an attempt may have been done and its answer did not
//! come, the outcome is unknown unless a later one is answered, and the error says so with the
//! request id. A later refusal does not change that: it speaks for its own attempt. An attempt whose
//! connection did not open was not done. Of a bulk each item is told as all attempts together know it.
//! A removal first looks which entries there are and names them,
//! so that no attempt takes away one that came in between. Registries are listed with 6 s and 10 s too.
//! Where there are several routers, one that says nothing for a second and a half, not even that it lives, is given up for the next,
//! however much time the attempt still has.
//! A stream and an import go to the first router that takes them and are not repeated. Changes of
//! registries, tenants and rules have 14 s and 30 s: they are answered once all shards have been told.
//!
//! Every RPC declares its retry class in its .proto file; `dnc/v1/options.proto` lists the time limits of each class.
//!
//! Start at [`Client`]. Most unary methods are generated (`operations`). The other modules contain the retry loop (`attempts`),
//! streams, uploads, and bulk writes.

mod attempts;
mod backup;
mod events;
mod exempt;
mod gate;
mod import;
mod known;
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
use self::attempts::{Attempts, Failed, Policy, Tried};
pub use self::events::Events;
pub use self::gate::{Gate, Stopped};

/// Largest answer that is taken, bytes: a bulk of the most numbers with much evidence.
const MAX_ANSWER_BYTES: usize = 256 << 20;
/// Time to open a connection.
const CONNECT: Duration = Duration::from_millis(300);
/// How often a connection is asked whether it lives while calls are open, and how long it may take to answer.
const KEEPALIVE: Duration = Duration::from_secs(10);

/// Speaks to one or several routers. Clones share connections, which open at first use.
#[derive(Clone)]
pub struct Client {
    routers: Attempts,
    /// For whom it speaks; the default tenant if none is named.
    tenant: Option<MetadataValue<Ascii>>,
    /// What says who calls, where routers want to know.
    authorization: Option<MetadataValue<Ascii>>,
    /// How long bulks of opt-outs are tried.
    bulks: Policy,
    on_default_tenant: fn(),
}

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No router is named.
    #[error("no router address is configured")]
    NoRouter,
    /// Not the address of a router.
    #[error("invalid router address {0}: expected a URL such as http://127.0.0.1:7400")]
    BadAddress(String),
    /// Nothing says which CA a router's certificate must be signed by.
    #[error("{0} requires a CA file to verify the router's certificate")]
    NoCa(String),
    /// Not the name of a tenant.
    #[error("a tenant name may contain only lowercase letters, digits, '-', '_' and '.'")]
    BadTenant,
    /// Not an API key.
    #[error("an API key may contain only letters, digits and '_'")]
    BadKey,
    /// A router refused the request, or none answered it in time.
    #[error("{}", describe(.0))]
    Status(Box<Status>),
    /// It is not known whether a write was done.
    #[error(
        "not confirmed: the request may have been applied; it is safe to retry with request_id {request_id}: {}",
        last_attempt(.status)
    )]
    Unknown {
        /// Names the request.
        request_id: String,
        /// What the last attempt ended with.
        status: Box<Status>,
    },
    /// A file cannot be read.
    #[error("cannot read {file}")]
    File {
        /// The file.
        file: String,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// What was begun ended without a result.
    #[error("the operation ended without a result")]
    NoResult,
}

// === impl Error ===

impl Error {
    /// The stable code and the parameters of a router's error.
    pub fn diagnostic(&self) -> Option<dnc_proto::v1::Diagnostic> {
        dnc_proto::status::diagnostic_of(self.status()?)
    }

    /// The status that a router ended the request with, if one did.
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

impl From<Failed> for Error {
    fn from(failed: Failed) -> Self {
        failed.status.into()
    }
}

fn describe(status: &Status) -> String {
    format!("{}: {}", status.code(), status.message())
}

/// Why the last attempt failed. A router's message may say that nothing was changed, but an earlier attempt may have been applied.
fn last_attempt(status: &Status) -> String {
    match dnc_proto::status::diagnostic_of(status) {
        Some(diagnostic) if diagnostic.code == "write_not_applied" => status.code().to_string(),
        Some(diagnostic) => format!("{}: {}", status.code(), diagnostic.code),
        // Release 0.3 and earlier send only text.
        None => describe(status).split("; nothing was changed").take(1).collect(),
    }
}

// === impl Client ===

impl Client {
    /// A client of these routers, each `http://host:port`. The first is tried first.
    pub fn new<A: AsRef<str>>(routers: impl IntoIterator<Item = A>) -> Result<Self, Error> {
        Self::trusting(routers, None)
    }

    /// The same for routers that may be `https://host:port`: their certificates must be signed by a CA of this file, and name the host.
    pub fn trusting<A: AsRef<str>>(routers: impl IntoIterator<Item = A>, ca: Option<&CaFile>) -> Result<Self, Error> {
        let channels: Result<Vec<_>, _> = routers.into_iter().map(|address| connect(address.as_ref(), ca)).collect();
        let channels = channels?;
        if channels.is_empty() {
            return Err(Error::NoRouter);
        }
        Ok(Self {
            routers: Attempts::new(Arc::from(channels)),
            tenant: None,
            authorization: None,
            bulks: retry::STANDARD,
            on_default_tenant: || {},
        })
    }

    /// The same client, calling for this tenant instead of the default one.
    pub fn for_tenant(self, name: &str) -> Result<Self, Error> {
        let tenant = Some(name.parse().map_err(|_| Error::BadTenant)?);
        Ok(Self { tenant, ..self })
    }

    /// The same client, calling with this API key. It calls for the key's tenant unless [`Client::for_tenant`] says another, which
    /// only a key of the whole cluster may.
    pub fn with_key(self, key: &str) -> Result<Self, Error> {
        let mut value: MetadataValue<Ascii> = format!("Bearer {key}").parse().map_err(|_| Error::BadKey)?;
        value.set_sensitive(true);
        Ok(Self { authorization: Some(value), ..self })
    }

    /// The same client, trying bulks of opt-outs and exemptions for so long until each item is settled.
    pub fn with_patience(self, total: Duration) -> Self {
        Self { bulks: Policy { total, ..retry::STANDARD }, ..self }
    }

    /// The same client, which calls `warn` whenever a cluster with several tenants serves a request for the default tenant because
    /// the request names none.
    pub fn on_default_tenant(self, warn: fn()) -> Self {
        Self { on_default_tenant: warn, ..self }
    }

    /// May this number be called?
    pub async fn check(&self, request: v1::CheckRequest) -> Result<v1::CheckResponse, Error> {
        let send = async |channel, request| checks(channel).check(request).await;
        let missing = |answer: &v1::CheckResponse| u32::from(is_unavailable(answer));
        Ok(self.call_for_best(retry::CHECK, request, send, missing).await?)
    }

    /// May these numbers be called?
    pub async fn bulk_check(&self, request: v1::BulkCheckRequest) -> Result<v1::BulkCheckResponse, Error> {
        let policy = retry::CHECK.for_numbers(request.items.len());
        let send = async |channel, request| checks(channel).bulk_check(request).await;
        let missing = |answer: &v1::BulkCheckResponse| {
            let missing = answer.results.iter().filter(|result| is_unavailable(result)).count();
            u32::try_from(missing).unwrap_or(u32::MAX)
        };
        Ok(self.call_for_best(policy, request, send, missing).await?)
    }

    /// The same in the compact encoding, for large volumes.
    pub async fn packed_check(&self, request: v1::PackedCheckRequest) -> Result<v1::PackedCheckResponse, Error> {
        let policy = retry::CHECK.for_numbers(request.numbers.len());
        let send = async |channel, request| checks(channel).packed_check(request).await;
        let missing = |answer: &v1::PackedCheckResponse| {
            let missing = answer.verdicts.iter().filter(|verdict| **verdict == v1::PackedVerdict::Unavailable as u8);
            u32::try_from(missing.count()).unwrap_or(u32::MAX)
        };
        Ok(self.call_for_best(policy, request, send, missing).await?)
    }

    /// Checks numbers as they come; answers come in their order. Not repeated when the router goes away.
    pub async fn check_stream(
        &self,
        requests: impl Stream<Item = v1::CheckRequest> + Send + 'static,
    ) -> Result<Streaming<v1::CheckResponse>, Error> {
        let channel = self.routers.first_alive(CONNECT).await?;
        let response = checks(channel).check_stream(self.named(requests)).await?;
        Ok(self.message(response))
    }

    /// Makes one attempt, on the first router that is ready.
    async fn call_once<M, R, F>(
        &self,
        timeout: Duration,
        message: M,
        send: impl FnOnce(Channel, Request<M>) -> F,
    ) -> Result<R, Error>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let mut request = self.named(message);
        request.set_timeout(timeout);
        Ok(self.message(send(self.routers.first_alive(CONNECT).await?, request).await?))
    }

    /// Makes a call to which any answer is final.
    async fn call<M: Clone, R, F>(
        &self,
        policy: Policy,
        message: M,
        send: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<R, Failed>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        self.call_for_best(policy, message, send, |_| 0).await
    }

    /// Makes a call that another router may answer better, as long as something is `missing` from the answer.
    async fn call_for_best<M: Clone, R, F>(
        &self,
        policy: Policy,
        message: M,
        send: impl Fn(Channel, Request<M>) -> F,
        missing: fn(&R) -> u32,
    ) -> Result<R, Failed>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let attempt = |channel, limit| {
            let mut request = self.named(message.clone());
            request.set_timeout(limit);
            let sent = send(channel, request);
            async move {
                let answer = self.message(sent.await?);
                let missing = missing(&answer);
                Ok(Tried::scored(answer, missing))
            }
        };
        self.routers.run(policy, attempt).await
    }

    fn message<R>(&self, response: Response<R>) -> R {
        if response.metadata().contains_key(TENANT_DEFAULTED_KEY) {
            (self.on_default_tenant)();
        }
        response.into_inner()
    }

    /// A request that names the tenant, and who calls.
    fn named<M>(&self, message: M) -> Request<M> {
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
    let bad = || Error::BadAddress(address.to_owned());
    let (place, ca) = match address.split_once("://") {
        Some(("http", place)) => (place, None),
        Some(("https", place)) => (place, Some(ca.ok_or_else(|| Error::NoCa(address.to_owned()))?)),
        Some(_) => return Err(bad()),
        None => (address, ca),
    };
    let endpoint = Endpoint::from_shared(format!("http://{place}")).map_err(|_| bad())?;
    if endpoint.uri().port_u16().is_none() {
        return Err(bad());
    }
    let endpoint = endpoint
        .connect_timeout(CONNECT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .initial_stream_window_size(1 << 20)
        .initial_connection_window_size(8 << 20);
    Ok(ca.map_or_else(|| endpoint.connect_lazy(), |ca| ca.channel(&endpoint)))
}

fn checks(channel: Channel) -> CheckServiceClient<Channel> {
    CheckServiceClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES)
}

fn registries(channel: Channel) -> RegistryServiceClient<Channel> {
    RegistryServiceClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES)
}

fn is_unavailable(response: &v1::CheckResponse) -> bool {
    response.unknown_cause() == v1::UnknownCause::Unavailable
}

/// The request's id; made if there is none.
fn name(request_id: &mut String) -> String {
    if request_id.is_empty() {
        *request_id = Uuid::now_v7().to_string();
    }
    request_id.clone()
}

/// A write was refused if it surely was not done; else that is not known.
fn unconfirmed(failed: Failed, request_id: String) -> Error {
    if failed.maybe_done { Error::Unknown { request_id, status: Box::new(failed.status) } } else { failed.into() }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use tonic::Code;

    use super::suppress::suppressions;
    use super::*;

    /// An address where nobody listens.
    async fn nobody() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        format!("http://{}", listener.local_addr().expect("bound"))
    }

    #[test]
    fn what_may_have_been_done_is_not_said_to_have_changed_nothing() {
        let status = Status::unavailable("no leader of shard 3 was found in time; nothing was changed, try again");
        let said = unconfirmed(Failed { status, maybe_done: true }, "7".into()).to_string();
        assert!(said.contains("may have been applied") && said.ends_with("was found in time"), "{said}");
    }

    #[tokio::test]
    async fn what_reached_no_router_was_not_done() {
        let client = Client::new([nobody().await, nobody().await]).expect("addresses");
        let send = async |channel, request| suppressions(channel).add_suppression(request).await;
        let failed =
            client.call(retry::CHECK, v1::AddSuppressionRequest::default(), send).await.expect_err("nobody is there");
        assert_eq!(failed.status.code(), Code::Unavailable);
        assert!(!failed.maybe_done, "{failed:?}");
    }
}
