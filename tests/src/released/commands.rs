//! Checks that a binary still has the CLI commands and flags of an earlier release.
//!
//! They are parsed from the `--help` output that users see, and stored as one line per command, with its flags and
//! usage.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Commands by subcommand path, such as `suppress add`. The top-level command has an empty path.
pub type Commands = BTreeMap<String, Usage>;

/// The flags and required arguments of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// All flag names, including visible aliases.
    flags: BTreeSet<String>,
    /// The flag that each alias stands for. Not stored.
    aliases: BTreeMap<String, String>,
    /// Required arguments: flags by name, and all others as `<>`.
    required: Vec<String>,
    /// The usage line from the help output.
    text: String,
}

/// Collects all commands of a binary by running `--help` recursively.
pub fn discover(binary: &Path) -> Result<Commands> {
    let mut commands = Commands::new();
    let mut pending = vec![Vec::new()];
    while let Some(path) = pending.pop() {
        let help = help(binary, &path)?;
        pending.extend(subcommands(&help).map(|name| [path.as_slice(), &[name.to_owned()]].concat()));
        commands.insert(path.join(" "), Usage::from_help(&help));
    }
    Ok(commands)
}

/// Finds which of an earlier release's commands and flags a binary accepts, even if its help no longer lists them.
pub fn probe(binary: &Path, before: &Commands) -> Result<Commands> {
    let mut commands = Commands::new();
    for (path, released) in before {
        let words = Vec::from_iter(path.split_whitespace().map(str::to_owned));
        let Ok(help) = help(binary, &words) else { continue };
        let mut usage = Usage::from_help(&help);
        for flag in Vec::from_iter(released.flags.difference(&usage.flags).cloned()) {
            let output = Command::new(binary).args(&words).args([&flag, "--help"]).output().context("run --help")?;
            let error = String::from_utf8_lossy(&output.stderr);
            // This error names the flag that an alias stands for.
            let name = error.split_once("a value is required for '").and_then(|(_, rest)| rest.split(' ').next());
            if let Some(name) = name.or(output.status.success().then_some(&flag)) {
                usage.aliases.insert(flag.clone(), name.into());
                usage.flags.insert(flag);
            }
        }
        commands.insert(path.clone(), usage);
    }
    Ok(commands)
}

/// Parses the output of [`write`].
pub fn read(text: &str) -> Result<Commands> {
    let line = |line: &str| {
        let mut parts = line.split(" | ");
        let [path, flags, usage] = [parts.next(), parts.next(), parts.next()];
        // A wrapped description can start a line with "--wait,", which was then recorded as a flag.
        let flags = flags?.split_whitespace().filter(|flag| !flag.ends_with(','));
        let usage = Usage::new(flags.map(str::to_owned).collect(), usage?);
        Some((path?.replace(TOP_LEVEL, ""), usage))
    };
    text.lines().map(|text| line(text).with_context(|| format!("read the command {text:?}"))).collect()
}

/// Serializes commands, one per line.
pub fn write(commands: &Commands) -> String {
    let line = |(path, usage): (&String, &Usage)| {
        let path = if path.is_empty() { TOP_LEVEL } else { path };
        let flags: Vec<&str> = usage.flags.iter().map(String::as_str).collect();
        format!("{path} | {} | {}\n", flags.join(" "), usage.text)
    };
    commands.iter().map(line).collect()
}

/// Describes removed commands and flags, and arguments that have become required.
pub fn breaking_changes(before: &Commands, current: &Commands) -> Vec<String> {
    let mut changes = Vec::new();
    for (path, before) in before {
        let Some(current) = current.get(path) else {
            changes.push(format!("dnc {path}: gone"));
            continue;
        };
        changes.extend(before.flags.difference(&current.flags).map(|flag| format!("dnc {path} {flag}: gone")));
        let mut previously_required = before.required.clone();
        for argument in &current.required {
            match previously_required
                .iter()
                .position(|previous| current.aliases.get(previous).unwrap_or(previous) == argument)
            {
                Some(index) => drop(previously_required.swap_remove(index)),
                None => changes.push(format!("dnc {path}: {argument} is required now")),
            }
        }
    }
    changes
}

/// The placeholder for the top-level command's empty path.
const TOP_LEVEL: &str = "(top)";

