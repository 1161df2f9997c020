//! Why a line is bad, and why a file is refused. No message repeats what stands in a line.

use std::fmt::Write;
use std::io;

use serde::{Deserialize, Serialize};

use super::{BadLine, BadMapping, Format};

/// Whatever the receiver of the numbers failed with.
pub type SinkError = Box<dyn std::error::Error + Send + Sync>;

/// Why a line (or a tag) gives no number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum LineError {
    /// A byte 0, as after a crash of the machine that wrote the file.
    #[error("contains a NUL byte")]
    NulByte,
    /// Bytes that are no text.
    #[error("not valid UTF-8")]
    NotUtf8,
    /// Something other than digits where digits belong.
    #[error("not a number")]
    NotDigits,
    /// `2.01556E+09`: the last digits are gone.
    #[error("a spreadsheet dropped digits from this number: format the column as text and export the list again")]
    Shortened,
    /// `202XXXXXXX`: many numbers at once.
    #[error("a pattern, not a number: to block a whole area code, add a rule")]
    Pattern,
    /// A plus sign in front of the ten digits of a North American number.
    #[error(
        "ambiguous plus sign before 10 digits: start a North American number with +1, or put a space after \
         another country's code"
    )]
    CodeMissing,
    /// Too short to be a number.
    #[error("too few digits")]
    TooFewDigits,
    /// Too long to be a number.
    #[error("too many digits")]
    TooManyDigits,
    /// The last line has no line end and is shorter than the one before it, or ends in an empty cell.
    #[error(
        "the last line may be truncated: it has no line ending, and is shorter than the previous line or ends in \
         an empty cell"
    )]
    CutOff,
    /// National digits of a country whose numbers have no known length.
    #[error("add a plus sign and country code: the length of this country's national numbers is unknown")]
    CountryMissing,
    /// No country code begins with 0.
    #[error("a country code cannot start with 0")]
    CountryCode,
    /// A 0 in front of the national number, which is not part of it.
    #[error("remove the trunk prefix 0 before the number")]
    TrunkPrefix,
    /// More or fewer columns than the format has.
    #[error("wrong number of columns")]
    Columns,
    /// A row of the wireless block file that names no block.
    #[error("not a wireless block: expected an area code, an exchange, one block digit and a category")]
    NotBlock,
    /// The column of the number is empty.
    #[error("the phone number is missing")]
    Missing,
    /// A quoted field without its closing quote, or one that would swallow lines which look like rows.
    #[error("unclosed quote")]
    OpenQuote,
    /// What should say whether the number may be called says neither.
    #[error("the do-not-call column is neither yes nor no: correct it, or remove the column to import all rows")]
    Flag,
    /// A carriage return within a line.
    #[error("carriage return inside the line: save the file with Windows or Unix line endings")]
    CarriageReturn,
    /// The number lies outside the area that the file declares.
    #[error("the number is outside the file's area code")]
    OutsideArea,
    /// A tag that is not closed before the next one, or whose attributes cannot be read.
    #[error("malformed XML tag")]
    MalformedTag,
    /// A tag that lists do not have.
    #[error("unknown XML tag")]
    UnknownTag,
    /// Text between tags.
    #[error("unexpected text between XML tags")]
    TextBetweenTags,
    /// A tag for an area that does not hold an area code.
    #[error("invalid area code")]
    AreaCode,
    /// Seven digits outside any area.
    #[error("local number without an area code")]
    NoArea,
    /// A change that is neither an addition nor a deletion. It puts the whole file in doubt: it may say what later lines
    /// take for granted.
    #[error("unknown action (neither add nor delete), so the whole file is rejected")]
    UnknownAction,
    /// A line in front of the list, which the mapping skips, looks like the lines of the list.
    #[error("a line that the mapping skips contains a number, so the whole file is rejected")]
    SkippedNumber,
    /// What should be a time cannot be read as one, or is none that a list can know of.
    #[error("invalid date or time")]
    Time,
    /// `11/10/2026`, and no other date of the file that tells.
    #[error("ambiguous day and month: write dates as 2026-11-30, or set the date format in a mapping")]
    DayOrMonth,
    /// Days, times of day and times with a zone next to each other: their order would be a guess.
    #[error(
        "the timestamp has a different form than earlier ones: use a date, a time or a time with a zone throughout"
    )]
    TimeForm,
    /// Bytes outside ASCII in front of a column that has its place in bytes.
    #[error("non-ASCII characters are not allowed in a fixed-width line")]
    NotAscii,
    /// What should be a country's calling code is none.
    #[error("invalid country calling code")]
    Country,
    /// The number begins with the code of another country than its line names.
    #[error("the number does not match the line's country: write it with a plus sign and its country code")]
    OtherCountry,
    /// A phone number in a column that had none, or few, in the first rows.
    #[error(
        "a phone number is in a column that is not read: put \"phone\" in that column's name, or select the \
         phone columns"
    )]
    UnreadNumber,
    /// A row of a removal file that says that its number must not be called.
    #[error("the row is marked do-not-call: delete it, or select the phone columns to remove the numbers of all rows")]
    MarkedDoNotCall,
    /// A row of a removal file with a decision other than yes.
    #[error(
        "a yes/no or status column does not clearly approve this removal: delete the row, or select the phone \
         columns to remove the numbers of all rows"
    )]
    NotApproved,
}

