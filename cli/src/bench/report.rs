//! The results of a load test.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::Result;
use dnc_commands::args::OutputFormat;
use dnc_commands::output;
use dnc_load::{Tally, VerdictCounts};
use serde::Serialize;

use super::{LoadArgs, RequestMode};

/// The measurements, and the parameters of the run that produced them.
#[derive(Serialize)]
pub struct Report {
    mode: RequestMode,
    routers: Vec<String>,
    connections: usize,
    in_flight: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    bulk_size: Option<usize>,
    hit_ratio: f64,
    #[serde(rename = "population")]
    total_listed: u64,
    areas: String,
    seed: u64,
    seconds: u64,
    #[serde(rename = "numbers")]
    numbers_checked: u64,
    numbers_per_second: f64,
    requests: u64,
    requests_per_second: f64,
    errors: u64,
    errors_by_code: BTreeMap<&'static str, u64>,
    verdicts: VerdictCounts,
    latency_us: Latency,
}

/// Latency per request (per number in `stream` mode), in microseconds.
#[derive(Serialize)]
struct Latency {
    mean: f64,
    p50: f64,
    p99: f64,
    p999: f64,
    max: f64,
}

impl Report {
    /// Builds the report from the combined tally of all workers.
    pub fn new(args: &LoadArgs, routers: Vec<String>, tally: Tally) -> Self {
        let per_second = |count: u64| (count as f64 / args.seconds as f64 * 10.0).round() / 10.0;
        let to_micros = |ns: f64| (ns / 100.0).round() / 10.0;
        let quantile = |q: f64| to_micros(tally.latency.value_at_quantile(q) as f64);
        Self {
            mode: args.mode,
            routers,
            connections: args.connections,
            in_flight: args.in_flight,
            bulk_size: matches!(args.mode, RequestMode::Bulk | RequestMode::Packed).then_some(args.bulk_size),
            hit_ratio: args.hit_ratio,
            total_listed: args.population.numbers,
            areas: args.population.areas.clone(),
            seed: args.population.seed,
            seconds: args.seconds,
            numbers_checked: tally.numbers,
            numbers_per_second: per_second(tally.numbers),
            requests: tally.requests,
            requests_per_second: per_second(tally.requests),
            errors: tally.errors.values().sum(),
            errors_by_code: tally.errors,
            verdicts: tally.verdicts,
            latency_us: Latency {
                mean: to_micros(tally.latency.mean()),
                p50: quantile(0.5),
                p99: quantile(0.99),
                p999: quantile(0.999),
                max: to_micros(tally.latency.max() as f64),
            },
        }
    }

    /// Prints the report as text or JSON.
    pub fn print(&self, format: OutputFormat) -> Result<()> {
        format.print(self, Self::print_text)
    }

    fn print_text(&self) -> Result<()> {
        let VerdictCounts { clear, listed, unknown, error, false_clear, listed_elsewhere } = self.verdicts;
        let thousands = output::thousands;
        output::line(format_args!(
            "throughput  {} numbers/s ({} in {} s)",
            thousands(self.numbers_per_second as u64),
            thousands(self.numbers_checked),
            self.seconds
        ))?;
        output::line(format_args!(
            "requests    {}/s ({}), {} failed",
            thousands(self.requests_per_second as u64),
            thousands(self.requests),
            thousands(self.errors)
        ))?;
        for (code, count) in &self.errors_by_code {
            output::line(format_args!("            {code}: {}", thousands(*count)))?;
        }
        let Latency { mean, p50, p99, p999, max } = self.latency_us;
        output::line(format_args!("latency     mean {mean} µs, p50 {p50}, p99 {p99}, p99.9 {p999}, max {max}"))?;
        output::line(format_args!(
            "verdicts    {} CLEAR, {} LISTED, {} UNKNOWN, {} errors",
            thousands(clear),
            thousands(listed),
            thousands(unknown),
            thousands(error)
        ))?;
        if listed_elsewhere > 0 {
            output::line(format_args!(
                "            {} LISTED although not in the generated lists",
                thousands(listed_elsewhere)
            ))?;
        }
        if false_clear > 0 {
            output::line(format_args!(
                "            {} CLEAR although in the generated lists: were the lists imported? Do numbers have exemptions?",
                thousands(false_clear)
            ))?;
        }
        Ok(())
    }

    /// Returns 1 if no number was checked or a listed number came back CLEAR, because such a run is meaningless.
    pub fn exit_code(&self) -> ExitCode {
        match self.numbers_checked > 0 && self.verdicts.false_clear == 0 {
            true => ExitCode::SUCCESS,
            false => ExitCode::from(1),
        }
    }
}
