//! The examples at the end of each command's help. They stand in `examples.txt`, one a line.

use clap::Command;

const EXAMPLES: &str = include_str!("examples.txt");
/// What the help of `dnc` itself ends with.
const FIRST_STEPS: &str = "Getting started:\n  dnc dev\n  dnc check 201-555-0100\n  dnc help import";
/// How many a command shows that has commands of its own.
const SHOWN: usize = 4;

/// Gives each command the examples that begin with its name.
pub fn added(dnc: Command) -> Command {
    dnc.after_help(FIRST_STEPS).mut_subcommands(|command| with_examples(command, "dnc"))
}

fn with_examples(command: Command, parent: &str) -> Command {
    let name = format!("{parent} {}", command.get_name());
    let is_own = |line: &&str| line.strip_prefix(&name).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '));
    let own: Vec<&str> = EXAMPLES.lines().filter(is_own).take(SHOWN).collect();
    let command =
        if own.is_empty() { command } else { command.after_help(format!("Examples:\n  {}", own.join("\n  "))) };
    command.mut_subcommands(|command| with_examples(command, &name))
}

#[cfg(test)]
mod tests {
    use clap::error::ErrorKind;

    use super::*;
    use crate::args::grammar;

    #[test]
    fn every_example_is_a_command_as_it_stands() {
        for line in EXAMPLES.lines() {
            let words = shlex::split(line).unwrap().into_iter().take_while(|word| word != "<" && word != ">");
            // The file with a public key is read at once, and there is none here.
            let lacks_key =
                |why: &clap::Error| why.kind() == ErrorKind::ValueValidation && line.contains(" public-key");
            if let Err(why) = grammar().try_get_matches_from(words)
                && !lacks_key(&why)
            {
                panic!("{line}\n{why}");
            }
        }
    }

    #[test]
    fn every_command_has_an_example() {
        let dnc = grammar();
        let mut commands = vec![&dnc];
        while let Some(command) = commands.pop() {
            assert!(command.get_after_help().is_some(), "{} has none", command.get_name());
            commands.extend(command.get_subcommands());
        }
    }
}
