//! Tests how the directions, results and notes of a call log are read.

use dnc_files::FileKind::Calls;

use super::layouts::{all_records, expand, options};

#[test]
fn a_remark_that_only_mentions_a_list_is_no_request_in_a_call_log() {
    for (column, cell, is_request) in [
        ("DNC Requested", "Yes", true),
        ("DNC Requested", "No", false),
        ("OK to Call", "N", true),
        ("Opt In", "N", false),
        ("Opt Out Date", "11/15/2026", true),
        ("DNC Scrub Date", "11/15/2026", false),
        ("Notes", "not on the DNC list", false),
        ("DNC Checked", "Yes", false),
        ("Federal DNC", "Yes", false),
        ("Notes", "wants to be removed", true),
        ("Notes", "opted out of all marketing", true),
        ("Notes", "on national DNC and said stop calling", true),
        ("Notes", "on national DNC but existing customer", false),
        ("Notes", "opted out of extended warranty", false),
        ("Notes", "opted out of promotions", true),
        ("Notes", "opted out of future campaigns", true),
        ("Subject", "Do not call again", true),
        ("Notes", "Opt Out", true),
        ("Notes", "Add to national DNC", true),
        ("Notes", "put her on state DNC", true),
        ("Notes", "don't call until Monday", false),
        ("Wrap-up Code", "Wrong Number", false),
    ] {
        let text = format!("Phone,Time,Result,{column}\n2015550101,2026-12-01 10:00:05,Answered,{cell}\n");
        assert_eq!(
            !all_records(text, &options(Calls, "")).unwrap()[0].remarks.stop_columns.is_empty(),
            is_request,
            "{column}: {cell}"
        );
    }
}

#[test]
fn text_in_a_call_log_that_is_neither_a_request_nor_routine_needs_a_reader() {
    for (column, cell, choices, is_unread) in [
        ("Notes", "forget we exist", "", true),
        ("Notes", "forget we exist", "column objection=Notes", false),
        ("Notes", "stop calling", "ignore Notes", true),
        ("Notes", "likes the blue one", "ignore Notes", false),
        ("Notes", "customer canceled callbacks", "", true),
        ("Notes", "drop customer", "", true),
        ("Notes", "Canceled", "", false),
        ("Wrap-up Code", "RMV", "", true),
        ("Wrap-up Code", "No call back", "", true),
        ("Wrap-up Code", "No Answer - 2", "", false),
        ("Wrap-up Code", "107", "", true),
        ("Wrap-up Seconds", "107", "", false),
        ("Notes", "Left voicemail", "", false),
        ("Notes", "stop calling", "", false),
        ("Extra", "she has had quite enough of us", "", true),
        ("Street", "12 North Martin Luther King Drive", "", false),
        ("DNC Requested", "Pending", "", true),
        ("DNC Requested", "No", "", false),
    ] {
        let text = format!("Phone,Time,Result,{column}\n2015550101,2026-12-01 10:00:05,Answered,{cell}\n");
        assert_eq!(
            all_records(text, &options(Calls, choices)).unwrap()[0].remarks.has_unread_note,
            is_unread,
            "{column}: {cell}"
        );
    }
}

#[test]
fn only_a_column_that_is_named_as_a_direction_skips_calls() {
    for (column, calls) in [("In or Out", 1), ("Call Type", 1), ("Lead Source", 2), ("Lead Type", 2)] {
        let text =
            expand(&format!("Phone,Time,{column}/~1,2026-12-01 10:00:05,Inbound/~2,2026-12-01 10:00:05,Outbound"));
        assert_eq!(all_records(text, &options(Calls, "")).unwrap().len(), calls, "{column}");
    }
}

#[test]
fn an_unclear_direction_skips_no_call_and_a_recording_hides_no_request() {
    let rows = ["Internal to External,Robocall", "from-internal,Voicemail Drop", "In-State,stop calling", "Internal,"];
    let rows = rows.map(|row| format!("~1,2026-12-01 10:00:05,{row}")).join("/");
    let calls = all_records(expand(&format!("Phone,Time,Direction,Notes/{rows}")), &options(Calls, "")).unwrap();
    let remarks = calls.iter().map(|call| (call.remarks.automation.is_some(), call.remarks.stop_columns.len()));
    assert_eq!(Vec::from_iter(remarks), [(true, 0), (true, 0), (false, 1)]);
}

