//! The identity of a finding, the reviews that apply to it, and the later facts that may explain it.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use dnc_audit::archive::name::RecordId;
use dnc_clock::{format_rfc3339, utc_date};
use dnc_proof::facts::RecordOutcome;
use dnc_proto::v1;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::assessment::{Assessment, OptOutStatus};
use super::events::{ExemptionEvent, OptOutEvent, UNLOGGED};
use super::facts::TextHash;
use super::number_records::NumberRecords;
use super::stored::CheckResult;
use super::{AssessedCall, MAX_REDO_MS, UndeterminedCause, ViolationKind};

// The details of a review's record.
pub const FINDING_ID: &str = "finding_id";
pub const RESULT: &str = "result";
pub const REFERENCE: &str = "reference";
pub const REVIEWED_BY: &str = "reviewed_by";
pub const CALL_RECORD: &str = "call_record";
pub const PROPOSAL: &str = "proposal";

/// A finding's UTC day, and a hash of its facts. Reviews store it, so its inputs must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FindingId {
    pub day: Date,
    hash: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReviewResult {
    Explained,
    Confirmed,
}

/// The record of a review.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Review {
    pub at_ms: u64,
    pub record: RecordId,
    pub finding: FindingId,
    pub result: ReviewResult,
    /// `None` for the review of a gap.
    pub call: Option<RecordId>,
    pub had_proposal: bool,
    pub reason: String,
    pub reference: String,
    pub author: String,
}

/// A call's latest review.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallReview {
    pub review: Review,
    pub is_reopened: bool,
}

/// A later fact in the company's favor, with its record. It clears nothing without a review.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Proposal {
    ExemptionImportedLater(RecordId),
    OptOutUndone(RecordId),
}

impl FindingId {
    pub fn new(at_ms: u64, facts: &str) -> Self {
        Self { day: utc_date(at_ms), hash: xxh3_64(facts.as_bytes()) }
    }
}

impl fmt::Display for FindingId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}", self.day.strftime("%Y%m%d"), self.hash)
    }
}

impl FromStr for FindingId {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (day, hash) = text.split_once('-').filter(|(day, hash)| (day.len(), hash.len()) == (8, 16)).ok_or(())?;
        Ok(Self { day: day.parse().map_err(drop)?, hash: u64::from_str_radix(hash, 16).map_err(drop)? })
    }
}

impl ReviewResult {
    pub fn as_str(self) -> &'static str {
        ["explained", "confirmed"][self as usize]
    }

    pub fn parse(name: &str) -> Option<Self> {
        [Self::Explained, Self::Confirmed].into_iter().find(|result| result.as_str() == name)
    }
}

impl Review {
    pub fn from_record(record: RecordId, at_ms: u64, outcome: &RecordOutcome) -> Option<Self> {
        Some(Self {
            at_ms,
            record,
            finding: outcome.detail(FINDING_ID).parse().ok()?,
            result: ReviewResult::parse(outcome.detail(RESULT))?,
            call: outcome.detail(CALL_RECORD).parse().ok(),
            had_proposal: !outcome.detail(PROPOSAL).is_empty(),
            reason: outcome.detail("reason").into(),
            reference: outcome.detail(REFERENCE).into(),
            author: outcome.detail(REVIEWED_BY).into(),
        })
    }

    pub fn to_proto(&self) -> v1::FindingReview {
        v1::FindingReview {
            result: self.result.as_str().into(),
            reason: self.reason.clone(),
            reference: self.reference.clone(),
            reviewed_by: self.author.clone(),
            reviewed_at: format_rfc3339(self.at_ms),
            record: self.record.to_string(),
            ..Default::default()
        }
    }
}

impl Proposal {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ExemptionImportedLater(_) => "exemption_imported_later",
            Self::OptOutUndone(_) => "opt_out_undone",
        }
    }

    pub fn record(self) -> RecordId {
        let (Self::ExemptionImportedLater(record) | Self::OptOutUndone(record)) = self;
        record
    }

    /// A clause about the call, for a name from [`Self::as_str`].
    pub fn explanation(name: &str) -> &'static str {
        match name {
            "opt_out_undone" => "its opt-out was undone as a mistake",
            _ => {
                "a consent or business relationship that is dated before the call was entered after the call or its check"
            }
        }
    }
}

impl AssessedCall {
    pub fn finding_id(&self) -> FindingId {
        let result = &self.result;
        let codes = [result.violations.codes(), result.doubts.codes(), result.warnings().map(String::from).collect()];
        let records = result.check.iter().map(RecordId::to_string);
        let facts = Vec::from_iter(codes.into_iter().flatten().chain(records)).join(" ");
        FindingId::new(self.at_ms, &format!("{} {} {:x} {facts}", self.record, self.at_ms, self.requests_hash))
    }

    /// The result of the review that counts.
    pub fn review_result(&self) -> Option<ReviewResult> {
        self.review.as_ref().filter(|latest| !latest.is_reopened).map(|latest| latest.review.result)
    }
}

