//! Parses an exemption file. Anything unrecognized rejects the whole file, because a row that was meant to block a
//! number must not exempt it.
//!
//! An exemption's *basis* (`ground` in the API) is a purchase, an inquiry or consent, and its *source* is the system
//! that supplied it. A file that *replaces* a source withdraws the source's exemptions that it omits.

use std::collections::BTreeSet;
use std::io::{Read, Seek};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use dnc_core::exemption::Basis;
use dnc_core::failure::MAX_ID_BYTES;
use dnc_core::number::PhoneNumber;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_files::spreadsheet::original;
use dnc_files::{Dates, LineError, Options, is_placeholder_date, phone_number, table};
use dnc_proto::v1::GrantExemptionRequest;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan, Zoned};
use prost::Message;

use super::exemption_columns::{self as columns, Column};
use super::{ColumnMapping, MAX_DATES, MAX_REPORTED_LINES, RejectTable};
use crate::exempt::check_exemption;

/// One exemption from a file.
pub struct ExemptionRow {
    /// The 1-based line on which the row starts.
    pub line: u64,
    pub(super) number: PhoneNumber,
    pub(super) basis: Basis,
    pub(super) since: Date,
    /// An expired row grants no exemption.
    is_expired: bool,
    /// The row's other fields, if it has more than a number, basis and date.
    extra: Option<Arc<GrantExemptionRequest>>,
}

/// The result of parsing an exemption file.
pub struct ExemptionFile {
    /// One row for each combination of number, basis, source and brand.
    pub rows: Vec<ExemptionRow>,
    /// The first invalid lines, with their errors.
    pub first_invalid: Vec<(u64, Diagnostic)>,
    /// Each column's name and meaning.
    pub columns: Vec<(String, String)>,
    /// Warnings, such as about skipped rows.
    pub notes: Vec<Diagnostic>,
    /// The error that prevents importing the file. Exemptions that the file omits can still be withdrawn.
    pub error: Option<Diagnostic>,
    /// The numbers on lines that cannot be read.
    pub unreadable: BTreeSet<PhoneNumber>,
}

/// Options for parsing an exemption file.
pub struct ReadOptions {
    /// The values for fields that a row does not set.
    pub defaults: GrantExemptionRequest,
    /// The columns that the user chose to ignore.
    pub ignored: Vec<String>,
    /// The source that the file replaces, if any. Rows may not specify another one.
    pub replaced_source: Option<String>,
    /// The latest accepted date. An exemption with a later date would not be blocked by an opt-out made today.
    pub today: Date,
    /// Rows that expire at or before this time are treated as expired.
    pub expiry_cutoff: Timestamp,
    /// Explicit mappings from columns to fields.
    pub mappings: Vec<ColumnMapping>,
    /// The default country and the limits.
    pub file_options: Options,
    /// The row limit. All rows are kept in memory.
    pub max_rows: u64,
}

impl ReadOptions {
    /// Creates options for parsing at time `now`, with the default country and no row limit.
    pub fn new(defaults: GrantExemptionRequest, replaced_source: Option<String>, now: &Zoned) -> Self {
        Self {
            defaults,
            ignored: Vec::new(),
            replaced_source,
            today: now.date().max(now.with_time_zone(TimeZone::UTC).date()),
            // Writing all rows can take up to an hour.
            expiry_cutoff: now.timestamp() + 1.hour(),
            mappings: Vec::new(),
            file_options: Options::default(),
            max_rows: u64::MAX,
        }
    }
}

/// The columns and date format found by the first pass over a file.
struct Layout {
    names: Vec<String>,
    columns: Vec<Column>,
    dates: Dates,
    options: Options,
    notes: Vec<String>,
}

/// Reads the header, and infers the file's date format.
fn detect_layout(name: &str, input: impl Read + Seek, options: &ReadOptions) -> Result<Layout> {
    let (file_options, mut lines) = (options.file_options.clone(), 0);
    let mut header: Option<Result<(Vec<Column>, Vec<String>)>> = None;
    let mut dates: BTreeSet<String> = BTreeSet::new();
    let notes = table(name, input, &file_options, &mut |_, cells| {
        lines += u64::from(header.is_some());
        if header.is_none() {
            header = Some(
                cells
                    .map_err(|error| anyhow!(error))
                    .and_then(|names| Ok((columns::classify(&names, options)?, names))),
            );
        } else if let (Some(Ok((columns, _))), Ok(cells)) = (&header, cells) {
            for (column, cell) in columns.iter().zip(cells) {
                let is_date = matches!(column, Column::Date(_) | Column::Since) && !is_placeholder_date(&cell);
                if is_date && dates.len() < MAX_DATES {
                    dates.insert(cell[..cell.floor_char_boundary(MAX_ID_BYTES)].to_owned());
                }
            }
        }
    })?;
    let (columns, names) = header.context("the file is empty")??;
    let max = options.max_rows;
    ensure!(lines <= max, "the file has more than {max} rows; use `dnc exempt import`, which has no limit");
    Ok(Layout { names, columns, dates: Dates::of(dates.iter().map(String::as_bytes)), options: file_options, notes })
}

