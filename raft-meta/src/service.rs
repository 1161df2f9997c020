//! What the network sees of a voter: its identity always, the catalog once it has a group, and how the voters stand.

mod permission;
mod voters;

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dnc_consensus::{Disk, Group, WriteError};
use dnc_core::catalog::{Change, Decision, Refusal};
use dnc_core::codec;
use dnc_core::ids::{NodeId, RequestId};
use dnc_core::release::Release;
use dnc_meta_client::{VoterChange, cluster_text, release_message};
use dnc_proto::internal::meta_service_server::{MetaService, MetaServiceServer};
use dnc_proto::internal::propose_response::Outcome;
use dnc_proto::internal::{
    AddVoterRequest, HelloRequest, HelloResponse, ProposeRequest, ProposeResponse, RemoveVoterRequest,
    ReplaceVoterRequest, Voter as WireVoter, VotersRequest, VotersResponse, WatchEvent, WatchRequest,
};
use dnc_proto::{CLUSTER_KEY, PROTOCOL_KEY, ProtocolVersions};
use dnc_tls::{ConnectionInfo, Tls};
use futures::{Stream, StreamExt, stream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use crate::bootstrap::ask::{Others, to_text};
use crate::bootstrap::member::voter_of;
use crate::bootstrap::{Bootstrap, Identity};
use crate::options::{Options, Voter};
use crate::published_catalog::PublishedCatalog;
use crate::rebalancer;
use crate::routers::{Following, Routers};

/// Proposals in flight here.
const MAX_PROPOSALS: usize = 256;
/// Watchers here: every node and router of a large cluster.
const MAX_WATCHERS: usize = 4_096;
/// Largest encoded change, in bytes.
const MAX_CHANGE_BYTES: usize = 1 << 20;
/// Longest wait for a commit, whatever the caller asks for.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// The service of one voter. Clones share it.
#[derive(Clone)]
pub(crate) struct Service {
    inner: Arc<Inner>,
}

struct Inner {
    me: Identity,
    voters: Vec<Voter>,
    /// See [`Options::is_open`].
    is_open: bool,
    zone: String,
    others: Others,
    /// Known when the voters have agreed.
    bootstrap: OnceLock<Bootstrap>,
    /// Known when the group runs.
    group: OnceLock<(Group, Arc<PublishedCatalog>)>,
    /// How the disk is.
    disk: Disk,
    /// How nodes are asked.
    tls: Tls,
    proposals: Semaphore,
    watchers: AtomicUsize,
    /// Those of them that are routers.
    routers: Arc<Routers>,
    /// Ends the watches: they would never end by themselves.
    stop: CancellationToken,
}

/// Counts a watcher for as long as its stream lives.
struct Watcher {
    inner: Arc<Inner>,
    _router: Option<Following>,
}

// === impl Service ===

impl Service {
    pub(crate) fn new(
        me: Identity,
        options: &Options,
        others: Others,
        disk: Disk,
        tls: Tls,
        stop: CancellationToken,
    ) -> Self {
        Self {
            inner: Arc::new(Inner {
                me,
                voters: options.voters.clone(),
                is_open: options.is_open,
                zone: options.zone.clone(),
                others,
                bootstrap: OnceLock::new(),
                group: OnceLock::new(),
                disk,
                tls,
                proposals: Semaphore::new(MAX_PROPOSALS),
                watchers: AtomicUsize::new(0),
                routers: Arc::default(),
                stop,
            }),
        }
    }

    /// As tonic serves it.
    pub(crate) fn server(&self) -> MetaServiceServer<Self> {
        MetaServiceServer::new(self.clone())
    }

    /// Tells peers of the cluster from here on. It must be on disk.
    pub(crate) fn bootstrapped(&self, bootstrap: Bootstrap) {
        self.inner.bootstrap.set(bootstrap).expect("a voter bootstraps once");
    }

    /// Takes proposals and watchers from here on.
    pub(crate) fn open(&self, group: Group, published: Arc<PublishedCatalog>) {
        let opened = self.inner.group.set((group, published)).is_ok();
        assert!(opened, "a voter opens its service once");
    }

    fn group(&self) -> Result<&(Group, Arc<PublishedCatalog>), Status> {
        self.inner.group.get().ok_or_else(|| Status::unavailable("this voter has not joined the meta group yet"))
    }

    /// What is wrong with the disk; empty while it is well.
    fn ailment(&self) -> String {
        self.inner.disk.ailment().unwrap_or_default()
    }

    /// Refuses callers that belong to another cluster. One that does not know its cluster yet names none.
    fn check_cluster(&self, theirs: &str) -> Result<(), Status> {
        let Some(bootstrap) = self.inner.bootstrap.get() else {
            return Ok(());
        };
        let ours = cluster_text(bootstrap.cluster);
        if theirs.is_empty() || theirs == ours {
            return Ok(());
        }
        // What the caller says is repeated only in a bounded length.
        let theirs: String = theirs.chars().take(32).collect();
        Err(Status::failed_precondition(format!(
            "this voter belongs to cluster {ours}, but the client belongs to cluster {theirs}"
        )))
    }

    /// Refuses callers that belong to another cluster, or speak no version of the protocol that this voter does.
    fn check_metadata<T>(&self, request: &Request<T>) -> Result<(), Status> {
        let theirs = match request.metadata().get(PROTOCOL_KEY).map(|versions| versions.to_str().unwrap_or("")) {
            None => ProtocolVersions::UNSAID,
            Some(text) => text
                .parse::<ProtocolVersions>()
                .map_err(|why| Status::invalid_argument(format!("{PROTOCOL_KEY}: {why}")))?,
        };
        ProtocolVersions::OURS.common(theirs).map_err(|why| Status::failed_precondition(why.to_string()))?;
        match request.metadata().get(CLUSTER_KEY) {
            None => Ok(()),
            Some(value) => self.check_cluster(value.to_str().unwrap_or("(unreadable)")),
        }
    }

    /// Where callers reach a voter; empty if there is none of this number.
    fn address_of(&self, voter: u64) -> String {
        let known = self.inner.voters.iter().find(|known| known.id == voter);
        known.map_or(String::new(), |known| known.service.clone())
    }

    /// What keeps shards from being recovered without these nodes, if anything does: whoever proposes it may be cut off
    /// from nodes that the others reach. Only a voter that has just led a majority looks, so that its word is not an old
    /// one, nor the change left in the log of one that can decide nothing.
    async fn hinders(
        &self,
        group: &Group,
        published: &PublishedCatalog,
        recovery: RequestId,
        lost: &BTreeSet<NodeId>,
        limit: Duration,
    ) -> Result<Option<Outcome>, Status> {
        if let Err(error) = group.write(codec::encode(&Change::Read), limit).await {
            return self.outcome(Err(error)).map(Some);
        }
        let Some(node) = rebalancer::answering(&published.catalog(), recovery, lost, &self.inner.tls).await else {
            return Ok(None);
        };
        let why = Refusal::BadRecovery(format!("node {node} is reachable from the meta group, so it is not lost"));
        self.outcome(Ok(codec::encode(&Decision::Refused(why)))).map(Some)
    }

    fn outcome(&self, written: Result<Vec<u8>, WriteError>) -> Result<Outcome, Status> {
        let (word, outcome) = match written {
            Ok(reply) => {
                let refused = matches!(codec::decode(&reply), Ok(Decision::Refused(_)));
                let word = if refused { "refused" } else { "done" };
                (word, Ok(Outcome::Decision(reply)))
            }
            Err(WriteError::NotLeader { leader }) => {
                let leader = leader.map_or(String::new(), |leader| self.address_of(voter_of(leader)));
                ("not_leader", Ok(Outcome::NotLeader(leader)))
            }
            Err(WriteError::Unknown(why)) => ("unknown", Ok(Outcome::Unknown(why))),
            Err(error @ WriteError::TooLarge { .. }) => ("invalid", Err(Status::invalid_argument(error.to_string()))),
            Err(error @ WriteError::Held(_)) => ("held", Err(Status::resource_exhausted(error.to_string()))),
            Err(error @ WriteError::Stopped) => ("stopped", Err(Status::unavailable(error.to_string()))),
        };
        self.count(word);
        outcome
    }

    fn count(&self, outcome: &'static str) {
        let voter = self.inner.me.voter.to_string();
        metrics::counter!("dnc_meta_proposals_total", "voter" => voter, "outcome" => outcome).increment(1);
    }
}

#[tonic::async_trait]
impl MetaService for Service {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<WatchEvent, Status>> + Send>>;

    async fn propose(&self, request: Request<ProposeRequest>) -> Result<Response<ProposeResponse>, Status> {
        let (group, published) = self.group()?;
        self.check_metadata(&request)?;
        let (_, call, request) = request.into_parts();
        let change = read_change(&request.change).inspect_err(|_| self.count("invalid"))?;
        if let Some(peer) = dnc_tls::peer(&call) {
            permission::check(&change, &published.catalog(), peer).inspect_err(|_| self.count("not_permitted"))?;
        }
        let _permit = self.inner.proposals.try_acquire().map_err(|_| {
            self.count("overloaded");
            Status::resource_exhausted("too many concurrent proposals; retry later")
        })?;
        let limit = Duration::from_millis(request.limit_ms.into()).min(MAX_WAIT);
        if let Change::Recover { id, lost, .. } = &change
            && let Some(outcome) = self.hinders(group, published, *id, lost, limit).await?
        {
            return Ok(Response::new(ProposeResponse { outcome: Some(outcome) }));
        }
        let written = group.write(request.change, limit).await;
        let outcome = self.outcome(written.map(|(_, reply)| reply))?;
        Ok(Response::new(ProposeResponse { outcome: Some(outcome) }))
    }

    async fn watch(&self, request: Request<WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let (_, published) = self.group()?;
        self.check_metadata(&request)?;
        let peer = request.extensions().get::<ConnectionInfo>().and_then(|info| info.address);
        let request = request.into_inner();
        self.check_cluster(&request.cluster)?;
        let router = request.router.and_then(|router| self.inner.routers.follows(router, peer));
        let watcher = Watcher::enter(&self.inner, router)?;
        let updates = published.updates(request.revision);
        let events = stream::unfold((updates, watcher), |(mut updates, watcher)| async move {
            let event = updates.next().await;
            Some((Ok(event), (updates, watcher)))
        });
        let stop = self.inner.stop.clone().cancelled_owned();
        Ok(Response::new(events.take_until(stop).boxed()))
    }

    async fn hello(&self, _request: Request<HelloRequest>) -> Result<Response<HelloResponse>, Status> {
        let Inner { me, bootstrap, .. } = self.inner.as_ref();
        let (cluster, voters) = match bootstrap.get() {
            None => (String::new(), Vec::new()),
            Some(bootstrap) => {
                let voters = bootstrap
                    .voters
                    .iter()
                    .map(|(id, incarnation)| WireVoter { id: *id, incarnation: to_text(*incarnation) });
                (cluster_text(bootstrap.cluster), voters.collect())
            }
        };
        let (members_at, members) = self.members().unzip();
        let members = members.unwrap_or_default();
        Ok(Response::new(HelloResponse {
            voter: me.voter,
            incarnation: to_text(me.incarnation),
            cluster,
            voters,
            members_at,
            members,
            ailment: self.ailment(),
            runs: Some(release_message(&Release::ours())),
            level: self.inner.group.get().map_or(0, |(_, published)| published.catalog().level),
            routers: self.inner.routers.told(),
            configured: self.configured().collect(),
            now_ms: now_ms(),
            addresses: self.inner.voters.iter().map(|voter| voter.service.clone()).collect(),
            certificate_ends_ms: self.inner.tls.ends_ms(),
            is_open: self.inner.is_open,
            zone: self.inner.zone.clone(),
        }))
    }

    async fn voters(&self, request: Request<VotersRequest>) -> Result<Response<VotersResponse>, Status> {
        self.check_metadata(&request)?;
        Ok(Response::new(self.seen().await?))
    }

    async fn replace_voter(&self, request: Request<ReplaceVoterRequest>) -> Result<Response<ProposeResponse>, Status> {
        self.check_metadata(&request)?;
        dnc_tls::only(&permission::DECIDE, dnc_tls::peer(request.extensions()))?;
        let ReplaceVoterRequest { voter, limit_ms } = request.into_inner();
        self.change_voter(voter, VoterChange::Replace, limit_ms).await
    }

    async fn add_voter(&self, request: Request<AddVoterRequest>) -> Result<Response<ProposeResponse>, Status> {
        self.check_metadata(&request)?;
        dnc_tls::only(&permission::DECIDE, dnc_tls::peer(request.extensions()))?;
        let AddVoterRequest { voter, limit_ms } = request.into_inner();
        self.change_voter(voter, VoterChange::Add, limit_ms).await
    }

    async fn remove_voter(&self, request: Request<RemoveVoterRequest>) -> Result<Response<ProposeResponse>, Status> {
        self.check_metadata(&request)?;
        dnc_tls::only(&permission::DECIDE, dnc_tls::peer(request.extensions()))?;
        let RemoveVoterRequest { voter, limit_ms } = request.into_inner();
        self.change_voter(voter, VoterChange::Remove, limit_ms).await
    }
}

/// This voter's clock, milliseconds since 1970; 0 if it says that it is before that.
fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(0))
}

