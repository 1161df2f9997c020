//! Requests not to be called in call logs and customer files become opt-outs.

use anyhow::{Result, ensure};
use dnc_proto::v1;
use dnc_tests::dev_cli::DevCli;
use dnc_tests::ordinary::days_ago;
use jiff::Timestamp;

use super::{LISTED, import_id, report, states};

const ASKED: &str = "3125559001";
const OTHER: &str = "3125559002";

async fn start() -> Result<DevCli> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off")?;
    cli.run("policy defaults --channel voice --purpose marketing --technology manual")?;
    Ok(cli)
}

/// Checks two numbers, and logs a call to each.
fn write_log(cli: &DevCli, [first, second]: [&str; 2]) -> Result<()> {
    cli.run(&format!("check {ASKED} {OTHER}"))?;
    let now = Timestamp::now();
    cli.write("cdr.csv", &format!("phone,time,disposition\n{ASKED},{now:.3},{first}\n{OTHER},{now:.3},{second}\n"))
}

#[tokio::test]
async fn a_disposition_adds_an_opt_out_that_outlasts_its_log() -> Result<()> {
    let cli = start().await?;
    write_log(&cli, ["Do Not Call", "No Answer"])?;
    cli.expect_output("calls import cdr.csv --dry-run", "would become opt-outs: 1")?;
    cli.check(ASKED, "clear")?;
    let id = import_id(&cli.run("calls import cdr.csv -o json")?)?;
    cli.run("calls import cdr.csv")?;
    assert_eq!(cli.run("suppress export --format csv")?.matches(ASKED).count(), 1);
    cli.check(OTHER, "clear")?;
    let report = report(&cli)?;
    ensure!(report["violations"] == 0 && report["undetermined"] == 0 && states(&report)[2] == "met", "{report}");

    cli.expect_output(&format!("imports undo {id} --reason test~data"), "--undo-opt-outs")?;
    cli.check(ASKED, "listed")?;
    cli.run(&format!("imports undo {id} --reason test~data --undo-opt-outs"))?;
    cli.check(ASKED, "clear")?;
    cli.expect_output("calls import cdr.csv --no-opt-outs", "NO opt-out")?;
    cli.check(ASKED, "clear")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn only_a_later_opt_in_outranks_a_reported_request() -> Result<()> {
    let cli = start().await?;
    let client = dnc_client::Client::new([format!("http://{}", cli.dev.grpc_addr())])?;
    let calls = [ASKED, OTHER].map(|number| v1::MadeCall {
        phone_number: number.into(),
        called_at: format!("{}T15:00:01Z", days_ago(5)),
        disposition: "DNC".into(),
        ..Default::default()
    });
    let request = v1::ReportCallsRequest { calls: calls.into() };
    assert_eq!(client.report_calls(request.clone()).await?.opt_outs, 2);
    cli.check(&format!("{ASKED} {OTHER}"), "listed")?;
    cli.run(&format!("suppress remove {ASKED} --reason cleanup"))?;
    cli.expect_error(
        &format!("suppress remove {OTHER} --reason form --opted-in-at {}", days_ago(8)),
        "not later than",
    )?;
    cli.run(&format!("suppress remove {OTHER} --reason form --opted-in-at {}", days_ago(2)))?;

    let response = client.report_calls(request).await?;
    assert_eq!((response.opt_outs, response.opt_outs_outranked), (1, 1));
    cli.check(ASKED, "listed")?;
    cli.check(OTHER, "clear")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn an_unknown_disposition_is_asked_about_once() -> Result<()> {
    let cli = start().await?;
    write_log(&cli, ["RMV", "Not Homeowner"])?;
    ensure!(cli.expect_output("calls import cdr.csv", "RMV")?.contains("Not Homeowner"));
    ensure!(states(&report(&cli)?)[2] != "met");
    cli.run("calls import cdr.csv --disposition RMV=do_not_call --disposition Not~Homeowner=other")?;
    cli.check(ASKED, "listed")?;
    assert_eq!(states(&report(&cli)?)[2], "met");

    cli.write("next.csv", &format!("to,start,result\n{OTHER},{:.3},rmv\n", Timestamp::now()))?;
    ensure!(!cli.run("calls import next.csv")?.contains("--disposition"));
    cli.check(OTHER, "listed")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_do_not_call_column_blocks_a_customer_and_a_lead() -> Result<()> {
    let cli = start().await?;
    let rows = format!("{ASKED},{0},Yes\n{LISTED},{0},No\n", days_ago(9));
    cli.write("customers.csv", &format!("Phone,Purchase Date,Do Not Call\n{rows}"))?;
    let import = "exempt import customers.csv --source crm --granted-by crm";
    cli.run(&format!("{import} --no-opt-outs"))?;
    cli.check(ASKED, "clear")?;
    cli.run(import)?;
    cli.run(&format!("{import} --replace"))?;
    assert_eq!(cli.run("suppress export --format csv")?.matches(ASKED).count(), 1);
    cli.check(ASKED, "listed")?;
    cli.check(LISTED, "clear")?;

    cli.write("leads.csv", &format!("Phone,Do Not Call\n{OTHER},true\n{LISTED},false\n"))?;
    cli.run("scrub leads.csv --out o")?;
    let clean = std::fs::read_to_string(cli.directory.path().join("o/clean.csv"))?;
    assert_eq!(clean, format!("Phone,Do Not Call\n{LISTED},false\n"));
    cli.dev.stop().await
}

#[tokio::test]
async fn an_inbound_request_reaches_the_caller_whichever_column_has_that_number() -> Result<()> {
    let (cli, own, now) = (start().await?, "3125558000", Timestamp::now());
    let rows = [
        ("Outbound", own, "3125559009", "Busy"),
        ("Inbound", ASKED, own, "DNC"),
        ("Inbound", own, OTHER, "DNC"),
        ("Inbound", "3125559003", "3125558001", "DNC"),
    ];
    let rows =
        rows.map(|(direction, caller, phone, result)| format!("{now:.3},{direction},{caller},{phone},{result}\n"));
    cli.write("cdr.csv", &format!("Call Start,Direction,Caller ID,Phone Number,Disposition\n{}", rows.concat()))?;
    cli.expect_output("calls import cdr.csv", "on lines 3, 4, 5")?;
    cli.check(&format!("{ASKED} {OTHER} 3125559003"), "listed")?;
    cli.check(own, "clear")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_box_that_is_ticked_between_two_exports_adds_one_opt_out_and_leaves_earlier_calls_lawful() -> Result<()> {
    let cli = start().await?;
    let export = |flag: &str| {
        let rows = format!("{ASKED},{0},{flag}\n{OTHER},{0},{flag}\n3125559003,{0},false\n", days_ago(9));
        cli.write("customers.csv", &format!("Phone,Purchase Date,Do Not Call\n{rows}"))?;
        cli.run("exempt import customers.csv --source crm --granted-by crm --replace --force")
    };
    let call = |number: &str| {
        cli.run(&format!("check {number}"))?;
        cli.write("cdr.csv", &format!("phone,time\n{number},{:.3}\n", Timestamp::now()))?;
        cli.run("calls import cdr.csv")
    };
    call(ASKED)?;
    export("false")?;
    call(OTHER)?;
    export("true")?;
    // The row's refusal puts all of today's calls in doubt, for another cause.
    let undated = report(&cli)?["first_undetermined"].as_array().cloned().unwrap_or_default();
    let undated = undated.iter().filter(|call| call["reasons"].to_string().contains("request_date"));
    assert_eq!(Vec::from_iter(undated.map(|call| &call["phone_number"])), [&format!("+1{OTHER}")]);
    cli.run(&format!("suppress add {LISTED} --reason asked --added-by kim --requested-at {}", days_ago(5)))?;
    for age_days in [3, 2] {
        let row = format!("{LISTED},{},true,{}", days_ago(9), days_ago(age_days));
        cli.write("synced.csv", &format!("Phone,Purchase Date,Do Not Call,Last Modified Date\n{row}\n"))?;
        cli.run("exempt import synced.csv --source synced --granted-by crm")?;
    }
    assert_eq!(cli.run("suppress export --format csv")?.matches(LISTED).count(), 1);
    cli.run(&format!("suppress remove {OTHER} --reason form --opted-in-at {}", days_ago(0)))?;
    cli.check(OTHER, "clear")?;
    cli.dev.stop().await
}
