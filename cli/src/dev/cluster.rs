//! Starts and supervises the components of an in-process cluster: meta voters, nodes and a router.

use std::future::Future;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use dnc_consensus::DiskMonitor;
use dnc_data_dir::Owner;
use dnc_meta::owner;
use dnc_router::AuditOptions;
use dnc_tls::Tls;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::listen::{BoundSocket, bind_loopback};
use crate::recorder::MetricsRenderer;
use crate::secret_key;

/// The voters and nodes of an in-process cluster.
pub struct Backends {
    /// The number of voters, of nodes, and of replicas of each shard.
    pub count: u32,
    pub meta_tls: Tls,
    pub node_tls: Tls,
}

impl Default for Backends {
    fn default() -> Self {
        Self { count: 3, meta_tls: Tls::plaintext(), node_tls: Tls::plaintext() }
    }
}

/// A running in-process cluster.
pub struct DevCluster {
    components: JoinSet<(String, Result<()>)>,
    ready: Vec<(String, watch::Receiver<bool>)>,
    stop: CancellationToken,
    /// Stops the voters and nodes. Canceled after the router exits, so that it can first flush its counters and audit
    /// records to them.
    stop_backends: CancellationToken,
}

/// Sockets of a voter or a node.
struct Sockets {
    service: BoundSocket,
    raft: BoundSocket,
}

impl DevCluster {
    /// Starts all components. Sockets are bound first, so that addresses are known before the components start. The
    /// ports change on every start, and the components advertise them to each other. `router` supplies the settings
    /// that this function does not override.
    pub fn start(
        dir: &Path,
        router: dnc_router::Options,
        grpc: TcpListener,
        http: TcpListener,
        metrics: MetricsRenderer,
        stop: &CancellationToken,
    ) -> Result<Self> {
        let listeners = dnc_router::Listeners { grpc, http, integrations: Default::default(), tls: Tls::plaintext() };
        Self::start_with_listeners(dir, &Backends::default(), router, listeners, metrics, stop)
    }

    /// Like `start`, but takes all of the router's listeners.
    pub fn start_with_listeners(
        dir: &Path,
        backends: &Backends,
        router: dnc_router::Options,
        listeners: dnc_router::Listeners,
        metrics: MetricsRenderer,
        stop: &CancellationToken,
    ) -> Result<Self> {
        let mut cluster = Self {
            components: JoinSet::new(),
            ready: Vec::new(),
            stop: stop.clone(),
            stop_backends: CancellationToken::new(),
        };
        let sockets =
            (1..=u64::from(backends.count)).map(|id| Ok((id, Sockets::bind()?))).collect::<Result<Vec<_>>>()?;
        let meta: Vec<String> = sockets.iter().map(|(_, sockets)| sockets.service.address.to_string()).collect();
        let voters: Vec<dnc_meta::Voter> = sockets.iter().map(|(id, sockets)| sockets.voter(*id)).collect();

        for (id, Sockets { service, raft }) in sockets {
            let dir = create_subdir(dir, &format!("meta-{id}"))?;
            owner::check(&dir, Owner::Voter(id))?;
            let options = dnc_meta::Options {
                is_one_process: true,
                replication: backends.count,
                initial_nodes: backends.count,
                ..dnc_meta::Options::new(id, dir, voters.clone())
            };
            let listeners = dnc_meta::Listeners {
                service: service.listener,
                raft: raft.listener,
                tls: backends.meta_tls.clone(),
                issuer: None,
            };
            cluster.spawn_component(format!("meta voter {id}"), |ready, stop| async move {
                match dnc_meta::run(options, listeners, DiskMonitor::default(), ready.clone(), stop.clone()).await {
                    // This voter was removed. The cluster continues without it, also after a restart.
                    Err(error) if error.is_removal() => {
                        warn!("{:#}", anyhow!(error));
                        ready.send_replace(true);
                        stop.cancelled().await;
                        Ok(())
                    }
                    exit => Ok(exit?),
                }
            });
        }
        for id in 1..=backends.count {
            let Sockets { service, raft } = Sockets::bind()?;
            let data_dir = create_subdir(dir, &format!("node-{id}"))?;
            owner::check(&data_dir, Owner::Node(None))?;
            let options = dnc_node::Options {
                data_dir,
                advertise: service.address.to_string(),
                advertise_raft: raft.address.to_string(),
                zone: format!("zone-{id}"),
                meta: meta.clone(),
                is_one_process: true,
                ..dnc_node::Options::default()
            };
            let listeners =
                dnc_node::Listeners { service: service.listener, raft: raft.listener, tls: backends.node_tls.clone() };
            cluster.spawn_component(format!("node {id}"), |ready, stop| async move {
                Ok(dnc_node::run(options, listeners, DiskMonitor::default(), ready, stop).await?)
            });
        }
        let options = dnc_router::Options {
            meta,
            spool_dir: create_subdir(dir, "spool")?,
            secret_key_file: secret_key::ensure_file(dir, "secret.key")?,
            ..router
        };
        let (stop, stop_backends_guard) = (stop.clone(), cluster.stop_backends.clone().drop_guard());
        cluster.spawn_component("router".into(), |ready, _| async move {
            let _stop_backends_guard = stop_backends_guard;
            Ok(dnc_router::run(options, listeners, metrics, ready, stop).await?)
        });
        Ok(cluster)
    }

