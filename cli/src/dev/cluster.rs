//! The parts of the cluster and their wiring.

use std::future::Future;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use dnc_consensus::Disk;
use dnc_data_dir::Owner;
use dnc_meta::owner;
use dnc_router::AuditOptions;
use dnc_tls::Tls;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::listen::{Bound, bind_loopback};
use crate::recorder::Metrics;
use crate::secret_key;

const VOTERS: u64 = 3;
const NODES: u64 = 3;

/// All parts, running.
pub struct Cluster {
    parts: JoinSet<(String, Result<()>)>,
    ready: Vec<(String, watch::Receiver<bool>)>,
    stop: CancellationToken,
    /// Stops voters and nodes, once the router has given them its last counts and records.
    after_router: CancellationToken,
}

/// Sockets of a voter or a node.
struct Sockets {
    service: Bound,
    raft: Bound,
}

impl Cluster {
    /// Starts all parts. Sockets are bound first, so that everybody's address is known before anybody starts; they are
    /// others at each start, and the parts tell each other. `router` has the settings that the wiring does not decide.
    pub fn start(
        folder: &Path,
        router: dnc_router::Options,
        grpc: TcpListener,
        http: TcpListener,
        metrics: Metrics,
        stop: &CancellationToken,
    ) -> Result<Self> {
        let listeners = dnc_router::Listeners { grpc, http, integrations: Default::default(), tls: Tls::clear() };
        Self::start_on(folder, router, listeners, metrics, stop)
    }

    /// The same with all of the router's listeners.
    pub fn start_on(
        folder: &Path,
        router: dnc_router::Options,
        listeners: dnc_router::Listeners,
        metrics: Metrics,
        stop: &CancellationToken,
    ) -> Result<Self> {
        let mut cluster = Self {
            parts: JoinSet::new(),
            ready: Vec::new(),
            stop: stop.clone(),
            after_router: CancellationToken::new(),
        };
        let sockets = (1..=VOTERS).map(|id| Ok((id, Sockets::bind()?))).collect::<Result<Vec<_>>>()?;
        let meta: Vec<String> = sockets.iter().map(|(_, sockets)| sockets.service.address.to_string()).collect();
        let voters: Vec<dnc_meta::Voter> = sockets.iter().map(|(id, sockets)| sockets.voter(*id)).collect();

        for (id, Sockets { service, raft }) in sockets {
            let folder = part_folder(folder, &format!("meta-{id}"))?;
            owner::check(&folder, Owner::Voter(id))?;
            let options =
                dnc_meta::Options { is_one_process: true, ..dnc_meta::Options::new(id, folder, voters.clone()) };
            let listeners =
                dnc_meta::Listeners { service: service.listener, raft: raft.listener, tls: Tls::clear(), issuer: None };
            cluster.part(format!("meta voter {id}"), |ready, stop| async move {
                match dnc_meta::run(options, listeners, Disk::default(), ready.clone(), stop.clone()).await {
                    // The others go on without it, at the next start too.
                    Err(removed) if removed.is_removal() => {
                        warn!("{:#}", anyhow!(removed));
                        ready.send_replace(true);
                        stop.cancelled().await;
                        Ok(())
                    }
                    ended => Ok(ended?),
                }
            });
        }
        for id in 1..=NODES {
            let Sockets { service, raft } = Sockets::bind()?;
            let data_dir = part_folder(folder, &format!("node-{id}"))?;
            owner::check(&data_dir, Owner::Node(None))?;
            let options = dnc_node::Options {
                data_dir,
                advertise: service.address.to_string(),
                advertise_raft: raft.address.to_string(),
                zone: format!("zone-{id}"),
                meta: meta.clone(),
                ..dnc_node::Options::default()
            };
            let listeners = dnc_node::Listeners { service: service.listener, raft: raft.listener, tls: Tls::clear() };
            cluster.part(format!("node {id}"), |ready, stop| async move {
                Ok(dnc_node::run(options, listeners, Disk::default(), ready, stop).await?)
            });
        }
        let options = dnc_router::Options {
            meta,
            spool_dir: part_folder(folder, "spool")?,
            secret_key_file: secret_key::file(folder, "secret.key")?,
            // Webhooks may go to what a developer runs on the same machine.
            events: dnc_router::EventOptions {
                private_targets: vec!["127.0.0.0/8".parse()?, "::1/128".parse()?],
                ..Default::default()
            },
            ..router
        };
        let (stop, then_the_others) = (stop.clone(), cluster.after_router.clone().drop_guard());
        cluster.part("router".into(), |ready, _| async move {
            let _then_the_others = then_the_others;
            Ok(dnc_router::run(options, listeners, metrics, ready, stop).await?)
        });
        Ok(cluster)
    }

