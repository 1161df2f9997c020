//! The caller's side of the meta service: finds the leader, and asks again until it has an answer.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use dnc_core::catalog::{Change, Decision};
use dnc_core::codec;
use dnc_core::release::Release;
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

use crate::discovery::{DiscoveryReply, SeveralClusters, choose};

/// Time to open a connection.
const CONNECT: Duration = Duration::from_secs(1);
/// A connection is asked this often whether it lives, and has as long to answer.
const KEEPALIVE: Duration = Duration::from_secs(2);
/// One attempt to propose: an election takes up to two seconds, and the next voter may know its outcome sooner.
const ATTEMPT: Duration = Duration::from_secs(2);
/// The same to have a voter come or go: the leader looks at all of them first, and waits until it has heard, or not heard, of each.
const CHANGE_VOTER: Duration = Duration::from_secs(5);
/// Time for a voter to say how all of them stand: it gives each a second.
const LOOK: Duration = Duration::from_secs(2);
/// Time for a voter to say which cluster it belongs to.
const HELLO: Duration = Duration::from_secs(1);
/// That too few voters say so is told, once, when it has been so for this long.
const COMPLAIN: Duration = Duration::from_secs(10);
/// Time for the others once enough of them have.
const REST: Duration = Duration::from_millis(100);
/// Time to open a watch, up to the first sign that the voter serves it.
const OPEN_WATCH: Duration = Duration::from_secs(2);
/// Largest encoded catalog or change that crosses the network, in bytes: as much as the codec reads.
const MAX_MESSAGE_BYTES: usize = 64 << 20;
/// Connections kept, hinted leaders included.
const MAX_CHANNELS: usize = 32;

/// What is to become of a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterChange {
    /// It belongs to the group from now on.
    Add,
    /// It has lost its data folder, and begins anew with another one.
    Replace,
    /// The group goes on without it.
    Remove,
}

/// Speaks to the meta group. Clones share connections, the last known leader and the cluster's id.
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
    /// Connections by address, opened at first use and again whenever they break.
    channels: HashMap<String, Channel>,
    /// Who answered as leader last.
    leader: Option<String>,
    /// The cluster that this process belongs to.
    cluster: Option<u128>,
    /// Where this process serves callers, if it is a router, and what tells how far its clock is off.
    router: Option<(String, fn() -> i64)>,
}

/// No decision.
#[derive(Debug, thiserror::Error)]
pub enum ProposeError {
    /// No voter gave an answer in time. The change may be made, now or later, or never; it is safe to propose it again.
    #[error("the meta group did not respond within {limit:?}; last error: {last}")]
    TimedOut {
        /// How long it was tried.
        limit: Duration,
        /// What the last attempt ended with.
        last: String,
    },
    /// Asking again cannot help: the change is not one, or the voter belongs to another cluster. Surely not done.
    #[error("the meta group rejected the change: {0}")]
    Rejected(String),
}

/// What only the leader does.
enum LeaderRequest {
    /// An encoded change.
    Change(Vec<u8>),
    /// Have this voter come or go.
    Voter(u64, VoterChange),
}

/// How one attempt ended without a decision.
enum Attempt {
    /// Ask this voter, or another one if it is not known.
    NotLeader(Option<String>),
    /// Ask another one.
    Failed(String),
    /// It refuses this process: it is another cluster's, or of another time.
    Refused(String),
    /// Ask nobody.
    Rejected(String),
}

// === impl MetaClient ===

impl MetaClient {
    /// A client of the voters that serve at these addresses, each `host:port`, in the clear. Connects when it is used.
    pub fn new(addresses: Vec<String>) -> Self {
        Self::over(Tls::clear(), addresses)
    }

    /// The same over connections that are secured like this.
    pub fn over(tls: Tls, addresses: Vec<String>) -> Self {
        Self { inner: Arc::new(Inner { addresses, tls, state: Mutex::default() }) }
    }

    /// How this process secures its connections.
    pub fn tls(&self) -> &Tls {
        &self.inner.tls
    }

    /// The voters' addresses as they were given.
    pub fn addresses(&self) -> &[String] {
        &self.inner.addresses
    }

    /// Names the cluster in every call from here on, so that voters of another one refuse it.
    pub fn set_cluster(&self, cluster: u128) {
        self.inner.state.lock().cluster = Some(cluster);
    }

    /// The cluster that calls name.
    pub fn cluster(&self) -> Option<u128> {
        self.inner.state.lock().cluster
    }

    /// Says from here on that this process is a router, where it serves gRPC, and how far its clock is off, in milliseconds.
    pub fn set_router(&self, address: &str, clock_off_ms: fn() -> i64) {
        self.inner.state.lock().router = Some((address.to_owned(), clock_off_ms));
    }

    /// Proposes a change until it is decided or the limit has passed. Changes are safe to repeat, so an unknown outcome is asked again.
    pub async fn propose(&self, change: &Change, limit: Duration) -> Result<Decision, ProposeError> {
        self.ask_leader(&LeaderRequest::Change(codec::encode(change)), limit).await
    }

