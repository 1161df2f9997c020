//! The national registry's change list.

use dnc_files::{Action, Format, LineError, ListFileError, Options, Times};
use jiff::civil::date;
use proptest::collection::vec;
use proptest::prelude::*;

use super::{Change, bad_lines, change, changes_with, entries};

const A: u64 = 12_015_550_100;
const EIGHT: &str = "2026-08-29T08:00:00";

fn changes(content: &str) -> Result<Vec<Change>, ListFileError> {
    changes_with("list.txt", content, &Options::default())
}

#[test]
fn every_way_to_write_a_change_means_the_same() {
    for content in [
        "2015550100,2026-08-29T08:00:00,A\n",
        "201,5550100,2026-08-29T08:00:00,A\n",
        "12015550100,2026-08-29 08:00,a",
        "+12015550100,2026-08-29T08:00:00Z,A\r\n",
        "\u{feff}2015550100,2026-08-29T04:00:00-04:00,A\r\n\r\n",
        "\n 201 , 5550100 , 2026-08-29T13:30:00.0+0530 , A \n",
        "\"2015550100\",\"2026-08-29T08:00:00\",\"A\"\n",
    ] {
        assert_eq!(changes(content).unwrap(), [(A, EIGHT.into(), Action::Add)], "{content:?}");
    }
    for content in ["2015550100,2026-08-29,D\n", "201,5550100,20260829,d"] {
        let declared = Options { format: Some(Format::Change), ..Options::default() };
        let changes = changes_with("list.txt", content, &declared).unwrap();
        assert_eq!(changes, [(A, "2026-08-29T00:00:00".into(), Action::Delete)], "{content:?}");
    }
}

#[test]
fn a_change_list_that_a_spreadsheet_saved_again_is_read() {
    let expected = [(A, EIGHT.to_owned(), Action::Add), (A + 1, "2026-08-09T20:30:00".into(), Action::Delete)];
    for lines in [
        "2015550100;29.08.2026 08:00;A\r\n2015550101;09.08.2026 20:30;D",
        "sep=,\n2015550100,8/29/2026 8:00,A\n2015550101,8/9/2026 20:30,D",
        "Changes of August,,\n,,\n201-555-0100,29/08/2026 8:00 AM,A\n201-555-0101,09/08/2026 8:30 PM,D\n,,",
        "201\t5550100\t2026/8/29 8:00\tA\t\n201\t5550101\t2026/8/9 20:30\tD\t",
        "\"2015550100,2026-08-29T08:00:00,A\"\n\"2015550101,2026-08-09T20:30:00,D\"",
        "2015550100|29-Aug-26 8:00|A\n'2015550101|9-Aug-26 20:30|D",
        "2015550100,2026-08-29 08:00,A\r2015550101,2026-08-09 20:30,D\r",
    ] {
        for mark in ["", "\u{feff}"] {
            assert_eq!(changes(&format!("{mark}{lines}\n")).unwrap(), expected, "{lines:?}");
        }
    }
    let ambiguous = "2015550100,8/9/2026 8:00,A\n";
    assert_eq!(bad_lines(changes(ambiguous)), [(1, LineError::DayOrMonth)]);
    let dropped = "201,5550100,2026-08-29,A\n201,201,2026-08-29,A\n201,55501,2026-08-29,A\n";
    assert_eq!(bad_lines(changes(dropped)), [(3, LineError::TooFewDigits)], "0000201 has lost its zeros");
}

#[test]
fn changes_that_are_invalid_are_returned_and_load_once_they_are_corrected() {
    let options = Options { max_bad_lines: 9, max_reject_bytes: 1_000, ..Options::default() };
    let content =
        "2015550100,2026-08-29T08:00:00,A\n201,555010,2026-08-29T08:00:00,A\n2015550101,soon,D\nx2015550101\n";
    let (summary, _) = entries("list.txt", content, &options).unwrap();
    let expected = "phone_number,changed_at,action,rejected_because\n201555010,2026-08-29T08:00:00,A,too few digits\n\
                    2015550101,soon,D,invalid date or time\nx2015550101,,,wrong number of columns\n";
    assert_eq!((summary.rejects.text.as_str(), summary.rejects.left_out), (expected, 0));
    let corrected = expected.replace("201555010,", "2015550100,").replace("soon", "2026-08-29 08:00");
    let corrected = corrected.split_once("x2").unwrap().0;
    let expected = [(A, EIGHT.into(), Action::Add), (A + 1, EIGHT.into(), Action::Delete)];
    assert_eq!(changes(corrected).unwrap(), expected);
}

#[test]
fn a_first_line_that_lost_its_start_is_not_skipped_as_a_title() {
    let line = "2015550100,2026-08-29T08:00:00,A\n";
    for format in [None, Some(Format::Change)] {
        let read =
            |first: &str| entries("list.txt", format!("{first}{line}"), &Options { format, ..Options::default() });
        for start in 1..line.len() - 1 {
            assert!(read(&line[start..]).is_err(), "{format:?}: {:?}", &line[start..]);
        }
        assert_eq!(read("Changes of 2026\n").unwrap().0.files[0].read_as.blank, 1);
    }
}

#[test]
fn changes_come_in_file_order_and_their_times_are_summed_up() {
    let content =
        "2015550100,2026-08-29T08:00:00,A\n2015550100,2026-08-27T08:00:00,D\n2015550100,2026-08-28T08:00:00,A\n";
    let (summary, entries) = entries("list.txt", content, &Options::default()).unwrap();
    let days: Vec<String> = entries.into_iter().map(|entry| change(entry).1[..10].to_owned()).collect();
    assert_eq!(days, ["2026-08-29", "2026-08-27", "2026-08-28"]);
    let times =
        Times { earliest: date(2026, 8, 27).at(8, 0, 0, 0), latest: date(2026, 8, 29).at(8, 0, 0, 0), utc: false };
    assert_eq!(summary.times, Some(times));
    assert_eq!(summary.format(), Some(Format::Change));
}

