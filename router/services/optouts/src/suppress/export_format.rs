//! The file formats of opt-out exports: CSV with a header, or JSON Lines.
//!
//! Entries round-trip exactly, including IDs and timestamps. In CSV, a value that a spreadsheet would run as a formula
//! is prefixed with an apostrophe.

use std::str::FromStr;

use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::suppression::Suppression as StoredSuppression;
use dnc_files::spreadsheet::{csv_line, harmless, original};
use dnc_files::text_of;
use dnc_proto::v1::Suppression;
use serde_json::{Map, Value};

use super::{details, entry};

/// Returns the CSV columns: all fields of an active entry.
fn columns() -> impl Iterator<Item = &'static str> {
    Suppression::FIELDS.iter().copied().filter(|name| *name != "removal")
}

/// This column is not escaped, because a spreadsheet reads its leading plus sign as part of a number, not as a formula.
const PHONE_COLUMN: &str = "phone_number";

/// This column contains a JSON object.
const METADATA_COLUMN: &str = "metadata";

/// How far the timestamps of an imported entry may be ahead of this router's clock.
const MAX_CLOCK_SKEW_MS: u64 = 60_000;

/// The file format of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Comma-separated values with a header line (RFC 4180, but with LF line endings).
    Csv,
    /// One JSON object per line.
    JsonLines,
}

/// Parses an export one record at a time.
pub struct ExportReader {
    format: Format,
    /// The CSV column names. Empty until the header has been read.
    columns: Vec<String>,
    /// The CSV delimiter, detected from the header. Spreadsheets in some locales use semicolons.
    delimiter: u8,
}

const REQUIRED_COLUMNS: [&str; 3] = ["suppression_id", "phone_number", "added_at"];

// === impl Format ===

impl Format {
    pub fn media_type(self) -> &'static str {
        match self {
            Format::Csv => "text/csv",
            Format::JsonLines => "application/x-ndjson",
        }
    }

    /// Returns the header line, which is empty for JSON Lines.
    pub fn header(self) -> Vec<u8> {
        match self {
            Format::Csv => csv_line(columns()),
            Format::JsonLines => Vec::new(),
        }
    }

    /// Encodes one entry, including the trailing newline.
    pub fn encode_entry(self, entry: &Suppression) -> Vec<u8> {
        match self {
            Format::Csv => {
                let fields = serde_json::to_value(entry).expect("an entry should serialize to JSON");
                csv_line(columns().map(|name| match &fields[name] {
                    Value::Null => String::new(),
                    Value::String(text) if name == PHONE_COLUMN => text.clone(),
                    Value::String(text) => harmless(text).into_owned(),
                    Value::Object(map) if map.is_empty() => String::new(),
                    other => other.to_string(),
                }))
            }
            Format::JsonLines => {
                let mut line = serde_json::to_vec(entry).expect("an entry should serialize to JSON");
                line.push(b'\n');
                line
            }
        }
    }
}

// === impl ExportReader ===

impl ExportReader {
    /// Creates a reader positioned at the start of a file.
    pub fn new(format: Format) -> ExportReader {
        ExportReader { format, columns: Vec::new(), delimiter: b',' }
    }

    /// Parses one record. Returns `None` for the CSV header, which may start with a UTF-8 byte order mark. Errors never
    /// quote the record's content.
    pub fn read(&mut self, record: &[u8]) -> Result<Option<Suppression>, String> {
        let entry: Suppression = match self.format {
            Format::Csv if self.columns.is_empty() => {
                let record = record.strip_prefix(b"\xef\xbb\xbf").unwrap_or(record);
                let detected =
                    b",;\t".iter().find_map(|&delimiter| Some((parse_header(record, delimiter).ok()?, delimiter)));
                (self.columns, self.delimiter) = match detected {
                    Some(detected) => detected,
                    None => (parse_header(record, b',')?, b','),
                };
                return Ok(None);
            }
            Format::Csv => {
                let cells = csv_cells(record, self.delimiter)?;
                if cells.len() != self.columns.len() {
                    return Err(format!("expected {} columns, as in the header line", self.columns.len()));
                }
                let fields =
                    self.columns.iter().zip(cells).map(|(name, cell)| Ok((name.clone(), cell_to_json(name, cell)?)));
                let fields = fields.collect::<Result<Map<String, Value>, String>>()?;
                serde_json::from_value(fields.into()).map_err(|_| "not a valid entry in the export format")?
            }
            Format::JsonLines => {
                let parsed = serde_json::from_slice(record);
                parsed
                    .map_err(|error| format!("not a valid entry in the export format, at column {}", error.column()))?
            }
        };
        Ok(Some(entry))
    }
}

