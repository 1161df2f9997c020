//! Converts the records of an exemption file to grants.
//!
//! An exemption's *basis* (`ground` in the API) is a purchase, an inquiry or consent, and its *source* is the system
//! that supplied it. A file that *replaces* a source withdraws the source's exemptions that it omits.

use std::collections::BTreeSet;
use std::io::{Read, Seek};
use std::sync::Arc;

use dnc_api::upload::UploadedFile;
use dnc_core::base::failure::MAX_ID_BYTES;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::{Basis, excludes_marketing, is_same_source};
use dnc_core::policy::RelationshipMonths;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_files::{Field, FileDates, Layout, LineError, Record, TimeParser, is_placeholder_date, phone_numbers};
use dnc_optouts::exempt::check_exemption;
use dnc_proto::v1::{ConsentRefusal, GrantExemptionRequest, StartImportRecordRequest, UploadExemptionsHeader};
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan, Zoned};
use prost::Message;

use super::for_each_record;
use super::upload::UploadTally;
use crate::error::{Error, Result};
use crate::notes::ConsentNotes;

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
    /// The rows that say no, and the columns in which they do.
    pub refusals: Vec<ConsentRefusal>,
    pub(super) refusing_columns: BTreeSet<String>,
    pub layout: Arc<Layout>,
    pub(super) record: StartImportRecordRequest,
    /// Warnings, such as about skipped rows.
    pub notes: Vec<Diagnostic>,
    /// The error that prevents importing the file. Exemptions that the file omits can still be withdrawn.
    pub error: Option<Diagnostic>,
    /// The notes that a person must read.
    pub(super) unread_notes: Option<ConsentNotes>,
    /// The numbers whose only consents were skipped for their status.
    pub(super) skipped_consents: BTreeSet<PhoneNumber>,
    /// The numbers on lines that cannot be read.
    pub unreadable: BTreeSet<PhoneNumber>,
}

/// Options for parsing an exemption file.
pub struct ReadOptions {
    /// For rows that name nobody.
    pub granted_by: String,
    /// Whether invalid rows are skipped instead of rejecting the file.
    pub partial: bool,
    pub source: String,
    /// The source that the file replaces, if any. Rows may not specify another one.
    pub replaced_source: Option<String>,
    /// The latest accepted date. An exemption with a later date would not be blocked by an opt-out made today.
    pub today: Date,
    /// Rows that expire at or before this time are treated as expired.
    pub expiry_cutoff: Timestamp,

    /// The row limit. All rows are kept in memory.
    pub max_rows: u64,
}

impl ReadOptions {
    pub fn new(job: &UploadExemptionsHeader, now: &Zoned, max_rows: u64) -> Self {
        Self {
            granted_by: job.granted_by.clone(),
            partial: job.partial,
            source: job.source.clone(),
            replaced_source: job.replace.then(|| job.source.clone()),
            today: now.date().max(now.with_time_zone(TimeZone::UTC).date()),
            // Writing all rows can take up to an hour.
            expiry_cutoff: now.timestamp() + 1.hour(),
            max_rows,
        }
    }
}

