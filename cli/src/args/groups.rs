//! The top-level help, which lists the commands in groups, with the everyday ones first.

use std::fmt::Write;

use clap::Command;

/// Each command has one line here. Its own help has the longer description.
const GROUPS: [(&str, &[(&str, &str)]); 6] = [
    (
        "Everyday",
        &[
            ("check", "Check whether numbers may be called"),
            ("scrub", "Split a lead file into clean and blocked rows"),
            ("leads", "Keep the lead lists in your dialer clean"),
            ("suppress", "Manage opt-outs: your internal DNC list"),
            ("exempt", "Manage consents and business relationships"),
            ("import", "Load a DNC list from files"),
            ("status", "Show the lists and what needs attention"),
        ],
    ),
    (
        "Compliance",
        &[
            ("report", "Show the compliance report for a period"),
            ("calls", "Import call logs, and review violations"),
            ("audit", "Search, prove and export the audit log"),
            ("policy", "Manage calling hours, consent rules and attempt limits"),
            ("hours", "Show when a number may be called"),
            ("review", "Review text replies that may be opt-outs"),
            ("reassigned", "End the consent of numbers that have changed hands"),
            ("erase", "Erase the personal data stored with a number"),
        ],
    ),
    (
        "List and file",
        &[
            ("registry", "Manage federal, state, litigator and other lists"),
            ("ftc", "Download the National DNC Registry every day"),
            ("sync", "Download a list from its source now"),
            ("rule", "Block all numbers that match a pattern"),
            ("rollout", "Start to enforce a list gradually"),
            ("imports", "List past imports and scrubs, or undo an import"),
            ("layout", "Save what the columns of a file mean"),
            ("decrypt", "Decrypt an export"),
        ],
    ),
    (
        "Access and integration",
        &[
            ("context", "Save connections to servers, and switch between them"),
            ("key", "Manage API keys"),
            ("user", "Manage the people who sign in to the console"),
            ("tenant", "Manage the companies on this server"),
            ("webhook", "Send events, and receive STOP messages"),
            ("events", "Follow opt-outs, list updates and violations"),
        ],
    ),
    (
        "Server",
        &[
            ("server", "Run a production server on one machine"),
            ("dev", "Run an unsecured local cluster, to try dnc"),
            ("doctor", "Show everything that needs attention, with its fix"),
            ("backup", "Create, verify and restore backups"),
            ("stats", "Show list sizes and today's check counts"),
            ("health", "Check whether a process is ready"),
            ("cluster", "Set up, inspect and change a cluster"),
            ("top", "Show a live view of a cluster"),
            ("cert", "Create and inspect a cluster's certificates"),
            ("router", "Run a cluster's API server"),
            ("node", "Run a cluster's storage server"),
            ("meta", "Run a cluster's metadata server"),
        ],
    ),
    (
        "Other",
        &[
            ("bench", "Run a load test"),
            ("generate", "Generate a list of random numbers"),
            ("completions", "Print a shell completion script"),
            ("man", "Generate the man pages"),
            ("version", "Show the version and feature level"),
        ],
    ),
];

pub fn add_to(dnc: Command) -> Command {
    let (header, literal) = (*dnc.get_styles().get_header(), *dnc.get_styles().get_literal());
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (group, commands) in GROUPS {
        _ = writeln!(template, "\n{header}{group} commands:{header:#}");
        for (name, summary) in commands {
            _ = writeln!(template, "  {literal}{name:<13}{literal:#}{summary}");
        }
    }
    dnc.help_template(format!("{template}\n{header}Options:{header:#}\n{{options}}{{after-help}}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let dnc = crate::args::grammar();
        let mut declared = Vec::from_iter(dnc.get_subcommands().map(Command::get_name));
        let mut grouped = Vec::from_iter(GROUPS.iter().flat_map(|(_, commands)| *commands).map(|(name, _)| *name));
        declared.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, declared);
    }
}
