//! Best-effort progress events for the client of a backup operation.

use std::time::Duration;

use dnc_proto::v1;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::Status;

/// The minimum time between two events for the same step.
const MIN_EVENT_INTERVAL: Duration = Duration::from_millis(100);

/// Reports the progress of creating, verifying or restoring a backup.
pub struct Progress {
    sender: mpsc::Sender<Result<v1::BackupEvent, Status>>,
    state: Mutex<(v1::BackupProgress, Instant)>,
}

// === impl Progress ===

impl Progress {
    /// Creates a reporter that sends its events to `sender`.
    pub fn new(sender: mpsc::Sender<Result<v1::BackupEvent, Status>>) -> Self {
        Self { sender, state: Mutex::new((v1::BackupProgress::default(), Instant::now())) }
    }

    /// Creates a reporter that discards its events, for work that has no client.
    pub fn silent() -> Self {
        Self::new(mpsc::channel(1).0)
    }

    /// Resets the counters for a phase that will process `total_bytes` (0 if unknown).
    pub fn start_phase(&self, total_bytes: u64) {
        self.state.lock().0 = v1::BackupProgress { total_bytes, ..v1::BackupProgress::default() };
    }

    /// Reports that `step`, such as `writing`, has started on `file`.
    pub fn start_step(&self, step: &str, file: &str) {
        let mut state = self.state.lock();
        state.0 = v1::BackupProgress { step: step.into(), file: file.into(), entries: 0, ..state.0 };
        self.send(&mut state);
    }

    /// Adds to the counts of processed entries and bytes.
    pub fn add_entries_and_bytes(&self, entries: u64, bytes: u64) {
        let mut state = self.state.lock();
        state.0.entries += entries;
        state.0.bytes += bytes;
        if state.1.elapsed() >= MIN_EVENT_INTERVAL {
            self.send(&mut state);
        }
    }

    /// Waits until the client disconnects.
    pub async fn disconnected(&self) {
        self.sender.closed().await;
    }

    /// Never blocks: a slow client only misses events.
    fn send(&self, state: &mut (v1::BackupProgress, Instant)) {
        state.1 = Instant::now();
        let event = v1::backup_event::Event::Progress(state.0.clone());
        let _ = self.sender.try_send(Ok(v1::BackupEvent { event: Some(event) }));
    }
}
