//! Consumes sorted events, groups the reports of each call, and produces its result.

use std::cmp::Reverse;
use std::collections::VecDeque;

use dnc_audit::archive::name::RecordId;
use smallvec::SmallVec;

use super::attempts::{CallCounter, CountedCall};
use super::checks::{Check, MAX_CHECK_LAG_MS, MAX_CHECK_LEAD_MS};
use super::corrections::{Corrections, UnreadRow};
use super::dictionary::Dictionary;
use super::events::{
    CallEvent, EventKind, OptOutEvent, ReportEvent, StopRequest, StoredCallRef, UNLOGGED, WrongNumberEvent,
};
use super::facts::TextHash;
use super::number_records::{CheckGap, NumberRecords};
use super::readings::{CallReport, call_id};
use super::stored::{CheckResult, StoredCall};
use super::withdrawn::WithdrawnReports;
use super::{AssessedCall, MAX_SHIFT_MS, MAX_SPREAD_MS, OpenRequest, ReportItem};
use crate::calls::hints::mentions;
use crate::calls::{latest_start_ms, may_be_same_time};

/// Two reports of a call differ by less than this if only one of them has milliseconds.
const SAME_CALL_MS: u64 = 1_000;
/// Limits the checks of one number, and the calls to it within a minute, that are kept in memory.
const MAX_RECENT: usize = 10_000;
/// Limits the reports of one call, such as from a growing log that is imported hourly. Further ones count as another call.
const MAX_REPORTS: usize = 10_000;

/// A call that a later report or check can still affect.
struct OpenCall {
    reports: SmallVec<[(u64, RecordId, CallEvent); 1]>,
    withdrawal: Option<RecordId>,
}

pub struct Matcher<'a> {
    dictionary: &'a Dictionary,
    corrections: &'a Corrections,
    records: NumberRecords,
    withdrawn_requests: Vec<StopRequest>,
    dismissed_requests: Vec<StopRequest>,
    dismissed_wrong_numbers: Vec<WrongNumberEvent>,
    last_call_ms: u64,
    /// The time of the last current call that was evaluated.
    last_closed_ms: u64,
    /// The times of the CLEAR checks whose calls may still follow.
    awaiting_call: VecDeque<u64>,
    /// The latest start of the last row of a current call log.
    last_row_ms: u64,
    open: VecDeque<OpenCall>,
    withdrawn: WithdrawnReports,
    attempts: CallCounter,
    /// Checks and calls that wait for [`Self::move_requests`].
    deferred: Vec<ReportEvent>,
    finished: Vec<ReportItem>,
}

impl<'a> Matcher<'a> {
    pub fn new(dictionary: &'a Dictionary, corrections: &'a Corrections, gaps: Vec<CheckGap>) -> Self {
        let records = NumberRecords {
            gaps,
            addresses: dictionary.addresses.clone(),
            undone_imports: corrections.undone_exemptions.clone(),
            ..NumberRecords::default()
        };
        Self {
            attempts: CallCounter::new(corrections.possible_calls()),
            dictionary,
            corrections,
            records,
            withdrawn_requests: Vec::new(),
            dismissed_requests: Vec::new(),
            dismissed_wrong_numbers: Vec::new(),
            last_call_ms: 0,
            last_closed_ms: 0,
            awaiting_call: VecDeque::new(),
            last_row_ms: 0,
            open: VecDeque::new(),
            withdrawn: WithdrawnReports::default(),
            deferred: Vec::new(),
            finished: Vec::new(),
        }
    }

    pub fn push(&mut self, event: ReportEvent) {
        if event.number != self.records.number {
            self.finish();
            self.records.number = event.number;
            self.attempts.start_number(event.number);
        }
        let has_requests = !self.withdrawn_requests.is_empty() || !self.records.wrong_numbers.is_empty();
        if event.at_ms == 0 || !has_requests || self.withdrawn.is_empty() {
            return self.apply(event);
        }
        self.deferred.push(event);
        if self.deferred.len() == MAX_RECENT {
            self.move_requests();
        }
    }

