//! A meta voter's gRPC service. It always serves the voter's identity. Once the Raft group is running, it also serves
//! proposals, catalog watches and voter status.
//!
//! An *incarnation* is the random ID of a data directory.

mod permission;
mod voters;

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dnc_consensus::{DiskMonitor, Group, WriteError};
use dnc_core::base::ids::{NodeId, RequestId};
use dnc_core::base::release::Release;
use dnc_core::catalog::{CatalogRejection, Change, Decision};
use dnc_core::codec;
use dnc_meta_client::{VoterChange, format_cluster_id, release_to_proto};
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

use crate::bootstrap::member::voter_of;
use crate::bootstrap::peers::{PeerClients, to_hex};
use crate::bootstrap::{Bootstrap, Identity};
use crate::options::{Options, Voter};
use crate::published_catalog::PublishedCatalog;
use crate::rebalancer;
use crate::routers::{RouterGuard, RouterTracker};

/// The limit of concurrent proposals on this voter.
const MAX_PROPOSALS: usize = 256;
/// Enough for every node and router of a large cluster.
const MAX_WATCHERS: usize = 4_096;
const MAX_CHANGE_BYTES: usize = 1 << 20;
/// Caps the commit timeout that a client requests.
const MAX_COMMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The service of one voter. Clones share it.
#[derive(Clone)]
pub(crate) struct Service {
    inner: Arc<Inner>,
}

struct Inner {
    me: Identity,
    voters: Vec<Voter>,
    /// Whether this voter deliberately accepts unauthenticated connections.
    allows_unauthenticated: bool,
    zone: String,
    peers: PeerClients,
    /// Set once the voter has bootstrapped or joined a cluster.
    bootstrap: OnceLock<Bootstrap>,
    /// Set once the Raft group is running.
    group: OnceLock<(Group, Arc<PublishedCatalog>)>,
    disk: DiskMonitor,
    /// For connections to nodes.
    tls: Tls,
    proposals: Semaphore,
    watchers: AtomicUsize,
    /// The watchers that are routers.
    routers: Arc<RouterTracker>,
    /// Closes the watch streams, which would otherwise never end.
    stop: CancellationToken,
}

/// Counts a watcher until its stream is dropped.
struct WatcherGuard {
    inner: Arc<Inner>,
    _router: Option<RouterGuard>,
}

// === impl Service ===

