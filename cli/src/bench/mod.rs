//! `dnc bench`: runs a load test against routers, and generates the lists to import beforehand.
//!
//! Numbers come from a seeded [`population`], so every response can be verified without reading the list files. Start
//! at [`run`]. `load` drives the `dnc-load` workers, and `report` prints the results.

mod generate;
mod load;
mod population;
mod report;

use std::process::ExitCode;

use anyhow::{Result, ensure};
use clap::{Subcommand, ValueEnum};
use dnc_commands::args::ClientArgs;
use serde::Serialize;

use self::population::Population;

/// Arguments of `dnc bench`.
#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct BenchArgs {
    #[command(subcommand)]
    command: Option<BenchCommand>,
    #[command(flatten)]
    load: LoadArgs,
}

#[derive(Subcommand)]
enum BenchCommand {
    Generate(generate::GenerateListsArgs),
}

/// Parameters of the generated numbers. The same three values always produce the same numbers.
#[derive(clap::Args, Clone)]
pub struct PopulationArgs {
    /// Count of listed numbers.
    #[arg(long, value_name = "N", default_value_t = 20_000_000)]
    numbers: u64,
    /// Area codes (such as 201,212), or a count of area codes starting at 201.
    #[arg(long = "area-codes", visible_alias = "areas", value_name = "N|CODES", default_value = "25")]
    areas: String,
    /// Random seed.
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    seed: u64,
}

/// Parameters of the load test.
#[derive(clap::Args, Clone)]
pub struct LoadArgs {
    #[command(flatten)]
    population: PopulationArgs,
    /// Request type.
    #[arg(long, value_enum, default_value_t = RequestMode::Unary)]
    mode: RequestMode,
    /// Number of connections, spread across the routers.
    #[arg(long, value_name = "N", default_value_t = 4)]
    connections: usize,
    /// Concurrent requests per connection. With `stream`, concurrent numbers.
    #[arg(long, value_name = "N", default_value_t = 16)]
    in_flight: usize,
    /// Phone numbers per bulk request.
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    bulk_size: usize,
    /// Fraction of the checked numbers that are listed, from 0 to 1.
    #[arg(long, value_name = "RATIO", default_value_t = 0.5)]
    hit_ratio: f64,
    /// Duration of the measurement, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    seconds: u64,
    /// Duration of the warm-up, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 2)]
    warmup_seconds: u64,
    /// Timeout for each request, in milliseconds.
    #[arg(long, value_name = "MS", default_value_t = 1_000)]
    deadline_ms: u64,
    #[command(flatten)]
    client: ClientArgs,
}

/// The request type used to check numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RequestMode {
    /// One number per request.
    Unary,
    /// Many numbers per request.
    Bulk,
    /// Many numbers per request, sent as integers.
    Packed,
    /// One stream per connection.
    Stream,
}

/// Generates lists, or runs the load test.
pub async fn run(args: BenchArgs) -> Result<ExitCode> {
    match args.command {
        Some(BenchCommand::Generate(generate)) => tokio::task::spawn_blocking(move || generate::run(&generate)).await?,
        None => {
            args.load.validate()?;
            if !crate::IS_OPTIMIZED {
                dnc_commands::output::warning(
                    "this binary is unoptimized, so its results are far too low; use `make build`",
                );
            }
            let report = load::run(&args.load).await?;
            report.print(args.load.client.output)?;
            Ok(report.exit_code())
        }
    }
}

// === impl PopulationArgs, LoadArgs ===

impl PopulationArgs {
    fn population(&self) -> Result<Population> {
        let areas = population::parse_areas(&self.areas).map_err(|error| error.context("invalid --area-codes"))?;
        Population::new(self.seed, areas, self.numbers)
    }
}

impl LoadArgs {
    fn validate(&self) -> Result<()> {
        ensure!((1..=1_000).contains(&self.connections), "--connections must be from 1 to 1,000");
        ensure!((1..=100_000).contains(&self.in_flight), "--in-flight must be from 1 to 100,000");
        ensure!((1..=10_000).contains(&self.bulk_size), "--bulk-size must be from 1 to 10,000");
        ensure!((0.0..=1.0).contains(&self.hit_ratio), "--hit-ratio must be from 0 to 1");
        ensure!((1..=86_400).contains(&self.seconds), "--seconds must be from 1 to 86,400");
        ensure!(self.warmup_seconds <= 3_600, "--warmup-seconds must be at most 3,600");
        ensure!((1..=60_000).contains(&self.deadline_ms), "--deadline-ms must be from 1 to 60,000");
        Ok(())
    }
}
