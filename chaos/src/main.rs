//! `dnc-chaos`: injects faults into a real cluster and verifies that its guarantees hold.
//!
//! A scenario ([`scenarios`]) turns a seed into a list of actions ([`plan`]). [`run`] has the fault injector
//! ([`nemesis`]) perform them while test clients check numbers and write opt-outs. The cluster runs in network
//! namespaces ([`world`]), with a preloaded shim for disk and clock faults ([`disk`]). The clients' history is then
//! validated ([`verdict`]) and saved ([`results`]). The product is unmodified, and its internals are inspected only to
//! find the leaders and, at the end, to compare replicas.

mod audit;
mod concurrent_op;
mod disaster;
mod disk;
mod moves;
mod mutants;
mod nemesis;
mod page;
mod plan;
mod results;
mod run;
mod scenarios;
mod stats;
mod verdict;
mod workloads;
mod world;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::{Parser, Subcommand};
use tokio::signal::unix::{SignalKind, signal};

use self::concurrent_op::ConcurrentOp;
use self::scenarios::Scenario;
use self::verdict::RunOutcome;

/// Injects faults into a cluster and verifies that its guarantees hold.
#[derive(Parser)]
#[command(name = "dnc-chaos", version, about, max_term_width = 100)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Start a cluster, repeat a fault scenario under load, and validate the results. Requires root.
    ///
    /// Exit code 0: every guarantee was checked and held. 1: a guarantee was broken, or the cluster did not recover. 2:
    /// a fault could not be injected, or a guarantee could not be checked.
    Run {
        /// A scenario name (see `list`), `all`, or `smoke` for the short set to run on every change.
        #[arg(long)]
        scenario: String,
        /// Seed for all random choices. By default, a random seed is chosen and printed.
        #[arg(long)]
        seed: Option<u64>,
        /// Approximate time to repeat each scenario. At least one round always runs.
        #[arg(long, default_value_t = 1.0)]
        minutes: f64,
        /// An operation to run during the faults. `all` and `smoke` skip scenarios that conflict with it.
        #[arg(long, value_enum, default_value_t)]
        meanwhile: ConcurrentOp,
        /// Output directory for verdicts, histories and reports.
        #[arg(long, default_value = "chaos-results")]
        results: PathBuf,
        /// Keep the cluster's data and logs even if the run passes.
        #[arg(long)]
        keep: bool,
        /// Run the cluster without TLS and API keys.
        #[arg(long)]
        insecure: bool,
        /// Run the cluster without an audit log. `all` and `smoke` skip scenarios that need one.
        #[arg(long)]
        unaudited: bool,
    },
    /// Enable each planted bug in turn, and report which scenario finds it and after how many seeds. Requires root, and
    /// DNC_TESTS_BINARY set to a binary built with the `planted-bugs` feature (`make chaos-mutants`).
    ///
    /// Exit code 0: every bug was found, and the scenarios that found them pass without bugs. 1: otherwise.
    Mutants {
        /// Test only this bug. By default, all bugs are tested.
        #[arg(long)]
        bug: Option<String>,
        /// Number of seeds to try per scenario, starting at 1.
        #[arg(long, default_value_t = 3)]
        seeds: u64,
        /// Output directory for the summary table and the verdicts.
        #[arg(long, default_value = "mutant-results")]
        results: PathBuf,
        /// Skip the control runs without a bug.
        #[arg(long)]
        without_control: bool,
    },
    /// List the scenarios and what each one verifies.
    List,
}

