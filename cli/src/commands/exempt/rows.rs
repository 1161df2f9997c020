//! A file of exemptions: who may be called, and nothing else. A column counts by its exact name; what is not understood
//! refuses the file, for a row that was meant to bar a number must not exempt it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use dnc_core::exemption::Ground;
use dnc_core::number::PhoneNumber;
use dnc_files::spreadsheet::original;
use dnc_files::{Options, table};
use dnc_proto::v1::GrantExemptionRequest;
use jiff::Timestamp;
use jiff::civil::Date;
use prost::Message;

/// Bad lines that are named.
const NAMED: usize = 20;

/// One exemption that a file says.
pub struct Row {
    pub line: u64,
    pub number: PhoneNumber,
    pub ground: Ground,
    pub since: Date,
    /// Its time is over: it stands for no exemption.
    has_ended: bool,
    /// Where the row says more than its number and day.
    said: Option<Box<GrantExemptionRequest>>,
}

/// What a file says.
pub struct Contents {
    /// One for each number, ground and source.
    pub rows: Vec<Row>,
    /// How many were left out since their time is over.
    pub ended: u64,
    /// Why the file cannot be imported. Its withdrawals can still be applied.
    pub fault: Option<String>,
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
}

/// What a column holds.
#[derive(Clone, Copy)]
enum Column {
    /// A field of the exemption.
    Field(fn(&mut GrantExemptionRequest) -> &mut String),
    /// The day of this ground.
    Day(Ground),
    /// Nothing that counts.
    Ignored,
    /// Nothing at all, as spreadsheets write beside a table.
    Nameless,
}

/// Reads a whole file, or says what is wrong with it.
pub fn read(path: &Path, asked: &ReadOptions) -> Result<Contents> {
    let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    let name = path.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned());
    let (mut header, mut rows, mut bad, mut named) = (None, Vec::new(), 0_u64, Vec::new());
    let mut unreadable = BTreeSet::new();
    table(&name, BufReader::new(file), &Options::default(), &mut |line, cells| {
        let cells = cells.map_err(|why| why.to_string());
        let done = match (&header, cells) {
            (None, cells) => {
                header = Some(cells.map_err(anyhow::Error::msg).and_then(|names| columns(&names, asked)));
                Ok(())
            }
            (Some(Ok(columns)), Ok(cells)) => exemptions(line, columns, &cells, asked, &mut rows).inspect_err(|_| {
                unreadable.extend(cells.iter().filter_map(|cell| PhoneNumber::parse(original(cell)).ok()))
            }),
            (Some(Ok(_)), Err(why)) => Err(why),
            (Some(Err(_)), _) => Ok(()),
        };
        if let Err(why) = done {
            bad += 1;
            if named.len() < NAMED {
                named.push(format!("line {line}: {why}"));
            }
        }
    })?;
    header.context("the file is empty")??;
    let more = if bad > NAMED as u64 { format!("; and {} more", bad - NAMED as u64) } else { String::new() };
    let (all, conflict) = latest(rows);
    let (over, rows): (Vec<Row>, Vec<Row>) = all.into_iter().partition(|row| row.has_ended);
    let fault = (bad > 0).then(|| format!("nothing was sent: {}{more}", named.join("; "))).or(conflict);
    let fault = fault.or_else(|| rows.is_empty().then(|| "the file contains no active exemptions".into()));
    Ok(Contents { rows, ended: over.len() as u64, fault, unreadable })
}

/// Of several days for one number, ground and source the latest, as the cluster keeps them; and a fault if two conflict.
fn latest(mut rows: Vec<Row>) -> (Vec<Row>, Option<String>) {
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
        format!("nothing was sent: lines {one} and {other} are duplicates with different expires_at; delete one")
    };
    (rows, doubtful.map(conflict))
}

/// Names that differ in case, spaces, hyphens and underscores alone are the same.
fn plain(name: &str) -> String {
    name.to_lowercase().replace([' ', '-', '_'], "")
}