/// Parses a CSV header. It may have any of the export's columns in any order, but must include the required ones.
fn parse_header(record: &[u8], delimiter: u8) -> Result<Vec<String>, String> {
    let names = csv_cells(record, delimiter)?;
    let is_column = |name: &String| columns().any(|allowed| allowed == name);
    let has_duplicate = names.iter().enumerate().any(|(index, name)| names[..index].contains(name));
    if names.iter().all(is_column)
        && !has_duplicate
        && REQUIRED_COLUMNS.iter().all(|required| names.iter().any(|name| name == required))
    {
        return Ok(names);
    }
    let allowed: Vec<&str> = columns().collect();
    Err(format!(
        "this is not an opt-out export (for your own list of numbers, use `dnc suppress bulk-add`): the first line must be a \
         header that includes {}; allowed columns, each at most once: {}",
        REQUIRED_COLUMNS.join(", "),
        allowed.join(",")
    ))
}

/// Converts a CSV cell to the JSON value for the column `name`.
fn cell_to_json(name: &str, cell: String) -> Result<Value, String> {
    match (name, cell.as_str()) {
        (METADATA_COLUMN, "") => Ok(Map::new().into()),
        (METADATA_COLUMN, text) => {
            serde_json::from_str(text).map_err(|_| "metadata: must be a JSON object with string values".to_owned())
        }
        (PHONE_COLUMN, _) => Ok(cell.into()),
        _ => Ok(original(&cell).into()),
    }
}

impl FromStr for Format {
    type Err = InvalidField;

    fn from_str(text: &str) -> Result<Self, InvalidField> {
        match text {
            "csv" => Ok(Format::Csv),
            "jsonl" => Ok(Format::JsonLines),
            _ => Err(InvalidField::new("format", "must be csv or jsonl")),
        }
    }
}

/// Converts an exported entry for import by `tenant`. Rejects removed entries and future timestamps.
pub fn parse_for_import(
    message: Suppression,
    tenant: TenantId,
    now_ms: u64,
) -> Result<(PhoneNumber, StoredSuppression), InvalidField> {
    if message.removal.is_some() {
        return Err(InvalidField::new("removal", "a removed entry cannot be imported"));
    }
    let (number, entry) = parse_entry(message, tenant)?;
    check_not_future("added_at", entry.added_ms, now_ms)?;
    check_not_future("last_verified_at", entry.verified_ms, now_ms)?;
    Ok((number, entry))
}

/// Converts an exported entry to its stored form, without comparing its timestamps with the clock.
pub fn parse_entry(
    mut message: Suppression,
    tenant: TenantId,
) -> Result<(PhoneNumber, StoredSuppression), InvalidField> {
    let id: RequestId = message
        .suppression_id
        .parse()
        .map_err(|_| InvalidField::new("suppression_id", "must be 32 hexadecimal digits"))?;
    let time = |field, text: &str| entry::parse_time(field, text);
    let added_ms = time("added_at", &message.added_at)?;
    let is_set = |text: &str| !text.is_empty();
    let entry = StoredSuppression {
        id,
        tenant,
        scope: entry::parse_scope(&message.scope)?,
        origin: entry::parse_origin(&message.origin)?,
        added_ms,
        requested_ms: entry::parse_requested_at(&message.requested_at, added_ms)?,
        expires_ms: is_set(&message.expires_at).then(|| time("expires_at", &message.expires_at)).transpose()?,
        verified_ms: match message.last_verified_at.as_str() {
            "" => added_ms,
            text => time("last_verified_at", text)?,
        },
        details: details::encode_suppression(&message.take_details())?,
        import: None,
        repeats: None,
    };
    Ok((super::parse_number(&message.phone_number)?, entry))
}