#[test]
fn an_unknown_action_rejects_the_file_whatever_is_tolerated() {
    let good = "2015550100,2026-08-29T08:00:00,A\n";
    for bad in [
        "2015550101,2026-08-29T08:00:00,X\n",
        "2015550101,2026-08-29T08:00:00,\n",
        "2015550101,2026-08-29T08:00:00,AD\n",
        "201,5550101,2026-08-29T08:00:00,Add\n",
        // What is unknown about the action counts more than what is wrong with the rest.
        "x,y,U\n",
    ] {
        let options = Options { max_bad_lines: 1_000, ..Options::default() };
        match changes_with("list.txt", format!("{good}\n{bad}{good}"), &options) {
            Err(error @ ListFileError::FatalLine(_)) => {
                let said = "list.txt line 3: unknown action (neither add nor delete), so the whole file is rejected";
                assert_eq!(error.to_string(), said, "{bad}");
            }
            other => panic!("{bad}: {other:?}"),
        }
    }
}

#[test]
fn bad_lines_are_named_and_may_be_tolerated() {
    let content = "2015550100,2026-08-29T08:00:00,A\n201555010,2026-08-29T08:00:00,A\n2015550100,29/08/2026,A\n\
                   2015550100,2026-08-29,A\n2015550100,2026-08-29T08:00:00Z,A\n2015550100,A\n\
                   201,5550100,1,2026-08-29T08:00:00,A\n2015550100\n";
    let expected = [
        (2, LineError::TooFewDigits),
        (3, LineError::TimeForm),
        (4, LineError::TimeForm),
        (5, LineError::TimeForm),
        (6, LineError::Columns),
        (7, LineError::Columns),
        (8, LineError::Columns),
    ];
    assert_eq!(bad_lines(changes(content)), expected);
    let options = Options { max_bad_lines: 7, ..Options::default() };
    assert_eq!(changes_with("list.txt", content, &options).unwrap().len(), 1);
}

#[test]
fn a_last_line_that_was_cut_off_is_bad() {
    let whole = "2015550100,2026-08-29T08:00:00,A\n201,5550101,2026-08-29T08:00:00,D";
    assert_eq!(changes(whole).unwrap().len(), 2);
    for end in 34..whole.len() {
        let why = bad_lines(changes(&whole[..end]));
        assert!(matches!(why[..], [(2, LineError::CutOff | LineError::UnknownAction)]), "{end}: {why:?}");
    }
}

#[test]
fn a_change_outside_the_declared_area_is_bad() {
    let content = "2015550100,2026-08-29T08:00:00,A\n2125550100,2026-08-29T08:00:00,D\n";
    let reading = changes_with("2026-11-9_201_a.txt", content, &Options::default());
    assert_eq!(bad_lines(reading), [(2, LineError::OutsideArea)]);
}

#[test]
fn a_change_list_that_is_empty_must_be_known_to_be_one() {
    let options = Options { allow_empty: true, format: Some(Format::Change), ..Options::default() };
    assert_eq!(changes_with("list.txt", "", &options).unwrap(), []);
    let options = Options { format: Some(Format::Change), ..Options::default() };
    assert!(matches!(changes_with("list.txt", "\n", &options), Err(ListFileError::Empty { .. })));
}

#[test]
fn no_error_repeats_the_content() {
    let error = changes("2015550100,2026-08-29T08:00:00,A\n2015559876,2026-08-29T08:00:00,SECRET\n").unwrap_err();
    assert!(!format!("{error} {error:?}").contains("5559"));
    assert!(!format!("{error} {error:?}").contains("SECRET"));
}

proptest! {
    #[test]
    fn written_entries_round_trip(
        rows in vec((0_u64..10_000_000_000, 0_i64..4_000_000_000, any::<bool>(), any::<bool>()), 1..100), crlf: bool,
    ) {
        let end = if crlf { "\r\n" } else { "\n" };
        let (mut content, mut expected) = (String::new(), Vec::new());
        for (value, second, add, flat) in rows {
            let at = date(1971, 1, 1).at(0, 0, 0, 0) + jiff::SignedDuration::from_secs(second);
            let comma = if flat { "," } else { "" };
            let action = if add { 'A' } else { 'D' };
            content.push_str(&format!("{:03}{comma}{:07},{at},{action}{end}", value / 10_000_000, value % 10_000_000));
            let action = if add { Action::Add } else { Action::Delete };
            expected.push((10_000_000_000 + value, at.to_string(), action));
        }
        // All of them may be deletions.
        let declared = Options { format: Some(Format::Change), ..Options::default() };
        prop_assert_eq!(changes_with("list.txt", &content, &declared).unwrap(), expected);
    }
}

#[test]
fn deletions_alone_are_a_change_list_only_if_declared() {
    let content = "2015550100,2026-12-18,D\n2015550101,2026-12-18,D\n";
    let error = entries("scrubbed.csv", content, &Options::default()).unwrap_err();
    assert!(matches!(error, ListFileError::OnlyDeletions { .. }), "{error}");
    let declared = Options { format: Some(Format::Change), ..Options::default() };
    assert_eq!(changes_with("scrubbed.csv", content, &declared).unwrap().len(), 2);
    assert_eq!(changes_with("2026-12-18_201_a.txt", content, &Options::default()).unwrap().len(), 2, "by its name");
    assert_eq!(
        changes_with("a.csv", format!("{content}2015550102,2026-12-18,A\n"), &Options::default()).unwrap().len(),
        3
    );
}
