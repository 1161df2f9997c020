//! Fuzzes the workbook reader with valid workbooks whose XML is edited: text is inserted, repeated or cut out.

#![no_main]

use std::io::{Cursor, Write};

use arbitrary::Arbitrary;
use dnc_files::Options;
use dnc_fuzz::read_twice;
use libfuzzer_sys::fuzz_target;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

const PARTS: [(&str, &str); 6] = [
    ("_rels/.rels", r#"<Relationships><Relationship Id="r1" Type="http://schemas.openxmlformats.org/officeDocument/2006/relationships/officeDocument" Target="xl/workbook.xml"/></Relationships>"#),
    ("xl/workbook.xml", r#"<workbook xmlns:r="http://schemas.openxmlformats.org/officeDocument/2006/relationships"><workbookPr date1904="0"/><sheets><sheet name="a" sheetId="1" r:id="r1"/><sheet name="b" sheetId="2" state="hidden" r:id="r1"/></sheets></workbook>"#),
    ("xl/_rels/workbook.xml.rels", r#"<Relationships><Relationship Id="r1" Type="http://schemas.openxmlformats.org/officeDocument/2006/relationships/worksheet" Target="worksheets/1.xml"/></Relationships>"#),
    ("xl/worksheets/1.xml", r#"<worksheet><dimension ref="A1:B3"/><sheetData><row r="1"><c r="A1" t="s"><v>0</v></c><c r="B1" t="inlineStr"><is><t>date</t></is></c></row><row r="2"><c r="A2"><v>2015550100</v></c><c r="B2" s="1"><v>46000.5</v></c></row><row r="3"><c r="A3" t="str"><v>201-555-0101</v></c></row></sheetData><mergeCells count="1"><mergeCell ref="B2:B3"/></mergeCells></worksheet>"#),
    ("xl/sharedStrings.xml", r#"<sst uniqueCount="1"><si><t>phone</t></si></sst>"#),
    ("xl/styles.xml", r#"<styleSheet><numFmts><numFmt numFmtId="164" formatCode="yyyy-mm-dd"/></numFmts><fonts><font><name val="f"/></font></fonts><cellXfs><xf numFmtId="0" fontId="0"/><xf numFmtId="164" fontId="0"/></cellXfs></styleSheet>"#),
];

/// Replaces `removed` bytes at an offset of a part with `text`, or repeats them if `text` is empty.
#[derive(Arbitrary, Debug)]
struct Edit<'a> {
    part: u8,
    offset: u16,
    removed: u8,
    repeats: u8,
    text: &'a [u8],
}

fuzz_target!(|edits: Vec<Edit<'_>>| {
    let mut parts = PARTS.map(|(name, xml)| (name, xml.as_bytes().to_vec()));
    for edit in edits.iter().take(8) {
        let (_, xml) = &mut parts[usize::from(edit.part) % PARTS.len()];
        let start = usize::from(edit.offset) % (xml.len() + 1);
        let range = start..xml.len().min(start + usize::from(edit.removed));
        let text = if edit.text.is_empty() { xml[range.clone()].repeat(edit.repeats.into()) } else { edit.text.into() };
        xml.splice(range, text);
    }
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, xml) in parts {
        let options = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
        writer.start_file(name, options).expect("writing to memory succeeds");
        writer.write_all(&xml).expect("writing to memory succeeds");
    }
    let bytes = writer.finish().expect("writing to memory succeeds").into_inner();
    let result = read_twice("list.xlsx", &bytes, &Options { max_bytes: 1 << 20, ..Options::default() });
    assert!(!edits.is_empty() || result.is_ok(), "the unedited workbook must be readable");
});
