//! Tests reports on call logs that lack facts, have bad rows or are corrected. In a command line, `~` is a space within an
//! argument.

use anyhow::{Context, Result, ensure};
use dnc_proto::v1;
use dnc_tests::ordinary::days_ago;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::cli_mistakes::DevCli;

const LISTED: &str = "3125550100";

fn first_json(output: &str) -> Result<Value> {
    Ok(serde_json::Deserializer::from_str(output).into_iter().next().context("no output")??)
}

fn report(cli: &DevCli) -> Result<Value> {
    Ok(first_json(&cli.run("report -o json")?)?["audit"].take())
}

fn states(report: &Value) -> [&str; 4] {
    [0, 1, 2, 3].map(|index| report["safe_harbor"][index]["state"].as_str().unwrap_or_default())
}

/// The field of each call in one of a report's lists, by the last 2 digits of its number.
fn calls(report: &Value, list: &str, field: &str) -> Value {
    let calls = report[list].as_array().into_iter().flatten();
    calls
        .map(|call| (call["phone_number"].as_str().unwrap_or_default()[10..].to_owned(), call[field][0].clone()))
        .collect()
}

fn evidence(cli: &DevCli, number: &str, expected: &[&str]) -> Result<()> {
    cli.run(&format!("audit evidence {number}"))?;
    let page = std::fs::read_to_string(cli.directory.path().join(format!("evidence-1{number}.html")))?;
    ensure!(expected.iter().all(|text| page.contains(text)), "{expected:?}: {page}");
    Ok(())
}

fn import_id(output: &str) -> Result<String> {
    Ok(first_json(output)?["import_id"].as_str().context("no import ID")?.into())
}

#[tokio::test]
async fn a_call_takes_missing_facts_from_its_check_and_is_undetermined_without_them() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    cli.run("policy defaults --technology manual")?;
    cli.run("policy defaults --campaign robo --technology prerecorded --purpose marketing")?;
    cli.run(&format!("exempt grant {LISTED} --basis consent --brand Harbor --since {} --granted-by web", days_ago(9)))?;
    cli.run(&format!("check {LISTED} --brand Harbor --call-id c"))?;
    cli.write("leads.csv", "Phone\n3125559001\n3125559002\n")?;
    cli.expect_error("scrub leads.csv --out o --technology prerecorded --purpose marketing", "2 no_consent")?;
    cli.run("check 3125559003 3125559004 3125559005")?;
    cli.run("suppress add 3125559006 --reason stop --added-by kim")?;
    let rows = ["0100,c,,", "9001,,,", "9002,,manual,", "9003,,,robo", "9004,,,", "9005,,manual,winter", "9006,,,"];
    let rows = rows.map(|row| format!("312555{row},{:.3},kim\n", Timestamp::now())).concat();
    cli.write("cdr.csv", &format!("phone,call_id,technology,campaign,time,agent\n{rows}"))?;
    cli.expect_output("calls import cdr.csv", "LISTED at the time: 1")?;
    cli.run(&format!(
        "suppress add 3125559005 --reason late --added-by kim --campaign fall --requested-at {}",
        days_ago(5)
    ))?;

    let first = report(&cli)?;
    let violations = json!({ "01": "no_consent", "03": "no_consent", "06": "opted_out" });
    assert_eq!(calls(&first, "first_violations", "kinds"), violations);
    assert_eq!(calls(&first, "first_undetermined", "reasons"), json!({ "02": "technology", "05": "other_campaign" }));
    ensure!(first["first_violations"][0]["kind"] == "opted_out" && first["violations_by_agent"]["kim"] == 3, "{first}");
    evidence(&cli, LISTED, &["Violations: 0", "brand: Harbor (from its check)"])?;
    evidence(&cli, "3125559004", &["technology: manual (ASSUMED from a default)"])?;

    cli.run("suppress undo 3125559005 --reason wrong~number")?;
    let undone = report(&cli)?;
    assert_eq!((&undone["undetermined"], &undone["opt_outs"]["honoured_within_ms"]), (&json!(1), &json!(0)));
    cli.run("calls import cdr.csv --ignore-column call_id")?;
    assert_eq!(report(&cli)?["calls"], 7, "a call counts once, with or without its ID");
    cli.run("tenant create new")?;
    cli.expect_output("calls import cdr.csv --tenant new", "no record of the lists and settings of that time: 7")?;
    let new = first_json(&cli.run("report -o json --tenant new")?)?;
    ensure!(new["audit"]["log_started_at"].as_str() >= first["generated_at"].as_str(), "{new}");

    // A second report can reveal a violation, but not clear one.
    cli.expect_output("calls import cdr.csv --set technology=manual", "with other facts")?;
    assert_eq!(calls(&report(&cli)?, "first_violations", "kinds"), violations);
    // The call's own check assumed the default too, and an earlier one has the address.
    cli.run("check 3125559003 --state WA --call-id earlier --purpose informational")?;
    cli.run("check 3125559002 --call-id z")?;
    cli.run("check 3125559003 --call-id z")?;
    let now = Timestamp::now();
    cli.write("later.csv", &format!("phone,time,call_id\n3125559002,{now:.3},z\n3125559003,{now:.3},z\n"))?;
    cli.run("calls import later.csv")?;
    evidence(&cli, "3125559002", &["Cannot be determined: 2"])?;
    evidence(&cli, "3125559003", &["address: US-WA (from its check)"])?;
    cli.write("other.csv", &format!("phone,time\n7735550100,{:.3}\n", Timestamp::now()))?;
    cli.run("calls import other.csv")?;
    assert_eq!(states(&report(&cli)?)[0], "not_met", "no federal list covers this area code");
    cli.dev.stop().await
}

