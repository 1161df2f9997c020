//! Checks that a call log is a correction of the import that it replaces, so that a mistake withdraws no violation.

use dnc_core::number::PhoneNumber;
use dnc_core::number::generate::mix;
use dnc_core::shard::attempts::{MAX_ZONE_SHIFT, may_be_same_time};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;
use jiff::Timestamp;

use super::log_reader::RowReader;
use crate::Error;

pub struct ReplacedImport {
    pub withdrawal: v1::UndoImportRequest,
    calls: u64,
    unread_rows: u64,
    first_call: Option<Timestamp>,
    sha256: String,
    sample: CallSample,
    is_finished: bool,
}

/// Calls 1, 2, 4, 8 and so on of a log, by which a corrected copy is recognized.
#[derive(Clone, Default)]
pub struct CallSample {
    seen: u64,
    /// Each call's second since 1970, and a hash that is too short to reveal its number.
    calls: Vec<(i64, u16)>,
}

impl CallSample {
    pub fn add(&mut self, number: PhoneNumber, time: Timestamp) {
        self.seen += 1;
        self.calls.extend(self.seen.is_power_of_two().then(|| (time.as_second(), mix(number.to_u64()) as u16)));
    }

    /// Removes the calls that may be this one.
    pub fn remove(&mut self, number: PhoneNumber, time: Timestamp) {
        let (new_s, hash) = (time.as_second(), mix(number.to_u64()) as u16);
        self.calls.retain(|call| !(call.1 == hash && may_be_same_time(call.0, new_s)));
    }

    pub fn encode(&self) -> String {
        serde_json::json!(self.calls).to_string()
    }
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
            first_call: param("first_call").parse().ok(),
            sha256: param("sha256"),
            is_finished: !param("sample").is_empty(),
            sample: CallSample { seen: 0, calls: serde_json::from_str(&param("sample")).unwrap_or_default() },
        })
    }

    /// The calls to look for in the file with this checksum. The same file may be read in any other way.
    pub fn expected_calls(&self, sha256: &str) -> CallSample {
        if sha256 == self.sha256 { CallSample::default() } else { self.sample.clone() }
    }

    /// Checks the new file before anything is recorded.
    pub fn check_file(&self, file: &RowReader, sha256: &str) -> Result<(), Diagnostic> {
        if !self.is_finished && sha256 != self.sha256 {
            let id = &self.withdrawal.import_id;
            // Reference: The file cannot be matched with the import to replace, which therefore stays; check the ID, or
            // undo that import.
            return Err(reason!("replacement_unrelated", id).message(format!(
                "import {id} did not finish, so this file cannot be compared with it, and nothing was recorded; undo that import, and then import this file"
            )));
        }
        let (count, rows) = (self.calls + self.unread_rows, file.rows);
        if rows < count {
            // Reference: The file has fewer rows than the import to replace, so nothing was recorded; check the ID and
            // the file.
            return Err(reason!("replacement_too_short", count, rows).message(format!(
                "the import to replace has {count} rows, but this file has only {rows}, so nothing was recorded; check the ID and the file, or else undo that import and then import this file"
            )));
        }
        Ok(())
    }

    /// Checks the recorded calls before the withdrawal. Returns the note to show after it.
    pub fn check_calls(&self, file: &RowReader, recorded: &v1::ReportCallsResponse) -> Result<Diagnostic, Diagnostic> {
        let Self { withdrawal: v1::UndoImportRequest { import_id: id, .. }, calls, unread_rows, .. } = self;
        if recorded.recorded + recorded.not_dialed == 0 {
            return Err(
                reason!("nothing_applied").message("the file has no valid outbound calls, so it replaces nothing")
            );
        }
        if let Some((time, (first, last))) = self.first_call.zip(file.span)
            && first.duration_since(time).max(time.duration_since(last)) > MAX_ZONE_SHIFT
        {
            // Reference: The file was imported, but the import to replace stays, because its calls are from other days;
            // undo it if its dates were wrong.
            return Err(reason!("replacement_of_other_days", id).message(format!(
                "this file was imported, but import {id} was NOT withdrawn, because its calls are from other days; if its dates were wrong, undo it"
            )));
        }
        if file.unmatched.calls.len() * 2 >= self.sample.calls.len().max(1) {
            return Err(reason!("replacement_unrelated", id).message(format!(
                "this file was imported, but import {id} was NOT withdrawn, because this file seems to lack many of its calls; check the ID, and if it is right, undo that import"
            )));
        }
        // Reference: The replaced import is withdrawn, so its calls no longer count, but they stay in the audit log.
        Ok(reason!("call_log_replaced", id).info(format!(
            "import {id} is withdrawn; its calls ({calls}) and its rejected and skipped rows ({unread_rows}) no longer count, but stay in the audit log and the evidence"
        )))
    }
}
