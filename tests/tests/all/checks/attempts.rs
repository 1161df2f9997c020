//! Attempt limits, from the gate to the report. The chaos scenario `race-for-attempts` adds faults.

use anyhow::{Result, ensure};
use dnc_tests::dev_cli::DevCli;
use dnc_tests::http;
use dnc_tests::ordinary::days_ago;
use jiff::{SignedDuration, Timestamp};

const FLORIDA: &str = "3055559001";
const ILLINOIS: &str = "3125559001";

async fn start(mode: &str) -> Result<DevCli> {
    let cli = DevCli::start().await?;
    cli.run(&format!("import federal.txt --covers 312,305 --force --confirm-unchanged --list-date {}", days_ago(1)))?;
    cli.run("policy defaults --channel voice --purpose marketing --technology manual")?;
    cli.run(&format!("policy set --attempts {mode} --hours off --consent off --state-rules off"))?;
    Ok(cli)
}

/// Sends concurrent requests to the gate, and returns how many were allowed.
async fn dial(cli: &DevCli, number: &str, query: &str, count: usize) -> Result<usize> {
    let path = format!("/api/v1/dnc/gate/{number}?{query}");
    let responses = futures::future::try_join_all((0..count).map(|_| http::get(cli.dev.rest_addr(), &path))).await?;
    Ok(responses.iter().filter(|response| response.status < 300).count())
}

#[tokio::test]
async fn the_gate_allows_three_calls_and_checks_only_read() -> Result<()> {
    let cli = start("off").await?;
    assert_eq!(dial(&cli, FLORIDA, "", 5).await?, 5);
    cli.run("policy set --attempts enforce")?;
    cli.run("tenant update default --add-brand North --add-brand South")?;
    assert_eq!(dial(&cli, FLORIDA, "brand=North&call_id=first", 5).await?, 5);
    cli.check(FLORIDA, "clear")?;
    assert_eq!(dial(&cli, FLORIDA, "brand=North", 20).await?, 2);
    ensure!(cli.check(FLORIDA, "unknown")?.contains("the next attempt is allowed at"));
    for other in ["--brand South", "--purpose informational"] {
        cli.check(&format!("{FLORIDA} {other}"), "clear")?;
    }
    cli.write("leads.csv", &format!("Phone\n{FLORIDA}\n{ILLINOIS}\n"))?;
    cli.expect_error("scrub leads.csv --out scrubbed", "attempt limit")?;
    assert_eq!(
        std::fs::read_to_string(cli.directory.path().join("scrubbed/clean.csv"))?,
        format!("Phone\n{ILLINOIS}\n")
    );

    let release = format!("calls not-dialed {FLORIDA} --call-id first");
    cli.run(&release)?;
    cli.expect_error(&release, "no reservation")?;
    assert_eq!(dial(&cli, FLORIDA, "call_id=last", 1).await?, 1);
    assert_eq!(dial(&cli, FLORIDA, "", 1).await?, 0);
    cli.run(&format!("suppress add {FLORIDA} --reason asked --added-by agent"))?;
    assert_eq!(dial(&cli, FLORIDA, "call_id=last", 1).await?, 0, "a reservation is no permission");
    assert_eq!((dial(&cli, ILLINOIS, "", 5).await?, dial(&cli, ILLINOIS, "state=FL", 5).await?), (5, 3));
    Ok(())
}

#[tokio::test]
async fn a_released_attempt_is_not_missing_from_the_call_log() -> Result<()> {
    let cli = start("enforce").await?;
    assert_eq!((dial(&cli, FLORIDA, "call_id=a", 1).await?, dial(&cli, ILLINOIS, "call_id=b", 1).await?), (1, 1));
    cli.run(&format!("calls not-dialed {FLORIDA} --call-id a"))?;
    cli.expect_output("report", "Calls that were cleared, but are in no call log: 1.")?;
    Ok(())
}

