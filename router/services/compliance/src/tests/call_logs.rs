//! Tests the import of call logs from dialers and switches.

use std::io::Cursor;

use dnc_clock::today;
use futures::future::BoxFuture;
use jiff::civil::Date;
use parking_lot::Mutex;

use super::*;

/// Collects the calls of an import.
impl CallDestination for Mutex<Vec<v1::MadeCall>> {
    type Error = Error;

    fn start(&self, _: v1::StartImportRecordRequest) -> BoxFuture<'_, Result<v1::StartImportRecordResponse, Error>> {
        Box::pin(async { Ok(Default::default()) })
    }

    fn send(&self, request: v1::ReportCallLogRequest) -> BoxFuture<'_, Result<v1::ReportCallsResponse, Error>> {
        let [recorded, unread_rows] = [request.calls.len(), request.unread_rows.len()].map(|count| count as u64);
        self.lock().extend(request.calls);
        Box::pin(async move { Ok(v1::ReportCallsResponse { recorded, unread_rows, ..Default::default() }) })
    }

    fn finish(&self, _: v1::FinishImportRecordRequest) -> BoxFuture<'_, bool> {
        unreachable!("the import has no record")
    }

    fn undo(&self, _: v1::UndoImportRequest) -> BoxFuture<'_, Result<v1::UndoResult, Error>> {
        unreachable!("the import replaces nothing")
    }
}

/// Returns the most recent past date that is Sunday number `week` of `month`. US clocks change on the 2nd Sunday of
/// March and the 1st of November.
fn recent_nth_sunday(month: i8, week: i8) -> Date {
    let sunday = |year| {
        Date::new(year, month, 1).and_then(|first| first.nth_weekday_of_month(week, jiff::civil::Weekday::Sunday))
    };
    let sundays = [today().year(), today().year() - 1].map(|year| sunday(year).expect("a date"));
    sundays.into_iter().find(|day| *day < today()).expect("last year's date is in the past")
}

async fn import(text: String, time_zone: &str) -> Result<(v1::UploadResult, Vec<v1::MadeCall>), Error> {
    let mut read_options = dnc_files::Options { kind: dnc_files::FileKind::Calls, ..Default::default() };
    read_options.layout.formats.time_zone = time_zone.into();
    let log = CallLog {
        file: dnc_api::upload::UploadedFile { name: "cdr.csv".into(), content: Cursor::new(text), read_options },
        defaults: vec!["telemarketer=Acme".into()],
        dry_run: false,
        max_reject_bytes: 1 << 20,
        replaces: String::new(),
        reason: String::new(),
        undo_opt_outs: false,
        no_opt_outs: false,
    };
    let calls = Mutex::new(Vec::new());
    Ok((log.import(&calls).await?, calls.into_inner()))
}

#[tokio::test]
async fn the_same_call_is_read_from_the_log_of_each_dialer() {
    let day = recent_nth_sunday(1, 3);
    let time: jiff::Timestamp = format!("{day}T20:30:05Z").parse().expect("a time");
    let (epoch, us_date, rfc) = (time.as_second(), day.strftime("%m/%d/%Y"), time.strftime("%a, %d %b %Y %T +0000"));
    for text in [
        format!(
            "call_date\tphone_number_dialed\tstatus\tlength_in_sec\tphone_number\n{day} 14:30:05\t2015550100\tNI\t65\t3125550100\n"
        ),
        format!("From,To,StartTime,Duration,Direction\n+13125550100,+12015550100,\"{rfc}\",65,outbound-api\n"),
        format!("caller_id_number,destination_number,start_epoch,billsec\nanonymous,12015550100,{epoch},65\n"),
        format!("Date;Time;ANI;DNIS;Duration\n{us_date};2:30:05 PM;3125550100;(201) 555-0100;1:05\n"),
        format!(
            ",3125550100,2015550100,out,,SIP/1,SIP/2,Dial,,{day} 14:30:05,{day} 14:30:10,{day} 14:31:10,65,60,ANSWERED,3\n"
        ),
    ] {
        let (result, calls) = import(text.clone(), "America/Chicago").await.expect("read");
        let parsed: Vec<_> = calls
            .iter()
            .map(|call| (&*call.phone_number, &*call.called_at, call.duration_s, &*call.telemarketer))
            .collect();
        assert_eq!((parsed, result.lines), (vec![(ANN, &*time.to_string(), Some(65), "Acme")], vec![]), "{text}");
    }
}

#[tokio::test]
async fn bad_rows_are_returned_inbound_calls_are_skipped_and_the_rest_is_recorded() {
    let (spring, fall) = (recent_nth_sunday(3, 2), recent_nth_sunday(11, 1));
    let text = format!(
        "to,time,direction\nanonymous,{fall} 10:00,out\n2015550100,{spring} 02:30,out\n2015550100,{fall} 01:30,out\n\
         2015550101,{fall} 10:00,inbound\n2015550101,2099-01-01 10:00,out\n2015550101,{fall},out\n"
    );
    let (result, calls) = import(text, "America/New_York").await.expect("read");
    assert_eq!(calls.iter().map(|it| it.called_at.clone()).collect::<Vec<_>>(), [format!("{fall}T05:30Z")]);
    assert_eq!(result.lines.iter().map(|it| it.line).collect::<Vec<_>>(), [2, 3, 6, 7]);
    assert_eq!((result.applied, result.rejected, result.rejects.lines().count(), result.notes.len()), (1, 4, 5, 5));
}

#[tokio::test]
async fn a_log_with_local_times_and_no_zone_or_without_a_called_number_is_rejected() {
    let day = recent_nth_sunday(1, 3);
    for (text, hint) in [
        (format!("to,time\n2015550100,{day} 10:00\n"), "time zone"),
        (format!("a,b,time\n2015550100,3125550100,{day}T10:00:00Z\n"), "which column has the called number"),
    ] {
        let error = import(text, "").await.expect_err("rejected").to_string();
        assert!(error.contains(hint), "{error}");
    }
}

#[tokio::test]
async fn an_unreadable_or_conflicting_address_is_not_dropped() {
    let day = recent_nth_sunday(1, 3);
    for (column, cell, state) in [
        ("State", "Calif.", "other"),
        ("ZIP", "9x", "other"),
        ("Lead Time Zone", "PST", "other"),
        ("Lead Time Zone", "EST", ""),
        ("State", "Completed", ""),
        ("Billing State,Mailing State", "NJ,CA", "other"),
        ("Billing State,Mailing State", "NJ,New Jersey", "NJ"),
        ("State,ZIP", "CA,93701.0", "CA"),
        ("Address", "\"Fresno, CA\"", "CA"),
        ("Territory", "CA", "other"),
        ("Territory", "NJ", ""),
        ("State,gmt_offset_now", "CA,-8.00", "CA"),
        ("gmt_offset_now", "-8.00", "other"),
    ] {
        let (_, calls) =
            import(format!("to,time,{column}\n2015550100,{day}T20:30:05Z,{cell}\n"), "").await.expect("read");
        assert_eq!(calls[0].state, state, "{column}");
    }
}
