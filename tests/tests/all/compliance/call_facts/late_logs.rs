//! Call logs that arrive after the lists of their time were deleted, and opt-outs from an earlier system.

use super::*;

#[tokio::test]
async fn a_call_whose_list_was_deleted_is_evaluated_with_its_check() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off --consent enforce")?;
    cli.run("policy defaults --technology manual --purpose marketing --channel voice")?;
    let [customer, revoked, listed, unlisted, opted_out, robocalled, unchecked] =
        ["0100", "0101", "0102", "9003", "9004", "9005", "9006"].map(|line| format!("312555{line}"));
    for number in [&customer, &revoked] {
        cli.run(&format!("exempt grant {number} --basis purchase --since {} --granted-by shop", days_ago(9)))?;
    }
    cli.try_run(&format!("check {customer} {revoked} {listed} {unlisted} {opted_out} {robocalled}"))?;
    cli.run(&format!("exempt revoke {revoked} --reason mistake"))?;
    cli.run(&format!("suppress add {opted_out} --reason asked --added-by kim"))?;
    let row = |number: &String| {
        format!("{number},{},{:.3}\n", if *number == robocalled { "prerecorded" } else { "" }, Timestamp::now())
    };
    let rows = [&customer, &revoked, &listed, &unlisted, &opted_out, &robocalled, &unchecked].map(row);
    cli.write("cdr.csv", &format!("phone,technology,time\n{}", rows.concat()))?;
    for day in 1..=4 {
        cli.write("federal.txt", &dnc_tests::dev_cli::number_lines(100..140 + day))?;
        cli.run(&format!("import federal.txt --covers 312 --list-date {}", days_ago((10 - day).into())))?;
    }
    cli.expect_output("calls import cdr.csv -o json", r#""applied":7"#)?;

    let report = report(&cli)?;
    let violations = json!({ "02": "listed", "04": "opted_out", "05": "no_consent", "06": "unchecked" });
    assert_eq!(calls(&report, "first_violations", "kinds"), violations);
    assert_eq!(calls(&report, "first_undetermined", "reasons"), json!({ "01": "list_deleted" }));
    evidence(&cli, &customer, &["CLEAR and scrubbed: 1", "taken from its check"])?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_request_from_before_the_tenant_existed_is_not_overdue() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off")?;
    cli.write("old.csv", &format!("Phone,Opt-Out Date\n3125559001,{}\n", days_ago(700)))?;
    cli.run("suppress bulk-add old.csv --reason migration --added-by kim")?;
    cli.write(
        "customers.csv",
        &format!("Phone,Purchase Date,Opt-Out Date\n3125559002,{},{}\n", days_ago(90), days_ago(60)),
    )?;
    cli.run("exempt import customers.csv --source crm --granted-by kim")?;
    cli.run("check 3125559003 3125559004")?;
    cli.write("cdr.csv", &format!("phone,time\n3125559003,{0:.3}\n3125559004,{0:.3}\n", Timestamp::now()))?;
    cli.run("calls import cdr.csv")?;
    let first = report(&cli)?;
    assert_eq!((&first["opt_outs"]["migrated"], states(&first)[2]), (&json!(2), "met"), "{first}");
    cli.run(&format!("suppress add 3125559004 --reason migration --added-by kim --requested-at {}", days_ago(700)))?;
    assert_eq!(calls(&report(&cli)?, "first_violations", "kinds"), json!({ "04": "after_request" }));
    cli.dev.stop().await
}
