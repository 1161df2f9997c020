//! Decides whether each call is a violation, for both the report and the evidence. Does no I/O.
//!
//! [`event_reader`] and [`stored`] parse the audit records, and [`matcher`] groups them by call. [`checks`] finds a call's
//! checks, and [`facts`] merges what they state. [`readings`] evaluates every reading that those facts allow, and
//! [`assessment`] keeps what all readings agree on. If they disagree, the call is undetermined.

mod addresses;
pub mod assessment;
pub mod attempts;
mod checks;
mod codes;
pub mod corrections;
pub mod dictionary;
pub mod event_reader;
pub mod events;
mod explanation;
pub mod facts;
mod identity;
pub mod matcher;
pub mod number_records;
mod policy;
pub mod profiles;
pub mod readings;
pub mod reassigned;
mod recorded;
pub mod review;
pub mod stored;
#[cfg(test)]
mod tests;
mod withdrawn;

use std::ops::RangeInclusive;

use dnc_audit::archive::name::RecordId;
use dnc_clock::{DAY_MS, timestamp_at};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::RequestId;
use dnc_proto::v1;
use serde::{Deserialize, Serialize};

use self::assessment::Assessment;
pub use self::assessment::Conclusion;
pub use self::codes::{UndeterminedCause, ViolationKind};
use self::corrections::UnreadRow;
use self::dictionary::Dictionary;
use self::facts::TextHash;
use self::review::{CallReview, Proposal};

/// How long a check can count: 16 CFR 310.4(b)(3)(iv).
pub const CHECK_VALIDITY_DAYS: u16 = 31;
pub const CHECK_VALIDITY_MS: u64 = CHECK_VALIDITY_DAYS as u64 * DAY_MS;
/// FCC rules allow at most 10 business days to honor a request: 47 CFR 64.1200(d)(3).
pub const MAX_DELAY_MS: u64 = 14 * DAY_MS;
/// An opt-out that is undone, and entered again within this time, counts from its first entry.
pub const MAX_REDO_MS: u64 = DAY_MS;
/// How far the real time of a call can be from the one in a log with the wrong time zone.
const MAX_SHIFT_MS: u64 = crate::calls::MAX_ZONE_SHIFT.as_millis() as u64;
/// A check up to this long after a call still counts as before it, because dialers log whole seconds and use their own
/// clocks.
const TOLERANCE_MS: u64 = 2_000;
/// The reports and checks of a call are at most this much later than its earliest report, which may have no seconds.
pub const MAX_SPREAD_MS: u64 = 60_000 + checks::MAX_CHECK_LAG_MS;

/// Selects which calls to list or export.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Selection {
    /// Calls that are violations.
    Violations,
    /// Calls that cannot be determined.
    Undetermined,
    /// Calls with a warning about calling hours or consent.
    PolicyWarnings,
}

impl Selection {
    /// Converts a request's flags, which are mutually exclusive.
    pub fn from_flags(undetermined: bool, policy_warnings: bool) -> Result<Self, InvalidField> {
        match (undetermined, policy_warnings) {
            (false, false) => Ok(Self::Violations),
            (true, false) => Ok(Self::Undetermined),
            (false, true) => Ok(Self::PolicyWarnings),
            (true, true) => Err(InvalidField::new("policy_warnings", "cannot be combined with undetermined")
                .with_code("conflicting_fields")),
        }
    }
}

pub enum ReportItem {
    Call(AssessedCall),
    /// A call of an import that was withdrawn.
    Withdrawn(AssessedCall, RequestId),
    Skipped(UnreadRow),
    RequestNotEntered(OpenRequest),
    /// A check for one call was CLEAR at this time, and no call log has that call.
    UnreportedCall {
        at_ms: u64,
    },
    /// A check was CLEAR this long after the request of an opt-out that was in force.
    ClearAfterOptOut {
        at_ms: u64,
        delay_ms: u64,
    },
}

/// The person asked not to be called, in a call or according to a customer file, and no opt-out was entered in time.
pub struct OpenRequest {
    pub number: u64,
    /// From the start of the call, in whole seconds, until the opt-out.
    pub times: [u64; 2],
    /// A dismissed request is shown only until the last call to its number.
    pub is_dismissed: bool,
    pub import: Option<RequestId>,
}

