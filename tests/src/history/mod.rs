//! Histories of client operations, and a checker that validates them against the cluster's guarantees.
//!
//! A history is a list of operations, each with its start time, its end time and the result that the client saw. This
//! module does not contact a cluster or read a clock. The checker is a pure function, so it can itself be tested with
//! deliberately wrong histories. See [`Event`] for the recorded data and [`check`] for the rules.

mod checker;
mod event;
#[cfg(test)]
mod model;
mod report;
#[cfg(test)]
mod tests;

pub use self::checker::check;
pub use self::event::{Event, GroundTruth, MIXED_REVISIONS_ERROR, Moment, Operation, WriteOutcome};
pub use self::report::{Counts, Report, Violation, ViolationKind};
