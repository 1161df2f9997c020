//! Columns and rows that are understood by their content as well as by their names.

use dnc_files::{FileKind, LineError, ListFileError, Options, TimeParser, is_placeholder_date};

use super::{bad_lines, numbers, reading, reading_with};

const A: u64 = 12_015_550_100;
const B: u64 = 12_015_550_101;

fn error(content: &str) -> String {
    reading("list.csv", content).unwrap_err().to_string()
}

#[test]
fn a_column_of_phone_numbers_is_read_whatever_it_is_called() {
    for content in [
        "Landline;WhatsApp\n2015550100;12015550101\n",
        "Title\nwho,reach1,reach2\nAda,2015550100,2015550101\n",
        "DNC_Home,DNC_Cell,DNC_Work\n2015550100,2015550101,\n",
        "Ada,2015550100,home\nBo,,mobile\nCy,2015550101,home\n",
        "phone,optin_time,opted_in\n2015550100,,2025-01-01\n2015550101,2025-01-01 10:00,\n",
    ] {
        assert_eq!(numbers("list.csv", content), [A, B], "{content}");
    }
}

#[test]
fn a_column_that_is_not_read_is_named() {
    let (summary, numbers) = reading("list.csv", "phone,Order Number,Fax\n2015550100,2015550198,2015550199\n").unwrap();
    assert_eq!(numbers, [A]);
    assert!(summary.files[0].read_as.to_string().ends_with("phone numbers: Order Number, Fax"));
    assert!(error("from,to\n2015550199,2015550100\n").contains("candidates: from, to"));
    let late = format!("phone,other\n{}2015550100,2015550101\n", "2015550100,\n".repeat(1_000));
    assert_eq!(bad_lines(reading("list.csv", late)), [(1_002, LineError::UnreadNumber)]);
    let late = format!("phone,other\n{}2015550100,201-555-0101 (wife)\n", "2015550100,\n".repeat(1_000));
    assert_eq!(bad_lines(reading("list.csv", late)), [(1_002, LineError::UnreadNumber)]);
    assert!(matches!(reading("list.csv", "A|2015550100\nD|2015550101\n"), Err(ListFileError::ChangeList { .. })));
}

#[test]
fn a_removal_guesses_no_column_and_keeps_rows_that_are_marked_do_not_call() {
    let removal = Options { kind: FileKind::Removals, ..Options::default() };
    let read = |content| reading_with("list.csv", content, &removal);
    assert!(
        matches!(read("phone,other\n2015550100,2015550101\n"), Err(ListFileError::Layout(error)) if error.code == "phone_column_unclear")
    );
    assert_eq!(bad_lines(read("phone,dnc\n2015550100,no\n2015550101,yes\n")), [(3, LineError::MarkedDoNotCall)]);
    for content in [
        "phone,status\n2015550100,active\n2015550101,do not call\n",
        "phone,opt_out_date\n2015550100,\n2015550101,2026-12-01\n",
        "phone,Blacklisted\n2015550100,no\n2015550101,yes\n",
        "phone,Last Reply\n2015550100,hi\n2015550101,STOP\n",
    ] {
        assert_eq!(bad_lines(read(content)), [(3, LineError::MarkedDoNotCall)], "{content}");
    }
}

