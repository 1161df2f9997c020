//! The text of an export, line by line: CSV with a header, or one JSON object a line. What is
//! written here reads back as the same entry, with its id and its times. In CSV, texts that a spreadsheet would run as
//! formulas have an apostrophe in front.

use std::str::FromStr;

use dnc_core::failure::Invalid;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::Suppression as Kept;
use dnc_files::spreadsheet::{csv_line, harmless, original};
use dnc_files::text_of;
use dnc_proto::v1::Suppression;
use serde_json::{Map, Value};

use super::{entry, limits};

/// The columns of CSV: all fields of an entry that stands.
fn columns() -> impl Iterator<Item = &'static str> {
    Suppression::FIELDS.iter().copied().filter(|name| *name != "removal")
}

/// The column whose plus sign is no formula: a spreadsheet makes a number of it.
const PHONE_NUMBER: &str = "phone_number";

/// The column that is JSON itself.
const METADATA: &str = "metadata";

/// How far ahead of this router's clock the times of an imported entry may be: clocks differ a little.
const MAX_AHEAD_MS: u64 = 60_000;

/// The form of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Comma-separated values (RFC 4180, with LF), the first line names the columns.
    Csv,
    /// One JSON object a line.
    JsonLines,
}

/// Reads what was exported, line by line.
pub struct Reader {
    format: Format,
    /// Of CSV, once the first line has named them.
    columns: Vec<String>,
    /// What stands between them: spreadsheets of some countries save semicolons.
    delimiter: u8,
}

/// The columns without which there is no entry.
const NEEDED: [&str; 3] = ["suppression_id", "phone_number", "added_at"];

// === impl Format ===

impl Format {
    /// The media type.
    pub fn media_type(self) -> &'static str {
        match self {
            Format::Csv => "text/csv",
            Format::JsonLines => "application/x-ndjson",
        }
    }

    /// What comes before the first entry.
    pub fn head(self) -> Vec<u8> {
        match self {
            Format::Csv => csv_line(columns()),
            Format::JsonLines => Vec::new(),
        }
    }

    /// One entry.
    pub fn line(self, entry: &Suppression) -> Vec<u8> {
        match self {
            Format::Csv => {
                let fields = serde_json::to_value(entry).expect("an entry is JSON");
                csv_line(columns().map(|name| match &fields[name] {
                    Value::Null => String::new(),
                    Value::String(text) if name == PHONE_NUMBER => text.clone(),
                    Value::String(text) => harmless(text).into_owned(),
                    Value::Object(map) if map.is_empty() => String::new(),
                    other => other.to_string(),
                }))
            }
            Format::JsonLines => {
                let mut line = serde_json::to_vec(entry).expect("an entry is JSON");
                line.push(b'\n');
                line
            }
        }
    }
}

// === impl Reader ===

impl Reader {
    /// Reads entries in this form.
    pub fn new(format: Format) -> Reader {
        Reader { format, columns: Vec::new(), delimiter: b',' }
    }

    /// Reads one entry back; none from the line that names the columns. The error never repeats what stands there.
    pub fn read(&mut self, record: &[u8]) -> Result<Option<Suppression>, String> {
        let entry: Suppression = match self.format {
            Format::Csv if self.columns.is_empty() => {
                let record = record.strip_prefix(b"\xef\xbb\xbf").unwrap_or(record);
                let found = b",;\t".iter().find_map(|&delimiter| Some((head(record, delimiter).ok()?, delimiter)));
                (self.columns, self.delimiter) = match found {
                    Some(found) => found,
                    None => (head(record, b',')?, b','),
                };
                return Ok(None);
            }
            Format::Csv => {
                let cells = csv_cells(record, self.delimiter)?;
                if cells.len() != self.columns.len() {
                    return Err(format!("expected {} columns, as in the header line", self.columns.len()));
                }
                let fields = self.columns.iter().zip(cells).map(|(name, cell)| Ok((name.clone(), value(name, cell)?)));
                let fields = fields.collect::<Result<Map<String, Value>, String>>()?;
                serde_json::from_value(fields.into()).map_err(|_| "not a valid entry in the export format")?
            }
            Format::JsonLines => {
                let read = serde_json::from_slice(record);
                read.map_err(|why| format!("not a valid entry in the export format, at column {}", why.column()))?
            }
        };
        Ok(Some(entry))
    }
}

