//! Events: the fields of audit records that are needed to evaluate calls, in a compact form that sorts by phone number.

use std::cmp::Ordering;

use dnc_audit::archive::name::RecordId;
use dnc_audit::convert;
use dnc_clock::HOUR_MS;
use dnc_core::base::ids::RequestId;
use dnc_core::optouts::reassigned::{AnswerKind, ReassignedAnswer};
use dnc_core::optouts::suppression::request_effective_ms;
use dnc_proof::block::Block;
use dnc_proof::facts::{Fact, RecordOutcome};
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::facts::{ScopeHash, StatedFacts, TextHash};
use super::review::Review;
use super::stored::{StoredCall, StoredCheck};

/// The call ID prefix of the checks from a lead file scrub.
pub const SCRUB_ID_PREFIX: &str = "scrub";
/// The record ID of an entry that was read from the shards. It sorts after the entry's own record, if the log has one.
pub const UNLOGGED: RecordId = RecordId(u64::MAX, 0);

/// One audit record, as input to a report. A phone number's opt-outs sort first, and then its checks and calls by time.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportEvent {
    pub number: u64,
    /// The time of a check or a call; otherwise 0.
    pub at_ms: u64,
    pub record: RecordId,
    pub kind: EventKind,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum EventKind {
    Check(CheckEvent),
    Call(CallEvent),
    /// A copy of a withdrawn report, and its time. It sorts before its replacement, whose time may be earlier.
    WithdrawnCall(u64, Box<CallEvent>),
    OptOut(Box<OptOutEvent>),
    /// A refusal of consent, for the period in which it had not been entered yet.
    Refusal(Box<OptOutEvent>),
    Removal(RemovalEvent),
    StopDisposition(Box<StopRequest>),
    WrongNumber(Box<WrongNumberEvent>),
    /// A lead file that was scrubbed had the number marked as do-not-call.
    LeadMark,
    Answer(Box<AnswerEvent>),
    Exemption(Box<ExemptionEvent>),
    Review(Box<Review>),
    /// The dialer reported that it did not place a call that the gate had allowed.
    NotDialed,
}

/// An exemption that may have been entered after a call that it is dated before, or after that call's check.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExemptionEvent {
    pub id: TextHash,
    pub import: TextHash,
    pub brand: TextHash,
    pub overrides_listing: bool,
    pub is_consent: bool,
    pub since_ms: u64,
    pub entered_ms: u64,
    pub until_ms: u64,
}

/// An answer about the number's reassignment, and when it was entered.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AnswerEvent(pub u64, #[serde(with = "AllAnswerFields")] pub ReassignedAnswer);

/// The stored form of an answer omits default values, which bincode cannot read.
#[derive(Serialize, Deserialize)]
#[serde(remote = "ReassignedAnswer")]
struct AllAnswerFields {
    answered_on: Date,
    since: Date,
    kind: AnswerKind,
    import: Option<RequestId>,
    is_undone: bool,
}

/// A call that reached someone other than the customer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WrongNumberEvent {
    pub at_ms: u64,
    pub import: Option<RequestId>,
}

/// A request not to be called that a call log or a customer file has, and that may never have become an opt-out.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StopRequest {
    pub id: TextHash,
    pub names: ScopeHash,
    /// The brand and campaign of the call in which the person asked.
    pub call_names: ScopeHash,
    pub at_ms: u64,
    /// The start of its minute or day, if only that is known.
    pub earliest_ms: Option<u64>,
    /// Whether its call log was withdrawn, and no other has its call.
    pub is_time_uncertain: bool,
    /// The call log, and when it was imported.
    pub import: Option<RequestId>,
    pub reported_ms: u64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CheckEvent {
    /// Empty for a scrub.
    pub call_id: TextHash,
    pub facts: StatedFacts,
    pub stored: StoredCheck,
}

/// One report of a call, or a skipped row of a call log.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallEvent {
    pub call_id: Box<str>,
    pub facts: StatedFacts,
    pub agent: TextHash,
    /// The line in the call log or the position in the request, from 1; 0 if it was not stored.
    pub line: u32,
    pub reported_ms: u64,
    /// Whether its disposition is a request not to be called.
    pub asks_to_stop: bool,
    pub stored: StoredCallRef,
}

/// Most calls share their results, so events refer to them until the [`super::dictionary::Dictionary`] is full.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StoredCallRef {
    Shared(usize),
    Own(Box<StoredCall>),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OptOutEvent {
    pub id: TextHash,
    pub names: ScopeHash,
    /// The name behind `names`, if it is for a brand.
    pub brand: Box<str>,
    /// Whether its name was not declared when it was entered.
    pub is_undeclared: bool,
    pub is_by_consumer: bool,
    pub is_review: bool,
    /// Whether it is from a file that gave no date for the request, or conflicting ones.
    pub is_undated: bool,
    /// The time after which an undated request was made, or 0.
    pub undated_from_ms: u64,
    /// Whether a refusal is a request not to be called.
    pub is_do_not_call: bool,
    /// When the opt-out was entered into this system.
    pub entered_ms: u64,
    /// When it took effect, which is before `entered_ms` for an imported one.
    pub from_ms: u64,
    /// The earliest and the latest time of the request. They differ if only its date is known.
    pub requested_ms: [u64; 2],
    pub until_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RemovalEvent {
    pub id: TextHash,
    pub at_ms: u64,
    pub is_undo: bool,
}

// A record has one event for each time, so its kind never decides. The derived order is too large to be inlined into the sort.
impl Ord for ReportEvent {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        (self.number, self.at_ms, self.record).cmp(&(other.number, other.at_ms, other.record))
    }
}

