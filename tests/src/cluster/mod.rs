//! A test cluster of real processes, by default on loopback, in one temporary directory.
//!
//! [`Cluster::start`] returns a ready cluster, and tests inject faults into its individual processes. Dropping a
//! cluster kills all of its processes. Unless [`Cluster::passed`] was called, its directory with all data and logs is
//! kept and the path is printed. A machine-wide lock keeps clusters from disturbing each other's timing; tests under
//! nextest share it.

mod audited;
mod authenticated;
mod backed_up;
mod credentials;
mod dev;
mod environment;
mod fault;
mod launch;
mod lock;
mod membership;
mod network;
mod replicas;
mod subscriber;
pub mod tls;
mod upgrade;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tempfile::TempDir;

pub use self::audited::{ARCHIVE_DIR, WithAuditLog};
pub use self::authenticated::AuthenticatedEnv;
pub use self::backed_up::WithBackup;
pub use self::credentials::{Credentials, RouterEndpoint};
pub use self::dev::DevCluster;
pub use self::environment::{ClusterEnv, Loopback, LoopbackWith, Placement};
pub use self::fault::{Fault, Recovery};
pub use self::network::Network;
pub use self::replicas::{ClusterId, ReplicaState};
pub use self::subscriber::Subscriber;
pub use self::tls::{DeferredTlsEnv, IssuerEnv, TlsEnv};
pub use self::upgrade::wait_healthy;
use crate::process::{Process, Role};

/// How long a process may take to become ready on a busy machine.
pub const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// The default `DNC_LOG` filter for all processes.
pub const LOG_FILTER: &str = "info";

/// Startup is retried with new ports if another program takes one.
const MAX_START_ATTEMPTS: usize = 3;

/// The number of processes in each role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterSize {
    /// Voters of the meta group, the Raft group that stores the cluster's metadata.
    pub meta: usize,
    pub nodes: usize,
    /// Stateless processes that serve clients.
    pub routers: usize,
}

#[derive(Debug)]
pub struct Cluster {
    /// Voters of the meta group.
    pub meta: Vec<Process>,
    pub nodes: Vec<Process>,
    /// Stateless processes that serve clients.
    pub routers: Vec<Process>,
    binary: PathBuf,
    credentials: Option<Credentials>,
    dir: Option<TempDir>,
    // Dropped last, so that the next cluster starts only after all processes have exited.
    _lock: Option<lock::MachineLock>,
}

/// Identifies one process of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProcessRef {
    /// Meta voter, node or router.
    pub role: Role,
    /// The zero-based index among the processes of that role.
    pub index: usize,
}

// === impl ClusterSize ===

impl Default for ClusterSize {
    fn default() -> Self {
        ClusterSize { meta: 3, nodes: 3, routers: 2 }
    }
}

impl ClusterSize {
    /// All processes: meta voters, then nodes, then routers.
    pub fn process_refs(self) -> Vec<ProcessRef> {
        [(Role::Meta, self.meta), (Role::Node, self.nodes), (Role::Router, self.routers)]
            .into_iter()
            .flat_map(|(role, count)| (0..count).map(move |index| ProcessRef { role, index }))
            .collect()
    }
}

// === impl Cluster ===

impl Cluster {
    /// Starts a cluster of the default size and waits until every process is ready.
    pub async fn start() -> Result<Cluster> {
        Cluster::start_locked(ClusterSize::default(), LOG_FILTER).await
    }

    /// Starts a cluster with one voter and one router, for a test that injects no fault.
    pub async fn start_small() -> Result<Cluster> {
        Cluster::start_locked(ClusterSize { meta: 1, nodes: 3, routers: 1 }, LOG_FILTER).await
    }

    /// Like [`Self::start`], with `filter` as the value of `DNC_LOG`.
    pub async fn start_with_log_filter(filter: &str) -> Result<Cluster> {
        Cluster::start_locked(ClusterSize::default(), filter).await
    }

    async fn start_locked(size: ClusterSize, filter: &str) -> Result<Cluster> {
        let lock = lock::MachineLock::acquire().await?;
        let mut cluster = Cluster::start_unlocked(size, filter).await?;
        cluster._lock = Some(lock);
        Ok(cluster)
    }

    /// Starts a cluster in the given environment and waits until every process is ready.
    pub async fn start_in(size: ClusterSize, env: &mut dyn ClusterEnv) -> Result<Cluster> {
        let lock = lock::MachineLock::acquire().await?;
        let mut cluster = Cluster::start_unlocked_in(size, env).await?;
        cluster._lock = Some(lock);
        Ok(cluster)
    }

    /// Like [`Self::start_in`], but without taking the machine-wide lock.
    pub async fn start_unlocked_in(size: ClusterSize, env: &mut dyn ClusterEnv) -> Result<Cluster> {
        let mut cluster = Cluster::launch(size, LOG_FILTER, env)?;
        cluster.wait_ready(READY_TIMEOUT).await?;
        Ok(cluster)
    }

