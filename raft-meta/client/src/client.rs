//! The client of the meta group, the Raft group of voters that stores the catalog. It finds the leader and retries
//! until it gets a decision.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::release::Release;
use dnc_core::catalog::{Change, Decision};
use dnc_core::codec;
use dnc_proto::ClusterId;
use dnc_proto::internal;
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_proto::internal::propose_response::Outcome;
use dnc_proto::internal::{
    AddVoterRequest, HelloRequest, ProposeRequest, RemoveVoterRequest, ReplaceVoterRequest, Router, VotersRequest,
    VotersResponse, WatchEvent, WatchRequest,
};
use dnc_proto::{CLUSTER_KEY, PROTOCOL_KEY, ProtocolVersions};
use dnc_retry::RetryPolicy;
use dnc_tls::{Role, Tls};
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use rand::seq::SliceRandom;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};
use tracing::warn;

use crate::discovery::{AmbiguousClusterError, DiscoveryReply, choose};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval and the timeout of HTTP/2 keepalive pings.
const KEEPALIVE: Duration = Duration::from_secs(2);
/// The timeout of one proposal attempt. An election takes up to 2 seconds, and another voter may learn its outcome
/// sooner.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The attempt timeout for a membership change. It is longer, because the leader first waits for each voter to respond
/// or time out.
const CHANGE_VOTER_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of the `Voters` RPC, in which the queried voter waits up to 1 second for each peer.
const VOTERS_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for querying a voter's cluster ID.
const HELLO_TIMEOUT: Duration = Duration::from_secs(1);
/// Discovery logs one warning if too few voters have responded after this time.
const DISCOVERY_WARN_AFTER: Duration = Duration::from_secs(10);
/// How long discovery waits for the remaining voters once enough have responded.
const DISCOVERY_GRACE_PERIOD: Duration = Duration::from_millis(100);
/// The timeout for a voter to accept a watch.
const OPEN_WATCH_TIMEOUT: Duration = Duration::from_secs(2);
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_millis(500);
/// The size limit of an encoded catalog or change.
const MAX_MESSAGE_BYTES: usize = dnc_core::catalog::allowance::MAX_CATALOG_MESSAGE_BYTES;
/// The limit of cached connections, including those opened for leader hints.
const MAX_CHANNELS: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterChange {
    Add,
    /// Readmits a voter that lost its data directory and has a new one.
    Replace,
    Remove,
}

/// A client of the meta group. Clones share connections, the last known leader and the cluster ID.
#[derive(Clone)]
pub struct MetaClient {
    inner: Arc<Inner>,
}

struct Inner {
    addresses: Vec<String>,
    tls: Tls,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Connections by address. They connect on first use and reconnect after a failure.
    channels: HashMap<String, Channel>,
    /// The address of the last known leader.
    leader: Option<String>,
    /// The cluster that this process belongs to.
    cluster: Option<u128>,
    /// If this process is a router: its gRPC address, and a function that returns its clock offset in milliseconds.
    router: Option<(String, fn() -> i64)>,
}

/// Why a proposal got no decision.
#[derive(Debug, thiserror::Error)]
pub enum ProposeError {
    /// No voter returned a decision in time. The change may have been applied or may still be. It is safe to propose it
    /// again.
    #[error("the meta group did not respond within {total_timeout:?}; last error: {last_error}")]
    TimedOut {
        /// The time allowed for all attempts.
        total_timeout: Duration,
        last_error: String,
    },
    /// The change is invalid, or the voter belongs to another cluster. It was not applied, and a retry cannot help.
    #[error("the meta group rejected the change: {0}")]
    Rejected(String),
}

/// A request that only the leader can serve.
enum LeaderRequest {
    /// An encoded change.
    Change(Vec<u8>),
    /// A membership change for the voter with this ID.
    Voter(u64, VoterChange),
}

enum AttemptError {
    /// The voter is not the leader. Contains the leader's address, if known.
    NotLeader(Option<String>),
    /// A transient failure. Another voter may succeed.
    Failed(String),
    /// The voter denies this process, for example because its cluster or protocol version differs.
    Denied(String),
    /// The request is invalid, so every voter would reject it.
    Rejected(String),
}

// === impl MetaClient ===

impl MetaClient {
    /// Creates a plaintext client for the voters at these `host:port` addresses. It connects on first use.
    pub fn new(addresses: Vec<String>) -> Self {
        Self::with_tls(Tls::plaintext(), addresses)
    }

    /// Like [`MetaClient::new`], with this TLS configuration.
    pub fn with_tls(tls: Tls, addresses: Vec<String>) -> Self {
        Self { inner: Arc::new(Inner { addresses, tls, state: Mutex::default() }) }
    }

