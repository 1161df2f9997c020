//! Runs command lines against a single-process cluster, as a user at a prompt would.

use anyhow::{Result, ensure};
use tempfile::TempDir;

use crate::binary::dnc;
use crate::cluster::DevCluster;
use crate::ordinary::days_ago;

/// Runs CLI commands against a `dnc dev` cluster that has a current federal list for area code 312.
pub struct DevCli {
    pub dev: DevCluster,
    pub directory: TempDir,
}

impl DevCli {
    pub async fn start() -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let cli = Self { dev: DevCluster::start(&dnc()?, &directory.path().join("data")).await?, directory };
        cli.write("federal.txt", &number_lines(100..140))?;
        cli.run(&format!("import federal.txt --covers 312 --list-date {}", days_ago(20)))?;
        Ok(cli)
    }

    pub fn write(&self, name: &str, text: &str) -> Result<()> {
        Ok(std::fs::write(self.directory.path().join(name), text)?)
    }

    /// Runs `dnc <line>`, and returns whether it succeeded and its stdout and stderr. In `line`, `~` is a space within
    /// an argument.
    pub fn try_run(&self, line: &str) -> Result<(bool, String)> {
        let mut command = std::process::Command::new(dnc()?);
        command.args(line.split(' ').map(|word| word.replace('~', " "))).current_dir(&self.directory);
        let output = command.env("DNC_ROUTER", format!("http://{}", self.dev.grpc_addr())).output()?;
        Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
    }

    pub fn run(&self, line: &str) -> Result<String> {
        self.expect(line, true, "")
    }

    pub fn expect_output(&self, line: &str, expected: &str) -> Result<String> {
        self.expect(line, true, expected)
    }

    pub fn expect_error(&self, line: &str, expected: &str) -> Result<String> {
        self.expect(line, false, expected)
    }

    fn expect(&self, line: &str, should_succeed: bool, expected: &str) -> Result<String> {
        let (succeeded, output) = self.try_run(line)?;
        ensure!(
            succeeded == should_succeed && output.contains(expected),
            "dnc {line}: expected success={should_succeed} and output containing {expected:?}:\n{output}"
        );
        Ok(output)
    }

    pub fn check(&self, arguments: &str, verdict: &str) -> Result<String> {
        self.run(&format!("check {arguments} --expect {verdict}"))
    }
}

/// Numbers in the exchange 312-555, one on each line.
pub fn number_lines(range: std::ops::Range<u32>) -> String {
    range.map(|line| format!("312555{line:04}\n")).collect()
}
