//! The rows of an exemption file. Anything that is not understood rejects the file, because a row that was meant to bar a
//! number must not exempt it.

use std::collections::BTreeSet;
use std::io::{Read, Seek};

use anyhow::{Context, Result, anyhow, ensure};
use dnc_core::exemption::Ground;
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
use super::{ColumnMapping, MAX_DATES, NAMED, RejectTable};
use crate::exempt::check_exemption;

/// One exemption that a file says.
pub struct Row {
    /// Its first line in the file, counted from 1.
    pub line: u64,
    pub(super) number: PhoneNumber,
    pub(super) ground: Ground,
    pub(super) since: Date,
    /// Its time is over: it stands for no exemption.
    has_ended: bool,
    /// Where the row says more than its number and day.
    said: Option<Box<GrantExemptionRequest>>,
}

/// What a file says.
pub struct Contents {
    /// One for each number, ground and source.
    pub rows: Vec<Row>,
    /// The first invalid lines, and why.
    pub first_invalid: Vec<(u64, Diagnostic)>,
    /// Each column's name and meaning.
    pub columns: Vec<(String, String)>,
    /// What was skipped, and why.
    pub notes: Vec<Diagnostic>,
    /// Why the file cannot be imported. Its withdrawals can still be applied.
    pub fault: Option<Diagnostic>,
    /// The numbers on lines that cannot be read.
    pub unreadable: BTreeSet<PhoneNumber>,
}

/// What a file is read by.
pub struct ReadOptions {
    /// What the flags say of each exemption.
    pub usual: GrantExemptionRequest,
    /// Columns that somebody has looked at.
    pub ignored: Vec<String>,
    /// The only source that rows may name.
    pub only: Option<String>,
    /// A later day is in the future: an opt-out of today would not bar it.
    pub today: Date,
    /// Nothing that ends before this begins any more.
    pub begins: Timestamp,
    /// Columns that are read as a field of another name.
    pub mappings: Vec<ColumnMapping>,
    /// The default country and the limits.
    pub reading: Options,
    /// The most lines, which are all kept in memory.
    pub max_rows: u64,
}

impl ReadOptions {
    /// Reads a file at this time, with the default country and without a limit. `only` is the source that it replaces.
    pub fn new(usual: GrantExemptionRequest, only: Option<String>, now: &Zoned) -> Self {
        Self {
            usual,
            ignored: Vec::new(),
            only,
            today: now.date().max(now.with_time_zone(TimeZone::UTC).date()),
            // It may take this long until the last row is written.
            begins: now.timestamp() + 1.hour(),
            mappings: Vec::new(),
            reading: Options::default(),
            max_rows: u64::MAX,
        }
    }
}

/// What a first pass over a file finds.
struct Layout {
    names: Vec<String>,
    columns: Vec<Column>,
    dates: Dates,
    options: Options,
    notes: Vec<String>,
}

/// Reads the header, and infers how the file writes its dates.
fn layout(name: &str, input: impl Read + Seek, asked: &ReadOptions) -> Result<Layout> {
    let (options, mut lines) = (asked.reading.clone(), 0);
    let mut header: Option<Result<(Vec<Column>, Vec<String>)>> = None;
    let mut dates: BTreeSet<String> = BTreeSet::new();
    let notes = table(name, input, &options, &mut |_, cells| {
        lines += u64::from(header.is_some());
        if header.is_none() {
            header = Some(cells.map_err(|why| anyhow!(why)).and_then(|names| Ok((columns::of(&names, asked)?, names))));
        } else if let (Some(Ok((columns, _))), Ok(cells)) = (&header, cells) {
            for (column, cell) in columns.iter().zip(cells) {
                let is_date = matches!(column, Column::Day(_) | Column::Since) && !is_placeholder_date(&cell);
                if is_date && dates.len() < MAX_DATES {
                    dates.insert(cell);
                }
            }
        }
    })?;
    let (columns, names) = header.context("the file is empty")??;
    let max = asked.max_rows;
    ensure!(lines <= max, "the file has more than {max} rows; use `dnc exempt import`, which has no limit");
    Ok(Layout { names, columns, dates: Dates::of(dates.iter().map(String::as_bytes)), options, notes })
}

