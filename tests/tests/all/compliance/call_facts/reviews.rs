//! Reviews, attempts that were not dialed, and what the evidence shows and omits.

use super::*;

const REVIEW: &str = "--explained --reason checked --reference ticket~7 --reviewed-by kim";

async fn start() -> Result<DevCli> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off")?;
    cli.run("policy defaults --technology manual --purpose marketing --channel voice")?;
    Ok(cli)
}

fn page(cli: &DevCli, number: &str) -> Result<String> {
    cli.run(&format!("audit evidence {number}"))?;
    Ok(std::fs::read_to_string(cli.directory.path().join(format!("evidence-1{number}.html")))?)
}

#[tokio::test]
async fn a_late_consent_and_an_undo_propose_reviews_that_a_new_fact_reopens() -> Result<()> {
    let cli = start().await?;
    cli.run("tenant update default --company-name Harbor --time-zone America/Chicago")?;
    cli.write("leads.txt", "3125559001\n")?;
    cli.run("check 3125559001")?;
    let wrong = import_id(&cli.run("suppress bulk-add leads.txt --reason asked --added-by kim -o json")?)?;
    cli.check(LISTED, "listed")?;
    cli.write("cdr.csv", &format!("phone,time\n{LISTED},{0:.3}\n3125559001,{0:.3}\n", Timestamp::now()))?;
    cli.run("calls import cdr.csv")?;
    cli.expect_error(&format!("calls review --proposed {REVIEW}"), "no such call")?;

    cli.write(
        "consents.csv",
        &format!("Phone,Consent Date,Proof\n{LISTED},{},https://forms.example/c/17\n", days_ago(2)),
    )?;
    let consents = import_id(&cli.run("exempt import consents.csv --source web --granted-by web -o json")?)?;
    cli.run(&format!("imports undo {wrong} --reason wrong~file"))?;
    cli.expect_output(&format!("calls review --proposed {REVIEW}"), "explained: 2")?;
    let reviewed = report(&cli)?;
    assert_eq!((&reviewed["violations"], &reviewed["time_zone"]), (&json!(2), &json!("America/Chicago")));
    assert_eq!(reviewed["safe_harbor"][1]["result"], "met, with 2 reviewed exceptions");
    evidence(&cli, LISTED, &["VIOLATION, explained in a review", "ticket 7", "https://forms.example/c/17"])?;

    cli.run(&format!("imports undo {consents} --reason never~consented"))?;
    assert_eq!(report(&cli)?["safe_harbor"][1]["result"], "NOT MET");
    evidence(&cli, LISTED, &["REOPENED"])?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_blocked_attempt_is_no_call_unless_a_row_shows_that_it_was_dialed() -> Result<()> {
    let cli = start().await?;
    cli.try_run("check 3125550100 3125550101 3125550102 3125550103")?;
    let now = Timestamp::now().strftime("%F %T");
    let rows = [
        ("0100", "PJSIP/agent-01", "", "Hangup", "NO ANSWER"),
        ("0100", "Local/3125550100@campaign-01;1", "", "AppDial2", "NO ANSWER"),
        ("0101", "PJSIP/agent-02", "PJSIP/carrier-03", "Dial", "BUSY"),
        ("0101", "PJSIP/agent-02", "", "Hangup", "BUSY"),
        ("0102", "PJSIP/carrier-04", "", "Hangup", "ANSWERED"),
        ("0103", "PJSIP/carrier-05", "", "AppDial2", "NO ANSWER"),
    ];
    let rows = rows.map(|(line, from, to, application, result)| {
        format!(
            ",,312555{line},campaign,,{from},{to},{application},,{now},,{now},0,0,{result},DOCUMENTATION,{}\n",
            from.len()
        )
    });
    cli.write("Master.csv", &rows.concat())?;
    cli.expect_output("calls import Master.csv --time-zone UTC", "not dialed, and are not calls: 3")?;
    cli.write("dialer.csv", &format!("phone,time,result\n3125550104,{now},Gate Refused\n"))?;
    cli.run("calls import dialer.csv --time-zone UTC --disposition Gate~Refused=not_dialed")?;
    let report = report(&cli)?;
    assert_eq!(calls(&report, "first_violations", "kinds"), json!({ "01": "listed", "02": "listed", "03": "listed" }));
    assert_eq!((&report["calls"], &report["not_dialed"]), (&json!(3), &json!(3)));
    evidence(&cli, LISTED, &["an attempt that was not dialed"])?;
    cli.dev.stop().await
}

#[tokio::test]
async fn the_evidence_names_the_lead_file_and_omits_the_notes_of_other_numbers() -> Result<()> {
    let cli = start().await?;
    cli.write("spring-leads.csv", "Phone\n3125559001\n3125559002\n")?;
    cli.run("scrub spring-leads.csv --out o")?;
    let rows = format!("3125559001,{0:.3},\n3125559002,{0:.3},forget we exist\n", Timestamp::now());
    cli.write("cdr.csv", &format!("phone,time,notes\n{rows}"))?;
    cli.run("calls import cdr.csv")?;
    let [quiet, noted] = [page(&cli, "3125559001")?, page(&cli, "3125559002")?];
    ensure!(quiet.contains("the lead file spring-leads.csv") && !quiet.contains(r#"class="box doubt""#), "{quiet}");
    ensure!(noted.contains("may be about this number"), "{noted}");
    cli.dev.stop().await
}

#[tokio::test]
async fn a_call_that_was_cleared_is_counted_until_a_log_has_it() -> Result<()> {
    let cli = start().await?;
    cli.run("check 3125559003 3125559004")?;
    for line in 1..=2 {
        cli.run(&format!("check 312555900{line} --call-id c{line}"))?;
    }
    cli.run("policy set --consent enforce")?;
    cli.expect_error("check 3125559001 --call-id denied --technology ai_voice --purpose marketing", "UNKNOWN")?;
    cli.run("policy set --consent report")?;
    let now = Timestamp::now();
    cli.write("old.csv", &format!("phone,time\n3125559001,{:.3}\n", now - jiff::SignedDuration::from_mins(5)))?;
    cli.run("calls import old.csv")?;
    cli.expect_output("report", "Calls that were cleared, but are in no call log: 2.")?;
    cli.write("new.csv", &format!("phone,time\n3125559001,{now:.3}\n3125559002,{now:.3}\n"))?;
    cli.run("calls import new.csv")?;
    assert_eq!(report(&cli)?["unreported_calls"], json!(null));
    cli.dev.stop().await
}

#[tokio::test]
async fn a_week_without_calls_needs_its_log_or_one_review() -> Result<()> {
    let cli = start().await?;
    let ago = |days: i64| Timestamp::now() - jiff::SignedDuration::from_hours(24 * days);
    let rows = [30, 29, 28, 20, 14, 8, 2].map(|days| format!("3125559001,{:.0}\n", ago(days)));
    cli.write("cdr.csv", &format!("phone,time\n{}", rows.concat()))?;
    cli.run("calls import cdr.csv")?;
    let command = format!("report -o json --start-date {}", dnc_tests::ordinary::days_ago(30));
    let gap = || anyhow::Ok(first_json(&cli.run(&command)?)?["audit"]["record_gaps"].take());
    let gaps = gap()?;
    assert_eq!((gaps.as_array().map(Vec::len), &gaps[0]["kind"]), (Some(1), &json!("no_calls")));
    assert_eq!(gaps[0]["needs_review"], json!(true));
    let id = gaps[0]["finding_id"].as_str().unwrap_or_default();
    cli.run(&format!("calls review {id} --explained --reason closed --reference calendar --reviewed-by kim"))?;
    assert_eq!(gap()?[0]["needs_review"], json!(false));
    cli.dev.stop().await
}
