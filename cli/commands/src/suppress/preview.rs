//! The `--dry-run` output of a bulk upload: the meaning of each column, and the count of numbers.

use anyhow::Result;
use dnc_optouts::file::opt_outs::ScanReport;
use serde_json::json;

use crate::args::OutputFormat;
use crate::output;

pub fn print(format: OutputFormat, report: &ScanReport) -> Result<()> {
    let columns: Vec<_> = report.columns.iter().map(|(name, meaning)| vec![name.clone(), meaning.clone()]).collect();
    let (numbers, invalid) = (report.numbers - report.invalid, report.invalid);
    if format != OutputFormat::Text {
        let columns: Vec<_> = columns.iter().map(|column| json!({ "name": column[0], "meaning": column[1] })).collect();
        return output::json(
            &json!({ "columns": columns, "numbers": numbers, "invalid": invalid, "diagnostics": report.warnings }),
        );
    }
    if !columns.is_empty() {
        output::table(&["COLUMN", "MEANING"], &columns)?;
    }
    let (numbers, invalid) = (output::thousands(numbers), output::thousands(invalid));
    output::line(format_args!("{numbers} numbers, {invalid} invalid; dry run, nothing was changed"))
}
