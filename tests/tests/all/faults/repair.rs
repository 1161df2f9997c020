//! A node with corrupt data rejoins with a new ID and is rebuilt automatically. No acknowledged write is lost, and no
//! check fails.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_core::base::ids::NodeId;
use dnc_core::catalog::RepairState;
use dnc_tests::cluster::{Cluster, ClusterId, ClusterSize, LoopbackWith, READY_TIMEOUT};
use dnc_tests::numbers::TestNumbers;
use dnc_tests::process::Role;
use dnc_tests::wait::until;
use dnc_tests::workload::{ClusterTarget, Workload, WorkloadConfig};

const REPAIR_TIMEOUT: Duration = Duration::from_secs(120);

/// Makes nodes verify the checksums of all stored data every 2 seconds.
const FREQUENT_CHECKSUM_SCANS: LoopbackWith = LoopbackWith(Role::Node, "DNC_SCRUB__INTERVAL_S", "2");

/// A way to corrupt the data directory of a stopped node.
#[derive(Clone, Copy, Debug)]
enum Corruption {
    /// Flips a byte in each SST file and in the write-ahead log.
    TablesAndLog,
    /// Flips a byte in each SST file. The database still opens, and the node detects the corruption while serving.
    Tables,
    /// Deletes everything except the `node-card` file, which records the node's identity.
    FilesDeleted,
}

impl Corruption {
    fn apply(self, data_dir: &Path) -> Result<()> {
        match self {
            Corruption::TablesAndLog => {
                corrupt_files(data_dir, "sst", 10)?;
                corrupt_files(data_dir, "log", 2)
            }
            Corruption::Tables => corrupt_files(data_dir, "sst", 10),
            Corruption::FilesDeleted => {
                for entry in fs::read_dir(data_dir)? {
                    let path = entry?.path();
                    if path.file_name().is_none_or(|name| name != "node-card") {
                        if path.is_dir() { fs::remove_dir_all(&path)? } else { fs::remove_file(&path)? }
                    }
                }
                Ok(())
            }
        }
    }
}

/// In each file with `extension`, corrupts the byte at offset `length / divisor`.
fn corrupt_files(data_dir: &Path, extension: &str, divisor: usize) -> Result<()> {
    let mut flipped = 0;
    for entry in fs::read_dir(data_dir).with_context(|| format!("list {}", data_dir.display()))? {
        let path = entry?.path();
        if path.extension().is_none_or(|actual| actual != extension) {
            continue;
        }
        let mut bytes = fs::read(&path)?;
        let offset = bytes.len() / divisor;
        let Some(byte) = bytes.get_mut(offset) else { continue };
        *byte ^= 0x10;
        fs::write(&path, bytes)?;
        flipped += 1;
    }
    ensure!(flipped > 0, "there is no .{extension} in {}", data_dir.display());
    Ok(())
}

async fn reported_node_id(cluster: &Cluster, cluster_id: &ClusterId, node: usize) -> Result<NodeId> {
    Ok(cluster.node_replicas(cluster.nodes[node].grpc, cluster_id, /* checksums */ false).await?.node)
}

/// Waits until the node at index `node` has been replaced automatically and every shard has 3 up-to-date replicas.
async fn wait_replaced(cluster: &Cluster, cluster_id: &ClusterId, node: usize, old_id: NodeId) -> Result<()> {
    until(REPAIR_TIMEOUT, &format!("node {old_id} to be replaced automatically"), || async {
        let catalog = cluster.catalog().await?;
        if catalog.nodes.contains_key(&old_id) {
            bail!("the node is still in the catalog: {:?}", catalog.rebalance.repairs.get(&old_id));
        }
        Ok(catalog.rebalance.repairs.is_empty().then_some(()))
    })
    .await?;
    cluster.wait_all_caught_up(cluster_id, 3).await?;
    let new_id = reported_node_id(cluster, cluster_id, node).await?;
    ensure!(new_id > old_id, "the new ID {new_id} should be greater than the old ID {old_id}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_nodes_are_rebuilt_automatically_under_load() -> Result<()> {
    let config = WorkloadConfig::default();
    let numbers = TestNumbers::for_clients(config.clients as usize);
    let mut cluster = Cluster::start_in(ClusterSize::default(), &mut { FREQUENT_CHECKSUM_SCANS }).await?;
    let cluster_id = cluster.id().await?;
    cluster.import(&numbers.list_files()).await?;
    let endpoints = cluster.router_endpoints();
    let workload = Workload::start(ClusterTarget::for_clients(&endpoints, config.clients)?, numbers, config);
    for (node, corruption) in
        [Corruption::TablesAndLog, Corruption::Tables, Corruption::FilesDeleted].into_iter().enumerate()
    {
        // A restart flushes the write-ahead log to SST files.
        cluster.nodes[node].restart(READY_TIMEOUT).await?;
        cluster.wait_all_caught_up(&cluster_id, 3).await?;
        let old_id = reported_node_id(&cluster, &cluster_id, node).await?;
        cluster.nodes[node].kill9()?;
        corruption.apply(&cluster.nodes[node].data_dir)?;
        cluster.nodes[node].spawn()?;
        wait_replaced(&cluster, &cluster_id, node, old_id)
            .await
            .with_context(|| format!("node {node}, {corruption:?}"))?;
        println!("{corruption:?}: node {old_id} is replaced, {} violations so far", workload.report().violations.len());
    }
    let history = workload.stop().await?;
    cluster.wait_in_sync(&cluster_id).await?;
    let report = history.validate(&ClusterTarget::new(&endpoints)?).await;
    ensure!(report.is_valid(), "{report}");
    ensure!(report.counts.checks > 2_000 && report.counts.suppressed > 100, "too little load: {report}");
    ensure!(cluster.compare_replicas(&cluster_id).await? > 0, "the replicas are equal because they are empty");
    for node in &cluster.nodes {
        let entries = fs::read_dir(&node.data_dir)?.flatten();
        let quarantined = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("damaged-")).count();
        ensure!(quarantined == 1, "{} has {quarantined} directories of corrupt data", node.name());
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_node_keeps_its_data_until_shards_have_quorum_without_it() -> Result<()> {
    let mut cluster = Cluster::start().await?;
    let cluster_id = cluster.id().await?;
    // Fill the write-ahead log with many records. An unreadable last record may be a torn write, so it does not count
    // as corruption.
    cluster.import(&TestNumbers::for_clients(1).list_files()).await?;
    let old_id = reported_node_id(&cluster, &cluster_id, 0).await?;
    cluster.nodes[1].kill9()?;
    cluster.nodes[0].kill9()?;
    corrupt_files(&cluster.nodes[0].data_dir, "log", 2)?;
    cluster.nodes[0].spawn()?;
    until(REPAIR_TIMEOUT, "the repair to wait for a majority", || async {
        let repair = cluster.catalog().await?.rebalance.repairs.get(&old_id).copied();
        ensure!(matches!(repair, None | Some(RepairState::Waiting)), "the repair did not wait: {repair:?}");
        let mut logs = cluster.meta.iter().map(|voter| voter.log_text().unwrap_or_default());
        Ok(logs.any(|log| log.contains("has no quorum of undamaged replicas without this node")).then_some(()))
    })
    .await?;
    ensure!(cluster.nodes[0].is_running(), "the node should wait, not exit");
    ensure!(cluster.nodes[0].data_dir.join("CURRENT").exists(), "the node's data should stay in place");
    cluster.nodes[1].spawn()?;
    wait_replaced(&cluster, &cluster_id, 0, old_id).await?;
    cluster.compare_replicas(&cluster_id).await?;
    cluster.passed()
}