/// The columns that the first line of CSV names: any of an export's, in any order.
fn head(record: &[u8], delimiter: u8) -> Result<Vec<String>, String> {
    let names = csv_cells(record, delimiter)?;
    let is_column = |name: &String| columns().any(|known| known == name);
    let twice = names.iter().enumerate().any(|(at, name)| names[..at].contains(name));
    if names.iter().all(is_column) && !twice && NEEDED.iter().all(|needed| names.iter().any(|name| name == needed)) {
        return Ok(names);
    }
    let known: Vec<&str> = columns().collect();
    Err(format!(
        "this is not an opt-out export (for your own list of numbers, use `dnc suppress bulk-add`): the first line must be a \
         header that includes {}; allowed columns, each at most once: {}",
        NEEDED.join(", "),
        known.join(",")
    ))
}

/// A cell as the field that its column is.
fn value(name: &str, cell: String) -> Result<Value, String> {
    match (name, cell.as_str()) {
        (METADATA, "") => Ok(Map::new().into()),
        (METADATA, text) => {
            serde_json::from_str(text).map_err(|_| "metadata: must be a JSON object with string values".to_owned())
        }
        (PHONE_NUMBER, _) => Ok(cell.into()),
        _ => Ok(original(&cell).into()),
    }
}

impl FromStr for Format {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        match text {
            "csv" => Ok(Format::Csv),
            "jsonl" => Ok(Format::JsonLines),
            _ => Err(Invalid::new("format", "must be csv or jsonl")),
        }
    }
}

/// The entry that a line means, of this tenant.
pub fn entry(shown: Suppression, tenant: TenantId, now_ms: u64) -> Result<(PhoneNumber, Kept), Invalid> {
    if shown.removal.is_some() {
        return Err(Invalid::new("removal", "a removed entry cannot be imported"));
    }
    let (number, entry) = read(shown, tenant)?;
    past("added_at", entry.added_ms, now_ms)?;
    past("last_verified_at", entry.verified_ms, now_ms)?;
    Ok((number, entry))
}

/// The entry that a line means, whatever its times are.
pub fn read(mut shown: Suppression, tenant: TenantId) -> Result<(PhoneNumber, Kept), Invalid> {
    let id: RequestId =
        shown.suppression_id.parse().map_err(|_| Invalid::new("suppression_id", "must be 32 hexadecimal digits"))?;
    let time = |field, text: &str| entry::time(field, text);
    let added_ms = time("added_at", &shown.added_at)?;
    let some = |text: &str| !text.is_empty();
    let entry = Kept {
        id,
        tenant,
        scope: entry::scope(&shown.scope)?,
        origin: entry::origin(&shown.origin)?,
        added_ms,
        requested_ms: entry::requested(&shown.requested_at, added_ms)?,
        expires_ms: some(&shown.expires_at).then(|| time("expires_at", &shown.expires_at)).transpose()?,
        verified_ms: match shown.last_verified_at.as_str() {
            "" => added_ms,
            text => time("last_verified_at", text)?,
        },
        details: limits::suppression(&shown.take_details())?,
    };
    Ok((entry::number(&shown.phone_number)?, entry))
}

/// Refuses a time that has not come: an entry from the future could not be removed until then.
fn past(field: &'static str, time_ms: u64, now_ms: u64) -> Result<(), Invalid> {
    if time_ms > now_ms + MAX_AHEAD_MS {
        Err(Invalid::new(field, "must not be in the future").with_code("date_in_future"))
    } else {
        Ok(())
    }
}

