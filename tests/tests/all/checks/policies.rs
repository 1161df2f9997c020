//! Tests the policies for calling hours, consent, state rules and line types (wireless or landline) through the CLI.
//!
//! A *closure* is a blackout period in which a jurisdiction may not be called. In a command line, `~` is a space within
//! an argument.

use anyhow::{Result, ensure};
use dnc_tests::dev_cli::DevCli;
use dnc_tests::ordinary::days_ago;

const MOBILE: &str = "3125559001";
const LANDLINE: &str = "3125558001";
const PORTED_TO_WIRELESS: &str = "3125558002";
const PORTED_TO_LANDLINE: &str = "3125559002";

fn read(cli: &DevCli, name: &str) -> Result<String> {
    Ok(std::fs::read_to_string(cli.directory.path().join(name))?)
}

#[tokio::test]
async fn only_the_right_consent_or_a_current_landline_allows_an_autodialed_call() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.expect_output(&format!("check {MOBILE}"), "would need written consent")?;
    cli.run("policy set --consent enforce")?;
    ensure!(!cli.try_run("policy set --hours off")?.1.contains("counts as wireless"), "a note about another policy");
    cli.run("policy defaults --channel voice --technology autodialer")?;
    cli.expect_output("policy defaults --purpose marketing", "counts as wireless")?;
    cli.check(&format!("{MOBILE} --technology manual"), "clear")?;
    cli.expect_error(&format!("check {MOBILE} --technology robot"), "technology: must be")?;

    let grant = |basis: &str| {
        cli.run(&format!("exempt grant {MOBILE} --since {} --granted-by web --basis {basis}", days_ago(3)))
    };
    grant("purchase")?;
    cli.expect_error(&format!("check {MOBILE} --purpose informational"), "no_consent")?;
    grant("express_consent")?;
    cli.check(&format!("{MOBILE} --purpose informational"), "clear")?;
    grant("consent --brand Harbor~Solar")?;
    cli.check(&format!("{MOBILE} --brand harbor-solar"), "clear")?;
    cli.check(&format!("{MOBILE} --brand Other"), "unknown")?;
    cli.expect_error(&format!("check {MOBILE} -o json"), r#""list_verdict":"CLEAR""#)?;
    cli.run(&format!("suppress add {MOBILE} --reason STOP --added-by sms"))?;
    for channel in ["voice", "text"] {
        cli.check(&format!("{MOBILE} --brand harbor-solar --channel {channel}"), "listed")?;
    }

    cli.write("blocks.csv", "NPA,NXX,X,CATEGORY\n312,555,9,C\n")?;
    cli.write("WIRELINE-TO-WIRELESS-NORANGE.TXT", &format!("{PORTED_TO_WIRELESS}\r\n"))?;
    cli.write("WIRELESS-TO-WIRELINE-NORANGE.TXT", &format!("{PORTED_TO_LANDLINE}\r\n"))?;
    for (name, kind) in [("blocks", "wireless_blocks"), ("in", "ported_to_wireless"), ("out", "ported_to_landline")] {
        cli.run(&format!("registry create {name} --type {kind}"))?;
    }
    let import = |file: &str, registry: &str, age_days| {
        format!("import {file} --registry {registry} --list-date {}", days_ago(age_days))
    };
    cli.expect_error("import blocks.csv --registry blocks", "no list date")?;
    cli.expect_error(
        &import("WIRELINE-TO-WIRELESS-NORANGE.TXT", "out", 1),
        "belongs in a registry of type ported_to_wireless",
    )?;
    cli.write("ranges.txt", "3125558000,3125558009\n")?;
    cli.expect_error(&import("ranges.txt", "in", 1), "may be a range")?;
    cli.expect_error("registry update in --max-age-days 16", "max_age_days")?;
    cli.run(&import("blocks.csv", "blocks", 20))?;
    cli.run(&import("WIRELESS-TO-WIRELINE-NORANGE.TXT", "out", 1))?;
    cli.run(&import("WIRELINE-TO-WIRELESS-NORANGE.TXT", "in", 16))?;
    cli.check(LANDLINE, "unknown")?;
    cli.expect_output("doctor", "landlines count as wireless")?;
    cli.run(&(import("WIRELINE-TO-WIRELESS-NORANGE.TXT", "in", 14) + " --confirm-unchanged"))?;
    cli.check(&format!("{LANDLINE} {PORTED_TO_LANDLINE}"), "clear")?;
    cli.check(&format!("{PORTED_TO_WIRELESS} 3125559003"), "unknown")?;
    cli.check(&format!("{LANDLINE} --channel text"), "unknown")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn closure_blocks_checks_but_not_scrubs_and_appears_in_report() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.expect_output(&format!("hours {MOBILE} --at 2026-12-21T20:59:00-06:00"), "yes, until Mon Dec 21, 21:00 CST")?;
    cli.expect_error(
        &format!("hours {MOBILE} --at 2026-12-21T20:59:00-06:00 --zip 07030"),
        "next allowed Tue Dec 22, 08:00 EST",
    )?;
    cli.run("policy defaults --technology manual")?;
    cli.expect_output("policy close Illinois --reason tornado --global", "closures block no call")?;
    cli.expect_output(&format!("check {MOBILE}"), "US-IL is closed to calls: tornado")?;
    cli.expect_output("doctor", "the closure of Illinois blocks no call")?;
    let before_enforcement = jiff::Timestamp::now();
    cli.run("policy set --hours enforce")?;
    cli.expect_error(&format!("check {LANDLINE}"), "outside_hours")?;

    cli.write("leads.csv", &format!("Name,Phone\nA,{MOBILE}\nB,3125550100\n"))?;
    cli.run("scrub leads.csv --out scrubbed --with-hours")?;
    let expected =
        format!("Name,Phone,dnc_time_zone,dnc_calling_window\nA,{MOBILE},America/Chicago,daily 08:00-21:00\n");
    assert_eq!(read(&cli, "scrubbed/clean.csv")?, expected);

    cli.write(
        "calls.csv",
        &format!("phone,called_at\n{MOBILE},{before_enforcement:.3}\n{LANDLINE},{:.3}\n", jiff::Timestamp::now()),
    )?;
    cli.run("calls import calls.csv")?;
    cli.expect_output("report -o json", r#"{"policy":"hours","calls":2,"broken":2,"#)?;
    let violations = cli.expect_output("calls violations -", &format!("{LANDLINE},outside_hours"))?;
    ensure!(!violations.contains(MOBILE), "a call before enforcement is not a violation: {violations}");
    cli.expect_output("calls violations - --policy-warnings", &format!("{MOBILE},policy_warning,CLEAR,outside_hours"))?;
    cli.run(&format!("audit evidence {MOBILE} --time-zone America/Chicago"))?;
    let files = std::fs::read_dir(cli.directory.path())?.flatten().map(|entry| entry.path());
    let pages: String = files
        .filter(|path| path.extension().is_some_and(|ext| ext == "html"))
        .flat_map(std::fs::read_to_string)
        .collect();
    ensure!(pages.contains("OUTSIDE THE CALLING HOURS: US-IL is closed to calls: tornado"), "{pages}");
    cli.dev.stop().await
}

#[tokio::test]
async fn state_rules_warn_by_default_and_block_when_enforced() -> Result<()> {
    let cli = DevCli::start().await?;
    let (texas, california) = ("2145550199", "2135550100");
    cli.write("more.txt", &format!("2145550100\n{california}\n3125550100\n"))?;
    cli.run(&format!("import more.txt --covers 213,214,312 --list-date {} --force", days_ago(1)))?;
    cli.run(&format!("exempt grant {california} --basis inquiry --since {} --granted-by web", days_ago(60)))?;
    cli.expect_output(&format!("check {texas}"), "US-TX has its own DNC list")?;
    cli.expect_output(&format!("check {california}"), "30 business days")?;
    cli.expect_output("policy rules --state TX", "304.051")?;

    cli.write("leads.csv", &format!("Phone\n{texas}\n{california}\n{MOBILE}\n"))?;
    for (technology, warned) in [("manual", 2), ("prerecorded", 3)] {
        cli.run(&format!(
            "scrub leads.csv --out {technology} --channel voice --technology {technology} --with-warnings"
        ))?;
        let receipt: serde_json::Value = serde_json::from_str(&read(&cli, &format!("{technology}/receipt.json"))?)?;
        ensure!(receipt["rows"]["clean"] == 3 && receipt["rows_with_warnings"] == warned, "{receipt}");
        ensure!(read(&cli, &format!("{technology}/clean.csv"))?.starts_with("Phone,dnc_warnings\n"));
    }
    cli.write("calls.csv", &format!("phone,called_at\n{texas},{:.3}\n", jiff::Timestamp::now()))?;
    cli.run("calls import calls.csv")?;
    cli.expect_output("calls violations - --policy-warnings", "possibly_state_rules")?;

    cli.run("policy set --state-rules enforce")?;
    cli.check(&format!("{texas} {california}"), "unknown")?;
    cli.check(&format!("{texas} --state IL"), "unknown")?;
    cli.check(&format!("{MOBILE} --zip 75201"), "unknown")?;
    cli.check(MOBILE, "clear")?;
    cli.run("policy waive TX --reason businesses~only")?;
    cli.expect_output(&format!("check {texas}"), "businesses only")?;
    cli.run("policy waive TX --remove")?;
    cli.check(texas, "unknown")?;

    // Wisconsin recognizes only an open contract.
    for (flag, verdict) in [("", "unknown"), (" --open-contract", "clear")] {
        cli.run(&format!("exempt grant 3125550100 --basis purchase --since {} --granted-by shop{flag}", days_ago(9)))?;
        cli.check("3125550100 --state WI", verdict)?;
    }
    // An older file does not reopen one.
    for is_open in ["yes", "no", "yes"] {
        cli.write("orders.csv", &format!("Phone,Order Date,Open Contract\n{california},{},{is_open}\n", days_ago(9)))?;
        cli.run("exempt import orders.csv --source shop --granted-by job")?;
    }
    cli.check(&format!("{california} --state WI"), "unknown")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_tenants_rules_and_campaigns_do_not_replace_each_other() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy add-hours US --weekdays 08:00-21:00 --sunday closed --citation first")?;
    cli.run("policy add-hours US --weekdays 10:00-19:00 --citation second")?;
    cli.expect_error(&format!("hours {MOBILE} --at 2036-12-21T14:00:00-06:00"), "next allowed Mon Dec 22, 10:00")?;
    cli.run("policy set --hours off --consent enforce")?;
    cli.run("policy defaults --campaign solar --technology prerecorded")?;
    cli.run("policy defaults --campaign solar-co --technology manual")?;
    cli.check(&format!("{MOBILE} --campaign solar"), "unknown")?;
    cli.check(&format!("{MOBILE} --campaign solar-co"), "clear")?;
    cli.check(&format!("{MOBILE} --campaign solar-co --state CT"), "unknown")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn do_not_call_row_ends_a_purchase_and_an_undeclared_brand_does_not_weaken_a_no() -> Result<()> {
    let (cli, customer, consenting, day) = (DevCli::start().await?, "3125550100", "3125550101", days_ago(30));
    let import = |flag: &str| {
        let rows = format!("{customer},{day},{flag}\n3125550102,{day},No\n");
        cli.write("shop.csv", &format!("Phone,Purchase Date,Do Not Call\n{rows}"))?;
        cli.run("exempt import shop.csv --granted-by job --source shop --no-opt-outs -o json")
    };
    import("No")?;
    cli.check(customer, "clear")?;
    let output = import("Yes")?;
    ensure!(output.contains("adds no opt-out: 1"), "{output}");
    import("No")?;
    cli.check(customer, "listed")?;
    let id = output.split("\"import_id\":").nth(1).and_then(|rest| rest.split('"').nth(1)).unwrap_or_default();
    cli.expect_output(&format!("imports undo {id} --reason wrong~file"), "can become CLEAR again: 1")?;
    cli.check(customer, "clear")?;

    cli.run(&format!("exempt grant {consenting} --basis consent --since {day} --granted-by web --brand Harbor"))?;
    cli.write("no.csv", &format!("Phone,Consent,Brand\n{consenting},No,Harbour\n"))?;
    let refuse = "exempt import no.csv --granted-by job --source crm --where Consent=Yes";
    cli.expect_output(refuse, "keep a consent for another brand")?;
    cli.run("tenant update default --add-brand Harbor --exemption-max-age c-r-m=3")?;
    cli.run(refuse)?;
    cli.check(&format!("{consenting} --brand Harbor"), "listed")?;
    cli.expect_output(&refuse.replace("crm", "crm2"), "is new and has no maximum age")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_no_in_one_file_ends_consent_from_every_source() -> Result<()> {
    let cli = DevCli::start().await?;
    let [refusing, leaving, revoked, staying] = ["3125550100", "3125550101", "3125550102", "3125550103"];
    cli.run("policy set --consent enforce")?;
    let (old, new) = (days_ago(30), days_ago(10));
    let import = |source: &str, numbers: &[&str], options: &str| {
        let rows = String::from_iter(numbers.iter().map(|number| format!("{number},{old},Trade show\n")));
        cli.write("consents.csv", &format!("Phone,Consent Date,Source\n{rows}"))?;
        cli.run(&format!("exempt import consents.csv --granted-by job --source {source}{options}"))
    };
    for source in ["web", "crm"] {
        import(source, &[refusing, leaving, revoked, staying], "")?;
    }
    cli.expect_output(
        &format!("exempt revoke {leaving} --exemption {:032x} --reason asked", 7),
        "still has an active",
    )?;
    let output = import("CRM", &[refusing, revoked, staying], " --replace --force")?;
    ensure!(output.contains("keep another exemption: 1 of 1 (web: 1)"), "{output}");
    import("crm", &[refusing, staying], " --replace --force --revoke-absent")?;
    cli.check(revoked, "listed")?;

    cli.write("answers.csv", &format!("Phone,Consent Date,TCPA Consent\n{refusing},{new},No\n{staying},{new},Yes\n"))?;
    let answers = "exempt import answers.csv --granted-by job --source survey --where TCPA~Consent=Yes";
    cli.expect_output(&format!("{answers} --dry-run"), "would end: 2")?;
    cli.check(refusing, "clear")?;
    cli.write("calls.csv", &format!("phone,called_at\n{refusing},{:.3}\n", jiff::Timestamp::now()))?;
    cli.run("calls import calls.csv")?;
    let output = cli.run(&format!("{answers} -o json"))?;
    cli.expect_output("calls violations - --undetermined", "consent_withdrawn")?;
    cli.check(refusing, "listed")?;
    let id = output.split("\"import_id\":").nth(1).and_then(|rest| rest.split('"').nth(1)).unwrap_or_default();
    cli.run(&format!("imports undo {id} --reason wrong~file"))?;
    cli.check(refusing, "clear")?;
    ensure!(!cli.run("calls violations - --undetermined")?.contains("consent_withdrawn"));

    cli.run(answers)?;
    cli.run(&format!("erase {refusing}"))?;
    import("partner", &[refusing, revoked, staying], " --restore-withdrawn")?;
    cli.run(&format!(
        "exempt grant {refusing} --basis consent --purpose informational --since {} --granted-by web",
        days_ago(2)
    ))?;
    cli.check(&format!("{refusing} {revoked}"), "listed")?;
    cli.check(&format!("{leaving} {staying}"), "clear")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn written_consent_needs_no_state_list() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off --state-rules enforce")?;
    let grant = |basis: &str| {
        cli.run(&format!("exempt grant {MOBILE} --since {} --granted-by web --basis {basis}", days_ago(3)))
    };
    for basis in ["purchase", "express_consent", "consent --brand Harbor"] {
        grant(basis)?;
        cli.expect_error(&format!("check {MOBILE} --state TX"), "state_rules")?;
    }
    cli.check(&format!("{MOBILE} --state TX --brand Harbor"), "clear")?;
    cli.run(&format!("exempt revoke {MOBILE} --reason asked"))?;
    cli.check(&format!("{MOBILE} --state TX --brand Harbor"), "unknown")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn consent_can_be_enforced_only_for_requests_that_name_a_recorded_voice() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off")?;
    cli.check(&format!("{MOBILE} --technology ai_voice"), "clear")?;
    cli.run("policy set --enforce-recorded-voice true")?;
    for technology in ["ai_voice", "prerecorded"] {
        cli.expect_error(&format!("check {MOBILE} --technology {technology}"), "no_consent")?;
    }
    cli.check(MOBILE, "clear")?;
    cli.check(&format!("{MOBILE} --technology autodialer"), "clear")?;
    cli.run(&format!("exempt grant {MOBILE} --since {} --granted-by web --basis consent", days_ago(3)))?;
    cli.check(&format!("{MOBILE} --technology ai_voice"), "clear")?;
    cli.dev.stop().await
}