    /// Moves what a person said in a withdrawn call to that call's corrected time, because the replacement may lack its
    /// disposition. Then applies the deferred events.
    fn move_requests(&mut self) {
        let (events, dictionary) = (std::mem::take(&mut self.deferred), self.dictionary);
        let corrections = self.corrections;
        let current = events.iter().filter_map(|ReportEvent { at_ms, record, kind, .. }| {
            let EventKind::Call(event) = kind else { return None };
            let report = CallReport { at_ms: *at_ms, record: *record, event, stored: dictionary.stored(event) };
            corrections.withdrawal(report.stored.import, event.reported_ms).is_none().then_some(report)
        });
        let is_withdrawn = |call: &mut WrongNumberEvent| corrections.withdrawal(call.import, 0).is_some();
        let wrong_numbers = Vec::from_iter(self.records.wrong_numbers.extract_if(.., is_withdrawn));
        let requests = std::mem::take(&mut self.withdrawn_requests);
        let end_ms = |call: CallReport<'_>| latest_start_ms(call.at_ms, call.stored.lacks_seconds);
        let corrected = Vec::from_iter(current.flat_map(|new| {
            self.withdrawn.same_call(dictionary, new).map(move |old| (old.stored.import, end_ms(old), end_ms(new)))
        }));
        // `None` if no current log has the call whose disposition is at `at_ms`.
        let shift_ms = |import, at_ms: u64| {
            let own = corrected
                .iter()
                .filter(|(of, old_ms, _)| *of == import && old_ms.abs_diff(at_ms) <= StopRequest::MARGIN_MS);
            own.map(|(_, old_ms, new_ms)| new_ms.cast_signed() - old_ms.cast_signed()).min()
        };
        wrong_numbers.into_iter().for_each(|call| self.move_wrong_number(call, shift_ms(call.import, call.at_ms)));
        requests.into_iter().for_each(|request| self.move_request(request, shift_ms(request.import, request.at_ms)));
        events.into_iter().for_each(|event| self.apply(event));
    }

    fn move_wrong_number(&mut self, mut call: WrongNumberEvent, shift_ms: Option<i64>) {
        call.at_ms = call.at_ms.saturating_add_signed(shift_ms.unwrap_or(-MAX_SHIFT_MS.cast_signed()));
        let is_dismissed = shift_ms.is_some()
            && self.corrections.is_misread(self.records.number, call.at_ms)
            && !self.dismissed_wrong_numbers.contains(&call);
        self.records.wrong_numbers.extend((!is_dismissed).then_some(WrongNumberEvent { import: None, ..call }));
    }

    fn move_request(&mut self, old: StopRequest, shift_ms: Option<i64>) {
        // An opt-out that took its time from the withdrawn log may have been requested at either time.
        let delay_ms = shift_ms.map_or(MAX_SHIFT_MS, |ms| ms.max(0).cast_unsigned());
        for (_, OptOutEvent { requested_ms: [earliest, latest], from_ms, .. }) in &mut self.records.opt_outs {
            if delay_ms >= 60_000 && earliest.abs_diff(old.second_ms()) <= 60_000 {
                *latest = (old.at_ms.max(*latest) + delay_ms).min(*from_ms);
            }
        }
        let shift = |ms: u64| ms.saturating_add_signed(shift_ms.unwrap_or(0));
        let (at_ms, earliest_ms) = (shift(old.at_ms), old.earliest_ms.map(shift));
        let moved = StopRequest { at_ms, earliest_ms, is_time_uncertain: shift_ms.is_none(), ..old };
        let has_time = |other: &&StopRequest| other.second_ms() == moved.second_ms();
        // A dismissal names a time, which the same log may have given to another call.
        let is_other_dismissed =
            self.dismissed_requests.iter().filter(has_time).any(|other| other.import == old.import);
        let mut others = self.records.stop_requests.iter().chain(&self.dismissed_requests).filter(has_time);
        if moved.is_time_uncertain || is_other_dismissed {
            self.records.stop_requests.push(moved);
        } else if self.corrections.is_request_dismissed(self.records.number, &moved) {
            self.dismissed_requests.push(moved);
        } else if others.all(|other| other.import == old.import) {
            self.records.stop_requests.push(moved);
        }
    }

