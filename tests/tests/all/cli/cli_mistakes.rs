//! Common mistakes at the command line do not make a number CLEAR, and do not go unreported.
//!
//! `--holds` subscribes a tenant to a registry, `--drops` unsubscribes it, and `--declines` records that the tenant
//! chooses not to apply the registry. `--ground` is an exemption's legal basis.

use std::os::unix::fs::PermissionsExt;

use anyhow::{Context, Result, ensure};
use dnc_tests::dev_cli::{DevCli, number_lines};
use dnc_tests::ordinary::days_ago;

/// On the federal list, unlike [`ANN`] and [`BOB`].
const LISTED: &str = "3125550100";
const ANN: &str = "3125559001";
const BOB: &str = "3125559002";

#[tokio::test]
async fn overlooked_registry_or_omitted_tenant_causes_no_false_clear() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.run("tenant create east --holds federal=US")?;
    cli.expect_output("registry create plaintiffs --type litigation", "tenant east has neither")?;
    cli.write("plaintiffs.txt", ANN)?;
    cli.run("import plaintiffs.txt --registry plaintiffs")?;
    ensure!(cli.check(&format!("{ANN} --tenant east"), "unknown")?.contains("plaintiffs"));
    cli.check(&format!("{BOB} --tenant east"), "clear")?;
    cli.expect_output("tenant show east", "--declines plaintiffs")?;
    cli.run("tenant update east --declines plaintiffs")?;
    cli.check(&format!("{ANN} --tenant east"), "clear")?;
    cli.run("tenant update east --holds plaintiffs=all")?;
    cli.check(&format!("{ANN} --tenant east"), "listed")?;
    cli.run("tenant update east --drops plaintiffs")?;
    for enabled in [false, true] {
        cli.run(&format!("registry update plaintiffs --enabled {enabled}"))?;
        cli.check(&format!("{ANN} --tenant east"), "unknown")?;
    }

    cli.run(&format!("exempt grant {LISTED} --ground consent --since {} --granted-by web --tenant east", days_ago(9)))?;
    let without_tenant =
        cli.expect_output(&format!("exempt revoke {LISTED} --reason asked"), "tenant east has an exemption")?;
    ensure!(without_tenant.contains("no tenant was given"), "{without_tenant}");
    for tenant in ["east", "default"] {
        let id = "--request-id 0b6f3c52-91d4-5e27-8a30-6c1e9f7d2b44";
        cli.run(&format!("suppress add {BOB} --reason asked --added-by agent --tenant {tenant} {id}"))?;
        cli.check(&format!("{BOB} --tenant {tenant}"), "listed")?;
    }
    cli.run("tenant update default --require-tenant true")?;
    cli.expect_error(&format!("suppress add {ANN} --reason asked --added-by agent"), "name its tenant")?;

    cli.run("suppress export opt-outs.csv --tenant east")?;
    for name in ["data", "opt-outs.csv"] {
        ensure!(
            cli.directory.path().join(name).metadata()?.permissions().mode() & 0o007 == 0,
            "{name} is world-readable"
        );
    }
    cli.dev.stop().await
}