#[tokio::test]
async fn rejected_rows_count_until_fixed_or_dismissed_and_imports_can_be_replaced() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("check 3125559001 3125559002")?;
    let now = Timestamp::now().strftime("%F %T%.3f");
    let rows = ["3125559001,out", "913125559002,out", "3.13E+09,out", "3125559003,inbound"]
        .map(|row| format!("{row},{now}\n"));
    cli.write("cdr.csv", &format!("to,direction,time\n{}", rows.concat()))?;
    let wrong = import_id(&cli.expect_error("calls import cdr.csv --time-zone Asia/Tokyo -o json", "")?)?;
    cli.expect_error("calls import cdr.csv --time-zone UTC", &format!("--replace {wrong}"))?;
    let replace =
        format!("calls import cdr.csv --time-zone UTC --replace {wrong} --reason wrong~zone --rejects bad.csv -o json");
    let right = import_id(&cli.expect_error(&replace, "call_log_replaced")?)?;
    cli.expect_error(
        &replace.replace("UTC", "Europe/Paris").replace("bad.csv", "other.csv"),
        "already withdrawn or replaced",
    )?;
    let open = report(&cli)?;
    assert_eq!((&open["calls"], states(&open)[1]), (&json!(1), "no_evidence"), "{open}");
    cli.expect_error("report --strict", "not evaluated: 2")?;
    evidence(&cli, "3125559001", &["Calls reported: 1", "WITHDRAWN", "wrong zone"])?;
    evidence(&cli, "3125559002", &["cdr.csv (line 3) was rejected"])?;
    evidence(&cli, "3125559003", &["skipped as an inbound"])?;

    let rejects = std::fs::read_to_string(cli.directory.path().join("bad.csv"))?;
    cli.write("bad.csv", &rejects.replace("91312", "312"))?;
    cli.expect_error("calls import bad.csv --time-zone UTC", "calls recorded: 1")?;
    cli.expect_error("report --strict", "not evaluated: 1")?;
    cli.run(&format!("imports dismiss {right} --reason test~call"))?;
    cli.run("report --strict")?;
    assert_eq!(states(&report(&cli)?), ["met"; 4]);
    cli.expect_error(&format!("report --strict --start-date {}", days_ago(2)), "0 met")?;
    cli.expect_error(&format!("audit evidence {LISTED} --strict --from {}", days_ago(2)), "the audit log starts at")?;

    // One call fixes only one of two rejected redials.
    cli.write("redials.csv", "to,time,call_id\n3125559001,bad,lead\n3125559001,bad,lead\n")?;
    cli.expect_error("calls import redials.csv --column called_at=time", "rows rejected: 2")?;
    cli.write("redials.csv", &format!("to,time,call_id\n3125559001,{:.3},lead\n", Timestamp::now()))?;
    let fix = import_id(&cli.run("calls import redials.csv -o json")?)?;
    cli.expect_error("report --strict", "not evaluated: 1")?;
    cli.run(&format!("imports undo {fix} --reason test~data"))?;

    // Without seconds, two rows are two calls, however often the log is imported.
    let row = format!("3125559004,{}\n", Timestamp::now().strftime("%F %R"));
    cli.write("excel.csv", &format!("to,time\n{row}{row}"))?;
    let id = import_id(&cli.run("calls import excel.csv --time-zone UTC -o json")?)?;
    cli.expect_output("calls import excel.csv --time-zone UTC", "already imported")?;
    assert_eq!(report(&cli)?["calls"], 4);
    cli.write("short.csv", &format!("to,time\n{row}"))?;
    cli.expect_error(&format!("calls import short.csv --time-zone UTC --replace {id} --reason cut"), "has only 1,")?;
    cli.run(&format!("imports undo {id} --reason test~data"))?;
    assert_eq!(report(&cli)?["calls"], 2);
    // That import has one call and three other rows.
    for (rows, error) in [(1, "has 4 rows"), (4, "NOT withdrawn")] {
        cli.write("old.csv", &format!("to,time\n{}", format!("3125559005,{} 12:00:01\n", days_ago(3)).repeat(rows)))?;
        cli.expect_error(&format!("calls import old.csv --time-zone UTC --replace {right} --reason typo"), error)?;
    }
    cli.dev.stop().await
}