/// What a proposal would do. What is no change must not reach the log: it would stop every replica that applies it.
fn read_change(encoded: &[u8]) -> Result<Change, Status> {
    if encoded.len() > MAX_CHANGE_BYTES {
        return Err(Status::invalid_argument(format!(
            "the change has {} bytes, but the limit is {MAX_CHANGE_BYTES}",
            encoded.len()
        )));
    }
    match codec::decode(encoded).map(|change: Change| change.bare().1) {
        Err(error) => Err(Status::invalid_argument(format!("failed to decode the change: {error}"))),
        // Its cluster id must be the one that the voters agreed on.
        Ok(Change::Found(_)) => Err(Status::invalid_argument("only the meta group itself can bootstrap a cluster")),
        Ok(change) => Ok(change),
    }
}

// === impl Watcher ===

impl Watcher {
    fn enter(inner: &Arc<Inner>, router: Option<Following>) -> Result<Self, Status> {
        let watcher = Self { inner: Arc::clone(inner), _router: router };
        let before = inner.watchers.fetch_add(1, Ordering::Relaxed);
        inner.show_watchers();
        if before >= MAX_WATCHERS {
            return Err(Status::resource_exhausted("too many watchers; try another voter"));
        }
        Ok(watcher)
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.inner.watchers.fetch_sub(1, Ordering::Relaxed);
        self.inner.show_watchers();
    }
}

// === impl Inner ===

impl Inner {
    fn show_watchers(&self) {
        let watchers = self.watchers.load(Ordering::Relaxed);
        metrics::gauge!("dnc_meta_watchers", "voter" => self.me.voter.to_string()).set(watchers as f64);
    }
}