#[tokio::test]
async fn report_mode_counts_and_a_campaign_limit_covers_calls_without_a_campaign() -> Result<()> {
    let cli = start("report").await?;
    cli.run("policy add-attempts 2 --hours 168 --campaign solar --citation policy")?;
    assert_eq!(dial(&cli, ILLINOIS, "", 4).await?, 4);
    ensure!(cli.check(ILLINOIS, "clear")?.contains("has reached its limit"));
    cli.run("policy set --attempts enforce")?;
    assert_eq!(dial(&cli, ILLINOIS, "campaign=roofs", 1).await?, 0);
    ensure!(cli.try_run("policy show")?.1.contains("applies to all campaigns"));
    cli.run("tenant update default --add-campaign solar --add-campaign roofs")?;
    ensure!(!cli.try_run("policy show")?.1.contains("applies to all campaigns"));
    for (query, allowed) in [("campaign=Solar", 0), ("campaign=solra", 0), ("", 0), ("campaign=roofs", 1)] {
        assert_eq!(dial(&cli, ILLINOIS, query, 1).await?, allowed, "{query}");
    }
    Ok(())
}

#[tokio::test]
async fn reported_calls_count_once_and_the_fourth_is_a_violation() -> Result<()> {
    let cli = start("enforce").await?;
    cli.check(FLORIDA, "clear")?;
    let now = Timestamp::now();
    let row = |hours| format!("{FLORIDA},{},call-{hours},marketing\n", now - SignedDuration::from_hours(hours));
    for (hours, verdict) in [(&[30, 9, 6][..], "clear"), (&[9, 6], "clear"), (&[6, 3, 0], "unknown")] {
        cli.write(
            "calls.csv",
            &format!("phone_number,called_at,call_id,purpose\n{}", String::from_iter(hours.iter().copied().map(row))),
        )?;
        cli.try_run("calls import calls.csv")?;
        cli.check(FLORIDA, verdict)?;
    }
    cli.try_run(&format!("calls violations found.csv --start-date {} --end-date {}", days_ago(2), days_ago(0)))?;
    let found = std::fs::read_to_string(cli.directory.path().join("found.csv"))?;
    let over = Vec::from_iter(found.lines().filter(|line| line.contains("attempt_limit")));
    ensure!(over.len() == 1 && over[0].contains("call-0"), "{found}");
    cli.run(&format!("audit evidence {FLORIDA}"))?;
    let page = std::fs::read_to_string(cli.directory.path().join(format!("evidence-1{FLORIDA}.html")))?;
    ensure!(page.contains("OVER THE LIMIT of 3 in 24 hours") && page.contains("most laws count by person"), "{page}");
    ensure!(page.contains("(Fla. Stat. 501.616(6)(b)). Earlier calls in that window: 3"), "{page}");
    Ok(())
}

#[tokio::test]
async fn repeated_unread_and_omitted_facts_leave_the_count_in_doubt() -> Result<()> {
    let cli = start("enforce").await?;
    cli.run("tenant update default --add-campaign weekly --add-campaign daily")?;
    cli.run("policy add-attempts 1 --hours 168 --campaign weekly --citation policy")?;
    let (unread, now) = ("3125559002", Timestamp::now());
    let import = |rows: String, flags: &str| {
        cli.write("calls.csv", &format!("phone_number,called_at,call_id,state,campaign,purpose\n{rows}"))?;
        Ok::<_, anyhow::Error>(cli.try_run(&format!("calls import calls.csv{flags}"))?.1)
    };
    let rows = |number: &str, hours: &[i64], rest: &str| {
        String::from_iter(
            hours
                .iter()
                .map(|hours| format!("{number},{},{rest},marketing\n", now - SignedDuration::from_hours(*hours))),
        )
    };
    import(rows(FLORIDA, &[2, 1, 0], "dialer,,daily"), "")?;
    import(rows(FLORIDA, &[2, 1, 0], "carrier,,daily"), "")?;
    import(rows("3125559003", &[96], ",,daily") + &format!("{unread},garbage,,,weekly,marketing\n"), "")?;
    import(rows(unread, &[0], ",,weekly"), "")?;
    import(rows(ILLINOIS, &[3, 2, 1, 0], ",FL,daily"), "")?;
    let imports = http::get(cli.dev.rest_addr(), "/api/v1/dnc/history?kind=calls").await?.json()?;
    let id = imports["records"][0]["import_id"].as_str().unwrap_or_default();
    import(rows(ILLINOIS, &[3, 2, 1, 0], ",,daily"), &format!(" --replace {id} --reason fix"))?;
    let blank_state = "3125559005";
    import(rows(blank_state, &[3, 2, 1], ",FL,daily") + &rows(blank_state, &[0], ",,daily"), "")?;
    for number in [FLORIDA, unread, ILLINOIS, blank_state] {
        cli.run(&format!("audit evidence {number} --from {}", days_ago(1)))?;
        let page = std::fs::read_to_string(cli.directory.path().join(format!("evidence-1{number}.html")))?;
        ensure!(
            page.contains("may have been over the limit") && (number == ILLINOIS || !page.contains("OVER THE LIMIT")),
            "{page}"
        );
    }
    import(rows("3125559004", &[3, 2], ",,daily") + &rows("3125559004", &[1], ",IL,daily"), "")?;
    assert_eq!(dial(&cli, "3125559004", "state=FL&campaign=daily", 1).await?, 0);
    Ok(())
}

