//! The history checker's report: operation counts and violated guarantees.

use std::fmt;
use std::time::Duration;

use super::event::{Event, Operation, WriteOutcome};

/// Further violations are only counted.
const MAX_PRINTED_VIOLATIONS: usize = 20;

/// The guarantee that a check violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ViolationKind {
    /// CLEAR for a number that is on a list, or whose suppression was acknowledged before the check started.
    FalseClear,
    /// A number is not LISTED at the end of the run, although its suppression was acknowledged and never removed.
    LostSuppression,
    /// A check returned an error, UNKNOWN (unavailable) or another wrong verdict, or missed its deadline.
    FailedCheck,
    /// One bulk check was evaluated at more than one catalog revision.
    MixedRevisions,
    /// LISTED, although the number is on no list, and was never suppressed or had all suppressions removed long before.
    FalseListed,
}

/// A check whose result violates a guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The violated guarantee.
    pub kind: ViolationKind,
    /// The offending check.
    pub check: Event,
    /// Explains why the result is wrong.
    pub reason: String,
}

/// Statistics about the operations in a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// All checks, including those of the final sweep over all numbers.
    pub checks: usize,
    /// Checks that returned LISTED.
    pub listed: usize,
    /// Acknowledged suppressions.
    pub suppressed: usize,
    /// Acknowledged removals of suppressions.
    pub removed: usize,
    /// Rejected writes.
    pub rejected: usize,
    /// Writes with an unknown outcome.
    pub unknown: usize,
    /// The highest latency of any check.
    pub slowest_check: Duration,
}

/// The result of validating a history.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Statistics about the history.
    pub counts: Counts,
    /// Violations, in the order in which they were recorded.
    pub violations: Vec<Violation>,
}

// === impl Counts ===

impl Counts {
    pub(super) fn add(&mut self, event: &Event) {
        match &event.operation {
            Operation::Check(result) => {
                self.checks += 1;
                self.listed += usize::from(*result == Ok(dnc_core::verdict::Verdict::Listed));
                self.slowest_check = self.slowest_check.max(event.latency());
            }
            Operation::Suppress(WriteOutcome::Acknowledged) => self.suppressed += 1,
            Operation::Remove(WriteOutcome::Acknowledged) => self.removed += 1,
            Operation::Suppress(WriteOutcome::Rejected) | Operation::Remove(WriteOutcome::Rejected) => {
                self.rejected += 1;
            }
            Operation::Suppress(WriteOutcome::Unknown) | Operation::Remove(WriteOutcome::Unknown) => {
                self.unknown += 1;
            }
        }
    }
}

// === impl Report ===

impl Report {
    /// Whether the history has no violations.
    pub fn is_valid(&self) -> bool {
        self.violations.is_empty()
    }

    /// How many violations there are of one kind.
    pub fn count(&self, kind: ViolationKind) -> usize {
        self.violations.iter().filter(|v| v.kind == kind).count()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = &self.counts;
        writeln!(
            f,
            "{} checks ({} listed, slowest {:.0} ms), {} suppressions and {} removals acknowledged, {} writes rejected, {} of unknown outcome",
            counts.checks,
            counts.listed,
            counts.slowest_check.as_secs_f64() * 1_000.0,
            counts.suppressed,
            counts.removed,
            counts.rejected,
            counts.unknown,
        )?;
        write!(
            f,
            "{} failed checks, {} false clears, {} lost, {} wrongly listed",
            self.count(ViolationKind::FailedCheck),
            self.count(ViolationKind::FalseClear),
            self.count(ViolationKind::LostSuppression),
            self.count(ViolationKind::FalseListed),
        )?;
        for violation in self.violations.iter().take(MAX_PRINTED_VIOLATIONS) {
            write!(f, "\n  {violation}")?;
        }
        if self.violations.len() > MAX_PRINTED_VIOLATIONS {
            write!(f, "\n  and {} more", self.violations.len() - MAX_PRINTED_VIOLATIONS)?;
        }
        Ok(())
    }
}

impl fmt::Display for Violation {
    // Test numbers are fictional, so they can be printed unredacted.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            ViolationKind::FalseClear => "FALSE CLEAR",
            ViolationKind::LostSuppression => "LOST",
            ViolationKind::FailedCheck => "FAILED CHECK",
            ViolationKind::MixedRevisions => "TWO REVISIONS",
            ViolationKind::FalseListed => "WRONGLY LISTED",
        };
        write!(
            f,
            "{kind}: client {} checked {} from {} to {}: ",
            self.check.client, self.check.number, self.check.started, self.check.ended
        )?;
        match &self.check.operation {
            Operation::Check(Ok(verdict)) => write!(f, "{verdict:?}")?,
            Operation::Check(Err(error)) => write!(f, "error: {error}")?,
            other => write!(f, "{other:?}")?,
        }
        write!(f, "; {}", self.reason)
    }
}
