//! `dnc`: the one binary. It reads settings, starts what they name and turns outcomes into exit codes.
//!
//! Nothing is decided here about numbers, lists or shards: servers live in `dnc-meta`, `dnc-node` and `dnc-router`, and
//! every client command goes through a router like any other caller. Start at [`args::Command`] for what can be asked.

mod admin;
mod args;
mod bench;
mod cert;
mod config;
mod dev;
mod drill;
mod folder;
mod generate;
mod listen;
mod metric_catalog;
mod panics;
mod recorder;
mod roles;
mod secret_key;
mod telemetry;
mod vitals;
mod witness;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::FromArgMatches;
use dnc_commands::{self as commands, connection, health, mistyped, output};

use self::args::{Args, AuditCommand, BackupCommand, Command};

// Tests count what is allocated (`dev/allocations.rs`).
#[cfg(not(test))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Whether this binary is fit for production and benchmarks. Only the `dev` profile has debug assertions.
const IS_OPTIMIZED: bool = !cfg!(debug_assertions);

fn main() -> ExitCode {
    #[cfg(feature = "planted-bugs")]
    tell_what_is_planted();
    panics::mask_numbers();
    let typed = args::grammar().get_matches();
    let args = Args::from_arg_matches(&typed).unwrap_or_else(|why| why.exit());
    listen::allow_many_files();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build().context("start the runtime") {
        Ok(runtime) => runtime,
        Err(error) => return output::fail(&error),
    };
    let done = runtime.block_on(async {
        match run(args.command).await {
            Err(error) => Err(mistyped::explained(error, &typed).await),
            done => done,
        }
    });
    // Whatever still runs has had its time to stop.
    runtime.shutdown_timeout(Duration::from_secs(1));
    done.unwrap_or_else(|error| output::fail(&error))
}

/// Nobody should wonder what this binary is, or run it with a bug that there is not.
#[cfg(feature = "planted-bugs")]
#[allow(clippy::print_stderr, reason = "before anything can log")]
fn tell_what_is_planted() {
    let bug = dnc_planted::chosen().map_or("none of them chosen", dnc_planted::Bug::name);
    eprintln!("this binary holds planted bugs: {bug}");
}

async fn run(command: Command) -> anyhow::Result<ExitCode> {
    if matches!(command, Command::Dev(_) | Command::Meta(_) | Command::Node(_) | Command::Router(_)) {
        folder::hide_new_files();
    }
    match command {
        Command::Dev(flags) => dev::run(flags).await,
        Command::Meta(flags) => roles::meta::run(flags).await,
        Command::Node(flags) => roles::node::run(flags).await,
        Command::Router(flags) => roles::router::run(flags).await,
        Command::Check(asked) => commands::check::run(asked).await,
        Command::Scrub(asked) => commands::scrub::run(asked).await,
        Command::Import(asked) => commands::import::run(asked).await,
        Command::Registry(asked) => commands::registry::run(asked).await,
        Command::Suppress(asked) => commands::suppress::run(asked).await,
        Command::Audit(AuditCommand::Witness(asked)) => asked.run().await.map(|()| ExitCode::SUCCESS),
        Command::Audit(AuditCommand::Client(asked)) => commands::audit::run(*asked).await,
        Command::Events(asked) => commands::events::run(asked).await,
        Command::Webhook(asked) => commands::webhook::run(asked).await,
        Command::Review(asked) => commands::review::run(asked).await,
        Command::Hours(asked) => commands::hours::run(asked).await,
        Command::Policy(asked) => commands::policy::run(asked).await,
        Command::Rollout(asked) => commands::rollout::run(asked).await,
        Command::Calls(asked) => commands::calls::run(asked).await,
        Command::Report(asked) => commands::report::report(asked).await,
        Command::Stats(asked) => commands::report::stats(asked).await,
        Command::Rule(asked) => commands::rule::run(asked).await,
        Command::Tenant(asked) => commands::tenant::run(asked).await,
        Command::Key(asked) => commands::key::run(asked).await,
        Command::Exempt(asked) => commands::exempt::run(asked).await,
        Command::Decrypt(asked) => asked.run(),
        Command::Erase(asked) => commands::erase::run(asked).await,
        Command::Sync(asked) => commands::sync::run(asked).await,
        Command::Cluster(asked) => commands::cluster::run(asked).await,
        Command::Doctor(asked) => commands::doctor::run(asked).await,
        Command::Top(asked) => commands::cluster::top::run(asked).await,
        Command::Backup(BackupCommand::Drill(asked)) => asked.run(&commands::backup::Bar::default()).await,
        Command::Backup(BackupCommand::Client(asked)) => commands::backup::run(asked).await,
        Command::Cert(asked) => cert::run(asked),
        Command::Context(asked) => connection::contexts::run(asked),
        Command::Health(asked) => health::run(asked).await,
        Command::Generate(asked) => tokio::task::spawn_blocking(move || generate::run(&asked)).await?,
        Command::Bench(asked) => bench::run(asked).await,
        Command::Completions(asked) => asked.run(),
        Command::Man(asked) => asked.run(),
        Command::Version(asked) => asked.run(),
    }
}
