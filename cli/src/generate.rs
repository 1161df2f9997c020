//! `dnc generate`: writes a list file of synthetic numbers, which can be as large as the National DNC Registry.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, Result};
use clap::ValueEnum;
use dnc_commands::args::OutputFormat;
use dnc_commands::output;
use dnc_core::number::PhoneNumber;
use dnc_core::number::generate::{NationalList, ftc_line};
use serde::Serialize;

const WRITE_BUFFER_BYTES: usize = 1 << 20;

/// Arguments of `dnc generate`.
#[derive(clap::Args)]
pub struct GenerateArgs {
    /// Count of distinct phone numbers, from 1 to 1,000,000,000. The National DNC Registry has 258,500,000.
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    numbers: u64,
    /// Random seed. The same seed and --numbers produce the same list.
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    seed: u64,
    /// Order of the numbers.
    #[arg(long, value_enum, default_value_t = Order::Ascending)]
    order: Order,
    /// List file format.
    #[arg(long, value_enum, default_value_t = Format::FtcFlat)]
    format: Format,
    /// Output file (default: standard output).
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Format of the summary, which goes to standard output with --out, and otherwise to standard error.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
}

/// The order of the generated numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Order {
    /// Sorted, as in the National DNC Registry's files.
    Ascending,
    /// Pseudorandom order.
    Random,
}

/// The line format. The names match those of `dnc import --format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
enum Format {
    /// `NPA,7digits`, as in the National DNC Registry's full list.
    FtcFlat,
    /// 10 digits per line.
    Digits,
}

#[derive(Serialize)]
struct Summary {
    numbers: u64,
    bytes: u64,
    seconds: f64,
}

/// Writes the list and prints a summary.
pub fn run(args: &GenerateArgs) -> Result<ExitCode> {
    let started = Instant::now();
    let list = NationalList::new(args.seed, args.numbers).context("invalid --numbers")?;
    let out = args.out.as_ref().filter(|path| !output::reserve_if_stdout(path));
    let bytes = match out {
        Some(path) => {
            let file = File::create(path).with_context(|| format!("failed to create {}", path.display()))?;
            let (file, bytes) =
                write_list(&list, args, file).with_context(|| format!("failed to write {}", path.display()))?;
            file.sync_all().with_context(|| format!("failed to write {}", path.display()))?;
            bytes
        }
        None => write_list(&list, args, io::stdout().lock()).context("failed to write the list")?.1,
    };
    let summary = Summary { numbers: list.numbers(), bytes, seconds: started.elapsed().as_secs_f64() };
    let message = match args.output {
        OutputFormat::Json | OutputFormat::Jsonl => serde_json::to_string(&summary)?,
        OutputFormat::Text => format!(
            "{} numbers, {} bytes, in {:.1} s",
            output::thousands(summary.numbers),
            output::thousands(summary.bytes),
            summary.seconds
        ),
    };
    match out {
        Some(_) => output::line(message)?,
        None => output::note(message),
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes all numbers. Returns the flushed writer and the number of bytes written.
fn write_list<W: Write>(list: &NationalList, args: &GenerateArgs, writer: W) -> Result<(W, u64)> {
    let mut writer = BufWriter::with_capacity(WRITE_BUFFER_BYTES, writer);
    let bytes = match args.order {
        Order::Ascending => write_numbers(list.ascending(), args.format, &mut writer)?,
        Order::Random => write_numbers(list.shuffled(), args.format, &mut writer)?,
    };
    Ok((writer.into_inner().map_err(io::IntoInnerError::into_error)?, bytes))
}

fn write_numbers(
    numbers: impl Iterator<Item = PhoneNumber>,
    format: Format,
    writer: &mut impl Write,
) -> io::Result<u64> {
    let mut bytes = 0;
    for number in numbers {
        let line = ftc_line(number.to_u64() % 10_000_000_000);
        match format {
            Format::FtcFlat => writer.write_all(&line)?,
            Format::Digits => {
                writer.write_all(&line[..3])?;
                writer.write_all(&line[4..])?;
            }
        }
        bytes += if format == Format::FtcFlat { line.len() } else { line.len() - 1 } as u64;
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test_args(order: Order, format: Format) -> GenerateArgs {
        GenerateArgs { numbers: 3_000, seed: 1, order, format, out: None, output: OutputFormat::Text }
    }

    fn lines(args: &GenerateArgs) -> Vec<String> {
        let list = NationalList::new(args.seed, args.numbers).unwrap();
        let (text, bytes) = write_list(&list, args, Vec::new()).unwrap();
        assert_eq!(text.len() as u64, bytes);
        String::from_utf8(text).unwrap().lines().map(str::to_owned).collect()
    }

    #[test]
    fn all_orders_and_formats_contain_the_same_numbers() {
        let flat = lines(&test_args(Order::Ascending, Format::FtcFlat));
        assert!(flat.len() == 3_000 && flat.is_sorted());
        assert!(flat.iter().all(|line| line.len() == 11 && line.as_bytes()[3] == b','));
        let digits = lines(&test_args(Order::Ascending, Format::Digits));
        assert_eq!(flat.iter().map(|line| line.replace(',', "")).collect::<Vec<_>>(), digits);
        let mut random = lines(&test_args(Order::Random, Format::Digits));
        assert!(!random.is_sorted());
        random.sort_unstable();
        assert_eq!(random, digits);
    }
}