/// Parses a whole file, and counts its invalid rows in `tally`.
pub fn read(
    file: &mut UploadedFile<impl Read + Seek>,
    options: &ReadOptions,
    tally: &mut UploadTally,
) -> Result<ExemptionFile> {
    // The first pass infers the order of day and month.
    let (mut file_dates, mut count, max) = (FileDates::default(), 0, options.max_rows);
    let table = for_each_record(file, &mut |record| {
        let dates = record.values().filter(|(column, _)| column.field.is_exemption_date());
        // A row has up to 5 kinds of date, but any number of columns.
        count += (record.numbers.len() * dates.count().div_ceil(5)
            + record.refusal.as_ref().map_or(0, |refusal| refusal.numbers.len()))
        .max(1) as u64;
        if count > max {
            let message =
                format!("the file has more than {max} rows or numbers; use `dnc exempt import`, which has no limit");
            return Err(Error::too_many_rows(message));
        }
        file_dates.observe(&record);
        Ok(())
    })?
    .remove(0);
    if options.replaced_source.is_some() && table.layout.select(Field::is_exemption_date).is_empty() {
        let message = "this file has only refusals, so it cannot replace a source; import it without replacing";
        // Reference: The file has only refusals, so it cannot replace a source; import it without replacing.
        return Err(reason!("refusals_cannot_replace").message(message).into());
    }
    let (times, warning) = file_dates.settle(&table.layout);
    let unread_notes = ConsentNotes::of(&table, &options.source, &file.read_options.layout.saved);
    let mut notes = Vec::from_iter(table.diagnostics().into_iter().chain(warning));
    if crate::notes::undecided(&table, &options.source, &file.read_options.layout.saved).next().is_none() {
        notes.retain(|note| note.code != "notes_unread");
    }
    let (mut rows, mut unreadable, mut undated) = (Vec::new(), BTreeSet::new(), 0_u64);
    let (mut refusals, mut refusing_columns) = (Vec::new(), BTreeSet::new());
    for_each_record(file, &mut |record| {
        refusals.extend(parse_refusals(&record, &times, options.today));
        refusing_columns.extend(record.refusal.as_ref().map(|refusal| refusal.column.clone()));
        match parse_record(&record, &times, options) {
            _ if record.numbers.is_empty() && record.error.is_none() => {}
            Ok(parsed) if parsed.is_empty() => undated += 1,
            Ok(parsed) => rows.extend(parsed),
            Err(error) => {
                unreadable.extend(
                    record.cells.iter().flat_map(|cell| phone_numbers(cell)).flatten().chain(record.numbers.clone()),
                );
                tally.add_invalid(&record, error);
            }
        }
        Ok(())
    })?;
    if undated > 0 {
        notes.push(
            // Reference: Rows that have no date, or only a placeholder such as 1970-01-01, were skipped.
            reason!("rows_without_date", count = undated).info(format!(
                "rows skipped because they have no date, or only a placeholder such as 1970-01-01: {undated}"
            )),
        );
    }

    let (all, conflict) = keep_latest(rows);
    let (expired, rows): (Vec<ExemptionRow>, Vec<ExemptionRow>) = all.into_iter().partition(|row| row.is_expired);
    let (count, (lines, causes)) = (tally.rejected, tally.describe_invalid());
    let is_rejected = count > 0 && (!options.partial || (rows.is_empty() && refusals.is_empty()));
    // Reference: The exemption file has invalid rows, so it was rejected; fix them, or choose to skip them.
    let error = is_rejected.then(|| reason!("invalid_exemption_rows", count, causes).message(lines)).or(conflict);
    // A file with only a header is valid (no new exemptions), unless it would withdraw all of a source's exemptions.
    let may_be_empty = options.replaced_source.is_none() && undated == 0;
    let error = error.or_else(|| {
        (rows.is_empty() && refusals.is_empty() && !may_be_empty)
            .then(|| reason!("file_empty").message("the file contains no active exemptions"))
    });
    if !expired.is_empty() {
        notes.push(
            // Reference: Some rows have already expired, and are treated as absent.
            reason!("rows_expired", count = expired.len())
                .info(format!("rows that have expired and are treated as absent: {}", expired.len())),
        );
    }

    let RelationshipMonths { purchase, inquiry } = RelationshipMonths::default();
    let has_lapsed = |row: &&ExemptionRow| {
        let months = if row.basis == Basis::Purchase { purchase } else { inquiry };
        !row.basis.is_consent() && row.since.saturating_add(i64::from(months).months()) <= options.today
    };
    if let count @ 1.. = rows.iter().filter(has_lapsed).count() {
        // Reference: Some purchases or inquiries are too old to override the National DNC Registry.
        notes.push(reason!("relationships_lapsed", count).info(format!(
            "purchases older than {purchase} months and inquiries older than {inquiry}, which do not override the National DNC Registry: {count}"
        )));
    }
    let is_unclear = |row: &&ExemptionRow| {
        let purpose = row.field(|extra| &extra.purpose).to_lowercase();
        row.basis.is_consent() && !purpose.is_empty() && !purpose.contains("marketing") && !excludes_marketing(&purpose)
    };
    if let count @ 1.. = rows.iter().filter(is_unclear).count() {
        // Reference: The purpose of some consents is read as what may be marketed; write `informational` for those that
        // allow no marketing.
        notes.push(reason!("purpose_read_as_marketing", count).warning(format!(
            "consents whose purpose is read as the goods or services that may be marketed: {count}; write informational for those that allow no marketing"
        )));
    }
    let unbranded = rows.iter().filter(|row| row.brand().is_empty()).count();
    if unbranded > 0 && unbranded < rows.len() {
        notes.push(
            // Reference: Some rows name no brand or seller, and count for every brand.
            reason!("rows_without_brand", count = unbranded)
                .warning(format!("rows that name no brand or seller, and count for every brand: {unbranded}")),
        );
    }
    let mut skipped_consents: BTreeSet<PhoneNumber> = table.skipped_consents.into_iter().collect();
    for row in &rows {
        skipped_consents.remove(&row.number);
    }
    Ok(ExemptionFile {
        skipped_consents,
        rows,
        refusals,
        refusing_columns,
        layout: table.layout,
        record: Default::default(),
        notes,
        error,
        unread_notes,
        unreadable,
    })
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
        // Reference: Two rows are duplicates with different expiration times; delete one.
        reason!("conflicting_rows", line = first, other_line = second)
            .message(format!("lines {first} and {second} are duplicates with different expires_at; delete one"))
    };
    (rows, conflicting_lines.map(conflict))
}

