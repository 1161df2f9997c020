//! Excel workbooks.

use dnc_files::{FileKind, Format, LineError, ListFileError, Options};

use super::archive::zip_of;
use super::{bad_lines, reading, reading_with};

const A: u64 = 12_015_550_100;
const B: u64 = 12_015_550_101;
const MAIN: &str = "http://schemas.openxmlformats.org/spreadsheetml/2006/main";
const RELATIONS: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";

/// A workbook of sheets, each with its name and its rows as XML.
pub fn workbook(sheets: &[(&str, &str)]) -> Vec<u8> {
    let (mut names, mut links) = (String::new(), String::new());
    let mut parts = Vec::new();
    for (at, (name, rows)) in sheets.iter().enumerate() {
        let id = at + 1;
        names += &format!("<sheet name=\"{name}\" sheetId=\"{id}\" r:id=\"rId{id}\"/>");
        links += &format!(
            "<Relationship Id=\"rId{id}\" Type=\"{RELATIONS}/worksheet\" Target=\"worksheets/sheet{id}.xml\"/>"
        );
        let sheet = format!("<worksheet xmlns=\"{MAIN}\"><sheetData>{rows}</sheetData></worksheet>");
        parts.push((format!("xl/worksheets/sheet{id}.xml"), sheet));
    }
    let package = "http://schemas.openxmlformats.org/package/2006";
    parts.extend([
        ("[Content_Types].xml".to_owned(), format!("<Types xmlns=\"{package}/content-types\"/>")),
        (
            "_rels/.rels".to_owned(),
            format!(
                "<Relationships xmlns=\"{package}/relationships\"><Relationship Id=\"rId1\" \
                 Type=\"{RELATIONS}/officeDocument\" Target=\"xl/workbook.xml\"/></Relationships>"
            ),
        ),
        (
            "xl/workbook.xml".to_owned(),
            format!("<workbook xmlns=\"{MAIN}\" xmlns:r=\"{RELATIONS}\"><sheets>{names}</sheets></workbook>"),
        ),
        (
            "xl/_rels/workbook.xml.rels".to_owned(),
            format!("<Relationships xmlns=\"{package}/relationships\">{links}</Relationships>"),
        ),
    ]);
    zip_of(&parts)
}

pub fn text(place: &str, text: &str) -> String {
    format!("<c r=\"{place}\" t=\"inlineStr\"><is><t>{text}</t></is></c>")
}

#[test]
fn numbers_are_read_as_numbers_and_as_text_and_notes_beside_them_are_skipped() {
    let rows = [
        format!("<row r=\"1\">{}</row>", text("A1", "Opt-outs of December")),
        format!("<row r=\"3\">{}{}</row>", text("A3", "Name"), text("B3", "Phone")),
        format!("<row r=\"4\">{}<c r=\"B4\"><v>2015550100</v></c></row>", text("A4", "Ada, \"A\"")),
        format!("<row r=\"5\">{}{}</row>", text("A5", "Bo"), text("B5", "(201) 555-0101\n201-555-0100")),
        "<row r=\"6\"><c r=\"B6\"><v>2.01555010E9</v></c></row>".to_owned(),
    ];
    let about = format!("<row r=\"1\">{}</row>", text("A1", "made by Ada"));
    let book = workbook(&[("People", &rows.concat()), ("About", &about), ("Empty", "")]);
    let (summary, numbers) = reading("book.xlsx", book).unwrap();
    assert_eq!(numbers, [A, B, A, A]);
    assert_eq!((summary.files.len(), summary.format()), (1, Some(Format::Csv)));
    assert_eq!((summary.files[0].name.as_str(), summary.files[0].read_as.header_line), ("book.xlsx/People", 3));
    assert_eq!(summary.skipped, ["book.xlsx/About", "book.xlsx/Empty"]);
}

/// A record of a binary workbook.
fn record(kind: u16, body: &[u8]) -> Vec<u8> {
    let kind = if kind < 0x80 { vec![kind as u8] } else { vec![kind as u8 | 0x80, (kind >> 7) as u8] };
    [&kind, &[body.len() as u8][..], body].concat()
}

fn wide(text: &str) -> Vec<u8> {
    let units: Vec<u16> = text.encode_utf16().collect();
    [(units.len() as u32).to_le_bytes().to_vec(), units.into_iter().flat_map(u16::to_le_bytes).collect()].concat()
}

