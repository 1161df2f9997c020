//! Simulation-wide state that survives host restarts: the disks, the trace, the model, and the running hosts and
//! replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use dnc_consensus::{GroupId, ScratchStore};
use dnc_core::catalog::Catalog;
use dnc_core::verdict::CheckTime;
use dnc_meta::PublishedCatalog;
use dnc_node::shard::Shard;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use xxhash_rust::xxh3::xxh3_64;

use crate::config::{PlantedBug, RunConfig};
use crate::disk::Disk;
use crate::invariants::InvariantChecker;
use crate::model::Model;
use crate::net::Endpoint;
use crate::note;
use crate::raft::{Group, Host};
use crate::trace::Trace;

/// The start time of every simulation, in Unix seconds: March 1, 2026.
pub const EPOCH_S: u64 = 1_772_323_200;

const MAX_SYNC_STALL: Duration = Duration::from_millis(300);

/// A shared handle to the global state of a run.
#[derive(Clone)]
pub struct World {
    inner: Arc<Inner>,
}

struct Inner {
    config: RunConfig,
    bug: Option<PlantedBug>,
    trace: Trace,
    state_store: Arc<ScratchStore>,
    model: Model,
    invariants: InvariantChecker,
    disks: Mutex<BTreeMap<String, Disk>>,
    boot_counts: Mutex<BTreeMap<String, u64>>,
    raft_seed_counts: Mutex<BTreeMap<String, u64>>,
    replicas: Mutex<BTreeMap<(String, GroupId), RunningReplica>>,
    catalogs: Mutex<BTreeMap<String, Arc<PublishedCatalog>>>,
    hosts: Mutex<BTreeMap<String, Host>>,
    healed: AtomicBool,
    active_clients: AtomicUsize,
}

/// A shard replica that is running on a host.
#[derive(Clone)]
pub struct RunningReplica {
    /// The replica's Raft instance.
    pub group: Group,
    /// The replica's state machine.
    pub shard: Arc<Shard>,
}

/// Counts a client as active until dropped.
pub struct ClientGuard(World);

/// A seeded random number generator. Clones share one sequence.
#[derive(Clone)]
pub struct SimRng {
    rng: Arc<Mutex<SmallRng>>,
    max_sync_time: Duration,
}

// === impl World ===

impl World {
    /// Creates the initial state, with no hosts.
    pub fn new(config: RunConfig, bug: Option<PlantedBug>, trace: Trace, state_store: Arc<ScratchStore>) -> World {
        let model = Model::new(trace.clone());
        let invariants = InvariantChecker::new(trace.clone());
        let inner = Inner {
            config,
            bug,
            trace,
            state_store,
            model,
            invariants,
            disks: Mutex::default(),
            boot_counts: Mutex::default(),
            raft_seed_counts: Mutex::default(),
            replicas: Mutex::default(),
            catalogs: Mutex::default(),
            hosts: Mutex::default(),
            healed: AtomicBool::new(false),
            active_clients: AtomicUsize::new(0),
        };
        World { inner: Arc::new(inner) }
    }

    /// The parameters derived from the seed.
    pub fn config(&self) -> &RunConfig {
        &self.inner.config
    }

    /// Returns whether the deliberate bug is enabled in this run.
    pub fn has_bug(&self, bug: PlantedBug) -> bool {
        self.inner.bug == Some(bug)
    }

    /// The run's event trace.
    pub fn trace(&self) -> &Trace {
        &self.inner.trace
    }

    /// The reference model that validates check results.
    pub fn model(&self) -> &Model {
        &self.inner.model
    }

    /// The checker for Raft safety invariants.
    pub fn invariants(&self) -> &InvariantChecker {
        &self.inner.invariants
    }

    /// The scratch database that holds the data of all state machines.
    pub fn state_store(&self) -> &ScratchStore {
        &self.inner.state_store
    }

    /// Returns a host's disk, creating it on first use.
    pub fn disk(&self, host: &str) -> Disk {
        self.inner.disks.lock().entry(host.to_owned()).or_default().clone()
    }

    /// Records that a host has booted, and returns its boot count, starting at 1.
    pub fn record_boot(&self, host: &str) -> u64 {
        self.remove_host(host);
        let mut boot_counts = self.inner.boot_counts.lock();
        let boot = boot_counts.entry(host.to_owned()).or_default();
        *boot += 1;
        *boot
    }

    /// Drops everything that was running on a host that has gone down.
    pub fn remove_host(&self, host: &str) {
        self.inner.replicas.lock().retain(|(name, _), _| name != host);
        self.inner.catalogs.lock().remove(host);
        let removed = self.inner.hosts.lock().remove(host);
        if let Some(removed) = removed {
            removed.clear_groups();
        }
    }

    /// Boots a host with a new network endpoint and its existing disk.
    pub async fn boot_host(&self, name: &str) -> std::io::Result<Host> {
        let boot = self.record_boot(name);
        note!(self.trace(), name, "starts (boot {boot})");
        let endpoint = Endpoint::open(name, boot, self.trace().clone()).await?;
        let host = Host::new(self.clone(), endpoint, self.disk(name), self.rng(name, boot));
        self.inner.hosts.lock().insert(name.to_owned(), host.clone());
        Ok(host)
    }