/// Reads a whole file, or says what is wrong with it.
pub fn read(
    name: &str,
    mut input: impl Read + Seek,
    asked: &ReadOptions,
    rejects: &mut RejectTable,
) -> Result<Contents> {
    let layout = layout(name, &mut input, asked)?;
    input.rewind().context("an exemption file is read twice, so it cannot be a pipe")?;
    let (mut rows, mut bad, mut first_invalid, mut notes) =
        (Vec::new(), 0_u64, Vec::new(), dnc_files::reading_notes(layout.notes.clone()));
    let (mut unreadable, mut is_header, mut undated) = (BTreeSet::new(), true, 0_u64);
    table(name, input, &layout.options, &mut |line, cells| {
        if std::mem::take(&mut is_header) {
            return;
        }
        let before = rows.len();
        let done = match &cells {
            Ok(cells) => exemptions(line, &layout, cells, asked, &mut rows),
            Err(why) => Err(why.diagnostic()),
        };
        let Err(why) = done else {
            undated += u64::from(rows.len() == before);
            return;
        };
        let cells = cells.unwrap_or_default();
        unreadable.extend(
            cells.iter().filter_map(|cell| layout.number(cell).and_then(|text| PhoneNumber::parse(&text).ok())),
        );
        bad += 1;
        if first_invalid.len() < NAMED {
            first_invalid.push((line, why.clone()));
        }
        let why = format!("line {line}: {why}");
        let cell = |at: usize| cells.get(at).map_or("", String::as_str);
        rejects.add(layout.names.iter().enumerate().map(|(at, name)| (name.as_str(), cell(at))), &why);
    })?;
    if undated > 0 {
        notes.push(reason!("rows_without_date", count = undated).message(format!(
            "rows that exempt nobody because they have only a placeholder date, such as 1970-01-01: {undated}"
        )));
    }
    let named: Vec<String> = first_invalid.iter().map(|(line, why)| format!("line {line}: {why}")).collect();
    let more = if bad > NAMED as u64 { format!("; and {} more", bad - NAMED as u64) } else { String::new() };
    let (all, conflict) = latest(rows);
    let (over, rows): (Vec<Row>, Vec<Row>) = all.into_iter().partition(|row| row.has_ended);
    let fault = (bad > 0)
        .then(|| {
            let causes = dnc_diagnostic::distinct(first_invalid.iter().map(|(_, why)| &why.code));
            reason!("invalid_exemption_rows", count = bad, causes).message(format!("{}{more}", named.join("; ")))
        })
        .or(conflict);
    // A header without rows is a quiet day, unless it would withdraw everything.
    let is_quiet = asked.only.is_none() && undated == 0;
    let fault = fault.or_else(|| {
        (rows.is_empty() && !is_quiet).then(|| reason!("file_empty").message("the file contains no active exemptions"))
    });
    if !over.is_empty() {
        notes.push(
            reason!("rows_expired", count = over.len())
                .message(format!("rows that have expired and are treated as absent: {}", over.len())),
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
    let named = layout.names.into_iter().zip(layout.columns).filter(|(name, _)| !name.is_empty());
    let columns = named.map(|(name, column)| (name, column.meaning().to_owned())).collect();
    Ok(Contents { rows, first_invalid, columns, notes, fault, unreadable })
}

/// Of several days for one number, ground and source the latest, as the cluster keeps them; and a fault if two conflict.
fn latest(mut rows: Vec<Row>) -> (Vec<Row>, Option<Diagnostic>) {
    rows.sort_by(|one, other| one.about().cmp(&other.about()).then(other.since.cmp(&one.since)));
    let mut doubtful = None;
    rows.dedup_by(|row, latest| {
        let is_same = row.about() == latest.about();
        if is_same
            && row.since == latest.since
            && row.field(|said| &said.expires_at) != latest.field(|said| &said.expires_at)
        {
            doubtful.get_or_insert((latest.line, row.line));
        }
        is_same
    });
    rows.sort_by_key(|row| row.line);
    let conflict = |(one, other)| {
        reason!("conflicting_rows", line = one, other_line = other)
            .message(format!("lines {one} and {other} are duplicates with different expires_at; delete one"))
    };
    (rows, doubtful.map(conflict))
}

/// Adds the exemptions of a row: one for each day that it has.
fn exemptions(
    line: u64,
    layout: &Layout,
    cells: &[String],
    asked: &ReadOptions,
    rows: &mut Vec<Row>,
) -> Result<(), Diagnostic> {
    let (mut one, mut days) = (GrantExemptionRequest::default(), Vec::new());
    for (column, cell) in layout.columns.iter().zip(cells).filter(|(_, cell)| !cell.is_empty()) {
        match column {
            Column::Phone => {
                one.phone_number = layout
                    .number(cell)
                    .ok_or_else(|| reason!("invalid_number").message("not a valid number of the default country"))?
            }
            Column::Since => original(cell).clone_into(&mut one.since),
            Column::Basis => one.ground = cell.to_lowercase().replace([' ', '-'], "_"),
            Column::Field(_, field) => original(cell).clone_into(field(&mut one)),
            Column::Day(ground) => days.push((ground.as_str().to_owned(), cell.clone())),
            Column::Ignored | Column::Company => {}
            Column::Nameless => {
                return Err(reason!("header_missing").message("a value is in a column that has no header"));
            }
        }
    }
    let usual = &asked.usual;
    let (ground, since) = (std::mem::take(&mut one.ground), std::mem::take(&mut one.since));
    if !since.is_empty() {
        days.push((if ground.is_empty() { usual.ground.clone() } else { ground }, since));
    }
    if days.is_empty() {
        return Err(reason!("date_missing").message("the date is missing"));
    }
    if let Some(only) = &asked.only {
        let source = std::mem::take(&mut one.source);
        if !source.is_empty() && source != *only {
            return Err(reason!("other_source")
                .message(format!("the source column must be empty or {only:?}, the source being replaced")));
        }
    }
    let has_ended = one.expires_at.parse::<Timestamp>().is_ok_and(|end| end <= asked.begins);
    if has_ended && asked.only.is_none() {
        return Err(reason!("exemption_expired").message(
            "expires_at is past or within 1 hour; to end an existing exemption, revoke it, or import a file that \
             replaces its source",
        ));
    }
    let number = std::mem::take(&mut one.phone_number);
    let says_more = one != GrantExemptionRequest::default();
    if one.granted_by.is_empty() {
        one.granted_by.clone_from(&usual.granted_by);
    }
    for (ground, since) in days {
        if is_placeholder_date(&since) {
            continue;
        }
        let since = layout.dates.day(&since).map_err(|why| match why {
            LineError::DayOrMonth => reason!("ambiguous_date").message("ambiguous day and month: use YYYY-MM-DD"),
            _ => reason!("invalid_date").message("invalid date: use YYYY-MM-DD"),
        })?;
        if since > asked.today {
            return Err(reason!("date_in_future").message("the date is in the future"));
        }
        if ground.is_empty() {
            return Err(reason!("basis_missing").message("the date has no basis, such as purchase, inquiry or consent"));
        }
        let mut whole =
            GrantExemptionRequest { phone_number: number.clone(), ground, since: since.to_string(), ..one.clone() };
        if has_ended {
            whole.expires_at.clear();
        }
        let (number, ground) = check_exemption(whole).map_err(|why| why.diagnostic())?;
        rows.push(Row { line, number, ground, since, has_ended, said: says_more.then(|| Box::new(one.clone())) });
    }
    Ok(())
}

// === impl Layout ===

impl Layout {
    /// A phone cell as the API takes it, which assumes North America.
    fn number(&self, cell: &str) -> Option<String> {
        match self.options.default_country {
            1 => Some(original(cell).to_owned()),
            _ => phone_number(original(cell), &self.options).map(|number| number.to_string()),
        }
    }
}

// === impl Row ===

impl Row {
    /// Of one of these the cluster keeps one exemption.
    fn about(&self) -> (PhoneNumber, Ground, &str, &str) {
        (self.number, self.ground, self.field(|said| &said.source), self.brand())
    }

    pub(super) fn brand(&self) -> &str {
        self.field(|said| &said.brand).trim()
    }

    /// What the row says in a field; nothing if it is as usual.
    fn field(&self, of: impl Fn(&GrantExemptionRequest) -> &String) -> &str {
        self.said.as_deref().map_or("", |said| of(said).as_str())
    }

    /// Of its request, but for number and day.
    pub fn bytes(&self, usual: &GrantExemptionRequest) -> usize {
        self.said.as_deref().unwrap_or(usual).encoded_len()
    }

    /// The exemption; what the row does not say is as usual.
    pub fn request(&self, usual: &GrantExemptionRequest) -> GrantExemptionRequest {
        GrantExemptionRequest {
            phone_number: self.number.to_string(),
            ground: self.ground.as_str().into(),
            since: self.since.to_string(),
            ..self.said.as_deref().unwrap_or(usual).clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    fn asked() -> ReadOptions {
        let usual = GrantExemptionRequest { granted_by: "crm".into(), ..GrantExemptionRequest::default() };
        let begins = "2026-06-01T12:00:00Z".parse().unwrap();
        ReadOptions {
            usual,
            ignored: Vec::new(),
            only: None,
            today: date(2026, 6, 1),
            begins,
            mappings: Vec::new(),
            reading: Options::default(),
            max_rows: 100,
        }
    }

    fn read(text: &str, asked: &ReadOptions) -> Result<Vec<String>, String> {
        let shown = |row: Row| {
            let one = row.request(&asked.usual);
            [one.phone_number, one.ground, one.since, one.granted_by, one.notes].join(" ").trim().to_owned()
        };
        let said = super::read("customers.csv", std::io::Cursor::new(text), asked, &mut RejectTable::new(0))
            .map_err(|why| why.to_string())?;
        said.fault.map_or_else(|| Ok(said.rows.into_iter().map(shown).collect()), |fault| Err(fault.message))
    }

    #[test]
    fn of_one_number_and_ground_the_latest_day_counts_even_if_it_has_ended() {
        let replacing = ReadOptions { only: Some("shop".into()), ..asked() };
        let text = "phone,purchase_date,expires_at,source\n\
                    2015550100,2026-04-01,,\n2015550100,2026-05-01,,shop\n2015550100,2026-03-01,,\n\
                    2015550101,2026-04-01,,\n2015550101,2026-05-01,2026-05-20T00:00:00Z,\n";
        assert_eq!(read(text, &replacing).unwrap(), ["+12015550100 purchase 2026-05-01 crm"]);
        // Nothing would end what was said before.
        let why = read(text, &asked()).unwrap_err();
        assert!(why.starts_with("line 6: ") && why.contains("replaces its source"), "{why}");
    }

    #[test]
    fn rows_that_differ_in_their_end_alone_refuse_the_file() {
        let text = "phone,purchase_date,expires_at\n2015550100,2026-05-01,2099-01-01T00:00:00Z\n\
                    2015550101,2026-05-01,\n+1 201 555 0100,2026-05-01,\n";
        let why = read(text, &asked()).unwrap_err();
        assert!(why.contains("lines 2 and 4"), "{why}");
    }

    #[test]
    fn a_last_line_that_may_have_lost_its_end_date_refuses_the_file() {
        let text = "phone,purchase_date,expires_at\n2015550100,2026-05-01,\n2015550101,2026-05-01,";
        assert!(read(text, &asked()).unwrap_err().contains("line 3: the last line may be truncated"));
        assert_eq!(read(&format!("{text}\n"), &asked()).unwrap().len(), 2);
        assert_eq!(read("phone,purchase_date\n2015550100,2026-05-01", &asked()).unwrap().len(), 1);
    }

    #[test]
    fn a_file_without_names_of_columns_shows_none_of_people() {
        for line in ["Jane Doe,2015550100,2026-05-01", "2015550100,2026-05-01", "Jane Doe,jane@example.com"] {
            let why = read(&format!("{line}\n{line}\n"), &asked()).unwrap_err();
            assert!(why.contains("the first line must name the columns") && !why.contains("Jane"), "{why}");
        }
    }

    #[test]
    fn each_day_exempts_its_number_for_the_ground_that_its_column_names() {
        let text = "Phone Number;Purchase-Date;inquiry_date;NOTES;granted by;\n(201) 555-0100;2026-05-01;;vip;;\n;;;;;\n\
                    +12015550101;2026-05-02T00:00:00Z;2026-06-01;;agent;\n";
        let expected = [
            "+12015550100 purchase 2026-05-01 crm vip",
            "+12015550101 purchase 2026-05-02 agent",
            "+12015550101 inquiry 2026-06-01 agent",
        ];
        assert_eq!(read(text, &asked()).unwrap(), expected);
        let mut of_inquiries = asked();
        of_inquiries.usual.ground = "inquiry".into();
        let text = "phone,since,ground\n2015550100,2026-05-01,\n2015550100,2026-05-01,consent\n";
        let expected = ["+12015550100 inquiry 2026-05-01 crm", "+12015550100 consent 2026-05-01 crm"];
        assert_eq!(read(text, &of_inquiries).unwrap(), expected);
    }

    #[test]
    fn a_column_by_any_other_name_refuses_the_file_unless_somebody_names_it() {
        for name in ["Status", "may_call", "opt-in", "last contact date", "mobile", "phone 2"] {
            let text = format!("phone,purchase_date,{name}\n2015550100,2026-05-01,yes\n");
            let why = read(&text, &asked()).unwrap_err();
            assert!(why.contains(name) && why.contains("ignore each"), "{why}");
            let told = ReadOptions { ignored: vec![name.to_uppercase()], ..asked() };
            assert_eq!(read(&text, &told).unwrap().len(), 1);
        }
        let misspelt = ReadOptions { ignored: vec!["notse".into()], ..asked() };
        assert!(read("phone,purchase_date,notes\n2015550100,2026-05-01,\n", &misspelt).is_err());
        for header in [
            "phone",
            "purchase_date,notes",
            "phone,phone_number,purchase_date",
            "phone,since,since",
            "phone,ground,purchase_date",
            "2015550100,2026-05-01",
        ] {
            let why = read(&format!("{header}\n"), &asked()).unwrap_err();
            assert!(!why.contains("5550100"), "{why}");
        }
    }

    #[test]
    fn a_crm_export_is_read_and_placeholder_dates_exempt_nobody() {
        let text = "Customers\n\nName,Email,Mobile,Last Purchase Date\nAda,,2015550100,4/25/2026 9:00 AM\n\
                    Bo,,2015550101,5/3/2026 9:00 AM\nCy,,2015550102,1/1/1900\n";
        let expected = ["+12015550100 purchase 2026-04-25 crm", "+12015550101 purchase 2026-05-03 crm"];
        assert_eq!(read(text, &asked()).unwrap(), expected);
        let why = read("phone,purchase_date,Status,Opt in\n", &asked()).unwrap_err();
        assert!(why.contains("\"Status\", \"Opt in\""), "{why}");
    }

    #[test]
    fn columns_of_other_names_are_read_if_they_are_mapped() {
        let text = "Primary,Closed\n2015550100,2026-05-01\n";
        assert!(read(text, &asked()).unwrap_err().contains("select the phone column"));
        let mappings = ["phone_number=primary", "purchase_date=Closed"].map(|text| text.parse().unwrap()).into();
        assert_eq!(read(text, &ReadOptions { mappings, ..asked() }).unwrap(), ["+12015550100 purchase 2026-05-01 crm"]);
    }

    fn contents(text: &str, asked: &ReadOptions) -> Contents {
        super::read("customers.csv", std::io::Cursor::new(text), asked, &mut RejectTable::new(0)).unwrap()
    }

    #[test]
    fn a_company_column_of_a_consent_file_needs_a_decision() {
        let text = "phone,consent_date,Company\n2015550100,2026-05-01,Acme\n";
        let why = read(text, &asked()).unwrap_err();
        assert!(why.contains("unknown column \"Company\": every row") && why.contains("read it as the brand"), "{why}");
        assert!(read("phone,since,basis,Company Name\n2015550100,2026-05-01,consent,Acme\n", &asked()).is_err());
        let mapped = ReadOptions { mappings: vec!["brand=Company".parse().unwrap()], ..asked() };
        assert_eq!(contents(text, &mapped).rows[0].brand(), "Acme");
        assert_eq!(contents(text, &ReadOptions { ignored: vec!["company".into()], ..asked() }).rows[0].brand(), "");
        let both = "phone,consent_date,Company,Seller\n2015550100,2026-05-01,Acme,Apex\n";
        assert_eq!(contents(both, &asked()).rows[0].brand(), "Apex");
    }

    #[test]
    fn a_seller_name_or_brand_name_column_is_the_brand() {
        for name in ["Seller Name", "Brand Name"] {
            let found = contents(&format!("Phone,{name},Consent Date\n2015550100,Acme,2026-05-01\n"), &asked());
            assert_eq!((found.rows[0].brand(), found.columns[1].1.as_str()), ("Acme", "brand"));
        }
        assert!(read("Phone,Brand,Seller Name,Consent Date\n", &asked()).unwrap_err().contains("more than one brand"));
    }

    #[test]
    fn any_unknown_column_may_be_the_brand_unless_the_file_has_one() {
        let is_advised = |header: &str| read(header, &asked()).unwrap_err().contains("read it as the brand");
        assert!(is_advised("Phone,Advertiser,Consent Date\n"));
        assert!(is_advised("Phone,Advertiser,Signed\n"));
        assert!(!is_advised("Phone,Advertiser,Brand,Consent Date\n"));
    }

    #[test]
    fn exemptions_that_may_be_meant_for_one_brand_but_count_for_all_are_noted() {
        let notes = |text: &str| dnc_diagnostic::messages(&contents(text, &asked()).notes).concat();
        assert!(notes("phone,purchase_date,Company\n2015550100,2026-05-01,Acme\n").contains("\"Company\" is not used"));
        let partly = "phone,consent_date,Seller\n2015550100,2026-05-01,Acme\n2015550101,2026-05-01,\n";
        assert!(notes(partly).contains("name no brand or seller, and count for every brand: 1"));
    }

    #[test]
    fn a_header_without_rows_is_a_quiet_day_but_withdraws_nothing() {
        assert_eq!(read("phone,purchase_date\n", &asked()), Ok(Vec::new()));
        assert!(read("phone,purchase_date\n", &ReadOptions { only: Some("shop".into()), ..asked() }).is_err());
    }

    #[test]
    fn one_bad_line_refuses_the_file_by_its_number() {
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
            let why = read(&text, &asked()).expect_err(line);
            assert!(why.starts_with("line 4: "), "{line}: {why}");
        }
        let other = ReadOptions { only: Some("shop".into()), ..asked() };
        assert!(read("phone,purchase_date,source\n2015550100,2026-05-01,fair\n", &other).is_err());
        assert!(read("phone,purchase_date,source\n2015550100,2026-05-01,shop\n", &other).is_ok());
    }
}
