//! Records the operations of all workload clients.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Mutex;
use std::time::Instant;

use dnc_core::verdict::Verdict;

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

    /// Deletes the LISTED results of removed numbers, for checks that started during `window`.
    pub fn discard_stale_listings(&self, window: Range<Moment>) {
        let mut events = self.events.lock().expect("the lock is not poisoned");
        let removals = events.iter().filter(|event| matches!(event.operation, Operation::Remove(_)));
        let removed: BTreeSet<_> = removals.map(|event| event.number).collect();
        events.retain(|event| {
            !(event.operation == Operation::Check(Ok(Verdict::Listed))
                && window.contains(&event.started)
                && removed.contains(&event.number))
        });
    }

    /// Returns a copy of all events so far.
    pub fn events(&self) -> Vec<Event> {
        self.events.lock().expect("the lock is not poisoned").clone()
    }
}
