//! Records the first corruption that a read, a replica or the checksum scrub detects in the store.
//!
//! All groups share the column families, and a compaction that hits a corrupt file stops all writes. Corruption
//! therefore affects the whole store, and the process decides only once how to handle it.

use tokio::sync::watch;

use crate::error::StoreError;

/// Holds the message of the first corruption error.
pub(crate) struct CorruptionTracker {
    first_error: watch::Sender<Option<String>>,
}

// === impl CorruptionTracker ===

impl Default for CorruptionTracker {
    fn default() -> Self {
        Self { first_error: watch::Sender::new(None) }
    }
}

impl CorruptionTracker {
    /// Records `error` if it is the first one to indicate corruption, and returns it unchanged.
    pub(crate) fn observe(&self, error: StoreError) -> StoreError {
        if error.is_corruption() {
            self.first_error.send_if_modified(|first_error| {
                let is_first = first_error.is_none();
                if is_first {
                    *first_error = Some(format_with_source(&error));
                }
                is_first
            });
        }
        error
    }

    /// Subscribes to the message of the first corruption error. Once set, it never changes.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<String>> {
        self.first_error.subscribe()
    }
}

fn format_with_source(error: &StoreError) -> String {
    match std::error::Error::source(error) {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_corruption_error_is_recorded() {
        let tracker = CorruptionTracker::default();
        let watch = tracker.watch();
        tracker.observe(StoreError::Closed);
        assert_eq!(*watch.borrow(), None);
        tracker.observe(StoreError::Corrupt("one".into()));
        tracker.observe(StoreError::Corrupt("two".into()));
        assert_eq!(watch.borrow().as_deref(), Some("corrupt store: one"));
    }
}
