//! Decides from the outcomes of a row's numbers whether the row may be called. No I/O.

use dnc_core::number::PhoneNumber;
use dnc_proto::v1::{self, PackedVerdict};

use crate::Mode;

/// The verdict of a number or a row. A row has the greatest verdict of its numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    NoNumber,
    Clear,
    Invalid,
    Unknown,
    Listed,
}

/// A verdict with its reason and evidence.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub verdict: Verdict,
    /// Reason codes separated by spaces, or what is invalid. Empty for a CLEAR that needed no exemption.
    pub reason: String,
    pub result: v1::PackedAnswer,
}

/// A number of a row, or a cell that should have been one.
#[derive(Clone, Copy)]
pub struct Finding<'a> {
    pub column: usize,
    pub number: Option<PhoneNumber>,
    pub outcome: &'a Outcome,
    /// Its time zones and calling window, if they were requested.
    pub hours: Option<&'a [String; 2]>,
}

/// Where a row goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// All its numbers are CLEAR.
    Clean,
    /// It is clean once its cells with other numbers are emptied.
    Blanked,
    /// It must not be called.
    Blocked,
}

pub fn decide(findings: &[Finding<'_>], mode: Mode) -> Decision {
    if worst(findings).is_some_and(Finding::is_clear) {
        Decision::Clean
    } else if mode == Mode::BlankBlocked && findings.iter().any(|it| !is_blocked(findings, it.column)) {
        Decision::Blanked
    } else {
        Decision::Blocked
    }
}

/// Whether a cell has anything that is not a CLEAR number.
pub fn is_blocked(findings: &[Finding<'_>], column: usize) -> bool {
    findings.iter().any(|it| it.column == column && !it.is_clear())
}

/// The first of the findings with the greatest verdict.
pub fn worst<'a, 'b: 'a>(findings: impl IntoIterator<Item = &'a Finding<'b>>) -> Option<Finding<'b>> {
    let worse =
        |one: Finding<'b>, other: Finding<'b>| if other.outcome.verdict > one.outcome.verdict { other } else { one };
    findings.into_iter().copied().reduce(worse)
}

impl Finding<'_> {
    pub fn is_clear(self) -> bool {
        self.outcome.verdict == Verdict::Clear
    }
}

impl Verdict {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NoNumber => "NO_NUMBER",
            Self::Clear => "CLEAR",
            Self::Invalid => "INVALID",
            Self::Unknown => "UNKNOWN",
            Self::Listed => "LISTED",
        }
    }
}

impl Outcome {
    pub fn new(result: v1::PackedAnswer) -> Self {
        let code = |name: &str, prefix| name.trim_start_matches(prefix).to_ascii_lowercase();
        let (verdict, reason) = match result.verdict() {
            PackedVerdict::Clear => {
                let exemption = result.exemption.as_ref().map(|exemption| format!("exempt_{}", exemption.ground));
                (Verdict::Clear, exemption.unwrap_or_default())
            }
            PackedVerdict::Listed => (
                Verdict::Listed,
                Vec::from_iter(result.reasons().map(|it| code(it.as_str_name(), "REASON_"))).join(" "),
            ),
            // This includes causes that only a newer router knows.
            other => (Verdict::Unknown, code(other.as_str_name(), "PACKED_VERDICT_")),
        };
        Self { verdict, reason, result }
    }

    pub fn without_check(verdict: Verdict, reason: String) -> Self {
        Self { verdict, reason, result: v1::PackedAnswer::default() }
    }

    pub fn is_unavailable(&self) -> bool {
        self.result.verdict() == PackedVerdict::Unavailable
    }
}
