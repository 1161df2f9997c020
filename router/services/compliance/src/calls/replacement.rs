//! Checks that a call log is a correction of the import that it replaces, so that a mistake withdraws no violation.

use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;
use jiff::{SignedDuration, Timestamp};

use super::log_reader::RowReader;
use crate::Error;

/// How far a wrong time zone can have moved the calls of a replaced import.
const MAX_ZONE_SHIFT: SignedDuration = SignedDuration::from_hours(16);
/// Time zones differ by multiples of this.
const ZONE_STEP_S: i64 = 900;

pub struct ReplacedImport {
    pub withdrawal: v1::UndoImportRequest,
    calls: u64,
    unread_rows: u64,
    requests: u64,
    first_call: Option<Timestamp>,
}

impl ReplacedImport {
    /// `preview` is the result of a dry run of the withdrawal.
    pub fn new(withdrawal: v1::UndoImportRequest, preview: &v1::UndoResult) -> Result<Self, Error> {
        let note = |code: &str| preview.diagnostics.iter().find(|note| note.code == code);
        let params = &note("call_log_withdrawn").ok_or(Error::NotCallLog)?.params;
        if let Some(error) = note("call_log_already_withdrawn") {
            return Err(Error::File(error.clone()));
        }
        let param = |name: &str| params.get(name).map(ToString::to_string).unwrap_or_default();
        Ok(Self {
            withdrawal,
            calls: preview.calls_withdrawn,
            unread_rows: preview.rows_dismissed,
            requests: param("requests").parse().unwrap_or(0),
            first_call: param("first_call").parse().ok(),
        })
    }

    /// Checks the new file before anything is recorded. Ignoring a column drops its requests on purpose.
    pub fn check_file(&self, file: &RowReader, ignores_column: bool) -> Result<(), Diagnostic> {
        let (count, rows) = (self.calls, file.rows);
        if rows < count {
            return Err(reason!("replacement_too_short", count, rows).message(format!(
                "the import to replace has {count} calls, but this file has only {rows} rows, so nothing was recorded; check the ID and the file, or else undo that import and then import this file"
            )));
        }
        let (count, requests) = (self.requests, file.requests);
        if requests < count && !ignores_column {
            return Err(reason!("replacement_lacks_requests", count, requests).message(format!(
                "the import to replace has {count} requests not to be called, but this file has only {requests}, so nothing was recorded; export its result and notes columns too or, if the requests were mistakes, undo that import and then import this file"
            )));
        }
        Ok(())
    }

    /// Checks the recorded calls before the withdrawal. Returns the note to show after it.
    pub fn check_calls(&self, file: &RowReader, recorded: &v1::ReportCallsResponse) -> Result<Diagnostic, Diagnostic> {
        let Self { withdrawal: v1::UndoImportRequest { import_id: id, .. }, calls, unread_rows, .. } = self;
        if recorded.recorded == 0 {
            return Err(
                reason!("nothing_applied").message("the file has no valid outbound calls, so it replaces nothing")
            );
        }
        if let Some((time, (first, last))) = self.first_call.zip(file.span)
            && first.duration_since(time).max(time.duration_since(last)) > MAX_ZONE_SHIFT
        {
            return Err(reason!("replacement_of_other_days", id).message(format!(
                "this file was imported, but import {id} was NOT withdrawn, because its calls are from other days; if its dates were wrong, undo it"
            )));
        }
        if *calls > 0 && recorded.repeated + recorded.changed + recorded.not_compared == 0 && !self.may_start_like(file)
        {
            return Err(reason!("replacement_unrelated", id).message(format!(
                "this file was imported, but import {id} was NOT withdrawn, because they seem to have no call in common; check the ID, and if it is right, undo that import"
            )));
        }
        Ok(reason!("call_log_replaced", id).message(format!(
            "import {id} is withdrawn; its calls ({calls}) and its rejected and skipped rows ({unread_rows}) no longer count, but stay in the audit log and the evidence"
        )))
    }

    /// Whether both logs may start with the same call, apart from the time zone and missing seconds.
    fn may_start_like(&self, file: &RowReader) -> bool {
        self.first_call.zip(file.first_time).is_none_or(|(old, (_, new))| {
            let unit_s = if old.as_second() % 60 == 0 { 60 } else { 1 };
            (new.as_second() / unit_s * unit_s - old.as_second()) % ZONE_STEP_S == 0
        })
    }
}
