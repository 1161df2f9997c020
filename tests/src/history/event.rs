//! The records that make up a test's history of client operations.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use dnc_core::number::PhoneNumber;
use dnc_core::number::area::Area;
use dnc_core::verdict::Verdict;

/// Nanoseconds since the start of the history, on one monotonic clock shared by all clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(pub u64);

/// One operation, as observed by its client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The index of the client that performed the operation.
    pub client: u32,
    /// The phone number that was checked or written.
    pub number: PhoneNumber,
    /// When the client sent the request.
    pub started: Moment,
    /// When the client received the result or stopped waiting.
    pub ended: Moment,
    pub operation: Operation,
}

/// The error recorded when one bulk check was evaluated at more than one catalog revision.
pub const MIXED_REVISIONS_ERROR: &str = "one bulk check was evaluated at several revisions";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// A check, with its verdict or error message.
    Check(Result<Verdict, String>),
    /// A request to add a suppression (opt-out).
    Suppress(WriteOutcome),
    /// A request to remove all suppressions of a number.
    Remove(WriteOutcome),
}

/// The outcome of a write, as far as its client knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    /// The write took effect between its start and its end.
    Acknowledged,
    /// The write did not take effect and never will.
    Rejected,
    /// The write may have taken effect, may do so at any later time, or never.
    Unknown,
}

/// The list data, which no operation in the history changes.
#[derive(Clone, Debug, Default)]
pub struct GroundTruth {
    /// Numbers on the lists that were imported before the history started.
    pub listed: BTreeSet<PhoneNumber>,
    /// The area codes that those lists cover.
    pub covered: BTreeSet<Area>,
}

// === impl Moment ===

impl Moment {
    /// The time elapsed since `earlier`, saturating at zero.
    pub fn since(self, earlier: Moment) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.6} s", Duration::from_nanos(self.0).as_secs_f64())
    }
}

// === impl Event ===

impl Event {
    /// How long the client waited.
    pub fn latency(&self) -> Duration {
        self.ended.since(self.started)
    }
}
