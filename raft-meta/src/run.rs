//! The life of a voter.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use dnc_consensus::{Disk, Group, GroupId, Host, NodeId, Peers, Role, Store};
use dnc_core::catalog::Founding;
use dnc_data_dir::Owner;
use dnc_meta_client::nodes;
use dnc_tls::{Peer, Port, Role as TlsRole, Tls};
use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tracing::{info, warn};

use crate::bootstrap::ask::{self, Others};
use crate::bootstrap::member::voter_of;
use crate::bootstrap::{self, BootstrapError, Identity, Joined, Refused};
use crate::error::Error;
use crate::feature_level;
use crate::issuer::{Issuer, IssuerService};
use crate::machine::CatalogMachine;
use crate::options::{Options, Voter};
use crate::published_catalog::PublishedCatalog;
use crate::rebalancer;
use crate::reconcile::{self, LocalVoter};
use crate::service::Service;
use crate::voters::{self, mismatch::ConfigMismatch};

/// Whether the replica lives and whether a leader is known is looked at this often.
const TICK: Duration = Duration::from_millis(100);
/// Whether the group has gone on without this data folder is asked this often.
const ASK: Duration = Duration::from_secs(5);
/// Time for another voter to take the leadership over.
const HAND_OVER: Duration = Duration::from_secs(1);
/// Time for calls in progress to end when the voter stops.
const DRAIN: Duration = Duration::from_secs(2);
/// Time for the group to stop after that.
const SHUTDOWN: Duration = Duration::from_secs(2);
/// Calls in progress on one connection.
const MAX_STREAMS: u32 = 1_024;
/// A silent connection is asked this often whether it lives, and has as long to answer.
const KEEPALIVE: Duration = Duration::from_secs(5);

/// Where a voter listens. Bound by the caller, who may want to know the ports.
#[derive(Debug)]
pub struct Listeners {
    /// For nodes, routers, and the other voters' bootstrap.
    pub service: TcpListener,
    /// For the other voters' Raft.
    pub raft: TcpListener,
    /// How both are secured, and the connections that the voter opens.
    pub tls: Tls,
    /// By what other processes get their certificates here; they have them from elsewhere if there is none.
    pub issuer: Option<Issuer>,
}

/// Who calls a voter: the others, nodes and routers.
const CALLERS: &[TlsRole] = &[TlsRole::Meta, TlsRole::Node, TlsRole::Router, TlsRole::Operator];

/// Where the other voters' Raft listens, and how connections with them are secured.
struct VoterAddresses(Vec<Voter>, Tls);

/// How one life of a voter ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// It was told to stop.
    Stopped,
    /// Its store takes no writes any more, and will once it is opened anew.
    Anew,
}

/// What the parts of a voter's life share.
struct Voting<'a> {
    options: &'a Options,
    tls: &'a Tls,
    disk: &'a Disk,
    me: Identity,
    others: &'a Others,
    service: &'a Service,
    ready: &'a watch::Sender<bool>,
    /// Cancelled when the voter is to stop.
    stop: &'a CancellationToken,
    /// Cancelled by whoever notices first that the voter ends; after the leadership was handed over.
    ending: &'a CancellationToken,
}

type Serving = JoinHandle<Result<(), tonic::transport::Error>>;

/// Runs a voter until `stop`, or until it cannot go on. `ready` becomes true when a leader is known
/// and the cluster is founded, and false again when the voter is to stop; `disk` says how its disk is. Then it hands the
/// leadership over, if it has it. Returns at most five seconds after `stop`.
///
/// The data folder must be this voter's: see [`owner`].
pub fn run(
    options: Options,
    listeners: Listeners,
    disk: Disk,
    ready: watch::Sender<bool>,
    stop: CancellationToken,
) -> BoxFuture<'static, Result<(), Error>> {
    // Boxed, so that the code of all that this does is made in this crate, once, and not in each that calls it.
    Box::pin(run_on(options, listeners, disk, ready, stop))
}

