//! Imported law tables. In a command line, `~` is a space within an argument.

use anyhow::{Result, ensure};
use dnc_tests::dev_cli::DevCli;
use jiff::Timestamp;

const NUMBER: &str = "3125559001";
const ILLINOIS: &str = "[US-IL]\n";
const NEW_ROW: &str = "consent | | marketing | voice | any | any | written | | unverified | Public Act 105-1\n";

async fn start() -> Result<(DevCli, String)> {
    let cli = DevCli::start().await?;
    cli.run("policy set --hours off --consent enforce")?;
    cli.run("policy defaults --channel voice --purpose marketing --technology manual")?;
    let built_in = cli.run("policy export")?;
    cli.write("stricter.txt", &built_in.replace(ILLINOIS, &format!("{ILLINOIS}{NEW_ROW}")))?;
    Ok((cli, built_in))
}

#[tokio::test]
async fn a_table_applies_at_once_and_loosening_it_needs_a_confirmation() -> Result<()> {
    let (cli, built_in) = start().await?;
    cli.expect_output("policy import stricter.txt --dry-run", "+ consent |")?;
    cli.check(NUMBER, "clear")?;
    ensure!(!cli.expect_output("policy import stricter.txt", "now applies")?.contains("MAY ALLOW"));
    cli.expect_error(&format!("check {NUMBER}"), "Public Act 105-1")?;
    cli.run("tenant create acme")?;
    cli.expect_output("policy rules --state IL --tenant acme", "Public Act 105-1")?;
    cli.expect_output("policy import stricter.txt", "already applies")?;

    for loosening in ["policy undo-import", "policy import --built-in"] {
        ensure!(cli.expect_error(loosening, "--allow-loosening")?.contains("US-IL consent: MAY ALLOW MORE CALLS"));
        cli.check(NUMBER, "unknown")?;
    }
    cli.run("policy undo-import --allow-loosening")?;
    cli.check(NUMBER, "clear")?;
    assert_eq!(cli.run("policy export --tenant acme")?, built_in);
    cli.expect_error("policy undo-import", "no import")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn a_table_that_is_cut_short_or_has_a_bad_row_changes_nothing() -> Result<()> {
    let (cli, built_in) = start().await?;
    let cases = [
        (built_in[..built_in.find("[US-FL]").unwrap_or_default()].to_owned(), "--allow-loosening"),
        (built_in.replace("8-21 | 8-21 | 8-21", "8-21 | late | 8-21"), "line "),
        (built_in.replace("reviewed | 20", "reviewed | 29"), "in the future"),
        ("Phone\n3125559001\n".into(), "line 1"),
    ];
    for (text, expected) in cases {
        cli.write("table.txt", &text)?;
        ensure!(!cli.expect_error("policy import table.txt", expected)?.contains(NUMBER));
    }
    assert_eq!(cli.run("policy export")?, built_in);
    cli.dev.stop().await
}

#[tokio::test]
async fn a_call_is_evaluated_by_the_table_of_its_time() -> Result<()> {
    let (cli, _) = start().await?;
    let call = |number: &str| -> Result<String> {
        cli.try_run(&format!("check {number}"))?;
        Ok(format!("{number},{:.3}\n", Timestamp::now()))
    };
    let before = call(NUMBER)?;
    let imported = cli.run("policy import stricter.txt -o json")?;
    let imported: serde_json::Value = serde_json::from_str(&imported)?;
    let during = call("3125559002")?;
    cli.run("policy undo-import --allow-loosening")?;
    cli.write("cdr.csv", &format!("phone,time\n{before}{during}"))?;
    cli.run("calls import cdr.csv")?;

    let violations = cli.run("calls violations -")?;
    ensure!(violations.contains("3125559002,no_consent") && !violations.contains(NUMBER), "{violations}");
    for (number, field) in [(NUMBER, "previous_version"), ("3125559002", "version")] {
        cli.run(&format!("audit evidence {number}"))?;
        let page = std::fs::read_to_string(cli.directory.path().join(format!("evidence-1{number}.html")))?;
        ensure!(imported[field].as_str().is_some_and(|version| page.contains(version)), "{imported}: {page}");
    }
    cli.dev.stop().await
}
