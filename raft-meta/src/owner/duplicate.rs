//! Detects whether a node is already running with this process's data, as can happen with shared storage or a cloned
//! machine. If 2 processes voted as one node, a shard could lose acknowledged writes.

use std::time::Duration;

use dnc_consensus::{ClusterId, NodeId};
use dnc_meta_client::{CatalogCache, MetaClient, follow, nodes};
use dnc_proto::internal::ReplicasRequest;
use dnc_tls::Tls;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The timeout for fetching the catalog, and again for the node's response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the node's address from the catalog if the node responds there. Call it before listening, so that the
/// responder cannot be this process.
pub(super) async fn find_running_node(
    node: NodeId,
    cluster: ClusterId,
    voters: &[String],
    tls: &Tls,
) -> Option<String> {
    let meta = MetaClient::with_tls(tls.clone(), voters.to_vec());
    let (cache, stop) = (CatalogCache::new(), CancellationToken::new());
    meta.set_cluster(cluster.0);
    let _stop = stop.clone().drop_guard();
    tokio::spawn(follow(meta, cache.clone(), stop));
    let snapshot = cache.wait_for(PROBE_TIMEOUT, |catalog| catalog.bootstrap.is_some()).await.ok()?;
    let address = snapshot.catalog.nodes.get(&node).filter(|node| node.has_addresses())?.addresses.service.clone();
    let request = nodes::request(&snapshot.catalog, node, ReplicasRequest { checksums: false }, PROBE_TIMEOUT);
    let mut client = nodes::client(nodes::connect(tls, &address).ok()?);
    let response = timeout(PROBE_TIMEOUT, client.replicas(request)).await.ok()?.ok()?;
    (response.into_inner().node == node).then_some(address)
}
