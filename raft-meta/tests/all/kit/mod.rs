//! A harness that runs meta voters in one process over loopback, and restarts them at the same addresses.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_consensus::DiskMonitor;
use dnc_core::catalog::{Catalog, Change, Decision, NodeAddresses};
use dnc_meta::{Error, Listeners, Options, Voter, run};
use dnc_meta_client::{CatalogCache, DiscoveryError, MetaClient, follow};
use dnc_tls::Tls;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The timeout for any test step, generous enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub struct TestVoters {
    dir: tempfile::TempDir,
    pub voters: Vec<Voter>,
    slots: Vec<VoterSlot>,
}

enum VoterSlot {
    /// Holds the listeners until the first start, so that no other process takes the ports.
    Stopped(Option<Listeners>),
    Running {
        ready: watch::Receiver<bool>,
        stop: CancellationToken,
        task: JoinHandle<Result<(), Error>>,
    },
}

/// A background task that keeps a catalog cache up to date.
pub struct CatalogWatcher {
    pub cache: CatalogCache,
    pub client: MetaClient,
    stop: CancellationToken,
    task: JoinHandle<Result<(), DiscoveryError>>,
}

// === impl TestVoters ===

impl TestVoters {
    /// Allocates addresses and data directories for `count` voters, without starting them.
    pub fn new(count: u64) -> Result<Self> {
        let mut voters = Vec::new();
        let mut slots = Vec::new();
        for id in 1..=count {
            let (service, raft) = (listen(0)?, listen(0)?);
            voters.push(Voter { id, service: service.local_addr()?.to_string(), raft: raft.local_addr()?.to_string() });
            slots.push(VoterSlot::Stopped(Some(Listeners { service, raft, tls: Tls::plaintext(), issuer: None })));
        }
        Ok(Self { dir: tempfile::tempdir()?, voters, slots })
    }

    /// Starts 3 voters and waits until they are ready.
    pub async fn start_three() -> Result<Self> {
        let mut voters = Self::new(3)?;
        for id in 1..=3 {
            voters.start(id)?;
        }
        for id in 1..=3 {
            voters.wait_ready(id).await?;
        }
        Ok(voters)
    }

    pub fn data_dir(&self, id: u64) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    pub fn options(&self, id: u64) -> Options {
        Options::new(id, self.data_dir(id), self.voters.clone())
    }

    pub fn start(&mut self, id: u64) -> Result<()> {
        self.start_with(id, self.options(id))
    }

    pub fn start_with(&mut self, id: u64, options: Options) -> Result<()> {
        let voter = &self.voters[index_of(id)];
        let listeners = match &mut self.slots[index_of(id)] {
            VoterSlot::Running { .. } => anyhow::bail!("voter {id} is already running"),
            VoterSlot::Stopped(reserved) => match reserved.take() {
                Some(listeners) => listeners,
                None => Listeners {
                    service: listen(port(&voter.service)?)?,
                    raft: listen(port(&voter.raft)?)?,
                    tls: Tls::plaintext(),
                    issuer: None,
                },
            },
        };
        let (sender, ready) = watch::channel(false);
        let stop = CancellationToken::new();
        let task = tokio::spawn(run(options, listeners, DiskMonitor::default(), sender, stop.clone()));
        self.slots[index_of(id)] = VoterSlot::Running { ready, stop, task };
        Ok(())
    }

    pub async fn wait_ready(&mut self, id: u64) -> Result<()> {
        let VoterSlot::Running { ready, .. } = &mut self.slots[index_of(id)] else {
            anyhow::bail!("voter {id} is not running");
        };
        timeout(TIMEOUT, ready.wait_for(|ready| *ready))
            .await
            .with_context(|| format!("wait for voter {id} to be ready"))?
            .with_context(|| format!("voter {id} has exited"))?;
        Ok(())
    }

    pub fn is_ready(&self, id: u64) -> bool {
        match &self.slots[index_of(id)] {
            VoterSlot::Running { ready, .. } => *ready.borrow(),
            VoterSlot::Stopped(_) => false,
        }
    }

    /// Stops a voter, and fails if that takes 6 seconds or more.
    pub async fn stop(&mut self, id: u64) -> Result<()> {
        if let VoterSlot::Running { stop, .. } = &self.slots[index_of(id)] {
            stop.cancel();
        }
        let started = Instant::now();
        self.wait_for_exit(id).await??;
        ensure!(started.elapsed() < Duration::from_secs(6), "voter {id} took {:?} to stop", started.elapsed());
        Ok(())
    }

