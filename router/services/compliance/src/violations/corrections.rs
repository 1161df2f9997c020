//! The unread rows of call logs, and the corrections that withdraw an import or dismiss its rows.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use dnc_audit::archive::name::{BlockName, RecordId};
use dnc_audit::convert::{self, detail_ms};
use dnc_clock::DAY_MS;
use dnc_core::base::ids::RequestId;
use dnc_core::catalog::history::MAX_SKEW_MS;
use dnc_core::policy::AttemptRule;
use dnc_proof::block::Block;
use dnc_proof::facts::{Fact, RecordContext, RecordOutcome};
use foldhash::HashMap;
use jiff::civil::Date;

use super::TOLERANCE_MS;
use super::events::{EventContext, StopRequest};
use super::facts::TextHash;
use crate::calls::RowKind;
use crate::calls::details::{
    CALL, EXEMPTIONS_UNDONE, FILE, FIRST_NOTE_AT, FROM_REJECTS, IMPORT_ID, IMPORT_WITHDRAWN, LOG_FINISHED, LOG_STARTED,
    NOTES_READ, PROCESS, REPORTED_AT, REQUEST_DISMISSED, ROWS_DISMISSED, UNKNOWN_DISPOSITION, UNREAD_NOTES,
};
use crate::calls::direct::{DIRECT_ID, MARKER_SPAN_MS};

/// The most rejected rows that a report keeps in memory. Further ones are only counted, so a later import cannot fix them.
const MAX_ROWS: usize = 200_000;
const MAX_WINDOW_MS: u64 = AttemptRule::MAX_WINDOW_HOURS as u64 * 3_600_000;

/// A row of a call log that was rejected or skipped. The first five fields identify it across imports.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnreadRow {
    /// 0 if it cannot be read.
    pub number: u64,
    /// The earliest and the latest time of its call.
    pub times: [u64; 2],
    pub line: u32,
    pub call_id: TextHash,
    pub checksum: u32,
    pub is_dismissed: bool,
    pub kind: RowKind,
    pub record: RecordId,
    pub import: Option<RequestId>,
    pub reported_ms: u64,
}

pub struct Correction {
    pub is_withdrawal: bool,
    pub at_ms: u64,
    pub record: RecordId,
    pub author: String,
    pub reason: String,
}

/// What the audit log says about a call log as a whole.
#[derive(Default)]
pub struct LogState {
    started_ms: u64,
    is_finished: bool,
    notes: u64,
    pub first_note_ms: u64,
    /// The confirmation that the notes were read.
    pub review: Option<Correction>,
    is_every_request_dismissed: bool,
}

#[derive(Default)]
pub struct Corrections {
    pub logs: BTreeMap<RequestId, LogState>,
    /// The markers of direct calls, by first day and process. Each has the time of the latest one.
    markers: BTreeMap<(u64, TextHash), u64>,
    /// See [`crate::ComplianceService::has_unmarked_notes`].
    pub has_unmarked_notes: bool,
    /// The example in the latest marker.
    pub unknown_disposition: String,
    /// The time of each process's latest confirmation of the direct calls.
    confirmations: BTreeMap<TextHash, u64>,
    /// The number and the second of each request that was misread. That holds in every import.
    dismissed_requests: BTreeSet<(u64, u64)>,
    /// Each import's withdrawal, or else its latest dismissal.
    pub by_import: BTreeMap<RequestId, Correction>,
    pub files: BTreeMap<RequestId, String>,
    /// The rows that are stored among the changes: rejected ones, and skipped ones without a time. Fixed ones are `None`.
    rows: Vec<Option<UnreadRow>>,
    /// The rows from shortly before the period, which starts at `start_ms`. They matter only to attempt limits.
    earlier_rows: Vec<UnreadRow>,
    start_ms: u64,
    /// The rows beyond [`MAX_ROWS`]: one for each import and kind, with their count.
    excess: BTreeMap<(Option<RequestId>, RowKind), (UnreadRow, u64)>,
    /// The indexes of the rows, by their number and by their time.
    lookup: HashMap<u64, Vec<usize>>,
    /// The number and time of each call that fixed a row of an import, or is part of it. It fixes no other.
    fixes: BTreeSet<(Option<RequestId>, u64, u64)>,
    /// By its number, time and line, the checksum of the only row that a call fixes because of that line.
    line_fixes: BTreeMap<(u64, u64, u32), u32>,
    /// The IDs of the exemption imports that were undone.
    pub undone_exemptions: BTreeSet<TextHash>,
}