#[tokio::test]
async fn a_rejected_row_is_not_closed_by_a_row_that_only_resembles_it() -> Result<()> {
    let cli = DevCli::start().await?;
    let minute = Timestamp::now().strftime("%F %R").to_string();
    let import = |rows: &str| {
        cli.write("cdr.csv", &format!("to,time,call_id\n{}\n", rows.replace('T', &minute).replace('/', "\n")))?;
        import_id(&cli.expect_error("calls import cdr.csv --column called_at=time --time-zone UTC -o json", "")?)
    };
    let expect_open = |count: u32| cli.expect_error("report --strict", &format!("not evaluated: {count}"));
    // A redial, in a log that grows.
    import("3125559001,T,lead/3125559001,bad,lead")?;
    import("3125559001,T,lead/3125559001,bad,lead/3125559002,T,next")?;
    expect_open(1)?;
    // Three dialers have a row on the same line in the same minute.
    let first = import("3125559003,T,/anonymous,T,")?;
    cli.run(&format!("imports dismiss {first} --reason inbound"))?;
    import("3125559004,T,/312555010,T,")?;
    expect_open(2)?;
    import("3125559005,T,/3125559006,T,/3125550100,1970-01-01 00:00,")?;
    expect_open(3)?;
    // The next row of the same second moves up when a rejected row is deleted.
    import("3125559007,T:01,/3.13E+09,T:01,/3125559008,T:01,")?;
    cli.write("cdr.csv", &format!("to,time,call_id\n3125559007,{minute}:01,\n3125559008,{minute}:01,\n"))?;
    cli.run("calls import cdr.csv --time-zone UTC")?;
    expect_open(4)?;
    cli.dev.stop().await
}

