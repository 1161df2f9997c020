//! The lines of an opt-out file on disk: validated first, then read while earlier ones are sent.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail};
use dnc_files::{Options, ReadAs};
use dnc_optouts::file::Fields;
use dnc_optouts::file::opt_outs::{self, Line, Survey};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::output;
use crate::rejects::RejectFile;

/// Lines that wait to be sent: the next part is read while one is under way.
const AHEAD: usize = 8_000;

/// The lines of a file, in their order.
pub struct Lines {
    lines: mpsc::Receiver<Line>,
    reading: Option<JoinHandle<Result<Vec<ReadAs>>>>,
}

// === impl Lines ===

impl Lines {
    /// Begins to read a file.
    pub fn open(path: &Path, options: &Options) -> Result<Lines> {
        let ((name, file), options) = (open(path)?, options.clone());
        let (sender, lines) = mpsc::channel(AHEAD);
        let reading = spawn_blocking(move || {
            let mut take = |line| sender.blocking_send(line).map_err(|_| anyhow!("reading was canceled"));
            opt_outs::read(&name, file, &options, &mut take)
        });
        Ok(Lines { lines, reading: Some(reading) })
    }

    /// The next numbers, so many at most.
    pub async fn take(&mut self, most: usize) -> Result<Vec<Line>> {
        let mut part = Vec::new();
        while part.len() < most {
            match self.lines.recv().await {
                Some(line) => part.push(line),
                None => {
                    // What came before an error counts no more than the error: the file is not what it seemed.
                    if let Some(reading) = self.reading.take() {
                        reading.await??;
                    }
                    break;
                }
            }
        }
        Ok(part)
    }
}

/// Opens a file, and returns it with its name.
pub fn open(path: &Path) -> Result<(String, BufReader<File>)> {
    let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok((path.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned()), BufReader::new(file)))
}

/// Reads a whole file before any of it is sent, and prints how it is read. Unless `partial`, an invalid line rejects it.
pub fn check(
    path: &Path,
    options: &Options,
    fields: Option<&mut Fields>,
    partial: bool,
    rejects: Option<PathBuf>,
) -> Result<Survey> {
    let ((name, file), mut rejects) = (open(path)?, RejectFile::new(rejects));
    let mut reject = |line: &Line, why: &str| rejects.add(|table| line.reject(table, why));
    let survey = opt_outs::survey(&name, file, options, fields, &mut reject);
    rejects.finish()?;
    let survey = survey?;
    survey.read_as.iter().for_each(|read_as| output::note(format_args!("read as: {read_as}")));
    survey.warnings.iter().map(crate::advice::text).for_each(output::warning);
    match survey.fault() {
        Some(fault) if !partial => bail!(fault),
        _ => Ok(survey),
    }
}
