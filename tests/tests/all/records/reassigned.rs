//! Answers from the Reassigned Numbers Database and deactivation files end exemptions, and nothing else.

use anyhow::{Context, Result, ensure};
use dnc_tests::dev_cli::DevCli;
use dnc_tests::ordinary::days_ago;

/// On the federal list, each with a consent of 90 days ago.
const NUMBERS: [&str; 4] = ["3125550100", "3125550101", "3125550102", "3125550103"];

fn grant(number: &str, age_days: i64) -> String {
    format!("exempt grant {number} --basis consent --since {} --granted-by web", days_ago(age_days))
}

async fn start() -> Result<DevCli> {
    let cli = DevCli::start().await?;
    NUMBERS.iter().try_for_each(|number| cli.run(&grant(number, 90)).map(drop))?;
    Ok(cli)
}

#[tokio::test]
async fn a_yes_ends_consent_until_it_is_undone_and_other_answers_are_evidence() -> Result<()> {
    let (cli, [yes, no, no_data, unasked], since) = (start().await?, NUMBERS, days_ago(90));
    let read = |name: &str| std::fs::read_to_string(cli.directory.path().join(name));
    let files = cli.expect_output("reassigned export --out first --max-rows 3", "due for a query: 4")?;
    assert_eq!(read(files.lines().nth(1).context("a second file")?)?, format!("{unasked},{since}\n"));
    ensure!(!cli.try_run("doctor")?.1.contains("Reassigned"));

    cli.write(
        "answers.csv",
        &format!("tn,dateProvided,disconnected\n{yes},{since},yes\n{no},{since},no\n{no_data},{since},no_data\n"),
    )?;
    let import = format!("reassigned import answers.csv --date {}", days_ago(0));
    cli.expect_error("reassigned import answers.csv", "--date")?;
    cli.expect_error(&format!("{import} --deactivations"), "not a deactivation file")?;
    cli.expect_output(&format!("{import} --dry-run"), "would end: 1")?;
    cli.check(yes, "clear")?;
    let output = cli.expect_output(&import, "exemptions ended: 1")?;
    cli.expect_error(&format!("{} --force", grant(yes, 90)), "disconnected")?;
    cli.write("crm.csv", &format!("Phone,Purchase Date\n{yes},{since}\n"))?;
    cli.try_run("exempt import crm.csv --source crm --granted-by crm")?;
    cli.check(yes, "listed")?;
    cli.check(&format!("{no} {no_data}"), "clear")?;
    ensure!(cli.try_run("doctor")?.1.contains("Reassigned Numbers Database: 1"));
    for (number, text) in [(yes, "The answer was YES"), (no, "The answer was no"), (no_data, "gives no safe harbor")] {
        cli.run(&format!("audit evidence {number}"))?;
        ensure!(read(&format!("evidence-1{number}.html"))?.contains(text), "{text}");
    }

    cli.write("cdr.csv", &format!("phone,time\n{no},{:.3}\n", jiff::Timestamp::now()))?;
    cli.run("calls import cdr.csv")?;
    cli.expect_output("report -o json", r#""calls":1"#)?;

    let id = output.split("imports undo ").nth(1).and_then(|rest| rest.split_whitespace().next()).context("an ID")?;
    cli.expect_output(&format!("imports undo {id} --reason mistake"), "answers taken back")?;
    cli.check(yes, "clear")?;
    cli.expect_output("reassigned export --out second", "due for a query: 4").map(drop)
}

#[tokio::test]
async fn a_deactivation_keeps_opt_outs_and_later_consent_and_lists_nobody() -> Result<()> {
    let (cli, [ended, renewed, ..], [opted_out, stranger]) = (start().await?, NUMBERS, ["3125559001", "3125559002"]);
    cli.run(&grant(renewed, 2))?;
    cli.run(&format!("suppress add {opted_out} --reason asked --added-by agent"))?;
    let name = format!("{}.txt", days_ago(5));
    cli.write(&name, &[ended, renewed, opted_out, stranger].map(|number| format!("+1{number}\n")).concat())?;
    cli.expect_error(&format!("reassigned import {name}"), "deactivations")?;
    cli.run(&format!("reassigned import {name} --deactivations"))?;
    cli.check(&format!("{ended} {opted_out}"), "listed")?;
    cli.check(&format!("{renewed} {stranger}"), "clear").map(drop)
}

#[tokio::test]
async fn of_two_deactivation_files_of_one_day_only_the_undone_one_lets_an_old_consent_return() -> Result<()> {
    let (cli, [kept, undone, both, _]) = (DevCli::start().await?, NUMBERS);
    let import = |numbers: [&str; 2]| {
        cli.write("carrier.txt", &numbers.map(|number| format!("+1{number}\n")).concat())?;
        cli.run(&format!("reassigned import carrier.txt --deactivations --date {}", days_ago(5)))
    };
    import([kept, both])?;
    let output = import([undone, both])?;
    let id = output.split("imports undo ").nth(1).and_then(|rest| rest.split_whitespace().next()).context("an ID")?;
    cli.run(&format!("imports undo {id} --reason mistake"))?;
    cli.run(&grant(undone, 90))?;
    [kept, both].iter().try_for_each(|number| cli.expect_error(&grant(number, 90), "disconnected").map(drop))
}

#[tokio::test]
async fn an_unclear_column_must_be_mapped_and_an_invalid_row_holds_up_no_other() -> Result<()> {
    let (cli, [gone, kept, failed, _], since) = (start().await?, NUMBERS, days_ago(90));
    cli.write(
        "answers.csv",
        &format!("Phone,Date,IsValid\n{failed},{since},error\n{gone},{since},false\n{kept},{since},true\n"),
    )?;
    let import = format!("reassigned import answers.csv --date {}", days_ago(0));
    cli.expect_error(&import, "which column has the answer")?;
    cli.expect_error(&format!("{import} --column reassigned=IsValid"), "opposite meaning")?;
    cli.expect_error(&format!("{import} --column not_reassigned=IsValid"), "line 2 is NOT APPLIED")?;
    for other in ["IsValid", "Error", "Reassigned 2"] {
        cli.write("answers.csv", &format!("Phone,Date,Reassigned,{other}\n{kept},{since},no,false\n"))?;
        cli.expect_error(&format!("{import} --column reassigned=Reassigned"), "may have other answers")?;
    }
    cli.write("answers.csv", "Phone,Date,Result\n")?;
    cli.expect_error(&import, "the file has no rows")?;
    cli.check(gone, "listed")?;
    cli.check(kept, "clear").map(drop)
}

#[tokio::test]
async fn an_old_file_does_not_become_current_and_no_row_is_dropped_silently() -> Result<()> {
    let (cli, name, since) = (start().await?, format!("answers-{}.csv", days_ago(60)), days_ago(90));
    cli.write(&name, &format!("tn,dateProvided,disconnected\n,{since},yes\n{},{since},no\n", NUMBERS[0]))?;
    for expected in ["line 2 is NOT APPLIED", "the same file was imported", "still due for a query: 4"] {
        cli.expect_error(&format!("reassigned import {name} --date {}", days_ago(0)), expected)?;
    }
    Ok(())
}

#[tokio::test]
async fn after_a_yes_only_a_new_consent_or_a_confirmed_owner_exempts_the_number() -> Result<()> {
    let (cli, [paying, consenting, ..], since) = (start().await?, NUMBERS, days_ago(90));
    cli.write(
        "answers.csv",
        &format!("tn,dateProvided,disconnected\n{paying},{since},yes\n{consenting},{since},yes\n"),
    )?;
    cli.run(&format!("reassigned import answers.csv --date {}", days_ago(5)))?;
    cli.write("billing.csv", &format!("Phone,Purchase Date\n{paying},{}\n", days_ago(1)))?;
    let import = "exempt import billing.csv --source billing --granted-by billing";
    cli.expect_output(import, "confirm-owner")?;
    cli.check(paying, "listed")?;
    cli.run(&grant(consenting, 1))?;
    cli.check(consenting, "clear")?;
    let confirm =
        |number, age_days| format!("reassigned confirm-owner {number} --since {} --reason spoke", days_ago(age_days));
    cli.expect_error(&confirm(paying, 90), "must be dated after")?;
    cli.expect_error(&confirm(NUMBERS[2], 2), "no disconnection")?;
    cli.run(&confirm(paying, 2))?;
    cli.run(import)?;
    cli.check(paying, "clear")?;
    cli.run(&confirm(paying, 0))?;
    cli.check(paying, "listed").map(drop)
}

#[tokio::test]
async fn monthly_payments_do_not_hide_a_disconnection_between_two_queries() -> Result<()> {
    let (cli, [paying, unasked, ..], first) = (DevCli::start().await?, NUMBERS, days_ago(70));
    let answer = |rows: String, age_days| {
        cli.write("answers.csv", &format!("tn,dateProvided,disconnected\n{rows}"))?;
        cli.run(&format!("reassigned import answers.csv --date {}", days_ago(age_days)))
    };
    answer(format!("{paying},{first},no_data\n"), 60)?;
    cli.write("billing.csv", &format!("Phone,Purchase Date\n{unasked},{first}\n"))?;
    cli.run("exempt import billing.csv --source billing --granted-by billing")?;
    cli.write("billing.csv", &format!("Phone,Purchase Date\n{paying},{0}\n{unasked},{0}\n", days_ago(3)))?;
    cli.run("exempt import billing.csv --source billing --granted-by billing")?;
    let files = cli.run("reassigned export --out due")?;
    let queries = std::fs::read_to_string(cli.directory.path().join(files.lines().next().context("a file")?))?;
    assert_eq!(queries, format!("{paying},{first}\n{unasked},{first}\n"));
    answer(format!("{paying},{first},yes\n{unasked},{first},yes\n"), 0)?;
    cli.check(&format!("{paying} {unasked}"), "listed").map(drop)
}
