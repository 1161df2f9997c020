//! What a caller may decide about a reading.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::{Format, ListFileError, Mapping, NamePattern};

/// How a list file is read, and the limits on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The format, where it is not to be detected.
    pub format: Option<Format>,
    /// The layout of files that are read by a mapping, and by nothing else.
    pub mapping: Option<Mapping>,
    /// How the files are called, where that tells their areas and dates.
    pub names: Option<NamePattern>,
    /// The list's own date, where the files do not declare it: the time of changes that come without one.
    pub list_date: Option<Date>,
    /// The country of numbers that come without one.
    pub default_country: u16,
    /// How many digits a national number of `default_country` has. Known for countries 1, 44, 65 and 91; elsewhere,
    /// without this, numbers need a plus sign and their country code.
    pub national_digits: Option<u8>,
    /// The column that holds the number, by its name in the header, where the usual names do not settle it; or several,
    /// with commas between them; or by its number, where there is no header. All rows of the table are taken then, whatever
    /// other columns say.
    pub csv_column: Option<String>,
    /// Take the numbers of all rows, also of those that a column says may be called.
    pub all_rows: bool,
    /// The most bytes to read, unpacked, all files of an archive together.
    pub max_bytes: u64,
    /// The longest line, or tag, in bytes.
    pub max_line_bytes: usize,
    /// How many times its own size an archive may unpack to. Lists of numbers pack about ten to one.
    pub max_ratio: u64,
    /// The most files in an archive.
    pub max_files: usize,
    /// How many bad lines are tolerated; they are reported, and their numbers are missing from the list.
    pub max_bad_lines: u64,
    /// How many bad lines are reported one by one.
    pub max_reported: usize,
    /// How many bytes of [`super::Rejects`] are kept; none, unless the caller wants the rejected lines back.
    pub max_reject_bytes: usize,
    /// Whether a file without numbers is a list (of nobody) rather than an error. An empty file counts as a full list
    /// unless `format` or `mapping` makes it a change list.
    pub allow_empty: bool,
}

// === impl Options ===

impl Default for Options {
    fn default() -> Self {
        Self {
            format: None,
            mapping: None,
            names: None,
            list_date: None,
            default_country: 1,
            national_digits: None,
            csv_column: None,
            all_rows: false,
            max_bytes: 16 << 30,
            max_line_bytes: 16 << 10,
            max_ratio: 200,
            max_files: 1_000,
            max_bad_lines: 0,
            max_reported: 20,
            max_reject_bytes: 0,
            allow_empty: false,
        }
    }
}

impl Options {
    /// The mapping to read by, if it is to be read by one.
    pub(super) fn mapping(&self) -> Result<Option<&Mapping>, ListFileError> {
        match (&self.mapping, self.format) {
            (Some(mapping), None | Some(Format::Mapped)) => {
                mapping.check()?;
                Ok(Some(mapping))
            }
            (Some(_), Some(format)) => Err(ListFileError::MappingAndFormat(format)),
            (None, Some(Format::Mapped)) => Err(ListFileError::MappingAndFormat(Format::Mapped)),
            (None, _) => Ok(None),
        }
    }
}