#[tokio::main]
async fn main() -> ExitCode {
    let result = match Args::parse().command {
        Command::List => {
            let scenarios: Vec<_> = scenarios::all().collect();
            let width = scenarios.iter().map(|scenario| scenario.name.len()).max().unwrap_or(0);
            for scenario in scenarios {
                print_line(&format!("{:<width$}  {}", scenario.name, scenario.proves));
            }
            return ExitCode::SUCCESS;
        }
        Command::Run { scenario, seed, minutes, meanwhile: concurrent_op, results, keep, insecure, unaudited } => {
            let options = CommonOptions {
                seed: seed.unwrap_or_else(rand::random),
                minutes,
                concurrent_op,
                results,
                keep,
                secured: !insecure,
                audited: !unaudited,
            };
            // An interrupt drops the run, which kills its processes and deletes its namespaces.
            tokio::select! {
                result = run_all(&scenario, &options) => result,
                error = interrupted() => Err(error),
            }
        }
        Command::Mutants { bug, seeds, results, without_control } => {
            let options = mutants::MutantOptions { bug, seeds, results, control: !without_control };
            tokio::select! {
                result = mutants::test_bugs(&options) => result,
                error = interrupted() => Err(error),
            }
        }
    };
    match result {
        Ok(RunOutcome::Held) => ExitCode::SUCCESS,
        Ok(RunOutcome::Broken) => ExitCode::from(1),
        Ok(RunOutcome::NotTried) => ExitCode::from(2),
        Err(error) => {
            print_line(&format!("{error:#}"));
            ExitCode::from(2)
        }
    }
}

/// Options shared by all scenarios of one invocation.
struct CommonOptions {
    seed: u64,
    minutes: f64,
    concurrent_op: ConcurrentOp,
    results: PathBuf,
    keep: bool,
    secured: bool,
    audited: bool,
}

/// Runs each selected scenario on a new cluster, and returns the worst outcome.
async fn run_all(name: &str, options: &CommonOptions) -> Result<RunOutcome> {
    let CommonOptions { seed, concurrent_op, keep, secured, audited, .. } = *options;
    let duration = Duration::try_from_secs_f64(options.minutes * 60.0).context("--minutes")?;
    let is_compatible = |scenario: &&Scenario| {
        (audited || !scenario.needs_audit) && concurrent_op.wrap(scenario.first_round(seed)).is_some()
    };
    let chosen: Vec<&'static Scenario> = match name {
        "all" => scenarios::all().filter(is_compatible).collect(),
        "smoke" => scenarios::all().filter(|scenario| scenario.smoke).filter(is_compatible).collect(),
        single => vec![
            scenarios::by_name(single).with_context(|| format!("there is no scenario {single}: see dnc-chaos list"))?,
        ],
    };
    let mut outcomes = Vec::new();
    for scenario in chosen {
        let name = concurrent_op.run_name(scenario.name);
        let output_dir = run::output_dir(&options.results, &name, seed);
        let options = run::RunOptions {
            scenario,
            concurrent_op,
            seed,
            duration,
            output_dir,
            bug: None,
            baseline: run::BASELINE,
            keep,
            secured,
            audited,
        };
        let outcome = match run::run(&options).await {
            Ok(results) => results.verdict.outcome,
            Err(error) => {
                print_line(&format!("  {error:#}"));
                RunOutcome::NotTried
            }
        };
        outcomes.push((name, outcome));
    }
    if outcomes.len() > 1 {
        print_line("");
        outcomes.iter().for_each(|(name, outcome)| print_line(&format!("{name:<28}{outcome:?}")));
    }
    let any = |wanted| outcomes.iter().any(|(_, outcome)| *outcome == wanted);
    let worst = [RunOutcome::Broken, RunOutcome::NotTried].into_iter().find(|outcome| any(*outcome));
    Ok(worst.unwrap_or(RunOutcome::Held))
}

async fn interrupted() -> anyhow::Error {
    let wait_for_signal = async {
        let mut sigterm = signal(SignalKind::terminate())?;
        tokio::select! {
            received = tokio::signal::ctrl_c() => received?,
            _ = sigterm.recv() => {}
        }
        bail!("interrupted")
    };
    let result: Result<()> = wait_for_signal.await;
    result.err().unwrap_or_else(|| anyhow::anyhow!("interrupted"))
}

#[allow(clippy::print_stdout, reason = "printing results is this program's purpose")]
fn print_line(line: &str) {
    println!("{line}");
}
