//! Requests not to be called that only a call log, a customer file or a lead file has.

use super::*;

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
    let first = import_id(&cli.run("calls import first.csv --no-opt-outs -o json")?)?;
    let open = report(&cli)?;
    assert_eq!((&open["opt_outs"]["not_entered"], states(&open)[2]), (&json!(3), "no_evidence"), "{open}");

    let later = now + jiff::SignedDuration::from_secs(61);
    let redials = [1, 2, 3, 4].map(|line| format!("312555900{line},{later:.3},\n")).concat();
    cli.write("later.csv", &format!("to,time,notes\n{redials}"))?;
    cli.run("calls import later.csv --no-opt-outs")?;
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
    cli.run("calls import first.csv --no-opt-outs")?;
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
    cli.expect_error("calls import dated.csv --no-opt-outs", "calls recorded: 1")?;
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
    let today = import_id(&cli.run("calls import today.csv --no-opt-outs -o json")?)?;
    let is_honored = || Ok::<_, anyhow::Error>(states(&report(&cli)?)[2] == "met");
    ensure!(is_honored()?);

    let log = format!(
        "to,time,notes\n3125559002,{0}T15:00:01Z,DNC Plumbing\n3125559003,{0}T15:00:02Z,forget we exist\n",
        days_ago(60)
    );
    cli.write("old.csv", &log)?;
    let old = import_id(&cli.expect_output("calls import old.csv --no-opt-outs -o json", "call_notes_unread")?)?;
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
    cli.run("calls import old.csv --no-opt-outs --column objection=notes")?;
    ensure!(is_honored()?);

    // Only an opt-out that covers the call closes its request.
    cli.write("asked.csv", &format!("to,time,result,campaign\n3125559004,{}T15:00:01Z,DNC,solar\n", days_ago(2)))?;
    cli.run("calls import asked.csv --no-opt-outs")?;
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
    cli.expect_error(&format!("calls import asked.csv --no-opt-outs --replace {id} --reason fix"), "did not finish")?;
    cli.run(&format!("imports undo {id} --reason interrupted"))?;
    assert_eq!(report(&cli)?["omissions"], json!([]));

    // A disposition hides no earlier date, and a bare date may be before its call.
    cli.run("check 3125559005 3125559006")?;
    let now = Timestamp::now();
    let rows = format!("3125559005,{now:.3},DNC,{}\n3125559006,{now:.3},Answered,{}\n", days_ago(3), days_ago(0));
    cli.write("dated.csv", &format!("to,time,result,opt out date\n{rows}"))?;
    for _ in 0..2 {
        cli.expect_error(
            &format!("calls import dated.csv --no-opt-outs --replace {today} --reason fix"),
            "lack many of its calls",
        )?;
    }
    evidence(&cli, "3125559005", &["Cannot be determined: 1"])?;
    evidence(&cli, "3125559006", &["Cannot be determined: 1"])?;
    cli.write("in.csv", &format!("from,to,direction,result,time\nanonymous,3125550000,inbound,DNC,{now:.3}\n"))?;
    cli.expect_error("calls import in.csv --no-opt-outs", "the caller's number is missing")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn the_notes_of_consents_stay_open_until_they_are_read_or_need_no_reader() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("check 3125559001")?;
    cli.write("calls.csv", &format!("to,time\n3125559001,{:.3}\n", Timestamp::now()))?;
    cli.run("calls import calls.csv")?;
    let is_honored = || Ok::<_, anyhow::Error>(states(&report(&cli)?)[2] == "met");
    let import = |source: &str, note: &str| {
        cli.write("consents.csv", &format!("phone,consent_date,notes\n3125559002,{},{note}\n", days_ago(9)))?;
        import_id(&cli.run(&format!("exempt import consents.csv --source {source} --granted-by crm -o json"))?)
    };
    ensure!(is_honored()?);

    // One review covers the earlier and later imports of the same notes.
    import("web", "has a big dog")?;
    let second = import("web", "has a big dog")?;
    ensure!(!is_honored()?);
    cli.run(&format!("imports dismiss {second} --notes --reason read"))?;
    import("web", "has a big dog")?;
    ensure!(is_honored()?);
    let warnings = || cli.expect_output("exempt import consents.csv --source web --granted-by crm", "imported");
    ensure!(!warnings()?.contains("unread note"));

    // In a growing file, only the new notes need a reader.
    let rows =
        |count: u8| String::from_iter((0..count).map(|row| format!("\n312555910{row},{},blue house", days_ago(9))));
    let grown = |count| import("web", &format!("has a big dog{}", rows(count)));
    grown(1)?;
    grown(2)?;
    ensure!(warnings()?.contains("consents with an unread note in notes: 2 (line 3, 4)"));
    let last = grown(2)?;
    let open = report(&cli)?.to_string();
    ensure!(open.matches(r#""unread_notes":2"#).count() == 1 && !open.contains(r#""unread_notes":1"#), "{open}");
    cli.run(&format!("imports dismiss {last} --notes --reason read"))?;
    ensure!(is_honored()?);

    // A note that was overwritten still needs a reader.
    let overwritten = import("web", "has two dogs")?;
    let full = import("web --replace --force", "has three dogs")?;
    cli.run(&format!("imports dismiss {full} --notes --reason read"))?;
    ensure!(!is_honored()?);
    cli.run(&format!("imports dismiss {overwritten} --notes --reason read"))?;
    ensure!(is_honored()?);

    let changed = import("web", "forget we exist")?;
    ensure!(!is_honored()?);
    cli.run(&format!("imports dismiss {changed} --notes --always --reason delivery~notes"))?;
    import("web", "red house")?;
    ensure!(is_honored()?);
    import("shop", "red house")?;
    ensure!(!is_honored()?, "the decision is about one source");

    cli.write("orders.csv", &format!("phone,order_date,notes\n3125559003,{},leave at the gate\n", days_ago(9)))?;
    let orders = "exempt import orders.csv --source store --granted-by crm";
    let first = import_id(&cli.expect_output(&format!("{orders} -o json"), "so read the notes")?)?;
    cli.run(&format!("imports dismiss {first} --notes --always --reason delivery~notes"))?;
    ensure!(!cli.expect_output(orders, "1 of 1")?.contains("so read the notes"));

    for (status, is_warned) in [("Active", false), ("Expired", true)] {
        let rows = format!("3125559004,{0},Active\n3125559005,{0},{status}\n", days_ago(9));
        cli.write("forms.csv", &format!("phone,consent_date,Status\n{rows}"))?;
        let output = cli.expect_output(
            "exempt import forms.csv --source form --granted-by crm --where Status=Active",
            "imported",
        )?;
        ensure!(output.contains("now skipped for their status: 1") == is_warned, "{output}");
    }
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
    let wrong = import_id(&cli.run("calls import cdr.csv --no-opt-outs --time-zone Asia/Tokyo -o json")?)?;
    cli.run(&format!(
        "calls import cdr.csv --no-opt-outs --time-zone UTC --set technology=manual --replace {wrong} --reason wrong~zone"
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
        client.report_call_log(v1::ReportCallLogRequest { calls, no_opt_outs: true, ..Default::default() }).await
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
    let import =
        import_id(&cli.run("exempt import customers.csv --no-opt-outs --source crm --granted-by kim -o json")?)?;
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
async fn a_lead_files_own_mark_puts_a_later_call_in_doubt_whether_or_not_it_was_applied() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off")?;
    for (line, options) in [(1, ""), (2, " --apply-do-not-call")] {
        cli.write("leads.csv", &format!("Phone,Status\n312555900{line},Do Not Call\n3125559003,New\n"))?;
        cli.run(&format!("scrub leads.csv --out o{line}{options}"))?;
    }
    let rows = [1, 2, 3].map(|line| format!("312555900{line},{:.3}\n", Timestamp::now())).concat();
    cli.write("cdr.csv", &format!("phone,time\n{rows}"))?;
    cli.run("calls import cdr.csv")?;
    let report = report(&cli)?;
    assert_eq!(calls(&report, "first_undetermined", "reasons"), json!({ "01": "request_not_entered" }));
    assert_eq!(calls(&report, "first_violations", "kinds"), json!({ "02": "unchecked" }));
    assert_eq!(states(&report)[2], "no_evidence");
    evidence(&cli, "3125559002", &["marked do-not-call in the lead file leads.csv"])?;
    cli.dev.stop().await
}