    /// Has a voter taken in, taken in again with another data folder, or let go. Safe to repeat.
    pub async fn change_voter(
        &self,
        voter: u64,
        change: VoterChange,
        limit: Duration,
    ) -> Result<Decision, ProposeError> {
        self.ask_leader(&LeaderRequest::Voter(voter, change), limit).await
    }

    /// The cluster that most of the addresses lead to, and those that lead elsewhere. Asks until enough of them answer.
    pub(crate) async fn find_cluster(&self) -> Result<(ClusterId, BTreeMap<String, ClusterId>), SeveralClusters> {
        let mut backoff = RetryPolicy::jittered(Duration::from_millis(50), Duration::from_secs(2)).backoff();
        let (began, mut told) = (Instant::now(), false);
        loop {
            let addresses = self.inner.addresses.iter();
            let mut asked: FuturesUnordered<_> = addresses.map(|address| self.said(address)).collect();
            let mut said = BTreeMap::new();
            while let Some(answer) = asked.next().await {
                said.extend(answer);
                // Who is silent holds nobody up.
                let Some(cluster) = choose(&self.inner.addresses, &said)? else { continue };
                let rest = async {
                    while let Some(answer) = asked.next().await {
                        said.extend(answer);
                    }
                };
                let _ = timeout(REST, rest).await;
                let others = said.into_iter().map(|(address, said)| (address, said.cluster));
                return Ok((cluster, others.filter(|(_, theirs)| *theirs != cluster).collect()));
            }
            if !told && began.elapsed() >= COMPLAIN {
                let (of, answer) = (self.inner.addresses.len(), said.keys());
                warn!(
                    ?answer,
                    of,
                    "too few meta voters are reachable to determine which cluster this process belongs to; check \
                     that the configured voter addresses are current"
                );
                told = true;
            }
            sleep(backoff.next_delay()).await;
        }
    }

    /// What the voter at an address says of its cluster; none if it does not answer, or has none yet.
    async fn said(&self, address: &str) -> Option<(String, DiscoveryReply)> {
        let mut service = self.service(address).ok()?;
        let answer =
            timeout(HELLO, service.hello(self.request(HelloRequest::default()))).await.ok()?.ok()?.into_inner();
        Some((address.to_owned(), DiscoveryReply { cluster: answer.cluster.parse().ok()?, others: answer.addresses }))
    }

    /// How the voters stand: by the word of the one that leads, or else of one that knows who does, or of whichever answers.
    pub async fn voters(&self) -> Result<VotersResponse, String> {
        if self.inner.addresses.is_empty() {
            return Err("no meta voter is configured".into());
        }
        let asked = self.inner.addresses.iter().map(|address| async move {
            let mut service = self.service(address)?;
            let answer = timeout(LOOK, service.voters(self.request(VotersRequest {}))).await;
            match answer {
                Ok(Ok(response)) => Ok((response.into_inner(), self.round_trip_us(address).await)),
                Ok(Err(status)) => Err(format!("{address}: {}", describe(&status))),
                Err(_) => Err(format!("{address}: request timed out")),
            }
        });
        let (told, silent): (Vec<_>, Vec<_>) = join_all(asked).await.into_iter().partition(Result::is_ok);
        let round_trips: HashMap<u64, u64> = told.iter().flatten().map(|(told, took)| (told.voter, *took)).collect();
        let told = told.into_iter().flatten().map(|(told, _)| told);
        let best = told.max_by_key(|told| (told.leader == told.voter, told.leader > 0));
        let mut best = best.ok_or_else(|| silent.into_iter().filter_map(Result::err).collect::<Vec<_>>().join("; "))?;
        for seen in &mut best.voters {
            seen.round_trip_us = round_trips.get(&seen.voter).copied().unwrap_or(0);
        }
        Ok(best)
    }

