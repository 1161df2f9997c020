//! Command-line arguments.

mod examples;
mod groups;
pub mod manual;
#[cfg(test)]
mod reference;

use clap::{CommandFactory, Parser, Subcommand};

/// A self-hosted Do-Not-Call service.
#[derive(Parser)]
#[command(name = "dnc", version, max_term_width = 100)]
pub struct Args {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: Command,
}

/// All commands and flags, with their help.
pub fn grammar() -> clap::Command {
    groups::add_to(examples::add_to(hide_empty_defaults(Args::command())))
}

/// An empty default means that the flag is optional, so `[default: ""]` tells the user nothing.
fn hide_empty_defaults(command: clap::Command) -> clap::Command {
    command
        .mut_args(|arg| match arg.get_default_values() {
            [value] if value.is_empty() => arg.hide_default_value(true),
            _ => arg,
        })
        .mut_subcommands(hide_empty_defaults)
}

/// Server commands first, then client commands.
#[derive(Subcommand)]
pub enum Command {
    /// Run a production server on one machine, with TLS, sign-in, the audit log and continuous backup.
    Server(crate::standalone::Flags),
    /// Run a complete cluster in one process, on loopback: 3 meta voters, 3 nodes and 1 router.
    Dev(crate::dev::Flags),
    /// Run a meta voter: one of the servers that store the cluster's metadata.
    Meta(crate::roles::meta::Flags),
    /// Run a storage node.
    Node(crate::roles::node::Flags),
    /// Run a router, which serves the API.
    Router(crate::roles::router::Flags),
    /// Check phone numbers against the Do-Not-Call lists.
    ///
    /// Exit codes: 0 if all numbers are CLEAR (or match --expect), 1 if at least one is not, 2 if at least one could
    /// not be checked.
    Check(dnc_commands::check::CheckArgs),
    /// Scrub a lead file: split it into rows that may be called and rows that may not, with a receipt.
    ///
    /// Exit codes: 0 on success, 1 if the results are complete but some numbers are UNKNOWN or the first check of --in-use
    /// failed, 2 on failure (no results are written).
    Scrub(dnc_commands::scrub::ScrubArgs),
    /// Keep the lead lists in your dialer clean: list them, and download their newly blocked numbers.
    Leads(dnc_commands::leads::LeadsArgs),
    /// Show whether the calling hours allow a call to a number, and until or from when. It does not check the lists.
    ///
    /// Exit codes: 0 if the call is allowed, 1 if it is not, 2 on failure.
    Hours(dnc_commands::hours::HoursArgs),
    /// Manage calling hours and consent: modes, defaults, rules and closures.
    Policy(dnc_commands::policy::PolicyArgs),
    /// Import list files into a registry as a new version.
    Import(dnc_commands::import::ListImportArgs),
    /// List past imports and scrubs, or undo an import.
    Imports(dnc_commands::imports::ImportsArgs),
    /// Manage registries, such as the National DNC Registry, state lists and litigator lists.
    Registry(dnc_commands::registry::RegistryArgs),
    /// Manage opt-outs: your internal DNC list.
    ///
    /// Exit codes: 0 on success, 1 on partial success (the output names what failed), 2 on failure.
    #[command(visible_alias = "optout")]
    Suppress(dnc_commands::suppress::SuppressArgs),
    /// Search, prove, verify and export the audit log of checks, changes and calls.
    #[command(subcommand)]
    Audit(AuditCommand),
    /// Show events: opt-outs, list updates, gate violations and checks.
    Events(dnc_commands::events::EventsArgs),
    /// Send events to other systems, and receive STOP messages from Twilio, Telnyx and Bandwidth.
    Webhook(dnc_commands::webhook::WebhookArgs),
    /// Review text replies that may be opt-outs. Calls to their numbers are blocked meanwhile.
    Review(dnc_commands::review::ReviewArgs),
    /// Start enforcing a registry gradually on live calls, and see which calls it would have blocked.
    Rollout(dnc_commands::rollout::RolloutArgs),
    /// Save what the columns of a file mean, for later files of the same kind.
    Layout(dnc_commands::layout::LayoutArgs),
    /// Import a dialer's call log, and list the calls that were violations.
    Calls(dnc_commands::calls::CallsArgs),
    /// Show the compliance report for a period: checks, violations, safe harbor requirements and list ages.
    ///
    /// Exit codes: 0 if the report was created, with or without violations; 2 if it was not, or if the audit log could
    /// not be read.
    Report(dnc_commands::report::ReportArgs),
    /// Show the size of each list and today's check counts.
    Stats(dnc_commands::report::StatsArgs),
    /// Manage rules, which block all numbers that match a pattern.
    Rule(dnc_commands::rule::RuleArgs),
    /// Manage tenants: their registry subscriptions, required coverage and settings.
    Tenant(dnc_commands::tenant::TenantArgs),
    /// Create, list, rotate and revoke API keys.
    Key(dnc_commands::key::KeyArgs),
    /// Manage the people who sign in to the console with a password.
    User(dnc_commands::user::UserArgs),
    /// Manage exemptions: an established business relationship (EBR) or written consent that overrides a federal or
    /// state listing.
    ///
    /// Exit codes: 0 on success, 1 on partial success (the output names what failed), 2 on failure.
    #[command(visible_alias = "consent")]
    Exempt(dnc_commands::exempt::ExemptArgs),
    /// End the consent of numbers that have changed hands, with the FCC's Reassigned Numbers Database.
    ///
    /// Exit codes: 0 on success, 1 if some rows were rejected, 2 on failure.
    Reassigned(dnc_commands::reassigned::ReassignedArgs),
    /// Decrypt an export that was written with `--encrypt-with`. Works offline.
    Decrypt(dnc_commands::encryption::DecryptArgs),
    /// Erase the personal data stored with a number, and show what is retained and why.
    ///
    /// Permanently deletes names, notes, sources and the proofs of entries that are no longer active. It is safe to
    /// retry.
    Erase(dnc_commands::erase::EraseArgs),
    /// Download a registry's list from its source now, or show past syncs.
    ///
    /// Exit codes: 0 if the sync started or succeeded, 1 if a sync that the command waited for failed, was held or was
    /// rejected, 2 if no sync was started.
    Sync(dnc_commands::sync::SyncArgs),
    /// Download the National DNC Registry from the FTC now and every day. This has been tested only against a mock.
    Ftc(dnc_commands::ftc::FtcArgs),
    /// Show cluster health, move replicas, and add or remove nodes.
    ///
    /// Exit codes: 0 on success or if healthy, 1 if unhealthy or if a plan that the command waited for was canceled, 2
    /// on failure.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Show the server, its lists, today's checks and what needs attention.
    ///
    /// Exit codes: 0 if no finding is critical, 1 if one is, 2 on failure.
    Status(dnc_commands::args::ClientArgs),
    /// Show everything that needs attention, with the fix for each: lists, rollouts, webhooks, keys, backups and the
    /// cluster.
    ///
    /// Exit codes: 0 if no finding is critical, 1 if one is, 2 on failure.
    Doctor(dnc_commands::doctor::DoctorArgs),
    /// Show a live view of the cluster: health, checks, nodes, shards and replica moves.
    Top(dnc_commands::cluster::top::TopArgs),
    /// Create, list, verify and restore backups, in a directory or in object storage.
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Create and inspect the cluster's mTLS certificates.
    Cert(crate::cert::CertArgs),
    /// Save named connections to clusters, and switch between them.
    Context(dnc_commands::connection::contexts::ContextArgs),
    /// Check whether a process is ready, for example as a container health check.
    ///
    /// Exit codes: 0 if ready, 1 if not ready, 2 if it does not respond.
    Health(dnc_commands::health::HealthArgs),
    /// Generate a list of random numbers for testing, up to the size of the National DNC Registry.
    Generate(crate::generate::GenerateArgs),
    /// Run a load test against routers, or generate the lists for one.
    Bench(crate::bench::BenchArgs),
    /// Print a shell completion script.
    Completions(manual::CompletionsArgs),
    /// Generate the man pages.
    Man(manual::ManArgs),
    /// Show this binary's version and feature level. For a cluster's, use `dnc cluster upgrade`.
    Version(manual::VersionArgs),
}

