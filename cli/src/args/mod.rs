//! What can be typed.

mod examples;
pub mod manual;

use std::path::PathBuf;
use std::time::Duration;

use clap::{CommandFactory, Parser, Subcommand, ValueEnum};

/// A distributed Do-Not-Call lookup cluster.
#[derive(Parser)]
#[command(name = "dnc", version, max_term_width = 100)]
pub struct Args {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// All commands and flags, with their help.
pub fn grammar() -> clap::Command {
    examples::added(Args::command())
}

/// The commands: servers first, then callers.
#[derive(Subcommand)]
pub enum Command {
    /// Run a whole cluster in this process, on loopback: three meta voters, three nodes, one router.
    Dev(crate::dev::Flags),
    /// Run a voter of the meta group.
    Meta(crate::roles::meta::Flags),
    /// Run a storage node.
    Node(crate::roles::node::Flags),
    /// Run a router.
    Router(crate::roles::router::Flags),
    /// Ask whether numbers may be called.
    ///
    /// Exit code 0: all are CLEAR, or what --expect says. 1: at least one is not. 2: at least one could not be checked.
    Check(crate::commands::check::Check),
    /// Load list files into a registry as a new version.
    Import(crate::commands::import::Import),
    /// List, create, change and retire registries.
    Registry(crate::commands::registry::RegistryArgs),
    /// Suppressions: numbers that must not be called, entry by entry.
    ///
    /// Exit code 0: done. 1: done in part; what was not is named. 2: not done.
    Suppress(crate::commands::suppress::SuppressArgs),
    /// The audit log: find the records of checks, changes and calls; prove, verify and export them.
    Audit(crate::commands::audit::AuditArgs),
    /// Show events as they happen: opt-outs, lists, violations at the gate, checks.
    Events(crate::commands::events::Events),
    /// Send events to other systems, and take STOP messages from Twilio, Telnyx and Bandwidth.
    Webhook(crate::commands::webhook::WebhookArgs),
    /// Bring registries into force at the gate step by step, and see what they would have stopped.
    Rollout(crate::commands::rollout::RolloutArgs),
    /// Show what was checked in a period, which calls had no fitting check, and how old the lists were.
    Report(crate::commands::report::Report),
    /// Show what is held now, and what was checked today.
    Stats(crate::commands::report::StatsArgs),
    /// Add, list and remove rules: patterns that list numbers without naming them.
    Rule(crate::commands::rule::RuleArgs),
    /// Create, list and change tenants: which lists they are answered from, and which must cover a number.
    Tenant(crate::commands::tenant::TenantArgs),
    /// Create, list, rotate and revoke API keys: who may call, and what they may do.
    Key(crate::commands::key::KeyArgs),
    /// Exemptions: why a number may be called although a federal or state registry lists it.
    ///
    /// Exit code 0: done. 1: done in part; what was not is named. 2: not done.
    Exempt(crate::commands::exempt::ExemptArgs),
    /// Open an export that was written with `--encrypt-with`. It needs no cluster.
    Decrypt(crate::commands::encryption::Decrypt),
    /// Erase what was said of a person: names, notes, proofs of what has ended; tell what stays, and why.
    ///
    /// Names, notes, sources and proofs go, and cannot be brought back. To repeat it is safe.
    Erase(crate::commands::erase::Erase),
    /// Fetch lists from where they come from, now; show what came of syncs.
    ///
    /// Exit code 0: started, or ended well. 1: a sync that was waited for failed or is held back, or was refused. 2: nothing was started.
    Sync(crate::commands::sync::SyncArgs),
    /// Show how the cluster stands, and why; move replicas; let nodes come and go.
    ///
    /// Exit code 0: done, or healthy. 1: not healthy, or a plan that was waited for was cancelled. 2: not done.
    Cluster(crate::commands::cluster::ClusterArgs),
    /// Show the cluster live: health, checks, nodes, shards, moves.
    Top(crate::commands::cluster::top::Top),
    /// Make, list, verify and restore backups: all that a cluster holds, in a folder or in object storage.
    Backup(crate::commands::backup::BackupArgs),
    /// Make the certificates by which processes of a cluster know each other, and show them.
    Cert(crate::cert::CertArgs),
    /// Save connections to clusters under names, and choose one.
    Context(crate::connection::contexts::ContextArgs),
    /// Ask a process whether it is ready, as a container's health check does.
    ///
    /// Exit code 0: it is. 1: it is not. 2: it does not answer.
    Health(crate::health::Health),
    /// Write a list of made-up numbers, as long as the national registry if need be.
    Generate(crate::generate::Generate),
    /// Put load on routers and measure, or generate lists to load before.
    Bench(crate::bench::BenchArgs),
    /// Print the script by which a shell completes commands and flags.
    Completions(manual::Completions),
    /// Write the man pages.
    Man(manual::Man),
    /// Show the release and the feature level of this program. Those of a cluster: `dnc cluster upgrade`.
    Version(manual::Version),
}

/// Where a command's routers are, and how it prints.
#[derive(clap::Args, Clone)]
pub struct Caller {
    /// Routers to ask; the next one is tried when one fails. Unless given, those of the context in use, or http://127.0.0.1:7400.
    #[arg(long, value_name = "URL", env = "DNC_ROUTER", value_delimiter = ',')]
    pub router: Vec<String>,
    /// A saved connection (`dnc context`), in the place of routers.
    #[arg(long, value_name = "NAME", env = "DNC_CONTEXT")]
    pub context: Option<String>,
    /// File with the CA that the certificates of routers at https://host:port are signed by.
    #[arg(long, value_name = "FILE", env = "DNC_CA")]
    pub ca: Option<PathBuf>,
    /// The tenant to call for. Unless given, the one whose API key it is, or else `default`.
    #[arg(long, value_name = "NAME", env = "DNC_TENANT")]
    pub tenant: Option<String>,
    /// File with the API key to call with. Without it, the variable DNC_API_KEY may hold the key.
    #[arg(long, value_name = "FILE", env = "DNC_KEY_FILE")]
    pub key_file: Option<PathBuf>,
    /// Seconds to wait for a router to take a connection. Raise it where a command is to outlast a router's restart.
    #[arg(long, value_name = "S", env = "DNC_CONNECT_LIMIT", default_value = "1.5", value_parser = seconds)]
    pub connect_limit: Duration,
    /// How to print the answer.
    #[arg(short, long, value_enum, default_value_t = Output::Text)]
    pub output: Output,
}

fn seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| (0.1..=3_600.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or("seconds, from 0.1 to 3600")
}

/// How to print.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// For people.
    Text,
    /// For programs: each answer as one line of JSON.
    Json,
    /// The same, but a list as one line for each of its items.
    Jsonl,
}