async fn run_on(
    options: Options,
    listeners: Listeners,
    disk: Disk,
    ready: watch::Sender<bool>,
    stop: CancellationToken,
) -> Result<(), Error> {
    options.check()?;
    while live(&options, listeners.try_clone()?, &disk, &ready, &stop).await? == End::Anew {}
    Ok(())
}

/// One life of the voter: from the opening of its store until it is told to stop, or has room again after it had none.
async fn live(
    options: &Options,
    listeners: Listeners,
    disk: &Disk,
    ready: &watch::Sender<bool>,
    stop: &CancellationToken,
) -> Result<End, Error> {
    let Some(opened) = stop.run_until_cancelled(open(options, disk)).await else { return Ok(End::Stopped) };
    let (store, me, kept) = opened?;
    let closing = store.closing();
    // Ends all that is started from here on, also when the caller drops this future.
    let ending = CancellationToken::new();
    let _end = ending.clone().drop_guard();
    let tls = &listeners.tls;
    let others = Others::of(me, &options.voters, tls).map_err(Error::Bootstrap)?;
    let service = Service::new(me, options, others.clone(), disk.clone(), tls.clone(), ending.clone());
    if let Some(joined) = &kept {
        // Before anybody can ask: who has bootstrapped never says that it has not.
        service.bootstrapped(joined.bootstrap.clone());
    }
    let serving = serve(listeners.service, tls, &service, listeners.issuer.as_ref(), ending.clone())?;
    let voter = Voting { options, tls, disk, me, others: &others, service: &service, ready, stop, ending: &ending };
    let lived = voter.live(store, kept, listeners.raft).await;
    ready.send_replace(false);
    ending.cancel();
    let served = drain(serving).await;
    let end = lived?;
    served?;
    // The service holds the group.
    drop(service);
    if end == End::Anew && !closing.closed(SHUTDOWN * 2).await {
        return Err(Error::NotClosed);
    }
    Ok(end)
}

/// Opens the data folder: who this voter is, and how it came to its cluster at an earlier start.
async fn open(options: &Options, disk: &Disk) -> Result<(Store, Identity, Option<Joined>), Error> {
    let store = disk.open_store(&options.data_dir, &options.disk).await?;
    let id = options.id;
    spawn_blocking(move || {
        let me = bootstrap::identity(&store, id).map_err(BootstrapError::from)?;
        let kept = bootstrap::kept(&store).map_err(BootstrapError::from)?;
        Ok((store, me, kept))
    })
    .await?
}

/// Serves callers and peers; at first it answers no more than who this voter is.
fn serve(
    listener: TcpListener,
    tls: &Tls,
    service: &Service,
    issuer: Option<&Issuer>,
    ending: CancellationToken,
) -> Result<Serving, Error> {
    let listen = |source| Error::Listen { what: "the meta service", source };
    listener.set_nonblocking(true).map_err(listen)?;
    let listener = tokio::net::TcpListener::from_std(listener).map_err(listen)?;
    let desk = issuer.map(IssuerService::new);
    let incoming = match &desk {
        None => tls.incoming(listener, Port::Internal(CALLERS)),
        Some(desk) => {
            let (incoming, strangers) = tls.incoming_and_strangers(listener, CALLERS);
            tokio::spawn(desk.clone().serve_strangers(strangers, ending.clone()));
            incoming
        }
    };
    let router = Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
        .max_concurrent_streams(MAX_STREAMS)
        // After a pause many calls wait here that their callers have given up since: no reason to close the connection.
        .http2_max_pending_accept_reset_streams(Some(MAX_STREAMS as usize))
        .add_service(service.server())
        .add_optional_service(desk.as_ref().map(IssuerService::server));
    Ok(tokio::spawn(async move {
        // A voter that nobody can reach must not go on as if it were well.
        let _end = ending.clone().drop_guard();
        router.serve_with_incoming_shutdown(incoming, ending.cancelled()).await
    }))
}

/// Lets calls in progress end, for a while.
async fn drain(mut serving: Serving) -> Result<(), Error> {
    match timeout(DRAIN, &mut serving).await {
        Ok(served) => served?.map_err(Error::Serve),
        Err(_) => {
            warn!("meta service requests did not finish in time; aborting them");
            serving.abort();
            Ok(())
        }
    }
}

