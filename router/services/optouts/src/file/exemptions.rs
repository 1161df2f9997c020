//! Converts the records of an exemption file to grants.
//!
//! An exemption's *basis* (`ground` in the API) is a purchase, an inquiry or consent, and its *source* is the system
//! that supplied it. A file that *replaces* a source withdraws the source's exemptions that it omits.

use std::collections::BTreeSet;
use std::io::{Read, Seek};
use std::sync::Arc;

use anyhow::{Result, ensure};
use dnc_api::upload::UploadedFile;
use dnc_core::exemption::Basis;

use dnc_core::number::PhoneNumber;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_files::{Field, Layout, LineError, Record, TimeParser, is_placeholder_date, phone_numbers};
use dnc_proto::v1::{GrantExemptionRequest, StartImportRecordRequest, UploadExemptionsHeader};
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan, Zoned};
use prost::Message;

use super::for_each_record;
use super::upload::UploadTally;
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
    pub layout: Arc<Layout>,
    pub(super) record: StartImportRecordRequest,
    /// Warnings, such as about skipped rows.
    pub notes: Vec<Diagnostic>,
    /// The error that prevents importing the file. Exemptions that the file omits can still be withdrawn.
    pub error: Option<Diagnostic>,
    /// The numbers on lines that cannot be read.
    pub unreadable: BTreeSet<PhoneNumber>,
}

