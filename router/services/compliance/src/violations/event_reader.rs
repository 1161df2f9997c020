//! Reduces audit records to [events](super::events).

use std::ops::RangeInclusive;

use dnc_audit::archive::name::{BlockName, RecordId};
use dnc_audit::convert::{self, detail_ms};
use dnc_core::catalog::Catalog;
use dnc_core::optouts::exemption::Basis;
use dnc_core::optouts::suppression::PREVIOUS_IMPORT_FIELD;
use dnc_core::registry::RegistryKind;
use dnc_proof::block::Block;
use dnc_proof::entry::RecordKind;
use dnc_proof::facts::{Fact, RecordOutcome};
use serde::{Deserialize, Serialize};

use super::corrections::Corrections;
use super::dictionary::{ContextFacts, Dictionary};
use super::events::*;
use super::explanation::Explanation;
use super::facts::{ScopeHash, TextHash};
use super::review::Review;
use super::stored::{ListDay, StoredCall, StoredCheck};
use crate::calls::details::{CALL, FILE, IMPORT_ID, NOT_DIALED, REPORTED_AT, REVIEWED, STOP_DISPOSITION, WRONG_NUMBER};
use crate::calls::latest_start_ms;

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
    pub api: String,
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
                        NOT_DIALED => Some(EventKind::NotDialed),
                        _ => EventKind::from_change(id, head.at_ms, outcome),
                    };
                    if let Some(kind) = kind {
                        let at_ms = if matches!(kind, EventKind::NotDialed) { head.at_ms } else { 0 };
                        on_event(ReportEvent { number, at_ms, record, kind })?;
                    }
                    continue;
                }
                let ContextFacts { stated: mut facts, agent, line, asks_to_stop, is_before_dialing, is_recheck } =
                    *contexts[head.context]
                        .get_or_insert_with(|| self.dictionary.add_context(&records.contexts()[head.context]));
                let kind = if name.partition.kind == RecordKind::Checks && is_lead_mark(head.id) {
                    EventKind::LeadMark
                } else if name.partition.kind == RecordKind::Checks {
                    let stored = *checks[index].get_or_insert_with(|| {
                        let stored = StoredCheck::from_outcome(outcome, self.federal_list(outcome));
                        self.dictionary.addresses.insert(stored.location, outcome);
                        stored
                    });
                    let awaits_call = is_for_one_call && outcome.verdict == "CLEAR";
                    let call_id = TextHash::new(if head.id.starts_with(SCRUB_ID_PREFIX) { "" } else { head.id });
                    EventKind::Check(CheckEvent {
                        call_id,
                        facts,
                        stored: StoredCheck { is_before_dialing, awaits_call, is_recheck, ..stored },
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