/// Rejects a future timestamp, because the entry could not be removed until that time.
fn check_not_future(field: &'static str, time_ms: u64, now_ms: u64) -> Result<(), InvalidField> {
    if time_ms > now_ms + MAX_CLOCK_SKEW_MS {
        Err(InvalidField::new(field, "must not be in the future").with_code("date_in_future"))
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

    fn arbitrary_entry() -> impl Strategy<Value = Suppression> {
        let text = || "\\PC*|[\"\n\r,\\\\;'#= ]{0,8}";
        let texts = (text(), text(), text(), text());
        let metadata = proptest::collection::hash_map(text(), text(), 0..3);
        (texts, metadata, any::<u128>(), 0..2_000_000_000_000_u64, any::<bool>()).prop_map(
            |((reason, source, name, notes), metadata, id, ms, has_expiry)| Suppression {
                suppression_id: format!("{id:032x}"),
                phone_number: "+12015550100".into(),
                registry: "internal".into(),
                scope: "brand acme, inc".into(),
                origin: "company".into(),
                reason,
                source,
                added_by: "agent".into(),
                added_at: entry::format_time(ms),
                consumer_name: name,
                notes,
                expires_at: if has_expiry { entry::format_time(ms + 1) } else { String::new() },
                last_verified_at: entry::format_time(ms),
                metadata,
                removal: None,
                requested_at: if has_expiry { entry::format_time(ms / 2) } else { String::new() },
            },
        )
    }

    proptest! {
        #[test]
        fn entries_round_trip_in_both_formats(entry in arbitrary_entry()) {
            for format in [Format::Csv, Format::JsonLines] {
                let mut reader = ExportReader::new(format);
                if format == Format::Csv {
                    prop_assert_eq!(reader.read(&format.header()), Ok(None));
                }
                let line = format.encode_entry(&entry);
                prop_assert_eq!(line.last(), Some(&b'\n'));
                prop_assert_eq!(reader.read(&line), Ok(Some(entry.clone())));
            }
        }
    }

    #[test]
    fn csv_escapes_formulas_with_an_apostrophe() {
        let phone_number = "+12015550100".to_owned();
        let entry =
            Suppression { phone_number, reason: "=1+1".into(), notes: "asked".into(), ..Suppression::default() };
        let line = String::from_utf8(Format::Csv.encode_entry(&entry)).expect("text");
        assert!(line.contains(",+12015550100,") && line.contains(",'=1+1,") && line.contains(",asked,"), "{line}");
    }

    #[test]
    fn existing_csv_columns_keep_their_order() {
        let header = "suppression_id,phone_number,registry,scope,origin,reason,source,added_by,added_at,consumer_name,notes,\
                    expires_at,last_verified_at,metadata";
        assert!(String::from_utf8(Format::Csv.header()).expect("text").starts_with(header));
    }

    #[test]
    fn csv_columns_are_matched_by_name_and_may_be_omitted() {
        let mut reader = ExportReader::new(Format::Csv);
        let header = b"\xef\xbb\xbfphone_number,added_at,reason,suppression_id\r\n";
        assert_eq!(reader.read(header), Ok(None));
        let id = "0123456789abcdef0123456789abcdef";
        let line = format!("+12015550100,2026-12-20T00:00:00Z,asked,{id}");
        let parsed = reader.read(line.as_bytes()).expect("an entry").expect("an entry");
        assert_eq!((parsed.reason.as_str(), parsed.registry.as_str()), ("asked", ""));
        let (number, stored) = super::parse_entry(parsed, TenantId(1)).expect("an entry");
        assert_eq!((number.to_string().as_str(), stored.verified_ms == stored.added_ms), ("+12015550100", true));
        assert!(reader.read(b"+12015550100,2026-12-20T00:00:00Z").is_err());
        // The same data, saved by a spreadsheet in another locale.
        let mut reader = ExportReader::new(Format::Csv);
        assert_eq!(reader.read(b"phone_number;added_at;reason;suppression_id\r\n"), Ok(None));
        let line = [b"12015550100;2026-12-20T00:00:00Z;Zo\xeb;".as_slice(), id.as_bytes()].concat();
        assert_eq!(reader.read(&line).expect("an entry").expect("an entry").reason, "Zo\u{eb}");
        for invalid in [
            "phone_number,reason",
            "phone,added_at,suppression_id",
            "phone_number,phone_number,added_at,suppression_id",
        ] {
            assert!(ExportReader::new(Format::Csv).read(invalid.as_bytes()).is_err(), "{invalid}");
        }
    }

    #[test]
    fn invalid_record_is_rejected_without_quoting_it() {
        for format in [Format::Csv, Format::JsonLines] {
            for invalid in [&b"2015550100"[..], b"\"2015550100", b"{\"phone\":\"2015550100\"}", b"\xff2015550100"] {
                let error = ExportReader::new(format).read(invalid).expect_err("invalid record");
                assert!(!error.contains("2015550100"), "{error}");
            }
        }
    }
}
