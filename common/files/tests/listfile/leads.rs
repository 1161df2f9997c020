//! Lead files.

use std::io::Cursor;

use dnc_files::{LeadRow, LeadSink, LeadTable, LineError, ListFileError, Options, SinkError, cell_spans, leads};
use proptest::collection::vec;
use proptest::prelude::*;

use super::workbook::{text, workbook};

const A: u64 = 12_015_550_100;
const B: u64 = 12_015_550_101;

type Phones = Vec<(usize, Result<u64, LineError>)>;

#[derive(Debug, Default)]
pub struct Leads {
    tables: Vec<LeadTable>,
    lines: Vec<u64>,
    texts: Vec<String>,
    pub bad: Vec<Option<LineError>>,
    pub phones: Vec<Phones>,
    marked: Vec<u64>,
    notes: Vec<String>,
}

impl LeadSink for Leads {
    fn table(&mut self, table: LeadTable) -> Result<(), SinkError> {
        self.tables.push(table);
        Ok(())
    }

    fn row(&mut self, row: LeadRow<'_>) -> Result<(), SinkError> {
        self.lines.push(row.line);
        self.texts.push(String::from_utf8_lossy(row.text).into_owned());
        self.marked.extend(row.marked.iter().map(|number| number.to_u64()));
        self.bad.push(row.bad);
        self.phones.push(row.phones.iter().map(|phone| (phone.column, phone.number.map(|n| n.to_u64()))).collect());
        Ok(())
    }
}

fn read_with(content: impl AsRef<[u8]>, columns: Option<&str>) -> Result<Leads, ListFileError> {
    read_leads(content, &Options { csv_column: columns.map(Into::into), ..Options::default() })
}

pub fn read_leads(content: impl AsRef<[u8]>, options: &Options) -> Result<Leads, ListFileError> {
    let mut sink = Leads::default();
    sink.notes = leads("leads", Cursor::new(content.as_ref()), options, &mut sink, &mut |_| {})?;
    Ok(sink)
}

fn read(content: impl AsRef<[u8]>) -> Leads {
    read_with(content, None).unwrap()
}

#[test]
fn every_row_comes_with_its_bytes_and_the_numbers_of_each_column() {
    let rows = ["\"A\r\nB\nC\";2015550100;201-555-0101;no", "", "Bo;N/A;;yes", "Cy;;;no", "Dee;2015550100;;no;more"];
    let leads = read(format!("\u{feff}sep=;\r\nLeads\r\nName;Phone;SMS;Opt In\r\n{}\r\n", rows.join("\r\n")));
    let table = &leads.tables[0];
    assert_eq!((table.has_bom, table.declares_delimiter, table.line_end), (true, true, "\r\n"));
    assert_eq!((table.delimiter, table.header.as_deref()), (Some(b';'), Some(&b"Name;Phone;SMS;Opt In"[..])));
    assert_eq!(table.phone_columns, [1, 2]);
    assert!(table.notes.iter().any(|note| note.message.ends_with("not applied: Opt In")), "{:?}", table.notes);
    assert_eq!((leads.texts, leads.lines), (rows.map(String::from).to_vec(), vec![4, 7, 8, 9, 10]));
    assert_eq!(leads.phones[..4], [vec![(1, Ok(A)), (2, Ok(B))], vec![], vec![(1, Err(LineError::NotDigits))], vec![]]);
    assert_eq!(leads.bad, [None, None, None, None, Some(LineError::Columns)]);
}

#[test]
fn columns_are_selected_by_name_or_position() {
    for columns in ["c,a", "3,1", "a,3", "1,3,1"] {
        let leads = read_with("a,phone,c\n2015550100,2015550199,2015550101\n", Some(columns)).unwrap();
        assert_eq!(leads.phones, [[(0, Ok(A)), (2, Ok(B))]], "{columns}");
        assert_eq!(leads.tables[0].names, ["a", "phone", "c"]);
    }
    assert!(
        matches!(read_with("phone\n2015550100\n", Some("mobile")), Err(ListFileError::Layout(error)) if error.code == "phone_column_not_found")
    );
}

#[test]
fn files_without_a_header_are_read() {
    let leads = read("Ada,2015550100\nBo,2015550101\n");
    assert_eq!((&leads.tables[0].header, leads.phones), (&None, vec![vec![(1, Ok(A))], vec![(1, Ok(B))]]));
    let leads = read("Leads\n +1 (201) 555-0100 \n\nunknown\n+12015550101");
    assert_eq!((leads.tables[0].delimiter, leads.tables[0].header.as_deref()), (None, Some(&b"Leads"[..])));
    assert_eq!(leads.texts, [" +1 (201) 555-0100 ", "", "unknown", "+12015550101"]);
    assert_eq!((leads.bad, &leads.phones[3]), (vec![None; 4], &vec![(0, Ok(B))]));
}

#[test]
fn a_late_number_in_an_unread_column_makes_its_row_untrusted() {
    let leads = read(format!("phone,other\n{}2015550100,2015550101\n", "2015550100,\n".repeat(2_000)));
    assert_eq!(leads.bad[1_999..], [None, Some(LineError::UnreadNumber)]);
}

#[test]
fn an_area_code_belongs_to_its_own_phone_column() {
    for (content, columns) in [
        ("Area Code,Phone,Fax Area Code,Fax\n201,5550100,212,5550199\n", None),
        ("Area Code,Phone,Work Area Code,Work Phone\n201,5550100,212,5550199\n", Some("Phone")),
        ("Area Code,Phone\n201,5550100\n", Some("2")),
    ] {
        assert_eq!(read_with(content, columns).unwrap().phones, [[(1, Ok(A))]], "{content}");
    }
    let both = read("Home Area Code,Home Phone,Cell Area Code,Cell\n201,5550100,212,5550100\n");
    assert_eq!(both.phones, [[(1, Ok(A)), (3, Ok(12_125_550_100))]]);
    assert_eq!(read("Phone,Fax Area Code,Fax\n5550100,212,5550199\n").phones, [[(0, Err(LineError::TooFewDigits))]]);
}

