//! The parameters that a seed determines before a run, and the deliberate bugs that can be enabled in the simulator.

use std::fmt;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

#[derive(Clone, Debug)]
pub struct RunConfig {
    /// The source of all randomness in the run.
    pub seed: u64,
    pub shards: u32,
    /// The number of initial nodes.
    pub nodes: u32,
    /// The number of nodes that join later.
    pub late_nodes: u32,
    /// The number of workload clients.
    pub clients: u32,
    /// How many phone numbers the clients check and suppress.
    pub numbers: u64,
    /// The number of log entries between snapshots.
    pub snapshot_entries: u64,
    /// The mean time between faults.
    pub fault_interval: Duration,
    /// The probability that a message is lost, which also takes its link down for a while.
    pub loss_rate: f64,
    /// The maximum message latency on a healthy link.
    pub max_latency: Duration,
    /// The maximum sync latency of a healthy disk.
    pub max_sync_time: Duration,
    /// The maximum pause between a client's requests.
    pub max_client_pause: Duration,
    /// How long faults are injected.
    pub fault_phase: Duration,
    /// If set, every fault is the same: a node campaigns while a node that could vote for it restarts.
    pub election_faults_only: bool,
}

/// One in this many seeds sets [`RunConfig::election_faults_only`].
const ELECTION_SEED_PERIOD: u64 = 8;
/// The number of meta voters.
pub const VOTERS: u32 = 3;
pub const ROUTERS: u32 = 2;
/// The number of replicas per shard.
pub const REPLICATION: u32 = 3;

/// A deliberate bug in the simulator's own code, used to verify that the simulation detects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum PlantedBug {
    /// A log entry is acknowledged before it is synced.
    AckBeforeSync,
    /// A replica claims to be its group's only voter, so its response alone is a quorum.
    AnswerFromOneReplica,
    /// A replica reads its status (log position) after the lookup instead of before.
    StandingAfterAnswer,
    /// A leader serves lease reads after its lease has expired.
    LeaseNeverEnds,
    /// A leader serves lease reads during a leadership transfer.
    LeaseAcrossHandover,
    /// A restarted replica votes without waiting out the lease that it may have granted before the restart.
    VotesTooSoon,
    /// A router reads the count of attempts, and then reserves one in a separate step.
    ReserveAfterRead,
}

// === impl RunConfig ===

impl RunConfig {
    /// Derives the parameters from `seed`.
    pub fn from_seed(seed: u64) -> RunConfig {
        let mut rng = SmallRng::seed_from_u64(seed);
        let rng = &mut rng;
        let election_faults_only = seed % ELECTION_SEED_PERIOD == ELECTION_SEED_PERIOD - 1;
        RunConfig {
            seed,
            shards: rng.random_range(1..=3),
            nodes: rng.random_range(3..=4),
            late_nodes: rng.random_range(1..=2),
            clients: 3,
            numbers: rng.random_range(8..=24),
            snapshot_entries: rng.random_range(20..=120),
            fault_interval: Duration::from_millis(rng.random_range(500..=2_500)),
            loss_rate: if rng.random_bool(0.5) { rng.random_range(0.0..0.01) } else { 0.0 },
            max_latency: Duration::from_millis(rng.random_range(3..=20)),
            // Slow disks make it likely that a power cut hits writes that no replica has synced yet.
            max_sync_time: Duration::from_millis(if rng.random_bool(0.25) {
                rng.random_range(20..=120)
            } else {
                rng.random_range(1..=12)
            }),
            // With few writes, the replicas' logs stay equal for long periods, during which any replica can win an
            // election.
            max_client_pause: Duration::from_millis(match (election_faults_only, rng.random_bool(0.25)) {
                (true, _) => 10_000,
                (false, true) => 2_500,
                (false, false) => 60,
            }),
            fault_phase: Duration::from_secs(12),
            election_faults_only,
        }
    }
}

impl fmt::Display for RunConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RunConfig { seed, shards, nodes, late_nodes, numbers, loss_rate, max_latency, .. } = self;
        write!(
            f,
            "seed {seed}: {shards} shards on {nodes} nodes ({late_nodes} more join later), {numbers} numbers, \
             latency up to {max_latency:?}, loss {loss_rate:.4}, a fault every {:?}",
            self.fault_interval
        )
    }
}