#[tokio::test]
async fn an_unknown_value_or_an_undone_exemption_makes_a_call_undetermined() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    cli.run("policy defaults --technology manual --purpose marketing --channel voice")?;
    let rows = ["0100", "9001", "9002"].map(|line| format!("312555{line},{}\n", days_ago(9)));
    cli.write("consents.csv", &format!("Phone,Consent Date\n{}", rows.concat()))?;
    let mistake = import_id(&cli.run("exempt import consents.csv --source crm --granted-by crm -o json")?)?;
    cli.run("check 3125550100 3125559001 3125559002 3125559003 3125559004 --campaign solar")?;
    let rows = ["0100,,", "9001,prerecorded,", "9002,,", "9003,robocall,", "9004,,SOLAR01"];
    let rows = rows.map(|row| format!("312555{row},{:.3}\n", Timestamp::now())).concat();
    cli.write("cdr.csv", &format!("phone,technology,campaign,time\n{rows}"))?;
    cli.run("calls import cdr.csv")?;
    let mut expected = json!({ "03": "technology", "04": "campaign" });
    assert_eq!(calls(&report(&cli)?, "first_undetermined", "reasons"), expected);
    evidence(&cli, "3125559003", &["technology: the reported value is NOT UNDERSTOOD"])?;

    cli.run(&format!("exempt revoke {LISTED} --reason complaint --revoked-by kim"))?;
    cli.run(&format!("imports undo {mistake} --reason never~consented"))?;
    (expected["00"], expected["01"]) = (json!("exemption_undone"), json!("exemption_undone"));
    assert_eq!(calls(&report(&cli)?, "first_undetermined", "reasons"), expected);
    evidence(&cli, LISTED, &["undone as a mistake"])?;

    // A seller that is another brand contradicts the check, and a renamed agent or another zone makes no new call unnoticed.
    cli.run("suppress add 3125559006 --reason stop --added-by kim --brand Acme")?;
    cli.run("check 3125559006 --brand Harbor --call-id s")?;
    cli.write("seller.csv", &format!("phone,seller,call_id,time\n3125559006,Acme,s,{:.3}\n", Timestamp::now()))?;
    cli.run("calls import seller.csv")?;
    expected["06"] = json!("brand");
    assert_eq!(calls(&report(&cli)?, "first_undetermined", "reasons"), expected);
    cli.run("tenant update default --company-name Harbor~Group")?;
    cli.run("suppress add 3125559010 --reason stop --added-by kim --brand Acme")?;
    cli.run("check 3125559010 3125559011 --brand Harbor")?;
    let rows = format!("3125559010,Roofing,NA,{:.3}\n3125559011,,NA,{0:.3}\n", Timestamp::now());
    cli.write("agency.csv", &format!("phone,seller,status,time\n{rows}"))?;
    cli.run("calls import agency.csv")?;
    // A request that only an earlier call's disposition has.
    cli.write("asked.csv", &format!("phone,status,time\n3125559011,DNC,{}T15:00:01Z\n", days_ago(60)))?;
    cli.run("calls import asked.csv")?;
    (expected["10"], expected["11"]) = (json!("brand"), json!("request_not_entered"));
    assert_eq!(calls(&report(&cli)?, "first_undetermined", "reasons"), expected);
    evidence(&cli, "3125559011", &["suggests a request not to call again"])?;
    // The call in which the person asked is lawful.
    cli.run("check 3125559012")?;
    cli.write("last.csv", &format!("phone,status,time\n3125559012,DNC,{:.3}\n", Timestamp::now()))?;
    cli.run("calls import last.csv")?;
    cli.run("suppress bulk-add last.csv --reason asked --added-by kim --column requested_at=time")?;
    evidence(&cli, "3125559012", &["Violations: 0", "CLEAR and scrubbed"])?;
    let (before, minute) = (report(&cli)?["calls"].as_u64(), Timestamp::now().strftime("%F %R").to_string());
    for agent in ["ann", "Ann Lee"] {
        cli.write("agents.csv", &format!("phone,time,agent\n3125559007,{minute},{agent}\n"))?;
        cli.run("calls import agents.csv --time-zone UTC")?;
    }
    assert_eq!(report(&cli)?["calls"].as_u64(), before.map(|calls| calls + 1));
    let row = format!("3125559008,{} 12:10:11,z\n", days_ago(2));
    cli.write("zone.csv", &format!("phone,time,call_id\n{row}"))?;
    cli.run("calls import zone.csv --time-zone America/Chicago")?;
    cli.write("zone.csv", &format!("phone,time,call_id\n3125559009,{} 11:00:05,y\n{row}", days_ago(2)))?;
    cli.expect_output("calls import zone.csv --time-zone UTC", "or in another time zone")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_request_in_any_column_or_direction_counts_until_it_is_entered() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("check 3125559001 3125559002 3125559003 3125559004")?;
    let (now, own) = (Timestamp::now(), "3125550000");
    let rows = [
        format!("{own},3125559001,out,DNCL,"),
        format!("{own},3125559002,out,Answered,Take me off your list"),
        format!("3125559003,{own},inbound,DNC,"),
        format!("{own},3125559004,out,Blocked,"),
    ];
    let rows = rows.map(|row| format!("{row},{now:.3}\n")).concat();
    cli.write("first.csv", &format!("from,to,direction,disposition,agent notes,time\n{rows}"))?;
    let first = import_id(&cli.run("calls import first.csv -o json")?)?;
    let open = report(&cli)?;
    assert_eq!((&open["opt_outs"]["not_entered"], states(&open)[2]), (&json!(3), "no_evidence"), "{open}");

    let later = now + jiff::SignedDuration::from_secs(61);
    let redials = [1, 2, 3, 4].map(|line| format!("312555900{line},{later:.3},\n")).concat();
    cli.write("later.csv", &format!("to,time,notes\n{redials}"))?;
    cli.run("calls import later.csv")?;
    evidence(&cli, "3125559004", &["CLEAR and scrubbed: 2"])?;
    for number in ["3125559001", "3125559002", "3125559003"] {
        evidence(&cli, number, &["Cannot be determined: 1"])?;
    }

    assert_eq!(open["open_requests"][2]["phone_number"], "+13125559003");
    cli.run(&format!("imports undo {first} --reason test"))?;
    assert_eq!(report(&cli)?["opt_outs"]["not_entered"], 3, "a withdrawal takes back no request");
    cli.run(&format!("imports dismiss {first} --request all --reason training~data"))?;
    evidence(&cli, "3125559002", &["training data"])?;
    assert_eq!(report(&cli)?["opt_outs"]["dismissed_requests"], 3);
    cli.run("calls import first.csv")?;
    assert_eq!(report(&cli)?["opt_outs"]["not_entered"], 3);

    // The preview of a file whose opt-outs were removed matches its import, which adds none again.
    cli.write("asked.txt", "3125559001\n3125559002\n3125559003\n")?;
    let add = "suppress bulk-add asked.txt --reason asked --added-by kim";
    cli.run(add)?;
    assert_eq!(report(&cli)?["opt_outs"]["not_entered"], Value::Null);
    cli.run("suppress bulk-remove asked.txt --reason mistake")?;
    cli.expect_output(&format!("{add} --dry-run"), "would add 0")?;

    cli.run("check 3125559005")?;
    let rows = format!("3125559005,{later:.3},,{}\n3125559006,,DNC,\n", days_ago(16));
    cli.write("dated.csv", &format!("to,time,result,opt out date\n{rows}"))?;
    cli.expect_error("calls import dated.csv", "calls recorded: 1")?;
    evidence(&cli, "3125559005", &["Cannot be determined: 1"])?;
    assert_eq!(report(&cli)?["opt_outs"]["not_entered"], 2);
    cli.dev.stop().await
}

