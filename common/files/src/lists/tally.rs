//! Counts and validates the entries of a list: each number's area code, and the limit on invalid lines.

use dnc_core::area::Area;
use dnc_core::number::PhoneNumber;

use super::rejects::{RejectedLine, Rejects};
use super::summary::Times;
use crate::cells::Precision;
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
    max_bad_lines: u64,
    rejects_truncated: bool,
    max_reported: usize,
    allow_empty: bool,
    sink: &'a mut dyn Receive,
    kind: Option<ListKind>,
    /// The precision of the first time. All others must have the same.
    time_form: Option<Precision>,
    /// The line being read, counted from 1.
    line: u64,
    /// Numbers of the current file.
    numbers: u64,
    /// Additions in all files.
    additions: u64,
    times: Option<Times>,
    header: Option<String>,
    scope: Scope,
    /// The limit on invalid lines is exceeded. Reading continues only to report more of them.
    failed: bool,
    files: Vec<FileSummary>,
    skipped: Vec<String>,
    bad_lines: Vec<BadLine>,
    bad_count: u64,
    /// Why the current row was rejected, until it is added to `rejects`.
    rejected: Option<LineError>,
    rejects: Rejects,
    max_reject_bytes: usize,
}

/// Which numbers belong in the current file.
enum Scope {
    All,
    /// By far the most common: a file for one area code.
    One(Area),
    Declared(ListMetadata),
}

impl<'a> Tally<'a> {
    pub fn new(options: &Options, sink: &'a mut dyn Receive) -> Self {
        Self {
            max_bad_lines: options.max_bad_lines,
            rejects_truncated: options.rejects_truncated,
            max_reported: options.max_reported,
            allow_empty: options.allow_empty,
            sink,
            kind: None,
            time_form: None,
            line: 1,
            numbers: 0,
            additions: 0,
            times: None,
            header: None,
            scope: Scope::All,
            failed: false,
            files: Vec::new(),
            skipped: Vec::new(),
            bad_lines: Vec::new(),
            bad_count: 0,
            rejected: None,
            rejects: Rejects::default(),
            max_reject_bytes: options.max_reject_bytes,
        }
    }

    /// Starts a file. Full lists and change lists cannot be mixed, because their order would be undefined.
    pub fn begin(
        &mut self,
        name: &str,
        declared: ListMetadata,
        format: Format,
        kind: ListKind,
    ) -> Result<(), ListFileError> {
        if *self.kind.get_or_insert(kind) != kind {
            return Err(ListFileError::MixedKinds { file: name.into() });
        }
        self.line = 1;
        self.numbers = 0;
        (self.times, self.header) = (None, None);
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
            read_as: ReadAs::default(),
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

    pub fn encoding(&mut self, encoding: Encoding) {
        self.file().read_as.encoding = encoding;
    }

    /// The current file's summary so far, and its header.
    pub fn current(&self) -> Option<(&FileSummary, Option<&str>)> {
        self.files.last().map(|file| (file, self.header.as_deref()))
    }

    pub fn bad_lines(&self) -> &[BadLine] {
        &self.bad_lines
    }

    /// Rejects a file of only deletions, unless it was declared a change list. Some vendors use D for "do not call",
    /// and their file would delete the numbers that it should add.
    pub fn reject_deletions_alone(&self, options: &Options) -> Result<(), ListFileError> {
        let is_declared = options.format.is_some() || options.mapping.is_some();
        let is_doubtful = !is_declared && !self.failed && self.kind == Some(ListKind::Changes) && self.additions == 0;
        match self.files.iter().find(|file| file.numbers > 0 && file.declared.is_empty()) {
            Some(file) if is_doubtful => Err(ListFileError::OnlyDeletions { file: file.name.clone() }),
            _ => Ok(()),
        }
    }

    pub fn end(&mut self) -> Result<(), ListFileError> {
        let (line, numbers, times) = (self.line, self.numbers, self.times);
        // After a failure, the invalid lines are the more useful error.
        let empty_is_wrong = !self.failed && !self.allow_empty;
        let file = self.file();
        file.lines = line - 1;
        file.numbers = numbers;
        file.times = times;
        if numbers == 0 && empty_is_wrong {
            return Err(ListFileError::Empty { file: file.name.clone() });
        }
        Ok(())
    }

    pub fn skip(&mut self, names: Vec<String>) {
        if let Some(file) = self.files.first_mut() {
            file.read_as.notes.extend(crate::container::skipped_note(&names));
        }
        self.skipped.extend(names);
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
                self.times = Some(Times::with(self.times, change.at, form == Precision::Zoned));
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
        if why == LineError::CutOff && self.rejects_truncated {
            return Err(ListFileError::Truncated(bad));
        }
        self.rejected = Some(why);
        self.bad_count += 1;
        if self.bad_lines.len() < self.max_reported {
            self.bad_lines.push(bad);
        }
        self.failed = self.bad_count > self.max_bad_lines;
        if self.failed && self.bad_count >= self.max_reported as u64 { Err(self.too_many_bad_lines()) } else { Ok(()) }
    }

    /// Adds the current row to the reject file, if it was rejected.
    #[inline]
    pub fn keep_rejected<T: RejectedLine>(&mut self, row: impl FnOnce() -> T) {
        if let Some(why) = self.rejected.take()
            && self.max_reject_bytes > 0
        {
            self.rejects.add(row(), why, self.max_reject_bytes);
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

    pub fn finish(mut self) -> Result<Summary, ListFileError> {
        if self.failed {
            return Err(self.too_many_bad_lines());
        }
        if self.max_reject_bytes > 0 {
            self.rejects.left_out = self.bad_count.saturating_sub(self.rejects.rows);
        }
        let times = |file: &FileSummary| file.times.into_iter().flat_map(|times| [times.earliest, times.latest]);
        let utc = self.time_form == Some(Precision::Zoned);
        let count = |of: fn(&FileSummary) -> u64| self.files.iter().map(of).sum();
        Ok(Summary {
            declared: ListMetadata::merge_all(self.files.iter().map(|file| &file.declared)),
            kind: self.kind.unwrap_or(ListKind::Full),
            numbers: count(|file| file.numbers),
            times: self.files.iter().flat_map(times).fold(None, |all, at| Some(Times::with(all, at, utc))),
            lines: count(|file| file.lines),
            skipped: self.skipped,
            bad_lines: self.bad_lines,
            bad_count: self.bad_count,
            rejects: self.rejects,
            files: self.files,
        })
    }

    fn too_many_bad_lines(&mut self) -> ListFileError {
        ListFileError::TooManyBadLines {
            count: self.bad_count,
            max: self.max_bad_lines,
            first: std::mem::take(&mut self.bad_lines),
        }
    }

    fn file(&mut self) -> &mut FileSummary {
        self.files.last_mut().expect("every format's reader runs between begin and end")
    }
}