    /// Starts a cluster without taking the machine-wide lock. Use it for a second cluster in the same test.
    pub async fn start_unlocked(size: ClusterSize, filter: &str) -> Result<Cluster> {
        for _ in 1..MAX_START_ATTEMPTS {
            let mut cluster = Cluster::launch(size, filter, &mut Loopback)?;
            match cluster.wait_ready(READY_TIMEOUT).await {
                Ok(()) => return Ok(cluster),
                Err(_) if cluster.has_port_conflict() => {
                    cluster.dir = None;
                }
                Err(error) => return Err(error),
            }
        }
        let mut cluster = Cluster::launch(size, filter, &mut Loopback)?;
        cluster.wait_ready(READY_TIMEOUT).await?;
        Ok(cluster)
    }

    fn launch(size: ClusterSize, filter: &str, env: &mut dyn ClusterEnv) -> Result<Cluster> {
        let dir = tempfile::Builder::new().prefix("dnc-tests-").tempdir().context("create the cluster directory")?;
        let binary = launch::pin_binary(&env.binary()?, dir.path(), "dnc")?;
        let plan = launch::plan(dir.path(), &binary, size, filter, env)?;
        let mut cluster = Cluster {
            meta: Vec::new(),
            nodes: Vec::new(),
            routers: Vec::new(),
            binary: plan.binary,
            credentials: env.credentials(),
            dir: Some(dir),
            _lock: None,
        };
        for spec in plan.specs {
            let process = Process::start(spec)?;
            match process.role {
                Role::Meta => cluster.meta.push(process),
                Role::Node => cluster.nodes.push(process),
                Role::Router => cluster.routers.push(process),
            }
        }
        Ok(cluster)
    }

    /// Returns the number of processes in each role, including stopped ones.
    pub fn size(&self) -> ClusterSize {
        ClusterSize { meta: self.meta.len(), nodes: self.nodes.len(), routers: self.routers.len() }
    }

    /// Returns the given process. Panics if it does not exist.
    pub fn process(&mut self, target: ProcessRef) -> &mut Process {
        let processes = match target.role {
            Role::Meta => &mut self.meta,
            Role::Node => &mut self.nodes,
            Role::Router => &mut self.routers,
        };
        &mut processes[target.index]
    }

    /// All processes: meta voters, then nodes, then routers.
    pub fn processes(&mut self) -> impl Iterator<Item = &mut Process> {
        self.meta.iter_mut().chain(&mut self.nodes).chain(&mut self.routers)
    }

    /// Waits until every process is ready.
    pub async fn wait_ready(&mut self, timeout: Duration) -> Result<()> {
        for process in self.processes() {
            process.wait_ready(timeout).await?;
        }
        Ok(())
    }

    /// Kills every process with SIGKILL.
    pub fn kill_all(&mut self) -> Result<()> {
        self.processes().try_for_each(Process::kill9)
    }

    /// Stops each process with SIGTERM, routers first, and fails unless it exits successfully within `timeout`.
    pub async fn terminate_all(&mut self, timeout: Duration) -> Result<()> {
        let mut processes: Vec<_> = self.processes().collect();
        processes.reverse();
        for process in processes {
            let status = process.terminate(timeout).await?;
            if !status.success() {
                bail!("{} exited with {status} after SIGTERM", process.name());
            }
        }
        Ok(())
    }

    /// Starts all processes again after they were stopped, and waits until they are ready.
    pub async fn start_all(&mut self) -> Result<()> {
        self.processes().try_for_each(Process::spawn)?;
        self.wait_ready(READY_TIMEOUT).await
    }

    /// The routers' gRPC addresses as URLs.
    pub fn router_urls(&self) -> Vec<String> {
        self.routers.iter().map(|r| url(r.grpc)).collect()
    }

    /// The directory that contains all data and logs.
    pub fn dir(&self) -> &Path {
        self.dir.as_ref().map(TempDir::path).expect("only drop() and passed() take the directory")
    }

    /// The binary that the cluster was started with.
    pub fn binary(&self) -> &Path {
        &self.binary
    }

    /// Marks the test as passed: kills all processes and deletes the cluster's directory.
    pub fn passed(mut self) -> Result<()> {
        self.kill_all()?;
        if let Some(dir) = self.dir.take() {
            dir.close().context("delete the cluster directory")?;
        }
        Ok(())
    }

    /// Whether a process exited because another program took its port after it was allocated.
    fn has_port_conflict(&mut self) -> bool {
        self.processes().any(|process| {
            let exited = !process.is_running();
            let log = process.log_text().unwrap_or_default();
            exited && log.contains("in use")
        })
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Each process is also killed on drop. Kill them now, so that all are gone before the path is printed.
        let _ = self.kill_all();
        if let Some(dir) = self.dir.take() {
            let path = dir.keep();
            #[allow(clippy::print_stderr, reason = "shown in the output of a failed test")]
            {
                eprintln!("data and logs of the cluster are kept in {}", path.display());
            }
        }
    }
}

/// Formats an address as a plaintext gRPC URL.
pub fn url(address: SocketAddr) -> String {
    format!("http://{address}")
}