impl Service {
    pub(crate) fn new(
        me: Identity,
        options: &Options,
        peers: PeerClients,
        disk: DiskMonitor,
        tls: Tls,
        stop: CancellationToken,
    ) -> Self {
        Self {
            inner: Arc::new(Inner {
                me,
                voters: options.voters.clone(),
                allows_unauthenticated: options.is_open,
                zone: options.zone.clone(),
                peers,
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

    /// Wraps the service for tonic.
    pub(crate) fn server(&self) -> MetaServiceServer<Self> {
        MetaServiceServer::new(self.clone())
    }

    /// Starts reporting the cluster to peers. `bootstrap` must already be on disk.
    pub(crate) fn set_bootstrap(&self, bootstrap: Bootstrap) {
        self.inner.bootstrap.set(bootstrap).expect("a voter bootstraps once");
    }

    /// Starts accepting proposals and watches.
    pub(crate) fn start_serving(&self, group: Group, published: Arc<PublishedCatalog>) {
        let opened = self.inner.group.set((group, published)).is_ok();
        assert!(opened, "a voter starts serving only once");
    }

    fn group(&self) -> Result<&(Group, Arc<PublishedCatalog>), Status> {
        self.inner.group.get().ok_or_else(|| Status::unavailable("this voter has not joined the meta group yet"))
    }

    /// The disk's problem, or an empty string if it is healthy.
    fn disk_error(&self) -> String {
        self.inner.disk.problem().unwrap_or_default()
    }

    /// Rejects clients from another cluster. `theirs` is empty if the client does not know its cluster yet.
    fn check_cluster(&self, theirs: &str) -> Result<(), Status> {
        let Some(bootstrap) = self.inner.bootstrap.get() else {
            return Ok(());
        };
        let ours = format_cluster_id(bootstrap.cluster);
        if theirs.is_empty() || theirs == ours {
            return Ok(());
        }
        // Truncate client input before echoing it.
        let theirs: String = theirs.chars().take(32).collect();
        Err(Status::failed_precondition(format!(
            "this voter belongs to cluster {ours}, but the client belongs to cluster {theirs}"
        )))
    }

    /// Rejects clients from another cluster or without a common protocol version.
    fn check_metadata<T>(&self, request: &Request<T>) -> Result<(), Status> {
        let theirs = match request.metadata().get(PROTOCOL_KEY).map(|versions| versions.to_str().unwrap_or("")) {
            None => ProtocolVersions::IMPLICIT,
            Some(text) => text
                .parse::<ProtocolVersions>()
                .map_err(|error| Status::invalid_argument(format!("{PROTOCOL_KEY}: {error}")))?,
        };
        ProtocolVersions::OURS.common(theirs).map_err(|error| Status::failed_precondition(error.to_string()))?;
        match request.metadata().get(CLUSTER_KEY) {
            None => Ok(()),
            Some(value) => self.check_cluster(value.to_str().unwrap_or("(unreadable)")),
        }
    }

    /// A voter's service address, or an empty string if the ID is not configured.
    fn address_of(&self, voter: u64) -> String {
        let entry = self.inner.voters.iter().find(|entry| entry.id == voter);
        entry.map_or(String::new(), |entry| entry.service.clone())
    }

    /// Verifies that the `lost` nodes are unreachable, since the proposer of a recovery may only be partitioned from
    /// them. Returns `None` to proceed, or else the outcome for the client.
    ///
    /// It first commits a no-op to confirm leadership, so that the check is not stale and the recovery is not left in
    /// the log of a voter without a quorum.
    async fn check_recovery(
        &self,
        group: &Group,
        published: &PublishedCatalog,
        recovery: RequestId,
        lost: &BTreeSet<NodeId>,
        timeout: Duration,
    ) -> Result<Option<Outcome>, Status> {
        if let Err(error) = group.write(codec::encode(&Change::Read), timeout).await {
            return self.record_outcome(Err(error)).map(Some);
        }
        let Some(node) =
            rebalancer::find_reachable_lost_node(&published.catalog(), recovery, lost, &self.inner.tls).await
        else {
            return Ok(None);
        };
        let reason = CatalogRejection::InvalidRecovery(format!(
            "node {node} is reachable from the meta group, so it is not lost"
        ));
        self.record_outcome(Ok(codec::encode(&Decision::Rejected(reason)))).map(Some)
    }

    fn record_outcome(&self, result: Result<Vec<u8>, WriteError>) -> Result<Outcome, Status> {
        let (label, outcome) = match result {
            Ok(reply) => {
                let is_rejected = matches!(codec::decode(&reply), Ok(Decision::Rejected(_)));
                let label = if is_rejected { "refused" } else { "done" };
                (label, Ok(Outcome::Decision(reply)))
            }
            Err(WriteError::NotLeader { leader }) => {
                let leader = leader.map_or(String::new(), |leader| self.address_of(voter_of(leader)));
                ("not_leader", Ok(Outcome::NotLeader(leader)))
            }
            Err(WriteError::Unknown(reason)) => ("unknown", Ok(Outcome::Unknown(reason))),
            Err(error @ WriteError::TooLarge { .. }) => ("invalid", Err(Status::invalid_argument(error.to_string()))),
            Err(error @ WriteError::ReadOnly(_)) => ("held", Err(Status::resource_exhausted(error.to_string()))),
            Err(error @ WriteError::Stopped) => ("stopped", Err(Status::unavailable(error.to_string()))),
        };
        self.count_proposal(label);
        outcome
    }

    fn count_proposal(&self, outcome: &'static str) {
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
        let (_, extensions, request) = request.into_parts();
        let change = decode_change(&request.change).inspect_err(|_| self.count_proposal("invalid"))?;
        if let Some(peer) = dnc_tls::peer(&extensions) {
            permission::check(&change, &published.catalog(), peer)
                .inspect_err(|_| self.count_proposal("not_permitted"))?;
        }
        let _permit = self.inner.proposals.try_acquire().map_err(|_| {
            self.count_proposal("overloaded");
            Status::resource_exhausted("too many concurrent proposals; retry later")
        })?;
        let timeout = Duration::from_millis(request.limit_ms.into()).min(MAX_COMMIT_TIMEOUT);
        if let Change::Recover { id, lost, .. } = &change
            && let Some(outcome) = self.check_recovery(group, published, *id, lost, timeout).await?
        {
            return Ok(Response::new(ProposeResponse { outcome: Some(outcome) }));
        }
        let result = group.write(request.change, timeout).await;
        let outcome = self.record_outcome(result.map(|(_, reply)| reply))?;
        Ok(Response::new(ProposeResponse { outcome: Some(outcome) }))
    }

    async fn watch(&self, request: Request<WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let (_, published) = self.group()?;
        self.check_metadata(&request)?;
        let peer = request.extensions().get::<ConnectionInfo>().and_then(|info| info.address);
        let request = request.into_inner();
        self.check_cluster(&request.cluster)?;
        let router = request.router.and_then(|router| self.inner.routers.register(router, peer));
        let watcher = WatcherGuard::acquire(&self.inner, router)?;
        let updates = published.watch_after(request.revision);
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
                    .map(|(id, incarnation)| WireVoter { id: *id, incarnation: to_hex(*incarnation) });
                (format_cluster_id(bootstrap.cluster), voters.collect())
            }
        };
        let (members_at, members) = self.members().unzip();
        let members = members.unwrap_or_default();
        Ok(Response::new(HelloResponse {
            voter: me.voter,
            incarnation: to_hex(me.incarnation),
            cluster,
            voters,
            members_at,
            members,
            ailment: self.disk_error(),
            runs: Some(release_to_proto(&Release::current())),
            level: self.inner.group.get().map_or(0, |(_, published)| published.catalog().level),
            routers: self.inner.routers.to_proto(),
            configured: self.configured().collect(),
            now_ms: now_ms(),
            addresses: self.inner.voters.iter().map(|voter| voter.service.clone()).collect(),
            certificate_ends_ms: self.inner.tls.expires_at_ms(),
            is_open: self.inner.allows_unauthenticated,
            zone: self.inner.zone.clone(),
        }))
    }

    async fn voters(&self, request: Request<VotersRequest>) -> Result<Response<VotersResponse>, Status> {
        self.check_metadata(&request)?;
        Ok(Response::new(self.voter_statuses().await?))
    }

    async fn replace_voter(&self, request: Request<ReplaceVoterRequest>) -> Result<Response<ProposeResponse>, Status> {
        self.check_metadata(&request)?;
        dnc_tls::require_role(&permission::PROPOSE_ROLES, dnc_tls::peer(request.extensions()))?;
        let ReplaceVoterRequest { voter, limit_ms } = request.into_inner();
        self.change_voter(voter, VoterChange::Replace, limit_ms).await
    }

    async fn add_voter(&self, request: Request<AddVoterRequest>) -> Result<Response<ProposeResponse>, Status> {
        self.check_metadata(&request)?;
        dnc_tls::require_role(&permission::PROPOSE_ROLES, dnc_tls::peer(request.extensions()))?;
        let AddVoterRequest { voter, limit_ms } = request.into_inner();
        self.change_voter(voter, VoterChange::Add, limit_ms).await
    }

    async fn remove_voter(&self, request: Request<RemoveVoterRequest>) -> Result<Response<ProposeResponse>, Status> {
        self.check_metadata(&request)?;
        dnc_tls::require_role(&permission::PROPOSE_ROLES, dnc_tls::peer(request.extensions()))?;
        let RemoveVoterRequest { voter, limit_ms } = request.into_inner();
        self.change_voter(voter, VoterChange::Remove, limit_ms).await
    }
}

/// This voter's Unix time in milliseconds, or 0 if its clock is before 1970.
fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since_epoch| u64::try_from(since_epoch.as_millis()).unwrap_or(0))
}