fn csv_cells(record: &[u8], delimiter: u8) -> Result<Vec<String>, String> {
    let mut reader = csv::ReaderBuilder::new();
    let mut reader = reader.has_headers(false).flexible(true).delimiter(delimiter).from_reader(record);
    let mut records = reader.byte_records();
    let first = records.next().ok_or("the line is empty")?.map_err(|_| "invalid CSV")?;
    if records.next().is_some() {
        return Err("unterminated quote".into());
    }
    Ok(first.iter().map(|cell| text_of(cell).into_owned()).collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn shown() -> impl Strategy<Value = Suppression> {
        let text = || "\\PC*|[\"\n\r,\\\\;'#= ]{0,8}";
        let texts = (text(), text(), text(), text());
        let metadata = proptest::collection::hash_map(text(), text(), 0..3);
        (texts, metadata, any::<u128>(), 0..2_000_000_000_000_u64, any::<bool>()).prop_map(
            |((reason, source, name, notes), metadata, id, ms, ends)| Suppression {
                suppression_id: format!("{id:032x}"),
                phone_number: "+12015550100".into(),
                registry: "internal".into(),
                scope: "brand acme, inc".into(),
                origin: "company".into(),
                reason,
                source,
                added_by: "agent".into(),
                added_at: entry::shown_time(ms),
                consumer_name: name,
                notes,
                expires_at: if ends { entry::shown_time(ms + 1) } else { String::new() },
                last_verified_at: entry::shown_time(ms),
                metadata,
                removal: None,
                requested_at: if ends { entry::shown_time(ms / 2) } else { String::new() },
            },
        )
    }

    proptest! {
        #[test]
        fn every_entry_reads_back_from_both_forms(entry in shown()) {
            for format in [Format::Csv, Format::JsonLines] {
                let mut reader = Reader::new(format);
                if format == Format::Csv {
                    prop_assert_eq!(reader.read(&format.head()), Ok(None));
                }
                let line = format.line(&entry);
                prop_assert_eq!(line.last(), Some(&b'\n'));
                prop_assert_eq!(reader.read(&line), Ok(Some(entry.clone())));
            }
        }
    }

    #[test]
    fn a_text_that_a_spreadsheet_would_run_has_an_apostrophe_in_front() {
        let phone_number = "+12015550100".to_owned();
        let entry =
            Suppression { phone_number, reason: "=1+1".into(), notes: "asked".into(), ..Suppression::default() };
        let line = String::from_utf8(Format::Csv.line(&entry)).expect("text");
        assert!(line.contains(",+12015550100,") && line.contains(",'=1+1,") && line.contains(",asked,"), "{line}");
    }

    #[test]
    fn an_export_has_the_columns_that_it_had_and_new_ones_behind_them() {
        let head = "suppression_id,phone_number,registry,scope,origin,reason,source,added_by,added_at,consumer_name,notes,\
                    expires_at,last_verified_at,metadata";
        assert!(String::from_utf8(Format::Csv.head()).expect("text").starts_with(head));
    }

    #[test]
    fn csv_is_read_by_the_names_of_its_columns_and_some_may_be_missing() {
        let mut reader = Reader::new(Format::Csv);
        let head = b"\xef\xbb\xbfphone_number,added_at,reason,suppression_id\r\n";
        assert_eq!(reader.read(head), Ok(None));
        let id = "0123456789abcdef0123456789abcdef";
        let line = format!("+12015550100,2026-12-20T00:00:00Z,asked,{id}");
        let read = reader.read(line.as_bytes()).expect("an entry").expect("an entry");
        assert_eq!((read.reason.as_str(), read.registry.as_str()), ("asked", ""));
        let (number, kept) = super::read(read, TenantId(1)).expect("an entry");
        assert_eq!((number.to_string().as_str(), kept.verified_ms == kept.added_ms), ("+12015550100", true));
        assert!(reader.read(b"+12015550100,2026-12-20T00:00:00Z").is_err());
        // The same, saved by a spreadsheet of another country.
        let mut reader = Reader::new(Format::Csv);
        assert_eq!(reader.read(b"phone_number;added_at;reason;suppression_id\r\n"), Ok(None));
        let line = [b"12015550100;2026-12-20T00:00:00Z;Zo\xeb;".as_slice(), id.as_bytes()].concat();
        assert_eq!(reader.read(&line).expect("an entry").expect("an entry").reason, "Zo\u{eb}");
        for bad in [
            "phone_number,reason",
            "phone,added_at,suppression_id",
            "phone_number,phone_number,added_at,suppression_id",
        ] {
            assert!(Reader::new(Format::Csv).read(bad.as_bytes()).is_err(), "{bad}");
        }
    }

    #[test]
    fn what_is_no_line_of_an_export_is_refused_without_repeating_it() {
        for format in [Format::Csv, Format::JsonLines] {
            for bad in [&b"2015550100"[..], b"\"2015550100", b"{\"phone\":\"2015550100\"}", b"\xff2015550100"] {
                let why = Reader::new(format).read(bad).expect_err("no entry");
                assert!(!why.contains("2015550100"), "{why}");
            }
        }
    }
}
