//! The errors of a line and of a file. No message quotes a row.

use std::io;

use serde::{Deserialize, Serialize};

use crate::{BadLine, BadMapping, Format};

/// An error from the receiver of the entries.
pub type SinkError = Box<dyn std::error::Error + Send + Sync>;

/// Why a row or an XML tag is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum LineError {
    #[error("contains a NUL byte")]
    NulByte,
    #[error("not valid UTF-8")]
    NotUtf8,
    #[error("not a number")]
    NotDigits,
    #[error("a spreadsheet dropped digits from this number: format the column as text and export the list again")]
    Shortened,
    #[error("a pattern, not a number: to block a whole area code, add a rule")]
    Pattern,
    #[error(
        "ambiguous plus sign before 10 digits: start a North American number with +1, or put a space after \
         another country's code"
    )]
    CodeMissing,
    #[error("too few digits")]
    TooFewDigits,
    #[error("too many digits")]
    TooManyDigits,
    #[error(
        "the last line may be truncated: it has no line ending, and is shorter than the previous line or ends in \
         an empty cell"
    )]
    CutOff,
    #[error("add a plus sign and country code: the length of this country's national numbers is unknown")]
    CountryMissing,
    #[error("a country code cannot start with 0")]
    CountryCode,
    #[error("remove the trunk prefix 0 before the number")]
    TrunkPrefix,
    #[error("wrong number of columns")]
    Columns,
    #[error("not a wireless block: expected an area code, an exchange, one block digit and a category")]
    NotBlock,
    #[error("the phone number is missing")]
    Missing,
    #[error("unclosed quote")]
    OpenQuote,
    #[error("the do-not-call column is neither yes nor no: correct it, or choose the rows that count")]
    Flag,
    #[error("carriage return inside the line: save the file with Windows or Unix line endings")]
    CarriageReturn,
    #[error("the number is outside the file's area code")]
    OutsideArea,
    #[error("malformed XML tag")]
    MalformedTag,
    #[error("unknown XML tag")]
    UnknownTag,
    #[error("unexpected text between XML tags")]
    TextBetweenTags,
    #[error("invalid area code")]
    AreaCode,
    #[error("local number without an area code")]
    NoArea,
    #[error("unknown action (neither add nor delete), so the whole file is rejected")]
    UnknownAction,
    #[error("a line that the mapping skips contains a number, so the whole file is rejected")]
    SkippedNumber,
    #[error("invalid date or time")]
    Time,
    #[error("ambiguous day and month: write dates as 2026-11-30, or set the time format")]
    DayOrMonth,
    #[error(
        "the timestamp has a different form than earlier ones: use a date, a time or a time with a zone throughout"
    )]
    TimeForm,
    #[error("non-ASCII characters are not allowed in a fixed-width line")]
    NotAscii,
    #[error("invalid country calling code")]
    Country,
    #[error("the number does not match the line's country: write it with a plus sign and its country code")]
    OtherCountry,
    #[error(
        "a phone number is in a column that is not read: put \"phone\" in that column's name, or select the \
         phone columns"
    )]
    UnreadNumber,
    #[error(
        "the state or ZIP code cannot be read, so policies cannot be enforced: correct it, or ignore a column that is not an address"
    )]
    UnreadableAddress,
    #[error("the row is marked do-not-call: delete it, or ignore the column that says so")]
    MarkedDoNotCall,
    #[error("a yes/no or status column does not clearly approve this row: delete the row, or ignore that column")]
    NotApproved,
    #[error("a heading above this row suggests that it does not count: delete the row or the heading")]
    SetApart,
    #[error("another row says not to call this number: delete the outdated row, or ignore the column that says so")]
    Contradicted,
    #[error("the row does not pass the row filter")]
    Filtered,
    #[error("a value is in a column that has no header")]
    NoHeader,
    #[error("more than 1,024 columns")]
    TooManyColumns,
    #[error("the date has no time of day")]
    TimeOfDayMissing,
    #[error("the file has local times; specify the dialer's time zone")]
    TimeZoneMissing,
    #[error("this local time does not exist, because clocks were set ahead; check the time zone")]
    NonexistentTime,
    #[error("one column says that the call is inbound, and another that it is outbound")]
    DirectionConflict,
    #[error("this seems to be an email, a planned task or a transfer, and not a call to a consumer")]
    NotCall,
}