#[test]
fn binary_workbooks_are_read_too() {
    let cell = |kind, body: &[u8]| record(kind, &[&[0; 8], body].concat());
    let row = |at: u32| record(0, &at.to_le_bytes());
    let sheet = [
        record(0x94, &[0; 16]),
        record(0x91, &[]),
        row(0),
        cell(6, &wide("Phone")),
        row(1),
        cell(5, &2_015_550_100_f64.to_le_bytes()),
        row(2),
        cell(6, &wide("(201) 555-0101")),
        record(0x92, &[]),
    ];
    let bundle = [vec![0; 8], wide("rId1"), wide("People")].concat();
    let book = [record(0x9c, &bundle), record(0x90, &[]), record(0x9d, &[])].concat();
    let link = format!("<Relationship Id=\"rId1\" Type=\"{RELATIONS}/worksheet\" Target=\"worksheets/sheet1.bin\"/>");
    let content = zip_of(&[
        ("xl/workbook.bin", book),
        ("xl/worksheets/sheet1.bin", sheet.concat()),
        ("xl/_rels/workbook.bin.rels", format!("<Relationships>{link}</Relationships>").into_bytes()),
    ]);
    let (summary, numbers) = reading("book.xlsb", content).unwrap();
    assert_eq!((numbers, summary.files[0].name.as_str()), (vec![A, B], "book.xlsb/People"));
}

#[test]
fn a_sheet_that_may_hold_numbers_is_not_skipped() {
    let list =
        format!("<row r=\"1\">{}</row><row r=\"2\"><c r=\"A2\"><v>2015550100</v></c></row>", text("A1", "Phone"));
    let other = format!("<row r=\"1\">{}<c r=\"B1\"><v>2015550101</v></c></row>", text("A1", "Bo"))
        .replace("2015550101", "201555010");
    let error = reading("book.xlsx", workbook(&[("One", &list), ("Two", &other)])).unwrap_err();
    assert!(matches!(&error, ListFileError::SheetOfNotes { file } if file == "book.xlsx/Two"), "{error}");
    let short =
        format!("<row r=\"1\">{}</row><row r=\"2\"><c r=\"A2\"><v>201555010</v></c></row>", text("A1", "Phone"));
    assert_eq!(bad_lines(reading("book.xlsx", workbook(&[("One", &short)]))), [(2, LineError::TooFewDigits)]);
}

#[test]
fn hidden_sheets_are_read_except_for_removals() {
    let sheet = |number| format!("<row r=\"1\">{}</row><row r=\"2\">{}</row>", text("A1", "Phone"), text("A2", number));
    let book = workbook(&[("New", &sheet("2015550100")), ("Old\" state=\"hidden", &sheet("2015550101"))]);
    assert_eq!(reading("book.xlsx", &book).unwrap().1, [A, B]);
    let removal = Options { kind: FileKind::ListRemoval, ..Options::default() };
    let (summary, numbers) = reading_with("book.xlsx", &book, &removal).unwrap();
    assert_eq!((numbers, &summary.files[0].read_as.notes[..]), (vec![A], &["skipped: book.xlsx/Old".to_owned()][..]));
    assert_eq!(reading("books.zip", zip_of(&[("book.xlsx", book)])).unwrap().1, [A, B]);
}

#[test]
fn a_sheet_of_notes_with_a_phone_number_is_named_with_what_to_do() {
    let row = |line: u32, cell: &str| format!("<row r=\"{line}\">{}</row>", text(&format!("A{line}"), cell));
    let notes = [row(1, "Exported for the spring campaign"), row(2, "Questions? Call the help desk at 201-555-0199")];
    let book = workbook(&[("People", &[row(1, "Phone"), row(2, "2015550100")].concat()), ("Read me", &notes.concat())]);
    let error = reading("book.xlsx", book).unwrap_err().to_string();
    assert!(error.starts_with("book.xlsx/Read me: this sheet is not a table"), "{error}");
}