/// Parses a whole file. Invalid rows are added to `rejects` and reported in [`ExemptionFile::error`].
pub fn read(
    name: &str,
    mut input: impl Read + Seek,
    options: &ReadOptions,
    rejects: &mut RejectTable,
) -> Result<ExemptionFile> {
    let layout = detect_layout(name, &mut input, options)?;
    input.rewind().context("an exemption file is read twice, so it cannot be a pipe")?;
    let (mut rows, mut invalid_count, mut first_invalid, mut notes) =
        (Vec::new(), 0_u64, Vec::new(), dnc_files::reading_notes(layout.notes.clone()));
    let (mut unreadable, mut is_header, mut undated) = (BTreeSet::new(), true, 0_u64);
    table(name, input, &layout.options, &mut |line, cells| {
        if std::mem::take(&mut is_header) {
            return;
        }
        let before = rows.len();
        let result = match &cells {
            Ok(cells) => parse_line(line, &layout, cells, options, &mut rows),
            Err(cause) => Err(cause.diagnostic()),
        };
        let Err(cause) = result else {
            undated += u64::from(rows.len() == before);
            return;
        };
        let cells = cells.unwrap_or_default();
        unreadable.extend(
            cells.iter().filter_map(|cell| layout.number(cell).and_then(|text| PhoneNumber::parse(&text).ok())),
        );
        invalid_count += 1;
        if first_invalid.len() < MAX_REPORTED_LINES {
            first_invalid.push((line, cause.clone()));
        }
        let cause = format!("line {line}: {cause}");
        let cell = |index: usize| cells.get(index).map_or("", String::as_str);
        rejects.add(layout.names.iter().enumerate().map(|(index, name)| (name.as_str(), cell(index))), &cause);
    })?;
    if undated > 0 {
        notes.push(
            reason!("rows_without_date", count = undated).message(format!(
                "rows skipped because they have only a placeholder date, such as 1970-01-01: {undated}"
            )),
        );
    }
    let listed: Vec<String> = first_invalid.iter().map(|(line, cause)| format!("line {line}: {cause}")).collect();
    let more = if invalid_count > MAX_REPORTED_LINES as u64 {
        format!("; and {} more", invalid_count - MAX_REPORTED_LINES as u64)
    } else {
        String::new()
    };
    let (all, conflict) = keep_latest(rows);
    let (expired, rows): (Vec<ExemptionRow>, Vec<ExemptionRow>) = all.into_iter().partition(|row| row.is_expired);
    let error = (invalid_count > 0)
        .then(|| {
            let causes = dnc_diagnostic::distinct(first_invalid.iter().map(|(_, cause)| &cause.code));
            reason!("invalid_exemption_rows", count = invalid_count, causes)
                .message(format!("{}{more}", listed.join("; ")))
        })
        .or(conflict);
    // A file with only a header is valid (no new exemptions), unless it would withdraw all of a source's exemptions.
    let may_be_empty = options.replaced_source.is_none() && undated == 0;
    let error = error.or_else(|| {
        (rows.is_empty() && !may_be_empty)
            .then(|| reason!("file_empty").message("the file contains no active exemptions"))
    });
    if !expired.is_empty() {
        notes.push(
            reason!("rows_expired", count = expired.len())
                .message(format!("rows that have expired and are treated as absent: {}", expired.len())),
        );
    }
    for (name, _) in layout.names.iter().zip(&layout.columns).filter(|(_, column)| matches!(column, Column::Company)) {
        notes.push(reason!("brand_column_unused", column = name).message(format!(
            "column {name:?} is not used, so these exemptions count for every brand; if it names the seller, \
             read it as the brand"
        )));
    }
    let unbranded = rows.iter().filter(|row| row.brand().is_empty()).count();
    if unbranded > 0 && unbranded < rows.len() {
        notes.push(
            reason!("rows_without_brand", count = unbranded)
                .message(format!("rows that name no brand or seller, and count for every brand: {unbranded}")),
        );
    }
    let listed = layout.names.into_iter().zip(layout.columns).filter(|(name, _)| !name.is_empty());
    let columns = listed.map(|(name, column)| (name, column.meaning().to_owned())).collect();
    Ok(ExemptionFile { rows, first_invalid, columns, notes, error, unreadable })
}

