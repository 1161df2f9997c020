//! The columns of an opt-out file that are stored with each opt-out: request date, name, agent, notes and so on.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail};
use dnc_core::failure::MAX_ID_BYTES;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::place::Place;
use dnc_core::suppression::MAX_TEXT;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::spreadsheet::original;
use dnc_files::{Dates, LineError, is_placeholder_date, plain_name};

use super::opt_outs::Line;
use super::{ColumnMapping, MAX_DATES};
use crate::suppress::{Addition, read_addition, requested};

/// Each field, its own name, and other names that CRMs and dialers use for it. A name such as `Date` or `Created` is not a request
/// date: it may be when the contact was created, and too early a date would keep exemptions that the opt-out ends.
const NAMES: [(Field, &str, &str); 14] = [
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
/// Columns that hold either yes and no, or the date of the request.
const FLAG_OR_DATE: &str = "optout optedout unsubscribed dnc donotcall";
/// The custom field that keeps a request date that could not be read.
const UNREAD_DATE: &str = "requested_at_text";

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

/// Why a column is read as a field. Of several columns for one field, the first kind wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Mapped,
    OwnName,
    OtherName,
    FlagOrDate,
}

/// Turns the lines of a file into opt-outs.
pub struct Fields {
    /// The values for rows that have none of their own.
    usual: Addition,
    /// By the plain name of the column.
    columns: BTreeMap<String, (Field, Match)>,
    mappings: Vec<ColumnMapping>,
    dates: Dates,
    now_ms: u64,
    /// What the first pass found: the headers, each request date with its count, and the count of shortened cells.
    headers: BTreeSet<String>,
    seen_dates: BTreeMap<String, u64>,
    shortened: u64,
    /// The headers of the columns whose first cell is a date.
    starting_with_date: BTreeSet<String>,
    /// The count of US numbers minus the count of all others.
    us_majority: i64,
}

impl Fields {
    /// Fails if a mapping names no field.
    pub fn new(usual: Addition, mappings: Vec<ColumnMapping>, now_ms: u64) -> Result<Self> {
        let mut columns = BTreeMap::new();
        columns.extend(FLAG_OR_DATE.split(' ').map(|name| (name.to_owned(), (Field::RequestedAt, Match::FlagOrDate))));
        for (field, own, others) in NAMES {
            columns.extend(others.split_whitespace().map(|name| (name.to_owned(), (field, Match::OtherName))));
            columns.insert(plain_name(own), (field, Match::OwnName));
        }
        for mapping in &mappings {
            let Some((field, ..)) = NAMES.iter().find(|(_, own, _)| plain_name(own) == mapping.field) else {
                bail!(reason!("invalid_column_mapping").message(format!(
                    "the field of a column mapping must be one of {}",
                    NAMES.map(|(_, own, _)| own).join(", ")
                )));
            };
            columns.insert(plain_name(&mapping.column), (*field, Match::Mapped));
        }
        let (dates, headers, seen_dates) = (Dates::of(std::iter::empty()), BTreeSet::new(), BTreeMap::new());
        Ok(Self {
            usual,
            columns,
            mappings,
            dates,
            now_ms,
            headers,
            seen_dates,
            shortened: 0,
            starting_with_date: BTreeSet::new(),
            us_majority: 0,
        })
    }

