//! Measures the cluster's resources at one moment. Each [`Sample`] is one line of the samples file.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_proto::v1::ListBackupsRequest;
use dnc_tests::cluster::{ARCHIVE_DIR, Cluster, RouterEndpoint};
use dnc_tests::process::{Process, Role};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The state of the cluster, and the requests since the previous sample.
#[derive(Default, Serialize, Deserialize)]
pub struct Sample {
    /// The time since the load started.
    pub minute: f64,
    /// The number of restarts so far.
    pub restarts: u32,
    pub operations: BTreeMap<Operation, OperationStats>,
    /// By name, such as `node 0`.
    pub processes: BTreeMap<String, ProcessSample>,
    pub archive: DiskUsage,
    pub backup_location: DiskUsage,
    /// The age in minutes of each complete backup, newest first. `None` if no router responded.
    pub backup_ages: Option<Vec<f64>>,
}

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    Check,
    BulkCheck,
    OptOut,
    Removal,
    Import,
}

/// The requests of one kind between two samples. Latencies include the client's retries.
#[derive(Default, Serialize, Deserialize)]
pub struct OperationStats {
    pub count: usize,
    /// Requests with an error or an UNKNOWN verdict.
    pub failed: usize,
    pub p50_ms: f64,
    pub p99_ms: f64,
    pub max_ms: f64,
}

/// The resources of one process.
#[derive(Default, Serialize, Deserialize)]
pub struct ProcessSample {
    pub pid: u32,
    pub cpu_seconds: f64,
    pub resident_bytes: u64,
    /// Resident memory without mapped files. The kernel may evict those at any time, which would hide a leak.
    pub anonymous_bytes: u64,
    pub descriptors: usize,
    pub threads: usize,
    /// The data directory, or a router's spool directory.
    pub disk: DiskUsage,
    /// A node's gauges whose names end in `_bytes`. Empty for other roles, or if the node did not respond.
    pub gauges: BTreeMap<String, f64>,
}

/// The files below a directory.
#[derive(Default, Serialize, Deserialize)]
pub struct DiskUsage {
    pub files: u64,
    /// Allocated space, which includes what RocksDB preallocates.
    pub bytes: u64,
}

// === impl Sample ===

impl Sample {
    /// Measures the cluster. Fails if a process has exited.
    pub async fn take(
        cluster: &mut Cluster,
        elapsed: Duration,
        restarts: u32,
        operations: BTreeMap<Operation, OperationStats>,
    ) -> Result<Sample> {
        let mut processes = BTreeMap::new();
        for process in cluster.processes() {
            ensure!(process.is_running(), "{} exited; its log is {}", process.name(), process.log.display());
            processes.insert(process.name(), ProcessSample::take(process).await?);
        }
        Ok(Sample {
            minute: elapsed.as_secs_f64() / 60.0,
            restarts,
            operations,
            processes,
            archive: DiskUsage::measure(cluster.dir().join(ARCHIVE_DIR)).await?,
            backup_location: DiskUsage::measure(cluster.backup_dir()).await?,
            backup_ages: backup_ages(cluster).await.ok(),
        })
    }
}

async fn backup_ages(cluster: &Cluster) -> Result<Vec<f64>> {
    let client = RouterEndpoint::client(&cluster.router_endpoints())?;
    let backups = client.list_backups(ListBackupsRequest { place: cluster.backup_url() }).await?.backups;
    let complete = backups.iter().filter(|backup| backup.state == "complete");
    complete.map(|backup| Ok(Timestamp::now().duration_since(backup.began_at.parse()?).as_secs_f64() / 60.0)).collect()
}

// === impl OperationStats ===

impl OperationStats {
    /// Summarizes the latency and success of each request.
    pub fn new(mut requests: Vec<(Duration, bool)>) -> OperationStats {
        requests.sort_unstable();
        let percentile_ms = |percent: usize| {
            let request = requests.get(requests.len() * percent / 100).or(requests.last());
            request.map_or(0.0, |(latency, _)| latency.as_secs_f64() * 1e3)
        };
        OperationStats {
            count: requests.len(),
            failed: requests.iter().filter(|(_, succeeded)| !succeeded).count(),
            p50_ms: percentile_ms(50),
            p99_ms: percentile_ms(99),
            max_ms: percentile_ms(100),
        }
    }
}

// === impl ProcessSample ===

impl ProcessSample {
    async fn take(process: &Process) -> Result<ProcessSample> {
        let pid = process.pid().context("the process is not running")?;
        let count = |name: &str| fs::read_dir(format!("/proc/{pid}/{name}")).map(Iterator::count);
        let metrics = match process.role {
            Role::Node => process.get("/metrics").await.map(|response| response.text()).unwrap_or_default(),
            Role::Meta | Role::Router => String::new(),
        };
        Ok(ProcessSample {
            pid,
            cpu_seconds: process.cpu_time()?.as_secs_f64(),
            resident_bytes: process.memory()?.0,
            anonymous_bytes: anonymous_bytes(pid)?,
            descriptors: count("fd")?,
            threads: count("task")?,
            disk: DiskUsage::measure(process.data_dir.clone()).await?,
            gauges: metrics.lines().filter_map(parse_size_gauge).collect(),
        })
    }
}

fn anonymous_bytes(pid: u32) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB"));
    Ok(kib.context("/proc/PID/status has no RssAnon")?.trim().parse::<u64>()? * 1_024)
}

/// Parses a line such as `dnc_node_memtable_bytes{node="1"} 4096`.
fn parse_size_gauge(line: &str) -> Option<(String, f64)> {
    let (name, (_, value)) = (line.split(['{', ' ']).next()?, line.rsplit_once(' ')?);
    (name.starts_with("dnc_node_") && name.ends_with("_bytes")).then_some((name.to_owned(), value.parse().ok()?))
}

// === impl DiskUsage ===

impl DiskUsage {
    /// Walks the directory on another thread, so that a slow disk does not delay the load.
    async fn measure(directory: PathBuf) -> Result<DiskUsage> {
        let walk = move || {
            let mut usage = DiskUsage::default();
            usage.add(&directory);
            usage
        };
        Ok(tokio::task::spawn_blocking(walk).await?)
    }

    /// Skips whatever is deleted during the walk.
    fn add(&mut self, directory: &Path) {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            match entry.metadata() {
                Ok(metadata) if metadata.is_dir() => self.add(&entry.path()),
                Ok(metadata) => (self.files, self.bytes) = (self.files + 1, self.bytes + metadata.blocks() * 512),
                Err(_) => {}
            }
        }
    }
}
