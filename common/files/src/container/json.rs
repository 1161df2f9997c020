//! JSON and JSON Lines, converted to CSV so that the table reader decides what their fields mean.
//!
//! A row is an element of the top-level array, an element of the one array in a top-level object, or a line.

use std::collections::BTreeMap;
use std::io::Read;

use serde_json::value::RawValue;
use serde_json::{Deserializer, Value};

use super::input::Budget;
use crate::ListFileError;
use crate::cells::digits::PhoneParser;
use crate::rows::split::MAX_COLUMNS;

/// The columns are known only after the last row, so the file is held in memory.
const MAX_BYTES: usize = 32 << 20;
const MAX_TABLE_BYTES: usize = 128 << 20;
const MAX_ROW_BYTES: usize = 128 << 10;
const MAX_NAME_BYTES: usize = 256;
const TOO_LARGE: &str = "it is too large (the limits are 32 MiB, 128 KiB per record and 1,024 fields)";

/// Whether a text starts as a JSON object or array does. A title such as `[Opt-outs]` does not.
pub(crate) fn is_json(head: &[u8]) -> bool {
    let head = head.trim_ascii_start();
    head.starts_with(b"{") && matches!(head[1..].trim_ascii_start(), [b'"' | b'}', ..])
        || head.starts_with(b"[")
            && Deserializer::from_slice(head)
                .into_iter::<&RawValue>()
                .next()
                .is_some_and(|first| first.map_or_else(|error| error.is_eof(), |first| !is_title(first.get())))
}

/// Whether an array is one short number, such as `[2026]`.
fn is_title(array: &str) -> bool {
    (3..9).contains(&array.len()) && array[1..array.len() - 1].bytes().all(|byte| byte.is_ascii_digit())
}

/// Reads all of `source` and returns it as CSV with a header.
pub(crate) fn to_csv(file: &str, source: &mut dyn Read, budget: &mut Budget<'_>) -> Result<Vec<u8>, ListFileError> {
    let mut text = Vec::new();
    source.take(MAX_BYTES as u64 + 1).read_to_end(&mut text).map_err(|error| ListFileError::read(file, error))?;
    budget.spend(text.len() as u64, file)?;
    text.shrink_to_fit();
    let table = if text.len() > MAX_BYTES { Err(TOO_LARGE.into()) } else { table(&text) };
    table.map_err(|why| ListFileError::Json { file: file.into(), why })
}

fn table(text: &[u8]) -> Result<Vec<u8>, String> {
    let values: Result<Vec<&RawValue>, _> = Deserializer::from_slice(text).into_iter().collect();
    let (name, rows) = rows(values.map_err(syntax)?)?;
    let mut columns = BTreeMap::new();
    for row in &rows {
        for (name, _) in cells(&name, row)? {
            let next = columns.len();
            columns.entry(name).or_insert(next);
        }
        if columns.len() > MAX_COLUMNS {
            return Err(TOO_LARGE.into());
        }
    }
    if columns.is_empty() {
        return Ok(b"phone\n".to_vec());
    }
    let mut line = vec![String::new(); columns.len()];
    columns.iter().for_each(|(name, &at)| line[at].clone_from(name));
    let mut csv = Vec::new();
    write(&mut line, &mut csv);
    for row in &rows {
        for (name, cell) in cells(&name, row)? {
            let target = &mut line[columns[&name]];
            *target = if target.is_empty() { cell } else { format!("{target}; {cell}") };
        }
        write(&mut line, &mut csv);
        if csv.len() > MAX_TABLE_BYTES {
            return Err(TOO_LARGE.into());
        }
    }
    Ok(csv)
}

/// The rows, and the column name for rows that are not objects.
fn rows(values: Vec<&RawValue>) -> Result<(String, Vec<&RawValue>), String> {
    let elements = |array| serde_json::from_str::<Vec<&RawValue>>(RawValue::get(array)).map_err(syntax);
    let unnamed = |rows| Ok(("value".to_owned(), rows));
    let [only] = values[..] else { return unnamed(values) };
    if only.get().starts_with('[') {
        return unnamed(elements(only)?);
    }
    let members: BTreeMap<String, &RawValue> = serde_json::from_str(only.get()).map_err(syntax)?;
    let is_error =
        |name| members.get(name).is_some_and(|value| !["null", "false", "\"\"", "[]", "0"].contains(&value.get()));
    if (is_error("error") || is_error("errors")) && !members.keys().any(|name| name.starts_with("phone")) {
        return Err("it is an error message, not a list".into());
    }
    let (arrays, others): (Vec<_>, Vec<_>) = members.into_iter().partition(|(_, value)| value.get().starts_with('['));

    for (name, value) in others {
        if cells(&name, value)?.iter().any(|(_, cell)| PhoneParser::default().is_phone(cell.as_bytes())) {
            return unnamed(values);
        }
    }
    let mut tables = Vec::new();
    for (name, array) in &arrays {
        tables.push((name.clone(), elements(array)?));
    }
    tables.retain(|(_, rows)| !rows.is_empty());
    match tables.pop() {
        Some(_) if !tables.is_empty() => Err("it contains more than one array of records".into()),
        Some(table) => Ok(table),
        None if arrays.is_empty() => unnamed(values),
        None => unnamed(Vec::new()),
    }
}

/// A row's cells with their column names. Nested fields are named by their path.
fn cells(name: &str, row: &RawValue) -> Result<Vec<(String, String)>, String> {
    if row.get().len() > MAX_ROW_BYTES {
        return Err(TOO_LARGE.into());
    }
    let row: Value = serde_json::from_str(row.get()).map_err(syntax)?;
    let mut cells = Vec::new();
    flatten(if row.is_object() { "" } else { name }, row, &mut cells)?;
    Ok(cells)
}

fn flatten(path: &str, value: Value, cells: &mut Vec<(String, String)>) -> Result<(), String> {
    if path.len() > MAX_NAME_BYTES {
        return Err(TOO_LARGE.into());
    }
    let below = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    match value {
        Value::Null => cells.push((path.into(), String::new())),
        Value::String(text) => cells.push((path.into(), text)),
        Value::Bool(_) | Value::Number(_) => cells.push((path.into(), value.to_string())),
        Value::Array(values) => values.into_iter().try_for_each(|value| flatten(path, value, cells))?,
        Value::Object(fields) => {
            fields.into_iter().try_for_each(|(name, value)| flatten(&below(&name), value, cells))?
        }
    }
    Ok(())
}

/// Appends a line of CSV and empties its cells.
fn write(line: &mut [String], csv: &mut Vec<u8>) {
    let cell = |cell: &mut String| match std::mem::take(cell).replace(['\r', '\n'], ";") {
        cell if cell.contains(['"', ',', ';', '\t', '|']) => format!("\"{}\"", cell.replace('"', "\"\"")),
        cell => cell,
    };
    csv.extend_from_slice(line.iter_mut().map(cell).collect::<Vec<_>>().join(",").as_bytes());
    csv.push(b'\n');
}

/// Where the syntax is wrong. The parser's own message could quote the file.
fn syntax(error: serde_json::Error) -> String {
    if error.is_eof() { "it is truncated".into() } else { format!("invalid syntax on line {}", error.line()) }
}
