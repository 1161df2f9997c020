//! The numbers of a file, with what else their rows say. Files are read as imports read them.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail};
use csv::Writer;
use dnc_core::number::{NumberError, PhoneNumber};
use dnc_files::spreadsheet::{harmless, original};
use dnc_files::{FileRow, LineError, Options, REASON_COLUMN, ReadAs};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::commands::rejects;
use crate::output;

/// Lines that wait to be sent: the next part is read while one is under way.
const AHEAD: usize = 8_000;
/// Bad lines that are named when a file is refused.
const NAMED: usize = 20;

/// One number of a file, or a row that has none and should.
pub struct Line {
    pub line: u64,
    pub number: Result<PhoneNumber, NoNumber>,
    /// The cells of its row, with the names of their columns.
    pub cells: Arc<Vec<(String, String)>>,
}

/// Why a row has no number that a person can have.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum NoNumber {
    /// It cannot be read.
    #[error(transparent)]
    Unread(#[from] LineError),
    /// Nobody can dial it. Lists may hold such numbers, people do not ask for them.
    #[error(transparent)]
    Undialable(#[from] NumberError),
}

/// The lines of a file, in their order.
pub struct Lines {
    lines: mpsc::Receiver<Line>,
    reading: Option<JoinHandle<Result<Vec<ReadAs>>>>,
}

/// What a whole file has.
#[derive(Clone, Debug, Default)]
pub struct Extent {
    pub numbers: u64,
    /// How many of them are invalid.
    pub invalid: u64,
    /// Bytes in the cells of its longest row.
    pub longest: usize,
    /// How each of its tables was read.
    pub tables: Vec<ReadAs>,
}

/// Takes back the lines that did not get through.
pub struct Rejects {
    path: PathBuf,
    table: Option<Writer<File>>,
    rows: u64,
}

// === impl Lines ===

impl Lines {
    /// Begins to read a file.
    pub fn open(path: &Path, options: &Options) -> Result<Lines> {
        let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
        let (sender, lines) = mpsc::channel(AHEAD);
        let (path, options) = (path.to_owned(), options.clone());
        let reading =
            spawn_blocking(move || read(&path, file, &options, &mut |line| sender.blocking_send(line).is_ok()));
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

/// Reads a whole file before anything of it is sent: tells how it is read, and how much it has. Unless a part
/// is enough it is refused if a line is bad; bad lines go into `rejects` then, if that is a file.
pub async fn check(path: &Path, options: &Options, partial: bool, rejects: Option<PathBuf>) -> Result<Extent> {
    let (path, options) = (path.to_owned(), options.clone());
    spawn_blocking(move || {
        let file = File::open(&path).with_context(|| format!("cannot read {}", path.display()))?;
        let (mut named, mut count, mut extent) = (Vec::new(), 0_u64, Extent::default());
        let (mut rejects, mut kept) = (rejects.map(Rejects::new), Ok(()));
        let read_as = read(&path, file, &options, &mut |line| {
            extent.numbers += 1;
            extent.invalid += u64::from(line.number.is_err());
            extent.longest = extent.longest.max(line.cells.iter().map(|(_, text)| text.len()).sum());
            if let (Err(why), false) = (line.number, partial) {
                count += 1;
                if named.len() < NAMED {
                    named.push(format!("line {}: {why}", line.line));
                }
                if let Some(rejects) = &mut rejects {
                    kept = rejects.add(&line, &why.to_string());
                }
            }
            kept.is_ok()
        });
        kept?;
        rejects.map_or(Ok(()), Rejects::finish)?;
        extent.tables = read_as?;
        for read_as in extent.tables.iter().map(ReadAs::to_string).filter(|text| !text.is_empty()) {
            output::note(format_args!("read as: {read_as}"));
        }
        if count > 0 {
            let more = count - named.len() as u64;
            let more = if more > 0 { format!("; and {more} more") } else { String::new() };
            bail!(
                "nothing was sent; fix the invalid lines, or pass --partial to skip them: {}{more}",
                named.join("; ")
            );
        }
        Ok(extent)
    })
    .await?
}

/// Hands on the lines of a file until one is not taken.
fn read(path: &Path, file: File, options: &Options, take: &mut dyn FnMut(Line) -> bool) -> Result<Vec<ReadAs>> {
    let name = path.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned());
    let mut each = |row: FileRow<'_>| -> Result<(), &'static str> {
        let cells = row.cells.iter().map(|(name, cell)| ((*name).to_owned(), cell.clone()));
        let cells: Arc<Vec<_>> = Arc::new(cells.collect());
        let numbers = row.numbers.iter().map(|number| Ok(PhoneNumber::asked(number.to_u64())?));
        let numbers = numbers.chain(row.bad.map(|why| Err(why.into())));
        for number in numbers {
            if !take(Line { line: row.line, number, cells: Arc::clone(&cells) }) {
                return Err("reading was canceled");
            }
        }
        Ok(())
    };
    dnc_files::rows(&name, BufReader::new(file), options, &mut each).map_err(|why| anyhow!(why))
}

// === impl Rejects ===

impl Rejects {
    /// They go into this file, once there are any.
    pub fn new(path: PathBuf) -> Rejects {
        Rejects { path, table: None, rows: 0 }
    }

    /// Adds a line and why it did not get through.
    pub fn add(&mut self, line: &Line, why: &str) -> Result<()> {
        let cells = line.cells.iter().filter(|(name, _)| name != REASON_COLUMN);
        if self.table.is_none() {
            let mut table = Writer::from_writer(rejects::create(&self.path)?);
            let names = cells.clone().map(|(name, _)| if name.is_empty() { "phone_number" } else { name.as_str() });
            table.write_record(names.chain([REASON_COLUMN]))?;
            self.table = Some(table);
        }
        let Some(table) = &mut self.table else { return Ok(()) };
        // A cell that was made harmless before is not made so twice.
        let cells = cells.map(|(_, cell)| harmless(original(cell)).into_owned());
        table.write_record(cells.chain([why.to_owned()]))?;
        self.rows += 1;
        Ok(())
    }

    /// All are in: says where they are, if there are any.
    pub fn finish(self) -> Result<()> {
        let Some(mut table) = self.table else { return Ok(()) };
        table.flush().with_context(|| format!("cannot write {}", self.path.display()))?;
        output::note(format_args!("wrote {} rejected lines to {}", self.rows, self.path.display()));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn lines(text: &str) -> Result<Vec<Line>> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("numbers.csv");
        std::fs::write(&path, text).unwrap();
        Lines::open(&path, &Options::default())?.take(100).await
    }

    #[tokio::test]
    async fn files_are_read_as_people_write_them() {
        let bare = lines("(201) 555-0100\n\n2015550101 x4\n").await.unwrap();
        let places: Vec<_> = bare.iter().map(|line| (line.line, line.number.unwrap().to_u64())).collect();
        assert_eq!(places, [(1, 12_015_550_100), (3, 12_015_550_101)]);
        let named = lines("Name;Phone;reason\nAda;201-555-0100, 2015550101;asked\nBo;x;\n").await.unwrap();
        assert_eq!(named.len(), 3);
        assert_eq!(named[1].cells[2], ("reason".to_owned(), "asked".to_owned()));
        assert!(named[2].number.is_err());
        assert!(lines("2015550100,2026-12-01,D\n").await.is_err(), "a change list");
    }

    #[tokio::test]
    async fn a_number_that_nobody_can_dial_is_a_bad_line_before_anything_is_sent() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("numbers.txt");
        std::fs::write(&path, "2015550100\n2012115501\n").unwrap();
        let refused = check(&path, &Options::default(), false, None).await.unwrap_err().to_string();
        assert!(refused.contains("line 2: not a North American exchange"), "{refused}");
        assert_eq!(check(&path, &Options::default(), true, None).await.unwrap().numbers, 2);
    }

    #[tokio::test]
    async fn rejected_lines_can_be_mended_and_sent_again() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("rejects.csv");
        let mut rejects = Rejects::new(path.clone());
        for line in lines("Name,Phone\n=Ada,20155501\n").await.unwrap() {
            rejects.add(&line, "too few digits").unwrap();
        }
        rejects.finish().unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!(text, "Name,Phone,rejected_because\n'=Ada,20155501,too few digits\n");
        let mended = lines(&text.replace("20155501", "2015550101")).await.unwrap();
        assert!(mended[0].number.is_ok());
    }
}
