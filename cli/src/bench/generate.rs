//! Writes synthetic lists in the FTC's flat format: one file per area code, and one `NPA,7digits` line per number.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, Result};
use dnc_commands::args::OutputFormat;
use dnc_commands::output;
use dnc_core::number::generate::{ftc_line, mix};
use jiff::civil::Date;
use serde::Serialize;

use super::PopulationArgs;
use super::population::Population;

/// Generate lists of synthetic numbers to import before a benchmark. Run `dnc bench` with the same `--numbers`,
/// `--area-codes` and `--seed`, so that it knows which numbers are listed.
#[derive(clap::Args)]
pub struct GenerateListsArgs {
    #[command(flatten)]
    population: PopulationArgs,
    /// Output directory. It is created if needed.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// List date, used in the file names (default: today, UTC).
    #[arg(long, value_name = "YYYY-MM-DD")]
    list_date: Option<Date>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
}

#[derive(Serialize)]
struct Summary {
    #[serde(rename = "folder")]
    dir: PathBuf,
    files: Vec<String>,
    numbers: u64,
    bytes: u64,
    seconds: f64,
}

/// Writes the list files and prints a summary.
pub fn run(args: &GenerateListsArgs) -> Result<ExitCode> {
    let population = args.population.population()?;
    let date = args.list_date.unwrap_or_else(today);
    let started = Instant::now();
    fs::create_dir_all(&args.out).with_context(|| format!("failed to create directory {}", args.out.display()))?;
    let mut summary = Summary {
        dir: args.out.clone(),
        files: Vec::new(),
        numbers: population.total_listed(),
        bytes: 0,
        seconds: 0.0,
    };
    for (area_index, area) in population.areas().iter().enumerate() {
        let name = file_name(date, *area, args.population.seed);
        let path = args.out.join(&name);
        summary.bytes += write_area_file(&path, &population, area_index)
            .with_context(|| format!("failed to write {}", path.display()))?;
        summary.files.push(name);
    }
    summary.seconds = started.elapsed().as_secs_f64();
    args.output.print(&summary, |summary| {
        let PopulationArgs { numbers, areas, seed } = &args.population;
        output::line(format_args!(
            "{} numbers in {} files, {} bytes, in {}",
            output::thousands(summary.numbers),
            summary.files.len(),
            output::thousands(summary.bytes),
            args.out.display()
        ))?;
        output::line(format_args!("load them:     dnc import {}/*.txt", args.out.display()))?;
        output::line(format_args!("then measure:  dnc bench --numbers {numbers} --area-codes {areas} --seed {seed}"))
    })?;
    Ok(ExitCode::SUCCESS)
}

fn today() -> Date {
    jiff::Timestamp::now().to_zoned(jiff::tz::TimeZone::UTC).date()
}

fn write_area_file(path: &Path, population: &Population, area_index: usize) -> Result<u64> {
    let mut file = BufWriter::with_capacity(1 << 20, File::create(path)?);
    let mut bytes = 0;
    for national in population.listed_in(area_index) {
        let line = ftc_line(national);
        file.write_all(&line)?;
        bytes += line.len() as u64;
    }
    file.into_inner().map_err(|error| error.into_error())?.sync_all()?;
    Ok(bytes)
}

/// `<Y-M-D, unpadded>_<NPA>_<GUID>.txt`, as the FTC names its files. The GUID comes from the seed.
fn file_name(date: Date, area: u16, seed: u64) -> String {
    let high = mix(seed ^ mix(u64::from(area)));
    let low = mix(high);
    let (year, month, day) = (date.year(), date.month(), date.day());
    format!(
        "{year}-{month}-{day}_{area}_{:08X}-{:04X}-{:04X}-{:04X}-{:012X}.txt",
        high >> 32,
        high >> 16 & 0xFFFF,
        high & 0xFFFF,
        low >> 48,
        low & 0xFFFF_FFFF_FFFF
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_name_follows_ftc_convention() {
        let name = file_name(jiff::civil::date(2026, 3, 9), 201, 1);
        assert!(name.starts_with("2026-3-9_201_") && name.ends_with(".txt"), "{name}");
        assert_eq!(name.len(), "2026-3-9_201_.txt".len() + 36);
        assert_ne!(name, file_name(jiff::civil::date(2026, 3, 9), 201, 2));
    }

    #[test]
    fn the_same_seed_writes_the_same_files() {
        let dir = tempfile::tempdir().unwrap();
        let population = Population::new(1, vec![201], 5_000).unwrap();
        let [one, two] = ["one", "two"].map(|name| dir.path().join(name));
        assert_eq!(write_area_file(&one, &population, 0).unwrap(), 60_000);
        write_area_file(&two, &population, 0).unwrap();
        assert_eq!(fs::read(one).unwrap(), fs::read(two).unwrap());
    }
}
