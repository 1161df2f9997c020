//! The progress of the uploads that this router is working on, for clients that cannot read a stream of events.

use std::sync::{Arc, Weak};

use dnc_core::catalog::access::Principal;
use dnc_proto::v1;
use parking_lot::Mutex;

use crate::{Call, Result};

/// Every entry belongs to an upload that holds a slot, which limits their count. Clones share their state.
#[derive(Clone, Default)]
pub struct RunningUploads(Arc<Mutex<Vec<Entry>>>);

struct Entry {
    client: Principal,
    request_id: String,
    progress: Weak<Mutex<v1::UploadProgress>>,
}

/// Publishes the progress of one upload until its last clone is dropped.
#[derive(Clone, Default)]
pub struct ProgressReporter(Arc<Mutex<v1::UploadProgress>>);

impl RunningUploads {
    /// Call this only for a request that holds a slot for an upload or an import.
    pub fn register(&self, call: &Call) -> Result<ProgressReporter> {
        Ok(self.insert(call.principal()?, call.ticket.request_id()))
    }

    fn insert(&self, client: Principal, request_id: &str) -> ProgressReporter {
        let (reporter, mut entries) = (ProgressReporter::default(), self.0.lock());
        entries.retain(|entry| entry.progress.strong_count() > 0);
        entries.push(Entry { client, request_id: request_id.into(), progress: Arc::downgrade(&reporter.0) });
        reporter
    }

    /// The result is empty unless `client` has such an upload in progress here.
    pub fn progress(&self, client: &Principal, request_id: &str) -> v1::UploadProgress {
        let entries = self.0.lock();
        let mut matches = entries.iter().filter(|entry| entry.client == *client && entry.request_id == request_id);
        matches.find_map(|entry| Some(entry.progress.upgrade()?.lock().clone())).unwrap_or_default()
    }
}

impl ProgressReporter {
    pub fn set(&self, phase: &str, done: u64, total: u64) {
        let mut progress = self.0.lock();
        phase.clone_into(&mut progress.phase);
        (progress.done, progress.total) = (done, total);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_client_sees_an_upload_and_only_until_it_ends() {
        let (uploads, [own, other]) = (RunningUploads::default(), ["own", "other"].map(Principal::admin));
        let reporter = uploads.insert(own.clone(), "a");
        reporter.set("reading", 1, 2);
        let done = |client, id| uploads.progress(client, id).done;
        assert_eq!([done(&own, "a"), done(&own, "b"), done(&other, "a")], [1, 0, 0]);
        drop(reporter);
        assert_eq!(uploads.progress(&own, "a"), v1::UploadProgress::default());
        let _next = uploads.insert(own.clone(), "b");
        assert_eq!(uploads.0.lock().len(), 1);
    }
}