/// Keeps only the latest row for each [`ExemptionRow::key`], as the cluster does. Also returns an error if rows with
/// the same key and date have different expiration times.
fn keep_latest(mut rows: Vec<ExemptionRow>) -> (Vec<ExemptionRow>, Option<Diagnostic>) {
    rows.sort_by(|first, second| first.key().cmp(&second.key()).then(second.since.cmp(&first.since)));
    let mut conflicting_lines = None;
    rows.dedup_by(|row, latest| {
        let is_same = row.key() == latest.key();
        if is_same
            && row.since == latest.since
            && row.field(|extra| &extra.expires_at) != latest.field(|extra| &extra.expires_at)
        {
            conflicting_lines.get_or_insert((latest.line, row.line));
        }
        is_same
    });
    rows.sort_by_key(|row| row.line);
    let conflict = |(first, second)| {
        reason!("conflicting_rows", line = first, other_line = second)
            .message(format!("lines {first} and {second} are duplicates with different expires_at; delete one"))
    };
    (rows, conflicting_lines.map(conflict))
}

/// Parses one line and appends an exemption to `rows` for each of its dates.
fn parse_line(
    line: u64,
    layout: &Layout,
    cells: &[String],
    options: &ReadOptions,
    rows: &mut Vec<ExemptionRow>,
) -> Result<(), Diagnostic> {
    let (mut grant, mut dates) = (GrantExemptionRequest::default(), Vec::new());
    for (column, cell) in layout.columns.iter().zip(cells).filter(|(_, cell)| !cell.is_empty()) {
        match column {
            Column::Phone => {
                grant.phone_number = layout
                    .number(cell)
                    .ok_or_else(|| reason!("invalid_number").message("not a valid number of the default country"))?
            }
            Column::Since => original(cell).clone_into(&mut grant.since),
            Column::Basis => grant.ground = cell.to_lowercase().replace([' ', '-'], "_"),
            Column::Field(_, field) => original(cell).clone_into(field(&mut grant)),
            Column::Date(basis) => dates.push((basis.as_str().to_owned(), cell.clone())),
            Column::Ignored | Column::Company => {}
            Column::Unnamed => {
                return Err(reason!("header_missing").message("a value is in a column that has no header"));
            }
        }
    }
    let defaults = &options.defaults;
    let (basis, since) = (std::mem::take(&mut grant.ground), std::mem::take(&mut grant.since));
    if !since.is_empty() {
        dates.push((if basis.is_empty() { defaults.ground.clone() } else { basis }, since));
    }
    if dates.is_empty() {
        return Err(reason!("date_missing").message("the date is missing"));
    }
    if let Some(replaced_source) = &options.replaced_source {
        let source = std::mem::take(&mut grant.source);
        if !source.is_empty() && source != *replaced_source {
            return Err(reason!("other_source").message(format!(
                "the source column must be empty or {replaced_source:?}, the source being replaced"
            )));
        }
    }
    let is_expired = grant.expires_at.parse::<Timestamp>().is_ok_and(|expiry| expiry <= options.expiry_cutoff);
    if is_expired && options.replaced_source.is_none() {
        return Err(reason!("exemption_expired").message(
            "expires_at is past or within 1 hour; to end an existing exemption, revoke it, or import a file that \
             replaces its source",
        ));
    }
    let number = std::mem::take(&mut grant.phone_number);
    let has_extra = grant != GrantExemptionRequest::default();
    if grant.granted_by.is_empty() {
        grant.granted_by.clone_from(&defaults.granted_by);
    }
    let extra = has_extra.then(|| Arc::new(grant.clone()));
    for (basis, since) in dates {
        if is_placeholder_date(&since) {
            continue;
        }
        let since = layout.dates.day(&since).map_err(|error| match error {
            LineError::DayOrMonth => reason!("ambiguous_date").message("ambiguous day and month: use YYYY-MM-DD"),
            _ => reason!("invalid_date").message("invalid date: use YYYY-MM-DD"),
        })?;
        if since > options.today {
            return Err(reason!("date_in_future").message("the date is in the future"));
        }
        if basis.is_empty() {
            return Err(reason!("basis_missing").message("the date has no basis, such as purchase, inquiry or consent"));
        }
        let mut request = GrantExemptionRequest {
            phone_number: number.clone(),
            ground: basis,
            since: since.to_string(),
            ..grant.clone()
        };
        if is_expired {
            request.expires_at.clear();
        }
        let (number, basis) = check_exemption(request).map_err(|error| error.diagnostic())?;
        rows.push(ExemptionRow { line, number, basis, since, is_expired, extra: extra.clone() });
    }
    Ok(())
}

