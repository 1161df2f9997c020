//! Records the operations of all workload clients.

use std::sync::Mutex;
use std::time::Instant;

use crate::history::{Event, Moment, Operation, WriteOutcome};

/// A growing history, with the single clock that timestamps its events.
#[derive(Debug)]
pub struct Recorder {
    started: Instant,
    events: Mutex<Vec<Event>>,
}

// === impl Recorder ===

impl Recorder {
    /// Creates an empty history whose clock starts now.
    pub fn new() -> Recorder {
        Recorder { started: Instant::now(), events: Mutex::default() }
    }

    /// The current time on the history's clock.
    pub fn now(&self) -> Moment {
        // A u64 holds 584 years of nanoseconds.
        Moment(u64::try_from(self.started.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    /// Appends a completed operation.
    pub fn record(&self, event: Event) {
        self.events.lock().expect("the lock is not poisoned").push(event);
    }

    /// Changes the outcome of removals that were acknowledged later than `after` to unknown.
    pub fn mark_removals_unknown(&self, after: Moment) {
        for event in self.events.lock().expect("the lock is not poisoned").iter_mut() {
            if event.ended > after && event.operation == Operation::Remove(WriteOutcome::Acknowledged) {
                event.operation = Operation::Remove(WriteOutcome::Unknown);
            }
        }
    }

    /// Returns a copy of all events so far.
    pub fn events(&self) -> Vec<Event> {
        self.events.lock().expect("the lock is not poisoned").clone()
    }
}
