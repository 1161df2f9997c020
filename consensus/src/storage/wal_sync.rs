//! Group commit: one thread syncs the write-ahead log for all Raft groups of the process.
//!
//! A writer that needs durability submits a callback. Callbacks accumulate during an fsync, and the next fsync serves
//! them all. After a failed fsync, every request fails: the kernel may have dropped the pages that it could not write,
//! and a later fsync would not report that.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::error::StoreError;
use crate::storage::db::Db;

/// The thread drains the queue for each fsync, so a full queue means that the disk has stalled. Writers then block.
const QUEUE_CAPACITY: usize = 8_192;

/// Called once, when all earlier writes are durable or the sync has failed.
type SyncCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

/// A handle to the sync thread.
pub(crate) struct WalSync {
    queue: Option<mpsc::SyncSender<SyncCallback>>,
    thread: Option<JoinHandle<()>>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// When the running fsync started, if there is one.
    sync_started_at: Mutex<Option<Instant>>,
    syncs: AtomicU64,
    requests_served: AtomicU64,
    micros: AtomicU64,
    failure: Mutex<Option<String>>,
}

/// Cumulative counters of the sync thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SyncCounters {
    /// The number of fsync calls.
    pub syncs: u64,
    /// The number of sync requests that those calls served.
    pub requests_served: u64,
    /// The total time spent in fsync, in microseconds.
    pub micros: u64,
}

// === impl WalSync ===

impl WalSync {
    pub(crate) fn start(db: Arc<Db>) -> io::Result<Self> {
        let (queue, requests) = mpsc::sync_channel(QUEUE_CAPACITY);
        let shared = Arc::new(Shared::default());
        let thread_shared = shared.clone();
        let thread = std::thread::Builder::new()
            .name("raft-wal-sync".to_owned())
            .spawn(move || run(&db, &requests, &thread_shared))?;
        Ok(Self { queue: Some(queue), thread: Some(thread), shared })
    }

    /// Calls `callback` on the sync thread once all earlier writes are durable.
    pub(crate) fn submit(&self, callback: impl FnOnce(io::Result<()>) + Send + 'static) {
        let queue = self.queue.as_ref().expect("the queue is only taken on drop");
        if let Err(mpsc::SendError(callback)) = queue.send(Box::new(callback)) {
            callback(Err(io::Error::other(StoreError::Closed)));
        }
    }

    /// Waits until all writes made before this call are on disk.
    pub(crate) async fn wait(&self) -> io::Result<()> {
        let (tx, rx) = tokio::sync::oneshot::channel();
        // The receiver is gone if the caller was canceled.
        self.submit(move |result| {
            tx.send(result).ok();
        });
        rx.await.unwrap_or_else(|_| Err(io::Error::other(StoreError::Closed)))
    }

    /// The blocking version of [`Self::wait`].
    pub(crate) fn wait_blocking(&self) -> io::Result<()> {
        let (tx, rx) = mpsc::sync_channel(1);
        self.submit(move |result| {
            tx.send(result).ok();
        });
        rx.recv().unwrap_or_else(|_| Err(io::Error::other(StoreError::Closed)))
    }

    /// Returns an error if any fsync has failed.
    pub(crate) fn ensure_not_failed(&self) -> Result<(), StoreError> {
        self.failure().map_or(Ok(()), |reason| Err(StoreError::SyncFailed(reason)))
    }

    /// The error from the first failed fsync, if any.
    pub(crate) fn failure(&self) -> Option<String> {
        self.shared.failure.lock().clone()
    }

    /// Simulates a failed fsync.
    #[cfg(test)]
    pub(crate) fn inject_failure(&self, reason: &str) {
        *self.shared.failure.lock() = Some(reason.to_owned());
    }

    /// How long the current fsync has been running, if there is one.
    pub(crate) fn syncing_for(&self) -> Option<Duration> {
        self.shared.sync_started_at.lock().map(|started| started.elapsed())
    }

    pub(crate) fn counters(&self) -> SyncCounters {
        SyncCounters {
            syncs: self.shared.syncs.load(Ordering::Relaxed),
            requests_served: self.shared.requests_served.load(Ordering::Relaxed),
            micros: self.shared.micros.load(Ordering::Relaxed),
        }
    }
}

impl Drop for WalSync {
    fn drop(&mut self) {
        drop(self.queue.take());
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the write-ahead log sync thread panicked");
        }
    }
}

fn run(db: &Db, requests: &mpsc::Receiver<SyncCallback>, shared: &Shared) {
    let mut callbacks: Vec<SyncCallback> = Vec::new();
    while let Ok(first) = requests.recv() {
        callbacks.push(first);
        callbacks.extend(requests.try_iter());
        let result = sync(db, shared);
        shared.requests_served.fetch_add(callbacks.len() as u64, Ordering::Relaxed);
        for callback in callbacks.drain(..) {
            callback(result.clone().map_err(|reason| io::Error::other(StoreError::SyncFailed(reason))));
        }
    }
}

fn sync(db: &Db, shared: &Shared) -> Result<(), String> {
    if let Some(reason) = &*shared.failure.lock() {
        return Err(reason.clone());
    }
    let start = Instant::now();
    *shared.sync_started_at.lock() = Some(start);
    let result = db.raw().flush_wal(true).map_err(|error| db.record_disk_failure(&error));
    *shared.sync_started_at.lock() = None;
    let micros = u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX);
    shared.syncs.fetch_add(1, Ordering::Relaxed);
    shared.micros.fetch_add(micros, Ordering::Relaxed);
    if let Err(reason) = &result {
        tracing::error!(%reason, "fsync of the write-ahead log failed; this store no longer acknowledges writes");
        *shared.failure.lock() = Some(reason.clone());
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::StoreOptions;

    #[test]
    fn every_callback_runs_once_before_drop_returns() {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Arc::new(Db::open(dir.path(), &StoreOptions::default()).expect("open"));
        let wal = WalSync::start(db).expect("thread");
        let called = Arc::new(AtomicU64::new(0));
        for _ in 0..100 {
            let called = called.clone();
            wal.submit(move |result| {
                result.expect("sync");
                called.fetch_add(1, Ordering::SeqCst);
            });
        }
        wal.wait_blocking().expect("sync");
        assert_eq!(wal.counters().requests_served, 101);
        drop(wal);
        assert_eq!(called.load(Ordering::SeqCst), 100);
    }

    #[test]
    fn sync_failure_is_permanent() {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Arc::new(Db::open(dir.path(), &StoreOptions::default()).expect("open"));
        let wal = WalSync::start(db).expect("thread");
        wal.inject_failure("disk gone");
        assert!(wal.wait_blocking().is_err());
        assert!(matches!(wal.ensure_not_failed(), Err(StoreError::SyncFailed(reason)) if reason == "disk gone"));
    }
}