#[test]
fn columns_count_by_what_they_hold_whatever_their_names_suggest() {
    let leads = read("Phone,Last Phone Call,Phone Attempts,Order Contact\n2015550100,2026-11-01,3,201-555-0101\n");
    assert_eq!(leads.phones, [[(0, Ok(A)), (3, Ok(B))]]);
    for remark in ["201-555-0101 (wife)", "spouse: 201-555-0101", "(201) 555-0101 after 5pm"] {
        let leads = read(format!("Phone,Alt Contact\n2015550100,{remark}\n"));
        assert_eq!(leads.phones, [[(0, Ok(A)), (1, Err(LineError::NotDigits))]], "{remark}");
    }
    assert_eq!(read("num_1,num_2,n3\n201-555-0100,201-555-0101,\n").phones, [[(0, Ok(A)), (1, Ok(B))]]);
}

#[test]
fn stray_quotes_do_not_carry_an_unchecked_row_along() {
    for content in [
        "Name,Phone,Notes\nAnn,2015550100,\"5 inch\nBob,2015550199,x\nCy,2015550101,tall\"\n",
        "Name,Notes,Phone\nBob,\"5 inch,2015550199\nAnn,tall\",2015550100\n",
    ] {
        assert_eq!(read(content).bad, [Some(LineError::OpenQuote)], "{content}");
    }
    assert_eq!(read("Name,Phone,Notes\nAnn,2015550100,\"or try\n2015550199\"\n").bad, [None]);
}

#[test]
fn a_change_column_selects_no_rows_but_other_formats_are_rejected() {
    assert_eq!(read("phone,action\n2015550100,delete\n").phones, [[(0, Ok(A))]]);
    for content in ["BEGIN:VCARD\nTEL:2015550100\n", "<list><ac val='201'>", "2015550100,2026-12-01,A\n"] {
        assert!(matches!(read_with(content, None), Err(ListFileError::NotLeads { .. })), "{content}");
    }
    assert!(matches!(read_with("", None), Err(ListFileError::Empty { .. })));
    assert!(read("name,phone\n").texts.is_empty());
}

#[test]
fn sheets_become_csv_and_those_without_numbers_are_named() {
    let rows = format!(
        "<row r=\"1\">{}{}</row><row r=\"2\" hidden=\"1\"><c r=\"A2\"><v>7</v></c>{}</row>",
        text("A1", "Age"),
        text("B1", "Phone"),
        text("B2", "2015550100\n2015550101")
    );
    let leads = read(workbook(&[("About", &format!("<row r=\"1\">{}</row>", text("A1", "Ada"))), ("People", &rows)]));
    assert_eq!((leads.tables[0].file.as_str(), leads.tables[0].sheet.as_deref()), ("leads", Some("People")));
    assert_eq!(leads.texts, ["7,\"2015550100\r2015550101\""]);
    assert_eq!(leads.phones, [[(1, Ok(A)), (1, Ok(B))]]);
    assert_eq!(leads.notes, ["skipped: leads/About"]);
}

proptest! {
    #[test]
    fn rows_and_cells_keep_their_bytes_in_every_dialect(
        notes in vec("([a-z,;\"]|\n|\r\n){0,8}x", 1..20),
        delimiter in prop::sample::select(vec![",", ";", "\t", "|"]),
        end in prop::sample::select(vec!["\n", "\r\n", "\r"]),
    ) {
        let cells: Vec<String> = notes.iter().map(|note| format!("\"{}\"", note.replace('"', "\"\""))).collect();
        let rows: Vec<String> = cells.iter().map(|cell| format!("2015550100{delimiter}{cell}")).collect();
        let leads = read(format!("phone{delimiter}notes{end}{}{end}", rows.join(end)));
        prop_assert_eq!(leads.tables[0].line_end, end);
        prop_assert_eq!(&leads.texts, &rows);
        for (row, cell) in rows.iter().zip(&cells) {
            let spans: Vec<_> = cell_spans(row.as_bytes(), delimiter.as_bytes()[0]).map(|span| &row[span]).collect();
            prop_assert_eq!(spans, ["2015550100", cell]);
        }
    }
}

#[test]
fn columns_that_mark_people_not_to_call_are_named() {
    let found = read("Phone,Litigator,Status,Stage\n2015550100,yes,NEW,a\n2015550101,no,DNC,b\n");
    let notes = dnc_diagnostic::messages(&found.tables[0].notes).join("; ");
    assert!(notes.ends_with("were not applied: Litigator, Status"), "{notes}");
}

#[test]
fn the_companys_own_flag_status_or_note_marks_a_lead_and_a_public_list_does_not() {
    for (name, mark, other, expected) in [
        ("Opt Out", "Y", "N", &[A][..]),
        ("DoNotCall", "true", "", &[A]),
        ("Opt-Out Date", "2026-11-02", "", &[A]),
        ("OK to Call", "No", "Yes", &[A]),
        ("Lead Status", "DNC", "Federal DNC", &[A]),
        ("Notes", "asked us to stop calling", "DNC scrubbed", &[A]),
        ("Email Opt Out", "Y", "N", &[]),
        ("National DNC", "Y", "N", &[]),
        ("dnc_verdict", "LISTED", "CLEAR", &[]),
    ] {
        let leads = read_with(format!("Phone,{name}\n{A},{mark}\n{B},{other}\n"), None).unwrap();
        assert_eq!(leads.marked, expected, "{name}");
    }
}
