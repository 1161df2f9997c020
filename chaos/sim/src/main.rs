//! `dnc-sim`: simulates a range of seeds, prints each result, and shows how to reproduce a failure.

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use dnc_consensus::ScratchStore;
use dnc_sim::config::PlantedBug;
use dnc_sim::run::{self, SimOptions};

#[derive(Parser)]
#[command(name = "dnc-sim", about = "Runs a whole cluster in one thread and in simulated time, driven by a seed")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Simulate a range of seeds. Exits with status 1 if a guarantee is violated.
    Run(RunArgs),
}

#[derive(Args)]
struct RunArgs {
    /// Number of seeds to run.
    #[arg(long, default_value_t = 50)]
    seeds: u64,
    /// First seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Run only this seed.
    #[arg(long)]
    seed: Option<u64>,
    /// Enable a deliberate bug in the simulator, to verify that it is detected.
    #[arg(long, value_enum)]
    plant: Option<PlantedBug>,
    /// Number of trace lines to print after a violation.
    #[arg(long, default_value_t = 60)]
    last: usize,
    /// Print the whole trace.
    #[arg(long)]
    trace: bool,
    /// Continue with the next seed after a violation.
    #[arg(long)]
    keep_going: bool,
}

#[allow(clippy::print_stdout)] // Printing results is this program's purpose.
fn main() -> anyhow::Result<ExitCode> {
    let Cli { command: Command::Run(args) } = Cli::parse();
    let dir = tempfile::tempdir().context("create a directory for the state machines")?;
    let store = Arc::new(ScratchStore::open(dir.path()).context("open the state machine storage")?);
    let (first, count) = args.seed.map_or((args.from, args.seeds), |seed| (seed, 1));
    let options = SimOptions { bug: args.plant, keep_lines: args.last, print_trace: args.trace };
    let started = std::time::Instant::now();
    let mut failed_seeds = 0;
    let mut seeds_run = 0;
    for seed in first..first + count {
        let report = run::simulate(seed, options, &store);
        seeds_run += 1;
        println!("{report}");
        if !report.passed() {
            failed_seeds += 1;
            println!("{}", report.config);
            report.last_lines.iter().for_each(|line| println!("  {line}"));
            report.violations.iter().for_each(|violation| println!("violation: {violation}"));
            let plant = args.plant.map_or(String::new(), |plant| format!(" --plant {}", bug_name(plant)));
            println!("to reproduce: dnc-sim run --seed {seed} --trace{plant}");
            if !args.keep_going {
                break;
            }
        }
    }
    println!("{seeds_run} seeds in {:.1} s, {failed_seeds} of them with violations", started.elapsed().as_secs_f64());
    Ok(ExitCode::from(u8::from(failed_seeds > 0)))
}

fn bug_name(bug: PlantedBug) -> String {
    clap::ValueEnum::to_possible_value(&bug).map_or(String::new(), |value| value.get_name().to_owned())
}