    /// The TLS configuration of this process.
    pub fn tls(&self) -> &Tls {
        &self.inner.tls
    }

    /// The configured voter addresses.
    pub fn addresses(&self) -> &[String] {
        &self.inner.addresses
    }

    /// Sends this cluster ID with all later requests, so that voters of another cluster reject them.
    pub fn set_cluster(&self, cluster: u128) {
        self.inner.state.lock().cluster = Some(cluster);
    }

    /// The cluster ID that requests carry, if set.
    pub fn cluster(&self) -> Option<u128> {
        self.inner.state.lock().cluster
    }

    /// Identifies this process as a router in later watches, with its gRPC address and clock offset.
    pub fn set_router(&self, address: &str, clock_offset_ms: fn() -> i64) {
        self.inner.state.lock().router = Some((address.to_owned(), clock_offset_ms));
    }

    /// Proposes a change, retrying for up to `total_timeout`. Changes are idempotent, so an unknown outcome is also
    /// retried.
    pub async fn propose(&self, change: &Change, total_timeout: Duration) -> Result<Decision, ProposeError> {
        self.call_leader(&LeaderRequest::Change(codec::encode(change)), total_timeout).await
    }

    /// Adds, replaces or removes a voter. Idempotent.
    pub async fn change_voter(
        &self,
        voter: u64,
        change: VoterChange,
        total_timeout: Duration,
    ) -> Result<Decision, ProposeError> {
        self.call_leader(&LeaderRequest::Voter(voter, change), total_timeout).await
    }

    /// Returns the cluster that a majority of the addresses point to, and the addresses that point to other clusters.
    /// Retries until enough voters respond.
    pub(crate) async fn find_cluster(&self) -> Result<(ClusterId, BTreeMap<String, ClusterId>), AmbiguousClusterError> {
        let mut backoff = RetryPolicy::jittered(Duration::from_millis(50), Duration::from_secs(2)).backoff();
        let (started, mut warned) = (Instant::now(), false);
        loop {
            let addresses = self.inner.addresses.iter();
            let mut pending: FuturesUnordered<_> = addresses.map(|address| self.query_cluster(address)).collect();
            let mut replies = BTreeMap::new();
            while let Some(responded) = pending.next().await {
                replies.extend(responded);
                // Decide as early as possible, without waiting for unreachable voters.
                let Some(cluster) = choose(&self.inner.addresses, &replies)? else { continue };
                let stragglers = async {
                    while let Some(responded) = pending.next().await {
                        replies.extend(responded);
                    }
                };
                let _ = timeout(DISCOVERY_GRACE_PERIOD, stragglers).await;
                let others = replies.into_iter().map(|(address, reply)| (address, reply.cluster));
                return Ok((cluster, others.filter(|(_, theirs)| *theirs != cluster).collect()));
            }
            if !warned && started.elapsed() >= DISCOVERY_WARN_AFTER {
                let (total, responded) = (self.inner.addresses.len(), replies.keys());
                warn!(
                    answer = ?responded,
                    of = total,
                    "too few meta voters are reachable to determine which cluster this process belongs to; check \
                     that the configured voter addresses are current"
                );
                warned = true;
            }
            sleep(backoff.next_delay()).await;
        }
    }

    /// Queries a voter for its cluster. `None` if it does not respond or has no cluster yet.
    async fn query_cluster(&self, address: &str) -> Option<(String, DiscoveryReply)> {
        let mut service = self.service(address).ok()?;
        let reply =
            timeout(HELLO_TIMEOUT, service.hello(self.request(HelloRequest::default()))).await.ok()?.ok()?.into_inner();
        Some((address.to_owned(), DiscoveryReply { cluster: reply.cluster.parse().ok()?, peers: reply.addresses }))
    }

    /// Returns the status of all voters. Prefers the leader's report, then that of a voter that knows the leader, then
    /// any other.
    pub async fn voters(&self) -> Result<VotersResponse, String> {
        if self.inner.addresses.is_empty() {
            return Err("no meta voter is configured".into());
        }
        let requests = self.inner.addresses.iter().map(|address| async move {
            let mut service = self.service(address)?;
            let reply = timeout(VOTERS_TIMEOUT, service.voters(self.request(VotersRequest {}))).await;
            match reply {
                Ok(Ok(response)) => Ok((response.into_inner(), self.round_trip_us(address).await)),
                Ok(Err(status)) => Err(format!("{address}: {}", describe(&status))),
                Err(_) => Err(format!("{address}: request timed out")),
            }
        });
        let (reports, errors): (Vec<_>, Vec<_>) = join_all(requests).await.into_iter().partition(Result::is_ok);
        let round_trips: HashMap<u64, u64> =
            reports.iter().flatten().map(|(report, latency_us)| (report.voter, *latency_us)).collect();
        let reports = reports.into_iter().flatten().map(|(report, _)| report);
        let best = reports.max_by_key(|report| (report.leader == report.voter, report.leader > 0));
        let mut best = best.ok_or_else(|| errors.into_iter().filter_map(Result::err).collect::<Vec<_>>().join("; "))?;
        for status in &mut best.voters {
            status.round_trip_us = round_trips.get(&status.voter).copied().unwrap_or(0);
        }
        Ok(best)
    }