/// Why a list file is rejected. Only the errors that cross the boundary of [`crate::isolation`] can be serialized.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub enum ListFileError {
    #[error("cannot read {file}")]
    Read {
        file: String,
        #[source]
        #[serde(with = "as_message")]
        source: io::Error,
    },
    #[error("cannot store the numbers")]
    #[serde(skip)]
    Sink(#[source] SinkError),
    #[error(
        "{file}: unknown format; expected one number per line, a change list, XML with <list>, <ac> and <ph> \
         tags, vCards, or a header with a column such as phone, mobile or number. Name the number column phone, \
         or select it"
    )]
    UnknownFormat { file: String },
    #[error(
        "{file}: this is a web page, not a list; download the list again, or if the page shows a table, open it in a \
         spreadsheet and save it as CSV"
    )]
    WebPage { file: String },
    #[error("{file}: this is an error message or other prose, not a list; read it, then download the list again")]
    Prose { file: String },
    #[error("{file}: cannot read this JSON file: {why}; export it again, or as CSV")]
    Json { file: String, why: String },
    #[error("{file}: this is {what}, not a lead file; export the leads as CSV or .xlsx with a header")]
    #[serde(skip)]
    NotLeads {
        file: String,
        #[serde(skip)]
        what: &'static str,
    },
    #[error(
        "{file}: some of its parts seem to list people who may be called ({parts}); choose the one with the opt-outs, or save it as a separate file"
    )]
    MixedAudience { file: String, parts: String },
    #[error(
        "{file} line {line}: the status column {column:?} shows that not every row is an opt-out; choose the rows that count, or ignore the column"
    )]
    UnclearRows { file: String, line: u64, column: String },
    #[error(
        "{file} line {line}: a second header starts a table with other columns; save each table as a separate file, or choose the header's row"
    )]
    SecondHeader { file: String, line: u64 },
    #[error(transparent)]
    #[serde(skip)]
    Layout(#[from] dnc_diagnostic::Diagnostic),
    #[error("{file}: unknown change list layout; use `number,time,A|D` lines, or describe the layout in a mapping")]
    ChangeList { file: String },
    #[error(
        "{file}: this looks like a registry download or change list, which only a list import can read; if D \
         means \"do not call\", add a header such as phone,date,code or remove the other columns"
    )]
    RegistryList { file: String },
    #[error("{0}")]
    #[serde(skip)]
    FatalLine(BadLine),
    #[error(
        "{}, line {}: the file is truncated; download it again. If you made it and it is complete, add a line ending \
         after its last line",
        .0.file,
        .0.line
    )]
    #[serde(skip)]
    Truncated(BadLine),
    #[error("{file}: the archive contains both full lists and change lists; import them separately")]
    MixedKinds { file: String },
    #[error("invalid mapping")]
    #[serde(skip)]
    Mapping(#[from] BadMapping),
    #[error("format {0}: a mapping requires the format `mapped`, and that format requires a mapping")]
    #[serde(skip)]
    MappingAndFormat(Format),
    #[error(
        "{file}: cannot date this change list: its rows have no timestamps and its name has no date; set the \
         list date"
    )]
    ChangeTime { file: String },
    #[error(
        "too many invalid lines (at least {count}, limit {max}): {}; fix the file or raise the limit",
        list(.first)
    )]
    #[serde(skip)]
    TooManyBadLines { count: u64, max: u64, first: Vec<BadLine> },
    #[error("{file}: no numbers found")]
    Empty { file: String },
    #[error("{file}: the file is truncated; download it again")]
    CutOff { file: String },
    #[error("{file}: line {line} is longer than {max} bytes")]
    LineTooLong { file: String, line: u64, max: usize },
    #[error("{file}: larger than the limit of {max} bytes")]
    TooLarge { file: String, max: u64 },
    #[error(
        "{file}: expands to more than {max} times the size of its archive; extract it and import the extracted file"
    )]
    Bomb { file: String, max: u64 },
    #[error("{file}: unpacking it needs more than the limit of {} MiB of memory; save it as plain CSV", .max >> 20)]
    MemoryLimit { file: String, max: u64 },
    #[error("{file}: unpacking it needs more than the limit of {seconds} seconds of CPU time; save it as plain CSV")]
    CpuLimit { file: String, seconds: u64 },
    #[error("{file}: the process that unpacks it {cause}; send the file again")]
    Interrupted { file: String, cause: String },
    #[error("{file}: it has more than {max} columns; delete unused columns or sheets")]
    TooManyColumns { file: String, max: usize },
    #[error("{file}: more than {max} files or sheets in the archive; split it into smaller archives")]
    TooManyFiles { file: String, max: usize },
    #[error("{file}: this inner archive is nested too deeply or larger than 64 MiB; extract it first")]
    NestedArchive { file: String },
    #[error("{file}: contains more than one table ({parts}); choose one, or save it as a separate file")]
    SeveralTables { file: String, parts: String },
    #[error(
        "{file}: has hidden rows, or is an .xlsb file, which may have them; unhide all rows, delete the unwanted \
         ones, and save it as .xlsx"
    )]
    HiddenRows { file: String },
    #[error("{file}: encrypted; remove the password and try again")]
    Encrypted { file: String },
    #[error("{file}: {why}")]
    BrokenArchive { file: String, why: String },
    #[error("cannot extract {file}")]
    Unpack {
        file: String,
        #[source]
        #[serde(with = "as_message")]
        source: io::Error,
    },
    #[error(
        "{file}: its name, its archive's name and its XML tags disagree on the area code; check the file and its name"
    )]
    Conflict { file: String },
    #[error("{file}: no sheet or file in it has the chosen name (it has {parts})")]
    NoSuchSheet { file: String, parts: String },
    #[error(
        "{file}: every line ends in D; if D means \"do not call\", add a header such as phone,date,code or \
         remove the other columns; if D means \"delete\", import it with the format `change`"
    )]
    OnlyDeletions { file: String },
    #[error("{file}: {why}; save the sheet as CSV UTF-8")]
    Workbook { file: String, why: String },
    #[error(
        "{file}: this sheet is not a table but may contain a phone number; delete it, or save each table as a CSV file"
    )]
    SheetOfNotes { file: String },
    #[error(
        "invalid default_country or national_digits: expected a country calling code and 4 to 14 digits (10 for \
         country code 1)"
    )]
    DefaultCountry,
}

impl LineError {
    /// Whether the error rejects its file, however many invalid lines are allowed.
    pub const fn is_fatal(self) -> bool {
        matches!(self, Self::UnknownAction | Self::SkippedNumber)
    }

    pub(crate) const fn is_specific(self) -> bool {
        matches!(self, Self::Shortened | Self::Pattern | Self::CodeMissing)
    }
}

impl ListFileError {
    /// Whether the text has no phone column at all.
    pub(crate) fn is_no_table(&self) -> bool {
        matches!(self, Self::UnknownFormat { .. } | Self::Prose { .. })
    }

    pub(crate) fn read(file: &str, source: io::Error) -> Self {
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

fn list(bad_lines: &[BadLine]) -> String {
    Vec::from_iter(bad_lines.iter().map(BadLine::to_string)).join("; ")
}
