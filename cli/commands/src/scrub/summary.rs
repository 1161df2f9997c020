//! Prints the result of a scrub (the screening of a lead file) or of its dry run.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Result;
use dnc_scrub::{Preview, Receipt};

use crate::args::OutputFormat;
use crate::output::{self, thousands};
use crate::upload::print_notes;

pub fn print_receipt(receipt: &Receipt, out: &Path, format: OutputFormat) -> Result<()> {
    format.print(receipt, |receipt| print_receipt_text(receipt, out))?;
    let [unknown, unverified, total] =
        [receipt.numbers_unknown, receipt.numbers_unverified, receipt.numbers_checked].map(thousands);
    match &receipt.unknown_advice {
        Some(advice) if receipt.numbers_unverified > 0 => output::warning(format_args!(
            "{unverified} of {total} numbers could not be verified (UNKNOWN). Main cause: {advice}"
        )),
        Some(advice) => {
            output::note(format_args!("a policy blocks {unknown} of {total} numbers (UNKNOWN). Main cause: {advice}"));
        }
        None => {}
    }
    Ok(())
}

fn print_receipt_text(receipt: &Receipt, out: &Path) -> Result<()> {
    let nonzero = |count: u64| (count > 0).then(|| thousands(count));
    let columns = receipt.tables.iter().map(|table| table.phone_columns.join(", "));
    let files = receipt.outputs.iter().map(|file| file.name.as_str()).chain(["receipt.html"]);
    let until =
        |time: jiff::Timestamp| time.strftime("%Y-%m-%d %H:%M UTC (later opt-outs are not covered)").to_string();
    let fields = [
        ("rows", Some(thousands(receipt.rows.total))),
        ("clean", Some(thousands(receipt.rows.clean))),
        ("clean with warnings", nonzero(receipt.rows_with_warnings)),
        ("blocked", Some(thousands(receipt.rows.blocked))),
        ("area codes not covered", largest_counts(&receipt.uncovered_area_codes)),
        ("numbers blanked", nonzero(receipt.numbers_blanked)),
        ("formulas escaped", nonzero(receipt.formulas_escaped)),
        ("phone columns", Some(columns.collect::<Vec<_>>().join("; "))),
        ("valid until", receipt.valid_until.map(until)),
        ("validity", Some(receipt.valid_until_reason.clone())),
        ("scrub ID", Some(receipt.scrub_id.clone())),
        ("results", Some(format!("{}: {}", out.display(), files.collect::<Vec<_>>().join(", ")))),
    ];
    output::fields(fields.into_iter().filter_map(|(name, value)| Some((name, value?))))?;
    if !receipt.blocked_rows.is_empty() {
        let row = |(label, rows): (&str, u64)| [label.to_owned(), thousands(rows)];
        output::table(&["BLOCKED ROWS", "COUNT"], receipt.blocked_by_label().into_iter().map(row))?;
    }
    print_notes(&receipt.diagnostics);
    for warning in &receipt.warnings {
        output::warning(format_args!(
            "in {} of the clean rows, {}",
            thousands(warning.rows),
            crate::advice::render(&warning.finding)
        ));
    }
    Ok(())
}

/// Formats the largest counts, such as `212 (1,200), 305 (4)`.
fn largest_counts(counts: &BTreeMap<String, u64>) -> Option<String> {
    const MAX_SHOWN: usize = 10;
    let mut sorted = Vec::from_iter(counts);
    sorted.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    let shown = sorted.into_iter().take(MAX_SHOWN).map(|(name, count)| format!("{name} ({})", thousands(*count)));
    let rest = (counts.len() > MAX_SHOWN).then(|| format!("and {} more in the receipt", counts.len() - MAX_SHOWN));
    (!counts.is_empty()).then(|| Vec::from_iter(shown.chain(rest)).join(", "))
}

pub fn print_preview(preview: &Preview) -> Result<()> {
    for table in &preview.tables {
        let counts = [(table.rows, "row"), (table.numbers, "number"), (table.invalid_rows, "invalid row")];
        let [rows, numbers, invalid] = counts.map(|(count, noun)| output::counted(count, noun));
        output::line(format_args!("{}: {rows}, {numbers}, {invalid}", table.name))?;
        if table.excluded_rows > 0 {
            output::line(format_args!(
                "{} rows are marked do-not-call or do not pass --where",
                thousands(table.excluded_rows)
            ))?;
        }
        let row = |(index, name): (usize, &String)| {
            let example = table.sample.iter().filter_map(|row| row.get(index)).find(|cell| !cell.is_empty());
            let role = if table.phone_columns.contains(&index) { "checked" } else { "copied" };
            vec![name.clone(), role.into(), example.cloned().unwrap_or_default()]
        };
        let rows = table.columns.iter().enumerate().map(row);
        output::Table::new(&["COLUMN", "USE", "EXAMPLE"], rows).keep_blanks().print()?;
    }
    print_notes(&preview.diagnostics);
    output::line("dry run: nothing was checked")
}