#[tokio::test]
async fn only_a_declared_brand_has_its_own_count() -> Result<()> {
    let cli = start("enforce").await?;
    ensure!(cli.try_run("policy show")?.1.contains("all brands share one count"));
    for (number, are_declared) in [(FLORIDA, false), ("3055559002", true)] {
        if are_declared {
            cli.run("tenant update default --add-brand North --add-brand Norse")?;
        }
        let now = Timestamp::now();
        let rows = [(3, "North"), (2, "North"), (1, "North"), (0, "Norse")]
            .map(|(hours, brand)| format!("{number},{},{brand},marketing\n", now - SignedDuration::from_hours(hours)));
        cli.write("calls.csv", &format!("phone_number,called_at,brand,purpose\n{}", rows.concat()))?;
        cli.try_run("calls import calls.csv")?;
        assert_eq!(dial(&cli, number, "brand=Norse", 1).await?, usize::from(are_declared));
        cli.run(&format!("audit evidence {number}"))?;
        let page = std::fs::read_to_string(cli.directory.path().join(format!("evidence-1{number}.html")))?;
        ensure!(page.contains("may have been over the limit") != are_declared, "{page}");
        ensure!(!page.contains("OVER THE LIMIT"), "{page}");
    }
    cli.run("tenant update default --add-brand Northern")?;
    cli.check("3055559002 --brand Northern", "clear")?;
    cli.run("policy set --attempts off")?;
    cli.run("tenant update default --remove-brand North")?;
    cli.run("policy set --attempts enforce")?;
    cli.check("3055559002 --brand Northern", "unknown")?;
    let row = format!("3055559002,{},Northern,marketing", Timestamp::now());
    cli.write("calls.csv", &format!("phone_number,called_at,brand,purpose\n{row}\n"))?;
    cli.try_run("calls import calls.csv")?;
    let page = cli.directory.path().join("evidence-13055559002.html");
    std::fs::remove_file(&page)?;
    cli.run("audit evidence 3055559002")?;
    ensure!(std::fs::read_to_string(page)?.contains("may have been over the limit"));
    Ok(())
}

