//! Prints the result of `bulk-add` or `bulk-remove`, or of their dry run.

use anyhow::Result;
use dnc_imports::opt_outs::ScanReport;
use dnc_imports::upload::{FailedLine, UploadTally};
use dnc_proto::v1::WriteOutcome;
use serde_json::json;
use uuid::Uuid;

use crate::advice::render;
use crate::args::OutputFormat;
use crate::output::{self, counted, thousands};

const OPTED_IN: &str = "skipped, because the person has opted in again";

pub fn print_dry_run(scan: &ScanReport, tally: &UploadTally, is_removal: bool, format: OutputFormat) -> Result<()> {
    let columns: Vec<_> =
        scan.columns().iter().map(|(name, meaning)| json!({ "name": name, "meaning": meaning })).collect();
    let warnings: Vec<_> = scan.notes.iter().filter(|note| note.code != "file_layout").collect();
    let document = json!({
        "columns": columns, "numbers": scan.numbers - scan.invalid, "invalid": scan.invalid, "diagnostics": warnings,
        "effect": tally.effect, "layout_name": tally.layout_name,
    });
    format.print(&document, |_| print_dry_run_text(scan, tally, is_removal))
}

fn print_dry_run_text(scan: &ScanReport, tally: &UploadTally, is_removal: bool) -> Result<()> {
    crate::layout::print_columns(&scan.columns())?;
    match tally.effect {
        Some(effect) if is_removal => {
            output::line(format_args!("would remove {}", counted(effect.opt_outs_removed, "opt-out")))?;
            if effect.rejected > 0 {
                output::line(format_args!("{} would be rejected and keep their opt-outs", thousands(effect.rejected)))?;
            }
        }
        Some(effect) => {
            let (added, ended) = (counted(effect.applied, "opt-out"), counted(effect.exemptions_ended, "exemption"));
            output::line(format_args!("would add {added} and end {ended}"))?;
            if effect.unchanged > 0 {
                output::line(format_args!("{} are already on the list", thousands(effect.unchanged)))?;
            }
            if effect.superseded > 0 {
                output::line(format_args!("{} {OPTED_IN}", thousands(effect.superseded)))?;
            }
            if effect.rejected > 0 {
                output::line(format_args!(
                    "{} would be rejected; if this file added them before and they were removed, save it again to add them again",
                    thousands(effect.rejected)
                ))?;
            }
        }
        None => {}
    }
    output::line(format_args!(
        "{}, {} invalid; dry run, nothing was changed",
        counted(scan.numbers - scan.invalid, "number"),
        thousands(scan.invalid)
    ))
}

pub fn print(tally: &UploadTally, numbers: u64, upload_id: Uuid, is_removal: bool, format: OutputFormat) -> Result<()> {
    let outcome = |failure: &FailedLine| match failure.outcome {
        None => "not read",
        Some(WriteOutcome::Refused) => "refused",
        Some(WriteOutcome::NotDone) => "not done",
        Some(_) => "unknown",
    };
    let to_json = |failure: &FailedLine| {
        let error = render(&failure.error);
        json!({ "line": failure.line, "outcome": outcome(failure), "error": error })
    };
    let lines: Vec<_> = tally.failures.iter().map(to_json).collect();
    let document = json!({
        "request_id": upload_id.to_string(), "acknowledged": tally.acknowledged,
        "not_acknowledged": tally.unacknowledged(),
        "refused": tally.rejected, "not_done": tally.not_applied, "unknown": tally.unknown, "numbers": numbers,
        "removed": tally.removed, "kept": tally.kept, "lines": lines, "exemptions_ended": tally.exemptions_ended,
        "repeated": tally.repeated, "superseded": tally.superseded,
        "import_id": tally.import_id, "layout_name": tally.layout_name,
    });
    format.print(&document, |_| {
        // The totals count the rows that the user chose to skip.
        for failure in tally.failures.iter().filter(|failure| failure.error.code != "opted_in_since") {
            output::line(format_args!("line {}: {}: {}", failure.line, outcome(failure), render(&failure.error)))?;
        }
        totals(tally, numbers, is_removal).into_iter().try_for_each(output::line)
    })
}

fn totals(tally: &UploadTally, numbers: u64, is_removal: bool) -> Vec<String> {
    let verb = if is_removal { "processed" } else { "added" };
    let failures = [
        (tally.rejected, if is_removal { "rejected, so their opt-outs stay" } else { "rejected" }.to_owned()),
        (tally.superseded, OPTED_IN.into()),
        (tally.not_applied, format!("not {verb} yet")),
        (tally.unknown, format!("may have been {verb}: no response in time")),
    ];
    let done = tally.acknowledged - tally.repeated;
    let mut last = match numbers > tally.acknowledged {
        true => format!("{} of {} {verb}", thousands(done), counted(numbers, "number")),
        false => format!("{} {verb}", counted(done, "number")),
    };
    if tally.repeated > 0 {
        last += &format!(
            "; {} {} already on the list",
            thousands(tally.repeated),
            if tally.repeated == 1 { "was" } else { "were" }
        );
    }
    if is_removal {
        last += &format!(": {} removed, {} kept", counted(tally.removed, "entry"), counted(tally.kept, "newer entry"));
    }
    failures
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, label)| format!("{} {label}", thousands(count)))
        .chain([last])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_separates_added_failed_and_unknown() {
        let tally = UploadTally { acknowledged: 2, not_applied: 1, rejected: 1, unknown: 2_000, ..Default::default() };
        let expected =
            "1 rejected|1 not added yet|2,000 may have been added: no response in time|2 of 5,000 numbers added";
        assert_eq!(totals(&tally, 5_000, false).join("|"), expected);
    }
}