#[tokio::test]
async fn earlier_requests_unread_notes_and_unfinished_imports_count_until_they_are_settled() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("check 3125559001")?;
    let now = Timestamp::now();
    cli.write("today.csv", &format!("to,time\n3125559001,{now:.3}\n"))?;
    let today = import_id(&cli.run("calls import today.csv -o json")?)?;
    let is_honored = || Ok::<_, anyhow::Error>(states(&report(&cli)?)[2] == "met");
    ensure!(is_honored()?);

    let log = format!(
        "to,time,notes\n3125559002,{0}T15:00:01Z,DNC Plumbing\n3125559003,{0}T15:00:02Z,forget we exist\n",
        days_ago(60)
    );
    cli.write("old.csv", &log)?;
    let old = import_id(&cli.expect_output("calls import old.csv -o json", "call_notes_unread")?)?;
    assert_eq!(report(&cli)?["open_requests"][0]["import_id"], old);
    cli.run(&format!(
        "imports dismiss {old} --request 3125559002 --called-at {}T15:00:01Z --reason a~company",
        days_ago(60)
    ))?;
    ensure!(report(&cli)?["opt_outs"]["not_entered"].is_null() && !is_honored()?);
    cli.run(&format!("imports dismiss {old} --notes --reason read"))?;
    ensure!(is_honored()?);
    evidence(&cli, "3125559002", &["dismissed as misread", "a company"])?;
    // The dismissal covers another import of the same call.
    cli.run("calls import old.csv --column objection=notes")?;
    ensure!(is_honored()?);

    // Only an opt-out that covers the call closes its request.
    cli.write("asked.csv", &format!("to,time,result,campaign\n3125559004,{}T15:00:01Z,DNC,solar\n", days_ago(2)))?;
    cli.run("calls import asked.csv")?;
    for (campaign, open) in [("roofing", json!(1)), ("solar", Value::Null)] {
        cli.run(&format!("suppress add 3125559004 --reason asked --added-by kim --campaign {campaign}"))?;
        assert_eq!(report(&cli)?["opt_outs"]["not_entered"], open);
    }

    let client = dnc_client::Client::new([format!("http://{}", cli.dev.grpc_addr())])?;
    let start = v1::StartImportRecordRequest { kind: "calls".into(), ..Default::default() };
    let id = client.start_import_record(start).await?.import_id;
    client
        .report_call_log(v1::ReportCallLogRequest {
            import_id: id.clone(),
            progress: Some(Default::default()),
            ..Default::default()
        })
        .await?;
    cli.run(&format!("imports dismiss {id} --reason test~calls"))?;
    cli.expect_error("report --strict", "still running or was interrupted")?;
    cli.expect_error("audit evidence 3125559001 --strict", "still running or was interrupted")?;
    cli.expect_error(&format!("calls import asked.csv --replace {id} --reason fix"), "did not finish")?;
    cli.run(&format!("imports undo {id} --reason interrupted"))?;
    assert_eq!(report(&cli)?["omissions"], json!([]));

    // A disposition hides no earlier date, and a bare date may be before its call.
    cli.run("check 3125559005 3125559006")?;
    let now = Timestamp::now();
    let rows = format!("3125559005,{now:.3},DNC,{}\n3125559006,{now:.3},Answered,{}\n", days_ago(3), days_ago(0));
    cli.write("dated.csv", &format!("to,time,result,opt out date\n{rows}"))?;
    for _ in 0..2 {
        cli.expect_error(&format!("calls import dated.csv --replace {today} --reason fix"), "lack many of its calls")?;
    }
    evidence(&cli, "3125559005", &["Cannot be determined: 1"])?;
    evidence(&cli, "3125559006", &["Cannot be determined: 1"])?;
    cli.write("in.csv", &format!("from,to,direction,result,time\nanonymous,3125550000,inbound,DNC,{now:.3}\n"))?;
    cli.expect_error("calls import in.csv", "the caller's number is missing")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_redial_in_the_minute_of_a_request_or_a_logged_robocall_is_not_assumed_lawful() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    cli.run("policy defaults --technology manual --purpose marketing --channel voice")?;
    cli.run("check 3125559001 3125559002")?;
    let minute = (Timestamp::now() + jiff::SignedDuration::from_mins(2)).strftime("%F %R");
    let rows = ["9001,a,Outbound,DNC", "9001,b,Outbound,Busy", "9002,c,Robocall,Answered"];
    let rows = rows.map(|row| format!("312555{row},{minute}\n")).concat();
    cli.write("cdr.csv", &format!("to,call id,call type,result,time\n{rows}"))?;
    let wrong = import_id(&cli.run("calls import cdr.csv --time-zone Asia/Tokyo -o json")?)?;
    cli.run(&format!(
        "calls import cdr.csv --time-zone UTC --set technology=manual --replace {wrong} --reason wrong~zone"
    ))?;
    evidence(&cli, "3125559001", &["CLEAR and scrubbed: 1", "Cannot be determined: 1", "within 14 days: 1"])?;
    evidence(&cli, "3125559002", &["Cannot be determined: 1", "NOT UNDERSTOOD"])?;
    cli.dev.stop().await
}

