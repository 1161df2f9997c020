//! What came of the lines of a file, counted and printed.

use anyhow::Result;
use dnc_optouts::file::opt_outs::Line;
use dnc_proto::v1::{SuppressionResult, WriteOutcome};
use serde_json::json;
use uuid::Uuid;

use crate::args::Output;
use crate::output;
use crate::rejects::RejectFile;

/// Failed lines that are printed before the rest is only counted.
const SHOWN: usize = 20;

/// What is done with the numbers of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BulkOperation {
    Add,
    Remove,
}

/// What came of the lines so far.
#[derive(Default)]
pub struct Tally {
    /// Numbers that are in, or whose removal is done.
    pub acknowledged: u64,
    removed: u64,
    kept: u64,
    /// Lines that were refused, here or there, and will be again.
    refused: u64,
    /// Numbers that are not done, and can be.
    not_done: u64,
    /// Numbers that may be done.
    unknown: u64,
    open: Vec<(u64, &'static str, String)>,
}

/// Whether a number may be settled by sending it again.
pub fn is_open(result: &SuppressionResult) -> bool {
    matches!(result.outcome(), WriteOutcome::NotDone | WriteOutcome::Unknown)
}

// === impl Tally ===

impl Tally {
    /// Counts what a router says of a line.
    pub fn add(&mut self, line: &Line, result: SuppressionResult, rejects: &mut RejectFile) -> Result<()> {
        self.removed += result.removed;
        self.kept += result.kept;
        let (count, word) = match result.outcome() {
            WriteOutcome::Acknowledged => {
                self.acknowledged += 1;
                return Ok(());
            }
            WriteOutcome::Refused => (&mut self.refused, "refused"),
            WriteOutcome::NotDone => (&mut self.not_done, "not done"),
            WriteOutcome::Unknown | WriteOutcome::Unspecified => (&mut self.unknown, "unknown"),
        };
        *count += 1;
        self.name(line, word, result.diagnostic.as_ref().map_or(result.error, crate::advice::text), rejects)
    }

    /// Counts a line that has no number and should.
    pub fn add_unread(&mut self, line: &Line, why: String, rejects: &mut RejectFile) -> Result<()> {
        self.refused += 1;
        self.name(line, "not read", why, rejects)
    }

    /// Counts numbers that were sent, and no answer came.
    pub fn add_unanswered(&mut self, numbers: usize) {
        self.unknown += numbers as u64;
    }

    /// Whether everything was done that was begun.
    pub fn is_whole(&self) -> bool {
        self.left() == 0
    }

    fn left(&self) -> u64 {
        self.refused + self.not_done + self.unknown
    }

    fn name(&mut self, line: &Line, word: &'static str, why: String, rejects: &mut RejectFile) -> Result<()> {
        rejects.add(|table| line.reject(table, &why))?;
        if self.open.len() < SHOWN {
            self.open.push((line.line, word, why));
        }
        Ok(())
    }

    /// Prints it all; `numbers` is how many the file has, if that is known.
    pub fn print(&self, deed: BulkOperation, how: Output, base: Uuid, numbers: Option<u64>) -> Result<()> {
        if how != Output::Text {
            let open =
                self.open.iter().map(|(line, word, error)| json!({ "line": line, "outcome": word, "error": error }));
            return output::json(&json!({
                "request_id": base.to_string(), "acknowledged": self.acknowledged, "not_acknowledged": self.left(),
                "refused": self.refused, "not_done": self.not_done, "unknown": self.unknown, "numbers": numbers,
                "removed": self.removed, "kept": self.kept, "lines": open.collect::<Vec<_>>(),
            }));
        }
        for (line, word, error) in &self.open {
            output::line(format_args!("line {line}: {word}: {error}"))?;
        }
        self.words(deed, numbers).into_iter().try_for_each(output::line)
    }

    fn words(&self, deed: BulkOperation, numbers: Option<u64>) -> Vec<String> {
        let shown = output::thousands;
        let done = match deed {
            BulkOperation::Add => "added",
            BulkOperation::Remove => "processed",
        };
        let mut words = Vec::new();
        for (count, what) in [
            (self.refused, "rejected".to_owned()),
            (self.not_done, format!("not {done} yet")),
            (self.unknown, format!("may have been {done}: no response in time")),
        ] {
            if count > 0 {
                words.push(format!("{} {what}", shown(count)));
            }
        }
        let of = match numbers {
            Some(numbers) if numbers > self.acknowledged => format!(" of {}", shown(numbers)),
            _ => String::new(),
        };
        words.push(match deed {
            BulkOperation::Add => format!("{}{of} numbers added", shown(self.acknowledged)),
            BulkOperation::Remove => format!(
                "{}{of} numbers processed: {} entries removed, {} newer entries kept",
                shown(self.acknowledged),
                shown(self.removed),
                shown(self.kept)
            ),
        });
        words
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_in_what_is_not_and_what_is_not_known_are_told_apart() {
        let line = Line { line: 1, number: Ok("2015550100".parse().unwrap()), cells: Vec::new().into() };
        let mut tally = Tally::default();
        for outcome in
            [WriteOutcome::Acknowledged, WriteOutcome::Acknowledged, WriteOutcome::NotDone, WriteOutcome::Refused]
        {
            let result = SuppressionResult { outcome: outcome.into(), ..SuppressionResult::default() };
            tally.add(&line, result, &mut RejectFile::new(None)).unwrap();
        }
        tally.add_unanswered(2_000);
        let words = [
            "1 rejected",
            "1 not added yet",
            "2,000 may have been added: no response in time",
            "2 of 5,000 numbers added",
        ];
        assert_eq!(tally.words(BulkOperation::Add, Some(5_000)), words);
        assert!(!tally.is_whole());
    }
}
