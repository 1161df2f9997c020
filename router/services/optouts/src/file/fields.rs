//! The columns of an opt-out file that are stored with each opt-out: request date, name, agent, notes and so on.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail};
use dnc_core::failure::MAX_ID_BYTES;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::jurisdiction::Jurisdiction;
use dnc_core::suppression::MAX_TEXT_BYTES;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::spreadsheet::original;
use dnc_files::{Dates, LineError, is_placeholder_date, plain_name};

use super::opt_outs::NumberRow;
use super::{ColumnMapping, MAX_DATES};
use crate::suppress::{Addition, parse_addition, parse_requested_at};

/// Each field, its canonical name, and the aliases that CRMs and dialers use for it. A name such as `Date` or `Created`
/// is not a request date: it may be when the contact was created, and too early a date would keep exemptions that the
/// opt-out should revoke.
const FIELD_NAMES: [(Field, &str, &str); 14] = [
    (
        Field::RequestedAt,
        "requested_at",
        "requestdate daterequested requestedon optoutdate optouttime optouttimestamp optedoutat optedouton optedoutdate \
         dateoptedout unsubtime unsubdate unsubscribedat unsubscribedon unsubscribedate unsubscribeddate dncdate \
         donotcalldate stopdate datestopped",
    ),
    (Field::ConsumerName, "consumer_name", "name fullname customername contactname"),
    (Field::FirstName, "first_name", ""),
    (Field::LastName, "last_name", ""),
    (Field::AddedBy, "added_by", "agent agentname enteredby takenby recordedby"),
    (Field::Notes, "notes", "note comment comments remarks"),
    (Field::Reason, "reason", "optoutreason unsubreason unsubscribereason dncreason"),
    (Field::Source, "source", ""),
    (Field::ExpiresAt, "expires_at", ""),
    (Field::Scope, "scope", ""),
    (Field::Origin, "origin", ""),
    (Field::Custom("seller"), "seller", ""),
    (Field::Custom("telemarketer"), "telemarketer", ""),
    (Field::Custom("goods"), "goods", ""),
];
/// Columns that contain either a yes/no flag or the date of the request.
const FLAG_OR_DATE: &str = "optout optedout unsubscribed dnc donotcall";
/// The custom field that stores the text of an unparsable request date.
const UNPARSED_DATE_KEY: &str = "requested_at_text";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Field {
    RequestedAt,
    ConsumerName,
    FirstName,
    LastName,
    AddedBy,
    Notes,
    Reason,
    Source,
    ExpiresAt,
    Scope,
    Origin,
    /// A custom field of this name.
    Custom(&'static str),
}

/// How a column was matched to a field. If several columns match one field, the earliest variant wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum MatchKind {
    Mapped,
    Canonical,
    Alias,
    FlagOrDate,
}

/// Turns the lines of a file into opt-outs.
pub struct FieldMapper {
    /// The values for fields that a row does not set.
    defaults: Addition,
    /// Keyed by normalized column name.
    columns: BTreeMap<String, (Field, MatchKind)>,
    mappings: Vec<ColumnMapping>,
    dates: Dates,
    now_ms: u64,
    /// Collected in the first pass: the headers, each request date with its count, and the number of truncated cells.
    headers: BTreeSet<String>,
    seen_dates: BTreeMap<String, u64>,
    truncated: u64,
    /// The headers of the columns whose first cell is a date.
    date_like_columns: BTreeSet<String>,
    /// The count of US numbers minus the count of all others.
    us_majority: i64,
}

impl FieldMapper {
    /// Fails if a mapping refers to an unknown field.
    pub fn new(defaults: Addition, mappings: Vec<ColumnMapping>, now_ms: u64) -> Result<Self> {
        let mut columns = BTreeMap::new();
        columns
            .extend(FLAG_OR_DATE.split(' ').map(|name| (name.to_owned(), (Field::RequestedAt, MatchKind::FlagOrDate))));
        for (field, canonical, aliases) in FIELD_NAMES {
            columns.extend(aliases.split_whitespace().map(|name| (name.to_owned(), (field, MatchKind::Alias))));
            columns.insert(plain_name(canonical), (field, MatchKind::Canonical));
        }
        for mapping in &mappings {
            let Some((field, ..)) = FIELD_NAMES.iter().find(|(_, canonical, _)| plain_name(canonical) == mapping.field)
            else {
                bail!(reason!("invalid_column_mapping").message(format!(
                    "the field of a column mapping must be one of {}",
                    FIELD_NAMES.map(|(_, canonical, _)| canonical).join(", ")
                )));
            };
            columns.insert(plain_name(&mapping.column), (*field, MatchKind::Mapped));
        }
        let (dates, headers, seen_dates) = (Dates::of(std::iter::empty()), BTreeSet::new(), BTreeMap::new());
        Ok(Self {
            defaults,
            columns,
            mappings,
            dates,
            now_ms,
            headers,
            seen_dates,
            truncated: 0,
            date_like_columns: BTreeSet::new(),
            us_majority: 0,
        })
    }