#[tokio::test]
async fn requests_in_customer_files_and_dispositions_sent_by_api_count_until_they_are_settled() -> Result<()> {
    let cli = DevCli::start().await?;
    let (client, direct) = (dnc_client::Client::new([format!("http://{}", cli.dev.grpc_addr())])?, "0".repeat(32));
    let send = async |called_at: String, disposition: &str| {
        let (phone_number, disposition) = ("3125559001".into(), disposition.into());
        let calls = vec![v1::MadeCall { phone_number, called_at, disposition, ..Default::default() }];
        client.report_calls(v1::ReportCallsRequest { calls }).await
    };
    let is_honored = || Ok::<_, anyhow::Error>(states(&report(&cli)?)[2] == "met");
    cli.run("check 3125559001")?;
    send(Timestamp::now().to_string(), "No Answer").await?;
    ensure!(is_honored()?);
    for second in [1, 2] {
        send(format!("{}T15:00:0{second}Z", days_ago(60)), "RMV").await?;
        ensure!(!is_honored()? && report(&cli)?["call_logs"][0]["import_id"] == direct);
        cli.run(&format!("imports dismiss {direct} --notes --reason read"))?;
        ensure!(is_honored()?);
    }
    let time = format!("{}T15:00:03Z", days_ago(60));
    send(time.clone(), "DNC").await?;
    ensure!(!is_honored()?);
    cli.run(&format!("imports dismiss {direct} --request 3125559001 --called-at {time} --reason wrong~button"))?;
    ensure!(is_honored()?);

    let rows = format!("3125559002,{0},Yes\n3125559003,{0},Yes\n3125559004,{0},No\n", days_ago(9));
    cli.write("customers.csv", &format!("Phone,Purchase Date,Do Not Call\n{rows}"))?;
    let import = import_id(&cli.run("exempt import customers.csv --source crm --granted-by kim -o json")?)?;
    assert_eq!(report(&cli)?["opt_outs"]["not_entered"], 2);
    cli.run("suppress add 3125559002 --reason asked --added-by kim")?;
    ensure!(!is_honored()? && report(&cli)?["opt_outs"]["not_entered"] == 1);
    cli.run(&format!("imports undo {import} --reason wrong~file"))?;
    ensure!(is_honored()?);
    cli.dev.stop().await
}

#[tokio::test]
async fn an_undated_opt_out_file_a_wrong_number_and_an_automated_disposition_leave_calls_undetermined() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    cli.run("policy defaults --technology manual --purpose marketing --channel voice")?;
    cli.run(&format!("exempt grant {LISTED} --basis consent --since {} --granted-by web", days_ago(9)))?;
    cli.run(&format!("check {LISTED} 3125559001 3125559002 3125559003 3125559004"))?;
    let now = Timestamp::now();
    let made = [
        ("0100", 0, "Wrong Number", ""),
        ("0100", 61, "Answered", ""),
        ("9001", 0, "Voicemail Drop", ""),
        ("9002", 0, "No Answer", "VDAD"),
        ("9003", 0, "No Answer", ""),
        ("9004", 0, "DNC", ""),
    ];
    let made = made.map(|(line, seconds, disposition, agent)| v1::MadeCall {
        phone_number: format!("312555{line}"),
        called_at: (now + jiff::SignedDuration::from_secs(seconds)).to_string(),
        disposition: disposition.into(),
        agent: agent.into(),
        ..Default::default()
    });
    let client = dnc_client::Client::new([format!("http://{}", cli.dev.grpc_addr())])?;
    client.report_calls(v1::ReportCallsRequest { calls: made.into() }).await?;
    cli.write("asked.txt", "3125559003\n3125559004\n")?;
    let import = import_id(&cli.run("suppress bulk-add asked.txt --reason asked --added-by kim -o json")?)?;
    let causes = calls(&report(&cli)?, "first_undetermined", "reasons");
    assert_eq!(causes, json!({"00": "wrong_number", "01": "technology", "02": "technology", "03": "request_date"}));
    evidence(&cli, LISTED, &["CLEAR and scrubbed: 1", "marked as a wrong number"])?;
    cli.run(&format!("imports undo {import} --reason undated"))?;
    cli.run(&format!("imports dismiss {} --request {LISTED} --called-at {now} --reason typo", "0".repeat(32)))?;
    assert_eq!(report(&cli)?["undetermined"], 2);
    cli.dev.stop().await
}

