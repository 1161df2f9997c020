//! Printing: answers on stdout, errors on stderr. A reader that has gone (`dnc check ... | head`) is no error.

use std::fmt::Display;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;
use console::measure_text_width;
pub use dnc_core::digits::thousands;
use serde::Serialize;

use crate::args::Output;

/// Exit code of a command that could not do what it was asked.
pub const FAILED: u8 = 2;

/// Whether a file goes to stdout, and must not be mixed with what is said of it.
static STDOUT_IS_A_FILE: AtomicBool = AtomicBool::new(false);

/// Whether this name of a file to write means stdout. If so, answers go to stderr from here on.
pub fn takes_stdout(path: &Path) -> bool {
    let is_stdout = path.as_os_str() == "-";
    STDOUT_IS_A_FILE.fetch_or(is_stdout, Ordering::Relaxed);
    is_stdout
}

/// Opens a file to write, or stdout for `-`.
pub fn open(path: &Path, how: &OpenOptions) -> io::Result<File> {
    if takes_stdout(path) { io::stdout().as_fd().try_clone_to_owned().map(File::from) } else { how.open(path) }
}

/// Prints a line on stdout.
pub fn line(text: impl Display) -> Result<()> {
    if STDOUT_IS_A_FILE.load(Ordering::Relaxed) {
        note(text);
        return Ok(());
    }
    unless_gone(writeln!(io::stdout().lock(), "{text}"))
}

/// Prints a line on stderr.
pub fn note(text: impl Display) {
    // Nobody is left to tell if this fails.
    let _ = writeln!(io::stderr().lock(), "{text}");
}

/// Prints a warning on stderr.
pub fn warning(text: impl Display) {
    note(format_args!("warning: {text}"));
}

/// Prints a value as one line of JSON on stdout.
pub fn json(value: &impl Serialize) -> Result<()> {
    line(serde_json::to_string(value)?)
}

/// Prints an answer that is a list for programs: whole, or each of its items on a line.
pub fn list(how: Output, whole: &impl Serialize, items: &[impl Serialize]) -> Result<()> {
    if how == Output::Jsonl { items.iter().try_for_each(json) } else { json(whole) }
}

/// A verdict in its colour, where a terminal shows it and NO_COLOR is not set.
pub fn verdict(word: &str) -> String {
    let word = match word {
        "CLEAR" => console::style(word).green(),
        "LISTED" => console::style(word).red(),
        "UNKNOWN" => console::style(word).yellow(),
        _ => return word.into(),
    };
    word.bold().to_string()
}

/// Prints why a command failed, and gives its exit code.
pub fn fail(error: &anyhow::Error) -> ExitCode {
    note(format_args!("error: {}", crate::advice::error(error)));
    ExitCode::from(FAILED)
}

/// Lines up the columns of a table. The last column is left as it is.
pub fn table(head: &[&str], rows: &[Vec<String>]) -> Result<()> {
    let (widths, head) = (widths(head, rows), head.iter().map(|name| name.to_string()).collect());
    for row in std::iter::once(&head).chain(rows) {
        let pad = |(cell, width): (&String, &usize)| {
            console::pad_str(cell, *width, console::Alignment::Left, None).into_owned()
        };
        line(row.iter().zip(&widths).map(pad).collect::<Vec<_>>().join("  ").trim_end())?;
    }
    Ok(())
}

/// How wide each column of a table is on a screen.
pub fn widths(head: &[&str], rows: &[Vec<String>]) -> Vec<usize> {
    let widest = |(column, name): (usize, &&str)| {
        rows.iter().filter_map(|row| row.get(column)).map(|cell| measure_text_width(cell)).fold(name.len(), usize::max)
    };
    head.iter().enumerate().map(widest).collect()
}

/// Lines up names and their values.
pub fn fields<'a>(fields: impl IntoIterator<Item = (&'a str, String)>) -> Result<()> {
    let fields: Vec<_> = fields.into_iter().collect();
    let width = fields.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    fields.iter().try_for_each(|(name, value)| line(format_args!("{name:width$}  {value}")))
}

fn unless_gone(written: io::Result<()>) -> Result<()> {
    match written {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        other => Ok(other?),
    }
}
