//! Reads an opt-out file: once to validate it, and again in the background while its lines are uploaded.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail};
use dnc_files::{Options, ReadAs};
use dnc_optouts::file::FieldMapper;
use dnc_optouts::file::opt_outs::{self, NumberRow, ScanReport};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::output;
use crate::rejects::RejectFile;

/// Enough buffered lines to read the next batch while one is in flight.
const READ_AHEAD_LINES: usize = 8_000;

/// Yields the lines of a file in order.
pub struct LineReader {
    lines: mpsc::Receiver<NumberRow>,
    task: Option<JoinHandle<Result<Vec<ReadAs>>>>,
}

// === impl LineReader ===

impl LineReader {
    /// Starts reading a file on a blocking thread.
    pub fn open(path: &Path, options: &Options) -> Result<LineReader> {
        let ((name, file), options) = (open(path)?, options.clone());
        let (sender, lines) = mpsc::channel(READ_AHEAD_LINES);
        let task = spawn_blocking(move || {
            let mut send = |line| sender.blocking_send(line).map_err(|_| anyhow!("reading was canceled"));
            opt_outs::read(&name, file, &options, &mut send)
        });
        Ok(LineReader { lines, task: Some(task) })
    }

    /// Returns up to `max_lines` lines. The batch is empty at the end of the file.
    pub async fn next_batch(&mut self, max_lines: usize) -> Result<Vec<NumberRow>> {
        let mut batch = Vec::new();
        while batch.len() < max_lines {
            match self.lines.recv().await {
                Some(line) => batch.push(line),
                None => {
                    // A read error also discards the partial batch, because the file can no longer be trusted.
                    if let Some(task) = self.task.take() {
                        task.await??;
                    }
                    break;
                }
            }
        }
        Ok(batch)
    }
}

/// Opens a file, and returns it with its name.
pub fn open(path: &Path) -> Result<(String, BufReader<File>)> {
    let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok((path.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned()), BufReader::new(file)))
}

/// Reads a whole file before any of it is sent, and prints how it was interpreted. Fails on an invalid line, unless
/// `partial` is set.
pub fn validate(
    path: &Path,
    options: &Options,
    fields: Option<&mut FieldMapper>,
    partial: bool,
    rejects: Option<PathBuf>,
) -> Result<ScanReport> {
    let ((name, file), mut rejects) = (open(path)?, RejectFile::new(rejects));
    let mut reject = |line: &NumberRow, reason: &str| rejects.add(|table| line.reject(table, reason));
    let report = opt_outs::scan(&name, file, options, fields, &mut reject, &|| false);
    rejects.finish()?;
    let report = report?;
    report.read_as.iter().for_each(|read_as| output::note(format_args!("read as: {read_as}")));
    report.warnings.iter().map(crate::advice::render).for_each(output::warning);
    match report.error() {
        Some(error) if !partial => bail!(error),
        _ => Ok(report),
    }
}