    /// Stops all voters and starts them again, and waits until all are ready.
    pub async fn restart_all(&mut self) -> Result<()> {
        let ids: Vec<u64> = self.voters.iter().map(|voter| voter.id).collect();
        for id in &ids {
            self.stop(*id).await?;
        }
        for id in &ids {
            self.start(*id)?;
        }
        for id in &ids {
            self.wait_ready(*id).await?;
        }
        Ok(())
    }

    /// Waits for a voter to exit, and returns its result.
    pub async fn wait_for_exit(&mut self, id: u64) -> Result<Result<(), Error>> {
        match std::mem::replace(&mut self.slots[index_of(id)], VoterSlot::Stopped(None)) {
            VoterSlot::Running { task, .. } => {
                Ok(timeout(TIMEOUT, task).await.with_context(|| format!("wait for voter {id} to exit"))??)
            }
            VoterSlot::Stopped(_) => anyhow::bail!("voter {id} is not running"),
        }
    }

    /// The service addresses of these voters.
    pub fn addresses(&self, ids: &[u64]) -> Vec<String> {
        ids.iter().map(|id| self.voters[index_of(*id)].service.clone()).collect()
    }

    pub fn client(&self) -> MetaClient {
        MetaClient::new(self.voters.iter().map(|voter| voter.service.clone()).collect())
    }

    pub fn watch_catalog(&self, ids: &[u64]) -> CatalogWatcher {
        start_watcher(self.addresses(ids), Catalog::default())
    }
}

impl Drop for TestVoters {
    /// Stops all running voters. Exiting while RocksDB is active destroys locks that its threads still use, which
    /// aborts the process.
    fn drop(&mut self) {
        let mut tasks = Vec::new();
        for slot in &mut self.slots {
            if let VoterSlot::Running { stop, task, .. } = std::mem::replace(slot, VoterSlot::Stopped(None)) {
                stop.cancel();
                tasks.push(task);
            }
        }
        tokio::task::block_in_place(|| {
            tokio::runtime::Handle::current().block_on(async {
                for task in tasks {
                    // A failed test may leave a voter that cannot stop. Ignore that, so that the test's own error is
                    // reported.
                    let _ = timeout(TIMEOUT, task).await;
                }
            });
        });
    }
}

// === impl CatalogWatcher ===

impl CatalogWatcher {
    pub async fn shutdown(self) -> Result<()> {
        self.stop.cancel();
        timeout(TIMEOUT, self.task).await???;
        Ok(())
    }
}

/// Starts watching the voters at `addresses`, with `catalog` in the cache.
pub fn start_watcher(addresses: Vec<String>, catalog: Catalog) -> CatalogWatcher {
    let cache = CatalogCache::new();
    cache.offer(catalog).expect("an empty cache accepts any catalog");
    let stop = CancellationToken::new();
    let client = MetaClient::new(addresses);
    let task = tokio::spawn(follow(client.clone(), cache.clone(), stop.clone()));
    CatalogWatcher { cache, client, stop, task }
}

fn index_of(id: u64) -> usize {
    usize::try_from(id - 1).expect("a small id")
}

/// Listens on a loopback IP derived from the process ID, so that a port stays free while its voter is stopped.
pub fn listen(port: u16) -> Result<TcpListener> {
    let [_, b, c, d] = std::process::id().to_be_bytes();
    let ip = IpAddr::V4(Ipv4Addr::new(127, b | 0x40, c, d.clamp(1, 254)));
    Ok(TcpListener::bind(SocketAddr::new(ip, port))?)
}

pub fn port(address: &str) -> Result<u16> {
    Ok(address.parse::<SocketAddr>()?.port())
}

/// The change that registers a node.
pub fn register(incarnation: u128) -> Change {
    Change::RegisterNode {
        incarnation,
        addresses: NodeAddresses {
            service: format!("node-{incarnation}:7501"),
            raft: format!("node-{incarnation}:7502"),
        },
        zone: format!("z{incarnation}"),
        release: Default::default(),
    }
}

pub fn node_id(decision: &Decision) -> Result<u64> {
    match decision {
        Decision::Node { id, .. } => Ok(*id),
        other => anyhow::bail!("not a node's id: {other:?}"),
    }
}

/// Polls until `condition` is true.
pub async fn eventually(description: &str, mut condition: impl FnMut() -> bool) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        ensure!(Instant::now() < deadline, "{description}: timed out");
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Polls until `check` succeeds. On timeout, reports its last error.
pub async fn eventually_ok<F: Future<Output = Result<()>>>(
    description: &str,
    mut check: impl FnMut() -> F,
) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while let Err(error) = check().await {
        ensure!(Instant::now() < deadline, "{description}: timed out: {error:#}");
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}