    /// Registers the catalog that the meta voter on `host` publishes.
    pub fn register_catalog(&self, host: &str, published: Arc<PublishedCatalog>) {
        self.inner.catalogs.lock().insert(host.to_owned(), published);
    }

    /// Returns the newest catalog among the running voters.
    pub fn catalog(&self) -> Arc<Catalog> {
        let catalogs = self.inner.catalogs.lock();
        catalogs
            .values()
            .map(|published| published.catalog())
            .max_by_key(|catalog| catalog.revision)
            .unwrap_or_default()
    }

    /// Records that all faults have healed and no more will be injected.
    pub fn mark_healed(&self) {
        self.inner.healed.store(true, Ordering::Relaxed);
    }

    /// Returns whether the fault phase is over.
    pub fn is_healed(&self) -> bool {
        self.inner.healed.load(Ordering::Relaxed)
    }

    /// Counts a client as active until the returned guard is dropped.
    pub fn register_client(&self) -> ClientGuard {
        self.inner.active_clients.fetch_add(1, Ordering::Relaxed);
        ClientGuard(self.clone())
    }

    /// The number of clients that have not finished.
    pub fn active_clients(&self) -> usize {
        self.inner.active_clients.load(Ordering::Relaxed)
    }

    /// Drops all hosts at the end of a run.
    pub fn shutdown(&self) {
        let names: Vec<String> = self.inner.hosts.lock().keys().cloned().collect();
        names.iter().for_each(|name| self.remove_host(name));
    }

    /// Derives a generator from the run's seed, the name of a host or other user, and its boot count.
    pub fn rng(&self, name: &str, boot: u64) -> SimRng {
        let seed = self.inner.config.seed;
        let derived_seed = xxh3_64(format!("{seed}/{name}/{boot}").as_bytes());
        SimRng {
            rng: Arc::new(Mutex::new(SmallRng::seed_from_u64(derived_seed))),
            max_sync_time: self.inner.config.max_sync_time,
        }
    }

    /// Returns the seed for Raft's randomness during a host's next boot.
    pub fn raft_seed(&self, host: &str) -> u64 {
        let mut raft_seed_counts = self.inner.raft_seed_counts.lock();
        let count = raft_seed_counts.entry(host.to_owned()).or_default();
        *count += 1;
        self.rng(&format!("raft/{host}"), *count).draw(Rng::random)
    }

    /// Records that a replica has started on `host`.
    pub fn register_replica(&self, host: &str, replica: RunningReplica) {
        self.inner.replicas.lock().insert((host.to_owned(), replica.group.id()), replica);
    }

    /// Records that a replica has stopped on `host`.
    pub fn unregister_replica(&self, host: &str, group: GroupId) {
        self.inner.replicas.lock().remove(&(host.to_owned(), group));
    }

    /// Returns a group's running replicas with their host names.
    pub fn replicas(&self, group: GroupId) -> Vec<(String, RunningReplica)> {
        let replicas = self.inner.replicas.lock();
        replicas.iter().filter(|((_, id), _)| *id == group).map(|((host, _), r)| (host.clone(), r.clone())).collect()
    }
}

// === impl ClientGuard ===

impl Drop for ClientGuard {
    fn drop(&mut self) {
        self.0.inner.active_clients.fetch_sub(1, Ordering::Relaxed);
    }
}

// === impl SimRng ===

impl SimRng {
    /// Calls `draw` with the underlying generator.
    pub fn draw<T>(&self, draw: impl FnOnce(&mut SmallRng) -> T) -> T {
        draw(&mut self.rng.lock())
    }

    /// Returns a random duration in `min..=max`.
    pub fn duration(&self, min: Duration, max: Duration) -> Duration {
        let (min, max) = (min.as_micros() as u64, max.as_micros() as u64);
        Duration::from_micros(self.draw(|rng| rng.random_range(min..=max)))
    }

    /// Returns a random sync latency. 3% of syncs stall.
    pub fn sync_time(&self) -> Duration {
        let stalls = self.draw(|rng| rng.random_bool(0.03));
        let max = if stalls { (self.max_sync_time * 25).min(MAX_SYNC_STALL) } else { self.max_sync_time };
        self.duration(Duration::ZERO, max)
    }

    /// Returns a random delay before an entry is applied, or `None` for no delay.
    pub fn delay_before_apply(&self) -> Option<Duration> {
        let pauses = self.draw(|rng| rng.random_bool(0.2));
        pauses.then(|| self.duration(Duration::ZERO, Duration::from_millis(30)))
    }
}

/// The current simulated time, in Unix milliseconds.
pub fn now_ms() -> u64 {
    turmoil::since_epoch().map_or(EPOCH_S * 1_000, |since| since.as_millis() as u64)
}

/// The current simulated time and date, for evaluating checks.
pub fn now() -> CheckTime {
    let ms = now_ms();
    let timestamp = Timestamp::from_millisecond(ms as i64).expect("simulated time should be a valid timestamp");
    CheckTime { today: timestamp.to_zoned(TimeZone::UTC).date(), ms }
}
