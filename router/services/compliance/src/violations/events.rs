//! Reduces audit records to events: the fields needed to evaluate calls, in a compact form that sorts by phone number.

use std::cmp::Ordering;
use std::ops::RangeInclusive;

use dnc_audit::archive::name::{BlockName, RecordId};
use dnc_audit::convert::{self, detail_ms};
use dnc_clock::HOUR_MS;
use dnc_core::base::ids::RequestId;
use dnc_core::catalog::Catalog;
use dnc_core::optouts::exemption::Basis;
use dnc_core::optouts::reassigned::{AnswerKind, ReassignedAnswer};
use dnc_core::optouts::suppression::{PREVIOUS_IMPORT_FIELD, request_effective_ms};
use dnc_core::registry::RegistryKind;
use dnc_proof::block::Block;
use dnc_proof::entry::RecordKind;
use dnc_proof::facts::{Fact, RecordOutcome};
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::corrections::Corrections;
use super::dictionary::{ContextFacts, Dictionary};
use super::explanation::Explanation;
use super::facts::{ScopeHash, StatedFacts, TextHash};
use super::review::Review;
use super::stored::{ListDay, StoredCall, StoredCheck};
use crate::calls::details::{CALL, FILE, IMPORT_ID, REPORTED_AT, REVIEWED, STOP_DISPOSITION, WRONG_NUMBER};
use crate::calls::latest_start_ms;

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

/// Most calls share their results, so events refer to them until the [`Dictionary`] is full.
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

/// Extracts the events from blocks (files of audit records).
pub struct EventReader {
    /// The names of the federal registries. A name never changes its type.
    federal: Vec<String>,
    pub dictionary: Dictionary,
    /// The longest window of an attempt limit, among the calls read so far.
    pub attempt_window_days: u16,
    /// The times of the calls that are evaluated.
    times: RangeInclusive<u64>,
}

/// The part of a context that events need. Calls seldom share a context, so reading the rest would dominate a report.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EventContext {
    pub brand: String,
    pub campaign: String,
    pub call: CallDetails,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CallDetails {
    pub channel: String,
    pub purpose: String,
    pub technology: String,
    pub prerecorded: String,
    pub state: String,
    pub agent: String,
    pub disposition: String,
    line: String,
    pub rejected_import: String,
    pub has_note: String,
    pub before_dialing: String,
    /// The checksum and the times of an unread row.
    pub checksum: String,
    pub earliest: String,
    pub latest: String,
}

impl Fact for EventContext {}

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

impl CallDetails {
    pub fn line(&self) -> u32 {
        self.line.parse().unwrap_or(0)
    }
}

impl EventReader {
    pub fn new(catalog: &Catalog, times: RangeInclusive<u64>) -> EventReader {
        let federal = catalog.registries.values().filter(|registry| registry.kind == RegistryKind::Federal);
        EventReader {
            federal: federal.map(|registry| registry.name.clone()).collect(),
            dictionary: Dictionary::default(),
            attempt_window_days: 0,
            times,
        }
    }

    pub fn is_federal(&self, registry: &str) -> bool {
        self.federal.iter().any(|name| name == registry)
    }