    fn apply(&mut self, ReportEvent { number, at_ms, record, kind }: ReportEvent) {
        self.close_calls(at_ms.saturating_sub(MAX_SPREAD_MS));
        self.close_checks(at_ms.saturating_sub(MAX_CHECK_LEAD_MS));
        let records = &mut self.records;
        match kind {
            EventKind::OptOut(entry) | EventKind::Refusal(entry)
                if record == UNLOGGED
                    && records.opt_outs.iter().chain(&records.refusals).any(|(_, logged)| logged.id == entry.id) => {}
            EventKind::OptOut(opt_out) => records.opt_outs.push((record, *opt_out)),
            EventKind::Refusal(refusal) => {
                let (id, names, at_ms) = (refusal.id, refusal.names, refusal.requested_ms[0]);
                let request = StopRequest { id, names, at_ms, ..StopRequest::default() };
                let is_request = refusal.is_do_not_call;
                records.refusals.push((record, *refusal));
                if is_request {
                    self.add_request(request);
                }
            }
            EventKind::StopDisposition(request) => self.add_request(*request),
            EventKind::WrongNumber(call) if self.corrections.is_misread(number, call.at_ms) => {
                self.dismissed_wrong_numbers.push(*call)
            }
            EventKind::WrongNumber(call) => records.wrong_numbers.push(*call),
            EventKind::LeadMark if self.corrections.is_misread(number, at_ms) => {}
            EventKind::LeadMark => {
                records.lead_marks.drain(..records.lead_marks.len().saturating_sub(MAX_RECENT - 1));
                records.lead_marks.push_back((at_ms, record));
            }
            EventKind::Removal(removal) if records.removals.contains(&removal) => {}
            EventKind::Removal(removal) => records.removals.push(removal),
            EventKind::WithdrawnCall(at_ms, call) => self.withdrawn.insert(at_ms, record, *call),
            EventKind::Answer(answer) => records.answers.push((answer.0, answer.1)),
            EventKind::Exemption(exemption) => records.exemptions.push((record, *exemption)),
            EventKind::Review(review) => records.reviews.push(*review),
            EventKind::NotDialed => _ = self.awaiting_call.pop_back(),
            EventKind::Call(call) => self.add_report(at_ms, record, call),
            EventKind::Check(event) => {
                records.checks.drain(..records.checks.len().saturating_sub(MAX_RECENT - 1));
                records.checks.push_back(Check { at_ms, record, event });
                if event.stored.awaits_call && at_ms > self.last_row_ms + MAX_CHECK_LAG_MS {
                    self.awaiting_call.push_back(at_ms);
                }
                let ignored = records.opt_outs.iter().map(|(_, opt_out)| opt_out).filter(|opt_out| {
                    matches!(event.stored.result, CheckResult::Clear(_))
                        && opt_out.names.matches(event.facts.names)
                        && (opt_out.entered_ms..records.end_ms(opt_out)).contains(&at_ms)
                });
                let delay = ignored.map(|opt_out| at_ms - opt_out.requested_ms[1]).max();
                self.finished.extend(delay.map(|delay_ms| ReportItem::ClearAfterOptOut { at_ms, delay_ms }));
            }
        }
    }

    /// Finalizes the results of the current number.
    pub fn finish(&mut self) {
        if !self.deferred.is_empty() {
            self.move_requests();
        }
        self.keep_withdrawn_requests();
        self.close_calls(u64::MAX);
        self.close_checks(u64::MAX);
        self.last_row_ms = 0;
        if self.records.stop_requests.len() + self.dismissed_requests.len() > 0 {
            self.close_requests();
        }
        self.dismissed_requests.clear();
        self.dismissed_wrong_numbers.clear();
        if !self.withdrawn.is_empty() {
            self.withdrawn = WithdrawnReports::default();
        }
        self.last_call_ms = 0;
        self.records.wrong_numbers.clear();
        self.records.opt_outs.clear();
        self.records.refusals.clear();
        self.records.removals.clear();
        self.records.stop_requests.clear();
        self.records.checks.clear();
        self.records.answers.clear();
        self.records.exemptions.clear();
        self.records.reviews.clear();
        self.last_closed_ms = 0;
        self.records.lead_marks.clear();
    }