    /// How long a voter takes to answer what it need not ask the others for; 0 if it does not.
    async fn round_trip_us(&self, address: &str) -> u64 {
        let began = Instant::now();
        self.said(address).await.map_or(0, |_| u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX))
    }

    /// Asks until the leader has decided or the limit has passed.
    async fn ask_leader(&self, asked: &LeaderRequest, limit: Duration) -> Result<Decision, ProposeError> {
        let deadline = Instant::now() + limit;
        let mut backoff = RetryPolicy::jittered(Duration::from_millis(20), Duration::from_millis(500)).backoff();
        // The next to ask is the last of the list; whoever was asked in vain goes to its front.
        let mut order = self.shuffled();
        if let Some(leader) = self.inner.state.lock().leader.clone() {
            prefer(&mut order, leader);
        }
        let mut last = String::from("no meta voter is configured");
        let mut followed = false;
        while let Some(address) = order.pop() {
            let mut hint = None;
            match self.attempt(&address, asked, deadline).await {
                Ok(decision) => {
                    self.inner.state.lock().leader = Some(address);
                    return Ok(decision);
                }
                Err(Attempt::Rejected(why)) => return Err(ProposeError::Rejected(why)),
                // One address may be wrong among several.
                Err(Attempt::Refused(why)) if order.is_empty() => return Err(ProposeError::Rejected(why)),
                Err(Attempt::Refused(_)) => continue,
                Err(Attempt::Failed(why)) => last = format!("{address}: {why}"),
                Err(Attempt::NotLeader(leader)) => {
                    last = match &leader {
                        Some(leader) => format!("{address}: the leader is {leader}"),
                        None => format!("{address}: no known leader"),
                    };
                    hint = leader.filter(|leader| *leader != address);
                }
            }
            order.insert(0, address);
            // A hint is followed at once, but not twice in a row: two voters that hint at each other must not make us spin.
            let pause = if hint.is_some() && !followed { Duration::ZERO } else { backoff.next_delay() };
            followed = hint.is_some();
            if let Some(leader) = hint {
                prefer(&mut order, leader);
            }
            let next = Instant::now() + pause;
            if next >= deadline {
                break;
            }
            sleep_until(next).await;
        }
        Err(ProposeError::TimedOut { limit, last })
    }

    /// Asks one voter once.
    async fn attempt(&self, address: &str, asked: &LeaderRequest, deadline: Instant) -> Result<Decision, Attempt> {
        let attempt = if matches!(asked, LeaderRequest::Change(_)) { ATTEMPT } else { CHANGE_VOTER };
        let until = deadline.min(Instant::now() + attempt);
        let limit = until.saturating_duration_since(Instant::now());
        let limit_ms = u32::try_from(limit.as_millis()).unwrap_or(u32::MAX);
        let mut service = self.service(address).map_err(Attempt::Failed)?;
        let answer = async {
            match asked {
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
        let response = timeout_at(until, answer)
            .await
            .map_err(|_| Attempt::Failed("request timed out".into()))?
            .map_err(|status| match status.code() {
                Code::FailedPrecondition | Code::PermissionDenied => Attempt::Refused(status.message().to_owned()),
                Code::InvalidArgument => Attempt::Rejected(status.message().to_owned()),
                _ => Attempt::Failed(describe(&status)),
            })?;
        match response.into_inner().outcome {
            Some(Outcome::Decision(decision)) => codec::decode(&decision)
                .map_err(|error| Attempt::Failed(format!("failed to decode the decision: {error}"))),
            Some(Outcome::NotLeader(leader)) => Err(Attempt::NotLeader(Some(leader).filter(|l| !l.is_empty()))),
            Some(Outcome::Unknown(why)) => Err(Attempt::Failed(format!("outcome unknown: {why}"))),
            None => Err(Attempt::Failed("the response has no outcome".into())),
        }
    }

    /// Opens a voter's watch, for a caller that has `revision`.
    pub(crate) async fn watch(&self, address: &str, revision: u64) -> Result<Streaming<WatchEvent>, Status> {
        let cluster = self.cluster().map_or(String::new(), cluster_text);
        let ours = || Some(release_message(&Release::ours()));
        let router = self.inner.state.lock().router.clone();
        let router = router.map(|(address, off)| Router {
            address,
            runs: ours(),
            ago_ms: 0,
            clock_off_ms: off(),
            certificate_ends_ms: self.inner.tls.ends_ms(),
        });
        let request = self.request(WatchRequest { revision, cluster, router });
        let mut service = self.service(address).map_err(Status::unavailable)?;
        let response = timeout(OPEN_WATCH, service.watch(request))
            .await
            .map_err(|_| Status::deadline_exceeded("request timed out"))??;
        Ok(response.into_inner())
    }

    /// The voters' addresses in a random order, so that callers spread over them.
    pub(crate) fn shuffled(&self) -> Vec<String> {
        let mut addresses = self.inner.addresses.clone();
        addresses.shuffle(&mut rand::rng());
        addresses
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let speaks = ProtocolVersions::OURS.to_string().parse().expect("two numbers are a metadata value");
        request.metadata_mut().insert(PROTOCOL_KEY, speaks);
        if let Some(cluster) = self.cluster() {
            let value = cluster_text(cluster).parse().expect("hexadecimal digits are a metadata value");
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

/// Puts a voter where it is asked next.
fn prefer(order: &mut Vec<String>, leader: String) {
    order.retain(|other| *other != leader);
    order.push(leader);
}

/// A connection to a voter that opens at first use and again whenever it breaks; the name is resolved anew each time.
pub fn channel(tls: &Tls, address: &str) -> Result<Channel, String> {
    let endpoint =
        Endpoint::from_shared(format!("http://{address}")).map_err(|_| format!("{address:?} is not host:port"))?;
    let endpoint = endpoint
        .connect_timeout(CONNECT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .keep_alive_while_idle(true);
    Ok(tls.channel(&endpoint, Role::Meta))
}

/// A cluster's id as it is written on the wire.
pub fn cluster_text(cluster: u128) -> String {
    format!("{cluster:032x}")
}

/// A release as messages have it.
pub fn release_message(release: &Release) -> internal::Release {
    internal::Release { version: release.version.clone(), level: release.level }
}

/// A status in a few words: its `Display` also prints metadata, which nobody reads.
pub fn describe(status: &Status) -> String {
    match status.message() {
        "" => status.code().to_string(),
        message => format!("{}: {message}", status.code()),
    }
}