/// Options for parsing an exemption file.
pub struct ReadOptions {
    /// For rows that name nobody.
    pub granted_by: String,
    /// Whether invalid rows are skipped instead of rejecting the file.
    pub partial: bool,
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
    let (mut times, mut count, max) = (None, 0, options.max_rows);
    let table = for_each_record(file, &mut |record| {
        let dates = record.values().filter(|(column, _)| column.field.is_exemption_date());
        // A row has up to 5 kinds of date, but any number of columns.
        count += (record.numbers.len() * dates.clone().count().div_ceil(5)).max(1) as u64;
        ensure!(
            count <= max,
            "the file has more than {max} rows or numbers; use `dnc exempt import`, which has no limit"
        );
        let times = times.get_or_insert_with(|| record.layout.time_parser());
        dates.for_each(|(_, date)| times.observe(date));
        Ok(())
    })?
    .remove(0);
    let (times, mut notes) = (times.unwrap_or_default(), table.diagnostics());
    let (mut rows, mut unreadable, mut undated) = (Vec::new(), BTreeSet::new(), 0_u64);
    for_each_record(file, &mut |record| {
        match parse_record(&record, &times, options) {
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
            reason!("rows_without_date", count = undated).message(format!(
                "rows skipped because they have only a placeholder date, such as 1970-01-01: {undated}"
            )),
        );
    }

    let (all, conflict) = keep_latest(rows);
    let (expired, rows): (Vec<ExemptionRow>, Vec<ExemptionRow>) = all.into_iter().partition(|row| row.is_expired);
    let (count, (lines, causes)) = (tally.rejected, tally.describe_invalid());
    let is_rejected = count > 0 && (!options.partial || rows.is_empty());
    let error = is_rejected.then(|| reason!("invalid_exemption_rows", count, causes).message(lines)).or(conflict);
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

    let unbranded = rows.iter().filter(|row| row.brand().is_empty()).count();
    if unbranded > 0 && unbranded < rows.len() {
        notes.push(
            reason!("rows_without_brand", count = unbranded)
                .message(format!("rows that name no brand or seller, and count for every brand: {unbranded}")),
        );
    }
    Ok(ExemptionFile { rows, layout: table.layout, record: Default::default(), notes, error, unreadable })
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

/// Returns an exemption for each number and date of a row.
fn parse_record(record: &Record, times: &TimeParser, options: &ReadOptions) -> Result<Vec<ExemptionRow>, Diagnostic> {
    if let Some(error) = record.error {
        return Err(error.diagnostic());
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
            return Err(reason!("basis_missing").message("the date has no basis, such as purchase, inquiry or consent"));
        }
        for number in &record.numbers {
            let (phone_number, ground) = (number.to_string(), basis.into());
            let request = GrantExemptionRequest { phone_number, ground, since: since.to_string(), ..grant.clone() };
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
            ..self.extra.as_deref().unwrap_or(defaults).clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    #[derive(Clone, Default)]
    struct Job {
        replaced_source: Option<String>,
        ignored: Vec<String>,
        mappings: Vec<dnc_files::ColumnMapping>,
        basis: String,
        partial: bool,
    }

    fn try_parse(text: &str, job: &Job) -> Result<ExemptionFile> {
        let Job { replaced_source, ignored, mappings: columns, basis, partial } = job.clone();
        let (today, expiry_cutoff) = (date(2026, 6, 1), "2026-06-01T12:00:00Z".parse().unwrap());
        let options =
            ReadOptions { granted_by: "crm".into(), partial, replaced_source, today, expiry_cutoff, max_rows: 100 };
        let mut choices = dnc_files::LayoutChoices { ignored, columns, ..Default::default() };
        choices.formats.basis = basis;
        super::read(
            &mut crate::file::test_file(text, dnc_files::FileKind::Exemptions, choices),
            &options,
            &mut UploadTally::default(),
        )
    }

    #[test]
    fn each_phone_column_gets_the_exemption_and_invalid_rows_can_be_skipped() {
        let text = "Phone,Mobile,Order Date\n2015550100,2015550101,2026-05-01\n+2015550102,,2026-05-01\n,,2026-05-01\nTotal,,\n";
        assert!(read(text, &Job::default()).unwrap_err().starts_with("line 3: ambiguous plus sign"));
        assert_eq!(read(text, &Job { partial: true, ..Job::default() }).unwrap().len(), 2);
    }

    fn read(text: &str, options: &Job) -> Result<Vec<String>, String> {
        let format_row = |row: ExemptionRow| {
            let grant = row.to_request(&GrantExemptionRequest { granted_by: "crm".into(), ..Default::default() });
            [grant.phone_number, grant.ground, grant.since, grant.granted_by, grant.notes].join(" ").trim().to_owned()
        };
        let file = try_parse(text, options).map_err(|error| error.to_string())?;
        file.error.map_or_else(|| Ok(file.rows.into_iter().map(format_row).collect()), |error| Err(error.message))
    }

    #[test]
    fn latest_date_per_number_and_basis_wins_even_if_expired() {
        let replacing = Job { replaced_source: Some("shop".into()), ..Job::default() };
        let text = "phone,purchase_date,expires_at,source\n\
                    2015550100,2026-04-01,,\n2015550100,2026-05-01,,shop\n2015550100,2026-03-01,,\n\
                    2015550101,2026-04-01,,\n2015550101,2026-05-01,2026-05-20T00:00:00Z,\n";
        assert_eq!(read(text, &replacing).unwrap(), ["+12015550100 purchase 2026-05-01 crm"]);
        // Without replacing the source, an expired row would leave an earlier grant active, so it is an error.
        let error = read(text, &Job::default()).unwrap_err();
        assert!(error.starts_with("line 6: ") && error.contains("replaces its source"), "{error}");
    }

    #[test]
    fn duplicates_with_different_expiry_reject_the_file() {
        let text = "phone,purchase_date,expires_at\n2015550100,2026-05-01,2099-01-01T00:00:00Z\n\
                    2015550101,2026-05-01,\n+1 201 555 0100,2026-05-01,\n";
        let error = read(text, &Job::default()).unwrap_err();
        assert!(error.contains("lines 2 and 4"), "{error}");
    }

    #[test]
    fn possibly_truncated_last_line_rejects_the_file() {
        let text = "phone,purchase_date,expires_at\n2015550100,2026-05-01,\n2015550101,2026-05-01,";
        assert!(read(text, &Job::default()).unwrap_err().contains("line 3: the last line may be truncated"));
        assert_eq!(read(&format!("{text}\n"), &Job::default()).unwrap().len(), 2);
        assert_eq!(read("phone,purchase_date\n2015550100,2026-05-01", &Job::default()).unwrap().len(), 1);
    }

    #[test]
    fn missing_header_error_does_not_leak_personal_data() {
        for line in ["Jane Doe,2015550100,2026-05-01", "2015550100,2026-05-01", "Jane Doe,jane@example.com"] {
            let error = read(&format!("{line}\n{line}\n"), &Job::default()).unwrap_err();
            assert!(error.contains("position") && !error.contains("Jane"), "{error}");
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
        assert_eq!(read(text, &Job::default()).unwrap(), expected);
        let inquiry_options = Job { basis: "inquiry".into(), ..Job::default() };
        let text = "phone,since,ground\n2015550100,2026-05-01,\n2015550100,2026-05-01,consent\n";
        let expected = ["+12015550100 inquiry 2026-05-01 crm", "+12015550100 consent 2026-05-01 crm"];
        assert_eq!(read(text, &inquiry_options).unwrap(), expected);
    }

    #[test]
    fn unknown_column_rejects_the_file_unless_ignored() {
        for name in ["Status", "may_call", "opt-in", "last contact date", "Spouse Phone"] {
            let text = format!("phone,purchase_date,{name}\n2015550100,2026-05-01,yes\n");
            let error = read(&text, &Job::default()).unwrap_err();
            assert!(error.contains(name) && error.contains("ignore each"), "{error}");
            let ignoring = Job { ignored: vec![name.to_uppercase()], ..Job::default() };
            assert_eq!(read(&text, &ignoring).unwrap().len(), 1);
        }
        let misspelled = Job { ignored: vec!["notse".into()], ..Job::default() };
        assert!(read("phone,purchase_date,notes\n2015550100,2026-05-01,\n", &misspelled).is_err());
        for header in [
            "phone",
            "purchase_date,notes",
            "phone,phone_number,consent_date",
            "phone,since,since",
            "phone,ground,purchase_date",
            "2015550100,2026-05-01",
        ] {
            let error = read(&format!("{header}\n"), &Job::default()).unwrap_err();
            assert!(!error.contains("5550100"), "{error}");
        }
    }

    #[test]
    fn crm_export_is_parsed_and_placeholder_dates_are_skipped() {
        let text = "Customers\n\nName,Email,Mobile,Last Purchase Date\nAda,,2015550100,4/25/2026 9:00 AM\n\
                    Bo,,2015550101,5/3/2026 9:00 AM\nCy,,2015550102,1/1/1900\n";
        let expected = ["+12015550100 purchase 2026-04-25 crm", "+12015550101 purchase 2026-05-03 crm"];
        assert_eq!(read(text, &Job::default()).unwrap(), expected);
        let error = read("phone,purchase_date,Status,Opt in\n", &Job::default()).unwrap_err();
        assert!(error.contains("\"Status\", \"Opt in\""), "{error}");
    }

    #[test]
    fn mapped_columns_are_read() {
        let text = "Primary,Closed\n2015550100,2026-05-01\n";
        assert!(read(text, &Job::default()).unwrap_err().contains("which column has the phone number"));
        let mappings = ["phone_number=primary", "purchase_date=Closed"].map(|text| text.parse().unwrap()).into();
        assert_eq!(read(text, &Job { mappings, ..Job::default() }).unwrap(), ["+12015550100 purchase 2026-05-01 crm"]);
    }

    fn parse_file(text: &str, options: &Job) -> ExemptionFile {
        try_parse(text, options).unwrap()
    }

    #[test]
    fn company_column_in_consent_file_must_be_mapped_or_ignored() {
        let text = "phone,consent_date,Company\n2015550100,2026-05-01,Acme\n";
        let error = read(text, &Job::default()).unwrap_err();
        assert!(
            error.contains("unknown column \"Company\": every row") && error.contains("read it as the brand"),
            "{error}"
        );
        assert!(read("phone,since,basis,Company Name\n2015550100,2026-05-01,consent,Acme\n", &Job::default()).is_err());
        let mapped = Job { mappings: vec!["brand=Company".parse().unwrap()], ..Job::default() };
        assert_eq!(parse_file(text, &mapped).rows[0].brand(), "Acme");
        assert_eq!(parse_file(text, &Job { ignored: vec!["company".into()], ..Job::default() }).rows[0].brand(), "");
        let both = "phone,consent_date,Company,Seller\n2015550100,2026-05-01,Acme,Apex\n";
        assert_eq!(parse_file(both, &Job::default()).rows[0].brand(), "Apex");
    }

    #[test]
    fn a_seller_name_or_brand_name_column_is_the_brand() {
        for name in ["Seller Name", "Brand Name"] {
            let file = parse_file(&format!("Phone,{name},Consent Date\n2015550100,Acme,2026-05-01\n"), &Job::default());
            assert_eq!((file.rows[0].brand(), file.layout.meanings()[1].1.as_str()), ("Acme", "brand"));
        }
        assert!(
            read("Phone,Brand,Seller Name,Consent Date\n", &Job::default())
                .unwrap_err()
                .contains("more than one brand")
        );
    }

    #[test]
    fn any_unknown_column_may_be_the_brand_unless_the_file_has_one() {
        let is_advised = |header: &str| read(header, &Job::default()).unwrap_err().contains("read it as the brand");
        assert!(is_advised("Phone,Advertiser,Consent Date\n"));
        assert!(is_advised("Phone,Advertiser,Signed\n"));
        assert!(!is_advised("Phone,Advertiser,Brand,Consent Date\n"));
    }

    #[test]
    fn possibly_missing_brand_produces_a_warning() {
        let notes = |text: &str| dnc_diagnostic::messages(&parse_file(text, &Job::default()).notes).concat();
        assert!(notes("phone,purchase_date,Company\n2015550100,2026-05-01,Acme\n").contains("\"Company\" is not used"));
        let partly_branded = "phone,consent_date,Seller\n2015550100,2026-05-01,Acme\n2015550101,2026-05-01,\n";
        assert!(notes(partly_branded).contains("name no brand or seller, and count for every brand: 1"));
    }

    #[test]
    fn header_only_file_is_valid_unless_it_replaces_a_source() {
        assert_eq!(read("phone,purchase_date\n", &Job::default()), Ok(Vec::new()));
        assert!(
            read("phone,purchase_date\n", &Job { replaced_source: Some("shop".into()), ..Job::default() }).is_err()
        );
    }

    #[test]
    fn invalid_line_rejects_the_file_with_its_line_number() {
        for line in [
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
        ] {
            let text = format!("phone,purchase_date,expires_at,\n2015550102,2026-05-01,,\n\n{line}\n");
            let error = read(&text, &Job::default()).expect_err(line);
            assert!(error.starts_with("line 4: "), "{line}: {error}");
        }
        let other = Job { replaced_source: Some("shop".into()), ..Job::default() };
        assert!(read("phone,purchase_date,source\n2015550100,2026-05-01,fair\n", &other).is_err());
        assert!(read("phone,purchase_date,source\n2015550100,2026-05-01,shop\n", &other).is_ok());
    }
}