/// Decodes and validates a proposal. An undecodable one must not reach the log, where it would stop every replica that
/// applies it.
fn decode_change(encoded: &[u8]) -> Result<Change, Status> {
    if encoded.len() > MAX_CHANGE_BYTES {
        return Err(Status::invalid_argument(format!(
            "the change has {} bytes, but the limit is {MAX_CHANGE_BYTES}",
            encoded.len()
        )));
    }
    match codec::decode(encoded).map(|change: Change| change.into_parts().1) {
        Err(error) => Err(Status::invalid_argument(format!("failed to decode the change: {error}"))),
        // Only the voters may propose this, because it must contain the cluster ID that they agreed on.
        Ok(Change::Bootstrap(_)) => Err(Status::invalid_argument("only the meta group itself can bootstrap a cluster")),
        Ok(change) => Ok(change),
    }
}

// === impl WatcherGuard ===

impl WatcherGuard {
    fn acquire(inner: &Arc<Inner>, router: Option<RouterGuard>) -> Result<Self, Status> {
        let watcher = Self { inner: Arc::clone(inner), _router: router };
        let before = inner.watchers.fetch_add(1, Ordering::Relaxed);
        inner.update_watcher_gauge();
        if before >= MAX_WATCHERS {
            return Err(Status::resource_exhausted("too many watchers; try another voter"));
        }
        Ok(watcher)
    }
}

impl Drop for WatcherGuard {
    fn drop(&mut self) {
        self.inner.watchers.fetch_sub(1, Ordering::Relaxed);
        self.inner.update_watcher_gauge();
    }
}

// === impl Inner ===

impl Inner {
    fn update_watcher_gauge(&self) {
        let watchers = self.watchers.load(Ordering::Relaxed);
        metrics::gauge!("dnc_meta_watchers", "voter" => self.me.voter.to_string()).set(watchers as f64);
    }
}
