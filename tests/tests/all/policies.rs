//! Calling hours, consent and line types, as an office uses them at the command line.

use anyhow::{Result, ensure};
use dnc_tests::ordinary::ago;

use crate::routine::Office;

const MOBILE: &str = "3125559001";
const LANDLINE: &str = "3125558001";
const PORTED_IN: &str = "3125558002";
const PORTED_OUT: &str = "3125559002";

fn read(office: &Office, name: &str) -> Result<String> {
    Ok(std::fs::read_to_string(office.directory.path().join(name))?)
}

#[tokio::test]
async fn only_the_right_consent_or_a_current_landline_allows_an_autodialed_call() -> Result<()> {
    let office = Office::open().await?;
    office.says(&format!("check {MOBILE}"), "would need written consent")?;
    office.run("policy set --hours off --consent enforce")?;
    office.run("policy defaults --channel voice --technology autodialer")?;
    office.says("policy defaults --purpose marketing", "counts as wireless")?;
    office.check(&format!("{MOBILE} --technology manual"), "clear")?;
    office.rejects(&format!("check {MOBILE} --technology robot"), "technology: must be")?;

    let grant =
        |basis: &str| office.run(&format!("exempt grant {MOBILE} --since {} --granted-by web --basis {basis}", ago(3)));
    grant("purchase")?;
    office.rejects(&format!("check {MOBILE} --purpose informational"), "no_consent")?;
    grant("express_consent")?;
    office.check(&format!("{MOBILE} --purpose informational"), "clear")?;
    grant("consent --brand Harbor~Solar")?;
    office.check(&format!("{MOBILE} --brand harbor-solar"), "clear")?;
    office.check(&format!("{MOBILE} --brand Other"), "unknown")?;
    office.rejects(&format!("check {MOBILE} -o json"), r#""list_verdict":"CLEAR""#)?;
    office.run(&format!("suppress add {MOBILE} --reason STOP --added-by sms"))?;
    for channel in ["voice", "text"] {
        office.check(&format!("{MOBILE} --brand harbor-solar --channel {channel}"), "listed")?;
    }

    office.write("blocks.csv", "NPA,NXX,X,CATEGORY\n312,555,9,C\n")?;
    office.write("WIRELINE-TO-WIRELESS-NORANGE.TXT", &format!("{PORTED_IN}\r\n"))?;
    office.write("WIRELESS-TO-WIRELINE-NORANGE.TXT", &format!("{PORTED_OUT}\r\n"))?;
    for (name, kind) in [("blocks", "wireless_blocks"), ("in", "ported_to_wireless"), ("out", "ported_to_landline")] {
        office.run(&format!("registry create {name} --type {kind}"))?;
    }
    let import =
        |file: &str, registry: &str, age| format!("import {file} --registry {registry} --list-date {}", ago(age));
    office.rejects("import blocks.csv --registry blocks", "no list date")?;
    office.rejects(
        &import("WIRELINE-TO-WIRELESS-NORANGE.TXT", "out", 1),
        "belongs in a registry of type ported_to_wireless",
    )?;
    office.write("ranges.txt", "3125558000,3125558009\n")?;
    office.rejects(&import("ranges.txt", "in", 1), "may be a range")?;
    office.rejects("registry update in --max-age-days 16", "max_age_days")?;
    office.run(&import("blocks.csv", "blocks", 20))?;
    office.run(&import("WIRELESS-TO-WIRELINE-NORANGE.TXT", "out", 1))?;
    office.run(&import("WIRELINE-TO-WIRELESS-NORANGE.TXT", "in", 16))?;
    office.check(LANDLINE, "unknown")?;
    office.says("doctor", "landlines count as wireless")?;
    office.run(&(import("WIRELINE-TO-WIRELESS-NORANGE.TXT", "in", 14) + " --confirm-unchanged"))?;
    office.check(&format!("{LANDLINE} {PORTED_OUT}"), "clear")?;
    office.check(&format!("{PORTED_IN} 3125559003"), "unknown")?;
    office.check(&format!("{LANDLINE} --channel text"), "unknown")?;
    office.dev.end().await
}

#[tokio::test]
async fn a_closure_stops_checks_but_no_scrub_and_shows_in_the_report() -> Result<()> {
    let office = Office::open().await?;
    office.says(&format!("hours {MOBILE} --at 2026-12-21T20:59:00-06:00"), "yes, until Mon Dec 21, 21:00 CST")?;
    office.rejects(
        &format!("hours {MOBILE} --at 2026-12-21T20:59:00-06:00 --zip 07030"),
        "next allowed Tue Dec 22, 08:00 EST",
    )?;
    office.run("policy defaults --technology manual")?;
    office.says("policy close Illinois --reason tornado --global", "closures block no call")?;
    office.says(&format!("check {MOBILE}"), "US-IL is closed to calls: tornado")?;
    office.says("doctor", "the closure of US-IL blocks no call")?;
    let warned = jiff::Timestamp::now();
    office.run("policy set --hours enforce")?;
    office.rejects(&format!("check {LANDLINE}"), "outside_hours")?;

    office.write("leads.csv", &format!("Name,Phone\nA,{MOBILE}\nB,3125550100\n"))?;
    office.run("scrub leads.csv --out scrubbed --with-hours")?;
    let expected =
        format!("Name,Phone,dnc_time_zone,dnc_calling_window\nA,{MOBILE},America/Chicago,daily 08:00-21:00\n");
    assert_eq!(read(&office, "scrubbed/clean.csv")?, expected);

    office.write(
        "calls.csv",
        &format!("phone,called_at\n{MOBILE},{warned:.3}\n{LANDLINE},{:.3}\n", jiff::Timestamp::now()),
    )?;
    office.run("calls import calls.csv")?;
    office.says("report", "Calls outside the calling hours: 2,")?;
    let violations = office.says("calls violations -", &format!("{LANDLINE},outside_hours"))?;
    ensure!(!violations.contains(MOBILE), "it was not enforced yet: {violations}");
    office.says("calls violations - --policy-warnings", &format!("{MOBILE},policy_warning,CLEAR,outside_hours"))?;
    office.run(&format!("audit evidence {MOBILE} --time-zone America/Chicago"))?;
    let files = std::fs::read_dir(office.directory.path())?.flatten().map(|entry| entry.path());
    let pages: String = files
        .filter(|path| path.extension().is_some_and(|it| it == "html"))
        .flat_map(std::fs::read_to_string)
        .collect();
    ensure!(pages.contains("OUTSIDE THE CALLING HOURS: US-IL is closed to calls: tornado"), "{pages}");
    office.dev.end().await
}
