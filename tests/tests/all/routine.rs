//! Routine mistakes at the command line do not make a number CLEAR, and do not pass without a message.

use std::os::unix::fs::PermissionsExt;

use anyhow::{Context, Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::Dev;
use dnc_tests::ordinary::ago;
use tempfile::TempDir;

/// A number on the federal list, and two that are not.
const LISTED: &str = "3125550100";
const ANN: &str = "3125559001";
const BOB: &str = "3125559002";

/// `dnc dev` with a current federal list for area code 312.
pub struct Office {
    pub dev: Dev,
    pub directory: TempDir,
}

impl Office {
    pub async fn open() -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let office = Self { dev: Dev::start(&dnc()?, &directory.path().join("data")).await?, directory };
        office.write("federal.txt", &lines(100..140))?;
        office.run(&format!("import federal.txt --covers 312 --list-date {}", ago(20)))?;
        Ok(office)
    }

    pub fn write(&self, name: &str, text: &str) -> Result<()> {
        Ok(std::fs::write(self.directory.path().join(name), text)?)
    }

    /// Whether a command succeeds, and all that it prints. `~` stands for a space within an argument.
    fn attempt(&self, line: &str) -> Result<(bool, String)> {
        let mut command = std::process::Command::new(dnc()?);
        command.args(line.split(' ').map(|word| word.replace('~', " "))).current_dir(&self.directory);
        let done = command.env("DNC_ROUTER", format!("http://{}", self.dev.grpc())).output()?;
        Ok((done.status.success(), String::from_utf8([done.stdout, done.stderr].concat())?))
    }

    pub fn run(&self, line: &str) -> Result<String> {
        self.expect(line, true, "")
    }

    pub fn says(&self, line: &str, words: &str) -> Result<String> {
        self.expect(line, true, words)
    }

    pub fn rejects(&self, line: &str, words: &str) -> Result<String> {
        self.expect(line, false, words)
    }

    fn expect(&self, line: &str, succeeds: bool, words: &str) -> Result<String> {
        let (succeeded, output) = self.attempt(line)?;
        ensure!(
            succeeded == succeeds && output.contains(words),
            "dnc {line}: expected {succeeds} and {words:?}:\n{output}"
        );
        Ok(output)
    }

    pub fn check(&self, arguments: &str, verdict: &str) -> Result<String> {
        self.run(&format!("check {arguments} --expect {verdict}"))
    }
}

fn lines(range: std::ops::Range<u32>) -> String {
    range.map(|line| format!("312555{line:04}\n")).collect()
}

#[tokio::test]
async fn a_tenant_is_not_cleared_by_a_list_that_it_overlooked_or_by_being_forgotten() -> Result<()> {
    let office = Office::open().await?;
    office.run("tenant create east --holds federal=US")?;
    office.says("registry create plaintiffs --type litigation", "tenant east has neither")?;
    office.write("plaintiffs.txt", ANN)?;
    office.run("import plaintiffs.txt --registry plaintiffs")?;
    ensure!(office.check(&format!("{ANN} --tenant east"), "unknown")?.contains("plaintiffs"));
    office.check(&format!("{BOB} --tenant east"), "clear")?;
    office.says("tenant show east", "--declines plaintiffs")?;
    office.run("tenant update east --declines plaintiffs")?;
    office.check(&format!("{ANN} --tenant east"), "clear")?;
    office.run("tenant update east --holds plaintiffs=all")?;
    office.check(&format!("{ANN} --tenant east"), "listed")?;
    office.run("tenant update east --drops plaintiffs")?;
    for enabled in [false, true] {
        office.run(&format!("registry update plaintiffs --enabled {enabled}"))?;
        office.check(&format!("{ANN} --tenant east"), "unknown")?;
    }

    office.run(&format!("exempt grant {LISTED} --ground consent --since {} --granted-by web --tenant east", ago(9)))?;
    let forgotten = office.says(&format!("exempt revoke {LISTED} --reason asked"), "tenant east has an exemption")?;
    ensure!(forgotten.contains("no tenant was given"), "{forgotten}");
    for tenant in ["east", "default"] {
        let id = "--request-id 0b6f3c52-91d4-5e27-8a30-6c1e9f7d2b44";
        office.run(&format!("suppress add {BOB} --reason asked --added-by agent --tenant {tenant} {id}"))?;
        office.check(&format!("{BOB} --tenant {tenant}"), "listed")?;
    }
    office.run("tenant update default --require-tenant true")?;
    office.rejects(&format!("suppress add {ANN} --reason asked --added-by agent"), "name its tenant")?;

    office.run("suppress export opt-outs.csv --tenant east")?;
    for name in ["data", "opt-outs.csv"] {
        ensure!(
            office.directory.path().join(name).metadata()?.permissions().mode() & 0o007 == 0,
            "{name} is world-readable"
        );
    }
    office.dev.end().await
}

#[tokio::test]
async fn no_spelling_of_a_brand_or_campaign_escapes_an_opt_out() -> Result<()> {
    let office = Office::open().await?;
    let add = |number: &str, scope: &str| format!("suppress add {number} --reason asked --added-by agent --{scope}");
    office.run(&add(ANN, "brand Caf\u{e9}~Nord,~L.L.C."))?;
    for (brand, verdict) in [("cafe\u{301}-nord", "listed"), ("[object~Object]", "listed"), ("Kafe~Nord", "clear")] {
        office.check(&format!("{ANN} --brand {brand}"), verdict)?;
    }
    office.run("tenant update default --add-brand Cafe~Nord --add-brand Ridge")?;
    office.check(&format!("{ANN} --brand Kafe~Nord"), "listed")?;
    office.check(&format!("{ANN} --brand ridge~inc"), "clear")?;
    office.rejects(&format!("suppress remove {ANN} --reason mistake --scope brand~Kafe~Nord"), "declared names")?;
    office.says(&add(ANN, "brand Rigde"), "all brands")?;
    office.check(&format!("{ANN} --brand Ridge"), "listed")?;

    office.says(&add(BOB, "campaign fall-roofing"), "FCC")?;
    office.check(&format!("{BOB} --campaign winter-roofing"), "clear")?;
    office.run("tenant update default --opt-outs-across-campaigns true")?;
    office.check(&format!("{BOB} --campaign winter-roofing"), "listed")?;
    office.dev.end().await
}