    fn add_request(&mut self, request: StopRequest) {
        if self.corrections.is_request_dismissed(self.records.number, &request) {
            self.dismissed_requests.push(request);
        } else if self.corrections.withdrawal(request.import, request.reported_ms).is_some() {
            self.withdrawn_requests.push(request);
        } else {
            self.records.stop_requests.push(request);
        }
    }

    /// Withdrawing a log does not take back what a person said, so its request counts unless another import has it too.
    /// These requests were not moved, because their calls are outside the period. Without those, a dismissed request at
    /// another time cannot be taken for the same one.
    fn keep_withdrawn_requests(&mut self) {
        let current = self.records.stop_requests.len();
        while let Some(old) = self.withdrawn_requests.pop() {
            let mut others = self.records.stop_requests[..current].iter();
            if !others.any(|new| new.import != old.import && may_be_same_time(old.start_s(), new.start_s())) {
                self.records.stop_requests.push(old);
            }
        }
    }

    fn close_requests(&mut self) {
        let open = |request| self.records.open_request(request);
        let dismissed = self.dismissed_requests.iter().filter_map(open).map(|request| {
            let [at_ms, entered_ms] = request.times;
            OpenRequest { times: [at_ms, self.last_call_ms.clamp(at_ms, entered_ms)], is_dismissed: true, ..request }
        });
        let (of_calls, of_files): (Vec<_>, Vec<_>) =
            self.records.stop_requests.iter().partition(|request| request.id.is_empty());
        // A nightly customer file repeats its request with each day's date.
        let mut all = Vec::from_iter(of_files.into_iter().filter_map(open));
        all.sort_by_key(|request| (request.times[1], request.times[0]));
        all.dedup_by_key(|request| request.times[1]);
        all.extend(of_calls.into_iter().filter_map(open).chain(dismissed));
        all.sort_by_key(|request| (request.times[0], request.is_dismissed, Reverse(request.times[1])));
        all.dedup_by_key(|request| request.times[0]);
        self.finished.extend(all.into_iter().map(ReportItem::RequestNotEntered));
    }

