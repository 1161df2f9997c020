//! Best-effort progress events for the client of an import.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dnc_proto::v1;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::Status;

/// The minimum time between events of the same phase.
const MIN_EVENT_INTERVAL: Duration = Duration::from_millis(100);

/// Reports an import's progress. Clones share their state.
#[derive(Clone)]
pub struct Progress {
    inner: Arc<Inner>,
}

struct Inner {
    sender: mpsc::Sender<Result<v1::ImportEvent, Status>>,
    numbers: AtomicU64,
    state: Mutex<PhaseState>,
}

struct PhaseState {
    phase: v1::ImportPhase,
    done: u64,
    total: u64,
    last_sent: Instant,
}

// === impl Progress ===

impl Progress {
    /// Creates a reporter that sends its events to `sender`.
    pub fn new(sender: mpsc::Sender<Result<v1::ImportEvent, Status>>) -> Self {
        let state = PhaseState { phase: v1::ImportPhase::Unspecified, done: 0, total: 0, last_sent: Instant::now() };
        Self { inner: Arc::new(Inner { sender, numbers: AtomicU64::new(0), state: Mutex::new(state) }) }
    }

    /// Starts a phase with `total` units of work, or 0 if unknown.
    pub fn start_phase(&self, phase: v1::ImportPhase, total: u64) {
        let mut state = self.inner.state.lock();
        *state = PhaseState { phase, done: 0, total, last_sent: Instant::now() };
        self.send(&state);
    }

    /// Sets the units of work completed in this phase.
    pub fn set_done(&self, done: u64) {
        let mut state = self.inner.state.lock();
        state.done = done;
        self.send_throttled(&mut state);
    }

    /// Adds to the units of work completed in this phase.
    pub fn advance(&self, by: u64) {
        let mut state = self.inner.state.lock();
        state.done += by;
        self.send_throttled(&mut state);
    }

    /// Sets how many phone numbers have been parsed.
    pub fn set_numbers(&self, numbers: u64) {
        self.inner.numbers.store(numbers, Ordering::Relaxed);
    }

    /// Returns how many phone numbers have been parsed.
    pub fn numbers(&self) -> u64 {
        self.inner.numbers.load(Ordering::Relaxed)
    }

    /// Waits until the client disconnects.
    pub async fn closed(&self) {
        self.inner.sender.closed().await;
    }

    fn send_throttled(&self, state: &mut PhaseState) {
        let complete = state.total > 0 && state.done == state.total;
        if complete || state.last_sent.elapsed() >= MIN_EVENT_INTERVAL {
            state.last_sent = Instant::now();
            self.send(state);
        }
    }

    /// Drops the event if the channel is full, so a slow client does not affect the import.
    fn send(&self, state: &PhaseState) {
        let progress = v1::ImportProgress {
            phase: state.phase.into(),
            done: state.done,
            total: state.total,
            numbers: self.numbers(),
        };
        let _ = self
            .inner
            .sender
            .try_send(Ok(v1::ImportEvent { event: Some(v1::import_event::Event::Progress(progress)) }));
    }
}
