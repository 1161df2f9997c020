//! The catalog travels with the checks: whoever is behind gets the newer one from the one ahead.

use std::time::Duration;

use dnc_core::catalog::Catalog;
use dnc_core::ids::NodeId;
use dnc_core::{codec, release};
use dnc_meta_client::discovery::{self, ClusterId, DiscoveryReply};
use dnc_meta_client::{CatalogCache, CatalogSnapshot, MetaClient, NotTaken};
use dnc_proto::internal as wire;
use dnc_tls::Tls;
use futures::StreamExt;
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{ShardClient, nodes};

/// How long one exchange with a node may take.
const ATTEMPT: Duration = Duration::from_millis(300);
/// Pause between rounds.
const PAUSE: Duration = Duration::from_millis(20);
/// Nodes that one check asks at a time.
const PULLS_AT_ONCE: usize = 3;
/// Checks that ask nodes at a time.
pub(super) const CHECKS_AT_ONCE: usize = 4;
/// How often seeds are asked while the catalog is not known at all.
const SEED_PAUSE: Duration = Duration::from_millis(500);

// === impl ShardClient ===

impl ShardClient {
    /// Gets a catalog of at least this revision, from any node or from the meta group by way of the cache, whichever is
    /// faster; `first` is the node that named it. Gives up at the deadline.
    pub async fn catch_up(&self, revision: u64, first: Option<NodeId>, deadline: Instant) {
        let limit = deadline.saturating_duration_since(Instant::now());
        tokio::select! {
            biased;
            _ = self.cache().wait_for(limit, |catalog| catalog.revision >= revision) => {}
            () = self.pull_on(first) => {}
        }
    }

    /// Asks nodes for a newer catalog, again and again; ends only by being dropped.
    async fn pull_on(&self, first: Option<NodeId>) {
        let _turn = self.inner.pulls.acquire().await;
        loop {
            let known = self.known();
            let order = self.inner.nodes.order(&known.catalog, first);
            futures::stream::iter(order)
                .map(|node| self.pull(node, &known))
                .buffer_unordered(PULLS_AT_ONCE)
                .for_each(async |()| {})
                .await;
            sleep(PAUSE).await;
        }
    }

    /// Asks one node for a newer catalog.
    async fn pull(&self, node: NodeId, known: &CatalogSnapshot) {
        let Ok(mut client) = self.inner.nodes.client(&known.catalog, node) else {
            return;
        };
        let message = wire::GetCatalogRequest { newer_than: known.catalog.revision };
        let request = nodes::request(&known.catalog, node, message, ATTEMPT);
        if let Ok(Ok(copy)) = timeout(ATTEMPT, client.get_catalog(request)).await {
            take(self.cache(), copy.into_inner());
        }
    }

    /// Gives a node that is behind this router's catalog, without waiting for it; unless it is being given one.
    pub fn offer_soon(&self, node: NodeId, known: &CatalogSnapshot) {
        let Ok(mut client) = self.inner.nodes.client(&known.catalog, node) else {
            return;
        };
        let Some(offer) = self.inner.nodes.offer(node) else {
            return;
        };
        let message = wire::CatalogCopy { revision: known.catalog.revision, catalog: self.encoded(known) };
        let request = nodes::request(&known.catalog, node, message, ATTEMPT);
        tokio::spawn(async move {
            let _offer = offer;
            match timeout(ATTEMPT, client.offer_catalog(request)).await {
                Ok(Ok(_)) => {}
                Ok(Err(error)) => tracing::debug!(node, %error, "failed to send the catalog to node"),
                Err(_) => tracing::debug!(node, "timed out sending the catalog to node"),
            }
        });
    }

    /// The catalog, encoded once for each revision.
    fn encoded(&self, known: &CatalogSnapshot) -> Vec<u8> {
        let mut encoded = self.inner.encoded.lock();
        let revision = known.catalog.revision;
        if encoded.0 == revision {
            return encoded.1.clone();
        }
        let bytes = codec::encode(&known.catalog);
        if encoded.0 < revision {
            *encoded = (revision, bytes.clone());
        }
        bytes
    }
}

/// Asks seed nodes for a catalog until one is known: for a router that starts while the meta group is down. It must be that of
/// the cluster that most of them belong to.
pub async fn seed(meta: MetaClient, cache: CatalogCache, seeds: Vec<String>, stop: CancellationToken) {
    let mut refused = false;
    while cache.get().catalog.revision == 0 && !seeds.is_empty() {
        let copies: Vec<_> =
            join_all(seeds.iter().map(|address| copy_of(meta.tls(), address))).await.into_iter().flatten().collect();
        let said = copies.iter().filter_map(|(address, catalog)| Some((address.clone(), said(catalog)?))).collect();
        match discovery::choose(&seeds, &said) {
            Ok(Some(cluster)) => {
                let is_ours = |address: &String| said.get(address).is_some_and(|said| said.cluster == cluster);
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
            Err(error) if !refused => {
                tracing::error!(%error, "cannot load the catalog from the configured nodes");
                refused = true;
            }
            Err(_) => {}
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep(SEED_PAUSE) => {}
        }
    }
}

/// The catalog of the node at an address, if it has one.
async fn copy_of(tls: &Tls, address: &str) -> Option<(String, Catalog)> {
    let channel = nodes::connect(tls, address).inspect_err(|_| tracing::warn!(address, "invalid node address")).ok()?;
    let request = tonic::Request::new(wire::GetCatalogRequest { newer_than: 0 });
    let copy = timeout(ATTEMPT, nodes::client(channel).get_catalog(request)).await.ok()?.ok()?.into_inner();
    Some((address.to_owned(), release::open_catalog(&copy.catalog).ok()?))
}

/// Which cluster a catalog is of, and where its nodes serve.
fn said(catalog: &Catalog) -> Option<DiscoveryReply> {
    let others = catalog.nodes.values().map(|node| node.addresses.service.clone()).collect();
    Some(DiscoveryReply { cluster: ClusterId(catalog.founding.as_ref()?.cluster), others })
}

/// Takes a copy of the catalog in, if it is one and newer.
fn take(cache: &CatalogCache, copy: wire::CatalogCopy) -> bool {
    if copy.catalog.is_empty() {
        return false;
    }
    match cache.offer_encoded(&copy.catalog) {
        Ok(newer) => newer,
        // Said already, once.
        Err(NotTaken::TooOld(_)) => false,
        Err(error) => {
            tracing::error!(%error, "rejected the catalog from a node");
            false
        }
    }
}