    /// The field that a column is stored as.
    pub fn field_name(&self, column: &str) -> Option<&'static str> {
        let (field, _) = self.columns.get(&plain_name(column)).filter(|(_, kind)| *kind != MatchKind::FlagOrDate)?;
        FIELD_NAMES.iter().find(|(candidate, ..)| candidate == field).map(|(_, canonical, _)| *canonical)
    }

    /// Builds the opt-out request for a line. An unparsable request date never prevents the opt-out.
    pub fn to_request(&self, line: &NumberRow) -> Addition {
        let mut request = Addition { phone_number: line.phone_number(), ..self.defaults.clone() };
        let cells = self.cells(line);
        for (field, (kind, text)) in &cells {
            let text = &text[..text.floor_char_boundary(max_stored_bytes(*field, *kind))];
            let target = match field {
                Field::RequestedAt => {
                    match self.latest_request_date(line) {
                        Ok(date) => request.requested_at = date,
                        Err(text) => drop(request.metadata.insert(UNPARSED_DATE_KEY.into(), text.into())),
                    }
                    continue;
                }
                Field::FirstName | Field::LastName => continue,
                Field::ConsumerName => &mut request.consumer_name,
                Field::AddedBy => &mut request.added_by,
                Field::Notes => &mut request.notes,
                Field::Reason => &mut request.reason,
                Field::Source => &mut request.source,
                Field::ExpiresAt => {
                    request.expires_in = None;
                    &mut request.expires_at
                }
                Field::Scope => &mut request.scope,
                Field::Origin => &mut request.origin,
                Field::Custom(name) => request.metadata.entry((*name).into()).or_default(),
            };
            text.clone_into(target);
        }
        let names: Vec<&str> =
            [Field::FirstName, Field::LastName].iter().filter_map(|field| Some(cells.get(field)?.1)).collect();
        if !names.is_empty() && !cells.contains_key(&Field::ConsumerName) {
            request.consumer_name = names.join(" ");
            request.consumer_name.truncate(request.consumer_name.floor_char_boundary(MAX_TEXT_BYTES));
        }
        request
    }

    /// Collects first-pass statistics from a line, and returns its validation error, if any.
    pub(super) fn scan_line(&mut self, line: &NumberRow) -> Option<String> {
        let jurisdiction = line.number.ok().and_then(|number| Jurisdiction::for_area(number.area()).first());
        self.us_majority +=
            if jurisdiction.is_some_and(|jurisdiction| jurisdiction.country().to_string() == "US") { 1 } else { -1 };
        for (name, text) in line.cells.iter() {
            if !self.headers.contains(name) {
                self.headers.insert(name.clone());
                if matches!(self.dates.timestamp(text), Ok(_) | Err(LineError::DayOrMonth)) {
                    self.date_like_columns.insert(name.clone());
                }
            }
        }
        let cells = self.cells(line);
        if cells.is_empty() {
            return None;
        }
        self.truncated +=
            cells.iter().filter(|(field, (kind, text))| text.len() > max_stored_bytes(**field, *kind)).count() as u64;
        for date in self.request_dates(line) {
            // Dates beyond the limit only make the reported count inaccurate.
            if self.seen_dates.len() < MAX_DATES || self.seen_dates.contains_key(date) {
                *self.seen_dates.entry(date.to_owned()).or_default() += 1;
            }
        }
        self.validation_error(line)
    }

    /// Returns the error with which the cluster would reject the line's cells, if any.
    pub(super) fn validation_error(&self, line: &NumberRow) -> Option<String> {
        let cells = Some(self.cells(line)).filter(|cells| !cells.is_empty())?;
        let error = parse_addition(self.to_request(line), RequestId(0), TenantId(0), self.now_ms).err()?;
        // An invalid file-wide default is not this line's error.
        let is_from_line =
            FIELD_NAMES.iter().any(|(field, canonical, _)| *canonical == error.field && cells.contains_key(field));
        is_from_line.then(|| error.to_string())
    }

    /// Infers the date format from the first pass, and returns warnings.
    pub(super) fn finish_scan(&mut self) -> Result<Vec<Diagnostic>> {
        let has_column = |column: &str| self.headers.iter().any(|header| plain_name(header) == plain_name(column));
        if let Some(missing) =
            self.mappings.iter().find(|mapping| !self.headers.is_empty() && !has_column(&mapping.column))
        {
            bail!(reason!("invalid_column_mapping").message(format!("the file has no column {:?}", missing.column)));
        }
        self.dates = Dates::of(self.seen_dates.keys().map(String::as_bytes));
        let mut warnings = Vec::new();
        let is_ambiguous = |text: &String| self.dates.timestamp(text.trim()) == Err(LineError::DayOrMonth);
        let has_ambiguous = self.seen_dates.keys().any(is_ambiguous);
        if has_ambiguous && self.us_majority > 0 && self.dates.prefer_month_first() {
            warnings.push(
                reason!("month_first")
                    .message("request dates are read with the month first, as in the US; otherwise use YYYY-MM-DD"),
            );
        }
        let unparsed: u64 =
            self.seen_dates.iter().filter(|(text, _)| self.request_date(text).is_none()).map(|(_, count)| count).sum();
        if unparsed > 0 {
            warnings.push(reason!("request_dates_invalid", count = unparsed).message(format!(
                "{unparsed} request dates are invalid, in the future, or ambiguous in day and month, so these opt-outs are \
                 dated today and keep the text in the custom field {UNPARSED_DATE_KEY}; use YYYY-MM-DD"
            )));
        }
        if self.truncated > 0 {
            warnings.push(reason!("values_shortened", count = self.truncated).message(format!(
                "{} names, notes or other cells are too long and are stored shortened",
                self.truncated
            )));
        }
        let is_date = |name: &&String| {
            let has_date_name = ["date", "time", "created"].iter().any(|word| plain_name(name).contains(word));
            self.field_name(name).is_none() && (has_date_name || self.date_like_columns.contains(*name))
        };
        let has_date = !self.seen_dates.is_empty() || !self.defaults.requested_at.is_empty();
        if let Some(name) = self.headers.iter().find(is_date).filter(|_| !has_date) {
            warnings.push(reason!("date_column_unused", column = name).message(format!(
                "these opt-outs are dated today; if column {name:?} has the date of the request, select it"
            )));
        }
        Ok(warnings)
    }

    /// Returns the best-matching non-empty cell of a line for each field.
    fn cells<'a>(&self, line: &'a NumberRow) -> BTreeMap<Field, (MatchKind, &'a str)> {
        let mut cells: BTreeMap<Field, (MatchKind, &str)> = BTreeMap::new();
        for (field, kind, text) in self.matched_cells(line) {
            if cells.get(&field).is_none_or(|(other, _)| kind < *other) {
                cells.insert(field, (kind, text));
            }
        }
        cells
    }

    /// Each cell of a line that has a value for a field. In a flag-or-date column, a cell with fewer than 4 digits is a
    /// flag.
    fn matched_cells<'a>(&self, line: &'a NumberRow) -> impl Iterator<Item = (Field, MatchKind, &'a str)> {
        line.cells.iter().filter(|(name, text)| !name.is_empty() && !text.is_empty()).filter_map(|(name, text)| {
            let &(field, kind) = self.columns.get(&plain_name(name))?;
            let is_flag = kind == MatchKind::FlagOrDate && text.bytes().filter(u8::is_ascii_digit).count() < 4;
            let is_absent = is_flag || (field == Field::RequestedAt && is_placeholder_date(text));
            (!is_absent).then(|| (field, kind, original(text)))
        })
    }

    /// Returns the line's request date from the explicitly mapped column, or else from all matching columns.
    fn request_dates<'a>(&self, line: &'a NumberRow) -> Vec<&'a str> {
        let dates = || self.matched_cells(line).filter(|(field, ..)| *field == Field::RequestedAt);
        let is_mapped = dates().any(|(_, kind, _)| kind == MatchKind::Mapped);
        let dates = dates().filter(|(_, kind, _)| !is_mapped || *kind == MatchKind::Mapped);
        dates.map(|(.., text)| &text[..text.floor_char_boundary(MAX_ID_BYTES)]).collect()
    }

    /// Returns the line's latest request date, because that revokes the most exemptions. `Err` has the text of an
    /// unparsable date.
    fn latest_request_date<'a>(&self, line: &'a NumberRow) -> Result<String, &'a str> {
        let later = |latest: String, text| Ok(latest.max(self.request_date(text).ok_or(text)?));
        self.request_dates(line).into_iter().try_fold(String::new(), later)
    }

    fn request_date(&self, text: &str) -> Option<String> {
        let date = self.dates.timestamp(text.trim()).ok()?.to_string();
        parse_requested_at(&date, self.now_ms).is_ok().then_some(date)
    }
}

/// Returns the length to which a cell is truncated. A column with the field's canonical name is not truncated: an
/// overlong value makes its row invalid instead.
fn max_stored_bytes(field: Field, kind: MatchKind) -> usize {
    match (field, kind) {
        (Field::RequestedAt | Field::Custom(_), _) => MAX_ID_BYTES,
        (Field::FirstName | Field::LastName, _) => MAX_TEXT_BYTES,
        (_, MatchKind::Canonical) => usize::MAX,
        (Field::AddedBy, _) => MAX_ID_BYTES,
        _ => MAX_TEXT_BYTES,
    }
}