fn help(binary: &Path, path: &[String]) -> Result<String> {
    let output = Command::new(binary).args(path).arg("--help").output().context("run --help")?;
    ensure!(output.status.success(), "dnc {} --help: {}", path.join(" "), String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// Returns the subcommands in a help text, except the built-in `help`.
fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    let is_list = |section: &&str| section.lines().next().is_some_and(|heading| heading.ends_with("ommands:"));
    let listed = help.split("\n\n").filter(is_list).flat_map(str::lines);
    // Skip the continuation lines of long descriptions, which are indented further.
    let names = listed.filter_map(|line| line.strip_prefix("  ").filter(|rest| !rest.starts_with(' ')));
    names.filter_map(|line| line.split_whitespace().next()).filter(|name| *name != "help")
}

/// Returns the names in the `[aliases: ...]` part of a flag's description.
fn aliases(description: &str) -> impl Iterator<Item = &str> {
    let list = description.split_once("[alias").and_then(|(_, rest)| rest.split(']').next());
    list.unwrap_or_default().split([' ', ',']).filter(|word| word.starts_with("--"))
}

// === impl Usage ===

impl Usage {
    fn from_help(help: &str) -> Usage {
        let flag = |line: &str| {
            // Lines of a description are indented further.
            let line = line.strip_prefix("      ").or_else(|| line.strip_prefix("  "))?;
            let long = if line.starts_with("--") { line } else { line.strip_prefix('-')?.split_once(", ")?.1 };
            let name = long.split([' ', '=', '[', '.']).next()?;
            name.starts_with("--").then(|| name.to_owned())
        };
        let usage = help.lines().find_map(|line| line.strip_prefix("Usage: ")).unwrap_or_default();
        let usage = usage.split_once(' ').map_or("", |(_, rest)| rest);
        let mut descriptions: Vec<(String, String)> = Vec::new();
        for line in help.lines() {
            descriptions.extend(flag(line).map(|name| (name, String::new())));
            if let Some((_, description)) = descriptions.last_mut() {
                description.push_str(line);
            }
        }
        let aliases: BTreeMap<String, String> = descriptions
            .iter()
            .flat_map(|(name, description)| aliases(description).map(|alias| (alias.to_owned(), name.clone())))
            .collect();
        let flags = descriptions.into_iter().map(|(name, _)| name).chain(aliases.keys().cloned()).collect();
        Usage { aliases, ..Usage::new(flags, usage) }
    }

    fn new(flags: BTreeSet<String>, text: &str) -> Usage {
        let mut required = Vec::new();
        let mut tokens = text.split_whitespace();
        while let Some(token) = tokens.next() {
            if token.starts_with("--") {
                required.push(token.to_owned());
                // Skip the flag's value.
                tokens.next();
            } else if token.starts_with('<') && !token.contains(">|") && !token.ends_with(">>") {
                // A choice of flags counts once, whatever values they take.
                required.push("<>".to_owned());
            }
        }
        Usage { flags, aliases: BTreeMap::new(), required, text: text.to_owned() }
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
    fn parses_help_output() {
        let usage = Usage::from_help(HELP);
        assert_eq!(usage.flags, ["--help", "--output", "--reason"].map(str::to_owned).into());
        assert_eq!(usage.required, ["--reason", "<>"]);
        assert_eq!(subcommands(HELP).collect::<Vec<_>>(), ["list"]);
    }

    #[test]
    fn renamed_flag_is_compatible_only_with_an_alias() {
        let before = read("add | --why | add --why <TEXT> <NUMBER>").expect("the commands should parse");
        let changes = |help: &str| breaking_changes(&before, &[("add".into(), Usage::from_help(help))].into());
        assert_eq!(changes(HELP), ["dnc add --why: gone", "dnc add: --reason is required now"]);
        assert_eq!(changes(&HELP.replace("Why", "Why [aliases:\n          --why]")), Vec::<String>::new());
    }

    #[test]
    fn commands_round_trip() {
        let commands: Commands = [(String::new(), Usage::default()), ("add".into(), Usage::from_help(HELP))].into();
        assert_eq!(read(&write(&commands)).expect("the commands should parse"), commands);
    }

    #[test]
    fn reports_removals_and_newly_required_arguments() {
        let read = |text| read(text).expect("the commands should parse");
        let before = read("add | --a --b | add [OPTIONS] --a <A> <NUMBER>\nlist | --help | list");
        let current = read("add | --a --c | add [OPTIONS] --a <A> --c <C> <NUMBER>");
        assert_eq!(
            breaking_changes(&before, &current),
            ["dnc add --b: gone", "dnc add: --c is required now", "dnc list: gone"]
        );
        assert_eq!(breaking_changes(&before, &before), Vec::<String>::new());
    }
}