/// The result for one call. Results sort by time.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AssessedCall {
    pub at_ms: u64,
    pub record: RecordId,
    pub number: u64,
    pub call_id: Box<str>,
    pub result: Assessment,
    pub agent: TextHash,
    /// The call's reports that state something else than `record`.
    pub other_reports: Box<[RecordId]>,
    /// See [`stored::StoredCall::results_from`].
    pub results_from: Option<RecordId>,
    /// A bit for each required field that the call lacks.
    pub missing: u16,
    /// The key of its texts in the [`Dictionary`]. Empty if they are for another address than the one that counts.
    pub explanation: TextHash,
    /// This and the following are set only if the call has a finding.
    pub requests_hash: u64,
    pub was_refused_by_federal_list: bool,
    pub proposal: Option<Proposal>,
    pub review: Option<Box<CallReview>>,
}

impl ReportItem {
    pub fn is_within(&self, times: &RangeInclusive<u64>) -> bool {
        let [first_ms, last_ms] = match self {
            Self::Call(call) | Self::Withdrawn(call, _) => [call.at_ms; 2],
            Self::Skipped(row) => row.times,
            Self::ClearAfterOptOut { at_ms, .. } | Self::UnreportedCall { at_ms } => [*at_ms; 2],
            Self::RequestNotEntered(request) => request.times,
        };
        first_ms <= *times.end() && *times.start() <= last_ms
    }
}

impl AssessedCall {
    /// Whether `selection` includes this call.
    pub fn is_in(&self, selection: Selection) -> bool {
        match selection {
            Selection::Violations => self.result.is_violation(),
            Selection::Undetermined => matches!(self.result.conclusion(), Conclusion::Undetermined(_)),
            Selection::PolicyWarnings => self.result.warnings().next().is_some(),
        }
    }

    /// Converts the result to an item of the API's list for `selection`.
    pub fn into_proto(self, selection: Selection, dictionary: &Dictionary) -> v1::Violation {
        let result = self.result;
        let warnings = || result.warnings().map(String::from).collect();
        let (kind, reasons) = match result.conclusion() {
            Conclusion::Violation(
                kind @ (ViolationKind::OutsideHours
                | ViolationKind::NoConsent
                | ViolationKind::StateRules
                | ViolationKind::AttemptLimit),
            ) => (kind.as_str(), warnings()),
            _ if selection == Selection::PolicyWarnings => ("policy_warning", warnings()),
            Conclusion::Violation(kind) => (kind.as_str(), result.verdict.reasons().map(String::from).collect()),
            Conclusion::Undetermined(_) => ("undetermined", result.doubts.codes()),
            Conclusion::Compliant => ("", Vec::new()),
        };
        let (amended_ms, amendment) = result.amendment.unzip();
        let amended_at = amended_ms.map(|ms| timestamp_at(ms).to_string()).unwrap_or_default();
        let amendment_record =
            amendment.filter(|id| *id != events::UNLOGGED).map(|id| id.to_string()).unwrap_or_default();
        let explanation = dictionary.explanation(self.explanation);
        let review =
            |latest: &CallReview| v1::FindingReview { reopened: latest.is_reopened, ..latest.review.to_proto() };
        v1::Violation {
            finding_id: self.finding_id().to_string(),
            review: self.review.as_deref().map(review),
            proposal: self.proposal.map(Proposal::as_str).unwrap_or_default().into(),
            proposal_record: self.proposal.map(|proposal| proposal.record().to_string()).unwrap_or_default(),
            local_time: explanation.local_time(&self, &dictionary.addresses),
            rule: explanation.rule(&self),
            kind: kind.into(),
            kinds: result.violations.codes(),
            phone_number: format!("+{}", self.number),
            called_at: timestamp_at(self.at_ms).to_string(),
            call_id: self.call_id.into(),
            call_record: self.record.to_string(),
            check_record: result.check.map(|record| record.to_string()).unwrap_or_default(),
            verdict: result.verdict.as_str().into(),
            reasons,
            amended_at,
            amendment_record,
            agent: dictionary.agents.get(self.agent).into(),
            campaign: dictionary.campaigns.get(result.facts.stated.names.campaign()).into(),
        }
    }
}
