//! Starts a router and stops it: catalog, way to the shards, the two APIs, and a bounded end.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dnc_backup::ContinuousBackup;
use dnc_clock as clock;
use dnc_cluster::{ClusterClient, SharedCluster, actor, can_answer};
use dnc_integrations::{BadSipSettings, HttpPort, Integrations, RespServer, SipServer, Sockets};
use dnc_keyring::Keyring;
use dnc_keyring::api_key::{BadAdminKey, read_key};
use dnc_keyring::secrets::{BadKey, Secrets};
use dnc_meta_client::{CatalogCache, MetaClient, NotOne};
use dnc_pipeline::Mode;
use dnc_pipeline::jwt::{BadJwks, PublicKeys, Tokens};
use dnc_read::route::{ReadPolicy, ShardClient, gossip};
use dnc_server::{HttpApp, grpc, rest, serve_grpc, serve_http};
use dnc_tls::Tls;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic_health::server::HealthReporter;
use tracing::{info, warn};

use crate::integrations::IntegrationRoutes;
use crate::options::{BadOptions, Options};
use crate::services::{Services, Startup};

/// Time for what is under way to end when the router stops.
const SHUTDOWN: Duration = Duration::from_secs(5);
/// Time for what was counted and recorded to be written when the router stops.
const LAST_COUNTS: Duration = Duration::from_secs(2);
/// A router that does not answer by then says why; and again after each longer while.
const NOT_READY_AFTER: Duration = Duration::from_secs(10);
const NOT_READY_AGAIN: Duration = Duration::from_secs(60);

/// Where a router listens.
#[derive(Debug)]
pub struct Listeners {
    /// For gRPC.
    pub grpc: std::net::TcpListener,
    /// For REST, metrics and probes.
    pub http: std::net::TcpListener,
    /// For dialers and phone switches.
    pub integrations: Sockets,
    /// How they are secured, and the connections that the router opens.
    pub tls: Tls,
}

