//! Appends examples to each command's help. They come from `examples.txt`, one per line.

use clap::Command;

const EXAMPLES: &str = include_str!("examples.txt");
/// The footer of the top-level help.
const GETTING_STARTED: &str = "Getting started:
  dnc dev                    start a local cluster, which prints the next steps
  dnc server --data-dir DIR  start a production server
  dnc help COMMAND           show a command's options and examples";
/// Maximum examples per command. A parent command would otherwise show those of all its subcommands.
const MAX_EXAMPLES: usize = 4;

/// Adds to each subcommand the examples that start with its name.
pub fn add_to(dnc: Command) -> Command {
    dnc.after_help(GETTING_STARTED).mut_subcommands(|command| with_examples(command, "dnc"))
}

fn with_examples(command: Command, parent: &str) -> Command {
    let name = format!("{parent} {}", command.get_name());
    let is_for_command =
        |line: &&str| line.strip_prefix(&name).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '));
    let examples: Vec<&str> = EXAMPLES.lines().filter(is_for_command).take(MAX_EXAMPLES).collect();
    let command = if examples.is_empty() {
        command
    } else {
        command.after_help(format!("Examples:\n  {}", examples.join("\n  ")))
    };
    command.mut_subcommands(|command| with_examples(command, &name))
}

#[cfg(test)]
mod tests {
    use clap::error::ErrorKind;

    use super::*;
    use crate::args::grammar;

    #[test]
    fn every_example_parses() {
        for line in EXAMPLES.lines() {
            let words = shlex::split(line).unwrap().into_iter().take_while(|word| word != "<" && word != ">");
            // clap reads the public key file while parsing, and the file does not exist in this test.
            let lacks_key =
                |error: &clap::Error| error.kind() == ErrorKind::ValueValidation && line.contains(" public-key");
            if let Err(error) = grammar().try_get_matches_from(words)
                && !lacks_key(&error)
            {
                panic!("{line}\n{error}");
            }
        }
    }

    #[test]
    fn every_command_has_an_example() {
        let dnc = grammar();
        let mut commands = vec![&dnc];
        while let Some(command) = commands.pop() {
            assert!(command.get_after_help().is_some(), "{} has no example", command.get_name());
            commands.extend(command.get_subcommands());
        }
    }
}
