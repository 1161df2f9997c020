//! What came out: on the terminal, as JSON, and as a section of a document.

mod measured;
mod table;

use std::fmt::Display;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde::Serialize;

pub use self::measured::Measured;
use self::measured::Row;
use crate::args::Args;

/// The section of documents between `<!-- bench-compare -->` and `<!-- /bench-compare -->`.
const SECTION: &str = "bench-compare";

/// What the numbers take in each system, bytes.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Memory {
    /// Resident memory of all processes of the cluster.
    pub ours: u64,
    /// One set in Redis.
    pub redis: u64,
    /// Sets of one block each in Redis.
    pub redis_small_sets: u64,
    /// The table and its index in PostgreSQL.
    pub postgres: u64,
}

/// What was measured, of what and on what.
#[derive(Default, Serialize)]
struct Figures {
    rows: Vec<Row>,
    memory_bytes: Memory,
    machine: String,
    note: String,
    date: String,
    commit: String,
    versions: Vec<String>,
    numbers: u64,
    nodes: u32,
    rounds: u32,
    seconds: f64,
}

/// Says how far it is.
#[allow(clippy::print_stderr, reason = "whoever started it looks there")]
pub fn say(what: impl Display) {
    eprintln!("{what}");
}

/// Prints the table, and writes the files that were asked for.
pub fn write(args: &Args, measured: &[Measured], memory: &Memory) -> Result<()> {
    let figures = Figures {
        rows: measured.iter().flat_map(Measured::rows).collect(),
        memory_bytes: *memory,
        machine: machine(),
        note: args.note.clone(),
        date: dnc_tests::numbers::today().to_string(),
        commit: build(),
        versions: versions(),
        numbers: args.numbers,
        nodes: args.nodes,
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

fn versions() -> Vec<String> {
    let redis = said("redis-server", &["--version"])
        .and_then(|text| Some(text.split("v=").nth(1)?.split(' ').next()?.to_owned()));
    let postgres = said("psql", &["--version"]).and_then(|text| Some(text.split(' ').nth(2)?.to_owned()));
    [("Redis", redis), ("PostgreSQL", postgres)]
        .into_iter()
        .map(|(name, version)| format!("{name} {}", version.unwrap_or_else(|| "not there".into())))
        .collect()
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