/// Why a list file is refused. Only the errors that cross the boundary of [`super::isolation`] can be serialized.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub enum ListFileError {
    /// The input failed, or an archive's content does not match its checksum.
    #[error("cannot read {file}")]
    Read {
        /// The file's name.
        file: String,
        /// What failed.
        #[source]
        #[serde(with = "as_message")]
        source: io::Error,
    },
    /// The receiver of the numbers refused one.
    #[error("cannot store the numbers")]
    #[serde(skip)]
    Sink(#[source] SinkError),
    /// None of the known forms.
    #[error(
        "{file}: unknown format; expected one number per line, a change list, XML with <list>, <ac> and <ph> \
         tags, vCards, or a header with a column such as phone, mobile or number. Name the number column phone, \
         or select it"
    )]
    UnknownFormat {
        /// The file's name.
        file: String,
    },
    /// HTML, usually from a failed download.
    #[error(
        "{file}: this is a web page, not a list; download the list again, or if the page shows a table, open it in a \
         spreadsheet and save it as CSV"
    )]
    WebPage {
        /// The file's name.
        file: String,
    },
    /// Prose, usually from a failed download.
    #[error("{file}: this is an error message or other prose, not a list; read it, then download the list again")]
    Prose {
        /// The file's name.
        file: String,
    },
    /// JSON that cannot be converted to a table.
    #[error("{file}: cannot read this JSON file: {why}; export it again, or as CSV")]
    Json {
        /// The file's name.
        file: String,
        /// What is wrong with it.
        why: String,
    },
    /// A format that has no rows to scrub.
    #[error("{file}: this is {what}, not a lead file; export the leads as CSV or .xlsx with a header")]
    #[serde(skip)]
    NotLeads {
        /// The file's name.
        file: String,
        /// What it is.
        #[serde(skip)]
        what: &'static str,
    },
    /// An export that contains subscribers as well as opt-outs.
    #[error(
        "{file}: some of its parts seem to list people who may be called ({parts}); load only the opt-outs, as a separate file"
    )]
    MixedAudience {
        /// The name of the archive or workbook.
        file: String,
        /// Its members or sheets.
        parts: String,
    },
    /// Flag or status columns that leave open which rows belong on the list.
    #[error("{file} line {line}: {why}; keep only the rows that must not be called, and select their phone columns")]
    UnclearRows {
        /// The file's name.
        file: String,
        /// The line, counted from 1.
        line: u64,
        /// Which columns are unclear, and why.
        why: String,
    },
    /// A list of additions and deletions whose layout is not known.
    #[error("{file}: unknown change list layout; use `number,time,A|D` lines, or describe the layout in a mapping")]
    ChangeList {
        /// The file's name.
        file: String,
    },
    /// A list of a registry's own form, where numbers with what belongs to them are expected.
    #[error(
        "{file}: this looks like a registry download or change list, which only a list import can read; if D \
         means \"do not call\", add a header such as phone,date,code or remove the other columns"
    )]
    RegistryList {
        /// The file's name.
        file: String,
    },
    /// A line for which no limit on bad lines makes up.
    #[error("{0}")]
    #[serde(skip)]
    FatalLine(BadLine),
    /// A truncated last line, in a list that must be complete.
    #[error(
        "{}, line {}: the file is truncated; download it again. If you made it and it is complete, add a line ending \
         after its last line",
        .0.file,
        .0.line
    )]
    #[serde(skip)]
    Truncated(BadLine),
    /// A full list and a change list in one archive.
    #[error("{file}: the archive contains both full lists and change lists; import them separately")]
    MixedKinds {
        /// The first file that differs.
        file: String,
    },
    /// The mapping cannot be used.
    #[error("invalid mapping")]
    #[serde(skip)]
    Mapping(#[from] BadMapping),
    /// The mapped format without a mapping, or a mapping together with another format.
    #[error("format {0}: a mapping requires the format `mapped`, and that format requires a mapping")]
    #[serde(skip)]
    MappingAndFormat(Format),
    /// The mapping has no column for times, and nothing else says when the changes happened.
    #[error(
        "{file}: cannot date this change list: its rows have no timestamps and its name has no date; set the \
         list date"
    )]
    ChangeTime {
        /// The file's name.
        file: String,
    },
    /// Too many lines gave no number.
    #[error(
        "too many invalid lines (at least {count}, limit {max}): {}; fix the file or raise the limit",
        list(.first)
    )]
    #[serde(skip)]
    TooManyBadLines {
        /// Bad lines seen before reading stopped.
        count: u64,
        /// Bad lines allowed.
        max: u64,
        /// The first of them.
        first: Vec<BadLine>,
    },
    /// A list of nobody.
    #[error("{file}: no numbers found")]
    Empty {
        /// The file's name.
        file: String,
    },
    /// The file ends within a tag or before its list does.
    #[error("{file}: the file is truncated; download it again")]
    CutOff {
        /// The file's name.
        file: String,
    },
    /// A line or tag beyond the limit.
    #[error("{file}: line {line} is longer than {max} bytes")]
    LineTooLong {
        /// The file's name.
        file: String,
        /// The line, counted from 1.
        line: u64,
        /// The limit in bytes.
        max: usize,
    },
    /// More bytes than allowed.
    #[error("{file}: larger than the limit of {max} bytes")]
    TooLarge {
        /// The file's name.
        file: String,
        /// The limit in bytes.
        max: u64,
    },
    /// An archive that unpacks to far more than lists do.
    #[error(
        "{file}: expands to more than {max} times the size of its archive; extract it and import the extracted file"
    )]
    Bomb {
        /// The file's name.
        file: String,
        /// The limit.
        max: u64,
    },
    /// The process that unpacks the file reached its memory limit.
    #[error("{file}: unpacking it needs more than the limit of {} MiB of memory; save it as plain CSV", .max >> 20)]
    MemoryLimit {
        file: String,
        /// The limit in bytes.
        max: u64,
    },
    /// The process that unpacks the file reached its limit on CPU time.
    #[error("{file}: unpacking it needs more than the limit of {seconds} seconds of CPU time; save it as plain CSV")]
    CpuLimit { file: String, seconds: u64 },
    /// The process that unpacks the file could not start, or was stopped from outside. The file may be valid.
    #[error("{file}: the process that unpacks it {cause}; send the file again")]
    Interrupted { file: String, cause: String },
    #[error("{file}: the upload's tables have more than {max} columns together; split it")]
    TooManyColumns { file: String, max: usize },
    /// More files in an archive than allowed.
    #[error("{file}: more than {max} files or sheets in the archive; split it into smaller archives")]
    TooManyFiles {
        /// The archive's name.
        file: String,
        /// The limit.
        max: usize,
    },
    /// An archive within an archive.
    #[error("{file}: this inner archive is nested too deeply or larger than 64 MiB; extract it first")]
    NestedArchive {
        /// The inner archive's name.
        file: String,
    },
    /// Several files or sheets where one table is meant.
    #[error("{file}: contains more than one table; save the one that you want as a separate file")]
    SeveralTables {
        /// The file's name.
        file: String,
    },
    /// Rows that nobody sees, where only those that are meant may stand. A CSV of the sheet would have them too.
    #[error(
        "{file}: has hidden rows, or is an .xlsb file, which may have them; unhide all rows, delete the unwanted \
         ones, and save it as .xlsx"
    )]
    HiddenRows {
        /// The workbook's name.
        file: String,
    },
    /// A file that needs a password.
    #[error("{file}: encrypted; remove the password and try again")]
    Encrypted {
        /// The file's name.
        file: String,
    },
    /// The archive is cut off or damaged, or not made the way archives are.
    #[error("{file}: {why}")]
    BrokenArchive {
        /// The archive's name.
        file: String,
        /// What is wrong with it.
        why: String,
    },
    /// The archive cannot be unpacked.
    #[error("cannot extract {file}")]
    Unpack {
        /// The archive's name.
        file: String,
        /// What failed.
        #[source]
        #[serde(with = "as_message")]
        source: io::Error,
    },
    /// Name, archive and tags declare different areas.
    #[error(
        "{file}: its name, its archive's name and its XML tags disagree on the area code; check the file and its name"
    )]
    Conflict {
        /// The file's name.
        file: String,
    },
    /// A column that the user selected is not in the file.
    #[error("{file}: a selected phone column is not in the file ({columns}); correct the selection")]
    NoSuchColumn {
        /// The file's name.
        file: String,
        /// Which columns it has.
        columns: String,
    },
    /// No column that holds the numbers, or several of which one may hold those of the callers.
    #[error(
        "{file}: cannot determine the phone number column ({}); keep a single number column named phone, or \
         select the columns",
        columns(.found)
    )]
    Column {
        /// The file's name.
        file: String,
        /// Those that could.
        found: Vec<String>,
    },
    /// A list of deletions and nothing else, which nobody called a change list.
    #[error(
        "{file}: every line ends in D; if D means \"do not call\", add a header such as phone,date,code or \
         remove the other columns; if D means \"delete\", import it with the format `change`"
    )]
    OnlyDeletions {
        /// The file's name.
        file: String,
    },
    /// A workbook that is too large, or cannot be read.
    #[error("{file}: {why}; save the sheet as CSV UTF-8")]
    Workbook {
        /// The workbook's name.
        file: String,
        /// What is wrong with it.
        why: String,
    },
    /// A sheet of notes that cannot be skipped.
    #[error(
        "{file}: this sheet is not a table but may contain a phone number; delete it, or save each table as a CSV file"
    )]
    SheetOfNotes {
        /// The workbook's name and the sheet's.
        file: String,
    },
    /// A default country that does not exist, or impossible national digits.
    #[error(
        "invalid default_country or national_digits: expected a country calling code and 4 to 14 digits (10 for \
         country code 1)"
    )]
    DefaultCountry,
}