// The `dnc audit` subcommands: those of `dnc_commands`, plus `witness`, which runs a server.
#[derive(Subcommand)]
pub enum AuditCommand {
    #[command(flatten)]
    Client(Box<dnc_commands::audit::Command>),
    /// Run a witness, which co-signs the log's checkpoints as long as the log is append-only.
    Witness(crate::witness::WitnessArgs),
}

// The `dnc cluster` subcommands: those of `dnc_commands`, plus `init`, which needs no cluster.
#[derive(Subcommand)]
pub enum ClusterCommand {
    /// Write the settings and keys of a new, secured cluster: one directory for each machine.
    ///
    /// With --recovery-file, it prepares the move from `dnc server`, and dialers keep their API keys and their ca.crt.
    Init(crate::cluster_init::InitArgs),
    #[command(flatten)]
    Client(dnc_commands::cluster::ClusterCommand),
}

// The `dnc backup` subcommands: those of `dnc_commands`, plus `drill`, which runs a temporary cluster.
#[derive(Subcommand)]
pub enum BackupCommand {
    #[command(flatten)]
    Client(dnc_commands::backup::Command),
    /// Test the backups: restore them into a temporary cluster on this machine, and compare it with the running one.
    ///
    /// It calls no webhook, and writes to neither the audit archive nor the backup location. Exit codes: 0 if the
    /// restored data is the same, 1 if it differs, 2 on failure.
    Drill(crate::drill::DrillArgs),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_shows_no_empty_default() {
        let mut commands = vec![grammar()];
        while let Some(mut command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            let help = command.render_long_help().to_string();
            assert!(!help.contains(r#"[default: ""]"#), "{help}");
        }
    }
}