    /// Measures the round trip of a request that a voter serves locally. 0 if it does not respond.
    async fn round_trip_us(&self, address: &str) -> u64 {
        let started = Instant::now();
        self.query_cluster(address)
            .await
            .map_or(0, |_| u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX))
    }

    /// Retries until the leader returns a decision or `total_timeout` elapses.
    async fn call_leader(&self, request: &LeaderRequest, total_timeout: Duration) -> Result<Decision, ProposeError> {
        let deadline = Instant::now() + total_timeout;
        let mut backoff = RetryPolicy::jittered(Duration::from_millis(20), Duration::from_millis(500)).backoff();
        // The next address is popped from the end of the list, and a failed one moves to the front.
        let mut order = self.shuffled_addresses();
        if let Some(leader) = self.inner.state.lock().leader.clone() {
            prefer(&mut order, leader);
        }
        let mut last_error = String::from("no meta voter is configured");
        let mut followed_hint = false;
        while let Some(address) = order.pop() {
            let mut hint = None;
            match self.attempt(&address, request, deadline).await {
                Ok(decision) => {
                    self.inner.state.lock().leader = Some(address);
                    return Ok(decision);
                }
                Err(AttemptError::Rejected(reason)) => return Err(ProposeError::Rejected(reason)),
                // A single address may be misconfigured, so fail only when none remain.
                Err(AttemptError::Denied(reason)) if order.is_empty() => return Err(ProposeError::Rejected(reason)),
                Err(AttemptError::Denied(_)) => continue,
                Err(AttemptError::Failed(reason)) => last_error = format!("{address}: {reason}"),
                Err(AttemptError::NotLeader(leader)) => {
                    last_error = match &leader {
                        Some(leader) => format!("{address}: the leader is {leader}"),
                        None => format!("{address}: no known leader"),
                    };
                    hint = leader.filter(|leader| *leader != address);
                }
            }
            order.insert(0, address);
            // Follow a leader hint immediately, but not twice in a row, or 2 voters that point to each other would
            // cause a busy loop.
            let pause = if hint.is_some() && !followed_hint { Duration::ZERO } else { backoff.next_delay() };
            followed_hint = hint.is_some();
            if let Some(leader) = hint {
                prefer(&mut order, leader);
            }
            let next = Instant::now() + pause;
            if next >= deadline {
                break;
            }
            sleep_until(next).await;
        }
        Err(ProposeError::TimedOut { total_timeout, last_error })
    }

    /// Sends the request to one voter, without retries.
    async fn attempt(
        &self,
        address: &str,
        request: &LeaderRequest,
        deadline: Instant,
    ) -> Result<Decision, AttemptError> {
        let attempt_timeout =
            if matches!(request, LeaderRequest::Change(_)) { PROPOSE_TIMEOUT } else { CHANGE_VOTER_TIMEOUT };
        let attempt_deadline = deadline.min(Instant::now() + attempt_timeout);
        let remaining = attempt_deadline.saturating_duration_since(Instant::now());
        let limit_ms = u32::try_from(remaining.as_millis()).unwrap_or(u32::MAX);
        let mut service = self.service(address).map_err(AttemptError::Failed)?;
        let call = async {
            match request {
                LeaderRequest::Change(change) => {
                    service.propose(self.request(ProposeRequest { change: change.clone(), limit_ms })).await
                }
                LeaderRequest::Voter(voter, VoterChange::Add) => {
                    service.add_voter(self.request(AddVoterRequest { voter: *voter, limit_ms })).await
                }
                LeaderRequest::Voter(voter, VoterChange::Replace) => {
                    service.replace_voter(self.request(ReplaceVoterRequest { voter: *voter, limit_ms })).await
                }
                LeaderRequest::Voter(voter, VoterChange::Remove) => {
                    service.remove_voter(self.request(RemoveVoterRequest { voter: *voter, limit_ms })).await
                }
            }
        };
        let response = timeout_at(attempt_deadline, call)
            .await
            .map_err(|_| AttemptError::Failed("request timed out".into()))?
            .map_err(|status| match status.code() {
                Code::FailedPrecondition | Code::PermissionDenied => AttemptError::Denied(status.message().to_owned()),
                Code::InvalidArgument => AttemptError::Rejected(status.message().to_owned()),
                _ => AttemptError::Failed(describe(&status)),
            })?;
        match response.into_inner().outcome {
            Some(Outcome::Decision(decision)) => codec::decode(&decision)
                .map_err(|error| AttemptError::Failed(format!("failed to decode the decision: {error}"))),
            Some(Outcome::NotLeader(leader)) => Err(AttemptError::NotLeader(Some(leader).filter(|l| !l.is_empty()))),
            Some(Outcome::Unknown(reason)) => Err(AttemptError::Failed(format!("outcome unknown: {reason}"))),
            None => Err(AttemptError::Failed("the response has no outcome".into())),
        }
    }

    /// Opens a watch on a voter for the changes after `revision`.
    pub(crate) async fn watch(&self, address: &str, revision: u64) -> Result<Streaming<WatchEvent>, Status> {
        self.open_watch(address, revision, /* is_staying */ true).await
    }

    /// Tells every voter that this router is shutting down, with a last watch. Call it once its own watch has ended.
    pub async fn announce_shutdown(&self, revision: u64) {
        let addresses = self.addresses();
        let watches = addresses.iter().map(|address| self.open_watch(address, revision, /* is_staying */ false));
        // A voter that misses this is overruled by the others.
        let _ = timeout(ANNOUNCEMENT_TIMEOUT, futures::future::join_all(watches)).await;
    }

    async fn open_watch(
        &self,
        address: &str,
        revision: u64,
        is_staying: bool,
    ) -> Result<Streaming<WatchEvent>, Status> {
        let cluster = self.cluster().map_or(String::new(), format_cluster_id);
        let release = || Some(release_to_proto(&Release::current()));
        let router = self.inner.state.lock().router.clone();
        let router = router.map(|(address, clock_offset_ms)| Router {
            address,
            runs: release(),
            ago_ms: 0,
            clock_off_ms: clock_offset_ms(),
            certificate_ends_ms: self.inner.tls.expires_at_ms(),
            is_expected: is_staying,
        });
        let request = self.request(WatchRequest { revision, cluster, router });
        let mut service = self.service(address).map_err(Status::unavailable)?;
        let response = timeout(OPEN_WATCH_TIMEOUT, service.watch(request))
            .await
            .map_err(|_| Status::deadline_exceeded("request timed out"))??;
        Ok(response.into_inner())
    }

    /// The voters' addresses in random order, to spread clients across them.
    pub(crate) fn shuffled_addresses(&self) -> Vec<String> {
        let mut addresses = self.inner.addresses.clone();
        addresses.shuffle(&mut rand::rng());
        addresses
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let versions = ProtocolVersions::OURS.to_string().parse().expect("a version range is a valid metadata value");
        request.metadata_mut().insert(PROTOCOL_KEY, versions);
        if let Some(cluster) = self.cluster() {
            let value = format_cluster_id(cluster).parse().expect("hexadecimal digits are a metadata value");
            request.metadata_mut().insert(CLUSTER_KEY, value);
        }
        request
    }

    fn service(&self, address: &str) -> Result<MetaServiceClient<Channel>, String> {
        let mut state = self.inner.state.lock();
        let channel = match state.channels.get(address) {
            Some(channel) => channel.clone(),
            None => {
                let channel = channel(&self.inner.tls, address)?;
                if state.channels.len() < MAX_CHANNELS {
                    state.channels.insert(address.to_owned(), channel.clone());
                }
                channel
            }
        };
        Ok(MetaServiceClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES))
    }
}

/// Moves `leader` to the end of `order`, so that it is tried next.
fn prefer(order: &mut Vec<String>, leader: String) {
    order.retain(|other| *other != leader);
    order.push(leader);
}

/// Returns a channel to a voter. It connects on first use and reconnects after a failure, resolving the host name each
/// time.
pub fn channel(tls: &Tls, address: &str) -> Result<Channel, String> {
    let endpoint =
        Endpoint::from_shared(format!("http://{address}")).map_err(|_| format!("{address:?} is not host:port"))?;
    let endpoint = endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .keep_alive_while_idle(true);
    Ok(tls.channel(&endpoint, Role::Meta))
}

/// Formats a cluster ID for the wire, as 32 hexadecimal digits.
pub fn format_cluster_id(cluster: u128) -> String {
    format!("{cluster:032x}")
}

/// Converts a release to its protobuf message.
pub fn release_to_proto(release: &Release) -> internal::Release {
    internal::Release { version: release.version.clone(), level: release.level }
}

/// Formats a status's code and message, without the metadata that its `Display` includes.
pub fn describe(status: &Status) -> String {
    match status.message() {
        "" => status.code().to_string(),
        message => format!("{}: {message}", status.code()),
    }
}