#[tokio::test]
async fn no_spelling_of_a_brand_or_campaign_escapes_an_opt_out() -> Result<()> {
    let cli = DevCli::start().await?;
    let add = |number: &str, scope: &str| format!("suppress add {number} --reason asked --added-by agent --{scope}");
    cli.run(&add(ANN, "brand Caf\u{e9}~Nord,~L.L.C."))?;
    for (brand, verdict) in [("cafe\u{301}-nord", "listed"), ("[object~Object]", "listed"), ("Kafe~Nord", "clear")] {
        cli.check(&format!("{ANN} --brand {brand}"), verdict)?;
    }
    cli.run("tenant update default --add-brand Cafe~Nord --add-brand Ridge")?;
    cli.check(&format!("{ANN} --brand Kafe~Nord"), "listed")?;
    cli.check(&format!("{ANN} --brand ridge~inc"), "clear")?;
    cli.expect_error(&format!("suppress remove {ANN} --reason mistake --scope brand~Kafe~Nord"), "declared names")?;
    cli.expect_output(&add(ANN, "brand Rigde"), "all brands")?;
    cli.check(&format!("{ANN} --brand Ridge"), "listed")?;

    cli.expect_output(&add(BOB, "campaign fall-roofing"), "FCC")?;
    cli.check(&format!("{BOB} --campaign winter-roofing"), "clear")?;
    cli.run("tenant update default --opt-outs-across-campaigns true")?;
    cli.check(&format!("{BOB} --campaign winter-roofing"), "listed")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn old_lists_are_not_redated_and_manually_added_litigators_persist() -> Result<()> {
    let cli = DevCli::start().await?;
    let reimport = format!("import federal.txt --covers 312 --list-date {} --force", days_ago(0));
    cli.expect_output(&reimport, &format!("identical to the list dated {}", days_ago(20)))?;
    ensure!(cli.check(ANN, "clear")?.contains(&days_ago(20).to_string()));
    cli.expect_output(&format!("{reimport} --confirm-unchanged"), &format!(", dated {}", days_ago(0)))?;
    cli.expect_error(
        &format!("import federal.txt --covers 312 --list-date {} --confirm-unchanged", days_ago(-9)),
        "future",
    )?;

    cli.write("il_Q1_2024.txt", &number_lines(100..141))?;
    cli.expect_error(&format!("import il_Q1_2024.txt --covers 312 --list-date {}", days_ago(0)), "2024-03-31")?;
    cli.run("registry create undated --type litigation")?;
    cli.run(&format!("import federal.txt --registry undated --list-date {}", days_ago(9)))?;
    cli.expect_output("import federal.txt --registry undated", "identical to the list dated")?;

    cli.run("registry create plaintiffs --type litigation")?;
    let import = |name: &str, text: &str, flags: &str| {
        cli.write(name, text)?;
        cli.try_run(&format!("import {name} --registry plaintiffs{flags}"))
    };
    let vendor_file_name = |days| format!("vendor_{}.csv", days_ago(days).strftime("%m-%d-%Y"));
    ensure!(import(&vendor_file_name(5), &number_lines(9_002..9_050), "")?.0);
    ensure!(!import(&vendor_file_name(300), &number_lines(9_003..9_050), "")?.0, "an older list replaced a newer one");
    ensure!(import("by-hand.txt", &number_lines(9_001..9_003), " --add")?.0);
    let (_, output) = import(&vendor_file_name(1), &number_lines(9_002..9_051), "")?;
    ensure!(output.contains("2 numbers added with --add"), "{output}");
    cli.check(&format!("{ANN} {BOB}"), "listed")?;
    cli.expect_output("import by-hand.txt --registry plaintiffs --remove", "1 of the numbers were not removed")?;
    cli.check(ANN, "clear")?;
    cli.check(BOB, "listed")?;
    cli.expect_output("registry rollback plaintiffs", "no longer on the plaintiffs list: 0")?;
    cli.expect_output("registry rollback plaintiffs", "no longer on the plaintiffs list: 1")?;
    cli.expect_output("registry retire plaintiffs", "no longer on the plaintiffs list: 49")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn consent_stays_withdrawn_and_rejected_file_reports_remaining_exemptions() -> Result<()> {
    let cli = DevCli::start().await?;
    let consents = |range, extra_rows: &str| {
        format!(
            "phone,consent_date\n{}{extra_rows}",
            number_lines(range).replace('\n', &format!(",{}\n", days_ago(30)))
        )
    };
    let import = |name: &str| format!("exempt import {name} --source crm --granted-by job --replace");
    cli.write("monday.csv", &consents(100..140, ""))?;
    cli.write("tuesday.csv", &consents(101..140, ""))?;
    cli.run(&import("monday.csv"))?;
    cli.check(LISTED, "clear")?;
    cli.expect_output(
        "tenant update default --exemption-max-age cmr=3 --exemption-max-age CRM=3",
        "source \"cmr\" yet",
    )?;
    cli.run(&import("tuesday.csv"))?;
    cli.expect_output(&import("monday.csv"), "restore")?;
    cli.check(LISTED, "listed")?;
    cli.run(&(import("monday.csv") + " --restore-withdrawn"))?;
    cli.check(LISTED, "clear")?;

    cli.write("cut.csv", &consents(130..140, ""))?;
    cli.expect_error(&import("cut.csv"), "30 exemptions that this file withdraws are STILL IN FORCE")?;
    cli.write("bad.csv", &consents(102..140, "3125550101,last week\n"))?;
    ensure!(cli.expect_error(&import("bad.csv"), "invalid date")?.contains("--withdrawals-only"));
    cli.expect_error(&(import("bad.csv") + " --withdrawals-only"), "2 exemptions withdrawn")?;
    cli.check(&format!("{LISTED} 3125550101"), "listed")?;
    cli.run(&import("tuesday.csv"))?;
    cli.check("3125550101", "clear").context("the corrected line should be imported")?;
    cli.expect_error(&format!("exempt grant {LISTED} --ground consent --since 1988-05-02 --granted-by web"), "1991")?;
    cli.dev.stop().await
}

#[tokio::test]
async fn us_exemptions_do_not_apply_abroad_and_jurisdictions_are_validated() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.expect_output("registry create sunshine --type state --jurisdiction Florida", "FL")?;
    cli.expect_error("registry create typo --type state --jurisdiction Flordia", "jurisdiction")?;
    cli.run("registry create tps --type federal --jurisdiction GB")?;
    cli.write("tps.txt", "+442079460123\n")?;
    cli.run(&format!("import tps.txt --registry tps --covers +44 --list-date {}", days_ago(1)))?;
    cli.run(&format!("exempt grant +442079460123 --ground purchase --since {} --granted-by shop", days_ago(3)))?;
    cli.check("+442079460123", "listed")?;
    cli.expect_output("registry show tps -o json", "\"max_age_days\":28")?;
    cli.dev.stop().await
}
