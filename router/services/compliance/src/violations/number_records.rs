//! The log's records of one number, and what they say about its requests not to be called.

use std::collections::{BTreeSet, VecDeque};

use dnc_audit::archive::name::RecordId;

use super::addresses::CheckAddresses;
use super::checks::Check;
use super::events::{ExemptionEvent, OptOutEvent, RemovalEvent, StopRequest, WrongNumberEvent};
use super::facts::{ScopeHash, TextHash};
use super::readings::CallReport;
use super::review::Review;
use super::{CHECK_VALIDITY_MS, MAX_DELAY_MS, MAX_REDO_MS, MAX_SHIFT_MS, OpenRequest, UndeterminedCause};
use crate::calls::latest_start_ms;

/// A period whose checks may be missing from the log.
#[derive(Clone, Copy)]
pub struct CheckGap {
    pub from_ms: u64,
    pub until_ms: u64,
    pub cause: UndeterminedCause,
}

/// The log's records of one number.
#[derive(Default)]
pub struct NumberRecords {
    pub number: u64,
    pub opt_outs: Vec<(RecordId, OptOutEvent)>,
    pub refusals: Vec<(RecordId, OptOutEvent)>,
    pub removals: Vec<RemovalEvent>,
    pub stop_requests: Vec<StopRequest>,
    pub wrong_numbers: Vec<WrongNumberEvent>,
    pub answers: Vec<(u64, dnc_core::optouts::reassigned::ReassignedAnswer)>,
    pub checks: VecDeque<Check>,
    /// Only those that were entered since the earliest check that can count in the period.
    pub exemptions: Vec<(RecordId, ExemptionEvent)>,
    pub reviews: Vec<Review>,
    /// Whether another call is so near the one that is being evaluated that both could have the same check.
    pub has_nearby_call: bool,
    /// When a lead file had the number marked as do-not-call, oldest first.
    pub lead_marks: VecDeque<(u64, RecordId)>,
    /// This and the following are the same for every number.
    pub gaps: Vec<CheckGap>,
    pub addresses: CheckAddresses,
    pub undone_imports: BTreeSet<TextHash>,
}

impl NumberRecords {
    /// Whether an entry was a mistake, or a review that is settled, and so says nothing about the time before it.
    pub fn is_void(&self, request: &OptOutEvent) -> bool {
        self.removals.iter().any(|removal| removal.id == request.id && (removal.is_undo || request.is_review))
    }

    /// Whether the person may have asked not to be called, and no opt-out that covers the request has been removed since.
    pub fn has_stop_request(&self, call: CallReport<'_>, asks_to_stop: bool, names: ScopeHash) -> bool {
        let at_ms = call.at_ms;
        let may_precede = |request: &StopRequest| {
            let overlaps = (call.stored.lacks_seconds || request.earliest_ms.is_some())
                && request.earliest_ms.unwrap_or(request.second_ms())
                    <= latest_start_ms(at_ms, call.stored.lacks_seconds);
            // Of two such rows in one minute, either may be the second call.
            let is_repeated =
                || request.reported_ms > 0 && self.stop_requests.iter().filter(|other| *other == request).count() > 1;
            request.at_ms < at_ms || (overlaps && (!asks_to_stop || is_repeated()))
        };
        self.stop_requests.iter().any(|request| {
            let ends = |removal: &RemovalEvent| match removal.is_undo {
                true => removal.id == request.id,
                false => {
                    let mut removed = self.opt_outs.iter().filter(|(_, opt_out)| opt_out.id == removal.id);
                    (request.at_ms..=at_ms).contains(&removal.at_ms)
                        && removed.all(|(_, opt_out)| !opt_out.is_review && request.is_covered_by(opt_out))
                }
            };
            may_precede(request) && request.names.matches(names) && !self.removals.iter().any(ends)
        })
    }

    /// Whether a request of a withdrawn call log may have come before a call, although its logged time is later.
    pub fn has_uncertain_request(&self, at_ms: u64) -> bool {
        let mut uncertain = self.stop_requests.iter().filter(|request| request.is_time_uncertain);
        uncertain.any(|request| (request.at_ms.saturating_sub(MAX_SHIFT_MS)..=request.at_ms).contains(&at_ms))
    }

    /// The last mark in the 31 days before a call, unless an opt-out has been removed since.
    pub fn lead_mark(&self, at_ms: u64) -> Option<RecordId> {
        let (mark_ms, record) = *self.lead_marks.iter().rfind(|(mark_ms, _)| *mark_ms <= at_ms)?;
        let is_settled =
            self.removals.iter().any(|removal| !removal.is_undo && (mark_ms..=at_ms).contains(&removal.at_ms));
        (at_ms <= mark_ms + CHECK_VALIDITY_MS && !is_settled).then_some(record)
    }

    /// Whether a later opt-out came from a file without a date, and no other record says when the person asked.
    pub fn has_undated_request(&self, at_ms: u64, names: ScopeHash) -> bool {
        let valid = || {
            self.opt_outs.iter().map(|(_, entry)| entry).filter(|entry| entry.is_by_consumer && !self.is_void(entry))
        };
        valid()
            .filter(|entry| {
                entry.is_undated
                    && (entry.undated_from_ms..entry.from_ms).contains(&at_ms)
                    && entry.names.matches(names)
            })
            .any(|entry| {
                let dates_it = |other: &OptOutEvent| {
                    !other.is_undated
                        && other.id != entry.id
                        && (other.requested_ms[0]..self.end_ms(other)).contains(&entry.from_ms)
                };
                let is_from_call =
                    |request: &StopRequest| request.id.is_empty() && request.start_s() as u64 <= entry.from_ms / 1_000;
                !valid().any(dates_it) && !self.stop_requests.iter().any(is_from_call)
            })
    }

    /// Describes a request, unless it became an opt-out in time, or its customer file was undone.
    pub fn open_request(&self, request: &StopRequest) -> Option<OpenRequest> {
        let is_undone = self.removals.iter().any(|removal| removal.is_undo && removal.id == request.id);
        let at_ms = (!is_undone).then(|| request.second_ms())?;
        let opt_outs = self.opt_outs.iter().map(|(_, opt_out)| opt_out);
        let covering = opt_outs
            .filter(|opt_out| !self.is_void(opt_out) && request.is_covered_by(opt_out) && at_ms < self.end_ms(opt_out));
        let final_ms = covering.map(|opt_out| opt_out.from_ms).min().unwrap_or(u64::MAX);
        let is_redone = |old: &&OptOutEvent| {
            self.is_void(old) && request.is_covered_by(old) && self.end_ms(old).abs_diff(final_ms) <= MAX_REDO_MS
        };
        let redone = self.opt_outs.iter().map(|(_, opt_out)| opt_out).filter(is_redone);
        let entered_ms = redone.map(|old| old.from_ms).fold(final_ms, u64::min);
        let times = [at_ms, entered_ms];
        (entered_ms > at_ms + MAX_DELAY_MS).then_some(OpenRequest {
            number: self.number,
            times,
            is_dismissed: false,
            import: request.import,
        })
    }

    pub fn end_ms(&self, request: &OptOutEvent) -> u64 {
        self.removals
            .iter()
            .filter(|removal| removal.id == request.id)
            .map(|removal| removal.at_ms)
            .fold(request.until_ms, u64::min)
    }
}
