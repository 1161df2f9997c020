//! Decides from the outcomes of a row's numbers whether the row may be called. No I/O.

use dnc_core::number::PhoneNumber;
use dnc_diagnostic::Diagnostic;
use dnc_files::LineError;
use dnc_proto::v1::{self, PackedVerdict};

use crate::{BlockCause, ScrubMode};

/// The verdict of a number or a row, in order of increasing severity. A row has the most severe verdict of its numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScrubVerdict {
    NoNumber,
    Clear,
    /// The file's own do-not-call column or the row filter blocks it, so it is not checked.
    Excluded,
    Invalid,
    Unknown,
    Listed,
}

/// A verdict with its reason and evidence.
#[derive(Clone, Debug)]
pub struct ScrubOutcome {
    pub verdict: ScrubVerdict,
    /// Space-separated reason codes, or why the input is invalid. Empty for a CLEAR that needed no exemption.
    pub reason: String,
    /// For LISTED: the names of the lists that block the number.
    pub lists: Vec<String>,
    /// Empty for CLEAR.
    pub cause: BlockCause,
    pub result: v1::PackedAnswer,
}

/// The outcome for one number of a row, or for a phone cell that is not a valid number.
#[derive(Clone, Copy)]
pub struct PhoneResult<'a> {
    pub column: usize,
    pub number: Option<PhoneNumber>,
    pub outcome: &'a ScrubOutcome,
    /// The number's time zones and calling window, if they were requested.
    pub hours: Option<&'a [String; 2]>,
}

/// Where a row goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowDecision {
    /// All of the row's numbers are CLEAR.
    Clean,
    /// The row is clean once the cells that are not CLEAR are emptied.
    Blanked,
    /// The row must not be called.
    Blocked,
}

pub fn decide(results: &[PhoneResult<'_>], mode: ScrubMode) -> RowDecision {
    if worst(results).is_some_and(PhoneResult::is_clear) {
        RowDecision::Clean
    } else if mode == ScrubMode::BlankBlocked && results.iter().any(|result| !is_blocked(results, result.column)) {
        RowDecision::Blanked
    } else {
        RowDecision::Blocked
    }
}

/// Whether a cell has anything that is not a CLEAR number.
pub fn is_blocked(results: &[PhoneResult<'_>], column: usize) -> bool {
    results.iter().any(|result| result.column == column && !result.is_clear())
}

/// The distinct policy warnings of the numbers that may be called.
pub fn warnings<'a>(results: &[PhoneResult<'a>]) -> impl Iterator<Item = &'a Diagnostic> {
    let callable = results.iter().filter(|result| !is_blocked(results, result.column));
    let all = callable.flat_map(|result| &result.outcome.result.warnings);
    let is_first = {
        let all = all.clone();
        move |(index, warning): &(usize, &Diagnostic)| !all.clone().take(*index).any(|other| other == *warning)
    };
    all.enumerate().filter(is_first).map(|(_, warning)| warning)
}

/// The first of the results with the most severe verdict.
pub fn worst<'a, 'b: 'a>(results: impl IntoIterator<Item = &'a PhoneResult<'b>>) -> Option<PhoneResult<'b>> {
    let worse = |current: PhoneResult<'b>, candidate: PhoneResult<'b>| {
        if candidate.outcome.verdict > current.outcome.verdict { candidate } else { current }
    };
    results.into_iter().copied().reduce(worse)
}

impl PhoneResult<'_> {
    pub fn is_clear(self) -> bool {
        self.outcome.verdict == ScrubVerdict::Clear
    }
}

impl ScrubVerdict {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NoNumber => "NO_NUMBER",
            Self::Clear => "CLEAR",
            Self::Excluded => "EXCLUDED",
            Self::Invalid => "INVALID",
            Self::Unknown => "UNKNOWN",
            Self::Listed => "LISTED",
        }
    }
}