// === impl Listeners ===

impl Listeners {
    /// The same sockets once more: each life of a voter listens on them.
    fn try_clone(&self) -> Result<Listeners, Error> {
        let listen = |source| Error::Listen { what: "the meta voter", source };
        Ok(Listeners {
            service: self.service.try_clone().map_err(listen)?,
            raft: self.raft.try_clone().map_err(listen)?,
            tls: self.tls.clone(),
            issuer: self.issuer.clone(),
        })
    }
}

// === impl Voting ===

impl Voting<'_> {
    /// Joins the meta group, takes part in it until the end, and leaves it in order.
    async fn live(&self, store: Store, kept: Option<Joined>, raft: TcpListener) -> Result<End, Error> {
        let joining = self.stop.run_until_cancelled(self.join(&store, kept));
        let Some(Some(joined)) = self.ending.run_until_cancelled(joining).await else {
            return Ok(End::Stopped);
        };
        let joined = joined?;
        let host = Host::new(
            store,
            joined.bootstrap.cluster_id(),
            joined.bootstrap.member(self.me),
            Arc::new(VoterAddresses(self.options.voters.clone(), self.tls.clone())),
            self.options.raft.clone(),
        )?;
        let part = async {
            let broken = self.take_part(&host, raft, &joined).await;
            if host.store().disk().lacks_room() {
                // What it knows can still be asked of it. It begins anew once there is room.
                std::future::pending().await
            }
            broken
        };
        let lived = tokio::select! {
            lived = self.ending.run_until_cancelled(part) => lived.unwrap_or(Ok(())).map(|()| End::Stopped),
            () = self.leave(&host) => Ok(End::Stopped),
            () = self.watch_disk(&host) => Ok(End::Anew),
        };
        // The service drains while the group stops.
        self.ending.cancel();
        host.shutdown(SHUTDOWN).await;
        lived
    }

    /// Returns when there is room again for a store that takes no writes since there was none.
    async fn watch_disk(&self, host: &Host) {
        let voter = self.options.id;
        let tell = |ill: bool| {
            metrics::gauge!("dnc_meta_disk_ill", "voter" => voter.to_string()).set(f64::from(u8::from(ill)));
        };
        self.disk.watch(host, &format!("voter {voter}"), &self.options.disk, tell).await;
        info!(voter, "disk space is available again; reopening the store");
    }

    /// Waits until the voter is to stop, says that it is not ready any more, and hands the leadership over.
    async fn leave(&self, host: &Host) {
        self.stop.cancelled().await;
        self.ready.send_replace(false);
        if let Some(group) = host.group(GroupId::META).filter(Group::is_leader) {
            let taken_over = group.hand_over(HAND_OVER).await;
            info!(voter = self.options.id, taken_over, "attempted to transfer leadership of the meta group");
        }
    }

    /// Finds out which cluster this voter belongs to; on disk when it returns.
    async fn join(&self, store: &Store, kept: Option<Joined>) -> Result<Joined, BootstrapError> {
        let joined = self.recall_or_settle(store, kept).await?;
        let (folder, voter, cluster) =
            (self.options.data_dir.clone(), Owner::Voter(self.options.id), joined.bootstrap.cluster_id());
        spawn_blocking(move || dnc_data_dir::write(&folder, voter, cluster)).await.ok();
        Ok(joined)
    }

    async fn recall_or_settle(&self, store: &Store, kept: Option<Joined>) -> Result<Joined, BootstrapError> {
        if let Some(joined) = kept {
            return Ok(joined);
        }
        let joined = ask::settle(self.me, &self.options.voters, self.others, self.ready).await?;
        self.others.check_level().await?;
        bootstrap::keep(store, &joined)?;
        self.service.bootstrapped(joined.bootstrap.clone());
        Ok(joined)
    }

    /// Returns only if something breaks.
    async fn take_part(&self, host: &Host, raft: TcpListener, joined: &Joined) -> Result<(), Error> {
        let bootstrap = &joined.bootstrap;
        let published = Arc::new(PublishedCatalog::new(self.options.id));
        let machine = Arc::new(CatalogMachine::new(Arc::clone(&published)));
        let started = host.start_group(GroupId::META, machine).await;
        let group = started.map_err(|error| published.too_old().map_or_else(|| error.into(), Error::TooOld))?;
        let (cluster, member) = (bootstrap.cluster_id(), bootstrap.member(self.me));
        info!(voter = self.options.id, %cluster, member, "joined the meta group");
        let founding = Founding {
            cluster: bootstrap.cluster,
            log_key: rand::random(),
            shards: self.options.shards,
            replication: self.options.replication,
            initial_nodes: self.options.initial_nodes,
        };
        let work = async {
            // Every founder does, with the same list, so it does not matter who is first. Who came later is sent the members.
            if member == self.options.id {
                group.initialize(bootstrap.ids()).await.map_err(Error::Initialize)?;
            }
            self.service.open(group.clone(), Arc::clone(&published));
            let seat = LocalVoter { group: &group, published: &published };
            let (dial, care) = (nodes::tcp(self.tls), self.options.care());
            let founds = reconcile::run(&group, &published, &founding);
            let raises = feature_level::run(&group, &published, self.service, self.options.is_one_process);
            tokio::join!(founds, rebalancer::run(&seat, &dial, care), voters::run(&group), raises);
            Ok(())
        };
        tokio::select! {
            served = host.serve(raft) => Ok(served?),
            worked = work => worked,
            stopped = self.watch_over(&group, &published, joined) => Err(stopped),
        }
    }

    /// Says when the voter is ready; returns when its replica has given up, or does not belong to the group any more: nobody
    /// tells it, so it asks.
    async fn watch_over(&self, group: &Group, published: &PublishedCatalog, joined: &Joined) -> Error {
        let configured: BTreeSet<u64> = self.options.voters.iter().map(|voter| voter.id).collect();
        let mut misfit = ConfigMismatch::default();
        let mut asked: Option<Instant> = None;
        loop {
            if asked.is_none_or(|at| at.elapsed() >= ASK) {
                let answers = self.others.ask().await;
                let voter = self.options.id;
                if let Some(refused) = bootstrap::gone(self.me, joined, &answers) {
                    return Error::Bootstrap(refused.into());
                }
                if let Some((_, members)) = self.service.members() {
                    let found = ConfigMismatch::of(&configured, &members);
                    if found != misfit {
                        found.log(voter);
                        misfit = found;
                    }
                }
                if let Some(theirs) = bootstrap::others_cluster(joined, &answers) {
                    let cluster = joined.bootstrap.cluster_id();
                    return Error::Bootstrap(Refused::OtherCluster { voter, cluster, theirs }.into());
                }
                asked = Some(Instant::now());
            }
            let status = group.status();
            if let Some(too_old) = published.too_old() {
                return too_old.into();
            }
            if status.role == Role::Stopped {
                let why = status.failure.unwrap_or_else(|| "it was shut down".to_owned());
                return Error::ReplicaStopped(why);
            }
            if !self.stop.is_cancelled()
                && !*self.ready.borrow()
                && status.leader.is_some()
                && published.catalog().founding.is_some()
            {
                info!(voter = self.options.id, leader = status.leader.map(voter_of), "meta voter is ready");
                self.ready.send_replace(true);
            }
            sleep(TICK).await;
        }
    }
}

// === impl VoterAddresses ===

impl Peers for VoterAddresses {
    fn address(&self, node: NodeId) -> Option<String> {
        self.0.iter().find(|voter| voter.id == voter_of(node)).map(|voter| voter.raft.clone())
    }

    fn tls(&self) -> (Tls, TlsRole) {
        (self.1.clone(), TlsRole::Meta)
    }

    /// One that is not in this voter's list may be a member all the same, and lists decide nothing.
    fn is(&self, node: NodeId, peer: &Peer) -> bool {
        self.address(node).is_none_or(|address| peer.is_at(&address))
    }
}