impl UnreadRow {
    /// The times that its copy in a reject file can be corrected to.
    fn times_of_fix(&self) -> [u64; 2] {
        let [first, last] = self.times;
        if first == last { self.times } else { [first.saturating_sub(DAY_MS), last + DAY_MS] }
    }

    /// Whether it may be an outbound call that was not evaluated.
    pub fn may_be_call(&self) -> bool {
        !self.is_dismissed && self.kind != RowKind::Inbound
    }
}

impl Corrections {
    /// A restored cluster can use an import's ID again, so a correction applies only to earlier reports.
    fn get(&self, import: Option<RequestId>, reported_ms: u64) -> Option<&Correction> {
        self.by_import
            .get(&import.unwrap_or(DIRECT_ID))
            .filter(|correction| reported_ms <= correction.at_ms + MAX_SKEW_MS)
    }

    pub fn withdrawal(&self, import: Option<RequestId>, reported_ms: u64) -> Option<RecordId> {
        self.get(import, reported_ms).filter(|correction| correction.is_withdrawal).map(|correction| correction.record)
    }

    /// A withdrawal dismisses the rows too.
    pub fn is_dismissed(&self, import: Option<RequestId>, reported_ms: u64) -> bool {
        self.get(import, reported_ms).is_some()
    }

    /// Whether the disposition of this call was dismissed.
    pub fn is_misread(&self, number: u64, at_ms: u64) -> bool {
        self.dismissed_requests.contains(&(number, at_ms / 1_000 * 1_000))
    }

    pub fn is_request_dismissed(&self, number: u64, request: &StopRequest) -> bool {
        self.is_misread(number, request.second_ms())
            || request.import.and_then(|id| self.logs.get(&id)).is_some_and(|log| log.is_every_request_dismissed)
    }

    /// The imports that are running or were interrupted. The days of their remaining calls are not known.
    pub fn unfinished_logs(&self) -> impl Iterator<Item = RequestId> {
        let open = self.logs.iter().filter(|(_, log)| log.started_ms > 0 && !log.is_finished);
        open.filter(|(id, log)| self.withdrawal(Some(**id), log.started_ms).is_none()).map(|(id, _)| *id)
    }

    /// The imports that have unread notes from up to a time, with the count of their notes. Withdrawn ones count too.
    pub fn unread_notes(&self, until_ms: u64) -> impl Iterator<Item = (RequestId, u64)> {
        let open = self
            .logs
            .iter()
            .filter(move |(_, log)| log.notes > 0 && log.review.is_none() && log.first_note_ms <= until_ms);
        open.map(|(id, log)| (*id, log.notes)).chain(self.has_direct_notes(until_ms).then_some((DIRECT_ID, 1)))
    }

    pub fn has_direct_confirmation(&self) -> bool {
        !self.confirmations.is_empty()
    }

    /// A process writes a new marker after its own confirmation, but does not learn of another's.
    fn has_direct_notes(&self, until_ms: u64) -> bool {
        let confirmed_ms = self.confirmations.values().copied().max().unwrap_or(0);
        self.has_unmarked_notes
            || self.markers.iter().any(|((first_day_ms, process), written_ms)| {
                *first_day_ms <= until_ms
                    && confirmed_ms < written_ms + MARKER_SPAN_MS + MAX_SKEW_MS
                    && self.confirmations.get(process).is_none_or(|own_ms| own_ms <= written_ms)
            })
    }