// === impl LineError ===

impl LineError {
    /// Whether such a line refuses its file, however many bad lines are allowed.
    pub const fn is_fatal(self) -> bool {
        matches!(self, Self::UnknownAction | Self::SkippedNumber)
    }

    /// Whether this names the cause, and not just the first character that is wrong.
    pub(super) const fn is_told(self) -> bool {
        matches!(self, Self::Shortened | Self::Pattern | Self::CodeMissing)
    }
}

// === impl ListFileError ===

impl ListFileError {
    /// Whether the text has no phone column at all.
    pub(super) fn is_no_table(&self) -> bool {
        match self {
            Self::Column { found, .. } => found.is_empty(),
            other => matches!(other, Self::UnknownFormat { .. } | Self::Prose { .. }),
        }
    }

    pub(super) fn read(file: &str, source: io::Error) -> Self {
        Self::Read { file: file.into(), source }
    }
}

/// Serializes an I/O error as its message.
mod as_message {
    use std::io;

    use serde::{Deserialize, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(error: &io::Error, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(error)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<io::Error, D::Error> {
        String::deserialize(deserializer).map(io::Error::other)
    }
}

/// The columns that could hold the numbers, as part of a sentence.
fn columns(found: &[String]) -> String {
    if found.is_empty() { "no match in the header".into() } else { format!("candidates: {}", found.join(", ")) }
}

/// Bad lines as one line of text.
fn list(bad_lines: &[BadLine]) -> String {
    let mut text = String::new();
    for bad in bad_lines {
        let separator = if text.is_empty() { "" } else { "; " };
        // Writing to a string does not fail.
        let _ = write!(text, "{separator}{bad}");
    }
    text
}
