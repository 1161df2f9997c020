//! Counts and validates the entries of a list: each number's area code, and the limit on invalid lines.

use dnc_core::number::PhoneNumber;
use dnc_core::number::area::Area;

use super::rejects::{Cells, RejectedLine, Rejects, with_reason};
use super::summary::Times;
use crate::cells::Precision;
use crate::container::{Part, skipped_note};
use crate::error::SinkError;
use crate::name::printable;
use crate::{
    Action, BadLine, Encoding, Entry, FileSummary, Format, LineError, ListChange, ListFileError, ListKind,
    ListMetadata, Options, ReadAs, Summary,
};

/// Headers longer than this are cut in previews.
const MAX_HEADER_CHARS: usize = 1_000;

/// Receives entries. Numbers bypass [`Entry`], so that each of 250 million is passed in a register.
pub(crate) trait Receive {
    fn number(&mut self, number: PhoneNumber) -> Result<(), SinkError>;
    fn change(&mut self, change: ListChange) -> Result<(), SinkError>;
}

pub(crate) struct Sink<'a, E>(pub &'a mut dyn FnMut(Entry) -> Result<(), E>);

impl<E: Into<SinkError>> Receive for Sink<'_, E> {
    #[inline]
    fn number(&mut self, number: PhoneNumber) -> Result<(), SinkError> {
        (self.0)(Entry::Number(number)).map_err(Into::into)
    }

    fn change(&mut self, change: ListChange) -> Result<(), SinkError> {
        (self.0)(Entry::Change(change)).map_err(Into::into)
    }
}

/// The state of one import's files.
pub(crate) struct Tally<'a> {
    options: &'a Options,
    sink: &'a mut dyn Receive,
    /// The precision of the first time. All others must have the same.
    time_form: Option<Precision>,
    /// The line being read, counted from 1.
    line: u64,
    /// Numbers of the current file.
    numbers: u64,
    /// Additions in all files.
    additions: u64,
    header: Option<String>,
    scope: Scope,
    /// The limit on invalid lines is exceeded. Reading continues only to report more of them.
    failed: bool,
    files: Vec<FileSummary>,
    pub bad_lines: Vec<BadLine>,
    bad_count: u64,
    /// Why the current row was rejected, until it is added to `rejects`.
    rejected: Option<LineError>,
    rejects: Rejects,
}

/// Which numbers belong in the current file.
enum Scope {
    All,
    /// By far the most common: a file for one area code.
    One(Area),
    Declared(ListMetadata),
}

impl<'a> Tally<'a> {
    pub fn new(options: &'a Options, sink: &'a mut dyn Receive) -> Self {
        Self {
            options,
            sink,
            time_form: None,
            line: 1,
            numbers: 0,
            additions: 0,
            header: None,
            scope: Scope::All,
            failed: false,
            files: Vec::new(),
            bad_lines: Vec::new(),
            bad_count: 0,
            rejected: None,
            rejects: Rejects::default(),
        }
    }

    /// Starts a file. Full lists and change lists cannot be mixed, because their order would be undefined.
    pub fn begin(&mut self, part: &Part<'_>, format: Format, kind: ListKind) -> Result<(), ListFileError> {
        let Part { name, outer, encoding, .. } = *part;
        let declared = self.options.declared(name).merge_with_archive(outer);
        let declared = declared.ok_or_else(|| ListFileError::Conflict { file: name.into() })?;
        if self.files.iter().any(|file| file.kind != kind) {
            return Err(ListFileError::MixedKinds { file: name.into() });
        }
        (self.line, self.numbers, self.header) = (1, 0, None);
        self.scope = match (declared.areas.len(), declared.areas.first()) {
            (_, None) => Scope::All,
            (1, Some(&area)) => Scope::One(area),
            _ => Scope::Declared(declared.clone()),
        };
        self.files.push(FileSummary {
            name: name.into(),
            format,
            kind,
            declared,
            numbers: 0,
            times: None,
            lines: 0,
            bad_count: 0,
            is_truncated: false,
            read_as: ReadAs { encoding, ..ReadAs::default() },
        });
        Ok(())
    }

    pub fn header(&mut self, line: &[u8]) {
        self.header = Some(printable(&String::from_utf8_lossy(line), MAX_HEADER_CHARS));
    }

    /// Records how the current file was read.
    pub fn read_as(&mut self, read_as: &ReadAs) {
        let file = self.file();
        let encoding = if file.read_as.encoding == Encoding::Utf16 { Encoding::Utf16 } else { read_as.encoding };
        file.read_as = ReadAs { encoding, ..read_as.clone() };
    }

    /// The current file's summary so far, and its header.
    pub fn current(&self) -> Option<(&FileSummary, Option<&str>)> {
        self.files.last().map(|file| (file, self.header.as_deref()))
    }

    /// Rejects a file of only deletions, unless it was declared a change list. Some vendors use D for "do not call",
    /// and their file would delete the numbers that it should add.
    pub fn reject_deletions_alone(&self) -> Result<(), ListFileError> {
        let is_declared = self.options.format.is_some() || self.options.mapping.is_some();
        let is_doubtful = !is_declared && !self.failed && self.additions == 0;
        match self.files.iter().find(|file| file.numbers > 0 && file.declared.is_empty()) {
            Some(file) if is_doubtful && file.kind == ListKind::Changes => {
                Err(ListFileError::OnlyDeletions { file: file.name.clone() })
            }
            _ => Ok(()),
        }
    }