    /// Calls `on_event` for each of a block's records whose number and time `wanted` accepts.
    pub fn read<E>(
        &mut self,
        (name, block): (&BlockName, &Block),
        outcomes: &[RecordOutcome],
        mut wanted: impl FnMut(u64, u64) -> bool,
        mut on_event: impl FnMut(ReportEvent) -> Result<(), E>,
    ) -> Result<(), E> {
        let records = block.records();
        let (mut contexts, mut checks, mut calls) =
            (vec![None; records.contexts().len()], vec![None; outcomes.len()], vec![None; outcomes.len()]);
        for head in records.heads() {
            let is_for_one_call = is_for_one_call(head.id, head.rows.len());
            for row in head.rows {
                let ((number, index), record) = (records.row(row), RecordId(name.index, row));
                let outcome = &outcomes[index];
                // An erased record has no outcome.
                if outcome.event.is_empty() || !wanted(number, head.at_ms) {
                    continue;
                }
                if name.partition.kind == RecordKind::Changes {
                    let id = TextHash::new(head.id);
                    let kind = match outcome.event.as_str() {
                        convert::EXEMPTION_GRANTED => self.late_exemption(id, head.at_ms, outcome),
                        REVIEWED if number > 0 => {
                            Review::from_record(record, head.at_ms, outcome).map(|it| EventKind::Review(it.into()))
                        }
                        _ => EventKind::from_change(id, head.at_ms, outcome),
                    };
                    if let Some(kind) = kind {
                        on_event(ReportEvent { number, at_ms: 0, record, kind })?;
                    }
                    continue;
                }
                let ContextFacts { stated: mut facts, agent, line, asks_to_stop, is_before_dialing } = *contexts
                    [head.context]
                    .get_or_insert_with(|| self.dictionary.add_context(&records.contexts()[head.context]));
                let kind = if name.partition.kind == RecordKind::Checks && is_lead_mark(head.id) {
                    EventKind::LeadMark
                } else if name.partition.kind == RecordKind::Checks {
                    let stored = *checks[index].get_or_insert_with(|| {
                        let stored = StoredCheck::from_outcome(outcome, self.federal_list(outcome));
                        self.dictionary.addresses.insert(stored.location, outcome);
                        stored
                    });
                    let call_id = TextHash::new(if head.id.starts_with(SCRUB_ID_PREFIX) { "" } else { head.id });
                    EventKind::Check(CheckEvent {
                        call_id,
                        facts,
                        stored: StoredCheck { is_before_dialing, is_for_one_call, ..stored },
                    })
                } else {
                    let read = || {
                        let explanation = self.dictionary.add_explanation(Explanation::new(outcome));
                        let stored =
                            StoredCall { explanation, ..StoredCall::from_outcome(outcome, self.federal_list(outcome)) };
                        let days = stored.attempt_limits.iter().map(|limit| limit.window_hours.div_ceil(24) as u16);
                        self.attempt_window_days = days.fold(self.attempt_window_days, u16::max);
                        let legacy_profile = stored.has_profile.then_some(stored.defaults);
                        (
                            self.dictionary.add_call(stored, outcome.detail(FILE)),
                            detail_ms(outcome, REPORTED_AT).unwrap_or(0),
                            legacy_profile,
                        )
                    };
                    let (stored, reported_ms, legacy_profile) = calls[index].get_or_insert_with(read).clone();
                    facts.profile = legacy_profile.unwrap_or(facts.profile);
                    let call =
                        CallEvent { call_id: head.id.into(), facts, agent, line, reported_ms, asks_to_stop, stored };
                    // Below feature level 6, a request has no record of its own, and a call has no import.
                    if asks_to_stop && let stored @ StoredCall { import: None, .. } = self.dictionary.stored(&call) {
                        let at_ms = latest_start_ms(head.at_ms, stored.lacks_seconds) + StopRequest::MARGIN_MS;
                        let request = StopRequest { call_names: facts.names, at_ms, ..StopRequest::default() };
                        on_event(ReportEvent {
                            number,
                            at_ms: 0,
                            record,
                            kind: EventKind::StopDisposition(request.into()),
                        })?;
                    }
                    EventKind::Call(call)
                };
                on_event(ReportEvent { number, at_ms: head.at_ms, record, kind })?;
            }
        }
        Ok(())
    }

    /// Returns an [`EventKind::WithdrawnCall`] for each withdrawn call of a block whose number `wanted` accepts.
    pub fn withdrawn_calls(
        &mut self,
        block: (&BlockName, &Block),
        outcomes: &[RecordOutcome],
        corrections: &Corrections,
        wanted: impl Fn(u64) -> bool,
    ) -> Vec<ReportEvent> {
        let is_withdrawn = |outcome: &RecordOutcome| {
            let reported_ms = || detail_ms(outcome, REPORTED_AT).unwrap_or(0);
            outcome.event == CALL
                && corrections.withdrawal(outcome.detail(IMPORT_ID).parse().ok(), reported_ms()).is_some()
        };
        let mut events = Vec::new();
        if !corrections.by_import.is_empty() && outcomes.iter().any(is_withdrawn) {
            let select = |outcome| if is_withdrawn(outcome) { outcome.clone() } else { RecordOutcome::default() };
            let keep = |event: ReportEvent| {
                if let EventKind::Call(call) = event.kind {
                    events.push(ReportEvent {
                        at_ms: 0,
                        kind: EventKind::WithdrawnCall(event.at_ms, call.into()),
                        ..event
                    });
                }
                Ok::<_, std::convert::Infallible>(())
            };
            let Ok(()) =
                self.read(block, &Vec::from_iter(outcomes.iter().map(select)), |number, _| wanted(number), keep);
        }
        events
    }

