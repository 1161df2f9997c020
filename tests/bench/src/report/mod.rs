//! What came out: on the terminal, as JSON, and as a section of a document.

mod measured;
mod table;

use std::fmt::Display;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde::Serialize;

use self::measured::Measurement;
pub use self::measured::Samples;
use crate::args::Args;
use crate::plan::Cell;
use crate::setup::Setup;

/// The section of documents between `<!-- bench-compare -->` and `<!-- /bench-compare -->`.
const SECTION: &str = "bench-compare";

/// The results of a comparison, and its conditions.
#[derive(Serialize)]
struct Figures {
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

/// Says how far it is.
#[allow(clippy::print_stderr, reason = "whoever started it looks there")]
pub fn say(what: impl Display) {
    eprintln!("{what}");
}

/// Prints the table, and writes the files that were asked for.
pub fn write(
    args: &Args,
    cells: &[Cell],
    samples: &Samples,
    memory: &[(String, u64)],
    versions: &[String],
) -> Result<()> {
    let figures = Figures {
        setups: Setup::selected(args)
            .into_iter()
            .filter(|setup| cells.iter().any(|cell| cell.setup == *setup))
            .collect(),
        results: cells.iter().map(|cell| Measurement::of(cell, samples)).collect(),
        memory_bytes: memory.to_vec(),
        machine: machine(),
        note: args.note.clone(),
        date: dnc_tests::numbers::today().to_string(),
        commit: build(),
        versions: versions.to_vec(),
        numbers: args.numbers,
        rounds: args.rounds,
        seconds: args.seconds,
    };
    let section = table::section(&figures);
    print(&section);
    if let Some(path) = &args.json {
        let text = serde_json::to_string_pretty(&figures)? + "\n";
        std::fs::write(path, text).with_context(|| format!("write {}", path.display()))?;
    }
    if let Some(path) = &args.markdown {
        replace(path, SECTION, &section)?;
    }
    Ok(())
}

/// Prints what was asked for.
#[allow(clippy::print_stdout, reason = "it is what was asked for")]
pub fn print(text: &str) {
    println!("{text}");
}

/// Puts a section between its marks.
pub fn replace(path: &Path, name: &str, section: &str) -> Result<()> {
    let (begin, end) = (format!("<!-- {name} -->"), format!("<!-- /{name} -->"));
    let replaced = || -> Result<()> {
        let text = std::fs::read_to_string(path)?;
        let (before, rest) = text.split_once(&begin).with_context(|| format!("there is no line {begin}"))?;
        let (_, after) = rest.split_once(&end).with_context(|| format!("there is no line {end}"))?;
        Ok(std::fs::write(path, format!("{before}{begin}\n\n{section}\n{end}{after}"))?)
    };
    replaced().with_context(|| format!("write {}", path.display()))
}

/// When, of what and on what something was measured.
pub fn circumstances() -> String {
    format!("{}, commit {}, {}.", dnc_tests::numbers::today(), build(), machine())
}

/// A number with commas.
pub fn thousands(value: f64) -> String {
    let digits = format!("{value:.0}");
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

fn machine() -> String {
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

/// The commit, and whether the binary is the one that `make pgo` leaves.
fn build() -> String {
    let is_guided = dnc_tests::binary::dnc().is_ok_and(|binary| binary.ends_with("pgo/dnc"));
    if is_guided { format!("{}, built by `make pgo`", commit()) } else { commit() }
}

fn commit() -> String {
    let git = |arguments: &[&str]| said("git", arguments);
    match git(&["rev-parse", "--short=12", "HEAD"]) {
        Some(commit)
            if git(&["status", "--porcelain", "--untracked-files=no"]).is_some_and(|changes| !changes.is_empty()) =>
        {
            format!("{commit} with changes")
        }
        Some(commit) => commit,
        None => "unknown".into(),
    }
}

fn said(program: &str, arguments: &[&str]) -> Option<String> {
    let said = Command::new(program).args(arguments).output().ok().filter(|said| said.status.success())?;
    Some(String::from_utf8_lossy(&said.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_replaces_the_one_before_and_nothing_else() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("doc.md");
        std::fs::write(&path, "a\n<!-- x -->\nold\n<!-- /x -->\nb\n").expect("written");
        for _ in 0..2 {
            replace(&path, "x", "new\n").expect("replaced");
        }
        assert_eq!(std::fs::read_to_string(&path).expect("there"), "a\n<!-- x -->\n\nnew\n\n<!-- /x -->\nb\n");
        std::fs::write(&path, "no marks").expect("written");
        assert!(replace(&path, "x", "new").is_err());
    }
}