/// A date or brand that cannot be used is left out, so that the refusal counts from today and for every brand.
fn parse_refusals(record: &Record, times: &TimeParser, today: Date) -> Vec<ConsentRefusal> {
    let Some(refusal) = &record.refusal else { return Vec::new() };
    let dates: Option<Vec<Date>> =
        refusal.dates.iter().map(|date| times.day(date).ok().filter(|date| *date <= today)).collect();
    let date = dates.into_iter().flatten().max().map(|date| date.to_string()).unwrap_or_default();
    let brand = Some(record.get(Field::Brand)).filter(|brand| brand.len() <= MAX_ID_BYTES).unwrap_or_default();
    let numbers = refusal.numbers.iter().filter(|number| PhoneNumber::from_u64_strict(number.to_u64()).is_ok());
    numbers
        .map(|number| ConsentRefusal {
            phone_number: number.to_string(),
            date: date.clone(),
            brand: brand.into(),
            do_not_call: refusal.is_do_not_call,
        })
        .collect()
}

/// Returns an exemption for each number and date of a row.
fn parse_record(record: &Record, times: &TimeParser, options: &ReadOptions) -> Result<Vec<ExemptionRow>, Diagnostic> {
    if let Some(error) = record.problem() {
        return Err(error);
    }
    let value = |field| record.get(field).to_owned();
    let mut grant = GrantExemptionRequest {
        expires_at: value(Field::ExpiresAt),
        proof: value(Field::Proof),
        proof_sha256: value(Field::ProofSha256),
        consumer_name: value(Field::ConsumerName),
        purpose: value(Field::ConsentPurpose),
        consent_request: value(Field::ConsentRequest),
        brand: value(Field::Brand),
        notes: value(Field::Notes),
        granted_by: value(Field::GrantedBy),
        source: value(Field::Source),
        // Reference: A value in the row is not valid for its field, and the message names it.
        open_contract: record
            .is_yes(Field::OpenContract)
            .ok_or_else(|| reason!("invalid_row").message("open_contract must be yes or no"))?,
        ..Default::default()
    };
    if let Ok(time) = times.timestamp(&grant.expires_at) {
        grant.expires_at = time.to_string();
    }
    let own_basis = record.get(Field::Basis).to_lowercase().replace([' ', '-'], "_");
    let basis_of = |field| match field {
        Field::PurchaseDate => Some(Basis::Purchase.as_str()),
        Field::InquiryDate => Some(Basis::Inquiry.as_str()),
        Field::ConsentDate => Some(Basis::WrittenConsent.as_str()),
        Field::ExpressConsentDate => Some(Basis::ExpressConsent.as_str()),
        Field::Since if own_basis.is_empty() => Some(record.layout.formats.basis.as_str()),
        Field::Since => Some(own_basis.as_str()),
        _ => None,
    };
    let dates = Vec::from_iter(record.values().filter_map(|(column, date)| Some((basis_of(column.field)?, date))));
    // A customer list also has people who have not bought yet, but a row with a basis or an expiry must have a date.
    if dates.is_empty() && !(own_basis.is_empty() && grant.expires_at.is_empty()) {
        // Reference: The row has no date of a purchase, inquiry or consent.
        return Err(reason!("date_missing").message("the date is missing"));
    }
    if let Some(replaced_source) = &options.replaced_source {
        let source = std::mem::take(&mut grant.source);
        if !source.is_empty() && !is_same_source(&source, replaced_source) {
            // Reference: The row names a different source than the one being replaced.
            return Err(reason!("other_source").message(format!(
                "the source column must be empty or {replaced_source:?}, the source being replaced"
            )));
        }
    }
    let is_expired = grant.expires_at.parse::<Timestamp>().is_ok_and(|expiry| expiry <= options.expiry_cutoff);
    if is_expired && options.replaced_source.is_none() {
        // Reference: The row's expiration time is past or within 1 hour; to end an exemption, revoke it instead.
        return Err(reason!("exemption_expired").message(
            "expires_at is past or within 1 hour; to end an existing exemption, revoke it, or import a file that \
             replaces its source",
        ));
    }

    let has_extra = grant != GrantExemptionRequest::default();
    if grant.granted_by.is_empty() {
        grant.granted_by.clone_from(&options.granted_by);
    }
    let extra = has_extra.then(|| Arc::new(grant.clone()));
    let mut rows = Vec::new();
    if is_expired {
        grant.expires_at.clear();
    }
    for (basis, since) in dates.into_iter().filter(|(_, since)| !is_placeholder_date(since)) {
        let since = times.day(since).map_err(|error| match error {
            LineError::DayOrMonth => reason!("ambiguous_date").message("ambiguous day and month: use YYYY-MM-DD"),
            _ => reason!("invalid_date").message("invalid date: use YYYY-MM-DD"),
        })?;
        if since > options.today {
            return Err(reason!("date_in_future").message("the date is in the future"));
        }
        if basis.is_empty() {
            // Reference: The row's date has no basis, such as purchase, inquiry or consent.
            return Err(reason!("basis_missing").message("the date has no basis, such as purchase, inquiry or consent"));
        }
        for number in &record.numbers {
            let (phone_number, ground) = (number.to_string(), basis.into());
            let request = GrantExemptionRequest {
                phone_number,
                ground,
                since: since.to_string(),
                open_contract: false,
                ..grant.clone()
            };
            let (number, basis) = check_exemption(request).map_err(|error| error.diagnostic())?;
            rows.push(ExemptionRow { line: record.line, number, basis, since, is_expired, extra: extra.clone() });
        }
    }
    Ok(rows)
}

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
            open_contract: self.basis == Basis::Purchase
                && self.extra.as_ref().is_some_and(|extra| extra.open_contract),
            ..self.extra.as_deref().unwrap_or(defaults).clone()
        }
    }
}

#[cfg(test)]
mod tests;
