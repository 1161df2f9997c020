//! Rejected rows, and replacements of call logs.

use super::*;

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
    cli.expect_error(&format!("report --strict --start-date {}", days_ago(2)), "does not cover the whole period")?;
    cli.expect_error(&format!("audit evidence {LISTED} --strict --from {}", days_ago(2)), "the audit log starts at")?;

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
async fn a_replacement_in_another_time_zone_clears_nothing_by_dropping_a_column() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    cli.run("policy defaults --technology manual --purpose marketing --channel voice")?;
    cli.run("check 3125559001 3125559002 3125559003")?;
    let now = Timestamp::now().strftime("%F %T%.3f");
    let rows = ["1,prerecorded,", "2,manual,Soundboard", "3,manual,"].map(|row| format!("312555900{row},a,{now}\n"));
    cli.write("cdr.csv", &format!("phone,technology,Group,Team,time\n{}", rows.concat()))?;
    let rows = [1, 2, 3].map(|line| format!("312555900{line},a,{now}\n"));
    cli.write("short.csv", &format!("phone,Team,time\n{}", rows.concat()))?;
    let mut id = import_id(&cli.run("calls import cdr.csv --time-zone Asia/Tokyo -o json")?)?;
    for (file, doubts) in [
        ("short.csv --ignore-column Team", json!({ "01": "technology", "02": "technology" })),
        ("cdr.csv --ignore-column Group --ignore-column technology", json!({ "01": "technology" })),
    ] {
        id = import_id(&cli.run(&format!("calls import {file} --time-zone UTC --replace {id} --reason fix -o json"))?)?;
        assert_eq!(calls(&report(&cli)?, "first_undetermined", "reasons"), doubts);
        evidence(&cli, "3125559001", &["Cannot be determined: 1"])?;
    }
    cli.dev.stop().await
}

#[tokio::test]
async fn a_corrected_call_does_not_violate_the_opt_out_that_has_its_old_time() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off")?;
    cli.run("check 3125559001")?;
    cli.write("cdr.csv", &format!("phone,result,time\n3125559001,DNC,{}\n", Timestamp::now().strftime("%F %T%.3f")))?;
    let id = import_id(&cli.run("calls import cdr.csv --time-zone Asia/Tokyo -o json")?)?;
    cli.run("suppress bulk-add cdr.csv --where result=DNC --column requested_at=time --time-zone Asia/Tokyo --reason asked --added-by kim")?;
    cli.run(&format!("calls import cdr.csv --time-zone UTC --replace {id} --reason zone"))?;
    assert_eq!(report(&cli)?["violations"], 0);
    cli.dev.stop().await
}

#[tokio::test]
async fn an_opt_out_with_the_time_of_its_call_does_not_make_that_call_a_violation() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off")?;
    let minute = Timestamp::from_second((Timestamp::now().as_second() / 60 - 2) * 60)?;
    let at = |seconds| minute + jiff::SignedDuration::from_secs(seconds);
    cli.write("cdr.csv", &format!("phone,result,time\n3125559001,DNC,{}\n", minute.strftime("%F %H:%M")))?;
    let id = import_id(&cli.run("calls import cdr.csv --time-zone Asia/Tokyo -o json")?)?;
    cli.write("other.csv", &format!("phone,time\n3125559002,{}\n", at(17)))?;
    cli.run("calls import other.csv")?;
    for (number, seconds) in [("3125559001", 59 - 9 * 3_600), ("3125559002", 17)] {
        cli.run(&format!("suppress add {number} --reason asked --added-by kim --requested-at {}", at(seconds)))?;
    }
    cli.run(&format!("calls import cdr.csv --time-zone UTC --replace {id} --reason zone"))?;
    assert_eq!(report(&cli)?["violations"], 0);
    cli.dev.stop().await
}

#[tokio::test]
async fn a_dismissal_does_not_cover_another_request_that_a_replacement_moves_to_its_time() -> Result<()> {
    let cli = DevCli::start().await?;
    let minute = Timestamp::from_second(Timestamp::now().as_second() / 60 * 60)?;
    let [misread, real] = [3, 2].map(|hours| minute - jiff::SignedDuration::from_hours(hours));
    let rows = [misread, real].map(|at| format!("3125559001,DNC,{}\n", at.strftime("%F %H:%M")));
    cli.write("cdr.csv", &format!("phone,result,time\n{}", rows.concat()))?;
    let id = import_id(&cli.run("calls import cdr.csv --no-opt-outs --time-zone UTC -o json")?)?;
    let time = misread.strftime("%FT%H:%M:59").to_string();
    cli.run(&format!("imports dismiss {id} --request 3125559001 --called-at {time}Z --reason misread"))?;
    cli.run(&format!("calls import cdr.csv --no-opt-outs --time-zone Africa/Lagos --replace {id} --reason zone"))?;
    let open = report(&cli)?["open_requests"].to_string();
    assert!(open.contains(&time), "{open}");
    cli.dev.stop().await
}

#[tokio::test]
async fn a_withdrawn_request_stays_open_in_a_later_period_if_another_one_is_dismissed() -> Result<()> {
    let cli = DevCli::start().await?;
    let [day, today] = [5, 0].map(dnc_tests::ordinary::days_ago);
    let import = |time: &str| {
        cli.write("cdr.csv", &format!("phone,result,time\n3125559001,DNC,{day} {time}\n"))?;
        import_id(&cli.run("calls import cdr.csv --no-opt-outs --time-zone UTC -o json")?)
    };
    cli.run(&format!("imports undo {} --reason mistake", import("18:10")?))?;
    let id = import("19:10")?;
    cli.run(&format!("imports dismiss {id} --request 3125559001 --called-at {day}T19:10:59Z --reason misread"))?;
    cli.expect_output(&format!("report --start-date {today} -o json"), &format!("{day}T18:10:59"))?;
    cli.dev.stop().await
}
