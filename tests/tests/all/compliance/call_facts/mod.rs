//! Tests reports on call logs that lack facts, have bad rows or are corrected. In a command line, `~` is a space within an
//! argument.

mod corrections;
mod late_logs;
mod requests;
mod reviews;
mod stop_requests;

use anyhow::{Context, Result, ensure};
use dnc_proto::v1;
use dnc_tests::dev_cli::DevCli;
use dnc_tests::ordinary::days_ago;
use jiff::Timestamp;
use serde_json::{Value, json};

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
    cli.expect_error(
        "scrub leads.csv --out o --technology prerecorded --purpose marketing",
        "No consent on record for this kind of call  2",
    )?;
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
    evidence(&cli, "3125559004", &["technology: manual (the company&#39;s default)"])?;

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
async fn the_check_for_a_redial_does_not_clear_the_call_before_it() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    cli.run("policy defaults --technology manual")?;
    cli.write("leads.csv", "Phone\n3125559002\n")?;
    cli.expect_error(
        "scrub leads.csv --out o --technology prerecorded --purpose marketing",
        "No consent on record for this kind of call  1",
    )?;
    cli.write("cdr.csv", &format!("phone,technology,time\n3125559002,manual,{:.3}\n", Timestamp::now()))?;
    cli.run("check 3125559002 --call-id redial")?;
    cli.run("calls import cdr.csv")?;
    evidence(&cli, "3125559002", &["Cannot be determined: 1"])?;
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
    cli.run("calls import asked.csv --no-opt-outs")?;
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
async fn a_call_takes_the_state_that_its_lead_file_had() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours enforce")?;
    cli.run("policy defaults --purpose marketing --channel voice")?;
    cli.write("leads.csv", "Phone,State,Zip\n3125559001,CA,\n3125559002,,98101\n3125559003,IL,60601\n")?;
    cli.run("scrub leads.csv --out o --technology manual")?;
    let rows = [1, 2, 3].map(|line| format!("312555900{line},{:.3}\n", Timestamp::now())).concat();
    cli.write("cdr.csv", &format!("phone,time\n{rows}"))?;
    cli.run("calls import cdr.csv")?;
    evidence(&cli, "3125559001", &["address: US-CA (from its check)"])?;
    evidence(&cli, "3125559002", &["address: US-WA (from its check)"])?;
    let report = report(&cli)?;
    assert_eq!((&report["calls_without_address"], &report["undetermined"]), (&json!(1), &json!(0)), "{report}");

    cli.run("calls import cdr.csv --set state=WA")?;
    evidence(&cli, "3125559001", &["address: US-WA or US-CA (the records DISAGREE)"])?;
    evidence(&cli, "3125559002", &["address: US-WA (SET BY THE IMPORTER"])?;

    cli.write("two.csv", "Phone,Property State,Mailing State\n3125559004,IL,FL\n")?;
    cli.run("scrub two.csv --out two")?;
    evidence(&cli, "3125559004", &["US-FL", "US-IL"])?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_hint_counts_however_much_text_precedes_it() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --consent enforce --hours off")?;
    cli.run("suppress add 3125559003 --reason stop --added-by kim --brand Summit")?;
    let kind = "--brand Harbor --technology manual --purpose marketing --channel voice";
    cli.run(&format!("check 3125559001 3125559002 3125559003 3125559004 {kind}"))?;
    let rows = [(1, 30, "soundboard"), (2, 1_900, "soundboard"), (3, 1_900, "Summit"), (4, 1_900, "bye")].map(
        |(line, words, end)| format!("312555900{line},{:.3},{}{end}\n", Timestamp::now(), "talking ".repeat(words)),
    );
    cli.write("cdr.csv", &format!("phone,time,Transcript\n{}", rows.concat()))?;
    cli.run("calls import cdr.csv")?;
    let doubts = json!({ "01": "technology", "02": "technology", "03": "brand" });
    assert_eq!(calls(&report(&cli)?, "first_undetermined", "reasons"), doubts);
    cli.dev.stop().await
}
