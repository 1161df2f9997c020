//! Reports benchmark results on the terminal, as JSON, and as a section of a Markdown file.

mod chart;
mod summary;
mod table;

use std::fmt::Display;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde::Serialize;

use self::summary::Measurement;
pub use self::summary::Samples;
pub use self::table::{Column, column_table};
use crate::args::Args;
use crate::plan::TableCell;
use crate::setup::Setup;

/// The name of the Markdown section that the table replaces.
const SECTION: &str = "bench-compare";

/// The results of a comparison, and its conditions.
#[derive(Serialize)]
struct ComparisonReport {
    setups: Vec<Setup>,
    results: Vec<Measurement>,
    memory_bytes: Vec<(String, u64)>,
    machine: String,
    note: String,
    date: String,
    commit: String,
    versions: Vec<String>,
    numbers: u64,
    rounds: u32,
    seconds: f64,
}

/// Prints a progress or error message to stderr.
#[allow(clippy::print_stderr, reason = "progress messages go to stderr")]
pub fn log(message: impl Display) {
    eprintln!("{message}");
}

/// Prints the table and writes the requested files.
pub fn write(
    args: &Args,
    cells: &[TableCell],
    samples: &Samples,
    memory: &[(String, u64)],
    versions: &[String],
) -> Result<()> {
    let report = ComparisonReport {
        setups: Setup::selected(args)
            .into_iter()
            .filter(|setup| cells.iter().any(|cell| cell.setup == *setup))
            .collect(),
        results: cells.iter().map(|cell| Measurement::for_cell(cell, samples)).collect(),
        memory_bytes: memory.to_vec(),
        machine: describe_machine(),
        note: args.note.clone(),
        date: dnc_tests::numbers::today().to_string(),
        commit: describe_build(),
        versions: versions.to_vec(),
        numbers: args.numbers,
        rounds: args.rounds,
        seconds: args.seconds,
    };
    let section = table::section(&report);
    print(&section);
    if let Some(path) = &args.json {
        let text = serde_json::to_string_pretty(&report)? + "\n";
        std::fs::write(path, text).with_context(|| format!("write {}", path.display()))?;
    }
    if let Some(path) = &args.svg {
        std::fs::write(path, chart::svg(&report.results)).with_context(|| format!("write {}", path.display()))?;
    }
    if let Some(path) = &args.markdown {
        replace_section(path, SECTION, &section)?;
    }
    Ok(())
}

/// Prints results to stdout.
#[allow(clippy::print_stdout, reason = "the results are the program's output")]
pub fn print(text: &str) {
    println!("{text}");
}

/// Replaces the text between `<!-- name -->` and `<!-- /name -->` in a Markdown file.
pub fn replace_section(path: &Path, name: &str, section: &str) -> Result<()> {
    let (start, end) = (format!("<!-- {name} -->"), format!("<!-- /{name} -->"));
    let rewrite = || -> Result<()> {
        let text = std::fs::read_to_string(path)?;
        let (before, rest) = text.split_once(&start).with_context(|| format!("there is no line {start}"))?;
        let (_, after) = rest.split_once(&end).with_context(|| format!("there is no line {end}"))?;
        Ok(std::fs::write(path, format!("{before}{start}\n\n{section}\n{end}{after}"))?)
    };
    rewrite().with_context(|| format!("write {}", path.display()))
}

/// Describes the date, commit and machine of this run.
pub fn describe_run() -> String {
    format!("{}, commit {}, {}.", dnc_tests::numbers::today(), describe_build(), describe_machine())
}

/// Formats a rounded number with thousands separators.
pub fn thousands(value: f64) -> String {
    let digits = format!("{value:.0}");
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

fn describe_machine() -> String {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let cpus = read("/proc/cpuinfo");
    let models: Vec<&str> = cpus.lines().filter_map(|line| line.strip_prefix("model name")).collect();
    let model = models.first().map_or("unknown processor", |model| model.trim_start_matches([' ', '\t', ':']));
    let memory = read("/proc/meminfo");
    let kib: u64 = memory
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:")?.trim().split(' ').next()?.parse().ok())
        .unwrap_or_default();
    format!("{} cores of {model}, {} GiB", models.len(), kib >> 20)
}

/// Describes the commit, and whether `make pgo` built the binary.
fn describe_build() -> String {
    let is_pgo = dnc_tests::binary::dnc().is_ok_and(|binary| binary.ends_with("pgo/dnc"));
    if is_pgo { format!("{}, built by `make pgo`", commit()) } else { commit() }
}

/// Changes to the manual do not count, because each benchmark writes its table there.
fn commit() -> String {
    let git = |arguments: &[&str]| command_output("git", arguments);
    match git(&["rev-parse", "--short=12", "HEAD"]) {
        Some(commit)
            if git(&["status", "--porcelain", "--untracked-files=no", ":!docs", ":!*.md"])
                .is_some_and(|changes| !changes.is_empty()) =>
        {
            format!("{commit} with changes")
        }
        Some(commit) => commit,
        None => "unknown".into(),
    }
}

fn command_output(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replace_section_changes_only_text_between_markers() {
        let dir = tempfile::tempdir().expect("create a temp dir");
        let path = dir.path().join("doc.md");
        std::fs::write(&path, "a\n<!-- x -->\nold\n<!-- /x -->\nb\n").expect("write the file");
        for _ in 0..2 {
            replace_section(&path, "x", "new\n").expect("replace the section");
        }
        assert_eq!(std::fs::read_to_string(&path).expect("read the file"), "a\n<!-- x -->\n\nnew\n\n<!-- /x -->\nb\n");
        std::fs::write(&path, "no marks").expect("write the file");
        assert!(replace_section(&path, "x", "new").is_err());
    }
}
