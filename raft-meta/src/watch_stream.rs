//! One catalog watcher's stream: a snapshot if needed, then the changes in order without gaps.
//!
//! The stream is pull-based and has no buffer of its own. A watcher that falls behind the shared change buffer gets a
//! new snapshot.

use std::sync::Arc;
use std::time::Duration;

use dnc_core::codec;
use dnc_proto::internal::WatchEvent;
use dnc_proto::internal::watch_event::Event;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, timeout_at};

use crate::published_catalog::{CatalogNotification, PublishedCatalog};

/// How often an idle stream sends a heartbeat (`Event::Alive`).
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

/// One watcher's position in the sequence of changes.
pub(crate) struct CatalogWatch {
    published: Arc<PublishedCatalog>,
    notifications: broadcast::Receiver<CatalogNotification>,
    /// The watcher's revision after it applies all events returned so far.
    sent_revision: u64,
    /// Whether the watcher may have missed changes and need a snapshot.
    may_need_snapshot: bool,
}

// === impl CatalogWatch ===

impl CatalogWatch {
    pub(crate) fn new(
        published: Arc<PublishedCatalog>,
        notifications: broadcast::Receiver<CatalogNotification>,
        revision: u64,
    ) -> Self {
        Self { published, notifications, sent_revision: revision, may_need_snapshot: true }
    }

    /// Returns the watcher's next event. This method is cancel safe.
    pub(crate) async fn next(&mut self) -> WatchEvent {
        let heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
        let event = loop {
            if let Some(snapshot) = self.snapshot() {
                break snapshot;
            }
            match timeout_at(heartbeat_at, self.notifications.recv()).await {
                Err(_) => break Event::Alive(self.sent_revision),
                Ok(Ok(CatalogNotification::Changed(change))) if change.from_revision == self.sent_revision => {
                    self.sent_revision += 1;
                    break Event::Change(change.as_ref().clone());
                }
                // The watcher already has this change, from its snapshot or from the voter that it watched before,
                // which was ahead of this one.
                Ok(Ok(CatalogNotification::Changed(change))) if change.from_revision < self.sent_revision => {}
                Ok(Ok(CatalogNotification::Changed(_) | CatalogNotification::Replaced) | Err(RecvError::Lagged(_))) => {
                    self.may_need_snapshot = true;
                }
                Ok(Err(RecvError::Closed)) => {
                    unreachable!("the stream holds the published catalog, which holds the sender")
                }
            }
        };
        WatchEvent { event: Some(event) }
    }

    /// A snapshot, if changes may have been missed and the catalog is newer than the watcher's.
    fn snapshot(&mut self) -> Option<Event> {
        if !std::mem::take(&mut self.may_need_snapshot) {
            return None;
        }
        let catalog = self.published.catalog();
        if catalog.revision <= self.sent_revision {
            return None;
        }
        self.sent_revision = catalog.revision;
        Some(Event::Snapshot(codec::encode(catalog.as_ref())))
    }
}

#[cfg(test)]
mod tests;