    /// The field that a column is stored as.
    pub fn meaning(&self, column: &str) -> Option<&'static str> {
        let (field, _) = self.columns.get(&plain_name(column)).filter(|(_, by)| *by != Match::FlagOrDate)?;
        NAMES.iter().find(|(known, ..)| known == field).map(|(_, own, _)| *own)
    }

    /// The opt-out of a line. A request date that cannot be read never blocks it.
    pub fn item(&self, line: &Line) -> Addition {
        let mut item = Addition { phone_number: line.phone_number(), ..self.usual.clone() };
        let cells = self.cells(line);
        for (field, (by, text)) in &cells {
            let text = &text[..text.floor_char_boundary(kept_bytes(*field, *by))];
            let target = match field {
                Field::RequestedAt => {
                    match self.latest_request_date(line) {
                        Ok(date) => item.requested_at = date,
                        Err(text) => drop(item.metadata.insert(UNREAD_DATE.into(), text.into())),
                    }
                    continue;
                }
                Field::FirstName | Field::LastName => continue,
                Field::ConsumerName => &mut item.consumer_name,
                Field::AddedBy => &mut item.added_by,
                Field::Notes => &mut item.notes,
                Field::Reason => &mut item.reason,
                Field::Source => &mut item.source,
                Field::ExpiresAt => {
                    item.expires_in = None;
                    &mut item.expires_at
                }
                Field::Scope => &mut item.scope,
                Field::Origin => &mut item.origin,
                Field::Custom(name) => item.metadata.entry((*name).into()).or_default(),
            };
            text.clone_into(target);
        }
        let names: Vec<&str> =
            [Field::FirstName, Field::LastName].iter().filter_map(|it| Some(cells.get(it)?.1)).collect();
        if !names.is_empty() && !cells.contains_key(&Field::ConsumerName) {
            item.consumer_name = names.join(" ");
            item.consumer_name.truncate(item.consumer_name.floor_char_boundary(MAX_TEXT));
        }
        item
    }

    /// Examines a line in the first pass, and returns why the cluster would reject its cells.
    pub(super) fn examine(&mut self, line: &Line) -> Option<String> {
        let place = line.number.ok().and_then(|number| Place::of_area(number.area()).first());
        self.us_majority += if place.is_some_and(|place| place.country().to_string() == "US") { 1 } else { -1 };
        for (name, text) in line.cells.iter() {
            if !self.headers.contains(name) {
                self.headers.insert(name.clone());
                if matches!(self.dates.timestamp(text), Ok(_) | Err(LineError::DayOrMonth)) {
                    self.starting_with_date.insert(name.clone());
                }
            }
        }
        let cells = self.cells(line);
        if cells.is_empty() {
            return None;
        }
        self.shortened +=
            cells.iter().filter(|(field, (by, text))| text.len() > kept_bytes(**field, *by)).count() as u64;
        for date in self.request_dates(line) {
            // Beyond the limit, only the count is off.
            if self.seen_dates.len() < MAX_DATES || self.seen_dates.contains_key(date) {
                *self.seen_dates.entry(date.to_owned()).or_default() += 1;
            }
        }
        self.fault(line)
    }

    /// Why the cluster would reject the cells of a line.
    pub(super) fn fault(&self, line: &Line) -> Option<String> {
        let cells = Some(self.cells(line)).filter(|cells| !cells.is_empty())?;
        let why = read_addition(self.item(line), RequestId(0), TenantId(0), self.now_ms).err()?;
        // What is wrong with a value for the whole file is not the fault of a line.
        let is_own = NAMES.iter().any(|(field, own, _)| *own == why.field && cells.contains_key(field));
        is_own.then(|| why.to_string())
    }

    /// Ends the first pass. Returns warnings.
    pub(super) fn conclude(&mut self) -> Result<Vec<Diagnostic>> {
        let has = |column: &str| self.headers.iter().any(|header| plain_name(header) == plain_name(column));
        if let Some(missing) = self.mappings.iter().find(|it| !self.headers.is_empty() && !has(&it.column)) {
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
        let unread: u64 =
            self.seen_dates.iter().filter(|(text, _)| self.request_date(text).is_none()).map(|(_, count)| count).sum();
        if unread > 0 {
            warnings.push(reason!("request_dates_invalid", count = unread).message(format!(
                "{unread} request dates are invalid, in the future, or ambiguous in day and month, so these opt-outs are \
                 dated today and keep the text in the custom field {UNREAD_DATE}; use YYYY-MM-DD"
            )));
        }
        if self.shortened > 0 {
            warnings.push(reason!("values_shortened", count = self.shortened).message(format!(
                "{} names, notes or other cells are too long and are stored shortened",
                self.shortened
            )));
        }
        let is_date = |name: &&String| {
            let is_named_so = ["date", "time", "created"].iter().any(|word| plain_name(name).contains(word));
            self.meaning(name).is_none() && (is_named_so || self.starting_with_date.contains(*name))
        };
        let has_date = !self.seen_dates.is_empty() || !self.usual.requested_at.is_empty();
        if let Some(name) = self.headers.iter().find(is_date).filter(|_| !has_date) {
            warnings.push(reason!("date_column_unused", column = name).message(format!(
                "these opt-outs are dated today; if column {name:?} has the date of the request, select it"
            )));
        }
        Ok(warnings)
    }

    /// The filled cells of a line, by field.
    fn cells<'a>(&self, line: &'a Line) -> BTreeMap<Field, (Match, &'a str)> {
        let mut cells: BTreeMap<Field, (Match, &str)> = BTreeMap::new();
        for (field, by, text) in self.filled(line) {
            if cells.get(&field).is_none_or(|(other, _)| by < *other) {
                cells.insert(field, (by, text));
            }
        }
        cells
    }

    /// Each cell of a line that has a value for a field.
    fn filled<'a>(&self, line: &'a Line) -> impl Iterator<Item = (Field, Match, &'a str)> {
        line.cells.iter().filter(|(name, text)| !name.is_empty() && !text.is_empty()).filter_map(|(name, text)| {
            let &(field, by) = self.columns.get(&plain_name(name))?;
            let is_flag = by == Match::FlagOrDate && text.bytes().filter(u8::is_ascii_digit).count() < 4;
            let is_absent = is_flag || (field == Field::RequestedAt && is_placeholder_date(text));
            (!is_absent).then(|| (field, by, original(text)))
        })
    }

    /// The request dates of a line: that of the mapped column, or else all.
    fn request_dates<'a>(&self, line: &'a Line) -> Vec<&'a str> {
        let dates = || self.filled(line).filter(|(field, ..)| *field == Field::RequestedAt);
        let is_mapped = dates().any(|(_, by, _)| by == Match::Mapped);
        let dates = dates().filter(|(_, by, _)| !is_mapped || *by == Match::Mapped);
        dates.map(|(.., text)| &text[..text.floor_char_boundary(MAX_ID_BYTES)]).collect()
    }

    /// The latest request date of a line, because it ends the most exemptions; or the text of one that cannot be read.
    fn latest_request_date<'a>(&self, line: &'a Line) -> Result<String, &'a str> {
        let later = |latest: String, text| Ok(latest.max(self.request_date(text).ok_or(text)?));
        self.request_dates(line).into_iter().try_fold(String::new(), later)
    }

    fn request_date(&self, text: &str) -> Option<String> {
        let date = self.dates.timestamp(text.trim()).ok()?.to_string();
        requested(&date, self.now_ms).is_ok().then_some(date)
    }
}

/// How much of a cell is stored. A column that is named like the field is never shortened: its row is invalid instead.
fn kept_bytes(field: Field, by: Match) -> usize {
    match (field, by) {
        (Field::RequestedAt | Field::Custom(_), _) => MAX_ID_BYTES,
        (Field::FirstName | Field::LastName, _) => MAX_TEXT,
        (_, Match::OwnName) => usize::MAX,
        (Field::AddedBy, _) => MAX_ID_BYTES,
        _ => MAX_TEXT,
    }
}
