//! Whether a binary still has the commands and flags that a release had.
//!
//! They are read from its help, as people read them: a line for each command, with its flags and its usage.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Commands by their words; the binary itself has none.
pub type Commands = BTreeMap<String, Usage>;

/// How a command is used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    flags: BTreeSet<String>,
    /// What must be given: flags by their names, the rest as `<>`.
    required: Vec<String>,
    /// As the help says it.
    text: String,
}

/// Asks a binary for all of its commands.
pub fn of(binary: &Path) -> Result<Commands> {
    let mut found = Commands::new();
    let mut open = vec![Vec::new()];
    while let Some(words) = open.pop() {
        let help = help(binary, &words)?;
        open.extend(commands_in(&help).map(|name| [words.as_slice(), &[name.to_owned()]].concat()));
        found.insert(words.join(" "), Usage::in_help(&help));
    }
    Ok(found)
}

/// Reads what [`write`] wrote.
pub fn read(text: &str) -> Result<Commands> {
    let line = |line: &str| {
        let mut parts = line.split(" | ");
        let [words, flags, usage] = [parts.next(), parts.next(), parts.next()];
        // A wrapped description can start a line with "--wait,", which was then recorded as a flag.
        let flags = flags?.split_whitespace().filter(|flag| !flag.ends_with(','));
        let usage = Usage::new(flags.map(str::to_owned).collect(), usage?);
        Some((words?.replace(TOP, ""), usage))
    };
    text.lines().map(|text| line(text).with_context(|| format!("read the command {text:?}"))).collect()
}

/// Writes commands, one a line.
pub fn write(commands: &Commands) -> String {
    let line = |(words, usage): (&String, &Usage)| {
        let words = if words.is_empty() { TOP } else { words };
        let flags: Vec<&str> = usage.flags.iter().map(String::as_str).collect();
        format!("{words} | {} | {}\n", flags.join(" "), usage.text)
    };
    commands.iter().map(line).collect()
}

/// Commands and flags that are gone, and what must be given now that could be left out.
pub fn broken(before: &Commands, now: &Commands) -> Vec<String> {
    let mut broken = Vec::new();
    for (words, before) in before {
        let Some(now) = now.get(words) else {
            broken.push(format!("dnc {words}: gone"));
            continue;
        };
        broken.extend(before.flags.difference(&now.flags).map(|flag| format!("dnc {words} {flag}: gone")));
        let mut given = before.required.clone();
        for needed in &now.required {
            match given.iter().position(|had| had == needed) {
                Some(at) => drop(given.swap_remove(at)),
                None => broken.push(format!("dnc {words}: {needed} is required now")),
            }
        }
    }
    broken
}

/// What stands for the binary itself, which has no words.
const TOP: &str = "(top)";

fn help(binary: &Path, words: &[String]) -> Result<String> {
    let output = Command::new(binary).args(words).arg("--help").output().context("ask for help")?;
    ensure!(output.status.success(), "dnc {} --help: {}", words.join(" "), String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// The commands that a help lists; `help` itself is none of the product's.
fn commands_in(help: &str) -> impl Iterator<Item = &str> {
    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    // Longer descriptions go on below, further in.
    let names = listed.filter_map(|line| line.strip_prefix("  ").filter(|rest| !rest.starts_with(' ')));
    names.filter_map(|line| line.split_whitespace().next()).filter(|name| *name != "help")
}

// === impl Usage ===

impl Usage {
    fn in_help(help: &str) -> Usage {
        let flag = |line: &str| {
            let line = line.strip_prefix("  ")?.trim_start();
            let long = if line.starts_with("--") { line } else { line.strip_prefix('-')?.split_once(", ")?.1 };
            let name = long.split([' ', '=', '[', '.']).next()?;
            name.starts_with("--").then(|| name.to_owned())
        };
        let usage = help.lines().find_map(|line| line.strip_prefix("Usage: ")).unwrap_or_default();
        let usage = usage.split_once(' ').map_or("", |(_, rest)| rest);
        Usage::new(help.lines().filter_map(flag).collect(), usage)
    }

    fn new(flags: BTreeSet<String>, text: &str) -> Usage {
        let mut required = Vec::new();
        let mut words = text.split_whitespace();
        while let Some(word) = words.next() {
            if word.starts_with("--") {
                required.push(word.to_owned());
                // Its value.
                words.next();
            } else if word.starts_with('<') && !word.contains(">|") && !word.ends_with(">>") {
                // A choice of flags counts once, whatever values they take.
                required.push("<>".to_owned());
            }
        }
        Usage { flags, required, text: text.to_owned() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HELP: &str = "\
Suppress a number

Usage: dnc suppress add [OPTIONS] --reason <REASON> <NUMBER>

Commands:
  list  All of them
        in two lines
  help  Print this message

Options:
      --reason <REASON>  Why
  -o, --output <FORMAT>  How
  -h, --help             Print help
";

    #[test]
    fn a_help_is_read() {
        let usage = Usage::in_help(HELP);
        assert_eq!(usage.flags, ["--help", "--output", "--reason"].map(str::to_owned).into());
        assert_eq!(usage.required, ["--reason", "<>"]);
        assert_eq!(commands_in(HELP).collect::<Vec<_>>(), ["list"]);
    }

    #[test]
    fn what_is_written_is_read() {
        let commands: Commands = [(String::new(), Usage::default()), ("add".into(), Usage::in_help(HELP))].into();
        assert_eq!(read(&write(&commands)).expect("readable"), commands);
    }

    #[test]
    fn what_is_gone_or_required_now_is_named() {
        let read = |text| read(text).expect("readable");
        let before = read("add | --a --b | add [OPTIONS] --a <A> <NUMBER>\nlist | --help | list");
        let now = read("add | --a --c | add [OPTIONS] --a <A> --c <C> <NUMBER>");
        assert_eq!(broken(&before, &now), ["dnc add --b: gone", "dnc add: --c is required now", "dnc list: gone"]);
        assert_eq!(broken(&before, &before), Vec::<String>::new());
    }
}
