//! The catalog as this voter has applied it, and a broadcast of its changes to watchers.

use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use dnc_core::base::release::ReleaseTooOldError;
use dnc_core::catalog::Catalog;
use dnc_proto::internal::CatalogChange;
use tokio::sync::{broadcast, watch};

use crate::watch_stream::CatalogWatch;

/// The number of changes buffered for lagging watchers. A watcher that lags further gets a snapshot instead.
const MAX_BUFFERED_CHANGES: usize = 256;

/// The latest catalog, which the state machine publishes after writing it to disk.
pub struct PublishedCatalog {
    catalog: ArcSwap<Catalog>,
    /// The catalog's revision, for tasks that wait for a change.
    revision: watch::Sender<u64>,
    notifications: broadcast::Sender<CatalogNotification>,
    /// This voter's ID as a metric label, since one process can run several voters.
    voter: String,
    /// Set if this release is too old for the cluster's feature level.
    too_old: OnceLock<ReleaseTooOldError>,
}

#[derive(Clone, Debug)]
pub(crate) enum CatalogNotification {
    /// One change was applied.
    Changed(Arc<CatalogChange>),
    /// The whole catalog was loaded, from disk or from another voter's snapshot.
    Replaced,
}

// === impl PublishedCatalog ===

impl PublishedCatalog {
    /// Starts with an empty catalog. `voter` is the label for metrics.
    pub fn new(voter: u64) -> Self {
        Self::with_capacity(voter, MAX_BUFFERED_CHANGES)
    }

    pub(crate) fn with_capacity(voter: u64, capacity: usize) -> Self {
        Self {
            catalog: ArcSwap::default(),
            revision: watch::Sender::new(0),
            notifications: broadcast::Sender::new(capacity),
            voter: voter.to_string(),
            too_old: OnceLock::new(),
        }
    }

    /// The newest catalog that this voter has applied, which may lag behind the leader's.
    pub fn catalog(&self) -> Arc<Catalog> {
        self.catalog.load_full()
    }

    /// Publishes the catalog that results from `change`. Only the state machine calls this, and never concurrently.
    pub(crate) fn publish(&self, catalog: Catalog, change: Vec<u8>) {
        let from_revision = self.catalog.load().revision;
        self.install(catalog);
        let notification = CatalogNotification::Changed(Arc::new(CatalogChange { from_revision, change }));
        // Sending fails only if there are no watchers.
        let _ = self.notifications.send(notification);
    }

    /// Publishes a catalog that was loaded from disk or from a snapshot.
    pub(crate) fn replace(&self, catalog: Catalog) {
        self.install(catalog);
        let _ = self.notifications.send(CatalogNotification::Replaced);
    }

    /// Must run before the notification is sent, so that a watcher that subscribes in between finds the change in its
    /// snapshot.
    fn install(&self, catalog: Catalog) {
        let revision = catalog.revision;
        self.record_gauges(&catalog);
        self.catalog.store(Arc::new(catalog));
        self.revision.send_replace(revision);
        metrics::gauge!("dnc_catalog_revision", "voter" => self.voter.clone()).set(revision as f64);
    }

    /// Exports the expected counts, for comparison with those that the nodes report.
    fn record_gauges(&self, catalog: &Catalog) {
        let gauge = |name: &'static str, value: usize| {
            metrics::gauge!(name, "voter" => self.voter.clone()).set(value as f64);
        };
        gauge("dnc_catalog_nodes", catalog.nodes.len());
        gauge("dnc_catalog_shards", catalog.shard_map.replicas.len());
        // Includes the replicas that a recovered shard is still missing.
        gauge("dnc_catalog_replicas", catalog.replica_slots().iter().map(Vec::len).sum());
        gauge("dnc_catalog_recoveries", catalog.recoveries.past.len());
    }

    /// Opens a stream of the updates after `revision`.
    pub(crate) fn watch_after(self: &Arc<Self>, revision: u64) -> CatalogWatch {
        CatalogWatch::new(Arc::clone(self), self.notifications.subscribe(), revision)
    }

    /// Records that this release does not support the next catalog. The state machine calls this before it stops.
    pub(crate) fn mark_too_old(&self, error: ReleaseTooOldError) {
        // Keep the first error.
        let _ = self.too_old.set(error);
    }

    /// Returns the error if the voter must stop because its release is too old for the cluster.
    pub(crate) fn too_old(&self) -> Option<ReleaseTooOldError> {
        self.too_old.get().copied()
    }

    /// Returns a receiver that gets each new revision.
    pub(crate) fn revisions(&self) -> watch::Receiver<u64> {
        self.revision.subscribe()
    }

    /// This voter's ID as a metric label.
    pub(crate) fn voter_label(&self) -> &str {
        &self.voter
    }
}