    fn add_log_change(
        &mut self,
        import: RequestId,
        number: u64,
        outcome: &RecordOutcome,
        at_ms: u64,
        correction: impl FnOnce() -> Correction,
    ) {
        let process = || TextHash::new(outcome.detail(PROCESS));
        match outcome.event.as_str() {
            ROWS_DISMISSED if self.withdrawal(Some(import), 0).is_some() => {}
            ROWS_DISMISSED | IMPORT_WITHDRAWN => _ = self.by_import.insert(import, correction()),
            REQUEST_DISMISSED => match detail_ms(outcome, "requested_at") {
                Some(requested_ms) => _ = self.dismissed_requests.insert((number, requested_ms / 1_000 * 1_000)),
                None => self.logs.entry(import).or_default().is_every_request_dismissed = true,
            },
            NOTES_READ => {
                self.confirmations.extend((import == DIRECT_ID).then(|| (process(), at_ms)));
                self.logs.entry(import).or_default().review = Some(correction());
            }
            UNKNOWN_DISPOSITION => {
                self.unknown_disposition = outcome.detail("disposition").into();
                let key = (detail_ms(outcome, FIRST_NOTE_AT).unwrap_or(0), process());
                self.markers.entry(key).and_modify(|latest| *latest = at_ms.max(*latest)).or_insert(at_ms);
            }
            LOG_STARTED => self.logs.entry(import).or_default().started_ms = at_ms,
            LOG_FINISHED => {
                let log = self.logs.entry(import).or_default();
                log.is_finished = true;
                // A key that can only report calls must not be able to clear the notes.
                if log.notes == 0 {
                    log.notes = outcome.detail(UNREAD_NOTES).parse().unwrap_or(0);
                    log.first_note_ms = detail_ms(outcome, FIRST_NOTE_AT).unwrap_or(0);
                }
            }
            _ => {}
        }
    }

    /// Adds the corrections in a block of changes, and its rows that may be from `times`.
    pub fn add_changes(
        &mut self,
        (name, block): (&BlockName, &Block),
        outcomes: &[RecordOutcome],
        times: &RangeInclusive<u64>,
    ) {
        self.start_ms = *times.start();
        let records = block.records();
        for head in records.heads() {
            for row in head.rows {
                let ((number, index), record) = (records.row(row), RecordId(name.index, row));
                let (outcome, context) = (&outcomes[index], &records.contexts()[head.context]);
                let import = outcome.details.get(IMPORT_ID).and_then(|id| id.parse().ok());
                if let Some(import) = import {
                    self.files.entry(import).or_insert_with(|| outcome.detail(FILE).into());
                    self.add_log_change(import, number, outcome, head.at_ms, || Correction {
                        is_withdrawal: outcome.event == IMPORT_WITHDRAWN,
                        at_ms: head.at_ms,
                        record,
                        author: outcome
                            .details
                            .get("removed_by")
                            .cloned()
                            .unwrap_or_else(|| RecordContext::decode(context).unwrap_or_default().key),
                        reason: outcome.detail("reason").into(),
                    });
                }
                if outcome.event == EXEMPTIONS_UNDONE {
                    self.undone_exemptions.insert(TextHash::new(outcome.detail(IMPORT_ID)));
                }
                let Some(kind) = RowKind::from_event(&outcome.event) else { continue };
                let details = EventContext::decode(context).unwrap_or_default().call;
                let [first, last] =
                    [&details.earliest, &details.latest].map(|time| time.parse().map_or(head.at_ms, convert::millis));
                let (line, call_id, reported_ms) = (details.line(), TextHash::new(head.id), head.at_ms);
                let row = UnreadRow {
                    number,
                    times: [first, last],
                    line,
                    call_id,
                    checksum: details.checksum.parse().unwrap_or(0),
                    is_dismissed: false,
                    kind,
                    record,
                    import,
                    reported_ms,
                };
                match self.rows.len() {
                    _ if first > *times.end() || last.saturating_add(MAX_WINDOW_MS) < self.start_ms => {}
                    _ if last < self.start_ms => {
                        self.earlier_rows.extend((self.earlier_rows.len() < MAX_ROWS).then_some(row))
                    }
                    ..MAX_ROWS => self.rows.push(Some(row)),
                    _ => self.excess.entry((import, kind)).or_insert((UnreadRow { number: 0, ..row }, 0)).1 += 1,
                }
            }
        }
    }

    /// Call this after the last block of changes. Returns the days whose calls can fix a row.
    pub fn finish_changes(&mut self, attempt_window_days: u16) -> BTreeSet<Date> {
        let mut rows = Vec::from_iter(std::mem::take(&mut self.rows).into_iter().flatten());
        rows.extend(
            self.earlier_rows
                .iter()
                .filter(|row| row.times[1] + u64::from(attempt_window_days) * DAY_MS >= self.start_ms),
        );
        rows.iter_mut().for_each(|row| row.is_dismissed = self.is_dismissed(row.import, row.reported_ms));
        // A dismissal covers the same row in other imports, but a withdrawal does not.
        let key = |row: &UnreadRow| (row.number, row.times, row.line, row.call_id, row.checksum);
        rows.sort_by_key(|row| (key(row), self.withdrawal(row.import, row.reported_ms).is_some(), !row.is_dismissed));
        rows.dedup_by_key(|row| key(row));
        let mut spans = BTreeSet::new();
        for (index, row) in rows.iter().enumerate() {
            let keys = [
                Some(row.number).filter(|number| *number > 0),
                Some(row.times[0]).filter(|first| *first == row.times[1]),
            ];
            keys.into_iter().flatten().for_each(|key| self.lookup.entry(key).or_default().push(index));
            spans.extend((keys != [None; 2]).then(|| row.times_of_fix().map(|ms| ms / DAY_MS)));
        }
        self.rows = rows.into_iter().map(Some).collect();
        spans.into_iter().flat_map(|[first, last]| first..=last).map(|day| dnc_clock::utc_date(day * DAY_MS)).collect()
    }

