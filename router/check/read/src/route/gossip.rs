//! Gossip of the catalog (cluster metadata). Checks reveal whether the router or a node has an outdated catalog, and
//! that side then gets the newer one from the other. This works even without the meta group, the Raft group that stores
//! the catalog.
//!
//! A large catalog takes longer to send than a check can wait. So it is sent in the background, and only if the meta
//! group has not brought the change in the meantime.

use std::time::Duration;

use dnc_core::base::ids::NodeId;
use dnc_core::catalog::Catalog;
use dnc_core::codec;
use dnc_meta_client::discovery::{self, ClusterId, DiscoveryReply};
use dnc_meta_client::{CatalogCache, CatalogSnapshot, MetaClient, OfferError};
use dnc_proto::internal as wire;
use dnc_tls::Tls;
use futures::StreamExt;
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{ShardClient, nodes};
use dnc_core::catalog::open_catalog;

const RPC_TIMEOUT: Duration = Duration::from_millis(300);
/// A catalog with more tenants, keys, users and rules than this is large.
const MAX_SMALL_ENTRIES: usize = 500;
const LARGE_RPC_TIMEOUT: Duration = Duration::from_secs(20);
const LARGE_TRANSFER_DELAY: Duration = Duration::from_secs(1);
/// The delay between rounds of pulling from all nodes.
const PULL_INTERVAL: Duration = Duration::from_millis(20);
/// The most nodes that one check pulls from concurrently.
const MAX_CONCURRENT_PULLS: usize = 3;
/// The most checks that pull a catalog concurrently.
pub(super) const MAX_PULLING_CHECKS: usize = 4;
/// How often seed nodes are polled while the router has no catalog.
const SEED_POLL_INTERVAL: Duration = Duration::from_millis(500);

// === impl ShardClient ===

impl ShardClient {
    /// Waits until the catalog has reached `revision`, or until the deadline. The catalog comes from a node or from the
    /// meta group (through the cache), whichever is faster. `first` is the node that reported the revision.
    pub async fn catch_up(&self, revision: u64, first: Option<NodeId>, deadline: Instant) {
        let remaining = deadline.saturating_duration_since(Instant::now());
        if is_large(&self.snapshot().catalog) {
            self.pull_later(revision, first);
            return drop(self.cache().wait_for(remaining, |catalog| catalog.revision >= revision).await);
        }
        tokio::select! {
            biased;
            _ = self.cache().wait_for(remaining, |catalog| catalog.revision >= revision) => {}
            () = self.pull_loop(first) => {}
        }
    }

    /// Pulls from one node at a time, unless `revision` arrives first or another pull is in progress.
    fn pull_later(&self, revision: u64, first: Option<NodeId>) {
        let Ok(permits) = self.inner.pull_permits.clone().try_acquire_many_owned(MAX_PULLING_CHECKS as u32) else {
            return;
        };
        let client = self.clone();
        tokio::spawn(async move {
            let _permits = permits;
            _ = client.cache().wait_for(LARGE_TRANSFER_DELAY, |catalog| catalog.revision >= revision).await;
            for node in client.inner.nodes.preferred_order(&client.snapshot().catalog, first) {
                let snapshot = client.snapshot();
                if snapshot.catalog.revision >= revision {
                    break;
                }
                client.pull(node, &snapshot).await;
            }
        });
    }

    /// Polls the nodes for a newer catalog until the future is dropped.
    async fn pull_loop(&self, first: Option<NodeId>) {
        let _permit = self.inner.pull_permits.acquire().await;
        loop {
            let snapshot = self.snapshot();
            let order = self.inner.nodes.preferred_order(&snapshot.catalog, first);
            futures::stream::iter(order)
                .map(|node| self.pull(node, &snapshot))
                .buffer_unordered(MAX_CONCURRENT_PULLS)
                .for_each(async |()| {})
                .await;
            sleep(PULL_INTERVAL).await;
        }
    }

    /// Requests a newer catalog from one node.
    async fn pull(&self, node: NodeId, snapshot: &CatalogSnapshot) {
        let Ok(mut client) = self.inner.nodes.client(&snapshot.catalog, node) else {
            return;
        };
        let message = wire::GetCatalogRequest { newer_than: snapshot.catalog.revision };
        let limit = rpc_timeout(&snapshot.catalog);
        let request = nodes::request(&snapshot.catalog, node, message, limit);
        if let Ok(Ok(copy)) = timeout(limit, client.get_catalog(request)).await {
            sized(&snapshot.catalog, || install_catalog(self.cache(), copy.into_inner()));
        }
    }

