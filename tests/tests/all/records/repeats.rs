//! A CRM's nightly exports of whole tables. In a command line, `~` is a space within an argument.

use anyhow::{Context, Result};
use dnc_tests::dev_cli::DevCli;
use dnc_tests::ordinary::days_ago;

/// On the federal list.
const CUSTOMER: &str = "3125550100";
const FIRST: &str = "3125559001";
const SECOND: &str = "3125559002";

/// Imports opt-outs, and returns the import's ID.
fn import(cli: &DevCli, text: &str, flags: &str, expected: &str) -> Result<String> {
    cli.write("opt-outs.csv", text)?;
    let output =
        cli.expect_output(&format!("suppress bulk-add opt-outs.csv --reason crm --added-by crm{flags}"), expected)?;
    Ok(output.split("imports undo ").nth(1).and_then(|rest| rest.split_whitespace().next()).context("an ID")?.into())
}

fn entries(cli: &DevCli, number: &str) -> Result<usize> {
    Ok(cli.run("suppress export --format csv")?.matches(number).count())
}

#[tokio::test]
async fn a_repeated_opt_out_has_one_entry_that_lasts_until_every_import_is_undone() -> Result<()> {
    let cli = DevCli::start().await?;
    let monday = format!("Phone,Opt-Out Date\n{FIRST},{}\n", days_ago(9));
    let tuesday = format!("{monday}{SECOND},{}\n", days_ago(1));
    let imports = [import(&cli, &monday, "", "")?, import(&cli, &tuesday, "", "1 was already on the list")?];
    assert_eq!(entries(&cli, FIRST)?, 1);
    cli.run(&format!("imports undo {} --reason mistake", imports[0]))?;
    cli.check(&format!("{FIRST} {SECOND}"), "listed")?;
    cli.run(&format!("imports undo {} --reason mistake", imports[1]))?;
    cli.check(&format!("{FIRST} {SECOND}"), "clear")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_row_that_is_later_wider_or_ends_an_exemption_is_no_repeat() -> Result<()> {
    let cli = DevCli::start().await?;
    let dated = |number: &str, age_days| format!("Phone,Opt-Out Date\n{number},{}\n", days_ago(age_days));
    import(&cli, &dated(FIRST, 9), "", "")?;
    import(&cli, &dated(FIRST, 3), "", "")?;
    import(&cli, &dated(SECOND, 9), " --brand Harbor", "")?;
    import(&cli, &dated(SECOND, 9), "", "")?;
    assert_eq!((entries(&cli, FIRST)?, entries(&cli, SECOND)?), (2, 2));

    import(&cli, &dated(CUSTOMER, 9), "", "")?;
    import(&cli, &format!("Phone\n{CUSTOMER}\n"), "", "1 was already on the list")?;
    let grant = format!("exempt grant {CUSTOMER} --basis consent --since {} --granted-by web", days_ago(3));
    cli.expect_output(&grant, "an earlier opt-out still blocks calls")?;
    import(&cli, &format!("Phone,Name\n{CUSTOMER},Kim\n"), "", "")?;
    cli.run(&format!("suppress remove {CUSTOMER} --reason asked"))?;
    cli.check(CUSTOMER, "listed")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_file_without_the_expiry_column_does_not_lengthen_a_consent() -> Result<()> {
    let cli = DevCli::start().await?;
    let (since, expiry) = (days_ago(9), days_ago(-30));
    let import = "exempt import consents.csv --source crm --granted-by crm";
    cli.write("consents.csv", &format!("Phone,Consent Date,expires_at\n{CUSTOMER},{since},{expiry}T12:00:00Z\n"))?;
    cli.run(import)?;
    cli.write("consents.csv", &format!("Phone,Consent Date\n{CUSTOMER},{since}\n"))?;
    for flags in ["", " --replace"] {
        cli.run(&format!("{import}{flags}"))?;
        cli.expect_output("exempt export", &format!("{expiry}T12:00:00"))?;
    }
    cli.dev.stop().await
}

#[tokio::test]
async fn a_request_that_is_sent_again_reports_its_rows_as_added() -> Result<()> {
    let cli = DevCli::start().await?;
    import(&cli, &format!("Phone\n{FIRST}\n"), "", "")?;
    cli.write("more.csv", &format!("Phone\n{FIRST}\n{SECOND}\n"))?;
    for _ in 0..2 {
        cli.expect_output("suppress bulk-add more.csv --reason crm --added-by crm", "1 was already on the list")?;
    }
    assert_eq!((entries(&cli, FIRST)?, entries(&cli, SECOND)?), (1, 1));
    cli.dev.stop().await
}