#[test]
fn a_request_in_a_call_of_unknown_direction_needs_a_reader() {
    for (direction, is_unread) in [("Outbound", false), ("Leg B", true)] {
        let text = expand(&format!("From,To,Time,Direction,Result/~1,~2,2026-12-01 10:00:05,{direction},DNC"));
        assert_eq!(all_records(text, &options(Calls, "")).unwrap()[0].remarks.has_unread_note, is_unread);
    }
}

#[test]
fn the_called_partys_address_is_found_under_its_usual_names() {
    use dnc_files::Field::{PossibleAddress, PossibleBrand, State, TimeZone, Unused, Zip};

    for (column, cell, field) in [
        ("Lead State", "Illinois", State),
        ("ST", "IL", State),
        ("State/Province", "IL", State),
        ("BILLING_POSTAL_CODE", "60601", Zip),
        ("Contact Time Zone", "America/Chicago", TimeZone),
        ("Time Zone", "America/Chicago", Unused),
        ("Agent State", "IL", Unused),
        ("Lead State", "New", Unused),
        ("Customer Name", "Virginia", Unused),
        ("Address", "12 North Main Street Chicago IL 60601", State),
        ("Service Territory", "IL", PossibleAddress),
        ("Address", "1 Main St Miami FL", State),
        ("Address", "1 Main St Miami FL 93701", State),
        ("gmt_offset_now", "-6.00", PossibleAddress),
        ("Office", "Illinois", Unused),
        ("Balance", "-6.00", Unused),
        ("DBA", "Harbor", PossibleBrand),
    ] {
        let text = format!("Phone,Time,{column}\n2015550101,2026-12-01 10:00:05,{cell}\n");
        assert_eq!(all_records(text, &options(Calls, "")).unwrap()[0].layout.columns[2].field, field, "{column}");
    }
}

#[test]
fn neither_a_second_dialed_number_nor_a_follow_up_is_dropped() {
    let text = expand("Phone,Time,Alt Phone Dialed,Call Type/~1,2026-12-01 10:00:05,~2,Inbound Lead Follow-up");
    assert!(all_records(&text, &options(Calls, "")).is_err());
    assert_eq!(all_records(&text, &options(Calls, "column phone_number=Phone")).unwrap().len(), 1);
}

#[test]
fn an_inbound_call_that_another_column_calls_outbound_is_invalid() {
    for (column, cell, is_invalid) in
        [("Call Type", "Dialed", true), ("Queue", "Outbound", true), ("Queue", "Outbound Sales", false)]
    {
        let rows = format!("~1,2026-12-01 10:00:05,Outbound,/~2,2026-12-01 10:00:05,Inbound,{cell}");
        let calls = all_records(expand(&format!("Phone,Time,Direction,{column}/{rows}")), &options(Calls, "")).unwrap();
        let errors = Vec::from_iter(calls.iter().filter_map(|call| call.error));
        assert_eq!(errors, Vec::from_iter(is_invalid.then_some(dnc_files::LineError::DirectionConflict)), "{cell}");
    }
}

#[test]
fn a_column_that_names_another_phone_column_selects_the_called_number() {
    for (columns, selector, line) in
        [("alt_phone,alt_dial", "ALT", 2), ("alt_phone,alt_dial", "MAIN", 1), ("Mobile,Number Called", "Mobile", 2)]
    {
        let text = expand(&format!("Phone,Time,{columns}/~1,2026-12-01 10:00:05,~2,{selector}"));
        let number = all_records(text, &options(Calls, "")).unwrap()[0].numbers[0].to_string();
        assert!(number.ends_with(&expand(&format!("~{line}")).trim().to_owned()), "{selector}");
    }
}

#[test]
fn an_email_a_planned_task_or_a_transfer_is_not_a_call() {
    for (column, cell, is_call) in [
        ("Type", "Email", false),
        ("Lead Type", "Email", true),
        ("Status", "Not Started", false),
        ("Result", "Meeting", true),
        ("Call Type", "3rd party transfer", false),
    ] {
        let calls =
            all_records(expand(&format!("Phone,Time,{column}/~1,2026-12-01 10:00:05,{cell}")), &options(Calls, ""));
        assert_eq!(calls.unwrap()[0].error.is_none(), is_call, "{column}");
    }
}

#[test]
fn a_texts_footer_is_no_request() {
    let text = expand("To,Time,Body/~1,2026-12-01 10:00:05,Save on solar today. Reply STOP to opt out");
    let remarks = &all_records(text, &options(Calls, "")).unwrap()[0].remarks;
    assert!(remarks.is_text && remarks.stop_columns.is_empty());
}
