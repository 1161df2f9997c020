//! Tests that what the service says about itself agrees with what it does.

use anyhow::{Result, ensure};
use dnc_tests::dev_cli::DevCli;
use dnc_tests::http;
use dnc_tests::ordinary::days_ago;

/// Compares the predicted verdicts with `expected`, and with a real check in each area code.
async fn expect_verdicts(cli: &DevCli, expected: &str) -> Result<()> {
    let response = http::send(cli.dev.rest_addr(), "GET", "/api/v1/dnc/readiness", &[], String::new()).await?.json()?;
    let mut predicted = Vec::new();
    for group in response["groups"].as_array().into_iter().flatten() {
        let verdict = group["verdict"].as_str().unwrap_or_default().to_lowercase();
        for area in group["areas"].as_array().into_iter().flatten().filter_map(|area| area.as_str()) {
            cli.check(&format!("{area}5559000"), &verdict)?;
            predicted.push(format!("{area}={verdict}"));
        }
    }
    ensure!(predicted.join(" ") == expected, "{response}");
    Ok(())
}

#[tokio::test]
async fn readiness_predicts_the_verdicts_of_real_checks() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.expect_output("cluster status", "but not the loss of the machine")?;
    cli.write("texas.txt", "2145550100\n")?;
    cli.run(&format!("import texas.txt --covers 214 --list-date {}", days_ago(1)))?;
    expect_verdicts(&cli, "214=clear 312=clear").await?;
    for (command, expected) in [
        ("policy set --state-rules enforce", "214=unknown 312=clear"),
        ("policy set --consent enforce", "214=unknown 312=unknown"),
        ("policy defaults --technology manual --channel voice", "214=unknown 312=clear"),
        ("registry create suits --type litigation --max-age-days 31", "214=unknown 312=clear"),
        (&format!("import texas.txt --registry suits --force --list-date {}", days_ago(40)), "214=unknown 312=unknown"),
    ] {
        cli.run(command)?;
        expect_verdicts(&cli, expected).await?;
    }
    Ok(())
}