    fn late_exemption(&self, id: TextHash, entered_ms: u64, outcome: &RecordOutcome) -> Option<EventKind> {
        if entered_ms + super::CHECK_VALIDITY_MS < *self.times.start() {
            return None;
        }
        let since_ms = outcome.detail("since").parse().ok().map(convert::midnight_ms);
        let is_basis = |basis: Basis| outcome.detail("ground") == basis.as_str();
        Some(EventKind::Exemption(Box::new(ExemptionEvent {
            id,
            import: TextHash::new(outcome.detail("granted_in_import")),
            since_ms: since_ms.filter(|ms| ms <= self.times.end())?,
            brand: ScopeHash::new(outcome.detail("limited_to_brand"), "").0[0],
            overrides_listing: !is_basis(Basis::ExpressConsent) && outcome.detail("limited_to_purpose").is_empty(),
            is_consent: is_basis(Basis::ExpressConsent) || is_basis(Basis::WrittenConsent),
            entered_ms,
            until_ms: detail_ms(outcome, "expires_at").unwrap_or(u64::MAX),
        })))
    }

    fn federal_list(&self, outcome: &RecordOutcome) -> Option<ListDay> {
        list_versions(outcome)
            .filter(|(registry, ..)| self.is_federal(registry))
            .map(|(_, date, _)| ListDay::new(date))
            .min()
    }
}

impl EventKind {
    fn from_change(id: TextHash, entered_ms: u64, outcome: &RecordOutcome) -> Option<Self> {
        let request = |[brand, campaign]: [&str; 2], requested_ms: Option<u64>, until_ms| {
            let from_ms = detail_ms(outcome, "added_at").unwrap_or(entered_ms).min(entered_ms);
            Box::new(OptOutEvent {
                id,
                names: ScopeHash::new(brand, campaign),
                brand: brand.into(),
                is_undeclared: !outcome.detail(convert::UNDECLARED_SCOPE).is_empty(),
                is_by_consumer: outcome.detail("origin") != "company",
                is_review: is_review(outcome.detail("origin"), outcome.detail("added_by")),
                is_undated: is_undated(outcome.detail(convert::MISSING_FIELDS))
                    && original_added_ms(outcome.detail("added_at"), entered_ms).is_none(),
                undated_from_ms: detail_ms(outcome, PREVIOUS_IMPORT_FIELD).unwrap_or_default(),
                is_do_not_call: !outcome.detail(convert::DO_NOT_CALL).is_empty(),
                entered_ms,
                from_ms,
                requested_ms: requested_ms
                    .map_or([from_ms; 2], |ms| [ms, latest_request_ms(ms)].map(|ms| ms.min(from_ms))),
                until_ms,
            })
        };
        Some(match outcome.event.as_str() {
            convert::OPT_OUT_ADDED => {
                let names = match outcome.detail("scope").split_once(' ') {
                    Some(("brand", name)) => [name, ""],
                    Some(("campaign", name)) => ["", name],
                    _ => ["", ""],
                };
                Self::OptOut(request(
                    names,
                    detail_ms(outcome, "requested_at"),
                    detail_ms(outcome, "expires_at").unwrap_or(u64::MAX),
                ))
            }
            convert::CONSENT_REFUSED => Self::Refusal(request(
                [outcome.detail("limited_to_brand"), ""],
                Some(outcome.detail("since").parse().map_or(0, convert::midnight_ms)),
                detail_ms(outcome, "renewed_at").unwrap_or(entered_ms),
            )),
            convert::OPT_OUT_REMOVED => Self::Removal(RemovalEvent {
                id,
                at_ms: entered_ms,
                is_undo: !outcome.detail(convert::UNDONE).is_empty(),
            }),
            STOP_DISPOSITION => Self::StopDisposition(Box::new(StopRequest {
                at_ms: detail_ms(outcome, "requested_at")? + StopRequest::MARGIN_MS,
                import: outcome.detail(IMPORT_ID).parse().ok(),
                reported_ms: entered_ms,
                earliest_ms: detail_ms(outcome, "earliest"),
                call_names: ScopeHash::new(outcome.detail("brand"), outcome.detail("campaign")),
                ..StopRequest::default()
            })),
            WRONG_NUMBER => Self::WrongNumber(
                WrongNumberEvent {
                    at_ms: detail_ms(outcome, "called_at")?,
                    import: outcome.detail(IMPORT_ID).parse().ok(),
                }
                .into(),
            ),
            convert::REASSIGNED_ANSWER => Self::Answer(
                AnswerEvent(entered_ms, super::reassigned::parse_answer(|name| outcome.detail(name))?).into(),
            ),
            convert::EXEMPTION_ENDED if !outcome.detail(convert::UNDONE).is_empty() => {
                Self::Removal(RemovalEvent { id, at_ms: entered_ms, is_undo: true })
            }
            convert::REFUSAL_UNDONE => Self::Removal(RemovalEvent { id, at_ms: 0, is_undo: true }),
            _ => return None,
        })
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