#[tokio::test]
async fn a_request_is_no_more_exact_than_its_date_and_notes_can_mark_a_wrong_number() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    cli.run("policy defaults --technology manual --purpose marketing --channel voice")?;
    cli.run(&format!("exempt grant {LISTED} --basis consent --since {} --granted-by web", days_ago(9)))?;
    cli.run(&format!("check {LISTED} 3125559001 3125559002 3125559003 3125559004"))?;
    let now = Timestamp::now();
    let rows = ["0100,Answered,wrong number", "9001,DNC,", "9002,DNC,", "9003,Answered,", "9004,Voicemail Drop,"];
    let (rows, later) =
        (rows.map(|row| format!("312555{row},{now:.3}\n")).concat(), now + jiff::SignedDuration::from_secs(61));
    cli.write("cdr.csv", &format!("to,result,notes,time\n{rows}{LISTED},Answered,,{later:.3}\n"))?;
    cli.run("calls import cdr.csv")?;
    cli.write("robo.csv", &format!("to,technology,time\n3125559004,prerecorded,{now:.3}\n"))?;
    cli.run("calls import robo.csv")?;
    let (minute, day, entered) = (now.strftime("%F %R"), now.strftime("%F"), Timestamp::now());
    let rows = format!("3125559001,{minute},\n3125559002,{day},\n3125559003,{},{entered:.3}\n", days_ago(2));
    cli.write("asked.csv", &format!("Phone,Request Date,DNC Date\n{rows}"))?;
    cli.expect_output("suppress bulk-add asked.csv --reason asked --added-by kim", "are read as UTC")?;
    let report = report(&cli)?;
    assert_eq!(calls(&report, "first_undetermined", "reasons"), json!({"00": "wrong_number", "03": "request_date"}));
    assert_eq!(calls(&report, "first_violations", "kinds"), json!({"04": "no_consent"}));
    cli.dev.stop().await
}

#[tokio::test]
async fn an_unreadable_state_and_a_consent_entered_after_a_wrong_number_leave_calls_undetermined() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    cli.run("policy defaults --technology manual --purpose marketing --channel voice")?;
    cli.write("first.csv", &format!("to,result,time\n{LISTED},Wrong Number,{:.3}\n", Timestamp::now()))?;
    cli.run("calls import first.csv")?;
    cli.run(&format!("exempt grant {LISTED} --basis consent --since {} --granted-by web", days_ago(9)))?;
    cli.run(&format!("check {LISTED} 3125559001 3125559002"))?;
    let later = Timestamp::now() + jiff::SignedDuration::from_secs(61);
    let rows = ["0100,", "9001,Calif.", "9002,IL"].map(|row| format!("312555{row},{later:.3}\n")).concat();
    cli.write("second.csv", &format!("to,Lead State,time\n{rows}"))?;
    cli.run("calls import second.csv")?;
    assert_eq!(calls(&report(&cli)?, "first_undetermined", "reasons"), json!({"00": "wrong_number", "01": "address"}));
    cli.dev.stop().await
}

#[tokio::test]
async fn a_brand_in_any_other_column_puts_the_checks_brand_in_doubt() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off")?;
    let numbers = "3125559001 3125559002 3125559003 3125559004 3125559005";
    for number in numbers.split(' ').take(4) {
        cli.run(&format!("suppress add {number} --reason stop --added-by kim --brand Summit~Solar"))?;
    }
    cli.run(&format!("exempt grant {LISTED} --basis consent --brand Harbor --since {} --granted-by web", days_ago(9)))?;
    cli.run(&format!("check {numbers} {LISTED} --brand Harbor"))?;
    let rows = [
        "9001,SUMMIT SOLAR LL,,",
        "9002,,Summit,",
        "9003,Harbor,Harbor,Harbor",
        "9004,,,",
        "9005,,Vale,",
        "0100,,,Vale",
    ];
    let rows = rows.map(|row| format!("312555{row},{:.3}\n", Timestamp::now())).concat();
    cli.write("cdr.csv", &format!("phone,Caller ID Name,Program,DBA,time\n{rows}"))?;
    cli.run("calls import cdr.csv")?;
    cli.run(&format!(
        "suppress add 3125559005 --reason late --added-by kim --brand Vale --requested-at {}",
        days_ago(5)
    ))?;
    let doubts = json!({ "00": "brand", "01": "brand", "02": "brand", "05": "brand" });
    let report = report(&cli)?;
    assert_eq!((calls(&report, "first_undetermined", "reasons"), &report["violations"]), (doubts, &json!(0)));
    evidence(&cli, "3125559001", &["suggests the brand Summit Solar"])?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_replacement_clears_a_violation_by_correcting_a_fact_but_not_by_omitting_it() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    cli.run("policy defaults --technology manual --purpose marketing --channel voice")?;
    cli.run("check 3125559001")?;
    cli.write("cdr.csv", &format!("phone,technology,time\n3125559001,prerecorded,{:.3}\n", Timestamp::now()))?;
    let mut id = import_id(&cli.run("calls import cdr.csv -o json")?)?;
    assert_eq!(report(&cli)?["violations"], 1);
    for (options, doubts) in [("", json!({"01": "technology"})), ("--set technology=manual", json!({}))] {
        let replace = format!("calls import cdr.csv --ignore-column technology --replace {id} --reason fix -o json");
        id = import_id(&cli.run(format!("{replace} {options}").trim())?)?;
        let report = report(&cli)?;
        assert_eq!((calls(&report, "first_undetermined", "reasons"), &report["violations"]), (doubts, &json!(0)));
    }
    cli.dev.stop().await
}