    /// Waits until all parts are ready: true. False if it is to stop before. A part that ends, or one that is not ready
    /// in time, is an error.
    pub async fn ready(&mut self, limit: Duration) -> Result<bool> {
        let waited = self.ready.clone();
        let all = async {
            for (_, mut ready) in waited {
                // A part that is gone never becomes ready; that it ended is told below.
                if ready.wait_for(|ready| *ready).await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        };
        tokio::select! {
            () = all => return Ok(true),
            () = self.stop.cancelled() => return Ok(false),
            Some(ended) = self.parts.join_next() => early(ended)?,
            () = tokio::time::sleep(limit) => {}
        }
        let late: Vec<&str> =
            self.ready.iter().filter(|(_, ready)| !*ready.borrow()).map(|(name, _)| name.as_str()).collect();
        bail!("not ready within {} s: {}", limit.as_secs(), late.join(", "))
    }

    /// Waits until all parts have ended. The first that ends by itself ends the others, and is an error.
    pub async fn ended(mut self) -> Result<()> {
        let mut outcome = Ok(());
        while let Some(ended) = self.parts.join_next().await {
            let by_itself = !self.stop.is_cancelled();
            self.stop.cancel();
            if outcome.is_ok() {
                outcome = if by_itself { early(ended) } else { failure(ended) };
            }
        }
        outcome
    }

    fn part<F>(&mut self, name: String, run: impl FnOnce(watch::Sender<bool>, CancellationToken) -> F)
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let (ready, is_ready) = watch::channel(false);
        self.ready.push((name.clone(), is_ready));
        let work = run(ready, self.after_router.clone());
        self.parts.spawn(async move { (name, work.await) });
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Also when it did not get ready: whoever still runs is to end.
        self.stop.cancel();
        self.after_router.cancel();
    }
}

type Ended = Result<(String, Result<()>), tokio::task::JoinError>;

/// A part ended although nobody had told it to.
fn early(ended: Ended) -> Result<()> {
    let (name, done) = ended.context("a cluster component panicked")?;
    match done {
        Ok(()) => Err(anyhow!("{name} stopped unexpectedly")),
        Err(error) => Err(error.context(format!("{name} failed"))),
    }
}

/// A part ended as it was told to; it may have failed at that.
fn failure(ended: Ended) -> Result<()> {
    let (name, done) = ended.context("a cluster component panicked")?;
    done.with_context(|| format!("failed to stop {name}"))
}

/// An audit log with its archive and its key in the data folder.
pub fn audit(folder: &Path) -> Result<AuditOptions> {
    Ok(AuditOptions {
        place: file_url(&part_folder(folder, "audit")?)?,
        key_file: secret_key::file(folder, "audit.key")?,
        ..AuditOptions::default()
    })
}

/// The `file://` URL of an existing directory.
fn file_url(directory: &Path) -> Result<String> {
    let directory = directory.canonicalize().with_context(|| format!("failed to resolve {}", directory.display()))?;
    let escaped = |byte: &u8| {
        if byte.is_ascii_alphanumeric() || *byte == b'/' { char::from(*byte).into() } else { format!("%{byte:02X}") }
    };
    Ok(format!("file://{}", directory.as_os_str().as_encoded_bytes().iter().map(escaped).collect::<String>()))
}

fn part_folder(parent: &Path, name: &str) -> Result<std::path::PathBuf> {
    let folder = parent.join(name);
    std::fs::create_dir_all(&folder)
        .with_context(|| format!("failed to create data directory {}", folder.display()))?;
    Ok(folder)
}

// === impl Sockets ===

impl Sockets {
    fn bind() -> Result<Self> {
        Ok(Self { service: bind_loopback()?, raft: bind_loopback()? })
    }

    fn voter(&self, id: u64) -> dnc_meta::Voter {
        dnc_meta::Voter { id, service: self.service.address.to_string(), raft: self.raft.address.to_string() }
    }
}
