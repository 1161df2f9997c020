//! Prints results on stdout, and errors and notes on stderr. A broken pipe (`dnc check ... | head`) is not an error.

use std::fmt::Display;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::ExitCode;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;
use console::Term;
pub use dnc_core::base::digits::thousands;
use serde::Serialize;

use crate::args::OutputFormat;
pub use crate::table::Table;
use crate::{sanitize, wrap};

/// The exit code of a command that failed.
pub const EXIT_FAILED: u8 = 2;

/// Set when an output file is written to stdout, so that messages do not get mixed into it.
static STDOUT_RESERVED: AtomicBool = AtomicBool::new(false);

/// Returns whether the output path is `-` (stdout). If so, all later messages go to stderr.
pub fn reserve_if_stdout(path: &Path) -> bool {
    let is_stdout = path.as_os_str() == "-";
    STDOUT_RESERVED.fetch_or(is_stdout, Ordering::Relaxed);
    is_stdout
}

/// Opens a file to write, or stdout for `-`.
pub fn open(path: &Path, options: &OpenOptions) -> io::Result<File> {
    if reserve_if_stdout(path) { io::stdout().as_fd().try_clone_to_owned().map(File::from) } else { options.open(path) }
}

/// The width to fit stdout's text to; `None` if it is not a terminal.
pub(crate) fn width() -> Option<usize> {
    static WIDTH: LazyLock<Option<usize>> = LazyLock::new(|| wrap::width_of(&Term::stdout()));
    *WIDTH
}

/// Prints a line on stdout, wrapped if that is a terminal.
pub fn line(text: impl Display) -> Result<()> {
    match width() {
        None => verbatim(text),
        width => verbatim(wrap::paragraphs(&text.to_string(), width)),
    }
}

/// Prints a line on stdout that must not be wrapped.
pub fn verbatim(text: impl Display) -> Result<()> {
    if STDOUT_RESERVED.load(Ordering::Relaxed) {
        let _ = writeln!(io::stderr().lock(), "{text}");
        return Ok(());
    }
    ignore_broken_pipe(writeln!(io::stdout().lock(), "{text}"))
}

/// A count with its noun, such as "1 number", "2,500 numbers" or "0 entries".
pub fn counted(count: u64, noun: &str) -> String {
    match noun.strip_suffix("ry") {
        _ if count == 1 => format!("1 {noun}"),
        Some(stem) => format!("{} {stem}ries", thousands(count)),
        None => format!("{} {noun}s", thousands(count)),
    }
}

/// Prints a line on stderr.
pub fn note(text: impl Display) {
    let text = wrap::paragraphs(&text.to_string(), wrap::width_of(&Term::stderr()));
    // There is nowhere to report a failure to write to stderr.
    let _ = writeln!(io::stderr().lock(), "{text}");
}

/// Prints a warning on stderr.
pub fn warning(text: impl Display) {
    note(format_args!("warning: {text}"));
}

/// Prints a value as one line of JSON on stdout.
pub fn json(value: &impl Serialize) -> Result<()> {
    verbatim(serde_json::to_string(value)?)
}

/// Prints a command's error and returns the failure exit code.
pub fn fail(error: &anyhow::Error) -> ExitCode {
    note(format_args!("error: {}", crate::advice::error(error)));
    ExitCode::from(EXIT_FAILED)
}

/// Prints a [`Table`] with the default settings.
pub fn table(
    header: &[&str],
    rows: impl IntoIterator<Item = impl IntoIterator<Item = impl Into<String>>>,
) -> Result<()> {
    Table::new(header, rows).print()
}

/// Prints one name and value per line, with the values aligned.
pub fn fields<'a>(fields: impl IntoIterator<Item = (&'a str, String)>) -> Result<()> {
    let fields: Vec<_> = fields.into_iter().collect();
    let indent = fields.iter().map(|(name, _)| name.len()).max().unwrap_or(0) + 2;
    let fit =
        |name: &str, value| wrap::hanging(&format!("{name:indent$}"), value, indent, width().unwrap_or(usize::MAX));
    fields.iter().try_for_each(|(name, value)| verbatim(fit(name, value)))
}

/// Like [`fields`], but omits the empty values and sanitizes the others.
pub fn nonempty_fields<'a>(all: impl IntoIterator<Item = (&'a str, String)>) -> Result<()> {
    fields(all.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name, sanitize(&value))))
}

fn ignore_broken_pipe(result: io::Result<()>) -> Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        other => Ok(other?),
    }
}

// === impl OutputFormat ===

impl OutputFormat {
    /// Prints `value` as JSON or with `print_text`.
    pub fn print<T: Serialize>(self, value: &T, print_text: impl FnOnce(&T) -> Result<()>) -> Result<()> {
        self.print_list(value, std::slice::from_ref(value), print_text)
    }

    /// Like [`Self::print`], except that JSON Lines has one line for each of the document's `items`.
    pub fn print_list<T: Serialize>(
        self,
        document: &T,
        items: &[impl Serialize],
        print_text: impl FnOnce(&T) -> Result<()>,
    ) -> Result<()> {
        match self {
            OutputFormat::Text => print_text(document),
            OutputFormat::Json => json(document),
            OutputFormat::Jsonl => items.iter().try_for_each(json),
        }
    }
}