#[tokio::test]
async fn a_more_restricted_kind_of_call_in_any_column_conflicts_with_the_check() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    let kind = "--technology manual --purpose marketing --channel voice";
    cli.run(&format!("check 3125559001 3125559002 3125559003 3125559004 {kind}"))?;
    for number in ["3125559005", "3125559006"] {
        cli.run(&format!("exempt grant {number} --basis express_consent --since {} --granted-by web", days_ago(9)))?;
        cli.run(&format!("check {number} --technology prerecorded --purpose informational --channel voice"))?;
    }
    let rows = [
        "1,Auto,N,,",
        "2,Manual,Y,,",
        "3,,N,,Ringless voicemail",
        "4,Manual,N,Sales,Auto",
        "5,,N,marketing,",
        "6,,N,,Sales",
    ];
    let rows = rows.map(|row| format!("312555900{row},{:.3}\n", Timestamp::now())).concat();
    cli.write("cdr.csv", &format!("phone,Dialer Type,Autodialed,Purpose,Group,time\n{rows}"))?;
    cli.run("calls import cdr.csv")?;
    let doubts =
        json!({ "01": "technology", "02": "technology", "03": "technology", "05": "purpose", "06": "purpose" });
    assert_eq!(calls(&report(&cli)?, "first_undetermined", "reasons"), doubts);
    cli.dev.stop().await
}

#[tokio::test]
async fn neither_a_shorter_export_nor_the_order_of_entries_clears_a_doubt() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    cli.run("check 3125559001 3125559002 --brand Harbor --technology manual --purpose marketing --channel voice")?;
    let now = format!("{:.3}", Timestamp::now());
    cli.write(
        "cdr.csv",
        &format!("phone,Campaign,Mode,time\n3125559001,,Robocall,{now}\n3125559002,SUMMIT_JAN,,{now}\n"),
    )?;
    let id = import_id(&cli.run("calls import cdr.csv -o json")?)?;
    cli.write("short.csv", &format!("phone,Campaign,time\n3125559001,,{now}\n3125559002,SUMMIT_JAN,{now}\n"))?;
    cli.run(&format!("calls import short.csv --replace {id} --reason tidy"))?;
    let opt_out = "suppress add 3125559002 --reason late --added-by kim --brand Summit~Roofing";
    cli.run(&format!("{opt_out} --requested-at {}", days_ago(5)))?;
    assert_eq!(calls(&report(&cli)?, "first_undetermined", "reasons"), json!({ "01": "technology", "02": "brand" }));
    cli.dev.stop().await
}

#[tokio::test]
async fn a_lead_files_own_mark_puts_a_later_call_in_doubt_whether_or_not_it_was_applied() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off")?;
    for (line, options) in [(1, ""), (2, " --apply-do-not-call")] {
        cli.write("leads.csv", &format!("Phone,Do Not Call\n312555900{line},true\n3125559003,false\n"))?;
        cli.run(&format!("scrub leads.csv --out o{line}{options}"))?;
    }
    let rows = [1, 2, 3].map(|line| format!("312555900{line},{:.3}\n", Timestamp::now())).concat();
    cli.write("cdr.csv", &format!("phone,time\n{rows}"))?;
    cli.run("calls import cdr.csv")?;
    let report = report(&cli)?;
    assert_eq!(calls(&report, "first_undetermined", "reasons"), json!({ "01": "request_not_entered" }));
    assert_eq!(calls(&report, "first_violations", "kinds"), json!({ "02": "unchecked" }));
    assert_eq!(states(&report)[2], "no_evidence");
    evidence(&cli, "3125559002", &["marked do-not-call in a lead file"])?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_call_takes_the_state_that_its_lead_file_had() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.write("leads.csv", "Phone,State,Zip\n3125559001,CA,\n3125559002,,98101\n3125559003,IL,60601\n")?;
    cli.run("scrub leads.csv --out o --technology manual")?;
    let rows = [1, 2, 3].map(|line| format!("312555900{line},{:.3}\n", Timestamp::now())).concat();
    cli.write("cdr.csv", &format!("phone,time\n{rows}"))?;
    cli.run("calls import cdr.csv")?;
    evidence(&cli, "3125559001", &["address: US-CA (from its check)"])?;
    evidence(&cli, "3125559002", &["address: US-WA (from its check)"])?;
    assert_eq!(report(&cli)?["calls_without_address"], 1);
    cli.dev.stop().await
}