fn columns(names: &[String], asked: &ReadOptions) -> Result<Vec<Column>> {
    let plain_names: Vec<String> = names.iter().map(|name| plain(name)).collect();
    // Before any name is shown: in a file without a first line of names they are those of people.
    let phones = plain_names.iter().filter(|name| ["phone", "phonenumber"].contains(&name.as_str())).count();
    ensure!(phones > 0, "the first line must name the columns, such as phone_number,purchase_date");
    let mut ignored: BTreeSet<String> = asked.ignored.iter().map(|name| plain(name)).collect();
    if let Some(unknown) = asked.ignored.iter().find(|name| !plain_names.contains(&plain(name))) {
        bail!("--ignore-column {unknown:?}: the file has no such column");
    }
    ignored.remove("");
    let column = |(name, plain): (&String, &String)| match plain.as_str() {
        _ if ignored.contains(plain) => Ok(Column::Ignored),
        "" => Ok(Column::Nameless),
        "phone" | "phonenumber" => Ok(Column::Field(|one| &mut one.phone_number)),
        "purchasedate" => Ok(Column::Day(Ground::Purchase)),
        "inquirydate" => Ok(Column::Day(Ground::Inquiry)),
        "consentdate" => Ok(Column::Day(Ground::Consent)),
        "since" => Ok(Column::Field(|one| &mut one.since)),
        "ground" => Ok(Column::Field(|one| &mut one.ground)),
        "expiresat" => Ok(Column::Field(|one| &mut one.expires_at)),
        "proof" => Ok(Column::Field(|one| &mut one.proof)),
        "proofsha256" => Ok(Column::Field(|one| &mut one.proof_sha256)),
        "notes" => Ok(Column::Field(|one| &mut one.notes)),
        "grantedby" => Ok(Column::Field(|one| &mut one.granted_by)),
        "source" => Ok(Column::Field(|one| &mut one.source)),
        // An export has them, and a new exemption has its own.
        "exemptionid" | "grantedat" => Ok(Column::Ignored),
        _ => bail!(
            "unknown column {name:?}: every row in the file gets an exemption. Delete any rows that must not be \
             called, then delete this column or skip it with --ignore-column"
        ),
    };
    let columns = names.iter().zip(&plain_names).map(column).collect::<Result<Vec<_>>>()?;
    let has = |name: &str| plain_names.iter().any(|known| known == name) && !ignored.contains(name);
    let phones = ["phone", "phonenumber"].into_iter().filter(|name| has(name)).count();
    ensure!(phones == 1, "the file needs exactly one phone_number column");
    let is_twice = |at: usize| !plain_names[at].is_empty() && plain_names[..at].contains(&plain_names[at]);
    if let Some(at) = (0..names.len()).find(|at| is_twice(*at)) {
        bail!("column {:?} appears twice", names[at]);
    }
    ensure!(
        has("since") || columns.iter().any(|column| matches!(column, Column::Day(_))),
        "the file needs a purchase_date, inquiry_date or consent_date column, or a since column with --ground"
    );
    ensure!(
        has("since") || (!has("ground") && asked.usual.ground.is_empty()),
        "--ground or a ground column needs a since column; purchase_date, inquiry_date and consent_date imply \
         their own basis"
    );
    Ok(columns)
}