#[tokio::test]
async fn lists_do_not_look_fresher_than_they_are_and_litigators_added_by_hand_stay() -> Result<()> {
    let office = Office::open().await?;
    let again = format!("import federal.txt --covers 312 --list-date {} --force", ago(0));
    office.says(&again, &format!("identical to the list dated {}", ago(20)))?;
    ensure!(office.check(ANN, "clear")?.contains(&ago(20).to_string()));
    office.says(&format!("{again} --confirm-unchanged"), &format!(", dated {}", ago(0)))?;
    office
        .rejects(&format!("import federal.txt --covers 312 --list-date {} --confirm-unchanged", ago(-9)), "future")?;

    office.write("il_Q1_2024.txt", &lines(100..141))?;
    office.rejects(&format!("import il_Q1_2024.txt --covers 312 --list-date {}", ago(0)), "2024-03-31")?;
    office.run("registry create undated --type litigation")?;
    office.run(&format!("import federal.txt --registry undated --list-date {}", ago(9)))?;
    office.says("import federal.txt --registry undated", "identical to the list dated")?;

    office.run("registry create plaintiffs --type litigation")?;
    let load = |name: &str, text: &str, flags: &str| {
        office.write(name, text)?;
        office.attempt(&format!("import {name} --registry plaintiffs{flags}"))
    };
    let vendor = |days| format!("vendor_{}.csv", ago(days).strftime("%m-%d-%Y"));
    ensure!(load(&vendor(5), &lines(9_002..9_050), "")?.0);
    ensure!(!load(&vendor(300), &lines(9_003..9_050), "")?.0, "an older list replaced a newer one");
    ensure!(load("by-hand.txt", &lines(9_001..9_003), " --add")?.0);
    let (_, output) = load(&vendor(1), &lines(9_002..9_051), "")?;
    ensure!(output.contains("2 numbers that were added"), "{output}");
    office.check(&format!("{ANN} {BOB}"), "listed")?;
    office.says("import by-hand.txt --registry plaintiffs --remove", "1 of the numbers were not removed")?;
    office.check(ANN, "clear")?;
    office.check(BOB, "listed")?;
    office.says("registry rollback plaintiffs", "no longer listed by plaintiffs: 0")?;
    office.says("registry rollback plaintiffs", "no longer listed by plaintiffs: 1")?;
    office.says("registry retire plaintiffs", "no longer listed by plaintiffs: 49")?;
    office.dev.end().await
}

#[tokio::test]
async fn withdrawn_consent_stays_withdrawn_and_a_rejected_file_says_what_stays_exempt() -> Result<()> {
    let office = Office::open().await?;
    let consents = |range, more: &str| {
        format!("phone,consent_date\n{}{more}", lines(range).replace('\n', &format!(",{}\n", ago(30))))
    };
    let import = |name: &str| format!("exempt import {name} --source crm --granted-by job --replace");
    office.write("monday.csv", &consents(100..140, ""))?;
    office.write("tuesday.csv", &consents(101..140, ""))?;
    office.run(&import("monday.csv"))?;
    office.check(LISTED, "clear")?;
    office.says("tenant update default --exemption-max-age CRM=3 --exemption-max-age crm=3", "source \"CRM\" yet")?;
    office.run(&import("tuesday.csv"))?;
    office.says(&import("monday.csv"), "restore")?;
    office.check(LISTED, "listed")?;
    office.run(&(import("monday.csv") + " --restore-withdrawn"))?;
    office.check(LISTED, "clear")?;

    office.write("cut.csv", &consents(130..140, ""))?;
    office.rejects(&import("cut.csv"), "30 exemptions that this file withdraws are STILL IN FORCE")?;
    office.write("bad.csv", &consents(102..140, "3125550101,last week\n"))?;
    ensure!(office.rejects(&import("bad.csv"), "invalid date")?.contains("--withdrawals-only"));
    office.rejects(&(import("bad.csv") + " --withdrawals-only"), "2 exemptions withdrawn")?;
    office.check(&format!("{LISTED} 3125550101"), "listed")?;
    office.run(&import("tuesday.csv"))?;
    office.check("3125550101", "clear").context("the corrected line is imported")?;
    office.rejects(&format!("exempt grant {LISTED} --ground consent --since 1988-05-02 --granted-by web"), "1991")?;
    office.dev.end().await
}

#[tokio::test]
async fn us_exemptions_do_not_apply_abroad_and_a_jurisdiction_is_understood_or_rejected() -> Result<()> {
    let office = Office::open().await?;
    office.says("registry create sunshine --type state --jurisdiction Florida", "FL")?;
    office.rejects("registry create typo --type state --jurisdiction Flordia", "jurisdiction")?;
    office.run("registry create tps --type federal --jurisdiction GB")?;
    office.write("tps.txt", "+442079460123\n")?;
    office.run(&format!("import tps.txt --registry tps --covers +44 --list-date {}", ago(1)))?;
    office.run(&format!("exempt grant +442079460123 --ground purchase --since {} --granted-by shop", ago(3)))?;
    office.check("+442079460123", "listed")?;
    office.says("registry show tps -o json", "\"max_age_days\":28")?;
    office.dev.end().await
}