    /// Removes and returns the results that are final.
    pub fn drain_items(&mut self) -> std::vec::Drain<'_, ReportItem> {
        self.finished.drain(..)
    }

    /// A log can be replaced after the lists of its time are gone. The withdrawn report's results then still hold, unless
    /// the correction changed one of their inputs.
    fn withdrawn_results(&self, at_ms: u64, new: &CallEvent) -> Option<StoredCall> {
        let stored =
            Some(self.dictionary.stored(new)).filter(|stored| !stored.has_verdict() && stored.skipped.is_none())?;
        let inputs = |call: &StoredCall| {
            (call.states, call.location, call.has_address, call.has_other_seller, call.lacks_seconds)
        };
        let mut withdrawn = self.open.iter().filter(|call| call.withdrawal.is_some()).flat_map(|call| &call.reports);
        withdrawn.find_map(|(old_ms, record, old)| {
            let results = self.dictionary.stored(old);
            let is_same = (*old_ms, old.facts.names, inputs(results)) == (at_ms, new.facts.names, inputs(stored));
            (is_same && results.has_verdict()).then(|| StoredCall {
                import: stored.import,
                file: stored.file,
                missing: stored.missing,
                hints: stored.hints.clone(),
                columns: stored.columns,
                ignores_columns: stored.ignores_columns,
                results_from: results.results_from.or(Some(*record)),
                ..results.clone()
            })
        })
    }

    /// Adds the brands that a call's campaign or brand column names, if their entries came after the call was reported.
    fn with_late_brands(&self, call: &CallEvent) -> Option<StoredCall> {
        let requests = self.records.opt_outs.iter().chain(&self.records.refusals).map(|(_, request)| request);
        let stored = self.dictionary.stored(call);
        let is_named = |request: &&OptOutEvent| {
            let texts = [self.dictionary.campaigns.get(call.facts.names.campaign()), &stored.hints.brand_column];
            request.entered_ms >= call.reported_ms && texts.into_iter().any(|text| mentions(text, &request.brand))
        };
        let mut late = requests.filter(is_named).map(|request| request.names.0[0]).peekable();
        let mut stored = late.peek().map(|_| stored.clone())?;
        stored.hints.brands.extend(late);
        Some(stored)
    }

    fn add_report(&mut self, at_ms: u64, record: RecordId, mut new: CallEvent) {
        self.keep_withdrawn_requests();
        self.last_call_ms = at_ms;
        if let Some(results) = self.withdrawn_results(at_ms, &new) {
            new.stored = StoredCallRef::Own(results.into());
        }
        if let Some(results) = self.with_late_brands(&new) {
            new.stored = StoredCallRef::Own(results.into());
        }
        let (dictionary, stored) = (self.dictionary, self.dictionary.stored(&new));
        let withdrawal = self.corrections.withdrawal(stored.import, new.reported_ms);
        if withdrawal.is_none() {
            self.awaiting_call.clear();
            self.last_row_ms = latest_start_ms(at_ms, stored.lacks_seconds);
        }
        let is_same = |(old_ms, _, old): &(u64, RecordId, CallEvent)| {
            let other = dictionary.stored(old);
            let is_same_source =
                stored.import == other.import && (stored.import.is_some() || new.reported_ms == old.reported_ms);
            // Without seconds or a number, two rows of one log can look alike.
            let is_other_row = is_same_source
                && new.line != old.line
                && (stored.lacks_seconds || other.lacks_seconds || self.records.number == 0);
            // A corrected log may add or complete the ID, or rename the agent. Otherwise, without IDs and seconds, only the
            // agent can tell two logs' calls apart.
            let is_same_line = !is_same_source && old.line == new.line && new.line > 0;
            let is_same_id = match [old, &new].map(|report| report.call_id.is_empty()) {
                [false, false] if old.call_id == new.call_id => true,
                [true, true] => {
                    is_same_line || old.agent.matches(new.agent) || !(stored.lacks_seconds || other.lacks_seconds)
                }
                _ => is_same_line && old.call_id.bytes().zip(new.call_id.bytes()).all(|(old, new)| old == new),
            };
            is_same_id && !is_other_row && at_ms - old_ms < if other.lacks_seconds { 60_000 } else { SAME_CALL_MS }
        };
        let known = self.open.iter_mut().find(|call| {
            call.withdrawal == withdrawal && call.reports.len() < MAX_REPORTS && call.reports.iter().all(is_same)
        });
        match known {
            Some(call) => call.reports.push((at_ms, record, new)),
            None => self.open.push_back(OpenCall { reports: SmallVec::from_buf([(at_ms, record, new)]), withdrawal }),
        }
    }

    /// Reports the checks from before a time that no call has followed.
    fn close_checks(&mut self, before_ms: u64) {
        while let Some(at_ms) = self.awaiting_call.pop_front_if(|at_ms| *at_ms < before_ms) {
            self.finished.push(ReportItem::UnreportedCall { at_ms });
        }
    }

    /// Evaluates the calls from before a time.
    fn close_calls(&mut self, before_ms: u64) {
        while self.open.front().is_some_and(|call| call.reports[0].0 < before_ms || self.open.len() >= MAX_RECENT)
            && let Some(mut call) = self.open.pop_front()
        {
            let (at_ms, is_current) = (call.reports[0].0, call.withdrawal.is_none());
            let next = self.open.iter().find(|next| next.withdrawal == call.withdrawal);
            self.records.has_nearby_call = next.is_some_and(|next| next.reports[0].0 <= at_ms + 60_000)
                || (is_current && at_ms < self.last_closed_ms + 60_000);
            self.last_closed_ms = if is_current { at_ms } else { self.last_closed_ms };
            call.reports.sort_unstable_by_key(|(_, record, event)| (event.reported_ms, *record));
            let mut assessed = self.evaluate(&call);
            match &mut assessed {
                Some(ReportItem::Call(assessed) | ReportItem::Withdrawn(assessed, _)) => {
                    for (at_ms, record, event) in
                        call.reports.iter().filter(|(_, record, _)| *record == assessed.record)
                    {
                        let main =
                            CallReport { at_ms: *at_ms, record: *record, event, stored: self.dictionary.stored(event) };
                        let mut counted = CountedCall::new(main, &assessed.result.facts, call.withdrawal.is_some());
                        if !self.withdrawn.is_empty() {
                            let corrected = self.withdrawn.matching(self.dictionary, main);
                            corrected.for_each(|old| counted.doubt_omitted_facts(main, old));
                        }
                        self.attempts.add_call(counted, main.stored, &self.records, &mut assessed.result);
                    }
                    if is_current {
                        self.records.add_review(assessed);
                    }
                }
                Some(ReportItem::Skipped(row)) if row.may_be_call() => self.attempts.add_row(row.times),
                _ => {}
            }
            self.finished.extend(assessed);
        }
    }

    fn reports<'c>(&'c self, call: &'c OpenCall) -> impl Iterator<Item = CallReport<'c>> + Clone {
        call.reports.iter().map(|(at_ms, record, event)| CallReport {
            at_ms: *at_ms,
            record: *record,
            event,
            stored: self.dictionary.stored(event),
        })
    }

    fn evaluate(&self, call: &OpenCall) -> Option<ReportItem> {
        let all = self.reports(call);
        let content = |CallReport { event, stored, .. }: &CallReport<'_>| {
            (
                event.facts,
                event.agent,
                event.asks_to_stop,
                event.call_id.len(),
                stored.location,
                (stored.missing, stored.hints.brands.clone(), stored.hints.kinds),
                stored.lacks_seconds,
                stored.is_legacy,
                (stored.has_verdict(), stored.has_assumed_cases()),
            )
        };
        let mut reports = SmallVec::<[CallReport<'_>; 2]>::new();
        for report in all.clone().filter(|report| report.stored.skipped.is_none()) {
            if reports.iter().all(|earlier| content(earlier) != content(&report)) {
                reports.push(report);
            }
        }
        let Some(main) =
            reports.iter().min_by_key(|report| (!report.stored.has_verdict(), report.stored.lacks_seconds))
        else {
            let is_dismissed =
                |row: &CallReport<'_>| self.corrections.is_dismissed(row.stored.import, row.event.reported_ms);
            let row = all.min_by_key(|row| !is_dismissed(row)).filter(|_| call.withdrawal.is_none())?;
            return Some(ReportItem::Skipped(UnreadRow {
                number: self.records.number,
                times: [row.at_ms; 2],
                line: row.event.line,
                call_id: TextHash::new(&row.event.call_id),
                checksum: 0,
                origins: Default::default(),
                kind: row.stored.skipped?,
                is_dismissed: is_dismissed(&row),
                record: row.record,
                import: row.stored.import,
                reported_ms: row.event.reported_ms,
            }));
        };
        let result = match call.withdrawal {
            Some(_) => self.records.assess(&reports),
            None => self.withdrawn.assess(&self.records, self.dictionary, &reports),
        };
        let has_own_address = result.facts.stated.states.matches(main.stored.states);
        let assessed = AssessedCall {
            explanation: if has_own_address { main.stored.explanation } else { TextHash::default() },
            requests_hash: 0,
            was_refused_by_federal_list: false,
            proposal: None,
            review: None,
            at_ms: main.at_ms,
            record: main.record,
            number: self.records.number,
            call_id: call_id(&reports).into(),
            result,
            agent: reports.iter().map(|report| report.event.agent).find(|agent| !agent.is_empty()).unwrap_or_default(),
            other_reports: reports.iter().map(|report| report.record).filter(|record| *record != main.record).collect(),
            results_from: main.stored.results_from,
            missing: reports.iter().fold(u16::MAX, |missing, report| missing & report.stored.missing),
        };
        Some(match main.stored.import.filter(|_| call.withdrawal.is_some()) {
            Some(import) => ReportItem::Withdrawn(assessed, import),
            None => ReportItem::Call(assessed),
        })
    }
}