impl PartialOrd for ReportEvent {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl StopRequest {
    /// A disposition's request is dated this long after its call, because another report of that call can be later.
    pub const MARGIN_MS: u64 = 1_000;

    /// The time by which reports and dismissals identify the request.
    pub fn second_ms(&self) -> u64 {
        self.at_ms.saturating_sub(if self.id.is_empty() { Self::MARGIN_MS } else { 0 }) / 1_000 * 1_000
    }

    /// The time that the call log states, in seconds since 1970.
    pub fn start_s(&self) -> i64 {
        (self.earliest_ms.unwrap_or(self.second_ms()) / 1_000) as i64
    }

    /// Whether an opt-out is at least as broad as the call in which the person asked.
    pub fn is_covered_by(&self, opt_out: &OptOutEvent) -> bool {
        let covers = |part: usize| {
            [TextHash::default(), self.names.0[part], self.call_names.0[part]].contains(&opt_out.names.0[part])
        };
        covers(0) && covers(1)
    }
}

/// Whether a check only records that a lead file marked its number as do-not-call. It does not count as a scrub.
pub fn is_lead_mark(call_id: &str) -> bool {
    call_id.ends_with(dnc_files::MARKED_ID_SUFFIX) && call_id.starts_with(SCRUB_ID_PREFIX)
}

/// Whether a check was made for a call, and not for a batch or a lead file.
pub fn is_for_one_call(call_id: &str, numbers: usize) -> bool {
    numbers == 1 && !call_id.is_empty() && !call_id.starts_with(SCRUB_ID_PREFIX)
}

/// The ID of the scrub that a check with this call ID is part of.
pub fn scrub_id(call_id: &str) -> Option<&str> {
    Some(call_id.strip_prefix(SCRUB_ID_PREFIX)?.strip_prefix('-')?.trim_end_matches(dnc_files::MARKED_ID_SUFFIX))
}

/// Whether an entry blocks a number until the consumer's reply is reviewed. A webhook adds no other in the company's name.
pub fn is_review(origin: &str, added_by: &str) -> bool {
    origin == "company" && added_by.starts_with("webhook ")
}

/// The end of a request's day or minute, if only that seems to be known. Databases export a date as its local midnight.
pub fn latest_request_ms(requested_ms: u64) -> u64 {
    let is_us_midnight = requested_ms.is_multiple_of(HOUR_MS) && (4..=8).contains(&(requested_ms / HOUR_MS % 24));
    let span_ms = match requested_ms.is_multiple_of(60_000) {
        true if is_us_midnight => 24 * HOUR_MS,
        true => 60_000,
        false => 0,
    };
    request_effective_ms(requested_ms).max(requested_ms + span_ms)
}

/// The names of the lists that a result is based on, as one text.
pub fn list_names(outcome: &RecordOutcome) -> String {
    convert::comma_list(std::collections::BTreeSet::from_iter(list_versions(outcome).map(|(name, ..)| name)))
}

pub fn is_undated(missing_fields: &str) -> bool {
    missing_fields.split(", ").any(|field| field == "requested_at")
}

/// The outcomes of a block. Those of erased records are empty.
pub fn decode_outcomes(block: &Block) -> Vec<RecordOutcome> {
    block.records().outcomes().iter().map(|text| RecordOutcome::decode(text).unwrap_or_default()).collect()
}

/// The time and the outcome of each record of a block.
pub fn timed_outcomes<'a>(
    block: &'a Block,
    outcomes: &'a [RecordOutcome],
) -> impl Iterator<Item = (u64, &'a RecordOutcome)> {
    let records = block.records();
    records.heads().flat_map(move |head| head.rows.map(move |row| (head.at_ms, &outcomes[records.row(row).1])))
}

/// Returns the original time of an opt-out that was restored or imported at `entered_ms`, or `None` if the two are
/// within a minute, which means that it was new.
pub fn original_added_ms(added_at: &str, entered_ms: u64) -> Option<u64> {
    added_at.parse().ok().map(convert::millis).filter(|added_ms| added_ms + 60_000 < entered_ms)
}

/// The lists of a verdict: registry, date and version.
pub fn list_versions(outcome: &RecordOutcome) -> impl Iterator<Item = (&str, Date, u64)> {
    outcome
        .evidence
        .iter()
        .filter_map(|list| Some((list.registry.as_str(), list.list_date.parse().ok()?, list.version)))
}
