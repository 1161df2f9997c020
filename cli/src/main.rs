//! The `dnc` binary. It parses arguments and settings, runs the requested command and maps the result to an exit code.
//!
//! This crate has no logic for numbers, lists or shards: the servers are in `dnc-meta`, `dnc-node` and `dnc-router`,
//! and client commands go through a router like any other client. [`args::Command`] lists the commands.

mod admin;
mod args;
mod bench;
mod cert;
mod cluster_init;
mod config;
mod data_dir;
mod dev;
mod drill;
mod generate;
mod listen;
mod metric_catalog;
mod panics;
mod process_metrics;
mod recorder;
mod roles;
mod secret_key;
mod standalone;
mod telemetry;
mod witness;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::{ArgMatches, FromArgMatches};
use dnc_commands::{self as commands, author, connection, health, mistyped, output};
use dnc_files::isolation;

use self::args::{Args, AuditCommand, BackupCommand, ClusterCommand, Command};

// Tests install a counting allocator instead (`dev/allocations.rs`).
#[cfg(not(test))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Whether this binary is fit for production and benchmarks. Only the `dev` profile has debug assertions.
const IS_OPTIMIZED: bool = !cfg!(debug_assertions);

/// How long a spare thread of the runtime may be idle. Tokio wakes its idle threads in turn, so with its default of 10
/// seconds a light load keeps all the threads of an earlier burst alive, and each one retains megabytes of heap.
const THREAD_KEEP_ALIVE: Duration = Duration::from_millis(250);

fn main() -> ExitCode {
    if std::env::args_os().nth(1).is_some_and(|argument| argument == isolation::WORKER_ARGUMENT) {
        return isolation::run_worker().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    #[cfg(feature = "planted-bugs")]
    announce_planted_bugs();
    panics::mask_numbers();
    let matches = args::grammar().get_matches();
    listen::raise_open_file_limit();
    let runtime = tokio::runtime::Builder::new_multi_thread().thread_keep_alive(THREAD_KEEP_ALIVE).enable_all().build();
    let runtime = match runtime.context("start the runtime") {
        Ok(runtime) => runtime,
        Err(error) => return output::fail(&error),
    };
    let result = runtime.block_on(async {
        match async { run(parse(&matches).await?).await }.await {
            Err(error) => Err(mistyped::add_hint(error, &matches).await),
            result => result,
        }
    });
    // Any remaining tasks have already had their grace period.
    runtime.shutdown_timeout(Duration::from_secs(1));
    result.unwrap_or_else(|error| output::fail(&error))
}

/// Announces that this build contains deliberate bugs for chaos tests, and rejects an unknown bug name at startup.
#[cfg(feature = "planted-bugs")]
#[allow(clippy::print_stderr, reason = "logging is not set up yet")]
fn announce_planted_bugs() {
    let bug = dnc_planted::chosen().map_or("none enabled", dnc_planted::Bug::name);
    eprintln!("this binary contains deliberate bugs: {bug}");
}

async fn parse(matches: &ArgMatches) -> anyhow::Result<Command> {
    let matches = match author::default_name(matches).await? {
        Some(name) => author::with_default(args::grammar(), name.leak()).get_matches(),
        None => matches.clone(),
    };
    Ok(Args::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()).command)
}

async fn run(command: Command) -> anyhow::Result<ExitCode> {
    if matches!(
        command,
        Command::Server(_) | Command::Dev(_) | Command::Meta(_) | Command::Node(_) | Command::Router(_)
    ) {
        data_dir::restrict_umask();
        isolation::enable();
    }
    match command {
        Command::Server(flags) => standalone::run(flags).await,
        Command::Dev(flags) => dev::run(flags).await,
        Command::Meta(flags) => roles::meta::run(flags).await,
        Command::Node(flags) => roles::node::run(flags).await,
        Command::Router(flags) => roles::router::run(flags).await,
        Command::Check(args) => commands::check::run(args).await,
        Command::Leads(args) => commands::leads::run(args).await,
        Command::Scrub(args) => commands::scrub::run(args).await,
        Command::Import(args) => commands::import::run(args).await,
        Command::Imports(args) => commands::imports::run(args).await,
        Command::Registry(args) => commands::registry::run(args).await,
        Command::Suppress(args) => commands::suppress::run(args).await,
        Command::Audit(AuditCommand::Witness(args)) => args.run().await.map(|()| ExitCode::SUCCESS),
        Command::Audit(AuditCommand::Client(args)) => commands::audit::run(*args).await,
        Command::Events(args) => commands::events::run(args).await,
        Command::Webhook(args) => commands::webhook::run(args).await,
        Command::Review(args) => commands::review::run(args).await,
        Command::Hours(args) => commands::hours::run(args).await,
        Command::Policy(args) => commands::policy::run(args).await,
        Command::Rollout(args) => commands::rollout::run(args).await,
        Command::Layout(args) => commands::layout::run(args).await,
        Command::Calls(args) => commands::calls::run(args).await,
        Command::Report(args) => commands::report::report(args).await,
        Command::Stats(args) => commands::report::stats(args).await,
        Command::Rule(args) => commands::rule::run(args).await,
        Command::Tenant(args) => commands::tenant::run(args).await,
        Command::Key(args) => commands::key::run(args).await,
        Command::User(args) => commands::user::run(args).await,
        Command::Ftc(args) => commands::ftc::run(args).await,
        Command::Exempt(args) => commands::exempt::run(args).await,
        Command::Reassigned(args) => commands::reassigned::run(args).await,
        Command::Decrypt(args) => args.run(),
        Command::Erase(args) => commands::erase::run(args).await,
        Command::Sync(args) => commands::sync::run(args).await,
        Command::Cluster(ClusterCommand::Init(args)) => args.run().map(|()| ExitCode::SUCCESS),
        Command::Cluster(ClusterCommand::Client(args)) => commands::cluster::run(args).await,
        Command::Status(args) => commands::status::run(args).await,
        Command::Doctor(args) => commands::doctor::run(args).await,
        Command::Top(args) => commands::cluster::top::run(args).await,
        Command::Backup(BackupCommand::Drill(args)) => args.run(&commands::backup::BackupProgressBar::default()).await,
        Command::Backup(BackupCommand::Client(args)) => commands::backup::run(args).await,
        Command::Cert(args) => cert::run(args),
        Command::Context(args) => connection::contexts::run(args),
        Command::Health(args) => health::run(args).await,
        Command::Generate(args) => tokio::task::spawn_blocking(move || generate::run(&args)).await?,
        Command::Bench(args) => bench::run(args).await,
        Command::Completions(args) => args.run(),
        Command::Man(args) => args.run(),
        Command::Version(args) => args.run(),
    }
}