    /// Removes the rows that a block's calls fix. Redials share a number and an ID, and the logs of two dialers share lines
    /// and minutes, so neither pair is enough.
    pub fn add_calls(&mut self, block: &Block, outcomes: &[RecordOutcome]) {
        let records = block.records();
        for head in records.heads() {
            for (number, index) in head.rows.map(|row| records.row(row)) {
                let (outcome, candidates) = (&outcomes[index], [number, head.at_ms].map(|key| self.lookup.get(&key)));
                if candidates == [None; 2] || outcome.event != CALL {
                    continue;
                }
                let import = outcome.detail(IMPORT_ID).parse().ok();
                let is_withdrawn = self.withdrawal(import, detail_ms(outcome, REPORTED_AT).unwrap_or(0)).is_some();
                let line = EventContext::decode(&records.contexts()[head.context]).unwrap_or_default().call.line();
                let mut is_fixed = |row: &mut UnreadRow| {
                    // A call of the row's own import moves up to its line if the row is deleted.
                    if import.is_some() && row.import == import {
                        self.fixes.insert((import, number, head.at_ms));
                        return false;
                    }
                    let id = TextHash::new(head.id);
                    let (has_number, has_time, has_id) =
                        (row.number == number, row.times == [head.at_ms; 2], !id.is_empty() && row.call_id == id);
                    let file = row.import.and_then(|import| self.files.get(&import));
                    let (is_same_log, [first, last]) = match outcome.detail(FROM_REJECTS) {
                        "" => (
                            file.is_some_and(|file| file == outcome.detail(FILE))
                                && (has_id || (has_time && !head.at_ms.is_multiple_of(60_000))),
                            row.times,
                        ),
                        _ => (has_number || has_time, row.times_of_fix()),
                    };
                    let mut is_same_line = || {
                        is_same_log
                            && line > 0
                            && row.line == line
                            && *self.line_fixes.entry((number, head.at_ms, line)).or_insert(row.checksum)
                                == row.checksum
                    };
                    (first..last + 60_000 + TOLERANCE_MS).contains(&head.at_ms)
                        && row.call_id.matches(id)
                        && ((has_time && (has_number || has_id)) || is_same_line())
                        && self.fixes.insert((row.import, number, head.at_ms))
                };
                for &index in candidates.into_iter().flatten().flatten().filter(|_| !is_withdrawn) {
                    self.rows[index].take_if(&mut is_fixed);
                }
            }
        }
    }

    /// The rows that are not fixed, each with the count of rows that it stands for.
    pub fn rows(&self) -> impl Iterator<Item = (UnreadRow, u64)> {
        let excess = self.excess.values().map(|(row, count)| {
            (UnreadRow { is_dismissed: self.is_dismissed(row.import, row.reported_ms), ..*row }, *count)
        });
        self.rows.iter().flatten().filter(|row| row.times[1] >= self.start_ms).map(|row| (*row, 1)).chain(excess)
    }

    /// The number and times of each row that may count toward an attempt limit. Rows that were not kept may be any calls.
    pub fn possible_calls(&self) -> impl Iterator<Item = (u64, [u64; 2])> {
        let has_excess =
            self.excess.values().any(|(row, _)| row.may_be_call() && !self.is_dismissed(row.import, row.reported_ms));
        let unknown = if has_excess || self.earlier_rows.len() == MAX_ROWS { AttemptRule::MAX_CALLS } else { 0 };
        let known = self.rows.iter().flatten().filter(|row| row.may_be_call()).map(|row| (row.number, row.times));
        known.chain((0..unknown).map(|_| (0, [0, u64::MAX])))
    }
}