impl ScrubOutcome {
    pub fn new(result: v1::PackedAnswer) -> Self {
        let code = |name: &str, prefix| name.trim_start_matches(prefix).to_ascii_lowercase();
        let (verdict, reason) = match result.verdict() {
            PackedVerdict::Clear => {
                let exemption = result.exemption.as_ref().map(|exemption| format!("exempt_{}", exemption.ground));
                (ScrubVerdict::Clear, exemption.unwrap_or_default())
            }
            PackedVerdict::Listed => (
                ScrubVerdict::Listed,
                Vec::from_iter(result.reasons().map(|reason| code(reason.as_str_name(), "REASON_"))).join(" "),
            ),
            // This includes causes that only a newer router knows.
            other => (ScrubVerdict::Unknown, code(other.as_str_name(), "PACKED_VERDICT_")),
        };
        let lists = if verdict == ScrubVerdict::Listed { crate::explain::blocking_lists(&result) } else { Vec::new() };
        let cause = match verdict {
            ScrubVerdict::Clear => BlockCause::default(),
            _ => BlockCause::of_result(&result, reason.split(' ').next().unwrap_or_default()),
        };
        Self { verdict, reason, lists, cause, result }
    }

    pub fn without_check(verdict: ScrubVerdict, reason: String) -> Self {
        let cause = match (verdict, reason.as_str()) {
            (ScrubVerdict::Excluded, "row_filtered") => BlockCause::new(&reason, "Not one of the rows that you chose"),
            (ScrubVerdict::Excluded, _) => BlockCause::new(&reason, "Marked do-not-call in the file"),
            (ScrubVerdict::NoNumber, _) => BlockCause::new("no_number", "No phone number"),
            _ => BlockCause::new("invalid", "Invalid phone number or unreadable row"),
        };
        Self { verdict, reason, lists: Vec::new(), cause, result: v1::PackedAnswer::default() }
    }

    pub fn from_error(error: LineError) -> Self {
        match error {
            LineError::MarkedDoNotCall => Self::without_check(ScrubVerdict::Excluded, "marked_do_not_call".into()),
            LineError::Filtered => Self::without_check(ScrubVerdict::Excluded, "row_filtered".into()),
            error => Self::without_check(ScrubVerdict::Invalid, error.to_string()),
        }
    }

    /// Applies another check of the same number, or returns `None` if that changes nothing. The more severe verdict
    /// counts. Two CLEARs have the earlier expiry and the warnings of both.
    pub fn restricted_by(&self, other: &Self) -> Option<Self> {
        if self.verdict != ScrubVerdict::Clear || other.verdict != ScrubVerdict::Clear {
            return (other.verdict > self.verdict).then(|| other.clone());
        }
        let expiry = |outcome: &Self| outcome.result.valid_until.map_or(i64::MAX, |time| time.seconds);
        let expires_sooner = expiry(other) < expiry(self);
        let (first, second) = if expires_sooner { (other, self) } else { (self, other) };
        let added = second.result.warnings.iter().filter(|warning| !first.result.warnings.contains(warning));
        let added = Vec::from_iter(added.cloned());
        (expires_sooner || !added.is_empty()).then(|| {
            let mut outcome = first.clone();
            outcome.result.warnings.extend(added);
            outcome
        })
    }

    /// Whether it is UNKNOWN because a policy forbids the call, rather than for lack of data.
    pub fn is_blocked_by_policy(&self) -> bool {
        use PackedVerdict::{AttemptLimit, NoConsent, StateRules};
        matches!(self.result.verdict(), AttemptLimit | NoConsent | StateRules)
    }

    pub fn is_unavailable(&self) -> bool {
        self.result.verdict() == PackedVerdict::Unavailable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_clear_results_expire_with_the_earlier_one() {
        let clear = |expiry: Option<i64>| {
            let mut result = v1::PackedAnswer { verdict: PackedVerdict::Clear.into(), ..Default::default() };
            if let Some(seconds) = expiry {
                result.valid_until.get_or_insert_default().seconds = seconds;
            }
            ScrubOutcome::new(result)
        };
        for (own, other) in [(Some(1), Some(2)), (Some(2), Some(1)), (None, Some(1)), (Some(1), None)] {
            let combined = clear(own).restricted_by(&clear(other)).unwrap_or_else(|| clear(own));
            assert_eq!(combined.result.valid_until.map(|time| time.seconds), Some(1));
        }
    }
}