#[tokio::test]
async fn a_scrub_applies_the_limit_of_each_leads_state() -> Result<()> {
    let cli = start("report").await?;
    assert_eq!(dial(&cli, ILLINOIS, "state=FL", 3).await?, 3);
    let allowed = format!("Phone,State,ZIP\n3125559002,FL,\n{ILLINOIS},IL,\n");
    cli.write(
        "leads.csv",
        &format!("{allowed}123,FL,\n{ILLINOIS},Florida,\n{ILLINOIS},IL,33101\n{ILLINOIS},Flordia,\n"),
    )?;
    let read = |name| std::fs::read_to_string(cli.directory.path().join(name));
    cli.run("scrub leads.csv --out warned")?;
    let receipt: serde_json::Value = serde_json::from_str(&read("warned/receipt.json")?)?;
    assert_eq!([&receipt["rows"]["clean"], &receipt["rows_with_warnings"]], [5, 2]);
    ensure!(receipt["diagnostics"].to_string().contains("addresses_unreadable"), "{receipt}");
    cli.run("policy set --attempts enforce")?;
    cli.expect_error("scrub leads.csv --out scrubbed", "attempt limit")?;
    assert_eq!(read("scrubbed/clean.csv")?, allowed);
    cli.write("leads.csv", &format!("Phone,Market\n{ILLINOIS},FL\n"))?;
    cli.run("layout save markets leads.csv --kind leads --column state=Market")?;
    for (header, cell, flags, is_clean) in [
        ("Phone,Market\n", "FL", " --phone-column Phone", false),
        ("Phone,Market\n", "FL", " --ignore-column Market", true),
        ("Phone,Score,Market\n", "7,FL", "", false),
        ("Phone,Ship to\n", "\"Miami, FL 33101\"", "", false),
        ("Phone,Doctor\n", "\"Ann Lee, MD\"", "", true),
        ("Phone,Location\n3125559002,Peoria IL\n", "Miami area", "", false),
        ("Phone,Region\n3125559002,West\n3125559003,East\n", "Florida", "", false),
        ("Phone,State\n", "Flordia", "", false),
        ("Phone,Property State\n", "12", "", false),
        ("Phone,State\n", "open", "", true),
        ("Phone,Verified ZIP\n", "33101", "", false),
        ("Phone,ZIP Verified\n", "yes", "", true),
        ("Phone,ZIP Population\n", "33101", "", true),
        ("Phone,Postal Address\n", "12 Oak Rd", "", true),
        ("Phone,Verified Address\n", "1 Main St Miami FL 60601", "", false),
        ("Phone,Address\n3125559002,1 Elm St Peoria IL\n", "12 MAIN AVON CT", "", false),
        ("Phone,State\n", "Fla.", " --phone-column Phone", false),
        ("Phone,Region\n", "FL", "", false),
        ("", "FL", "", false),
        ("Phone,Office\n", "FL", " --column state=Office", false),
        ("Phone,Office\n", "FL", "", true),
        ("Phone,State\n", "FL", " --ignore-column State", true),
        ("Phone,Address Verified\n", "OK", "", true),
        ("Phone,Address ID\n", "33101", "", true),
    ] {
        cli.write("leads.csv", &format!("{header}{ILLINOIS},{cell}\n"))?;
        cli.try_run(&format!("scrub leads.csv --out scrubbed --overwrite{flags}"))?;
        assert_eq!(read("scrubbed/clean.csv")?.contains(ILLINOIS), is_clean, "{header}{cell}{flags}");
    }
    cli.write("leads.csv", &format!("Phone,Name,Area\n{ILLINOIS},Ann,FL\n"))?;
    cli.run("layout save areas leads.csv --kind leads --column state=Area")?;
    for (header, cell, note) in [("Phone,Name,Place\n", "FL", "layout_mismatch"), ("", "33101", "may name states")] {
        cli.write("leads.csv", &format!("{header}{ILLINOIS},Ann,{cell}\n"))?;
        cli.try_run("scrub leads.csv --out scrubbed --overwrite")?;
        ensure!(read("scrubbed/receipt.json")?.contains(note), "{note}");
    }
    Ok(())
}

#[tokio::test]
async fn the_report_applies_the_limit_of_an_undeclared_campaign_to_all_calls() -> Result<()> {
    let cli = start("enforce").await?;
    cli.run("tenant update default --add-campaign solar")?;
    cli.run("policy add-attempts 1 --hours 24 --campaign solra --citation policy")?;
    let rows =
        [1, 0].map(|hours| format!("{ILLINOIS},{},solar\n", Timestamp::now() - SignedDuration::from_hours(hours)));
    cli.write("calls.csv", &format!("phone_number,called_at,campaign\n{}", rows.concat()))?;
    cli.try_run("calls import calls.csv")?;
    cli.run(&format!("audit evidence {ILLINOIS}"))?;
    let page = std::fs::read_to_string(cli.directory.path().join(format!("evidence-1{ILLINOIS}.html")))?;
    ensure!(page.contains("OVER THE LIMIT of 1 in 24 hours"), "{page}");
    Ok(())
}

#[tokio::test]
async fn a_replaced_call_log_counts_its_attempts_once() -> Result<()> {
    let cli = start("enforce").await?;
    let row =
        |hours| format!("{FLORIDA},{}\n", (Timestamp::now() - SignedDuration::from_hours(hours)).strftime("%F %R:17"));
    cli.write("cdr.csv", &format!("phone,time\n{}{}", row(10), row(8)))?;
    let output = cli.run("calls import cdr.csv --time-zone UTC -o json")?;
    let id = output.split("\"import_id\":").nth(1).and_then(|rest| rest.split('"').nth(1)).unwrap_or_default();
    cli.run(&format!("calls import cdr.csv --time-zone America/New_York --replace {id} --reason wrong~zone"))?;
    assert_eq!(dial(&cli, FLORIDA, "", 3).await?, 1);
    Ok(())
}