#[test]
fn a_removal_keeps_rows_that_another_column_does_not_approve() {
    let removal = Options { kind: FileKind::Removals, ..Options::default() };
    let read = |name, first, second| {
        reading_with("list.csv", format!("phone,{name}\n2015550100,{first}\n2015550101,{second}\n"), &removal)
    };
    for (name, yes, no) in [
        ("Remove", "yes", "no"),
        ("Remove", "x", ""),
        ("Consent", "1", "0"),
        ("Status", "approved", "denied"),
        ("Legal review", "done", "Pending"),
        ("Remove", "yes", "ask legal"),
        ("Status", "approved", "waiting for legal"),
        ("Status", "approved", ""),
        ("Decision", "remove", "do not remove"),
        ("Keep on list", "no", "yes"),
        ("Do not remove", "no", "yes"),
    ] {
        assert_eq!(bad_lines(read(name, yes, no)), [(3, LineError::NotApproved)], "{name}");
    }
    assert_eq!(bad_lines(read("Approved", "", "")), [(2, LineError::NotApproved), (3, LineError::NotApproved)]);
    for (name, first, second) in [("Email Opt Out", "yes", "no"), ("City", "Newark", ""), ("Status", "new", "sold")] {
        assert_eq!(read(name, first, second).unwrap().1, [A, B], "{name}");
    }
}

#[test]
fn a_flag_applies_to_its_own_phone_column() {
    let content = "Home Phone,Home DNC,phone2,phone2_dnc\n2015550100,yes,2015550199,no\n2015550198,no,2015550101,yes\n";
    assert_eq!(numbers("list.csv", content), [A, B]);
    assert!(error("Phone,Mobile,Cell DNC\n2015550100,2015550101,no\n").contains("\"Phone\" has none"));
}

#[test]
fn mixed_statuses_are_named() {
    assert_eq!(numbers("list.csv", "phone,Body\n2015550100,STOP\n2015550101,leave me alone\n"), [A, B]);
    for other in ["subscribed", "SALE"] {
        assert!(error(&format!("phone,Status\n2015550100,DNC\n2015550101,{other}\n")).contains("column \"Status\""));
    }
    assert_eq!(numbers("list.csv", "phone,status\n2015550100,active\n"), [A]);
}

#[test]
fn a_short_error_message_is_not_a_list_of_its_support_number() {
    for content in [
        "Access denied\nContact support\n201-555-0199\n",
        r#"{"error":"expired","support_phone":"201-555-0199"}"#,
        "error,support_phone\nSubscription expired,201-555-0199\n",
        "status,phone\nERROR,201-555-0199\n",
        "code,message,support\n403,Access denied,201-555-0199\n",
    ] {
        assert!(error(content).contains("error message"), "{content}");
    }
    assert_eq!(numbers("list.csv", "phone,notes\n2015550100,called in error\n"), [A]);
    assert_eq!(numbers("list.txt", "403,5550100\n").len(), 1);
}

#[test]
fn a_table_without_a_final_line_ending_may_be_cut_off() {
    let is_cut = |content| reading("list.csv", content).unwrap().0.files[0].read_as.ends_mid_line;
    assert!(is_cut("phone\n2015550100") && !is_cut("phone\n2015550100\n"));
}

#[test]
fn national_numbers_may_have_their_trunk_prefix() {
    for (default_country, content, number) in
        [(44, "020 1555 0100\n", 442_015_550_100), (61, "0255500100\n", 61_255_500_100)]
    {
        let options = Options { default_country, ..Options::default() };
        assert_eq!(reading_with("list.txt", content, &options).unwrap().1, [number]);
    }
}

#[test]
fn a_timestamp_has_its_earlier_day_and_a_placeholder_has_none() {
    let dates = TimeParser::default();
    for text in ["2026-05-01T23:00:00-05:00", "2026-05-02T01:00:00+02:00", "2026-05-01 10:00:00 UTC"] {
        assert_eq!(dates.day(text).unwrap().to_string(), "2026-05-01");
    }
    assert!(
        ["1970-01-01T00:00:00Z", "1/1/1900", "12/31/1969 19:00", "0000-00-00"].into_iter().all(is_placeholder_date)
    );
    assert!(
        ["1/1/00", "1/0/00 0:00", "12/30/99", "30-Dec-99", "1-Jan-70", "01.01.01"].into_iter().all(is_placeholder_date)
    );
    assert!(!["1970-01-02", "1/1/26", "1/2/00", "1-Jan-26", "", "1900"].into_iter().any(is_placeholder_date));
}
