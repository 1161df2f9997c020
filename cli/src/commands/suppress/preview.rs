//! `--dry-run`: what each column of a file means, and how many numbers it has.

use anyhow::Result;
use dnc_files::ReadAs;
use serde_json::json;

use super::bulk::is_stored;
use crate::args::Output;
use crate::output;

/// Prints the preview. `stores_fields` is whether columns such as `reason` are stored.
pub fn print(how: Output, tables: &[ReadAs], numbers: u64, invalid: u64, stores_fields: bool) -> Result<()> {
    let mut columns = Vec::new();
    for (name, meaning) in tables.iter().flat_map(|table| &table.meanings) {
        let meaning = match meaning.as_str() {
            "" if stores_fields && is_stored(name) => "stored with the opt-out",
            "" => "not used",
            meaning => meaning,
        };
        columns.push(vec![name.clone(), meaning.to_owned()]);
    }
    if how != Output::Text {
        let columns: Vec<_> = columns.iter().map(|column| json!({ "name": column[0], "meaning": column[1] })).collect();
        return output::json(&json!({ "columns": columns, "numbers": numbers, "invalid": invalid }));
    }
    if !columns.is_empty() {
        output::table(&["COLUMN", "MEANING"], &columns)?;
    }
    let (numbers, invalid) = (output::thousands(numbers), output::thousands(invalid));
    output::line(format_args!("{numbers} numbers, {invalid} invalid; dry run, nothing was changed"))
}