// === impl Layout ===

impl Layout {
    /// Converts a phone cell for the API, which assumes North America (country code 1) if there is no country code.
    fn number(&self, cell: &str) -> Option<String> {
        match self.options.default_country {
            1 => Some(original(cell).to_owned()),
            _ => phone_number(original(cell), &self.options).map(|number| number.to_string()),
        }
    }
}

// === impl ExemptionRow ===

impl ExemptionRow {
    /// The cluster stores one exemption per key.
    fn key(&self) -> (PhoneNumber, Basis, &str, &str) {
        (self.number, self.basis, self.field(|extra| &extra.source), self.brand())
    }

    pub(super) fn brand(&self) -> &str {
        self.field(|extra| &extra.brand).trim()
    }

    /// Returns one of the row's extra fields, or an empty string if the row has none.
    fn field(&self, get: impl Fn(&GrantExemptionRequest) -> &String) -> &str {
        self.extra.as_deref().map_or("", |extra| get(extra).as_str())
    }

    /// Returns the encoded size of the row's request, excluding the number and date.
    pub fn encoded_size(&self, defaults: &GrantExemptionRequest) -> usize {
        self.extra.as_deref().unwrap_or(defaults).encoded_len()
    }

    /// Builds the grant request, using `defaults` if the row has no extra fields.
    pub fn to_request(&self, defaults: &GrantExemptionRequest) -> GrantExemptionRequest {
        GrantExemptionRequest {
            phone_number: self.number.to_string(),
            ground: self.basis.as_str().into(),
            since: self.since.to_string(),
            ..self.extra.as_deref().unwrap_or(defaults).clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    fn test_options() -> ReadOptions {
        let defaults = GrantExemptionRequest { granted_by: "crm".into(), ..GrantExemptionRequest::default() };
        let expiry_cutoff = "2026-06-01T12:00:00Z".parse().unwrap();
        ReadOptions {
            defaults,
            ignored: Vec::new(),
            replaced_source: None,
            today: date(2026, 6, 1),
            expiry_cutoff,
            mappings: Vec::new(),
            file_options: Options::default(),
            max_rows: 100,
        }
    }

    fn read(text: &str, options: &ReadOptions) -> Result<Vec<String>, String> {
        let format_row = |row: ExemptionRow| {
            let grant = row.to_request(&options.defaults);
            [grant.phone_number, grant.ground, grant.since, grant.granted_by, grant.notes].join(" ").trim().to_owned()
        };
        let file = super::read("customers.csv", std::io::Cursor::new(text), options, &mut RejectTable::new(0))
            .map_err(|error| error.to_string())?;
        file.error.map_or_else(|| Ok(file.rows.into_iter().map(format_row).collect()), |error| Err(error.message))
    }

    #[test]
    fn latest_date_per_number_and_basis_wins_even_if_expired() {
        let replacing = ReadOptions { replaced_source: Some("shop".into()), ..test_options() };
        let text = "phone,purchase_date,expires_at,source\n\
                    2015550100,2026-04-01,,\n2015550100,2026-05-01,,shop\n2015550100,2026-03-01,,\n\
                    2015550101,2026-04-01,,\n2015550101,2026-05-01,2026-05-20T00:00:00Z,\n";
        assert_eq!(read(text, &replacing).unwrap(), ["+12015550100 purchase 2026-05-01 crm"]);
        // Without replacing the source, an expired row would leave an earlier grant active, so it is an error.
        let error = read(text, &test_options()).unwrap_err();
        assert!(error.starts_with("line 6: ") && error.contains("replaces its source"), "{error}");
    }

    #[test]
    fn duplicates_with_different_expiry_reject_the_file() {
        let text = "phone,purchase_date,expires_at\n2015550100,2026-05-01,2099-01-01T00:00:00Z\n\
                    2015550101,2026-05-01,\n+1 201 555 0100,2026-05-01,\n";
        let error = read(text, &test_options()).unwrap_err();
        assert!(error.contains("lines 2 and 4"), "{error}");
    }

    #[test]
    fn possibly_truncated_last_line_rejects_the_file() {
        let text = "phone,purchase_date,expires_at\n2015550100,2026-05-01,\n2015550101,2026-05-01,";
        assert!(read(text, &test_options()).unwrap_err().contains("line 3: the last line may be truncated"));
        assert_eq!(read(&format!("{text}\n"), &test_options()).unwrap().len(), 2);
        assert_eq!(read("phone,purchase_date\n2015550100,2026-05-01", &test_options()).unwrap().len(), 1);
    }

    #[test]
    fn missing_header_error_does_not_leak_personal_data() {
        for line in ["Jane Doe,2015550100,2026-05-01", "2015550100,2026-05-01", "Jane Doe,jane@example.com"] {
            let error = read(&format!("{line}\n{line}\n"), &test_options()).unwrap_err();
            assert!(error.contains("the first line must name the columns") && !error.contains("Jane"), "{error}");
        }
    }

    #[test]
    fn each_date_column_grants_its_own_basis() {
        let text = "Phone Number;Purchase-Date;inquiry_date;NOTES;granted by;\n(201) 555-0100;2026-05-01;;vip;;\n;;;;;\n\
                    +12015550101;2026-05-02T00:00:00Z;2026-06-01;;agent;\n";
        let expected = [
            "+12015550100 purchase 2026-05-01 crm vip",
            "+12015550101 purchase 2026-05-02 agent",
            "+12015550101 inquiry 2026-06-01 agent",
        ];
        assert_eq!(read(text, &test_options()).unwrap(), expected);
        let mut inquiry_options = test_options();
        inquiry_options.defaults.ground = "inquiry".into();
        let text = "phone,since,ground\n2015550100,2026-05-01,\n2015550100,2026-05-01,consent\n";
        let expected = ["+12015550100 inquiry 2026-05-01 crm", "+12015550100 consent 2026-05-01 crm"];
        assert_eq!(read(text, &inquiry_options).unwrap(), expected);
    }

    #[test]
    fn unknown_column_rejects_the_file_unless_ignored() {
        for name in ["Status", "may_call", "opt-in", "last contact date", "mobile", "phone 2"] {
            let text = format!("phone,purchase_date,{name}\n2015550100,2026-05-01,yes\n");
            let error = read(&text, &test_options()).unwrap_err();
            assert!(error.contains(name) && error.contains("ignore each"), "{error}");
            let ignoring = ReadOptions { ignored: vec![name.to_uppercase()], ..test_options() };
            assert_eq!(read(&text, &ignoring).unwrap().len(), 1);
        }
        let misspelled = ReadOptions { ignored: vec!["notse".into()], ..test_options() };
        assert!(read("phone,purchase_date,notes\n2015550100,2026-05-01,\n", &misspelled).is_err());
        for header in [
            "phone",
            "purchase_date,notes",
            "phone,phone_number,purchase_date",
            "phone,since,since",
            "phone,ground,purchase_date",
            "2015550100,2026-05-01",
        ] {
            let error = read(&format!("{header}\n"), &test_options()).unwrap_err();
            assert!(!error.contains("5550100"), "{error}");
        }
    }

    #[test]
    fn crm_export_is_parsed_and_placeholder_dates_are_skipped() {
        let text = "Customers\n\nName,Email,Mobile,Last Purchase Date\nAda,,2015550100,4/25/2026 9:00 AM\n\
                    Bo,,2015550101,5/3/2026 9:00 AM\nCy,,2015550102,1/1/1900\n";
        let expected = ["+12015550100 purchase 2026-04-25 crm", "+12015550101 purchase 2026-05-03 crm"];
        assert_eq!(read(text, &test_options()).unwrap(), expected);
        let error = read("phone,purchase_date,Status,Opt in\n", &test_options()).unwrap_err();
        assert!(error.contains("\"Status\", \"Opt in\""), "{error}");
    }

    #[test]
    fn mapped_columns_are_read() {
        let text = "Primary,Closed\n2015550100,2026-05-01\n";
        assert!(read(text, &test_options()).unwrap_err().contains("select the phone column"));
        let mappings = ["phone_number=primary", "purchase_date=Closed"].map(|text| text.parse().unwrap()).into();
        assert_eq!(
            read(text, &ReadOptions { mappings, ..test_options() }).unwrap(),
            ["+12015550100 purchase 2026-05-01 crm"]
        );
    }

    fn parse_file(text: &str, options: &ReadOptions) -> ExemptionFile {
        super::read("customers.csv", std::io::Cursor::new(text), options, &mut RejectTable::new(0)).unwrap()
    }

    #[test]
    fn company_column_in_consent_file_must_be_mapped_or_ignored() {
        let text = "phone,consent_date,Company\n2015550100,2026-05-01,Acme\n";
        let error = read(text, &test_options()).unwrap_err();
        assert!(
            error.contains("unknown column \"Company\": every row") && error.contains("read it as the brand"),
            "{error}"
        );
        assert!(read("phone,since,basis,Company Name\n2015550100,2026-05-01,consent,Acme\n", &test_options()).is_err());
        let mapped = ReadOptions { mappings: vec!["brand=Company".parse().unwrap()], ..test_options() };
        assert_eq!(parse_file(text, &mapped).rows[0].brand(), "Acme");
        assert_eq!(
            parse_file(text, &ReadOptions { ignored: vec!["company".into()], ..test_options() }).rows[0].brand(),
            ""
        );
        let both = "phone,consent_date,Company,Seller\n2015550100,2026-05-01,Acme,Apex\n";
        assert_eq!(parse_file(both, &test_options()).rows[0].brand(), "Apex");
    }

    #[test]
    fn a_seller_name_or_brand_name_column_is_the_brand() {
        for name in ["Seller Name", "Brand Name"] {
            let file = parse_file(&format!("Phone,{name},Consent Date\n2015550100,Acme,2026-05-01\n"), &test_options());
            assert_eq!((file.rows[0].brand(), file.columns[1].1.as_str()), ("Acme", "brand"));
        }
        assert!(
            read("Phone,Brand,Seller Name,Consent Date\n", &test_options())
                .unwrap_err()
                .contains("more than one brand")
        );
    }

    #[test]
    fn any_unknown_column_may_be_the_brand_unless_the_file_has_one() {
        let is_advised = |header: &str| read(header, &test_options()).unwrap_err().contains("read it as the brand");
        assert!(is_advised("Phone,Advertiser,Consent Date\n"));
        assert!(is_advised("Phone,Advertiser,Signed\n"));
        assert!(!is_advised("Phone,Advertiser,Brand,Consent Date\n"));
    }

    #[test]
    fn possibly_missing_brand_produces_a_warning() {
        let notes = |text: &str| dnc_diagnostic::messages(&parse_file(text, &test_options()).notes).concat();
        assert!(notes("phone,purchase_date,Company\n2015550100,2026-05-01,Acme\n").contains("\"Company\" is not used"));
        let partly_branded = "phone,consent_date,Seller\n2015550100,2026-05-01,Acme\n2015550101,2026-05-01,\n";
        assert!(notes(partly_branded).contains("name no brand or seller, and count for every brand: 1"));
    }

    #[test]
    fn header_only_file_is_valid_unless_it_replaces_a_source() {
        assert_eq!(read("phone,purchase_date\n", &test_options()), Ok(Vec::new()));
        assert!(
            read("phone,purchase_date\n", &ReadOptions { replaced_source: Some("shop".into()), ..test_options() })
                .is_err()
        );
    }

    #[test]
    fn invalid_line_rejects_the_file_with_its_line_number() {
        for line in [
            ",2026-05-01,,",
            "2015550100,,,",
            "201555010,2026-05-01,,",
            "201-555-0100 / 201-555-0101,2026-05-01,,",
            "\"2015550100, 2015550101\",2026-05-01,,",
            "\"2015550100\n2015550101\",2026-05-01,,",
            "2015550100,5/1/2026,,",
            "2015550100,20260501,,",
            "2015550100,2026-06-02,,",
            "2015550100,2026-05-01,soon,",
            "2015550100,2026-05-01,,do not call",
            "2015550100,2026-05-01",
            "2015550100,2026-05-01,,,",
            "\"2015550100,2026-05-01,,",
            "Total: 2,,,",
        ] {
            let text = format!("phone,purchase_date,expires_at,\n2015550102,2026-05-01,,\n\n{line}\n");
            let error = read(&text, &test_options()).expect_err(line);
            assert!(error.starts_with("line 4: "), "{line}: {error}");
        }
        let other = ReadOptions { replaced_source: Some("shop".into()), ..test_options() };
        assert!(read("phone,purchase_date,source\n2015550100,2026-05-01,fair\n", &other).is_err());
        assert!(read("phone,purchase_date,source\n2015550100,2026-05-01,shop\n", &other).is_ok());
    }
}