#[test]
fn a_merged_cell_counts_for_each_of_its_rows() {
    let rows = [
        format!("<row r=\"1\">{}{}</row>", text("A1", "phone"), text("B1", "ends")),
        format!("<row r=\"2\">{}{}</row>", text("A2", "a"), text("B2", "soon")),
        format!("<row r=\"3\">{}<c r=\"B3\"/></row><row r=\"4\">{}</row>", text("A3", "b"), text("A4", "c")),
        "</sheetData><mergeCells><mergeCell ref=\"B2:B3\"/></mergeCells><sheetData>".to_owned(),
    ];
    let records = super::layouts::all_records(workbook(&[("One", &rows.concat())]), &Options::default()).unwrap();
    assert_eq!(Vec::from_iter(records.iter().map(|record| record.cells.join(" "))), ["a soon", "b soon", "c "]);
}

#[test]
fn other_spreadsheets_are_rejected_with_advice() {
    let open = zip_of(&[("mimetype", "application/vnd.oasis"), ("content.xml", "<x/>")]);
    for content in [open, b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1 and more".to_vec()] {
        let error = reading("book", content).unwrap_err();
        assert!(error.to_string().ends_with("save the sheet as CSV UTF-8"), "{error}");
    }
}

#[test]
fn rows_that_are_invalid_are_returned_and_load_once_they_are_corrected() {
    let options = Options { max_bad_lines: 9, max_reject_bytes: 1_000, ..Options::default() };
    let content = "Name;Phone\nAda;2015550100\n\"Bo; B.\";201555010\nCy;2.01556E+09\n";
    let (summary, numbers) = reading_with("list.csv", content, &options).unwrap();
    let rejects = summary.rejects;
    assert_eq!((numbers, rejects.rows, rejects.left_out), (vec![A], 2, 0));
    assert!(
        rejects.text.starts_with("Name,Phone,rejected_because\n\"Bo; B.\",201555010,too few digits\nCy,"),
        "{}",
        rejects.text
    );
    let corrected = rejects.text.replace("201555010,", "2015550101,").replace("2.01556E+09", "2015550100");
    assert_eq!(reading("rejects.csv", corrected).unwrap().1, [B, A]);
    let (summary, _) = reading_with("list.txt", "2015550100\n+2015550101\n", &options).unwrap();
    let corrected = summary.rejects.text.replace("'+2", "'+12");
    assert_eq!(reading("rejects.csv", corrected).unwrap().1, [B]);
}

#[test]
fn exemptions_come_from_one_table_and_hidden_rows_allow_no_call() {
    let row = |at: u8, attributes: &str, [a, b]: [&str; 2]| {
        format!("<row r=\"{at}\"{attributes}>{}{}</row>", text(&format!("A{at}"), a), text(&format!("B{at}"), b))
    };
    let lines = |content: Vec<u8>, sheet: Option<&str>| {
        let options = Options { kind: FileKind::Exemptions, sheet: sheet.map(Into::into), ..Options::default() };
        super::layouts::all_records(content, &options)
            .map(|records| Vec::from_iter(records.iter().map(|record| record.line)))
    };
    let shown = row(1, "", ["phone", "purchase_date"]) + &row(3, " hidden=\"0\"", ["2015550100", "hidden"]);
    assert_eq!(lines(workbook(&[("One", &shown), ("Two", "")]), None).unwrap(), [3]);
    let hidden = shown.clone() + &row(4, " spans=\"1:2\" hidden=\"1\"", ["2015550101", ""]);
    assert!(matches!(lines(workbook(&[("One", &hidden)]), None), Err(ListFileError::HiddenRows { .. })));
    let removals = Options { kind: FileKind::Removals, ..Options::default() };
    let removed = super::layouts::all_records(workbook(&[("One", &hidden)]), &removals);
    assert!(matches!(removed, Err(ListFileError::HiddenRows { .. })));
    let both = || workbook(&[("One", &shown), ("Two", &shown)]);
    assert!(matches!(lines(both(), None), Err(ListFileError::SeveralTables { .. })));
    assert!(matches!(lines(both(), Some("Three")), Err(ListFileError::NoSuchSheet { .. })));
    assert_eq!(lines(both(), Some("two")).unwrap(), [3]);
    let files = ["a.csv", "b.csv"].map(|name| (name, "phone,purchase_date\n"));
    assert!(matches!(lines(zip_of(&files), None), Err(ListFileError::SeveralTables { .. })));
}