/// Why a router ended.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The settings make no router.
    #[error("invalid router settings")]
    Options(#[from] BadOptions),
    /// The key that providers' keys are encrypted with cannot be read.
    #[error("failed to read the encryption key for provider API keys")]
    Secrets(#[from] BadKey),
    /// The first admin's key cannot be read.
    #[error("failed to load the initial admin API key")]
    AdminKey(#[from] BadAdminKey),
    /// The keys that tokens are signed with cannot be read.
    #[error("failed to load the token signing keys (jwt.jwks)")]
    Jwks(#[from] BadJwks),
    /// The settings of the audit log make no archive.
    #[error("failed to load the audit log settings")]
    Audit(#[from] dnc_audit::Error),
    /// The SIP server cannot start.
    #[error("invalid SIP settings")]
    Sip(#[from] BadSipSettings),
    /// The folder for the files of imports cannot be made.
    #[error("failed to create the spool directory {}", .0.display())]
    Spool(PathBuf, #[source] io::Error),
    /// A listener cannot be used.
    #[error("failed to listen for {0}")]
    Listen(&'static str, #[source] io::Error),
    /// The descriptors for gRPC reflection cannot be read.
    #[error("failed to set up gRPC reflection")]
    Reflection(#[from] tonic_reflection::server::Error),
    /// It was given addresses of several clusters.
    #[error(transparent)]
    Cluster(#[from] NotOne),
    /// A server failed.
    #[error("failed to serve {0}")]
    Serve(&'static str, #[source] Box<dyn std::error::Error + Send + Sync>),
}

/// Runs a router until `stop`, or until one of its servers fails.
///
/// `ready` becomes true when the router knows the catalog, the shards are placed, and a node has told what time it is; from then
/// on it answers. `metrics` writes the process's metrics. Once stopped it takes no new requests and ends
/// within seven seconds, whatever is under way.
pub fn run(
    options: Options,
    listeners: Listeners,
    metrics: rest::Metrics,
    ready: watch::Sender<bool>,
    stop: CancellationToken,
) -> BoxFuture<'static, Result<(), Error>> {
    // Boxed, so that the code of all that this does is made in this crate, once, and not in each that calls it.
    Box::pin(run_on(options, listeners, metrics, ready, stop))
}

async fn run_on(
    options: Options,
    listeners: Listeners,
    metrics: rest::Metrics,
    ready: watch::Sender<bool>,
    stop: CancellationToken,
) -> Result<(), Error> {
    options.check()?;
    let secrets = Secrets::load(&options.secret_key_file)?;
    // Read again for each backup; that it cannot be read is better known now.
    Keyring::load(&options.backup.key_file).map_err(BadKey::from)?;
    let admin_key = read_key(&options.admin_key_file)?;
    let token_keys = match options.jwt.jwks.as_str() {
        "" => None,
        jwks => Some(PublicKeys::open(jwks, &options.jwt.ca_file).await?),
    };
    let tokens = token_keys.clone().map(|keys| Tokens::new(options.jwt.clone(), keys));
    std::fs::create_dir_all(&options.spool_dir).map_err(|why| Error::Spool(options.spool_dir.clone(), why))?;
    initialize_metrics();
    let grpc_listener = listener(listeners.grpc).map_err(|why| Error::Listen("gRPC", why))?;
    let http_listener = listener(listeners.http).map_err(|why| Error::Listen("HTTP", why))?;
    let tls_if = |is_wanted| if is_wanted { listeners.tls.clone() } else { Tls::clear() };
    let (own_tls, resp_tls) = (tls_if(options.integrations.tls), tls_if(options.resp.tls));
    let settings = dnc_integrations::Settings {
        options: options.integrations.clone(),
        resp: options.resp.clone(),
        listeners: listeners.integrations.listeners(own_tls.is_on(), resp_tls.is_on()),
        needs_key: options.authentication == Mode::Required,
        max_packed: options.max_bulk_grpc,
    };
    let Sockets { http: own_listener, resp, sip, sip_tls } = listeners.integrations;
    let own_listener = own_listener.map(listener).transpose().map_err(|why| Error::Listen("the integrations", why))?;
    let sip = SipServer::load(&options.sip, sip, sip_tls, settings.needs_key)?;

    let cache = CatalogCache::new();
    let tls = listeners.tls;
    let meta = MetaClient::over(tls.clone(), options.meta.clone());
    let looked = CancellationToken::new();
    let cluster = {
        let reading = ReadPolicy { hedge: Duration::from_millis(options.hedge_ms), leases: options.lease_reads };
        SharedCluster::from(
            ClusterClient::from(ShardClient::new(meta.clone(), cache.clone(), reading))
                .kept_empty_until(looked.clone()),
        )
    };
    let seeds = options.nodes.clone();
    let known_at = (options.meta.clone(), options.nodes.clone());
    actor::name_router(grpc_listener.local_addr().map_or(0, |address| address.port()));
    let address = grpc_listener.local_addr().map_or_else(|_| "unnamed".into(), |address| address.to_string());
    meta.set_router(&address, || clock::process().off_ms());
    let startup = Startup { secrets, admin_key, tokens, address, predecessor_search: looked.clone() };
    let services = Arc::new(Services::new(cluster.clone(), &options, startup)?);
    let (context, serving) = (&services.context, &services.context.stop);
    let (rpcs, health) = grpc::services(context, &services.all)?;

    let mut servers = JoinSet::new();
    let following = dnc_meta_client::follow(meta.clone(), cache.clone(), serving.clone());
    servers.spawn(async { Ok(following.await?) });
    let mut background: JoinSet<()> = services.all.iter().flat_map(|service| service.tasks(context)).collect();
    background.spawn(gossip::seed(meta, cache.clone(), seeds, serving.clone()));
    background.spawn(services.counters.clone().run(cluster.clone(), serving.clone()));
    background.spawn(look_for_predecessor(Arc::clone(&services), options.expected_cluster()));
    // These outlast the servers: a strict check that is in flight waits for its record.
    let (mut recording, mut change_log) = (JoinSet::new(), JoinSet::new());
    recording.spawn(services.audit.recorder().clone().run());
    recording.spawn(services.events.violations().clone().run());
    change_log.spawn(ContinuousBackup::new(services.backups.clone()).run());
    if let Some(keys) = token_keys {
        background.spawn(keys.follow(serving.clone()));
    }
    background.spawn(say_why_not(cache.clone(), ready.subscribe(), known_at, serving.clone()));
    let integrations = Integrations::new(integration_services(&services, ready.subscribe()), settings);
    background.spawn(tell_ready(cache, services.audit.clone(), looked, ready, health, serving.clone()));

    servers.spawn(serve_grpc(grpc_listener, tls.clone(), rpcs, Arc::clone(context)).map(Ok));
    let app =
        |rest, port| HttpApp { rest, integrations: Some(Arc::new(IntegrationRoutes(integrations.clone(), port))) };
    servers.spawn(
        serve_http(http_listener, tls, app(Some(services.rest(metrics)), HttpPort::Rest), Arc::clone(context)).map(Ok),
    );
    if let Some(listener) = own_listener {
        servers.spawn(serve_http(listener, own_tls, app(None, HttpPort::Own), Arc::clone(context)).map(Ok));
    }
    if let Some(listener) = resp {
        let served = RespServer::run(integrations.clone(), listener, resp_tls);
        servers.spawn(served.map_err(|why| Error::Listen("the Redis protocol", why)));
    }
    if let Some(sip) = sip {
        servers.spawn(sip.run(integrations).map_err(|why| Error::Listen("SIP", why)));
    }

    let failed = tokio::select! {
        () = stop.cancelled() => None,
        Some(ended) = servers.join_next() => Some(ended),
    };
    info!("router shutting down");
    let deadline = Instant::now() + SHUTDOWN;
    serving.cancel();
    services.lists.imports.finish(deadline).await;
    services.lists.syncs.finish(deadline).await;
    let ended = async {
        while servers.join_next().await.is_some() {}
        while background.join_next().await.is_some() {}
        services.events.finish().await;
    };
    if tokio::time::timeout_at(deadline, ended).await.is_err() {
        warn!(limit = ?SHUTDOWN, "shutdown timed out with requests in flight");
    }
    recording.shutdown().await;
    let last = Instant::now() + LAST_COUNTS;
    let logging = async {
        let Some(Ok(log)) = change_log.join_next().await else { return false };
        log.finish(last).await
    };
    let (logged, counted, recorded, published) = tokio::join!(
        logging,
        services.counters.write(&cluster, last),
        services.audit.recorder().finish(last),
        services.events.violations().write(last)
    );
    if !logged {
        warn!("failed to write the last changes to the backup location before shutdown");
    }
    if !published {
        warn!("failed to publish the last violations before shutdown");
    }
    if !counted {
        warn!("failed to write the last counters before shutdown");
    }
    if !recorded {
        warn!("failed to write the last audit records before shutdown; the audit log will show a gap");
    }
    match failed {
        Some(Ok(outcome)) => outcome,
        Some(Err(why)) => Err(Error::Serve("requests", why.into())),
        None => Ok(()),
    }
}

fn integration_services(services: &Services, ready: watch::Receiver<bool>) -> dnc_integrations::Services {
    dnc_integrations::Services {
        pipeline: services.context.pipeline.clone(),
        suppressions: services.opt_outs.suppressions.clone(),
        cluster: services.context.cluster.clone(),
        stop: services.context.stop.clone(),
        ready,
    }
}

async fn look_for_predecessor(services: Arc<Services>, expected: Option<u128>) {
    let Services { context, audit, backups, .. } = &*services;
    let search = backups.look_for_predecessor(expected, audit.archive_owner(), context.predecessor_search.clone());
    context.stop.run_until_cancelled(search).await;
}

/// Starts the metrics that alerts use at zero, so that their first increase is visible.
fn initialize_metrics() {
    dnc_pipeline::telemetry::initialize();
    dnc_cluster::telemetry::initialize();
    dnc_lists::telemetry::initialize();
    dnc_optouts::telemetry::initialize();
    dnc_events::telemetry::initialize();
}

fn listener(listener: std::net::TcpListener) -> io::Result<TcpListener> {
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}

/// Says why the router does not answer yet, now and then, to whoever looks into its log.
async fn say_why_not(
    cache: CatalogCache,
    mut ready: watch::Receiver<bool>,
    (meta, nodes): (Vec<String>, Vec<String>),
    stop: CancellationToken,
) {
    let mut pause = NOT_READY_AFTER;
    loop {
        tokio::select! {
            _ = ready.wait_for(|ready| *ready) => return,
            () = stop.cancelled() => return,
            () = tokio::time::sleep(pause) => pause = NOT_READY_AGAIN,
        }
        let known = cache.get();
        let why = match &known.catalog {
            catalog if catalog.revision == 0 => {
                "no meta voter or node has sent the catalog; check that one is running at these addresses"
            }
            catalog if !can_answer(catalog) => {
                "the shards are not placed yet; the cluster is waiting for its first nodes"
            }
            _ => "no node has reported its clock yet",
        };
        warn!(?meta, ?nodes, "router is not ready: {why}");
    }
}

/// Tells whoever started the router, and health, once it can answer; and when it stops, or the cluster has gone on without it.
async fn tell_ready(
    cache: CatalogCache,
    audit: dnc_audit::Audit,
    looked: CancellationToken,
    ready: watch::Sender<bool>,
    health: HealthReporter,
    stop: CancellationToken,
) {
    grpc::report(&health, false).await;
    let mut revisions = cache.subscribe();
    loop {
        revisions.borrow_and_update();
        if can_answer(&cache.get().catalog) {
            break;
        }
        tokio::select! {
            changed = revisions.changed() => if changed.is_err() { return },
            () = stop.cancelled() => return,
        }
    }
    // Until then nothing is judged.
    if stop.run_until_cancelled(clock::process().is_set()).await.is_none() {
        return;
    }
    if stop.run_until_cancelled(looked.cancelled()).await.is_none() {
        return;
    }
    if stop.run_until_cancelled(audit.wait_open()).await.is_none() {
        return;
    }
    grpc::report(&health, true).await;
    ready.send_replace(true);
    info!(revision = cache.get().catalog.revision, "router ready");
    // Another router may know more, so callers are to go there.
    let _ = stop.run_until_cancelled(cache.too_old()).await;
    ready.send_replace(false);
    grpc::report(&health, false).await;
}