    /// Sends this router's catalog to an outdated node in the background, unless a push to that node is in flight.
    pub fn push_catalog(&self, node: NodeId, snapshot: &CatalogSnapshot) {
        let Ok(mut client) = self.inner.nodes.client(&snapshot.catalog, node) else {
            return;
        };
        let Some(guard) = self.inner.nodes.try_start_push(node) else {
            return;
        };
        let (router, needed_revision) = (self.clone(), snapshot.catalog.revision);
        tokio::spawn(async move {
            let _guard = guard;
            let snapshot = router.snapshot();
            if is_large(&snapshot.catalog) {
                sleep(LARGE_TRANSFER_DELAY).await;
                let probe = wire::GetCatalogRequest { newer_than: u64::MAX };
                let probe = client.get_catalog(nodes::request(&snapshot.catalog, node, probe, RPC_TIMEOUT));
                if !matches!(timeout(RPC_TIMEOUT, probe).await, Ok(Ok(copy)) if copy.get_ref().revision < needed_revision)
                {
                    return;
                }
            }
            let (catalog, limit) =
                (sized(&snapshot.catalog, || router.encode_catalog(&snapshot)), rpc_timeout(&snapshot.catalog));
            let message = wire::CatalogCopy { revision: snapshot.catalog.revision, catalog };
            match timeout(limit, client.offer_catalog(nodes::request(&snapshot.catalog, node, message, limit))).await {
                Ok(Ok(_)) => {}
                Ok(Err(error)) => tracing::debug!(node, %error, "failed to send the catalog to node"),
                Err(_) => tracing::debug!(node, "timed out sending the catalog to node"),
            }
        });
    }

    /// Encodes the catalog, and caches the bytes of the newest revision.
    fn encode_catalog(&self, snapshot: &CatalogSnapshot) -> Vec<u8> {
        let mut encoded = self.inner.encoded_catalog.lock();
        let revision = snapshot.catalog.revision;
        if encoded.0 == revision {
            return encoded.1.clone();
        }
        let bytes = codec::encode(&snapshot.catalog);
        if encoded.0 < revision && !is_large(&snapshot.catalog) {
            *encoded = (revision, bytes.clone());
        }
        bytes
    }
}

fn is_large(catalog: &Catalog) -> bool {
    catalog.entry_count() > MAX_SMALL_ENTRIES
}

fn rpc_timeout(catalog: &Catalog) -> Duration {
    if is_large(catalog) { LARGE_RPC_TIMEOUT } else { RPC_TIMEOUT }
}

/// Encodes or decodes a catalog, off the serving threads if it is large.
fn sized<T>(catalog: &Catalog, work: impl FnOnce() -> T) -> T {
    if is_large(catalog) { dnc_meta_client::run_blocking(work) } else { work() }
}

/// Polls seed nodes until the router has a catalog, so that it can start while the meta group is down. Accepts only the
/// catalog of the cluster that most seeds belong to.
pub async fn load_from_seeds(meta: MetaClient, cache: CatalogCache, seeds: Vec<String>, stop: CancellationToken) {
    let mut error_logged = false;
    while cache.get().catalog.revision == 0 && !seeds.is_empty() {
        let copies: Vec<_> = join_all(seeds.iter().map(|address| fetch_catalog(meta.tls(), address)))
            .await
            .into_iter()
            .flatten()
            .collect();
        let discovered =
            copies.iter().filter_map(|(address, catalog)| Some((address.clone(), discovery_reply(catalog)?))).collect();
        match discovery::choose(&seeds, &discovered) {
            Ok(Some(cluster)) => {
                let is_ours =
                    |address: &String| discovered.get(address).is_some_and(|discovered| discovered.cluster == cluster);
                for (_, catalog) in copies.into_iter().filter(|(address, _)| is_ours(address)) {
                    if let Err(error) = cache.offer(catalog) {
                        tracing::error!(%error, "rejected the catalog from a node");
                    }
                }
                if cache.get().catalog.revision > 0 {
                    meta.set_cluster(cluster.0);
                }
            }
            Ok(None) => {}
            Err(error) if !error_logged => {
                tracing::error!(%error, "cannot load the catalog from the configured nodes");
                error_logged = true;
            }
            Err(_) => {}
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep(SEED_POLL_INTERVAL) => {}
        }
    }
}

/// Fetches the catalog of the node at `address`, if it has one.
async fn fetch_catalog(tls: &Tls, address: &str) -> Option<(String, Catalog)> {
    let channel = nodes::connect(tls, address).inspect_err(|_| tracing::warn!(address, "invalid node address")).ok()?;
    let (mut client, mut copy) = (nodes::client(channel), wire::CatalogCopy::default());
    // The catalog may be large, so first find out quickly whether the node responds.
    for (newer_than, limit) in [(u64::MAX, RPC_TIMEOUT), (0, LARGE_RPC_TIMEOUT)] {
        copy =
            timeout(limit, client.get_catalog(wire::GetCatalogRequest { newer_than })).await.ok()?.ok()?.into_inner();
    }
    Some((address.to_owned(), open_catalog(&copy.catalog).ok()?))
}

/// Extracts the cluster ID and the nodes' service addresses from a catalog.
fn discovery_reply(catalog: &Catalog) -> Option<DiscoveryReply> {
    let peers = catalog.nodes.values().map(|node| node.addresses.service.clone()).collect();
    Some(DiscoveryReply { cluster: ClusterId(catalog.bootstrap.as_ref()?.cluster), peers })
}

/// Offers a received catalog to the cache. Returns whether it was valid and newer.
fn install_catalog(cache: &CatalogCache, copy: wire::CatalogCopy) -> bool {
    if copy.catalog.is_empty() {
        return false;
    }
    match cache.offer_encoded(&copy.catalog) {
        Ok(newer) => newer,
        // The cache has already logged this once.
        Err(OfferError::TooOld(_)) => false,
        Err(error) => {
            tracing::error!(%error, "rejected the catalog from a node");
            false
        }
    }
}