    /// Returns true when all components are ready, or false if shutdown is requested first. Fails if a component exits
    /// or is not ready within `timeout`.
    pub async fn wait_ready(&mut self, timeout: Duration) -> Result<bool> {
        let receivers = self.ready.clone();
        let all_ready = async {
            for (_, mut ready) in receivers {
                // A component that exited never becomes ready. The `select!` below reports its exit.
                if ready.wait_for(|ready| *ready).await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        };
        tokio::select! {
            () = all_ready => return Ok(true),
            () = self.stop.cancelled() => return Ok(false),
            Some(exit) = self.components.join_next() => return Err(self.cause_of(exit).await),
            () = tokio::time::sleep(timeout) => {}
        }
        let not_ready: Vec<&str> =
            self.ready.iter().filter(|(_, ready)| !*ready.borrow()).map(|(name, _)| name.as_str()).collect();
        bail!("not ready within {} s: {}", timeout.as_secs(), not_ready.join(", "))
    }

    /// Stops the cluster after a component's early exit. A failed router stops the others, whose exits can arrive first.
    async fn cause_of(&mut self, first: ComponentExit) -> anyhow::Error {
        self.stop.cancel();
        let mut cause = first;
        while matches!(cause, Ok((_, Ok(()))))
            && let Some(exit) = self.components.join_next().await
        {
            cause = if matches!(exit, Ok((_, Ok(())))) { cause } else { exit };
        }
        unexpected_exit(cause).err().unwrap_or_else(|| anyhow!("a component stopped unexpectedly"))
    }

    /// Like [`Self::wait_ready`], but waits for the router without a time limit. A router that must not serve, such as
    /// that of a replaced cluster, logs why, and has to stay up so that an operator can resolve that.
    pub async fn wait_ready_or_fenced(&mut self, timeout: Duration) -> Result<bool> {
        let router = self.ready.pop();
        let result = self.wait_ready(timeout).await;
        self.ready.extend(router);
        if result? { self.wait_ready(Duration::MAX).await } else { Ok(false) }
    }

    /// Waits for all components to exit. If one exits unexpectedly, stops the others and returns an error.
    pub async fn join(mut self) -> Result<()> {
        let mut outcome = Ok(());
        while let Some(exit) = self.components.join_next().await {
            let is_unexpected = !self.stop.is_cancelled();
            self.stop.cancel();
            if outcome.is_ok() {
                outcome = if is_unexpected { unexpected_exit(exit) } else { shutdown_result(exit) };
            }
        }
        outcome
    }

    fn spawn_component<F>(&mut self, name: String, run: impl FnOnce(watch::Sender<bool>, CancellationToken) -> F)
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let (ready, is_ready) = watch::channel(false);
        self.ready.push((name.clone(), is_ready));
        let work = run(ready, self.stop_backends.clone());
        self.components.spawn(async move { (name, work.await) });
    }
}

impl Drop for DevCluster {
    fn drop(&mut self) {
        // Stop any remaining components, even if the cluster never became ready.
        self.stop.cancel();
        self.stop_backends.cancel();
    }
}

type ComponentExit = Result<(String, Result<()>), tokio::task::JoinError>;

/// Returns the error for a component that exited before shutdown was requested.
fn unexpected_exit(exit: ComponentExit) -> Result<()> {
    let (name, result) = exit.context("a cluster component panicked")?;
    match result {
        Ok(()) => Err(anyhow!("{name} stopped unexpectedly")),
        Err(error) => Err(error.context(format!("{name} failed"))),
    }
}

/// Returns the result of a component that exited after shutdown was requested.
fn shutdown_result(exit: ComponentExit) -> Result<()> {
    let (name, result) = exit.context("a cluster component panicked")?;
    result.with_context(|| format!("failed to stop {name}"))
}

/// Returns audit log options that keep the archive (`place` is its URL) and its key in the data directory.
pub fn audit_options(dir: &Path) -> Result<AuditOptions> {
    Ok(AuditOptions {
        place: file_url(&create_subdir(dir, "audit")?)?,
        key_file: secret_key::ensure_file(dir, "audit.key")?,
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

fn create_subdir(parent: &Path, name: &str) -> Result<std::path::PathBuf> {
    let dir = parent.join(name);
    std::fs::create_dir_all(&dir).with_context(|| format!("failed to create data directory {}", dir.display()))?;
    Ok(dir)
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
