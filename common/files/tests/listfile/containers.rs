//! Gzip, JSON, exports of several files, and what failed downloads leave.

use std::io::Write;

use dnc_files::{ListFileError, Options};
use flate2::Compression;
use flate2::write::GzEncoder;

use super::archive::zip_of;
use super::{numbers, reading};

const A: u64 = 12_015_550_100;
const B: u64 = 12_015_550_101;

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn gzip_is_read_unless_it_is_truncated_or_a_bomb() {
    let whole = [gzip("phone\n2015550100\n"), gzip("2015550101\n")].concat();
    assert_eq!(numbers("list.csv.gz", &whole), [A, B]);
    assert!(reading("list.csv.gz", &whole[..whole.len() - 4]).is_err());
    assert!(matches!(reading("list.gz", gzip(&"2015550100\n".repeat(1 << 20))), Err(ListFileError::Bomb { .. })));
}

#[test]
fn json_and_json_lines_are_tables() {
    for content in [
        r#"["+12015550100", 2015550101]"#,
        r#"{"count": 2, "phoneNumbers": ["+12015550100", "+12015550101"]}"#,
        r#"{"data": [{"contact": {"phone": "2015550100"}}, {"id": 7, "sms": "2015550101"}]}"#,
        "{\"phone\": 2015550100, \"dnc\": true}\n{\"phone\": 2015550199, \"dnc\": false}\n{\"phone\": 2015550101, \"dnc\": true}\n",
        "[Opt-outs]\n2015550100\n2015550101\n",
    ] {
        assert_eq!(numbers("list", content), [A, B], "{content}");
    }
    for content in [r#"["2015550100", "#, r#"{"in": ["2015550100"], "out": ["2015550101"]}"#] {
        assert!(matches!(reading("list", content), Err(ListFileError::Json { .. })), "{content}");
    }
}

#[test]
fn an_export_that_includes_subscribers_is_rejected() {
    let export = zip_of(&[("subscribed.csv", "phone\n2015550100\n"), ("unsubscribed.csv", "phone\n2015550101\n")]);
    assert!(reading("all.zip", export).unwrap_err().to_string().contains("(subscribed.csv, unsubscribed.csv)"));
}

#[test]
fn a_failed_download_is_named_for_what_it_is() {
    assert!(matches!(reading("list", "<HTML>\n2015550100\n"), Err(ListFileError::WebPage { .. })));
    assert!(matches!(reading("list", "Access denied, please call:\n2015550100\n"), Err(ListFileError::Prose { .. })));
    assert_eq!(numbers("list", "Please add this number:\n2015550100\n"), [A]);
    assert!(reading("list", "2015550100\n2015550101").unwrap().0.files[0].read_as.ends_mid_line);
}

#[test]
fn opt_outs_may_be_a_header_alone_but_not_an_empty_file() {
    let read = |content| super::layouts::all_records(content, &Options::default());
    assert!(read("name,phone\n").is_ok());
    assert!(matches!(read(""), Err(ListFileError::Empty { .. })));
}
