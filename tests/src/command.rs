//! Runs an external command. If it fails, the error includes its stderr.

use std::io::Write;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

/// Runs a program to completion and returns its stdout. This blocks without a timeout, so it is meant for quick
/// commands such as `ip`.
pub fn run(program: &str, arguments: &[&str]) -> Result<String> {
    run_with_input(program, arguments, "")
}

/// Like [`run`], but writes `input` to the program's stdin.
pub fn run_with_input(program: &str, arguments: &[&str], input: &str) -> Result<String> {
    let command_line = || format!("{program} {}", arguments.join(" "));
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("run {}", command_line()))?;
    let mut stdin = child.stdin.take().context("stdin is not piped")?;
    // The program may exit without reading its input. Only its exit status matters.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    let output = child.wait_with_output().with_context(|| format!("wait for {}", command_line()))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{} failed: {}", command_line(), stderr.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
