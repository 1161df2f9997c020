//! Generates `docs/reference/commands.md` from the command-line grammar.

use std::fmt::Write;

use clap::{Arg, Command};
use dnc_commands::args::CONNECTION_HEADING;

use super::grammar;

const INTRODUCTION: &str = "# Commands

Generated from the code by `make reference`. `dnc help COMMAND` prints the same text.

## Connection flags

Every command that connects to a router accepts these flags.
";

#[test]
fn the_command_reference_is_current() {
    let mut dnc = grammar();
    dnc.build();
    let mut page = INTRODUCTION.to_owned();
    write_table(&mut page, dnc.find_subcommand("check").unwrap().get_arguments().filter(|arg| is_connection(arg)));
    subcommands(&dnc).for_each(|command| write_section(&mut page, command, "dnc", "##"));
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/commands.md")].assert_eq(&page);
}

fn is_connection(arg: &Arg) -> bool {
    arg.get_help_heading() == Some(CONNECTION_HEADING)
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|command| !command.is_hide_set() && command.get_name() != "help")
}

fn write_section(page: &mut String, command: &Command, parent: &str, heading: &str) {
    let name = format!("{parent} {}", command.get_name());
    let about = command.get_long_about().or(command.get_about()).unwrap().to_string();
    writeln!(page, "\n{heading} {name}\n\n{}.", about.trim_end_matches('.')).unwrap();
    for alias in command.get_visible_aliases() {
        writeln!(page, "\nAlias: `{parent} {alias}`.").unwrap();
    }
    if !command.is_subcommand_required_set() {
        let (usage, examples) = (command.clone().render_usage(), command.get_after_help().unwrap());
        writeln!(page, "\n```text\n{usage}\n\n{examples}\n```").unwrap();
    }
    let is_own = |arg: &&Arg| !is_connection(arg) && !arg.is_hide_set() && arg.get_id() != "help";
    let mut own: Vec<&Arg> = command.get_arguments().filter(is_own).collect();
    own.sort_by_key(|arg| (!arg.is_positional(), arg.get_id() == "output"));
    write_table(page, own.into_iter());
    subcommands(command).for_each(|command| write_section(page, command, &name, "###"));
}

fn write_table<'a>(page: &mut String, args: impl Iterator<Item = &'a Arg>) {
    let rows: String = args.map(format_row).collect();
    if !rows.is_empty() {
        write!(page, "\n| argument | description |\n| --- | --- |\n{rows}").unwrap();
    }
}

fn format_row(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).unwrap_or_else(|| panic!("{arg} has no help")).to_string();
    let mut text = format!("{}.", help.trim_end_matches('.'));
    let mut add = |label: &str, values: Vec<String>| {
        if !values.is_empty() {
            write!(text, " {label}: `{}`.", values.join("`, `")).unwrap();
        }
    };
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values().into_iter().filter(|value| !value.is_hide_set());
        add("Values", values.map(|value| value.get_name().to_owned()).collect());
        let defaults = arg.get_default_values().iter().filter(|value| !value.is_empty());
        add("Default", defaults.map(|value| value.display().to_string()).collect());
    }
    add("Alias", arg.get_visible_aliases().into_iter().flatten().map(|alias| format!("--{alias}")).collect());
    add("Environment variable", arg.get_env().iter().map(|name| name.display().to_string()).collect());
    let cell = |text: &str| text.replace('|', "\\|").replace("\n\n", " ");
    format!("| `{}` | {} |\n", cell(&arg.to_string()), cell(&text))
}
