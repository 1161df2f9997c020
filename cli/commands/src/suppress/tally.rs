//! Counts and prints the per-line outcomes of a bulk opt-out upload.

use anyhow::Result;
use dnc_optouts::file::opt_outs::NumberRow;
use dnc_proto::v1::{SuppressionResult, WriteOutcome};
use serde_json::json;
use uuid::Uuid;

use crate::args::OutputFormat;
use crate::output;
use crate::rejects::RejectFile;

/// Further failed lines are only counted.
const MAX_REPORTED_LINES: usize = 20;

/// The operation that an upload applies to each number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BulkOperation {
    Add,
    Remove,
}

/// The outcomes of the lines so far. In a removal, `removed` counts the removed entries, and `kept` those that stay
/// because they are newer than the request.
#[derive(Default)]
pub struct UploadTally {
    /// Numbers that were added or removed successfully.
    pub acknowledged: u64,
    removed: u64,
    kept: u64,
    /// Lines that were rejected locally or by the router. A retry would fail again.
    rejected: u64,
    /// Numbers that were not applied, and can be retried.
    not_applied: u64,
    /// Numbers that may or may not have been applied.
    unknown: u64,
    failures: Vec<(u64, &'static str, String)>,
}

/// Whether sending the number again could give it a final outcome.
pub fn is_retryable(result: &SuppressionResult) -> bool {
    matches!(result.outcome(), WriteOutcome::NotDone | WriteOutcome::Unknown)
}

// === impl UploadTally ===

impl UploadTally {
    /// Records the router's result for a line.
    pub fn record(&mut self, line: &NumberRow, result: SuppressionResult, rejects: &mut RejectFile) -> Result<()> {
        self.removed += result.removed;
        self.kept += result.kept;
        let (count, outcome) = match result.outcome() {
            WriteOutcome::Acknowledged => {
                self.acknowledged += 1;
                return Ok(());
            }
            WriteOutcome::Refused => (&mut self.rejected, "refused"),
            WriteOutcome::NotDone => (&mut self.not_applied, "not done"),
            WriteOutcome::Unknown | WriteOutcome::Unspecified => (&mut self.unknown, "unknown"),
        };
        *count += 1;
        self.record_failure(
            line,
            outcome,
            result.diagnostic.as_ref().map_or(result.error, crate::advice::render),
            rejects,
        )
    }

    /// Records a line whose phone number could not be parsed.
    pub fn record_invalid(&mut self, line: &NumberRow, reason: String, rejects: &mut RejectFile) -> Result<()> {
        self.rejected += 1;
        self.record_failure(line, "not read", reason, rejects)
    }

    /// Records numbers that were sent but got no response.
    pub fn record_no_response(&mut self, numbers: usize) {
        self.unknown += numbers as u64;
    }

    /// Whether every recorded line was acknowledged.
    pub fn is_complete(&self) -> bool {
        self.unacknowledged() == 0
    }

    fn unacknowledged(&self) -> u64 {
        self.rejected + self.not_applied + self.unknown
    }

    fn record_failure(
        &mut self,
        line: &NumberRow,
        outcome: &'static str,
        reason: String,
        rejects: &mut RejectFile,
    ) -> Result<()> {
        rejects.add(|table| line.reject(table, &reason))?;
        if self.failures.len() < MAX_REPORTED_LINES {
            self.failures.push((line.line, outcome, reason));
        }
        Ok(())
    }

    /// Prints the failed lines and the totals. `numbers` is the count of numbers in the file, if known.
    pub fn print(
        &self,
        operation: BulkOperation,
        format: OutputFormat,
        upload_id: Uuid,
        numbers: Option<u64>,
    ) -> Result<()> {
        if format != OutputFormat::Text {
            let failures = self
                .failures
                .iter()
                .map(|(line, outcome, error)| json!({ "line": line, "outcome": outcome, "error": error }));
            return output::json(&json!({
                "request_id": upload_id.to_string(), "acknowledged": self.acknowledged, "not_acknowledged": self.unacknowledged(),
                "refused": self.rejected, "not_done": self.not_applied, "unknown": self.unknown, "numbers": numbers,
                "removed": self.removed, "kept": self.kept, "lines": failures.collect::<Vec<_>>(),
            }));
        }
        for (line, outcome, error) in &self.failures {
            output::line(format_args!("line {line}: {outcome}: {error}"))?;
        }
        self.summary_lines(operation, numbers).into_iter().try_for_each(output::line)
    }

    fn summary_lines(&self, operation: BulkOperation, numbers: Option<u64>) -> Vec<String> {
        let thousands = output::thousands;
        let verb = match operation {
            BulkOperation::Add => "added",
            BulkOperation::Remove => "processed",
        };
        let mut lines = Vec::new();
        for (count, label) in [
            (self.rejected, "rejected".to_owned()),
            (self.not_applied, format!("not {verb} yet")),
            (self.unknown, format!("may have been {verb}: no response in time")),
        ] {
            if count > 0 {
                lines.push(format!("{} {label}", thousands(count)));
            }
        }
        let of_total = match numbers {
            Some(numbers) if numbers > self.acknowledged => format!(" of {}", thousands(numbers)),
            _ => String::new(),
        };
        lines.push(match operation {
            BulkOperation::Add => format!("{}{of_total} numbers added", thousands(self.acknowledged)),
            BulkOperation::Remove => format!(
                "{}{of_total} numbers processed: {} entries removed, {} newer entries kept",
                thousands(self.acknowledged),
                thousands(self.removed),
                thousands(self.kept)
            ),
        });
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_separates_added_failed_and_unknown() {
        let line = NumberRow { line: 1, number: Ok("2015550100".parse().unwrap()), cells: Vec::new().into() };
        let mut tally = UploadTally::default();
        for outcome in
            [WriteOutcome::Acknowledged, WriteOutcome::Acknowledged, WriteOutcome::NotDone, WriteOutcome::Refused]
        {
            let result = SuppressionResult { outcome: outcome.into(), ..SuppressionResult::default() };
            tally.record(&line, result, &mut RejectFile::new(None)).unwrap();
        }
        tally.record_no_response(2_000);
        let expected = [
            "1 rejected",
            "1 not added yet",
            "2,000 may have been added: no response in time",
            "2 of 5,000 numbers added",
        ];
        assert_eq!(tally.summary_lines(BulkOperation::Add, Some(5_000)), expected);
        assert!(!tally.is_complete());
    }
}