impl NumberRecords {
    /// Adds the proposal and the review of a call that has a finding.
    pub fn add_review(&self, call: &mut AssessedCall) {
        if !call.result.has_finding() {
            return;
        }
        call.requests_hash = self.requests_hash(call);
        let check = self.checks.iter().rfind(|check| Some(check.record) == call.result.check);
        let refusal = check.filter(|check| check.event.stored.result == CheckResult::Listed);
        call.was_refused_by_federal_list = refusal.is_some_and(|check| check.event.stored.is_on_federal_list);
        let known_ms = refusal.map_or(call.at_ms, |check| check.at_ms.min(call.at_ms));
        call.proposal = self.undone_opt_out(call).or_else(|| self.later_exemption(call, known_ms));
        let Some(review) = self.reviews.iter().filter(|review| review.call == Some(call.record)).max() else { return };
        // An explanation can lose the fact that it rested on, and a confirmation can be contradicted by a new one.
        let is_outdated = match review.result {
            ReviewResult::Explained => review.had_proposal && call.proposal.is_none(),
            ReviewResult::Confirmed => !review.had_proposal && call.proposal.is_some(),
        };
        let is_reopened = is_outdated || review.finding != call.finding_id();
        call.review = Some(Box::new(CallReview { review: review.clone(), is_reopened }));
    }

    /// Identifies what is known against a call, even if that no longer changes its result. 0 if nothing is.
    fn requests_hash(&self, call: &AssessedCall) -> u64 {
        // Only the reports of earlier periods read the entries that the log lacks.
        let counts = |(record, request): &&(RecordId, OptOutEvent)| {
            request.requested_ms[0] <= call.at_ms
                && !self.is_void(request)
                && (*record != UNLOGGED || request.entered_ms > call.at_ms)
        };
        let requests = self.opt_outs.iter().chain(&self.refusals).filter(counts).map(|(_, request)| request.id);
        let has_other_owner =
            call.result.may_be_reassigned || self.wrong_numbers.iter().any(|wrong| wrong.at_ms < call.at_ms);
        BTreeSet::from_iter(requests).into_iter().fold(has_other_owner.into(), |all, id| all ^ id.value())
    }

    fn undone_opt_out(&self, call: &AssessedCall) -> Option<Proposal> {
        let opt_outs = self.opt_outs.iter().filter(|_| call.result.opt_out == OptOutStatus::InForce);
        let mut active =
            opt_outs.filter(|(_, entry)| (entry.requested_ms[0]..self.end_ms(entry)).contains(&call.at_ms));
        let is_redone = |old: &OptOutEvent| {
            let mut valid = self.opt_outs.iter().filter(|(_, new)| !self.is_undone(new.id));
            valid.any(|(_, new)| new.entered_ms.abs_diff(self.end_ms(old)) <= MAX_REDO_MS)
        };
        let (record, _) = active.clone().next()?;
        active
            .all(|(_, entry)| self.is_undone(entry.id) && !is_redone(entry))
            .then_some(Proposal::OptOutUndone(*record))
    }

    /// Finds an exemption that was entered after `known_ms`.
    fn later_exemption(&self, call: &AssessedCall, known_ms: u64) -> Option<Proposal> {
        let fits = |(_, exemption): &&(RecordId, ExemptionEvent)| {
            let mut requests = self.opt_outs.iter().chain(&self.refusals).filter(|(_, request)| !self.is_void(request));
            (exemption.since_ms..exemption.until_ms).contains(&call.at_ms)
                && exemption.entered_ms > known_ms
                && exemption.brand.matches(call.result.facts.stated.names.0[0])
                && !self.is_undone(exemption.id)
                && !self.undone_imports.contains(&exemption.import)
                && could_explain(exemption, &call.result)
                && !requests.any(|(_, request)| (exemption.since_ms..=call.at_ms).contains(&request.requested_ms[0]))
        };
        self.exemptions.iter().find(fits).map(|(record, _)| Proposal::ExemptionImportedLater(*record))
    }

    fn is_undone(&self, id: TextHash) -> bool {
        self.removals.iter().any(|removal| removal.is_undo && removal.id == id)
    }
}

/// Whether an exemption of this kind would have removed all that is wrong with a call.
fn could_explain(exemption: &ExemptionEvent, result: &Assessment) -> bool {
    let is_removed = |kind| match kind {
        ViolationKind::Listed => exemption.overrides_listing && result.verdict.is_on_official_lists_only(),
        ViolationKind::StateRules => exemption.overrides_listing,
        ViolationKind::NoConsent => exemption.is_consent,
        _ => false,
    };
    let is_undone = result.doubts.iter().eq([UndeterminedCause::ExemptionUndone]);
    let is_about_exemption = result.is_violation()
        || is_undone
        || (exemption.is_consent && result.doubts.first().is_none() && result.warnings().eq(["no_consent"]));
    is_about_exemption && result.violations.iter().all(is_removed)
}