/// Adds the exemptions of a row: one for each day that it has.
fn exemptions(
    line: u64,
    columns: &[Column],
    cells: &[String],
    asked: &ReadOptions,
    rows: &mut Vec<Row>,
) -> Result<(), String> {
    let (mut one, mut days) = (GrantExemptionRequest::default(), Vec::new());
    for (column, cell) in columns.iter().zip(cells).filter(|(_, cell)| !cell.is_empty()) {
        match column {
            Column::Field(field) => original(cell).clone_into(field(&mut one)),
            Column::Day(ground) => days.push((ground.as_str().to_owned(), cell.clone())),
            Column::Ignored => {}
            Column::Nameless => return Err("a value is in a column that has no header".into()),
        }
    }
    let usual = &asked.usual;
    let (ground, since) = (std::mem::take(&mut one.ground), std::mem::take(&mut one.since));
    if !since.is_empty() {
        days.push((if ground.is_empty() { usual.ground.clone() } else { ground }, since));
    }
    if days.is_empty() {
        return Err("the date is missing".into());
    }
    if let Some(only) = &asked.only {
        let source = std::mem::take(&mut one.source);
        if !source.is_empty() && source != *only {
            return Err(format!("the source column must be empty or {only:?}, the source being replaced"));
        }
    }
    let has_ended = one.expires_at.parse::<Timestamp>().is_ok_and(|end| end <= asked.begins);
    if has_ended && asked.only.is_none() {
        return Err("expires_at is past or within 1 hour; to end an existing exemption, use --replace".into());
    }
    let number = std::mem::take(&mut one.phone_number);
    let says_more = one != GrantExemptionRequest::default();
    if one.granted_by.is_empty() {
        one.granted_by.clone_from(&usual.granted_by);
    }
    for (ground, since) in days {
        let since = day(&since).ok_or("invalid date: use YYYY-MM-DD, without a time")?;
        if since > asked.today {
            return Err("the date is in the future".into());
        }
        let mut whole =
            GrantExemptionRequest { phone_number: number.clone(), ground, since: since.to_string(), ..one.clone() };
        if has_ended {
            whole.expires_at.clear();
        }
        let (number, ground) = dnc_router::check_exemption(whole).map_err(|why| why.to_string())?;
        rows.push(Row { line, number, ground, since, has_ended, said: says_more.then(|| Box::new(one.clone())) });
    }
    Ok(())
}

/// A day as it is written here, or as a date of a spreadsheet comes.
fn day(text: &str) -> Option<Date> {
    let text = text.strip_suffix("T00:00:00Z").unwrap_or(text);
    text.parse().ok().filter(|day: &Date| day.to_string() == text)
}

// === impl Row ===

impl Row {
    /// Of one of these the cluster keeps one exemption.
    fn about(&self) -> (PhoneNumber, Ground, &str) {
        (self.number, self.ground, self.field(|said| &said.source))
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
        ReadOptions { usual, ignored: Vec::new(), only: None, today: date(2026, 6, 1), begins }
    }

    fn read(text: &str, asked: &ReadOptions) -> Result<Vec<String>, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("customers.csv");
        std::fs::write(&path, text).unwrap();
        let shown = |row: Row| {
            let one = row.request(&asked.usual);
            [one.phone_number, one.ground, one.since, one.granted_by, one.notes].join(" ").trim().to_owned()
        };
        let said = super::read(&path, asked).map_err(|why| why.to_string())?;
        said.fault.map_or_else(|| Ok(said.rows.into_iter().map(shown).collect()), Err)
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
        assert!(why.starts_with("nothing was sent: line 6: ") && why.contains("--replace"), "{why}");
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
        for name in ["Status", "may_call", "opt-in", "last purchase date", "mobile", "phone 2"] {
            let text = format!("phone,purchase_date,{name}\n2015550100,2026-05-01,yes\n");
            let why = read(&text, &asked()).unwrap_err();
            assert!(why.contains(name) && why.contains("--ignore-column"), "{why}");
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
            "2015550100,2026-05-01T23:00:00Z,,",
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
            assert!(why.starts_with("nothing was sent: line 4: "), "{line}: {why}");
        }
        let other = ReadOptions { only: Some("shop".into()), ..asked() };
        assert!(read("phone,purchase_date,source\n2015550100,2026-05-01,fair\n", &other).is_err());
        assert!(read("phone,purchase_date,source\n2015550100,2026-05-01,shop\n", &other).is_ok());
    }
}