    pub fn end(&mut self) -> Result<(), ListFileError> {
        let (line, numbers) = (self.line, self.numbers);
        // After a failure, the invalid lines are the more useful error.
        let empty_is_wrong = !self.failed && !self.options.allow_empty;
        let file = self.file();
        file.lines = line - 1;
        file.numbers = numbers;
        if numbers == 0 && empty_is_wrong {
            return Err(ListFileError::Empty { file: file.name.clone() });
        }
        Ok(())
    }

    pub fn line(&self) -> u64 {
        self.line
    }

    #[inline]
    pub fn next_lines(&mut self, count: u64) {
        self.line += count;
    }

    /// Records an area code that an XML tag declares.
    pub fn declare(&mut self, area: Area) -> Result<(), ListFileError> {
        let conflict = match &self.scope {
            Scope::All => false,
            Scope::One(only) => *only != area,
            Scope::Declared(declared) => !declared.areas.contains(&area),
        };
        let file = self.file();
        if conflict {
            return Err(ListFileError::Conflict { file: file.name.clone() });
        }
        file.declared.areas.insert(area);
        Ok(())
    }

    /// Accepts a number of the line that starts at `offset`.
    #[inline]
    pub fn accept(&mut self, number: PhoneNumber, offset: u64) -> Result<(), ListFileError> {
        if !self.is_inside(number) {
            return self.reject(offset, LineError::OutsideArea);
        }
        if !self.failed {
            self.sink.number(number).map_err(ListFileError::Sink)?;
            self.numbers += 1;
        }
        Ok(())
    }

    pub fn accept_change(&mut self, change: ListChange, form: Precision, offset: u64) -> Result<(), ListFileError> {
        if !self.is_inside(change.number) {
            return self.reject(offset, LineError::OutsideArea);
        }
        if *self.time_form.get_or_insert(form) != form {
            return self.reject(offset, LineError::TimeForm);
        }
        if !self.failed {
            self.sink.change(change).map_err(ListFileError::Sink)?;
            self.numbers += 1;
            self.additions += u64::from(change.action == Action::Add);
            if form != Precision::Unknown {
                self.file().times = Some(Times::with(self.file().times, change.at, form == Precision::Zoned));
            }
        }
        Ok(())
    }

    /// Records an invalid line. Fails if it is fatal, or once the limit is exceeded and enough lines can be reported.
    #[cold]
    pub fn reject(&mut self, offset: u64, why: LineError) -> Result<(), ListFileError> {
        let line = self.line;
        let file = self.file();
        let bad = BadLine { file: file.name.clone(), line, offset, why };
        if why.is_fatal() {
            return Err(ListFileError::FatalLine(bad));
        }
        file.bad_count += 1;
        file.is_truncated |= why == LineError::CutOff;
        if why == LineError::CutOff && self.options.rejects_truncated {
            return Err(ListFileError::Truncated(bad));
        }
        self.rejected = Some(why);
        self.bad_count += 1;
        if self.bad_lines.len() < self.options.max_reported {
            self.bad_lines.push(bad);
        }
        self.failed = self.bad_count > self.options.max_bad_lines;
        if self.failed && self.bad_count >= self.options.max_reported as u64 {
            Err(self.too_many_bad_lines())
        } else {
            Ok(())
        }
    }

    /// Adds the current row to the reject file, if it was rejected.
    #[inline]
    pub fn keep_rejected<'b>(&mut self, cells: impl FnOnce() -> Cells<'b>) {
        self.keep_rejected_line(|reason| with_reason(cells(), reason));
    }

    #[inline]
    pub fn keep_rejected_line(&mut self, format: impl FnOnce(String) -> RejectedLine) {
        if let Some(error) = self.rejected.take().filter(|_| self.options.max_reject_bytes > 0) {
            let (header, row) = format(error.to_string());
            self.rejects.append(&header, &row, 1, self.options.max_reject_bytes);
        }
    }

    #[inline]
    fn is_inside(&self, number: PhoneNumber) -> bool {
        match &self.scope {
            Scope::All => true,
            Scope::One(area) => area.contains(number),
            Scope::Declared(declared) => declared.areas.contains(&number.area()),
        }
    }

    pub fn finish(mut self, skipped: Vec<String>) -> Result<Summary, ListFileError> {
        self.reject_deletions_alone()?;
        self.files.iter_mut().take(1).for_each(|file| file.read_as.notes.extend(skipped_note(&skipped)));
        if self.failed {
            return Err(self.too_many_bad_lines());
        }
        if self.options.max_reject_bytes > 0 {
            self.rejects.left_out = self.bad_count.saturating_sub(self.rejects.rows);
        }
        let times = |file: &FileSummary| file.times.into_iter().flat_map(|times| [times.earliest, times.latest]);
        let utc = self.time_form == Some(Precision::Zoned);
        let count = |of: fn(&FileSummary) -> u64| self.files.iter().map(of).sum();
        Ok(Summary {
            declared: ListMetadata::merge_all(self.files.iter().map(|file| &file.declared)),
            kind: self.files.first().map_or(ListKind::Full, |file| file.kind),
            numbers: count(|file| file.numbers),
            times: self.files.iter().flat_map(times).fold(None, |all, at| Some(Times::with(all, at, utc))),
            lines: count(|file| file.lines),
            skipped,
            bad_lines: self.bad_lines,
            bad_count: self.bad_count,
            rejects: self.rejects,
            files: self.files,
        })
    }

    fn too_many_bad_lines(&mut self) -> ListFileError {
        ListFileError::TooManyBadLines {
            count: self.bad_count,
            max: self.options.max_bad_lines,
            first: std::mem::take(&mut self.bad_lines),
        }
    }

    fn file(&mut self) -> &mut FileSummary {
        self.files.last_mut().expect("every format's reader runs between begin and end")
    }
}
